//! [`Native`]: a Rust protocol as a checkable system.
//!
//! A [`Life`] is a peer with its disk. After a crash the peer is restored from the disk, as in the
//! simulator. A protocol that restores nothing restarts in both ways that the simulator supports:
//! as a new peer, and with its memory.

use core::cell::Cell;
use core::fmt::{self, Debug};
use core::hash::{Hash, Hasher};
use core::time::Duration;
use std::hash::DefaultHasher;
use std::panic::{AssertUnwindSafe, catch_unwind};

use peerglass_core::{Cx, Effect, Key, Known, Peer, PeerKeys, Protocol, Rng, Saved, Time};

use crate::gap::{Gap, Gaps};
use crate::internal::handler::Handler;
use crate::internal::hooks::Hooks;
use crate::system::{Event, Outcome, System};

/// The state of a peer between two events: its memory and its disk.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(alias = "incarnation")]
pub struct Life<P> {
    /// The protocol's state. While the peer is down, this is the state restored from its disk, or
    /// else its last state in memory.
    pub protocol: P,
    /// The peer's persistent storage.
    pub disk: Saved,
    /// The panic message, if a handler has panicked. The peer then ignores all further events.
    pub panic: Option<String>,
}

impl<P: Hash> Hash for Life<P> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (&self.protocol, &self.panic).hash(hasher);
        self.disk.iter().for_each(|saved| saved.hash(hasher));
    }
}

/// An input to a protocol's handlers.
pub enum Input<P: Protocol> {
    /// The peer starts for the first time.
    Start,
    /// The peer restarts after a crash. The value is a new instance, used if nothing can be
    /// restored.
    Return(P),
    /// A message arrives.
    Message(Peer, P::Message),
    /// A timer fires.
    Timer(P::Timer),
    /// The application makes a request.
    Command(P::Command),
}

/// The context of a handler call: the peer, its clock and its RNG seed.
pub struct Place<'a, P: Protocol> {
    /// The parameters of all peers.
    pub config: &'a P::Config,
    /// The peer whose handler is called.
    pub me: Peer,
    /// The peer's clock.
    pub now: Time,
    /// The RNG seed for this call.
    pub dice: u64,
}

impl<P: Protocol> Life<P> {
    /// Creates a peer that has not started yet.
    #[must_use]
    pub const fn new(protocol: P) -> Self {
        Self {
            protocol,
            disk: Saved::new(),
            panic: None,
        }
    }

    /// Calls the handler for `input`. Applies its writes to the disk, and returns its other
    /// effects.
    pub fn befall(&mut self, input: Input<P>, place: &Place<'_, P>) -> Vec<Effect<P>> {
        self.run(place, |protocol, disk, cx| input.apply(protocol, disk, cx))
    }

    /// Does the same as [`Life::befall`] for any `handler`, which also gets the disk.
    pub fn run(
        &mut self,
        place: &Place<'_, P>,
        handler: impl FnOnce(&mut P, &Saved, &mut Cx<'_, P>),
    ) -> Vec<Effect<P>> {
        self.observe(place, &mut Gaps::new(), Box::new(handler) as Handler<'_, P>)
    }

    /// Runs a handler, and adds to `gaps` the inputs that it used besides its state and event.
    pub(crate) fn observe(
        &mut self,
        place: &Place<'_, P>,
        gaps: &mut Gaps,
        handler: impl FnOnce(&mut P, &Saved, &mut Cx<'_, P>),
    ) -> Vec<Effect<P>> {
        if self.panic.is_some() {
            return Vec::new();
        }
        let protocol = &mut self.protocol;
        let disk = &self.disk;
        // Unwind safety: after a panic the state is only read.
        let (called, outputs) = place.with_context(gaps, |cx| {
            catch_unwind(AssertUnwindSafe(|| handler(protocol, disk, cx)))
        });
        if let Err(panic) = called {
            let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
            let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
            self.panic = Some(text.unwrap_or_else(|| "a panic without a message".to_owned()));
            gaps.insert(Gap::Panic);
            return Vec::new();
        }
        for save in outputs.saves {
            self.disk.change(save);
        }
        outputs.effects
    }

    /// Returns the protocol that the disk restores, if any. Its effects are discarded.
    pub fn restored(&self, place: &Place<'_, P>) -> Option<P> {
        let restore = |cx: &mut Cx<'_, P>| P::restore(&self.disk, cx);
        place.with_context(&mut Gaps::new(), restore).0
    }

    /// Crashes the peer: its state becomes the one restored from disk, or else `fresh`.
    pub fn crash(&mut self, fresh: P, place: &Place<'_, P>) {
        self.protocol = self.restored(place).unwrap_or(fresh);
    }
}

impl<P: Protocol> Input<P> {
    /// Calls the handler for this input.
    pub(crate) fn apply(self, protocol: &mut P, disk: &Saved, cx: &mut Cx<'_, P>) {
        match self {
            Input::Start => protocol.start(cx),
            Input::Return(fresh) => match P::restore(disk, cx) {
                Some(restored) => *protocol = restored,
                None => {
                    *protocol = fresh;
                    protocol.start(cx);
                }
            },
            Input::Message(from, message) => protocol.on_message(from, message, cx),
            Input::Timer(timer) => protocol.on_timer(timer, cx),
            Input::Command(command) => protocol.on_command(command, cx),
        }
    }
}

impl<P: Protocol> Place<'_, P> {
    /// Calls `handler` with a context, and records in `gaps` any use of the clock, keys or RNG.
    fn with_context<R>(
        &self,
        gaps: &mut Gaps,
        handler: impl FnOnce(&mut Cx<'_, P>) -> R,
    ) -> (R, peerglass_core::Outcome<P>) {
        let mut outputs = peerglass_core::Outcome::default();
        let mut rng = Rng::new(self.dice);
        let keys = Keys::default();
        let known = PeerKeys::Known(&keys);
        let mut cx = Cx::new(
            self.now,
            self.me,
            self.config,
            known,
            &mut rng,
            &mut outputs,
        );
        let result = handler(&mut cx);
        gaps.extend(cx.has_read_clock().then_some(Gap::Clock));
        gaps.extend(keys.were_read.get().then_some(Gap::Keys));
        gaps.extend((rng.bits() != Rng::new(self.dice).bits()).then_some(Gap::Random));
        (result, outputs)
    }
}

/// The keys that peers have in a simulation with seed 0.
#[derive(Default)]
struct Keys {
    were_read: Cell<bool>,
}

impl Known for Keys {
    fn key(&self, peer: Peer) -> Key {
        self.were_read.set(true);
        Key::derived(0, peer)
    }

    fn is_simulated(&self) -> bool {
        true
    }
}

/// A system of peers that run a Rust protocol, with the requests of their applications.
///
/// The protocol derives `Clone`, `PartialEq`, `Eq` and `Hash`, and so do its messages, timers and
/// events. `HashMap` does not implement `Hash`, so the compiler rules out state that depends on a
/// hasher's iteration order.
///
/// A handler's RNG gets one seed, derived from the peer, its state and the event ([`dice`]). A
/// handler that uses it makes the search incomplete ([`Gap::Random`]).
pub struct Native<P: Protocol, F> {
    /// The protocol's configuration.
    pub config: P::Config,
    /// Creates the initial state of the peer with a given index.
    pub fresh: F,
    /// The requests of each peer's application, in order. The length is the number of peers.
    pub asks: Vec<Vec<P::Command>>,
    /// Makes the clock part of the state. A handler that reads the clock causes [`Gap::Clock`]
    /// either way.
    pub reads_clock: bool,
}

/// The error for a handler whose result depends on the time although [`Native::reads_clock`] is
/// false.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadsClock;

impl<P: Protocol, F> Debug for Native<P, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Native");
        shown.field("peers", &self.asks.len());
        shown.finish_non_exhaustive()
    }
}

/// A clock offset at which handlers run again, to detect a dependence on the time.
const LATER: Duration = Duration::from_secs(86_400);

impl<P, F> System for Native<P, F>
where
    P: Protocol<Command: Clone> + Clone + Eq + Hash + Debug,
    P::Message: Eq + Hash + Debug,
    P::Timer: Eq + Hash + Debug,
    P::Event: Clone + Eq + Hash + Debug,
    F: Fn(usize) -> P,
{
    type State = Life<P>;
    type Message = P::Message;
    type Timer = P::Timer;
    type Told = P::Event;
    type Error = ReadsClock;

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
        state: Option<&Life<P>>,
        now: Duration,
        event: Event<'_, Self>,
    ) -> Result<Vec<Outcome<Self>>, ReadsClock> {
        self.handle_with_gaps(peer, state, now, event, &mut Gaps::new())
    }

    fn handle_with_gaps(
        &self,
        peer: usize,
        state: Option<&Life<P>>,
        now: Duration,
        event: Event<'_, Self>,
        gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<Self>>, ReadsClock> {
        self.handle_salted(self, (peer, state), now, event, 0, gaps)
    }

    fn hooks(&self) -> &dyn Hooks<Self> {
        self
    }

    fn handles_unreachable(&self) -> bool {
        true
    }

    /// The RNG's seed is that of [`Event::Start`] in the same state.
    fn unreachable(
        &self,
        peer: usize,
        state: &Life<P>,
        now: Duration,
        other: usize,
        gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<Self>>, ReadsClock> {
        let place = self.place(peer, now, dice::<Self>(peer, Some(state), &Event::Start));
        let outcome = self.outcome(Some(state), &place, gaps, |protocol, _, cx| {
            protocol.on_unreachable(Peer(other as u32), cx);
        });
        Ok(vec![outcome?])
    }

    fn survivor(&self, peer: usize, state: &Life<P>) -> Result<Option<Life<P>>, ReadsClock> {
        let mut life = state.clone();
        if let Some(restored) = life.restored(&self.place(peer, Duration::ZERO, 0)) {
            life.protocol = restored;
        }
        Ok(Some(life))
    }
}

impl<P, F> Hooks<Self> for Native<P, F>
where
    P: Protocol<Command: Clone> + Clone + Eq + Hash + Debug,
    P::Message: Eq + Hash + Debug,
    P::Timer: Eq + Hash + Debug,
    P::Event: Clone + Eq + Hash + Debug,
    F: Fn(usize) -> P,
{
    /// A restart has a second outcome if the protocol restores nothing: it keeps its memory.
    fn handle_salted(
        &self,
        _: &Self,
        (peer, state): (usize, Option<&Life<P>>),
        now: Duration,
        event: Event<'_, Self>,
        salt: u32,
        gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<Self>>, ReadsClock> {
        let place = self.place(peer, now, dice(peer, state, &event) ^ u64::from(salt));
        let input = || match event {
            Event::Start if state.is_some() => Input::Return((self.fresh)(peer)),
            Event::Start => Input::Start,
            Event::Message { from, message } => Input::Message(Peer(from as u32), message.clone()),
            Event::Timer(timer) => Input::Timer(*timer),
            Event::Ask(number) => Input::Command(self.asks[peer][number].clone()),
        };
        let mut outcomes = vec![self.outcome(state, &place, gaps, |protocol, disk, cx| {
            input().apply(protocol, disk, cx);
        })?];
        if matches!(event, Event::Start)
            && state.is_some_and(|life| life.restored(&place).is_none())
        {
            outcomes.push(self.outcome(state, &place, gaps, |protocol, _, cx| {
                protocol.restart(cx);
            })?);
        }
        Ok(outcomes)
    }
}

impl<P, F> Native<P, F>
where
    P: Protocol<Command: Clone> + Clone + Eq + Hash + Debug,
    P::Message: Eq + Hash + Debug,
    P::Timer: Eq + Hash + Debug,
    P::Event: Clone + Eq + Hash + Debug,
    F: Fn(usize) -> P,
{
    /// Runs a handler on a copy of `state`. Fails if it depends on a clock that the state lacks.
    fn outcome(
        &self,
        state: Option<&Life<P>>,
        place: &Place<'_, P>,
        gaps: &mut Gaps,
        handler: impl Fn(&mut P, &Saved, &mut Cx<'_, P>),
    ) -> Result<Outcome<Self>, ReadsClock> {
        let mut at = |now| {
            let fresh = || Life::new((self.fresh)(place.me.index()));
            let mut life = state.cloned().unwrap_or_else(fresh);
            let effects = life.observe(&Place { now, ..*place }, gaps, &handler);
            self.collect(life, effects, gaps)
        };
        let outcome = at(place.now);
        if !self.reads_clock {
            let later = at(place.now + LATER);
            let is_same = outcome.state == later.state
                && outcome.sent == later.sent
                && outcome.timers == later.timers
                && outcome.told == later.told;
            if !is_same {
                return Err(ReadsClock);
            }
        }
        Ok(outcome)
    }

    fn collect(&self, state: Life<P>, effects: Vec<Effect<P>>, gaps: &mut Gaps) -> Outcome<Self> {
        let mut outcome = Outcome {
            state,
            sent: Vec::new(),
            timers: Vec::new(),
            told: Vec::new(),
        };
        for effect in effects {
            match effect {
                Effect::Send { to, message } if to.index() < self.peers() => {
                    outcome.sent.push((to.index(), message));
                }
                Effect::Send { .. } => {
                    gaps.insert(Gap::UnknownPeer);
                }
                Effect::Wake { delay, timer } => outcome.timers.push((delay, timer)),
                Effect::Event(event) => outcome.told.push(*event),
                Effect::Step(_) => {}
            }
        }
        outcome
    }

    fn place(&self, peer: usize, now: Duration, dice: u64) -> Place<'_, P> {
        Place {
            config: &self.config,
            me: Peer(peer as u32),
            now: Time::ZERO + now,
            dice,
        }
    }
}

/// Returns the RNG seed for `peer` handling `event` in `state`. It is the same in every process.
pub fn dice<S: System>(peer: usize, state: Option<&S::State>, event: &Event<'_, S>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (peer, state).hash(&mut hasher);
    match event {
        Event::Start => 0.hash(&mut hasher),
        Event::Message { from, message } => (1, from, message).hash(&mut hasher),
        Event::Timer(timer) => (2, timer).hash(&mut hasher),
        Event::Ask(number) => (3, number).hash(&mut hasher),
    }
    // Scenario files store only 63-bit numbers.
    hasher.finish() >> 1
}
