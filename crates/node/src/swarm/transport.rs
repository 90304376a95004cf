//! The transports (TCP and QUIC, with DNS), and the behaviour that combines ours with libp2p's.
//!
//! TCP runs Yamux over TLS 1.3 or Noise; TLS is offered first because its library encrypts faster.
//! One `Admission` wraps all transports and applies the common admission rules.
//!
//! Memory: a remote may fill the flow-control windows before any task reads. For Yamux see
//! [`muxer`](super::muxer). QUIC allows 6 MiB per connection, and 16 MiB for 32 of the connections.
#![allow(
    unreachable_code,
    reason = "the derived `NetworkBehaviour` forwards events that cannot occur"
)]

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::io::BufReader;
use libp2p::core::Transport;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{StreamProtocol, Swarm, SwarmBuilder, identify, mdns, ping, relay, tcp};
use thiserror::Error;

use super::admission::Admission;
use super::behaviour::{StreamEvent, Streams};
use super::dns::DnsTransport;
use super::frames::PIECE;
use super::handler::Limits;
use super::metered::Metered;
use super::muxer::Yamux;
use super::quic::{Quic, Shutdown};
use super::routers::{RouterEvent, Routers};
use super::security::{Clock, Security};
use crate::nat::{Nat, RelayBudget};

/// Our agent string for identify.
pub(crate) const AGENT: &str = concat!("peerglass/", env!("CARGO_PKG_VERSION"));

/// The composed behaviour.
#[derive(NetworkBehaviour)]
#[behaviour(to_swarm = "BaseEvent")]
pub struct Base {
    /// Provides raw streams for our protocols, and enforces the connection limit.
    pub streams: Streams,
    /// Exchanges addresses and supported protocols with peers.
    pub identify: identify::Behaviour,
    /// Finds peers on the local network.
    pub mdns: Toggle<mdns::tokio::Behaviour>,
    /// NAT traversal.
    pub routers: Routers,
}

/// An event from the composed behaviour.
#[derive(Debug)]
pub enum BaseEvent {
    /// A raw stream event.
    Streams(StreamEvent),
    /// An identify event.
    Identify(Box<identify::Event>),
    /// A round-trip time, or a peer that does not answer.
    Ping(ping::Event),
    /// An mDNS discovery event.
    Mdns(mdns::Event),
    /// A NAT traversal event.
    Routers(RouterEvent),
}

impl From<Infallible> for BaseEvent {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}

impl From<identify::Event> for BaseEvent {
    fn from(event: identify::Event) -> Self {
        BaseEvent::Identify(Box::new(event))
    }
}

impl From<mdns::Event> for BaseEvent {
    fn from(event: mdns::Event) -> Self {
        BaseEvent::Mdns(event)
    }
}

impl From<RouterEvent> for BaseEvent {
    fn from(event: RouterEvent) -> Self {
        BaseEvent::Routers(event)
    }
}

/// The configuration of the composed behaviour.
#[derive(Clone, Debug)]
pub struct Composition {
    /// The protocols accepted initially.
    pub served: Vec<StreamProtocol>,
    /// Limits on streams.
    pub streams: Limits,
    /// Identify's `protocolVersion`, which names the network.
    pub network: String,
    /// Identify's `agentVersion`, which names our software.
    pub agent: String,
    /// Whether to look for peers on the local network.
    pub mdns: bool,
    /// Maximum number of connections. Idle ones are evicted for new ones.
    pub connections: u32,
    /// The idle timeout of an outbound connection without streams.
    pub idle: Duration,
    /// Whether to help other peers with NAT traversal, by running a relay server and AutoNAT.
    pub helps: bool,
    /// The clock that decides whether the date is plausible enough for TLS.
    pub clock: Clock,
}

impl Default for Composition {
    fn default() -> Self {
        Self {
            served: Vec::new(),
            streams: Limits::default(),
            network: "/peerglass/private/1".to_owned(),
            agent: AGENT.to_owned(),
            mdns: false,
            connections: 256,
            idle: Duration::from_secs(60),
            helps: false,
            clock: SystemTime::now,
        }
    }
}

/// An error from setting up the transports.
#[derive(Debug, Error)]
pub enum BuildError {
    /// TLS or Noise refused the key.
    #[error("the identity key cannot be used to encrypt connections: {0}")]
    Security(String),
    /// mDNS could not start.
    #[error(
        "mDNS could not start ({0}): check that this machine has a network interface with \
         multicast, or choose another network"
    )]
    Mdns(io::Error),
    /// Never returned: without a DNS configuration, only dials of names fail.
    #[error("the system's DNS configuration cannot be read: {0}")]
    Dns(io::Error),
}

/// Builds a swarm without listeners.
pub fn build(key: Keypair, composition: &Composition) -> Result<Swarm<Base>, BuildError> {
    build_with(key, composition, &Nat::default(), Shutdown::default())
}

/// Builds a swarm around [`Base`] that charges what it relays to the budget of `nat`.
pub(crate) fn build_with<B: NetworkBehaviour + From<Base>>(
    key: Keypair,
    composition: &Composition,
    nat: &Nat,
    shutdown: Shutdown,
) -> Result<Swarm<B>, BuildError> {
    let (relayed, client) = relay::client::new(key.public().to_peer_id());
    let base = B::from(compose(&key, client, composition, &nat.budget)?);
    let idle = composition.idle;
    let admission = admission(&key, relayed, composition.clock, nat, shutdown)?;
    let Ok(builder) = SwarmBuilder::with_existing_identity(key)
        .with_tokio()
        .with_other_transport(|_| DnsTransport::new(admission));
    let tune = |config: libp2p::swarm::Config| {
        config
            .with_idle_connection_timeout(idle)
            .with_max_negotiating_inbound_streams(32)
            .with_smart_dial()
    };
    let Ok(builder) = builder.with_behaviour(move |_| base);
    Ok(builder.with_swarm_config(tune).build())
}

/// Builds all transports. A relayed connection is a stream to the relay, encrypted like any other.
fn admission(
    key: &Keypair,
    relayed: relay::client::Transport,
    clock: Clock,
    nat: &Nat,
    shutdown: Shutdown,
) -> Result<Admission, BuildError> {
    let of_tcp = nat.budget.clone();
    let of_quic = nat.budget.clone();
    let security = Security::new(key, clock)?;
    let relayed = relayed
        .upgrade(Version::V1Lazy)
        .authenticate(security.clone())
        .multiplex(Yamux::default())
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)));
    let tcp = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true))
        .map(|socket, _| with_notsent_lowat(socket))
        // TLS reads 4 KiB per system call. With long frames, buffering raises throughput by a sixth
        // (`bench transfer`).
        .map(|socket, _| BufReader::with_capacity(PIECE as usize, socket))
        .upgrade(Version::V1Lazy)
        .authenticate(security)
        .multiplex(Yamux::default())
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(Metered::new(muxer, of_tcp))));
    let quic = Quic::new(key, Arc::clone(&nat.puncher))?
        .map(|(peer, muxer), _| (peer, muxer.with_shutdown(shutdown)))
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(Metered::new(muxer, of_quic))));
    let direct = quic.or_transport(tcp).map(|ready, _| ready.into_inner());
    let either = relayed.or_transport(direct);
    Ok(Admission::new(
        either.map(|ready, _| ready.into_inner()).boxed(),
    ))
}

/// Limits the unsent bytes that Linux queues for a socket. Its default is megabytes, which take
/// minutes on a slow link and cannot be cancelled.
fn with_notsent_lowat(socket: tcp::tokio::TcpStream) -> tcp::tokio::TcpStream {
    // If the OS rejects the option, its default applies.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let _ = socket2::SockRef::from(&socket.0).set_tcp_notsent_lowat(512 << 10);
    socket
}

fn compose(
    key: &Keypair,
    client: relay::client::Behaviour,
    composition: &Composition,
    budget: &RelayBudget,
) -> Result<Base, BuildError> {
    let id = key.public().to_peer_id();
    let streams = Streams::new(composition.served.clone(), composition.streams)
        .with_room_for(composition.connections as usize);
    let identify = identify::Config::new(composition.network.clone(), key.public())
        .with_agent_version(composition.agent.clone())
        .with_push_listen_addr_updates(true)
        .with_cache_size(0);
    let mdns = if composition.mdns {
        Some(mdns::tokio::Behaviour::new(mdns::Config::default(), id).map_err(BuildError::Mdns)?)
    } else {
        None
    };
    Ok(Base {
        streams,
        identify: identify::Behaviour::new(identify),
        mdns: mdns.into(),
        routers: Routers::new(id, client, composition.helps, budget),
    })
}
