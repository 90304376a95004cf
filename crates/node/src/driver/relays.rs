//! Relay reservations, which make a node behind a NAT reachable.
//!
//! ```text
//!   observed address is not local ──▶ behind a NAT ──▶ candidates: configured relays,
//!                                                      bootstrap peers, volunteers
//!   candidate connected, offers relaying ──▶ asked ──▶ granted ─▶ tickets get the relayed address
//!        ▲                                     │ refused, lost
//!        └──────── exponential backoff ────────┘
//! ```
//!
//! On the IPFS network, every peer that offers relaying is a *volunteer*. Its limited circuits are
//! meant for hole punching. Elsewhere no other peer is asked ([`Policy`]). libp2p renews
//! reservations.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::relay::client::Event;
use libp2p::{Multiaddr, Swarm};
use peerglass_core::internal::backoff;
use peerglass_core::{Peer, Time};
use tokio::sync::oneshot;

use super::connections::Connections;
use super::env::Env;
use super::relay_problems::RelayProblems;
use crate::book::Book;
use crate::nat::{RelayFault, RelayUse};
use crate::options::Options;
use crate::profile::Network;
use crate::scope::{ip_of, is_global};
use crate::status::without_id;
use crate::streams::inputs::DelayedAction;
use crate::swarm::Driven;
use crate::way::{Way, is_relayed};

/// Target number of simultaneous reservations.
const TARGET_RESERVATIONS: usize = 2;
/// Number of candidates beyond which disconnected ones are evicted. Each join adds its contacts.
const MAX_CANDIDATES: usize = 64;
/// The timeout for a restarted relay to offer relaying, which it does once a peer has reached it.
const OFFER_TIMEOUT: Duration = Duration::from_secs(5);
/// The initial and maximum backoff before a reservation is retried.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(256));
/// The interval between searches for volunteers while reservations are missing.
const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

/// The set of peers asked for a reservation. Each variant includes the previous one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Policy {
    /// The relays that the user named.
    #[default]
    Named,
    /// Behind a NAT, also the bootstrap peers.
    Bootstrap,
    /// Behind a NAT, also volunteers.
    Volunteers,
    /// Volunteers even without a NAT: a firewall, as is usual with IPv6, cannot be detected.
    Always,
}

impl Policy {
    pub(super) fn of(options: &Options, anywhere: bool) -> Self {
        // A node in client mode only dials, so it needs no relay. A volunteer's limited circuit
        // must not displace that of a named relay.
        let takes_volunteers = options.server != Some(false) && options.relays.is_empty();
        match (options.network, anywhere, takes_volunteers) {
            (Network::Lan, ..) | (_, true, false) => Self::Named,
            (_, true, true) => Self::Always,
            (Network::Ipfs, _, true) => Self::Volunteers,
            _ => Self::Bootstrap,
        }
    }
}

/// The relay candidates and their reservations.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    policy: Policy,
    /// The earliest time of the next search for volunteers.
    search_at: Time,
    problems: RelayProblems,
    known: BTreeMap<Peer, Relay>,
    /// Connected peers that have reported our observed address.
    identified: BTreeSet<Peer>,
    /// Callers waiting for the reservations to *settle*: enough are granted, or no more can be
    /// expected.
    settling: Vec<oneshot::Sender<()>>,
}

#[derive(Debug)]
struct Relay {
    /// Set if the user configured this relay. Other candidates are asked only as `Policy` allows.
    named: bool,
    state: State,
    /// The retries since the last granted reservation, which set the backoff.
    failures: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The relay has not identified itself yet.
    Awaited,
    /// The relay has identified itself, and may offer relaying.
    Identified { offers: bool },
    /// A reservation was requested.
    Requested(ListenerId),
    /// The reservation was granted.
    Granted(ListenerId),
    /// The relay was unreachable, or refused.
    Failed,
}

impl Relay {
    /// Returns whether a reservation is requested or granted.
    fn is_in_use(&self) -> bool {
        matches!(self.state, State::Requested(_) | State::Granted(_))
    }

    /// Returns whether this candidate may still yield a reservation.
    fn is_pending(&self, behind_nat: bool) -> bool {
        match self.state {
            State::Awaited | State::Requested(_) => true,
            State::Identified { offers } => self.named || (offers && behind_nat),
            State::Granted(_) | State::Failed => false,
        }
    }
}

impl Relays {
    pub(super) fn new(policy: Policy, problems: RelayProblems) -> Self {
        Self {
            policy,
            problems,
            ..Self::default()
        }
    }

    /// Returns whether `peer` has reported our observed address.
    pub(super) fn is_identified(&self, peer: Peer) -> bool {
        self.identified.contains(&peer)
    }

    /// Forgets the oldest candidates beyond [`MAX_CANDIDATES`] that are neither named nor
    /// connected, and whose reservation is not being retried. A pending retry does not protect a
    /// volunteer, because another one can replace it.
    pub(super) fn prune(&mut self) {
        let excess = self.known.len().saturating_sub(MAX_CANDIDATES);
        let absent = self.known.extract_if(.., |peer, relay| {
            let is_retried = relay.failures > 0 && self.policy < Policy::Volunteers;
            !relay.named && !relay.is_in_use() && !is_retried && !self.identified.contains(peer)
        });
        absent.take(excess).for_each(drop);
    }

    /// Visits the relay candidates.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.known.keys().for_each(|peer| visit(*peer));
    }

    fn of(&mut self, listener: ListenerId) -> Option<(Peer, &mut Relay)> {
        let mut all = self.known.iter_mut();
        let found = all.find(|(_, relay)| {
            matches!(relay.state, State::Requested(id) | State::Granted(id) if id == listener)
        });
        found.map(|(peer, relay)| (*peer, relay))
    }

    /// Returns the number of reservations that are still to be requested.
    fn missing(&self) -> usize {
        TARGET_RESERVATIONS.saturating_sub(self.known.values().filter(|it| it.is_in_use()).count())
    }

    /// Returns the relays at which a reservation is requested or granted.
    pub(super) fn in_use(&self) -> impl Iterator<Item = Peer> {
        let used = self.known.iter().filter(|(_, relay)| relay.is_in_use());
        used.map(|(peer, _)| *peer)
    }

    /// Returns the relays that have refused or lost a reservation.
    pub(super) fn former(&self) -> Vec<Peer> {
        let failed = self.known.iter().filter(|(_, relay)| relay.failures > 0);
        failed.map(|(peer, _)| *peer).collect()
    }

    /// Returns whether a reservation is granted.
    pub(super) fn has_reservation(&self) -> bool {
        let mut states = self.known.values().map(|relay| relay.state);
        states.any(|state| matches!(state, State::Granted(_)))
    }

    fn needs_volunteers(&self, behind_nat: bool) -> bool {
        self.policy == Policy::Always || self.policy == Policy::Volunteers && behind_nat
    }

    /// Returns when to search for volunteers, if any are missing.
    pub(super) fn next_search(&self, behind_nat: bool) -> Option<Time> {
        (self.needs_volunteers(behind_nat) && self.missing() > 0).then_some(self.search_at)
    }

    /// Returns whether that search is due, and if so schedules the next.
    pub(super) fn begin_search(&mut self, behind_nat: bool, now: Time) -> bool {
        let is_due = self.next_search(behind_nat).is_some_and(|due| due <= now);
        if is_due {
            self.search_at = now + SEARCH_INTERVAL;
        }
        is_due
    }

    /// Returns whether `event` is a volunteer's reservation, whose limit deserves no warning.
    pub(super) fn is_routine(&self, event: &Event) -> bool {
        self.policy >= Policy::Volunteers && matches!(event, Event::ReservationReqAccepted { .. })
    }

    /// Returns the candidates to ask for a reservation now.
    fn next(&self, behind_nat: bool) -> Vec<Peer> {
        let missing = self.missing();
        let behind_nat = behind_nat || self.policy == Policy::Always;
        let eligible = self.known.iter().filter(|(_, relay)| {
            relay.state == State::Identified { offers: true } && (relay.named || behind_nat)
        });
        eligible.map(|(peer, _)| *peer).take(missing).collect()
    }

    /// Returns whether enough reservations are granted, or no more can be expected.
    fn is_settled(&self, behind_nat: bool, is_joining: bool) -> bool {
        let is_granted = |relay: &Relay| matches!(relay.state, State::Granted(_));
        let mut all = self.known.values();
        if self.needs_volunteers(behind_nat) {
            // A running join may find further candidates.
            let is_over = !is_joining && !all.clone().any(|relay| relay.is_pending(true));
            return is_over || all.filter(|relay| is_granted(relay)).count() >= TARGET_RESERVATIONS;
        }
        self.has_reservation() || !all.any(|relay| relay.is_pending(behind_nat))
    }

    /// Adds a configured relay or a bootstrap peer as a candidate.
    pub(super) fn add_candidate(&mut self, book: &Book, peer: Peer, named: bool) {
        if peer == book.me() || !named && self.policy == Policy::Named {
            return;
        }
        let state = match self.identified.contains(&peer) {
            true => State::Identified { offers: false },
            false => State::Awaited,
        };
        let relay = self.known.entry(peer).or_insert(Relay {
            named,
            state,
            failures: 0,
        });
        relay.named |= named;
    }

    /// Records that `peer` has identified itself, and whether it `offers` relaying.
    pub(super) fn identified(&mut self, peer: Peer, offers: bool) {
        self.identified.insert(peer);
        if offers && self.policy >= Policy::Volunteers {
            self.known.entry(peer).or_insert(Relay {
                named: false,
                state: State::Awaited,
                failures: 0,
            });
        }
        if let Some(relay) = self.known.get_mut(&peer)
            && !relay.is_in_use()
        {
            relay.state = State::Identified { offers };
        }
    }

    /// Records why no reservation was requested at a configured relay that has just identified
    /// itself.
    pub(super) fn report(&self, env: &mut Env, peer: Peer) {
        let named = self.known.get(&peer).filter(|relay| relay.named);
        match named.map(|relay| (relay.state, relay.failures)) {
            Some((State::Identified { offers: false }, 0)) => self.check_offer(&env.book, peer),
            Some((State::Identified { offers: false }, _)) => {
                env.schedule(OFFER_TIMEOUT, DelayedAction::CheckOffer(peer));
            }
            // The relay works, but is not needed while enough other reservations are granted.
            Some((State::Identified { offers: true }, _)) => self.problems.works(&env.book, peer),
            _ => {}
        }
    }

    /// Reports a problem if `peer` has identified itself but does not offer relaying.
    pub(super) fn check_offer(&self, book: &Book, peer: Peer) {
        let state = self.known.get(&peer).map(|relay| relay.state);
        if state == Some(State::Identified { offers: false }) {
            self.failed(book, peer, RelayFault::NotOffered);
        }
    }

    /// Handles a peer that has disconnected or is unreachable.
    pub(super) fn on_unavailable(&mut self, env: &mut Env, peer: Peer, fault: RelayFault) {
        self.identified.remove(&peer);
        if let Some(relay) = self.known.get_mut(&peer)
            && matches!(relay.state, State::Awaited | State::Identified { .. })
        {
            // Only a relay that never answered is reported as faulty. One that has answered may
            // just have closed an idle connection.
            let never_answered = relay.state == State::Awaited;
            relay.state = State::Failed;
            if relay.named {
                self.reserve_later(env, peer);
                if never_answered {
                    self.failed(&env.book, peer, fault);
                }
            }
        }
    }

    /// Requests the missing reservations.
    pub(super) fn reserve(
        &mut self,
        swarm: &mut Swarm<Driven>,
        book: &Book,
        connections: &Connections,
        behind_nat: bool,
    ) {
        for peer in self.next(behind_nat) {
            let asked = self
                .address(book, connections, peer)
                .and_then(|address| swarm.listen_on(address).ok());
            if let Some(relay) = self.known.get_mut(&peer) {
                relay.state = asked.map_or(State::Failed, State::Requested);
            }
        }
    }

    /// Returns the circuit address to listen on for a reservation at `peer`.
    fn address(&self, book: &Book, connections: &Connections, peer: Peer) -> Option<Multiaddr> {
        let id = book.id_of(peer)?;
        let named = self.known.get(&peer)?.named;
        let connections = connections.of(peer).iter();
        let dialled = connections.filter(|link| link.dialled && link.way == Way::Direct);
        let dialled = dialled.map(|link| without_id(&link.address, id));
        let known = book.addresses_of(peer).into_iter();
        let mut all = dialled.chain(known.filter(|address| !is_relayed(address)));
        // A relay on our own network is behind the same NAT.
        let address = all.find(|address| named || ip_of(address).is_none_or(is_global))?;
        Some(address.with(Protocol::P2p(id)).with(Protocol::P2pCircuit))
    }

    /// Marks a reservation as granted, if `listener` belongs to one.
    pub(super) fn on_granted(&mut self, book: &Book, listener: ListenerId) {
        if let Some((peer, relay)) = self.of(listener) {
            relay.state = State::Granted(listener);
            relay.failures = 0;
            self.problems.works(book, peer);
        }
    }

    /// Handles a closed listener. Returns whether it belonged to a reservation.
    pub(super) fn lost(
        &mut self,
        env: &mut Env,
        listener: ListenerId,
        error: Option<String>,
    ) -> bool {
        let Some((peer, relay)) = self.of(listener) else {
            return false;
        };
        relay.state = State::Failed;
        if let Some(why) = error.filter(|_| relay.named) {
            self.failed(&env.book, peer, RelayFault::Refused(why));
        }
        self.reserve_later(env, peer);
        true
    }

    /// Records why `relay` holds no reservation.
    pub(super) fn failed(&self, book: &Book, relay: Peer, fault: RelayFault) {
        self.problems
            .failed(book, relay, RelayUse::Reservation, fault);
    }

    fn reserve_later(&mut self, env: &mut Env, peer: Peer) {
        if let Some(relay) = self.known.get_mut(&peer) {
            let delay = backoff::delay(RETRY_BACKOFF.0, relay.failures, RETRY_BACKOFF.1);
            relay.failures += 1;
            env.schedule(delay, DelayedAction::Reserve(peer));
        }
    }

    /// Handles the end of a backoff. Returns whether `peer` still needs a request: it may have
    /// reconnected and been asked meanwhile.
    pub(super) fn retry(&mut self, peer: Peer) -> bool {
        let Some(relay) = self.known.get_mut(&peer).filter(|relay| !relay.is_in_use()) else {
            return false;
        };
        relay.state = match self.identified.contains(&peer) {
            true => State::Identified { offers: true },
            false => State::Awaited,
        };
        true
    }

    /// Registers `reply` to be notified once the reservations have settled.
    pub(super) fn settle(&mut self, reply: oneshot::Sender<()>) {
        self.settling.retain(|reply| !reply.is_closed());
        self.settling.push(reply);
    }

    /// Notifies the waiting callers if the reservations have settled.
    pub(super) fn notify_settled(&mut self, behind_nat: bool, is_joining: bool) {
        if !self.settling.is_empty() && self.is_settled(behind_nat, is_joining) {
            for reply in std::mem::take(&mut self.settling) {
                // The caller may have timed out.
                let _ = reply.send(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn relays(all: &[(bool, State)]) -> Relays {
        let known = all.iter().zip(1..).map(|((named, state), peer)| {
            let relay = Relay {
                named: *named,
                state: *state,
                failures: 0,
            };
            (Peer(peer), relay)
        });
        Relays {
            known: known.collect(),
            ..Relays::default()
        }
    }

    #[test]
    fn only_configured_relays_are_used_without_a_nat() {
        let there = State::Identified { offers: true };
        let relays = relays(&[(false, there), (true, there), (false, there), (true, there)]);
        assert_eq!(relays.next(false), [Peer(2), Peer(4)]);
        assert_eq!(relays.next(true), [Peer(1), Peer(2)]);
    }

    #[test]
    fn a_ticket_waits_only_while_a_reservation_is_possible() {
        let id = ListenerId::next();
        let plain = State::Identified { offers: false };
        for (all, behind_nat, settled) in [
            (&[][..], true, true),
            (&[(false, State::Awaited)], false, false),
            (&[(false, plain)], true, true),
            (&[(false, State::Identified { offers: true })], false, true),
            (&[(false, State::Identified { offers: true })], true, false),
            (&[(true, plain)], false, false),
            (&[(true, State::Requested(id))], true, false),
            (
                &[(true, State::Awaited), (false, State::Granted(id))],
                true,
                true,
            ),
            (&[(true, State::Failed)], true, true),
        ] {
            assert_eq!(
                relays(all).is_settled(behind_nat, true),
                settled,
                "{all:?} {behind_nat}"
            );
        }
    }

    #[test]
    fn volunteers_are_asked_as_the_policy_says_until_two_serve() {
        for (policy, behind_nat, asked) in [
            (Policy::Bootstrap, true, 0),
            (Policy::Volunteers, false, 0),
            (Policy::Volunteers, true, 2),
            (Policy::Always, false, 2),
        ] {
            let mut relays = Relays::new(policy, RelayProblems::default());
            (1..5).for_each(|n| relays.identified(Peer(n), n > 1));
            assert_eq!(relays.next(behind_nat), [Peer(2), Peer(3)][..asked]);
            assert_eq!(relays.begin_search(behind_nat, Time::ZERO), asked > 0);
            assert!(!relays.begin_search(behind_nat, Time::ZERO));
            for peer in relays.next(behind_nat) {
                assert!(!relays.is_settled(behind_nat, false));
                relays.known.get_mut(&peer).unwrap().state = State::Granted(ListenerId::next());
            }
            assert!(relays.is_settled(behind_nat, true));
            assert_eq!(relays.next_search(behind_nat), None);
        }
    }

    #[test]
    fn past_bootstrap_peers_are_forgotten_unless_they_are_named_used_or_connected() {
        let mut all = [(false, State::Failed); 1000];
        all[0].0 = true;
        all[1].1 = State::Granted(ListenerId::next());
        let mut relays = relays(&all);
        relays.identified(Peer(3), true);
        relays.known.get_mut(&Peer(5)).unwrap().failures = 1;
        relays.prune();
        assert_eq!(relays.known.len(), MAX_CANDIDATES);
        let kept = [1, 2, 3, 4, 5, 1000].map(|n| relays.known.contains_key(&Peer(n)));
        assert_eq!(kept, [true, true, true, false, true, true]);
    }

    #[test]
    fn callers_that_have_stopped_waiting_do_not_accumulate() {
        let mut relays = Relays::default();
        let (reply, mut waiter) = oneshot::channel();
        relays.settle(reply);
        (0..1000).for_each(|_| relays.settle(oneshot::channel().0));
        assert_eq!(relays.settling.len(), 2);
        relays.notify_settled(false, false);
        assert_eq!(waiter.try_recv(), Ok(()));
    }
}
