//! [`Schedule`]: when the faults of one kind begin and end, and which nodes they affect.
//!
//! Faults alternate with recovery at random intervals, as in Maelstrom. Random partitions can be
//! harmless, and then a node that never retransmits would pass. So the last quarter of a test with
//! partitions always splits the nodes in halves: what is sent across in that time arrives only if
//! it is sent again.

use std::time::Duration;

use peerglass_core::Rng;

use crate::{Nemesis, Test};

/// A one-way partition: `[senders, receivers]` whose messages are dropped. Both lists are sorted.
pub(crate) type Cut = [Vec<usize>; 2];

/// One fault, with its times counted from the first request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) kind: Nemesis,
    pub(crate) start: Duration,
    pub(crate) end: Duration,
    /// The links that a partition cuts.
    pub(crate) cuts: Vec<Cut>,
    /// The nodes that are killed or paused.
    pub(crate) nodes: Vec<usize>,
    /// Whether it is the split in the last quarter.
    pub(crate) is_final_split: bool,
}

impl Fault {
    /// Returns whether the fault affects nothing, like a partition of too few nodes.
    pub(crate) fn is_empty(&self) -> bool {
        self.cuts.is_empty() && self.nodes.is_empty()
    }
}

/// The faults of one kind, in order. They do not overlap.
#[derive(Debug)]
pub(crate) struct Schedule {
    pub(crate) kind: Nemesis,
    rng: Rng,
    nodes: usize,
    /// The mean of the random intervals between the starts and ends of faults.
    interval: Duration,
    /// The test's time limit, by which every fault ends.
    limit: Duration,
    /// The start of the next fault.
    next: Duration,
}

impl Schedule {
    pub(crate) fn new(kind: Nemesis, test: &Test, mut rng: Rng) -> Self {
        let next = match kind {
            Nemesis::Partition | Nemesis::OneWay => Duration::ZERO,
            // A node has no state to lose at the start.
            Nemesis::Kill | Nemesis::Pause => {
                let latest = test.nemesis_interval.min(test.time_limit / 2);
                rng.duration(latest / 2, latest)
            }
        };
        Self {
            kind,
            rng,
            nodes: test.nodes.len(),
            interval: test.nemesis_interval,
            limit: test.time_limit,
            next,
        }
    }

    fn gap(&mut self) -> Duration {
        self.rng.duration(Duration::ZERO, 2 * self.interval)
    }

    fn partition(&mut self, order: &[usize], is_final_split: bool) -> Vec<Cut> {
        let count = order.len();
        let is_one_way = self.kind == Nemesis::OneWay;
        let size = match self.rng.below(4) {
            _ if is_final_split => count / 2,
            0 => 1,
            1 => (count - 1) / 3,
            2 => count / 2,
            _ if is_one_way => count - 1,
            _ => return ring(order),
        };
        let few = sorted(&order[..size]);
        let rest = sorted(&order[size..]);
        let mut cuts = vec![[few.clone(), rest.clone()]];
        cuts.extend((!is_one_way).then_some([rest, few]));
        cuts
    }
}

impl Iterator for Schedule {
    type Item = Fault;

    fn next(&mut self) -> Option<Fault> {
        let is_partition = matches!(self.kind, Nemesis::Partition | Nemesis::OneWay);
        let random_until = self.limit - self.limit / 4 * u32::from(is_partition);
        if self.next >= self.limit {
            return None;
        }
        let is_final_split = self.next >= random_until;
        let mut fault = Fault {
            kind: self.kind,
            start: self.next,
            end: self.limit,
            cuts: Vec::new(),
            nodes: Vec::new(),
            is_final_split,
        };
        self.next = self.limit;
        if !is_final_split {
            fault.end = random_until.min(fault.start + self.gap());
            self.next = random_until.min(fault.end + self.gap());
        }
        let mut order = Vec::from_iter(0..self.nodes);
        self.rng.shuffle(&mut order);
        if is_partition {
            fault.cuts = self.partition(&order, is_final_split);
            fault.cuts.retain(|cut| !cut.iter().any(Vec::is_empty));
        } else {
            let sizes = [1, (self.nodes - 1) / 2, self.nodes / 2 + 1, self.nodes];
            fault.nodes = sorted(&order[..sizes[self.rng.index(4)].max(1)]);
        }
        Some(fault)
    }
}

/// Returns the cuts after which each node receives from a different majority: its neighbours on a
/// ring.
fn ring(order: &[usize]) -> Vec<Cut> {
    let majority = order.len() / 2 + 1;
    let cut = |first: usize| {
        let mut rotated = order.to_vec();
        rotated.rotate_left(first);
        [sorted(&rotated[majority..]), vec![rotated[majority / 2]]]
    };
    (0..order.len()).map(cut).collect()
}

fn sorted(nodes: &[usize]) -> Vec<usize> {
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();
    nodes
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Workload;

    fn faults(kind: Nemesis, nodes: usize, seed: u64) -> Vec<Fault> {
        let mut test = Test::new(Workload::Echo, "");
        test.set_node_count(nodes);
        Schedule::new(kind, &test, Rng::new(seed)).collect()
    }

    #[test]
    fn every_seed_ends_with_a_complete_split_in_halves() {
        for (seed, nodes) in test_support::seeds(0..300).zip((2..9).cycle()) {
            let faults = faults(Nemesis::Partition, nodes, seed);
            assert!(faults[0].start.is_zero());
            assert!(faults.windows(2).all(|pair| pair[0].end <= pair[1].start));
            let last = faults.last().unwrap();
            assert_eq!((last.start.as_secs(), last.end.as_secs()), (45, 60));
            let [few, rest] = last.cuts[0].clone();
            assert_eq!((few.len(), rest.len()), (nodes / 2, nodes.div_ceil(2)));
            assert_eq!(last.cuts[1], [rest, few]);
        }
    }

    #[test]
    fn on_the_ring_each_node_hears_its_own_majority() {
        let cuts = ring(&[3, 0, 4, 1, 2]);
        let unheard = BTreeSet::from_iter(cuts.iter().map(|[from, _]| from));
        assert_eq!(unheard.len(), 5);
        let is_majority = |[from, to]: &Cut| from.len() == 2 && !from.contains(&to[0]);
        assert!(cuts.iter().all(is_majority));
    }

    #[test]
    fn a_single_node_can_be_killed_but_not_partitioned() {
        for seed in test_support::seeds(0..20) {
            let partitions = [Nemesis::Partition, Nemesis::OneWay].map(|it| faults(it, 1, seed));
            assert!(partitions.concat().iter().all(|it| it.cuts.is_empty()));
            assert_eq!(faults(Nemesis::Kill, 1, seed)[0].nodes, [0]);
        }
    }
}
