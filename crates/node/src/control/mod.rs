//! The control port: read-only monitoring of a running node over HTTP/1.1.
//!
//! | path | response |
//! |---|---|
//! | `/` | an index of the endpoints, as text |
//! | `/status` | the node's status, as JSON |
//! | `/metrics` | counters for Prometheus, as OpenMetrics text |
//! | `/topology` | routing table and connections, as node-link JSON |
//! | `/records?capture=…&filter=…` | a stream of all new records, as JSON Lines, until the connection closes |
//! | `/replay?capture=…&filter=…` | the same as the live rows of a replay |
//!
//! A *replay* is the viewer's format, whose rows are built from records. The `filter` is an
//! expression that selects records.
//!
//! Nothing can be changed through the port, and it is intended for the local machine. A web page
//! must not be able to read it through DNS rebinding or to keep it busy, so the host of a request
//! must be an IP address or `localhost`, and cross-origin requests are rejected.
//!
//! Clients are limited in the number of connections, the request length, the time to send a request
//! and read the response, and the data queued for them. A new client is always admitted (`slots`).

mod answers;
mod metrics;
mod slots;
mod topology;
mod watching;

pub use watching::path as records_path;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use thiserror::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::node::Node;
use slots::{Slots, StreamingFlag};

/// Maximum number of concurrent connections.
const MAX_CONNECTIONS: usize = 64;
/// Maximum size of a request head, in bytes.
const MAX_HEAD: usize = 16 << 10;
/// The timeout for receiving a request head.
const HEAD_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for a connection that is not streaming records.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The backoff after `accept` fails.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// An error from opening the control port.
#[derive(Debug, Error)]
pub enum ControlError {
    /// The address cannot be listened on.
    #[error(
        "cannot listen for control on {address} ({source}): choose another address, or port 0 for \
         any that is free"
    )]
    Listen {
        /// The requested listen address.
        address: SocketAddr,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// A running control port. It closes when this is dropped.
#[derive(Debug)]
pub struct Control {
    address: SocketAddr,
    task: JoinHandle<()>,
}

impl Control {
    /// Starts serving the control port of `node` at `address`.
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound.
    pub async fn start(node: Node, address: SocketAddr) -> Result<Self, ControlError> {
        let listen_error = |source| ControlError::Listen { address, source };
        let listener = TcpListener::bind(address).await.map_err(listen_error)?;
        let address = listener.local_addr().map_err(listen_error)?;
        Ok(Self {
            address,
            task: tokio::spawn(accept(listener, node)),
        })
    }

    /// Returns the bound address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns whether the port is bound to a loopback address.
    #[must_use]
    pub fn is_local(&self) -> bool {
        self.address.ip().is_loopback()
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, node: Node) {
    let mut slots = Slots::new(MAX_CONNECTIONS);
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // Most likely out of file descriptors, so wait for some to be closed.
            sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        if slots.make_room() {
            let is_streaming = StreamingFlag::default();
            let serving = tokio::spawn(serve(stream, node.clone(), Arc::clone(&is_streaming)));
            slots.take(serving.abort_handle(), is_streaming);
        }
    }
}

async fn serve(stream: TcpStream, node: Node, is_streaming: StreamingFlag) {
    let answer =
        service_fn(|request| answers::answer(request, node.clone(), Arc::clone(&is_streaming)));
    let mut http = http1::Builder::new();
    // Without keep-alive, a client frees its slot after one response.
    http.keep_alive(false)
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(MAX_HEAD);
    let connection = http.serve_connection(TokioIo::new(stream), answer);
    tokio::pin!(connection);
    // Connection errors are ignored: they affect only that client.
    while timeout(CONNECTION_TIMEOUT, &mut connection).await.is_err() {
        // Only a stream of records may outlast the timeout.
        if !is_streaming.load(Ordering::Relaxed) {
            return;
        }
    }
}
