//! Our output, read by other programs: Parquet by DuckDB, Polars, pandas and pyarrow, and graphs by
//! networkx and Graphviz.

use std::process::Command;

use crate::support::Home;
use serde_json::Value;
use test_support::{outside, sized};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../labs/popular-files.toml");

/// Runs a reader script on files in `home`, and returns its JSON output. Returns `None` if Python
/// lacks one of the `modules`.
fn read(home: &Home, modules: &str, script: &str, files: &[&str]) -> Option<Value> {
    let python = outside::python(modules)?;
    let mut command = Command::new(python);
    command
        .arg(outside::script(script))
        .args(files.iter().map(|file| home.path(file)));
    let printed = outside::said(&mut command).expect("there is a Python");
    Some(serde_json::from_str(&printed).unwrap())
}

#[test]
fn four_programs_read_the_records_of_a_run_as_we_do() {
    let home = Home::new();
    let lab = std::fs::read_to_string(SCENARIO).unwrap();
    home.write("lab.toml", sized(lab.replace(" /s", " /min"), lab));
    home.run(&[
        "sim",
        "lab.toml",
        "--peers",
        sized("24", "60"),
        "--seed",
        "5",
        "--out",
        "run",
        "--capture",
        "wire",
    ])
    .fine();
    home.run(&["inspect", "run", "--as", "jsonl", "-o", "run.jsonl"])
        .fine();
    let Some(printed) = read(
        &home,
        "duckdb, pandas, polars, pyarrow",
        "tables.py",
        &["run", "run.jsonl"],
    ) else {
        return test_support::skip("Python lacks a reader of Parquet; cargo xtask test sets it up");
    };
    let overview = home.json(&["inspect", "run", "--json"]);
    assert_eq!(printed["records"], overview["records"]);
    assert_eq!(
        (&printed["metadata"]["seed"], &printed["metadata"]["engine"]),
        (&"5".into(), &overview["engine"])
    );
    assert!(
        printed["records"].as_u64() > Some(10_000) && printed["targets"].as_u64() > Some(100),
        "{printed}"
    );
}

#[test]
fn networkx_and_graphviz_open_the_topology_and_duckdb_finds_the_same() {
    let home = Home::new();
    let lab = std::fs::read_to_string(SCENARIO).unwrap();
    // A sixth of the requests: `3 /s` becomes `30 /min`.
    home.write("lab.toml", sized(lab.replace(" /s", "0 /min"), lab));
    home.run(&[
        "sim", "lab.toml", "--peers", "60", "--seed", "5", "--out", "run",
    ])
    .fine();
    let formats = ["graphml", "gexf", "json", "dot"];
    for format in formats {
        let file = format!("run.{format}");
        let more: &[&str] = if format == "graphml" {
            &["--betweenness"]
        } else {
            &[]
        };
        home.run(&[&["topology", "run", "--as", format, "-o", &file], more].concat())
            .fine();
    }
    if Command::new("dot").arg("-V").output().is_err() {
        return test_support::skip(
            "Graphviz is not installed; on Debian: apt-get install graphviz",
        );
    }
    let Some(printed) = read(
        &home,
        "duckdb, networkx",
        "graphs.py",
        &["run", "run.graphml", "run.gexf", "run.json", "run.dot"],
    ) else {
        return test_support::skip("Python lacks networkx or DuckDB; cargo xtask test sets it up");
    };
    let shown = home.json(&["topology", "run", "--json"]);
    assert_eq!(
        (&printed["up"], &printed["nodes"]),
        (&shown["up"], &60.into()),
        "{printed}"
    );
    let series = home.out(&["topology", "run", "--every", "50 s", "--json"]);
    let last: Value = serde_json::from_str(series.lines().last().unwrap()).unwrap();
    assert_eq!(
        (&last["contacts"], &last["transfers"], &last["up"]),
        (&printed["contacts"], &printed["transfers"], &printed["up"]),
        "{last}"
    );
    assert!(
        printed["transfers"].as_u64() > Some(50) && series.lines().count() > 4,
        "{printed}"
    );
    let most = home.out(&["topology", "run", "--betweenness", "3"]);
    assert!(
        most.contains("most paths go through")
            && most
                .lines()
                .rev()
                .take(3)
                .all(|line| line.ends_with("shortest paths")),
        "{most}"
    );
}
