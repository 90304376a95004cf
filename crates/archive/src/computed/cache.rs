//! [`Cache`]: the segments and checkpoints of a computed run, within a memory budget.
//!
//! Checkpoints take at most half of the budget; when they exceed it, every other one is dropped and
//! their spacing doubles. The most recently used segments take the rest.

use std::collections::VecDeque;

use super::{Segment, Source};
use crate::error::ReadError;
use crate::run::RecordFile;

/// A source with its position.
pub(super) struct Cursor {
    /// The number of the segment that it yields next.
    pub(super) next: usize,
    /// That segment, if the source has already recorded it.
    pub(super) ahead: Option<Result<Segment, ReadError>>,
    pub(super) source: Box<dyn Source>,
    /// The size of the source in bytes, measured at each segment.
    pub(super) memory: u64,
}

impl Cursor {
    pub(super) fn new(next: usize, source: Box<dyn Source>) -> Self {
        Self {
            next,
            ahead: None,
            memory: source.memory(),
            source,
        }
    }

    /// Copies a cursor that has no segment in `ahead`.
    fn checkpoint(&self) -> Option<Self> {
        Some(Self::new(self.next, self.source.checkpoint()?))
    }
}

#[derive(Default)]
pub(super) struct Cache {
    /// The memory limit for segments and cursors, in bytes.
    budget: u64,
    /// The cached segments with their numbers and sizes, least recently used first.
    segments: VecDeque<(usize, RecordFile, u64)>,
    /// Copies of the source from which a computation can resume, in segment order.
    checkpoints: Vec<Cursor>,
    /// The size of the segments between two checkpoints, as a multiple of a checkpoint's size.
    spacing: u64,
    bytes_since_checkpoint: u64,
    /// The cursor of the last computation, so that a scan is linear even without checkpoints.
    parked: Option<Cursor>,
}

impl Cache {
    pub(super) fn new(budget: u64) -> Self {
        Self {
            budget,
            spacing: 2,
            ..Self::default()
        }
    }

    pub(super) fn get(&mut self, number: usize) -> Option<RecordFile> {
        let at = self.segments.iter().position(|(it, ..)| *it == number)?;
        let (_, file, bytes) = self.segments.remove(at)?;
        self.segments.push_back((number, file.clone(), bytes));
        Some(file)
    }

    /// Keeps a segment, and evicts others until `reserved` bytes of the budget are free.
    pub(super) fn insert(&mut self, number: usize, file: RecordFile, bytes: u64, reserved: u64) {
        // Cap the reservation, so that a quarter of the budget remains for segments however large
        // the run is. Queries often read the last few segments again.
        let reserved = reserved.min(self.budget / 4);
        self.segments.retain(|(it, ..)| *it != number);
        self.segments.push_back((number, file, bytes));
        while self.segments.len() > 1 && self.memory() + reserved > self.budget {
            self.segments.pop_front();
        }
    }

    /// Returns the nearest cursor that has not passed segment `number`.
    pub(super) fn resume(&mut self, number: usize) -> Option<Cursor> {
        let nearest = self.checkpoints.iter().rfind(|it| it.next <= number);
        let nearer = nearest.map_or(0, |it| it.next)..=number;
        let parked = self.parked.take_if(|it| nearer.contains(&it.next));
        parked.or_else(|| nearest?.checkpoint())
    }

    /// Keeps `cursor` for `resume`, unless it has no segment left.
    pub(super) fn park(&mut self, cursor: Cursor) {
        self.parked = Some(cursor).filter(|it| it.ahead.is_some() || !it.source.is_over());
    }

    /// Counts a new segment of the first pass towards the next checkpoint.
    pub(super) fn count_segment(&mut self, bytes: u64) {
        self.bytes_since_checkpoint += bytes;
    }

    /// Saves a copy of the first pass's `cursor`, if enough bytes of segments have been computed
    /// since the last checkpoint.
    pub(super) fn checkpoint_if_due(&mut self, cursor: &Cursor) {
        let is_due = self.bytes_since_checkpoint / self.spacing >= cursor.memory;
        if !is_due || cursor.memory > self.budget / 2 || cursor.source.is_over() {
            return;
        }
        self.bytes_since_checkpoint = 0;
        self.checkpoints.extend(cursor.checkpoint());
        while self.checkpoints.iter().map(|it| it.memory).sum::<u64>() > self.budget / 2 {
            self.checkpoints = self.checkpoints.drain(..).skip(1).step_by(2).collect();
            self.spacing *= 2;
        }
    }

    pub(super) fn memory(&self) -> u64 {
        let cursors = self.checkpoints.iter().chain(&self.parked);
        let segments = self.segments.iter().map(|(.., bytes)| *bytes);
        cursors.map(|it| it.memory).chain(segments).sum()
    }
}
