//! Recognises a host firewall, or a system that denies this program access to the LAN.
//!
//! The test sends a datagram to the address that discovery uses, with a TTL of 0, so that it does
//! not leave the machine. A system that denies access fails the send, as macOS does with
//! `EHOSTUNREACH`. A firewall that filters looped-back packets, as on Linux, drops the datagram.
//! The Windows firewall does not, so messages about silent peers name [`REMEDY`] too.
//!
//! Other ports are tested in the same way, and so only for UDP: a TCP connection to the machine
//! itself takes the loopback interface, which firewalls admit.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use socket2::{Domain, Protocol, Socket, Type};

use crate::interfaces::{internal_addresses, ipv4_networks};
use crate::node::Node;

/// Instructions for allowing the program through a host firewall.
pub const REMEDY: &str = "on Windows, allow Peerglass (or Python) on private networks in Windows \
    Security > Firewall > Allow an app; on macOS, in System Settings > Network > Firewall > Options";

const MDNS: (Ipv4Addr, u16) = (Ipv4Addr::new(224, 0, 0, 251), 5353);
/// The group of all hosts, which needs no announcement on the network (RFC 1112, appendix I).
const ALL_HOSTS: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 1);
/// The timeout for receiving our own datagram.
const WAIT: Duration = Duration::from_secs(1);

/// An obstacle that keeps this program from the LAN. It displays as the cause and the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// The system refuses to send.
    Denied,
    /// Inbound datagrams to this UDP port are dropped.
    Firewall(u16),
}

impl Obstacle {
    /// Returns the obstacle that `error` shows, from sending to a multicast or broadcast address.
    #[must_use]
    pub fn of_send(error: &io::Error) -> Option<Self> {
        let kinds = [ErrorKind::HostUnreachable, ErrorKind::PermissionDenied];
        kinds.contains(&error.kind()).then_some(Self::Denied)
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Denied => f.write_str(
                "this system denies access to the local network: on macOS, allow your terminal in \
                 System Settings > Privacy & Security > Local Network; elsewhere, check the \
                 firewall and any VPN",
            ),
            Self::Firewall(port) => write!(
                f,
                "this machine's firewall blocks discovery on the LAN: allow inbound UDP port \
                 {port}; {REMEDY}"
            ),
        }
    }
}

/// Tests this machine's access to the LAN. Returns `None` if `node` does not use mDNS, or the
/// machine is on no IPv4 network. The future does not keep the node running.
pub fn test_lan(node: &Node) -> impl Future<Output = Option<Result<(), Obstacle>>> + use<> {
    let has_mdns = node.inner.has_mdns;
    crate::blocking(move || has_mdns.then(|| test(MDNS))?)
}

/// Returns whether inbound datagrams to a UDP `port` arrive, or `None` if the port is in use or the
/// machine has no access to an IPv4 network. It blocks for a second on each network that fails.
#[must_use]
pub fn admits(port: u16) -> Option<bool> {
    match test((ALL_HOSTS, port))? {
        Ok(()) => Some(true),
        Err(Obstacle::Firewall(_)) => Some(false),
        Err(Obstacle::Denied) => None,
    }
}

/// Runs the test on each IPv4 network, until it succeeds on one.
fn test(group: (Ipv4Addr, u16)) -> Option<Result<(), Obstacle>> {
    let internal = internal_addresses();
    let mut verdict = None;
    for (ip, _) in ipv4_networks().ok()? {
        if ip.is_loopback() || internal.contains(&ip.into()) {
            continue;
        }
        match loops_back(ip, group) {
            Ok(true) => return Some(Ok(())),
            Ok(false) => verdict = Some(Err(Obstacle::Firewall(group.1))),
            Err(error) => verdict = verdict.or(Obstacle::of_send(&error).map(Err)),
        }
    }
    verdict
}

/// Returns whether any datagram for `group` arrives after one is sent on the network of `ip`.
fn loops_back(ip: Ipv4Addr, group: (Ipv4Addr, u16)) -> io::Result<bool> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_reuse_address(true)?;
    #[cfg(unix)]
    socket.set_reuse_port(true)?;
    // Bind to the multicast address, so that this socket does not consume unicast responses meant
    // for other programs. Windows cannot bind to a multicast address.
    let local = if cfg!(windows) { ip } else { group.0 };
    let joined = socket.bind(&SocketAddr::from((local, group.1)).into());
    let joined = joined.and_then(|()| socket.join_multicast_v4(&group.0, &ip));
    joined.map_err(io::Error::other)?;
    socket.set_multicast_if_v4(&ip)?;
    socket.set_multicast_ttl_v4(0)?;
    socket.set_read_timeout(Some(WAIT))?;
    let socket = UdpSocket::from(socket);
    let began = Instant::now();
    // A DNS query without questions.
    socket.send_to(&[0; 12], group)?;
    loop {
        match socket.recv(&mut [0; 9000]) {
            Ok(_) => return Ok(true),
            Err(_) if began.elapsed() >= WAIT => return Ok(false),
            Err(error)
                if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::WouldBlock) => {}
            Err(error) => return Err(io::Error::other(error)),
        }
    }
}
