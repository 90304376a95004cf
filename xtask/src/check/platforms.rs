//! The type checks for other platforms, and the lints of the GitHub workflows.

use super::{Verdict, by_tool};
use crate::platforms::script;
use crate::test::programs;
use crate::tools::{self, Failure};

const ACTIONLINT: &str = "1.7.12";

pub(super) fn types() -> Result<Verdict, Failure> {
    if cfg!(windows) {
        return Ok(Verdict::skipped("it needs a POSIX shell: use WSL"));
    }
    Ok(Verdict::new(
        "the products type-check for Windows and macOS, and the core for WebAssembly".to_owned(),
        by_tool(&mut script("typecheck.py")),
    ))
}

pub(super) fn workflows() -> Result<Verdict, Failure> {
    let folder = tools::target_dir().join(format!("tools/actionlint-{ACTIONLINT}"));
    let program = folder.join("bin/actionlint");
    if !program.exists() {
        if !programs::is_there("micromamba", "--version") {
            return Ok(Verdict::skipped("actionlint needs micromamba: install it"));
        }
        tools::quiet(tools::micromamba(&folder).arg(format!("actionlint={ACTIONLINT}")))?;
    }
    Ok(Verdict::new(
        "actionlint passes".to_owned(),
        by_tool(&mut tools::at_root(&program, &[])),
    ))
}
