//! The Python package's tests, doctests and notebooks, with the extension that cargo has built.
//!
//! `xtask/test_python.py` lays the package out as a wheel would. The report of a whole run is
//! `pytest_results.json` in the repository's root.

use std::env;
use std::env::consts::{DLL_PREFIX, DLL_SUFFIX};
use std::process::Command;

use super::selection::{Scope, Selection, Tier};
use super::tally::Tally;
use crate::compat;
use crate::tools::{self, Failure};

/// pytest's exit code if no test is selected.
const NO_TESTS: i32 = 5;
/// The variable with the folder of the last release's package, and the tests that read it.
const RELEASED: &str = "PEERGLASS_RELEASED_PACKAGE";
const RELEASED_TESTS: &str = "python/tests/test_last_release.py";

/// Runs the selected tests. A named file runs whole, so that an edit is tried by all its tests.
pub(super) fn tests(selection: &Selection) -> Result<Tally, Failure> {
    if !tools::python().exists() {
        let why = "Python's packages could not be installed".to_owned();
        return match tools::in_ci() {
            true => Err(why),
            false => Ok(Tally::one_skipped(&why)),
        };
    }
    let is_whole = selection.python == Scope::All && selection.is_unfiltered();
    let passing: &[i32] = if is_whole { &[0] } else { &[0, NO_TESTS] };
    let mut command = pytest(selection);
    if needs_release(selection) && env::var_os(RELEASED).is_none() {
        command.env(RELEASED, compat::release::build()?.package);
    }
    Tally::with_exit_codes(&mut command, passing, Tally::read_pytest)
}

/// Those tests take no seeds, so `explore` does not run them.
fn needs_release(selection: &Selection) -> bool {
    selection.tier == Tier::Long
        && !selection.is_exploring
        && match &selection.python {
            Scope::All => true,
            Scope::Only(tests) => tests.iter().any(|it| it.starts_with(RELEASED_TESTS)),
        }
}

fn pytest(selection: &Selection) -> Command {
    let wanted = Vec::from_iter(selection.wanted.iter().map(String::as_str));
    let mut command = tools::at_root(&tools::python(), &["xtask/test_python.py", "--extension"]);
    command
        .arg(tools::debug_dir().join(format!("{DLL_PREFIX}_native{DLL_SUFFIX}")))
        .args(["--quiet", "--color=no", "-rfE"])
        .args(["-m", &marks(selection)])
        .env("PEERGLASS_WANTED", wanted.join("\n"))
        .envs(selection.environment());
    if let Some(keyword) = &selection.keyword {
        command.args(["-k", keyword]);
    } else if !matches!(&selection.python, Scope::Only(files) if files.len() == 1) {
        // Workers take seconds to start, which a few tests do not regain.
        command.arg(format!("--numprocesses={}", tools::parallel_tests()));
        command.arg("--dist=worksteal");
    }
    if selection.is_exploring {
        command.arg("--generated");
    } else {
        command.args(["--durations=0", "--durations-min=1"]);
    }
    if selection.tier == Tier::Coverage {
        command.args(["--cov", "--cov-report=term", "--cov-fail-under=95"]);
    }
    match &selection.python {
        Scope::Only(files) => command.args(files),
        Scope::All if selection.tier == Tier::Beds || selection.is_exploring => {
            command.arg("python/tests")
        }
        Scope::All => command
            .args(["--json-report", "--json-report-file=pytest_results.json"])
            // The tests in notebooks/solutions run these notebooks.
            .arg("--ignore=notebooks/course")
            .args(["notebooks", "python/tests", "python/peerglass"]),
    };
    command
}

/// Returns the expression for `-m`. `conftest.py` gives the mark `wanted` to `PEERGLASS_WANTED`.
fn marks(selection: &Selection) -> String {
    let has_long = selection.tier != Tier::Default || !selection.is_unfiltered();
    let tier = match &selection.python {
        // pytest does not load that `conftest.py` for notebooks alone.
        Scope::Only(files) if files.is_subset(&selection.wanted) => return String::new(),
        _ if selection.tier == Tier::Beds => "bed",
        _ if has_long => "not bed",
        _ => "not bed and not long",
    };
    format!("({tier}) or wanted")
}

#[cfg(test)]
mod tests {
    use super::super::selection::tests::{TEST, selection};
    use super::*;

    #[test]
    fn the_last_release_is_built_only_for_its_long_tests() {
        for (line, expected) in [
            ("--long python".to_owned(), true),
            (format!("--long {RELEASED_TESTS}"), true),
            (format!("--long {RELEASED_TESTS}::test_one"), true),
            (format!("--long {TEST}"), false),
            (RELEASED_TESTS.to_owned(), false),
        ] {
            let mut selection = selection(&line).unwrap();
            assert_eq!(needs_release(&selection), expected, "{line}");
            selection.is_exploring = true;
            assert!(!needs_release(&selection), "{line}");
        }
    }

    #[test]
    fn a_named_file_runs_whole_and_an_inferred_one_keeps_the_tier() {
        for (tier, expected) in [
            ("", "(not bed and not long) or wanted"),
            ("--long", "(not bed) or wanted"),
            ("--beds", "(bed) or wanted"),
        ] {
            let mut selection = selection(&format!("{TEST} {tier}")).unwrap();
            assert_eq!(marks(&selection), "");
            selection.python.add("python/tests/test_run.py");
            assert_eq!(marks(&selection), expected);
            let wanted = ("PEERGLASS_WANTED".as_ref(), Some(TEST.as_ref()));
            assert!(pytest(&selection).get_envs().any(|it| it == wanted));
        }
    }
}
