//! From queued messages to frames that are ready to be written: [`Piece`].
//!
//! A queued message holds only the CIDs of its blocks. Their bytes are read when the stream is
//! writable, so a slow peer's queue stays small. Blocks follow the rest of their message in a
//! separate frame, so a block whose file has changed can still become a DONT_HAVE. Queued small
//! blocks are read together and share a frame: handling a frame costs more than a small block.

use std::sync::Arc;

use bytes::Bytes;
use peerglass_transfer::wire::{self, Version};
use peerglass_transfer::{Block, Message, Presence, Want};
use tokio::sync::{Notify, OwnedSemaphorePermit, mpsc};

use super::BATCH_BYTES;
use super::inputs::Input;
use super::link::{DriverStopped, Link};
use crate::disk::Disk;

/// The size charged per block in addition to its bytes. It keeps the number of blocks in a frame
/// well below a decoder's limit.
const OVERHEAD: usize = 64;

/// A part of a message.
enum Part {
    /// A message without its blocks.
    Control(Message),
    Block(Block),
}

/// Frames that are ready to be written: `data` is the last block's bytes, `head` all that precedes
/// it.
#[derive(Default)]
pub(super) struct Piece {
    /// The encoded bytes that precede `data`.
    pub(super) head: Vec<u8>,
    /// The data of a block that ends the piece, kept apart to avoid a copy.
    pub(super) data: Bytes,
    pub(super) wants: Vec<Want>,
    /// The memory permit for its blocks, if it has any.
    pub(super) memory: Option<OwnedSemaphorePermit>,
    /// The sizes of its blocks, including those that could not be read.
    pub(super) block_bytes: u64,
}

impl Piece {
    pub(super) fn len(&self) -> u64 {
        (self.head.len() + self.data.len()) as u64
    }

    pub(super) fn add_control(&mut self, message: Message) {
        self.add(&wire::encode(&message, Version::V1_2, &[]), Bytes::new());
        self.wants.extend(message.wants);
    }

    /// Moves all of `small` into one frame.
    fn add_small(&mut self, small: &mut Vec<(Block, Bytes)>) {
        if small.is_empty() {
            return;
        }
        let (blocks, data): (Vec<_>, Vec<_>) = small.drain(..).unzip();
        let data: Vec<&[u8]> = data.iter().map(|data| &data[..]).collect();
        let message = Message {
            blocks,
            ..Message::default()
        };
        self.add(&wire::encode(&message, Version::V1_2, &data), Bytes::new());
    }

    fn add_large(&mut self, block: Block, data: Bytes) {
        let message = Message {
            blocks: vec![block],
            ..Message::default()
        };
        // The message holds only this block, so the block's data ends the frame.
        self.add(&wire::split(&message, Version::V1_2, data.len()).head, data);
    }

    fn add(&mut self, head: &[u8], data: Bytes) {
        self.head.extend_from_slice(&self.data);
        self.head.extend_from_slice(head);
        self.data = data;
    }
}

/// Returns whether `block` ends its piece.
fn is_large(block: Block) -> bool {
    block.size as usize >= BATCH_BYTES
}

/// Turns the messages for one peer into pieces.
pub(super) struct Preparer<'l> {
    pub(super) link: &'l Link,
    pub(super) disk: &'l Arc<Disk>,
    pub(super) pieces: mpsc::Sender<Piece>,
}

impl Preparer<'_> {
    /// Runs until `messages` ends. Closes that queue when the writer signals `idle`.
    pub(super) async fn run(
        self,
        mut messages: mpsc::Receiver<Message>,
        idle: &Notify,
    ) -> Result<(), DriverStopped> {
        loop {
            let next = tokio::select! {
                next = messages.recv() => next,
                () = idle.notified() => {
                    // Messages queued just before the close are still sent.
                    messages.close();
                    continue;
                }
                () = self.pieces.closed() => return Err(DriverStopped),
            };
            let Some(message) = next else { return Ok(()) };
            let mut parts = Vec::new();
            let mut bytes = 0;
            let waiting = std::iter::from_fn(|| messages.try_recv().ok());
            for part in [message].into_iter().chain(waiting).flat_map(parts_of) {
                bytes += match &part {
                    Part::Control(message) => wire::wire_len(message),
                    Part::Block(block) => OVERHEAD + block.size as usize,
                };
                parts.push(part);
                if bytes >= BATCH_BYTES {
                    self.prepare(std::mem::take(&mut parts)).await?;
                    bytes = 0;
                }
            }
            if !parts.is_empty() {
                self.prepare(parts).await?;
            }
        }
    }

    async fn prepare(&self, parts: Vec<Part>) -> Result<(), DriverStopped> {
        // Reserve a queue slot, then memory, then read the blocks: a slow peer holds at most three
        // pieces.
        let permit = self.pieces.reserve().await.map_err(|_| DriverStopped)?;
        let sizes = parts.iter().filter_map(|part| match part {
            Part::Control(_) => None,
            Part::Block(block) => Some(block.size as usize),
        });
        let (piece, unreadable) = match sizes.reduce(|sum, size| sum + size) {
            None => piece_of(parts, self.disk, None),
            Some(bytes) => {
                let memory = self.disk.sending().take(bytes).await;
                let disk = Arc::clone(self.disk);
                let read = move || piece_of(parts, &disk, Some(memory));
                let (mut piece, unreadable) =
                    self.disk.blocking(read).await.map_err(|_| DriverStopped)?;
                piece.block_bytes = bytes as u64;
                (piece, unreadable)
            }
        };
        for input in unreadable {
            self.link.send(input).await?;
        }
        permit.send(piece);
        Ok(())
    }
}

fn parts_of(mut message: Message) -> impl Iterator<Item = Part> {
    let blocks = std::mem::take(&mut message.blocks);
    let control = (!message.is_empty()).then_some(Part::Control(message));
    control
        .into_iter()
        .chain(blocks.into_iter().map(Part::Block))
}

/// Encodes `parts`. Also returns reports of unreadable blocks. This call blocks if it reads any.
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
    let mut small = Vec::new();
    for part in parts {
        match part {
            Part::Control(message) => {
                piece.add_small(&mut small);
                piece.add_control(message);
            }
            Part::Block(block @ Block { cid, .. }) => match disk.read(&cid) {
                Ok(data) if is_large(block) => {
                    piece.add_small(&mut small);
                    piece.add_large(block, data);
                }
                Ok(data) => small.push((block, data)),
                Err(error) => {
                    unreadable.extend(Input::unreadable(cid, &error));
                    piece.add_control(Message {
                        presences: vec![Presence { cid, have: false }],
                        ..Message::default()
                    });
                }
            },
        }
    }
    piece.add_small(&mut small);
    (piece, unreadable)
}
