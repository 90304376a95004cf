//! [`RateLimit`]: the rate at which iPhones show one user's posts.
//!
//! The iOS app has a token bucket for each author: 5 posts at once, then one a second. It drops the
//! others permanently: the mesh's history sync counts them as received, and does not fetch them
//! again.

use std::time::{Duration, Instant};

/// The burst size in posts: one less than the iOS app accepts, to allow for jitter.
pub(super) const BURST: u32 = 4;
const INTERVAL: Duration = Duration::from_secs(1);

/// A token bucket.
#[derive(Default)]
pub(super) struct RateLimit {
    /// The time at which the bucket is full again. `None`: it has never been used.
    full: Option<Instant>,
}

impl RateLimit {
    /// Returns whether a post may be sent now, and counts it if so.
    pub(super) fn admit(&mut self, now: Instant) -> bool {
        let full = self.full.map_or(now, |full| full.max(now)) + INTERVAL;
        let is_admitted = full <= now + BURST * INTERVAL;
        if is_admitted {
            self.full = Some(full);
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admitted_posts_stay_within_the_ios_rate_limit() {
        let mut rate_limit = RateLimit::default();
        let start = Instant::now();
        // Milliseconds, with a pause in which the bucket must not fill beyond its size.
        let attempts = (0..=10_000).chain(60_000..=70_000).step_by(10);
        let sent = attempts.filter(|&at| rate_limit.admit(start + Duration::from_millis(at)));
        let mut tokens = 5000;
        let mut last = 0;
        let mut count = 0;
        for at in sent {
            // Each post arrives as late as possible if it is first, and at once otherwise.
            let arrival = if at % 60_000 < 900 { at + 900 } else { at };
            tokens = (tokens + arrival - last).min(5000);
            assert!(tokens >= 1000, "the post at {at} ms is dropped");
            (tokens, last, count) = (tokens - 1000, arrival, count + 1);
        }
        assert_eq!(count, 14 + 13);
    }
}
