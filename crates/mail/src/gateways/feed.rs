//! [`Feed`]: keeps one client's table in sync with the gateway's, by sending numbered batches of
//! changes (*pages*).

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Rng, Time};

use super::wire::{Change, HELLO_EXCHANGE_BYTES, Hello, Packet, Table, Update};
use crate::keys::PublicKey;

/// The size in bytes at which a page is full: on a rate-limited link, and on any other.
const SMALL_PAGE: usize = 700;
const LARGE_PAGE: usize = 4 << 10;
/// The token bucket for pages on a rate-limited link: its burst in bytes, and its percentage of the
/// link's rate.
const BURST: u64 = 8 << 10;
const PERCENT: u64 = 2;

/// A signed record: its owner, the name of its service unless it is a card, its counter, and the
/// change that carries it.
pub(super) type Record = (PublicKey, Option<String>, u64, Change);

/// The routes and records that a client has been sent in one session.
#[derive(Clone, Debug, Default)]
pub(super) struct Feed {
    pub(super) session: u64,
    /// The rate of the link in bytes a second, if it is limited.
    rate: Option<u64>,
    /// Whether the client's table may differ from what it should be.
    pub(super) is_stale: bool,
    /// The number of the last page that the client has applied, or zero.
    acknowledged: u64,
    /// The number of the last page, and its changes until the client has applied them.
    page: u64,
    pending: Option<Vec<Change>>,
    /// The client's table after that page.
    routes: Table,
    /// The counters of the records that it has got, each with the number of its page.
    records: BTreeMap<(PublicKey, Option<String>), (u64, u64)>,
    /// The time at which the token bucket is full again, on a rate-limited link.
    refilled_at: Time,
}

impl Feed {
    /// Starts at a random page number, so that a page from before the gateway's restart cannot be
    /// taken for one of this feed.
    pub(super) fn new(session: u64, rng: &mut Rng) -> Self {
        Self {
            session,
            is_stale: true,
            page: rng.below(1 << 32),
            ..Self::default()
        }
    }

    /// Returns whether the client's table is one that this feed has produced.
    pub(super) fn continues(&self, hello: &Hello) -> bool {
        hello.session == self.session && [self.acknowledged, self.page].contains(&hello.page)
    }

    pub(super) fn acknowledge(&mut self, page: u64) {
        if page == self.page {
            (self.acknowledged, self.pending) = (page, None);
        }
    }

    /// Changes the rate. Token debt from a lower rate must not delay pages at a higher rate.
    pub(super) fn set_rate(&mut self, rate: Option<u64>, now: Time) {
        if core::mem::replace(&mut self.rate, rate) != rate {
            self.refilled_at = self
                .refilled_at
                .min(now + self.refill_time(BURST + SMALL_PAGE as u64));
        }
    }

    /// Returns whether a page may be due.
    pub(super) fn is_ready(&self, now: Time) -> bool {
        self.is_stale && self.pending.is_none() && self.refilled_at <= now + self.refill_time(BURST)
    }

    /// Returns the time in which the token bucket refills by this many bytes.
    fn refill_time(&self, bytes: u64) -> Duration {
        let millis = self.rate.map_or(0, |rate| bytes * 100_000 / PERCENT / rate);
        Duration::from_millis(millis)
    }

    /// Starts the next page, unless the client is up to date. Returns whether a page was started.
    pub(super) fn next_page(&mut self, table: &Table, records: &[Record], now: Time) -> bool {
        let room = self.rate.map_or(LARGE_PAGE, |_| SMALL_PAGE);
        let mut page = Vec::new();
        let mut bytes = 0;
        self.is_stale = false;
        for (change, record) in self.changes(table, records) {
            if bytes >= room {
                self.is_stale = true;
                break;
            }
            match (&change, record) {
                (Change::Add(hops, it), _) => drop(self.routes.insert(hops.clone(), it.clone())),
                (Change::Remove(hops), _) => drop(self.routes.remove(hops)),
                (_, Some((provider, name, counter, _))) => {
                    let advertised = (*counter, self.page + 1);
                    self.records.insert((*provider, name.clone()), advertised);
                }
                (_, None) => {}
            }
            bytes += change.encode().len();
            page.push(change);
        }
        // The first page is sent even if it is empty, as it confirms the session.
        if page.is_empty() && self.acknowledged > 0 {
            return false;
        }
        self.refilled_at = self.refilled_at.max(now)
            + self.refill_time(bytes as u64 + HELLO_EXCHANGE_BYTES * 3 / 2);
        (self.page, self.pending) = (self.page + 1, Some(page));
        true
    }

    /// Returns all outstanding changes. Removals come first, so that the table stays within its
    /// bound, and records last, after the routes to their providers.
    fn changes<'a>(
        &mut self,
        table: &Table,
        records: &'a [Record],
    ) -> Vec<(Change, Option<&'a Record>)> {
        let removed = self.routes.keys().filter(|hops| !table.contains_key(*hops));
        let removed = removed.map(|hops| Change::Remove(hops.clone()));
        let added = table.iter();
        let added = added.filter(|(hops, advert)| self.routes.get(*hops) != Some(advert));
        let added = added.map(|(hops, advert)| Change::Add(hops.clone(), advert.clone()));
        let mut changes: Vec<_> = removed.chain(added).map(|change| (change, None)).collect();

        let mut filters = BTreeMap::<PublicKey, Vec<_>>::new();
        for (hops, advert) in table {
            let to = hops[hops.len() - 1];
            filters.entry(to).or_default().push(&advert.filter);
        }
        let mut current = BTreeSet::new();
        let mut due = Vec::new();
        for record @ (provider, name, counter, _) in records {
            let key = (*provider, name.clone());
            let should_advertise = match filters.get(provider) {
                Some(filters) => {
                    let mut filters = filters.iter();
                    filters.any(|it| {
                        let both = it.as_ref().zip(name.as_ref());
                        both.is_none_or(|(filter, name)| filter.allows_service(name))
                    })
                }
                // A provider that closes withdraws its service and its route together.
                None => self.records.get(&key).is_some_and(|it| it.0 != *counter),
            };
            if should_advertise {
                match self.records.get(&key) {
                    Some((advertised, _)) if advertised == counter => {}
                    advertised => due.push((advertised.map(|(_, page)| *page), record)),
                }
                current.insert(key);
            }
        }
        self.records.retain(|key, _| current.contains(key));
        // The record that has waited longest goes first, so that a slow link starves none.
        due.sort_by_cached_key(|(page, _)| *page);
        let due = due.into_iter();
        changes.extend(due.map(|(_, it)| (it.3.clone(), Some(it))));
        changes
    }

    /// Returns the answer to the hello with the timestamp `echo`.
    pub(super) fn update(&self, echo: u64) -> Packet {
        Packet::Update(Update {
            session: self.session,
            echo,
            page: self.page,
            changes: self.pending.clone().unwrap_or_default(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_at_a_low_rate_do_not_hold_up_those_at_a_high_one() {
        let mut feed = Feed::new(1, &mut Rng::new(1));
        let now = Time::from_secs(1);
        feed.set_rate(Some(1), now);
        assert!(feed.next_page(&Table::new(), &[], now));
        feed.acknowledge(feed.page);
        feed.is_stale = true;
        feed.set_rate(None, now);
        assert!(feed.is_ready(now));
    }
}
