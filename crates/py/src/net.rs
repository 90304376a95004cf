//! Messages between programs, for `peerglass.net`.
//!
//! Nothing but starting and closing waits here: each call is given a function that gets the result,
//! from another thread. `python/peerglass/net` makes awaitables of that.

mod credits;
mod gateways;
mod open;
mod services;
mod testing;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use peerglass_net::{
    AskError, Card, Item, Message, Net, Public, Question, Received, Sent, Unanswered,
};
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::call::{Call, Done, Executor};
use crate::error::{PeerglassError, raise};
use crate::runtime::runtime;

/// Adds the classes and functions of messaging to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<NetItem>()?;
    module.add_class::<NetPeer>()?;
    module.add_class::<NetSent>()?;
    services::register(module)?;
    gateways::register(module)?;
    credits::register(module)?;
    testing::register(module)?;
    open::register(module)
}

/// Who somebody is, as text.
pub(crate) fn read_key(text: &str) -> PyResult<Public> {
    let why = || PeerglassError::new_err(format!("{text:?} is not a key: use the one from `add`"));
    Public::parse(text).ok_or_else(why)
}

/// A number of seconds.
pub(crate) fn seconds(number: f64, doing: &str) -> PyResult<Duration> {
    Duration::try_from_secs_f64(number).map_err(|why| raise(doing, &why))
}

/// Why a contact cannot be dialled, to be appended to an error. Empty if no dial has failed.
async fn dial_failures(net: &Net, who: Public) -> String {
    let failures = net.dial_failures(who).await;
    failures.iter().map(|why| format!("; {why}")).collect()
}

/// A running peer.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct NetPeer(pub(crate) Net, pub(crate) Executor);

#[pymethods]
impl NetPeer {
    /// The card as text, the key, and the addresses on it.
    fn card(&self) -> (String, String, Vec<String>) {
        let card = self.0.card();
        let (text, key) = (card.to_string(), card.key.to_string());
        let addresses = card.hints.into_iter().map(|hint| hint.address);
        (text, key, addresses.collect())
    }

    fn add(&self, card: &str, is_friend: bool) -> PyResult<String> {
        let card: Card = card.parse().map_err(|why| raise("add a contact", &why))?;
        let key = if is_friend {
            self.0.add_friend(card)
        } else {
            self.0.add(card)
        };
        Ok(key.to_string())
    }

    fn replace(&self, who: &str, card: &str) -> PyResult<String> {
        let card: Card = card
            .parse()
            .map_err(|why| raise("accept a new key", &why))?;
        Ok(self.0.replace(read_key(who)?, card).to_string())
    }

    fn remove(&self, who: &str) -> PyResult<()> {
        self.0.remove(read_key(who)?);
        Ok(())
    }

    /// Key, name, whether they are here, and how many messages wait for them.
    fn people(&self, done: Done) -> PyResult<Call> {
        let net = self.0.clone();
        self.1.spawn(done, async move {
            let people = net.people().await;
            let people = people.map_err(|why| raise("list the contacts", &why))?;
            let person = people.into_iter().map(|person| {
                let (key, name) = (person.card.key.to_string(), person.card.name);
                (key, name, person.is_here, person.waiting)
            });
            Ok(person.collect::<Vec<_>>())
        })
    }

    fn send(
        &self,
        to: &str,
        body: &[u8],
        topic: String,
        expires: Option<f64>,
        key: Option<String>,
        done: Done,
    ) -> PyResult<Call> {
        let (net, executor, to) = (self.0.clone(), self.1.clone(), read_key(to)?);
        let mut message = Message::new(body.to_vec()).topic(topic);
        if let Some(expires) = expires {
            message = message.expires(seconds(expires, "set the expiry")?);
        }
        if let Some(key) = key {
            message = message.key(key);
        }
        self.1.spawn(done, async move {
            let sent = net.send(to, message).await;
            Ok(NetSent(
                sent.map_err(|why| raise("send it", &why))?,
                executor,
                net,
            ))
        })
    }

    /// Gives a message up.
    fn cancel(&self, sent: &NetSent) {
        self.0.cancel(&sent.0);
    }

    /// The answer, or why there is none: what became of the question, and the same in words.
    fn request(
        &self,
        to: &str,
        topic: String,
        body: &[u8],
        patience: f64,
        is_repeatable: bool,
        done: Done,
    ) -> PyResult<Call> {
        let (net, to, body) = (self.0.clone(), read_key(to)?, body.to_vec());
        let patience = seconds(patience, "set the timeout")?;
        self.1.spawn(done, async move {
            let answer = net.ask(to, topic, body, patience, is_repeatable).await;
            let became = match answer {
                Ok(answer) => return Ok((Some(answer.to_vec()), "", String::new())),
                Err(AskError::Unanswered(Unanswered::NotSent)) => "not sent",
                Err(AskError::Unanswered(Unanswered::Refused(_))) => "refused",
                Err(_) => "may have run",
            };
            let why = answer.err().map(|why| why.to_string());
            let why = why.unwrap_or_default() + &dial_failures(&net, to).await;
            Ok((None, became, why))
        })
    }

    fn broadcast(&self, topic: String, body: &[u8], done: Done) -> PyResult<Call> {
        let (net, body) = (self.0.clone(), body.to_vec());
        self.1.spawn(done, async move {
            let reached = net.broadcast(topic, body).await;
            reached.map_err(|why| raise("tell everybody", &why))
        })
    }

    /// The next thing that comes: what it is, and the fields of its class. `None`: the peer has
    /// stopped.
    fn next(&self, done: Done) -> PyResult<Call> {
        let net = self.0.clone();
        self.1.spawn(done, async move {
            loop {
                match net.next().await {
                    None => return Ok(None),
                    Some(item) => {
                        let shown = Shown::of(item);
                        if shown.is_some() {
                            return Ok(shown);
                        }
                    }
                }
            }
        })
    }

    fn metrics(&self, done: Done) -> PyResult<Call> {
        let net = self.0.clone();
        self.1.spawn(done, async move {
            let metrics = net.metrics().await;
            metrics.map_err(|why| raise("count", &why))
        })
    }

    /// Stops the peer, and returns when its file is free.
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        py.detach(|| {
            runtime()?.block_on(self.0.clone().close());
            Ok(())
        })
    }
}

/// Calls that wait have a handle to the peer too, and would keep it alive.
impl Drop for NetPeer {
    fn drop(&mut self) {
        if matches!(self.1, Executor::Runtime)
            && let Ok(runtime) = runtime()
        {
            runtime.spawn(self.0.clone().close());
        }
    }
}

/// A message that was sent.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct NetSent(Sent, Executor, Net);

#[pymethods]
impl NetSent {
    fn id(&self) -> String {
        self.0.id().to_string()
    }

    fn state(&self) -> &'static str {
        self.0.state().name()
    }

    /// Waits until it is on the receiver's disk.
    fn delivered(&self, done: Done) -> PyResult<Call> {
        let (mut sent, net) = (self.0.clone(), self.2.clone());
        self.1.spawn(done, async move {
            let Err(why) = sent.delivered().await else {
                return Ok(());
            };
            let failures = dial_failures(&net, sent.to()).await;
            let text = format!("cannot deliver the message: {why}{failures}");
            Err(PeerglassError::new_err(text))
        })
    }

    /// Why its receiver cannot be dialled, to be appended to an error.
    fn dial_failures(&self, done: Done) -> PyResult<Call> {
        let (to, net) = (self.0.to(), self.2.clone());
        let failures = async move { Ok(dial_failures(&net, to).await) };
        self.1.spawn(done, failures)
    }
}

/// Something that came, as Python gets it: the name of a class of `peerglass.net`, and its fields.
enum Shown {
    Message([String; 2], Vec<u8>, bool, NetItem),
    Question([String; 2], Vec<u8>, NetItem),
    Broadcast([String; 2], Vec<u8>),
    Stranger([String; 3], bool, Option<String>),
}

impl Shown {
    /// `None`: there is nothing in Python that it could be.
    fn of(item: Item) -> Option<Self> {
        let open = |open| NetItem(Mutex::new(Some(open)));
        Some(match item {
            Item::Message(message) => {
                let about = [message.from().to_string(), message.topic().to_owned()];
                let (body, is_again) = (message.body().to_vec(), message.is_again());
                Self::Message(about, body, is_again, open(Open::Message(message)))
            }
            Item::Question(question) => {
                let about = [question.from().to_string(), question.topic().to_owned()];
                let body = question.body().to_vec();
                Self::Question(about, body, open(Open::Question(question)))
            }
            Item::Broadcast(news) => {
                let about = [news.from.to_string(), news.topic];
                Self::Broadcast(about, news.body.to_vec())
            }
            Item::Stranger(stranger) => {
                let (key, text) = (stranger.card.key.to_string(), stranger.card.to_string());
                Self::Stranger(
                    [key, stranger.card.name, text],
                    stranger.has_written,
                    stranger.namesake.map(|key| key.to_string()),
                )
            }
            _ => return None,
        })
    }
}

impl<'py> IntoPyObject<'py> for Shown {
    type Target = PyTuple;
    type Output = Bound<'py, PyTuple>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        match self {
            Self::Message([from, topic], body, is_again, open) => {
                ("Message", from, topic, body, is_again, open).into_pyobject(py)
            }
            Self::Question([from, topic], body, open) => {
                ("Question", from, topic, body, open).into_pyobject(py)
            }
            Self::Broadcast([from, topic], body) => {
                ("Broadcast", from, topic, body).into_pyobject(py)
            }
            Self::Stranger([key, name, card], has_written, namesake) => {
                ("Stranger", key, name, card, has_written, namesake).into_pyobject(py)
            }
        }
    }
}

/// Something that waits for what becomes of it.
enum Open {
    Message(Received),
    Question(Question),
}

/// The same, until it is settled.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct NetItem(Mutex<Option<Open>>);

#[pymethods]
impl NetItem {
    /// A message is not needed here any more.
    fn accept(&self) {
        if let Some(Open::Message(message)) = self.take() {
            message.accept();
        }
    }

    /// Answers a question. False: it was answered before.
    fn answer(&self, answer: &[u8]) -> bool {
        let open = self.take();
        if let Some(Open::Question(question)) = open {
            question.answer(answer.to_vec());
            return true;
        }
        false
    }

    /// Says why a question has no answer. False: it was answered before.
    fn refuse(&self, why: String) -> bool {
        let open = self.take();
        if let Some(Open::Question(question)) = open {
            question.refuse(why);
            return true;
        }
        false
    }
}

impl NetItem {
    fn take(&self) -> Option<Open> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
