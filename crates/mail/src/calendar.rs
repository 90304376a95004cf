//! [`Calendar`]: the time scale of everything that is saved with a date.
//!
//! The driver's clock never goes back while a peer runs, but it may show an earlier time after a
//! restart: it was fast and has been corrected, or the machine booted without a real-time clock.
//! Saved dates would then lie in the future. Keys would not expire, and the id of a new message
//! would look older than every key and be forgotten at once.
//!
//! So the calendar resumes where it stopped, and runs ahead of the clock by an offset. When the
//! clock overtakes the calendar again, the earlier reading was the wrong one, and the offset is
//! dropped.

use core::time::Duration;

use peerglass_core::wire::{FieldReader, WireError, put_varint_field};
use peerglass_core::{Saved, Time};

/// A time that never goes back, across restarts too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Calendar {
    /// The latest date that was read.
    latest: Time,
    /// The offset by which the calendar is ahead of the clock.
    offset: Duration,
}

impl Calendar {
    pub(crate) const ROW: &'static str = "calendar";

    /// Restores the calendar. `earliest` is a date that is known to have passed.
    pub(crate) fn restore(saved: &Saved, earliest: Time) -> Self {
        let row = saved.get(Self::ROW).unwrap_or_default();
        let mut calendar = Self::decode(row).unwrap_or_default();
        calendar.latest = calendar.latest.max(earliest);
        calendar
    }

    /// Returns the date at which the driver's clock shows `clock`.
    pub(crate) fn read(&mut self, clock: Time) -> Time {
        self.offset = if clock >= self.latest {
            Duration::ZERO
        } else {
            self.offset.max(self.latest.since(clock))
        };
        self.latest = clock + self.offset;
        self.latest
    }

    pub(crate) fn save(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, self.latest.as_nanos());
        put_varint_field(&mut out, 2, (Time::ZERO + self.offset).as_nanos());
        out
    }

    fn decode(row: &[u8]) -> Result<Self, WireError> {
        let mut calendar = Self::default();
        let mut fields = FieldReader::new(row);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => calendar.latest = Time::from_nanos(value.varint()?),
                2 => calendar.offset = Duration::from_nanos(value.varint()?),
                _ => {}
            }
        }
        Ok(calendar)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_stay_monotonic_when_the_clock_is_set_back_and_corrected() {
        let mut calendar = Calendar::default();
        let dates = [1_000, 10, 15, 215, 2_000, 2_001].map(|clock| {
            calendar = Calendar::decode(&calendar.save()).unwrap();
            calendar.read(Time::from_secs(clock)).as_secs()
        });
        assert_eq!(dates, [1_000, 1_000, 1_005, 1_205, 2_000, 2_001]);
    }
}
