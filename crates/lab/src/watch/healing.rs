//! Recovery from a partition.
//!
//! During a partition, peers drop the contacts that they cannot reach. When it ends, the two sides
//! can find each other only through the remaining links across it. If there are none, the sides
//! stay separate forever, although every packet would arrive.

use peerglass_core::{Peer, Time};
use peerglass_trace::topology::Topology;
use peerglass_trace::topology::partition::Partitions;
use serde::Serialize;

/// The recovery of the contacts across the last partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Healing {
    /// The number of such contacts when the partition began.
    pub before: usize,
    /// The number when the partition ended, or at the end of the run if it never did.
    pub left: usize,
    /// The number at the end of the run.
    pub after: usize,
    /// The seconds from the end of the partition until the number was at least half of `before`, or
    /// `None` if it never was.
    pub seconds: Option<f64>,
}

/// The last partition, and the contacts across it.
#[derive(Clone, Debug, Default)]
pub(super) struct PartitionTracker {
    /// The partitions that were in effect when the latest one began. [`Partitions::part`] returns
    /// whether they separate two peers.
    sides: Partitions,
    /// The number of partitions in effect.
    active: usize,
    /// The number of contacts across `sides` when the latest partition began.
    before: usize,
    /// The current number of contacts across `sides`.
    across: usize,
    /// The time at which the partition ended, and the number of contacts left across it.
    ended: Option<(Time, usize)>,
    /// The first time since the partition ended at which `across` was at least half of `before`.
    healed: Option<Time>,
}

impl PartitionTracker {
    /// Handles the start or end of a partition.
    pub(super) fn observe(&mut self, topology: &Topology, now: Time) {
        let before = self.active;
        let partitions = topology.partitions();
        self.active = partitions.count();
        if self.active > before {
            self.sides = partitions.clone();
            self.across = topology.across(partitions);
            (self.before, self.ended, self.healed) = (self.across, None, None);
        } else if self.active == 0 && before > 0 {
            self.ended = Some((now, self.across));
            self.check_healed(now);
        }
    }

    /// Handles a contact that `from` has added or removed.
    pub(super) fn change(&mut self, from: Peer, to: Peer, is_new: bool, now: Time) {
        if self.sides.count() > 0 && self.sides.part(from, to) {
            self.across = if is_new {
                self.across + 1
            } else {
                self.across.saturating_sub(1)
            };
            self.check_healed(now);
        }
    }

    fn check_healed(&mut self, now: Time) {
        if self.ended.is_some() && 2 * self.across >= self.before {
            self.healed.get_or_insert(now);
        }
    }

    pub(super) fn report(&self) -> Option<Healing> {
        let ended = self.ended;
        (self.sides.count() > 0).then(|| Healing {
            before: self.before,
            left: ended.map_or(self.across, |(_, left)| left),
            after: self.across,
            seconds: ended
                .zip(self.healed)
                .map(|((ended, _), healed)| healed.since(ended).as_secs_f64()),
        })
    }
}
