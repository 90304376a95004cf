//! The messages, requests and broadcasts that applications receive, with their payloads.

use std::fmt;

use bytes::Bytes;
use peerglass_mail::endpoint::{self, Headers, Priority};
use peerglass_mail::internal::flow;
use peerglass_mail::internal::subscriptions::Delivery;
use peerglass_mail::{Command, Id, Letter, PublicKey};
use tokio::sync::{mpsc, watch};
use tracing::{debug, info, warn};

use super::{Broadcast, Item, Redelivery, Stranger};
use crate::dispatcher::Call;
use crate::log::TARGET;
use crate::payload::Payload;

/// An [`Item`] whose broadcasts have a content type and an id too, from
/// [`Net::receive`](crate::Net::receive).
#[derive(Debug)]
#[non_exhaustive]
pub enum Incoming {
    /// A message.
    Message(Received),
    /// A request that waits for its answer.
    Request(Question),
    /// A broadcast.
    Broadcast(ReceivedBroadcast),
    /// An unknown peer was discovered nearby, or has sent a message.
    Stranger(Stranger),
}

impl From<Incoming> for Item {
    fn from(item: Incoming) -> Self {
        match item {
            Incoming::Message(message) => Self::Message(message),
            Incoming::Request(request) => Self::Question(request),
            Incoming::Broadcast(ReceivedBroadcast(content)) => Self::Broadcast(Broadcast {
                from: content.from,
                topic: content.topic,
                body: content.payload.body,
            }),
            Incoming::Stranger(stranger) => Self::Stranger(stranger),
        }
    }
}

/// The fields that messages, requests and broadcasts share.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Content {
    from: PublicKey,
    id: Id,
    topic: String,
    payload: Payload,
    priority: Priority,
}

impl Content {
    fn new(from: PublicKey, topic: String, body: Bytes, headers: Headers) -> Self {
        Self {
            from,
            id: id_of(&headers),
            topic,
            payload: Payload::from_parts(body, headers.content_type),
            priority: headers.priority,
        }
    }
}

/// Returns the id of a received item.
pub(crate) fn id_of(headers: &Headers) -> Id {
    let id = headers.id;
    id.expect("the endpoint sets the id of everything that it receives")
}

/// A received message. It stays on disk, and is redelivered after a restart, until it is accepted.
pub struct Received {
    /// Identifies it to the endpoint when it is accepted or rejected.
    number: u64,
    content: Content,
    /// See [`Self::is_again`].
    is_again: bool,
    /// Whether a subscription accepted it when it was read.
    pub(crate) is_accepted: bool,
    rejections: u32,
    original_topic: Option<String>,
    calls: mpsc::UnboundedSender<Call>,
}

impl Received {
    pub(crate) fn new(
        calls: mpsc::UnboundedSender<Call>,
        letter: Letter,
        mut headers: Headers,
    ) -> Self {
        Self {
            number: letter.number,
            rejections: headers.rejections,
            original_topic: headers.original_topic.take(),
            content: Content::new(letter.from, letter.topic, letter.body, headers),
            is_again: letter.is_again,
            is_accepted: false,
            calls,
        }
    }

    /// Returns the authenticated sender.
    #[must_use]
    pub fn from(&self) -> PublicKey {
        self.content.from
    }

    /// Returns the id, which the sender sees as [`Sent::id`](crate::Sent::id).
    #[must_use]
    pub fn id(&self) -> Id {
        self.content.id
    }

    /// Returns the topic, which is empty unless the sender set one.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.content.topic
    }

    /// Returns the body with its content type.
    #[must_use]
    pub fn payload(&self) -> &Payload {
        &self.content.payload
    }

    /// Returns the encoded body.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        self.payload().body()
    }

    /// Returns the body if it is UTF-8.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        self.payload().as_str().ok()
    }

    /// Returns the priority that the sender chose.
    #[must_use]
    pub fn priority(&self) -> Priority {
        self.content.priority
    }

    /// Returns whether the message was rejected before, or may have been delivered before a
    /// restart.
    #[must_use]
    pub fn is_again(&self) -> bool {
        self.is_again
    }

    /// Returns how often the message has been rejected, also before restarts.
    #[must_use]
    pub fn rejections(&self) -> u32 {
        self.rejections
    }

    /// Returns the topic that a dead letter was sent on. `None`: it is not a dead letter.
    #[must_use]
    pub fn original_topic(&self) -> Option<&str> {
        self.original_topic.as_deref()
    }

    /// Leaves the message in the inbox, to be delivered again as `policy` says or after a restart,
    /// whichever is first. Later messages overtake it, and the sender is not notified. A job of a
    /// work queue returns to its publisher instead, where it waits for any worker, and this worker
    /// can take another, unless it [keeps them](crate::subscriptions::Subscribe::keep_rejected).
    ///
    /// It has no effect with [`Config::accepts_at_once`](crate::Config::accepts_at_once), nor in
    /// a [subscription](crate::subscriptions) that is not durable.
    #[doc(alias = "nack", alias = "nak")]
    pub fn reject(self, policy: &Redelivery) {
        if self.is_accepted {
            let remedy = "use a durable subscription, without `accepts_at_once`";
            return warn!(target: TARGET, id = %self.id(), remedy, "rejected message is lost");
        }
        let number = self.number;
        let (delay, dead_letter) = policy.apply(&self);
        info!(target: TARGET, id = %self.id(), ?delay, dead_letter, "message rejected");
        let reject = flow::Command::Reject {
            number,
            delay,
            dead_letter,
        };
        // If the peer has stopped, the message is redelivered after the next start.
        let _ = self
            .calls
            .send(Call::Command(endpoint::Command::Flow(reject)));
    }

    /// Removes the message from the inbox. Call this after it is fully processed.
    pub fn accept(self) {
        debug!(target: TARGET, id = %self.id(), "message accepted");
        if !self.is_accepted {
            // If the peer has stopped, the message is redelivered after the next start.
            let _ = self.calls.send(Command::Accept(self.number).into());
        }
    }

    /// Returns whether the message was published without being stored, and so cannot be rejected.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        self.number == Delivery::NUMBER
    }
}

impl fmt::Debug for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Received").field(&self.content).finish()
    }
}

/// An incoming request. Dropping it without an answer refuses it.
pub struct Question {
    /// Identifies it to the endpoint when it is answered.
    number: u64,
    content: Content,
    /// `None`: it was answered.
    calls: Option<mpsc::UnboundedSender<Call>>,
    /// The refusal to send if the request is dropped, instead of the default one.
    on_drop: Option<String>,
    /// While this is held, `Server::drain` of the request's service waits.
    running: Option<watch::Receiver<()>>,
}

impl Question {
    pub(crate) fn new(
        calls: mpsc::UnboundedSender<Call>,
        number: u64,
        from: PublicKey,
        topic: String,
        body: Bytes,
        headers: Headers,
    ) -> Self {
        Self {
            number,
            content: Content::new(from, topic, body, headers),
            calls: Some(calls),
            on_drop: None,
            running: None,
        }
    }

    /// Turns the request into a call to a service.
    pub(crate) fn into_call(mut self, on_drop: String, running: watch::Receiver<()>) -> Self {
        (self.on_drop, self.running) = (Some(on_drop), Some(running));
        self
    }

    /// Returns the authenticated requester.
    #[must_use]
    pub fn from(&self) -> PublicKey {
        self.content.from
    }

    /// Returns the id, which the requester sees as [`Answer::id`](crate::Answer::id).
    #[must_use]
    pub fn id(&self) -> Id {
        self.content.id
    }

    /// Returns the topic.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.content.topic
    }

    /// Returns the body with its content type.
    #[must_use]
    pub fn payload(&self) -> &Payload {
        &self.content.payload
    }

    /// Returns the encoded body.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        self.payload().body()
    }

    /// Returns the priority that the requester chose. The answer has it too.
    #[must_use]
    pub fn priority(&self) -> Priority {
        self.content.priority
    }

    /// Sends the response. One above [`Payload::MAX_LEN`] becomes a refusal that says so.
    pub fn answer(mut self, answer: impl Into<Payload>) {
        let answer = answer.into();
        match answer.check_len(Payload::MAX_LEN) {
            Ok(()) => self.reply(Ok(answer)),
            Err(why) => {
                warn!(target: TARGET, id = %self.id(), %why, "answer not sent");
                self.refuse(format!("the answer cannot be sent: {why}"));
            }
        }
    }

    /// Rejects the request with a reason.
    pub fn refuse(mut self, why: impl Into<String>) {
        self.reply(Err(why.into()));
    }

    fn reply(&mut self, answer: Result<Payload, String>) {
        let Some(calls) = self.calls.take() else {
            return;
        };
        let (answer, headers, outcome) = match answer {
            Ok(payload) => {
                let (body, headers) = payload.into_parts(self.priority());
                (Ok(body), headers, "answered")
            }
            Err(why) => (Err(why), self.priority().into(), "refused"),
        };
        debug!(target: TARGET, id = %self.id(), "request {outcome}");
        let number = self.number;
        let command = endpoint::Command::Mail(Command::Answer { number, answer }, headers);
        // If the peer has stopped, the requester times out.
        let _ = calls.send(Call::Command(command));
    }
}

impl Drop for Question {
    fn drop(&mut self) {
        if self.calls.is_some() {
            let usual = || {
                "the application did not handle the request to the end: it may have run".to_owned()
            };
            let why = self.on_drop.take().unwrap_or_else(usual);
            self.reply(Err(why));
        }
    }
}

impl fmt::Debug for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Question").field(&self.content).finish()
    }
}

/// A [`Broadcast`] with its content type and id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedBroadcast(Content);

impl ReceivedBroadcast {
    pub(crate) fn new(from: PublicKey, topic: String, body: Bytes, headers: Headers) -> Self {
        Self(Content::new(from, topic, body, headers))
    }

    /// Returns the authenticated sender.
    #[must_use]
    pub fn from(&self) -> PublicKey {
        self.0.from
    }

    /// Returns the id, which is the same at all receivers and in a duplicate.
    #[must_use]
    pub fn id(&self) -> Id {
        self.0.id
    }

    /// Returns the topic.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.0.topic
    }

    /// Returns the body with its content type.
    #[must_use]
    pub fn payload(&self) -> &Payload {
        &self.0.payload
    }
}
