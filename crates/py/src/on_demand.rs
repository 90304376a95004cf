//! [`OnDemand`]: a simulation whose records are computed when they are read.
//!
//! The *first run* records nothing, and is repeated when records are needed. Its log holds the
//! topology, the frames, the times of operations and checkpoints.

use std::path::PathBuf;
use std::sync::Arc;

use peerglass_core::{Peer, Time};
use peerglass_lab::internal::ScenarioExt;
use peerglass_lab::{Scenario, registry};
use peerglass_trace::internal::{self, ReplayErrorExt, ReplayExt};
use peerglass_trace::replay::{Replay, ReplayError};
use pyo3::prelude::*;

use crate::class::{Class, Current, Setup};
use crate::error::raise;
use crate::interrupt::{self, is_interrupted};
use crate::recorded::Recorded;
use crate::replay::selection;
use crate::scenario_file::ScenarioFile;
use crate::simulate::{record_error, write_results};

/// A simulation that has ended. It never changes, so threads and forked processes can share it.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct OnDemand {
    pub(crate) run: peerglass_runner::OnDemand,
    /// The scenario, with the run's seed and a path that is independent of the working directory.
    pub(crate) scenario: Scenario,
    /// The contents of `summary.json`.
    #[pyo3(get)]
    pub(crate) summary: String,
    /// How many Python handlers had returned when one was interrupted.
    pub(crate) handler_limit: Option<u64>,
}

/// The log that such a simulation keeps for its first views. Python decides its lifetime.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct FirstRunLog(pub(crate) peerglass_runner::FirstRunLog);

#[pymethods]
impl FirstRunLog {
    /// Its size in bytes.
    #[getter]
    fn memory(&self) -> u64 {
        self.0.memory()
    }

    /// Whether any peer ever admits a contact, if known.
    #[getter]
    fn has_contacts(&self) -> Option<bool> {
        self.0.topology.has_contacts()
    }
}

/// The pictures of a replay, from the log of its first run. Its methods keep the GIL, which makes
/// them safe for threads and forks.
#[pyclass(module = "peerglass._native")]
pub(crate) struct LoggedReplay {
    replay: internal::LoggedReplay,
    log: Py<FirstRunLog>,
}

#[pymethods]
impl LoggedReplay {
    #[getter]
    fn start(&self) -> f64 {
        self.replay.tables().start()
    }

    #[getter]
    fn end(&self) -> f64 {
        self.replay.tables().end()
    }

    /// Returns the document with these tables, of which only the times are exact.
    fn json(&self, tables: Vec<String>) -> String {
        self.replay.tables().to_json_with(Some(&tables))
    }

    /// Returns the number of messages in flight, if the log has them.
    fn in_flight(&self, seconds: f64) -> Option<usize> {
        self.replay.in_flight(seconds)
    }

    /// Returns one frame as SVG, if the log has all that it shows.
    fn frame_svg(&mut self, seconds: f64) -> Option<String> {
        let topology = &self.log.get().0.topology;
        self.replay
            .frame_svg(seconds, &|visit| topology.changes(visit))
    }
}

impl OnDemand {
    /// Adds the scenario's peer groups to `replay`, as [`peerglass_runner::replay_of`] does for a
    /// stored run. That function can read only scenarios of the lab's own protocols, so others get
    /// no groups here either.
    pub(crate) fn set_groups(&self, replay: &mut Replay) {
        let name = self.scenario.protocol.as_ref().map(|it| it.name());
        if name.is_none_or(|name| registry::PROTOCOLS.iter().any(|it| it.name() == name)) {
            replay.set_groups(&self.scenario.group_of_peers(self.scenario.seed));
        }
    }
}

#[pymethods]
impl OnDemand {
    /// The number of events that the simulator processed.
    #[getter]
    fn events(&self) -> u64 {
        self.run.events()
    }

    /// Returns the contents of `downloads-and-lookups.json`.
    fn outcomes(&self) -> PyResult<String> {
        serde_json::to_string(&self.run.outcomes())
            .map_err(|why| raise("list the downloads and lookups", &why))
    }

    /// Returns the records, with an empty cache of `budget` bytes.
    fn open(this: Py<Self>, budget: u64) -> Recorded {
        let segment = peerglass_runner::OnDemand::SEGMENT;
        let run = this.get().run.open(budget, segment, is_interrupted);
        Recorded::computed(run, this)
    }

    /// Returns the records needed to list the steps of one operation, numbered differently from the
    /// whole run's, and how many events are simulated for them.
    fn open_operation(
        this: Py<Self>,
        log: Option<&FirstRunLog>,
        peer: u32,
        name: &str,
        budget: u64,
    ) -> (Recorded, u64) {
        let log = log.map(|it| &it.0);
        let operation = (Peer(peer), name);
        let (run, events) = (this.get().run).open_operation(log, operation, budget, is_interrupted);
        (Recorded::computed(run, this), events)
    }

    /// Returns the pictures of a window or an operation, unless they need the records.
    fn logged_replay(
        &self,
        py: Python<'_>,
        log: Py<FirstRunLog>,
        start: Option<f64>,
        end: Option<f64>,
        operation: Option<String>,
    ) -> PyResult<Option<LoggedReplay>> {
        let sent = self
            .run
            .sent_between(start.unwrap_or(0.0), end.unwrap_or(f64::INFINITY));
        if operation.is_none() && ReplayError::of_messages(sent).is_some() {
            return Ok(None);
        }
        let selection = selection(start, end, None, operation)?;
        let replay = py.detach(|| {
            self.run
                .logged_replay(&log.get().0, &selection, is_interrupted)
        });
        interrupt::check()?;
        Ok(replay.map(|replay| LoggedReplay { replay, log }))
    }

    /// Returns the node-link graph at a time or at the end, unless `log` was full by then.
    fn topology<'py>(
        &self,
        py: Python<'py>,
        log: &FirstRunLog,
        at_ns: Option<u64>,
    ) -> PyResult<Option<Bound<'py, PyAny>>> {
        let topology = py.detach(|| log.0.topology.at(at_ns.map_or(Time::MAX, Time::from_nanos)));
        let graph = topology.map(|it| crate::topology::graph(py, &it, self.run.header()));
        graph.transpose()
    }

    /// Like `record`, for a Python protocol, whose records cannot be computed in any other way.
    fn record_class(&self, folder: PathBuf, protocol: Setup) -> PyResult<()> {
        let class = Class::new(protocol)?;
        if let Some(count) = self.handler_limit {
            class.ledger.limit_handlers(count);
        }
        let _current = Current::new(Arc::clone(&class));
        let recorded = self.run.record(&folder, is_interrupted);
        let recorded = recorded.map_err(|why| interrupt::or(record_error(&folder, &*why)));
        class
            .take_raised()
            .map_or(recorded, |raised| Err(raised.with_note("")))?;
        write_results(&self.summary, self.run.outcomes(), &folder)
    }

    /// Writes the whole run into an empty folder.
    fn record(&self, py: Python<'_>, folder: PathBuf) -> PyResult<()> {
        let recorded = py.detach(|| self.run.record(&folder, is_interrupted));
        recorded.map_err(|why| interrupt::or(record_error(&folder, &*why)))?;
        if let Some(file) = ScenarioFile::in_folder(&folder) {
            file.replace(file.text(&self.scenario, self.scenario.seed))?;
        }
        write_results(&self.summary, self.run.outcomes(), &folder)
    }
}
