//! [`OrderExecutor`]: applies events to peers one at a time, in an order that the caller chooses,
//! and records them like any other run.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use peerglass_check::native::{Input, Life, Place};
use peerglass_core::{Describe, Effect, Peer, PeerKeys, Protocol, Time};
use peerglass_sim::internal::record_state;
use peerglass_sim::invariants::Shown;
use peerglass_sim::{Frames, said};
use peerglass_trace::{Cause, DropCause, Journal, Recorder, Totals, What};

use super::external;
use crate::adapter::{Adapter, plan_run};
use crate::interface::PlanError;
use crate::planner::Schedule;
use crate::scenario::Scenario;
use crate::scenario::order::{Happens, Turn};
use crate::subject::{Asked, Command, Config, Heard, Message, SeenPeer, Subject};
use crate::subject_adapter::{FinishedRun, SubjectAdapter};
use crate::summary::Report;

/// The time between two events, so that no two are simultaneous.
const STEP: Duration = Duration::from_millis(1);

/// The peers of a scenario, with their pending messages, timers and requests.
pub(crate) struct OrderExecutor<S: Subject> {
    adapter: Arc<SubjectAdapter<S>>,
    scenario: Scenario,
    seed: u64,
    config: Config<S>,
    frames: Frames<Message<S>>,
    plan: Schedule<Command<S>>,
    /// The operations that the workloads issue to peers.
    asked: Vec<Asked>,
    nodes: Vec<PeerState<S>>,
    in_flight: Vec<Packet<Message<S>>>,
    /// The pending unreachable notices, for messages whose receiver was down: sender, receiver and
    /// causing record.
    notices: Vec<(u32, u32, Cause)>,
    now: Time,
    journal: Journal<Box<dyn Recorder>>,
    totals: Totals,
    pub(crate) events: u64,
    crashes: u64,
}

/// A peer with its pending timers and requests.
struct PeerState<S: Subject> {
    life: Life<S::Protocol>,
    is_up: bool,
    /// Whether the peer has ever started.
    was_up: bool,
    /// The pending timers in the order in which they were set: the delay that remains after
    /// `clock`, the timer, its deadline and its cause.
    timers: Vec<(Duration, Timer<S>, Time, Cause)>,
    /// The time that the peer's handlers see. It advances only when one of its timers fires.
    clock: Duration,
    /// The remaining requests, each with its index among all operations. A join has no index.
    requests: VecDeque<(Option<usize>, Command<S>)>,
    host: Heard<S::Protocol>,
    /// The number of messages delivered to it.
    received: u32,
    /// The state fields that were last recorded.
    fields: peerglass_core::Shown,
}

type Timer<S> = <<S as Subject>::Protocol as Protocol>::Timer;
type Effects<S> = Vec<Effect<<S as Subject>::Protocol>>;

struct Packet<M> {
    from: u32,
    to: u32,
    message: M,
    sent_at: Time,
    bytes: u64,
    cause: Cause,
}

/// Returns each peer's requests in time order, beginning with its join command.
#[allow(
    clippy::type_complexity,
    reason = "a name would only hide the one signature there is"
)]
fn requests_of<S: Subject>(
    adapter: &SubjectAdapter<S>,
    plan: &mut Schedule<Command<S>>,
) -> Vec<VecDeque<(Option<usize>, Command<S>)>> {
    let joins = plan.joins.iter().map(|join| {
        // Saved counterexamples depend on this order.
        let mut contacts = join.contacts.clone();
        contacts.sort_unstable();
        let command = adapter.join(contacts);
        command.map(|command| (None, command)).into_iter().collect()
    });
    let mut requests: Vec<VecDeque<_>> = joins.collect();
    let commands = std::mem::take(&mut plan.commands).into_iter().enumerate();
    let mut commands: Vec<_> = commands.collect();
    commands.sort_by_cached_key(|(_, (at, ..))| *at);
    for (number, (_, peer, command)) in commands {
        if let Some(own) = requests.get_mut(peer.index()) {
            own.push_back((Some(number), command));
        }
    }
    requests
}

/// Plans `scenario`, and returns the commands of each peer's requests.
pub(super) fn commands_of<S: Subject>(
    adapter: &SubjectAdapter<S>,
    scenario: &Scenario,
) -> Result<Vec<Vec<Command<S>>>, PlanError> {
    let (mut plan, _) = plan_run(adapter, scenario, scenario.seed)?;
    let commands = |own: VecDeque<_>| own.into_iter().map(|(_, command)| command).collect();
    Ok(requests_of(adapter, &mut plan)
        .into_iter()
        .map(commands)
        .collect())
}

impl<S: Subject> OrderExecutor<S> {
    pub(crate) fn new(
        adapter: Arc<SubjectAdapter<S>>,
        scenario: Scenario,
        seed: u64,
        recorder: Box<dyn Recorder>,
    ) -> Result<Self, PlanError> {
        let (mut plan, asked) = plan_run(&*adapter, &scenario, seed)?;
        let config = adapter.config(&scenario);
        let requests = requests_of(&adapter, &mut plan);
        let nodes = requests
            .into_iter()
            .zip(0..)
            .map(|(requests, me)| PeerState {
                life: Life::new(adapter.peer(&config, Peer(me))),
                is_up: false,
                was_up: false,
                timers: Vec::new(),
                clock: Duration::ZERO,
                requests,
                host: Heard::default(),
                received: 0,
                fields: peerglass_core::Shown::default(),
            });
        Ok(Self {
            nodes: nodes.collect(),
            frames: adapter.frames(),
            adapter,
            scenario,
            seed,
            config,
            plan,
            asked,
            in_flight: Vec::new(),
            notices: Vec::new(),
            now: Time::ZERO,
            journal: Journal::new(recorder),
            totals: Totals::new(),
            events: 0,
            crashes: 0,
        })
    }

    /// Returns the messages that the last event sent, each with its receiver.
    pub(super) fn just_sent(&self) -> impl Iterator<Item = (usize, &Message<S>)> {
        let sent = self
            .in_flight
            .iter()
            .filter(|packet| packet.sent_at == self.now);
        sent.map(|packet| (packet.to as usize, &packet.message))
    }

    /// Returns the `Turn::nth` that denotes the notice to `to` that `from` is unreachable: one past
    /// the last message in flight from `from` to `to`.
    fn notice_index(&self, from: u32, to: u32) -> u64 {
        self.between(from, to).count() as u64
    }

    pub(super) fn life(&self, peer: u32) -> &Life<S::Protocol> {
        &self.nodes[peer as usize].life
    }

    /// Returns the indices of the messages in flight from `from` to `to`, oldest first.
    fn between(&self, from: u32, to: u32) -> impl Iterator<Item = usize> + '_ {
        let packets = self.in_flight.iter().enumerate();
        packets
            .filter(move |(_, packet)| packet.from == from && packet.to == to)
            .map(|(at, _)| at)
    }

    /// Applies one event.
    ///
    /// # Errors
    ///
    /// Returns the reason if the event is impossible. In that case, no peer has changed.
    pub(crate) fn execute(&mut self, turn: &Turn) -> Result<(), String> {
        let me = turn.peer;
        let Some(node) = self.nodes.get(me as usize) else {
            return Err(format!("there is no p{me}"));
        };
        let is_up = node.is_up;
        let expected = turn.what != Happens::Up;
        let depends_on_up = matches!(turn.what, Happens::Up | Happens::Crash | Happens::Timer);
        if depends_on_up && is_up != expected {
            let how = if is_up { "up" } else { "down" };
            return Err(format!("p{me} is {how}"));
        }
        if turn.what == Happens::Up && node.was_up && self.scenario.model().permanent_crashes {
            return Err(format!(
                "p{me} would restart, but [model] has permanent_crashes"
            ));
        }
        self.now += STEP;
        self.events += 1;
        match turn.what {
            Happens::Up => self.start(me, turn.nth > 0, turn.dice),
            Happens::Crash => {
                self.crash(me, "crash", Cause::NONE);
            }
            Happens::Ask => self.issue_request(me, turn.dice)?,
            Happens::Timer => self.fire(me, turn.nth, turn.dice)?,
            Happens::Message if self.notify(turn) => {}
            Happens::Message | Happens::Copy | Happens::Loss => self.packet(turn)?,
        }
        Ok(())
    }

    fn start(&mut self, me: u32, keeps_memory: bool, seed: u64) {
        let cause = self
            .journal
            .note(self.now, Peer(me), Cause::NONE, |_| What::Up);
        let fresh = self.adapter.peer(&self.config, Peer(me));
        let node = &mut self.nodes[me as usize];
        let was_up = std::mem::replace(&mut node.was_up, true);
        node.is_up = true;
        match (was_up, keeps_memory) {
            (false, _) => self.handle(me, Input::Start, seed, cause),
            (true, false) => self.handle(me, Input::Return(fresh), seed, cause),
            (true, true) => self.call(me, seed, cause, |life, place| {
                life.run(place, |protocol, _, cx| protocol.restart(cx))
            }),
        }
    }

    fn crash(&mut self, me: u32, why: &str, cause: Cause) {
        let why = why.to_owned().into();
        self.journal
            .note(self.now, Peer(me), cause, |_| What::Down { why });
        let place = Place {
            config: &self.config,
            me: Peer(me),
            now: Time::ZERO,
            dice: 0,
        };
        let node = &mut self.nodes[me as usize];
        if node.life.panic.is_none()
            && let Some(restored) = node.life.restored(&place)
        {
            node.life.protocol = restored;
        }
        node.is_up = false;
        node.timers.clear();
        self.crashes += 1;
    }

    fn issue_request(&mut self, me: u32, seed: u64) -> Result<(), String> {
        let asked = self.nodes[me as usize].requests.pop_front();
        let (number, command) = asked.ok_or("its application has no request left")?;
        if let Some(asked) = number.and_then(|number| self.asked.get_mut(number)) {
            asked.at = self.now;
        }
        if !self.nodes[me as usize].is_up {
            return Ok(());
        }
        let cause = self.journal.note(self.now, Peer(me), Cause::NONE, |words| {
            What::Command(words.describe(&command))
        });
        self.handle(me, Input::Command(command), seed, cause);
        Ok(())
    }

    fn fire(&mut self, me: u32, nth: u64, seed: u64) -> Result<(), String> {
        let node = &mut self.nodes[me as usize];
        if nth >= node.timers.len() as u64 {
            return Err(format!("p{me} has set no such timer"));
        }
        let (left, timer, due, cause) = node.timers.remove(nth as usize);
        for (other, ..) in &mut node.timers {
            *other = other.saturating_sub(left);
        }
        node.clock += left;
        // A timer may fire late, but never early.
        self.now = self.now.max(due);
        let cause = self
            .journal
            .note_traffic(self.now, Peer(me), cause, |words| {
                What::Timer(words.describe(&timer))
            });
        self.handle(me, Input::Timer(timer), seed, cause);
        Ok(())
    }

    /// If `turn` refers to a pending unreachable notice, delivers that notice and returns `true`.
    fn notify(&mut self, turn: &Turn) -> bool {
        let me = turn.peer;
        let mut notices = self.notices.iter();
        let at = notices.position(|(sender, receiver, _)| {
            (*sender, Some(*receiver)) == (me, turn.from)
                && turn.nth == self.notice_index(*receiver, me)
        });
        let Some((_, other, cause)) = at.map(|at| self.notices.remove(at)) else {
            return false;
        };
        if self.nodes[me as usize].is_up {
            let peer = Peer(other);
            let cause = self
                .journal
                .note(self.now, Peer(me), cause, |_| What::Unreachable { peer });
            self.call(me, turn.dice, cause, |life, place| {
                life.run(place, |protocol, _, cx| protocol.on_unreachable(peer, cx))
            });
        }
        true
    }

    /// Delivers, duplicates or drops the message that `turn` refers to.
    fn packet(&mut self, turn: &Turn) -> Result<(), String> {
        let from = turn.from.unwrap_or(u32::MAX);
        let to = turn.peer;
        let at = self.between(from, to).nth(turn.nth as usize);
        let at = at.ok_or_else(|| {
            format!("no such message from p{from} to p{to} is under way (`from` names its sender)")
        })?;
        if turn.nth > 0 && turn.what != Happens::Loss && self.scenario.model().fifo {
            return Err(format!(
                "a message from p{from} to p{to} would overtake another, but [model] has fifo"
            ));
        }
        let (message, bytes, cause) = {
            let packet = &self.in_flight[at];
            (packet.message.clone(), packet.bytes, packet.cause)
        };
        if turn.what != Happens::Copy {
            self.in_flight.remove(at);
        }
        let kind = self.totals.kind(message.name());
        let is_up = self.nodes[to as usize].is_up;
        if turn.what == Happens::Loss || !is_up {
            let why = if is_up {
                DropCause::Loss
            } else {
                DropCause::PeerDown
            };
            self.totals.dropped(kind, why);
            let cause = self.journal.note_traffic(self.now, Peer(from), cause, |_| {
                let message = peerglass_trace::Described::name_of(&message);
                let to = Peer(to);
                What::Dropped {
                    to,
                    message,
                    bytes,
                    why,
                }
            });
            if turn.what != Happens::Loss && from != to {
                self.notices.push((from, to, cause));
            }
            return Ok(());
        }
        self.totals.delivered(kind, bytes);
        self.nodes[to as usize].received += 1;
        let cause = self
            .journal
            .note_traffic(self.now, Peer(to), cause, |words| {
                let message = words.describe(&message);
                let from = Peer(from);
                What::Received {
                    from,
                    message,
                    bytes,
                }
            });
        self.handle(to, Input::Message(Peer(from), message), turn.dice, cause);
        Ok(())
    }

    fn handle(&mut self, me: u32, input: Input<S::Protocol>, seed: u64, cause: Cause) {
        self.call(me, seed, cause, |life, place| life.befall(input, place));
    }

    /// Calls a handler and applies its effects.
    fn call(
        &mut self,
        me: u32,
        seed: u64,
        cause: Cause,
        handler: impl FnOnce(&mut Life<S::Protocol>, &Place<'_, S::Protocol>) -> Effects<S>,
    ) {
        let node = &mut self.nodes[me as usize];
        let place = Place {
            config: &self.config,
            me: Peer(me),
            now: Time::ZERO + node.clock,
            dice: seed,
        };
        let effects = handler(&mut node.life, &place);
        self.apply(me, effects, cause);
    }

    fn apply(&mut self, me: u32, effects: Effects<S>, cause: Cause) {
        if let Some(why) = self.nodes[me as usize].life.panic.clone() {
            return self.crash(me, &why, cause);
        }
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.send(me, to, message, cause),
                Effect::Wake { delay, timer } => {
                    let due = self.now + delay;
                    let node = &mut self.nodes[me as usize];
                    node.timers.push((delay, timer, due, cause));
                }
                Effect::Event(event) => {
                    self.totals.event(event.name());
                    self.journal.note(self.now, Peer(me), cause, |words| {
                        What::Event(words.describe(&*event))
                    });
                    self.nodes[me as usize].host.push(self.now, *event);
                }
                Effect::Step(mut step) => {
                    self.journal.note_step(self.now, Peer(me), cause, &mut step);
                }
            }
        }
        if self.journal.watches_steps() {
            self.show(me, cause);
        }
    }

    /// Records the fields that a handler changed. A panic in `show` counts as the handler's.
    fn show(&mut self, me: u32, cause: Cause) {
        let peers = self.nodes.len();
        let node = &mut self.nodes[me as usize];
        let outcome = record_state(
            &mut self.journal,
            (self.now, Peer(me), cause),
            &mut node.fields,
            Time::ZERO + node.clock,
            // The keys that the model checker gives to handlers.
            PeerKeys::derived(0),
            &|show| {
                show.set_peers(peers);
                node.life.protocol.show(&self.config, show);
            },
        );
        if let Err(panic) = outcome {
            // `said` extracts the message from a panic's payload.
            let why = said(&*panic).unwrap_or("no message");
            node.life.panic = Some(why.to_owned());
            self.crash(me, why, cause);
        }
    }

    fn send(&mut self, from: u32, to: Peer, message: Message<S>, cause: Cause) {
        let bytes = self.frames.wire_len(&message);
        let kind = self.totals.kind(message.name());
        self.totals.sent(kind, bytes);
        let cause = self
            .journal
            .note_traffic(self.now, Peer(from), cause, |words| {
                let message = words.describe(&message);
                What::Sent { to, message, bytes }
            });
        // A message to a peer that does not exist is dropped.
        if to.index() < self.nodes.len() {
            self.in_flight.push(Packet {
                from,
                to: to.0,
                message,
                sent_at: self.now,
                bytes,
                cause,
            });
        }
    }

    /// Returns the views of all peers that invariants read.
    pub(crate) fn shown(&self) -> Vec<Shown<'_, S::Protocol, Heard<S::Protocol>>> {
        let nodes = self.nodes.iter().zip(0..);
        nodes
            .map(|(node, peer)| Shown {
                peer: Peer(peer),
                protocol: &node.life.protocol,
                host: &node.host,
                is_up: node.is_up,
            })
            .collect()
    }

    /// Describes a violation of the scenario's external invariants. As in the model checker, they
    /// apply once all peers have started.
    pub(super) fn check_external(&self) -> Option<String> {
        let have_started = self.nodes.iter().all(|node| node.was_up);
        let invariants = super::external_invariants(&self.scenario).filter(|_| have_started)?;
        let peers = external::describe(&self.config, &self.shown(), Heard::events);
        invariants.judge(&peers)
    }

    /// Returns the first peer whose handler panicked, with the panic message.
    pub(crate) fn panicked(&self) -> Option<(Peer, &str)> {
        let mut nodes = self.nodes.iter().zip(0..);
        nodes.find_map(|(node, peer)| Some((Peer(peer), node.life.panic.as_deref()?)))
    }

    pub(crate) fn now(&self) -> Time {
        self.now
    }

    pub(crate) fn totals(&self) -> &Totals {
        &self.totals
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    pub(crate) fn journal(&self) -> &Journal<Box<dyn Recorder>> {
        &self.journal
    }

    pub(crate) fn finish(mut self) -> std::io::Result<()> {
        self.journal.finish()
    }

    /// Returns the summary of the run.
    pub(crate) fn report(&self) -> Report {
        let peers = self.nodes.iter().zip(0..).map(|(node, peer)| SeenPeer {
            peer: Peer(peer),
            is_up: node.is_up,
            state: &node.life.protocol,
            received: node.received,
            events: node.host.events(),
        });
        let finished = FinishedRun {
            scenario: &self.scenario,
            seed: self.seed,
            plan: &self.plan,
            asked: &self.asked,
            end: self.now,
            real: false,
            peers: peers.collect(),
            crashes: self.crashes,
            totals: &self.totals,
            unmeasured: None,
            distance: None,
        };
        finished.report(&self.adapter.0)
    }
}
