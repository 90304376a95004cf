//! The Rust tests. cargo-nextest schedules them, and `.config/nextest.toml` assigns them to tiers.

use std::{fs, thread};

use super::selection::{Scope, Tier};
use super::tally::Tally;
use crate::subcommands;
use crate::tools::{self, Failure};

/// Builds the test programs.
pub(super) fn build(crates: &Scope) -> Result<Tally, Failure> {
    let mut command = tools::cargo(&[]);
    match crates {
        // With the Python extension, which would later compile alone on one core.
        Scope::All => command.args(tools::BUILD).arg("--tests"),
        Scope::Only(_) => command.args(["test", "--no-run"]).args(packages(crates)),
    };
    Tally::of(&mut command, Tally::hear)
}

/// Runs the tier's tests, and prints the time of each.
pub(super) fn tests(tier: Tier, crates: &Scope) -> Result<Tally, Failure> {
    let skips = tools::target_dir().join("xtask-skips.txt");
    let blame = |why| format!("cannot access {}: {why}", skips.display());
    fs::write(&skips, "").map_err(blame)?;
    // Many tests wait for sockets and disks, so one for each core would leave it idle.
    let threads = 2 * thread::available_parallelism().map_or(1, usize::from);
    let mut command = subcommands::NEXTEST.command()?;
    command
        .args(["run", "--color=never", &format!("--test-threads={threads}")])
        .args(packages(crates))
        .env("PEERGLASS_SKIPS", &skips);
    match tier {
        Tier::Default => command.arg("--profile=default"),
        Tier::Beds => command.args([
            "--profile=default",
            "--ignore-default-filter",
            "--filterset=not default()",
        ]),
        Tier::Long => command.arg("--profile=long").env("PEERGLASS_LONG", "1"),
    };
    if *crates != Scope::All {
        command.arg("--no-tests=warn");
    }
    if tools::in_ci() && std::env::var_os("PROPTEST_RNG_SEED").is_none() {
        // Locally, property tests explore. In CI they try the same cases every time.
        command.env("PROPTEST_RNG_SEED", "1");
    }
    let mut tally = Tally::of(&mut command, Tally::hear_nextest)?;
    tally.set_aside(&fs::read_to_string(&skips).map_err(blame)?);
    Ok(tally)
}

/// Runs the examples in the documentation, which nextest cannot.
pub(super) fn examples(crates: &Scope) -> Result<Tally, Failure> {
    // Only examples have a file name in their name. With `--doc`, cargo would share other crates
    // between macros and programs than it did for the tests, and build nearly everything again.
    let mut command = tools::cargo(&["test", "--quiet", "--no-fail-fast"]);
    command.args(packages(crates)).args(["--", ".rs"]);
    Tally::of(&mut command, Tally::hear)
}

fn packages(crates: &Scope) -> Vec<String> {
    match crates {
        Scope::All => vec!["--workspace".to_owned()],
        Scope::Only(names) => names.iter().map(|it| format!("--package={it}")).collect(),
    }
}
