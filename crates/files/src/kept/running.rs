//! [`Running`]: the tasks of a node's kept downloads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peerglass_store::DiskStore;
use peerglass_store::update::{Bin, Mark};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::{Kept, KeptState, Record};

const REPLACED: &str = "the copy has other content, from another `get` or from before it was away: \
                        repeating `get --keep` brings it to the kept version, and keeps your \
                        changes. If a `get` has replaced files, `peerglass undo` puts them back";

/// The time without a new block after which a download says that it is stalled.
const STALL: Duration = Duration::from_secs(30);
const STALLED: &str = "no block has arrived lately: unless a link or disk is very slow, the sender \
                       is away or busy, or has changed a file and has to share or publish it again";

/// The tasks, by the ids of their records.
#[derive(Clone, Default)]
pub(crate) struct Running(Arc<Mutex<BTreeMap<u64, Task>>>);

/// A guard that aborts all tasks when dropped, because they would keep the node running.
pub(crate) struct EndDownloads(pub(crate) Running);

struct Task {
    handle: JoinHandle<()>,
    /// It is newer than the saved one while the disk is full.
    record: watch::Receiver<Record>,
    activity: watch::Receiver<Activity>,
}

/// The state of a task that is not in its record.
#[derive(Clone, Debug, Default)]
pub(crate) struct Activity {
    /// The verified bytes and the total, while blocks are arriving.
    pub(crate) progress: Option<(u64, u64)>,
    /// The same in any stage, also one that only reads the disk.
    pub(crate) measured: Option<(u64, u64)>,
    /// When the running attempt began, or `measured` last changed.
    pub(crate) progressed: Option<Instant>,
    /// Whether the task has completed and recorded a version.
    pub(crate) has_arrived: bool,
    /// The error of the last fetch.
    pub(crate) fetch_error: Option<String>,
    /// The reason why the latest publication was not accepted.
    pub(crate) publication_error: Option<String>,
}

impl Running {
    pub(crate) fn add(
        &self,
        id: u64,
        handle: JoinHandle<()>,
        record: watch::Receiver<Record>,
        activity: watch::Receiver<Activity>,
    ) {
        let task = Task {
            handle,
            record,
            activity,
        };
        if let Some(earlier) = self.tasks().insert(id, task) {
            earlier.handle.abort();
        }
    }

    pub(crate) fn has(&self, id: u64) -> bool {
        self.tasks().contains_key(&id)
    }

    /// Cancels a task, and waits until it no longer changes its target.
    pub(crate) async fn end(&self, id: u64) {
        let task = self.tasks().remove(&id);
        if let Some(Task {
            handle,
            mut activity,
            ..
        }) = task
        {
            handle.abort();
            // The task and its blocking threads hold the senders.
            while activity.changed().await.is_ok() {}
        }
    }

    /// Waits until a task receives blocks, has completed a version, has failed or has ended.
    pub(crate) async fn first_activity(&self, id: u64) {
        let activity = self.tasks().get(&id).map(|it| it.activity.clone());
        if let Some(mut activity) = activity {
            let has_activity =
                |it: &Activity| it.has_arrived || it.progress.is_some() || it.fetch_error.is_some();
            drop(activity.wait_for(has_activity).await);
        }
    }

    /// Describes a download. It blocks.
    pub(crate) fn describe(&self, id: u64, saved: &Record, store: &DiskStore) -> Kept {
        let state = |it: &Task| (it.record.borrow().clone(), it.activity.borrow().clone());
        let (record, activity) = self.tasks().get(&id).map(state).unzip();
        let record = record.as_ref().unwrap_or(saved);
        let displaced = Bin::of(&record.target()).displaced_since(Mark::default());
        // Nothing can be undone on a copy that is missing.
        let displaced = displaced.filter(|_| record.target().exists() && !record.is_missing());
        let kept = Kept {
            bin: displaced.map(|it| it.directory.display().to_string()),
            ..record.describe()
        };
        let Some(activity) = activity else {
            return kept;
        };
        let (state, (done, total)) = match (record.current(), activity.progress) {
            (Some(_), _) if record.is_missing() => (KeptState::Missing, (0, kept.total)),
            (Some(_), _) => (KeptState::Complete, (kept.done, kept.total)),
            (None, Some(progress)) => (KeptState::Fetching, progress),
            (None, None) => (KeptState::Waiting, (0, 0)),
        };
        let fetch_error = activity.fetch_error.filter(|_| state == KeptState::Waiting);
        let is_stalled = activity.progressed.is_some_and(|it| it.elapsed() > STALL);
        let stalled = (record.current().is_none() && is_stalled).then(|| STALLED.to_owned());
        let is_replaced = state == KeptState::Complete && record.is_replaced(store);
        let replaced = is_replaced.then(|| REPLACED.to_owned());
        Kept {
            state,
            done,
            total,
            problem: activity
                .publication_error
                .or(fetch_error)
                .or(stalled)
                .or(replaced),
            ..kept
        }
    }

    fn tasks(&self) -> MutexGuard<'_, BTreeMap<u64, Task>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for EndDownloads {
    fn drop(&mut self) {
        self.0.tasks().values().for_each(|task| task.handle.abort());
    }
}
