//! Protocols written in Python under the checker: every order of events.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use peerglass_check::path::What;
use peerglass_check::search::Laws;
use peerglass_check::{Event, Failed, Limits, Moment, Outcome, Surprise, System, View, check};
use peerglass_core::Rng;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyString};

use crate::class::Class;
use crate::context::{Context, Deed, Dice};
use crate::data::Data;
use crate::error::PeerglassError;
use crate::laws::{judge, seen};
use crate::peer::Peer;
use crate::protocol::Told;

/// Peers of a class, each with the numbers of what it is asked for.
pub(crate) struct Students {
    pub(crate) class: Arc<Class>,
    pub(crate) asks: Vec<Vec<usize>>,
    /// Peers as laws see them, by where their state and what they told lie: the same for many states
    /// of the whole.
    shown: RefCell<HashMap<(u32, usize, usize), Py<PyAny>>>,
    /// Whether the clock is a part of the state: that makes many more of them.
    reads_clock: bool,
    /// Whether a handler has looked at it.
    has_read_clock: Cell<bool>,
    /// Whether a handler threw dice, of which not every throw could be tried.
    has_thrown: Cell<bool>,
}

/// What a peer told, as a value that can be compared.
type Said = (String, Vec<(String, Data)>);

impl Students {
    /// One way for it to go: the choices are those of `plan`, and then the first each time.
    fn try_once(
        &self,
        peer: usize,
        state: Option<&Data>,
        now: Duration,
        event: &Event<'_, Self>,
        plan: Vec<usize>,
    ) -> PyResult<(Outcome<Self>, Vec<usize>)> {
        Python::attach(|py| {
            let object = self.class.object(py, state)?;
            let dice = Dice::Tried {
                plan,
                among: Vec::new(),
                rest: Rng::new(throw(peer, state, event)),
                has_thrown: false,
            };
            let context = Bound::new(py, Context::new(peer as u32, now, dice))?;
            let cx = &context;
            let raised = |why: PyErr| -> PyErr {
                let note = format!("raised in {} of p{peer}", told(event));
                // An exception that takes no notes is raised all the same.
                let _ = why.value(py).call_method1("add_note", (note,));
                why
            };
            match event {
                Event::Start => {
                    object.call_method1("start", (cx,)).map_err(raised)?;
                    // What survived a crash is put back over what `start` made anew.
                    if let Some(state) = state {
                        object
                            .getattr("__dict__")?
                            .call_method1("update", (state.to_python(py)?,))?;
                        object.call_method1("restart", (cx,)).map_err(raised)?;
                    }
                }
                Event::Message { from, message } => {
                    let from = Peer(*from as u32);
                    let arguments = (from, message.to_python(py)?, cx);
                    object
                        .call_method1("on_message", arguments)
                        .map_err(raised)?;
                }
                Event::Timer(timer) => {
                    let arguments = (timer.to_python(py)?, cx);
                    object.call_method1("on_timer", arguments).map_err(raised)?;
                }
                Event::Ask(number) => {
                    let ask = self.class.asks[self.asks[peer][*number]].bind(py);
                    let is_fixed = Data::of(ask, "").is_ok_and(|ask| ask.is_fixed());
                    // What a handler does to it must not reach the next.
                    let ask = match is_fixed {
                        true => ask.clone(),
                        false => py.import("copy")?.call_method1("deepcopy", (ask,))?,
                    };
                    object
                        .call_method1("on_command", (ask, cx))
                        .map_err(raised)?;
                }
            }
            let state = state_of(&object, peer)?;
            let mut context = context.borrow_mut();
            context.is_over = true;
            self.has_read_clock
                .set(self.has_read_clock.get() || context.has_read_clock);
            let mut outcome = Outcome {
                state,
                sent: Vec::new(),
                timers: Vec::new(),
                told: Vec::new(),
            };
            for deed in std::mem::take(&mut context.deeds) {
                match deed {
                    Deed::Send(to, data, _) if (to as usize) < self.asks.len() => {
                        outcome.sent.push((to as usize, data));
                    }
                    Deed::Send(to, ..) => {
                        let last = self.asks.len() - 1;
                        return Err(raised(PeerglassError::new_err(format!(
                            "cannot send to p{to}: the peers are p0 to p{last}"
                        ))));
                    }
                    Deed::Wake(delay, timer) => {
                        let timer = Data::of(timer.bind(py), "a timer")?;
                        outcome.timers.push((delay, timer));
                    }
                    Deed::Tell(name, fields) => outcome.told.push((name, fields)),
                }
            }
            let among = match &mut context.dice {
                Dice::Tried {
                    among, has_thrown, ..
                } => {
                    self.has_thrown.set(self.has_thrown.get() || *has_thrown);
                    std::mem::take(among)
                }
                Dice::Thrown(_) => Vec::new(),
            };
            Ok((outcome, among))
        })
    }
}

/// The state of a peer: its attributes.
fn state_of(object: &Bound<'_, PyAny>, peer: usize) -> PyResult<Data> {
    let attributes = object.getattr("__dict__")?;
    let what = format!("the state of p{peer}");
    Data::of_state(&attributes, &what).map_err(|why| {
        // Which of them it is helps more.
        let mut each = attributes.cast::<PyDict>().into_iter().flatten();
        let named = each.find_map(|(name, value)| {
            Data::of_state(&value, &format!("`{name}` of p{peer}")).err()
        });
        named.unwrap_or(why)
    })
}

/// A number for the dice of a handler call: another one for each state and event, and the same for the
/// same.
fn throw(peer: usize, state: Option<&Data>, event: &Event<'_, Students>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (peer, state).hash(&mut hasher);
    match event {
        Event::Start => {}
        Event::Message { from, message } => (from, message).hash(&mut hasher),
        Event::Timer(timer) => timer.hash(&mut hasher),
        Event::Ask(number) => number.hash(&mut hasher),
    }
    hasher.finish()
}

/// A handler, and what it was given.
fn told(event: &Event<'_, Students>) -> String {
    let shown = |data: &Data| {
        let shown = Python::attach(|py| data.to_python(py)?.repr().map(|text| text.to_string()));
        shown.unwrap_or_default()
    };
    match event {
        Event::Start => "start".to_owned(),
        Event::Message { from, message } => format!("on_message(p{from}, {}, cx)", shown(message)),
        Event::Timer(timer) => format!("on_timer({}, cx)", shown(timer)),
        Event::Ask(number) => format!("on_command, question {},", number + 1),
    }
}

impl System for Students {
    type State = Data;
    type Message = Data;
    type Timer = Data;
    type Told = Said;
    type Error = PyErr;

    fn peers(&self) -> usize {
        self.asks.len()
    }

    fn asks(&self, peer: usize) -> usize {
        self.asks[peer].len()
    }

    fn reads_clock(&self) -> bool {
        self.reads_clock
    }

    fn handle(
        &self,
        peer: usize,
        state: Option<&Data>,
        now: Duration,
        event: Event<'_, Self>,
    ) -> PyResult<Vec<Outcome<Self>>> {
        let (mut outcomes, mut plan) = (Vec::new(), Vec::new());
        loop {
            let (outcome, among) = self.try_once(peer, state, now, &event, plan.clone())?;
            outcomes.push(outcome);
            // The next choices, as an odometer counts: the last that has another goes on.
            plan.resize(among.len(), 0);
            let Some(last) = (0..among.len()).rev().find(|at| plan[*at] + 1 < among[*at]) else {
                return Ok(outcomes);
            };
            plan[last] += 1;
            plan.truncate(last + 1);
        }
    }

    fn survivor(&self, _: usize, state: &Data) -> PyResult<Option<Data>> {
        let Data::Map(attributes) = state else {
            return Ok(None);
        };
        let survives = |(name, _): &&(Data, Data)| match name {
            Data::Text(name) => self.class.survives.contains(name),
            _ => false,
        };
        Ok(Some(Data::Map(
            attributes.iter().filter(survives).cloned().collect(),
        )))
    }
}

/// Searches every order of events. Gives what was found as a dict, or the exception that ended the
/// search as `raised`, with the path that led to it. A run that breaks a law is recorded in `folder`.
#[pyfunction]
#[pyo3(signature = (class, peers, asks, survives, laws, at_rest, surprises, kinds, states, folder))]
#[allow(
    clippy::too_many_arguments,
    reason = "the package gives them all, once"
)]
pub(crate) fn search<'py>(
    py: Python<'py>,
    class: Py<PyAny>,
    peers: usize,
    asks: Vec<(usize, Py<PyAny>)>,
    survives: Vec<String>,
    laws: Vec<Py<PyAny>>,
    at_rest: Vec<Py<PyAny>>,
    surprises: u32,
    kinds: Vec<String>,
    states: usize,
    folder: PathBuf,
) -> PyResult<Bound<'py, PyDict>> {
    let mut of = vec![Vec::new(); peers];
    for (number, (peer, _)) in asks.iter().enumerate() {
        let Some(own) = of.get_mut(*peer) else {
            return Err(PeerglassError::new_err(format!(
                "p{peer} is asked for something, but there are only {peers} peers"
            )));
        };
        own.push(number);
    }
    let asks = asks.into_iter().map(|(_, command)| command).collect();
    let mut system = Students {
        class: Class::new(class, asks, survives, Vec::new())?,
        asks: of,
        shown: RefCell::default(),
        reads_clock: false,
        has_read_clock: Cell::new(false),
        has_thrown: Cell::new(false),
    };
    let mut limits = Limits {
        surprises,
        states,
        ..Limits::default()
    };
    limits
        .kinds
        .retain(|kind| kinds.iter().any(|name| name == kind.name()));
    let (report, has_rested) = loop {
        let hold = |laws: &[Py<PyAny>], views: &[View<'_, Students>]| {
            if laws.is_empty() {
                return Ok(None);
            }
            Python::attach(|py| {
                let broken = judge(py, laws, system.views(py, views)?)?;
                Ok(broken.map(|(law, says)| format!("the law `{law}` is broken: {says}")))
            })
        };
        let mut has_rested = false;
        let report = check(
            &system,
            &limits,
            Laws {
                always: &mut |views| hold(&laws, views),
                at_rest: &mut |views| {
                    has_rested = true;
                    hold(&at_rest, views)
                },
            },
            &mut |_| Python::attach(|py| py.check_signals().map(|()| true)),
        );
        let report = match report {
            Ok(report) => report,
            Err(Failed { why, path }) => {
                let found = PyDict::new(py);
                found.set_item("raised", why.into_value(py))?;
                found.set_item("path", system.path(py, &path)?)?;
                return Ok(found);
            }
        };
        if system.reads_clock || !system.has_read_clock.get() {
            break (report, has_rested);
        }
        // What was found holds only where time stands still.
        system.reads_clock = true;
        system.shown.take();
    };
    let found = PyDict::new(py);
    found.set_item("states", report.states)?;
    found.set_item("steps", report.steps)?;
    found.set_item("calls", report.calls)?;
    found.set_item("covered", report.covered)?;
    found.set_item("complete", report.is_complete)?;
    found.set_item("capped", report.is_capped)?;
    found.set_item("thrown", system.has_thrown.get())?;
    found.set_item("rested", has_rested)?;
    if let Some(broken) = report.broken {
        crate::found::record(&system, &broken.path, &folder)?;
        found.set_item("says", broken.says)?;
        found.set_item("surprises", broken.surprises)?;
        found.set_item("path", system.path(py, &broken.path)?)?;
    }
    Ok(found)
}

impl Students {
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
            if let Some(known) = self.shown.borrow().get(&place) {
                return Ok(known.bind(py).clone());
            }
            let state = view
                .state
                .map(|state| self.class.object(py, Some(state)))
                .transpose()?;
            let told = view
                .told
                .iter()
                .map(|(name, fields)| Told::of(name, fields.clone()).to_python(py));
            let told = told.collect::<PyResult<_>>()?;
            let shown = seen(py, peer, state.map(Bound::unbind), view.up, told)?;
            self.shown
                .borrow_mut()
                .insert(place, shown.clone().unbind());
            Ok(shown)
        };
        (0..).zip(views).map(view).collect()
    }

    /// A run, for the package to write down.
    fn path<'py>(
        &self,
        py: Python<'py>,
        path: &[Moment<Self>],
    ) -> PyResult<Vec<Bound<'py, PyDict>>> {
        path.iter().map(|moment| self.moment(py, moment)).collect()
    }

    fn moment<'py>(&self, py: Python<'py>, moment: &Moment<Self>) -> PyResult<Bound<'py, PyDict>> {
        let dict = PyDict::new(py);
        dict.set_item("peer", moment.peer)?;
        let (what, from, value) = match &moment.what {
            What::Start => ("start", None, py.None()),
            What::Crash => ("crash", None, py.None()),
            What::Message { from, message } => {
                ("message", Some(*from), message.to_python(py)?.unbind())
            }
            What::Timer(timer) => ("timer", None, timer.to_python(py)?.unbind()),
            What::Ask(number) => {
                let ask = &self.class.asks[self.asks[moment.peer][*number]];
                ("ask", None, ask.clone_ref(py))
            }
        };
        dict.set_item("what", what)?;
        dict.set_item("from", from)?;
        dict.set_item("value", value)?;
        dict.set_item("surprise", moment.surprise.map(Surprise::name))?;
        let sent = moment
            .sent
            .iter()
            .map(|(to, message)| Ok((*to, message.to_python(py)?)));
        dict.set_item("sent", sent.collect::<PyResult<Vec<_>>>()?)?;
        let told = moment
            .told
            .iter()
            .map(|(name, fields)| Told::of(name, fields.clone()).to_python(py));
        dict.set_item("told", told.collect::<PyResult<Vec<_>>>()?)?;
        dict.set_item(
            "changed",
            changed(py, moment.before.as_ref(), moment.after.as_ref())?,
        )?;
        Ok(dict)
    }
}

/// An attribute that differs: its name, its value before, its value after.
type Changed<'py> = (Bound<'py, PyAny>, Bound<'py, PyAny>, Bound<'py, PyAny>);

/// The attributes that differ.
fn changed<'py>(
    py: Python<'py>,
    before: Option<&Data>,
    after: Option<&Data>,
) -> PyResult<Vec<Changed<'py>>> {
    let (Some(Data::Map(before)), Some(Data::Map(after))) = (before, after) else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    for (name, value) in after {
        let old = before.iter().find(|(known, _)| known == name);
        if old.is_none_or(|(_, old)| old != value) {
            let old = old.map_or(Ok(PyString::new(py, "–").into_any()), |(_, old)| {
                old.to_python(py)
            });
            found.push((name.to_python(py)?, old?, value.to_python(py)?));
        }
    }
    Ok(found)
}
