//! Python invariants in the model check of a built-in protocol (`peerglass._search.built_in`).

use std::panic::RefUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peerglass_core::describe::Step;
use peerglass_core::show::DRAWING;
use peerglass_lab::Scenario;
use peerglass_lab::internal::{DescribedPeer, ExternalInvariants, set_external_invariants};
use pyo3::prelude::*;
use pyo3::types::PyDict;

use super::probes::untimed_gap;
use crate::invariants;
use crate::stepping::fields_to_python;

/// A Python function that gets each peer's `up`, state records and events, and returns the
/// description of a violation, or `None`.
struct PythonInvariants {
    function: Py<PyAny>,
    /// An exception that has escaped the function, such as that of Ctrl-C.
    raised: Mutex<Option<PyErr>>,
}

/// The struct's only mutable state is behind its mutex, so it is unwind safe.
impl RefUnwindSafe for PythonInvariants {}

/// Calls `work` with a scenario whose model check and `[[order]]` evaluate `function`, if given.
pub(super) fn with_invariants<T>(
    mut scenario: Scenario,
    function: Option<Py<PyAny>>,
    work: impl FnOnce(Scenario) -> PyResult<T>,
) -> PyResult<T> {
    let Some(function) = function else {
        return work(scenario);
    };
    let raised = Mutex::default();
    let judge = Arc::new(PythonInvariants { function, raised });
    set_external_invariants(&mut scenario, Arc::<PythonInvariants>::clone(&judge));
    let result = work(scenario);
    let raised = judge.raised().take();
    raised.map_or(result, Err)
}

impl PythonInvariants {
    fn raised(&self) -> MutexGuard<'_, Option<PyErr>> {
        self.raised.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn call(&self, py: Python<'_>, peers: &[DescribedPeer]) -> PyResult<Option<String>> {
        let mut described = Vec::new();
        for peer in peers {
            let fields = peer.fields.iter().filter(|it| it.name != DRAWING);
            let fields = entries(py, fields)?;
            let events = entries(py, peer.events.iter())?;
            described.push((peer.is_up, fields, events));
        }
        self.function.bind(py).call1((described,))?.extract()
    }
}

impl ExternalInvariants for PythonInvariants {
    fn judge(&self, peers: &[DescribedPeer]) -> Option<String> {
        if self.raised().is_none() {
            match Python::attach(|py| self.call(py, peers)) {
                Ok(says) => return says,
                Err(why) => *self.raised() = Some(why),
            }
        }
        // After an exception, report an empty violation, because only a violation ends the search
        // at once.
        Some(String::new())
    }
}

fn entries<'py, 's>(
    py: Python<'py>,
    steps: impl Iterator<Item = &'s Step>,
) -> PyResult<Vec<(&'static str, Bound<'py, PyDict>)>> {
    let entries = steps.map(|step| Ok((step.name, fields_to_python(py, &step.fields)?)));
    entries.collect()
}

/// The name and the message of a violated invariant, and a gap for each invariant that was skipped
/// because it reads times.
type Verdict = (Option<(String, String)>, Vec<String>);

/// Evaluates invariants in a `World` without times.
#[pyfunction]
pub(crate) fn judge_world(
    invariants: Vec<Py<PyAny>>,
    world: &Bound<'_, PyAny>,
) -> PyResult<Verdict> {
    let mut untimed = Vec::new();
    let broken = invariants::judge(&invariants, world, &mut |it| untimed.push(untimed_gap(it)))?;
    Ok((broken, untimed))
}
