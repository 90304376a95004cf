//! Calls: attempts at providers, fail-over between them, and retries.
//!
//! A *round* lasts for the call's timeout, and the retry policy may add further rounds. Within one:
//!
//! | the attempt | repeatable call | other call |
//! |---|---|---|
//! | is answered, or refused by the application | ends | ends |
//! | is declined, so it has not run | fails over | fails over |
//! | is interrupted by a shutdown | fails over | ends |
//! | is at a provider that fails a probe or leaves | also tries another | waits for the answer |
//! | has no answer by the deadline | may have run | may have run, and is never retried |

use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::internal::Alarm;
use peerglass_core::plain::one_line;
use peerglass_core::{Cx, Time};

use super::instance::{Choice, Instance};
use super::query::Search;
use super::record::millis;
use super::wire::{Decline, Prefix};
use super::{
    Host, Layer, Query, Reply, ServiceError, ServiceErrorKind as Kind, Timer, reply, set_alarm,
};
use crate::envelope::Id;
use crate::headers::Headers;
use crate::interface::{Command, Tag, Unanswered};
use crate::keys::PublicKey;
use crate::labels::TOPIC;

/// Marks the tags of this layer's requests to the delivery layer.
const OWN_TAG: u64 = 1 << 63;
/// The interval at which a call checks on its providers.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a call avoids a provider that has declined it as busy.
const BUSY_INTERVAL: Duration = Duration::from_millis(100);

/// The calls of this peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Calls {
    calls: BTreeMap<Tag, Call>,
    /// The unanswered attempts, by the tags of their requests.
    attempts: BTreeMap<u64, Attempt>,
    next: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) query: Query,
    body: Bytes,
    headers: Headers,
    /// The id of the latest attempt that has ended, for the logs.
    id: Option<Id>,
    may_have_run: bool,
    retries: u32,
    pub(super) round: Round,
    alarm: Alarm,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    start: Time,
    has_sent: bool,
    /// The attempts that have no result yet, and when each was sent.
    pub(super) open: Vec<(Instance, Time)>,
    /// The instances that have interrupted the call, and do not get it again.
    pub(super) interrupted: Vec<Instance>,
    /// The time until which each provider that has declined is avoided.
    pub(super) busy: BTreeMap<PublicKey, Time>,
    /// The time at which each provider's allowance covers the call. `Time::MAX`: never.
    pub(super) limited: BTreeMap<PublicKey, Time>,
    /// Whether the last choice found no provider to send to.
    is_waiting: bool,
}

/// One request to one provider.
#[derive(Clone, Debug)]
struct Attempt {
    /// `None`: a health probe.
    call: Option<Tag>,
    to: Instance,
    /// The random value that a decline must repeat, or `Prefix::PROBE`.
    token: u64,
    start: Time,
}

pub(super) const fn is_attempt(tag: u64) -> bool {
    tag & OWN_TAG != 0
}

impl Calls {
    pub(super) fn abandon(&mut self, tag: Tag) {
        self.calls.remove(&tag);
    }

    /// Returns whether a call waits for the answer of `provider`.
    pub(super) fn awaits(&self, provider: PublicKey) -> bool {
        let mut attempts = self.attempts.values();
        attempts.any(|attempt| attempt.call.is_some() && attempt.to.target.0 == provider)
    }

    pub(super) fn lacks_provider(&self, search: &Search) -> bool {
        let mut calls = self.calls.values();
        calls.any(|call| call.round.is_waiting && call.query.search() == *search)
    }
}

impl Call {
    fn deadline(&self) -> Time {
        self.round.start + self.query.timeout
    }

    /// Returns whether another attempt cannot make the call run twice, or that does no harm.
    fn may_repeat(&self) -> bool {
        self.query.is_repeatable || !self.may_have_run && self.round.open.is_empty()
    }
}

impl<P: Host> Layer<'_, P> {
    pub(super) fn start_call(
        &mut self,
        tag: Tag,
        query: Query,
        body: Bytes,
        content_type: Option<String>,
        cx: &mut Cx<'_, P>,
    ) {
        let length = body.len();
        let limit = cx.config().max_payload().saturating_sub(Prefix::LEN);
        if length > limit {
            let error = ServiceError::invalid(format!(
                "the call to {:?} has {length} bytes, and may have {limit}: split the data into \
                 several calls",
                query.name
            ));
            return self.end_call(tag, Err(error), cx);
        }
        if query.is_private && !cx.config().has_private() {
            let error = ServiceError::invalid(format!(
                "the call to {:?} is private, and there is no private transport: add `tor` to \
                 `transports`",
                query.name
            ));
            return self.end_call(tag, Err(error), cx);
        }
        let call = Call {
            headers: Headers::new(content_type, query.priority),
            query,
            body,
            id: None,
            may_have_run: false,
            retries: 0,
            round: Round {
                start: cx.now(),
                ..Round::default()
            },
            alarm: Alarm::default(),
        };
        self.state.calls.calls.insert(tag, call);
        self.advance_call(tag, cx);
    }

    pub(super) fn on_call_timer(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        let call = self.state.calls.calls.get_mut(&tag);
        if call.is_some_and(|call| call.alarm.fire(cx.now())) {
            self.advance_call(tag, cx);
        }
    }

    pub(super) fn advance_calls(&mut self, name: &str, cx: &mut Cx<'_, P>) {
        let calls = self.state.calls.calls.iter();
        let named = calls.filter(|(_, call)| call.query.name == name);
        for tag in named.map(|(tag, _)| *tag).collect::<Vec<_>>() {
            self.advance_call(tag, cx);
        }
    }

    /// Advances a call: times it out, sends an attempt, or probes providers. Requests are sent
    /// last, because their results may re-enter this layer.
    fn advance_call(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        let now = cx.now();
        let Some(call) = self.state.calls.calls.get_mut(&tag) else {
            return;
        };
        if now < call.round.start {
            return set_alarm(&mut call.alarm, call.round.start, Timer::Call(tag), cx);
        }
        let is_late = now >= call.deadline();
        if !is_late {
            let busy = call.round.busy.values().copied().filter(|end| *end > now);
            let next = busy.fold(call.deadline().min(now + CHECK_INTERVAL), Time::min);
            set_alarm(&mut call.alarm, next, Timer::Call(tag), cx);
        }
        let call = &self.state.calls.calls[&tag];
        // Wait for open attempts even after the deadline: their own timeouts report whether they
        // were transmitted, and so may have run.
        if call.round.open.is_empty() && (is_late || !call.may_repeat()) {
            let error = self.timeout_error(call, now);
            return self.fail_round(tag, error, cx);
        }
        let is_stalled = !call.round.open.iter().any(|(to, _)| self.is_up(to, now));
        let open = call.round.open.clone();
        let mut probes = Vec::new();
        let is_private = call.query.is_private;
        if is_stalled && call.may_repeat() && !is_late {
            let choice = self.choose(call, &mut probes, cx);
            let is_waiting = !matches!(choice, Choice::Send(_));
            let query = (!probes.is_empty()).then(|| call.query.clone());
            self.act_on(tag, choice, cx);
            if let Some(query) = query {
                self.introduce_providers(&mut probes, &query, is_waiting, cx);
            }
        }
        for (to, sent) in open {
            self.probe_if_due(to, Some(sent), is_private, cx);
        }
        for to in probes {
            self.probe_if_due(to, None, is_private, cx);
        }
    }

    fn act_on(&mut self, tag: Tag, choice: Choice, cx: &mut Cx<'_, P>) {
        let Some(call) = self.state.calls.calls.get_mut(&tag) else {
            return;
        };
        call.round.is_waiting = !matches!(choice, Choice::Send(_));
        match choice {
            Choice::Send(to) => {
                if core::mem::replace(&mut call.round.has_sent, true) {
                    self.state.counters.count_failover();
                }
                call.round.open.push((to.clone(), cx.now()));
                let timeout = call.deadline().since(cx.now());
                let is_private = call.query.is_private;
                self.send_attempt(Some(tag), to, timeout, is_private, cx);
            }
            Choice::Fail(error) if call.round.open.is_empty() => {
                if error.kind() == Kind::CircuitOpen {
                    self.state.counters.count_short_circuit();
                }
                self.fail_round(tag, error, cx);
            }
            Choice::Fail(_) | Choice::Wait => {
                let search = call.query.search();
                self.search(&search, cx);
            }
        }
    }

    /// Sends a call to a provider, or a health probe if `call` is `None`.
    pub(super) fn send_attempt(
        &mut self,
        call: Option<Tag>,
        to: Instance,
        timeout: Duration,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let services = &mut *self.state;
        services.calls.next += 1;
        let tag = services.calls.next | OWN_TAG;
        let start = cx.now();
        let (token, body, mut headers, is_repeatable) =
            match call.and_then(|call| services.calls.calls.get(&call)) {
                Some(call) => {
                    services.circuits.begin(&to.target, tag, start, timeout);
                    if let Some(entry) = to.entry_mut(&mut services.directory) {
                        entry.observed.in_flight += 1;
                    }
                    let token = cx.rng().bits().max(1);
                    let headers = call.headers.clone();
                    (token, &call.body[..], headers, call.query.is_repeatable)
                }
                None => (Prefix::PROBE, &[][..], Headers::default(), true),
            };
        headers.is_private = is_private;
        let prefix = Prefix {
            instance: to.number,
            token,
            timeout: millis(timeout).try_into().unwrap_or(u32::MAX),
        };
        let command = Command::Ask {
            tag,
            to: to.target.0,
            topic: format!("{TOPIC}{}", to.target.1),
            body: prefix.join(body),
            patience: timeout,
            is_repeatable,
        };
        let attempt = Attempt {
            call,
            to,
            token,
            start,
        };
        services.calls.attempts.insert(tag, attempt);
        self.with_mail(cx, |mail, cx| mail.execute(command, headers, cx));
    }

    pub(super) fn on_attempt_answered(
        &mut self,
        tag: u64,
        answer: Result<Bytes, Unanswered>,
        headers: Headers,
        cx: &mut Cx<'_, P>,
    ) {
        let Some(attempt) = self.state.calls.attempts.remove(&tag) else {
            return;
        };
        let decline = match &answer {
            Err(Unanswered::Refused(text)) => Decline::decode(text, attempt.token),
            _ => None,
        };
        let is_answered = matches!(answer, Ok(_) | Err(Unanswered::Refused(_)));
        let is_closed = decline == Some(Decline::Gone);
        let to = &attempt.to;
        let now = cx.now();
        if let Some(call) = attempt.call {
            let is_timed = matches!(answer, Ok(_) | Err(Unanswered::MayHaveRun));
            let took = is_timed.then(|| now.since(attempt.start));
            self.observe_call(to, tag, (is_answered, took), cx);
            self.observe_if_gone(to, is_closed, now);
            self.on_call_answered(call, to, decline, answer, headers, cx);
        } else {
            self.observe_probe(to, is_answered, now);
            self.observe_if_gone(to, is_closed, now);
        }
        if is_closed || attempt.call.is_none() {
            self.providers_changed(&to.target.1, cx);
        }
    }

    fn on_call_answered(
        &mut self,
        tag: Tag,
        from: &Instance,
        decline: Option<Decline>,
        answer: Result<Bytes, Unanswered>,
        headers: Headers,
        cx: &mut Cx<'_, P>,
    ) {
        let Some(call) = self.state.calls.calls.get_mut(&tag) else {
            return;
        };
        let now = cx.now();
        let provider = from.target.0;
        call.id = headers.id;
        call.round.open.retain(|(other, _)| other != from);
        match (decline, answer) {
            (_, Ok(body)) => return self.end_call(tag, Ok((body, headers)), cx),
            (Some(Decline::Interrupted), _) if call.query.is_repeatable => {
                call.may_have_run = true;
                call.round.interrupted.push(from.clone());
            }
            (None | Some(Decline::Interrupted), Err(Unanswered::Refused(why))) => {
                let what = match decline {
                    None => format!("refused the call: {}", one_line(why)),
                    Some(_) => "dropped the call without an answer, as in a shutdown".to_owned(),
                };
                let provider = provider.short();
                let name = &call.query.name;
                let message = format!("the provider {provider} of {name:?} {what}");
                let mut error = ServiceError::new(Kind::Refused, message);
                error.may_have_run = true;
                return self.end_call(tag, Err(error), cx);
            }
            (Some(Decline::RateLimited(wait)), _) => {
                let until = wait.map_or(Time::MAX, |wait| now + wait);
                call.round.limited.insert(provider, until);
            }
            (Some(Decline::Gone), _) => {}
            (_, Err(why)) => {
                call.may_have_run |= why == Unanswered::MayHaveRun;
                call.round.busy.insert(provider, now + BUSY_INTERVAL);
            }
        }
        self.advance_call(tag, cx);
    }

    fn timeout_error(&self, call: &Call, now: Time) -> ServiceError {
        if !call.may_have_run {
            return self.no_provider_error(&call.query, now);
        }
        let remedy = match call.query.is_repeatable {
            true => "check that its providers run and answer",
            false => "if running it twice does no harm, mark it as repeatable",
        };
        let message = format!(
            "the call to {:?} has no answer, and may have run: {remedy}; if it takes longer than \
             {:?}, raise its timeout",
            call.query.name, call.query.timeout
        );
        ServiceError::new(Kind::NoAnswer, message)
    }

    /// Schedules another round if the retry policy allows it, or ends the call.
    fn fail_round(&mut self, tag: Tag, mut error: ServiceError, cx: &mut Cx<'_, P>) {
        let Some(call) = self.state.calls.calls.get_mut(&tag) else {
            return;
        };
        let never = (error.kind() == Kind::RateLimited).then_some(Duration::MAX);
        let wait = error.retry_after.or(never).unwrap_or_default();
        let retry = self.state.retry.filter(|_| call.may_repeat());
        let Some(delay) = retry.and_then(|it| it.next_delay(call.retries, wait, cx.rng())) else {
            error.may_have_run = call.may_have_run;
            return self.end_call(tag, Err(error), cx);
        };
        call.retries += 1;
        call.round = Round {
            start: cx.now() + delay,
            ..Round::default()
        };
        set_alarm(&mut call.alarm, call.round.start, Timer::Call(tag), cx);
        self.state.counters.count_retry();
    }

    fn end_call(
        &mut self,
        tag: Tag,
        result: Result<(Bytes, Headers), ServiceError>,
        cx: &mut Cx<'_, P>,
    ) {
        let id = self.state.calls.calls.remove(&tag).and_then(|it| it.id);
        let error = result.as_ref().err();
        let outcome = error.map_or("answered", |error| error.kind().name());
        self.state.counters.count_call(outcome);
        reply(tag, Reply::Answered(id, result), cx);
    }
}
