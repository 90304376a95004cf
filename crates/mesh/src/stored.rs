//! The saved state of a peer.
//!
//! Every record starts with a format version. A record of another version is skipped. Numbers are
//! big-endian, and parentheses give lengths in bytes. A *contact* is a peer to which this one has
//! sent a private message, and a *depositor* is the peer from which an envelope was received.
//!
//! | name | number | contents |
//! |---|---|---|
//! | `identity` | 0 | secret (32), nickname |
//! | `peer` | peer id | whether it is a contact (1), its announce packet |
//! | `public` | start of the packet id | the packet |
//! | `outbox` | sequence | nonce (8), caller's id (8), recipient (8), expiry (8), text |
//! | `received` | sequence | hash of author and message id (16) |
//! | `envelope` | start of the ciphertext's hash | depositor (8), the envelope |
//!
//! Sessions are never saved: their keys end with the process, and a counter cannot be reused.

use peerglass_core::{Cx, Saved};

use crate::Mesh;

const VERSION: u8 = 1;

pub(crate) const IDENTITY: &str = "identity";
pub(crate) const PEER: &str = "peer";
pub(crate) const PUBLIC: &str = "public";
pub(crate) const OUTBOX: &str = "outbox";
pub(crate) const RECEIVED: &str = "received";
pub(crate) const ENVELOPE: &str = "envelope";

/// Saves the concatenation of `fields`.
pub(crate) fn save(name: &'static str, number: u64, fields: &[&[u8]], cx: &mut Cx<'_, Mesh>) {
    let mut record = vec![VERSION];
    for field in fields {
        record.extend_from_slice(field);
    }
    cx.save((name, number), record);
}

/// Returns the readable records of one name, in the order of their numbers.
pub(crate) fn load<'a>(
    name: &'static str,
    saved: &'a Saved,
) -> impl Iterator<Item = (u64, &'a [u8])> {
    let records = saved.row(name);
    records.filter_map(|(number, record)| Some((number, record.strip_prefix(&[VERSION])?)))
}

/// Takes a field of `N` bytes off the front of `record`.
pub(crate) fn take<const N: usize>(record: &mut &[u8]) -> Option<[u8; N]> {
    let (field, rest) = record.split_first_chunk()?;
    *record = rest;
    Some(*field)
}
