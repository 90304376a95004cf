//! Names on disk: the one that a download has until it is whole, and those that a disk takes for
//! one another.
//!
//! Some disks do not tell `ReadMe` from `readme` (exFAT, and most of Windows and macOS), or drop a
//! dot at the end. A download must not write two entries into one file, nor take the one for the
//! other when it finds it there. Whether a disk is of that kind cannot be asked; but the names in a
//! directory can, and a disk lists them as they were made:
//!
//! ```text
//!   wanted  readme.txt      listed  ReadMe.txt      opens: yes       so that is another entry
//!   wanted  ReadMe.txt      listed  ReadMe.txt      opens: yes       so that is this one
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;

use crate::HashKind;
use crate::platform::longest_name;

/// What is added to the name of a download that is not whole.
const PART: &str = ".part";

/// `<output>.part`.
pub(crate) fn part_path(out: &Path) -> PathBuf {
    with_ending(out, PART)
}

/// The path with something added to its name. Where that is longer than the disk takes, the name is
/// cut, and a hash of the whole keeps it apart from others with the same beginning.
pub(crate) fn with_ending(out: &Path, ending: &str) -> PathBuf {
    let name = out.file_name().unwrap_or_default();
    let longest = longest_name(out.parent().unwrap_or(out));
    let mut long = name.to_owned();
    if name.len() + ending.len() > longest {
        let hash = HashKind::Blake3.digest(name.as_encoded_bytes());
        let mark = HEXLOWER.encode(&hash[..8]);
        let room = longest.saturating_sub(ending.len() + mark.len() + 1);
        long = format!("{}~{mark}", beginning(&name.to_string_lossy(), room)).into();
    }
    long.push(ending);
    out.with_file_name(long)
}

/// As many whole characters as fit into `room` bytes.
fn beginning(name: &str, room: usize) -> &str {
    let end = (0..=room.min(name.len())).rfind(|end| name.is_char_boundary(*end));
    &name[..end.unwrap_or(0)]
}

/// The names in directories, as the disk lists them. Each directory is listed once.
#[derive(Debug, Default)]
pub(super) struct Listed(BTreeMap<PathBuf, BTreeSet<OsString>>);

impl Listed {
    /// Whether what is found at `path` has another name, which the disk does not tell from this.
    pub(super) fn is_another(&mut self, path: &Path) -> bool {
        let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
            return false;
        };
        if !self.0.contains_key(directory) {
            self.0.insert(directory.to_owned(), list(directory));
        }
        let names = &self.0[directory];
        // Disks that list names in another Unicode form than they were made in are no reason.
        !names.contains(name) && names.iter().any(|other| folded(other) == folded(name))
    }

    /// Something was made at `path`.
    pub(super) fn add(&mut self, path: &Path) {
        if let (Some(directory), Some(name)) = (path.parent(), path.file_name())
            && let Some(names) = self.0.get_mut(directory)
        {
            names.insert(name.to_owned());
        }
    }
}

/// The names in a directory. None if it cannot be listed: then nothing is known to be in the way.
pub(super) fn list(directory: &Path) -> BTreeSet<OsString> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.flatten().map(|entry| entry.file_name()).collect()
}

/// Whether a disk may have made something else of this name, without an error.
pub(super) fn may_be_changed(name: &OsStr) -> bool {
    matches!(name.as_encoded_bytes().last(), Some(b'.' | b' '))
}

fn folded(name: &OsStr) -> String {
    name.to_string_lossy()
        .trim_end_matches(['.', ' '])
        .to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_temporary_name_is_never_longer_than_names_can_be() {
        let dir = tempfile::tempdir().unwrap();
        let part = |name: &str| {
            let part = part_path(&dir.path().join(name));
            let name = part.file_name().unwrap().to_owned();
            fs::write(&part, "").unwrap();
            name.into_string().unwrap()
        };
        assert_eq!(part("short"), "short.part");
        assert_eq!(part(&"x".repeat(250)), format!("{}.part", "x".repeat(250)));
        let (one, other) = (part(&"x".repeat(251)), part(&"x".repeat(252)));
        assert!(one != other && one.len() <= 255 && one.starts_with("xxx"));
        assert!(part(&"ü".repeat(127)).ends_with(".part"));
    }

    #[test]
    fn a_name_that_is_listed_otherwise_is_another() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("ReadMe."), "").unwrap();
        let mut listed = Listed::default();
        let mut is_another = |name| listed.is_another(&dir.path().join(name));
        assert!(is_another("readme") && is_another("README. "));
        assert!(!is_another("ReadMe.") && !is_another("Read"));
        listed.add(&dir.path().join("readme"));
        assert!(!listed.is_another(&dir.path().join("readme")));
    }
}
