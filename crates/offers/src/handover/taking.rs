//! The taker: the side that redeems a code.
//!
//! ```text
//!            ABSENT, BUSY, silence: again later
//!          ┌───────────────────────────────────┐
//!          ▼                                   │     proofs are right
//!    OPEN sent ── ANSWER ──▶ proving ──────────┴─ PROVEN ──▶ proved ── PARCEL ──▶ acknowledged
//!                               │                                                   │
//!                               └─ WRONG ──▶ refused               taken ◀── ABSENT ┘
//! ```
//!
//! The taker asks all neighbours, including those discovered later, until the search times out.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Peer, Time};

use super::{Event, Handover, Message, Seed, Timer, operation};
use crate::proof::{Exchange, Proofs, Side, secret_of};
use crate::{Code, Parcel};

/// The cap on the retry delay that a busy giver can request.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Multiplies [`Config::givers`](super::Config::givers) for a long code that is looked up in the
/// public DHT (`Code::anywhere`). More proofs are needed because any peer can claim to be its
/// giver, and are acceptable because its password is 2,048 times harder to guess.
const ANYWHERE_PROOF_FACTOR: u32 = 32;

/// The search for a code's giver and payload.
#[derive(Clone, Debug)]
pub(super) struct Search {
    /// The search's sequence number at this peer.
    id: u32,
    number: u32,
    words: String,
    /// Whether the code is a long one that is looked up in the public DHT.
    is_anywhere: bool,
    seed: Seed,
    /// The number of exchanges so far. Each has its own secret, unless it retransmits an OPEN.
    exchanges: u32,
    sessions: BTreeMap<Peer, Session>,
    /// The number of proofs sent. Each lets its receiver test one guess.
    proofs_sent: u32,
    /// The number of guesses left, as reported by the last giver that rejected the words.
    guesses_left: Option<u32>,
    /// Peers whose last response was BUSY.
    busy: BTreeSet<Peer>,
    /// The time of the last PROVEN, READING or PARCEL.
    last_progress: Time,
}

/// The state of the exchange with one peer.
#[derive(Clone, Debug)]
struct Session {
    /// The number of the latest exchange.
    exchange: u32,
    /// The exchange whose secret is in use: an earlier one, if its OPEN was repeated.
    secret: u32,
    /// Whether OPEN awaits its answer, so that no proof has used the secret.
    is_pending: bool,
    stage: Stage,
}

#[derive(Clone, Debug)]
enum Stage {
    /// OPEN was sent. The peer may have responded with ABSENT or BUSY.
    OpenSent,
    /// The peer sent ANSWER, and our proof was sent.
    Proving(Box<Proofs>),
    /// The peer has proved that it knows the words.
    Proved,
    /// The payload arrived, and the giver has yet to confirm our acknowledgement. Exiting earlier
    /// could leave the code open for other takers.
    Acknowledged(Box<Parcel>),
    /// The peer has other words or violated the protocol, or no proofs are left. It is not retried.
    Refused,
}

impl Search {
    /// Forgets an unreachable peer, unless its payload has already arrived.
    pub(super) fn forget(&mut self, peer: Peer) {
        let lacks_parcel = |session: &Session| !matches!(session.stage, Stage::Acknowledged(_));
        if self.sessions.get(&peer).is_some_and(lacks_parcel) {
            self.sessions.remove(&peer);
        }
    }

    pub(super) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.sessions.keys().for_each(|peer| visit(*peer));
    }

    fn exchange(&self, exchange: u32, with: Peer, cx: &Cx<'_, Handover>) -> Exchange<'_> {
        Exchange {
            side: Side::Taker,
            words: &self.words,
            taker: cx.key(cx.me()),
            giver: cx.key(with),
            secret: secret_of(&self.seed.0, exchange),
        }
    }

    /// Returns whether the stage of any peer satisfies `predicate`.
    fn any(&self, predicate: impl Fn(&Stage) -> bool) -> bool {
        self.sessions
            .values()
            .any(|session| predicate(&session.stage))
    }

    /// Returns the event that ends an unsuccessful search.
    fn failure(&self) -> Event {
        match self.guesses_left {
            Some(left) => Event::Refused { left },
            None if !self.busy.is_empty() => Event::Busy,
            None => Event::NotFound {
                asked: self.sessions.len() as u32,
            },
        }
    }
}

impl Handover {
    /// Starts a search, and sends OPEN to all neighbours.
    pub(super) fn take(
        &mut self,
        code: &Code,
        seed: Seed,
        timeout: Duration,
        cx: &mut Cx<'_, Self>,
    ) {
        self.searches += 1;
        let search = self.searches;
        self.search = Some(Search {
            id: search,
            number: code.number(),
            words: code.secret(),
            is_anywhere: code.is_anywhere(),
            seed,
            exchanges: 0,
            sessions: BTreeMap::new(),
            proofs_sent: 0,
            guesses_left: None,
            busy: BTreeSet::new(),
            last_progress: cx.now(),
        });
        cx.wake_in(timeout, Timer::Over { search });
        for peer in self.neighbours.clone().iter() {
            self.send_open(peer, cx);
        }
    }

    /// Sends OPEN to a newly discovered peer, if a search is running.
    pub(super) fn on_peer_discovered(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let search = self.search.as_ref();
        if search.is_some_and(|search| !search.sessions.contains_key(&peer)) {
            self.send_open(peer, cx);
        }
    }

    fn send_open(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let me = cx.me();
        let Some(search) = self.search.as_mut().filter(|_| peer != me) else {
            return;
        };
        search.exchanges += 1;
        let number = search.number;
        let exchange = search.exchanges;
        // Reuse the secret of an unanswered OPEN. An ANSWER does not identify its OPEN, so with a
        // new secret, a late ANSWER would yield a wrong proof.
        let pending = search
            .sessions
            .get(&peer)
            .filter(|session| session.is_pending);
        let secret = pending.map_or(exchange, |session| session.secret);
        let element = search.exchange(secret, peer, cx).element();
        let session = Session {
            exchange,
            secret,
            is_pending: true,
            stage: Stage::OpenSent,
        };
        search.sessions.insert(peer, session);
        cx.step(operation(search.id), |step| {
            step.named("ask").with("peer", peer)
        });
        cx.send(peer, Message::Open { number, element });
        // OPEN or its response can be lost when a connection breaks.
        let retry = Timer::Again {
            search: search.id,
            peer,
            exchange,
        };
        cx.wake_in(cx.config().silence, retry);
    }

    /// Handles the retry timer of a peer, unless a newer exchange has made it stale.
    pub(super) fn on_retry_timer(
        &mut self,
        id: u32,
        peer: Peer,
        exchange: u32,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(search) = self.search.as_ref().filter(|search| search.id == id) else {
            return;
        };
        let session = search.sessions.get(&peer);
        let Some(session) = session.filter(|session| session.exchange == exchange) else {
            return;
        };
        let idle = cx.now().since(search.last_progress);
        let silence = cx.config().silence;
        match &session.stage {
            Stage::Acknowledged(parcel) => {
                let parcel = parcel.clone();
                self.complete(peer, *parcel, cx);
            }
            Stage::Refused => {}
            Stage::Proved if idle < silence => {
                let retry = Timer::Again {
                    search: id,
                    peer,
                    exchange,
                };
                cx.wake_in(silence - idle, retry);
            }
            _ => self.send_open(peer, cx),
        }
    }

    /// Handles a giver's message.
    pub(super) fn on_response(&mut self, from: Peer, answer: Message, cx: &mut Cx<'_, Self>) {
        let search = self.search.as_mut();
        let Some(search) = search.filter(|search| search.number == answer.number()) else {
            return;
        };
        let Some(session) = search.sessions.get(&from).cloned() else {
            return;
        };
        match answer {
            Message::Busy { .. } => search.busy.insert(from),
            _ => search.busy.remove(&from),
        };
        let id = search.id;
        let config = cx.config();
        let retry = Timer::Again {
            search: id,
            peer: from,
            exchange: session.exchange,
        };
        let next = match (session.stage, answer) {
            (Stage::OpenSent, Message::Answer { number, element }) => {
                let factor = if search.is_anywhere {
                    ANYWHERE_PROOF_FACTOR
                } else {
                    1
                };
                let may_send_proof = search.proofs_sent < config.givers.saturating_mul(factor);
                let exchange = search.exchange(session.secret, from, cx);
                match exchange.proofs(&element).filter(|_| may_send_proof) {
                    Some(proofs) => {
                        search.proofs_sent += 1;
                        let proof = proofs.of(Side::Taker);
                        cx.send(from, Message::Proof { number, proof });
                        Stage::Proving(Box::new(proofs))
                    }
                    None => Stage::Refused,
                }
            }
            // A peer that only claims the number cannot produce a valid proof.
            (Stage::Proving(proofs), Message::Proven { proof, .. }) => {
                search.last_progress = cx.now();
                match proofs.verify(Side::Giver, &proof) {
                    true => Stage::Proved,
                    false => Stage::Refused,
                }
            }
            (Stage::Proving(_), Message::Wrong { left, .. }) => {
                search.guesses_left = Some(left);
                // An impostor from the DHT can respond while the giver is still being dialled via
                // its relay.
                let waits = search.is_anywhere && search.any(|it| matches!(it, Stage::OpenSent));
                let delay = if waits { config.silence } else { config.settle };
                cx.wake_in(delay, Timer::Settled { search: id });
                Stage::Refused
            }
            (Stage::Proved, Message::Reading { done, total, .. }) => {
                search.last_progress = cx.now();
                return cx.emit(Event::Reading { done, total });
            }
            (Stage::Proved, Message::Parcel { number, parcel }) => {
                search.last_progress = cx.now();
                cx.send(from, Message::Received { number });
                cx.wake_in(config.settle, retry);
                Stage::Acknowledged(Box::new(parcel))
            }
            (Stage::Acknowledged(parcel), Message::Absent { .. }) => {
                return self.complete(from, *parcel, cx);
            }
            (Stage::OpenSent | Stage::Proved, Message::Absent { .. }) => {
                cx.wake_in(config.again, retry);
                Stage::OpenSent
            }
            (Stage::OpenSent, Message::Busy { wait, .. }) => {
                return cx.wake_in(wait.min(MAX_RETRY_DELAY), retry);
            }
            _ => return,
        };
        search.sessions.insert(
            from,
            Session {
                is_pending: false,
                stage: next,
                ..session
            },
        );
    }

    fn complete(&mut self, from: Peer, parcel: Parcel, cx: &mut Cx<'_, Self>) {
        if let Some(search) = self.search.take() {
            cx.step(operation(search.id), |step| {
                step.named("taken").with("peer", from)
            });
            cx.emit(Event::Taken { from, parcel });
        }
    }

    /// Fails the search after a refusal, unless another giver may still have the right words.
    pub(super) fn on_settled(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let may_succeed = |search: &Search| {
            search.any(|stage| {
                matches!(
                    stage,
                    Stage::Proving(_) | Stage::Proved | Stage::Acknowledged(_)
                )
            })
        };
        let search = self
            .search
            .take_if(|search| search.id == id && !may_succeed(search));
        if let Some(search) = search {
            cx.emit(search.failure());
        }
    }

    /// Handles the search's timeout. It is extended while an authenticated giver is still active.
    pub(super) fn on_search_timeout(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let silence = cx.config().silence;
        let is_active = |search: &Search| {
            let is_recent = now.since(search.last_progress) < silence;
            is_recent && search.any(|stage| matches!(stage, Stage::Proved | Stage::Acknowledged(_)))
        };
        let Some(search) = self.search.as_ref().filter(|search| search.id == id) else {
            return;
        };
        if is_active(search) {
            cx.wake_in(silence, Timer::Over { search: id });
        } else {
            cx.emit(search.failure());
            self.search = None;
        }
    }
}
