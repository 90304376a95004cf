//! What does not arrive, and why: one bad entry does not keep the others.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use thiserror::Error;

use crate::platform::may_be_open;

const NO_LINKS: &str = match cfg!(windows) {
    true => "symbolic links are not created on Windows",
    false => "the file system does not support symbolic links",
};

/// An entry of a directory that is not there as it was shared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// Where it belongs. All below it is left out too.
    pub path: PathBuf,
    /// Why it is not there.
    pub why: Reason,
}

/// Why an entry is not there as it was shared.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Reason {
    /// Upper and lower case, or a dot at the end.
    #[error("the file system treats its name as that of another entry")]
    SameName,
    /// Characters, or a length, that the disk does not have.
    #[error("the file system does not allow its name")]
    Name,
    /// A symbolic link on a disk without them.
    #[error("{NO_LINKS}")]
    Link,
    /// Larger than the disk's files can be.
    #[error("it exceeds the file system's maximum file size")]
    Size,
    /// What was there before is left alone.
    #[error("another entry exists at its path")]
    Exists,
    /// It is there, but cannot be run.
    #[error("it was written, but the file system cannot mark it as executable")]
    Program,
    /// Whatever else the system said.
    #[error("the system refused it: {0}")]
    Refused(String),
}

impl Reason {
    /// What an error says of the one entry that was to be made. `None` if it is about more than
    /// that: a full disk, or one that is gone.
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
            ErrorKind::PermissionDenied | ErrorKind::Unsupported => {
                Some(Self::Refused(error.to_string()))
            }
            _ if is_illegal_sequence(error) => Some(Self::Name),
            _ => None,
        }
    }
}

/// A name that the disk's own character set cannot spell.
fn is_illegal_sequence(error: &io::Error) -> bool {
    #[cfg(unix)]
    return error.raw_os_error() == Some(rustix::io::Errno::ILSEQ.raw_os_error());
    #[cfg(not(unix))]
    {
        let _ = error;
        false
    }
}
