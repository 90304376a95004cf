//! Flooding, expanding rings and random walks: their reach and cost.

use core::time::Duration;

use peerglass_core::Peer;
use peerglass_overlay::discovery::{Command, Discovery, Event};
use peerglass_overlay::neighbours::Config as Neighbours;
use peerglass_overlay::{Flood, Ring, Walk, flood, walk};
use peerglass_sim::PeerFault;

use super::world::{World, announce, find, outcomes, reached, run, search_messages, thing, world};

/// Returns the sum of all degrees, and asserts that links are symmetric.
fn links(sim: &World<Flood>) -> u64 {
    let of = |peer: Peer| sim.peer(peer).unwrap().neighbours().iter();
    let mut links = 0;
    for (peer, _) in sim.living() {
        for other in of(peer) {
            assert!(of(other).any(|back| back == peer), "{peer} has {other}");
            links += 1;
        }
    }
    links
}

fn neighbours(flood: &Flood) -> Vec<Peer> {
    flood.neighbours().iter().collect()
}

#[test]
fn the_graph_stays_symmetric_and_connected_when_a_third_leaves() {
    let mut sim = world::<Flood>(300, 1, flood::Config::default());
    run(&mut sim, 120);
    let Neighbours { wanted, most, .. } = Neighbours::default();
    let degree = |sim: &World<Flood>, peer| sim.peer(peer).unwrap().neighbours().iter().count();
    links(&sim);
    for (peer, _) in sim.living() {
        let degree = degree(&sim, peer) as u32;
        assert!((wanted..=most).contains(&degree), "{peer}: {degree}");
    }
    assert_eq!(reached(&sim, neighbours), 300);
    for peer in (0..300).step_by(3).map(Peer) {
        sim.fault_now(peer, PeerFault::Crash).unwrap();
    }
    run(&mut sim, 120);
    links(&sim);
    assert_eq!(reached(&sim, neighbours), 200);
}

/// The initiator sends a query to all neighbours. Other peers forward it once, to all but one.
#[test]
fn a_flood_crosses_each_link_once_or_twice_and_no_more() {
    let mut sim = world::<Flood>(200, 2, flood::Config::default());
    run(&mut sim, 120);
    let links = links(&sim);
    find(&mut sim, Peer(9), 1, 1);
    run(&mut sim, 20);
    assert_eq!(search_messages(&sim), links - (200 - 1));
}

#[test]
fn a_flood_ends_at_its_ttl() {
    let found = |ttl| {
        let config = flood::Config {
            ttl,
            ..flood::Config::default()
        };
        let mut sim = world::<Flood>(1_000, 3, config);
        run(&mut sim, 120);
        announce(&mut sim, Peer(500), 1);
        run(&mut sim, 1);
        for i in 0..100 {
            find(&mut sim, Peer(i), 100 + u64::from(i), 1);
        }
        run(&mut sim, 20);
        let outcomes = outcomes(&sim).into_values();
        let hops = outcomes.filter_map(|end| match end {
            Event::Found { hops, .. } => Some(hops),
            _ => None,
        });
        let hops: Vec<u32> = hops.collect();
        assert!(hops.iter().all(|hops| (1..=ttl).contains(hops)), "{hops:?}");
        hops.len()
    };
    let found = [1, 3, 7].map(found);
    assert!(
        found[0] < 5 && found[1] < 50 && found[2] == 100,
        "{found:?}"
    );
}

/// Returns the mean messages of 20 searches for an item that `holders` of 300 peers provide.
fn cost<D: Discovery>(holders: u32, seed: u64) -> f64 {
    let mut sim = world::<D>(300, seed, D::Config::default());
    run(&mut sim, 120);
    for i in 0..holders {
        let number = u64::from(i);
        let thing = thing(1);
        let command = Command::Announce { number, thing };
        let peer = Peer(299 - i * (300 / holders));
        sim.command_at(sim.now(), peer, command).unwrap();
    }
    run(&mut sim, 1);
    for i in 0..20 {
        find(&mut sim, Peer(2 + 10 * i), 1_000 + u64::from(i), 1);
        run(&mut sim, 60);
    }
    for (number, end) in outcomes(&sim).range(1_000..) {
        let is_found = matches!(end, Event::Found { .. });
        assert_eq!(is_found, holders > 0, "{number}: {end:?}");
    }
    search_messages(&sim) as f64 / 20.0
}

#[test]
fn a_ring_is_cheap_for_popular_items_and_costly_for_absent_ones_in_long_tier() {
    let relative_to_flood =
        |holders, seed| cost::<Ring>(holders, seed) / cost::<Flood>(holders, seed);
    let [many, absent] = [30, 0].map(|holders| relative_to_flood(holders, 4));
    // The cost of a rare item depends much on where its only holder lies in the graph.
    let one = (0..10).map(|seed| relative_to_flood(1, seed)).sum::<f64>() / 10.0;
    assert!(many < 0.25, "{many}");
    assert!((0.65..0.85).contains(&one), "{one}");
    assert!(absent > 2.0, "{absent}");
}

#[test]
fn walks_are_shorter_for_popular_items() {
    let [many, one] = [30, 1].map(|holders| cost::<Walk>(holders, 4));
    assert!(
        many < 100.0 && one > 3.0 * many,
        "{many} and {one} messages"
    );
}

/// A bit error or a malicious peer could otherwise make one query flood forever.
#[test]
fn the_ttl_of_a_query_is_capped() {
    let mut sim = world::<Flood>(50, 7, flood::Config::default());
    run(&mut sim, 120);
    let ttl = flood::Config::default().ttl;
    for (question, hops) in [(1, ttl), (2, ttl - 1)] {
        let query = flood::Message::Query {
            question,
            thing: thing(1),
            ttl: u32::MAX,
            hops,
        };
        sim.inject_at(sim.now(), Peer(1), Peer(2), query).unwrap();
        run(&mut sim, 10);
        let neighbours = sim.peer(Peer(2)).unwrap().neighbours().iter();
        let others = neighbours.filter(|peer| *peer != Peer(1)).count() as u64;
        assert_eq!(
            search_messages(&sim),
            [1, 2 + others][question as usize - 1]
        );
    }
}

/// The remaining walkers check with the initiator, and get no response.
#[test]
fn walkers_stop_soon_after_the_first_hit() {
    let config = walk::Config::default();
    let mut sim = world::<Walk>(300, 5, config.clone());
    run(&mut sim, 120);
    announce(&mut sim, Peer(200), 1);
    find(&mut sim, Peer(100), 2, 1);
    while !outcomes(&sim).contains_key(&2) {
        sim.run_until(sim.now() + Duration::from_millis(50));
    }
    let before = search_messages(&sim);
    run(&mut sim, 60);
    let after = search_messages(&sim) - before;
    let limit = u64::from(config.walkers * (config.check + 1));
    assert!(after <= limit, "{after} messages, and {limit} at most");
}

#[test]
fn flooding_state_shrinks_when_queries_stop() {
    let mut sim = world::<Flood>(100, 6, flood::Config::default());
    run(&mut sim, 120);
    let held = |sim: &World<Flood>| super::world::held(sim).into_iter().max().unwrap();
    let before = held(&sim);
    for i in 0..50 {
        find(&mut sim, Peer(i), u64::from(i), 1_000);
    }
    run(&mut sim, 5);
    assert!(held(&sim) >= before + 50);
    run(&mut sim, 60);
    find(&mut sim, Peer(1), 100, 1_000);
    run(&mut sim, 5);
    assert!(held(&sim) < before + 10, "{before}, then {}", held(&sim));
}
