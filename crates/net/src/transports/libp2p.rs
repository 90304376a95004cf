//! The libp2p transport: encrypted TCP and QUIC connections, with the node's NAT traversal.
//!
//! A node can host any protocol. Here it hosts one that passes frames through:
//!
//! ```text
//!   Transport::send ──▶ Adapter ──▶ Passthrough ──▶ the node's streams
//!   Signal ◀───────── Adapter ◀── Passthrough ◀── the node's streams
//! ```
//!
//! An address is a multiaddr that ends in a peer ID, or a comma-separated list of them for one
//! peer. For a peer that has been connected before, `/p2p/` and the ID are enough: its last
//! addresses are stored beside the node's key. A multiaddr without an ID stands for whichever node
//! answers there.

mod adapter;
mod passthrough;
pub(crate) mod ports;

use std::path::PathBuf;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use peerglass_mail::{Tier, TransportInfo};
use peerglass_node::{Node, Options, RunError, StartError};
use thiserror::Error;
use tokio::sync::mpsc;

use self::adapter::Adapter;
pub(crate) use self::adapter::{address_list, id_address, is_address};
use self::passthrough::{Frames, Passthrough};
use super::backpressure::{Backpressure, has_capacity};
use crate::failure::DialFailure;
use crate::transport::{Address, Signal, Transport};

/// Maximum number of frames queued for the node, and of signals queued for the driver.
const QUEUE: usize = 1_024;

/// The transport to the peers of a libp2p node.
///
/// ```no_run
/// # async fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::Settings;
/// use peerglass_net::transports::Libp2p;
/// use peerglass_node::Options;
///
/// let libp2p = Libp2p::start(|| Options::new("alice.node")).await?;
/// let net = Settings::new("alice.db").carrier(libp2p).start().await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Libp2p {
    id: String,
    frames: mpsc::Sender<(Address, Vec<u8>)>,
    /// Wakes the driver when `frames` has room again.
    backpressure: Backpressure,
    signals: mpsc::Receiver<Signal>,
}

/// The reason why the libp2p transport cannot start.
#[derive(Debug, Error)]
pub enum Libp2pError {
    /// The node cannot start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The node has stopped, or already carries the messages of another peer.
    #[error(transparent)]
    Run(#[from] RunError),
}

impl Libp2p {
    /// Runs the transport on an existing node. A node carries the messages of only one peer.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped, or already carries the messages of another peer.
    pub async fn on(node: Node) -> Result<Self, RunError> {
        Self::for_kind("mail", node, None).await
    }

    /// Starts the transport on a new node. Unless the options name listen addresses, the node
    /// reuses the ports of its previous run, so that other peers find it again.
    ///
    /// # Errors
    ///
    /// Fails if the node cannot start.
    pub async fn start(options: impl Fn() -> Options) -> Result<Self, Libp2pError> {
        let folder = options().data_dir;
        let node = ports::start(options).await?;
        Ok(Self::for_kind("mail", node, Some(folder)).await?)
    }

    /// Runs the transport on `node` for frames of one `kind`. The kind names the stream protocol,
    /// so only peers of the same kind exchange frames.
    pub(crate) async fn for_kind(
        kind: &'static str,
        node: Node,
        folder: Option<PathBuf>,
    ) -> Result<Self, RunError> {
        let running = node.run(Passthrough::default(), (), Frames(kind)).await?;
        let (frames, out) = mpsc::channel(QUEUE);
        let (signal_sender, signals) = mpsc::channel(QUEUE);
        let id = node.id().to_string();
        let adapter = Adapter::new(node, running, signal_sender, folder);
        let backpressure = Backpressure::new();
        tokio::spawn(adapter.run(out, backpressure.clone()));
        Ok(Self {
            id,
            frames,
            backpressure,
            signals,
        })
    }

    /// Returns the node's peer ID, in which its addresses end.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }
}

impl Transport for Libp2p {
    fn about(&self) -> TransportInfo {
        TransportInfo {
            frame: 64 << 10,
            typical: Duration::from_millis(60),
            patience: Duration::from_secs(10),
            ..TransportInfo::new("libp2p", Tier::Direct)
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        match self.signals.poll_recv(cx) {
            Poll::Ready(Some(signal)) => Poll::Ready(signal),
            // If the task has ended, its last signal gave the reason.
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        let sent = self.frames.try_send((Arc::clone(to), frame));
        sent.map_err(|error| format!("cannot queue the frame for the node: {error}"))
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.backpressure
            .poll([&self.frames].into_iter(), has_capacity, cx)
    }

    fn take_failure(&mut self, address: &Address) -> Option<DialFailure> {
        // The node tells protocols that a peer is unreachable, but not why.
        let reason = "libp2p has no connection to this peer: check that it runs, and that its \
                      address or its relay can be reached from here";
        Some(DialFailure::new(Arc::clone(address), "connect", reason))
    }
}
