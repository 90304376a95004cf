//! Whether what stands under a temporary name is what a download of ours left there.
//!
//! The name alone does not tell: somebody may have removed the `.part`, and called a file of their
//! own like it. So the index also keeps which file it is on its disk, and when it was made. An edit
//! or a cut leaves both as they are; what another program copies there has its own, and
//! is judged by its content ([`PartCheck`]).

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::UNIX_EPOCH;

use super::{DownloadError, PartCheck};
use crate::disk::Root;
use crate::{DiskStore, StorageError, own};

/// Keeps downloads of other processes, which may use other stores, off the `.part` of `out` as long as
/// the file is held. `None` if nothing is there yet, or the disk knows no locks.
pub(super) fn hold(part: &Path, out: &Path) -> Result<Option<File>, DownloadError> {
    let found = part.symlink_metadata();
    if !found.is_ok_and(|found| found.is_file() || found.is_dir()) {
        return Ok(None);
    }
    let Ok(file) = File::open(part) else {
        return Ok(None);
    };
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(DownloadError::Busy(out.to_owned())),
        Err(TryLockError::Error(_)) => Ok(None),
    }
}

/// What tells the file or directory at `part` from another under the same name. `None` where the
/// disk does not say when files were made: then the name has to do.
pub(super) fn mark_of(part: &Path) -> Option<Vec<u8>> {
    let found = part.symlink_metadata().ok()?;
    let made = found.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    let (_, number) = own::identity(&found)?;
    Some([&number.to_be_bytes()[..], &made.as_nanos().to_be_bytes()].concat())
}

/// Whether a file without a byte is there: to write to it takes nothing from anybody.
pub(super) fn is_empty(part: &Path) -> bool {
    let found = part.symlink_metadata();
    found.is_ok_and(|found| found.is_file() && found.len() == 0)
}

/// Whether a `part` that the index does not know is a copy of an unfinished `download`.
pub(super) fn is_copy(
    store: &DiskStore,
    download: &Root,
    part: &Path,
) -> Result<bool, StorageError> {
    let checked = PartCheck::new(download.cid, part).run(store);
    Ok(checked.unwrap_or(false) && !store.has_other_download(&download.cid, &download.path)?)
}

/// Whether `part` is what the index knows. It is if the index knows nothing of it but its name.
pub(super) fn is_ours(store: &DiskStore, part: &Path) -> Result<bool, StorageError> {
    let known = store.inner.index.part(part)?;
    Ok(known.is_none() || known == mark_of(part))
}
