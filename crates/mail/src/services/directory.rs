//! [`Directory`]: the newest known record of each provider and name.
//!
//! A record stays after it has expired or was withdrawn, because its counter is what rejects a
//! replay. Each provider has a quota, and all providers that are not contacts share one, so unknown
//! peers cannot push out the records of contacts.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::Time;

use super::record::{Record, Rejection, Status};
use super::wire::Advert;
use crate::card::Card;
use crate::keys::PublicKey;

/// The maximum number of records of one provider.
pub(super) const MAX_PER_PROVIDER: usize = 32;
/// The maximum number of records of all unknown peers together.
pub(super) const MAX_STRANGER_RECORDS: usize = 1_024;

/// A record, and what this peer has observed of its instance.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) record: Record,
    pub(super) card: Option<Card>,
    pub(super) expires: Time,
    pub(super) observed: Observed,
}

/// The health and latency of one service instance, as measured by calls and probes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Observed {
    /// The moving average of the time that a call takes, and when it expires.
    pub(super) measured: Option<(Duration, Time)>,
    pub(super) in_flight: u32,
    /// Whether the latest probe or call had no answer.
    pub(super) is_down: bool,
    /// The time when the instance last answered, or a probe last ended.
    pub(super) checked: Option<Time>,
    /// Whether a health probe is in flight.
    pub(super) is_probing: bool,
}

impl Observed {
    pub(super) fn latency(&self, now: Time) -> Option<Duration> {
        let (latency, expires) = self.measured?;
        (now < expires).then_some(latency)
    }
}

impl Entry {
    pub(super) fn is_live(&self, now: Time) -> bool {
        now < self.expires && self.record.status != Status::Withdrawn
    }
}

#[derive(Clone, Debug, Default)]
struct Records {
    by_name: BTreeMap<String, Entry>,
    /// The highest counter of the records that have been evicted.
    floor: u64,
}

/// The records of other peers.
#[derive(Clone, Debug, Default)]
pub(super) struct Directory {
    providers: BTreeMap<PublicKey, Records>,
    /// At least the providers that have an unexpired record. Searches cover only these.
    active: BTreeSet<PublicKey>,
    /// The records of unknown peers by the gateway that they came from, oldest first.
    strangers: BTreeMap<PublicKey, VecDeque<(PublicKey, String)>>,
}

impl Directory {
    /// Stores a record unless a newer one is known, and returns whether it did. `stranger_via` is
    /// the gateway that has passed it on, if the provider is not a contact.
    pub(super) fn insert(
        &mut self,
        advert: Advert,
        stranger_via: Option<PublicKey>,
        now: Time,
    ) -> Result<bool, Rejection> {
        let Advert { record, age, card } = advert;
        let provider = record.provider;
        let name = record.service.name.clone();
        let known = self.get(provider, &name);
        let floor = self.providers.get(&provider).map_or(0, |it| it.floor);
        if record.counter <= known.map_or(floor, |known| known.record.counter) {
            return Ok(false);
        }
        let is_new = known.is_none();
        let same = known.filter(|known| known.record.instance == record.instance);
        let entry = Entry {
            observed: same.map(|known| known.observed).unwrap_or_default(),
            card: card.or_else(|| known?.card.clone()),
            expires: now + record.service.life.saturating_sub(age),
            record,
        };
        let records = self.providers.entry(provider).or_default();
        if is_new {
            records.make_room(now)?;
        }
        records.by_name.insert(name.clone(), entry);
        self.active.insert(provider);
        if let Some(via) = stranger_via.filter(|_| is_new) {
            let queue = self.strangers.entry(via).or_default();
            queue.push_back((provider, name));
        }
        Ok(true)
    }

    /// Restores the bounds after an insertion. A gateway that floods the table evicts its own
    /// records. `contacts` is the number of peers for which `is_contact` holds. Returns whether
    /// unknown peers had too many records.
    pub(super) fn trim(&mut self, contacts: usize, is_contact: impl Fn(PublicKey) -> bool) -> bool {
        let strangers: usize = self.strangers.values().map(VecDeque::len).sum();
        if strangers > MAX_STRANGER_RECORDS
            && let Some(longest) = self.strangers.values_mut().max_by_key(|queue| queue.len())
            && let Some((provider, name)) = longest.pop_front()
            && let Some(records) = self.providers.get_mut(&provider)
            && !is_contact(provider)
        {
            records.evict(&name);
            if records.by_name.is_empty() {
                self.providers.remove(&provider);
                self.active.remove(&provider);
            }
        }
        self.strangers.retain(|_, queue| !queue.is_empty());
        // Any excess belongs to former contacts.
        if self.providers.len() > contacts + strangers {
            let listed = || self.strangers.values().flatten();
            self.providers
                .retain(|peer, _| is_contact(*peer) || listed().any(|(other, _)| other == peer));
        }
        strangers > MAX_STRANGER_RECORDS
    }

    /// Returns the provider's latest record, if `record` is too old to be stored.
    pub(super) fn superseding(&self, record: &Record) -> Option<&Record> {
        let records = self.providers.get(&record.provider)?;
        let is_rejected = match records.by_name.get(&record.service.name) {
            Some(Entry { record: known, .. }) => record.counter < known.counter,
            None => record.counter <= records.floor,
        };
        let all = records.by_name.values().map(|entry| &entry.record);
        all.max_by_key(|it| it.counter).filter(|_| is_rejected)
    }

    pub(super) fn get(&self, provider: PublicKey, name: &str) -> Option<&Entry> {
        self.providers.get(&provider)?.by_name.get(name)
    }

    /// Returns the entry of one instance, unless another instance has replaced it.
    pub(super) fn instance_mut(
        &mut self,
        provider: PublicKey,
        name: &str,
        instance: u64,
    ) -> Option<&mut Entry> {
        let entry = self.providers.get_mut(&provider)?.by_name.get_mut(name)?;
        (entry.record.instance == instance).then_some(entry)
    }

    /// Returns the live records of a name.
    pub(super) fn live<'a>(&'a self, name: &'a str, now: Time) -> impl Iterator<Item = &'a Entry> {
        let named = self.active().filter_map(move |it| it.by_name.get(name));
        named.filter(move |entry| entry.is_live(now))
    }

    /// Returns the records that have not expired, withdrawals included.
    pub(super) fn unexpired(&self, now: Time) -> impl Iterator<Item = &Entry> {
        let all = self.active().flat_map(|it| it.by_name.values());
        all.filter(move |entry| now < entry.expires)
    }

    /// Takes the providers whose records have all expired out of searches.
    pub(super) fn deactivate_expired(&mut self, now: Time) {
        let is_active = |it: &Records| it.by_name.values().any(|entry| now < entry.expires);
        self.active
            .retain(|peer| self.providers.get(peer).is_some_and(is_active));
    }

    fn active(&self) -> impl Iterator<Item = &Records> {
        self.active
            .iter()
            .filter_map(|peer| self.providers.get(peer))
    }

    pub(super) fn provides_any(&self, provider: PublicKey, now: Time) -> bool {
        let records = self.providers.get(&provider);
        records.is_some_and(|it| it.by_name.values().any(|entry| entry.is_live(now)))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.providers.values().flat_map(|it| it.by_name.values())
    }
}

impl Records {
    /// Evicts the oldest dead record if a new name needs its place.
    fn make_room(&mut self, now: Time) -> Result<(), Rejection> {
        if self.by_name.len() >= MAX_PER_PROVIDER {
            let dead = self.by_name.values().filter(|entry| !entry.is_live(now));
            let oldest = dead.min_by_key(|entry| entry.record.counter);
            self.evict(&oldest.ok_or(Rejection::Quota)?.record.service.name.clone());
        }
        Ok(())
    }

    fn evict(&mut self, name: &str) {
        if let Some(entry) = self.by_name.remove(name) {
            self.floor = self.floor.max(entry.record.counter);
        }
    }
}
