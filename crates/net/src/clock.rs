//! A monotonic clock that reports Unix time.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use peerglass_core::Time;

/// Follows the system's clock forwards, also over a night in which the machine slept. When that
/// clock is set back, this one goes on as before: timers would stand still otherwise.
#[derive(Debug)]
pub(crate) struct Clock {
    now: Time,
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
