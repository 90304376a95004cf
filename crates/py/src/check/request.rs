//! [`Request`]: the parameters of a search, as the Python package passes them.

use std::time::Duration;

use peerglass_check::hunt::Hunt;
use peerglass_check::internal::Recorded;
use peerglass_check::internal::script::Cue;
use peerglass_check::search::Injected;
use peerglass_check::{InjectedFault, Limits, Model};
use peerglass_lab::hunt::{FaultKind, FaultKindError};
use peerglass_lab::internal::stream_threshold;
use peerglass_lab::scenario::BandwidthSpec;
use pyo3::prelude::*;
use serde::Deserialize;

use crate::error::PeerglassError;

/// `peerglass._search.Request`.
#[derive(FromPyObject)]
pub(crate) struct Request {
    pub(super) max_faults: u32,
    /// The names of the kinds of faults to inject.
    kinds: Vec<String>,
    fifo: bool,
    permanent_crashes: bool,
    /// Whether the scenario has `bandwidth = "max-min"`.
    is_max_min: bool,
    /// A `peerglass._global_rngs.SearchRngs`.
    pub(super) rngs: Py<PyAny>,
    /// The maximum number of states to visit.
    states: usize,
    /// The maximum number of events in one run.
    events: Option<u32>,
    /// A predicate on the world. The search looks for a state in which it is true.
    pub(super) goal: Option<Py<PyAny>>,
    /// The seed, if this is a random search.
    pub(super) seed: Option<u64>,
    /// The events to replay, as JSON, if this is a replay.
    script: Option<String>,
    /// The texts of the script's messages and timers, and of all sent messages.
    texts: (Vec<Option<String>>, Vec<String>),
    /// The time in nanoseconds after which the script violated an at-rest invariant.
    violated_from: u64,
    /// Whether the script's last events are a livelock's cycle.
    ends_in_cycle: bool,
    /// The scenario's duration in nanoseconds, and the maximum number of events in such a run.
    duration: (u64, usize),
    /// The time in nanoseconds and the peer of each ask.
    ask_times: Vec<(u64, u32)>,
    /// The key of each peer, if the protocol's workloads come from a simulation.
    pub(super) keys: Vec<[u8; 32]>,
    /// The number of commands, at the end of the list, that join the network and do not count as
    /// asks.
    pub(super) joins: usize,
    /// Whether peers are replayed instead of copied. `None`: only if they cannot be copied.
    pub(super) replays: Option<bool>,
    /// The `id`s of the classes whose instances the protocol tells apart by identity.
    pub(super) markers: Vec<usize>,
    /// Resets the variables that invariants keep between evaluations, if there are any.
    pub(super) reset: Option<Py<PyAny>>,
    /// Resets variables, and returns a function that undoes this (`Watch.isolate`).
    pub(super) isolate: Py<PyAny>,
    /// A callback that gets the number of states or runs so far, and returns whether to continue.
    go_on: Py<PyAny>,
    pub(super) has_time_left: Py<PyAny>,
}

pub(super) enum Method {
    /// A systematic search of states.
    Check(Limits),
    /// A random search.
    Hunt(Hunt),
    /// A replay of a script.
    Recheck(Hunt, Recorded),
}

impl Request {
    /// Reports the number of states or runs so far to Python, and returns whether to continue.
    pub(super) fn should_continue(&self, py: Python<'_>, count: u64) -> PyResult<bool> {
        self.go_on.call1(py, (count,))?.is_truthy(py)
    }

    pub(super) fn model(&self) -> Model {
        let mut model = Model::default();
        (model.fifo, model.permanent_crashes) = (self.fifo, self.permanent_crashes);
        model
    }

    /// Returns the size in bytes from which messages travel on streams.
    pub(super) fn stream_threshold(&self) -> u64 {
        stream_threshold(match self.is_max_min {
            true => BandwidthSpec::MaxMin,
            false => BandwidthSpec::Queue,
        })
    }

    /// Returns a fault that the search injects into packets, and not into streams.
    pub(super) fn packet_only_fault(&self, kinds: &[InjectedFault]) -> Option<&'static str> {
        let injects = |kind: InjectedFault| self.max_faults > 0 && kinds.contains(&kind);
        if injects(InjectedFault::Lost) {
            Some("loss")
        } else if injects(InjectedFault::Copied) {
            Some("duplication")
        } else {
            (!self.fifo).then_some("reordering")
        }
    }

    pub(super) fn kinds(&self) -> PyResult<Vec<FaultKind>> {
        let kinds = self.kinds.iter().map(|name| name.parse().map_err(refused));
        kinds.collect()
    }

    /// Returns how many of the `injected` faults are of each chosen kind.
    pub(super) fn by_kind(&self, injected: Injected) -> PyResult<Vec<(&'static str, u64)>> {
        let kinds = self.kinds()?;
        let healing = injected.partition - injected.lasting;
        let count = |kind| match kind {
            FaultKind::Lost => injected.lost,
            FaultKind::Copied => injected.copied,
            FaultKind::Crash => injected.crash,
            FaultKind::Early => injected.early,
            FaultKind::HealingPartition => healing,
            FaultKind::Partition if kinds.contains(&FaultKind::HealingPartition) => {
                injected.lasting
            }
            FaultKind::Partition => injected.partition,
            _ => 0,
        };
        Ok(kinds.iter().map(|it| (it.name(), count(*it))).collect())
    }

    /// Returns the limits of the model checker, and its model with the partitions.
    pub(super) fn limits(&self) -> PyResult<(Limits, Model)> {
        let mut model = self.model();
        let mut limits = Limits {
            surprises: self.max_faults,
            kinds: Vec::new(),
            states: self.states,
            events: self.events.unwrap_or(u32::MAX),
        };
        FaultKind::select(&self.kinds()?, &mut limits, &mut model).map_err(refused)?;
        Ok((limits, model))
    }

    pub(super) fn method(&self, progress_within: Option<Duration>) -> PyResult<Method> {
        let (limits, model) = self.limits()?;
        let mut hunt = Hunt::default();
        (hunt.model, hunt.has_partitions) = (model, false);
        // The time that an at-rest invariant has to become true after the last fault.
        hunt.patience = progress_within.unwrap_or(hunt.patience);
        (hunt.duration, hunt.max_events) = (Duration::from_nanos(self.duration.0), self.duration.1);
        let asks = self.ask_times.iter();
        hunt.asks = Vec::from_iter(asks.map(|(at, peer)| (Duration::from_nanos(*at), *peer)));
        Ok(match (&self.script, self.seed) {
            (Some(script), _) => {
                let mut recorded = Recorded::default();
                recorded.cues = parse(script)?;
                (recorded.inputs, recorded.sent) = self.texts.clone();
                recorded.violated_from = Duration::from_nanos(self.violated_from);
                recorded.ends_in_cycle = self.ends_in_cycle;
                Method::Recheck(hunt, recorded)
            }
            (None, Some(seed)) => {
                (hunt.seed, hunt.max_faults, hunt.kinds) = (seed, self.max_faults, limits.kinds);
                Method::Hunt(hunt)
            }
            (None, None) => Method::Check(limits),
        })
    }
}

/// Returns what a search assumes about links and crashes, in words.
#[pyfunction]
pub(crate) fn assumptions(request: Request) -> String {
    request.model().to_string()
}

/// Returns the kinds of faults that every search has, and those that only simulations have.
#[pyfunction]
pub(crate) fn fault_kinds() -> [Vec<&'static str>; 2] {
    [false, true].map(|is_simulated| {
        let kinds = FaultKind::all().filter(|it| it.is_only_simulated() == is_simulated);
        kinds.map(FaultKind::name).collect()
    })
}

fn refused(why: FaultKindError) -> PyErr {
    PeerglassError::new_err(why.to_string())
}

fn parse(json: &str) -> PyResult<Vec<Cue>> {
    let events: Vec<serde_json::Value> = serde_json::from_str(json)
        .map_err(|_| PeerglassError::new_err("its `events` are no list"))?;
    let cue = |(event, number): (serde_json::Value, usize)| {
        Cue::deserialize(event)
            .map_err(|why| PeerglassError::new_err(format!("event {number} is damaged: {why}")))
    };
    events.into_iter().zip(0..).map(cue).collect()
}

/// Raises unless `json` is a script.
#[pyfunction]
pub(crate) fn check_script(json: &str) -> PyResult<()> {
    parse(json).map(drop)
}
