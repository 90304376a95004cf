//! [`Meter`]: counts a peer's bytes as they leave its uplink, for packets and streams alike.
//!
//! Most messages leave almost at once, so a message counts in full when it is sent. The meter
//! tracks the error of that count, and writes [corrections](peerglass_record::internal#corrections)
//! to the records and the totals:
//!
//! | when | then the count is |
//! |---|---|
//! | it is off by more than the link carries in [`TOLERANCE`] | exact |
//! | no bytes are queued any more | exact |
//! | just before each multiple of [`INTERVAL`], and at the planned end | exact, also for a message that has partly left |
//!
//! A record for every departure would be simpler, but would add half as many records again to every
//! run with limited links. A *reading* is a point at which the count is made exact. Readings do not
//! depend on when a run pauses, so they are part of its deterministic history.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Describe, Peer, Protocol, Time};
use peerglass_record::internal::{JournalExt, TotalsExt, correction};
use peerglass_record::{Recorder, What};

use crate::shard::Executor;
use crate::world::World;
use crate::{Host, Simulation};

/// The count may be ahead of a link by the bytes that it carries in this time.
const TOLERANCE: Duration = Duration::from_millis(50);
/// The interval between readings. Most tables and charts of a trace use time bins that are
/// multiples of it.
const INTERVAL: Duration = Duration::from_millis(500);

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Makes the count of bytes exact at `end` too. Call it before the first message is sent.
    pub(crate) fn count_bytes_at(&mut self, end: Time) {
        self.world.final_meter_reading = end;
    }
}

impl<P: Protocol> World<P> {
    /// Returns the first reading after `now`.
    pub(crate) fn next_reading(&self, now: Time) -> Time {
        let regular = regular_reading(now);
        match now < self.final_meter_reading {
            true => regular.min(self.final_meter_reading),
            false => regular,
        }
    }
}

/// Returns the next time after `now` that is the last instant of an interval.
fn regular_reading(now: Time) -> Time {
    let interval = INTERVAL.as_nanos() as u64;
    let next = (now.as_nanos().saturating_add(1) / interval + 1).saturating_mul(interval);
    Time::from_nanos(next - 1)
}

/// The messages whose bytes are counted together: those of one type to one receiver.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Account {
    to: Peer,
    name: &'static str,
    protocol: &'static str,
}

impl Account {
    pub(crate) fn of(to: Peer, message: &impl Describe) -> Self {
        Self {
            to,
            name: message.name(),
            protocol: message.protocol(),
        }
    }

    /// Returns the record that adds `bytes` to this account.
    pub(crate) fn correction(self, bytes: i64) -> What {
        correction(self.to, self.protocol, self.name, bytes)
    }
}

/// A change in the bytes that wait at a sender.
#[derive(Clone, Copy)]
pub(crate) enum ByteChange {
    /// The bytes were counted as sent, and are now queued.
    Queued(u64),
    /// The bytes were transmitted.
    Left(u64),
    /// The bytes will never be transmitted.
    Discarded(u64),
}

#[derive(Clone, Copy, Default)]
struct Balance {
    /// The queued bytes.
    waiting: i64,
    /// The bytes counted minus the bytes transmitted.
    ahead: i64,
}

/// The accounts of one sender that have waiting bytes, or a count that is off.
#[derive(Clone, Default)]
pub(crate) struct Meter {
    accounts: BTreeMap<Account, Balance>,
    /// The sum of all waiting bytes.
    waiting: i64,
    /// The sum of the absolute errors of all accounts.
    error: u64,
}

impl Meter {
    fn add(&mut self, account: Account, change: ByteChange) {
        let (waiting, ahead) = match change {
            ByteChange::Queued(bytes) => (bytes as i64, bytes as i64),
            ByteChange::Left(bytes) => (-(bytes as i64), -(bytes as i64)),
            ByteChange::Discarded(bytes) => (-(bytes as i64), 0),
        };
        let balance = self.accounts.entry(account).or_default();
        self.error -= balance.ahead.unsigned_abs();
        balance.waiting += waiting;
        balance.ahead += ahead;
        self.error += balance.ahead.unsigned_abs();
        self.waiting += waiting;
        if (balance.waiting, balance.ahead) == (0, 0) {
            self.accounts.remove(&account);
        }
    }

    /// Returns whether the count must be corrected now, on a link of `rate` bits a second.
    fn is_due(&self, rate: Option<u64>) -> bool {
        let tolerance = |rate| rate as f64 / 8.0 * TOLERANCE.as_secs_f64();
        self.waiting == 0 || rate.is_some_and(|rate| self.error as f64 > tolerance(rate))
    }

    /// Returns the corrections that make the count exact.
    fn read(&mut self) -> Vec<(Account, i64)> {
        let mut corrections = Vec::new();
        if core::mem::take(&mut self.error) > 0 {
            self.accounts.retain(|account, balance| {
                if balance.ahead != 0 {
                    corrections.push((*account, -core::mem::take(&mut balance.ahead)));
                }
                balance.waiting > 0
            });
        }
        corrections
    }

    /// Returns the corrections that apply if all waiting bytes are counted as sent.
    pub(crate) fn uncounted(&self) -> impl Iterator<Item = (Account, i64)> {
        let accounts = self.accounts.iter();
        let corrections = accounts.map(|(account, it)| (*account, it.ahead - it.waiting));
        corrections.filter(|(_, bytes)| *bytes != 0)
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Notes that bytes of `from` were queued, transmitted or discarded. [`Executor::check_meter`]
    /// must follow.
    pub(crate) fn meter(&mut self, from: Peer, account: Account, change: ByteChange) {
        self.links(from).meter.add(account, change);
    }

    /// Takes bytes that never enter a link out of the count. [`Executor::check_meter`] must follow.
    pub(crate) fn meter_unsent(&mut self, from: Peer, account: Account, bytes: u64) {
        self.meter(from, account, ByteChange::Queued(bytes));
        self.meter(from, account, ByteChange::Discarded(bytes));
    }

    /// Corrects the count of `from` if it is too far off for a link of `rate` bits a second.
    pub(crate) fn check_meter(&mut self, from: Peer, rate: Option<u64>) {
        // A link gets no separate wake-up for the final reading if a packet departs at that
        // instant, so the reading is taken here.
        if self.shard.now == self.world.final_meter_reading || self.links(from).meter.is_due(rate) {
            self.read_meter(from);
        }
    }

    /// Makes the count of `from` exact.
    pub(crate) fn read_meter(&mut self, from: Peer) {
        for (account, bytes) in self.links(from).meter.read() {
            let kind = self.shard.totals.kind(account.name);
            self.shard.totals.correct(kind, bytes);
            (self.log).note_correction(self.shard.now, from, &|| account.correction(bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_is_the_last_instant_of_its_interval() {
        let next = |nanos| regular_reading(Time::from_nanos(nanos)).as_nanos();
        let times = [0, 499_999_998, 499_999_999, 500_000_000];
        let readings = [499_999_999, 499_999_999, 999_999_999, 999_999_999];
        assert_eq!(times.map(next), readings);
    }
}
