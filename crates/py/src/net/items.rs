//! Received items and their payloads, as `python/peerglass/net/_items.py` gets them.
//!
//! The application *settles* a message by accepting or rejecting it, and a request by answering or
//! refusing it. `again` marks a redelivery, and a `namesake` is a contact with the same name as an
//! unknown peer.

use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use peerglass_net::payload::Format;
use peerglass_net::topics::Subscription;
use peerglass_net::{Id, Net, Payload, Priority, PublicKey, Question, Received};
use peerglass_net::{Incoming, ReceivedBroadcast, Redelivery};
use pyo3::exceptions::PyValueError;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyTuple};

use super::{failure, seconds};
use crate::call::{Call, Done, Executor};
use crate::error::{PeerglassError, raise};

/// Adds this file's classes and functions to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<NetItem>()?;
    module.add_class::<NetRedelivery>()?;
    module.add_class::<NetStream>()?;
    module.add_function(wrap_pyfunction!(check_payload, module)?)
}

/// Builds a payload from what `encode` returns in Python.
pub(crate) fn read_payload(body: &[u8], content_type: Option<&str>) -> PyResult<Payload> {
    let body = body.to_vec();
    match content_type {
        None => Ok(body.into()),
        Some(stated) => Payload::new(body, stated).map_err(|why| raise("send the payload", &why)),
    }
}

/// Parses the name of a priority.
pub(crate) fn read_priority(name: &str) -> PyResult<Priority> {
    let found = Priority::ALL.into_iter().find(|one| one.name() == name);
    found.ok_or_else(|| {
        let names = Priority::ALL.map(Priority::name).join(", ");
        PeerglassError::new_err(format!("unknown priority {name:?}: choose from {names}"))
    })
}

/// Returns the format of a valid payload, so that both languages refuse the same ones.
#[pyfunction]
fn check_payload(body: &[u8], content_type: &str) -> PyResult<&'static str> {
    let checked = Payload::new(body.to_vec(), content_type)
        .and_then(|payload| payload.validate().map(|()| payload.format()));
    match checked.map_err(|why| PyValueError::new_err(why.to_string()))? {
        Format::Text => Ok("text"),
        Format::Json => Ok("json"),
        Format::MessagePack => Ok("msgpack"),
        Format::Protobuf => Ok("protobuf"),
        _ => Ok("bytes"),
    }
}

/// The source of a [`NetStream`]'s items.
trait Source: Send + Sync {
    fn readable(&self) -> BoxFuture<'_, bool>;
    fn take(&self) -> Option<IncomingItem>;
}

impl Source for Net {
    fn readable(&self) -> BoxFuture<'_, bool> {
        self.readable().boxed()
    }

    fn take(&self) -> Option<IncomingItem> {
        self.receive().now_or_never()?.map(IncomingItem)
    }
}

impl<T: Into<IncomingItem>> Source for Subscription<T> {
    fn readable(&self) -> BoxFuture<'_, bool> {
        self.readable().boxed()
    }

    fn take(&self) -> Option<IncomingItem> {
        self.next().now_or_never()?.map(T::into)
    }
}

/// A stream of items. Waiting and taking are separate calls, so a cancelled task loses no item.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct NetStream {
    source: Arc<dyn Source>,
    executor: Executor,
    net: Net,
}

impl NetStream {
    /// Returns the items that have no subscription.
    pub(super) fn unrouted(net: &Net, executor: &Executor) -> Self {
        Self {
            source: Arc::new(net.clone()),
            executor: executor.clone(),
            net: net.clone(),
        }
    }

    /// Returns the messages, the requests and the broadcasts of a topic.
    pub(super) fn of_topic(net: &Net, topic: &str, executor: &Executor) -> (Self, Self, Self) {
        (
            Self {
                source: Arc::new(net.messages(topic)),
                executor: executor.clone(),
                net: net.clone(),
            },
            Self {
                source: Arc::new(net.requests(topic)),
                executor: executor.clone(),
                net: net.clone(),
            },
            Self {
                source: Arc::new(net.broadcasts(topic)),
                executor: executor.clone(),
                net: net.clone(),
            },
        )
    }
}

#[pymethods]
impl NetStream {
    /// Waits for an item. Returns false if the peer was closed, and raises if it has failed.
    fn readable(&self, done: Done) -> PyResult<Call> {
        let source = Arc::clone(&self.source);
        let executor = self.executor.clone();
        let net = self.net.clone();
        self.executor.spawn_in_order(done, async move {
            if source.readable().await {
                return Ok(true);
            }
            failure::check(&net, &executor).map(|()| false)
        })
    }

    /// Returns the next item, if there is one.
    fn take(&self) -> Option<IncomingItem> {
        self.source.take()
    }
}

/// An item. It converts into the name of its Python class and its fields. Fields that have the
/// class's default are left out, because building the dict is much of the cost of a short message.
/// Among the fields, `_can_return` says whether a message can be rejected for redelivery, and
/// `has_written` whether an unknown peer has sent a message.
pub(crate) struct IncomingItem(Incoming);

impl From<Received> for IncomingItem {
    fn from(message: Received) -> Self {
        Self(Incoming::Message(message))
    }
}

impl From<Question> for IncomingItem {
    fn from(request: Question) -> Self {
        Self(Incoming::Request(request))
    }
}

impl From<ReceivedBroadcast> for IncomingItem {
    fn from(broadcast: ReceivedBroadcast) -> Self {
        Self(Incoming::Broadcast(broadcast))
    }
}

impl<'py> IntoPyObject<'py> for IncomingItem {
    type Target = PyTuple;
    type Output = Bound<'py, PyTuple>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let fields = PyDict::new(py);
        let set_content = |from: PublicKey, id: Id, topic: &str, payload: &Payload| {
            fields.set_item(intern!(py, "sender"), from.to_string())?;
            fields.set_item(intern!(py, "id"), id.to_string())?;
            fields.set_item(intern!(py, "topic"), topic)?;
            fields.set_item(intern!(py, "body"), PyBytes::new(py, payload.body()))?;
            match payload.content_type() {
                "application/octet-stream" => Ok(()),
                stated => fields.set_item(intern!(py, "content_type"), stated),
            }
        };
        let set_priority = |priority: Priority| match priority {
            Priority::Normal => Ok(()),
            _ => fields.set_item(intern!(py, "priority"), priority.name()),
        };
        let kind = match &self.0 {
            Incoming::Message(item) => {
                set_content(item.from(), item.id(), item.topic(), item.payload())?;
                set_priority(item.priority())?;
                fields.set_item(intern!(py, "again"), item.is_again())?;
                if item.is_transient() {
                    // It is not stored and cannot be redelivered, so Python's `reject` must raise.
                    fields.set_item(intern!(py, "_can_return"), false)?;
                } else {
                    fields.set_item(intern!(py, "rejections"), item.rejections())?;
                    fields.set_item(intern!(py, "original_topic"), item.original_topic())?;
                }
                intern!(py, "Message")
            }
            Incoming::Request(item) => {
                set_content(item.from(), item.id(), item.topic(), item.payload())?;
                set_priority(item.priority())?;
                intern!(py, "Question")
            }
            Incoming::Broadcast(item) => {
                set_content(item.from(), item.id(), item.topic(), item.payload())?;
                intern!(py, "Broadcast")
            }
            Incoming::Stranger(item) => {
                fields.set_item(intern!(py, "key"), item.card.key.to_string())?;
                fields.set_item(intern!(py, "name"), &item.card.name)?;
                fields.set_item(intern!(py, "card"), item.card.to_string())?;
                fields.set_item(intern!(py, "has_written"), item.has_written)?;
                fields.set_item(
                    intern!(py, "namesake"),
                    item.namesake.map(|key| key.to_string()),
                )?;
                intern!(py, "Stranger")
            }
            _ => return Err(PeerglassError::new_err("the item has no class in Python")),
        };
        if matches!(self.0, Incoming::Message(_) | Incoming::Request(_)) {
            fields.set_item(intern!(py, "_item"), NetItem(Mutex::new(Some(self.0))))?;
        }
        (kind, fields).into_pyobject(py)
    }
}

/// The policy for a rejected message.
#[pyclass(frozen, module = "peerglass._native")]
struct NetRedelivery(Redelivery);

#[pymethods]
impl NetRedelivery {
    #[new]
    fn new(delay: f64, max_delay: f64, dead_letter: Option<(String, u32)>) -> PyResult<Self> {
        let policy = Redelivery::default()
            .delay(seconds(delay, "set the delay")?)
            .max_delay(seconds(max_delay, "set the maximum delay")?);
        Ok(Self(match dead_letter {
            Some((topic, attempts)) => policy.dead_letter(topic, attempts),
            None => policy,
        }))
    }
}

/// A message or request until it is settled. Each method returns false if it already was.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct NetItem(Mutex<Option<Incoming>>);

#[pymethods]
impl NetItem {
    fn accept(&self) -> bool {
        let Some(Incoming::Message(message)) = self.take() else {
            return false;
        };
        message.accept();
        true
    }

    fn reject(&self, policy: &NetRedelivery) -> bool {
        let Some(Incoming::Message(message)) = self.take() else {
            return false;
        };
        message.reject(&policy.0);
        true
    }

    fn answer(&self, body: &[u8], content_type: Option<&str>) -> PyResult<bool> {
        let answer = read_payload(body, content_type)?;
        let Some(Incoming::Request(request)) = self.take() else {
            return Ok(false);
        };
        request.answer(answer);
        Ok(true)
    }

    fn refuse(&self, why: String) -> bool {
        let Some(Incoming::Request(request)) = self.take() else {
            return false;
        };
        request.refuse(why);
        true
    }

    /// Drops the item now. A request without an answer then counts as interrupted.
    fn discard(&self) {
        drop(self.take());
    }
}

impl NetItem {
    fn take(&self) -> Option<Incoming> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
