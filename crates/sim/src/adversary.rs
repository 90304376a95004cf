//! [`Adversary`]: a Byzantine peer, as a decorator over an honest one's effects.
//!
//! ```text
//!   honest handler ──effects──▶ Adversary ──other effects──▶ the world
//! ```
//!
//! A Byzantine peer is an honest state machine whose outgoing effects are dropped, delayed,
//! repeated or falsified. Protocols therefore need no code for misbehaviour, any protocol can be
//! made Byzantine, and honest peers pay no overhead. [`crate::byzantine`] has the
//! protocol-independent behaviours.

use core::mem::take;
use core::time::Duration;
use std::sync::Arc;

use peerglass_core::internal::stored_text::AlteredText;
use peerglass_core::{Describe, Effect, Key, Peer, PeerKeys, Protocol, Rng, Time};
use peerglass_record::{Cause, Recorder, What};

use crate::coalition::Coalition;
use crate::fault::PeerFault;
use crate::shard::Executor;
use crate::{ControlError, Host, Simulation};

/// Separates the RNG of Byzantine behaviour from that of handlers.
const ADVERSARY_SALT: u64 = 0x6265_6e64_7321_2121;

/// Changes the effects of one peer.
pub trait Adversary<P: Protocol>: Send {
    /// Pushes the replacements for `effect` to `out`: the effect itself, one or more others, or
    /// none. `rng` is specific to this step.
    fn bend(&mut self, effect: Effect<P>, rng: &mut Rng, out: &mut Altered<P>);

    /// Sees a message that the peer receives, before its handler does. `keys` has every peer's key.
    #[doc(hidden)]
    fn observe(&mut self, _from: Peer, _message: &P::Message, _keys: PeerKeys<'_>) {}

    /// Returns the behaviour's name in records.
    fn name(&self) -> &'static str {
        "byzantine"
    }

    /// Clones the behaviour with its state, for a fork of the simulation.
    fn fork(&self) -> Box<dyn Adversary<P>>;
}

/// The effects that an adversary produces in place of the honest ones.
pub struct Altered<P: Protocol> {
    /// When the handler ran.
    pub(crate) at: Time,
    coalition: Arc<Coalition>,
    /// The effects that apply at once. An altered message comes with a description of the change.
    now: Vec<(Effect<P>, Option<&'static str>)>,
    /// The messages to send later, each with its delay and receiver.
    later: Vec<(Duration, Peer, P::Message)>,
}

impl<P: Protocol> Altered<P> {
    fn new(at: Time, coalition: Arc<Coalition>) -> Self {
        Self {
            at,
            coalition,
            now: Vec::new(),
            later: Vec::new(),
        }
    }

    /// Iterates over the peers that collude at the moment, closest to `key` first.
    pub(crate) fn accomplices(&self, key: Key) -> impl Iterator<Item = Peer> {
        self.coalition.closest(key, self.at)
    }

    /// Adds an effect that applies now.
    pub fn push(&mut self, effect: Effect<P>) {
        self.now.push((effect, None));
    }

    /// Sends `message` now, in place of an honest one. A `fault` record named `altered` follows
    /// its `sent` record and quotes `how`, such as "the vote is granted".
    pub(crate) fn send_altered(&mut self, to: Peer, message: P::Message, how: &'static str) {
        self.now.push((Effect::Send { to, message }, Some(how)));
    }

    /// Sends `message` after `delay`, unless the peer has gone down by then.
    pub fn send_later(&mut self, delay: Duration, to: Peer, message: P::Message) {
        self.later.push((delay, to, message));
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Makes `peer` Byzantine from now on, replacing any previous behaviour.
    pub fn bend(
        &mut self,
        peer: Peer,
        behaviour: Box<dyn Adversary<P>>,
    ) -> Result<(), ControlError> {
        self.fault_now(peer, PeerFault::Bend(Some(behaviour)))
    }

    /// Makes `peer` honest again. Returns false if it was already honest.
    pub fn unbend(&mut self, peer: Peer) -> bool {
        let altered = self
            .slot(peer)
            .and_then(|slot| slot.condition.as_deref())
            .is_some_and(|condition| condition.adversary.is_some());
        altered && self.fault_now(peer, PeerFault::Bend(None)).is_ok()
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// If `to` is Byzantine, shows its adversary a message that it is about to handle.
    #[inline]
    pub(crate) fn show_adversary(&mut self, from: Peer, to: Peer, message: &P::Message) {
        let condition = self.shard.expect_slot(to).condition.as_deref_mut();
        if let Some(adversary) = condition.and_then(|it| it.adversary.as_mut()) {
            adversary.observe(from, message, self.world.peer_keys());
        }
    }

    /// If `peer` is Byzantine, changes the effects that its handler has just pushed, and executes
    /// them.
    pub(crate) fn alter_effects(&mut self, peer: Peer, cause: Cause) {
        let seed = self.world.seed;
        let now = self.shard.now;
        let effects = take(&mut self.shard.effects.list);
        let slot = self.shard.expect_slot(peer);
        let order = slot.count + 1;
        let Some(behaviour) = slot
            .condition
            .as_deref_mut()
            .and_then(|condition| condition.adversary.as_mut())
        else {
            self.shard.effects.list = effects;
            return;
        };
        let mut rng = Rng::for_step(seed ^ ADVERSARY_SALT, peer, order);
        let mut altered = Altered::new(now, Arc::clone(&self.world.coalition));
        let mut withheld: Vec<(Peer, u32)> = effects.iter().filter_map(bulk_of).collect();
        effects
            .into_iter()
            .for_each(|effect| behaviour.bend(effect, &mut rng, &mut altered));
        slot.count = order;
        // Report withheld bulk data as written, or the protocol would wait for it forever.
        let later = altered.later.iter();
        let later = later.filter_map(|(_, to, message)| Some((*to, P::streamed(message)?)));
        for sent in altered
            .now
            .iter()
            .filter_map(|(it, _)| bulk_of(it))
            .chain(later)
        {
            let at = withheld.iter().position(|honest| *honest == sent);
            at.map(|at| withheld.remove(at));
        }
        for (to, bytes) in withheld {
            self.report_written(peer, to, bytes, cause);
        }
        for (delay, to, message) in altered.later {
            self.schedule_send(peer, delay, to, message, cause);
        }
        for entry in altered.now {
            match entry {
                (Effect::Send { to, message }, Some(how)) => {
                    let kind = message.name();
                    let sent = self.send(peer, to, message, cause);
                    self.log.note(now, peer, sent, |_| What::Fault {
                        name: "altered",
                        detail: AlteredText::print(kind, to, how).into(),
                    });
                }
                (effect, _) => self.apply_effect(peer, effect, cause),
            }
            if !self.is_up(peer) {
                break; // The host panicked: discard the remaining effects.
            }
        }
    }
}

/// Returns the receiver and the bulk bytes of a message that needs a stream.
fn bulk_of<P: Protocol>(effect: &Effect<P>) -> Option<(Peer, u32)> {
    match effect {
        Effect::Send { to, message } => Some((*to, P::streamed(message)?)),
        _ => None,
    }
}
