//! Decodes frames into [`WireMessage`]. The input is untrusted: no allocation depends on a declared
//! length, and all entry counts are limited.

use bytes::Bytes;
use peerglass_core::wire::{FieldReader, WireError, take_minimal_varint};
use peerglass_store::Cid;

use super::{BLOCK_LIMIT, CID_LIMIT, FRAME_LIMIT, Prefix};
use crate::{Block, Message, Presence, Want, WantKind};

/// The maximum number of wants, of presences and of blocks in one message.
const MAX_ENTRIES: usize = 16_384;

/// A decoded message whose blocks are not yet hashed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WireMessage {
    /// Whether `wants` replaces the sender's whole wantlist.
    pub full: bool,
    /// The sender's new, changed and cancelled wants.
    pub wants: Vec<Want>,
    /// The blocks, as zero-copy slices of the frame.
    pub blocks: Vec<WireBlock>,
    /// The HAVE and DONT_HAVE responses.
    pub presences: Vec<Presence>,
    /// The bytes of block data that the sender has queued for us.
    pub pending_bytes: u32,
}

/// A block whose CID is not yet computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WireBlock {
    /// The parameters for computing the CID.
    pub prefix: Prefix,
    /// The block's data. This is a slice of the frame, and keeps the whole frame allocated.
    pub data: Bytes,
}

/// Parses a frame's length prefix. Returns the sizes of the prefix and of the body, or `None` if
/// more bytes are needed.
///
/// # Errors
///
/// Returns [`WireError::TooLong`] above [`FRAME_LIMIT`], and [`WireError::Varint`] for a malformed
/// length. The stream is unusable after either.
pub fn frame_length(bytes: &[u8]) -> Result<Option<(usize, usize)>, WireError> {
    let mut rest = bytes;
    match take_minimal_varint(&mut rest) {
        Ok(length) if length > FRAME_LIMIT as u64 => Err(WireError::TooLong {
            length,
            limit: FRAME_LIMIT as u64,
        }),
        Ok(length) => Ok(Some((bytes.len() - rest.len(), length as usize))),
        Err(WireError::Truncated) if bytes.len() < 5 => Ok(None),
        Err(_) => Err(WireError::Varint),
    }
}

impl WireMessage {
    /// Decodes the body of a frame. Blocks share its memory.
    ///
    /// # Errors
    ///
    /// Fails if the body is malformed or exceeds a limit. The sender is then faulty or hostile, and
    /// its stream should be closed.
    pub fn decode(body: &Bytes) -> Result<Self, WireError> {
        let mut message = Self::default();
        let mut fields = FieldReader::new(body);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => message.read_wantlist(value.bytes()?)?,
                2 => message
                    .add_block(WireBlock::new(Prefix::V0, body.slice_ref(value.bytes()?))?)?,
                3 => message.add_block(WireBlock::read(body, value.bytes()?)?)?,
                4 => {
                    check_limit(message.presences.len() + 1, MAX_ENTRIES)?;
                    message.presences.push(read_presence(value.bytes()?)?);
                }
                5 => message.pending_bytes = u32::try_from(value.varint()? as i32).unwrap_or(0),
                _ => {}
            }
        }
        Ok(message)
    }

    /// Builds the protocol's message. `names` are the CIDs that the driver computed for the blocks,
    /// in the same order.
    #[must_use]
    pub fn into_message(self, names: impl IntoIterator<Item = Cid>) -> Message {
        let blocks = names
            .into_iter()
            .zip(&self.blocks)
            .map(|(cid, block)| Block {
                cid,
                size: block.data.len() as u32,
            })
            .collect();
        Message {
            full: self.full,
            wants: self.wants,
            blocks,
            presences: self.presences,
            pending_bytes: self.pending_bytes,
        }
    }

    fn read_wantlist(&mut self, bytes: &[u8]) -> Result<(), WireError> {
        let mut fields = FieldReader::new(bytes);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => {
                    check_limit(self.wants.len() + 1, MAX_ENTRIES)?;
                    self.wants.push(read_want(value.bytes()?)?);
                }
                2 => self.full = value.varint()? != 0,
                _ => {}
            }
        }
        Ok(())
    }

    fn add_block(&mut self, block: WireBlock) -> Result<(), WireError> {
        check_limit(self.blocks.len() + 1, MAX_ENTRIES)?;
        self.blocks.push(block);
        Ok(())
    }
}

impl WireBlock {
    fn new(prefix: Prefix, data: Bytes) -> Result<Self, WireError> {
        check_limit(data.len(), BLOCK_LIMIT)?;
        Ok(Self { prefix, data })
    }

    fn read(body: &Bytes, bytes: &[u8]) -> Result<Self, WireError> {
        let mut prefix = None;
        let mut data = &body[..0];
        let mut fields = FieldReader::new(bytes);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => prefix = Some(Prefix::parse(value.bytes()?)?),
                2 => data = value.bytes()?,
                _ => {}
            }
        }
        let prefix = prefix.ok_or(WireError::Invalid(
            "a block has no prefix, so its CID cannot be computed",
        ))?;
        Self::new(prefix, body.slice_ref(data))
    }
}

fn check_limit(length: usize, limit: usize) -> Result<(), WireError> {
    if length > limit {
        return Err(WireError::TooLong {
            length: length as u64,
            limit: limit as u64,
        });
    }
    Ok(())
}

fn read_cid(bytes: &[u8]) -> Result<Cid, WireError> {
    check_limit(bytes.len(), CID_LIMIT)?;
    let cid = Cid::try_from(bytes).map_err(|_| WireError::Invalid("a CID is malformed"))?;
    if cid.encoded_len() == bytes.len() {
        Ok(cid)
    } else {
        Err(WireError::Invalid("bytes follow a CID"))
    }
}

fn read_want(bytes: &[u8]) -> Result<Want, WireError> {
    let mut cid = None;
    let mut want = Want {
        cid: Cid::default(),
        priority: 0,
        kind: WantKind::Block,
        cancel: false,
        send_dont_have: false,
    };
    let mut fields = FieldReader::new(bytes);
    while let Some((number, value)) = fields.next()? {
        match number {
            1 => cid = Some(read_cid(value.bytes()?)?),
            2 => want.priority = value.varint()? as i32,
            3 => want.cancel = value.varint()? != 0,
            4 if value.varint()? == 1 => want.kind = WantKind::Have,
            4 => want.kind = WantKind::Block,
            5 => want.send_dont_have = value.varint()? != 0,
            _ => {}
        }
    }
    // Proto3 does not distinguish an absent field from zero. Both mean the default priority.
    if want.priority == 0 {
        want.priority = 1;
    }
    want.cid = cid.ok_or(WireError::Invalid("a want has no CID"))?;
    Ok(want)
}

fn read_presence(bytes: &[u8]) -> Result<Presence, WireError> {
    let mut cid = None;
    let mut have = true;
    let mut fields = FieldReader::new(bytes);
    while let Some((number, value)) = fields.next()? {
        match number {
            1 => cid = Some(read_cid(value.bytes()?)?),
            2 => have = value.varint()? == 0,
            _ => {}
        }
    }
    Ok(Presence {
        cid: cid.ok_or(WireError::Invalid("a presence has no CID"))?,
        have,
    })
}
