//! Reachability: the scope of this node's addresses, and NAT detection.
//!
//! An address determines from where it is reachable:
//!
//! | address | reachable from |
//! |---|---|
//! | loopback | this machine |
//! | private, carrier-grade NAT, unique local | the same network |
//! | global, a DNS name, or announced manually | everywhere, unless a firewall blocks it |
//! | through a relay | the machines that can reach the relay |
//!
//! A node can detect a NAT only with the help of other peers. The identify protocol reports the
//! address that a peer observes:
//!
//! ```text
//!   this node 192.168.1.5 ──▶ router 203.0.113.7 ──▶ peer: "you are 203.0.113.7"
//! ```
//!
//! If that is not one of the node's own addresses, it was translated, and the peer cannot dial
//! back. A node that most outside peers observe this way is useless in their routing tables, unless
//! its address was announced manually or an inbound connection from outside has succeeded.
//!
//! An inbound connection from a private address may also have passed a NAT, such as a container's
//! published port. The only evidence is that peer's own report, so it marks just the reported
//! address as reachable.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use peerglass_core::Peer;

use crate::scope::{Scope, ip_of, is_global};
use crate::way::relay_of;

/// The maximum number of remembered addresses at which a NAT forwards to this node.
const MAX_FORWARDED: usize = 8;

/// The scope from which an address, or a set of addresses, is reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// No peer can connect.
    Nobody,
    /// Programs on the same machine.
    Machine,
    /// Machines on the same network.
    Network,
    /// The whole Internet, as far as the address shows.
    Everybody,
}

impl Reach {
    /// Returns the scope from which `address` is reachable.
    #[must_use]
    pub fn of(address: &Multiaddr) -> Self {
        if !Scope::Any.admits(address) {
            return Reach::Nobody;
        }
        if let Some((_, relay)) = relay_of(address) {
            return Self::of(&relay);
        }
        match ip_of(address) {
            Some(ip) if ip.is_loopback() => Reach::Machine,
            Some(ip) if !is_global(ip) => Reach::Network,
            _ => Reach::Everybody,
        }
    }

    /// Returns the widest scope from which any of `addresses` is reachable.
    #[must_use]
    pub fn of_all(addresses: &[Multiaddr]) -> Self {
        addresses
            .iter()
            .map(Self::of)
            .max()
            .unwrap_or(Reach::Nobody)
    }
}

/// Returns the addresses to advertise, best first. The manually `announced` ones come first. The
/// `listened` ones follow: one per IP address before any second one, and wider scopes first.
/// Loopback addresses are included only if there are no others.
#[must_use]
pub fn worth_telling(announced: &[Multiaddr], listened: &[Multiaddr]) -> Vec<Multiaddr> {
    let mut others: Vec<&Multiaddr> = Vec::new();
    let mut ranks = Vec::new();
    for address in listened.iter().filter(|address| Scope::Any.admits(address)) {
        if announced.contains(address) || others.contains(&address) {
            continue;
        }
        let ip = ip_of(address);
        let before = others.iter().filter(|other| ip_of(other) == ip).count();
        let is_ipv6 = ip.is_some_and(|ip| ip.is_ipv6());
        ranks.push((before, Reverse(Reach::of(address)), is_ipv6, others.len()));
        others.push(address);
    }
    ranks.sort_unstable();
    let ranked = ranks.into_iter().map(|(.., at)| others[at]);
    let all: Vec<Multiaddr> = announced.iter().chain(ranked).cloned().collect();
    let remote: Vec<Multiaddr> = all
        .iter()
        .filter(|address| !ip_of(address).is_some_and(|ip| ip.is_loopback()))
        .cloned()
        .collect();
    if remote.is_empty() { all } else { remote }
}

/// The classification of the address at which a peer observes this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SeenFrom {
    /// A local address, observed from the same network or machine. This says nothing about outside
    /// reachability.
    Inside,
    /// A local address, observed from outside.
    Outside,
    /// An address that this node does not have: a NAT has translated it.
    Translated(IpAddr),
}

/// The connected peers' observations of this node's address.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    /// The IP addresses on which the node listens.
    own: Vec<IpAddr>,
    seen: BTreeMap<Peer, SeenFrom>,
    /// Set once an inbound connection has arrived from a global address.
    has_global_inbound: bool,
    /// The translated addresses that inbound peers report to have dialled, oldest first.
    forwarded: VecDeque<IpAddr>,
}

impl Evidence {
    /// Replaces the node's listen addresses.
    pub(crate) fn set_listen_addresses(&mut self, addresses: &[Multiaddr]) {
        self.own = addresses.iter().filter_map(ip_of).collect();
    }

    /// Records that `peer`, at `remote`, observes this node at `observed`. `dialled` is set for an
    /// outbound connection.
    pub(crate) fn seen(
        &mut self,
        peer: Peer,
        remote: &Multiaddr,
        observed: &Multiaddr,
        dialled: bool,
    ) {
        let Some(at) = ip_of(observed).filter(|ip| self.is_informative(*ip)) else {
            return;
        };
        let is_outside = ip_of(remote).is_some_and(is_global);
        let from = match (self.is_own(at), is_outside) {
            (false, _) => SeenFrom::Translated(at),
            (true, true) => SeenFrom::Outside,
            (true, false) => SeenFrom::Inside,
        };
        self.has_global_inbound |= is_outside && !dialled;
        if !dialled && from == SeenFrom::Translated(at) && !self.forwarded.contains(&at) {
            if self.forwarded.len() == MAX_FORWARDED {
                self.forwarded.pop_front();
            }
            self.forwarded.push_back(at);
        }
        self.seen.insert(peer, from);
    }

    /// Drops the observations of peers that are no longer `connected`.
    pub(crate) fn retain(&mut self, connected: impl Fn(Peer) -> bool) {
        self.seen.retain(|peer, _| connected(*peer));
    }

    /// Returns whether outside peers can connect, as far as is known. Reports are not verified: a
    /// malicious peer that we dialled has one vote, for or against, and one that dialled us cancels
    /// the votes against the address that it names.
    pub(crate) fn is_reachable(&self) -> bool {
        let vote = |from: &SeenFrom| match from {
            SeenFrom::Outside => 1,
            SeenFrom::Translated(at) if !self.forwarded.contains(at) => -1,
            SeenFrom::Translated(_) | SeenFrom::Inside => 0,
        };
        !self.own.is_empty()
            && (self.has_global_inbound || self.seen.values().map(vote).sum::<i32>() >= 0)
    }

    /// Returns whether any connected peer observes this node through a NAT.
    pub(crate) fn is_behind_nat(&self) -> bool {
        (self.seen.values()).any(|from| matches!(from, SeenFrom::Translated(_)))
    }

    /// Returns whether `ip` is evidence: it is not loopback, and the node listens on its IP
    /// version.
    fn is_informative(&self, ip: IpAddr) -> bool {
        !ip.is_loopback() && self.own.iter().any(|own| own.is_ipv4() == ip.is_ipv4())
    }

    /// Returns whether `ip` is this machine's. IPv6 compares the /64, because hosts rotate their
    /// source address within it.
    fn is_own(&self, ip: IpAddr) -> bool {
        self.own.iter().any(|own| match (own, ip) {
            (IpAddr::V6(own), IpAddr::V6(ip)) => own.segments()[..4] == ip.segments()[..4],
            (own, ip) => *own == ip,
        })
    }
}

/// Returns the reason why `address` cannot be announced, if any.
pub(crate) fn why_not_announceable(address: &Multiaddr) -> Option<&'static str> {
    match address.iter().next() {
        Some(Protocol::Dnsaddr(_)) => Some("it names no port"),
        _ if !Scope::Any.admits(address) => Some("nobody could dial it"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Multiaddr {
        text.parse().unwrap()
    }

    fn all(texts: &[&str]) -> Vec<Multiaddr> {
        texts.iter().map(|text| at(text)).collect()
    }

    #[test]
    fn an_address_determines_its_reach() {
        for (address, reach) in [
            ("/ip6/::1/tcp/1", Reach::Machine),
            ("/ip4/192.168.1.5/udp/1/quic-v1", Reach::Network),
            ("/ip6/fd00::1/tcp/1", Reach::Network),
            ("/ip4/100.64.0.9/tcp/1", Reach::Network),
            ("/ip4/8.8.8.8/tcp/1", Reach::Everybody),
            ("/dns4/example.org/tcp/1", Reach::Everybody),
            ("/ip6/fe80::1/tcp/1", Reach::Nobody),
        ] {
            assert_eq!(Reach::of(&at(address)), reach, "{address}");
        }
        assert_eq!(Reach::of_all(&[]), Reach::Nobody);
    }

    #[test]
    fn each_ip_address_is_advertised_before_any_second_transport() {
        let listened = all(&[
            "/ip4/127.0.0.1/tcp/1",
            "/ip4/192.168.1.5/tcp/1",
            "/ip4/192.168.1.5/udp/2/quic-v1",
            "/ip4/172.17.0.1/tcp/1",
            "/ip6/2a00::5/tcp/3",
            "/ip6/fe80::5/tcp/3",
        ]);
        let named = all(&["/dns4/home.example.org/tcp/4001"]);
        assert_eq!(
            worth_telling(&named, &listened),
            all(&[
                "/dns4/home.example.org/tcp/4001",
                "/ip6/2a00::5/tcp/3",
                "/ip4/192.168.1.5/tcp/1",
                "/ip4/172.17.0.1/tcp/1",
                "/ip4/192.168.1.5/udp/2/quic-v1",
            ])
        );
        assert_eq!(worth_telling(&[], &listened[..1]), listened[..1]);
    }

    #[test]
    fn a_node_behind_a_nat_is_unreachable_until_a_peer_connects_to_it() {
        let mut evidence = Evidence::default();
        assert!(!evidence.is_reachable(), "it listens nowhere");
        evidence.set_listen_addresses(&all(&["/ip4/127.0.0.1/tcp/1", "/ip4/192.168.1.5/tcp/1"]));
        assert!(evidence.is_reachable(), "nobody says otherwise");
        let router = at("/ip4/203.1.113.7/tcp/555");
        let remote = at("/ip4/8.8.8.8/tcp/4001");
        evidence.seen(Peer(1), &remote, &router, true);
        assert!(!evidence.is_reachable());
        // Peers on the same network say nothing about outside reachability.
        let near = at("/ip4/192.168.1.9/tcp/1");
        let here = at("/ip4/192.168.1.5/tcp/9");
        evidence.seen(Peer(2), &near, &here, true);
        assert!(!evidence.is_reachable());
        evidence.retain(|peer| peer != Peer(1));
        assert!(evidence.is_reachable());
        evidence.seen(Peer(1), &remote, &router, true);
        evidence.seen(Peer(3), &remote, &router, false);
        assert!(evidence.is_reachable(), "the port is forwarded");
    }

    #[test]
    fn an_inbound_peer_of_the_same_network_vouches_only_for_the_address_that_it_names() {
        let mut evidence = Evidence::default();
        evidence.set_listen_addresses(&all(&["/ip4/172.17.0.2/tcp/1"]));
        let near = at("/ip4/192.168.1.9/tcp/1");
        let host = at("/ip4/192.168.1.5/tcp/1");
        evidence.seen(Peer(1), &near, &host, false);
        evidence.retain(|_| false);
        evidence.seen(Peer(2), &near, &host, true);
        assert!(evidence.is_reachable(), "the host forwards the port");
        let router = at("/ip4/203.1.113.7/tcp/555");
        let remote = at("/ip4/8.8.8.8/tcp/4001");
        evidence.seen(Peer(3), &remote, &router, true);
        assert!(!evidence.is_reachable(), "nobody has passed the router");
    }

    #[test]
    fn a_node_observed_at_its_own_address_is_not_behind_a_nat() {
        let mut evidence = Evidence::default();
        evidence.set_listen_addresses(&all(&["/ip4/8.8.4.4/tcp/1", "/ip6/2a00::5/tcp/1"]));
        let remote = at("/ip4/8.8.8.8/tcp/4001");
        evidence.seen(Peer(1), &remote, &at("/ip4/8.8.4.4/tcp/9"), true);
        // A temporary address of the same network.
        evidence.seen(
            Peer(2),
            &at("/ip6/2b00::1/tcp/1"),
            &at("/ip6/2a00::77/tcp/9"),
            true,
        );
        assert!(evidence.is_reachable());
        // Loopback addresses and unused IP versions are no evidence.
        let mut evidence = Evidence::default();
        evidence.set_listen_addresses(&all(&["/ip4/127.0.0.1/tcp/1"]));
        evidence.seen(Peer(1), &remote, &at("/ip6/2a00::77/tcp/9"), true);
        evidence.seen(Peer(2), &remote, &at("/ip4/127.0.0.1/tcp/9"), true);
        assert!(evidence.is_reachable());
    }
}
