//! The sources of the last release, from git's history, and its program and Python package.

use std::env::consts::{DLL_PREFIX, DLL_SUFFIX, EXE_SUFFIX};
use std::fs;
use std::path::{Path, PathBuf};

use super::{RELEASED, cargo_in, folder, read, write_root_manifest};
use crate::test::workspace::SAME_FEATURES;
use crate::tools::{self, Failure, git};

/// The last release, ready to run.
pub(crate) struct Built {
    pub(crate) program: PathBuf,
    /// A folder for `PYTHONPATH`.
    pub(crate) package: PathBuf,
}

/// Builds the release with its own `Cargo.lock`, as its users have it, unless an earlier call has.
///
/// Both parts are built together, because checking the sources out again would recompile them.
pub(crate) fn build() -> Result<Built, Failure> {
    // Under their own names, they would replace the current ones in the shared target folder.
    let (program, library) = (format!("peerglass-{RELEASED}"), format!("_{RELEASED}"));
    let built = Built {
        program: tools::debug_dir().join(format!("{program}{EXE_SUFFIX}")),
        package: folder().join(RELEASED).join("python"),
    };
    let module = built.package.join(match cfg!(windows) {
        true => "peerglass/_native.pyd",
        false => "peerglass/_native.abi3.so",
    });
    if built.program.exists() && module.exists() {
        return Ok(built);
    }
    println!("building the release {RELEASED}");
    let sources = check_out()?;
    edit(
        &sources.join("crates/cli/Cargo.toml"),
        "[[bin]]\nname = \"peerglass\"",
        &format!("[[bin]]\nname = \"{program}\"\npath = \"src/bin/peerglass.rs\""),
    )?;
    edit(
        &sources.join("crates/py/Cargo.toml"),
        "name = \"_native\"",
        &format!("name = \"{library}\""),
    )?;
    tools::quiet(&mut cargo_in(&sources, &["build", "--quiet", "--bins"]))?;
    tools::quiet(cargo_in(&sources, &["build", "--quiet"]).args(SAME_FEATURES))?;
    let library = tools::debug_dir().join(format!("{DLL_PREFIX}{library}{DLL_SUFFIX}"));
    fs::rename(&library, &module)
        .map_err(|why| format!("cannot move {}: {why}", library.display()))?;
    Ok(built)
}

fn edit(file: &Path, old: &str, new: &str) -> Result<(), Failure> {
    let text = read(file)?;
    if !text.contains(old) {
        return Err(format!("cannot find {old:?} in {}", file.display()));
    }
    fs::write(file, text.replace(old, new))
        .map_err(|why| format!("cannot write {}: {why}", file.display()))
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
