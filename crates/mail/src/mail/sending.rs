//! The send path: scheduling, path selection and retransmission.
//!
//! Each contact has its own liveness state, so an unresponsive one delays no other:
//!
//! ```text
//!             ┌───────────── a sign of life ───────────┐
//!             ▼                                        │
//!   probing: one message in flight ───4 × no answer──▶ silent: retried after 1 s, 2 s … 5 min
//!             │           ▲                            ▲
//!          an answer      └── 4 × no answer ───────────┤
//!             ▼                                        │
//!   live: as many as the congestion window takes ──────┘
//! ```
//!
//! Messages, requests and transient publications share one congestion window for each path.
//! `dequeuing` admits messages to it, `rounds` sends, and `retries` retransmits.
//!
//! A *call* is a request or a response. *Credit* is the room that a receiver has granted after its
//! inbox was full. A flight that has timed out is *suspended* until it can be retransmitted. The
//! *spare slot* lets one message that is forwarded for another peer bypass a full window.

mod dequeuing;
mod retries;
mod rounds;

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::{Cx, Operation};

use super::Mail;
use super::contacts::{ContactState, Liveness};
use super::holding::Backoff;
use super::routed::with_peer;
use crate::config::Config;
use crate::envelope::{Envelope, Id, Item, Kind, Refusal};
use crate::flight::{Content, Flight, LARGE};
use crate::frame::{Frame, Message};
use crate::headers::Priority;
use crate::interface::{Event, State};
use crate::keys::PublicKey;
use crate::outbox::{Outbox, QueueKey, Way};
use crate::paths::{Change, Constraints, Path};

impl Mail {
    /// Sends as much to a contact as its paths, windows and credit allow.
    pub(super) fn send_pending(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        self.maintain_credit(peer, cx.now());
        while let Some(id) = self.next_suspended(peer, cx)
            && self.retransmit(peer, id, cx)
        {}
        let mut stuck = Vec::new();
        let mut needs_private = false;
        while let Some((id, content, mut item, mut constraints)) = self.next_admitted_item(peer, cx)
        {
            let priority = item.headers().map(|headers| headers.priority);
            constraints.excluded = self.excluded_paths(peer, &item);
            let path = self.path_to(peer, constraints, cx);
            // Nothing can be sent without a path and a valid key. An item that is restricted to
            // some paths does not block the others.
            let Some((path, sealed)) = path.and_then(|path| {
                if let Content::Draft(number) = content {
                    self.load_body(number, &mut item);
                }
                let items = self.with_acks(peer, item, path);
                let sealed = self.seal(peer, items, Some(path), cx);
                sealed.map(|sealed| (path, sealed))
            }) else {
                stuck.push((id, content));
                needs_private |= constraints.is_private;
                if constraints.is_private || constraints.excluded != 0 {
                    continue;
                }
                break;
            };
            let mut flight = Flight::new(content, sealed, cx.rng().bits());
            flight.priority = priority.unwrap_or_default();
            flight.is_private = constraints.is_private;
            if let Some(contact) = self.contacts.get_mut(peer) {
                if let Content::Draft(number) = content
                    && let Some(draft) = self.outbox.get(number)
                {
                    (_, flight.is_large) = draft.lane();
                    if let Some(credit) = &mut contact.credit {
                        credit.spend(draft);
                    }
                }
                contact.flights.insert(id, flight);
            }
            self.start_flight(peer, id, path, cx);
        }
        for (id, content) in stuck {
            self.put_back(peer, id, content);
        }
        if let Some(contact) = self.contacts.get_mut(peer) {
            needs_private |= contact.flights.values().any(|flight| flight.is_private);
            contact.private_search.is_needed = needs_private;
        }
        if needs_private {
            self.search_private_path(peer, cx);
        }
        self.ask_for_room(peer, cx);
        self.search_if_due(peer, cx);
        self.send_rounds(peer, cx);
        self.request_holds(peer, cx);
    }

    /// Sends more after an acknowledgement has freed space in a congestion window.
    fn use_window(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        match self
            .contacts
            .get(peer)
            .is_some_and(ContactState::has_pending)
        {
            true => self.send_pending(peer, cx),
            false => self.send_rounds(peer, cx),
        }
    }

    /// Dequeues the next item, after sending any rounds that are scheduled ahead of it.
    fn next_admitted_item(
        &mut self,
        peer: PublicKey,
        cx: &mut Cx<'_, Self>,
    ) -> Option<(Id, Content, Item, Constraints)> {
        loop {
            if let Some(next) = self.next_for(peer, cx) {
                return Some(next);
            }
            let contact = self.contacts.get(peer)?;
            let is_due = |lane| {
                contact
                    .due
                    .range((lane, 0)..=(lane, u64::MAX))
                    .next()
                    .is_some()
            };
            let due = contact.sending.iter().filter(|(lane, _)| is_due(**lane));
            let paths = Vec::from_iter(due.map(|(_, path)| *path));
            if !paths.iter().any(|it| self.send_next_round(peer, *it, cx)) {
                return None;
            }
        }
    }

    /// Dequeues the next item for a contact. The body of a message is not loaded yet.
    fn next_for(
        &mut self,
        peer: PublicKey,
        cx: &mut Cx<'_, Self>,
    ) -> Option<(Id, Content, Item, Constraints)> {
        let contact = self.contacts.get_mut(peer)?;
        if contact.is_silent() {
            return None;
        }
        while let Some(id) = contact.calls.pop_front() {
            if let Some(item) = self.requests.item(id, cx.now()) {
                let constraints = Constraints {
                    is_private: !self.requests.is_plain(id),
                    ..Constraints::default()
                };
                return Some((id, Content::Call, item, constraints));
            }
        }
        let contact = self.contacts.get(peer)?;
        let has_credit = |queue_key: &QueueKey| {
            let both = contact.credit.zip(self.outbox.get(queue_key.1));
            both.is_none_or(|(credit, draft)| credit.covers(draft))
        };
        let mut heads = Priority::ALL
            .into_iter()
            .filter_map(|priority| self.next_due(peer, priority, cx));
        let first = heads.find(has_credit);
        let queue_key = first.or_else(|| self.next_for_spare_slot(peer))?;
        self.contacts.get_mut(peer)?.due.remove(&queue_key);
        let item = self.message_header(queue_key, Way::Direct, cx)?;
        let draft = self.outbox.get(queue_key.1)?;
        let constraints = Constraints {
            bytes: draft.body.len(),
            is_private: draft.is_private,
            ..Constraints::default()
        };
        Some((draft.id, Content::Draft(queue_key.1), item, constraints))
    }

    /// Returns a waiting message as it goes to a friend or into a bundle.
    pub(crate) fn message_item(
        &mut self,
        queue_key: QueueKey,
        way: Way,
        cx: &Cx<'_, Self>,
    ) -> Option<Item> {
        let mut item = self.message_header(queue_key, way, cx)?;
        self.load_body(queue_key.1, &mut item);
        Some(item)
    }

    fn load_body(&self, number: u64, item: &mut Item) {
        if let (Item::Message { body, .. }, Some(draft)) = (item, self.outbox.get(number)) {
            *body = draft.body.bytes();
        }
    }

    /// Returns a waiting message without its body, which may be on disk and is not needed to choose
    /// a path.
    pub(super) fn message_header(
        &mut self,
        queue_key: QueueKey,
        way: Way,
        cx: &Cx<'_, Self>,
    ) -> Option<Item> {
        let date = self.date(cx);
        let draft = self.outbox.get(queue_key.1)?;
        let (after, order) = self.order_of(draft, queue_key, way, date, cx);
        let relayed_for = draft.relayed_for.filter(|_| draft.kind == Kind::Hold);
        Some(Item::Message {
            id: draft.id,
            kind: draft.kind,
            left: draft.until.since(date),
            after,
            order,
            to: relayed_for.map(|(recipient, _)| recipient),
            topic: draft.topic.clone(),
            body: Bytes::new(),
            headers: draft.headers.clone(),
        })
    }

    /// Requeues an item that could not be sent.
    pub(super) fn put_back(&mut self, peer: PublicKey, id: Id, content: Content) {
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        match content {
            Content::Call => contact.calls.push_front(id),
            Content::Draft(number) => {
                let queue_key = self.outbox.get(number).map(|draft| (draft.lane(), number));
                contact
                    .due
                    .extend(queue_key.filter(|queue_key| contact.open.contains(queue_key)));
            }
        }
    }

    /// Selects a path, and records any switch.
    pub(super) fn path_to(
        &mut self,
        peer: PublicKey,
        constraints: Constraints,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Path> {
        let contact = self.contacts.get_mut(peer)?;
        let (path, change) = contact.paths.choose(constraints, cx.now(), cx.config())?;
        if let Some(change) = change {
            record_path_change(peer, &change, cx);
        }
        Some(path)
    }

    /// Encrypts items for a contact, with this peer's card if the contact may not have it. `path`
    /// is `None` if a friend relays the envelope.
    pub(crate) fn seal(
        &mut self,
        peer: PublicKey,
        items: Vec<Item>,
        path: Option<Path>,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Vec<u8>> {
        let contact = self.contacts.get_mut(peer)?;
        let to = contact.card.sealing;
        if contact.sealer.as_ref().is_none_or(|sealer| sealer.to != to) {
            contact.sealer = self.identity.sealer(to, cx.rng());
        }
        // A receiver that has removed this peer needs the card to acknowledge what is forwarded.
        let forwards = items.iter().any(|item| item.forwarded().is_some());
        let is_private = contact.is_private
            || !cx.config().has_plain()
            || path.is_some_and(|path| cx.config().is_private(path));
        // A member may evict this peer while a friend holds the envelope, and cannot ask then.
        let is_held = path.is_none() && self.identity.group().is_some();
        let card = (!contact.has_our_card || forwards || is_held)
            .then(|| self.identity.card(is_private).clone());
        let envelope = Envelope { card, items };
        contact.sealer.as_mut()?.seal(&envelope.encode())
    }

    /// Starts or restarts a flight on this path.
    fn start_flight(&mut self, peer: PublicKey, id: Id, path: Path, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let config = cx.config();
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let hedge = contact.paths.hedge(path, config);
        let Some(flight) = contact.flights.get_mut(&id) else {
            return;
        };
        flight.restart(path);
        flight.hedge = flight.paths.is_empty().then_some(now + hedge);
        let is_message = flight.content != Content::Call;
        if !self.pacer.has_queue(path) {
            contact.unanswered.get_or_insert(now);
            self.on_frame_sent(peer, id, cx);
        }
        cx.step(operation(), |step| {
            let step = step.named("try").with("id", id.to_string());
            step.with("carrier", transport_name(path, config))
        });
        self.send_round(peer, id, path, false, cx);
        if let Some(contact) = self.contacts.get_mut(peer).filter(|_| is_message)
            && let Some(flight) = contact.flights.get(&id)
        {
            contact.sending.insert(flight.lane(), path);
            contact.windows.entry(path).or_default().admitted = flight.sent_total;
        }
    }

    /// Notes that a frame of a flight has been handed to its transport.
    pub(super) fn on_frame_sent(&mut self, peer: PublicKey, id: Id, cx: &mut Cx<'_, Self>) {
        let flight = self.contacts.get(peer).and_then(|it| it.flights.get(&id));
        match flight.map(|flight| flight.content) {
            Some(Content::Draft(number)) => self.set_message_state(number, State::Sent, cx),
            Some(Content::Call) => self.requests.mark_sent(id, cx.now()),
            None => {}
        }
    }

    /// Handles a `GOT`, which lists the units of an envelope that have arrived.
    pub(super) fn on_got(
        &mut self,
        from: Path,
        envelope_id: u64,
        received: &[u8],
        cx: &mut Cx<'_, Self>,
    ) {
        if self.on_batch_got(from, envelope_id, received, cx) {
            return;
        }
        let now = cx.now();
        let config = cx.config();
        let found = self.contacts.find_flight(envelope_id);
        let found = found.and_then(|(peer, id)| {
            let contact = self.contacts.get_mut(peer)?;
            let flight = contact
                .flights
                .get(&id)
                .filter(|flight| flight.accepts_got_on(from))?;
            // The next round would follow this unauthenticated frame onto a plain path.
            if flight.is_private && !config.is_private(from) {
                return None;
            }
            let sent_by = flight.path?;
            let limits = self.pacer.limits(sent_by, config);
            let sample = contact.on_got(sent_by, (envelope_id, received), limits, now);
            let rtt = contact.paths.rtt(sent_by).unwrap_or_default();
            let flight = contact.flights.get_mut(&id)?;
            if let Some(progress) = flight.on_got(from, received, rtt, now) {
                if let Some((bytes, took)) = sample.or((flight.len() < LARGE).then_some(progress)) {
                    contact.paths.measure_rate(from, bytes, took);
                }
                if flight.probe_at.is_some() {
                    flight.due = flight
                        .due
                        .max(now + contact.paths.ack_timeout(from, config));
                }
                // A `GOT` is unauthenticated, but continuing costs nothing.
                contact.unanswered = Some(now);
                contact.windows.entry(from).or_default();
            }
            Some(peer)
        });
        if let Some(peer) = found {
            self.use_window(peer, cx);
        }
    }

    /// Handles an authenticated sign of life from a contact.
    pub(super) fn mark_alive(
        &mut self,
        peer: PublicKey,
        path: Option<Path>,
        is_fresh: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        self.note_sighting(peer, cx);
        let now = cx.now();
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        if let Some(path) = path {
            contact.paths.heard(path, now);
            if is_fresh {
                contact.paths.prove(path);
            }
            contact.unanswered = None;
            contact.search_backoff = Duration::ZERO;
            let was_silent = contact.is_silent();
            if was_silent && cx.config().is_private(path) {
                contact.paths.close_plain(cx.config());
            }
            (contact.liveness, contact.is_unreachable) = (Liveness::Live, false);
            if was_silent {
                self.upcalls.reachable(peer);
            }
            if was_silent && contact.is_friend {
                self.request_all_holds(cx);
            }
            self.contacts.note_authenticated_path(peer, path, cx);
        }
    }

    /// Handles an unauthenticated sign of life. A silent contact moves to probing.
    pub(super) fn mark_maybe_alive(&mut self, peer: PublicKey, path: Path, cx: &mut Cx<'_, Self>) {
        self.note_sighting(peer, cx);
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        contact.paths.seen(path, cx.now());
        if cx.config().is_private(path) && !contact.paths.has_private(cx.now(), cx.config()) {
            // Private traffic has no other path while this one is suspended.
            contact.paths.heard(path, cx.now());
        }
        if contact.is_silent() {
            if cx.config().is_private(path) {
                contact.paths.close_plain(cx.config());
            }
            contact.paths.heard(path, cx.now());
            contact.liveness = Liveness::Probing;
            contact.unanswered = None;
            self.upcalls.reachable(peer);
            if contact.is_friend {
                self.request_all_holds(cx);
            }
        }
    }

    /// Handles the acknowledgement of a message, request or response.
    pub(super) fn acknowledged(
        &mut self,
        peer: PublicKey,
        id: Id,
        refused: Option<Refusal>,
        path: Option<Path>,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let flight = self.contacts.get_mut(peer).and_then(|contact| {
            let flight = contact.finish_flight(id, now)?;
            if let Some(path) = path.filter(|path| flight.paths.contains(path)) {
                let rtt = flight.is_first && flight.paths.len() == 1;
                let rtt = rtt.then(|| now.since(flight.sent));
                contact.paths.answered(path, rtt);
            }
            Some(flight)
        });
        if let Some((flight, path)) = flight.as_ref().zip(path) {
            self.score_routes(peer, flight, path, now);
        }
        if flight.is_some_and(|flight| flight.content == Content::Call) {
            return;
        }
        let Some(number) = self.outbox.find(peer, id) else {
            return;
        };
        let state = refused.map_or(State::Delivered, State::Refused);
        self.set_message_state(number, state, cx);
    }

    /// Moves a message to `state`, saves it if necessary, and reports the change.
    pub(crate) fn set_message_state(&mut self, number: u64, state: State, cx: &mut Cx<'_, Self>) {
        let was_open = self
            .outbox
            .get(number)
            .is_some_and(|draft| !draft.state.is_final());
        let Some(row) = self.outbox.set_message_state(number, state) else {
            return;
        };
        let Some(draft) = self.outbox.get(number) else {
            return;
        };
        let to = draft.to;
        let id = draft.id;
        let kind = draft.kind;
        let relayed_for = draft.relayed_for;
        let priority = draft.headers.priority;
        if matches!(state, State::Expired | State::Refused(_)) {
            self.upcalls.failed(draft, state);
        }
        if state == State::Delivered && !draft.is_remembered {
            self.forget_draft(number, cx);
        } else if let Some(row) = row {
            cx.save((Outbox::ROW, number), row);
            if was_open && state.is_final() {
                self.finished.push(number, draft);
                self.trim_finished(cx);
            }
        }
        self.drop_unused_bodies(cx);
        if state.is_final()
            && let Some(contact) = self.contacts.get_mut(to)
        {
            contact.remove_flight(id);
            contact.backoff = Backoff::default();
            for is_large in [false, true] {
                contact.open.remove(&((priority, is_large), number));
                contact.due.remove(&((priority, is_large), number));
            }
        }
        match kind {
            Kind::Own => {
                cx.emit(Event::Progress { to, id, state });
                if state == State::Cancelled && self.has_pending_hold(to, id) {
                    // The later requests name it as a predecessor, for which the receiver would
                    // wait.
                    self.reset_holds(to, cx);
                }
                if state.is_final() {
                    self.cancel_holds(to, id, cx);
                }
            }
            Kind::Hold => self.on_hold_state(to, relayed_for, state, cx),
            Kind::Forward => {
                if let (State::Refused(Refusal::Unreadable), Some((sender, _))) =
                    (state, relayed_for)
                {
                    self.forward_card(to, sender, cx);
                }
            }
        }
    }

    /// Requeues the selected flights, to be encrypted again.
    pub(super) fn requeue_flights(&mut self, peer: PublicKey, select: fn(&Self, &Flight) -> bool) {
        let flights = (self.contacts.get(peer).into_iter()).flat_map(|it| &it.flights);
        let selected = flights.filter(|(_, it)| select(self, it));
        for (id, content) in Vec::from_iter(selected.map(|(id, it)| (*id, it.content))) {
            if let Some(contact) = self.contacts.get_mut(peer) {
                contact.remove_flight(id);
            }
            self.put_back(peer, id, content);
        }
    }
}

pub(super) fn send(path: Path, frame: Frame, cx: &mut Cx<'_, Mail>) {
    let transport = path.carrier;
    cx.send(
        path.peer,
        Message {
            carrier: transport,
            frame,
        },
    );
}

pub(super) const fn operation() -> Operation {
    Operation {
        protocol: "mail",
        number: 0,
    }
}

/// Records a path switch and its reason in the trace.
fn record_path_change(peer: PublicKey, change: &Change, cx: &mut Cx<'_, Mail>) {
    let config = cx.config();
    let name = |path| transport_name(path, config);
    cx.step(operation(), |step| {
        let to = &change.to;
        let step = step.named("path").with("who", peer.short());
        let step = with_peer(step, to.path).with("carrier", name(to.path));
        let step = step.with("why", change.why).with("success", to.success);
        let step = match change.from {
            Some(from) => step.with("before", name(from)),
            None => step,
        };
        match to.rtt {
            Some(rtt) => step.with("rtt", rtt),
            None => step,
        }
    });
}

fn transport_name(path: Path, config: &Config) -> &str {
    config.carrier(path.carrier).map_or("?", |it| &it.name)
}

impl ContactState {
    /// Returns whether anything is queued or in flight for the contact.
    pub(super) fn has_pending(&self) -> bool {
        !self.due.is_empty() || !self.calls.is_empty() || !self.flights.is_empty()
    }
}
