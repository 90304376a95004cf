//! [`Attempt`]: the holder's state for retransmitting a redemption until it times out.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::Time;
use peerglass_core::internal::backoff;

use super::ticket::AccessTicket;
use crate::interface::Tag;

/// Bounds of the interval between retransmissions.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(250);
const LONGEST_INTERVAL: Duration = Duration::from_secs(2);

/// The application's redemptions that have no verdict yet, by attempt.
pub(super) type Attempts = BTreeMap<u64, Attempt>;

#[derive(Clone, Debug)]
pub(super) struct Attempt {
    pub(super) tag: Tag,
    pub(super) ticket: AccessTicket,
    deadline: Time,
    interval: Duration,
}

impl Attempt {
    pub(super) fn new(tag: Tag, ticket: AccessTicket, deadline: Time) -> Self {
        Self {
            tag,
            ticket,
            deadline,
            interval: SHORTEST_INTERVAL,
        }
    }

    /// Returns how long to wait after a transmission at `now`, and backs off. `None`: timed out.
    pub(super) fn next_wait(&mut self, now: Time) -> Option<Duration> {
        let wait = self.interval.min(self.deadline.since(now));
        self.interval = backoff::delay(self.interval, 1, LONGEST_INTERVAL);
        (!wait.is_zero()).then_some(wait)
    }
}
