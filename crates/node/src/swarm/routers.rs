//! NAT traversal, composed of libp2p's behaviours.
//!
//! | behaviour | purpose | enabled |
//! |---|---|---|
//! | relay client | accepts and dials connections through relays | always; idle until used |
//! | DCUtR | upgrades a relayed connection to a direct one | always; idle until used |
//! | relay | relays connections for other peers | on the `private` network, while reachable |
//! | AutoNAT v2 | has peers test our addresses, and tests theirs | on the `private` network |
//!
//! The driver decides which peers are asked to relay (`driver::relays`).

use std::collections::HashSet;
use std::convert::Infallible;
use std::num::NonZeroU32;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::behaviour::FromSwarm;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent,
    ToSwarm,
};
use libp2p::{Multiaddr, PeerId, autonat, dcutr, relay};
use thiserror::Error;

use crate::nat::RelayBudget;
use crate::scope::{ip_of, is_global};

/// Maximum number of reservations that this relay grants.
const RESERVATIONS: usize = 128;
/// Maximum number of concurrent circuits (relayed connections).
const CIRCUITS: usize = 64;
/// Maximum number of concurrent circuits per peer.
const CIRCUITS_PER_PEER: usize = 8;
/// Maximum duration of a circuit. Bytes are limited across all circuits, by the [`RelayBudget`].
const CIRCUIT_DURATION: Duration = Duration::from_secs(24 * 3600);
/// The burst size of the per-peer rate limit on new circuits. `REFILL_INTERVAL` is its refill
/// interval.
const BURST: NonZeroU32 = NonZeroU32::new(60).expect("it is not 0");
const REFILL_INTERVAL: Duration = Duration::from_secs(5);

/// The composed behaviour.
#[derive(NetworkBehaviour)]
#[behaviour(to_swarm = "RouterEvent")]
pub struct Routers {
    /// The relay client, which accepts and dials relayed connections.
    pub client: relay::client::Behaviour,
    /// The relay server, which relays connections for other peers.
    pub relay: Toggle<relay::Behaviour>,
    /// Upgrades relayed connections to direct ones by hole punching.
    pub dcutr: dcutr::Behaviour,
    /// The AutoNAT client, which has other peers test our addresses.
    pub asks: Toggle<Outside<autonat::v2::client::Behaviour>>,
    /// The AutoNAT server, which tests other peers' addresses.
    pub tries: Toggle<Outside<autonat::v2::server::Behaviour>>,
}

/// An event from NAT traversal. The swarm itself reports address changes.
#[derive(Debug)]
pub enum RouterEvent {
    /// Hole punching has succeeded or failed.
    Punched {
        /// The remote peer.
        peer: PeerId,
        /// The new direct connection, or the error.
        result: Result<ConnectionId, String>,
    },
    /// Any other event.
    Other,
}

impl From<dcutr::Event> for RouterEvent {
    fn from(event: dcutr::Event) -> Self {
        RouterEvent::Punched {
            peer: event.remote_peer_id,
            result: event.result.map_err(|error| error.to_string()),
        }
    }
}

macro_rules! into_other_event {
    ($($event:ty),*) => {
        $(impl From<$event> for RouterEvent {
            fn from(_: $event) -> Self {
                RouterEvent::Other
            }
        })*
    };
}

into_other_event!(
    relay::client::Event,
    relay::Event,
    autonat::v2::client::Event,
    autonat::v2::server::Event
);

impl Routers {
    /// Creates the behaviours of `me`. If `helps_peers` is set, the relay server and AutoNAT are
    /// included, with which peers on the `private` network help each other.
    pub(super) fn new(
        me: PeerId,
        client: relay::client::Behaviour,
        helps_peers: bool,
        budget: &RelayBudget,
    ) -> Self {
        let server =
            || helps_peers.then(|| relay::Behaviour::new(me, relay_limits(budget.clone())));
        let mut relay: Toggle<_> = server().into();
        if let Some(relay) = relay.as_mut() {
            // By default it would offer relaying even if its only external address is relayed.
            relay.set_status(Some(relay::Status::Disable));
        }
        Self {
            client,
            relay,
            dcutr: dcutr::Behaviour::new(me),
            asks: helps_peers.then(Outside::default).into(),
            tries: helps_peers.then(Outside::default).into(),
        }
    }

    /// Enables or disables relaying for other peers.
    pub fn offer(&mut self, offers: bool) {
        if let Some(relay) = self.relay.as_mut() {
            relay.set_status(Some(match offers {
                true => relay::Status::Enable,
                false => relay::Status::Disable,
            }));
        }
    }
}

/// Returns the relay server's limits.
fn relay_limits(budget: RelayBudget) -> relay::Config {
    let has_budget = move |_: PeerId, _: &Multiaddr, _: Instant| !budget.is_exhausted();
    let relay_limits = relay::Config {
        max_reservations: RESERVATIONS,
        max_circuits: CIRCUITS,
        max_circuits_per_peer: CIRCUITS_PER_PEER,
        max_circuit_duration: CIRCUIT_DURATION,
        max_circuit_bytes: 0,
        circuit_src_rate_limiters: vec![Box::new(has_budget)],
        ..relay::Config::default()
    };
    relay_limits.circuit_src_per_peer(BURST, REFILL_INTERVAL)
}

/// Restricts a behaviour to global addresses. It does not receive our non-global address
/// candidates, and cannot dial non-global addresses, whatever a remote requests.
#[derive(Default)]
pub struct Outside<B> {
    inner: B,
    /// The dials that `inner` has requested, and whose addresses are still to be checked.
    dials: HashSet<ConnectionId>,
}

/// The error for a dial of a non-global address on another peer's behalf.
#[derive(Clone, Copy, Debug, Error)]
#[error("only global addresses are dialled on another peer's behalf")]
struct NotGlobal;

fn is_global_address(address: &Multiaddr) -> bool {
    ip_of(address).is_some_and(is_global)
}

impl<B: NetworkBehaviour> NetworkBehaviour for Outside<B> {
    type ConnectionHandler = B::ConnectionHandler;
    type ToSwarm = B::ToSwarm;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let inner = &mut self.inner;
        inner.handle_established_inbound_connection(connection, peer, local, remote)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        _: Option<PeerId>,
        addresses: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        if self.dials.remove(&connection) && !addresses.iter().all(is_global_address) {
            return Err(ConnectionDenied::new(NotGlobal));
        }
        Ok(Vec::new())
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let inner = &mut self.inner;
        inner.handle_established_outbound_connection(connection, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::NewExternalAddrCandidate(new) if !is_global_address(new.addr) => {}
            event => self.inner.on_swarm_event(event),
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        let inner = &mut self.inner;
        inner.on_connection_handler_event(peer, connection, event);
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        let next = self.inner.poll(cx);
        if let Poll::Ready(ToSwarm::Dial { opts }) = &next {
            self.dials.insert(opts.connection_id());
        }
        next
    }
}

impl From<Infallible> for RouterEvent {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}
