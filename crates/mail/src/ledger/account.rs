//! [`Account`]: one token bucket, and the credit beside it.

use core::time::Duration;

use peerglass_core::Time;

use super::allowance::Limit;

/// The balance of one resource for a peer, or for all untrusted peers together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Balance {
    /// The units that are missing from the bucket.
    pub(super) used: u64,
    /// The units from tickets, grants and rewards, which do not refill.
    pub(super) extra: u64,
}

/// A balance in memory, and its lower bound on disk.
#[derive(Clone, Debug)]
pub(super) struct Account {
    pub(super) row: u64,
    pub(super) balance: Balance,
    /// The balance that a restart would restore. It never exceeds `balance` when a handler returns.
    pub(super) stored: Balance,
    /// The time up to which the bucket is refilled.
    pub(super) refilled: Time,
    /// The fraction of a unit that is refilled, multiplied by the period.
    pub(super) fraction: u64,
}

impl Account {
    pub(super) const fn new(row: u64, balance: Balance, now: Time) -> Self {
        Self {
            row,
            balance,
            stored: balance,
            refilled: now,
            fraction: 0,
        }
    }

    /// Adds what has refilled until `now`, and returns the units in the bucket.
    pub(super) fn refill(&mut self, limit: Limit, period: u64, now: Time) -> u64 {
        let elapsed = now.since(self.refilled).as_nanos();
        let gained = elapsed * u128::from(limit.refill) + u128::from(self.fraction);
        let units = u64::try_from(gained / u128::from(period)).unwrap_or(u64::MAX);
        self.balance.used = self.balance.used.min(limit.burst).saturating_sub(units);
        self.fraction = match self.balance.used {
            0 => 0,
            _ => (gained % u128::from(period)) as u64,
        };
        self.refilled = self.refilled.max(now);
        limit.burst - self.balance.used
    }

    /// Returns the time until a bucket that was just refilled holds `units`, or `None` if it never
    /// will.
    pub(super) fn time_until(&self, units: u64, limit: Limit, period: u64) -> Option<Duration> {
        if units > limit.burst || limit.refill == 0 {
            return None;
        }
        let missing = units.saturating_sub(limit.burst - self.balance.used);
        let missing = u128::from(missing) * u128::from(period);
        let missing = missing.saturating_sub(self.fraction.into());
        let nanos = u64::try_from(missing.div_ceil(limit.refill.into()));
        nanos.ok().map(Duration::from_nanos)
    }

    /// Returns whether a restart would give back something that was charged.
    pub(super) fn is_overdrawn(&self) -> bool {
        self.balance.used > self.stored.used || self.balance.extra < self.stored.extra
    }

    /// Returns the balance that would remain after spending another sixteenth of the bucket and of
    /// the extra credit. Storing this bound avoids a write for each charge.
    pub(super) fn reserved(&self, limit: Limit) -> Balance {
        let Balance { used, extra } = self.balance;
        Balance {
            used: used.saturating_add(limit.burst / 16).min(limit.burst),
            extra: extra - extra / 16,
        }
    }
}
