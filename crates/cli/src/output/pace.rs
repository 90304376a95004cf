//! [`Pace`]: the rate and the remaining time beside a progress bar of bytes.
//!
//! indicatif's own estimates count from the start of the bar. They would count the bytes that a
//! resumed download already has as newly received, and extrapolate from a root block of a few
//! hundred bytes.

use std::collections::VecDeque;
use std::fmt::Write;
use std::time::{Duration, Instant};

use indicatif::style::ProgressTracker;
use indicatif::{HumanBytes, HumanDuration, ProgressState, ProgressStyle};

/// Bytes reported this soon after the first one may have been on disk already.
const WARM_UP: Duration = Duration::from_secs(1);
/// The rate is the mean of this many samples of progress, if they span at least [`WARM_UP`].
const MAX_SAMPLES: usize = 64;
/// The minimum time between two samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// No rate is shown after this long without progress, or after three mean intervals if that is
/// longer.
const STALL: Duration = Duration::from_secs(5);

/// Returns the style for `template`, in which `{pace}` is the rate and the remaining time.
pub(crate) fn style(template: &str) -> ProgressStyle {
    let style = ProgressStyle::with_template(template);
    let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
    style.with_key("pace", Pace::default())
}

#[derive(Clone, Default)]
struct Pace {
    /// The time at which progress was first reported.
    began: Option<Instant>,
    /// The latest positions, each with the time at which it was reached.
    samples: VecDeque<(Instant, u64)>,
}

impl Pace {
    fn add_sample(&mut self, done: u64, now: Instant) {
        let last = self.samples.back().copied();
        if done <= last.map_or(0, |(_, before)| before) {
            return;
        }
        if now < *self.began.get_or_insert(now) + WARM_UP {
            self.samples.clear();
        } else if last.is_some_and(|(at, _)| now < at + SAMPLE_INTERVAL) {
            return;
        } else if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back((now, done));
    }

    fn text(&self, total: u64, now: Instant) -> String {
        let (Some(first), Some(last)) = (self.samples.front(), self.samples.back()) else {
            return String::new();
        };
        let span = last.0 - first.0;
        let idle = now.saturating_duration_since(last.0);
        if idle > STALL.max(3 * span / self.samples.len() as u32) {
            return format!("no new block for {} s", idle.as_secs());
        }
        if span < WARM_UP {
            return String::new();
        }
        let rate = (last.1 - first.1) as f64 / span.as_secs_f64();
        let left = Duration::try_from_secs_f64(total.saturating_sub(last.1) as f64 / rate);
        let left = left.ok().filter(|it| !it.is_zero());
        let left = left.map_or_else(String::new, |it| format!(" {:#}", HumanDuration(it)));
        format!("{}/s{left}", HumanBytes(rate as u64))
    }
}

impl ProgressTracker for Pace {
    fn clone_box(&self) -> Box<dyn ProgressTracker> {
        Box::new(self.clone())
    }

    fn tick(&mut self, state: &ProgressState, now: Instant) {
        self.add_sample(state.pos(), now);
    }

    fn reset(&mut self, _: &ProgressState, _: Instant) {
        *self = Self::default();
    }

    fn write(&self, state: &ProgressState, out: &mut dyn Write) {
        let _ = out.write_str(&self.text(state.len().unwrap_or(0), Instant::now()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resumed_download_shows_the_rate_of_new_bytes_and_then_its_stall() {
        let mut pace = Pace::default();
        let began = Instant::now();
        let mut after = |millis: u64, done: u64| {
            let now = began + Duration::from_millis(millis);
            pace.add_sample(done, now);
            pace.text(20 << 20, now)
        };
        assert_eq!(after(100, 409), "");
        assert_eq!(after(300, 8 << 20), "");
        assert_eq!(after(2300, 9 << 20), "512.00 KiB/s 22s");
        assert_eq!(after(9300, 9 << 20), "no new block for 7 s");
    }
}
