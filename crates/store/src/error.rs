//! Storage errors, with messages that tell the user what to do.
//!
//! A full disk and a missing permission need different remedies than a broken disk, so they have
//! their own variants. Every variant names the path.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

use crate::platform::is_in_use;

/// An additional remedy for Windows, which reports a file that is in use as access denied.
const CLOSE: &str = match cfg!(windows) {
    true => "close the programs that have it open, ",
    false => "",
};

/// A failed storage operation.
#[derive(Clone, Debug, Error)]
pub enum StorageError {
    /// No space left, or over a quota or file-size limit.
    #[error("the disk is full: {path} could not be written. Free some space there (or \
             inodes, if `df -i` shows none) or choose another disk, then run the same \
             command again: it resumes", path = path.display())]
    Full {
        /// The path being written.
        path: PathBuf,
    },
    /// Permission was denied.
    #[error("no permission to {doing} {path}: {CLOSE}check who owns it and whether the disk is \
             read-only, or choose another place", path = path.display())]
    Denied {
        /// The operation, as a verb.
        doing: &'static str,
        /// The affected path.
        path: PathBuf,
    },
    /// Another failure of the file system.
    #[error(
        "could not {doing} {path}: {source}. Check that the location exists and is writable, or \
         choose another",
        path = path.display()
    )]
    Io {
        /// The operation, as a verb.
        doing: &'static str,
        /// The affected path.
        path: PathBuf,
        /// The underlying I/O error.
        source: Arc<io::Error>,
    },
    /// An index operation failed. The blocks themselves are unaffected.
    #[error(
        "the index {path} failed: {source}. If the error persists after a restart, move the file \
         away and share your files again",
        path = path.display()
    )]
    Index {
        /// The index file.
        path: PathBuf,
        /// The underlying database error.
        source: Arc<redb::Error>,
    },
}

impl StorageError {
    /// Classifies an I/O error from the operation `doing` on `path`.
    pub(crate) fn new(doing: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        match source.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
                StorageError::Full { path }
            }
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
                StorageError::Denied { doing, path }
            }
            _ if is_in_use(&source) => StorageError::Denied { doing, path },
            _ => StorageError::Io {
                doing,
                path,
                source: Arc::new(source),
            },
        }
    }

    /// Returns whether the operation failed because a path does not exist.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, StorageError::Io { source, .. } if source.kind() == ErrorKind::NotFound)
    }

    /// Classifies an error from the index at `path`.
    pub(crate) fn index(path: &Path, source: impl Into<redb::Error>) -> Self {
        match source.into() {
            // `InvalidData` means that the file is corrupt, not that the disk failed.
            redb::Error::Io(error) if error.kind() != ErrorKind::InvalidData => {
                Self::new("write", path, error)
            }
            source => StorageError::Index {
                path: path.to_owned(),
                source: Arc::new(source),
            },
        }
    }
}

/// Shortens `map_err` for file-system calls: `file.sync_all().doing("flush", &path)?`.
pub(crate) trait IoContext<T> {
    fn doing(self, doing: &'static str, path: &Path) -> Result<T, StorageError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn doing(self, doing: &'static str, path: &Path) -> Result<T, StorageError> {
        self.map_err(|error| StorageError::new(doing, path, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_and_a_missing_permission_are_told_apart() {
        let classify =
            |kind| StorageError::new("write", Path::new("/data/x"), io::Error::from(kind));
        for kind in [
            ErrorKind::StorageFull,
            ErrorKind::QuotaExceeded,
            ErrorKind::FileTooLarge,
        ] {
            std::assert_matches!(classify(kind), StorageError::Full { .. });
        }
        for kind in [ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem] {
            std::assert_matches!(classify(kind), StorageError::Denied { .. });
        }
        std::assert_matches!(classify(ErrorKind::BrokenPipe), StorageError::Io { .. });
        std::assert_matches!(
            StorageError::index(
                Path::new("i"),
                redb::Error::Io(ErrorKind::StorageFull.into())
            ),
            StorageError::Full { .. }
        );
        assert!(
            classify(ErrorKind::StorageFull)
                .to_string()
                .contains("/data/x")
        );
    }

    #[cfg(unix)]
    #[test]
    fn a_device_without_space_is_a_full_disk() {
        use std::io::Write;
        let path = Path::new("/dev/full");
        let Ok(mut full) = std::fs::OpenOptions::new().write(true).open(path) else {
            return;
        };
        let error = full.write_all(b"x").doing("write", path).unwrap_err();
        std::assert_matches!(error, StorageError::Full { .. });
    }
}
