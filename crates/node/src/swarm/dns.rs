//! [`DnsTransport`]: resolves the DNS names in an address, and dials all results concurrently.
//!
//! libp2p's DNS transport dials the results one after another. Where UDP or IPv6 is blocked, the
//! first would use up the time of the whole dial.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use libp2p::core::transport::dummy::DummyTransport;
use libp2p::core::transport::{DialOpts, ListenerId, Transport, TransportError, TransportEvent};
use libp2p::{Multiaddr, dns};

use super::admission::{Admission, Handshake, Ready};
use super::failure::innermost;
use crate::way::is_quic;

/// The maximum number of addresses that are dialled for one name.
const MAX_ADDRESSES: usize = 16;

pub(super) struct DnsTransport {
    admission: Arc<Mutex<Admission>>,
    /// libp2p's DNS transport, used only to resolve names. It wraps a dummy transport that cannot
    /// dial, so its dial error lists every resolved address.
    resolver: dns::tokio::Transport<DummyTransport<()>>,
}

impl DnsTransport {
    pub(super) fn new(admission: Admission) -> Self {
        // Containers and offline machines may have no resolver. IP addresses must work there.
        let resolver = dns::tokio::Transport::system(DummyTransport::new()).unwrap_or_else(|_| {
            let (config, options) = Default::default();
            dns::tokio::Transport::custom(DummyTransport::new(), config, options)
        });
        let admission = Arc::new(Mutex::new(admission));
        Self {
            admission,
            resolver,
        }
    }
}

impl Transport for DnsTransport {
    type Output = Ready;
    type Error = io::Error;
    type ListenerUpgrade = Handshake;
    type Dial = BoxFuture<'static, io::Result<Ready>>;

    fn listen_on(
        &mut self,
        id: ListenerId,
        at: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        lock(&self.admission).listen_on(id, at)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        lock(&self.admission).remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        let resolving = self.resolver.dial(address, options);
        let resolving = resolving.map_err(|error| error.map(io::Error::other))?;
        let admission = Arc::clone(&self.admission);
        Ok(async move {
            let mut addresses = Vec::new();
            let mut failure = None;
            let results = match resolving.await {
                Err(dns::Error::Dial(results)) => results,
                other => Vec::from_iter(other.err()),
            };
            for result in results {
                match result {
                    dns::Error::MultiaddrNotSupported(address) => addresses.push(address),
                    error => failure = Some(io::Error::other(innermost(&error))),
                }
            }
            race(&admission, addresses, options, failure).await
        }
        .boxed())
    }

    fn poll(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Handshake, io::Error>> {
        Pin::new(&mut *lock(&self.admission)).poll(cx)
    }
}

/// Returns the first connection, or the last failure.
async fn race(
    admission: &Mutex<Admission>,
    mut addresses: Vec<Multiaddr>,
    options: DialOpts,
    mut failure: Option<io::Error>,
) -> io::Result<Ready> {
    // TCP waits a moment for a QUIC handshake that has begun (`head_start`).
    addresses.sort_by_key(|address| !is_quic(address));
    let mut dials = FuturesUnordered::new();
    for address in addresses {
        match lock(admission).dial(address, options) {
            Ok(dial) if dials.len() < MAX_ADDRESSES => dials.push(dial),
            Err(TransportError::Other(error)) => failure = Some(error),
            _ => {}
        }
    }
    while let Some(result) = dials.next().await {
        match result {
            Ok(ready) => return Ok(ready),
            Err(error) => failure = Some(error),
        }
    }
    Err(failure.unwrap_or_else(|| io::Error::other("the address is neither of TCP nor of QUIC")))
}

fn lock(admission: &Mutex<Admission>) -> MutexGuard<'_, Admission> {
    admission.lock().unwrap_or_else(PoisonError::into_inner)
}
