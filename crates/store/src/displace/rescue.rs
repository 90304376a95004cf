//! Saves what a user may have written into an unfinished download.
//!
//! These files were never in the copy, and a half-written one cannot be told from an edit. They
//! therefore belong to no operation: no undo puts them into the copy, and they never expire.

use std::io;
use std::path::{Path, PathBuf};

use super::{Bin, Displaced, Mark, remove_empty};
use crate::paths::{exists, is_directory, leaves, make_parents};

/// The start of the name of a rescue's directory, which ends in a number.
pub(super) const RESCUE: &str = "part-";

/// The files that one download saves from its `.part`.
#[derive(Debug)]
pub(crate) struct Rescue {
    bin: Bin,
    directory: Option<PathBuf>,
}

impl Rescue {
    pub(crate) fn new(bin: Bin) -> Self {
        let directory = None;
        Self { bin, directory }
    }

    /// Returns an unused place in the bin for the file at `subpath` below the `.part`.
    pub(crate) fn slot(&mut self, subpath: &Path) -> io::Result<PathBuf> {
        loop {
            // A new directory is needed for a path that is saved again, or if the user has taken
            // the files and the empty directory has expired.
            if let Some(directory) = &self.directory
                && is_directory(directory)
                && make_parents(directory, subpath)?
                && !exists(&directory.join(subpath))?
            {
                return Ok(directory.join(subpath));
            }
            self.directory = Some(self.bin.add_directory(RESCUE)?);
        }
    }
}

impl Bin {
    /// Removes the directories that a failed rescue, or a user who has taken the files, left empty.
    pub(crate) fn remove_empty_rescues(&self) {
        for (_, directory) in self.numbered(RESCUE) {
            remove_empty(&directory);
        }
    }

    /// Returns the files that were saved from unfinished downloads after `mark`, newest first.
    pub fn rescued_since(&self, mark: Mark) -> impl Iterator<Item = Displaced> + use<> {
        let all = self.numbered(RESCUE).into_iter();
        let later = all.take_while(move |(number, _)| *number > mark.rescue);
        later.filter_map(|(_, directory)| {
            let files = leaves(&directory).ok()?;
            let paths = files.iter().flat_map(|(it, _)| it.strip_prefix(&directory));
            let mut paths = Vec::from_iter(paths.map(Path::to_owned));
            paths.sort();
            (!paths.is_empty()).then_some(Displaced { directory, paths })
        })
    }
}
