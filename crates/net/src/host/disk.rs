//! [`Disk`]: a peer's file, with group commit of *saves* (changes to its key-value rows).
//!
//! A write always takes all queued saves, so a crash leaves a state that the peer really had.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use peerglass_core::{Name, Protocol, Save, Time};
use peerglass_mail::internal::paging::Rows;
use peerglass_node::blocking;
use peerglass_store::internal::SavedFileExt;
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::internal::Output;

/// The number of queued rows from which outputs wait even for saves that may lag, to bound memory
/// and stalls.
const MAX_ROWS: usize = 4096;

type Write = Pin<Box<dyn Future<Output = Result<(), SavedError>> + Send + Sync>>;

/// The policy for when a protocol's saves are written. By default: at once, and before any output.
pub(crate) struct Policy<P: Protocol> {
    /// Whether outputs may take effect before this save is written.
    pub(crate) may_lag: fn(&Save) -> bool,
    /// The maximum delay of such a save.
    pub(crate) lag: Duration,
    /// Whether this output has to wait for the saves that `may_lag` does not select.
    pub(crate) depends_on_saves: fn(&Output<P>) -> bool,
    /// The maximum delay of those saves while no output depends on them.
    pub(crate) delay: Duration,
    /// Whether the bytes that this save replaces must be erased from the file.
    pub(crate) erases: fn(&Save) -> bool,
}

pub(super) struct Disk<P: Protocol> {
    shared: Arc<Mutex<Shared>>,
    policy: Policy<P>,
    queue: Queue,
    write: Option<Write>,
    /// The bytes that were queued since [`Self::has_grown`] was last true.
    growth: usize,
}

/// The state shared with a write in progress.
struct Shared {
    /// `None`: the disk was dropped, or has failed.
    file: Option<SavedFile>,
    /// The saves to write. They wait here, because a runtime that shuts down discards work that has
    /// not begun.
    saves: Vec<Save>,
    /// The error of a failed read. The protocol went on without the value, so nothing is written.
    failure: Option<SavedError>,
}

/// A reader of the file, usable from any thread.
struct Reader(Arc<Mutex<Shared>>);

/// The saves of the next write.
#[derive(Default)]
struct Queue {
    /// The latest value of each changed row. `None`: it is deleted.
    rows: BTreeMap<Name, Option<Vec<u8>>>,
    /// Whether outputs have to wait for one of those rows.
    holds_outputs: bool,
    /// When the queued rows have to be written.
    deadline: Option<Time>,
    /// Whether to write them as soon as possible, which may be before the deadline.
    is_due: bool,
}

impl<P: Protocol> Disk<P> {
    pub(super) fn new(file: SavedFile, policy: Policy<P>) -> Self {
        let file = Some(file);
        let saves = Vec::new();
        let failure = None;
        Self {
            shared: Arc::new(
                Shared {
                    file,
                    saves,
                    failure,
                }
                .into(),
            ),
            policy,
            queue: Queue::default(),
            write: None,
            growth: 0,
        }
    }

    /// Adds `saves` to the next write, which becomes due if its deadline has come.
    pub(super) fn queue(&mut self, saves: Option<Vec<Save>>, now: Time) {
        let queue = &mut self.queue;
        let Policy { delay, lag, .. } = &self.policy;
        if let Some(saves) = saves {
            let may_lag = saves.iter().all(self.policy.may_lag);
            let lengths = saves.iter().flat_map(|it| &it.value).map(Vec::len);
            self.growth = self.growth.saturating_add(lengths.sum());
            let rows = saves.into_iter().map(|save| (save.name, save.value));
            queue.rows.extend(rows);
            queue.holds_outputs |= !may_lag || queue.rows.len() >= MAX_ROWS;
            let due = now + if queue.holds_outputs { *delay } else { *lag };
            queue.deadline = Some(queue.deadline.map_or(due, |set| set.min(due)));
        }
        queue.is_due |= queue.deadline.is_some_and(|deadline| deadline <= now);
    }

    /// Returns whether this many bytes were saved since it last returned true.
    pub(super) fn has_grown(&mut self, bytes: usize) -> bool {
        let has_grown = self.growth >= bytes;
        if has_grown {
            self.growth = 0;
        }
        has_grown
    }

    pub(super) fn rows(&self) -> Arc<dyn Rows> {
        Arc::new(Reader(Arc::clone(&self.shared)))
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
            if let Some(failure) = lock(&self.shared).failure.take() {
                return Poll::Ready(Err(failure));
            }
            if !self.queue.is_due {
                return Poll::Ready(Ok(()));
            }
            self.stage_write();
            let shared = Arc::clone(&self.shared);
            let erases = self.policy.erases;
            self.write = Some(Box::pin(blocking(move || lock(&shared).write(erases))));
        }
    }

    /// Writes on this thread. If a background write is in progress, only its saves are written: it
    /// may have failed unnoticed, and later saves must not reach the file without them.
    pub(super) fn write_blocking(&mut self) -> Result<(), SavedError> {
        if self.write.is_none() {
            self.stage_write();
        }
        lock(&self.shared).write(self.policy.erases)
    }

    /// Moves the queued rows into the shared state, from which the next write takes them.
    fn stage_write(&mut self) {
        let rows = std::mem::take(&mut self.queue).rows.into_iter();
        lock(&self.shared).saves = rows.map(|(name, value)| Save { name, value }).collect();
    }
}

impl Shared {
    /// Writes the saves in one transaction.
    fn write(&mut self, erases: fn(&Save) -> bool) -> Result<(), SavedError> {
        let saves = std::mem::take(&mut self.saves);
        match &mut self.file {
            Some(file) if saves.iter().any(erases) => file.write_and_erase(saves),
            Some(file) if !saves.is_empty() => file.write(saves),
            _ => Ok(()),
        }
    }
}

impl Rows for Reader {
    fn read(&self, name: &Name, extract: &dyn Fn(&[u8]) -> Option<Bytes>) -> Option<Bytes> {
        let mut shared = lock(&self.0);
        let found = shared.file.as_ref()?.read(name, extract);
        found
            .map_err(|why| (shared.file, shared.failure) = (None, Some(why)))
            .ok()
    }

    fn scan(&self, label: &str, visit: &mut dyn FnMut(u64, &[u8])) {
        let mut shared = lock(&self.0);
        if let Some(Err(why)) = shared.file.as_ref().map(|file| file.scan(label, visit)) {
            (shared.file, shared.failure) = (None, Some(why));
        }
    }
}

impl<P: Protocol> Drop for Disk<P> {
    fn drop(&mut self) {
        // A program may return from `main` without `close`. No caller is left to get an error.
        let _ = self.write_blocking();
        // The peer can then be started again at once.
        lock(&self.shared).file = None;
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

fn lock(shared: &Mutex<Shared>) -> MutexGuard<'_, Shared> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
