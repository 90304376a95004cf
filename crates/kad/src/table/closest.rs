//! Selects the contacts closest to a target. Every lookup request needs them.
//!
//! Sets of contacts within a bucket are bit masks: `bit(i)` is the i-th contact, and `first(n)` the
//! first n.

use core::ops::Range;

use peerglass_core::{Key, Peer, PeerKeys};
use smallvec::SmallVec;

use super::sketch::{SKETCHED, bit, first, set_bits};
use super::{Location, Table};

impl Table {
    /// Appends to `out` the `n` healthy contacts closest to `target`, excluding `skip`. The set is
    /// exact, but its order is unspecified.
    pub fn closest(
        &self,
        target: Key,
        n: usize,
        skip: Peer,
        peer_keys: PeerKeys<'_>,
        out: &mut Vec<Peer>,
    ) {
        self.closest_except(target, n, self.locate(skip, peer_keys), peer_keys, out);
    }

    /// Like `closest`, for an excluded peer whose location is already known.
    pub(crate) fn closest_except(
        &self,
        target: Key,
        n: usize,
        skip: Location,
        peer_keys: PeerKeys<'_>,
        out: &mut Vec<Peer>,
    ) {
        let end = out.len() + n;
        for index in self.nearest_first(target) {
            let bucket = self.range_of(index);
            let needed = end - out.len();
            if bucket.len() > SKETCHED {
                self.closest_in_large_bucket(bucket, target, needed, skip.peer, peer_keys, out);
            } else if let Some(sketch) = self.contacts.sketch(index) {
                let skipped = skip
                    .at
                    .filter(|_| skip.bucket == index)
                    .map_or(0, |at| bit(at - bucket.start));
                let eligible = sketch.healthy & !skipped;
                let at = |slot: usize| self.contacts.peer(bucket.start + slot);
                if eligible.count_ones() as usize > needed {
                    let (closest, undecided, left) = sketch.closest(
                        target.high() << self.shared_bits(index),
                        needed as u32,
                        eligible,
                    );
                    out.extend(set_bits(closest).map(at));
                    out.extend(
                        sorted_by_full_key(set_bits(undecided).map(at), target, peer_keys)
                            .iter()
                            .take(left as usize),
                    );
                } else if eligible == first(bucket.len()) {
                    out.extend(self.contacts.peers(bucket));
                } else {
                    out.extend(set_bits(eligible).map(at));
                }
            }
            if out.len() == end {
                return;
            }
        }
    }

    /// Appends the `n` closest healthy contacts of a bucket that is too large for its sketch.
    #[cold]
    fn closest_in_large_bucket(
        &self,
        bucket: Range<usize>,
        target: Key,
        n: usize,
        skip: Peer,
        peer_keys: PeerKeys<'_>,
        out: &mut Vec<Peer>,
    ) {
        let eligible = bucket
            .map(|at| self.contacts.get(at))
            .filter(|contact| contact.is_healthy() && contact.peer != skip);
        let mut near: Vec<_> = eligible
            .map(|contact| (peer_keys.key(contact.peer) ^ target, contact.peer))
            .collect();
        if near.len() > n {
            near.select_nth_unstable(n);
            near.truncate(n);
        }
        out.extend(near.iter().map(|(_, peer)| *peer));
    }

    /// Iterates over the bucket indices, from the closest to `target` to the farthest.
    ///
    /// Bit *j* of the distance between owner and target orders bucket *j*. If the bit is set, the
    /// bucket is closer to the target than all later buckets; if it is clear, farther. The order is
    /// therefore: the set bits ascending, the last bucket, then the clear bits descending. There
    /// are at most 64 buckets, so the first word of the distance is enough.
    fn nearest_first(&self, target: Key) -> impl Iterator<Item = usize> + use<> {
        let last = self.ends.len().saturating_sub(1);
        let below_last = !(u64::MAX.checked_shr(last as u32).unwrap_or(0));
        let distance = self.own.distance(target).high();
        let mut up = distance & below_last;
        let mut down = !distance & below_last;
        let mut middle = true;
        core::iter::from_fn(move || {
            if up != 0 {
                let j = up.leading_zeros();
                up ^= 1 << (63 - j);
                return Some(j as usize);
            }
            if core::mem::take(&mut middle) {
                return Some(last);
            }
            let j = 63u32.checked_sub(down.trailing_zeros())?;
            down &= down - 1;
            Some(j as usize)
        })
    }
}

/// Sorts peers by their full keys, closest first. Only the few that a sketch cannot order need it.
#[inline]
fn sorted_by_full_key(
    peers: impl Iterator<Item = Peer>,
    target: Key,
    peer_keys: PeerKeys<'_>,
) -> SmallVec<Peer, 4> {
    let mut peers: SmallVec<Peer, 4> = peers.collect();
    if peers.len() > 1 {
        peers.sort_unstable_by_key(|peer| (peer_keys.key(*peer) ^ target, *peer));
    }
    peers
}
