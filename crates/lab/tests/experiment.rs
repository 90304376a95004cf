//! `labs/how-many-at-once.toml` shows what its lesson says, however the work is divided.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use peerglass_lab::experiment::{Experiment, Intervals, Options, Row, Shard};
use test_support::is_long;

fn lab(runs: u32) -> Experiment {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../labs/how-many-at-once.toml");
    let lab = Experiment::load(&file).expect("the lab is right");
    lab.with_runs(runs)
}

/// Returns the lab with two runs, and with few peers in the default tier.
fn small_lab() -> Experiment {
    let mut lab = lab(2);
    if !is_long() {
        for variant in &mut lab.variants {
            variant.scenario = variant.scenario.clone().with_peers(40);
        }
    }
    lab
}

fn run(lab: &Experiment, shard: &str, done: Vec<Row>) -> (Vec<Row>, usize) {
    let options = Options {
        threads: 2,
        shard: shard.parse::<Shard>().expect("it is a part"),
        done,
        stop: Arc::default(),
    };
    let mut new = 0;
    let rows = lab.run(&options, |_, _, _| {
        new += 1;
        true
    });
    (rows.expect("it can be run"), new)
}

#[test]
fn asking_one_at_a_time_is_slower_and_asking_many_costs_more_in_long_tier() {
    let mut lab = lab(5);
    let first = lab.variants[0].setting.clone();
    lab.variants.retain(|it| is_long() || it.setting == first);
    let (rows, _) = run(&lab, "1/1", Vec::new());
    let found = lab.judge(&rows).expect("all is measured");
    assert_eq!(found.variants, ["alpha 3", "alpha 1", "alpha 8"]);
    assert_eq!(found.of_successes, ["seconds a lookup takes"]);
    for cell in &found.cells {
        let [one, eight] = cell.against[..] else {
            panic!("{found}");
        };
        assert_eq!(cell.runs, 5);
        match cell.measure.as_str() {
            "seconds a lookup takes" => assert!(one.low > 1.2, "{found}"),
            _ => assert!(eight.low > 1.0, "{found}"),
        }
    }
}

#[test]
fn parts_give_the_rows_of_the_whole_and_nothing_is_run_twice() {
    let lab = small_lab();
    let (whole, new) = run(&lab, "1/1", Vec::new());
    assert_eq!((whole.len(), new), (12, 12));
    let (mut parts, _) = run(&lab, "1/2", Vec::new());
    parts.extend(run(&lab, "2/2", Vec::new()).0);
    let (together, new) = run(&lab, "1/1", parts);
    assert_eq!((together, new), (whole, 0));
}

#[test]
fn runs_of_two_versions_are_not_compared() {
    let lab = small_lab();
    let (mut rows, _) = run(&lab, "1/1", Vec::new());
    rows[1].engine = "0.0.1".to_owned();
    let error = lab.judge(&rows).unwrap_err().to_string();
    assert!(error.contains("and 0.0.1"), "{error}");
}

#[test]
fn stopping_ends_the_runs_in_progress() {
    let lab = lab(2);
    let options = Options {
        threads: 2,
        shard: Shard::WHOLE,
        done: Vec::new(),
        stop: Arc::default(),
    };
    let stop = Arc::clone(&options.stop);
    let rows = lab.run(&options, |_, _, _| {
        stop.store(true, Ordering::Relaxed);
        true
    });
    let rows = rows.expect("it can be run");
    assert!((1..12).contains(&rows.len()), "{} runs", rows.len());
}

#[test]
fn a_sweep_without_effect_is_refused() {
    let base = "title = \"t\"\npeers = 10\nduration = \"60 s\"\n[[lookup]]\nat = \"5 s\"\ncount = 3\n\
                [experiment.measures]\nhops = \"lookups.hops.mean\"\n";
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("x.toml");
    for (tables, why) in [
        ("[sweep]\nseed = [1, 5]\n", "runs = 10"),
        ("[sweep]\npeers = 5\n", "must be a list of values"),
        ("[sweep]\npeers = []\n", "has no values"),
        ("[compare]\na = 8\n", "must say what is different"),
        ("[compare]\na = { seed = 8 }\n", "a seed of its own"),
        (
            "[compare]\na = { raft.election = \"1 s\" }\n",
            "at the top: protocol = \"raft\"",
        ),
        (
            "[sweep]\n\"experiment.runs\" = [2, 5]\n",
            "the same for all variants",
        ),
        (
            "[compare]\na = {}\nb = { experiment = { runs = 3 } }\n",
            "the same for all variants",
        ),
        (
            "[compare]\na = {}\nb = { kademlia = { alpha = 1 } }\n[sweep]\n\"kademlia.alpha\" = [1, 5]\n",
            "`b` sets `kademlia.alpha` itself",
        ),
        (
            "[sweep]\n\"kademlia.alfa\" = [1, 5]\n",
            "with kademlia.alfa = 1: unknown field `alfa`",
        ),
    ] {
        std::fs::write(&file, format!("{base}{tables}")).unwrap();
        let error = Experiment::read(&file).unwrap_err().to_string();
        assert!(error.contains(why), "{error}\nnot {why}");
    }
}

#[test]
fn numbers_that_give_no_interval_are_refused() {
    let why = |change: fn(&mut Experiment)| {
        let mut lab = lab(5);
        change(&mut lab);
        lab.check().unwrap_err()
    };
    assert!(why(|lab| lab.measures.clear()).contains("measures nothing"));
    assert!(why(|lab| lab.confidence = 95.0).contains("such as 0.95"));
    assert!(why(|lab| lab.intervals = Intervals::Bootstrap).contains("20 runs or more"));
    assert!(why(|lab| lab.runs = u32::MAX).contains("fewer values"));
    assert!("6/5".parse::<Shard>().unwrap_err().contains("write 2/5"));
}
