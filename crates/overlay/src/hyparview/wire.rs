//! The encoding of HyParView's messages, and their fields in records.

use peerglass_core::codec::{PEER, put_peer, take_peer};
use peerglass_core::layout::{Format, Holds, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_varint_field};
use peerglass_core::{Describe, Fields};

use super::{MAX_LIST_LEN, Message};
use crate::wire::{add_peer, put_peers};

const NAMES: &[&str] = &[
    "JOIN",
    "FORWARD_JOIN",
    "NEIGHBOUR",
    "ACCEPT",
    "REFUSE",
    "DISCONNECT",
    "SHUFFLE",
    "SHUFFLED",
    "PING",
];

impl Describe for Message {
    fn name(&self) -> &'static str {
        NAMES[self.kind()]
    }
    fn protocol(&self) -> &'static str {
        "hyparview"
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Message::ForwardJoin { newcomer, ttl } => {
                fields.add("newcomer", *newcomer);
                fields.add("ttl", *ttl);
            }
            Message::Neighbour { alone } => fields.add("alone", *alone),
            Message::Shuffle { asker, others, ttl } => {
                fields.add("asker", *asker);
                fields.add("others", &others[..]);
                fields.add("ttl", *ttl);
            }
            Message::Shuffled { others } => fields.add("others", &others[..]),
            _ => {}
        }
    }
}

/// The field layout of a message, for embedding in a parent protocol's format.
pub static FORMAT: Format = Format(&[
    Known(1, "kind", Holds::Choice(NAMES)),
    Known(2, "peer", Holds::Message(&PEER)),
    Known(3, "other", Holds::Message(&PEER)),
    Known(4, "ttl", Holds::Number),
    Known(5, "alone", Holds::Flag),
]);

impl Message {
    fn kind(&self) -> usize {
        match self {
            Message::Join => 0,
            Message::ForwardJoin { .. } => 1,
            Message::Neighbour { .. } => 2,
            Message::Accept => 3,
            Message::Refuse => 4,
            Message::Disconnect => 5,
            Message::Shuffle { .. } => 6,
            Message::Shuffled { .. } => 7,
            Message::Ping => 8,
        }
    }

    /// Appends the message's protobuf fields to `out`.
    pub fn encode(&self, peers: &dyn Directory, out: &mut Vec<u8>) {
        put_varint_field(out, 1, self.kind() as u64);
        match self {
            Message::ForwardJoin { newcomer, ttl } => {
                put_peer(out, 2, *newcomer, peers);
                put_varint_field(out, 4, (*ttl).into());
            }
            Message::Neighbour { alone } => put_varint_field(out, 5, (*alone).into()),
            Message::Shuffle { asker, others, ttl } => {
                put_peer(out, 2, *asker, peers);
                put_peers(out, 3, others, peers);
                put_varint_field(out, 4, (*ttl).into());
            }
            Message::Shuffled { others } => put_peers(out, 3, others, peers),
            _ => {}
        }
    }

    /// Decodes a message from its protobuf fields.
    ///
    /// # Errors
    /// Fails if the fields are malformed, name too many peers, or form no known message.
    pub fn decode(body: &[u8], peers: &mut dyn Directory) -> Result<Self, WireError> {
        let mut kind = None;
        let mut peer = None;
        let mut others = Vec::new();
        let mut ttl = 0;
        let mut alone = false;
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => peer = Some(take_peer(value.bytes()?, peers)?),
                3 => add_peer(&mut others, MAX_LIST_LEN, value.bytes()?, peers)?,
                4 => ttl = value.varint()? as u32,
                5 => alone = value.varint()? != 0,
                _ => {}
            }
        }
        Ok(match (kind, peer) {
            (Some(0), _) => Message::Join,
            (Some(1), Some(newcomer)) => Message::ForwardJoin { newcomer, ttl },
            (Some(2), _) => Message::Neighbour { alone },
            (Some(3), _) => Message::Accept,
            (Some(4), _) => Message::Refuse,
            (Some(5), _) => Message::Disconnect,
            (Some(6), Some(asker)) => Message::Shuffle { asker, others, ttl },
            (Some(7), _) => Message::Shuffled { others },
            (Some(8), _) => Message::Ping,
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        })
    }
}
