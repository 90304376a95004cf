//! The taker: the side that redeems a code.
//!
//! ```text
//!            ABSENT, BUSY, silence: again later
//!          ┌───────────────────────────────────┐
//!          ▼                                   │     proofs are right
//!        asked ── ANSWER ──▶ proving ──────────┴─ PROVEN ──▶ proved ── PARCEL ──▶ told ── ABSENT ──▶ taken
//!                               │
//!                               └─ WRONG ──▶ refused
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
const LONGEST_WAIT: Duration = Duration::from_secs(30);
/// Multiplies [`Config::givers`](super::Config::givers) for a code that works anywhere. Any peer
/// can claim its rendezvous, and its password is 2,048 times harder to guess.
const MORE_GIVERS: u32 = 32;

/// The search for a code's giver and parcel.
#[derive(Clone, Debug)]
pub(super) struct Search {
    /// The search's sequence number at this peer.
    id: u32,
    number: u32,
    words: String,
    is_anywhere: bool,
    seed: Seed,
    /// The number of exchanges so far. Each has its own secret, unless it retransmits an OPEN.
    exchanges: u32,
    talks: BTreeMap<Peer, Talk>,
    /// The number of proofs sent. Each lets its receiver test one guess.
    told: u32,
    /// The number of guesses left, as reported by the last giver that rejected the words.
    wrong: Option<u32>,
    /// Peers whose last response was BUSY.
    busy: BTreeSet<Peer>,
    /// The time of the last PROVEN, READING or PARCEL.
    heard: Time,
}

/// The state of the exchange with one peer.
#[derive(Clone, Debug)]
struct Talk {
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
    Asked,
    /// The peer sent ANSWER, and our proof was sent.
    Proving(Box<Proofs>),
    /// The peer has proved that it knows the words.
    Proved,
    /// The parcel arrived, and the giver has yet to confirm our acknowledgement. Exiting earlier
    /// could leave the code open for other takers.
    Told(Box<Parcel>),
    /// The peer has other words or violated the protocol, or no proofs are left. It is not retried.
    Refused,
}

impl Search {
    /// Forgets an unreachable peer, unless its parcel has already arrived.
    pub(super) fn forget(&mut self, peer: Peer) {
        let is_over = |talk: &Talk| !matches!(talk.stage, Stage::Told(_));
        if self.talks.get(&peer).is_some_and(is_over) {
            self.talks.remove(&peer);
        }
    }

    pub(super) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.talks.keys().for_each(|peer| visit(*peer));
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

    /// Returns whether the stage of any peer satisfies `holds`.
    fn any(&self, holds: impl Fn(&Stage) -> bool) -> bool {
        self.talks.values().any(|talk| holds(&talk.stage))
    }

    /// Returns the event that ends an unsuccessful search.
    fn failure(&self) -> Event {
        match self.wrong {
            Some(left) => Event::Refused { left },
            None if !self.busy.is_empty() => Event::Busy,
            None => Event::NotFound {
                asked: self.talks.len() as u32,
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
        patience: Duration,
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
            talks: BTreeMap::new(),
            told: 0,
            wrong: None,
            busy: BTreeSet::new(),
            heard: cx.now(),
        });
        cx.wake_in(patience, Timer::Over { search });
        for peer in self.neighbours.clone().iter() {
            self.ask(peer, cx);
        }
    }

    /// Sends OPEN to a newly discovered peer, if a search is running.
    pub(super) fn ask_newcomer(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let search = self.search.as_ref();
        if search.is_some_and(|search| !search.talks.contains_key(&peer)) {
            self.ask(peer, cx);
        }
    }

    fn ask(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let me = cx.me();
        let Some(search) = self.search.as_mut().filter(|_| peer != me) else {
            return;
        };
        search.exchanges += 1;
        let (number, exchange) = (search.number, search.exchanges);
        // ANSWER does not name its OPEN. With a new secret, a late one would yield a wrong proof.
        let pending = search.talks.get(&peer).filter(|talk| talk.is_pending);
        let secret = pending.map_or(exchange, |talk| talk.secret);
        let element = search.exchange(secret, peer, cx).element();
        let talk = Talk {
            exchange,
            secret,
            is_pending: true,
            stage: Stage::Asked,
        };
        search.talks.insert(peer, talk);
        cx.step(operation(search.id), |step| {
            step.named("ask").with("peer", peer)
        });
        cx.send(peer, Message::Open { number, element });
        // OPEN or its response can be lost when a connection breaks.
        let again = Timer::Again {
            search: search.id,
            peer,
            exchange,
        };
        cx.wake_in(cx.config().silence, again);
    }

    /// Handles the retry timer of a peer, unless a newer exchange has made it stale.
    pub(super) fn ask_again(&mut self, id: u32, peer: Peer, exchange: u32, cx: &mut Cx<'_, Self>) {
        let Some(search) = self.search.as_ref().filter(|search| search.id == id) else {
            return;
        };
        let talk = search.talks.get(&peer);
        let Some(talk) = talk.filter(|talk| talk.exchange == exchange) else {
            return;
        };
        let (quiet, silence) = (cx.now().since(search.heard), cx.config().silence);
        match &talk.stage {
            Stage::Told(parcel) => {
                let parcel = parcel.clone();
                self.taken(peer, *parcel, cx);
            }
            Stage::Refused => {}
            Stage::Proved if quiet < silence => {
                let again = Timer::Again {
                    search: id,
                    peer,
                    exchange,
                };
                cx.wake_in(silence - quiet, again);
            }
            _ => self.ask(peer, cx),
        }
    }

    /// Handles a giver's message.
    pub(super) fn answered(&mut self, from: Peer, answer: Message, cx: &mut Cx<'_, Self>) {
        let search = self.search.as_mut();
        let Some(search) = search.filter(|search| search.number == answer.number()) else {
            return;
        };
        let Some(talk) = search.talks.get(&from).cloned() else {
            return;
        };
        match answer {
            Message::Busy { .. } => search.busy.insert(from),
            _ => search.busy.remove(&from),
        };
        let (id, config) = (search.id, cx.config());
        let again = Timer::Again {
            search: id,
            peer: from,
            exchange: talk.exchange,
        };
        let next = match (talk.stage, answer) {
            (Stage::Asked, Message::Answer { number, element }) => {
                let factor = if search.is_anywhere { MORE_GIVERS } else { 1 };
                let may_be_told = search.told < config.givers.saturating_mul(factor);
                let exchange = search.exchange(talk.secret, from, cx);
                match exchange.proofs(&element).filter(|_| may_be_told) {
                    Some(proofs) => {
                        search.told += 1;
                        let proof = proofs.of(Side::Taker);
                        cx.send(from, Message::Proof { number, proof });
                        Stage::Proving(Box::new(proofs))
                    }
                    None => Stage::Refused,
                }
            }
            // A peer that only claims the number cannot produce a valid proof.
            (Stage::Proving(proofs), Message::Proven { proof, .. }) => {
                search.heard = cx.now();
                match proofs.is(Side::Giver, &proof) {
                    true => Stage::Proved,
                    false => Stage::Refused,
                }
            }
            (Stage::Proving(_), Message::Wrong { left, .. }) => {
                search.wrong = Some(left);
                // A false provider can respond while the giver is still being dialled via its
                // relay.
                let waits = search.is_anywhere && search.any(|it| matches!(it, Stage::Asked));
                let delay = if waits { config.silence } else { config.settle };
                cx.wake_in(delay, Timer::Settled { search: id });
                Stage::Refused
            }
            (Stage::Proved, Message::Reading { done, total, .. }) => {
                search.heard = cx.now();
                return cx.emit(Event::Reading { done, total });
            }
            (Stage::Proved, Message::Parcel { number, parcel }) => {
                search.heard = cx.now();
                cx.send(from, Message::Received { number });
                cx.wake_in(config.settle, again);
                Stage::Told(Box::new(parcel))
            }
            (Stage::Told(parcel), Message::Absent { .. }) => {
                return self.taken(from, *parcel, cx);
            }
            (Stage::Asked | Stage::Proved, Message::Absent { .. }) => {
                cx.wake_in(config.again, again);
                Stage::Asked
            }
            (Stage::Asked, Message::Busy { wait, .. }) => {
                return cx.wake_in(wait.min(LONGEST_WAIT), again);
            }
            _ => return,
        };
        search.talks.insert(
            from,
            Talk {
                is_pending: false,
                stage: next,
                ..talk
            },
        );
    }

    fn taken(&mut self, from: Peer, parcel: Parcel, cx: &mut Cx<'_, Self>) {
        if let Some(search) = self.search.take() {
            cx.step(operation(search.id), |step| {
                step.named("taken").with("peer", from)
            });
            cx.emit(Event::Taken { from, parcel });
        }
    }

    /// Fails the search after a refusal, unless another giver may still have the right words.
    pub(super) fn settled(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let has_hope = |search: &Search| {
            search.any(|stage| matches!(stage, Stage::Proving(_) | Stage::Proved | Stage::Told(_)))
        };
        let search = self
            .search
            .take_if(|search| search.id == id && !has_hope(search));
        if let Some(search) = search {
            cx.emit(search.failure());
        }
    }

    /// Handles the search's timeout. It is extended while an authenticated giver is still active.
    pub(super) fn over(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let (now, silence) = (cx.now(), cx.config().silence);
        let reads = |search: &Search| {
            let is_heard = now.since(search.heard) < silence;
            is_heard && search.any(|stage| matches!(stage, Stage::Proved | Stage::Told(_)))
        };
        let Some(search) = self.search.as_ref().filter(|search| search.id == id) else {
            return;
        };
        if reads(search) {
            cx.wake_in(silence, Timer::Over { search: id });
        } else {
            cx.emit(search.failure());
            self.search = None;
        }
    }
}
