//! The requests, replies and timers of the services layer.

use bytes::Bytes;
use peerglass_core::{Describe, Fields};

use super::breaker::CircuitBreaker;
use super::error::ServiceError;
use super::query::{Change, Query};
use super::record::Service;
use super::retry::Retry;
use crate::envelope::Id;
use crate::headers::Headers;
use crate::interface::Tag;
use crate::keys::PublicKey;

/// A request from the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// Provides a service until the request is abandoned: [`Reply::Serving`], then a
    /// [`Reply::Called`] for each call.
    Serve(Service),
    /// The application has taken a call from the backlog, so it may run.
    Taken {
        /// The tag of the [`Request::Serve`].
        server: Tag,
        /// The number of the call.
        number: u64,
    },
    /// Changes whether a service takes calls.
    Health {
        /// The tag of the [`Request::Serve`].
        server: Tag,
        /// Whether the service takes calls.
        is_healthy: bool,
    },
    /// Watches the providers that match, until the request is abandoned.
    Find(Query),
    /// Asks for one [`Reply::Change`]. Changes that are not asked for merge instead of queueing.
    NextChange {
        /// The tag of the [`Request::Find`].
        watch: Tag,
    },
    /// Calls a provider that matches, with an argument and its content type:
    /// [`Reply::Answered`].
    Call(Query, Bytes, Option<String>),
    /// Sets or removes the retry policy.
    Retry(Option<Retry>),
    /// Sets or removes the circuit breaker.
    Breaker(Option<CircuitBreaker>),
}

/// A reply to the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {
    /// Whether the service has started.
    Serving(Result<(), ServiceError>),
    /// A call to a service of this peer.
    Called {
        /// The number to answer it by.
        number: u64,
        /// The caller.
        from: PublicKey,
        /// The argument.
        body: Bytes,
        /// The argument's headers.
        headers: Headers,
        /// The refusal to send if the application drops the call. The application must not see it.
        interruption: String,
    },
    /// The caller of the call with this number has given up. If it is still waiting, it is to be
    /// taken and skipped.
    Expired(u64),
    /// A provider has arrived, changed or left.
    Change(Change),
    /// The id of a call's last attempt, if it has made one, and the call's result.
    Answered(Option<Id>, Result<(Bytes, Headers), ServiceError>),
}

/// The timers of the services layer.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {
    /// A record of this peer is due to be sent again.
    Publish,
    /// The caller of a call in a backlog gives up.
    Backlog,
    /// A search is due to be repeated, or a watched record expires.
    Search,
    /// A call is due to be retried, checked or ended.
    Call(Tag),
    /// The backoff of a plain request is over.
    Request(u64),
    /// An open circuit becomes half-open.
    Cooldown,
}

impl Describe for Request {
    fn name(&self) -> &'static str {
        match self {
            Self::Serve(_) => "serve",
            Self::Taken { .. } => "take_call",
            Self::Health { .. } => "set_health",
            Self::Find(_) => "find",
            Self::NextChange { .. } => "next_change",
            Self::Call(..) => "call",
            Self::Retry(_) => "set_retry",
            Self::Breaker(_) => "set_circuit_breaker",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Serve(service) => fields.add("service", service.name.as_str()),
            Self::Find(query) | Self::Call(query, ..) => fields.add("service", query.name.as_str()),
            Self::Health { is_healthy, .. } => fields.add("healthy", *is_healthy),
            _ => {}
        }
    }
}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match self {
            Self::Serving(_) => "serving",
            Self::Called { .. } => "called",
            Self::Expired(_) => "call_expired",
            Self::Change(Change::Arrived(_)) => "provider_arrived",
            Self::Change(Change::Updated(_)) => "provider_updated",
            Self::Change(Change::Left(_)) => "provider_left",
            Self::Answered(..) => "call_ended",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Answered(id, result) => {
                if let Some(id) = id {
                    fields.add("id", id.to_string());
                }
                // Not the text, because a refusal may quote the argument.
                if let Err(why) = result {
                    fields.add("why", why.kind().name());
                }
            }
            Self::Called { from, headers, .. } => {
                fields.add("from", from.short());
                if let Some(id) = headers.id {
                    fields.add("id", id.to_string());
                }
            }
            Self::Change(change) => {
                fields.add("who", change.provider().key().short());
                fields.add("service", change.provider().name());
            }
            _ => {}
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Self::Publish => "publish_services",
            Self::Backlog => "expire_calls",
            Self::Search => "search_services",
            Self::Call(_) => "call",
            Self::Request(_) => "retry_request",
            Self::Cooldown => "circuit_cooldown",
        }
    }
}
