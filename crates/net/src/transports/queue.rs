//! The frames that wait for one connection.
//!
//! Priorities cannot reorder them, so on a slow link one frame is enough. A fast link needs more,
//! or it would idle while the driver writes to disk. The queue therefore counts as full when it
//! holds as many bytes as the link, at its recent rate, sends in [`DELAY`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use super::backpressure::{self, Backpressure};

/// The target queueing delay.
const DELAY: Duration = Duration::from_millis(125);
/// A link that dequeues no frame for this long may be dead. It then stops exerting back-pressure,
/// because that would block the frames that trigger dials to other addresses.
const STALL: Duration = Duration::from_secs(5);
/// Bounds the memory for a peer that reads nothing.
const MAX_BYTES: usize = 64 << 20;

/// Returns a queue for at most `capacity` frames, which has room for `min_bytes` at any rate.
pub(super) fn channel(
    capacity: usize,
    min_bytes: usize,
    backpressure: &Backpressure,
) -> (Sender, Receiver) {
    let (sender, receiver) = mpsc::channel(capacity);
    let backlog = Arc::new(Mutex::new(Backlog::new(min_bytes, Instant::now())));
    let sender = Sender {
        frames: sender,
        backlog: Arc::clone(&backlog),
    };
    let receiver = Receiver {
        frames: receiver,
        backlog,
        backpressure: backpressure.clone(),
    };
    (sender, receiver)
}

#[derive(Debug)]
pub(super) struct Sender {
    frames: mpsc::Sender<Vec<u8>>,
    backlog: Arc<Mutex<Backlog>>,
}

impl Sender {
    pub(super) fn has_room(&self) -> bool {
        let backlog = lock(&self.backlog);
        let now = Instant::now();
        self.frames.is_closed()
            || backlog.is_stalled(now)
            || backpressure::has_capacity(&self.frames) && backlog.has_room(now)
    }

    /// Returns the number of bytes that the link sends in [`DELAY`].
    pub(super) fn budget(&self) -> usize {
        lock(&self.backlog).budget(Instant::now())
    }

    /// Queues a frame even if `has_room` is false: back-pressure begins only when all links are
    /// full.
    pub(super) fn try_send(&self, frame: Vec<u8>) -> Result<(), TrySendError<()>> {
        let permit = self.frames.try_reserve()?;
        let mut backlog = lock(&self.backlog);
        if backlog.bytes >= MAX_BYTES {
            return Err(TrySendError::Full(()));
        }
        backlog.push(frame.len(), Instant::now());
        drop(backlog);
        permit.send(frame);
        Ok(())
    }
}

/// The receiving end of a queue, which wakes the driver whenever a frame is taken.
pub(super) struct Receiver {
    frames: mpsc::Receiver<Vec<u8>>,
    backlog: Arc<Mutex<Backlog>>,
    /// The driver's waker.
    backpressure: Backpressure,
}

impl Receiver {
    /// Waits for a frame, and is cancel safe. `None`: the sender is gone.
    pub(super) async fn recv(&mut self) -> Option<Vec<u8>> {
        self.frames.recv().await.inspect(|frame| self.count(frame))
    }

    pub(super) fn try_recv(&mut self) -> Option<Vec<u8>> {
        self.frames
            .try_recv()
            .ok()
            .inspect(|frame| self.count(frame))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.frames.is_closed()
    }

    /// Removes a dequeued frame from the backlog, and wakes the driver.
    fn count(&self, frame: &[u8]) {
        lock(&self.backlog).take(frame.len(), Instant::now());
        self.backpressure.wake();
    }
}

#[derive(Debug)]
struct Backlog {
    bytes: usize,
    /// With fewer bytes than this, the queue has room whatever its rate.
    min_bytes: usize,
    /// Bytes dequeued per second as of `measured`: a moving average with a time constant of a
    /// second.
    rate: f64,
    measured: Instant,
}

impl Backlog {
    fn new(min_bytes: usize, now: Instant) -> Self {
        Self {
            bytes: 0,
            min_bytes,
            rate: 0.0,
            measured: now,
        }
    }

    fn has_room(&self, now: Instant) -> bool {
        self.bytes < self.budget(now).max(self.min_bytes)
    }

    fn budget(&self, now: Instant) -> usize {
        (self.rate_at(now) * DELAY.as_secs_f64()) as usize
    }

    fn is_stalled(&self, now: Instant) -> bool {
        now - self.measured >= STALL
    }

    fn push(&mut self, bytes: usize, now: Instant) {
        if self.bytes == 0 {
            // Idle time does not count as a stall.
            self.take(0, now);
        }
        self.bytes += bytes;
    }

    fn take(&mut self, bytes: usize, now: Instant) {
        self.bytes -= bytes;
        (self.rate, self.measured) = (self.rate_at(now) + bytes as f64, now);
    }

    fn rate_at(&self, now: Instant) -> f64 {
        self.rate * (-(now - self.measured).as_secs_f64()).exp()
    }
}

fn lock(backlog: &Mutex<Backlog>) -> MutexGuard<'_, Backlog> {
    backlog.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_counts_from_the_first_frame_that_waits() {
        let start = Instant::now();
        let mut backlog = Backlog::new(1, start);
        let stalled = [1, 2].map(|periods| {
            let now = start + STALL * periods;
            backlog.push(1, now);
            backlog.is_stalled(now)
        });
        assert_eq!(stalled, [false, true]);
    }

    #[test]
    fn the_length_of_a_queue_follows_the_rate_of_its_link() {
        const FRAME: usize = 4_000;
        let mut now = Instant::now();
        let mut backlog = Backlog::new(FRAME, now);
        let lengths = [2, 100, 2].map(|frames_per_second| {
            for _ in 0..20 * frames_per_second {
                while backlog.has_room(now) {
                    backlog.push(FRAME, now);
                }
                now += Duration::from_secs(1) / frames_per_second;
                backlog.take(FRAME, now);
            }
            backlog.bytes / FRAME + 1
        });
        assert_eq!(lengths, [1, 13, 1]);
    }
}
