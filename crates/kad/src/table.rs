//! [`Table`]: the routing table of one peer.
//!
//! Bucket *i* holds up to k contacts that share exactly *i* leading bits with the owner's key. Half
//! of the network belongs to bucket 0, a quarter to bucket 1, and so on, so the table covers its
//! own neighbourhood densely and the rest sparsely. The last bucket covers everything closer than
//! the preceding buckets and *splits* when it is full (Kademlia, section 2.4), so a table has about
//! log2(N/k) + 2 buckets rather than 256:
//!
//! ```text
//!   shared bits      0                 1            2          3 and more
//!               ├──────────────────┼─────────┼────┼─┤        before
//!               ├──────────────────┼─────────┼────┼┼┤        after the last bucket has split: 3, and 4 and more
//! ```
//!
//! # Memory layout
//!
//! All contacts are in one list, bucket after bucket, and in insertion order within a bucket. A
//! bucket consists of its end position and a *sketch*: a bit-sliced index of a few key bits of each
//! of its first `SKETCHED` contacts (`table/sketch.rs`). A contact's `slot` is its index within
//! its bucket. A contact is *healthy* if no request has failed since it was last seen. The list and
//! the sketches share one allocation that grows by a few entries at a time (`table/contacts.rs`).
//!
//! # Admission and eviction
//!
//! *Seniority*: a responsive contact is never evicted for a newer one. Long-lived peers are likely
//! to stay up (Kademlia, section 2.1), and an attacker cannot flush a table with fresh identities.
//! A candidate for a full bucket waits in a small *replacement cache* while the least recently seen
//! contact is probed, and replaces it only after too many failures. (Last-seen times have a
//! resolution of four seconds; among equals, the oldest entry counts as least recently seen.)
//!
//! *Spread*: a lookup for a random key in a far bucket ends at the k peers closest to that key, a
//! tiny part of the bucket's range. If they filled the bucket, every later lookup in that range
//! would start there, and lookups at 10,000 peers would take a fifth more hops than theory
//! predicts. A far bucket therefore takes only two contacts from each sixteenth of its range. Near
//! buckets take every peer, because they must be complete.
//!
//! *Diversity*: peers of one address [`Group`] occupy at most a few slots per table and per bucket.
//!
//! # The hot path
//!
//! [`Table::closest`] runs for every request. Relative to a target, the buckets are disjoint
//! intervals of distances, so it visits them from near to far and takes whole buckets without
//! examining them, unless one of their contacts must be excluded. In the last bucket, of which it
//! takes only a part, the sketch determines which contacts are closer; keys are computed only for
//! the one or two that it cannot decide.

use core::hash::Hash;
use core::ops::Range;

use peerglass_core::{Group, Key, Peer, PeerKeys, Time};
use smallvec::SmallVec;

use crate::Config;
use crate::bucket::Contact;

mod closest;
mod contacts;
mod replacements;
mod sketch;
#[cfg(test)]
mod tests;

use contacts::Contacts;
use replacements::Replacement;
use sketch::{SKETCHED, Sketch, first, set_bits};

/// The number of buckets closest to the owner that must be complete, and are therefore exempt from
/// `Config::per_sixteenth`.
const NEAR_BUCKETS: usize = 5;

/// The routing table of one peer. As in [`Kad`](crate::Kad), the fields that every message needs
/// come first in memory.
#[derive(Clone, Debug, Default)]
#[repr(C)]
pub struct Table {
    own: Key,
    contacts: Contacts,
    /// The end index of each bucket's contacts. A bucket starts where the previous one ends. Stored
    /// inline because every request reads it.
    ends: SmallVec<u16, 24>,
    replacements: Vec<Replacement>,
}

/// The location of a peer in the table, or where it would go. Valid until the table changes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Location {
    peer: Peer,
    /// The first 64 bits of the peer's key.
    key: u64,
    bucket: usize,
    /// The peer's index among all contacts, if it is a contact.
    at: Option<usize>,
}

/// The result of inserting a peer into the routing table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Insert {
    /// The peer was already a contact, and is now the most recently seen of its bucket.
    Known,
    /// The peer was added as a contact.
    Added {
        /// The index of the peer's bucket.
        bucket: usize,
        /// The number of times that the last bucket was split to make room.
        splits: usize,
    },
    /// The peer's bucket is full, so the peer goes into the replacement cache.
    Full {
        /// The index of the full bucket.
        bucket: usize,
        /// The next contact to evict: one that has failed, or else the least recently seen.
        oldest: Contact,
    },
    /// The peer was rejected, because its address group has reached its limit.
    Capped,
    /// The peer was rejected, because its far bucket has enough contacts from the same sixteenth of
    /// its range.
    Crowded,
    /// The peer was rejected, because it has the owner's key.
    Own,
}

/// The effect of a failed request on the routing table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The peer was not a contact.
    Unknown,
    /// The contact is now first in line for eviction, and is omitted from responses.
    Demoted {
        /// Whether the bucket's replacement cache has a candidate.
        wanted: bool,
    },
    /// The contact was removed.
    Evicted {
        /// The peer that replaced it from the replacement cache, if any.
        replacement: Option<Peer>,
    },
}

impl Table {
    /// Creates an empty table for the peer with the key `own`.
    #[must_use]
    pub fn new(own: Key) -> Self {
        Self {
            own,
            ..Self::default()
        }
    }

    /// Returns the owner's key.
    #[must_use]
    pub fn own(&self) -> Key {
        self.own
    }

    /// Returns the number of contacts.
    #[must_use]
    pub fn len(&self) -> usize {
        self.contacts.len()
    }

    /// Returns whether the table has no contacts.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.contacts.len() == 0
    }

    /// Returns the number of buckets. All but the last cover one prefix length each.
    #[must_use]
    pub fn buckets(&self) -> usize {
        self.ends.len()
    }

    /// Iterates over the contacts of bucket `index`, in insertion order.
    pub fn bucket(
        &self,
        index: usize,
    ) -> impl ExactSizeIterator<Item = Contact> + DoubleEndedIterator + use<'_> {
        self.range_of(index).map(|at| self.contacts.get(at))
    }

    /// Returns the next contact to evict from bucket `index`: one that has failed, or else the
    /// least recently seen.
    #[must_use]
    pub fn oldest(&self, index: usize) -> Option<Contact> {
        self.bucket(index)
            .min_by_key(|contact| contact.stamp.eviction_rank())
    }

    /// Iterates over all contacts, in bucket order.
    pub fn contacts(
        &self,
    ) -> impl ExactSizeIterator<Item = Contact> + DoubleEndedIterator + use<'_> {
        (0..self.len()).map(|at| self.contacts.get(at))
    }

    /// Returns a value that changes whenever the members of a bucket do.
    pub(crate) fn membership(&self) -> impl Hash {
        (self.own.high(), self.contacts.history())
    }

    /// Iterates over the peers in all replacement caches.
    pub fn replacements(&self) -> impl Iterator<Item = Peer> {
        self.replacements.iter().map(|replacement| replacement.peer)
    }

    /// Returns the size of the table's heap allocations in bytes.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        let ends = if self.ends.spilled() {
            self.ends.capacity() * size_of::<u16>()
        } else {
            0
        };
        self.contacts.heap_bytes() + ends + self.replacements.capacity() * size_of::<Replacement>()
    }

    /// Prefetches the contacts closest to `key` (its first 64 bits), starting at the bucket before
    /// the key's.
    pub(crate) fn prefetch_towards(&self, key: u64) {
        // Most requests go to peers near the key, which answer from their last buckets, so start
        // one bucket earlier.
        let before = self.bucket_of(key).saturating_sub(1);
        self.contacts.prefetch::<3, 4>(before, self.start(before));
    }

    /// Prefetches the bucket of `key` (its first 64 bits).
    pub(crate) fn prefetch_around(&self, key: u64) {
        let bucket = self.bucket_of(key);
        self.contacts.prefetch::<1, 2>(bucket, self.start(bucket));
        self.contacts.prefetch_stamps(self.start(bucket));
    }

    /// Returns whether `peer` is a contact.
    #[must_use]
    pub fn contains(&self, peer: Peer, peer_keys: PeerKeys<'_>) -> bool {
        self.find(peer, peer_keys).is_some()
    }

    /// Returns the length of the prefix that all contacts of `bucket` share with each other. It
    /// includes the first bit in which they differ from the owner, except in the last bucket, where
    /// that bit is not fixed.
    fn shared_bits(&self, bucket: usize) -> u32 {
        (bucket as u32 + u32::from(bucket + 1 < self.ends.len())).min(60)
    }

    /// Marks `peer` as seen if it is a contact. Returns whether it is one and, if not, whether its
    /// bucket has room for it.
    pub fn see(
        &mut self,
        peer: Peer,
        now: Time,
        peer_keys: PeerKeys<'_>,
        config: &Config,
    ) -> Membership {
        self.see_at(self.locate(peer, peer_keys), now, peer_keys, config)
    }

    /// Like `see`, for a peer whose location is already known.
    pub(crate) fn see_at(
        &mut self,
        location: Location,
        now: Time,
        peer_keys: PeerKeys<'_>,
        config: &Config,
    ) -> Membership {
        let Location {
            peer,
            key,
            bucket,
            at,
        } = location;
        if let Some(at) = at {
            self.mark_seen(bucket, at, now);
            return Membership::Contact;
        }
        let has_room = self.range_of(bucket).len() < config.bucket_size()
            || bucket + 1 == self.ends.len() && self.can_split(config);
        let fits = has_room
            && !self.is_crowded(bucket, key, peer_keys, config)
            && self.prefix(peer, key, peer_keys) < Key::BITS;
        if fits {
            Membership::Room
        } else {
            Membership::Full
        }
    }

    /// Inserts a peer that has answered a request: into its bucket if there is room, and otherwise
    /// into the replacement cache. The limits on spread and diversity may reject it.
    pub fn insert(
        &mut self,
        peer: Peer,
        now: Time,
        peer_keys: PeerKeys<'_>,
        config: &Config,
    ) -> Insert {
        let Location {
            key,
            mut bucket,
            at,
            ..
        } = self.locate(peer, peer_keys);
        if let Some(at) = at {
            self.mark_seen(bucket, at, now);
            return Insert::Known;
        }
        let prefix = self.prefix(peer, key, peer_keys);
        if prefix == Key::BITS {
            return Insert::Own;
        }
        let group = peer_keys.group(peer);
        if self.group_is_full(group, peer_keys, config) {
            return Insert::Capped;
        }
        let mut splits = 0;
        while self.range_of(bucket).len() >= config.bucket_size()
            && bucket + 1 == self.ends.len()
            && self.can_split(config)
        {
            self.split(peer_keys);
            bucket = self.bucket_of(key);
            splits += 1;
        }
        if group != Group::NONE
            && count_group(self.peers_of(bucket), group, peer_keys) >= config.group_per_bucket
        {
            return Insert::Capped;
        }
        if self.range_of(bucket).len() < config.bucket_size()
            && self.is_crowded(bucket, key, peer_keys, config)
        {
            return Insert::Crowded;
        }
        if self.range_of(bucket).len() >= config.bucket_size()
            && let Some(oldest) = self.oldest(bucket)
        {
            self.cache_replacement(
                Replacement {
                    peer,
                    prefix: prefix as u16,
                },
                config,
            );
            return Insert::Full { bucket, oldest };
        }
        self.replacements
            .retain(|replacement| replacement.peer != peer);
        self.add(bucket, Contact::new(peer, now), key, now);
        Insert::Added { bucket, splits }
    }

    /// Records that `peer` failed to answer. The contact is demoted, or evicted after more
    /// consecutive failures than the configuration tolerates.
    pub fn fail(&mut self, peer: Peer, peer_keys: PeerKeys<'_>, config: &Config) -> Failure {
        self.replacements
            .retain(|replacement| replacement.peer != peer);
        let Some((bucket, at)) = self.find(peer, peer_keys) else {
            return Failure::Unknown;
        };
        let mut contact = self.contacts.get(at);
        if contact.failures() >= config.tolerated_failures {
            return Failure::Evicted {
                replacement: self.evict(bucket, at, peer_keys, config),
            };
        }
        contact.fail();
        self.contacts.set(at, contact);
        let slot = at - self.range_of(bucket).start;
        self.contacts
            .change(bucket, |sketch| sketch.set_healthy(slot, false));
        Failure::Demoted {
            wanted: self.newest_replacement(bucket).is_some(),
        }
    }

    /// Removes `peer`, for example because it is a client. Returns `None` if it was not a contact.
    pub fn remove(
        &mut self,
        peer: Peer,
        peer_keys: PeerKeys<'_>,
        config: &Config,
    ) -> Option<Failure> {
        self.replacements
            .retain(|replacement| replacement.peer != peer);
        let (bucket, at) = self.find(peer, peer_keys)?;
        Some(Failure::Evicted {
            replacement: self.evict(bucket, at, peer_keys, config),
        })
    }

    /// Records that a lookup for `key` has refreshed the bucket that covers it.
    pub fn mark_refreshed(&mut self, key: Key, now: Time) {
        let index = self.bucket_of(key.high());
        self.contacts.change(index, |sketch| sketch.refresh(now));
    }

    /// Returns the time at which a lookup last refreshed bucket `index`.
    #[must_use]
    pub fn refreshed(&self, index: usize) -> Time {
        self.contacts
            .sketch(index)
            .map_or(Time::ZERO, |sketch| sketch.refreshed())
    }

    /// Returns whether `bucket` is a far bucket that has reached its limit of contacts in the
    /// sixteenth of its range that contains `key` (its first 64 bits).
    fn is_crowded(
        &self,
        bucket: usize,
        key: u64,
        peer_keys: PeerKeys<'_>,
        config: &Config,
    ) -> bool {
        if config.per_sixteenth == 0 || bucket + NEAR_BUCKETS >= self.ends.len() {
            return false;
        }
        let peers = self.peers_of(bucket);
        let shared = self.shared_bits(bucket);
        let same = |other: &Peer| (peer_keys.key_high(*other) ^ key) << shared >> 60 == 0;
        let matching = self
            .contacts
            .sketch(bucket)
            .map_or(0, |sketch| sketch.matching(key << shared, 4));
        let sketched = (matching & first(peers.len())).count_ones() as usize;
        sketched + peers.skip(SKETCHED).filter(same).count() >= config.per_sixteenth
    }

    /// Returns the length of the common prefix of the owner and `peer`, whose key starts with
    /// `key`.
    fn prefix(&self, peer: Peer, key: u64, peer_keys: PeerKeys<'_>) -> u32 {
        match key ^ self.own.high() {
            0 => self.own.common_prefix(peer_keys.key(peer)),
            distance => distance.leading_zeros(),
        }
    }

    /// Returns the bucket of a peer that shares `prefix` bits with the owner.
    fn index(&self, prefix: u32) -> usize {
        (prefix as usize).min(self.ends.len().saturating_sub(1))
    }

    /// Returns the bucket of `key` (its first 64 bits).
    fn bucket_of(&self, key: u64) -> usize {
        self.index((key ^ self.own.high()).leading_zeros())
    }

    /// Returns the index range of a bucket's contacts.
    fn range_of(&self, bucket: usize) -> Range<usize> {
        let start = self.start(bucket);
        start..self.ends.get(bucket).map_or(start, |end| usize::from(*end))
    }

    /// Returns the index of a bucket's first contact.
    #[inline]
    fn start(&self, bucket: usize) -> usize {
        bucket
            .checked_sub(1)
            .and_then(|before| self.ends.get(before))
            .map_or(0, |end| usize::from(*end))
    }

    fn peers_of(&self, bucket: usize) -> impl ExactSizeIterator<Item = Peer> + use<'_> {
        self.contacts.peers(self.range_of(bucket))
    }

    fn find(&self, peer: Peer, peer_keys: PeerKeys<'_>) -> Option<(usize, usize)> {
        let Location { bucket, at, .. } = self.locate(peer, peer_keys);
        Some((bucket, at?))
    }

    /// Locates `peer` in the table, whether or not it is a contact.
    #[inline]
    pub(crate) fn locate(&self, peer: Peer, peer_keys: PeerKeys<'_>) -> Location {
        let key = peer_keys.key_high(peer);
        let bucket = self.bucket_of(key);
        Location {
            peer,
            key,
            bucket,
            at: self.position(bucket, peer, key),
        }
    }

    /// Returns the index of `peer` among all contacts, if it is in `bucket`. `key` is the first 64
    /// bits of its key.
    #[inline]
    fn position(&self, bucket: usize, peer: Peer, key: u64) -> Option<usize> {
        let Range { start, end } = self.range_of(bucket);
        let matching = self
            .contacts
            .sketch(bucket)?
            .matching(key << self.shared_bits(bucket), usize::MAX)
            & first(end - start);
        let is_peer = |at: &usize| self.contacts.peer(*at) == peer;
        set_bits(matching)
            .map(|slot| start + slot)
            .find(is_peer)
            .or_else(|| (start + SKETCHED..end).find(is_peer))
    }

    /// Marks the contact at `at` as seen at `now`, and resets its failure count.
    fn mark_seen(&mut self, bucket: usize, at: usize, now: Time) {
        self.contacts
            .set(at, Contact::new(self.contacts.peer(at), now));
        let slot = at - self.range_of(bucket).start;
        self.contacts
            .change(bucket, |sketch| sketch.set_healthy(slot, true));
    }

    fn can_split(&self, config: &Config) -> bool {
        self.ends.len() < config.max_buckets.min(64)
    }

    /// Splits the last bucket. Both halves keep their order.
    fn split(&mut self, peer_keys: PeerKeys<'_>) {
        let last = self.ends.len() - 1;
        let start = self.range_of(last).start;
        let own = self.own;
        let is_closer =
            |contact: &Contact| own.common_prefix(peer_keys.key(contact.peer)) as usize > last;
        let (closer, farther): (SmallVec<Contact, SKETCHED>, SmallVec<Contact, SKETCHED>) =
            self.bucket(last).partition(is_closer);
        (start..)
            .zip(farther.iter().chain(&closer))
            .for_each(|(at, contact)| self.contacts.set(at, *contact));
        self.ends.push(self.ends[last]);
        self.ends[last] = (start + farther.len()) as u16;
        let empty = Sketch::new(self.refreshed(last));
        self.contacts.change(last, |sketch| *sketch = empty);
        self.contacts.push_sketch(empty);
        self.sketch(last, 0, peer_keys);
        self.sketch(last + 1, 0, peer_keys);
    }

    /// Rebuilds the sketch of `bucket` for its contacts from `slot` on.
    fn sketch(&mut self, bucket: usize, slot: usize, peer_keys: PeerKeys<'_>) {
        let shared = self.shared_bits(bucket);
        for (slot, at) in self
            .range_of(bucket)
            .enumerate()
            .skip(slot)
            .take_while(|(slot, _)| *slot < SKETCHED)
        {
            let contact = self.contacts.get(at);
            let key = peer_keys.key_high(contact.peer) << shared;
            self.contacts
                .change(bucket, |sketch| sketch.set(slot, key, contact.is_healthy()));
        }
    }

    /// Appends a contact to `bucket`. `key` is the first 64 bits of its key.
    fn add(&mut self, bucket: usize, contact: Contact, key: u64, now: Time) {
        if self.ends.is_empty() {
            self.ends.push(0);
            self.contacts.push_sketch(Sketch::new(now));
        }
        let Range { start, end } = self.range_of(bucket);
        self.contacts.insert(end, contact);
        self.ends[bucket..].iter_mut().for_each(|end| *end += 1);
        let shared = self.shared_bits(bucket);
        self.contacts.change(bucket, |sketch| {
            sketch.set(end - start, key << shared, contact.is_healthy())
        });
    }

    /// Removes the contact at `at`, and promotes the bucket's most recently seen replacement,
    /// unless its address group is full. Returns the promoted peer.
    fn evict(
        &mut self,
        bucket: usize,
        at: usize,
        peer_keys: PeerKeys<'_>,
        config: &Config,
    ) -> Option<Peer> {
        self.contacts.remove(at);
        self.ends[bucket..].iter_mut().for_each(|end| *end -= 1);
        let slot = at - self.range_of(bucket).start;
        self.contacts.change(bucket, |sketch| sketch.remove(slot));
        self.sketch(bucket, SKETCHED - 1, peer_keys);
        let replacement = self.replacements.remove(self.newest_replacement(bucket)?);
        let group = peer_keys.group(replacement.peer);
        let crowded = group != Group::NONE
            && count_group(self.peers_of(bucket), group, peer_keys) >= config.group_per_bucket;
        if crowded || self.group_is_full(group, peer_keys, config) {
            return None;
        }
        // The replacement answered some time ago, so mark it as least recently seen: it is checked
        // first.
        let contact = Contact::new(replacement.peer, Time::ZERO);
        self.add(
            bucket,
            contact,
            peer_keys.key_high(replacement.peer),
            Time::ZERO,
        );
        Some(replacement.peer)
    }

    fn group_is_full(&self, group: Group, peer_keys: PeerKeys<'_>, config: &Config) -> bool {
        group != Group::NONE
            && count_group(self.contacts.peers(0..self.len()), group, peer_keys)
                >= config.group_per_table
    }
}

#[allow(deprecated, reason = "released items stay")]
pub use crate::released::Sight;

/// The status in the table of a peer from which a message has just arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// The peer is a contact.
    Contact,
    /// The peer is not a contact, and its bucket has room for it.
    Room,
    /// The peer is not a contact, and its bucket has no room for it.
    Full,
}

fn count_group(peers: impl Iterator<Item = Peer>, group: Group, peer_keys: PeerKeys<'_>) -> usize {
    peers.filter(|peer| peer_keys.group(*peer) == group).count()
}
