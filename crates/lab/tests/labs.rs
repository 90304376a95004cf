//! Every variant of every lab meets its expectations.

use std::fs;
use std::path::{Path, PathBuf};

use peerglass_lab::Scenario;
use peerglass_lab::experiment::Experiment;
use peerglass_lab::formula::Numbers;
use peerglass_trace::Off;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../labs")
}

/// Returns the lab itself or each of its variants, with a label.
fn variants(file: &Path) -> Vec<(String, Scenario)> {
    let text = fs::read_to_string(file).expect("the lab is there");
    if !text.contains("\n[compare]") {
        let lab = Scenario::load(file).expect("the lab is right");
        return vec![(String::new(), lab)];
    }
    let experiment = Experiment::load(file).expect("its variants are right");
    let variants = experiment.variants.into_iter();
    let named = variants.map(|variant| {
        let name = format!("{} {:?}", variant.name, variant.setting);
        (name, variant.scenario)
    });
    named.collect()
}

/// Runs a lab and checks its expectations.
#[track_caller]
fn shows_what_it_says(lab: &str) {
    shows_with(lab, u32::MAX, usize::MAX);
}

/// Does the same for a costly lab, of which the default tier runs only the last variant.
#[track_caller]
fn shows_in_sample(lab: &str) {
    shows_with(lab, u32::MAX, test_support::sized(1, usize::MAX));
}

/// Does the same with at most `peers` peers, for the last `count` variants.
#[track_caller]
fn shows_with(lab: &str, peers: u32, count: usize) {
    let file = folder().join(lab).with_extension("toml");
    let mut unmet = Vec::new();
    for (name, scenario) in variants(&file).into_iter().rev().take(count) {
        let peers = peers.min(scenario.peers);
        let scenario = scenario.with_peers(peers);
        let seed = scenario.seed;
        let expected = scenario.expect.clone();
        assert!(!expected.is_empty(), "{lab}, {name}: nothing is expected");
        let mut run = scenario
            .start(seed, Box::new(Off), None)
            .expect("it can be run");
        run.run(1, &mut |_| true);
        let findings = run.findings();
        println!("{name}: {findings}");
        let numbers = Numbers::of(&serde_json::to_value(&findings).expect("it is JSON"));
        for expectation in expected {
            let judged = expectation.judge(&numbers).expect("it is measured");
            unmet.extend(judged.map(|unmet| format!("{name}: {unmet}")));
        }
    }
    assert!(unmet.is_empty(), "{lab}\n{}", unmet.join("\n"));
}

#[test]
fn lookup() {
    shows_what_it_says("lookup");
}

#[test]
fn loss() {
    shows_what_it_says("loss");
}

#[test]
fn flooding() {
    shows_in_sample("flooding");
}

#[test]
fn how_many_contacts() {
    shows_what_it_says("how-many-contacts");
}

#[test]
fn nats() {
    shows_in_sample("nats");
}

#[test]
fn eclipse_in_long_tier() {
    shows_in_sample("eclipse");
}

#[test]
fn free_riders() {
    shows_in_sample("free-riders");
}

#[test]
fn small_worlds() {
    shows_in_sample("small-worlds");
}

#[test]
fn rarest_first() {
    shows_in_sample("rarest-first");
}

#[test]
fn first_look() {
    shows_with("first-look", 200, usize::MAX);
}

#[test]
fn joining() {
    shows_what_it_says("joining");
}

#[test]
fn how_many_at_once() {
    shows_in_sample("how-many-at-once");
}

#[test]
fn churn() {
    shows_in_sample("churn");
}

#[test]
fn partition() {
    shows_in_sample("partition");
}

#[test]
fn sybils() {
    shows_in_sample("sybils");
}

#[test]
fn leader() {
    shows_what_it_says("leader");
}

#[test]
fn byzantine_leader() {
    shows_what_it_says("byzantine-leader");
}

#[test]
fn real_peers() {
    shows_what_it_says("real-peers");
}

#[test]
fn messages() {
    shows_what_it_says("messages");
}
