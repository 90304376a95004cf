//! [`Live`]: a run of any protocol on real peers, as its driver sees it ([`crate::live`]).

use std::any::Any;

use peerglass_core::{Peer, Time};
use peerglass_trace::Totals;
use peerglass_wired::AnyPeer;
use thiserror::Error;

use super::errors::{ContentError, PlanError};
use crate::summary::Findings;

/// A run of a scenario on real peers.
pub trait Live: Send {
    /// Returns the scheduled actions in chronological order. Call it once: it moves the workload's
    /// commands out of the plan.
    fn deeds(&mut self) -> Vec<(Time, Peer, Action)>;

    /// Starts the scenario's clock. `at` is the current time on the peers' clocks.
    fn begin(&mut self, at: Time);

    /// Ends the initialisation phase. `totals` are the message counts so far.
    fn begin_measuring(&mut self, totals: Totals);

    /// Creates the peer `me`, when it starts or restarts.
    fn peer(&self, me: Peer) -> Box<dyn AnyPeer>;

    /// Stores the last state of the peer `me`, when it goes down or the run ends.
    fn gone(&mut self, me: Peer, last: Box<dyn AnyPeer>, is_up: bool);

    /// Returns the metrics of the run, which ended at the scenario time `end`.
    fn findings(&self, end: Time, totals: &Totals) -> Findings;
}

/// A scheduled action that a driver applies to a real peer.
#[derive(Debug)]
pub enum Action {
    /// Starts the peer, from its saved state or from its initial state.
    Up {
        /// True if the peer starts with an empty disk.
        fresh: bool,
    },
    /// Stops the peer abruptly, as in a crash.
    Down,
    /// Passes a command of the protocol to the peer.
    Ask(Box<dyn Any + Send>),
}

/// An error in preparing a scenario for real peers.
#[derive(Debug, Error)]
pub enum LiveError {
    /// The protocol needs its own driver.
    #[error(
        "a scenario about `{0}` runs in the simulator only: use `peerglass node` to run this \
         protocol on real peers"
    )]
    OwnDriver(&'static str),
    /// The protocol has no codec for its messages.
    #[error("`{0}` has no wire format for its messages: give it a codec")]
    NoCodec(&'static str),
    /// The scenario uses a feature that only the simulator supports.
    #[error("{0} is supported in the simulator only: remove it, or run without real peers")]
    Simulated(&'static str),
    /// The shared content cannot be read.
    #[error(transparent)]
    Content(#[from] ContentError),
    /// The run cannot be planned.
    #[error(transparent)]
    Plan(#[from] PlanError),
}
