//! [`Allowance`]: the parameters of a token bucket.

use core::time::Duration;

use peerglass_core::Time;

use crate::keys::PublicKey;

/// The amount of a resource that each contact may use, and that all untrusted peers may use
/// together. Those are the unknown peers, and the contacts for which neither the application nor a
/// group vouches.
///
/// It is a token bucket: it starts full, holds at most `burst` units, and refills at a constant
/// rate while the peer runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(alias = "quota", alias = "rate limit")]
pub struct Allowance {
    pub(super) contacts: Limit,
    /// `None`: the same as for one contact.
    pub(super) strangers: Option<Limit>,
    /// The period of both refills, in nanoseconds. Never zero.
    pub(super) period: u64,
}

/// The capacity of a bucket, and what it gains in one period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limit {
    pub(super) burst: u64,
    pub(super) refill: u64,
}

impl Allowance {
    /// Creates an allowance of `burst` units that does not refill. With zero, a peer can use only
    /// what tickets and grants give it.
    #[must_use]
    pub const fn new(burst: u64) -> Self {
        Self {
            contacts: Limit { burst, refill: 0 },
            strangers: None,
            period: 1_000_000_000,
        }
    }

    /// Refills by `amount` units in each period `per`, continuously. A period of zero counts as one
    /// nanosecond.
    #[must_use]
    pub fn refill(mut self, amount: u64, per: Duration) -> Self {
        self.contacts.refill = amount;
        self.period = (Time::ZERO + per).as_nanos().max(1);
        self
    }

    /// Gives the pool that all untrusted peers share a size of its own, and a refill for each
    /// period of [`refill`](Self::refill). By default the pool is like the allowance of one
    /// contact.
    #[must_use]
    pub const fn strangers(mut self, burst: u64, refill: u64) -> Self {
        self.strangers = Some(Limit { burst, refill });
        self
    }

    /// Returns the bucket of a contact, or for `None` that of the pool.
    pub(super) fn limit(&self, owner: Option<PublicKey>) -> Limit {
        let pool = self.strangers.filter(|_| owner.is_none());
        pool.unwrap_or(self.contacts)
    }

    pub(super) fn to_numbers(self) -> [u64; 5] {
        let each = self.contacts;
        let pool = self.limit(None);
        [
            self.period,
            each.burst,
            each.refill,
            pool.burst,
            pool.refill,
        ]
    }

    pub(super) fn from_numbers([period, burst, refill, pool, pool_refill]: [u64; 5]) -> Self {
        let each = Self::new(burst).refill(refill, Duration::from_nanos(period));
        each.strangers(pool, pool_refill)
    }
}
