//! Runs whose record files are computed when they are read, instead of stored.
//!
//! A deterministic [`Source`] yields its records in *segments*, and each becomes a Parquet file
//! in memory. Every reader of a [`Run`](crate::Run) therefore works on them unchanged.
//!
//! ```text
//!   segment       0   1   2   3   4   5   6 │ not needed so far
//!   indexed       ●   ●   ●   ●   ●   ●   ● │
//!   cached                ●           ●   ● │
//!   checkpoint          ▲           ▲       ▲ cursor
//! ```
//!
//! The *first pass* computes each segment for the first time. It goes one segment further than a
//! query needs, and indexes each segment that it computes. A segment that has left the cache is
//! computed again from the nearest checkpoint, or the start.
//!
//! A source runs outside the lock, so a thread waits only while another indexes a segment or copies
//! a checkpoint. Two threads may compute the same segment; the first to finish indexes it.

mod cache;
mod segment;
#[cfg(test)]
mod tests;

use std::fmt;
use std::panic::{RefUnwindSafe, resume_unwind};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use peerglass_trace::filter::Bounds;
use peerglass_trace::replay::index;
use peerglass_trace::{Capture, RunHeader};

use self::cache::{Cache, Cursor};
pub use self::segment::Segment;
use self::segment::{Encoded, Statistics};
use crate::error::ReadError;
use crate::groups::{self, Group};
use crate::index::Indexer;
use crate::operations::{MergedOperations, OperationAt, OperationQuery};
use crate::platform::HAS_THREADS;
use crate::run::RecordFile;

/// A paused computation of records. It ends its segments at the same records every time.
pub trait Source: Send {
    /// Records the next segment.
    ///
    /// # Errors
    ///
    /// Returns the cause and the remedy if the records cannot be trusted.
    fn advance(&mut self, segment: Segment) -> Result<Segment, String>;

    /// Returns whether the last segment has been recorded.
    fn is_over(&self) -> bool;

    /// Returns a copy that continues in the same way, if the source can be copied.
    fn checkpoint(&self) -> Option<Box<dyn Source>>;

    /// Estimates the bytes that it holds.
    fn memory(&self) -> u64;

    /// Returns the sequence number of the earliest record that can still cause a record other than
    /// a timer. This is `None` unless the source runs to trace one operation (a `Walk`), and that
    /// operation has taken its last step. It lets the trace end without computing the rest of the
    /// run.
    fn first_pending_cause(&self) -> Option<u64> {
        None
    }
}

/// A function that creates a source at the start of the run.
pub type Start = Box<dyn Fn() -> Result<Box<dyn Source>, String> + Send + Sync + RefUnwindSafe>;

pub(crate) struct Computed {
    header: RunHeader,
    capture: Capture,
    start: Start,
    is_interrupted: fn() -> bool,
    progress: Mutex<Progress>,
}

/// The state of the computation so far.
#[derive(Default)]
struct Progress {
    segments: Vec<Statistics>,
    is_complete: bool,
    /// The source's `first_pending_cause` after the last of `segments`.
    first_pending_cause: Option<u64>,
    operations: MergedOperations,
    indexer: Indexer,
    index: Vec<Arc<index::Segment>>,
    cache: Cache,
}

/// A segment's position in the run.
#[derive(Clone, Copy)]
struct Position {
    number: usize,
    is_last: bool,
    /// The size of the source at the segment's end.
    source_memory: u64,
    first_pending_cause: Option<u64>,
}

impl Computed {
    pub(crate) fn new(
        header: RunHeader,
        capture: Capture,
        start: Start,
        budget: u64,
        is_interrupted: fn() -> bool,
    ) -> Self {
        let progress = Mutex::new(Progress {
            cache: Cache::new(budget),
            ..Progress::default()
        });
        Self {
            header,
            capture,
            start,
            is_interrupted,
            progress,
        }
    }

    /// Returns the first segment from number `from` on that may have records within `bounds`.
    pub(crate) fn find(
        &self,
        from: usize,
        bounds: &Bounds,
    ) -> Result<Option<(usize, RecordFile)>, ReadError> {
        for number in from.. {
            let progress = self.progress()?;
            match progress.segments.get(number) {
                Some(segment) if !segment.may_pass(bounds) => continue,
                None if progress.covers(bounds) => break,
                _ => drop(progress),
            }
            return Ok(Some((number, self.file(number)?)));
        }
        Ok(None)
    }

    /// Continues the first pass until it is complete, or `is_enough` returns true.
    fn pass_until(
        &self,
        is_enough: impl Fn(&Progress) -> bool,
    ) -> Result<MutexGuard<'_, Progress>, ReadError> {
        loop {
            let progress = self.progress()?;
            if progress.is_complete || is_enough(&progress) {
                return Ok(progress);
            }
            let next = progress.segments.len();
            drop(progress);
            self.file(next)?;
        }
    }

    pub(crate) fn operations(
        &self,
        wanted: &OperationQuery<'_>,
    ) -> Result<Vec<OperationAt>, ReadError> {
        let progress = self.pass_until(|progress| progress.first_pending_cause.is_some())?;
        Ok(progress.operations.find(wanted))
    }

    /// Returns a sequence number, at least `seq`, after which no record has a cause up to `seq`.
    pub(crate) fn last_effect(&self, seq: u64) -> Result<u64, ReadError> {
        let progress = self.pass_until(|progress| progress.first_pending_cause > Some(seq))?;
        Ok(groups::last_effect(progress.groups(), seq))
    }

    /// Continues the first pass until index segment `number` exists, and returns that segment, or
    /// `None` if the run has fewer.
    pub(crate) fn index(&self, number: usize) -> Result<Option<Arc<index::Segment>>, ReadError> {
        let progress = self.pass_until(|progress| number < progress.index.len())?;
        Ok(progress.index.get(number).cloned())
    }

    /// Completes the first pass, and returns the number of records.
    pub(crate) fn count(&self) -> Result<u64, ReadError> {
        Ok(self.pass_until(|_| false)?.rows())
    }

    /// Returns the number of records if the first pass is complete.
    pub(crate) fn known_len(&self) -> Option<u64> {
        let progress = self.progress().ok()?;
        progress.is_complete.then(|| progress.rows())
    }

    pub(crate) fn memory(&self) -> u64 {
        self.progress().map_or(0, |progress| {
            progress.index_memory() + progress.cache.memory()
        })
    }

    /// Returns the file of segment `number`, which must be indexed already or be the next to index.
    fn file(&self, number: usize) -> Result<RecordFile, ReadError> {
        self.check_interrupt()?;
        let mut progress = self.progress()?;
        if let Some(file) = progress.cache.get(number) {
            return Ok(file);
        }
        let nearest = progress.cache.resume(number);
        drop(progress);
        let mut cursor = match nearest {
            Some(cursor) => cursor,
            None => Cursor::new(0, (self.start)().map_err(failed)?),
        };
        loop {
            let file = self.advance(&mut cursor)?;
            let checked = self.check_interrupt();
            if cursor.next > number || checked.is_err() {
                self.progress()?.cache.park(cursor);
                return checked.map(|()| file);
            }
        }
    }

    /// Returns the segment at `cursor`. While another thread encodes and indexes it, this one
    /// records the following segment, which takes about as long.
    fn advance(&self, cursor: &mut Cursor) -> Result<RecordFile, ReadError> {
        let ahead = cursor.ahead.take();
        let segment = ahead.unwrap_or_else(|| self.record(&mut *cursor.source))?;
        (cursor.next, cursor.memory) = (cursor.next + 1, cursor.source.memory());
        let position = Position {
            number: cursor.next - 1,
            is_last: cursor.source.is_over(),
            source_memory: cursor.memory,
            first_pending_cause: cursor.source.first_pending_cause(),
        };
        let mut progress = self.progress()?;
        if position.number == progress.segments.len() {
            progress.cache.checkpoint_if_due(cursor);
        }
        drop(progress);
        let add = move || {
            let encoded = segment.encode().map_err(failed)?;
            let file = encoded.file.clone();
            self.progress()?.add(encoded, position).map(|()| file)
        };
        // A walk rarely needs another segment once its operation has ended.
        if position.is_last || position.first_pending_cause.is_some() {
            return add();
        }
        in_parallel(add, || {
            cursor.ahead = Some(self.record(&mut *cursor.source));
        })
    }

    fn record(&self, source: &mut dyn Source) -> Result<Segment, ReadError> {
        let segment = Segment::new(&self.header, self.capture).map_err(failed)?;
        source.advance(segment).map_err(failed)
    }

    /// Fails if the computation has been interrupted.
    fn check_interrupt(&self) -> Result<(), ReadError> {
        match (self.is_interrupted)() {
            true => Err(failed("the computation of the records was interrupted")),
            false => Ok(()),
        }
    }

    fn progress(&self) -> Result<MutexGuard<'_, Progress>, ReadError> {
        let progress = self.progress.lock();
        progress.map_err(|_| failed("an earlier view of this run panicked: simulate it again"))
    }
}

impl Progress {
    fn add(&mut self, encoded: Encoded, position: Position) -> Result<(), ReadError> {
        let number = position.number;
        let bytes = encoded.statistics.bytes;
        match self.segments.get(number) {
            Some(first) if *first == encoded.statistics => {}
            Some(_) => {
                return Err(failed(
                    "the records differ from those that were computed before: record the run into \
                     a folder, and report this as a bug",
                ));
            }
            None => {
                self.segments.push(encoded.statistics);
                self.is_complete = position.is_last;
                self.first_pending_cause = position.first_pending_cause;
                self.operations.add(&encoded.chunks);
                if encoded.chunks.iter().any(|chunk| !chunk.is_empty()) {
                    encoded.chunks.iter().for_each(|it| self.indexer.add(it));
                    self.index.push(self.indexer.cut());
                }
                self.cache.count_segment(bytes);
            }
        }
        let reserved = self.index_memory() + position.source_memory;
        self.cache.insert(number, encoded.file, bytes, reserved);
        Ok(())
    }

    /// Whether every record within `bounds` is in an indexed segment.
    fn covers(&self, bounds: &Bounds) -> bool {
        let last = self.groups().next_back();
        self.is_complete || last.is_some_and(|last| last.ends(bounds))
    }

    fn rows(&self) -> u64 {
        self.groups().map(|group| group.rows).sum()
    }

    fn groups(&self) -> impl DoubleEndedIterator<Item = &Group> {
        self.segments.iter().flat_map(|segment| &segment.groups)
    }

    fn index_memory(&self) -> u64 {
        let index: usize = self.index.iter().map(|segment| segment.bytes()).sum();
        index as u64 + self.operations.memory()
    }
}

impl fmt::Debug for Computed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Computed").finish_non_exhaustive()
    }
}

/// Calls `work` on another thread, and `meanwhile` on this one. If no thread can be started, it
/// calls only `work`.
fn in_parallel<T: Send>(work: impl FnOnce() -> T + Send, meanwhile: impl FnOnce()) -> T {
    let mut work = Some(work);
    let done = thread::scope(|scope| {
        let call = || work.take().map(|work| work());
        let spawned = HAS_THREADS.then(|| thread::Builder::new().spawn_scoped(scope, call));
        let thread = spawned?.ok()?;
        meanwhile();
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    });
    done.or_else(|| work.map(|work| work()))
        .expect("one of the two threads has run `work`")
}

fn failed(why: impl fmt::Display) -> ReadError {
    ReadError {
        path: PathBuf::new(),
        why: why.to_string(),
    }
}
