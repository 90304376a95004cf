//! The hops of lookups in a settled network of 1,000, 10,000 and 100,000 peers.
//!
//! Assumed by theory and true here: full buckets of random members, no failures, one path, one
//! request at a time (alpha = 1); the target's closest peer counts as arrival.
//!
//! # One contact a bucket
//!
//! A lookup is greedy: a queried peer names its contact in the bucket of the first bit in which
//! it differs from the target, if there is one. Half of the bits are right by chance, so about half
//! of log2 N hops are needed. The textbook's `½ log2 N` is 2 to 3 % too high; the expectation
//! itself is a recursion over the tree of keys. Let h(n) be the hops from a random one of n peers
//! to the one closest to the target, and let a of the n be on the target's side of the next bit, a
//! binomial number. If a is 0 or n the bit decides nothing. Else a share a/n of peers are on the
//! right side already, and the others need one hop there; both go on from a random one of a:
//!
//! ```text
//!   h(n) = Σ_{0<a<n} C(n, a) 2^−n ((n − a)/n + h(a))  +  2 · 2^−n h(n),        h(1) = 0
//! ```
//!
//! It is exact, so nothing is forgiven but the width of a 99.9 % interval.
//!
//! # Twenty contacts a bucket
//!
//! The best of k random contacts in a bucket shares, beyond the bit that defines it, about log2 k +
//! 0.333 bits more with the target, so that
//!
//! ```text
//!   hops ≈ (log2 N − log2 k) / (log2 k + 1.333) + 1          N = 1,000: 2.00    10,000: 2.59    100,000: 3.17
//! ```
//!
//! which an independent Monte Carlo program, for the same assumptions, found to be 2 to 4 % high:
//! 1.93, 2.54, 3.10. Those figures are compared with, within 5 %: they carry no interval of their
//! own.

use std::collections::BTreeMap;

use peerglass_sim::statistics::{Comparison, Interval, Tolerance, mean, t_interval};
use test_support::sized;

use super::lookups::{exact, look_up};
use super::settled::settled;
use super::{EXACT, NEAR, claim};

const SIZES: [u32; 3] = [1_000, 10_000, 100_000];

/// Returns the smallest network size, and in the long tier all.
fn sizes() -> impl Iterator<Item = u32> {
    SIZES.into_iter().take(sized(1, SIZES.len()))
}

/// The mean hops of lookups in networks of their own, each giving one value; and how many lookups
/// found the peer that is truly closest.
fn hops(networks: u64, lookups: u32, peers: u32, k: usize, confidence: f64) -> Interval {
    let mut right = Vec::new();
    let means: Vec<f64> = (1..=networks)
        .map(|seed| {
            let mut sim = settled(seed, peers, k);
            let found = look_up(&mut sim, lookups, seed);
            right.push(exact(&found, sim.config().all_peers(), 1));
            mean(
                &found
                    .iter()
                    .map(|lookup| f64::from(lookup.hops))
                    .collect::<Vec<_>>(),
            )
        })
        .collect();
    assert!(
        mean(&right) >= 0.999,
        "{peers} peers, k = {k}: only {} of the lookups found the closest peer",
        mean(&right)
    );
    t_interval(&means, confidence).expect("two networks or more")
}

/// h(n) of the module's documentation, for all n that are needed.
struct Recursion {
    known: BTreeMap<u32, f64>,
    /// ln n!, by n.
    ln_factorial: Vec<f64>,
}

impl Recursion {
    fn up_to(n: u32) -> Self {
        let mut ln_factorial = vec![0.0];
        for i in 1..=n {
            ln_factorial.push(ln_factorial[i as usize - 1] + f64::from(i).ln());
        }
        Self {
            known: BTreeMap::new(),
            ln_factorial,
        }
    }

    fn hops(&mut self, n: u32) -> f64 {
        if n <= 1 {
            return 0.0;
        }
        if let Some(known) = self.known.get(&n) {
            return *known;
        }
        // Terms beyond nine standard deviations, √n/2 each, are below the precision of a double.
        let middle = f64::from(n) / 2.0;
        let reach = 4.5 * f64::from(n).sqrt();
        let (from, to) = (
            (middle - reach).max(0.0) as u32,
            (middle + reach).min(f64::from(n)).ceil() as u32,
        );
        let mut hops = 0.0;
        let mut undecided = 0.0;
        for a in from..=to {
            let probability = self.binomial_half(n, a);
            if a == 0 || a == n {
                undecided += probability;
            } else {
                hops += probability * (f64::from(n - a) / f64::from(n) + self.hops(a));
            }
        }
        let hops = hops / (1.0 - undecided);
        self.known.insert(n, hops);
        hops
    }

    /// C(n, a) 2^−n.
    fn binomial_half(&self, n: u32, a: u32) -> f64 {
        let ln = |n: u32| self.ln_factorial[n as usize];
        (ln(n) - ln(a) - ln(n - a) - f64::from(n) * std::f64::consts::LN_2).exp()
    }
}

#[test]
fn a_lookup_with_one_contact_a_bucket_takes_the_hops_of_the_recursion() {
    let mut recursion = Recursion::up_to(SIZES[2]);
    for peers in sizes() {
        let theory = recursion.hops(peers);
        let textbook = f64::from(peers).log2() / 2.0;
        assert!(
            (theory / textbook - 1.0).abs() < 0.04,
            "the textbook's half of log2 N is {textbook}, the recursion's value {theory}"
        );
        let comparison = Comparison {
            quantity: format!("hops of a lookup, k = 1, {peers} peers (½ log2 N = {textbook:.2})"),
            simulated: hops(20, 200, peers, 1, EXACT),
            theory,
            formula: "recursion over the tree of keys",
            source: "docs/theory.md",
        };
        claim(&comparison, Tolerance::Inside { widest: 0.05 });
    }
}

#[test]
fn a_lookup_with_twenty_contacts_a_bucket_takes_the_hops_of_the_checked_table_in_long_tier() {
    for (peers, theory) in sizes().zip([1.93, 2.54, 3.10]) {
        let (n, k) = (f64::from(peers), 20f64);
        let formula = (n.log2() - k.log2()) / (k.log2() + 1.333) + 1.0;
        let comparison = Comparison {
            quantity: format!("hops of a lookup, k = 20, {peers} peers (formula {formula:.2})"),
            simulated: hops(10, 100, peers, 20, NEAR),
            theory,
            formula: "(log2 N − log2 k)/(log2 k + 1.333) + 1, checked by Monte Carlo",
            source: "docs/theory.md",
        };
        claim(&comparison, Tolerance::Within(0.05));
    }
}
