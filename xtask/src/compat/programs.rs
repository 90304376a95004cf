//! The Rust programs in `released/` compile against this checkout.

use std::path::Path;
use std::{fs, io};

use super::{cargo_in, folder, read, write_root_manifest};
use crate::tools::{self, Failure};

/// The folder of a release's Rust program. Not every release has one.
const PROGRAM: &str = "programs/rust";

/// Checks all programs as one workspace, so that the libraries are compiled once.
pub(super) fn check() -> Result<(), Failure> {
    let root = tools::root();
    let released = root.join("released");
    let releases =
        releases(&released).map_err(|why| format!("cannot list {}: {why}", released.display()))?;
    println!("== programs written against {}", releases.join(", "));
    let workspace = folder().join("programs");
    let project = root.display().to_string().replace('\\', "/");
    let blame = |why| format!("cannot write {}: {why}", workspace.display());
    for release in &releases {
        let sample = released.join(release).join(PROGRAM);
        let member = workspace.join(release);
        let manifest = read(&sample.join("Cargo.toml.in"))?
            .replace("[workspace]", "")
            .replace(
                "[dependencies]",
                "[dependencies]\nworkspace-hack.path = \"@PROJECT@/crates/workspace-hack\"",
            )
            .replace("@PROJECT@", &project);
        tools::copy_folder(&sample.join("src"), &member.join("src")).map_err(blame)?;
        fs::write(member.join("Cargo.toml"), manifest).map_err(blame)?;
    }
    fs::copy(root.join("Cargo.lock"), workspace.join("Cargo.lock")).map_err(blame)?;
    let manifest = format!("[workspace]\nresolver = \"3\"\nmembers = {releases:?}");
    write_root_manifest(&workspace, &manifest)?;
    let check = ["check", "--quiet", "--keep-going"];
    tools::quiet(&mut cargo_in(&workspace, &check)).map(drop)
}

/// Returns the sorted names of the releases that have a Rust program.
fn releases(released: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(released)? {
        let entry = entry?;
        if entry.path().join(PROGRAM).is_dir() {
            names.push(entry.file_name().display().to_string());
        }
    }
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_checked_if_it_has_a_rust_program() {
        let found = releases(&tools::root().join("released")).unwrap();
        let has = |release: &str| found.iter().any(|it| it == release);
        assert!(has("5675c0d") && has("4be2d850"), "{found:?}");
        assert!(!has("9b4473cb") && !has("README.md"), "{found:?}");
    }
}
