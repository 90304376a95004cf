//! [`Owed`]: the blocks that are queued for a peer and still wanted by it.
//!
//! The protocol hands blocks to the driver as soon as they are requested, and on a slow link they
//! then wait for minutes. The driver removes a block from this set when the peer cancels it. The
//! sending task claims each block before it writes it, and skips those that are gone. A block that
//! is requested again while it waits is in the set once, so it is sent once.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peerglass_store::Cid;
use peerglass_transfer::Block;

/// Shared by the driver and one sending task. Bounded by the task's queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Owed(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The position in the queue, and the size.
    blocks: HashMap<Cid, (u64, u32)>,
    added: u64,
}

impl Owed {
    /// Adds a block, and returns whether it is new.
    pub(crate) fn add(&self, block: Block) -> bool {
        let mut state = self.lock();
        state.added += 1;
        let position = state.added;
        state
            .blocks
            .entry(block.cid)
            .or_insert((position, block.size))
            .0
            == position
    }

    pub(crate) fn contains(&self, cid: &Cid) -> bool {
        self.lock().blocks.contains_key(cid)
    }

    /// Removes a block, to send it or because it is cancelled.
    pub(crate) fn take(&self, cid: &Cid) -> Option<Block> {
        let (_, size) = self.lock().blocks.remove(cid)?;
        Some(Block { cid: *cid, size })
    }

    /// Removes all blocks, and returns them in the order of the queue.
    pub(crate) fn take_all(&self) -> Vec<Block> {
        let mut blocks = Vec::from_iter(std::mem::take(&mut self.lock().blocks));
        blocks.sort_by_cached_key(|(_, (position, _))| *position);
        let block = |(cid, (_, size))| Block { cid, size };
        blocks.into_iter().map(block).collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
