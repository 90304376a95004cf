//! The address book: the information behind a [`Peer`] handle.
//!
//! Protocols refer to peers by four-byte handles. The book has a row for each: the libp2p id, the
//! position in the key space, the IP prefix group of its addresses, and the addresses themselves.
//! Wire codecs intern incoming ids and addresses, so no protocol handles an address.
//!
//! # Bounds
//!
//! The book is bounded, yet any peer can report other peers. Rows are therefore garbage-collected
//! by mark and sweep: the driver marks the handles that protocols and connections still hold, and
//! all other rows are removed. Handles are sequential and never reused, so a stale handle refers to
//! no peer rather than to the wrong one.
//!
//! A peer's addresses are bounded too. First-hand addresses (from identify, or a successful
//! connection) are never evicted by third-party reports; otherwise an attacker could make a peer
//! unreachable by advertising eight wrong addresses for it.
//!
//! # Accepted addresses
//!
//! The book accepts addresses in the [`Scope`] of the network. On a LAN it also accepts global
//! addresses close to this node's own, because many networks give every machine one, and nearly all
//! do with IPv6. It also accepts addresses given by the local user, found by mDNS or confirmed by a
//! connection, but does not advertise these unless they are in scope.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::net::IpAddr;

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use peerglass_core::wire::Directory;
use peerglass_core::{Group, Key, Known, Peer};

use crate::reach::worth_telling;
use crate::scope::{Scope, ip_of, is_global};
use crate::status::PeerInfo;
use crate::ticket::MAX_ADDRESSES;
use crate::way::{is_relayed, relay_of};

/// This node's own handle, unless the book starts with a fixed list of peers ([`Book::of_group`]).
pub const ME: Peer = Peer(0);

/// Number of consecutive failed dials after which an address counts as outdated.
const MAX_FAILURES: u32 = 3;

/// The size limits of the address book.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Maximum number of peers, including this node.
    pub peers: usize,
    /// Maximum number of addresses per peer.
    pub addresses: usize,
    /// Maximum length of an address, in bytes.
    pub address_bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            peers: 16_384,
            addresses: 8,
            address_bytes: 256,
        }
    }
}

/// The origin of an address. Greater values are more trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A third party's report.
    Hearsay,
    /// The peer itself, in identify.
    Itself,
    /// The peer itself, by mDNS: it is on the same network.
    Multicast,
    /// The local user.
    User,
    /// A successful connection.
    Connection,
}

#[derive(Debug)]
struct Address {
    address: Multiaddr,
    source: Source,
    failures: u32,
}

#[derive(Debug)]
struct Row {
    id: PeerId,
    bytes: Box<[u8]>,
    key: Key,
    group: Group,
    addresses: Vec<Address>,
}

/// The address book: everything known about peers, by handle.
#[derive(Debug)]
#[doc(alias = "AddressBook")]
pub struct Book {
    bounds: Bounds,
    scope: Scope,
    /// The external addresses that the user configured.
    announced: Vec<Multiaddr>,
    /// The addresses included in our tickets.
    invitation: Vec<Multiaddr>,
    /// This machine's IP addresses, without loopback.
    ips: Vec<IpAddr>,
    /// This machine's IP addresses that belong to container bridges.
    internal: Vec<IpAddr>,
    me: Peer,
    /// Peers whose handles the application holds.
    pinned: BTreeSet<Peer>,
    /// The peers most recently passed to `add_peer`, newest first. Sweeps keep them.
    recently_added: VecDeque<Peer>,
    rows: HashMap<Peer, Row>,
    handles: HashMap<PeerId, Peer>,
    /// The number of the next handle, unless that one is in use.
    next: u32,
    /// The number of rows at which a sweep is due.
    sweep_at: usize,
}

impl Book {
    /// Creates a book that contains only this node, as [`ME`].
    #[must_use]
    pub fn new(me: PeerId, scope: Scope, bounds: Bounds) -> Self {
        let mut book = Self {
            bounds,
            scope,
            announced: Vec::new(),
            invitation: Vec::new(),
            ips: Vec::new(),
            internal: Vec::new(),
            me: ME,
            pinned: BTreeSet::new(),
            recently_added: VecDeque::new(),
            rows: HashMap::new(),
            handles: HashMap::new(),
            next: 0,
            sweep_at: bounds.peers / 2,
        };
        book.insert(me);
        book
    }

    /// Creates a book that contains the fixed peer list `group` (`Options::group`), with handles
    /// assigned in order. All books with the same group agree on these handles.
    #[must_use]
    pub fn of_group(me: PeerId, group: &[PeerInfo], scope: Scope, bounds: Bounds) -> Self {
        let mut book = Self::new(me, scope, bounds);
        if !group.is_empty() {
            book.rows.clear();
            book.handles.clear();
            book.next = 0;
            for peer in group {
                book.meet(peer);
            }
            book.me = book.find(&me).unwrap_or_else(|| book.insert(me));
        }
        book
    }

    /// Returns this node's own handle.
    #[must_use]
    pub fn me(&self) -> Peer {
        self.me
    }

    /// Returns the handle of a peer that the user specified, or `None` if the book is full. The
    /// handle stays valid as long as the node runs.
    pub fn meet(&mut self, info: &PeerInfo) -> Option<Peer> {
        let peer = self.add_peer(info)?;
        self.pinned.insert(peer);
        Some(peer)
    }

    /// Like [`Book::meet`], but sweeps keep only the latest such peers, up to a sixteenth of the
    /// book. That leaves time to pass the handle to a protocol, which then holds it.
    pub(crate) fn add_peer(&mut self, info: &PeerInfo) -> Option<Peer> {
        let peer = self.peer(info.id)?;
        for address in &info.addresses {
            self.learn(peer, address, Source::User);
        }
        self.recently_added.truncate(self.bounds.peers / 16);
        self.recently_added.push_front(peer);
        Some(peer)
    }

    /// Returns the handle of `id`, adding a row if necessary. Returns `None` if the book is full.
    pub fn peer(&mut self, id: PeerId) -> Option<Peer> {
        if let Some(peer) = self.handles.get(&id) {
            return Some(*peer);
        }
        (self.rows.len() < self.bounds.peers).then(|| self.insert(id))
    }

    fn insert(&mut self, id: PeerId) -> Peer {
        // The counter wraps after four billion peers, skipping the handles still in use.
        while self.rows.contains_key(&Peer(self.next)) {
            self.next = self.next.wrapping_add(1);
        }
        let peer = Peer(self.next);
        self.next = self.next.wrapping_add(1);
        let bytes = id.to_bytes().into_boxed_slice();
        let key = Key::of(&bytes);
        self.rows.insert(
            peer,
            Row {
                id,
                bytes,
                key,
                group: Group::NONE,
                addresses: Vec::new(),
            },
        );
        self.handles.insert(id, peer);
        peer
    }

    /// Returns the handle of `id`, if it has one.
    #[must_use]
    pub fn find(&self, id: &PeerId) -> Option<Peer> {
        self.handles.get(id).copied()
    }

    /// Returns the libp2p peer ID for a handle.
    #[must_use]
    pub fn id_of(&self, peer: Peer) -> Option<PeerId> {
        self.rows.get(&peer).map(|row| row.id)
    }

    /// Returns the peer ID and addresses for a handle.
    #[must_use]
    pub fn info(&self, peer: Peer) -> Option<PeerInfo> {
        Some(PeerInfo {
            id: self.id_of(peer)?,
            addresses: self.addresses_of(peer),
        })
    }

    /// Returns the number of peers, including this node.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns whether the book is empty. It always contains this node.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Records an address of `peer`. Returns whether it was added as a new address.
    pub fn learn(&mut self, peer: Peer, address: &Multiaddr, source: Source) -> bool {
        let max_addresses = self.bounds.addresses;
        let Some(row) = self.rows.get(&peer) else {
            return false;
        };
        let fits = |bare: &Multiaddr| {
            let known = source >= Source::Multicast && Scope::Any.admits(bare);
            bare.len() <= self.bounds.address_bytes && (known || self.admits(bare))
        };
        let Some(address) = bare(address, &row.id).filter(fits) else {
            return false;
        };
        let Some(row) = self.rows.get_mut(&peer) else {
            return false;
        };
        if row.group == Group::NONE || source == Source::Connection {
            row.group = ip_of(&address).map_or(Group::NONE, group);
        }
        if let Some(known) = row
            .addresses
            .iter_mut()
            .find(|known| known.address == address)
        {
            known.source = known.source.max(source);
            return false;
        }
        if row.addresses.len() >= max_addresses && !row.evict_worst(source) {
            return false;
        }
        row.addresses.push(Address {
            address,
            source,
            failures: 0,
        });
        row.sort();
        true
    }

    /// Sets the IP prefix group of `peer` from the source address of its inbound connection. That
    /// is not a listen address, so it is not stored.
    pub fn seen_from(&mut self, peer: Peer, address: &Multiaddr) {
        if let (Some(row), Some(ip)) = (self.rows.get_mut(&peer), ip_of(address)) {
            row.group = group(ip);
        }
    }

    /// Records the outcome of dialling `peer` at `address`.
    pub fn tried(&mut self, peer: Peer, address: &Multiaddr, worked: bool) {
        let Some(row) = self.rows.get_mut(&peer) else {
            return;
        };
        let Some(address) = bare(address, &row.id) else {
            return;
        };
        if let Some(known) = row
            .addresses
            .iter_mut()
            .find(|known| known.address == address)
        {
            known.failures = if worked {
                0
            } else {
                known.failures.saturating_add(1)
            };
            if worked {
                known.source = known.source.max(Source::Connection);
            }
        }
        // Drop third-party addresses that keep failing.
        row.addresses
            .retain(|known| known.failures < MAX_FAILURES || known.source > Source::Hearsay);
        row.sort();
    }

    /// Returns the addresses of `peer`, best first.
    #[must_use]
    pub fn addresses_of(&self, peer: Peer) -> Vec<Multiaddr> {
        self.rows
            .get(&peer)
            .map(|row| {
                row.addresses
                    .iter()
                    .map(|known| known.address.clone())
                    .collect()
            })
            .unwrap_or_default()
    }

    /// Returns the relays through which `peer` may be reached, adding rows for unknown ones.
    pub fn relays_of(&mut self, peer: Peer) -> Vec<Peer> {
        let Some(row) = self.rows.get(&peer) else {
            return Vec::new();
        };
        let known = row.addresses.iter();
        let known = known.filter_map(|known| Some((relay_of(&known.address)?, known.source)));
        let mut relays = Vec::new();
        for ((id, address), source) in known.collect::<Vec<_>>() {
            let Some(relay) = self.peer(id) else {
                continue;
            };
            if [peer, self.me].contains(&relay) {
                continue;
            }
            // The relay's address has the same source as the relayed one, but counts as untested.
            self.learn(relay, &address, source.min(Source::User));
            if !relays.contains(&relay) {
                relays.push(relay);
            }
        }
        relays
    }

    /// Returns whether `address` may be advertised and accepted on this network.
    fn admits(&self, address: &Multiaddr) -> bool {
        self.scope.admits(address)
            || (self.scope == Scope::Local
                && Scope::Any.admits(address)
                && self.is_in_own_subnet(address))
    }

    /// Returns whether `address` is in the same /24 or /64 as one of our own addresses.
    fn is_in_own_subnet(&self, address: &Multiaddr) -> bool {
        ip_of(address).is_some_and(|ip| {
            self.ips.iter().any(|own| match (own, ip) {
                (IpAddr::V4(own), IpAddr::V4(ip)) => own.octets()[..3] == ip.octets()[..3],
                (IpAddr::V6(own), IpAddr::V6(ip)) => own.segments()[..4] == ip.segments()[..4],
                _ => false,
            })
        })
    }

    /// Sets the external addresses that the user configured. They are advertised first, from the
    /// next [`set_own`](Self::set_own) on.
    pub fn announce(&mut self, addresses: Vec<Multiaddr>) {
        self.announced = addresses;
    }

    pub(crate) fn announced(&self) -> &[Multiaddr] {
        &self.announced
    }

    /// Ranks these addresses of ours last, from the next [`set_own`](Self::set_own) on.
    pub(crate) fn set_internal(&mut self, ips: Vec<IpAddr>) {
        self.internal = ips;
    }

    /// Replaces our advertised addresses. Loopback addresses are useless to other machines, so they
    /// are included only if there are no others.
    pub fn set_own(&mut self, addresses: &[Multiaddr]) {
        let ips = addresses.iter().filter(|address| !is_loopback(address));
        self.ips = ips.filter_map(ip_of).collect();
        let mut ranked = worth_telling(&self.announced, addresses);
        ranked.sort_by_key(|address| {
            let is_internal = ip_of(address).is_some_and(|ip| self.internal.contains(&ip));
            is_internal && !self.announced.contains(address)
        });
        let advertised = ranked
            .iter()
            .filter(|address| {
                // We hold a reservation at that relay, so its address is advertised in any scope.
                let own = self.announced.contains(address) || is_relayed(address);
                own || self.admits(address)
            })
            .take(self.bounds.addresses)
            .map(|address| Address {
                address: address.clone(),
                source: Source::User,
                failures: 0,
            })
            .collect();
        if let Some(row) = self.rows.get_mut(&self.me) {
            row.addresses = advertised;
        }
        self.invitation = ranked;
        self.invitation.truncate(MAX_ADDRESSES);
    }

    /// Returns our addresses for tickets and invitations. They include addresses outside the
    /// network's scope, because the recipient may be on the same LAN.
    #[must_use]
    pub fn invitation(&self) -> &[Multiaddr] {
        &self.invitation
    }

    /// Returns whether a [`sweep`](Self::sweep) is due.
    #[must_use]
    pub fn wants_sweep(&self) -> bool {
        self.rows.len() >= self.sweep_at
    }

    /// Removes the peers that `mark` does not visit, except this node and those that the
    /// application holds handles to or added recently. Returns the number removed.
    pub fn sweep(&mut self, mark: impl FnOnce(&mut dyn FnMut(Peer))) -> usize {
        let mut held = std::collections::HashSet::from([self.me]);
        held.extend(self.pinned.iter().chain(&self.recently_added));
        mark(&mut |peer| {
            held.insert(peer);
        });
        let before = self.rows.len();
        self.rows.retain(|peer, _| held.contains(peer));
        self.handles.retain(|_, peer| held.contains(peer));
        // A sweep visits all rows, so the next one waits until many are new.
        self.sweep_at = (self.rows.len() + self.bounds.peers / 4)
            .max(self.bounds.peers / 2)
            .min(self.bounds.peers);
        before - self.rows.len()
    }
}

impl Row {
    /// Evicts the worst address if one from `source` is preferable. Returns whether it did.
    fn evict_worst(&mut self, source: Source) -> bool {
        let worst = self.addresses.last().is_some_and(|worst| {
            // Otherwise a peer that moves often would be known only at its old addresses.
            let is_outdated = source > Source::Hearsay && worst.failures >= MAX_FAILURES;
            is_outdated || worst.source < source || (worst.source == source && worst.failures > 0)
        });
        if worst {
            self.addresses.pop();
        }
        worst
    }

    fn sort(&mut self) {
        self.addresses
            .sort_by_key(|known| (known.failures, std::cmp::Reverse(known.source)));
    }
}

impl Known for Book {
    fn key(&self, peer: Peer) -> Key {
        self.rows
            .get(&peer)
            .map_or_else(Key::default, |row| row.key)
    }

    fn group(&self, peer: Peer) -> Group {
        self.rows.get(&peer).map_or(Group::NONE, |row| row.group)
    }
}

impl Directory for Book {
    fn intern(&mut self, id: &[u8], addresses: &[&[u8]]) -> Option<Peer> {
        let id = PeerId::from_bytes(id).ok()?;
        let peer = self.peer(id)?;
        if peer != self.me {
            let Bounds {
                addresses: max_addresses,
                address_bytes,
                ..
            } = self.bounds;
            for bytes in addresses
                .iter()
                .filter(|bytes| bytes.len() <= address_bytes)
                .take(2 * max_addresses)
            {
                if let Ok(address) = Multiaddr::try_from(bytes.to_vec()) {
                    self.learn(peer, &address, Source::Hearsay);
                }
            }
        }
        Some(peer)
    }

    fn id(&self, peer: Peer) -> &[u8] {
        self.rows.get(&peer).map_or(&[], |row| &row.bytes)
    }

    fn addresses(&self, peer: Peer) -> Vec<Vec<u8>> {
        self.addresses_of(peer)
            .iter()
            .filter(|address| peer == self.me || self.admits(address))
            .map(Multiaddr::to_vec)
            .collect()
    }
}

/// Returns `address` without its `/p2p` suffix, or `None` if the suffix names another peer.
fn bare(address: &Multiaddr, id: &PeerId) -> Option<Multiaddr> {
    let mut bare = address.clone();
    match bare.pop() {
        Some(Protocol::P2p(named)) => (named == *id).then_some(bare),
        _ => Some(address.clone()),
    }
}

/// Returns whether `address` is a loopback address.
#[must_use]
pub fn is_loopback(address: &Multiaddr) -> bool {
    ip_of(address).is_some_and(|ip| ip.is_loopback())
}

/// Returns the group of addresses that one operator may control: an IPv4 /16 or an IPv6 /32.
/// Non-global addresses are the user's own machines, which are never capped.
fn group(ip: IpAddr) -> Group {
    if !is_global(ip) {
        return Group::NONE;
    }
    match ip {
        IpAddr::V4(ip) => Group(1 << 32 | u64::from(u32::from(ip) >> 16)),
        IpAddr::V6(ip) => {
            Group(2 << 32 | u64::from(ip.segments()[0]) << 16 | u64::from(ip.segments()[1]))
        }
    }
}

#[cfg(test)]
mod tests;
