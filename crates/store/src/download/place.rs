//! Writes a block to each of its positions in the output (its *roles*), and indexes it.

use std::sync::{MutexGuard, PoisonError};

use bytes::Bytes;

use super::open_file::WriteOutcome;
use super::output::Location;
use super::plan::{Action, Extent, Plan};
use super::single_block::SingleBlockFile;
use super::{Download, DownloadError, Reason, State, read_extent};
use crate::cid::RAW;
use crate::disk::MAX_INLINE;
use crate::disk::index::Op;
use crate::hash::Block;
use crate::unixfs::Node;
use crate::{BlockSource, Cid, Local, Metadata};

/// Bytes of blocks placed between index commits.
const COMMIT_BYTES: u64 = 64 << 20;
/// Number of pending changes that triggers an index commit. CIDs are random, so even a small commit
/// rewrites most pages of a small index.
const COMMIT_OPS: usize = 1 << 15;

/// Bytes to write, once the lock is released.
struct Write {
    /// The index in `Output::files`.
    file: u32,
    offset: u64,
}

impl Download {
    /// Places a block in all its roles, then any present blocks that gained a role as a result.
    pub(super) fn place_all(&self, number: u32, block: Block) -> Result<Local, DownloadError> {
        let guard = FailureGuard(self);
        self.place(number, &block)?;
        while let Some(reused) = { self.lock().plan.next_reused() } {
            let block = self.reread(reused)?;
            self.place(reused, &block)?;
        }
        self.commit_if_due()?;
        std::mem::forget(guard);
        drop(self.when_placed(|plan| plan.is_arriving(number)));
        Ok(self.describe(block.cid(), block.data()))
    }

    /// Describes a block that is in place, without its links to entries that are not selected.
    pub(super) fn describe(&self, cid: &Cid, data: &[u8]) -> Local {
        let mut local = Local::of(cid, data);
        if self.scope.only.is_some() {
            let state = self.lock();
            local.links.retain(|link| state.plan.find(link).is_some());
        }
        local
    }

    /// Blocks while `waiting` holds and no placement has failed, and returns the locked state.
    pub(super) fn when_placed(&self, waiting: impl Fn(&Plan) -> bool) -> MutexGuard<'_, State> {
        let waiting = |state: &mut State| !state.failed && waiting(&state.plan);
        let mut state = self.lock();
        state.waiters += 1;
        let waited = self.placed.wait_while(state, waiting);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        state.waiters -= 1;
        state
    }

    fn place(&self, number: u32, block: &Block) -> Result<(), DownloadError> {
        let node =
            Node::decode(block.cid(), block.data()).map_err(|source| DownloadError::Node {
                cid: *block.cid(),
                source,
            })?;
        let bytes = match &node {
            Node::File { data, .. } => data.clone(),
            _ => Bytes::new(),
        };
        let are_zero = bytes.iter().all(|byte| *byte == 0);
        if !self.lock().plan.claim(number) {
            return Ok(());
        }
        let metadata = Metadata::of_block(block.cid(), block.data());
        let mut single = match node {
            Node::File { size, .. } if size == bytes.len() as u64 && !are_zero => {
                self.write_single_block(number, &bytes, &metadata)?
            }
            _ => None,
        };
        loop {
            let writes = self.plan_writes(number, &node, block, metadata, single.take())?;
            // One block can be thousands of files, so they are opened one at a time.
            for Write { file, offset } in writes {
                let Some(open) = self.lock().output.file(file)? else {
                    continue;
                };
                let put = open.put(&bytes, are_zero, offset)?;
                let mut state = self.lock();
                let is_source = state.plan.extent(number).is_some_and(|it| it.file == file);
                if put == WriteOutcome::Differs && is_source {
                    // Another file may need the block, which is not where it was expected to be.
                    self.queue_copy(&mut state, block)?;
                }
                state.output.placed(file, bytes.len(), put)?;
            }
            let mut state = self.lock();
            if state.plan.set_present(number) {
                if state.waiters > 0 {
                    self.placed.notify_all();
                }
                return Ok(());
            }
        }
    }

    /// Creates the files and directories that the block describes, queues its index entry, and
    /// returns the positions for its bytes. `single` is a file that the fast path already wrote.
    fn plan_writes(
        &self,
        number: u32,
        node: &Node,
        block: &Block,
        metadata: Metadata,
        mut single: Option<SingleBlockFile>,
    ) -> Result<Vec<Write>, DownloadError> {
        let mut state = self.lock();
        let state = &mut *state;
        if number == 0 {
            state.output.inspect_root(self.root, node, &self.store);
        }
        let actions = state.plan.apply(number, node);
        // Do this before returning an error: other threads may encounter the entries that were
        // planned.
        for subpath in state.plan.unstorable.drain(..) {
            if !state.output.is_left_out(&subpath) {
                state.output.leave_out(&subpath, Reason::Name)?;
            }
        }
        let actions = actions?;
        // Register all files before creating any: other threads may encounter them after a failure.
        for action in &actions {
            if let Action::MakeFile { path, size, .. } = action {
                state.output.register(path.clone(), *size, metadata);
            }
        }
        let mut writes = Vec::new();
        let mut extent = None;
        let mut adopted = None;
        for action in actions {
            match action {
                Action::MakeDirectory(path) => {
                    state.output.make_directory(path, metadata, &self.store)?;
                }
                Action::MakeFile { file, path, .. } => {
                    let op = match single.take_if(|single| single.subpath == path) {
                        Some(single) => {
                            adopted = Some(file);
                            Some(state.output.adopt(file, single, &self.store)?)
                        }
                        None => state.output.make_file(file, node, &self.store)?,
                    };
                    if let Some(op) = op {
                        state.ops.push(op);
                        extent.get_or_insert((file, 0));
                    }
                }
                Action::Write { file, .. } if adopted == Some(file) => {}
                Action::Write { file, offset } => {
                    if state.output.files[file as usize].location != Location::LeftOut {
                        extent.get_or_insert((file, offset));
                        writes.push(Write { file, offset });
                    }
                }
            }
        }
        if number == 0 {
            let only = self.scope.only.as_ref();
            state.progress.total = only.map_or_else(|| node.total(), |only| only.bytes);
            // After a kill, only the stored root tells the sender's bytes in a file from edits.
            if matches!(node, Node::File { .. }) {
                state.uncommitted = COMMIT_BYTES;
            }
        }
        self.queue_index_entry(state, number, extent, block)?;
        Ok(writes)
    }

    /// Queues the block's index entry: a leaf is located in its file, anything else in the store.
    fn queue_index_entry(
        &self,
        state: &mut State,
        number: u32,
        extent: Option<(u32, u64)>,
        block: &Block,
    ) -> Result<(), DownloadError> {
        let cid = *block.cid();
        let size = block.data().len() as u32;
        if !state.plan.mark_indexed(number) {
            return Ok(());
        }
        match extent {
            Some((file, offset)) if cid.codec() == RAW => {
                state.ops.push(Op::Place {
                    cid,
                    file: state.output.files[file as usize].id,
                    offset,
                    size,
                });
                state.plan.set_extent(number, Extent { file, offset, size });
            }
            _ => self.queue_copy(state, block)?,
        }
        state.progress.bytes += u64::from(size);
        state.uncommitted += u64::from(size);
        Ok(())
    }

    /// Queues a copy of the block in the store.
    fn queue_copy(&self, state: &mut State, block: &Block) -> Result<(), DownloadError> {
        if block.data().len() > MAX_INLINE {
            // Commit its pending ancestors too, or garbage collection would find it unreachable.
            let _gc_guard = self.store.pause_gc();
            let flat = self.store.write_flat(std::slice::from_ref(block))?;
            state.ops.extend(flat);
            self.store.commit(state.take_ops())?;
        } else {
            (state.ops).push(Op::Inline(*block.cid(), block.data().clone()));
            state.recent.insert(*block.cid(), block.data().clone());
        }
        Ok(())
    }

    /// Reads back a block that was in place before it gained another role.
    fn reread(&self, number: u32) -> Result<Block, DownloadError> {
        let mut state = self.lock();
        let cid = state.plan.cid(number);
        if let Some(data) = state.recent.get(&cid) {
            return Ok(Block::trusted(cid, data.clone()));
        }
        let Some(extent) = state.plan.extent(number) else {
            drop(state);
            return Ok(Block::trusted(cid, self.store.read(&cid)?));
        };
        let file = state.output.file(extent.file)?;
        drop(state);
        // The file may have been left out since, for a difference in another block.
        let data =
            (file.and_then(|file| read_extent(&file, extent, &cid))).or_else(|| self.stored(&cid));
        Ok(Block::trusted(
            cid,
            data.map_or_else(|| self.store.read(&cid), Ok)?,
        ))
    }

    /// Commits the pending index changes once they reach a threshold.
    fn commit_if_due(&self) -> Result<(), DownloadError> {
        let mut state = self.lock();
        if state.uncommitted < COMMIT_BYTES && state.ops.len() < COMMIT_OPS {
            return Ok(());
        }
        state.uncommitted = 0;
        let ops = state.take_ops();
        let recent: Vec<Cid> = state.recent.keys().copied().collect();
        drop(state);
        // Leaves can be recovered by hashing the `.part`, nodes only from the index. Flush only for
        // nodes, because an index flush also waits for the leaves to be flushed.
        if recent.is_empty() {
            self.store.commit_unflushed(ops)?
        } else {
            self.store.commit(ops)?
        }
        let mut state = self.lock();
        for cid in recent {
            state.recent.remove(&cid);
        }
        Ok(())
    }
}

/// A guard that wakes waiting threads with a failure if it is dropped, on an error or a panic.
struct FailureGuard<'a>(&'a Download);

impl Drop for FailureGuard<'_> {
    fn drop(&mut self) {
        self.0.lock().failed = true;
        self.0.placed.notify_all();
    }
}
