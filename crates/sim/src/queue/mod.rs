//! [`Queue`]: all pending events, in one total order.
//!
//! # The order
//!
//! Events are ordered by their [`Stamp`]: time, then destination, then source, then the source's
//! counter. In a simulation, the seed ranks the sources, so that a low number gains nothing. No two
//! pending events have equal stamps (except a message and a duplicate that the caller made of it),
//! and no component depends on which thread computes the event or in which order peers are
//! computed. Any number of threads therefore gives the same result.
//!
//! # Why windows
//!
//! A binary heap of a million pending events misses the cache at every level, and was measured at
//! 0.8 million events per second. But nearly all events of a network simulation are arrivals, and
//! no arrival is sooner than the minimum latency. Time is therefore divided into windows shorter
//! than that:
//!
//! ```text
//!          late heap               ring: one unsorted bucket per window          far: one bucket per epoch
//!   ──────────┬───────────┬──────┬──────┬──────┬─────  …  ──┬──────┬───────────────┬───────────────┬── …
//!     past    │   open    │ next │      │      │            │      │   epoch e+2   │   epoch e+3   │
//!             │ (sorted)  │      │      │      │            │      │               │               │
//!   ──────────┴───────────┴──────┴──────┴──────┴─────  …  ──┴──────┴───────────────┴───────────────┴── …
//!                         └──── epochs e and e+1, 4096 windows each ┘
//! ```
//!
//! Inserting an event appends it to the bucket of its window, without any comparison. When a window
//! opens, its bucket is sorted once, in cache. Events in or before the open window (a host's
//! command, a zero-delay timer, a latency below the window width) go to a small heap that is merged
//! in order. The width thus affects speed but never order; a latency of zero is correct, only
//! slower. Windows more than two epochs ahead share one bucket per epoch, which is distributed to
//! the ring when its epoch approaches. This is a two-level calendar queue (Brown, CACM 1988). A
//! property test compares the order with that of a plain binary heap.
//!
//! There is no allocation per event: buckets are chains of reused chunks.

mod chunks;
mod late;
mod ring;
pub(crate) mod ties;

#[cfg(test)]
mod tests;

use peerglass_core::{Time, prefetch};

use chunks::{Bucket, Chunks, Entry};
use late::Late;
use ring::Ring;
use ties::{Ranked, Ties};

/// The position of an event in the total order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// The time of the event.
    pub time: Time,
    /// The index of the destination peer.
    pub dest: u32,
    /// The index of the source peer plus one, or 0 for the run itself. The run's events (joins,
    /// crashes) thus come first at their instant and destination.
    pub source: u32,
    /// The source's own counter.
    pub order: u64,
}

impl Stamp {
    /// The smallest stamp.
    const FIRST: Stamp = Stamp {
        time: Time::ZERO,
        dest: 0,
        source: 0,
        order: 0,
    };
}

/// A priority queue of events.
#[derive(Clone, Debug)]
pub struct Queue<T> {
    /// A window is `1 << shift` nanoseconds long.
    shift: u32,
    ties: Ties,
    chunks: Chunks<T>,
    ring: Ring,
    /// Events in or before the open window that were pushed after it was opened.
    late: Late<T>,
    /// The open window's events, sorted. The high 32 bits are the time offset within the window,
    /// and the low 32 bits the index in `chunks`.
    sorted: Vec<u64>,
    /// The number of entries of `sorted` that have been popped.
    done: usize,
    /// The open window's chunks.
    open: Vec<u32>,
    len: usize,
}

impl<T> Queue<T> {
    /// Creates an empty queue. The window width is `width` nanoseconds, rounded down to a power of
    /// two and clamped to between about 1 µs and about 4 ms. Events are popped as their stamps
    /// compare.
    #[must_use]
    pub fn new(width: u64) -> Self {
        Self::with_ties(width, Ties::ByNumber)
    }

    pub(crate) fn with_ties(width: u64, ties: Ties) -> Self {
        Self {
            ties,
            shift: (width | 1).ilog2().clamp(10, 22),
            chunks: Chunks::new(),
            ring: Ring::new(),
            late: Late::new(),
            sorted: Vec::new(),
            done: 0,
            open: Vec::new(),
            len: 0,
        }
    }

    /// Returns the number of pending events.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether no events are pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the bytes allocated by the queue, excluding heap data of its events.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.chunks.memory()
            + self.late.memory()
            + self.sorted.capacity() * size_of::<u64>()
            + self.ring.memory()
    }

    /// Visits every pending event, in no particular order.
    pub(crate) fn visit(&self, visit: &mut dyn FnMut(&Stamp, &T)) {
        self.chunks.visit(visit);
        self.late.visit(visit);
    }

    /// Adds an event. One that lies in the past is popped before all later ones.
    #[inline(always)]
    pub fn push(&mut self, stamp: Stamp, item: T) {
        self.push_with(stamp, || item);
    }

    /// Adds an event that is constructed in place. `item` must not panic.
    #[inline(always)]
    pub(crate) fn push_with(&mut self, stamp: Stamp, item: impl FnOnce() -> T) {
        // Dropping the `None` would read memory that is not in the cache.
        core::mem::forget(self.vacant_entry(stamp).replace(item()));
    }

    /// Adds an entry with this stamp, and returns its empty item for the caller to fill.
    fn vacant_entry(&mut self, stamp: Stamp) -> &mut Option<T> {
        self.len += 1;
        let window = stamp.time.as_nanos() >> self.shift;
        if window < self.ring.next() {
            self.late.vacant_entry(self.ties.rank(stamp))
        } else {
            self.ring.vacant_entry(window, stamp, &mut self.chunks)
        }
    }

    /// Removes and returns the first event, unless it is later than `limit`.
    #[inline(always)]
    pub fn pop(&mut self, limit: Time) -> Option<(Stamp, T)> {
        match self.sorted.get(self.done) {
            // Fast path: with no late events, the open window's next event is the first.
            Some(packed) if self.late.is_empty() => {
                let entry = self.chunks.entry_mut(*packed as u32);
                if entry.stamp.time > limit {
                    return None;
                }
                self.done += 1;
                self.len -= 1;
                Some((entry.stamp, entry.item.take()?))
            }
            _ => self.pop_first(limit),
        }
    }

    fn pop_first(&mut self, limit: Time) -> Option<(Stamp, T)> {
        let (stamp, late) = self.find_first()?;
        if stamp.time > limit {
            return None;
        }
        self.len -= 1;
        if late {
            return Some((stamp, self.late.pop()?));
        }
        let item = self
            .chunks
            .entry_mut(*self.sorted.get(self.done)? as u32)
            .item
            .take();
        self.done += 1;
        Some((stamp, item?))
    }

    /// Returns the stamp of the first event.
    pub fn first(&mut self) -> Option<Stamp> {
        self.find_first().map(|(stamp, _)| stamp)
    }

    /// Returns the stamp of the first event, and whether it is in the late heap.
    fn find_first(&mut self) -> Option<(Stamp, bool)> {
        loop {
            let open = self
                .sorted
                .get(self.done)
                .map(|packed| self.chunks.entry(*packed as u32).stamp);
            match (open, self.late.first()) {
                (Some(open), Some(late)) if late < self.ties.rank(open) => {
                    return Some((late.stamp(), true));
                }
                (Some(open), _) => return Some((open, false)),
                (None, Some(late)) => return Some((late.stamp(), true)),
                (None, None) => {
                    if !self.open_next() {
                        return None;
                    }
                }
            }
        }
    }

    /// Prefetches the event that is `count` ahead in the open window.
    #[inline]
    pub fn prefetch(&self, count: usize) {
        if let Some(packed) = self.sorted.get(self.done + count) {
            prefetch(self.chunks.entry(*packed as u32));
        }
    }

    /// Returns the event that is `count` ahead in the open window, if there is one.
    #[inline]
    pub fn ahead(&self, count: usize) -> Option<(Stamp, &T)> {
        let Entry { stamp, item } = self
            .chunks
            .entry(*self.sorted.get(self.done + count)? as u32);
        Some((*stamp, item.as_ref()?))
    }

    /// Returns whether at most one event has been popped from the open window.
    #[inline]
    pub fn has_just_opened(&self) -> bool {
        self.done <= 1
    }

    /// Opens the next non-empty window. Returns false if there is none.
    fn open_next(&mut self) -> bool {
        self.chunks.release(&mut self.open);
        self.sorted.clear();
        self.done = 0;
        let Some(bucket) = self.ring.open_next(&mut self.chunks, self.shift) else {
            return false;
        };
        self.sort(bucket);
        true
    }

    /// Sorts a bucket by time offset, packed into one word with the event's index. Full stamps are
    /// compared only to break ties.
    fn sort(&mut self, bucket: Bucket) {
        let chunks = &self.chunks;
        let sorted = &mut self.sorted;
        let mask = (1u64 << self.shift) - 1;
        chunks.visit_bucket(bucket, &mut self.open, |index, stamp| {
            sorted.push((stamp.time.as_nanos() & mask) << 32 | u64::from(index))
        });
        self.sorted.sort_unstable();
        let mut ties: Vec<(Ranked, u64)> = Vec::new();
        for run in self.sorted.chunk_by_mut(|a, b| a >> 32 == b >> 32) {
            if run.len() > 1 {
                let stamped =
                    |packed: &u64| (self.ties.rank(chunks.entry(*packed as u32).stamp), *packed);
                ties.extend(run.iter().map(stamped));
                ties.sort_unstable();
                for (packed, (_, sorted)) in run.iter_mut().zip(ties.drain(..)) {
                    *packed = sorted;
                }
            }
        }
    }
}
