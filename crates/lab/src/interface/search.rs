//! The input and the result of a model check ([`crate::search`]).

use std::fmt::Debug;
use std::panic::RefUnwindSafe;

use peerglass_check::Limits;
use peerglass_core::describe::Step;
use thiserror::Error;

use super::errors::PlanError;
use super::invariants::Invariants;
use crate::scenario::Scenario;
use crate::scenario::order::Turn;

/// The model checker of one protocol: [`of`](crate::search::of), instantiated with its types.
pub type Searcher =
    fn(&Scenario, &Options, &mut dyn FnMut(usize) -> bool) -> Result<Searched, SearchError>;

/// The goal and bounds of a model check.
#[derive(Clone, Debug)]
pub struct Options {
    /// The protocol's invariants that must hold in every state.
    pub laws: Invariants,
    /// The name of an event. If set, the search looks for the shortest run in which a peer emits
    /// it, instead of checking invariants.
    pub reach: Option<String>,
    /// The bounds of the search.
    pub limits: Limits,
}

/// The reason why a scenario cannot be model-checked.
#[derive(Debug, Error)]
pub enum SearchError {
    /// The named protocol does not support model checking, or only with fewer peers.
    #[error(
        "the states of `{}` cannot be compared{} search random runs with `peerglass hunt FILE` or \
         `Scenario.hunt`", .0, limitation(.0)
    )]
    NotComparable(&'static str),
    /// The scenario's joins and requests cannot be scheduled.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// A requested invariant belongs to another protocol, or depends on timing.
    #[error("the model checker for `{protocol}` knows no law `{name}`: there are {known}")]
    NoLaw {
        /// The scenario's protocol.
        protocol: &'static str,
        /// The name of the requested invariant.
        name: &'static str,
        /// The comma-separated invariants that can be checked.
        known: String,
    },
}

/// The maximum number of peers if states cannot be compared. With more, a search would fill the
/// memory within a few events.
pub(crate) const MAX_CHECKED_PEERS: u32 = 32;

fn limitation(protocol: &str) -> String {
    match protocol {
        "files" => " or rebuilt without the driver that moves its blocks, so it cannot be \
                    model-checked: check its DHT alone with `protocol = \"kademlia\"`, or"
            .to_owned(),
        _ => format!(", so a model check takes at most {MAX_CHECKED_PEERS} peers: use fewer, or"),
    }
}

/// The result of a model check.
#[derive(Clone, Debug)]
pub struct Searched {
    /// A run that violates an invariant or reaches the requested event: the shortest, unless the
    /// search had to stop.
    pub found: Option<Found>,
    /// The number of states explored.
    pub states: usize,
    /// The number of transitions explored.
    pub steps: u64,
    /// The number of handler calls made.
    pub calls: usize,
    /// A description of the coverage: [`Searched::bounds`], followed by [`Searched::gaps`].
    pub covered: String,
    /// True if every reachable state was explored.
    pub is_complete: bool,
}

/// A counterexample, or a run that reaches the requested event.
#[derive(Clone, Debug)]
pub struct Found {
    /// The violated invariant, or `None` if the search was for an event.
    pub law: Option<&'static str>,
    /// A description of the violation or the event reached.
    pub says: String,
    /// The number of faults injected in the run.
    pub surprises: u32,
    /// The run's events in order, each with its effects.
    pub order: Vec<Turn>,
}

/// Invariants that are not written in Rust. They read each peer as a `DescribedPeer`.
pub trait ExternalInvariants: Send + Sync + RefUnwindSafe {
    /// Describes the violation in a state, if there is one.
    fn judge(&self, peers: &[DescribedPeer]) -> Option<String>;
}

/// A peer's state and events, in the form of trace records.
#[derive(Debug)]
#[non_exhaustive]
pub struct DescribedPeer {
    /// Whether it is running.
    pub is_up: bool,
    /// A state record for each field that the peer exposes through `Protocol::show`, evaluated at
    /// time 0 of its clock.
    pub fields: Vec<Step>,
    /// The events that it has emitted.
    pub events: Vec<Step>,
}
