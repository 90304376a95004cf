//! The Python of the test beds, which has the independent BitChat implementations.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

/// Returns its path, or reports that the test `name` is skipped.
pub(crate) fn python(name: &str) -> Option<PathBuf> {
    let python = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("beds/python/bin/python");
    if python.exists() {
        return Some(python);
    }
    let why = "is missing; `cargo xtask test` installs it";
    let line = format!("{name}: {} {why}\n", python.display());
    print!("skipped {line}");
    if let Some(file) = std::env::var_os("PEERGLASS_SKIPS") {
        let file = File::options().append(true).create(true).open(file);
        let written = file.and_then(|mut file| file.write_all(line.as_bytes()));
        written.expect("a writable list of skips");
    }
    None
}
