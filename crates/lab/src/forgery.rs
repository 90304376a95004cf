//! Byzantine behaviours that depend on the protocol: a [`Forgery`] as an [`Adversary`].

use peerglass_core::{Effect, Peer, Protocol, Rng};
use peerglass_sim::internal::AlteredExt;
use peerglass_sim::{Adversary, Altered};

use crate::scenario::{Behaviour, Lie};

/// Alters a message that the Byzantine peer `from` sends to `to`, and leaves it well-formed.
/// Returns a description of the change, or `None` if the message is unchanged. The description goes
/// into the records.
///
/// For [`Behaviour::Equivocate`], the RNG is the same for all messages to one receiver.
pub type Forgery<M> =
    fn(message: &mut M, from: Peer, to: Peer, rng: &mut Rng) -> Option<&'static str>;

/// Returns whether the built-in equivocators deceive `receiver`. Other peers get unaltered
/// messages.
pub(crate) fn is_deceived(receiver: Peer) -> bool {
    receiver.0 % 2 == 1
}

/// Returns the name of a behaviour in the records.
pub(crate) const fn name(behaviour: Behaviour) -> &'static str {
    match behaviour {
        Behaviour::Silent => "silent",
        Behaviour::Delay(_) => "delay",
        Behaviour::Replay => "replay",
        Behaviour::Drop(_) => "drop",
        Behaviour::Corrupt(_) => "corrupt",
        Behaviour::Equivocate => "equivocate",
        Behaviour::FreeRide => "free ride",
        Behaviour::Lie(Lie::Contacts) => "lie about contacts",
        Behaviour::Lie(Lie::Values) => "lie about values",
        Behaviour::Lie(Lie::Providers) => "lie about providers",
    }
}

/// A Byzantine peer that applies a forgery to the messages that it sends.
pub(crate) struct Forger<M> {
    pub(crate) behaviour: Behaviour,
    pub(crate) me: Peer,
    pub(crate) forgery: Forgery<M>,
}

impl<P: Protocol<Message: 'static>> Adversary<P> for Forger<P::Message> {
    fn bend(&mut self, effect: Effect<P>, rng: &mut Rng, out: &mut Altered<P>) {
        let Self { me, forgery, .. } = *self;
        alter(effect, out, |message, to, _| {
            let change = |rng: &mut Rng| forgery(message, me, to, rng);
            with_rng(self.behaviour, me, to, rng, change)
        });
    }

    fn name(&self) -> &'static str {
        name(self.behaviour)
    }

    fn fork(&self) -> Box<dyn Adversary<P>> {
        Box::new(Self { ..*self })
    }
}

/// Calls `change` for a message from `me` to `to`, unless `behaviour` corrupts only a fraction of
/// the messages and this one is not selected. An equivocator's RNG depends only on the receiver.
pub(crate) fn with_rng(
    behaviour: Behaviour,
    me: Peer,
    to: Peer,
    rng: &mut Rng,
    change: impl FnOnce(&mut Rng) -> Option<&'static str>,
) -> Option<&'static str> {
    match behaviour {
        Behaviour::Corrupt(share) if !rng.chance(share.0) => None,
        Behaviour::Equivocate => change(&mut Rng::for_step(u64::from(me.0), to, 0)),
        _ => change(rng),
    }
}

/// Forwards `effect` to `out`. If it sends a message, `change` may alter the message first, and
/// returns a description of the change.
pub(crate) fn alter<P: Protocol>(
    effect: Effect<P>,
    out: &mut Altered<P>,
    change: impl FnOnce(&mut P::Message, Peer, &Altered<P>) -> Option<&'static str>,
) {
    let Effect::Send { to, mut message } = effect else {
        return out.push(effect);
    };
    match change(&mut message, to, out) {
        Some(how) => out.send_altered(to, message, how),
        None => out.push(Effect::Send { to, message }),
    }
}
