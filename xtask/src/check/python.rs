//! Python as its tools want it: ruff on every file, a type checker on the package.

use std::process::Command;

use super::Verdict;
use crate::test::readers;
use crate::tools::{self, Failure};

/// What is asked of whom, from the root.
const TOOLS: [&[&str]; 3] = [
    &["ruff", "check", "--quiet", "."],
    &["ruff", "format", "--check", "--quiet", "."],
    &["mypy", "--no-error-summary", "python/peerglass"],
];

pub(crate) fn check() -> Result<Verdict, Failure> {
    readers::set_up_python();
    let python = tools::python();
    if !python.exists() {
        let problem = "its packages could not be installed: see above".to_owned();
        let problems = if tools::in_ci() {
            vec![problem]
        } else {
            Vec::new()
        };
        return Ok(Verdict::new("not looked at".to_owned(), problems));
    }
    let mut problems = Vec::new();
    for tool in TOOLS {
        let mut command = Command::new(&python);
        command.arg("-m").args(tool).current_dir(tools::root());
        problems.extend(tools::quiet(&mut command).err());
    }
    if !problems.is_empty() {
        problems.push(format!(
            "to repair most: {0} -m ruff check --fix . && {0} -m ruff format .",
            python.display()
        ));
    }
    Ok(Verdict::new(
        "every file is as ruff wants it, and the package's types agree".to_owned(),
        problems,
    ))
}
