//! [`Pipe`]: the congestion window of a path, and the transient publications that wait for it.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::Time;

use crate::congestion::Congestion;
use crate::flight::Flight;
use crate::labels::Label;
use crate::paths::Path;

/// What is sent to one contact by one path.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pipe {
    pub(crate) congestion: Congestion,
    /// The batches that have not left completely, and their bytes.
    pub(crate) queue: VecDeque<Batch>,
    pub(crate) queued: usize,
    /// The path of the batches before these, which they must not overtake while that answers.
    pub(crate) follows: Option<Path>,
    /// The total of the window after the last round of a batch, and after the last that asked.
    pub(crate) turn: u64,
    pub(crate) awaited: Option<u64>,
    /// When a batch goes on without an answer, and after how long that is.
    pub(crate) deadline: Option<Time>,
    pub(crate) timeout: Duration,
    /// When a round may leave that waits only for its time.
    pub(crate) resumes: Option<Time>,
    /// The time of the last answer, and the sum of the timeouts since.
    pub(crate) answered: Time,
    pub(crate) waited: Duration,
}

/// A sealed batch of transient publications.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub(crate) flight: Flight,
    pub(crate) label: Option<Label>,
    pub(crate) publications: usize,
    /// Whether its receiver answers the frame that completes it. Those up to 0.1.3 do not.
    pub(crate) is_answered: bool,
    pub(crate) has_waited: bool,
}

/// The state of the path that transient publications take to a contact.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Outlet {
    /// Whether another batch would have to queue.
    pub(crate) is_full: bool,
    /// For how long the link has been full or unanswered. Zero while only the window is too small.
    pub(crate) congested_for: Duration,
    /// When it last showed progress, and how much later than its round trip an answer may come.
    pub(crate) progressed: Time,
    pub(crate) slack: Duration,
}

impl Pipe {
    /// Returns whether batches wait, or the last of them may not have arrived.
    pub(crate) const fn is_busy(&self) -> bool {
        self.deadline.is_some()
    }

    /// Passes an answer to the window, and returns its measurement.
    pub(crate) fn acknowledge(
        &mut self,
        parcel: u64,
        has_arrived: impl Fn(u32) -> bool,
        now: Time,
    ) -> Option<(usize, Duration)> {
        let sample = self.congestion.acknowledge(parcel, has_arrived, now);
        self.awaited
            .take_if(|end| self.congestion.has_settled(*end));
        (self.answered, self.waited, self.deadline) = (now, Duration::ZERO, None);
        sample
    }
}
