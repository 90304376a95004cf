//! The routing table of recursive Kademlia (k-buckets).
//!
//! The distance between two keys is their XOR. Bucket i holds peers that share exactly i leading
//! bits with this peer. The table thus has a few peers from the far half of the key space, as many
//! from the next quarter, and all nearby peers.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Key, Peer, Rng, Show, Time};

use crate::contacts::Contacts;
use crate::position::{Position, key_at};
use crate::show::show_set;

/// The contacts, by the length of the prefix that they share with this peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Table(BTreeMap<u32, Vec<Contact>>);

/// An entry of a bucket.
#[derive(Clone, Copy, Debug)]
struct Contact {
    peer: Peer,
    /// The time of the contact's last message, or zero if it was only reported by other peers.
    last_seen: Time,
    /// True if the last request to the contact timed out.
    is_late: bool,
}

/// Distances by XOR.
impl Position<'_> {
    /// Returns the bucket of `peer`: the number of leading bits that it shares with this peer.
    fn bucket(self, peer: Peer) -> u32 {
        (self.own_point() ^ self.point(peer)).leading_zeros()
    }

    /// Returns a random key in the range of `bucket`.
    pub(super) fn random_key_in(self, bucket: u32, rng: &mut Rng) -> Key {
        let other = 1 << 63 >> bucket.min(63);
        let rest = other - 1;
        key_at((self.own_point() ^ other) & !rest | rng.bits() & rest)
    }

    /// Returns the XOR distance between `key` and `peer`.
    pub(super) fn distance(self, key: Key, peer: Peer) -> u64 {
        key.high() ^ self.point(peer)
    }
}

impl Table {
    /// Records a message from `peer`. A new peer is added if its bucket has fewer than `limit`
    /// contacts, or else replaces a contact that has timed out.
    pub(super) fn mark_seen(&mut self, peer: Peer, now: Time, limit: u32, position: Position<'_>) {
        if peer == position.me {
            return;
        }
        let fresh = Contact {
            peer,
            last_seen: now,
            is_late: false,
        };
        let bucket = self.0.entry(position.bucket(peer)).or_default();
        if let Some(known) = bucket.iter_mut().find(|contact| contact.peer == peer) {
            *known = fresh;
        } else if bucket.len() < limit as usize {
            bucket.push(fresh);
        } else if let Some(late) = bucket.iter_mut().find(|contact| contact.is_late) {
            *late = fresh;
        }
    }

    /// Adds a peer that another peer has reported, if there is room. It counts as never seen, so it
    /// is pinged soon. Returns true if it was added.
    pub(super) fn add_reported(&mut self, peer: Peer, limit: u32, position: Position<'_>) -> bool {
        if self.knows(peer, position) {
            return false;
        }
        self.mark_seen(peer, Time::ZERO, limit, position);
        self.knows(peer, position)
    }

    pub(super) fn knows(&self, peer: Peer, position: Position<'_>) -> bool {
        let mut bucket = self.0.get(&position.bucket(peer)).into_iter().flatten();
        bucket.any(|contact| contact.peer == peer)
    }

    /// Records a timeout of `peer`. The second consecutive timeout removes it.
    pub(super) fn record_timeout(&mut self, peer: Peer, position: Position<'_>) {
        let bucket = self.0.get_mut(&position.bucket(peer));
        let known = bucket.and_then(|all| all.iter_mut().find(|contact| contact.peer == peer));
        match known {
            Some(contact) if !contact.is_late => contact.is_late = true,
            _ => self.forget(peer, position),
        }
    }

    pub(super) fn forget(&mut self, peer: Peer, position: Position<'_>) {
        if let Some(bucket) = self.0.get_mut(&position.bucket(peer)) {
            bucket.retain(|contact| contact.peer != peer);
        }
    }

    /// Returns the responsive contact closest to `key`, excluding `except`.
    pub(super) fn nearest(
        &self,
        key: Key,
        except: &[Peer],
        position: Position<'_>,
    ) -> Option<Peer> {
        let distance = |peer: &Peer| position.distance(key, *peer);
        let others = self.responsive().filter(|peer| !except.contains(peer));
        others.min_by_key(distance)
    }

    /// Like `nearest`, but returns the contact only if it is closer to `key` than this peer.
    pub(super) fn nearer(&self, key: Key, except: &[Peer], position: Position<'_>) -> Option<Peer> {
        let distance = |peer: Peer| position.distance(key, peer);
        let nearest = self.nearest(key, except, position);
        nearest.filter(|peer| distance(*peer) < distance(position.me))
    }

    /// Returns up to `limit` responsive peers closest to `key`, closest first. This peer may be
    /// one.
    pub(super) fn closest_peers(
        &self,
        key: Key,
        limit: usize,
        position: Position<'_>,
    ) -> Vec<Peer> {
        let mut all: Vec<Peer> = self.responsive().chain([position.me]).collect();
        all.sort_unstable_by_key(|peer| position.distance(key, *peer));
        all.truncate(limit);
        all
    }

    /// Returns the least recently seen contact. Contacts that have timed out come first.
    pub(super) fn least_recently_seen(&self) -> Option<Peer> {
        let least_recently_seen = self
            .all()
            .min_by_key(|contact| (!contact.is_late, contact.last_seen));
        least_recently_seen.map(|contact| contact.peer)
    }

    /// Returns the index of the closest non-empty bucket.
    pub(super) fn last(&self) -> Option<u32> {
        let mut buckets = self.0.iter().rev();
        let last = buckets.find(|(_, bucket)| !bucket.is_empty());
        last.map(|(shared, _)| *shared)
    }

    /// Iterates over the responsive contacts: those not marked as timed out.
    pub(super) fn responsive(&self) -> impl Iterator<Item = Peer> {
        let responsive = self.all().filter(|contact| !contact.is_late);
        responsive.map(|contact| contact.peer)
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
    use peerglass_core::PeerKeys;

    use super::*;

    const KNOWN: PeerKeys<'static> = PeerKeys::derived(3);

    /// Returns the table of peer 0, with bucket size `limit`, after messages from 100 other peers.
    fn table(limit: u32) -> (Table, Position<'static>) {
        let mut table = Table::default();
        let me = Peer(0);
        let known = KNOWN;
        let position = Position { me, known };
        for peer in (0..=100).map(Peer) {
            table.mark_seen(peer, Time::from_secs(peer.0.into()), limit, position);
        }
        (table, position)
    }

    #[test]
    fn far_buckets_are_capped_and_near_buckets_are_complete() {
        let (table, position) = table(4);
        let half = KNOWN.key_high(Peer(0)).leading_zeros() == 0;
        let is_far = |peer: &Peer| (KNOWN.key_high(*peer).leading_zeros() == 0) != half;
        let contacts = table.contacts();
        assert_eq!(contacts.iter().filter(|peer| is_far(peer)).count(), 4);
        assert!(!contacts.contains(&position.me));
        let provided = KNOWN.key(position.me);
        let near = table.closest_peers(provided, 4, position);
        let mut all: Vec<Peer> = (0..=100).map(Peer).collect();
        all.sort_unstable_by_key(|peer| provided.distance(KNOWN.key(*peer)));
        assert_eq!(near, all[..4]);
    }

    #[test]
    fn an_unresponsive_contact_is_skipped_and_then_evicted() {
        let (mut table, position) = table(100);
        let key = Key::of(b"film");
        let first = table.nearest(key, &[], position).unwrap();
        table.record_timeout(first, position);
        let second = table.nearest(key, &[], position).unwrap();
        assert!(first != second && table.least_recently_seen() == Some(first));
        table.mark_seen(first, Time::from_secs(200), 100, position);
        assert_eq!(table.nearest(key, &[], position), Some(first));
        assert_eq!(table.nearest(key, &[first], position), Some(second));
        table.record_timeout(first, position);
        table.record_timeout(first, position);
        assert!(!table.contacts().contains(&first) && !table.knows(first, position));
    }

    #[test]
    fn a_query_goes_only_to_a_closer_peer() {
        let (table, position) = table(100);
        let distance = |peer: Peer| Key::of(b"film").high() ^ KNOWN.key_high(peer);
        let nearest = (0..=100).map(Peer).min_by_key(|peer| distance(*peer));
        let nearer = table.nearer(Key::of(b"film"), &[], position);
        assert_eq!(nearer, nearest.filter(|peer| *peer != position.me));
        assert_eq!(table.nearer(KNOWN.key(position.me), &[], position), None);
    }

    #[test]
    fn a_key_in_a_bucket_shares_exactly_its_prefix() {
        let (_, position) = table(1);
        let seed = test_support::seeds(1..2).start;
        let mut rng = Rng::new(seed);
        for bucket in 0..64 {
            let key = position.random_key_in(bucket, &mut rng);
            assert_eq!(KNOWN.key(position.me).common_prefix(key), bucket);
        }
    }
}
