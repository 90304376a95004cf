//! Running scenarios.
//!
//! *Short forms* are abbreviated notations in a scenario. *Expectations* are its conditions on a
//! run's metrics (`Findings`). `Outcomes` lists a run's downloads and lookups. A *row* is a
//! protocol's entry in the lab's registry.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peerglass_archive::Recording;
use peerglass_core::{Key, Time};
use peerglass_lab::expect::{Expectation, Unmet};
use peerglass_lab::internal::short_forms;
use peerglass_lab::internal::stepping::sharing_row;
use peerglass_lab::internal::{Outcomes, ScenarioExt, set_link_latencies};
use peerglass_lab::invariants::Invariants;
use peerglass_lab::scenario::ScenarioError;
use peerglass_lab::subject::{Subject, row};
use peerglass_lab::{Findings, Runner, Scenario, memory};
use peerglass_runner::internal::{ViolationRecord, store_outcomes};
use peerglass_trace::{Capture, Recorder, RunHeader};
use pyo3::prelude::*;

use crate::class::{Class, Current, Registered, Setup};
use crate::error::{PeerglassError, raise};
use crate::key_path;
use crate::on_demand::{FirstRunLog, OnDemand};
use crate::scenario_file::ScenarioFile;
use crate::subject::ClassSubject;
use crate::violation::Violated;

/// The interval between checks for signals such as Ctrl-C.
pub(crate) const SIGNAL_INTERVAL: Duration = Duration::from_millis(50);

/// Converts a scenario from JSON to TOML, with its short forms expanded.
#[pyfunction]
pub(crate) fn scenario_to_toml(json: &str) -> PyResult<String> {
    let keys = short_forms::expand_short_forms(&table(json)?).map_err(PeerglassError::new_err)?;
    toml::to_string(&keys).map_err(|why| raise("serialize the scenario", &why))
}

/// Returns whether the text of a scenario is a saved counterexample.
#[pyfunction]
pub(crate) fn is_saved_case(text: &str) -> bool {
    peerglass_lab::internal::is_saved_case(text)
}

/// Expands the short forms of a fault. Both are JSON.
#[pyfunction]
pub(crate) fn expand_fault(json: &str) -> PyResult<String> {
    let fault = short_forms::expand_fault(table(json)?).map_err(PeerglassError::new_err)?;
    serde_json::to_string(&fault).map_err(|why| raise("serialize the fault", &why))
}

fn table(json: &str) -> PyResult<toml::Table> {
    serde_json::from_str(json).map_err(|why| raise("read the scenario", &why))
}

/// Decodes a text file as an editor saved it. Returns `None` for an unknown encoding.
#[pyfunction]
pub(crate) fn decode(bytes: &[u8]) -> Option<String> {
    peerglass_core::internal::text_input::read(bytes).ok()
}

/// Returns the names of the built-in protocols, without the one that is the default.
#[pyfunction]
pub(crate) fn protocol_names() -> Vec<&'static str> {
    let protocols = peerglass_catalog::protocols().iter().skip(1);
    protocols.map(|protocol| protocol.name()).collect()
}

/// Parses a scenario. One that uses a Python class can run only while the returned guard is alive.
pub(crate) fn read(
    text: String,
    file: &Path,
    class: Option<&Arc<Class>>,
) -> PyResult<(Scenario, Option<Registered>)> {
    let registered = class.cloned().map(Registered::new);
    let number = registered.as_ref().map(|it| it.number);
    Ok((parse(text, file, class, number)?, registered))
}

/// Parses a scenario whose class, if it has one, is known by `number`.
fn parse(
    text: String,
    file: &Path,
    class: Option<&Arc<Class>>,
    number: Option<u64>,
) -> PyResult<Scenario> {
    let text = match number {
        Some(number) => format!("{text}\n[python]\nclass = {number}\n"),
        None => text,
    };
    let mut protocols = peerglass_catalog::protocols().to_vec();
    protocols.push(match class.is_some_and(|class| class.shares_files) {
        true => sharing_row::<ClassSubject>(),
        false => row::<ClassSubject>(),
    });
    let mut scenario = Scenario::parse_about(&text, file, &protocols)
        .map_err(|why| key_path::of_scenario(invalid(&why, &text), &why, &text))?;
    if let Some(class) = class.filter(|class| !class.latencies.is_empty()) {
        set_link_latencies(&mut scenario, class.latencies.clone())
            .map_err(|why| raise("use the latencies of `graph`", &why))?;
    }
    Ok(scenario)
}

/// Returns whether `file` is the name that Python gives a scenario without a file. Its user has
/// nowhere to look a line up.
fn is_placeholder(file: &Path) -> bool {
    file == Path::new("scenario.toml")
}

/// Returns the exception for an error in `text`. It quotes the line of a scenario without a file.
fn invalid(why: &ScenarioError, text: &str) -> PyErr {
    let (file, line) = match why {
        ScenarioError::Syntax { file, line, .. } => (file, *line),
        // Line 1 is also reported for a missing key.
        ScenarioError::Meaning { file, line, .. } if *line > 1 => (file, *line),
        _ => return raise("use the scenario", why),
    };
    match text.lines().nth(line.saturating_sub(1)) {
        Some(quoted) if is_placeholder(file) => PeerglassError::new_err(format!(
            "cannot use the scenario: {why}\nline {line} of `to_toml()` is: {quoted}"
        )),
        _ => raise("use the scenario", why),
    }
}

/// Raises unless the text is a valid scenario.
#[pyfunction]
pub(crate) fn check_scenario(text: String, file: PathBuf, protocol: Option<Setup>) -> PyResult<()> {
    let class = protocol.map(Class::new).transpose()?;
    read(text, &file, class.as_ref()).map(drop)
}

/// Checks that runs of a scenario will report the metrics that its expectations name. This may
/// simulate a few peers, so `protocol` must not be the one that is given to [`simulate`].
#[pyfunction]
pub(crate) fn check_expected(text: String, file: PathBuf, protocol: Option<Setup>) -> PyResult<()> {
    let class = protocol.map(Class::new).transpose()?;
    let (scenario, _registered) = read(text.clone(), &file, class.as_ref())?;
    let checked = scenario.check_expected();
    // A handler's own exception is left to the real run, which reports its location and seed.
    let raised = class.and_then(|class| class.take_raised());
    match raised.filter(|raised| !raised.is_user_error()) {
        Some(interrupt) => Err(interrupt.with_note("")),
        None => checked
            .map_err(|why| key_path::of_scenario(raise("use the scenario", &why), &why, &text)),
    }
}

/// Returns the name and the statement of each invariant of a scenario's built-in protocol.
#[pyfunction]
pub(crate) fn builtin_invariants(
    text: String,
    file: PathBuf,
) -> PyResult<Vec<(&'static str, &'static str)>> {
    let (scenario, _registered) = read(text, &file, None)?;
    let name = scenario.protocol.map(|it| it.name());
    let rows = peerglass_catalog::protocols();
    let row = rows.iter().find(|row| Some(row.name()) == name);
    Ok(row.unwrap_or(&rows[0]).invariant_statements())
}

/// Runs a scenario and records it into `folder`, with its summary. Returns the invariant violation,
/// if any. `progress` is called with the completed fraction. `has_builtin_invariants` enables those
/// written in Rust. `again` is the call that repeats the run, for an exception's note.
///
/// With `on_demand`, a run that can be repeated leaves `folder` empty. It goes to this callback
/// instead, even if it is interrupted. The caller vouches that `protocol` has no side effects.
#[pyfunction]
#[pyo3(signature = (text, file, folder, *, again, is_as_written, seed = None, capture = "full", force = false, progress = None, protocol = None, has_builtin_invariants = false, on_demand = None))]
#[allow(clippy::too_many_arguments, reason = "Python gives them by name")]
pub(crate) fn simulate(
    py: Python<'_>,
    text: String,
    file: PathBuf,
    folder: PathBuf,
    again: &str,
    is_as_written: bool,
    seed: Option<u64>,
    capture: &str,
    force: bool,
    progress: Option<Py<PyAny>>,
    protocol: Option<Setup>,
    has_builtin_invariants: bool,
    on_demand: Option<Py<PyAny>>,
) -> PyResult<Option<Violated>> {
    let capture = level(capture)?;
    let class = protocol.map(Class::new).transpose()?;
    let holds_python = class.is_some();
    let simulated = || {
        let _current = class.clone().map(Current::new);
        let number = holds_python.then_some(Current::NUMBER);
        let scenario = parse(text, &file, class.as_ref(), number)?;
        preflight(&scenario, is_as_written, force)?;
        let seed = seed.unwrap_or(scenario.seed);
        let mut progress = Progress::new(&scenario, progress);
        let class = class.as_deref();
        // Invariants need the records anyway.
        let may_repeat = !has_builtin_invariants && capture != Capture::Off;
        let ended = if let Some(keep) = on_demand.filter(|_| may_repeat)
            && let Some(run) = run_unrecorded(&scenario, seed, capture, &mut progress, class)?
        {
            Python::attach(|py| keep.call1(py, (run,)).map(drop))?;
            progress.stopped.map_or(Ok(None), Err)
        } else {
            run(
                scenario,
                seed,
                &folder,
                capture,
                progress,
                class,
                has_builtin_invariants,
            )
        };
        match class.and_then(Class::take_raised) {
            Some(raised) => Err(raised.with_note(&format!("; {again} raises it again"))),
            None => ended,
        }
    };
    // Releasing and reacquiring the GIL takes as long as a small handler.
    if holds_python {
        simulated()
    } else {
        py.detach(simulated)
    }
}

/// Warns of settings that have no effect, and rejects a scenario that does not fit into memory.
/// A warning has a line only if the text `is_as_written` by the user, and not generated.
pub(crate) fn preflight(scenario: &Scenario, is_as_written: bool, force: bool) -> PyResult<()> {
    for unused in scenario.unused_keys() {
        match unused {
            ScenarioError::Meaning { file, message, .. }
                if !is_as_written || is_placeholder(&file) =>
            {
                warn(&message)
            }
            located => warn(&located.to_string()),
        }?;
    }
    if !force {
        memory::check(scenario)
            .map_err(|why| key_path::of_memory(raise("start the simulation", &why), &why))?;
    }
    Ok(())
}

pub(crate) fn level(capture: &str) -> PyResult<Capture> {
    match capture {
        "off" => Ok(Capture::Off),
        "operations" => Ok(Capture::Operations),
        "summary" => Ok(Capture::Summary),
        "full" => Ok(Capture::Full),
        "wire" => Ok(Capture::Wire),
        other => Err(PeerglassError::new_err(format!(
            "unknown capture level `{other}`: use off, operations, summary, full or wire"
        ))),
    }
}

/// Reports the completed fraction of a run, and notices Ctrl-C.
struct Progress {
    /// The callback that gets the completed fraction.
    callback: Option<Py<PyAny>>,
    /// The scenario's duration.
    seconds: f64,
    /// The time of the last check for signals.
    checked_at: Instant,
    /// The exception, from a signal or from `callback`, that stops the run.
    stopped: Option<PyErr>,
}

impl Progress {
    fn new(scenario: &Scenario, callback: Option<Py<PyAny>>) -> Self {
        Self {
            callback,
            seconds: scenario.duration.0.as_secs_f64().max(1e-9),
            checked_at: Instant::now(),
            stopped: None,
        }
    }

    fn continues(&mut self, now: Time) -> bool {
        if self.checked_at.elapsed() < SIGNAL_INTERVAL {
            return true;
        }
        self.checked_at = Instant::now();
        let fraction = now.as_nanos() as f64 / 1e9 / self.seconds;
        self.stopped = Python::attach(|py| {
            py.check_signals()?;
            let callback = self.callback.as_ref();
            callback.map_or(Ok(()), |callback| callback.call1(py, (fraction,)).map(drop))
        })
        .err();
        self.stopped.is_none()
    }
}

/// Returns `None`, and runs nothing, if the scenario cannot be repeated.
fn run_unrecorded(
    scenario: &Scenario,
    seed: u64,
    capture: Capture,
    progress: &mut Progress,
    class: Option<&Class>,
) -> PyResult<Option<(OnDemand, Option<FirstRunLog>)>> {
    let raised = || class.filter(|class| class.has_raised());
    let mut continues = |now| raised().is_none() && progress.continues(now);
    let mut log = None;
    let keep = |it| log = Some(FirstRunLog(it));
    let fraction = peerglass_runner::OnDemand::CHECKPOINT_SHARE;
    let ended = peerglass_runner::OnDemand::simulate(
        scenario,
        seed,
        capture,
        fraction,
        &mut continues,
        keep,
    );
    let Some((run, findings)) = ended.map_err(|why| raise("set up the scenario", &why))? else {
        return Ok(None);
    };
    let is_complete = progress.stopped.is_none() && raised().is_none();
    let summary = Summary::new(findings, &scenario.expect, is_complete)?;
    summary.warn()?;
    let mut scenario = Scenario {
        seed,
        ..scenario.clone()
    };
    if let Ok(file) = std::path::absolute(&scenario.origin.file) {
        scenario.origin.file = file;
    }
    let run = OnDemand {
        run,
        scenario,
        summary: summary.to_json()?,
        handler_limit: raised().map(|class| class.ledger.handlers()),
    };
    Ok(Some((run, log)))
}

fn run(
    scenario: Scenario,
    seed: u64,
    folder: &Path,
    capture: Capture,
    mut progress: Progress,
    class: Option<&Class>,
    has_builtin_invariants: bool,
) -> PyResult<Option<Violated>> {
    let mut run = RecordedRun::new(
        scenario,
        seed,
        folder,
        capture,
        class,
        has_builtin_invariants,
        |it| it,
    )?;
    let has_raised = || class.is_some_and(Class::has_raised);
    let mut continues = |now| !has_raised() && progress.continues(now);
    let violation = run.runner.run(1, &mut continues);
    let is_cut_short = progress.stopped.is_some() || violation.is_some() || has_raised();
    violation
        .iter()
        .for_each(|violation| run.violation.set(violation));
    run.finish(!is_cut_short)?;
    match progress.stopped {
        Some(error) => Err(error),
        None => Ok(violation.map(Violated::from)),
    }
}

pub(crate) fn header(scenario: &Scenario, seed: u64) -> RunHeader {
    let python = scenario.protocol.as_ref();
    let python = python.filter(|protocol| protocol.name() == ClassSubject::NAME);
    let hash = match python.and_then(|protocol| protocol.parameters().get("class")) {
        // The number of a class depends on how many other simulations are in progress, which must
        // not show in the records. This is `Scenario::hash` with `Current::NUMBER`.
        Some(number) => {
            let entry = |number: &toml::Value| format!("\"class\": {number:?}");
            let text = format!("{scenario:?}").replace(&entry(number), &entry(&1.into()));
            Key::of(text.as_bytes()).to_string()
        }
        None => scenario.hash(),
    };
    RunHeader::sim(&scenario.title, seed).with_scenario_hash(&hash)
}

/// A run that is being recorded into a folder.
pub(crate) struct RecordedRun {
    pub(crate) runner: Box<dyn Runner>,
    pub(crate) folder: PathBuf,
    pub(crate) violation: ViolationRecord,
    expected: Vec<Expectation>,
}

impl RecordedRun {
    /// Prepares the run and its folder. `wrap` may put a recorder in front of the folder's.
    pub(crate) fn new(
        scenario: Scenario,
        seed: u64,
        folder: &Path,
        capture: Capture,
        class: Option<&Class>,
        has_builtin_invariants: bool,
        wrap: impl FnOnce(Box<dyn Recorder>) -> Box<dyn Recorder>,
    ) -> PyResult<Self> {
        let file = ScenarioFile::in_folder(folder);
        if file.is_none() && class.is_none() {
            warn(&format!(
                "the scenario is not saved with the run: {} has a scenario.toml of its own",
                folder.display()
            ))?;
        }
        let recording = Recording::create(folder, header(&scenario, seed), capture)
            .map_err(|why| record_error(folder, &why))?;
        let invariants = (has_builtin_invariants || class.is_some_and(Class::has_invariants))
            .then(Invariants::all);
        let writable = file.as_ref().filter(|_| class.is_none());
        let text = writable.and_then(|file| file.text(&scenario, seed));
        let expected = scenario.expect.clone();
        let violation = ViolationRecord::new(&scenario);
        let runner = scenario
            .start(
                seed,
                wrap(violation.recorder(Box::new(recording))),
                invariants.as_ref(),
            )
            .map_err(|why| raise("set up the scenario", &why))?;
        file.map_or(Ok(()), |file| file.replace(text))?;
        store_outcomes(None, folder).map_err(|why| record_error(folder, &why))?;
        Ok(Self {
            runner,
            folder: folder.to_owned(),
            violation,
            expected,
        })
    }

    /// Writes the rest of the records, and the summary.
    pub(crate) fn finish(self, is_complete: bool) -> PyResult<()> {
        let findings = self.runner.findings();
        let folder = &self.folder;
        let outcomes = self.runner.outcomes();
        self.runner
            .finish()
            .map_err(|why| record_error(folder, &why))?;
        let summary = Summary::new(findings, &self.expected, is_complete)?;
        write_results(&summary.to_json()?, outcomes.as_ref(), folder)?;
        summary.warn()
    }
}

pub(crate) fn record_error(folder: &Path, why: &dyn std::error::Error) -> PyErr {
    raise(&format!("record into {}", folder.display()), why)
}

/// The contents of `summary.json`.
#[derive(serde::Serialize)]
struct Summary {
    #[serde(flatten)]
    findings: Findings,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unmet: Vec<Unmet>,
}

impl Summary {
    /// Creates the summary. Expectations are checked only for a complete run.
    fn new(findings: Findings, expected: &[Expectation], is_complete: bool) -> PyResult<Self> {
        let unmet = peerglass_runner::unmet(if is_complete { expected } else { &[] }, &findings)
            .map_err(|why| raise("compare the run with `expect`", &why))?;
        Ok(Self { findings, unmet })
    }

    fn to_json(&self) -> PyResult<String> {
        serde_json::to_string(self).map_err(|why| raise("write the summary", &why))
    }

    /// Warns of each expectation that was not met.
    fn warn(&self) -> PyResult<()> {
        self.unmet.iter().try_for_each(|it| warn(&it.to_string()))
    }
}

pub(crate) fn write_results(
    summary: &str,
    outcomes: Option<&Outcomes>,
    folder: &Path,
) -> PyResult<()> {
    std::fs::write(folder.join("summary.json"), format!("{summary}\n"))
        .and_then(|()| store_outcomes(outcomes, folder))
        .map_err(|why| record_error(folder, &why))
}

/// Issues a Python warning at the line of the user's that has caused it.
pub(crate) fn warn(text: &str) -> PyResult<()> {
    Python::attach(|py| {
        let module = py.import("peerglass._warn")?;
        module.call_method1("warn", (text,)).map(drop)
    })
}
