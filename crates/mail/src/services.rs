//! Services: named, versioned request handlers that callers find without an address.
//!
//! ```text
//!   provider                                         caller
//!   serve ──▶ signed record, renewed ─── gateways ──▶ directory ──▶ find
//!                                                        │ choose by latency and load
//!   check instance, backlog, credits ◀─── request ────── call
//!   application ────────────────────────── answer ──────▶
//! ```
//!
//! A call is one request of the delivery layer, so it takes one round trip and inherits the
//! guarantee that a provider runs it at most once. It moves to another provider only if it is
//! repeatable, or if the first has stated that it did not run.
//!
//! An *instance* is one run of a service at one provider. An *advert* is a record in transit, with
//! its age. A provider's services layer *declines* a call, whereas its application *refuses* one. A
//! *plain request* is one that the application sends to a contact, not to a service.
//!
//! | module | contents |
//! |---|---|
//! | `record`, `wire` | signed records; control items and the framing of calls |
//! | `serving` | the provider: publishing records and admitting calls |
//! | `directory`, `discovery`, `query` | known records; searches; matching and trust |
//! | `calls`, `balance`, `instance` | the caller: fail-over; load balancing and health probes |
//! | `introduction` | calling providers that are not contacts |
//! | `retry`, `breaker`, `requests` | backoff; circuit breakers; both applied to plain requests |

mod balance;
mod breaker;
mod calls;
mod commands;
mod directory;
mod discovery;
mod error;
mod instance;
mod introduction;
mod metrics;
mod query;
mod record;
mod requests;
mod retry;
mod serving;
#[cfg(test)]
mod tests;
mod wire;

use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Saved, Time};

pub use self::breaker::CircuitBreaker;
pub use self::commands::{Reply, Request, Timer};
pub use self::error::{ServiceError, ServiceErrorKind};
pub use self::query::{Change, Provider, Query};
pub use self::record::Service;
pub use self::retry::Retry;
pub use self::wire::check_decoders;
use crate::headers::Headers;
use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::labels::TOPIC;
use crate::layer;
use crate::sample::Sample;

/// The longest delay of a timer.
const LONGEST_ALARM: Duration = Duration::from_secs(3600);

/// The state of this layer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Services {
    serving: serving::Serving,
    directory: directory::Directory,
    discovery: discovery::Discovery,
    calls: calls::Calls,
    /// The plain requests that a policy applies to, by tag.
    requests: BTreeMap<u64, requests::Pending>,
    retry: Option<Retry>,
    circuits: breaker::Circuits,
    counters: metrics::Counters,
}

impl Services {
    /// Does the periodic work, at each announcement.
    pub(crate) fn maintain(&mut self, now: Time) {
        self.directory.deactivate_expired(now);
    }

    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {
        let records = self.directory.iter().count();
        self.counters.sample(records, &self.circuits, samples);
    }
}

/// The interface that this layer needs from its host protocol.
pub(crate) trait Host: layer::Host<Services> {
    fn timer(timer: Timer) -> Self::Timer;
    fn reply(tag: Tag, reply: Reply) -> Self::Event;
    /// Wraps an event for the application.
    fn event(event: crate::Event) -> Self::Event;
    /// Tells a gateway that [`Services::forwardable`] has changed.
    fn services_changed(layer: &mut Layer<'_, Self>, cx: &mut Cx<'_, Self>);
}

type Layer<'a, P> = layer::Layer<'a, Services, P>;

impl<P: Host> Layer<'_, P> {
    pub(crate) fn start(&mut self, saved: &Saved, _: &mut Cx<'_, P>) {
        self.state.serving = serving::Serving::restore(saved);
        self.mail.upcalls.busy = Some(decline_as_busy);
    }

    pub(crate) fn on_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, P>) {
        match request {
            Request::Serve(service) => {
                let result = self.serve(tag, service, cx);
                reply(tag, Reply::Serving(result), cx);
            }
            Request::Taken { server, number } => self.state.serving.taken(server, number),
            Request::Health { server, is_healthy } => self.set_health(server, is_healthy, cx),
            Request::Find(query) => self.watch(tag, query, cx),
            Request::NextChange { watch } => self.await_change(watch, cx),
            Request::Call(query, body, content_type) => {
                self.start_call(tag, query, body, content_type, cx);
            }
            Request::Retry(retry) => self.state.retry = retry,
            Request::Breaker(breaker) => self.state.circuits.configure(breaker),
        }
    }

    pub(crate) fn abandon(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        self.state.calls.abandon(tag);
        self.state.discovery.abandon(tag);
        self.stop_serving(tag, cx);
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, P>) {
        match timer {
            Timer::Publish => self.publish_due(cx),
            Timer::Backlog => self.state.serving.expire_calls(cx),
            Timer::Search => self.search_due(cx),
            Timer::Call(tag) => self.on_call_timer(tag, cx),
            Timer::Request(tag) => self.attempt_request(tag, cx),
            Timer::Cooldown => self.state.circuits.cool_down(cx.now()),
        }
    }

    /// Exchanges records with a contact that was silent until now, or has just become trusted.
    pub(crate) fn on_reachable(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        self.publish_to(peer, None, false, cx);
        self.search_at(peer, cx);
    }

    /// Sees every event of the delivery layer, and returns those that are for the application.
    pub(crate) fn intercept(
        &mut self,
        event: crate::Event,
        headers: Headers,
        cx: &mut Cx<'_, P>,
    ) -> Option<(crate::Event, Headers)> {
        match event {
            crate::Event::Asked {
                number,
                from,
                topic,
                body,
            } if topic.starts_with(TOPIC) => {
                let name = &topic[TOPIC.len()..];
                self.admit_call((number, from), name, &body, headers, cx);
                None
            }
            crate::Event::Answered { tag, answer } if calls::is_attempt(tag) => {
                self.on_attempt_answered(tag, answer, headers, cx);
                None
            }
            crate::Event::Answered { tag, answer } => {
                let answer = self.on_request_answered(tag, answer, cx)?;
                Some((crate::Event::Answered { tag, answer }, headers))
            }
            event => Some((event, headers)),
        }
    }
}

/// Returns the refusal that lets a caller fail over to another provider. `None`: the request is not
/// a call.
fn decline_as_busy(topic: &str, call: &Bytes) -> Option<String> {
    let (prefix, _) = wire::Prefix::split(call).filter(|_| topic.starts_with(TOPIC))?;
    Some(wire::Decline::Busy.encode(prefix.token))
}

fn reply<P: Host>(tag: Tag, reply: Reply, cx: &mut Cx<'_, P>) {
    cx.emit(P::reply(tag, reply));
}

/// Sets an alarm. A replaced timer stays until it fires, so a distant alarm fires early and is set
/// again.
fn set_alarm<P: Host>(alarm: &mut Alarm, at: Time, timer: Timer, cx: &mut Cx<'_, P>) {
    alarm.set(at.min(cx.now() + LONGEST_ALARM), P::timer(timer), cx);
}
