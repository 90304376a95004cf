//! Temporary files for piped content.
//!
//! A CID covers all of the content, and an output only gets verified bytes. So piped content is kept
//! in a temporary file (in `TMPDIR`) in between.
//!
//! Piped input is often a secret, and must not outlive the command. A store copies small files into
//! its index, so `share -` gets a temporary store too.

use std::path::{Path, PathBuf};

use peerglass_store::disk::Root;
use peerglass_store::{DiskStore, StorageError, make_directory};

use crate::data_dir::DataDir;
use crate::error::{Error, While};
use crate::scratch::{Scratch, is_scratch, sweep};

/// The file name of piped input, which receivers see too.
pub const PIPED: &str = "piped";

/// What released versions called its directory. They did not lock it, so only a store can tell that
/// it is a leftover.
const RELEASED_PREFIX: &str = "peerglass-piped-";

/// Creates the directory for the store of a `share` that shares only piped input.
pub fn temporary_store(dir: &DataDir) -> Result<Scratch, Error> {
    let parent = dir.piped();
    let made = make_directory(&parent).and_then(|()| Scratch::new(&parent));
    made.while_doing(|| "make a store for what is piped".to_owned())
}

/// Removes the piped input and the temporary stores of commands that have died.
pub(crate) fn remove_leftovers(dir: &DataDir) {
    sweep(&std::env::temp_dir());
    sweep(&dir.piped());
}

/// Removes the shares of piped input, which must not outlive their command.
pub fn forget_piped(store: &DiskStore) -> Result<(), StorageError> {
    let is_left = |root: &Root| {
        let directory = root.path.parent().unwrap_or(Path::new(""));
        let name = directory.file_name().unwrap_or_default().to_string_lossy();
        root.path.ends_with(PIPED) && (is_scratch(directory) || name.starts_with(RELEASED_PREFIX))
    };
    let left = store.unshare_if(is_left)?;
    for root in &left {
        // It may be gone already, or on a disk that was removed.
        let _ = root.path.parent().map(std::fs::remove_dir_all);
    }
    if !left.is_empty() {
        store.collect()?;
    }
    Ok(())
}

/// A temporary path, removed when this is dropped.
#[derive(Debug)]
pub struct Piped {
    directory: Scratch,
    path: PathBuf,
}

impl Piped {
    /// Reserves a path in a new private directory.
    pub fn new() -> Result<Self, Error> {
        let directory = Scratch::new(&std::env::temp_dir());
        let directory = directory.while_doing(|| "make a place for what is piped".to_owned())?;
        let path = directory.path().join(PIPED);
        Ok(Self { directory, path })
    }

    /// Returns the path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the directory, which contains nothing else.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }
}
