use std::sync::atomic::AtomicBool;

use super::*;
use crate::invariants::tests::{LIARS, scenario};
use crate::scenario::{Fault, Near, PeerFaultSpec};

fn hunt(more: &str, invariants: &str, byzantine: bool) -> Hunt {
    Hunt::new(
        scenario(more),
        invariants.parse().unwrap(),
        Drawing { most: 6, byzantine },
    )
    .unwrap()
}

#[test]
fn a_seed_draws_the_same_sensible_plan_every_time() {
    let scenario = scenario("");
    let mut kinds = std::collections::BTreeSet::new();
    let mut most = 0;
    let seeds = test_support::seeds(0..test_support::sized(150, 300));
    for seed in seeds.clone() {
        let drawn = Drawing {
            most: 6,
            byzantine: false,
        }
        .draw(&scenario, seed);
        assert_eq!(
            drawn,
            Drawing {
                most: 6,
                byzantine: false
            }
            .draw(&scenario, seed)
        );
        drawn.check().unwrap();
        let text = drawn.to_toml().unwrap();
        assert_eq!(
            Scenario::parse(&text, "drawn.toml".as_ref()).unwrap(),
            drawn,
            "{text}"
        );
        assert!(
            drawn.seed == seed && drawn.fault.len() <= 6 && !text.contains("byzantine"),
            "{text}"
        );
        most = most.max(drawn.fault.len());
        let words = text.lines().filter_map(|line| line.strip_prefix("kind = "));
        kinds.extend(words.map(ToOwned::to_owned));
    }
    assert_eq!(most, 6);
    for kind in [
        "crash",
        "restart",
        "freeze",
        "slow",
        "clock",
        "throttle",
        "disk",
        "partition",
        "loss",
        "delay",
        "duplicate",
    ] {
        // Other seeds may lack a rare kind by chance.
        assert!(
            kinds.contains(&format!("\"{kind}\"")) || seeds.start > 0,
            "{kind} is never drawn: {kinds:?}"
        );
    }
    let is_byzantine = |fault: &crate::scenario::FaultSpec| {
        matches!(
            fault.what,
            Fault::Peers {
                what: PeerFaultSpec::Byzantine { .. },
                ..
            }
        )
    };
    assert!((0..50).any(|seed| {
        Drawing {
            most: 6,
            byzantine: true,
        }
        .draw(&scenario, seed)
        .fault
        .iter()
        .any(is_byzantine)
    }));
    assert_eq!(
        Drawing {
            most: 0,
            byzantine: true
        }
        .draw(&scenario, 9)
        .fault,
        []
    );
}

#[test]
fn attackers_are_drawn_around_what_is_stored_and_around_other_keys() {
    let text = "[[content]]\nname = \"f\"\nsize = \"1 KiB\"\npublishers = 1\npublish_at = \"10 \
                s\"\n\
                [[workload]]\nkind = \"put\"\ncount = 3\npopularity = { exponent = 1.0, items = \
                5, size = \"64 B\" }\n";
    let scenario = scenario(text);
    let value = crate::files::value::name(5, crate::units::Size(64), 0)
        .unwrap()
        .key()
        .to_string();
    let mut targets = [0; 3];
    let seeds = test_support::seeds(0..200);
    for seed in seeds.clone() {
        let drawn = Drawing {
            most: 6,
            byzantine: true,
        }
        .draw(&scenario, seed);
        assert_eq!(
            drawn,
            Drawing {
                most: 6,
                byzantine: true
            }
            .draw(&scenario, seed)
        );
        let text = drawn.to_toml().unwrap();
        assert_eq!(
            Scenario::parse(&text, "drawn.toml".as_ref()).unwrap(),
            drawn,
            "{text}"
        );
        for fault in &drawn.fault {
            let Fault::Swarm { count, near, .. } = &fault.what else {
                continue;
            };
            assert!([10, 20, 40].contains(count) && fault.every.is_none());
            match near {
                Near::Content(name) => targets[0] += usize::from(name == "f"),
                Near::Key(key) if *key == value => targets[1] += 1,
                Near::Key(_) => targets[2] += 1,
                Near::Random => panic!("this would be left to the dice of the run"),
            }
        }
        assert!(
            Drawing {
                most: 6,
                byzantine: false
            }
            .draw(&scenario, seed)
            .fault
            .iter()
            .all(|fault| !matches!(fault.what, Fault::Swarm { .. }))
        );
    }
    let has_all = targets.iter().all(|count| *count > 5);
    assert!(has_all || seeds.start > 0, "{targets:?}");
}

#[test]
fn a_sybil_attack_shrinks_to_fewer_and_to_honest_attackers() {
    let mut scenario = scenario(
        "[[fault]]\nkind = \"sybil\"\nat = \"10 s\"\ncount = 16\nbehaviour = \"silent\"\n",
    );
    let counts = |scenario: &Scenario| match &scenario.fault[0].what {
        Fault::Swarm {
            count, behaviour, ..
        } => (*count, behaviour.is_some()),
        other => panic!("{other:?}"),
    };
    let smaller = |scenario: &Scenario| {
        simpler::PASSES[4](scenario)
            .iter()
            .map(counts)
            .collect::<Vec<_>>()
    };
    let tried = smaller(&scenario);
    assert!(
        [(2, true), (8, true), (15, true), (16, false)]
            .iter()
            .all(|swarm| tried.contains(swarm)),
        "{tried:?}"
    );
    // Shrinking terminates at the smallest swarm.
    scenario.fault[0].what = Fault::Swarm {
        count: 1,
        near: Near::Random,
        bits: None,
        behaviour: None,
    };
    assert!(smaller(&scenario).iter().all(|swarm| *swarm == (1, false)));
}

#[test]
fn an_empty_scenario_gets_no_faults_and_has_no_violation() {
    let empty = Scenario::parse(
        "title = \"t\"\npeers = 0\nduration = \"10 s\"",
        "x.toml".as_ref(),
    )
    .unwrap();
    let hunt = Hunt::new(
        empty,
        Invariants::all(),
        Drawing {
            most: 5,
            byzantine: true,
        },
    )
    .unwrap();
    let outcome = hunt.run(0..3, 2, false, &()).unwrap();
    assert_eq!(
        (outcome.tally, outcome.found.len()),
        (
            Tally {
                seeds: 3,
                ..Tally::default()
            },
            0
        )
    );
}

#[test]
fn findings_do_not_depend_on_the_number_of_threads() {
    let hunt = hunt(LIARS, "all", false);
    let found = |threads, keep_going| {
        let outcome = hunt.run(0..12, threads, keep_going, &()).unwrap();
        let found: Vec<_> = outcome
            .found
            .iter()
            .map(|found| (found.violation.clone(), found.scenario.clone()))
            .collect();
        (outcome.tally, found)
    };
    let one = found(1, false);
    assert_eq!(one.1.len(), 1);
    assert_eq!(
        one.0.seeds,
        one.1[0].0.seed + 1,
        "all seeds up to the one that was found"
    );
    assert_eq!(one, found(2, false));
    let all = found(2, true);
    assert!(all.0.seeds == 12 && !all.1.is_empty() && all.1[0] == one.1[0]);
    assert_eq!(all, found(3, true));
}

#[test]
fn a_finding_shrinks_to_a_small_case_that_its_file_shows_again() {
    let hunt = hunt(LIARS, "all", true);
    let outcome = hunt.run(0..12, 2, false, &()).unwrap();
    let found = &outcome.found[0];
    let shrunk = hunt.shrink(found, 400, &()).unwrap();
    assert_eq!(
        shrunk.scenario,
        hunt.shrink(found, 400, &()).unwrap().scenario,
        "the same finding shrinks to the same case"
    );
    assert_eq!(shrunk.violation.law, found.violation.law);
    let small = &shrunk.scenario;
    let large = &found.scenario;
    assert!(
        small.fault.len() <= 2 && small.peers < large.peers && small.duration < large.duration,
        "{small:?}"
    );
    assert!(
        small.lookup.is_empty() && small.workload.len() == 1,
        "{small:?}"
    );

    let case = Case {
        shrunk: &shrunk,
        scenario: "labs/liars.toml".as_ref(),
        file: "out/liars.hunt.toml".as_ref(),
    };
    let text = case.to_toml().unwrap();
    let head: Vec<&str> = text
        .lines()
        .take_while(|line| line.starts_with('#'))
        .collect();
    assert!(
        head[0] == "# Found by peerglass hunt in liars.toml."
            && head[1].contains("the invariant `values` is violated"),
        "{text}"
    );
    assert!(
        head.last().unwrap().ends_with(&format!(
            "peerglass sim liars.hunt.toml --seed {} --check values",
            small.seed
        )),
        "{text}"
    );
    let again = Scenario::parse(&text, "liars.hunt.toml".as_ref()).unwrap();
    let trial = trial(
        &again,
        &Invariants::all(),
        &again.registry_entry().prepare(&again).unwrap(),
        &|| true,
    )
    .unwrap();
    assert_eq!(trial.violation, Some(shrunk.violation));
}

#[test]
fn a_budget_bounds_the_runs_and_none_leaves_the_case_as_it_was() {
    let hunt = hunt(LIARS, "values", false);
    let found = &hunt.run(0..12, 2, false, &()).unwrap().found[0];
    let shrunk = hunt.shrink(found, 7, &()).unwrap();
    assert!(shrunk.runs == 7 && !shrunk.done);
    let untouched = hunt.shrink(found, 0, &()).unwrap();
    assert_eq!(
        (
            untouched.runs,
            &untouched.violation,
            &untouched.scenario.fault
        ),
        (0, &found.violation, &found.scenario.fault)
    );
}

struct StopsEarly(AtomicBool);

impl Watcher for StopsEarly {
    fn ran(&self, runs: u64) {
        self.0.store(runs >= 3, Ordering::Relaxed);
    }
    fn is_over(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

#[test]
fn a_stopped_hunt_reports_its_progress() {
    let outcome = hunt("[kademlia]\nk = 8\n", "all", false)
        .run(0..10_000, 2, false, &StopsEarly(AtomicBool::new(false)))
        .unwrap();
    assert!(outcome.interrupted && outcome.found.is_empty());
    assert!((3..6).contains(&outcome.tally.seeds), "{:?}", outcome.tally);
}

#[test]
fn the_largest_seeds_do_not_overflow() {
    let hunt = Hunt::new(
        scenario(""),
        "silence".parse().unwrap(),
        Drawing {
            most: 1,
            byzantine: false,
        },
    )
    .unwrap();
    assert_eq!(
        hunt.run(u64::MAX - 2..u64::MAX, 2, false, &())
            .unwrap()
            .tally
            .seeds,
        2
    );
}

#[test]
fn a_simulator_panic_is_an_engine_error() {
    let error = catching_panics(7, || panic!("out of paper")).err().unwrap();
    std::assert_matches!(&error, HuntError::Engine { seed: 7, .. });
    let message = error.to_string();
    assert!(
        message.contains("out of paper")
            && message.contains("seed 7")
            && message.contains("bug in Peerglass"),
        "{message}"
    );
}

#[test]
fn a_shrunk_case_is_saved_as_it_was_run() {
    let labs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../labs");
    let drawing = Drawing {
        most: 6,
        byzantine: true,
    };
    let drawn = test_support::seeds(0..test_support::sized(10, 40))
        .map(|seed| drawing.draw(&scenario(""), seed));
    let written = [
        "bad-day",
        "popular-files",
        "sybils",
        "first-look",
        "churn",
        "nats",
    ];
    let written = written.map(|name| Scenario::load(&labs.join(format!("{name}.toml"))).unwrap());
    let mut tried = 0;
    for case in drawn.chain(written) {
        let all = simpler::PASSES.iter().flat_map(|pass| pass(&case));
        for simpler in all.filter(|simpler| simpler.check().is_ok()) {
            assert!(simpler.peers <= case.peers && simpler.duration.0 <= case.duration.0);
            let text = simpler.to_toml().unwrap();
            let read = Scenario::parse(&text, "case.toml".as_ref()).unwrap();
            assert!(read == simpler, "{text}");
            tried += 1;
        }
    }
    assert!(tried > test_support::sized(200, 1000), "{tried}");
}
