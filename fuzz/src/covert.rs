//! Covert HTTPS: access lines, the opening handshake, and the records of a session.

use peerglass_net::transports::covert::fuzzing;
pub(crate) use peerglass_net::transports::covert::fuzzing::upgrade;

pub(crate) fn line(bytes: &[u8]) {
    fuzzing::line(&String::from_utf8_lossy(bytes));
}

/// The input is a sequence of records, each after one byte with its length.
pub(crate) fn records(mut bytes: &[u8]) {
    fuzzing::records(std::iter::from_fn(|| {
        let (length, rest) = bytes.split_first()?;
        let (record, rest) = rest.split_at_checked(usize::from(*length))?;
        bytes = rest;
        Some(record)
    }));
}
