//! Parameter validation: one function per kind of value, so that all models reject the same input
//! with the same message.

use core::time::Duration;

use crate::SetupError;

/// The maximum delay in any model: one year. Signals from Voyager 1 take a day, and sums of a few
/// years stay far below `Time::MAX`.
pub const LONGEST: Duration = Duration::from_secs(365 * 24 * 3600);

/// Rejects values outside the range from 0 to 1.
pub(crate) fn probability(what: &'static str, value: f64) -> Result<(), SetupError> {
    if (0.0..=1.0).contains(&value) {
        Ok(())
    } else {
        Err(SetupError::Probability { what, value })
    }
}

/// Rejects delays longer than [`LONGEST`].
pub(crate) fn delay(what: &'static str, value: Duration) -> Result<(), SetupError> {
    if value <= LONGEST {
        Ok(())
    } else {
        Err(SetupError::Delay {
            what,
            value,
            most: LONGEST,
        })
    }
}

/// Rejects delays of zero and those longer than [`LONGEST`].
pub(crate) fn positive_delay(what: &'static str, value: Duration) -> Result<(), SetupError> {
    if value.is_zero() {
        Err(SetupError::NoDelay {
            what,
            most: LONGEST,
        })
    } else {
        delay(what, value)
    }
}

/// Rejects negative and infinite values, and NaN.
pub(crate) fn spread(what: &'static str, value: f64) -> Result<(), SetupError> {
    if value.is_finite() && value >= 0.0 {
        Ok(())
    } else {
        Err(SetupError::Spread { what, value })
    }
}

/// Rejects values outside `least..=most`, and NaN.
pub(crate) fn range(
    what: &'static str,
    value: f64,
    least: f64,
    most: f64,
) -> Result<(), SetupError> {
    if (least..=most).contains(&value) {
        Ok(())
    } else {
        Err(SetupError::Range {
            what,
            value,
            least,
            most,
        })
    }
}
