//! The choking algorithm (section 3 of the paper): tit for tat, with one exception.
//!
//! Every ten seconds, a peer unchokes the four interested neighbours from which it has downloaded
//! the most in the last twenty. A seed downloads nothing, and prefers those to which it has
//! uploaded the most. Other peers give no such slot to a neighbour that has sent nothing in the
//! last minute.
//!
//! By those rules no peer would upload first, and a newcomer, which has nothing to offer, would
//! starve. One more slot, the *optimistic unchoke*, therefore rotates every thirty seconds,
//! regardless of what the neighbours upload. Free riders depend on it, and the classic mistake is
//! to omit it.
//!
//! A peer thus uploads to as many as five neighbours. BitTorrent's specification (BEP 3) allows
//! four: it counts an interested optimistic neighbour as one of them.

use std::cmp::Reverse;
use std::time::Duration;

use peerglass_core::{Cx, Peer};

use super::{Client, Packet, shuffled};
use crate::{explain, narrate};

/// Length of a choking round.
pub(super) const ROUND: Duration = Duration::from_secs(10);
/// Number of neighbours that are unchoked in return for their uploads.
pub(super) const REGULAR_SLOTS: usize = 4;
/// Number of rounds for which an optimistic unchoke lasts.
pub(super) const ROTATION: u64 = 3;
/// Number of rounds without a piece after which a neighbour is *snubbing* this peer.
const SNUBBING: u64 = 6;

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Slot {
    #[default]
    Choked,
    Regular,
    Optimistic,
}

/// The choker's state for one neighbour.
#[derive(Clone, Default)]
pub(super) struct Account {
    pub(super) slot: Slot,
    /// Pieces received from the neighbour, in this round and in the one before.
    received: [u32; 2],
    /// Pieces sent to the neighbour, in the same two rounds.
    sent: [u32; 2],
    /// Rounds until the neighbour counts as snubbing this peer. Zero until it sends a piece.
    rounds_until_snubbing: u64,
    /// Consecutive rounds in which the neighbour was interested and stayed choked.
    pub(super) waited: u64,
}

impl Account {
    pub(super) fn count_received(&mut self) {
        self.received[0] += 1;
        self.rounds_until_snubbing = SNUBBING;
    }

    pub(super) fn count_sent(&mut self) {
        self.sent[0] += 1;
    }

    fn begin_round(&mut self, slot: Slot, is_interested: bool) {
        let waits = is_interested && slot == Slot::Choked;
        *self = Self {
            slot,
            received: [0, self.received[0]],
            sent: [0, self.sent[0]],
            rounds_until_snubbing: self.rounds_until_snubbing.saturating_sub(1),
            waited: if waits { self.waited + 1 } else { 0 },
        };
    }
}

impl Client {
    /// Assigns the slots for the next round, and tells the neighbours.
    pub(super) fn rechoke(&mut self, cx: &mut Cx<'_, Self>) {
        let (regular, optimistic) = self.choose(cx);
        let is_seed = self.pieces.len() == cx.config().pieces;
        for (peer, neighbour) in shuffled(&mut self.neighbours, cx) {
            let slot = match *peer {
                peer if regular.contains(&peer) => Slot::Regular,
                peer if optimistic == Some(peer) => Slot::Optimistic,
                _ => Slot::Choked,
            };
            let account = &mut neighbour.account;
            if slot == Slot::Optimistic && account.slot != slot {
                explain(
                    cx,
                    "optimistic_unchoke",
                    format_args!("unchokes {peer} optimistically"),
                    format_args!("{peer} has waited longest"),
                );
            }
            if slot == Slot::Regular && account.slot != slot && !is_seed {
                let says = format_args!("unchokes {peer} in return for its pieces");
                narrate(cx, "unchoke", says);
            }
            if slot != Slot::Choked {
                cx.send(*peer, Packet::Unchoke);
            } else if account.slot != Slot::Choked {
                cx.send(*peer, Packet::Choke);
                self.queue.retain(|(requester, _)| requester != peer);
            }
            account.begin_round(slot, neighbour.pieces.lacks_some_of(&self.pieces));
        }
    }

    /// Returns the neighbours for the regular slots, and for the optimistic one.
    fn choose(&self, cx: &mut Cx<'_, Self>) -> (Vec<Peer>, Option<Peer>) {
        let account = |peer: &Peer| &self.neighbours[peer].account;
        let is_interested = |peer: &Peer| self.neighbours[peer].pieces.lacks_some_of(&self.pieces);
        let peers = self.neighbours.keys().copied();
        let mut interested = shuffled(peers.filter(is_interested), cx);

        let is_seed = self.pieces.len() == cx.config().pieces;
        let mut regular = interested.clone();
        regular.retain(|peer| is_seed || account(peer).rounds_until_snubbing > 0);
        regular.sort_by_cached_key(|peer| {
            let Account { sent, received, .. } = account(peer);
            Reverse(if is_seed { sent } else { received }.iter().sum::<u32>())
        });
        regular.truncate(REGULAR_SLOTS);

        interested.retain(|peer| cx.config().optimistic_unchoke && !regular.contains(peer));
        let others = interested.iter().copied();
        let keeps_slot = |peer: &Peer| {
            account(peer).slot == Slot::Optimistic && !self.round.is_multiple_of(ROTATION)
        };
        let next = others.clone().max_by_key(|peer| account(peer).waited);
        (regular, others.clone().find(keeps_slot).or(next))
    }

    /// Returns the neighbours whose choking state is `slot`.
    pub(super) fn in_slot(&self, slot: Slot) -> Vec<Peer> {
        let all = self.neighbours.iter();
        let holders = all.filter(|(_, neighbour)| neighbour.account.slot == slot);
        holders.map(|(peer, _)| *peer).collect()
    }
}
