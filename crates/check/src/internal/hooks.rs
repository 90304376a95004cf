//! [`Hooks`]: what a search asks of our own systems, beyond [`System`].

use core::time::Duration;

use super::audit::Auditor;
use crate::gap::Gaps;
use crate::system::{Event, Outcome, System, View};

/// The hooks of a system with impure or random handlers, caches, or states that cannot be compared.
pub trait Hooks<S: System + ?Sized> {
    /// Fails if a peer has answered a request that was not made. `asked` returns the number of
    /// requests that a peer's application has made, which another peer's handler cannot know.
    fn check_answers(
        &self,
        _peers: &[View<'_, S>],
        _asked: &dyn Fn(usize) -> usize,
    ) -> Result<(), S::Error> {
        Ok(())
    }

    /// Returns whether `error` asks the search to stop, as Ctrl-C does. The search then reports
    /// [`Gap::Interrupted`](crate::Gap::Interrupted) instead of the error.
    fn is_interrupt(&self, _error: &S::Error) -> bool {
        false
    }

    /// Signals that the states passed to invariants are being freed. Clear any cache that is keyed
    /// by their memory addresses.
    fn forget(&self) {}

    /// Returns whether states can be compared by value. Otherwise a state is identified by the
    /// events that led to it. The random search then calls no handler speculatively.
    fn has_comparable_states(&self) -> bool {
        true
    }

    /// Resets the invariants before a random run, and returns whether they are stateful. Stateful
    /// invariants see every state of the run, in order.
    fn reset_invariants(&self) -> Result<bool, S::Error> {
        Ok(false)
    }

    /// Returns whether a random search has time to continue a long run.
    fn has_time_left(&self) -> Result<bool, S::Error> {
        Ok(true)
    }

    /// Returns the text by which a saved counterexample names a message.
    fn message_text(&self, message: &S::Message) -> String {
        format!("{message:?}")
    }

    /// Returns the text by which a saved counterexample names a timer.
    fn timer_text(&self, timer: &S::Timer) -> String {
        format!("{timer:?}")
    }

    /// Returns the auditor of a system whose handlers or invariants may be impure.
    fn auditor(&self) -> Option<&dyn Auditor<S>> {
        None
    }

    /// Calls [`System::handle_with_gaps`] of `system`, whose hooks these are. If that reports
    /// [`Gap::Random`](crate::Gap::Random), each nonzero `salt` gives different random numbers.
    fn handle_salted(
        &self,
        system: &S,
        (peer, state): (usize, Option<&S::State>),
        now: Duration,
        event: Event<'_, S>,
        _salt: u32,
        gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<S>>, S::Error> {
        system.handle_with_gaps(peer, state, now, event, gaps)
    }
}

/// The hooks of a system that needs none.
pub(crate) struct NoHooks;

impl<S: System + ?Sized> Hooks<S> for NoHooks {}
