//! `cargo xtask check`: the static checks, which run no tests.
//!
//! The checks that only read files come first, those that compile last. Each prints one line on
//! success and the details on failure. All of them run, so that one pass shows every problem.

mod commands;
mod dependencies;
mod features;
mod hidden;
mod imports;
pub(crate) mod layers;
mod lengths;
mod links;
mod lints;
mod manual;
mod markdown;
mod notices;
mod packages;
mod paths;
mod platforms;
mod products;
mod python;
mod python_layers;
mod removals;
mod test_files;
mod viewer;
pub(crate) mod words;

use std::process::Command;
use std::time::Instant;

use cargo_metadata::{Metadata, MetadataCommand};

use crate::subcommands;
use crate::tools::{self, Failure};

/// The result of a check.
pub(crate) struct Verdict {
    /// One line that says what was checked.
    pub(crate) summary: String,
    /// The problems, each with its remedy. Empty if the check passed.
    pub(crate) problems: Vec<String>,
    /// Remarks that are printed even if the check passed.
    pub(crate) notes: Vec<String>,
}

impl Verdict {
    fn new(summary: String, problems: Vec<String>) -> Self {
        Self {
            summary,
            problems,
            notes: Vec::new(),
        }
    }

    /// Returns the verdict for a missing tool, which is a failure in CI.
    fn skipped(why: &str) -> Self {
        let problems = Vec::from_iter(tools::in_ci().then(|| why.to_owned()));
        Self::new(format!("skipped: {why}"), problems)
    }
}

type Check = fn(&Metadata) -> Result<Verdict, Failure>;

const CHECKS: &[(&str, Check)] = &[
    ("layers", layers::check),
    ("lints", lints::check),
    ("licences", |_| licences()),
    ("notices", notices::check),
    ("packages", packages::check),
    ("products", |_| products::check()),
    ("features", features::check),
    ("tests", test_files::check),
    ("lengths", |_| lengths::check()),
    ("words", |_| words::check()),
    ("paths", |_| paths::check()),
    ("removals", |_| removals::check()),
    ("hidden", |_| hidden::check()),
    ("links", |_| links::check()),
    ("commands", |_| commands::check()),
    ("python", |_| python::check(&["Linux"])),
    ("manual", |_| manual::check()),
    ("viewer", |_| viewer::check()),
    ("workflows", |_| platforms::workflows()),
    ("format", |_| format()),
    ("clippy", |_| clippy()),
    ("lab-only", |_| products::compile_lab_only()),
    ("platforms", |_| platforms::types()),
    ("python-platforms", |_| {
        python::check(&["Darwin", "Windows"])
    }),
    ("docs", |_| docs()),
];

/// The checks that take too long for the gate. They run by name, and in `release-check`.
pub(crate) const SLOW: [&str; 4] = ["docs", "lab-only", "platforms", "python-platforms"];

/// Runs the checks named in `arguments`, or all that are not [`SLOW`].
pub(crate) fn run(arguments: &[String]) -> Result<(), Failure> {
    if let Some(unknown) = arguments
        .iter()
        .find(|name| CHECKS.iter().all(|(known, _)| known != name))
    {
        let known: Vec<&str> = CHECKS.iter().map(|(name, _)| *name).collect();
        return Err(format!(
            "there is no check `{unknown}`; there are: {}",
            known.join(", ")
        ));
    }
    let metadata = MetadataCommand::new()
        .manifest_path(tools::root().join("Cargo.toml"))
        .exec()
        .map_err(|why| format!("cargo metadata does not understand the workspace: {why}"))?;
    let chosen = CHECKS.iter().filter(|(name, _)| match arguments {
        [] => !SLOW.contains(name),
        named => named.iter().any(|wanted| wanted == name),
    });
    let failed: Vec<&str> = chosen
        .filter(|(name, check)| !report(name, || check(&metadata)))
        .map(|(name, _)| *name)
        .collect();
    if failed.is_empty() {
        Ok(())
    } else {
        Err(format!("these checks failed: {}", failed.join(", ")))
    }
}

/// Runs a check, and prints its time and result. Returns whether it passed.
fn report(name: &str, check: impl FnOnce() -> Result<Verdict, Failure>) -> bool {
    let start = Instant::now();
    let verdict =
        check().unwrap_or_else(|why| Verdict::new("did not finish".to_owned(), vec![why]));
    let fine = verdict.problems.is_empty();
    println!(
        "{} {name:<9} {:>4} s  {}",
        if fine { "ok  " } else { "FAIL" },
        start.elapsed().as_secs(),
        verdict.summary
    );
    for line in verdict
        .problems
        .iter()
        .chain(&verdict.notes)
        .flat_map(|text| text.lines())
    {
        println!("     {line}");
    }
    fine
}

fn licences() -> Result<Verdict, Failure> {
    let mut deny = subcommands::DENY.command()?;
    deny.args(["--workspace", "check", "licenses", "bans"]);
    Ok(Verdict::new(
        "every dependency has a licence that deny.toml allows, and none is banned".to_owned(),
        by_tool(&mut deny),
    ))
}

fn format() -> Result<Verdict, Failure> {
    let mut problems = by_tool(&mut tools::cargo(&["fmt", "--all", "--check"]));
    if !problems.is_empty() {
        problems.push("to repair: cargo fmt --all".to_owned());
    }
    Ok(Verdict::new(
        "every file is as rustfmt writes it".to_owned(),
        problems,
    ))
}

fn clippy() -> Result<Verdict, Failure> {
    let problems = by_tool(&mut tools::cargo(&[
        "clippy",
        "--quiet",
        "--workspace",
        "--all-targets",
        "--",
        "-D",
        "warnings",
    ]));
    Ok(Verdict::new(
        "no warning in any target; no clock, system RNG or hash order below rank 4".to_owned(),
        problems,
    ))
}

fn docs() -> Result<Verdict, Failure> {
    // Private items too, because all commands are private modules.
    let mut command = tools::cargo(&["doc", "--quiet", "--workspace", "--no-deps"]);
    command.args(["--document-private-items", "--keep-going"]);
    Ok(Verdict::new(
        "the documentation builds, and its links lead somewhere".to_owned(),
        by_tool(command.env("RUSTDOCFLAGS", "-D warnings")),
    ))
}

fn by_tool(command: &mut Command) -> Vec<String> {
    tools::quiet(command).err().into_iter().collect()
}
