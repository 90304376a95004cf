//! `cargo xtask release-check`: the gate, and every check that is too slow for it.
//!
//! A part that passes leaves a file in a folder named after the hash of the source tree. The next
//! run on the same tree skips that part, and any edit starts afresh.

use std::fs;
use std::path::Path;

use crate::tools::{self, Failure};

/// The name of a part, and its commands.
type Part = (&'static str, &'static [&'static str]);

const PARTS: &[Part] = &[
    ("gate", &["bash .ci/run"]),
    ("rustdoc", &["cargo xtask check docs"]),
    (
        "types",
        &["cargo xtask check lab-only platforms python-platforms"],
    ),
    ("beds", &["cargo xtask test --beds"]),
    ("python-coverage", &["cargo xtask test --python-coverage"]),
    // Each takes over an hour, which an interruption of the other should not cost.
    ("long-rust", &["cargo xtask test --long rust"]),
    ("long-python", &["cargo xtask test --long python"]),
    ("coverage", &["cargo xtask coverage"]),
    ("site", &["cargo xtask site"]),
    (
        "platforms",
        &["cargo xtask dist", "cargo xtask test --platforms"],
    ),
];

/// Runs the named parts, or all.
pub(crate) fn run(arguments: &[String]) -> Result<(), Failure> {
    let names = Vec::from_iter(PARTS.iter().map(|(name, _)| *name));
    if let Some(unknown) = arguments.iter().find(|it| !names.contains(&it.as_str())) {
        return Err(format!(
            "there is no part `{unknown}`; there are: {}",
            names.join(", ")
        ));
    }
    let is_chosen =
        |(name, _): &&Part| arguments.is_empty() || arguments.iter().any(|it| it == name);
    let tree = source_tree()?;
    let passed = tools::target_dir().join("release-check").join(&tree);
    let failed = resume(PARTS.iter().filter(is_chosen), &passed, |line| {
        let has_passed = execute(line)?;
        match source_tree()? == tree {
            true => Ok(has_passed),
            false => Err(format!(
                "the sources changed during `{line}`: see `git status`, and start again"
            )),
        }
    })?;
    println!("\nOn the source tree {tree}:");
    for name in names {
        let state = match passed.join(name).exists() {
            true => "passed",
            false if failed.contains(&name) => "FAILED",
            false => "to run",
        };
        println!("{state}  {name}");
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(format!("these parts failed: {}", failed.join(", "))),
    }
}

/// Runs the parts that have no file in `passed`, and returns those that failed.
fn resume<'a>(
    parts: impl Iterator<Item = &'a Part>,
    passed: &Path,
    mut execute: impl FnMut(&str) -> Result<bool, Failure>,
) -> Result<Vec<&'static str>, Failure> {
    let blame = |why| format!("cannot write to {}: {why}", passed.display());
    fs::create_dir_all(passed).map_err(blame)?;
    let mut failed = Vec::new();
    'parts: for (name, commands) in parts.filter(|(name, _)| !passed.join(name).exists()) {
        for line in *commands {
            println!("==== {name}: {line}");
            if !execute(line)? {
                failed.push(*name);
                continue 'parts;
            }
        }
        fs::write(passed.join(name), "").map_err(blame)?;
    }
    Ok(failed)
}

/// Runs a command as CI does, so that a part with a skipped test does not pass.
fn execute(line: &str) -> Result<bool, Failure> {
    let words = Vec::from_iter(line.split(' '));
    let mut command = tools::at_root(Path::new(words[0]), &words[1..]);
    tools::stream(command.env("CI", "true"), |_| ())
}

/// Returns git's hash of all files that are not ignored, committed or not.
fn source_tree() -> Result<String, Failure> {
    let git = |arguments: &[&str]| {
        let mut git = tools::git(arguments);
        // A separate index leaves the developer's staged changes alone.
        tools::quiet(git.env(
            "GIT_INDEX_FILE",
            tools::target_dir().join("release-check.index"),
        ))
    };
    git(&["read-tree", "HEAD"])?;
    git(&["add", "--all"])?;
    Ok(git(&["write-tree"])?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_run_repeats_only_the_parts_that_did_not_pass() {
        let parts: [Part; 3] = [("a", &["1", "2", "3"]), ("b", &["4"]), ("c", &["5"])];
        let passed = tools::target_dir().join("release-check/test");
        fs::remove_dir_all(&passed).ok();
        let run = |failing: &str, interrupted: &str| {
            let mut lines = String::new();
            let failed = resume(parts.iter(), &passed, |line| {
                lines += line;
                (line != interrupted)
                    .then_some(line != failing)
                    .ok_or_else(String::new)
            });
            (lines, failed.ok())
        };
        assert_eq!(run("2", "5"), ("1245".to_owned(), None));
        assert_eq!(run("5", ""), ("1235".to_owned(), Some(vec!["c"])));
        assert_eq!(run("", ""), ("5".to_owned(), Some(vec![])));
        assert_eq!(run("", ""), (String::new(), Some(vec![])));
    }

    #[test]
    fn every_check_outside_the_gate_is_in_a_part() {
        let commands = PARTS.iter().flat_map(|(_, commands)| *commands);
        let checks = commands.filter_map(|it| it.strip_prefix("cargo xtask check "));
        let checks = Vec::from_iter(checks.flat_map(|it| it.split(' ')));
        assert_eq!(checks, crate::check::SLOW);
    }

    #[test]
    fn the_workflow_has_a_job_for_every_part() {
        let workflow = tools::root().join(".github/workflows/release-check.yml");
        let names = Vec::from_iter(PARTS.iter().map(|(name, _)| *name));
        let matrix = format!("part: [{}]", names.join(", "));
        let text = fs::read_to_string(workflow).unwrap();
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(text.contains(&matrix), "{matrix}");
    }
}
