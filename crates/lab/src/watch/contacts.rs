//! Who knows whom: how soon newcomers find others, what sort of graph comes of it, and how long the
//! dead are remembered.
//!
//! # Small worlds
//!
//! In a village all neighbours of a peer know each other, and it is far to the next town. In a crowd
//! drawn by lot nobody's neighbours know each other, and everybody is a few steps away. A few links
//! to far places are enough to have both (Watts and Strogatz: *Collective dynamics of 'small-world'
//! networks*, Nature 1998). How much of a small world a graph is says the coefficient of Humphries
//! and Gurney (PLoS ONE 2008): both, held against a random graph with as many peers and links.
//!
//! ```text
//!   σ = (C / C_random) / (L / L_random)     C: clustering, L: mean path
//!   C_random = d / (n − 1)                  n peers with d neighbours each
//!   L_random = (ln n − 0.5772) / ln k + ½   who know k others each
//! ```
//!
//! 1 is a random graph; the larger, the more of a village in which nothing is far.

use std::collections::BTreeSet;
use std::fmt;

use peerglass_core::{Peer, Time};
use peerglass_trace::topology::measures::{Measured, Measures};
use peerglass_trace::topology::{Change, Link, Topology};
use peerglass_trace::{Record, What};
use serde::Serialize;

use super::breaking::Breaking;
use super::healing::{Healing, Wound};
use super::load::Spread;
use crate::summary::{MORE, Quantiles, mean, seconds};

/// Paths are measured from so many peers at most.
const SOURCES: usize = 500;

/// Who knew whom.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ContactReport {
    /// Seconds from when a peer first came in until it knew another.
    pub first_contact: Option<Quantiles>,
    /// Seconds until it knew enough others.
    pub enough_contacts: Option<Quantiles>,
    /// How many never knew enough.
    pub lonely: usize,
    /// At the end: how many others a peer knows.
    pub contacts: Spread,
    /// At the end: the share of contacts that are down.
    pub stale: f64,
    /// Seconds from when a peer went down until nobody who is up knew it any more.
    pub forgotten: Option<Quantiles>,
    /// How many are down at the end, and still known.
    pub remembered: usize,
    /// What became of the contacts across the last partition.
    pub partition: Option<Healing>,
    /// The graph at the end.
    pub graph: Option<GraphReport>,
}

/// The graph of those who are up and know each other, at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct GraphReport {
    /// Into how many parts it falls.
    pub parts: usize,
    /// The share of peers in the largest.
    pub largest: f64,
    /// Steps from one peer to another, on average.
    pub path: f64,
    /// The share of a peer's neighbours that know each other, on average.
    pub clustering: f64,
    /// How much of a small world it is: 1 for a random graph, more for a village in which nothing is
    /// far.
    pub small_world: Option<f64>,
    /// The share of peers that has to go until the others fall apart.
    pub breaks: Breaking,
}

impl ContactReport {
    /// One that has every number.
    pub(super) fn to_come() -> Self {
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

/// What is remembered of a peer.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    /// When it first came in.
    came: Option<Time>,
    /// It has known another, and enough.
    has_one: bool,
    has_enough: bool,
    /// How many of those who are up know it.
    known_by: u32,
    /// Since when it is down.
    gone: Option<Time>,
    /// When somebody last ceased to know it.
    dropped: Time,
}

impl Seen {
    /// Seconds from when it went down until nobody knew it, if both are so. That may still change:
    /// whoever comes back may remember it.
    fn forgotten(&self) -> Option<f64> {
        let gone = self.gone.filter(|_| self.known_by == 0)?;
        Some(self.dropped.since(gone).as_secs_f64())
    }
}

/// Who knows whom, as records tell it.
#[derive(Clone, Debug)]
pub(super) struct Contacts {
    enough: usize,
    topology: Topology,
    peers: Vec<Seen>,
    first: Vec<f64>,
    full: Vec<f64>,
    forgotten: Vec<f64>,
    wound: Wound,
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
            wound: Wound::default(),
        }
    }

    pub(super) fn see(&mut self, record: &Record) {
        let (now, peer) = (record.time, record.peer);
        match &record.what {
            // Who goes down takes its contacts along.
            What::Down { .. } => self.each_contact(peer, |contacts, other| {
                contacts.unlinked(peer, other, now);
            }),
            What::Fault { name: "cut", .. } => {
                self.topology.add(&record.view());
                return self.wound.see(&self.topology, now);
            }
            What::Up | What::Step { .. } => {}
            _ => return,
        }
        match self.topology.add(&record.view()) {
            Some(Change::Up(peer)) => {
                let seen = self.of(peer);
                seen.came.get_or_insert(now);
                let forgotten = seen.forgotten();
                seen.gone = None;
                self.forgotten.extend(forgotten);
            }
            Some(Change::Down(peer, _)) => self.of(peer).gone = Some(now),
            Some(Change::Resumed(peer, _)) => self.each_contact(peer, |contacts, other| {
                contacts.linked(peer, other, now);
            }),
            Some(Change::Linked(Link::Contact, from, to)) => self.linked(from, to, now),
            Some(Change::Unlinked(Link::Contact, from, to)) => self.unlinked(from, to, now),
            _ => {}
        }
    }

    fn of(&mut self, peer: Peer) -> &mut Seen {
        if self.peers.len() <= peer.index() {
            self.peers.resize(peer.index() + 1, Seen::default());
        }
        &mut self.peers[peer.index()]
    }

    fn each_contact(&mut self, peer: Peer, mut see: impl FnMut(&mut Self, Peer)) {
        let node = self.topology.peers().get(peer.index());
        let contacts: Vec<Peer> = node
            .into_iter()
            .flat_map(|node| node.contacts.iter().map(|contact| contact.peer))
            .collect();
        contacts.into_iter().for_each(|other| see(self, other));
    }

    fn linked(&mut self, from: Peer, to: Peer, now: Time) {
        self.of(to).known_by += 1;
        self.wound.change(from, to, true, now);
        let known = self.topology.peers()[from.index()].contacts.len();
        let is_enough = known >= self.enough;
        let seen = self.of(from);
        let Some(came) = seen.came else {
            return;
        };
        let after = now.since(came).as_secs_f64();
        let is_first = !std::mem::replace(&mut seen.has_one, true);
        let is_full = is_enough && !std::mem::replace(&mut seen.has_enough, true);
        self.first.extend(is_first.then_some(after));
        self.full.extend(is_full.then_some(after));
    }

    fn unlinked(&mut self, from: Peer, to: Peer, now: Time) {
        let seen = self.of(to);
        seen.known_by = seen.known_by.saturating_sub(1);
        seen.dropped = now;
        self.wound.change(from, to, false, now);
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
        let came = self.peers.iter().filter(|seen| seen.came.is_some());
        let down = || self.peers.iter().filter(|seen| seen.gone.is_some());
        let mut forgotten = self.forgotten.clone();
        forgotten.extend(down().filter_map(Seen::forgotten));
        ContactReport {
            first_contact: Quantiles::of(self.first.clone()),
            enough_contacts: Quantiles::of(self.full.clone()),
            lonely: came.filter(|seen| !seen.has_enough).count(),
            contacts: Spread::of(known),
            stale: mean(&stale).unwrap_or(0.0),
            forgotten: Quantiles::of(forgotten),
            remembered: down().filter(|seen| seen.known_by > 0).count(),
            partition: self.wound.report(),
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

    /// The neighbours of each peer that is up, whoever of the two knows the other.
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

/// How much of a small world it is, held against a random graph with as many peers and links.
fn small_world(measures: &Measures, neighbours: &[Vec<usize>]) -> Option<f64> {
    let peers = measures.nodes as f64;
    let degree = neighbours.iter().map(Vec::len).sum::<usize>() as f64 / peers;
    let clustering = degree / (peers - 1.0);
    let path = random_path(peers, measures.links as f64 / peers / (peers - 1.0));
    let sigma = measures.clustering / clustering / (measures.mean_path / path);
    (measures.out_degree.1 > 1.0 && sigma.is_finite()).then_some(sigma)
}

/// The mean steps from one peer to another in a random graph, where each knows each other by `chance`.
/// Whoever is not reached yet is reached by the next step if one of those reached last knows them.
fn random_path(peers: f64, chance: f64) -> f64 {
    let (mut last, mut left, mut steps, mut sum) = (1.0, peers - 1.0, 0.0, 0.0);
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
                write!(f, "{MORE}a new peer had {what} after {median} (median)")?;
            }
        }
        writeln!(f)?;
        if let Some(times) = &self.forgotten {
            writeln!(
                f,
                "  forgotten  all peers dropped a contact {} after it went down (median), {} at \
                 most{MORE}peers that are down but still a contact at the end: {}",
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
    let (before, left, after) = (healing.before, healing.left, healing.after);
    write!(
        f,
        "  partition  contacts across it: {before} at its start, {left} at its end, {after} at the \
         end of the run"
    )?;
    match healing.seconds {
        _ if 2 * left >= before => writeln!(f),
        Some(time) => writeln!(
            f,
            "{MORE}they were back at half of the first number {} after its end",
            seconds(time)
        ),
        None => writeln!(f, "{MORE}they never got back to half of the first number"),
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
        "{MORE}a shortest path between two peers has {:.2} hops on average\
         {MORE}clustering {:.3}: the fraction of a peer's neighbours that know each other",
        graph.path, graph.clustering
    )?;
    if let Some(sigma) = graph.small_world {
        write!(
            f,
            "{MORE}small-world index {sigma:.1}: a random graph has 1, a small world much more"
        )?;
    }
    for (order, fraction) in [
        ("peers fail at random", graph.breaks.chance),
        ("hubs fail first", graph.breaks.hubs),
    ] {
        write!(f, "{MORE}if {order}, most of the rest stay connected")?;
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
