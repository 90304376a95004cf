//! Services, retries and circuit breakers, for `python/peerglass/net/_services.py`.
//!
//! A *service* is a request handler that callers find by name and version, without an address. A
//! *provider* is a peer that serves it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use futures::future::{BoxFuture, Either, FutureExt, Shared, select};
use peerglass_net::Net;
use peerglass_net::internal::{NetExt, ServerExt};
use peerglass_net::services::{
    Change, CircuitBreaker, Health, Providers, Query, Retry, Server, Service,
};
use pyo3::prelude::*;
use tokio::sync::{Mutex, watch};

use super::{IncomingItem, NetPeer, failure, read_key, read_payload, read_priority, seconds};
use crate::call::{Call, Done, Executor};
use crate::error::raise;

/// Adds this file's classes and functions to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<NetProviders>()?;
    module.add_class::<NetQuery>()?;
    module.add_class::<NetServer>()?;
    module.add_class::<NetService>()?;
    module.add_function(wrap_pyfunction!(net_set_retry, module)?)?;
    module.add_function(wrap_pyfunction!(net_set_circuit_breaker, module)?)
}

/// Sets the retry policy: the number of attempts, the first delay and the maximum delay.
#[pyfunction]
fn net_set_retry(peer: &NetPeer, policy: Option<(u32, f64, f64)>) -> PyResult<()> {
    let retry = policy.map(|(attempts, delay, max_delay)| {
        let retry = Retry::new(attempts).delay(seconds(delay, "set the delay")?);
        PyResult::Ok(retry.max_delay(seconds(max_delay, "set the maximum delay")?))
    });
    peer.net.set_retry(retry.transpose()?);
    Ok(())
}

/// Sets the circuit breaker: the number of failures and the cooldown.
#[pyfunction]
fn net_set_circuit_breaker(peer: &NetPeer, policy: Option<(u32, f64)>) -> PyResult<()> {
    let breaker = policy.map(|(failures, cooldown)| {
        let cooldown = seconds(cooldown, "set the cooldown")?;
        PyResult::Ok(CircuitBreaker::new(failures).cooldown(cooldown))
    });
    peer.net.set_circuit_breaker(breaker.transpose()?);
    Ok(())
}

/// The description of a service.
#[pyclass(frozen, module = "peerglass._native")]
struct NetService(Service);

#[pymethods]
impl NetService {
    #[new]
    fn new(
        name: &str,
        version: &str,
        metadata: BTreeMap<String, String>,
        life: f64,
        is_public: bool,
    ) -> PyResult<Self> {
        let mut service = Service::new(name, version).map_err(|why| raise("serve", &why))?;
        for (key, value) in metadata {
            service = service.metadata(key, value);
        }
        service = service.life(seconds(life, "set the service's life")?);
        Ok(Self(if is_public { service.public() } else { service }))
    }

    fn serve(&self, peer: &NetPeer, done: Done) -> PyResult<Call> {
        let net = peer.net.clone();
        let executor = peer.executor.clone();
        let service = self.0.clone();
        peer.executor.spawn(done, async move {
            let server = net.serve_with(service).await;
            let server = server.map_err(|why| raise("serve", &why))?;
            let idle = peerglass_net::internal::idle(&server)
                .map(drop)
                .boxed()
                .shared();
            Ok(NetServer {
                health: server.health(),
                calls: Stream::new(server, net, executor),
                idle,
            })
        })
    }
}

/// A selection of providers.
#[pyclass(frozen, module = "peerglass._native")]
struct NetQuery(Query);

#[pymethods]
impl NetQuery {
    #[new]
    fn new(
        name: &str,
        versions: &str,
        metadata: BTreeMap<String, String>,
        keys: Option<Vec<String>>,
        trusts_anyone: bool,
    ) -> PyResult<Self> {
        let mut query = Query::new(name, versions).map_err(|why| raise("find a service", &why))?;
        for (key, value) in metadata {
            query = query.metadata(key, value);
        }
        if let Some(keys) = keys {
            let keys = keys.iter().map(|key| read_key(key));
            query = query.trust(keys.collect::<PyResult<Vec<_>>>()?);
        }
        Ok(Self(if trusts_anyone {
            query.trust_anyone()
        } else {
            query
        }))
    }

    fn find(&self, peer: &NetPeer) -> NetProviders {
        let providers = peer.net.find_with(&self.0);
        NetProviders(Stream::new(
            providers,
            peer.net.clone(),
            peer.executor.clone(),
        ))
    }

    /// Returns the id, and the answer's body and content type or the fields of a `CallError`.
    /// `options` has the timeout, whether the call is repeatable, the priority, and whether it is
    /// private.
    fn call(
        &self,
        peer: &NetPeer,
        body: &[u8],
        content_type: Option<&str>,
        options: (f64, bool, String, bool),
        done: Done,
    ) -> PyResult<Call> {
        let net = peer.net.clone();
        let argument = read_payload(body, content_type)?;
        let (timeout, is_repeatable, priority, is_private) = options;
        let query = self.0.clone().priority(read_priority(&priority)?);
        let query = query.timeout(seconds(timeout, "set the timeout")?);
        let query = if is_repeatable {
            query.repeatable()
        } else {
            query
        };
        let query = if is_private { query.private() } else { query };
        peer.executor.spawn(done, async move {
            let (id, result) = net.call_with_id(&query, argument).await;
            let id = id.map(|id| id.to_string());
            Ok(match result {
                Ok(answer) => {
                    let content_type = answer.content_type().to_owned();
                    (id, Some((answer.body().to_vec(), content_type)), None)
                }
                Err(why) => {
                    let wait = why.retry_after().map(|wait| wait.as_secs_f64());
                    let kind = why.kind().name().replace('_', " ");
                    let fields = (why.to_string(), kind, why.may_have_run(), wait);
                    (id, None, Some(fields))
                }
            })
        })
    }
}

/// A running service: its health, its calls, and the wait for those that are running.
#[pyclass(frozen, module = "peerglass._native")]
struct NetServer {
    health: Health,
    calls: Stream<Server>,
    idle: Shared<BoxFuture<'static, ()>>,
}

#[pymethods]
impl NetServer {
    fn set_healthy(&self, is_healthy: bool) {
        self.health.set(is_healthy);
    }

    /// Waits for a call, and leaves it for `take`, so that one which the application never reads
    /// can move to another provider. `None`: the service or the peer was closed.
    fn next(&self, done: Done) -> PyResult<Call> {
        let server = Arc::clone(&self.calls.source);
        self.calls.until_closed(done, async move {
            let is_readable = server.lock().await.as_mut()?.readable().await;
            is_readable.then_some(true)
        })
    }

    /// Returns the next call, if there is one.
    fn take(&self) -> Option<IncomingItem> {
        let mut server = self.calls.source.try_lock().ok()?;
        server
            .as_mut()?
            .next()
            .now_or_never()?
            .map(IncomingItem::from)
    }

    /// Returns whether `idle` has nothing to wait for.
    fn is_idle(&self) -> bool {
        self.idle.clone().now_or_never().is_some()
    }

    /// Waits, after `close`, until no call runs or the peer has stopped. Raises its failure.
    fn idle(&self, done: Done) -> PyResult<Call> {
        let net = self.calls.net.clone();
        let executor = self.calls.executor.clone();
        let idle = self
            .idle
            .clone()
            .map(move |()| failure::check(&net, &executor));
        self.calls.executor.spawn(done, idle)
    }

    fn close(&self, done: Done) -> PyResult<Call> {
        self.calls.close(done)
    }
}

/// A watch on providers.
#[pyclass(frozen, module = "peerglass._native")]
struct NetProviders(Stream<Providers>);

#[pymethods]
impl NetProviders {
    /// Returns the kind of the next change and its `Provider`'s fields, or `None` at the end.
    fn next(&self, done: Done) -> PyResult<Call> {
        let providers = Arc::clone(&self.0.source);
        self.0.until_closed(done, async move {
            let change = providers.lock().await.as_mut()?.next().await?;
            let kind = match change {
                Change::Arrived(_) => "arrived",
                Change::Left(_) => "left",
                _ => "updated",
            };
            let it = change.provider();
            let key = it.key().to_string();
            let name = it.name();
            let version = it.version();
            let about = (key, name.to_owned(), version.to_owned());
            Some((kind, about, it.metadata().clone(), it.is_healthy()))
        })
    }

    fn close(&self, done: Done) -> PyResult<Call> {
        self.0.close(done)
    }
}

/// A source of items that can be closed while a call waits for one.
struct Stream<T> {
    source: Arc<Mutex<Option<T>>>,
    is_closed: watch::Sender<bool>,
    net: Net,
    executor: Executor,
}

impl<T: Send + 'static> Stream<T> {
    fn new(source: T, net: Net, executor: Executor) -> Self {
        Self {
            source: Arc::new(Mutex::new(Some(source))),
            is_closed: watch::Sender::new(false),
            net,
            executor,
        }
    }

    fn until_closed<I>(
        &self,
        done: Done,
        next: impl Future<Output = Option<I>> + Send + 'static,
    ) -> PyResult<Call>
    where
        I: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        let mut is_closed = self.is_closed.subscribe();
        let net = self.net.clone();
        let executor = self.executor.clone();
        self.executor.spawn(done, async move {
            let closed = async { drop(is_closed.wait_for(|is_closed| *is_closed).await) };
            match select(pin!(closed), pin!(next)).await {
                Either::Left(_) => Ok(None),
                Either::Right((None, _)) => failure::check(&net, &executor).map(|()| None),
                Either::Right((item, _)) => Ok(item),
            }
        })
    }

    fn close(&self, done: Done) -> PyResult<Call> {
        self.is_closed.send_replace(true);
        let source = Arc::clone(&self.source);
        self.executor.spawn(done, async move {
            *source.lock().await = None;
            Ok(())
        })
    }
}
