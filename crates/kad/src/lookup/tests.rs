//! Properties of the lookup, in the style of rust-libp2p's `closest.rs`.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Key, Rng};
use proptest::prelude::*;

use super::*;

const SHAPE: Shape = Shape {
    k: 20,
    alpha: 3,
    beta: 20,
    patience: Duration::from_secs(2),
    shortlist: 160,
    per_answer: 40,
};
const ME: Peer = Peer(u32::MAX);

fn distance(peer: Peer, target: u64) -> u64 {
    (Key::derived(1, peer) ^ Key::derived(2, Peer(target as u32))).high()
}

/// Returns the distance function for `target`.
fn from(target: u64) -> impl Fn(Peer) -> u64 + Copy {
    move |peer| distance(peer, target)
}

/// Returns `peers` sorted by distance to `target`, closest first.
fn sorted(peers: impl IntoIterator<Item = Peer>, target: u64) -> Vec<Peer> {
    let mut peers: Vec<Peer> = peers.into_iter().collect();
    peers.sort_by_key(|peer| distance(*peer, target));
    peers
}

fn first(peers: u32) -> Vec<Peer> {
    (0..peers).map(Peer).collect()
}

/// A generated network: the peers that each peer returns, and the peers that never answer.
struct World {
    target: u64,
    knows: BTreeMap<Peer, Vec<Peer>>,
    silent: BTreeSet<Peer>,
}

impl World {
    fn random(peers: u32, each: usize, silent: f64, seed: u64) -> World {
        let mut rng = Rng::new(seed);
        let knows = (0..peers)
            .map(|p| {
                (
                    Peer(p),
                    (0..each)
                        .map(|_| Peer(rng.below(u64::from(peers)) as u32))
                        .collect(),
                )
            })
            .collect();
        let silent = (0..peers)
            .map(Peer)
            .filter(|_| rng.chance(silent))
            .collect();
        World {
            target: seed,
            knows,
            silent,
        }
    }

    /// Runs the lookup to its end, checking the invariants at every step. Returns the queried
    /// peers.
    fn run(&self, lookup: &mut Lookup, rng: &mut Rng) -> Vec<Peer> {
        let mut asked = Vec::new();
        let mut in_flight = Vec::new();
        let mut now = Time::ZERO;
        loop {
            match lookup.next(now, from(self.target)) {
                Next::Query(peer) => {
                    assert!(!asked.contains(&peer), "{peer} is asked twice");
                    assert_ne!(peer, ME);
                    asked.push(peer);
                    in_flight.push(peer);
                    assert!(lookup.in_flight() <= lookup.shape.alpha);
                }
                Next::Waiting => {
                    assert!(!in_flight.is_empty(), "it waits for nobody");
                    let peer = in_flight.swap_remove(rng.index(in_flight.len()));
                    // Short enough that no query reaches the soft timeout, however long the RNG
                    // delays it.
                    now += Duration::from_millis(5);
                    if self.silent.contains(&peer) {
                        assert!(lookup.on_failure(peer));
                    } else {
                        let named = self.knows.get(&peer).cloned().unwrap_or_default();
                        assert!(lookup.on_answer(peer, &named, from(self.target)));
                    }
                }
                Next::Finished => break,
            }
            assert!(
                lookup
                    .candidates()
                    .is_sorted_by(|a, b| a.distance < b.distance),
                "sorted and without duplicates"
            );
            assert!(lookup.candidates().len() <= lookup.shape.shortlist);
        }
        asked
    }
}

/// A reference model of the lookup without optimisations: it keeps every candidate sorted and drops
/// none.
struct Reference {
    shape: Shape,
    all_peers: BTreeMap<(u64, Peer), State>,
    follow_up: bool,
}

impl Reference {
    fn reachable(&self, n: usize) -> Vec<(Peer, State)> {
        let reachable = self
            .all_peers
            .iter()
            .filter(|(_, state)| **state != State::Failed);
        reachable
            .take(n)
            .map(|((_, peer), state)| (*peer, *state))
            .collect()
    }

    fn next(&mut self) -> Next {
        self.follow_up |= self
            .reachable(self.shape.beta)
            .iter()
            .all(|(_, state)| *state == State::Answered);
        let in_flight = self
            .all_peers
            .values()
            .filter(|state| **state == State::Waiting)
            .count();
        let closest = self.reachable(self.shape.k);
        match closest.iter().find(|(_, state)| *state == State::Heard) {
            Some((peer, _)) if in_flight < self.shape.alpha => Next::Query(*peer),
            Some(_) => Next::Waiting,
            None if closest.iter().any(|(_, state)| *state == State::Waiting) => Next::Waiting,
            None => Next::Finished,
        }
    }

    fn add_candidates(&mut self, named: &[Peer], target: u64) {
        if !self.follow_up {
            named.iter().for_each(|peer| {
                _ = self
                    .all_peers
                    .entry((distance(*peer, target), *peer))
                    .or_insert(State::Heard)
            });
        }
    }
}

fn shape() -> impl Strategy<Value = Shape> {
    (1usize..25, 1usize..12, 1usize..25).prop_map(|(k, alpha, beta)| Shape {
        k,
        alpha,
        beta: beta.min(k),
        shortlist: 8 * k,
        ..SHAPE
    })
}

proptest! {
    #[test]
    fn it_ends_with_the_closest_of_those_that_answered(shape in shape(), peers in 1u32..300, each in 0usize..30, silent in 0.0..0.9, seed: u64) {
        let world = World::random(peers, each, silent, seed);
        let mut lookup = Lookup::new(shape, ME, &first(peers.min(5)), from(seed));
        let asked = world.run(&mut lookup, &mut Rng::new(seed));
        let mut answered = sorted(asked.into_iter().filter(|p| !world.silent.contains(p)), seed);
        answered.truncate(shape.k);
        prop_assert_eq!(lookup.closest().map(|c| c.peer).collect::<Vec<_>>(), answered);
        prop_assert!(lookup.closest().all(|c| c.distance == distance(c.peer, seed)));
        prop_assert!(lookup.is_finished() && lookup.next(Time::MAX, from(seed)) == Next::Finished);
    }

    #[test]
    fn under_full_knowledge_it_finds_exactly_the_closest(k in 1usize..25, alpha in 1usize..12, beta in 1usize..25, peers in 1u32..400, seed: u64) {
        // Every peer knows the k closest to the target. The lookup starts from one random peer.
        let mut best = sorted(first(peers), seed);
        best.truncate(k);
        let world = World { target: seed, knows: (0..peers).map(|p| (Peer(p), best.clone())).collect(), silent: BTreeSet::new() };
        let shape = Shape { k, alpha, beta: beta.min(k), ..SHAPE };
        let mut lookup = Lookup::new(shape, ME, &[Peer((seed % u64::from(peers)) as u32)], from(seed));
        let asked = world.run(&mut lookup, &mut Rng::new(seed));
        prop_assert_eq!(lookup.closest().map(|c| c.peer).collect::<Vec<_>>(), best);
        prop_assert!(asked.len() <= k + 1, "nobody but the seed and the closest is asked");
    }

    #[test]
    fn it_queries_the_same_peers_as_a_fully_sorted_lookup(shape in shape(), peers in 1u32..150, each in 0usize..30, silent in 0.0..0.95, seed: u64) {
        let world = World::random(peers, each, silent, seed);
        let shape = Shape { shortlist: 1000, ..shape };
        let seeds = first(peers.min(1 + seed as u32 % 60));
        let mut reference = Reference { shape, all_peers: BTreeMap::new(), follow_up: false };
        reference.add_candidates(&seeds, seed);
        let mut lookup = Lookup::new(shape, ME, &seeds, from(seed));
        let mut rng = Rng::new(seed);
        let mut in_flight = Vec::new();
        loop {
            let next = lookup.next(Time::ZERO, from(seed));
            prop_assert_eq!(next, reference.next());
            match next {
                Next::Query(peer) => {
                    in_flight.push(peer);
                    reference.all_peers.insert((distance(peer, seed), peer), State::Waiting);
                }
                Next::Waiting => {
                    let peer = in_flight.swap_remove(rng.index(in_flight.len()));
                    let silent = world.silent.contains(&peer);
                    reference.all_peers.insert((distance(peer, seed), peer), if silent { State::Failed } else { State::Answered });
                    if silent {
                        lookup.on_failure(peer);
                    } else {
                        lookup.on_answer(peer, &world.knows[&peer], from(seed));
                        reference.add_candidates(&world.knows[&peer], seed);
                    }
                }
                Next::Finished => break,
            }
        }
    }

    #[test]
    fn networks_smaller_than_k_are_found_whole(peers in 1u32..20, seed: u64) {
        let all_peers = first(peers);
        let world = World { target: seed, knows: all_peers.iter().map(|p| (*p, all_peers.clone())).collect(), silent: BTreeSet::new() };
        let mut lookup = Lookup::new(SHAPE, ME, &[Peer(0)], from(seed));
        world.run(&mut lookup, &mut Rng::new(seed));
        prop_assert_eq!(lookup.closest().count(), peers as usize);
    }

    #[test]
    fn hostile_answers_do_no_harm(seed: u64, flood in 0usize..5000, repeats in 1usize..5) {
        // Each response is repeated, and lists thousands of peers, the initiator, and peers that
        // have already answered.
        let mut lookup = Lookup::new(SHAPE, ME, &first(5), from(seed));
        let mut rng = Rng::new(seed);
        let mut queries = 0;
        while let Next::Query(peer) = lookup.next(Time::ZERO, from(seed)) {
            queries += 1;
            prop_assert!(queries <= SHAPE.shortlist, "it goes on without end");
            let named = (0..flood).map(|_| Peer(rng.bits() as u32)).chain([ME, Peer(0), peer]);
            let named: Vec<Peer> = named.collect();
            for _ in 0..repeats {
                lookup.on_answer(peer, &named, from(seed));
            }
            prop_assert!(lookup.candidates().len() <= SHAPE.shortlist);
            prop_assert!(lookup.candidates().all(|c| c.peer != ME));
        }
        prop_assert_eq!(lookup.in_flight(), 0);
    }

    #[test]
    fn slow_peers_do_not_hold_it_up_and_late_answers_count(peers in 25u32..200, seed: u64) {
        // No peer answers before the soft timeout. The responses then arrive late.
        let mut lookup = Lookup::new(SHAPE, ME, &first(peers), from(seed));
        let mut asked = Vec::new();
        while let Next::Query(peer) = lookup.next(Time::ZERO, from(seed)) {
            asked.push(peer);
        }
        prop_assert_eq!(asked.len(), SHAPE.alpha);
        let later = Time::from_secs(2);
        prop_assert_eq!(lookup.patience_ends(), Some(later));
        prop_assert!(matches!(lookup.next(later, from(seed)), Next::Query(_)), "their slots are free");
        for peer in &asked {
            prop_assert!(lookup.on_answer(*peer, &[], |_| 0));
            prop_assert!(!lookup.on_answer(*peer, &[], |_| 0), "but only once");
        }
        prop_assert_eq!(lookup.closest().filter(|c| asked.contains(&c.peer)).count(), SHAPE.alpha);
    }
}

#[test]
fn amino_converges_on_three_and_its_follow_up_adds_no_candidates() {
    let shape = Shape {
        alpha: 10,
        beta: 3,
        ..SHAPE
    };
    let seeds = sorted(first(30), 1);
    let mut lookup = Lookup::new(Shape { alpha: 3, ..shape }, ME, &seeds, from(1));
    let first: Vec<Next> = (0..4).map(|_| lookup.next(Time::ZERO, from(1))).collect();
    assert_eq!(
        first,
        [
            Next::Query(seeds[0]),
            Next::Query(seeds[1]),
            Next::Query(seeds[2]),
            Next::Waiting
        ]
    );
    for peer in &seeds[..3] {
        lookup.on_answer(*peer, &[], |_| 0);
    }
    // The follow-up queries the other 17 of the 20 closest, but adds no candidates.
    let mut asked = 3;
    loop {
        match lookup.next(Time::ZERO, from(1)) {
            Next::Query(peer) => {
                asked += 1;
                lookup.on_answer(peer, &[Peer(1000)], from(1));
            }
            Next::Waiting => panic!("everybody answers at once"),
            Next::Finished => break,
        }
    }
    assert_eq!((asked, lookup.closest().count()), (20, 20));
    assert!(lookup.candidates().all(|c| c.peer != Peer(1000)));
}

#[test]
fn the_reserve_is_queried_when_closer_candidates_fail() {
    // The 100 closest of 150 known peers are dead, which is more than the sorted list holds.
    let mut lookup = Lookup::new(SHAPE, ME, &first(150), from(1));
    assert!(lookup.candidates().len() < 150 && lookup.peers().count() == 150);
    let all = sorted(first(150), 1);
    let world = World {
        target: 1,
        knows: BTreeMap::new(),
        silent: all[..100].iter().copied().collect(),
    };
    let asked = world.run(&mut lookup, &mut Rng::new(1));
    assert_eq!(
        lookup.closest().map(|c| c.peer).collect::<Vec<_>>(),
        all[100..100 + SHAPE.k]
    );
    assert!(
        asked.len() <= 100 + SHAPE.k + SHAPE.alpha,
        "{} were asked",
        asked.len()
    );
}

#[test]
fn a_search_whose_only_contacts_are_late_waits_for_them_and_goes_on_from_there() {
    let mut lookup = Lookup::new(SHAPE, ME, &first(2), from(1));
    std::assert_matches!(
        (
            lookup.next(Time::ZERO, from(1)),
            lookup.next(Time::ZERO, from(1))
        ),
        (Next::Query(_), Next::Query(_))
    );
    let late = Time::from_secs(8);
    let later = Time::from_secs(10);
    assert_eq!(
        (lookup.next(late, from(1)), lookup.in_flight()),
        (Next::Waiting, 0),
        "it has lost patience and still waits"
    );
    assert!(lookup.on_answer(Peer(0), &[Peer(2)], from(1)));
    assert_eq!(lookup.next(late, from(1)), Next::Query(Peer(2)));
    lookup.on_answer(Peer(2), &[], |_| 0);
    // One peer is silent and two have answered, so the lookup does not wait for it.
    assert_eq!(
        (lookup.next(late, from(1)), lookup.closest().count()),
        (Next::Finished, 2)
    );

    let mut dead = Lookup::new(SHAPE, ME, &first(1), from(1));
    assert_eq!(
        (dead.next(Time::ZERO, from(1)), dead.next(late, from(1))),
        (Next::Query(Peer(0)), Next::Waiting)
    );
    dead.on_failure(Peer(0));
    assert_eq!(dead.next(later, from(1)), Next::Finished);
}

#[test]
fn a_found_value_does_not_wait_for_dead_peers() {
    let mut lookup = Lookup::new(SHAPE, ME, &first(1), from(1));
    assert_eq!(lookup.next(Time::ZERO, from(1)), Next::Query(Peer(0)));
    // The only live peer has the value, and returns two dead peers.
    lookup.on_answer(Peer(0), &[Peer(1), Peer(2)], from(1));
    let mut without = lookup.clone();
    lookup.found();
    for (search, then) in [(&mut lookup, Next::Finished), (&mut without, Next::Waiting)] {
        while search.next(Time::ZERO, from(1)) != Next::Waiting {}
        let timed_out = Time::ZERO + SHAPE.patience;
        assert_eq!(search.next(timed_out, from(1)), then);
    }
}

#[test]
fn depth_counts_the_peers_on_the_way() {
    let mut lookup = Lookup::new(Shape { alpha: 1, ..SHAPE }, ME, &first(1), from(1));
    for hop in 1..=5u32 {
        let Next::Query(peer) = lookup.next(Time::ZERO, from(1)) else {
            panic!()
        };
        lookup.on_answer(peer, &[Peer(hop)], from(1));
        assert_eq!(
            lookup
                .candidates()
                .find(|c| c.peer == Peer(hop))
                .map(|c| c.depth),
            Some(hop as u8 + 1)
        );
    }
}

#[test]
fn a_lookup_without_seeds_is_over_at_once() {
    assert_eq!(
        Lookup::new(SHAPE, ME, &[], from(1)).next(Time::ZERO, from(1)),
        Next::Finished
    );
}

#[test]
fn unsolicited_responses_are_ignored() {
    let mut lookup = Lookup::new(SHAPE, ME, &first(1), from(1));
    assert!(!lookup.on_answer(Peer(7), &[Peer(8)], from(1)));
    assert!(
        !lookup.on_answer(Peer(0), &[Peer(8)], from(1)),
        "it was not asked yet"
    );
    assert!(!lookup.on_failure(Peer(7)));
    assert_eq!(lookup.candidates().len(), 1);
}

#[test]
fn peers_at_one_distance_are_all_remembered_and_each_once() {
    let mut lookup = Lookup::new(SHAPE, ME, &[3, 1, 3, 2].map(Peer), |_| 7);
    assert_eq!(
        lookup.candidates().map(|c| c.peer.0).collect::<Vec<_>>(),
        [1, 2, 3]
    );
    assert_eq!(lookup.next(Time::ZERO, from(1)), Next::Query(Peer(1)));
}
