//! [`Live`]: a recording that is readable while it is written, and loses little if its process is
//! killed. It is meant for nodes, which record slowly and run indefinitely.
//!
//! Record files are rotated at regular intervals, and each is readable once it is closed. A node
//! that runs for months must not leave millions of files, so the interval grows with the run: it is
//! a hundredth of the elapsed time, and at least [`FIRST`]. After a day there are about 600 files,
//! and a kill loses at most the last quarter of an hour.

use std::io;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use peerglass_trace::{Capture, Record, Recorder, RunHeader};

use crate::error::OpenError;
use crate::recording::Recording;

/// The time from the start of a run until its first records are readable.
pub const FIRST: Duration = Duration::from_secs(5);

/// A recording that is readable while it is written.
#[derive(Debug)]
pub struct Live {
    recording: Arc<Mutex<Recording>>,
    /// The recording's error slot, shared so that it can be borrowed without the lock.
    error: Arc<OnceLock<io::Error>>,
    /// The flush timer's stop channel and thread. `None` once it has stopped.
    flush_timer: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Live {
    /// Begins a run in `dir`, or continues a node's earlier run there. Records, peers and
    /// operations continue their numbering, so that each id is unique in the run.
    ///
    /// # Errors
    ///
    /// Fails if `dir` cannot be written, another recording is using it, or it holds record files
    /// that are not a node's.
    pub fn create(dir: &Path, header: RunHeader, capture: Capture) -> Result<Self, OpenError> {
        Self::flushed_after(dir, header, capture, FIRST)
    }

    /// Like `create`, with `first` as the minimum flush interval.
    pub(crate) fn flushed_after(
        dir: &Path,
        header: RunHeader,
        capture: Capture,
        first: Duration,
    ) -> Result<Self, OpenError> {
        let recording = Recording::resume(dir, header, capture)?;
        let error = recording.error_slot();
        let recording = Arc::new(Mutex::new(recording));
        let (end, ended) = mpsc::channel();
        let flushed = Arc::clone(&recording);
        let flush_timer = std::thread::spawn(move || {
            let mut elapsed = Duration::ZERO;
            let mut interval = first;
            while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                lock(&flushed).flush();
                elapsed += interval;
                interval = first.max(elapsed / 100);
            }
        });
        Ok(Self {
            recording,
            error,
            flush_timer: Some((end, flush_timer)),
        })
    }

    fn stop_timer(&mut self) {
        if let Some((end, flush_timer)) = self.flush_timer.take() {
            drop(end);
            // The thread only waits and flushes.
            let _ = flush_timer.join();
        }
    }
}

/// Locks the recording, ignoring poisoning: it stays usable after a panic.
fn lock(recording: &Mutex<Recording>) -> MutexGuard<'_, Recording> {
    recording.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Recorder for Live {
    fn wants(&self) -> Capture {
        lock(&self.recording).wants()
    }

    fn record(&mut self, record: &Record) {
        lock(&self.recording).record(record);
    }

    fn error(&self) -> Option<&io::Error> {
        self.error.get()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.stop_timer();
        lock(&self.recording).finish()
    }
}

impl Drop for Live {
    /// Stops the timer thread, so that the recording is dropped and saves what it can.
    fn drop(&mut self) {
        self.stop_timer();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Run;
    use peerglass_core::{Peer, Time};
    use peerglass_trace::What;

    #[test]
    fn records_can_be_read_while_the_run_goes_on() {
        let dir = tempfile::tempdir().unwrap();
        let header = RunHeader::node("n", 0);
        let mut live =
            Live::flushed_after(dir.path(), header, Capture::Full, Duration::from_millis(5))
                .unwrap();
        live.record(&Record {
            seq: 0,
            time: Time::ZERO,
            peer: Peer(0),
            cause: None,
            what: What::Up,
        });
        while Run::open(dir.path()).unwrap().is_empty() {
            std::thread::yield_now();
        }
        live.record(&Record {
            seq: 1,
            time: Time::ZERO,
            peer: Peer(0),
            cause: None,
            what: What::Up,
        });
        live.finish().unwrap();
        assert_eq!(Run::open(dir.path()).unwrap().len(), 2);
    }
}
