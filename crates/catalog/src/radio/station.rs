//! [`Station`]: a protocol behind a link layer.
//!
//! Each end keeps its own view of a link, and the views converge despite loss and crashes:
//!
//! | input | without a link | with a link |
//! |---|---|---|
//! | scan | `CONNECT`, if in range and under the link limit | closes it, if out of range |
//! | `CONNECT` | opens it and sends `ACCEPT`, if under the link limit | the same, after closing the stale link |
//! | `ACCEPT`, packet | opens it if dialled in this scan; else `DISCONNECT` | delivers the packet |
//! | `DISCONNECT`, unreachable | nothing | closes it |

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use peerglass_core::{
    Cx, Describe, Effect, Fields, Outcome, Peer, Protocol, Save, Saved, Show, Sink, Time, Value,
};

use super::activity::Activity;
use super::frame::{Control, Frame, RADIO, wire_len};
use super::mobility::{Course, Point};
use super::{Config, Linked, Role};

/// A peer that runs `P` over the radio. See the [module documentation](super).
#[derive(Clone)]
pub struct Station<P: Protocol> {
    protocol: P,
    /// The seed of all positions, which is the same at every station.
    seed: u64,
    links: BTreeMap<Peer, Role>,
    /// The peers that were dialled in the last scan and have not answered.
    dialled: Vec<Peer>,
    /// The peers that can be in range before `nearby_until`, in seconds. Most scans look only at
    /// these.
    nearby: Vec<Peer>,
    nearby_until: f64,
    /// The frames that wait for the transmitter or are on the air. Each has a timer.
    queue: VecDeque<(Peer, Frame<P::Message>)>,
    /// The time at which the transmitter will have sent all of `queue`.
    busy_until: Time,
    /// The position and next waypoint that the replay shows. Updating them only when the waypoint
    /// changes saves records.
    shown: Option<Course>,
    activity: Activity,
    /// The number of packets dropped because they exceeded the MTU.
    oversized: u64,
    /// The number of frames dropped because the transmitter's buffer was full.
    overflows: u64,
}

/// A timer of a station.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer<T> {
    /// Fires every `scan` interval.
    Scan,
    /// Fires when the last bit of the queue's first frame has left.
    Transmitted,
    /// A timer of the protocol.
    Protocol(T),
}

impl<P: Linked> Station<P> {
    /// Returns a station without links.
    #[must_use]
    pub fn new(protocol: P) -> Self {
        Self {
            protocol,
            seed: 0,
            links: BTreeMap::new(),
            dialled: Vec::new(),
            nearby: Vec::new(),
            nearby_until: 0.0,
            queue: VecDeque::new(),
            busy_until: Time::ZERO,
            shown: None,
            activity: Activity::default(),
            oversized: 0,
            overflows: 0,
        }
    }

    /// Returns the protocol's state.
    #[must_use]
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// Returns the peers to which this station has links.
    pub fn links(&self) -> impl Iterator<Item = Peer> {
        self.links.keys().copied()
    }

    /// Returns how many packets were dropped because they exceeded the MTU.
    #[must_use]
    pub fn oversized(&self) -> u64 {
        self.oversized
    }

    /// Returns how many frames were dropped because the transmitter's buffer was full.
    #[must_use]
    pub fn overflows(&self) -> u64 {
        self.overflows
    }

    fn switch_on(&mut self, cx: &mut Cx<'_, Self>) {
        // Keys derive from the run's seed, which a protocol cannot read otherwise.
        self.seed = cx.key(Peer(0)).high();
        self.shown = Some(self.course(cx.me(), cx));
        let scan = cx.config().scan;
        let delay = cx.rng().duration(Duration::ZERO, scan);
        cx.wake_in(delay, Timer::Scan);
    }

    fn scan(&mut self, cx: &mut Cx<'_, Self>) {
        cx.wake_in(cx.config().scan, Timer::Scan);
        self.activity.scan(cx.now(), cx.config().scan);
        let course = self.course(cx.me(), cx);
        if self.shown.is_none_or(|shown| shown.to != course.to) {
            self.shown = Some(course);
        }
        let lost = self.links().filter(|peer| !self.is_in_range(*peer, cx));
        for peer in lost.collect::<Vec<_>>() {
            self.close(peer, cx);
        }
        self.dialled.clear();
        let free_slots = cx.config().links.saturating_sub(self.count(Role::Central));
        if free_slots > 0 {
            let mut found = self.unlinked_in_range(course.at, cx);
            cx.rng().shuffle(&mut found);
            for peer in found.into_iter().take(free_slots) {
                self.dialled.push(peer);
                self.enqueue(peer, Frame::Control(Control::Connect), cx);
            }
        }
    }

    fn unlinked_in_range(&mut self, here: Point, cx: &Cx<'_, Self>) -> Vec<Peer> {
        let config = cx.config();
        let now = cx.now().as_secs_f64();
        if now >= self.nearby_until {
            let is_near = |peer| self.course(peer, cx).at.distance(here) <= 2.0 * config.range;
            let others = (0..config.peers).map(Peer).filter(|peer| *peer != cx.me());
            self.nearby = others.filter(|peer| is_near(*peer)).collect();
            self.nearby_until = now + config.mobility.time_to_close(config.range);
        }
        let is_free = |peer: &Peer| !self.links.contains_key(peer) && self.is_in_range(*peer, cx);
        self.nearby.iter().copied().filter(is_free).collect()
    }

    fn course(&self, peer: Peer, cx: &Cx<'_, Self>) -> Course {
        let mobility = &cx.config().mobility;
        mobility.course(self.seed, peer, cx.now().as_secs_f64())
    }

    fn is_in_range(&self, peer: Peer, cx: &Cx<'_, Self>) -> bool {
        let here = self.course(cx.me(), cx);
        let there = self.course(peer, cx);
        here.at.distance(there.at) <= cx.config().range
    }

    /// Returns the number of links in which this station has `role`.
    fn count(&self, role: Role) -> usize {
        self.links.values().filter(|own| **own == role).count()
    }

    fn accept(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.close(peer, cx);
        if self.count(Role::Peripheral) < 2 * cx.config().links {
            self.enqueue(peer, Frame::Control(Control::Accept), cx);
            self.open(peer, Role::Peripheral, cx);
        }
    }

    /// Handles a frame that needs a link, and returns whether there is one.
    fn confirm(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) -> bool {
        if self.links.contains_key(&peer) {
            return true;
        }
        let is_dialled = self.dialled.contains(&peer);
        if is_dialled {
            self.open(peer, Role::Central, cx);
        } else {
            self.enqueue(peer, Frame::Control(Control::Disconnect), cx);
        }
        is_dialled
    }

    fn open(&mut self, peer: Peer, role: Role, cx: &mut Cx<'_, Self>) {
        self.dialled.retain(|dialled| *dialled != peer);
        self.links.insert(peer, role);
        let command = P::link_up(peer, role, cx.config().mtu);
        self.run(cx, |protocol, cx| protocol.on_command(command, cx));
    }

    fn close(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if self.links.remove(&peer).is_some() {
            self.run(cx, |it, cx| it.on_command(P::link_down(peer), cx));
        }
    }

    fn enqueue(&mut self, to: Peer, frame: Frame<P::Message>, cx: &mut Cx<'_, Self>) {
        let transmitter = cx.config().transmitter;
        let now = cx.now();
        let start = now.max(self.busy_until);
        match transmitter.admit(&mut self.busy_until, now, wire_len::<P>(&frame)) {
            Some(done) => {
                self.activity.transmit(done.since(start));
                self.queue.push_back((to, frame));
                cx.wake_in(done.since(now), Timer::Transmitted);
            }
            None => self.overflows += 1,
        }
    }

    /// Passes the first queued frame to the network, or closes the link if the receiver has moved
    /// out of range. A real radio also detects a broken link when it transmits.
    fn transmitted(&mut self, cx: &mut Cx<'_, Self>) {
        match self.queue.pop_front() {
            Some((to, frame)) if self.is_in_range(to, cx) => cx.send(to, frame),
            Some((to, _)) => self.close(to, cx),
            None => {}
        }
    }

    /// Runs a handler of the protocol.
    fn run(&mut self, cx: &mut Cx<'_, Self>, handler: impl FnOnce(&mut P, &mut Cx<'_, P>)) {
        let ((), outcome) = capture(cx, |cx| handler(&mut self.protocol, cx));
        self.apply(outcome, cx);
    }

    fn apply(&mut self, outcome: Outcome<P>, cx: &mut Cx<'_, Self>) {
        for save in outcome.saves {
            match save.value {
                Some(value) => cx.save(save.name, value),
                None => cx.unsave(save.name),
            }
        }
        for effect in outcome.effects {
            match effect {
                Effect::Send { message, .. } if P::encode(&message).len() > cx.config().mtu => {
                    self.oversized += 1;
                }
                Effect::Send { to, message } if self.links.contains_key(&to) => {
                    self.enqueue(to, Frame::Packet(message), cx);
                }
                Effect::Send { .. } => {}
                Effect::Wake { delay, timer } => cx.wake_in(delay, Timer::Protocol(timer)),
                Effect::Event(event) => {
                    if P::delivers(&event) {
                        self.activity.deliver(cx.now());
                    }
                    cx.emit(*event);
                }
                Effect::Step(traced) => cx.step(traced.operation, |_| traced.step),
            }
        }
    }
}

/// Runs a handler of the protocol and returns its effects. [`Cx::child`] would send its packets at
/// once, bypassing the transmitter.
fn capture<P: Linked, R>(
    cx: &mut Cx<'_, Station<P>>,
    handler: impl FnOnce(&mut Cx<'_, P>) -> R,
) -> (R, Outcome<P>) {
    let mut sink = Captured {
        outcome: Outcome::default(),
        is_watched: cx.watched(),
    };
    let now = cx.now();
    let me = cx.me();
    let peers = cx.acquaintances();
    let config = &cx.config().protocol;
    let result = handler(&mut Cx::new(now, me, config, peers, cx.rng(), &mut sink));
    (result, sink.outcome)
}

/// An [`Outcome`] that asks for steps only if they are recorded.
struct Captured<P: Protocol> {
    outcome: Outcome<P>,
    is_watched: bool,
}

impl<P: Protocol> Sink<P> for Captured<P> {
    fn push(&mut self, effect: Effect<P>) {
        self.outcome.push(effect);
    }

    fn save(&mut self, save: Save) {
        self.outcome.save(save);
    }

    fn watched(&self) -> bool {
        self.is_watched
    }
}

impl<P: Linked> Protocol for Station<P> {
    type Config = Config<P::Config>;
    type Message = Frame<P::Message>;
    type Timer = Timer<P::Timer>;
    type Command = P::Command;
    type Event = P::Event;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.switch_on(cx);
        self.run(cx, P::start);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let (protocol, outcome) = capture(cx, |cx| P::restore(saved, cx));
        let mut station = Self::new(protocol?);
        station.switch_on(cx);
        station.apply(outcome, cx);
        Some(station)
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        let links = std::mem::take(&mut self.links);
        self.dialled.clear();
        self.queue.clear();
        self.busy_until = Time::ZERO;
        self.switch_on(cx);
        self.run(cx, |protocol, cx| {
            protocol.restart(cx);
            for peer in links.into_keys() {
                protocol.on_command(P::link_down(peer), cx);
            }
        });
    }

    fn on_message(&mut self, from: Peer, frame: Self::Message, cx: &mut Cx<'_, Self>) {
        match frame {
            Frame::Control(Control::Connect) => self.accept(from, cx),
            Frame::Control(Control::Accept) => _ = self.confirm(from, cx),
            Frame::Control(Control::Disconnect) => self.close(from, cx),
            Frame::Packet(packet) => {
                if self.confirm(from, cx) {
                    self.run(cx, |protocol, cx| protocol.on_message(from, packet, cx));
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Self::Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Scan => self.scan(cx),
            Timer::Transmitted => self.transmitted(cx),
            Timer::Protocol(timer) => self.run(cx, |protocol, cx| protocol.on_timer(timer, cx)),
        }
    }

    fn on_command(&mut self, command: P::Command, cx: &mut Cx<'_, Self>) {
        self.run(cx, |protocol, cx| protocol.on_command(command, cx));
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.close(peer, cx);
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.protocol.peers(visit);
        let queued = self.queue.iter().map(|(to, _)| to);
        let found = self.dialled.iter().chain(&self.nearby).chain(queued);
        self.links().chain(found.copied()).for_each(visit);
    }

    fn show(&self, config: &Self::Config, show: &mut Show<'_>) {
        if let Some(Course { at, to, remaining }) = self.shown {
            let position = [at.0, at.1, to.0, to.1, remaining, config.range];
            show.value("position", Vec::from(position.map(Value::Real)));
        }
        show.bucket("links", "", &self.links().collect::<Vec<_>>(), None);
        self.activity.show(show);
        self.protocol.show(&config.protocol, show);
    }
}

impl<T: Describe> Describe for Timer<T> {
    fn name(&self) -> &'static str {
        match self {
            Self::Scan => "scan",
            Self::Transmitted => "transmitted",
            Self::Protocol(timer) => timer.name(),
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let Self::Protocol(timer) = self {
            timer.fields(fields);
        }
    }

    fn protocol(&self) -> &'static str {
        match self {
            Self::Protocol(timer) => timer.protocol(),
            _ => RADIO,
        }
    }
}
