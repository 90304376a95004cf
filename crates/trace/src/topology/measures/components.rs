//! The weakly connected components of a network.
//!
//! Every node is labelled with its component. When a link joins two components, the smaller takes
//! the label of the larger. Removing a link may split a component, but not if its ends share a
//! neighbour, which in a routing network they nearly always do. Otherwise, both sides are searched
//! alternately until they meet or one is exhausted. That side is a new component, and the search
//! took at most twice its size.

use super::links::Links;

/// The component of each node.
#[derive(Clone, Debug, Default)]
pub(super) struct Components {
    /// The component label of each node.
    labels: Vec<u32>,
    /// The number of nodes in each component; 0 if the label is free.
    sizes: Vec<u32>,
    free: Vec<u32>,
    /// For each node, the side from which the current search has visited it.
    seen: Vec<Seen>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Seen {
    #[default]
    Never,
    FromOne,
    FromOther,
}

impl Components {
    /// Adds a node as a component of its own.
    pub(super) fn up(&mut self, node: usize) {
        let nodes = self.labels.len().max(node + 1);
        self.labels.resize(nodes, 0);
        self.seen.resize(nodes, Seen::Never);
        self.add_component(&[node]);
    }

    /// Removes a node, which must have no neighbours left.
    pub(super) fn down(&mut self, node: usize) {
        self.shrink(self.labels[node], 1);
    }

    /// Merges the components of two nodes that have become neighbours.
    pub(super) fn join(&mut self, links: &Links, one: usize, other: usize) {
        let (one_label, other_label) = (self.labels[one], self.labels[other]);
        if one_label == other_label {
            return;
        }
        let one_is_larger = self.sizes[one_label as usize] >= self.sizes[other_label as usize];
        let (larger, smaller, within) = if one_is_larger {
            (one_label, other_label, other)
        } else {
            (other_label, one_label, one)
        };
        let mut moved = vec![within];
        self.labels[within] = larger;
        let mut next = 0;
        while let Some(node) = moved.get(next).copied() {
            next += 1;
            for neighbour in links.neighbours(node) {
                if self.labels[neighbour.node()] == smaller {
                    self.labels[neighbour.node()] = larger;
                    moved.push(neighbour.node());
                }
            }
        }
        self.shrink(smaller, moved.len());
        self.sizes[larger as usize] += moved.len() as u32;
    }

    /// Splits the component if needed, after two nodes without a common neighbour have separated.
    pub(super) fn separate(&mut self, links: &Links, one: usize, other: usize) {
        let mut sides = [vec![one], vec![other]];
        if let Some(exhausted) = self.search(links, &mut sides) {
            self.shrink(self.labels[one], sides[exhausted].len());
            self.add_component(&sides[exhausted]);
        }
        sides
            .iter()
            .flatten()
            .for_each(|node| self.seen[*node] = Seen::Never);
    }

    /// Returns the number of components and the size of the largest.
    pub(super) fn count(&self) -> (usize, usize) {
        (
            self.sizes.len() - self.free.len(),
            self.sizes.iter().copied().max().unwrap_or(0) as usize,
        )
    }

    /// Searches from both sides alternately. Returns the side that was exhausted without meeting
    /// the other, if any.
    fn search(&mut self, links: &Links, sides: &mut [Vec<usize>; 2]) -> Option<usize> {
        const MARKS: [Seen; 2] = [Seen::FromOne, Seen::FromOther];
        (0..2).for_each(|side| self.seen[sides[side][0]] = MARKS[side]);
        for next in 0.. {
            for side in 0..2 {
                let Some(node) = sides[side].get(next).copied() else {
                    return Some(side);
                };
                for neighbour in links.neighbours(node) {
                    let seen = &mut self.seen[neighbour.node()];
                    if *seen == Seen::Never {
                        *seen = MARKS[side];
                        sides[side].push(neighbour.node());
                    } else if *seen != MARKS[side] {
                        return None;
                    }
                }
            }
        }
        None
    }

    /// Creates a new component of these nodes.
    fn add_component(&mut self, nodes: &[usize]) {
        let label = self.free.pop().unwrap_or_else(|| {
            self.sizes.push(0);
            self.sizes.len() as u32 - 1
        });
        self.sizes[label as usize] = nodes.len() as u32;
        nodes.iter().for_each(|node| self.labels[*node] = label);
    }

    fn shrink(&mut self, label: u32, nodes: usize) {
        self.sizes[label as usize] -= nodes as u32;
        if self.sizes[label as usize] == 0 {
            self.free.push(label);
        }
    }
}
