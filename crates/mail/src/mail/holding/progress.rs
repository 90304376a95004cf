//! [`Progress`]: how far this peer has got in handing its backlog to each friend.

use std::collections::{BTreeMap, BTreeSet};

use crate::headers::{Lane, Priority};
use crate::keys::PublicKey;
use crate::outbox::QueueKey;

#[derive(Clone, Debug, Default)]
pub(in crate::mail) struct Progress {
    /// The first number that is not examined yet, by friend, receiver and lane. Without it, every
    /// new message and every answer of a friend would scan the whole backlog.
    next: BTreeMap<(PublicKey, PublicKey, Lane), u64>,
    /// By friend that was full: the receivers whose refused messages it has been offered again,
    /// with no refusal since.
    retried: BTreeMap<PublicKey, BTreeSet<PublicKey>>,
}

impl Progress {
    /// Returns the most urgent of the `open` messages for `peer` that is not examined yet.
    pub(super) fn advance(
        &mut self,
        friend: PublicKey,
        peer: PublicKey,
        open: &BTreeSet<QueueKey>,
    ) -> Option<QueueKey> {
        let mut lanes = (Priority::ALL.into_iter()).flat_map(|it| [(it, false), (it, true)]);
        let &(lane, number) = lanes.find_map(|lane| {
            let next = self.next.get(&(friend, peer, lane)).map_or(0, |it| *it);
            open.range((lane, next)..=(lane, u64::MAX)).next()
        })?;
        self.next.insert((friend, peer, lane), number + 1);
        Some((lane, number))
    }

    /// Forgets all progress. Needed whenever an open message loses its request, or its receiver
    /// changes.
    pub(in crate::mail) fn rewind(&mut self) {
        *self = Self::default();
    }

    pub(super) fn note_retry(&mut self, friend: PublicKey, peer: PublicKey) {
        self.retried.entry(friend).or_default().insert(peer);
    }

    pub(super) fn take_retried(&mut self, friend: PublicKey) -> BTreeSet<PublicKey> {
        self.retried.remove(&friend).unwrap_or_default()
    }
}
