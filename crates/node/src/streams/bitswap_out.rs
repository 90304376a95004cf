//! Sends block exchange messages to one peer.
//!
//! Messages share one stream, which is closed after a few idle seconds and reopened on demand.
//! Helia (IPFS in JavaScript) resets a stream that was idle for 10 s, which would lose any data in
//! flight.
//!
//! While wants are unanswered or blocks may still be in buffers, empty messages keep the stream
//! open instead. On a slow link, negotiating a new stream would wait behind those blocks and time
//! out.
//!
//! ```text
//!   queue of messages ──▶ read block n+2 on a blocking thread ──▶ [2 ready] ──▶ write frame n
//!                                                                                 │ write
//!                                                  stream on a good connection ◀──┘ failed
//! ```
//!
//! A failed write is retried on another stream. Data that was written but lost with its connection
//! cannot be identified, so the unanswered wants are retransmitted instead ([`Unanswered`]).

use std::sync::Arc;
use std::time::Duration;

use futures::{AsyncWrite, AsyncWriteExt};
use libp2p::StreamProtocol;
use peerglass_transfer::Message;
use tokio::sync::{Notify, mpsc};
use tokio::time::{sleep, timeout, timeout_at};

use super::backlog::Backlog;
use super::frame::FrameError;
use super::inputs::Input;
use super::link::Link;
use super::pace::Pace;
use super::piece::{Piece, Preparer};
use super::unanswered::Unanswered;
use crate::disk::Disk;
use crate::swarm::{OpenError, Substream};

/// Capacity of a peer's message queue.
pub(crate) const QUEUE: usize = 1024;
/// The time that the task waits for messages after its stream is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Idle time after which the stream is closed or sent a keep-alive.
const QUIET_PERIOD: Duration = Duration::from_secs(8);
/// Maximum number of attempts to write a frame. A timeout counts as two, so a peer that may only be
/// slow gets one retry.
const MAX_TRIES: u32 = 3;
/// Maximum number of retransmissions of the same wants after lost connections.
const MAX_RETRANSMISSIONS: u32 = 3;
/// The write timeout, in addition to the time that the slowest link needs for the buffered bytes
/// ([`Backlog`]).
const BASE_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of pieces that are read ahead of the writer.
const READ_AHEAD: usize = 2;
/// A frame with an empty change of the wantlist.
const KEEP_ALIVE: [u8; 3] = [2, 0x0a, 0];

/// Sends `messages` until the queue has been idle for a while. Reports the written blocks; the
/// protocol holds further ones back until then.
pub(crate) async fn run(
    link: Link,
    protocol: StreamProtocol,
    disk: Arc<Disk>,
    messages: mpsc::Receiver<Message>,
) {
    let (pieces, prepared) = mpsc::channel(READ_AHEAD);
    let link = &link;
    let idle = &Notify::new();
    let preparer = Preparer {
        link,
        disk: &disk,
        pieces,
    };
    let writer = Writer {
        link,
        protocol,
        stream: None,
        backlog: Backlog::new(),
        unanswered: Unanswered::new(link.peer, Arc::clone(&disk)),
        retransmissions: 0,
    };
    let (read, written) = tokio::join!(preparer.run(messages, idle), writer.run(prepared, idle));
    if let Err(why) = written.and(read.map_err(|_| OpenError::Closed)) {
        // Messages were lost, and the protocol must know, unless the driver is gone.
        let peer = link.peer;
        let _ = link.send(Input::TransferLost { peer, why }).await;
    }
}

/// Writes frames, over as many streams as it takes.
struct Writer<'l> {
    link: &'l Link,
    protocol: StreamProtocol,
    stream: Option<Substream>,
    backlog: Backlog,
    unanswered: Unanswered,
    /// The number of retransmissions since the protocol's last message.
    retransmissions: u32,
}

impl Writer<'_> {
    async fn run(
        mut self,
        mut pieces: mpsc::Receiver<Piece>,
        idle: &Notify,
    ) -> Result<(), OpenError> {
        self.stream = Some(self.link.open(self.protocol.clone()).await?);
        loop {
            tokio::select! {
                piece = pieces.recv() => {
                    let Some(piece) = piece else { break };
                    self.retransmissions = 0;
                    let peer = self.link.peer;
                    let bytes = piece.block_bytes;
                    self.write(piece, pieces.is_empty()).await?;
                    if bytes > 0 {
                        // If the driver is gone, the queue ends too.
                        let _ = self.link.send(Input::Written { peer, bytes }).await;
                    }
                }
                () = sleep(QUIET_PERIOD), if self.stream.is_some() => self.on_quiet().await,
                () = sleep(IDLE_TIMEOUT), if self.stream.is_none() => idle.notify_one(),
                () = self.unanswered.lost() => self.retransmit_wants().await?,
            }
        }
        self.close_stream().await;
        // Keep running while wants are unanswered: a replacement task could not retransmit them.
        while self.unanswered.is_pending() {
            tokio::select! {
                () = sleep(QUIET_PERIOD) => self.close_stream().await,
                () = self.unanswered.lost() => self.retransmit_wants().await?,
            }
        }
        self.close_stream().await;
        Ok(())
    }

    async fn write(&mut self, piece: Piece, flush: bool) -> Result<(), OpenError> {
        let limit = piece.memory.is_some().then_some(&*self.link.rates.up);
        let mut tries = 0;
        loop {
            let mut stream = match self.stream.take() {
                Some(stream) => stream,
                None => self.link.open(self.protocol.clone()).await?,
            };
            let deadline = self.backlog.add(piece.len()) + BASE_TIMEOUT;
            let pace = Pace::new(limit, deadline);
            let why = match write_piece(&mut stream, &piece, pace, flush).await {
                Ok(()) => {
                    self.backlog.written(piece.len());
                    self.unanswered.sent(piece.wants, &stream);
                    self.stream = Some(stream);
                    return Ok(());
                }
                Err(FrameError::Io(error)) => OpenError::Io(error.to_string()),
                Err(_) => OpenError::Timeout,
            };
            tries += if why == OpenError::Timeout { 2 } else { 1 };
            if tries >= MAX_TRIES {
                return Err(why);
            }
        }
    }

    /// Closes the idle stream, or sends a keep-alive if an exchange may still be in flight.
    async fn on_quiet(&mut self) {
        let is_needed = self.backlog.may_be_buffered() || self.unanswered.is_pending();
        let Some(stream) = self.stream.as_mut().filter(|_| is_needed) else {
            return self.close_stream().await;
        };
        let written = async {
            stream
                .write_all(&KEEP_ALIVE)
                .await
                .and(stream.flush().await)
        };
        let deadline = self.backlog.drained() + BASE_TIMEOUT;
        if !matches!(timeout_at(deadline, written).await, Ok(Ok(()))) {
            self.stream = None;
        }
    }

    /// Retransmits the unanswered wants after a connection that carried some was lost.
    async fn retransmit_wants(&mut self) -> Result<(), OpenError> {
        let wants = self.unanswered.wants();
        if wants.is_empty() {
            return Ok(());
        }
        self.retransmissions += 1;
        if self.retransmissions > MAX_RETRANSMISSIONS {
            return Err(OpenError::Closed);
        }
        let mut piece = Piece::default();
        piece.add_control(Message {
            wants,
            ..Message::default()
        });
        self.write(piece, true).await
    }

    /// Closes the stream, which tells the peer that nothing was truncated. Errors are ignored.
    async fn close_stream(&mut self) {
        if let Some(mut stream) = self.stream.take() {
            let _ = timeout(BASE_TIMEOUT, stream.close()).await;
        }
    }
}

async fn write_piece<S: AsyncWrite + Unpin>(
    stream: &mut S,
    piece: &Piece,
    mut pace: Pace<'_>,
    flush: bool,
) -> Result<(), FrameError> {
    pace.write(stream, &piece.head).await?;
    pace.write(stream, &piece.data).await?;
    if flush {
        pace.within(stream.flush()).await?;
    }
    Ok(())
}
