//! The messages of recursive Kademlia and their codec.

use peerglass_core::codec::{Codec, PEER, put_peer, take_peer};
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_varint_field};
use peerglass_core::{Describe, Fields, Key, Peer};

use super::Recursive;
use crate::discovery::Discovery;
use crate::wire::{add_peer, put_key, put_peers, take_key};

/// A query that is forwarded from peer to peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The initiator, which receives the response.
    pub asker: Peer,
    /// The id of the initiator's lookup.
    pub lookup: u32,
    /// The key towards which the query is routed.
    pub key: Key,
    /// Whether the initiator wants the item's providers, rather than the closest peers.
    pub finds: bool,
    /// The number of hops that the query has travelled.
    pub hops: u32,
    /// The peers closest to the key that have seen the query and know no provider.
    pub passed: Vec<Peer>,
}

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A liveness check.
    Ping {
        /// The sender's sequence number, which the acknowledgement repeats.
        packet: u32,
    },
    /// Carries a query, which the receiver answers or forwards.
    Question {
        /// The sender's sequence number, which the acknowledgement repeats.
        packet: u32,
        /// The query being routed.
        question: Question,
    },
    /// Acknowledges a `Ping` or `Question`.
    Received {
        /// The sequence number of the acknowledged packet.
        packet: u32,
        /// Whether that packet carried a search for providers.
        finds: bool,
    },
    /// The response to a query, sent directly to the initiator.
    Answer {
        /// The id of the initiator's lookup.
        lookup: u32,
        /// Whether the initiator asked for the item's providers.
        finds: bool,
        /// The number of hops that the query travelled.
        hops: u32,
        /// The providers that the sender knows, if `finds` is true.
        holders: Vec<Peer>,
        /// The peers closest to the key, closest first, if `finds` is false.
        near: Vec<Peer>,
    },
    /// Announces the sender as a provider of an item.
    Announce {
        /// The key of the announced item.
        thing: Key,
    },
    /// Acknowledges that an announcement was stored.
    Noted {
        /// The key of the announced item.
        thing: Key,
    },
}

/// The maximum length of each list of peers in a message.
pub(super) const MAX_LIST_LEN: usize = 50;

const NAMES: &[&str] = &[
    "PING",
    "RECEIVED",
    "LOCATE",
    "LOCATED",
    "ANNOUNCE",
    "NOTED",
    "ASK",
    "ASK_RECEIVED",
    "ANSWER",
];

impl Message {
    fn kind(&self) -> usize {
        match self {
            Message::Ping { .. } => 0,
            Message::Received { finds: false, .. } => 1,
            Message::Question { question, .. } if !question.finds => 2,
            Message::Answer { finds: false, .. } => 3,
            Message::Announce { .. } => 4,
            Message::Noted { .. } => 5,
            Message::Question { .. } => 6,
            Message::Received { .. } => 7,
            Message::Answer { .. } => 8,
        }
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        NAMES[self.kind()]
    }
    fn protocol(&self) -> &'static str {
        Recursive::NAME
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Message::Ping { packet } | Message::Received { packet, .. } => {
                fields.add("packet", *packet);
            }
            Message::Question { packet, question } => {
                fields.add("packet", *packet);
                fields.add("asker", question.asker);
                fields.add("lookup", question.lookup);
                fields.add(if question.finds { "thing" } else { "key" }, question.key);
                fields.add("hops", question.hops);
                if !question.passed.is_empty() {
                    fields.add("passed", &question.passed[..]);
                }
            }
            Message::Answer {
                lookup,
                finds,
                hops,
                holders,
                near,
            } => {
                fields.add("lookup", *lookup);
                fields.add("hops", *hops);
                match finds {
                    true => fields.add("holders", &holders[..]),
                    false => fields.add("near", &near[..]),
                }
            }
            Message::Announce { thing } | Message::Noted { thing } => fields.add("thing", *thing),
        }
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(Recursive::NAME, &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "kind", Holds::Choice(NAMES)),
    Known(2, "packet", Holds::Number),
    Known(3, "asker", Holds::Message(&PEER)),
    Known(4, "lookup", Holds::Number),
    Known(5, "key", Holds::Bytes(Kind::Plain)),
    Known(6, "hops", Holds::Number),
    Known(7, "passed", Holds::Message(&PEER)),
    Known(8, "holder", Holds::Message(&PEER)),
    Known(9, "near", Holds::Message(&PEER)),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        Recursive::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        put_varint_field(out, 1, message.kind() as u64);
        match message {
            Message::Ping { packet } | Message::Received { packet, .. } => {
                put_varint_field(out, 2, (*packet).into());
            }
            Message::Question { packet, question } => {
                put_varint_field(out, 2, (*packet).into());
                put_peer(out, 3, question.asker, peers);
                put_varint_field(out, 4, question.lookup.into());
                put_key(out, 5, question.key);
                put_varint_field(out, 6, question.hops.into());
                put_peers(out, 7, &question.passed, peers);
            }
            Message::Answer {
                lookup,
                hops,
                holders,
                near,
                ..
            } => {
                put_varint_field(out, 4, (*lookup).into());
                put_varint_field(out, 6, (*hops).into());
                put_peers(out, 8, holders, peers);
                put_peers(out, 9, near, peers);
            }
            Message::Announce { thing } | Message::Noted { thing } => put_key(out, 5, *thing),
        }
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut packet = 0;
        let mut lookup = 0;
        let mut hops = 0;
        let mut key = None;
        let mut asker = None;
        let [mut passed, mut holders, mut near] = [const { Vec::new() }; 3];
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => packet = value.varint()? as u32,
                3 => asker = Some(take_peer(value.bytes()?, peers)?),
                4 => lookup = value.varint()? as u32,
                5 => key = Some(take_key(value.bytes()?)?),
                6 => hops = value.varint()? as u32,
                7 => add_peer(&mut passed, MAX_LIST_LEN, value.bytes()?, peers)?,
                8 => add_peer(&mut holders, MAX_LIST_LEN, value.bytes()?, peers)?,
                9 => add_peer(&mut near, MAX_LIST_LEN, value.bytes()?, peers)?,
                _ => {}
            }
        }
        Ok(match (kind, key, asker) {
            (Some(0), ..) => Message::Ping { packet },
            (Some(kind @ (1 | 7)), ..) => Message::Received {
                packet,
                finds: kind == 7,
            },
            (Some(kind @ (2 | 6)), Some(key), Some(asker)) => Message::Question {
                packet,
                question: Question {
                    asker,
                    lookup,
                    key,
                    finds: kind == 6,
                    hops,
                    passed,
                },
            },
            (Some(kind @ (3 | 8)), ..) => Message::Answer {
                lookup,
                finds: kind == 8,
                hops,
                holders,
                near,
            },
            (Some(4), Some(thing), _) => Message::Announce { thing },
            (Some(5), Some(thing), _) => Message::Noted { thing },
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        })
    }
}
