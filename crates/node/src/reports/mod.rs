//! Reports from a receiver to the peer that a ticket names: progress, then a receipt.
//!
//! Bitswap does not tell a sender whether its blocks arrived, matched their hashes or fitted on the
//! disk. So the receiver says so, on a stream of its own:
//!
//! ```text
//!   receiver ── FETCHING, bytes ──▶ sender      several times a second
//!            ── RECEIVED ─────────▶             or PARTIAL, DECLINED, FAILED
//!            ◀───── one byte ──────             the outcome is noted, and whether it ended the share
//! ```
//!
//! The connection authenticates the receiver. Each report is complete in itself, so a broken stream
//! is simply replaced. A peer that lacks the protocol refuses the stream, and nothing else changes.
//!
//! **Unstable:** this module serves `peerglass-files`, and can change in any release.

mod claim;
mod receiver;
mod wire;

use std::time::Duration;

use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::StreamProtocol;
use tokio::sync::mpsc;
use tokio::time::timeout;

pub use claim::Claim;
pub use libp2p::PeerId;
pub(crate) use receiver::MAX_STREAMS;
pub use receiver::{Reply, Reporting};
pub use wire::{Report, Stage};

use crate::driver::requests::Request;
use crate::error::Stopped;
use crate::node::Node;
use crate::swarm::Substream;

/// The protocol id of these streams.
pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/peerglass/report/1.0.0");
/// The maximum number of inbound streams that wait to be accepted.
const BACKLOG: usize = 64;
/// How long the sender waits for the receiver to read the acknowledgement.
const LINGER: Duration = Duration::from_secs(2);
/// The acknowledgement of an outcome.
const NOTED: u8 = 1;
/// The acknowledgement of an outcome with which the share ends.
const ENDED: u8 = 2;

impl Node {
    /// Starts to accept reports. A later call takes them over.
    pub async fn accept_reports(&self) -> Result<mpsc::Receiver<Incoming>, Stopped> {
        let (streams, accepted) = mpsc::channel(BACKLOG);
        self.send(Request::AcceptReports(streams)).await?;
        Ok(accepted)
    }
}

/// A stream of reports from one receiver.
#[derive(Debug)]
pub struct Incoming {
    pub(crate) peer: PeerId,
    pub(crate) stream: Substream,
}

impl Incoming {
    /// Returns the authenticated id of the receiver.
    #[must_use]
    pub fn peer(&self) -> PeerId {
        self.peer
    }

    /// Returns the next report, or `None` if the stream ends, is invalid or is silent for `idle`.
    pub async fn next(&mut self, idle: Duration) -> Option<Report> {
        let read = async {
            let mut length = [0; 2];
            self.stream.read_exact(&mut length).await.ok()?;
            let mut buffer = [0; wire::MAX_LENGTH];
            let body = buffer.get_mut(..u16::from_be_bytes(length).into())?;
            self.stream.read_exact(body).await.ok()?;
            Report::decode(body).ok()
        };
        timeout(idle, read).await.ok()?
    }

    /// Acknowledges an outcome, and waits until the receiver has closed the stream. The node can
    /// then stop without losing the acknowledgement.
    pub async fn acknowledge(mut self, ends_share: bool) {
        let exchange = async {
            let byte = if ends_share { ENDED } else { NOTED };
            self.stream.write_all(&[byte]).await?;
            self.stream.flush().await?;
            self.stream.read(&mut [0]).await
        };
        // The receiver repeats an outcome that is not acknowledged.
        let _ = timeout(LINGER, exchange).await;
    }
}
