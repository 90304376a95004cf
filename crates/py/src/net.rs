//! Messaging between programs, for `peerglass.net`.
//!
//! Only starting a peer blocks. Other calls pass their result to a callback, usually on another
//! thread, and `python/peerglass/net` turns them into awaitables.
//!
//! The terms are those of `peerglass_net`. A peer is identified by its public key (`PublicKey`).
//! Its *card* is its signed contact record, and the card's *hints* are its addresses. A *private*
//! transport hides who talks to whom, and private messages use no other. A `Stranger` is a peer
//! that is not a contact. *Friends* are contacts that store and forward messages for each other. An
//! *item* is anything that the application receives: a message, a request (`Question`), a broadcast
//! or a report of an unknown peer. A *world* is a simulated network for tests.

mod covert;
mod credits;
mod failure;
mod gateways;
mod items;
mod log;
mod open;
mod services;
mod subscriptions;
mod testing;

use std::time::Duration;

use futures::FutureExt;
use futures::future::maybe_done;
use peerglass_core::internal::{pasted, redact};
use peerglass_net::{
    AskError, Card, Message, Net, Payload, PublicKey, Request, SendError, Sent, Unanswered, Unsent,
};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use self::items::NetStream;
pub(crate) use self::items::{IncomingItem, read_payload, read_priority};
use crate::call::{Call, Done, Executor};
use crate::error::{PeerglassError, raise};

pyo3::create_exception!(
    peerglass.net,
    OutboxFull,
    PeerglassError,
    "The outbox has no room for the message. Send it later, or with `wait`."
);

/// Adds the classes and functions of messaging to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<NetPeer>()?;
    module.add_class::<NetSent>()?;
    module.add_class::<covert::NetCovert>()?;
    module.add("OutboxFull", module.py().get_type::<OutboxFull>())?;
    items::register(module)?;
    services::register(module)?;
    subscriptions::register(module)?;
    gateways::register(module)?;
    credits::register(module)?;
    testing::register(module)?;
    open::register(module)
}

/// Parses a peer's public key.
pub(crate) fn read_key(text: &str) -> PyResult<PublicKey> {
    let why = || {
        let shown: String = redact::address(text).chars().take(44).collect();
        PeerglassError::new_err(format!("{shown:?} is not a key: use the one from `add`"))
    };
    PublicKey::parse(&pasted::trim(text)).ok_or_else(why)
}

/// Converts seconds to a duration; `doing` names the operation in the error.
pub(crate) fn seconds(number: f64, doing: &str) -> PyResult<Duration> {
    Duration::try_from_secs_f64(number).map_err(|_| {
        let why = format!("{number} is no duration: give a finite number of seconds, 0 or more");
        PeerglassError::new_err(format!("cannot {doing}: {why}"))
    })
}

/// Returns why a contact cannot be dialled, as a suffix for an error. Empty if no dial has failed.
async fn dial_failures(net: &Net, who: PublicKey) -> String {
    let failures = net.dial_failures(who).await;
    failures.iter().map(|why| format!("; {why}")).collect()
}

/// A body and its content type, as `encode` returns them in Python.
type Encoded = (PyBackedBytes, Option<String>);

/// A running peer.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct NetPeer {
    pub(crate) net: Net,
    pub(crate) executor: Executor,
}

impl NetPeer {
    pub(crate) fn new(net: Net, executor: Executor) -> Self {
        net.on_log(log::write_in_background);
        Self { net, executor }
    }
}

#[pymethods]
impl NetPeer {
    /// Returns the card as text, the key, and the card's addresses.
    fn card(&self) -> (String, String, Vec<String>) {
        let card = self.net.card();
        let text = card.to_string();
        let key = card.key.to_string();
        let addresses = card.hints.into_iter().map(|hint| match &*hint.carrier {
            "libp2p" | "websocket" => hint.address,
            custom => format!("{custom}://{}", hint.address),
        });
        (text, key, addresses.collect())
    }

    fn add(&self, card: &str, is_friend: bool) -> PyResult<String> {
        let card: Card = card.parse().map_err(|why| raise("add a contact", &why))?;
        let key = if is_friend {
            self.net.add_friend(card)
        } else {
            self.net.add(card)
        };
        Ok(key.to_string())
    }

    fn replace(&self, who: &str, card: &str) -> PyResult<String> {
        let card: Card = card
            .parse()
            .map_err(|why| raise("accept a new key", &why))?;
        Ok(self.net.replace(read_key(who)?, card).to_string())
    }

    fn remove(&self, who: &str) -> PyResult<()> {
        self.net.remove(read_key(who)?);
        Ok(())
    }

    /// Lists each contact's key and name, whether it is online, and its number of queued messages.
    fn people(&self, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        self.executor.spawn(done, async move {
            let people = net.people().await;
            let people = people.map_err(|why| raise("list the contacts", &why))?;
            let person = people.into_iter().map(|person| {
                let key = person.card.key.to_string();
                let name = person.card.name;
                (key, name, person.is_here, person.waiting)
            });
            Ok(person.collect::<Vec<_>>())
        })
    }

    /// Sends a message. `wait` holds whether to wait for room in the outbox, and the timeout.
    fn send(
        &self,
        to: &str,
        payload: Encoded,
        options: (String, Option<f64>, Option<String>, String, bool),
        wait: (bool, Option<f64>),
        done: Done,
    ) -> PyResult<Call> {
        let net = self.net.clone();
        let executor = self.executor.clone();
        let to = read_key(to)?;
        if to == net.key() {
            let why =
                "cannot send it: there is no contact with this key: it is this peer's own key";
            return Err(PeerglassError::new_err(why));
        }
        let (topic, expires, key, priority, is_private) = options;
        let mut message = Message::new(read_payload(&payload.0, payload.1.as_deref())?)
            .topic(topic)
            .priority(read_priority(&priority)?);
        if is_private {
            message = message.private();
        }
        if let Some(expires) = expires {
            message = message.expires(seconds(expires, "set the expiry")?);
        }
        if let Some(key) = key {
            message = message.key(key);
        }
        let timeout = wait.1.map(|it| seconds(it, "wait for room")).transpose()?;
        self.executor.spawn_in_order(done, async move {
            let sent = if wait.0 {
                net.send_waiting(to, message, timeout).await
            } else {
                net.send(to, message).await
            };
            match sent {
                Ok(sent) => Ok(NetSent {
                    sent,
                    executor,
                    net,
                }),
                Err(why @ SendError::Unsent(Unsent::Full { .. })) => {
                    Err(OutboxFull::new_err(format!("cannot send it: {why}")))
                }
                Err(why) => Err(raise("send it", &why)),
            }
        })
    }

    /// Cancels a sent message.
    fn cancel(&self, sent: &NetSent) {
        self.net.cancel(&sent.sent);
    }

    /// Returns the request's id, and either the response or the outcome and reason of the failure.
    fn request(
        &self,
        to: &str,
        payload: Encoded,
        options: (String, f64, bool, String, bool),
        done: Done,
    ) -> PyResult<Call> {
        let net = self.net.clone();
        let to = read_key(to)?;
        let (topic, timeout, is_repeatable, priority, is_private) = options;
        let mut request = Request::new(topic, read_payload(&payload.0, payload.1.as_deref())?)
            .timeout(seconds(timeout, "set the timeout")?)
            .priority(read_priority(&priority)?);
        if is_repeatable {
            request = request.repeatable();
        }
        if is_private {
            request = request.private();
        }
        self.executor.spawn_in_order(done, async move {
            Ok(match net.request_with(to, request).await {
                Ok(answer) => {
                    let payload = answer.payload();
                    let payload = (payload.body().to_vec(), payload.content_type().to_owned());
                    (Some(answer.id().to_string()), Some(payload), None)
                }
                Err(why) => {
                    let outcome = match why.kind() {
                        AskError::Unanswered(Unanswered::NotSent) => "not sent",
                        AskError::Unanswered(Unanswered::Refused(_)) => "refused",
                        _ => "may have run",
                    };
                    let id = why.id().map(|id| id.to_string());
                    (id, None, Some((outcome, why.to_string())))
                }
            })
        })
    }

    fn broadcast(&self, topic: String, payload: Encoded, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let payload = read_payload(&payload.0, payload.1.as_deref())?;
        let fits = payload.check_len(Payload::MAX_LEN);
        fits.map_err(|why| raise("broadcast", &why))?;
        self.executor.spawn_in_order(done, async move {
            let reached = net.broadcast(topic, payload).await;
            reached.map_err(|why| raise("broadcast", &why))
        })
    }

    /// Returns the stream of the items that have no subscription.
    fn unrouted(&self) -> NetStream {
        NetStream::unrouted(&self.net, &self.executor)
    }

    /// Returns the streams of a topic's messages, requests and broadcasts.
    fn subscribe(&self, topic: &str) -> (NetStream, NetStream, NetStream) {
        NetStream::of_topic(&self.net, topic, &self.executor)
    }

    fn metrics(&self, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        self.executor.spawn(done, async move {
            let metrics = net.metrics().await;
            metrics.map_err(|why| raise("count", &why))
        })
    }

    /// Waits until nothing is left to deliver, and returns the missed publications' count by
    /// reason.
    fn drain(&self, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        self.executor.spawn_in_order(done, async move {
            let drained = net.drain().await.map_err(|why| raise("drain", &why))?;
            Ok(drained.missed().clone())
        })
    }

    /// Works like `drain` without waiting. The result is `None` if something is left.
    fn try_drain(&self, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        self.executor.spawn_in_order(done, async move {
            let drained = net.try_drain().await.map_err(|why| raise("drain", &why))?;
            Ok(drained.map(|it| it.missed().clone()))
        })
    }

    /// Waits until the peer has stopped, and raises its failure.
    fn closed(&self, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let executor = self.executor.clone();
        self.executor.spawn(done, async move {
            net.closed().await;
            failure::check(&net, &executor)
        })
    }

    /// Stops the peer, and waits until its file is free.
    fn close(&self, done: Done) -> PyResult<Call> {
        // After its first poll the call stops the peer, even if the caller is cancelled at once.
        let mut closing = Box::pin(maybe_done(self.net.clone().close()));
        closing.as_mut().now_or_never();
        self.executor.spawn(done, closing.map(Ok))
    }
}

/// Stops the peer explicitly, because pending calls hold handles that would keep it alive.
impl Drop for NetPeer {
    fn drop(&mut self) {
        if matches!(self.executor, Executor::Runtime) {
            // A cancelled `close` stops the peer at once.
            self.net.clone().close().now_or_never();
        }
    }
}

/// A message that was sent.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct NetSent {
    sent: Sent,
    executor: Executor,
    net: Net,
}

#[pymethods]
impl NetSent {
    fn id(&self) -> String {
        self.sent.id().to_string()
    }

    fn state(&self) -> &'static str {
        self.sent.state().name()
    }

    /// Waits until the message is on the receiver's disk.
    fn delivered(&self, done: Done) -> PyResult<Call> {
        let mut sent = self.sent.clone();
        let net = self.net.clone();
        self.executor.spawn(done, async move {
            let Err(why) = sent.delivered().await else {
                return Ok(());
            };
            let failures = dial_failures(&net, sent.to()).await;
            let text = format!("cannot deliver the message: {why}{failures}");
            Err(PeerglassError::new_err(text))
        })
    }

    /// Returns why the receiver cannot be dialled, as a suffix for an error.
    fn dial_failures(&self, done: Done) -> PyResult<Call> {
        let to = self.sent.to();
        let net = self.net.clone();
        let failures = async move { Ok(dial_failures(&net, to).await) };
        self.executor.spawn(done, failures)
    }
}
