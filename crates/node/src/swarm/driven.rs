//! [`Driven`]: the behaviour that the driver runs, which is [`Base`] and the limits that relays
//! state.
//!
//! The relay client reports limits in its events. [`RouterEvent`] is a released, exhaustive enum
//! without a variant for them, so this wrapper takes the client's events before they are converted.

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::task::{Context, Poll};

use either::Either::{Left, Right};
use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::behaviour::FromSwarm;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent,
    ToSwarm,
};
use libp2p::{Multiaddr, PeerId, relay};

use super::{Base, BaseEvent, RouterEvent};

/// [`Base`], with the events of its relay client.
pub(crate) struct Driven {
    base: Base,
    /// Each is announced by a [`RouterEvent::Other`], on which the driver takes it.
    pub(crate) relay_events: VecDeque<relay::client::Event>,
}

impl From<Base> for Driven {
    fn from(base: Base) -> Self {
        Self {
            base,
            relay_events: VecDeque::new(),
        }
    }
}

impl Deref for Driven {
    type Target = Base;

    fn deref(&self) -> &Base {
        &self.base
    }
}

impl DerefMut for Driven {
    fn deref_mut(&mut self) -> &mut Base {
        &mut self.base
    }
}

impl NetworkBehaviour for Driven {
    type ConnectionHandler = THandler<Base>;
    type ToSwarm = BaseEvent;

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<BaseEvent, THandlerInEvent<Self>>> {
        let Poll::Ready(action) = self.base.routers.client.poll(cx) else {
            return self.base.poll(cx);
        };
        // The client is the first of five fields of `Routers`, which is the last field of `Base`.
        let action = action.map_in(|event| Right(Left(Left(Left(Left(event))))));
        Poll::Ready(action.map_out(|event| {
            self.relay_events.push_back(event);
            BaseEvent::Routers(RouterEvent::Other)
        }))
    }

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        let base = &mut self.base;
        base.handle_pending_inbound_connection(id, local, remote)
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let base = &mut self.base;
        base.handle_established_inbound_connection(id, peer, local, remote)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        let base = &mut self.base;
        base.handle_pending_outbound_connection(id, peer, addresses, role)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let base = &mut self.base;
        base.handle_established_outbound_connection(id, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        self.base.on_swarm_event(event);
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.base.on_connection_handler_event(peer, id, event);
    }
}
