//! Runs an experiment: every variant with every seed, in parallel and in any order.
//!
//! A trial is one run. Its row holds all numbers of the summary, so other metrics can be computed
//! later without running it again. Rows are reported as they finish. A caller that stores them can
//! resume an interrupted experiment, or merge the results of several machines.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};

use peerglass_trace::Off;
use serde::{Deserialize, Serialize};

use super::stored::VERSION;
use super::{Experiment, ExperimentError};
use crate::formula::Numbers;
use crate::run::RunError;

/// The results of one run of an experiment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// The version of Peerglass that made the run.
    pub engine: String,
    /// The scenario's digest, without the seed ([`Variant::identity`](super::Variant::identity)).
    pub scenario: String,
    /// The variant's name.
    pub variant: String,
    /// The values of the swept parameters.
    pub setting: BTreeMap<String, String>,
    /// The RNG seed of the run.
    pub seed: u64,
    /// All numbers of the run's summary, by name.
    pub numbers: BTreeMap<String, f64>,
}

impl Row {
    /// Returns the version, scenario digest and seed. Runs with equal keys have equal results.
    #[must_use]
    pub fn key(&self) -> (&str, &str, u64) {
        (&self.engine, &self.scenario, self.seed)
    }
}

/// Part of an experiment, for one of several computers: `2/5` is the second of five.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    number: usize,
    of: usize,
}

impl Shard {
    /// The shard that contains every run.
    pub const WHOLE: Shard = Shard { number: 1, of: 1 };
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('/');
        let parts = parts.and_then(|(number, of)| Some((number.parse().ok()?, of.parse().ok()?)));
        match parts {
            Some((number, of)) if (1..=of).contains(&number) => Ok(Self { number, of }),
            _ => Err(format!(
                "`{text}` is not a valid shard: write 2/5 for the second of five"
            )),
        }
    }
}

/// The options for running an experiment.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of runs to execute in parallel.
    pub threads: usize,
    /// The subset of the runs to execute.
    pub shard: Shard,
    /// The results of earlier runs, which are not repeated.
    pub done: Vec<Row>,
    /// A flag that stops all runs when it is set. Unfinished runs are not reported.
    pub stop: Arc<AtomicBool>,
}

impl Experiment {
    /// Iterates over the variant index and seed of each run in `shard`. The variants of one seed
    /// are adjacent, so that partial results can be compared too.
    pub fn trials(&self, shard: Shard) -> impl Iterator<Item = (usize, u64)> {
        let variants = self.variants.len();
        let seed = self.seed;
        (0..u64::from(self.runs))
            .flat_map(move |run| (0..variants).map(move |variant| (variant, run)))
            .skip(shard.number - 1)
            .step_by(shard.of)
            .map(move |(variant, run)| (variant, seed.wrapping_add(run)))
    }

    /// Executes the missing runs, and returns all rows of the shard in order. Calls `on_row` with
    /// each new row, the number of rows so far and the total, and stops if it returns `false`.
    ///
    /// If another version made the whole experiment ([`Experiment::made_by_other`]), its rows are
    /// returned and nothing runs.
    ///
    /// # Errors
    ///
    /// Fails at the first run that cannot be set up.
    pub fn run(
        &self,
        options: &Options,
        mut on_row: impl FnMut(&Row, usize, usize) -> bool,
    ) -> Result<Vec<Row>, ExperimentError> {
        let known: BTreeMap<_, _> = options.done.iter().map(|row| (row.key(), row)).collect();
        let hashes = self.identities();
        let version = self.made_by_other(&options.done).unwrap_or(VERSION);
        let mut rows = BTreeMap::new();
        let mut missing = Vec::new();
        for (variant, seed) in self.trials(options.shard) {
            match known.get(&(version, hashes[variant].as_str(), seed)) {
                Some(row) => {
                    // The stored row may have another name or setting for the same scenario.
                    let row = Row {
                        variant: self.variants[variant].name.clone(),
                        setting: self.variants[variant].setting.iter().cloned().collect(),
                        ..(*row).clone()
                    };
                    rows.insert((seed, variant), row);
                }
                None => missing.push((variant, seed)),
            }
        }
        let total = rows.len() + missing.len();
        let next = AtomicUsize::new(0);
        let stop = &*options.stop;
        let next_result = || {
            let (variant, seed) = *missing
                .get(next.fetch_add(1, Ordering::Relaxed))
                .filter(|_| !stop.load(Ordering::Relaxed))?;
            let row = self.trial(variant, seed, &hashes[variant], stop);
            Some((seed, variant, row.transpose()?))
        };
        let mut failed = None;
        let threads = options.threads.min(missing.len());
        gather(threads, next_result, |(seed, variant, row)| match row {
            Ok(row) => {
                if !on_row(&row, rows.len() + 1, total) {
                    stop.store(true, Ordering::Relaxed);
                }
                rows.insert((seed, variant), row);
            }
            Err(error) => {
                stop.store(true, Ordering::Relaxed);
                failed.get_or_insert(error);
            }
        });
        failed.map_or(Ok(()), Err)?;
        Ok(rows.into_values().collect())
    }

    /// Executes one run. Returns `None` if it was stopped.
    fn trial(
        &self,
        variant: usize,
        seed: u64,
        hash: &str,
        stop: &AtomicBool,
    ) -> Result<Option<Row>, RunError> {
        let scenario = self.variants[variant].scenario.clone();
        let mut run = scenario.start(seed, Box::new(Off), None)?;
        run.run(1, &mut |_| !stop.load(Ordering::Relaxed));
        if stop.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let summary = serde_json::to_value(run.findings()).unwrap_or_default();
        Ok(Some(self.row(variant, seed, hash, &summary)))
    }

    /// Builds the row of a run from its summary, for callers that execute runs themselves.
    #[must_use]
    pub fn row(&self, variant: usize, seed: u64, hash: &str, summary: &serde_json::Value) -> Row {
        let variant = &self.variants[variant];
        let numbers = Numbers::of(summary);
        Row {
            engine: VERSION.to_owned(),
            scenario: hash.to_owned(),
            variant: variant.name.clone(),
            setting: variant.setting.iter().cloned().collect(),
            seed,
            numbers: numbers
                .iter()
                .map(|(name, number)| (name.to_owned(), number))
                .collect(),
        }
    }
}

/// Calls `produce` on each of `threads` until it returns `None`, and `consume` on this thread.
fn gather<T: Send>(threads: usize, produce: impl Fn() -> Option<T> + Sync, consume: impl FnMut(T)) {
    let results = || std::iter::from_fn(&produce);
    // A browser cannot start threads.
    if cfg!(target_family = "wasm") {
        return results().for_each(consume);
    }
    std::thread::scope(|scope| {
        let (sender, received) = mpsc::channel();
        for sender in vec![sender; threads.max(1)] {
            scope.spawn(move || results().all(|result| sender.send(result).is_ok()));
        }
        received.into_iter().for_each(consume);
    });
}
