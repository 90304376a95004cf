//! Recognises Peerglass's own files and secrets by their content.
//!
//! A data directory may be reached by any path, through links and mounts, and may belong to another
//! node. It is therefore recognised by the files in it, not by its name. A private key is
//! recognised by its bytes, wherever a copy is stored.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use peerglass_core::internal::pasted;
use peerglass_core::text;
use peerglass_core::wire::FieldReader;

use crate::platform::{is_in_use, open_for_reading, read_exact_at};
use crate::private;

/// The index in a data directory.
pub(crate) const INDEX: &str = "index.redb";
/// The file that holds the CID of the published folder, as text.
pub(crate) const PUBLISHED: &str = "published";
/// The private key of a node.
pub(crate) const IDENTITY: &str = "identity.key";
/// The directory with the records of downloads.
pub(crate) const RECORDS: &str = "download-records";
/// The suffix of the directory that holds what was displaced from a copy.
pub(crate) const BIN: &str = ".peerglass-bin";
/// The suffix of the directory into which an update downloads.
pub(crate) const STAGING: &str = ".peerglass-update";
/// The `.part` of a download whose output is a whole disk, inside that disk.
pub(crate) const INNER_PART: &str = ".peerglass-download.part";
/// The prefix of the directories with blocks whose index was lost.
pub(crate) const LOST: &str = "blocks.lost-";
/// A data directory has at least one of these next to its index.
const INDEX_SIBLINGS: [&str; 3] = [IDENTITY, "blocks", "unfinished"];
/// The files that Peerglass creates in a data directory.
pub(crate) const FILES: [&str; 12] = [
    INDEX,
    IDENTITY,
    PUBLISHED,
    "checked.json",
    "daemon.json",
    "friends",
    "ipfs_peers",
    "known_relays",
    "listens",
    "met",
    "node.log",
    "peerglass.sock",
];
/// Sets of names that another database is unlikely to contain in full: the tables of an index, and
/// the table and key under which a messaging peer keeps its private key.
const DATABASE_SIGNATURES: [&[&[u8]]; 2] =
    [&[b"inline", b"places", b"roots"], &[b"saved", b"secret"]];
/// Bytes of a database scanned at a time, and the overlap between consecutive pieces.
const SCAN_BYTES: u64 = 1 << 20;
const OVERLAP: u64 = 16;
/// The magic number of a redb database.
const REDB_MAGIC: [u8; 9] = *b"redb\x1a\x0a\xa9\x0d\x0a";
/// Maximum size of a private key, in bytes.
pub(crate) const MAX_KEY: u64 = 8192;
/// The prefix of an invitation to a closed group. Its secret follows, as 64 digits.
pub const INVITATION: &str = "peerglass-invitation-1 ";

/// Returns whether `name` is that of a bin.
#[must_use]
pub fn is_bin(name: &[u8]) -> bool {
    name.starts_with(b".") && name.ends_with(BIN.as_bytes())
}

/// Returns whether an entry of this `name` is never shared or delivered.
pub(crate) fn is_reserved(name: &[u8]) -> bool {
    is_bin(name) || name == INNER_PART.as_bytes()
}

/// Returns whether `out` is the output of an update's download.
pub(crate) fn is_staged(out: &Path) -> bool {
    let directory = out.parent().unwrap_or(out).as_os_str();
    directory.as_encoded_bytes().ends_with(STAGING.as_bytes())
}

/// Whether a node keeps its key, index and blocks in `directory`.
pub(crate) fn is_data_directory(directory: &Path) -> bool {
    let mut start = [0; REDB_MAGIC.len()];
    let index =
        open_for_reading(&directory.join(INDEX)).and_then(|mut file| file.read_exact(&mut start));
    // On Windows, the index of a running node cannot be read.
    let is_index = index.map_or_else(|error| is_in_use(&error), |()| start == REDB_MAGIC);
    is_index
        && INDEX_SIBLINGS
            .iter()
            .any(|name| directory.join(name).exists())
}

/// Returns whether `file` is a Peerglass database or a copy of one. An index reveals files that are
/// not shared; a messaging peer's database holds its key and all messages.
pub(crate) fn is_database(file: &File, size: u64) -> std::io::Result<bool> {
    let mut piece = Vec::new();
    read_exact_at(
        file,
        &mut piece,
        size.min(REDB_MAGIC.len() as u64) as usize,
        0,
    )?;
    if piece != REDB_MAGIC {
        return Ok(false);
    }
    let mut at = 0;
    let mut missing = DATABASE_SIGNATURES.map(<[_]>::to_vec);
    while !missing.iter().any(Vec::is_empty) && at < size {
        let length = (size - at).min(SCAN_BYTES);
        read_exact_at(file, &mut piece, length as usize, at)?;
        for names in &mut missing {
            names.retain(|name| !piece.windows(name.len()).any(|bytes| bytes == *name));
        }
        // A name may span two pieces.
        at += if length == SCAN_BYTES {
            SCAN_BYTES - OVERLAP
        } else {
            length
        };
    }
    Ok(missing.iter().any(Vec::is_empty))
}

/// Returns whether `path` is a data directory or one of the node's entries in it.
///
/// The user's own files in a data directory do not count.
pub(crate) fn belongs_to_a_node(path: &Path) -> bool {
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    if is_data_directory(&path) {
        return true;
    }
    let mut below = path.as_path();
    while let (Some(directory), Some(name)) = (below.parent(), below.file_name()) {
        if name.to_str().is_some_and(is_nodes_entry) && is_data_directory(directory) {
            return true;
        }
        below = directory;
    }
    false
}

/// Whether Peerglass uses `name` for an entry of a data directory. Such an entry is never shared.
fn is_nodes_entry(name: &str) -> bool {
    FILES.contains(&name) || name.starts_with(private::TEMPORARY) || expected_in(name).is_some()
}

/// Returns a test for the entries of `directory`, if Peerglass creates one of that name.
pub(crate) fn expected_in(directory: &str) -> Option<fn(&Path) -> bool> {
    let is_expected: fn(&Path) -> bool = match directory {
        _ if directory.starts_with(LOST) => |_| true,
        "blocks" => |it| u8::from_str_radix(name(it), 16).is_ok(),
        "share" => |it| name(it) == "piped" || name(it).parse::<u64>().is_ok(),
        "unfinished" => |it| name(it).parse::<u64>().is_ok(),
        RECORDS => |it| u128::from_str_radix(name(&it.with_extension("")), 16).is_ok(),
        "chat" => |it| name(it).starts_with('@'),
        "followed" => |it| name(it).ends_with(".json"),
        "protocols" => |it| name(it).ends_with(".redb"),
        "get" => |it| {
            let name = name(it);
            it.join(INDEX).exists() || name.starts_with("code-") || name.contains(".out")
        },
        _ => return None,
    };
    Some(is_expected)
}

pub(crate) fn name(path: &Path) -> &str {
    let name = path.file_name().and_then(|name| name.to_str());
    name.unwrap_or_default()
}

/// Returns whether a block of this size must be read to rule out a secret: a node key (Ed25519 in
/// libp2p's encoding), or an invitation, possibly in UTF-16 or with other line endings.
pub(crate) fn may_be_secret(size: u32) -> bool {
    let invitation = INVITATION.len() as u32 + 64;
    size == 68 || (invitation..=2 * (invitation + 8)).contains(&size)
}

/// Returns whether `bytes` are a credential: a private key or an invitation.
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
    // A key has only the fields type and data. The first byte rules out most files.
    if bytes.len() as u64 > MAX_KEY || !bytes.starts_with(&[0x08]) {
        return false;
    }
    let mut kind = None;
    let mut key = None;
    let mut fields = FieldReader::new(bytes);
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
    fn private_keys_are_detected_and_public_keys_are_not() {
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
        fn secret_detection_never_panics(mut bytes: Vec<u8>) {
            is_private_key(&bytes);
            bytes.insert(0, 0x08);
            is_private_key(&bytes);
        }
    }
}
