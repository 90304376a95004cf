//! The wire format of [reports](crate::reports), and the sender's end of their stream.
//!
//! The *receiver* of a share reports its progress to the share's *sender*. Its last report is the
//! *outcome*, such as received or declined, which the sender acknowledges.

pub(crate) mod claim;
pub(crate) mod wire;

use std::time::Duration;

use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::{PeerId, StreamProtocol};
use tokio::time::timeout;

use self::wire::Report;
use crate::swarm::Substream;

/// The protocol id of these streams.
pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/peerglass/report/1.0.0");

/// The timeout for the receiver to read the acknowledgement.
const LINGER: Duration = Duration::from_secs(2);

/// The acknowledgement of an outcome.
const ACK: u8 = 1;

/// The acknowledgement of an outcome with which the share ends.
pub(crate) const ACK_SHARE_ENDED: u8 = 2;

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
            let byte = if ends_share { ACK_SHARE_ENDED } else { ACK };
            self.stream.write_all(&[byte]).await?;
            self.stream.flush().await?;
            self.stream.read(&mut [0]).await
        };
        // The receiver repeats an outcome that is not acknowledged.
        let _ = timeout(LINGER, exchange).await;
    }
}
