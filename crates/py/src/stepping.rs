//! [`Stepper`]: a simulation in progress, which `peerglass.Simulation` drives.
//!
//! Predicates, invariants on built-in protocols and Ctrl-C are Python's job: [`Stepper::advance`]
//! returns whenever one of them may be due.
//!
//! An *interceptor* (`hook`) is a Python function that gives a *verdict* on each sent message:
//! pass, drop, duplicate, delay or replace it. A *state record* holds the new value of a field that
//! a peer shows.

mod intercept;
mod observer;
mod packet;
mod pending;
mod requests;
mod rows;
mod wire;

use std::cell::{Cell, RefCell, RefMut};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use peerglass_core::{Fields, Peer as Handle, Time};
use peerglass_lab::internal::stepping::{AnyCodec, Controls, InjectError, stepped};
use peerglass_lab::subject::Heard;
use peerglass_runner::internal::ViolationRecord;
use peerglass_sim::Violation;
use peerglass_sim::internal::BreachExt;
use peerglass_sim::invariants::Breach;
use peerglass_trace::{Capture, RunHeader};
use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::class::{Class, Registered, Setup};
use crate::data::intern_name;
use crate::error::PeerglassError;
use crate::invariants;
use crate::protocol::ClassPeer;
use crate::replay::{Replay, selection};
use crate::scenario_file::ScenarioFile;
use crate::simulate::{self, RecordedRun, SIGNAL_INTERVAL};
use crate::subject::ASK;
use crate::thread_bound::ThreadBound;
use crate::violation::Violated;
use intercept::Hook;
use observer::{Observed, Observer};
pub(crate) use packet::{Packet, fields_to_python};
pub(crate) use rows::LiveRows;

/// A simulation in progress. What an interceptor may read is kept apart from `run`, which is
/// borrowed while it runs.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Stepper {
    /// `None` once it is finished.
    run: ThreadBound<RefCell<Option<RecordedRun>>>,
    observed: ThreadBound<Rc<RefCell<Observed>>>,
    hook: Arc<Hook>,
    codec: Option<Arc<dyn AnyCodec>>,
    class: Option<Arc<Class>>,
    _registered: Option<Registered>,
    header: RunHeader,
    /// Outlives `run`, which a violation finishes.
    violation: ViolationRecord,
    steps: ThreadBound<Cell<u64>>,
    #[pyo3(get)]
    seed: u64,
    /// In nanoseconds.
    #[pyo3(get)]
    duration: u64,
}

#[pymethods]
impl Stepper {
    /// Prepares a run that is recorded into `folder`. `observe` is the capture level that its
    /// caller needs for itself; at `full`, records are also kept for [`Stepper::replay`].
    #[new]
    #[pyo3(signature = (text, file, protocol, *, folder, seed, capture, observe, force, is_as_written, has_builtin_invariants = false))]
    #[allow(clippy::too_many_arguments, reason = "Python gives them by name")]
    fn new(
        text: String,
        file: PathBuf,
        protocol: Option<Setup>,
        folder: PathBuf,
        seed: Option<u64>,
        capture: &str,
        observe: &str,
        force: bool,
        is_as_written: bool,
        has_builtin_invariants: bool,
    ) -> PyResult<Self> {
        let capture = simulate::level(capture)?;
        let observe = simulate::level(observe)?;
        let class = protocol.map(Class::new).transpose()?;
        let (scenario, registered) = simulate::read(text, &file, class.as_ref())?;
        let scenario = stepped(scenario);
        simulate::preflight(&scenario, is_as_written, force)?;
        let seed = seed.unwrap_or(scenario.seed);
        let header = simulate::header(&scenario, seed);
        let end = scenario.duration;
        let observed = Rc::new(RefCell::new(Observed::new(observe == Capture::Full)));
        let mut run = RecordedRun::new(
            scenario,
            seed,
            &folder,
            capture,
            class.as_deref(),
            has_builtin_invariants,
            |inner| Box::new(Observer::new(inner, observe, Rc::clone(&observed))),
        )?;
        observed.borrow_mut().sync_with(&*run.runner);
        let hook = Arc::new(Hook::default());
        let controls = controls(&mut run)?;
        let codec = controls.codec();
        controls.intercept(Arc::clone(&hook).interceptor(codec.clone()));
        Ok(Self {
            violation: run.violation.clone(),
            run: ThreadBound::new(RefCell::new(Some(run))),
            observed: ThreadBound::new(observed),
            hook,
            codec,
            class,
            _registered: registered,
            header,
            steps: ThreadBound::new(Cell::new(0)),
            seed,
            duration: (Time::ZERO + end.0).as_nanos(),
        })
    }

    /// The virtual time in nanoseconds.
    #[getter]
    fn now(&self) -> u64 {
        self.observed.borrow().now.as_nanos()
    }

    /// The number of events that [`Stepper::advance`] has processed.
    #[getter]
    fn steps(&self) -> u64 {
        self.steps.get()
    }

    /// The number of peers, with those that have yet to join.
    #[getter]
    fn peers(&self) -> usize {
        self.observed.borrow().peers.len()
    }

    /// The highest number that an ask of a Python protocol has.
    #[getter]
    fn last_ask(&self) -> u32 {
        (self.class.as_ref()).map_or(0, |class| class.ledger.last_ask())
    }

    /// The number of records.
    #[getter]
    fn records(&self) -> u64 {
        self.observed.borrow().records
    }

    /// The number of records that changed what invariants see.
    #[getter]
    fn changes(&self) -> u64 {
        self.observed.borrow().changes
    }

    #[getter]
    fn keeps_records(&self) -> bool {
        self.observed.borrow().keeps_records
    }

    #[getter]
    fn is_finished(&self) -> bool {
        self.run.try_borrow().is_ok_and(|run| run.is_none())
    }

    /// A hash of all records so far.
    #[getter]
    fn fingerprint(&self) -> u64 {
        self.observed.borrow().fingerprint()
    }

    /// Returns the hash of the first `count` records, if they are still kept.
    fn fingerprint_at(&self, count: usize) -> Option<u64> {
        self.observed.borrow().fingerprint_at(count)
    }

    /// Raises if the run is finished, or in the middle of an event.
    fn check_running(&self) -> PyResult<()> {
        self.running().map(drop)
    }

    /// Processes events, and returns why it stopped: `time` if none is left up to `until`, `steps`
    /// when `last` have happened in all, `broken` at a violation, `busy` to let Python handle
    /// signals, or `paused` after an event that made a `record` or a `change` of what invariants
    /// see, as `pause` asks.
    fn advance(
        &self,
        until: u64,
        last: Option<u64>,
        pause: Option<&str>,
        hook: Option<Py<PyAny>>,
    ) -> PyResult<&'static str> {
        let mark = || match pause {
            Some("record") => self.records(),
            Some(_) => self.changes(),
            None => 0,
        };
        let before = mark();
        let began = Instant::now();
        self.control(hook, |controls| {
            loop {
                if last.is_some_and(|last| self.steps.get() >= last) {
                    return "steps";
                }
                let has_stepped = controls.step(Time::from_nanos(until));
                self.steps.set(self.steps.get() + u64::from(has_stepped));
                if controls.violation().is_some() {
                    return "broken";
                } else if !has_stepped {
                    return "time";
                } else if mark() != before {
                    return "paused";
                } else if self.has_raised() || began.elapsed() >= SIGNAL_INTERVAL {
                    return "busy";
                }
            }
        })
    }

    /// Adds a `[[fault]]` table, given as JSON. Returns why that was refused, if it was.
    fn inject(&self, fault: &str, hook: Option<Py<PyAny>>) -> PyResult<Option<String>> {
        let injected = self.control(hook, |controls| controls.inject(table(fault)?))?;
        Ok(injected.err().map(|why| why.to_string()))
    }

    /// Adds a `[[workload]]` table of one operation, like [`Stepper::inject`]. A Python protocol
    /// gets `command` if its kind is `ask`.
    fn ask(
        &self,
        workload: &str,
        command: Py<PyAny>,
        hook: Option<Py<PyAny>>,
    ) -> PyResult<Option<String>> {
        let asked = self.control(hook, |controls| {
            let workload = table(workload)?;
            let is_own = workload.get("kind").and_then(toml::Value::as_str) == Some(ASK);
            match self.class.as_ref().filter(|_| is_own) {
                Some(class) => class.add_ask(command, || controls.ask(workload)),
                None => controls.ask(workload),
            }
        })?;
        Ok(asked.err().map(|why| why.to_string()))
    }

    /// Starts one more peer. Returns why that was refused, if it was.
    fn add_peer(&self, hook: Option<Py<PyAny>>) -> PyResult<Option<String>> {
        let set_peers = |count: usize| {
            let class = self.class.iter();
            class.for_each(|class| class.ledger.set_peers(count as u32));
        };
        let listed = self.class.as_ref().map_or(0, |class| class.ledger.count());
        set_peers(listed + 1);
        let mut is_added = false;
        let added = self.control(hook, |controls| {
            controls.add_peer().inspect(|_| is_added = true)
        });
        set_peers(listed + usize::from(is_added));
        Ok(added?.err().map(|why| why.to_string()))
    }

    /// Makes a request of file sharing. Returns its tag, or why it was refused.
    fn request(
        &self,
        peer: u32,
        request: requests::RequestArguments,
        hook: Option<Py<PyAny>>,
    ) -> PyResult<(u64, Option<String>)> {
        let make = |controls: &mut dyn Controls| controls.request(Handle(peer), request.read()?);
        Ok(match self.control(hook, make)? {
            Ok(tag) => (tag, None),
            Err(why) => (0, Some(why.to_string())),
        })
    }

    /// Returns the result of a request and the reason for its failure, once it has ended.
    fn reply(&self, py: Python<'_>, peer: u32, tag: u64) -> PyResult<Option<requests::Ended>> {
        let reply = controls(&mut *self.running()?)?.reply(Handle(peer), tag);
        reply.map(|it| requests::to_python(py, it)).transpose()
    }

    /// Returns the present overlay as a node-link graph.
    fn topology<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        crate::topology::graph(py, &self.observed.borrow().topology, &self.header)
    }

    /// Returns the steps of an operation from the record `first` on, each as JSON, and their
    /// description as text.
    fn walk(&self, peer: u32, operation: &str, first: usize) -> PyResult<(Vec<String>, String)> {
        self.observed.borrow().walk(Handle(peer), operation, first)
    }

    /// Changes a message, a timer or the partitions. Returns false if there is no such thing.
    fn intervene(
        &self,
        kind: &str,
        key: Option<pending::Key>,
        delay: u64,
        hook: Option<Py<PyAny>>,
    ) -> PyResult<bool> {
        let intervention = pending::intervention(kind, key, delay)?;
        self.control(hook, |controls| controls.intervene(intervention))
    }

    /// Checks a Python protocol's invariants at the end of the run.
    fn end(&self) -> PyResult<()> {
        self.control(None, |controls| controls.end())
    }

    /// Returns the violation of an invariant that the engine checks, if there is one.
    fn violation(&self) -> PyResult<Option<Violated>> {
        let mut run = self.running()?;
        let violation = controls(&mut run)?.violation().cloned();
        violation
            .iter()
            .for_each(|violation| self.violation.set(violation));
        Ok(violation.map(Violated::from))
    }

    /// Evaluates the invariants of a built-in protocol in `world`, and returns the first violation.
    fn judge(
        &self,
        functions: Vec<Py<PyAny>>,
        world: &Bound<'_, PyAny>,
    ) -> PyResult<Option<Violated>> {
        let Some((name, says)) = invariants::judge(&functions, world, &mut |_| ())? else {
            return Ok(None);
        };
        let breach = Breach::of_assertion(&name, says);
        let violation = Violation {
            law: intern_name(&name),
            says: invariants::statement(world.py(), &functions, &name),
            seed: self.seed,
            time: Time::from_nanos(self.now()),
            record: self.records().checked_sub(1),
            at_look: true,
            peer: breach.peer,
            expected: breach.expected,
            found: breach.found,
        };
        self.violation.set(&violation);
        Ok(Some(violation.into()))
    }

    /// Writes the records and the summary. `scenario.toml` stays only if it repeats the run.
    fn finish(&self, is_complete: bool, is_amended: bool) -> PyResult<()> {
        self.check_running()?;
        let Some(run) = self.run.take() else {
            return Ok(());
        };
        if let Some(file) = ScenarioFile::in_folder(&run.folder).filter(|_| is_amended) {
            file.replace(None)?;
        }
        run.finish(is_complete)
    }

    fn is_up(&self, peer: usize) -> bool {
        let observed = self.observed.borrow();
        observed.peers.get(peer).is_some_and(|peer| peer.is_up)
    }

    fn crashes(&self, peer: usize) -> u32 {
        let observed = self.observed.borrow();
        observed.peers.get(peer).map_or(0, |peer| peer.crashes)
    }

    /// Returns the latest state record of each field and part, or `None` before the peer's start.
    fn shown<'py>(&self, py: Python<'py>, peer: usize) -> PyResult<Option<Vec<Entry<'py>>>> {
        let observed = self.observed.borrow();
        let peer = observed.peers.get(peer).filter(|peer| peer.has_started);
        let shown = peer.map(|peer| peer.shown.values().map(|it| it.to_python(py)).collect());
        shown.transpose()
    }

    /// Returns the recorded events from the one with the index `first` on, each with its peer.
    fn events<'py>(&self, py: Python<'py>, first: usize) -> PyResult<Vec<(u32, Entry<'py>)>> {
        let observed = self.observed.borrow();
        let events = observed.events.iter().skip(first);
        let events = events.map(|(peer, event)| Ok((peer.0, event.to_python(py)?)));
        events.collect()
    }

    /// Returns the events of a Python protocol's peer, with their own Python values.
    fn told<'py>(&self, py: Python<'py>, peer: u32) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let mut run = self.running()?;
        let host = controls(&mut run)?.host(Handle(peer));
        let host = host.and_then(|host| host.downcast_ref::<Heard<ClassPeer>>());
        let events = host.map_or(&[][..], Heard::events);
        events.iter().map(|(_, told)| told.to_python(py)).collect()
    }

    /// Returns the messages in flight.
    fn in_flight(&self) -> PyResult<Vec<pending::InFlight>> {
        let mut run = self.running()?;
        let mut all = Vec::new();
        let controls = controls(&mut run)?;
        controls.in_flight(&mut |packet, due| {
            let packet = Packet::of(packet, self.codec.as_ref());
            let (stamp, sent) = due.unzip();
            all.push((packet, stamp.map(pending::key), sent.flatten()));
        });
        all.sort_by_cached_key(|(_, key, _)| key.map(|key| controls.rank(pending::stamp(key))));
        Ok(all)
    }

    /// Returns the timers of the peers that are up.
    fn timers<'py>(&self, py: Python<'py>) -> PyResult<Vec<pending::Timer<'py>>> {
        let mut run = self.running()?;
        let mut all = Vec::new();
        let controls = controls(&mut run)?;
        controls.timers(&mut |stamp, timer| {
            let mut fields = Fields::default();
            timer.fields(&mut fields);
            let fields = fields_to_python(py, &fields);
            all.push(fields.map(|fields| (pending::key(stamp), timer.name(), fields)));
        });
        let mut all: Vec<_> = all.into_iter().collect::<PyResult<_>>()?;
        all.sort_by_cached_key(|(key, ..)| controls.rank(pending::stamp(*key)));
        Ok(all)
    }

    fn is_partitioned(&self) -> PyResult<bool> {
        Ok(controls(&mut *self.running()?)?.is_partitioned())
    }

    /// Returns the records of the last event that made any, each as JSON.
    fn latest(&self) -> Vec<String> {
        self.observed.borrow().latest()
    }

    /// Returns the replay of all records so far.
    #[pyo3(signature = (start = None, end = None, filter = None, operation = None))]
    fn replay(
        &self,
        start: Option<f64>,
        end: Option<f64>,
        filter: Option<&str>,
        operation: Option<String>,
    ) -> PyResult<Replay> {
        let selection = selection(start, end, filter, operation)?;
        let observed = self.observed.borrow();
        let records = observed.history()?;
        let violation = self.violation.record(records.len() as u64);
        Replay::of_records(&self.header, selection, records.iter().chain(&violation))
    }
}

/// The name of a state record or event, its time in seconds, and its fields.
type Entry<'py> = (&'static str, f64, Bound<'py, PyDict>);

impl Stepper {
    /// Calls `work` with `hook` as the interceptor, and raises what user code raised meanwhile.
    fn control<T>(
        &self,
        hook: Option<Py<PyAny>>,
        work: impl FnOnce(&mut dyn Controls) -> T,
    ) -> PyResult<T> {
        let mut run = self.running()?;
        let controls = controls(&mut run)?;
        // The hook is held only during the call: it often refers to the simulation, and the garbage
        // collector cannot see a cycle that passes through Rust.
        self.hook.set(hook);
        let result = work(controls);
        self.hook.set(None);
        self.observed.borrow_mut().sync_with(&*run.runner);
        if !run.runner.is_recorded() {
            let folder = run.folder.display();
            return Err(PeerglassError::new_err(format!(
                "cannot record into {folder}: finish() tells why"
            )));
        }
        let of_handler = self.class.as_ref().and_then(|class| class.take_raised());
        let of_handler =
            of_handler.map(|raised| raised.with_note(&format!(", seed {}", self.seed)));
        self.hook
            .take_raised()
            .or(of_handler)
            .map_or(Ok(result), Err)
    }

    fn has_raised(&self) -> bool {
        self.hook.has_raised() || self.class.as_deref().is_some_and(Class::has_raised)
    }

    fn running(&self) -> PyResult<RefMut<'_, RecordedRun>> {
        let run = self.run.try_borrow_mut().map_err(|_| {
            PeerglassError::new_err(
                "the simulation is in the middle of an event: an interceptor can read its time \
                 and its peers' `state` and `up`, and nothing else",
            )
        })?;
        RefMut::filter_map(run, Option::as_mut).map_err(|_| {
            PeerglassError::new_err("the simulation is finished: use its Run, or a fork()")
        })
    }
}

fn controls(run: &mut RecordedRun) -> PyResult<&mut dyn Controls> {
    run.runner.controls().ok_or_else(|| {
        PeerglassError::new_err(
            "a scenario with `[[order]]` cannot be stepped or intercepted: remove the order, or \
             call simulate() without `intercept` and `laws`",
        )
    })
}

fn table(json: &str) -> Result<toml::Table, InjectError> {
    serde_json::from_str(json).map_err(|why| InjectError::Invalid(why.to_string()))
}
