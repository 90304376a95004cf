//! One step of a peer: calls a handler and applies its effects.

use core::mem::take;
use core::time::Duration;
use std::panic::{AssertUnwindSafe, catch_unwind};

use peerglass_core::{Cx, Describe, Effect, Peer, Protocol, Rng};
use peerglass_record::internal::JournalExt;
use peerglass_record::{Cause, Focus, What};

use crate::queue::Stamp;
use crate::shard::{Executor, Input, Pending, Shard, source};
use crate::slot::State;
use crate::{Host, HostCx};

/// Separates the RNG of hosts from that of protocols.
const HOST_SALT: u64 = 0x686f_7374_7321_2121;

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    #[inline]
    pub(crate) fn is_up(&self, peer: Peer) -> bool {
        self.shard
            .slot(peer)
            .is_some_and(|slot| slot.state == State::Up)
    }

    /// Returns whether `peer` is up and still in this `incarnation`.
    fn is_incarnation(&self, peer: Peer, incarnation: u32) -> bool {
        self.shard
            .slot(peer)
            .is_some_and(|slot| slot.state == State::Up && slot.incarnation == incarnation)
    }

    /// Calls a handler of `peer`, which must be up, and applies its effects. `cause` is the record
    /// of the input.
    ///
    /// By contract, effects apply after the handler returns. If it panics, they are discarded.
    #[inline]
    pub(crate) fn handle(
        &mut self,
        peer: Peer,
        cause: Cause,
        run: impl FnOnce(&mut P, &mut Cx<'_, P>),
    ) {
        let Shard {
            bits,
            now,
            slots,
            effects,
            ..
        } = &mut *self.shard;
        if let Some(is_traced) = &self.world.traced_peers {
            effects.watch(self.log.watches_steps() && is_traced(peer));
        }
        // A trace of only the topology still needs the steps that change links between peers.
        effects.links = matches!(self.log.focus(), Focus::Topology | Focus::Frames);
        effects.unbuilt_steps = 0;
        let slot = &mut slots[peer.index() >> *bits];
        let mut rng = Rng::for_step(self.world.seed, peer, slot.tick());
        let now = slot.clock(*now);
        let mut cx = Cx::new(
            now,
            peer,
            &*self.world.config,
            self.world.peer_keys(),
            &mut rng,
            effects,
        );
        // A panic crashes the peer, so a half-updated state is only inspected. It runs again only
        // if the peer is restarted and the protocol does not restore itself from disk.
        match catch_unwind(AssertUnwindSafe(|| run(&mut slot.protocol, &mut cx))) {
            Ok(()) => {
                let has_condition = slot.condition.is_some();
                while let Some(operation) = self.shard.effects.operations.pop() {
                    self.log.note_operation(self.shard.now, peer, operation);
                }
                if !self.shard.effects.saves.is_empty() && !self.save(peer, cause) {
                    return;
                }
                if has_condition {
                    self.alter_effects(peer, cause);
                }
                self.apply(peer, cause);
                if self.shard.effects.links {
                    self.log.skip(self.shard.effects.unbuilt_steps);
                    self.show_host(peer, now);
                } else if self.shard.effects.is_watched() {
                    self.show(peer, now, cause);
                }
            }
            Err(panic) => {
                self.shard.effects.list.clear();
                self.shard.effects.saves.clear();
                self.shard.effects.operations.clear();
                self.panicked(peer, cause, &*panic);
            }
        }
    }

    #[inline]
    fn apply(&mut self, peer: Peer, cause: Cause) {
        if self.shard.effects.list.len() <= 1 {
            // The common case is a single message.
            if let Some(effect) = self.shard.effects.list.pop() {
                self.apply_effect(peer, effect, cause);
            }
            return;
        }
        let mut effects = take(&mut self.shard.effects.list);
        for effect in effects.drain(..) {
            let is_event = matches!(effect, Effect::Event(_));
            self.apply_effect(peer, effect, cause);
            if is_event && !self.is_up(peer) {
                break; // The host panicked: discard the remaining effects.
            }
        }
        self.shard.effects.list = effects;
    }

    #[inline]
    pub(crate) fn apply_effect(&mut self, peer: Peer, effect: Effect<P>, cause: Cause) {
        match effect {
            Effect::Send { to, message } => _ = self.send(peer, to, message, cause),
            Effect::Wake { delay, timer } => self.wake(peer, delay, timer, cause),
            Effect::Event(event) => self.emit(peer, *event, cause),
            Effect::Step(mut step) => {
                self.log.note_step(self.shard.now, peer, cause, &mut step);
                self.shard.effects.keep(step);
            }
        }
    }

    /// Returns the stamp of an event that `peer` schedules for itself, after `delay` on its own
    /// clock.
    fn own_stamp(&mut self, peer: Peer, delay: Duration) -> Stamp {
        let now = self.shard.now;
        let slot = self.shard.expect_slot(peer);
        let clock = slot
            .condition
            .as_deref()
            .and_then(|condition| condition.clock.as_ref());
        let delay = clock.map_or(delay, |clock| clock.true_length(delay));
        Stamp {
            time: now + delay,
            dest: peer.0,
            source: source(peer),
            order: slot.tick(),
        }
    }

    fn wake(&mut self, peer: Peer, delay: Duration, timer: P::Timer, cause: Cause) {
        let stamp = self.own_stamp(peer, delay);
        let incarnation = self.shard.expect_slot(peer).incarnation;
        self.shard.push(
            stamp,
            Pending {
                cause,
                input: Input::Timer { timer, incarnation },
            },
        );
    }

    /// Fires a timer, unless the incarnation that set it has ended.
    pub(crate) fn fire(&mut self, peer: Peer, timer: P::Timer, incarnation: u32, cause: Cause) {
        if !self.is_incarnation(peer, incarnation) {
            self.shard.counts.ignored += 1;
            return;
        }
        let cause = self.log.note_timer(self.shard.now, peer, cause, &timer);
        self.handle(peer, cause, |protocol, cx| protocol.on_timer(timer, cx));
    }

    /// Reports that a stream has accepted bulk data, unless the incarnation that sent the data has
    /// ended.
    pub(crate) fn written(
        &mut self,
        peer: Peer,
        to: Peer,
        bytes: u32,
        incarnation: u32,
        cause: Cause,
    ) {
        if self.is_incarnation(peer, incarnation) {
            self.handle(peer, cause, |protocol, cx| {
                protocol.on_written(to, bytes.into(), cx)
            });
        }
    }

    /// Reports a partly received message.
    pub(crate) fn arriving(&mut self, peer: Peer, from: Peer, bytes: u32) {
        if self.is_up(peer) {
            self.handle(peer, Cause::NONE, |protocol, cx| {
                protocol.on_arriving(from, bytes.into(), cx)
            });
        }
    }

    /// Handles a command from the local application.
    pub(crate) fn command(
        &mut self,
        peer: Peer,
        command: P::Command,
        incarnation: Option<u32>,
        cause: Cause,
    ) {
        if !incarnation.map_or_else(
            || self.is_up(peer),
            |incarnation| self.is_incarnation(peer, incarnation),
        ) {
            self.shard.counts.ignored += 1;
            return;
        }
        let cause = (self.log).note_local(self.shard.now, peer, cause, What::Command, &command);
        self.shard.expect_slot(peer).host.on_issued(&command);
        self.handle(peer, cause, |protocol, cx| protocol.on_command(command, cx));
    }

    /// Sends a delayed message, unless the incarnation that delayed it has ended.
    pub(crate) fn send_delayed(
        &mut self,
        peer: Peer,
        (to, message): (Peer, P::Message),
        incarnation: u32,
        cause: Cause,
    ) {
        if self.is_incarnation(peer, incarnation) {
            self.send(peer, to, message, cause);
        } else {
            self.shard.counts.ignored += 1;
        }
    }

    /// Schedules `peer` to send a message after `delay`.
    pub(crate) fn schedule_send(
        &mut self,
        peer: Peer,
        delay: Duration,
        to: Peer,
        message: P::Message,
        cause: Cause,
    ) {
        let now = self.shard.now;
        let slot = self.shard.expect_slot(peer);
        let stamp = Stamp {
            time: now + delay,
            dest: peer.0,
            source: source(peer),
            order: slot.tick(),
        };
        let input = Input::Held {
            envelope: Box::new((to, message)),
            incarnation: slot.incarnation,
        };
        self.shard.push(stamp, Pending { cause, input });
    }

    fn emit(&mut self, peer: Peer, event: P::Event, cause: Cause) {
        self.shard.totals.event(event.name());
        let cause = (self.log).note_local(self.shard.now, peer, cause, What::Event, &event);
        self.with_host(peer, cause, |host, world| host.on_event(event, world));
    }

    /// Calls the peer's host and schedules its commands. A panic in the host crashes the peer.
    pub(crate) fn with_host(
        &mut self,
        peer: Peer,
        cause: Cause,
        run: impl FnOnce(&mut H, &mut HostCx<'_, P>),
    ) {
        // `call_host` takes a `dyn` closure so that it is not monomorphised for each caller.
        let mut run = Some(run);
        self.call_host(peer, cause, &mut |host, world| {
            if let Some(run) = run.take() {
                run(host, world);
            }
        });
    }

    fn call_host(
        &mut self,
        peer: Peer,
        cause: Cause,
        run: &mut dyn FnMut(&mut H, &mut HostCx<'_, P>),
    ) {
        let mut commands = take(&mut self.shard.commands);
        let now = self.shard.now;
        let seed = self.world.seed;
        let index = peer.index() >> self.shard.bits;
        let has_streams = self.shard.bulk.is_some();
        let (before, rest) = self.shard.slots.split_at_mut(index);
        let (own, after) = rest.split_at_mut(1);
        let has_left = |other: Peer| {
            let slot = match other.index().checked_sub(index + 1) {
                Some(at) => after.get(at),
                None => before.get(other.index()),
            };
            has_streams && slot.is_some_and(|slot| slot.has_left(now))
        };
        let slot = &mut own[0];
        let was_staying = slot.host.leaves_at().is_none();
        let rng = Rng::for_step(seed ^ HOST_SALT, peer, slot.tick());
        let peer_keys = self.world.peer_keys();
        let mut world = HostCx {
            now,
            me: peer,
            peer_keys,
            rng,
            has_left: &has_left,
            config: &*self.world.config,
            commands: &mut commands,
        };
        let outcome = catch_unwind(AssertUnwindSafe(|| run(&mut slot.host, &mut world)));
        if let Some(time) = slot.host.leaves_at().filter(|_| was_staying) {
            self.schedule_leave(peer, time);
        }
        if let Err(panic) = outcome {
            commands.clear();
            self.panicked(peer, cause, &*panic);
        }
        for (delay, command) in commands.drain(..) {
            let stamp = self.own_stamp(peer, delay);
            let input = Input::Command {
                command: Box::new(command),
                incarnation: Some(self.shard.expect_slot(peer).incarnation),
            };
            self.shard.push(stamp, Pending { cause, input });
        }
        self.shard.commands = commands;
    }
}
