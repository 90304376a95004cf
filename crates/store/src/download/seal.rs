//! What a file must look like from the moment when it was complete.
//!
//! Every claim about a file, in the index or in memory, is only as good as the file is unchanged.
//! One rule covers edits, cuts, moves and deletions: a file that does not look as it did when its
//! last byte was in place is in doubt, and what is in doubt is read and hashed again.

use std::fs::Metadata as Found;
use std::path::Path;

use crate::Stamp;
use crate::access::Access;

/// Size, times, owner and mode of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seal {
    pub(super) stamp: Stamp,
    pub(super) access: Option<Access>,
    /// When anything about it last changed: programs can set the time of modification back, but
    /// not this one.
    changed: (i64, i64),
}

impl Seal {
    pub(crate) fn of(found: &Found) -> Self {
        #[cfg(unix)]
        let changed = {
            use std::os::unix::fs::MetadataExt;
            (found.ctime(), found.ctime_nsec())
        };
        #[cfg(not(unix))]
        let changed = (0, 0);
        Self {
            stamp: Stamp::of(found),
            access: Access::of(found),
            changed,
        }
    }

    /// Returns a short form of the size and times, to be stored.
    pub(crate) fn digest(&self) -> [u8; 16] {
        let (Stamp { size, modified }, (seconds, nanoseconds)) = (self.stamp, self.changed);
        let numbers = [size.into(), modified, seconds.into(), nanoseconds.into()];
        let hash = blake3::hash(numbers.map(i128::to_le_bytes).as_flattened());
        std::array::from_fn(|at| hash.as_bytes()[at])
    }

    /// Whether the file at `path` still looks like this.
    pub(crate) fn holds(&self, path: &Path) -> bool {
        path.symlink_metadata()
            .is_ok_and(|found| found.is_file() && Self::of(&found) == *self)
    }
}

/// Whether only we write to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Alone {
    /// It is written in one piece, or not at all.
    Sure,
    /// The watch with this number will tell.
    Watched(i32),
    Unknown,
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::fs::File;
    use std::os::unix::fs::PermissionsExt;
    use std::time::SystemTime;

    #[test]
    fn whatever_happens_to_a_file_breaks_its_seal() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        std::fs::write(&path, "bytes").unwrap();
        let seal = || Seal::of(&path.symlink_metadata().unwrap());
        let before = seal();
        assert!(before.holds(&path));
        let long_ago = SystemTime::UNIX_EPOCH;
        File::options()
            .write(true)
            .open(&path)
            .and_then(|file| file.set_modified(long_ago))
            .unwrap();
        assert!(!before.holds(&path));
        let before = seal();
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).unwrap();
        assert!(before.stamp == seal().stamp && !before.holds(&path));
        std::fs::remove_file(&path).unwrap();
        assert!(!before.holds(&path));
    }
}
