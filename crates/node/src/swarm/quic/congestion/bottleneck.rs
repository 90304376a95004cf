//! Real QUIC connections over a simulated bottleneck, in virtual time.
//!
//! Each flow is a client that sends as fast as it may. Data passes one drop-tail queue with a rate
//! limit and random loss; acknowledgements are only delayed.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use libp2p::identity::Keypair;
use quinn::congestion::ControllerFactory;
use quinn_proto::{
    Connection, ConnectionHandle, DatagramEvent, Dir, Endpoint, Event, ServerConfig, StreamId,
};

use crate::swarm::quic::config::{self, Config};

const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
/// Endpoints run at this interval, which is about the precision of real timers.
const TICK: Duration = Duration::from_micros(500);
static DATA: [u8; 1 << 20] = [0; 1 << 20];

#[derive(Clone, Copy)]
pub(super) struct Link {
    pub(super) rtt: Duration,
    pub(super) mbit: f64,
    /// The queue's size, as the time it takes to empty.
    pub(super) queue: Duration,
    /// The probability that a packet is lost.
    pub(super) loss: f64,
    /// Acknowledgements are delivered together at this interval, as on Wi-Fi.
    pub(super) aggregation: Duration,
}

pub(super) struct Bottleneck {
    pub(super) link: Link,
    flows: Vec<Flow>,
    epoch: Instant,
    now: Instant,
    busy_until: Instant,
    /// Packets by arrival time and serial number, each with its flow and destination.
    packets: BTreeMap<(Instant, u64), (usize, usize, BytesMut)>,
    sent: u64,
    rng: u64,
}

const SENDER: usize = 0;
const RECEIVER: usize = 1;

struct Flow {
    hosts: [Host; 2],
    received: u64,
}

struct Host {
    endpoint: Endpoint,
    connection: Option<(ConnectionHandle, Connection)>,
    stream: Option<StreamId>,
}

impl Bottleneck {
    pub(super) fn new(link: Link) -> Self {
        let now = Instant::now();
        Self {
            link,
            flows: Vec::new(),
            epoch: now,
            now,
            busy_until: now,
            packets: BTreeMap::new(),
            sent: 0,
            rng: 1,
        }
    }

    /// Starts a flow with the product's settings and this controller.
    pub(super) fn start(&mut self, controller: impl ControllerFactory + Send + Sync + 'static) {
        let Config { mut client, server } =
            Config::new(&Keypair::generate_ed25519(), Arc::default()).unwrap();
        let mut transport = config::transport(Arc::default());
        transport.congestion_controller_factory(Arc::new(controller));
        client.transport_config(Arc::new(transport));
        let mut hosts = [Host::new(None), Host::new(Some(server))];
        let sender = &mut hosts[SENDER];
        let dialled = (sender.endpoint).connect(self.now, client, ADDRESS, config::SERVER_NAME);
        sender.connection = Some(dialled.unwrap());
        self.flows.push(Flow { hosts, received: 0 });
    }

    /// Runs for `seconds`, and returns the part of the link's capacity that each flow delivered.
    pub(super) fn run(&mut self, seconds: f64) -> Vec<f64> {
        let end = self.now + Duration::from_secs_f64(seconds);
        while self.now < end {
            self.now += TICK;
            self.deliver();
            // Start at a random flow, so that none is always first in the queue.
            let (flows, first) = (self.flows.len(), (self.random() * 64.0) as usize);
            (0..flows).for_each(|flow| self.drive((first + flow) % flows));
        }
        let capacity = self.link.mbit * 1e6 / 8.0 * seconds;
        let share = |flow: &mut Flow| std::mem::take(&mut flow.received) as f64 / capacity;
        self.flows.iter_mut().map(share).collect()
    }

    /// How long a packet that is sent now waits in the queue.
    pub(super) fn queueing_delay(&self) -> Duration {
        self.busy_until.saturating_duration_since(self.now)
    }

    /// The part of its packets that a flow has lost.
    pub(super) fn loss(&self, flow: usize) -> f64 {
        let (_, sender) = self.flows[flow].hosts[SENDER].connection.as_ref().unwrap();
        let path = sender.stats().path;
        path.lost_packets as f64 / path.sent_packets as f64
    }

    fn deliver(&mut self) {
        while let Some(next) = self
            .packets
            .first_entry()
            .filter(|it| it.key().0 <= self.now)
        {
            let (flow, to, packet) = next.remove();
            self.flows[flow].hosts[to].receive(self.now, packet);
        }
    }

    fn drive(&mut self, flow: usize) {
        let Flow { hosts, received } = &mut self.flows[flow];
        hosts[SENDER].write();
        *received += hosts[RECEIVER].read();
        for (from, to) in [(SENDER, RECEIVER), (RECEIVER, SENDER)] {
            for packet in self.flows[flow].hosts[from].transmit(self.now) {
                let arrival = match from {
                    SENDER => self.enqueue(packet.len()),
                    _ => Some(self.next_aggregate()),
                };
                if let Some(at) = arrival {
                    self.sent += 1;
                    let key = (at + self.link.rtt / 2, self.sent);
                    self.packets.insert(key, (flow, to, packet));
                }
            }
        }
    }

    /// When a packet leaves the queue, unless it is dropped.
    fn enqueue(&mut self, bytes: usize) -> Option<Instant> {
        self.busy_until = self.busy_until.max(self.now);
        if self.busy_until - self.now > self.link.queue || self.random() < self.link.loss {
            return None;
        }
        self.busy_until += Duration::from_secs_f64(bytes as f64 * 8e-6 / self.link.mbit);
        Some(self.busy_until)
    }

    fn next_aggregate(&self) -> Instant {
        let interval = self.link.aggregation.as_micros().max(1);
        let due = (self.now - self.epoch)
            .as_micros()
            .next_multiple_of(interval);
        self.epoch + Duration::from_micros(due as u64)
    }

    /// Uniform in 0 to 1, from Knuth's linear congruential generator.
    fn random(&mut self) -> f64 {
        self.rng = (self.rng.wrapping_mul(6364136223846793005)).wrapping_add(1442695040888963407);
        (self.rng >> 32) as f64 / 2f64.powi(32)
    }
}

impl Host {
    fn new(server: Option<ServerConfig>) -> Self {
        let (config, server) = (Arc::new(config::endpoint()), server.map(Arc::new));
        Self {
            endpoint: Endpoint::new(config, server, true, Some([0; 32])),
            connection: None,
            stream: None,
        }
    }

    fn receive(&mut self, now: Instant, packet: BytesMut) {
        let mut answer = Vec::new();
        match (self.endpoint).handle(now, ADDRESS, None, None, packet, &mut answer) {
            Some(DatagramEvent::NewConnection(incoming)) => {
                let accepted = self.endpoint.accept(incoming, now, &mut answer, None);
                self.connection = Some(accepted.unwrap());
            }
            Some(DatagramEvent::ConnectionEvent(_, event)) => {
                self.connection.as_mut().unwrap().1.handle_event(event);
            }
            Some(DatagramEvent::Response(_)) | None => {}
        }
    }

    fn transmit(&mut self, now: Instant) -> Vec<BytesMut> {
        let Some((handle, connection)) = &mut self.connection else {
            return Vec::new();
        };
        connection.handle_timeout(now);
        while let Some(event) = connection.poll_endpoint_events() {
            if let Some(answer) = self.endpoint.handle_event(*handle, event) {
                connection.handle_event(answer);
            }
        }
        while let Some(event) = connection.poll() {
            assert!(!matches!(event, Event::ConnectionLost { .. }), "{event:?}");
        }
        let next = || {
            let mut packet = Vec::new();
            let transmit = connection.poll_transmit(now, 1, &mut packet)?;
            Some(packet[..transmit.size].into())
        };
        std::iter::from_fn(next).collect()
    }

    fn write(&mut self) {
        let (_, connection) = self.connection.as_mut().unwrap();
        self.stream = self.stream.or_else(|| connection.streams().open(Dir::Bi));
        if let Some(stream) = self.stream {
            let mut stream = connection.send_stream(stream);
            let data = || [Bytes::from_static(&DATA)];
            while stream.write_chunks(&mut data()).is_ok() {}
        }
    }

    fn read(&mut self) -> u64 {
        let Some((_, connection)) = &mut self.connection else {
            return 0;
        };
        self.stream = self.stream.or_else(|| connection.streams().accept(Dir::Bi));
        let Some(stream) = self.stream else { return 0 };
        let mut stream = connection.recv_stream(stream);
        let (mut chunks, mut read) = (stream.read(true).unwrap(), 0);
        while let Ok(Some(chunk)) = chunks.next(usize::MAX) {
            read += chunk.bytes.len() as u64;
        }
        let _ = chunks.finalize();
        read
    }
}
