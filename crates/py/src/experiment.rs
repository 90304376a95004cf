//! Experiments: variants of a scenario, run with the same seeds and compared.
//!
//! The Python package decides where runs execute: on local threads, or as shards in other processes
//! and on other machines. A run is passed as a row of JSON, as in the files that the command line
//! writes.
//!
//! A *measure* is a metric that is computed for each run. A *setting* is one combination of the
//! swept parameters, and a *cell* holds the results of one measure under one setting.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::available_parallelism;

use arrow_array::{ArrayRef, BooleanArray, Float64Array, StringArray, UInt64Array};
use peerglass_lab::experiment::{self as lab, Options, Row, Shard, Variant};
use peerglass_lab::formula::Formula;
use peerglass_lab::memory;
use pyo3::prelude::*;

use crate::class::{Class, Registered, Setup};
use crate::error::{PeerglassError, raise};
use crate::simulate::{SIGNAL_INTERVAL, read};
use crate::table::{Table, columns};

/// A variant: its name, its swept parameters, the scenario's text and file, and its protocol.
type VariantSpec = (
    String,
    Vec<(String, String)>,
    String,
    PathBuf,
    Option<Setup>,
);

/// An experiment whose scenarios have been parsed.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Experiment {
    experiment: lab::Experiment,
    /// The Python protocols that the scenarios use.
    classes: Vec<Registered>,
}

#[pymethods]
impl Experiment {
    /// Creates an experiment. A measure without a formula is a number supplied with each run.
    #[new]
    fn new(
        title: String,
        variants: Vec<VariantSpec>,
        measures: Vec<(String, Option<String>)>,
        runs: u32,
        seed: u64,
        confidence: f64,
    ) -> PyResult<Self> {
        let mut all = Vec::new();
        let mut classes = Vec::new();
        for (name, setting, text, file, protocol) in variants {
            let class = protocol.map(Class::new).transpose()?;
            let (scenario, registered) = read(text, &file, class.as_ref())?;
            classes.extend(registered);
            all.push(Variant {
                name,
                setting,
                scenario,
            });
        }
        let experiment = lab::Experiment {
            title,
            variants: all,
            runs,
            seed,
            confidence,
            intervals: lab::Intervals::default(),
            measures: BTreeMap::new(),
            added: BTreeSet::new(),
        };
        with_measures(experiment, measures, classes)
    }

    /// Loads an experiment from a file, and adds `measures`.
    #[staticmethod]
    fn load(
        file: PathBuf,
        measures: Vec<(String, Option<String>)>,
        runs: Option<u32>,
    ) -> PyResult<Self> {
        let mut experiment = lab::Experiment::read_about(&file, peerglass_catalog::protocols())
            .map_err(|why| raise("use the experiment", &why))?;
        experiment.runs = runs.unwrap_or(experiment.runs);
        with_measures(experiment, measures, Vec::new())
    }

    /// Validates the experiment before any run.
    fn check(&self) -> PyResult<()> {
        let checked = self.experiment.check();
        // The check may have simulated a few peers to learn their outputs, which are incomplete if
        // a handler raised. A handler's exception recurs in the runs; Ctrl-C does not.
        let classes = self.classes.iter();
        let raised = classes.filter_map(|class| Class::numbered(class.number)?.take_raised());
        if let Some(raised) = raised.collect::<Vec<_>>().pop()
            && (checked.is_err() || !raised.is_user_error())
        {
            return Err(raised.with_note(""));
        }
        checked.map_err(|why| PeerglassError::new_err(format!("cannot use the experiment: {why}")))
    }

    #[getter]
    fn title(&self) -> &str {
        &self.experiment.title
    }

    /// Returns each variant's name, swept parameters, scenario text and scenario file.
    #[allow(
        clippy::type_complexity,
        reason = "a name would only hide the one signature there is"
    )]
    fn variants(&self) -> PyResult<Vec<(String, Vec<(String, String)>, String, PathBuf)>> {
        let variant = |variant: &Variant| {
            let text = variant.scenario.to_toml();
            let text = text.map_err(|why| raise("serialize the scenario", &why))?;
            let file = variant.scenario.origin.file.clone();
            Ok((variant.name.clone(), variant.setting.clone(), text, file))
        };
        self.experiment.variants.iter().map(variant).collect()
    }

    /// Returns the variant and the seed of each run of a shard.
    fn trials(&self, shard: &str) -> PyResult<Vec<(usize, u64)>> {
        Ok(self.experiment.trials(shard_of(shard)?).collect())
    }

    /// Executes the runs of a shard that are not in `done` on `threads` threads, or with 0 on one
    /// per processor. `tell` gets each row, the count so far and the total. Returns all rows.
    fn run(
        &self,
        py: Python<'_>,
        threads: usize,
        shard: &str,
        done: Vec<String>,
        tell: Py<PyAny>,
    ) -> PyResult<Vec<String>> {
        let threads = match threads {
            0 => available_parallelism().map_or(1, usize::from),
            threads => threads,
        };
        let options = Options {
            threads,
            shard: shard_of(shard)?,
            done: done
                .iter()
                .filter_map(|row| serde_json::from_str(row).ok())
                .collect(),
            stop: Arc::default(),
        };
        for variant in &self.experiment.variants {
            memory::check_times(&variant.scenario, threads as u64)
                .map_err(|why| raise("start the experiment", &why))?;
        }
        let rows = match cfg!(target_family = "wasm") {
            true => self.run_here(&options, tell.bind(py))?,
            false => py.detach(|| self.run_on_threads(&options, &tell))?,
        };
        rows.iter().map(to_json).collect()
    }

    /// Returns the row of a run that the Python package executed, with its measurements.
    fn row(
        &self,
        variant: usize,
        seed: u64,
        summary: &str,
        measured: BTreeMap<String, f64>,
    ) -> PyResult<String> {
        let Some(of) = self.experiment.variants.get(variant) else {
            return Err(PeerglassError::new_err("there is no such variant"));
        };
        let mut summary: serde_json::Value =
            serde_json::from_str(summary).map_err(|why| raise("read the summary", &why))?;
        // Rows have the same columns, whether Python or the engine made the run.
        summary.as_object_mut().and_then(|all| all.remove("unmet"));
        let hash = of.identity();
        let mut row = self.experiment.row(variant, seed, &hash, &summary);
        row.numbers.extend(measured);
        // NaN means no value. It also replaces a number of the summary with the same name.
        row.numbers.retain(|_, number| number.is_finite());
        to_json(&row)
    }

    /// Compares the variants on the given rows.
    fn judge(&self, rows: Vec<String>) -> PyResult<Comparison> {
        let rows: Vec<Row> = rows
            .iter()
            .map(|row| serde_json::from_str(row).map_err(|why| raise("read a run", &why)))
            .collect::<PyResult<_>>()?;
        let found = self.experiment.judge(&rows);
        let found = found.map_err(|why| raise("compare the runs", &why))?;
        let measured = self.experiment.measured(&rows);
        let measured = measured.map_err(|why| raise("measure the runs", &why))?;
        Ok(Comparison {
            found,
            rows,
            measured,
        })
    }
}

impl Experiment {
    /// Runs on this thread, which in a browser is the only one.
    fn run_here(&self, options: &Options, tell: &Bound<'_, PyAny>) -> PyResult<Vec<Row>> {
        let mut reported = Ok(());
        let rows = self.experiment.run(options, |row, so_far, total| {
            reported = to_json(row).and_then(|row| tell.call1((row, so_far, total)).map(drop));
            reported.is_ok()
        });
        reported.and(rows.map_err(|why| raise("run the experiment", &why)))
    }

    /// Runs on worker threads, while this thread checks for Ctrl-C.
    fn run_on_threads(&self, options: &Options, tell: &Py<PyAny>) -> PyResult<Vec<Row>> {
        let (sender, updates) = mpsc::channel();
        std::thread::scope(|scope| {
            let running = scope.spawn(move || {
                self.experiment.run(options, |row, so_far, total| {
                    sender.send((to_json(row), so_far, total)).is_ok()
                })
            });
            let mut raised = None;
            loop {
                let update = match updates.recv_timeout(SIGNAL_INTERVAL) {
                    Ok(update) => Some(update),
                    Err(RecvTimeoutError::Timeout) => None,
                    Err(RecvTimeoutError::Disconnected) => break,
                };
                let reported = Python::attach(|py| {
                    if let Some((row, so_far, total)) = update {
                        tell.call1(py, (row?, so_far, total))?;
                    }
                    py.check_signals()
                });
                if let Err(error) = reported {
                    options.stop.store(true, Ordering::Relaxed);
                    raised.get_or_insert(error);
                }
            }
            let rows = running
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            match raised {
                Some(error) => Err(error),
                None => rows.map_err(|why| raise("run the experiment", &why)),
            }
        })
    }
}

/// Adds measures to an experiment. One without a formula is a number supplied with each run.
fn with_measures(
    mut experiment: lab::Experiment,
    measures: Vec<(String, Option<String>)>,
    classes: Vec<Registered>,
) -> PyResult<Experiment> {
    for (name, formula) in measures {
        let formula = match formula {
            Some(text) => text
                .parse()
                .map_err(|why| raise(&format!("use the measure `{name}`"), &why))?,
            None => {
                experiment.added.insert(name.clone());
                Formula::number(&name)
            }
        };
        experiment.measures.insert(name, formula);
    }
    Ok(Experiment {
        experiment,
        classes,
    })
}

fn shard_of(text: &str) -> PyResult<Shard> {
    text.parse().map_err(PeerglassError::new_err)
}

fn to_json(row: &Row) -> PyResult<String> {
    serde_json::to_string(row).map_err(|why| raise("serialize a run", &why))
}

/// The runs of an experiment in a folder, in the command line's format.
#[pyclass(module = "peerglass._native")]
pub(crate) struct Rows {
    folder: PathBuf,
    rows: peerglass_runner::Rows,
}

#[pymethods]
impl Rows {
    #[new]
    fn open(folder: PathBuf) -> PyResult<Self> {
        let rows = peerglass_runner::Rows::open(&folder)
            .map_err(|why| raise("store the runs of the experiment", &why))?;
        Ok(Self { folder, rows })
    }

    /// Returns the stored rows.
    fn read(&self) -> PyResult<Vec<String>> {
        let rows = peerglass_runner::Rows::read(&self.folder)
            .map_err(|why| raise("resume the experiment", &why))?;
        rows.iter().map(to_json).collect()
    }

    /// Appends a row.
    fn add(&mut self, row: &str) -> PyResult<()> {
        let row = serde_json::from_str(row).map_err(|why| raise("read a run", &why))?;
        let added = self.rows.add(&row);
        added.map_err(|why| raise("store a run", &why))
    }
}

/// The result of an experiment.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Comparison {
    found: lab::Comparison,
    rows: Vec<Row>,
    /// The value of each measure for each row.
    measured: BTreeMap<String, Vec<Option<f64>>>,
}

#[pymethods]
impl Comparison {
    #[getter]
    fn variants(&self) -> Vec<String> {
        self.found.variants.clone()
    }

    /// Returns the report that the command line prints.
    fn __str__(&self) -> String {
        self.found.to_string()
    }

    /// Returns the comparison as JSON.
    fn json(&self) -> PyResult<String> {
        serde_json::to_string(&self.found).map_err(|why| raise("serialize the comparison", &why))
    }

    /// Writes all runs as a table into `folder`.
    fn write_table(&self, folder: PathBuf) -> PyResult<()> {
        let written = peerglass_runner::Rows::write_table(&folder, &self.rows);
        written.map_err(|why| raise("store the runs of the experiment", &why))
    }

    /// Returns a table with a row per run and a column per number, the measures first.
    fn runs(&self) -> PyResult<Table> {
        let rows = &self.rows;
        let mut all = vec![
            (
                "variant".to_owned(),
                texts(rows.iter().map(|row| &row.variant)),
            ),
            (
                "seed".to_owned(),
                Arc::new(UInt64Array::from_iter_values(
                    rows.iter().map(|row| row.seed),
                )) as ArrayRef,
            ),
        ];
        all.extend(settings(rows.iter().map(|row| &row.setting)));
        for (name, values) in &self.measured {
            let values = values.iter().copied();
            all.push((name.clone(), Arc::new(Float64Array::from_iter(values))));
        }
        let known: BTreeSet<String> = all.iter().map(|(name, _)| name.clone()).collect();
        let names: BTreeSet<&String> = rows.iter().flat_map(|row| row.numbers.keys()).collect();
        // A summary repeats the settings, and may use a measure's name for another number.
        for name in names.into_iter().filter(|name| !known.contains(*name)) {
            let numbers = rows.iter().map(|row| row.numbers.get(name).copied());
            all.push((name.clone(), Arc::new(Float64Array::from_iter(numbers))));
        }
        columns(all)
    }

    /// Returns a row for each measure of each variant, with its mean and confidence interval.
    fn means(&self) -> PyResult<Table> {
        let means = self.found.cells.iter().flat_map(|cell| {
            let means = self.found.variants.iter().zip(&cell.means);
            means.map(move |(variant, mean)| (cell, variant, *mean))
        });
        let means: Vec<_> = means.collect();
        let numbers = |of: fn(lab::Mean) -> f64| -> ArrayRef {
            let numbers = means.iter().map(|(.., mean)| of(*mean));
            let finite = numbers.map(|number| number.is_finite().then_some(number));
            Arc::new(Float64Array::from_iter(finite))
        };
        let mut all = settings(means.iter().map(|(cell, ..)| &cell.setting));
        all.extend([
            (
                "measure".to_owned(),
                texts(means.iter().map(|(cell, ..)| &cell.measure)),
            ),
            (
                "variant".to_owned(),
                texts(means.iter().map(|(_, variant, _)| *variant)),
            ),
            ("mean".to_owned(), numbers(|mean| mean.mean)),
            ("low".to_owned(), numbers(|mean| mean.low)),
            ("high".to_owned(), numbers(|mean| mean.high)),
            ("runs".to_owned(), numbers(|mean| mean.runs as f64)),
        ]);
        columns(all)
    }

    /// Returns a row for each measure of each variant but the first, with its difference from the
    /// first, paired by seed.
    fn differences(&self) -> PyResult<Table> {
        let pairs = self.found.cells.iter().flat_map(|cell| {
            let pairs = self.found.variants.iter().skip(1).zip(&cell.against);
            pairs.map(move |(variant, against)| (cell, variant, against))
        });
        let pairs: Vec<_> = pairs.collect();
        let numbers = |of: fn(&lab::Against) -> f64| -> ArrayRef {
            let numbers = pairs.iter().map(|(.., against)| of(against));
            let finite = numbers.map(|number| number.is_finite().then_some(number));
            Arc::new(Float64Array::from_iter(finite))
        };
        let scale = |against: &lab::Against| if against.is_ratio { "times" } else { "more" };
        let differs = pairs.iter().map(|(.., against)| Some(against.differs()));
        let says = pairs.iter().map(|(.., against)| against.to_string());
        let mut all = settings(pairs.iter().map(|(cell, ..)| &cell.setting));
        all.extend([
            (
                "measure".to_owned(),
                texts(pairs.iter().map(|(cell, ..)| &cell.measure)),
            ),
            (
                "variant".to_owned(),
                texts(pairs.iter().map(|(_, variant, _)| *variant)),
            ),
            (
                "against".to_owned(),
                texts(pairs.iter().map(|_| &self.found.variants[0])),
            ),
            ("low".to_owned(), numbers(|against| against.low)),
            ("high".to_owned(), numbers(|against| against.high)),
            (
                "scale".to_owned(),
                texts(pairs.iter().map(|(.., against)| scale(against))),
            ),
            (
                "differs".to_owned(),
                Arc::new(differs.collect::<BooleanArray>()),
            ),
            ("effect".to_owned(), numbers(|against| against.effect)),
            ("says".to_owned(), texts(says)),
        ]);
        columns(all)
    }
}

fn texts(values: impl Iterator<Item = impl AsRef<str>>) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(values))
}

/// Returns a column for each swept parameter, which is numeric if all its values are.
fn settings<'a>(
    settings: impl Iterator<Item = &'a BTreeMap<String, String>>,
) -> Vec<(String, ArrayRef)> {
    let settings: Vec<_> = settings.collect();
    let names: BTreeSet<&String> = settings.iter().flat_map(|setting| setting.keys()).collect();
    let column = |name: &String| {
        let values = settings.iter().map(|setting| setting.get(name));
        let numbers = values.clone().map(|value| value?.parse().ok());
        let numbers: Option<Vec<f64>> = numbers.collect();
        let column: ArrayRef = match numbers {
            Some(numbers) => Arc::new(Float64Array::from(numbers)),
            None => Arc::new(values.collect::<StringArray>()),
        };
        (name.clone(), column)
    };
    names.into_iter().map(column).collect()
}
