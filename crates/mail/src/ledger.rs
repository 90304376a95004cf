//! [`Ledger`]: the allowances and balances of all resources.
//!
//! The disk holds a lower bound of each balance, and no times. So a restart can lose credit but
//! never adds any, whatever the clock shows then.
//!
//! ```text
//!   in memory   ████████████████████░░░░░░     a charge lowers it, time raises it
//!   on disk     ███████████████░░░░░░░░░░░     lowered when a charge would pass it,
//!                                              raised at each checkpoint
//! ```
//!
//! For forwarded bytes and calls the bound is lowered further than needed, by a sixteenth of the
//! bucket. A peer that keeps to its rate then causes no write between checkpoints, and one that
//! empties its bucket causes sixteen.
//!
//! An *allowance* sets the size and the refill rate of a resource's token buckets. Each trusted
//! contact has a bucket, and all untrusted peers share one, the *pool*. *Extra* credit does not
//! refill. It comes from grants, access tickets (signed grants) and rewards for work.

mod account;
pub(crate) mod allowance;
pub(crate) mod rows;

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Protocol, Saved, Time};

use self::account::{Account, Balance};
use self::allowance::Allowance;
use self::rows::Row;
use crate::keys::PublicKey;
use crate::sample::Sample;

/// The resource of bytes that a gateway forwards.
pub const FORWARDED: &str = "forwarded";
/// The resource of bytes that a peer accepts for store and forward.
pub const HELD: &str = "held";
/// The resource of calls to a peer's services.
pub const CALLS: &str = "calls";

const ALLOWANCE_ROW: &str = "allowance";
const ACCOUNT_ROW: &str = "account";

/// The peer that is charged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Payer {
    pub(crate) key: PublicKey,
    pub(crate) is_untrusted: bool,
}

impl Payer {
    /// Returns the owner of the bucket that it draws from.
    fn bucket(self) -> Option<PublicKey> {
        (!self.is_untrusted).then_some(self.key)
    }
}

/// The allowances and balances of all resources. Only the application adds resources, and only
/// contacts and holders of tickets have accounts of their own, so peers cannot fill it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    resources: BTreeMap<String, Resource>,
    /// The number of the next row, of either kind.
    next_row: u64,
}

#[derive(Clone, Debug, Default)]
struct Resource {
    /// `None`: the resource is free.
    allowance: Option<Allowance>,
    /// The row of the allowance, if it is stored.
    row: Option<u64>,
    /// By owner. `None` is the bucket that untrusted peers share.
    accounts: BTreeMap<Option<PublicKey>, Account>,
    /// The total units charged, for metrics.
    charged: u64,
    refusals: u64,
}

impl Ledger {
    pub(crate) fn restore(saved: &Saved, now: Time) -> Self {
        let mut ledger = Self::default();
        for (number, row) in saved.row(ALLOWANCE_ROW) {
            ledger.next_row = number + 1;
            if let Some(row) = Row::decode(row) {
                let resource = ledger.resources.entry(row.name.to_owned()).or_default();
                resource.allowance = Some(Allowance::from_numbers(row.numbers));
                resource.row = Some(number);
            }
        }
        for (number, row) in saved.row(ACCOUNT_ROW) {
            ledger.next_row = ledger.next_row.max(number + 1);
            if let Some(row) = Row::decode(row) {
                let [used, extra] = row.numbers;
                let account = Account::new(number, Balance { used, extra }, now);
                let resource = ledger.resources.entry(row.name.to_owned()).or_default();
                resource.accounts.insert(row.key, account);
            }
        }
        ledger
    }

    /// Replaces the allowance of a resource. What was used stays used.
    pub(crate) fn set_allowance<P: Protocol>(
        &mut self,
        name: &str,
        allowance: Option<Allowance>,
        is_stored: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let resource = self.resources.entry(name.to_owned()).or_default();
        if resource.allowance != allowance {
            resource.refill(cx.now());
            resource.allowance = allowance;
            // Fractions are relative to the period.
            let accounts = resource.accounts.values_mut();
            accounts.for_each(|account| account.fraction = 0);
        }
        if let Some(allowance) = allowance.filter(|_| is_stored) {
            let number = *resource.row.get_or_insert(self.next_row);
            self.next_row += 1;
            let row = Row::of(allowance.to_numbers());
            cx.save((ALLOWANCE_ROW, number), Row { name, ..row }.encode());
        } else if let Some(number) = resource.row.take() {
            cx.unsave((ALLOWANCE_ROW, number));
        }
    }

    pub(crate) fn allowance(&self, name: &str) -> Option<Allowance> {
        self.resources.get(name)?.allowance
    }

    /// Returns what `payer` can be charged now. `None`: the resource is free.
    pub(crate) fn available(&mut self, payer: Payer, name: &str, now: Time) -> Option<u64> {
        let (level, extra) = self.resources.get_mut(name)?.funds(payer, now)?;
        Some(level.saturating_add(extra))
    }

    /// Takes `amount` from the bucket, and the rest from the extra credit; or takes nothing, and
    /// returns the time until it would succeed, which is `None` for never.
    pub(crate) fn charge<P: Protocol>(
        &mut self,
        payer: Payer,
        name: &str,
        amount: u64,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), Option<Duration>> {
        let Some(resource) = self.resources.get_mut(name) else {
            return Ok(());
        };
        let Some((level, extra)) = resource.funds(payer, cx.now()) else {
            return Ok(());
        };
        if amount > level.saturating_add(extra) {
            resource.refusals += 1;
            return Err(resource.time_until(payer, amount - extra));
        }
        resource.charged = resource.charged.saturating_add(amount);
        let from_bucket = amount.min(level);
        self.account(name, payer.bucket(), cx.now()).balance.used += from_bucket;
        if amount > from_bucket {
            self.account(name, Some(payer.key), cx.now()).balance.extra -= amount - from_bucket;
            self.lower_stored_bound(name, Some(payer.key), cx);
        }
        self.lower_stored_bound(name, payer.bucket(), cx);
        Ok(())
    }

    /// Lowers the stored bound of an account, if a charge has passed it.
    fn lower_stored_bound<P: Protocol>(
        &mut self,
        name: &str,
        owner: Option<PublicKey>,
        cx: &mut Cx<'_, P>,
    ) {
        let allowance = self.allowance(name);
        let ahead = allowance.filter(|_| matches!(name, FORWARDED | CALLS));
        let account = self.account(name, owner, cx.now());
        if account.is_overdrawn() {
            let reserved = |allowance: Allowance| account.reserved(allowance.limit(owner));
            let bound = ahead.map_or(account.balance, reserved);
            store(name, owner, account, bound, cx);
        }
    }

    /// Adds extra credit, durably.
    pub(crate) fn grant<P: Protocol>(
        &mut self,
        peer: PublicKey,
        name: &str,
        amount: u64,
        cx: &mut Cx<'_, P>,
    ) {
        let account = self.account(name, Some(peer), cx.now());
        account.balance.extra = account.balance.extra.saturating_add(amount);
        store(name, Some(peer), account, account.balance, cx);
    }

    /// Adds extra credit for a contact's work, up to the size of its bucket. The next checkpoint
    /// stores it.
    pub(crate) fn reward(&mut self, peer: PublicKey, name: &str, amount: u64, now: Time) {
        if let Some(allowance) = self.allowance(name) {
            let extra = &mut self.account(name, Some(peer), now).balance.extra;
            let room = allowance.contacts.burst.saturating_sub(*extra);
            *extra += amount.min(room);
        }
    }

    /// Stores the balances that have changed, and forgets the accounts with a full bucket and no
    /// extra credit.
    pub(crate) fn checkpoint<P: Protocol>(&mut self, cx: &mut Cx<'_, P>) {
        for (name, resource) in &mut self.resources {
            resource.refill(cx.now());
            resource.accounts.retain(|owner, account| {
                if account.balance != account.stored {
                    store(name, *owner, account, account.balance, cx);
                }
                account.balance != Balance::default()
            });
        }
    }

    /// Excludes a forward clock step from the refill time.
    pub(crate) fn skip(&mut self, step: Duration) {
        for resource in self.resources.values_mut() {
            let accounts = resource.accounts.values_mut();
            accounts.for_each(|account| account.refilled += step);
        }
    }

    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {
        let limited = self.resources.iter();
        for (name, resource) in limited.filter(|(_, resource)| resource.allowance.is_some()) {
            let counter = |metric, help, value: u64| {
                Sample::counter(metric, help, value as f64).with("resource", name.clone())
            };
            let charged = resource.charged;
            let refusals = resource.refusals;
            samples.extend([
                counter("credits_charged", "Units charged to peers", charged),
                counter("credits_refused", "Charges refused", refusals),
            ]);
        }
    }

    fn account(&mut self, name: &str, owner: Option<PublicKey>, now: Time) -> &mut Account {
        let resource = self.resources.entry(name.to_owned()).or_default();
        resource.accounts.entry(owner).or_insert_with(|| {
            self.next_row += 1;
            Account::new(self.next_row - 1, Balance::default(), now)
        })
    }
}

impl Resource {
    /// Returns the units in the payer's bucket, and its extra credit. `None`: the resource is free.
    fn funds(&mut self, payer: Payer, now: Time) -> Option<(u64, u64)> {
        let allowance = self.allowance?;
        let limit = allowance.limit(payer.bucket());
        let bucket = self.accounts.get_mut(&payer.bucket());
        let level = bucket.map_or(limit.burst, |it| it.refill(limit, allowance.period, now));
        let own = self.accounts.get(&Some(payer.key));
        Some((level, own.map_or(0, |account| account.balance.extra)))
    }

    fn time_until(&self, payer: Payer, units: u64) -> Option<Duration> {
        let allowance = self.allowance?;
        // Without an account the bucket is full, and will never hold more.
        let bucket = self.accounts.get(&payer.bucket())?;
        bucket.time_until(units, allowance.limit(payer.bucket()), allowance.period)
    }

    fn refill(&mut self, now: Time) {
        for (owner, account) in &mut self.accounts {
            if let Some(allowance) = self.allowance {
                account.refill(allowance.limit(*owner), allowance.period, now);
            } else {
                account.refilled = now;
            }
        }
    }
}

fn store<P: Protocol>(
    name: &str,
    key: Option<PublicKey>,
    account: &mut Account,
    bound: Balance,
    cx: &mut Cx<'_, P>,
) {
    account.stored = bound;
    if bound == Balance::default() {
        return cx.unsave((ACCOUNT_ROW, account.row));
    }
    let row = Row::of([bound.used, bound.extra]);
    cx.save(
        (ACCOUNT_ROW, account.row),
        Row { name, key, ..row }.encode(),
    );
}
