//! [`Measured`]: the links of one kind among the peers that are up, with incrementally updated
//! metrics (*measures*).
//!
//! ```text
//!   record ──▶ Topology::add ──change──▶ Measured::follow
//!                                          ├─▶ links, degrees, clustering, components, tables
//!                                          └─▶ paths: lazily, for all changes since the last query
//! ```
//!
//! The cost of a change depends on what it touches, not on the size of the network. There is no
//! separate batch algorithm: the measures of a snapshot are computed by applying all its peers and
//! links as changes, one by one.
//!
//! * *Degrees*: the numbers of links that begin and that end at a node. A change moves two nodes to
//!   another degree.
//! * *Clustering* (Watts and Strogatz 1998): the fraction of pairs of a node's neighbours that are
//!   linked, ignoring directions, averaged over nodes with two or more neighbours. After a change,
//!   the common neighbours of both ends gain or lose a triangle.
//! * *Components*: weakly connected, so directions are ignored. After a change, the smaller side is
//!   searched, and only if both ends have no common neighbour.
//! * *Path length*: the hops along links from a sample of sources to all nodes that they reach.
//!   After a change, the sets of sources are recomputed where they differ.
//! * *Completeness*: the fraction of the slots of ideal Kademlia tables (k per bucket, or all
//!   candidates if fewer) filled by peers that are up. A change updates one bucket, or the branches
//!   above a peer.
//!
//! Links from a peer to itself are ignored.

mod clustering;
mod components;
mod degrees;
mod inactive;
mod links;
pub(super) mod paths;
mod tables;
#[cfg(test)]
mod tests;

use peerglass_core::{KeySeed, Peer};

use super::{Change, Link, Topology};
use clustering::Clustering;
use components::Components;
use degrees::Degrees;
use inactive::InactiveLinks;
use links::Links;
use paths::Paths;
use tables::Tables;

/// The links of one kind among the peers that are up, and their measures.
#[derive(Clone, Debug)]
pub struct Measured {
    kind: Link,
    up: Vec<bool>,
    nodes: usize,
    links: Links,
    /// The links with an end that is down.
    inactive: InactiveLinks,
    /// The out-degrees.
    out: Degrees,
    /// The in-degrees.
    into: Degrees,
    clustering: Clustering,
    components: Components,
    paths: Paths,
    tables: Option<Tables>,
}

/// The metrics of a graph.
#[derive(Clone, Debug, PartialEq)]
pub struct Measures {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of links.
    pub links: usize,
    /// The minimum, mean and maximum out-degree.
    pub out_degree: (usize, f64, usize),
    /// The minimum, mean and maximum in-degree.
    pub in_degree: (usize, f64, usize),
    /// The number of weakly connected components.
    pub components: usize,
    /// The number of nodes in the largest component.
    pub largest: usize,
    /// The mean path length, over pairs with a path.
    pub mean_path: f64,
    /// The longest shortest path that was found: the diameter if all nodes were sources.
    pub longest_path: usize,
    /// The number of nodes from which paths were measured.
    pub sources: usize,
    /// The mean clustering coefficient.
    pub clustering: f64,
    /// The fraction of the slots of ideal Kademlia tables that the links fill, if the peers' keys
    /// are known.
    pub completeness: Option<f64>,
}

impl Measured {
    /// Creates an empty graph. Paths will be measured from at most `sources` peers.
    #[must_use]
    pub fn new(kind: Link, sources: usize) -> Self {
        Self {
            kind,
            up: Vec::new(),
            nodes: 0,
            links: Links::default(),
            inactive: InactiveLinks::default(),
            out: Degrees::default(),
            into: Degrees::default(),
            clustering: Clustering::default(),
            components: Components::default(),
            paths: Paths::new(sources),
            tables: None,
        }
    }

    /// Also compares the links with ideal tables of `k` slots per bucket. Peers that were already
    /// added are not accounted for.
    #[must_use]
    pub fn with_tables(self, k: u32, keys: KeySeed) -> Self {
        Self {
            tables: Some(Tables::new(k, keys)),
            ..self
        }
    }

    /// Adds all current peers and links of `topology`. Call this first to measure a snapshot, or to
    /// start in the middle of a run.
    pub fn follow_all(&mut self, topology: &Topology) {
        (0..)
            .map(Peer)
            .zip(topology.peers())
            .filter(|(_, node)| node.up)
            .for_each(|(peer, _)| self.up(peer));
        topology.each_link(self.kind, |from, to| self.add(from, to));
    }

    /// Applies a change that [`Topology::add`] returned.
    pub fn follow(&mut self, change: Change, topology: &Topology) {
        match change {
            Change::Up(peer) => self.up(peer),
            Change::Down(peer, _) => self.down(peer),
            Change::Resumed(peer, _) if self.kind == Link::Contact => {
                self.remove_outgoing(peer);
                topology.peers()[peer.index()]
                    .contacts
                    .iter()
                    .for_each(|contact| self.add(peer, contact.peer));
            }
            Change::Linked(kind, from, to) if kind == self.kind => self.add(from, to),
            Change::Unlinked(kind, from, to) if kind == self.kind => self.remove(from, to),
            _ => {}
        }
    }

    /// Returns the current measures. Path lengths are first updated with all changes since the last
    /// call.
    #[must_use]
    pub fn measures(&mut self) -> Measures {
        let hops = self.paths.measure(&self.links);
        let (components, largest) = self.components.count();
        Measures {
            nodes: self.nodes,
            links: self.out.links(),
            out_degree: self.out.spread(),
            in_degree: self.into.spread(),
            components,
            largest,
            mean_path: if hops.paths > 0 {
                hops.hops as f64 / hops.paths as f64
            } else {
                0.0
            },
            longest_path: hops.longest,
            sources: self.paths.sources(),
            clustering: self.clustering.mean(),
            completeness: self.tables.as_ref().map(Tables::completeness),
        }
    }

    fn is_up(&self, peer: Peer) -> bool {
        self.up.get(peer.index()).copied().unwrap_or(false)
    }

    fn up(&mut self, peer: Peer) {
        if self.is_up(peer) {
            return;
        }
        let node = peer.index();
        self.up.resize(self.up.len().max(node + 1), false);
        self.up[node] = true;
        self.nodes += 1;
        self.links.grow(node + 1);
        self.out.up(node);
        self.into.up(node);
        self.clustering.up(node);
        self.components.up(node);
        self.paths.up(node);
        self.tables.iter_mut().for_each(|tables| tables.up(node));
        for (from, to) in self.inactive.at(peer) {
            if self.is_up(from) && self.is_up(to) {
                self.inactive.remove(from, to);
                self.link(from.index(), to.index());
            }
        }
    }

    fn down(&mut self, peer: Peer) {
        if self.kind == Link::Contact {
            self.remove_outgoing(peer);
        }
        if !self.is_up(peer) {
            return;
        }
        let node = peer.index();
        for (from, to) in self.links.at(peer) {
            self.unlink(from.index(), to.index());
            self.inactive.add(from, to);
        }
        self.up[node] = false;
        self.nodes -= 1;
        self.out.down();
        self.into.down();
        self.components.down(node);
        self.paths.down(node);
        self.tables.iter_mut().for_each(|tables| tables.down(node));
    }

    /// Removes all links that begin at `peer`.
    fn remove_outgoing(&mut self, peer: Peer) {
        let active = if self.is_up(peer) {
            self.links.at(peer)
        } else {
            Vec::new()
        };
        for (from, to) in self
            .inactive
            .at(peer)
            .into_iter()
            .chain(active)
            .filter(|(from, _)| *from == peer)
        {
            self.remove(from, to);
        }
    }

    fn add(&mut self, from: Peer, to: Peer) {
        for (from, to) in self.directions(from, to) {
            if self.is_up(from) && self.is_up(to) {
                self.link(from.index(), to.index());
            } else {
                self.inactive.add(from, to);
            }
        }
    }

    fn remove(&mut self, from: Peer, to: Peer) {
        for (from, to) in self.directions(from, to) {
            if self.is_up(from) && self.is_up(to) {
                self.unlink(from.index(), to.index());
            } else {
                self.inactive.remove(from, to);
            }
        }
    }

    /// Returns the directed links for a pair: both directions for a connection, none for a loop.
    fn directions(&self, from: Peer, to: Peer) -> impl Iterator<Item = (Peer, Peer)> + use<> {
        let back = self.kind == Link::Connection;
        [(from, to)]
            .into_iter()
            .chain(back.then_some((to, from)))
            .filter(|(from, to)| from != to)
    }

    fn link(&mut self, from: usize, to: usize) {
        if self.links.add(from, to) {
            self.clustering.join(&self.links, from, to);
            self.components.join(&self.links, from, to);
        }
        self.out.change(from, 1);
        self.into.change(to, 1);
        self.paths.touch(to);
        self.tables
            .iter_mut()
            .for_each(|tables| tables.link(from, to));
    }

    fn unlink(&mut self, from: usize, to: usize) {
        if self.links.remove(from, to) && self.clustering.separate(&self.links, from, to) == 0 {
            self.components.separate(&self.links, from, to);
        }
        self.out.change(from, -1);
        self.into.change(to, -1);
        self.paths.touch(to);
        self.tables
            .iter_mut()
            .for_each(|tables| tables.unlink(from, to));
    }
}
