//! Test beds, and tests that cannot run on this machine.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

/// Returns the path of `file` among the programs that `cargo xtask test` unpacks for the test
/// beds, such as `debs/usr/bin/tor`. If it is missing, skips the test `name`.
pub(crate) fn bed(name: &str, file: &str) -> Option<PathBuf> {
    let beds = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("beds");
    let path = beds.join(file);
    if !path.exists() {
        let remedy = "`cargo xtask test` installs it on Debian";
        skip(name, &format!("{} is missing; {remedy}", path.display()));
        return None;
    }
    Some(path)
}

/// Reports that the test `name` cannot run on this machine; `cargo xtask test` counts it.
pub(crate) fn skip(name: &str, why: &str) {
    let line = format!("{name}: {}\n", why.trim().replace('\n', " "));
    print!("skipped {line}");
    if let Some(file) = std::env::var_os("PEERGLASS_SKIPS") {
        let file = File::options().append(true).create(true).open(file);
        file.unwrap().write_all(line.as_bytes()).unwrap();
    }
}
