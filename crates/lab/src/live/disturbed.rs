//! What a real network does not do when it is told to: lose messages, and fall into parts. The
//! sender keeps them back instead, which for the receiver is the same.

use std::any::Any;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use peerglass_core::{Peer, Rng, Saved, Time};
use peerglass_sim::{LinkFault, LinkRule};
use peerglass_trace::{Cause, DropCause};
use peerglass_wired::{AnyPeer, Frame, Note, Peers, Turn, World};

use super::LiveError;
use crate::scenario::{LossSpec, NetworkSpec};

/// What befalls the messages of all peers, and when.
#[derive(Debug)]
pub(super) struct Disturbances {
    /// When the scenario began, by the clocks of the peers.
    began: OnceLock<Time>,
    /// The share that the network loses.
    loss: f64,
    /// Rules of links, from when until when.
    rules: Vec<(Time, Time, LinkRule)>,
}

impl Disturbances {
    pub(super) fn new(loss: f64, rules: Vec<(Time, Time, LinkRule)>) -> Self {
        let began = OnceLock::new();
        Self { began, loss, rules }
    }

    /// The scenario begins now. Only the first call counts.
    pub(super) fn begin(&self, at: Time) {
        self.began.get_or_init(|| at);
    }

    /// What the scenario's clock shows when those of its peers show `at`.
    pub(super) fn scenario_time(&self, at: Time) -> Time {
        let began = self.began.get().copied().unwrap_or(at);
        Time::ZERO + at.since(began)
    }

    /// Why a message from one peer to another is lost, if it is.
    fn befall(&self, now: Time, from: Peer, to: Peer, dice: &mut Rng) -> Option<DropCause> {
        let now = self.scenario_time(now);
        let holds = |(since, until, rule): &&(Time, Time, LinkRule)| {
            (*since..*until).contains(&now) && rule.from.contains(from) && rule.to.contains(to)
        };
        let mut spared = 1.0 - self.loss;
        for (.., rule) in self.rules.iter().filter(holds) {
            match rule.what {
                LinkFault::Loss(share) => spared *= 1.0 - share,
                _ => return Some(DropCause::Fault),
            }
        }
        (!dice.chance(spared)).then_some(DropCause::Loss)
    }
}

/// The share of messages that this network loses.
pub(super) fn loss_of(network: &NetworkSpec) -> Result<f64, LiveError> {
    match network.loss {
        LossSpec::Bernoulli(share) => Ok(share.0),
        LossSpec::GilbertElliott { .. } => Err(LiveError::Simulated("loss in bursts")),
    }
}

/// Whether a sender can do this to its own messages.
pub(super) fn check(fault: &LinkFault) -> Result<(), LiveError> {
    match fault {
        LinkFault::Cut | LinkFault::Loss(_) => Ok(()),
        LinkFault::Delay(_) => Err(LiveError::Simulated("a delay of links")),
        LinkFault::Duplicate(_) => Err(LiveError::Simulated("duplicates of messages")),
        LinkFault::Corrupt(_) => Err(LiveError::Simulated("damage to messages")),
    }
}

/// A peer some of whose messages are lost.
pub(super) struct Disturbed {
    peer: Box<dyn AnyPeer>,
    disturbances: Arc<Disturbances>,
    /// How many messages reached it.
    received: Arc<AtomicU32>,
}

impl Disturbed {
    pub(super) fn new(
        peer: Box<dyn AnyPeer>,
        disturbances: Arc<Disturbances>,
        received: Arc<AtomicU32>,
    ) -> Self {
        Self {
            peer,
            disturbances,
            received,
        }
    }
}

impl AnyPeer for Disturbed {
    fn name(&self) -> &'static str {
        self.peer.name()
    }

    fn start(&mut self, saved: &Saved, world: &mut dyn World, cause: Cause) -> Turn {
        let mut world = Lossy(world, &self.disturbances);
        self.peer.start(saved, &mut world, cause)
    }

    fn on_frame(&mut self, from: Peer, body: &[u8], world: &mut dyn World) -> Turn {
        self.received.fetch_add(1, Ordering::Relaxed);
        let mut world = Lossy(world, &self.disturbances);
        self.peer.on_frame(from, body, &mut world)
    }

    fn on_timer(&mut self, world: &mut dyn World) -> Turn {
        self.peer.on_timer(&mut Lossy(world, &self.disturbances))
    }

    fn on_command(&mut self, command: Box<dyn Any + Send>, world: &mut dyn World) -> Turn {
        let mut world = Lossy(world, &self.disturbances);
        self.peer.on_command(command, &mut world)
    }

    fn on_unreachable(&mut self, peer: Peer, world: &mut dyn World, cause: Cause) -> Turn {
        let mut world = Lossy(world, &self.disturbances);
        self.peer.on_unreachable(peer, &mut world, cause)
    }

    fn saved(&mut self, world: &mut dyn World) {
        self.peer.saved(&mut Lossy(world, &self.disturbances));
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

/// The world of a driver, in which some messages are lost.
struct Lossy<'a>(&'a mut dyn World, &'a Disturbances);

impl World for Lossy<'_> {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn me(&self) -> Peer {
        self.0.me()
    }

    fn dice(&mut self) -> Rng {
        self.0.dice()
    }

    fn peers(&self) -> &dyn Peers {
        self.0.peers()
    }

    fn peers_mut(&mut self) -> &mut dyn Peers {
        self.0.peers_mut()
    }

    fn watches_steps(&self) -> bool {
        self.0.watches_steps()
    }

    fn note(&mut self, cause: Cause, note: Note<'_>) -> Cause {
        self.0.note(cause, note)
    }

    fn send(&mut self, frame: Frame<'_>, cause: Cause) {
        let (now, me, mut dice) = (self.now(), self.me(), self.dice());
        match self.1.befall(now, me, frame.to, &mut dice) {
            Some(why) => self.0.lose(frame, cause, why),
            None => self.0.send(frame, cause),
        }
    }

    fn lose(&mut self, frame: Frame<'_>, cause: Cause, why: DropCause) {
        self.0.lose(frame, cause, why);
    }
}
