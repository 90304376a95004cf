//! Plumtree's messages and their codec.

use peerglass_core::codec::{Codec, PEER, put_peer, take_peer};
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Describe, Fields, Key, Peer, Value};

use super::Plumtree;
use crate::discovery::Discovery;
use crate::hyparview::{self, FORMAT as VIEW};
use crate::wire::{put_key, put_peers, take_key};

/// The payload of a broadcast: one provider's announcement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct News {
    /// The provider of the items.
    pub holder: Peer,
    /// The keys of the announced items.
    pub things: Vec<Key>,
    /// The number of hops that the broadcast has travelled.
    pub hops: u32,
}

impl News {
    /// Returns the message id: the high 32 bits of the random `nonce`, then a 32-bit checksum of
    /// those bits and the payload.
    ///
    /// Without the checksum, a corrupted message would count as a new broadcast, be sent to every
    /// peer, and be corrupted again.
    pub(super) fn number(&self, nonce: u64, holder: Key) -> u64 {
        let nonce = nonce >> 32;
        let mut bytes = nonce.to_be_bytes().to_vec();
        bytes.extend(holder.to_bytes());
        self.things
            .iter()
            .for_each(|thing| bytes.extend(thing.to_bytes()));
        (nonce << 32) | (Key::of(&bytes).high() >> 32)
    }
}

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A message of the membership protocol.
    View(hyparview::Message),
    /// Carries a payload (eager push).
    Gossip {
        /// The message id. It includes a checksum, and [`News`] that does not match it is dropped.
        number: u64,
        /// The broadcast's payload.
        news: News,
    },
    /// Makes the link lazy, because the sender received a duplicate on it.
    Prune,
    /// Advertises broadcasts without their payloads (lazy push, `I_HAVE`).
    Hints {
        /// The message ids of recent broadcasts.
        numbers: Vec<u64>,
    },
    /// Requests a missing payload and makes the link eager, which repairs the tree.
    Graft {
        /// The message id of the missing broadcast.
        number: u64,
    },
    /// Asks a neighbour for the providers of an item.
    Ask {
        /// The id of the initiator's search.
        find: u32,
        /// The key of the item sought.
        thing: Key,
    },
    /// The response to `Ask`.
    Answer {
        /// The id of the initiator's search.
        find: u32,
        /// The providers that the sender knows, if any.
        holders: Vec<Peer>,
    },
}

/// The maximum number of items, peers or message ids in a message.
pub(super) const MAX_LIST_LEN: usize = 40;

const NAMES: &[&str] = &["GOSSIP", "PRUNE", "I_HAVE", "GRAFT", "ASK", "ANSWER"];

impl Message {
    /// Returns the index into `NAMES`, or `None` for a membership message.
    fn kind(&self) -> Option<usize> {
        Some(match self {
            Message::View(_) => return None,
            Message::Gossip { .. } => 0,
            Message::Prune => 1,
            Message::Hints { .. } => 2,
            Message::Graft { .. } => 3,
            Message::Ask { .. } => 4,
            Message::Answer { .. } => 5,
        })
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::View(message) => message.name(),
            _ => self.kind().map_or("", |kind| NAMES[kind]),
        }
    }
    fn protocol(&self) -> &'static str {
        match self {
            Message::View(message) => message.protocol(),
            _ => Plumtree::NAME,
        }
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Message::View(message) => message.fields(fields),
            Message::Gossip { number, news } => {
                fields.add("news", *number);
                fields.add("holder", news.holder);
                let things = news.things.iter().copied().map(Value::from);
                fields.add("things", things.collect::<Vec<_>>());
                fields.add("hops", news.hops);
            }
            Message::Prune => {}
            Message::Hints { numbers } => {
                let numbers = numbers.iter().copied().map(Value::Number);
                fields.add("news", numbers.collect::<Vec<_>>());
            }
            Message::Graft { number } => fields.add("news", *number),
            Message::Ask { find, thing } => {
                fields.add("find", *find);
                fields.add("thing", *thing);
            }
            Message::Answer { find, holders } => {
                fields.add("find", *find);
                fields.add("holders", &holders[..]);
            }
        }
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(Plumtree::NAME, &FORMAT), ("hyparview", &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "hyparview", Holds::Message(&VIEW)),
    Known(2, "kind", Holds::Choice(NAMES)),
    Known(3, "news", Holds::Number),
    Known(4, "holder", Holds::Message(&PEER)),
    Known(5, "thing", Holds::Bytes(Kind::Plain)),
    Known(6, "hops", Holds::Number),
    Known(7, "find", Holds::Number),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        Plumtree::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        if let Some(kind) = message.kind() {
            put_varint_field(out, 2, kind as u64);
        }
        match message {
            Message::View(message) => {
                let mut body = Vec::new();
                message.encode(peers, &mut body);
                put_bytes_field(out, 1, &body);
            }
            Message::Gossip { number, news } => {
                put_varint_field(out, 3, *number);
                put_peer(out, 4, news.holder, peers);
                news.things.iter().for_each(|thing| put_key(out, 5, *thing));
                put_varint_field(out, 6, news.hops.into());
            }
            Message::Prune => {}
            Message::Hints { numbers } => {
                numbers
                    .iter()
                    .for_each(|number| put_varint_field(out, 3, *number));
            }
            Message::Graft { number } => put_varint_field(out, 3, *number),
            Message::Ask { find, thing } => {
                put_key(out, 5, *thing);
                put_varint_field(out, 7, (*find).into());
            }
            Message::Answer { find, holders } => {
                put_peers(out, 4, holders, peers);
                put_varint_field(out, 7, (*find).into());
            }
        }
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut hops = 0;
        let mut find = 0;
        let mut numbers = Vec::new();
        let mut holders = Vec::new();
        let mut things = Vec::new();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => {
                    let message = hyparview::Message::decode(value.bytes()?, peers)?;
                    return Ok(Message::View(message));
                }
                2 => kind = Some(value.varint()?),
                3 => numbers.push(value.varint()?),
                4 => holders.push(take_peer(value.bytes()?, peers)?),
                5 => things.push(take_key(value.bytes()?)?),
                6 => hops = value.varint()? as u32,
                7 => find = value.varint()? as u32,
                _ => {}
            }
            if numbers.len().max(holders.len()).max(things.len()) > MAX_LIST_LEN {
                return Err(WireError::Invalid("a list in the message is too long"));
            }
        }
        Ok(match (kind, &numbers[..], &holders[..], &things[..]) {
            (Some(0), [number], [holder], _) => Message::Gossip {
                number: *number,
                news: News {
                    holder: *holder,
                    things,
                    hops,
                },
            },
            (Some(1), ..) => Message::Prune,
            (Some(2), ..) => Message::Hints { numbers },
            (Some(3), [number], ..) => Message::Graft { number: *number },
            (Some(4), .., [thing]) => Message::Ask {
                find,
                thing: *thing,
            },
            (Some(5), ..) => Message::Answer { find, holders },
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        })
    }
}
