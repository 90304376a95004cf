//! [`StepDetector`]: detects that the system clock was set forward while the peer runs.
//!
//! The system clock gets ahead of the monotonic clock for two reasons: the machine was suspended,
//! or the clock was corrected, as when NTP first answers on a machine without a real-time clock.
//! Only the first is elapsed time. Linux's uptime includes suspension and so tells them apart. On
//! other systems every jump counts as elapsed time.

use std::time::{Duration, Instant};

use peerglass_core::Time;

/// Smaller jumps are left alone until they add up.
const MIN_STEP: Duration = Duration::from_secs(10);

/// Readings of three clocks at one moment.
#[derive(Debug)]
pub(crate) struct StepDetector {
    clock: Time,
    monotonic: Instant,
    /// The time since boot, including suspension. `None`: `/proc/uptime` is unavailable.
    uptime: Option<Duration>,
}

impl StepDetector {
    pub(crate) fn new(clock: Time) -> Self {
        Self {
            clock,
            monotonic: Instant::now(),
            uptime: uptime(),
        }
    }

    /// Returns how far the clock, now reading `clock`, was set forward since the last step.
    pub(crate) fn detect(&mut self, clock: Time) -> Option<Duration> {
        if clock.since(self.clock) < self.monotonic.elapsed() + MIN_STEP {
            return None;
        }
        let before = std::mem::replace(self, Self::new(clock));
        let elapsed = self.uptime?.checked_sub(before.uptime?)?;
        let step = clock.since(before.clock).saturating_sub(elapsed);
        (step >= MIN_STEP).then_some(step)
    }
}

fn uptime() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    Duration::try_from_secs_f64(text.split(' ').next()?.parse().ok()?).ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_jump_is_a_step_unless_the_uptime_has_jumped_too() {
        const DAY: Duration = Duration::from_secs(24 * 3600);
        let mut steps = StepDetector::new(Time::ZERO);
        assert_eq!(steps.detect(Time::ZERO), None);
        let step = steps.detect(Time::ZERO + DAY).unwrap();
        assert!(step > DAY / 2 && step <= DAY, "{step:?}");
        assert_eq!(steps.detect(Time::ZERO + DAY), None);

        // Suspended ever since the boot: the uptime was zero, and the monotonic clock stood still.
        steps.uptime = Some(Duration::ZERO);
        assert_eq!(steps.detect(Time::ZERO + DAY + uptime().unwrap()), None);
    }
}
