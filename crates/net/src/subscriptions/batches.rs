//! [`Batches`]: a fast path for *transient* publications, which are not stored.
//!
//! A round trip to the driver's task is the main cost of such a publication. So once one has
//! reached a subscriber, the next ones with its topic and options are only queued here, and their
//! callers do not wait. Publications that accumulate before the driver runs are sent as one batch.
//! None is delayed to fill a batch.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use peerglass_mail::internal::subscriptions::{Publish, cost};

/// Maximum size in bytes of a batch of several publications, and of all unsent batches.
const MAX_BATCH: usize = 24 << 10;
const MAX_PENDING: usize = 512 << 10;
/// After this many consecutive publications on the fast path, a caller waits for the driver, so
/// that its loop lets other tasks run.
const MAX_STREAK: usize = 1_024;
const MAX_TOPICS: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct Batches(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The batches that the driver has not taken, each with its size.
    queue: VecDeque<(Publish, usize)>,
    /// Whether publications may still be appended to the last batch in `queue`.
    is_open: bool,
    /// Whether the driver is shutting down, and accepts no more batches.
    is_stopped: bool,
    /// The total size of the queued batches, and of the taken ones that wait for room.
    pending: usize,
    /// The number of publications since a caller last waited for the driver.
    streak: usize,
    /// The latest successful publication of each topic. Only topics that had subscribers are kept.
    validated: BTreeMap<String, Validated>,
}

/// A publication that has succeeded. A later one with the same options and no greater length cannot
/// be refused.
#[derive(Debug)]
pub(super) struct Validated {
    /// The publication without its bodies.
    options: Publish,
    /// The length of the longest validated body. Longer ones do not take the fast path.
    length: usize,
    subscribers: usize,
}

/// The driver's record of a batch, kept until the batch is sent.
#[derive(Debug)]
pub(crate) struct Taken {
    topic: String,
    /// The batch's part of `State::pending`.
    size: usize,
}

impl Validated {
    /// Returns the record for a publication. `None`: it is stored, or may time out.
    pub(super) fn of(publish: &Publish) -> Option<Self> {
        let length = publish.transient.first()?.len();
        let mut options = publish.timeout.is_none().then(|| publish.clone())?;
        options.transient.clear();
        Some(Self {
            options,
            length,
            subscribers: 0,
        })
    }
}

impl Batches {
    /// Queues a publication and takes its body, unless its caller has to wait for the driver.
    /// Returns its likely number of subscriptions. `announce` tells the driver of another batch,
    /// under the lock, so that no call of another thread gets in front of it.
    pub(super) fn offer(&self, publish: &mut Publish, announce: impl FnOnce()) -> Option<usize> {
        let state = &mut *self.lock();
        let size = cost(&publish.transient);
        let length = publish.transient.first()?.len();
        let validated = state.validated.get(&publish.draft.topic);
        let validated =
            validated.filter(|it| can_batch(&it.options, publish) && length <= it.length)?;
        if state.is_stopped || state.pending + size > MAX_PENDING || state.streak >= MAX_STREAK {
            return None;
        }
        (state.pending, state.streak) = (state.pending + size, state.streak + 1);
        let last = state.queue.back_mut().filter(|_| state.is_open);
        let last =
            last.filter(|(batch, total)| *total + size <= MAX_BATCH && can_batch(batch, publish));
        match last {
            Some((batch, total)) => {
                batch.transient.append(&mut publish.transient);
                *total += size;
            }
            None => {
                state.queue.push_back((core::mem::take(publish), size));
                announce();
            }
        }
        state.is_open = true;
        Some(validated.subscribers)
    }

    /// Closes the last batch before a publication takes the slow path. Later publications would
    /// otherwise join that batch and overtake it.
    pub(super) fn seal(&self) {
        let mut state = self.lock();
        (state.is_open, state.streak) = (false, 0);
    }

    /// Notes that a publication has reached this many subscriptions.
    pub(super) fn learn(&self, mut validated: Validated, subscribers: usize) {
        let topic = validated.options.draft.topic.clone();
        let all = &mut self.lock().validated;
        if let Some(old) = all
            .remove(&topic)
            .filter(|old| can_batch(&old.options, &validated.options))
        {
            validated.length = validated.length.max(old.length);
        }
        if all.len() >= MAX_TOPICS {
            all.clear();
        }
        validated.subscribers = subscribers;
        all.extend((subscribers > 0).then_some((topic, validated)));
    }

    /// Refuses all further publications, and returns the number of batches that are left.
    pub(crate) fn stop(&self) -> usize {
        let mut state = self.lock();
        state.is_stopped = true;
        state.queue.len()
    }

    /// Returns the oldest batch.
    pub(crate) fn take(&self) -> Option<(Publish, Taken)> {
        let (publish, size) = self.lock().queue.pop_front()?;
        let topic = publish.draft.topic.clone();
        Some((publish, Taken { topic, size }))
    }

    /// Notes that a batch has gone to this many subscriptions.
    pub(crate) fn finish(&self, batch: &Taken, subscribers: usize) {
        let mut state = self.lock();
        state.pending -= batch.size;
        match state.validated.get_mut(&batch.topic) {
            Some(validated) if subscribers > 0 => validated.subscribers = subscribers,
            _ => drop(state.validated.remove(&batch.topic)),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().pending == 0
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether two publications can share a batch: they have the same topic and options.
fn can_batch(one: &Publish, other: &Publish) -> bool {
    let flags = |publish: &Publish| {
        (
            publish.is_public,
            publish.skips_full,
            publish.waits,
            publish.timeout,
            publish.draft.is_private,
        )
    };
    let is_plain = |it: &Publish| it.draft.key.is_none() && it.draft.life.is_none();
    (&one.draft.topic, &one.headers, flags(one))
        == (&other.draft.topic, &other.headers, flags(other))
        && is_plain(one)
        && is_plain(other)
}
