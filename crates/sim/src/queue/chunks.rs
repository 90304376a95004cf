//! Buckets as linked lists of chunks from a shared pool.
//!
//! A vector per bucket would either be allocated and freed for each window, or keep its peak
//! capacity, times thousands of windows. A chunk holds 8 events. Free chunks are reused in LIFO
//! order, while they are still in the cache.
//!
//! Chunks are stored in blocks that never move, so an event's index locates it in one
//! step:
//!
//! ```text
//!   index   ┌ block ┬ chunk ┬ 3 bits ┐
//! ```

use peerglass_core::prefetch;

use super::Stamp;

/// The base-2 logarithm of the number of events in a chunk.
const BITS: u32 = 3;
const CHUNK_LEN: usize = 1 << BITS;
/// The base-2 logarithm of the number of events in a block.
const BLOCK_BITS: u32 = 10;
const BLOCK: usize = 1 << BLOCK_BITS;
const NONE: u32 = u32::MAX;

/// A pending event. `item` is taken when the event happens, while its chunk stays until the window
/// is done.
#[derive(Clone, Debug)]
pub(super) struct Entry<T> {
    pub(super) stamp: Stamp,
    pub(super) item: Option<T>,
}

/// A chain of chunks: all but the last one are full.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bucket {
    /// The index of the first chunk, or `NONE` if the bucket is empty.
    first: u32,
    last: u32,
}

impl Bucket {
    pub(super) const EMPTY: Bucket = Bucket {
        first: NONE,
        last: NONE,
    };
}

/// The header of a chunk.
#[derive(Clone, Copy, Debug)]
struct Chunk {
    /// The index of the bucket's next chunk, or `NONE`.
    next: u32,
    len: u32,
}

impl Chunk {
    const EMPTY: Chunk = Chunk { next: NONE, len: 0 };
}

/// The chunk pool of one queue.
#[derive(Clone, Debug)]
pub(super) struct Chunks<T> {
    /// The entries of all chunks, allocated `BLOCK` at a time.
    blocks: Vec<Box<[Entry<T>]>>,
    /// The header of each chunk, including the free ones.
    all: Vec<Chunk>,
    free: Vec<u32>,
}

impl<T> Chunks<T> {
    pub(super) fn new() -> Self {
        Self {
            blocks: Vec::new(),
            all: Vec::new(),
            free: Vec::new(),
        }
    }

    /// Returns the allocated bytes.
    pub(super) fn memory(&self) -> usize {
        self.blocks.len() * BLOCK * size_of::<Entry<T>>()
            + self.all.capacity() * size_of::<Chunk>()
            + self.free.capacity() * size_of::<u32>()
    }

    pub(super) fn visit(&self, visit: &mut dyn FnMut(&Stamp, &T)) {
        for block in &self.blocks {
            for entry in block {
                if let Some(item) = &entry.item {
                    visit(&entry.stamp, item);
                }
            }
        }
    }

    /// Appends an entry to `bucket`, and returns its empty item.
    #[inline(always)]
    pub(super) fn vacant_entry(&mut self, bucket: &mut Bucket, stamp: Stamp) -> &mut Option<T> {
        let last = self.all.get(bucket.last as usize);
        if last.is_none_or(|chunk| chunk.len == CHUNK_LEN as u32) {
            let fresh = self.fresh();
            match self.all.get_mut(bucket.last as usize) {
                Some(last) => last.next = fresh,
                None => bucket.first = fresh,
            }
            bucket.last = fresh;
        }
        let chunk = &mut self.all[bucket.last as usize];
        let index = bucket.last << BITS | chunk.len;
        chunk.len += 1;
        let entry = self.entry_mut(index);
        entry.stamp = stamp;
        &mut entry.item
    }

    fn fresh(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            if self.all.len() << BITS == self.blocks.len() << BLOCK_BITS {
                let nothing = || Entry {
                    stamp: Stamp::FIRST,
                    item: None,
                };
                self.blocks
                    .push(core::iter::repeat_with(nothing).take(BLOCK).collect());
            }
            self.all.push(Chunk::EMPTY);
            (self.all.len() - 1) as u32
        })
    }

    /// Calls `visit` with the index and stamp of each event in a bucket, in insertion order.
    /// Appends the bucket's chunks to `chunks`.
    pub(super) fn visit_bucket(
        &self,
        bucket: Bucket,
        chunks: &mut Vec<u32>,
        mut visit: impl FnMut(u32, Stamp),
    ) {
        let mut at = bucket.first;
        while let Some(chunk) = self.all.get(at as usize) {
            chunks.push(at);
            if let Some(next) = self
                .blocks
                .get((chunk.next >> (BLOCK_BITS - BITS)) as usize)
            {
                prefetch(&next[(chunk.next << BITS) as usize & (BLOCK - 1)..][..CHUNK_LEN]);
            }
            let first = at << BITS;
            (first..first + chunk.len).for_each(|index| visit(index, self.entry(index).stamp));
            at = chunk.next;
        }
    }

    /// Returns emptied chunks to the pool.
    pub(super) fn release(&mut self, chunks: &mut Vec<u32>) {
        // The first chunk is the least recently used, so it goes deepest in the stack.
        for at in chunks.drain(..) {
            self.all[at as usize] = Chunk::EMPTY;
            self.free.push(at);
        }
    }

    /// Passes each entry of `bucket` to `consume`, in order, and frees its chunks.
    pub(super) fn drain(&mut self, bucket: Bucket, mut consume: impl FnMut(&mut Self, Entry<T>)) {
        let mut at = bucket.first;
        while let Some(Chunk { next, len }) = self.all.get(at as usize).copied() {
            for index in (at << BITS..).take(len as usize) {
                let Entry { stamp, item } = self.entry_mut(index);
                let entry = Entry {
                    stamp: *stamp,
                    item: item.take(),
                };
                consume(self, entry);
            }
            self.all[at as usize] = Chunk::EMPTY;
            self.free.push(at);
            at = next;
        }
    }

    #[inline]
    pub(super) fn entry(&self, index: u32) -> &Entry<T> {
        &self.blocks[(index >> BLOCK_BITS) as usize][index as usize & (BLOCK - 1)]
    }

    #[inline]
    pub(super) fn entry_mut(&mut self, index: u32) -> &mut Entry<T> {
        &mut self.blocks[(index >> BLOCK_BITS) as usize][index as usize & (BLOCK - 1)]
    }
}
