//! [`Alarm`]: a timer that can be set again, built from timers that cannot be cancelled.

use crate::{Cx, Protocol, Time};

/// The earliest time at which some state needs attention.
///
/// Setting it starts a timer only if none fires by then. A timer that an earlier one has replaced
/// still fires, and [`Alarm::fire`] tells the two apart. The handler sets the alarm again for
/// whatever is left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Alarm(Option<Time>);

impl Alarm {
    /// Has `timer` fire at `at`, unless the alarm is set for that time or an earlier one.
    pub fn set<P: Protocol>(&mut self, at: Time, timer: P::Timer, cx: &mut Cx<'_, P>) {
        if self.0.is_none_or(|set| at < set) {
            self.0 = Some(at);
            cx.wake_in(at.since(cx.now()), timer);
        }
    }

    /// Clears the alarm if it is due, and returns whether it was.
    pub fn fire(&mut self, now: Time) -> bool {
        self.0.take_if(|set| *set <= now).is_some()
    }

    /// Returns whether [`Alarm::fire`] would clear it.
    #[must_use]
    pub fn is_due(&self, now: Time) -> bool {
        self.0.is_some_and(|set| set <= now)
    }

    /// Returns whether a timer is pending.
    #[must_use]
    pub const fn is_set(&self) -> bool {
        self.0.is_some()
    }
}
