//! Invariants written as Python functions. They inspect all peers, and raise an `AssertionError` on
//! a violation.
//!
//! An invariant gets a `World`: the Python object with all peers' states and events. The simulator
//! calls its periodic state check a *look*, and a violation a `Breach`.

use peerglass_core::Time;
use peerglass_lab::subject::Heard;
use peerglass_sim::internal::BreachExt;
use peerglass_sim::invariants::{Breach, Invariant, Verdict, View};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyList, PyTuple};

use crate::class::Class;
use crate::data::{Data, intern_name};
use crate::peer::Peer;
use crate::protocol::{ClassEvent, ClassPeer};
use crate::rest::{activity, durable_state, unmet_precondition};
use crate::simulate::warn;

pub(crate) type Simulated<'a> = View<'a, ClassPeer, Heard<ClassPeer>>;

/// The name and the message of a violated invariant, if any.
type Broken = Option<(String, String)>;

/// The message for an `assert` without one, which the grader then explains.
pub(crate) const BARE_ASSERTION: &str = "an assertion failed";
/// The attribute in which an exception has the name of its invariant.
pub(crate) const RAISED_BY: &str = "_peerglass_raised_by";
const ALWAYS: &str = "it must hold in every state";
const EVENTUALLY: &str = "it must hold eventually, and its deadline has passed";
const AT_REST: &str = "it must hold once the run is at rest";
const IN_TIME: &str = "it must come to hold within `progress_within`";

/// Returns what a violation states for the function `name` in `invariants`. One whose
/// docstring begins with "Eventually" is a liveness property, which asserts only after a deadline.
pub(crate) fn statement(py: Python<'_>, invariants: &[Py<PyAny>], name: &str) -> &'static str {
    let text = |invariant: &Py<PyAny>, attribute: &str| -> PyResult<String> {
        invariant.bind(py).getattr(attribute)?.extract::<String>()
    };
    let is_eventual = invariants.iter().any(|invariant| {
        text(invariant, "__name__").is_ok_and(|it| it == name)
            && text(invariant, "__doc__").is_ok_and(|it| it.trim_start().starts_with("Eventually"))
    });
    if is_eventual { EVENTUALLY } else { ALWAYS }
}

/// The user's invariant functions, which the simulator checks as a single invariant.
pub(crate) struct InvariantFunctions {
    /// The name of the violated function, once there is one. `says` is its statement.
    name: &'static str,
    says: &'static str,
    every_event: bool,
    /// Whether an invariant has mutated a world that it shared with others.
    has_mutated: bool,
    /// Each event as a `peerglass.Emission`, by its sequence number in the run. Without this cache,
    /// checking after every event would convert each event once for every later one.
    emissions: Vec<Option<Py<PyAny>>>,
    /// The time since which `at_rest` has been violated at every check.
    violated_since: Option<Time>,
    /// With `progress_within`, checks before this time are skipped.
    next_check: Time,
}

impl Invariant<ClassPeer, Heard<ClassPeer>> for InvariantFunctions {
    fn name(&self) -> &'static str {
        self.name
    }

    fn says(&self) -> &'static str {
        self.says
    }

    fn looks_after_every_event(&self) -> bool {
        self.every_event
    }

    fn on_look(&mut self, view: &Simulated<'_>) -> Verdict {
        let class = view.config();
        let is_due =
            view.is_end() || !class.invariants.is_empty() || class.progress_within.is_some();
        let is_skipped = view.now() < self.next_check && !class.every_event && !view.is_end();
        if class.has_raised() || !is_due || is_skipped {
            return Ok(());
        }
        if let Some(within) = class.progress_within {
            // The periodic checks may be further apart than `progress_within`.
            self.next_check = view.now() + (within / 10).min(view.now().since(Time::ZERO) / 20);
        }
        match Python::attach(|py| self.check(py, view)) {
            Ok(None) => Ok(()),
            Ok(Some((invariant, says))) => {
                self.name = intern_name(&invariant);
                Err(Breach::of_assertion(&invariant, says))
            }
            Err(error) => {
                class.raise(error, || "in an invariant".to_owned());
                Ok(())
            }
        }
    }
}

impl InvariantFunctions {
    pub(crate) fn of(class: &Class) -> Self {
        Self {
            name: "python",
            says: ALWAYS,
            every_event: class.every_event || class.progress_within.is_some(),
            has_mutated: false,
            emissions: Vec::new(),
            violated_since: None,
            next_check: Time::ZERO,
        }
    }

    fn check(&mut self, py: Python<'_>, view: &Simulated<'_>) -> PyResult<Broken> {
        let class = view.config();
        let broken = self.judge(py, view, &class.invariants, false)?;
        if let Some((invariant, _)) = &broken {
            self.says = statement(py, &class.invariants, invariant);
        }
        match broken {
            None if !class.at_rest.is_empty() => self.check_progress(py, view),
            broken => Ok(broken),
        }
    }

    /// Gives each invariant its own copy of the peers, which it may mutate. After every event that
    /// would multiply the cost of a run, so there they share one until it is mutated.
    fn judge(
        &mut self,
        py: Python<'_>,
        view: &Simulated<'_>,
        invariants: &[Py<PyAny>],
        is_durable_only: bool,
    ) -> PyResult<Broken> {
        let is_frequent = view.config().every_event && !view.is_end();
        if is_frequent && invariants.len() > 1 && !self.has_mutated {
            let (world, copies) = self.world(py, view, is_durable_only)?;
            let broken = judge(invariants, &world, &mut |_| ())?;
            self.has_mutated = !copies.iter().all(|it| it.is_intact().unwrap_or(false));
            if !self.has_mutated {
                return Ok(broken);
            }
        }
        for some in invariants.chunks(1) {
            let (world, _) = self.world(py, view, is_durable_only)?;
            if let Some(broken) = judge(some, &world, &mut |_| ())? {
                return Ok(Some(broken));
            }
        }
        Ok(None)
    }

    /// Evaluates `at_rest`. Only the end of the run has a verdict.
    fn check_progress(&mut self, py: Python<'_>, view: &Simulated<'_>) -> PyResult<Broken> {
        let class = view.config();
        let within = view.config().progress_within;
        if !view.is_end() && within.is_none() {
            return Ok(None);
        }
        // The at-rest invariants do not apply while, for example, a peer is down.
        let unmet_precondition = unmet_precondition(view);
        let is_active = || view.is_end().then(|| activity(py, view)).flatten();
        let why_not_at_rest = unmet_precondition.clone().or_else(is_active);
        let is_evaluated =
            why_not_at_rest.is_none() || (unmet_precondition.is_none() && within.is_some());
        let broken = match is_evaluated {
            true => self.judge(py, view, &class.at_rest, true)?,
            false => None,
        };
        let since = self.violated_since.unwrap_or(view.now());
        self.violated_since = broken.is_some().then_some(since);
        if !view.is_end() {
            return Ok(None);
        }
        let is_at_rest = why_not_at_rest.is_none();
        let violated_for = view.now().since(since);
        let is_early = !is_at_rest && within.is_some_and(|within| violated_for < within);
        let undecided = match &broken {
            Some((invariant, _)) if is_early => Some(format!(
                "have no verdict: `{invariant}` has been violated for less than \
                 `progress_within`, so raise `duration`"
            )),
            _ => (why_not_at_rest.filter(|_| !is_evaluated)).map(|why| {
                format!("were not evaluated, because the run did not end at rest; {why}")
            }),
        };
        class.ledger.note_not_quiescent(py, undecided.as_deref())?;
        self.says = if is_at_rest { AT_REST } else { IN_TIME };
        Ok(broken.filter(|_| !is_early))
    }

    /// Returns the `World` of a simulation, which has a time and a timeline. If `is_durable_only`
    /// is set, a peer that is down has only the attributes that survive a crash, as in the model
    /// checker.
    fn world<'py>(
        &mut self,
        py: Python<'py>,
        view: &Simulated<'_>,
        is_durable_only: bool,
    ) -> PyResult<(Bound<'py, PyAny>, Vec<PeerCopy<'py>>)> {
        let mut copies = Vec::new();
        let mut timeline = Vec::new();
        for (peer, class_peer) in view.peers() {
            let mut events = Vec::new();
            for (time, emitted) in view.host(peer).map_or(&[][..], Heard::events) {
                let emission = self.emission(py, *time, peer.0, emitted)?;
                events.push(emission.getattr(intern!(py, "event"))?);
                timeline.push((emitted.order, emission));
            }
            let object = match class_peer.object().map(|object| object.bind(py)) {
                Some(object) if is_durable_only && !view.alive(peer) => {
                    Some(durable_state(view.config(), peer.0, object)?)
                }
                object => object.cloned(),
            };
            let copied = object
                .as_ref()
                .and_then(|it| copy(view.config(), peer.0, it).ok());
            let (copy, state) = copied.unzip();
            // An object that holds a lock or a file has no copy.
            let object = copy.or(object).map(Bound::unbind);
            let seen = seen(py, peer.0, object, view.alive(peer), events.clone())?;
            copies.push(PeerCopy {
                seen,
                state,
                events,
            });
        }
        timeline.sort_by_key(|(order, _)| *order);
        let timeline = PyTuple::new(py, timeline.into_iter().map(|(_, emission)| emission))?;
        let world = world(py, copies.iter().map(|it| it.seen.clone()).collect())?;
        world.setattr(intern!(py, "_timed"), (view.now().as_secs_f64(), timeline))?;
        world.setattr(intern!(py, "_asks"), view.config().ledger.outcome())?;
        Ok((world, copies))
    }

    fn emission<'py>(
        &mut self,
        py: Python<'py>,
        time: Time,
        peer: u32,
        emitted: &ClassEvent,
    ) -> PyResult<Bound<'py, PyAny>> {
        static EMISSION: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        let place = emitted.order as usize;
        if let Some(Some(known)) = self.emissions.get(place) {
            return Ok(known.bind(py).clone());
        }
        let parts = (time.as_secs_f64(), Peer(peer), emitted.to_python(py)?);
        let emission = EMISSION
            .import(py, "peerglass.protocol", "Emission")?
            .call1(parts)?;
        // An invariant may mutate a field (`event.items.sort()`), so only immutable events are
        // cached.
        if emitted.fields.iter().all(|(_, value)| value.is_immutable()) {
            let len = self.emissions.len().max(place + 1);
            self.emissions.resize_with(len, || None);
            self.emissions[place] = Some(emission.clone().unbind());
        }
        Ok(emission)
    }
}

/// A `SeenPeer`, and the values from which it was made.
struct PeerCopy<'py> {
    seen: Bound<'py, PyAny>,
    state: Option<Data>,
    events: Vec<Bound<'py, PyAny>>,
}

impl PeerCopy<'_> {
    /// Returns whether the `SeenPeer` still has those values.
    fn is_intact(&self) -> PyResult<bool> {
        if let Some(state) = &self.state
            && state_of(&self.seen.getattr("state")?)? != *state
        {
            return Ok(false);
        }
        let events = PyList::new(self.seen.py(), &self.events)?;
        self.seen.getattr("events")?.eq(events)
    }
}

/// Copies a peer's object for invariants, whose mutations (`log.sort()`) must not affect the run.
/// Also returns its attributes.
fn copy<'py>(
    class: &Class,
    peer: u32,
    object: &Bound<'py, PyAny>,
) -> PyResult<(Bound<'py, PyAny>, Data)> {
    let state = state_of(object)?;
    Ok((class.object(object.py(), peer, Some(&state))?, state))
}

/// Returns the attributes of a peer's object, if they can be copied.
pub(crate) fn state_of(object: &Bound<'_, PyAny>) -> PyResult<Data> {
    Data::of_state(&object.getattr("__dict__")?, "the state")
}

/// Passes the properties that have survived a crash to their setters. The copy of a crashed peer
/// has them in its `__dict__`, where no getter looks.
fn assign_properties(object: &Bound<'_, PyAny>) -> PyResult<()> {
    let Ok(attributes) = object.getattr("__dict__") else {
        return Ok(());
    };
    for name in attributes.call_method0("copy")?.try_iter()? {
        let name = name?.str()?;
        let member = object.get_type().getattr_opt(&name)?;
        if member.is_some_and(|it| it.hasattr("__set__").unwrap_or(false))
            && !object.hasattr(&name)?
        {
            object.setattr(&name, attributes.get_item(&name)?)?;
        }
    }
    Ok(())
}

/// Builds the `SeenPeer` through which Python invariants inspect a peer.
pub(crate) fn seen<'py>(
    py: Python<'py>,
    peer: u32,
    state: Option<Py<PyAny>>,
    up: bool,
    emitted: Vec<Bound<'py, PyAny>>,
) -> PyResult<Bound<'py, PyAny>> {
    static SEEN: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    if let Some(state) = state.as_ref().filter(|_| !up) {
        assign_properties(state.bind(py))?;
    }
    SEEN.import(py, "peerglass.protocol", "SeenPeer")?.call1((
        Peer(peer),
        state,
        up,
        PyList::new(py, emitted)?,
    ))
}

/// Returns the `World` of these peers, without times.
pub(crate) fn world<'py>(
    py: Python<'py>,
    peers: Vec<Bound<'py, PyAny>>,
) -> PyResult<Bound<'py, PyAny>> {
    static WORLD: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    WORLD
        .import(py, "peerglass.protocol", "World")?
        .call1((PyTuple::new(py, peers)?,))
}

/// Evaluates the invariants, and returns the first violation. One that reads times from a world
/// without them has no verdict, even if it catches the error: `untimed` gets its name.
pub(crate) fn judge(
    invariants: &[Py<PyAny>],
    world: &Bound<'_, PyAny>,
    untimed: &mut dyn FnMut(&str),
) -> PyResult<Broken> {
    let py = world.py();
    let lacked = intern!(world.py(), "_has_lacked_times");
    for invariant in invariants {
        let name = || invariant.bind(py).getattr("__name__")?.extract::<String>();
        crate::work::count_invariant();
        let answer = invariant.bind(py).call1((world,));
        if world.getattr(lacked)?.is_truthy()? {
            world.setattr(lacked, false)?;
            untimed(&name()?);
        } else if let Some(says) = violation_message(py, answer, &name)? {
            return Ok(Some((name()?, says)));
        }
    }
    Ok(None)
}

/// Returns the violation's message, if `answer`, the result of an invariant, reports one.
fn violation_message(
    py: Python<'_>,
    answer: PyResult<Bound<'_, PyAny>>,
    name: &dyn Fn() -> PyResult<String>,
) -> PyResult<Option<String>> {
    match answer {
        Ok(answer) if answer.is_none() => Ok(None),
        Ok(answer) if let Ok((holds, why)) = answer.extract::<(bool, String)>() => {
            Ok((!holds).then_some(why))
        }
        // `return` in place of `assert` means the same, also with NumPy's booleans.
        Ok(answer) => match answer.extract::<bool>() {
            Ok(holds) => Ok((!holds).then(|| "it returned False".to_owned())),
            // Not an error, for compatibility: invariants with such results pass.
            Err(_) => {
                let name = name()?;
                let kind = answer.get_type().name()?;
                let why = "which counts as holding: use `assert`, or return True or False";
                warn(&format!(
                    "the invariant `{name}` returned a `{kind}`, {why}"
                ))
                .map(|()| None)
            }
        },
        Err(error) if error.is_instance_of::<pyo3::exceptions::PyAssertionError>(py) => {
            let says = error.value(py).str()?.extract::<String>()?;
            Ok(Some(match says.is_empty() {
                true => BARE_ASSERTION.to_owned(),
                false => says,
            }))
        }
        Err(error) => {
            // Unlike `setattr`, this also works on a frozen dataclass.
            let attributes = error.value(py).getattr("__dict__");
            _ = attributes.and_then(|all| all.set_item(RAISED_BY, name()?));
            Err(error)
        }
    }
}
