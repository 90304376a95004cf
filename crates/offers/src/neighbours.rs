//! [`Neighbours`]: the other peers that run a protocol.

use std::collections::BTreeMap;

use peerglass_core::Peer;

/// The most recently discovered peers. A departure is only detected when a message fails, so on a
/// node that rarely searches, most of them may have left.
#[derive(Clone, Debug, Default)]
pub(crate) struct Neighbours {
    /// The sequence number of each peer's latest discovery, for LRU eviction.
    peers: BTreeMap<Peer, u64>,
    /// The sequence number of the latest discovery.
    sequence: u64,
}

impl Neighbours {
    /// Inserts or refreshes `peer`, and returns whether it was newly added.
    pub(crate) fn insert(&mut self, peer: Peer, capacity: u32) -> bool {
        self.sequence += 1;
        let is_new = self.peers.insert(peer, self.sequence).is_none();
        if self.peers.len() > capacity as usize
            && let Some((&oldest, _)) = self.peers.iter().min_by_key(|(_, sequence)| **sequence)
        {
            self.remove(oldest);
        }
        is_new && self.contains(peer)
    }

    pub(crate) fn remove(&mut self, peer: Peer) {
        self.peers.remove(&peer);
    }

    pub(crate) fn contains(&self, peer: Peer) -> bool {
        self.peers.contains_key(&peer)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = Peer> {
        self.peers.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_peer_evicts_the_least_recently_discovered() {
        let mut neighbours = Neighbours::default();
        let added = [1, 2, 1, 3].map(|peer| neighbours.insert(Peer(peer), 2));
        assert_eq!(added, [true, true, false, true]);
        assert!(neighbours.iter().eq([Peer(1), Peer(3)]));
    }
}
