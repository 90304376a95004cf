//! Services: request handlers that callers find by name and version, without an address.
//!
//! ```
//! use peerglass_net::{Net, World};
//!
//! async fn shout(net: Net) {
//!     let mut server = net.serve("shout", "1.2.0").await.unwrap();
//!     while let Some(request) = server.next().await {
//!         let answer = request.body().to_ascii_uppercase();
//!         request.answer(answer);
//!     }
//! }
//!
//! let mut world = World::new(7);
//! world.start("bob", shout);
//! let alice = world.open("alice");
//! world.introduce("alice", "bob");
//! let answer = world.run(alice.call("shout", "^1", "hello")).unwrap().unwrap();
//! assert_eq!(answer.body(), "HELLO");
//! ```
//!
//! [`Retry`] and [`CircuitBreaker`] apply to calls and to [`Net::request`] alike.

mod keys;

use std::collections::VecDeque;
use std::fmt;
use std::pin::pin;

use futures::FutureExt;
use futures::future::{Either, select};
use peerglass_mail::Id;
use peerglass_mail::endpoint::{self, Headers};
use peerglass_mail::internal::ServiceErrorExt;
pub use peerglass_mail::services::{
    Change, CircuitBreaker, Provider, Query, Retry, Service, ServiceError, ServiceErrorKind,
};
use peerglass_mail::services::{Reply, Request};
use tokio::sync::watch;
use tokio::task::unconstrained;

pub(crate) use self::keys::RetryKeys;
use crate::log::TARGET;
use crate::message::Question;
use crate::net::{Net, Stopped};
use crate::payload::Payload;
use crate::replies::Replies;

impl Net {
    /// Provides a service to this peer's contacts, until the [`Server`] is dropped.
    ///
    /// # Errors
    ///
    /// As [`Service::new`] and [`Net::serve_with`].
    pub async fn serve(&self, name: &str, version: &str) -> Result<Server, ServiceError> {
        self.serve_with(Service::new(name, version)?).await
    }

    /// Provides a service with metadata or other options.
    ///
    /// # Errors
    ///
    /// If this peer serves the name already, or the service's record would exceed 512 bytes.
    pub async fn serve_with(&self, service: Service) -> Result<Server, ServiceError> {
        let name = service.name().to_owned();
        let mut replies = self.submit(endpoint::Request::Services(Request::Serve(service)));
        loop {
            if let endpoint::Reply::Services(Reply::Serving(result)) = replies.next().await? {
                let net = self.clone();
                return result.map(|()| Server {
                    net,
                    name,
                    replies,
                    waiting: VecDeque::new(),
                    running: watch::Sender::new(()),
                });
            }
        }
    }

    /// Watches the contacts that provide `name` in one of `versions`, such as `^1`.
    ///
    /// # Errors
    ///
    /// As [`Query::new`].
    pub fn find(&self, name: &str, versions: &str) -> Result<Providers, ServiceError> {
        Ok(self.find_with(&Query::new(name, versions)?))
    }

    /// Watches the providers that `query` selects.
    #[must_use]
    pub fn find_with(&self, query: &Query) -> Providers {
        Providers {
            net: self.clone(),
            replies: self.submit(endpoint::Request::Services(Request::Find(query.clone()))),
            is_requested: false,
        }
    }

    /// Calls one of the contacts that provide `name` in one of `versions`, and returns its answer.
    /// The call runs at most once, and waits ten seconds for a provider and its answer.
    ///
    /// # Errors
    ///
    /// If there is no answer. [`ServiceError::may_have_run`] tells whether the call may have run.
    pub async fn call(
        &self,
        name: &str,
        versions: &str,
        argument: impl Into<Payload>,
    ) -> Result<Payload, ServiceError> {
        self.call_with(&Query::new(name, versions)?, argument).await
    }

    /// Calls one of the providers that `query` selects, with its timeout and other options.
    ///
    /// # Errors
    ///
    /// As [`Net::call`].
    pub async fn call_with(
        &self,
        query: &Query,
        argument: impl Into<Payload>,
    ) -> Result<Payload, ServiceError> {
        self.call_with_id(query, argument.into()).await.1
    }

    /// As [`Net::call_with`], with the id of the last attempt, for the logs of the Python package.
    pub(crate) async fn call_with_id(
        &self,
        query: &Query,
        argument: Payload,
    ) -> (Option<Id>, Result<Payload, ServiceError>) {
        let call = Request::Call(query.clone(), argument.body, argument.content_type);
        let mut replies = self.submit(endpoint::Request::Services(call));
        let (id, result) = loop {
            match replies.next().await {
                Ok(endpoint::Reply::Services(Reply::Answered(id, result))) => break (id, result),
                Ok(_) => {}
                Err(stopped) => break (None, Err(stopped.into())),
            }
        };
        let outcome = result
            .as_ref()
            .map_or_else(|why| why.kind().name(), |_| "answered");
        tracing::debug!(
            target: TARGET,
            peer = %self.key().short(), id = id.map(tracing::field::display),
            service = query.name(), outcome, "call ended"
        );
        let answer =
            |(body, headers): (_, Headers)| Payload::from_parts(body, headers.content_type);
        (id, result.map(answer))
    }

    /// Sets the retry policy of requests and calls, or removes it with `None`. Their timeout then
    /// applies to each attempt. There is none by default.
    pub fn set_retry(&self, retry: impl Into<Option<Retry>>) {
        self.notify(endpoint::Request::Services(Request::Retry(retry.into())));
    }

    /// Sets the circuit breaker of requests and calls, or removes it with `None`, and closes all
    /// circuits. There is none by default.
    pub fn set_circuit_breaker(&self, breaker: impl Into<Option<CircuitBreaker>>) {
        self.notify(endpoint::Request::Services(Request::Breaker(
            breaker.into(),
        )));
    }
}

impl From<Stopped> for ServiceError {
    fn from(stopped: Stopped) -> Self {
        Self::stopped(stopped.to_string())
    }
}

/// The calls to a service of this peer. Dropping it withdraws the service, and the calls that
/// [`Server::next`] has not returned move to other providers.
#[must_use = "the service stops when this is dropped"]
pub struct Server {
    net: Net,
    name: String,
    replies: Replies,
    /// The calls ([`Reply::Called`]) that have been read ahead, to learn which have expired.
    waiting: VecDeque<Reply>,
    /// Each call that the application holds has a receiver, so this closes when none is running.
    running: watch::Sender<()>,
}

impl Server {
    /// Waits for the next call, and skips those whose timeout has passed. `None`: the peer has
    /// stopped. This is cancel safe.
    pub async fn next(&mut self) -> Option<Question> {
        while self.readable().await {
            if let Some(Reply::Called {
                number,
                from,
                body,
                headers,
                interruption,
            }) = self.waiting.pop_front()
            {
                self.take(number);
                tracing::debug!(
                    target: TARGET,
                    peer = %self.net.key().short(), id = headers.id.map(tracing::field::display),
                    from = %from.short(), service = self.name, "call received"
                );
                let calls = self.net.calls.clone();
                let topic = self.name.clone();
                let question = Question::new(calls, number, from, topic, body, headers);
                return Some(question.into_call(interruption, self.running.subscribe()));
            }
        }
        None
    }

    /// Waits until there is a call, without taking it. False: the peer has stopped.
    pub(crate) async fn readable(&mut self) -> bool {
        loop {
            let reply = match unconstrained(self.replies.next()).now_or_never() {
                Some(reply) => reply,
                None if self.waiting.is_empty() => self.replies.next().await,
                None => return true,
            };
            let Ok(reply) = reply else {
                return false;
            };
            self.on_reply(reply);
        }
    }

    /// Withdraws the service, and waits until each call that [`Server::next`] has returned is
    /// answered, refused or dropped. The other calls move to other providers.
    ///
    /// Cancelling the wait, as with [`Net::timeout`], does not affect the running calls. Follow it
    /// with [`Net::close`], which lets the last answers reach their callers.
    ///
    /// # Errors
    ///
    /// Fails if the peer stops first.
    pub async fn drain(self) -> Result<(), Stopped> {
        let idle = self.idle();
        drop(self);
        idle.await
    }

    /// Returns the future of [`Server::drain`], which outlives the server.
    pub(crate) fn idle(&self) -> impl Future<Output = Result<(), Stopped>> + use<> {
        let net = self.net.clone();
        let running = self.running.clone();
        async move {
            match select(pin!(net.closed()), pin!(running.closed())).await {
                Either::Left(_) => Err(net.stopped()),
                Either::Right(_) => Ok(()),
            }
        }
    }

    fn on_reply(&mut self, reply: endpoint::Reply) {
        match reply {
            endpoint::Reply::Services(Reply::Expired(expired)) => {
                self.waiting.retain(
                    |reply| !matches!(reply, Reply::Called { number, .. } if *number == expired),
                );
                self.take(expired);
            }
            endpoint::Reply::Services(call @ Reply::Called { .. }) => self.waiting.push_back(call),
            _ => {}
        }
    }

    /// Removes a call from the peer's backlog.
    fn take(&self, number: u64) {
        let server = self.replies.tag();
        let taken = Request::Taken { server, number };
        self.net.notify(endpoint::Request::Services(taken));
    }

    /// Returns a handle that sets the service's health, which other tasks can use meanwhile.
    #[must_use]
    pub fn health(&self) -> Health {
        Health {
            net: self.net.clone(),
            server: self.replies.tag(),
        }
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Server({:?})", self.name)
    }
}

/// A handle that declares whether a [`Server`] takes calls.
#[derive(Clone, Debug)]
pub struct Health {
    net: Net,
    server: endpoint::Tag,
}

impl Health {
    /// Tells callers whether the service is healthy. An unhealthy one is listed, but gets no calls.
    pub fn set(&self, is_healthy: bool) {
        let server = self.server;
        let health = Request::Health { server, is_healthy };
        self.net.notify(endpoint::Request::Services(health));
    }
}

/// The arrivals and departures of providers, starting with those that are already known.
pub struct Providers {
    net: Net,
    replies: Replies,
    /// Whether a cancelled `next` has asked for a change already.
    is_requested: bool,
}

impl Providers {
    /// Waits for the next change. `None`: the peer has stopped. This is cancel safe.
    ///
    /// Changes do not queue up: a provider that comes and goes between two calls is not reported.
    pub async fn next(&mut self) -> Option<Change> {
        if !std::mem::replace(&mut self.is_requested, true) {
            let watch = self.replies.tag();
            self.net
                .notify(endpoint::Request::Services(Request::NextChange { watch }));
        }
        loop {
            if let endpoint::Reply::Services(Reply::Change(change)) =
                self.replies.next().await.ok()?
            {
                self.is_requested = false;
                return Some(change);
            }
        }
    }
}

impl fmt::Debug for Providers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Providers").finish_non_exhaustive()
    }
}
