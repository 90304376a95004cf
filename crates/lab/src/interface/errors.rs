//! The errors in setting up a run of a valid scenario.

use std::path::PathBuf;

use peerglass_sim::network::MatrixError;
use peerglass_sim::{ControlError, SetupError};
use peerglass_store::ImportError;
use thiserror::Error;

use crate::scenario::Scope;

/// An error in setting up a run.
#[derive(Debug, Error)]
pub enum RunError {
    /// The content cannot be read.
    #[error(transparent)]
    Content(#[from] ContentError),
    /// The run cannot be planned.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The network cannot be set up.
    #[error("invalid network settings in the scenario: {0}")]
    Network(#[from] SetupError),
    /// The latencies cannot be read.
    #[error(transparent)]
    Latencies(#[from] LatencyTableError),
    /// The simulator rejected an action of the plan.
    #[error("the plan cannot be carried out: {0}")]
    Control(#[from] ControlError),
    /// An event of the fixed `[[order]]` cannot be replayed.
    #[error(
        "event {number} of [[order]] is impossible: {why}. The protocol may have changed since it \
         was written"
    )]
    Order {
        /// The event's position in the order, from 1.
        number: usize,
        /// The reason why the event is impossible.
        why: String,
    },
    /// The protocol has no invariant of the requested name.
    #[error("`{protocol}` has no law `{name}`: there are {known}")]
    Law {
        /// The scenario's protocol.
        protocol: &'static str,
        /// The requested invariant.
        name: &'static str,
        /// The available invariants, separated by commas.
        known: String,
    },
}

/// An error in loading a content.
#[derive(Debug, Error)]
#[error("{}: the content `{name}` cannot be read: {source}", scenario.display())]
pub struct ContentError {
    /// The content's name.
    pub name: String,
    /// The scenario file.
    pub scenario: PathBuf,
    /// The underlying import error.
    pub source: ImportError,
}

/// An error in planning a scenario.
#[derive(Debug, Error)]
pub enum PlanError {
    /// A churn trace is unreadable or invalid.
    #[error(transparent)]
    Trace(#[from] TraceError),
    /// Two sides of a partition overlap, because randomly chosen groups have peers in common.
    #[error("{both} is on two sides of a partition: use disjoint groups for its sides")]
    TwoSides {
        /// The peers that are on both sides.
        both: Scope,
    },
    /// The plan would not fit in memory.
    #[error("the scenario asks for more than {most} {what}: shorten the run, or lower their rate")]
    TooMuch {
        /// The kind of item that exceeds the limit.
        what: &'static str,
        /// The maximum number of such items.
        most: usize,
    },
}

/// An error in reading a trace.
#[derive(Debug, Error)]
pub enum TraceError {
    /// The file cannot be read.
    #[error("cannot read the trace {}: {source}", file.display())]
    Read {
        /// The path of the trace file.
        file: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A line does not contain a valid duration.
    #[error("{}:{line}: `{text}` is not a length: write a number of seconds above zero, in the first \
             column or in one that is called `seconds`", file.display())]
    Line {
        /// The path of the trace file.
        file: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The invalid text.
        text: String,
    },
    /// The file contains no durations.
    #[error("the trace {} is empty: give one length in seconds a line", file.display())]
    Empty {
        /// The path of the trace file.
        file: PathBuf,
    },
}

/// An error in loading a latency table.
#[derive(Debug, Error)]
pub enum LatencyTableError {
    /// The file cannot be read.
    #[error("cannot read the table of latencies {}: {source}", file.display())]
    Read {
        /// The table's path.
        file: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The file is not a valid latency matrix.
    #[error("{}: {source}", file.display())]
    Table {
        /// The table's path.
        file: PathBuf,
        /// The parse error, which describes the allowed format.
        source: MatrixError,
    },
}
