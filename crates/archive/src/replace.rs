//! Removes the run that a new one replaces, and no other file.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::error::OpenError;
use crate::layout::{OPERATIONS, RECORDS, final_path, list, number, temporary_path};
use crate::manifest::Manifest;
use crate::{footer, index, schema};

/// The tables in a run's folders that are in the way of a new run.
#[derive(Default)]
struct Tables {
    /// Those that the run has written, with their numbers, in ascending order.
    own: Vec<(u32, PathBuf)>,
    foreign: Vec<PathBuf>,
}

impl Tables {
    /// A name alone does not make a table the run's, and neither does its content: a user's
    /// `20240115.parquet` may be a copy of one. So its number must also lie in the run's sequence.
    fn in_dir(dir: &Path) -> Self {
        // A missing folder is created later, and that step reports any other error.
        let [records, operations] =
            [RECORDS, OPERATIONS].map(|it| list(&dir.join(it)).unwrap_or_default());
        // Only its files tell how far a killed or damaged run came.
        let count = finished_length(dir).unwrap_or(records.len().max(operations.len()));
        let mut tables = Self::default();
        for (folder, paths) in [(RECORDS, records), (OPERATIONS, operations)] {
            for path in paths {
                match number(&path).filter(|it| path == final_path(dir, folder, *it)) {
                    Some(number) if (number as usize) < count && has_our_content(&path) => {
                        tables.own.push((number, path));
                    }
                    // Readers open operations by number, so another name does no harm there.
                    None if folder == OPERATIONS => {}
                    _ => tables.foreign.push(path),
                }
            }
        }
        tables.own.sort();
        tables
    }
}

/// Returns the number of tables that hold the records of a finished run, if their rows add up.
fn finished_length(dir: &Path) -> Option<usize> {
    let mut left = Manifest::read(dir).ok()??.rest.records?;
    let mut length = 0;
    while left > 0 {
        left = left.checked_sub(footer::rows(&final_path(dir, RECORDS, length))?)?;
        length += 1;
    }
    Some(length as usize)
}

/// Returns whether a table has a run's header, or is empty, as a power cut may leave it.
fn has_our_content(table: &Path) -> bool {
    let is_empty = fs::metadata(table).is_ok_and(|it| it.is_file() && it.len() == 0);
    is_empty || footer::metadata(table, schema::RUN).is_some()
}

/// Fails if a folder of the run in `dir` holds a foreign table, which readers of a new run would
/// take for one of its files.
pub(crate) fn check_replaceable(dir: &Path) -> Result<(), OpenError> {
    match Tables::in_dir(dir).foreign.pop() {
        Some(foreign) => Err(OpenError::Occupied(foreign)),
        None => Ok(()),
    }
}

/// Removes the records of the run in `dir`. The last go first, so that an error leaves no gap.
pub(crate) fn remove_records(dir: &Path) -> io::Result<()> {
    let own = Tables::in_dir(dir).own;
    (own.iter().rev()).try_for_each(|(_, table)| fs::remove_file(table))?;
    // An interrupted run was writing the file after its last one. What cannot be removed here is
    // harmless: an unfinished table is never read, and an index will not match the new records.
    for number in 0..=own.last().map_or(0, |(last, _)| last + 1) {
        let _ = fs::remove_file(temporary_path(dir, RECORDS, number));
        let _ = fs::remove_file(temporary_path(dir, OPERATIONS, number));
        let _ = fs::remove_file(index::path(dir, number));
    }
    let _ = fs::remove_dir(dir.join(index::FOLDER));
    Ok(())
}
