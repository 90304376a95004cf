//! Passes on the records of a group's members, so that a publisher need not have met a subscriber.
//!
//! This is anti-entropy by pulling. Each notice has a *digest* of the durable subscriptions that
//! its sender knows. A member with another digest asks for the sender's records, page by page, and
//! its publications wait for them. A periodic pull from a random member spreads the sightings.
//! Members up to version 0.1.4 state no digest, and are not asked.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Time};

use crate::card::Card;
use crate::envelope::Channel;
use crate::keys::PublicKey;
use crate::mail::control::Control;
use crate::paths::Path;
use crate::subscriptions::drops::DropReason;
use crate::subscriptions::pulls::{NO_RECORDS, Pull, Source};
use crate::subscriptions::records::{self, Page, Record, prefix};
use crate::subscriptions::wire::{self, Interest, MAX_LIST, Notice, Version};
use crate::subscriptions::{Host, Layer, Timer};

/// The size at which a page is full. It is halved for each retry, since one lost frame loses a
/// page.
const PAGE_BYTES: usize = 4 << 10;
/// The number of requests for a page.
const TRIES: u32 = 4;
/// The longest time for which a publication waits for records.
const LONGEST_WAIT: Duration = Duration::from_secs(30);
/// The longest interval between periodic pulls.
const PERIOD: Duration = Duration::from_secs(600);

impl<P: Host> Layer<'_, P> {
    /// Returns the digest of the durable subscriptions that get copies. Their ids are random.
    pub(super) fn digest(&self) -> u64 {
        let others = self.state.exchanges.interests();
        let others = others.filter(|(peer, _)| self.mail.contacts.is_current(*peer));
        let all = others.map(|it| it.1).chain(self.state.own.interests());
        (all.filter(|it| it.is_durable)).fold(!NO_RECORDS, |digest, it| digest ^ it.id)
    }

    /// Returns the digest for a notice. A newcomer has none yet, or every member would ask it.
    pub(super) fn stated_digest(&self) -> u64 {
        match P::passes_on_records(self) && !self.is_newcomer() {
            true => self.digest(),
            false => NO_RECORDS,
        }
    }

    fn is_newcomer(&self) -> bool {
        !self.state.exchanges.are_restored && self.state.pulls.next_periodic.is_none()
    }

    /// Exchanges notices with a member if this peer's digest has changed since their last ones.
    pub(super) fn compare_digests(
        &mut self,
        peer: PublicKey,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let digests = self.state.exchanges.get(peer).and_then(|it| it.digests);
        if digests.is_some_and(|it| ![it.remote, it.own].contains(&self.digest())) {
            self.send_list(peer, true, is_private, cx);
        }
    }

    /// Asks a member for its records if its digest is new, or if `is_forced`.
    pub(super) fn pull_from(
        &mut self,
        peer: PublicKey,
        is_private: bool,
        is_forced: bool,
        cx: &mut Cx<'_, P>,
    ) {
        if let Some(digests) = self.state.exchanges.get(peer).and_then(|it| it.digests) {
            self.state.pulls.offer(Source {
                peer,
                digest: digests.remote,
                is_private,
                is_forced,
            });
            self.pull_next(cx);
        }
    }

    /// Lets publications wait for new notices if this machine was suspended, as after a start.
    pub(super) fn check_for_suspension(&mut self, cx: &mut Cx<'_, P>) {
        if !self.mail.is_in_group() {
            return;
        }
        let last = self.state.pulls.last_awake.replace(cx.now());
        if last.is_some_and(|it| it + cx.config().announce * 2 < cx.now()) {
            (self.state.exchanges.all.values_mut()).for_each(|it| it.is_current = false);
            self.maintain_exchanges(cx);
        }
    }

    /// Repeats a pull that has failed, and starts the periodic one if it is due.
    pub(in crate::subscriptions) fn maintain_records(&mut self, cx: &mut Cx<'_, P>) {
        self.check_for_suspension(cx);
        let is_present = |it: &Source| {
            (self.mail.contacts.get(it.peer)).is_some_and(|it| it.is_present(cx.now(), cx.config()))
        };
        if let Some(source) = self.state.pulls.failed.filter(is_present) {
            self.pull_from(source.peer, source.is_private, true, cx);
        }
        let pulls = &mut self.state.pulls;
        if pulls.next_periodic > Some(cx.now()) || !self.mail.is_in_group() {
            return;
        }
        pulls.pulled.clear();
        let mut members = self.mail.online_contacts(cx.now(), cx.config());
        members.retain(|it| (self.state.exchanges.get(*it)).is_some_and(|it| it.digests.is_some()));
        cx.rng().shuffle(&mut members);
        if let Some(peer) = members.pop() {
            self.pull_from(peer, false, true, cx);
        }
    }

    /// Returns whether a publication that was made at `called` has to wait for records.
    pub(in crate::subscriptions) fn awaits_records(&self, called: Time, now: Time) -> bool {
        let pulls = &self.state.pulls;
        pulls.current.is_some()
            && now < called + LONGEST_WAIT
            && (pulls.next_periodic.is_none() || pulls.pending_news(self.digest()).is_some())
    }

    /// Warns if the first publication has only the saved records to go by. What it misses cannot be
    /// counted, because there may be nothing.
    pub(in crate::subscriptions) fn warn_if_isolated(&mut self, topic: &str, cx: &mut Cx<'_, P>) {
        if !core::mem::replace(&mut self.state.has_checked_isolation, true)
            && self.mail.is_in_group()
            && (self.state.exchanges.all.values()).all(|it| it.acknowledged.is_none())
        {
            cx.emit(P::warning(format!(
                "publishing to {topic:?} before any member of the group has been reached, so members \
                 that have subscribed while this peer was away get no copy: `connect` to one first"
            )));
        }
    }

    /// Returns a member that may know subscribers whose records this peer still lacks.
    pub(in crate::subscriptions) fn better_informed_member(&self) -> Option<PublicKey> {
        let pulls = &self.state.pulls;
        let failed = pulls.failed.filter(|it| {
            self.mail.contacts.is_current(it.peer) && pulls.is_new(*it, self.digest())
        });
        let pending = pulls
            .current
            .and_then(|_| pulls.pending_news(self.digest()));
        failed.or(pending).map(|it| it.peer)
    }

    fn pull_next(&mut self, cx: &mut Cx<'_, P>) {
        let own = self.digest();
        while self.state.pulls.current.is_none()
            && let Some(source) = self.state.pulls.take_next(own)
        {
            let pull = Pull {
                source,
                id: cx.rng().bits(),
                first: 0,
                tries: 0,
                is_whole: true,
            };
            // A neighbour's queue may be full, but no request crosses the border of a federation.
            let is_direct = (self.mail.contacts.get(source.peer))
                .is_some_and(|it| it.is_heard_directly(cx.now(), cx.config().announce));
            if !self.request_page(pull, cx) && !is_direct {
                self.state.pulls.current = None;
            }
        }
    }

    /// Sends a request, and returns whether a path has taken it.
    fn request_page(&mut self, pull: Pull, cx: &mut Cx<'_, P>) -> bool {
        let peer = pull.source.peer;
        // That timeout has at least four round trips.
        let retry = cx.now() + self.mail.exchange_timeout(peer, cx.config()) / 3;
        let pulls = &mut self.state.pulls;
        (pulls.current, pulls.alarm) = (Some(pull), Default::default());
        pulls.alarm.set(retry, P::timer(Timer::Exchange(peer)), cx);
        let request = Page {
            id: pull.id,
            is_reply: false,
            // A friend can hold messages for any member that it knows.
            wants_all: self.mail.contacts.is_friend(peer),
            room: PAGE_BYTES >> pull.tries,
            range: pull.first..=u64::MAX,
            records: BTreeMap::new(),
        };
        let request = self.fill_page(request, cx, |layer, member, summary| {
            // Only a whole record can show that a former member has the invitation.
            (!layer.mail.contacts.get(member)?.is_former_member).then_some(summary)
        });
        self.send_page(peer, &request, pull.source.is_private, cx)
    }

    pub(super) fn on_pull_timer(&mut self, cx: &mut Cx<'_, P>) {
        if self.state.pulls.alarm.fire(cx.now())
            && let Some(mut pull) = self.state.pulls.current.take()
        {
            pull.tries += 1;
            if pull.tries < TRIES {
                self.request_page(pull, cx);
            } else if self.state.pulls.is_new(pull.source, self.digest()) {
                self.state.pulls.failed = Some(pull.source);
            }
            self.pull_next(cx);
        }
    }

    pub(crate) fn on_page(&mut self, control: &Control, cx: &mut Cx<'_, P>) {
        let page = Page::decode(&control.body).ok();
        let Some((page, path)) = page.zip(control.path).filter(|_| self.mail.is_in_group()) else {
            return;
        };
        if !page.is_reply {
            // A newcomer answers the retry, when it has the records that it is pulling itself.
            if !self.is_newcomer() || self.state.pulls.pending_news(self.digest()).is_none() {
                let is_private = cx.config().is_private(path);
                let reply = self.reply_to(control.from, is_private, &page, cx);
                self.send_page(control.from, &reply, is_private, cx);
            }
            return;
        }
        let is_asked = |it: &Pull| (it.source.peer, it.id) == (control.from, page.id);
        let Some(mut pull) = self.state.pulls.current.filter(is_asked) else {
            return;
        };
        for record in page.records.into_values() {
            pull.is_whole &= self.learn_record(record, path, cx);
        }
        match page
            .range
            .end()
            .checked_add(1)
            .filter(|it| *it > pull.first)
        {
            Some(first) => {
                (pull.id, pull.first, pull.tries) = (cx.rng().bits(), first, 0);
                self.request_page(pull, cx);
            }
            None => self.finish_pull(pull, cx),
        }
        self.resume_waiting(cx);
    }

    fn finish_pull(&mut self, pull: Pull, cx: &mut Cx<'_, P>) {
        let pulls = &mut self.state.pulls;
        pulls.current = None;
        if pull.is_whole {
            pulls.pulled.insert(pull.source.digest);
            // By the next periodic pull, the others know what a member that has gone could tell.
            let is_periodic = pulls.next_periodic.is_some_and(|it| it <= cx.now());
            (pulls.failed).take_if(|it| is_periodic || it.peer == pull.source.peer);
        } else {
            pulls.failed = Some(pull.source);
        }
        if pulls.next_periodic <= Some(cx.now()) {
            pulls.next_periodic = Some(cx.now() + PERIOD.min(cx.config().life / 8));
        }
        if core::mem::take(&mut pulls.has_news) && !pull.source.is_private {
            let (now, announce) = (cx.now(), cx.config().announce);
            for peer in (self.mail.contacts).select(|it| it.is_heard_directly(now, announce)) {
                self.compare_digests(peer, false, cx);
            }
        }
        self.pull_next(cx);
    }

    /// Returns the records that tell `asker` something new.
    fn reply_to(
        &mut self,
        asker: PublicKey,
        is_private: bool,
        request: &Page,
        cx: &mut Cx<'_, P>,
    ) -> Page {
        let reply = Page {
            is_reply: true,
            range: request.range.clone(),
            records: BTreeMap::new(),
            ..*request
        };
        if !P::passes_on_records(self) {
            return reply;
        }
        let config = cx.config();
        self.fill_page(reply, cx, |layer, member, mut record| {
            let contact = layer.mail.contacts.get(member)?;
            let is_wanted = match request.records.get(&prefix(member)) {
                Some(known) => {
                    let merged = known.sighting.merge(record.sighting, config);
                    record.notice.version > known.notice.version
                        || merged.differs(known.sighting, config)
                }
                None => !contact.is_expired && (contact.is_subscriber || request.wants_all),
            };
            if !is_wanted || member == asker || contact.is_former_member {
                return None;
            }
            record.card = contact.card_to_forward(is_private).bytes().clone();
            if let Some(exchange) = layer.state.exchanges.get(member) {
                record.notice = records::durable_part(exchange.version, exchange.list.iter());
                record.notice.signature = exchange.signature;
            }
            Some(record)
        })
    }

    /// Fills a page with what `select` makes of each member's record, without its card and list.
    fn fill_page(
        &mut self,
        mut page: Page,
        cx: &mut Cx<'_, P>,
        select: impl Fn(&Self, PublicKey, Record) -> Option<Record>,
    ) -> Page {
        let date = self.with_mail(cx, |mail, cx| mail.date(cx));
        let range = page.range.clone();
        let members = self.mail.contacts.iter();
        let mut bytes = 0;
        for (member, contact) in members.filter(|it| range.contains(&prefix(it.0))) {
            let mut summary = Record {
                sighting: contact.last_seen.sighting(date),
                is_present: contact.is_present(cx.now(), cx.config()),
                ..Record::default()
            };
            let exchange = self.state.exchanges.get(member);
            summary.notice.version = exchange.map(|it| it.version).unwrap_or_default();
            if let Some(record) = select(self, member, summary) {
                bytes += record.encode(prefix(member)).len();
                page.records.insert(prefix(member), record);
            }
            if bytes >= page.room.min(PAGE_BYTES) {
                page.range = *range.start()..=prefix(member);
                break;
            }
        }
        page
    }

    fn send_page(
        &mut self,
        to: PublicKey,
        page: &Page,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        let body = page.encode().into();
        self.with_mail(cx, |mail, cx| {
            mail.send_control(to, Channel::Members, body, is_private, cx)
        })
    }

    /// Applies a record. Returns false if it is a subscriber's, and has found no room.
    fn learn_record(&mut self, record: Record, path: Path, cx: &mut Cx<'_, P>) -> bool {
        let (Ok(card), Some(group)) = (Card::read(&record.card), self.mail.identity.group()) else {
            return true;
        };
        let peer = card.key;
        let signed = records::verify(&record.notice, peer, group);
        let edition = signed.as_ref().map(|it| it.version.0);
        let was_current = self.mail.contacts.is_current(peer);
        let has_room = self.with_mail(cx, |mail, cx| {
            mail.learn_sighting((card, record.sighting), edition, path, cx)
        });
        if !self.mail.contacts.has(peer) {
            return has_room || record.notice.list.is_some_and(|it| it.is_empty());
        }
        if let Some(notice) = signed {
            self.learn_durable_part(peer, notice, cx);
        } else if record.notice.signature.is_none() {
            self.learn_unsigned(peer, record.notice, cx);
        }
        if was_current != self.mail.contacts.is_current(peer) {
            self.state.exchanges.revision += 1;
            self.state.pulls.has_news = true;
            if !record.is_present {
                self.skip_query(peer, cx.now());
            }
        }
        match cx.config().is_private(path) && cx.config().has_plain() {
            // The query would be a plain frame that mirrors a private one.
            true => self.maintain_session(peer, cx),
            false => self.maintain_exchange(peer, cx),
        }
        true
    }

    /// Adds the durable subscriptions of a member of version 0.1.4. Without its signature, a list
    /// can neither end a subscription nor outrank the owner's.
    fn learn_unsigned(&mut self, peer: PublicKey, notice: Notice, cx: &mut Cx<'_, P>) {
        let exchange = self.state.exchanges.entry(peer);
        if exchange.signature.is_some() || notice.version <= exchange.version {
            return;
        }
        let is_new = |it: &Interest| it.is_durable && exchange.interest(it.id).is_none();
        let mut list = exchange.list.clone();
        list.extend(notice.list.into_iter().flatten().filter(is_new));
        let version = exchange.version.max((0, 1));
        if (&list, version) != (&exchange.list, exchange.version) {
            self.replace_list(peer, list, version, cx);
        }
    }

    /// Replaces a member's durable subscriptions by later ones. Only their owner says which are
    /// open.
    fn learn_durable_part(&mut self, peer: PublicKey, notice: Notice, cx: &mut Cx<'_, P>) {
        let exchange = self.state.exchanges.entry(peer);
        let Some(mut list) = notice.list.filter(|_| notice.version > exchange.version) else {
            return;
        };
        for interest in &mut list {
            interest.is_open = exchange.interest(interest.id).is_some_and(|it| it.is_open);
        }
        list.extend(exchange.non_durable().cloned());
        exchange.signature = notice.signature;
        self.replace_list(peer, list, notice.version, cx);
    }

    /// Saves a list that stands until its owner is next heard.
    fn replace_list(
        &mut self,
        peer: PublicKey,
        mut list: Vec<Interest>,
        version: Version,
        cx: &mut Cx<'_, P>,
    ) {
        // It combines two lists, and a longer one could not be read back.
        while wire::size(&list) > MAX_LIST {
            list.pop();
        }
        list.sort_by_key(|it| it.id);
        let exchange = self.state.exchanges.entry(peer);
        self.state.pulls.has_news |= list != exchange.list;
        (exchange.list, exchange.version) = (list, version);
        (exchange.is_partial, exchange.is_current) = (true, false);
        exchange.save(peer, cx);
        self.state.exchanges.revision += 1;
        self.cancel_copies(peer, |_| true, DropReason::Ended, cx);
    }
}
