//! Keeps an excluded entry excluded after it has moved to where no pattern matches it.

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use peerglass_store::ImportOptions;
use peerglass_store::import::measure_except;
use peerglass_store::internal::lasting_identity;

use crate::error::{Error, While};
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
    let (excludes, found) = (excluder(folder, patterns)?, Mutex::new(Vec::new()));
    let skips = |entry: &Path, is_directory: bool| {
        if excludes(entry, is_directory) {
            return true;
        }
        let identity = lasting_identity(entry);
        let was = moved.iter().find(|(_, it)| identity.as_ref() == Some(it));
        let is_moved =
            was.is_some_and(|(at, _)| is_directory || at.file_name() == entry.file_name());
        let pattern = entry
            .strip_prefix(folder)
            .ok()
            .filter(|_| is_moved)
            .map(literal);
        found
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .extend(pattern);
        is_moved
    };
    let everything = ImportOptions {
        hidden: true,
        ..ImportOptions::default()
    };
    measure_except(folder, &everything, &skips).blaming_input(super::sharing)?;
    Ok(found.into_inner().unwrap_or_else(PoisonError::into_inner))
}
