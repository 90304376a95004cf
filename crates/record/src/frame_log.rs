//! [`FrameLog`]: the records from which frames are drawn, in memory.
//!
//! | part | holds | extent |
//! |---|---|---|
//! | key records | the rare records with lasting effects: starts, faults, decisions, blocks | the run |
//! | details | every numbered record, in 32 bytes and its encoded fields | one range of numbers |
//!
//! The records are numbered as under [`Focus::Frames`](crate::Focus::Frames). A record of shown
//! state has no number of its own: it carries that of the next record.

mod shapes;

use core::ops::Range;

use peerglass_core::{Operation, Peer, Time};

use self::shapes::Shapes;
use crate::reserved::corrected;
use crate::{Capture, Kind, Record, Recorder, What};

/// Details in a chunk. A growing vector would copy them, and touch twice the memory.
const CHUNK: usize = 1 << 14;

/// Typical bytes of a key record, with its fields.
const KEY_BYTES: usize = size_of::<Record>() + 256;

/// The key records of a run, and the details of all or a part of it.
#[derive(Debug)]
pub struct FrameLog {
    keys: Vec<Record>,
    has_details: bool,
    details: Range<u64>,
    chunks: Vec<Chunk>,
    shapes: Shapes,
    /// Whether a message has named each peer.
    is_named: Vec<bool>,
    last: Time,
    memory: usize,
}

#[derive(Debug)]
struct Chunk {
    details: Vec<Detail>,
    values: Vec<u8>,
}

/// A record without its names and fields.
#[derive(Clone, Copy, Debug)]
pub struct Detail {
    time: Time,
    /// The peer that the record belongs to.
    pub peer: Peer,
    /// The other peer of a message, and otherwise `peer`.
    other: Peer,
    /// The number of records back to the cause, or 0 for none.
    cause: u32,
    /// The size of a message, or the number of a step's operation.
    number: u32,
    /// The start of the fields in the chunk's `values`.
    values: u32,
    shape: u16,
    /// The kind of the record.
    pub kind: Kind,
    /// Whether the record is also among the key records.
    pub is_key: bool,
}

impl FrameLog {
    /// Creates an empty log. `is_key` selects among messages, steps, commands, events and timers,
    /// and must depend only on a record's kind and names.
    #[must_use]
    pub fn new(is_key: fn(&Record) -> bool, has_details: bool) -> Self {
        Self {
            keys: Vec::new(),
            has_details,
            details: 0..0,
            chunks: Vec::new(),
            shapes: Shapes::new(is_key),
            is_named: Vec::new(),
            last: Time::ZERO,
            memory: 0,
        }
    }

    /// Returns a log with the key records before number `first`, which takes details from there on.
    #[must_use]
    pub fn resume_at(&self, first: u64) -> Self {
        Self {
            keys: self.split_keys(first).0.to_vec(),
            details: first..first,
            ..Self::new(self.shapes.is_key, true)
        }
    }

    /// Appends the key records of `whole` that follow the details.
    pub fn complete_from(&mut self, whole: &Self) {
        let (_, later) = whole.split_keys(self.details.end);
        self.keys.extend_from_slice(later);
    }

    fn split_keys(&self, seq: u64) -> (&[Record], &[Record]) {
        let is_earlier = |it: &Record| it.seq < seq + u64::from(it.is_state());
        self.keys.split_at(self.keys.partition_point(is_earlier))
    }

    /// Returns the key records, in order.
    #[must_use]
    pub fn keys(&self) -> &[Record] {
        &self.keys
    }

    /// Returns whether the log takes details.
    #[must_use]
    pub fn has_details(&self) -> bool {
        self.has_details
    }

    /// Returns the numbers of the details.
    #[must_use]
    pub fn details(&self) -> Range<u64> {
        self.details.clone()
    }

    /// Returns the time of the last record that was passed to the log.
    #[must_use]
    pub fn last(&self) -> Time {
        self.last
    }

    /// Estimates the log's size in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.memory
    }

    /// Returns the number of the first detail whose time in seconds `is_late`, or else their end.
    #[must_use]
    pub fn first_at(&self, is_late: &dyn Fn(f64) -> bool) -> u64 {
        let is_early = |it: &Detail| !is_late(it.time.as_nanos() as f64 / 1e9);
        let early = self
            .chunks
            .iter()
            .map(|it| it.details.partition_point(is_early));
        self.details.start + early.sum::<usize>() as u64
    }

    /// Returns a detail and the number of its cause. It panics outside of [`FrameLog::details`].
    #[must_use]
    pub fn detail(&self, seq: u64) -> (Detail, Option<u64>) {
        let at = self.index(seq);
        let detail = self.chunks[at / CHUNK].details[at % CHUNK];
        (
            detail,
            (detail.cause > 0).then(|| seq - u64::from(detail.cause)),
        )
    }

    /// Returns the position of a record among the details.
    #[must_use]
    pub fn index(&self, seq: u64) -> usize {
        (seq - self.details.start) as usize
    }

    /// Returns the operation of a step.
    #[must_use]
    pub fn operation(&self, step: &Detail) -> Option<Operation> {
        (step.kind == Kind::Step).then(|| Operation {
            protocol: self.shapes.get(step.shape).protocol,
            number: step.number,
        })
    }

    /// Rebuilds the record of a detail. Without `has_fields`, it may have only the field `peer`.
    #[must_use]
    pub fn rebuild(&self, seq: u64, has_fields: bool) -> Record {
        let (detail, cause) = self.detail(seq);
        if detail.is_key {
            // Unnumbered records precede the one whose number they carry.
            return self.keys[self.keys.partition_point(|it| it.seq <= seq) - 1].clone();
        }
        let values = &self.chunks[self.index(seq) / CHUNK].values[detail.values as usize..];
        let mut what = self.shapes.get(detail.shape).filled(values, has_fields);
        match &mut what {
            What::Sent { to, bytes, .. }
            | What::Received {
                from: to, bytes, ..
            }
            | What::Dropped { to, bytes, .. } => {
                (*to, *bytes) = (detail.other, detail.number.into())
            }
            What::Step { operation, .. } => operation.number = detail.number,
            _ => {}
        }
        let Detail { time, peer, .. } = detail;
        Record {
            seq,
            time,
            peer,
            cause,
            what,
        }
    }

    /// Returns the `sent` record of each message or duplicate that is in flight during `window`,
    /// judging by the records before `horizon`. Returns `None` if one is not among the details.
    #[must_use]
    pub fn in_flight(&self, window: Range<u64>, horizon: u64) -> Option<Vec<u64>> {
        let mut found = Vec::new();
        let mut has_ended = vec![false; self.index(window.end)];
        for seq in (self.details.start..horizon.min(self.details.end)).rev() {
            let (detail, cause) = self.detail(seq);
            match detail.kind {
                Kind::Sent if seq < window.end && !has_ended[self.index(seq)] => found.push(seq),
                Kind::Received | Kind::Dropped if cause < Some(window.end) => {
                    let sent = cause.filter(|sent| *sent >= self.details.start);
                    if seq >= window.start {
                        found.push(sent?);
                    }
                    if let Some(sent) = sent {
                        has_ended[self.index(sent)] = true;
                    }
                }
                _ => {}
            }
        }
        Some(found)
    }

    /// Returns the records that trace the operation `name` of `peer`, numbered from 0. They are
    /// those of [`Focus::Peer`](crate::Focus::Peer), without the steps of other operations.
    #[must_use]
    pub fn trace(&self, peer: Peer, name: &str) -> Vec<Record> {
        let mut kept = Vec::new();
        for seq in self.details() {
            let (detail, cause) = self.detail(seq);
            let is_needed = match detail.kind {
                _ if detail.peer == peer => self
                    .operation(&detail)
                    .is_none_or(|it| it.to_string() == name),
                Kind::Event | Kind::Command => {
                    cause <= kept.last().copied()
                        && cause.is_some_and(|it| kept.binary_search(&it).is_ok())
                }
                _ => detail.other == peer,
            };
            if is_needed {
                kept.push(seq);
            }
        }
        let renumbered = (0..).zip(&kept).map(|(seq, old)| {
            let record = self.rebuild(*old, true);
            let cause = record
                .cause
                .and_then(|it| Some(kept.binary_search(&it).ok()? as u64));
            Record {
                seq,
                cause,
                ..record
            }
        });
        renumbered.collect()
    }

    fn push_key(&mut self, record: Record) {
        self.memory += KEY_BYTES;
        self.keys.push(record);
    }

    /// A replay lists a peer once a record names it, even if it never starts. An unnumbered
    /// `unreachable` record has that effect and no other.
    #[cold]
    fn name(&mut self, peer: Peer, record: &Record) {
        /// A corrupt message can name any number, so higher ones are not remembered.
        const REMEMBERED: usize = 1 << 24;
        if peer.index() < REMEMBERED {
            self.is_named
                .resize(self.is_named.len().max(peer.index() + 1), false);
            self.is_named[peer.index()] = true;
        }
        let what = What::Unreachable { peer };
        self.push_key(Record { what, ..*record });
    }

    #[inline]
    fn push_detail(&mut self, mut detail: Detail, values: &[u8]) {
        if self.index(self.details.end).is_multiple_of(CHUNK) {
            let expected = self.chunks.last().map_or(0, |it| it.values.len() * 9 / 8);
            self.chunks.push(Chunk {
                details: Vec::with_capacity(CHUNK),
                values: Vec::with_capacity(expected),
            });
        }
        if let Some(chunk) = self.chunks.last_mut() {
            detail.values = chunk.values.len() as u32;
            chunk.details.push(detail);
            if !values.is_empty() {
                chunk.values.extend_from_slice(values);
            }
        }
        self.details.end += 1;
        self.memory += size_of::<Detail>() + values.len();
    }
}

impl Recorder for FrameLog {
    fn wants(&self) -> Capture {
        Capture::Full
    }

    fn record(&mut self, record: &Record) {
        self.last = record.time;
        let (other, number) = match &record.what {
            What::Sent { to, bytes, .. }
            | What::Received {
                from: to, bytes, ..
            }
            | What::Dropped { to, bytes, .. } => (*to, *bytes),
            What::Step { .. } if record.is_state() => {
                if corrected(&record.what).is_none() {
                    self.push_key(record.clone());
                }
                return;
            }
            What::Step { operation, .. } => (record.peer, operation.number.into()),
            _ => (record.peer, 0),
        };
        if other != record.peer && self.is_named.get(other.index()) != Some(&true) {
            self.name(other, record);
        }
        // Messages and maintenance are frequent, and matter only among details.
        if !self.has_details
            && matches!(
                (&record.what, number),
                (What::Sent { .. }, _) | (What::Step { .. }, 0)
            )
        {
            return;
        }
        let found = self.shapes.of(record);
        let is_key = number > u32::MAX.into() || found.is_none_or(|(_, is_key, _)| is_key);
        if is_key {
            self.push_key(record.clone());
        }
        if self.has_details {
            let (shape, _, values) = found.unwrap_or_default();
            let detail = Detail {
                time: record.time,
                peer: record.peer,
                other,
                cause: record
                    .cause
                    .map_or(0, |it| (record.seq - it).min(u32::MAX.into()) as u32),
                number: number as u32,
                values: 0,
                shape,
                kind: Kind::ALL[record.what.index()],
                is_key,
            };
            self.push_detail(detail, if is_key { &[] } else { values });
        }
    }
}
