//! The block store on disk.
//!
//! ```text
//!   data directory/
//!     index.redb        block locations and roots (one process at a time)
//!     published         the CIDs of the published folder and the findable shares; their sources
//!     blocks/3f/bafk…   larger blocks that are not in the user's files
//!     blocks.lost-1/    blocks whose index was lost or moved away; nothing else identifies them
//!     unfinished/       blocks being written; emptied at the next start
//!     share/1234/       a store of a process that shared while another had the index
//!     get/bafk…/        a store of a fetch, until it is complete
//! ```
//!
//! *Shared files are not copied.* The index stores the file and offset of each block. Every read
//! verifies the hash, so a modified file is detected and never served, and the error names it.
//!
//! *Acknowledged means durable.* When [`DiskStore::put`] returns, the bytes and their index entry
//! have been flushed, and survive a kill or a power failure. An earlier kill leaves either nothing
//! or an unreferenced file. Many threads may put concurrently and share one flush (group commit:
//! `commit.rs`).
//!
//! The store has no clock: the caller supplies the time of a share.
//!
//! A block that the store itself holds is *inline* in the index if it is small, and otherwise
//! *flat*: in a file of its own below `blocks/`.

mod check;
mod commit;
pub(crate) mod create;
pub(crate) mod file_ids;
mod flat;
mod gc;
pub(crate) mod index;
mod memo;
mod moved;
mod other_stores;
mod published;
mod quota;
mod reader;
pub(crate) mod record;
mod roots;
mod snapshot;
pub(crate) mod sources;
mod withdraw;
mod writer;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, RwLock, Weak};

use thiserror::Error;

use crate::error::IoContext;
use crate::hash::Block;
use crate::{Cid, StorageError, make_directory, own};
use commit::Committer;
use flat::Flat;
use index::{Index, Op};

pub use flat::lost_blocks;
pub use gc::Collected;
pub use published::{FINDABLE, PublishError, Published};
pub use quota::QuotaError;
pub use record::{Audience, Root, RootKind};

/// Blocks up to this size are stored inline in the index.
pub(crate) const MAX_INLINE: usize = 64 << 10;

/// An error opening a store.
#[derive(Debug, Error)]
pub enum OpenError {
    /// Another process has the store open.
    #[error("the data directory {dir} is in use by another peerglass: stop that one, or give this \
             one its own directory with --data-dir", dir = .0.display())]
    InUse(PathBuf),
    /// The index was written by an incompatible version.
    #[error("the index in {dir} has the format of another version ({version}): use that version, \
             or another directory with --data-dir", dir = dir.display())]
    Version {
        /// The data directory.
        dir: PathBuf,
        /// The version of its format.
        version: u8,
    },
    /// The directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A store on disk. Cheap to clone; all clones are the same store. All methods block: call them
/// where blocking is allowed.
#[derive(Clone, Debug)]
pub struct DiskStore {
    pub(crate) inner: Arc<Inner>,
}

#[derive(Debug)]
pub(crate) struct Inner {
    dir: PathBuf,
    pub(crate) index: Index,
    committer: Committer,
    flat: Flat,
    /// Held for reading while blocks are written whose root is not recorded yet, so that garbage
    /// collection does not remove them.
    gc_lock: RwLock<()>,
    /// Output paths of the running downloads.
    pub(crate) outputs: Mutex<BTreeSet<PathBuf>>,
    /// The closed group to which new shares and downloads are restricted.
    group: OnceLock<[u8; 16]>,
    /// The last field, so that it is dropped after the index has released its lock.
    lock_held: Arc<()>,
}

impl DiskStore {
    /// Opens the store in `dir`, creating it if needed.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        let dir = std::path::absolute(dir).doing("find", dir)?;
        make_directory(&dir).doing("create", &dir)?;
        let path = dir.join(own::INDEX);
        let is_new = path.metadata().map_or(true, |found| found.len() == 0);
        // Lock the index first: only the lock holder may clean up.
        let index = Index::open(&path).map_err(|error| match error {
            redb::DatabaseError::DatabaseAlreadyOpen => OpenError::InUse(dir.clone()),
            redb::DatabaseError::UpgradeRequired(version) => OpenError::Version {
                dir: dir.clone(),
                version,
            },
            other => StorageError::index(&path, other).into(),
        })?;
        index.prepare()?;
        // Do this before roots are moved or adopted, which would make them permanent.
        let had_temporary = index.remove_temporary_roots()?;
        moved::follow(&index, &dir)?;
        if is_new {
            flat::set_aside(&dir)?;
        }
        let flat = Flat::open(&dir)?;
        let inner = Inner {
            dir,
            index,
            committer: Committer::default(),
            flat,
            gc_lock: RwLock::default(),
            outputs: Mutex::default(),
            group: OnceLock::new(),
            lock_held: Arc::default(),
        };
        let store = Self {
            inner: Arc::new(inner),
        };
        store.adopt_all()?;
        if had_temporary {
            store.collect()?;
        }
        Ok(store)
    }

    /// Returns the data directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.inner.dir
    }

    /// Returns a reference that lives until all clones are dropped and the directory is unlocked.
    #[must_use]
    pub(crate) fn lock_held(&self) -> Weak<()> {
        Arc::downgrade(&self.inner.lock_held)
    }

    /// Puts a block. When this returns, the block will survive a crash.
    pub fn put(&self, block: &Block) -> Result<(), StorageError> {
        self.put_all(std::slice::from_ref(block))
    }

    /// Puts blocks and acknowledges them together.
    pub fn put_all(&self, blocks: &[Block]) -> Result<(), StorageError> {
        let _gc_guard = self.pause_gc();
        let ops = self.write_flat(blocks)?;
        self.commit(ops)
    }

    /// Writes the blocks that are too large for the index to files, and returns the index changes
    /// for all blocks.
    ///
    /// A collection removes every block file that the index lacks, so the caller must hold
    /// [`DiskStore::pause_gc`] until it has committed them.
    pub(crate) fn write_flat(&self, blocks: &[Block]) -> Result<Vec<Op>, StorageError> {
        let large: Vec<&Block> = blocks
            .iter()
            .filter(|block| block.data().len() > MAX_INLINE)
            .collect();
        large
            .iter()
            .try_for_each(|block| self.inner.flat.write(block))?;
        self.inner
            .flat
            .sync(large.iter().map(|block| block.cid()))?;
        let op = |block: &Block| match block.data().len() {
            size if size > MAX_INLINE => Op::Flat(*block.cid(), size as u32),
            _ => Op::Inline(*block.cid(), block.data().clone()),
        };
        Ok(blocks.iter().map(op).collect())
    }

    /// Makes changes of the index durable, together with those of other threads.
    pub(crate) fn commit(&self, ops: Vec<Op>) -> Result<(), StorageError> {
        if ops.is_empty() {
            Ok(())
        } else {
            self.inner.committer.commit(ops, &self.inner.index)
        }
    }

    /// Applies index changes without a flush, so a crash may lose them.
    pub(crate) fn commit_unflushed(&self, ops: Vec<Op>) -> Result<(), StorageError> {
        self.inner
            .committer
            .commit_unflushed(ops, &self.inner.index)
    }

    /// Returns whether the block is indexed. It may still be unreadable: see [`DiskStore::find`].
    pub fn contains(&self, cid: &Cid) -> Result<bool, StorageError> {
        Ok(!self.inner.index.locate(cid, 1)?.is_empty())
    }
}
