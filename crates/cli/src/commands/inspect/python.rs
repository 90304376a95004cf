//! The fields of a message of a protocol written in Python.
//!
//! Each value begins with a type tag (`crates/py/src/data/wire.rs` has the table), so a message can
//! be dissected without its class.

use peerglass_core::layout::Kind;
use peerglass_core::wire::{FieldReader, take_bytes, take_varint};

use super::packet::{Field, MAX_VALUE_BYTES, format_id, hex};

/// Maximum nesting of values, as in the encoder.
const DEPTH: usize = 64;

/// Returns the fields of a frame, if it is exactly one Python value whose name in the records is
/// `name`.
pub(super) fn fields(wire: &[u8], name: &str) -> Option<Vec<Field>> {
    let mut dissector = Dissector {
        wire,
        rest: wire,
        fields: Vec::new(),
    };
    let length = dissector.number()?;
    let head = Field::new(wire, 0..dissector.at(), 0, "length", length.to_string());
    dissector.fields.push(head);
    // A message is named after its class or its text, which a frame of another protocol that
    // happens to parse would not contain.
    let mut windows = dissector.rest.windows(name.len().max(1));
    let is_named = name == "value" || windows.any(|window| window == name.as_bytes());
    dissector.value(0)?;
    (is_named && dissector.rest.is_empty()).then_some(dissector.fields)
}

struct Dissector<'a> {
    wire: &'a [u8],
    rest: &'a [u8],
    fields: Vec<Field>,
}

impl<'a> Dissector<'a> {
    /// Adds the next value, and the values inside it.
    fn value(&mut self, depth: usize) -> Option<()> {
        let start = self.at();
        let index = self.fields.len();
        let (name, value, inside) = self.head().filter(|_| depth < DEPTH)?;
        let field = Field::new(self.wire, start..self.at(), depth, name, value);
        self.fields.push(field);
        (0..inside).try_for_each(|_| self.value(depth + 1))?;
        self.fields[index].end = self.at();
        Some(())
    }

    /// Reads a value without its nested values. Returns its type, its contents and the number of
    /// nested values.
    fn head(&mut self) -> Option<(&'static str, String, u64)> {
        let kind = *self.rest.split_off_first()?;
        let (name, value) = match kind {
            0 => ("None", String::new()),
            1 => ("bool", "False".to_owned()),
            2 => ("bool", "True".to_owned()),
            3 => {
                let zigzag = self.number()?;
                let number = (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed();
                ("int", number.to_string())
            }
            4 => {
                let bytes = take_bytes(&mut self.rest, 8).ok()?.try_into().ok()?;
                ("float", format!("{:?}", f64::from_le_bytes(bytes)))
            }
            5 => ("str", format!("{:?}", self.text()?)),
            6 => ("bytes", hex(self.bytes()?, MAX_VALUE_BYTES, "")),
            8 => return self.collection("list", 1),
            9 => return self.collection("tuple", 1),
            10 => {
                let (_, id) = FieldReader::new(self.bytes()?).next().ok()??;
                let id = format_id(id.bytes().ok()?, Kind::PeerId);
                ("Peer", id.unwrap_or_default())
            }
            11 => return self.collection("set", 1),
            12 => return self.collection("dict", 2),
            13 => {
                let class = self.text()?.escape_debug().to_string();
                return Some(("instance", class, self.number()?));
            }
            14 => (
                "int",
                format!("0x{}", hex(self.bytes()?, MAX_VALUE_BYTES, "")),
            ),
            15 => (
                "int",
                format!("-0x{}", hex(self.bytes()?, MAX_VALUE_BYTES, "")),
            ),
            16 => return self.collection("frozenset", 1),
            _ => return None,
        };
        Some((name, value, 0))
    }

    /// Reads the length of a collection that has `each` values for an item.
    fn collection(&mut self, name: &'static str, each: u64) -> Option<(&'static str, String, u64)> {
        let length = self.number()?;
        Some((name, format!("length {length}"), length.checked_mul(each)?))
    }

    fn text(&mut self) -> Option<&'a str> {
        str::from_utf8(self.bytes()?).ok()
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        take_bytes(&mut self.rest, length).ok()
    }

    fn number(&mut self) -> Option<u64> {
        take_varint(&mut self.rest).ok()
    }

    fn at(&self) -> usize {
        self.wire.len() - self.rest.len()
    }
}
