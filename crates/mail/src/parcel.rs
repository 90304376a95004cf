//! What stands in a parcel, once it is opened.
//!
//! A parcel is a list of things that one person has for another: letters and requests, and the
//! acknowledgements of theirs. Times are told as what is left of them, because no two clocks agree.

use core::fmt;
use core::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Key, Rng};

use crate::card::Card;
use crate::frame::keep;
use crate::headers::{Headers, Lane};
use crate::keys::Public;

/// A message id: 16 bytes, the same in every copy on every transport. It is unique but not secret:
/// the ids for one receiver count up from a random start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id(pub [u8; 16]);

impl Id {
    pub(crate) fn draw(dice: &mut Rng) -> Self {
        let mut id = [0; 16];
        dice.fill(&mut id);
        Self(id)
    }

    /// The id that follows from a name that the caller gives: the same for the same name.
    pub(crate) fn of(name: &[&[u8]]) -> Self {
        let mut all = Vec::new();
        name.iter()
            .for_each(|part| put_bytes_field(&mut all, 1, part));
        let mut id = [0; 16];
        id.copy_from_slice(&Key::of(&all).to_bytes()[..16]);
        Self(id)
    }

    /// Returns the id as a number. Its first bytes change fastest, so abbreviated ids differ.
    pub(crate) const fn number(self) -> u128 {
        u128::from_le_bytes(self.0)
    }

    /// Derives another id from this one and the first 16 bytes of `with`.
    pub(crate) fn mixed(mut self, with: &[u8]) -> Self {
        for (byte, other) in self.0.iter_mut().zip(with) {
            *byte ^= other;
        }
        self
    }

    pub(crate) fn read(bytes: &[u8]) -> Result<Self, WireError> {
        let id = bytes.try_into().map(Self);
        id.map_err(|_| WireError::Invalid("an id is 16 bytes long"))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HEXLOWER.encode_write(&self.0, f)
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Id({self})")
    }
}

/// Consecutive ids, which their receiver remembers as one range.
///
/// A sequence is never saved. Each run starts at a random id, so neither a crash nor a restored
/// backup can make a sender use an id again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sequence([Option<Id>; 2]);

impl Sequence {
    /// Returns the next id. Private items count apart, so that the ids of plain ones do not show
    /// that private ones were sent in between.
    pub(crate) fn next(&mut self, is_private: bool, rng: &mut Rng) -> Id {
        let last = &mut self.0[usize::from(is_private)];
        let next = last.map(|id| Id(id.number().wrapping_add(1).to_le_bytes()));
        *last.insert(next.unwrap_or_else(|| Id::draw(rng)))
    }
}

/// Why a receiver does not take something. Nothing changes by sending it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is longer than they take.
    #[error("the message exceeds the peer's size limit")]
    TooLong,
    /// They are to hold it for somebody whom they do not know, or for nobody of ours.
    #[error("the peer does not store and forward messages for that recipient")]
    Stranger,
    /// They hold as much for others as they will.
    #[error("the peer's store-and-forward quota is full")]
    Full,
    /// It is for a key that they have no longer.
    #[error("the recipient no longer has the key to decrypt the message")]
    Unreadable,
}

impl Refusal {
    const ALL: [Self; 4] = [Self::TooLong, Self::Stranger, Self::Full, Self::Unreadable];

    pub(crate) fn number(self) -> u64 {
        let at = Self::ALL.iter().position(|refusal| *refusal == self);
        at.map_or(0, |at| at as u64 + 1)
    }

    pub(crate) fn numbered(number: u64) -> Option<Self> {
        let at = usize::try_from(number.checked_sub(1)?).ok()?;
        // A reason that a later version gives is a reason.
        Some(Self::ALL.get(at).copied().unwrap_or(Self::Unreadable))
    }
}

/// What a letter is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// For the application.
    Own,
    /// For somebody else: the receiver shall hold the body, which is sealed, until they come.
    Hold,
    /// From somebody else, who is not there: the body is a parcel of theirs.
    Forward,
}

impl Kind {
    pub(crate) const fn number(self) -> u64 {
        match self {
            Kind::Own => 0,
            Kind::Hold => 1,
            Kind::Forward => 2,
        }
    }

    pub(crate) fn numbered(number: u64) -> Result<Self, WireError> {
        match number {
            0 => Ok(Kind::Own),
            1 => Ok(Kind::Hold),
            2 => Ok(Kind::Forward),
            _ => Err(WireError::Invalid("an unknown kind of letter")),
        }
    }
}

/// The layer that a control item is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Channel {
    Services = 0,
    Gateways = 1,
    Credits = 2,
    Subscriptions = 3,
    Jobs = 4,
    Transient = 5,
}

impl Channel {
    /// `None`: a layer of a later version.
    pub(crate) fn numbered(number: u64) -> Option<Self> {
        let all = [
            Self::Services,
            Self::Gateways,
            Self::Credits,
            Self::Subscriptions,
            Self::Jobs,
            Self::Transient,
        ];
        all.into_iter().find(|channel| *channel as u64 == number)
    }
}

/// Where a message stands among those of its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Order {
    /// Higher for a later message, and never zero.
    pub(crate) position: u64,
    /// How long an earlier message of its lane may still be sent.
    pub(crate) wait: Duration,
}

/// One thing in a parcel.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Item {
    /// Something to be kept on disk before it is acknowledged.
    Letter {
        id: Id,
        kind: Kind,
        /// Its life from now on.
        left: Duration,
        /// The letter that was said before this one, if that may still be under way.
        after: Option<Id>,
        /// `None` from versions up to 0.1.1, and if the letter is not for the application.
        order: Option<Order>,
        /// For whom it is to be held.
        to: Option<Public>,
        topic: String,
        body: Bytes,
        headers: Headers,
    },
    /// A letter is on the receiver's disk, or refused; a request has come, or its answer.
    Ack { id: Id, refused: Option<Refusal> },
    /// A request.
    Ask {
        id: Id,
        topic: String,
        body: Bytes,
        /// How long its sender still waits.
        left: Duration,
        /// How long ago it was first sent.
        since: Duration,
        /// Whether it does no harm if it runs twice.
        is_repeatable: bool,
        headers: Headers,
    },
    /// The answer to a request.
    Answer {
        id: Id,
        /// The request's.
        to: Id,
        answer: Result<Bytes, Failure>,
        headers: Headers,
    },
    /// Something for everybody who is there.
    Cast {
        id: Id,
        topic: String,
        body: Bytes,
        headers: Headers,
    },
    /// The card of a third peer, from a friend who holds parcels for it.
    Card(Card),
    /// A forwarded letter has come, but cannot be taken yet.
    Later { id: Id },
    /// The sender has not added the receiver, and does not keep its card.
    NoContact,
    /// The sender is closing. `edition` is the number of its card, which each start increases.
    Goodbye { edition: u64 },
    /// The message `id` waits at its receiver for an earlier one.
    Gap { id: Id, lane: Lane, position: u64 },
    /// Nothing that precedes the message `id` is still being sent.
    Skip { id: Id },
    /// The inbox has no room for the message `id`.
    Full { id: Id },
    /// The sender waits for room for a body of this length.
    Want { length: usize },
    /// The inbox has room for bodies that are together shorter than this.
    Room { bytes: usize },
    /// Something for a layer above.
    Control { channel: Channel, body: Bytes },
}

impl Item {
    pub(crate) const fn ack((id, refused): (Id, Option<Refusal>)) -> Self {
        Self::Ack { id, refused }
    }

    /// Returns the headers, if the item has a body for an application.
    pub(crate) const fn headers(&self) -> Option<&Headers> {
        match self {
            Self::Letter { headers, .. }
            | Self::Ask { headers, .. }
            | Self::Answer { headers, .. }
            | Self::Cast { headers, .. } => Some(headers),
            _ => None,
        }
    }

    /// Returns the id and the body of a forwarded letter.
    pub(crate) fn forwarded(&self) -> Option<(Id, &[u8])> {
        match self {
            Self::Letter {
                id,
                kind: Kind::Forward,
                body,
                ..
            } => Some((*id, body)),
            _ => None,
        }
    }
}

/// Why there is no answer to a request that came.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The application says so.
    Refused(String),
    /// It may have run before, and the answer is lost.
    Restarted,
}

/// What one person has for another.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Parcel {
    /// The sender's card, if the receiver may not have it.
    pub(crate) card: Option<Card>,
    pub(crate) items: Vec<Item>,
}

impl Parcel {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        if let Some(card) = &self.card {
            put_bytes_field(&mut out, 1, card.bytes());
        }
        for item in &self.items {
            put_bytes_field(&mut out, 2, &encode(item));
        }
        out
    }

    /// Reads a parcel. Things that are not understood are left out: a later version may know more.
    pub(crate) fn decode(text: Vec<u8>) -> Result<Self, WireError> {
        let text = Bytes::from(text);
        let (mut parcel, mut fields) = (Self::default(), FieldReader::new(&text));
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => parcel.card = Card::read(value.bytes()?).ok(),
                2 => parcel.items.extend(decode(&text, value.bytes()?)?),
                _ => {}
            }
        }
        Ok(parcel)
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Encodes an item that is only a number.
fn encode_number(kind: u64, number: u64) -> Vec<u8> {
    let mut out = Vec::new();
    put_varint_field(&mut out, 1, kind);
    put_bytes_field(&mut out, 2, &[0; 16]);
    put_varint_field(&mut out, 3, number);
    out
}

fn encode(item: &Item) -> Vec<u8> {
    let mut out = Vec::new();
    let mut put = |kind: u64, id: &Id| {
        put_varint_field(&mut out, 1, kind);
        put_bytes_field(&mut out, 2, &id.0);
    };
    match item {
        Item::Letter {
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
            put_varint_field(&mut out, 3, kind.number());
            put_varint_field(&mut out, 4, millis(*left));
            if let Some(after) = after {
                put_bytes_field(&mut out, 5, &after.0);
            }
            if let Some(order) = order {
                put_varint_field(&mut out, 11, order.position);
                put_varint_field(&mut out, 12, millis(order.wait));
            }
            if let Some(to) = to {
                put_bytes_field(&mut out, 6, &to.to_bytes());
            }
            put_bytes_field(&mut out, 7, topic.as_bytes());
            put_bytes_field(&mut out, 8, body);
        }
        Item::Ack { id, refused } => {
            put(1, id);
            put_varint_field(&mut out, 3, refused.map_or(0, Refusal::number));
        }
        Item::Ask {
            id,
            topic,
            body,
            left,
            since,
            is_repeatable,
            ..
        } => {
            put(2, id);
            put_varint_field(&mut out, 3, (*is_repeatable).into());
            put_varint_field(&mut out, 4, millis(*left));
            put_varint_field(&mut out, 9, millis(*since));
            put_bytes_field(&mut out, 7, topic.as_bytes());
            put_bytes_field(&mut out, 8, body);
        }
        Item::Answer { id, to, answer, .. } => {
            put(3, id);
            put_bytes_field(&mut out, 5, &to.0);
            match answer {
                Ok(body) => put_bytes_field(&mut out, 8, body),
                Err(Failure::Refused(why)) => put_bytes_field(&mut out, 7, why.as_bytes()),
                Err(Failure::Restarted) => put_varint_field(&mut out, 3, 1),
            }
        }
        Item::Cast {
            id, topic, body, ..
        } => {
            put(4, id);
            put_bytes_field(&mut out, 7, topic.as_bytes());
            put_bytes_field(&mut out, 8, body);
        }
        Item::Card(card) => {
            // Readers require an id, even of kinds that they skip.
            put(5, &Id([0; 16]));
            put_bytes_field(&mut out, 8, card.bytes());
        }
        Item::Later { id } => put(6, id),
        Item::Gap { id, lane, position } => {
            put(10, id);
            put_varint_field(&mut out, 3, lane.1.into());
            Headers::from(lane.0).put(10, &mut out);
            put_varint_field(&mut out, 11, *position);
        }
        Item::Skip { id } => put(11, id),
        Item::Full { id } => put(12, id),
        Item::Want { length } => return encode_number(13, *length as u64),
        Item::Room { bytes } => return encode_number(14, *bytes as u64),
        Item::NoContact => put(7, &Id([0; 16])),
        Item::Goodbye { edition } => return encode_number(9, *edition),
        Item::Control { channel, body } => {
            put(8, &Id([0; 16]));
            put_varint_field(&mut out, 3, *channel as u64);
            put_bytes_field(&mut out, 8, body);
        }
    }
    if let Some(headers) = item.headers() {
        headers.put(10, &mut out);
    }
    out
}

/// The fields that things in parcels have.
#[derive(Default)]
struct Read<'a> {
    kind: Option<u64>,
    id: Option<Id>,
    number: u64,
    left: Duration,
    other: Option<Id>,
    to: Option<Public>,
    topic: &'a str,
    body: Option<&'a [u8]>,
    since: Duration,
    headers: Headers,
    position: u64,
    wait: Duration,
}

/// Reads the item in `bytes`, a part of `text`. `None`: a kind that this version does not know.
fn decode(text: &Bytes, bytes: &[u8]) -> Result<Option<Item>, WireError> {
    let (mut read, mut fields) = (Read::default(), FieldReader::new(bytes));
    while let Some((field, value)) = fields.next()? {
        match field {
            1 => read.kind = Some(value.varint()?),
            2 => read.id = Some(Id::read(value.bytes()?)?),
            3 => read.number = value.varint()?,
            4 => read.left = Duration::from_millis(value.varint()?),
            5 => read.other = Some(Id::read(value.bytes()?)?),
            6 => read.to = value.bytes()?.try_into().ok().map(Public::from_bytes),
            7 => {
                let text = core::str::from_utf8(value.bytes()?);
                read.topic = text.map_err(|_| WireError::Invalid("a topic is no text"))?;
            }
            8 => read.body = Some(value.bytes()?),
            9 => read.since = Duration::from_millis(value.varint()?),
            10 => read.headers = Headers::read(value.bytes()?)?,
            11 => read.position = value.varint()?,
            12 => read.wait = Duration::from_millis(value.varint()?),
            _ => {}
        }
    }
    let id = read.id.ok_or(WireError::Invalid("something has no id"))?;
    let body = || keep(text, read.body.unwrap_or_default());
    let topic = || read.topic.to_owned();
    let (position, wait) = (read.position, read.wait);
    let size = usize::try_from(read.number).unwrap_or(usize::MAX);
    Ok(Some(match read.kind {
        Some(0) => Item::Letter {
            id,
            kind: Kind::numbered(read.number)?,
            left: read.left,
            after: read.other,
            order: (position > 0).then_some(Order { position, wait }),
            to: read.to,
            topic: topic(),
            body: body(),
            headers: read.headers,
        },
        Some(1) => Item::Ack {
            id,
            refused: Refusal::numbered(read.number),
        },
        Some(2) => Item::Ask {
            id,
            topic: topic(),
            body: body(),
            left: read.left,
            since: read.since,
            is_repeatable: read.number != 0,
            headers: read.headers,
        },
        Some(3) => Item::Answer {
            id,
            to: read
                .other
                .ok_or(WireError::Invalid("an answer to nothing"))?,
            answer: match read.body {
                Some(_) => Ok(body()),
                None if read.number != 0 => Err(Failure::Restarted),
                None => Err(Failure::Refused(topic())),
            },
            headers: read.headers,
        },
        Some(4) => Item::Cast {
            id,
            topic: topic(),
            body: body(),
            headers: read.headers,
        },
        Some(5) => return Ok(Card::read(&body()).ok().map(Item::Card)),
        Some(6) => Item::Later { id },
        Some(7) => Item::NoContact,
        Some(8) => {
            let (channel, body) = (Channel::numbered(read.number), body());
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
        let (topic, body) = (text.to_owned(), Bytes::copy_from_slice(body));
        let left = Duration::from_millis(millis.into());
        let content_type = Some(text.chars().take(9).collect());
        let headers = Headers::new(content_type, Priority::ALL[millis as usize % 3]);
        let letter = |kind, after, to| Item::Letter {
            id,
            kind,
            left,
            after,
            order: after.map(|_| Order {
                position: 7,
                wait: left,
            }),
            to,
            topic: topic.clone(),
            body: body.clone(),
            headers: headers.clone(),
        };
        let answer = |answer| Item::Answer {
            id,
            to: id,
            answer,
            headers: headers.clone(),
        };
        vec![
            letter(Kind::Own, Some(id), None),
            letter(Kind::Hold, None, Some(Public::from_bytes([3; 32]))),
            letter(Kind::Forward, None, None),
            Item::Ack { id, refused: None },
            Item::Ack {
                id,
                refused: Some(Refusal::Full),
            },
            Item::Ask {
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
            Item::Later { id },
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
            Item::Cast {
                id,
                topic: topic.clone(),
                body: body.clone(),
                headers: headers.clone(),
            },
        ]
    }

    proptest! {
        #[test]
        fn parcels_round_trip(id: [u8; 16], text: String, body: Vec<u8>, millis: u32) {
            let items = items(Id(id), &text, &body, millis);
            let parcel = Parcel { card: None, items };
            prop_assert_eq!(Parcel::decode(parcel.encode()), Ok(parcel));
        }

        #[test]
        fn any_bytes_are_a_parcel_or_an_error(bytes: Vec<u8>) {
            let _ = Parcel::decode(bytes);
        }
    }

    #[test]
    fn what_a_later_version_adds_is_left_out() {
        let mut item = Vec::new();
        put_varint_field(&mut item, 1, 99);
        put_bytes_field(&mut item, 2, &[1; 16]);
        let mut bytes = Vec::new();
        put_bytes_field(&mut bytes, 2, &item);
        put_varint_field(&mut bytes, 77, 1);
        assert_eq!(Parcel::decode(bytes), Ok(Parcel::default()));
    }
}
