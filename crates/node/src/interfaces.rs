//! Lists this machine's addresses, and tells those of container and VM bridges from the others.
//!
//! Docker adds a bridge for each of its networks, and other machines cannot reach those addresses.
//! Tickets and address books hold only a few addresses, so bridges are ranked last. They are not
//! left out: a VM on a host-only network can reach nothing else.

use std::cmp::Reverse;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use if_addrs::IfAddr;

/// Name prefixes of the interfaces of Docker, Podman, libvirt, LXC, Incus, Kubernetes, VirtualBox,
/// VMware and Hyper-V.
const VIRTUAL: [&str; 13] = [
    "docker",
    "podman",
    "veth",
    "virbr",
    "lxcbr",
    "lxdbr",
    "incusbr",
    "cni",
    "flannel",
    "cali",
    "vboxnet",
    "vmnet",
    "vEthernet",
];

/// Returns the addresses on which to listen in order to be reached on every interface.
#[must_use]
pub fn everywhere() -> Vec<IpAddr> {
    // If the interfaces cannot be listed, a listener on the unspecified address cannot report its
    // concrete addresses, so listen on each IPv4 address instead.
    #[cfg(windows)]
    if if_addrs::get_if_addrs().is_err()
        && let Ok(table) = ipv4_table()
    {
        return table.into_iter().map(|(ip, _)| ip.into()).collect();
    }
    vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()]
}

/// Returns each IPv4 address of this machine with its network mask.
pub fn ipv4_networks() -> io::Result<Vec<(Ipv4Addr, Ipv4Addr)>> {
    let all = if_addrs::get_if_addrs();
    #[cfg(windows)]
    if all.is_err() {
        return ipv4_table();
    }
    let networks = all?.into_iter().filter_map(|one| match one.addr {
        IfAddr::V4(v4) => Some((v4.ip, v4.netmask)),
        IfAddr::V6(_) => None,
    });
    Ok(networks.collect())
}

/// Returns the one of this machine's `addresses` that a device on the LAN most likely reaches, and
/// so not that of a VPN or a container bridge. An address with a default gateway is preferred,
/// which can be determined only on Linux.
pub fn best_on_lan(addresses: impl Iterator<Item = IpAddr>) -> Option<IpAddr> {
    let unlikely = addresses_where(|name| is_virtual(name) || is_tunnel(name));
    addresses.min_by_key(|ip| {
        let has_gateway = matches!(ip, IpAddr::V4(ip) if gateway_of(*ip).is_some());
        let is_private = matches!(ip, IpAddr::V4(ip) if ip.is_private());
        let rank = [ip.is_loopback(), unlikely.contains(ip), ip.is_ipv6()];
        // Homes use 192.168.0.0/16, and VPNs the lower ranges.
        (rank, !has_gateway, !is_private, Reverse(*ip))
    })
}

/// Returns the default gateway on the network of `ours`, one of this machine's addresses.
///
/// Without Linux's routing table it is the network's first address, as on most home networks.
pub(crate) fn gateway_of(ours: Ipv4Addr) -> Option<Ipv4Addr> {
    let (_, mask) = ipv4_networks()
        .ok()?
        .into_iter()
        .find(|(ip, _)| *ip == ours)?;
    let candidates = match std::fs::read_to_string("/proc/net/route") {
        Ok(table) => table.lines().filter_map(default_gateway).collect(),
        Err(_) => vec![(ours & mask) | Ipv4Addr::from(1)],
    };
    candidates
        .into_iter()
        .find(|ip| *ip != ours && *ip & mask == ours & mask)
}

fn default_gateway(route: &str) -> Option<Ipv4Addr> {
    let [_, "00000000", gateway, ..] = Vec::from_iter(route.split_whitespace())[..] else {
        return None;
    };
    Some(u32::from_str_radix(gateway, 16).ok()?.to_ne_bytes().into())
}

/// Asks Windows for IPv4 alone. The full list fails as a whole if its IPv6 part does, as under
/// Wine 10.
#[cfg(windows)]
fn ipv4_table() -> io::Result<Vec<(Ipv4Addr, Ipv4Addr)>> {
    use windows_sys::Win32::NetworkManagement::IpHelper::{GetIpAddrTable, MIB_IPADDRROW_XP};
    /// A `MIB_IPADDRTABLE` with a fixed capacity: the number of rows, and the rows.
    #[repr(C)]
    struct Table(u32, [MIB_IPADDRROW_XP; 256]);
    let mut table = Table(0, [MIB_IPADDRROW_XP::default(); 256]);
    let mut size = size_of::<Table>() as u32;
    // SAFETY: the table has this size.
    let error = unsafe { GetIpAddrTable((&raw mut table).cast(), &mut size, 0) };
    if error != 0 {
        return Err(io::Error::from_raw_os_error(error.cast_signed()));
    }
    let ip = |bits: u32| Ipv4Addr::from(bits.to_ne_bytes());
    let rows = table.1.iter().take(table.0 as usize);
    let rows = rows.filter(|row| row.dwAddr != 0);
    Ok(rows.map(|row| (ip(row.dwAddr), ip(row.dwMask))).collect())
}

/// Returns the addresses of this machine that other machines are unlikely to reach.
pub(crate) fn internal_addresses() -> Vec<IpAddr> {
    addresses_where(is_virtual)
}

fn addresses_where(is_wanted: fn(&str) -> bool) -> Vec<IpAddr> {
    // Without the list, addresses keep the order in which the system reported them.
    let all = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    all.filter(|interface| is_wanted(&interface.name))
        .map(|interface| interface.ip())
        .collect()
}

fn is_tunnel(name: &str) -> bool {
    let name = name.to_lowercase();
    let parts = ["tun", "tap", "wg", "wireguard", "vpn", "tailscale"];
    parts.iter().any(|part| name.contains(part))
}

fn is_virtual(name: &str) -> bool {
    // Docker names a bridge after its network's id. OpenWrt's `br-lan` is a real network.
    let is_id = |id: &str| id.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.strip_prefix("br-").is_some_and(is_id)
        || VIRTUAL.iter().any(|prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bridges_to_real_networks_are_not_taken_for_container_bridges() {
        for name in ["docker0", "br-3f9a01c2d4e5", "virbr0", "vEthernet (WSL)"] {
            assert!(is_virtual(name), "{name}");
        }
        for name in ["eth0", "wlp3s0", "en0", "br0", "br-lan", "wg0", "tun0"] {
            assert!(!is_virtual(name), "{name}");
        }
    }
}
