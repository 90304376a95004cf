//! [`View`]: read-only access to a simulation, for invariants.

use peerglass_core::{Key, Peer, Protocol, Time};
use peerglass_record::Totals;

use crate::shard::{self, Input, Pending, Shard};
use crate::slot::{Slot, State};
use crate::world::World;

/// A read-only view of a simulation between two events.
pub struct View<'a, P: Protocol, H> {
    pub(crate) world: &'a World<P>,
    pub(crate) shards: &'a [Shard<P, H>],
    pub(crate) now: Time,
    pub(crate) peers: u32,
    /// The counts of the caller's requests and of link rules, from which a fork continues.
    pub(crate) sequence: u64,
    pub(crate) rules: u32,
    /// Whether this is the final check of the run.
    pub(crate) end: bool,
}

/// A peer, as passed to [`Invariant::on_peers`](super::Invariant::on_peers).
pub struct Shown<'a, P, H> {
    /// The peer's handle.
    pub peer: Peer,
    /// Its protocol state, even before it joins or after it goes down.
    pub protocol: &'a P,
    /// Its local application.
    pub host: &'a H,
    /// Whether it is up.
    pub is_up: bool,
}

impl<P: Protocol, H> View<'_, P, H> {
    /// Returns all peers, in handle order.
    #[must_use]
    pub fn shown(&self) -> Vec<Shown<'_, P, H>> {
        let shown = |peer| {
            let slot = self.slot(peer)?;
            Some(Shown {
                peer,
                protocol: &slot.protocol,
                host: &slot.host,
                is_up: slot.state == State::Up,
            })
        };
        (0..self.peers).map(Peer).filter_map(shown).collect()
    }

    /// Returns the virtual time.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns whether this is the final check of the run.
    #[must_use]
    pub fn is_end(&self) -> bool {
        self.end
    }

    /// Returns the seed of the run.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.world.seed
    }

    /// Returns the protocol's parameters.
    #[must_use]
    pub fn config(&self) -> &P::Config {
        &self.world.config
    }

    /// Returns the key of `peer`.
    #[must_use]
    pub fn key(&self, peer: Peer) -> Key {
        self.world.peer_keys().key(peer)
    }

    /// Iterates over all peers and their states, in handle order.
    pub fn peers(&self) -> impl Iterator<Item = (Peer, &P)> {
        (0..self.peers).filter_map(|peer| Some((Peer(peer), &self.slot(Peer(peer))?.protocol)))
    }

    /// Returns the state of `peer`, even before it joins or after it goes down.
    #[must_use]
    pub fn peer(&self, peer: Peer) -> Option<&P> {
        self.slot(peer).map(|slot| &slot.protocol)
    }

    /// Returns the local application of `peer`.
    #[must_use]
    pub fn host(&self, peer: Peer) -> Option<&H> {
        self.slot(peer).map(|slot| &slot.host)
    }

    /// Returns whether `peer` is up.
    #[must_use]
    pub fn alive(&self, peer: Peer) -> bool {
        self.slot(peer).is_some_and(|slot| slot.state == State::Up)
    }

    /// Returns whether `peer` has ever been up.
    #[must_use]
    pub fn has_joined(&self, peer: Peer) -> bool {
        self.slot(peer)
            .is_some_and(|slot| slot.state != State::Waiting)
    }

    /// Returns whether `peer` is up and honest, is not behind a NAT, and has never had a clock
    /// fault. Crashes, Byzantine behaviour, NATs and clock faults persist in a fault-free fork
    /// (`View::calm`).
    #[must_use]
    pub fn is_sound(&self, peer: Peer) -> bool {
        let is_faulty = |slot: &Slot<P, H>| {
            slot.condition
                .as_ref()
                .is_some_and(|c| c.adversary.is_some() || c.nat.is_some() || c.clock.is_some())
        };
        self.slot(peer)
            .is_some_and(|slot| slot.state == State::Up && !is_faulty(slot))
    }

    /// Returns the [`Adversary::name`](crate::Adversary::name) of `peer`, if it is Byzantine.
    #[must_use]
    pub fn bend(&self, peer: Peer) -> Option<&'static str> {
        Some(
            self.slot(peer)?
                .condition
                .as_ref()?
                .adversary
                .as_ref()?
                .name(),
        )
    }

    /// Returns the counts of messages, losses and events.
    #[must_use]
    pub fn totals(&self) -> Totals {
        shard::totals(self.shards)
    }

    /// Returns the number of messages that were sent and neither delivered nor dropped.
    #[must_use]
    pub fn in_flight(&self) -> u64 {
        u64::try_from(shard::counts(self.shards).in_flight).unwrap_or_default()
    }

    /// Returns whether a delivery is pending that [`View::in_flight`] does not count: a message
    /// that a Byzantine peer delays, or a notification that a peer is unreachable.
    #[must_use]
    pub(crate) fn has_delayed_deliveries(&self) -> bool {
        let mut has_any = false;
        let mut inspect = |peer: u32, pending: &Pending<P, H>| {
            let slot = self.slot(Peer(peer)).filter(|slot| slot.state == State::Up);
            has_any |= slot.is_some_and(|slot| match pending.input {
                Input::Held { incarnation, .. } => incarnation == slot.incarnation,
                Input::Unreachable { .. } => true,
                _ => false,
            });
        };
        for shard in self.shards {
            shard
                .queue
                .visit(&mut |stamp, pending| inspect(stamp.dest, pending));
            let conditions = shard
                .slots
                .iter()
                .filter_map(|slot| slot.condition.as_ref());
            for (stamp, pending) in conditions.flat_map(|condition| condition.waiting()) {
                inspect(stamp.dest, pending);
            }
        }
        has_any
    }

    /// Returns the number of messages that the network duplicated.
    #[must_use]
    pub fn duplicated(&self) -> u64 {
        shard::counts(self.shards).duplicated
    }

    fn slot(&self, peer: Peer) -> Option<&Slot<P, H>> {
        shard::slot(self.shards, peer).filter(|_| peer.0 < self.peers)
    }
}
