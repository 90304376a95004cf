//! Metrics of the contact graph: how fast new peers find contacts, the graph's structure, and how
//! long crashed peers stay in other peers' tables.
//!
//! # Small worlds
//!
//! A lattice has high clustering and long paths. A random graph has low clustering and short paths.
//! A few long-range links give a lattice both high clustering and short paths (Watts and Strogatz:
//! *Collective dynamics of 'small-world' networks*, Nature 1998). The small-world coefficient of
//! Humphries and Gurney (PLoS ONE 2008) compares both quantities with those of a random graph that
//! has as many peers and links.
//!
//! ```text
//!   σ = (C / C_random) / (L / L_random)     C: clustering, L: mean path
//!   C_random = d / (n − 1)                  n peers with d neighbours each
//!   L_random                                estimated by `random_path`
//! ```
//!
//! A random graph has σ = 1. Larger values mean more clustering for the same path length.

use std::collections::BTreeSet;
use std::fmt;

use peerglass_core::{Peer, Time};
use peerglass_trace::topology::measures::{Measured, Measures};
use peerglass_trace::topology::{Change, Link, Topology};
use peerglass_trace::{Record, What};
use serde::Serialize;

use super::healing::{Healing, PartitionTracker};
use super::load::Spread;
use super::resilience::Breaking;
use crate::summary::{NEXT_LINE, Quantiles, mean, seconds};

/// The maximum number of source peers from which path lengths are measured.
const SOURCES: usize = 500;

/// Metrics of the peers' contacts.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ContactReport {
    /// The seconds from a peer's first start until it had a contact.
    pub first_contact: Option<Quantiles>,
    /// The seconds from a peer's first start until it had `watch.enough` contacts.
    pub enough_contacts: Option<Quantiles>,
    /// The number of peers that never had that many contacts.
    pub lonely: usize,
    /// The number of contacts per live peer at the end.
    pub contacts: Spread,
    /// The fraction of contacts that are down at the end.
    pub stale: f64,
    /// The seconds from a peer going down until no live peer had it as a contact.
    pub forgotten: Option<Quantiles>,
    /// The number of peers that are down at the end, but still a contact of a live peer.
    pub remembered: usize,
    /// The recovery of the contacts across the last partition.
    pub partition: Option<Healing>,
    /// The graph at the end.
    pub graph: Option<GraphReport>,
}

/// The contact graph of the live peers at the end of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct GraphReport {
    /// The number of connected components.
    pub parts: usize,
    /// The fraction of peers in the largest component.
    pub largest: f64,
    /// The mean length of a shortest path, in hops.
    pub path: f64,
    /// The clustering coefficient: the mean fraction of a peer's neighbours that know each other.
    pub clustering: f64,
    /// The small-world coefficient: 1 for a random graph, and more for one with high clustering and
    /// short paths.
    pub small_world: Option<f64>,
    /// The fraction of peers that must fail for the graph to fragment.
    pub breaks: Breaking,
}

impl ContactReport {
    /// Returns a placeholder report in which every metric is present.
    pub(super) fn placeholder() -> Self {
        let times = Some(Quantiles::default());
        Self {
            first_contact: times,
            enough_contacts: times,
            forgotten: times,
            partition: Some(Healing {
                seconds: Some(0.0),
                ..Healing::default()
            }),
            graph: Some(GraphReport {
                small_world: Some(0.0),
                ..GraphReport::default()
            }),
            ..Self::default()
        }
    }
}

/// The tracked state of one peer.
#[derive(Clone, Copy, Debug, Default)]
struct PeerState {
    /// The time of the peer's first start.
    started: Option<Time>,
    /// Set once the peer has had a contact.
    has_one: bool,
    /// Set once the peer has had `watch.enough` contacts.
    has_enough: bool,
    /// The number of live peers that have this one as a contact.
    known_by: u32,
    /// The time at which the peer went down, if it is down.
    down_since: Option<Time>,
    /// The last time that another peer dropped this one as a contact.
    dropped: Time,
}

impl PeerState {
    /// Returns the seconds from the peer going down until no live peer knew it, if both have
    /// happened. The result can still change, because a peer that restarts may remember this one.
    fn forgotten(&self) -> Option<f64> {
        let down_since = self.down_since.filter(|_| self.known_by == 0)?;
        Some(self.dropped.since(down_since).as_secs_f64())
    }
}

/// The contact graph, reconstructed from records.
#[derive(Clone, Debug)]
pub(super) struct Contacts {
    /// `watch.enough`: the number of contacts that a peer should reach.
    enough: usize,
    topology: Topology,
    peers: Vec<PeerState>,
    /// The samples for `ContactReport::first_contact`.
    first: Vec<f64>,
    /// The samples for `ContactReport::enough_contacts`.
    full: Vec<f64>,
    /// The samples for `ContactReport::forgotten` from peers that have since restarted.
    forgotten: Vec<f64>,
    partition_tracker: PartitionTracker,
}

impl Contacts {
    pub(super) fn new(enough: u32) -> Self {
        Self {
            enough: enough as usize,
            topology: Topology::new(),
            peers: Vec::new(),
            first: Vec::new(),
            full: Vec::new(),
            forgotten: Vec::new(),
            partition_tracker: PartitionTracker::default(),
        }
    }

    pub(super) fn observe(&mut self, record: &Record) {
        let now = record.time;
        let peer = record.peer;
        match &record.what {
            // A peer that goes down loses its links to its contacts.
            What::Down { .. } => self.each_contact(peer, |contacts, other| {
                contacts.unlinked(peer, other, now);
            }),
            What::Fault { name: "cut", .. } => {
                self.topology.add(&record.view());
                return self.partition_tracker.observe(&self.topology, now);
            }
            What::Up | What::Step { .. } => {}
            _ => return,
        }
        match self.topology.add(&record.view()) {
            Some(Change::Up(peer)) => {
                let state = self.of(peer);
                state.started.get_or_insert(now);
                let forgotten = state.forgotten();
                state.down_since = None;
                self.forgotten.extend(forgotten);
            }
            Some(Change::Down(peer, _)) => self.of(peer).down_since = Some(now),
            Some(Change::Resumed(peer, _)) => self.each_contact(peer, |contacts, other| {
                contacts.linked(peer, other, now);
            }),
            Some(Change::Linked(Link::Contact, from, to)) => self.linked(from, to, now),
            Some(Change::Unlinked(Link::Contact, from, to)) => self.unlinked(from, to, now),
            _ => {}
        }
    }

    fn of(&mut self, peer: Peer) -> &mut PeerState {
        if self.peers.len() <= peer.index() {
            self.peers.resize(peer.index() + 1, PeerState::default());
        }
        &mut self.peers[peer.index()]
    }

    fn each_contact(&mut self, peer: Peer, mut observe: impl FnMut(&mut Self, Peer)) {
        let node = self.topology.peers().get(peer.index());
        let contacts: Vec<Peer> = node
            .into_iter()
            .flat_map(|node| node.contacts.iter().map(|contact| contact.peer))
            .collect();
        contacts.into_iter().for_each(|other| observe(self, other));
    }

    fn linked(&mut self, from: Peer, to: Peer, now: Time) {
        self.of(to).known_by += 1;
        self.partition_tracker.change(from, to, true, now);
        let known = self.topology.peers()[from.index()].contacts.len();
        let is_enough = known >= self.enough;
        let state = self.of(from);
        let Some(started) = state.started else {
            return;
        };
        let after = now.since(started).as_secs_f64();
        let is_first = !std::mem::replace(&mut state.has_one, true);
        let is_full = is_enough && !std::mem::replace(&mut state.has_enough, true);
        self.first.extend(is_first.then_some(after));
        self.full.extend(is_full.then_some(after));
    }

    fn unlinked(&mut self, from: Peer, to: Peer, now: Time) {
        let state = self.of(to);
        state.known_by = state.known_by.saturating_sub(1);
        state.dropped = now;
        self.partition_tracker.change(from, to, false, now);
    }

    pub(super) fn report(&self) -> ContactReport {
        let nodes = || self.topology.peers().iter().filter(|node| node.up);
        let is_up = |peer: Peer| {
            let node = self.topology.peers().get(peer.index());
            node.is_some_and(|node| node.up)
        };
        let known: Vec<f64> = nodes().map(|node| node.contacts.len() as f64).collect();
        let all = nodes().flat_map(|node| &node.contacts);
        let stale: Vec<f64> = all
            .map(|contact| f64::from(u8::from(!is_up(contact.peer))))
            .collect();
        let started = self.peers.iter().filter(|state| state.started.is_some());
        let down = || self.peers.iter().filter(|state| state.down_since.is_some());
        let mut forgotten = self.forgotten.clone();
        forgotten.extend(down().filter_map(PeerState::forgotten));
        ContactReport {
            first_contact: Quantiles::of(self.first.clone()),
            enough_contacts: Quantiles::of(self.full.clone()),
            lonely: started.filter(|state| !state.has_enough).count(),
            contacts: Spread::of(known),
            stale: mean(&stale).unwrap_or(0.0),
            forgotten: Quantiles::of(forgotten),
            remembered: down().filter(|state| state.known_by > 0).count(),
            partition: self.partition_tracker.report(),
            graph: self.graph(),
        }
    }

    fn graph(&self) -> Option<GraphReport> {
        let mut measured = Measured::new(Link::Contact, SOURCES);
        measured.follow_all(&self.topology);
        let measures = measured.measures();
        let neighbours = self.neighbours();
        (measures.links > 0).then(|| GraphReport {
            parts: measures.components,
            largest: measures.largest as f64 / measures.nodes as f64,
            path: measures.mean_path,
            clustering: measures.clustering,
            small_world: small_world(&measures, &neighbours),
            breaks: Breaking::of(&neighbours),
        })
    }

    /// Returns the adjacency lists of the live peers, ignoring the direction of links.
    fn neighbours(&self) -> Vec<Vec<usize>> {
        let peers = self.topology.peers();
        let up = (0..peers.len()).filter(|peer| peers[*peer].up);
        let mut numbers = vec![None; peers.len()];
        up.zip(0..)
            .for_each(|(peer, node)| numbers[peer] = Some(node));
        let number = |peer: Peer| numbers.get(peer.index()).copied().flatten();
        let mut neighbours = vec![BTreeSet::new(); self.topology.up()];
        for (from, node) in (0..).map(Peer).zip(peers) {
            for to in node.contacts.iter().map(|contact| contact.peer) {
                if let (Some(from), Some(to)) = (number(from), number(to))
                    && from != to
                {
                    neighbours[from].insert(to);
                    neighbours[to].insert(from);
                }
            }
        }
        let list = |all: BTreeSet<usize>| all.into_iter().collect();
        neighbours.into_iter().map(list).collect()
    }
}

/// Returns the small-world coefficient, relative to a random graph with as many peers and links.
fn small_world(measures: &Measures, neighbours: &[Vec<usize>]) -> Option<f64> {
    let peers = measures.nodes as f64;
    let degree = neighbours.iter().map(Vec::len).sum::<usize>() as f64 / peers;
    let clustering = degree / (peers - 1.0);
    let path = random_path(peers, measures.links as f64 / peers / (peers - 1.0));
    let sigma = measures.clustering / clustering / (measures.mean_path / path);
    (measures.out_degree.1 > 1.0 && sigma.is_finite()).then_some(sigma)
}

/// Estimates the mean path length of a random graph in which each link exists with probability
/// `chance`. It follows a breadth-first search: each step reaches the remaining peers that have a
/// link from the previous frontier.
fn random_path(peers: f64, chance: f64) -> f64 {
    let mut last = 1.0;
    let mut left = peers - 1.0;
    let mut steps = 0.0;
    let mut sum = 0.0;
    while last > 1e-6 && left > 1e-6 {
        steps += 1.0;
        last = left * (1.0 - libm::pow(1.0 - chance, last));
        left -= last;
        sum += steps * last;
    }
    sum / (peers - 1.0 - left)
}

impl fmt::Display for ContactReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(graph) = &self.graph else {
            return writeln!(f, "  contacts   none are recorded between live peers");
        };
        write!(
            f,
            "  contacts   at the end, a peer has {:.1} on average and {:.0} at most; \
             {:.1} % of them are down",
            self.contacts.mean,
            self.contacts.max,
            self.stale * 100.0
        )?;
        for (what, times) in [
            ("its first contact", &self.first_contact),
            (
                "`watch.enough` contacts (default 20)",
                &self.enough_contacts,
            ),
        ] {
            if let Some(times) = times {
                let median = seconds(times.p50);
                write!(
                    f,
                    "{NEXT_LINE}a new peer had {what} after {median} (median)"
                )?;
            }
        }
        writeln!(f)?;
        if let Some(times) = &self.forgotten {
            writeln!(
                f,
                "  forgotten  all peers dropped a contact {} after it went down (median), {} at \
                 most{NEXT_LINE}peers that are down but still a contact at the end: {}",
                seconds(times.p50),
                seconds(times.max),
                self.remembered
            )?;
        }
        if let Some(healing) = &self.partition {
            write_healing(f, healing)?;
        }
        write_graph(f, graph)
    }
}

fn write_healing(f: &mut fmt::Formatter<'_>, healing: &Healing) -> fmt::Result {
    let before = healing.before;
    let left = healing.left;
    let after = healing.after;
    write!(
        f,
        "  partition  contacts across it: {before} at its start, {left} at its end, {after} at the \
         end of the run"
    )?;
    match healing.seconds {
        _ if 2 * left >= before => writeln!(f),
        Some(time) => writeln!(
            f,
            "{NEXT_LINE}they were back at half of the first number {} after its end",
            seconds(time)
        ),
        None => writeln!(
            f,
            "{NEXT_LINE}they never got back to half of the first number"
        ),
    }
}

fn write_graph(f: &mut fmt::Formatter<'_>, graph: &GraphReport) -> fmt::Result {
    match graph.parts {
        1 => f.write_str("  graph      all live peers are connected through their contacts")?,
        parts => write!(
            f,
            "  graph      the live peers form {parts} separate groups; the largest has {:.1} % of \
             them",
            graph.largest * 100.0
        )?,
    }
    write!(
        f,
        "{NEXT_LINE}a shortest path between two peers has {:.2} hops on average\
         {NEXT_LINE}clustering {:.3}: the fraction of a peer's neighbours that know each other",
        graph.path, graph.clustering
    )?;
    if let Some(sigma) = graph.small_world {
        write!(
            f,
            "{NEXT_LINE}small-world index {sigma:.1}: a random graph has 1, a small world much more"
        )?;
    }
    for (order, fraction) in [
        ("peers fail at random", graph.breaks.chance),
        ("hubs fail first", graph.breaks.hubs),
    ] {
        write!(f, "{NEXT_LINE}if {order}, most of the rest stay connected")?;
        if fraction < 1.0 {
            write!(f, " until {:.0} % of all have failed", fraction * 100.0)?;
        } else {
            f.write_str(", however many fail")?;
        }
    }
    writeln!(f)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_tells_a_graph_that_splits_from_one_that_never_does() {
        let graph = GraphReport {
            parts: 1,
            breaks: Breaking {
                chance: 1.0,
                hubs: 0.25,
            },
            ..GraphReport::default()
        };
        let report = ContactReport {
            graph: Some(graph),
            ..ContactReport::default()
        };
        let text = report.to_string();
        for sentence in [
            "all live peers are connected",
            "at random, most of the rest stay connected, however many fail\n",
            "hubs fail first, most of the rest stay connected until 25 % of all have failed\n",
        ] {
            assert!(text.contains(sentence), "{text}");
        }
    }
}
