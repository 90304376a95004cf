//! Flat files: larger blocks, one file each, in 256 directories by the first byte of the digest.
//!
//! A block is written under a temporary name, flushed, and renamed; only then is it added to the
//! index. A kill in between leaves an orphaned file, which is removed when the store is next opened
//! (temporary files) or garbage-collected (renamed files).

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::IoContext;
use crate::own::LOST;
use crate::platform::{rename, sync_data, sync_directory};
use crate::{Block, Cid, StorageError, private};

/// Returns the directory to which the store in `dir` moved unindexed blocks, if it still exists.
#[must_use]
pub fn lost_blocks(dir: &Path) -> Option<PathBuf> {
    let mut entries = fs::read_dir(dir).ok()?.flatten();
    let is_lost = |entry: &fs::DirEntry| {
        let name = entry.file_name();
        name.to_str().is_some_and(|name| name.starts_with(LOST))
    };
    entries.find(is_lost).map(|entry| entry.path())
}

/// Moves unindexed blocks out of reach of garbage collection: see [`lost_blocks`].
pub(super) fn set_aside(dir: &Path) -> Result<(), StorageError> {
    let blocks = dir.join("blocks");
    let is_empty = |path: &Path| fs::read_dir(path).is_ok_and(|mut all| all.next().is_none());
    let subdirectories = fs::read_dir(&blocks).into_iter().flatten().flatten();
    if subdirectories
        .map(|entry| entry.path())
        .all(|path| is_empty(&path))
    {
        return Ok(());
    }
    let names = (1..).map(|number| dir.join(format!("{LOST}{number}")));
    if let Some(free) = names.into_iter().find(|path| !path.exists()) {
        rename(&blocks, &free).doing("keep", &blocks)?;
    }
    Ok(())
}

#[derive(Debug)]
pub(super) struct Flat {
    blocks: PathBuf,
    /// The directory in which a block is written before it is renamed into `blocks`.
    unfinished: PathBuf,
    /// The number that names the next file in `unfinished`.
    next: AtomicU64,
}

impl Flat {
    /// Prepares the directories below `dir` and removes what a killed process left unfinished.
    pub(super) fn open(dir: &Path) -> Result<Self, StorageError> {
        let blocks = dir.join("blocks");
        let unfinished = dir.join("unfinished");
        for path in [&blocks, &unfinished] {
            private::directory(path).doing("create", path)?;
        }
        for entry in fs::read_dir(&unfinished)
            .doing("list", &unfinished)?
            .flatten()
        {
            fs::remove_file(entry.path()).doing("remove", &entry.path())?;
        }
        Ok(Self {
            blocks,
            unfinished,
            next: AtomicU64::new(0),
        })
    }

    pub(super) fn path(&self, cid: &Cid) -> PathBuf {
        let first = cid.hash().digest().first().copied().unwrap_or(0);
        self.blocks
            .join(format!("{first:02x}"))
            .join(cid.to_string())
    }

    /// Writes a block durably, except for its directory entry: see [`Flat::sync`].
    pub(super) fn write(&self, block: &Block) -> Result<(), StorageError> {
        let unfinished = self
            .unfinished
            .join(self.next.fetch_add(1, Ordering::Relaxed).to_string());
        let written = self.write_as(block, &unfinished);
        if written.is_err() {
            // The first error is the one to report.
            let _ = fs::remove_file(&unfinished);
        }
        written
    }

    fn write_as(&self, block: &Block, unfinished: &Path) -> Result<(), StorageError> {
        let created = private::open(unfinished, File::options().write(true).create_new(true));
        let mut file = created.doing("create", unfinished)?;
        file.write_all(block.data()).doing("write", unfinished)?;
        sync_data(&file).doing("flush", unfinished)?;
        let path = self.path(block.cid());
        match rename(unfinished, &path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let parent = path.parent().unwrap_or(&self.blocks);
                private::directory(parent).doing("create", parent)?;
                sync_directory(&self.blocks).doing("flush", &self.blocks)?;
                rename(unfinished, &path).doing("create", &path)
            }
            other => other.doing("create", &path),
        }
    }

    /// Makes the names of written blocks durable.
    pub(super) fn sync<'a>(&self, cids: impl Iterator<Item = &'a Cid>) -> Result<(), StorageError> {
        let mut parents: Vec<PathBuf> = cids
            .filter_map(|cid| self.path(cid).parent().map(Path::to_owned))
            .collect();
        parents.sort_unstable();
        parents.dedup();
        parents
            .iter()
            .try_for_each(|parent| sync_directory(parent).doing("flush", parent))
    }

    /// Removes the block files that `keep` rejects, and returns the number of bytes freed.
    pub(super) fn sweep(&self, keep: impl Fn(&str) -> bool) -> Result<u64, StorageError> {
        let mut freed = 0;
        for directory in fs::read_dir(&self.blocks)
            .doing("list", &self.blocks)?
            .flatten()
        {
            for entry in fs::read_dir(directory.path())
                .doing("list", &directory.path())?
                .flatten()
            {
                if !entry.file_name().to_str().is_some_and(&keep) {
                    freed += entry.metadata().map_or(0, |metadata| metadata.len());
                    fs::remove_file(entry.path()).doing("remove", &entry.path())?;
                }
            }
        }
        Ok(freed)
    }
}
