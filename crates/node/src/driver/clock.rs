//! The node's clock, in nanoseconds since the Unix epoch. It reads the system time once and then
//! follows the monotonic clock, so it never goes back when the system time is changed.

use std::time::{Duration, UNIX_EPOCH};

use peerglass_core::Time;
use tokio::time::Instant;

/// Returns the system's time since the Unix epoch, or zero if its clock is set earlier.
pub(crate) fn unix_time() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The Unix time at the instant `anchor`.
    epoch: Duration,
    anchor: Instant,
}

impl Clock {
    /// Creates a clock that starts at the system time.
    pub(crate) fn start() -> Self {
        Self {
            epoch: unix_time(),
            anchor: Instant::now(),
        }
    }

    pub(crate) fn now(&self) -> Time {
        Time::ZERO + self.epoch + self.anchor.elapsed()
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.anchor.elapsed()
    }

    /// Converts `time` to an instant on tokio's clock.
    pub(crate) fn instant(&self, time: Time) -> Instant {
        self.anchor + time.since(Time::ZERO + self.epoch)
    }
}
