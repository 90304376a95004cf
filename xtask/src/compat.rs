//! `cargo xtask compat`: checks that what was released keeps working.
//!
//! | step | checks |
//! |---|---|
//! | [`programs`] | the Rust programs in `released/` compile unchanged |
//! | [`breaks`] | no library breaks its API of the last release (cargo-semver-checks) |
//! | [`closed`] | no new public type is frozen by accident |
//!
//! `cargo xtask test` covers stored data (`crates/cli/tests/released`), and the Python API and
//! programs (`python/tests/test_released.py`).

mod breaks;
mod closed;
mod moved;
mod programs;
pub(crate) mod release;
pub(crate) mod rustdoc;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::subcommands;
use crate::tools::{self, Failure};

/// The commit of the last release.
const RELEASED: &str = "c7a35ef4";
/// The file of exceptions.
const EXCEPTIONS: &str = "xtask/compat.toml";

/// The contents of [`EXCEPTIONS`].
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Exceptions {
    #[serde(default)]
    false_alarm: Vec<breaks::FalseAlarm>,
    #[serde(default)]
    closed: Vec<closed::Closed>,
}

/// Runs every step, and lists all problems at the end.
pub(crate) fn run(arguments: &[String]) -> Result<(), Failure> {
    if let Some(unknown) = arguments.iter().find(|it| *it != "--no-run") {
        return Err(format!(
            "`cargo xtask compat` takes only --no-run: leave out `{unknown}`"
        ));
    }
    if !arguments.is_empty() {
        return subcommands::SEMVER_CHECKS.command().map(drop);
    }
    let exceptions: Exceptions = toml::from_str(&read(&tools::root().join(EXCEPTIONS))?)
        .map_err(|why| format!("{EXCEPTIONS}: {why}"))?;
    let mut problems = Vec::new();

    println!("== the public API since {RELEASED}");
    let libraries = rustdoc::libraries()?;
    let moves = moved::find(&libraries)?;
    // Each of the two keeps one core busy for over a minute.
    let (breaks, closed) = std::thread::scope(|scope| {
        let closed = scope.spawn(|| closed::check(&libraries, &moves, &exceptions.closed));
        let breaks = breaks::check(&libraries, &moves, &exceptions.false_alarm);
        (breaks, closed.join())
    });
    problems.extend(breaks?);
    problems.extend(closed.map_err(|_| "the search for closed types has panicked")??);
    problems.extend(programs::check().err());

    if problems.is_empty() {
        let (new, released): (Vec<_>, Vec<_>) =
            libraries.iter().partition(|one| one.released.is_none());
        let new = new.len();
        let released = released.len();
        println!("{released} libraries are compatible, and {new} are new since {RELEASED}");
        return Ok(());
    }
    Err(format!(
        "not compatible with {RELEASED} (CONTRIBUTING.md says how to extend a released API):\n  {}",
        problems.join("\n  ")
    ))
}

/// Writes the root manifest of another workspace, with the profiles of this one.
fn write_root_manifest(workspace: &Path, text: &str) -> Result<(), Failure> {
    let file = workspace.join("Cargo.toml");
    let parse = |text: &str| {
        toml::from_str::<toml::Table>(text).map_err(|why| format!("{}: {why}", file.display()))
    };
    let mut manifest = parse(text)?;
    let ours = parse(&read(&tools::root().join("Cargo.toml"))?)?;
    manifest.extend(ours.into_iter().filter(|(key, _)| key == "profile"));
    fs::write(&file, manifest.to_string())
        .map_err(|why| format!("cannot write {}: {why}", file.display()))
}

/// Returns cargo in a `workspace`. With our profiles, it reuses those dependencies in our target
/// folder whose versions are the same.
fn cargo_in(workspace: &Path, arguments: &[&str]) -> Command {
    let mut command = tools::cargo(arguments);
    command
        .current_dir(workspace)
        .env("CARGO_TARGET_DIR", tools::target_dir());
    command
}

/// Returns the folder of this task, below the target folder.
fn folder() -> PathBuf {
    tools::target_dir().join("compat")
}

fn read(file: &Path) -> Result<String, Failure> {
    fs::read_to_string(file).map_err(|why| format!("cannot read {}: {why}", file.display()))
}
