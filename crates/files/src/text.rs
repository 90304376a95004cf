//! Formatting that messages and results share.

use std::fmt::Display;
use std::path::Path;

use peerglass_core::plain::one_line;

/// Formats a number with its noun: `1 block`, `2 blocks`.
pub fn count(number: u64, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}

/// Formats a path with control characters escaped.
pub fn name(path: &Path) -> impl Display + '_ {
    one_line(path.display())
}

/// Encodes bytes as lower-case hexadecimal.
pub(crate) fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}
