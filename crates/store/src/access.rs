//! The owner and mode of a shared file or directory, which a repair restores.
//!
//! They are specific to this machine, so the index records them and the DAG does not.

use std::fs::{File, Metadata};
use std::io;
use std::path::Path;

/// Unix owner, group and permission bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Access {
    pub(crate) owner: u32,
    pub(crate) group: u32,
    pub(crate) mode: u32,
}

impl Access {
    /// Returns the access of `path`, following links, if it exists and the system has modes.
    pub(crate) fn at(path: &Path) -> Option<Self> {
        Self::of(&path.metadata().ok()?)
    }

    /// Applies the owner, group and mode as far as the process is permitted to. If the owner or
    /// group cannot be set, the bits that would then grant access to other users than before are
    /// left out.
    pub(crate) fn apply_if_permitted(self, file: &File) {
        const GROUP_AND_SET_ID: u32 = 0o6070;
        if self.apply(file).is_err() {
            let _ = set_mode(file, self.mode & !GROUP_AND_SET_ID);
        }
    }
}

#[cfg(unix)]
impl Access {
    pub(crate) fn of(found: &Metadata) -> Option<Self> {
        use std::os::unix::fs::MetadataExt;
        Some(Self {
            owner: found.uid(),
            group: found.gid(),
            mode: found.mode() & 0o7777,
        })
    }

    /// Gives `file` this owner, group and mode. Only what differs is set, because file systems
    /// without owners refuse every change.
    pub(crate) fn apply(self, file: &File) -> io::Result<()> {
        let now = Self::of(&file.metadata()?).unwrap_or_default();
        // The owner comes first: changing it clears the set-id bits.
        if (now.owner, now.group) != (self.owner, self.group) {
            std::os::unix::fs::fchown(file, Some(self.owner), Some(self.group))?;
        }
        match now == self {
            true => Ok(()),
            false => set_mode(file, self.mode),
        }
    }
}

#[cfg(not(unix))]
impl Access {
    pub(crate) fn of(_: &Metadata) -> Option<Self> {
        None
    }

    pub(crate) fn apply(self, file: &File) -> io::Result<()> {
        set_mode(file, self.mode)
    }
}

#[cfg(unix)]
fn set_mode(file: &File, mode: u32) -> io::Result<()> {
    file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(mode))
}

#[cfg(not(unix))]
fn set_mode(_: &File, _: u32) -> io::Result<()> {
    Ok(())
}
