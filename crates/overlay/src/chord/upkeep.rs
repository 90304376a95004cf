//! Ring maintenance: stabilisation and finger updates.

use peerglass_core::{Cx, Peer};

use super::lookup::Purpose;
use super::table::FINGERS;
use super::{Chord, Config, Message, Timer};
use crate::place::Place;

/// The number of unanswered stabilisation requests after which the successor is dropped.
const SILENCE: u32 = 3;
/// The maximum number of items re-announced per period.
const AT_ONCE: usize = 50;

impl Chord {
    pub(super) fn period(&mut self, cx: &mut Cx<'_, Self>) {
        let Config {
            stabilise, refresh, ..
        } = *cx.config();
        cx.wake_in(stabilise, Timer::Stabilise);
        let now = cx.now();
        let is_there = |(_, heard): &(Peer, _)| now.since(*heard) <= stabilise.saturating_mul(3);
        self.table.predecessor = self.table.predecessor.filter(is_there);
        self.silent = 0;
        self.stabilise(cx);
        self.index.forget(now, refresh.saturating_mul(3));
        for thing in self.own.due(now, refresh, AT_ONCE) {
            self.look(thing, Purpose::Announce, None, cx);
        }
    }

    /// Asks the successor for its predecessor. Without a successor, starts a lookup for one.
    fn stabilise(&mut self, cx: &mut Cx<'_, Self>) {
        if let Some(next) = self.table.successors.first() {
            self.silent += 1;
            self.asked_next = self.asked_next.wrapping_add(1);
            cx.send(*next, Message::Stabilise);
            let asked = self.asked_next;
            cx.wake_in(cx.config().timeout, Timer::Silent { asked });
        } else {
            self.ask_contact(cx);
        }
    }

    /// Handles a stabilisation timeout. Retries, and after `SILENCE` attempts moves on to the next
    /// successor.
    pub(super) fn next_is_silent(&mut self, cx: &mut Cx<'_, Self>) {
        if let Some(next) = self.table.successors.first().copied()
            && self.silent >= SILENCE
        {
            self.leave(next, cx);
        }
        self.stabilise(cx);
    }

    pub(super) fn asked_who_is_next(&mut self, from: Peer, cx: &mut Cx<'_, Self>) {
        self.table.heard_before(from, cx.now(), Place::of(cx));
        let answer = Message::Neighbours {
            before: self.table.predecessor.map(|(peer, _)| peer),
            after: self.table.successors.clone(),
        };
        cx.send(from, answer);
        if self.table.successors.is_empty() {
            self.follow(vec![from], cx);
        }
    }

    /// Sets the successor list from `others`. A new immediate successor is queried at once, because
    /// it may know a closer one.
    pub(super) fn follow(&mut self, others: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        let most = cx.config().successors;
        let is_new = self.edit(cx, |table, place| table.follow(others, most, place));
        if is_new {
            self.silent = 0;
            self.stabilise(cx);
        }
    }

    pub(super) fn leave(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if self.table.successors.first() == Some(&peer) {
            self.silent = 0;
        }
        self.edit(cx, |table, _| table.forget(peer));
    }

    /// Looks up this peer's successor through a bootstrap contact, or else through any known peer.
    /// The result may be a peer that is unknown on this ring, as after a partition.
    pub(super) fn ask_contact(&mut self, cx: &mut Cx<'_, Self>) {
        let known: Vec<Peer> = self.table.known().collect();
        let contact = cx.rng().pick(&self.contacts).copied();
        let contact = contact.or_else(|| cx.rng().pick(&known).copied());
        if contact.is_some() {
            let next = Place::of(cx).finger(0);
            self.look(next, Purpose::Successor, contact, cx);
        }
    }

    /// Updates the next finger, farthest first. After the last one, looks up the successor.
    pub(super) fn fix_finger(&mut self, cx: &mut Cx<'_, Self>) {
        if let Some(number) = self.table.next_finger(self.finger, Place::of(cx)) {
            self.finger = number;
            let key = Place::of(cx).finger(number);
            self.look(key, Purpose::Finger(number), None, cx);
        } else if !self.table.successors.is_empty() {
            // Drop the fingers left over from when the ring was denser.
            let last = self.finger;
            self.edit(cx, |table, _| {
                table.fingers = table.fingers.split_off(&last);
            });
            self.finger = FINGERS;
            self.is_settled = true;
            self.ask_contact(cx);
        }
    }
}
