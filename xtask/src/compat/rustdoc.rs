//! The API of every library as rustdoc's JSON, for the last release and for this checkout.
//!
//! cargo-semver-checks could make these files itself, but it compiles the dependencies again for
//! every crate. Here they are shared with clippy and the other checks.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::release::check_out;
use super::{RELEASED, cargo_in, folder};
use crate::tools::{self, Failure};

/// The rustdoc flags that cargo-semver-checks needs.
pub(super) const FLAGS: &str = "-Z unstable-options --output-format json --document-private-items \
                     --document-hidden-items --cap-lints allow";
/// The crates that users do not link. Cargo itself skips a package that has no library.
const NO_LIBRARIES: [&str; 4] = ["peerglass-py", "peerglass-fuzz", "test-support", "xtask"];

/// Set when cargo starts this program in place of rustdoc.
pub(crate) const AS_WRAPPER: &str = "XTASK_WRAPS_RUSTDOC";

/// A library and the files that describe its API.
pub(super) struct Library {
    /// The crate's name, with underscores.
    pub(super) name: String,
    /// `None` for a crate that is new since the release.
    pub(super) released: Option<PathBuf>,
    pub(super) current: PathBuf,
}

/// Describes every library of the workspace.
pub(super) fn libraries() -> Result<Vec<Library>, Failure> {
    // The format of the files depends on the compiler.
    let compiler = tools::quiet(Command::new("rustc").arg("--version"))?;
    let compiler = compiler.split_whitespace().nth(1).unwrap_or_default();
    let released = folder().join(format!("api-{RELEASED}-{compiler}"));
    if !released.is_dir() {
        let sources = check_out()?;
        // With today's versions, the dependencies are already compiled.
        fs::copy(tools::root().join("Cargo.lock"), sources.join("Cargo.lock"))
            .map_err(|why| format!("cannot copy Cargo.lock to {}: {why}", sources.display()))?;
        document(&sources, &released)?;
    }
    let current = folder().join("api");
    document(&tools::root(), &current)?;
    pair(&released, &current)
}

/// Pairs each library in the folder `current` with its file in `released`, if it has one.
fn pair(released: &Path, current: &Path) -> Result<Vec<Library>, Failure> {
    let old = crates_in(released)?;
    let new = crates_in(current)?;
    if let Some(lost) = old.iter().find(|name| !new.contains(name)) {
        return Err(format!("the released library {lost} is missing"));
    }
    let file = |folder: &Path, name: &str| folder.join(name).with_extension("json");
    let library = |name: String| Library {
        released: old.contains(&name).then(|| file(released, &name)),
        current: file(current, &name),
        name,
    };
    Ok(new.into_iter().map(library).collect())
}

/// Writes a JSON file for each library of `workspace` into the folder `to`.
fn document(workspace: &Path, to: &Path) -> Result<(), Failure> {
    // Not `current_exe`: a build of the tests may have replaced this program meanwhile.
    let wrapper = tools::debug_dir().join("xtask");
    tools::quiet(&mut cargo_in(workspace, &["clean", "--doc"]))?;
    let mut doc = cargo_in(workspace, &["doc", "--quiet", "--workspace", "--no-deps"]);
    doc.env("RUSTDOC", wrapper).env(AS_WRAPPER, "1");
    for name in NO_LIBRARIES {
        doc.args(["--exclude", name]);
    }
    tools::quiet(&mut doc)?;
    let blame = |why: std::io::Error| format!("cannot write {}: {why}", to.display());
    if to.exists() {
        fs::remove_dir_all(to).map_err(blame)?;
    }
    fs::rename(tools::target_dir().join("doc"), to).map_err(blame)
}

/// Runs rustdoc for cargo, with [`FLAGS`]. They need `RUSTC_BOOTSTRAP`, and if cargo saw that
/// variable, it would run build scripts again and then compile nearly everything.
pub(crate) fn wrap() -> Result<(), Failure> {
    let mut rustdoc = Command::new("rustdoc");
    rustdoc.args(std::env::args_os().skip(1));
    rustdoc.args(FLAGS.split(' ')).env("RUSTC_BOOTSTRAP", "1");
    tools::quiet(&mut rustdoc).map(drop)
}

/// Returns the crates that have a JSON file in `folder`, sorted.
fn crates_in(folder: &Path) -> Result<Vec<String>, Failure> {
    let entries =
        fs::read_dir(folder).map_err(|why| format!("cannot read {}: {why}", folder.display()))?;
    let name = |entry: fs::DirEntry| {
        let file = entry.file_name();
        Some(file.to_str()?.strip_suffix(".json")?.to_owned())
    };
    let mut names: Vec<String> = entries.flatten().filter_map(name).collect();
    if names.is_empty() {
        return Err(format!("rustdoc wrote nothing to {}", folder.display()));
    }
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder_with(name: &str, crates: &[&str]) -> PathBuf {
        let folder = tools::target_dir().join("compat-pairs").join(name);
        fs::create_dir_all(&folder).unwrap();
        for name in crates {
            fs::write(folder.join(name).with_extension("json"), "{}").unwrap();
        }
        folder
    }

    #[test]
    fn a_new_library_has_no_baseline_and_a_removed_one_is_an_error() {
        let one = folder_with("one", &["peerglass_kad"]);
        let two = folder_with("two", &["peerglass", "peerglass_kad"]);

        let libraries = pair(&one, &two).unwrap();
        let baselines: Vec<_> = libraries.into_iter().map(|one| one.released).collect();
        assert_eq!(baselines, [None, Some(one.join("peerglass_kad.json"))]);

        let removed = pair(&two, &one).err().unwrap();
        assert_eq!(removed, "the released library peerglass is missing");
    }
}
