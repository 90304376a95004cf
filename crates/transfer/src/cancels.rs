//! [`DelayedCancels`]: the cancels that wait for another message to the same member of a swarm.
//!
//! A receiver that accepts an offer cancels its want at all other members, of which few were about
//! to offer that block. Like TCP's delayed acknowledgements, these cancels wait until
//!
//! - another message goes to the member, which carries them;
//! - the batch is full, or its deadline has passed;
//! - the member offers one of the blocks, and so waits for an answer.
//!
//! A member sends no block for a want-have. A late cancel can therefore cost the round trip of a
//! declined offer, but never a duplicate.

use std::collections::BTreeMap;

use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Peer, Time};
use peerglass_store::Cid;

use crate::{Message, Timer, Transfer, Want};

/// The limits of one batch of cancels.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delay {
    /// The number of cancels that fill the batch.
    pub(crate) cancels: usize,
    pub(crate) until: Time,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct DelayedCancels {
    /// The deadline and the cancels of each member.
    batches: BTreeMap<Peer, (Time, Vec<Want>)>,
    /// No batch is due before this time.
    next: Option<Time>,
    alarm: Alarm,
}

impl DelayedCancels {
    /// Adds a cancel to the batch of `peer`. Returns whether that is full.
    pub(crate) fn push(&mut self, peer: Peer, cancel: Want, delay: Delay) -> bool {
        let (until, cancels) = self
            .batches
            .entry(peer)
            .or_insert((delay.until, Vec::new()));
        self.next = Some(self.next.unwrap_or(Time::MAX).min(*until));
        cancels.push(cancel);
        cancels.len() >= delay.cancels
    }

    pub(crate) fn contains(&self, peer: Peer, cid: &Cid) -> bool {
        let batch = self.batches.get(&peer);
        batch.is_some_and(|(_, cancels)| cancels.iter().any(|it| it.cid == *cid))
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = Peer> {
        self.batches.keys().copied()
    }

    /// Returns the peers whose deadlines have passed, and arms the timer for the others.
    pub(crate) fn due(&mut self, cx: &mut Cx<'_, Transfer>) -> Vec<Peer> {
        let now = cx.now();
        let mut due = Vec::new();
        if self.alarm.fire(now) {
            let deadlines = self
                .batches
                .iter()
                .map(|(peer, (until, _))| (*peer, *until));
            due.extend(deadlines.clone().filter(|it| it.1 <= now).map(|it| it.0));
            self.next = deadlines.map(|it| it.1).filter(|until| *until > now).min();
        }
        if let Some(next) = self.next {
            self.alarm.set(next, Timer::Flush, cx);
        }
        due
    }

    /// Moves the cancels for `peer` into `message`. Its own entries are newer, and take precedence.
    pub(crate) fn attach(&mut self, peer: Peer, message: &mut Message) {
        if let Some((_, mut cancels)) = self.batches.remove(&peer) {
            cancels.retain(|cancel| message.wants.iter().all(|it| it.cid != cancel.cid));
            message.wants.splice(..0, cancels);
        }
    }

    pub(crate) fn forget(&mut self, peer: Peer) {
        self.batches.remove(&peer);
    }
}
