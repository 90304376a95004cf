//! Experiments: one scenario in several variants, each under the same seeds, compared.
//!
//! One run proves nothing, and two runs under different luck are no comparison. An experiment runs
//! every variant under the same seeds: the same network, the same churn, the same peers that ask at
//! the same time (common random numbers). What differs between the runs of one seed is then the
//! variant's doing, and few runs tell much.
//!
//! ```toml
//! [experiment]
//! runs = 30
//! against = "alpha 3"
//! [experiment.measures]
//! "hops of a lookup" = "lookups.hops.mean"
//!
//! [compare]                       # side by side: each says what is different
//! "alpha 3" = {}
//! "alpha 1" = { kademlia.alpha = 1 }
//!
//! [sweep]                         # all of it again for each of these
//! "network.loss" = [0.0, 0.1]
//! ```
//!
//! ```text
//!   file ──▶ Experiment ──▶ variants × seeds ──▶ trials, on all cores ──▶ rows ──▶ Comparison
//! ```

mod comparison;
mod identity;
mod kept;
mod order;
mod power;
mod report;
mod show;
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

/// Tables of a scenario file that say how it is varied, and nothing about one run.
pub(crate) const TABLES: [&str; 3] = ["experiment", "compare", "sweep"];

/// The fewest runs that can be drawn from: of fewer there are too few different draws.
const FEWEST_DRAWN: u32 = 10;

/// The most runs of an experiment: weeks of computing.
const MOST: usize = 10_000_000;

/// Why an experiment cannot be made.
#[derive(Debug, Error)]
pub enum ExperimentError {
    /// The scenario, or one of its variants, is wrong.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A variant cannot be run.
    #[error(transparent)]
    Run(#[from] RunError),
    /// What is to be measured is not there.
    #[error("the measure `{name}`: {source}")]
    Measure {
        /// Which.
        name: String,
        /// Why.
        source: FormulaError,
    },
    /// It cannot answer anything as it is written.
    #[error("{}: {why}", file.display())]
    Meaning {
        /// The file.
        file: PathBuf,
        /// What is wrong, and what to write.
        why: String,
    },
}

/// `[experiment]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Spec {
    runs: u32,
    confidence: f64,
    intervals: Intervals,
    /// The variant that the others are held against.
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
    /// What it shows.
    pub title: String,
    /// The variants, those that are compared with each other side by side.
    pub variants: Vec<Variant>,
    /// Runs of each variant.
    pub runs: u32,
    /// The seed of the first run of each.
    pub seed: u64,
    /// How sure its answers are.
    pub confidence: f64,
    /// How its intervals are made.
    pub intervals: Intervals,
    /// What is measured, by name.
    pub measures: BTreeMap<String, Formula>,
    /// Numbers that come with each run besides those of its summary: whoever makes the runs adds
    /// them to the rows. None in an experiment of a file.
    pub added: BTreeSet<String>,
}

impl Experiment {
    /// Reads an experiment and checks every variant of it.
    ///
    /// # Errors
    ///
    /// The first mistake.
    pub fn load(file: &Path) -> Result<Self, ExperimentError> {
        Self::load_about(file, registry::PROTOCOLS)
    }

    /// Like [`Experiment::load`], for variants that may name any of `protocols`, such as the
    /// caller's own ([`crate::subject::row`]).
    ///
    /// # Errors
    ///
    /// The first mistake.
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

    /// The same for a file that may leave something open, such as what is measured: whoever adds
    /// it asks [`Experiment::check`] then.
    ///
    /// # Errors
    ///
    /// The first mistake.
    pub fn read(file: &Path) -> Result<Self, ExperimentError> {
        Self::read_about(file, registry::PROTOCOLS)
    }

    /// Like [`Experiment::read`], for variants that may name any of `protocols`.
    ///
    /// # Errors
    ///
    /// The first mistake.
    pub fn read_about(
        file: &Path,
        protocols: &[&'static dyn AnyProtocol],
    ) -> Result<Self, ExperimentError> {
        // The scenario by itself first: its mistakes are told with their lines.
        let base = Scenario::load_about(file, protocols)?;
        let text = base.origin.text.clone();
        let meaning = |why: String| ExperimentError::Meaning {
            file: file.to_owned(),
            why,
        };
        let mut keys: toml::Table = text.parse().map_err(|error| meaning(format!("{error}")))?;
        let spec = match keys.remove("experiment") {
            Some(table) => Spec::deserialize(table)
                .map_err(|error| meaning(format!("[experiment]: {}", error.message())))?,
            None => Spec::default(),
        };
        let mut variants = variants::all(keys, file, protocols)?;
        if let Some(first) = &spec.against {
            if variants.iter().all(|variant| variant.name != *first) {
                return Err(meaning(format!(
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

    /// What is measured must be there in every variant: a strategy that has no such number cannot be
    /// held against others by it.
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

    /// The same with so many runs of each variant.
    #[must_use]
    pub fn with_runs(mut self, runs: u32) -> Self {
        self.runs = runs;
        self
    }

    /// What makes it unable to answer its question, known before any run.
    ///
    /// # Errors
    ///
    /// What is wrong, and what to write.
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
                "one run has no spread, so nothing can be said about others: give 10 \
                        runs or more, with `runs` or --runs"
                    .to_owned(),
            );
        }
        if self.intervals == Intervals::Bootstrap && self.runs < FEWEST_DRAWN {
            return Err(format!(
                "intervals by bootstrap draw from what the runs gave, and {} runs are too few for \
                 that: give 20 runs or more, or leave `intervals` out",
                self.runs
            ));
        }
        if !(0.5..1.0).contains(&self.confidence) {
            return Err("`confidence` must lie between 0.5 and 1, such as 0.95".to_owned());
        }
        let trials = self.variants.len().saturating_mul(self.runs as usize);
        if trials > MOST {
            return Err(format!(
                "{trials} runs are more than {MOST}: sweep over fewer values"
            ));
        }
        self.check_measures()
    }
}
