//! The node's clock: nanoseconds since the Unix epoch, anchored once and then counted by the
//! monotonic clock, so that it never goes back when somebody sets the time.

use std::time::{Duration, UNIX_EPOCH};

use peerglass_core::Time;
use tokio::time::Instant;

/// Returns the system's time since the Unix epoch, or zero if its clock stands before that.
pub(crate) fn unix_time() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    epoch: Duration,
    anchor: Instant,
}

impl Clock {
    /// A clock that starts at the system's time.
    pub(crate) fn start() -> Self {
        Self {
            epoch: unix_time(),
            anchor: Instant::now(),
        }
    }

    /// Now.
    pub(crate) fn now(&self) -> Time {
        Time::ZERO + self.epoch + self.anchor.elapsed()
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.anchor.elapsed()
    }

    /// When `time` is, on tokio's clock.
    pub(crate) fn instant(&self, time: Time) -> Instant {
        self.anchor + time.since(Time::ZERO + self.epoch)
    }
}
