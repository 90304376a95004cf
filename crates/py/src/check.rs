//! Model checking of protocols written in Python.
//!
//! The terms are those of `peerglass_check`. A *path* is a run as a list of events (`Moment`). A
//! run is saved as a *script*: a list of *cues*, each of which selects one event. To *follow* a
//! script is to repeat it, and a *recheck* also tries similar runs, for a changed protocol. A
//! handler call has one *outcome* for each sequence of its random choices, and a *salt* varies its
//! RNG seed. A run is *cut* if a limit ends it before its invariants are decided. A message is *cut
//! off* if it is lost in its sender's crash. A *gap* is a reason why the search did not cover every
//! behaviour.
//!
//! A *view* is a peer's state and events, as an invariant gets them. A *join* is the command that
//! gives a new peer its contacts. A *probe* repeats a handler call to test that it is
//! deterministic. A peer whose state cannot be copied is *replayed*: it is rebuilt by repeating its
//! handler calls, and its state is a *node* in the tree of those calls.

pub(crate) mod built_in;
mod confirm;
mod effects;
pub(crate) mod external;
mod fresh;
mod global_rngs;
mod handlers;
mod order;
mod path;
mod probes;
mod replays;
pub(crate) mod request;
mod sent;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use peerglass_check::hunt::hunt;
use peerglass_check::internal::recheck;
use peerglass_check::path::What;
use peerglass_check::search::{Aborted, Exploration, Invariant};
use peerglass_check::{Gap, Model, Moment, View, explore_under};
use peerglass_core::Key;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{IntoPyDict, PyDict};

use crate::class::{Class, Setup};
use crate::data::Data;
use crate::error::{PeerglassError, is_interrupt};
use crate::invariants::{RAISED_BY, judge, seen, world};
use crate::protocol::{ClassEvent, ClassMessage};
use crate::subject::wire_len;
use crate::violation::Violated;
use global_rngs::GlobalRngs;
use replays::Replays;
use request::{Method, Request};
pub(crate) use sent::Sent;

/// Separates the invariant's name from the message of a violation, because a search passes on only
/// one string. The message of a reached goal has neither name nor separator.
const NAME_SEPARATOR: char = '\0';
/// The attributes that mark the exception of a handler, and that of an invariant.
const OF_HANDLER: &str = "_peerglass_of_handler";
const OF_INVARIANT: &str = "_peerglass_of_invariant";
/// The number of initial handler calls that a random search tests for nondeterminism, and for
/// results that invariants mutate. Both tests take longer than the calls.
const PROBED_CALLS: u64 = 2000;
/// A peer's view with more events is not cached. Each event makes a new view, so the digests of a
/// long run would take quadratic time.
const MAX_CACHED_EVENTS: usize = 32;
/// The reason given when a run for the scenario's whole duration is cut in a burst of messages.
const ENDLESS: &str = "messages never stop arriving, or only after more than 2,000 in a row, so no \
                       time passes: shorten the exchange, or test it with `simulate`";
const OUT_OF_TIME: &str = "the time limit was reached: raise `seconds`";
/// The gap of every model check that replays its peers.
const UNCOPIED: &str = "a state cannot be copied, so random choices and the order of sets were not \
                        varied, and livelocks were not detected: use `hunt` too";

/// The system under test: the peers of a Python protocol, each with the indices of its asks
/// (scheduled commands).
pub(crate) struct ClassSystem {
    pub(crate) class: Arc<Class>,
    pub(crate) asks: Vec<Vec<usize>>,
    /// The index of the first command that is a join. All later ones are joins too.
    first_join: usize,
    model: Model,
    /// Whether the search is a model check.
    is_exhaustive: bool,
    /// The size in bytes from which messages travel on streams, unless their class decides.
    stream_threshold: u64,
    /// A fault that the search injects into packets, and not into streams.
    packet_only_fault: Option<&'static str>,
    global_rngs: GlobalRngs,
    /// The cache of the peer views that invariants get; `None` once an invariant is known to mutate
    /// them.
    shown: RefCell<Option<ViewCache>>,
    /// Whether the clock is part of the state, which greatly enlarges the state space.
    reads_clock: bool,
    /// Whether a handler has read the clock although `reads_clock` is false.
    lacks_clock: Cell<bool>,
    /// Whether a call that is not probed yet has read the clock for a log.
    has_logged_clock: Cell<bool>,
    /// The `id`s of the classes whose instances the protocol tells apart by identity.
    markers: Vec<usize>,
    /// The peers' objects, if states are not copied.
    replays: Option<Replays>,
    /// Whether a state or a timer could not be copied.
    lacks_copies: Cell<bool>,
    /// Resets the variables that invariants keep between evaluations, if there are any.
    reset: Option<Py<PyAny>>,
    /// Resets all variables of the invariants, and given `True` those of the handlers too. Returns
    /// a function that undoes this.
    isolate: Py<PyAny>,
    goal: Option<Py<PyAny>>,
    /// The number of runs that were executed on fresh peers.
    audits: Cell<u32>,
    /// What one of those has done otherwise. It voids the search's verdict.
    difference: RefCell<Option<confirm::Difference>>,
    /// Returns whether the search is within its time limit.
    has_time_left: Py<PyAny>,
    /// Whether the class overrides `on_unreachable`.
    handles_unreachable: bool,
    /// For each peer, whether an attribute that survives is kept outside its `__dict__`.
    saves_a_property: Vec<bool>,
    /// Whether a handler has called `cx.done`. Otherwise an event `done` is the protocol's own.
    has_ended_asks: Cell<bool>,
    /// The cache of histories; `None` while the search does not track the order of asks.
    histories: Option<RefCell<order::Histories>>,
    /// Whether an invariant has read the history while it was not tracked.
    lacks_history: Cell<bool>,
    /// Descriptions of the coverage gaps that only Python code can cause.
    gaps: RefCell<BTreeSet<String>>,
    /// Whether one of those leaves an invariant undecided.
    is_undecided: Cell<bool>,
    /// The remaining number of handler calls to repeat as a test of determinism.
    probes: Cell<u64>,
    /// Whether an invariant has mutated a view that is no longer in `shown`.
    has_changed_views: Cell<bool>,
    /// The largest number of random runs in one attempt at the search, including attempts that had
    /// to start over.
    runs: Cell<u64>,
    /// The exception that has stopped the search, such as that of Ctrl-C.
    interrupt: RefCell<Option<PyErr>>,
}

/// Peer views with their digests, if any, keyed by peer number and by the addresses of the state
/// and events. Many system states share each view.
type ViewCache = BTreeMap<(u32, usize, usize), (Py<PyAny>, Option<u64>)>;

/// Searches event orderings. Returns the result as a dict; an exception that ended the search is
/// under `raised`, with the path that led to it. A run that violates an invariant is recorded in
/// `folder`. `asks` holds the peer and the index of each command, in chronological order.
#[pyfunction]
pub(crate) fn search(
    py: Python<'_>,
    protocol: Setup,
    peers: usize,
    asks: Vec<(usize, usize)>,
    request: Request,
    folder: PathBuf,
) -> PyResult<Bound<'_, PyDict>> {
    let mut of = vec![Vec::new(); peers];
    for (peer, number) in asks {
        let Some(own) = of.get_mut(peer) else {
            return Err(PeerglassError::new_err(format!(
                "p{peer} gets a command, but there are only {peers} peers"
            )));
        };
        own.push(number);
    }
    let class = Class::new(protocol)?;
    class.ledger.set_peers(peers as u32);
    for (peer, key) in request.keys.iter().enumerate() {
        class.ledger.note_key(peer, Key::from_bytes(*key));
    }
    let base = py.import("peerglass.protocol")?.getattr("Protocol")?;
    let inherited = base.getattr("on_unreachable")?;
    let overrides = |of: &Bound<'_, PyAny>| {
        let handler = of.getattr("on_unreachable");
        handler.is_ok_and(|handler| !handler.is(&inherited))
    };
    let method = request.method(class.progress_within)?;
    let (limits, model) = request.limits()?;
    let mut system = ClassSystem {
        model,
        is_exhaustive: matches!(method, Method::Check(_)),
        has_time_left: request.has_time_left.clone_ref(py),
        replays: None,
        lacks_copies: Cell::new(false),
        reset: request.reset.as_ref().map(|it| it.clone_ref(py)),
        isolate: request.isolate.clone_ref(py),
        goal: request.goal.as_ref().map(|it| it.clone_ref(py)),
        audits: Cell::new(0),
        difference: RefCell::default(),
        stream_threshold: request.stream_threshold(),
        packet_only_fault: request.packet_only_fault(&limits.kinds),
        global_rngs: GlobalRngs::new(request.rngs.clone_ref(py)),
        class: Arc::clone(&class),
        asks: of,
        first_join: class.asks.len().saturating_sub(request.joins),
        shown: RefCell::new(Some(ViewCache::new())),
        reads_clock: false,
        lacks_clock: Cell::new(false),
        has_logged_clock: Cell::new(false),
        markers: request.markers.clone(),
        runs: Cell::new(1),
        handles_unreachable: class.classes(py).iter().any(overrides),
        saves_a_property: Vec::from_iter((0..peers as u32).map(|it| class.saves_a_property(it))),
        has_ended_asks: Cell::new(false),
        histories: None,
        lacks_history: Cell::new(false),
        gaps: RefCell::default(),
        is_undecided: Cell::new(false),
        probes: Cell::new(match method {
            Method::Hunt(_) => PROBED_CALLS,
            _ => u64::MAX,
        }),
        has_changed_views: Cell::new(false),
        interrupt: RefCell::default(),
    };
    if request.replays == Some(true) {
        system.use_replays();
    }
    let found = PyDict::new(py);
    match system.search(py, &request, &method) {
        Ok(explored) => {
            let injected = request.by_kind(explored.injected)?.into_py_dict(py)?;
            found.set_item("injected", injected)?;
            // A replayed peer can also diverge while its states are rebuilt for the report.
            match system.answer(&found, explored, &folder) {
                Err(_) if system.has_diverged() => {}
                answered => answered?,
            }
        }
        Err(aborted) => system.failure(&found, aborted)?,
    }
    let interrupt = system.interrupt.take();
    found.set_item("interrupt", interrupt.map(|why| why.into_value(py)))?;
    found.set_item("replays", system.replays.is_some())?;
    found.set_item("needed_runs", system.runs.get())?;
    found.set_item("is_nondeterministic", system.is_nondeterministic())?;
    found.set_item("is_undecided", system.is_undecided.get())?;
    found.set_item("probed", Vec::from_iter(system.gaps.take()))?;
    if let Some(difference) = system.difference.take() {
        found.set_item("difference", difference.text)?;
        found.set_item("suspect", difference.suspect)?;
    }
    Ok(found)
}

/// Returns a peer with this `object`, as an invariant gets it.
fn seen_peer<'py>(
    py: Python<'py>,
    peer: u32,
    object: Option<Bound<'py, PyAny>>,
    view: &View<'_, ClassSystem>,
) -> PyResult<Bound<'py, PyAny>> {
    let told = view.told.iter().filter(|told| order::is_visible(told));
    let told = told.map(|(name, fields)| ClassEvent::of(name, fields.clone()).to_python(py));
    let told = told.collect::<PyResult<_>>()?;
    seen(py, peer, object.map(Bound::unbind), view.up, told)
}

/// Sets the attribute `name` of an exception, even if that is a frozen dataclass.
fn mark(py: Python<'_>, error: &PyErr, name: &str) {
    let attributes = error.value(py).getattr("__dict__");
    _ = attributes.and_then(|all| all.set_item(name, true));
}

fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("numbers and names are valid JSON")
}

/// Removes the search's internal events and timer placeholders from a path.
fn hide_internals(path: &mut [Moment<ClassSystem>]) {
    order::hide(path);
    for moment in path {
        if let What::Timer(timer) = &mut moment.what {
            *timer = replays::shown_timer(timer).clone();
        }
    }
}

impl ClassSystem {
    /// Returns a message to another peer, which a handler has sent with this `size`.
    fn sent(&self, data: Data, size: u32) -> Sent {
        let is_streamed = data.is_streamed().unwrap_or_else(|| {
            let is_large = wire_len(&data, size) >= self.stream_threshold;
            // Record that its size alone exempts the message from a fault that affects only
            // packets, such as loss.
            if let Some(fault) = self.packet_only_fault.filter(|_| is_large) {
                (self.class.ledger).note_spared(ClassMessage::name_of(&data), fault);
            }
            is_large
        });
        Sent { data, is_streamed }
    }

    /// Returns the `Outcome` with the asks of a state, if the search tracks their order.
    fn history(&self, py: Python<'_>, views: &[View<'_, Self>]) -> PyResult<Option<Py<PyAny>>> {
        let Some(histories) = &self.histories else {
            return Ok(None);
        };
        let asks = order::asks_in(views, &mut self.gaps.borrow_mut());
        if let Some(known) = histories.borrow().get(&asks) {
            return Ok(Some(known.clone_ref(py)));
        }
        let class = py.import("peerglass._outcome")?.getattr("Outcome")?;
        let outcome = class.call1((&self.class.asks,))?;
        outcome.setattr("order", &asks.0)?;
        for (ask, result) in &asks.1 {
            let results = outcome.getattr("results")?;
            results.set_item(ask, result.to_python(py)?)?;
        }
        (histories.borrow_mut()).insert(asks, outcome.clone().unbind());
        Ok(Some(outcome.unbind()))
    }

    fn use_replays(&mut self) {
        self.replays = Some(Replays::default());
        // Replayed objects are mutated in place, so their views cannot be cached.
        *self.shown.get_mut() = None;
        // The search itself checks in each state that a completed ask has been issued.
        (1..=self.class.asks.len() as u32).for_each(|ask| self.class.note_issued(ask));
    }

    /// Returns the number of the `nth` command of `peer`, unless that is a join.
    fn ask_number(&self, peer: usize, nth: usize) -> Option<usize> {
        let index = self.asks[peer][nth];
        (index < self.first_join).then_some(index + 1)
    }

    /// Returns the object of `peer` in `state`.
    pub(crate) fn object<'py>(
        &self,
        py: Python<'py>,
        peer: usize,
        state: Option<&Data>,
    ) -> PyResult<Bound<'py, PyAny>> {
        match self.replays.as_ref().zip(state.and_then(replays::node_of)) {
            Some((replays, node)) => replays.object(py, self, (peer, node), None),
            None => self.class.object(py, peer as u32, state),
        }
    }

    /// Returns the attributes of `peer` in `state` that a report can show.
    fn attributes(
        &self,
        py: Python<'_>,
        peer: usize,
        state: Option<&Data>,
    ) -> PyResult<Option<Data>> {
        if state.and_then(replays::node_of).is_none() {
            return Ok(state.cloned());
        }
        replays::plain_attributes(&self.object(py, peer, state)?).map(Some)
    }

    /// Searches, and starts over if the search shows that one of its shortcuts does not apply.
    fn search(
        &mut self,
        py: Python<'_>,
        request: &Request,
        method: &Method,
    ) -> Result<Exploration<Self>, Aborted<Self>> {
        loop {
            let explored = self.search_once(py, request, method);
            match &explored {
                Err(end) if is_interrupt(&end.failed.why) => return explored,
                _ if self.interrupt.get_mut().is_some() => return explored,
                _ if self.lacks_copies.get() && request.replays.is_none() => {
                    self.lacks_copies.set(false);
                    self.gaps.take();
                    self.use_replays();
                }
                _ if self.lacks_history.take() => self.histories = Some(RefCell::default()),
                _ if self.are_views_changed(py) => *self.shown.get_mut() = None,
                // A handler read the clock, which this search kept constant. Search again with the
                // clock as part of the state.
                Ok(_) if self.lacks_clock.take() => self.reads_clock = true,
                _ if self.may_have_changed_views() => *self.shown.get_mut() = None,
                _ => return explored,
            }
            self.difference.take();
            self.audits.set(0);
            self.has_changed_views.set(false);
            self.lacks_clock.set(false);
            self.shown.get_mut().iter_mut().for_each(ViewCache::clear);
        }
    }

    /// Returns whether a verdict may differ because an invariant has mutated an undigested view.
    fn may_have_changed_views(&self) -> bool {
        let difference = self.difference.borrow();
        let is_of_verdict = difference.as_ref().is_some_and(|it| it.suspect.is_some());
        is_of_verdict && self.probes.get() == 0 && self.shown.borrow().is_some()
    }

    fn search_once(
        &self,
        py: Python<'_>,
        request: &Request,
        method: &Method,
    ) -> Result<Exploration<Self>, Aborted<Self>> {
        let class = &self.class;
        let goal = self.goal.as_ref();
        let always: Invariant<'_, Self> =
            &mut |views| self.evaluate(py, &class.invariants, goal, views);
        let resting: Invariant<'_, Self> =
            &mut |views| self.evaluate(py, &class.at_rest, None, views);
        let at_rest = (!class.at_rest.is_empty()).then_some(resting);
        let go_on = |count: u64| match self.must_stop() {
            true => Ok(false),
            false => request.should_continue(py, count),
        };
        // A search that has to start over stops at once, to leave the remaining time limit for the
        // next attempt.
        match method {
            Method::Check(limits) => {
                let go_on = &mut |states| Ok(!self.lacks_clock.get() && go_on(states as u64)?);
                explore_under(self, self.model, limits, always, at_rest, go_on)
            }
            Method::Hunt(options) => hunt(self, options, always, at_rest, &mut |runs| {
                let should_continue =
                    !(runs.is_power_of_two() && self.are_views_changed(py)) && go_on(runs)?;
                self.runs
                    .update(|most| most.max(runs + u64::from(should_continue)));
                Ok(should_continue)
            }),
            Method::Recheck(options, recorded) => recheck(self, options, recorded, always, at_rest),
        }
    }

    /// Returns a message if the peers violate one of `invariants` or have reached the `goal`.
    fn evaluate(
        &self,
        py: Python<'_>,
        invariants: &[Py<PyAny>],
        goal: Option<&Py<PyAny>>,
        views: &[View<'_, Self>],
    ) -> PyResult<Option<String>> {
        // Shrinking a run is pointless when the search is about to restart.
        if (invariants.is_empty() && goal.is_none()) || self.lacks_history.get() {
            return Ok(None);
        }
        self.verdict(py, invariants, goal, views, &|| self.views(py, views))
    }

    /// Does the same for `peers`, which are the `views` as invariants get them.
    fn verdict<'py>(
        &self,
        py: Python<'py>,
        invariants: &[Py<PyAny>],
        goal: Option<&Py<PyAny>>,
        views: &[View<'_, Self>],
        peers: &dyn Fn() -> PyResult<Vec<Bound<'py, PyAny>>>,
    ) -> PyResult<Option<String>> {
        if self.replays.is_some() {
            let peers = peers()?;
            let judge = || self.verdict_on(py, invariants, goal, views, peers.clone());
            return self.watching_originals(&peers, judge);
        }
        // Copies are cached until an invariant has mutated one, which may hide a violation from
        // the next invariant. From then on, each gets its own.
        if self.shown.borrow().is_some() {
            return self.verdict_on(py, invariants, goal, views, peers()?);
        }
        for invariant in invariants.chunks(1) {
            if let Some(says) = self.verdict_on(py, invariant, None, views, peers()?)? {
                return Ok(Some(says));
            }
        }
        goal.map_or(Ok(None), |_| {
            self.verdict_on(py, &[], goal, views, peers()?)
        })
    }

    fn verdict_on<'py>(
        &self,
        py: Python<'py>,
        invariants: &[Py<PyAny>],
        goal: Option<&Py<PyAny>>,
        views: &[View<'_, Self>],
        peers: Vec<Bound<'py, PyAny>>,
    ) -> PyResult<Option<String>> {
        let world = world(py, peers)?;
        if let Some(history) = self.history(py, views)? {
            world.setattr(intern!(py, "_asks"), history)?;
        }
        let verdict = || {
            let note_untimed = &mut |name: &str| self.note_undecided(&probes::untimed_gap(name));
            if let Some((invariant, says)) = judge(invariants, &world, note_untimed)? {
                return Ok(Some(format!("{invariant}{NAME_SEPARATOR}{says}")));
            }
            match goal.map(|goal| goal.bind(py)) {
                Some(goal) if goal.call1((&world,))?.is_truthy()? => {
                    let name = goal.getattr("__name__").unwrap_or_else(|_| goal.clone());
                    Ok(Some(format!("the goal `{name}` is reached")))
                }
                _ => Ok(None),
            }
        };
        let verdict: PyResult<Option<String>> = verdict();
        if let Err(why) = &verdict {
            mark(py, why, OF_INVARIANT);
        }
        // This applies even if the invariant has caught the exception.
        if (world.getattr(intern!(py, "_has_lacked_asks"))?).is_truthy()? {
            self.lacks_history.set(true);
            return Err(PeerglassError::new_err("the search must start over"));
        }
        verdict
    }

    /// Adds to `found` the exception that has ended a search, and the run that has led to it.
    fn failure(&self, found: &Bound<'_, PyDict>, mut aborted: Aborted<Self>) -> PyResult<()> {
        let py = found.py();
        hide_internals(&mut aborted.failed.path);
        // The path is left empty if its states cannot be rebuilt.
        let path = self.path(py, &aborted.failed.path, &aborted.details);
        found.set_item("path", path.unwrap_or_default())?;
        let error = aborted.failed.why.value(py);
        found.set_item("invariant", error.getattr(RAISED_BY).ok())?;
        found.set_item("raised", aborted.failed.why.into_value(py))?;
        found.set_item("lacks_copies", self.lacks_copies.get())?;
        found.set_item("script", to_json(&aborted.script))?;
        found.set_item("global_events", to_json(&aborted.global_events))?;
        found.set_item("bounds", "the runs up to this one")
    }

    /// Adds to `found` the fields of Python's `Result` and `Finding`.
    fn answer(
        &self,
        found: &Bound<'_, PyDict>,
        explored: Exploration<Self>,
        folder: &Path,
    ) -> PyResult<()> {
        let py = found.py();
        let is_void = self.difference.borrow().is_some();
        found.set_item("sampled", explored.is_sampled())?;
        let gaps = explored.gaps.iter().filter_map(|gap| match gap {
            // The other searches never claim to have tried every value.
            Gap::Random | Gap::Clock if !self.is_exhaustive => None,
            Gap::Random if self.replays.is_some() => Some(UNCOPIED.to_owned()),
            Gap::Random => Some(format!(
                "{gap}: cx.choose with at most 8 options is tried in full"
            )),
            Gap::StateLimit => Some(format!(
                "{gap}: raise `states`, or use fewer peers or faults"
            )),
            Gap::Interrupted if is_void => None,
            Gap::Interrupted if self.interrupt.borrow().is_none() => {
                Some(format!("{OUT_OF_TIME}, or use `hunt`"))
            }
            _ => Some(gap.to_string()),
        });
        found.set_item("gaps", Vec::from_iter(gaps))?;
        found.set_item("at_state_limit", explored.gaps.contains(&Gap::StateLimit))?;
        let late = |gap: &Gap| format!("after the saved run: {gap}");
        let late_cuts = Vec::from_iter(explored.late_cuts.iter().map(late));
        found.set_item("late_cuts", late_cuts)?;
        let rare = |gap: &Gap| format!("under a tenth of the runs: {gap}");
        found.set_item("cuts", Vec::from_iter(explored.rare_cuts.iter().map(rare)))?;
        let report = explored.report;
        let long = explored.long_runs;
        let cut = long.cut.map(|gap| match gap {
            Gap::Interrupted => OUT_OF_TIME.to_owned(),
            Gap::Livelock => ENDLESS.to_owned(),
            Gap::Duration | Gap::Emitted => format!("{gap}: lower `duration`"),
            _ => gap.to_string(),
        });
        let long = (long.all, long.whole, long.longest.as_nanos(), cut);
        found.set_item("long_runs", long)?;
        found.set_item("states", report.states)?;
        found.set_item("calls", report.calls)?;
        found.set_item("runs", explored.runs)?;
        found.set_item("skipped", explored.skipped)?;
        found.set_item("covered", report.covered)?;
        found.set_item("complete", report.is_complete)?;
        found.set_item("all_runs_passed", report.broken.is_none())?;
        found.set_item("rested", explored.has_rested)?;
        if let Some(mut broken) = report.broken.filter(|_| !is_void) {
            hide_internals(&mut broken.path);
            let named = broken.says.split_once(NAME_SEPARATOR);
            let violated = named.map(|(name, message)| Violated::of_function(name, message));
            let says = violated.as_ref().map_or(&broken.says, |it| &it.text);
            crate::found::record(self, &broken.path, &explored.details, says, folder)?;
            let has_stopped = explored.gaps.iter().any(|gap| gap.is_stop());
            found.set_item("shortest", self.is_exhaustive && !has_stopped)?;
            found.set_item("reached", named.is_none())?;
            found.set_item("invariant", named.map(|(name, _)| name))?;
            found.set_item("says", says)?;
            found.set_item("violation", violated)?;
            found.set_item("surprises", broken.surprises)?;
            found.set_item("path", self.path(py, &broken.path, &explored.details)?)?;
            found.set_item("cycle", explored.cycle)?;
            found.set_item("script", to_json(&explored.script))?;
            found.set_item("stall", explored.stall)?;
            found.set_item("violated_from", explored.violated_from.as_nanos())?;
            found.set_item("global_events", to_json(&explored.global_events))?;
        }
        Ok(())
    }

    fn views<'py>(
        &self,
        py: Python<'py>,
        views: &[View<'_, Self>],
    ) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let view = |(peer, view): (u32, &View<'_, Self>)| {
            let state = view
                .state
                .map_or(0, |state| core::ptr::from_ref(state).addr());
            let place = (peer, state, view.told.as_ptr().addr());
            let mut cache = self.shown.borrow_mut();
            if let Some((known, _)) = cache.as_ref().and_then(|cache| cache.get(&place)) {
                return Ok(known.bind(py).clone());
            }
            let state = view
                .state
                .map(|state| self.object(py, peer as usize, Some(state)))
                .transpose()?;
            let shown = seen_peer(py, peer, state, view)?;
            if let Some(cache) = cache.as_mut()
                && view.told.len() <= MAX_CACHED_EVENTS
            {
                let digest = (self.probes.get() > 0).then(|| probes::digest(&shown));
                cache.insert(place, (shown.clone().unbind(), digest.flatten()));
            }
            Ok(shown)
        };
        (0..).zip(views).map(view).collect()
    }
}
