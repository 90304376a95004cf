//! The stores of other processes, under the same data directory.
//!
//! Only one process at a time can open the index. A process that shares a file meanwhile gets its
//! own store in `share/`. The next process to open the index *adopts* the shares recorded there: it
//! copies them into its own index, so none is lost.
//!
//! Each fetch has its own store in `get/` until it completes. That identifies its partial output,
//! so that it is not shared as if it were complete.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::index::{Location, Op};
use super::record::{Root, RootKind};
use super::{DiskStore, OpenError};
use crate::hash::Block;
use crate::{BlockSource, Cid, StorageError, own};

/// The directory with one store per sharing process.
const SHARING: &str = "share";
/// The directory with one store per fetch.
const FETCHING: &str = "get";
/// Number of blocks adopted per commit.
const BATCH: usize = 256;

impl DiskStore {
    /// Adopts the shares of all unused stores in `share/`, and removes those stores.
    pub(super) fn adopt_all(&self) -> Result<(), OpenError> {
        for other in stores_in(&self.dir().join(SHARING)) {
            self.adopt(&other)?;
            let directory = other.dir().to_owned();
            drop(other);
            // If removal fails, the store is adopted again, which is idempotent.
            let _ = fs::remove_dir_all(directory);
        }
        Ok(())
    }

    /// Returns the destinations of unfinished downloads: those recorded here, and those in the
    /// stores of fetches that are not running.
    pub(super) fn unfinished(&self) -> Result<Vec<PathBuf>, StorageError> {
        let parent = self
            .dir()
            .parent()
            .filter(|up| up.file_name() == Some(SHARING.as_ref()))
            .and_then(Path::parent);
        let mut roots = self.roots()?;
        for other in stores_in(&parent.unwrap_or(self.dir()).join(FETCHING)) {
            roots.extend(other.roots()?);
        }
        roots.retain(|root| root.kind == RootKind::Downloading);
        Ok(roots.into_iter().map(|root| root.path).collect())
    }

    /// Returns the unfinished downloads of other content than `root` to `out`, here and in the
    /// unused stores of other fetches.
    pub(crate) fn other_downloads(
        &self,
        root: &Cid,
        out: &Path,
    ) -> Result<Vec<(DiskStore, Root)>, StorageError> {
        let mut found = Vec::new();
        for store in std::iter::once(self.clone()).chain(self.other_fetches()) {
            let roots = store.roots()?.into_iter();
            let others = roots.filter(|download| is_other(download, root, out));
            found.extend(others.map(|download| (store.clone(), download)));
        }
        Ok(found)
    }

    /// Removes these download roots, and the stores of other fetches that have no download left.
    pub(crate) fn forget_downloads(&self, all: Vec<(DiskStore, Root)>) -> Result<(), StorageError> {
        for (store, download) in all {
            store.commit(vec![Op::RemoveRoot(download)])?;
            let directory = store.dir().to_owned();
            let is_unfinished = |root: &Root| root.kind == RootKind::Downloading;
            if directory != self.dir() && !store.roots()?.iter().any(is_unfinished) {
                drop(store);
                // A failure only leaves an empty store behind.
                let _ = fs::remove_dir_all(directory);
            }
        }
        Ok(())
    }

    /// Returns the unused stores of other fetches, if this is the store of a fetch.
    fn other_fetches(&self) -> impl Iterator<Item = DiskStore> {
        let parent = self.dir().parent();
        let fetches = parent.filter(|up| up.file_name() == Some(FETCHING.as_ref()));
        fetches.into_iter().flat_map(stores_in)
    }

    fn adopt(&self, other: &DiskStore) -> Result<(), StorageError> {
        let _gc_guard = self.pause_gc();
        let mut files = BTreeMap::new();
        let records = other.inner.index.files()?.into_iter();
        let directories = records.filter(|(_, record)| record.is_directory());
        let record = |(_, record)| Op::File(self.inner.index.new_file(), record);
        self.commit(directories.map(record).collect())?;
        for root in other.roots()? {
            if root.kind != RootKind::Shared {
                continue;
            }
            let mut cids = Vec::new();
            let parity = other.manifest_of(&root.cid)?;
            // The manifest also links to the content.
            let top = parity.as_ref().map_or(root.cid, |(manifest, _)| *manifest);
            other.blocks_of(&top, |cid| cids.push(*cid));
            for batch in cids.chunks(BATCH) {
                self.adopt_blocks(other, batch, &mut files)?;
            }
            let parity = parity.map(|(manifest, _)| Op::Parity(root.cid, manifest));
            let suspects = Op::Suspects(root.clone(), self.find_suspects(&root)?);
            self.commit(
                [Op::Root(root), suspects]
                    .into_iter()
                    .chain(parity)
                    .collect(),
            )?;
        }
        Ok(())
    }

    /// Records the blocks' locations in the user's files, and copies the blocks held by the other
    /// store. `files` maps path and modification time to file ids in this store.
    fn adopt_blocks(
        &self,
        other: &DiskStore,
        cids: &[Cid],
        files: &mut BTreeMap<(PathBuf, i128), u64>,
    ) -> Result<(), StorageError> {
        let mut ops = Vec::new();
        let mut blocks = Vec::new();
        for cid in cids {
            for location in other.inner.index.locate(cid, usize::MAX)? {
                let Location::Place {
                    file, offset, size, ..
                } = location
                else {
                    let block = other.read(cid).ok();
                    blocks.extend(block.and_then(|data| Block::verified(*cid, data).ok()));
                    break;
                };
                let key = (file.path.clone(), file.stamp.modified);
                let id = *files.entry(key).or_insert_with(|| {
                    let id = self.inner.index.new_file();
                    ops.push(Op::File(id, file));
                    id
                });
                ops.push(Op::Place {
                    cid: *cid,
                    file: id,
                    offset,
                    size,
                });
            }
        }
        ops.extend(self.write_flat(&blocks)?);
        self.commit(ops)
    }
}

/// Returns whether `download` is an unfinished download to `out` of other content than `root`.
fn is_other(download: &Root, root: &Cid, out: &Path) -> bool {
    download.kind == RootKind::Downloading && download.path == out && download.cid != *root
}

/// Opens all stores in `directory` that no process has open.
fn stores_in(directory: &Path) -> impl Iterator<Item = DiskStore> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        // A store without an index is still being created by another process.
        .filter(|store| fs::metadata(store.join(own::INDEX)).is_ok_and(|index| index.len() > 0))
        .filter_map(|store| DiskStore::open(&store).ok())
}
