//! Temporary files for piped content.
//!
//! A CID is known only after all input is read, and only verified bytes may be output. So piped
//! content is buffered in a temporary file (in `TMPDIR`).
//!
//! Piped input is often a secret, and must not outlive the command. A store copies small files into
//! its index, so `share -` gets a temporary store too.

use std::io::Read;
use std::path::{Path, PathBuf};

use peerglass_store::disk::Root;
use peerglass_store::{DiskStore, StorageError};

use crate::error::{Code, Error, While};
use crate::scratch::{Scratch, is_scratch};

/// The file name of piped input, which receivers see too.
pub const PIPED: &str = "piped";

/// The maximum size of a text in bytes.
pub(crate) const MAX_TEXT: u64 = 1 << 20;

/// The directory prefix that released versions used for piped input. They did not lock the
/// directory, so a leftover is recognized only by its share in a store.
const RELEASED_PREFIX: &str = "peerglass-piped-";

/// Removes the shares of piped input, which must not outlive their command.
pub fn forget_piped(store: &DiskStore) -> Result<(), StorageError> {
    let is_leftover = |root: &Root| {
        let directory = root.path.parent().unwrap_or(Path::new(""));
        let name = directory.file_name().unwrap_or_default().to_string_lossy();
        root.path.ends_with(PIPED) && (is_scratch(directory) || name.starts_with(RELEASED_PREFIX))
    };
    let leftovers = store.unshare_if(is_leftover)?;
    for root in &leftovers {
        // It may be gone already, or on a disk that was removed.
        let _ = root.path.parent().map(std::fs::remove_dir_all);
    }
    if !leftovers.is_empty() {
        store.collect()?;
    }
    Ok(())
}

/// Reads a text, up to the maximum size.
pub fn read_text(from: impl Read) -> Result<String, Error> {
    let doing = || "read the text".to_owned();
    let mut bytes = Vec::new();
    let read = from.take(MAX_TEXT + 1).read_to_end(&mut bytes);
    if read.while_doing(doing)? as u64 > MAX_TEXT {
        return Err(text_too_long());
    }
    let why = "it is not valid UTF-8: convert it, or transfer it as a file";
    String::from_utf8(bytes).map_err(|_| Error::new(Code::Usage, doing(), why))
}

pub(crate) fn text_too_long() -> Error {
    let why = "it is longer than 1 MiB: transfer it as a file";
    Error::new(Code::Usage, "read the text", why)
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
        let directory =
            directory.while_doing(|| "create temporary storage for piped data".to_owned())?;
        let path = directory.path().join(PIPED);
        Ok(Self { directory, path })
    }

    /// Creates a file with `text`.
    pub fn with_text(text: &str) -> Result<Self, Error> {
        if text.len() as u64 > MAX_TEXT {
            return Err(text_too_long());
        }
        let piped = Self::new()?;
        std::fs::write(&piped.path, text).while_doing(|| "buffer the text".to_owned())?;
        Ok(piped)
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
