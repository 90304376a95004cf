//! Laws that are functions in Python: they look at all peers, and raise an `AssertionError` when
//! something is wrong.

use peerglass_core::Time;
use peerglass_lab::subject::Heard;
use peerglass_sim::laws::{Breach, Law, Verdict, View};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBool, PyList, PyTuple};

use crate::class::Class;
use crate::data::Data;
use crate::peer::Peer;
use crate::protocol::{Student, Told};

type Simulated<'a> = View<'a, Student, Heard<Student>>;

/// A broken law: its name, and what it says.
type Broken = Option<(String, String)>;

/// The name of all functions together, as one law of the simulator.
pub(crate) const NAME: &str = "python";
/// What that law says.
pub(crate) const SAYS: &str = "every function given as a law holds";

/// Returns the breach of the function `law`, which says what is wrong.
pub(crate) fn breach(law: &str, says: String) -> Breach {
    Breach::new(format!("`{law}` holds"), says)
}

/// The functions that a person gave as laws.
pub(crate) struct Functions {
    every_event: bool,
    /// Each event as a `peerglass.Emission`, by its place in the run. Without this cache, checking
    /// after every event would convert each event once for every later one.
    emissions: Vec<Option<Py<PyAny>>>,
}

impl Law<Student, Heard<Student>> for Functions {
    fn name(&self) -> &'static str {
        NAME
    }

    fn says(&self) -> &'static str {
        SAYS
    }

    fn looks_after_every_event(&self) -> bool {
        self.every_event
    }

    fn on_look(&mut self, view: &Simulated<'_>) -> Verdict {
        let class = view.config();
        if class.has_raised() || (class.laws.is_empty() && !view.is_end()) {
            return Ok(());
        }
        match Python::attach(|py| self.check(py, view)) {
            Ok(None) => Ok(()),
            Ok(Some((law, says))) => Err(breach(&law, says)),
            Err(error) => {
                class.raise(error, || "in a law".to_owned());
                Ok(())
            }
        }
    }
}

impl Functions {
    pub(crate) fn of(class: &Class) -> Self {
        Self {
            every_event: class.every_event,
            emissions: Vec::new(),
        }
    }

    fn check(&mut self, py: Python<'_>, view: &Simulated<'_>) -> PyResult<Broken> {
        let (class, world) = (view.config(), self.world(py, view)?);
        let broken = judge(&class.laws, &world, &mut |_| ())?;
        if broken.is_some() || !view.is_end() || class.at_rest.is_empty() {
            return Ok(broken);
        }
        let unrest = unrest(view);
        class.ledger.note_unrest(py, unrest.as_deref())?;
        match unrest {
            Some(_) => Ok(None),
            None => judge(&class.at_rest, &world, &mut |_| ()),
        }
    }

    /// Returns the `World` of a simulation, which has a time and a timeline.
    fn world<'py>(&mut self, py: Python<'py>, view: &Simulated<'_>) -> PyResult<Bound<'py, PyAny>> {
        let (mut peers, mut timeline) = (Vec::new(), Vec::new());
        for (peer, student) in view.peers() {
            let mut events = Vec::new();
            for (time, told) in view.host(peer).map_or(&[][..], Heard::events) {
                let emission = self.emission(py, *time, peer.0, told)?;
                events.push(emission.getattr(intern!(py, "event"))?);
                timeline.push((told.order, emission));
            }
            let object = student.object();
            let state = object.map(|object| copy(view.config(), peer.0, object.bind(py)));
            peers.push(seen(py, peer.0, state, view.alive(peer), events)?);
        }
        timeline.sort_by_key(|(order, _)| *order);
        let timeline = PyTuple::new(py, timeline.into_iter().map(|(_, emission)| emission))?;
        let world = world(py, peers)?;
        world.setattr(intern!(py, "_timed"), (view.now().as_secs_f64(), timeline))?;
        Ok(world)
    }

    fn emission<'py>(
        &mut self,
        py: Python<'py>,
        time: Time,
        peer: u32,
        told: &Told,
    ) -> PyResult<Bound<'py, PyAny>> {
        static EMISSION: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        let place = told.order as usize;
        if let Some(Some(known)) = self.emissions.get(place) {
            return Ok(known.bind(py).clone());
        }
        let parts = (time.as_secs_f64(), Peer(peer), told.to_python(py)?);
        let emission = EMISSION
            .import(py, "peerglass.protocol", "Emission")?
            .call1(parts)?;
        // A law may change a mutable field (`event.items.sort()`), which the next must not see.
        if told.fields.iter().all(|(_, value)| value.is_fixed()) {
            let len = self.emissions.len().max(place + 1);
            self.emissions.resize_with(len, || None);
            self.emissions[place] = Some(emission.clone().unbind());
        }
        Ok(emission)
    }
}

/// Returns why a run that is over is not at rest, if it is not.
fn unrest(view: &Simulated<'_>) -> Option<String> {
    let class = view.config();
    let missed = class.ledger.missed();
    if missed > 0 {
        return Some(format!(
            "{missed} of its asks never reached a running peer: check their times"
        ));
    }
    let longer = "raise `duration`, or let the protocol stop";
    if view.in_flight() > 0 {
        return Some(format!("a message is still in flight: {longer}"));
    }
    view.peers().find_map(|(peer, student)| {
        if !view.has_joined(peer) {
            return Some(format!("{peer} has not started yet: raise `duration`"));
        }
        let is_waiting = view.alive(peer) && student.has_timers();
        is_waiting.then(|| format!("{peer} still has a timer: {longer}"))
    })
}

/// A peer's object for laws to look at: what they do to it (`log.sort()`) must not reach the run.
/// One that cannot be copied, because it holds a lock or a file, is shown as it is.
fn copy(class: &Class, peer: u32, object: &Bound<'_, PyAny>) -> Py<PyAny> {
    let attributes = object.getattr("__dict__");
    let state = attributes.and_then(|attributes| Data::of_state(&attributes, "the state"));
    let copy = state.and_then(|state| class.object(object.py(), peer, Some(&state)));
    copy.unwrap_or_else(|_| object.clone()).unbind()
}

/// A peer as laws in Python see it.
pub(crate) fn seen<'py>(
    py: Python<'py>,
    peer: u32,
    state: Option<Py<PyAny>>,
    up: bool,
    told: Vec<Bound<'py, PyAny>>,
) -> PyResult<Bound<'py, PyAny>> {
    static SEEN: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    SEEN.import(py, "peerglass.protocol", "SeenPeer")?.call1((
        Peer(peer),
        state,
        up,
        PyList::new(py, told)?,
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

/// Evaluates each law, and returns the first that is broken. A law that asks a world without times
/// for them has no verdict, even if it catches the error: `untimed` gets its name.
pub(crate) fn judge(
    laws: &[Py<PyAny>],
    world: &Bound<'_, PyAny>,
    untimed: &mut dyn FnMut(&str),
) -> PyResult<Broken> {
    let (py, lacked) = (world.py(), intern!(world.py(), "_has_lacked_times"));
    for law in laws {
        let name = || law.bind(py).getattr("__name__")?.extract::<String>();
        let answer = law.bind(py).call1((world,));
        if world.getattr(lacked)?.is_truthy()? {
            world.setattr(lacked, false)?;
            untimed(&name()?);
        } else if let Some(says) = complaint(py, answer)? {
            return Ok(Some((name()?, says)));
        }
    }
    Ok(None)
}

/// Returns what a law that answered so says is wrong, if anything.
fn complaint(py: Python<'_>, answer: PyResult<Bound<'_, PyAny>>) -> PyResult<Option<String>> {
    match answer {
        // Who writes `return` for `assert` means the same.
        Ok(answer) => {
            let is_false = answer.cast::<PyBool>().is_ok_and(|held| !held.is_true());
            Ok(is_false.then(|| "it returned False".to_owned()))
        }
        Err(error) if error.is_instance_of::<pyo3::exceptions::PyAssertionError>(py) => {
            let says = error.value(py).str()?.extract::<String>()?;
            Ok(Some(match says.is_empty() {
                true => "an assertion failed".to_owned(),
                false => says,
            }))
        }
        Err(error) => Err(error),
    }
}
