//! [`Moment`]: one event of a run that the checker found.

use crate::internal::script::{Act, GlobalEvents};
use crate::system::{InjectedFault, System};

/// The events of a run.
pub(crate) struct Trace<S: System> {
    pub(crate) path: Vec<Moment<S>>,
    /// One entry for each event in `path`.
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

/// One event of a run, with the peer's reaction to it.
#[derive(Debug)]
pub struct Moment<S: System> {
    /// The peer at which the event occurred.
    pub peer: usize,
    /// The event.
    pub what: What<S>,
    /// The kind of fault, if the event was one.
    pub surprise: Option<InjectedFault>,
    /// The peer's state before the event, or `None` if it had none.
    pub before: Option<S::State>,
    /// The peer's state after the event.
    pub after: Option<S::State>,
    /// The messages that the peer sent, each with its receiver.
    pub sent: Vec<(usize, S::Message)>,
    /// The events that the peer emitted to its application.
    pub told: Vec<S::Told>,
}

/// The event of a `Moment`.
#[derive(Debug)]
pub enum What<S: System> {
    /// The peer started or restarted.
    Start,
    /// A message arrived, was lost, or returned to its sender ([`Detail::is_unreachable`]).
    Message {
        /// The sender.
        from: usize,
        /// The message.
        message: S::Message,
    },
    /// A timer fired.
    Timer(S::Timer),
    /// The application made the request with this index. A peer that is down misses it.
    Ask(usize),
    /// The peer crashed.
    Crash,
}

/// The data that a replay needs about an event besides its [`Moment`].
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
    /// For a lost message, whether it is lost because its sender has crashed, either permanently
    /// ([`Model::permanent_crashes`](crate::Model::permanent_crashes)) or while streaming it. That
    /// is part of the crash, and does not count as a separate fault.
    pub is_cut_off: bool,
    /// For a lost message, whether a partition dropped it. That is not a separate fault either.
    pub is_partitioned: bool,
    /// The salt that was passed to `Hooks::handle_salted`.
    #[doc(hidden)]
    pub salt: u32,
}
