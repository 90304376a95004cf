//! Entries that a download leaves out, and why. One bad entry does not block the others.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use thiserror::Error;

use crate::platform::may_be_open;

const NO_LINKS: &str = match cfg!(windows) {
    true => "symbolic links are not created on Windows",
    false => "the file system does not support symbolic links",
};

/// A directory entry that could not be reproduced as it was shared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// The entry's path. Everything below it is left out too.
    pub path: PathBuf,
    /// The reason it was left out.
    pub why: Reason,
}

/// The reason an entry could not be reproduced as it was shared.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Reason {
    /// The name differs from another only in case, or by a trailing dot.
    #[error("the file system treats its name as that of another entry")]
    SameName,
    /// The file system rejects the name's characters or length.
    #[error("the file system does not allow its name")]
    Name,
    /// A symbolic link on a disk without them.
    #[error("{NO_LINKS}")]
    Link,
    /// The file is too large for the file system.
    #[error("it exceeds the file system's maximum file size")]
    Size,
    /// An existing entry is in the way, and is left untouched.
    #[error("another entry exists at its path")]
    Exists,
    /// The file was written, but is not executable.
    #[error("it was written, but the file system cannot mark it as executable")]
    Program,
    /// Another error reported by the system.
    #[error("the system refused it: {0}")]
    Refused(String),
}

impl Reason {
    /// Returns whether another attempt may succeed.
    pub(crate) fn is_temporary(&self) -> bool {
        matches!(self, Self::Refused(_)) && *self != Self::other_disk()
    }

    /// The released enum has no variant for it.
    pub(crate) fn other_disk() -> Self {
        Self::Refused("it is on another disk than the top of the download".to_owned())
    }

    /// As [`Reason::other_disk`].
    pub(crate) fn changed_meanwhile() -> Self {
        Self::Refused("its file was moved or edited during the update".to_owned())
    }

    /// Classifies an error that occurred while creating one entry. Returns `None` if it affects the
    /// whole download, as with a full or disconnected disk.
    pub(crate) fn of(error: &io::Error) -> Option<Self> {
        match error.kind() {
            ErrorKind::InvalidInput | ErrorKind::InvalidFilename => Some(Self::Name),
            ErrorKind::FileTooLarge => Some(Self::Size),
            ErrorKind::AlreadyExists | ErrorKind::IsADirectory | ErrorKind::NotADirectory => {
                Some(Self::Exists)
            }
            _ if may_be_open(error) => Some(Self::Refused(
                "it is open in another program, or write-protected".to_owned(),
            )),
            ErrorKind::CrossesDevices => Some(Self::other_disk()),
            ErrorKind::PermissionDenied | ErrorKind::Unsupported => {
                Some(Self::Refused(error.to_string()))
            }
            _ if is_illegal_sequence(error) => Some(Self::Name),
            _ => None,
        }
    }
}

/// Returns whether the file system's character set cannot encode a name.
fn is_illegal_sequence(error: &io::Error) -> bool {
    #[cfg(unix)]
    return error.raw_os_error() == Some(rustix::io::Errno::ILSEQ.raw_os_error());
    #[cfg(not(unix))]
    {
        let _ = error;
        false
    }
}
