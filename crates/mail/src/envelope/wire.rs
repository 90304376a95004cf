//! The encoding of an [`Envelope`] and its items, as protobuf fields.

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::wire::{
    FieldReader, WireError, bytes_field_len, put_bytes_field, put_varint, put_varint_field,
};

use super::{Channel, Envelope, Failure, Fallback, Id, Item, Kind, Order, Refusal};
use crate::card::Card;
use crate::frame::slice_or_copy;
use crate::headers::Headers;
use crate::keys::PublicKey;

/// The tag of an item in an envelope: field 2, with a length.
const ITEM: u64 = 2 << 3 | 2;

impl Envelope {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        if let Some(card) = &self.card {
            put_bytes_field(&mut out, 1, card.bytes());
        }
        for item in &self.items {
            put_item(&mut out, item);
        }
        out
    }

    /// Decodes an envelope. Skips unknown items, which may come from a later version.
    pub(crate) fn decode(text: Vec<u8>) -> Result<Self, WireError> {
        let text = Bytes::from(text);
        let mut envelope = Self::default();
        let mut fields = FieldReader::new(&text);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => envelope.card = Card::read(value.bytes()?).ok(),
                2 => envelope.items.extend(decode(&text, value.bytes()?)?),
                _ => {}
            }
        }
        Ok(envelope)
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Appends an item. Its body may be long, so it is copied only once.
fn put_item(out: &mut Vec<u8>, item: &Item) {
    let (mut head, mut tail) = (Vec::new(), Vec::new());
    let body = put_head(&mut head, item);
    if let Some(headers) = item.headers() {
        headers.put(10, &mut tail);
    }
    let length = head.len() + body.map_or(0, |it| bytes_field_len(8, it.len())) + tail.len();
    out.reserve(bytes_field_len(2, length));
    put_varint(out, ITEM);
    put_varint(out, length as u64);
    out.append(&mut head);
    if let Some(body) = body {
        put_bytes_field(out, 8, body);
    }
    out.append(&mut tail);
}

/// Appends the fields of an item that is only a number.
fn put_number(out: &mut Vec<u8>, kind: u64, number: u64) {
    put_varint_field(out, 1, kind);
    put_bytes_field(out, 2, &[0; 16]);
    put_varint_field(out, 3, number);
}

/// Appends the fields that precede an item's body, and returns the body.
fn put_head<'a>(out: &mut Vec<u8>, item: &'a Item) -> Option<&'a [u8]> {
    let mut put = |kind: u64, id: &Id| {
        put_varint_field(out, 1, kind);
        put_bytes_field(out, 2, &id.0);
    };
    match item {
        Item::Message {
            id,
            kind,
            left,
            after,
            order,
            to,
            topic,
            body,
            ..
        } => {
            put(0, id);
            put_varint_field(out, 3, kind.number());
            put_varint_field(out, 4, millis(*left));
            if let Some(after) = after {
                put_bytes_field(out, 5, &after.0);
            }
            if let Some(order) = order {
                put_varint_field(out, 11, order.position);
                put_varint_field(out, 12, millis(order.wait));
                for fallback in &order.fallbacks {
                    put_bytes_field(out, 13, &fallback.encode());
                }
            }
            if let Some(to) = to {
                put_bytes_field(out, 6, &to.to_bytes());
            }
            put_bytes_field(out, 7, topic.as_bytes());
            return Some(body);
        }
        Item::Ack { id, refused } => {
            put(1, id);
            put_varint_field(out, 3, refused.map_or(0, Refusal::number));
        }
        Item::Request {
            id,
            topic,
            body,
            left,
            since,
            is_repeatable,
            ..
        } => {
            put(2, id);
            put_varint_field(out, 3, (*is_repeatable).into());
            put_varint_field(out, 4, millis(*left));
            put_varint_field(out, 9, millis(*since));
            put_bytes_field(out, 7, topic.as_bytes());
            return Some(body);
        }
        Item::Response { id, to, answer, .. } => {
            put(3, id);
            put_bytes_field(out, 5, &to.0);
            match answer {
                Ok(body) => return Some(body),
                Err(Failure::Refused(why)) => put_bytes_field(out, 7, why.as_bytes()),
                Err(Failure::Restarted) => put_varint_field(out, 3, 1),
            }
        }
        Item::Broadcast {
            id, topic, body, ..
        } => {
            put(4, id);
            put_bytes_field(out, 7, topic.as_bytes());
            return Some(body);
        }
        Item::Card(card) => {
            // Readers require an id, even of kinds that they skip.
            put(5, &Id([0; 16]));
            return Some(card.bytes());
        }
        Item::Deferred { id } => put(6, id),
        Item::Gap { id, lane, position } => {
            put(10, id);
            put_varint_field(out, 3, lane.1.into());
            Headers::from(lane.0).put(10, out);
            put_varint_field(out, 11, *position);
        }
        Item::Skip { id } => put(11, id),
        Item::Full { id } => put(12, id),
        Item::Want { length } => put_number(out, 13, *length as u64),
        Item::Room { bytes } => put_number(out, 14, *bytes as u64),
        Item::NoContact => put(7, &Id([0; 16])),
        Item::Goodbye { edition } => put_number(out, 9, *edition),
        Item::Control { channel, body } => {
            put(8, &Id([0; 16]));
            put_varint_field(out, 3, *channel as u64);
            return Some(body);
        }
    }
    None
}

impl Fallback {
    /// Returns the id, and the time in milliseconds.
    pub(crate) fn encode(self) -> Vec<u8> {
        [&self.id.0[..], &millis(self.from).to_be_bytes()].concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let parts = bytes.split_last_chunk();
        let (id, from) = parts.ok_or(WireError::Invalid("a fallback has no time"))?;
        Ok(Self {
            from: Duration::from_millis(u64::from_be_bytes(*from)),
            id: Id::read(id)?,
        })
    }
}

/// The union of the fields of all item types.
#[derive(Default)]
struct ItemFields<'a> {
    kind: Option<u64>,
    id: Option<Id>,
    /// An integer whose meaning depends on `kind`, such as a refusal code or a channel.
    number: u64,
    left: Duration,
    /// The id of a message's predecessor, or of the request that a response answers.
    other: Option<Id>,
    to: Option<PublicKey>,
    topic: &'a str,
    body: Option<&'a [u8]>,
    since: Duration,
    headers: Headers,
    position: u64,
    wait: Duration,
    fallbacks: Vec<Fallback>,
}

impl<'a> ItemFields<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, WireError> {
        let mut read = Self::default();
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => read.kind = Some(value.varint()?),
                2 => read.id = Some(Id::read(value.bytes()?)?),
                3 => read.number = value.varint()?,
                4 => read.left = Duration::from_millis(value.varint()?),
                5 => read.other = Some(Id::read(value.bytes()?)?),
                6 => read.to = value.bytes()?.try_into().ok().map(PublicKey::from_bytes),
                7 => {
                    let text = core::str::from_utf8(value.bytes()?);
                    read.topic = text.map_err(|_| WireError::Invalid("a topic is not UTF-8"))?;
                }
                8 => read.body = Some(value.bytes()?),
                9 => read.since = Duration::from_millis(value.varint()?),
                10 => read.headers = Headers::read(value.bytes()?)?,
                11 => read.position = value.varint()?,
                12 => read.wait = Duration::from_millis(value.varint()?),
                13 if read.fallbacks.len() < Fallback::MAX => {
                    read.fallbacks.push(Fallback::decode(value.bytes()?)?);
                }
                _ => {}
            }
        }
        Ok(read)
    }
}

/// Reads the item in `bytes`, a part of `text`. `None`: a kind that this version does not know.
fn decode(text: &Bytes, bytes: &[u8]) -> Result<Option<Item>, WireError> {
    let read = ItemFields::read(bytes)?;
    let id = read.id.ok_or(WireError::Invalid("an item has no id"))?;
    let body = || slice_or_copy(text, read.body.unwrap_or_default());
    let topic = || read.topic.to_owned();
    let position = read.position;
    let wait = read.wait;
    let size = usize::try_from(read.number).unwrap_or(usize::MAX);
    Ok(Some(match read.kind {
        Some(0) => Item::Message {
            id,
            kind: Kind::from_number(read.number)?,
            left: read.left,
            after: read.other,
            order: (position > 0).then_some(Order {
                position,
                wait,
                fallbacks: read.fallbacks,
            }),
            to: read.to,
            topic: topic(),
            body: body(),
            headers: read.headers,
        },
        Some(1) => Item::Ack {
            id,
            refused: Refusal::from_number(read.number),
        },
        Some(2) => Item::Request {
            id,
            topic: topic(),
            body: body(),
            left: read.left,
            since: read.since,
            is_repeatable: read.number != 0,
            headers: read.headers,
        },
        Some(3) => Item::Response {
            id,
            to: read
                .other
                .ok_or(WireError::Invalid("a response has no request id"))?,
            answer: match read.body {
                Some(_) => Ok(body()),
                None if read.number != 0 => Err(Failure::Restarted),
                None => Err(Failure::Refused(topic())),
            },
            headers: read.headers,
        },
        Some(4) => Item::Broadcast {
            id,
            topic: topic(),
            body: body(),
            headers: read.headers,
        },
        Some(5) => return Ok(Card::read(&body()).ok().map(Item::Card)),
        Some(6) => Item::Deferred { id },
        Some(7) => Item::NoContact,
        Some(8) => {
            let channel = Channel::from_number(read.number);
            let body = body();
            return Ok(channel.map(|channel| Item::Control { channel, body }));
        }
        Some(9) => Item::Goodbye {
            edition: read.number,
        },
        Some(10) => Item::Gap {
            id,
            lane: (read.headers.priority, read.number != 0),
            position,
        },
        Some(11) => Item::Skip { id },
        Some(12) => Item::Full { id },
        Some(13) => Item::Want { length: size },
        Some(14) => Item::Room { bytes: size },
        _ => return Ok(None),
    }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::headers::Priority;
    use crate::keys::Secret;

    fn items(id: Id, text: &str, body: &[u8], millis: u32) -> Vec<Item> {
        let topic = text.to_owned();
        let body = Bytes::copy_from_slice(body);
        let left = Duration::from_millis(millis.into());
        let content_type = Some(text.chars().take(9).collect());
        let headers = Headers::new(content_type, Priority::ALL[millis as usize % 3]);
        let letter = |kind, after, to| Item::Message {
            id,
            kind,
            left,
            after,
            order: after.map(|_| Order {
                position: 7,
                wait: left,
                fallbacks: vec![Fallback { from: left, id }],
            }),
            to,
            topic: topic.clone(),
            body: body.clone(),
            headers: headers.clone(),
        };
        let answer = |answer| Item::Response {
            id,
            to: id,
            answer,
            headers: headers.clone(),
        };
        vec![
            letter(Kind::Own, Some(id), None),
            letter(Kind::Hold, None, Some(PublicKey::from_bytes([3; 32]))),
            letter(Kind::Forward, None, None),
            Item::Ack { id, refused: None },
            Item::Ack {
                id,
                refused: Some(Refusal::Full),
            },
            Item::Request {
                id,
                topic: topic.clone(),
                body: body.clone(),
                headers: headers.clone(),
                left,
                since: left * 2,
                is_repeatable: millis.is_multiple_of(2),
            },
            answer(Ok(body.clone())),
            answer(Err(Failure::Refused(topic.clone()))),
            answer(Err(Failure::Restarted)),
            Item::Card(Card::sign(&Secret::new(&[1; 32]), (1, [5; 32]), text, &[])),
            Item::Deferred { id },
            Item::Gap {
                id,
                lane: (headers.priority, true),
                position: 7,
            },
            Item::Skip { id },
            Item::Full { id },
            Item::Want { length: body.len() },
            Item::Room { bytes: body.len() },
            Item::Goodbye {
                edition: millis.into(),
            },
            Item::Broadcast {
                id,
                topic: topic.clone(),
                body: body.clone(),
                headers: headers.clone(),
            },
        ]
    }

    proptest! {
        #[test]
        fn envelopes_round_trip(id: [u8; 16], text: String, body: Vec<u8>, millis: u32) {
            let items = items(Id(id), &text, &body, millis);
            let envelope = Envelope { card: None, items };
            prop_assert_eq!(Envelope::decode(envelope.encode()), Ok(envelope));
        }

        #[test]
        fn any_bytes_are_an_envelope_or_an_error(bytes: Vec<u8>) {
            let _ = Envelope::decode(bytes);
        }
    }

    #[test]
    fn additions_of_a_later_version_are_skipped() {
        let mut item = Vec::new();
        put_varint_field(&mut item, 1, 99);
        put_bytes_field(&mut item, 2, &[1; 16]);
        let mut bytes = Vec::new();
        put_bytes_field(&mut bytes, 2, &item);
        put_varint_field(&mut bytes, 77, 1);
        assert_eq!(Envelope::decode(bytes), Ok(Envelope::default()));
    }
}
