//! The clustering coefficient: how often two neighbours of a node are neighbours themselves.
//!
//! Each node's triangles are counted. When two nodes become neighbours, each common neighbour gains
//! a triangle, and when they separate, loses one; no other node is affected. The mean over all
//! nodes is computed by degree from integers, so it is bit-for-bit independent of the history of
//! changes.

use super::links::Links;

/// The triangles of every node.
#[derive(Clone, Debug, Default)]
pub(super) struct Clustering {
    by_node: Vec<NodeCounts>,
    /// For each degree, the number of nodes and the sum of their triangles.
    by_degree: Vec<(u64, u64)>,
    /// The node whose neighbours are marked. Changes come peer by peer, so most can reuse the
    /// marks.
    marked: usize,
    marks: Vec<bool>,
}

#[derive(Clone, Copy, Debug, Default)]
struct NodeCounts {
    neighbours: u32,
    triangles: u64,
}

impl Clustering {
    pub(super) fn up(&mut self, node: usize) {
        let nodes = self.by_node.len().max(node + 1);
        self.by_node.resize(nodes, NodeCounts::default());
        self.marks.resize(nodes, false);
    }

    /// Notes that two nodes have become neighbours, and returns their number of common neighbours.
    pub(super) fn join(&mut self, links: &Links, one: usize, other: usize) -> u64 {
        self.change(links, one, other, 1)
    }

    /// Notes that two nodes are no longer neighbours, and returns their number of common
    /// neighbours.
    pub(super) fn separate(&mut self, links: &Links, one: usize, other: usize) -> u64 {
        self.change(links, one, other, -1)
    }

    /// Returns the mean fraction of neighbour pairs that are linked, over nodes with two or more
    /// neighbours.
    pub(super) fn mean(&self) -> f64 {
        let mut sum = 0.0;
        let mut nodes = 0;
        for (degree, (with, triangles)) in self.by_degree.iter().enumerate().skip(2) {
            sum += *triangles as f64 / (degree * (degree - 1) / 2) as f64;
            nodes += with;
        }
        if nodes > 0 { sum / nodes as f64 } else { 0.0 }
    }

    /// Adds (`by` = 1) or removes (`by` = -1) a pair of neighbours and its triangles. Returns the
    /// number of common neighbours.
    fn change(&mut self, links: &Links, one: usize, other: usize, by: i32) -> u64 {
        let (marked, other) = if self.marked == other {
            (other, one)
        } else {
            (one, other)
        };
        if self.marked == marked {
            self.marks[other] = by > 0;
        } else {
            links
                .neighbours(self.marked)
                .iter()
                .for_each(|neighbour| self.marks[neighbour.node()] = false);
            links
                .neighbours(marked)
                .iter()
                .for_each(|neighbour| self.marks[neighbour.node()] = true);
            self.marked = marked;
        }
        let mut shared = 0;
        for neighbour in links.neighbours(other) {
            let node = neighbour.node();
            if self.marks[node] {
                shared += 1;
                let counts = &mut self.by_node[node];
                counts.triangles = counts.triangles.wrapping_add_signed(by.into());
                let all = &mut self.by_degree[counts.neighbours as usize].1;
                *all = all.wrapping_add_signed(by.into());
            }
        }
        for node in [marked, other] {
            let NodeCounts {
                neighbours,
                triangles,
            } = self.by_node[node];
            let now = NodeCounts {
                neighbours: neighbours.wrapping_add_signed(by),
                triangles: triangles.wrapping_add_signed(shared * i64::from(by)),
            };
            self.count(self.by_node[node], -1);
            self.count(now, 1);
            self.by_node[node] = now;
        }
        shared as u64
    }

    fn count(&mut self, counts: NodeCounts, by: i64) {
        let degree = counts.neighbours as usize;
        // A node with fewer than two neighbours has no pair that could be linked.
        if degree < 2 {
            return;
        }
        self.by_degree
            .resize(self.by_degree.len().max(degree + 1), (0, 0));
        let (nodes, triangles) = &mut self.by_degree[degree];
        *nodes = nodes.wrapping_add_signed(by);
        *triangles = triangles.wrapping_add_signed(by * counts.triangles as i64);
    }
}
