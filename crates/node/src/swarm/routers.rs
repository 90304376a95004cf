//! What gets connections through routers, composed of libp2p's behaviours.
//!
//! | behaviour | does | runs |
//! |---|---|---|
//! | relay client | has a relay pass on who dials us; dials others through theirs | always: it does nothing unasked |
//! | DCUtR | makes a direct connection of a relayed one | always, likewise |
//! | relay | passes connections on for others | on networks of one's own, while others can reach us |
//! | AutoNAT v2 | has others try an address of ours, and tries theirs | on networks of one's own |
//!
//! Who is asked for what is the driver's policy (`driver::relays`).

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

/// Peers that we pass connections on to at most.
const RESERVATIONS: usize = 128;
/// Connections passed on at once.
const CIRCUITS: usize = 64;
/// The same of one peer.
const CIRCUITS_OF_ONE: usize = 8;
/// How long one may last. Bytes are limited for all circuits together, by the [`RelayBudget`].
const CIRCUIT_LASTS: Duration = Duration::from_secs(24 * 3600);
/// How many connections a peer may have passed on in a row, and after which time one more.
const IN_A_ROW: NonZeroU32 = NonZeroU32::new(60).expect("it is not 0");
const ONE_MORE: Duration = Duration::from_secs(5);

/// The composed behaviour.
#[derive(NetworkBehaviour)]
#[behaviour(to_swarm = "RouterEvent")]
pub struct Routers {
    /// Has relays pass on who dials us, and dials through relays.
    pub client: relay::client::Behaviour,
    /// Passes connections on for others.
    pub relay: Toggle<relay::Behaviour>,
    /// Makes direct connections of relayed ones.
    pub dcutr: dcutr::Behaviour,
    /// Has others try our addresses.
    pub asks: Toggle<Outside<autonat::v2::client::Behaviour>>,
    /// Tries those of others.
    pub tries: Toggle<Outside<autonat::v2::server::Behaviour>>,
}

/// What it reports. The swarm tells of addresses itself.
#[derive(Debug)]
pub enum RouterEvent {
    /// A peer was connected through a hole in both routers, or cannot be.
    Punched {
        /// Who.
        peer: PeerId,
        /// On which connection, or why not.
        result: Result<ConnectionId, String>,
    },
    /// Nothing that anybody acts on.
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

macro_rules! of_no_interest {
    ($($event:ty),*) => {
        $(impl From<$event> for RouterEvent {
            fn from(_: $event) -> Self {
                RouterEvent::Other
            }
        })*
    };
}

of_no_interest!(
    relay::client::Event,
    relay::Event,
    autonat::v2::client::Event,
    autonat::v2::server::Event
);

impl Routers {
    /// Behaviours of `me`. On networks of one's `own` peers help each other.
    pub(super) fn new(
        me: PeerId,
        client: relay::client::Behaviour,
        own: bool,
        budget: &RelayBudget,
    ) -> Self {
        let helps = || own.then(|| relay::Behaviour::new(me, terms(budget.clone())));
        let mut relay: Toggle<_> = helps().into();
        if let Some(relay) = relay.as_mut() {
            // By itself it would offer itself for an address through another relay, too.
            relay.set_status(Some(relay::Status::Disable));
        }
        Self {
            client,
            relay,
            dcutr: dcutr::Behaviour::new(me),
            asks: own.then(Outside::default).into(),
            tries: own.then(Outside::default).into(),
        }
    }

    /// Passes connections on for others from now on, or no longer.
    pub fn offer(&mut self, offers: bool) {
        if let Some(relay) = self.relay.as_mut() {
            relay.set_status(Some(match offers {
                true => relay::Status::Enable,
                false => relay::Status::Disable,
            }));
        }
    }
}

/// For whom connections are passed on, and how many.
fn terms(budget: RelayBudget) -> relay::Config {
    let has_budget = move |_: PeerId, _: &Multiaddr, _: Instant| !budget.is_exhausted();
    let terms = relay::Config {
        max_reservations: RESERVATIONS,
        max_circuits: CIRCUITS,
        max_circuits_per_peer: CIRCUITS_OF_ONE,
        max_circuit_duration: CIRCUIT_LASTS,
        max_circuit_bytes: 0,
        circuit_src_rate_limiters: vec![Box::new(has_budget)],
        ..relay::Config::default()
    };
    terms.circuit_src_per_peer(IN_A_ROW, ONE_MORE)
}

/// A behaviour that has nothing to do with addresses inside of a network: it hears of none that we may
/// have there, and dials none, whatever others ask of it.
#[derive(Default)]
pub struct Outside<B> {
    inner: B,
    dials: HashSet<ConnectionId>,
}

/// An address that nobody has tried on behalf of others.
#[derive(Clone, Copy, Debug, Error)]
#[error("only addresses that are meant to be reached from everywhere are tried for others")]
struct NotOutside;

fn is_outside(address: &Multiaddr) -> bool {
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
        if self.dials.remove(&connection) && !addresses.iter().all(is_outside) {
            return Err(ConnectionDenied::new(NotOutside));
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
            FromSwarm::NewExternalAddrCandidate(new) if !is_outside(new.addr) => {}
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
