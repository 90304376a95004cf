//! `cargo xtask coverage`: the line coverage of each crate up to the lab.
//!
//! cargo-llvm-cov measures it, with the `llvm-tools` of rustup.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::check::layers;
use crate::subcommands::LLVM_COV;
use crate::test;
use crate::tools::{self, Failure};

/// The minimum line coverage of each crate, in percent.
const LEAST: f64 = 95.0;

/// The JSON report of cargo-llvm-cov.
#[derive(Deserialize)]
struct Report {
    data: Vec<Export>,
}

#[derive(Deserialize)]
struct Export {
    files: Vec<Counted>,
}

#[derive(Deserialize)]
struct Counted {
    filename: PathBuf,
    summary: Summary,
}

#[derive(Deserialize)]
struct Summary {
    lines: Lines,
}

/// The numbers of executable and of covered lines.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
struct Lines {
    count: u64,
    covered: u64,
}

impl Lines {
    fn percent(self) -> f64 {
        100.0 * self.covered as f64 / self.count.max(1) as f64
    }
}

/// Runs the Rust tests, and prints the coverage of each crate up to the lab. The tests of higher
/// layers count too: code that needs sockets or a running node is tested there.
pub(crate) fn run(arguments: &[String]) -> Result<(), Failure> {
    if let Some(unknown) = arguments.first() {
        return Err(format!(
            "`{unknown}` is not understood; it goes: cargo xtask coverage"
        ));
    }
    let llvm_cov = |arguments: &[&str]| tools::quiet(LLVM_COV.command()?.args(arguments));
    // Programs and counts of an earlier run would be added to those of this one.
    llvm_cov(&["clean", "--workspace"])?;
    test::run_instrumented()?;
    let report = llvm_cov(&["report", "--json", "--summary-only"])?;
    let by_crate = by_crate(&report)?;
    for (name, lines) in &by_crate {
        println!(
            "{name:>9}  {:5.1} % of {} lines",
            lines.percent(),
            lines.count
        );
    }
    let below = by_crate.iter().filter(|(_, lines)| lines.percent() < LEAST);
    let below: Vec<&str> = below.map(|(name, _)| name.as_str()).collect();
    match below[..] {
        [] => Ok(()),
        _ => Err(format!(
            "tests run less than {LEAST} % of the lines of {}; which ones, says\n  {} llvm-cov report \
             --show-missing-lines",
            below.join(", "),
            LLVM_COV.program()?.display()
        )),
    }
}

/// Returns the crates to measure: those up to the lab that exist.
fn crates() -> impl Iterator<Item = &'static str> {
    let all = layers::up_to("lab").into_iter();
    all.filter(|name| tools::root().join("crates").join(name).is_dir())
}

/// Sums a report by crate.
fn by_crate(report: &str) -> Result<BTreeMap<String, Lines>, Failure> {
    let report: Report =
        serde_json::from_str(report).map_err(|why| format!("reading what was counted: {why}"))?;
    let counted: BTreeSet<&str> = crates().collect();
    let mut all: BTreeMap<String, Lines> = BTreeMap::new();
    for file in report.data.into_iter().flat_map(|export| export.files) {
        let Some(name) = crate_of(&file.filename).filter(|name| counted.contains(&name[..])) else {
            continue;
        };
        let lines = all.entry(name).or_default();
        lines.count += file.summary.lines.count;
        lines.covered += file.summary.lines.covered;
    }
    Ok(all)
}

/// Returns a source file's crate: `kad` for `…/crates/kad/src/lib.rs`.
fn crate_of(file: &Path) -> Option<String> {
    let mut parts = file.iter().skip_while(|part| *part != "crates").skip(1);
    let name = parts.next()?;
    (parts.next()? == "src").then(|| name.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_summed_up_by_their_crate_and_tests_do_not_count() {
        let file = |name: &str, count: u64, covered: u64| {
            format!(
                r#"{{"filename": "/a/crates/{name}", "summary": {{"lines": {{"count": {count}, "covered": {covered}}}}}}}"#
            )
        };
        let files = [
            file("kad/src/lib.rs", 10, 9),
            file("kad/src/table/bucket.rs", 30, 30),
            file("kad/tests/effects.rs", 100, 50),
            file("cli/src/main.rs", 10, 0),
        ];
        let report = format!(r#"{{"data": [{{"files": [{}]}}]}}"#, files.join(","));
        let all = by_crate(&report).unwrap();
        assert_eq!(all.len(), 1, "{all:?}");
        assert_eq!(all["kad"].percent(), 97.5);
    }
}
