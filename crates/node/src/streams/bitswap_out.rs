//! Sends block exchange messages to one peer.
//!
//! They go over one stream while there is something to say. After a few quiet seconds it is closed,
//! and the next message opens another: Helia resets a stream on which it heard nothing for 10 s,
//! and what is under way at that moment would be lost.
//!
//! A message names blocks; their bytes are read only when the stream is writable, so what is queued
//! for a slow peer is names and not blocks. Each block goes into a frame of its own, behind the
//! frame with the rest of its message: so a block that cannot be read any more, because somebody
//! changed the file, can still become a DONT_HAVE instead of a broken frame. Small blocks that wait
//! together are read and written together: waking a thread costs more than reading one.
//!
//! ```text
//!   queue of messages ──▶ read block n+2 on a blocking thread ──▶ [2 ready] ──▶ write frame n
//!                                                                                 │ could not be
//!                                                  stream on a good connection ◀──┘ written
//! ```
//!
//! What could not be written is written again on another stream. What was written and lost with its
//! connection cannot be known, but of what was asked for and has not come, it is enough to ask
//! again ([`Unanswered`]).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{AsyncWrite, AsyncWriteExt};
use libp2p::StreamProtocol;
use peerglass_transfer::wire::{self, Version};
use peerglass_transfer::{Block, Message, Presence, Want};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{sleep, timeout};

use super::TOGETHER;
use super::link::{Gone, Link};
use super::unanswered::Unanswered;
use crate::disk::Disk;
use crate::driver::inputs::Input;
use crate::rate::Limit;
use crate::swarm::{OpenError, Substream};

/// Messages that may wait for one peer.
pub(crate) const QUEUE: usize = 1024;
/// How long the task waits for messages.
const IDLE: Duration = Duration::from_secs(60);
/// How long a stream stays open without any.
const QUIET: Duration = Duration::from_secs(8);
/// How often a frame is tried to be written. One that the peer does not take in time counts twice:
/// it may only be slow.
const TRIES: u32 = 3;
/// How often is asked again for the same, when connections are lost.
const AGAIN: u32 = 3;
/// How long a frame may take to be written, plus what its size allows at the slowest rate that is
/// put up with (Bitswap reference, section 2).
const PATIENCE: Duration = Duration::from_secs(10);
const SLOWEST: u64 = 12_500;
/// Blocks that are read before the stream can take them.
const AHEAD: usize = 2;

/// What goes into one frame.
enum Part {
    /// A message without its blocks.
    Words(Message),
    Block(Block),
}

/// Frames, ready to be written: what comes before the last block's bytes, and these.
#[derive(Default)]
struct Piece {
    head: Vec<u8>,
    data: Bytes,
    wants: Vec<Want>,
    /// Held for its blocks, if it has any.
    memory: Option<OwnedSemaphorePermit>,
}

impl Piece {
    fn add_words(&mut self, message: Message) {
        self.add(&wire::encode(&message, Version::V1_2, &[]), Bytes::new());
        self.wants.extend(message.wants);
    }

    fn add_block(&mut self, block: Block, data: Bytes) {
        let message = Message {
            blocks: vec![block],
            ..Message::default()
        };
        // With nothing but a block in it, nothing comes after the block.
        self.add(&wire::split(&message, Version::V1_2, data.len()).head, data);
    }

    fn add(&mut self, head: &[u8], data: Bytes) {
        self.head.extend_from_slice(&self.data);
        self.head.extend_from_slice(head);
        self.data = data;
    }
}

/// Sends what comes out of `messages`, until nothing does for a while.
pub(crate) async fn run(
    link: Link,
    protocol: StreamProtocol,
    disk: Arc<Disk>,
    messages: mpsc::Receiver<Message>,
) {
    let (queue, pieces) = mpsc::channel(AHEAD);
    let writer = Writer {
        link: &link,
        protocol,
        stream: None,
        unanswered: Unanswered::new(link.peer, Arc::clone(&disk)),
        again: 0,
    };
    let (_, written) = tokio::join!(prepare(messages, &link, &disk, queue), writer.run(pieces));
    if let Err(why) = written {
        lost(&link, why).await;
    }
}

/// Messages were lost, and the protocol must know.
async fn lost(link: &Link, why: OpenError) {
    // If the driver is gone, nobody needs to know.
    let _ = link
        .send(Input::TransferLost {
            peer: link.peer,
            why,
        })
        .await;
}

async fn prepare(
    mut messages: mpsc::Receiver<Message>,
    link: &Link,
    disk: &Arc<Disk>,
    queue: mpsc::Sender<Piece>,
) -> Result<(), Gone> {
    loop {
        let next = tokio::select! {
            next = timeout(IDLE, messages.recv()) => next,
            () = queue.closed() => return Err(Gone),
        };
        let message = match next {
            Ok(Some(message)) => message,
            Ok(None) => return Ok(()),
            Err(_) => {
                // What slips in between the last look and here is still sent.
                messages.close();
                continue;
            }
        };
        let (mut parts, mut bytes) = (Vec::new(), 0);
        let waiting = std::iter::from_fn(|| messages.try_recv().ok());
        for part in [message].into_iter().chain(waiting).flat_map(parts_of) {
            bytes += match &part {
                Part::Words(message) => wire::wire_len(message),
                Part::Block(block) => block.size as usize,
            };
            parts.push(part);
            if bytes >= TOGETHER {
                prepare_piece(std::mem::take(&mut parts), link, disk, &queue).await?;
                bytes = 0;
            }
        }
        if !parts.is_empty() {
            prepare_piece(parts, link, disk, &queue).await?;
        }
    }
}

fn parts_of(mut message: Message) -> impl Iterator<Item = Part> {
    let blocks = std::mem::take(&mut message.blocks);
    let words = (!message.is_empty() || message.pending_bytes > 0).then_some(Part::Words(message));
    words.into_iter().chain(blocks.into_iter().map(Part::Block))
}

async fn prepare_piece(
    parts: Vec<Part>,
    link: &Link,
    disk: &Arc<Disk>,
    queue: &mpsc::Sender<Piece>,
) -> Result<(), Gone> {
    // First a place, then memory, then the blocks: a slow peer makes us hold three pieces and no
    // more.
    let place = queue.reserve().await.map_err(|_| Gone)?;
    let sizes = parts.iter().filter_map(|part| match part {
        Part::Words(_) => None,
        Part::Block(block) => Some(block.size as usize),
    });
    let (piece, unreadable) = match sizes.reduce(|sum, size| sum + size) {
        None => piece_of(parts, disk, None),
        Some(bytes) => {
            let (memory, at) = (disk.sending().take(bytes).await, Arc::clone(disk));
            let read = disk.blocking(move || piece_of(parts, &at, Some(memory)));
            read.await.map_err(|_| Gone)?
        }
    };
    for input in unreadable {
        link.send(input).await?;
    }
    place.send(piece);
    Ok(())
}

/// The frames of these parts, and what to tell of blocks that cannot be read. Blocks, if there are
/// any to read.
fn piece_of(
    parts: Vec<Part>,
    disk: &Disk,
    memory: Option<OwnedSemaphorePermit>,
) -> (Piece, Vec<Input>) {
    let mut piece = Piece {
        memory,
        ..Piece::default()
    };
    let mut unreadable = Vec::new();
    for part in parts {
        match part {
            Part::Words(message) => piece.add_words(message),
            Part::Block(block @ Block { cid, .. }) => match disk.read(&cid) {
                Ok(data) => piece.add_block(block, data),
                Err(error) => {
                    unreadable.extend(Input::unreadable(cid, &error));
                    piece.add_words(Message {
                        presences: vec![Presence { cid, have: false }],
                        ..Message::default()
                    });
                }
            },
        }
    }
    (piece, unreadable)
}

/// Writes frames, over as many streams as it takes.
struct Writer<'l> {
    link: &'l Link,
    protocol: StreamProtocol,
    stream: Option<Substream>,
    unanswered: Unanswered,
    /// How often was asked again since the protocol had something to say.
    again: u32,
}

impl Writer<'_> {
    async fn run(mut self, mut pieces: mpsc::Receiver<Piece>) -> Result<(), OpenError> {
        loop {
            tokio::select! {
                piece = pieces.recv() => {
                    let Some(piece) = piece else { break };
                    self.again = 0;
                    self.write(piece, pieces.is_empty()).await?;
                }
                () = sleep(QUIET), if self.stream.is_some() => self.hang_up().await,
                () = self.unanswered.lost() => self.ask_again().await?,
            }
        }
        self.hang_up().await;
        Ok(())
    }

    async fn write(&mut self, piece: Piece, flush: bool) -> Result<(), OpenError> {
        let size = (piece.head.len() + piece.data.len()) as u64;
        let patience = PATIENCE + Duration::from_millis(size * 1000 / SLOWEST);
        if piece.memory.is_some() {
            self.link.rates.up.take(size).await;
        }
        let mut tries = 0;
        loop {
            let mut stream = match self.stream.take() {
                Some(stream) => stream,
                None => self.link.open(self.protocol.clone()).await?,
            };
            let written = write_piece(&mut stream, &piece, &self.link.rates.up, flush);
            let why = match timeout(patience, written).await {
                Ok(Ok(())) => {
                    self.unanswered.sent(piece.wants, &stream);
                    self.stream = Some(stream);
                    return Ok(());
                }
                Ok(Err(error)) => OpenError::Io(error.to_string()),
                Err(_) => OpenError::Timeout,
            };
            tries += if why == OpenError::Timeout { 2 } else { 1 };
            if tries >= TRIES {
                return Err(why);
            }
        }
    }

    /// A connection was lost on which something was asked.
    async fn ask_again(&mut self) -> Result<(), OpenError> {
        let wants = self.unanswered.wants();
        if wants.is_empty() {
            return Ok(());
        }
        self.again += 1;
        if self.again > AGAIN {
            return Err(OpenError::Closed);
        }
        let mut piece = Piece::default();
        piece.add_words(Message {
            wants,
            ..Message::default()
        });
        self.write(piece, true).await
    }

    /// The peer knows by the end of a stream that nothing is cut off; whether it still hears it
    /// does not matter.
    async fn hang_up(&mut self) {
        if let Some(mut stream) = self.stream.take() {
            let _ = timeout(PATIENCE, stream.close()).await;
        }
    }
}

async fn write_piece<S: AsyncWrite + Unpin>(
    stream: &mut S,
    piece: &Piece,
    limit: &Limit,
    flush: bool,
) -> std::io::Result<()> {
    stream.write_all(&piece.head).await?;
    limit.write(stream, &piece.data).await?;
    if flush { stream.flush().await } else { Ok(()) }
}
