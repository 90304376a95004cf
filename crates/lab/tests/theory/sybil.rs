//! With what probability are all k peers closest to a key Sybils?
//!
//! A fraction f of peers belongs to one attacker, who cannot choose their ids, so that they lie
//! anywhere. An attacker with all k peers closest to a key can hide its records. Where each peer
//! is a Sybil independently of all others and of where it lies, the probability is f^k: exactly so
//! for the k peers that a lookup returns, whoever they are. That they are the k closest is asserted
//! beside it.
//!
//! Here the Sybils only are there: they answer as all others do, because the question is whom a
//! lookup ends at, not what liars make of it. Lookups in one network share its Sybils, so a network
//! is one observation, and each has marks of its own.

use std::collections::BTreeMap;

use peerglass_core::Rng;
use peerglass_sim::statistics::{Comparison, Interval, Tolerance, mean, t_interval};
use test_support::sized;

use super::lookups::{Lookup, exact, look_up};
use super::settled::settled;
use super::{EXACT, claim};

const PEERS: u32 = 5_000;
const LOOKUPS: u32 = 150;
const NETWORKS: u64 = 40;

/// A salt for the RNG stream that selects the Sybils.
const MARKS: u64 = 0x7379_6269_6c21;

/// The lookups of each network. They do not depend on which peers are Sybils.
fn lookups(k: usize) -> Vec<Vec<Lookup>> {
    let mut right = Vec::new();
    let mut networks = Vec::new();
    for seed in 1..=NETWORKS {
        let mut sim = settled(seed, PEERS, k);
        let found = look_up(&mut sim, LOOKUPS, seed);
        right.push(exact(&found, sim.config().all_peers(), k));
        networks.push(found);
    }
    assert!(
        mean(&right) >= 0.99,
        "k = {k}: only {} of the lookups found the k closest",
        mean(&right)
    );
    networks
}

/// The share of lookups that ended at Sybils alone.
fn captured(networks: &[Vec<Lookup>], k: usize, f: f64) -> Interval {
    let mut shares = Vec::new();
    for (seed, found) in (1..).zip(networks) {
        let mut rng = Rng::new(seed ^ MARKS);
        let sybils: Vec<bool> = (0..PEERS).map(|_| rng.chance(f)).collect();
        let captured = found.iter().filter(|Lookup { closest, .. }| {
            closest.len() == k && closest.iter().all(|peer| sybils[peer.index()])
        });
        shares.push(captured.count() as f64 / f64::from(LOOKUPS));
    }
    t_interval(&shares, EXACT).expect("two networks or more")
}

#[test]
fn all_closest_peers_are_sybils_as_often_as_chance_says_in_long_tier() {
    let mut by_k = BTreeMap::new();
    // The rarer a capture, the less exactly it is counted: some 350 of 6,000 lookups leave a fifth
    // of it on each side.
    let cases = [
        (2usize, 0.5f64, 0.1),
        (3, 0.5, 0.15),
        (4, 0.5, 0.25),
        (8, 0.7, 0.25),
        (8, 0.8, 0.15),
    ];
    for (k, f, widest) in cases.into_iter().take(sized(1, cases.len())) {
        let comparison = Comparison {
            quantity: format!("P(all k closest are Sybils), k = {k}, f = {f}, {PEERS} peers"),
            simulated: captured(by_k.entry(k).or_insert_with(|| lookups(k)), k, f),
            theory: f.powi(k as i32),
            formula: "f^k",
            source: "docs/theory.md",
        };
        claim(&comparison, Tolerance::Inside { widest });
    }
}
