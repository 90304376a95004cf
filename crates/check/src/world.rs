//! [`World`]: the interned values behind the indices of a [`Row`], and the transition relation.
//!
//! A packet's `position` is its index in the queue of a FIFO link or a stream.

mod fifo;
mod interner;
mod log;
mod moments;
mod partitions;
mod streams;
mod variation;

use core::time::Duration;
use std::collections::HashMap;
use std::rc::Rc;

use crate::gap::{Gap, Gaps, MAX_EMITTED, MAX_EQUAL_MESSAGES, MAX_TIMERS};
use crate::hasher::FastHash;
use crate::local::Local;
use crate::model::Model;
use crate::partition::{MAX_PEERS, Partition, Partitions};
use crate::row::Row;
use crate::system::{Event, InjectedFault, Invariant, Outcome, System, View};
use crate::timers::Timers;
use interner::Interner;
use log::Key;
pub(crate) use log::Taken;

/// A message in flight.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Packet<M> {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) message: M,
    /// Set if the packet returns to its sender `to`, as the notice that `from` is unreachable.
    pub(crate) is_notice: bool,
    /// Set if the packet travels on a stream ([`System::is_streamed`]).
    pub(crate) is_streamed: bool,
    /// The number of packets ahead of this one on a FIFO link or a stream; otherwise 0.
    position: u32,
}

impl<M> Packet<M> {
    /// Returns whether the packet can be lost or duplicated. A message to oneself crosses no link.
    /// An unreachable notice is optional anyway, and the driver gives at most one for a message.
    pub(crate) fn can_fail(&self) -> bool {
        !self.is_notice && !self.is_streamed && self.from != self.to
    }
}

/// An event that causes a transition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    Start {
        peer: u32,
    },
    Ask {
        peer: u32,
    },
    Deliver {
        packet: u32,
        copy: bool,
    },
    Lose {
        packet: u32,
    },
    /// A message is lost because its sender has crashed, either permanently or while streaming it.
    CutOff {
        packet: u32,
    },
    Fire {
        peer: u32,
        timer: u32,
        early: bool,
    },
    Crash {
        peer: u32,
    },
    /// The partition with this number replaces the current one.
    Partition {
        number: u32,
        is_lasting: bool,
    },
    Heal,
    /// A partition drops a message.
    Drop {
        packet: u32,
    },
}

impl Action {
    pub(crate) fn fault(self) -> Option<InjectedFault> {
        match self {
            Action::Deliver { copy: true, .. } => Some(InjectedFault::Copied),
            Action::Lose { .. } => Some(InjectedFault::Lost),
            Action::Fire { early: true, .. } => Some(InjectedFault::Early),
            Action::Crash { .. } => Some(InjectedFault::Crash),
            _ => None,
        }
    }
}

/// One outcome of a handler call, as interned indices.
#[derive(Clone)]
struct Effect {
    /// The peer's state after the call.
    local: u32,
    sent: Rc<[u32]>,
    /// The delays of the timers that the handler set.
    delays: Rc<[Duration]>,
    /// Set if the handler drew random numbers, of which only some were tried.
    is_sampled: bool,
    has_read_clock: bool,
}

impl Effect {
    /// Returns an effect without a handler call: the peer's state becomes `local`, and `sent` is
    /// put in flight.
    fn sending(local: u32, sent: &[u32]) -> Self {
        Self {
            local,
            sent: sent.into(),
            delays: Rc::default(),
            is_sampled: false,
            has_read_clock: false,
        }
    }
}

fn is_sampled(effects: &[Effect]) -> bool {
    effects.first().is_some_and(|it| it.is_sampled)
}

/// The changes that one event makes to a system state.
pub(crate) struct Step {
    /// The message that is no longer in flight.
    removed: Option<u32>,
    /// The old and the new interned index of each packet that advances in a FIFO link's queue.
    moved: Vec<(u32, u32)>,
    /// The peer whose handler was called. `effects` has one entry for each random outcome.
    peer: u32,
    key: Option<Key>,
    effects: Option<Rc<[Effect]>>,
    /// The number of the partition afterwards, if that changes.
    partition: Option<u32>,
}

impl Step {
    /// Returns a step without a handler call.
    fn removing(removed: Option<u32>) -> Self {
        Self {
            removed,
            moved: Vec::new(),
            peer: 0,
            key: None,
            effects: None,
            partition: None,
        }
    }

    /// Returns the number of possible outcomes.
    pub(crate) fn outcomes(&self) -> usize {
        self.effects.as_ref().map_or(1, |effects| effects.len())
    }

    /// Returns whether another salt can give other outcomes.
    pub(crate) fn is_sampled(&self) -> bool {
        self.effects.as_deref().is_some_and(is_sampled)
    }

    /// Returns the messages that one outcome puts in flight.
    pub(crate) fn sent(&self, outcome: usize) -> &[u32] {
        let effects = self.effects.as_ref();
        effects.map_or(&[], |effects| &effects[outcome].sent)
    }

    /// Returns the delays of the timers that one outcome sets.
    pub(crate) fn delays(&self, outcome: usize) -> &[Duration] {
        let effects = self.effects.as_ref();
        effects.map_or(&[], |effects| &effects[outcome].delays)
    }

    /// Writes to `next` the successor of `row` for one outcome.
    pub(crate) fn take(&self, row: &Row, outcome: usize, next: &mut Row) {
        next.clone_from(row);
        if let Some(packet) = self.removed {
            next.remove(packet);
        }
        if let Some(partition) = self.partition {
            next.set_partition(partition);
        }
        for (before, after) in &self.moved {
            next.remove(*before);
            next.add(*after);
        }
        if let Some(effect) = self.effects.as_ref().map(|effects| &effects[outcome]) {
            next.set_peer(self.peer, effect.local);
            effect.sent.iter().for_each(|packet| next.add(*packet));
        }
    }
}

/// The interned peer states and messages of a system, and its cache of handler calls.
pub(crate) struct World<'s, S: System> {
    pub(crate) system: &'s S,
    model: Model,
    /// The partitions that the exhaustive search tries.
    partitions: Vec<Partition>,
    locals: Interner<Local<S>>,
    packets: Interner<Packet<S::Message>>,
    /// For FIFO links: `positions` maps a packet at position 0 and a queue position to the packet
    /// at that position, and `heads` maps back.
    positions: HashMap<(u32, u32), u32, FastHash>,
    heads: HashMap<u32, u32, FastHash>,
    /// Set once any packet has been sent on a stream.
    has_streams: bool,
    /// The cached results of handler calls, by peer state, input and salt.
    calls: HashMap<Key, Rc<[Effect]>, FastHash>,
    /// The latest event whose handler has returned an error, with its peer and its call.
    pub(crate) failed: Option<(Action, u32, Key)>,
    /// The reasons why runs were skipped.
    pub(crate) gaps: Gaps,
}

/// The input of a handler call.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Call {
    Start(u32),
    Ask(u32),
    /// The index of an interned packet. In the other variants, the first number is the peer.
    Message(u32),
    /// The peer, and the index of its pending timer.
    Timer(u32, u32),
    Crash(u32),
}

impl<'s, S: System> World<'s, S> {
    pub(crate) fn new(system: &'s S, model: Model) -> Self {
        let clock = system.reads_clock().then_some(Gap::Clock);
        Self {
            system,
            model,
            partitions: Vec::new(),
            locals: Interner::new(),
            packets: Interner::new(),
            positions: HashMap::default(),
            heads: HashMap::default(),
            has_streams: false,
            calls: HashMap::default(),
            failed: None,
            gaps: clock.into_iter().collect(),
        }
    }

    /// Adds the model's partitions to the possible events.
    pub(crate) fn with_partitions(mut self) -> Self {
        let peers = self.system.peers();
        let allowed = self.model.partitions;
        self.partitions = Partition::all(peers, allowed);
        let has_gap = allowed != Partitions::None && peers > MAX_PEERS;
        self.gaps.extend(has_gap.then_some(Gap::Partitions));
        self
    }

    /// Returns the number of handler calls so far.
    pub(crate) fn calls(&self) -> usize {
        self.calls.len()
    }

    /// Returns the number of interned peer states.
    pub(crate) fn locals(&self) -> usize {
        self.locals.all.len()
    }

    pub(crate) fn local(&self, number: u32) -> &Local<S> {
        &self.locals.all[number as usize]
    }

    pub(crate) fn packet(&self, number: u32) -> &Packet<S::Message> {
        &self.packets.all[number as usize]
    }

    /// Returns every message that any run has sent.
    pub(crate) fn messages(&self) -> impl Iterator<Item = &S::Message> {
        self.packets.all.iter().map(|packet| &packet.message)
    }

    /// Returns the state before any peer has started.
    pub(crate) fn empty(&mut self) -> Row {
        let unstarted = self.locals.intern(Local::new());
        Row::of(vec![unstarted; self.system.peers()])
    }

    /// Returns the views of the peers that invariants read.
    pub(crate) fn views(&self, row: &Row) -> Vec<View<'_, S>> {
        let locals = row.peers.iter().map(|number| self.local(*number));
        locals
            .map(|local| View {
                state: local.state.as_ref(),
                up: local.up,
                told: &local.told,
            })
            .collect()
    }

    /// Checks the invariant in `row`, and returns the violation, if any.
    pub(crate) fn evaluate(
        &self,
        row: &Row,
        always: Invariant<'_, S>,
    ) -> Result<Option<String>, S::Error> {
        let views = self.views(row);
        let asked = |peer: usize| self.local(row.peers[peer]).asked;
        self.system.hooks().check_answers(&views, &asked)?;
        always(&views)
    }

    /// Advances the clock of `peer`, at most to its next deadline.
    pub(crate) fn wait(&mut self, row: &mut Row, peer: u32, elapsed: Duration) {
        if self.system.reads_clock() && !elapsed.is_zero() {
            let mut local = self.local(row.peers[peer as usize]).clone();
            local.clock += elapsed;
            local.timers.wait(elapsed);
            row.set_peer(peer, self.locals.intern(local));
        }
    }

    /// Returns whether a peer has missed a request while it was down, or has crashed permanently
    /// before its last request.
    pub(crate) fn has_missed_request(&self, row: &Row) -> bool {
        row.peers.iter().enumerate().any(|(peer, number)| {
            let local = self.local(*number);
            let is_crash_stopped = self.model.permanent_crashes && !local.up;
            local.has_missed_request || (is_crash_stopped && local.asked < self.system.asks(peer))
        })
    }

    /// Returns the size limit that a state exceeds, if any.
    pub(crate) fn exceeded_limit(&self, row: &Row) -> Option<Gap> {
        let plain = (self.has_queues() && row.packets.len() > MAX_EQUAL_MESSAGES)
            .then(|| self.without_positions(row));
        if plain
            .as_ref()
            .unwrap_or(row)
            .has_more_equal_than(MAX_EQUAL_MESSAGES)
        {
            return Some(Gap::EqualMessages);
        }
        row.peers.iter().find_map(|number| {
            let local = self.local(*number);
            let timers = (local.timers.len() > MAX_TIMERS).then_some(Gap::Timers);
            timers.or((local.told.len() > MAX_EMITTED).then_some(Gap::Emitted))
        })
    }

    /// Returns the events that a fair run cannot postpone for ever. A peer's oldest timer stands
    /// for all its timers, because each becomes the oldest in turn.
    pub(crate) fn pending(&self, row: &Row) -> Vec<Action> {
        let mut all = self.options(row, &[]);
        all.retain(|action| match action {
            Action::Fire { .. } | Action::CutOff { .. } => false,
            Action::Deliver { packet, .. } => self.crossing(row).all(|it| it != *packet),
            _ => true,
        });
        for (peer, number) in (0..).zip(&row.peers) {
            if self.local(*number).timers.len() > 0 {
                let timer = 0;
                let early = false;
                all.push(Action::Fire { peer, timer, early });
            }
        }
        all
    }

    /// Returns the enabled events, including faults of the kinds in `faults`. A packet that
    /// crosses the partition is dropped before any other event.
    pub(crate) fn actions(&self, row: &Row, faults: &[InjectedFault]) -> Vec<Action> {
        match self.crossing(row).next() {
            Some(packet) => vec![Action::Drop { packet }],
            None => self.defer_restarts(row, self.options(row, faults)),
        }
    }

    /// Returns the events that would be enabled if the partition had nothing to drop.
    fn options(&self, row: &Row, faults: &[InjectedFault]) -> Vec<Action> {
        let mut all = Vec::with_capacity(3 * (row.packets.len() + row.peers.len()));
        let may = |fault| faults.contains(&fault);
        let mut last = None;
        for packet in row.packets.iter().copied() {
            // Equal messages lead to the same state.
            if last.replace(packet) == Some(packet) {
                continue;
            }
            if self.is_orphaned(row, packet) && self.is_last(row, packet) {
                all.push(Action::CutOff { packet });
            }
            // Losing a packet further back is equivalent to losing it once it is first.
            if self.packet(packet).position > 0 {
                continue;
            }
            all.push(Action::Deliver {
                packet,
                copy: false,
            });
            let may = |fault| may(fault) && self.packet(packet).can_fail();
            if may(InjectedFault::Copied) {
                all.push(Action::Deliver { packet, copy: true });
            }
            if may(InjectedFault::Lost) {
                all.push(Action::Lose { packet });
            }
        }
        let early = !row.packets.is_empty();
        for (peer, number) in (0..).zip(&*row.peers) {
            let local = self.local(*number);
            let asks = self.system.asks(peer as usize) - local.asked;
            if !local.up && self.model.permanent_crashes {
                continue;
            }
            if !local.up {
                all.push(Action::Start { peer });
                // Missing the last request is equivalent to not having received it yet.
                if asks > 1 {
                    all.push(Action::Ask { peer });
                }
                continue;
            }
            if asks > 0 {
                all.push(Action::Ask { peer });
            }
            if !early || may(InjectedFault::Early) {
                let timers = local.timers.enabled();
                all.extend(timers.map(|timer| Action::Fire { peer, timer, early }));
            }
            if may(InjectedFault::Crash) {
                all.push(Action::Crash { peer });
            }
        }
        let partition = self.partition(row.partition);
        all.extend((partition.filter(|it| self.must_heal(row, it))).map(|_| Action::Heal));
        all
    }

    /// Returns whether a packet may be lost because its sender has crashed. The packets behind it
    /// in its queue have to be lost first.
    pub(crate) fn is_orphaned(&self, row: &Row, number: u32) -> bool {
        (self.model.permanent_crashes || self.has_streams) && {
            let packet = self.packet(number);
            (self.model.permanent_crashes || packet.is_streamed)
                && !(packet.is_notice || self.local(row.peers[packet.from]).up)
        }
    }

    /// Returns whether only a fault can change `row`, which has no message in flight.
    pub(crate) fn is_at_rest(&mut self, row: &Row) -> Result<bool, S::Error> {
        let mut next = row.clone();
        for action in self.actions(row, &[]) {
            let step = self.unordered_step(row, action, 0)?;
            let mut changes = |outcome| {
                step.take(row, outcome, &mut next);
                next.key() != row.key()
            };
            if step.is_sampled() || (0..step.outcomes()).any(&mut changes) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the successors of `row` after `action`, one for each random outcome.
    pub(crate) fn after(&mut self, row: &Row, action: Action) -> Result<Vec<Row>, S::Error> {
        let step = self.step(row, action)?;
        let mut all = Vec::new();
        for outcome in 0..step.outcomes() {
            let mut next = row.clone();
            step.take(row, outcome, &mut next);
            all.push(next);
        }
        Ok(all)
    }

    /// Returns the changes that `action` makes to `row`.
    pub(crate) fn step(&mut self, row: &Row, action: Action) -> Result<Step, S::Error> {
        let step = self.unordered_step(row, action, 0)?;
        Ok(if self.has_queues() {
            self.in_order(row, step)
        } else {
            step
        })
    }

    /// Like `step`, but ignores the order of queues. `salt` is for `Hooks::handle_salted`.
    pub(crate) fn unordered_step(
        &mut self,
        row: &Row,
        action: Action,
        salt: u32,
    ) -> Result<Step, S::Error> {
        let with_partition = |number| Step {
            partition: Some(number),
            ..Step::removing(None)
        };
        let (peer, call, removed) = match action {
            Action::Partition { number, .. } => return Ok(with_partition(number)),
            Action::Heal => return Ok(with_partition(0)),
            Action::Lose { packet } | Action::CutOff { packet } | Action::Drop { packet } => {
                return Ok(Step {
                    peer: self.packet(packet).to as u32,
                    effects: self.close_stream(row, packet),
                    ..Step::removing(Some(packet))
                });
            }
            Action::Deliver { packet, copy } => {
                let Packet {
                    from,
                    to,
                    is_notice,
                    ..
                } = *self.packet(packet);
                let removed = (!copy).then_some(packet);
                let can_notify_sender =
                    self.system.handles_unreachable() && !is_notice && from != to;
                if !self.local(row.peers[to]).up && !can_notify_sender {
                    return Ok(Step::removing(removed));
                }
                (to as u32, Call::Message(packet), removed)
            }
            Action::Start { peer } => (peer, Call::Start(peer), None),
            Action::Ask { peer } => (peer, Call::Ask(peer), None),
            Action::Fire { peer, timer, .. } => (peer, Call::Timer(peer, timer), None),
            Action::Crash { peer } => (peer, Call::Crash(peer), None),
        };
        let local = match call {
            Call::Ask(_) => self.invoked(row, peer as usize),
            _ => row.peers[peer as usize],
        };
        let mut key = (local, call, 0);
        let mut effects = self.cached(action, peer, key)?;
        if salt != 0 && is_sampled(&effects) {
            key = (local, call, salt);
            effects = self.cached(action, peer, key)?;
        }
        Ok(Step {
            peer,
            key: Some(key),
            effects: Some(effects),
            ..Step::removing(removed)
        })
    }

    fn cached(&mut self, action: Action, peer: u32, key: Key) -> Result<Rc<[Effect]>, S::Error> {
        if let Some(known) = self.calls.get(&key) {
            return Ok(Rc::clone(known));
        }
        let effects = self.call(peer as usize, key);
        self.failed = effects.is_err().then_some((action, peer, key));
        let effects: Rc<[Effect]> = effects?.into();
        self.calls.insert(key, Rc::clone(&effects));
        Ok(effects)
    }

    /// Returns the index of the state of `peer` after it has emitted the event of
    /// [`System::invocation`] for its next request, if there is one.
    fn invoked(&mut self, row: &Row, peer: usize) -> u32 {
        let number = row.peers[peer];
        let all = &self.locals.all;
        let local = &all[number as usize];
        let mut told = row.peers.iter().flat_map(|it| &all[*it as usize].told);
        let event = self.system.invocation(peer, local.asked, &mut told);
        let Some(event) = event.filter(|_| local.up) else {
            return number;
        };
        let mut local = (**local).clone();
        local.told.push(event);
        self.locals.intern(local)
    }

    /// Calls a handler. The cache ensures that this happens only once for the same arguments.
    fn call(&mut self, peer: usize, (number, call, salt): Key) -> Result<Vec<Effect>, S::Error> {
        let local = Rc::clone(&self.locals.all[number as usize]);
        let mut next = (*local).clone();
        let system = self.system;
        let state = local.state.as_ref();
        let now = local.clock;
        let gaps = &mut Gaps::new();
        let handle = |now, event: Event<'_, S>, gaps: &mut Gaps| {
            let hooks = system.hooks();
            hooks.handle_salted(system, (peer, state), now, event, salt, gaps)
        };
        let outcomes = match call {
            Call::Crash(_) => {
                let survivor = state.map(|state| system.survivor(peer, state));
                next.state = survivor.transpose()?.flatten();
                (next.up, next.timers) = (false, Timers::new());
                return Ok(vec![self.effect_without_messages(next)]);
            }
            Call::Start(_) => {
                next.up = true;
                handle(now, Event::Start, gaps)?
            }
            Call::Ask(_) => {
                next.asked += 1;
                if !local.up {
                    next.has_missed_request = true;
                    return Ok(vec![self.effect_without_messages(next)]);
                }
                handle(now, Event::Ask(local.asked), gaps)?
            }
            Call::Message(packet) => {
                let packet = Rc::clone(&self.packets.all[packet as usize]);
                let from = packet.from;
                let message = &packet.message;
                match state.filter(|_| local.up) {
                    None => return Ok(self.refuse(number, &packet)),
                    Some(state) if packet.is_notice => {
                        system.unreachable(peer, state, now, from, gaps)?
                    }
                    Some(_) => {
                        let event = Event::Message { from, message };
                        handle(now, event, gaps)?
                    }
                }
            }
            Call::Timer(_, timer) => {
                let (elapsed, timer) = next.timers.fire(timer as usize);
                next.clock += elapsed;
                handle(next.clock, Event::Timer(&timer), gaps)?
            }
        };
        let is_sampled = gaps.contains(&Gap::Random);
        let has_read_clock = gaps.contains(&Gap::Clock);
        self.gaps.append(gaps);
        let effect = |outcome| Effect {
            is_sampled,
            has_read_clock,
            ..self.effect(peer, &next, outcome)
        };
        Ok(outcomes.into_iter().map(effect).collect())
    }

    fn effect_without_messages(&mut self, local: Local<S>) -> Effect {
        Effect::sending(self.locals.intern(local), &[])
    }

    /// Handles a message to a peer that is down: it is dropped, or returned to its sender.
    fn refuse(&mut self, local: u32, packet: &Packet<S::Message>) -> Vec<Effect> {
        let notice = self.notice(packet.from, packet.to, &packet.message);
        [&[][..], &[notice]]
            .map(|sent| Effect::sending(local, sent))
            .into()
    }

    /// Returns the notice for `peer` that `other` is unreachable, which `message` has caused.
    fn notice(&mut self, peer: usize, other: usize, message: &S::Message) -> u32 {
        self.packets.intern(Packet {
            from: other,
            to: peer,
            message: message.clone(),
            is_notice: true,
            is_streamed: false,
            position: 0,
        })
    }

    fn effect(&mut self, from: usize, before: &Local<S>, outcome: Outcome<S>) -> Effect {
        let mut local = before.clone();
        local.state = Some(outcome.state);
        let delays = outcome.timers.iter().map(|timer| timer.0).collect();
        local.timers.set(outcome.timers, self.system.reads_clock());
        local.told.extend(outcome.told);
        let sent = outcome.sent.into_iter().map(|(to, message)| {
            let is_streamed = from != to && self.system.is_streamed(&message);
            self.has_streams |= is_streamed;
            self.packets.intern(Packet {
                from,
                to,
                message,
                is_notice: false,
                is_streamed,
                position: 0,
            })
        });
        let sent = sent.collect();
        Effect {
            local: self.locals.intern(local),
            sent,
            delays,
            is_sampled: false,
            has_read_clock: false,
        }
    }
}
