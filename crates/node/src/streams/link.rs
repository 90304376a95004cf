//! A stream task's access to the driver, for sending inputs and opening streams.

use libp2p::StreamProtocol;
use peerglass_core::Peer;
use peerglass_core::wire::{put_varint, varint_len};
use tokio::sync::{mpsc, oneshot};

use super::frame::{Budget, FrameError};
use super::inputs::Input;
use super::opening::StreamRequest;
use crate::rate::Rates;
use crate::swarm::{OpenError, Substream};

/// A task's handle to the driver.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    /// The remote peer.
    pub(crate) peer: Peer,
    /// The driver's input queue.
    pub(crate) inputs: mpsc::Sender<Input>,
    /// The memory budget shared by all streams.
    pub(crate) budget: Budget,
    /// The rate limits for blocks.
    pub(crate) rates: Rates,
    /// Whether records keep the bytes of messages.
    pub(crate) keeps_bytes: bool,
}

/// A message's wire size and recorded bytes.
#[derive(Clone, Debug, Default)]
pub(crate) struct OnWire {
    /// The length of the frame, in bytes.
    pub(crate) bytes: u64,
    /// The frame or a prefix of it. Empty if records do not keep wire bytes.
    pub(crate) kept: Vec<u8>,
}

/// Maximum number of bytes kept of a frame. Queues hold them outside the budget.
const MAX_KEPT: usize = 64 << 10;

impl OnWire {
    /// Describes the frame with this body, keeping its bytes if `keep` is set.
    pub(crate) fn body(body: &[u8], keep: bool) -> Self {
        Self::first_of(body, keep.then_some(MAX_KEPT))
    }

    /// Describes the frame with this body, keeping up to `first` bytes of the body.
    fn first_of(body: &[u8], first: Option<usize>) -> Self {
        let bytes = (varint_len(body.len() as u64) + body.len()) as u64;
        let mut kept = Vec::new();
        if let Some(first) = first {
            put_varint(&mut kept, body.len() as u64);
            kept.extend_from_slice(&body[..first.min(body.len()).min(MAX_KEPT)]);
        }
        Self { bytes, kept }
    }

    /// Describes a complete frame, keeping its bytes if `keep` is set.
    pub(crate) fn frame(frame: &[u8], keep: bool) -> Self {
        let kept = if keep {
            frame[..frame.len().min(MAX_KEPT)].to_vec()
        } else {
            Vec::new()
        };
        Self {
            bytes: frame.len() as u64,
            kept,
        }
    }
}

/// The driver has stopped, so the task must end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DriverStopped;

impl Link {
    /// Sends an input to the driver, waiting while its queue is full.
    pub(crate) async fn send(&self, input: Input) -> Result<(), DriverStopped> {
        self.inputs.send(input).await.map_err(|_| DriverStopped)
    }

    /// Describes a received frame, keeping at most `first` bytes of its body.
    pub(crate) fn arrived(&self, body: &[u8], first: usize) -> OnWire {
        OnWire::first_of(body, self.keeps_bytes.then_some(first))
    }

    /// Opens a stream to the peer, dialling it if need be.
    pub(crate) async fn open(&self, protocol: StreamProtocol) -> Result<Substream, OpenError> {
        let (reply, answer) = oneshot::channel();
        let peer = self.peer;
        let opening = StreamRequest::new(protocol, reply);
        let sent = self.send(Input::Open { peer, opening }).await;
        sent.map_err(|DriverStopped| OpenError::Closed)?;
        answer.await.unwrap_or(Err(OpenError::Closed))
    }

    /// Reports that reading from the peer failed, if that was the peer's fault.
    pub(crate) async fn report_violation(&self, protocol: &'static str, error: &FrameError) {
        if error.is_violation() {
            // Sending fails only when the driver has stopped.
            let _ = self
                .send(Input::Violation {
                    peer: self.peer,
                    protocol,
                    why: error.to_string(),
                })
                .await;
        }
    }
}
