//! [`Controls`]: a run that its caller advances event by event, inspects and changes.
//!
//! ```text
//!   Runner ──controls──▶ step, end               the same events as `Runner::run`
//!                        host, in_flight, timers the simulator's state
//!                        inject, ask             more `[[fault]]` and `[[workload]]` tables
//!                        add_peer                one more peer
//!                        request, reply          a file-sharing call at one peer, and its result
//!                        intervene               a change to a message, a timer or the partitions
//!                        intercept               a tap on every message
//!                        advance, refocus        a recording of one time window
//! ```
//!
//! An injected table is appended to the run's scenario and checked with it, so it means what it
//! would mean in the file.

use crate::Scenario;

pub use crate::files::attacker::{Messages, Response};
pub use crate::hosted::{Sharing, sharing_row};
pub use crate::interface::{
    AnyCodec, Arrival, Call, Controls, InjectError, Interceptor, Packet, Reply, Request, Verdict,
};

/// Returns `scenario` for a run whose [`Controls`] will be used.
#[must_use]
pub fn stepped(mut scenario: Scenario) -> Scenario {
    scenario.origin.is_stepped = true;
    scenario
}
