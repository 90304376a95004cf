//! `-` in the place of a file: what another program pipes in, and what one is to get.
//!
//! A share is named by all of its content, and an output is given only what was verified. So it lies in
//! a file of its own in between, in the system's place for such files (`TMPDIR`).
//!
//! Piped input is often a secret, and must not outlive the command. A store copies small files into
//! its index, so `share -` gets a temporary store too.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use peerglass_store::disk::Root;
use peerglass_store::{DiskStore, StorageError, make_directory};

use crate::failure::{Code, Failure, While};
use crate::running::{Home, when_interrupted};
use crate::scratch::{self, Scratch, is_scratch};

/// What it is called, as others see it too.
pub(crate) const NAME: &str = "piped";

/// What released versions called its directory. They did not lock it, so only a store can tell that
/// it is a leftover.
const RELEASED_PREFIX: &str = "peerglass-piped-";

/// Creates the directory for the store of a `share` that shares only piped input.
pub(crate) fn temporary_store(home: &Home) -> Result<Scratch, Failure> {
    let parent = home.piped();
    let made = make_directory(&parent).and_then(|()| Scratch::new(&parent));
    made.while_doing(|| "make a store for what is piped".to_owned())
}

/// Removes the piped input and the temporary stores of commands that have died.
pub(crate) fn remove_leftovers(home: &Home) {
    scratch::sweep(&std::env::temp_dir());
    scratch::sweep(&home.piped());
}

/// Forgets what was piped to a `share` with this store: it was to be shared no longer than that
/// ran.
pub(crate) fn forget_leftovers(store: &DiskStore) -> Result<(), StorageError> {
    let is_left = |root: &Root| {
        let directory = root.path.parent().unwrap_or(Path::new(""));
        let name = directory.file_name().unwrap_or_default().to_string_lossy();
        root.path.ends_with(NAME) && (is_scratch(directory) || name.starts_with(RELEASED_PREFIX))
    };
    let left = store.unshare_if(is_left)?;
    for root in &left {
        // It may be gone already, or on a disk that is.
        let _ = root.path.parent().map(std::fs::remove_dir_all);
    }
    if !left.is_empty() {
        store.collect()?;
    }
    Ok(())
}

/// Whether standard input or output is meant.
pub(crate) fn is_meant(path: &Path) -> bool {
    path == Path::new("-")
}

/// A file that is gone when this is.
#[derive(Debug)]
pub(crate) struct Piped {
    directory: Scratch,
    path: PathBuf,
}

impl Piped {
    /// A name that is not taken.
    pub(crate) fn new() -> Result<Self, Failure> {
        let directory = Scratch::new(&std::env::temp_dir());
        let directory = directory.while_doing(|| "make a place for what is piped".to_owned())?;
        let path = directory.path().join(NAME);
        Ok(Self { directory, path })
    }

    /// The same, gone also when somebody presses Ctrl-C, which ends the program. For commands that have
    /// no runtime.
    pub(crate) fn until_interrupted() -> Result<Self, Failure> {
        let piped = Self::new()?;
        let directory = piped.directory().to_owned();
        when_interrupted(move || {
            let _ = std::fs::remove_dir_all(directory);
            std::process::exit(Code::Interrupted as i32);
        });
        Ok(piped)
    }

    /// Where it is.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The directory that has nothing else in it.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Writes all of standard input there. It blocks.
    pub(crate) fn fill(path: &Path) -> Result<(), Failure> {
        let doing = || "read what is piped in".to_owned();
        let mut file = File::create(path).while_doing(doing)?;
        io::copy(&mut io::stdin().lock(), &mut file).while_doing(doing)?;
        Ok(())
    }

    /// Writes what is there to standard output.
    pub(crate) fn print(&self) -> Result<(), Failure> {
        let doing = || "write to standard output".to_owned();
        if self.path.is_dir() {
            let why = "it is a folder: name a place for it with -o";
            return Err(Failure::new(Code::Usage, doing(), why));
        }
        let mut file = File::open(&self.path).while_doing(doing)?;
        let mut out = io::stdout().lock();
        // Unlike a list that somebody has read enough of, this is wanted whole.
        let written = io::copy(&mut file, &mut out).and_then(|_| out.flush());
        written.while_doing(doing)
    }
}
