//! `cargo xtask coverage`: the line coverage of each crate up to the lab.
//!
//! cargo-llvm-cov measures it. The tools that read its counts, `llvm-cov` and `llvm-profdata`, come
//! from rustup (`llvm-tools`) or from the system.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::check::layers;
use crate::test::members::MOBILE;
use crate::tools::{self, Failure};
use crate::{subcommands, test};

/// The minimum line coverage of each crate, in percent.
const LEAST: f64 = 95.0;

/// The mobile tests load a shared library that only `cargo xtask test` builds.
const TESTS: [&str; 5] = [
    "--workspace",
    "--exclude",
    MOBILE,
    "--no-report",
    "--no-fail-fast",
];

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
    let tool = subcommands::LLVM_COV.command()?.get_program().to_owned();
    let readers = readers()?;
    prepare()?;
    let command = |arguments: &[&str]| {
        let mut command = Command::new(&tool);
        command.arg("llvm-cov").args(arguments);
        command.current_dir(tools::root()).envs(readers.clone());
        command
    };
    // Programs and counts of an earlier run would be added to those of this one.
    tools::quiet(&mut command(&["clean", "--workspace"]))?;
    let mut tests = command(&TESTS);
    // The beds are not installed for this task. A skip can only lower the coverage.
    tests.env_remove("CI").env("PROPTEST_RNG_SEED", "1");
    if !tools::stream(&mut tests, |_| ())? {
        return Err("tests failed: see above".to_owned());
    }
    let report = tools::quiet(&mut command(&["report", "--json", "--summary-only"]))?;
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
            tool.display()
        )),
    }
}

/// Provides what the tests otherwise get from `cargo xtask test`.
fn prepare() -> Result<(), Failure> {
    test::programs::set_up();
    test::readers::set_up();
    // `test_support::outside` writes here, but Cargo creates it in cargo-llvm-cov's target folder.
    let tmp = tools::target_dir().join("tmp");
    fs::create_dir_all(&tmp).map_err(|why| format!("cannot create {}: {why}", tmp.display()))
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

/// The oldest LLVM that is known to read the current compiler's coverage data.
const OLDEST_READER: u32 = 19;

/// Returns the environment variables that point cargo-llvm-cov to the LLVM tools. Returns none if
/// it finds them itself.
fn readers() -> Result<Vec<(&'static str, String)>, Failure> {
    let printed = tools::quiet(Command::new("rustc").args(["--version", "--verbose"]))?;
    let field = |name: &str| printed.lines().find_map(|line| line.strip_prefix(name));
    let sysroot = tools::quiet(Command::new("rustc").args(["--print", "sysroot"]))?;
    let component = Path::new(sysroot.trim())
        .join("lib/rustlib")
        .join(field("host: ").unwrap_or_default())
        .join("bin/llvm-cov");
    if component.is_file() || std::env::var_os("LLVM_COV").is_some() {
        return Ok(Vec::new());
    }
    let newest =
        field("LLVM version: ").and_then(|version| version.split('.').next()?.parse().ok());
    let newest = newest.unwrap_or(OLDEST_READER);
    let there = (OLDEST_READER..=newest).rev().find(|version| {
        tools::quiet(Command::new(format!("llvm-cov-{version}")).arg("--version")).is_ok()
    });
    let version = there.ok_or(format!(
        "llvm-cov is not there, of LLVM {OLDEST_READER} to {newest}: `rustup component add llvm-tools`, or \
         install it with the system's packages (llvm-{OLDEST_READER} on Debian)"
    ))?;
    Ok(vec![
        ("LLVM_COV", format!("llvm-cov-{version}")),
        ("LLVM_PROFDATA", format!("llvm-profdata-{version}")),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mobile_tests_are_left_out_and_no_measured_crate_is() {
        let excluded = TESTS
            .array_windows()
            .filter(|[flag, _]| *flag == "--exclude");
        assert_eq!(Vec::from_iter(excluded.map(|[_, name]| *name)), [MOBILE]);
        assert!(crates().all(|it| it != "mobile"));
    }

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
