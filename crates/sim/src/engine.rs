//! [`Simulation`]: the state of a run, and the event loop that advances it one event at a time.
//!
//! Each step takes the earliest event from three sources. Within an instant, their order is:
//!
//! 1. scheduled actions on the whole run, such as setting a link rule;
//! 2. the events of bulk streams (`bulk.rs`);
//! 3. the event queue of the peers' inputs, ordered by [`Stamp`].
//!
//! An `Executor` then processes the event with access to one shard only, which lets shards run on
//! separate threads (`parallel.rs`). Actions run while no shard does.

use std::collections::VecDeque;
use std::sync::Arc;

use peerglass_core::{Key, Peer, Protocol, Time};
use peerglass_record::{Cause, Journal, Recorder, What};

use crate::bulk::Bulk;
use crate::fault::LinkRule;
use crate::link_rules::{LinkRules, RuleId};
use crate::network::QuantileTable;
use crate::queue::Stamp;
use crate::queue::ties::Ties;
use crate::shard::{self, CALLER, Counts, Executor, Input, Pending, Shard};
use crate::slot::Slot;
use crate::world::{ChosenKeys, Frames, World};
use crate::{Host, Network, SetupError, Transport};

/// The parameters of a new simulation.
pub struct Start<P: Protocol, R> {
    /// The seed from which every RNG is derived.
    pub seed: u64,
    /// The protocol's parameters, shared by all peers.
    pub config: P::Config,
    /// The network between all peers.
    pub network: Network,
    /// The wire format of messages: a codec, or only their sizes.
    pub frames: Frames<P::Message>,
    /// The recorder that receives the run's trace.
    pub recorder: R,
}

/// A running simulation of peers with protocol `P` and local applications `H`.
pub struct Simulation<P: Protocol, H, R> {
    pub(crate) world: World<P>,
    /// The peers and their pending events, partitioned for parallel runs. The number of shards is a
    /// power of two, and is one unless the run uses several threads.
    pub(crate) shards: Vec<Shard<P, H>>,
    pub(crate) log: Journal<R>,
    /// Scheduled actions on the run as a whole, sorted by time. Most are added in that order.
    pub(crate) actions: VecDeque<(Time, Scheduled<P, H, R>)>,
    /// The time of the first action in `actions`, cached because every step reads it.
    pub(crate) next_action_at: Time,
    pub(crate) now: Time,
    /// The number of inputs and actions that the caller has scheduled. It serves as a sequence
    /// number, which keeps simultaneous inputs to a peer in the caller's order.
    pub(crate) sequence: u64,
    /// The number of link rule ids assigned so far.
    pub(crate) rules: u32,
}

/// A callback that is applied to a simulation at a scheduled time ([`Simulation::do_at`]).
pub type Action<P, H, R> = Arc<dyn Fn(&mut Simulation<P, H, R>) + Send + Sync>;

/// A scheduled action: sets a link rule, removes one, or runs a callback.
pub(crate) enum Scheduled<P: Protocol, H, R> {
    SetRule(RuleId, LinkRule),
    LiftRule(RuleId),
    Call(Action<P, H, R>),
}

impl<P: Protocol, H, R> Clone for Scheduled<P, H, R> {
    fn clone(&self) -> Self {
        match self {
            Scheduled::SetRule(id, rule) => Scheduled::SetRule(*id, rule.clone()),
            Scheduled::LiftRule(id) => Scheduled::LiftRule(*id),
            Scheduled::Call(callback) => Scheduled::Call(Arc::clone(callback)),
        }
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Creates a simulation with no peers, at time zero.
    pub fn start(start: Start<P, R>) -> Result<Self, SetupError> {
        start.network.check()?;
        let log = Journal::new(start.recorder);
        let world = World {
            peers: 0,
            seed: start.seed,
            ties: Ties::seeded(start.seed, start.network.min_latency().is_zero()),
            config: Arc::new(start.config),
            frames: start.frames,
            access_classes: vec![start.network.access],
            quantiles: QuantileTable::of(&start.network.latency).map(Arc::new),
            network: start.network,
            link_rules: LinkRules::default(),
            taps: Vec::new(),
            records_taps: false,
            fifo: false,
            transport: Transport::Ideal,
            final_meter_reading: Time::MAX,
            traced_peers: None,
            record_filter: None,
            chosen_keys: Arc::new(ChosenKeys::new(start.seed)),
            coalition: Arc::default(),
        };
        let mut shard = Shard::new(0, 0, world.queue(), log.watches_steps());
        shard.bulk = world.network.bulk.map(|_| Bulk::new(start.seed));
        Ok(Self {
            world,
            shards: vec![shard],
            log,
            actions: VecDeque::new(),
            next_action_at: Time::MAX,
            now: Time::ZERO,
            sequence: 0,
            rules: 0,
        })
    }

    /// Processes the next event. Returns false if none is left.
    pub fn step(&mut self) -> bool {
        self.step_until(Time::MAX)
    }

    /// Processes the next event, unless it is later than `limit`. Returns whether it did.
    #[inline]
    pub(crate) fn step_until(&mut self, limit: Time) -> bool {
        let index = if self.shards.len() == 1 {
            0
        } else {
            self.first_shard()
        };
        let is_due = self.is_due(limit);
        let shard = &mut self.shards[index];
        let mut action_at = None;
        let mut stream_at = None;
        let mut queue_limit = Some(limit);
        if is_due || shard.bulk.is_some() {
            // The queue loses ties, so it may only yield a strictly earlier event.
            action_at = is_due.then_some(self.next_action_at);
            stream_at = shard
                .bulk
                .as_mut()
                .and_then(Bulk::next)
                .filter(|time| *time <= limit);
            if let Some(first) = action_at.into_iter().chain(stream_at).min() {
                queue_limit = first.as_nanos().checked_sub(1).map(Time::from_nanos);
            }
        }
        match queue_limit.and_then(|limit| shard.queue.pop(limit)) {
            Some((stamp, pending)) => {
                shard.prefetch_next(self.world.peer_keys());
                Executor::new(&self.world, shard, &mut self.log).process(stamp, pending);
                self.now = shard.now;
                if self.shards.len() > 1 {
                    self.exchange();
                }
                debug_assert!(
                    self.is_conserved(),
                    "sent = delivered + dropped + in flight"
                );
                true
            }
            None => match (action_at, stream_at) {
                (Some(time), _) if stream_at.is_none_or(|other| time <= other) => {
                    self.run_next_action()
                }
                (_, Some(time)) => {
                    Executor::new(&self.world, shard, &mut self.log).run_streams(time);
                    self.now = shard.now;
                    true
                }
                _ => false,
            },
        }
    }

    /// Returns whether a scheduled action is due at or before `limit`.
    #[inline]
    pub(crate) fn is_due(&self, limit: Time) -> bool {
        self.next_action_at <= limit && !self.actions.is_empty()
    }

    /// Returns the index of the shard with the earliest event.
    fn first_shard(&mut self) -> usize {
        let firsts = self
            .shards
            .iter_mut()
            .enumerate()
            .filter_map(|(index, shard)| Some((shard.queue.first()?, index)));
        firsts.min().map_or(0, |(_, index)| index)
    }

    /// Moves the events in all outboxes to the queues of their destination shards.
    pub(crate) fn exchange(&mut self) {
        for from in 0..self.shards.len() {
            for to in 0..self.shards.len() {
                for (stamp, pending) in core::mem::take(&mut self.shards[from].outbox[to]) {
                    self.shards[to].queue.push(stamp, pending);
                }
            }
        }
    }

    /// Runs up to and including `limit`, alternating between `process` and the scheduled actions.
    /// `process` must process all events up to and including the time that it is given.
    pub(crate) fn run_with_actions(
        &mut self,
        limit: Time,
        mut process: impl FnMut(&mut Self, Time),
    ) {
        loop {
            let due = self.is_due(limit);
            let bound = if due {
                self.next_action_at
                    .as_nanos()
                    .checked_sub(1)
                    .map(Time::from_nanos)
            } else {
                Some(limit)
            };
            if let Some(bound) = bound {
                process(self, bound);
            }
            if !due {
                return;
            }
            self.run_next_action();
        }
    }

    /// Executes the first scheduled action. Returns false if there is none.
    pub(crate) fn run_next_action(&mut self) -> bool {
        let Some((time, action)) = self.actions.pop_front() else {
            return false;
        };
        self.set_now(self.now.max(time));
        self.next_action_at = self.actions.front().map_or(Time::MAX, |(time, _)| *time);
        match action {
            Scheduled::SetRule(id, rule) => self.set_rule(id, rule),
            Scheduled::LiftRule(id) => self.lift_rule(id),
            Scheduled::Call(callback) => callback(self),
        }
        true
    }

    fn set_rule(&mut self, id: RuleId, rule: LinkRule) {
        let name = rule.what.name();
        let detail = rule.to_string();
        self.log
            .note(self.now, rule.first(), Cause::NONE, |_| What::Fault {
                name,
                detail: detail.into(),
            });
        self.world.link_rules.set(id, rule);
        self.reroute_streams();
    }

    pub(crate) fn lift_rule(&mut self, id: RuleId) {
        if let Some(rule) = self.world.link_rules.lift(id) {
            self.log
                .note(self.now, rule.first(), Cause::NONE, |_| What::Fault {
                    name: rule.what.name(),
                    detail: rule.end_text().into(),
                });
            self.reroute_streams();
        }
    }

    /// Applies a change of the link rules to all streams.
    pub(crate) fn reroute_streams(&mut self) {
        self.executor_of(Peer(0)).reroute_streams(None);
    }

    /// Returns the execution context of the shard that owns `peer`, at the current time.
    pub(crate) fn executor_of(&mut self, peer: Peer) -> Executor<'_, P, H> {
        self.set_now(self.now);
        let index = peer.index() & (self.shards.len() - 1);
        Executor::new(&self.world, &mut self.shards[index], &mut self.log)
    }

    /// Returns whether every message sent was delivered, dropped, or is in flight.
    pub(crate) fn is_conserved(&self) -> bool {
        shard::is_conserved(&self.totals(), self.counts())
    }

    pub(crate) fn counts(&self) -> Counts {
        shard::counts(&self.shards)
    }

    /// Advances the clock of every shard, including idle ones.
    pub(crate) fn set_now(&mut self, now: Time) {
        self.now = now;
        self.shards
            .iter_mut()
            .for_each(|shard| shard.now = shard.now.max(now));
    }

    pub(crate) fn shard_of(&mut self, peer: Peer) -> &mut Shard<P, H> {
        let index = peer.index() & (self.shards.len() - 1);
        &mut self.shards[index]
    }

    pub(crate) fn slot(&self, peer: Peer) -> Option<&Slot<P, H>> {
        shard::slot(&self.shards, peer)
    }

    /// Returns the key of `peer`.
    #[must_use]
    pub fn key(&self, peer: Peer) -> Key {
        self.world.peer_keys().key(peer)
    }

    /// Schedules an input that the caller requested, at `time` or now, whichever is later.
    pub(crate) fn schedule_input(&mut self, time: Time, peer: Peer, input: Input<P, H>) {
        self.sequence += 1;
        let stamp = Stamp {
            time: time.max(self.now),
            dest: peer.0,
            source: CALLER,
            order: self.sequence,
        };
        self.shard_of(peer).queue.push(
            stamp,
            Pending {
                cause: Cause::NONE,
                input,
            },
        );
    }

    /// Schedules an action at `time` or now, whichever is later, after any others at that instant.
    pub(crate) fn schedule_action(&mut self, time: Time, action: Scheduled<P, H, R>) {
        self.sequence += 1;
        let time = time.max(self.now);
        let index = self.actions.partition_point(|(other, _)| *other <= time);
        self.actions.insert(index, (time, action));
        self.next_action_at = self.next_action_at.min(time);
    }
}
