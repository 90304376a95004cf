//! [`Asked`]: the blocks requested from each peer, so that unsolicited ones are not stored.
//!
//! The driver sees every message that the stack sends, and notes its wants. Whether a block that is
//! not stored counts against its sender is for the protocol to decide.

use std::collections::{HashMap, HashSet, VecDeque};

use peerglass_core::Peer;
use peerglass_transfer::Message;

use peerglass_store::Cid;

/// Cancelled wants that are remembered for one peer, because a cancel can cross its block.
const REMEMBERED: usize = 1024;
/// Number of tracked peers above which a lost peer's state is dropped at once.
const PEERS: usize = 256;
/// Maximum number of unsolicited blocks per peer that are attributed to a previous, killed run.
const LEFTOVERS: usize = REMEMBERED;
/// Calls of [`Asked::age`] after which an absent peer is forgotten.
const MAX_AGE: u32 = 10;

/// The classification of a received block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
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
struct OfPeer {
    wanted: HashSet<Cid>,
    /// Wants that the peer answered with *don't have*. They stay on its wantlist, and it sends a
    /// small block once it has it.
    refused: HashSet<Cid>,
    late: VecDeque<Cid>,
    /// The number of unsolicited blocks attributed to an earlier run.
    leftovers: usize,
    /// Calls of [`Asked::age`] since the peer was last connected or asked.
    age: u32,
}

/// The outstanding wants, by peer.
#[derive(Debug, Default)]
pub(crate) struct Asked {
    peers: HashMap<Peer, OfPeer>,
    /// Whether there was a run before this one under the same identity.
    is_back: bool,
}

impl Asked {
    /// Records that an earlier run had the same identity, so blocks that it requested may still
    /// arrive.
    pub(crate) fn expect_leftovers(&mut self) {
        self.is_back = true;
    }

    /// Records the wants in a message sent to `to`. `giving_up` means that the user caused its
    /// cancels.
    pub(crate) fn sent(&mut self, to: Peer, message: &Message, giving_up: bool) {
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
                .for_each(|cid| peer.take_back(cid, giving_up));
        }
        for want in &message.wants {
            peer.refused.remove(&want.cid);
            if !want.cancel {
                peer.wanted.insert(want.cid);
            } else if peer.wanted.remove(&want.cid) {
                peer.take_back(want.cid, giving_up);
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
    pub(crate) fn arrived(&mut self, from: Peer, cid: &Cid) -> Fate {
        if !self.is_back && !self.peers.contains_key(&from) {
            return Fate::Unwanted;
        }
        let peer = self.peers.entry(from).or_default();
        if peer.wanted.remove(cid) || peer.refused.remove(cid) {
            Fate::Wanted
        } else if let Some(at) = peer.late.iter().position(|late| late == cid) {
            peer.late.remove(at);
            Fate::Late
        } else if self.is_back && peer.leftovers < LEFTOVERS {
            peer.leftovers += 1;
            Fate::Leftover
        } else {
            Fate::Unwanted
        }
    }

    /// Returns whether any want to `peer` is outstanding.
    pub(crate) fn is_asked(&self, peer: Peer) -> bool {
        self.peers
            .get(&peer)
            .is_some_and(|peer| !peer.wanted.is_empty())
    }

    /// Returns whether a want for `cid` to `peer` is outstanding.
    pub(crate) fn is_wanted(&self, peer: Peer, cid: &Cid) -> bool {
        let of_peer = self.peers.get(&peer);
        of_peer.is_some_and(|of_peer| of_peer.wanted.contains(cid))
    }

    /// Forgets the peers that have been away for a while. The driver calls this periodically.
    pub(crate) fn age(&mut self, is_connected: impl Fn(Peer) -> bool) {
        self.peers.retain(|peer, it| {
            it.age = if is_connected(*peer) { 0 } else { it.age + 1 };
            it.age <= MAX_AGE
        });
    }

    /// Handles the loss of `peer`, or of a stream to it. Returns whether wants were outstanding.
    /// Their blocks may still arrive, on another connection or after the peer restarts.
    pub(crate) fn lost(&mut self, peer: Peer) -> bool {
        if self.peers.len() > PEERS {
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
            .for_each(|cid| of_peer.take_back(cid, false));
        if of_peer.late.is_empty() {
            self.peers.remove(&peer);
        }
        was_asked
    }
}

impl OfPeer {
    fn take_back(&mut self, cid: Cid, giving_up: bool) {
        if !giving_up {
            self.late.push_back(cid);
        }
        if self.late.len() > REMEMBERED {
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
        let mut asked = Asked::default();
        asked.sent(PEER, &wants(&[(1, false)], false), false);
        assert_eq!(asked.arrived(Peer(8), &cid(1)), Fate::Unwanted);
        assert_eq!(asked.arrived(PEER, &cid(2)), Fate::Unwanted);
        assert_eq!(asked.arrived(PEER, &cid(1)), Fate::Wanted);
        assert_eq!(asked.arrived(PEER, &cid(1)), Fate::Unwanted);
    }

    #[test]
    fn what_was_taken_back_is_late_and_what_was_given_up_is_nothing() {
        let mut asked = Asked::default();
        asked.sent(
            PEER,
            &wants(&[(1, false), (2, false), (3, false)], false),
            false,
        );
        asked.sent(PEER, &wants(&[(1, true)], false), false);
        asked.sent(PEER, &wants(&[(2, true)], false), true);
        assert!(asked.is_asked(PEER));
        assert_eq!(asked.arrived(PEER, &cid(1)), Fate::Late);
        // Asked again after it was given up: two copies may come.
        asked.sent(PEER, &wants(&[(2, false)], false), false);
        assert_eq!(asked.arrived(PEER, &cid(2)), Fate::Wanted);
        assert_eq!(asked.arrived(PEER, &cid(2)), Fate::Unwanted);
    }

    #[test]
    fn what_was_asked_over_a_connection_that_broke_may_come_over_the_next() {
        let mut asked = Asked::default();
        asked.sent(PEER, &wants(&[(1, false), (2, false)], false), false);
        assert_eq!(asked.arrived(PEER, &cid(1)), Fate::Wanted);
        assert!(asked.lost(PEER) && !asked.is_asked(PEER));
        assert_eq!(asked.arrived(PEER, &cid(2)), Fate::Late);
        assert_eq!(asked.arrived(PEER, &cid(3)), Fate::Unwanted);
        assert!(!asked.lost(PEER));
        assert!(asked.peers.is_empty(), "nothing is owed, nothing is kept");
    }

    #[test]
    fn a_full_list_replaces_and_a_dont_have_settles() {
        let mut asked = Asked::default();
        asked.sent(PEER, &wants(&[(1, false)], false), false);
        asked.sent(PEER, &wants(&[(2, false)], true), false);
        assert_eq!(asked.arrived(PEER, &cid(1)), Fate::Late);
        let absent = Message {
            presences: vec![Presence {
                cid: cid(2),
                have: false,
            }],
            ..Message::default()
        };
        asked.answered(PEER, &absent);
        assert!(!asked.is_asked(PEER));
        assert_eq!(asked.arrived(PEER, &cid(2)), Fate::Wanted, "it has it now");
    }

    #[test]
    fn what_is_remembered_is_bounded() {
        let mut asked = Asked::default();
        for n in 0..5000 {
            asked.sent(PEER, &wants(&[(n, false)], false), false);
            asked.sent(PEER, &wants(&[(n, true)], false), false);
        }
        assert_eq!(asked.peers[&PEER].late.len(), REMEMBERED);
    }

    #[test]
    fn what_an_earlier_run_asked_for_may_still_come_but_not_for_ever() {
        let mut asked = Asked::default();
        assert_eq!(asked.arrived(PEER, &cid(1)), Fate::Unwanted);
        asked.expect_leftovers();
        let excused = (0..5000).take_while(|_| asked.arrived(PEER, &cid(1)) == Fate::Leftover);
        assert_eq!(excused.count(), LEFTOVERS);
        assert_eq!(asked.arrived(PEER, &cid(1)), Fate::Unwanted);
    }

    #[test]
    fn past_sources_are_forgotten_and_a_connected_one_is_not() {
        let (mut asked, want) = (Asked::default(), wants(&[(1, false)], false));
        asked.sent(PEER, &want, false);
        for source in (100..5000).map(Peer) {
            asked.sent(source, &want, false);
            asked.age(|peer| peer == PEER);
            assert_eq!(asked.arrived(source, &cid(1)), Fate::Wanted);
        }
        assert_eq!(asked.peers.len(), 1 + MAX_AGE as usize);
        assert!(asked.is_asked(PEER));
    }
}
