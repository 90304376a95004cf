//! [`Data`] as bytes, on the wire and on disk: one byte for the kind of a value, then its contents.
//!
//! | kind | value | contents |
//! |---|---|---|
//! | 0, 1, 2 | `None`, `False`, `True` | |
//! | 3 | `int` of 64 bits | zigzag varint |
//! | 4 | `float` | 8 bytes, little-endian |
//! | 5, 6 | `str`, `bytes` | length, bytes |
//! | 8, 9, 11, 16 | `list`, `tuple`, `set`, `frozenset` | count, values |
//! | 10 | `Peer` | length, id and addresses |
//! | 12 | `dict` | count, keys and values in turn |
//! | 13 | instance of a class | length, name, count, parts |
//! | 14, 15 | larger positive and negative `int` | length, big-endian magnitude |
//!
//! Saved state has this form, so a kind never changes its meaning. `peerglass inspect --packet`
//! reads it too (`crates/cli/src/commands/inspect/python.rs`).

use peerglass_core::Peer as Handle;
use peerglass_core::codec::{SimulatedPeers, put_peer, take_peer};
use peerglass_core::wire::{Directory, WireError, put_varint, take_bytes, take_varint, varint_len};

use super::{DEPTH, Data};
use crate::message::MessageRegistry;

impl Data {
    /// Appends the encoding. Integers are varints, which keeps most messages short. A peer is
    /// encoded as its id and addresses from `peers`, because its number is only valid locally.
    pub(crate) fn encode(&self, peers: &dyn Directory, out: &mut Vec<u8>) {
        let many = |kind: u8, values: &[Data], out: &mut Vec<u8>| {
            out.push(kind);
            put_varint(out, values.len() as u64);
            values.iter().for_each(|value| value.encode(peers, out));
        };
        let text = |kind: u8, bytes: &[u8], out: &mut Vec<u8>| {
            out.push(kind);
            put_varint(out, bytes.len() as u64);
            out.extend_from_slice(bytes);
        };
        match self {
            Data::None => out.push(0),
            Data::Bool(value) => out.push(1 + u8::from(*value)),
            Data::Int(value) => {
                out.push(3);
                put_varint(out, zigzag(*value));
            }
            Data::Big(is_negative, magnitude) => text(14 + u8::from(*is_negative), magnitude, out),
            Data::Real(value) => {
                out.push(4);
                out.extend_from_slice(&value.to_le_bytes());
            }
            Data::Text(value) => text(5, value.as_bytes(), out),
            Data::Bytes(value) => text(6, value, out),
            // A peer is encoded as a protobuf field, whose tag byte also serves as the kind.
            Data::Peer(peer) => put_peer(out, PEER, Handle(*peer), peers),
            Data::List(values) => many(8, values, out),
            Data::Tuple(values) => many(9, values, out),
            Data::Set(values) => many(11, values, out),
            Data::FrozenSet(values) => many(16, values, out),
            Data::Map(entries) => {
                out.push(12);
                put_varint(out, entries.len() as u64);
                for (key, value) in entries {
                    key.encode(peers, out);
                    value.encode(peers, out);
                }
            }
            Data::Message(shape, fields) => {
                text(13, shape.name.as_bytes(), out);
                put_varint(out, fields.len() as u64);
                fields.iter().for_each(|field| field.encode(peers, out));
            }
            // These variants occur only in copies of a peer's state, and are never sent.
            Data::Named(_) | Data::Object(_) => out.push(0),
        }
    }

    /// Returns the encoded size in bytes between simulated peers.
    pub(crate) fn size(&self) -> usize {
        let sum = |values: &[Data]| values.iter().map(Data::size).sum::<usize>();
        let counted = |count: usize, inside: usize| 1 + varint_len(count as u64) + inside;
        match self {
            Data::None | Data::Bool(_) | Data::Named(_) | Data::Object(_) => 1,
            Data::Int(value) => 1 + varint_len(zigzag(*value)),
            Data::Real(_) => 9,
            Data::Text(value) => counted(value.len(), value.len()),
            Data::Bytes(value) | Data::Big(_, value) => counted(value.len(), value.len()),
            // An id of 38 bytes and an address of 8, each with its tag and length.
            Data::Peer(_) => 2 + 40 + 10,
            Data::List(values)
            | Data::Tuple(values)
            | Data::Set(values)
            | Data::FrozenSet(values) => counted(values.len(), sum(values)),
            Data::Map(entries) => {
                let each = entries.iter().map(|(key, value)| key.size() + value.size());
                counted(entries.len(), each.sum())
            }
            Data::Message(shape, fields) => {
                let name = shape.name.len();
                counted(name, name) + varint_len(fields.len() as u64) + sum(fields)
            }
        }
    }

    /// Encodes a value for the peer's own storage, where peer numbers stay valid.
    pub(crate) fn saved(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.size());
        self.encode(&SimulatedPeers::default(), &mut bytes);
        bytes
    }

    /// Decodes the output of [`Data::saved`].
    pub(crate) fn of_saved(bytes: &[u8], known: &MessageRegistry) -> Result<Self, WireError> {
        Self::decode(bytes, known, &mut SimulatedPeers::default())
    }

    /// Decodes a whole value from untrusted input.
    pub(crate) fn decode(
        mut bytes: &[u8],
        known: &MessageRegistry,
        peers: &mut dyn Directory,
    ) -> Result<Self, WireError> {
        let value = Self::take(&mut bytes, known, peers, DEPTH)?;
        if bytes.is_empty() {
            Ok(value)
        } else {
            Err(WireError::Invalid("trailing bytes"))
        }
    }

    fn take(
        bytes: &mut &[u8],
        known: &MessageRegistry,
        peers: &mut dyn Directory,
        depth: usize,
    ) -> Result<Self, WireError> {
        let depth = depth
            .checked_sub(1)
            .ok_or(WireError::Invalid("it is nested too deeply"))?;
        let (kind, rest) = bytes.split_first().ok_or(WireError::Truncated)?;
        *bytes = rest;
        let mut many = |bytes: &mut &[u8]| -> Result<Vec<Data>, WireError> {
            let count = count(bytes)?;
            (0..count)
                .map(|_| Self::take(bytes, known, peers, depth))
                .collect()
        };
        Ok(match kind {
            0 => Data::None,
            1 | 2 => Data::Bool(*kind == 2),
            3 => {
                let number = take_varint(bytes)?;
                Data::Int((number >> 1) as i64 ^ -((number & 1) as i64))
            }
            4 => {
                let (real, rest) = bytes.split_first_chunk().ok_or(WireError::Truncated)?;
                *bytes = rest;
                Data::Real(f64::from_le_bytes(*real))
            }
            5 => Data::Text(text(bytes)?),
            6 => Data::Bytes(take_delimited(bytes)?.to_vec()),
            8 => Data::List(many(bytes)?),
            9 => Data::Tuple(many(bytes)?),
            10 => Data::Peer(take_peer(take_delimited(bytes)?, peers)?.0),
            11 => Data::Set(many(bytes)?),
            12 => {
                let entries = (0..count(bytes)?).map(|_| {
                    let key = Self::take(bytes, known, peers, depth)?;
                    Ok((key, Self::take(bytes, known, peers, depth)?))
                });
                Data::Map(entries.collect::<Result<_, WireError>>()?)
            }
            13 => {
                let name = text(bytes)?;
                let fields = many(bytes)?;
                // A malformed message must not reach the user's class.
                match known.get(&name) {
                    Some(shape) if shape.fields.len() == fields.len() => {
                        Data::Message(shape, fields)
                    }
                    _ => return Err(WireError::Invalid("unknown message type")),
                }
            }
            14 | 15 => Data::Big(*kind == 15, take_delimited(bytes)?.to_vec()),
            16 => Data::FrozenSet(many(bytes)?),
            _ => return Err(WireError::Invalid("unknown value tag")),
        })
    }
}

/// The protobuf field number whose tag, for a bytes field, is 10: the kind of a peer.
const PEER: u32 = 1;

/// Zigzag-encodes an integer, so that small values of either sign are short.
const fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

/// Reads a count of values. Each takes at least a byte, so the remaining input bounds the count.
fn count(bytes: &mut &[u8]) -> Result<usize, WireError> {
    let count = take_varint(bytes)?;
    if count > bytes.len() as u64 {
        return Err(WireError::Truncated);
    }
    Ok(count as usize)
}

fn take_delimited<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], WireError> {
    let length = take_varint(bytes)?;
    take_bytes(bytes, length)
}

fn text(bytes: &mut &[u8]) -> Result<String, WireError> {
    let text = core::str::from_utf8(take_delimited(bytes)?);
    text.map(str::to_owned)
        .map_err(|_| WireError::Invalid("a string is not UTF-8"))
}
