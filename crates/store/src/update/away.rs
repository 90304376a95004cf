//! The record of a copy that is *away*, as on an unplugged disk, while its path gets a download.
//!
//! It is set aside under the copy's identity. With the record of its successor, a copy that returns
//! would count the versions that it has missed as the user's edits.

use std::cmp::Reverse;
use std::fs;
use std::path::{Path, PathBuf};

use super::record::Record;
use super::records::Records;
use crate::displace::Bin;
use crate::platform::lasting_identity;

const EXTENSION: &str = "away";
/// The maximum number of such records. Most are of copies that were deleted.
const MAX_RECORDS: usize = 16;

impl Records {
    /// Returns `record` for what is at its destination now, and sets it aside if that is another
    /// folder, or nothing.
    pub(super) fn hand_over(&self, mut record: Record) -> Record {
        let path = &record.destination;
        if record.identity.is_some() && record.identity != lasting_identity(path) {
            record.is_succeeded = record.root.is_some_and(|it| !record.is_of(&it));
            // An editor saves a single file as a new one.
            if record.is_succeeded || path.is_dir() {
                self.set_aside(&record);
                record.identity = None;
                record.mounts.clear();
            }
        }
        record
    }

    /// Saves `record` for the return of its copy, if possible.
    fn set_aside(&self, record: &Record) {
        let Some(identity) = &record.identity else {
            return;
        };
        let _ = record.save_at(&self.aside(identity), None);
        let mut all = Vec::from_iter(self.headers().into_iter().map(|it| it.file));
        all.retain(|it| is_set_aside(it));
        all.sort_by_cached_key(|it| Reverse(it.metadata().and_then(|it| it.modified()).ok()));
        for file in all.iter().skip(MAX_RECORDS) {
            let _ = fs::remove_file(file);
        }
    }

    /// Returns whether a `record` that was set aside describes the files at `out` no worse than the
    /// present one. FAT gives a copy another identity at each mount, and sometimes an earlier one.
    pub(super) fn fits(&self, record: &Record, out: &Path) -> bool {
        record.unchanged_files(out).count() >= self.load(out).unchanged_files(out).count()
    }

    /// Makes a `record` that was set aside that of `out`. No bin moves, because the one at the old
    /// path may be the successor's.
    pub(super) fn bring_back(&self, record: Record, out: &Path) {
        // If both copies have had the same bin, the later changes were not made to this one.
        if Bin::of(out).close_after(record.saved_at()).is_ok() {
            self.set_aside(&self.load(out));
            self.refile(record, out);
        }
    }

    /// Returns the file in which the record of the copy with this `identity` is set aside.
    pub(super) fn aside(&self, identity: &[u8]) -> PathBuf {
        self.file_for(identity).with_extension(EXTENSION)
    }
}

pub(super) fn is_set_aside(file: &Path) -> bool {
    file.extension().is_some_and(|it| it == EXTENSION)
}
