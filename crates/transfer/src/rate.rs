//! [`RateEstimator`]: estimates the delivery rate of a source.
//!
//! Bytes over elapsed time equals the rate only while the source is the bottleneck. With a few
//! small blocks in flight, the round trip dominates, and every distant source would appear slow.
//! The estimate therefore counts only the time in which the source was sending to us. If a want was
//! already queued at the source when the previous block arrived, the gap between the two arrivals
//! is the transfer time alone. This is packet-train dispersion (Jacobson, *pathchar*, 1997). BBR's
//! delivery rate samples likewise exclude application-limited periods.
//!
//! ```text
//!   asked    a b c d              e f
//!   arrived          a  b  c  d         e  f
//!   counted            ▬▬ ▬▬ ▬▬           ▬▬      the round trips before a and e do not count
//! ```
//!
//! A single block yields no sample, unless it is large and either is the first block or took much
//! longer than the fastest response.

use core::time::Duration;

use peerglass_core::Time;
use peerglass_core::protocol::PROGRESS_INTERVAL;

/// The minimum number of bytes in a sample.
const MIN_SAMPLE_BYTES: u64 = 64 << 10;
/// The minimum duration of the first sample, so that a burst from a socket buffer is not mistaken
/// for the rate.
const MIN_FIRST_SAMPLE: Duration = Duration::from_millis(10);
/// The minimum duration of later samples.
const MIN_SAMPLE: Duration = Duration::from_millis(100);
/// The minimum size of a block that yields a sample on its own.
const LARGE_BLOCK: u32 = 64 << 10;

#[derive(Clone, Debug, Default)]
pub(crate) struct RateEstimator {
    /// The smoothed rate in bytes per second, from the first sample on.
    rate: Option<u64>,
    /// A provisional rate from a large first block. It includes the round trip, so it is too low,
    /// and the first sample replaces it.
    provisional: Option<u64>,
    /// The bytes counted towards the next sample.
    bytes: u64,
    /// The time that the source spent sending `bytes`.
    busy: Duration,
    /// The arrival time of the latest block.
    latest: Time,
    /// The arrival time of the first block in the latest train.
    train: Time,
}

impl RateEstimator {
    /// Returns the rate in bytes per second, once there is enough data.
    pub(crate) fn rate(&self) -> Option<u64> {
        self.rate.or(self.provisional)
    }

    /// Returns whether the rate comes from a sample, as opposed to the provisional estimate.
    pub(crate) fn is_measured(&self) -> bool {
        self.rate.is_some()
    }

    /// Handles a block that was requested at `asked`. `base` is the fastest response time so far.
    pub(crate) fn delivered(&mut self, size: u32, asked: Time, base: Option<Duration>, now: Time) {
        let reached = asked + base.unwrap_or_default();
        let queued = reached <= self.latest;
        let before = core::mem::replace(&mut self.latest, now);
        if queued {
            // Blocks that arrive together with the first of a train fall within its round trip.
            if now > self.train {
                self.count(size, now.since(before));
            }
            return;
        }
        self.train = now;
        let over = now.since(reached);
        match base {
            Some(base) if size >= LARGE_BLOCK && over > base => self.count(size, over),
            None if size >= LARGE_BLOCK => {
                self.provisional = Some(per_second(u64::from(size), over))
            }
            _ => {}
        }
    }

    fn count(&mut self, size: u32, busy: Duration) {
        self.bytes += u64::from(size);
        self.busy += busy;
        if self.bytes < MIN_SAMPLE_BYTES
            || self.busy
                < if self.rate.is_some() {
                    MIN_SAMPLE
                } else {
                    MIN_FIRST_SAMPLE
                }
        {
            return;
        }
        let rate = per_second(self.bytes, self.busy);
        self.rate = Some(self.rate.map_or(rate, |old| old / 2 + rate / 2).max(1));
        (self.bytes, self.busy) = (0, Duration::ZERO);
    }
}

/// The block that is arriving from a source.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Partial {
    /// The time of the last progress report, when `bytes` had been received.
    pub(crate) at: Time,
    pub(crate) bytes: u64,
    /// The rate in bytes per second, smoothed over the last few reports.
    pub(crate) rate: u64,
    /// Whether the rate has just grown by a quarter, as it does in the transport's slow start.
    pub(crate) is_rising: bool,
}

impl Partial {
    /// Returns the state after a report of `bytes`.
    pub(crate) fn after(before: Option<Self>, bytes: u64, now: Time) -> Self {
        let rate = match before.filter(|before| before.bytes <= bytes) {
            Some(it) => {
                (it.rate + per_second(bytes - it.bytes, now.since(it.at).max(MIN_FIRST_SAMPLE))) / 2
            }
            None => per_second(bytes, PROGRESS_INTERVAL),
        };
        Self {
            at: now,
            bytes,
            rate,
            is_rising: before.is_none_or(|it| rate > it.rate + it.rate / 4),
        }
    }
}

pub(crate) fn per_second(bytes: u64, busy: Duration) -> u64 {
    u64::try_from(u128::from(bytes) * 1_000_000_000 / busy.as_nanos().max(1))
        .unwrap_or(u64::MAX)
        .max(1)
}

/// Returns the transfer time of `bytes` at `rate` bytes per second. It is capped at one day, so
/// that small sums cannot overflow.
pub(crate) fn transfer_time(bytes: u64, rate: u64) -> Duration {
    let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(rate.max(1));
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)).min(Duration::from_secs(86_400))
}

/// Returns whether an upload that takes `time` has over twice the rate of one that takes `other`.
pub(crate) fn is_much_faster(time: Option<Duration>, other: Option<Duration>) -> bool {
    time.is_some_and(|it| Some(2 * it) < other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Measures a source of `rate` bytes per second with stop-and-wait bursts of `depth` blocks.
    fn in_bursts(rate: u64, latency: Duration, size: u32, depth: u32) -> Option<u64> {
        let mut estimator = RateEstimator::default();
        let mut now = Time::from_secs(1);
        let mut base = None;
        for _ in 0..1000 {
            let asked = now;
            now += latency;
            for _ in 0..depth {
                now += transfer_time(u64::from(size), rate);
                estimator.delivered(size, asked, base, now);
                let took = now.since(asked);
                base = Some(base.map_or(took, |base: Duration| base.min(took)));
            }
        }
        estimator.rate()
    }

    #[test]
    fn the_rate_excludes_the_round_trip() {
        let rate = in_bursts(2_500_000, Duration::from_millis(200), 5000, 8).unwrap();
        assert!(rate.abs_diff(2_500_000) < 50_000, "{rate}");
    }

    #[test]
    fn small_blocks_one_at_a_time_measure_no_rate() {
        assert_eq!(
            in_bursts(2_500_000, Duration::from_millis(200), 5000, 1),
            None
        );
    }

    #[test]
    fn large_blocks_one_at_a_time_show_that_a_source_became_slow() {
        let mut estimator = RateEstimator::default();
        let mut now = Time::from_secs(1);
        let base = Some(Duration::from_millis(110));
        for _ in 0..5 {
            let asked = now;
            now += Duration::from_secs(10);
            estimator.delivered(1 << 20, asked, base, now);
        }
        let rate = estimator.rate().unwrap();
        assert!(rate.abs_diff((1 << 20) / 10) < 2000, "{rate}");
    }

    proptest! {
        /// With several wants in flight, the estimate matches the rate at any latency and size.
        #[test]
        fn a_train_measures_the_rate(rate in 100_000u64..1_000_000_000, ms in 0u64..500, size in 1000u32..2_000_000, depth in 2u32..64) {
            let measured = in_bursts(rate, Duration::from_millis(ms), size, depth);
            if let Some(measured) = measured {
                prop_assert!(measured.abs_diff(rate) <= rate / 50, "{measured}");
            }
        }
    }
}
