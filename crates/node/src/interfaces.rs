//! Tells the addresses of real network interfaces from those of container and VM bridges.
//!
//! Docker adds a bridge for each of its networks, and other machines cannot reach those addresses.
//! Tickets and address books have room for few addresses, so bridges come last. They are not left
//! out: a VM on a host-only network can reach nothing else.

use std::net::IpAddr;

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

/// Returns the addresses of this machine that other machines are unlikely to reach.
pub(crate) fn internal_addresses() -> Vec<IpAddr> {
    // Without the list, addresses keep the order in which the system reported them.
    let all = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    all.filter(|interface| is_virtual(&interface.name))
        .map(|interface| interface.ip())
        .collect()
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
