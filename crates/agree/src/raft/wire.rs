//! The protobuf wire format of Raft's messages.

use peerglass_core::codec::Codec;
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_varint_field};

use super::{Body, Entry, Message, Position};

/// The codec of [`Message`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[("raft", &FORMAT)];

static FORMAT: Format = Format(&[
    Known(
        1,
        "kind",
        Holds::Choice(&[
            "REQUEST_VOTE",
            "VOTE",
            "APPEND",
            "SNAPSHOT",
            "APPENDED",
            "PROPOSE",
        ]),
    ),
    Known(2, "term", Holds::Number),
    Known(3, "index", Holds::Number),
    Known(4, "term_of_entry", Holds::Number),
    Known(5, "yes", Holds::Flag),
    Known(6, "commit", Holds::Number),
    Known(7, "entry", Holds::Message(&ENTRY)),
    Known(8, "bytes", Holds::Bytes(Kind::Plain)),
    Known(9, "pre_vote_term", Holds::Number),
]);

static ENTRY: Format = Format(&[
    Known(1, "term", Holds::Number),
    Known(2, "command", Holds::Bytes(Kind::Plain)),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        "raft"
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, _: &dyn Directory, out: &mut Vec<u8>) {
        let kind = match message.body {
            Body::RequestVote { .. } => 0,
            Body::Vote { .. } => 1,
            Body::Append { .. } => 2,
            Body::Snapshot { .. } => 3,
            Body::Appended { .. } => 4,
            Body::Propose { .. } => 5,
        };
        put_varint_field(out, 1, kind);
        // A pre-vote omits the `term` field, so that version 0.1.3 also reads it as a pre-vote.
        match message.pre_vote_term() {
            Some(term) => put_varint_field(out, 9, term),
            None => put_varint_field(out, 2, message.term),
        }
        match &message.body {
            Body::RequestVote { last } => put_position(out, *last),
            Body::Vote { granted } => put_varint_field(out, 5, (*granted).into()),
            Body::Append {
                before,
                entries,
                commit,
            } => {
                put_position(out, *before);
                put_varint_field(out, 6, *commit);
                for entry in entries {
                    let mut body = Vec::new();
                    put_varint_field(&mut body, 1, entry.term);
                    if let Some(command) = &entry.command {
                        put_bytes_field(&mut body, 2, command);
                    }
                    put_bytes_field(out, 7, &body);
                }
            }
            Body::Snapshot { last, state } => {
                put_position(out, *last);
                put_bytes_field(out, 8, state);
            }
            Body::Appended { agreed, index } => {
                put_varint_field(out, 3, *index);
                put_varint_field(out, 5, (*agreed).into());
            }
            Body::Propose { command } => put_bytes_field(out, 8, command),
        }
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut term = 0;
        let mut at = Position::default();
        let mut success = false;
        let mut commit = 0;
        let mut entries = Vec::new();
        let mut bytes = &[][..];
        let mut fields = FieldReader::new(body);
        let mut pre_vote_term = None;
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => term = value.varint()?,
                3 => at.index = value.varint()?,
                4 => at.term = value.varint()?,
                5 => success = value.varint()? != 0,
                6 => commit = value.varint()?,
                7 => entries.push(take_entry(value.bytes()?)?),
                8 => bytes = value.bytes()?,
                9 => pre_vote_term = Some(value.varint()?),
                _ => {}
            }
        }
        let body = match kind {
            Some(0) => Body::RequestVote { last: at },
            Some(1) => Body::Vote { granted: success },
            Some(2) => Body::Append {
                before: at,
                entries,
                commit,
            },
            Some(3) => Body::Snapshot {
                last: at,
                state: bytes.into(),
            },
            Some(4) => Body::Appended {
                agreed: success,
                index: at.index,
            },
            Some(5) => Body::Propose {
                command: bytes.into(),
            },
            _ => return Err(WireError::Invalid("unknown message kind")),
        };
        Ok(match (pre_vote_term, &body) {
            (Some(term), Body::RequestVote { .. } | Body::Vote { .. }) => {
                Message::pre_vote(term, body)
            }
            _ => Message { term, body },
        })
    }
}

fn put_position(out: &mut Vec<u8>, at: Position) {
    put_varint_field(out, 3, at.index);
    put_varint_field(out, 4, at.term);
}

fn take_entry(body: &[u8]) -> Result<Entry, WireError> {
    let mut term = 0;
    let mut command = None;
    let mut fields = FieldReader::new(body);
    while let Some((field, value)) = fields.next()? {
        match field {
            1 => term = value.varint()?,
            2 => command = Some(value.bytes()?.into()),
            _ => {}
        }
    }
    Ok(Entry { term, command })
}
