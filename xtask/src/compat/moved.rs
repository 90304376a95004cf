//! Released items that moved to another library and are re-exported by `pub use other::*`.
//!
//! cargo-semver-checks sees one crate at a time, and reports such items as removed. An exception
//! for each would leave their fields and methods unchecked. Instead, the released API is compared
//! with both libraries: an item must be in one of them, and unbroken wherever it is.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::rustdoc::Library;
use super::{folder, read};
use crate::tools::Failure;

/// A released library that re-exports all of a new one.
pub(super) struct Move<'a> {
    pub(super) from: &'a Library,
    pub(super) to: &'a Library,
}

impl Move<'_> {
    /// Writes the new library's API under the released name, and returns the file.
    pub(super) fn renamed_api(&self) -> Result<PathBuf, Failure> {
        let mut api = parse(&self.to.current)?;
        let root = api["root"].to_string();
        api["index"][root]["name"] = self.from.name.as_str().into();
        let file = folder().join("moved.json");
        fs::write(&file, api.to_string())
            .map_err(|why| format!("cannot write {}: {why}", file.display()))?;
        Ok(file)
    }
}

/// Returns the moves among `libraries`.
pub(super) fn find(libraries: &[Library]) -> Result<Vec<Move<'_>>, Failure> {
    let (new, released): (Vec<_>, Vec<_>) =
        libraries.iter().partition(|one| one.released.is_none());
    let mut moves = Vec::new();
    // Parsing all libraries takes 40 s, and most versions add none.
    if new.is_empty() {
        return Ok(moves);
    }
    for from in released {
        let api = parse(&from.current)?;
        let targets = new.iter().filter(|to| reexports_all(&api, &to.name));
        moves.extend(targets.map(|to| Move { from, to }));
    }
    Ok(moves)
}

/// Returns whether the crate's root has `pub use library::*`.
fn reexports_all(api: &Value, library: &str) -> bool {
    let item = |id: &Value| &api["index"][id.to_string()];
    let ids = item(&api["root"])["inner"]["module"]["items"].as_array();
    ids.into_iter().flatten().map(item).any(|item| {
        let import = &item["inner"]["use"];
        item["visibility"] == "public" && import["is_glob"] == true && import["source"] == library
    })
}

fn parse(file: &Path) -> Result<Value, Failure> {
    serde_json::from_str(&read(file)?).map_err(|why| format!("{}: {why}", file.display()))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::super::rustdoc::FLAGS;
    use super::*;
    use crate::tools;

    #[test]
    fn only_a_public_glob_of_a_whole_crate_at_the_root_is_followed() {
        let folder = tools::target_dir().join("compat-moved");
        fs::create_dir_all(&folder).unwrap();
        for (source, is_followed) in [
            ("pub use core::*;", true),
            ("pub(crate) use core::*;", false),
            ("pub use core;", false),
            ("pub use core::cell::*;", false),
            ("pub mod inner { pub use core::*; }", false),
        ] {
            fs::write(folder.join("a.rs"), source).unwrap();
            let mut rustdoc = Command::new("rustdoc");
            rustdoc.args(FLAGS.split(' '));
            rustdoc.args(["--edition=2024", "a.rs", "-o", "."]);
            tools::quiet(rustdoc.env("RUSTC_BOOTSTRAP", "1").current_dir(&folder)).unwrap();
            let api = parse(&folder.join("a.json")).unwrap();
            assert_eq!(reexports_all(&api, "core"), is_followed, "{source}");
        }
    }
}
