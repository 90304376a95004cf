//! After any sequence of changes, the measures match their definitions, which are computed here
//! naively from scratch.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Key, KeySeed, Peer};
use proptest::prelude::*;

use super::paths::sampling_rank;
use super::*;
use crate::Row;

const SEED: u64 = 7;
const K: u32 = 3;
/// The length of a ring that exceeds the depths kept.
const RING: u32 = 20;

/// A topology and its measures.
struct Followed {
    topology: Topology,
    measured: Measured,
}

impl Followed {
    fn new(kind: Link, sources: usize) -> Self {
        Self {
            topology: Topology::new(),
            measured: Measured::new(kind, sources).with_tables(K, KeySeed::new(SEED)),
        }
    }

    fn add(&mut self, kind: &str, name: &str, peer: u32, other: u32) {
        let row = Row {
            kind: kind.to_owned(),
            name: Some(name.to_owned()),
            peer: Peer(peer),
            other: Some(Peer(other)),
            ..Row::default()
        };
        if let Some(change) = self.topology.add(&row) {
            self.measured.follow(change, &self.topology);
        }
    }

    /// Creates `peers` peers with these contacts.
    fn knowing(peers: u32, links: &[(u32, u32)]) -> Self {
        let mut followed = Self::new(Link::Contact, 1000);
        (0..peers).for_each(|peer| followed.add("up", "", peer, 0));
        links
            .iter()
            .for_each(|(peer, other)| followed.add("step", "admit", *peer, *other));
        followed
    }
}

/// The reference graph: the peers that are up, and the links between distinct ones.
struct Plain {
    nodes: Vec<u32>,
    links: BTreeSet<(u32, u32)>,
}

impl Plain {
    fn of(topology: &Topology, kind: Link) -> Self {
        let nodes: Vec<u32> = (0..topology.peers().len() as u32)
            .filter(|peer| topology.peers()[*peer as usize].up)
            .collect();
        let links: Vec<(Peer, Peer)> = match kind {
            Link::Contact => {
                let contacts = |peer: &u32| {
                    topology.peers()[*peer as usize]
                        .contacts
                        .iter()
                        .map(|contact| contact.peer)
                        .collect::<Vec<_>>()
                };
                nodes
                    .iter()
                    .flat_map(|peer| contacts(peer).into_iter().map(|other| (Peer(*peer), other)))
                    .collect()
            }
            Link::Connection => topology
                .connections()
                .flat_map(|(one, other, _)| [(one, other), (other, one)])
                .collect(),
            Link::Transfer => topology
                .transfers()
                .map(|(from, to, _)| (from, to))
                .collect(),
        };
        let there = |peer: Peer| nodes.contains(&peer.0);
        let links = links
            .into_iter()
            .filter(|(from, to)| from != to && there(*from) && there(*to))
            .map(|(from, to)| (from.0, to.0))
            .collect();
        Self { nodes, links }
    }

    fn near(&self, one: u32, other: u32) -> bool {
        self.links.contains(&(one, other)) || self.links.contains(&(other, one))
    }

    /// Returns each node reachable from `source`, with its distance in hops.
    fn hops(&self, source: u32, linked: impl Fn(u32, u32) -> bool) -> Vec<(u32, usize)> {
        let mut found = vec![(source, 0)];
        let mut left: Vec<u32> = self
            .nodes
            .iter()
            .copied()
            .filter(|node| *node != source)
            .collect();
        let mut next = 0;
        while let Some((node, hops)) = found.get(next).copied() {
            next += 1;
            left.retain(|other| {
                let reached = linked(node, *other);
                found.extend(reached.then_some((*other, hops + 1)));
                !reached
            });
        }
        found
    }

    fn spread(&self, degree: impl Fn(u32) -> usize) -> (usize, f64, usize) {
        let degrees: Vec<usize> = self.nodes.iter().map(|node| degree(*node)).collect();
        let mean = self.links.len() as f64 / degrees.len().max(1) as f64;
        (
            degrees.iter().copied().min().unwrap_or(0),
            mean,
            degrees.iter().copied().max().unwrap_or(0),
        )
    }

    fn clustering(&self) -> f64 {
        let shares = self.nodes.iter().filter_map(|node| {
            let around: Vec<u32> = self
                .nodes
                .iter()
                .copied()
                .filter(|other| self.near(*node, *other))
                .collect();
            let pairs: Vec<(u32, u32)> = around
                .iter()
                .flat_map(|one| around.iter().map(|other| (*one, *other)))
                .filter(|(one, other)| one < other)
                .collect();
            let closed = pairs
                .iter()
                .filter(|(one, other)| self.near(*one, *other))
                .count();
            (!pairs.is_empty()).then(|| closed as f64 / pairs.len() as f64)
        });
        let shares: Vec<f64> = shares.collect();
        shares.iter().sum::<f64>() / shares.len().max(1) as f64
    }

    fn completeness(&self) -> f64 {
        let key = |node: u32| Key::derived(SEED, Peer(node));
        let mut held = 0;
        let mut possible = 0;
        for node in &self.nodes {
            // For each bucket, whether the node links to each peer that belongs there.
            let mut buckets = BTreeMap::<_, Vec<bool>>::new();
            for other in &self.nodes {
                let bucket = buckets.entry(key(*node).common_prefix(key(*other)));
                bucket
                    .or_default()
                    .push(self.links.contains(&(*node, *other)));
            }
            for (_, linked) in buckets.range(0..16) {
                possible += linked.len().min(K as usize);
                held += linked.iter().filter(|is| **is).count().min(K as usize);
            }
        }
        if possible > 0 {
            f64::from(held as u32) / f64::from(possible as u32)
        } else {
            1.0
        }
    }

    fn measures(&self, sources: usize) -> Measures {
        let mut by_rank = self.nodes.clone();
        by_rank.sort_by_key(|node| sampling_rank(Peer(*node)));
        by_rank.truncate(sources);
        let paths: Vec<usize> = by_rank
            .iter()
            .flat_map(|source| self.hops(*source, |from, to| self.links.contains(&(from, to))))
            .map(|(_, hops)| hops)
            .filter(|hops| *hops > 0)
            .collect();
        let mut parts: Vec<Vec<u32>> = Vec::new();
        for node in &self.nodes {
            if !parts.iter().any(|part| part.contains(node)) {
                let part = self.hops(*node, |one, other| self.near(one, other));
                parts.push(part.into_iter().map(|(node, _)| node).collect());
            }
        }
        Measures {
            nodes: self.nodes.len(),
            links: self.links.len(),
            out_degree: self
                .spread(|node| self.links.iter().filter(|(from, _)| *from == node).count()),
            in_degree: self.spread(|node| self.links.iter().filter(|(_, to)| *to == node).count()),
            components: parts.len(),
            largest: parts.iter().map(Vec::len).max().unwrap_or(0),
            mean_path: paths.iter().sum::<usize>() as f64 / paths.len().max(1) as f64,
            longest_path: paths.iter().copied().max().unwrap_or(0),
            sources: by_rank.len(),
            clustering: self.clustering(),
            completeness: Some(self.completeness()),
        }
    }
}

/// Compares the measures with the reference. Only the clustering, a floating-point sum whose last
/// bits depend on its order, may differ slightly.
fn assert_same(followed: &mut Followed, sources: usize) -> Result<(), TestCaseError> {
    let kind = followed.measured.kind;
    let plain = Plain::of(&followed.topology, kind).measures(sources);
    let kept = followed.measured.measures();
    prop_assert!(
        (kept.clustering - plain.clustering).abs() < 1e-12,
        "{} is not {}",
        kept.clustering,
        plain.clustering
    );
    prop_assert_eq!(
        &Measures {
            clustering: plain.clustering,
            ..kept.clone()
        },
        &plain
    );
    let mut rebuilt = Measured::new(kind, sources).with_tables(K, KeySeed::new(SEED));
    rebuilt.follow_all(&followed.topology);
    prop_assert_eq!(rebuilt.measures(), kept);
    Ok(())
}

const EVENTS: [(&str, &str); 9] = [
    ("up", ""),
    ("down", ""),
    ("step", "admit"),
    ("step", "admit"),
    ("step", "evict"),
    ("step", "resume"),
    ("step", "block"),
    ("link_up", ""),
    ("link_down", ""),
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(test_support::sized(64, 256)))]

    /// Uses few peers, so that every interaction of two occurs, including peers without an `up`
    /// record and links from a peer to itself.
    #[test]
    fn measures_are_those_of_their_definitions_after_every_change(
        kind in prop::sample::select(vec![Link::Contact, Link::Connection, Link::Transfer]),
        sources in 0usize..12,
        look_every in 1usize..6,
        events in prop::collection::vec((0..EVENTS.len(), 0u32..9, 0u32..9), 1..150),
    ) {
        let mut followed = Followed::new(kind, sources);
        for (at, (event, peer, other)) in events.into_iter().enumerate() {
            let (event, name) = EVENTS[event];
            followed.add(event, name, peer, other);
            if at % look_every == 0 {
                assert_same(&mut followed, sources)?;
            }
        }
        assert_same(&mut followed, sources)?;
    }

    /// Tests long paths that are cut and rejoined: a ring with some shortcuts.
    #[test]
    fn measures_match_their_definitions_on_long_paths(changes in prop::collection::vec((0..RING, 0..RING, 0u8..8), 1..20)) {
        let ring: Vec<(u32, u32)> = (0..RING).map(|peer| (peer, (peer + 1) % RING)).collect();
        let mut followed = Followed::knowing(RING, &ring);
        assert_same(&mut followed, 1000)?;
        for (peer, other, event) in changes {
            match event {
                0 => followed.add("step", "admit", peer, other),
                1 => followed.add("down", "", peer, 0),
                2 => {
                    followed.add("up", "", peer, 0);
                    followed.add("step", "resume", peer, 0);
                }
                3..6 => followed.add("step", "evict", peer, (peer + 1) % RING),
                _ => followed.add("step", "admit", peer, (peer + 1) % RING),
            }
            assert_same(&mut followed, 1000)?;
        }
    }
}

#[test]
fn a_ring_has_the_expected_path_lengths() {
    let ring: Vec<(u32, u32)> = (0..10).map(|node| (node, (node + 1) % 10)).collect();
    let measures = Followed::knowing(10, &ring).measured.measures();
    assert_eq!(
        (
            measures.nodes,
            measures.links,
            measures.components,
            measures.largest
        ),
        (10, 10, 1, 10)
    );
    assert_eq!(
        (
            measures.mean_path,
            measures.longest_path,
            measures.clustering,
            measures.sources
        ),
        (5.0, 9, 0.0, 10)
    );
    assert_eq!(
        (measures.out_degree, measures.in_degree),
        ((1, 1.0, 1), (1, 1.0, 1))
    );
}

#[test]
fn parts_that_are_not_linked_are_components_whatever_the_direction() {
    let measures = Followed::knowing(6, &[(0, 1), (2, 1), (3, 4)])
        .measured
        .measures();
    assert_eq!((measures.components, measures.largest), (3, 3));
}

#[test]
fn a_triangle_with_a_tail_clusters_as_watts_and_strogatz_say() {
    // Node 0 has three neighbours, of which one pair of three is linked; nodes 1 and 2 have two,
    // which are linked; node 3 has one.
    let measures = Followed::knowing(4, &[(0, 1), (1, 2), (2, 0), (0, 3)])
        .measured
        .measures();
    assert!((measures.clustering - (1.0 / 3.0 + 1.0 + 1.0) / 3.0).abs() < 1e-12);
}

#[test]
fn complete_tables_are_complete_and_missing_places_count() {
    let all: Vec<(u32, u32)> = (0..20)
        .flat_map(|one| {
            (0..20)
                .filter(move |other| *other != one)
                .map(move |other| (one, other))
        })
        .collect();
    let complete = |links: &[(u32, u32)], peers| {
        let mut followed = Followed::knowing(peers, links);
        followed.measured.measures().completeness
    };
    assert_eq!(complete(&all, 20), Some(1.0));
    assert_eq!(complete(&[], 20), Some(0.0));
    assert_eq!(complete(&[], 1), Some(1.0));
}

#[test]
fn no_network_at_all_has_measures() {
    let measures = Followed::new(Link::Contact, 10).measured.measures();
    assert_eq!(
        (measures.nodes, measures.components, measures.mean_path),
        (0, 0, 0.0)
    );
}
