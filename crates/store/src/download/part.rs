//! Decides whether an existing `.part` was left by one of this store's downloads.
//!
//! The name alone is not enough: the user may have removed the `.part` and created an unrelated
//! file with that name. So the index also stores an *identity*: the file's inode number and
//! creation time. Editing or truncating the file changes neither. A file copied there by another
//! program has another identity, and is judged by its content ([`PartCheck`]).

use std::fs::TryLockError;
use std::path::Path;

use super::names::{list, part_path};
use super::{DownloadError, PartCheck};
use crate::disk::Root;
use crate::platform::{Lock, holds_data, lasting_identity};
use crate::{Cid, DiskStore, StorageError};

/// Locks the `.part` of `out` against downloads of other processes, which may use other stores.
/// Returns `None` if it does not exist yet, or the file system has no locks.
pub(super) fn lock_part(part: &Path, out: &Path) -> Result<Option<Lock>, DownloadError> {
    let found = part.symlink_metadata();
    if !found.is_ok_and(|found| found.is_file() || found.is_dir()) {
        return Ok(None);
    }
    match Lock::at(part) {
        Ok(lock) => Ok(Some(lock)),
        Err(TryLockError::WouldBlock) => Err(DownloadError::Busy(out.to_owned())),
        Err(TryLockError::Error(_)) => Ok(None),
    }
}

/// Returns whether `part` is an empty file, which can be reused without losing data.
pub(super) fn is_empty(part: &Path) -> bool {
    let found = part.symlink_metadata();
    found.is_ok_and(|found| found.is_file() && found.len() == 0)
}

/// Returns whether nothing at `path` or below holds data: its files are empty, or holes.
pub(super) fn has_no_data(path: &Path) -> bool {
    let mut stack = vec![path.to_owned()];
    while let Some(path) = stack.pop() {
        let Ok(found) = path.symlink_metadata() else {
            continue;
        };
        if found.is_dir() {
            stack.extend(list(&path).iter().map(|name| path.join(name)));
        } else if found.is_file() && holds_data(&path, &found) {
            return false;
        }
    }
    true
}

/// Returns whether `download` may use a `part` that is not recorded as its own. `others` are the
/// downloads of other content to the same output.
pub(super) fn may_take_over(
    store: &DiskStore,
    download: &Root,
    part: &Path,
    others: &[(DiskStore, Root)],
    overwrite: bool,
) -> Result<bool, StorageError> {
    let passes = |mut check: PartCheck| check.run(store).unwrap_or(false);
    let overlaps = |path| passes(PartCheck::overlap(download.cid, path));
    if !is_of_any(others, part)? {
        return Ok(passes(PartCheck::new(download.cid, part)));
    }
    Ok(overwrite || has_no_data(part) || overlaps(part) || overlaps(&download.path))
}

/// Returns whether `part` belongs to the store of one of `downloads`.
fn is_of_any(downloads: &[(DiskStore, Root)], part: &Path) -> Result<bool, StorageError> {
    for (store, _) in downloads {
        if is_ours(store, part)? {
            return Ok(true);
        }
    }
    Ok(false)
}

impl DiskStore {
    /// Returns whether the `.part` of the absolute path `out` is an unfinished download of other
    /// content than `root`. Overwriting replaces no other `.part`.
    pub(crate) fn has_other_download(&self, root: &Cid, out: &Path) -> Result<bool, StorageError> {
        is_of_any(&self.other_downloads(root, out)?, &part_path(out))
    }
}

/// Returns whether `part` matches the identity in the index, or the index has no identity for it.
pub(super) fn is_ours(store: &DiskStore, part: &Path) -> Result<bool, StorageError> {
    let known = store.inner.index.part(part)?;
    Ok(known.is_none() || known == lasting_identity(part))
}
