//! Adjacency lists, which can be searched from both ends of a link.

use peerglass_core::Peer;

/// A neighbour and the directions of its links, packed into one word because whole networks are
/// traversed through these. A [`Topology`](super::Topology) limits the numbers of live peers, so
/// they fit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Neighbour(u32);

/// A link goes to the neighbour.
const OUTGOING: u32 = 1 << 31;
/// A link comes from the neighbour.
const INCOMING: u32 = 1 << 30;

impl Neighbour {
    pub(super) fn node(self) -> usize {
        (self.0 & !(OUTGOING | INCOMING)) as usize
    }

    pub(super) fn is_outgoing(self) -> bool {
        self.0 & OUTGOING != 0
    }

    pub(super) fn is_incoming(self) -> bool {
        self.0 & INCOMING != 0
    }
}

/// The links among nodes that are up.
#[derive(Clone, Debug, Default)]
pub(super) struct Links {
    /// The neighbours of each node.
    neighbours: Vec<Vec<Neighbour>>,
}

impl Links {
    pub(super) fn grow(&mut self, nodes: usize) {
        self.neighbours
            .resize_with(nodes.max(self.neighbours.len()), Vec::new);
    }

    /// Returns the number of nodes, including those that are down.
    pub(super) fn len(&self) -> usize {
        self.neighbours.len()
    }

    /// Returns the neighbours of a node, each once.
    pub(super) fn neighbours(&self, node: usize) -> &[Neighbour] {
        &self.neighbours[node]
    }

    /// Returns the links that begin or end at a peer.
    pub(super) fn at(&self, peer: Peer) -> Vec<(Peer, Peer)> {
        let both = |neighbour: &Neighbour| {
            let other = Peer(neighbour.node() as u32);
            [
                neighbour.is_outgoing().then_some((peer, other)),
                neighbour.is_incoming().then_some((other, peer)),
            ]
        };
        self.neighbours[peer.index()]
            .iter()
            .flat_map(both)
            .flatten()
            .collect()
    }

    /// Adds a link, and returns whether the nodes were not neighbours before.
    pub(super) fn add(&mut self, from: usize, to: usize) -> bool {
        let new = !self.joined(from, to);
        for (node, other, direction) in [(from, to, OUTGOING), (to, from, INCOMING)] {
            let neighbours = &mut self.neighbours[node];
            if new {
                neighbours.push(Neighbour(other as u32 | direction));
            } else if let Some(neighbour) = neighbours
                .iter_mut()
                .find(|neighbour| neighbour.node() == other)
            {
                neighbour.0 |= direction;
            }
        }
        new
    }

    /// Removes a link, and returns whether the nodes are no longer neighbours.
    pub(super) fn remove(&mut self, from: usize, to: usize) -> bool {
        let mut is_unlinked = false;
        for (node, other, direction) in [(from, to, OUTGOING), (to, from, INCOMING)] {
            let neighbours = &mut self.neighbours[node];
            if let Some(at) = neighbours
                .iter()
                .position(|neighbour| neighbour.node() == other)
            {
                neighbours[at].0 &= !direction;
                is_unlinked = neighbours[at].0 & (OUTGOING | INCOMING) == 0;
                if is_unlinked {
                    neighbours.swap_remove(at);
                }
            }
        }
        is_unlinked
    }

    /// Returns whether the nodes are linked in either direction.
    fn joined(&self, one: usize, other: usize) -> bool {
        // Searches the shorter list: a bootstrap peer is known by thousands.
        let (one, other) = if self.neighbours[one].len() <= self.neighbours[other].len() {
            (one, other)
        } else {
            (other, one)
        };
        self.neighbours[one]
            .iter()
            .any(|neighbour| neighbour.node() == other)
    }
}
