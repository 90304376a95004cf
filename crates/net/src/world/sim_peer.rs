//! [`SimPeer`]: the simulated driver of one peer.
//!
//! The simulator gives all peers one configuration and one network. A `SimPeer` runs its
//! [`Endpoint`] with the peer's own parameters and transports, and does what real transports do: it
//! queues frames for a slow link, and reports failed dials.

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU64;
use std::time::Duration;

use peerglass_core::{Cx, Describe, Effect, Fields, Peer, Protocol, Saved};
use peerglass_mail::Message;
use peerglass_mail::endpoint::{self, Endpoint};

use super::counts::Counts;
use super::topology::Topology;

/// An endpoint and its transports.
pub(super) struct SimPeer {
    pub(super) endpoint: Endpoint,
    /// Frames for transports with a rate, by the transport's index at this peer. The first is being
    /// transmitted.
    queues: BTreeMap<u8, VecDeque<(Peer, Message)>>,
}

/// A command from the world to a simulated peer.
#[allow(
    clippy::large_enum_variant,
    reason = "nearly every input is the large variant"
)]
pub(super) enum Input {
    Endpoint(endpoint::Command),
    /// The connections to this peer have closed.
    Disconnected(Peer),
    /// The application closes the peer.
    Leave,
}

#[derive(Clone, Copy)]
pub(super) enum Timer {
    Endpoint(endpoint::Timer),
    /// The first frame in this transport's queue has been transmitted.
    Transmitted(u8),
    /// A dial has been refused.
    Refused(Peer),
}

impl SimPeer {
    pub(super) fn new(endpoint: Endpoint) -> Self {
        let queues = BTreeMap::new();
        Self { endpoint, queues }
    }

    fn call(
        &mut self,
        cx: &mut Cx<'_, Self>,
        handler: impl FnOnce(&mut Endpoint, &mut Cx<'_, Endpoint>),
    ) {
        let ((), effects) = collect(cx, |cx| handler(&mut self.endpoint, cx));
        self.apply_effects(effects, cx);
    }

    fn apply_effects(&mut self, effects: Vec<Effect<Endpoint>>, cx: &mut Cx<'_, Self>) {
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.send(to, message, cx),
                Effect::Wake { delay, timer } => cx.wake_in(delay, Timer::Endpoint(timer)),
                Effect::Event(event) => cx.emit(*event),
                Effect::Step(traced) => cx.step(traced.operation, |_| traced.step),
            }
        }
    }

    fn send(&mut self, to: Peer, mut message: Message, cx: &mut Cx<'_, Self>) {
        let (topology, counts) = cx.config();
        let local_transport = message.carrier;
        let Some(&transport) = topology
            .transports(cx.me())
            .get(usize::from(local_transport))
        else {
            return;
        };
        message.carrier = transport;
        let link = topology.link(transport);
        let bytes = message.frame.encode().len();
        counts.of(cx.me(), |metrics| metrics.sent(local_transport, bytes));
        let Some(rate) = link.rate else {
            return transmit(to, message, cx);
        };
        let queue = self.queues.entry(local_transport).or_default();
        if queue.is_empty() {
            cx.wake_in(airtime(bytes, rate), Timer::Transmitted(local_transport));
        }
        queue.push_back((to, message));
    }

    fn transmit_next(&mut self, local_transport: u8, cx: &mut Cx<'_, Self>) {
        let queue = self.queues.entry(local_transport).or_default();
        let Some((to, message)) = queue.pop_front() else {
            return;
        };
        let rate = cx.config().0.link(message.carrier).rate;
        transmit(to, message, cx);
        if let Some(((_, next), rate)) = queue.front().zip(rate) {
            let bytes = next.frame.encode().len();
            cx.wake_in(airtime(bytes, rate), Timer::Transmitted(local_transport));
        }
    }
}

fn transmit(to: Peer, message: Message, cx: &mut Cx<'_, SimPeer>) {
    let topology = &cx.config().0;
    if !topology.is_up(to) {
        let link = topology.link(message.carrier);
        if !link.has_discovery {
            return cx.wake_in(link.about.typical, Timer::Refused(to));
        }
    }
    if topology.exists(to) {
        cx.send(to, message);
    }
}

fn airtime(bytes: usize, rate: NonZeroU64) -> Duration {
    Duration::from_nanos(bytes as u64 * 1_000_000_000 / rate)
}

impl Protocol for SimPeer {
    type Config = (Topology, Counts);
    type Message = Message;
    type Timer = Timer;
    type Command = Input;
    type Event = endpoint::Event;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.call(cx, Endpoint::start);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let group = cx.config().0.group(cx.me());
        let (endpoint, effects) = collect(cx, |cx| Endpoint::restore_in(group, saved, cx));
        let mut sim_peer = Self::new(endpoint?);
        sim_peer.apply_effects(effects, cx);
        Some(sim_peer)
    }

    fn on_message(&mut self, from: Peer, mut message: Message, cx: &mut Cx<'_, Self>) {
        let (topology, counts) = cx.config();
        let me = cx.me();
        let transports = topology.transports(me);
        let local_transport = transports.iter().position(|it| *it == message.carrier);
        // The link may have been cut while the frame was in flight.
        let is_linked = topology.delay(from, me, message.carrier).is_some();
        if let Some(local_transport) = local_transport.filter(|_| is_linked) {
            message.carrier = local_transport as u8;
            counts.of(me, |metrics| metrics.received(message.carrier));
            self.call(cx, |endpoint, cx| endpoint.on_message(from, message, cx));
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Endpoint(timer) => self.call(cx, |endpoint, cx| endpoint.on_timer(timer, cx)),
            Timer::Transmitted(local_transport) => self.transmit_next(local_transport, cx),
            Timer::Refused(peer) => self.on_unreachable(peer, cx),
        }
    }

    fn on_command(&mut self, input: Input, cx: &mut Cx<'_, Self>) {
        match input {
            Input::Endpoint(command) => {
                self.call(cx, |endpoint, cx| endpoint.on_command(command, cx));
            }
            Input::Leave => self.call(cx, Endpoint::leave),
            Input::Disconnected(peer) => self.on_unreachable(peer, cx),
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.call(cx, |endpoint, cx| endpoint.on_unreachable(peer, cx));
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.endpoint.peers(visit);
    }
}

/// Runs a handler with the peer's own parameters. Its saves go to `cx`, and its effects are
/// returned.
fn collect<R>(
    cx: &mut Cx<'_, SimPeer>,
    handler: impl FnOnce(&mut Cx<'_, Endpoint>) -> R,
) -> (R, Vec<Effect<Endpoint>>) {
    let config = cx.config().0.config(cx.me());
    endpoint::collect(cx, &*config, handler)
}

impl<C: Into<endpoint::Command>> From<C> for Input {
    fn from(command: C) -> Self {
        Self::Endpoint(command.into())
    }
}

impl Describe for Input {
    fn name(&self) -> &'static str {
        match self {
            Self::Endpoint(command) => command.name(),
            Self::Leave => "leave",
            Self::Disconnected(_) => "disconnected",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Endpoint(command) => command.fields(fields),
            Self::Leave => {}
            Self::Disconnected(peer) => fields.add("peer", *peer),
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Self::Endpoint(timer) => timer.name(),
            Self::Transmitted(_) => "transmitted",
            Self::Refused(_) => "refused",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let Self::Endpoint(timer) = self {
            timer.fields(fields);
        }
    }
}
