//! Text files mean the same after Windows has saved them (docs/input.md).

use crate::support::*;

const SCENARIO: &str = r#"title = "Loss"
lesson = """
Two
lines"""
peers = 5
duration = "12 s"
network.latency = { kind = "matrix", path = "delays.csv" }
[[workload]]
kind = "lookup"
rate = "2 /s"
"#;
const EXPERIMENT: &str = r#"[experiment]
runs = 2
measures = { hops = "lookups.hops.mean" }
[compare]
plain = {}
lossy = { network = { loss = 0.1 } }
"#;

fn convert(home: &Home, names: &[&str]) {
    for name in names {
        let text = home.text(name);
        home.write(name, as_powershell_saves(&text));
    }
}

fn with_scenario(text: &str) -> Home {
    let home = Home::new();
    home.write("lab.toml", text);
    home.write("delays.csv", "0,10\n10,0\n");
    home
}

#[test]
fn a_scenario_and_its_records_mean_the_same() {
    let home = with_scenario(SCENARIO);
    let out = |arguments: &[&str]| home.out(arguments);
    let summary = out(&["sim", "lab.toml", "--json", "--out", "run"]);
    out(&["inspect", "run", "--as", "jsonl", "-o", "run.jsonl"]);
    let records = ["run", "run.jsonl"].map(|run| out(&["inspect", run, "--as", "csv"]));
    convert(&home, &["lab.toml", "delays.csv", "run.jsonl"]);
    convert(&home, &["run/run.json", "run/scenario.toml"]);
    let again = ["run", "run.jsonl"].map(|run| out(&["inspect", run, "--as", "csv"]));
    assert!(again == records);
    assert_eq!(out(&["sim", "lab.toml", "--json", "--out", "run"]), summary);
}

#[test]
fn an_experiment_keeps_its_runs() {
    let home = with_scenario(&format!("{SCENARIO}{EXPERIMENT}"));
    let rows = |runs: &str| {
        let compare = ["compare", "lab.toml", "--out", "found", "--runs", runs];
        home.run(&compare).fine();
        home.text("found/runs.jsonl")
    };
    let before = rows("2");
    convert(&home, &["lab.toml", "delays.csv", "found/runs.jsonl"]);
    let after = rows("3");
    assert_eq!(before.lines().count(), 4);
    assert_eq!(after.lines().count(), 6);
}

#[test]
fn a_mixnet_is_signed_from_converted_files() {
    let home = Home::new();
    for (node, port) in ["a", "b", "c", "p --provider"].into_iter().zip(1..) {
        let init = format!("mix init {node} --address 192.0.2.1:{port}");
        home.run(&Vec::from_iter(init.split(' '))).fine();
    }
    let sign = ["mix", "sign", "a", "b", "c", "p", "--json"];
    let signed = home.json(&sign);
    convert(&home, &["a/entry.txt", "authority.key"]);
    assert_eq!(home.json(&sign), signed);
}

#[test]
fn a_converted_invitation_is_the_same_and_is_still_not_shared() {
    let home = Home::new();
    home.file("folder/file", 10);
    let cid = || home.share(&["folder"]).1["cid"].clone();
    let without = cid();
    home.run(&["invite", "folder/key"]).fine();
    let group = || {
        peerglass_node::Invitation::load(&home.path("folder/key"))
            .unwrap()
            .group()
    };
    let before = group();
    convert(&home, &["folder/key"]);
    assert_eq!(group(), before);
    assert_eq!(cid(), without);
}
