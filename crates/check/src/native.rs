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

use peerglass_core::{Acquaintances, Cx, Effect, Key, Known, Peer, Protocol, Rng, Saved, Time};

use crate::gap::{Gap, Gaps};
use crate::system::{Event, Outcome, System};

/// The state of a peer between two events: its memory and its disk.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(alias = "incarnation")]
pub struct Life<P> {
    /// Its protocol. Of a peer that is down, what its disk restores, or else its last memory.
    pub protocol: P,
    /// What it has saved.
    pub disk: Saved,
    /// What a handler said that panicked. Nothing happens to the peer any more.
    pub panic: Option<String>,
}

impl<P: Hash> Hash for Life<P> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (&self.protocol, &self.panic).hash(hasher);
        self.disk.iter().for_each(|saved| saved.hash(hasher));
    }
}

/// What happens to a protocol.
pub enum Input<P: Protocol> {
    /// It comes up for the first time.
    Start,
    /// It comes up after a crash. Where nothing can be restored, this is a peer on its first day.
    Return(P),
    /// A message arrives.
    Message(Peer, P::Message),
    /// A timer fires.
    Timer(P::Timer),
    /// The application asks.
    Command(P::Command),
}

/// To whom something happens, and when.
pub struct Place<'a, P: Protocol> {
    /// The parameters of all peers.
    pub config: &'a P::Config,
    /// The peer.
    pub me: Peer,
    /// Its clock.
    pub now: Time,
    /// The seed of the dice of this one call.
    pub dice: u64,
}

impl<P: Protocol> Life<P> {
    /// A peer that has not come up yet.
    #[must_use]
    pub const fn new(protocol: P) -> Self {
        Self {
            protocol,
            disk: Saved::new(),
            panic: None,
        }
    }

    /// Calls the handler for `input`. Writes what it saves to the disk, and returns its other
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
        // Replays are not hot, so their handlers share one copy of `observe`.
        type Call<'a, P> = Box<dyn FnOnce(&mut P, &Saved, &mut Cx<'_, P>) + 'a>;
        self.observe(place, &mut Gaps::new(), Box::new(handler) as Call<'_, P>)
    }

    /// Runs a handler, and adds to `gaps` the inputs that it used besides its state and event.
    fn observe(
        &mut self,
        place: &Place<'_, P>,
        gaps: &mut Gaps,
        handler: impl FnOnce(&mut P, &Saved, &mut Cx<'_, P>),
    ) -> Vec<Effect<P>> {
        if self.panic.is_some() {
            return Vec::new();
        }
        let (protocol, disk) = (&mut self.protocol, &self.disk);
        // After a panic the state is only looked at.
        let (called, wanted) = place.lend(gaps, |cx| {
            catch_unwind(AssertUnwindSafe(|| handler(protocol, disk, cx)))
        });
        if let Err(panic) = called {
            let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
            let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
            self.panic = Some(text.unwrap_or_else(|| "a panic without words".to_owned()));
            gaps.insert(Gap::Panic);
            return Vec::new();
        }
        for save in wanted.saves {
            self.disk.change(save);
        }
        wanted.effects
    }

    /// Returns the protocol that the disk restores, if any. Its effects are discarded.
    pub fn restored(&self, place: &Place<'_, P>) -> Option<P> {
        let restore = |cx: &mut Cx<'_, P>| P::restore(&self.disk, cx);
        place.lend(&mut Gaps::new(), restore).0
    }

    /// The peer goes down: its memory is gone.
    pub fn crash(&mut self, fresh: P, place: &Place<'_, P>) {
        self.protocol = self.restored(place).unwrap_or(fresh);
    }
}

impl<P: Protocol> Input<P> {
    fn apply(self, protocol: &mut P, disk: &Saved, cx: &mut Cx<'_, P>) {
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
    /// Lends `handler` a context, and adds to `gaps` which of its variable inputs were used.
    fn lend<R>(
        &self,
        gaps: &mut Gaps,
        handler: impl FnOnce(&mut Cx<'_, P>) -> R,
    ) -> (R, peerglass_core::Outcome<P>) {
        let mut wanted = peerglass_core::Outcome::default();
        let (mut rng, keys) = (Rng::new(self.dice), Keys::default());
        let known = Acquaintances::Known(&keys);
        let mut cx = Cx::new(self.now, self.me, self.config, known, &mut rng, &mut wanted);
        let result = handler(&mut cx);
        gaps.extend(cx.has_read_clock().then_some(Gap::Clock));
        gaps.extend(keys.were_read.get().then_some(Gap::Keys));
        gaps.extend((rng.bits() != Rng::new(self.dice).bits()).then_some(Gap::Random));
        (result, wanted)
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
}

/// Peers of a protocol, and what their applications ask for.
///
/// The protocol derives `Clone`, `PartialEq`, `Eq` and `Hash`, and so do its messages, timers and
/// events. A `HashMap` has no `Hash`, so the compiler sees to it that no order of a hasher matters.
///
/// A handler's RNG gets one seed, which follows from the peer, its state and the event ([`dice`]).
/// A handler that uses it makes the search incomplete ([`Gap::Random`]).
pub struct Native<P: Protocol, F> {
    /// Its parameters.
    pub config: P::Config,
    /// A new peer.
    pub fresh: F,
    /// What the application of each peer asks for, one after the other. There are as many peers.
    pub asks: Vec<Vec<P::Command>>,
    /// Whether the clock is part of the state. A handler that reads it causes [`Gap::Clock`] either
    /// way.
    pub reads_clock: bool,
}

/// A handler does something else at another time, and [`Native::reads_clock`] says that it does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadsClock;

impl<P: Protocol, F> Debug for Native<P, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Native");
        shown.field("peers", &self.asks.len());
        shown.finish_non_exhaustive()
    }
}

/// A time that is not zero, to see whether a handler minds.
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
        self.handle_salted(peer, state, now, event, 0, gaps)
    }

    /// A restart has a second outcome if the protocol restores nothing: it keeps its memory.
    fn handle_salted(
        &self,
        peer: usize,
        state: Option<&Life<P>>,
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

/// The seed of the dice that a peer throws when this happens to it in this state: the same in every
/// process.
pub fn dice<S: System>(peer: usize, state: Option<&S::State>, event: &Event<'_, S>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (peer, state).hash(&mut hasher);
    match event {
        Event::Start => 0.hash(&mut hasher),
        Event::Message { from, message } => (1, from, message).hash(&mut hasher),
        Event::Timer(timer) => (2, timer).hash(&mut hasher),
        Event::Ask(number) => (3, number).hash(&mut hasher),
    }
    // Files of scenarios hold numbers of 63 bits.
    hasher.finish() >> 1
}
