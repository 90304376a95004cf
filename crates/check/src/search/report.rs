//! The results of a search.

use core::fmt::{self, Debug};
use core::time::Duration;

use crate::gap::{Gap, Gaps};
use crate::path::{Detail, GlobalEvents, Moment, Trace};
use crate::script::Cue;
use crate::system::{Surprise, System};
use crate::world::Happening;

/// The result of [`explore`](super::explore).
#[derive(Debug)]
#[non_exhaustive]
pub struct Exploration<S: System> {
    /// The counterexample, if any, and the bounds that the search reached. Runs within these bounds
    /// were covered except as `gaps` says.
    pub report: Report<S>,
    /// Why runs within the limits were skipped.
    pub gaps: Gaps,
    /// The details of the counterexample, one for each of its events.
    pub details: Vec<Detail>,
    /// For a livelock, the index in the counterexample from which its events repeat for ever.
    pub cycle: Option<usize>,
    /// For a run that makes no progress but repeats no state, the index in the counterexample from
    /// which its events go on in the same way.
    pub stall: Option<usize>,
    /// Whether some run came to rest.
    pub has_rested: bool,
    /// The faults that the search has injected, in all of its runs.
    pub injected: Injected,
    /// The number of random runs.
    pub runs: u64,
    /// The runs for [`Hunt::duration`](crate::hunt::Hunt::duration). There are none unless time
    /// matters to the system.
    #[doc(hidden)]
    pub long_runs: LongRuns,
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

/// The runs that were meant to last for a whole duration.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct LongRuns {
    /// Their number.
    pub all: u64,
    /// The number of those that did.
    pub whole: u64,
    /// The most time that one has covered.
    pub longest: Duration,
    /// Why the first was cut that did not.
    pub cut: Option<Gap>,
}

/// A number of faults of each kind.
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
    /// Those of the partitions that may last for ever.
    pub lasting: u64,
}

impl Injected {
    pub(crate) fn count(&mut self, what: Happening) {
        if let Happening::Split { is_lasting, .. } = what {
            self.count_partition(is_lasting);
        }
        match what.surprise() {
            Some(Surprise::Lost) => self.lost += 1,
            Some(Surprise::Copied) => self.copied += 1,
            Some(Surprise::Crash) => self.crash += 1,
            Some(Surprise::Early) => self.early += 1,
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
}

impl<S: System> Aborted<S> {
    pub(crate) fn after(trace: Trace<S>, why: S::Error) -> Self {
        let path = trace.path;
        Self {
            failed: Failed { why, path },
            details: trace.details,
            global_events: trace.global_events,
        }
    }
}

impl<S: System<Error: Debug> + Debug> Debug for Aborted<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.failed.fmt(f)
    }
}

/// What a search found.
#[derive(Debug)]
pub struct Report<S: System> {
    /// A run that breaks a law, if one was found. It is the shortest unless the search stopped early
    /// or was random.
    pub broken: Option<Broken<S>>,
    /// States that were looked at.
    pub states: usize,
    /// Steps between them.
    pub steps: u64,
    /// Handler calls that it took.
    pub calls: usize,
    /// All runs with at most so many surprises were covered, as far as they may be long; none if not
    /// even those without.
    pub covered: Option<u32>,
    /// Where the search stopped for want of states: runs with one surprise more were covered if they
    /// have at most so many events.
    pub events: Option<u32>,
    /// Whether there is no other state, with any number of surprises of the chosen kinds.
    pub is_complete: bool,
    /// Whether runs were cut because too many equal messages were in flight.
    pub is_capped: bool,
}

/// A run that breaks a law.
#[derive(Debug)]
pub struct Broken<S: System> {
    /// What is broken, in the law's words.
    pub says: String,
    /// How many surprises it takes.
    pub surprises: u32,
    /// What happened, from the beginning.
    pub path: Vec<Moment<S>>,
}

/// A handler or a law that failed: the search ends there.
#[derive(Debug)]
pub struct Failed<S: System> {
    /// What it said.
    pub why: S::Error,
    /// What had happened until then. As the search goes, this is the shortest way there.
    pub path: Vec<Moment<S>>,
}
