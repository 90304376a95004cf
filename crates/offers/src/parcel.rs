//! [`Parcel`]: the payload of a code or listing: names, sizes and tickets.

use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

/// The maximum number of items in one payload.
pub const MOST_ITEMS: usize = 256;
/// The maximum length of a name in bytes. It covers the limits of file systems.
pub const LONGEST_NAME: usize = 1024;
/// The maximum length of a ticket in bytes.
pub const LONGEST_TICKET: usize = 8192;

/// The description of one share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Item {
    /// The name chosen by the owner. It is untrusted: do not use it as a path or print it
    /// unescaped.
    pub name: String,
    /// The total size of the share's files in bytes.
    pub bytes: u64,
    /// The ticket, which holds everything needed to fetch the share.
    pub ticket: String,
}

/// A list of shares that is delivered in one message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parcel {
    /// The shares, at most [`MOST_ITEMS`].
    pub items: Vec<Item>,
}

/// The field layout of an item.
pub(crate) static ITEM: Format = Format(&[
    Known(1, "name", Holds::Bytes(Kind::Plain)),
    Known(2, "bytes", Holds::Number),
    Known(3, "ticket", Holds::Bytes(Kind::Plain)),
]);

impl Parcel {
    /// Returns the total size of all shares in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let sizes = self.items.iter().map(|item| item.bytes);
        sizes.fold(0, u64::saturating_add)
    }

    /// Encodes the items as the repeated field `number`.
    pub(crate) fn put(&self, out: &mut Vec<u8>, number: u32) {
        for item in self.items.iter().take(MOST_ITEMS) {
            let mut body = Vec::new();
            put_bytes_field(&mut body, 1, item.name.as_bytes());
            put_varint_field(&mut body, 2, item.bytes);
            put_bytes_field(&mut body, 3, item.ticket.as_bytes());
            put_bytes_field(out, number, &body);
        }
    }

    /// Decodes and appends an item that [`Parcel::put`] has written.
    pub(crate) fn add(&mut self, body: &[u8]) -> Result<(), WireError> {
        if self.items.len() >= MOST_ITEMS {
            return Err(WireError::Invalid("the payload has too many items"));
        }
        let mut item = Item::default();
        let mut fields = FieldReader::new(body);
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

/// Decodes untrusted UTF-8 text of at most `max_len` bytes.
pub(crate) fn text(bytes: &[u8], max_len: usize) -> Result<String, WireError> {
    if bytes.len() > max_len {
        return Err(WireError::TooLong {
            length: bytes.len() as u64,
            limit: max_len as u64,
        });
    }
    match core::str::from_utf8(bytes) {
        Ok(text) => Ok(text.to_owned()),
        Err(_) => Err(WireError::Invalid("a text is not in UTF-8")),
    }
}
