//! Cyclon's messages and their codec.

use peerglass_core::codec::{Codec, PEER, put_peer, take_peer};
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Describe, Fields, Key, Peer, Value};

use super::{Cyclon, Entry};
use crate::discovery::Discovery;
use crate::wire::{add_peer, put_key, put_peers, take_key};

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Starts a shuffle: offers entries, and requests as many in return.
    Shuffle {
        /// A random subset of the sender's view, and a fresh entry for the sender.
        entries: Vec<Entry>,
    },
    /// The response to `Shuffle`.
    Shuffled {
        /// A random subset of the sender's view.
        entries: Vec<Entry>,
    },
    /// An announcement, which the receiver stores and forwards.
    Announce {
        /// The provider of the items.
        holder: Peer,
        /// The keys of the announced items.
        things: Vec<Key>,
        /// The number of peers still to reach through this message, including the receiver.
        reach: u32,
    },
    /// A query. The receiver answers the initiator if it knows a provider, and otherwise forwards
    /// it.
    Ask {
        /// The initiator of the search.
        asker: Peer,
        /// The id of the initiator's search.
        find: u32,
        /// The key of the item sought.
        thing: Key,
        /// The number of peers still to reach through this message, including the receiver.
        reach: u32,
        /// The number of hops that the query has travelled.
        hops: u32,
    },
    /// The response to `Ask`, sent directly to the initiator.
    Answer {
        /// The id of the initiator's search.
        find: u32,
        /// The providers that the sender knows.
        holders: Vec<Peer>,
        /// The number of hops that the query travelled.
        hops: u32,
    },
}

/// The maximum number of peers, and of items, in a message.
pub(super) const MAX_LIST_LEN: usize = 40;

const NAMES: &[&str] = &["SHUFFLE", "SHUFFLED", "ANNOUNCE", "ASK", "ANSWER"];

impl Message {
    fn kind(&self) -> usize {
        match self {
            Message::Shuffle { .. } => 0,
            Message::Shuffled { .. } => 1,
            Message::Announce { .. } => 2,
            Message::Ask { .. } => 3,
            Message::Answer { .. } => 4,
        }
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        NAMES[self.kind()]
    }
    fn protocol(&self) -> &'static str {
        Cyclon::NAME
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Message::Shuffle { entries } | Message::Shuffled { entries } => {
                let peers: Vec<Peer> = entries.iter().map(|entry| entry.peer).collect();
                fields.add("peers", &peers[..]);
            }
            Message::Announce {
                holder,
                things,
                reach,
            } => {
                fields.add("holder", *holder);
                let things = things.iter().copied().map(Value::from);
                fields.add("things", things.collect::<Vec<_>>());
                fields.add("reach", *reach);
            }
            Message::Ask {
                asker,
                find,
                thing,
                reach,
                hops,
            } => {
                fields.add("asker", *asker);
                fields.add("find", *find);
                fields.add("thing", *thing);
                fields.add("reach", *reach);
                fields.add("hops", *hops);
            }
            Message::Answer {
                find,
                holders,
                hops,
            } => {
                fields.add("find", *find);
                fields.add("holders", &holders[..]);
                fields.add("hops", *hops);
            }
        }
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(Cyclon::NAME, &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "kind", Holds::Choice(NAMES)),
    Known(2, "entry", Holds::Message(&ENTRY)),
    Known(3, "asker", Holds::Message(&PEER)),
    Known(4, "holder", Holds::Message(&PEER)),
    Known(5, "thing", Holds::Bytes(Kind::Plain)),
    Known(6, "reach", Holds::Number),
    Known(7, "find", Holds::Number),
    Known(8, "hops", Holds::Number),
]);

static ENTRY: Format = Format(&[
    Known(1, "peer", Holds::Message(&PEER)),
    Known(2, "age", Holds::Number),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        Cyclon::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        put_varint_field(out, 1, message.kind() as u64);
        match message {
            Message::Shuffle { entries } | Message::Shuffled { entries } => {
                for entry in entries {
                    let mut body = Vec::new();
                    put_peer(&mut body, 1, entry.peer, peers);
                    put_varint_field(&mut body, 2, entry.age.into());
                    put_bytes_field(out, 2, &body);
                }
            }
            Message::Announce {
                holder,
                things,
                reach,
            } => {
                put_peer(out, 4, *holder, peers);
                things.iter().for_each(|thing| put_key(out, 5, *thing));
                put_varint_field(out, 6, (*reach).into());
            }
            Message::Ask {
                asker,
                find,
                thing,
                reach,
                hops,
            } => {
                put_peer(out, 3, *asker, peers);
                put_key(out, 5, *thing);
                put_varint_field(out, 6, (*reach).into());
                put_varint_field(out, 7, (*find).into());
                put_varint_field(out, 8, (*hops).into());
            }
            Message::Answer {
                find,
                holders,
                hops,
            } => {
                put_peers(out, 4, holders, peers);
                put_varint_field(out, 7, (*find).into());
                put_varint_field(out, 8, (*hops).into());
            }
        }
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut reach = 0;
        let mut find = 0;
        let mut hops = 0;
        let mut entries = Vec::new();
        let mut things = Vec::new();
        let mut asker = None;
        let mut holders = Vec::new();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 | 5 if entries.len().max(things.len()) >= MAX_LIST_LEN => {
                    return Err(WireError::Invalid("a list in the message is too long"));
                }
                2 => entries.push(take_entry(value.bytes()?, peers)?),
                3 => asker = Some(take_peer(value.bytes()?, peers)?),
                4 => add_peer(&mut holders, MAX_LIST_LEN, value.bytes()?, peers)?,
                5 => things.push(take_key(value.bytes()?)?),
                6 => reach = value.varint()? as u32,
                7 => find = value.varint()? as u32,
                8 => hops = value.varint()? as u32,
                _ => {}
            }
        }
        Ok(match (kind, asker, &holders[..], &things[..]) {
            (Some(0), ..) => Message::Shuffle { entries },
            (Some(1), ..) => Message::Shuffled { entries },
            (Some(2), _, [holder], _) => Message::Announce {
                holder: *holder,
                things,
                reach,
            },
            (Some(3), Some(asker), _, [thing]) => Message::Ask {
                asker,
                find,
                thing: *thing,
                reach,
                hops,
            },
            (Some(4), ..) => Message::Answer {
                find,
                holders,
                hops,
            },
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        })
    }
}

fn take_entry(body: &[u8], peers: &mut dyn Directory) -> Result<Entry, WireError> {
    let mut peer = None;
    let mut age = 0;
    let mut fields = FieldReader::new(body);
    while let Some((field, value)) = fields.next()? {
        match field {
            1 => peer = Some(take_peer(value.bytes()?, peers)?),
            2 => age = value.varint()? as u32,
            _ => {}
        }
    }
    let peer = peer.ok_or(WireError::Invalid("a view entry has no peer"))?;
    Ok(Entry { peer, age })
}
