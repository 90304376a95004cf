//! Randomized fault injection with shrinking (a *hunt*): runs a scenario with many seeds and random
//! faults until an invariant is violated, then minimizes the failing case.
//!
//! ```text
//!   seeds ──▶ draw: a plan of faults for each ──▶ run and check ──▶ all invariants hold
//!             (a function of the seed)                │ one is violated
//!                                                     ▼
//!                                              shrink: fewer faults, peers, operations; shorter, simpler ──▶ a scenario file
//! ```
//!
//! The result is an ordinary scenario: the random faults become `[[fault]]` tables, and
//! `peerglass sim FILE --check` reproduces the violation.
//!
//! Seeds run in parallel, each in its own simulation. The result does not depend on the number of
//! threads: the reported violation is that of the smallest failing seed, and shrinking is a
//! function of that seed alone.

mod case;
mod draw;
pub(crate) mod external;
mod kinds;
mod shrink;
mod simpler;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use peerglass_sim::{Violation, said};
use peerglass_trace::Off;
use serde::Serialize;
use thiserror::Error;

use crate::content::ContentError;
use crate::interface::Invariants;
use crate::run::RunError;
use crate::runner::Prepared;
use crate::scenario::Scenario;

pub use case::Case;
pub use draw::Drawing;
pub use kinds::{FaultKind, FaultKindError};
pub use shrink::Shrunk;

/// The reason why a hunt was aborted.
#[derive(Debug, Error)]
pub enum HuntError {
    /// The scenario cannot be run.
    #[error("with seed {seed} the scenario cannot be run: {source}")]
    Run {
        /// The seed of the failed run.
        seed: u64,
        /// The underlying error.
        source: RunError,
    },
    /// The simulator or an invariant's checker panicked. This is a bug in that code, not a finding
    /// about the scenario.
    #[error(
        "the simulator itself failed in the run with seed {seed}: {message}. This is a bug in \
         Peerglass, not a finding about the scenario; please report it"
    )]
    Engine {
        /// The seed of the failed run.
        seed: u64,
        /// The panic message.
        message: String,
    },
}

/// The settings of a hunt: randomized fault injection with shrinking.
#[doc(alias("fuzz", "shrink"))]
pub struct Hunt {
    scenario: Scenario,
    invariants: Invariants,
    drawing: Drawing,
    /// The fault kinds to inject. `None` means all except the Byzantine ones.
    kinds: Option<Vec<FaultKind>>,
    prepared: Arc<dyn Prepared>,
}

impl fmt::Debug for Hunt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hunt")
            .field("scenario", &self.scenario)
            .field("laws", &self.invariants)
            .field("drawing", &self.drawing)
            .finish_non_exhaustive()
    }
}

/// An observer that receives a hunt's progress and can stop it.
pub trait Watcher: Sync {
    /// Receives the number of runs that have ended.
    fn ran(&self, _runs: u64) {}

    /// Returns whether the hunt should stop as soon as possible.
    fn is_over(&self) -> bool {
        false
    }
}

/// A watcher that ignores progress and never stops the hunt.
impl Watcher for () {}

/// Totals over the runs of a hunt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    /// The number of runs, one per seed.
    pub seeds: u64,
    /// The number of scheduled faults, including the scenario's own.
    pub faults: u64,
    /// The number of messages sent.
    pub messages: u64,
    /// The number of events processed.
    pub events: u64,
}

/// A run that violated an invariant.
#[derive(Clone, Debug)]
pub struct Found {
    /// The scenario as it was run, with the drawn faults and the seed in it.
    pub scenario: Scenario,
    /// The details of the violation.
    pub violation: Violation,
}

/// The result of a hunt.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The totals of the runs: only up to the smallest failing seed, unless the hunt kept going.
    pub tally: Tally,
    /// The failing runs, ordered by seed: at most one, unless the hunt kept going.
    pub found: Vec<Found>,
    /// True if the hunt was stopped early.
    pub interrupted: bool,
}

/// The result of one run.
pub(crate) struct Trial {
    pub(crate) violation: Option<Violation>,
    pub(crate) tally: Tally,
    /// Set if the run was stopped early, which leaves its invariants undecided.
    pub(crate) stopped: bool,
}

impl Hunt {
    /// Prepares a hunt for a run of `scenario` that violates one of `invariants`. This reads the
    /// scenario's content.
    pub fn new(
        scenario: Scenario,
        invariants: Invariants,
        drawing: Drawing,
    ) -> Result<Self, ContentError> {
        let prepared = scenario.registry_entry().prepare(&scenario)?;
        Ok(Self {
            scenario,
            invariants,
            drawing,
            kinds: None,
            prepared,
        })
    }

    /// Injects only faults of these `kinds`, and Byzantine ones if [`Drawing::byzantine`] is set.
    #[must_use]
    pub fn with_kinds(mut self, kinds: &[FaultKind]) -> Self {
        self.drawing.byzantine |= kinds.contains(&FaultKind::Byzantine);
        self.kinds = Some(kinds.to_vec());
        self
    }

    /// Returns the scenario with the random faults that `seed` generates.
    #[must_use]
    pub fn scenario(&self, seed: u64) -> Scenario {
        (self.drawing).draw_among(self.kinds.as_deref(), &self.scenario, seed)
    }

    /// Runs `seeds` on `threads` threads. Stops at the first seed that violates an invariant,
    /// unless `keep_going` is set.
    ///
    /// # Errors
    /// Fails if a run cannot be set up, or the simulator panics, before a violation ends the hunt.
    pub fn run(
        &self,
        seeds: Range<u64>,
        threads: usize,
        keep_going: bool,
        watcher: &dyn Watcher,
    ) -> Result<Outcome, HuntError> {
        let queue = SeedQueue {
            hunt: self,
            seeds: seeds.clone(),
            keep_going,
            watcher,
            next: AtomicU64::new(0),
            limit: AtomicU64::new(seeds.end),
        };
        let ended: Mutex<BTreeMap<u64, Result<Trial, HuntError>>> = Mutex::default();
        std::thread::scope(|scope| {
            for _ in 1..threads {
                scope.spawn(|| queue.work(&ended));
            }
            // The calling thread works too, because a browser build cannot spawn threads.
            queue.work(&ended);
        });
        let limit = queue.limit.load(Ordering::Relaxed);
        let mut outcome = Outcome {
            interrupted: watcher.is_over(),
            ..Outcome::default()
        };
        // Seeds after the one that ended the hunt ran only because of thread timing, so ignore
        // them.
        for (seed, trial) in ended
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner)
            .into_iter()
            .filter(|(seed, _)| *seed <= limit)
        {
            let trial = trial?;
            if trial.stopped {
                continue;
            }
            outcome.tally.add(trial.tally);
            outcome.found.extend(trial.violation.map(|violation| Found {
                scenario: self.scenario(seed),
                violation,
            }));
        }
        Ok(outcome)
    }

    /// Minimizes a failing scenario within `budget` runs. See [`Shrunk`].
    pub fn shrink(
        &self,
        found: &Found,
        budget: usize,
        watcher: &dyn Watcher,
    ) -> Result<Shrunk, HuntError> {
        shrink::shrink(found, budget, &self.prepared, watcher)
    }
}

/// The state shared by the threads of a hunt.
struct SeedQueue<'a> {
    hunt: &'a Hunt,
    seeds: Range<u64>,
    /// Whether later seeds still run after one has violated an invariant.
    keep_going: bool,
    watcher: &'a dyn Watcher,
    /// The number of seeds that have been started.
    next: AtomicU64,
    /// Seeds above this one are skipped.
    limit: AtomicU64,
}

impl SeedQueue<'_> {
    fn work(&self, ended: &Mutex<BTreeMap<u64, Result<Trial, HuntError>>>) {
        loop {
            let Some(seed) = self
                .seeds
                .start
                .checked_add(self.next.fetch_add(1, Ordering::Relaxed))
            else {
                return;
            };
            if seed >= self.seeds.end || self.is_cancelled(seed) {
                return;
            }
            let scenario = self.hunt.scenario(seed);
            let trial = trial(
                &scenario,
                &self.hunt.invariants,
                &self.hunt.prepared,
                &|| !self.is_cancelled(seed),
            );
            let ends = trial
                .as_ref()
                .map_or(true, |trial| trial.violation.is_some() && !self.keep_going);
            if ends {
                self.limit.fetch_min(seed, Ordering::Relaxed);
            }
            let mut ended = ended.lock().unwrap_or_else(PoisonError::into_inner);
            ended.insert(seed, trial);
            self.watcher.ran(ended.len() as u64);
        }
    }

    fn is_cancelled(&self, seed: u64) -> bool {
        seed > self.limit.load(Ordering::Relaxed) || self.watcher.is_over()
    }
}

impl Tally {
    fn add(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.faults += other.faults;
        self.messages += other.messages;
        self.events += other.events;
    }
}

/// Runs `scenario` with its own seed and checks `invariants`, until it ends or `should_continue`
/// returns `false`.
pub(crate) fn trial(
    scenario: &Scenario,
    invariants: &Invariants,
    prepared: &Arc<dyn Prepared>,
    should_continue: &dyn Fn() -> bool,
) -> Result<Trial, HuntError> {
    let seed = scenario.seed;
    catching_panics(seed, || {
        let prepared = Arc::clone(prepared);
        let mut run = prepared.start(scenario.clone(), seed, Box::new(Off), Some(invariants))?;
        let mut stopped = false;
        let violation = run.run(1, &mut |_| {
            stopped = !should_continue();
            !stopped
        });
        let faults = scenario.faults().count() as u64;
        let tally = Tally {
            seeds: 1,
            faults,
            messages: run.totals().all().sent,
            events: run.stats().events,
        };
        Ok(Trial {
            violation,
            tally,
            stopped,
        })
    })
}

/// Returns whether a generated scenario is valid, by writing it as TOML and parsing it again.
fn is_valid(scenario: &Scenario) -> bool {
    let file = &scenario.origin.file;
    let protocol = scenario.registry_entry();
    scenario
        .to_toml()
        .is_ok_and(|text| Scenario::parse_about(&text, file, &[protocol]).is_ok())
}

/// Executes `run`, and turns a panic into `HuntError::Engine`. A handler's panic never gets here,
/// because it crashes only its peer. Any other panic is a bug in Peerglass.
fn catching_panics(
    seed: u64,
    run: impl FnOnce() -> Result<Trial, RunError>,
) -> Result<Trial, HuntError> {
    // Unwind safety: nothing that the run has touched outlives it.
    match catch_unwind(AssertUnwindSafe(run)) {
        Ok(ended) => ended.map_err(|source| HuntError::Run { seed, source }),
        Err(panic) => Err(HuntError::Engine {
            seed,
            // `said` extracts the message from a panic's payload.
            message: said(&*panic)
                .unwrap_or("a panic without a message")
                .to_owned(),
        }),
    }
}
