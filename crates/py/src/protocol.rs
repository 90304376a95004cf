//! Protocols written in Python, as the simulator and real nodes run them.
//!
//! A user's class has the handlers of [`Protocol`], which this module calls. A [`Context`] collects
//! their messages, timers and events, which take effect after the handler returns, as the trait's
//! contract requires. Messages are copied in transit, so peers share no state.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use peerglass_core::{
    Cx, Describe, Fields, Operation, Peer as Handle, Protocol, Rng, Saved, Show, Value,
};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyDict, PyFrozenSet, PyList, PySet, PyString, PyTuple, PyType};

use crate::class::Class;
use crate::contacts::Contacts;
use crate::context::{Context, Effect, Randomness};
use crate::data::mirror::Mirror;
use crate::data::{Data, intern_name};
use crate::error::raise;
use crate::message::Style;
use crate::peer::Peer;
use crate::show::{self, Attributes};
use crate::text::{Label, as_value, is_immutable};

/// One peer of a Python protocol.
pub(crate) struct ClassPeer {
    object: Option<Py<PyAny>>,
    /// The values of pending timers, by number. The simulator holds only the number.
    timers: Vec<Option<Py<PyAny>>>,
    /// The indices of the vacant slots in `timers`.
    free: Vec<u32>,
    /// The saved bytes of each attribute that survives a crash, and the value that they encode.
    saved: Vec<(Vec<u8>, Mirror)>,
    attributes: Mutex<Attributes>,
    contacts: Contacts,
}

/// A message between peers.
#[derive(Clone)]
pub(crate) struct ClassMessage {
    name: &'static str,
    pub(crate) data: Arc<Data>,
    /// The sender's own value, if it is immutable and so need not be rebuilt.
    original: Option<Arc<Py<PyAny>>>,
    /// The size in bytes on a simulated network, if it exceeds the encoded size.
    pub(crate) size: u32,
}

/// A timer's number, and its value if records show it.
#[derive(Clone, Copy)]
pub(crate) struct Timer(u32, Option<Label>);

/// A command from the application.
pub(crate) enum ClassCommand {
    /// A scheduled ask: its index in the scenario, and the command as records show it.
    Scheduled(u32, Value),
    /// An unscheduled ask: its number, the command, and the command as records show it.
    Unscheduled(u32, Py<PyAny>, Value),
    /// A file-sharing command: its number, the command, and its name. It is not recorded as an ask,
    /// because replays would then attribute to it the messages of the operations that the peer
    /// traces.
    Call(u32, Py<PyAny>, &'static str),
}

/// The number of the command that gives a discovery protocol its contacts, which does not count as
/// an ask.
pub(crate) const JOIN: u32 = 0;

/// An event that a peer emitted to its application.
#[derive(Clone)]
pub(crate) struct ClassEvent {
    pub(crate) name: &'static str,
    pub(crate) fields: Vec<(&'static str, Data)>,
    /// The ask that it ends, if it comes from `cx.done`.
    pub(crate) ends: Option<u32>,
    /// Its sequence number among the events of all peers.
    pub(crate) order: u64,
}

/// A handler to call, with its arguments other than the context.
enum Input<'a> {
    Start,
    Restart,
    Message(Handle, ClassMessage),
    Timer(Py<PyAny>),
    /// The number of the ask, and its command.
    Command(u32, &'a Py<PyAny>),
    Unreachable(Handle),
}

impl Input<'_> {
    const fn handler(&self) -> &'static str {
        match self {
            Input::Start => "start",
            Input::Restart => "restart",
            Input::Message(..) => "on_message",
            Input::Timer(_) => "on_timer",
            Input::Command(..) => "on_command",
            Input::Unreachable(_) => "on_unreachable",
        }
    }
}

impl ClassPeer {
    pub(crate) fn new() -> Self {
        Self {
            object: None,
            timers: Vec::new(),
            free: Vec::new(),
            saved: Vec::new(),
            attributes: Mutex::default(),
            contacts: Contacts::default(),
        }
    }

    pub(crate) fn object(&self) -> Option<&Py<PyAny>> {
        self.object.as_ref()
    }

    /// Returns the timers that are still to fire.
    pub(crate) fn timers(&self) -> impl Iterator<Item = &Py<PyAny>> {
        self.timers.iter().flatten()
    }

    /// Calls a handler and carries out its effects.
    fn call(&mut self, input: Input<'_>, cx: &mut Cx<'_, Self>) {
        let class = Arc::clone(cx.config());
        if class.has_raised() || class.ledger.is_at_handler_limit() {
            return;
        }
        let me = cx.me().0;
        let now = cx.now();
        let handler = input.handler();
        let randomness = Randomness::Sampled(Rng::new(cx.rng().bits()));
        let called = Python::attach(|py| {
            let object = match &self.object {
                Some(object) => object.bind(py).clone(),
                None => {
                    let object = class.object(py, me, None)?;
                    class.ledger.note_object(me, &object)?;
                    if !class.is_real() {
                        class.ledger.note_key(me as usize, cx.key(cx.me()));
                    }
                    self.object = Some(object.clone().unbind());
                    object
                }
            };
            let mut context =
                Context::new(&class, me, Duration::from_nanos(now.as_nanos()), randomness);
            context.is_watched = cx.watched();
            if let Input::Command(number, _) = input {
                context.ask = Some(number);
                if number != JOIN {
                    class.ledger.note_order(py, number, Some(me))?;
                }
            }
            let context = Bound::new(py, context)?;
            invoke(&object, &input, &context)?;
            let effects = {
                let mut context = context.borrow_mut();
                context.is_over = true;
                std::mem::take(&mut context.effects)
            };
            // Drop it while attached to the interpreter, which can then release its objects.
            drop(input);
            for effect in &effects {
                match effect {
                    Effect::Send(_, message, ..) => class.check_sent(message)?,
                    Effect::Done(ask, result) => class.ledger.note_result(py, *ask, result)?,
                    _ => {}
                }
            }
            self.save(&class, &object, cx)?;
            self.contacts.record(&class, &object, cx)?;
            class.ledger.count_handler();
            Ok::<_, PyErr>(effects)
        });
        match called {
            Ok(effects) => effects
                .into_iter()
                .for_each(|effect| self.apply_effect(effect, cx)),
            Err(error) => class.raise(error, || {
                format!("in {handler} of p{me}, at {now} s on its clock")
            }),
        }
    }

    /// Saves the attributes that survive a crash, if they have changed.
    fn save(
        &mut self,
        class: &Class,
        object: &Bound<'_, PyAny>,
        cx: &mut Cx<'_, Self>,
    ) -> PyResult<()> {
        let survives = class.survives(cx.me().0);
        self.saved.resize_with(survives.len(), Default::default);
        for (name, (before, mirror)) in survives.iter().zip(&mut self.saved) {
            let Ok(value) = object.getattr(name.as_str()) else {
                *mirror = Mirror::default();
                // An attribute that was deleted must not be restored after a crash.
                if !std::mem::take(before).is_empty() {
                    cx.unsave(intern_name(name));
                }
                continue;
            };
            let what = format!("`{name}`, which survives a crash,");
            let Some(data) = mirror.update(&value, &what)? else {
                continue;
            };
            class.check_saved(data, &what)?;
            let bytes = data.saved();
            if *before != bytes {
                before.clone_from(&bytes);
                cx.save(intern_name(name), bytes);
            }
        }
        Ok(())
    }

    fn apply_effect(&mut self, effect: Effect, cx: &mut Cx<'_, Self>) {
        match effect {
            Effect::Send(to, data, original, size) => {
                let class_message = ClassMessage::by(data, original);
                cx.send(
                    Handle(to),
                    ClassMessage {
                        size,
                        ..class_message
                    },
                );
            }
            Effect::Wake(delay, timer) => {
                let number = self.free.pop().unwrap_or_else(|| {
                    self.timers.push(None);
                    self.timers.len() as u32 - 1
                });
                let shown = cx.watched().then(|| label(&timer)).flatten();
                self.timers[number as usize] = Some(timer);
                cx.wake_in(delay, Timer(number, shown));
            }
            Effect::Emit(name, fields) => emit(ClassEvent::of(&name, fields), cx),
            Effect::Done(ask, result) => emit(ClassEvent::done(ask, result), cx),
            Effect::Step(number, step) => {
                let protocol = cx.config().steps().protocol;
                cx.step(Operation { protocol, number }, |_| step);
            }
        }
    }
}

/// Returns a timer as records show it, unless it is mutable and may change before it fires.
fn label(timer: &Py<PyAny>) -> Option<Label> {
    Python::attach(|py| {
        let timer = timer.bind(py);
        (!timer.is_none() && is_immutable(timer)).then(|| Label::of(timer))?
    })
}

fn emit(event: ClassEvent, cx: &mut Cx<'_, ClassPeer>) {
    let order = cx.config().ledger.next_event();
    cx.emit(ClassEvent { order, ..event });
}

/// Calls the handler. If the user defined none, the no-op of `Protocol` runs.
fn invoke(
    object: &Bound<'_, PyAny>,
    input: &Input<'_>,
    context: &Bound<'_, Context>,
) -> PyResult<()> {
    let py = object.py();
    match input {
        Input::Start => object.call_method1(intern!(py, "start"), (context,)),
        Input::Restart => object.call_method1(intern!(py, "restart"), (context,)),
        Input::Message(from, class_message) => {
            let message = class_message.value(py)?;
            object.call_method1(intern!(py, "on_message"), (Peer(from.0), message, context))
        }
        Input::Timer(timer) => object.call_method1(intern!(py, "on_timer"), (timer, context)),
        Input::Command(_, command) => {
            object.call_method1(intern!(py, "on_command"), (*command, context))
        }
        Input::Unreachable(peer) => {
            object.call_method1(intern!(py, "on_unreachable"), (Peer(peer.0), context))
        }
    }
    .map(drop)
}

impl Protocol for ClassPeer {
    type Config = Arc<Class>;
    type Message = ClassMessage;
    type Timer = Timer;
    type Command = ClassCommand;
    type Event = ClassEvent;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.call(Input::Start, cx);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let mut peer = Self::new();
        peer.start(cx);
        let class = Arc::clone(cx.config());
        let restored = Python::attach(|py| {
            for (name, (before, mirror)) in class.survives(cx.me().0).iter().zip(&mut peer.saved) {
                let Some(bytes) = saved.get(intern_name(name)) else {
                    continue;
                };
                let data = Data::of_saved(bytes, &class.messages).map_err(|why| {
                    raise(&format!("read `{name}`, which survived a crash"), &why)
                })?;
                if let Some(object) = &peer.object {
                    object
                        .bind(py)
                        .setattr(name.as_str(), data.to_python(py)?)?;
                }
                if *before != bytes {
                    // `start` has overwritten the saved value.
                    *mirror = Mirror::default();
                    before.clear();
                    before.extend_from_slice(bytes);
                    cx.save(intern_name(name), bytes.to_vec());
                }
            }
            Ok::<_, PyErr>(())
        });
        match restored {
            Ok(()) => peer.call(Input::Restart, cx),
            Err(error) => class.raise(error, || format!("when {} restarted", cx.me())),
        }
        Some(peer)
    }

    fn on_message(&mut self, from: Handle, message: ClassMessage, cx: &mut Cx<'_, Self>) {
        if message.name == "Block" {
            let link = (from, cx.me());
            let now = cx.now();
            let mut receipts = cx.config().ledger.receipts();
            receipts.add(link, &message.data, message.size, now);
        }
        self.call(Input::Message(from, message), cx);
    }

    fn on_timer(&mut self, Timer(number, _): Timer, cx: &mut Cx<'_, Self>) {
        let timer = self.timers.get_mut(number as usize).and_then(Option::take);
        if let Some(timer) = timer {
            self.free.push(number);
            self.call(Input::Timer(timer), cx);
        }
    }

    fn on_command(&mut self, asked: ClassCommand, cx: &mut Cx<'_, Self>) {
        let class = Arc::clone(cx.config());
        if asked.number() != JOIN {
            class.note_issued(asked.number());
        }
        if let ClassCommand::Call(number, call, "fetch") = &asked
            && let Ok(call) = Python::attach(|py| Data::of(call.bind(py), ""))
        {
            class.ledger.receipts().begin(cx.me(), *number, &call);
        }
        let command = Python::attach(|py| match &asked {
            ClassCommand::Scheduled(index, _) => class.command(py, *index as usize),
            ClassCommand::Unscheduled(_, command, _) | ClassCommand::Call(_, command, _) => {
                Some(command.clone_ref(py))
            }
        });
        if let Some(command) = command {
            self.call(Input::Command(asked.number(), &command), cx);
        }
    }

    fn on_unreachable(&mut self, peer: Handle, cx: &mut Cx<'_, Self>) {
        self.call(Input::Unreachable(peer), cx);
    }

    fn streamed(message: &ClassMessage) -> Option<u32> {
        // No bytes count as bulk data, because a Python protocol takes no reports of progress.
        (message.data.is_streamed() == Some(true)).then_some(0)
    }

    fn is_packet(message: &ClassMessage) -> bool {
        message.data.is_streamed() == Some(false)
    }

    /// Notes that a message is exempt from a packet fault such as loss, because its size put it on
    /// a stream.
    fn note_spared(class: &Arc<Class>, message: &ClassMessage, fault: &'static str) {
        class.ledger.note_spared(message.name, fault);
    }

    fn show(&self, class: &Arc<Class>, show: &mut Show<'_>) {
        let Some(object) = self.object.as_ref().filter(|_| !class.has_raised()) else {
            return;
        };
        let mut last = self
            .attributes
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let listed = Python::attach(|py| show::list(class, object.bind(py), &mut last, show));
        if let Err(error) = listed {
            class.raise(error, || format!("while {} showed its state", show.me()));
        }
    }

    fn peers(&self, visit: &mut dyn FnMut(Handle)) {
        Python::attach(|py| {
            let held = self.object.iter().chain(self.timers());
            peers_in(held.map(|held| held.bind(py).clone()).collect(), visit);
        });
    }
}

/// Visits every peer that is reachable from the objects in `open`, whatever their types.
fn peers_in(mut open: Vec<Bound<'_, PyAny>>, visit: &mut dyn FnMut(Handle)) {
    let mut seen = HashSet::new();
    while let Some(value) = open.pop() {
        if let Ok(peer) = value.cast::<Peer>() {
            visit(Handle(peer.get().0));
            continue;
        }
        let is_plain = value.is_instance_of::<PyString>() || value.is_instance_of::<PyBytes>();
        if is_plain || !seen.insert(value.as_ptr() as usize) {
            continue;
        }
        let holds_others = value.is_instance_of::<PyList>()
            || value.is_instance_of::<PyTuple>()
            || value.is_instance_of::<PySet>()
            || value.is_instance_of::<PyFrozenSet>()
            || value.get_type().name().is_ok_and(|name| name == "deque");
        if let Ok(entries) = value.cast::<PyDict>() {
            open.extend(entries.iter().flat_map(|(key, value)| [key, value]));
        } else if holds_others {
            open.extend(value.try_iter().into_iter().flatten().flatten());
        } else if !value.is_instance_of::<PyType>() {
            open.extend(value.getattr("__dict__"));
            open.extend(slots(&value).into_iter().flatten());
        }
    }
}

/// Returns the values in the `__slots__` of an object.
fn slots<'py>(value: &Bound<'py, PyAny>) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let names = value.get_type().getattr("__slots__")?.try_iter()?.flatten();
    let values = names.filter_map(|name| value.getattr(name.cast::<PyString>().ok()?).ok());
    Ok(values.collect())
}

impl ClassMessage {
    /// Returns the message as a Python value that shares no mutable state with other peers.
    pub(crate) fn value<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        match &self.original {
            Some(original) => Ok(original.bind(py).clone()),
            None => self.data.to_python(py),
        }
    }

    /// Creates a message from `data` and the sender's own `value`.
    pub(crate) fn by(data: Data, value: Py<PyAny>) -> Self {
        let original = data.is_immutable().then(|| Arc::new(value));
        Self {
            original,
            ..Self::of(data)
        }
    }

    pub(crate) fn of(data: Data) -> Self {
        Self {
            name: Self::name_of(&data),
            data: Arc::new(data),
            original: None,
            size: 0,
        }
    }

    /// Returns the type that records give to a message.
    pub(crate) fn name_of(data: &Data) -> &'static str {
        match data.shown() {
            Data::Message(shape, _) => shape.name,
            Data::Text(text) if text.len() <= 32 => intern_name(text),
            _ => "value",
        }
    }
}

impl Describe for ClassMessage {
    fn name(&self) -> &'static str {
        self.name
    }

    fn fields(&self, fields: &mut Fields) {
        match &*self.data {
            Data::Message(shape, values) if shape.style != Style::Part => {
                for (name, value) in shape.fields.iter().zip(values) {
                    fields.add(name, value.to_value());
                }
            }
            other => fields.add("value", other.to_value()),
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        "timer"
    }

    fn fields(&self, fields: &mut Fields) {
        if let Some(label) = &self.1 {
            fields.add("value", label.as_str());
        }
    }
}

impl ClassCommand {
    /// Returns the scenario's ask with this index.
    pub(crate) fn scheduled(class: &Class, index: usize) -> Self {
        let shown = Python::attach(|py| match class.command(py, index) {
            Some(command) => as_value(command.bind(py)),
            None => Value::Text(String::new()),
        });
        Self::Scheduled(index as u32, shown)
    }

    /// Returns its number in the run, from 1.
    pub(crate) fn number(&self) -> u32 {
        match self {
            ClassCommand::Scheduled(index, _) => index + 1,
            ClassCommand::Unscheduled(number, ..) | ClassCommand::Call(number, ..) => *number,
        }
    }
}

impl Describe for ClassCommand {
    fn name(&self) -> &'static str {
        match self {
            ClassCommand::Call(.., name) => name,
            _ if self.number() == JOIN => "join",
            _ => "ask",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let ClassCommand::Scheduled(index, _) = self {
            fields.add("number", *index);
        }
        let (ClassCommand::Scheduled(_, shown) | ClassCommand::Unscheduled(_, _, shown)) = self
        else {
            return fields.add("number", self.number());
        };
        fields.add("command", shown.clone());
        if self.number() != JOIN {
            fields.add("ask", self.number());
        }
        if let ClassCommand::Scheduled(..) = self {
            fields.add("call", as_call(shown));
        }
    }
}

/// Formats a command for replays: `("put", "x", 1)` becomes `put(x, 1)`.
fn as_call(command: &Value) -> String {
    if let Value::List(items) = command
        && let [Value::Text(name), arguments @ ..] = &items[..]
    {
        let arguments: Vec<_> = arguments.iter().map(Value::to_string).collect();
        return format!("{name}({})", arguments.join(", "));
    }
    command.to_string()
}

impl ClassEvent {
    pub(crate) fn of(name: &str, fields: Vec<(String, Data)>) -> Self {
        Self {
            name: intern_name(name),
            fields: fields
                .into_iter()
                .map(|(name, value)| (intern_name(&name), value))
                .collect(),
            ends: None,
            order: 0,
        }
    }

    /// Returns the event of `cx.done`.
    pub(crate) fn done(ask: u32, result: Data) -> Self {
        let (name, fields) = done_event(ask, result);
        Self {
            ends: Some(ask),
            ..Self::of(&name, fields)
        }
    }

    /// Converts the event to a Python `Event`, as invariants see it.
    pub(crate) fn to_python<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let fields = PyDict::new(py);
        for (name, value) in &self.fields {
            fields.set_item(name, value.to_python(py)?)?;
        }
        static EVENT: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        EVENT
            .import(py, "peerglass.protocol", "Event")?
            .call1((self.name, fields))
    }
}

/// Returns the name and fields of the event of `cx.done`.
pub(crate) fn done_event(ask: u32, result: Data) -> (String, Vec<(String, Data)>) {
    let fields = [("ask", Data::Int(ask.into())), ("result", result)];
    let fields = fields.map(|(name, value)| (name.to_owned(), value));
    ("done".to_owned(), fields.into())
}

impl Describe for ClassEvent {
    fn name(&self) -> &'static str {
        self.name
    }

    fn fields(&self, fields: &mut Fields) {
        for (name, value) in &self.fields {
            fields.add(name, value.to_value());
        }
    }
}
