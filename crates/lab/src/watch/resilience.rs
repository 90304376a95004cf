//! Resilience: the fraction of peers that can fail before the overlay fragments.
//!
//! A graph with similar degrees everywhere stays connected until nearly all peers have failed. A
//! graph with a few hubs does so under random failures, but fragments quickly when the hubs fail
//! (Albert, Jeong, Barabási: *Error and attack tolerance of complex networks*, Nature 2000). So
//! there are two measurements: with peers removed at random, and in order of decreasing degree.
//!
//! Recomputing the components after each removal would be slow. The peers are instead added back in
//! reverse order, so that components only merge (union-find).

use peerglass_core::{KeySeed, Peer};
use serde::Serialize;

/// The fraction of peers that must fail until the largest component has fewer than half of the
/// remaining peers; 1 if that never happens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Breaking {
    /// The fraction if peers fail at random.
    pub chance: f64,
    /// The fraction if the peers with the most neighbours fail first.
    pub hubs: f64,
}

impl Breaking {
    /// Measures an undirected graph, given as adjacency lists.
    pub(super) fn of(neighbours: &[Vec<usize>]) -> Self {
        let mut nodes: Vec<usize> = (0..neighbours.len()).collect();
        nodes.sort_unstable_by_key(|node| KeySeed::new(0).high(Peer(*node as u32)));
        let chance = breaking_fraction(neighbours, &nodes);
        nodes.sort_by_key(|node| std::cmp::Reverse(neighbours[*node].len()));
        Self {
            chance,
            hubs: breaking_fraction(neighbours, &nodes),
        }
    }
}

/// Returns the fraction at which the graph fragments if nodes fail in this `order`.
fn breaking_fraction(neighbours: &[Vec<usize>], order: &[usize]) -> f64 {
    let mut parts = Components::new(neighbours.len());
    let mut largest = 0;
    let mut down = order.len();
    for (left, node) in (1..).zip(order.iter().rev()) {
        largest = largest.max(parts.add(*node, &neighbours[*node]));
        if 2 * largest < left {
            down = order.len() - left;
        }
    }
    down as f64 / order.len().max(1) as f64
}

/// The connected components of the nodes added so far, as a union-find forest.
struct Components {
    /// Each node's parent. A root is its own parent, and a node that has not been added has none.
    parent: Vec<Option<usize>>,
    sizes: Vec<usize>,
}

impl Components {
    fn new(nodes: usize) -> Self {
        Self {
            parent: vec![None; nodes],
            sizes: vec![1; nodes],
        }
    }

    /// Adds a node, and returns the size of its component.
    fn add(&mut self, node: usize, neighbours: &[usize]) -> usize {
        self.parent[node] = Some(node);
        let mut root = node;
        for other in neighbours {
            let Some(other) = self.root(*other).filter(|other| *other != root) else {
                continue;
            };
            let (small, large) = if self.sizes[other] < self.sizes[root] {
                (other, root)
            } else {
                (root, other)
            };
            self.parent[small] = Some(large);
            self.sizes[large] += self.sizes[small];
            root = large;
        }
        self.sizes[root]
    }

    fn root(&mut self, mut node: usize) -> Option<usize> {
        while let Some(parent) = self.parent[node]
            && parent != node
        {
            self.parent[node] = self.parent[parent];
            node = parent;
        }
        self.parent[node]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn graph(nodes: usize, links: &[(usize, usize)]) -> Vec<Vec<usize>> {
        let mut neighbours = vec![Vec::new(); nodes];
        for (one, other) in links {
            neighbours[*one].push(*other);
            neighbours[*other].push(*one);
        }
        neighbours
    }

    #[test]
    fn a_star_fragments_without_its_hub_and_a_clique_never_fragments() {
        let star: Vec<_> = (1..20).map(|leaf| (0, leaf)).collect();
        let found = Breaking::of(&graph(20, &star));
        assert_eq!(found.hubs, 0.05);
        assert!(found.chance > found.hubs, "{found:?}");
        let clique: Vec<_> = (0..10).flat_map(|a| (0..a).map(move |b| (a, b))).collect();
        let found = Breaking::of(&graph(10, &clique));
        assert_eq!((found.chance, found.hubs), (1.0, 1.0));
    }

    /// Returns the size of the largest component, by brute force.
    fn largest(neighbours: &[Vec<usize>], there: &[usize]) -> usize {
        let part = |first: usize| {
            let mut seen = vec![first];
            let mut open = vec![first];
            while let Some(node) = open.pop() {
                for other in &neighbours[node] {
                    if there.contains(other) && !seen.contains(other) {
                        seen.push(*other);
                        open.push(*other);
                    }
                }
            }
            seen.len()
        };
        there.iter().map(|node| part(*node)).max().unwrap_or(0)
    }

    proptest! {
        #[test]
        fn adding_nodes_in_reverse_equals_removing_them(links in prop::collection::vec((0usize..12, 0usize..12), 0..30)) {
            let neighbours = graph(12, &links);
            let order: Vec<usize> = (0..12).collect();
            let first = (0..12).find(|down| 2 * largest(&neighbours, &order[*down..]) < 12 - down);
            let fraction = breaking_fraction(&neighbours, &order);
            prop_assert_eq!(fraction, first.unwrap_or(12) as f64 / 12.0);
        }
    }
}
