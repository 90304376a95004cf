//! Why a run cannot be written or read.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use peerglass_trace::RunHeader;
use thiserror::Error;

/// Why a directory cannot take a run, or is none.
#[derive(Debug, Error)]
pub enum OpenError {
    /// It cannot be read or written.
    #[error("{path} cannot be read or written: check that it exists, its permissions and the disk")]
    Io {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// It holds something that would be lost.
    #[error(
        "{0} holds files that are not of a run, or a run of the other kind (a real node's, which \
         cannot be reproduced, or a simulated one): choose an empty directory, or one with a run \
         of the same kind"
    )]
    Occupied(PathBuf),
    /// It is no run.
    #[error(
        "{0} is not a run, because its run.json is missing or damaged: give a directory that a run \
         was recorded into"
    )]
    NotARun(PathBuf),
    /// It is of another schema.
    #[error(
        "the run in {path} is of schema {found}, this version reads schema {}: read it with the \
         version that wrote it",
        RunHeader::SCHEMA
    )]
    Schema {
        /// Which.
        path: PathBuf,
        /// The schema of the run.
        found: u32,
    },
    /// A record file is damaged.
    #[error(
        "{path} is damaged ({why}): copy the run again, or move this file away to read the others"
    )]
    Damaged {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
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

/// Why records cannot be read.
#[derive(Debug, Error)]
pub struct ReadError {
    /// Which file. Empty if the records are computed instead of stored.
    pub path: PathBuf,
    /// What is wrong with it.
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
