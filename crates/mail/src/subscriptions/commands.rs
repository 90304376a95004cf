//! The requests and replies of the subscriptions layer.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use peerglass_core::{Describe, Fields};

use super::{Member, TopicError};
use crate::envelope::Id;
use crate::headers::Headers;
use crate::interface::{Draft, Letter};
use crate::keys::PublicKey;
use crate::paging::Body;

/// The pattern and the options of a subscription. A string converts into one.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Subscribe {
    pub(super) pattern: String,
    pub(super) queue: Option<String>,
    pub(super) durable: Option<String>,
    pub(super) prefetch: Option<u32>,
    pub(super) keeps_rejected: bool,
}

impl Subscribe {
    /// Selects the topics that match `pattern`. Dots separate its tokens; `*` matches one token,
    /// and a final `>` one or more.
    pub fn new(pattern: impl Into<String>) -> Self {
        Self {
            pattern: pattern.into(),
            queue: None,
            durable: None,
            prefetch: None,
            keeps_rejected: false,
        }
    }

    /// Joins a queue group. Each publication goes to one of the members whose patterns match.
    pub fn queue(mut self, group: impl Into<String>) -> Self {
        self.queue = Some(group.into());
        self
    }

    /// Keeps the subscription while it is closed or its peer is offline. The same name resumes it.
    pub fn durable(mut self, name: impl Into<String>) -> Self {
        self.durable = Some(name.into());
        self
    }

    /// Makes a durable member of a queue group a worker that holds at most `jobs` unaccepted
    /// messages, from 1 to 256. The others wait at their publishers for whichever worker is free.
    ///
    /// Delivery is then at least once: the jobs of a worker that closes or stays silent go to
    /// another.
    pub fn prefetch(mut self, jobs: u32) -> Self {
        self.prefetch = Some(jobs);
        self
    }

    /// Lets a job that this [worker](Self::prefetch) rejects wait in its slot, instead of at its
    /// publisher. With one slot, no other job overtakes it. It returns after its delay even if its
    /// publisher is offline.
    pub fn keep_rejected(mut self) -> Self {
        self.keeps_rejected = true;
        self
    }
}

impl<T: Into<String>> From<T> for Subscribe {
    fn from(pattern: T) -> Self {
        Self::new(pattern)
    }
}

/// A message for the subscriptions that match its topic.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Publish {
    /// The message.
    pub draft: Draft,
    /// Its content type and priority.
    pub headers: Headers,
    /// Whether visitors get it too.
    pub is_public: bool,
    /// Whether a subscriber without room is left out, instead of failing the call.
    pub skips_full: bool,
    /// Whether the call first waits for room.
    pub waits: bool,
    /// The maximum time to wait, or `None` for no limit.
    pub timeout: Option<Duration>,
    /// Bodies that are published without being stored. If there are any, the body of `draft` is not
    /// sent.
    pub transient: Vec<Bytes>,
}

/// Transient publications that have arrived together. It yields them in order, until the
/// application closes their subscription.
#[derive(Clone, Debug)]
pub struct Delivery {
    pub(super) from: PublicKey,
    pub(super) next_id: Id,
    pub(super) topic: String,
    pub(super) headers: Headers,
    pub(super) bodies: std::vec::IntoIter<Bytes>,
    pub(super) receipt: Receipt,
    pub(super) backlog: Backlog,
}

/// The number of transient publications that an open subscription has not read.
///
/// The layer shares it with the reader, whose receipts cover only whole batches. Each publication
/// is therefore either read or discarded, even if another thread ends the subscription.
#[derive(Clone, Debug, Default)]
pub(super) struct Backlog(Arc<AtomicUsize>);

impl Backlog {
    pub(super) fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, count: usize) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// Discards all unread publications, and returns their number.
    pub(super) fn discard(self) -> usize {
        self.0.swap(0, Ordering::Relaxed)
    }

    /// Takes one publication for the reader. `None`: it was discarded.
    fn take(&self) -> Option<()> {
        let less = |count: usize| count.checked_sub(1);
        let taken = (self.0).try_update(Ordering::Relaxed, Ordering::Relaxed, less);
        taken.ok().map(drop)
    }
}

/// Tells the layer that a [`Delivery`] is read.
#[derive(Clone, Copy, Debug)]
pub struct Receipt {
    pub(super) member: Member,
    pub(super) bytes: usize,
    pub(super) count: usize,
    pub(super) requests_credit: bool,
    pub(super) is_private: bool,
}

impl Receipt {
    /// Returns whether the publisher waits for it. If not, it can be deferred until just before the
    /// next frame.
    #[must_use]
    pub const fn is_awaited(&self) -> bool {
        self.requests_credit
    }
}

impl Delivery {
    /// The placeholder inbox number of transient messages, which never enter the inbox.
    pub const NUMBER: u64 = u64::MAX;

    /// Returns the receipt if all messages are taken.
    #[must_use]
    pub fn receipt(&self) -> Option<Receipt> {
        (self.bodies.len() == 0).then_some(self.receipt)
    }
}

impl Iterator for Delivery {
    type Item = (Letter, Headers);

    fn next(&mut self) -> Option<Self::Item> {
        let body = self.bodies.next()?;
        let id = self.next_id;
        self.backlog.take()?;
        self.next_id = Id(id.number().wrapping_add(1).to_le_bytes());
        let letter = Letter {
            number: Self::NUMBER,
            id,
            from: self.from,
            topic: self.topic.clone(),
            body,
            is_again: false,
        };
        let id = Some(id);
        Some((
            letter,
            Headers {
                id,
                ..self.headers.clone()
            },
        ))
    }
}

/// A request from the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[allow(
    clippy::large_enum_variant,
    reason = "boxing would slow every publication"
)]
pub enum Request {
    /// Opens a subscription until the request is abandoned: [`Reply::Subscribed`], then messages.
    Subscribe(Subscribe),
    /// Ends the durable subscription of this name: [`Reply::Unsubscribed`].
    Unsubscribe(String),
    /// Sends a message to the matching subscriptions: [`Reply::Published`].
    Publish(Publish),
    /// The application has read a [`Reply::Transient`].
    Read(Receipt),
    /// The application has read the job with this number.
    Begun(u64),
    /// The reader with this tag asks for permission to deliver the job with this number to the
    /// application. [`Reply::MayBegin`] grants it.
    Begin(u64),
    /// The application has only another kind of receiver for an item on this topic.
    Misdirected(String),
    /// Waits until no message, job or publication is left: [`Reply::Drained`].
    Drain,
    /// Does the same, but replies [`Reply::Undrained`] instead of waiting.
    TryDrain,
}

/// A reply to the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {
    /// The subscription is open. The value is true if reading a message also accepts it.
    Subscribed(Result<bool, TopicError>),
    /// A message for the subscription. If it is paged out, only [`Headers::body`] has its body.
    Message(Letter, Headers),
    /// The open subscription was ended by its name, or has given back its jobs.
    Ended,
    /// Whether the subscription existed.
    Unsubscribed(bool),
    /// The number of subscriptions for which a copy is saved.
    Published(Result<usize, TopicError>),
    /// Messages for the subscription that are not in the inbox.
    Transient(Delivery),
    /// The application may have the job that its reader has asked for.
    MayBegin,
    /// Nothing is left. It has the number of missed publications since the start, by reason.
    Drained(BTreeMap<&'static str, u64>),
    /// Something is left.
    Undrained,
    /// A publication of this publisher and topic has matched nothing. It answers no request.
    Unmatched(PublicKey, String),
}

impl Describe for Request {
    fn name(&self) -> &'static str {
        match self {
            Self::Subscribe(_) => "subscribe",
            Self::Unsubscribe(_) => "unsubscribe",
            Self::Publish(_) => "publish",
            Self::Read(_) => "read",
            Self::Begun(_) => "begun",
            Self::Begin(_) => "begin",
            Self::Misdirected(_) => "misdirected",
            Self::Drain | Self::TryDrain => "drain",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Subscribe(options) => fields.add("pattern", options.pattern.as_str()),
            Self::Unsubscribe(name) => fields.add("durable", name.as_str()),
            Self::Publish(publish) => fields.add("topic", publish.draft.topic.as_str()),
            Self::Read(receipt) => fields.add("count", receipt.count),
            Self::Begun(number) | Self::Begin(number) => fields.add("number", *number),
            Self::Misdirected(topic) => fields.add("topic", topic.as_str()),
            Self::Drain | Self::TryDrain => {}
        }
    }
}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match self {
            Self::Subscribed(_) => "subscribed",
            Self::Message(..) => "publication",
            Self::Ended => "subscription_ended",
            Self::Unsubscribed(_) => "unsubscribed",
            Self::Published(_) => "published",
            Self::Transient(_) => "publications",
            Self::MayBegin => "may_begin",
            Self::Drained(_) => "drained",
            Self::Undrained => "undrained",
            Self::Unmatched(..) => "unmatched",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Subscribed(Err(why)) | Self::Published(Err(why)) => {
                fields.add("why", why.to_string());
            }
            Self::Message(letter, headers) => {
                let length = headers.body.as_ref().map(Body::len);
                letter.describe(length.unwrap_or(letter.body.len()), fields);
            }
            Self::Published(Ok(copies)) => fields.add("copies", *copies),
            Self::Transient(delivery) => {
                fields.add("topic", delivery.topic.as_str());
                fields.add("count", delivery.receipt.count);
            }
            _ => {}
        }
    }
}
