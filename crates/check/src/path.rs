//! [`Moment`]: one event of a run that the checker found.

use crate::script::Act;
use crate::system::{Surprise, System};

/// The changes of the partition and the waits between the events of a run. Each has the number of
/// events before it.
#[doc(hidden)]
pub type GlobalEvents = Vec<(usize, Act)>;

/// The events of a run.
pub(crate) struct Trace<S: System> {
    pub(crate) path: Vec<Moment<S>>,
    /// One for each event.
    pub(crate) details: Vec<Detail>,
    pub(crate) global_events: GlobalEvents,
}

impl<S: System> Default for Trace<S> {
    fn default() -> Self {
        Self {
            path: Vec::new(),
            details: Vec::new(),
            global_events: Vec::new(),
        }
    }
}

impl<S: System> Trace<S> {
    pub(crate) fn global_event(&mut self, act: Act) {
        self.global_events.push((self.path.len(), act));
    }

    /// Keeps the first `events`.
    pub(crate) fn truncate(&mut self, events: usize) {
        self.path.truncate(events);
        self.details.truncate(events);
        self.global_events.retain(|(before, _)| *before <= events);
    }
}

/// One event of a run: what happened, to whom, and what that peer did.
#[derive(Debug)]
pub struct Moment<S: System> {
    /// To whom.
    pub peer: usize,
    /// What.
    pub what: What<S>,
    /// Whether it was a surprise.
    pub surprise: Option<Surprise>,
    /// The peer's state before; `None` when it had none.
    pub before: Option<S::State>,
    /// The peer's state after.
    pub after: Option<S::State>,
    /// What it sent, and to whom.
    pub sent: Vec<(usize, S::Message)>,
    /// What it told its application.
    pub told: Vec<S::Told>,
}

/// What happened.
#[derive(Debug)]
pub enum What<S: System> {
    /// The peer came up.
    Start,
    /// A message arrived, was lost, or returned to its sender ([`Detail::is_unreachable`]).
    Message {
        /// Who sent it.
        from: usize,
        /// What.
        message: S::Message,
    },
    /// A timer fired.
    Timer(S::Timer),
    /// The application asked for the thing of this number. A peer that is down misses it.
    Ask(usize),
    /// The peer went down.
    Crash,
}

/// What a replay needs to know about an event besides its [`Moment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Detail {
    /// The index of the outcome among those that the handler returned.
    pub outcome: usize,
    /// For a timer, its index among the peer's pending timers, in the order in which they were set.
    pub timer: usize,
    /// For a message, whether it is the peer's own, returned because `from` is unreachable. The
    /// peer handled it with [`System::unreachable`].
    pub is_unreachable: bool,
    /// For a lost message, whether it is lost because its sender has crashed for good
    /// ([`Model::permanent_crashes`](crate::Model::permanent_crashes)). That is part of the crash,
    /// and does not count as a surprise of its own.
    pub is_cut_off: bool,
    /// For a lost message, whether a partition has dropped it. That is no fault of its own either.
    pub is_partitioned: bool,
    /// What the handler got as the salt of [`System::handle_salted`].
    #[doc(hidden)]
    pub salt: u32,
}
