//! [`Net`]: the messaging API for applications.

mod close;
mod request;
mod waiting;

use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, select};
use peerglass_mail::endpoint;
use peerglass_mail::{Card, Command, Contact, Id, Public, Refusal, State, Unanswered, Unsent};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot, watch};

pub use self::request::{Answer, Request, RequestError};
use crate::carriers::covert::Covert;
use crate::connect::Problems;
use crate::desk::{Call, Ends};
use crate::failure::DialFailure;
use crate::log::TARGET;
use crate::message::{Incoming, Item, Message};
use crate::payload::Payload;
use crate::topics::Queues;

/// How long a request waits for its answer by default.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// One's end of the network: an identity, contacts, messages. Clones are handles to the same one;
/// when the last is dropped, the peer stops.
///
/// It is the same on real carriers ([`Net::open`]) and in a simulation ([`World`](crate::World)).
#[derive(Clone)]
pub struct Net {
    pub(crate) calls: mpsc::UnboundedSender<Call>,
    /// The number of requests so far.
    pub(crate) tags: Arc<AtomicU64>,
    pub(crate) queues: Arc<Queues>,
    /// The maximum size of a request in bytes.
    pub(crate) max_request: usize,
    pub(crate) card: watch::Receiver<Card>,
    /// Where access lines are saved. A simulated peer has no such place.
    pub(crate) covert: Option<Covert>,
    /// Follows the state of the transports. A simulated peer has none.
    pub(crate) problems: Option<watch::Receiver<Problems>>,
    end: Arc<OnceLock<String>>,
}

/// The peer has stopped.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the peer has stopped{}", .0.as_deref().map(|why| format!(": {why}")).unwrap_or_default())]
pub struct Stopped(pub Option<String>);

/// Why a message is not sent.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SendError {
    /// It was not taken.
    #[error("the message was not sent: {0}")]
    Unsent(#[from] Unsent),
    /// There is no peer any more. It may be on disk.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Why a question has no answer.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum AskError {
    /// They do not answer.
    #[error(transparent)]
    Unanswered(#[from] Unanswered),
    /// There is no peer any more.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Why a contact cannot be reached, with the reasons that the carriers give.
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

/// Why a message will not arrive, as far as anybody knows.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Undelivered {
    /// The receiver does not take it.
    #[error("the receiver refused the message: {0}")]
    Refused(Refusal),
    /// Nobody has said in time that it has arrived. It may have.
    #[error("the message expired before it was acknowledged; it may still have been delivered")]
    Expired,
    /// It was given up.
    #[error("the message was cancelled")]
    Cancelled,
    /// There is no peer any more. What is on disk goes on when it is started again.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Why [`Net::timeout`] stopped waiting.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TimeoutError {
    /// The time has passed.
    #[error("the operation did not complete within {0:?}")]
    Elapsed(Duration),
    /// The peer has stopped, and its clock with it.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// A message that is on this peer's disk, and on its way.
#[derive(Clone, Debug)]
pub struct Sent {
    id: Id,
    to: Public,
    pub(crate) state: watch::Receiver<State>,
    end: Arc<OnceLock<String>>,
}

impl Sent {
    /// Its id.
    #[must_use]
    pub fn id(&self) -> Id {
        self.id
    }

    /// To whom it is.
    #[must_use]
    pub fn to(&self) -> Public {
        self.to
    }

    /// How far it is.
    #[must_use]
    pub fn state(&self) -> State {
        *self.state.borrow()
    }

    /// Waits until it is on the receiver's disk.
    ///
    /// # Errors
    ///
    /// When nothing more is done about it.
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
    pub(crate) fn new(ends: Ends, end: Arc<OnceLock<String>>) -> Self {
        let Ends {
            calls,
            queues,
            max_request,
            card,
        } = ends;
        Self {
            calls,
            tags: Arc::default(),
            queues,
            max_request,
            card,
            covert: None,
            problems: None,
            end,
        }
    }

    /// This peer's card. Whoever has it can write to it.
    #[must_use]
    pub fn card(&self) -> Card {
        self.card.borrow().clone()
    }

    /// Who this peer is.
    #[must_use]
    pub fn key(&self) -> Public {
        self.card.borrow().key
    }

    /// Adds a contact, and gives their key: the name by which all else is asked.
    pub fn add(&self, card: Card) -> Public {
        let (key, is_friend) = (card.key, false);
        self.tell(Command::Add { card, is_friend });
        key
    }

    /// Adds a contact as a friend, and returns its key. Mutual friends store and forward messages
    /// for each other.
    pub fn add_friend(&self, card: Card) -> Public {
        let (key, is_friend) = (card.key, true);
        self.tell(Command::Add { card, is_friend });
        key
    }

    /// Accepts that a contact has a new key, and gives it. What waits for them goes to the owner of
    /// `card`: make sure by another way that it is the same person.
    pub fn replace(&self, who: Public, card: Card) -> Public {
        let key = card.key;
        self.tell(Command::Replace { who, card });
        key
    }

    /// Removes a contact, and what waits for them.
    pub fn remove(&self, who: Public) {
        self.tell(Command::Remove(who));
    }

    /// What others shall see as this peer's name.
    pub fn rename(&self, name: impl Into<String>) {
        self.tell(Command::Name(name.into()));
    }

    /// All contacts, and how they can be reached.
    ///
    /// # Errors
    ///
    /// When the peer has stopped.
    pub async fn people(&self) -> Result<Vec<Contact>, Stopped> {
        self.dispatch(|reply| Call::People { reply }).await
    }

    /// Stores a message on disk, and retransmits it until it is delivered or expires, also after a
    /// restart.
    ///
    /// # Errors
    ///
    /// When it is not taken: the receiver is no contact, it is too long, too much waits already.
    /// [`Net::send_waiting`] waits for room instead.
    pub async fn send(&self, to: Public, message: impl Into<Message>) -> Result<Sent, SendError> {
        let message = message.into();
        let sent = self.dispatch(|reply| Call::Send { to, message, reply });
        let (id, state) = sent.await??;
        let end = Arc::clone(&self.end);
        Ok(Sent { id, to, state, end })
    }

    /// Gives a message up, unless it has arrived.
    pub fn cancel(&self, sent: &Sent) {
        let (to, id) = (sent.to, sent.id);
        self.tell(Command::Cancel { to, id });
    }

    /// Sends a request to an online contact, and waits ten seconds for the answer. It runs at most
    /// once, even if a copy arrives late or the receiver restarts.
    ///
    /// Superseded by [`Net::request_with`], which has more options and returns the content type.
    ///
    /// # Errors
    ///
    /// When there is no answer; whether it may have run all the same stands in the error.
    pub async fn request(
        &self,
        to: Public,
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
        to: Public,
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

    /// Whether there is a way to somebody now.
    ///
    /// # Errors
    ///
    /// When they do not answer within ten seconds. [`Net::reach`] also says why.
    pub async fn connect(&self, to: Public) -> Result<(), AskError> {
        self.reach(to, DEFAULT_TIMEOUT)
            .await
            .map_err(|why| why.error)
    }

    /// Checks like [`Net::connect`] that there is a path to a contact, within `timeout`.
    ///
    /// # Errors
    ///
    /// When the contact does not answer. The error names each failed dial and its reason, such as a
    /// proxy's refusal or an untrusted certificate.
    pub async fn reach(&self, to: Public, timeout: Duration) -> Result<(), ReachError> {
        // An empty topic is answered by the peer itself.
        let Err(error) = self.ask(to, "", Bytes::new(), timeout, true).await else {
            return Ok(());
        };
        let failures = self.dial_failures(to).await;
        Err(ReachError { error, failures })
    }

    /// Returns the dials that have failed since a contact was last heard, the latest for each
    /// address. They explain a request without an answer, or a message that waits. For a contact
    /// without an address they are those of friends. A peer that has stopped has none.
    pub async fn dial_failures(&self, who: Public) -> Vec<DialFailure> {
        let failures = self.dispatch(|reply| Call::Failures { who, reply });
        failures.await.unwrap_or_default()
    }

    /// Tells all contacts who are there now, and gives how many that were. Nothing is kept for
    /// others. A payload above [`Payload::MAX_LEN`] reaches no contact, and is logged.
    ///
    /// # Errors
    ///
    /// When the peer has stopped.
    pub async fn broadcast(
        &self,
        topic: impl Into<String>,
        body: impl Into<Payload>,
    ) -> Result<usize, Stopped> {
        let (topic, payload) = (topic.into(), body.into());
        if let Err(why) = payload.check_len(Payload::MAX_LEN) {
            tracing::warn!(target: TARGET, ?topic, %why, "broadcast not sent");
            return Ok(0);
        }
        let cast = |reply| Call::Cast {
            topic,
            payload,
            reply,
        };
        self.dispatch(cast).await
    }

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
    /// When the time passes or the peer stops first. The future is then dropped.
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
    /// When the peer has stopped.
    pub async fn now(&self) -> Result<Duration, Stopped> {
        self.dispatch(|reply| Call::Now { reply }).await
    }

    /// Waits for a while, by the clock of whatever world this is.
    pub async fn sleep(&self, lasting: Duration) {
        let after = lasting;
        // Without a peer there is no clock, and nothing to wait for.
        let _ = self.dispatch(|reply| Call::Wake { after, reply }).await;
    }

    /// How the peer stands, in the text format of OpenMetrics, which Prometheus reads.
    ///
    /// # Errors
    ///
    /// When the peer has stopped.
    pub async fn metrics(&self) -> Result<String, Stopped> {
        self.dispatch(|reply| Call::Metrics { reply }).await
    }

    pub(crate) fn tell(&self, command: impl Into<endpoint::Command>) {
        // Whoever waits for something learns that the peer has stopped.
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
