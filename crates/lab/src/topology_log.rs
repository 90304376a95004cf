//! [`TopologyLog`]: a log of the records that determine a run's topology, in 16 bytes each.
//!
//! An edge has an age and a traffic count, so a topology depends on the whole history, which a
//! checkpoint of the simulation does not hold. The first run therefore appends the relevant records
//! to a log. It only appends: updating a [`Topology`] would cause a cache miss for every message.
//!
//! The *first run* is the unrecorded one that `crate::repeat` later repeats. A *correction* is a
//! record that adjusts the bytes counted as sent, for messages that still wait on a slow link or
//! never leave it. A step `admit` adds a contact, and a step `block` reports a received block;
//! index blocks, which only link others, add no edge.

use peerglass_core::{Peer, Time};
use peerglass_trace::internal::{TopologyExt, corrected};
use peerglass_trace::topology::{Topology, is_index_block};
use peerglass_trace::{Kind, Record, View, What};

/// Entries in a chunk. A growing vector would copy them, and touch twice the memory.
const CHUNK: usize = 1 << 12;

/// Values of `Entry::what` below this are the size of a sent message.
const CORRECTION: u32 = 1 << 30;
/// Values from `CORRECTION` up to this are [`NO_CHANGE`] plus a signed correction in bytes.
const STEP: u32 = 1 << 31;
const NO_CHANGE: i64 = (CORRECTION + STEP) as i64 / 2;
/// A value of [`STEP`] or more is `STEP` plus an index into `step_types`. The exception is this
/// value, which refers to the next record in `whole`.
const WHOLE: u32 = u32::MAX;

/// Typical heap bytes of a whole record.
const RECORD_HEAP_BYTES: usize = 64;

/// The topology of a run at every instant, or at those before the log was full.
#[derive(Debug, Default)]
pub struct TopologyLog {
    chunks: Vec<Vec<Entry>>,
    /// The distinct step types, as protocol and step name.
    step_types: Vec<(&'static str, &'static str)>,
    /// Complete copies of the rare records, and of those that do not fit into an entry.
    whole: Vec<Record>,
    /// The time of the last entry.
    last: Time,
    /// The limit on [`TopologyLog::memory`], which the last chunk may exceed.
    limit: usize,
    /// The time of the first record that was dropped because the log was full.
    overflow: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// Nanoseconds since the previous entry.
    delay: u32,
    peer: Peer,
    other: Peer,
    /// A message size, a correction or a step type: see `CORRECTION`, `STEP` and `WHOLE`.
    what: u32,
}

impl TopologyLog {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit,
            ..Self::default()
        }
    }

    /// Returns the topology with its traffic after all records up to and including `at`, unless the
    /// log was full by then.
    #[must_use]
    pub fn at(&self, at: Time) -> Option<Topology> {
        let mut topology = Topology::with_traffic();
        self.visit(at, |entry, change| {
            let (messages, bytes) = match change {
                Some(change) => {
                    topology.add(change);
                    return;
                }
                None if entry.what < CORRECTION => (1, entry.what.into()),
                None => (0, i64::from(entry.what) - NO_CHANGE),
            };
            topology.count_traffic(entry.peer, entry.other, messages, bytes);
        })?;
        Some(topology)
    }

    /// Visits the records that change links, unless the log has become full.
    pub fn changes(&self, visit: &mut dyn FnMut(&View<'_>)) -> Option<()> {
        self.visit(Time::MAX, |_, change| {
            change.into_iter().for_each(&mut *visit)
        })
    }

    /// Visits the entries up to and including `at`, each with its record unless it is only traffic.
    fn visit(&self, at: Time, mut visit: impl FnMut(&Entry, Option<&View<'_>>)) -> Option<()> {
        if self.overflow.is_some_and(|overflow| overflow <= at) {
            return None;
        }
        let mut whole = self.whole.iter();
        let mut time = Time::ZERO;
        for entry in self.chunks.iter().flatten() {
            let record = (entry.what == WHOLE).then(|| whole.next()).flatten();
            let later = Time::from_nanos(time.as_nanos() + u64::from(entry.delay));
            time = record.map_or(later, |record| record.time);
            match record {
                _ if time > at => break,
                Some(record) => visit(entry, Some(&record.view())),
                None if entry.what < STEP => visit(entry, None),
                None => visit(entry, Some(&self.step(entry, time))),
            }
        }
        Some(())
    }

    /// Returns whether any peer ever admits a contact, unless the log is too short to tell.
    #[must_use]
    pub fn has_contacts(&self) -> Option<bool> {
        let admits = self.step_types.iter().any(|(_, name)| *name == "admit");
        (admits || self.overflow.is_none()).then_some(admits)
    }

    /// Estimates the log's size in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.chunks.len() * CHUNK * size_of::<Entry>()
            + self.whole.len() * (size_of::<Record>() + RECORD_HEAP_BYTES)
    }

    /// Appends the next record, if a topology depends on it.
    #[inline]
    pub(crate) fn add(&mut self, record: &Record) {
        match &record.what {
            What::Sent { to, bytes, .. } if *bytes < CORRECTION.into() => {
                self.push(record, *to, *bytes as u32);
            }
            What::Step { step, .. } if let Some((_, bytes)) = corrected(&record.what) => {
                let what = u32::try_from(NO_CHANGE + bytes).ok();
                let what = what.filter(|it| (CORRECTION..STEP).contains(it));
                let other = step.fields.peer().unwrap_or(record.peer);
                self.push(record, other, what.unwrap_or(WHOLE));
            }
            What::Step { step, .. }
                if !matches!(
                    step.name,
                    "admit" | "replace" | "evict" | "resume" | "block" | "role"
                ) => {}
            What::Event(event) if event.name != "mode" => {}
            What::Step { operation, step } if !record.is_state() => match step.fields.peer() {
                Some(_) if step.name == "block" && is_index_block(&record.view()) => {}
                Some(other) => {
                    let step_type = self.step_type((operation.protocol, step.name));
                    self.push(record, other, STEP + step_type);
                }
                None => self.push(record, record.peer, WHOLE),
            },
            What::Received { .. }
            | What::Timer(_)
            | What::Command(_)
            | What::Dropped { .. }
            | What::Unreachable { .. } => {}
            _ => self.push(record, record.peer, WHOLE),
        }
    }

    fn step_type(&mut self, step_type: (&'static str, &'static str)) -> u32 {
        let known = self.step_types.iter().position(|known| *known == step_type);
        known.unwrap_or_else(|| {
            self.step_types.push(step_type);
            self.step_types.len() - 1
        }) as u32
    }

    #[inline]
    fn push(&mut self, record: &Record, other: Peer, what: u32) {
        let delay = u32::try_from(record.time.as_nanos() - self.last.as_nanos());
        let (delay, what) = delay.map_or((0, WHOLE), |delay| (delay, what));
        let is_full = self.chunks.last().is_none_or(|chunk| chunk.len() == CHUNK);
        if is_full && !self.grow(record.time) {
            return;
        }
        if what == WHOLE {
            self.whole.push(record.clone());
        }
        self.last = record.time;
        if let Some(chunk) = self.chunks.last_mut() {
            let peer = record.peer;
            chunk.push(Entry {
                delay,
                peer,
                other,
                what,
            });
        }
    }

    /// Adds a chunk for a record at `time`, and returns whether the limit allows that.
    fn grow(&mut self, time: Time) -> bool {
        if self.memory() >= self.limit {
            self.overflow.get_or_insert(time);
            return false;
        }
        self.chunks.push(Vec::with_capacity(CHUNK));
        true
    }

    /// Rebuilds the step record of an entry, with only the fields that a topology reads.
    fn step(&self, entry: &Entry, time: Time) -> View<'_> {
        let (protocol, name) = self.step_types[(entry.what - STEP) as usize];
        View {
            seq: 0,
            time,
            peer: entry.peer,
            cause: None,
            kind: Kind::Step.name(),
            other: Some(entry.other),
            protocol: Some(protocol),
            name: Some(name),
            bytes: None,
            why: None,
            operation: None,
            fields: None,
            wire: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use peerglass_trace::Described;
    use peerglass_trace::internal::correction;

    use super::*;

    fn sent(nanos: u64, bytes: u64) -> Record {
        let to = Peer(1);
        let message = Described::default();
        Record {
            seq: 0,
            time: Time::from_nanos(nanos),
            peer: Peer(0),
            cause: None,
            what: What::Sent { to, message, bytes },
        }
    }

    fn bytes(log: &TopologyLog, nanos: u64) -> Option<u64> {
        let topology = log.at(Time::from_nanos(nanos))?;
        Some(topology.traffic(Peer(0), Peer(1)).bytes)
    }

    #[test]
    fn sizes_and_delays_on_both_sides_of_what_fits_an_entry_are_exact() {
        let mut log = TopologyLog::new(1 << 20);
        let mut time = 0;
        let mut sum = 0;
        for delay in [1, u32::MAX.into(), 1 << 32, 7] {
            for size in [5, (1 << 30) - 1, 1 << 30, 1 << 40] {
                time += delay;
                log.add(&sent(time, size));
                assert_eq!(bytes(&log, time - 1), Some(sum));
                sum += size;
                assert_eq!(bytes(&log, time), Some(sum));
            }
        }
    }

    #[test]
    fn corrections_on_both_sides_of_what_fits_an_entry_are_exact() {
        let mut log = TopologyLog::new(1 << 20);
        let mut sum = 1_i64 << 40;
        log.add(&sent(0, sum as u64));
        let edge = 1 << 29;
        for (time, change) in (1..).zip([-1, -edge, -edge - 1, 1, edge - 1, edge]) {
            let what = correction(Peer(1), "", "", change);
            log.add(&Record {
                what,
                ..sent(time, 0)
            });
            sum += change;
            assert_eq!(bytes(&log, time), Some(sum as u64));
        }
    }

    #[test]
    fn a_full_log_stops_growing_and_answers_only_for_earlier_instants() {
        let limit = 2 * CHUNK * size_of::<Entry>();
        let fitting = 2 * CHUNK as u64;
        let mut log = TopologyLog::new(limit);
        (1..=2 * fitting).for_each(|time| log.add(&sent(time, 1)));
        assert_eq!(log.memory(), limit);
        assert_eq!(bytes(&log, fitting), Some(fitting));
        assert_eq!(bytes(&log, fitting + 1), None);
    }
}
