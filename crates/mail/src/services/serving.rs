//! The provider's side: publishing records, and admitting calls.
//!
//! A record goes to every reachable contact when it changes, twice more soon after in case that was
//! lost, and then three times per lifetime with a new counter. A contact also gets it when it
//! becomes reachable, and when it searches for the name.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Saved, Time};

use super::directory::MAX_PER_PROVIDER;
use super::query::is_contact;
use super::record::{Record, Service, Status};
use super::wire::{Advert, Decline, Notice, Prefix};
use super::{Host, Layer, Reply, ServiceError, Timer, reply, set_alarm};
use crate::headers::Headers;
use crate::interface::{Command, Tag};
use crate::keys::PublicKey;
use crate::ledger::CALLS;

/// The saved counter of the latest record. The suffix is the version of the format.
const COUNTER: &str = "services/counter-v1";
/// The maximum number of calls to one service that the application has not taken yet.
const BACKLOG: usize = 256;
/// The intervals at which a changed record is repeated.
const REPEATS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
const RENEWALS_PER_LIFE: u32 = 3;

/// The services of this peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Serving {
    offers: BTreeMap<String, Offer>,
    /// The counter of the latest record that this peer has signed, for any service.
    counter: u64,
    alarm: Alarm,
    /// For the earliest deadline in the backlogs.
    expiry: Alarm,
}

/// A running service, or one whose withdrawal is still being repeated.
#[derive(Clone, Debug)]
struct Offer {
    tag: Tag,
    record: Record,
    signed: Time,
    /// The number of times that the record was sent since it last changed.
    sent: usize,
    /// The time at which the record is next sent.
    due: Time,
    backlog: VecDeque<Waiting>,
}

/// A call that the application has not taken yet.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    number: u64,
    /// The call's `Prefix::token`.
    token: u64,
    /// The caller's deadline. `None` once the application has been notified that it has passed.
    deadline: Option<Time>,
}

impl Offer {
    fn is_running(&self) -> bool {
        self.record.status != Status::Withdrawn
    }

    fn advert(&self, now: Time) -> Advert {
        Advert {
            record: self.record.clone(),
            age: now.since(self.signed),
            card: None,
        }
    }
}

impl Serving {
    pub(super) fn restore(saved: &Saved) -> Self {
        let counter = saved.get(COUNTER).and_then(|bytes| bytes.try_into().ok());
        Self {
            counter: counter.map_or(0, u64::from_be_bytes),
            ..Self::default()
        }
    }

    pub(super) fn adverts(&self, now: Time) -> impl Iterator<Item = Advert> {
        self.offers.values().map(move |offer| offer.advert(now))
    }

    /// Removes a call that the application has taken from the backlog.
    pub(super) fn taken(&mut self, server: Tag, number: u64) {
        if let Some(offer) = self.running(server) {
            offer.backlog.retain(|call| call.number != number);
        }
    }

    /// Reports the waiting calls whose callers have given up. They count towards the backlog until
    /// the application has skipped them, because they are still in its queue.
    pub(super) fn expire_calls<P: Host>(&mut self, cx: &mut Cx<'_, P>) {
        if !self.expiry.fire(cx.now()) {
            return;
        }
        for offer in self.offers.values_mut() {
            for call in &mut offer.backlog {
                if call.deadline.take_if(|at| *at <= cx.now()).is_some() {
                    reply(offer.tag, Reply::Expired(call.number), cx);
                } else if let Some(deadline) = call.deadline {
                    set_alarm(&mut self.expiry, deadline, Timer::Backlog, cx);
                }
            }
        }
    }

    fn running(&mut self, tag: Tag) -> Option<&mut Offer> {
        let mut offers = self.offers.values_mut();
        offers.find(|offer| offer.tag == tag && offer.is_running())
    }

    fn next_counter<P: Host>(&mut self, cx: &mut Cx<'_, P>) -> u64 {
        // At least the current time, so that a peer restored from a backup exceeds its old
        // counters.
        self.counter = (self.counter + 1).max(cx.now().as_nanos() / 1_000_000);
        cx.save(COUNTER, self.counter.to_be_bytes());
        self.counter
    }
}

impl<P: Host> Layer<'_, P> {
    pub(super) fn serve(
        &mut self,
        tag: Tag,
        service: Service,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), ServiceError> {
        service.check(self.mail.identity.secret())?;
        let serving = &mut self.state.serving;
        let name = &service.name;
        if serving.offers.get(name).is_some_and(Offer::is_running) {
            return Err(ServiceError::invalid(format!(
                "this peer serves {name:?} already: stop that service first, or use another name"
            )));
        }
        if serving.offers.values().filter(|it| it.is_running()).count() >= MAX_PER_PROVIDER {
            return Err(ServiceError::invalid(format!(
                "cannot serve {name:?}: a peer has at most {MAX_PER_PROVIDER} services; stop one \
                 first"
            )));
        }
        let counter = serving.next_counter(cx);
        let secret = self.mail.identity.secret();
        let offer = Offer {
            tag,
            record: Record::sign(secret, &service, (counter, counter), Status::Healthy),
            signed: cx.now(),
            sent: 0,
            due: cx.now(),
            backlog: VecDeque::new(),
        };
        serving.offers.insert(service.name.clone(), offer);
        self.publish(&service.name, cx);
        P::services_changed(self, cx);
        self.probe_silent_contacts(false, cx);
        Ok(())
    }

    pub(super) fn set_health(&mut self, server: Tag, is_healthy: bool, cx: &mut Cx<'_, P>) {
        let status = if is_healthy {
            Status::Healthy
        } else {
            Status::Unhealthy
        };
        self.set_status(server, status, cx);
    }

    /// Withdraws a service. The calls in its backlog have not run, and move to other providers.
    pub(super) fn stop_serving(&mut self, server: Tag, cx: &mut Cx<'_, P>) {
        let Some(offer) = self.state.serving.running(server) else {
            return;
        };
        let backlog = core::mem::take(&mut offer.backlog);
        self.set_status(server, Status::Withdrawn, cx);
        for Waiting { number, token, .. } in backlog {
            self.answer_call(number, Err(Decline::Gone.encode(token)), cx);
        }
    }

    /// Withdraws all services of a peer that closes. Their backlogs are not declined, because the
    /// application can still take those calls.
    pub(crate) fn withdraw(&mut self, cx: &mut Cx<'_, P>) {
        let offers = self.state.serving.offers.values();
        for server in offers.map(|offer| offer.tag).collect::<Vec<_>>() {
            self.set_status(server, Status::Withdrawn, cx);
        }
    }

    fn set_status(&mut self, server: Tag, status: Status, cx: &mut Cx<'_, P>) {
        let offer = self.state.serving.running(server);
        if let Some(offer) = offer.filter(|offer| offer.record.status != status) {
            (offer.record.status, offer.sent) = (status, 0);
            let name = offer.record.service.name.clone();
            self.renew(&name, cx);
            self.publish(&name, cx);
        }
    }

    /// Republishes all services with counters above that of `record`. This peer signed that record,
    /// but has since been restored from a backup with a lower counter.
    pub(super) fn supersede(&mut self, record: &Record, cx: &mut Cx<'_, P>) {
        let serving = &mut self.state.serving;
        if record.provider != self.mail.identity.key() || record.counter <= serving.counter {
            return;
        }
        serving.counter = record.counter;
        for name in serving.offers.keys().cloned().collect::<Vec<_>>() {
            self.renew(&name, cx);
            self.publish(&name, cx);
        }
    }

    /// Signs a record again, with a new counter.
    fn renew(&mut self, name: &str, cx: &mut Cx<'_, P>) {
        let counter = self.state.serving.next_counter(cx);
        if let Some(offer) = self.state.serving.offers.get_mut(name) {
            let old = &offer.record;
            let secret = self.mail.identity.secret();
            offer.record = Record::sign(secret, &old.service, (counter, old.instance), old.status);
            offer.signed = cx.now();
        }
        P::services_changed(self, cx);
    }

    pub(super) fn publish_due(&mut self, cx: &mut Cx<'_, P>) {
        let now = cx.now();
        let serving = &mut self.state.serving;
        if !serving.alarm.fire(now) {
            return;
        }
        let is_over = |offer: &Offer| !offer.is_running() && offer.sent > REPEATS.len();
        serving.offers.retain(|_, offer| !is_over(offer));
        let mut due = Vec::new();
        for (name, offer) in &serving.offers {
            if offer.due <= now {
                due.push((name.clone(), now >= renewal(offer)));
            } else {
                set_alarm(&mut serving.alarm, offer.due, Timer::Publish, cx);
            }
        }
        for (name, is_old) in due {
            if is_old {
                self.renew(&name, cx);
            }
            self.publish(&name, cx);
        }
    }

    /// Sends a record to all contacts, and schedules the next time.
    fn publish(&mut self, name: &str, cx: &mut Cx<'_, P>) {
        let serving = &mut self.state.serving;
        let Some(offer) = serving.offers.get_mut(name) else {
            return;
        };
        let repeat = REPEATS.get(offer.sent).map(|delay| cx.now() + *delay);
        offer.due = repeat.unwrap_or(Time::MAX).min(renewal(offer));
        offer.sent += 1;
        set_alarm(&mut serving.alarm, offer.due, Timer::Publish, cx);
        for peer in self.reachable_contacts() {
            self.publish_to(peer, Some(name), false, cx);
        }
    }

    /// Sends a contact the record of one name, or all records.
    pub(super) fn publish_to(
        &mut self,
        peer: PublicKey,
        name: Option<&str>,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let is_contact = is_contact(peer, self.mail);
        let offers = self.state.serving.offers.iter();
        let offers = offers.filter(|(other, offer)| {
            name.is_none_or(|name| name == *other) && (is_contact || offer.record.service.is_public)
        });
        let adverts: Vec<Advert> = offers.map(|(_, offer)| offer.advert(cx.now())).collect();
        for advert in adverts {
            self.send_notice(peer, &Notice::Advert(advert.into()), is_private, cx);
        }
    }

    /// Passes a call to the application, or declines it.
    pub(super) fn admit_call(
        &mut self,
        (number, from): (u64, PublicKey),
        name: &str,
        call: &Bytes,
        headers: Headers,
        cx: &mut Cx<'_, P>,
    ) {
        let Some((prefix, body)) = Prefix::split(call) else {
            let why = "this topic is reserved for services: use `call`".to_owned();
            return self.answer_call(number, Err(why), cx);
        };
        let admission = self.check_call(from, name, prefix, cx);
        if prefix.token != Prefix::PROBE {
            let outcome = admission.map_or_else(Decline::name, |()| "accepted");
            self.state.counters.count_received(outcome);
        }
        if let Err(decline) = admission {
            self.answer_call(number, Err(decline.encode(prefix.token)), cx);
        } else if prefix.token == Prefix::PROBE {
            self.answer_call(number, Ok(Bytes::new()), cx);
        } else if let Some(offer) = self.state.serving.offers.get_mut(name) {
            let deadline = cx.now() + Duration::from_millis(prefix.timeout.into());
            offer.backlog.push_back(Waiting {
                number,
                token: prefix.token,
                deadline: Some(deadline),
            });
            set_alarm(&mut self.state.serving.expiry, deadline, Timer::Backlog, cx);
            let called = Reply::Called {
                number,
                from,
                body,
                headers,
                interruption: Decline::Interrupted.encode(prefix.token),
            };
            reply(offer.tag, called, cx);
        }
    }

    fn check_call(
        &mut self,
        from: PublicKey,
        name: &str,
        prefix: Prefix,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), Decline> {
        let offer = self.state.serving.offers.get(name).filter(|offer| {
            let is_visible = offer.record.service.is_public || is_contact(from, self.mail);
            offer.is_running() && offer.record.instance == prefix.instance && is_visible
        });
        let offer = offer.ok_or(Decline::Gone)?;
        if prefix.token == Prefix::PROBE {
            return Ok(());
        }
        if offer.backlog.len() >= BACKLOG {
            self.mail.note_overflow("call", cx);
            return Err(Decline::Busy);
        }
        if offer.record.status != Status::Healthy {
            return Err(Decline::Busy);
        }
        let charged = self.mail.charge(from, CALLS, 1, cx);
        charged.map_err(|wait| Decline::RateLimited(Some(wait).filter(|it| *it < Duration::MAX)))
    }

    fn answer_call(&mut self, number: u64, answer: Result<Bytes, String>, cx: &mut Cx<'_, P>) {
        let command = Command::Answer { number, answer };
        self.with_mail(cx, |mail, cx| mail.execute(command, Headers::default(), cx));
    }
}

fn renewal(offer: &Offer) -> Time {
    offer.signed + offer.record.service.life / RENEWALS_PER_LIFE
}
