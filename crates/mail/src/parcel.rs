//! What stands in a parcel, once it is opened.
//!
//! A parcel is a list of things that one person has for another: letters and requests, and the
//! acknowledgements of theirs. Times are told as what is left of them, because no two clocks agree.

mod wire;

use core::fmt;
use core::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use peerglass_core::wire::{WireError, put_bytes_field};
use peerglass_core::{Key, Rng};

use crate::card::Card;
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
