//! `cargo xtask test`: installs what the selected tests need, and runs them.
//!
//! Every phase runs even if an earlier one fails. The output ends with the costliest tests, the
//! time of each phase, the failures, and the line `N passed, N failed`, followed by `, N skipped`
//! if this machine lacks a prerequisite. In CI (`CI=true`), that is a failure.

mod changes;
mod debian;
mod determinism;
pub(crate) mod explore;
mod members;
pub(crate) mod programs;
mod python;
pub(crate) mod readers;
mod regressions;
mod report;
mod selection;
mod sources;
mod tally;
pub(crate) mod workspace;

use crate::tools::Failure;
use crate::{platforms, subcommands};
use report::Report;
use selection::{Scope, Selection, Tier};
use tally::Tally;

/// Runs the tests that `arguments` select.
pub(crate) fn run(arguments: &[String]) -> Result<(), Failure> {
    if arguments.iter().any(|it| it == "--platforms") {
        return journeys(arguments);
    }
    let selection = Selection::parse(arguments)?;
    if selection.is_empty() {
        // A deleted test selects nothing, but its kept seed would fail every later run.
        regressions::lines()?;
        println!("no test of this tier reads the changed files: run `cargo xtask check`");
        return Ok(());
    }
    let mut report = Report::default();
    report.phase("install and build", || prepare(&selection));
    if report.has_failed() {
        return report.finish();
    }
    if selection.only_builds {
        return Ok(());
    }
    if selection.has_rust() {
        report.phase("Rust tests", || workspace::tests(&selection));
    }
    let is_default = selection.tier == Tier::Default && selection.is_unfiltered();
    if is_default && !selection.crates.is_empty() {
        report.phase("Rust examples", || workspace::examples(&selection));
    }
    if is_default && selection.crates == Scope::All {
        report.phase("the same seed in two processes", || {
            determinism::check().map(|()| Tally::one_passed())
        });
    }
    if !selection.python.is_empty() {
        report.phase("Python tests", || python::tests(&selection));
    }
    if selection.seed_offset == 0 {
        report.phase("seeds that once failed", || regressions::run(&selection));
    }
    report.finish()
}

/// Runs the Rust tests in a separate build that counts their lines, for `cargo xtask coverage`.
pub(crate) fn run_instrumented() -> Result<(), Failure> {
    let selection = Selection {
        tier: Tier::Coverage,
        crates: Scope::All,
        ..Selection::default()
    };
    install(&selection);
    let mut report = Report::default();
    report.phase("Rust tests", || workspace::tests(&selection));
    report.finish()
}

/// Tests the release files instead of the working tree.
fn journeys(arguments: &[String]) -> Result<(), Failure> {
    programs::set_up();
    let mut command = platforms::journeys();
    command.args(arguments.iter().filter(|it| *it != "--platforms"));
    let mut report = Report::default();
    report.phase("journeys", || Tally::of(&mut command, Tally::read_pytest));
    report.finish()
}

/// Installs and builds in parallel, because installers mostly wait for the network.
fn prepare(selection: &Selection) -> Result<Tally, Failure> {
    std::thread::scope(|scope| {
        scope.spawn(|| install(selection));
        workspace::build(selection)
    })
}

fn install(selection: &Selection) {
    programs::set_up();
    readers::set_up();
    if selection.has_rust() {
        // The phase that runs it reports a failure.
        subcommands::NEXTEST.program().ok();
    }
    if matches!(selection.tier, Tier::Beds | Tier::Long) {
        readers::set_up_beds();
    }
}

/// Runs the selected tests of both languages, once they are prepared.
fn run_tests(selection: &Selection) -> Result<Tally, Failure> {
    let mut tally = Tally::default();
    if selection.has_rust() {
        tally.add(workspace::tests(selection)?);
    }
    if !selection.python.is_empty() {
        tally.add(python::tests(selection)?);
    }
    Ok(tally)
}
