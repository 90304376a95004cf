//! Access control for a closed group: only peers with an [`Invitation`] may use streams.
//!
//! Any peer may connect, because its ID is unknown until then. No stream is opened to a new peer,
//! and its inbound streams are not read, until its identify message arrives. Peers without the
//! invitation are disconnected, except relays, which only forward encrypted traffic.

use std::collections::{BTreeMap, BTreeSet};

use libp2p::PeerId;
use peerglass_core::Peer;

use crate::book::Book;
use crate::invitation::Invitation;
use crate::swarm::{OpenError, Substream};

/// Maximum number of queued streams per unverified peer.
const MAX_WAITING: usize = 32;

/// The admitted peers, and the queued streams of unverified ones.
#[derive(Debug, Default)]
pub(crate) struct Guard {
    invitation: Option<Invitation>,
    admitted: BTreeSet<Peer>,
    /// The streams of peers that are not verified yet.
    waiting: BTreeMap<Peer, Vec<Substream>>,
    /// Peers used as relays, for inbound or outbound circuits.
    relays: BTreeSet<Peer>,
    /// The relays that have no invitation.
    relay_only: BTreeSet<Peer>,
}

/// The result of checking a peer's invitation.
pub(super) enum Verdict {
    /// The peer was admitted already, or the group is open.
    AlreadyAdmitted,
    /// The peer is invited. Contains its queued streams.
    Admitted(Vec<Substream>),
    /// The peer is not invited, but stays connected as a relay.
    RelayOnly,
    Refused,
}

/// Returns the error for a stream to an uninvited peer.
pub(super) fn not_invited() -> OpenError {
    OpenError::Unreachable("it has no invitation to this group".to_owned())
}

impl Guard {
    /// Creates a guard that requires `invitation`. With `None`, it admits all peers.
    pub(super) fn new(invitation: Option<Invitation>) -> Self {
        Self {
            invitation,
            ..Self::default()
        }
    }

    /// Returns whether `peer` may use streams.
    pub(super) fn admits(&self, peer: Peer) -> bool {
        self.invitation.is_none() || self.admitted.contains(&peer)
    }

    /// Returns whether `peer` is uninvited and connected only as a relay.
    pub(super) fn is_relay_only(&self, peer: Peer) -> bool {
        self.relay_only.contains(&peer)
    }

    /// Marks `peer` as a relay, which may stay connected without an invitation.
    pub(super) fn add_relay(&mut self, peer: Peer) {
        if self.invitation.is_some() {
            self.relays.insert(peer);
        }
    }

    /// Forgets the relays that have left the `book`. A dial through one registers it again.
    pub(super) fn prune(&mut self, book: &Book) {
        self.relays.retain(|peer| book.id_of(*peer).is_some());
    }

    /// Queues a stream of an unverified peer, or resets it if the queue is full.
    pub(super) fn queue_stream(&mut self, peer: Peer, stream: Substream) {
        let waiting = self.waiting.entry(peer).or_default();
        if waiting.len() < MAX_WAITING {
            waiting.push(stream);
        }
    }

    /// Drops the state of a disconnected peer.
    pub(super) fn forget(&mut self, peer: Peer) {
        self.admitted.remove(&peer);
        self.relay_only.remove(&peer);
        self.waiting.remove(&peer);
    }

    /// Checks the invitation in the agent string that `peer` sent through identify.
    pub(super) fn check(&mut self, peer: Peer, id: PeerId, agent: &str) -> Verdict {
        let Some(invitation) = self.invitation.as_ref().filter(|_| !self.admits(peer)) else {
            return Verdict::AlreadyAdmitted;
        };
        let waiting = self.waiting.remove(&peer).unwrap_or_default();
        if invitation.admits(id, agent) {
            self.admitted.insert(peer);
            Verdict::Admitted(waiting)
        } else if self.relays.contains(&peer) {
            self.relay_only.insert(peer);
            Verdict::RelayOnly
        } else {
            Verdict::Refused
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::book::Bounds;
    use crate::scope::Scope;

    #[test]
    fn relays_are_forgotten_with_their_rows_in_the_book() {
        let mut book = Book::new(PeerId::random(), Scope::Any, Bounds::default());
        let mut guard = Guard::default();
        guard
            .relays
            .extend((0..1000).filter_map(|_| book.peer(PeerId::random())));
        book.sweep(|visit| visit(Peer(7)));
        guard.prune(&book);
        assert_eq!(guard.relays, [Peer(7)].into());
    }
}
