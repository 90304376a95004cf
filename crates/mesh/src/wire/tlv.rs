//! Type-length-value fields, of which most payloads consist.
//!
//! A field is one byte of type, a length, and that many bytes. The width of the length depends on
//! the payload.

use bytes::Buf;

/// The width of a field's length.
#[derive(Clone, Copy)]
pub(super) enum Width {
    One = 1,
    Two = 2,
}

impl Width {
    /// Appends a field. The caller keeps `value` within the width's range; the rest is cut off.
    pub(super) fn put(self, out: &mut Vec<u8>, tag: u8, value: &[u8]) {
        let width = self as usize;
        let len = value.len().min((1 << (8 * width)) - 1);
        out.push(tag);
        out.extend_from_slice(&(len as u16).to_be_bytes()[2 - width..]);
        out.extend_from_slice(&value[..len]);
    }

    /// Splits `bytes` into fields. Returns `None` if the last one is incomplete.
    pub(super) fn fields(self, mut bytes: &[u8]) -> Option<Fields<'_>> {
        let mut fields = Vec::new();
        while let Ok(tag) = bytes.try_get_u8() {
            let len = bytes.try_get_uint(self as usize).ok()?;
            let (value, rest) = bytes.split_at_checked(len as usize)?;
            if fields.len() == MAX_FIELDS {
                return None;
            }
            fields.push((tag, value));
            bytes = rest;
        }
        Some(Fields(fields))
    }
}

/// The maximum number of fields in a payload. It bounds the memory for a flood of empty ones.
const MAX_FIELDS: usize = 256;

/// The fields of a payload.
pub(super) struct Fields<'a>(Vec<(u8, &'a [u8])>);

impl<'a> Fields<'a> {
    /// Returns the value of a field. If the field repeats, the last one wins, as in the apps.
    pub(super) fn get(&self, tag: u8) -> Option<&'a [u8]> {
        let field = self.0.iter().rfind(|(other, _)| *other == tag);
        field.map(|(_, value)| *value)
    }

    /// Returns the value of a field if it has exactly `N` bytes.
    pub(super) fn array<const N: usize>(&self, tag: u8) -> Option<[u8; N]> {
        self.get(tag)?.try_into().ok()
    }

    /// Returns the value of a field if it is UTF-8.
    pub(super) fn text(&self, tag: u8) -> Option<String> {
        str::from_utf8(self.get(tag)?).ok().map(str::to_owned)
    }

    pub(super) fn tags(&self) -> impl Iterator<Item = u8> {
        self.0.iter().map(|(tag, _)| *tag)
    }
}

/// Encodes a bit field: little-endian, in as few bytes as possible but at least one.
pub(super) fn encode_bits(bits: u64) -> Vec<u8> {
    let len = (u64::BITS - bits.leading_zeros()).div_ceil(8).max(1);
    bits.to_le_bytes()[..len as usize].to_vec()
}

/// Decodes the low 64 bits of a bit field.
pub(super) fn decode_bits(bytes: &[u8]) -> u64 {
    let low = bytes.iter().take(8).rev();
    low.fold(0, |bits, &byte| bits << 8 | u64::from(byte))
}
