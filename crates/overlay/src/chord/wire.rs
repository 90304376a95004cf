//! Chord's messages and their codec.

use peerglass_core::codec::{Codec, PEER};
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_varint_field};
use peerglass_core::{Describe, Fields, Key, Peer};

use super::table::Way;
use crate::discovery::Discovery;
use crate::wire::{add_peer, put_key, put_peers, take_key};

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Asks the successor for its predecessor, and proposes the sender as that predecessor (the
    /// paper's `stabilize` and `notify`).
    Stabilise,
    /// The response to `Stabilise`.
    Neighbours {
        /// The sender's predecessor, if known.
        before: Option<Peer>,
        /// The sender's successor list, starting with its immediate successor.
        after: Vec<Peer>,
    },
    /// One hop of a lookup: requests a key's successors or an item's providers.
    Question {
        /// The id of the initiator's lookup.
        lookup: u32,
        /// The key to look up.
        key: Key,
        /// Whether the initiator wants the item's providers.
        finds: bool,
    },
    /// The response to `Question`.
    Answer {
        /// The id of the initiator's lookup.
        lookup: u32,
        /// Whether the initiator asked for the item's providers.
        finds: bool,
        /// The providers that the sender knows.
        holders: Vec<Peer>,
        /// The peers to query next.
        way: Way,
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
pub(super) const MAX_LIST_LEN: usize = 100;

const NAMES: &[&str] = &[
    "STABILISE",
    "NEIGHBOURS",
    "LOCATE",
    "LOCATED",
    "ASK",
    "ANSWER",
    "ANNOUNCE",
    "NOTED",
];

impl Message {
    fn kind(&self) -> usize {
        match self {
            Message::Stabilise => 0,
            Message::Neighbours { .. } => 1,
            Message::Question { finds, .. } => 2 + 2 * usize::from(*finds),
            Message::Answer { finds, .. } => 3 + 2 * usize::from(*finds),
            Message::Announce { .. } => 6,
            Message::Noted { .. } => 7,
        }
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        NAMES[self.kind()]
    }
    fn protocol(&self) -> &'static str {
        super::Chord::NAME
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Message::Stabilise => {}
            Message::Neighbours { before, after } => {
                if let Some(before) = before {
                    fields.add("before", *before);
                }
                fields.add("after", &after[..]);
            }
            Message::Question { lookup, key, finds } => {
                fields.add("lookup", *lookup);
                fields.add(if *finds { "thing" } else { "key" }, *key);
            }
            Message::Answer {
                lookup,
                holders,
                way,
                ..
            } => {
                fields.add("lookup", *lookup);
                if !holders.is_empty() {
                    fields.add("holders", &holders[..]);
                }
                match way {
                    Way::Owners(peers) => fields.add("owners", &peers[..]),
                    Way::Nearer(peers, after) => {
                        fields.add("nearer", &peers[..]);
                        if !after.is_empty() {
                            fields.add("after", &after[..]);
                        }
                    }
                }
            }
            Message::Announce { thing } | Message::Noted { thing } => fields.add("thing", *thing),
        }
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(super::Chord::NAME, &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "kind", Holds::Choice(NAMES)),
    Known(2, "lookup", Holds::Number),
    Known(3, "key", Holds::Bytes(Kind::Plain)),
    Known(4, "before", Holds::Message(&PEER)),
    Known(5, "after", Holds::Message(&PEER)),
    Known(6, "holder", Holds::Message(&PEER)),
    Known(7, "nearer", Holds::Message(&PEER)),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        super::Chord::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        put_varint_field(out, 1, message.kind() as u64);
        match message {
            Message::Stabilise => {}
            Message::Neighbours { before, after } => {
                put_peers(out, 4, before.as_slice(), peers);
                put_peers(out, 5, after, peers);
            }
            Message::Question { lookup, key, .. } => {
                put_varint_field(out, 2, (*lookup).into());
                put_key(out, 3, *key);
            }
            Message::Answer {
                lookup,
                holders,
                way,
                ..
            } => {
                put_varint_field(out, 2, (*lookup).into());
                put_peers(out, 6, holders, peers);
                match way {
                    Way::Owners(after) => put_peers(out, 5, after, peers),
                    Way::Nearer(nearer, after) => {
                        put_peers(out, 5, after, peers);
                        put_peers(out, 7, nearer, peers);
                    }
                }
            }
            Message::Announce { thing } | Message::Noted { thing } => put_key(out, 3, *thing),
        }
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut lookup = 0;
        let mut key = None;
        let [mut before, mut after, mut holders, mut nearer] = [const { Vec::new() }; 4];
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => lookup = value.varint()? as u32,
                3 => key = Some(take_key(value.bytes()?)?),
                4 => add_peer(&mut before, 1, value.bytes()?, peers)?,
                5 => add_peer(&mut after, MAX_LIST_LEN, value.bytes()?, peers)?,
                6 => add_peer(&mut holders, MAX_LIST_LEN, value.bytes()?, peers)?,
                7 => add_peer(&mut nearer, MAX_LIST_LEN, value.bytes()?, peers)?,
                _ => {}
            }
        }
        Ok(match (kind, key) {
            (Some(0), _) => Message::Stabilise,
            (Some(1), _) => Message::Neighbours {
                before: before.pop(),
                after,
            },
            (Some(kind @ (2 | 4)), Some(key)) => Message::Question {
                lookup,
                key,
                finds: kind == 4,
            },
            (Some(kind @ (3 | 5)), _) => Message::Answer {
                lookup,
                finds: kind == 5,
                holders,
                way: if nearer.is_empty() {
                    Way::Owners(after)
                } else {
                    Way::Nearer(nearer, after)
                },
            },
            (Some(6), Some(thing)) => Message::Announce { thing },
            (Some(7), Some(thing)) => Message::Noted { thing },
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        })
    }
}
