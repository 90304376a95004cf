//! [`Way`]: how two peers are connected, and addresses that lead through a relay.
//!
//! ```text
//!   direct    A ───────────────────────▶ B      B can be reached, or is on the same network
//!   punched   A ──▶ router ◀┄┄┄▶ router ◀── B   both dial in the same moment, and both routers take
//!                                               what comes for an answer
//!   relayed   A ──▶ relay ◀── B                 a peer that both reach passes everything on
//! ```
//!
//! An address through a relay is that of the relay, its id, and the word `p2p-circuit`:
//! `/ip4/203.0.113.9/udp/4001/quic-v1/p2p/12D3…/p2p-circuit`. What two peers say to each other there is
//! encrypted between them: the relay sees how much it is, and when.

use std::fmt;

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};

/// The type of a connection to a peer. Lower values are preferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(alias = "ConnectionType")]
pub enum Way {
    /// One of the two can be reached by the other.
    Direct,
    /// Through a hole that both made in their routers.
    Punched,
    /// Through another peer.
    Relayed,
}

impl Way {
    /// As one word.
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

/// Whether `address` leads through a relay.
#[must_use]
pub fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// The relay that `address` leads through: who, and where. `None` if it leads through none, or
/// through several.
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
    fn the_relay_is_what_stands_before_the_circuit() {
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
