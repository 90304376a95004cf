//! [`Mail`]: the delivery layer, composed of parts that each keep their own state.
//!
//! The `pub(crate)` items here and in the submodules are the interface for the upper layers, and
//! [`Upcalls`] is the only way to notify those. Everything else is private to delivery.
//!
//! The limits in `Config` are `each` (queued messages per contact), `all` (queued messages in
//! total), `room` (bytes of the outbox, and of the inbox), `held` (bytes stored for other peers)
//! and `longest` (bytes of one message).
//!
//! A message's `Kind` is `Own` if it is for the receiver's application, `Hold` if it asks a friend
//! to store and forward an envelope (a *hold request*), and `Forward` when the friend passes that
//! envelope on. A *call* is a request or a response.

pub(crate) mod admission;
pub(crate) mod charging;
mod contacts;
pub(crate) mod control;
pub(crate) mod copies;
mod couriers;
mod finished;
mod forwarding;
mod holding;
mod identity;
mod inbox;
mod membership;
mod order;
pub(crate) mod pacer;
pub(crate) mod presence;
mod privacy;
pub(crate) mod receiving;
mod requests;
mod room;
pub(crate) mod routed;
mod seen;
mod sending;
pub(crate) mod upcalls;
mod visitors;

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Peer, Protocol, Save, Saved, Time};

use self::admission::Admission;
use self::contacts::{Contacts, Liveness};
use self::finished::Finished;
use self::identity::Identity;
use self::inbox::Inbox;
use self::membership::Membership;
use self::pacer::Pacer;
use self::presence::Presence;
use self::requests::Requests;
use self::routed::RouteTable;
use self::upcalls::Upcalls;
use crate::calendar::Calendar;
use crate::config::Config;
use crate::envelope::{Failure, Id, Item, Kind, Sequence};
use crate::frame::Message;
use crate::group::Group;
use crate::headers::Headers;
use crate::interface::{self, Command, Event, State, Timer, Unsent};
use crate::keys::{KeyRing, PublicKey};
use crate::ledger::Ledger;
use crate::outbox::{Attributes, Bodies, Draft, Outbox};
use crate::paging::StartupState;
use crate::paths::{Constraints, Path};
use crate::reassembly::Reassembly;
use crate::sample::Sample;

/// The version of the saved state. A state without one has not recorded the ids of requests.
const VERSION: (&str, [u8; 1]) = ("version", [1]);
/// The maximum interval between checks for key rotation.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(3600);
/// After a restart, the searches for contacts are spread over this interval.
const RESTART_JITTER: Duration = Duration::from_secs(5);

/// One user's messaging endpoint. See the [crate documentation](crate).
#[derive(Clone, Debug)]
pub struct Mail {
    pub(crate) identity: Identity,
    pub(crate) contacts: Contacts,
    pub(crate) presence: Presence,
    pub(crate) pacer: Pacer,
    pub(crate) routed: RouteTable,
    pub(crate) ledger: Ledger,
    pub(crate) finished: Finished,
    pub(crate) upcalls: Upcalls,
    pub(crate) admission: Admission,
    membership: Membership,
    calendar: Calendar,
    outbox: Outbox,
    hold_progress: holding::Progress,
    inbox: Inbox,
    /// The senders that wait for room in the inbox.
    wants: Vec<room::Want>,
    reassembly: Reassembly,
    /// The receiver and the path of each batch that waits for a `GOT`, by its envelope number.
    batches: BTreeMap<u64, (PublicKey, Path)>,
    requests: Requests,
    /// The number of items that exceeded a limit, by kind.
    overflows: BTreeMap<&'static str, u64>,
    /// The timer for message expiry and key rotation.
    maintenance: Alarm,
    /// The ids of the copies for this peer's own subscriptions.
    local_ids: Sequence,
}

impl Mail {
    /// The labels of the rows of messages.
    pub(crate) const MESSAGE_ROWS: [&str; 3] = [Outbox::ROW, Bodies::ROW, Inbox::ROW];

    fn with(identity: Identity) -> Self {
        Self {
            identity,
            contacts: Contacts::default(),
            presence: Presence::default(),
            pacer: Pacer::default(),
            routed: RouteTable::default(),
            ledger: Ledger::default(),
            finished: Finished::default(),
            upcalls: Upcalls::default(),
            membership: Membership::default(),
            calendar: Calendar::default(),
            admission: Admission::default(),
            outbox: Outbox::default(),
            hold_progress: holding::Progress::default(),
            inbox: Inbox::default(),
            wants: Vec::new(),
            reassembly: Reassembly::default(),
            batches: BTreeMap::new(),
            requests: Requests::default(),
            overflows: BTreeMap::new(),
            maintenance: Alarm::default(),
            local_ids: Sequence::default(),
        }
    }

    /// Returns whether this message was received: it is in the inbox, or was accepted.
    #[must_use]
    pub fn has(&self, from: PublicKey, id: Id) -> bool {
        self.inbox.has(from, id)
    }

    /// Returns the number of outgoing messages that have not reached a final state.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.outbox.open()
    }

    pub(crate) const fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    /// Returns whether `save` deletes a key. The driver then has to erase the old bytes from its
    /// storage, and those of all values that were replaced before: keys are derived from some.
    #[must_use]
    pub fn deletes_key(save: &Save) -> bool {
        save.name.words == KeyRing::ROW && save.value.is_none()
    }

    /// Returns whether losing `save`, and all later ones, can only lose or repeat messages. A
    /// driver that flushes periodically must write every other save before its effects.
    #[must_use]
    pub(crate) fn concerns_only_messages(save: &Save) -> bool {
        Self::MESSAGE_ROWS.contains(&&*save.name.words)
    }

    /// Returns whether `save` only removes a finished message from the outbox. No effect depends on
    /// that: if it is lost, the receiver discards one more copy.
    #[must_use]
    pub(crate) fn is_cleanup(save: &Save) -> bool {
        [Outbox::ROW, Bodies::ROW].contains(&&*save.name.words) && save.value.is_none()
    }

    /// Tells the peer that the clock was just set forward by `step`, although no time has passed.
    /// Queued messages keep their remaining lifetimes. A driver that cannot tell such a correction
    /// from a suspended machine does not call this, and the step counts as elapsed time.
    pub fn clock_stepped(&mut self, step: Duration, cx: &mut Cx<'_, Self>) {
        self.skip_time(step, cx);
    }

    /// Implements `clock_stepped`, and returns the offset to add to saved dates.
    pub(crate) fn skip_time(&mut self, step: Duration, cx: &mut Cx<'_, Self>) -> Duration {
        self.ledger.skip(step);
        let before = self.calendar.read(cx.now() - step);
        let skipped = self.date(cx).since(before);
        self.inbox.postpone(skipped, cx);
        for (number, row) in self.outbox.postpone(skipped) {
            cx.save((Outbox::ROW, number), row);
        }
        self.maintain(cx);
        skipped
    }

    /// Returns the current time on the scale of saved dates.
    pub(crate) fn date(&mut self, cx: &Cx<'_, Self>) -> Time {
        self.calendar.read(cx.now())
    }

    /// Counts and logs an item that exceeded a limit. `docs/limits.md` lists the kinds.
    pub(crate) fn note_overflow(&mut self, item: &'static str, cx: &mut Cx<'_, impl Protocol>) {
        self.note_overflows(item, 1, cx);
    }

    pub(crate) fn note_overflows(
        &mut self,
        item: &'static str,
        count: u64,
        cx: &mut Cx<'_, impl Protocol>,
    ) {
        *self.overflows.entry(item).or_default() += count;
        cx.step(sending::operation(), |step| {
            step.named("overflow")
                .with("item", item)
                .with("count", count)
        });
    }

    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {
        self.admission.sample(samples);
        self.inbox.sample(samples);
        self.pacer.sample(samples);
        let help = "Finished messages that are remembered";
        let count = self.outbox.finished();
        samples.push(Sample::gauge("messages_remembered", help, count as f64));
        let help = "Undelivered messages to a contact";
        for (peer, contact) in self
            .contacts
            .known
            .iter()
            .filter(|entry| !entry.1.open.is_empty())
        {
            let sample = Sample::gauge("contact_backlog", help, contact.open.len() as f64);
            samples.push(sample.with("contact", peer.short()));
        }
        let help = "Items that exceeded a capacity limit";
        for (item, count) in &self.overflows {
            samples.push(Sample::counter("overflows", help, *count as f64).with("item", *item));
        }
    }

    fn begin(&mut self, cx: &mut Cx<'_, Self>) {
        cx.save(VERSION.0, VERSION.1);
        self.presence.replace_targets(0, cx.config().lan.clone());
        self.identity.renew_card(cx);
        self.restore_sightings(cx);
        cx.wake_in(Duration::ZERO, Timer::Announce);
        self.maintain(cx);
    }

    /// Does the periodic work for all contacts, at each announcement.
    fn tick(&mut self, cx: &mut Cx<'_, Self>) {
        if self.pacer.is_idle() {
            self.routed.clear_metadata();
        }
        self.count_absence(cx);
        self.maintain_visitors(cx);
        self.announce(cx);
        self.ledger.checkpoint(cx);
        self.reassembly.sweep(cx.now());
        self.sweep_windows(cx.now());
        self.sweep_requests(cx.now());
        self.requests.watch_deadlines(cx);
        self.check_gaps(cx);
        // A timer that fires while the clock stands still finds nothing due, and is not set again.
        self.maintain_if_due(cx);
        for peer in self.contacts.select_active(|_| true) {
            self.on_contact_timer(peer, cx);
            self.resume_deferred(peer, cx);
            self.repeat_holds_if_due(peer, cx);
        }
        self.contacts
            .deactivate_idle(cx.now(), cx.config().announce);
    }

    fn maintain_if_due(&mut self, cx: &mut Cx<'_, Self>) {
        if self.maintenance.is_due(cx.now()) {
            self.maintain(cx);
        }
    }

    /// Expires messages, rotates the keys, and drops old message ids.
    fn maintain(&mut self, cx: &mut Cx<'_, Self>) {
        let now = self.date(cx);
        cx.save(Calendar::ROW, self.calendar.save());
        self.maintenance = Alarm::default();
        while let Some((number, is_final)) = self.outbox.first_overdue(now) {
            if is_final {
                self.forget_draft(number, cx);
            } else {
                self.set_message_state(number, State::Expired, cx);
            }
        }
        if self.identity.rotate(now, cx) {
            for contact in self.contacts.known.values_mut() {
                contact.has_our_card = false;
            }
        }
        self.inbox.forget_relayed(cx.now());
        self.inbox.forget_ids(self.identity.ring().since(), now, cx);
        self.schedule_maintenance(cx);
    }

    /// Sets the maintenance timer for the next expiry of a message or key.
    fn schedule_maintenance(&mut self, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let date = self.date(cx);
        let key_expiry = self.identity.ring().next_expiry(cx.config().key_life());
        let ends = [self.outbox.next_expiry(), key_expiry]
            .into_iter()
            .flatten();
        let next = now
            + ends
                .map(|end| end.since(date))
                .fold(MAINTENANCE_INTERVAL, Duration::min);
        self.maintenance.set(next, Timer::Upkeep, cx);
    }

    /// Adds a message to the outbox and to its receiver's queue, and saves it. Replaces a finished
    /// message with the same id.
    fn add_draft(&mut self, draft: Draft, cx: &mut Cx<'_, Self>) {
        let to = draft.to;
        let lane = draft.lane();
        if let Some(finished) = self.outbox.find(to, draft.id) {
            self.forget_draft(finished, cx);
        }
        let (number, row) = self.outbox.add(draft);
        cx.save((Outbox::ROW, number), row);
        if let Some(contact) = self.contacts.get_mut(to) {
            contact.open.insert((lane, number));
            contact.due.insert((lane, number));
        }
        self.schedule_maintenance(cx);
    }

    /// Removes a finished message from the outbox and from the disk.
    fn forget_draft(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        if self.outbox.forget(number).is_some() {
            cx.unsave((Outbox::ROW, number));
        }
    }

    /// Deletes the shared bodies whose copies are all finished.
    pub(crate) fn drop_unused_bodies(&mut self, cx: &mut Cx<'_, Self>) {
        for row in self.outbox.bodies.take_unused() {
            cx.unsave((Bodies::ROW, row));
        }
    }

    /// Queues a message from the application, or refuses it.
    fn queue_message(
        &mut self,
        tag: u64,
        to: PublicKey,
        draft: interface::Draft,
        headers: Headers,
        cx: &mut Cx<'_, Self>,
    ) {
        self.queue_message_with_id(None, tag, to, draft, headers, cx);
    }

    /// Like `queue_message`, with an optional id that the caller has taken from the receiver's
    /// sequence.
    fn queue_message_with_id(
        &mut self,
        reserved_id: Option<Id>,
        tag: u64,
        to: PublicKey,
        draft: interface::Draft,
        headers: Headers,
        cx: &mut Cx<'_, Self>,
    ) {
        let dedup_id = self.deduplication_id(to, &draft);
        if let Some(earlier) = dedup_id.and_then(|id| self.outbox.by_id(to, id)) {
            let (id, state) = (earlier.id, earlier.state);
            return cx.emit(Event::Queued { tag, to, id, state });
        }
        if let Some(length) = headers.oversize() {
            let limit = Headers::MAX_CONTENT_TYPE;
            let why = Unsent::TooLong { length, limit };
            return cx.emit(Event::Refused { tag, why });
        }
        if let Err(why) = self.check_admission(to, &draft, cx.config()) {
            return self.refuse_draft(tag, why, cx);
        }
        let Some(contact) = self.contacts.get_mut(to) else {
            return;
        };
        // If the number of remembered idempotency keys is bounded, a key's hash is only an alias,
        // and the id comes from the sequence (see `finished`).
        let is_keyed = draft.id.is_none() || headers.subscription.is_some();
        let alias = dedup_id.filter(|_| is_keyed && self.finished.max_keys.is_some());
        let preset_id = dedup_id.filter(|_| alias.is_none()).or(reserved_id);
        let id = preset_id.unwrap_or_else(|| contact.message_ids.next(draft.is_private, cx.rng()));
        let position = contact.next_position(self.identity.card(false));
        let until = self.date(cx) + cx.config().life_of(draft.life);
        let state = State::Queued;
        self.add_draft(
            Draft {
                id,
                body: draft.body.into(),
                until,
                position,
                finish_order: 0,
                attributes: Arc::new(Attributes {
                    to,
                    kind: Kind::Own,
                    topic: draft.topic,
                    is_private: draft.is_private,
                    state,
                    relayed_for: None,
                    headers,
                    is_remembered: dedup_id.is_some(),
                    alias,
                }),
            },
            cx,
        );
        cx.emit(Event::Queued { tag, to, id, state });
        self.expedite_search_for(to, draft.is_private, cx);
        self.send_pending(to, cx);
    }

    fn refuse_draft(&mut self, tag: u64, why: Unsent, cx: &mut Cx<'_, Self>) {
        match why {
            Unsent::Full { .. } => self.note_overflow("outbox", cx),
            Unsent::TooLong { .. } => self.note_overflow("size", cx),
            Unsent::NoContact | Unsent::NoPrivateCarrier => {}
        }
        cx.emit(Event::Refused { tag, why });
    }

    /// Returns the id by which a repetition of this message is recognised, if there is one.
    fn deduplication_id(&self, to: PublicKey, draft: &interface::Draft) -> Option<Id> {
        let of_key = || Some(self.id_of_key(to, &draft.topic, draft.key.as_ref()?));
        draft.id.or_else(of_key)
    }

    /// Returns the id for an idempotency key, which no other peer can predict.
    fn id_of_key(&self, to: PublicKey, topic: &str, key: &str) -> Id {
        let secret = self.identity.secret().seed();
        let receiver = to.to_bytes();
        let scoped = Id::of(&[&secret, &receiver, key.as_bytes(), topic.as_bytes()]);
        // Versions up to 0.1.1 left the topic out, and their messages keep their ids.
        let unscoped = Id::of(&[&secret, &receiver, key.as_bytes()]);
        let owner = self.outbox.by_id(to, unscoped).map_or("", |it| &it.topic);
        if owner == topic && self.outbox.find(to, scoped).is_none() {
            unscoped
        } else {
            scoped
        }
    }

    /// Checks that the receiver is a contact, the message is within the limits, and a suitable
    /// transport is configured.
    fn check(
        &self,
        to: PublicKey,
        draft: &interface::Draft,
        config: &Config,
    ) -> Result<(), Unsent> {
        let contact = self.contacts.get(to).ok_or(Unsent::NoContact)?;
        let length = draft.length();
        let limit = config.max_message();
        if length > limit {
            return Err(Unsent::TooLong { length, limit });
        }
        let full = |waiting, scope| Err(Unsent::Full { waiting, scope });
        if !self.has_room_in_queue(to, 1, config) {
            return full(contact.open.len(), "for this person");
        }
        if !self.has_room_for_all(1, length, config) && !self.is_within_share(to, 1, length, config)
        {
            return full(self.outbox.open(), "for all people together");
        }
        if draft.is_private && !config.has_private() {
            return Err(Unsent::NoPrivateCarrier);
        }
        Ok(())
    }

    fn broadcast(
        &mut self,
        tag: u64,
        topic: String,
        body: Bytes,
        headers: Headers,
        cx: &mut Cx<'_, Self>,
    ) {
        let id = Id::draw(cx.rng());
        let mut reached = 0;
        let is_valid = headers.oversize().is_none();
        for peer in self
            .online_contacts(cx.now(), cx.config())
            .into_iter()
            .filter(|_| is_valid)
        {
            let item = Item::Broadcast {
                id,
                topic: topic.clone(),
                body: body.clone(),
                headers: headers.clone(),
            };
            reached += usize::from(self.send_once(peer, item, headers.priority, false, cx));
        }
        let event = Event::Told { tag, reached };
        self.upcalls.emit(event, id, headers, cx);
    }

    /// Tells the contacts that are online that this peer is shutting down.
    pub(crate) fn leave(&mut self, cx: &mut Cx<'_, Self>) {
        self.save_sightings(cx);
        for peer in self.online_contacts(cx.now(), cx.config()) {
            // Flush acknowledgements first: one sent after the goodbye would mark this peer as
            // online again.
            self.send_acks(peer, cx);
            if let Some(path) = self.path_to(peer, Constraints::default(), cx) {
                let edition = self.identity.card(false).number;
                self.send_unreliable(peer, vec![Item::Goodbye { edition }], path, cx);
            }
        }
    }

    pub(crate) fn online_contacts(&self, now: Time, config: &Config) -> Vec<PublicKey> {
        self.contacts.select_active(|it| it.is_present(now, config))
    }

    /// Executes a command. `headers` go with its body, if it has one.
    pub(crate) fn execute(&mut self, command: Command, headers: Headers, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Announce {
                carrier: transport,
                at,
            } => self.set_announce_targets(transport, at, cx),
            Command::Hints(hints) => self.identity.set_hints(hints, cx),
            Command::Name(name) => self.identity.set_name(name, cx),
            Command::Add { card, is_friend } => self.add_contact(card, Some(is_friend), cx),
            Command::Remove(peer) => self.remove_by_request(peer, cx),
            Command::Replace { who: peer, card } => self.replace_contact(peer, card, cx),
            Command::Send { tag, to, draft } => self.queue_message(tag, to, draft, headers, cx),
            Command::Cancel { to, id } => {
                if let Some(number) = self.outbox.find(to, id) {
                    self.set_message_state(number, State::Cancelled, cx);
                }
            }
            Command::Accept(number) => {
                self.inbox.accept(number, cx);
                self.offer_room(cx);
            }
            Command::Ask { .. } => self.send_request(command, headers, cx),
            Command::Answer { number, answer } => {
                self.respond(number, answer.map_err(Failure::Refused), headers, cx);
            }
            Command::Cast { tag, topic, body } => self.broadcast(tag, topic, body, headers, cx),
            Command::People { tag } => {
                let people = self.contacts(cx.now(), cx.config().announce);
                cx.emit(Event::People { tag, people });
            }
        }
    }

    /// Restores a peer. With layers, the messages that are redelivered have their headers.
    pub(crate) fn restore_for(
        has_layers: bool,
        group: Option<Group>,
        startup: StartupState<'_>,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Self> {
        let saved = startup.saved;
        let mut mail = Self::with(Identity::restore(saved, cx)?);
        mail.identity.set_group(group);
        mail.upcalls.is_enabled = has_layers;
        mail.calendar = Calendar::restore(saved, mail.identity.ring().newest().created);
        mail.requests = Requests::new(saved.get(VERSION.0).is_none().then(|| cx.now()));
        mail.contacts = Contacts::restore(saved);
        mail.outbox = Outbox::restore(startup);
        mail.finished = Finished::restore(&mail.outbox);
        mail.inbox = Inbox::restore(startup, &mut mail.upcalls, cx);
        mail.requeue_restored(cx);
        mail.join_group(saved, cx);
        mail.begin(cx);
        Some(mail)
    }

    /// Requeues the undelivered messages after a restart, and schedules a search for each contact.
    fn requeue_restored(&mut self, cx: &mut Cx<'_, Self>) {
        for (number, draft) in self.outbox.waiting() {
            if let Some(contact) = self.contacts.get_mut(draft.to) {
                let queue_key = (draft.lane(), number);
                contact.position = contact.position.max(draft.position);
                contact.open.insert(queue_key);
                contact.due.insert(queue_key);
            }
        }
        for peer in self.contacts.select(|_| true) {
            self.contacts.learn_card_paths(peer, cx);
            let next = cx.now() + cx.rng().duration(Duration::ZERO, RESTART_JITTER);
            if let Some(contact) = self.contacts.get_mut(peer) {
                let delay = Duration::ZERO;
                contact.liveness = Liveness::Silent { delay, next };
            }
            self.set_alarm(peer, cx);
        }
    }
}

impl Protocol for Mail {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.identity.start(cx);
        self.join_group(&Saved::default(), cx);
        self.begin(cx);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        Self::restore_for(false, None, saved.into(), cx)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        let transport = message.carrier;
        let peer = from;
        self.receive(
            Path {
                carrier: transport,
                peer,
            },
            message.frame,
            cx,
        );
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Announce => self.tick(cx),
            Timer::Person(peer) => self.on_contact_timer(peer, cx),
            Timer::Acks(peer) => self.send_acks(peer, cx),
            Timer::Patience(number) => self.check_gap(number, cx),
            Timer::Request(id) => self.time_out_request(id, cx),
            Timer::Upkeep => self.maintain_if_due(cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        self.execute(command, Headers::default(), cx);
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.pacer.set_frame_size(peer, None);
        self.on_paths_lost(|path| path.peer == peer, cx);
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.presence.targets().for_each(&mut *visit);
        for contact in self.contacts.known.values() {
            contact
                .paths
                .iter()
                .for_each(|known| visit(known.path.peer));
            contact
                .pending
                .path
                .iter()
                .for_each(|path| visit(path.peer));
            contact.windows.keys().for_each(|path| visit(path.peer));
            let heads = contact.queues.iter().flat_map(|queue| &queue.head);
            heads.for_each(|head| visit(head.path.peer));
            let flights = contact.flights.values();
            flights
                .flat_map(|flight| &flight.paths)
                .for_each(|path| visit(path.peer));
        }
        self.reassembly.peers(visit);
        self.pacer.peers(visit);
        self.presence.peers(visit);
    }
}
