//! [`Disk`]: a peer's file, and the saves that wait to share a write with later ones.
//!
//! A write always takes all queued saves, so a crash leaves a state that the peer really had.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use peerglass_core::{Name, Protocol, Save, Time};
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::runtime::Output;

/// The number of queued rows that ends a lag early, to bound memory and stalls.
const MAX_ROWS: usize = 4096;

type Write = Pin<Box<dyn Future<Output = Result<(), SavedError>> + Send + Sync>>;

/// When a protocol's saves are written. By default: at once, and before any output.
pub(crate) struct Policy<P: Protocol> {
    /// Whether outputs may take effect before this save is written.
    pub(crate) may_lag: fn(&Save) -> bool,
    /// How long such a save may wait.
    pub(crate) lag: Duration,
    /// Whether this output has to wait for the other saves.
    pub(crate) depends_on_saves: fn(&Output<P>) -> bool,
    /// How long those may wait while no output depends on them.
    pub(crate) delay: Duration,
    /// Whether the bytes that this save replaces must be erased from the file.
    pub(crate) erases: fn(&Save) -> bool,
}

pub(super) struct Disk<P: Protocol> {
    /// A write in progress shares the file. It is `None` once this is dropped.
    file: Arc<Mutex<Option<SavedFile>>>,
    policy: Policy<P>,
    queue: Queue,
    write: Option<Write>,
}

/// The saves of the next write.
#[derive(Default)]
struct Queue {
    /// The latest value of each changed row. `None`: it is deleted.
    rows: BTreeMap<Name, Option<Vec<u8>>>,
    /// Whether outputs have to wait for one of those rows.
    holds_outputs: bool,
    deadline: Option<Time>,
    is_due: bool,
}

impl<P: Protocol> Disk<P> {
    pub(super) fn new(file: SavedFile, policy: Policy<P>) -> Self {
        Self {
            file: Arc::new(Some(file).into()),
            policy,
            queue: Queue::default(),
            write: None,
        }
    }

    /// Adds `saves` to the next write, which becomes due if its deadline has come.
    pub(super) fn queue(&mut self, saves: Option<Vec<Save>>, now: Time) {
        let (queue, Policy { delay, lag, .. }) = (&mut self.queue, &self.policy);
        if let Some(saves) = saves {
            let may_lag = saves.iter().all(self.policy.may_lag);
            let rows = saves.into_iter().map(|save| (save.name, save.value));
            queue.rows.extend(rows);
            queue.holds_outputs |= !may_lag || queue.rows.len() >= MAX_ROWS;
            let due = now + if queue.holds_outputs { *delay } else { *lag };
            queue.deadline = Some(queue.deadline.map_or(due, |set| set.min(due)));
        }
        queue.is_due |= queue.deadline.is_some_and(|deadline| deadline <= now);
    }

    /// Returns when the queued saves have to be written, if there are any.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.queue.deadline
    }

    /// Makes the next write due, if any saves are queued.
    pub(super) fn expedite(&mut self) {
        self.queue.is_due = !self.queue.rows.is_empty();
    }

    /// Returns whether `output` may take effect. If not, a write is due or in progress.
    pub(super) fn releases(&mut self, output: &Output<P>) -> bool {
        self.queue.is_due |= self.queue.holds_outputs && (self.policy.depends_on_saves)(output);
        !self.queue.is_due && self.write.is_none()
    }

    /// Writes on a thread for blocking work, until no write is due.
    pub(super) fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SavedError>> {
        loop {
            if let Some(write) = &mut self.write {
                let written = ready!(write.as_mut().poll(cx));
                self.write = None;
                // Later saves must not reach the file without the lost ones.
                written.inspect_err(|_| self.queue = Queue::default())?;
            }
            if !self.queue.is_due {
                return Poll::Ready(Ok(()));
            }
            self.write = Some(Box::pin(peerglass_node::blocking(self.take_write())));
        }
    }

    /// Writes the queued saves on this thread, unless they could overtake a write in progress.
    pub(super) fn write_blocking(&mut self) -> Result<(), SavedError> {
        if self.queue.rows.is_empty() || self.write.is_some() {
            return Ok(());
        }
        self.take_write()()
    }

    /// Empties the queue, and returns the work that writes it in one transaction.
    fn take_write(&mut self) -> Box<dyn FnOnce() -> Result<(), SavedError> + Send + Sync> {
        let rows = std::mem::take(&mut self.queue).rows.into_iter();
        let (file, erases) = (Arc::clone(&self.file), self.policy.erases);
        Box::new(move || {
            let saves = Vec::from_iter(rows.map(|(name, value)| Save { name, value }));
            match &mut *lock(&file) {
                Some(file) if saves.iter().any(erases) => file.write_and_erase(saves),
                Some(file) => file.write(saves),
                None => Ok(()),
            }
        })
    }
}

impl<P: Protocol> Drop for Disk<P> {
    fn drop(&mut self) {
        // A program may return from `main` without `close`. No caller is left to hear of a failure.
        let _ = self.write_blocking();
        // This waits for a write in progress, so that the peer can be started again at once.
        lock(&self.file).take();
    }
}

impl<P: Protocol> Default for Policy<P> {
    fn default() -> Self {
        Self {
            may_lag: |_| false,
            lag: Duration::ZERO,
            depends_on_saves: |_| true,
            delay: Duration::ZERO,
            erases: |_| false,
        }
    }
}

fn lock(file: &Mutex<Option<SavedFile>>) -> MutexGuard<'_, Option<SavedFile>> {
    file.lock().unwrap_or_else(PoisonError::into_inner)
}
