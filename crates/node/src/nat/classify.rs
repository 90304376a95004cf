//! [`NatType`]: how the local NAT maps UDP ports (RFC 4787, section 4.1).
//!
//! All QUIC dials leave from the listening socket, and each peer reports the address at which it
//! sees that socket (identify). Comparing those reports replaces a STUN server. They say nothing
//! about filtering, and are not verified: each IP address has one vote.

use std::collections::VecDeque;
use std::fmt;
use std::net::{IpAddr, SocketAddr, SocketAddrV4};

use serde::Serialize;

/// Maximum number of reports. The oldest is evicted, so the result follows a change of network.
const REPORTS: usize = 16;

/// The kind of NAT, if any, between this machine and the IPv4 Internet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum NatType {
    /// No peer with a public IPv4 address has been reached over QUIC.
    #[default]
    Unknown,
    /// There is no NAT. There may be a firewall.
    Public,
    /// The public port is the local one.
    PortPreserving,
    /// The public port differs from the local one, and is the same for all destinations.
    StablePort,
    /// [`StablePort`](Self::StablePort) or [`RandomPort`](Self::RandomPort): only one peer has
    /// reported.
    ChangedPort,
    /// Each destination sees another port.
    #[doc(alias = "symmetric")]
    RandomPort,
    /// Peers that listen on both QUIC and TCP were reached only over TCP.
    UdpBlocked,
}

impl fmt::Display for NatType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unknown => "a network of unknown type",
            Self::Public => "a public address",
            Self::PortPreserving => "a port-preserving NAT",
            Self::StablePort => "a NAT with a stable public port",
            Self::ChangedPort => "a NAT that changes ports",
            Self::RandomPort => "a random-port (symmetric) NAT",
            Self::UdpBlocked => "a network that blocks UDP",
        })
    }
}

/// A node's connectivity, as peers with public addresses observe it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct NatStatus {
    /// The type of its NAT.
    pub nat: NatType,
    /// The IPv4 address of its QUIC socket that most peers report.
    pub public_address: Option<SocketAddrV4>,
    /// Whether it has reached a peer over IPv6.
    pub ipv6: bool,
    /// Whether it has reached a peer over UDP; `None` if that was not tried.
    pub udp: Option<bool>,
}

/// The observation from one outbound connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Report {
    /// The peer sees the QUIC socket at this address.
    Quic(SocketAddr),
    /// TCP connected, and QUIC was not tried.
    Tcp,
    /// TCP connected, although QUIC had a head start.
    TcpFallback,
}

/// The latest reports with the addresses of their senders, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Reports(VecDeque<(IpAddr, Report)>);

impl Reports {
    pub(crate) fn add(&mut self, from: IpAddr, report: Report) {
        if let Some(index) = self.0.iter().position(|(ip, _)| *ip == from) {
            // A TCP report does not replace an earlier report: once a peer's QUIC addresses are
            // known, any TCP connection to it would look like a fallback from QUIC.
            if !matches!(report, Report::Quic(_)) {
                return;
            }
            self.0.remove(index);
        }
        self.0.push_back((from, report));
        if self.0.len() > REPORTS {
            self.0.pop_front();
        }
    }

    /// Returns the number of reports of the public IPv4 address.
    pub(crate) fn of_ipv4(&self) -> usize {
        let is_ipv4 = |report: &Report| matches!(report, Report::Quic(SocketAddr::V4(_)));
        self.0.iter().filter(|(_, report)| is_ipv4(report)).count()
    }

    /// Forgets the reports of a public IPv4 address that has changed.
    pub(crate) fn forget_ipv4(&mut self) {
        let is_ipv4 = |report: &Report| matches!(report, Report::Quic(SocketAddr::V4(_)));
        self.0.retain(|(_, report)| !is_ipv4(report));
    }

    /// Classifies a node whose QUIC sockets have the `local` addresses.
    pub(crate) fn status(&self, local: &[SocketAddr]) -> NatStatus {
        let reports = || self.0.iter().map(|(_, report)| *report);
        let seen = Vec::from_iter(reports().filter_map(|report| match report {
            Report::Quic(SocketAddr::V4(address)) => Some(address),
            _ => None,
        }));
        let votes = |address: &SocketAddrV4| seen.iter().filter(|it| *it == address).count();
        let same_ip = |at: &SocketAddrV4| seen.iter().filter(|it| it.ip() == at.ip()).count();
        let is_port_preserved = |at: &SocketAddrV4| local.iter().any(|it| it.port() == at.port());
        let rank = |at: &SocketAddrV4| (same_ip(at), votes(at), is_port_preserved(at));
        let public_address = seen.iter().copied().max_by_key(rank);
        let has_udp = reports().any(|it| matches!(it, Report::Quic(_)));
        let udp = (has_udp || reports().any(|it| it == Report::TcpFallback)).then_some(has_udp);
        let nat = match public_address {
            None if udp == Some(false) => NatType::UdpBlocked,
            None => NatType::Unknown,
            Some(at) if local.iter().any(|it| it.ip() == *at.ip()) => NatType::Public,
            Some(at) if is_port_preserved(&at) && votes(&at) * 2 >= same_ip(&at) => {
                NatType::PortPreserving
            }
            Some(at) if same_ip(&at) == 1 => NatType::ChangedPort,
            Some(at) if votes(&at) * 2 > same_ip(&at) => NatType::StablePort,
            Some(_) => NatType::RandomPort,
        };
        NatStatus {
            nat,
            public_address,
            ipv6: self.0.iter().any(|(ip, _)| ip.is_ipv6()),
            udp,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(host: u8, port: u16) -> Report {
        Report::Quic(([192, 0, 2, host], port).into())
    }

    /// Classifies a node at 192.0.2.1:7.
    fn classify(all: impl IntoIterator<Item = (u8, Report)>) -> NatType {
        let mut reports = Reports::default();
        for (peer, report) in all {
            reports.add([203, 0, 113, peer].into(), report);
        }
        reports.status(&[([192, 0, 2, 1], 7).into()]).nat
    }

    #[test]
    fn the_majority_of_the_reports_determines_the_type() {
        for (reports, expected) in [
            (&[][..], NatType::Unknown),
            (&[Report::Tcp], NatType::Unknown),
            (&[Report::Tcp, Report::TcpFallback], NatType::UdpBlocked),
            (&[seen(1, 7), Report::TcpFallback], NatType::Public),
            (&[seen(2, 7), seen(2, 8)], NatType::PortPreserving),
            (&[seen(2, 8)], NatType::ChangedPort),
            (&[seen(2, 8), seen(2, 8), seen(2, 9)], NatType::StablePort),
            (&[seen(2, 8), seen(2, 9), seen(1, 7)], NatType::RandomPort),
            (&[seen(2, 7), seen(2, 8), seen(2, 9)], NatType::RandomPort),
        ] {
            let found = classify((0..).zip(reports.iter().copied()));
            assert_eq!(found, expected, "{reports:?}");
        }
    }

    #[test]
    fn an_address_has_one_vote_and_old_votes_make_room() {
        let repeated = (8..99).map(|port| (1, seen(2, port)));
        assert_eq!(classify(repeated), NatType::ChangedPort);
        let identified_twice = [(1, Report::Tcp), (1, Report::TcpFallback)];
        assert_eq!(classify(identified_twice), NatType::Unknown);
        let moved = (0..110).map(|peer| (peer, seen(1 + peer / 100, 7)));
        assert_eq!(classify(moved), NatType::PortPreserving);
    }
}
