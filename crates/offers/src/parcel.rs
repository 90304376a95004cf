//! [`Parcel`]: the payload of a code or listing: names, sizes and tickets.

use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

/// Things in one parcel at most.
pub const MOST_ITEMS: usize = 256;
/// Bytes of a name at most: as much as file systems allow.
pub const LONGEST_NAME: usize = 1024;
/// Bytes of a ticket at most.
pub const LONGEST_TICKET: usize = 8192;

/// One thing that is shared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Item {
    /// What its owner calls it. It is a stranger's text: neither a path nor fit for a terminal.
    pub name: String,
    /// Bytes of its files.
    pub bytes: u64,
    /// All that a machine needs to fetch it.
    pub ticket: String,
}

/// Things that are handed on together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parcel {
    /// Which: [`MOST_ITEMS`] at most.
    pub items: Vec<Item>,
}

/// The fields of an item.
pub(crate) static ITEM: Format = Format(&[
    Known(1, "name", Holds::Bytes(Kind::Plain)),
    Known(2, "bytes", Holds::Number),
    Known(3, "ticket", Holds::Bytes(Kind::Plain)),
]);

impl Parcel {
    /// Bytes of all files.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let sizes = self.items.iter().map(|item| item.bytes);
        sizes.fold(0, u64::saturating_add)
    }

    /// Writes each item as a field `number`.
    pub(crate) fn put(&self, out: &mut Vec<u8>, number: u32) {
        for item in self.items.iter().take(MOST_ITEMS) {
            let mut body = Vec::new();
            put_bytes_field(&mut body, 1, item.name.as_bytes());
            put_varint_field(&mut body, 2, item.bytes);
            put_bytes_field(&mut body, 3, item.ticket.as_bytes());
            put_bytes_field(out, number, &body);
        }
    }

    /// Adds an item that [`Parcel::put`] has written.
    pub(crate) fn add(&mut self, body: &[u8]) -> Result<(), WireError> {
        if self.items.len() >= MOST_ITEMS {
            return Err(WireError::Invalid("more things than a parcel may hold"));
        }
        let (mut item, mut fields) = (Item::default(), FieldReader::new(body));
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => item.name = text(value.bytes()?, LONGEST_NAME)?,
                2 => item.bytes = value.varint()?,
                3 => item.ticket = text(value.bytes()?, LONGEST_TICKET)?,
                _ => {}
            }
        }
        self.items.push(item);
        Ok(())
    }
}

/// A text of a stranger.
pub(crate) fn text(bytes: &[u8], longest: usize) -> Result<String, WireError> {
    if bytes.len() > longest {
        return Err(WireError::TooLong {
            length: bytes.len() as u64,
            limit: longest as u64,
        });
    }
    match core::str::from_utf8(bytes) {
        Ok(text) => Ok(text.to_owned()),
        Err(_) => Err(WireError::Invalid("a text is not in UTF-8")),
    }
}
