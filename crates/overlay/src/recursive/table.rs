//! Whom a peer of the recursive Kademlia knows: a few at each distance.
//!
//! The distance of two keys is their XOR. Bucket i holds others that share exactly i leading bits
//! with this peer, so it has few of the far half of the network, as few of the next quarter, and
//! everybody near by.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Key, Peer, Rng, Show, Time};

use crate::contacts::Contacts;
use crate::place::{Place, key_at};
use crate::show::show_set;

/// Contacts by the bits that they share with this peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Table(BTreeMap<u32, Vec<Contact>>);

/// Somebody who is known.
#[derive(Clone, Copy, Debug)]
struct Contact {
    peer: Peer,
    /// When it last wrote; the beginning of time if others have only named it.
    heard: Time,
    /// It did not answer the last time.
    is_late: bool,
}

/// Distances by XOR.
impl Place<'_> {
    /// How many leading bits a peer shares with this one.
    fn bucket(self, peer: Peer) -> u32 {
        (self.own() ^ self.point(peer)).leading_zeros()
    }

    /// A point in a bucket, drawn by the dice.
    pub(super) fn within(self, bucket: u32, dice: &mut Rng) -> Key {
        let other = 1 << 63 >> bucket.min(63);
        let rest = other - 1;
        key_at((self.own() ^ other) & !rest | dice.bits() & rest)
    }

    /// How far a peer is from a key.
    pub(super) fn apart(self, key: Key, peer: Peer) -> u64 {
        key.high() ^ self.point(peer)
    }
}

impl Table {
    /// `peer` has written: it is there. It comes in if its bucket has less than `most`, or somebody
    /// in it who did not answer.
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

    /// Others say that `peer` is there. It comes in if there is room, and is asked itself soon. Says
    /// whether it came in.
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

    /// `peer` did not answer in time. After the second time it is forgotten.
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

    /// The contact nearest to a key that answered the last time and is none of `except`.
    pub(super) fn nearest(&self, key: Key, except: &[Peer], place: Place<'_>) -> Option<Peer> {
        let distance = |peer: &Peer| place.apart(key, *peer);
        let others = self.answering().filter(|peer| !except.contains(peer));
        others.min_by_key(distance)
    }

    /// The same, if it is nearer to the key than this peer.
    pub(super) fn nearer(&self, key: Key, except: &[Peer], place: Place<'_>) -> Option<Peer> {
        let distance = |peer: Peer| place.apart(key, peer);
        let nearest = self.nearest(key, except, place);
        nearest.filter(|peer| distance(*peer) < distance(place.me))
    }

    /// So many that are nearest to a key, this peer among them if it is; the nearest first.
    pub(super) fn around(&self, key: Key, most: usize, place: Place<'_>) -> Vec<Peer> {
        let mut all: Vec<Peer> = self.answering().chain([place.me]).collect();
        all.sort_unstable_by_key(|peer| place.apart(key, *peer));
        all.truncate(most);
        all
    }

    /// Who has not written for longest; somebody who did not answer comes before all others.
    pub(super) fn quietest(&self) -> Option<Peer> {
        let quietest = self
            .all()
            .min_by_key(|contact| (!contact.is_late, contact.heard));
        quietest.map(|contact| contact.peer)
    }

    /// The bucket with the nearest contacts.
    pub(super) fn last(&self) -> Option<u32> {
        let mut buckets = self.0.iter().rev();
        let last = buckets.find(|(_, bucket)| !bucket.is_empty());
        last.map(|(shared, _)| *shared)
    }

    /// Those who answered the last time.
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

    /// A table of peer 0 that has heard of a hundred others, with so many places in each bucket.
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
