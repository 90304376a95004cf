//! [`Clock`]: the timestamps of packets.
//!
//! Packets carry Unix time in milliseconds, and are accepted within two minutes of the receiver's
//! clock. The window bounds how long a recorded packet can be replayed. Timers do not use this
//! clock, so setting it disturbs none of them.

use core::time::Duration;

use peerglass_core::Time;

/// The largest accepted difference between a timestamp and the clock, in milliseconds.
pub(crate) const WINDOW: u64 = 120_000;

/// The maximum lead of timestamps over the clock during a burst of packets, in milliseconds.
const MAX_LEAD: u64 = 30_000;

/// Unix time, as an offset from the driver's clock.
#[derive(Default)]
pub(crate) struct Clock {
    /// Unix time minus the driver's time, in milliseconds.
    offset: i64,
    /// The timestamp of the latest packet that this peer created, in Unix milliseconds.
    last_timestamp: u64,
}

impl Clock {
    pub(crate) fn set(&mut self, now: Time, unix: Time) {
        self.offset = unix_millis(unix).wrapping_sub(unix_millis(now)) as i64;
    }

    /// Returns Unix time in milliseconds.
    pub(crate) fn read(&self, now: Time) -> u64 {
        unix_millis(now).saturating_add_signed(self.offset)
    }

    /// Returns a unique timestamp for a new packet. Receivers would treat two equal texts with the
    /// same timestamp as duplicates.
    pub(crate) fn next_timestamp(&mut self, now: Time) -> u64 {
        let time = self.read(now);
        let is_taken = (time..time + MAX_LEAD).contains(&self.last_timestamp);
        self.last_timestamp = if is_taken {
            self.last_timestamp + 1
        } else {
            time
        };
        self.last_timestamp
    }

    /// Returns whether `timestamp`, in Unix milliseconds, is within `WINDOW` of this clock.
    pub(crate) fn is_current(&self, timestamp: u64, now: Time) -> bool {
        timestamp.abs_diff(self.read(now)) <= WINDOW
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    unix_millis(Time::ZERO + duration)
}

fn unix_millis(time: Time) -> u64 {
    time.as_nanos() / 1_000_000
}
