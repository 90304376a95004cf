//! Publish and subscribe, for `peerglass.net`.
//!
//! A publication is sent as one message (a *copy*) to each matching subscription, or to one member
//! of each queue group. A *transient* publication is neither stored nor retransmitted.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::{AbortHandle, BoxFuture, Shared, abortable};
use peerglass_net::subscriptions::{Publication, Subscribe, Subscriber, TopicError};
use peerglass_net::{Message, Net};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;

use super::{Encoded, IncomingItem, NetPeer, failure, read_payload, read_priority, seconds};
use crate::call::{Call, Done, Executor};
use crate::error::raise;

/// Adds this file's classes to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<NetTopics>()?;
    module.add_class::<NetSubscriber>()
}

/// Returns the arguments of `peerglass.net.TopicError`.
fn describe(why: TopicError) -> (String, &'static str, Option<String>) {
    let subscriber = why.subscriber().map(|key| key.to_string());
    (why.to_string(), why.kind().name(), subscriber)
}

/// The publish and subscribe calls of a running peer.
#[pyclass(frozen, module = "peerglass._native")]
struct NetTopics {
    net: Net,
    executor: Executor,
}

#[pymethods]
impl NetTopics {
    #[new]
    fn new(peer: &NetPeer) -> Self {
        Self {
            net: peer.net.clone(),
            executor: peer.executor.clone(),
        }
    }

    fn subscribe(
        &self,
        pattern: &str,
        queue: Option<&str>,
        durable: Option<&str>,
        prefetch: Option<u32>,
        keep_rejected: bool,
    ) -> NetSubscriber {
        let net = self.net.clone();
        let mut options = Subscribe::new(pattern);
        if let Some(group) = queue {
            options = options.queue(group);
        }
        if let Some(name) = durable {
            options = options.durable(name);
        }
        if let Some(jobs) = prefetch {
            options = options.prefetch(jobs);
        }
        if keep_rejected {
            options = options.keep_rejected();
        }
        let opening = async move { net.subscribe(options).await.map(Arc::new) };
        let (opening, abort) = abortable(opening);
        let opening = opening.map(|it| it.ok().transpose()).boxed().shared();
        // The first poll makes the request, so that it precedes the caller's next request.
        opening.clone().now_or_never();
        NetSubscriber {
            opening,
            net: self.net.clone(),
            executor: self.executor.clone(),
            abort,
        }
    }

    fn unsubscribe(&self, durable: String, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        self.executor.spawn_in_order(done, async move {
            let existed = net.unsubscribe(durable).await;
            existed.map_err(|why| raise("unsubscribe", &why))
        })
    }

    /// Returns the number of copies, and the failure if there is one. `wait` is as for `send`.
    fn publish(
        &self,
        topic: &str,
        payload: Encoded,
        options: Options,
        wait: (bool, Option<f64>),
        done: Done,
    ) -> PyResult<Call> {
        let net = self.net.clone();
        let publication = publication(topic, &payload, options, wait)?;
        self.executor.spawn_in_order(done, async move {
            Ok(match net.publish_with(publication).await {
                Ok(copies) => (copies, None),
                Err(why) => (0, Some(describe(why))),
            })
        })
    }

    /// Returns the number of copies, or `None` if the caller has to await `publish` instead.
    fn publish_now(
        &self,
        topic: &str,
        payload: Encoded,
        options: Options,
        wait: (bool, Option<f64>),
    ) -> PyResult<Option<usize>> {
        Ok(self
            .net
            .publish_now(&mut publication(topic, &payload, options, wait)?))
    }
}

/// `expires`, `key`, `priority`, `private`, `public`, `skip_full` and `durable`.
type Options = (
    Option<f64>,
    Option<String>,
    PyBackedStr,
    bool,
    bool,
    bool,
    bool,
);

fn publication(
    topic: &str,
    payload: &Encoded,
    options: Options,
    wait: (bool, Option<f64>),
) -> PyResult<Publication> {
    let (expires, key, priority, is_private, is_public, skips_full, is_durable) = options;
    let mut message = Message::new(read_payload(&payload.0, payload.1.as_deref())?)
        .priority(read_priority(&priority)?);
    if let Some(expires) = expires {
        message = message.expires(seconds(expires, "set the expiry")?);
    }
    if let Some(key) = key {
        message = message.key(key);
    }
    if is_private {
        message = message.private();
    }
    let mut publication = Publication::new(topic, message);
    if is_public {
        publication = publication.public();
    }
    if wait.0 {
        let timeout = wait.1.map(|it| seconds(it, "wait for room")).transpose()?;
        publication = publication.wait(timeout);
    }
    if skips_full {
        publication = publication.skip_full();
    }
    Ok(if is_durable {
        publication
    } else {
        publication.transient()
    })
}

/// A subscription that is being opened. It yields `None` if it is closed first.
type Opening = Shared<BoxFuture<'static, Result<Option<Arc<Subscriber>>, TopicError>>>;

/// A subscription. `readable` and `take` are those of `NetStream`.
#[pyclass(frozen, module = "peerglass._native")]
struct NetSubscriber {
    opening: Opening,
    net: Net,
    executor: Executor,
    abort: AbortHandle,
}

#[pymethods]
impl NetSubscriber {
    /// Waits until the subscription is open, and returns the failure if there is one.
    fn opened(&self, done: Done) -> PyResult<Call> {
        let failure = self.opening.clone().map(|it| Ok(it.err().map(describe)));
        self.executor.spawn(done, failure)
    }

    fn readable(&self, done: Done) -> PyResult<Call> {
        let opening = self.opening.clone();
        let net = self.net.clone();
        let executor = self.executor.clone();
        self.executor.spawn_in_order(done, async move {
            match opening.await {
                Ok(Some(subscriber)) if subscriber.readable().await => Ok(true),
                _ => failure::check(&net, &executor).map(|()| false),
            }
        })
    }

    fn take(&self) -> Option<IncomingItem> {
        let subscriber = self.opening.peek()?.as_ref().ok()?.as_ref()?;
        subscriber.next().now_or_never()?.map(IncomingItem::from)
    }

    fn close(&self, done: Done) -> PyResult<Call> {
        self.abort.abort();
        let opening = self.opening.clone();
        self.executor.spawn_in_order(done, async move {
            if let Ok(Some(subscriber)) = opening.await {
                subscriber.close();
            }
            Ok(())
        })
    }
}
