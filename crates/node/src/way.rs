//! [`Way`]: the type of a connection between two peers, and relayed addresses.
//!
//! ```text
//!   direct    A ───────────────────────▶ B      B is reachable, or on the same network
//!   punched   A ───▶ NAT ◀┄┄┄▶ NAT ◀─── B       hole punching: both dial at once, so each NAT
//!                                               takes the inbound packets for a response
//!   relayed   A ──▶ relay ◀── B                 a peer that both can reach forwards the traffic
//! ```
//!
//! A relayed address consists of the relay's address, its peer id and `p2p-circuit`:
//! `/ip4/203.0.113.9/udp/4001/quic-v1/p2p/12D3…/p2p-circuit`. Relayed traffic is encrypted end to
//! end: the relay sees only its volume and timing.

use std::fmt;

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};

/// The type of a connection to a peer. Lower values are preferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(alias = "ConnectionType")]
pub enum Way {
    /// One peer dialled the other directly.
    Direct,
    /// A direct connection established by NAT hole punching.
    Punched,
    /// A connection through a relay.
    Relayed,
}

impl Way {
    /// Returns the name in lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Way::Direct => "direct",
            Way::Punched => "punched",
            Way::Relayed => "relayed",
        }
    }
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Returns whether `address` is a relayed address.
#[must_use]
pub fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

pub(crate) fn is_quic(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::QuicV1)
}

/// Returns the ID and address of the relay in `address`, or `None` unless it has exactly one.
#[must_use]
pub fn relay_of(address: &Multiaddr) -> Option<(PeerId, Multiaddr)> {
    let mut relay = address.clone();
    if relay.pop() != Some(Protocol::P2pCircuit) {
        return None;
    }
    match relay.pop() {
        Some(Protocol::P2p(id)) if !is_relayed(&relay) => Some((id, relay)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_relay_is_the_address_before_p2p_circuit() {
        let id = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";
        let relay: Multiaddr = "/ip4/203.0.113.9/tcp/4001".parse().unwrap();
        let through = |text: &str| relay_of(&format!("{relay}{text}").parse().unwrap());
        let found = through(&format!("/p2p/{id}/p2p-circuit"));
        assert_eq!(found, Some((id.parse().unwrap(), relay.clone())));
        assert_eq!(through(""), None);
        assert_eq!(through("/p2p-circuit"), None);
        let twice = format!("/p2p/{id}/p2p-circuit/p2p/{id}/p2p-circuit");
        assert_eq!(through(&twice), None);
    }
}
