//! Running scenarios.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peerglass_archive::Recording;
use peerglass_lab::laws::Laws;
use peerglass_lab::subject::row;
use peerglass_lab::{Scenario, memory, registry};
use peerglass_trace::{Capture, RunHeader};
use pyo3::prelude::*;

use crate::class::{Class, Registered};
use crate::error::{PeerglassError, raise};
use crate::subject::Students;

/// So often the interpreter is asked whether the user wants to stop.
pub(crate) const PATIENCE: Duration = Duration::from_millis(50);

/// The text of a scenario file for a scenario given as JSON.
#[pyfunction]
pub(crate) fn scenario_to_toml(json: &str) -> PyResult<String> {
    let value: toml::Table =
        serde_json::from_str(json).map_err(|why| raise("read the scenario", &why))?;
    toml::to_string(&value).map_err(|why| raise("write the scenario down", &why))
}

/// The text of a file as an editor saved it. `None`: its encoding is not known.
#[pyfunction]
pub(crate) fn decode(bytes: &[u8]) -> Option<String> {
    peerglass_core::text::decode(bytes)
}

/// A class, what its peers are asked for, what survives a crash, and laws.
pub(crate) type PythonProtocol = (Py<PyAny>, Vec<Py<PyAny>>, Vec<String>, Vec<Py<PyAny>>);

pub(crate) fn class_of((class, asks, survives, laws): PythonProtocol) -> PyResult<Arc<Class>> {
    Class::new(class, asks, survives, laws)
}

/// The scenario that a text says. If it is about a class, this can be run as long as what comes
/// with it is kept.
pub(crate) fn read(
    text: String,
    file: &Path,
    class: Option<&Arc<Class>>,
) -> PyResult<(Scenario, Option<Registered>)> {
    let registered = class.cloned().map(Registered::new);
    let text = match &registered {
        Some(Registered { number }) => format!("{text}\n[python]\nclass = {number}\n"),
        None => text,
    };
    let mut protocols = registry::PROTOCOLS.to_vec();
    protocols.push(row::<Students>());
    let scenario = Scenario::parse_about(&text, file, &protocols)
        .map_err(|why| raise("use the scenario", &why))?;
    Ok((scenario, registered))
}

/// Whether the text of a scenario can be understood.
#[pyfunction]
pub(crate) fn check_scenario(
    text: String,
    file: PathBuf,
    protocol: Option<PythonProtocol>,
) -> PyResult<()> {
    let class = protocol.map(class_of).transpose()?;
    read(text, &file, class.as_ref()).map(drop)
}

/// Runs a scenario and records it into `folder`, with its summary. Gives what broke a law;
/// `progress` is called with the share that is done.
#[pyfunction]
#[pyo3(signature = (text, file, folder, *, seed = None, capture = "full", force = false, progress = None, protocol = None))]
#[allow(clippy::too_many_arguments, reason = "Python gives them by name")]
pub(crate) fn simulate(
    py: Python<'_>,
    text: String,
    file: PathBuf,
    folder: PathBuf,
    seed: Option<u64>,
    capture: &str,
    force: bool,
    progress: Option<Py<PyAny>>,
    protocol: Option<PythonProtocol>,
) -> PyResult<Option<String>> {
    let capture = level(capture)?;
    let class = protocol.map(class_of).transpose()?;
    let holds_python = class.is_some();
    let simulated = || {
        let (scenario, _registered) = read(text, &file, class.as_ref())?;
        if !force {
            memory::check(&scenario).map_err(|why| raise("start the simulation", &why))?;
        }
        let seed = seed.unwrap_or(scenario.seed);
        let ended = run(
            scenario,
            seed,
            &folder,
            capture,
            progress.as_ref(),
            class.as_deref(),
        );
        match class.and_then(|class| class.take_raised()) {
            Some(raised) => {
                let again = format!("; simulate(seed={seed}) raises it again");
                Err(raised.noted(&again))
            }
            None => ended,
        }
    };
    // To let go of the interpreter and take it again takes as long as a small handler.
    if holds_python {
        simulated()
    } else {
        py.detach(simulated)
    }
}

fn level(capture: &str) -> PyResult<Capture> {
    match capture {
        "off" => Ok(Capture::Off),
        "operations" => Ok(Capture::Operations),
        "summary" => Ok(Capture::Summary),
        "full" => Ok(Capture::Full),
        "wire" => Ok(Capture::Wire),
        other => Err(PeerglassError::new_err(format!(
            "there is no capture level `{other}`: use off, operations, summary, full or wire"
        ))),
    }
}

fn run(
    scenario: Scenario,
    seed: u64,
    folder: &Path,
    capture: Capture,
    progress: Option<&Py<PyAny>>,
    class: Option<&Class>,
) -> PyResult<Option<String>> {
    let end = scenario.duration.0.as_secs_f64();
    let header = RunHeader::sim(&scenario.title, seed).with_scenario_hash(&scenario.hash());
    let doing = || format!("record into {}", folder.display());
    let recording =
        Recording::create(folder, header, capture).map_err(|why| raise(&doing(), &why))?;
    let laws: Option<Laws> = class
        .filter(|class| !class.laws.is_empty())
        .map(|_| Laws::all());
    let mut run = scenario
        .start(seed, Box::new(recording), laws.as_ref())
        .map_err(|why| raise("set up the scenario", &why))?;
    let mut asked = Instant::now();
    let mut stopped = None;
    let violation = run.run(1, &mut |now| {
        if class.is_some_and(Class::has_raised) {
            return false;
        }
        if asked.elapsed() < PATIENCE {
            return true;
        }
        asked = Instant::now();
        let share = now.as_nanos() as f64 / 1e9 / end.max(1e-9);
        stopped = Python::attach(|py| {
            py.check_signals()?;
            progress.map_or(Ok(()), |progress| progress.call1(py, (share,)).map(drop))
        })
        .err();
        stopped.is_none()
    });
    let summary =
        serde_json::to_string(&run.findings()).map_err(|why| raise("write the summary", &why))?;
    run.finish().map_err(|why| raise(&doing(), &why))?;
    std::fs::write(folder.join("summary.json"), format!("{summary}\n"))
        .map_err(|why| raise(&doing(), &why))?;
    match stopped {
        Some(error) => Err(error),
        None => Ok(violation.map(|violation| violation.to_string())),
    }
}
