//! The routing table of recursive Kademlia (k-buckets).
//!
//! The distance between two keys is their XOR. Bucket i holds peers that share exactly i leading
//! bits with this peer. The table thus has a few peers from the far half of the key space, as many
//! from the next quarter, and all nearby peers.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Key, Peer, Rng, Show, Time};

use crate::contacts::Contacts;
use crate::place::{Place, key_at};
use crate::show::show_set;

/// The contacts, by the length of the prefix that they share with this peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Table(BTreeMap<u32, Vec<Contact>>);

/// An entry of a bucket.
#[derive(Clone, Copy, Debug)]
struct Contact {
    peer: Peer,
    /// The time of the contact's last message, or zero if it was only reported by other peers.
    heard: Time,
    /// True if the last request to the contact timed out.
    is_late: bool,
}

/// Distances by XOR.
impl Place<'_> {
    /// Returns the bucket of `peer`: the number of leading bits that it shares with this peer.
    fn bucket(self, peer: Peer) -> u32 {
        (self.own() ^ self.point(peer)).leading_zeros()
    }

    /// Returns a random key in the range of `bucket`.
    pub(super) fn within(self, bucket: u32, dice: &mut Rng) -> Key {
        let other = 1 << 63 >> bucket.min(63);
        let rest = other - 1;
        key_at((self.own() ^ other) & !rest | dice.bits() & rest)
    }

    /// Returns the XOR distance between `key` and `peer`.
    pub(super) fn apart(self, key: Key, peer: Peer) -> u64 {
        key.high() ^ self.point(peer)
    }
}

impl Table {
    /// Records a message from `peer`. A new peer is added if its bucket has fewer than `most`
    /// contacts, or else replaces a contact that has timed out.
    pub(super) fn heard(&mut self, peer: Peer, now: Time, most: u32, place: Place<'_>) {
        if peer == place.me {
            return;
        }
        let fresh = Contact {
            peer,
            heard: now,
            is_late: false,
        };
        let bucket = self.0.entry(place.bucket(peer)).or_default();
        if let Some(known) = bucket.iter_mut().find(|contact| contact.peer == peer) {
            *known = fresh;
        } else if bucket.len() < most as usize {
            bucket.push(fresh);
        } else if let Some(late) = bucket.iter_mut().find(|contact| contact.is_late) {
            *late = fresh;
        }
    }

    /// Adds a peer that another peer has reported, if there is room. It counts as never seen, so it
    /// is pinged soon. Returns true if it was added.
    pub(super) fn named(&mut self, peer: Peer, most: u32, place: Place<'_>) -> bool {
        if self.knows(peer, place) {
            return false;
        }
        self.heard(peer, Time::ZERO, most, place);
        self.knows(peer, place)
    }

    fn knows(&self, peer: Peer, place: Place<'_>) -> bool {
        let mut bucket = self.0.get(&place.bucket(peer)).into_iter().flatten();
        bucket.any(|contact| contact.peer == peer)
    }

    /// Records a timeout of `peer`. The second consecutive timeout removes it.
    pub(super) fn late(&mut self, peer: Peer, place: Place<'_>) {
        let bucket = self.0.get_mut(&place.bucket(peer));
        let known = bucket.and_then(|all| all.iter_mut().find(|contact| contact.peer == peer));
        match known {
            Some(contact) if !contact.is_late => contact.is_late = true,
            _ => self.forget(peer, place),
        }
    }

    pub(super) fn forget(&mut self, peer: Peer, place: Place<'_>) {
        if let Some(bucket) = self.0.get_mut(&place.bucket(peer)) {
            bucket.retain(|contact| contact.peer != peer);
        }
    }

    /// Returns the responsive contact closest to `key`, excluding `except`.
    pub(super) fn nearest(&self, key: Key, except: &[Peer], place: Place<'_>) -> Option<Peer> {
        let distance = |peer: &Peer| place.apart(key, *peer);
        let others = self.answering().filter(|peer| !except.contains(peer));
        others.min_by_key(distance)
    }

    /// Like `nearest`, but returns the contact only if it is closer to `key` than this peer.
    pub(super) fn nearer(&self, key: Key, except: &[Peer], place: Place<'_>) -> Option<Peer> {
        let distance = |peer: Peer| place.apart(key, peer);
        let nearest = self.nearest(key, except, place);
        nearest.filter(|peer| distance(*peer) < distance(place.me))
    }

    /// Returns up to `most` responsive peers closest to `key`, closest first. This peer may be one.
    pub(super) fn around(&self, key: Key, most: usize, place: Place<'_>) -> Vec<Peer> {
        let mut all: Vec<Peer> = self.answering().chain([place.me]).collect();
        all.sort_unstable_by_key(|peer| place.apart(key, *peer));
        all.truncate(most);
        all
    }

    /// Returns the least recently seen contact. Contacts that have timed out come first.
    pub(super) fn quietest(&self) -> Option<Peer> {
        let quietest = self
            .all()
            .min_by_key(|contact| (!contact.is_late, contact.heard));
        quietest.map(|contact| contact.peer)
    }

    /// Returns the index of the closest non-empty bucket.
    pub(super) fn last(&self) -> Option<u32> {
        let mut buckets = self.0.iter().rev();
        let last = buckets.find(|(_, bucket)| !bucket.is_empty());
        last.map(|(shared, _)| *shared)
    }

    /// Iterates over the responsive contacts: those not marked as timed out.
    pub(super) fn answering(&self) -> impl Iterator<Item = Peer> {
        let answering = self.all().filter(|contact| !contact.is_late);
        answering.map(|contact| contact.peer)
    }

    /// Shows each bucket, which holds at most `k` contacts.
    pub(super) fn show(&self, k: u32, show: &mut Show<'_>) {
        // A peer's bucket follows from its key, so the peers determine the table.
        let peers: Vec<Peer> = self.all().map(|contact| contact.peer).collect();
        show.when_changed("table", peers, |show| {
            for (bits, bucket) in self.0.iter().filter(|(_, bucket)| !bucket.is_empty()) {
                let peers = bucket.iter().map(|contact| contact.peer);
                show_set(show, ("table", &bits.to_string()), peers, Some(k));
            }
        });
    }

    fn all(&self) -> impl Iterator<Item = &Contact> {
        self.0.values().flatten()
    }
}

impl Contacts for Table {
    fn contacts(&self) -> BTreeSet<Peer> {
        self.all().map(|contact| contact.peer).collect()
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::Acquaintances;

    use super::*;

    const KNOWN: Acquaintances<'static> = Acquaintances::derived(3);

    /// Returns the table of peer 0, with bucket size `most`, after messages from 100 other peers.
    fn table(most: u32) -> (Table, Place<'static>) {
        let (mut table, me, known) = (Table::default(), Peer(0), KNOWN);
        let place = Place { me, known };
        for peer in (0..=100).map(Peer) {
            table.heard(peer, Time::from_secs(peer.0.into()), most, place);
        }
        (table, place)
    }

    #[test]
    fn a_bucket_has_few_of_a_far_half_and_all_that_are_near() {
        let (table, place) = table(4);
        let half = KNOWN.key_high(Peer(0)).leading_zeros() == 0;
        let is_far = |peer: &Peer| (KNOWN.key_high(*peer).leading_zeros() == 0) != half;
        let contacts = table.contacts();
        assert_eq!(contacts.iter().filter(|peer| is_far(peer)).count(), 4);
        assert!(!contacts.contains(&place.me));
        let own = KNOWN.key(place.me);
        let near = table.around(own, 4, place);
        let mut all: Vec<Peer> = (0..=100).map(Peer).collect();
        all.sort_unstable_by_key(|peer| own.distance(KNOWN.key(*peer)));
        assert_eq!(near, all[..4]);
    }

    #[test]
    fn whoever_does_not_answer_is_passed_over_then_forgotten_and_makes_room() {
        let (mut table, place) = table(100);
        let key = Key::of(b"film");
        let first = table.nearest(key, &[], place).unwrap();
        table.late(first, place);
        let second = table.nearest(key, &[], place).unwrap();
        assert!(first != second && table.quietest() == Some(first));
        table.heard(first, Time::from_secs(200), 100, place);
        assert_eq!(table.nearest(key, &[], place), Some(first));
        assert_eq!(table.nearest(key, &[first], place), Some(second));
        table.late(first, place);
        table.late(first, place);
        assert!(!table.contacts().contains(&first) && !table.knows(first, place));
    }

    #[test]
    fn a_question_only_goes_to_somebody_nearer() {
        let (table, place) = table(100);
        let distance = |peer: Peer| Key::of(b"film").high() ^ KNOWN.key_high(peer);
        let nearest = (0..=100).map(Peer).min_by_key(|peer| distance(*peer));
        let nearer = table.nearer(Key::of(b"film"), &[], place);
        assert_eq!(nearer, nearest.filter(|peer| *peer != place.me));
        assert_eq!(table.nearer(KNOWN.key(place.me), &[], place), None);
    }

    #[test]
    fn a_key_within_a_bucket_shares_so_many_bits_and_no_more() {
        let (_, place) = table(1);
        let mut dice = Rng::new(1);
        for bucket in 0..64 {
            let key = place.within(bucket, &mut dice);
            assert_eq!(KNOWN.key(place.me).common_prefix(key), bucket);
        }
    }
}
