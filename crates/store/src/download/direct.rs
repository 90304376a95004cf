//! Direct I/O: writes that bypass the page cache.
//!
//! A block of a large file is written once and rarely read again soon. A buffered write still
//! copies it into fresh cache pages, which must be allocated, zeroed on some systems, written back
//! by another thread, and evicted along with more useful data. That was more than half of the cost
//! of a fetch (decision 0007). With `O_DIRECT` the disk reads straight from the caller's buffer.
//!
//! ```text
//!   block, 1 MiB ──aligned?──yes──────────────────────▶ disk
//!                     └──no──▶ copy into a pooled buffer ─▶ disk
//!   the short last block, small blocks, small files ──▶ page cache
//! ```
//!
//! This is only an optimisation: without support from the system or the disk, writes go through the
//! cache. It adds no guarantee either: data is durable only after the final flush.
//!
//! The kernel keeps direct and buffered writes consistent, except when cache pages are dirtied
//! during an adjacent direct write. Within one file, the two kinds therefore exclude each other.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};

use crate::platform::{open_direct, write_all_at};

/// Files below this size stay in the cache, because the user is likely to read them next.
const LARGE: u64 = 32 << 20;
/// Writes below this size are buffered, because each direct write waits for the disk.
const MIN_WRITE: usize = 128 << 10;
/// The required alignment of offset, length and memory. No disk in use requires more.
const ALIGN: usize = 4096;
/// Maximum number of pooled buffers. Additional concurrent writers allocate their own.
const MAX_POOLED: usize = 4;

/// A file opened for direct I/O.
#[derive(Debug)]
pub(super) struct Direct {
    file: File,
    /// Set once the disk has rejected a direct write; none is attempted afterwards.
    refused: AtomicBool,
    /// Held for reading by direct writes and for writing by buffered writes.
    lock: RwLock<()>,
    /// Reusable buffers for aligned copies.
    pool: Mutex<Vec<Vec<u8>>>,
}

impl Direct {
    /// Reopens the file of `size` bytes at `path` for direct I/O, if it is large and the system
    /// supports that.
    pub(super) fn open(path: &Path, size: u64) -> Option<Self> {
        let file = if size < LARGE {
            None
        } else {
            open_direct(path).ok()
        }?;
        Some(Self {
            file,
            refused: AtomicBool::new(false),
            lock: RwLock::default(),
            pool: Mutex::default(),
        })
    }

    /// Writes with direct I/O if offset, length and disk allow it. Otherwise returns `false`,
    /// possibly after a partial write.
    pub(super) fn write(&self, data: &[u8], offset: u64) -> io::Result<bool> {
        let fits = data.len() >= MIN_WRITE
            && data.len().is_multiple_of(ALIGN)
            && offset.is_multiple_of(ALIGN as u64);
        if !fits || self.refused.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let _guard = self.lock.read().unwrap_or_else(PoisonError::into_inner);
        let written = if align_offset(data) == 0 {
            write_all_at(&self.file, data, offset)
        } else {
            self.write_copy(data, offset)
        };
        match written {
            Ok(()) => Ok(true),
            // The disk requires another alignment, or does not support direct I/O.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::InvalidInput | ErrorKind::Unsupported
                ) =>
            {
                self.refused.store(true, Ordering::Relaxed);
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Runs the buffered write `write` while no direct write is in progress.
    pub(super) fn exclusively<T>(&self, write: impl FnOnce() -> T) -> T {
        let _guard = self.lock.write().unwrap_or_else(PoisonError::into_inner);
        write()
    }

    fn write_copy(&self, data: &[u8], offset: u64) -> io::Result<()> {
        let mut buffer = self.pool().pop().unwrap_or_default();
        if buffer.len() < data.len() + ALIGN {
            buffer = vec![0; data.len() + ALIGN];
        }
        let start = align_offset(&buffer);
        let aligned = &mut buffer[start..start + data.len()];
        aligned.copy_from_slice(data);
        let written = write_all_at(&self.file, aligned, offset);
        let mut pool = self.pool();
        if pool.len() < MAX_POOLED {
            pool.push(buffer);
        }
        written
    }

    fn pool(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the offset of the first aligned byte in `data`.
fn align_offset(data: &[u8]) -> usize {
    data.as_ptr().addr().wrapping_neg() % ALIGN
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::platform::open_for_writing;

    /// Uses an ordinary file, so that the tests behave the same on every file system.
    #[allow(
        clippy::unwrap_used,
        reason = "the helpers of tests may panic as tests do"
    )]
    fn direct() -> (tempfile::NamedTempFile, Direct) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let open = open_for_writing(file.path()).unwrap();
        (
            file,
            Direct {
                file: open,
                refused: AtomicBool::new(false),
                lock: RwLock::default(),
                pool: Mutex::default(),
            },
        )
    }

    #[test]
    fn buffers_of_any_alignment_are_written() {
        let (file, direct) = direct();
        let bytes: Vec<u8> = (0..(MIN_WRITE + 2 * ALIGN) as u32)
            .map(|n| (n % 251) as u8)
            .collect();
        let mut expected = vec![0; MIN_WRITE];
        for start in [align_offset(&bytes), align_offset(&bytes) + 1] {
            assert!(
                direct
                    .write(&bytes[start..start + MIN_WRITE], expected.len() as u64)
                    .unwrap()
            );
            expected.extend_from_slice(&bytes[start..start + MIN_WRITE]);
        }
        assert_eq!(std::fs::read(file.path()).unwrap(), expected);
        assert_eq!(direct.pool().len(), 1, "only unaligned data was copied");
    }

    #[test]
    fn small_or_unaligned_writes_use_the_page_cache() {
        let (file, direct) = direct();
        for (length, offset) in [
            (MIN_WRITE - ALIGN, 0),
            (MIN_WRITE + 1, 0),
            (MIN_WRITE, 1),
            (MIN_WRITE, 512),
        ] {
            assert!(!direct.write(&vec![1; length], offset).unwrap());
        }
        assert_eq!(file.as_file().metadata().unwrap().len(), 0);
    }

    #[test]
    fn unsupported_direct_io_is_disabled_and_other_errors_are_returned() {
        let (file, mut direct) = direct();
        // An out-of-range offset fails with `EINVAL`, as a wrong alignment does.
        assert!(!direct.write(&vec![1; MIN_WRITE], 1 << 63).unwrap());
        assert!(!direct.write(&vec![1; MIN_WRITE], 0).unwrap());
        direct.refused = AtomicBool::new(false);
        direct.file = crate::platform::open_for_reading(file.path()).unwrap();
        assert!(direct.write(&vec![1; MIN_WRITE], 0).is_err());
    }

    #[test]
    fn the_buffer_pool_is_bounded() {
        let (_file, direct) = direct();
        let bytes = vec![1; MIN_WRITE + ALIGN];
        let unaligned = &bytes[align_offset(&bytes) + 1..][..MIN_WRITE];
        std::thread::scope(|scope| {
            (0..20).for_each(|n| {
                drop(scope.spawn({
                    let direct = &direct;
                    move || direct.write(unaligned, n * MIN_WRITE as u64)
                }))
            })
        });
        assert!((1..=MAX_POOLED).contains(&direct.pool().len()));
    }
}
