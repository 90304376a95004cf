//! [`Activity`]: what moved on one connection, as its streams saw it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Written bytes that count as a sign of life. A remote that is gone takes none: buffers on the way
/// are full soon.
const TAKEN: u64 = 64 << 10;
/// On a slow link bytes move in bursts, with up to this long between them.
const LATELY: Duration = Duration::from_secs(8);

/// Shared by all streams of a connection.
#[derive(Debug)]
pub(super) struct Activity {
    began: Instant,
    /// Milliseconds from the beginning to the last byte.
    last: AtomicU64,
    read: AtomicU64,
    written: AtomicU64,
}

impl Activity {
    pub(super) fn new() -> Self {
        Self {
            began: Instant::now(),
            last: AtomicU64::new(0),
            read: AtomicU64::new(0),
            written: AtomicU64::new(0),
        }
    }

    pub(super) fn read(&self, bytes: usize) {
        self.moved(&self.read, bytes);
    }

    pub(super) fn written(&self, bytes: usize) {
        self.moved(&self.written, bytes);
    }

    fn moved(&self, count: &AtomicU64, bytes: usize) {
        count.fetch_add(bytes as u64, Ordering::Relaxed);
        let now = self.began.elapsed().as_millis() as u64;
        self.last.store(now, Ordering::Relaxed);
    }

    /// When the last byte moved, or the connection began.
    pub(super) fn last_used(&self) -> Instant {
        self.began + Duration::from_millis(self.last.load(Ordering::Relaxed))
    }

    /// Bytes in both directions so far.
    pub(super) fn bytes(&self) -> u64 {
        self.read.load(Ordering::Relaxed) + self.written.load(Ordering::Relaxed)
    }

    /// Whether much has moved since there were so many [bytes](Self::bytes), and still does.
    pub(super) fn is_busy_since(&self, bytes: u64) -> bool {
        self.bytes() >= bytes + TAKEN && self.last_used().elapsed() < LATELY
    }

    /// A number that grows while the remote is alive and something is going on.
    pub(super) fn signs_of_life(&self) -> u64 {
        self.read.load(Ordering::Relaxed) + self.written.load(Ordering::Relaxed) / TAKEN
    }
}
