//! Errors in writing or reading a run.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use peerglass_trace::RunHeader;
use thiserror::Error;

use crate::layout::{OPERATIONS, RECORDS, is_table};

/// An error opening a directory to write or read a run.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The directory or a file in it cannot be read or written.
    #[error("{path} cannot be read or written: check that it exists, its permissions and the disk")]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// This directory holds data that would be lost, or this table in it is not of its run.
    #[error("{0} {why}", why = why_occupied(.0))]
    Occupied(PathBuf),
    /// The directory does not hold a run.
    #[error(
        "{0} is not a run, because its run.json is missing or damaged: give a directory that a run \
         was recorded into"
    )]
    NotARun(PathBuf),
    /// The run has another schema version.
    #[error(
        "the run in {path} is of schema {found}, this version reads schema {}: read it with the \
         version that wrote it",
        RunHeader::SCHEMA
    )]
    Schema {
        /// The run's directory.
        path: PathBuf,
        /// The schema of the run.
        found: u32,
    },
    /// A record file is damaged.
    #[error(
        "{path} is damaged ({why}): copy the run again, or move this file away to read the others"
    )]
    Damaged {
        /// The damaged file.
        path: PathBuf,
        /// A description of the damage.
        why: String,
    },
}

impl OpenError {
    /// Returns a function for `map_err` that attributes an I/O error to `path`.
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::Io {
            path: path.to_owned(),
            source,
        }
    }
}

fn why_occupied(path: &Path) -> &'static str {
    let is_in = |folder| path.parent().is_some_and(|it| it.ends_with(folder));
    if is_table(path) && (is_in(RECORDS) || is_in(OPERATIONS)) {
        return "is not a table of the earlier run, or is damaged, and would be read as a part of \
                the new run: move it out of its folder, or choose another directory";
    }
    "holds files that are not of a run, or a run of the other kind (a real node's, which cannot be \
     reproduced, or a simulated one): choose an empty directory, or one with a run of the same kind"
}

/// An error reading records.
#[derive(Debug, Error)]
pub struct ReadError {
    /// The affected file. Empty if the records are computed instead of stored.
    pub path: PathBuf,
    /// A description of the failure.
    pub why: String,
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, why } = self;
        if path.as_os_str().is_empty() {
            return f.write_str(why);
        }
        write!(
            f,
            "{} cannot be read ({why}): check the disk, copy the run again, or move this file away \
             to read the others",
            path.display()
        )
    }
}
