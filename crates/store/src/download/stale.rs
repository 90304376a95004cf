//! Removes from a resumed `.part` what does not belong to the content.
//!
//! The `.part` may have been written for another version of the content. Its files are reused block
//! by block, but an entry that the new version lacks must not get the final name.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use super::names::{canonical, list};
use super::output::Output;
use crate::StorageError;
use crate::error::IoContext;
use crate::paths::under;

impl Output {
    /// Removes a file in the `.part` where the content has a directory, or vice versa.
    pub(super) fn remove_other_kind(
        &mut self,
        subpath: &Path,
        is_directory: bool,
    ) -> Result<(), StorageError> {
        let path = under(&self.part, subpath);
        let differs = |found: fs::Metadata| found.is_dir() != is_directory;
        if !self.resumed
            || !path.symlink_metadata().is_ok_and(differs)
            || self.listed.is_collision(&path)
        {
            return Ok(());
        }
        if path == self.part {
            (self.has_identity, self.lock) = (false, None);
        }
        self.guard.discard(&path).doing("remove", &path)
    }

    /// Removes the entries of the `.part` that are not files or directories of the content.
    pub(super) fn remove_surplus(&self) -> Result<(), StorageError> {
        let mut expected: BTreeMap<&Path, BTreeSet<&OsStr>> = BTreeMap::new();
        let files = self.files.iter().filter(|file| file.is_in_part());
        for subpath in files.map(|file| &file.path).chain(&self.directories) {
            if let (Some(parent), Some(name)) = (subpath.parent(), subpath.file_name()) {
                expected.entry(parent).or_default().insert(name);
            }
        }
        for subpath in &self.directories {
            let directory = under(&self.part, subpath);
            let listed = list(&directory);
            let expected = expected.remove(subpath.as_path()).unwrap_or_default();
            // The file system may list an expected name in another case or Unicode normal form.
            let unlisted = expected.iter().filter(|name| !listed.contains(**name));
            let unlisted: BTreeSet<String> = unlisted.map(|name| canonical(name)).collect();
            for name in &listed {
                if !expected.contains(name.as_os_str()) && !unlisted.contains(&canonical(name)) {
                    let path = directory.join(name);
                    self.guard.discard(&path).doing("remove", &path)?;
                }
            }
        }
        Ok(())
    }
}
