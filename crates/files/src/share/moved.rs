//! Keeps an excluded entry excluded after it has moved to where no pattern matches it.

use std::path::Path;

use peerglass_store::internal::lasting_identity;

use super::walk::walk;
use crate::error::Error;
use crate::patterns::{excluder, literal};
use crate::raw_path::RawPath;

/// Returns a pattern for each entry of `folder` that was `excluded` at another path, and that
/// `patterns` miss. A file with a new name counts as a new file, as `a.tmp` does as `a.pdf`.
pub(super) fn patterns_for_moved(
    folder: &Path,
    patterns: &[String],
    excluded: &[(RawPath, Vec<u8>)],
) -> Result<Vec<String>, Error> {
    let mut moved = Vec::from_iter(excluded.iter().map(|(at, identity)| (at.path(), identity)));
    moved.retain(|(at, it)| at.starts_with(folder) && lasting_identity(at).as_ref() != Some(it));
    if moved.is_empty() {
        return Ok(Vec::new());
    }
    let (excludes, mut found) = (excluder(folder, patterns)?, Vec::new());
    walk(folder, true, |entry, is_directory| {
        if excludes(entry, is_directory) {
            return true;
        }
        let identity = lasting_identity(entry);
        let was = moved.iter().find(|(_, it)| identity.as_ref() == Some(it));
        let is_moved =
            was.is_some_and(|(at, _)| is_directory || at.file_name() == entry.file_name());
        if is_moved {
            found.extend(entry.strip_prefix(folder).map(literal));
        }
        is_moved
    })?;
    Ok(found)
}
