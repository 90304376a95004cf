//! Proof of work, against the formulas for stale blocks, selfish mining and double spending.

use peerglass_sim::statistics::Tolerance;
use test_support::sized;

use crate::support::{Figures, claim, hunt, refuses, run_variants};

/// Simulates twenty runs of about `blocks` blocks each, one a second.
fn runs(peers: u32, blocks: u32, delay: &str, keys: &str) -> Vec<Figures> {
    let text = format!(
        "protocol = 'pow'\npeers = {peers}\nduration = '{blocks} s'\njoin.within = '0 s'
        network.latency = {{ kind = 'constant', mean = '{delay}' }}
        [pow]\ninterval = '1 s'\n{keys}"
    );
    Figures::sample(&text, 20)
}

/// Returns the first of `cases`, and in a long test all.
fn cases<T>(cases: [T; 3]) -> impl Iterator<Item = T> {
    cases.into_iter().take(sized(1, 3))
}

/// A miner sees its own blocks at once, which with 100 miners saves 1 % of the stale blocks.
#[test]
fn the_stale_blocks_agree_with_theory_in_long_tier() {
    let theory = ("stale blocks", 0.5, "λΔ/(1 + λΔ)", "many small miners");
    let runs = runs(100, 300, "1 s", "");
    claim(&runs, "measures.stale", theory, Tolerance::Within(0.05));
}

/// The last pair is on the threshold (1 − γ)/(3 − 2γ), where the revenue equals α.
#[test]
fn the_revenues_of_selfish_mining_agree_with_theory() {
    for (alpha, gamma) in cases([(0.4_f64, 0.5), (0.33, 0.0), (0.25, 0.5)]) {
        let keys = format!("attack = 'selfish'\nalpha = {alpha}\ngamma = {gamma:.1}");
        let won = alpha * (1.0 - alpha).powi(2) * (4.0 * alpha + gamma * (1.0 - 2.0 * alpha));
        let revenue = (won - alpha.powi(3)) / (1.0 - alpha * (1.0 + (2.0 - alpha) * alpha));
        let theory = ("revenue", revenue, "equation 8", "Eyal, Sirer 2014");
        let runs = runs(2, 6000, "0.01 ms", &keys);
        claim(
            &runs,
            "measures.revenue",
            theory,
            Tolerance::Inside { widest: 0.06 },
        );
    }
}

#[test]
fn the_double_spends_agree_with_theory_in_long_tier() {
    for (q, z) in cases([(0.3_f64, 5), (0.3, 2), (0.1, 1)]) {
        let p = 1.0 - q;
        let mut ways = 1.0;
        let mut safe = 0.0;
        for k in 0..=z {
            safe += ways * (p.powi(z) * q.powi(k) - p.powi(k) * q.powi(z));
            ways *= f64::from(k + z) / f64::from(k + 1);
        }
        let keys = format!("attack = 'double-spend'\nalpha = {q}\nconfirmations = {z}");
        let theory = (
            "double spends",
            1.0 - safe,
            "negative binomial",
            "Rosenfeld 2014",
        );
        let runs = runs(2, 10_000, "0.01 ms", &keys);
        claim(
            &runs,
            "measures.double_spent",
            theory,
            Tolerance::Inside { widest: 0.2 },
        );
    }
}

#[test]
fn a_hunt_finds_the_merchant_that_waits_for_no_confirmation() {
    let text = |attack: &str| {
        format!(
            "protocol = 'pow'\npeers = 5\nduration = '10 min'
            [pow]\nalpha = 0.3\ngamma = 0.5\nattack = '{attack}'"
        )
    };
    let hasty = text("double-spend") + "\nconfirmations = 0";
    assert_eq!(hunt(&hasty, 10), Some("no-double-spend"));
    assert_eq!(hunt(&text("double-spend"), 50), None);
    assert_eq!(hunt(&text("selfish"), 50), None);
}

/// If no block reaches the other miner in time, the two chains never converge.
#[test]
fn chains_that_cannot_meet_violate_the_common_prefix() {
    let text = "protocol = 'pow'\npeers = 2\nduration = '5 min'
        network.latency = { kind = 'constant', mean = '100 h' }";
    assert_eq!(hunt(text, 10), Some("common-prefix"));
}

#[test]
fn the_lab_shows_what_it_says() {
    run_variants("proof-of-work");
}

#[test]
fn impossible_values_are_refused() {
    refuses(
        "pow",
        &["interval = '0 s'", "alpha = 1.0", "confirmations = 1001"],
    );
}
