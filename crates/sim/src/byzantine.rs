//! Protocol-independent Byzantine behaviours ([`Adversary`]).
//!
//! | behaviour | effect on a message that the honest peer would send |
//! |---|---|
//! | [`Silent`] | dropped: the peer receives everything and sends nothing |
//! | [`Drop`] | dropped with a probability, or if it is of a given type |
//! | [`Delay`] | sent much later |
//! | [`Replay`] | sent, along with an earlier message to a peer that it was not meant for |
//! | [`Equivocate`] | altered differently for each receiver, but consistently for the same one |
//! | [`Lie`] | altered |
//!
//! Forging a well-formed message requires knowledge of the protocol, so the caller supplies the
//! alteration for the last two. No behaviour affects timers, events or steps: a Byzantine peer
//! keeps running like an honest one.

use core::time::Duration;

use peerglass_core::{Describe, Effect, Peer, Protocol, Rng};

use crate::{Adversary, Altered};

/// Drops every outgoing message.
#[derive(Clone, Copy, Debug, Default)]
pub struct Silent;

/// Drops outgoing messages at random.
#[derive(Clone, Debug)]
pub struct Drop {
    /// The probability of dropping a message.
    pub share: f64,
    /// The names of the message types to drop. An empty list matches all types.
    pub only: Vec<&'static str>,
}

/// Delays every outgoing message.
#[derive(Clone, Copy, Debug)]
pub struct Delay {
    /// The delay.
    pub by: Duration,
}

/// Replays earlier messages to random earlier receivers, at most 100 messages per second.
#[derive(Clone, Debug)]
pub struct Replay<M> {
    /// The maximum number of messages to keep.
    memory: usize,
    /// Earlier messages and their receivers. When it is full, a new one replaces a random entry.
    history: Vec<(Peer, M)>,
    /// The current second of the run, and the number of messages replayed in it.
    replayed: (u64, u32),
}

/// Peers that replay answer each other's replays with more of them. Without a bound their traffic
/// doubles with every round trip, and the run never ends.
const MAX_REPLAYS_PER_SECOND: u32 = 100;

impl<M> Replay<M> {
    /// Creates an adversary that keeps up to `memory` messages, and at least one. When it is full,
    /// a new message replaces a random one.
    #[must_use]
    pub fn new(memory: usize) -> Self {
        Self {
            memory: memory.max(1),
            history: Vec::new(),
            replayed: (0, 0),
        }
    }
}

/// A function that alters a message, using the given RNG.
pub type Alter<P> = fn(&mut <P as Protocol>::Message, &mut Rng);

/// Alters messages differently for each receiver, but consistently for the same one.
pub struct Equivocate<P: Protocol> {
    /// The alteration. Its RNG depends only on `seed` and the receiver.
    pub alter: Alter<P>,
    /// The seed of that RNG. Give each equivocator its own.
    pub seed: u64,
}

/// Alters every outgoing message.
pub struct Lie<P: Protocol> {
    /// The behaviour's name in records.
    pub name: &'static str,
    /// The alteration.
    pub alter: Alter<P>,
}

impl<P: Protocol> Adversary<P> for Silent {
    fn bend(&mut self, effect: Effect<P>, _: &mut Rng, out: &mut Altered<P>) {
        if !matches!(effect, Effect::Send { .. }) {
            out.push(effect);
        }
    }

    fn name(&self) -> &'static str {
        "silent"
    }

    fn fork(&self) -> Box<dyn Adversary<P>> {
        Box::new(*self)
    }
}

impl<P: Protocol> Adversary<P> for Drop {
    fn bend(&mut self, effect: Effect<P>, rng: &mut Rng, out: &mut Altered<P>) {
        let is_selected =
            |message: &P::Message| self.only.is_empty() || self.only.contains(&message.name());
        match &effect {
            Effect::Send { message, .. } if is_selected(message) && rng.chance(self.share) => {}
            _ => out.push(effect),
        }
    }

    fn name(&self) -> &'static str {
        "drop"
    }

    fn fork(&self) -> Box<dyn Adversary<P>> {
        Box::new(self.clone())
    }
}

impl<P: Protocol> Adversary<P> for Delay {
    fn bend(&mut self, effect: Effect<P>, _: &mut Rng, out: &mut Altered<P>) {
        match effect {
            Effect::Send { to, message } => out.send_later(self.by, to, message),
            other => out.push(other),
        }
    }

    fn name(&self) -> &'static str {
        "delay"
    }

    fn fork(&self) -> Box<dyn Adversary<P>> {
        Box::new(*self)
    }
}

impl<P: Protocol<Message: Send + 'static>> Adversary<P> for Replay<P::Message> {
    fn bend(&mut self, effect: Effect<P>, rng: &mut Rng, out: &mut Altered<P>) {
        let Effect::Send { to, message } = effect else {
            return out.push(effect);
        };
        let (second, count) = &mut self.replayed;
        if *second != out.at.as_secs() {
            (*second, *count) = (out.at.as_secs(), 0);
        }
        if *count < MAX_REPLAYS_PER_SECOND
            && let (Some((_, old)), Some((other, _))) =
                (rng.pick(&self.history), rng.pick(&self.history))
        {
            *count += 1;
            out.push(Effect::Send {
                to: *other,
                message: old.clone(),
            });
        }
        if self.history.len() < self.memory {
            self.history.push((to, message.clone()));
        } else {
            let at = rng.index(self.history.len());
            self.history[at] = (to, message.clone());
        }
        out.push(Effect::Send { to, message });
    }

    fn name(&self) -> &'static str {
        "replay"
    }

    fn fork(&self) -> Box<dyn Adversary<P>> {
        Box::new(self.clone())
    }
}

impl<P: Protocol + 'static> Adversary<P> for Equivocate<P> {
    fn bend(&mut self, mut effect: Effect<P>, _: &mut Rng, out: &mut Altered<P>) {
        if let Effect::Send { to, message } = &mut effect {
            (self.alter)(message, &mut Rng::for_step(self.seed, *to, 0));
        }
        out.push(effect);
    }

    fn name(&self) -> &'static str {
        "equivocate"
    }

    fn fork(&self) -> Box<dyn Adversary<P>> {
        Box::new(Self {
            alter: self.alter,
            seed: self.seed,
        })
    }
}

impl<P: Protocol + 'static> Adversary<P> for Lie<P> {
    fn bend(&mut self, mut effect: Effect<P>, rng: &mut Rng, out: &mut Altered<P>) {
        if let Effect::Send { message, .. } = &mut effect {
            (self.alter)(message, rng);
        }
        out.push(effect);
    }

    fn name(&self) -> &'static str {
        self.name
    }

    fn fork(&self) -> Box<dyn Adversary<P>> {
        Box::new(Self {
            name: self.name,
            alter: self.alter,
        })
    }
}
