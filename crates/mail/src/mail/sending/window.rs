//! [`Window`]: how many short messages may be unacknowledged on a fast path.
//!
//! Between nearby peers, a round trip consists mostly of flushes, each of which covers at most one
//! window. A wider window therefore raises the rate (`xtask/bench/durable.py`). On a slow path it
//! would only lengthen queues, so it stays wide only while acknowledgements are prompt.

use core::time::Duration;

use super::AT_ONCE;
use crate::flight::Flight;
use crate::paths::{Path, is_route};

const MAX_SLOTS: usize = 128;
/// The further slots are used only below this many bytes in flight, so that a burst fits into the
/// buffer of a UDP socket.
const MAX_BYTES: usize = 48 << 10;
/// The longest round trip that widens the window.
const PROMPT: Duration = Duration::from_millis(100);

/// The number of slots beyond [`AT_ONCE`].
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::mail) struct Window(usize);

impl Window {
    /// Returns the number of slots while `bytes` are in flight.
    pub(super) const fn slots(self, bytes: usize) -> usize {
        AT_ONCE + if bytes < MAX_BYTES { self.0 } else { 0 }
    }

    /// Adapts to the acknowledgement of `flight`. `rtt` is `None` if it was sent more than once.
    pub(super) fn adapt(&mut self, flight: &Flight, path: Path, rtt: Option<Duration>) {
        // Other peers share the queues of a gateway, and of a transport with a rate.
        let is_shared = is_route(path.carrier) || !flight.slack.is_zero();
        self.0 = match rtt.filter(|_| !is_shared) {
            Some(rtt) if rtt <= PROMPT => (self.0 + 1).min(MAX_SLOTS - AT_ONCE),
            Some(_) => self.0.saturating_sub(1),
            None => 0,
        };
    }
}
