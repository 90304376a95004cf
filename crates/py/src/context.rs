//! [`Context`]: a Python handler's access to its environment, and the effects that it requests.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use peerglass_core::describe::Step;
use peerglass_core::{Key, Rng, Value};
use pyo3::exceptions::PyTypeError;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyDict, PyFrozenSet, PyInt, PyList, PyRange, PySet, PyString, PyTuple};

use crate::class::Class;
use crate::data::{Data, intern_name};
use crate::error::PeerglassError;
use crate::peer::Peer;
use crate::text::as_value;

/// An effect that a handler requests.
pub(crate) enum Effect {
    /// The receiver, the message as data and as a Python value, and its minimum size on the
    /// network.
    Send(u32, Data, Py<PyAny>, u32),
    /// A timer to set: its delay and its value.
    Wake(Duration, Py<PyAny>),
    Emit(String, Vec<(String, Data)>),
    /// The number of an ask, and its result.
    Done(u32, Data),
    /// The number of an operation, or 0 for none, and its step.
    Step(u32, Step),
}

/// The source of a handler's random choices.
pub(crate) enum Randomness {
    /// The run's RNG.
    Sampled(Rng),
    /// An exhaustive search: the choices to make, and the number of options of each choice so far.
    Enumerated {
        plan: Vec<usize>,
        option_counts: Vec<usize>,
        /// The RNG for the choices that have too many options to enumerate.
        rest: Rng,
        /// Whether a choice was sampled instead of enumerated.
        has_sampled: bool,
    },
}

/// The maximum number of options that a search enumerates. Larger choices are sampled.
const MAX_ENUMERATED: usize = 8;

/// A handler's access to time, randomness and effects. It is valid until the handler returns.
#[pyclass(module = "peerglass")]
pub(crate) struct Context {
    class: Arc<Class>,
    me: u32,
    now: Duration,
    /// The number of the ask that the handler was called for.
    pub(crate) ask: Option<u32>,
    /// Whether steps are recorded.
    pub(crate) is_watched: bool,
    pub(crate) has_read_clock: bool,
    /// Whether a reading that is only logged leaves `has_read_clock` unset.
    pub(crate) ignores_logging: bool,
    pub(crate) has_logged_clock: bool,
    /// Whether the handler has returned. Further effects are rejected.
    pub(crate) is_over: bool,
    pub(crate) effects: Vec<Effect>,
    pub(crate) randomness: Randomness,
}

impl Context {
    /// Begins a handler call.
    pub(crate) fn new(class: &Arc<Class>, me: u32, now: Duration, randomness: Randomness) -> Self {
        crate::work::count_handler();
        Self {
            class: Arc::clone(class),
            me,
            now,
            ask: None,
            is_watched: false,
            has_read_clock: false,
            ignores_logging: false,
            has_logged_clock: false,
            is_over: false,
            effects: Vec::new(),
            randomness,
        }
    }

    fn index(&mut self, count: usize) -> usize {
        match &mut self.randomness {
            Randomness::Sampled(rng) => rng.index(count),
            Randomness::Enumerated {
                plan,
                option_counts,
                rest,
                has_sampled,
            } => {
                if count > MAX_ENUMERATED {
                    *has_sampled = true;
                    return rest.index(count);
                }
                let choice = plan.get(option_counts.len()).copied().unwrap_or(0);
                option_counts.push(count);
                // An impure handler may have fewer options than when the plan was made.
                choice.min(count.saturating_sub(1))
            }
        }
    }
}

impl Context {
    /// Queues an effect.
    fn push_effect(&mut self, effect: Effect) -> PyResult<()> {
        self.check_current()?;
        self.effects.push(effect);
        Ok(())
    }

    fn check_current(&self) -> PyResult<()> {
        if self.is_over {
            return Err(PeerglassError::new_err(
                "this `cx` has expired: use the current handler's, and do not store it",
            ));
        }
        Ok(())
    }
}

#[pymethods]
impl Context {
    /// The local peer.
    #[getter]
    fn me(&self) -> Peer {
        Peer(self.me)
    }

    /// All peers in the order of their numbers, including the local one and those that are down.
    #[getter]
    fn peers<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        let peers = self.class.ledger.peers(py)?;
        if peers.is_empty() {
            return Err(PeerglassError::new_err(
                "`cx.peers` is unknown on a node without a group: pass group=[…] to pg.Node",
            ));
        }
        Ok(peers)
    }

    /// The peers to which the scenario's `graph` has an edge from the local one.
    #[getter]
    fn neighbours<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        let neighbours = self.class.neighbours(self.me).ok_or_else(|| {
            PeerglassError::new_err(
                "`cx.neighbours` needs a graph: pass graph=… to the Scenario, or use cx.peers",
            )
        })?;
        PyTuple::new(py, neighbours.iter().copied().map(Peer))
    }

    /// Returns the 256-bit key of a simulated peer, which is where pictures place it.
    fn key<'py>(&self, peer: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        // The pictures are replays, whose ring layout places peers by key.
        let known = self
            .class
            .ledger
            .keys()
            .get(peer.extract::<usize>()?)
            .copied();
        let key = known.flatten().ok_or_else(|| {
            PeerglassError::new_err(format!(
                "{peer} has no key: only a peer that has started in a simulation has one"
            ))
        })?;
        key_to_python(peer.py(), key)
    }

    /// In `on_command`, the number of the ask, from 1. Keep it for `done`.
    #[getter(ask)]
    fn ask_number(&self) -> PyResult<u32> {
        self.ask.ok_or_else(|| {
            PeerglassError::new_err(
                "`cx.ask` exists only in on_command: store it there, as in self.ask = cx.ask",
            )
        })
    }

    /// The peer's clock, in seconds.
    #[getter]
    fn now(&mut self, py: Python<'_>) -> PyResult<f64> {
        static IS_LOGGED: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        let is_logged = || IS_LOGGED.import(py, "peerglass._search.logs", "is_logged");
        if self.ignores_logging && is_logged()?.call0()?.is_truthy()? {
            return Ok(self._logged_now());
        }
        self.has_read_clock = true;
        (self.class.ledger.has_stale_reading).fetch_or(self.is_over, Relaxed);
        Ok(self.now.as_secs_f64())
    }

    /// The clock for code that only logs it. A graded solution's own process decides that.
    #[getter]
    fn _logged_now(&mut self) -> f64 {
        self.has_logged_clock = true;
        self.has_read_clock |= !self.ignores_logging;
        self.now.as_secs_f64()
    }

    /// Sends a message: an instance of a `@message` class, or any plain value.
    #[pyo3(signature = (to, message, *, size = 0))]
    fn send(
        &mut self,
        to: &Bound<'_, PyAny>,
        message: &Bound<'_, PyAny>,
        size: u32,
    ) -> PyResult<()> {
        let to = match to.cast::<Peer>() {
            Ok(peer) => peer.get().0,
            Err(_) => to.extract().map_err(|_| {
                PyTypeError::new_err(format!("{to} is not a peer: call send(peer, message)"))
            })?,
        };
        let me = self.me;
        let neighbours = self.class.neighbours(self.me);
        if to != me && neighbours.is_some_and(|it| it.binary_search(&to).is_err()) {
            return Err(PeerglassError::new_err(format!(
                "`graph` has no edge from p{me} to p{to}: send to one of cx.neighbours"
            )));
        }
        let data = Data::of(message, "the message")?;
        let size = if self.class.is_real() { 0 } else { size };
        self.push_effect(Effect::Send(to, data, message.clone().unbind(), size))
    }

    /// Schedules `on_timer(timer)` after a delay: `"250 ms"`, or a number of seconds.
    #[pyo3(signature = (delay, timer = None))]
    fn wake_in(&mut self, delay: &Bound<'_, PyAny>, timer: Option<Py<PyAny>>) -> PyResult<()> {
        let timer = timer.unwrap_or_else(|| delay.py().None());
        self.push_effect(Effect::Wake(duration(delay)?, timer))
    }

    /// Emits an event to the application, invariants and records: `emit("answered", n=3)`.
    #[pyo3(signature = (name, /, **fields))]
    fn emit(&mut self, name: String, fields: Option<&Bound<'_, PyDict>>) -> PyResult<()> {
        let mut told = Vec::new();
        for (key, value) in fields.into_iter().flatten() {
            told.push((key.extract()?, Data::of(&value, "the emitted event")?));
        }
        self.push_effect(Effect::Emit(name, told))
    }

    /// Ends an ask with a result. `ask` is the value that `cx.ask` had in `on_command`.
    #[pyo3(signature = (ask, result = None))]
    fn done(&mut self, ask: &Bound<'_, PyAny>, result: Option<Bound<'_, PyAny>>) -> PyResult<()> {
        let number = ask.extract::<u32>().ok();
        let is_ask =
            |number: &u32| ask.is_exact_instance_of::<PyInt>() && self.class.is_ask(*number);
        let Some(number) = number.filter(is_ask) else {
            return Err(PeerglassError::new_err(format!(
                "{ask:?} is not the number of an ask: pass what `cx.ask` was in on_command"
            )));
        };
        // A search runs each handler once for many states, so it makes this check in each state
        // instead.
        if matches!(self.randomness, Randomness::Sampled(_)) && !self.class.is_issued(number) {
            return Err(not_issued(number));
        }
        let result = result.map_or(Ok(Data::None), |result| Data::of(&result, "the result"))?;
        self.push_effect(Effect::Done(number, result))
    }

    /// Records a decision for traces and replays: `step("defer", why="my request is older")`.
    #[pyo3(signature = (name, /, **fields))]
    fn step(&mut self, name: &str, fields: Option<&Bound<'_, PyDict>>) -> PyResult<()> {
        self.trace(0, name, fields)
    }

    /// Records a step of the local peer's operation with this number. An integer `key` is recorded
    /// as a key.
    #[pyo3(signature = (operation, name, /, **fields))]
    fn trace(
        &mut self,
        operation: u32,
        name: &str,
        fields: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<()> {
        if !self.is_watched {
            return self.check_current();
        }
        let mut step = Step::new(intern_name(name));
        for (field, value) in fields.into_iter().flatten() {
            let field = intern_name(field.cast::<PyString>()?.to_str()?);
            let key = (operation > 0 && field == "key").then(|| key_of(&value));
            let value = key.flatten().map_or_else(|| as_value(&value), Value::Key);
            step.fields.add(field, value);
        }
        self.push_effect(Effect::Step(operation, step))
    }

    /// Picks an option with the run's RNG. The model checker tries each.
    fn choose<'py>(&mut self, options: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let options = in_order(options)?;
        let count = options.len()?;
        if count == 0 {
            return Err(PeerglassError::new_err(
                "choose(options) needs at least one option",
            ));
        }
        options.get_item(self.index(count))
    }

    /// Draws from [0, 1) with the run's RNG. The model checker tries a low and a high value.
    fn random(&mut self) -> f64 {
        if let Randomness::Sampled(rng) = &mut self.randomness {
            return rng.unit();
        }
        let half = self.index(2) as f64;
        match &mut self.randomness {
            Randomness::Sampled(rng) => rng.unit(),
            Randomness::Enumerated {
                rest, has_sampled, ..
            } => {
                *has_sampled = true;
                f64::midpoint(half, rest.unit())
            }
        }
    }
}

/// Returns the error for `cx.done` of a scheduled ask that has not reached a peer yet.
pub(crate) fn not_issued(ask: u32) -> PyErr {
    PeerglassError::new_err(format!(
        "ask {ask} cannot end before it has reached a peer: pass what `cx.ask` was in on_command"
    ))
}

/// Returns a key as an integer.
pub(crate) fn key_to_python(py: Python<'_>, key: Key) -> PyResult<Bound<'_, PyAny>> {
    let arguments = (PyBytes::new(py, &key.to_bytes()), intern!(py, "big"));
    (py.get_type::<PyInt>()).call_method1(intern!(py, "from_bytes"), arguments)
}

/// Converts a Python integer to a key; `None` unless it fits in 256 unsigned bits.
pub(crate) fn key_of(value: &Bound<'_, PyAny>) -> Option<Key> {
    let bytes = value.call_method1("to_bytes", (32, "big")).ok()?;
    let bytes = bytes.cast::<PyBytes>().ok()?.as_bytes().try_into().ok()?;
    Some(Key::from_bytes(bytes))
}

/// Returns the options of a choice as a sequence, without copying one that is given. A set is
/// sorted, because its own order differs between processes.
fn in_order<'py>(options: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
    if options.is_exact_instance_of::<PyTuple>()
        || options.is_exact_instance_of::<PyList>()
        || options.is_exact_instance_of::<PyRange>()
    {
        return Ok(options.clone());
    }
    let py = options.py();
    let values = options.try_iter()?;
    if !options.is_instance_of::<PySet>() && !options.is_instance_of::<PyFrozenSet>() {
        return py.get_type::<PyList>().call1((values,));
    }
    let mut keyed = Vec::new();
    for value in values {
        let value = value?;
        keyed.push((Data::of_state(&value, "the set given to `choose`")?, value));
    }
    keyed.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(PyList::new(py, keyed.into_iter().map(|(_, value)| value))?.into_any())
}

/// Parses a duration: a string with a unit, a number of seconds or a `timedelta`.
fn duration(delay: &Bound<'_, PyAny>) -> PyResult<Duration> {
    let seconds = if let Ok(text) = delay.cast::<PyString>() {
        let span = text.to_str()?.parse::<peerglass_lab::units::Span>();
        span.map(|span| span.0).ok()
    } else if let Ok(number) = delay.extract::<f64>() {
        let seconds = Duration::try_from_secs_f64(number).ok();
        if seconds.is_none() && number.is_finite() && number > 0.0 {
            return Err(PeerglassError::new_err(format!(
                "invalid duration `{delay}`: it is too long, so limit it, as in `min(delay, 3600)`"
            )));
        }
        seconds
    } else {
        // A `timedelta`.
        delay.extract::<Duration>().ok()
    };
    seconds.ok_or_else(|| {
        PeerglassError::new_err(format!(
            "invalid duration `{delay}`: write \"250 ms\", \"1.5 s\", or a number of seconds"
        ))
    })
}
