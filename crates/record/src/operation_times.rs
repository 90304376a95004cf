//! [`OperationTimes`]: the time span of each operation, in a run whose steps are not recorded.
//!
//! It is updated after most handlers, so it neither hashes nor searches far. A peer's steps nearly
//! always belong to one of its latest operations; any other operation gets a further entry.

use core::ops::RangeInclusive;

use peerglass_core::{Operation, Peer, Time};

/// The number of a peer's latest entries that a step can extend.
const RECENT: usize = 8;

/// The maximum number of entries, which take 40 MiB.
const MAX_ENTRIES: usize = 1 << 20;

/// The times of the first and the last step of operations.
#[derive(Debug, Default)]
pub struct OperationTimes {
    /// The entries, indexed by peer and ordered by their first step.
    entries: Vec<Vec<Entry>>,
    len: usize,
    /// True once a step was dropped because the table was full.
    has_overflowed: bool,
}

#[derive(Debug)]
struct Entry {
    operation: Operation,
    first: Time,
    last: Time,
}

impl OperationTimes {
    /// Returns the time span that covers all steps that `peer` takes for the operation `name`, such
    /// as `kad#7`. Returns `None` if no such step was added.
    #[must_use]
    pub fn of(&self, peer: Peer, name: &str) -> Option<RangeInclusive<Time>> {
        let entries = self.entries.get(peer.index())?.iter();
        let matching = entries.filter(|entry| entry.operation.to_string() == name);
        let periods = matching.map(|entry| (entry.first, entry.last));
        let (first, last) = periods.reduce(|(first, last), (_, end)| (first, last.max(end)))?;
        Some(first..=if self.has_overflowed { Time::MAX } else { last })
    }

    /// Returns the approximate memory use in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.len * size_of::<Entry>() + size_of_val(&self.entries[..])
    }

    /// Records a step. Times must not decrease.
    pub(crate) fn add(&mut self, time: Time, peer: Peer, operation: Operation) {
        if self.entries.len() <= peer.index() {
            self.entries.resize_with(peer.index() + 1, Vec::new);
        }
        let entries = &mut self.entries[peer.index()];
        // Names are compared by address. Equal names at two addresses only cost an entry.
        let is_match = |entry: &&mut Entry| {
            entry.operation.number == operation.number
                && core::ptr::eq(entry.operation.protocol, operation.protocol)
        };
        if let Some(entry) = entries.iter_mut().rev().take(RECENT).find(is_match) {
            entry.last = time;
        } else if self.len < MAX_ENTRIES {
            self.len += 1;
            entries.push(Entry {
                operation,
                first: time,
                last: time,
            });
        } else {
            self.has_overflowed = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(times: &mut OperationTimes, nanos: u64, protocol: &'static str, number: u32) {
        let operation = Operation { protocol, number };
        times.add(Time::from_nanos(nanos), Peer(1), operation);
    }

    fn nanos(times: &OperationTimes, name: &str) -> Option<(u64, u64)> {
        let period = times.of(Peer(1), name)?;
        Some((period.start().as_nanos(), period.end().as_nanos()))
    }

    #[test]
    fn a_period_has_all_steps_however_many_operations_begin_in_between() {
        let mut times = OperationTimes::default();
        add(&mut times, 1, "transfer", 1);
        (1..30).for_each(|number| add(&mut times, 10 + u64::from(number), "kad", number));
        add(&mut times, 50, "transfer", 1);
        add(&mut times, 60, "kad", 29);
        assert_eq!(nanos(&times, "transfer#1"), Some((1, 50)));
        assert_eq!(nanos(&times, "kad#1"), Some((11, 11)));
        assert_eq!(nanos(&times, "kad#29"), Some((39, 60)));
        assert_eq!(nanos(&times, "kad#30"), None);
        assert_eq!(times.of(Peer(0), "kad#1"), None);
    }

    #[test]
    fn a_full_table_knows_only_when_operations_began() {
        let mut times = OperationTimes::default();
        let most = MAX_ENTRIES as u32;
        (1..=most + 1).for_each(|number| add(&mut times, number.into(), "kad", number));
        assert_eq!(times.len, MAX_ENTRIES);
        assert_eq!(nanos(&times, "kad#7"), Some((7, Time::MAX.as_nanos())));
    }
}
