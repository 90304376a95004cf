//! Exponential backoff, for code that counts its failed attempts.

use core::time::Duration;

/// Returns `first` doubled `doublings` times, but at most `longest`.
/// The factor saturates at `u32::MAX`.
pub fn delay(first: Duration, doublings: u32, longest: Duration) -> Duration {
    let factor = 2_u32.saturating_pow(doublings);
    first.saturating_mul(factor).min(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_and_then_stays_at_the_longest() {
        let [first, longest] = [3, 20].map(Duration::from_secs);
        let delays = [0, 1, 2, 3, u32::MAX].map(|n| delay(first, n, longest).as_secs());
        assert_eq!(delays, [3, 6, 12, 20, 20]);
    }
}
