//! Type-erased protocols and runs, for the command line, randomized fault injection and language
//! bindings.
//!
//! ```text
//!   AnyProtocol ──prepare──▶ Prepared ──start──▶ Runner ──▶ Findings
//!   a row of the registry    contents are read   one run
//! ```
//!
//! ```
//! use peerglass_lab::Scenario;
//! use peerglass_trace::Off;
//!
//! let text = "title = \"ten\"\npeers = 10\nduration = \"30 s\"\n[[lookup]]\ncount = 20\nat = \"15 s\"\n";
//! let scenario = Scenario::parse(text, "ten.toml".as_ref())?;
//! let mut run = scenario.start(7, Box::new(Off), None)?;
//! run.run(1, &mut |_| true);
//! println!("{}", run.findings());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod amendment;
mod controls;
mod watched;

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

use peerglass_core::Time;
use peerglass_core::layout::Format;
use peerglass_sim::{Panic, Stats, Violation, Watch};
use peerglass_trace::{Recorder, Totals};

use crate::adapter::Adapter;
use crate::files::Files;
use crate::interface::{
    ContentError, Controls, Feature, GENERAL, Invariants, Live, LiveError, Repeater, RunError,
    Searcher,
};
use crate::outcomes::Outcomes;
use crate::run::Run;
use crate::scenario::{Behaviour, Located, ProtocolSpec, Scenario, ScenarioError};
use crate::summary::Findings;

pub use crate::interface::{AnyProtocol, Prepared, Runner};

impl Scenario {
    /// Returns the scenario's protocol, which is file sharing by default.
    pub(crate) fn registry_entry(&self) -> &'static dyn AnyProtocol {
        self.protocol
            .as_ref()
            .map_or(&RegistryEntry::<Files>(PhantomData), ProtocolSpec::protocol)
    }

    /// Prepares a run of the scenario on real peers.
    ///
    /// # Errors
    /// Fails if the scenario can only be simulated.
    pub fn live(self, seed: u64) -> Result<Box<dyn Live>, LiveError> {
        self.registry_entry().live(self, seed)
    }

    /// Sets up a simulated run that records to `recorder` and checks the invariants `invariants`.
    ///
    /// # Errors
    /// Fails if the scenario cannot be set up, or its protocol has no such invariant.
    pub fn start(
        self,
        seed: u64,
        recorder: Box<dyn Recorder>,
        invariants: Option<&Invariants>,
    ) -> Result<Box<dyn Runner>, RunError> {
        let prepared = self.registry_entry().prepare(&self)?;
        self.start_prepared(prepared, seed, recorder, invariants)
    }

    pub(crate) fn start_prepared(
        self,
        prepared: Arc<dyn Prepared>,
        seed: u64,
        recorder: Box<dyn Recorder>,
        invariants: Option<&Invariants>,
    ) -> Result<Box<dyn Runner>, RunError> {
        match self.watch {
            Some(spec) => watched::run(spec, recorder, |recorder| {
                prepared.start(self, seed, recorder, invariants)
            }),
            None => prepared.start(self, seed, recorder, invariants),
        }
    }
}

/// The registry entry of the adapter `S`.
pub(crate) struct RegistryEntry<S>(pub(crate) PhantomData<fn() -> S>);

impl<S: Adapter> AnyProtocol for RegistryEntry<S> {
    fn name(&self) -> &'static str {
        S::NAME
    }

    fn shares_files(&self) -> bool {
        S::SHARES_FILES
    }

    fn has_file_workloads(&self) -> bool {
        S::HAS_FILE_WORKLOADS
    }

    fn read(&self, table: Located<'_>) -> Result<(), toml::de::Error> {
        S::read(table)
    }

    fn check(&self, scenario: &Scenario) -> Result<(), ScenarioError> {
        S::check(scenario)
    }

    fn ignores(&self, scenario: &Scenario, feature: Feature) -> bool {
        S::ignores(scenario, feature)
    }

    fn defines(&self, scenario: &Scenario, behaviour: Behaviour) -> bool {
        S::defines(scenario, behaviour)
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        S::formats()
    }

    fn laws(&self) -> &'static [&'static str] {
        S::invariant_names()
    }

    fn invariant_statements(&self) -> Vec<(&'static str, &'static str)> {
        S::invariant_statements()
    }

    fn prepare(&self, scenario: &Scenario) -> Result<Arc<dyn Prepared>, ContentError> {
        Ok(Arc::new(S::prepare(scenario)?))
    }

    fn live(&self, scenario: Scenario, seed: u64) -> Result<Box<dyn Live>, LiveError> {
        S::prepare(&scenario)?.live(scenario, seed)
    }

    fn to_come(&self, scenario: &Scenario) -> Findings {
        S::to_come(scenario)
    }

    fn searcher(&self) -> Option<Searcher> {
        S::SEARCH
    }

    fn state_invariants(&self) -> &'static [&'static str] {
        S::STATE_INVARIANTS
    }

    fn is_prepared_alike(&self, one: &Scenario, other: &Scenario) -> bool {
        S::is_prepared_alike(one, other)
    }
}

impl<S: Adapter> Prepared for S {
    fn start(
        self: Arc<Self>,
        scenario: Scenario,
        seed: u64,
        recorder: Box<dyn Recorder>,
        invariants: Option<&Invariants>,
    ) -> Result<Box<dyn Runner>, RunError> {
        if !scenario.order().is_empty() {
            return S::replay(self, scenario, seed, recorder, invariants);
        }
        let run = match invariants {
            Some(invariants) => {
                let unknown = invariants
                    .named()
                    .find(|name| !GENERAL.contains(name) && !S::invariant_names().contains(name));
                if let Some(name) = unknown {
                    let known: Vec<&str> = GENERAL
                        .iter()
                        .chain(S::invariant_names())
                        .copied()
                        .collect();
                    return Err(RunError::Law {
                        protocol: S::NAME,
                        name,
                        known: known.join(", "),
                    });
                }
                Run::under_laws(self, scenario, seed, recorder, invariants)?
            }
            None => Run::of(self, scenario, seed, Watch::under_no_law(recorder))?,
        };
        let checks_invariants = invariants.is_some();
        Ok(Box::new(Running {
            run,
            checks_invariants,
        }))
    }

    fn repeater(self: Arc<Self>) -> Option<Arc<dyn Repeater>> {
        Some(self)
    }
}

pub(crate) type WatchOf<S> =
    Watch<<S as Adapter>::Protocol, <S as Adapter>::Host, Box<dyn Recorder>>;

/// A typed run behind `Runner`.
struct Running<S: Adapter> {
    run: Run<WatchOf<S>, S>,
    checks_invariants: bool,
}

impl<S: Adapter> Runner for Running<S> {
    fn run(&mut self, threads: usize, progress: &mut dyn FnMut(Time) -> bool) -> Option<Violation> {
        if self.checks_invariants {
            return self.run.run_watched(progress);
        }
        self.run.run_while(threads, progress);
        None
    }

    fn findings(&self) -> Findings {
        S::findings(&self.run)
    }

    fn outcomes(&self) -> Option<Outcomes> {
        Some(S::outcomes(&self.run))
    }

    fn now(&self) -> Time {
        self.run.simulation().now()
    }

    fn stats(&self) -> Stats {
        self.run.stats()
    }

    fn totals(&self) -> Totals {
        self.run.totals().into_owned()
    }

    fn panics(&self) -> Vec<Panic> {
        self.run.simulation().panics()
    }

    fn is_recorded(&self) -> bool {
        self.run.is_recorded()
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        self.run.into_recorder().map(drop)
    }

    fn controls(&mut self) -> Option<&mut dyn Controls> {
        Some(&mut self.run)
    }
}
