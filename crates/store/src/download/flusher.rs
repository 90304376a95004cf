//! Background flushing, so that a long download reaches the disk while it is still running.
//!
//! The last step of a download makes everything durable. By default the kernel keeps dirty pages in
//! memory until then, and the user waits for the whole file to be written. So after every
//! [`FLUSH_BYTES`] bytes a background thread flushes the file, one flush at a time. After every
//! [`FLUSH_FILES`] small files it flushes their file system.

use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{Builder, JoinHandle};

use crate::platform::{sync_data, sync_disk};

/// Number of small files written between flushes.
const FLUSH_FILES: u64 = 4096;
/// Bytes written between flushes.
const FLUSH_BYTES: u64 = 64 << 20;

/// The background flush state of one download.
#[derive(Debug, Default)]
pub(super) struct Flusher {
    /// The bytes written so far.
    written: AtomicU64,
    /// The number of small files completed so far.
    files: AtomicU64,
    flush: Mutex<Flush>,
}

type Thread = JoinHandle<io::Result<()>>;

/// The latest flush.
#[derive(Debug, Default)]
struct Flush {
    thread: Option<Thread>,
    /// The error of a finished flush. The system reports a write error only once, so it is kept
    /// until `Flusher::check` returns it.
    error: Option<io::Error>,
}

impl Flusher {
    /// Records that `bytes` bytes were written to `file`, and starts a flush if one is due.
    pub(super) fn wrote(&self, file: &File, bytes: usize) {
        let before = self.written.fetch_add(bytes as u64, Ordering::Relaxed);
        if before / FLUSH_BYTES != (before + bytes as u64) / FLUSH_BYTES {
            self.start(file, sync_data);
        }
    }

    /// Records that a small `file` is complete, and flushes its file system if that is due.
    pub(super) fn wrote_small(&self, file: &File) {
        if (self.files.fetch_add(1, Ordering::Relaxed) + 1).is_multiple_of(FLUSH_FILES) {
            self.start(file, |file| sync_disk(file).map(drop));
        }
    }

    /// Starts a flush, unless one is running or has an error to report.
    fn start(&self, file: &File, sync: fn(&File) -> io::Result<()>) {
        let mut flush = self.lock();
        flush.join_if(|thread| thread.is_finished());
        if flush.thread.is_none() && flush.error.is_none() {
            let file = file.try_clone();
            let builder = Builder::new().name("flush".into());
            // A failure to spawn is harmless: the last step flushes everything.
            flush.thread = builder.spawn(move || sync(&file?)).ok();
        }
    }

    /// Returns the error of a finished flush, once.
    pub(super) fn check(&self) -> io::Result<()> {
        let mut flush = self.lock();
        flush.join_if(|thread| thread.is_finished());
        flush.error.take().map_or(Ok(()), Err)
    }

    /// As [`Flusher::check`], but waits for a running flush, which may be the one to get an error.
    pub(super) fn finish(&self) -> io::Result<()> {
        self.lock().join_if(|_| true);
        self.check()
    }

    fn lock(&self) -> MutexGuard<'_, Flush> {
        self.flush.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Flush {
    fn join_if(&mut self, is_due: fn(&mut Thread) -> bool) {
        if let Some(thread) = self.thread.take_if(is_due) {
            let panicked = |_| Err(io::Error::other("the flush panicked"));
            self.error = thread.join().unwrap_or_else(panicked).err();
        }
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    /// Returns a file that cannot be flushed.
    fn pipe() -> File {
        File::from(std::os::fd::OwnedFd::from(io::pipe().unwrap().1))
    }

    #[test]
    fn a_failed_flush_is_waited_for_and_reported_once() {
        let flusher = Flusher::default();
        flusher.wrote(&pipe(), FLUSH_BYTES as usize);
        assert!(flusher.finish().is_err());
        assert!(flusher.finish().is_ok());
    }

    #[test]
    fn nothing_is_flushed_below_the_threshold() {
        let flusher = Flusher::default();
        flusher.wrote(&pipe(), FLUSH_BYTES as usize - 1);
        assert!(flusher.finish().is_ok());
    }

    #[test]
    fn small_files_are_flushed_in_batches() {
        let flusher = Flusher::default();
        let file = pipe();
        for _ in 0..2 {
            (1..FLUSH_FILES).for_each(|_| flusher.wrote_small(&file));
            assert!(flusher.lock().thread.is_none());
            flusher.wrote_small(&file);
            assert!(flusher.lock().thread.is_some());
            flusher.finish().unwrap();
        }
    }
}
