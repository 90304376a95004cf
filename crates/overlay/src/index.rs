//! Provider records: those stored for other peers, and a peer's own announcements.
//!
//! Crashed peers send no notice, so records are *soft state*. Providers re-announce their items
//! periodically, and a record that is not refreshed expires.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Key, Peer, Time};

use crate::discovery::{Discovery, Event};

/// The time after which an unacknowledged `Announce` request is overdue.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(30);

/// The providers of each item, with the time of their last announcement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    items: BTreeMap<Key, BTreeMap<Peer, Time>>,
    /// The total number of provider records.
    entries: usize,
}

impl Index {
    /// Stores or refreshes a provider record. Returns false if it is new and there are already
    /// `limit` records.
    pub(crate) fn add_provider(
        &mut self,
        item: Key,
        provider: Peer,
        now: Time,
        limit: u32,
    ) -> bool {
        let known = self.items.get_mut(&item);
        if let Some(at) = known.and_then(|providers| providers.get_mut(&provider)) {
            *at = now;
            return true;
        }
        let has_room = self.entries < limit as usize;
        if has_room {
            self.items.entry(item).or_default().insert(provider, now);
            self.entries += 1;
        }
        has_room
    }

    /// Returns up to `limit` providers of an item, most recently announced first.
    pub(crate) fn providers(&self, item: Key, limit: usize) -> Vec<Peer> {
        let known = self.items.get(&item).into_iter().flatten();
        let mut known: Vec<(Time, Peer)> = known.map(|(peer, at)| (*at, *peer)).collect();
        known.sort_unstable_by(|a, b| b.cmp(a));
        known.truncate(limit);
        known.into_iter().map(|(_, peer)| peer).collect()
    }

    /// Removes the records that have not been refreshed within `lifetime`.
    pub(crate) fn expire(&mut self, now: Time, lifetime: Duration) {
        self.items.retain(|_, providers| {
            providers.retain(|_, at| now.since(*at) < lifetime);
            !providers.is_empty()
        });
        self.entries = self.items.values().map(BTreeMap::len).sum();
    }

    /// Visits the provider of every record.
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let providers = self.items.values().flat_map(BTreeMap::keys);
        providers.copied().for_each(visit);
    }
}

/// The items that this peer provides, with their pending `Announce` requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Provided(BTreeMap<Key, Announcement>);

/// The announcement state of one item.
#[derive(Clone, Debug, Default)]
struct Announcement {
    /// The time of the last announcement.
    at: Time,
    /// True from a request until the next acknowledgement, even if the request has failed.
    is_unacknowledged: bool,
    /// The ids of the pending `Announce` requests with their times, oldest first.
    requests: Vec<(u64, Time)>,
}

impl Provided {
    /// Adds an item announced by request `number`. Returns false if it is new and there are already
    /// `limit` items. Only the local application adds requests, so their number is not limited.
    pub(crate) fn add(&mut self, item: Key, number: u64, at: Time, limit: u32) -> bool {
        let has_room = self.0.len() < limit as usize || self.has(item);
        if has_room {
            let announcement = self.0.entry(item).or_default();
            announcement.at = at;
            announcement.is_unacknowledged = true;
            announcement.requests.push((number, at));
        }
        has_room
    }

    pub(crate) fn has(&self, item: Key) -> bool {
        self.0.contains_key(&item)
    }

    pub(crate) fn items(&self) -> impl ExactSizeIterator<Item = Key> {
        self.0.keys().copied()
    }

    pub(crate) fn is_unacknowledged(&self, item: Key) -> bool {
        self.0.get(&item).is_some_and(|it| it.is_unacknowledged)
    }

    /// Marks an item's announcement as acknowledged, and ends each of its pending requests.
    pub(crate) fn acknowledge<P: Discovery>(&mut self, item: Key, cx: &mut Cx<'_, P>) {
        for number in self.take_requests(item) {
            cx.emit(Event::Announced { number });
        }
    }

    /// Fails an item's pending requests after `asked` attempts. The item is still re-announced.
    pub(crate) fn fail<P: Discovery>(&mut self, item: Key, asked: u32, cx: &mut Cx<'_, P>) {
        if let Some(announcement) = self.0.get_mut(&item) {
            for (number, _) in announcement.requests.drain(..) {
                cx.emit(Event::NotFound { number, asked });
            }
        }
    }

    /// Fails all overdue requests. Their items are still re-announced.
    pub(crate) fn fail_overdue<P: Discovery>(&mut self, cx: &mut Cx<'_, P>) {
        let now = cx.now();
        let is_overdue = |(_, at): &mut (u64, Time)| now.since(*at) >= ANNOUNCE_TIMEOUT;
        for announcement in self.0.values_mut() {
            for (number, _) in announcement.requests.extract_if(.., is_overdue) {
                cx.emit(Event::NotFound { number, asked: 0 });
            }
        }
    }

    /// Marks an item as acknowledged, and returns the ids of the requests that waited for that.
    fn take_requests(&mut self, item: Key) -> Vec<u64> {
        let Some(announcement) = self.0.get_mut(&item) else {
            return Vec::new();
        };
        announcement.is_unacknowledged = false;
        let requests = core::mem::take(&mut announcement.requests);
        requests.into_iter().map(|(number, _)| number).collect()
    }

    /// Returns up to `limit` items to re-announce, and marks them as announced now. An item is due
    /// if it is unacknowledged or was last announced at least `refresh` ago.
    pub(crate) fn due(&mut self, now: Time, refresh: Duration, limit: usize) -> Vec<Key> {
        let is_due = |announcement: &Announcement| {
            announcement.is_unacknowledged || now.since(announcement.at) >= refresh
        };
        let due = self
            .0
            .iter_mut()
            .filter(|(_, announcement)| is_due(announcement));
        let mut due = Vec::from_iter(due);
        if due.len() > limit {
            // Least recently announced first. Key order would starve the last items, because the
            // first ones would become due again.
            due.sort_by_key(|(_, announcement)| announcement.at);
        }
        let mark_announced = |(item, announcement): (&Key, &mut Announcement)| {
            announcement.at = now;
            *item
        };
        due.into_iter().take(limit).map(mark_announced).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_records_are_bounded_and_expire_unless_refreshed() {
        let mut index = Index::default();
        let item = Key::of(b"film");
        let lifetime = Duration::from_secs(10);
        assert!(index.add_provider(item, Peer(1), Time::from_secs(0), 2));
        assert!(index.add_provider(item, Peer(2), Time::from_secs(1), 2));
        assert!(!index.add_provider(item, Peer(3), Time::from_secs(2), 2));
        assert!(index.add_provider(item, Peer(1), Time::from_secs(5), 2));
        assert_eq!(index.providers(item, 9), [Peer(1), Peer(2)]);
        assert_eq!(index.providers(item, 1), [Peer(1)]);
        index.expire(Time::from_secs(12), lifetime);
        assert_eq!(index.providers(item, 9), [Peer(1)]);
        assert!(index.add_provider(item, Peer(3), Time::from_secs(12), 2));
        index.expire(Time::from_secs(60), lifetime);
        assert!(index.items.is_empty() && index.entries == 0);
    }

    #[test]
    fn every_request_for_a_provided_item_is_accepted() {
        let mut provided = Provided::default();
        let item = Key::of(b"film");
        for number in 0..1000 {
            assert!(provided.add(item, number, Time::ZERO, 1));
        }
        assert_eq!(provided.take_requests(item), Vec::from_iter(0..1000));
    }

    #[test]
    fn items_beyond_the_limit_of_one_round_are_reannounced_in_turn() {
        let mut provided = Provided::default();
        for item in 0..6 {
            assert!(provided.add(Key::of(&[item]), 0, Time::ZERO, 6));
        }
        let round = |secs| provided.due(Time::from_secs(secs), Duration::from_secs(1), 2);
        let announced = std::collections::BTreeSet::from_iter((1..=3).flat_map(round));
        assert_eq!(announced.len(), 6);
    }

    #[test]
    fn an_item_is_reannounced_until_acknowledged_and_then_periodically() {
        let mut provided = Provided::default();
        let item = Key::of(b"film");
        let at = Time::from_secs;
        let due =
            |provided: &mut Provided, secs| provided.due(at(secs), Duration::from_secs(100), 9);
        assert!(provided.add(item, 7, at(0), 1) && !provided.add(Key::of(b"song"), 8, at(0), 1));
        assert_eq!(
            (due(&mut provided, 5), provided.take_requests(item)),
            (vec![item], vec![7])
        );
        assert_eq!(
            (due(&mut provided, 50), provided.take_requests(item)),
            (vec![], vec![])
        );
        assert_eq!(due(&mut provided, 105), [item]);
        assert_eq!(due(&mut provided, 106), []);
    }
}
