//! A monotonic clock that reports Unix time.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use peerglass_core::Time;

/// A clock that follows the system clock forwards, also across a suspension of the machine. When
/// the system clock is set back, this one keeps advancing, because timers would otherwise stall.
#[derive(Debug)]
pub(crate) struct Clock {
    /// The last reading of this clock.
    now: Time,
    /// The monotonic time of that reading.
    at: Instant,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self {
            now: system(),
            at: Instant::now(),
        }
    }

    pub(crate) fn now(&mut self) -> Time {
        let at = Instant::now();
        self.now = (self.now + at.duration_since(self.at)).max(system());
        self.at = at;
        self.now
    }
}

fn system() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    Time::ZERO + since.unwrap_or_default()
}
