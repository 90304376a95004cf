//! The address table of the chat driver: hosts on the LAN, and remote friends.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, PoisonError, RwLock};

use peerglass_chat::Hosts;
use peerglass_core::Peer;

use super::far::id_of;
use crate::carrier::Address;
use crate::handles::Handles;
use crate::udp::Interface;

/// The port that all programs of this kind share.
pub(crate) const PORT: u16 = 50_999;
/// This peer itself, which has no row in the table.
pub(crate) const ME: Peer = Peer(u32::MAX);

/// So many last letters of a far peer's id stand for its machine in user ids.
const HOST: usize = 12;

/// Where somebody is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    /// On the LAN.
    Near(SocketAddrV4),
    /// Elsewhere, at a carrier.
    Far(Address),
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Near(address) => address.fmt(f),
            Place::Far(address) => address.fmt(f),
        }
    }
}

/// What stands for a far peer's machine in user ids: the same for all who know it.
fn host_of(id: &str) -> &str {
    id.get(id.len().saturating_sub(HOST)..).unwrap_or(id)
}

/// The table. The protocol asks it too, so it is shared, and never locked for longer than a look.
#[derive(Clone, Debug)]
pub(crate) struct Addresses(Arc<RwLock<Table>>);

#[derive(Debug)]
struct Table {
    /// The port that this peer sends from.
    own: u16,
    interfaces: Vec<Interface>,
    /// This peer's id for those who are far away.
    id: String,
    handles: Handles<Place>,
}

impl Table {
    fn ip(&self, peer: Peer) -> Option<Ipv4Addr> {
        match self.handles.address(peer)? {
            Place::Near(address) => Some(*address.ip()),
            Place::Far(_) => None,
        }
    }

    /// The id of a peer that is far away.
    fn far(&self, peer: Peer) -> Option<&str> {
        match self.handles.address(peer)? {
            Place::Near(_) => None,
            Place::Far(address) => Some(id_of(address)),
        }
    }

    fn is_own(&self, ip: Ipv4Addr) -> bool {
        ip.is_loopback() || self.interfaces.iter().any(|one| one.ip == ip)
    }

    /// This machine's address as `ip` sees it.
    fn facing(&self, ip: Ipv4Addr) -> Ipv4Addr {
        let holds = |one: &&Interface| one.holds(ip);
        let one = self.interfaces.iter().find(holds);
        let one = one.or(self.interfaces.first());
        one.map_or(Ipv4Addr::LOCALHOST, |one| one.ip)
    }
}

impl Addresses {
    /// An empty table of a peer that sends from this port.
    pub(crate) fn new(own: u16) -> Self {
        let table = Table {
            own,
            interfaces: Vec::new(),
            id: String::new(),
            handles: Handles::starting_at(Peer(0)),
        };
        Self(Arc::new(RwLock::new(table)))
    }

    fn read<T>(&self, look: impl FnOnce(&Table) -> T) -> T {
        look(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn write<T>(&self, change: impl FnOnce(&mut Table) -> T) -> T {
        change(&mut self.0.write().unwrap_or_else(PoisonError::into_inner))
    }

    /// The handle of an address. `None`: it is no IPv4 address, or there are too many.
    pub(crate) fn handle(&self, address: SocketAddr) -> Option<Peer> {
        match address {
            SocketAddr::V4(address) => {
                self.write(|table| table.handles.handle(Place::Near(address)))
            }
            SocketAddr::V6(_) => None,
        }
    }

    /// The handle of somebody who is far away. `None`: there are too many.
    pub(crate) fn far(&self, address: &Address) -> Option<Peer> {
        self.write(|table| table.handles.handle(Place::Far(Arc::clone(address))))
    }

    /// Where somebody is.
    pub(crate) fn place(&self, peer: Peer) -> Option<Place> {
        self.read(|table| table.handles.address(peer).cloned())
    }

    /// Notes under which id those who are far away know this peer.
    pub(crate) fn set_id(&self, id: &str) {
        self.write(|table| id.clone_into(&mut table.id));
    }

    /// Notes this machine's addresses, and gives the handles of their broadcast addresses.
    pub(crate) fn set_interfaces(&self, interfaces: Vec<Interface>) -> Vec<Peer> {
        self.write(|table| {
            let broadcasts = interfaces.iter().map(|one| one.broadcast);
            let broadcasts: BTreeSet<Ipv4Addr> = broadcasts.collect();
            table.interfaces = interfaces;
            let to = broadcasts.into_iter().map(|ip| SocketAddrV4::new(ip, PORT));
            to.filter_map(|address| table.handles.handle(Place::Near(address)))
                .collect()
        })
    }

    /// See [`Handles::is_crowded`].
    pub(crate) fn is_crowded(&self) -> bool {
        self.read(|table| table.handles.is_crowded())
    }

    /// See [`Handles::sweep`].
    pub(crate) fn sweep(&self, held: &BTreeSet<Peer>) {
        self.write(|table| table.handles.sweep(held));
    }
}

impl Hosts for Addresses {
    fn host(&self, peer: Peer) -> String {
        self.read(|table| match (table.ip(peer), table.far(peer)) {
            (Some(ip), _) => ip.to_string(),
            (None, Some(id)) => host_of(id).to_owned(),
            (None, None) => String::new(),
        })
    }

    fn mine(&self, _me: Peer, peer: Peer) -> String {
        self.read(|table| {
            if table.far(peer).is_some() {
                return host_of(&table.id).to_owned();
            }
            let ip = table.ip(peer).unwrap_or(Ipv4Addr::LOCALHOST);
            table.facing(ip).to_string()
        })
    }

    /// Two addresses of this machine are the same place.
    fn is_at(&self, peer: Peer, host: &str) -> bool {
        let Ok(IpAddr::V4(host)) = host.parse() else {
            return self.read(|table| table.far(peer).is_some_and(|id| host_of(id) == host));
        };
        self.read(|table| {
            let ip = table.ip(peer);
            ip.is_some_and(|ip| ip == host || table.is_own(ip) && table.is_own(host))
        })
    }

    fn with_port(&self, peer: Peer, port: u16) -> Option<Peer> {
        self.write(|table| {
            let ip = table.ip(peer)?;
            table
                .handles
                .handle(Place::Near(SocketAddrV4::new(ip, port)))
        })
    }

    fn port(&self, peer: Peer) -> u16 {
        if peer == ME {
            return self.read(|table| table.own);
        }
        match self.place(peer) {
            Some(Place::Near(address)) => address.port(),
            Some(Place::Far(_)) | None => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interface(ip: [u8; 4]) -> Interface {
        Interface::new(ip.into(), [255, 255, 255, 0].into()).unwrap()
    }

    #[test]
    fn each_network_sees_this_machine_at_its_own_address() {
        let addresses = Addresses::new(4000);
        let own = vec![interface([10, 0, 0, 2]), interface([192, 168, 1, 7])];
        let lans = addresses.set_interfaces(own);
        let mine = |peer| addresses.mine(ME, peer);
        assert_eq!(
            lans.iter().copied().map(mine).collect::<Vec<_>>(),
            ["10.0.0.2", "192.168.1.7"]
        );
        let there = addresses
            .handle("192.168.1.9:4000".parse().unwrap())
            .unwrap();
        assert_eq!(mine(there), "192.168.1.7");
        assert!(addresses.is_at(there, "192.168.1.9") && !addresses.is_at(there, "192.168.1.7"));
        let here = addresses.handle("127.0.0.1:4000".parse().unwrap()).unwrap();
        assert!(addresses.is_at(here, "10.0.0.2"));
        assert_eq!((addresses.port(ME), addresses.port(there)), (4000, 4000));
    }

    #[test]
    fn who_is_far_away_is_known_by_the_end_of_an_id() {
        let addresses = Addresses::new(4000);
        addresses.set_id("12D3KooWabcdefghijkl");
        let full = "/ip4/10.0.0.9/tcp/1/p2p/12D3KooWmnopqrstuvwx";
        let far = addresses.far(&full.into()).unwrap();
        assert_eq!(addresses.mine(ME, far), "abcdefghijkl");
        assert_eq!(addresses.host(far), "mnopqrstuvwx");
        assert!(addresses.is_at(far, "mnopqrstuvwx") && !addresses.is_at(far, "10.0.0.9"));
        assert_eq!(
            (addresses.port(far), addresses.with_port(far, 1)),
            (0, None)
        );
    }
}
