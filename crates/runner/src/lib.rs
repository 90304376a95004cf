//! Scenario runner with recording and invariant checks, shared by the command line and Python.
//!
//! ```
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let out = dir.path().join("run");
//! # let text = "title = \"ten\"\npeers = 10\nduration = \"30 s\"\n[[lookup]]\ncount = 5\nat = \"15 s\"\n";
//! use peerglass_archive::Recorded;
//! use peerglass_lab::Scenario;
//! use peerglass_runner::{Options, run};
//!
//! let scenario = Scenario::parse(text, "ten.toml".as_ref())?;
//! let options = Options { laws: Some("all".parse()?), out: Some(out.clone()), ..Options::default() };
//! let outcome = run(scenario, &options, |_| {})?;
//! assert!(outcome.broken.is_none());
//!
//! let recorded = Recorded::open(&out)?;
//! assert_eq!(recorded.header().seed, Some(outcome.seed));
//! # Ok(())
//! # }
//! ```
//!
//! A run writes these files to its directory:
//!
//! | file | contents |
//! |---|---|
//! | `run.json`, `records/`, `operations/` | the records: [`peerglass_archive`] |
//! | `scenario.toml` | the scenario as run, with its seed and number of peers |
//! | `summary.json` | the results: the [`Outcome`] |
//! | `downloads-and-lookups.json` | the result of each, for the tables of the Python package |
//!
//! A *record* is one numbered entry of a run's trace, and its *cause* is the earlier record that
//! led to it. A *step* is a record of a decision within a protocol's operation. `Findings` are a
//! run's metrics. Two types are called `Replay`: the lab's is the command that reproduces a run,
//! and that of `peerglass_trace` is the data from which a run is drawn.

mod error;
mod history;
#[doc(hidden)]
pub mod internal;
mod on_demand;
mod outcome;
mod replay;
mod rows;
mod violation;
mod window;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Instant;

use peerglass_archive::internal::RecordingExt;
use peerglass_archive::{Recording, WholeFile, manifest};
use peerglass_core::Time;
use peerglass_core::internal::text_input;
use peerglass_core::plain::one_line;
use peerglass_lab::expect::{Expectation, Unmet};
use peerglass_lab::formula::{Formula, FormulaError, Numbers};
use peerglass_lab::internal::Outcomes;
use peerglass_lab::invariants::{Invariants, Replay};
use peerglass_lab::runner::AnyProtocol;
use peerglass_lab::{Findings, Scenario, memory, registry};
use peerglass_record::{Capture, Counting, Off, Recorder, RunHeader};

use error::{Doing, Input};
use outcome::store_outcomes;
use replay::ViolationRecord;
use window::Phases;

pub use error::RunError;
pub use history::{HistoryError, StoredHistory};
#[doc(hidden)]
pub use on_demand::{FirstRunLog, OnDemand};
pub use outcome::{Broken, Outcome};
#[doc(hidden)]
pub use replay::replay_of;
pub use rows::Rows;
pub use violation::record_violation;
pub use window::Window;

/// The options for running a scenario.
#[derive(Clone, Debug)]
pub struct Options {
    /// The RNG seed, which overrides the scenario's.
    pub seed: Option<u64>,
    /// The number of peers, which overrides the scenario's.
    pub peers: Option<u32>,
    /// The invariants to check. The run stops at the first violation.
    pub laws: Option<Invariants>,
    /// The level of detail to record. It affects the record numbers by which violations are
    /// reported, so with `laws` the default is [`Capture::Summary`], whether or not `out` is set.
    /// Otherwise the default is [`Capture::Full`].
    pub capture: Option<Capture>,
    /// The directory to write the records and the summary to.
    pub out: Option<PathBuf>,
    /// The number of simulation threads, which does not affect the result. A run that is recorded
    /// or checks invariants uses one, except outside a [`Window`].
    pub threads: usize,
    /// Whether to start even if the run is estimated to need more memory than is available.
    pub force: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            seed: None,
            peers: None,
            laws: None,
            capture: None,
            out: None,
            threads: 1,
            force: false,
        }
    }
}

/// Runs `scenario` to its end, or until an invariant is violated. Calls `progress` periodically
/// with the virtual time.
///
/// # Errors
///
/// Fails if the scenario cannot be set up, or its records cannot be written. Invariant violations
/// and panics of peers are reported in the outcome instead.
pub fn run(
    scenario: Scenario,
    options: &Options,
    mut progress: impl FnMut(Time),
) -> Result<Outcome, RunError> {
    execute(scenario, options, None, &mut progress)
}

/// Like [`run`], but records only `window` and the state at its start. The outcome is the same.
/// A scenario with `[watch]` is simulated twice, because those metrics need every record.
///
/// # Errors
///
/// Also fails, before simulating, if the window is not within the run, if [`Options::out`] is not
/// set, or if [`Options::laws`] is.
pub fn run_window(
    scenario: Scenario,
    options: &Options,
    window: &Window,
    mut progress: impl FnMut(Time),
) -> Result<Outcome, RunError> {
    let phases = window
        .phases(&scenario, options)
        .blaming_input(|| "record the window".to_owned())?;
    let (Some(phases), Some(dir)) = (phases, &options.out) else {
        return run(scenario, options, progress);
    };
    let watched = scenario.watch.is_some().then(|| scenario.clone());
    let mut outcome = execute(scenario, options, Some(phases), &mut progress)?;
    if let Some(scenario) = watched {
        let unrecorded = Options {
            out: None,
            ..options.clone()
        };
        outcome = run(scenario, &unrecorded, progress)?;
    }
    // A window renumbers its records, so the simulator's record numbers do not apply.
    outcome.panics.iter_mut().for_each(|it| it.record = None);
    outcome.write(dir)?;
    Ok(outcome)
}

/// Simulates once. With `phases`, it records only their window, leaves out `[watch]` and writes no
/// summary.
fn execute(
    scenario: Scenario,
    options: &Options,
    phases: Option<Phases>,
    progress: &mut dyn FnMut(Time),
) -> Result<Outcome, RunError> {
    let mut scenario = match options.peers {
        Some(peers) => scenario.with_peers(peers),
        None => scenario,
    };
    internal::check_expected(&scenario)?;
    if !options.force {
        memory::check(&scenario).doing(|| "start the simulation".to_owned())?;
    }
    let seed = options.seed.unwrap_or(scenario.seed);
    let job = Job {
        seed,
        faults: scenario.fault_plan().to_string(),
        replay: Replay {
            peers: options.peers,
            full: options.laws.is_some() && options.capture == Some(Capture::Full),
            ..Replay::of(&scenario.origin.file, seed, "")
        },
        threads: options.threads,
        progress,
        phases: phases.as_ref(),
        side_files: None,
    };
    let capture = options.capture.unwrap_or(if options.laws.is_some() {
        Capture::Summary
    } else {
        Capture::Full
    });
    let invariants = options.laws.as_ref();
    let Some(dir) = &options.out else {
        return match invariants {
            Some(_) => job.run(scenario, Box::new(Counting::new(capture)), invariants),
            None => job.run(scenario, Box::new(Off), None),
        };
    };
    let (mut recording, side_files) = recording(&scenario, seed, dir, capture)?;
    if let Some(phases) = &phases {
        recording.mark_partial(phases.selection.to_string());
    }
    let job = Job {
        side_files: Some(side_files),
        ..job
    };
    if phases.is_some() && scenario.watch.take().is_some() {
        scenario.expect.clear();
    }
    let outcome = job.run(scenario, Box::new(recording), invariants)?;
    if phases.is_none() {
        outcome.write(dir)?;
    }
    Ok(outcome)
}

/// The file with the scenario as it was run, including its seed and number of peers.
const SCENARIO: &str = "scenario.toml";
/// Returns the scenario of the run recorded in `dir`, if it can be read.
#[must_use]
pub fn scenario_of(dir: &Path) -> Option<Scenario> {
    scenario_about(dir, registry::PROTOCOLS)
}

/// Like [`scenario_of`], for a run of any of `protocols`.
#[must_use]
pub fn scenario_about(dir: &Path, protocols: &[&'static dyn AnyProtocol]) -> Option<Scenario> {
    let file = dir.join(SCENARIO);
    let text = File::open(&file).and_then(text_input::read).ok()?;
    Scenario::parse_about(&text, &file, protocols).ok()
}

/// The file with the run's results.
pub(crate) const SUMMARY: &str = "summary.json";
/// The file with the result of each download and lookup.
pub(crate) const OUTCOMES: &str = "downloads-and-lookups.json";

/// Creates the recording in `dir`, and prepares the scenario file that goes beside it.
fn recording(
    scenario: &Scenario,
    seed: u64,
    dir: &Path,
    capture: Capture,
) -> Result<(Recording, SideFiles), RunError> {
    let doing = || {
        format!(
            "record into {} (choose another with --out)",
            one_line(dir.display())
        )
    };
    let header = RunHeader::sim(&scenario.title, seed).with_scenario_hash(&scenario.hash());
    let scenario_file = dir.join(SCENARIO);
    let text = Scenario {
        seed,
        ..scenario.clone().moved_to(&scenario_file)
    }
    .to_toml()
    .doing(|| "save the scenario".to_owned())?;
    std::fs::create_dir_all(dir).map_err(|why| RunError {
        doing: doing(),
        // `AlreadyExists` means that `dir` names a file, which is the caller's mistake. Any other
        // error is an I/O failure.
        is_input: why.kind() == std::io::ErrorKind::AlreadyExists,
        why: why.into(),
    })?;
    refuse_overwrite(dir, &scenario.origin.file, &text).blaming_input(doing)?;
    let recording = Recording::create(dir, header, capture).blaming_input(doing)?;
    Ok((
        recording,
        SideFiles {
            dir: dir.to_owned(),
            text,
        },
    ))
}

/// Fails if the run would overwrite a user's file in `dir`: one in a directory that holds no run,
/// or the scenario that is being read.
fn refuse_overwrite(dir: &Path, read: &Path, scenario: &str) -> Result<(), String> {
    let scenario_file = dir.join(SCENARIO);
    let is_run = dir.join(manifest::NAME).exists();
    let existing = [scenario_file.clone(), dir.join(SUMMARY), dir.join(OUTCOMES)];
    if let Some(existing) = existing.iter().find(|file| !is_run && file.exists()) {
        return Err(format!(
            "a run has a file called {} too, and the one there belongs to no run",
            one_line(existing.display())
        ));
    }
    let canonical = |file: &Path| std::fs::canonicalize(file).ok();
    let is_read = canonical(&scenario_file)
        .is_some_and(|scenario_file| canonical(read) == Some(scenario_file));
    let stored = || File::open(&scenario_file).and_then(text_input::read);
    if is_read && !stored().is_ok_and(|stored| stored == scenario) {
        return Err(format!(
            "{} is the scenario that is run, and would be overwritten",
            one_line(scenario_file.display())
        ));
    }
    Ok(())
}

/// The scenario that is written beside the records.
struct SideFiles {
    dir: PathBuf,
    text: String,
}

impl SideFiles {
    /// Writes the scenario and removes an earlier summary. Call it only once the run is set up, so
    /// that a failed start leaves the earlier run intact.
    fn write(&self) -> Result<(), RunError> {
        let _ = std::fs::remove_file(self.dir.join(SUMMARY));
        self.store(None)?;
        let scenario_file = self.dir.join(SCENARIO);
        WholeFile::write(&scenario_file, &self.text)
            .doing(|| format!("write {}", one_line(scenario_file.display())))
    }

    fn store(&self, outcomes: Option<&Outcomes>) -> Result<(), RunError> {
        store_outcomes(outcomes, &self.dir)
            .doing(|| format!("write the results into {}", one_line(self.dir.display())))
    }
}

/// A run that is fully configured except for its recorder.
struct Job<'a> {
    seed: u64,
    faults: String,
    replay: Replay,
    threads: usize,
    progress: &'a mut dyn FnMut(Time),
    phases: Option<&'a Phases>,
    side_files: Option<SideFiles>,
}

impl Job<'_> {
    fn run(
        self,
        scenario: Scenario,
        recorder: Box<dyn Recorder>,
        invariants: Option<&Invariants>,
    ) -> Result<Outcome, RunError> {
        let began = Instant::now();
        let file = scenario.origin.file.clone();
        let expected = scenario.expect.clone();
        let violation_record = ViolationRecord::new(&scenario);
        let recorder = match (self.phases, invariants) {
            (Some(phases), _) => phases.recorder(violation_record.recorder(recorder)),
            (None, Some(_)) => violation_record.recorder(recorder),
            (None, None) => recorder,
        };
        let mut run = scenario
            .start(self.seed, recorder, invariants)
            .blaming_input(|| format!("set up the scenario {}", file.display()))?;
        self.side_files.as_ref().map_or(Ok(()), SideFiles::write)?;
        let violation = match self.phases {
            Some(phases) => phases.run(&mut *run, self.threads, self.progress),
            None => run.run(self.threads, &mut |now| {
                (self.progress)(now);
                true
            }),
        };
        violation
            .iter()
            .for_each(|violation| violation_record.set(violation));
        let summary = run.findings();
        let unmet = unmet(&expected, &summary)
            .blaming_input(|| format!("check the run against [[expect]] of {}", file.display()))?;
        let outcome = Outcome {
            summary,
            unmet,
            broken: violation.map(|violation| Broken::new(violation, &self.replay)),
            seed: self.seed,
            faults: self.faults,
            panics: run.panics(),
            events: run.stats().events,
            wall: began.elapsed(),
            replay: self.replay,
        };
        let outcomes = self.side_files.as_ref().and_then(|_| run.outcomes());
        let stopped = (!run.is_recorded()).then(|| run.now());
        run.finish().doing(|| {
            let stopped = stopped.map_or_else(String::new, |now| {
                format!(", so the simulation was stopped at {now} s")
            });
            format!(
                "write all records{stopped} (make room, or choose another place with --out; all \
                 complete data can be read)"
            )
        })?;
        if let Some(side_files) = &self.side_files {
            side_files.store(outcomes.as_ref())?;
        }
        Ok(outcome)
    }
}

/// Returns the expectations that a run with this summary did not meet.
///
/// # Errors
///
/// When an expectation names a number that the summary does not have.
pub fn unmet(expected: &[Expectation], summary: &Findings) -> Result<Vec<Unmet>, FormulaError> {
    if expected.is_empty() {
        return Ok(Vec::new());
    }
    let names = expected.iter().flat_map(|expected| expected.that.sides());
    // The summary omits the metrics of events that never occurred: fill them in.
    let numbers = Numbers::of(&serde_json::to_value(summary).unwrap_or_default())
        .with_what_never_was(names.flat_map(Formula::names));
    let judged = expected.iter().map(|expected| expected.judge(&numbers));
    judged.filter_map(Result::transpose).collect()
}
