//! Entries that an import leaves out, and why. A bad entry is reported but does not stop the rest.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use thiserror::Error;

use super::{ImportError, MAX_DEPTH};
use crate::StorageError;

/// A file or directory that was not imported. A directory's contents are skipped too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// The entry's path.
    pub path: PathBuf,
    /// The reason it was left out.
    pub why: Why,
}

/// The reason an entry was left out. Its text follows the path: `trip/log: it changed …`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Error)]
pub enum Why {
    /// A data directory, a private key, an invitation or an index.
    #[error("it belongs to Peerglass itself, and holds a private key, an invitation or an index")]
    Own,
    /// The partial output of a download.
    #[error("it is a download that is not complete")]
    Unfinished,
    /// The backup of a file that was repaired.
    #[error(
        "`repair` kept it as a backup of the file that it repaired: delete it, or rename it to \
         share it"
    )]
    Kept,
    /// Its name begins with a dot, and such names were not wanted.
    #[error("its name begins with a dot")]
    Hidden,
    /// A socket, pipe or device.
    #[error("it is neither file, directory nor link")]
    Special,
    /// A virtual file, as in `/proc` or `/sys`, whose bytes could not be served later.
    #[error("it is a virtual file whose contents the system generates on each read")]
    Generated,
    /// It was removed after its directory was listed.
    #[error("it vanished during the import")]
    Vanished,
    /// It was written to while it was read.
    #[error("it changed while it was being read: share it again when nothing writes to it")]
    Changed,
    /// A name that is invalid in a directory block.
    #[error("its name cannot be shared: rename it (at most 255 bytes; UTF-8 on this system)")]
    Name,
    /// It is nested deeper than a download allows.
    #[error("it lies more than {MAX_DEPTH} directories deep: share a part of the tree by itself")]
    TooDeep,
    /// Reading it failed.
    #[error(fmt = unreadable)]
    Unreadable(ErrorKind),
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "thiserror requires this signature"
)]
fn unreadable(kind: &ErrorKind, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match Why::Unreadable(*kind) {
        Why::UNMOUNTED => f.write_str(
            "its disk is not mounted: mount it, or remove the empty folder if its files are gone",
        ),
        _ => write!(f, "it cannot be read ({kind})"),
    }
}

impl Why {
    /// A mount point without its disk. A read that fails with this kind is [`Why::Vanished`].
    pub(crate) const UNMOUNTED: Self = Self::Unreadable(ErrorKind::NotFound);

    /// Returns whether the entry should have been imported but could not be.
    #[must_use]
    pub fn is_failure(self) -> bool {
        matches!(
            self,
            Why::Vanished | Why::Changed | Why::Name | Why::TooDeep | Why::Unreadable(_)
        ) && self != Why::UNMOUNTED
    }

    /// Classifies an error that occurred while reading an entry.
    pub(super) fn of(error: &io::Error) -> Self {
        match error.kind() {
            ErrorKind::NotFound => Why::Vanished,
            ErrorKind::UnexpectedEof | ErrorKind::NotADirectory => Why::Changed,
            kind => Why::Unreadable(kind),
        }
    }

    /// Converts the reason to an error, for when the entry is the root of the import.
    pub(super) fn into_error(self, path: &Path) -> ImportError {
        let path = path.to_owned();
        match self {
            Why::Own => ImportError::Own(path),
            Why::Vanished => ImportError::NotFound(path),
            Why::Changed => ImportError::Changed(path),
            Why::Name => ImportError::Name(path),
            Why::TooDeep => ImportError::TooDeep {
                path,
                limit: MAX_DEPTH,
            },
            Why::Unreadable(kind) => StorageError::new("read", &path, kind.into()).into(),
            why => ImportError::LeftOut(LeftOut { path, why }),
        }
    }
}

/// The reason an import step stopped.
pub(super) enum Stop {
    /// Only this file or directory is skipped.
    Skip(Why),
    /// The whole import fails.
    Abort(ImportError),
}

impl From<ImportError> for Stop {
    fn from(error: ImportError) -> Self {
        Stop::Abort(error)
    }
}

impl From<StorageError> for Stop {
    fn from(error: StorageError) -> Self {
        Stop::Abort(error.into())
    }
}

/// Shortens `map_err` where something is read that may be left out.
pub(super) trait OrLeaveOut<T> {
    fn or_leave_out(self) -> Result<T, Stop>;
}

impl<T> OrLeaveOut<T> for io::Result<T> {
    fn or_leave_out(self) -> Result<T, Stop> {
        self.map_err(|error| Stop::Skip(Why::of(&error)))
    }
}
