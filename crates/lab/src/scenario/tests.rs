use peerglass_core::Rng;
use proptest::prelude::*;

use super::*;
use crate::units::Share;

proptest! {
    #[test]
    fn a_scenario_round_trips_through_toml(seed: u64) {
        let scenario = samples::scenario(&mut Rng::new(seed));
        // Skip samples whose faults contradict each other.
        prop_assume!(scenario.check().is_ok());
        let text = scenario.to_toml().unwrap();
        let read = Scenario::parse_elsewhere(&text, "sample.toml".as_ref());
        prop_assert!(read.is_ok(), "{}\n{}", read.unwrap_err(), text);
        prop_assert_eq!(read.unwrap(), scenario, "{}", text);
    }
}

#[test]
fn most_random_scenarios_are_valid() {
    let refused: Vec<String> = (0..300)
        .filter_map(|seed| samples::scenario(&mut Rng::new(seed)).check().err())
        .map(|error| error.to_string())
        // Random samples often contain contradictory crashes and restarts.
        .filter(|error| {
            !error.contains("nobody has crashed")
                && !error.contains("cannot crash")
                && !error.contains("cannot restart")
        })
        .collect();
    assert!(refused.is_empty(), "{refused:#?}");
    assert!(
        (0..300)
            .filter(|seed| samples::scenario(&mut Rng::new(*seed)).check().is_ok())
            .count()
            > 150
    );
}

const FAULTY: &str = r#"
title = "t"
peers = 100
duration = "300 s"
[[group]]
name = "a"
range = "0..50"
[[group]]
name = "b"
range = "50..100"
[[crash]]
at = "75 s"
within = "2 s"
fraction = 0.2
[[fault]]
kind = "partition"
at = "12.5 s"
for = "10 s"
every = "30 s"
times = 4
sides = ["a", "b"]
[[fault]]
kind = "crash"
at = "100 s"
for = "20 s"
keep_state = false
who = { count = 3, of = "a" }
[[fault]]
kind = "loss"
at = "5 s"
for = "1 s"
share = 0.3
from = "a"
[[fault]]
kind = "byzantine"
at = "0 s"
who = { peers = [3, 1] }
behaviour = "lie"
lie = "contacts"
[churn]
who = "b"
session = { kind = "weibull", preset = "debian" }
downtime = { kind = "exponential", mean = "30 min" }
"#;

#[test]
fn a_fault_plan_reads_as_text_in_the_order_of_time() {
    let scenario = Scenario::parse(FAULTY, "x.toml".as_ref()).unwrap();
    let expected = "\
0 s  byzantine {p1, p3}: lying about contacts
5 s  loss 30 % from {a} to {all} for 1 s
10 s  churn of {b}: sessions Weibull, shape 0.38, scale 2544 s; away exponential, mean 30 min
12.5 s  partition {a} | {b} for 10 s, every 30 s, 4 times
75 s  crash 20 % of {all}, one after the other within 2 s
100 s  crash 3 of {a} for 20 s, then without their state
";
    assert_eq!(scenario.fault_plan().to_string(), expected);
}

#[test]
fn a_written_scenario_is_one_that_a_person_can_read() {
    let scenario = Scenario::parse(FAULTY, "x.toml".as_ref()).unwrap();
    let text = scenario.to_toml().unwrap();
    for line in [
        "duration = \"5 min\"",
        "[[fault]]",
        "kind = \"partition\"",
        "at = \"12.5 s\"",
        "for = \"10 s\"",
        "sides = [\"a\", \"b\"]",
        "range = \"0..50\"",
    ] {
        assert!(
            text.lines().any(|written| written == line),
            "{line} is not in\n{text}"
        );
    }
    assert!(
        !text.contains("[phases]") && !text.contains("lesson"),
        "{text}"
    );
}

#[test]
fn a_group_of_a_smaller_run_keeps_its_proportion() {
    let small = Scenario::parse(FAULTY, "x.toml".as_ref())
        .unwrap()
        .with_peers(10);
    assert_eq!(
        small.group[1].members,
        Scope::Range(PeerRange { from: 5, to: 10 })
    );
    small.check().unwrap();
    let none = Scenario::parse(FAULTY, "x.toml".as_ref())
        .unwrap()
        .with_peers(0);
    assert_eq!(none.peers, 0);
}

#[test]
fn scenarios_that_differ_only_in_their_file_are_equal() {
    let here = Scenario::parse(FAULTY, "x.toml".as_ref()).unwrap();
    let there = Scenario::parse(FAULTY, "there/y.toml".as_ref()).unwrap();
    assert_eq!(here.hash(), there.hash());
    assert_eq!(here, there);
    let other = Scenario::parse(
        &FAULTY.replace("share = 0.3", "share = 0.4"),
        "x.toml".as_ref(),
    )
    .unwrap();
    assert_ne!(here.hash(), other.hash());
}

/// Stored runs and experiments contain digests.
#[test]
fn the_digests_are_those_of_version_0_1_4() {
    let digests = (0..300).map(|seed| samples::scenario(&mut Rng::new(seed)).hash());
    let all = peerglass_core::Key::of(String::from_iter(digests).as_bytes());
    assert_eq!(
        all.to_string(),
        "404afa7c6a52a84ffd8a46748ff7bcfa8889b86f048d0d9b1f33af8c1dfb72cb"
    );
}

#[test]
fn the_shorthand_is_a_fault_like_others() {
    let scenario = Scenario::parse(FAULTY, "x.toml".as_ref()).unwrap();
    let (table, first) = scenario.faults().next().unwrap();
    assert_eq!((table.name, table.nth), ("crash", 0));
    std::assert_matches!(
        first.what,
        Fault::Peers { who: Scope::Fraction(Share(share), _), what: PeerFaultSpec::Crash { .. } }
            if share == 0.2
    );
    assert_eq!(scenario.faults().count(), 5);
}
