//! Cyclon: the randomness of views, and searches by probabilistic quorums.

use std::collections::BTreeMap;

use peerglass_core::Peer;
use peerglass_overlay::Cyclon;
use peerglass_overlay::cyclon::{Config, Message};
use peerglass_sim::PeerFault;

use super::world::{
    World, announce, churn, find, no_detection, reached, run, search_messages, steps, thing, world,
    world_of,
};

/// Returns the in-degree of each peer that is in a live peer's view.
fn in_degrees(sim: &World<Cyclon>) -> BTreeMap<Peer, u32> {
    let mut in_degrees = BTreeMap::new();
    for peer in sim.living().flat_map(|(_, cyclon)| cyclon.contacts()) {
        *in_degrees.entry(peer).or_default() += 1;
    }
    in_degrees
}

#[test]
fn in_degrees_are_balanced_and_departed_peers_vanish() {
    let mut sim = world_of::<Cyclon>(300, 1, Config::default(), no_detection());
    run(&mut sim, 300);
    let views = in_degrees(&sim);
    let least = views.values().min();
    let most = views.values().max();
    assert!(
        views.len() == 300 && least > Some(&8) && most < Some(&35),
        "{views:?}"
    );
    for peer in (0..300).step_by(3).map(Peer) {
        sim.fault_now(peer, PeerFault::Crash).unwrap();
    }
    run(&mut sim, 400);
    let views = in_degrees(&sim);
    assert!(views.len() == 200 && views.keys().all(|peer| sim.alive(*peer)));
    let known = |cyclon: &Cyclon| cyclon.contacts().into_iter().collect();
    assert_eq!(reached(&sim, known), 200);
}

#[test]
fn a_shuffle_removes_no_link_while_the_views_have_room() {
    let mut sim = world::<Cyclon>(2, 1, Config::default());
    run(&mut sim, 20);
    // A partner is out of the view only while its answer is on the way.
    let mut samples = 0;
    for _ in 0..100 {
        run(&mut sim, 1);
        samples += usize::from(in_degrees(&sim).len() == 2);
    }
    assert!(samples > 90, "{samples}");
}

/// Returns the success rate of 1,000 searches, and the messages per search.
fn found(quorum: u32) -> (f64, f64) {
    let config = Config {
        quorum,
        tries: 1,
        ..Config::default()
    };
    let mut sim = world::<Cyclon>(1_000, 2, config);
    run(&mut sim, 200);
    (0..1_000).for_each(|i| announce(&mut sim, Peer(i), i.into()));
    run(&mut sim, 5);
    for i in 0..1_000 {
        find(
            &mut sim,
            Peer(i),
            1_000 + u64::from(i),
            u64::from((i + 1) % 1_000),
        );
    }
    run(&mut sim, 20);
    let messages = search_messages(&sim) as f64 / 1_000.0;
    (steps(&sim).len() as f64 / 1_000.0, messages)
}

/// A search fails with probability e^(-q²).
#[test]
fn quorums_intersect_as_the_birthday_paradox_predicts_in_long_tier() {
    let [(few, _), (many, messages)] = [1, 2].map(found);
    assert!((few - 0.632).abs() < 0.05, "{few}");
    assert!((many - 0.982).abs() < 0.015, "{many}");
    assert!((30.0..70.0).contains(&messages), "{messages} messages");
}

#[test]
fn the_reach_of_a_query_is_capped() {
    let mut sim = world::<Cyclon>(400, 3, Config::default());
    run(&mut sim, 100);
    let question = Message::Ask {
        asker: Peer(1),
        find: 1,
        thing: thing(1),
        reach: u32::MAX,
        hops: u32::MAX,
    };
    sim.inject_at(sim.now(), Peer(1), Peer(2), question)
        .unwrap();
    run(&mut sim, 10);
    // 2√400 peers, and the first one queried.
    assert_eq!(search_messages(&sim), 41);
}

#[test]
fn items_are_found_under_churn() {
    let mut sim = world_of::<Cyclon>(100, 4, Config::default(), no_detection());
    run(&mut sim, 90);
    let found = churn(&mut sim, 10);
    assert!(found > 0.97, "{found} were found");
}
