//! Encodes messages, either with their block data or as the bytes that surround it.
//!
//! Fields are written in numeric order and defaults are omitted, as in protobuf's canonical form.

use peerglass_core::wire::{
    bytes_field_len, put_bytes_field, put_frame, put_varint, put_varint_field, varint_field_len,
    varint_len,
};
use peerglass_store::Cid;

use super::{Prefix, Version};
use crate::{Message, Presence, Want, WantKind};

/// The bytes of a frame before and after the data of its one block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Split {
    /// The length prefix and all fields before the data.
    pub head: Vec<u8>,
    /// The fields after the data. Usually empty.
    pub tail: Vec<u8>,
}

/// Encodes `message` as a frame. `data` holds the contents of its blocks, in the same order. Use
/// this for messages with small blocks or none.
///
/// Blocks without data are omitted, so `&[]` encodes everything else.
#[must_use]
pub fn encode(message: &Message, version: Version, data: &[&[u8]]) -> Vec<u8> {
    let mut body = Vec::with_capacity(
        64 + 48 * (message.wants.len() + message.presences.len())
            + data.iter().map(|data| data.len() + 16).sum::<usize>(),
    );
    put_before(&mut body, message);
    for (block, data) in message.blocks.iter().zip(data) {
        put_block_head(&mut body, &block.cid, version, data.len());
        body.extend_from_slice(data);
    }
    put_after(&mut body, message);
    let mut frame = Vec::with_capacity(body.len() + 5);
    put_frame(&mut frame, &body);
    frame
}

/// Encodes the frame around the single block of `message`, which has `data_len` bytes. The driver
/// writes the head, the data and the tail.
///
/// A message with no block or several is encoded without blocks: use [`encode`] instead.
#[must_use]
pub fn split(message: &Message, version: Version, data_len: usize) -> Split {
    let [block] = &message.blocks[..] else {
        return Split {
            head: encode(message, version, &[]),
            tail: Vec::new(),
        };
    };
    let mut fields = Vec::with_capacity(64);
    put_before(&mut fields, message);
    put_block_head(&mut fields, &block.cid, version, data_len);
    let mut tail = Vec::new();
    put_after(&mut tail, message);
    let mut head = Vec::with_capacity(fields.len() + 5);
    put_varint(&mut head, (fields.len() + data_len + tail.len()) as u64);
    head.append(&mut fields);
    Split { head, tail }
}

/// Returns the version 1.2 frame of `message` up to the data of its first block, or the whole frame
/// if it has no block. The complete frame has [`wire_len`] bytes.
#[must_use]
pub fn head(message: &Message) -> Vec<u8> {
    let Some(block) = message.blocks.first() else {
        return encode(message, Version::V1_2, &[]);
    };
    let mut head = Vec::with_capacity(96);
    put_varint(&mut head, body_len(message) as u64);
    put_before(&mut head, message);
    put_block_head(&mut head, &block.cid, Version::V1_2, block.size as usize);
    head
}

/// Returns the size of `message` as a version 1.2 frame, including the length prefix and block
/// data.
#[must_use]
pub fn wire_len(message: &Message) -> usize {
    let body = body_len(message);
    varint_len(body as u64) + body
}

/// Returns the size of `message` as a version 1.2 frame, excluding the length prefix.
#[must_use]
pub fn body_len(message: &Message) -> usize {
    let mut body = 0;
    if has_wantlist(message) {
        body += bytes_field_len(1, wantlist_len(message));
    }
    for block in &message.blocks {
        body += bytes_field_len(3, block_len(&block.cid, block.size as usize));
    }
    for presence in &message.presences {
        body += bytes_field_len(4, presence_len(presence));
    }
    if message.pending_bytes > 0 {
        body += varint_field_len(5, u64::from(message.pending_bytes));
    }
    body
}

/// Appends the tag and the length of a bytes field, whose contents follow.
fn put_field_head(out: &mut Vec<u8>, number: u64, length: usize) {
    put_varint(out, number << 3 | 2);
    put_varint(out, length as u64);
}

/// Appends the field that precedes the blocks: the wantlist.
fn put_before(out: &mut Vec<u8>, message: &Message) {
    if !has_wantlist(message) {
        return;
    }
    put_field_head(out, 1, wantlist_len(message));
    for want in &message.wants {
        put_field_head(out, 1, want_len(want));
        put_want(out, want);
    }
    if message.full {
        put_varint_field(out, 2, 1);
    }
}

fn put_block_head(out: &mut Vec<u8>, cid: &Cid, version: Version, data_len: usize) {
    if version == Version::V1_0 {
        return put_field_head(out, 2, data_len);
    }
    put_field_head(out, 3, block_len(cid, data_len));
    put_bytes_field(out, 1, &Prefix::of(cid).to_bytes());
    put_field_head(out, 2, data_len);
}

/// Appends the fields that follow the blocks: the presences and the pending bytes.
fn put_after(out: &mut Vec<u8>, message: &Message) {
    for presence in &message.presences {
        put_field_head(out, 4, presence_len(presence));
        put_bytes_field(out, 1, &presence.cid.to_bytes());
        if !presence.have {
            put_varint_field(out, 2, 1);
        }
    }
    if message.pending_bytes > 0 {
        put_varint_field(out, 5, u64::from(message.pending_bytes));
    }
}

fn has_wantlist(message: &Message) -> bool {
    message.full || !message.wants.is_empty()
}

fn put_want(out: &mut Vec<u8>, want: &Want) {
    put_bytes_field(out, 1, &want.cid.to_bytes());
    for (number, value) in want_numbers(want) {
        if value != 0 {
            put_varint_field(out, number, value);
        }
    }
}

/// Returns a want's fields after its CID. A negative priority takes ten bytes, as a protobuf int32.
fn want_numbers(want: &Want) -> [(u32, u64); 4] {
    let have = u64::from(want.kind == WantKind::Have);
    [
        (2, i64::from(want.priority) as u64),
        (3, u64::from(want.cancel)),
        (4, have),
        (5, u64::from(want.send_dont_have)),
    ]
}

fn want_len(want: &Want) -> usize {
    let numbers: usize = want_numbers(want)
        .iter()
        .filter(|(_, value)| *value != 0)
        .map(|(number, value)| varint_field_len(*number, *value))
        .sum();
    bytes_field_len(1, want.cid.encoded_len()) + numbers
}

fn wantlist_len(message: &Message) -> usize {
    let entries: usize = message
        .wants
        .iter()
        .map(|want| bytes_field_len(1, want_len(want)))
        .sum();
    entries + usize::from(message.full) * varint_field_len(2, 1)
}

fn block_len(cid: &Cid, data_len: usize) -> usize {
    let prefix = Prefix::of(cid).varints().map(varint_len).iter().sum();
    bytes_field_len(1, prefix) + bytes_field_len(2, data_len)
}

fn presence_len(presence: &Presence) -> usize {
    bytes_field_len(1, presence.cid.encoded_len())
        + usize::from(!presence.have) * varint_field_len(2, 1)
}
