//! [`Class`]: a user's Python protocol with its setup, and the number by which a scenario's text
//! refers to it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use peerglass_core::show::STATE;
use peerglass_core::{Operation, Peer};
use pyo3::exceptions::PyException;
use pyo3::prelude::*;

use crate::data::{Data, intern_name};
use crate::error::PeerglassError;
use crate::ledger::Ledger;
use crate::message::MessageRegistry;

/// A `peerglass._outcome.Setup`: the arguments that Python passes for one run of a protocol.
#[derive(FromPyObject)]
pub(crate) struct Setup {
    main: PeerClass,
    others: BTreeMap<u32, PeerClass>,
    commands: Vec<Py<PyAny>>,
    invariants: Vec<Py<PyAny>>,
    at_rest: Vec<Py<PyAny>>,
    progress_within: Option<f64>,
    every_event: bool,
    shows_attributes: bool,
    shares_files: bool,
    graph: Option<Vec<Vec<u32>>>,
    /// The sender, the receiver and the latency in nanoseconds of each edge with its own latency.
    latencies: Vec<(u32, u32, u64)>,
    /// A `peerglass._outcome.Outcome`, for the ledger.
    outcome: Option<Py<PyAny>>,
}

/// A class that peers run, and its attributes that survive a crash.
#[derive(FromPyObject)]
struct PeerClass(Py<PyAny>, Vec<String>);

impl PeerClass {
    fn name(&self) -> &'static str {
        Python::attach(|py| {
            let name = self.0.bind(py).getattr("__name__");
            let name = name.and_then(|name| name.extract::<String>());
            name.map_or("python", |name| intern_name(&name))
        })
    }
}

/// A user's protocol, and its setup for one run or one node.
pub(crate) struct Class {
    /// The class of every peer that is not in `others`.
    main: PeerClass,
    /// The peers that run another class.
    others: BTreeMap<u32, PeerClass>,
    /// The commands of the scheduled asks, by index.
    pub(crate) asks: Vec<Py<PyAny>>,
    /// The commands that were added while a simulation ran, by index. The indices have gaps,
    /// because file-sharing requests use the same counter.
    added: Mutex<BTreeMap<usize, Py<PyAny>>>,
    /// The invariants that must hold in every state.
    pub(crate) invariants: Vec<Py<PyAny>>,
    /// The invariants that must hold once the run is at rest (quiescent).
    pub(crate) at_rest: Vec<Py<PyAny>>,
    /// The maximum time that `at_rest` may stay violated in a run that never comes to rest.
    pub(crate) progress_within: Option<Duration>,
    /// Whether a simulation checks `invariants` after every event.
    pub(crate) every_event: bool,
    /// Whether a class without `@shows` shows its attributes. On a node they may hold secrets.
    pub(crate) shows_attributes: bool,
    /// Whether it is a `peerglass.Kademlia`, whose peers accept file-sharing commands.
    pub(crate) shares_files: bool,
    /// The sorted neighbours of each peer, if they may send to no others.
    pub(crate) graph: Option<Vec<Vec<u32>>>,
    /// The edges of the graph that have latencies of their own.
    pub(crate) latencies: BTreeMap<(Peer, Peer), Duration>,
    pub(crate) ledger: Ledger,
    /// The message classes, by name.
    pub(crate) messages: MessageRegistry,
    /// The first exception that a handler or invariant raised. It ends the run.
    raised: Mutex<Option<Raised>>,
    /// The settings that apply only on a real node.
    real: Option<NodeSettings>,
}

/// The settings of a protocol that runs on a real node.
pub(crate) struct NodeSettings {
    /// The number of peers that keep their numbers across a restart.
    pub(crate) group: u32,
    /// The callback for an exception in a handler.
    pub(crate) on_exception: Box<dyn Fn() + Send + Sync>,
}

/// An exception, and where it was raised.
pub(crate) struct Raised {
    error: PyErr,
    place: String,
}

impl Raised {
    /// Returns whether the user's code is at fault, as opposed to an interrupt such as Ctrl-C.
    pub(crate) fn is_user_error(&self) -> bool {
        Python::attach(|py| self.error.is_instance_of::<PyException>(py))
    }

    /// Returns the user's exception with a note that says where it was raised, followed by `more`.
    pub(crate) fn with_note(self, more: &str) -> PyErr {
        if !self.is_user_error() {
            return self.error;
        }
        Python::attach(|py| {
            let note = format!("raised {}{more}", self.place);
            // An exception that rejects notes is still raised.
            let _ = self.error.value(py).call_method1("add_note", (note,));
            self.error
        })
    }
}

impl Class {
    pub(crate) fn new(setup: Setup) -> PyResult<Arc<Self>> {
        let peer_classes = setup.others.values().chain([&setup.main]);
        let messages = Python::attach(|py| MessageRegistry::to(&distinct(py, peer_classes)))?;
        let edge = |(from, to, nanos)| ((Peer(from), Peer(to)), Duration::from_nanos(nanos));
        Ok(Arc::new(Self {
            ledger: Ledger::new(setup.commands.len(), setup.outcome),
            others: setup.others,
            asks: setup.commands,
            invariants: setup.invariants,
            at_rest: setup.at_rest,
            progress_within: (setup.progress_within)
                .map(|seconds| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)),
            every_event: setup.every_event,
            shows_attributes: setup.shows_attributes,
            shares_files: setup.shares_files,
            graph: setup.graph,
            latencies: setup.latencies.into_iter().map(edge).collect(),
            ..Self::bare(setup.main, messages)
        }))
    }

    /// Creates the class for a real node.
    pub(crate) fn on_node(
        class: Py<PyAny>,
        survives: Vec<String>,
        real: NodeSettings,
    ) -> PyResult<Arc<Self>> {
        let messages = Python::attach(|py| MessageRegistry::to(&[class.bind(py).clone()]))?;
        let bare = Self::bare(PeerClass(class, survives), messages);
        bare.ledger.set_peers(real.group);
        Ok(Arc::new(Self {
            real: Some(real),
            ..bare
        }))
    }

    /// Returns a placeholder for a scenario that has ended. It is never called.
    pub(crate) fn none() -> Arc<Self> {
        let none = Python::attach(|py| py.None());
        Arc::new(Self::bare(
            PeerClass(none, Vec::new()),
            MessageRegistry::default(),
        ))
    }

    /// Creates a class without asks, invariants, graph or node settings.
    fn bare(main: PeerClass, messages: MessageRegistry) -> Self {
        Self {
            main,
            others: BTreeMap::new(),
            asks: Vec::new(),
            added: Mutex::default(),
            invariants: Vec::new(),
            at_rest: Vec::new(),
            progress_within: None,
            every_event: false,
            shows_attributes: false,
            shares_files: false,
            graph: None,
            latencies: BTreeMap::new(),
            ledger: Ledger::default(),
            messages,
            raised: Mutex::new(None),
            real: None,
        }
    }

    /// Returns whether there are invariants of either kind.
    pub(crate) fn has_invariants(&self) -> bool {
        !self.invariants.is_empty() || !self.at_rest.is_empty()
    }

    /// Returns the neighbours of `peer`, if the scenario has a graph.
    pub(crate) fn neighbours(&self, peer: u32) -> Option<&[u32]> {
        let neighbours = self.graph.as_ref()?.get(peer as usize);
        Some(neighbours.map_or(&[], Vec::as_slice))
    }

    /// Returns whether the protocol runs on a real node, where its messages are serialized.
    pub(crate) fn is_real(&self) -> bool {
        self.real.is_some()
    }

    /// Returns whether `peer` runs another class than the scenario's own.
    pub(crate) fn runs_another(&self, peer: u32) -> bool {
        self.others.contains_key(&peer)
    }

    /// Returns the names of the attributes of `peer` that survive a crash.
    pub(crate) fn survives(&self, peer: u32) -> &[String] {
        &self.peer_class(peer).1
    }

    /// Returns whether an attribute of `peer` that survives is kept outside its `__dict__`.
    pub(crate) fn saves_a_property(&self, peer: u32) -> bool {
        let PeerClass(class, survives) = self.peer_class(peer);
        let setter =
            |name: &String| Python::attach(|py| class.getattr(py, name)?.getattr(py, "__set__"));
        survives.iter().any(|name| setter(name).is_ok())
    }

    /// Returns whether any peer has attributes that survive a crash.
    pub(crate) fn saves(&self) -> bool {
        self.peer_classes()
            .any(|PeerClass(_, survives)| !survives.is_empty())
    }

    /// Returns each class that peers run, once.
    pub(crate) fn classes<'py>(&self, py: Python<'py>) -> Vec<Bound<'py, PyAny>> {
        distinct(py, self.peer_classes())
    }

    fn peer_classes(&self) -> impl Iterator<Item = &PeerClass> {
        [&self.main].into_iter().chain(self.others.values())
    }

    fn peer_class(&self, peer: u32) -> &PeerClass {
        self.others.get(&peer).unwrap_or(&self.main)
    }

    /// Returns the command of the simulation's ask with this index.
    pub(crate) fn command(&self, py: Python<'_>, index: usize) -> Option<Py<PyAny>> {
        let added = self.added();
        let command = self.asks.get(index).or_else(|| added.get(&index));
        command.map(|command| command.clone_ref(py))
    }

    /// Adds an ask to a simulation in progress, unless `schedule` fails.
    pub(crate) fn add_ask<E>(
        &self,
        command: Py<PyAny>,
        schedule: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let index = self.ledger.next_ask() as usize - 1;
        self.added().insert(index, command);
        schedule().inspect_err(|_| {
            self.added().remove(&index);
            self.ledger.withdraw_ask();
        })
    }

    fn added(&self) -> MutexGuard<'_, BTreeMap<usize, Py<PyAny>>> {
        self.added.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the run has an ask with this number. A node cannot know: the ask may have
    /// been made on another node, or before a restart.
    pub(crate) fn is_ask(&self, number: u32) -> bool {
        self.real.is_some() || self.ledger.is_ask(number)
    }

    /// Notes that the ask with this number has reached a handler.
    pub(crate) fn note_issued(&self, number: u32) {
        if self.real.is_none() {
            self.ledger.issued().insert(number);
        }
    }

    /// Returns whether the ask with this number may have reached a handler.
    pub(crate) fn is_issued(&self, number: u32) -> bool {
        self.real.is_some() || self.ledger.issued().contains(&number)
    }

    /// Returns the class with this number, if its scenario is still running.
    pub(crate) fn numbered(number: u64) -> Option<Arc<Self>> {
        if number == Current::NUMBER {
            return CURRENT.with_borrow(Clone::clone);
        }
        let classes = CLASSES.read().unwrap_or_else(PoisonError::into_inner);
        classes.get(&number).map(Arc::clone)
    }

    /// Returns the name of the Python class.
    pub(crate) fn name(&self) -> &'static str {
        self.main.name()
    }

    /// Returns the name of the class that `peer` runs.
    pub(crate) fn name_at(&self, peer: u32) -> &'static str {
        self.peer_class(peer).name()
    }

    /// Returns the operation under which `cx.step` calls are recorded. Its number is 0, which means
    /// no separate operation, so replays attribute the steps to the ask that caused them.
    pub(crate) fn steps(&self) -> Operation {
        let name = Some(self.name()).filter(|name| *name != STATE.protocol);
        Operation {
            protocol: name.unwrap_or("python"),
            number: 0,
        }
    }

    /// Builds a peer's object in `state`, or a new one. It shares nothing with other objects.
    pub(crate) fn object<'py>(
        &self,
        py: Python<'py>,
        peer: u32,
        state: Option<&Data>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let class = self.peer_class(peer).0.bind(py);
        let Some(state) = state else {
            return class.call0();
        };
        let object = class.call_method1("__new__", (class,))?;
        object
            .getattr("__dict__")?
            .call_method1("update", (state.to_python(py)?,))?;
        Ok(object)
    }

    /// Checks that the receiver can decode a message. Messages are serialized only between real
    /// nodes.
    pub(crate) fn check_sent(&self, message: &Data) -> PyResult<()> {
        match self.real {
            Some(_) => self.check_classes(message, "the message"),
            None => Ok(()),
        }
    }

    /// Checks that a saved value will be the same after a restart; `what` names it in errors.
    pub(crate) fn check_saved(&self, value: &Data, what: &str) -> PyResult<()> {
        if let Some(real) = &self.real
            && let Some(Data::Peer(peer)) =
                value.find(&mut |data| matches!(data, Data::Peer(peer) if *peer >= real.group))
        {
            return Err(PeerglassError::new_err(format!(
                "{what} holds p{peer}, whose number may change after a restart: give all nodes \
                 the same `group`"
            )));
        }
        self.check_classes(value, what)
    }

    /// Checks that the name of each class in `value` resolves to that class when it is decoded.
    fn check_classes(&self, value: &Data, what: &str) -> PyResult<()> {
        let unresolvable = value.find(&mut |data| match (data, &self.real) {
            (Data::Message(shape, _), Some(_)) => !self.messages.is_visible(shape),
            (Data::Message(shape, _), None) => !self.messages.learn(shape),
            _ => false,
        });
        let Some(Data::Message(shape, _)) = unresolvable else {
            return Ok(());
        };
        let why = match self.real {
            Some(_) => "define or import that class in the protocol's module, with a unique name",
            None => "another class has the same name; rename one of them",
        };
        Err(PeerglassError::new_err(format!(
            "{what} holds a `{}`, which could not be rebuilt from its name: {why}",
            shape.name
        )))
    }

    pub(crate) fn has_raised(&self) -> bool {
        self.lock().is_some()
    }

    pub(crate) fn take_raised(&self) -> Option<Raised> {
        self.lock().take()
    }

    fn lock(&self) -> MutexGuard<'_, Option<Raised>> {
        self.raised.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores an exception of the user's code unless one is stored already, and alerts a real node.
    pub(crate) fn raise(&self, error: PyErr, place: impl FnOnce() -> String) {
        self.lock().get_or_insert_with(|| Raised {
            error,
            place: place(),
        });
        if let Some(real) = &self.real {
            (real.on_exception)();
        }
    }
}

/// Returns the classes of `peer_classes`, each once.
fn distinct<'a, 'py>(
    py: Python<'py>,
    peer_classes: impl Iterator<Item = &'a PeerClass>,
) -> Vec<Bound<'py, PyAny>> {
    let mut classes: Vec<Bound<'py, PyAny>> = Vec::new();
    for PeerClass(class, _) in peer_classes {
        if !classes.iter().any(|known| known.is(class)) {
            classes.push(class.bind(py).clone());
        }
    }
    classes
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Class>>> = const { RefCell::new(None) };
}

/// A guard that gives a class [`Current::NUMBER`] on this thread. A scenario with that number can
/// be repeated later, with a new class and so with an empty ledger.
pub(crate) struct Current {
    outer: Option<Arc<Class>>,
}

impl Current {
    pub(crate) const NUMBER: u64 = 1;

    pub(crate) fn new(class: Arc<Class>) -> Self {
        let outer = CURRENT.replace(Some(class));
        Self { outer }
    }
}

impl Drop for Current {
    fn drop(&mut self) {
        drop(CURRENT.replace(self.outer.take()));
    }
}

/// The classes of running scenarios, by the number in the scenario's text.
static CLASSES: LazyLock<RwLock<BTreeMap<u64, Arc<Class>>>> = LazyLock::new(RwLock::default);

/// A guard that keeps a class registered, so that scenarios can refer to it.
pub(crate) struct Registered {
    pub(crate) number: u64,
}

impl Registered {
    pub(crate) fn new(class: Arc<Class>) -> Self {
        let mut classes = CLASSES.write().unwrap_or_else(PoisonError::into_inner);
        let number = classes
            .last_key_value()
            .map_or(Current::NUMBER, |(last, _)| *last)
            + 1;
        classes.insert(number, class);
        Self { number }
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        let mut classes = CLASSES.write().unwrap_or_else(PoisonError::into_inner);
        classes.remove(&self.number);
    }
}
