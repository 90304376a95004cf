//! Provider records: those stored for other peers, and a peer's own announcements.
//!
//! Crashed peers send no notice, so records are *soft state*. Providers re-announce their items
//! periodically, and a record that is not refreshed expires.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Key, Peer, Time};

/// The providers of each item, with the time of their last announcement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    things: BTreeMap<Key, BTreeMap<Peer, Time>>,
    /// The total number of provider records.
    entries: usize,
}

impl Index {
    /// Stores or refreshes a provider record. Returns false if it is new and there are already
    /// `most` records.
    pub(crate) fn note(&mut self, thing: Key, holder: Peer, now: Time, most: u32) -> bool {
        let known = self.things.get_mut(&thing);
        if let Some(at) = known.and_then(|holders| holders.get_mut(&holder)) {
            *at = now;
            return true;
        }
        let has_room = self.entries < most as usize;
        if has_room {
            self.things.entry(thing).or_default().insert(holder, now);
            self.entries += 1;
        }
        has_room
    }

    /// Returns up to `most` providers of an item, most recently announced first.
    pub(crate) fn holders(&self, thing: Key, most: usize) -> Vec<Peer> {
        let known = self.things.get(&thing).into_iter().flatten();
        let mut known: Vec<(Time, Peer)> = known.map(|(peer, at)| (*at, *peer)).collect();
        known.sort_unstable_by(|a, b| b.cmp(a));
        known.truncate(most);
        known.into_iter().map(|(_, peer)| peer).collect()
    }

    /// Removes the records that have not been refreshed within `lasts`.
    pub(crate) fn forget(&mut self, now: Time, lasts: Duration) {
        self.things.retain(|_, holders| {
            holders.retain(|_, at| now.since(*at) < lasts);
            !holders.is_empty()
        });
        self.entries = self.things.values().map(BTreeMap::len).sum();
    }

    /// Visits the provider of every record.
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let holders = self.things.values().flat_map(BTreeMap::keys);
        holders.copied().for_each(visit);
    }
}

/// The items that this peer provides, with their pending `Announce` requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Own(BTreeMap<Key, Told>);

/// The announcement state of one item.
#[derive(Clone, Copy, Debug)]
struct Told {
    /// The time of the last announcement.
    at: Time,
    /// The id of the `Announce` request, until it is acknowledged.
    open: Option<u64>,
}

impl Own {
    /// Adds an item announced by request `number`. Returns false if it is new and there are already
    /// `most` items.
    pub(crate) fn add(&mut self, thing: Key, number: u64, at: Time, most: u32) -> bool {
        let has_room = self.0.len() < most as usize || self.has(thing);
        if has_room {
            let open = Some(number);
            self.0.insert(thing, Told { at, open });
        }
        has_room
    }

    pub(crate) fn has(&self, thing: Key) -> bool {
        self.0.contains_key(&thing)
    }

    /// Marks an item's announcement as acknowledged. Returns the id of its pending request, if any.
    pub(crate) fn noted(&mut self, thing: Key) -> Option<u64> {
        self.0.get_mut(&thing).and_then(|told| told.open.take())
    }

    /// Returns up to `most` items to re-announce, and marks them as announced now. An item is due
    /// if it is unacknowledged or was last announced at least `refresh` ago.
    pub(crate) fn due(&mut self, now: Time, refresh: Duration, most: usize) -> Vec<Key> {
        let is_due = |told: &Told| told.open.is_some() || now.since(told.at) >= refresh;
        let due = self.0.iter_mut().filter(|(_, told)| is_due(told));
        let tell = |(thing, told): (&Key, &mut Told)| {
            told.at = now;
            *thing
        };
        due.take(most).map(tell).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_holder_is_known_as_long_as_it_says_so_and_there_is_room() {
        let (mut index, thing) = (Index::default(), Key::of(b"film"));
        let lasts = Duration::from_secs(10);
        assert!(index.note(thing, Peer(1), Time::from_secs(0), 2));
        assert!(index.note(thing, Peer(2), Time::from_secs(1), 2));
        assert!(!index.note(thing, Peer(3), Time::from_secs(2), 2));
        assert!(index.note(thing, Peer(1), Time::from_secs(5), 2));
        assert_eq!(index.holders(thing, 9), [Peer(1), Peer(2)]);
        assert_eq!(index.holders(thing, 1), [Peer(1)]);
        index.forget(Time::from_secs(12), lasts);
        assert_eq!(index.holders(thing, 9), [Peer(1)]);
        assert!(index.note(thing, Peer(3), Time::from_secs(12), 2));
        index.forget(Time::from_secs(60), lasts);
        assert!(index.things.is_empty() && index.entries == 0);
    }

    #[test]
    fn a_thing_is_told_again_until_somebody_has_noted_it_and_then_now_and_then() {
        let (mut own, thing) = (Own::default(), Key::of(b"film"));
        let at = Time::from_secs;
        let due = |own: &mut Own, secs| own.due(at(secs), Duration::from_secs(100), 9);
        assert!(own.add(thing, 7, at(0), 1) && !own.add(Key::of(b"song"), 8, at(0), 1));
        assert_eq!((due(&mut own, 5), own.noted(thing)), (vec![thing], Some(7)));
        assert_eq!((due(&mut own, 50), own.noted(thing)), (vec![], None));
        assert_eq!(due(&mut own, 105), [thing]);
        assert_eq!(due(&mut own, 106), []);
    }
}
