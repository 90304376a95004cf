//! Path lengths in hops from a sample of sources, by a multi-source breadth-first search.
//!
//! Up to 128 sources have a bit each. At depth `d`, a node holds the set of sources that reach it
//! within `d` hops, which follows from depth `d - 1` alone:
//!
//! ```text
//!   reached(0, node) = the node's own bit, if it is a source
//!   reached(d, node) = reached(d - 1, node)  or  reached(d - 1, every node that links to it)
//! ```
//!
//! Then et al. (*The more the merrier*, VLDB 2014) search from many sources with such sets. Here,
//! the sets of all depths are kept. After a change, a node is revisited at a depth only if a link
//! to it was added or removed, or if a set from which its own is computed changed. A small change
//! therefore costs little, and a large one never more than a search from scratch, which is the same
//! algorithm with all links new.

use std::collections::{BTreeMap, BTreeSet};
use std::hint::select_unpredictable;

use peerglass_core::{KeySeed, Peer};

use super::links::Links;

/// The number of sources in a set.
const SOURCES_PER_SET: usize = u128::BITS as usize;
/// The number of depths kept, enough for the shortest paths of a routing overlay. Deeper levels are
/// searched anew each time, or a long chain of peers would take memory quadratic in its length.
const KEPT_DEPTHS: usize = 8;

/// Returns a peer's rank in the order in which sources are sampled. It depends only on the peer's
/// number, so another peer joining or leaving changes at most one source.
pub(in super::super) fn sampling_rank(peer: Peer) -> u64 {
    KeySeed::new(0).high(peer)
}

/// The sampled sources, and the nodes that they reach.
#[derive(Clone, Debug, Default)]
pub(super) struct Paths {
    /// The maximum number of sources.
    max_sources: usize,
    /// The sources, keyed by (sampling rank, node), each with its bit index.
    sources: BTreeMap<(u64, usize), usize>,
    /// All other nodes that are up.
    others: BTreeSet<(u64, usize)>,
    /// The bit indices freed by former sources.
    free: Vec<usize>,
    sets: Vec<Reached>,
    /// The nodes to which a link was added or removed since the last measurement.
    touched: Queue,
}

/// Statistics of the paths from the sources to the nodes that they reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Hops {
    pub(super) paths: u64,
    /// The total length of all paths.
    pub(super) hops: u64,
    pub(super) longest: usize,
}

impl Hops {
    fn add(&mut self, depth: usize, paths: u64) {
        if paths > 0 {
            *self = Self {
                paths: self.paths + paths,
                hops: self.hops + depth as u64 * paths,
                longest: self.longest.max(depth),
            };
        }
    }
}

impl Paths {
    pub(super) fn new(max_sources: usize) -> Self {
        Self {
            max_sources,
            ..Self::default()
        }
    }

    pub(super) fn up(&mut self, node: usize) {
        self.others.insert((sampling_rank(Peer(node as u32)), node));
        let last = self.sources.last_key_value().map(|(last, _)| *last);
        if let Some(last) = last.filter(|last| {
            self.sources.len() == self.max_sources && self.others.first() < Some(last)
        }) {
            self.remove_source(last);
            self.others.insert(last);
        }
        self.fill();
    }

    pub(super) fn down(&mut self, node: usize) {
        let node = (sampling_rank(Peer(node as u32)), node);
        if !self.others.remove(&node) {
            self.remove_source(node);
            self.fill();
        }
    }

    /// Notes that a link to this node was added or removed.
    pub(super) fn touch(&mut self, node: usize) {
        self.touched.push(node);
    }

    /// Returns the number of sources.
    pub(super) fn sources(&self) -> usize {
        self.sources.len()
    }

    /// Applies all pending changes, and returns the path statistics.
    pub(super) fn measure(&mut self, links: &Links) -> Hops {
        let touched = self.touched.take();
        let all = self.sets.iter_mut().map(|set| {
            set.update(links, &touched, &mut self.touched);
            set.hops(links, &mut self.touched)
        });
        all.fold(Hops::default(), |all, set| Hops {
            paths: all.paths + set.paths,
            hops: all.hops + set.hops,
            longest: all.longest.max(set.longest),
        })
    }

    /// Promotes the next nodes by rank to sources, up to the limit.
    fn fill(&mut self) {
        while self.sources.len() < self.max_sources
            && let Some(next) = self.others.pop_first()
        {
            let bit = self.free.pop().unwrap_or(self.sources.len());
            self.sources.insert(next, bit);
            self.sets.resize_with(
                self.sets.len().max(bit / SOURCES_PER_SET + 1),
                Reached::default,
            );
            self.sets[bit / SOURCES_PER_SET].toggle(next.1, bit % SOURCES_PER_SET);
        }
    }

    fn remove_source(&mut self, source: (u64, usize)) {
        if let Some(bit) = self.sources.remove(&source) {
            self.sets[bit / SOURCES_PER_SET].toggle(source.1, bit % SOURCES_PER_SET);
            self.free.push(bit);
        }
    }
}

/// A queue of nodes to visit, without duplicates.
#[derive(Clone, Debug, Default)]
struct Queue {
    nodes: Vec<usize>,
    queued: Vec<bool>,
}

impl Queue {
    fn push(&mut self, node: usize) {
        if node >= self.queued.len() {
            self.queued.resize(node + 1, false);
        }
        if !std::mem::replace(&mut self.queued[node], true) {
            self.nodes.push(node);
        }
    }

    fn take(&mut self) -> Vec<usize> {
        self.nodes
            .iter()
            .for_each(|node| self.queued[*node] = false);
        std::mem::take(&mut self.nodes)
    }

    /// Queues these nodes and all nodes to which they link.
    fn push_reach(&mut self, links: &Links, nodes: impl Iterator<Item = usize>) {
        for node in nodes {
            self.push(node);
            links
                .neighbours(node)
                .iter()
                .filter(|neighbour| neighbour.is_outgoing())
                .for_each(|neighbour| self.push(neighbour.node()));
        }
    }
}

/// For each depth and node, the set of up to 128 sources that reach it.
#[derive(Clone, Debug, Default)]
struct Reached {
    /// The sets by depth, then by node. The last depth equals the one before, unless it is the
    /// deepest kept.
    depths: Vec<Vec<u128>>,
    /// The number of bits set at each depth: pairs of a source and a node within that many hops.
    pairs: Vec<u64>,
    /// The bits of all sources. A node that has them all can gain no more.
    all: u128,
    /// The sources added or removed since the last measurement.
    toggled: Vec<usize>,
}

impl Reached {
    /// Toggles whether `node` is the source of `bit`.
    fn toggle(&mut self, node: usize, bit: usize) {
        self.grow(node + 1);
        self.depths[0][node] ^= 1 << bit;
        self.all ^= 1 << bit;
        self.pairs[0] = self.all.count_ones().into();
        self.toggled.push(node);
    }

    fn grow(&mut self, nodes: usize) {
        self.depths.resize_with(self.depths.len().max(2), Vec::new);
        self.pairs.resize(self.depths.len(), 0);
        self.depths
            .iter_mut()
            .for_each(|depth| depth.resize(depth.len().max(nodes), 0));
    }

    fn update(&mut self, links: &Links, touched: &[usize], queue: &mut Queue) {
        self.grow(links.len());
        let mut changed: Vec<(usize, u128)> =
            self.toggled.drain(..).map(|node| (node, 0)).collect();
        for depth in 1..=KEPT_DEPTHS {
            if depth == self.depths.len() {
                // This depth was not stored because it equalled the previous one.
                let mut same = self.depths[depth - 1].clone();
                changed
                    .iter()
                    .for_each(|(node, before)| same[*node] = *before);
                self.pairs
                    .push(same.iter().map(|set| u64::from(set.count_ones())).sum());
                self.depths.push(same);
            }
            if 2 * touched.len() > links.len() {
                // Finding the affected nodes would cost more than visiting the others too.
                changed.clear();
                (0..links.len()).for_each(|node| queue.push(node));
            } else {
                touched.iter().for_each(|node| queue.push(*node));
                queue.push_reach(links, changed.drain(..).map(|(node, _)| node));
            }
            for node in queue.take() {
                let set = self.reached(links, &self.depths[depth - 1], node);
                let old = std::mem::replace(&mut self.depths[depth][node], set);
                if old != set {
                    self.pairs[depth] = self.pairs[depth] + u64::from(set.count_ones())
                        - u64::from(old.count_ones());
                    changed.push((node, old));
                }
            }
            if self.pairs[depth] == self.pairs[depth - 1] {
                self.depths.truncate(depth + 1);
                self.pairs.truncate(depth + 1);
                return;
            }
        }
    }

    fn hops(&self, links: &Links, queue: &mut Queue) -> Hops {
        let mut hops = Hops::default();
        (1..self.pairs.len())
            .for_each(|depth| hops.add(depth, self.pairs[depth] - self.pairs[depth - 1]));
        if self.pairs.len() > KEPT_DEPTHS && self.pairs[KEPT_DEPTHS] > self.pairs[KEPT_DEPTHS - 1] {
            self.search_deeper(links, queue, &mut hops);
        }
        hops
    }

    /// Continues the search from the deepest kept depth until no new node is reached.
    fn search_deeper(&self, links: &Links, queue: &mut Queue, hops: &mut Hops) {
        let mut sets = self.depths[KEPT_DEPTHS].clone();
        let mut grown: Vec<usize> = (0..sets.len())
            .filter(|node| sets[*node] != self.depths[KEPT_DEPTHS - 1][*node])
            .collect();
        for depth in KEPT_DEPTHS + 1.. {
            queue.push_reach(links, grown.drain(..));
            let next: Vec<(usize, u128)> = queue
                .take()
                .into_iter()
                .map(|node| (node, self.reached(links, &sets, node)))
                .collect();
            for (node, set) in next {
                let new = set ^ sets[node];
                if new != 0 {
                    hops.add(depth, new.count_ones().into());
                    sets[node] = set;
                    grown.push(node);
                }
            }
            if grown.is_empty() {
                return;
            }
        }
    }

    /// Returns the sources that reach `node` with one more hop than the sets `before`.
    fn reached(&self, links: &Links, before: &[u128], node: usize) -> u128 {
        let mut set = before[node];
        for neighbour in links.neighbours(node) {
            if set == self.all {
                break;
            }
            // A branch here would be mispredicted for every other link.
            set |= select_unpredictable(neighbour.is_incoming(), before[neighbour.node()], 0);
        }
        set
    }
}
