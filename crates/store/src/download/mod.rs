//! Resumable downloads that write blocks directly at the destination.
//!
//! Each block is written once, at its final position in `<output>.part` (a file or a directory).
//! The index refers to it there, so it can be served to other peers while the download continues.
//! When the download is complete, everything is flushed and the `.part` is renamed. Partial content
//! never appears under the final name.
//!
//! ```text
//!   begin(root, out) ──► local(root)? ──no──► fetched: accept(root) ──► links ──► local(..)? / accept(..) in any order ──► finish()
//!                           │ yes: already in the part file, or in the store from elsewhere: copied, not fetched
//! ```
//!
//! The network layer drives the download. It calls [`Download::local`] before it fetches a block,
//! and passes each fetched and verified block to [`Download::accept`]. After a kill,
//! [`Download::begin`] with the same root and output resumes: `local` finds the content of the
//! `.part` by hashing it, so it does not matter what the index held at the time of the kill.
//!
//! Several threads may accept blocks of different parts concurrently; writes happen outside the
//! lock. If the same block arrives from two peers at once, one thread writes it and the other waits
//! for it. After an error from `accept` or `local`, drop the download and begin it again.
//!
//! | term in the source | meaning |
//! |---|---|
//! | plan | the blocks that are known to be needed, numbered from 0 for the root |
//! | role | one use of a block in the output: a file range (`Part`), an entry or a shard |
//! | `Location` | where a file is: the `.part` (`New` or `Resumed`) or its `Final` path |
//! | leftover | data that was on disk before this run, and may be reusable |
//! | identity | the inode number and creation time by which the index recognises a `.part` |
//! | fingerprint | a file's size, times, owner and mode, which reveal a later change |
//! | collision | two different names that the file system treats as equal |
//! | `may_add` | whether entries may be added to an existing output directory |
//! | `Reason::Program` | a file was written, but could not be made executable |

mod attributes;
mod available;
mod claim;
mod direct;
pub(crate) mod error;
mod fingerprint;
mod finish;
mod flusher;
mod free_space;
mod guard;
mod install;
mod left_out;
mod leftovers;
pub(crate) mod names;
mod open_file;
mod output;
mod part;
mod part_check;
mod place;
pub(crate) mod plan;
mod single_block;
mod stale;
mod watch;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::cid::{RAW, inline_data};
use crate::disk::index::Op;
use crate::disk::{Root, RootKind};
use crate::hash::{Block, supported, verify};
use crate::platform::names::is_storable;
use crate::platform::read_exact_at;
use crate::{BlockSource, Cid, DiskStore, Local, MAX_BLOCK};

pub(crate) use attributes::{keep_restrictions, merge_mode};
use claim::Claim;
pub use error::DownloadError;
pub(crate) use fingerprint::Fingerprint;
pub(crate) use guard::remove_tree;
pub use left_out::{LeftOut, Reason};
#[doc(hidden)]
pub use names::outputs_collide;
pub(crate) use names::{ListingCache, canonical, is_same_entry, part_path};
use open_file::OpenFile;
use output::Output;
pub use part_check::PartCheck;
use plan::{Extent, Plan, Role, Scope};

/// Maximum number of a block's positions that are checked for an earlier run's bytes.
const MAX_LEFTOVER_POSITIONS: usize = 4;

/// The progress of a download.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DownloadProgress {
    /// Bytes of distinct blocks that are in place.
    pub bytes: u64,
    /// Total size in bytes: exact for a file, approximate for a directory, 0 until the root is
    /// known. Repeated blocks count each time.
    pub total: u64,
    /// Number of distinct blocks known so far.
    pub blocks: usize,
    /// Number of known blocks that are missing.
    pub missing: usize,
    /// Bytes that were found locally and did not have to be fetched.
    pub found: u64,
}

/// A finished download, under its final name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    /// The output path.
    pub path: PathBuf,
    /// The final progress counters.
    pub progress: DownloadProgress,
    /// Entries that could not be reproduced as they were shared, sorted by path. The download is
    /// complete if this is empty; a new attempt retries them.
    pub left_out: Vec<LeftOut>,
}

/// A download into a file or directory. See the module documentation.
#[derive(Debug)]
pub struct Download {
    store: DiskStore,
    root: Cid,
    /// The time for the root's record, in seconds since the Unix epoch.
    when: u64,
    out: PathBuf,
    scope: Scope,
    state: Mutex<State>,
    /// Notified when a block is in place, or has failed.
    placed: Condvar,
    /// The last field, so that the output path is released last.
    _claim: Claim,
}

#[derive(Debug)]
struct State {
    plan: Plan,
    output: Output,
    progress: DownloadProgress,
    /// Pending index changes.
    ops: Vec<Op>,
    /// The bytes of the blocks placed since the last periodic commit.
    uncommitted: u64,
    /// The nodes in `ops`, which cannot be read from the store yet.
    recent: BTreeMap<Cid, Bytes>,
    /// Set when a block could not be placed, so that no thread waits for it.
    failed: bool,
    /// Number of threads waiting for a block. A notification costs a system call even with none.
    waiters: usize,
}

impl State {
    /// Takes the pending index changes, including removals.
    fn take_ops(&mut self) -> Vec<Op> {
        let mut ops = std::mem::take(&mut self.ops);
        ops.append(&mut self.output.pending_ops);
        ops
    }
}

impl DiskStore {
    /// Abandons the unfinished downloads that match `chosen`, removes their `.part`, and returns
    /// their roots.
    pub fn give_up(&self, chosen: impl Fn(&Root) -> bool) -> Result<Vec<Root>, DownloadError> {
        let mut begun = self.roots()?;
        begun.retain(|root| root.kind == RootKind::Downloading && chosen(root));
        for root in &begun {
            match Download::begin(self, root.cid, &root.path, false, root.when) {
                Ok(download) => download.abandon()?,
                // An unrelated file is at the output path; remove only the root.
                Err(DownloadError::OutputExists(_)) => {
                    self.commit(vec![Op::RemoveRoot(root.clone())])?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(begun)
    }
}

impl Download {
    /// Begins or resumes the download of `root` to `out`. Checks that the output is writable before
    /// anything is fetched.
    ///
    /// If `out` exists, it must match this content or a part of it, and only the missing blocks are
    /// fetched. With `overwrite`, an existing file is replaced at the end; in an existing
    /// directory, only the files that the content also has are replaced. Replaced files go to the
    /// hidden directory `.NAME.peerglass-bin` beside `out`. `when` is in seconds since the Unix
    /// epoch.
    ///
    /// A `.part` that this store did not write is resumed if a [`PartCheck`] passes with the blocks
    /// in the store. One that was written for other content is taken over with `overwrite`, or if
    /// the two have a block in common.
    pub fn begin(
        store: &DiskStore,
        root: Cid,
        out: &Path,
        overwrite: bool,
        when: u64,
    ) -> Result<Self, DownloadError> {
        supported(&root).map_err(|source| DownloadError::Unsupported { cid: root, source })?;
        let out = std::path::absolute(out).map_err(|_| DownloadError::NoName(out.to_owned()))?;
        match (out.file_name(), out.parent()) {
            (Some(name), _) if !is_storable(name) => {
                let why = std::io::Error::other("Windows reserves this name or a character in it");
                return Err(crate::StorageError::new("create", &out, why).into());
            }
            (Some(_), Some(parent)) if parent.is_dir() => {}
            (Some(_), Some(parent)) => return Err(DownloadError::NoDirectory(parent.to_owned())),
            _ => return Err(DownloadError::NoName(out)),
        }
        let claim = Claim::new(store, &out)?;
        let record = store.root(root, out.clone(), RootKind::Downloading, when);
        let recorded = store.roots()?.iter().any(|known| {
            known.path == out && known.cid == root && known.kind == RootKind::Downloading
        });
        let mut output = Output::prepare(store, record, recorded, overwrite)?;
        store.commit_unflushed(std::mem::take(&mut output.pending_ops))?;
        let state = State {
            plan: Plan::new(root),
            output,
            progress: DownloadProgress::default(),
            ops: Vec::new(),
            uncommitted: 0,
            recent: BTreeMap::new(),
            failed: false,
            waiters: 0,
        };
        Ok(Self {
            store: store.clone(),
            root,
            when,
            out,
            scope: Scope::default(),
            state: Mutex::new(state),
            placed: Condvar::new(),
            _claim: claim,
        })
    }

    /// Sets the scope of a download that has just begun.
    #[doc(hidden)]
    #[must_use]
    pub fn with_scope(mut self, scope: Scope) -> Self {
        let mut state = self.lock();
        state.plan.only.clone_from(&scope.only);
        state.output.may_add |= scope.may_add;
        state.output.overwrite &= !scope.keeps_output;
        if let Some(bin) = scope.bin.clone() {
            state.output.guard.use_bin(bin, scope.base.clone());
        }
        drop(state);
        self.scope = scope;
        self
    }

    /// Returns the paths at which a finished download has moved a file or link to the bin.
    #[must_use]
    pub(crate) fn overwritten(&self) -> Vec<PathBuf> {
        self.lock().output.replaced.clone()
    }

    /// Returns the root CID.
    #[must_use]
    pub fn root(&self) -> &Cid {
        &self.root
    }

    /// Returns the output path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.out
    }

    /// Returns the current progress.
    #[must_use]
    pub fn progress(&self) -> DownloadProgress {
        let state = self.lock();
        let (blocks, missing) = state.plan.counts();
        DownloadProgress {
            blocks,
            missing,
            ..state.progress
        }
    }

    /// Returns whether the block is known to be part of this download.
    #[must_use]
    pub fn concerns(&self, cid: &Cid) -> bool {
        self.lock().plan.find(cid).is_some()
    }

    /// Returns whether the block is part of this download and in place.
    #[must_use]
    pub fn has(&self, cid: &Cid) -> bool {
        let state = self.lock();
        let block = state.plan.find(cid);
        block.is_some_and(|block| state.plan.is_present(block))
    }

    /// Returns up to `limit` blocks that are known to be missing, in DAG order.
    #[must_use]
    pub fn missing(&self, limit: usize) -> Vec<Cid> {
        self.lock().plan.missing(limit)
    }

    /// Looks for the block locally and, if found, puts it in place. Call this before fetching a
    /// block.
    ///
    /// Looks into the `.part` file of an earlier run, then into the store.
    pub fn local(&self, cid: &Cid) -> Result<Option<Local>, DownloadError> {
        let Some(block) = self.lock().plan.find(cid) else {
            return Ok(self.store.local(cid));
        };
        if let Some(local) = self.present(block)? {
            return Ok(Some(local));
        }
        let data = match self.leftover(block)? {
            Some(data) => data,
            None if self.is_left_out(block) => return Ok(Some(Local::default())),
            None => match self.stored(cid) {
                Some(data) => data,
                None => return Ok(None),
            },
        };
        let size = data.len() as u64;
        let local = self.place_all(block, Block::trusted(*cid, data))?;
        self.lock().progress.found += size;
        Ok(Some(local))
    }

    /// Reads a block from the store, or else from the extra source `Scope::spare`.
    fn stored(&self, cid: &Cid) -> Option<Bytes> {
        let spare = || self.scope.spare.as_ref()?.read(cid).ok();
        self.store.read(cid).ok().or_else(spare)
    }

    /// Reads a received block that may not be indexed yet, to serve it to other peers.
    #[must_use]
    pub fn read(&self, cid: &Cid) -> Option<Bytes> {
        let mut state = self.lock();
        if let Some(node) = state.recent.get(cid) {
            return Some(node.clone());
        }
        let block = state.plan.find(cid)?;
        let Some(extent) = state.plan.extent(block) else {
            // The root of a file is committed at once.
            let is_stored = block == 0 && state.plan.is_indexed(block);
            drop(state);
            return is_stored.then(|| self.store.read(cid).ok())?;
        };
        let file = state.output.file(extent.file).ok()??;
        drop(state);
        read_extent(&file, extent, cid)
    }

    /// Writes a fetched block and returns its size and links. A block not known to be part of this
    /// download is put into the store.
    pub fn accept(&self, block: &Block) -> Result<Local, DownloadError> {
        let found = self.lock().plan.find(block.cid());
        match found {
            Some(number) => self.place_all(number, block.clone()),
            None => {
                self.store.put(block)?;
                Ok(Local::of(block.cid(), block.data()))
            }
        }
    }

    /// Reads all missing blocks from `source`. Used to copy content out of a store, and in tests.
    pub fn fill(&self, source: &dyn BlockSource) -> Result<(), DownloadError> {
        loop {
            let missing = self.missing(64);
            if missing.is_empty() {
                return Ok(());
            }
            for cid in missing {
                if self.local(&cid)?.is_none() {
                    let data = source.read(&cid)?;
                    let block = Block::verified(cid, data)
                        .map_err(|source| DownloadError::Unsupported { cid, source })?;
                    self.accept(&block)?;
                }
            }
        }
    }

    /// Removes the `.part` and the download's root. See also [`DiskStore::give_up`].
    pub fn abandon(self) -> Result<(), DownloadError> {
        self.remove()
    }

    fn remove(&self) -> Result<(), DownloadError> {
        let mut state = self.lock();
        // The nodes tell the sender's files from the user's. Without them, more goes to the bin.
        let _ = self.store.commit_unflushed(state.take_ops());
        let mut ops = state.output.remove()?;
        ops.push(Op::RemoveRoot(Root::new(
            self.root,
            self.out.clone(),
            RootKind::Downloading,
            self.when,
        )));
        drop(state);
        Ok(self.store.commit(ops)?)
    }

    /// Returns whether no block is in place and the `.part` is an empty file.
    fn is_empty(&self) -> bool {
        let state = self.lock();
        let part = state.output.part.symlink_metadata();
        state.progress.bytes == 0 && part.is_ok_and(|part| part.is_file() && part.len() == 0)
    }

    /// Returns the size and links of a block if it is in place.
    fn present(&self, block: u32) -> Result<Option<Local>, DownloadError> {
        let (cid, recent) = {
            let state = self.when_placed(|plan| plan.is_arriving(block));
            if !state.plan.is_present(block) {
                return Ok(None);
            }
            if let Some(extent) = state.plan.extent(block) {
                return Ok(Some(Local {
                    size: extent.size,
                    links: Vec::new(),
                }));
            }
            if !state.plan.is_indexed(block) {
                return Ok(Some(Local::default()));
            }
            let cid = state.plan.cid(block);
            (cid, state.recent.get(&cid).cloned())
        };
        let data = recent.map_or_else(|| self.store.read(&cid), Ok)?;
        Ok(Some(self.describe(&cid, &data)))
    }

    /// Returns the block's bytes if they were already at their position before this run.
    fn leftover(&self, block: u32) -> Result<Option<Bytes>, DownloadError> {
        let mut state = self.lock();
        let cid = state.plan.cid(block);
        if cid.codec() != RAW || inline_data(&cid).is_some() {
            return Ok(None);
        }
        let roles: Vec<Role> = state
            .plan
            .roles(block)
            .iter()
            .take(MAX_LEFTOVER_POSITIONS)
            .cloned()
            .collect();
        let mut places = Vec::new();
        for role in &roles {
            places.extend(state.output.leftovers(role)?);
        }
        drop(state);
        let mut data = Vec::new();
        let is_found = places.into_iter().any(|place| {
            place.size <= MAX_BLOCK as u64
                && read_exact_at(&place.file, &mut data, place.size as usize, place.offset).is_ok()
                && verify(&cid, &data).is_ok()
        });
        if is_found {
            return Ok(Some(data.into()));
        }
        let mut state = self.lock();
        roles
            .iter()
            .try_for_each(|role| state.output.differs(role))?;
        Ok(None)
    }

    /// Returns whether every use of a block is left out. If so, it is skipped, not fetched.
    fn is_left_out(&self, block: u32) -> bool {
        let mut state = self.lock();
        let State { plan, output, .. } = &mut *state;
        let roles = plan.roles(block);
        let is_left_out = !roles.is_empty() && !roles.iter().any(|role| output.wants(role));
        if is_left_out {
            plan.skip(block);
        }
        is_left_out
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        if self.is_empty() {
            // Nothing was written, and the empty `.part` would only block other downloads.
            let _ = self.remove();
        }
        // Best effort: a resumed download also finds the written blocks by hashing.
        let ops = self.lock().take_ops();
        let _ = self.store.commit(ops);
    }
}

/// Reads a block from a file, if the bytes there still match its CID.
fn read_extent(file: &OpenFile, extent: Extent, cid: &Cid) -> Option<Bytes> {
    let mut data = Vec::new();
    read_exact_at(&file.file, &mut data, extent.size as usize, extent.offset).ok()?;
    verify(cid, &data).is_ok().then(|| data.into())
}
