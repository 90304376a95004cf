//! The assignment of leaves to shards.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::code::Code;
use super::error::ParityError;
use crate::{Cid, Link, ReadError};

/// Shard sizes are rounded up to a multiple of this many bytes, the unit of the code.
const SHARD_ALIGNMENT: usize = 64;

/// The shards of some content. The layout is derived from the leaves, so it is not stored.
#[derive(Debug)]
pub(super) struct Layout {
    /// Bytes of a shard.
    pub(super) shard: usize,
    code: Code,
    /// The leaves in each shard.
    shards: Vec<Vec<Link>>,
    /// The shard index of each leaf.
    shard_of: BTreeMap<Cid, usize>,
}

impl Layout {
    /// Assigns each distinct leaf to a shard. `leaves` must be in DAG order.
    pub(super) fn new(code: Code, leaves: &[Link]) -> Self {
        let largest = leaves.iter().map(|leaf| leaf.size as usize).max();
        let shard = largest
            .unwrap_or_default()
            .max(1)
            .next_multiple_of(SHARD_ALIGNMENT);
        let (mut shards, mut used): (Vec<Vec<Link>>, _) = (Vec::new(), 0);
        let mut seen = BTreeSet::new();
        let mut shard_of = BTreeMap::new();
        for leaf in leaves.iter().filter(|leaf| seen.insert(leaf.cid)) {
            used += leaf.size as usize;
            match shards.last_mut() {
                Some(last) if used <= shard => last.push(leaf.clone()),
                _ => {
                    used = leaf.size as usize;
                    shards.push(vec![leaf.clone()]);
                }
            }
            shard_of.insert(leaf.cid, shards.len() - 1);
        }
        Self {
            shard,
            code,
            shards,
            shard_of,
        }
    }

    pub(super) fn stripes(&self) -> usize {
        self.shards.len().div_ceil(self.code.data())
    }

    /// Returns the leaves in each shard of a stripe. The last stripe may have empty shards.
    pub(super) fn stripe(&self, stripe: usize) -> impl Iterator<Item = &[Link]> {
        let from = stripe * self.code.data();
        (from..from + self.code.data())
            .map(|number| self.shards.get(number).map_or(&[][..], Vec::as_slice))
    }

    /// Returns the size of a leaf in bytes.
    pub(super) fn size_of(&self, leaf: &Cid) -> Option<u64> {
        let shard = &self.shards[*self.shard_of.get(leaf)?];
        Some(shard.iter().find(|link| link.cid == *leaf)?.size)
    }

    /// Returns the stripe that contains this leaf.
    pub(super) fn find(&self, leaf: &Cid) -> Option<usize> {
        Some(self.shard_of.get(leaf)? / self.code.data())
    }

    /// Builds a shard from these leaves, padded with zeroes.
    pub(super) fn fill(
        &self,
        leaves: &[Link],
        read: impl Fn(&Cid) -> Result<Bytes, ReadError>,
    ) -> Result<Vec<u8>, ParityError> {
        let mut shard = Vec::with_capacity(self.shard);
        for leaf in leaves {
            let data = read(&leaf.cid)?;
            if data.len() as u64 != leaf.size {
                return Err(ParityError::Malformed(
                    "a block does not have its declared size",
                ));
            }
            shard.extend_from_slice(&data);
        }
        shard.resize(self.shard, 0);
        Ok(shard)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cid::RAW;
    use crate::hash::{HashKind, cid_of};

    fn leaf(name: u8, size: u64) -> Link {
        let cid = cid_of(RAW, HashKind::Blake3, &[name]);
        Link { cid, size }
    }

    #[test]
    fn small_leaves_share_a_shard_and_duplicates_are_assigned_once() {
        let leaves = [
            leaf(1, 100),
            leaf(2, 60),
            leaf(1, 100),
            leaf(3, 40),
            leaf(4, 90),
        ];
        let layout = Layout::new(Code::default(), &leaves);
        assert_eq!(layout.shard, 128);
        let shards: Vec<Vec<u64>> = layout
            .stripe(0)
            .map(|shard| shard.iter().map(|leaf| leaf.size).collect())
            .collect();
        assert_eq!(shards[..4], [vec![100], vec![60, 40], vec![90], vec![]]);
        assert_eq!((shards.len(), layout.stripes()), (32, 1));
        assert_eq!(layout.find(&leaves[4].cid), Some(0));
        assert_eq!(layout.find(&leaf(5, 1).cid), None);
    }
}
