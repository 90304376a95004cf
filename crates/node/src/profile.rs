//! Network profiles: which DHT to join, how to bootstrap, and which addresses to accept.
//!
//! Two DHTs with the same protocol id merge permanently on the first contact between their members,
//! so each profile has its own id and only `ipfs` uses that of Amino, the public IPFS DHT. There a
//! node is a client by default, because a server must be publicly reachable (libp2p kad-dht
//! specification, "client and server mode"). A *one-way* key is a hash of the multihash, so it does
//! not disclose the CID.
//!
//! | | `lan` | `private` | `ipfs` |
//! |---|---|---|---|
//! | Kademlia id | `/peerglass/lan/kad/1.0.0` | `/peerglass/kad/1.0.0` | `/ipfs/kad/1.0.0` |
//! | first peers | mDNS | `--bootstrap` | Amino's list |
//! | addresses | private, link-local, loopback | all that can be dialled | public, DNS |
//! | mode at first | server | server | client |
//! | key of provider records | one-way | one-way | the multihash |

use std::fmt;
use std::str::FromStr;

use libp2p::{Multiaddr, StreamProtocol};
use peerglass_kad as kad;
use peerglass_stack::Privacy;
use thiserror::Error;

use crate::scope::Scope;

/// The protocol id of block exchange, the same on all networks so that others' software can fetch
/// from us.
pub const BITSWAP: StreamProtocol = StreamProtocol::new("/ipfs/bitswap/1.2.0");

/// The entry peers of the public IPFS network. docs/reference/anywhere.md has their sources.
pub(crate) const AMINO: [&str; 11] = [
    "/dnsaddr/bootstrap.libp2p.io/p2p/QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN",
    "/dnsaddr/bootstrap.ipni.io/p2p/QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN",
    "/dnsaddr/bootstrap.libp2p.io/p2p/QmQCU2EcMqAqQPR2i9bChDtGNJchTbq5TbXJJ16u19uLTa",
    "/dnsaddr/bootstrap.ipni.io/p2p/QmQCU2EcMqAqQPR2i9bChDtGNJchTbq5TbXJJ16u19uLTa",
    "/dnsaddr/bootstrap.libp2p.io/p2p/QmbLHAnMoJPWSCR5Zhtx6BHJX9KiKNN6tpvbUcqanj75Nb",
    "/dnsaddr/bootstrap.ipni.io/p2p/QmbLHAnMoJPWSCR5Zhtx6BHJX9KiKNN6tpvbUcqanj75Nb",
    "/dnsaddr/bootstrap.libp2p.io/p2p/QmcZf59bWwK5XFi76CZX8cbJ4BhTzzA3gU1ZjYZcYW3dwt",
    "/dnsaddr/bootstrap.ipni.io/p2p/QmcZf59bWwK5XFi76CZX8cbJ4BhTzzA3gU1ZjYZcYW3dwt",
    "/dnsaddr/va1.bootstrap.libp2p.io/p2p/12D3KooWKnDdG3iXw9eTFijk3EWSunZcFi54Zka4wmtqtt6rPxc8",
    "/ip4/104.131.131.82/tcp/4001/p2p/QmaCpDMGvV2BGHeYERUEnRQAwe3N8SzbUtfsmvsqQLuvuJ",
    "/ip4/104.131.131.82/udp/4001/quic-v1/p2p/QmaCpDMGvV2BGHeYERUEnRQAwe3N8SzbUtfsmvsqQLuvuJ",
];

/// The environment variable that replaces [`AMINO`].
const BOOTSTRAP_VARIABLE: &str = "PEERGLASS_IPFS_BOOTSTRAP";

/// The network that a node joins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Network {
    /// The local network, on which peers are discovered by mDNS.
    Lan,
    /// A network of your own peers, joined through a known peer.
    #[default]
    Private,
    /// The public IPFS network.
    Ipfs,
}

/// The error for an unknown network name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("there is no network called `{0}`: choose lan, private or ipfs")]
pub struct UnknownNetwork(pub String);

impl Network {
    /// Returns the network's Kademlia protocol ID.
    #[must_use]
    pub const fn kad_protocol(self) -> StreamProtocol {
        match self {
            Network::Lan => StreamProtocol::new("/peerglass/lan/kad/1.0.0"),
            Network::Private => StreamProtocol::new("/peerglass/kad/1.0.0"),
            Network::Ipfs => StreamProtocol::new("/ipfs/kad/1.0.0"),
        }
    }

    /// Returns the protocol version that identify reports on this network.
    #[must_use]
    pub const fn identify_version(self) -> &'static str {
        match self {
            Network::Lan => "/peerglass/lan/1",
            Network::Private => "/peerglass/private/1",
            Network::Ipfs => "ipfs/0.1.0",
        }
    }

    /// Returns whether mDNS discovery is enabled by default.
    #[must_use]
    pub const fn mdns(self) -> bool {
        matches!(self, Network::Lan)
    }

    /// Returns the scope of the addresses that are valid on this network.
    #[must_use]
    pub const fn scope(self) -> Scope {
        match self {
            Network::Lan => Scope::Local,
            Network::Private => Scope::Any,
            Network::Ipfs => Scope::Public,
        }
    }

    /// Returns Kademlia's initial mode.
    #[must_use]
    pub const fn mode(self) -> kad::Mode {
        match self {
            Network::Lan | Network::Private => kad::Mode::Server,
            Network::Ipfs => kad::Mode::Client,
        }
    }

    /// Returns what provider records disclose. Other IPFS programs find only those that name the
    /// multihash.
    pub(crate) const fn privacy(self) -> Privacy {
        match self {
            Network::Lan | Network::Private => Privacy::ONE_WAY_KEYS,
            Network::Ipfs => Privacy::PUBLIC,
        }
    }

    /// Returns the default bootstrap peers.
    ///
    /// If `PEERGLASS_IPFS_BOOTSTRAP` is set, the valid multiaddrs in it, separated by spaces or
    /// commas, replace those of the public network.
    #[must_use]
    pub fn bootstrap(self) -> Vec<Multiaddr> {
        match self {
            Network::Lan | Network::Private => Vec::new(),
            Network::Ipfs => {
                let list =
                    std::env::var_os(BOOTSTRAP_VARIABLE).unwrap_or_else(|| AMINO.join(" ").into());
                let list = list.to_string_lossy();
                list.split([' ', ','])
                    .filter(|address| !address.is_empty())
                    .filter_map(|address| address.parse().ok())
                    .collect()
            }
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Network::Lan => "lan",
            Network::Private => "private",
            Network::Ipfs => "ipfs",
        })
    }
}

impl FromStr for Network {
    type Err = UnknownNetwork;

    fn from_str(name: &str) -> Result<Self, UnknownNetwork> {
        match name {
            "lan" => Ok(Network::Lan),
            "private" => Ok(Network::Private),
            "ipfs" => Ok(Network::Ipfs),
            _ => Err(UnknownNetwork(name.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_names_round_trip() {
        for network in [Network::Lan, Network::Private, Network::Ipfs] {
            assert_eq!(network.to_string().parse(), Ok(network));
        }
        assert!(
            "amino"
                .parse::<Network>()
                .unwrap_err()
                .to_string()
                .contains("lan, private or ipfs")
        );
    }

    #[test]
    fn only_ipfs_has_peers_to_start_from_and_all_of_them_parse() {
        assert_eq!(Network::Ipfs.bootstrap().len(), AMINO.len());
        assert!(Network::Private.bootstrap().is_empty());
    }
}
