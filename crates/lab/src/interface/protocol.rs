//! The type-erased interface of a protocol, from its registry entry to one run.

use std::io;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use peerglass_core::Time;
use peerglass_core::layout::Format;
use peerglass_sim::{Panic, Stats, Violation};
use peerglass_trace::{Recorder, Totals};

use super::controls::Controls;
use super::engine::Engine;
use super::errors::{ContentError, RunError};
use super::invariants::Invariants;
use super::live::{Live, LiveError};
use super::search::Searcher;
use crate::outcomes::Outcomes;
use crate::scenario::{Behaviour, Located, Scenario, ScenarioError};
use crate::summary::Findings;

/// A protocol that scenarios can name: a row of the registry ([`crate::registry`]).
pub trait AnyProtocol: Sync + RefUnwindSafe {
    /// Returns the protocol's name in scenario files.
    fn name(&self) -> &'static str;

    /// Returns whether this is file sharing, the default protocol of a scenario.
    fn shares_files(&self) -> bool {
        false
    }

    /// Returns whether its workloads are those of file sharing.
    #[doc(hidden)]
    fn has_file_workloads(&self) -> bool {
        self.shares_files()
    }

    /// Parses the protocol's own table of a scenario file.
    ///
    /// # Errors
    /// Returns the error in the table, with its position.
    fn read(&self, table: Located<'_>) -> Result<(), toml::de::Error>;

    /// Validates the protocol-specific parts of `scenario`.
    ///
    /// # Errors
    /// Returns the first validation error.
    fn check(&self, scenario: &Scenario) -> Result<(), ScenarioError>;

    /// Returns whether the protocol makes no use of `feature` in `scenario`.
    fn ignores(&self, _scenario: &Scenario, _feature: Feature) -> bool {
        false
    }

    /// Returns whether the protocol defines `behaviour`, one of the Byzantine behaviours that
    /// depend on the protocol ([`Subject::forgery`](crate::subject::Subject::forgery)).
    #[doc(hidden)]
    fn defines(&self, _scenario: &Scenario, _behaviour: Behaviour) -> bool {
        self.shares_files()
    }

    /// Returns the field layouts of the messages, by protocol name.
    fn formats(&self) -> &'static [(&'static str, &'static Format)];

    /// Returns the names of the protocol's own invariants.
    fn laws(&self) -> &'static [&'static str];

    /// Returns the name and the statement of each of the protocol's own invariants.
    #[doc(hidden)]
    fn invariant_statements(&self) -> Vec<(&'static str, &'static str)> {
        Vec::new()
    }

    /// Loads the content that `scenario` shares, for any number of runs.
    ///
    /// # Errors
    /// Fails if the content cannot be read.
    fn prepare(&self, scenario: &Scenario) -> Result<Arc<dyn Prepared>, ContentError>;

    /// Prepares a run of `scenario` on real peers.
    ///
    /// # Errors
    /// Fails if the scenario can only be simulated.
    fn live(&self, scenario: Scenario, seed: u64) -> Result<Box<dyn Live>, LiveError>;

    /// Returns a placeholder summary with every metric that runs of `scenario` can have.
    fn to_come(&self, scenario: &Scenario) -> Findings;

    /// Returns the protocol's model checker, if it has one.
    fn searcher(&self) -> Option<Searcher> {
        None
    }

    /// Returns the names of the invariants that the model checker can evaluate.
    #[doc(hidden)]
    fn state_invariants(&self) -> &'static [&'static str] {
        self.laws()
    }

    /// Returns whether content prepared for `one` can be reused for `other`.
    fn is_prepared_alike(&self, one: &Scenario, other: &Scenario) -> bool;
}

/// A scenario setting that not every protocol uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Feature {
    /// The bootstrap contacts of a joining peer: `[join] contacts` and `random`.
    Contacts,
    /// A peer's disk, which faults of the kind `disk` affect.
    Disk,
}

/// A protocol that is ready for runs.
pub trait Prepared: Send + Sync {
    /// Sets up a run of `scenario` that records to `recorder` and checks the invariants
    /// `invariants`.
    ///
    /// # Errors
    /// Fails if the scenario cannot be set up, or the protocol has no such invariant.
    fn start(
        self: Arc<Self>,
        scenario: Scenario,
        seed: u64,
        recorder: Box<dyn Recorder>,
        invariants: Option<&Invariants>,
    ) -> Result<Box<dyn Runner>, RunError>;

    /// Returns the interface for repeating runs in slices, if the protocol supports it.
    #[doc(hidden)]
    fn repeater(self: Arc<Self>) -> Option<Arc<dyn Repeater>> {
        None
    }
}

/// A prepared protocol whose runs can be re-executed to compute their records on demand.
pub trait Repeater: Prepared {
    /// Sets up the simulation of `scenario`.
    fn engine(self: Arc<Self>, scenario: Scenario, seed: u64) -> Result<Box<dyn Engine>, RunError>;

    /// Returns [`peerglass_core::Protocol::REPORTS_TOPOLOGY`].
    fn reports_topology(&self) -> bool;

    /// Returns the bytes that each event adds to a peer, or `None` if there are no checkpoints.
    fn bytes_per_event(&self) -> Option<u64>;
}

/// A type-erased run, in any state from set up to finished.
pub trait Runner {
    /// Runs on up to `threads` threads, and returns the invariant violation, if any. Calls
    /// `progress` periodically with the virtual time. Stops at the scenario's end, at a violation,
    /// when recording fails, or when `progress` returns `false`. A run that is recorded or checks
    /// invariants uses one thread. After `progress` has stopped it, another call continues the run,
    /// unless it has an `[[order]]`.
    fn run(&mut self, threads: usize, progress: &mut dyn FnMut(Time) -> bool) -> Option<Violation>;

    /// Returns the metrics of the run so far.
    fn findings(&self) -> Findings;

    /// Returns the downloads and lookups so far. A run with a fixed `[[order]]` lists none.
    #[doc(hidden)]
    fn outcomes(&self) -> Option<Outcomes> {
        None
    }

    /// Returns the virtual time.
    fn now(&self) -> Time;

    /// Returns the simulator's counters.
    fn stats(&self) -> Stats;

    /// Returns the message counts.
    fn totals(&self) -> Totals;

    /// Returns the panics of handlers.
    fn panics(&self) -> Vec<Panic>;

    /// Returns whether recording has had no error so far.
    fn is_recorded(&self) -> bool;

    /// Ends the run and flushes its recorder.
    ///
    /// # Errors
    /// Returns the recorder's first error.
    fn finish(self: Box<Self>) -> io::Result<()>;

    /// Returns the controls that advance the run event by event, instead of [`Runner::run`]. A run
    /// with a fixed `[[order]]` has none.
    #[doc(hidden)]
    fn controls(&mut self) -> Option<&mut dyn Controls> {
        None
    }
}
