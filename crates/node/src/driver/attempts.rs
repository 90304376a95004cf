//! Outcomes of dialling the peers that the user specified, used to explain a failed transfer.

use peerglass_core::Peer;

use crate::book::Book;
use crate::status::PeerInfo;

/// Maximum number of peers tracked.
const MAX_PEERS: usize = 64;

/// The purpose for which the user specified a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A peer through which to join the network.
    Bootstrap,
    /// A peer to fetch from.
    Source,
    /// A relay through which other peers reach this node.
    Relay,
}

/// The outcome of dialling a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The dial has not finished.
    Pending,
    /// A connection was established.
    Connected,
    /// The peer could not be reached, for the given reason.
    Failed(String),
}

/// A peer that the user specified, and the outcome of dialling it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The peer's ID and known addresses.
    pub peer: PeerInfo,
    /// The purpose for which the peer was first specified.
    pub role: Role,
    /// The outcome of the latest dial.
    pub outcome: Outcome,
}

/// The tracked peers, least recently specified first.
#[derive(Debug, Default)]
pub(crate) struct Attempts(Vec<(Peer, Role, Outcome)>);

impl Attempts {
    /// Starts tracking `peer`, which may be connected already.
    pub(super) fn begin(&mut self, peer: Peer, role: Role, connected: bool) {
        let outcome = match connected {
            true => Outcome::Connected,
            false => Outcome::Pending,
        };
        let known = self.0.extract_if(.., |(it, ..)| *it == peer).next();
        if self.0.len() >= MAX_PEERS {
            // Relays and bootstrap peers explain later failures too, so they are evicted last.
            let oldest = |role| self.0.iter().position(|(_, it, _)| *it == role);
            let oldest = oldest(Role::Source).or_else(|| oldest(Role::Bootstrap));
            self.0.remove(oldest.unwrap_or(0));
        }
        self.0.push(known.unwrap_or((peer, role, outcome)));
    }

    pub(super) fn succeeded(&mut self, peer: Peer) {
        self.end(peer, Outcome::Connected);
    }

    pub(super) fn failed(&mut self, peer: Peer, why: &str) {
        self.end(peer, Outcome::Failed(why.to_owned()));
    }

    fn end(&mut self, peer: Peer, outcome: Outcome) {
        if let Some((.., known)) = self.0.iter_mut().find(|(it, ..)| *it == peer) {
            *known = outcome;
        }
    }

    pub(super) fn list(&self, book: &Book) -> Vec<Attempt> {
        let attempt = |(peer, role, outcome): &(Peer, Role, Outcome)| {
            Some(Attempt {
                peer: book.info(*peer)?,
                role: *role,
                outcome: outcome.clone(),
            })
        };
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|(peer, ..)| *peer);
        all.into_iter().filter_map(attempt).collect()
    }

    /// Visits the tracked peers.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.0.iter().for_each(|(peer, ..)| visit(*peer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_source_replaces_the_one_that_was_named_longest_ago() {
        let mut attempts = Attempts::default();
        attempts.begin(Peer(1), Role::Bootstrap, true);
        attempts.begin(Peer(2), Role::Source, true);
        for peer in (3..=1000).map(Peer) {
            attempts.begin(Peer(2), Role::Source, false);
            attempts.begin(peer, Role::Source, false);
        }
        assert_eq!(attempts.0.len(), MAX_PEERS);
        for kept in [
            (Peer(1), Role::Bootstrap, Outcome::Connected),
            (Peer(2), Role::Source, Outcome::Connected),
            (Peer(1000), Role::Source, Outcome::Pending),
        ] {
            assert!(attempts.0.contains(&kept), "{kept:?}");
        }
    }
}
