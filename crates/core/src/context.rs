//! [`Cx`]: a handler's inputs and effect sink, lent by the driver for one call.
//!
//! Effects go into a borrowed sink rather than being polled or returned. In a prototype with a
//! million peers, the sink was as fast as returning a small vector, while polling per-peer queues
//! was 1.8 times slower and cost about 320 bytes per peer. Handlers that use a sink are also easier
//! to read.
//!
//! # Composition
//!
//! A parent protocol holds its children as plain fields and lends them a translated context:
//!
//! ```text
//!   parent.on_message(m)
//!      └─ cx.child(&mut events, |cx| self.child.on_message(from, inner, cx))
//!             child's Save  ──wrapped──▶ parent's sink
//!             child's Send  ──wrapped──▶ parent's sink
//!             child's Wake  ──wrapped──▶ parent's sink
//!             child's Event ───────────▶ `events`, for the parent to act on
//! ```
//!
//! Nothing is stored: the translation lives on the call stack.

use core::cell::Cell;
use core::time::Duration;

use crate::describe::Step;
use crate::effect::Told;
use crate::{Effect, Key, KeySeed, Name, Operation, Peer, Protocol, Rng, Save, Sink, Time};

// A released name.
pub use PeerKeys as Acquaintances;

/// A handler's context: the clock, configuration, peer table and RNG, and a sink for its effects.
pub struct Cx<'a, P: Protocol> {
    now: Time,
    has_read_clock: Cell<bool>,
    me: Peer,
    config: &'a P::Config,
    peer_keys: PeerKeys<'a>,
    rng: &'a mut Rng,
    sink: &'a mut (dyn Sink<P> + 'a),
}

impl<'a, P: Protocol> Cx<'a, P> {
    /// Creates a context. Drivers and tests create one for each handler call.
    pub fn new(
        now: Time,
        me: Peer,
        config: &'a P::Config,
        peer_keys: PeerKeys<'a>,
        rng: &'a mut Rng,
        sink: &'a mut (dyn Sink<P> + 'a),
    ) -> Self {
        Self {
            now,
            has_read_clock: Cell::new(false),
            me,
            config,
            peer_keys,
            rng,
            sink,
        }
    }

    /// Returns the time on this peer's clock, which is monotonic but may drift from other clocks.
    #[must_use]
    pub fn now(&self) -> Time {
        self.has_read_clock.set(true);
        self.now
    }

    /// Returns whether the handler has called [`Cx::now`]. The model checker needs this, because it
    /// does not explore every time at which a handler can run.
    #[must_use]
    pub fn has_read_clock(&self) -> bool {
        self.has_read_clock.get()
    }

    /// Returns this peer's own handle.
    #[must_use]
    pub fn me(&self) -> Peer {
        self.me
    }

    /// Returns the shared parameters. They outlive the call, so a handler can hold them while it
    /// pushes effects.
    #[must_use]
    pub fn config(&self) -> &'a P::Config {
        self.config
    }

    /// Returns the position of `peer` in the key space.
    #[must_use]
    pub fn key(&self, peer: Peer) -> Key {
        self.peer_keys.key(peer)
    }

    /// Returns the address group (IP prefix or network) of `peer`. Routing tables limit the number
    /// of peers from one group.
    #[must_use]
    pub fn group(&self, peer: Peer) -> Group {
        self.peer_keys.group(peer)
    }

    /// Returns the peer table, for algorithms that have no context because they are not protocols,
    /// such as a routing table or a lookup.
    #[must_use]
    pub fn acquaintances(&self) -> PeerKeys<'a> {
        self.peer_keys
    }

    /// Returns the random number generator (RNG) for this handler call.
    pub fn rng(&mut self) -> &mut Rng {
        self.rng
    }

    /// Sends `message` to `to`. The message may be lost. If the driver knows that sending failed,
    /// it calls [`Protocol::on_unreachable`].
    pub fn send(&mut self, to: Peer, message: P::Message) {
        self.sink.push(Effect::Send { to, message });
    }

    /// Sets `timer` to fire once after `delay`. It cannot be cancelled.
    pub fn wake_in(&mut self, delay: Duration, timer: P::Timer) {
        self.sink.push(Effect::Wake { delay, timer });
    }

    /// Emits `event` to the local application.
    pub fn emit(&mut self, event: P::Event) {
        self.sink.push(Effect::Event(Box::new(event)));
    }

    /// Saves `value` under `name`, replacing any earlier value, so that it survives a crash
    /// ([`Protocol::restore`]). The value is on disk before any other effect of this handler call
    /// is applied, even one that was pushed earlier.
    pub fn save(&mut self, name: impl Into<Name>, value: impl Into<Vec<u8>>) {
        self.sink.save(Save {
            name: name.into(),
            value: Some(value.into()),
        });
    }

    /// Deletes the value saved under `name`, atomically with this call's other saves.
    pub fn unsave(&mut self, name: impl Into<Name>) {
        self.sink.save(Save {
            name: name.into(),
            value: None,
        });
    }

    /// Returns whether the driver records the steps of algorithms.
    #[must_use]
    pub fn watched(&self) -> bool {
        self.sink.watched()
    }

    /// Records a step of `operation`. `build` receives an empty step, names it and adds its fields;
    /// it is called only if steps are recorded.
    pub fn step(&mut self, operation: Operation, build: impl FnOnce(Step) -> Step) {
        if self.watches_step(operation) {
            self.push_step(operation, build);
        }
    }

    /// Forwards [`Sink::watches_step`], for a sink that wraps this context.
    pub(crate) fn watches_step(&mut self, operation: Operation) -> bool {
        self.sink.watches_step(operation)
    }

    /// Like [`Cx::step`], for a step that changes the topology (the graph of which peer knows
    /// which): `admit`, `replace`, `evict`, `resume` or `block`. See
    /// [`Protocol::REPORTS_TOPOLOGY`]. The log of frames also needs an operation's start and end.
    pub(crate) fn link_step(&mut self, operation: Operation, build: impl FnOnce(Step) -> Step) {
        if self.watches_step(operation) || self.sink.watches_links() {
            self.push_step(operation, build);
        }
    }

    #[inline]
    fn push_step(&mut self, operation: Operation, build: impl FnOnce(Step) -> Step) {
        let mut recorded = self.sink.spare();
        recorded.operation = operation;
        recorded.step = build(core::mem::replace(&mut recorded.step, Step::new("")));
        self.sink.push(Effect::Step(recorded));
    }

    /// Returns an empty list, reusing an earlier allocation if there is one. Recycle the lists of
    /// received messages with [`Cx::take_back`]: unlike fresh memory, they are still in the CPU
    /// cache.
    #[must_use]
    pub fn lend(&mut self) -> Vec<Peer> {
        self.sink.lend()
    }

    /// Returns the allocation of `list` to the driver for reuse.
    pub fn take_back(&mut self, list: Vec<Peer>) {
        self.sink.take_back(list);
    }

    /// Calls `run` with a context for the child protocol `C`, which translates the child's effects
    /// into the parent's.
    ///
    /// The child's events are not emitted. They are appended to `events`, for the parent to handle
    /// after the child returns.
    #[inline(always)]
    pub fn child<C: Protocol, R>(
        &mut self,
        events: &mut Vec<C::Event>,
        run: impl FnOnce(&mut Cx<'_, C>) -> R,
    ) -> R
    where
        P: Compose<C>,
    {
        let mut child_sink = ChildSink {
            parent: &mut *self.sink,
            events,
        };
        let mut cx = Cx {
            now: self.now,
            has_read_clock: self.has_read_clock.clone(),
            me: self.me,
            config: P::config(self.config),
            peer_keys: self.peer_keys,
            rng: self.rng,
            sink: &mut child_sink,
        };
        let result = run(&mut cx);
        self.has_read_clock = cx.has_read_clock;
        result
    }
}

/// The mapping between the types of a parent protocol and those of its child `C`.
pub trait Compose<C: Protocol>: Protocol {
    /// Returns the child's part of the parent's parameters.
    fn config(config: &Self::Config) -> &C::Config;
    /// Wraps a message of the child in the parent's message type.
    fn message(message: C::Message) -> Self::Message;
    /// Wraps a timer of the child in the parent's timer type.
    fn timer(timer: C::Timer) -> Self::Timer;
    /// Maps a save of the child to a save of the parent. If several children save state, or the
    /// parent does too, give each child its own namespace ([`Save::under`]) and restore it from
    /// that namespace ([`Saved::part`](crate::Saved::part)).
    fn save(save: Save) -> Save {
        save
    }
}

struct ChildSink<'s, P: Protocol, C: Protocol> {
    parent: &'s mut (dyn Sink<P> + 's),
    events: &'s mut Vec<C::Event>,
}

impl<C: Protocol, P: Compose<C>> Sink<C> for ChildSink<'_, P, C> {
    fn push(&mut self, effect: Effect<C>) {
        match effect {
            Effect::Send { to, message } => self.parent.push(Effect::Send {
                to,
                message: P::message(message),
            }),
            Effect::Wake { delay, timer } => self.parent.push(Effect::Wake {
                delay,
                timer: P::timer(timer),
            }),
            Effect::Event(event) => self.events.push(*event),
            Effect::Step(step) => self.parent.push(Effect::Step(step)),
        }
    }

    fn save(&mut self, save: Save) {
        self.parent.save(P::save(save));
    }

    fn watched(&self) -> bool {
        self.parent.watched()
    }

    fn watches_step(&mut self, operation: Operation) -> bool {
        self.parent.watches_step(operation)
    }

    fn watches_links(&self) -> bool {
        self.parent.watches_links()
    }

    fn spare(&mut self) -> Box<Told> {
        self.parent.spare()
    }

    fn lend(&mut self) -> Vec<Peer> {
        self.parent.lend()
    }

    fn take_back(&mut self, list: Vec<Peer>) {
        self.parent.take_back(list);
    }
}

/// The peer table: information about other peers, by handle.
#[derive(Clone, Copy)]
#[doc(alias = "PeerTable")]
pub enum PeerKeys<'a> {
    /// Keys are computed from handles by a mixing function. In the simulator this is faster than a
    /// table lookup that misses the cache.
    Derived(KeySeed),
    /// The driver's address book.
    Known(&'a dyn Known),
}

impl PeerKeys<'_> {
    /// Creates a table that derives each key from `seed` and the peer's handle, as in a simulation.
    #[must_use]
    pub const fn derived(seed: u64) -> Self {
        PeerKeys::Derived(KeySeed::new(seed))
    }

    /// Returns the position of `peer` in the key space.
    #[must_use]
    #[inline]
    pub fn key(&self, peer: Peer) -> Key {
        match self {
            PeerKeys::Derived(seed) => seed.key(peer),
            PeerKeys::Known(known) => known.key(peer),
        }
    }

    /// Returns the most significant 64 bits of the key of `peer`. Deriving them takes a quarter of
    /// the work, and they almost always suffice to order keys.
    #[must_use]
    #[inline]
    pub fn key_high(&self, peer: Peer) -> u64 {
        match self {
            PeerKeys::Derived(seed) => seed.high(peer),
            PeerKeys::Known(known) => known.key(peer).high(),
        }
    }

    /// Returns the address group of `peer`.
    #[must_use]
    pub fn group(&self, peer: Peer) -> Group {
        match self {
            PeerKeys::Derived(_) => Group::NONE,
            PeerKeys::Known(known) => known.group(peer),
        }
    }
}

/// A table of peers that a driver keeps.
pub trait Known {
    /// Returns the position of `peer` in the key space.
    fn key(&self, peer: Peer) -> Key;
    /// Returns the address group of `peer`. No limit applies to [`Group::NONE`], the default.
    fn group(&self, _peer: Peer) -> Group {
        Group::NONE
    }
    /// Returns whether the table belongs to the simulator or the model checker.
    #[doc(hidden)]
    fn is_simulated(&self) -> bool {
        false
    }
}

/// An address group: peers that one operator may control, such as an IPv4 /16, an IPv6 /32 or an
/// autonomous system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Group(pub u64);

impl Group {
    /// The absence of a group. Per-group limits do not apply to it.
    pub const NONE: Group = Group(0);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Describe;

    /// Adds up the numbers that it receives, and sends and emits each new total.
    #[derive(Default)]
    struct Counter {
        sum: u32,
    }

    #[derive(Clone, Copy, Debug, PartialEq)]
    struct Number(u32);
    impl Describe for Number {
        fn name(&self) -> &'static str {
            "WORD"
        }
    }

    impl Protocol for Counter {
        type Config = u32;
        type Message = Number;
        type Timer = Number;
        type Command = Number;
        type Event = Number;
        fn start(&mut self, cx: &mut Cx<'_, Self>) {
            cx.wake_in(Duration::from_secs(1), Number(*cx.config()));
        }
        fn on_message(&mut self, from: Peer, message: Number, cx: &mut Cx<'_, Self>) {
            self.sum += message.0;
            cx.step(
                Operation {
                    protocol: "counter",
                    number: 1,
                },
                |step| step.named("heard").with("from", from),
            );
            cx.send(from, Number(self.sum));
            cx.emit(Number(self.sum));
        }
        fn on_timer(&mut self, _: Number, _: &mut Cx<'_, Self>) {}
        fn on_command(&mut self, _: Number, _: &mut Cx<'_, Self>) {}
        fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}
        fn peers(&self, _: &mut dyn FnMut(Peer)) {}
    }

    /// Wraps a counter and adds up its events.
    #[derive(Default)]
    struct Parent {
        child: Counter,
        total: u32,
    }

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum ParentMessage {
        Child(Number),
    }
    impl Describe for ParentMessage {
        fn name(&self) -> &'static str {
            "CHILD"
        }
    }

    impl Compose<Counter> for Parent {
        fn config(config: &(u32, u32)) -> &u32 {
            &config.1
        }
        fn message(message: Number) -> ParentMessage {
            ParentMessage::Child(message)
        }
        fn timer(timer: Number) -> ParentMessage {
            ParentMessage::Child(timer)
        }
    }

    impl Protocol for Parent {
        type Config = (u32, u32);
        type Message = ParentMessage;
        type Timer = ParentMessage;
        type Command = Number;
        type Event = Number;
        fn start(&mut self, cx: &mut Cx<'_, Self>) {
            cx.child(&mut Vec::new(), |cx| self.child.start(cx));
        }
        fn on_message(
            &mut self,
            from: Peer,
            ParentMessage::Child(word): ParentMessage,
            cx: &mut Cx<'_, Self>,
        ) {
            let mut events = Vec::new();
            cx.child(&mut events, |cx| self.child.on_message(from, word, cx));
            for Number(n) in events {
                self.total += n;
                cx.emit(Number(self.total));
            }
        }
        fn on_timer(&mut self, _: ParentMessage, _: &mut Cx<'_, Self>) {}
        fn on_command(&mut self, _: Number, _: &mut Cx<'_, Self>) {}
        fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}
        fn peers(&self, _: &mut dyn FnMut(Peer)) {}
    }

    fn run(
        parent: &mut Parent,
        input: impl FnOnce(&mut Parent, &mut Cx<'_, Parent>),
    ) -> Vec<Effect<Parent>> {
        let mut effects = Vec::new();
        let mut rng = Rng::new(1);
        let mut cx = Cx::new(
            Time::ZERO,
            Peer(0),
            &(3, 5),
            PeerKeys::derived(1),
            &mut rng,
            &mut effects,
        );
        input(parent, &mut cx);
        effects
    }

    #[test]
    fn a_child_sees_its_own_config_and_its_timer_is_wrapped() {
        let effects = run(&mut Parent::default(), |p, cx| p.start(cx));
        std::assert_matches!(
            effects[..],
            [Effect::Wake { delay, timer: ParentMessage::Child(Number(5)) }]
                if delay == Duration::from_secs(1)
        );
    }

    #[test]
    fn a_parent_has_read_the_clock_once_a_child_has() {
        run(&mut Parent::default(), |parent, cx| {
            parent.start(cx);
            assert!(!cx.has_read_clock());
            cx.child::<Counter, _>(&mut Vec::new(), |cx| cx.now());
            parent.start(cx);
            assert!(cx.has_read_clock());
        });
    }

    #[test]
    fn a_childs_messages_and_steps_pass_and_its_events_stay_with_the_parent() {
        let mut parent = Parent::default();
        let effects = run(&mut parent, |p, cx| {
            p.on_message(Peer(9), ParentMessage::Child(Number(2)), cx)
        });
        let [
            Effect::Step(recorded),
            Effect::Send {
                to: Peer(9),
                message: ParentMessage::Child(Number(2)),
            },
            Effect::Event(event),
        ] = &effects[..]
        else {
            panic!("step, send and the parent's own event, in the order pushed");
        };
        assert_eq!((recorded.step.name, **event), ("heard", Number(2)));
        assert_eq!(parent.total, 2);
    }
}
