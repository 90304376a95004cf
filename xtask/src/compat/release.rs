//! The sources of the last release, from git's history, and its program.

use std::env::consts::EXE_SUFFIX;
use std::fs;
use std::path::PathBuf;

use super::{RELEASED, cargo_in, folder, read, write_root_manifest};
use crate::tools::{self, Failure, git};

/// Builds the released program, unless an earlier call has, and returns its path.
pub(crate) fn build_program() -> Result<PathBuf, Failure> {
    let name = format!("peerglass-{RELEASED}");
    let program = tools::debug_dir().join(format!("{name}{EXE_SUFFIX}"));
    if program.exists() {
        return Ok(program);
    }
    println!("building the program of the release {RELEASED}");
    let sources = check_out()?;
    // Under its own name, it would replace the current program in the shared target folder.
    let file = sources.join("crates/cli/Cargo.toml");
    let manifest = read(&file)?;
    let renamed = manifest.replace(
        "[[bin]]\nname = \"peerglass\"",
        &format!("[[bin]]\nname = \"{name}\"\npath = \"src/bin/peerglass.rs\""),
    );
    if renamed == manifest {
        return Err(format!("cannot rename the program in {}", file.display()));
    }
    fs::write(&file, renamed).map_err(|why| format!("cannot write {}: {why}", file.display()))?;
    tools::quiet(&mut cargo_in(&sources, &["build", "--quiet", "--bins"]))?;
    Ok(program)
}

/// Writes the released sources below the target folder.
pub(super) fn check_out() -> Result<PathBuf, Failure> {
    let commit = format!("{RELEASED}^{{commit}}");
    if tools::quiet(&mut git(&["cat-file", "-e", &commit])).is_err() {
        return Err(format!(
            "this clone lacks the released commit {RELEASED}: run `git fetch --unshallow`"
        ));
    }
    let sources = folder().join(RELEASED);
    fs::create_dir_all(&sources).map_err(|why| format!("{}: {why}", sources.display()))?;
    let prefix = format!("--prefix={}/", sources.display());
    for arguments in [
        &["read-tree", RELEASED][..],
        &["checkout-index", "--all", "--force", &prefix],
    ] {
        // A separate index leaves the developer's staged changes alone.
        tools::quiet(git(arguments).env("GIT_INDEX_FILE", folder().join("index")))?;
    }
    let manifest = read(&sources.join("Cargo.toml"))?;
    // Only their versions keep the crates of two checkouts apart in one target folder.
    if manifest.contains(concat!("\nversion = \"", env!("CARGO_PKG_VERSION"), "\"")) {
        return Err(format!(
            "this checkout has the version of the release {RELEASED}: raise it in Cargo.toml"
        ));
    }
    write_root_manifest(&sources, &manifest)?;
    Ok(sources)
}
