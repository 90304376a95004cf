//! UDP on the local networks, with two sockets: one private to the peer, and one on a port that all
//! peers on the machine share.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use tokio::time::{Interval, MissedTickBehavior, interval};

/// Maximum size of a UDP payload over IPv4, in bytes.
const MAX_DATAGRAM: usize = 65_507;
/// The size of socket buffers, which all contacts share: the largest congestion window.
const BUFFER: usize = 2 << 20;

#[derive(Debug)]
pub(crate) struct Sockets {
    /// The socket for all sends, so that replies reach this peer and no other on the machine.
    own: UdpSocket,
    /// The socket that receives broadcasts. `None`: the port cannot be shared, and only peers that
    /// learn this one's address can find it.
    shared: Option<UdpSocket>,
    buffers: [Vec<u8>; 2],
}

impl Sockets {
    /// Opens both sockets, the shared one at `port`. If that one fails, its error is returned too.
    pub(crate) fn open(port: u16) -> io::Result<(Self, Option<io::Error>)> {
        let (shared, why) = match bind(port) {
            Ok(socket) => (Some(socket), None),
            Err(error) => (None, Some(error)),
        };
        let sockets = Self {
            own: bind(0)?,
            shared,
            buffers: [vec![0; MAX_DATAGRAM], vec![0; MAX_DATAGRAM]],
        };
        Ok((sockets, why))
    }

    /// Returns the port to which other peers reply.
    pub(crate) fn port(&self) -> io::Result<u16> {
        self.own.local_addr().map(|address| address.port())
    }

    /// Receives the next datagram, with its sender. This is cancel safe.
    pub(crate) async fn receive(&mut self) -> io::Result<(SocketAddr, &[u8])> {
        let [first, second] = &mut self.buffers;
        let shared = async {
            match &self.shared {
                Some(socket) => socket.recv_from(second).await,
                None => std::future::pending().await,
            }
        };
        let (is_own, received) = tokio::select! {
            received = self.own.recv_from(first) => (true, received),
            received = shared => (false, received),
        };
        let (length, from) = received?;
        let buffer = &self.buffers[usize::from(!is_own)];
        Ok((from, &buffer[..length]))
    }

    /// Polls for the next datagram, with its sender.
    pub(crate) fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<(SocketAddr, Bytes)>> {
        let sockets = [Some(&self.own), self.shared.as_ref()];
        for (socket, buffer) in sockets.into_iter().zip(&mut self.buffers) {
            let Some(socket) = socket else { continue };
            let mut read = ReadBuf::new(buffer);
            if let Poll::Ready(received) = socket.poll_recv_from(cx, &mut read) {
                let from = received?;
                return Poll::Ready(Ok((from, Bytes::copy_from_slice(read.filled()))));
            }
        }
        Poll::Pending
    }

    /// Sends a datagram at once or not at all. A caller that needs reliability retransmits.
    pub(crate) fn send(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        let sent = SockRef::from(&self.own).send_to(datagram, &to.into());
        sent.map(|_| ())
    }
}

fn bind(port: u16) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
    if port != 0 {
        socket.set_reuse_address(true)?;
        // Other Unix systems also need `SO_REUSEPORT` to share the port. On Linux it would lock out
        // programs that do not set it.
        #[cfg(all(unix, not(target_os = "linux")))]
        socket.set_reuse_port(true)?;
    }
    if cfg!(target_vendor = "apple") {
        // A datagram must fit the send buffer there, which has 9,216 bytes by default.
        socket.set_send_buffer_size(2 * MAX_DATAGRAM)?;
    }
    // The system may grant less or refuse, which only makes a burst more likely to lose datagrams.
    let _ = socket.set_send_buffer_size(BUFFER);
    let _ = socket.set_recv_buffer_size(BUFFER);
    socket.set_broadcast(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).into())?;
    UdpSocket::from_std(socket.into())
}

/// An address of this machine, on one of its networks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Interface {
    pub(crate) ip: Ipv4Addr,
    pub(crate) mask: Ipv4Addr,
    pub(crate) broadcast: Ipv4Addr,
}

impl Interface {
    /// The fallback for a machine without a network, so that its peers still find each other.
    const LOOPBACK: Self = Self {
        ip: Ipv4Addr::LOCALHOST,
        mask: Ipv4Addr::new(255, 0, 0, 0),
        broadcast: Ipv4Addr::new(127, 255, 255, 255),
    };

    /// Creates an interface. `None`: the network has no broadcast address, as on a /31 or /32.
    pub(crate) fn new(ip: Ipv4Addr, mask: Ipv4Addr) -> Option<Self> {
        let broadcast = ip | !mask;
        (mask.to_bits().count_ones() < 31).then_some(Self {
            ip,
            mask,
            broadcast,
        })
    }

    pub(crate) fn is_in_subnet(&self, ip: Ipv4Addr) -> bool {
        self.ip & self.mask == ip & self.mask
    }
}

/// Returns the timer on which a transport checks whether the machine has joined or left a network.
pub(crate) fn interface_checks() -> Interval {
    let mut checks = interval(Duration::from_secs(5));
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    checks
}

/// Returns this machine's addresses that have a broadcast address, or loopback if there are none.
pub(crate) fn interfaces() -> io::Result<Vec<Interface>> {
    let all = peerglass_node::internal::interfaces::ipv4_networks()?;
    let usable = all.into_iter().filter(|(ip, _)| !ip.is_loopback());
    let mut found = Vec::from_iter(usable.filter_map(|(ip, mask)| Interface::new(ip, mask)));
    found.sort_unstable();
    found.dedup();
    if found.is_empty() {
        found.push(Interface::LOOPBACK);
    }
    Ok(found)
}
