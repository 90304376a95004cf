//! [`RelayBudget`]: the maximum number of bytes that a node relays in a day.
//!
//! Any peer that knows a relay's address can use it, and peer ids cost nothing. The budget is
//! therefore one total, and not one per peer or per circuit.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// The period after which the count starts again.
const DAY: Duration = Duration::from_secs(24 * 3600);
/// Bytes per day unless the application sets another limit.
const DEFAULT_LIMIT: u64 = 10 << 30;

/// The maximum number of bytes that a node relays for others in 24 hours: 10 GiB by default.
///
/// When the budget is exhausted, open circuits are closed and new ones are refused until the 24
/// hours are over. Clones share one budget.
#[derive(Clone, Debug, Default)]
pub struct RelayBudget(watch::Sender<Period>);

#[derive(Clone, Copy, Debug)]
struct Period {
    limit: Option<u64>,
    used: u64,
    began: Instant,
}

impl Default for Period {
    fn default() -> Self {
        Self {
            limit: Some(DEFAULT_LIMIT),
            used: 0,
            began: Instant::now(),
        }
    }
}

impl Period {
    /// Returns this period, or a new one if it is over.
    fn current(self) -> Self {
        match self.began.elapsed() < DAY {
            true => self,
            false => Self {
                limit: self.limit,
                ..Self::default()
            },
        }
    }

    fn is_exhausted(self) -> bool {
        self.limit.is_some_and(|limit| self.used >= limit)
    }
}

impl RelayBudget {
    /// Returns the limit in bytes per day, or `None` if there is none.
    #[must_use]
    pub fn limit(&self) -> Option<u64> {
        self.0.borrow().limit
    }

    /// Sets the limit in bytes per day; `None` removes it. It takes effect at once.
    pub fn set_limit(&self, limit: Option<u64>) {
        self.change(|period| period.limit = limit);
    }

    /// Returns the bytes relayed in the current period, in both directions together.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.0.borrow().current().used
    }

    /// Returns whether the limit has been reached in the current period.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        self.0.borrow().current().is_exhausted()
    }

    /// Waits until the next time that the budget runs out.
    pub async fn runs_out(&self) {
        // This handle is a sender, so the channel cannot close.
        let _ = self.0.subscribe().changed().await;
    }

    pub(crate) fn spend(&self, bytes: usize) {
        self.change(|period| period.used += bytes as u64);
    }

    /// Applies `change`, and wakes [`Self::runs_out`] only if that exhausts the budget.
    fn change(&self, change: impl FnOnce(&mut Period)) {
        self.0.send_if_modified(|period| {
            *period = period.current();
            let was_exhausted = period.is_exhausted();
            change(period);
            period.is_exhausted() && !was_exhausted
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_exhausted_budget_is_renewed_after_a_day() {
        let budget = RelayBudget::default();
        budget.spend(usize::try_from(DEFAULT_LIMIT - 1).unwrap());
        assert!(!budget.is_exhausted());
        budget.spend(1);
        tokio::time::advance(DAY - Duration::from_secs(1)).await;
        assert!(budget.is_exhausted());
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!((budget.is_exhausted(), budget.used()), (false, 0));
        budget.set_limit(None);
        budget.spend(usize::try_from(DEFAULT_LIMIT).unwrap());
        assert!(!budget.is_exhausted());
    }
}
