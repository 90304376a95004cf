//! Receives block exchange messages on one inbound stream. Streams are one-way: nothing is written
//! here.
//!
//! A block is hashed and stored on a blocking thread before the protocol is notified (file data
//! never passes through protocols: see `ARCHITECTURE.md`). Only blocks requested from this peer are
//! stored, so no peer can fill our disk. Others are hashed and reported, and the protocol decides
//! on them.
//!
//! ```text
//!   read frames ──▶ [queue] ──▶ two at once: decode, hash, store ──▶ driver, in their order
//! ```
//!
//! Reading continues while a frame is stored. When the disk is slower than the network, the queue
//! fills, reading stops, and the remote's window closes. A frame holds its part of the memory
//! budget until its blocks are stored.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{AsyncRead, StreamExt, stream};
use peerglass_core::Peer;
use peerglass_core::wire::WireError;
use peerglass_store::{Block, Cid};
use peerglass_transfer::wire::{FRAME_LIMIT, WireBlock, WireMessage};
use peerglass_transfer::{Block as BlockRef, Message};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use super::BATCH_BYTES;
use super::frame::{Budget, Frame, FrameError, FrameReader};
use super::inputs::Input;
use super::link::Link;
use crate::disk::Disk;
use crate::outstanding_wants::BlockClass;
use crate::swarm::OpenError;

/// The stream's idle timeout. It exceeds the time for which senders keep an idle stream open.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// Small frames read ahead of those being stored. One large frame fills the queue alone.
const READ_AHEAD: usize = 64;
/// The number of batches processed concurrently: one is hashed while the disk writes another.
const CONCURRENCY: usize = 2;

/// A frame, and its permit for the queue.
type Queued = (Frame, OwnedSemaphorePermit);

/// Receives messages until the stream ends, is idle or violates the protocol.
pub(crate) async fn receive<S: AsyncRead + Unpin>(stream: S, link: Link, disk: Arc<Disk>) {
    let (queue, frames) = mpsc::channel(READ_AHEAD);
    tokio::join!(
        read(stream, &link, &disk, queue),
        store(frames, &link, &disk)
    );
}

async fn read<S: AsyncRead + Unpin>(
    stream: S,
    link: &Link,
    disk: &Disk,
    queue: mpsc::Sender<Queued>,
) {
    let queue_budget = Budget::new(BATCH_BYTES);
    let mut reader = FrameReader::new(stream, FRAME_LIMIT, link.budget.clone());
    let is_awaited = || disk.wants().has_outstanding(link.peer);
    // A progress report is dropped if the driver's queue is full. The next follows soon.
    let peer = link.peer;
    let on_progress = |bytes| drop(link.inputs.try_send(Input::Arriving { peer, bytes }));
    loop {
        let next = tokio::select! {
            next = reader.next_block(IDLE_TIMEOUT, Some(&*link.rates.down), is_awaited, on_progress) => next,
            () = queue.closed() => return,
        };
        match next {
            Ok(Some(frame)) => {
                let permit = queue_budget.take(frame.body.len().min(BATCH_BYTES)).await;
                if queue.send((frame, permit)).await.is_err() {
                    return;
                }
            }
            Ok(None) => return,
            Err(FrameError::Slow) => {
                // The sender may have finished writing and will not notice, so request again.
                let peer = link.peer;
                let why = OpenError::Io(FrameError::Slow.to_string());
                let _ = link.send(Input::TransferLost { peer, why }).await;
                return;
            }
            Err(error) => return link.report_violation("bitswap", &error).await,
        }
    }
}

async fn store(frames: mpsc::Receiver<Queued>, link: &Link, disk: &Arc<Disk>) {
    let batches = stream::unfold(frames, |mut frames| async {
        let mut batch = Vec::new();
        (frames.recv_many(&mut batch, READ_AHEAD).await > 0).then_some((batch, frames))
    });
    let handled = batches.map(|batch| {
        let frames: Vec<Frame> = batch.into_iter().map(|(frame, _)| frame).collect();
        let link = link.clone();
        let worker_disk = Arc::clone(disk);
        disk.blocking(move || {
            let mut frames = frames.into_iter();
            let mut inputs = Vec::new();
            let result =
                frames.try_for_each(|frame| handle(frame, &link, &worker_disk, &mut inputs));
            (inputs, result)
        })
    });
    let mut handled = pin!(handled.buffered(CONCURRENCY));
    // Returning closes the queue, which ends the reading side too and resets the stream.
    while let Some(Ok((inputs, result))) = handled.next().await {
        for input in inputs {
            if link.send(input).await.is_err() {
                return;
            }
        }
        if let Err(error) = result {
            return link
                .report_violation("bitswap", &FrameError::Wire(error))
                .await;
        }
    }
}

/// The result of processing one frame's blocks.
struct Processed {
    blocks: Vec<BlockRef>,
    /// The blocks that were not stored because they were unsolicited.
    unstored: Vec<Cid>,
    /// Reports of blocks that could not be stored. The protocol is not notified of these blocks.
    failed: Vec<Input>,
}

/// Stores a frame's blocks, and appends the driver's inputs to `inputs`. This call blocks.
fn handle(
    frame: Frame,
    link: &Link,
    disk: &Disk,
    inputs: &mut Vec<Input>,
) -> Result<(), WireError> {
    let body = Bytes::from_owner(frame.body);
    let mut wire = WireMessage::decode(&body)?;
    // Record the frame only up to the first block's data, which belongs in the store. An empty
    // block has no position in the frame.
    let first = wire.blocks.iter().find(|block| !block.data.is_empty());
    let data =
        first.and_then(|block| (block.data.as_ptr() as usize).checked_sub(body.as_ptr() as usize));
    let arrived = link.arrived(&body, data.unwrap_or(body.len()));
    let processed = process_blocks(link.peer, &std::mem::take(&mut wire.blocks), disk)?;
    inputs.extend(processed.failed);
    let message = Message {
        blocks: processed.blocks,
        ..wire.into_message([])
    };
    disk.wants().answered(link.peer, &message);
    if !message.is_empty() || message.pending_bytes > 0 {
        inputs.push(Input::Transfer {
            peer: link.peer,
            message,
            unstored: processed.unstored,
            arrived,
        });
    }
    Ok(())
}

/// Hashes the blocks, and stores those that were asked of `peer`. Runs on a blocking thread.
fn process_blocks(peer: Peer, blocks: &[WireBlock], disk: &Disk) -> Result<Processed, WireError> {
    let mut processed = Processed {
        blocks: Vec::new(),
        unstored: Vec::new(),
        failed: Vec::new(),
    };
    for block in blocks {
        let verified =
            Block::from_prefix(&block.prefix.to_bytes(), block.data.clone()).map_err(|_| {
                WireError::Invalid("a block is too large, or named by a hash that is not supported")
            })?;
        let cid = *verified.cid();
        let class = disk.wants().arrived(peer, &cid);
        let store = match class {
            BlockClass::Wanted => true,
            // Its want was cancelled or lost, so another peer may have sent it already.
            BlockClass::Late => !disk.has(&cid),
            // It may have been requested before this node restarted.
            BlockClass::Leftover => continue,
            // The driver hides unstored blocks by their CID, which would also hide a stored copy in
            // the same frame.
            BlockClass::Unwanted if processed.blocks.iter().any(|it| it.cid == cid) => continue,
            BlockClass::Unwanted => {
                processed.unstored.push(cid);
                false
            }
        };
        match if store { disk.keep(&verified) } else { Ok(()) } {
            Ok(()) => processed.blocks.push(BlockRef {
                cid,
                size: block.data.len() as u32,
            }),
            Err(error) => processed.failed.push(Input::Unstorable {
                cid,
                why: error.to_string(),
            }),
        }
    }
    Ok(processed)
}
