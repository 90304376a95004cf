//! Load balancing and health probes.
//!
//! A call goes to a random provider, with a weight of 1 / cost², where the cost is the measured
//! latency times one more than the calls in flight. Equal providers share the load, and one that is
//! ten times slower gets a hundredth of it. A measurement expires, so that one slow call does not
//! starve a provider.
//!
//! A slow handler and a dead provider look the same to a caller. So while an answer is overdue, the
//! caller probes the provider, whose services layer answers without the application. A provider
//! that fails a probe gets no calls until it passes one.
//!
//! Here, a call's *round* is one timeout period, in which it may try several providers.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::calls::Call;
use super::directory::Entry;
use super::instance::{Choice, Instance};
use super::record::Status;
use super::{Host, Layer, Query, ServiceError, ServiceErrorKind as Kind, Timer};
use crate::keys::PublicKey;

/// The weight of a new measurement in the moving average of the latency.
const SMOOTHING: f64 = 0.3;
/// A measurement stays valid for ten times the latency, within these bounds.
const MIN_LATENCY_TTL: Duration = Duration::from_secs(30);
const MAX_LATENCY_TTL: Duration = Duration::from_secs(300);
/// Latencies below this count as equal.
const MIN_LATENCY: Duration = Duration::from_micros(100);
/// The timeout of a probe to a provider without a known path.
const DEFAULT_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const MIN_PROBE_TIMEOUT: Duration = Duration::from_secs(1);

impl<P: Host> Layer<'_, P> {
    /// Chooses a provider for a call, and adds those that have to pass a probe first to `probes`.
    pub(super) fn choose(
        &self,
        call: &Call,
        probes: &mut Vec<Instance>,
        cx: &mut Cx<'_, P>,
    ) -> Choice {
        let now = cx.now();
        let query = &call.query;
        let round = &call.round;
        let mut ready = Vec::new();
        let mut rejections = Vec::new();
        let mut may_recover = false;
        for entry in self.state.directory.live(&query.name, now) {
            let provider = entry.record.provider;
            let record = &entry.record;
            if !query.selects(record, self.mail) || record.status != Status::Healthy {
                continue;
            }
            let instance = Instance::of(entry);
            if round.interrupted.contains(&instance) {
                continue;
            }
            let contact = self.mail.contacts.get(provider);
            let is_online = contact.is_some_and(|it| it.is_present(now, cx.config()));
            let has_path = contact.is_some_and(|it| it.paths.has_private(now, cx.config()));
            if query.is_private && !has_path {
                // The search looks for a private path. A probe would count against the provider.
                may_recover |= contact.is_some();
            } else if let Some(until) = round.limited.get(&provider) {
                let wait = (*until < Time::MAX).then(|| until.since(now));
                rejections.push((Kind::RateLimited, wait));
            } else if let Some(wait) = self.state.circuits.wait(&instance.target, now) {
                rejections.push((Kind::CircuitOpen, Some(wait)));
            } else if entry.observed.is_down || !is_online {
                may_recover |= !entry.observed.is_down;
                probes.push(instance);
            } else if round.busy.get(&provider).is_some_and(|until| now < *until) {
                may_recover = true;
            } else if round.open.iter().all(|(other, _)| *other != instance) {
                ready.push(entry);
            }
        }
        if let Some(entry) = pick(&ready, cx.rng().unit(), now) {
            return Choice::Send(Instance::of(entry));
        }
        let rejections = rejections.into_iter();
        match rejections.min_by_key(|(_, wait)| wait.unwrap_or(Duration::MAX)) {
            Some((kind, wait)) if !may_recover => Choice::Fail(rejection(&query.name, kind, wait)),
            _ => Choice::Wait,
        }
    }

    /// Returns whether an instance can be expected to answer.
    pub(super) fn is_up(&self, instance: &Instance, now: Time) -> bool {
        let (provider, name) = &instance.target;
        self.state
            .directory
            .get(*provider, name)
            .is_some_and(|entry| {
                entry.record.instance == instance.number
                    && entry.is_live(now)
                    && !entry.observed.is_down
            })
    }

    /// Probes an instance if it has shown no sign of life for a while. `sent` is the send time of a
    /// pending attempt, which gets one probe timeout to be answered before a probe is sent.
    pub(super) fn probe_if_due(
        &mut self,
        to: Instance,
        sent: Option<Time>,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let now = cx.now();
        let is_up = self.is_up(&to, cx.now());
        let timeout = self.probe_timeout(to.target.0, is_up, cx);
        let Some(entry) = to.entry_mut(&mut self.state.directory) else {
            return;
        };
        let observed = &mut entry.observed;
        let is_due = sent
            .max(observed.checked)
            .is_none_or(|at| now >= at + timeout);
        if observed.is_probing || !is_due {
            return;
        }
        observed.is_probing = true;
        // Twice the timeout leaves time for one retransmission.
        self.send_attempt(None, to, timeout * 2, is_private, cx);
    }

    /// Returns how long an answer may take on the slowest live path.
    ///
    /// On an unmeasured path, the delivery layer's timeout is longer than that of most calls. The
    /// probe timeout is therefore based on the transport's typical RTT, until the provider has
    /// failed a probe.
    fn probe_timeout(&self, peer: PublicKey, is_up: bool, cx: &Cx<'_, P>) -> Duration {
        let timeout = self.mail.contacts.get(peer).and_then(|contact| {
            let heard = contact.paths.iter().filter(|known| known.heard.is_some());
            let timeout = heard.map(|known| {
                let full = contact.paths.ack_timeout(known.path, cx.config());
                match cx.config().carrier(known.path.carrier) {
                    Some(transport) if is_up && known.rtt.is_none() => {
                        full.min(transport.typical.saturating_mul(4).max(MIN_PROBE_TIMEOUT))
                    }
                    _ => full,
                }
            });
            timeout.max()
        });
        timeout.unwrap_or(DEFAULT_PROBE_TIMEOUT)
    }

    /// Notes whether an attempt was answered, and how long it took if it succeeded or timed out.
    pub(super) fn observe_call(
        &mut self,
        to: &Instance,
        tag: u64,
        (is_answered, took): (bool, Option<Duration>),
        cx: &mut Cx<'_, P>,
    ) {
        let entry = to.entry_mut(&mut self.state.directory);
        // The failure of an instance says nothing about the one that has replaced it.
        if is_answered || entry.is_none() {
            self.state.circuits.succeed(&to.target);
        } else if let Some(cooldown) = self.state.circuits.fail(&to.target, tag, cx.now()) {
            cx.wake_in(cooldown, P::timer(Timer::Cooldown));
        }
        let Some(Entry { observed, .. }) = entry else {
            return;
        };
        observed.in_flight = observed.in_flight.saturating_sub(1);
        observed.is_down = !is_answered;
        if is_answered {
            observed.checked = Some(cx.now());
        }
        if let Some(took) = took {
            let old = observed.latency(cx.now() - took).unwrap_or(took);
            let new = old.mul_f64(1.0 - SMOOTHING) + took.mul_f64(SMOOTHING);
            let life = new
                .saturating_mul(10)
                .clamp(MIN_LATENCY_TTL, MAX_LATENCY_TTL);
            observed.measured = Some((new, cx.now() + life));
        }
    }

    pub(super) fn observe_probe(&mut self, to: &Instance, is_answered: bool, now: Time) {
        if let Some(Entry { observed, .. }) = to.entry_mut(&mut self.state.directory) {
            observed.is_probing = false;
            observed.is_down = !is_answered;
            observed.checked = Some(now);
        }
    }

    /// Expires the record of an instance if its provider has stated that it is gone.
    pub(super) fn observe_if_gone(&mut self, to: &Instance, is_closed: bool, now: Time) {
        if is_closed && let Some(entry) = to.entry_mut(&mut self.state.directory) {
            entry.expires = now;
        }
    }

    /// Returns why no provider has taken a call within its timeout.
    pub(super) fn no_provider_error(&self, query: &Query, now: Time) -> ServiceError {
        let mut matching = 0;
        let mut trusted = 0;
        let mut all = 0;
        for Entry { record, .. } in self.state.directory.live(&query.name, now) {
            all += 1;
            matching += usize::from(query.matches(&record.service));
            trusted += usize::from(query.selects(record, self.mail));
        }
        let (kind, cause) = if trusted > 0 {
            let cause = "all are unreachable, unhealthy or busy; try again later";
            (Kind::Unavailable, cause)
        } else if matching > 0 {
            let cause = "those that match are not trusted; `add` the card of one, or set the call's \
                         `trust`";
            (Kind::NoProvider, cause)
        } else if all > 0 {
            let cause = "those that are known have other versions or metadata; `find` lists them";
            (Kind::NoProvider, cause)
        } else {
            let cause = "none is known; check that another peer serves it, and that the two are \
                         contacts with a path between them or the service is public at a gateway \
                         that both use";
            (Kind::NoProvider, cause)
        };
        let name = &query.name;
        let versions = &query.versions;
        let timeout = query.timeout;
        let message =
            format!("no provider of {name:?} {versions} took the call in {timeout:?}: {cause}");
        ServiceError::new(kind, message)
    }
}

/// Picks a provider by weight. `draw` is uniform in [0, 1).
fn pick<'a>(ready: &[&'a Entry], draw: f64, now: Time) -> Option<&'a Entry> {
    // A provider without a measurement counts as the fastest, so that it gets one.
    let fastest = ready.iter().filter_map(|it| it.observed.latency(now)).min();
    let weight = |entry: &Entry| {
        let latency = entry.observed.latency(now).or(fastest).unwrap_or_default();
        let cost = latency.max(MIN_LATENCY).as_secs_f64() * f64::from(entry.observed.in_flight + 1);
        1.0 / (cost * cost)
    };
    let mut rest = draw * ready.iter().map(|entry| weight(entry)).sum::<f64>();
    let picked = ready.iter().find(|entry| {
        rest -= weight(entry);
        rest < 0.0
    });
    picked.or(ready.last()).copied()
}

fn rejection(name: &str, kind: Kind, wait: Option<Duration>) -> ServiceError {
    let cause = match kind {
        Kind::RateLimited => "this peer has used up its allowance of calls",
        _ => "the circuit breaker is open after repeated failures",
    };
    let remedy = match wait {
        Some(wait) => format!("try again in {wait:.1?}"),
        None => "it does not refill, so ask the provider for a ticket".to_owned(),
    };
    let mut error = ServiceError::new(kind, format!("cannot call {name:?}: {cause}; {remedy}"));
    error.retry_after = wait;
    error
}
