//! `cargo xtask test`: sets up what is needed and runs every test there is.
//!
//! Needed are Rust and the network's crates; with Python, Node, tshark and Graphviz, exports are
//! also read by programs that are not ours. The parts run one after the other, all of them, and are
//! added up into the last line, `N passed, N failed`, with `, N skipped` behind it when something
//! could not run here. A test that lacks something on this machine writes the line `name: why` to
//! the file that `PEERGLASS_SKIPS` names and returns: it is then reported as skipped, and in CI
//! (`CI=true`), where everything has to be there, as failed.

mod debian;
mod determinism;
pub(crate) mod programs;
mod python;
pub(crate) mod readers;
mod tally;
mod wasm;
mod workspace;

use crate::tools::{self, Failure};
use tally::Tally;

/// Runs everything.
pub(crate) fn run(arguments: &[String]) -> Result<(), Failure> {
    if let Some(unknown) = arguments.first() {
        return Err(format!(
            "`cargo xtask test` runs everything and does not know `{unknown}`; for one crate: \
             cargo test -p peerglass-<crate>"
        ));
    }
    let skips = tools::target_dir().join("xtask-skips.txt");
    let mut total = Tally::default();
    // Installers mostly wait for the network, so the compiler works meanwhile.
    let built = std::thread::scope(|scope| {
        scope.spawn(|| {
            programs::set_up();
            readers::set_up();
        });
        workspace::build()
    });
    total.add(workspace::check(built, &skips)?);
    total.add(single(
        "the same seed in two processes",
        determinism::check().map(|()| None),
    ));
    total.add(single("the build for WebAssembly", wasm::check()));
    total.add(python::check());
    println!();
    for failure in &total.failures {
        println!("failed: {failure}");
    }
    println!("{total}");
    if total.failed == 0 {
        Ok(())
    } else {
        Err("not every test passed".to_owned())
    }
}

/// The tally of a test that is a function of ours: `Ok(Some(why))` is a skip.
fn single(what: &str, outcome: Result<Option<String>, Failure>) -> Tally {
    println!("== {what}");
    let mut tally = Tally::default();
    match outcome {
        Ok(None) => {
            println!("ok");
            tally.passed = 1;
        }
        Ok(Some(why)) => {
            println!("skipped {why}");
            tally.skipped = 1;
        }
        Err(why) => tally.fail(format!("{what}: {why}")),
    }
    tally
}
