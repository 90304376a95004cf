//! [`HeadStart`]: keeps TCP from winning a dial only because one QUIC packet was lost.
//!
//! The first connection of a dial is the one that is used. libp2p starts TCP as little as 30 ms
//! after QUIC, but QUIC repeats a lost first packet only after 300 ms. So TCP would win on lossy
//! links, exactly where it can be ten times slower. TCP is therefore delayed, at the cost of a
//! slower dial where UDP is blocked.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use tokio::time::{Instant, sleep_until};

use crate::scope::ip_of;

/// The delay of TCP, which ends shortly after QUIC's first retransmission. From there QUIC needs
/// one round trip, and TCP three.
const HEAD_START: Duration = Duration::from_millis(400);

/// The QUIC handshakes in progress. Clones share them.
#[derive(Clone, Default)]
pub(super) struct HeadStart(Arc<Mutex<Vec<Weak<Handshake>>>>);

pub(super) struct Handshake {
    remote: (IpAddr, Option<PeerId>),
    began: Instant,
}

impl HeadStart {
    /// Waits until `address` may be dialled. The result must be kept for the duration of the dial.
    pub(super) async fn wait(&self, address: &Multiaddr) -> Option<Arc<Handshake>> {
        // Loopback loses no packets.
        let ip = ip_of(address).filter(|ip| !ip.is_loopback())?;
        let remote = match address.iter().last() {
            Some(Protocol::P2p(peer)) => (ip, Some(peer)),
            _ => (ip, None),
        };
        let quic_began = {
            let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            all.retain(|handshake| handshake.strong_count() > 0);
            if crate::way::is_quic(address) {
                let began = Instant::now();
                let handshake = Arc::new(Handshake { remote, began });
                all.push(Arc::downgrade(&handshake));
                return Some(handshake);
            }
            let mut all = all.iter().filter_map(Weak::upgrade);
            all.rfind(|handshake| handshake.remote == remote)?.began
        };
        sleep_until(quic_began + HEAD_START).await;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn tcp_waits_only_for_a_running_quic_handshake_with_the_same_remote_peer() {
        let dials = HeadStart::default();
        let peer = PeerId::random();
        let dial = async |address: &str, peer: PeerId| {
            let address = format!("/ip4/{address}/p2p/{peer}").parse().unwrap();
            let began = Instant::now();
            (dials.wait(&address).await, began.elapsed())
        };
        drop(dial("192.0.2.1/udp/1/quic-v1", peer).await);
        assert!(dial("192.0.2.1/tcp/1", peer).await.1.is_zero());

        let _remote = dial("192.0.2.1/udp/1/quic-v1", peer).await;
        let _local = dial("127.0.0.1/udp/1/quic-v1", peer).await;
        for (address, peer) in [
            ("192.0.2.1/udp/2/quic-v1", peer),
            ("192.0.2.1/tcp/1", PeerId::random()),
            ("192.0.2.2/tcp/1", peer),
            ("127.0.0.1/tcp/1", peer),
        ] {
            assert!(dial(address, peer).await.1.is_zero(), "{address}");
        }
        assert!(dial("192.0.2.1/tcp/1", peer).await.1 >= HEAD_START);
        assert!(dial("192.0.2.1/tcp/1", peer).await.1.is_zero());
    }
}
