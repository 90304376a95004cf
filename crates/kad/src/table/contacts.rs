//! [`Contacts`]: the contacts and sketches of all buckets, in one allocation.
//!
//! ```text
//!   ├ sketch 0 ┼ sketch 1 ┼ … ┤ free ├ p4 ┼ p17 ┼ p9 ┼ … ┤ free ├ stamp of p4 ┼ stamp of p17 ┼ … ┤ free ┤
//!     8 words each                     a word each                  a word each
//! ```
//!
//! When a simulated network exceeds the CPU cache, each memory location that a request reads is a
//! cache miss, and the first read of a page costs most. Everything that a request reads from a
//! table is therefore contiguous. Every request reads the handles, but few read the `Stamp`s
//! (last-seen time and failure count). Storing the two separately halves the cache lines that a
//! request touches.

use core::ops::Range;

use peerglass_core::{Peer, Rng, prefetch_lines};

use super::sketch::{Sketch, WORDS};
use crate::bucket::{Contact, Stamp};

/// The number of contacts and of sketches by which the capacity grows. Doubling would waste up to
/// half of it in each of a million peers.
const GROWTH: usize = 32;
const SKETCH_GROWTH: usize = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct Contacts {
    /// The sketches, then the contacts' handles, then their stamps.
    words: Box<[u32]>,
    /// A hash of all insertions, removals and splits.
    history: u64,
    /// The number of contacts, and the capacity for them.
    len: u16,
    capacity: u16,
    /// The number of sketches, and the capacity for them.
    sketches: u16,
    sketch_capacity: u16,
}

impl Contacts {
    #[inline]
    pub(super) fn len(&self) -> usize {
        usize::from(self.len)
    }

    /// Returns the offset in `words` of the first handle.
    #[inline]
    fn start(&self) -> usize {
        usize::from(self.sketch_capacity) * WORDS
    }

    /// Returns the offset in `words` of the first stamp.
    #[inline]
    fn stamps(&self) -> usize {
        self.start() + usize::from(self.capacity)
    }

    #[inline]
    pub(super) fn peer(&self, at: usize) -> Peer {
        Peer(self.words[self.start() + at])
    }

    #[inline]
    pub(super) fn peers(
        &self,
        range: Range<usize>,
    ) -> impl ExactSizeIterator<Item = Peer> + use<'_> {
        let start = self.start();
        self.words[start + range.start..start + range.end]
            .iter()
            .map(|word| Peer(*word))
    }

    /// Returns a hash of all insertions, removals and splits, which detects a change without
    /// reading the contacts. Unlike a counter, it also distinguishes two tables that have diverged.
    pub(super) fn history(&self) -> u64 {
        self.history
    }

    fn note_change(&mut self, peer: Option<Peer>) {
        let change = peer.map_or(u64::MAX, |peer| peer.0.into());
        self.history = Rng::new(self.history ^ change).bits();
    }

    pub(super) fn get(&self, at: usize) -> Contact {
        Contact {
            peer: self.peer(at),
            stamp: Stamp(self.words[self.stamps() + at]),
        }
    }

    /// Overwrites the contact at `at`. It does not update the [history](Self::history), so only an
    /// insertion or a split may use it to change the peer.
    #[inline]
    pub(super) fn set(&mut self, at: usize, contact: Contact) {
        let start = self.start();
        let stamps = self.stamps();
        (self.words[start + at], self.words[stamps + at]) = (contact.peer.0, contact.stamp.0);
    }

    pub(super) fn insert(&mut self, at: usize, contact: Contact) {
        if self.len == self.capacity {
            self.resize(self.len() + GROWTH, usize::from(self.sketch_capacity));
        }
        let len = self.len();
        for start in [self.start(), self.stamps()] {
            self.words
                .copy_within(start + at..start + len, start + at + 1);
        }
        self.len += 1;
        self.note_change(Some(contact.peer));
        self.set(at, contact);
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.note_change(Some(self.peer(at)));
        let len = self.len();
        for start in [self.start(), self.stamps()] {
            self.words
                .copy_within(start + at + 1..start + len, start + at);
        }
        self.len -= 1;
    }

    /// Returns the sketch of bucket `index`.
    #[inline]
    pub(super) fn sketch(&self, index: usize) -> Option<Sketch> {
        let words = self.words.get(index * WORDS..)?.first_chunk()?;
        (index < usize::from(self.sketches)).then(|| Sketch::from_words(*words))
    }

    /// Modifies the sketch of bucket `index`, if it exists.
    #[inline]
    pub(super) fn change(&mut self, index: usize, change: impl FnOnce(&mut Sketch)) {
        if let Some(mut sketch) = self.sketch(index) {
            change(&mut sketch);
            self.words[index * WORDS..][..WORDS].copy_from_slice(&sketch.to_words());
        }
    }

    /// Appends the sketch of a new bucket.
    pub(super) fn push_sketch(&mut self, sketch: Sketch) {
        if self.sketches == self.sketch_capacity {
            self.resize(
                usize::from(self.capacity),
                usize::from(self.sketches) + SKETCH_GROWTH,
            );
        }
        self.sketches += 1;
        self.note_change(None);
        self.change(usize::from(self.sketches) - 1, |fresh| *fresh = sketch);
    }

    /// Reallocates for `capacity` contacts and `sketch_capacity` sketches.
    #[cold]
    fn resize(&mut self, capacity: usize, sketch_capacity: usize) {
        let mut words = Vec::with_capacity(sketch_capacity * WORDS + 2 * capacity);
        words.extend_from_slice(&self.words[..usize::from(self.sketches) * WORDS]);
        words.resize(sketch_capacity * WORDS, 0);
        words.extend_from_slice(&self.words[self.start()..][..self.len()]);
        words.resize(sketch_capacity * WORDS + capacity, 0);
        words.extend_from_slice(&self.words[self.stamps()..][..self.len()]);
        words.resize(sketch_capacity * WORDS + 2 * capacity, 0);
        self.words = words.into();
        (self.capacity, self.sketch_capacity) = (capacity as u16, sketch_capacity as u16);
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.words)
    }

    /// Prefetches `SKETCHES` cache lines from the sketch of bucket `index`, and `PEERS` cache lines
    /// from the handle at `at`.
    #[inline]
    pub(super) fn prefetch<const SKETCHES: usize, const PEERS: usize>(
        &self,
        index: usize,
        at: usize,
    ) {
        prefetch_lines::<SKETCHES, _>(self.words.get(index * WORDS..).unwrap_or_default());
        prefetch_lines::<PEERS, _>(self.words.get(self.start() + at..).unwrap_or_default());
    }

    /// Prefetches two cache lines of stamps, from the contact at `at` on.
    #[inline]
    pub(super) fn prefetch_stamps(&self, at: usize) {
        prefetch_lines::<2, _>(self.words.get(self.stamps() + at..).unwrap_or_default());
    }
}
