//! The mixnet in the simulator, against queueing theory.
//!
//! Clients send as Poisson processes of total rate Λ, and choose each layer's mix uniformly. A
//! layer has w mixes, which delay each packet exponentially with mean 1/μ. Each mix is then an
//! M/M/∞ queue, whose output is again Poisson.
//!
//! - A mix holds Λ/(wμ) packets on average, also as seen by arrivals.
//! - Three delays add up to an Erlang distribution of shape 3.
//! - With c of n mixes corrupt, evenly spread, (c/n)³ of the paths are corrupt throughout.
//! - If pools are large, a packet that leaves t after the tagged message entered is that message
//!   with probability f(t)/Λ, where f is the Erlang density. The entropy is then log₂ Λ plus the
//!   differential entropy of f, which is 3 + ln 2 − 2ψ(3) − ln μ nats.

use std::f64::consts::LN_2;

use peerglass_lab::Scenario;
use peerglass_lab::experiment::Experiment;
use peerglass_sim::statistics::Tolerance;
use test_support::{is_long, sized};

use crate::support::{Figures, claim, lab, parse};

/// The digamma function at 3.
const PSI_3: f64 = 0.922_784_335_098_467;

/// The median of the Erlang distribution of shape 3 and rate 1.
const ERLANG_MEDIAN: f64 = 2.674_060_313_723_561;

#[test]
fn the_figures_agree_with_theory_in_long_tier() {
    // Every packet costs real cryptography, so the short test has few, and wide intervals.
    let (count, seconds, slack) = sized((10, 28, 5.0), (30, 60, 1.0));
    // Λ = 6 × (1/1 s + 1/3 s) = 8/s, of which 4/s are messages; μ = 1/s; w = 2.
    let scenario = parse(&format!(
        "protocol = 'mix'\npeers = 13\nduration = '{seconds} s'\njoin.within = '0 s'
        phases.initialisation = '8 s'
        network.latency = {{ kind = 'constant', mean = '10 ms' }}
        workload = [{{ kind = 'send', rate = '4 /s', from = '1 s', who.range = '7..13' }}]
        [mix]
        mixes = 6\nproviders = 1\ncorrupt = 3
        delay = '1 s'\nsend_interval = '1 s'\nloop_interval = '3 s'"
    ));
    let scenario = scenario.unwrap();
    let runs: Vec<_> = (0..count)
        .map(|seed| Figures::of(&scenario, seed))
        .collect();
    let exact = |widest: f64| Tolerance::Inside {
        widest: widest * slack,
    };
    let queue = ("occupancy", 4.0, "Λ/(wμ)", "M/M/∞ queue");
    claim(&runs, "measures.occupancy", queue, exact(0.05));
    let overhead = ("overhead", 2.0, "Λ / rate of messages", "definition");
    claim(&runs, "measures.overhead", overhead, exact(0.06));
    let paths = ("compromised paths", 0.125, "(c/n)³", "independent choices");
    claim(&runs, "measures.compromised", paths, exact(0.12));
    let mean = ("mean transit", 3.06, "3/μ + 6 links", "Erlang");
    claim(&runs, "measures.transit.mean", mean, exact(0.07));
    let median = ERLANG_MEDIAN + 0.06;
    let median = ("median transit", median, "2.674/μ + 6 links", "Erlang");
    claim(&runs, "measures.transit.p50", median, exact(0.07));
    let bits = 8.0_f64.log2() + (3.0 + LN_2 - 2.0 * PSI_3) / LN_2;
    let entropy = ("entropy", bits, "log₂(Λ/μ) + 2.666", "large pools");
    claim(
        &runs,
        "measures.link_entropy",
        entropy,
        Tolerance::Within(0.05 * slack.sqrt()),
    );
}

fn small(keys: &str) -> Scenario {
    let text = format!(
        "protocol = 'mix'\npeers = 8\nduration = '40 s'\njoin.within = '0 s'
        workload = [{{ kind = 'send', count = 30, from = '2 s', until = '15 s', who = {{ range = '4..8' }} }}]
        mix.mixes = 3\nmix.providers = 1\nmix.cover = false\n{keys}"
    );
    parse(&text).expect("a valid scenario")
}

#[test]
fn corrupt_mixes_alone_hide_nothing() {
    let run = Figures::of(&small("mix.corrupt = 3"), 1);
    let figures = ["entropy", "compromised", "overhead"];
    let figures = figures.map(|name| run.get(&format!("measures.{name}")));
    assert_eq!(figures, [0.0, 1.0, 1.0]);
    assert!(run.get("measures.link_entropy") > 1.0);
}

#[test]
fn duplicated_packets_are_delivered_once() {
    let run = Figures::of(
        &small("network.duplicate = 0.5\nmix.send_interval = '200 ms'"),
        1,
    );
    assert_eq!(run.get("operations.send.succeeded"), 30.0);
}

#[test]
fn without_clients_nothing_is_sent() {
    let run = Figures::of(&small("").with_peers(4), 1);
    assert_eq!(run.get("operations.send.succeeded"), 0.0);
}

#[test]
fn the_lab_shows_what_it_says_in_long_tier() {
    let experiment = Experiment::load_about(&lab("mixnet"), peerglass_catalog::protocols());
    for variant in experiment.unwrap().variants {
        if is_long() || variant.name == "no cover" {
            Figures::of(&variant.scenario, 1);
        }
    }
}

#[test]
fn an_impossible_mixnet_is_refused_with_the_remedy() {
    for (keys, remedy) in [
        ("mix.mixes = 20", "raise `peers`"),
        ("mix.mixes = 2", "3"),
        ("mix.corrupt = 7", "at most the 6 mixes"),
        ("mix.epoch = '2 s'", "epoch"),
    ] {
        let error = parse(&format!(
            "protocol = 'mix'\npeers = 20\nduration = '1 min'\n{keys}"
        ));
        let error = error.unwrap_err();
        assert!(error.contains(remedy), "{error}");
    }
}

#[test]
fn a_workload_that_can_select_a_mix_or_a_provider_is_refused() {
    let with = |who: &str| {
        parse(&format!(
            "protocol = 'mix'\npeers = 20\nduration = '1 min'
            group = [{{ name = 'clients', range = '8..20' }}, {{ name = 'low', peers = [7, 8] }}]
            workload = [{{ kind = 'send', count = 1, who = {who} }}]"
        ))
    };
    for who in [
        "'all'",
        "'low'",
        "{ range = '7..20' }",
        "{ peers = [0, 9] }",
        "{ fraction = 0.5 }",
        "{ count = 1, of = 'low' }",
    ] {
        let error = with(who).unwrap_err();
        assert!(error.contains("range = \"8..20\""), "{who}: {error}");
    }
    for who in ["{ peers = [8] }", "{ count = 2, of = 'clients' }"] {
        assert_eq!(with(who).err(), None, "{who}");
    }
    // Ranges shrink in proportion, and the number of mixes does not.
    let clients = with("'clients'").unwrap();
    assert!(clients.clone().with_peers(30).check().is_ok());
    assert!(clients.with_peers(15).check().is_err());
}
