//! Builds the Python package, lays it out as a wheel would, and runs its tests, doctests and
//! notebooks. The report is `pytest_results.json` in the repository's root.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools::{self, Failure};

use super::tally::Tally;

/// Runs what there is for Python; its tests count like others.
pub(crate) fn check() -> Tally {
    println!("== the Python package");
    let python = tools::python();
    if !python.exists() {
        println!("skipped: Python's packages could not be set up");
        let mut tally = Tally::default();
        tally.set_aside(
            &["the Python package: its packages are missing"],
            tools::in_ci(),
        );
        return tally;
    }
    match lay_out().and_then(|package| tests(&python, &package)) {
        Ok(tally) => tally,
        Err(why) => {
            let mut tally = Tally::default();
            tally.fail(why);
            tally
        }
    }
}

/// Builds the glue and puts it beside the package's own files, as a wheel would.
fn lay_out() -> Result<PathBuf, Failure> {
    let built = tools::built()?;
    let folder = tools::target_dir().join("python-package");
    let package = folder.join("peerglass");
    let blame = |why: std::io::Error| format!("cannot lay out {}: {why}", package.display());
    if package.exists() {
        std::fs::remove_dir_all(&package).map_err(blame)?;
    }
    tools::copy_folder(&tools::root().join("python/peerglass"), &package).map_err(blame)?;
    let (library, module) = if cfg!(windows) {
        ("_native.dll", "_native.pyd")
    } else if cfg!(target_os = "macos") {
        ("lib_native.dylib", "_native.abi3.so")
    } else {
        ("lib_native.so", "_native.abi3.so")
    };
    std::fs::copy(built.join(library), package.join(module)).map_err(blame)?;
    Ok(folder)
}

fn tests(python: &Path, package: &Path) -> Result<Tally, Failure> {
    let mut tally = Tally::default();
    let mut command = Command::new(python);
    command
        .args(["-m", "pytest", "--quiet", "--color=no", "-rf"])
        .args(["--numprocesses=auto", "--dist=worksteal"])
        .args(["--cov", "--cov-report=term", "--cov-fail-under=95"])
        .args(["--json-report", "--json-report-file=pytest_results.json"])
        .args(["--doctest-modules", "--ignore-glob=*_native*"])
        // Tests of assignments are for students' solutions; ours are those of `test_assignment.py`.
        .arg("--ignore")
        .arg(package.join("peerglass/assignment/tasks"))
        .args(["--nbmake", "--nbmake-timeout=120", "notebooks"])
        .arg("python/tests")
        .arg(package)
        .env("PYTHONPATH", package)
        .current_dir(tools::root());
    let fine = tools::aloud(&mut command, |line| tally.hear_pytest(line))?;
    if !fine && tally.failed == 0 {
        tally.fail("pytest: see its report above".to_owned());
    }
    Ok(tally)
}
