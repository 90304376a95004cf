//! The lines that a Maelstrom node writes.

use peerglass_maelstrom::reencode;

pub(crate) fn line(bytes: &[u8]) {
    if let Some(line) = reencode(bytes) {
        assert_eq!(reencode(line.as_bytes()), Some(line));
    }
}
