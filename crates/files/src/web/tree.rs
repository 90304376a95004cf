//! The shares of a link as one tree, whose names are safe in a URL and a header.

use std::collections::BTreeSet;

use bytes::Bytes;
use peerglass_store::cid::RAW;
use peerglass_store::export::{self, ExportError, Stat};
use peerglass_store::{BlockSource, Cid, DiskStore, Local, ReadError};

use super::names::{first_free, sanitized};

/// The name of the root if there are several shares, or one file.
const VIRTUAL_ROOT_NAME: &str = "files";

/// The blocks of a store, as other peers get them.
pub(super) struct Blocks(pub(super) DiskStore);

impl BlockSource for Blocks {
    fn local(&self, cid: &Cid) -> Option<Local> {
        self.0.local(cid)
    }

    fn read(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        self.0.read_for_others(cid)
    }
}

/// An entry of a folder.
pub(super) struct Entry {
    /// The name, unique within the folder.
    pub(super) name: String,
    pub(super) cid: Cid,
    /// The size in bytes; exact only for a file of one block.
    size: u64,
}

/// The file or folder at a path.
pub(super) enum Found {
    /// A file, and its size in bytes.
    File(Entry, u64),
    Folder(Folder),
}

pub(super) struct Folder {
    pub(super) name: String,
    pub(super) entries: Vec<Entry>,
    /// Whether it only lists the shares.
    pub(super) is_virtual: bool,
}

impl Blocks {
    /// Follows `path` from the root of these shares. Symbolic links are not followed.
    pub(super) fn find(
        &self,
        shares: Vec<(String, Cid, u64)>,
        path: &[String],
    ) -> Result<Option<Found>, ExportError> {
        let mut entries = distinct(shares.into_iter());
        let mut found = match &entries[..] {
            [only] if matches!(self.stat(only)?, Stat::Directory(_)) => {
                self.open(entries.remove(0))?
            }
            _ => Some(Found::Folder(Folder {
                name: VIRTUAL_ROOT_NAME.to_owned(),
                entries,
                is_virtual: true,
            })),
        };
        for name in path {
            let Some(Found::Folder(folder)) = found else {
                return Ok(None);
            };
            found = match folder.entries.into_iter().find(|it| it.name == *name) {
                Some(entry) => self.open(entry)?,
                None => None,
            };
        }
        Ok(found)
    }

    /// Opens `entry`, or returns `None` for a symbolic link.
    pub(super) fn open(&self, entry: Entry) -> Result<Option<Found>, ExportError> {
        Ok(match self.stat(&entry)? {
            Stat::File(size) => Some(Found::File(entry, size)),
            Stat::Symlink(_) => None,
            Stat::Directory(_) => {
                let entries = export::list(self, &entry.cid)?.into_iter();
                let text = |name: &[u8]| String::from_utf8_lossy(name).into_owned();
                Some(Found::Folder(Folder {
                    name: entry.name,
                    entries: distinct(entries.map(|it| (text(&it.name), it.cid, it.size))),
                    is_virtual: false,
                }))
            }
        })
    }

    /// Returns the type and size of `entry`, without reading a file of one block.
    pub(super) fn stat(&self, entry: &Entry) -> Result<Stat, ExportError> {
        match entry.cid.codec() {
            RAW => Ok(Stat::File(entry.size)),
            _ => export::stat(self, &entry.cid),
        }
    }
}

/// [Sanitizes](sanitized) the names, and appends a number to duplicates.
fn distinct(entries: impl Iterator<Item = (String, Cid, u64)>) -> Vec<Entry> {
    let mut taken = BTreeSet::new();
    let entry = |(name, cid, size): (String, Cid, u64)| {
        let name = first_free(&sanitized(&name), |it| taken.insert(it.clone()));
        Entry { name, cid, size }
    };
    entries.map(entry).collect()
}
