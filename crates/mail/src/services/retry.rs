//! [`Retry`]: exponential backoff between the attempts of a request or call.

use core::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use peerglass_core::Rng;

/// A retry policy. The delay doubles after each attempt, and jitter adds up to as much again.
///
/// An attempt is repeated only if it has not run or is repeatable, and never after the other
/// peer's application has refused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    attempts: u32,
    delay: Duration,
    max_delay: Duration,
}

impl Default for Retry {
    /// Returns a policy of three attempts.
    fn default() -> Self {
        Self::new(3)
    }
}

impl Retry {
    /// Returns a policy with this maximum number of attempts, including the first.
    #[must_use]
    pub const fn new(attempts: u32) -> Self {
        Self {
            attempts,
            delay: Duration::from_millis(100),
            max_delay: Duration::from_secs(10),
        }
    }

    /// Sets the delay after the first attempt: 100 ms by default.
    #[must_use]
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Sets the maximum delay before jitter: 10 s by default. If a rate limit or an open circuit
    /// asks for a longer wait, the error is returned at once.
    #[must_use]
    pub const fn max_delay(mut self, max_delay: Duration) -> Self {
        self.max_delay = max_delay;
        self
    }

    /// Returns the delay of at least `wait` after `retries` earlier retries. `None`: give up.
    pub(super) fn next_delay(
        self,
        retries: u32,
        wait: Duration,
        rng: &mut Rng,
    ) -> Option<Duration> {
        if retries >= self.attempts.saturating_sub(1) || wait > self.max_delay {
            return None;
        }
        let backoff = ExponentialBuilder::new()
            .with_min_delay(self.delay.min(self.max_delay))
            .with_max_delay(self.max_delay)
            .without_max_times()
            .with_jitter()
            .with_jitter_seed(rng.bits());
        // The iterator is not kept, because it cannot be cloned. 128 doublings reach any maximum.
        let delay = backoff.build().nth(retries.min(128) as usize)?;
        Some(delay.max(wait))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn delays_double_up_to_the_maximum_with_jitter_from_the_seed() {
        let retry = Retry::new(6).delay(SECOND).max_delay(SECOND * 5);
        let delays = |seed| {
            let mut rng = Rng::new(seed);
            let delays = (0..).map_while(|retries| retry.next_delay(retries, SECOND / 2, &mut rng));
            delays.collect::<Vec<_>>()
        };
        assert_eq!(delays(1).len(), 5);
        for (delay, base) in delays(1).into_iter().zip([1, 2, 4, 5, 5]) {
            assert!((SECOND * base..=SECOND * base * 2).contains(&delay));
        }
        assert_eq!(delays(1), delays(1));
        assert_ne!(delays(1), delays(2));
    }

    #[test]
    fn the_maximum_applies_to_the_first_delay_too() {
        let retry = Retry::new(2).delay(SECOND * 60).max_delay(SECOND);
        let delay = retry.next_delay(0, Duration::ZERO, &mut Rng::new(1));
        assert!(delay.unwrap() <= SECOND * 2);
    }

    #[test]
    fn a_required_wait_is_kept_unless_it_exceeds_the_maximum() {
        let delay = |wait| Retry::default().next_delay(0, wait, &mut Rng::new(1));
        assert_eq!(delay(SECOND * 10), Some(SECOND * 10));
        assert_eq!(delay(SECOND * 11), None);
    }
}
