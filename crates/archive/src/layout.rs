//! The folders of a run, and the names of the files in them.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// The folder of record files.
pub(crate) const RECORDS: &str = "records";
/// The folder of operation indices.
pub(crate) const OPERATIONS: &str = "operations";
const SUFFIX: &str = "parquet";

/// Returns the final path of the file with this number in `folder`.
pub(crate) fn final_path(dir: &Path, folder: &str, number: u32) -> PathBuf {
    dir.join(folder).join(format!("{number:06}.{SUFFIX}"))
}

/// Returns the path under which that file is written.
pub(crate) fn temporary_path(dir: &Path, folder: &str, number: u32) -> PathBuf {
    dir.join(folder).join(format!("{number:06}.{SUFFIX}.part"))
}

/// Returns whether `path` has the suffix of a complete file.
pub(crate) fn is_table(path: &Path) -> bool {
    path.extension().is_some_and(|suffix| suffix == SUFFIX)
}

/// Lists the complete files in `folder`, in order.
pub(crate) fn list(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if is_table(&path) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// Parses the number in the name of a run's file.
pub(crate) fn number(path: &Path) -> Option<u32> {
    path.file_stem()?.to_str()?.parse().ok()
}
