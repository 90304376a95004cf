//! Deletes old files from a bin, but only those that a sender has delivered.
//!
//! Each file is hashed just before it is deleted, and must match what the record had at its path.
//! Anything else may be the user's work, and stays until the user empties the bin.

use std::fs;
use std::time::{Duration, SystemTime};

use super::record::Record;
use super::scan::matches_entry;
use crate::displace::{Bin, JOURNAL, Journal, Step, remove_empty};

/// The time for which an operation can be undone.
const MAX_AGE: Duration = Duration::from_secs(30 * 86_400);
/// The maximum size of the files of all operations before the last that has any, in bytes.
const MAX_BYTES: u64 = 1 << 30;
/// The maximum number of operations that can be undone.
const MAX_OPERATIONS: usize = 100;

/// Expires the operations that are too old at the time `now`, or beyond the limits. What cannot be
/// deleted stays.
pub fn expire(bin: &Bin, now: SystemTime) {
    let operations = bin.operations().into_iter();
    let journals = operations.filter_map(|(_, directory)| Journal::read(directory).ok());
    let mut later = 0;
    let (mut bytes, mut is_earlier) = (0, false);
    for journal in journals {
        let written = journal.modified();
        let age = written.ok().and_then(|it| now.duration_since(it).ok());
        let mut binned = journal.steps.iter().filter_map(Step::binned).peekable();
        let has_binned = binned.peek().is_some() && journal.can_be_undone();
        if is_earlier {
            let found =
                binned.flat_map(|(_, slot)| journal.directory.join(slot).symlink_metadata());
            bytes += found.map(|it| it.len()).sum::<u64>();
        }
        if age > Some(MAX_AGE) || bytes > MAX_BYTES || later >= MAX_OPERATIONS {
            delete_delivered(&journal);
        }
        is_earlier |= has_binned;
        later += usize::from(journal.can_be_undone());
    }
    bin.remove_empty_rescues();
    bin.remove_if_empty();
}

fn delete_delivered(journal: &Journal) {
    // The journal goes first, because half an operation must not be undone.
    if fs::remove_file(journal.directory.join(JOURNAL)).is_err() {
        return;
    }
    let bases = Record::bases(journal);
    for (subpath, slot) in journal.steps.iter().filter_map(Step::binned) {
        let is_original = bases.iter().any(|it| it.originals.contains(subpath));
        let mut delivered = bases.iter().flat_map(|it| it.versions(subpath));
        if let Some(path) = journal.find(slot).filter(|_| !is_original)
            && delivered.any(|entry| matches_entry(&path, entry).unwrap_or(false))
        {
            let _ = fs::remove_file(path);
        }
    }
    remove_empty(&journal.directory);
}
