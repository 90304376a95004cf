//! Completeness: the fraction of ideal Kademlia tables that the links fill.
//!
//! A peer's bucket `i` is for peers that share exactly `i` leading bits with its key, and holds `k`
//! of them, or all if there are fewer. All peers in one branch of the key space put the peers of
//! the sibling branch in the same bucket, so the slots of all tables follow from the number of
//! peers in each branch:
//!
//! ```text
//!              all                     a branch with `l` peers on its left and `r` on its right
//!            ╱     ╲                   has l · min(r, k) + r · min(l, k) slots
//!         0…         1…
//!        ╱  ╲       ╱  ╲
//!     00…   01…  10…   11…
//! ```
//!
//! A peer that joins or leaves changes only the branches above it, whose number is logarithmic in
//! the network's size.

use peerglass_core::{Key, KeySeed, Peer};

/// The slots of ideal tables, and the number that are filled.
#[derive(Clone, Debug)]
pub(super) struct Tables {
    /// The capacity of a bucket.
    k: u32,
    keys: KeySeed,
    /// The branches; the first is the whole key space.
    branches: Vec<Branch>,
    /// The number of links that each node has into each of its buckets.
    buckets: Vec<Vec<u32>>,
    /// The number of slots in all ideal tables.
    possible: u64,
    /// The number of slots that links fill.
    filled: u64,
}

/// Part of the key space, and the peers in it.
#[derive(Clone, Copy, Debug, Default)]
struct Branch {
    peers: u32,
    /// The key of a peer that has not been pushed down into a half, because it was alone in this
    /// branch.
    alone: Option<Key>,
    /// The indices of the two halves; 0 for a half that never had a peer.
    halves: [u32; 2],
}

impl Tables {
    pub(super) fn new(k: u32, keys: KeySeed) -> Self {
        Self {
            k,
            keys,
            branches: vec![Branch::default()],
            buckets: Vec::new(),
            possible: 0,
            filled: 0,
        }
    }

    pub(super) fn up(&mut self, node: usize) {
        self.buckets
            .resize_with(self.buckets.len().max(node + 1), Vec::new);
        let key = self.keys.key(Peer(node as u32));
        let mut at = 0;
        self.branches[at].peers += 1;
        for bit in 0..Key::BITS {
            if self.branches[at].peers == 1 {
                self.branches[at].alone = Some(key);
                return;
            }
            if let Some(other) = self.branches[at].alone.take() {
                let half = self.count(at, other.bit(bit), 1);
                self.branches[half].alone = Some(other);
            }
            at = self.count(at, key.bit(bit), 1);
        }
    }

    /// Removes a node, which must have no links left.
    pub(super) fn down(&mut self, node: usize) {
        let key = self.keys.key(Peer(node as u32));
        let mut at = 0;
        self.branches[at].peers -= 1;
        for bit in 0..Key::BITS {
            if self.branches[at].alone == Some(key) {
                self.branches[at].alone = None;
                return;
            }
            at = self.count(at, key.bit(bit), -1);
        }
    }

    pub(super) fn link(&mut self, from: usize, to: usize) {
        let in_bucket = self.bucket(from, to);
        *in_bucket += 1;
        self.filled += u64::from(*in_bucket <= self.k);
    }

    pub(super) fn unlink(&mut self, from: usize, to: usize) {
        let in_bucket = self.bucket(from, to);
        *in_bucket -= 1;
        self.filled -= u64::from(*in_bucket < self.k);
    }

    /// Returns the fraction of all slots that are filled.
    pub(super) fn completeness(&self) -> f64 {
        if self.possible > 0 {
            self.filled as f64 / self.possible as f64
        } else {
            1.0
        }
    }

    fn bucket(&mut self, from: usize, to: usize) -> &mut u32 {
        let key = |node: usize| self.keys.key(Peer(node as u32));
        let shared = key(from).common_prefix(key(to)) as usize;
        let buckets = &mut self.buckets[from];
        buckets.resize(buckets.len().max(shared + 1), 0);
        &mut buckets[shared]
    }

    /// Adds `by` to the number of peers in one half of a branch, and returns that half's index.
    fn count(&mut self, branch: usize, one: bool, by: i32) -> usize {
        let mut half = self.branches[branch].halves[usize::from(one)] as usize;
        if half == 0 {
            half = self.branches.len();
            self.branches.push(Branch::default());
            self.branches[branch].halves[usize::from(one)] = half as u32;
        }
        self.possible -= self.slots(branch);
        self.branches[half].peers = self.branches[half].peers.wrapping_add_signed(by);
        self.possible += self.slots(branch);
        half
    }

    fn slots(&self, branch: usize) -> u64 {
        let [left, right] = self.branches[branch].halves.map(|half| {
            if half > 0 {
                self.branches[half as usize].peers
            } else {
                0
            }
        });
        u64::from(left) * u64::from(right.min(self.k))
            + u64::from(right) * u64::from(left.min(self.k))
    }
}
