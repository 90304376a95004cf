//! [`OutstandingWants`]: the blocks requested from each peer, so that unsolicited ones are not
//! stored.
//!
//! The driver sees every message that the stack sends, and notes its wants (Bitswap's requests for
//! blocks). Whether a block that is not stored counts against its sender is for the protocol to
//! decide.

use std::collections::{HashMap, HashSet, VecDeque};

use peerglass_core::Peer;
use peerglass_transfer::Message;

use peerglass_store::Cid;

/// Maximum number of cancelled wants remembered per peer. A block may already be in flight when its
/// want is cancelled.
const MAX_CANCELLED: usize = 1024;
/// Number of tracked peers above which a lost peer's state is dropped at once.
const MAX_PEERS: usize = 256;
/// Maximum number of unsolicited blocks per peer that are attributed to a previous, killed run.
const MAX_LEFTOVERS: usize = MAX_CANCELLED;
/// Number of calls of [`OutstandingWants::age`] after which a disconnected peer is forgotten.
const MAX_AGE: u32 = 10;

/// The classification of a received block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockClass {
    /// It was requested from this peer: store it.
    Wanted,
    /// Its want moved to another peer, or was lost with a connection: store it unless present.
    Late,
    /// It may answer an earlier run under the same identity, whose wants the protocol does not
    /// know: drop it.
    Leftover,
    /// Any other, such as a second copy or corrupt bytes: report it without storing it.
    Unwanted,
}

#[derive(Debug, Default)]
struct PeerWants {
    wanted: HashSet<Cid>,
    /// Wants that the peer answered with *don't have*. They stay on its wantlist, and it sends a
    /// small block once it has it.
    refused: HashSet<Cid>,
    /// Wants that were cancelled or lost, and whose blocks may still arrive.
    late: VecDeque<Cid>,
    /// The number of unsolicited blocks attributed to an earlier run.
    leftovers: usize,
    /// Calls of [`OutstandingWants::age`] since the peer was last connected or asked.
    age: u32,
}

/// The outstanding wants, by peer.
#[derive(Debug, Default)]
pub(crate) struct OutstandingWants {
    peers: HashMap<Peer, PeerWants>,
    /// Whether there was a run before this one under the same identity.
    has_restarted: bool,
}

impl OutstandingWants {
    /// Records that an earlier run had the same identity, so blocks that it requested may still
    /// arrive.
    pub(crate) fn expect_leftovers(&mut self) {
        self.has_restarted = true;
    }

    /// Records the wants in a message sent to `to`. `is_aborting` means that its cancels abort a
    /// fetch, so those blocks are not stored if they still arrive.
    pub(crate) fn sent(&mut self, to: Peer, message: &Message, is_aborting: bool) {
        if message.wants.is_empty() && !message.full {
            return;
        }
        let peer = self.peers.entry(to).or_default();
        peer.age = 0;
        if message.full {
            peer.refused.clear();
            let before = std::mem::take(&mut peer.wanted);
            before
                .into_iter()
                .for_each(|cid| peer.cancel(cid, is_aborting));
        }
        for want in &message.wants {
            peer.refused.remove(&want.cid);
            if !want.cancel {
                peer.wanted.insert(want.cid);
            } else if peer.wanted.remove(&want.cid) {
                peer.cancel(want.cid, is_aborting);
            }
        }
    }

    /// Records the *don't have* responses of `from`. Those blocks are no longer awaited.
    pub(crate) fn answered(&mut self, from: Peer, message: &Message) {
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        for presence in message.presences.iter().filter(|presence| !presence.have) {
            peer.refused.extend(peer.wanted.take(&presence.cid));
        }
    }

    /// Classifies a block received from `from`, and stops expecting it.
    pub(crate) fn arrived(&mut self, from: Peer, cid: &Cid) -> BlockClass {
        if !self.has_restarted && !self.peers.contains_key(&from) {
            return BlockClass::Unwanted;
        }
        let peer = self.peers.entry(from).or_default();
        if peer.wanted.remove(cid) || peer.refused.remove(cid) {
            BlockClass::Wanted
        } else if let Some(at) = peer.late.iter().position(|late| late == cid) {
            peer.late.remove(at);
            BlockClass::Late
        } else if self.has_restarted && peer.leftovers < MAX_LEFTOVERS {
            peer.leftovers += 1;
            BlockClass::Leftover
        } else {
            BlockClass::Unwanted
        }
    }

    /// Returns whether any want to `peer` is outstanding.
    pub(crate) fn has_outstanding(&self, peer: Peer) -> bool {
        self.peers
            .get(&peer)
            .is_some_and(|peer| !peer.wanted.is_empty())
    }

    /// Returns whether a want for `cid` to `peer` is outstanding.
    pub(crate) fn is_wanted(&self, peer: Peer, cid: &Cid) -> bool {
        let of_peer = self.peers.get(&peer);
        of_peer.is_some_and(|of_peer| of_peer.wanted.contains(cid))
    }

    /// Forgets the peers that have been disconnected for a while. The driver calls this
    /// periodically.
    pub(crate) fn age(&mut self, is_connected: impl Fn(Peer) -> bool) {
        self.peers.retain(|peer, it| {
            it.age = if is_connected(*peer) { 0 } else { it.age + 1 };
            it.age <= MAX_AGE
        });
    }

    /// Handles the loss of `peer`, or of a stream to it. Returns whether wants were outstanding.
    /// Their blocks may still arrive, on another connection or after the peer restarts.
    pub(crate) fn lost(&mut self, peer: Peer) -> bool {
        if self.peers.len() > MAX_PEERS {
            return self
                .peers
                .remove(&peer)
                .is_some_and(|peer| !peer.wanted.is_empty());
        }
        let Some(of_peer) = self.peers.get_mut(&peer) else {
            return false;
        };
        let wanted = std::mem::take(&mut of_peer.wanted);
        let was_asked = !wanted.is_empty();
        of_peer.refused.clear();
        wanted
            .into_iter()
            .for_each(|cid| of_peer.cancel(cid, false));
        if of_peer.late.is_empty() {
            self.peers.remove(&peer);
        }
        was_asked
    }
}

impl PeerWants {
    fn cancel(&mut self, cid: Cid, is_aborting: bool) {
        if !is_aborting {
            self.late.push_back(cid);
        }
        if self.late.len() > MAX_CANCELLED {
            self.late.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use peerglass_store::{HashKind, cid_of};
    use peerglass_transfer::{Presence, Want, WantKind};

    const PEER: Peer = Peer(7);

    fn cid(n: u32) -> Cid {
        cid_of(0x55, HashKind::Blake3, &n.to_le_bytes())
    }

    fn wants(wants: &[(u32, bool)], full: bool) -> Message {
        let want = |(n, cancel): &(u32, bool)| Want {
            cid: cid(*n),
            priority: 1,
            kind: WantKind::Block,
            cancel: *cancel,
            send_dont_have: true,
        };
        Message {
            full,
            wants: wants.iter().map(want).collect(),
            ..Message::default()
        }
    }

    #[test]
    fn only_what_was_asked_of_this_peer_is_wanted_and_only_once() {
        let mut asked = OutstandingWants::default();
        asked.sent(PEER, &wants(&[(1, false)], false), false);
        assert_eq!(asked.arrived(Peer(8), &cid(1)), BlockClass::Unwanted);
        assert_eq!(asked.arrived(PEER, &cid(2)), BlockClass::Unwanted);
        assert_eq!(asked.arrived(PEER, &cid(1)), BlockClass::Wanted);
        assert_eq!(asked.arrived(PEER, &cid(1)), BlockClass::Unwanted);
    }

    #[test]
    fn a_cancelled_block_is_late_and_an_abandoned_one_is_unwanted() {
        let mut asked = OutstandingWants::default();
        asked.sent(
            PEER,
            &wants(&[(1, false), (2, false), (3, false)], false),
            false,
        );
        asked.sent(PEER, &wants(&[(1, true)], false), false);
        asked.sent(PEER, &wants(&[(2, true)], false), true);
        assert!(asked.has_outstanding(PEER));
        assert_eq!(asked.arrived(PEER, &cid(1)), BlockClass::Late);
        // Asked again after it was given up: two copies may come.
        asked.sent(PEER, &wants(&[(2, false)], false), false);
        assert_eq!(asked.arrived(PEER, &cid(2)), BlockClass::Wanted);
        assert_eq!(asked.arrived(PEER, &cid(2)), BlockClass::Unwanted);
    }

    #[test]
    fn a_block_requested_on_a_broken_connection_may_arrive_on_the_next() {
        let mut asked = OutstandingWants::default();
        asked.sent(PEER, &wants(&[(1, false), (2, false)], false), false);
        assert_eq!(asked.arrived(PEER, &cid(1)), BlockClass::Wanted);
        assert!(asked.lost(PEER) && !asked.has_outstanding(PEER));
        assert_eq!(asked.arrived(PEER, &cid(2)), BlockClass::Late);
        assert_eq!(asked.arrived(PEER, &cid(3)), BlockClass::Unwanted);
        assert!(!asked.lost(PEER));
        assert!(asked.peers.is_empty(), "nothing is owed, nothing is kept");
    }

    #[test]
    fn a_full_wantlist_replaces_wants_and_a_dont_have_answers_one() {
        let mut asked = OutstandingWants::default();
        asked.sent(PEER, &wants(&[(1, false)], false), false);
        asked.sent(PEER, &wants(&[(2, false)], true), false);
        assert_eq!(asked.arrived(PEER, &cid(1)), BlockClass::Late);
        let absent = Message {
            presences: vec![Presence {
                cid: cid(2),
                have: false,
            }],
            ..Message::default()
        };
        asked.answered(PEER, &absent);
        assert!(!asked.has_outstanding(PEER));
        assert_eq!(
            asked.arrived(PEER, &cid(2)),
            BlockClass::Wanted,
            "it has it now"
        );
    }

    #[test]
    fn remembered_wants_are_bounded() {
        let mut asked = OutstandingWants::default();
        for n in 0..5000 {
            asked.sent(PEER, &wants(&[(n, false)], false), false);
            asked.sent(PEER, &wants(&[(n, true)], false), false);
        }
        assert_eq!(asked.peers[&PEER].late.len(), MAX_CANCELLED);
    }

    #[test]
    fn a_bounded_number_of_blocks_for_an_earlier_run_is_tolerated() {
        let mut asked = OutstandingWants::default();
        assert_eq!(asked.arrived(PEER, &cid(1)), BlockClass::Unwanted);
        asked.expect_leftovers();
        let excused =
            (0..5000).take_while(|_| asked.arrived(PEER, &cid(1)) == BlockClass::Leftover);
        assert_eq!(excused.count(), MAX_LEFTOVERS);
        assert_eq!(asked.arrived(PEER, &cid(1)), BlockClass::Unwanted);
    }

    #[test]
    fn past_sources_are_forgotten_and_a_connected_one_is_not() {
        let mut asked = OutstandingWants::default();
        let want = wants(&[(1, false)], false);
        asked.sent(PEER, &want, false);
        for source in (100..5000).map(Peer) {
            asked.sent(source, &want, false);
            asked.age(|peer| peer == PEER);
            assert_eq!(asked.arrived(source, &cid(1)), BlockClass::Wanted);
        }
        assert_eq!(asked.peers.len(), 1 + MAX_AGE as usize);
        assert!(asked.has_outstanding(PEER));
    }
}
