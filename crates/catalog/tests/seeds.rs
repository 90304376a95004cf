//! No lab needs a lucky seed: each meets its expectations on the seeds 1 to 20.
//!
//! The long tier runs every lab. The default tier runs the cheap ones here, and other tests run the
//! rest with their own seeds.

use std::fs;
use std::path::{Path, PathBuf};

use peerglass_catalog::protocols;
use peerglass_lab::Scenario;
use peerglass_lab::experiment::Experiment;
use peerglass_lab::formula::Numbers;
use peerglass_trace::Off;
use test_support::sized;

use crate::support::lab;

#[test]
fn labs_meet_their_expectations_on_twenty_seeds() {
    let cheap = ["leader", "byzantine-leader", "real-peers"].map(lab);
    let mut failures = Vec::new();
    for file in sized(cheap.to_vec(), all_labs()) {
        for (variant, scenario) in scenarios(&file) {
            for seed in 1..=20 {
                let place = format!("{} {variant} --seed {seed}", file.display());
                let unmet = unmet(&scenario, seed);
                failures.extend(unmet.iter().map(|unmet| format!("{place}: {unmet}")));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn all_labs() -> Vec<PathBuf> {
    let entries = fs::read_dir(lab("leader").parent().expect("a folder")).expect("the labs");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("a lab").path()).collect();
    files.retain(|file| file.extension().is_some_and(|it| it == "toml"));
    files.sort();
    files
}

/// Returns the lab as `peerglass sim` runs it, and those of its variants that expect something.
fn scenarios(file: &Path) -> Vec<(String, Scenario)> {
    let base = Scenario::load_about(file, protocols()).expect("a valid lab");
    let mut all = vec![(String::new(), base)];
    if fs::read_to_string(file)
        .expect("a lab")
        .contains("\n[compare]")
    {
        let experiment = Experiment::load_about(file, protocols()).expect("valid variants");
        for variant in experiment.variants {
            if !variant.scenario.expect.is_empty() {
                let name = format!("`{}` {:?}", variant.name, variant.setting);
                all.push((name, variant.scenario));
            }
        }
    }
    all
}

/// Runs `scenario`, and returns the expectations that it does not meet.
fn unmet(scenario: &Scenario, seed: u64) -> Vec<String> {
    let run = scenario.clone().start(seed, Box::new(Off), None);
    let mut run = run.expect("a valid scenario");
    run.run(1, &mut |_| true);
    let numbers = Numbers::of(&serde_json::to_value(run.findings()).expect("JSON"));
    let expected = scenario.expect.iter();
    let unmet = expected.filter_map(|it| it.judge(&numbers).expect("a known figure"));
    unmet.map(|it| it.to_string()).collect()
}
