//! [`History`]: the blocks that this peer has wanted, and wants no longer.
//!
//! A block travels without its CID, so corrupt bytes arrive as a block with another hash. Only a
//! block that was never wanted proves corruption. Any other may answer a want that has since been
//! cancelled, repeated or answered by another source.

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::Time;
use peerglass_store::Cid;

/// A block is remembered for at least this long, and for at least [`MIN_WANTS`] later wants. The
/// largest stream window drains in a quarter of this time on the slowest link.
const MIN_AGE: Duration = Duration::from_secs(3600);
const MIN_WANTS: usize = 1 << 16;
/// The size at which a generation ends regardless of its age. This bounds the memory.
const MAX_GENERATION: usize = 1 << 21;

/// Two generations of fingerprints. A collision can hide a corrupt block, but never blames an
/// honest peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// The CID fingerprints of the current generation.
    newer: BTreeSet<u32>,
    older: BTreeSet<u32>,
    /// The start of the `newer` generation.
    since: Time,
}

impl History {
    pub(crate) fn insert(&mut self, cid: &Cid, now: Time) {
        let is_old = self.newer.len() >= MIN_WANTS && now.since(self.since) >= MIN_AGE;
        if is_old || self.newer.len() >= MAX_GENERATION {
            self.older = core::mem::take(&mut self.newer);
            self.since = now;
        }
        self.newer.insert(fingerprint(cid));
    }

    pub(crate) fn contains(&self, cid: &Cid) -> bool {
        let fingerprint = fingerprint(cid);
        self.newer.contains(&fingerprint) || self.older.contains(&fingerprint)
    }
}

/// Uses the digest alone, which is the same for every version and codec of a block's CID.
fn fingerprint(cid: &Cid) -> u32 {
    let last = cid.hash().digest().iter().rev().take(4);
    last.fold(0, |all, byte| all << 8 | u32::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::leaf;

    #[test]
    fn a_block_is_forgotten_only_after_both_the_time_and_the_number_of_wants() {
        for (wants, hours, is_kept) in [(3, 0, true), (0, 9, true), (1, 9, true), (3, 9, false)] {
            let mut history = History::default();
            let wants = 1 + wants * MIN_WANTS as u32;
            for number in 0..wants {
                history.insert(&leaf(number), Time::ZERO + MIN_AGE * hours / wants * number);
            }
            assert_eq!(history.contains(&leaf(0)), is_kept, "{wants} {hours}");
            assert!(!history.contains(&leaf(wants)));
        }
    }
}
