//! Carries the frames of a protocol that runs beside the node's own, one way a stream.
//!
//! Frames go over one stream while there is something to say; after a quiet minute it is closed,
//! and the next frame opens another. What is lost with a connection is lost: a protocol hears that
//! its peer cannot be reached only when no new stream can be opened, which is tried at once.

use std::sync::Arc;
use std::time::Duration;

use futures::{AsyncRead, AsyncWriteExt};
use libp2p::StreamProtocol;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use super::frame::FrameReader;
use super::link::Link;
use crate::driver::inputs::Input;
use crate::swarm::{OpenError, Substream};

/// The longest frame.
pub(crate) const LIMIT: usize = 4 << 20;
/// Frames that may wait for one peer.
const QUEUE: usize = 1024;
/// KiB that they may hold together.
const ROOM: usize = 16 << 10;
/// How long a stream stays open without frames.
const QUIET: Duration = Duration::from_secs(60);
/// How long an inbound stream may be silent: longer than senders keep theirs open.
const IDLE: Duration = Duration::from_secs(300);
/// How long a frame may take to be written, plus what its size allows at a slow rate.
const PATIENCE: Duration = Duration::from_secs(10);
const SLOWEST: u64 = 12_500;

/// A frame that waits to be written, and its part of the room.
type Waiting = (Vec<u8>, OwnedSemaphorePermit);

/// The queue of frames for one peer.
#[derive(Debug)]
pub(crate) struct Pipe {
    frames: mpsc::Sender<Waiting>,
    room: Arc<Semaphore>,
}

impl Pipe {
    /// A queue, and its other end for [`send`].
    pub(crate) fn new() -> (Self, mpsc::Receiver<Waiting>) {
        let (frames, waiting) = mpsc::channel(QUEUE);
        let room = Arc::new(Semaphore::new(ROOM));
        (Self { frames, room }, waiting)
    }

    /// Whether the task at the other end is still there.
    pub(crate) fn is_open(&self) -> bool {
        !self.frames.is_closed()
    }

    /// Puts a frame into the queue. False if there is no room.
    pub(crate) fn put(&self, frame: Vec<u8>) -> bool {
        let kib = u32::try_from(frame.len().div_ceil(1024)).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.room).try_acquire_many_owned(kib);
        permit.is_ok_and(|permit| self.frames.try_send((frame, permit)).is_ok())
    }
}

/// Sends the frames of the protocol called `of`, until none come for a while.
pub(crate) async fn send(
    link: Link,
    of: &'static str,
    protocol: StreamProtocol,
    mut frames: mpsc::Receiver<Waiting>,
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
            next = timeout(QUIET, frames.recv()) => next,
            () = lost => {
                // Is the peer still there?
                match link.open(protocol.clone()).await {
                    Ok(open) => stream = Some(open),
                    Err(why) => return gone(&link, of, &why).await,
                }
                continue;
            }
        };
        let frame = match next {
            Ok(Some((frame, _room))) => frame,
            Ok(None) => break,
            Err(_) => {
                // What slips in between the last look and here is still sent.
                frames.close();
                continue;
            }
        };
        let open = match stream.take() {
            Some(open) => open,
            None => match link.open(protocol.clone()).await {
                Ok(open) => open,
                Err(why) => return gone(&link, of, &why).await,
            },
        };
        stream = write(open, &frame, frames.is_empty()).await;
    }
    if let Some(mut stream) = stream {
        // The peer knows by the end of a stream that nothing is cut off; whether it still hears it
        // does not matter.
        let _ = timeout(PATIENCE, stream.close()).await;
    }
}

/// Writes a frame, and gives the stream back if it is still good.
async fn write(mut stream: Substream, frame: &[u8], flush: bool) -> Option<Substream> {
    let patience = PATIENCE + Duration::from_millis(frame.len() as u64 * 1000 / SLOWEST);
    let written = timeout(patience, async {
        stream.write_all(frame).await?;
        if flush { stream.flush().await } else { Ok(()) }
    });
    matches!(written.await, Ok(Ok(()))).then_some(stream)
}

async fn gone(link: &Link, of: &'static str, why: &OpenError) {
    let (peer, why) = (link.peer, why.to_string());
    // If the driver is gone, nobody needs to know.
    let _ = link.send(Input::GuestLost { of, peer, why }).await;
}

/// Hands a protocol what it sends to itself, as the simulator does.
pub(crate) async fn send_back(link: Link, of: &'static str, mut frames: mpsc::Receiver<Waiting>) {
    while let Some((frame, _room)) = frames.recv().await {
        receive(&frame[..], link.clone(), of).await;
    }
}

/// Receives frames for the protocol called `of` until the stream ends, is idle or breaks the rules.
pub(crate) async fn receive<S: AsyncRead + Unpin>(stream: S, link: Link, of: &'static str) {
    let mut reader = FrameReader::new(stream, LIMIT, link.budget.clone());
    loop {
        match reader.next(IDLE).await {
            Ok(Some(frame)) => {
                let peer = link.peer;
                if link.send(Input::Guest { of, peer, frame }).await.is_err() {
                    return;
                }
            }
            Ok(None) => return,
            Err(error) => return link.complain(of, &error).await,
        }
    }
}
