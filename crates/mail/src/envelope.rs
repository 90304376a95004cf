//! The plaintext of the encrypted envelopes that peers exchange.
//!
//! An envelope is a list of items from one peer to another: messages, requests and
//! acknowledgements. Times are sent as durations, because the peers' clocks are not synchronized.

mod wire;

use core::fmt;
use core::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use peerglass_core::wire::{WireError, put_bytes_field};
use peerglass_core::{Key, Rng};

use crate::card::Card;
use crate::headers::{Headers, Lane};
use crate::keys::PublicKey;

/// A message id: 16 bytes, the same in every copy on every transport. It is unique but not secret:
/// the ids for one receiver count up from a random start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id(pub [u8; 16]);

impl Id {
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        let mut id = [0; 16];
        rng.fill(&mut id);
        Self(id)
    }

    /// Derives an id by hashing the parts of `name`.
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
    pub(crate) fn xor(mut self, with: &[u8]) -> Self {
        for (byte, other) in self.0.iter_mut().zip(with) {
            *byte ^= other;
        }
        self
    }

    pub(crate) fn read(bytes: &[u8]) -> Result<Self, WireError> {
        let id = bytes.try_into().map(Self);
        id.map_err(|_| WireError::Invalid("an id is not 16 bytes long"))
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
    /// Returns the next id. Private items have a separate counter, so that the ids of plain items
    /// do not reveal that private ones were sent in between.
    pub(crate) fn next(&mut self, is_private: bool, rng: &mut Rng) -> Id {
        let last = &mut self.0[usize::from(is_private)];
        let next = last.map(|id| Id(id.number().wrapping_add(1).to_le_bytes()));
        *last.insert(next.unwrap_or_else(|| Id::draw(rng)))
    }
}

/// The reason why a receiver refused a message. Retransmission does not help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The message exceeds the receiver's size limit.
    #[error("the message exceeds the peer's size limit")]
    TooLong,
    /// The relay does not store and forward messages between this sender and this recipient.
    #[error("the peer does not store and forward messages for that recipient")]
    Stranger,
    /// The relay's store-and-forward quota is full.
    #[error("the peer's store-and-forward quota is full")]
    Full,
    /// The message is encrypted for a key that the recipient no longer has.
    #[error("the recipient no longer has the key to decrypt the message")]
    Unreadable,
}

impl Refusal {
    const ALL: [Self; 4] = [Self::TooLong, Self::Stranger, Self::Full, Self::Unreadable];

    pub(crate) fn number(self) -> u64 {
        let at = Self::ALL.iter().position(|refusal| *refusal == self);
        at.map_or(0, |at| at as u64 + 1)
    }

    pub(crate) fn from_number(number: u64) -> Option<Self> {
        let at = usize::try_from(number.checked_sub(1)?).ok()?;
        // An unknown code from a later version is still a refusal.
        Some(Self::ALL.get(at).copied().unwrap_or(Self::Unreadable))
    }
}

/// The role of a message in store and forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A message for the receiver's application.
    Own,
    /// A request to store the body, an encrypted envelope, and forward it to a third peer.
    Hold,
    /// A forwarded message. The body is an encrypted envelope from a third peer.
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

    pub(crate) fn from_number(number: u64) -> Result<Self, WireError> {
        match number {
            0 => Ok(Kind::Own),
            1 => Ok(Kind::Hold),
            2 => Ok(Kind::Forward),
            _ => Err(WireError::Invalid("an unknown kind of message")),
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
    Members = 6,
}

impl Channel {
    /// Returns the channel with this number, or `None` for one of a later version.
    pub(crate) fn from_number(number: u64) -> Option<Self> {
        let all = [
            Self::Services,
            Self::Gateways,
            Self::Credits,
            Self::Subscriptions,
            Self::Jobs,
            Self::Transient,
            Self::Members,
        ];
        all.into_iter().find(|channel| *channel as u64 == number)
    }
}

/// A message's position in its sender's order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Order {
    /// Higher for a later message, and never zero.
    pub(crate) position: u64,
    /// The time for which an earlier message of its lane may still be sent.
    pub(crate) wait: Duration,
    /// The earlier messages that outlive its predecessor, each longer than the one before.
    pub(crate) fallbacks: Vec<Fallback>,
}

/// The message to wait for instead of a predecessor that has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fallback {
    /// The time until that expiry. In an inbox, it counts from the start of the calendar.
    pub(crate) from: Duration,
    pub(crate) id: Id,
}

impl Fallback {
    /// The most that a message has. Without the others, its receiver only waits longer.
    pub(crate) const MAX: usize = 8;
}

/// An item in an envelope.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Item {
    /// A message, which the receiver saves before acknowledging it.
    Message {
        id: Id,
        kind: Kind,
        /// The remaining lifetime.
        left: Duration,
        /// The preceding message, if it may still be undelivered.
        after: Option<Id>,
        /// `None` from versions up to 0.1.1, and if the message is not for the application.
        order: Option<Order>,
        /// The final recipient of a `Kind::Hold` message.
        to: Option<PublicKey>,
        topic: String,
        body: Bytes,
        headers: Headers,
    },
    /// Acknowledges a request, a response or a saved message, or refuses a message.
    Ack { id: Id, refused: Option<Refusal> },
    /// A request.
    Request {
        id: Id,
        topic: String,
        body: Bytes,
        /// The time until the caller's deadline.
        left: Duration,
        /// The time since the first transmission.
        since: Duration,
        /// Whether the request is idempotent.
        is_repeatable: bool,
        headers: Headers,
    },
    /// The answer to a request.
    Response {
        id: Id,
        /// The request's id.
        to: Id,
        answer: Result<Bytes, Failure>,
        headers: Headers,
    },
    /// A broadcast to all contacts that are online.
    Broadcast {
        id: Id,
        topic: String,
        body: Bytes,
        headers: Headers,
    },
    /// The card of a third peer, from a friend who holds envelopes for it.
    Card(Card),
    /// A forwarded message has arrived, but cannot be accepted yet.
    Deferred { id: Id },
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
    /// A control item for an upper layer.
    Control { channel: Channel, body: Bytes },
}

impl Item {
    pub(crate) const fn ack((id, refused): (Id, Option<Refusal>)) -> Self {
        Self::Ack { id, refused }
    }

    /// Returns the headers, if the item has a body for an application.
    pub(crate) const fn headers(&self) -> Option<&Headers> {
        match self {
            Self::Message { headers, .. }
            | Self::Request { headers, .. }
            | Self::Response { headers, .. }
            | Self::Broadcast { headers, .. } => Some(headers),
            _ => None,
        }
    }

    /// Returns the id, the remaining lifetime and the body of a forwarded message.
    pub(crate) fn forwarded(&self) -> Option<(Id, Duration, &[u8])> {
        match self {
            Self::Message {
                id,
                kind: Kind::Forward,
                left,
                body,
                ..
            } => Some((*id, *left, body)),
            _ => None,
        }
    }
}

/// The reason why a received request has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The receiver refused the request, for this reason.
    Refused(String),
    /// The request may have run before, and its response is lost.
    Restarted,
}

/// The decrypted contents of an envelope.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Envelope {
    /// The sender's card, if the receiver may not have it.
    pub(crate) card: Option<Card>,
    pub(crate) items: Vec<Item>,
}
