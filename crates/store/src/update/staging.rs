//! The directory into which an update downloads, on the disk of its destination.
//!
//! ```text
//!   .NAME.peerglass-update/
//!     new.part     the entries that are being downloaded; an interrupted update resumes here
//!     new          the same, complete, until they are moved into the destination
//!     old          the `new` of an update that was killed, for its blocks
//! ```

use std::fs::{self, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::disk::index::Op;
use crate::download::{part_path, remove_tree};
use crate::error::IoContext;
use crate::own::{STAGING, is_staged};
use crate::paths::{hidden_beside, is_mount_point};
use crate::platform::{Lock, rename_new};
use crate::{Cid, DiskStore, Download, DownloadError, StorageError, private};

/// The staging directory of one destination. Its lock excludes other updates of that destination.
pub(super) struct Staging {
    pub(super) directory: PathBuf,
    lock: Option<Lock>,
}

impl Staging {
    /// Creates and locks the staging directory next to `out`, or inside `out` if that is a mount
    /// point or its parent is not writable.
    pub(super) fn open(out: &Path) -> Result<Self, DownloadError> {
        let beside = hidden_beside(out, STAGING);
        match (!is_mount_point(out)).then(|| Self::at(beside, out)) {
            Some(Err(DownloadError::Storage(StorageError::Denied { .. }))) if out.is_dir() => {
                Self::at(out.join(STAGING), out)
            }
            Some(opened) => opened,
            None => Self::at(out.join(STAGING), out),
        }
    }

    fn at(directory: PathBuf, out: &Path) -> Result<Self, DownloadError> {
        match fs::create_dir(&directory) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => created.doing("create", &directory)?,
        }
        if !directory.symlink_metadata().is_ok_and(|it| it.is_dir()) {
            return Err(DownloadError::PartExists(directory));
        }
        let lock = match Lock::at(&directory) {
            Err(TryLockError::WouldBlock) => return Err(DownloadError::Busy(out.to_owned())),
            lock => lock.ok(),
        };
        // The destination may be private, and its files must not be readable while staged.
        private::narrow(&directory).doing("create", &directory)?;
        Ok(Self { directory, lock })
    }

    /// Returns the output of the download.
    pub(super) fn output(&self) -> PathBuf {
        self.directory.join("new")
    }

    pub(super) fn has_download(&self) -> bool {
        fs::read_dir(&self.directory).is_ok_and(|mut all| all.next().is_some())
    }

    /// Moves an earlier download aside before a download of `root`. Returns its path, where
    /// reusable blocks may be.
    pub(super) fn prepare(&self, store: &DiskStore, root: Cid) -> Result<PathBuf, DownloadError> {
        let new = self.output();
        let old = self.directory.join("old");
        if new.symlink_metadata().is_ok() {
            discard(&old)?;
            rename_new(&new, &old).doing("rename", &new)?;
        }
        if part_path(&new).symlink_metadata().is_ok() {
            match Download::begin(store, root, &new, true, 0) {
                // No store has a record of it, but nothing else writes to this directory.
                Err(DownloadError::PartExists(part)) => discard(&part)?,
                begun => drop(begun?),
            }
        }
        Ok(old)
    }

    /// Removes the downloaded entries and their records in the stores.
    pub(super) fn clear(&self, store: &DiskStore, root: &Cid) -> Result<(), StorageError> {
        let new = self.output();
        store.forget_downloads(store.other_downloads(root, &new)?)?;
        // The directory has another path if the copy was renamed after an interruption.
        let has_moved = |it: &Path| is_staged(it) && !private::parent(it).exists();
        let roots = store.roots()?.into_iter();
        let roots = roots.filter(|it| it.path == new || it.cid == *root && has_moved(&it.path));
        let files = store
            .inner
            .index
            .files_at(&|it| it.starts_with(&self.directory))?;
        let files = files.into_iter().map(|(id, _)| Op::RemoveFile(id));
        let mut ops: Vec<Op> = roots.map(Op::RemoveRoot).chain(files).collect();
        ops.push(Op::Part(part_path(&new), None));
        store.commit(ops)?;
        [part_path(&new), new, self.directory.join("old")]
            .iter()
            .try_for_each(|path| discard(path))
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        // Windows cannot remove a directory that is open.
        self.lock.take_if(|_| cfg!(windows));
        // Removal fails if the directory is not empty, which preserves a download to resume.
        let _ = fs::remove_dir(&self.directory);
    }
}

/// Returns whether `path` is the output to which an update of `out` downloads.
#[must_use]
pub fn is_staged_for(path: &Path, out: &Path) -> bool {
    (path.parent()).is_some_and(|it| it == hidden_beside(out, STAGING) || it == out.join(STAGING))
}

fn discard(path: &Path) -> Result<(), StorageError> {
    match remove_tree(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.doing("remove", path),
    }
}
