//! The consistency checkers, for `python/peerglass/history.py`. Values are passed to and from
//! Python as JSON.

use std::cell::OnceCell;
use std::path::PathBuf;

use peerglass_archive::Recorded;
use peerglass_history::{
    Checker, Consistency, DEFAULT_STEPS, Datatype, Model, Operation, Outcome, Step, Verdict,
    check_model,
};
use peerglass_runner::internal::{Ask, history_of, history_replay, recorded_asks};
use pyo3::prelude::*;
use serde_json::{Value, json};

use crate::error::raise;
use crate::replay::Replay;

const CHECK: &str = "check the history";

/// A history, and the verdict of its last check.
#[pyclass(module = "peerglass._native")]
pub(crate) struct History {
    history: peerglass_history::History,
    verdict: Verdict,
}

#[pymethods]
impl History {
    /// Takes a list of asks, whose commands are those of `model`.
    #[new]
    fn new(asks: &str, model: &str) -> PyResult<Self> {
        let asks: Vec<Ask> = serde_json::from_str(asks).map_err(|why| raise(CHECK, &why))?;
        Ok(Self::of(history_of(&asks, datatype(model)?)))
    }

    /// Reads Jepsen's EDN, JSON or log form.
    #[staticmethod]
    fn parse(name: &str, bytes: &[u8]) -> PyResult<Self> {
        let history = peerglass_history::History::parse(bytes);
        let history = history.map_err(|why| raise(&format!("read the history {name}"), &why));
        history.map(Self::of)
    }

    /// Returns the list of a run's asks, or `None` if `path` is a file without records.
    #[staticmethod]
    fn recorded(path: PathBuf) -> PyResult<Option<String>> {
        let doing = format!("read the history of {}", path.display());
        let run = match Recorded::open(&path) {
            Ok(run) => run,
            Err(why) if path.is_dir() => return Err(raise(&doing, &why)),
            Err(_) => return Ok(None),
        };
        let asks = recorded_asks(&run).map_err(|why| raise(&doing, &*why))?;
        Ok(Some(json!(asks).to_string()))
    }

    /// Returns the function, the argument, whether there is a result, and the result of each
    /// operation.
    fn operations(&self) -> String {
        let row = |it: &Operation| json!([it.f, it.value, it.result().is_some(), it.result()]);
        Value::from_iter(self.history.operations().iter().map(row)).to_string()
    }

    /// Makes a check fail if there is nothing to check.
    fn require_evidence(&mut self) {
        self.history.require_evidence();
    }

    /// Returns whether each operation that has not failed ended before the next began.
    fn is_serial(&self) -> bool {
        let all = self.history.operations().iter();
        let all: Vec<_> = all.filter(|it| it.outcome != Outcome::Fail).collect();
        all.is_sorted_by(|first, next| first.precedes(next))
    }

    /// Checks against a built-in model, and returns the verdict.
    fn check(
        &mut self,
        py: Python<'_>,
        model: &str,
        consistency: &str,
        initial: &str,
        steps: Option<u64>,
    ) -> PyResult<String> {
        let initial = serde_json::from_str(initial).map_err(|why| raise(CHECK, &why))?;
        let checker = Checker::new(datatype(model)?).initial(initial);
        let checker = checker.consistency(level(consistency)?);
        let checker = checker.steps(steps.unwrap_or(DEFAULT_STEPS));
        let verdict = py.detach(|| checker.check(&self.history));
        Ok(self.conclude(verdict.map_err(|why| raise(CHECK, &why))?))
    }

    /// Checks against a model whose states are numbers, from 0. `step(state, operation)` returns the
    /// next state, the result that it expected, or `None`.
    fn check_model(
        &mut self,
        step: Bound<'_, PyAny>,
        consistency: &str,
        steps: u64,
    ) -> PyResult<String> {
        let mut model = PythonModel {
            operations: self.history.operations(),
            step,
            raised: OnceCell::new(),
        };
        let verdict = check_model(&self.history, &model, level(consistency)?, steps);
        if let Some(error) = model.raised.take() {
            return Err(error);
        }
        Ok(self.conclude(verdict.map_err(|why| raise(CHECK, &why))?))
    }

    /// Returns the replay of the operations alone.
    fn replay(&self, title: &str) -> Replay {
        Replay(history_replay(title, &self.history, &self.verdict))
    }
}

impl History {
    fn of(history: peerglass_history::History) -> Self {
        let verdict = Verdict::Undecided;
        Self { history, verdict }
    }

    /// Stores `verdict`, and returns it as JSON with its anomalies and the operations' labels.
    fn conclude(&mut self, verdict: Verdict) -> String {
        let operations = self.history.operations().iter();
        let labels: Vec<_> = operations.map(|it| &it.label).collect();
        let name = verdict.name();
        let anomalies = verdict.anomalies();
        let answer = json!([name, verdict.to_string(), anomalies, labels]);
        self.verdict = verdict;
        answer.to_string()
    }
}

fn datatype(name: &str) -> PyResult<Datatype> {
    name.parse().map_err(|why| raise(CHECK, &why))
}

fn level(name: &str) -> PyResult<Consistency> {
    name.parse().map_err(|why| raise(CHECK, &why))
}

/// A model in Python. After an exception no step is possible, which ends the search.
struct PythonModel<'a, 'py> {
    operations: &'a [Operation],
    step: Bound<'py, PyAny>,
    raised: OnceCell<PyErr>,
}

impl Model for PythonModel<'_, '_> {
    type State = usize;

    fn initial(&self) -> usize {
        0
    }

    fn step(&self, state: &usize, operation: &Operation) -> Step<usize> {
        if self.raised.get().is_some() {
            return Step::Impossible;
        }
        let index = (self.operations).partition_point(|it| it.start < operation.start);
        match self.step.call1((state, index)) {
            Ok(next) if let Ok(next) = next.extract() => Step::Next(next),
            Ok(other) if let Ok(expected) = other.extract::<String>() => {
                Step::Returns(expected.parse().unwrap_or_default())
            }
            Ok(_) => Step::Impossible,
            Err(error) => {
                self.raised.get_or_init(|| error);
                Step::Impossible
            }
        }
    }
}
