//! Helpers shared by this crate's codecs.

use peerglass_core::codec::{put_peer, take_peer};
use peerglass_core::wire::{Directory, WireError, put_bytes_field};
use peerglass_core::{Key, Peer};

/// Writes a key as field `number`.
pub(crate) fn put_key(out: &mut Vec<u8>, number: u32, key: Key) {
    put_bytes_field(out, number, &key.to_bytes());
}

/// Decodes a key written by [`put_key`].
pub(crate) fn take_key(bytes: &[u8]) -> Result<Key, WireError> {
    let bytes = bytes.try_into();
    bytes.map_or(
        Err(WireError::Invalid("a key is not 32 bytes long")),
        |bytes| Ok(Key::from_bytes(bytes)),
    )
}

/// Writes each of `list` as a field `number`.
pub(crate) fn put_peers(out: &mut Vec<u8>, number: u32, list: &[Peer], peers: &dyn Directory) {
    list.iter()
        .for_each(|peer| put_peer(out, number, *peer, peers));
}

/// Decodes a peer written by [`put_peers`] and appends it to `list`. Fails if the list already has
/// `limit` peers.
pub(crate) fn add_peer(
    list: &mut Vec<Peer>,
    limit: usize,
    body: &[u8],
    peers: &mut dyn Directory,
) -> Result<(), WireError> {
    if list.len() >= limit {
        return Err(WireError::Invalid("the message has too many peers"));
    }
    list.push(take_peer(body, peers)?);
    Ok(())
}
