//! What Peerglass keeps for itself, known by what it is.
//!
//! A data directory may be reached by any path, through links and mounts, and may be that of
//! another node. So it is not known by its name, but by the files in it; and a private key by its
//! bytes, wherever a copy of it lies.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use peerglass_core::wire::FieldReader;
use peerglass_core::{pasted, text};

use crate::platform::{is_in_use, open_for_reading, read_exact_at};

/// The index in a data directory.
pub(crate) const INDEX: &str = "index.redb";
/// The name of the folder of what is published, as text.
pub(crate) const PUBLISHED: &str = "published";
/// The private key of a node.
pub(crate) const IDENTITY: &str = "identity.key";
/// The directory with the records of downloads.
pub(crate) const RECORDS: &str = "download-records";
/// What stands beside the index: at least one of these.
const BESIDE: [&str; 3] = [IDENTITY, "blocks", "unfinished"];
/// Directories that programs of ours make in a data directory.
const WITHIN: [&str; 14] = [
    INDEX,
    IDENTITY,
    "blocks",
    "unfinished",
    "get",
    "share",
    "protocols",
    "peerglass.sock",
    "node.log",
    "checked.json",
    "daemon.json",
    PUBLISHED,
    "followed",
    RECORDS,
];
/// Names that hardly another database has all of: the tables of an index, and the table and row in
/// which a messenger keeps its private key.
const NAMES: [&[&[u8]]; 2] = [&[b"inline", b"places", b"roots"], &[b"saved", b"secret"]];
/// How much of a database is looked at at once, and how much of that again with the next piece.
const PIECE: u64 = 1 << 20;
const OVERLAP: u64 = 16;
/// What every redb database begins with.
const DATABASE: [u8; 9] = *b"redb\x1a\x0a\xa9\x0d\x0a";
/// No private key takes more bytes.
pub(crate) const MAX_KEY: u64 = 8192;
/// What an invitation to a closed group begins with. Its secret follows, as 64 digits.
pub const INVITATION: &str = "peerglass-invitation-1 ";

/// Whether a node keeps its key, index and blocks in `directory`.
pub(crate) fn is_data_directory(directory: &Path) -> bool {
    let mut start = [0; DATABASE.len()];
    let index =
        open_for_reading(&directory.join(INDEX)).and_then(|mut file| file.read_exact(&mut start));
    // On Windows, the index of a running node cannot be read.
    let is_index = index.map_or_else(|error| is_in_use(&error), |()| start == DATABASE);
    is_index && BESIDE.iter().any(|name| directory.join(name).exists())
}

/// Whether `file` is one of our databases, or a copy of one. An index tells of files that are not
/// shared; a messenger's holds its key and all that was said.
pub(crate) fn is_database(file: &File, size: u64) -> std::io::Result<bool> {
    let (mut piece, mut at) = (Vec::new(), 0);
    let mut missing = NAMES.map(<[_]>::to_vec);
    while !missing.iter().any(Vec::is_empty) && at < size {
        let length = (size - at).min(PIECE);
        read_exact_at(file, &mut piece, length as usize, at)?;
        if at == 0 && !piece.starts_with(&DATABASE) {
            return Ok(false);
        }
        for names in &mut missing {
            names.retain(|name| !piece.windows(name.len()).any(|bytes| bytes == *name));
        }
        // A name may stand across two pieces.
        at += if length == PIECE {
            PIECE - OVERLAP
        } else {
            length
        };
    }
    Ok(missing.iter().any(Vec::is_empty))
}

/// Whether `path` is a data directory or something that a node keeps in one.
///
/// Users may keep files of their own beside a node's: these are not meant.
pub(crate) fn belongs_to_a_node(path: &Path) -> bool {
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    if is_data_directory(&path) {
        return true;
    }
    let mut below = path.as_path();
    while let (Some(directory), Some(name)) = (below.parent(), below.file_name()) {
        if WITHIN.iter().any(|own| name == *own) && is_data_directory(directory) {
            return true;
        }
        below = directory;
    }
    false
}

/// Whether a block of this size has to be read to know that it is no secret: a key of a node, which is
/// Ed25519 in libp2p's encoding, or an invitation, perhaps in UTF-16 or with other line endings.
pub(crate) fn may_be_secret(size: u32) -> bool {
    let invitation = INVITATION.len() as u32 + 64;
    size == 68 || (invitation..=2 * (invitation + 8)).contains(&size)
}

/// Whether whoever has `bytes` could pass for somebody else.
pub(crate) fn is_secret(bytes: &[u8]) -> bool {
    let is_invitation = |text: String| pasted::has_prefix(&text, INVITATION.trim_end());
    is_private_key(bytes)
        || bytes.starts_with(INVITATION.as_bytes())
        || u32::try_from(bytes.len()).is_ok_and(may_be_secret)
            && text::decode(bytes).is_some_and(is_invitation)
}

/// Whether `bytes` are a private key in libp2p's encoding (specification: peer-ids), which is what
/// a node's `identity.key` holds.
pub(crate) fn is_private_key(bytes: &[u8]) -> bool {
    // Type and key, nothing else: the most files are told apart by their first bytes.
    if bytes.len() as u64 > MAX_KEY || !bytes.starts_with(&[0x08]) {
        return false;
    }
    let (mut kind, mut key, mut fields) = (None, None, FieldReader::new(bytes));
    loop {
        match fields.next() {
            Ok(None) => break,
            Ok(Some((1, value))) if kind.is_none() => kind = value.varint().ok(),
            Ok(Some((2, value))) if key.is_none() => key = value.bytes().ok(),
            _ => return false,
        }
    }
    // RSA and ECDSA keys are DER: a private one begins with its version, a public one does not.
    let der = |key: &[u8]| {
        let header = match key {
            [0x30, length, ..] if *length < 0x80 => 2,
            [0x30, 0x81, ..] => 3,
            [0x30, 0x82, ..] => 4,
            _ => return false,
        };
        key.get(header..)
            .is_some_and(|inner| inner.starts_with(&[0x02, 0x01]))
    };
    match (kind, key) {
        (Some(0 | 3), Some(key)) => der(key),
        (Some(1), Some(key)) => matches!(key.len(), 64 | 96),
        (Some(2), Some(key)) => key.len() == 32,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn encoded(kind: u8, key: &[u8]) -> Vec<u8> {
        let mut out = vec![0x08, kind];
        peerglass_core::wire::put_bytes_field(&mut out, 2, key);
        out
    }

    #[test]
    fn private_keys_are_known_by_their_bytes_and_public_ones_are_no_secret() {
        let rsa = [&[0x30, 0x82, 0x04, 0xa3, 0x02, 0x01, 0x00][..], &[7; 1192]].concat();
        let ecdsa = [&[0x30, 0x77, 0x02, 0x01, 0x01][..], &[7; 116]].concat();
        for (kind, key) in [(1, &[7; 64][..]), (2, &[7; 32]), (0, &rsa), (3, &ecdsa)] {
            assert!(is_private_key(&encoded(kind, key)), "{kind}");
            assert!(!is_private_key(&[&encoded(kind, key)[..], b"x"].concat()));
        }
        let rsa = [&[0x30, 0x82, 0x01, 0x22, 0x30, 0x0d][..], &[7; 288]].concat();
        for (kind, key) in [(1, &[7; 32][..]), (2, &[7; 33]), (0, &rsa)] {
            assert!(!is_private_key(&encoded(kind, key)), "{kind}");
        }
        assert!(!is_private_key(b"") && !is_private_key(b"\x08"));
        for cut in [
            &[0x30][..],
            &[0x30, 0x81],
            &[0x30, 0x82],
            &[0x30, 0x82, 0x04],
        ] {
            assert!(!is_private_key(&encoded(0, cut)));
        }
    }

    proptest! {
        #[test]
        fn any_bytes_are_looked_at_without_panic(mut bytes: Vec<u8>) {
            is_private_key(&bytes);
            bytes.insert(0, 0x08);
            is_private_key(&bytes);
        }
    }
}
