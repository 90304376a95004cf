//! The windows that are not open yet: a ring of buckets for two epochs, and one bucket for each
//! epoch beyond.
//!
//! A bitmap of occupied buckets finds the next event quickly, however far ahead it is.

use std::collections::BTreeMap;

use super::Stamp;
use super::chunks::{Bucket, Chunks};

/// The base-2 logarithm of the number of windows in an epoch.
const EPOCH_BITS: u32 = 12;
/// The ring holds this epoch and the next one.
const RING: usize = 2 << EPOCH_BITS;
const WORDS: usize = RING / 64;

#[derive(Clone, Debug)]
pub(super) struct Ring {
    /// The first window that has not been opened.
    next: u64,
    buckets: Vec<Bucket>,
    /// One bit for each of `buckets`, set if it has events.
    occupied: [u64; WORDS],
    /// The events beyond the next epoch, by epoch.
    far: BTreeMap<u64, Bucket>,
}

impl Ring {
    pub(super) fn new() -> Self {
        Self {
            next: 0,
            buckets: vec![Bucket::EMPTY; RING],
            occupied: [0; WORDS],
            far: BTreeMap::new(),
        }
    }

    /// Returns the first window that has not been opened.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// Returns the size of the buckets in bytes, without their chunks.
    pub(super) fn memory(&self) -> usize {
        RING * size_of::<Bucket>() + self.far.len() * size_of::<(u64, Bucket)>()
    }

    /// Adds an event of a window that has not been opened, and returns its empty item.
    #[inline(always)]
    pub(super) fn vacant_entry<'a, T>(
        &mut self,
        window: u64,
        stamp: Stamp,
        chunks: &'a mut Chunks<T>,
    ) -> &'a mut Option<T> {
        let epoch = window >> EPOCH_BITS;
        let bucket = if epoch > (self.next >> EPOCH_BITS) + 1 {
            self.far.entry(epoch).or_insert(Bucket::EMPTY)
        } else {
            let at = window as usize & (RING - 1);
            self.occupied[at / 64] |= 1 << (at % 64);
            &mut self.buckets[at]
        };
        chunks.vacant_entry(bucket, stamp)
    }

    /// Takes the bucket of the next non-empty window. All windows up to it then count as opened.
    /// A window is `1 << shift` nanoseconds long.
    pub(super) fn open_next<T>(&mut self, chunks: &mut Chunks<T>, shift: u32) -> Option<Bucket> {
        let at = match self.first_occupied() {
            Some(at) => at,
            None => {
                self.next = self.far.first_key_value()?.0 << EPOCH_BITS;
                self.cascade(chunks, shift);
                self.first_occupied()?
            }
        };
        let ahead = (at as u64).wrapping_sub(self.next) & (RING as u64 - 1);
        self.occupied[at / 64] &= !(1 << (at % 64));
        let bucket = core::mem::replace(&mut self.buckets[at], Bucket::EMPTY);
        self.next += ahead + 1;
        self.cascade(chunks, shift);
        Some(bucket)
    }

    /// Returns the index of the first occupied bucket from `next` on, wrapping around the ring.
    fn first_occupied(&self) -> Option<usize> {
        let start = self.next as usize & (RING - 1);
        let (word, bit) = (start / 64, start % 64);
        let from_start = self.occupied[word] & (u64::MAX << bit);
        if from_start != 0 {
            return Some(word * 64 + from_start.trailing_zeros() as usize);
        }
        // The last step comes back to the word it started in, for the bits before the start.
        (1..=WORDS)
            .map(|i| (word + i) % WORDS)
            .find(|w| self.occupied[*w] != 0)
            .map(|w| w * 64 + self.occupied[w].trailing_zeros() as usize)
    }

    /// Moves the events of the current and the next epoch from `far` to the ring.
    fn cascade<T>(&mut self, chunks: &mut Chunks<T>, shift: u32) {
        let near = (self.next >> EPOCH_BITS) + 1;
        while let Some(epoch) = self.far.first_entry().filter(|epoch| *epoch.key() <= near) {
            let bucket = epoch.remove();
            chunks.drain(bucket, |chunks, entry| {
                let window = entry.stamp.time.as_nanos() >> shift;
                *self.vacant_entry(window, entry.stamp, chunks) = entry.item;
            });
        }
    }
}
