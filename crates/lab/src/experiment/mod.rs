//! Experiments: statistical comparisons of several variants of a scenario, run with the same seeds.
//!
//! One run proves nothing, and two runs with different seeds are not comparable. An experiment runs
//! every variant with the same seeds, and so with the same network, churn and workload (common
//! random numbers). Differences between the runs of one seed are then caused by the variant, so
//! fewer runs are needed.
//!
//! ```toml
//! [experiment]
//! runs = 30
//! against = "alpha 3"
//! [experiment.measures]
//! "hops of a lookup" = "lookups.hops.mean"
//!
//! [compare]                       # variants, each with the keys that it overrides
//! "alpha 3" = {}
//! "alpha 1" = { kademlia.alpha = 1 }
//!
//! [sweep]                         # every variant runs with each of these values
//! "network.loss" = [0.0, 0.1]
//! ```
//!
//! ```text
//!   file ──▶ Experiment ──▶ variants × seeds ──▶ trials, on all cores ──▶ rows ──▶ Comparison
//! ```
//!
//! A *trial* is one run, and its *row* holds the results. A *setting* is one combination of swept
//! values, and a *cell* holds the statistics of one metric at one setting. The *baseline* is the
//! variant with which the others are compared (`against`), and `Against` is one such paired test.

mod comparison;
mod identity;
mod order;
mod power;
mod report;
mod show;
mod stored;
mod trials;
mod variants;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use thiserror::Error;

use crate::formula::{Formula, FormulaError};
use crate::registry;
use crate::run::RunError;
use crate::runner::AnyProtocol;
use crate::scenario::{Scenario, ScenarioError};
use crate::to_come::ToCome;

pub use comparison::{Against, Cell, Comparison, Intervals, Mean, Place};
pub use report::Origin;
pub use trials::{Options, Row, Shard};
pub use variants::Variant;

/// The tables of a scenario file that describe the experiment rather than a single run.
pub(crate) const TABLES: [&str; 3] = ["experiment", "compare", "sweep"];

/// The minimum number of runs for the bootstrap. Fewer give too few distinct resamples.
const MIN_BOOTSTRAP_RUNS: u32 = 10;

/// The maximum number of runs in an experiment, which would take weeks to compute.
const MAX_RUNS: usize = 10_000_000;

/// The reason why an experiment cannot be run.
#[derive(Debug, Error)]
pub enum ExperimentError {
    /// The scenario, or one of its variants, is invalid.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A variant cannot be run.
    #[error(transparent)]
    Run(#[from] RunError),
    /// A metric's formula cannot be evaluated.
    #[error("the measure `{name}`: {source}")]
    Measure {
        /// The metric's name.
        name: String,
        /// The formula's error.
        source: FormulaError,
    },
    /// The experiment's settings cannot give a meaningful result.
    #[error("{}: {why}", file.display())]
    Meaning {
        /// The path of the experiment file.
        file: PathBuf,
        /// A description of the error and its remedy.
        why: String,
    },
}

/// The `[experiment]` table.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Spec {
    runs: u32,
    confidence: f64,
    intervals: Intervals,
    /// The name of the baseline variant.
    against: Option<String>,
    measures: BTreeMap<String, Formula>,
}

impl Default for Spec {
    fn default() -> Self {
        Self {
            runs: 10,
            confidence: 0.95,
            intervals: Intervals::Student,
            against: None,
            measures: BTreeMap::new(),
        }
    }
}

/// One scenario in several variants.
#[derive(Clone, Debug)]
pub struct Experiment {
    /// The scenario's title.
    pub title: String,
    /// The variants to run. Those that are compared, which share a sweep setting, are adjacent.
    pub variants: Vec<Variant>,
    /// The number of runs of each variant.
    pub runs: u32,
    /// The seed of each variant's first run.
    pub seed: u64,
    /// The confidence level of the intervals, such as 0.95.
    pub confidence: f64,
    /// The method for computing confidence intervals.
    pub intervals: Intervals,
    /// The formula of each metric, by name.
    pub measures: BTreeMap<String, Formula>,
    /// The names of values that the caller adds to each run's row, beyond those of its summary. The
    /// set is empty for an experiment read from a file.
    pub added: BTreeSet<String>,
}

impl Experiment {
    /// Reads an experiment and checks every variant of it.
    ///
    /// # Errors
    ///
    /// Returns the first error in reading or validating the file.
    pub fn load(file: &Path) -> Result<Self, ExperimentError> {
        Self::load_about(file, registry::PROTOCOLS)
    }

    /// Like [`Experiment::load`], for variants that may name any of `protocols`, such as the
    /// caller's own ([`crate::subject::row`]).
    ///
    /// # Errors
    ///
    /// Returns the first error in reading or validating the file.
    pub fn load_about(
        file: &Path,
        protocols: &[&'static dyn AnyProtocol],
    ) -> Result<Self, ExperimentError> {
        let experiment = Self::read_about(file, protocols)?;
        experiment.check().map_err(|why| ExperimentError::Meaning {
            file: file.to_owned(),
            why,
        })?;
        Ok(experiment)
    }

    /// Reads an experiment that may be incomplete, for example without metrics. Complete it, then
    /// call [`Experiment::check`].
    ///
    /// # Errors
    ///
    /// Returns the first error in reading the file or its variants.
    pub fn read(file: &Path) -> Result<Self, ExperimentError> {
        Self::read_about(file, registry::PROTOCOLS)
    }

    /// Like [`Experiment::read`], for variants that may name any of `protocols`.
    ///
    /// # Errors
    ///
    /// Returns the first error in reading the file or its variants.
    pub fn read_about(
        file: &Path,
        protocols: &[&'static dyn AnyProtocol],
    ) -> Result<Self, ExperimentError> {
        // Load the base scenario first, so that its errors are reported with line numbers.
        let base = Scenario::load_about(file, protocols)?;
        let text = base.origin.text.clone();
        let invalid = |why: String| ExperimentError::Meaning {
            file: file.to_owned(),
            why,
        };
        let mut keys: toml::Table = text.parse().map_err(|error| invalid(format!("{error}")))?;
        let spec = match keys.remove("experiment") {
            Some(table) => Spec::deserialize(table)
                .map_err(|error| invalid(format!("[experiment]: {}", error.message())))?,
            None => Spec::default(),
        };
        let mut variants = variants::all(keys, file, protocols)?;
        if let Some(first) = &spec.against {
            if variants.iter().all(|variant| variant.name != *first) {
                return Err(invalid(format!(
                    "[experiment] `against` is `{first}`, which is not under [compare]"
                )));
            }
            variants.sort_by_key(|variant| variant.name != *first);
        }
        Ok(Self {
            title: base.title.clone(),
            variants,
            runs: spec.runs,
            seed: base.seed,
            confidence: spec.confidence,
            intervals: spec.intervals,
            measures: spec.measures,
            added: BTreeSet::new(),
        })
    }

    /// Checks that every variant can produce every metric, since it could not be compared
    /// otherwise.
    fn check_measures(&self) -> Result<(), String> {
        let to_come: Vec<ToCome<'_>> = self
            .variants
            .iter()
            .map(|variant| ToCome::of(&variant.scenario).with(&self.added))
            .collect();
        for (name, formula) in &self.measures {
            let mut checked = self
                .variants
                .iter()
                .zip(&to_come)
                .map(|(variant, to_come)| {
                    let checked = to_come.check(formula);
                    checked.map_err(|why| (&variant.name, why))
                });
            let Some((variant, why)) = checked.clone().find_map(Result::err) else {
                continue;
            };
            let in_one = if checked.any(|checked| checked.is_ok()) {
                format!(" in the variant `{variant}`")
            } else {
                String::new()
            };
            return Err(format!("`{name}` cannot be measured{in_one}: {why}"));
        }
        Ok(())
    }

    /// Sets the number of runs of each variant.
    #[must_use]
    pub fn with_runs(mut self, runs: u32) -> Self {
        self.runs = runs;
        self
    }

    /// Validates the metrics, the number of runs and the confidence level, before anything runs.
    ///
    /// # Errors
    ///
    /// Returns a description of the first problem and its remedy.
    pub fn check(&self) -> Result<(), String> {
        if self.measures.is_empty() {
            return Err(
                "it measures nothing: write [experiment.measures] with lines such as \
                        \"hops\" = \"lookups.hops.mean\""
                    .to_owned(),
            );
        }
        if self.runs < 2 {
            return Err(
                "one run has no spread, so it gives no confidence interval: give 10 \
                        runs or more, with `runs` or --runs"
                    .to_owned(),
            );
        }
        if self.intervals == Intervals::Bootstrap && self.runs < MIN_BOOTSTRAP_RUNS {
            return Err(format!(
                "bootstrap intervals resample the runs' results, and {} runs are too few for \
                 that: give 20 runs or more, or leave `intervals` out",
                self.runs
            ));
        }
        if !(0.5..1.0).contains(&self.confidence) {
            return Err("`confidence` must lie between 0.5 and 1, such as 0.95".to_owned());
        }
        let trials = self.variants.len().saturating_mul(self.runs as usize);
        if trials > MAX_RUNS {
            return Err(format!(
                "{trials} runs are more than {MAX_RUNS}: sweep over fewer values"
            ));
        }
        self.check_measures()
    }
}
