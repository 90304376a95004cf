//! The control items of gateways and their clients, as Protocol Buffers.
//!
//! ```text
//!   client                                     gateway
//!   Hello   session, last page applied ──▶              every 10 s, and after each page
//!           ◀── Update   the next page of changes       in reply, and when something changes
//!   RoutedFrame   one frame and its route ◀──▶
//!           ◀── Refused   when to send again            if the client's allowance is used up
//!   Bye ◀──▶
//!   Neighbours, NeighboursAck, Unanswered ◀──▶           between the members of a group
//! ```
//!
//! Pages are numbered within a session and sent one at a time (stop-and-wait), so loss, duplication
//! and reordering cannot make the two tables differ, and an unchanged table costs nothing.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use peerglass_core::wire::{FieldReader, FieldValue, WireError, put_bytes_field, put_varint_field};

use crate::frame::Frame;
use crate::headers::{Headers, Priority};
use crate::keys::PublicKey;
use crate::labels::{Filter, Label, MAX_TOPIC};
use crate::mail::routed::Advert;

/// The maximum number of gateways on a route.
pub const MAX_HOPS: usize = 4;
/// The approximate size of a hello and its answer on the wire, in bytes.
pub(super) const HELLO_EXCHANGE_BYTES: u64 = 480;
/// The maximum length of an encoded packet.
const MAX_PACKET: usize = 64 << 10;
/// Longer durations are read as this one.
const MAX_DURATION: Duration = Duration::from_secs(3600);

/// One control item.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Packet {
    Hello(Hello),
    Update(Update),
    /// The client or the gateway ends a session.
    Bye {
        session: u64,
    },
    RoutedFrame(RoutedFrame),
    /// The gateway has dropped a frame, which the client's allowance would cover after `wait`.
    Refused {
        session: u64,
        /// The timestamp of the client's last hello, which exposes replays.
        echo: u64,
        wait: Duration,
    },
    /// The members that the sender reaches directly, by the first four bytes of their keys.
    Neighbours {
        version: Version,
        list: BTreeSet<u32>,
    },
    /// Acknowledges such a list.
    NeighboursAck {
        version: Version,
    },
    /// The member `to` does not acknowledge the list of `from`. Their common neighbours pass it on.
    Unanswered {
        from: PublicKey,
        to: PublicKey,
    },
}

/// Orders a member's lists: the number of its card, which grows with each start, and a counter.
pub(super) type Version = (u64, u64);

/// A client's keepalive.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Hello {
    /// A random id, which the client generates whenever it starts with an empty table.
    pub(super) session: u64,
    /// The client's clock in nanoseconds. It grows with each hello, which exposes replays.
    pub(super) timestamp: u64,
    /// The number of the last page that the client has applied, or zero.
    pub(super) page: u64,
    /// The round-trip time of the link, as the client has measured it.
    pub(super) rtt: Duration,
    /// The hold time: how long the gateway keeps the client without another hello.
    pub(super) life: Duration,
}

/// A gateway's reply to a hello, or a page that it sends unasked.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Update {
    pub(super) session: u64,
    /// The timestamp of the hello that this answers, or zero.
    pub(super) echo: u64,
    /// The number of the page in `changes`. Zero: the gateway does not know the session.
    pub(super) page: u64,
    pub(super) changes: Vec<Change>,
}

/// Routes by their hops.
pub(super) type Table = BTreeMap<Vec<PublicKey>, Advert>;

/// A change to a client's table. A route lists the peers after the gateway, the destination last.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Change {
    Add(Vec<PublicKey>, Advert),
    Remove(Vec<PublicKey>),
    /// A signed service record.
    Service(Bytes),
    /// The card of a member of the group.
    Card(Bytes),
}

/// A frame in transit. Its route consists of the peers already passed (`behind`), the two ends of
/// this hop, and the peers still to come (`ahead`).
#[derive(Clone, Debug, PartialEq)]
pub(super) struct RoutedFrame {
    pub(super) behind: Vec<PublicKey>,
    pub(super) ahead: Vec<PublicKey>,
    pub(super) label: Option<Label>,
    pub(super) priority: Priority,
    /// Whether the frame is of transient publications. Gateways up to 0.1.3 do not pass this on.
    pub(super) is_transient: bool,
    pub(super) frame: Frame,
}

/// Decodes a control item and encodes it again, for fuzzing.
///
/// # Errors
///
/// Fails if it is malformed.
pub fn reencode(bytes: &[u8]) -> Result<Vec<u8>, WireError> {
    Ok(Packet::decode(bytes)?.encode())
}

impl Packet {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut numbers = |numbers: &[u64]| {
            for (field, number) in (1..).zip(numbers).filter(|(_, number)| **number != 0) {
                put_varint_field(&mut out, field, *number);
            }
        };
        match self {
            Self::Hello(it) => {
                let rtt = millis(it.rtt);
                let life = millis(it.life);
                numbers(&[1, it.session, it.timestamp, it.page, rtt, life]);
            }
            Self::Update(it) => {
                numbers(&[2, it.session, it.echo, it.page]);
                for change in &it.changes {
                    put_bytes_field(&mut out, 7, &change.encode());
                }
            }
            Self::Bye { session } => numbers(&[3, *session]),
            Self::Refused {
                session,
                echo,
                wait,
            } => numbers(&[5, *session, *echo, 0, millis(*wait)]),
            Self::Neighbours { version, list } => {
                numbers(&[6, version.0, version.1]);
                let bytes = Vec::from_iter(list.iter().flat_map(|it| it.to_be_bytes()));
                put_bytes_field(&mut out, 14, &bytes);
            }
            Self::NeighboursAck { version } => numbers(&[7, version.0, version.1]),
            Self::Unanswered { from, to } => {
                numbers(&[8]);
                put_keys(&mut out, 9, &[*from, *to]);
            }
            Self::RoutedFrame(it) => {
                numbers(&[4]);
                put_keys(&mut out, 8, &it.behind);
                put_keys(&mut out, 9, &it.ahead);
                match &it.label {
                    Some(Label::Protocol) => put_varint_field(&mut out, 10, 1),
                    Some(Label::Topic(topic)) => put_bytes_field(&mut out, 11, topic.as_bytes()),
                    None => {}
                }
                put_bytes_field(&mut out, 12, &it.frame.encode());
                Headers::from(it.priority).put(13, &mut out);
                if it.is_transient {
                    put_varint_field(&mut out, 15, 1);
                }
            }
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        if bytes.len() > MAX_PACKET {
            let length = bytes.len() as u64;
            let limit = MAX_PACKET as u64;
            return Err(WireError::TooLong { length, limit });
        }
        let mut numbers = [0; 6];
        let mut changes = Vec::new();
        let mut priority = Priority::Normal;
        let mut behind = Vec::new();
        let mut ahead = Vec::new();
        let mut label = None;
        let mut frame = &[][..];
        let mut list = &[][..];
        let mut fields = FieldReader::new(bytes);
        let mut is_transient = false;
        while let Some((field, value)) = fields.next()? {
            match field {
                1..=6 => numbers[field as usize - 1] = value.varint()?,
                7 => changes.push(Change::decode(value.bytes()?)?),
                8 => behind = keys(value)?,
                9 => ahead = keys(value)?,
                10 => label = Some(Label::Protocol),
                11 => label = Some(Label::Topic(text(value)?)),
                12 => frame = value.bytes()?,
                13 => priority = Headers::read(value.bytes()?)?.priority,
                14 => list = value.bytes()?.as_chunks().0,
                15 => is_transient = value.varint()? != 0,
                _ => {}
            }
        }
        let [kind, session, timestamp, page, rtt, life] = numbers;
        match kind {
            1 => Ok(Self::Hello(Hello {
                session,
                timestamp,
                page,
                rtt: duration(rtt),
                life: duration(life),
            })),
            2 => Ok(Self::Update(Update {
                session,
                echo: timestamp,
                page,
                changes,
            })),
            3 => Ok(Self::Bye { session }),
            4 if behind.len() + ahead.len() > MAX_HOPS => Err(TOO_MANY_HOPS),
            4 => Ok(Self::RoutedFrame(RoutedFrame {
                behind,
                ahead,
                label,
                priority,
                is_transient,
                frame: Frame::decode(frame)?,
            })),
            5 => Ok(Self::Refused {
                session,
                echo: timestamp,
                wait: duration(rtt),
            }),
            6 => Ok(Self::Neighbours {
                version: (session, timestamp),
                list: list.iter().copied().map(u32::from_be_bytes).collect(),
            }),
            7 => Ok(Self::NeighboursAck {
                version: (session, timestamp),
            }),
            8 if ahead.len() == 2 => Ok(Self::Unanswered {
                from: ahead[0],
                to: ahead[1],
            }),
            _ => Err(WireError::Invalid("an unknown kind of gateway packet")),
        }
    }
}

impl Change {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Self::Remove(hops) => put_keys(&mut out, 1, hops),
            Self::Service(record) => put_bytes_field(&mut out, 2, record),
            Self::Card(card) => put_bytes_field(&mut out, 7, card),
            Self::Add(hops, advert) => {
                put_keys(&mut out, 1, hops);
                put_varint_field(&mut out, 3, millis(advert.rtt));
                if let Some(rate) = advert.rate {
                    put_varint_field(&mut out, 4, rate);
                }
                if advert.is_slow {
                    put_varint_field(&mut out, 5, 1);
                }
                if let Some(filter) = &advert.filter {
                    put_bytes_field(&mut out, 6, &encode_filter(filter));
                }
            }
        }
        out
    }

    fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut hops = Vec::new();
        let mut advert = Advert::default();
        let mut is_added = false;
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => hops = keys(value)?,
                2 => return Ok(Self::Service(Bytes::copy_from_slice(value.bytes()?))),
                3 => (advert.rtt, is_added) = (duration(value.varint()?), true),
                4 => advert.rate = Some(value.varint()?),
                5 => advert.is_slow = value.varint()? != 0,
                6 => advert.filter = Some(Arc::new(decode_filter(value.bytes()?)?)),
                7 => return Ok(Self::Card(Bytes::copy_from_slice(value.bytes()?))),
                _ => {}
            }
        }
        match (hops.is_empty(), is_added) {
            (true, _) => Err(WireError::Invalid("a route has no destination")),
            (false, true) => Ok(Self::Add(hops, advert)),
            (false, false) => Ok(Self::Remove(hops)),
        }
    }
}

const TOO_MANY_HOPS: WireError = WireError::Invalid("a route has too many hops");

fn encode_filter(filter: &Filter) -> Vec<u8> {
    let mut out = Vec::new();
    for (field, patterns) in [(1, &filter.topics), (2, &filter.services)] {
        for pattern in patterns {
            put_bytes_field(&mut out, field, pattern.as_bytes());
        }
    }
    out
}

fn decode_filter(bytes: &[u8]) -> Result<Filter, WireError> {
    let mut filter = Filter::default();
    let mut fields = FieldReader::new(bytes);
    while let Some((field, value)) = fields.next()? {
        match field {
            1 => filter.topics.push(text(value)?),
            2 => filter.services.push(text(value)?),
            _ => {}
        }
    }
    let checked = filter.check().map(|()| filter);
    checked.map_err(|_| WireError::Invalid("a route's allow list is too long or malformed"))
}

fn put_keys(out: &mut Vec<u8>, field: u32, keys: &[PublicKey]) {
    if !keys.is_empty() {
        let bytes: Vec<u8> = keys.iter().flat_map(|key| key.to_bytes()).collect();
        put_bytes_field(out, field, &bytes);
    }
}

fn keys(value: FieldValue<'_>) -> Result<Vec<PublicKey>, WireError> {
    match value.bytes()?.as_chunks() {
        (keys, []) if keys.len() > MAX_HOPS => Err(TOO_MANY_HOPS),
        (keys, []) => Ok(keys.iter().copied().map(PublicKey::from_bytes).collect()),
        _ => Err(WireError::Invalid("a key in a route is not 32 bytes long")),
    }
}

fn text(value: FieldValue<'_>) -> Result<String, WireError> {
    let text = core::str::from_utf8(value.bytes()?).ok();
    let text = text.filter(|text| text.len() <= MAX_TOPIC).map(Into::into);
    text.ok_or(WireError::Invalid("a topic is too long or not UTF-8"))
}

fn millis(duration: Duration) -> u64 {
    duration.min(MAX_DURATION).as_millis() as u64
}

fn duration(millis: u64) -> Duration {
    Duration::from_millis(millis).min(MAX_DURATION)
}
