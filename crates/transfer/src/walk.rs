//! [`Walk`]: a pure iterator over the CIDs of a DAG.
//!
//! Depth-first order is the order of a file's bytes, so a media player can start before the
//! download ends. But a CID is known only once the block that links to it has arrived, and waiting
//! for each in turn would leave the connection idle. The walk therefore yields the CIDs that it
//! knows and leaves a *hole* for the links of each block in flight:
//!
//! ```text
//!   known            yielded so far                         when A's links come
//!   [root]           root                 →  ( )            [A B C D]
//!   [A B C D]        root A B             →  (A) (B) [C D]   [a1 a2 a3] (B) [C D]      next: a1, then a2, …
//! ```
//!
//! `( )` is a hole. The next CID is always the first known one in order: filling a hole puts its
//! children before everything that follows.
//!
//! Bounds: a DAG of 1 TiB has a million CIDs. The walk holds only the links that it has not yet
//! followed, in levels. Once these, plus the links expected from the holes, exceed `links_ahead`,
//! it yields no more blocks that may have links (unless there is no hole). A repeated sub-DAG is
//! skipped, so a hostile DAG in which every level links twice to the next costs its distinct blocks
//! rather than 2^depth.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_store::Cid;

use crate::RAW;

/// The number of visited inner blocks that are remembered. A 1 TiB file in 1 MiB blocks has 1,025.
const MAX_REMEMBERED: usize = 16_384;
/// The maximum number of deferred blocks: 1 TiB in 1 MiB blocks.
const MAX_DEFERRED: usize = 1 << 20;

/// A depth-first traversal of one DAG.
#[derive(Clone, Debug)]
pub struct Walk {
    segments: VecDeque<Segment>,
    /// The number of yielded inner blocks whose links are still awaited.
    holes: usize,
    /// The number of links that are known but not yet yielded.
    ahead: usize,
    /// The expected number of links per block at each depth: a moving average of those seen. An
    /// unseen depth uses the deepest known value.
    expected: Vec<usize>,
    /// The inner blocks that were expanded most recently. Further links to them are skipped.
    walked: BTreeSet<Cid>,
    walked_order: VecDeque<Cid>,
    /// The number of CIDs yielded.
    yielded: u64,
    /// Blocks to yield again after [`Walk::resume`], by depth.
    deferred: BTreeMap<u32, Vec<Cid>>,
}

#[derive(Clone, Debug)]
enum Segment {
    Links {
        links: std::vec::IntoIter<Cid>,
        depth: u32,
    },
    Hole {
        cid: Cid,
        depth: u32,
    },
}

/// The error for links that exceed the depth limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooDeep;

impl Walk {
    /// Creates a walk that yields `root` first.
    #[must_use]
    pub fn new(root: Cid) -> Self {
        Self {
            segments: VecDeque::from([Segment::Links {
                links: vec![root].into_iter(),
                depth: 0,
            }]),
            holes: 0,
            ahead: 1,
            expected: Vec::new(),
            walked: BTreeSet::new(),
            walked_order: VecDeque::new(),
            yielded: 0,
            deferred: BTreeMap::new(),
        }
    }

    /// Returns the next CID, if one is known and within the look-ahead. `links_ahead` limits the
    /// number of buffered links.
    pub fn next(&mut self, links_ahead: usize) -> Option<Cid> {
        loop {
            let (index, cid, depth) = self.first()?;
            let leaf = cid.codec() == RAW;
            let is_repeat = !leaf && (self.walked.contains(&cid) || self.has_hole(&cid));
            if !leaf && !is_repeat && !self.may_open(depth, links_ahead) {
                return None;
            }
            self.take_first(index);
            if is_repeat {
                continue;
            }
            if !leaf {
                self.holes += 1;
                self.segments.insert(index, Segment::Hole { cid, depth });
            }
            self.yielded += 1;
            return Some(cid);
        }
    }

    /// Fills the hole of `cid` with its links. Fails if they would be deeper than `deepest`.
    pub fn resolve(&mut self, cid: &Cid, links: Vec<Cid>, deepest: u32) -> Result<(), TooDeep> {
        let Some((index, depth)) = self.hole(cid) else {
            return Ok(());
        };
        self.learn(depth, links.len());
        self.holes -= 1;
        if links.is_empty() {
            self.segments.remove(index);
            return Ok(());
        }
        if depth >= deepest {
            return Err(TooDeep);
        }
        self.remember(*cid);
        self.ahead += links.len();
        self.segments[index] = Segment::Links {
            links: links.into_iter(),
            depth: depth + 1,
        };
        Ok(())
    }

    /// Puts a yielded block aside until [`Walk::resume`]. Returns `false` if too many are deferred.
    pub(crate) fn defer(&mut self, cid: Cid) -> bool {
        if self.deferred.values().map(Vec::len).sum::<usize>() >= MAX_DEFERRED {
            return false;
        }
        let depth = match self.hole(&cid) {
            Some((index, depth)) => {
                self.segments.remove(index);
                self.holes -= 1;
                depth
            }
            // The depth only matters for blocks with links.
            None => 0,
        };
        self.deferred.entry(depth).or_default().push(cid);
        true
    }

    /// Requeues the deferred blocks, if all other known CIDs were yielded. Returns whether it did.
    pub(crate) fn resume(&mut self) -> bool {
        if !self.is_drained() || self.deferred.is_empty() {
            return false;
        }
        for (depth, links) in core::mem::take(&mut self.deferred) {
            self.ahead += links.len();
            let links = links.into_iter();
            self.segments.push_back(Segment::Links { links, depth });
        }
        true
    }

    /// Returns whether every CID was yielded, every hole is filled and no block is deferred.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.holes == 0 && self.ahead == 0 && self.deferred.is_empty()
    }

    /// Returns whether every known CID was yielded.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.ahead == 0
    }

    /// Returns the number of CIDs yielded.
    #[must_use]
    pub fn met(&self) -> u64 {
        self.yielded
    }

    /// Returns the number of buffered links.
    #[must_use]
    pub fn held(&self) -> usize {
        self.ahead
    }

    /// Returns the first known CID, with the index of its segment and its depth.
    fn first(&self) -> Option<(usize, Cid, u32)> {
        let mut segments = self.segments.iter().enumerate();
        segments.find_map(|(index, segment)| match segment {
            Segment::Links { links, depth } => Some((index, *links.as_slice().first()?, *depth)),
            Segment::Hole { .. } => None,
        })
    }

    fn take_first(&mut self, index: usize) {
        if let Segment::Links { links, .. } = &mut self.segments[index] {
            links.next();
            self.ahead -= 1;
            if links.as_slice().is_empty() {
                self.segments.remove(index);
            }
        }
    }

    /// Returns the index and the depth of the hole of `cid`.
    fn hole(&self, cid: &Cid) -> Option<(usize, u32)> {
        let mut segments = self.segments.iter().enumerate();
        segments.find_map(|(index, segment)| match segment {
            Segment::Hole { cid: hole, depth } if hole == cid => Some((index, *depth)),
            _ => None,
        })
    }

    fn has_hole(&self, cid: &Cid) -> bool {
        self.holes > 0 && self.hole(cid).is_some()
    }

    /// Returns whether the look-ahead allows yielding another inner block.
    fn may_open(&self, depth: u32, links_ahead: usize) -> bool {
        self.holes == 0 || self.ahead + self.expected_links() + self.expect(depth) <= links_ahead
    }

    /// Returns the expected number of links of all holes, each estimated by its depth.
    fn expected_links(&self) -> usize {
        self.segments
            .iter()
            .map(|segment| match segment {
                Segment::Hole { depth, .. } => self.expect(*depth),
                Segment::Links { .. } => 0,
            })
            .sum()
    }

    fn expect(&self, depth: u32) -> usize {
        self.expected
            .get(depth as usize)
            .or(self.expected.last())
            .copied()
            .unwrap_or(1)
    }

    fn learn(&mut self, depth: u32, links: usize) {
        let depth = depth as usize;
        match self.expected.get_mut(depth) {
            Some(mean) => *mean = (*mean + links) / 2,
            None => self.expected.resize(depth + 1, links),
        }
    }

    fn remember(&mut self, cid: Cid) {
        if self.walked_order.len() >= MAX_REMEMBERED
            && let Some(oldest) = self.walked_order.pop_front()
        {
            self.walked.remove(&oldest);
        }
        if self.walked.insert(cid) {
            self.walked_order.push_back(cid);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{Dag, leaf, node};
    use proptest::prelude::*;

    const AHEAD: usize = 1000;

    fn take(walk: &mut Walk, n: usize) -> Vec<Cid> {
        (0..n).filter_map(|_| walk.next(AHEAD)).collect()
    }

    #[test]
    fn cids_come_depth_first_once_links_are_known() {
        let mut walk = Walk::new(node(0));
        assert_eq!(take(&mut walk, 9), [node(0)]);
        walk.resolve(&node(0), vec![node(1), node(2), leaf(9)], 9)
            .unwrap();
        assert_eq!(take(&mut walk, 2), [node(1), node(2)]);
        walk.resolve(&node(1), vec![leaf(1), leaf(2)], 9).unwrap();
        assert_eq!(
            take(&mut walk, 9),
            [leaf(1), leaf(2), leaf(9)],
            "the first child's leaves come before the last sibling"
        );
        assert!(!walk.is_done());
        walk.resolve(&node(2), vec![], 9).unwrap();
        assert!(walk.is_done());
    }

    #[test]
    fn a_dag_that_doubles_at_every_level_costs_its_distinct_blocks() {
        let mut walk = Walk::new(node(0));
        for level in 0..60 {
            assert_eq!(take(&mut walk, 9), [node(level)]);
            walk.resolve(&node(level), vec![node(level + 1), node(level + 1)], 99)
                .unwrap();
        }
        assert_eq!(walk.met(), 60);
    }

    #[test]
    fn a_dag_deeper_than_allowed_is_refused() {
        let mut walk = Walk::new(node(0));
        take(&mut walk, 1);
        walk.resolve(&node(0), vec![node(1)], 1).unwrap();
        take(&mut walk, 1);
        assert_eq!(walk.resolve(&node(1), vec![node(2)], 1), Err(TooDeep));
    }

    #[test]
    fn a_terabyte_file_never_holds_more_links_than_allowed() {
        let mut walk = Walk::new(node(0));
        let mut open: VecDeque<Cid> = take(&mut walk, 1).into();
        let mut inner = 0;
        let mut leaves = 0;
        while let Some(cid) = open.pop_front() {
            let links = match cid == node(0) {
                true => (1..=64).map(node).collect(),
                false => (0..1024).map(|i| leaf(inner * 1024 + i)).collect(),
            };
            inner += 1;
            walk.resolve(&cid, links, 9).unwrap();
            while let Some(cid) = walk.next(4096) {
                if cid.codec() == RAW {
                    leaves += 1
                } else {
                    open.push_back(cid)
                }
                assert!(walk.held() <= 4096 + 1024, "{}", walk.held());
                if open.len() >= 40 {
                    break;
                }
            }
        }
        while walk.next(4096).is_some() {
            leaves += 1;
        }
        assert_eq!((inner, leaves), (65, 64 * 1024));
    }

    proptest! {
        /// In any arrival order, the walk yields every distinct inner block and every leaf, and
        /// terminates.
        #[test]
        fn every_walk_visits_all_blocks_and_terminates(dag in Dag::any(), picks in proptest::collection::vec(any::<u16>(), 1..50)) {
            let mut walk = Walk::new(dag.root);
            let mut open = Vec::new();
            let mut met = BTreeSet::new();
            for turn in 0.. {
                prop_assert!(turn < 100_000);
                while let Some(cid) = walk.next(20) {
                    met.insert(cid);
                    if cid.codec() != RAW { open.push(cid) }
                }
                if open.is_empty() { break }
                let cid = open.swap_remove(usize::from(picks[turn % picks.len()]) % open.len());
                walk.resolve(&cid, dag.links(&cid), 64).unwrap();
            }
            prop_assert!(walk.is_done());
            prop_assert_eq!(met, dag.blocks.keys().copied().collect());
        }
    }
}
