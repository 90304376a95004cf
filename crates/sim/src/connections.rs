//! [`Connections`]: the handshakes that a peer has done, under [`Transport::Quic`].
//!
//! A request to a new peer is answered after three round trips:
//!
//! ```text
//!   QUIC handshake ──▶ the protocol is negotiated on a new stream ──▶ request and response
//! ```
//!
//! Each peer keeps its own table, so threads need not share one.

use core::time::Duration;

use peerglass_core::{Peer, Protocol, Rng, Time};
use peerglass_record::Recorder;
use rustc_hash::FxHashMap;

use crate::links::Queued;
use crate::network::transport::{
    Attempts, HANDSHAKE_PROBE, IDLE_TIMEOUT, packets, probe_timeout, retransmission_after,
};
use crate::network::{Packet, Transport};
use crate::shard::Stage;
use crate::{Host, Simulation};

/// The real node closes an unused stream after this long.
pub(crate) const STREAM_IDLE: Duration = Duration::from_secs(30);
/// It closes a connection without streams after this long.
const CONNECTION_IDLE: Duration = Duration::from_secs(60);
/// Separates the RNG of retransmissions from the others.
pub(crate) const RETRANSMISSIONS: u64 = 0x7265_7365_6e64_2121;

/// The traffic that needs a negotiation of its own.
#[derive(Clone, Copy)]
pub(crate) enum Lane {
    Packets,
    Stream,
}

/// The progress of a message outside streams on its connection.
#[derive(Clone)]
pub(crate) struct Transmission {
    /// How long the connection took to become ready when the message was sent, until it has waited
    /// for that.
    handshake: Duration,
    /// How often the connection has measured the round trip.
    samples: u8,
    attempts: Attempts,
    rng: Rng,
}

/// The connections of one peer.
#[derive(Clone, Default)]
pub(crate) struct Connections {
    all: FxHashMap<Peer, Connection>,
    /// How many were left when the closed ones were last removed.
    kept: usize,
}

/// The default is a closed connection.
#[derive(Clone, Copy, Default)]
struct Connection {
    established: Time,
    closes: Time,
    /// When the last message from the peer arrived.
    heard: Option<Time>,
    /// For each lane, when its negotiation is complete and when it closes.
    lanes: [(Time, Time); 2],
    /// The number of round trips that this end has measured.
    samples: u8,
    /// When the latest packet was sent, whose acknowledgement is not among them yet.
    sent: Option<Time>,
}

impl Connection {
    /// Uses a lane, and returns when it is ready. `step` gives the duration of one round trip of a
    /// handshake, from the number of samples before it.
    fn open(&mut self, lane: Lane, now: Time, step: &mut dyn FnMut(u8) -> Duration) -> Time {
        if now >= self.closes {
            *self = Self::default();
            self.established = now + step(0);
            self.samples = 1;
        }
        let (ready, closes) = &mut self.lanes[lane as usize];
        if now >= *closes {
            *ready = now.max(self.established) + step(self.samples);
            self.samples = self.samples.saturating_add(1);
        }
        *closes = now.max(*ready) + STREAM_IDLE;
        self.closes = self.closes.max(*closes + CONNECTION_IDLE);
        now.max(*ready)
    }

    /// Notes a message that leaves `at`, and returns the number of samples by then. Messages that
    /// leave together are acknowledged together.
    fn send(&mut self, at: Time) -> u8 {
        if self.sent.replace(at).is_some_and(|before| before < at) {
            self.samples = self.samples.saturating_add(1);
        }
        self.samples
    }
}

impl Connections {
    /// Returns the connection to `peer`, which may be closed.
    fn to(&mut self, peer: Peer, now: Time) -> &mut Connection {
        if self.all.len() >= 2 * self.kept {
            #[allow(
                clippy::disallowed_methods,
                reason = "each is kept or removed by itself"
            )]
            self.all.retain(|_, it| now < it.closes);
            self.kept = self.all.len() + 1;
        }
        self.all.entry(peer).or_default()
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Sets the model of connections. Call it before the first message is sent.
    pub fn use_transport(&mut self, transport: Transport) {
        self.world.transport = transport;
    }
}

impl<P: Protocol, H: Host<P>> Stage<'_, P, H> {
    /// Returns when the handshakes are complete that `packet` has to wait for.
    pub(crate) fn connect(&mut self, packet: &Packet, lane: Lane) -> Time {
        match self.world.transport {
            Transport::Ideal => self.shard.now,
            Transport::Quic => self.dial(packet, lane).0,
        }
    }

    /// Returns when `packet` can leave, and how often its connection has measured the round trip.
    fn dial(&mut self, packet: &Packet, lane: Lane) -> (Time, u8) {
        let (now, world) = (self.shard.now, self.world);
        let mut rng = Rng::for_step(world.seed ^ RETRANSMISSIONS, packet.from, !packet.order);
        let mut step = |samples| {
            let route = world.route(packet.from, packet.to);
            let timeout = || match samples {
                0 => HANDSHAKE_PROBE,
                _ => probe_timeout(route.round_trip, samples),
            };
            let lost = retransmission_after(2.0, route.loss, &timeout, &mut rng);
            route.round_trip + lost.unwrap_or(IDLE_TIMEOUT)
        };
        let connections = &mut self.shard.own(packet.from).connections;
        let connection = connections.get_or_insert_default().to(packet.to, now);
        let ready = connection.open(lane, now, &mut step);
        (ready, connection.send(ready))
    }

    /// Notes that `to` has received a message of `from`, and can answer on the same lane.
    pub(crate) fn accept(&mut self, from: Peer, to: Peer, message: &P::Message, bytes: u64) {
        let lane = match self.is_streamed(from, to, message, bytes) {
            true => Lane::Stream,
            false => Lane::Packets,
        };
        let now = self.shard.now;
        let connections = self.shard.own(to).connections.get_or_insert_default();
        let connection = connections.to(from, now);
        connection.open(lane, now, &mut |_| Duration::ZERO);
        connection.heard = Some(now);
    }

    /// Forgets the connection of `me` to `peer`.
    pub(crate) fn disconnect(&mut self, me: Peer, peer: Peer) {
        let now = self.shard.now;
        if let Some(connections) = &mut self.shard.own(me).connections {
            *connections.to(peer, now) = Connection::default();
        }
    }

    /// Returns whether `peer` has come back while `me` was waiting for a dial to time out.
    pub(crate) fn has_reconnected(&mut self, me: Peer, peer: Peer) -> bool {
        let now = self.shard.now;
        let connections = self.shard.own(me).connections.as_mut();
        let heard = connections.and_then(|it| it.to(peer, now).heard);
        heard.is_some_and(|at| now < at + self.world.transport.detection(false))
    }

    /// Connects for a message outside streams.
    pub(crate) fn begin_transmission(&mut self, queued: &Queued<P>) -> Transmission {
        let (packet, seed) = (&queued.packet, self.world.seed);
        let (ready, samples) = self.dial(packet, Lane::Packets);
        Transmission {
            handshake: ready.since(self.shard.now),
            samples,
            attempts: Attempts::new(packets(queued.parcel.bytes.into())),
            rng: Rng::for_step(seed ^ RETRANSMISSIONS, packet.from, packet.order),
        }
    }

    /// Returns how long a message that has passed its uplink waits for handshakes or for its next
    /// retransmission, or `None` if it is lost. Each attempt meets the loss of its own time.
    pub(crate) fn connection_delay(&mut self, queued: &mut Queued<P>) -> Option<Duration> {
        let it = match queued.transmission.take() {
            Some(transmission) => transmission,
            None => self.begin_transmission(queued),
        };
        let it = queued.transmission.insert(it);
        let (world, Packet { from, to, .. }) = (self.world, queued.packet);
        let loss = Some(world.loss(from, to)).filter(|loss| *loss < 1.0)?;
        if !it.handshake.is_zero() {
            return Some(core::mem::take(&mut it.handshake));
        }
        let timeout = || probe_timeout(world.route(from, to).round_trip, it.samples);
        it.attempts.next(loss, &timeout, &mut it.rng)
    }
}
