//! The door of a closed group: who has not shown an [`Invitation`] yet waits, and who has none goes.
//!
//! Everybody may connect, for an id is only known then. But no stream is opened to a newcomer, and those
//! that it opens are not read, until identify has come. Peers without the invitation are disconnected,
//! but for relays: they pass on what they cannot read.

use std::collections::{BTreeMap, BTreeSet};

use libp2p::PeerId;
use peerglass_core::Peer;

use crate::book::Book;
use crate::invitation::Invitation;
use crate::swarm::{OpenError, Substream};

/// Streams of one newcomer that wait.
const WAITING: usize = 32;

/// Who is in, and who waits.
#[derive(Debug, Default)]
pub(crate) struct Guard {
    invitation: Option<Invitation>,
    inside: BTreeSet<Peer>,
    waiting: BTreeMap<Peer, Vec<Substream>>,
    /// Peers that pass connections on to us, or us to others.
    carriers: BTreeSet<Peer>,
    /// Those of them that have no invitation.
    barred: BTreeSet<Peer>,
}

/// What becomes of a peer that has identified itself.
pub(super) enum Verdict {
    /// It could talk to us before.
    Inside,
    /// It is invited. These streams of it have waited.
    Admitted(Vec<Substream>),
    /// It is not invited, but stays as a relay.
    Barred,
    Refused,
}

/// Why a stream is not opened.
pub(super) fn not_invited() -> OpenError {
    OpenError::Unreachable("it has no invitation to this group".to_owned())
}

impl Guard {
    /// Lets in whoever has the `invitation`; without one, everybody.
    pub(super) fn new(invitation: Option<Invitation>) -> Self {
        Self {
            invitation,
            ..Self::default()
        }
    }

    /// Whether `peer` may talk to us.
    pub(super) fn lets_in(&self, peer: Peer) -> bool {
        self.invitation.is_none() || self.inside.contains(&peer)
    }

    /// Whether `peer` is there only to pass on what it cannot read.
    pub(super) fn bars(&self, peer: Peer) -> bool {
        self.barred.contains(&peer)
    }

    /// `peer` is needed as a relay, invited or not.
    pub(super) fn carries(&mut self, peer: Peer) {
        if self.invitation.is_some() {
            self.carriers.insert(peer);
        }
    }

    /// Forgets the relays that have left the `book`. A dial through one names it again.
    pub(super) fn prune(&mut self, book: &Book) {
        self.carriers.retain(|peer| book.id_of(*peer).is_some());
    }

    /// Keeps a stream of a newcomer for later. One too many is reset.
    pub(super) fn keep_waiting(&mut self, peer: Peer, stream: Substream) {
        let waiting = self.waiting.entry(peer).or_default();
        if waiting.len() < WAITING {
            waiting.push(stream);
        }
    }

    /// `peer` is gone.
    pub(super) fn forget(&mut self, peer: Peer) {
        self.inside.remove(&peer);
        self.barred.remove(&peer);
        self.waiting.remove(&peer);
    }

    /// `peer` has said what its software is, and so whether it is invited.
    pub(super) fn check(&mut self, peer: Peer, id: PeerId, agent: &str) -> Verdict {
        let Some(invitation) = self.invitation.as_ref().filter(|_| !self.lets_in(peer)) else {
            return Verdict::Inside;
        };
        let waiting = self.waiting.remove(&peer).unwrap_or_default();
        if invitation.admits(id, agent) {
            self.inside.insert(peer);
            Verdict::Admitted(waiting)
        } else if self.carriers.contains(&peer) {
            self.barred.insert(peer);
            Verdict::Barred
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
            .carriers
            .extend((0..1000).filter_map(|_| book.peer(PeerId::random())));
        book.sweep(|visit| visit(Peer(7)));
        guard.prune(&book);
        assert_eq!(guard.carriers, [Peer(7)].into());
    }
}
