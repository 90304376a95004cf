//! [`Activity`]: the traffic on one connection, as counted by its streams.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The number of written bytes that counts as evidence of liveness. Writes to a dead peer soon
/// stall, because the buffers fill up.
const LIVENESS_BYTES: u64 = 64 << 10;
/// Maximum gap between bursts of traffic on a slow but busy link.
const MAX_BURST_GAP: Duration = Duration::from_secs(8);

/// Traffic counters shared by all streams of a connection.
#[derive(Debug)]
pub(super) struct Activity {
    began: Instant,
    /// Milliseconds from `began` to the last byte.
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
        self.add_bytes(&self.read, bytes);
    }

    pub(super) fn written(&self, bytes: usize) {
        self.add_bytes(&self.written, bytes);
    }

    fn add_bytes(&self, count: &AtomicU64, bytes: usize) {
        count.fetch_add(bytes as u64, Ordering::Relaxed);
        let now = self.began.elapsed().as_millis() as u64;
        self.last.store(now, Ordering::Relaxed);
    }

    /// Returns the time of the last byte, or of the connection's start.
    pub(super) fn last_used(&self) -> Instant {
        self.began + Duration::from_millis(self.last.load(Ordering::Relaxed))
    }

    /// Returns the total bytes in both directions.
    pub(super) fn bytes(&self) -> u64 {
        self.read.load(Ordering::Relaxed) + self.written.load(Ordering::Relaxed)
    }

    /// Returns whether at least `LIVENESS_BYTES` bytes have moved since the given
    /// [total](Self::bytes), and the last of them recently.
    pub(super) fn is_busy_since(&self, bytes: u64) -> bool {
        self.bytes() >= bytes + LIVENESS_BYTES && self.last_used().elapsed() < MAX_BURST_GAP
    }

    /// Returns a counter that grows while the remote is alive and there is traffic.
    pub(super) fn liveness_counter(&self) -> u64 {
        self.read.load(Ordering::Relaxed) + self.written.load(Ordering::Relaxed) / LIVENESS_BYTES
    }
}
