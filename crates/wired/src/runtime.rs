//! [`Runtime`]: a protocol with its timers, and the persist-before-send rule.
//!
//! A driver collects the effects of one or more handler calls in a [`Batch`], writes the batch's
//! saves to disk, and only then takes its outputs:
//!
//! ```text
//!   Runtime::call ──▶ Batch ──take_saves──▶ disk
//!                       └────next_output──▶ timers; messages, events and steps for the driver
//! ```
//!
//! The runtime performs no I/O, so the write may be blocking or asynchronous, and one write may
//! cover many calls (group commit). [`Wired`](crate::Wired) adds a codec and erases the types.
//! Messaging and chat use the runtime directly, because they call methods of their protocols.

use std::collections::VecDeque;

use peerglass_core::{Cx, Effect, Peer, PeerKeys, Protocol, Rng, Save, Shown, Sink, Time, Told};
use peerglass_record::Cause;

use crate::timers::Timers;

/// A protocol and the timers that it has set.
pub struct Runtime<P: Protocol> {
    protocol: P,
    timers: Timers<P::Timer>,
    /// The last snapshot of the state's fields (`Protocol::show`), to detect changes. `None` unless
    /// steps are recorded.
    snapshot: Option<Shown>,
}

/// The inputs that the driver supplies for one call of a handler.
pub struct Environment<'a, P: Protocol> {
    /// The time on the peer's clock.
    pub now: Time,
    /// The peer's own handle.
    pub me: Peer,
    /// The protocol's parameters.
    pub config: &'a P::Config,
    /// The peer table: the keys and address groups (such as IP prefixes) of other peers.
    pub acquaintances: PeerKeys<'a>,
    /// The random number generator.
    pub rng: &'a mut Rng,
    /// The record that caused the call. Its outputs and timers inherit it.
    pub cause: Cause,
    /// Whether the steps of algorithms are recorded.
    pub watches_steps: bool,
}

/// The saves and effects of one or more calls, in order.
pub struct Batch<P: Protocol> {
    saves: Vec<Save>,
    effects: VecDeque<(Time, Cause, Effect<P>)>,
}

/// An effect that the driver has to carry out.
pub enum Output<P: Protocol> {
    /// A message to send, and its receiver.
    Send(Peer, P::Message),
    /// An event for the application, and the time of its call.
    Event(Time, Box<P::Event>),
    /// A step of an algorithm to record, and the time of its call.
    Step(Time, Box<Told>),
}

impl<P: Protocol> Runtime<P> {
    /// Wraps a protocol that has not been started.
    pub fn new(protocol: P) -> Self {
        Self {
            protocol,
            timers: Timers::new(),
            snapshot: None,
        }
    }

    /// Calls `handler`, and appends its saves and effects to `batch`. If steps are recorded, it
    /// then appends a step for each changed field ([`Protocol::show`]).
    pub fn call<R>(
        &mut self,
        batch: &mut Batch<P>,
        env: Environment<'_, P>,
        handler: impl FnOnce(&mut P, &mut Cx<'_, P>) -> R,
    ) -> R {
        let mut sink = BatchSink {
            batch,
            now: env.now,
            cause: env.cause,
            watches_steps: env.watches_steps,
        };
        let mut cx = Cx::new(
            env.now,
            env.me,
            env.config,
            env.acquaintances,
            env.rng,
            &mut sink,
        );
        let result = handler(&mut self.protocol, &mut cx);
        if env.watches_steps {
            self.show(env.me, env.config, env.acquaintances, &mut sink);
        } else {
            // When recording resumes, it must start with all fields, not only the changed ones.
            self.snapshot = None;
        }
        result
    }

    /// Appends a step to `sink` for each state field that has changed since the last snapshot.
    fn show(
        &mut self,
        me: Peer,
        config: &P::Config,
        peer_keys: PeerKeys<'_>,
        sink: &mut BatchSink<'_, P>,
    ) {
        self.snapshot.get_or_insert_default().update(
            sink.now,
            me,
            peer_keys,
            |show| self.protocol.show(config, show),
            |step| sink.push(Effect::Step(Box::new(step))),
        );
    }

    /// Returns the next output of `batch` with its cause, and sets the timers that precede it.
    /// Returns `None` at the end of the batch, and while its saves have not been taken.
    pub fn next_output(&mut self, batch: &mut Batch<P>) -> Option<(Output<P>, Cause)> {
        if !batch.saves.is_empty() {
            return None;
        }
        loop {
            let (at, cause, effect) = batch.effects.pop_front()?;
            match effect {
                Effect::Wake { delay, timer } => self.timers.set(at + delay, timer, cause),
                Effect::Send { to, message } => return Some((Output::Send(to, message), cause)),
                Effect::Event(event) => return Some((Output::Event(at, event), cause)),
                Effect::Step(step) => return Some((Output::Step(at, step), cause)),
            }
        }
    }

    /// Returns when the next timer is due.
    pub fn next_timer(&self) -> Option<Time> {
        self.timers.next()
    }

    /// Removes and returns the earliest timer that is due at `now`, with its cause.
    pub fn due_timer(&mut self, now: Time) -> Option<(P::Timer, Cause)> {
        self.timers.due(now)
    }

    /// Returns the protocol's state.
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// Discards the timers and returns the protocol's state.
    pub fn into_protocol(self) -> P {
        self.protocol
    }
}

impl<P: Protocol> Batch<P> {
    /// Removes and returns the saves, if there are any. The driver must make them durable before it
    /// calls [`Runtime::next_output`], and drop the batch if it cannot.
    #[must_use]
    pub fn take_saves(&mut self) -> Option<Vec<Save>> {
        (!self.saves.is_empty()).then(|| std::mem::take(&mut self.saves))
    }

    /// Returns the receivers of the messages that are still in the batch.
    pub(crate) fn receivers(&self) -> impl Iterator<Item = Peer> {
        self.effects.iter().filter_map(|(.., effect)| match effect {
            Effect::Send { to, .. } => Some(*to),
            _ => None,
        })
    }
}

impl<P: Protocol> Default for Batch<P> {
    fn default() -> Self {
        Self {
            saves: Vec::new(),
            effects: VecDeque::new(),
        }
    }
}

/// Appends the saves and effects of one call to a batch.
struct BatchSink<'a, P: Protocol> {
    batch: &'a mut Batch<P>,
    now: Time,
    cause: Cause,
    /// Whether the steps of algorithms are recorded.
    watches_steps: bool,
}

impl<P: Protocol> Sink<P> for BatchSink<'_, P> {
    fn push(&mut self, effect: Effect<P>) {
        self.batch.effects.push_back((self.now, self.cause, effect));
    }

    fn save(&mut self, save: Save) {
        self.batch.saves.push(save);
    }

    fn watched(&self) -> bool {
        self.watches_steps
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use peerglass_core::{Describe, Show};

    use super::*;

    /// Echoes each message, sets a timer and saves, in that order.
    struct Echo;

    #[derive(Clone, Copy, Debug, PartialEq)]
    struct Byte(u8);

    impl Describe for Byte {
        fn name(&self) -> &'static str {
            "BYTE"
        }
    }

    impl Protocol for Echo {
        type Config = ();
        type Message = Byte;
        type Timer = Byte;
        type Command = Byte;
        type Event = Byte;

        fn start(&mut self, _: &mut Cx<'_, Self>) {}
        fn on_message(&mut self, from: Peer, byte: Byte, cx: &mut Cx<'_, Self>) {
            cx.send(from, byte);
            cx.wake_in(Duration::from_secs(10), byte);
            cx.save("last", [byte.0]);
        }
        fn on_timer(&mut self, _: Byte, _: &mut Cx<'_, Self>) {}
        fn on_command(&mut self, _: Byte, _: &mut Cx<'_, Self>) {}
        fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}
        fn peers(&self, _: &mut dyn FnMut(Peer)) {}
        fn show(&self, (): &(), show: &mut Show<'_>) {
            show.role("role", "echo");
        }
    }

    #[test]
    fn an_unchanged_field_is_recorded_once_for_each_period_of_watching() {
        let mut runtime = Runtime::new(Echo);
        let mut batch = Batch::default();
        let steps = [false, true, true, false, true].map(|watches_steps| {
            let env = Environment {
                now: Time::ZERO,
                me: Peer(0),
                config: &(),
                acquaintances: PeerKeys::derived(0),
                rng: &mut Rng::new(1),
                cause: Cause::NONE,
                watches_steps,
            };
            runtime.call(&mut batch, env, Echo::start);
            matches!(runtime.next_output(&mut batch), Some((Output::Step(..), _)))
        });
        assert_eq!(steps, [false, true, false, false, true]);
    }

    #[test]
    fn a_batch_releases_nothing_before_its_saves_and_keeps_the_order_and_time_of_calls() {
        let mut runtime = Runtime::new(Echo);
        let mut batch = Batch::default();
        for n in [1, 2] {
            let env = Environment {
                now: Time::from_secs(n.into()),
                me: Peer(0),
                config: &(),
                acquaintances: PeerKeys::derived(0),
                rng: &mut Rng::new(1),
                cause: Cause::NONE,
                watches_steps: false,
            };
            runtime.call(&mut batch, env, |echo, cx| {
                echo.on_message(Peer(7), Byte(n), cx)
            });
        }
        assert!(runtime.next_output(&mut batch).is_none());
        assert_eq!(runtime.next_timer(), None);

        assert_eq!(batch.take_saves().unwrap().len(), 2);
        for n in [1, 2] {
            let output = runtime.next_output(&mut batch);
            assert!(matches!(output, Some((Output::Send(Peer(7), byte), _)) if byte == Byte(n)));
        }
        assert!(runtime.next_output(&mut batch).is_none());
        assert_eq!(
            runtime.due_timer(Time::from_secs(11)),
            Some((Byte(1), Cause::NONE))
        );
        assert_eq!(runtime.next_timer(), Some(Time::from_secs(12)));
    }
}
