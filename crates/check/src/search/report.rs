//! The results of a search.

use core::fmt::{self, Debug};
use core::time::Duration;

use crate::gap::{Gap, Gaps};
use crate::internal::script::Cue;
use crate::internal::script::GlobalEvents;
use crate::path::{Detail, Moment, Trace};
use crate::system::{InjectedFault, System};
use crate::world::Action;

/// The result of [`explore`](super::explore).
#[derive(Debug)]
#[non_exhaustive]
pub struct Exploration<S: System> {
    /// The counterexample, if any, and the bounds that the search reached. Runs within these bounds
    /// were covered except as `gaps` says.
    pub report: Report<S>,
    /// The reasons why runs within the limits were skipped.
    pub gaps: Gaps,
    /// The details of the counterexample, one for each of its events.
    pub details: Vec<Detail>,
    /// For a livelock, the index in the counterexample from which its events repeat for ever.
    pub cycle: Option<usize>,
    /// For a run that makes no progress but repeats no state, the index in the counterexample from
    /// which its events go on in the same way.
    pub stall: Option<usize>,
    /// True if at least one run became quiescent.
    pub has_rested: bool,
    /// The faults that the search has injected, in all of its runs.
    pub injected: Injected,
    /// The number of random runs.
    pub runs: u64,
    /// The runs for [`Hunt::duration`](crate::hunt::Hunt::duration). There are none unless time
    /// matters to the system, or a short run has ended with messages in flight.
    #[doc(hidden)]
    pub long_runs: LongRuns,
    /// The limits that cut the short random runs, if too few runs were cut to count as a gap.
    #[doc(hidden)]
    pub rare_cuts: Gaps,
    /// The limits at which the runs of a recheck were cut after they had outlasted the saved run.
    /// They are not among `gaps`.
    #[doc(hidden)]
    pub late_cuts: Gaps,
    /// The time from which the counterexample of a random search violates an at-rest invariant.
    #[doc(hidden)]
    pub violated_from: Duration,
    /// The changes of the partition and the waits in the counterexample.
    #[doc(hidden)]
    pub global_events: GlobalEvents,
    /// The counterexample, for [`follow`](crate::hunt::follow).
    #[doc(hidden)]
    pub script: Vec<Cue>,
    /// The indices of the cues that `follow` could not perform.
    #[doc(hidden)]
    pub skipped: Vec<usize>,
}

/// Statistics of the runs that were meant to last for the full duration.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct LongRuns {
    /// The number of such runs.
    pub all: u64,
    /// The number of runs that reached the full duration.
    pub whole: u64,
    /// The longest simulated time that a run covered.
    pub longest: Duration,
    /// The reason why the first incomplete run was cut.
    pub cut: Option<Gap>,
}

/// Fault counts by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Injected {
    /// Lost messages.
    pub lost: u64,
    /// Duplicated messages.
    pub copied: u64,
    /// Crashes.
    pub crash: u64,
    /// Timers that fired while messages were in flight.
    pub early: u64,
    /// Partitions.
    pub partition: u64,
    /// The partitions that may be permanent. They are included in `partition`.
    pub lasting: u64,
}

impl Injected {
    pub(crate) fn count(&mut self, action: Action) {
        if let Action::Partition { is_lasting, .. } = action {
            self.count_partition(is_lasting);
        }
        match action.fault() {
            Some(InjectedFault::Lost) => self.lost += 1,
            Some(InjectedFault::Copied) => self.copied += 1,
            Some(InjectedFault::Crash) => self.crash += 1,
            Some(InjectedFault::Early) => self.early += 1,
            None => {}
        }
    }

    pub(crate) fn count_partition(&mut self, is_lasting: bool) {
        self.partition += 1;
        self.lasting += u64::from(is_lasting);
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.lost += other.lost;
        self.copied += other.copied;
        self.crash += other.crash;
        self.early += other.early;
        self.partition += other.partition;
        self.lasting += other.lasting;
    }

    pub(crate) fn total(self) -> u64 {
        self.lost + self.copied + self.crash + self.early + self.partition
    }
}

impl<S: System> Exploration<S> {
    /// Returns whether runs were skipped even within the bounds that the report states.
    #[must_use]
    pub fn is_sampled(&self) -> bool {
        self.gaps.iter().any(|gap| !gap.is_stop())
    }
}

/// The error of [`explore`](super::explore).
#[non_exhaustive]
pub struct Aborted<S: System> {
    /// The error, and the run that led to it.
    pub failed: Failed<S>,
    /// The details of that run, one for each of its events.
    pub details: Vec<Detail>,
    /// The changes of the partition and the waits between those events.
    #[doc(hidden)]
    pub global_events: GlobalEvents,
    /// The run, including any event whose handler has failed.
    #[doc(hidden)]
    pub script: Vec<Cue>,
}

impl<S: System> Aborted<S> {
    pub(crate) fn after(trace: Trace<S>, why: S::Error, script: Vec<Cue>) -> Self {
        let path = trace.path;
        Self {
            failed: Failed { why, path },
            details: trace.details,
            global_events: trace.global_events,
            script,
        }
    }
}

impl<S: System<Error: Debug> + Debug> Debug for Aborted<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.failed.fmt(f)
    }
}

/// The result and coverage of a search.
#[derive(Debug)]
pub struct Report<S: System> {
    /// A counterexample, if one was found. It is the shortest unless the search stopped early or
    /// was random.
    pub broken: Option<Broken<S>>,
    /// The number of states visited.
    pub states: usize,
    /// The number of transitions taken.
    pub steps: u64,
    /// The number of handler calls.
    pub calls: usize,
    /// All runs within the event limit that have at most this many faults were covered. `None` if
    /// not even the fault-free runs were.
    pub covered: Option<u32>,
    /// If the search stopped early: runs with one fault more than `covered` were covered up to this
    /// many events.
    pub events: Option<u32>,
    /// True if no other state is reachable with any number of faults of the chosen kinds.
    pub is_complete: bool,
    /// True if runs were cut because too many equal messages were in flight.
    pub is_capped: bool,
}

/// A counterexample: a run that violates an invariant.
#[derive(Debug)]
pub struct Broken<S: System> {
    /// The invariant's description of the violation.
    pub says: String,
    /// The number of faults in the run.
    pub surprises: u32,
    /// The events of the run, from the start.
    pub path: Vec<Moment<S>>,
}

/// An error from a handler or an invariant, which ends the search.
#[derive(Debug)]
pub struct Failed<S: System> {
    /// The error.
    pub why: S::Error,
    /// The events that led to the error. The exhaustive search finds the shortest such run.
    pub path: Vec<Moment<S>>,
}
