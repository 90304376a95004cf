//! [`Simulation`]: the state of a run, and the event loop that advances it one event at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use peerglass_core::{Key, Peer, Protocol, Time};
use peerglass_record::{Cause, Journal, Recorder, What};

use crate::bulk::Bulk;
use crate::fault::LinkRule;
use crate::link_rules::{LinkRules, RuleId};
use crate::network::Curve;
use crate::queue::Stamp;
use crate::shard::{self, Counts, Input, Pending, RUN, Shard, Stage};
use crate::slot::Slot;
use crate::world::{Frames, Placed, World};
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
    pub(crate) agenda: VecDeque<(Time, Act<P, H, R>)>,
    /// The time of the first action in `agenda`, cached because every step reads it.
    pub(crate) horizon: Time,
    pub(crate) now: Time,
    /// The number of inputs and actions that the caller has scheduled. It serves as a sequence
    /// number, which keeps simultaneous inputs to a peer in the caller's order.
    pub(crate) asked: u64,
    /// The number of link rule ids assigned so far.
    pub(crate) rules: u32,
}

/// An action that is applied to a simulation at a scheduled time.
#[doc(alias = "action")]
pub type Deed<P, H, R> = Arc<dyn Fn(&mut Simulation<P, H, R>) + Send + Sync>;

/// A scheduled action: sets a link rule, removes one, or runs a callback.
pub(crate) enum Act<P: Protocol, H, R> {
    Set(RuleId, LinkRule),
    Lift(RuleId),
    Do(Deed<P, H, R>),
}

impl<P: Protocol, H, R> Clone for Act<P, H, R> {
    fn clone(&self) -> Self {
        match self {
            Act::Set(id, rule) => Act::Set(*id, rule.clone()),
            Act::Lift(id) => Act::Lift(*id),
            Act::Do(deed) => Act::Do(Arc::clone(deed)),
        }
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Creates a simulation with no peers, at time zero.
    pub fn start(start: Start<P, R>) -> Result<Self, SetupError> {
        start.network.check()?;
        let log = Journal::new(start.recorder);
        let mut shard = Shard::new(0, 0, start.network.window(), log.watches_steps());
        shard.bulk = start.network.bulk.map(|_| Bulk::new(start.seed));
        let world = World {
            peers: 0,
            seed: start.seed,
            config: Arc::new(start.config),
            frames: start.frames,
            accesses: vec![start.network.access],
            curve: Curve::of(&start.network.latency).map(Arc::new),
            network: start.network,
            link_rules: LinkRules::default(),
            taps: Vec::new(),
            records_taps: false,
            fifo: false,
            transport: Transport::Ideal,
            last_reading: Time::MAX,
            detailed: None,
            sieve: None,
            placed: Arc::new(Placed::new(start.seed)),
            coalition: Arc::default(),
        };
        Ok(Self {
            world,
            shards: vec![shard],
            log,
            agenda: VecDeque::new(),
            horizon: Time::MAX,
            now: Time::ZERO,
            asked: 0,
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
        let at = if self.shards.len() == 1 {
            0
        } else {
            self.first_shard()
        };
        let is_due = self.is_due(limit);
        let shard = &mut self.shards[at];
        let (mut agenda, mut flows, mut before) = (None, None, Some(limit));
        if is_due || shard.bulk.is_some() {
            // Within an instant, scheduled actions come first, then the events of bulk streams,
            // then those in the queue.
            agenda = is_due.then_some(self.horizon);
            flows = shard
                .bulk
                .as_mut()
                .and_then(Bulk::next)
                .filter(|time| *time <= limit);
            if let Some(first) = agenda.into_iter().chain(flows).min() {
                before = first.as_nanos().checked_sub(1).map(Time::from_nanos);
            }
        }
        match before.and_then(|before| shard.queue.pop(before)) {
            Some((stamp, pending)) => {
                shard.look_ahead(self.world.acquaintances());
                Stage::new(&self.world, shard, &mut self.log).play(stamp, pending);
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
            None => match (agenda, flows) {
                (Some(agenda), flows) if flows.is_none_or(|flows| agenda <= flows) => self.act(),
                (_, Some(flows)) => {
                    Stage::new(&self.world, shard, &mut self.log).run_streams(flows);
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
        self.horizon <= limit && !self.agenda.is_empty()
    }

    /// Returns the index of the shard with the earliest event.
    fn first_shard(&mut self) -> usize {
        let firsts = self
            .shards
            .iter_mut()
            .enumerate()
            .filter_map(|(at, shard)| Some((shard.queue.first()?, at)));
        firsts.min().map_or(0, |(_, at)| at)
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

    /// Runs up to and including `limit`, alternating between `play` and the scheduled actions.
    /// `play` must process all events up to and including the time that it is given.
    pub(crate) fn run_by_agenda(&mut self, limit: Time, mut play: impl FnMut(&mut Self, Time)) {
        loop {
            let due = self.is_due(limit);
            let bound = if due {
                self.horizon.as_nanos().checked_sub(1).map(Time::from_nanos)
            } else {
                Some(limit)
            };
            if let Some(bound) = bound {
                play(self, bound);
            }
            if !due {
                return;
            }
            self.act();
        }
    }

    /// Executes the first scheduled action. Returns false if there is none.
    pub(crate) fn act(&mut self) -> bool {
        let Some((time, act)) = self.agenda.pop_front() else {
            return false;
        };
        self.set_now(self.now.max(time));
        self.horizon = self.agenda.front().map_or(Time::MAX, |(time, _)| *time);
        match act {
            Act::Set(id, rule) => self.set_rule(id, rule),
            Act::Lift(id) => self.lift_rule(id),
            Act::Do(deed) => deed(self),
        }
        true
    }

    fn set_rule(&mut self, id: RuleId, rule: LinkRule) {
        let (name, detail) = (rule.what.name(), rule.to_string());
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
                    detail: rule.text(true).to_string().into(),
                });
            self.reroute_streams();
        }
    }

    /// Applies a change of the link rules to all streams.
    pub(crate) fn reroute_streams(&mut self) {
        self.stage_of(Peer(0)).reroute_streams(None);
    }

    /// Returns the execution context of the shard that owns `peer`, at the current time.
    pub(crate) fn stage_of(&mut self, peer: Peer) -> Stage<'_, P, H> {
        self.set_now(self.now);
        let at = peer.index() & (self.shards.len() - 1);
        Stage::new(&self.world, &mut self.shards[at], &mut self.log)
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
        let at = peer.index() & (self.shards.len() - 1);
        &mut self.shards[at]
    }

    pub(crate) fn slot(&self, peer: Peer) -> Option<&Slot<P, H>> {
        shard::slot(&self.shards, peer)
    }

    /// Returns the key of `peer`.
    #[must_use]
    pub fn key(&self, peer: Peer) -> Key {
        self.world.acquaintances().key(peer)
    }

    /// Schedules an input that the caller requested, at `time` or now, whichever is later.
    pub(crate) fn ask(&mut self, time: Time, peer: Peer, input: Input<P, H>) {
        self.asked += 1;
        let stamp = Stamp {
            time: time.max(self.now),
            dest: peer.0,
            source: RUN,
            order: self.asked,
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
    pub(crate) fn put_on_agenda(&mut self, time: Time, act: Act<P, H, R>) {
        self.asked += 1;
        let time = time.max(self.now);
        let place = self.agenda.partition_point(|(other, _)| *other <= time);
        self.agenda.insert(place, (time, act));
        self.horizon = self.horizon.min(time);
    }
}
