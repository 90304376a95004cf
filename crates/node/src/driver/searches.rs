//! DHT lookups for peers that are unreachable at their known addresses.
//!
//! Provider records hold addresses for a short time, or none. Then the peer itself is looked up in
//! the DHT, and asked again if the lookup found a new address.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::Multiaddr;
use peerglass_core::{Peer, Time};
use peerglass_kad::Target;
use peerglass_stack::{Command, Tag};

use crate::book::Book;

/// Maximum number of concurrent searches.
const MAX_SEARCHES: usize = 8;
/// Minimum interval between searches for the same peer.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// The base of these searches' tags. The API's tags never get this high.
const TAG_BASE: Tag = 1 << 62;

#[derive(Debug, Default)]
pub(super) struct Searches {
    /// The peers that are searched for, with the addresses that were known before.
    running: BTreeMap<Tag, (Peer, Vec<Multiaddr>)>,
    /// When the latest search for each peer began.
    recent: BTreeMap<Peer, Time>,
    /// The number of searches so far, from which their tags derive.
    count: u64,
}

impl Searches {
    /// Returns the command that searches for `peer`, unless it is too soon or too many run.
    pub(super) fn begin(&mut self, book: &Book, peer: Peer, now: Time) -> Option<Command> {
        self.recent.retain(|_, at| now.since(*at) < MIN_INTERVAL);
        if self.recent.contains_key(&peer) || self.running.len() >= MAX_SEARCHES {
            return None;
        }
        self.count += 1;
        let tag = TAG_BASE + self.count;
        let target = Target::Peer(peer);
        self.recent.insert(peer, now);
        self.running.insert(tag, (peer, book.addresses_of(peer)));
        Some(Command::FindNode { tag, target })
    }

    pub(super) fn contains(&self, tag: Tag) -> bool {
        self.running.contains_key(&tag)
    }

    /// Ends a search. Returns its peer if it has found a new address.
    pub(super) fn end(&mut self, book: &Book, tag: Tag) -> Option<Peer> {
        let (peer, known) = self.running.remove(&tag)?;
        let is_new = |address| !known.contains(address);
        book.addresses_of(peer).iter().any(is_new).then_some(peer)
    }

    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.running.values().for_each(|(peer, _)| visit(*peer));
    }
}
