//! The inputs and outputs of the delivery layer: commands, events and timers.

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::{Describe, Fields, Peer};

use crate::card::{Card, Hint};
use crate::envelope::{Id, Refusal};
use crate::keys::PublicKey;
use crate::paths::Measured;

/// A message to send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Draft {
    /// The application-defined topic.
    pub topic: String,
    /// The payload.
    pub body: Bytes,
    /// The time after which the message expires if undelivered. `None` uses `Config::life`.
    pub life: Option<Duration>,
    /// An idempotency key. Reusing it for the same receiver and topic creates no second message.
    pub key: Option<String>,
    /// An explicit id, for sending one message to several peers. With `None`, the id is new or
    /// follows from the idempotency key.
    pub id: Option<Id>,
    /// Whether to use only private transports, which hide who communicates with whom.
    pub is_private: bool,
}

/// Matches replies to their request. The driver chooses it, and never repeats one.
pub type Tag = u64;

/// A command from the local application. A command with a `tag` is answered by an event with the
/// same tag.
#[derive(Clone, Debug)]
pub enum Command {
    /// Replaces the destinations of a transport's announcements, such as a LAN's broadcast
    /// addresses or the open links.
    Announce {
        /// The transport's number.
        carrier: u8,
        /// The new destinations.
        at: Vec<Peer>,
    },
    /// Sets the addresses that this peer advertises on its card.
    Hints(Vec<Hint>),
    /// Sets this peer's display name.
    Name(String),
    /// Adds a contact, or updates an existing one with a newer card.
    Add {
        /// The contact's card.
        card: Card,
        /// Whether the contact is a friend. Friends store and forward messages for each other.
        is_friend: bool,
    },
    /// Removes a contact and cancels its queued messages. The peer then counts as unknown.
    Remove(PublicKey),
    /// Replaces a contact that has lost its key with the owner of `card`. Queued messages keep
    /// their ids and are encrypted for the new key.
    Replace {
        /// The contact's old key.
        who: PublicKey,
        /// The contact's new card.
        card: Card,
    },
    /// Sends a message. The reply is [`Event::Queued`] or [`Event::Refused`].
    Send {
        /// The tag to return in the reply.
        tag: u64,
        /// The receiver.
        to: PublicKey,
        /// The message.
        draft: Draft,
    },
    /// Cancels a message, unless it is already delivered.
    Cancel {
        /// The receiver.
        to: PublicKey,
        /// The message's id.
        id: Id,
    },
    /// Accepts the received message with this number, which removes it from the inbox.
    Accept(u64),
    /// Sends a request to a contact that is online. The reply is [`Event::Answered`].
    Ask {
        /// The tag to return in the reply.
        tag: u64,
        /// The receiver.
        to: PublicKey,
        /// The application-defined topic.
        topic: String,
        /// The payload.
        body: Bytes,
        /// The timeout for the response.
        patience: Duration,
        /// Whether the request is idempotent, and so may run more than once.
        is_repeatable: bool,
    },
    /// Responds to a request, or refuses it.
    Answer {
        /// The request's number, from `Event::Asked`.
        number: u64,
        /// The response, or the reason for the refusal.
        answer: Result<Bytes, String>,
    },
    /// Broadcasts to all contacts that are online. The reply is [`Event::Told`].
    Cast {
        /// The tag to return in the reply.
        tag: u64,
        /// The application-defined topic.
        topic: String,
        /// The payload.
        body: Bytes,
    },
    /// Lists all contacts. The reply is [`Event::People`].
    People {
        /// The tag to return in the reply.
        tag: u64,
    },
}

/// The delivery state of an outgoing message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The message is on the sender's disk.
    Queued,
    /// The message was transmitted, but is not acknowledged yet.
    Sent,
    /// A friend stores the message, and forwards it when the receiver is online.
    Held {
        /// The friend that stores the message.
        by: PublicKey,
    },
    /// The message is on the receiver's disk.
    Delivered,
    /// The receiver refused the message.
    Refused(Refusal),
    /// The message expired before it was acknowledged. It may still have been delivered.
    Expired,
    /// The sender cancelled the message. It may still have been delivered.
    Cancelled,
}

impl State {
    /// Returns whether the state is final, so that no further delivery is attempted.
    #[must_use]
    pub const fn is_final(self) -> bool {
        !matches!(self, State::Queued | State::Sent | State::Held { .. })
    }

    /// Returns the state's name in lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            State::Queued => "queued",
            State::Sent => "sent",
            State::Held { .. } => "held",
            State::Delivered => "delivered",
            State::Refused(_) => "refused",
            State::Expired => "expired",
            State::Cancelled => "cancelled",
        }
    }
}

/// The reason why the outbox rejected a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unsent {
    /// No contact has the receiver's key.
    #[error("there is no contact with this key: add their card first")]
    NoContact,
    /// The message exceeds the maximum size.
    #[error("it has {length} bytes, and messages may have {limit}: split it into several")]
    TooLong {
        /// The message's size in bytes.
        length: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The outbox is full.
    #[error(
        "{waiting} messages wait already, {scope}: try again when some have arrived or expired"
    )]
    Full {
        /// The number of queued messages.
        waiting: usize,
        /// A description of the limit that was reached.
        scope: &'static str,
    },
    /// The message is private, and no private transport is configured.
    #[error("it is private, and no private carrier is set up here")]
    NoPrivateCarrier,
}

/// The reason why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unanswered {
    /// The request was not sent, for example because there is no usable path to the contact.
    #[error(
        "they cannot be reached now, or only through a gateway that does not allow this topic: a \
         message would wait for a path"
    )]
    NotSent,
    /// The request was sent, but timed out or the receiver restarted. It may have run.
    #[error("there was no answer in time, and it may have run: ask again if that does no harm")]
    MayHaveRun,
    /// The receiver refused the request, for the given reason.
    #[error("they refuse: {0}")]
    Refused(String),
}

/// A received message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(alias = "message")]
pub struct Letter {
    /// The local inbox number, to pass to `Command::Accept`.
    pub number: u64,
    /// The message's id.
    pub id: Id,
    /// The authenticated sender.
    pub from: PublicKey,
    /// The application-defined topic.
    pub topic: String,
    /// The payload.
    pub body: Bytes,
    /// Whether this may be a redelivery, after a restart or a rejection.
    pub is_again: bool,
}

/// A known peer and its status.
#[derive(Clone, Debug, PartialEq)]
pub struct Contact {
    /// The contact's card.
    pub card: Card,
    /// Whether the contact is a friend, for which this peer stores and forwards messages.
    pub is_friend: bool,
    /// Whether the contact has responded recently.
    pub is_here: bool,
    /// The number of messages queued for the contact.
    pub waiting: usize,
    /// The known paths to the contact, with their measurements.
    pub paths: Vec<Measured>,
}

/// An event for the local application.
#[derive(Clone, Debug)]
pub enum Event {
    /// This peer's card has changed.
    Card(Card),
    /// An outgoing message was saved to the outbox.
    Queued {
        /// The command's tag.
        tag: u64,
        /// The receiver.
        to: PublicKey,
        /// The message's id.
        id: Id,
        /// The delivery state. It may be past `Queued` if the idempotency key was used before.
        state: State,
    },
    /// The outbox rejected a message.
    Refused {
        /// The command's tag.
        tag: u64,
        /// The reason.
        why: Unsent,
    },
    /// The delivery state of an outgoing message has changed.
    Progress {
        /// The receiver.
        to: PublicKey,
        /// The message's id.
        id: Id,
        /// The new state.
        state: State,
    },
    /// A message has arrived. It is redelivered after each restart until it is accepted.
    Letter(Letter),
    /// A request has arrived.
    Asked {
        /// The number to pass to `Command::Answer`.
        number: u64,
        /// The caller.
        from: PublicKey,
        /// The application-defined topic.
        topic: String,
        /// The payload.
        body: Bytes,
    },
    /// An outgoing request has completed.
    Answered {
        /// The command's tag.
        tag: u64,
        /// The response, or the reason why there is none.
        answer: Result<Bytes, Unanswered>,
    },
    /// A broadcast has arrived.
    Heard {
        /// The sender.
        from: PublicKey,
        /// The application-defined topic.
        topic: String,
        /// The payload.
        body: Bytes,
    },
    /// A broadcast was sent.
    Told {
        /// The command's tag.
        tag: u64,
        /// The number of contacts it was sent to. Broadcasts are not acknowledged.
        reached: usize,
    },
    /// A peer that is not a contact has announced itself or sent a message.
    Stranger {
        /// The peer's card.
        card: Card,
        /// Whether the peer has sent a message, which is delivered once the peer is added.
        has_written: bool,
        /// A contact with the same name: either the same user with an old key, or another user.
        namesake: Option<PublicKey>,
    },
    /// The list of contacts.
    People {
        /// The command's tag.
        tag: u64,
        /// The contacts.
        people: Vec<Contact>,
    },
}

/// The timers of the delivery layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// The next presence announcement is due.
    Announce,
    /// A retransmission, probe or search is due for this contact.
    Person(PublicKey),
    /// The batched acknowledgements for this contact are due.
    Acks(PublicKey),
    /// The message with this number has timed out waiting for its predecessor.
    Patience(u64),
    /// The request with this id has timed out.
    Request(Id),
    /// Message expiry and key rotation are due.
    Upkeep,
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Announce => "announce",
            Timer::Person(_) => "person",
            Timer::Acks(_) => "acks",
            Timer::Patience(_) => "patience",
            Timer::Request(_) => "request",
            Timer::Upkeep => "upkeep",
        }
    }
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Command::Announce { .. } => "announce",
            Command::Hints(_) => "hints",
            Command::Name(_) => "name",
            Command::Add { .. } => "add",
            Command::Remove(_) => "remove",
            Command::Replace { .. } => "replace",
            Command::Send { .. } => "send",
            Command::Cancel { .. } => "cancel",
            Command::Accept(_) => "accept",
            Command::Ask { .. } => "ask",
            Command::Answer { .. } => "answer",
            Command::Cast { .. } => "cast",
            Command::People { .. } => "people",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Command::Add { card, .. } => fields.add("who", card.key.short()),
            Command::Remove(who) | Command::Replace { who, .. } => fields.add("who", who.short()),
            Command::Send { to, draft, .. } => {
                fields.add("to", to.short());
                fields.add("length", draft.body.len());
            }
            Command::Cancel { to, id } => {
                fields.add("to", to.short());
                fields.add("id", id.to_string());
            }
            Command::Ask { to, topic, .. } => {
                fields.add("to", to.short());
                fields.add("topic", topic.as_str());
            }
            Command::Cast { topic, .. } => fields.add("topic", topic.as_str()),
            _ => {}
        }
    }
}

impl Draft {
    /// Returns the size that the limits count.
    pub(crate) fn length(&self) -> usize {
        self.topic.len() + self.body.len()
    }
}

impl Letter {
    /// Adds the fields of a record. `length` is that of the body, which may be paged out.
    pub(crate) fn describe(&self, length: usize, fields: &mut Fields) {
        fields.add("from", self.from.short());
        fields.add("id", self.id.to_string());
        fields.add("topic", self.topic.as_str());
        fields.add("length", length);
        fields.add("again", self.is_again);
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Card(_) => "card",
            Event::Queued { .. } => "queued",
            Event::Refused { .. } => "refused",
            Event::Progress { .. } => "progress",
            Event::Letter(_) => "letter",
            Event::Asked { .. } => "asked",
            Event::Answered { .. } => "answered",
            Event::Heard { .. } => "heard",
            Event::Told { .. } => "told",
            Event::Stranger { .. } => "stranger",
            Event::People { .. } => "people",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Event::Queued { to, id, .. } => {
                fields.add("to", to.short());
                fields.add("id", id.to_string());
            }
            Event::Refused { why, .. } => fields.add("why", why.to_string()),
            Event::Progress { to, id, state } => {
                fields.add("to", to.short());
                fields.add("id", id.to_string());
                fields.add("state", state.name());
            }
            Event::Letter(letter) => letter.describe(letter.body.len(), fields),
            Event::Asked { from, topic, .. } | Event::Heard { from, topic, .. } => {
                fields.add("from", from.short());
                fields.add("topic", topic.as_str());
            }
            Event::Answered { answer, .. } => {
                if let Err(why) = answer {
                    fields.add("why", why.to_string());
                }
            }
            Event::Told { reached, .. } => fields.add("reached", *reached),
            Event::Stranger { card, .. } => fields.add("who", card.key.short()),
            Event::Card(_) | Event::People { .. } => {}
        }
    }
}
