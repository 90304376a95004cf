//! [`Graph`]: a snapshot of the links of one kind, for metrics that are computed only on demand.
//!
//! Nodes are the peers that are up, numbered from 0; links are directed from a peer to its contact.
//! Betweenness (Brandes 2001, directed, not normalised) needs the shortest paths of all pairs. It
//! is exact up to a given number of sources, and beyond that is estimated from a sample: the same
//! one with which [`measures`](super::measures) estimates path lengths.

use std::collections::VecDeque;

use peerglass_core::Peer;

use super::measures::paths::sampling_rank;
use super::{Link, Topology};

/// Links among peers.
#[derive(Clone, Debug)]
pub struct Graph {
    /// The peer behind each node.
    peers: Vec<Peer>,
    /// The nodes that each node links to, in ascending order.
    to: Vec<Vec<u32>>,
}

impl Graph {
    /// Builds the graph of the links of this kind among the peers that are up.
    #[must_use]
    pub fn of(topology: &Topology, kind: Link) -> Self {
        let peers: Vec<Peer> = topology
            .peers()
            .iter()
            .enumerate()
            .filter(|(_, node)| node.up)
            .map(|(i, _)| Peer(i as u32))
            .collect();
        let mut node_of = vec![u32::MAX; topology.peers().len()];
        for (node, peer) in peers.iter().enumerate() {
            node_of[peer.index()] = node as u32;
        }
        let node_of = |peer: Peer| {
            node_of
                .get(peer.index())
                .copied()
                .filter(|node| *node != u32::MAX)
        };
        let mut to = vec![Vec::new(); peers.len()];
        topology.each_link(kind, |one, other| {
            if let (Some(one), Some(other)) = (node_of(one), node_of(other)) {
                to[one as usize].push(other);
                if kind == Link::Connection {
                    to[other as usize].push(one);
                }
            }
        });
        to.iter_mut().for_each(|list| list.sort_unstable());
        Self { peers, to }
    }

    /// Returns the peer behind each node.
    #[must_use]
    pub fn peers(&self) -> &[Peer] {
        &self.peers
    }

    /// Returns each node's betweenness: the number of shortest paths through it, from at most
    /// `sources` sources. Counts from a sample are scaled up to all nodes.
    #[must_use]
    pub fn betweenness(&self, sources: usize) -> Vec<f64> {
        let sources = self.sample(sources);
        let nodes = self.to.len();
        let mut total = vec![0.0; nodes];
        for source in &sources {
            let mut depth = vec![u32::MAX; nodes];
            let mut path_counts = vec![0.0f64; nodes];
            let mut dependency = vec![0.0f64; nodes];
            let mut order = Vec::new();
            let mut queue = VecDeque::from([*source]);
            (depth[*source as usize], path_counts[*source as usize]) = (0, 1.0);
            while let Some(node) = queue.pop_front() {
                order.push(node);
                for to in &self.to[node as usize] {
                    if depth[*to as usize] == u32::MAX {
                        depth[*to as usize] = depth[node as usize] + 1;
                        queue.push_back(*to);
                    }
                    if depth[*to as usize] == depth[node as usize] + 1 {
                        path_counts[*to as usize] += path_counts[node as usize];
                    }
                }
            }
            for node in order.into_iter().rev() {
                for to in &self.to[node as usize] {
                    if depth[*to as usize] == depth[node as usize] + 1 {
                        dependency[node as usize] += path_counts[node as usize]
                            / path_counts[*to as usize]
                            * (1.0 + dependency[*to as usize]);
                    }
                }
                if node != *source {
                    total[node as usize] += dependency[node as usize];
                }
            }
        }
        let scale = if sources.is_empty() {
            1.0
        } else {
            nodes as f64 / sources.len() as f64
        };
        total.iter_mut().for_each(|count| *count *= scale);
        total
    }

    /// Returns the first `limit` nodes in the pseudorandom sampling order.
    fn sample(&self, limit: usize) -> Vec<u32> {
        let mut nodes: Vec<u32> = (0..self.peers.len() as u32).collect();
        nodes.sort_unstable_by_key(|node| sampling_rank(self.peers[*node as usize]));
        nodes.truncate(limit);
        nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(links: &[(u32, u32)], nodes: u32) -> Graph {
        let mut to = vec![Vec::new(); nodes as usize];
        links
            .iter()
            .for_each(|(from, end)| to[*from as usize].push(*end));
        Graph {
            peers: (0..nodes).map(Peer).collect(),
            to,
        }
    }

    #[test]
    fn a_node_on_all_paths_has_full_betweenness() {
        // 0 and 1 reach 3 and 4 only through 2: four paths. Paths that end at 2 have no
        // intermediate node.
        let through = graph(&[(0, 2), (1, 2), (2, 3), (2, 4)], 5).betweenness(100);
        assert_eq!(through, [0.0, 0.0, 4.0, 0.0, 0.0]);
        // Two paths of equal length count half each.
        let shared = graph(&[(0, 1), (0, 2), (1, 3), (2, 3)], 4).betweenness(100);
        assert_eq!(shared, [0.0, 0.5, 0.5, 0.0]);
    }

    #[test]
    fn an_empty_graph_has_no_betweenness() {
        assert!(graph(&[], 0).betweenness(10).is_empty());
    }
}
