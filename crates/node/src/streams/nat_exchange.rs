//! Tells a peer on a relayed connection about the local NAT.
//!
//! Each side opens a stream, on which the other writes eight bytes:
//!
//! ```text
//!   NAT type (1) │ IPv6 works (1) │ public IPv4 address (4) │ port (2, big-endian; 0: unknown)
//! ```
//!
//! DCUtR discloses the same address to the same peers.

use std::net::SocketAddrV4;
use std::time::Duration;

use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::StreamProtocol;
use tokio::time::timeout;

use crate::nat::{NatStatus, NatType};
use crate::scope::is_global;
use crate::swarm::Substream;

pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/peerglass/nat/1.0.0");
const TIMEOUT: Duration = Duration::from_secs(10);

/// The types, by their number on the wire.
const TYPES: [NatType; 7] = [
    NatType::Unknown,
    NatType::Public,
    NatType::PortPreserving,
    NatType::StablePort,
    NatType::ChangedPort,
    NatType::RandomPort,
    NatType::UdpBlocked,
];

pub(crate) async fn write(mut stream: Substream, ours: NatStatus) {
    let written = async {
        stream.write_all(&encode(ours)).await?;
        stream.close().await
    };
    // Without an answer, the peer takes the type as unknown.
    let _ = timeout(TIMEOUT, written).await;
}

pub(crate) async fn read(mut stream: Substream) -> NatStatus {
    let mut bytes = [0; 8];
    let read = stream.read_exact(&mut bytes).await;
    read.map(|()| decode(bytes)).unwrap_or_default()
}

fn encode(status: NatStatus) -> [u8; 8] {
    let nat = TYPES.iter().position(|it| *it == status.nat).unwrap_or(0);
    let parts = |at: SocketAddrV4| (at.ip().octets(), at.port().to_be_bytes());
    let ([a, b, c, d], [high, low]) = status.public_address.map(parts).unwrap_or_default();
    [nat as u8, status.ipv6.into(), a, b, c, d, high, low]
}

fn decode([nat, ipv6, a, b, c, d, high, low]: [u8; 8]) -> NatStatus {
    let at = SocketAddrV4::new([a, b, c, d].into(), u16::from_be_bytes([high, low]));
    // Hole punching probes are sent to this address, and a peer must not direct them into the local
    // network.
    let is_valid = is_global((*at.ip()).into()) && at.port() != 0;
    NatStatus {
        nat: TYPES.get(usize::from(nat)).copied().unwrap_or_default(),
        public_address: is_valid.then_some(at),
        ipv6: ipv6 == 1,
        udp: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_fixed_and_a_later_type_is_unknown() {
        let bytes = [5, 1, 192, 88, 99, 1, 1, 2];
        let status = decode(bytes);
        assert_eq!((status.nat, status.ipv6), (NatType::RandomPort, true));
        assert_eq!(status.public_address, "192.88.99.1:258".parse().ok());
        assert_eq!(encode(status), bytes);
        assert_eq!(decode([255; 8]), NatStatus::default());
    }

    #[test]
    fn only_a_public_unicast_address_is_accepted() {
        for [a, b] in [[0, 0], [10, 0], [100, 64], [127, 0], [169, 254], [224, 0]] {
            assert_eq!(decode([5, 0, a, b, 0, 1, 1, 2]).public_address, None);
        }
    }
}
