//! [`Auditor`]: executes runs of a search again, without its shortcuts.
//!
//! A search caches handler calls and the results of invariants, which is sound only if both are
//! pure functions of the states. A system that cannot guarantee this has an auditor. It gets each
//! counterexample and a sample of the passing runs, with all that the search believes about them.

use core::time::Duration;

use crate::system::{Event, Outcome, System, View};

/// The receiver of the runs to execute again.
pub trait Auditor<S: System + ?Sized> {
    /// Gets the `steps` of a run from its start. The auditor keeps what it finds, and can end the
    /// search through that search's `should_continue`.
    fn audit(&self, steps: &[Audited<'_, S>], ending: &Ending<'_, S>);
}

/// One event of a run. Once all peers have started, the invariants are evaluated after each.
#[non_exhaustive]
pub struct Audited<'a, S: System + ?Sized> {
    /// What the event has done to a peer. `None` for a message or a request that reached none.
    pub change: Option<Change<'a, S>>,
    /// Whether the at-rest invariants held afterwards, if they were evaluated.
    pub holds_at_rest: Option<bool>,
}

/// A handler call or a crash, with its result.
#[non_exhaustive]
pub struct Change<'a, S: System + ?Sized> {
    /// The cause.
    pub call: Invocation<'a, S>,
    /// The handler's outcome with its index, or `None` for a crash.
    pub outcome: Option<(usize, Outcome<S>)>,
    /// Whether the outcome may lack timers, because the peer has too many.
    pub lacks_timers: bool,
    /// The peer afterwards.
    pub after: View<'a, S>,
}

/// The arguments of a handler call. With neither `event` nor `unreachable`, the peer crashes.
#[non_exhaustive]
pub struct Invocation<'a, S: System + ?Sized> {
    /// The peer.
    pub peer: usize,
    /// Its state before the call.
    pub state: Option<&'a S::State>,
    /// Its clock.
    pub now: Duration,
    /// The event for [`System::handle`].
    pub event: Option<Event<'a, S>>,
    /// The other peer for [`System::unreachable`].
    pub unreachable: Option<usize>,
    /// For a timer, its index among the pending ones, in the order in which they were set.
    pub timer: Option<usize>,
    /// Varies the handler's random numbers.
    pub salt: u32,
}

/// How a run has ended. It has passed if all fields are `None`.
#[non_exhaustive]
pub struct Ending<'a, S: System + ?Sized> {
    /// The description of a violation in the last state.
    pub says: Option<&'a str>,
    /// The error that has ended the search.
    pub error: Option<&'a S::Error>,
    /// The handler call after the last step that has returned an error.
    pub failed: Option<Invocation<'a, S>>,
}
