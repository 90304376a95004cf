//! [`Hosts`]: the IP address of each peer.
//!
//! LSNP embeds addresses in its messages (`alice@192.168.1.11`) and checks them against a
//! datagram's source. Protocols know peers only as handles, so this is the only input that the
//! driver supplies beyond the contract.

use core::fmt::Debug;

use peerglass_core::Peer;

/// What a driver knows of the machines that peers are on.
pub trait Hosts: Debug + Send + Sync {
    /// The address of `peer`'s machine, as it stands in user ids.
    fn host(&self, peer: Peer) -> String;

    /// The address of `me` as `peer` sees it: a machine has one on each of its networks.
    fn mine(&self, me: Peer, peer: Peer) -> String;

    /// Whether `host` is an address of the machine that `peer` is on.
    fn is_at(&self, peer: Peer, host: &str) -> bool;

    /// Whoever has this port on `peer`'s machine. `None` where there are no ports.
    fn with_port(&self, peer: Peer, port: u16) -> Option<Peer>;

    /// The port that `peer` sends from, and can be answered at.
    fn port(&self, peer: Peer) -> u16;
}

/// The machines of a simulation: so many peers on each.
#[derive(Clone, Copy, Debug)]
pub struct Simulated {
    /// Peers on one machine.
    pub each: u32,
}

impl Hosts for Simulated {
    fn host(&self, peer: Peer) -> String {
        let [_, a, b, c] = (peer.0 / self.each.max(1)).to_be_bytes();
        format!("10.{a}.{b}.{c}")
    }

    fn mine(&self, me: Peer, _: Peer) -> String {
        self.host(me)
    }

    fn is_at(&self, peer: Peer, host: &str) -> bool {
        self.host(peer) == host
    }

    fn with_port(&self, peer: Peer, port: u16) -> Option<Peer> {
        let first = peer.0 / self.each.max(1) * self.each;
        let at = u32::from(port.checked_sub(8_000)?);
        (at < self.each).then_some(Peer(first + at))
    }

    fn port(&self, peer: Peer) -> u16 {
        8_000 + (peer.0 % self.each.max(1)) as u16
    }
}
