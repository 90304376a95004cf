//! Temporary names of downloads, and names that a file system treats as equal.
//!
//! Some file systems do not distinguish `ReadMe` from `readme` (exFAT, and most on Windows and
//! macOS), or drop a trailing dot. A download must not write two entries into one file, nor mistake
//! an existing entry for another. This behaviour cannot be queried, but a directory listing shows
//! names as they were created:
//!
//! ```text
//!   wanted  readme.txt      listed  ReadMe.txt      opens: yes       so that is another entry
//!   wanted  ReadMe.txt      listed  ReadMe.txt      opens: yes       so that is this one
//! ```
//!
//! Other file systems (APFS) treat all Unicode normal forms of a name as equal, and HFS+ lists a
//! name in another form than it was created in. So an unlisted form counts as another entry only if
//! the download has both forms.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};

use unicode_normalization::UnicodeNormalization;

use crate::own::INNER_PART;
use crate::paths::{is_mount_point, with_suffix};

/// The suffix of an unfinished download.
const PART: &str = ".part";

/// Returns `<output>.part` for the absolute path `out`. A rename cannot leave its disk, so the
/// `.part` of a mount point is inside it.
pub(crate) fn part_path(out: &Path) -> PathBuf {
    match is_mount_point(out) {
        true => out.join(INNER_PART),
        false => with_suffix(out, PART),
    }
}

/// Returns whether a download to `later` would write to what a download to `earlier` has left in the
/// same directory, because the disk treats their different names as one.
#[must_use]
pub fn outputs_collide(earlier: &Path, later: &Path) -> bool {
    let (Ok(earlier), Ok(later)) = (std::path::absolute(earlier), std::path::absolute(later))
    else {
        return false;
    };
    is_same_entry(&earlier, &later)
        || is_same_entry(&earlier, &part_path(&later))
        || is_same_entry(&part_path(&earlier), &part_path(&later))
}

/// Returns whether two names in one directory are the same entry on this disk.
pub(crate) fn is_same_entry(one: &Path, other: &Path) -> bool {
    let (Some(directory), Some(a), Some(b)) = (one.parent(), one.file_name(), other.file_name())
    else {
        return false;
    };
    canonical(a) == canonical(b)
        && one.symlink_metadata().is_ok()
        && other.symlink_metadata().is_ok()
        && list(directory)
            .iter()
            .filter(|name| *name == a || *name == b)
            .count()
            < 2
}

/// A cache of directory listings. Each directory is listed once.
#[derive(Debug, Default)]
pub(crate) struct ListingCache {
    /// The names of the entries, by directory.
    names: BTreeMap<PathBuf, BTreeSet<OsString>>,
    /// The first form in which the download has used each name that is not ASCII.
    forms: BTreeMap<PathBuf, OsString>,
}

impl ListingCache {
    /// Returns whether `path` resolves to an entry with a different name, which the file system
    /// treats as equal.
    pub(crate) fn is_collision(&mut self, path: &Path) -> bool {
        let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
            return false;
        };
        let first = self.first_form(directory, name);
        if !self.names.contains_key(directory) {
            self.names.insert(directory.to_owned(), list(directory));
        }
        let names = &self.names[directory];
        let is_listed = names.contains(name);
        // Windows also finds `long name.txt` as `LONGNA~1.TXT`.
        let may_be_alias = cfg!(windows) && name.as_encoded_bytes().contains(&b'~');
        first.is_some_and(|first| first != name && !(is_listed && names.contains(&first)))
            || !is_listed && may_be_alias
            || !is_listed && names.iter().any(|other| folded(other) == folded(name))
    }

    /// Records that an entry was created at `path`.
    pub(super) fn add(&mut self, path: &Path) {
        if let (Some(directory), Some(name)) = (path.parent(), path.file_name()) {
            self.first_form(directory, name);
            if let Some(names) = self.names.get_mut(directory) {
                names.insert(name.to_owned());
            }
        }
    }

    /// Records a use of `name`, and returns the form of its first use if it can have several.
    fn first_form(&mut self, directory: &Path, name: &OsStr) -> Option<OsString> {
        if name.is_ascii() {
            return None;
        }
        let first = self.forms.entry(directory.join(canonical(name)));
        Some(first.or_insert_with(|| name.to_owned()).clone())
    }
}

/// Lists the names in a directory. Returns an empty set on error, so no collision is detected.
pub(super) fn list(directory: &Path) -> BTreeSet<OsString> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.flatten().map(|entry| entry.file_name()).collect()
}

/// Returns whether a file system may silently alter this name.
pub(super) fn may_be_changed(name: &OsStr) -> bool {
    matches!(name.as_encoded_bytes().last(), Some(b'.' | b' '))
}

/// Returns the case-folded name, without trailing dots and spaces. It is converted to upper case
/// first, because `σ` and `ς` have the same upper-case form.
fn folded(name: &OsStr) -> String {
    let name = name.to_string_lossy();
    let name = name.trim_end_matches(['.', ' ']);
    name.to_uppercase().to_lowercase()
}

/// Returns a key shared by all names that some file system treats as equal to this one.
pub(crate) fn canonical(name: &OsStr) -> String {
    let decomposed: String = name.to_string_lossy().nfd().collect();
    folded(OsStr::new(&decomposed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_temporary_name_fits_the_length_limit() {
        let dir = tempfile::tempdir().unwrap();
        let part = |name: &str| {
            let part = part_path(&dir.path().join(name));
            let name = part.file_name().unwrap().to_owned();
            fs::write(&part, "").unwrap();
            name.into_string().unwrap()
        };
        assert_eq!(part("short"), "short.part");
        assert_eq!(part(&"x".repeat(250)), format!("{}.part", "x".repeat(250)));
        let one = part(&"x".repeat(251));
        let other = part(&"x".repeat(252));
        assert!(one != other && one.len() <= 255 && one.starts_with("xxx"));
        assert!(part(&"ü".repeat(127)).ends_with(".part"));
    }

    #[cfg(unix)]
    #[test]
    fn a_name_listed_in_another_spelling_is_a_collision() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("ReadMe."), "").unwrap();
        let mut listed = ListingCache::default();
        let mut is_collision = |name| listed.is_collision(&dir.path().join(name));
        assert!(is_collision("readme") && is_collision("README. "));
        assert!(!is_collision("ReadMe.") && !is_collision("Read"));
        listed.add(&dir.path().join("readme"));
        assert!(!listed.is_collision(&dir.path().join("readme")));
    }

    #[cfg(not(target_vendor = "apple"))]
    #[test]
    fn a_second_unicode_form_of_one_entry_is_a_collision() {
        let dir = tempfile::tempdir().unwrap();
        let forms = ["caf\u{e9}", "cafe\u{301}"].map(|name| dir.path().join(name));
        let ask = |order: [usize; 3]| {
            let mut listed = ListingCache::default();
            order.map(|form| listed.is_collision(&forms[form]))
        };
        fs::write(&forms[0], "").unwrap();
        assert_eq!(ask([0, 1, 0]), [false, true, false]);
        assert_eq!(ask([1, 0, 1]), [false, true, false]);
        fs::write(&forms[1], "").unwrap();
        assert_eq!(ask([0, 1, 0]), [false; 3]);
        assert!(!outputs_collide(&forms[0], &forms[1]));
    }
}
