//! The Rust tests. cargo-nextest schedules them, and `.config/nextest.toml` assigns them to tiers.

use std::ffi::OsString;
use std::process::Command;
use std::{env, fs};

use super::members::MOBILE;
use super::selection::{Scope, Selection, Tier};
use super::tally::Tally;
use crate::compat;
use crate::subcommands::{LLVM_COV, NEXTEST};
use crate::tools::{self, Failure};

/// The variable with the path of the last release's program.
const RELEASED: &str = "PEERGLASS_RELEASED";

/// Cargo chooses features by the selected packages. With these two, every selection has the
/// features of the whole workspace, and reuses its build. They have no tests, so they are not built.
pub(crate) const SAME_FEATURES: [&str; 2] = ["--package=workspace-hack", "--package=peerglass-py"];

/// Builds the selected test programs, and the extension if there are Python tests. Clippy checks
/// the examples, so they are not linked.
pub(super) fn build(selection: &Selection) -> Result<Tally, Failure> {
    let cargo = |targets: &[&str], packages: Vec<String>| {
        let mut command = tools::cargo(&["build"]);
        Tally::of(command.args(targets).args(packages), Tally::read_cargo)
    };
    if selection.crates == Scope::All {
        // In one call, or the extension would compile alone on one core.
        return cargo(&["--lib", "--bins", "--tests"], packages(selection));
    }
    let mut tally = Tally::default();
    if !selection.python.is_empty() {
        // A tutorial links the workbench.
        let libraries = package_flags(["peerglass", "peerglass-workbench"]);
        tally.add(cargo(&["--lib"], libraries)?);
    }
    if selection.crates.contains(MOBILE) {
        // Its tests load the shared library.
        tally.add(cargo(&["--lib"], package_flags([MOBILE]))?);
    }
    if selection.has_rust() && tally.failed == 0 {
        tally.add(cargo(&["--tests"], packages(selection))?);
    }
    Ok(tally)
}

/// Runs the selected tests, and prints the time of each.
pub(super) fn tests(selection: &Selection) -> Result<Tally, Failure> {
    let skips = tools::target_dir().join("xtask-skips.txt");
    let blame = |why| format!("cannot access {}: {why}", skips.display());
    fs::write(&skips, "").map_err(blame)?;
    let mut command = nextest(selection)?;
    command
        .args(["--tests", "--color=never", "--ignore-default-filter"])
        .arg(format!("--test-threads={}", tools::parallel_tests()))
        .arg(format!("--filterset={}", filter(selection)))
        .args(packages(selection))
        .args(&selection.keyword)
        .envs(selection.environment())
        .env(
            "PROPTEST_RNG_SEED",
            selection.seed_offset.wrapping_add(1).to_string(),
        )
        // The seed repeats a failure, so proptest needs no files of its own.
        .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
        .env("PATH", path_with_our_tools()?)
        .env("PEERGLASS_SKIPS", &skips);
    command.arg(match selection.tier {
        Tier::Default => "--profile=default",
        Tier::Beds => "--profile=beds",
        Tier::Long | Tier::Coverage => "--profile=long",
    });
    if selection.tier == Tier::Long
        && selection.crates.contains("peerglass")
        && env::var_os(RELEASED).is_none()
    {
        command.env(RELEASED, compat::release::build()?.program);
    }
    if selection.crates != Scope::All || selection.keyword.is_some() {
        command.arg("--no-tests=warn");
    }
    if selection.is_exploring {
        command.arg("--status-level=slow");
    }
    let mut tally = Tally::of(&mut command, Tally::read_nextest)?;
    tally.set_aside(&fs::read_to_string(&skips).map_err(blame)?);
    Ok(tally)
}

/// Returns `cargo nextest run`, or its equivalent in cargo-llvm-cov.
fn nextest(selection: &Selection) -> Result<Command, Failure> {
    let (tool, arguments): (_, &[&str]) = match selection.tier {
        Tier::Coverage => (LLVM_COV, &["nextest", "--no-report"]),
        _ => (NEXTEST, &["run"]),
    };
    let mut command = tool.command()?;
    // cargo-llvm-cov would ask before it lets rustup add `llvm-tools`.
    command.args(arguments).env("CARGO_LLVM_COV_SETUP", "yes");
    Ok(command)
}

/// Returns the selection as a filterset of nextest.
fn filter(selection: &Selection) -> String {
    const QUICK_AND_SLOW: &str = "default() - test(/^last_release::/)";
    let tier = match selection.tier {
        Tier::Coverage => QUICK_AND_SLOW.to_owned(),
        Tier::Default => format!("{QUICK_AND_SLOW} - test(/_in_long_tier$/)"),
        Tier::Beds => format!("not default() | package({MOBILE})"),
        // These are the beds that have two sizes.
        Tier::Long => "default() | test(/^nat::pairs|^lan::.*large_dht/)".to_owned(),
    };
    let Scope::Only(crates) = &selection.crates else {
        return tier;
    };
    let crates = crates.iter().map(|it| format!("package({it})"));
    let functions = selection.functions.iter().map(|(package, names)| {
        let names = Vec::from_iter(names.iter().map(String::as_str)).join("|");
        format!("package({package}) & test(/(^|::)({names})$/)")
    });
    let chosen = Vec::from_iter(crates.chain(functions)).join(" | ");
    format!("({tier}) & ({chosen})")
}

/// Runs the examples in the documentation, which nextest cannot.
pub(super) fn examples(selection: &Selection) -> Result<Tally, Failure> {
    let mut command = tools::cargo(&["test", "--doc", "--quiet", "--no-fail-fast"]);
    Tally::of(command.args(packages(selection)), Tally::read_cargo)
}

/// Tests start `python3` hundreds of times, which takes far longer through a version manager.
/// cargo-llvm-cov looks for nextest on the path.
fn path_with_our_tools() -> Result<OsString, Failure> {
    let ours = [tools::python(), NEXTEST.program()?].map(|it| it.with_file_name(""));
    let path = env::var_os("PATH");
    let folders = (ours.into_iter()).chain(path.iter().flat_map(env::split_paths));
    env::join_paths(folders).map_err(|why| format!("cannot add the target folder to PATH: {why}"))
}

fn packages(selection: &Selection) -> Vec<String> {
    match &selection.crates {
        Scope::All if selection.tier == Tier::Beds => vec!["--workspace".into()],
        Scope::All => vec!["--workspace".into(), format!("--exclude={MOBILE}")],
        Scope::Only(names) => package_flags(
            names
                .iter()
                .chain(selection.functions.keys())
                .map(String::as_str),
        ),
    }
}

fn package_flags<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let flags = names.into_iter().map(|it| format!("--package={it}"));
    flags.chain(SAME_FEATURES.map(str::to_owned)).collect()
}
