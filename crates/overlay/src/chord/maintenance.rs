//! Ring maintenance: stabilisation and finger updates.

use peerglass_core::{Cx, Peer};

use super::lookup::Purpose;
use super::table::FINGERS;
use super::{Chord, Config, Message, Timer};
use crate::position::Position;

/// The number of unanswered stabilisation requests after which the successor is dropped.
const MAX_MISSED: u32 = 3;
/// The maximum number of items re-announced per period.
const MAX_REANNOUNCED: usize = 50;

impl Chord {
    pub(super) fn on_period(&mut self, cx: &mut Cx<'_, Self>) {
        let Config {
            stabilise, refresh, ..
        } = *cx.config();
        cx.wake_in(stabilise, Timer::Stabilise);
        let now = cx.now();
        let is_alive =
            |(_, last_seen): &(Peer, _)| now.since(*last_seen) <= stabilise.saturating_mul(3);
        self.table.predecessor = self.table.predecessor.filter(is_alive);
        self.missed = 0;
        self.stabilise(cx);
        for peer in self.rejoin.on_period() {
            let next = Position::of(cx).finger(0);
            self.start_lookup(next, Purpose::Rejoin, Some(peer), cx);
        }
        self.provided.fail_overdue(cx);
        self.index.expire(now, refresh.saturating_mul(3));
        for thing in self.provided.due(now, refresh, MAX_REANNOUNCED) {
            self.start_lookup(thing, Purpose::Announce, None, cx);
        }
    }

    /// Asks the successor for its predecessor. Without a successor, starts a lookup for one.
    fn stabilise(&mut self, cx: &mut Cx<'_, Self>) {
        if let Some(next) = self.table.successors.first() {
            self.missed += 1;
            self.stabilise_seq = self.stabilise_seq.wrapping_add(1);
            cx.send(*next, Message::Stabilise);
            let asked = self.stabilise_seq;
            cx.wake_in(cx.config().timeout, Timer::Silent { asked });
        } else {
            self.bootstrap(cx);
        }
    }

    /// Handles a stabilisation timeout. Retries, and after `MAX_MISSED` attempts moves on to the
    /// next successor.
    pub(super) fn on_stabilise_timeout(&mut self, cx: &mut Cx<'_, Self>) {
        if let Some(next) = self.table.successors.first().copied()
            && self.missed >= MAX_MISSED
        {
            self.evict(next, cx);
        }
        self.stabilise(cx);
    }

    pub(super) fn on_stabilise(&mut self, from: Peer, cx: &mut Cx<'_, Self>) {
        self.table.notify(from, cx.now(), Position::of(cx));
        let answer = Message::Neighbours {
            before: self.table.predecessor.map(|(peer, _)| peer),
            after: self.table.successors.clone(),
        };
        cx.send(from, answer);
        if self.table.successors.is_empty() {
            self.set_successors(vec![from], cx);
        }
    }

    /// Sets the successor list from `others`. A new immediate successor is queried at once, because
    /// it may know a closer one.
    pub(super) fn set_successors(&mut self, others: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        let limit = cx.config().successors;
        let is_new = self.edit(cx, |table, position| {
            table.set_successors(others, limit, position)
        });
        if is_new {
            self.missed = 0;
            self.stabilise(cx);
        }
    }

    pub(super) fn evict(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if self.table.successors.first() == Some(&peer) {
            self.missed = 0;
        }
        self.edit(cx, |table, _| table.forget(peer));
        self.rejoin.await_answer(peer);
    }

    /// Links this peer to `found`, its successors on what may be another ring. Stabilisation then
    /// merges the two rings from this point.
    pub(super) fn merge_rings(&mut self, mut found: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        let next = found.iter().copied().find(|peer| *peer != cx.me());
        found.extend(&self.table.successors);
        self.set_successors(found, cx);
        // If this ring has a closer successor, the other ring must adopt this peer instead.
        if let Some(next) = next.filter(|next| self.table.successors.first() != Some(next)) {
            cx.send(next, Message::Stabilise);
        }
    }

    /// Looks up this peer's successor through a bootstrap contact, or else through any known peer.
    /// The result may be a peer that is unknown on this ring, as after a partition.
    pub(super) fn bootstrap(&mut self, cx: &mut Cx<'_, Self>) {
        let known: Vec<Peer> = self.table.known().collect();
        let contact = cx.rng().pick(&self.rejoin.bootstrap()).copied();
        let contact = contact.or_else(|| cx.rng().pick(&known).copied());
        if contact.is_some() {
            let next = Position::of(cx).finger(0);
            self.start_lookup(next, Purpose::Successor, contact, cx);
        }
    }

    /// Updates the next finger, farthest first. After the last one, looks up the successor.
    pub(super) fn fix_finger(&mut self, cx: &mut Cx<'_, Self>) {
        if let Some(number) = self.table.next_finger(self.finger, Position::of(cx)) {
            self.finger = number;
            let key = Position::of(cx).finger(number);
            self.start_lookup(key, Purpose::Finger(number), None, cx);
        } else if !self.table.successors.is_empty() {
            // Drop the fingers left over from when the ring was denser.
            let last = self.finger;
            self.edit(cx, |table, _| {
                table.fingers = table.fingers.split_off(&last);
            });
            self.finger = FINGERS;
            self.is_settled = true;
            self.bootstrap(cx);
        }
    }
}
