//! Formatting that messages and results share.

use std::fmt::Display;
use std::path::Path;

use peerglass_core::plain::one_line;

/// `1 block`, `2 blocks`.
pub fn count(number: u64, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}

/// A name of a file in a text for people.
pub fn name(path: &Path) -> impl Display + '_ {
    one_line(path.display())
}

/// Bytes as `status` names a closed group, and others a hash.
pub(crate) fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}
