//! [`Alarm`]: a resettable timer, built from timers that cannot be cancelled.

use crate::{Cx, Protocol, Time};

/// The earliest time at which some state needs attention.
///
/// Setting the alarm starts a timer only if no pending timer fires by then. A superseded timer
/// still fires, and [`Alarm::fire`] detects that it is stale. The handler must set the alarm again
/// for any remaining deadlines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Alarm(Option<Time>);

impl Alarm {
    /// Schedules `timer` for `at`, unless the alarm is set for that time or an earlier one.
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

    /// Returns whether [`Alarm::fire`] would clear the alarm.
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
