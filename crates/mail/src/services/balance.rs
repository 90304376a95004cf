//! Load balancing and health probes.
//!
//! A call goes to a random provider, with a weight of 1 / cost², where the cost is the measured
//! latency times one more than the calls in flight. Equal providers share the load, and one that is
//! ten times slower gets a hundredth of it, which keeps its measurement fresh.
//!
//! A slow handler and a dead provider look the same to a caller. So while an answer is overdue, the
//! caller probes the provider, whose services layer answers without the application. A provider
//! that fails a probe gets no calls until it passes one.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::breaker::Target;
use super::calls::Call;
use super::directory::{Directory, Entry};
use super::record::Status;
use super::{Query, ServiceError, ServiceErrorKind as Kind};
use crate::endpoint::Endpoint;
use crate::keys::Public;

/// The weight of a new measurement in the moving average of the latency.
const SMOOTHING: f64 = 0.3;
/// Latencies below this count as equal.
const MIN_LATENCY: Duration = Duration::from_micros(100);
/// How long a probe waits for a provider without a known path.
const DEFAULT_PATIENCE: Duration = Duration::from_secs(2);
/// The maximum number of strangers that are kept as contacts in order to call them.
const MAX_INTRODUCED: usize = 64;

/// One run of a service at one provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Instance {
    pub(super) target: Target,
    pub(super) number: u64,
}

impl Instance {
    fn of(entry: &Entry) -> Self {
        Self {
            target: (entry.record.provider, entry.record.service.name.clone()),
            number: entry.record.instance,
        }
    }

    pub(super) fn entry_mut<'a>(&self, directory: &'a mut Directory) -> Option<&'a mut Entry> {
        directory.instance_mut(self.target.0, &self.target.1, self.number)
    }
}

/// What a call does that needs a provider.
pub(super) enum Choice {
    Send(Instance),
    /// A provider may still appear or recover.
    Wait,
    /// The providers reject the call for a known time.
    Fail(ServiceError),
}

impl Endpoint {
    /// Chooses a provider for a call, and adds those that have to pass a probe first to `probes`.
    pub(super) fn choose(
        &self,
        call: &Call,
        probes: &mut Vec<Instance>,
        cx: &mut Cx<'_, Self>,
    ) -> Choice {
        let (now, query, round) = (cx.now(), &call.query, &call.round);
        let (mut ready, mut rejections, mut may_recover) = (Vec::new(), Vec::new(), false);
        for entry in self.services.directory.live(&query.name, now) {
            let (provider, record) = (entry.record.provider, &entry.record);
            let is_eligible = query.matches(&record.service) && query.trusts(provider, &self.mail);
            if !is_eligible || record.status != Status::Healthy {
                continue;
            }
            let instance = Instance::of(entry);
            if round.interrupted.contains(&instance) {
                continue;
            }
            let person = self.mail.people.get(provider);
            let is_near = person.is_some_and(|it| it.is_near(now, cx.config().announce));
            if let Some(until) = round.limited.get(&provider) {
                let wait = (*until < Time::MAX).then(|| until.since(now));
                rejections.push((Kind::RateLimited, wait));
            } else if let Some(wait) = self.services.circuits.wait(&instance.target, now) {
                rejections.push((Kind::CircuitOpen, Some(wait)));
            } else if entry.observed.is_down || !is_near {
                may_recover |= !entry.observed.is_down;
                probes.push(instance);
            } else if round.busy.get(&provider).is_some_and(|until| now < *until) {
                may_recover = true;
            } else if round.open.iter().all(|(other, _)| *other != instance) {
                ready.push(entry);
            }
        }
        if let Some(entry) = pick(&ready, cx.rng().unit()) {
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
        self.services
            .directory
            .get(*provider, name)
            .is_some_and(|it| {
                it.record.instance == instance.number && it.is_live(now) && !it.observed.is_down
            })
    }

    /// Probes an instance if it has shown no sign of life for a while. `sent` is the time of an
    /// attempt at it, which gets that long to be answered first.
    pub(super) fn probe_if_due(&mut self, to: Instance, sent: Option<Time>, cx: &mut Cx<'_, Self>) {
        let (now, provider) = (cx.now(), to.target.0);
        let patience = self.patience_with(provider, cx);
        let Some(entry) = to.entry_mut(&mut self.services.directory) else {
            return;
        };
        let observed = &mut entry.observed;
        let is_due = sent
            .max(observed.checked)
            .is_none_or(|at| now >= at + patience);
        if observed.is_probed || !is_due {
            return;
        }
        observed.is_probed = true;
        if self.mail.people.get(provider).is_none() {
            self.introduce_provider(&to, cx);
        }
        // Twice the patience leaves time for one retransmission.
        self.send_attempt(None, to, patience * 2, cx);
    }

    /// Returns how long the delivery layer waits for an acknowledgement on the slowest live path.
    fn patience_with(&self, who: Public, cx: &Cx<'_, Self>) -> Duration {
        let patience = self.mail.people.get(who).and_then(|person| {
            let heard = person.paths.iter().filter(|known| known.heard.is_some());
            heard
                .map(|it| person.paths.patience(it.path, cx.config()))
                .max()
        });
        patience.unwrap_or(DEFAULT_PATIENCE)
    }

    /// Adds a stranger that a call trusts to the contacts, because only they can be asked.
    fn introduce_provider(&mut self, instance: &Instance, cx: &mut Cx<'_, Self>) {
        let entry = instance.entry_mut(&mut self.services.directory);
        let Some(card) = entry.and_then(|entry| entry.card.clone()) else {
            return;
        };
        let people = self.mail.people.known.iter();
        let mut introduced = people
            .filter(|(_, it)| it.is_introduced)
            .map(|(who, _)| *who);
        if introduced.clone().count() >= MAX_INTRODUCED {
            let is_unused = |who: &Public| !self.services.directory.provides_any(*who, cx.now());
            let Some(unused) = introduced.find(is_unused) else {
                return;
            };
            self.with_mail(cx, |mail, cx| mail.remove_person(unused, cx));
        }
        self.with_mail(cx, |mail, cx| mail.introduce(card, cx));
    }

    /// Notes whether an attempt was answered, and how long it took if it succeeded.
    pub(super) fn observe_call(
        &mut self,
        to: &Instance,
        tag: u64,
        (is_answered, took): (bool, Option<Duration>),
        cx: &mut Cx<'_, Self>,
    ) {
        let entry = to.entry_mut(&mut self.services.directory);
        // The failure of an instance says nothing about the one that has replaced it.
        if is_answered || entry.is_none() {
            self.services.circuits.succeed(&to.target);
        } else {
            self.services.circuits.fail(&to.target, tag, cx);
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
            let old = observed.latency.unwrap_or(took);
            observed.latency = Some(old.mul_f64(1.0 - SMOOTHING) + took.mul_f64(SMOOTHING));
        }
    }

    pub(super) fn observe_probe(&mut self, to: &Instance, is_answered: bool, now: Time) {
        if let Some(Entry { observed, .. }) = to.entry_mut(&mut self.services.directory) {
            observed.is_probed = false;
            observed.is_down = !is_answered;
            observed.checked = Some(now);
        }
    }

    /// Expires the record of an instance if its provider has stated that it is gone.
    pub(super) fn observe_if_gone(&mut self, to: &Instance, is_gone: bool, now: Time) {
        if is_gone && let Some(entry) = to.entry_mut(&mut self.services.directory) {
            entry.expires = now;
        }
    }

    /// Returns why no provider has taken a call within its timeout.
    pub(super) fn explain_absence(&self, query: &Query, now: Time) -> ServiceError {
        let (mut matching, mut trusted, mut all) = (0, 0, 0);
        for Entry { record, .. } in self.services.directory.live(&query.name, now) {
            let matches = query.matches(&record.service);
            all += 1;
            matching += usize::from(matches);
            trusted += usize::from(matches && query.trusts(record.provider, &self.mail));
        }
        let (kind, cause) = if trusted > 0 {
            let cause = "all are unreachable, unhealthy or busy; try again later";
            (Kind::Unavailable, cause)
        } else if matching > 0 {
            let cause = "those that match are not trusted; add one as a contact, or trust its key";
            (Kind::NoProvider, cause)
        } else if all > 0 {
            let cause = "those that are known have other versions or metadata; `find` lists them";
            (Kind::NoProvider, cause)
        } else {
            let cause = "none is known; check that one runs, and that both peers are contacts";
            (Kind::NoProvider, cause)
        };
        let (name, versions, timeout) = (&query.name, &query.versions, query.timeout);
        let message =
            format!("no provider of {name:?} {versions} took the call in {timeout:?}: {cause}");
        ServiceError::new(kind, message)
    }
}

/// Picks a provider by weight. `draw` is uniform in [0, 1).
fn pick<'a>(ready: &[&'a Entry], draw: f64) -> Option<&'a Entry> {
    // A provider without a measurement counts as the fastest, so that it gets one.
    let fastest = ready.iter().filter_map(|it| it.observed.latency).min();
    let weight = |entry: &Entry| {
        let latency = entry.observed.latency.or(fastest).unwrap_or_default();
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
