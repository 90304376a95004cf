//! A listening socket: its inbound connections, and its addresses as interfaces come and go.

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use if_watch::IfEvent;
use if_watch::tokio::IfWatcher;
use libp2p::core::transport::{ListenerId, TransportEvent};
use quinn::{Endpoint, Incoming, ServerConfig};
use tokio::sync::oneshot;

use super::window::Inbound;
use super::{Event, connection, endpoint_on, multiaddr};

pub(super) struct Listener {
    id: ListenerId,
    endpoint: Endpoint,
    /// The endpoint's socket, for packets that are not QUIC.
    socket: Arc<UdpSocket>,
    /// The hole punches that wait for a connection from an address.
    expected: Vec<(SocketAddr, oneshot::Sender<Incoming>)>,
    local: SocketAddr,
    addresses: Addresses,
    incoming: BoxStream<'static, Incoming>,
    inbound: Inbound,
}

/// The addresses that are still to be reported.
enum Addresses {
    /// The socket is bound to one address.
    One(Option<IpAddr>),
    /// The socket is bound to all interfaces.
    All(Box<IfWatcher>),
}

impl Listener {
    pub(super) fn new(
        id: ListenerId,
        socket: UdpSocket,
        server: ServerConfig,
        inbound: Inbound,
    ) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        let endpoint = endpoint_on(socket.try_clone()?, Some(server))?;
        let local = endpoint.local_addr()?;
        let addresses = match local.ip().is_unspecified() {
            true => Addresses::All(Box::new(IfWatcher::new()?)),
            false => Addresses::One(Some(local.ip())),
        };
        let incoming = stream::unfold(endpoint.clone(), |endpoint| async move {
            let incoming = endpoint.accept().await?;
            Some((incoming, endpoint))
        });
        Ok(Self {
            id,
            endpoint,
            socket: Arc::new(socket),
            expected: Vec::new(),
            local,
            addresses,
            incoming: incoming.boxed(),
            inbound,
        })
    }

    pub(super) fn id(&self) -> ListenerId {
        self.id
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    pub(super) fn socket(&self) -> &Arc<UdpSocket> {
        &self.socket
    }

    /// Sends the next inbound connection from `remote` to the returned receiver instead of the
    /// swarm, unless the receiver has been dropped.
    pub(super) fn divert(&mut self, remote: SocketAddr) -> oneshot::Receiver<Incoming> {
        let (sender, receiver) = oneshot::channel();
        self.expected.retain(|(_, sender)| !sender.is_closed());
        self.expected.push((remote, sender));
        receiver
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.local.ip().is_loopback()
    }

    /// Returns whether `remote` may be dialled from this socket.
    pub(super) fn can_dial(&self, remote: IpAddr) -> bool {
        let has_loopback = self.is_loopback() || self.local.ip().is_unspecified();
        self.local.is_ipv6() == remote.is_ipv6() && (has_loopback || !remote.is_loopback())
    }

    /// Polls for the next event. Yields `None` once the socket has failed.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        if let Poll::Ready(event) = self.poll_addresses(cx) {
            return Poll::Ready(Some(event));
        }
        while let Some(incoming) = ready!(self.incoming.poll_next_unpin(cx)) {
            if let Some(incoming) = self.unless_diverted(incoming) {
                return Poll::Ready(Some(self.accept(incoming)));
            }
        }
        Poll::Ready(None)
    }

    fn unless_diverted(&mut self, incoming: Incoming) -> Option<Incoming> {
        let from = incoming.remote_address();
        match self.expected.iter().position(|(remote, _)| *remote == from) {
            Some(index) => self.expected.remove(index).1.send(incoming).err(),
            None => Some(incoming),
        }
    }

    fn poll_addresses(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        let listener_id = self.id;
        loop {
            let (ip, is_up) = match &mut self.addresses {
                Addresses::One(ip) => match ip.take() {
                    Some(ip) => (ip, true),
                    None => return Poll::Pending,
                },
                Addresses::All(watcher) => match ready!(watcher.poll_if_event(cx)) {
                    Ok(IfEvent::Up(network)) => (network.addr(), true),
                    Ok(IfEvent::Down(network)) => (network.addr(), false),
                    Err(error) => {
                        return Poll::Ready(TransportEvent::ListenerError { listener_id, error });
                    }
                },
            };
            if ip.is_ipv6() != self.local.is_ipv6() {
                continue;
            }
            let listen_addr = multiaddr(SocketAddr::new(ip, self.local.port()));
            return Poll::Ready(match is_up {
                true => TransportEvent::NewAddress {
                    listener_id,
                    listen_addr,
                },
                false => TransportEvent::AddressExpired {
                    listener_id,
                    listen_addr,
                },
            });
        }
    }

    fn accept(&self, incoming: Incoming) -> Event {
        let listener_id = self.id;
        match incoming.accept() {
            Ok(connecting) => TransportEvent::Incoming {
                listener_id,
                local_addr: multiaddr(self.local),
                send_back_addr: multiaddr(connecting.remote_address()),
                upgrade: connection::handshake(connecting, self.inbound.clone()).boxed(),
            },
            Err(error) => TransportEvent::ListenerError {
                listener_id,
                error: io::Error::other(error),
            },
        }
    }
}
