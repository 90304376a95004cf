//! Looks through a folder before it is shared, with the limits of an import.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use peerglass_store::ImportOptions;
use peerglass_store::internal::measure_except;

use crate::error::{Error, While};

/// Asks `skips` about each entry below `path`, with whether it is a directory, and returns the size
/// of the files that were not skipped. `hidden` includes names that begin with a dot.
pub(super) fn walk(
    path: &Path,
    hidden: bool,
    skips: impl FnMut(&Path, bool) -> bool + Send,
) -> Result<u64, Error> {
    let options = ImportOptions {
        hidden,
        ..ImportOptions::default()
    };
    let skips = Mutex::new(skips);
    let excludes = |entry: &Path, is_directory: bool| {
        (*skips.lock().unwrap_or_else(PoisonError::into_inner))(entry, is_directory)
    };
    measure_except(path, &options, &excludes).blaming_input(super::sharing)
}

/// Returns the first `most` entries below `path` that match, outside each other and what `excludes`
/// leaves out.
pub(super) fn find_entries(
    path: &Path,
    most: usize,
    excludes: impl Fn(&Path, bool) -> bool + Sync,
    matches: impl Fn(&Path, bool) -> bool + Sync,
) -> Result<Vec<PathBuf>, Error> {
    let mut found = Vec::new();
    walk(path, true, |entry, is_directory| {
        // Skipping every entry after the last match ends the walk.
        if found.len() == most || excludes(entry, is_directory) {
            return true;
        }
        let is_match = matches(entry, is_directory);
        found.extend(is_match.then(|| entry.to_owned()));
        is_match
    })?;
    Ok(found)
}
