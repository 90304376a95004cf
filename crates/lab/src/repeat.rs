//! Runs that are repeated to compute their records, instead of storing them.
//!
//! ```text
//!   Scenario ──▶ Repeatable ──first_run──▶ FirstRun ──▶ Findings and logs
//!                files are read  │           │ checkpoint
//!                                │           ▼
//!                                └──start──▶ Repetition ──advance──▶ records
//!                                              └──checkpoint──▶ Repetition
//! ```
//!
//! A repetition gives the same records as [`Scenario::start`] without invariants, however it is
//! sliced and copied. A repetition that starts from a checkpoint of the first run numbers its
//! records differently. Its records are otherwise the same, except for those of the peers' shown
//! state. This is the interface of `peerglass-runner`, and is not stable.
//!
//! The *first run* computes the metrics, and a *repetition* executes it again to compute records. A
//! *view* is anything computed from records, and a `Focus` selects the records that one view needs.
//! A *checkpoint* is a copy of a paused simulation.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use peerglass_core::{Protocol, Time};
use peerglass_sim::internal::{RecordedSimulationExt, SimulationExt, WatchedSimulationExt};
use peerglass_sim::{Stats, Watch};
use peerglass_trace::internal::{FrameLog, OperationTimes, is_key_record};
use peerglass_trace::journal::Focus;
use peerglass_trace::{Capture, Off, Record, Recorder, Totals};

use crate::adapter::Adapter;
use crate::checkpoints::{self, Paused};
use crate::interface::{RunError, Runner};
use crate::run::Run;
use crate::runner::WatchOf;
use crate::scenario::Scenario;
use crate::watch::Counts;
use crate::{network, planner};

pub use crate::topology_log::TopologyLog;

pub use crate::interface::{Engine, Repeater};

/// Up to this many peers, a run is quick to record, and logs no frames.
const FEW_PEERS: u32 = 64;

/// A scenario and a seed, with everything that their run reads from files.
pub struct Repeatable {
    prepared: Arc<dyn Repeater>,
    scenario: Scenario,
    seed: u64,
    capture: Capture,
}

impl Repeatable {
    /// Reads the content, latencies and traces of `scenario`. Returns `None` if its records cannot
    /// be computed in slices: it has an `[[order]]`, which the simulator does not execute, or its
    /// `[watch]` needs more than `capture`, which changes the numbers of records.
    ///
    /// # Errors
    /// Fails if a file cannot be used.
    pub fn new(scenario: &Scenario, seed: u64, capture: Capture) -> Result<Option<Self>, RunError> {
        let watched = scenario.watch.map(|spec| Counts::new(spec).wants());
        if !scenario.order().is_empty() || watched.is_some_and(|it| it.with(capture) != capture) {
            return Ok(None);
        }
        let Some(prepared) = scenario.registry_entry().prepare(scenario)?.repeater() else {
            return Ok(None);
        };
        let mut scenario = scenario.clone();
        scenario.origin.latency = Some(network::latency(&scenario)?);
        scenario.origin.traces = planner::traces(&scenario)?;
        Ok(Some(Self {
            prepared,
            scenario,
            seed,
            capture,
        }))
    }

    /// Sets up the run that computes the metrics. If its protocol allows, it logs its topology in
    /// up to `limit` bytes, the times of its operations, and its frames in four times as many.
    ///
    /// # Errors
    /// Fails if the scenario cannot be set up.
    pub fn first_run(&self, limit: usize) -> Result<FirstRun, RunError> {
        let scenario = self.scenario.clone();
        let prepared = Arc::clone(&self.prepared);
        // A lower capture level would give a different topology, and `[watch]` needs other records.
        let has_log = prepared.reports_topology()
            && self.capture.with(Capture::Full) == self.capture
            && scenario.watch.is_none();
        let log = has_log.then(|| {
            Rc::new(RefCell::new(Logs {
                topology: TopologyLog::new(limit),
                frames: self.frame_log(),
                frame_bytes: limit.saturating_mul(4),
            }))
        });
        let recorder: Box<dyn Recorder> = match &log {
            Some(log) => Box::new(LogRecorder(Rc::clone(log))),
            None => Box::new(Off),
        };
        let runner = scenario.start_prepared(prepared, self.seed, recorder, None)?;
        let mut first = FirstRun {
            runner,
            log,
            bytes_per_event: self.prepared.bytes_per_event(),
            capture: self.capture,
            end: self.end(),
        };
        first.focus();
        Ok(first)
    }

    /// Returns an empty log of frames, for a run of Kademlia or file sharing among many peers.
    ///
    /// It has details if most peers download. Events then cost several times more than logging them,
    /// and a checkpoint is too large to be taken often. With lookups alone, the reverse holds.
    fn frame_log(&self) -> Option<FrameLog> {
        let Scenario {
            protocol,
            peers,
            content,
            ..
        } = &self.scenario;
        let is_swarm = content.iter().any(|it| it.fetchers > peers / 2);
        let is_logged =
            (protocol.as_ref()).is_none_or(|it| matches!(it.name(), "files" | "kademlia"));
        (is_logged && *peers > FEW_PEERS).then(|| FrameLog::new(is_key_record, is_swarm))
    }

    /// Sets up a repetition at time zero, which records what `focus` needs.
    ///
    /// # Errors
    /// Fails if the scenario cannot be set up.
    pub fn start(&self, focus: Focus) -> Result<Repetition, RunError> {
        let mut engine = Arc::clone(&self.prepared).engine(self.scenario.clone(), self.seed)?;
        engine.focus(focus);
        Ok(Repetition {
            engine,
            bytes_per_event: self.prepared.bytes_per_event(),
            capture: self.capture,
            end: self.end(),
        })
    }

    fn end(&self) -> Time {
        Time::ZERO + self.scenario.duration.0
    }
}

/// The run that is repeated later.
pub struct FirstRun {
    /// The run itself.
    pub runner: Box<dyn Runner>,
    log: Option<Rc<RefCell<Logs>>>,
    /// The estimated memory of an emitted event, or `None` if the protocol has no checkpoints.
    bytes_per_event: Option<u64>,
    capture: Capture,
    end: Time,
}

impl FirstRun {
    /// Builds only the records that the logs take. Call it at each pause: a log may have become full.
    pub fn focus(&mut self) {
        let focus = if self.has_details() {
            Focus::Frames
        } else {
            Focus::Topology
        };
        if let Some(controls) = self.runner.controls().filter(|_| self.log.is_some()) {
            controls.focus(focus);
        }
    }

    fn has_details(&self) -> bool {
        let logs = self.log.as_ref().map(|it| it.borrow());
        logs.is_some_and(|it| it.frames.as_ref().is_some_and(FrameLog::has_details))
    }

    /// Estimates the bytes of a checkpoint, like [`Repetition::memory`]. Returns `None` if the
    /// protocol has no checkpoints, the run has no logs for choosing the checkpoint that a view
    /// needs, or its log has all details.
    #[must_use]
    pub fn checkpoint_memory(&self) -> Option<u64> {
        let run = &self.runner;
        let is_useful = self.log.is_some() && self.bytes_per_event.is_some() && !self.has_details();
        is_useful.then(|| checkpoints::memory(&run.stats(), &run.totals(), self.bytes_per_event))
    }

    /// Returns a repetition from here on, which needs [`Repetition::focus`] before it advances.
    pub fn checkpoint(&mut self) -> Option<Repetition> {
        Some(Repetition {
            engine: self.runner.controls()?.checkpoint()?,
            bytes_per_event: self.bytes_per_event,
            capture: self.capture,
            end: self.end,
        })
    }

    /// Ends the run, and returns its logs if it has any.
    #[must_use]
    pub fn into_logs(mut self) -> Option<(TopologyLog, OperationTimes, Option<FrameLog>)> {
        let logs = self.log?.take();
        let operations = self.runner.controls()?.take_operation_times();
        Some((logs.topology, operations, logs.frames))
    }
}

#[derive(Default)]
struct Logs {
    topology: TopologyLog,
    /// It is dropped when it exceeds `frame_bytes`.
    frames: Option<FrameLog>,
    frame_bytes: usize,
}

/// The recorder of a first run.
struct LogRecorder(Rc<RefCell<Logs>>);

impl Recorder for LogRecorder {
    fn wants(&self) -> Capture {
        Capture::Full
    }

    fn record(&mut self, record: &Record) {
        let logs = &mut *self.0.borrow_mut();
        logs.topology.add(record);
        if let Some(frames) = &mut logs.frames {
            frames.record(record);
            if frames.memory() > logs.frame_bytes {
                logs.frames = None;
            }
        }
    }
}

/// A recorded run, paused between two events.
pub struct Repetition {
    engine: Box<dyn Engine>,
    /// The estimated memory of an emitted event, or `None` if the protocol has no checkpoints.
    bytes_per_event: Option<u64>,
    capture: Capture,
    end: Time,
}

impl Repetition {
    /// Executes whole events until the run has at least `records` records, or has no event left up
    /// to and including `until` or the scenario's end. Returns `recorder`, of which only
    /// [`Recorder::record`] is called.
    pub fn advance<R: Recorder + 'static>(&mut self, recorder: R, records: u64, until: Time) -> R {
        let recorder = Rc::new(RefCell::new(recorder));
        let shared = Box::new(SharedRecorder {
            recorder: Rc::<RefCell<R>>::clone(&recorder),
            capture: self.capture,
        });
        self.engine.advance(shared, records, until.min(self.end));
        let recorder = Rc::into_inner(recorder).expect("a paused engine has no recorder");
        recorder.into_inner()
    }

    /// Restricts further recording to the records that one view needs.
    pub fn focus(&mut self, focus: Focus) {
        self.engine.focus(focus);
    }

    /// Returns the first record from number `from` on that can still be the cause of a future event
    /// (not counting timers), or else the number of the next record.
    #[must_use]
    pub fn first_pending_cause(&self, from: u64) -> u64 {
        self.engine.first_pending_cause(from)
    }

    /// Returns an independent copy, or `None` if the protocol has no checkpoints.
    #[must_use]
    pub fn checkpoint(&self) -> Option<Self> {
        let engine = self.engine.copy()?;
        Some(Self { engine, ..*self })
    }

    /// Estimates the memory of a checkpoint, in bytes. This is not a bound: expect an error of
    /// a factor of four, and up to ten with large routing tables.
    #[must_use]
    pub fn memory(&self) -> u64 {
        checkpoints::memory(&self.stats(), &self.totals(), self.bytes_per_event)
    }

    /// Returns the number of the next record.
    #[must_use]
    pub fn records(&self) -> u64 {
        self.stats().records
    }

    /// Returns the simulator's counters.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.engine.stats()
    }

    /// Returns the message counts.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.engine.totals()
    }
}

/// The caller's recorder, while the engine needs to own one.
struct SharedRecorder {
    recorder: Rc<RefCell<dyn Recorder>>,
    capture: Capture,
}

impl Recorder for SharedRecorder {
    fn wants(&self) -> Capture {
        self.capture
    }

    fn record(&mut self, record: &Record) {
        self.recorder.borrow_mut().record(record);
    }
}

impl<S: Adapter> Repeater for S {
    fn engine(self: Arc<Self>, scenario: Scenario, seed: u64) -> Result<Box<dyn Engine>, RunError> {
        // The setup only schedules events, so it makes no records.
        let watch: WatchOf<S> = Watch::under_no_law(Box::new(Off));
        let simulation = Run::of(self, scenario, seed, watch)?.into_simulation();
        Ok(EngineOf::<S>::boxed(simulation.with_recorder(Off)))
    }

    fn reports_topology(&self) -> bool {
        S::Protocol::REPORTS_TOPOLOGY
    }

    fn bytes_per_event(&self) -> Option<u64> {
        Some(S::checkpoints()?.bytes_per_event)
    }
}

/// The `Engine` of an adapter. The option is `None` only during [`Engine::advance`].
pub(crate) struct EngineOf<S: Adapter>(Option<Paused<S::Protocol, S::Host>>);

const POISONED: &str = "a repetition is not used after its recorder has panicked";

impl<S: Adapter> EngineOf<S> {
    pub(crate) fn boxed(simulation: Paused<S::Protocol, S::Host>) -> Box<dyn Engine> {
        Box::new(Self(Some(simulation)))
    }

    fn paused(&self) -> &Paused<S::Protocol, S::Host> {
        self.0.as_ref().expect(POISONED)
    }
}

impl<S: Adapter> Engine for EngineOf<S> {
    fn advance(&mut self, recorder: Box<dyn Recorder>, records: u64, until: Time) {
        // With the recorder type of all other runs, the event loop is compiled once.
        let watch: WatchOf<S> = Watch::under_no_law(recorder);
        let mut simulation = self.0.take().expect(POISONED).with_recorder(watch);
        while simulation.records() < records && simulation.step_watched(until) {}
        self.0 = Some(simulation.with_recorder(Off));
    }

    fn copy(&self) -> Option<Box<dyn Engine>> {
        Some(Self::boxed((S::checkpoints()?.copy)(self.paused())))
    }

    fn focus(&mut self, focus: Focus) {
        self.0.as_mut().expect(POISONED).focus(focus);
    }

    fn first_pending_cause(&self, from: u64) -> u64 {
        self.paused().first_pending_cause(from)
    }

    fn stats(&self) -> Stats {
        self.paused().stats()
    }

    fn totals(&self) -> Totals {
        self.paused().totals().into_owned()
    }
}
