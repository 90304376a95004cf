//! [`Sketch`]: a bit-sliced index of a bucket's keys, in half a cache line.
//!
//! A sketch stores the first key bits after the bucket's common prefix. It has one word per key
//! bit, and each word has one bit per contact:
//!
//! ```text
//!   contact        0 1 2 3 4 …
//!   first bit      1 0 0 1 1
//!   second bit     0 0 1 1 0          match a prefix of the target:  a few ANDs
//!   …                                 count the matches:             a popcount
//!   healthy        1 1 0 1 1
//! ```
//!
//! A sketch finds the contacts closest to a target, locates a peer, and counts the contacts in a
//! part of the bucket. It does so without computing any contact's key, and without unpredictable
//! branches. Contacts whose sketched bits are equal are left to the caller.

use peerglass_core::Time;

/// The number of contacts per bucket that a sketch covers, which exceeds k = 20. Any further
/// contacts are scanned linearly.
pub(super) const SKETCHED: usize = 32;

/// The number of bits stored per key.
const BITS: usize = 6;

/// The size of a sketch in 32-bit words.
pub(super) const WORDS: usize = BITS + 2;

/// The bit-sliced keys of one bucket. Sets of contacts are bit masks, with one bit per position.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sketch {
    /// The contacts that have not failed since they were last seen.
    pub(super) healthy: u32,
    /// One word per key bit, with one bit per contact.
    keys: [u32; BITS],
    /// The time at which a lookup last refreshed the bucket, in seconds.
    refreshed: u32,
}

impl Sketch {
    /// Creates the sketch of an empty bucket.
    pub(super) fn new(refreshed: Time) -> Self {
        Self {
            refreshed: seconds(refreshed),
            ..Self::default()
        }
    }

    #[inline]
    pub(super) fn from_words([healthy, refreshed, keys @ ..]: [u32; WORDS]) -> Self {
        Self {
            healthy,
            keys,
            refreshed,
        }
    }

    #[inline]
    pub(super) fn to_words(self) -> [u32; WORDS] {
        let [a, b, c, d, e, f] = self.keys;
        [self.healthy, self.refreshed, a, b, c, d, e, f]
    }

    pub(super) fn refresh(&mut self, now: Time) {
        self.refreshed = seconds(now);
    }

    pub(super) fn refreshed(&self) -> Time {
        Time::from_secs(u64::from(self.refreshed))
    }

    /// Returns the mask of contacts whose keys start with the first `bits` bits of `key`. All keys
    /// are passed with the bucket's common prefix shifted out.
    #[inline]
    pub(super) fn matching(&self, key: u64, bits: usize) -> u32 {
        self.keys
            .iter()
            .take(bits)
            .zip(0..)
            .fold(u32::MAX, |matching, (column, bit)| {
                matching & !(column ^ broadcast_bit(key, bit))
            })
    }

    /// Selects the `n` contacts in `among` that are closest to `key`. Returns the mask of those
    /// that are certainly selected, the mask of those that the sketched bits cannot decide, and the
    /// number of undecided ones still to select.
    #[inline]
    pub(super) fn closest(&self, key: u64, n: u32, among: u32) -> (u32, u32, u32) {
        let mut closest = 0;
        let mut undecided = among;
        let mut left = n;
        for (column, bit) in self.keys.iter().zip(0..) {
            let nearer = undecided & !(column ^ broadcast_bit(key, bit));
            let count = nearer.count_ones();
            // All ones if the whole nearer half fits, which leaves the farther half undecided.
            // Otherwise the nearer half stays undecided.
            let fits = u32::from(count <= left).wrapping_neg();
            closest |= nearer & fits;
            left -= count & fits;
            undecided &= nearer ^ fits;
        }
        let fits = u32::from(undecided.count_ones() <= left).wrapping_neg();
        (closest | undecided & fits, undecided & !fits, left)
    }

    /// Stores the key bits and health of the contact at position `at`.
    pub(super) fn set(&mut self, at: usize, key: u64, healthy: bool) {
        let mask = bit(at);
        for (column, bit) in self.keys.iter_mut().zip(0..) {
            *column = *column & !mask | broadcast_bit(key, bit) & mask;
        }
        self.set_healthy(at, healthy);
    }

    #[inline]
    pub(super) fn set_healthy(&mut self, at: usize, healthy: bool) {
        self.healthy = self.healthy & !bit(at) | if healthy { bit(at) } else { 0 };
    }

    /// Removes the contact at `at` and shifts the later ones down. The caller must `set` any
    /// contact that moves into the last sketched position.
    pub(super) fn remove(&mut self, at: usize) {
        let before = first(at);
        for column in self.keys.iter_mut().chain([&mut self.healthy]) {
            *column = *column & before | (*column >> 1) & !before;
        }
    }
}

/// Returns the mask of the contact at `at`, which is zero if the sketch does not cover it.
#[inline]
pub(super) fn bit(at: usize) -> u32 {
    1u32.checked_shl(at as u32).unwrap_or(0)
}

/// Returns the mask of the first `n` contacts.
#[inline]
pub(super) fn first(n: usize) -> u32 {
    bit(n).wrapping_sub(1)
}

/// Iterates over the positions of the set bits, in ascending order.
#[inline]
pub(super) fn set_bits(mut bits: u32) -> impl Iterator<Item = usize> {
    core::iter::from_fn(move || {
        let position = (bits != 0).then(|| bits.trailing_zeros() as usize);
        bits &= bits.wrapping_sub(1);
        position
    })
}

/// Broadcasts one bit of `key`, counted from the most significant, to all 32 positions.
#[inline]
fn broadcast_bit(key: u64, bit: u32) -> u32 {
    ((key << bit) as i64 >> 63) as u32
}

fn seconds(time: Time) -> u32 {
    u32::try_from(time.as_secs()).unwrap_or(u32::MAX)
}
