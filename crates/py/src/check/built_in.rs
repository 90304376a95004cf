//! The searches of built-in protocols, as `peerglass check` and `peerglass hunt` run them.
//!
//! A *case* is a scenario that reproduces what a search found. That of a model check lists its
//! events (*turns*) in `[[order]]` tables. `Drawing` limits the random faults of a hunt.
//!
//! In the returned dicts, `report` is the counterexample as text, and `replay_error` is the error
//! from replaying a case that has an impossible event.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use peerglass_check::Gap;
use peerglass_core::internal::stored_text::TurnText;
use peerglass_lab::hunt::{Drawing, Hunt, Watcher};
use peerglass_lab::internal::{has_diverged, hunt_externally, invariant_names};
use peerglass_lab::invariants::Invariants;
use peerglass_lab::search::Options;
use peerglass_lab::{RunError, Scenario};
use peerglass_trace::Off;
use pyo3::prelude::*;
use pyo3::types::PyDict;

use super::OUT_OF_TIME;
use super::external::with_invariants;
use super::request::Request;
use crate::class::{Class, Setup};
use crate::error::raise;
use crate::interrupt;
use crate::simulate::read;
use crate::violation::Violated;

/// The maximum number of runs for shrinking, as in `peerglass hunt`.
const SHRINKING_RUNS: usize = 500;

/// Searches a scenario, and returns the dict from which `peerglass._search` builds a `Result`.
/// `reach` names the event that a model check looks for, and the callback `judge` evaluates its
/// Python invariants.
#[pyfunction]
pub(crate) fn search_built_in(
    py: Python<'_>,
    text: String,
    file: PathBuf,
    request: Request,
    reach: Option<String>,
    judge: Option<Py<PyAny>>,
) -> PyResult<Bound<'_, PyDict>> {
    let scenario = read(text, &file, None)?.0;
    let result = PyDict::new(py);
    let names = invariant_names(&scenario, &Invariants::all(), request.seed.is_some());
    result.set_item("invariants", names)?;
    let scenario = scenario.with_model(request.model());
    let case = match request.seed {
        Some(seed) => hunt(scenario, &request, seed, &result)?,
        None => with_invariants(scenario, judge, |it| check(it, &request, reach, &result))?,
    };
    let text = case.map(|case| case.to_toml()).transpose();
    result.set_item("case", text.map_err(|why| raise("write the case", &why))?)?;
    Ok(result)
}

/// Runs the `[[order]]` of a scenario. Returns the names of the protocol's own invariants, with a
/// violation under `says`, or under `replay_error` the reason why an event is impossible. For each
/// event, `described` holds whether its replay diverged in `check`, and the messages that it sent
/// there.
#[pyfunction]
pub(crate) fn follow_order(
    py: Python<'_>,
    text: String,
    file: PathBuf,
    judge: Option<Py<PyAny>>,
) -> PyResult<Bound<'_, PyDict>> {
    let scenario = read(text, &file, None)?.0;
    let result = PyDict::new(py);
    let invariants = Invariants::all();
    result.set_item("invariants", invariant_names(&scenario, &invariants, false))?;
    let order = scenario.order().iter();
    let described = order.map(|turn| (has_diverged(turn), TurnText::new(&turn.says).sends()));
    result.set_item("described", Vec::from_iter(described))?;
    with_invariants(scenario, judge, |scenario| {
        let seed = scenario.seed;
        match scenario.start(seed, Box::new(Off), Some(&invariants)) {
            Ok(mut run) => match run.run(1, &mut |_| true) {
                Some(violation) => result.set_item("says", violation.to_string()),
                None => Ok(()),
            },
            Err(RunError::Order { number, why }) => result.set_item(
                "replay_error",
                format!("event {number} is impossible: {why}"),
            ),
            Err(why) => Err(raise("set up the scenario", &why)),
        }
    })?;
    Ok(result)
}

/// Returns the text of a case with its relative paths rebased from the file `from` to `to`.
#[pyfunction]
pub(crate) fn move_case(text: String, from: PathBuf, to: PathBuf) -> PyResult<String> {
    let moved = read(text, &from, None)?.0.moved_to(&to);
    moved.to_toml().map_err(|why| raise("write the case", &why))
}

/// Hunts a scenario whose runs need Python code, from its second run on. `fails` simulates one
/// (`peerglass._search.simulated`): it gets the seed, and a scenario with the faults as TOML.
#[pyfunction]
pub(crate) fn hunt_by_simulation(
    text: String,
    file: PathBuf,
    protocol: Option<Setup>,
    request: Request,
    fails: &Bound<'_, PyAny>,
) -> PyResult<()> {
    let class = protocol.map(Class::new).transpose()?;
    let (scenario, _registered) = read(text, &file, class.as_ref())?;
    let first = request.seed.unwrap_or(0);
    let mut seeds = (1..).map_while(|runs| match request.should_continue(fails.py(), runs) {
        Ok(true) => Some(Ok(first.wrapping_add(runs))),
        ended => ended.err().map(Err),
    });
    hunt_externally(&prepare(scenario, &request)?, &mut seeds, &mut |drawn| {
        let text = (drawn.to_toml()).map_err(|why| raise("write the faults", &why))?;
        fails.call1((drawn.seed, text))?.is_truthy()
    })
}

fn prepare(scenario: Scenario, request: &Request) -> PyResult<Hunt> {
    let fault_limits = Drawing {
        most: request.max_faults as usize,
        byzantine: false,
    };
    let hunt = Hunt::new(scenario, Invariants::all(), fault_limits);
    let hunt = hunt.map_err(|why| raise("use the scenario", &why))?;
    Ok(hunt.with_kinds(&request.kinds()?))
}

fn check(
    scenario: Scenario,
    request: &Request,
    reach: Option<String>,
    result: &Bound<'_, PyDict>,
) -> PyResult<Option<Scenario>> {
    let (limits, model) = request.limits()?;
    let invariants = Invariants::all();
    let options = Options {
        laws: invariants,
        reach,
        limits,
    };
    let with_partitions = scenario.clone().with_model(model);
    let stop = StopCondition::new(Some(request));
    let keep_searching = |states| {
        stop.ran(states as u64);
        !stop.is_over()
    };
    let searched = result
        .py()
        .detach(|| with_partitions.search(&options, &mut { keep_searching }));
    stop.finish()?;
    let searched = searched.map_err(|why| raise("check the scenario", &why))?;
    result.set_item("states", searched.states)?;
    result.set_item("complete", searched.is_complete)?;
    result.set_item("bounds", searched.bounds())?;
    // Ctrl-C has raised by now, so only the time limit can have interrupted the search.
    let interrupted = Gap::Interrupted.to_string();
    let gaps = searched.gaps();
    let gaps = gaps.map(|gap| if gap == interrupted { OUT_OF_TIME } else { gap });
    result.set_item("gaps", Vec::from_iter(gaps))?;
    let Some(found) = searched.found else {
        return Ok(None);
    };
    result.set_item("says", &found.says)?;
    result.set_item("reached", found.law.is_none())?;
    result.set_item("report", found.to_string())?;
    Ok(Some(scenario.in_order(&found)))
}

fn hunt(
    scenario: Scenario,
    request: &Request,
    seed: u64,
    result: &Bound<'_, PyDict>,
) -> PyResult<Option<Scenario>> {
    let py = result.py();
    let hunt = prepare(scenario, request)?;
    let stop = StopCondition::new(Some(request));
    let outcome = py.detach(|| hunt.run(seed..u64::MAX, 1, false, &stop));
    stop.finish()?;
    let outcome = outcome.map_err(|why| raise("continue the hunt", &why))?;
    result.set_item("runs", outcome.tally.seeds)?;
    let Some(found) = outcome.found.first() else {
        return Ok(None);
    };
    let stop = StopCondition::new(None);
    let shrunk = py.detach(|| hunt.shrink(found, SHRINKING_RUNS, &stop));
    stop.finish()?;
    let shrunk = shrunk.map_err(|why| raise("shrink the case", &why))?;
    result.set_item("says", shrunk.violation.to_string())?;
    result.set_item("violation", Violated::from(shrunk.violation))?;
    Ok(Some(shrunk.scenario))
}

/// Stops a search at the limits of a request, or at an exception such as that of Ctrl-C.
struct StopCondition<'r> {
    request: Option<&'r Request>,
    /// The first reason to stop: `Ok` if the request's callback said so, or an exception.
    end: Mutex<Option<PyResult<()>>>,
}

impl<'r> StopCondition<'r> {
    const fn new(request: Option<&'r Request>) -> Self {
        let end = Mutex::new(None);
        Self { request, end }
    }

    fn stop(&self, why: PyResult<()>) {
        let mut end = self.end.lock().unwrap_or_else(PoisonError::into_inner);
        end.get_or_insert(why);
    }

    fn finish(self) -> PyResult<()> {
        let end = self
            .end
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner);
        end.unwrap_or(Ok(()))
    }
}

impl Watcher for StopCondition<'_> {
    fn ran(&self, count: u64) {
        let keep_searching =
            |request: &Request| Python::attach(|py| request.should_continue(py, count));
        match self.request.map(keep_searching) {
            None | Some(Ok(true)) => {}
            Some(ended) => self.stop(ended.map(drop)),
        }
    }

    fn is_over(&self) -> bool {
        if interrupt::is_interrupted() {
            let unknown = pyo3::exceptions::PyKeyboardInterrupt::new_err(());
            self.stop(Err(interrupt::or(unknown)));
        }
        self.end.lock().is_ok_and(|end| end.is_some())
    }
}
