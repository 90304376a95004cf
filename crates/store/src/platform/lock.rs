//! An advisory lock on a file or directory, which is released when its process exits at the latest.
//!
//! Windows has no advisory locks: `LockFileEx` blocks reads and writes through every other handle,
//! also of the same process, and does not apply to directories. There the lock is a hidden file
//! beside the locked one, which is opened without sharing and deleted when it is closed.

use std::fs::{File, TryLockError};
use std::path::Path;

/// An advisory lock, held until it is dropped.
#[derive(Debug)]
pub struct Lock(File);

impl Lock {
    /// Locks the file or directory at `path` without waiting.
    pub fn at(path: &Path) -> Result<Self, TryLockError> {
        Self::new(
            super::open_no_follow(path).map_err(TryLockError::Error)?,
            path,
        )
    }

    /// Locks `file`, which is at `path`, without waiting.
    #[cfg(not(windows))]
    pub(crate) fn new(file: File, _path: &Path) -> Result<Self, TryLockError> {
        file.try_lock().map(|()| Self(file))
    }

    /// Locks `path` without waiting, and closes its file so that it can be replaced.
    #[cfg(windows)]
    pub(crate) fn new(_file: File, path: &Path) -> Result<Self, TryLockError> {
        // The name on disk is the same however `path` is spelled.
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let hash = blake3::hash(path.file_name().unwrap_or_default().as_encoded_bytes());
        let name = format!("{}{:.16}.lock", crate::private::TEMPORARY, hash.to_hex());
        match super::windows::create_exclusive(&path.with_file_name(name)) {
            Ok(file) => Ok(Self(file)),
            Err(error) if super::is_in_use(&error) => Err(TryLockError::WouldBlock),
            Err(error) => Err(TryLockError::Error(error)),
        }
    }
}

impl Drop for Lock {
    /// Closing the file is not enough: a child process that is being started has a copy of its
    /// descriptor.
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}
