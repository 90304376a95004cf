//! The address table of the chat driver: hosts on the LAN, and remote friends.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::sync::{Arc, PoisonError, RwLock};

use peerglass_chat::Hosts;
use peerglass_core::Peer;
use peerglass_mail::PublicKey;

use super::legacy::id_of;
use crate::handles::Handles;
use crate::transport::Address;
use crate::udp::Interface;

/// The UDP port that all LSNP programs share.
pub(crate) const PORT: u16 = 50_999;
/// This peer itself, which has no row in the table.
pub(crate) const ME: Peer = Peer(u32::MAX);

/// The length of the host part (after the `@`) of a remote friend's user id.
const HOST_LEN: usize = 12;

/// The address of a chat peer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChatAddress {
    /// On the LAN.
    Lan(SocketAddrV4),
    /// A contact of the `Net`.
    Remote(PublicKey),
    /// A remote friend who runs version 0.1.0, at a libp2p address.
    Legacy(Address),
}

impl ChatAddress {
    /// Returns the part of a user id after the `@`. For a remote friend it is derived from the key
    /// or peer ID, so all users see the same.
    pub(crate) fn host(&self) -> String {
        match self {
            ChatAddress::Lan(address) => address.ip().to_string(),
            ChatAddress::Remote(key) => key.short()[..HOST_LEN].to_owned(),
            ChatAddress::Legacy(address) => {
                let id = id_of(address);
                let end = id.get(id.len().saturating_sub(HOST_LEN)..);
                end.unwrap_or(id).to_owned()
            }
        }
    }
}

impl fmt::Display for ChatAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChatAddress::Lan(address) => address.fmt(f),
            ChatAddress::Remote(key) => write!(f, "#{}", key.short()),
            ChatAddress::Legacy(address) => address.fmt(f),
        }
    }
}

/// The address table. The protocol queries it too, so it is shared; each lock is held for one
/// operation only.
#[derive(Clone, Debug)]
pub(crate) struct Addresses(Arc<RwLock<Table>>);

#[derive(Debug)]
struct Table {
    /// The port that this peer sends from.
    own_port: u16,
    interfaces: Vec<Interface>,
    /// This peer's host for contacts of the `Net`.
    remote_host: String,
    /// This peer's host for friends who run version 0.1.0.
    legacy_host: String,
    handles: Handles<ChatAddress>,
}

impl Table {
    fn ip(&self, peer: Peer) -> Option<Ipv4Addr> {
        match self.handles.address(peer)? {
            ChatAddress::Lan(address) => Some(*address.ip()),
            ChatAddress::Remote(_) | ChatAddress::Legacy(_) => None,
        }
    }

    fn is_own(&self, ip: Ipv4Addr) -> bool {
        ip.is_loopback() || self.interfaces.iter().any(|interface| interface.ip == ip)
    }

    /// Returns this machine's address as seen from `ip`.
    fn source_address(&self, ip: Ipv4Addr) -> Ipv4Addr {
        let is_in_subnet = |interface: &&Interface| interface.is_in_subnet(ip);
        let interface = self.interfaces.iter().find(is_in_subnet);
        let interface = interface.or(self.interfaces.first());
        interface.map_or(Ipv4Addr::LOCALHOST, |interface| interface.ip)
    }
}

impl Addresses {
    /// Creates an empty table for a peer that sends from port `own_port`.
    pub(crate) fn new(own_port: u16) -> Self {
        let table = Table {
            own_port,
            interfaces: Vec::new(),
            remote_host: String::new(),
            legacy_host: String::new(),
            handles: Handles::starting_at(Peer(0)),
        };
        Self(Arc::new(RwLock::new(table)))
    }

    fn read<T>(&self, query: impl FnOnce(&Table) -> T) -> T {
        query(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn write<T>(&self, change: impl FnOnce(&mut Table) -> T) -> T {
        change(&mut self.0.write().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the handle of an address. `None`: the table is full.
    pub(crate) fn handle_of(&self, address: ChatAddress) -> Option<Peer> {
        self.write(|table| table.handles.handle(address))
    }

    /// Returns the address behind a handle.
    pub(crate) fn address_of(&self, peer: Peer) -> Option<ChatAddress> {
        self.read(|table| table.handles.address(peer).cloned())
    }

    /// Notes the key and the libp2p peer ID by which remote friends know this peer.
    pub(crate) fn set_ids(&self, key: PublicKey, id: &str) {
        self.write(|table| {
            table.remote_host = ChatAddress::Remote(key).host();
            table.legacy_host = ChatAddress::Legacy(id.into()).host();
        });
    }

    /// Sets this machine's interfaces, and returns the handles of their broadcast addresses.
    pub(crate) fn set_interfaces(&self, interfaces: Vec<Interface>) -> Vec<Peer> {
        self.write(|table| {
            let broadcasts = interfaces.iter().map(|interface| interface.broadcast);
            let broadcasts: BTreeSet<Ipv4Addr> = broadcasts.collect();
            table.interfaces = interfaces;
            let to = broadcasts.into_iter().map(|ip| SocketAddrV4::new(ip, PORT));
            to.filter_map(|address| table.handles.handle(ChatAddress::Lan(address)))
                .collect()
        })
    }

    /// See [`Handles::needs_sweep`].
    pub(crate) fn needs_sweep(&self) -> bool {
        self.read(|table| table.handles.needs_sweep())
    }

    /// See [`Handles::sweep`].
    pub(crate) fn sweep(&self, held: &BTreeSet<Peer>) {
        self.write(|table| table.handles.sweep(held));
    }
}

impl Hosts for Addresses {
    fn host(&self, peer: Peer) -> String {
        self.address_of(peer)
            .map(|it| it.host())
            .unwrap_or_default()
    }

    fn mine(&self, _me: Peer, peer: Peer) -> String {
        self.read(|table| match table.handles.address(peer) {
            Some(ChatAddress::Remote(_)) => table.remote_host.clone(),
            Some(ChatAddress::Legacy(_)) => table.legacy_host.clone(),
            Some(ChatAddress::Lan(address)) => table.source_address(*address.ip()).to_string(),
            None => table.source_address(Ipv4Addr::LOCALHOST).to_string(),
        })
    }

    /// Returns whether `peer` is at `host`. All addresses of this machine count as the same host.
    fn is_at(&self, peer: Peer, host: &str) -> bool {
        let Ok(IpAddr::V4(host)) = host.parse() else {
            return self
                .address_of(peer)
                .is_some_and(|address| address.host() == host);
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
                .handle(ChatAddress::Lan(SocketAddrV4::new(ip, port)))
        })
    }

    fn port(&self, peer: Peer) -> u16 {
        if peer == ME {
            return self.read(|table| table.own_port);
        }
        match self.address_of(peer) {
            Some(ChatAddress::Lan(address)) => address.port(),
            Some(ChatAddress::Remote(_) | ChatAddress::Legacy(_)) | None => 0,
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
        let interfaces = vec![interface([10, 0, 0, 2]), interface([192, 168, 1, 7])];
        let lans = addresses.set_interfaces(interfaces);
        let mine = |peer| addresses.mine(ME, peer);
        assert_eq!(
            lans.iter().copied().map(mine).collect::<Vec<_>>(),
            ["10.0.0.2", "192.168.1.7"]
        );
        let there = addresses
            .handle_of(ChatAddress::Lan("192.168.1.9:4000".parse().unwrap()))
            .unwrap();
        assert_eq!(mine(there), "192.168.1.7");
        assert!(addresses.is_at(there, "192.168.1.9") && !addresses.is_at(there, "192.168.1.7"));
        let here = addresses
            .handle_of(ChatAddress::Lan("127.0.0.1:4000".parse().unwrap()))
            .unwrap();
        assert!(addresses.is_at(here, "10.0.0.2"));
        assert_eq!((addresses.port(ME), addresses.port(there)), (4000, 4000));
    }

    #[test]
    fn a_remote_friend_is_known_by_a_key_or_a_peer_id() {
        let addresses = Addresses::new(4000);
        let [me, friend] = [0, 1].map(|byte| PublicKey::from_bytes([byte; 32]));
        addresses.set_ids(me, "12D3KooWabcdefghijkl");
        let remote = addresses.handle_of(ChatAddress::Remote(friend)).unwrap();
        assert_eq!(addresses.mine(ME, remote), "66687aadf862");
        assert!(addresses.is_at(remote, &friend.short()[..HOST_LEN]));
        let full = "/ip4/10.0.0.9/tcp/1/p2p/12D3KooWmnopqrstuvwx";
        let legacy = addresses
            .handle_of(ChatAddress::Legacy(full.into()))
            .unwrap();
        assert_eq!(addresses.mine(ME, legacy), "abcdefghijkl");
        assert_eq!(addresses.host(legacy), "mnopqrstuvwx");
        assert!(addresses.is_at(legacy, "mnopqrstuvwx") && !addresses.is_at(legacy, "10.0.0.9"));
        assert_eq!(
            (addresses.port(legacy), addresses.with_port(legacy, 1)),
            (0, None)
        );
    }
}
