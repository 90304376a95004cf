//! Chord: hop counts, and the repair of the ring.

use peerglass_core::Peer;
use peerglass_overlay::Chord;
use peerglass_overlay::chord::Config;
use peerglass_sim::PeerFault;

use super::world::{
    World, announce, churn, find, no_detection, run, search_messages, steps, world, world_of,
};

/// Returns the peers whose successor is not the next live peer on the ring.
fn with_wrong_successor(sim: &World<Chord>) -> Vec<Peer> {
    let living = sim.living().map(|(peer, _)| peer);
    let mut living: Vec<_> = living.map(|peer| (sim.key(peer), peer)).collect();
    living.sort_unstable();
    let next = |i: usize| living[(i + 1) % living.len()].1;
    let ring = living.iter().enumerate();
    let with_wrong_successor = ring.filter(|(i, (_, peer))| {
        let known = sim.peer(*peer).unwrap().successors();
        known.first() != Some(&next(*i))
    });
    with_wrong_successor.map(|(_, (_, peer))| *peer).collect()
}

/// The paper predicts ½ log₂ n hops, and one more to the successor itself.
#[test]
fn a_lookup_takes_half_log_n_hops_plus_one_in_long_tier() {
    let steps = |successors| {
        let config = Config {
            successors,
            ..Config::default()
        };
        let mut sim = world::<Chord>(1_000, 1, config);
        run(&mut sim, 300);
        assert_eq!(with_wrong_successor(&sim), []);
        (0..1_000).for_each(|i| announce(&mut sim, Peer(i), i.into()));
        run(&mut sim, 20);
        let before = search_messages(&sim);
        for i in 0..1_000 {
            find(
                &mut sim,
                Peer(i),
                1_000 + u64::from(i),
                u64::from(i * 7 % 1_000),
            );
        }
        run(&mut sim, 30);
        let steps: Vec<f64> = steps(&sim).into_iter().map(f64::from).collect();
        assert_eq!(steps.len(), 1_000);
        let steps = steps.iter().sum::<f64>() / 1_000.0;
        let messages = (search_messages(&sim) - before) as f64 / 1_000.0;
        assert!(
            (messages - 2.0 * steps).abs() < 0.1,
            "{messages} for {steps}"
        );
        steps
    };
    let paper = steps(1);
    let ours = steps(Config::default().successors);
    assert!((5.3..6.3).contains(&paper), "{paper} steps");
    let gain = paper - ours;
    assert!(gain > 0.5, "{ours} steps, and {paper} by fingers alone");
}

#[test]
fn the_ring_heals_and_finds_items_under_churn() {
    let mut sim = world_of::<Chord>(100, 3, Config::default(), no_detection());
    run(&mut sim, 90);
    let found = churn(&mut sim, 10);
    assert!(found > 0.97, "{found} were found");
    for peer in (10..100).step_by(3).map(Peer) {
        sim.fault_now(peer, PeerFault::Crash).unwrap();
    }
    run(&mut sim, 300);
    assert_eq!(with_wrong_successor(&sim), []);
}
