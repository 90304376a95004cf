//! Group commit: many changes, one flush.
//!
//! A transaction costs one disk flush, a few milliseconds; a thousand changes in one transaction
//! cost little more than one. A caller adds its changes to the open batch and waits for it. If no
//! commit is in progress, that caller becomes the leader: it closes the batch, commits it, and
//! wakes all waiters. Changes that arrive meanwhile go into the next batch. There is no background
//! thread and no delay: without contention, a change is committed at once.
//!
//! ```text
//!   put a ──► batch 1 ── a leads: commit ──► a done
//!   put b, c, d ──► batch 2 (gathers) ────────── b leads: commit ──► b, c, d done
//! ```
//!
//! The batch is bounded: while it is over the limit, callers wait before adding to it.
//!
//! Records that can be recreated need no flush ([`Committer::commit_unflushed`]): other threads
//! see them at once, and the next durable batch persists them.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};

use redb::Durability;

use super::index::{Index, Op};
use crate::StorageError;

/// Maximum size of the pending changes, in bytes.
const MAX_BATCH_BYTES: usize = 16 << 20;

/// A batch's outcome, shared with its waiters.
type Outcome = Arc<OnceLock<Result<(), StorageError>>>;

#[derive(Debug, Default)]
pub(super) struct Committer {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    ops: Vec<Op>,
    /// The approximate memory use of `ops`, in bytes.
    memory_bytes: usize,
    /// Whether any change in the batch needs the flush.
    durable: bool,
    outcome: Outcome,
    committing: bool,
}

impl Committer {
    /// Makes `ops` durable, together with whatever else is waiting.
    pub(super) fn commit(&self, ops: Vec<Op>, index: &Index) -> Result<(), StorageError> {
        self.join(ops, true, index)
    }

    /// Makes `ops` visible. A crash may lose them, but only together.
    pub(super) fn commit_unflushed(&self, ops: Vec<Op>, index: &Index) -> Result<(), StorageError> {
        self.join(ops, false, index)
    }

    fn join(&self, ops: Vec<Op>, durable: bool, index: &Index) -> Result<(), StorageError> {
        let mut state = self.lock();
        while state.memory_bytes > MAX_BATCH_BYTES {
            state = self.drive(state, index);
        }
        state.memory_bytes += ops.iter().map(Op::memory_bytes).sum::<usize>();
        state.ops.extend(ops);
        state.durable |= durable;
        let outcome = Arc::clone(&state.outcome);
        loop {
            if let Some(result) = outcome.get() {
                return result.clone();
            }
            state = self.drive(state, index);
        }
    }

    /// Commits the open batch, or waits for the commit in progress.
    fn drive<'a>(
        &'a self,
        mut state: MutexGuard<'a, State>,
        index: &Index,
    ) -> MutexGuard<'a, State> {
        if state.committing {
            return self
                .changed
                .wait(state)
                .unwrap_or_else(PoisonError::into_inner);
        }
        state.committing = true;
        let ops = std::mem::take(&mut state.ops);
        let outcome = std::mem::take(&mut state.outcome);
        state.memory_bytes = 0;
        let durability = if std::mem::take(&mut state.durable) {
            Durability::Immediate
        } else {
            Durability::None
        };
        drop(state);
        let result = index.apply(ops, durability);
        let mut state = self.lock();
        state.committing = false;
        outcome.get_or_init(|| result);
        self.changed.notify_all();
        state
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
