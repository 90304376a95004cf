//! The messages, requests and broadcasts that applications send and receive.
//!
//! A *dead letter* is a message that was rejected too often, and has moved to another topic.

mod incoming;
mod redelivery;

use std::time::Duration;

use bytes::Bytes;
use peerglass_mail::endpoint::{Headers, Priority};
use peerglass_mail::{Card, Draft, PublicKey};

pub(crate) use self::incoming::id_of;
pub use self::incoming::{Incoming, Question, Received, ReceivedBroadcast};
pub use self::redelivery::Redelivery;
use crate::payload::Payload;

/// An outgoing message. Strings, bytes and a [`Payload`] convert into one.
///
/// ```
/// use std::time::Duration;
/// use peerglass_net::Message;
///
/// let order = Message::from("17 rolls").topic("orders").expires(Duration::from_secs(3600)).key("order-17");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    pub(crate) draft: Draft,
    pub(crate) headers: Headers,
}

impl Message {
    /// Creates a message with this payload.
    #[must_use]
    pub fn new(body: impl Into<Payload>) -> Self {
        let (body, headers) = body.into().into_parts(Priority::Normal);
        let draft = Draft {
            body,
            ..Draft::default()
        };
        Self { draft, headers }
    }

    /// Sets the topic, by which the receiver routes the message.
    #[must_use]
    pub fn topic(mut self, topic: impl Into<String>) -> Self {
        self.draft.topic = topic.into();
        self
    }

    /// Sets how long the message is retransmitted: 7 days by default.
    #[must_use]
    pub fn expires(mut self, after: Duration) -> Self {
        self.draft.life = Some(after);
        self
    }

    /// Sets an idempotency key: all sends with the same key are one message, also across restarts.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.draft.key = Some(key.into());
        self
    }

    /// Sets the priority among the messages that wait for a transport.
    #[must_use]
    pub fn priority(mut self, priority: Priority) -> Self {
        self.headers.priority = priority;
        self
    }

    /// Restricts the message to transports that hide who talks to whom.
    #[must_use]
    pub fn private(mut self) -> Self {
        self.draft.is_private = true;
        self
    }
}

impl From<Payload> for Message {
    fn from(payload: Payload) -> Self {
        Self::new(payload)
    }
}

impl From<&str> for Message {
    fn from(text: &str) -> Self {
        Self::new(Payload::text(text))
    }
}

impl From<String> for Message {
    fn from(text: String) -> Self {
        Self::new(Payload::text(text))
    }
}

impl From<Vec<u8>> for Message {
    fn from(body: Vec<u8>) -> Self {
        Self::new(body)
    }
}

impl From<Bytes> for Message {
    fn from(body: Bytes) -> Self {
        Self::new(body)
    }
}

/// An incoming item for the application.
#[derive(Debug)]
#[non_exhaustive]
pub enum Item {
    /// A message.
    Message(Received),
    /// A request, whose sender waits for the answer.
    Question(Question),
    /// A broadcast to all of the sender's online contacts.
    Broadcast(Broadcast),
    /// An unknown peer was discovered nearby, or has sent a message.
    Stranger(Stranger),
}

/// A message to all of the sender's online contacts. It is not stored.
///
/// For its content type, read it from [`Net::broadcasts`](crate::Net::broadcasts) or
/// [`Net::receive`](crate::Net::receive).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broadcast {
    /// The authenticated sender.
    pub from: PublicKey,
    /// The broadcast's topic.
    pub topic: String,
    /// The encoded body.
    pub body: Bytes,
}

/// A peer that is not a contact. Its name is self-declared, so verify it out of band.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stranger {
    /// The peer's card, with which it can be added as a contact.
    pub card: Card,
    /// Whether the peer has sent a message. The message is delivered once the peer is added.
    pub has_written: bool,
    /// A contact of the same name. If this is that person with a new key,
    /// [`Net::replace`](crate::Net::replace) redirects the messages that are queued for them.
    pub namesake: Option<PublicKey>,
}
