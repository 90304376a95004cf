//! The dialer's relay handling: reservations, and the upgrade from a relayed to a direct
//! connection.

use std::collections::BTreeSet;

use libp2p::{Multiaddr, identify};
use peerglass_core::Peer;

use super::Dialer;
use crate::book::Book;
use crate::driver::attempts::Role;
use crate::driver::connections::{Attempt, Connection};
use crate::driver::env::Env;
use crate::driver::traversal::dial_from_new_port;
use crate::nat::RelayFault;
use crate::status::PeerInfo;
use crate::way::{Way, is_quic, is_relayed, relay_of};

/// Maximum number of DHT contacts, and of former relays, dialled in one search for relays.
const DIALS_PER_SEARCH: usize = 4;

impl Dialer {
    /// Connects to the relays that the user named.
    pub(in crate::driver) fn connect_to_relays(&mut self, env: &mut Env, named: &[PeerInfo]) {
        for info in named {
            if let Some(peer) = self.track(env, info, Role::Relay) {
                self.relays.add_candidate(&env.book, peer, true);
                self.relays.failed(&env.book, peer, RelayFault::NoAnswerYet);
                self.guard.add_relay(peer);
                self.want(env, peer);
            }
        }
    }

    /// Handles identify from `peer`, which reports our observed address and whether it `offers`
    /// relaying.
    pub(in crate::driver) fn identified(
        &mut self,
        env: &mut Env,
        peer: Peer,
        offers: bool,
        behind_nat: bool,
    ) {
        self.relays.identified(peer, offers);
        self.reserve(&env.book, behind_nat);
        self.relays.report(env, peer);
        self.relay_ready(env, peer);
    }

    /// Asks connected volunteers (public relays) for the missing reservations. Idle connections
    /// close, so it also dials former relays and some of the DHT's `contacts`, which may offer to
    /// relay.
    pub(in crate::driver) fn search_for_relays(
        &mut self,
        env: &mut Env,
        contacts: Vec<Peer>,
        behind_nat: bool,
    ) {
        self.reserve(&env.book, behind_nat);
        let mut rng = env.next_rng();
        for mut peers in [self.relays.former(), contacts] {
            peers.retain(|peer| !self.connections.is_connected(*peer));
            peers.sort_by_cached_key(|_| rng.bits());
            for peer in peers.into_iter().take(DIALS_PER_SEARCH) {
                self.want(env, peer);
            }
        }
    }

    /// Requests the missing relay reservations.
    pub(in crate::driver) fn reserve(&mut self, book: &Book, behind_nat: bool) {
        self.relays
            .reserve(&mut self.swarm, book, &self.connections, behind_nat);
        self.protect_relays(book);
    }

    /// Returns the relays that a reservation, a relayed connection or a pending dial uses.
    pub(in crate::driver) fn relays_in_use(&self, book: &Book) -> BTreeSet<Peer> {
        let links = self.connections.connected_peers().flat_map(|(_, all)| all);
        let carrying = links.filter_map(|link| book.find(&relay_of(&link.address)?.0));
        let reserved = self.relays.in_use();
        carrying
            .chain(reserved)
            .chain(self.dials.relays())
            .collect()
    }

    /// Exempts the relays in use from eviction at the connection limit.
    pub(in crate::driver) fn protect_relays(&mut self, book: &Book) {
        let relays = self.relays_in_use(book).into_iter();
        let ids = relays.filter_map(|peer| book.id_of(peer)).collect();
        self.swarm.behaviour_mut().streams.protect(ids);
    }

    /// Returns the handle of a peer that the user named. If it is connected only through a relay,
    /// its new direct addresses are dialled: a ticket includes private addresses, which the DHT
    /// lacks and which work behind the same NAT.
    pub(in crate::driver) fn add_peer(&mut self, env: &mut Env, info: &PeerInfo) -> Option<Peer> {
        let known = env.book.find(&info.id).map(|it| env.book.addresses_of(it));
        let peer = env.book.add_peer(info)?;
        let known = known.unwrap_or_default();
        let mut new = env.book.addresses_of(peer);
        new.retain(|address| !is_relayed(address) && !known.contains(address));
        if self.connections.is_relayed(peer) && !new.is_empty() {
            self.dials.reopen(peer);
            self.dials.dial(&mut self.swarm, &env.book, peer, new);
            self.finish_dial(env, peer);
        }
        Some(peer)
    }

    /// Learns our public IPv4 address from `peer`, if it was reached over IPv6. Call this after the
    /// peer's listen addresses have been added to the address book.
    pub(in crate::driver) fn check_over_ipv4(&mut self, env: &Env, peer: Peer, link: &Connection) {
        self.traversal
            .check_over_ipv4(env, &mut self.swarm, peer, link);
    }

    /// Advances NAT traversal after `peer` has identified itself on `link`. Call this before the
    /// addresses in `info` are added to the address book.
    pub(in crate::driver) fn traverse(
        &mut self,
        env: &mut Env,
        peer: Peer,
        link: &Connection,
        info: &identify::Info,
    ) {
        let Some(id) = env.book.id_of(peer) else {
            return;
        };
        self.connections.identified(peer, link.id);
        let mut links = self.connections.of(peer).iter();
        if links.any(|link| link.way != Way::Relayed && link.identified) {
            self.traversal.succeeded(id);
            let has_quic = |all: &[Multiaddr]| all.iter().any(is_quic);
            let tried = has_quic(&info.listen_addrs) && has_quic(&env.book.addresses_of(peer));
            self.traversal
                .seen_at(env, &mut self.swarm, link, &info.observed_addr, tried);
        } else if self.guard.admits(peer) {
            let opening = self.traversal.begin(env, &self.swarm, peer, link);
            self.attempt(opening.map(|opening| Attempt {
                peer,
                connection: link.id,
                opening,
            }));
            // Connection reversal: dial the peer back at its public TCP addresses.
            let open = self
                .traversal
                .dial_back_addresses(id, link, &info.listen_addrs);
            if !open.is_empty() {
                dial_from_new_port(&mut self.swarm, id, open);
            }
        }
    }
}
