//! Checks the structure of JSON and MessagePack before a value is built from it.
//!
//! Five bytes of MessagePack can claim an array of four billion elements, and decoders reserve
//! memory by such claims. This pass visits every element and keeps none. If it succeeds, every
//! claimed length is backed by data and the nesting is limited, so the decoder that runs next, in
//! Rust or in Python, needs memory in proportion to the body and a bounded stack.

use std::fmt;

use rmp_serde::decode::Error::{InvalidDataRead, InvalidMarkerRead};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::Payload;

pub(super) fn check_json(body: &[u8]) -> Result<(), String> {
    let mut reader = serde_json::Deserializer::from_slice(body);
    let checked = Skip::TOP.deserialize(&mut reader);
    checked
        .and_then(|()| reader.end())
        .map_err(|why| why.to_string())
}

pub(super) fn check_msgpack(mut body: &[u8]) -> Result<(), String> {
    match Skip::TOP.deserialize(&mut rmp_serde::Deserializer::new(&mut body)) {
        Ok(()) if body.is_empty() => Ok(()),
        Ok(()) => Err(format!("{} bytes follow the value", body.len())),
        Err(InvalidDataRead(_) | InvalidMarkerRead(_)) => {
            Err("it is truncated, or claims a length that it does not have".to_owned())
        }
        Err(why) => Err(why.to_string()),
    }
}

/// Skips one value. Unlike serde's `IgnoredAny`, it limits the nesting.
#[derive(Clone, Copy)]
struct Skip {
    levels_left: usize,
}

impl Skip {
    const TOP: Self = Self {
        levels_left: Payload::MAX_DEPTH,
    };

    fn nested<E: Error>(self) -> Result<Self, E> {
        let limit = Payload::MAX_DEPTH;
        let too_deep = || E::custom(format_args!("it is nested more than {limit} levels deep"));
        let levels_left = self.levels_left.checked_sub(1).ok_or_else(too_deep)?;
        Ok(Self { levels_left })
    }
}

impl<'de> DeserializeSeed<'de> for Skip {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<(), D::Error> {
        reader.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Skip {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        let skip = self.nested()?;
        while elements.next_element_seed(skip)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let skip = self.nested()?;
        while entries.next_entry_seed(skip, skip)?.is_some() {}
        Ok(())
    }

    /// An extension type of MessagePack.
    fn visit_newtype_struct<D: Deserializer<'de>>(self, reader: D) -> Result<(), D::Error> {
        self.deserialize(reader)
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_bytes<E: Error>(self, _: &[u8]) -> Result<(), E> {
        Ok(())
    }
}
