//! The messages of the handover protocol, and their codec.

use core::time::Duration;

use peerglass_core::codec::Codec;
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Describe, Fields};

use super::NAME;
use crate::Parcel;
use crate::parcel::ITEM;
use crate::proof::{ELEMENT_LEN, PROOF_LEN};

/// A handover message. Each carries the number of its code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Starts an exchange, if the receiver has a code with this number.
    Open {
        /// The code's number.
        number: u32,
        /// The taker's SPAKE2 message.
        element: Vec<u8>,
    },
    /// Accepts an `Open`.
    Answer {
        /// The code's number.
        number: u32,
        /// The giver's SPAKE2 message.
        element: Vec<u8>,
    },
    /// Reports that the sender has no open code with this number. Also confirms `Received`.
    Absent {
        /// The code's number.
        number: u32,
    },
    /// Reports that the sender has the code, but cannot start an exchange now.
    Busy {
        /// The code's number.
        number: u32,
        /// The suggested retry delay.
        wait: Duration,
    },
    /// Proves that the taker knows the words.
    Proof {
        /// The code's number.
        number: u32,
        /// The taker's key confirmation (an HMAC).
        proof: Vec<u8>,
    },
    /// Rejects the taker's guess.
    Wrong {
        /// The code's number.
        number: u32,
        /// The number of wrong guesses left.
        left: u32,
    },
    /// Accepts the taker's proof, and proves that the giver knows the words too.
    Proven {
        /// The code's number.
        number: u32,
        /// The giver's key confirmation (an HMAC).
        proof: Vec<u8>,
    },
    /// Reports that the giver is still reading the files.
    Reading {
        /// The code's number.
        number: u32,
        /// The number of bytes read so far.
        done: u64,
        /// The total number of bytes.
        total: u64,
    },
    /// Delivers the payload.
    Parcel {
        /// The code's number.
        number: u32,
        /// The names, sizes and tickets of the shares.
        parcel: Parcel,
    },
    /// Acknowledges the payload.
    Received {
        /// The code's number.
        number: u32,
    },
}

/// The message names, indexed by the `kind` field on the wire.
const KINDS: &[&str] = &[
    "OPEN", "ANSWER", "ABSENT", "BUSY", "PROOF", "WRONG", "PROVEN", "READING", "PARCEL", "RECEIVED",
];

impl Message {
    /// Returns the number of the message's code.
    #[must_use]
    pub fn number(&self) -> u32 {
        match self {
            Message::Open { number, .. }
            | Message::Answer { number, .. }
            | Message::Absent { number }
            | Message::Busy { number, .. }
            | Message::Proof { number, .. }
            | Message::Wrong { number, .. }
            | Message::Proven { number, .. }
            | Message::Reading { number, .. }
            | Message::Parcel { number, .. }
            | Message::Received { number } => *number,
        }
    }

    fn kind(&self) -> usize {
        match self {
            Message::Open { .. } => 0,
            Message::Answer { .. } => 1,
            Message::Absent { .. } => 2,
            Message::Busy { .. } => 3,
            Message::Proof { .. } => 4,
            Message::Wrong { .. } => 5,
            Message::Proven { .. } => 6,
            Message::Reading { .. } => 7,
            Message::Parcel { .. } => 8,
            Message::Received { .. } => 9,
        }
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        KINDS[self.kind()]
    }

    fn protocol(&self) -> &'static str {
        NAME
    }

    fn fields(&self, fields: &mut Fields) {
        fields.add("number", self.number());
        match self {
            Message::Busy { wait, .. } => fields.add("wait", *wait),
            Message::Wrong { left, .. } => fields.add("left", *left),
            Message::Reading { done, total, .. } => {
                fields.add("done", *done);
                fields.add("total", *total);
            }
            Message::Parcel { parcel, .. } => fields.add("items", parcel.items.len()),
            _ => {}
        }
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(NAME, &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "kind", Holds::Choice(KINDS)),
    Known(2, "number", Holds::Number),
    Known(3, "element", Holds::Bytes(Kind::Plain)),
    Known(4, "proof", Holds::Bytes(Kind::Plain)),
    Known(5, "wait", Holds::Number),
    Known(6, "left", Holds::Number),
    Known(7, "done", Holds::Number),
    Known(8, "total", Holds::Number),
    Known(9, "item", Holds::Message(&ITEM)),
]);

/// The decoded fields of a message of any kind.
#[derive(Default)]
struct RawMessage {
    kind: Option<u64>,
    number: u64,
    element: Vec<u8>,
    proof: Vec<u8>,
    /// The suggested retry delay, in milliseconds.
    wait: u64,
    /// The number of wrong guesses left.
    left: u64,
    done: u64,
    total: u64,
    parcel: Parcel,
}

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, _: &dyn Directory, out: &mut Vec<u8>) {
        put_varint_field(out, 1, message.kind() as u64);
        put_varint_field(out, 2, message.number().into());
        match message {
            Message::Open { element, .. } | Message::Answer { element, .. } => {
                put_bytes_field(out, 3, element);
            }
            Message::Proof { proof, .. } | Message::Proven { proof, .. } => {
                put_bytes_field(out, 4, proof);
            }
            Message::Busy { wait, .. } => put_varint_field(out, 5, wait.as_millis() as u64),
            Message::Wrong { left, .. } => put_varint_field(out, 6, (*left).into()),
            Message::Reading { done, total, .. } => {
                put_varint_field(out, 7, *done);
                put_varint_field(out, 8, *total);
            }
            Message::Parcel { parcel, .. } => parcel.put(out, 9),
            Message::Absent { .. } | Message::Received { .. } => {}
        }
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Message, WireError> {
        let mut read = RawMessage::default();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => read.kind = Some(value.varint()?),
                2 => read.number = value.varint()?,
                3 => read.element = sized(value.bytes()?, ELEMENT_LEN)?,
                4 => read.proof = sized(value.bytes()?, PROOF_LEN)?,
                5 => read.wait = value.varint()?,
                6 => read.left = value.varint()?,
                7 => read.done = value.varint()?,
                8 => read.total = value.varint()?,
                9 => read.parcel.add(value.bytes()?)?,
                _ => {}
            }
        }
        read.message()
    }
}

impl RawMessage {
    fn message(self) -> Result<Message, WireError> {
        let to_u32 = |number: u64| {
            u32::try_from(number).map_err(|_| WireError::Invalid("a number is out of range"))
        };
        let number = to_u32(self.number)?;
        if matches!(self.kind, Some(0 | 1)) && self.element.is_empty()
            || matches!(self.kind, Some(4 | 6)) && self.proof.is_empty()
        {
            return Err(WireError::Invalid(
                "the SPAKE2 message or the proof is missing",
            ));
        }
        let Self { element, proof, .. } = self;
        Ok(match self.kind {
            Some(0) => Message::Open { number, element },
            Some(1) => Message::Answer { number, element },
            Some(2) => Message::Absent { number },
            Some(3) => Message::Busy {
                number,
                wait: Duration::from_millis(self.wait),
            },
            Some(4) => Message::Proof { number, proof },
            Some(5) => Message::Wrong {
                number,
                left: to_u32(self.left)?,
            },
            Some(6) => Message::Proven { number, proof },
            Some(7) => Message::Reading {
                number,
                done: self.done,
                total: self.total,
            },
            Some(8) => Message::Parcel {
                number,
                parcel: self.parcel,
            },
            Some(9) => Message::Received { number },
            _ => return Err(WireError::Invalid("the message kind is missing or unknown")),
        })
    }
}

/// Copies `bytes`, which must have exactly this `length`.
fn sized(bytes: &[u8], length: usize) -> Result<Vec<u8>, WireError> {
    match bytes.len() == length {
        true => Ok(bytes.to_vec()),
        false => Err(WireError::Invalid(
            "the SPAKE2 message or the proof has the wrong length",
        )),
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::codec::SimulatedPeers;
    use proptest::prelude::*;

    use super::*;
    use crate::Item;

    /// Returns one message of each kind, filled with these values.
    fn messages(number: u32, value: u64, text: &str) -> Vec<Message> {
        let element = vec![value as u8; ELEMENT_LEN];
        let proof = vec![value as u8; PROOF_LEN];
        let item = Item {
            name: text.to_owned(),
            bytes: value,
            ticket: text.to_owned(),
        };
        let parcel = Parcel {
            items: vec![item; 3],
        };
        vec![
            Message::Open {
                number,
                element: element.clone(),
            },
            Message::Answer { number, element },
            Message::Absent { number },
            Message::Busy {
                number,
                wait: Duration::from_millis(value),
            },
            Message::Proof {
                number,
                proof: proof.clone(),
            },
            Message::Wrong {
                number,
                left: number,
            },
            Message::Proven { number, proof },
            Message::Reading {
                number,
                done: value,
                total: !value,
            },
            Message::Parcel { number, parcel },
            Message::Received { number },
        ]
    }

    proptest! {
        #[test]
        fn every_message_survives_a_round_trip(
            number: u32,
            value: u64,
            text in ".{0,200}",
        ) {
            let messages = messages(number, value, &text);
            prop_assert_eq!(messages.len(), KINDS.len());
            for message in messages {
                let mut bytes = Vec::new();
                Wire.encode(&message, &SimulatedPeers::default(), &mut bytes);
                let read = Wire.decode(&bytes, &mut SimulatedPeers::default());
                prop_assert_eq!(read, Ok(message));
            }
        }

        #[test]
        fn any_bytes_are_read_or_refused_without_panic(bytes: Vec<u8>) {
            let _ = Wire.decode(&bytes, &mut SimulatedPeers::default());
        }
    }

    #[test]
    fn parcels_that_are_too_large_are_refused() {
        let body = |items: usize, name: usize| {
            let item = Item {
                name: "x".repeat(name),
                ..Item::default()
            };
            let mut bytes = Vec::new();
            put_varint_field(&mut bytes, 1, 8);
            for _ in 0..items {
                let parcel = Parcel {
                    items: vec![item.clone()],
                };
                parcel.put(&mut bytes, 9);
            }
            Wire.decode(&bytes, &mut SimulatedPeers::default())
        };
        assert!(body(256, 1024).is_ok());
        assert!(body(257, 1).is_err());
        assert!(body(1, 1025).is_err());
    }
}
