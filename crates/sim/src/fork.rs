//! Forking a simulation.
//!
//! A fork is a complete copy: peers, pending events, RNG state, clocks and the record count. Both
//! copies continue identically unless one is changed, so any difference is caused by that change. A
//! fork that is not run is a snapshot, and forking it again restores it.

use std::collections::VecDeque;

use peerglass_core::Protocol;
use peerglass_record::Recorder;

use crate::Simulation;
use crate::engine::Scheduled;
use crate::fault::PeerFault;
use crate::shard::{Effects, Envelope, Input, Pending, Shard};
use crate::slot::Slot;

impl<P, H, R> Clone for Simulation<P, H, R>
where
    P: Protocol<Command: Clone> + Clone,
    H: Clone,
    R: Recorder + Clone,
{
    fn clone(&self) -> Self {
        self.fork(self.log.recorder.clone())
    }
}

impl<P, H, R> Simulation<P, H, R>
where
    P: Protocol<Command: Clone> + Clone,
    H: Clone,
    R: Recorder,
{
    /// Returns an independent copy that records into `recorder`. Record numbers continue from this
    /// simulation's.
    #[must_use]
    pub fn fork(&self, recorder: R) -> Self {
        let mut shards = self.shards.clone();
        let log = self.log.with(recorder);
        shards
            .iter_mut()
            .for_each(|shard| shard.effects.watch(log.watches_steps()));
        Self {
            world: self.world.clone(),
            shards,
            log,
            actions: self.actions.clone(),
            next_action_at: self.next_action_at,
            now: self.now,
            sequence: self.sequence,
            rules: self.rules,
        }
    }
}

impl<P: Protocol, H, R: Recorder> Simulation<P, H, R> {
    /// Returns the number of the next record.
    #[must_use]
    pub(crate) fn records(&self) -> u64 {
        self.log.records()
    }

    /// Replaces the recorder with one of any type, and drops the old one without finishing it.
    /// Record numbers continue.
    ///
    /// # Panics
    /// If an action of [`Simulation::do_at`] is pending, because its type names the recorder's.
    #[doc(hidden)]
    #[must_use]
    pub fn with_recorder<S: Recorder>(mut self, recorder: S) -> Simulation<P, H, S> {
        let log = self.log.with(recorder);
        let mut actions = VecDeque::new();
        for shard in &mut self.shards {
            shard.effects.watch(log.watches_steps());
        }
        while let Some((time, action)) = self.actions.pop_front() {
            actions.push_back(match action {
                Scheduled::SetRule(id, rule) => (time, Scheduled::SetRule(id, rule)),
                Scheduled::LiftRule(id) => (time, Scheduled::LiftRule(id)),
                Scheduled::Call(_) => {
                    panic!("an action is pending, so the recorder cannot be replaced")
                }
            });
        }
        Simulation {
            world: self.world,
            shards: self.shards,
            log,
            actions,
            next_action_at: self.next_action_at,
            now: self.now,
            sequence: self.sequence,
            rules: self.rules,
        }
    }
}

impl<P: Protocol<Command: Clone> + Clone, H: Clone> Clone for Shard<P, H> {
    fn clone(&self) -> Self {
        Self {
            number: self.number,
            bits: self.bits,
            now: self.now,
            slots: self.slots.clone(),
            queue: self.queue.clone(),
            bulk: self.bulk.clone(),
            fifo: self.fifo.clone(),
            outbox: self.outbox.clone(),
            totals: self.totals.clone(),
            counts: self.counts,
            disks: self.disks.clone(),
            shown: self.shown.clone(),
            panics: self.panics.clone(),
            effects: Effects::new(self.effects.is_watched()),
            commands: Vec::new(),
        }
    }
}

impl<P: Protocol<Command: Clone> + Clone, H: Clone> Clone for Slot<P, H> {
    fn clone(&self) -> Self {
        Self {
            protocol: self.protocol.clone(),
            host: self.host.clone(),
            condition: self.condition.clone(),
            links: self.links.clone(),
            connections: self.connections.clone(),
            ..*self
        }
    }
}

impl<P: Protocol<Command: Clone> + Clone, H: Clone> Clone for Pending<P, H> {
    fn clone(&self) -> Self {
        Self {
            cause: self.cause,
            input: self.input.clone(),
        }
    }
}

impl<P: Protocol<Command: Clone> + Clone, H: Clone> Clone for Input<P, H> {
    fn clone(&self) -> Self {
        match self {
            Input::Join => Input::Join,
            Input::Fault(fault) => Input::Fault(Box::new(PeerFault::clone(fault))),
            Input::Packet(envelope) => Input::Packet(envelope.clone()),
            Input::Timer { timer, incarnation } => Input::Timer {
                timer: *timer,
                incarnation: *incarnation,
            },
            Input::Command {
                command,
                incarnation,
            } => Input::Command {
                command: command.clone(),
                incarnation: *incarnation,
            },
            &Input::Unreachable { peer, is_dial } => Input::Unreachable { peer, is_dial },
            Input::Written {
                to,
                bytes,
                incarnation,
            } => Input::Written {
                to: *to,
                bytes: *bytes,
                incarnation: *incarnation,
            },
            Input::Arriving { from, bytes } => Input::Arriving {
                from: *from,
                bytes: *bytes,
            },
            Input::Held {
                envelope,
                incarnation,
            } => Input::Held {
                envelope: envelope.clone(),
                incarnation: *incarnation,
            },
            Input::Injected(envelope) => Input::Injected(envelope.clone()),
            Input::Departure(queue_id) => Input::Departure(*queue_id),
            Input::Resume => Input::Resume,
        }
    }
}

impl<P: Protocol> Clone for Envelope<P> {
    fn clone(&self) -> Self {
        Self {
            message: self.message.clone(),
            ..*self
        }
    }
}
