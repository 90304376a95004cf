//! Carries the frames of a hosted protocol, on one-way streams.
//!
//! Frames share one stream, which is closed after an idle minute and reopened on demand. Frames
//! lost with a connection are not retransmitted. A new stream is attempted immediately, and the
//! protocol is notified that its peer is unreachable only if that fails.

use std::sync::Arc;
use std::time::Duration;

use futures::{AsyncRead, AsyncWriteExt};
use libp2p::StreamProtocol;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use super::frame::FrameReader;
use super::inputs::Input;
use super::link::Link;
use crate::swarm::{OpenError, Substream};

/// Maximum length of a frame, in bytes.
pub(crate) const LIMIT: usize = 4 << 20;
/// Maximum number of queued frames per peer.
const QUEUE: usize = 1024;
/// Maximum total size of those frames, in KiB.
const QUEUE_KIB: usize = 16 << 10;
/// The idle time after which an outbound stream is closed.
const QUIET_PERIOD: Duration = Duration::from_secs(60);
/// The idle timeout of an inbound stream. It exceeds that of the sender.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// The base write timeout. The time that the frame needs at the slowest rate is added.
const BASE_TIMEOUT: Duration = Duration::from_secs(10);
/// The slowest supported link, in bytes per second.
const MIN_RATE: u64 = 12_500;

/// A queued frame, and its permit for the queue's size limit.
type QueuedFrame = (Vec<u8>, OwnedSemaphorePermit);

/// The queue of frames for one peer.
#[derive(Debug)]
pub(crate) struct FrameQueue {
    frames: mpsc::Sender<QueuedFrame>,
    capacity: Arc<Semaphore>,
}

impl FrameQueue {
    /// Creates a queue, and its receiver for [`send`].
    pub(crate) fn new() -> (Self, mpsc::Receiver<QueuedFrame>) {
        let (frames, waiting) = mpsc::channel(QUEUE);
        let capacity = Arc::new(Semaphore::new(QUEUE_KIB));
        (Self { frames, capacity }, waiting)
    }

    /// Returns whether the sending task still accepts frames.
    pub(crate) fn is_open(&self) -> bool {
        !self.frames.is_closed()
    }

    /// Queues a frame. Returns `false` if the queue is full or closed.
    pub(crate) fn put(&self, frame: Vec<u8>) -> bool {
        let kib = u32::try_from(frame.len().div_ceil(1024)).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.capacity).try_acquire_many_owned(kib);
        permit.is_ok_and(|permit| self.frames.try_send((frame, permit)).is_ok())
    }
}

/// Sends the frames of the protocol called `of`, until the queue has been idle for a while.
pub(crate) async fn send(
    link: Link,
    of: &'static str,
    protocol: StreamProtocol,
    mut frames: mpsc::Receiver<QueuedFrame>,
) {
    let mut stream: Option<Substream> = None;
    loop {
        let lost = stream.as_ref().map(Substream::lost);
        let lost = async {
            match lost {
                Some(lost) => lost.await,
                None => std::future::pending().await,
            }
        };
        let next = tokio::select! {
            next = timeout(QUIET_PERIOD, frames.recv()) => next,
            () = lost => {
                // Check that the peer is still reachable.
                match link.open(protocol.clone()).await {
                    Ok(open) => stream = Some(open),
                    Err(why) => return report_lost(&link, of, &why).await,
                }
                continue;
            }
        };
        let frame = match next {
            Ok(Some((frame, _permit))) => frame,
            Ok(None) => break,
            Err(_) => {
                // Frames queued just before the close are still sent.
                frames.close();
                continue;
            }
        };
        let open = match stream.take() {
            Some(open) => open,
            None => match link.open(protocol.clone()).await {
                Ok(open) => open,
                Err(why) => return report_lost(&link, of, &why).await,
            },
        };
        stream = write(open, &frame, frames.is_empty()).await;
    }
    if let Some(mut stream) = stream {
        // Closing tells the peer that nothing was truncated. Errors are ignored.
        let _ = timeout(BASE_TIMEOUT, stream.close()).await;
    }
}

/// Writes a frame. Returns the stream if the write succeeded.
async fn write(mut stream: Substream, frame: &[u8], flush: bool) -> Option<Substream> {
    let time_limit = BASE_TIMEOUT + Duration::from_millis(frame.len() as u64 * 1000 / MIN_RATE);
    let written = timeout(time_limit, async {
        stream.write_all(frame).await?;
        if flush { stream.flush().await } else { Ok(()) }
    });
    matches!(written.await, Ok(Ok(()))).then_some(stream)
}

async fn report_lost(link: &Link, of: &'static str, why: &OpenError) {
    let peer = link.peer;
    let why = why.to_string();
    // Sending fails only when the driver has stopped.
    let _ = link.send(Input::HostedPeerLost { of, peer, why }).await;
}

/// Delivers the frames that a protocol sends to itself, as the simulator does.
pub(crate) async fn send_to_self(
    link: Link,
    of: &'static str,
    mut frames: mpsc::Receiver<QueuedFrame>,
) {
    while let Some((frame, _permit)) = frames.recv().await {
        receive(&frame[..], link.clone(), of).await;
    }
}

/// Receives frames for the protocol `of` until the stream ends, is idle or violates the format.
pub(crate) async fn receive<S: AsyncRead + Unpin>(stream: S, link: Link, of: &'static str) {
    let mut reader = FrameReader::new(stream, LIMIT, link.budget.clone());
    loop {
        match reader.next(IDLE_TIMEOUT).await {
            Ok(Some(frame)) => {
                let peer = link.peer;
                if link
                    .send(Input::HostedFrame { of, peer, frame })
                    .await
                    .is_err()
                {
                    return;
                }
            }
            Ok(None) => return,
            Err(error) => return link.report_violation(of, &error).await,
        }
    }
}
