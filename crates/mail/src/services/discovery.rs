//! The caller's side of discovery: learning records, searching for them, and watching them.
//!
//! Providers push their records, so a search only covers what was lost or came before this peer
//! started. It repeats with backoff for as long as a watch is open or a call has no provider.

use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::internal::{Alarm, backoff};
use peerglass_core::{Cx, Time};

use super::query::Search;
use super::record::Rejection;
use super::wire::{Advert, Notice};
use super::{Change, Host, Layer, Provider, Query, Reply, Services, Timer, reply, set_alarm};
use crate::envelope::Channel;
use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::mail::control::Control;

/// The first interval between searches.
const FIRST_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum interval while a call waits for a provider.
const URGENT_INTERVAL: Duration = Duration::from_secs(2);
/// The maximum interval while only watches are open.
const LONGEST_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum interval between broadcasts that look for silent contacts.
const BROADCAST_INTERVAL: Duration = Duration::from_secs(1);

/// The searches and watches of this peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Discovery {
    /// The next send time of each search, and the interval that ends then.
    searches: BTreeMap<Search, (Time, Duration)>,
    watches: BTreeMap<Tag, Watch>,
    next_broadcast: Time,
    alarm: Alarm,
}

#[derive(Clone, Debug)]
struct Watch {
    query: Query,
    /// The providers as the application knows them.
    reported: BTreeMap<PublicKey, Provider>,
    /// Whether the application waits for a change.
    is_awaited: bool,
}

impl Discovery {
    pub(super) fn abandon(&mut self, tag: Tag) {
        self.watches.remove(&tag);
    }
}

impl Watch {
    /// Returns one difference between `current` and what was reported, and notes it as reported.
    fn next_change(&mut self, mut current: BTreeMap<PublicKey, Provider>) -> Option<Change> {
        let mut reported = self.reported.keys().copied();
        if let Some(gone) = reported.find(|key| !current.contains_key(key)) {
            return self.reported.remove(&gone).map(Change::Left);
        }
        current.retain(|key, provider| self.reported.get(key) != Some(provider));
        let (key, provider) = current.pop_first()?;
        Some(match self.reported.insert(key, provider.clone()) {
            None => Change::Arrived(provider),
            Some(_) => Change::Updated(provider),
        })
    }
}

impl Services {
    /// Returns the signed records that a gateway may pass on, each with its provider, name and
    /// counter. `is_private`: they go over private paths.
    pub(crate) fn forwardable(
        &self,
        mail: &Mail,
        is_private: bool,
        now: Time,
    ) -> Vec<(PublicKey, String, u64, Bytes)> {
        let own = self.serving.adverts(now).map(|advert| Advert {
            card: Some(mail.identity.card(is_private).clone()),
            ..advert
        });
        let learned = self.directory.unexpired(now);
        let learned = learned.map(|entry| {
            let record = entry.record.clone();
            let left = entry.expires.since(now);
            let contact = mail.contacts.get(record.provider);
            // Through gateways, the provider sends its contact record for non-private transports.
            // Forwarding the record for private transports would let an unknown peer link the two.
            let card = contact.map(|it| it.card_to_forward(false));
            let card = card.or(entry.card.as_ref()).cloned();
            let age = record.service.life.saturating_sub(left);
            Advert { record, age, card }
        });
        let public = own.chain(learned).filter(|it| it.record.service.is_public);
        let row = |advert: Advert| {
            let bytes = advert.encode();
            let record = advert.record;
            (record.provider, record.service.name, record.counter, bytes)
        };
        public.map(row).collect()
    }
}

impl<P: Host> Layer<'_, P> {
    pub(crate) fn on_control(&mut self, control: Control, cx: &mut Cx<'_, P>) {
        let is_private = control.path.is_some_and(|it| cx.config().is_private(it));
        match Notice::decode(&control.body) {
            Ok(Some(Notice::Search(name))) => {
                self.publish_to(control.from, Some(&name), is_private, cx);
            }
            Ok(Some(Notice::Advert(advert))) if advert.record.provider == control.from => {
                if let Some(later) = self.state.directory.superseding(&advert.record) {
                    let notice = Notice::Superseded(later.clone().into());
                    self.send_notice(control.from, &notice, is_private, cx);
                }
                self.learn(control.from, *advert, cx);
            }
            Ok(Some(Notice::Superseded(record))) => self.supersede(&record, cx),
            Ok(Some(Notice::Advert(_))) => self.state.counters.reject(Rejection::Forged),
            Ok(None) => {}
            Err(why) => self.state.counters.reject(why),
        }
    }

    /// Takes a signed record that the gateway `via` has passed on.
    pub(crate) fn learn_service(&mut self, via: PublicKey, record: Bytes, cx: &mut Cx<'_, P>) {
        match Advert::decode(&record) {
            Ok(advert) if advert.record.service.is_public => self.learn(via, advert, cx),
            Ok(_) => self.state.counters.reject(Rejection::Private),
            Err(why) => self.state.counters.reject(why),
        }
    }

    fn learn(&mut self, via: PublicKey, advert: Advert, cx: &mut Cx<'_, P>) {
        let provider = advert.record.provider;
        let service = &advert.record.service;
        if provider == self.mail.identity.key() {
            return;
        }
        let name = service.name.clone();
        let is_public = service.is_public;
        let directory = &mut self.state.directory;
        let contacts = &self.mail.contacts;
        let is_known = |peer| contacts.has(peer);
        match directory.insert(advert, (!is_known(provider)).then_some(via), cx.now()) {
            Ok(true) => {}
            Ok(false) => return,
            Err(why) => {
                self.mail.note_overflow("service_record", cx);
                return self.state.counters.reject(why);
            }
        }
        if directory.trim(contacts.len(), is_known) {
            self.mail.note_overflow("service_record", cx);
        }
        if is_public {
            P::services_changed(self, cx);
        }
        self.providers_changed(&name, cx);
    }

    /// Lets the watches and calls of a name react to a change of its providers.
    pub(super) fn providers_changed(&mut self, name: &str, cx: &mut Cx<'_, P>) {
        self.report_changes(Some(name), cx);
        self.advance_calls(name, cx);
    }

    pub(super) fn watch(&mut self, tag: Tag, query: Query, cx: &mut Cx<'_, P>) {
        let search = query.search();
        let watch = Watch {
            query,
            reported: BTreeMap::new(),
            is_awaited: false,
        };
        self.state.discovery.watches.insert(tag, watch);
        self.search(&search, cx);
    }

    pub(super) fn await_change(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        if let Some(watch) = self.state.discovery.watches.get_mut(&tag) {
            watch.is_awaited = true;
            let name = watch.query.name.clone();
            self.report_changes(Some(&name), cx);
        }
    }

    /// Gives each awaited watch of a name, or of any name, its next change.
    fn report_changes(&mut self, name: Option<&str>, cx: &mut Cx<'_, P>) {
        let Discovery { watches, alarm, .. } = &mut self.state.discovery;
        for (tag, watch) in watches {
            let query = &watch.query;
            if !watch.is_awaited || name.is_some_and(|name| name != query.name) {
                continue;
            }
            let mut current = BTreeMap::new();
            for entry in self.state.directory.live(&query.name, cx.now()) {
                let record = &entry.record;
                if query.selects(record, self.mail) {
                    current.insert(record.provider, Provider::of(record));
                    set_alarm(alarm, entry.expires, Timer::Search, cx);
                }
            }
            if let Some(change) = watch.next_change(current) {
                watch.is_awaited = false;
                reply(*tag, Reply::Change(change), cx);
            }
        }
    }

    /// Starts a search, unless one for this name was sent a moment ago.
    pub(super) fn search(&mut self, search: &Search, cx: &mut Cx<'_, P>) {
        let running = self.state.discovery.searches.get(search);
        if running.is_none_or(|(_, interval)| *interval > URGENT_INTERVAL) {
            self.send_search(search, FIRST_INTERVAL, cx);
        }
    }

    /// Sends all running searches to one contact.
    pub(super) fn search_at(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        let searches: Vec<Search> = self.state.discovery.searches.keys().cloned().collect();
        for Search { name, is_private } in searches {
            self.send_notice(peer, &Notice::Search(name.clone()), is_private, cx);
            // A gateway may have forwarded the peer's record before the peer became a contact.
            self.providers_changed(&name, cx);
        }
    }

    pub(super) fn search_due(&mut self, cx: &mut Cx<'_, P>) {
        if !self.state.discovery.alarm.fire(cx.now()) {
            return;
        }
        for (search, (due, interval)) in self.state.discovery.searches.clone() {
            let discovery = &mut self.state.discovery;
            if due > cx.now() {
                set_alarm(&mut discovery.alarm, due, Timer::Search, cx);
            } else if self.state.calls.lacks_provider(&search) {
                self.send_search(&search, backoff::delay(interval, 1, URGENT_INTERVAL), cx);
            } else if discovery
                .watches
                .values()
                .any(|watch| watch.query.search() == search)
            {
                self.send_search(&search, backoff::delay(interval, 1, LONGEST_INTERVAL), cx);
            } else {
                discovery.searches.remove(&search);
            }
        }
        self.report_changes(None, cx);
    }

    fn send_search(&mut self, search: &Search, interval: Duration, cx: &mut Cx<'_, P>) {
        let due = cx.now() + interval;
        let discovery = &mut self.state.discovery;
        discovery.searches.insert(search.clone(), (due, interval));
        set_alarm(&mut discovery.alarm, due, Timer::Search, cx);
        let notice = Notice::Search(search.name.clone());
        for peer in self.reachable_contacts() {
            self.send_notice(peer, &notice, search.is_private, cx);
        }
        if interval <= URGENT_INTERVAL {
            self.probe_silent_contacts(search.is_private, cx);
        }
    }

    /// Asks unresponsive contacts to announce themselves, except those known only through a
    /// gateway. Service records are exchanged when they respond.
    pub(super) fn probe_silent_contacts(&mut self, is_private: bool, cx: &mut Cx<'_, P>) {
        let next = &mut self.state.discovery.next_broadcast;
        let contacts = &self.mail.contacts;
        let silent = contacts.select(|it| it.is_silent() && !it.is_introduced());
        if silent.is_empty() || cx.now() < *next {
            return;
        }
        *next = cx.now() + BROADCAST_INTERVAL;
        self.with_mail(cx, |mail, cx| {
            mail.announce_on(is_private, true, cx);
            for peer in silent {
                mail.announce_to_via(peer, is_private, true, cx);
            }
        });
    }

    pub(super) fn reachable_contacts(&self) -> Vec<PublicKey> {
        self.mail.contacts.select(|contact| !contact.is_silent())
    }

    pub(super) fn send_notice(
        &mut self,
        to: PublicKey,
        notice: &Notice,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let body = notice.encode();
        self.with_mail(cx, |mail, cx| {
            mail.send_control(to, Channel::Services, body, is_private, cx)
        });
    }
}
