//! The wire formats around records and calls.
//!
//! ```text
//!   control item = protobuf { 1: name that is searched for }  or  { 2: advert }
//!                  or  { 3: a later signed record of the receiver }
//!   advert       = protobuf { 1: signed record, 2: its age in ms, 3: the provider's card }
//!   call         = instance (8 bytes) ‖ token (8 bytes) ‖ timeout in ms (4 bytes) ‖ argument
//!   decline      = the text "<token in hex> <reason>", as the refusal of the request
//! ```
//!
//! The age is not signed, because it can only shorten the signed time to live.
//!
//! A decline can move a call to another provider. An application must not be able to produce one,
//! for example by echoing its input in a refusal, so it starts with a token that the application
//! never sees.

use core::time::Duration;

use bytes::{Buf, Bytes};
use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};

use super::record::{Record, Rejection, millis, text};
use crate::card::Card;

/// A control item between the services layers of two contacts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Notice {
    /// Asks for the receiver's own record of this name.
    Search(String),
    Advert(Box<Advert>),
    /// Sends a provider its own newer record, which caused its advert to be rejected.
    Superseded(Box<Record>),
}

impl Notice {
    pub(super) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        match self {
            Self::Search(name) => put_bytes_field(&mut out, 1, name.as_bytes()),
            Self::Advert(advert) => put_bytes_field(&mut out, 2, &advert.encode()),
            Self::Superseded(record) => put_bytes_field(&mut out, 3, &record.signed),
        }
        out.into()
    }

    /// Returns `None` for a notice of a later version.
    pub(super) fn decode(bytes: &[u8]) -> Result<Option<Self>, Rejection> {
        Ok(match FieldReader::new(bytes).next()? {
            Some((1, name)) => Some(Self::Search(text(name.bytes()?)?.to_owned())),
            Some((2, advert)) => Some(Self::Advert(Advert::decode(advert.bytes()?)?.into())),
            Some((3, record)) => Some(Self::Superseded(Record::read(record.bytes()?)?.into())),
            _ => None,
        })
    }
}

/// A record in transit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Advert {
    pub(super) record: Record,
    pub(super) age: Duration,
    /// For receivers that do not know the provider.
    pub(super) card: Option<Card>,
}

impl Advert {
    pub(super) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &self.record.signed);
        put_varint_field(&mut out, 2, millis(self.age));
        if let Some(card) = &self.card {
            put_bytes_field(&mut out, 3, card.bytes());
        }
        out.into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Rejection> {
        let mut record = &[][..];
        let mut age = 0;
        let mut card = None;
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => record = value.bytes()?,
                2 => age = value.varint()?,
                3 => card = Some(value.bytes()?),
                _ => {}
            }
        }
        let record = Record::read(record)?;
        let own = |card: &Card| card.key == record.provider;
        let card = card.map(|card| Card::read(card).ok().filter(own).ok_or(Rejection::Forged));
        Ok(Self {
            age: Duration::from_millis(age),
            card: card.transpose()?,
            record,
        })
    }
}

/// The header that precedes the argument of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Prefix {
    pub(super) instance: u64,
    /// A random value that a decline must repeat, or `Self::PROBE`.
    pub(super) token: u64,
    /// The caller's timeout in milliseconds.
    pub(super) timeout: u32,
}

impl Prefix {
    pub(super) const LEN: usize = 20;
    /// The token of a health probe, which the application does not see.
    pub(super) const PROBE: u64 = 0;

    pub(super) fn join(self, argument: &[u8]) -> Bytes {
        let instance = self.instance.to_be_bytes();
        let token = self.token.to_be_bytes();
        let timeout = self.timeout.to_be_bytes();
        [&instance[..], &token, &timeout, argument].concat().into()
    }

    pub(super) fn split(call: &Bytes) -> Option<(Self, Bytes)> {
        let mut rest = call.clone();
        let prefix = Self {
            instance: rest.try_get_u64().ok()?,
            token: rest.try_get_u64().ok()?,
            timeout: rest.try_get_u32().ok()?,
        };
        Some((prefix, rest))
    }
}

/// The reason why a provider's application gives no answer. Only an interrupted call may have run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decline {
    /// The instance has stopped.
    Gone,
    /// The service is unhealthy, or its backlog is full.
    Busy,
    /// The caller's allowance covers the call after this time. `None`: never.
    RateLimited(Option<Duration>),
    /// The application has taken the call and dropped it, as happens when it shuts down.
    Interrupted,
}

impl Decline {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Gone => "gone",
            Self::Busy => "busy",
            Self::RateLimited(_) => "rate_limited",
            Self::Interrupted => "interrupted",
        }
    }

    pub(super) fn encode(self, token: u64) -> String {
        let text = format!("{token:016x} {}", self.name());
        match self {
            Self::RateLimited(Some(wait)) => format!("{text} {}", millis(wait)),
            _ => text,
        }
    }

    /// Returns `None` for a refusal by the application.
    pub(super) fn decode(refusal: &str, token: u64) -> Option<Self> {
        let mut words = refusal.strip_prefix(&format!("{token:016x} "))?.split(' ');
        Some(match words.next()? {
            "gone" => Self::Gone,
            "rate_limited" => {
                let wait = words.next().and_then(|wait| wait.parse().ok());
                Self::RateLimited(wait.map(Duration::from_millis))
            }
            "busy" => Self::Busy,
            // A reason of a later version does not show that the call has not run.
            _ => Self::Interrupted,
        })
    }
}

/// Feeds `bytes` to every decoder of this layer, for the fuzzer. Returns how many accept them.
///
/// # Panics
///
/// If something that was decoded does not survive a round trip.
pub fn check_decoders(bytes: &[u8]) -> usize {
    let notice = Notice::decode(bytes).ok().flatten().map(|notice| {
        assert_eq!(Notice::decode(&notice.encode()), Ok(Some(notice)));
    });
    // Without the signature, which the fuzzer cannot produce.
    let body = Record::decode_body(bytes).ok().map(|record| {
        assert_eq!(Record::decode_body(&record.encode_body()), Ok(record));
    });
    let call = Prefix::split(&Bytes::copy_from_slice(bytes)).map(|(prefix, argument)| {
        assert_eq!(prefix.join(&argument), bytes);
    });
    let decline = text(bytes).ok().and_then(|text| Decline::decode(text, 1));
    let decline = decline.map(|decline| {
        assert_eq!(Decline::decode(&decline.encode(1), 1), Some(decline));
    });
    [notice, body, call, decline].iter().flatten().count()
}
