//! Python lints: ruff on every file and pyright on the package, as `pyproject.toml` configures.

use std::process::Command;

use super::Verdict;
use crate::test::{programs, readers};
use crate::tools::{self, Failure};

const RUFF: [&[&str]; 2] = [
    &["check", "--quiet", "."],
    &["format", "--check", "--quiet", "."],
];

/// Checks the types as on each of `systems`, which takes a minute for each.
pub(crate) fn check(systems: &[&str]) -> Result<Verdict, Failure> {
    programs::set_up();
    readers::set_up_python();
    let python = tools::python();
    if !python.exists() {
        return Ok(Verdict::skipped(
            "the Python packages are not installed: see above",
        ));
    }
    let mut problems: Vec<_> = RUFF
        .iter()
        .filter_map(|arguments| tools::quiet(module("ruff").args(*arguments)).err())
        .collect();
    if !problems.is_empty() {
        problems.push(format!(
            "to fix most: {0} -m ruff check --fix . && {0} -m ruff format .",
            python.display()
        ));
    }
    // Without Node on the path, pyright would download one.
    if programs::is_there("node", "--version") {
        for system in systems {
            let mut pyright = module("pyright");
            pyright.args(["--warnings", "--pythonplatform", system]);
            pyright.arg("--pythonpath").arg(&python);
            // Skips the query for a newer version.
            pyright.env("PYRIGHT_PYTHON_IGNORE_WARNINGS", "1");
            problems.extend(tools::quiet(&mut pyright).err());
        }
    } else if problems.is_empty() {
        return Ok(Verdict::skipped(
            "ruff passes, but pyright needs Node: install it",
        ));
    }
    Ok(Verdict::new("ruff and pyright pass".to_owned(), problems))
}

/// Returns a command that runs a Python module in the repository's root.
fn module(name: &str) -> Command {
    let mut command = Command::new(tools::python());
    command.args(["-m", name]).current_dir(tools::root());
    command
}
