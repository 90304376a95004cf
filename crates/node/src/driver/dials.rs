//! Dials a peer on all paths: its own addresses, and its relays.
//!
//! All paths are tried concurrently, and the peer is unreachable once the last has failed. A
//! circuit is requested only after the relay has reported our observed address. That address goes
//! out with the first message, and is the target of the other side's hole punching (`relays`).
//!
//! ```text
//!   dial ─┬─▶ own addresses ────────────────────────────▶ connected, or failed
//!         └─▶ relay connected ──▶ relay identified ──▶ through it ─▶ connected, or failed
//! ```

use std::collections::{BTreeMap, BTreeSet};

use libp2p::swarm::ConnectionId;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, Swarm};
use peerglass_core::Peer;

use crate::book::Book;
use crate::swarm::Driven;
use crate::swarm::failure::{DialFailure, dial_error};

/// The peers that are being dialled.
#[derive(Debug, Default)]
pub(crate) struct Dials(BTreeMap<Peer, PeerDial>);

#[derive(Debug, Default)]
struct PeerDial {
    /// Dials in flight.
    in_flight: Vec<ConnectionId>,
    /// Relays that must be connected before the peer can be dialled through them.
    relays: BTreeSet<Peer>,
    /// All relays, including those with a dial in flight.
    all_relays: Vec<Peer>,
    /// The errors of the failed paths.
    failures: Vec<DialFailure>,
    /// Set once a path has succeeded. Others may still succeed too.
    done: bool,
}

impl Dials {
    /// Begins to dial `peer`, whose `relays` are connected first.
    pub(super) fn begin(&mut self, peer: Peer, relays: &[Peer]) {
        let begun = PeerDial {
            relays: relays.iter().copied().collect(),
            all_relays: relays.to_vec(),
            ..PeerDial::default()
        };
        self.0.insert(peer, begun);
    }

    /// Allows further dials of a connected `peer`, without reporting their failure.
    pub(super) fn reopen(&mut self, peer: Peer) {
        self.0.entry(peer).or_default().done = true;
    }

    /// Returns the relays of all peers that are being dialled.
    pub(super) fn relays(&self) -> impl Iterator<Item = Peer> {
        self.0.values().flat_map(|entry| &entry.all_relays).copied()
    }

    pub(super) fn dial(
        &mut self,
        swarm: &mut Swarm<Driven>,
        book: &Book,
        peer: Peer,
        addresses: Vec<Multiaddr>,
    ) {
        let (Some(id), Some(entry)) = (book.id_of(peer), self.0.get_mut(&peer)) else {
            return;
        };
        // Dials in flight are tracked here, and a connection that looks alive may be dead.
        let options = DialOpts::peer_id(id)
            .condition(PeerCondition::Always)
            .addresses(addresses)
            .build();
        let connection = options.connection_id();
        match swarm.dial(options) {
            Ok(()) => entry.in_flight.push(connection),
            Err(error) => entry.failures.push(DialFailure::new(dial_error(&error))),
        }
    }

    /// Records that a relay of `peer` is unreachable.
    pub(super) fn relay_failed(&mut self, peer: Peer, why: &str) {
        if let Some(entry) = self.0.get_mut(&peer) {
            entry.failures.push(DialFailure::new(format!(
                "its relay does not answer: {why}"
            )));
        }
    }

    /// Handles an established connection. Returns whether it was dialled here.
    pub(super) fn connected(&mut self, connection: ConnectionId) -> bool {
        let mut all = self.0.iter_mut();
        let Some((peer, entry)) = all.find(|(_, entry)| entry.in_flight.contains(&connection))
        else {
            return false;
        };
        entry.in_flight.retain(|dial| *dial != connection);
        entry.relays.clear();
        entry.done = true;
        let peer = *peer;
        self.take_failure(peer);
        true
    }

    /// Handles a failed dial. Returns whether it was started here.
    pub(super) fn failed(&mut self, connection: ConnectionId, failure: DialFailure) -> bool {
        let mut all = self.0.values_mut();
        let Some(entry) = all.find(|entry| entry.in_flight.contains(&connection)) else {
            return false;
        };
        entry.in_flight.retain(|dial| *dial != connection);
        entry.failures.push(failure);
        true
    }

    /// Removes the entry of `peer` once nothing is in flight. Returns the error if all paths
    /// failed.
    pub(super) fn take_failure(&mut self, peer: Peer) -> Option<DialFailure> {
        let entry = self.0.get(&peer)?;
        if !(entry.in_flight.is_empty() && entry.relays.is_empty()) {
            return None;
        }
        let entry = self.0.remove(&peer).filter(|entry| !entry.done)?;
        let failures = entry.failures.into_iter();
        Some(failures.reduce(DialFailure::merge).unwrap_or_default())
    }

    /// Returns the peers that were waiting for `relay`, and clears their wait.
    pub(super) fn take_waiting(&mut self, relay: Peer) -> Vec<Peer> {
        let waiting = self.0.iter_mut();
        let waiting =
            waiting.filter_map(|(peer, entry)| entry.relays.remove(&relay).then_some(*peer));
        waiting.collect()
    }

    /// Visits the peers being dialled and their relays.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        for (peer, entry) in &self.0 {
            visit(*peer);
            entry.all_relays.iter().for_each(|relay| visit(*relay));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dial_fails_when_its_last_path_has_failed() {
        let peer = Peer(1);
        let relay = Peer(2);
        let [own, through] = [1, 2].map(ConnectionId::new_unchecked);
        let mut dials = Dials::default();
        let begun = PeerDial {
            in_flight: vec![own],
            relays: BTreeSet::from([relay]),
            ..PeerDial::default()
        };
        dials.0.insert(peer, begun);
        assert!(dials.failed(own, DialFailure::new("silence")));
        assert_eq!(dials.take_failure(peer), None);
        assert_eq!(dials.take_waiting(relay), [peer]);
        dials.0.get_mut(&peer).unwrap().in_flight.push(through);
        assert_eq!(dials.take_failure(peer), None);
        let answered = |why: &str| DialFailure {
            why: why.to_owned(),
            is_handshake_failure: true,
            is_wrong_peer: true,
        };
        assert!(dials.failed(through, answered("refused")));
        assert_eq!(dials.take_failure(peer), Some(answered("silence; refused")));
        assert!(!dials.failed(own, DialFailure::default()));
    }

    #[test]
    fn a_path_that_fails_after_another_has_succeeded_is_ignored() {
        let [own, through] = [1, 2].map(ConnectionId::new_unchecked);
        let mut dials = Dials::default();
        let begun = PeerDial {
            in_flight: vec![own, through],
            ..PeerDial::default()
        };
        dials.0.insert(Peer(1), begun);
        assert!(dials.connected(through) && !dials.connected(through));
        assert!(dials.failed(own, DialFailure::default()));
        assert_eq!(dials.take_failure(Peer(1)), None);
        assert!(dials.0.is_empty());
    }
}
