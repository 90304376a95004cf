//! Applies bit errors to Bitswap frames, and decodes them as the node's driver does.
//!
//! Simulated blocks have a size but no data. The frame is therefore not encoded if all flips hit
//! data, which is nearly always the case for large blocks:
//!
//! ```text
//!   length │ wantlist │ tag, prefix │ ····· data of 1 MiB ····· │ presences │ pending
//!   ▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲ ▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲ ▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲▲
//!   the decoder is run on the frame,    the block gets the CID     the decoder is run
//!   with zeros for data                 of random bytes
//! ```
//!
//! A block is sent without its CID, which the receiver computes from the data and the prefix
//! ([`Block::from_prefix`], as in the node). Corrupt data therefore arrives as a valid but
//! unsolicited block, which the protocol counts against its sender.

use core::ops::Range;

use bytes::Bytes;
use peerglass_core::Rng;
use peerglass_core::wire::{take_frame, varint_len};
use peerglass_store::{Block, Cid};
use peerglass_transfer::Message;
use peerglass_transfer::wire::{
    FRAME_LIMIT, Prefix, Version, WireBlock, WireMessage, body_len, encode,
};

use super::{DecodeError, Flips};

/// Returns `message` as decoded after `flips`. `rng` supplies stand-in data for corrupted blocks.
pub(super) fn decoded(
    message: &Message,
    flips: &Flips,
    rng: &mut Rng,
) -> Result<Message, DecodeError> {
    let data = data_ranges(message);
    let in_data: usize = data.iter().map(|range| flips.count(range)).sum();
    if in_data == flips.len() {
        let mut message = message.clone();
        for (block, _) in message
            .blocks
            .iter_mut()
            .zip(&data)
            .filter(|(_, range)| flips.hit(range))
        {
            block.cid = random_cid(&Prefix::of(&block.cid), rng)?;
        }
        return Ok(message);
    }
    let zeros: Vec<Vec<u8>> = message
        .blocks
        .iter()
        .map(|block| vec![0; block.size as usize])
        .collect();
    let mut frame = encode(
        message,
        Version::V1_2,
        &zeros.iter().map(Vec::as_slice).collect::<Vec<_>>(),
    );
    flips.apply(&mut frame);
    let mut rest = &frame[..];
    let body = take_frame(&mut rest, FRAME_LIMIT).map_err(|error| error.to_string())?;
    let start = frame.len() - rest.len() - body.len();
    let intact = IntactBlocks {
        blocks: message
            .blocks
            .iter()
            .map(|block| block.cid)
            .zip(data)
            .filter(|(_, range)| !flips.hit(range))
            .collect(),
        start,
    };
    let body = Bytes::copy_from_slice(body);
    let wire = WireMessage::decode(&body).map_err(|error| error.to_string())?;
    let cids: Vec<Cid> = wire
        .blocks
        .iter()
        .map(|block| intact.cid_of(block, &body, rng))
        .collect::<Result<_, _>>()?;
    let message = wire.into_message(cids);
    // The driver does not pass empty messages to the protocol.
    if message.is_empty() && message.pending_bytes == 0 {
        Err("the decoded message is empty".into())
    } else {
        Ok(message)
    }
}

/// The blocks whose data is intact, with their byte ranges in the frame.
struct IntactBlocks {
    blocks: Vec<(Cid, Range<usize>)>,
    /// The offset of the frame's body.
    start: usize,
}

impl IntactBlocks {
    /// Returns the CID that the receiver computes for a block sliced from `body`.
    fn cid_of(&self, block: &WireBlock, body: &Bytes, rng: &mut Rng) -> Result<Cid, DecodeError> {
        if block.data.is_empty() {
            return cid_of_data(&block.prefix, Bytes::new());
        }
        let from = self.start + (block.data.as_ptr() as usize - body.as_ptr() as usize);
        let whole = self
            .blocks
            .iter()
            .find(|(_, range)| *range == (from..from + block.data.len()));
        let Some((cid, _)) = whole else {
            return random_cid(&block.prefix, rng);
        };
        let received = block.prefix;
        let original = Prefix::of(cid);
        if received == original {
            return Ok(*cid);
        }
        // The prefix changed, but the data did not. A different hash function changes the digest,
        // whereas a different codec changes only the CID around it.
        let other = random_cid(&received, rng)?;
        if received.hash == original.hash {
            received
                .cid(cid.hash().digest())
                .ok_or_else(|| "a block's prefix is not that of a CID".into())
        } else {
            Ok(other)
        }
    }
}

/// Returns the CID of random data under this prefix.
fn random_cid(prefix: &Prefix, rng: &mut Rng) -> Result<Cid, DecodeError> {
    let mut random = [0; 16];
    rng.fill(&mut random);
    cid_of_data(prefix, Bytes::copy_from_slice(&random))
}

fn cid_of_data(prefix: &Prefix, data: Bytes) -> Result<Cid, DecodeError> {
    Block::from_prefix(&prefix.to_bytes(), data)
        .map(|block| *block.cid())
        .map_err(|error| error.to_string().into())
}

/// Returns the byte range of each block's data in the frame. The data ends its field, and fields
/// are contiguous, so their lengths add up.
fn data_ranges(message: &Message) -> Vec<Range<usize>> {
    let before = Message {
        full: message.full,
        wants: message.wants.clone(),
        ..Message::default()
    };
    let mut end = varint_len(body_len(message) as u64) + body_len(&before);
    let ends = message.blocks.iter().map(|block| {
        end += body_len(&Message {
            blocks: vec![*block],
            ..Message::default()
        });
        end - block.size as usize..end
    });
    ends.collect()
}
