//! Fixed ports that a firewall can allow, and a test of whether it does.
//!
//! The user names the first of ten ports, because a daemon, further commands and each browser link
//! need one at the same time.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::ops::RangeInclusive;
use std::time::Duration;

use futures::future::join_all;
use peerglass_node::internal::firewall;
use peerglass_node::internal::interfaces::{best_on_lan, everywhere, ipv4_networks};
use peerglass_node::{Multiaddr, blocking};

use crate::report::Reporter;

/// The number of fixed ports.
const COUNT: u16 = 10;
/// The ports that messages suggest.
const SUGGESTED: Ports = Ports(4001);
/// The port that is tested in place of those that nodes and links choose themselves.
const ARBITRARY: u16 = 31_607;
/// The UDP port of chat on the LAN.
const CHAT: u16 = 50_999;
/// The timeout for connecting to this machine.
const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// The position of the port in a multiaddr that is split at its slashes.
const PORT_INDEX: usize = 4;

/// A range of fixed ports, identified by its first port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ports(pub(crate) u16);

impl Ports {
    fn all(self) -> RangeInclusive<u16> {
        self.0..=self.0.saturating_add(COUNT - 1)
    }

    /// Returns the addresses of a node: `listen` with a free port in place of port 0, or by default
    /// that port on all interfaces. A client leaves the first ports to the nodes that serve, whose
    /// tickets name them, and takes any port if none is free.
    pub(crate) fn assign(
        self,
        listen: &[Multiaddr],
        is_client: bool,
    ) -> io::Result<Vec<Multiaddr>> {
        let port = match is_client {
            true => self.all().rfind(|port| is_free(*port)).unwrap_or(0),
            false => self.first_free()?,
        };
        let mut all = Vec::from_iter(listen.iter().map(Multiaddr::to_string));
        if all.is_empty() {
            for ip in usable_interfaces().map(Multiaddr::from) {
                all.extend([format!("{ip}/tcp/0"), format!("{ip}/udp/0/quic-v1")]);
            }
        }
        let assign = |address: String| match port_of(&address) {
            Some(0) => with_port(&address, port).parse(),
            _ => address.parse(),
        };
        let assigned: Result<_, _> = all.into_iter().map(assign).collect();
        assigned.map_err(io::Error::other)
    }

    fn first_free(self) -> io::Result<u16> {
        self.all().find(|port| is_free(*port)).ok_or_else(|| {
            let why = format!(
                "{self} are all in use or not permitted: end a share, or choose others with --port"
            );
            io::Error::new(ErrorKind::AddrInUse, why)
        })
    }
}

impl fmt::Display for Ports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ports {} to {}", self.0, self.all().end())
    }
}

/// Returns the wildcard addresses of the IP versions that this machine supports.
fn usable_interfaces() -> impl Iterator<Item = IpAddr> {
    let is_usable = |ip: &IpAddr| UdpSocket::bind((*ip, 0)).is_ok();
    everywhere().into_iter().filter(is_usable)
}

fn is_free(port: u16) -> bool {
    usable_interfaces()
        .all(|ip| TcpListener::bind((ip, port)).is_ok() && UdpSocket::bind((ip, port)).is_ok())
}

/// Returns the port of a multiaddr such as `/ip4/0.0.0.0/tcp/4001`.
pub(crate) fn port_of(address: &str) -> Option<u16> {
    address.split('/').nth(PORT_INDEX)?.parse().ok()
}

/// Replaces the port of such a multiaddr.
pub(crate) fn with_port(address: &str, port: u16) -> String {
    let port = port.to_string();
    let parts = address.split('/').enumerate();
    let parts = parts.map(|(index, part)| if index == PORT_INDEX { &port } else { part });
    parts.collect::<Vec<_>>().join("/")
}

/// Returns the port for a new link: a free one of the `fixed` ports, or else 0.
pub(crate) fn for_link(fixed: Option<Ports>) -> io::Result<u16> {
    fixed.map_or(Ok(0), Ports::first_free)
}

/// Runs [`warn_if_blocked`] in the background.
pub(crate) fn test_link(link: &str, fixed: Option<Ports>, reporter: &Reporter) {
    let link = link.to_owned();
    let reporter = reporter.messages_only();
    tokio::task::spawn_blocking(move || warn_if_blocked(&link, fixed, &reporter));
}

/// Warns if a firewall blocks the port of the URL `link`. It blocks.
pub(crate) fn warn_if_blocked(link: &str, fixed: Option<Ports>, reporter: &Reporter) {
    let address = link
        .split('/')
        .nth(2)
        .and_then(|host| host.parse::<SocketAddr>().ok());
    let port = address
        .filter(|address| !address.ip().is_loopback())
        .map(|address| address.port());
    if let Some(port) = port.filter(|port| firewall::admits(*port) == Some(false)) {
        let remedy = remedy(fixed.filter(|fixed| fixed.all().contains(&port)));
        reporter.warn(format_args!(
            "this machine's firewall seems to block the link's port {port}: {remedy}"
        ));
    }
}

/// Tests the `fixed` ports and those `named` in addresses, or else an arbitrary one. Returns
/// whether the firewall admits them, and the finding. The finding also names the chat port if that
/// is blocked, which does not affect the result.
pub(crate) async fn examine(fixed: Option<Ports>, named: Vec<u16>) -> (Option<bool>, String) {
    let mut ports = Vec::from_iter(fixed.into_iter().flat_map(Ports::all).chain(named));
    ports.sort_unstable();
    ports.dedup();
    let is_chosen = !ports.is_empty();
    ports.extend((!is_chosen).then_some(ARBITRARY));
    let test = |port: u16| blocking(move || (port, Verdict::of(port)));
    let chat = blocking(|| firewall::admits(CHAT));
    let (verdicts, chat) = tokio::join!(join_all(ports.into_iter().map(test)), chat);
    let (works, mut finding) = summarize(&verdicts, is_chosen);
    if chat == Some(false) {
        finding += &format!("; for chat, allow inbound UDP on {CHAT}");
    }
    (works, finding)
}

/// The result of testing a port.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Open,
    UdpBlocked,
    TcpBlocked,
    Untested,
}

impl Verdict {
    /// Tests `port`. It blocks.
    fn of(port: u16) -> Self {
        match firewall::admits(port) {
            Some(false) => Self::UdpBlocked,
            Some(true) => match admits_own_tcp(port) {
                Some(true) => Self::Open,
                Some(false) => Self::TcpBlocked,
                None => Self::Untested,
            },
            None => Self::Untested,
        }
    }
}

/// Returns whether this machine can connect to `port` at its LAN address, or `None` if the port is
/// in use. Success proves little: the connection takes the loopback interface, which most
/// firewalls exempt from their rules.
fn admits_own_tcp(port: u16) -> Option<bool> {
    let own = ipv4_networks().ok()?.into_iter().map(|(ip, _)| ip.into());
    let address = SocketAddr::new(best_on_lan(own)?, port);
    let _listener = TcpListener::bind(address).ok()?;
    Some(TcpStream::connect_timeout(&address, CONNECT_WAIT).is_ok())
}

fn summarize(verdicts: &[(u16, Verdict)], is_chosen: bool) -> (Option<bool>, String) {
    let with = |verdict: Verdict| {
        let ports = verdicts.iter().filter(|(_, its)| *its == verdict);
        let list = Vec::from_iter(ports.map(|(port, _)| port.to_string())).join(", ");
        Some(list).filter(|it| !it.is_empty())
    };
    let tcp = with(Verdict::TcpBlocked).map(|it| format!("TCP on {it}"));
    let blocked = Vec::from_iter(with(Verdict::UdpBlocked).into_iter().chain(tcp)).join(", and ");
    if !blocked.is_empty() {
        let finding = match with(Verdict::Untested) {
            _ if !is_chosen => format!("the firewall blocks inbound connections: {}", remedy(None)),
            None => format!("the firewall blocks {blocked}: allow inbound TCP and UDP there"),
            Some(untested) => format!(
                "the firewall blocks {blocked}: allow inbound TCP and UDP there, and on {untested} \
                 (in use, and not tested)"
            ),
        };
        return (Some(false), finding);
    }
    let Some(open) = with(Verdict::Open) else {
        return (
            None,
            "not tested: in use, or there is no IPv4 network".into(),
        );
    };
    let how = "open for UDP, and for TCP from this machine";
    let finding = match with(Verdict::Untested) {
        _ if !is_chosen => format!("not fixed; an arbitrary one is {how}"),
        None => format!("{how}: {open}"),
        Some(untested) => format!("{how}: {open}; in use, and not tested: {untested}"),
    };
    (Some(true), finding)
}

fn remedy(fixed: Option<Ports>) -> String {
    match fixed {
        Some(ports) => format!("allow inbound TCP and UDP on {ports}"),
        None => format!(
            "run `peerglass config set port {}`, and allow inbound TCP and UDP on {SUGGESTED}",
            SUGGESTED.0
        ),
    }
}
