//! The `peerglass` command, which `python/_peerglass_command.py` starts.

use std::ffi::OsString;
use std::io::{self, Write};
use std::panic::catch_unwind;
use std::path::PathBuf;
use std::process::ExitCode;

use pyo3::prelude::*;

/// The exit code of a Rust program that panics.
const PANICKED: u8 = 101;

/// Runs the command, and returns its exit code. The process must exit afterwards, because commands
/// keep their signal handlers and panic hook.
#[pyfunction]
pub(crate) fn run_command(
    py: Python<'_>,
    arguments: Vec<OsString>,
    python: PathBuf,
    restart: Vec<OsString>,
    extension: PathBuf,
) -> u8 {
    let main = || peerglass::internal::main_in_python(arguments, python, restart, extension);
    let ended = py.detach(|| catch_unwind(main));
    // A Rust executable flushes standard output when it exits, and ignores errors too.
    let _ = io::stdout().flush();
    // `ExitCode` has no accessor.
    let number = |code| (0..=u8::MAX).find(|number| ExitCode::from(*number) == code);
    ended.ok().and_then(number).unwrap_or(PANICKED)
}
