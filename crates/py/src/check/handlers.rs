//! A Python class as a [`System`]: calls its handlers in the states that the checker chooses.

use std::cell::RefCell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use peerglass_check::internal::Hooks;
use peerglass_check::internal::audit::{Auditor, Invocation};
use peerglass_check::path::{Detail, What};
use peerglass_check::{Event, Gap, Gaps, Moment, Outcome, System, View};
use peerglass_core::Rng;
use peerglass_core::describe::Step;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList};

use super::order::EventData;
use super::{ClassSystem, OF_HANDLER, Sent, ViewCache, mark, order, probes, replays};
use crate::context::{Context, Effect, Randomness, not_issued};
use crate::data::Data;
use crate::error::{PeerglassError, is_interrupt};
use crate::peer::Peer;
use crate::protocol::{JOIN, done_event};
use crate::simulate::warn;

/// The arguments of a handler call.
pub(super) struct Call<'a> {
    pub(super) peer: usize,
    pub(super) state: Option<&'a Data>,
    pub(super) now: Duration,
    pub(super) input: Input<'a>,
    /// Mixed into the RNG seed, so that the same call can draw other random numbers.
    pub(super) salt: u32,
    /// The gaps that the call causes.
    gaps: RefCell<&'a mut Gaps>,
    /// Collects the steps of each outcome, if requested. They are not part of the state.
    pub(super) steps: Option<RefCell<Vec<Vec<Step>>>>,
}

impl<'a> Call<'a> {
    pub(super) const fn new(
        peer: usize,
        state: Option<&'a Data>,
        now: Duration,
        input: Input<'a>,
        gaps: &'a mut Gaps,
    ) -> Self {
        Self {
            peer,
            state,
            now,
            input,
            salt: 0,
            gaps: RefCell::new(gaps),
            steps: None,
        }
    }

    /// Returns the call of an audited run, or `None` for a crash.
    pub(super) fn of(it: &'a Invocation<'_, ClassSystem>, gaps: &'a mut Gaps) -> Option<Self> {
        let input = match &it.event {
            Some(event) => Input::of(event),
            None => Input::Unreachable(it.unreachable?),
        };
        let call = Self::new(it.peer, it.state, it.now, input, gaps);
        Some(Self {
            salt: it.salt,
            ..call
        })
    }

    pub(super) fn note(&self, gap: Gap) {
        self.gaps.borrow_mut().insert(gap);
    }
}

pub(super) enum Input<'a> {
    Event(Event<'a, ClassSystem>),
    Unreachable(usize),
}

impl<'a> Input<'a> {
    fn of(event: &'a Event<'_, ClassSystem>) -> Self {
        Input::Event(match *event {
            Event::Start => Event::Start,
            Event::Message { from, message } => Event::Message { from, message },
            Event::Timer(timer) => Event::Timer(timer),
            Event::Ask(number) => Event::Ask(number),
        })
    }

    pub(super) fn reborrow(&self) -> Input<'_> {
        match self {
            Input::Event(event) => Input::of(event),
            Input::Unreachable(other) => Input::Unreachable(*other),
        }
    }
}

impl ClassSystem {
    /// Returns the outcomes of a call, after testing that they depend on nothing else.
    fn call(&self, call: &Call<'_>) -> PyResult<Vec<Outcome<Self>>> {
        if let Some(replays) = &self.replays {
            return Ok(vec![replays.call(self, call)?]);
        }
        let mut outcomes = self.outcomes(call, false)?;
        self.sort_sent_from_sets(call, &mut outcomes)?;
        if let Some(left) = self.probes.get().checked_sub(1) {
            self.probes.set(left);
            self.repeat(call, &outcomes)?;
        }
        Ok(outcomes)
    }

    /// Returns the steps of an event of a counterexample, by calling its handler again. Returns
    /// none if the call cannot be repeated, because it depends on a clock that the path lacks.
    pub(crate) fn steps(&self, moment: &Moment<Self>, detail: &Detail) -> Vec<Step> {
        if let Some(replays) = &self.replays {
            let mut steps = Vec::new();
            if let Some(node) = moment.after.as_ref().and_then(replays::node_of) {
                let place = (moment.peer, node);
                Python::attach(|py| _ = replays.object(py, self, place, Some(&mut steps)));
            }
            return steps;
        }
        let input = match &moment.what {
            What::Crash => return Vec::new(),
            What::Start => Input::Event(Event::Start),
            What::Message { from, .. } if detail.is_unreachable => Input::Unreachable(*from),
            What::Message { from, message } => Input::Event(Event::Message {
                from: *from,
                message,
            }),
            What::Timer(timer) => Input::Event(Event::Timer(timer)),
            What::Ask(number) => Input::Event(Event::Ask(*number)),
        };
        let mut gaps = Gaps::new();
        let call = Call {
            salt: detail.salt,
            steps: Some(RefCell::default()),
            ..Call::new(
                moment.peer,
                moment.before.as_ref(),
                Duration::ZERO,
                input,
                &mut gaps,
            )
        };
        let is_repeated =
            self.outcomes(&call, false).is_ok() && !call.gaps.borrow().contains(&Gap::Clock);
        let steps = call.steps.filter(|_| is_repeated).map(RefCell::into_inner);
        let steps = steps.and_then(|steps| steps.into_iter().nth(detail.outcome));
        steps.unwrap_or_default()
    }

    /// Runs a handler once for each sequence of choices that it can make.
    pub(super) fn outcomes(
        &self,
        call: &Call<'_>,
        reverses_sets: bool,
    ) -> PyResult<Vec<Outcome<Self>>> {
        let mut outcomes = Vec::new();
        let mut plan = Vec::new();
        let seed = seed_of(call);
        loop {
            let (tried, has_drawn) = Python::attach(|py| {
                let attempt = || self.try_once(py, call, (plan.clone(), seed), reverses_sets);
                self.global_rngs.during(py, seed, attempt)
            })?;
            let (outcome, steps, option_counts) = tried;
            outcomes.push(outcome);
            call.gaps
                .borrow_mut()
                .extend(has_drawn.then_some(Gap::Random));
            if let Some(all) = &call.steps {
                all.borrow_mut().push(steps);
            }
            if !advance(&mut plan, &option_counts) {
                return Ok(outcomes);
            }
        }
    }

    /// Returns the choices that lead a call to its `nth` outcome, or before that to an exception.
    pub(super) fn plan(&self, it: &Invocation<'_, Self>, nth: usize) -> PyResult<Vec<usize>> {
        let (mut plan, mut gaps) = (Vec::new(), Gaps::new());
        let Some(call) = Call::of(it, &mut gaps).filter(|_| self.replays.is_none()) else {
            return Ok(plan);
        };
        for _ in 0..nth {
            let seed = seed_of(&call);
            let tried = Python::attach(|py| {
                let attempt = || self.try_once(py, &call, (plan.clone(), seed), false);
                self.global_rngs.during(py, seed, attempt)
            });
            match tried {
                Ok(((_, _, option_counts), _)) if advance(&mut plan, &option_counts) => {}
                Err(why) if is_interrupt(&why) => return Err(why),
                _ => break,
            }
        }
        Ok(plan)
    }

    /// Runs a handler with the choices of `plan`, and then the first option each time. `seed`
    /// decides the choices that are not enumerated. Returns the outcome, its steps, and the number
    /// of options of each choice.
    fn try_once(
        &self,
        py: Python<'_>,
        call: &Call<'_>,
        (plan, seed): (Vec<usize>, u64),
        reverses_sets: bool,
    ) -> PyResult<(Outcome<Self>, Vec<Step>, Vec<usize>)> {
        // As in the simulator, a peer restarts as a new object.
        let starts = matches!(call.input, Input::Event(Event::Start));
        let me = call.peer as u32;
        let state = call.state.filter(|_| !starts);
        let object = self.class.object(py, me, state)?;
        let randomness = enumerated(plan, seed);
        if reverses_sets {
            probes::reverse_sets(&object, state)?;
        }
        let (effects, randomness) = self.run_handler(&object, call, None, randomness)?;
        let lacks_copy = |_: &PyErr| self.lacks_copies.set(true);
        let state = state_of(&object, call.peer).inspect_err(lacks_copy)?;
        self.check_markers(call, &state);
        // A timer never leaves its peer, so it may hold whatever a state may.
        let copy_timer = &mut |timer: &Bound<'_, PyAny>| {
            let data = Data::of_state(timer, "a timer").inspect_err(lacks_copy)?;
            if !data.is_immutable() {
                self.check_timer(&object, timer)?;
                self.check_markers(call, &data);
            }
            Ok(data)
        };
        let (outcome, steps) = self.outcome(py, state, call, effects, copy_timer)?;
        let Randomness::Enumerated {
            option_counts,
            has_sampled,
            ..
        } = randomness
        else {
            return Ok((outcome, steps, Vec::new()));
        };
        (call.gaps.borrow_mut()).extend(has_sampled.then_some(Gap::Random));
        Ok((outcome, steps, option_counts))
    }

    /// Calls a handler of `object`, and returns its effects and the final state of `randomness`. `timer`
    /// replaces the value of a timer.
    pub(super) fn run_handler(
        &self,
        object: &Bound<'_, PyAny>,
        call: &Call<'_>,
        timer: Option<&Bound<'_, PyAny>>,
        randomness: Randomness,
    ) -> PyResult<(Vec<Effect>, Randomness)> {
        let py = object.py();
        let mut context = Context::new(&self.class, call.peer as u32, call.now, randomness);
        context.is_watched = call.steps.is_some();
        // A clock makes most state spaces infinite. A hunt needs no such saving.
        context.ignores_logging = self.is_exhaustive && !self.reads_clock && self.replays.is_none();
        if let Input::Event(Event::Ask(nth)) = call.input {
            let number = self.ask_number(call.peer, nth);
            context.ask = Some(number.map_or(JOIN, |it| it as u32));
        }
        let cx = Bound::new(py, context)?;
        let invoked = match timer {
            Some(timer) => object.call_method1("on_timer", (timer, &cx)).map(drop),
            None => self.invoke(object, call, &cx),
        };
        invoked.map_err(|why| with_note(py, why, call))?;
        let mut context = cx.borrow_mut();
        context.is_over = true;
        (self.has_logged_clock).update(|it| it || context.has_logged_clock);
        if self.class.ledger.has_stale_reading.swap(false, Relaxed) || context.has_read_clock {
            call.note(Gap::Clock);
            self.lacks_clock.update(|it| it || !self.reads_clock);
        }
        let randomness =
            std::mem::replace(&mut context.randomness, Randomness::Sampled(Rng::new(0)));
        Ok((std::mem::take(&mut context.effects), randomness))
    }

    fn invoke(
        &self,
        object: &Bound<'_, PyAny>,
        call: &Call<'_>,
        cx: &Bound<'_, Context>,
    ) -> PyResult<()> {
        let py = object.py();
        match &call.input {
            Input::Event(Event::Start) => {
                object.call_method1("start", (cx,))?;
                // The attributes that survived the crash overwrite those that `start` has set.
                let Some(state) = call.state else {
                    return Ok(());
                };
                for (name, value) in state.to_python(py)?.cast::<PyDict>()? {
                    object.setattr(name.str()?, value)?;
                }
                object.call_method1("restart", (cx,))
            }
            Input::Event(Event::Message { from, message }) => {
                let from = Peer(*from as u32);
                object.call_method1("on_message", (from, message.data.to_python(py)?, cx))
            }
            Input::Event(Event::Timer(timer)) => {
                object.call_method1("on_timer", (timer.to_python(py)?, cx))
            }
            Input::Event(Event::Ask(number)) => {
                let ask = self.class.asks[self.asks[call.peer][*number]].bind(py);
                let is_immutable = Data::of(ask, "").is_ok_and(|ask| ask.is_immutable());
                // A handler's changes to the command must not affect later calls.
                let ask = match is_immutable {
                    true => ask.clone(),
                    false => py.import("copy")?.call_method1("deepcopy", (ask,))?,
                };
                object.call_method1("on_command", (ask, cx))
            }
            Input::Unreachable(other) => {
                object.call_method1("on_unreachable", (Peer(*other as u32), cx))
            }
        }
        .map(drop)
    }

    /// Returns the outcome of a call that has led to `state`, and its steps. `timer_to_data` turns
    /// the value of a timer into data.
    pub(super) fn outcome(
        &self,
        py: Python<'_>,
        state: Data,
        call: &Call<'_>,
        effects: Vec<Effect>,
        timer_to_data: &mut dyn FnMut(&Bound<'_, PyAny>) -> PyResult<Data>,
    ) -> PyResult<(Outcome<Self>, Vec<Step>)> {
        let mut outcome = Outcome {
            state,
            sent: Vec::new(),
            timers: Vec::new(),
            told: Vec::new(),
        };
        let mut steps = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send(to, data, ..) if to as usize == call.peer => {
                    let is_streamed = false;
                    outcome.sent.push((call.peer, Sent { data, is_streamed }));
                }
                Effect::Send(to, data, _, size) if (to as usize) < self.asks.len() => {
                    outcome.sent.push((to as usize, self.sent(data, size)));
                }
                Effect::Send(to, ..) => {
                    let last = self.asks.len() - 1;
                    let why = format!("cannot send to p{to}: the peers are p0 to p{last}");
                    return Err(with_note(py, PeerglassError::new_err(why), call));
                }
                Effect::Wake(delay, timer) => {
                    outcome.timers.push((delay, timer_to_data(timer.bind(py))?));
                }
                Effect::Emit(name, fields) => outcome.told.push((name, fields)),
                Effect::Done(ask, result) => {
                    self.has_ended_asks.set(true);
                    outcome.told.push(done_event(ask, result));
                }
                Effect::Step(_, step) => steps.push(step),
            }
        }
        Ok((outcome, steps))
    }
}

/// Returns the randomness that makes the choices of `plan`, and then takes each first option.
pub(super) const fn enumerated(plan: Vec<usize>, seed: u64) -> Randomness {
    Randomness::Enumerated {
        plan,
        option_counts: Vec::new(),
        rest: Rng::new(seed),
        has_sampled: false,
    }
}

/// Advances choices like an odometer: increments the last one that has another option, if any has.
fn advance(plan: &mut Vec<usize>, option_counts: &[usize]) -> bool {
    plan.resize(option_counts.len(), 0);
    let Some(last) = (0..plan.len()).rfind(|at| plan[*at] + 1 < option_counts[*at]) else {
        return false;
    };
    plan[last] += 1;
    plan.truncate(last + 1);
    true
}

/// Adds to an exception the call that raised it.
fn with_note(py: Python<'_>, why: PyErr, call: &Call<'_>) -> PyErr {
    raised_in(py, why, &call_text(&call.input), call.peer)
}

/// Marks an exception as a handler's, and notes its `place`.
fn raised_in(py: Python<'_>, why: PyErr, place: &str, peer: usize) -> PyErr {
    let error = why.value(py);
    let note = format!("raised in {place} of p{peer}");
    // Unlike `add_note`, this also works on a frozen dataclass.
    _ = (error.getattr("__dict__"))
        .and_then(|all| all.call_method1("setdefault", ("__notes__", PyList::empty(py))))
        .and_then(|notes| notes.call_method1("append", (note,)));
    mark(py, &why, OF_HANDLER);
    why
}

/// Returns the state of a peer: its attributes.
fn state_of(object: &Bound<'_, PyAny>, peer: usize) -> PyResult<Data> {
    let attributes = object.getattr("__dict__")?;
    let what = format!("the state of p{peer}");
    Data::of_state(&attributes, &what).map_err(|why| {
        // An error that names the attribute is more helpful.
        let mut each = attributes.cast::<PyDict>().into_iter().flatten();
        let named = each.find_map(|(name, value)| {
            let what = format!("`{name}` of p{peer}");
            let why = Data::of_state(&value, &what).err()?;
            Some(probes::known_refusal(object, &value, &what).unwrap_or(why))
        });
        named.unwrap_or(why)
    })
}

/// Returns the RNG seed of a handler call: a hash of its peer, state and event, with its salt.
pub(super) fn seed_of(call: &Call<'_>) -> u64 {
    let mut hasher = PortableHasher(DefaultHasher::new());
    (call.peer, call.state).hash(&mut hasher);
    match &call.input {
        Input::Event(Event::Start) => {}
        Input::Event(Event::Message { from, message }) => (from, message).hash(&mut hasher),
        Input::Event(Event::Timer(timer)) => timer.hash(&mut hasher),
        Input::Event(Event::Ask(number)) | Input::Unreachable(number) => number.hash(&mut hasher),
    }
    hasher.finish() ^ u64::from(call.salt)
}

/// Hashes lengths and enum discriminants as 64 bits, so that 32-bit WebAssembly gets the same
/// hashes.
struct PortableHasher(DefaultHasher);

impl Hasher for PortableHasher {
    fn finish(&self) -> u64 {
        self.0.finish()
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0.write(bytes);
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }
}

/// Returns the text of a value as reports show it, which is the same in every process.
pub(super) fn text_of(data: &Data) -> String {
    let text = Python::attach(|py| {
        let shown = py.import("peerglass._search.story")?.getattr("shown")?;
        shown.call1((data.to_python(py)?,))?.extract::<String>()
    });
    text.unwrap_or_default()
}

/// Formats a handler call with its arguments.
pub(super) fn call_text(input: &Input<'_>) -> String {
    let shown = |data: &Data| {
        let shown = Python::attach(|py| data.to_python(py)?.repr().map(|text| text.to_string()));
        shown.unwrap_or_default()
    };
    let event = match input {
        Input::Event(event) => event,
        Input::Unreachable(other) => return format!("on_unreachable(p{other}, cx)"),
    };
    match event {
        Event::Start => "start".to_owned(),
        Event::Message { from, message } => {
            format!("on_message(p{from}, {}, cx)", shown(&message.data))
        }
        Event::Timer(timer) => format!("on_timer({}, cx)", shown(replays::shown_timer(timer))),
        Event::Ask(number) => format!("on_command, command {},", number + 1),
    }
}

impl System for ClassSystem {
    type State = Data;
    type Message = Sent;
    type Timer = Data;
    type Told = EventData;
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
        self.handle_with_gaps(peer, state, now, event, &mut Gaps::new())
    }

    fn handle_with_gaps(
        &self,
        peer: usize,
        state: Option<&Data>,
        now: Duration,
        event: Event<'_, Self>,
        gaps: &mut Gaps,
    ) -> PyResult<Vec<Outcome<Self>>> {
        self.handle_salted(self, (peer, state), now, event, 0, gaps)
    }

    fn is_streamed(&self, message: &Sent) -> bool {
        message.is_streamed
    }

    fn handles_unreachable(&self) -> bool {
        self.handles_unreachable
    }

    fn unreachable(
        &self,
        peer: usize,
        state: &Data,
        now: Duration,
        other: usize,
        gaps: &mut Gaps,
    ) -> PyResult<Vec<Outcome<Self>>> {
        self.call(&Call::new(
            peer,
            Some(state),
            now,
            Input::Unreachable(other),
            gaps,
        ))
    }

    fn hooks(&self) -> &dyn Hooks<Self> {
        self
    }

    fn invocation(
        &self,
        peer: usize,
        ask: usize,
        told: &mut dyn Iterator<Item = &EventData>,
    ) -> Option<EventData> {
        self.histories.as_ref()?;
        Some(order::invocation(self.ask_number(peer, ask)?, told))
    }

    fn survivor(&self, peer: usize, state: &Data) -> PyResult<Option<Data>> {
        if self.replays.is_some() || self.saves_a_property[peer] {
            return Python::attach(|py| {
                let object = self.object(py, peer, Some(state))?;
                let names = self.class.survives(peer as u32).iter();
                let values = names.filter_map(|it| Some((it, object.getattr(it.as_str()).ok()?)));
                let saved = values.map(|(name, value)| {
                    let what = format!("`{name}` of p{peer}, which survives a crash,");
                    Ok((Data::Text(name.clone()), Data::of(&value, &what)?))
                });
                Ok(Some(Data::Map(saved.collect::<PyResult<_>>()?)))
            });
        }
        let Data::Map(attributes) = state else {
            return Ok(None);
        };
        let survives = |(name, _): &&(Data, Data)| match name {
            Data::Text(name) => self.class.survives(peer as u32).contains(name),
            _ => false,
        };
        // A value is restored from its serialized form, as in the simulator. That refuses any other
        // value, which released searches have kept unchanged.
        let saved = |(name, value): &(Data, Data)| {
            let saved = Python::attach(|py| Data::of(&value.to_python(py)?, ""));
            if saved.is_err() {
                let why = "cannot be serialized, so `simulate` will refuse it: use plain data";
                warn(&format!("`{}` in `survives` {why}", name.to_value()))?;
            }
            Ok((name.clone(), saved.unwrap_or_else(|_| value.clone())))
        };
        let survivors = attributes.iter().filter(survives).map(saved);
        Ok(Some(Data::Map(survivors.collect::<PyResult<_>>()?)))
    }
}

impl Hooks<Self> for ClassSystem {
    fn handle_salted(
        &self,
        _: &Self,
        (peer, state): (usize, Option<&Data>),
        now: Duration,
        event: Event<'_, Self>,
        salt: u32,
        gaps: &mut Gaps,
    ) -> PyResult<Vec<Outcome<Self>>> {
        let call = Call::new(peer, state, now, Input::Event(event), gaps);
        self.call(&Call { salt, ..call })
    }

    fn check_answers(
        &self,
        peers: &[View<'_, Self>],
        asked: &dyn Fn(usize) -> usize,
    ) -> PyResult<()> {
        if !self.has_ended_asks.get() {
            return Ok(());
        }
        for (peer, asks) in self.asks.iter().enumerate() {
            for number in asks[asked(peer)..].iter().map(|index| *index as u32 + 1) {
                let (name, fields) = done_event(number, Data::None);
                let ends = |told: &EventData| told.0 == name && told.1.first() == fields.first();
                if let Some(by) = peers.iter().position(|view| view.told.iter().any(ends)) {
                    let why = not_issued(number);
                    return Err(Python::attach(|py| raised_in(py, why, "cx.done", by)));
                }
            }
        }
        Ok(())
    }

    fn is_interrupt(&self, why: &PyErr) -> bool {
        let is_interrupt = is_interrupt(why);
        if is_interrupt {
            *self.interrupt.borrow_mut() = Some(Python::attach(|py| why.clone_ref(py)));
        }
        is_interrupt || self.has_diverged()
    }

    fn forget(&self) {
        self.has_changed_views
            .set(Python::attach(|py| self.are_views_changed(py)));
        self.shown
            .borrow_mut()
            .iter_mut()
            .for_each(ViewCache::clear);
        self.histories.iter().for_each(|it| it.borrow_mut().clear());
        // The states of a model check outlive the random runs that it makes.
        if !self.is_exhaustive {
            self.replays.iter().for_each(replays::Replays::clear);
        }
    }

    fn has_comparable_states(&self) -> bool {
        self.replays.is_none()
    }

    fn reset_invariants(&self) -> PyResult<bool> {
        let reset = |reset: &Py<PyAny>| Python::attach(|py| reset.call0(py).map(|_| true));
        self.reset.as_ref().map_or(Ok(false), reset)
    }

    fn has_time_left(&self) -> PyResult<bool> {
        Python::attach(|py| self.has_time_left.call0(py)?.is_truthy(py))
    }

    fn message_text(&self, message: &Sent) -> String {
        text_of(&message.data)
    }

    fn timer_text(&self, timer: &Data) -> String {
        text_of(replays::shown_timer(timer))
    }

    fn auditor(&self) -> Option<&dyn Auditor<Self>> {
        Some(self)
    }
}
