//! [`SendWindow`]: the send state of a path. [`BatchQueue`]: a contact's unsent transient
//! publications.
//!
//! A *batch* holds publications that are neither stored nor retransmitted. It is sent in *rounds*
//! (bursts of frames), and an *answer* is the selective acknowledgement (`GOT`) of one. The
//! *window* is the path's congestion window.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;
use peerglass_core::Time;

use crate::congestion::Congestion;
use crate::flight::{Flight, Limits};
use crate::labels::Label;
use crate::paths::Path;

/// A queue with this many bytes takes no further publications. Their publish calls block instead,
/// and so can still skip the subscriber.
const MAX_QUEUED: usize = 16 << 10;

/// The congestion window and timers of one path to one contact.
#[derive(Clone, Debug, Default)]
pub(crate) struct SendWindow {
    pub(crate) congestion: Congestion,
    /// The window's total of sent bytes after the latest message's first round. Within a priority,
    /// a new message goes before the flights and queues whose last rounds have a higher total.
    pub(crate) admitted: u64,
    /// That total after the last batch round that requested a `GOT`, until the `GOT` arrives.
    pub(crate) awaited: Option<u64>,
    /// The time at which a batch continues without a response, and the length of that timeout.
    pub(crate) deadline: Option<Time>,
    pub(crate) timeout: Duration,
    /// The send time of a round that waits only for pacing.
    pub(crate) resumes_at: Option<Time>,
    /// The time of the last answer, and the sum of the timeouts since.
    pub(crate) answered: Time,
    pub(crate) waited: Duration,
    /// The send time of the round that had the first of those timeouts.
    pub(crate) overdue: Option<Time>,
    /// The latest round trip, which includes the wait in all queues along the path.
    pub(crate) latest_rtt: Duration,
}

/// The plain or the private batches for one contact. They leave in order, by one path at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchQueue {
    /// The batches that have not left completely, and their bytes.
    pub(crate) batches: VecDeque<Batch>,
    bytes: usize,
    /// The first batch, encrypted for the path that was best when it reached the front.
    pub(crate) head: Option<Head>,
    /// The path in use, which has a window. A batch for another path waits until this one has
    /// drained.
    pub(crate) path: Option<Path>,
    /// The time of the last round, and the window's total after the last counted round.
    pub(crate) left: Time,
    pub(crate) sent_total: u64,
    /// Whether the last round was counted in the congestion window, so that an answer can show that
    /// it has arrived.
    pub(crate) is_counted: bool,
    pub(crate) switch: Option<Switch>,
    /// The time when an earlier path last showed progress.
    pub(crate) last_progress: Time,
}

/// The control item of some transient publications.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub(crate) body: Bytes,
    pub(crate) publications: usize,
    /// Whether the receiver sends a `GOT` for the frame that completes the batch. Versions up to
    /// 0.1.3 do not.
    pub(crate) is_answered: bool,
    /// Whether it was left at the end of its queue when no further round could be sent.
    pub(crate) has_waited: bool,
}

/// An encrypted batch at the front of its queue.
#[derive(Clone, Debug)]
pub(crate) struct Head {
    pub(crate) path: Path,
    pub(crate) flight: Flight,
    pub(crate) label: Option<Label>,
    /// The bytes sent so far.
    pub(crate) sent: usize,
}

/// A queue's pending switch to another path. It waits until the rounds on the old path are
/// acknowledged, or until the timeout at `due`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Switch {
    pub(crate) due: Time,
    /// Whether those rounds had left the pacer when the timeout was set. If not, it is extended
    /// when it expires.
    pub(crate) is_last: bool,
}

impl BatchQueue {
    /// Returns the number of unsent bytes.
    pub(crate) fn queued(&self) -> usize {
        let sent = self.head.as_ref().map_or(0, |head| head.sent);
        self.bytes.saturating_sub(sent)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.queued() >= MAX_QUEUED
    }

    /// Returns whether its next round takes `path`, with no path switch pending.
    pub(crate) fn is_ready(&self, path: Path) -> bool {
        self.path == Some(path) && self.head.as_ref().is_some_and(|head| head.path == path)
    }

    pub(crate) fn push(&mut self, batch: Batch) {
        self.bytes += batch.body.len();
        self.batches.push_back(batch);
    }

    /// Removes the first batch.
    pub(crate) fn pop(&mut self) {
        self.bytes -= self.batches.pop_front().map_or(0, |batch| batch.body.len());
        self.head = None;
    }

    pub(crate) fn clear(&mut self) {
        (self.batches, self.bytes, self.head) = (VecDeque::new(), 0, None);
    }
}

/// The state of the path that transient publications take to a contact.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SendPathState {
    /// Whether another batch would have to queue.
    pub(crate) is_full: bool,
    /// Whether a batch is still unsent.
    pub(crate) is_sending: bool,
    /// The time for which the link has been saturated or unresponsive or, at a known rate, will
    /// stay saturated. Zero if only the window is too small.
    pub(crate) congested_for: Duration,
    /// The start of the path's silence, and the allowed response delay beyond the RTT. The path is
    /// not silent while frames are queued or their response is not yet due.
    pub(crate) silent_since: Time,
    pub(crate) slack: Duration,
}

impl SendWindow {
    /// Returns whether a batch waits for the window, or for an answer. Short batches may request no
    /// `GOT`.
    pub(crate) const fn is_busy(&self) -> bool {
        self.deadline.is_some()
    }

    /// Returns how much later than its round trip an answer may come. On a rate-limited path, the
    /// RTT estimate excludes queueing delay, and the delay at a gateway depends on other senders.
    pub(crate) fn slack(&self, limits: Limits) -> Duration {
        match limits.slack.is_zero() {
            true => Duration::ZERO,
            false => limits.slack.max(self.latest_rtt) * 2,
        }
    }

    /// Passes an answer to the window, and returns its measurement.
    pub(crate) fn acknowledge(
        &mut self,
        envelope_id: u64,
        has_arrived: impl Fn(u32) -> bool,
        now: Time,
    ) -> Option<(usize, Duration)> {
        let sample = self.congestion.acknowledge(envelope_id, has_arrived, now);
        self.awaited
            .take_if(|end| self.congestion.has_settled(*end));
        (self.answered, self.waited, self.deadline) = (now, Duration::ZERO, None);
        self.overdue = None;
        self.latest_rtt = sample.map_or(self.latest_rtt, |(_, rtt)| rtt);
        sample
    }

    /// Takes an envelope out of the window, because no answer to it is expected any more.
    pub(crate) fn forget(&mut self, envelope_id: u64) {
        self.congestion.forget(envelope_id);
        let settled = self
            .awaited
            .take_if(|end| self.congestion.has_settled(*end));
        if settled.is_some() {
            self.deadline = None;
        }
    }
}
