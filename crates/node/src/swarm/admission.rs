//! Admission of inbound connections, and the source port of outbound ones.
//!
//! **Inbound.** A connection counts towards the limit once its handshake is complete. Until then it
//! costs a socket and a task, and the remote may stay silent. Handshakes therefore have a short
//! timeout and a fixed number of slots, which no address can monopolize ([`FairSlots`]).
//!
//! **Outbound.** libp2p dials TCP from its listen port. When two peers dial each other at the same
//! moment, the system merges both attempts into *one* connection (simultaneous open, RFC 9293,
//! 3.5). Each side then acts as the client, and the handshake fails on both:
//!
//! ```text
//!   A :4001  ── SYN ──▶ ◀── SYN ──  :4001 B     one connection, two clients
//!
//!   A :53211 ── SYN ──▶             :4001 B     from ephemeral ports: two connections,
//!   A :4001             ◀── SYN ── :61234 B     each with a client and a server
//! ```
//!
//! So TCP dials from an ephemeral port. Only hole punching needs the simultaneous open, and there
//! one side takes the listener's role. QUIC distinguishes connections by ID and can share a port.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, poll_immediate};
use libp2p::core::Endpoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{
    Boxed, DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::head_start::HeadStart;
use super::slots::FairSlots;

/// Maximum number of concurrent inbound handshakes.
const MAX_HANDSHAKES: usize = 256;
/// The timeout of an inbound handshake, the same as QUIC's.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that is ready for streams.
pub(super) type Ready = (PeerId, StreamMuxerBox);
pub(super) type Handshake = BoxFuture<'static, io::Result<Ready>>;

/// Wraps all transports with the admission and dialling rules.
pub(super) struct Admission {
    transports: Boxed<Ready>,
    head_start: HeadStart,
    handshakes: Handshakes,
}

impl Admission {
    pub(super) fn new(transports: Boxed<Ready>) -> Self {
        Self {
            transports,
            head_start: HeadStart::default(),
            handshakes: Handshakes::new(MAX_HANDSHAKES),
        }
    }
}

impl Transport for Admission {
    type Output = Ready;
    type Error = io::Error;
    type ListenerUpgrade = Handshake;
    type Dial = Handshake;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.transports.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.transports.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        mut options: DialOpts,
    ) -> Result<Handshake, TransportError<io::Error>> {
        let is_tcp = address.iter().any(|part| matches!(part, Protocol::Tcp(_)));
        if is_tcp && options.role == Endpoint::Dialer {
            options.port_use = PortUse::New;
        }
        let mut dial = self.transports.dial(address.clone(), options)?;
        let head_start = self.head_start.clone();
        Ok(async move {
            // Poll a QUIC dial once before its head start over TCP begins: the head start should
            // count from the first packet, which takes a while to prepare.
            if !is_tcp && let Some(result) = poll_immediate(&mut dial).await {
                return result;
            }
            let _handshake = head_start.wait(&address).await;
            dial.await
        }
        .boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Handshake, io::Error>> {
        let event = std::task::ready!(Pin::new(&mut self.transports).poll(cx));
        Poll::Ready(match event {
            TransportEvent::Incoming {
                listener_id,
                upgrade,
                local_addr,
                send_back_addr,
            } => TransportEvent::Incoming {
                listener_id,
                upgrade: self.handshakes.admit(upgrade, &send_back_addr),
                local_addr,
                send_back_addr,
            },
            other => other,
        })
    }
}

/// The pending inbound handshakes.
#[derive(Clone)]
struct Handshakes(Arc<Mutex<Pending>>);

struct Pending {
    slots: FairSlots<u64>,
    /// Dropping a sender aborts its handshake.
    aborts: BTreeMap<u64, oneshot::Sender<()>>,
    next: u64,
}

impl Handshakes {
    fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(Pending {
            slots: FairSlots::new(capacity),
            aborts: BTreeMap::new(),
            next: 0,
        })))
    }

    /// Wraps a handshake with `address`, so that it fails on timeout or eviction.
    fn admit<F>(&self, handshake: F, address: &Multiaddr) -> Handshake
    where
        F: Future<Output = io::Result<Ready>> + Send + 'static,
    {
        let (slot, evicted) = self.acquire(address);
        async move {
            let _slot = slot;
            tokio::select! {
                result = timeout(HANDSHAKE_TIMEOUT, handshake) => {
                    result.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
                }
                _ = evicted => Err(io::Error::other("evicted: too many pending handshakes")),
            }
        }
        .boxed()
    }

    fn acquire(&self, address: &Multiaddr) -> (Slot, oneshot::Receiver<()>) {
        let (abort, evicted) = oneshot::channel();
        let mut pending = self.lock();
        pending.next += 1;
        let number = pending.next;
        pending.slots.acquire(number, address);
        pending.aborts.insert(number, abort);
        if let Some(victim) = pending.slots.victim(|number| Some(*number)) {
            pending.release(victim);
        }
        drop(pending);
        let handshakes = self.clone();
        (Slot { handshakes, number }, evicted)
    }

    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Pending {
    fn release(&mut self, number: u64) {
        self.slots.release(&number);
        self.aborts.remove(&number);
    }
}

/// A handshake slot, released on drop.
struct Slot {
    handshakes: Handshakes,
    number: u64,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.handshakes.lock().release(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn silent(handshakes: &Handshakes, ip: &str) -> Handshake {
        let address = format!("/ip4/{ip}/tcp/1").parse().unwrap();
        handshakes.admit(std::future::pending(), &address)
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_handshake_times_out_and_frees_its_slot() {
        let handshakes = Handshakes::new(1);
        let error = silent(&handshakes, "192.0.2.1").await.err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(handshakes.lock().aborts.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_from_one_address_evicts_only_its_own_handshakes() {
        let handshakes = Handshakes::new(3);
        let mut single = silent(&handshakes, "192.0.2.1");
        let mut flood: Vec<_> = (0..100).map(|_| silent(&handshakes, "192.0.2.2")).collect();
        let mut newcomer = silent(&handshakes, "192.0.2.3");
        assert!((&mut single).now_or_never().is_none());
        assert!((&mut newcomer).now_or_never().is_none());
        let left = flood
            .iter_mut()
            .filter_map(|one| one.now_or_never().is_none().then_some(()));
        assert_eq!(left.count(), 1);
    }
}
