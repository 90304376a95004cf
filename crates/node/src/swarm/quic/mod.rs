//! QUIC as a libp2p transport, directly on quinn (specification: libp2p's `quic/README.md`).
//!
//! `libp2p-quic` does not let its user choose the congestion controller, and quinn's default fills
//! a few percent of a link that loses packets. This transport is the same on the wire. See
//! `docs/decisions/0013-own-quic-transport.md`.
//!
//! A dial uses the listening socket, so a NAT maps both to one public port. In a hole punch
//! (`relay/DCUtR.md`), one side dials. The other opens its NAT with random bytes and is the server.
//! If no handshake arrives, it dials too: between some NATs only that direction works.
//!
//! | module | contents |
//! |---|---|
//! | `config` | TLS, flow control windows, timeouts |
//! | `listener` | a listening socket and the addresses it has |
//! | `connection` | the handshake, and streams as libp2p polls them |
//! | `closing` | telling the peer of a close, and of a shutdown |
//! | `window` | the budget for large receive windows |
//! | `congestion` | the congestion controller |

mod closing;
mod config;
mod congestion;
mod connection;
mod listener;
#[cfg(test)]
mod tests;
mod window;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::FutureExt;
use libp2p::core::transport::{
    DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use quinn::{Endpoint, Incoming, ServerConfig, TokioRuntime};
use socket2::{Domain, SockRef, Socket, Type};

pub(crate) use self::closing::Shutdown;
use self::config::Config;
use self::connection::{Connection, Handshake};
use self::listener::Listener;
use self::window::Inbound;
use super::transport::BuildError;
use crate::nat::Puncher;

/// The receive buffer asked of the system. Linux's default of 208 KiB overflows when the process
/// is off the CPU for 4 ms at 200 Mbit/s.
const SOCKET_BUFFER: usize = 4 << 20;
/// How long the server's side of a hole punch waits before it dials. This covers the client's first
/// retransmission.
const SERVER_WAIT: Duration = Duration::from_millis(500);

type Event = TransportEvent<Handshake, io::Error>;

/// The transport for `/ip4/…/udp/…/quic-v1` and its IPv6 form.
pub(super) struct Quic {
    config: Config,
    /// The state shared with hole punching, which sends probes and supplies punched sockets.
    puncher: Arc<Puncher>,
    inbound: Inbound,
    listeners: Vec<Listener>,
    /// The sockets for IPv4 and IPv6 that dials share when no listener suits them.
    dialers: [Option<Endpoint>; 2],
    /// Listeners whose closure is still to be reported.
    closed: Vec<ListenerId>,
    waker: Option<Waker>,
}

impl Quic {
    pub(super) fn new(key: &Keypair, puncher: Arc<Puncher>) -> Result<Self, BuildError> {
        let inbound = Inbound::default();
        let config = Config::new(key, Arc::clone(&inbound.read));
        Ok(Self {
            config: config.map_err(|error| BuildError::Security(error.to_string()))?,
            inbound,
            puncher,
            listeners: Vec::new(),
            dialers: [None, None],
            closed: Vec::new(),
            waker: None,
        })
    }

    /// Returns the endpoint from which to dial `remote`.
    fn endpoint_for(&mut self, remote: SocketAddr, port_use: PortUse) -> io::Result<Endpoint> {
        let any_port = match remote.ip() {
            IpAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            IpAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        // AutoNAT asks for a new port: otherwise the remote NAT would admit the probe through an
        // existing mapping.
        if port_use == PortUse::New {
            let punched = self.puncher.take_socket(remote);
            return endpoint_on(punched.map_or_else(|| bind(any_port), Ok)?, None);
        }
        if let Some(listener) = self.listener_for(remote.ip()) {
            return Ok(listener.endpoint().clone());
        }
        match &mut self.dialers[usize::from(remote.is_ipv6())] {
            Some(dialer) => Ok(dialer.clone()),
            none => Ok(none.insert(endpoint_on(bind(any_port)?, None)?).clone()),
        }
    }

    fn listener_for(&mut self, remote: IpAddr) -> Option<&mut Listener> {
        let suitable = self.listeners.iter_mut().filter(|one| one.can_dial(remote));
        suitable.min_by_key(|one| one.is_loopback())
    }

    /// Returns the server's side of a hole punch, if a listener suits `remote`.
    fn await_client(
        &mut self,
        remote: SocketAddr,
    ) -> Option<impl Future<Output = Option<Incoming>> + use<>> {
        let puncher = Arc::clone(&self.puncher);
        let listener = self.listener_for(remote.ip())?;
        let socket = Arc::clone(listener.socket());
        let incoming = listener.divert(remote);
        Some(async move {
            tokio::select! {
                incoming = tokio::time::timeout(SERVER_WAIT, incoming) => incoming.ok()?.ok(),
                never = puncher.open_for(&socket, remote) => match never {},
            }
        })
    }

    fn listeners_changed(&mut self) {
        let puncher = Arc::clone(&self.puncher);
        if let Some(listener) = self.listener_for(Ipv4Addr::UNSPECIFIED.into()) {
            puncher.set_listening(listener.socket());
        }
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl Transport for Quic {
    type Output = (PeerId, Connection);
    type Error = io::Error;
    type ListenerUpgrade = Handshake;
    type Dial = Handshake;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        let Some(local) = socket_address(&address) else {
            return Err(TransportError::MultiaddrNotSupported(address));
        };
        let (server, inbound) = (self.config.server.clone(), self.inbound.clone());
        let listener = bind(local)
            .and_then(|socket| Listener::new(id, socket, server, inbound))
            .map_err(TransportError::Other)?;
        self.listeners.push(listener);
        // Drop the dial-only endpoint. Its socket closes with its last connection.
        self.dialers[usize::from(local.is_ipv6())] = None;
        self.listeners_changed();
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        let Some(index) = self.listeners.iter().position(|one| one.id() == id) else {
            return false;
        };
        let listener = self.listeners.remove(index);
        listener.endpoint().close(0u32.into(), &[]);
        self.closed.push(id);
        self.listeners_changed();
        true
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Handshake, TransportError<io::Error>> {
        let is_host = |remote: &SocketAddr| remote.port() != 0 && !remote.ip().is_unspecified();
        let Some(remote) = socket_address(&address).filter(is_host) else {
            return Err(TransportError::MultiaddrNotSupported(address));
        };
        let endpoint = self.endpoint_for(remote, options.port_use);
        let endpoint = endpoint.map_err(TransportError::Other)?;
        let (config, inbound) = (self.config.client.clone(), self.inbound.clone());
        let is_server = options.role.is_listener();
        let client = is_server.then(|| self.await_client(remote)).flatten();
        // Nothing is sent before the first poll: the swarm staggers the dials of one peer.
        Ok(async move {
            if let Some(client) = client
                && let Some(incoming) = client.await
            {
                return connection::handshake(incoming.accept()?, inbound).await;
            }
            let connecting = endpoint.connect_with(config, remote, config::SERVER_NAME);
            connection::handshake(connecting.map_err(io::Error::other)?, inbound).await
        }
        .boxed())
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Event> {
        for index in 0..self.listeners.len() {
            match self.listeners[index].poll(cx) {
                Poll::Ready(Some(event)) => return Poll::Ready(event),
                Poll::Ready(None) => {
                    let id = self.listeners.remove(index).id();
                    self.closed.push(id);
                    break;
                }
                Poll::Pending => {}
            }
        }
        if let Some(listener_id) = self.closed.pop() {
            return Poll::Ready(TransportEvent::ListenerClosed {
                listener_id,
                reason: Ok(()),
            });
        }
        self.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// Returns where a node can listen on loopback: on TCP, then on QUIC if its sockets work on this
/// system. Must be called within a tokio runtime.
pub fn loopback_addresses() -> Vec<Multiaddr> {
    let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let mut all = vec![Multiaddr::from(any_port.ip()).with(Protocol::Tcp(0))];
    let endpoint = bind(any_port).and_then(|socket| endpoint_on(socket, None));
    all.extend(endpoint.map(|_| multiaddr(any_port)));
    all
}

fn bind(local: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(local), Type::DGRAM, None)?;
    if local.is_ipv6() {
        // IPv4 has its own listener, often on the same port.
        socket.set_only_v6(true)?;
    }
    socket.bind(&local.into())?;
    Ok(socket.into())
}

/// Creates an endpoint on `socket`. It accepts connections if it has a `server` configuration.
fn endpoint_on(socket: UdpSocket, server: Option<ServerConfig>) -> io::Result<Endpoint> {
    // If the OS rejects the size, the default buffer stays, which only costs throughput.
    let _ = SockRef::from(&socket).set_recv_buffer_size(SOCKET_BUFFER);
    let runtime = Arc::new(TokioRuntime);
    Endpoint::new(config::endpoint(), server, socket, runtime).map_err(|error| {
        io::Error::other(format!(
            "this system cannot set up a QUIC socket ({error}), so use TCP"
        ))
    })
}

/// Returns the socket address in `address`, if it is a direct QUIC address.
pub(crate) fn socket_address(address: &Multiaddr) -> Option<SocketAddr> {
    let mut parts = address.iter();
    let ip: IpAddr = match parts.next()? {
        Protocol::Ip4(ip) => ip.into(),
        Protocol::Ip6(ip) => ip.into(),
        _ => return None,
    };
    let (Protocol::Udp(port), Protocol::QuicV1) = (parts.next()?, parts.next()?) else {
        return None;
    };
    let is_direct = parts.all(|part| matches!(part, Protocol::P2p(_)));
    is_direct.then_some(SocketAddr::new(ip, port))
}

pub(crate) fn multiaddr(socket: SocketAddr) -> Multiaddr {
    Multiaddr::from(socket.ip())
        .with(Protocol::Udp(socket.port()))
        .with(Protocol::QuicV1)
}
