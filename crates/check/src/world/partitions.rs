//! Partitions in the exhaustive search. A row stores the number of the current one, from 1.
//!
//! A partition is one fault. As in a random run, it drops the messages that cross it before
//! anything else happens, and it can heal after any other event.

use super::{Action, World};
use crate::partition::Partition;
use crate::row::Row;
use crate::system::System;

impl<S: System> World<'_, S> {
    pub(super) fn partition(&self, number: u32) -> Option<&Partition> {
        self.partitions.get(number.checked_sub(1)? as usize)
    }

    /// Returns whether `partition` drops `packet`.
    pub(crate) fn crosses(&self, partition: &Partition, packet: u32) -> bool {
        let packet = self.packet(packet);
        !packet.is_notice
            && partition.cuts(packet.from as u32, packet.to as u32, packet.is_streamed)
    }

    /// Returns the packets that the partition of `row` has yet to drop.
    pub(super) fn crossing<'r>(&'r self, row: &'r Row) -> impl Iterator<Item = u32> + 'r {
        let crossing = move |partition| {
            let packets = row.packets.iter().copied();
            packets.filter(move |packet| self.crosses(partition, *packet))
        };
        self.partition(row.partition).into_iter().flat_map(crossing)
    }

    /// Returns whether `partition` has to heal before a run in this state can end.
    pub(crate) fn must_heal(&self, row: &Row, partition: &Partition) -> bool {
        let is_crash_stopped =
            |number: &&u32| self.model.permanent_crashes && !self.local(**number).up;
        partition.must_heal(
            row.peers.len(),
            row.peers.iter().filter(is_crash_stopped).count(),
        )
    }

    /// Returns the partitions that can replace that of `row`.
    pub(crate) fn partition_actions(&self, row: &Row) -> impl Iterator<Item = Action> {
        let present = row.partition;
        let can_partition = self.crossing(row).next().is_none();
        let all = (1..)
            .zip(&self.partitions)
            .take_while(move |_| can_partition);
        all.filter(move |(number, _)| *number != present)
            .map(|(number, partition)| Action::Partition {
                number,
                is_lasting: partition.is_lasting,
            })
    }
}
