//! The hops of lookups in a network whose routing tables the protocol has built.
//!
//! [`super::kademlia`] draws tables as theory assumes them. Here peers join through three others
//! and then refresh every bucket once, with the default parameters but alpha = 1: so what is
//! compared with theory is how near the tables that the protocol builds come to full buckets of
//! random members.
//!
//! The same figures as there, 1.93 hops at 1,000 peers and 2.54 at 10,000, but within 10 %: joining
//! fills buckets with the peers closest to a few looked-up keys, and only `per_sixteenth` (two of
//! each sixteenth of a far bucket) keeps them spread. What remains is 8 % at 1,000 peers.
//!
//! A network of 10,000 costs a minute, so there is one of them, and its lookups are dealt out into
//! ten batches by turns (batch means; Law and Kelton, section 9.5.3). That is fair as far as
//! networks differ less than lookups do: between drawn networks the means of 100 lookups scatter by
//! 0.05, no more than 100 lookups in one network do.
//!
//! In the default tier each test has one small network. That adds sampling error, so the tolerance
//! is 12 %.

use std::time::Duration;

use peerglass_core::{Key, Peer, Rng, Time};
use peerglass_sim::statistics::{Comparison, Tolerance, mean, t_interval};
use peerglass_sim::{Frames, Latency, Network, Simulation, Start};
use peerglass_stack::{Command, Config, Stack, Wire};
use peerglass_trace::Off;
use test_support::{is_long, sized};

use super::lookups::{Found, exact, look_up};
use super::{NEAR, claim};

/// Returns a network in which every peer has joined and refreshed its buckets.
fn joined(seed: u64, peers: u32) -> Simulation<Stack, Found, Off> {
    let mut config = Config::default();
    config.kad.admit_requesters = true;
    config.kad.alpha = 1;
    let network = Network {
        latency: Latency::Constant(Duration::from_millis(20)),
        ..Network::default()
    };
    let mut sim: Simulation<Stack, Found, Off> = Simulation::start(Start {
        seed,
        config,
        network,
        frames: Frames::of(Wire),
        recorder: Off,
    })
    .expect("the parameters are valid");
    let mut rng = Rng::new(seed);
    let refresh = sim.config().kad.refresh_interval;
    for i in 0..peers {
        let at = Time::ZERO + Duration::from_millis(u64::from(i) * 60_000 / u64::from(peers));
        let stack = Stack::new(sim.config());
        let peer = sim.join_at(at, stack, Found::default());
        let contacts = (0..3.min(i))
            .map(|_| Peer(rng.below(u64::from(i)) as u32))
            .collect();
        sim.command_at(at, peer, Command::Join { contacts })
            .expect("the peer is there");
    }
    sim.run_until(Time::from_secs(60) + refresh + Duration::from_secs(120));
    sim
}

/// The hops of lookups in the network of `seed`, nearly all of which must find the peer that is
/// truly closest.
fn hops(seed: u64, peers: u32, lookups: u32) -> Vec<f64> {
    let mut sim = joined(seed, peers);
    let found = look_up(&mut sim, lookups, seed);
    let mut all_peers: Vec<(Key, Peer)> = (0..peers)
        .map(Peer)
        .map(|peer| (sim.key(peer), peer))
        .collect();
    all_peers.sort_unstable();
    let exact = exact(&found, &all_peers, 1);
    assert!(
        exact >= 0.99,
        "{peers} peers: only {exact} of the lookups found the closest peer"
    );
    found.iter().map(|lookup| f64::from(lookup.hops)).collect()
}

fn compare(peers: u32, means: &[f64], theory: f64) {
    let comparison = Comparison {
        quantity: format!("hops of a lookup, k = 20, {peers} peers that joined and refreshed"),
        simulated: t_interval(means, NEAR).expect("two means or more"),
        theory,
        formula: "(log2 N − log2 k)/(log2 k + 1.333) + 1, checked by Monte Carlo",
        source: "docs/theory.md",
    };
    claim(&comparison, Tolerance::Within(sized(0.12, 0.10)));
}

/// Returns the mean hops of ten batches of lookups in one network.
fn batch_means(peers: u32) -> Vec<f64> {
    let hops = hops(1, peers, 2_000);
    let batch = |first| Vec::from_iter(hops.iter().copied().skip(first).step_by(10));
    (0..10).map(|first| mean(&batch(first))).collect()
}

#[test]
fn a_lookup_among_1_000_peers_that_joined_takes_nearly_the_hops_of_theory_in_long_tier() {
    let means = if is_long() {
        (1..=10).map(|seed| mean(&hops(seed, 1_000, 200))).collect()
    } else {
        batch_means(1_000)
    };
    compare(1_000, &means, 1.93);
}

#[test]
fn a_lookup_among_more_peers_that_joined_takes_nearly_the_hops_of_theory_in_long_tier() {
    // 2.04 is interpolated in log N between the values for 1,000 and 10,000 peers.
    let (peers, theory) = sized((1_500, 2.04), (10_000, 2.54));
    compare(peers, &batch_means(peers), theory);
}
