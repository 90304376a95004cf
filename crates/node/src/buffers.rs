//! Frame bodies, the memory budget that streams share, and a buffer pool for large ones.
//!
//! A block of a large file arrives in a frame of about 1 MiB. Allocators return memory of that size
//! to the system when it is freed, so each frame would pay for page faults and zeroing. Large
//! buffers are therefore pooled, up to [`MAX_POOL_BYTES`] bytes.
//!
//! A large body *ends* on a page boundary. Our senders put the block last in its frame, and it is a
//! whole number of pages long, so it also starts on a page boundary. The disk needs that alignment
//! to write it without a copy (`peerglass_store`, downloads).
//!
//! ```text
//!   memory   ├─page─┼─page─┼─ … ─┼─page─┤
//!   body        ├──┬────── … ───────────┤
//!            start │ block               end
//!            length, prefix
//! ```

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The alignment of a large body's end.
const PAGE: usize = 4096;
/// Minimum size of a pooled buffer. Allocators reuse smaller ones themselves.
const MIN_POOLED: usize = 128 << 10;
/// Maximum size of the pool, in bytes.
const MAX_POOL_BYTES: usize = 8 << 20;

/// A memory budget shared by streams.
#[derive(Clone, Debug)]
pub struct Budget {
    /// Free KiB.
    free: Arc<Semaphore>,
    /// The buffer pool. It has its own limit and is not charged to the budget.
    pub(crate) pool: BufferPool,
}

impl Budget {
    /// Creates a budget of `bytes`.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(bytes.div_ceil(1024))),
            pool: BufferPool::default(),
        }
    }

    /// Takes `bytes` from the budget until the permit is dropped; waits while others hold it.
    pub async fn take(&self, bytes: usize) -> OwnedSemaphorePermit {
        let kib = u32::try_from(bytes.div_ceil(1024)).unwrap_or(u32::MAX);
        // Acquiring fails only on a closed semaphore, and this one is never closed.
        Arc::clone(&self.free)
            .acquire_many_owned(kib)
            .await
            .expect("the budget is never closed")
    }

    /// Returns the number of free bytes.
    #[must_use]
    pub fn free(&self) -> usize {
        self.free.available_permits() * 1024
    }
}

/// The pool of buffers for large bodies.
#[derive(Clone, Default)]
pub(crate) struct BufferPool(Arc<Mutex<Vec<Vec<u8>>>>);

impl BufferPool {
    /// Returns a body of `length` bytes that starts with `first`. The other bytes are unspecified.
    pub(crate) fn body(&self, first: &[u8], length: usize) -> Body {
        if length < MIN_POOLED {
            let mut memory = Vec::with_capacity(length);
            memory.extend_from_slice(first);
            memory.resize(length, 0);
            return Body {
                memory,
                start: 0,
                length,
                pool: None,
            };
        }
        let memory = self.take(length + PAGE);
        let start = memory.as_ptr().addr().wrapping_add(length).wrapping_neg() % PAGE;
        let mut body = Body {
            memory,
            start,
            length,
            pool: Some(self.clone()),
        };
        body[..first.len()].copy_from_slice(first);
        body
    }

    /// Returns a buffer of at least `wanted` bytes, and not many more: the budget counts only
    /// `wanted`.
    fn take(&self, wanted: usize) -> Vec<u8> {
        let buffer = {
            let mut pool = self.lock();
            let fitting = pool
                .iter()
                .position(|buffer| (wanted..=wanted + wanted / 4).contains(&buffer.len()));
            fitting.map(|at| pool.swap_remove(at))
        };
        buffer.unwrap_or_else(|| vec![0; wanted])
    }

    fn put(&self, memory: Vec<u8>) {
        let mut pool = self.lock();
        if pool.iter().map(Vec::len).sum::<usize>() + memory.len() <= MAX_POOL_BYTES {
            pool.push(memory);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for BufferPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BufferPool")
            .field(&self.lock().len())
            .finish()
    }
}

/// The bytes of a frame, as a slice.
pub struct Body {
    memory: Vec<u8>,
    /// The offset of the body in `memory`.
    start: usize,
    length: usize,
    /// The pool to which a large buffer returns on drop.
    pool: Option<BufferPool>,
}

impl Deref for Body {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.memory[self.start..self.start + self.length]
    }
}

impl DerefMut for Body {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.memory[self.start..self.start + self.length]
    }
}

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        if let Some(pool) = self.pool.take() {
            pool.put(std::mem::take(&mut self.memory));
        }
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Body")
            .field("length", &self.length)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn a_block_at_the_end_of_a_large_frame_begins_where_a_page_begins() {
        let pool = BufferPool::default();
        for before in [9, 20, 4095, 5000] {
            let body = Bytes::from_owner(pool.body(&[7; 9], before + (1 << 20)));
            assert_eq!(body[..9], [7; 9]);
            assert_eq!(body.slice(before..).as_ptr().addr() % PAGE, 0);
        }
    }

    #[test]
    fn a_buffer_returns_to_the_pool_with_its_last_slice_and_is_reused_for_its_size() {
        let pool = BufferPool::default();
        let body = Bytes::from_owner(pool.body(&[], 1 << 20));
        let at = body.as_ptr();
        let slice = body.slice(100..);
        drop(body);
        assert_eq!(pool.lock().len(), 0);
        drop(slice);
        assert_eq!(pool.lock().len(), 1);
        drop(pool.body(&[], MIN_POOLED));
        assert_eq!(pool.lock().len(), 2);
        assert_eq!(pool.body(&[], 1 << 20).as_ptr(), at);
    }

    #[test]
    fn the_pool_is_bounded_and_holds_no_small_buffers() {
        let pool = BufferPool::default();
        drop(pool.body(&[1], 1000));
        assert_eq!(pool.lock().len(), 0);
        let bodies: Vec<_> = (0..20).map(|_| pool.body(&[], 1 << 20)).collect();
        drop(bodies);
        assert_eq!(pool.lock().len(), MAX_POOL_BYTES / ((1 << 20) + PAGE));
    }
}
