//! Keeps the lists of interests current between contacts.
//!
//! Each [`Notice`] states the version of its sender's list and acknowledges that of its receiver's.
//! A peer *queries* a contact, with backoff, until both are current. Lists are whole and versioned,
//! so lost, reordered and replayed notices do no harm. Outside a group, two peers that have never
//! published or subscribed exchange nothing.
//!
//! There is no heartbeat. A query also probes a subscriber that is offline or acknowledges no
//! copies. If that stays unanswered, the subscriptions that are not durable are suspended until the
//! contact answers again. What they miss is counted for a day, and then they are forgotten.
//!
//! A private publication must cause no frame on a plain transport. It therefore makes the exchange
//! private, until this peer publishes plainly or has a new list. While a query or a plain copy
//! keeps the exchange plain, unacknowledged private copies trigger no probe.

mod expiry;
mod gossip;
mod rows;

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::internal::{Alarm, backoff};
use peerglass_core::{Cx, Saved, Time};

use super::drops::DropReason;
use super::pulls::Digests;
use super::wire::{Interest, Notice, Session, Version};
use super::{Host, Layer, Timer, records};
use crate::config::Strangers;
use crate::envelope::Channel;
use crate::interface::State;
use crate::keys::PublicKey;
use crate::mail::control::Control;
use crate::paths::Path;

/// The lists of contacts.
const ROW: &str = "interests";
/// The time for which copies may stay unacknowledged before their subscriber is probed.
const PROBE_DELAY: Duration = Duration::from_secs(10);
/// The grace period after a query's timeout, after which subscriptions are suspended.
const LEASE: Duration = Duration::from_secs(120);
/// The time for which suspended subscriptions are remembered.
const RETENTION: Duration = Duration::from_secs(24 * 3_600);
/// The longest interval between the notices of a query, in timeouts.
const LONGEST_BACKOFF: u32 = 15;

/// The exchanges with all contacts.
#[derive(Clone, Debug, Default)]
pub(super) struct Exchanges {
    all: BTreeMap<PublicKey, Exchange>,
    next_row: u64,
    /// Whether any were saved before this start.
    are_restored: bool,
    /// Grows whenever [`Self::interests`] or [`Self::unknown`] changes.
    pub(super) revision: u64,
    // The next three fields save each publication a scan of all contacts.
    /// The revision of the contact table at which every contact was last known to have an exchange.
    covered_revision: Option<(u64, usize)>,
    /// Whether no exchange is private.
    are_plain: bool,
    /// No query is awaited beyond this time.
    last_deadline: Time,
}

/// The exchange with one contact.
#[derive(Clone, Debug, Default)]
pub(super) struct Exchange {
    row: u64,
    /// The contact's list, ordered by id.
    list: Vec<Interest>,
    version: Version,
    /// A member's signature of the list's durable part.
    signature: Option<[u8; 64]>,
    digests: Option<Digests>,
    /// This peer's session with a member, and the beginning of the member's with this peer.
    session: Option<Session>,
    remote_session: Option<Time>,
    /// Whether the member had expired when `session` was last maintained.
    is_expired: bool,
    /// Whether the contact has stopped answering, so that only its durable subscriptions count.
    is_suspended: bool,
    /// The date at which the suspended subscriptions are forgotten.
    forgets_at: Option<Time>,
    /// Whether the list lacks subscriptions that were forgotten or not passed on, or fields that an
    /// earlier version did not save.
    is_partial: bool,
    /// Whether queries take only private paths.
    is_private: bool,
    /// Whether the contact's last notice has confirmed `version`. A restart or an outage resets
    /// this flag.
    is_current: bool,
    /// The version of this peer's list that the contact has. `None`: it has not reported one.
    acknowledged: Option<Version>,
    /// The time when the contact last sent a notice or acknowledged a message.
    last_heard: Time,
    query: Option<Query>,
    /// Whether a query that timed out was restarted since the contact's last notice.
    has_restarted: bool,
    alarm: Alarm,
}

#[derive(Clone, Copy, Debug, Default)]
struct Query {
    since: Time,
    /// The time at which calls stop waiting for it.
    deadline: Time,
    /// Publications do not wait for a visitor's list, so that untrusted peers cannot slow them
    /// down.
    is_to_visitor: bool,
    /// The version that was last sent, how often, and when that is repeated.
    sent: Version,
    tries: u32,
    next: Time,
}

impl Exchanges {
    pub(super) fn restore(saved: &Saved) -> Self {
        let mut exchanges = Self::default();
        for (row, bytes) in saved.row(ROW) {
            (exchanges.next_row, exchanges.are_restored) = (row + 1, true);
            exchanges.all.extend(Exchange::restore(row, bytes));
        }
        exchanges
    }

    pub(super) fn get(&self, peer: PublicKey) -> Option<&Exchange> {
        self.all.get(&peer)
    }

    /// Returns the subscriptions of contacts, except suspended ones.
    pub(super) fn interests(&self) -> impl Iterator<Item = (PublicKey, &Interest)> {
        self.all.iter().flat_map(|(peer, exchange)| {
            let live = exchange
                .list
                .iter()
                .filter(|interest| interest.is_durable || !exchange.is_suspended);
            live.map(|it| (*peer, it))
        })
    }

    /// Returns the suspended subscriptions that are not forgotten yet.
    pub(super) fn suspended(&self) -> impl Iterator<Item = (PublicKey, &Interest)> {
        let exchanges = self
            .all
            .iter()
            .filter(|(_, exchange)| exchange.is_suspended);
        exchanges.flat_map(|(peer, exchange)| exchange.non_durable().map(|it| (*peer, it)))
    }

    /// Returns the contacts that have never stated their subscriptions.
    pub(super) fn unknown(&self) -> impl Iterator<Item = PublicKey> {
        let unknown = self
            .all
            .iter()
            .filter(|it| it.1.version == Version::default());
        unknown.map(|it| *it.0)
    }

    pub(super) fn heard(&mut self, peer: PublicKey, now: Time) {
        self.all
            .entry(peer)
            .and_modify(|exchange| exchange.last_heard = now);
    }

    /// Returns whether a contact may yet acknowledge a subscription that was made at `called`.
    pub(super) fn delay_subscribing(&self, called: Time, now: Time) -> bool {
        self.all
            .values()
            .any(|exchange| exchange.awaited(called, now).is_some())
    }

    /// Returns whether a contact may yet send its list for a publication made at `called`.
    pub(super) fn delay_publishing(&self, called: Time, now: Time) -> bool {
        if self.last_deadline <= now {
            return false;
        }
        let unknown = self.all.values().filter(|it| !it.is_current);
        let mut queries = unknown.filter_map(|it| it.awaited(called, now));
        queries.any(|it| !it.is_to_visitor)
    }

    /// Schedules a probe of a contact, which is skipped if it acknowledges its copies soon.
    pub(super) fn watch<P: Host>(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        if let Some(exchange) = self.all.get_mut(&peer) {
            exchange.set_alarm(peer, cx.now() + PROBE_DELAY, cx);
        }
    }

    fn entry(&mut self, peer: PublicKey) -> &mut Exchange {
        self.all.entry(peer).or_insert_with(|| {
            self.next_row += 1;
            self.revision += 1;
            Exchange {
                row: self.next_row - 1,
                ..Exchange::default()
            }
        })
    }
}

impl<P: Host> Layer<'_, P> {
    /// Queries the contacts that lack this peer's list, or that may be dead.
    pub(super) fn maintain_exchanges(&mut self, cx: &mut Cx<'_, P>) {
        for peer in Vec::from_iter(self.state.exchanges.all.keys().copied()) {
            self.maintain_exchange(peer, cx);
        }
        if self.state.is_in_use(self.mail) {
            self.start_exchanges(false, cx);
        }
    }

    /// Asks for the lists that a publication needs, on the transports that it may take.
    pub(super) fn request_lists(&mut self, is_private: bool, cx: &mut Cx<'_, P>) {
        self.state.has_published |= !is_private;
        if !is_private {
            self.check_for_suspension(cx);
        }
        if !is_private && !core::mem::replace(&mut self.state.exchanges.are_plain, true) {
            let exchanges = self.state.exchanges.all.iter();
            for peer in Vec::from_iter(exchanges.filter(|it| it.1.is_private).map(|it| *it.0)) {
                self.set_privacy(peer, false, cx);
                self.maintain_exchange(peer, cx);
            }
        }
        let contacts = Some(self.mail.contacts.revision());
        if core::mem::replace(&mut self.state.exchanges.covered_revision, contacts) != contacts {
            self.start_exchanges(is_private, cx);
        }
    }

    /// Starts an exchange with each contact that has had none.
    fn start_exchanges(&mut self, is_private: bool, cx: &mut Cx<'_, P>) {
        for peer in self.mail.contacts.select(|_| true) {
            if self.state.exchanges.get(peer).is_none() && self.may_exchange(peer, cx) {
                self.set_privacy(peer, is_private, cx);
                self.maintain_exchange(peer, cx);
            }
        }
    }

    /// Makes an exchange plain, or private unless plain work depends on it.
    pub(super) fn set_privacy(&mut self, peer: PublicKey, is_private: bool, cx: &mut Cx<'_, P>) {
        self.state.exchanges.are_plain &= !is_private;
        let exchange = self.state.exchanges.entry(peer);
        let has_plain_work = || exchange.query.is_some() || self.mail.has_plain_copies(peer);
        if exchange.is_private != is_private && !(is_private && has_plain_work()) {
            (exchange.is_private, exchange.query) = (is_private, None);
            exchange.save(peer, cx);
        }
    }

    pub(crate) fn on_reachable(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        let layer = &mut *self.state;
        layer.outgoing.clear_stall(peer);
        // A visitor may have become a contact.
        (layer.exchanges.covered_revision, layer.index.revision) = (None, None);
        if layer.is_in_use(self.mail) || layer.exchanges.get(peer).is_some() {
            let exchange = layer.exchanges.entry(peer);
            exchange.restart_query(cx.now());
            if let Some(query) = &mut exchange.query {
                (query.tries, query.next) = (0, cx.now());
            }
            self.maintain_exchange(peer, cx);
            self.poll_workers_now(peer, cx);
        }
        if self.mail.contacts.is_friend(peer) {
            self.pull_from(peer, false, true, cx);
        }
    }

    /// Handles an announcement. The delivery layer reports a contact's return only if it had marked
    /// the contact as silent.
    pub(crate) fn on_announcement(&mut self, peer: PublicKey, path: Path, cx: &mut Cx<'_, P>) {
        self.recheck_workers_of(peer);
        let exchange = self.state.exchanges.all.get_mut(&peer);
        if exchange.is_some_and(|it| it.restart_query(cx.now())) {
            self.maintain_exchange(peer, cx);
        }
        self.compare_digests(peer, cx.config().is_private(path), cx);
    }

    pub(super) fn on_exchange_timer(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        let exchange = self.state.exchanges.get(peer);
        if exchange.is_some_and(|it| it.alarm.is_due(cx.now())) {
            self.maintain_exchange(peer, cx);
        }
        self.on_pull_timer(cx);
        self.resume_waiting(cx);
    }

    pub(crate) fn on_notice(&mut self, control: Control, cx: &mut Cx<'_, P>) {
        let peer = control.from;
        let own = self.list_version();
        let notice = Notice::decode(&control.body).ok();
        let Some(notice) = notice.filter(|_| self.may_exchange(peer, cx)) else {
            return;
        };
        let exchange = self.state.exchanges.entry(peer);
        if notice.version < exchange.version {
            return;
        }
        let requests_reply = notice.requests_reply;
        let has_list = notice.list.is_some();
        let (digest, session) = (notice.digest, notice.session);
        let has_changed = exchange.learn(peer, notice, cx) || has_list;
        let is_settled = exchange.is_settled(own);
        if is_settled {
            exchange.query = None;
        }
        self.state.exchanges.revision += u64::from(has_changed);
        self.maintain_session(peer, cx);
        if let Some(session) = session {
            self.learn_session(peer, session, cx);
        }
        self.recheck_workers_of(peer);
        let is_private = control.path.is_some_and(|it| cx.config().is_private(it));
        if is_private {
            self.set_privacy(peer, true, cx);
        }
        let exchange = self.state.exchanges.entry(peer);
        if !exchange.is_current && exchange.query.is_none() && exchange.is_private == is_private {
            // The contact has begun the exchange. Publications have to wait for its list too.
            self.query(peer, true, self.is_visitor(peer), cx);
        } else if requests_reply || !is_settled {
            self.send_list(peer, !is_settled, is_private, cx);
        }
        if has_list {
            self.cancel_copies(peer, |_| true, DropReason::Ended, cx);
            self.poll_workers_now(peer, cx);
        }
        // The digest covers the sender's own list, so it can be compared only once that is known.
        if self.state.exchanges.entry(peer).is_current && self.mail.is_in_group() {
            let own = self.digest();
            let digests = digest.map(|remote| Digests { remote, own });
            let exchange = self.state.exchanges.entry(peer);
            let is_first = core::mem::replace(&mut exchange.digests, digests).is_none();
            let is_forced = is_first && self.mail.contacts.is_friend(peer);
            self.pull_from(peer, is_private, is_forced, cx);
        }
        self.state.exchanges.watch(peer, cx);
        self.state.outgoing.clear_stall(peer);
        self.resume_waiting(cx);
    }

    /// Returns whether lists may be exchanged with a peer. A provider that only a gateway has
    /// reported was never admitted by the application.
    pub(super) fn may_exchange(&self, peer: PublicKey, cx: &Cx<'_, P>) -> bool {
        let contact = self.mail.contacts.get(peer);
        contact.is_some_and(|it| !it.is_introduced() || cx.config().strangers == Strangers::Welcome)
    }

    pub(super) fn list_version(&self) -> Version {
        let edition = self.mail.identity.card(false).number;
        (edition, self.state.own.changes)
    }

    /// Removes the exchange with a former contact, or queries the contact if there is a reason.
    fn maintain_exchange(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        let now = cx.now();
        let own = self.list_version();
        let Some(contact) = self
            .mail
            .contacts
            .get(peer)
            .filter(|_| self.may_exchange(peer, cx))
        else {
            if let Some(exchange) = self.state.exchanges.all.remove(&peer) {
                cx.unsave((ROW, exchange.row));
                self.state.exchanges.revision += 1;
                self.state.exchanges.covered_revision = None;
            }
            return;
        };
        let is_online = contact.is_present(now, cx.config());
        let is_visitor = contact.is_untrusted();
        self.forget_suspended(peer, cx);
        self.maintain_session(peer, cx);
        if self.mail.contacts.is_expired(peer) {
            let exchange = self.state.exchanges.entry(peer);
            exchange.alarm.fire(now);
            (exchange.query, exchange.is_current) = (None, false);
            return;
        }
        let lacks_list = self.state.exchanges.entry(peer).acknowledged != Some(own);
        if lacks_list && self.state.own.has_subscribed {
            self.set_privacy(peer, false, cx);
        }
        let exchange = self.state.exchanges.entry(peer);
        exchange.alarm.fire(now);
        let has_copies = match exchange.is_private {
            true => self.mail.waiting_copies(peer).next().is_some(),
            false => self.mail.has_plain_copies(peer),
        };
        let is_missing = !is_online && exchange.non_durable().next().is_some();
        let is_suspect = (has_copies || is_missing) && exchange.last_heard + PROBE_DELAY <= now;
        if exchange.query.is_some()
            || is_suspect
            || exchange.is_suspended
            || !exchange.is_settled(own)
        {
            self.query(peer, is_online || has_copies, is_visitor, cx);
        } else if has_copies {
            exchange.set_alarm(peer, exchange.last_heard + PROBE_DELAY, cx);
        }
    }

    /// Lets no call wait for the list of a member that is known to be away.
    fn skip_query(&mut self, peer: PublicKey, now: Time) {
        (self.state.exchanges.entry(peer).query).get_or_insert(Query {
            deadline: now,
            ..Query::default()
        });
    }

    /// Starts or continues a query. After its timeout, the query is repeated only if `is_expected`:
    /// the contact is online, or has undelivered copies.
    fn query(&mut self, peer: PublicKey, is_expected: bool, is_visitor: bool, cx: &mut Cx<'_, P>) {
        let now = cx.now();
        let own = self.list_version();
        let timeout = self.mail.exchange_timeout(peer, cx.config());
        let exchange = self.state.exchanges.entry(peer);
        let has_left = is_visitor && !is_expected;
        let is_private = exchange.is_private;
        let query = exchange.query.get_or_insert(Query {
            since: now,
            deadline: if has_left { now } else { now + timeout },
            is_to_visitor: is_visitor,
            sent: own,
            tries: 0,
            next: now,
        });
        if query.sent != own {
            (query.sent, query.tries, query.next) = (own, 0, now);
        }
        let is_awaited = now < query.deadline;
        let is_due = (is_awaited || is_expected) && query.next <= now;
        if is_due {
            query.next = now + backoff::delay(timeout / 8, query.tries, timeout * LONGEST_BACKOFF);
            query.tries = query.tries.saturating_add(1);
        }
        let lease_end = query.deadline.max(exchange.last_heard) + LEASE;
        let deadline = query.deadline;
        let times = [query.next, query.deadline, lease_end].into_iter();
        if let Some(next) = times.filter(|it| *it > now).min() {
            exchange.set_alarm(peer, next, cx);
        }
        self.state.exchanges.last_deadline = self.state.exchanges.last_deadline.max(deadline);
        if is_due {
            self.send_list(peer, true, is_private, cx);
        }
        if is_due && is_awaited {
            self.with_mail(cx, |mail, cx| mail.search_if_silent(peer, is_private, cx));
        }
        if lease_end <= now {
            self.suspend(peer, cx);
        }
    }

    fn send_list(
        &mut self,
        peer: PublicKey,
        requests_reply: bool,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let version = self.list_version();
        let layer = &mut *self.state;
        let exchange = layer.exchanges.entry(peer);
        let lacks_list = exchange.acknowledged.is_some_and(|it| it != version);
        let mut notice = Notice {
            version,
            list: lacks_list.then(|| layer.own.interests().cloned().collect()),
            // The contact sends its list again to a peer that states none.
            known: match exchange.is_partial {
                true => Version::default(),
                false => exchange.version,
            },
            requests_reply,
            session: exchange.session,
            ..Notice::default()
        };
        if let Some(group) = self.mail.identity.group() {
            let secret = self.mail.identity.secret();
            notice.signature = lacks_list.then(|| records::sign(&notice, secret, group));
            notice.digest = Some(self.stated_digest());
        }
        let body = notice.encode().into();
        self.with_mail(cx, |mail, cx| {
            mail.send_control(peer, Channel::Subscriptions, body, is_private, cx)
        });
    }

    /// Suspends the subscriptions of a contact that are not durable, and cancels their copies.
    pub(super) fn suspend(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        let exchange = self.state.exchanges.entry(peer);
        if !exchange.is_suspended && exchange.non_durable().next().is_some() {
            (exchange.is_suspended, exchange.is_current) = (true, false);
            exchange.save(peer, cx);
            self.state.exchanges.revision += 1;
        }
        self.cancel_copies(peer, |it| it.is_durable, DropReason::Lapsed, cx);
    }

    /// Forgets the subscriptions suspended long ago. A contact that returns states them again.
    fn forget_suspended(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        let exchange = self.state.exchanges.entry(peer);
        if !exchange.is_suspended || exchange.non_durable().next().is_none() {
            return;
        }
        let date = self.with_mail(cx, |mail, cx| mail.date(cx));
        let exchange = self.state.exchanges.entry(peer);
        if exchange.forgets_at.is_none() {
            exchange.forgets_at = Some(date + RETENTION);
            exchange.save(peer, cx);
        } else if exchange.forgets_at <= Some(date) {
            exchange.list.retain(|it| it.is_durable);
            exchange.is_partial = true;
            exchange.save(peer, cx);
            self.state.exchanges.revision += 1;
        }
    }

    /// Cancels the copies for a contact, except those for the listed subscriptions that it `keeps`.
    fn cancel_copies(
        &mut self,
        peer: PublicKey,
        keeps: fn(&Interest) -> bool,
        cause: DropReason,
        cx: &mut Cx<'_, P>,
    ) {
        let exchange = self.state.exchanges.entry(peer);
        let is_kept = |id| exchange.list.iter().any(|it| it.id == id && keeps(it));
        let copies = self.mail.waiting_copies(peer).filter(|it| !is_kept(it.1));
        for (number, _) in Vec::from_iter(copies) {
            let topic = self.mail.outbox().get(number).map_or("", |it| &it.topic);
            self.state.note_dropped(cause, topic, 1, cx);
            self.with_mail(cx, |mail, cx| {
                mail.set_message_state(number, State::Cancelled, cx)
            });
        }
    }
}

impl Exchange {
    /// Returns one of the contact's subscriptions, unless it is suspended.
    pub(super) fn interest(&self, id: u64) -> Option<&Interest> {
        let at = self.list.binary_search_by_key(&id, |it| it.id).ok()?;
        Some(&self.list[at]).filter(|it| it.is_durable || !self.is_suspended)
    }

    fn non_durable(&self) -> impl Iterator<Item = &Interest> {
        self.list.iter().filter(|it| !it.is_durable)
    }

    pub(super) fn has_worker(&self) -> bool {
        self.list.iter().any(|it| it.prefetch > 0 && it.is_open)
    }

    /// Returns the version of the contact's list.
    pub(super) const fn version(&self) -> Version {
        self.version
    }

    /// Returns whether a query has timed out, with no other recent sign of life.
    pub(super) fn is_unresponsive(&self, now: Time) -> bool {
        self.query
            .is_some_and(|query| query.deadline.max(self.last_heard + PROBE_DELAY) <= now)
    }

    /// Drops a query that has timed out, so that calls wait for a new query. This happens only once
    /// until the contact answers. Otherwise a contact that announces itself but never answers would
    /// keep delaying calls, and never be suspended.
    fn restart_query(&mut self, now: Time) -> bool {
        let is_stale = |it: &mut Query| it.deadline <= now && !self.has_restarted;
        let restarts = self.query.take_if(is_stale).is_some();
        if restarts {
            (self.has_restarted, self.is_current) = (true, false);
        }
        restarts
    }

    fn is_settled(&self, own: Version) -> bool {
        self.is_current && self.acknowledged == Some(own)
    }

    /// Returns the query that a call made at `called` still waits for. Later queries do not count,
    /// so that a stream of new contacts cannot hold up a call.
    fn awaited(&self, called: Time, now: Time) -> Option<Query> {
        self.query
            .filter(|query| query.since <= called && now < query.deadline)
    }

    /// Applies a contact's notice. Returns whether its list has changed, or is no longer suspended.
    fn learn<P: Host>(&mut self, peer: PublicKey, notice: Notice, cx: &mut Cx<'_, P>) -> bool {
        let before = (self.version, self.is_suspended, self.is_partial);
        if let Some(list) = notice.list {
            (self.list, self.version, self.is_partial) = (list, notice.version, false);
            self.list.sort_by_key(|it| it.id);
            self.signature = notice.signature;
        } else if notice.digest.is_some() && notice.version == self.version {
            // Version 0.1.4 saved the list without its signature.
            self.is_partial |= self.signature.is_none();
        }
        self.is_current = self.version == notice.version && !self.is_partial;
        self.has_restarted = false;
        self.is_suspended &= !self.is_current;
        self.forgets_at = self.forgets_at.filter(|_| self.is_suspended);
        (self.acknowledged, self.last_heard) = (Some(notice.known), cx.now());
        let has_changed = before != (self.version, self.is_suspended, self.is_partial);
        if has_changed {
            self.save(peer, cx);
        }
        has_changed
    }

    fn set_alarm<P: Host>(&mut self, peer: PublicKey, at: Time, cx: &mut Cx<'_, P>) {
        self.alarm.set(at, P::timer(Timer::Exchange(peer)), cx);
    }
}
