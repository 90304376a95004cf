//! [`Pins`]: the key that each dialled address has proved, like SSH's known hosts.
//!
//! ```text
//!   row = protobuf { 1: version, 2: name, 3: key, 4: carrier, 5: address, repeated }
//! ```

use std::collections::BTreeMap;

use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};
use peerglass_core::{Cx, Protocol, Saved};

use super::requests::Failure;
use crate::card::Hint;
use crate::keys::PublicKey;

const ROW: &str = "pin";
/// Later versions may add fields. Their pins are still enforced, because ignoring one would trust
/// any key.
const VERSION: u64 = 1;

#[derive(Clone, Debug, PartialEq)]
struct Pin {
    row: u64,
    key: PublicKey,
    /// The addresses at which the key was proved.
    hints: Vec<Hint>,
}

/// The pins, by name. Only the application adds to them.
#[derive(Clone, Debug, Default)]
pub(super) struct Pins {
    by_name: BTreeMap<String, Pin>,
    next_row: u64,
}

impl Pins {
    pub(super) fn restore(saved: &Saved) -> Self {
        let mut pins = Self::default();
        for (row, bytes) in saved.row(ROW) {
            pins.next_row = row + 1;
            pins.by_name.extend(Pin::decode(row, bytes));
        }
        pins
    }

    pub(super) fn key(&self, name: &str) -> Option<PublicKey> {
        self.by_name.get(name).map(|pin| pin.key)
    }

    /// Fails if `name` is pinned to another key than `shown`.
    pub(super) fn check(&self, name: &str, shown: PublicKey) -> Result<(), Failure> {
        match self.key(name) {
            Some(pinned) if pinned != shown => Err(Failure::KeyChanged { pinned, shown }),
            _ => Ok(()),
        }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = (PublicKey, &Hint)> {
        let pins = self.by_name.values();
        pins.flat_map(|pin| pin.hints.iter().map(|hint| (pin.key, hint)))
    }

    pub(super) fn insert(
        &mut self,
        name: &str,
        key: PublicKey,
        hints: Vec<Hint>,
        cx: &mut Cx<'_, impl Protocol>,
    ) {
        let before = self.by_name.get(name);
        let row = before.map_or(self.next_row, |pin| pin.row);
        let pin = Pin { row, key, hints };
        if before != Some(&pin) {
            cx.save((ROW, row), pin.encode(name));
            self.next_row = self.next_row.max(row + 1);
            self.by_name.insert(name.to_owned(), pin);
        }
    }

    /// Deletes a pin, and returns whether it existed.
    pub(super) fn remove(&mut self, name: &str, cx: &mut Cx<'_, impl Protocol>) -> bool {
        let pin = self.by_name.remove(name);
        pin.map(|pin| cx.unsave((ROW, pin.row))).is_some()
    }
}

impl Pin {
    fn encode(&self, name: &str) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, VERSION);
        put_bytes_field(&mut out, 2, name.as_bytes());
        put_bytes_field(&mut out, 3, &self.key.to_bytes());
        for hint in &self.hints {
            put_bytes_field(&mut out, 4, hint.carrier.as_bytes());
            put_bytes_field(&mut out, 5, hint.address.as_bytes());
        }
        out
    }

    fn decode(row: u64, bytes: &[u8]) -> Option<(String, Self)> {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
        let mut name = None;
        let mut key = None;
        let mut transport = None;
        let mut hints = Vec::new();
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next().ok()? {
            match field {
                2 => name = text(value.bytes().ok()?),
                3 => key = value.bytes().ok()?.try_into().ok(),
                4 => transport = text(value.bytes().ok()?),
                5 => hints.push(Hint {
                    carrier: transport.take()?,
                    address: text(value.bytes().ok()?)?,
                }),
                _ => {}
            }
        }
        let key = PublicKey::from_bytes(key?);
        Some((name?, Self { row, key, hints }))
    }
}
