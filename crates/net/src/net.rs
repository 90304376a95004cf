//! [`Net`]: the messaging API for applications.

mod close;
pub(crate) mod drain;
mod joining;
mod request;
mod waiting;

use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, select};
use peerglass_mail::endpoint;
use peerglass_mail::{Card, Command, Contact, Id, PublicKey, Refusal, State, Unanswered, Unsent};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot, watch};

pub use self::request::{Answer, Request, RequestError};
use crate::connect::Problems;
use crate::dispatcher::{AppChannels, Call};
use crate::failure::DialFailure;
use crate::log::TARGET;
use crate::message::{Incoming, Item, Message};
use crate::payload::Payload;
use crate::subscriptions::Batches;
use crate::topics::Queues;
use crate::transports::covert::Covert;

/// The default timeout of a request.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// A handle to a messaging peer, with its identity, contacts and messages. Clones share the peer,
/// which stops when the last one is dropped.
///
/// The API is the same on real transports ([`Net::open`]) and in a simulation
/// ([`World`](crate::World)).
#[derive(Clone)]
pub struct Net {
    pub(crate) calls: mpsc::UnboundedSender<Call>,
    /// The channel for calls that may wait until something else wakes the driver.
    pub(crate) idle_calls: mpsc::UnboundedSender<Call>,
    /// The next tag for a request to the endpoint.
    pub(crate) tags: Arc<AtomicU64>,
    /// The received items that the application has not read yet.
    pub(crate) queues: Arc<Queues>,
    /// The transient publications that the driver has not sent yet.
    pub(crate) batches: Arc<Batches>,
    /// The maximum size of a request in bytes.
    pub(crate) max_request: usize,
    pub(crate) card: watch::Receiver<Card>,
    /// The store of access lines. A simulated peer has none.
    pub(crate) covert: Option<Covert>,
    /// Follows the state of the transports. A simulated peer has none.
    pub(crate) problems: Option<watch::Receiver<Problems>>,
    /// Whether the peer is in a group.
    pub(crate) is_member: bool,
    /// The reason why the peer has failed, once it has.
    end: Arc<OnceLock<String>>,
}

/// The error for a peer that has stopped, with the reason if it failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the peer has stopped{}", .0.as_deref().map(|why| format!(": {why}")).unwrap_or_default())]
pub struct Stopped(pub Option<String>);

/// The reason why a message was not sent.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SendError {
    /// The outbox rejected the message.
    #[error("the message was not sent: {0}")]
    Unsent(#[from] Unsent),
    /// The local peer has stopped. The message may already be on disk.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// The reason why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum AskError {
    /// The request was not sent, was refused, or was not answered.
    #[error(transparent)]
    Unanswered(#[from] Unanswered),
    /// The local peer has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// The reason why a contact is unreachable, with the transports' dial failures.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{error}{}", .failures.iter().map(|why| format!("; {why}")).collect::<String>())]
pub struct ReachError {
    error: AskError,
    failures: Vec<DialFailure>,
}

impl ReachError {
    /// Returns the failed dials, as [`Net::dial_failures`] does.
    #[must_use]
    pub fn failures(&self) -> &[DialFailure] {
        &self.failures
    }
}

/// The reason why a message's delivery was not confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Undelivered {
    /// The receiver refused the message.
    #[error("the receiver refused the message: {0}")]
    Refused(Refusal),
    /// The message expired before it was acknowledged. It may still have been delivered.
    #[error("the message expired before it was acknowledged; it may still have been delivered")]
    Expired,
    /// The sender cancelled the message, or removed the contact.
    #[error("the message was cancelled")]
    Cancelled,
    /// The local peer has stopped. Delivery of stored messages resumes when it restarts.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// The reason why [`Net::timeout`] stopped waiting.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TimeoutError {
    /// The timeout has elapsed.
    #[error("the operation did not complete within {0:?}")]
    Elapsed(Duration),
    /// The peer has stopped, and its clock with it.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// A handle to an outgoing message that is stored on this peer's disk.
#[derive(Clone, Debug)]
pub struct Sent {
    id: Id,
    to: PublicKey,
    pub(crate) state: watch::Receiver<State>,
    /// The reason why the local peer has failed, once it has.
    end: Arc<OnceLock<String>>,
}

impl Sent {
    /// Returns the message's id.
    #[must_use]
    pub fn id(&self) -> Id {
        self.id
    }

    /// Returns the receiver's public key.
    #[must_use]
    pub fn to(&self) -> PublicKey {
        self.to
    }

    /// Returns the current delivery state.
    #[must_use]
    pub fn state(&self) -> State {
        *self.state.borrow()
    }

    /// Waits until the message is on the receiver's disk.
    ///
    /// # Errors
    ///
    /// Fails if the message is refused, expires or is cancelled, or if the local peer stops.
    pub async fn delivered(&mut self) -> Result<(), Undelivered> {
        let state = self.state.wait_for(|state| state.is_final()).await;
        match state.map(|state| *state) {
            Ok(State::Refused(why)) => Err(Undelivered::Refused(why)),
            Ok(State::Expired) => Err(Undelivered::Expired),
            Ok(State::Cancelled) => Err(Undelivered::Cancelled),
            Ok(_) => Ok(()),
            Err(_) => Err(Stopped(self.end.get().cloned()).into()),
        }
    }
}

impl Net {
    pub(crate) fn new(channels: AppChannels, end: Arc<OnceLock<String>>) -> Self {
        let AppChannels {
            calls,
            queues,
            batches,
            max_request,
            card,
        } = channels;
        Self {
            idle_calls: calls.clone(),
            calls,
            tags: Arc::default(),
            queues,
            batches,
            max_request,
            card,
            covert: None,
            problems: None,
            is_member: false,
            end,
        }
    }

    /// Passes the level and the text of this peer's warnings and notices to `hook` too, besides
    /// `tracing`. It runs on the driver's task.
    #[doc(hidden)]
    pub fn on_log(&self, hook: fn(&str, &str)) {
        // A peer that has stopped logs nothing.
        let _ = self.calls.send(Call::OnLog(hook));
    }

    /// Returns this peer's card: the signed contact record that others need to send to it.
    #[must_use]
    pub fn card(&self) -> Card {
        self.card.borrow().clone()
    }

    /// Returns this peer's public key, which identifies it.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        self.card.borrow().key
    }

    /// Adds a contact, and returns its public key, by which other methods refer to it. If it was a
    /// friend, it no longer is.
    pub fn add(&self, card: Card) -> PublicKey {
        let key = card.key;
        let is_friend = false;
        self.send_command(Command::Add { card, is_friend });
        key
    }

    /// Adds a contact as a friend, and returns its key. Mutual friends store and forward messages
    /// for each other.
    pub fn add_friend(&self, card: Card) -> PublicKey {
        let key = card.key;
        let is_friend = true;
        self.send_command(Command::Add { card, is_friend });
        key
    }

    /// Replaces the contact `who` with `card`, and returns the new key. Queued messages go to the
    /// owner of `card`, so verify out of band that it is the same person.
    pub fn replace(&self, who: PublicKey, card: Card) -> PublicKey {
        let key = card.key;
        self.send_command(Command::Replace { who, card });
        key
    }

    /// Removes a contact and the messages queued for it.
    pub fn remove(&self, who: PublicKey) {
        self.send_command(Command::Remove(who));
    }

    /// Sets the name that other peers see.
    pub fn rename(&self, name: impl Into<String>) {
        self.send_command(Command::Name(name.into()));
    }

    /// Returns all contacts, with their paths and online status.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn people(&self) -> Result<Vec<Contact>, Stopped> {
        self.dispatch(|reply| Call::Contacts { reply }).await
    }

    /// Stores a message on disk, and retransmits it until it is delivered or expires, also after a
    /// restart.
    ///
    /// # Errors
    ///
    /// Fails if the receiver is not a contact, the message is too long, or the outbox is full.
    /// [`Net::send_waiting`] waits for room instead.
    pub async fn send(
        &self,
        to: PublicKey,
        message: impl Into<Message>,
    ) -> Result<Sent, SendError> {
        let message = message.into();
        let sent = self.dispatch(|reply| Call::Send { to, message, reply });
        let (id, state) = sent.await??;
        let end = Arc::clone(&self.end);
        Ok(Sent { id, to, state, end })
    }

    /// Stops retransmitting a message. This has no effect if it was already delivered.
    pub fn cancel(&self, sent: &Sent) {
        let to = sent.to;
        let id = sent.id;
        self.send_command(Command::Cancel { to, id });
    }

    /// Sends a request to an online contact, and waits ten seconds for the answer. It runs at most
    /// once, even if a copy arrives late or the receiver restarts.
    ///
    /// Superseded by [`Net::request_with`], which has more options and returns the content type.
    ///
    /// # Errors
    ///
    /// Fails if there is no response. The error indicates whether the request may have run.
    pub async fn request(
        &self,
        to: PublicKey,
        topic: impl Into<String>,
        body: impl Into<Payload>,
    ) -> Result<Bytes, AskError> {
        self.ask(to, topic, body, DEFAULT_TIMEOUT, false).await
    }

    /// Sends a request with a timeout of `patience`. A repeatable (idempotent) one also runs if it
    /// may have run before.
    ///
    /// Superseded by [`Net::request_with`].
    ///
    /// # Errors
    ///
    /// As [`Net::request`].
    pub async fn ask(
        &self,
        to: PublicKey,
        topic: impl Into<String>,
        body: impl Into<Payload>,
        patience: Duration,
        is_repeatable: bool,
    ) -> Result<Bytes, AskError> {
        let mut request = Request::new(topic, body).timeout(patience);
        request.is_repeatable = is_repeatable;
        let answer = self.exchange(to, request).await;
        Ok(answer.map_err(|(_, why)| why)?.payload.body)
    }

    /// Checks that the contact `to` is reachable now.
    ///
    /// # Errors
    ///
    /// Fails if the contact does not answer within ten seconds. [`Net::reach`] also reports why.
    pub async fn connect(&self, to: PublicKey) -> Result<(), AskError> {
        self.reach(to, DEFAULT_TIMEOUT)
            .await
            .map_err(|why| why.error)
    }

    /// Checks like [`Net::connect`] that there is a path to a contact, within `timeout`.
    ///
    /// # Errors
    ///
    /// Fails if the contact does not answer. The error names each failed dial and its reason, such
    /// as a proxy's refusal or an untrusted certificate.
    pub async fn reach(&self, to: PublicKey, timeout: Duration) -> Result<(), ReachError> {
        // A request with an empty topic is a ping, which the remote endpoint answers without its
        // application.
        let Err(error) = self.ask(to, "", Bytes::new(), timeout, true).await else {
            return Ok(());
        };
        let failures = self.dial_failures(to).await;
        Err(ReachError { error, failures })
    }

    /// Returns the dials that have failed since the last frame from a contact, the latest for each
    /// address. They explain a request without an answer, or a message that waits. For a contact
    /// without an address they are those of friends. A peer that has stopped has none.
    pub async fn dial_failures(&self, who: PublicKey) -> Vec<DialFailure> {
        let failures = self.dispatch(|reply| Call::Failures { who, reply });
        failures.await.unwrap_or_default()
    }

    /// Sends a broadcast to all online contacts, and returns their number. It is not stored for
    /// offline contacts. A payload above [`Payload::MAX_LEN`] reaches no contact, and is logged.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn broadcast(
        &self,
        topic: impl Into<String>,
        body: impl Into<Payload>,
    ) -> Result<usize, Stopped> {
        let topic = topic.into();
        let payload = body.into();
        if let Err(why) = payload.check_len(Payload::MAX_LEN) {
            tracing::warn!(target: TARGET, ?topic, %why, "broadcast not sent");
            return Ok(0);
        }
        let cast = |reply| Call::Broadcast {
            topic,
            payload,
            reply,
        };
        self.dispatch(cast).await
    }

    /// Waits for the next item, or returns `None` if the peer has stopped.
    ///
    /// Superseded by [`Net::receive`], which keeps the content type and id of broadcasts.
    pub async fn next(&self) -> Option<Item> {
        self.receive().await.map(Item::from)
    }

    /// Waits for the next item that has no [subscription](crate::topics). `None`: the peer has
    /// stopped, perhaps on a [failure](Net::failure). Cancelling the call loses no item.
    pub async fn receive(&self) -> Option<Incoming> {
        self.queues.next(None).await
    }

    /// Waits until [`Net::next`] has an item, without taking it. False: the peer has stopped.
    pub async fn readable(&self) -> bool {
        self.queues.readable(None).await
    }

    /// Awaits `future` for at most `limit` on the peer's clock, which is virtual in a
    /// [`World`](crate::World).
    ///
    /// # Errors
    ///
    /// Fails if the time passes or the peer stops first. The future is then dropped.
    pub async fn timeout<F: Future>(
        &self,
        limit: Duration,
        future: F,
    ) -> Result<F::Output, TimeoutError> {
        let after = limit;
        let timer = self.dispatch(|reply| Call::Wake { after, reply });
        let closed = self.closed();
        match select(pin!(future), select(pin!(timer), pin!(closed))).await {
            Either::Left((output, _)) => Ok(output),
            Either::Right((Either::Left((Ok(()), _)), _)) => Err(TimeoutError::Elapsed(limit)),
            Either::Right(_) => Err(self.stopped().into()),
        }
    }

    /// Returns the time on the peer's clock: since the Unix epoch, or in a
    /// [`World`](crate::World) the virtual time since its start. It never goes back.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn now(&self) -> Result<Duration, Stopped> {
        self.dispatch(|reply| Call::Now { reply }).await
    }

    /// Waits for `lasting` on the peer's clock, which is virtual in a simulation. Returns early if
    /// the peer stops.
    pub async fn sleep(&self, lasting: Duration) {
        let after = lasting;
        // Without a peer there is no clock, and nothing to wait for.
        let _ = self.dispatch(|reply| Call::Wake { after, reply }).await;
    }

    /// Returns the peer's metrics in the OpenMetrics text format, which Prometheus reads.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn metrics(&self) -> Result<String, Stopped> {
        self.dispatch(|reply| Call::Metrics { reply }).await
    }

    pub(crate) fn send_command(&self, command: impl Into<endpoint::Command>) {
        // If the peer has stopped, callers that wait for a reply get that error.
        let _ = self.calls.send(Call::Command(command.into()));
    }

    /// Returns the error for a peer that has stopped.
    pub(crate) fn stopped(&self) -> Stopped {
        Stopped(self.end.get().cloned())
    }

    pub(crate) async fn dispatch<T>(
        &self,
        make: impl FnOnce(oneshot::Sender<T>) -> Call,
    ) -> Result<T, Stopped> {
        let (reply, answer) = oneshot::channel();
        let sent = self.calls.send(make(reply)).is_ok();
        let answer = if sent { answer.await.ok() } else { None };
        answer.ok_or_else(|| self.stopped())
    }
}

impl std::fmt::Debug for Net {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Net({:?})", *self.card.borrow())
    }
}
