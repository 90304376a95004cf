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

/// Returns the first entry below `path` that `matches`, outside what `excludes` leaves out.
pub(super) fn find_entry(
    path: &Path,
    excludes: impl Fn(&Path, bool) -> bool + Sync,
    matches: impl Fn(&Path, bool) -> bool + Sync,
) -> Result<Option<PathBuf>, Error> {
    let mut found = None;
    walk(path, true, |entry, is_directory| {
        // Skipping every entry after the first match ends the walk.
        if found.is_some() || excludes(entry, is_directory) {
            return true;
        }
        found = matches(entry, is_directory).then(|| entry.to_owned());
        found.is_some()
    })?;
    Ok(found)
}
