//! Importing into the store: by reference, or as a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLockReadGuard};

use bytes::Bytes;

use super::DiskStore;
use super::file_ids::FileIds;
use super::index::Op;
use super::memo::Memos;
use super::record::{Audience, FileRecord, Root, RootKind};
use crate::cid::RAW;
use crate::download::part_path;
use crate::hash::Block;
use crate::import::{Excludes, Progress, import_path, import_reader, write_directory};
use crate::paths::is_bare;
use crate::platform::identity;
use crate::unixfs::Entry;
use crate::{
    BlockSink, Cid, HashKind, ImportError, ImportOptions, Imported, Leaf, Link, Local, NodeBlock,
    SourceFile, StorageError, Why, own,
};

/// Number of changes per commit. Hashes are spread over the whole index, so each commit rewrites
/// most of it, and a few large commits are cheaper.
const BATCH_OPS: usize = 32 << 10;
/// Bytes of blocks buffered before they are written.
const BATCH_BYTES: usize = 8 << 20;

impl DiskStore {
    /// Shares the file or directory at `path` in place. `when` is in seconds since the Unix epoch.
    ///
    /// An earlier share of this path stays if it can still be served, under another hash for
    /// instance, or if a file looks corrupt compared with it ([`DiskStore::suspects`]). Otherwise
    /// it is removed; if it had parity, the new share gets parity first.
    ///
    /// On an error nothing is shared; records written so far are removed by the next
    /// [`DiskStore::collect`].
    pub fn share(
        &self,
        path: &Path,
        options: &ImportOptions,
        when: u64,
        progress: Progress<'_>,
    ) -> Result<Imported, ImportError> {
        self.share_as(path, options, false, &|_, _| false, when, progress)
    }

    /// As [`DiskStore::share`], without the entries that are excluded.
    ///
    /// A share that `is_temporary` is removed when the store is next opened, so that not even a
    /// crash makes it permanent. An ordinary share of the same content and path, earlier or later,
    /// stays.
    pub(crate) fn share_as(
        &self,
        path: &Path,
        options: &ImportOptions,
        is_temporary: bool,
        excludes: Excludes<'_>,
        when: u64,
        progress: Progress<'_>,
    ) -> Result<Imported, ImportError> {
        let path = std::path::absolute(path).map_err(|_| ImportError::NotFound(path.to_owned()))?;
        let gc_guard = self.pause_gc();
        let mut writer = Writer::new(self, false)?;
        writer.excludes = excludes;
        writer.share = Some(&path);
        writer.memos = Some(Memos::new(options, when));
        // Do not record the directories above the share.
        writer.directories.extend(path.parent().map(Path::to_owned));
        let imported = import_path(&path, options, &mut writer, progress)?;
        writer.flush()?;
        drop(writer);
        let path = self.recorded_path(&imported.root, path)?;
        let root = Root {
            size: imported.bytes,
            ..self.root(imported.root, path, RootKind::Shared, when)
        };
        let suspects = Op::Suspects(root.clone(), self.find_suspects(&root)?);
        let keep = match is_temporary {
            true => Op::TemporaryRoot,
            false => Op::Root,
        };
        self.commit(vec![keep(root.clone()), suspects])?;
        // The quota check for parity may run a garbage collection.
        drop(gc_guard);
        self.retire_earlier(&root, &mut |_| progress(imported.bytes))?;
        Ok(imported)
    }

    /// Copies the file or directory at `path` into the store.
    pub fn copy_in(
        &self,
        path: &Path,
        options: &ImportOptions,
        when: u64,
        progress: Progress<'_>,
    ) -> Result<Imported, ImportError> {
        self.copy_as(path, options, progress, |root, path| {
            Root::new(root, path, RootKind::Pinned, when)
        })
    }

    /// Like `copy_in`, but records only the name, not the source path. The copy is private and is
    /// never served to peers.
    pub fn store(
        &self,
        path: &Path,
        options: &ImportOptions,
        when: u64,
        progress: Progress<'_>,
    ) -> Result<Imported, ImportError> {
        self.copy_as(path, options, progress, |root, path| Root {
            path: PathBuf::new(),
            audience: Audience::Nobody,
            ..Root::new(root, path, RootKind::Pinned, when)
        })
    }

    fn copy_as(
        &self,
        path: &Path,
        options: &ImportOptions,
        progress: Progress<'_>,
        root: impl FnOnce(Cid, PathBuf) -> Root,
    ) -> Result<Imported, ImportError> {
        let path = std::path::absolute(path).map_err(|_| ImportError::NotFound(path.to_owned()))?;
        let _gc_guard = self.pause_gc();
        let mut writer = Writer::new(self, true)?;
        let imported = import_path(&path, options, &mut writer, progress)?;
        writer.finish(Root {
            size: imported.bytes,
            ..root(imported.root, self.recorded_path(&imported.root, path)?)
        })?;
        Ok(imported)
    }

    /// Returns `path` in the form that an existing root of `cid` has. `dir/` and `dir` are equal
    /// paths, but different keys, and stored indices have both kinds.
    fn recorded_path(&self, cid: &Cid, path: PathBuf) -> Result<PathBuf, StorageError> {
        let mut roots = self.roots()?.into_iter();
        let known = roots.find(|known| known.cid == *cid && known.path == path);
        Ok(known.map_or(path, |known| known.path))
    }

    /// Copies the bytes of `input` into the store, as a file called `name`.
    pub fn copy_stream(
        &self,
        input: &mut dyn std::io::Read,
        name: &str,
        options: &ImportOptions,
        when: u64,
    ) -> Result<Imported, ImportError> {
        let _gc_guard = self.pause_gc();
        let mut writer = Writer::new(self, true)?;
        let imported = import_reader(input, options, &mut writer, &mut crate::import::unwatched)?;
        let root = Root {
            size: imported.bytes,
            name: name.to_owned(),
            ..Root::new(imported.root, Default::default(), RootKind::Pinned, when)
        };
        writer.finish(root)?;
        Ok(imported)
    }
}

impl DiskStore {
    /// Copies the bytes of `input` into the store without adding a root. The caller must block
    /// garbage collection until a root reaches them.
    pub(crate) fn copy_unrooted(
        &self,
        input: &mut dyn std::io::Read,
        options: &ImportOptions,
    ) -> Result<Imported, ImportError> {
        let mut writer = Writer::new(self, true)?;
        let imported = import_reader(input, options, &mut writer, &mut crate::import::unwatched)?;
        writer.flush()?;
        Ok(imported)
    }

    /// Writes a folder of content that is already in the store, without adding a root. The caller
    /// must block garbage collection until a root reaches it.
    pub(super) fn write_folder(
        &self,
        entries: Vec<Entry>,
        notes: &[u8],
    ) -> Result<Cid, ImportError> {
        let mut writer = Writer::new(self, true)?;
        // SHA2-256, so that other IPFS implementations can read it.
        let folder = write_directory(entries, notes, HashKind::Sha256, &mut writer)?;
        writer.flush()?;
        Ok(folder.cid)
    }

    /// Blocks garbage collection until the guard is dropped. A thread that takes a second guard, as
    /// through [`DiskStore::put`], deadlocks with a collection that waits.
    pub(crate) fn pause_gc(&self) -> RwLockReadGuard<'_, ()> {
        let gc_lock = self.inner.gc_lock.read();
        gc_lock.unwrap_or_else(PoisonError::into_inner)
    }
}

/// A sink that buffers an import's blocks and commits them in batches.
struct Writer<'a> {
    store: &'a DiskStore,
    /// Whether to copy leaves into the store, instead of indexing their positions in the files.
    copy: bool,
    ops: Vec<Op>,
    blocks: Vec<Block>,
    /// The total size of `blocks`.
    bytes: usize,
    /// The file being imported, and its id.
    file: Option<(SourceFile, u64)>,
    /// The last recorded block and its file, so that the zeroes of a large hole are recorded once.
    last: Option<(Cid, u64)>,
    /// Files that were shared before, by path: one that has not changed keeps its id.
    known: FileIds,
    /// Directories whose owner and mode need not be recorded again.
    directories: BTreeSet<PathBuf>,
    /// Files that must not be shared, keyed by identity so that any path to them matches.
    refused: BTreeMap<(u64, u64), Why>,
    excludes: Excludes<'a>,
    /// The path that is shared in place.
    share: Option<&'a Path>,
    /// `None` if every file is to be read.
    memos: Option<Memos>,
}

impl<'a> Writer<'a> {
    fn new(store: &'a DiskStore, copy: bool) -> Result<Self, StorageError> {
        Ok(Self {
            store,
            copy,
            ops: Vec::new(),
            blocks: Vec::new(),
            bytes: 0,
            file: None,
            last: None,
            known: FileIds::read(&store.inner.index)?,
            directories: BTreeSet::new(),
            refused: refused(store)?,
            excludes: &|_, _| false,
            share: None,
            memos: None,
        })
    }

    fn file_id(&mut self, source: &SourceFile) -> Result<u64, StorageError> {
        if let Some((_, id)) = self.file.as_ref().filter(|(file, _)| file == source) {
            return Ok(*id);
        }
        if let Some(parent) = source.path.parent() {
            self.record_directories(parent);
        }
        let id = self.record(FileRecord::of_file(source.path.clone(), source.stamp));
        self.file = Some((source.clone(), id));
        Ok(id)
    }

    /// Records the owner and mode of `path` and its ancestors, so that a repair can restore them.
    fn record_directories(&mut self, path: &Path) {
        for directory in path.ancestors() {
            if !self.directories.insert(directory.to_owned()) {
                break;
            }
            self.record(FileRecord::of_directory(directory.to_owned()));
        }
    }

    /// Queues a file record, and returns its id. An unchanged file keeps its earlier id.
    fn record(&mut self, record: FileRecord) -> u64 {
        let id = match self.known.find(&self.store.inner.index, &record.path) {
            Some((id, known)) if known == record => return id,
            Some((id, known)) if known.stamp == record.stamp && !known.growing => id,
            _ => self.store.inner.index.new_file(),
        };
        self.ops.push(Op::File(id, record));
        id
    }

    /// Returns the number of blocks of the file `cid`, if the index still has all of them, with the
    /// leaves in the file `id`. A garbage collection may have removed some.
    fn count_indexed(&self, cid: Cid, id: u64) -> Option<u64> {
        if cid.codec() == RAW {
            return self.store.inner.index.is_placed(&cid, id).then_some(1);
        }
        let links = Local::of(&cid, &self.store.read_only(&cid).ok()?).links;
        let below = links.into_iter().map(|it| self.count_indexed(it, id));
        below.chain([Some(1)]).sum()
    }

    /// Returns whether a disk was mounted at `directory` inside the share, and has left it empty.
    /// If the whole share is empty, followers notice that themselves.
    fn lacks_disk(&self, directory: &Path) -> bool {
        let known = || self.known.find(&self.store.inner.index, directory);
        self.share.is_some_and(|top| top != directory)
            && known().is_some_and(|(_, it)| it.is_mount_point)
            && is_bare(directory)
    }

    /// Buffers a block that the store itself will hold.
    fn keep(&mut self, block: Block) -> Result<(), StorageError> {
        self.bytes += block.data().len();
        self.blocks.push(block);
        self.flush_if_large()
    }

    fn flush_if_large(&mut self) -> Result<(), StorageError> {
        if self.ops.len() + self.blocks.len() >= BATCH_OPS || self.bytes >= BATCH_BYTES {
            self.flush()
        } else {
            Ok(())
        }
    }

    fn flush(&mut self) -> Result<(), StorageError> {
        self.bytes = 0;
        self.ops
            .extend(self.store.write_flat(&std::mem::take(&mut self.blocks))?);
        self.store.commit(std::mem::take(&mut self.ops))
    }

    /// Records the root last, so that it never refers to an incomplete DAG.
    fn finish(mut self, root: Root) -> Result<(), StorageError> {
        self.flush()?;
        self.store.commit(vec![Op::Root(root)])
    }
}

/// Returns the identities of the index and of the `.part` of each unfinished download.
fn refused(store: &DiskStore) -> Result<BTreeMap<(u64, u64), Why>, StorageError> {
    let unfinished = store.unfinished()?.into_iter();
    let unfinished = unfinished.map(|out| (part_path(&out), Why::Unfinished));
    let index = (store.dir().join(own::INDEX), Why::Own);
    let identity_at = |path: PathBuf| identity(&path, &path.symlink_metadata().ok()?);
    Ok(unfinished
        .chain([index])
        .filter_map(|(path, why)| Some((identity_at(path)?, why)))
        .collect())
}

impl BlockSink for Writer<'_> {
    fn wants_bytes(&self) -> bool {
        self.copy
    }

    fn refuses(&self, path: &Path, stat: &fs::Metadata) -> Option<Why> {
        if stat.is_dir() && self.lacks_disk(path) {
            return Some(Why::UNMOUNTED);
        }
        self.refused.get(&identity(path, stat)?).copied()
    }

    fn excludes(&self, path: &Path, is_directory: bool) -> bool {
        (self.excludes)(path, is_directory)
    }

    fn leaf(&mut self, leaf: Leaf<'_>) -> Result<(), StorageError> {
        match leaf.place {
            Some((source, offset)) if !self.copy => {
                let file = self.file_id(source)?;
                if self.last.replace((leaf.cid, file)) == Some((leaf.cid, file)) {
                    return Ok(());
                }
                self.ops.push(Op::Place {
                    cid: leaf.cid,
                    file,
                    offset,
                    size: leaf.size,
                });
                self.flush_if_large()
            }
            _ => self.keep(Block::trusted(leaf.cid, Bytes::copy_from_slice(leaf.bytes))),
        }
    }

    fn recall(&mut self, path: &Path) -> Option<(Link, u64, u64)> {
        let (id, known) = self.known.find(&self.store.inner.index, path)?;
        let (memo, found) = (known.memo.as_ref()?, path.metadata().ok()?);
        let link = self.memos.as_mut()?.read(path, &found, memo)?;
        let blocks = self.count_indexed(link.cid, id)?;
        self.refuses(path, &found)
            .is_none()
            .then_some((link, found.len(), blocks))
    }

    fn remember(&mut self, stat: &fs::Metadata, link: &Link) {
        let (Some((source, id)), Some(memos)) = (&self.file, &mut self.memos) else {
            return;
        };
        let Some(memo) = memos.write(&source.path, stat, link) else {
            return;
        };
        // The record of a small file is still queued, before its only block.
        match &mut self.ops[..] {
            [.., Op::File(queued, record), _] if queued == id => record.memo = Some(memo),
            _ => {
                let record = FileRecord::of_file(source.path.clone(), source.stamp);
                self.ops.push(Op::File(
                    *id,
                    FileRecord {
                        memo: Some(memo),
                        ..record
                    },
                ));
            }
        }
    }

    fn directory(&mut self, path: &Path) {
        if !self.copy {
            self.record_directories(path);
        }
    }

    fn node(&mut self, node: NodeBlock<'_>) -> Result<(), StorageError> {
        self.keep(Block::trusted(node.cid, node.bytes))
    }
}
