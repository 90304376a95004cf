//! Hole punching between a NAT with a stable port and one with random ports, as in hyperdht.
//!
//! DCUtR fails there, because neither side knows the port that the second NAT will choose. That
//! side therefore opens many ports, and the other guesses until it hits one:
//!
//! ```text
//!   stable port                                   random ports
//!   QUIC socket    ✗◀── one probe from each ───   256 new sockets
//!                  ─── probes to any port ──▶✗
//!                  ─── a probe that hits ────▶    that socket
//!                  ◀── QUIC handshake ────────    dials
//! ```
//!
//! One guess in 252 hits, so the median is 175 guesses, and 2,750 all miss once in 56,000 times.
//!
//! The peer names the target, which cannot be verified. All probes of a node therefore pass one
//! [`Pacer`], however many peers ask, and a peer has no influence on their contents.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use peerglass_core::Rng;
use tokio::time::{Instant, sleep, sleep_until};

use super::{NatStatus, NatType};

/// Number of sockets on the side with random ports.
const SOCKETS: usize = 256;
/// Maximum number of guesses in one punch: 11 s at the full rate. The count is bounded even if the
/// caller's timeout fires late.
const GUESSES: usize = 2750;
/// The lowest external port that NATs assign.
const FIRST_PORT: u16 = 1024;
/// The payload of a probe. It is too short for a QUIC packet, so a QUIC socket drops it without an
/// answer.
const PROBE: [u8; 1] = [0];
/// Token buckets, as the interval between probes and the size of a burst: the first allows 250
/// probes a second. The second lowers that to 25 after two failed punches in a row.
const LIMITS: [(Duration, u32); 2] = [
    (Duration::from_millis(4), 8),
    (Duration::from_millis(40), 5000),
];

/// The state that hole punching shares with the QUIC transport.
#[derive(Debug, Default)]
pub(crate) struct Puncher {
    pacer: Pacer,
    /// The listening socket from which public IPv4 addresses are dialled.
    listening: Mutex<Weak<UdpSocket>>,
    /// Held while the many sockets are open, which bounds the file descriptors.
    opening: tokio::sync::Mutex<()>,
    /// The socket that was hit last and its peer, until the transport dials from it.
    hit: Mutex<Option<(UdpSocket, SocketAddr)>>,
}

impl Puncher {
    /// Guesses or opens ports, if the two NAT types call for either. Returns an address to dial
    /// from a new port.
    ///
    /// The caller cancels it when the peer has connected, or on timeout.
    pub(crate) async fn punch(
        &self,
        ours: NatType,
        theirs: NatStatus,
        rng: Rng,
    ) -> Option<SocketAddr> {
        let remote = theirs.public_address?;
        if guesses(ours, theirs.nat) {
            self.guess(*remote.ip(), rng).await;
        } else if guesses(theirs.nat, ours) {
            let hit = (self.open_ports(remote).await?, remote.into());
            *self.hit.lock().unwrap_or_else(PoisonError::into_inner) = Some(hit);
            return Some(remote.into());
        }
        None
    }

    /// Sends random bytes at intervals of 10 to 200 ms, as the server's side of DCUtR does.
    pub(crate) async fn open_for(&self, socket: &UdpSocket, remote: SocketAddr) -> Infallible {
        loop {
            let mut bytes = [0; 64];
            // Any bytes open a NAT, and a failed send is like a lost packet.
            let _ = getrandom::fill(&mut bytes);
            self.pacer.wait().await;
            let _ = socket.send_to(&bytes, remote);
            sleep(Duration::from_millis(10 + u64::from(bytes[0]) % 191)).await;
        }
    }

    pub(crate) fn set_listening(&self, socket: &Arc<UdpSocket>) {
        *self
            .listening
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(socket);
    }

    /// Takes the socket that a probe from `remote` has hit.
    pub(crate) fn take_socket(&self, remote: SocketAddr) -> Option<UdpSocket> {
        let mut hit = self.hit.lock().unwrap_or_else(PoisonError::into_inner);
        Some(hit.take_if(|(_, from)| *from == remote)?.0)
    }

    async fn guess(&self, ip: Ipv4Addr, mut rng: Rng) {
        let listening = self
            .listening
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        for socket in (0..GUESSES).map_while(|_| listening.upgrade()) {
            let port = FIRST_PORT + rng.below(u64::from(u16::MAX - FIRST_PORT) + 1) as u16;
            self.pacer.wait().await;
            // A failed send is like a lost packet.
            let _ = socket.send_to(&PROBE, (ip, port));
        }
    }

    /// Returns the first of many sockets that receives a packet from `remote`.
    async fn open_ports(&self, remote: SocketAddrV4) -> Option<UdpSocket> {
        let _guard = self.opening.lock().await;
        let bind = |_| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok();
        let mut sockets = Vec::from_iter((0..SOCKETS).map_while(bind));
        if sockets.len() < SOCKETS {
            // The process is out of file descriptors, and needs some for its other work.
            sockets.truncate(sockets.len() / 2);
        }
        let waiting = sockets
            .into_iter()
            .map(|socket| self.await_hit(socket, remote.into()));
        let waiting = FuturesUnordered::from_iter(waiting);
        waiting.filter_map(std::future::ready).next().await
    }

    async fn await_hit(&self, socket: UdpSocket, remote: SocketAddr) -> Option<UdpSocket> {
        socket.set_nonblocking(true).ok()?;
        let socket = tokio::net::UdpSocket::from_std(socket).ok()?;
        self.pacer.wait().await;
        socket.send_to(&PROBE, remote).await.ok()?;
        loop {
            match socket.recv_from(&mut [0; PROBE.len()]).await {
                Ok((_, from)) if from == remote => return socket.into_std().ok(),
                // Windows reports it as a reset if the other NAT has rejected the probe.
                Err(error) if error.kind() != ErrorKind::ConnectionReset => return None,
                _ => {}
            }
        }
    }
}

/// Returns whether the side behind `one` guesses the ports of the side behind `other`.
fn guesses(one: NatType, other: NatType) -> bool {
    use NatType::{ChangedPort, PortPreserving, Public, RandomPort, StablePort};
    matches!(
        (one, other),
        (
            Public | PortPreserving | StablePort,
            ChangedPort | RandomPort
        ) | (ChangedPort, RandomPort)
    )
}

/// Enforces [`LIMITS`]. It holds the time at which each bucket is full again.
#[derive(Debug)]
struct Pacer(tokio::sync::Mutex<[Instant; 2]>);

impl Default for Pacer {
    fn default() -> Self {
        Self([Instant::now(); 2].into())
    }
}

impl Pacer {
    /// Waits until one probe may be sent.
    async fn wait(&self) {
        let mut buckets = self.0.lock().await;
        for (full, (interval, burst)) in buckets.iter().zip(LIMITS) {
            let due = full.checked_sub(interval * (burst - 1));
            if let Some(due) = due.filter(|due| *due > Instant::now()) {
                sleep_until(due).await;
            }
        }
        for (full, (interval, _)) in buckets.iter_mut().zip(LIMITS) {
            *full = Instant::now().max(*full) + interval;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::future::join_all;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn any_number_of_punches_share_one_rate() {
        for (seconds, bound) in [(1, 8 + 250), (10, 8 + 2500), (300, 5000 + 7500)] {
            let pacer = Pacer::default();
            let sent = Cell::new(0);
            // Idle time earns no more than the bursts.
            sleep(Duration::from_secs(3600)).await;
            let punches = (0..50).map(|_| async {
                while sent.get() <= bound {
                    pacer.wait().await;
                    sent.set(sent.get() + 1);
                }
            });
            let _ = timeout(Duration::from_secs(seconds), join_all(punches)).await;
            assert!((bound - 2..=bound).contains(&sent.get()), "{sent:?}");
        }
    }

    #[tokio::test]
    async fn the_socket_that_the_peer_hits_is_kept_for_that_peer() {
        let peer = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let outsider = UdpSocket::bind("127.0.0.1:0").unwrap();
        let puncher = Puncher::default();
        let remote = peer.local_addr().unwrap();
        let theirs = NatStatus {
            nat: NatType::PortPreserving,
            public_address: Some(SocketAddrV4::new(Ipv4Addr::LOCALHOST, remote.port())),
            ..NatStatus::default()
        };
        let hit = async {
            let (_, first) = peer.recv_from(&mut [0]).await.unwrap();
            outsider.send_to(&PROBE, first).unwrap();
            let (_, second) = peer.recv_from(&mut [0]).await.unwrap();
            peer.send_to(&PROBE, second).await.unwrap();
            second.port()
        };
        let rng = Rng::for_step(0, peerglass_core::Peer(0), 0);
        let (dial, port) = tokio::join!(puncher.punch(NatType::RandomPort, theirs, rng), hit);
        assert_eq!(dial, Some(remote));
        assert!(
            puncher
                .take_socket(outsider.local_addr().unwrap())
                .is_none()
        );
        let socket = puncher.take_socket(remote).unwrap();
        assert_eq!(socket.local_addr().unwrap().port(), port);
    }
}
