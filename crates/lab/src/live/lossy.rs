//! Emulates packet loss and partitions on a real network.
//!
//! The sender drops the affected messages, which looks the same to the receiver.
//!
//! A `World` is the environment that a driver gives to one handler call: its `dice` is the RNG, and
//! `note` writes a record. The call returns a `Turn`, which tells the driver what to do next.

use std::any::Any;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use peerglass_core::{Peer, Rng, Saved, Time};
use peerglass_sim::{LinkFault, LinkRule};
use peerglass_trace::{Cause, DropCause};
use peerglass_wired::{AnyPeer, Frame, Note, Peers, Turn, World};

use crate::interface::LiveError;
use crate::scenario::{LossSpec, NetworkSpec};

/// The loss and link faults that apply to the messages of all peers.
#[derive(Debug)]
pub(super) struct LinkFaults {
    /// The start of the scenario, on the peers' clocks.
    began: OnceLock<Time>,
    /// The network's base loss probability.
    loss: f64,
    /// The link rules, each with its start and end time.
    rules: Vec<(Time, Time, LinkRule)>,
}

impl LinkFaults {
    pub(super) fn new(loss: f64, rules: Vec<(Time, Time, LinkRule)>) -> Self {
        let began = OnceLock::new();
        Self { began, loss, rules }
    }

    /// Starts the scenario's clock at `at`. Only the first call has an effect.
    pub(super) fn begin(&self, at: Time) {
        self.began.get_or_init(|| at);
    }

    /// Converts a time on the peers' clocks to scenario time.
    pub(super) fn scenario_time(&self, at: Time) -> Time {
        let began = self.began.get().copied().unwrap_or(at);
        Time::ZERO + at.since(began)
    }

    /// Decides whether to drop a message, and returns the cause if so.
    fn drop_cause(&self, now: Time, from: Peer, to: Peer, rng: &mut Rng) -> Option<DropCause> {
        let now = self.scenario_time(now);
        let applies = |(since, until, rule): &&(Time, Time, LinkRule)| {
            (*since..*until).contains(&now) && rule.from.contains(from) && rule.to.contains(to)
        };
        let mut delivery_chance = 1.0 - self.loss;
        for (.., rule) in self.rules.iter().filter(applies) {
            match rule.what {
                LinkFault::Loss(share) => delivery_chance *= 1.0 - share,
                _ => return Some(DropCause::Fault),
            }
        }
        (!rng.chance(delivery_chance)).then_some(DropCause::Loss)
    }
}

/// Returns the network's loss probability. Rejects burst loss, which only the simulator supports.
pub(super) fn loss_of(network: &NetworkSpec) -> Result<f64, LiveError> {
    match network.loss {
        LossSpec::Bernoulli(share) => Ok(share.0),
        LossSpec::GilbertElliott { .. } => Err(LiveError::Simulated("loss in bursts")),
    }
}

/// Checks that a sender can emulate `fault` by dropping its own messages.
pub(super) fn check(fault: &LinkFault) -> Result<(), LiveError> {
    match fault {
        LinkFault::Cut | LinkFault::Loss(_) => Ok(()),
        LinkFault::Delay(_) => Err(LiveError::Simulated("a delay of links")),
        LinkFault::Duplicate(_) => Err(LiveError::Simulated("duplicates of messages")),
        LinkFault::Corrupt(_) => Err(LiveError::Simulated("damage to messages")),
    }
}

/// Wraps a peer to drop some of its outgoing messages and count the incoming ones.
pub(super) struct LossyPeer {
    peer: Box<dyn AnyPeer>,
    link_faults: Arc<LinkFaults>,
    /// The number of messages that the peer received.
    received: Arc<AtomicU32>,
}

impl LossyPeer {
    pub(super) fn new(
        peer: Box<dyn AnyPeer>,
        link_faults: Arc<LinkFaults>,
        received: Arc<AtomicU32>,
    ) -> Self {
        Self {
            peer,
            link_faults,
            received,
        }
    }
}

impl AnyPeer for LossyPeer {
    fn name(&self) -> &'static str {
        self.peer.name()
    }

    fn start(&mut self, saved: &Saved, world: &mut dyn World, cause: Cause) -> Turn {
        let mut world = LossyWorld::new(world, &self.link_faults);
        self.peer.start(saved, &mut world, cause)
    }

    fn on_frame(&mut self, from: Peer, body: &[u8], world: &mut dyn World) -> Turn {
        self.received.fetch_add(1, Ordering::Relaxed);
        let mut world = LossyWorld::new(world, &self.link_faults);
        self.peer.on_frame(from, body, &mut world)
    }

    fn on_timer(&mut self, world: &mut dyn World) -> Turn {
        self.peer
            .on_timer(&mut LossyWorld::new(world, &self.link_faults))
    }

    fn on_command(&mut self, command: Box<dyn Any + Send>, world: &mut dyn World) -> Turn {
        let mut world = LossyWorld::new(world, &self.link_faults);
        self.peer.on_command(command, &mut world)
    }

    fn on_unreachable(&mut self, peer: Peer, world: &mut dyn World, cause: Cause) -> Turn {
        let mut world = LossyWorld::new(world, &self.link_faults);
        self.peer.on_unreachable(peer, &mut world, cause)
    }

    fn saved(&mut self, world: &mut dyn World) {
        self.peer
            .saved(&mut LossyWorld::new(world, &self.link_faults));
    }

    fn next_timer(&self) -> Option<Time> {
        self.peer.next_timer()
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.peer.peers(visit);
    }

    fn into_state(self: Box<Self>) -> Box<dyn Any + Send> {
        self.peer.into_state()
    }
}

/// Wraps a driver's `World` to drop some of the messages sent through it.
struct LossyWorld<'a> {
    inner: &'a mut dyn World,
    link_faults: &'a LinkFaults,
}

impl<'a> LossyWorld<'a> {
    fn new(inner: &'a mut dyn World, link_faults: &'a LinkFaults) -> Self {
        Self { inner, link_faults }
    }
}

impl World for LossyWorld<'_> {
    fn now(&self) -> Time {
        self.inner.now()
    }

    fn me(&self) -> Peer {
        self.inner.me()
    }

    fn dice(&mut self) -> Rng {
        self.inner.dice()
    }

    fn peers(&self) -> &dyn Peers {
        self.inner.peers()
    }

    fn peers_mut(&mut self) -> &mut dyn Peers {
        self.inner.peers_mut()
    }

    fn watches_steps(&self) -> bool {
        self.inner.watches_steps()
    }

    fn note(&mut self, cause: Cause, note: Note<'_>) -> Cause {
        self.inner.note(cause, note)
    }

    fn send(&mut self, frame: Frame<'_>, cause: Cause) {
        let now = self.now();
        let me = self.me();
        let mut rng = self.dice();
        match self.link_faults.drop_cause(now, me, frame.to, &mut rng) {
            Some(why) => self.inner.lose(frame, cause, why),
            None => self.inner.send(frame, cause),
        }
    }

    fn lose(&mut self, frame: Frame<'_>, cause: Cause, why: DropCause) {
        self.inner.lose(frame, cause, why);
    }
}
