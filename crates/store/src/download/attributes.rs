//! Restores the permissions and times that files and directories were shared with.
//!
//! A file gets them when it is complete, a directory when all its entries exist. Owner-only entries
//! are made private as soon as they are created.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::Metadata;
use crate::paths::under;
use crate::platform::open_no_follow;

/// The permission bits accepted from untrusted content: no setuid, setgid or sticky bit.
#[cfg(unix)]
const PERMISSIONS: u32 = 0o777;
/// The mode of a file that was shared without one.
const ORDINARY: u32 = 0o644;

/// The metadata of the directories that were shared with any.
#[derive(Debug, Default)]
pub(super) struct Directories(Vec<(PathBuf, Metadata)>);

impl Directories {
    /// Records the metadata of the directory at `subpath`.
    pub(super) fn register(&mut self, subpath: &Path, metadata: Metadata) {
        if !metadata.is_empty() {
            self.0.push((subpath.to_owned(), metadata));
        }
    }

    /// Takes the directories that do not exist in `out` yet. Existing ones belong to the user and
    /// stay unchanged.
    pub(super) fn not_in(&mut self, out: &Path) -> Self {
        let mut all = std::mem::take(&mut self.0);
        all.retain(|(subpath, _)| under(out, subpath).symlink_metadata().is_err());
        Self(all)
    }

    /// Applies the metadata. Creating an entry changes its directory's modification time, so the
    /// innermost directories come first.
    pub(super) fn apply(&self, out: &Path) {
        for (subpath, metadata) in self.0.iter().rev() {
            let path = under(out, subpath);
            // Errors are ignored: the file system may not support this metadata.
            if let Ok(directory) = open_no_follow(&path) {
                if let Some(modified) = metadata.modified {
                    let _ = directory.set_modified(SystemTime::from(modified));
                }
                #[cfg(unix)]
                if let (Some(mode), Ok(found)) = (metadata.mode, directory.metadata()) {
                    use std::os::unix::fs::PermissionsExt;
                    // The owner always keeps full access.
                    let wanted = mode & found.permissions().mode() & PERMISSIONS | 0o700;
                    let _ = directory.set_permissions(PermissionsExt::from_mode(wanted));
                }
            }
        }
    }
}

/// Makes a new file or directory private if its metadata is owner-only.
pub(super) fn restrict_if_private(metadata: &Metadata, path: &Path) {
    #[cfg(unix)]
    if metadata.is_private() {
        use std::os::unix::fs::PermissionsExt;
        let mode = if path.is_dir() { 0o700 } else { 0o600 };
        // Errors are ignored: the mode is set again when the entry is complete.
        let _ = std::fs::set_permissions(path, PermissionsExt::from_mode(mode));
    }
    #[cfg(not(unix))]
    if metadata.is_private() {
        let _ = crate::private::narrow(path);
    }
}

/// Applies the permissions and time that a file was shared with. Returns `false` if the file should
/// be executable but is not.
pub(super) fn apply_metadata(metadata: &Metadata, file: &File) -> bool {
    if let Some(modified) = metadata.modified {
        // Errors are ignored: the file system may not support this time.
        let _ = file.set_modified(SystemTime::from(modified));
    }
    #[cfg(unix)]
    if let Some(mode) = metadata.mode
        && let Ok(found) = file.metadata()
    {
        use std::os::unix::fs::PermissionsExt;
        let current = found.permissions().mode();
        let wanted = permitted(mode, current);
        if wanted != current & PERMISSIONS {
            // Errors are ignored: the resulting mode is checked below.
            let _ = file.set_permissions(PermissionsExt::from_mode(wanted));
        }
        let is_executable = |file: &File| {
            file.metadata()
                .is_ok_and(|found| found.permissions().mode() & 0o111 != 0)
        };
        return mode & 0o111 == 0 || is_executable(file);
    }
    true
}

/// Gives the file `new` the permissions of the file `old` that it replaces, except for those that
/// the sender has changed between the two `versions`.
pub(crate) fn merge_mode(old: &Path, new: &Path, versions: [Metadata; 2]) {
    let [before, after] = versions.map(|it| it.mode.unwrap_or(ORDINARY));
    let changed = before ^ after;
    combine_modes(old, new, |old, new| {
        let merged = old & !changed | new & changed;
        // A user who may not read the file gets no other access either.
        let readers = merged & 0o444;
        merged & (readers | readers >> 1 | readers >> 2)
    });
}

/// Makes the file `new` no more accessible to other users than the file `old` whose name it takes.
pub(crate) fn keep_restrictions(old: &Path, new: &Path) {
    combine_modes(old, new, |old, new| {
        new & (0o700 | old | (old & 0o044) >> 2)
    });
}

/// Sets the mode of `new` from the modes of `old` and `new`, if both are regular files.
fn combine_modes(old: &Path, new: &Path, combine: impl Fn(u32, u32) -> u32) {
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        let mode = |path: &Path| {
            let found = path.symlink_metadata().ok().filter(|it| it.is_file())?;
            Some(found.permissions().mode() & PERMISSIONS)
        };
        if let Some((old, current)) = mode(old).zip(mode(new)) {
            let wanted = combine(old, current) | 0o400;
            if wanted != current {
                // Errors are ignored: the file system may have no modes.
                let _ = std::fs::set_permissions(new, PermissionsExt::from_mode(wanted));
            }
        }
    }
    #[cfg(not(unix))]
    let _ = (old, new, combine);
}

/// Masks the author's `mode` with the user's umask, inferred from the new file's mode `current`;
/// read permission also allows execution. The owner can always read, because the file is served to
/// peers.
#[cfg(unix)]
fn permitted(mode: u32, current: u32) -> u32 {
    let allowed = current & 0o666 | (current & 0o444) >> 2;
    mode & allowed & PERMISSIONS | 0o400
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn execute_bits_follow_the_umask_and_setuid_is_dropped() {
        assert_eq!(permitted(0o755, 0o644), 0o755);
        assert_eq!(permitted(0o755, 0o600), 0o700);
        assert_eq!(permitted(0o6777, 0o644), 0o755);
        assert_eq!(permitted(0o640, 0o644), 0o640);
        assert_eq!(permitted(0, 0o644), 0o400);
    }
}
