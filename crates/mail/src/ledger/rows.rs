//! The encoding of the rows and control items of credits: a name, and a list of numbers.
//!
//! ```text
//!   protobuf { 1: version, 2: name, 3: key, 4: data, 5: number, repeated }
//! ```

use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};

use crate::keys::PublicKey;

const VERSION: u64 = 1;

/// A row with `N` numbers. Each kind of row uses the fields that it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Row<'a, const N: usize> {
    pub(crate) name: &'a str,
    pub(crate) key: Option<PublicKey>,
    pub(crate) data: &'a [u8],
    pub(crate) numbers: [u64; N],
}

impl<'a, const N: usize> Row<'a, N> {
    pub(crate) const fn of(numbers: [u64; N]) -> Self {
        Self {
            name: "",
            key: None,
            data: &[],
            numbers,
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, VERSION);
        if !self.name.is_empty() {
            put_bytes_field(&mut out, 2, self.name.as_bytes());
        }
        if let Some(key) = self.key {
            put_bytes_field(&mut out, 3, &key.to_bytes());
        }
        if !self.data.is_empty() {
            put_bytes_field(&mut out, 4, self.data);
        }
        for number in self.numbers {
            put_varint_field(&mut out, 5, number);
        }
        out
    }

    /// `None`: it is malformed or of another version. Further fields and numbers are skipped.
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let mut row = Self::of([0; N]);
        let mut version = 0;
        let mut count = 0;
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next().ok()? {
            match field {
                1 => version = value.varint().ok()?,
                2 => row.name = core::str::from_utf8(value.bytes().ok()?).ok()?,
                3 => row.key = Some(PublicKey::from_bytes(value.bytes().ok()?.try_into().ok()?)),
                4 => row.data = value.bytes().ok()?,
                5 if count < N => {
                    row.numbers[count] = value.varint().ok()?;
                    count += 1;
                }
                _ => {}
            }
        }
        (version == VERSION && count == N).then_some(row)
    }
}
