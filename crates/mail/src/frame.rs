//! The wire format: three types of frame.
//!
//! | frame | contents |
//! |---|---|
//! | `HERE` | the signed card of the peer at this address; receivers respond with theirs |
//! | `PART` | a fragment of an encrypted envelope |
//! | `GOT` | the fragments received so far, so that the others can be retransmitted |
//!
//! The field `parcel` is the number of an envelope. Other modules call it `envelope_id`.
//!
//! Everything important is inside envelopes or signed. A forged or replayed frame can only cost
//! time.
//!
//! Envelopes are split into units of 1,024 bytes. A transport must accept frames of at least 1,200
//! bytes, and may carry any number of units in one frame.

use bytes::Bytes;
use peerglass_core::codec::Codec;
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{
    Directory, FieldReader, WireError, put_bytes_field, put_varint_field, varint_len,
};
use peerglass_core::{Describe, Fields};

use crate::card::Card;

/// The size in bytes of the units into which envelopes are split.
pub const UNIT: usize = 1024;
/// The frame size in bytes that every transport must accept.
pub const SMALLEST_FRAME: usize = 1200;
/// The maximum overhead of a `PART` frame, in bytes.
const OVERHEAD: usize = 48;

/// Returns the number of units that fit into a frame of this size, at least one.
pub(crate) const fn units(frame: usize) -> usize {
    let units = frame.saturating_sub(OVERHEAD) / UNIT;
    if units == 0 { 1 } else { units }
}

/// A frame and its transport.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// The transport's index in [`Config::carriers`](crate::Config::carriers).
    pub carrier: u8,
    /// The frame.
    pub frame: Frame,
}

/// A frame that one peer sends to another.
#[derive(Clone, Debug, PartialEq)]
pub enum Frame {
    /// A presence announcement.
    Here {
        /// The sender's card.
        card: Box<Card>,
        /// Whether the sender asks receivers to respond with their cards.
        asks: bool,
        /// The prefix of a sealing key that the sender does not have. Set in response to an
        /// envelope that was encrypted for that key.
        unknown: Option<[u8; 4]>,
    },
    /// A fragment of an envelope.
    Part {
        /// The envelope's number, which its sender picks at random.
        parcel: u64,
        /// The envelope's total length in bytes.
        whole: u32,
        /// The index of the first unit in this frame.
        unit: u32,
        /// The envelope's bytes, starting at that unit.
        bytes: Bytes,
        /// Whether the sender requests a `GOT`.
        asks: bool,
    },
    /// A selective acknowledgement of an envelope's units.
    Got {
        /// The envelope's number.
        parcel: u64,
        /// A bitmap of the received units, least significant bit first.
        units: Vec<u8>,
    },
}

impl Frame {
    /// Encodes the frame.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.put(&mut out);
        out
    }

    /// Returns the length of [`Self::encode`], without copying the bytes of an envelope.
    pub(crate) fn encoded_len(&self) -> usize {
        let mut header = self.clone();
        let length = match &mut header {
            Frame::Part { bytes, .. } => core::mem::take(bytes).len(),
            _ => 0,
        };
        header.encode().len() + length + varint_len(length as u64) - varint_len(0)
    }

    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Frame::Here {
                card,
                asks,
                unknown,
            } => {
                put_varint_field(out, 1, 0);
                put_bytes_field(out, 2, card.bytes());
                put_varint_field(out, 3, (*asks).into());
                if let Some(unknown) = unknown {
                    put_bytes_field(out, 4, unknown);
                }
            }
            Frame::Part {
                parcel,
                whole,
                unit,
                bytes,
                asks,
            } => {
                put_varint_field(out, 1, 1);
                put_varint_field(out, 3, (*asks).into());
                put_varint_field(out, 5, *parcel);
                put_varint_field(out, 6, (*whole).into());
                put_varint_field(out, 7, (*unit).into());
                put_bytes_field(out, 8, bytes);
            }
            Frame::Got { parcel, units } => {
                put_varint_field(out, 1, 2);
                put_varint_field(out, 5, *parcel);
                put_bytes_field(out, 9, units);
            }
        }
    }

    /// Decodes a frame from untrusted bytes.
    ///
    /// # Errors
    ///
    /// Fails if the frame is malformed, is of an unknown type, or contains an invalid card.
    pub fn decode(body: &[u8]) -> Result<Self, WireError> {
        Self::read(body, Bytes::copy_from_slice)
    }

    /// Like [`Self::decode`], without copying the bytes of a long frame.
    pub(crate) fn decode_shared(body: &Bytes) -> Result<Self, WireError> {
        Self::read(body, |part| slice_or_copy(body, part))
    }

    fn read(body: &[u8], to_bytes: impl FnOnce(&[u8]) -> Bytes) -> Result<Self, WireError> {
        let mut kind = None;
        let mut asks = false;
        let mut card = &[][..];
        let mut unknown = None;
        let mut parcel = 0;
        let mut whole = 0;
        let mut unit = 0;
        let mut bytes = &[][..];
        let mut units = &[][..];
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => card = value.bytes()?,
                3 => asks = value.varint()? != 0,
                4 => unknown = value.bytes()?.try_into().ok(),
                5 => parcel = value.varint()?,
                6 => whole = narrow(value.varint()?)?,
                7 => unit = narrow(value.varint()?)?,
                8 => bytes = value.bytes()?,
                9 => units = value.bytes()?,
                _ => {}
            }
        }
        match kind {
            Some(0) => {
                let card = Card::read(card).map_err(|_| WireError::Invalid("no valid card"))?;
                Ok(Frame::Here {
                    card: Box::new(card),
                    asks,
                    unknown,
                })
            }
            Some(1) => Ok(Frame::Part {
                parcel,
                whole,
                unit,
                bytes: to_bytes(bytes),
                asks,
            }),
            Some(2) => Ok(Frame::Got {
                parcel,
                units: units.to_vec(),
            }),
            _ => Err(WireError::Invalid("an unknown kind of frame")),
        }
    }
}

/// Returns `part`, a subslice of `whole`, as `Bytes`. Copies it unless it is long and covers nearly
/// all of `whole`: a slice keeps the whole buffer alive, but limits count only the part.
pub(crate) fn slice_or_copy(whole: &Bytes, part: &[u8]) -> Bytes {
    if part.len() >= 16 * UNIT && whole.len() - part.len() <= UNIT {
        whole.slice_ref(part)
    } else {
        Bytes::copy_from_slice(part)
    }
}

fn narrow(number: u64) -> Result<u32, WireError> {
    u32::try_from(number).map_err(|_| WireError::Invalid("a number is too large"))
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self.frame {
            Frame::Here { .. } => "HERE",
            Frame::Part { .. } => "PART",
            Frame::Got { .. } => "GOT",
        }
    }

    fn protocol(&self) -> &'static str {
        "mail"
    }

    fn fields(&self, fields: &mut Fields) {
        fields.add("carrier", self.carrier);
        match &self.frame {
            Frame::Here { card, asks, .. } => {
                fields.add("who", card.key.short());
                fields.add("asks", *asks);
            }
            Frame::Part {
                parcel,
                whole,
                unit,
                bytes,
                ..
            } => {
                fields.add("parcel", *parcel);
                fields.add("unit", *unit);
                fields.add("length", bytes.len());
                fields.add("whole", *whole);
            }
            Frame::Got { parcel, units } => {
                fields.add("parcel", *parcel);
                let received: u32 = units.iter().map(|byte| byte.count_ones()).sum();
                fields.add("units", received);
            }
        }
    }
}

/// The codec of [`Message`], for the simulator and for nodes that send whole messages. It encodes
/// the frame, and the transport number unless that is zero. A driver with its own transports sends
/// only the frame ([`Frame::encode`]).
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[("mail", &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "kind", Holds::Choice(&["HERE", "PART", "GOT"])),
    Known(2, "card", Holds::Message(&CARD)),
    Known(3, "asks", Holds::Flag),
    Known(4, "unknown", Holds::Bytes(Kind::Plain)),
    Known(5, "parcel", Holds::Number),
    Known(6, "whole", Holds::Number),
    Known(7, "unit", Holds::Number),
    Known(8, "bytes", Holds::Bytes(Kind::Plain)),
    Known(9, "units", Holds::Bytes(Kind::Plain)),
    Known(TRANSPORT, "carrier", Holds::Number),
]);

static CARD: Format = Format(&[
    Known(1, "signed", Holds::Message(&SIGNED)),
    Known(2, "signature", Holds::Bytes(Kind::Plain)),
]);

static SIGNED: Format = Format(&[
    Known(1, "identity", Holds::Bytes(Kind::Plain)),
    Known(2, "sealing", Holds::Bytes(Kind::Plain)),
    Known(3, "number", Holds::Number),
    Known(4, "name", Holds::Bytes(Kind::Plain)),
    Known(5, "hint", Holds::Bytes(Kind::Plain)),
    Known(6, "private", Holds::Flag),
]);

const TRANSPORT: u32 = 15;

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        "mail"
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, _: &dyn Directory, out: &mut Vec<u8>) {
        message.frame.put(out);
        if message.carrier != 0 {
            put_varint_field(out, TRANSPORT, message.carrier.into());
        }
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Message, WireError> {
        let mut transport = 0;
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            if field == TRANSPORT {
                let number = u8::try_from(value.varint()?);
                transport = number.map_err(|_| WireError::Invalid("no such transport"))?;
            }
        }
        let frame = Frame::decode(body)?;
        Ok(Message {
            carrier: transport,
            frame,
        })
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::codec::SimulatedPeers;
    use proptest::prelude::*;

    use super::*;
    use crate::keys::Secret;

    fn here() -> Frame {
        let card = Card::sign(&Secret::new(&[1; 32]), (1, [5; 32]), "alice", &[]);
        Frame::Here {
            card: Box::new(card),
            asks: true,
            unknown: Some([1, 2, 3, 4]),
        }
    }

    #[test]
    fn a_part_shares_the_memory_of_its_frame_only_if_it_is_nearly_all_of_it() {
        let is_shared = |length: usize, padding: usize| {
            let part = Frame::Part {
                parcel: 1,
                whole: 1 << 20,
                unit: 0,
                bytes: vec![7; length].into(),
                asks: false,
            };
            let mut body = part.encode();
            put_bytes_field(&mut body, 99, &vec![0; padding]);
            let body = Bytes::from(body);
            assert_eq!(Frame::decode_shared(&body).as_ref(), Ok(&part));
            let _held = Frame::decode_shared(&body);
            !body.is_unique()
        };
        assert!(is_shared(16 * UNIT, 0));
        assert!(!is_shared(15 * UNIT, 0));
        assert!(!is_shared(16 * UNIT, UNIT));
    }

    proptest! {
        #[test]
        fn frames_round_trip(parcel: u64, whole: u32, unit: u32, length in 0..20_000usize, transport: u8) {
            let bytes = Vec::from_iter((0..length).map(|it| it as u8));
            let part = Frame::Part { parcel, whole, unit, bytes: bytes.clone().into(), asks: false };
            for frame in [here(), part, Frame::Got { parcel, units: bytes }] {
                prop_assert_eq!(frame.encoded_len(), frame.encode().len());
                let message = Message { carrier: transport, frame };
                let mut out = Vec::new();
                Wire.encode(&message, &SimulatedPeers::default(), &mut out);
                prop_assert_eq!(Wire.decode(&out, &mut SimulatedPeers::default()), Ok(message));
            }
        }

        #[test]
        fn any_bytes_are_a_frame_or_an_error(body: Vec<u8>) {
            let _ = Frame::decode(&body);
        }
    }

    #[test]
    fn a_full_frame_fits_the_minimum_frame_size() {
        let part = Frame::Part {
            parcel: u64::MAX,
            whole: u32::MAX,
            unit: u32::MAX,
            bytes: vec![0; UNIT].into(),
            asks: true,
        };
        assert!(part.encode().len() <= UNIT + OVERHEAD);
        const { assert!(UNIT + OVERHEAD <= SMALLEST_FRAME) };
        assert_eq!((units(SMALLEST_FRAME), units(65_000)), (1, 63));
    }
}
