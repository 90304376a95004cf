//! Records which relays are unavailable or limited, for [`Node::relay_problems`].
//!
//! [`Node::relay_problems`]: crate::Node::relay_problems

use std::sync::Arc;

use libp2p::multiaddr::Protocol;
use libp2p::relay::client::Event;
use libp2p::relay::outbound::hop::ConnectError;
use libp2p::{Multiaddr, PeerId};
use peerglass_core::Peer;

use crate::book::Book;
use crate::nat::{CircuitLimit, Nat, RelayFault, RelayUse};
use crate::way::is_relayed;

/// The driver's handle for updating the shared list.
#[derive(Clone, Debug, Default)]
pub(super) struct RelayProblems(Arc<Nat>);

impl RelayProblems {
    pub(super) fn new(nat: Arc<Nat>) -> Self {
        Self(nat)
    }

    /// Records that `relay` has `fault`.
    pub(super) fn failed(&self, book: &Book, relay: Peer, usage: RelayUse, fault: RelayFault) {
        let mut addresses = book.addresses_of(relay).into_iter();
        let address = addresses.find(|address| !is_relayed(address));
        if let (Some(id), Some(address)) = (book.id_of(relay), address) {
            self.0.problems.set(id, address, usage, fault);
        }
    }

    /// Records that `relay` works. A circuit limit that it has reported stays in the list.
    pub(super) fn works(&self, book: &Book, relay: Peer) {
        if let Some(id) = book.id_of(relay) {
            let is_solved = |fault: &RelayFault| !matches!(fault, RelayFault::Limited(_));
            self.0.problems.clear(id, RelayUse::Reservation, is_solved);
        }
    }

    /// Forgets the problems of the relays of `peer`, which is connected without them.
    pub(super) fn bypassed(&self, book: &mut Book, peer: Peer) {
        for relay in book.relays_of(peer) {
            if let Some(id) = book.id_of(relay) {
                self.0.problems.clear(id, RelayUse::Circuit, |_| true);
            }
        }
    }

    /// Records the limit that a relay states when it accepts a reservation or a circuit.
    pub(super) fn on_relay_client(&self, book: &Book, event: &Event) {
        let (id, usage, limit) = match *event {
            Event::ReservationReqAccepted {
                relay_peer_id,
                limit,
                ..
            } => (relay_peer_id, RelayUse::Reservation, limit),
            Event::OutboundCircuitEstablished {
                relay_peer_id,
                limit,
            } => (relay_peer_id, RelayUse::Circuit, limit),
            Event::InboundCircuitEstablished { .. } => return,
        };
        let limit = limit.and_then(|it| CircuitLimit::new(it.data_in_bytes(), it.duration()));
        match limit.zip(book.find(&id)) {
            Some((limit, relay)) => self.failed(book, relay, usage, RelayFault::Limited(limit)),
            None => self.0.problems.clear(id, usage, |_| true),
        }
    }

    /// Records a failed dial of `address` if the relay in it was the cause.
    pub(super) fn circuit_failed(&self, book: &Book, address: &Multiaddr, why: &str) {
        // The transports box their errors, so only the text tells which one it was.
        let is_exhausted = why == ConnectError::ResourceLimitExceeded.to_string();
        let relay = first_peer(address).and_then(|id| book.find(&id));
        if let Some(relay) = relay.filter(|_| is_exhausted) {
            self.failed(book, relay, RelayUse::Circuit, RelayFault::Exhausted);
        }
    }
}

/// Returns the first peer id in `address`, which in a relayed address is the relay's.
fn first_peer(address: &Multiaddr) -> Option<PeerId> {
    address.iter().find_map(|part| match part {
        Protocol::P2p(id) => Some(id),
        _ => None,
    })
}
