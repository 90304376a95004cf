//! Publish and subscribe, with wildcards, queue groups and durable subscriptions.
//!
//! ```
//! use peerglass_net::World;
//!
//! let mut world = World::new(7);
//! let (sensor, display) = (world.open("sensor"), world.open("display"));
//! world.introduce("sensor", "display");
//! let heat = world.run(display.subscribe("room.*.heat"))??;
//! assert_eq!(world.run(sensor.publish("room.12.heat", "21.5"))??, 1);
//! assert_eq!(world.run(heat.next())?.unwrap().text(), Some("21.5"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Publications reach only subscriptions: not [`Net::receive`], and not the streams of
//! [`topics`](crate::topics).
//!
//! The subscribers in a *queue group* share its messages: each message goes to one of them. A
//! *durable* subscription has a name, and collects messages while it is closed.

mod batches;
mod unread;

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peerglass_mail::endpoint::{self, Headers, Tag};
use peerglass_mail::internal::TopicErrorExt;
use peerglass_mail::internal::subscriptions::{Delivery, Publish, Reply, Request};
pub use peerglass_mail::internal::subscriptions::{Subscribe, TopicError, TopicErrorKind};
use peerglass_mail::{Command, Event, Letter};
use tokio::sync::{Mutex, MutexGuard};

use self::batches::Validated;
pub(crate) use self::batches::{Batches, Taken};
use self::unread::{Item, Unread};
use crate::dispatcher::Call;
use crate::log::trace;
use crate::message::{Message, Received};
use crate::net::{Net, Stopped};
use crate::replies::Replies;

impl Net {
    /// Subscribes to what this peer and its contacts publish on the topics that match a pattern,
    /// such as `room.*.heat`. Pass a [`Subscribe`] for a queue group or a durable subscription.
    ///
    /// Returns when each contact has saved the subscription or has not answered in time. Those
    /// and later contacts learn of it when they are reached.
    ///
    /// # Errors
    ///
    /// If the pattern or a name is invalid, this peer has too many subscriptions, or the durable
    /// one of that name is open or has other options.
    pub async fn subscribe(&self, options: impl Into<Subscribe>) -> Result<Subscriber, TopicError> {
        let mut replies = self.submit(Request::Subscribe(options.into()).into());
        let mut unread = Unread::default();
        let accepts = loop {
            match next_reply(&mut replies).await? {
                Reply::Subscribed(result) => break result?,
                // One contact may publish while the call waits for another.
                Reply::Transient(delivery) => unread.push(Item::Transient(delivery)),
                _ => {}
            }
        };
        Ok(Subscriber {
            net: self.clone(),
            tag: replies.tag(),
            accepts,
            is_closed: AtomicBool::new(false),
            reader: Mutex::new(Reader { replies, unread }),
        })
    }

    /// Ends the durable subscription of this name, and discards its messages that are not
    /// accepted. Returns whether it existed.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn unsubscribe(&self, durable: impl Into<String>) -> Result<bool, Stopped> {
        let mut replies = self.submit(Request::Unsubscribe(durable.into()).into());
        loop {
            if let Reply::Unsubscribed(existed) = next_reply(&mut replies).await? {
                return Ok(existed);
            }
        }
    }

    /// Stores a message on disk for each subscription and queue group that matches `topic`, and
    /// returns their number. Visitors (contacts that were added automatically) get only
    /// [public](Publication::public) messages.
    ///
    /// # Errors
    ///
    /// If the topic is invalid, the message is too long, it needs a private transport and there is
    /// none, or the queue for one of the subscribers is full. None of them gets the message then.
    pub async fn publish(
        &self,
        topic: impl Into<String>,
        message: impl Into<Message>,
    ) -> Result<usize, TopicError> {
        self.publish_with(Publication::new(topic, message)).await
    }

    /// Publishes with options.
    ///
    /// # Errors
    ///
    /// As [`Net::publish`].
    pub async fn publish_with(&self, mut publication: Publication) -> Result<usize, TopicError> {
        if let Some(subscribers) = self.publish_now(&mut publication) {
            return Ok(subscribers);
        }
        let validated = Validated::of(&publication.0);
        self.batches.seal();
        let mut replies = self.submit(Request::Publish(publication.0).into());
        loop {
            if let Reply::Published(result) = next_reply(&mut replies).await? {
                if let Some(validated) = validated {
                    self.batches
                        .learn(validated, *result.as_ref().unwrap_or(&0));
                }
                return result;
            }
        }
    }

    /// Publishes a transient publication if that needs no waiting, and then empties `publication`.
    #[doc(hidden)]
    pub fn publish_now(&self, publication: &mut Publication) -> Option<usize> {
        // If the peer is stopping, the driver collects the batch even if this send fails.
        let announce = || drop(self.calls.send(Call::Batch(self.next_tag())));
        (!self.calls.is_closed()).then(|| self.batches.offer(&mut publication.0, announce))?
    }
}

/// A message with its topic and the options of [`Net::publish_with`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Publication(Publish);

impl Publication {
    /// Creates a publication with the payload and the options of `message`.
    pub fn new(topic: impl Into<String>, message: impl Into<Message>) -> Self {
        let message = message.into().topic(topic);
        let mut publish = Publish::default();
        (publish.draft, publish.headers) = (message.draft, message.headers);
        Self(publish)
    }

    /// Includes the subscribers that only [`Strangers::Welcome`](crate::Strangers) has admitted.
    pub fn public(mut self) -> Self {
        self.0.is_public = true;
        self
    }

    /// Waits for outbox capacity: for `timeout`, or with `None` without a limit. Then it fails, or
    /// [skips](Self::skip_full). It does so at once if even an empty outbox would be too small.
    ///
    /// Waiting publications are queued for a subscription in the order of their first polls.
    /// Dropping the future withdraws one, unless it is already queued.
    pub fn wait(mut self, timeout: impl Into<Option<Duration>>) -> Self {
        (self.0.waits, self.0.timeout) = (true, timeout.into());
        self
    }

    /// Leaves out the subscribers whose queues are full, instead of failing.
    pub fn skip_full(mut self) -> Self {
        self.0.skips_full = true;
        self
    }

    /// Sends the publication without storage or acknowledgement: in order and at most once, to open
    /// subscriptions that are online. It may have up to 1 MiB, and no key or expiry.
    ///
    /// The call waits while a subscriber is behind, unless a slow one is
    /// [skipped](Self::skip_full). It may return before the publication is sent, with the
    /// subscriber count of an earlier one on its topic.
    #[doc(alias = "durable")]
    pub fn transient(mut self) -> Self {
        if self.0.transient.is_empty() {
            self.0
                .transient
                .push(core::mem::take(&mut self.0.draft.body));
        }
        self
    }
}

/// The messages of an open subscription. Like a clone of [`Net`], it keeps the peer running.
#[must_use = "the subscription is closed when this is dropped"]
pub struct Subscriber {
    net: Net,
    tag: Tag,
    /// Whether reading a message accepts it.
    accepts: bool,
    is_closed: AtomicBool,
    reader: Mutex<Reader>,
}

struct Reader {
    replies: Replies,
    unread: Unread,
}

impl Subscriber {
    /// Waits for the next message. `None`: the subscription is closed, or the peer has stopped and
    /// all that had arrived is read. Cancelling the call loses no message.
    ///
    /// A durable subscription keeps the message until it is [accepted](Received::accept). For any
    /// other, this call accepts it, so it cannot be rejected.
    pub async fn next(&self) -> Option<Received> {
        let (letter, headers) = loop {
            if let Some(next) = self.pop(&mut self.read_ahead().await?.unread) {
                break next;
            }
        };
        trace(self.net.key(), &Event::Letter(letter.clone()), &headers);
        let is_stored = letter.number != Delivery::NUMBER;
        if headers.is_job() {
            self.net.notify(Request::Begun(letter.number).into());
        }
        if self.accepts && is_stored {
            self.net.send_command(Command::Accept(letter.number));
        }
        let mut message = Received::new(self.net.calls.clone(), letter, headers);
        message.is_accepted = self.accepts || !is_stored;
        Some(message)
    }

    /// Waits until there is a message, without taking it. False: there will be none.
    pub async fn readable(&self) -> bool {
        self.read_ahead().await.is_some()
    }

    /// Closes the subscription, as dropping it does. A durable one goes on collecting messages
    /// until [`Net::unsubscribe`]. Any other ends, and its unread messages are discarded. Both
    /// discard their unread [transient](Publication::transient) ones.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        self.net.send_command(endpoint::Command::Abandon(self.tag));
    }

    /// Returns `None` if the next message was discarded or cannot be loaded.
    fn pop(&self, unread: &mut Unread) -> Option<(Letter, Headers)> {
        let mut delivery = match unread.pop()? {
            Item::Stored(mut letter, mut headers) => {
                let body = headers.body.take()?;
                let loaded = body.load();
                if loaded.is_none() && !body.is_discarded() {
                    // The peer has stopped or its disk has failed. Close the subscription, so that
                    // no later message is delivered before this one.
                    self.close();
                }
                letter.body = loaded?;
                return Some((letter, headers));
            }
            Item::Transient(delivery) => delivery,
        };
        let next = delivery.next()?;
        match delivery.receipt() {
            Some(read) if read.is_awaited() => self.net.notify(Request::Read(read).into()),
            Some(read) => self.net.notify_later(Request::Read(read).into()),
            None => unread.put_back(delivery),
        }
        Some(next)
    }

    /// Buffers the endpoint's replies until an item is ready, and returns the locked reader.
    /// Returns `None` if the subscription is closed or the peer has stopped.
    async fn read_ahead(&self) -> Option<MutexGuard<'_, Reader>> {
        let mut reader = self.reader.lock().await;
        while !self.is_closed.load(Ordering::Relaxed) {
            // All replies are taken first, because `Reply::Ended` discards the messages before it.
            let reply = match reader.replies.try_next() {
                Some(endpoint::Reply::Subscriptions(reply)) => reply,
                None if reader.unread.is_ready() => return Some(reader),
                _ => {
                    if let Some(number) = reader.unread.request_permit() {
                        let begin = Request::Begin(number).into();
                        self.net
                            .send_command(endpoint::Command::Request(self.tag, begin));
                    }
                    next_reply(&mut reader.replies).await.ok()?
                }
            };
            match reply {
                Reply::Message(letter, headers) => {
                    reader.unread.push(Item::Stored(letter, headers))
                }
                Reply::Transient(delivery) => reader.unread.push(Item::Transient(delivery)),
                Reply::MayBegin => reader.unread.permit(),
                Reply::Ended => self.close(),
                _ => {}
            }
        }
        reader.unread = Unread::default();
        None
    }
}

impl fmt::Debug for Subscriber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscriber").finish_non_exhaustive()
    }
}

impl From<Stopped> for TopicError {
    fn from(stopped: Stopped) -> Self {
        Self::stopped(stopped.to_string())
    }
}

async fn next_reply(replies: &mut Replies) -> Result<Reply, Stopped> {
    loop {
        if let endpoint::Reply::Subscriptions(reply) = replies.next().await? {
            return Ok(reply);
        }
    }
}
