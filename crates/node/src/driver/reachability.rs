//! Tracks this node's reachability and the addresses that it advertises.
//!
//! The node serves Kademlia and relays only if it is reachable. Otherwise it would fill other
//! routing tables with a peer that never answers ([`crate::reach`]).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, Swarm};
use peerglass_core::{Peer, Time};
use peerglass_kad::Mode;

use super::connections::{Connection, Connections};
use super::gateway::Gateway;
use super::observed::Observed;
use crate::book::Book;
use crate::interfaces::internal_addresses;
use crate::profile::Network;
use crate::reach::{Evidence, Reach};
use crate::scope::{ip_of, is_global};
use crate::status::without_id;
use crate::swarm::Driven;
use crate::way::{is_quic, is_relayed, relay_of};

/// Number of addresses advertised per relay: one for QUIC and one for TCP.
const ADDRESSES_PER_RELAY: usize = 2;

/// The driver's reachability state.
#[derive(Debug)]
pub(crate) struct Reachability {
    /// The addresses at which connected peers see this node, which reveal a NAT.
    evidence: Evidence,
    observed: Observed,
    /// If set, Kademlia's mode follows the evidence.
    adaptive_mode: bool,
    network: Network,
}

impl Reachability {
    pub(super) fn new(network: Network, adaptive_mode: bool) -> Self {
        Self {
            evidence: Evidence::default(),
            observed: Observed::default(),
            adaptive_mode,
            network,
        }
    }

    /// Returns whether this node is behind a NAT.
    pub(super) fn is_behind_nat(&self) -> bool {
        self.evidence.is_behind_nat()
    }

    /// Updates this node's listen addresses and advertised addresses.
    pub(super) fn update(
        &mut self,
        swarm: &mut Swarm<Driven>,
        book: &mut Book,
        gateway: &Gateway,
        now: Time,
    ) {
        let listened: Vec<_> = swarm.listeners().cloned().collect();
        self.evidence.set_listen_addresses(&listened);
        let is_certain = |it: &Multiaddr| {
            is_relayed(it)
                || listened.contains(it)
                || book.announced().contains(it)
                || gateway.forwards(it)
        };
        let observed = swarm.external_addresses().filter(|it| !is_certain(it));
        for stale in self.observed.update(observed.cloned().collect(), now) {
            swarm.remove_external_address(&stale);
        }
        self.offer_services(swarm);
        book.set_internal(internal_addresses());
        book.set_own(&advertised_addresses(swarm, self.network));
    }

    /// Records the address at which `peer` observes this node on a direct `link`.
    pub(super) fn seen_at(&mut self, peer: Peer, link: &Connection, observed: &Multiaddr) {
        self.evidence
            .seen(peer, &link.address, observed, link.dialled);
    }

    /// Forgets the evidence of disconnected peers. Returns Kademlia's mode, if `adaptive_mode` is
    /// set.
    pub(super) fn adapt_dht_mode(
        &mut self,
        connections: &Connections,
        is_forwarded: bool,
    ) -> Option<Mode> {
        self.evidence.retain(|peer| connections.is_connected(peer));
        let serves = is_forwarded || self.evidence.is_reachable();
        let mode = if serves { Mode::Server } else { Mode::Client };
        self.adaptive_mode.then_some(mode)
    }

    /// Considers `observed`, which a peer reported on `link`, as an external address.
    /// `are_all_direct` means that all connections to that peer are direct. Returns whether an
    /// external address was added.
    pub(super) fn consider_external(
        &mut self,
        swarm: &mut Swarm<Driven>,
        link: &Connection,
        are_all_direct: bool,
        observed: &Multiaddr,
        now: Time,
    ) -> bool {
        self.observed.refresh(observed, now);
        let Some(ip) = ip_of(observed).filter(|ip| !ip.is_loopback()) else {
            return false;
        };
        if !link.dialled {
            let external = swarm.external_addresses();
            let has_room = self.observed.has_room(external, observed, now);
            // An inbound connection shows that the address is reachable: a data centre host, a
            // forwarded port, or a relay inside a company network or VPN.
            if are_all_direct && self.network == Network::Private && has_room {
                swarm.add_external_address(observed.clone());
                return true;
            }
            return false;
        }
        if !is_global(ip) {
            return false;
        }
        // Hole punching candidates. QUIC shows the port that the NAT mapped, which identify does
        // not pass on. From TCP only the IP address is useful; most NATs preserve the port.
        let candidates: Vec<Multiaddr> = match is_quic(observed) {
            true => vec![observed.clone()],
            false => {
                let listeners = swarm.listeners();
                let quic = listeners.filter(|address| is_quic(address) && !is_relayed(address));
                let quic =
                    quic.filter(|own| ip_of(own).is_some_and(|own| own.is_ipv4() == ip.is_ipv4()));
                quic.filter_map(|own| own.replace(0, |_| Some(ip.into())))
                    .collect()
            }
        };
        let streams = &mut swarm.behaviour_mut().streams;
        candidates
            .into_iter()
            .for_each(|candidate| streams.suggest(candidate));
        false
    }

    /// Offers services such as relaying to other peers while this node is reachable.
    pub(super) fn offer_services(&self, swarm: &mut Swarm<Driven>) {
        if self.network == Network::Lan {
            return;
        }
        let is_open = !self.is_behind_nat() && self.evidence.is_reachable();
        if self.network == Network::Private && is_open {
            let listened: Vec<Multiaddr> = swarm.listeners().cloned().collect();
            let known: BTreeSet<Multiaddr> = swarm.external_addresses().cloned().collect();
            let open = listened.into_iter().filter(|address| {
                ip_of(address).is_some_and(is_global) && !known.contains(address)
            });
            // Peers that use this node as a relay are given these addresses.
            open.for_each(|address| swarm.add_external_address(address));
        }
        let offers = swarm
            .external_addresses()
            .any(|address| !is_relayed(address));
        swarm.behaviour_mut().routers.offer(offers);
    }
}

/// Returns the addresses to advertise: without our peer ID, and only the useful ones of each relay.
fn advertised_addresses(swarm: &Swarm<Driven>, network: Network) -> Vec<Multiaddr> {
    let me = *swarm.local_peer_id();
    let external = swarm.external_addresses();
    let is_public_or_relayed =
        |address: &&Multiaddr| is_relayed(address) || ip_of(address).is_none_or(is_global);
    let all = external
        .filter(is_public_or_relayed)
        .chain(swarm.listeners());
    let mut relayed = BTreeSet::new();
    let mut advertised = Vec::new();
    for address in all.map(|address| without_id(address, me)) {
        match is_relayed(&address) {
            true => drop(relayed.insert(address)),
            false => advertised.push(address),
        }
    }
    let mut relays: BTreeMap<PeerId, Vec<Multiaddr>> = BTreeMap::new();
    for address in relayed {
        if let Some((relay, _)) = relay_of(&address) {
            relays.entry(relay).or_default().push(address);
        }
    }
    // The address at which we reached the relay is the only one that is known to work.
    let external = swarm.external_addresses();
    let proven: Vec<Multiaddr> = external.map(|address| without_id(address, me)).collect();
    for mut circuits in relays.into_values() {
        circuits.sort_by_key(|circuit| {
            let is_tcp = circuit.iter().any(|part| matches!(part, Protocol::Tcp(_)));
            (
                !proven.contains(circuit),
                Reverse(Reach::of(circuit)),
                is_tcp,
            )
        });
        if network == Network::Ipfs {
            // A volunteer has many addresses, and the other side may lack UDP, IPv4 or IPv6.
            let mut kinds = BTreeSet::new();
            let is_v6 =
                |circuit: &Multiaddr| matches!(circuit.iter().next(), Some(Protocol::Ip6(_)));
            circuits.retain(|circuit| {
                kinds.insert((is_v6(circuit), !is_v6(circuit) && is_quic(circuit)))
            });
        } else {
            circuits.truncate(ADDRESSES_PER_RELAY);
        }
        advertised.extend(circuits);
    }
    advertised
}
