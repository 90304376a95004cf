//! [`Connections`]: the handshakes that a peer has done, under [`Transport::Quic`].
//!
//! A request to a new peer is answered after three round trips:
//!
//! ```text
//!   QUIC handshake ──▶ the protocol is negotiated on a new stream ──▶ request and response
//! ```
//!
//! Each peer keeps its own table, so threads need not share one.

mod handshake;

use core::time::Duration;

use peerglass_core::internal::quic::HANDSHAKE_TIMEOUT;
use peerglass_core::{Peer, Protocol, Rng, Time};
use peerglass_record::Recorder;
use rustc_hash::FxHashMap;

use crate::links::Queued;
use crate::network::transport::{Attempts, HANDSHAKE_PROBE, IDLE_TIMEOUT, packets, probe_timeout};
use crate::network::{Packet, Transport};
use crate::queue::ties::Ties;
use crate::shard::Executor;
use crate::{Host, Simulation};
pub(crate) use handshake::Dial;
use handshake::{Attempt, Handshake};

/// The real node closes an unused stream after this long.
pub(crate) const STREAM_IDLE: Duration = Duration::from_secs(30);
/// The real node closes a connection without streams after this long.
const CONNECTION_IDLE: Duration = Duration::from_secs(60);
/// Separates the RNG of retransmissions from the others.
pub(crate) const RETRANSMISSION_SALT: u64 = 0x7265_7365_6e64_2121;

/// A class of traffic on a connection. The protocol is negotiated separately for each.
#[derive(Clone, Copy)]
pub(crate) enum Lane {
    Packets,
    Stream,
}

/// The handshake and retransmission state of a message that is not on a bulk stream.
#[derive(Clone)]
pub(crate) struct Transmission {
    /// The latest handshake state, and the time up to which the message has waited for it. `waited`
    /// lags behind the clock by the time spent in the uplink, so that a burst keeps its spacing.
    dial: Dial,
    waited: Time,
    /// When the message stops waiting for handshakes, even if later messages have dialled again.
    deadline: Time,
    /// The number of round-trip samples of the connection.
    samples: u8,
    attempts: Attempts,
    rng: Rng,
}

/// The connections of one peer.
#[derive(Clone, Default)]
pub(crate) struct Connections {
    all: FxHashMap<Peer, Connection>,
    /// The number of connections left after the last removal of closed ones.
    len_after_sweep: usize,
}

/// One end's state of a connection. The default is a closed connection.
#[derive(Clone, Copy, Default)]
struct Connection {
    handshake: Handshake,
    /// When the connection expires. From then on, a message needs a new handshake.
    closes: Time,
    /// When the last message from the peer arrived.
    last_received: Option<Time>,
    /// For each lane, its negotiation and when it closes.
    lanes: [(Handshake, Time); 2],
    /// The number of round trips that this end has measured.
    samples: u8,
    /// When the latest packet was sent. Its round trip is not counted in `samples` yet.
    sent: Option<Time>,
}

impl Connection {
    /// Advances the connection's handshake and then the negotiation of `lane`, and resets their
    /// idle timeouts. `attempt` gets the numbers of RTT samples and of lost attempts so far.
    fn open(&mut self, lane: Lane, now: Time, attempt: &mut dyn FnMut(u8, u8) -> Attempt) -> Dial {
        if now >= self.closes {
            *self = Self::default();
        }
        let mut attempt = |lost| {
            let outcome = attempt(self.samples, lost);
            let is_answered = matches!(outcome, Attempt::Answered(_));
            self.samples = self.samples.saturating_add(is_answered.into());
            outcome
        };
        let mut dial = self.handshake.advance(now, HANDSHAKE_TIMEOUT, &mut attempt);
        let (negotiation, closes) = &mut self.lanes[lane as usize];
        if let Dial::Ready(established) = dial {
            if now >= *closes {
                *negotiation = Handshake::begin(established);
            }
            dial = negotiation.advance(now, IDLE_TIMEOUT, &mut attempt);
            if let Dial::Ready(at) | Dial::Retry(at) = dial {
                *closes = at.max(now) + STREAM_IDLE;
            }
        }
        self.closes = match dial {
            Dial::Ready(at) | Dial::Retry(at) => {
                self.closes.max(at.max(now) + STREAM_IDLE + CONNECTION_IDLE)
            }
            // Other messages that poll at this instant fail too. A later one dials again.
            Dial::Failed => now + Duration::from_nanos(1),
        };
        dial
    }

    /// Notes a message from the peer. It shows that the lane is open, even if this end's own
    /// handshake is incomplete.
    fn accept(&mut self, lane: Lane, now: Time) {
        self.handshake.skip_delay(now);
        self.lanes[lane as usize].0.skip_delay(now);
        self.open(lane, now, &mut |_, _| Attempt::Answered(Duration::ZERO));
        self.last_received = Some(now);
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
        if self.all.len() >= 2 * self.len_after_sweep {
            #[allow(
                clippy::disallowed_methods,
                reason = "each is kept or removed by itself"
            )]
            self.all.retain(|_, it| now < it.closes);
            self.len_after_sweep = self.all.len() + 1;
        }
        self.all.entry(peer).or_default()
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Sets the model of connections. Call it before the first message is sent.
    pub fn use_transport(&mut self, transport: Transport) {
        self.world.transport = transport;
        // Of the streams that begin at one instant, the first finds no queue on a shared link.
        if let Ties::Sources(key) | Ties::All(key) = self.world.ties
            && transport == Transport::Quic
            && self.world.network.bulk.is_some()
        {
            self.set_ties(Ties::All(key));
        }
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Advances the handshakes that `packet` has to wait for.
    pub(crate) fn connect(&mut self, packet: &Packet, lane: Lane) -> Dial {
        match self.world.transport {
            Transport::Ideal => Dial::Ready(self.shard.now),
            Transport::Quic => self.dial(packet, lane).0,
        }
    }

    /// Like `connect`, but also returns the connection's number of round-trip samples.
    fn dial(&mut self, packet: &Packet, lane: Lane) -> (Dial, u8) {
        let now = self.shard.now;
        let world = self.world;
        let step = !packet.order ^ now.as_nanos();
        let mut rng = Rng::for_step(world.seed ^ RETRANSMISSION_SALT, packet.from, step);
        let mut attempt = |samples, lost| {
            let route = world.route(packet.from, packet.to);
            // A retransmission repeats only the request or the answer.
            let passes = (1.0 - route.loss) * if lost == 0 { 1.0 - route.loss } else { 1.0 };
            match samples {
                _ if !route.is_cut && rng.chance(passes) => Attempt::Answered(route.round_trip),
                0 => Attempt::Lost(HANDSHAKE_PROBE),
                _ => Attempt::Lost(probe_timeout(route.round_trip, samples)),
            }
        };
        let connections = &mut self.shard.expect_slot(packet.from).connections;
        let connection = connections.get_or_insert_default().to(packet.to, now);
        let closes = connection.closes;
        match connection.open(lane, now, &mut attempt) {
            Dial::Ready(at) => {
                // A packet that is not acknowledged does not keep its connection alive. A stream
                // has a timeout of its own.
                if matches!(lane, Lane::Packets) && world.is_cut(packet.from, packet.to) {
                    connection.closes = closes.min(now + IDLE_TIMEOUT);
                }
                (Dial::Ready(at), connection.send(at.max(now)))
            }
            dial => (dial, connection.samples),
        }
    }

    /// Notes that `to` has received a message of `from`, and can answer on the same lane.
    pub(crate) fn accept(&mut self, from: Peer, to: Peer, message: &P::Message, bytes: u64) {
        let lane = match self.is_streamed(from, to, message, bytes) {
            true => Lane::Stream,
            false => Lane::Packets,
        };
        let now = self.shard.now;
        let connections = self
            .shard
            .expect_slot(to)
            .connections
            .get_or_insert_default();
        connections.to(from, now).accept(lane, now);
    }

    /// Forgets the connection of `me` to `peer`.
    pub(crate) fn disconnect(&mut self, me: Peer, peer: Peer) {
        let now = self.shard.now;
        if let Some(connections) = &mut self.shard.expect_slot(me).connections {
            *connections.to(peer, now) = Connection::default();
        }
    }

    /// Returns whether `peer` has sent a message that arrived while `me` was waiting for a dial to
    /// time out.
    pub(crate) fn has_reconnected(&mut self, me: Peer, peer: Peer) -> bool {
        let now = self.shard.now;
        let connections = self.shard.expect_slot(me).connections.as_mut();
        let last_received = connections.and_then(|it| it.to(peer, now).last_received);
        last_received.is_some_and(|at| now < at + self.world.transport.detection(false))
    }

    /// Dials for a message that is not on a bulk stream, and returns its initial state.
    pub(crate) fn begin_transmission(&mut self, queued: &Queued<P>) -> Transmission {
        let packet = &queued.packet;
        let seed = self.world.seed;
        let (dial, samples) = self.dial(packet, Lane::Packets);
        Transmission {
            dial,
            waited: self.shard.now,
            deadline: self.shard.now + IDLE_TIMEOUT,
            samples,
            attempts: Attempts::new(packets(queued.envelope.bytes.into())),
            rng: Rng::for_step(seed ^ RETRANSMISSION_SALT, packet.from, packet.order),
        }
    }

    /// Returns how long a message that has passed its uplink waits for handshakes or for its next
    /// retransmission, or `None` if it is lost. Each attempt uses the loss rate at its own time.
    pub(crate) fn connection_delay(&mut self, queued: &mut Queued<P>) -> Option<Duration> {
        let transmission = match queued.transmission.take() {
            Some(transmission) => transmission,
            None => self.begin_transmission(queued),
        };
        let world = self.world;
        let packet @ Packet { from, to, .. } = queued.packet;
        let transmission = queued.transmission.insert(transmission);
        let loss = Some(world.loss(from, to)).filter(|loss| *loss < 1.0)?;
        if matches!(transmission.dial, Dial::Retry(at) if at <= transmission.waited) {
            (transmission.dial, transmission.samples) = self.dial(&packet, Lane::Packets);
        }
        let at = match transmission.dial {
            Dial::Ready(at) => at,
            Dial::Retry(at) if at < transmission.deadline => at,
            Dial::Retry(_) | Dial::Failed => return None,
        };
        if at > transmission.waited {
            return Some(at.since(core::mem::replace(&mut transmission.waited, at)));
        }
        let timeout = || probe_timeout(world.route(from, to).round_trip, transmission.samples);
        transmission
            .attempts
            .next(loss, &timeout, &mut transmission.rng)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_from_the_peer_ends_the_wait_for_a_lost_dial() {
        let mut connection = Connection::default();
        let now = Time::from_millis(100);
        let lost = &mut |_, _| Attempt::Lost(HANDSHAKE_PROBE);
        connection.open(Lane::Packets, Time::ZERO, lost);
        connection.accept(Lane::Packets, now);
        let dial = connection.open(Lane::Packets, now, lost);
        assert!(matches!(dial, Dial::Ready(at) if at == now));
    }
}
