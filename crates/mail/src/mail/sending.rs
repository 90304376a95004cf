//! The send path: scheduling, path selection and retransmission.
//!
//! Each contact has its own liveness state, so an unresponsive one delays no other:
//!
//! ```text
//!             ┌───────────── heard of them ────────────┐
//!             ▼                                        │
//!   probing: one message goes ahead ──4 × no answer──▶ silent: looked for after 1 s, 2 s … 5 min
//!             │           ▲                            ▲
//!          an answer      └── 4 × no answer ───────────┤
//!             ▼                                        │
//!   live: as many as the congestion window takes ──────┘
//! ```
//!
//! Messages, requests and transient publications share one congestion window for each path.
//! `dequeuing` admits messages to it, `rounds` sends, and `retries` retransmits.

mod dequeuing;
mod retries;
mod rounds;

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::{Cx, Operation};

use super::Mail;
use super::holding::Backoff;
use super::people::{Pace, Person};
use super::routed::with_peer;
use crate::flight::{Flight, LARGE, What};
use crate::frame::{Frame, Message};
use crate::headers::Priority;
use crate::keys::Public;
use crate::outbox::{Outbox, Turn};
use crate::parcel::{Id, Item, Kind, Parcel, Refusal};
use crate::paths::{Change, Path, Wish};
use crate::talk::{Config, Event, State};

impl Mail {
    /// Sends as much to a contact as its paths, windows and credit allow.
    pub(super) fn pump(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        self.review_credit(who, cx.now());
        while let Some(id) = self.next_resting(who, cx)
            && self.try_again(who, id, cx)
        {}
        let (mut stuck, mut needs_private) = (Vec::new(), false);
        while let Some((id, what, mut item, mut wish)) = self.next_admitted_item(who, cx) {
            let priority = item.headers().map(|headers| headers.priority);
            wish.barred = self.barred(who, &item);
            let path = self.path_to(who, wish, cx);
            // Nothing can be sent without a path and a valid key. An item that is restricted to
            // some paths does not block the others.
            let Some((path, sealed)) = path.and_then(|path| {
                if let What::Draft(number) = what {
                    self.load_body(number, &mut item);
                }
                let items = self.with_acks(who, item, path);
                let sealed = self.seal(who, items, Some(path), cx);
                sealed.map(|sealed| (path, sealed))
            }) else {
                stuck.push((id, what));
                needs_private |= wish.is_private;
                if wish.is_private || wish.barred != 0 {
                    continue;
                }
                break;
            };
            let mut flight = Flight::new(what, sealed, cx.rng().bits());
            flight.priority = priority.unwrap_or_default();
            flight.is_private = wish.is_private;
            if let Some(person) = self.people.get_mut(who) {
                if let What::Draft(number) = what
                    && let Some(draft) = self.outbox.get(number)
                {
                    (_, flight.is_large) = draft.lane();
                    if let Some(credit) = &mut person.credit {
                        credit.spend(draft);
                    }
                }
                person.flights.insert(id, flight);
            }
            self.launch(who, id, path, cx);
        }
        for (id, what) in stuck {
            self.put_back(who, id, what);
        }
        if let Some(person) = self.people.get_mut(who) {
            needs_private |= person.flights.values().any(|flight| flight.is_private);
            person.private_search.is_needed = needs_private;
        }
        if needs_private {
            self.seek_private_path(who, cx);
        }
        self.ask_for_room(who, cx);
        self.seek(who, cx);
        self.feed(who, cx);
        self.entrust(who, cx);
    }

    /// Uses the room that an answer has made in a window.
    fn use_window(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        match self.people.get(who).is_some_and(Person::is_wanted) {
            true => self.pump(who, cx),
            false => self.feed(who, cx),
        }
    }

    /// Sends the rounds that have their turn before the next item, and dequeues that.
    fn next_admitted_item(
        &mut self,
        who: Public,
        cx: &mut Cx<'_, Self>,
    ) -> Option<(Id, What, Item, Wish)> {
        loop {
            if let Some(next) = self.next_for(who, cx) {
                return Some(next);
            }
            let person = self.people.get(who)?;
            let is_due = |lane| {
                person
                    .due
                    .range((lane, 0)..=(lane, u64::MAX))
                    .next()
                    .is_some()
            };
            let due = person.sending.iter().filter(|(lane, _)| is_due(**lane));
            let paths = Vec::from_iter(due.map(|(_, path)| *path));
            if !paths.iter().any(|it| self.send_next_round(who, *it, cx)) {
                return None;
            }
        }
    }

    /// Dequeues the next item for a contact. A message lacks its body.
    fn next_for(&mut self, who: Public, cx: &mut Cx<'_, Self>) -> Option<(Id, What, Item, Wish)> {
        let person = self.people.get_mut(who)?;
        if person.is_silent() {
            return None;
        }
        while let Some(id) = person.live.pop_front() {
            if let Some(item) = self.requests.item(id, cx.now()) {
                let wish = Wish {
                    is_private: !self.requests.is_plain(id),
                    ..Wish::default()
                };
                return Some((id, What::Live, item, wish));
            }
        }
        let person = self.people.get(who)?;
        let has_credit = |turn: &Turn| {
            let both = person.credit.zip(self.outbox.get(turn.1));
            both.is_none_or(|(credit, draft)| credit.covers(draft))
        };
        let mut heads = Priority::ALL
            .into_iter()
            .filter_map(|it| self.next_due(who, it, cx));
        let first = heads.find(has_credit);
        let turn = first.or_else(|| self.spare_turn(who))?;
        self.people.get_mut(who)?.due.remove(&turn);
        let item = self.letter_head(turn, cx)?;
        let draft = self.outbox.get(turn.1)?;
        let wish = Wish {
            bytes: draft.body.len(),
            is_private: draft.is_private,
            ..Wish::default()
        };
        Some((draft.id, What::Draft(turn.1), item, wish))
    }

    /// Returns a waiting message as it goes into a parcel.
    pub(crate) fn letter(&mut self, turn: Turn, cx: &Cx<'_, Self>) -> Option<Item> {
        let mut item = self.letter_head(turn, cx)?;
        self.load_body(turn.1, &mut item);
        Some(item)
    }

    fn load_body(&self, number: u64, item: &mut Item) {
        if let (Item::Letter { body, .. }, Some(draft)) = (item, self.outbox.get(number)) {
            *body = draft.body.bytes();
        }
    }

    /// Like `letter`, but omits the body, which may be on disk and is not needed to choose a path.
    pub(super) fn letter_head(&mut self, turn: Turn, cx: &Cx<'_, Self>) -> Option<Item> {
        let date = self.date(cx);
        let draft = self.outbox.get(turn.1)?;
        let (after, order) = self.order_of(draft, turn, date, cx);
        let about = draft.about.filter(|_| draft.kind == Kind::Hold);
        Some(Item::Letter {
            id: draft.id,
            kind: draft.kind,
            left: draft.until.since(date),
            after,
            order,
            to: about.map(|(whom, _)| whom),
            topic: draft.topic.clone(),
            body: Bytes::new(),
            headers: draft.headers.clone(),
        })
    }

    /// Requeues an item that could not be sent.
    pub(super) fn put_back(&mut self, who: Public, id: Id, what: What) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        match what {
            What::Live => person.live.push_front(id),
            What::Draft(number) => {
                let turn = self.outbox.get(number).map(|draft| (draft.lane(), number));
                person
                    .due
                    .extend(turn.filter(|it| person.open.contains(it)));
            }
        }
    }

    /// Selects a path, and records any switch.
    pub(super) fn path_to(
        &mut self,
        who: Public,
        wish: Wish,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Path> {
        let person = self.people.get_mut(who)?;
        let (path, change) = person.paths.choose(wish, cx.now(), cx.config())?;
        if let Some(change) = change {
            tell(who, &change, cx);
        }
        Some(path)
    }

    /// Encrypts items for a contact, with this peer's card if the contact may not have it. `path`
    /// is `None` if a friend takes the parcel there.
    pub(crate) fn seal(
        &mut self,
        who: Public,
        items: Vec<Item>,
        path: Option<Path>,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Vec<u8>> {
        let person = self.people.get_mut(who)?;
        let to = person.card.sealing;
        if person.sealer.as_ref().is_none_or(|sealer| sealer.to != to) {
            person.sealer = self.identity.sealer(to, cx.rng());
        }
        // A receiver that has removed this peer needs the card to acknowledge what is forwarded.
        let forwards = items.iter().any(|item| item.forwarded().is_some());
        let is_private = person.is_private
            || !cx.config().has_plain()
            || path.is_some_and(|path| cx.config().is_private(path));
        let card = (!person.has_card || forwards).then(|| self.identity.card(is_private).clone());
        let parcel = Parcel { card, items };
        person.sealer.as_mut()?.seal(&parcel.encode())
    }

    /// Starts or restarts a flight on this path.
    fn launch(&mut self, who: Public, id: Id, path: Path, cx: &mut Cx<'_, Self>) {
        let (now, config) = (cx.now(), cx.config());
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let hedge = person.paths.hedge(path, config);
        let Some(flight) = person.flights.get_mut(&id) else {
            return;
        };
        flight.restart(path);
        flight.hedge = flight.paths.is_empty().then_some(now + hedge);
        let is_message = flight.what != What::Live;
        if !self.pacer.has_queue(path) {
            person.unanswered.get_or_insert(now);
            self.has_left(who, id, cx);
        }
        cx.step(operation(), |step| {
            let step = step.named("try").with("id", id.to_string());
            step.with("carrier", carrier_name(path, config))
        });
        self.send_round(who, id, path, false, cx);
        if let Some(person) = self.people.get_mut(who).filter(|_| is_message)
            && let Some(flight) = person.flights.get(&id)
        {
            person.sending.insert(flight.lane(), path);
            person.pipes.entry(path).or_default().admitted = flight.turn;
        }
    }

    /// Notes that a frame of a flight has been handed to its carrier.
    pub(super) fn has_left(&mut self, who: Public, id: Id, cx: &mut Cx<'_, Self>) {
        let flight = self.people.get(who).and_then(|it| it.flights.get(&id));
        match flight.map(|flight| flight.what) {
            Some(What::Draft(number)) => self.advance(number, State::Sent, cx),
            Some(What::Live) => self.requests.left(id, cx.now()),
            None => {}
        }
    }

    /// Handles a `GOT`, which tells the units of a parcel that have arrived.
    pub(super) fn got(&mut self, from: Path, parcel: u64, there: &[u8], cx: &mut Cx<'_, Self>) {
        if self.got_for_batch(from, parcel, there, cx) {
            return;
        }
        let (now, config) = (cx.now(), cx.config());
        let found = self.people.find_flight(parcel).and_then(|(who, id)| {
            let person = self.people.get_mut(who)?;
            let flight = person.flights.get(&id).filter(|it| it.hears(from))?;
            // The next round would follow this unauthenticated frame onto a plain path.
            if flight.is_private && !config.is_private(from) {
                return None;
            }
            let sent_by = flight.path?;
            let limits = self.pacer.limits(sent_by, config);
            let sample = person.take_got(sent_by, (parcel, there), limits, now);
            let rtt = person.paths.rtt(sent_by).unwrap_or_default();
            let flight = person.flights.get_mut(&id)?;
            if let Some(news) = flight.got(from, there, rtt, now) {
                if let Some((bytes, took)) = sample.or((flight.len() < LARGE).then_some(news)) {
                    person.paths.carried(from, bytes, took);
                }
                if flight.again.is_some() {
                    flight.due = flight.due.max(now + person.paths.patience(from, config));
                }
                // A `GOT` is unauthenticated, but continuing costs nothing.
                person.unanswered = Some(now);
                person.pipes.entry(from).or_default();
            }
            Some(who)
        });
        if let Some(who) = found {
            self.use_window(who, cx);
        }
    }

    /// Handles an authenticated sign of life from a contact.
    pub(super) fn alive(
        &mut self,
        who: Public,
        path: Option<Path>,
        is_fresh: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        self.confirm_member(who, cx);
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        if let Some(path) = path {
            person.paths.heard(path, now);
            if is_fresh {
                person.paths.prove(path);
            }
            person.unanswered = None;
            person.pause = Duration::ZERO;
            let was_silent = person.is_silent();
            if was_silent && cx.config().is_private(path) {
                person.paths.close_plain(cx.config());
            }
            (person.pace, person.is_away) = (Pace::Live, false);
            if was_silent {
                self.upcalls.reachable(who);
            }
            if was_silent && person.is_friend {
                self.entrust_all(cx);
            }
            self.people.met_on(who, path, cx);
        }
    }

    /// Handles an unauthenticated sign of life. A silent contact moves to probing.
    pub(super) fn maybe_alive(&mut self, who: Public, path: Path, cx: &mut Cx<'_, Self>) {
        self.confirm_member(who, cx);
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        person.paths.seen(path, cx.now());
        if cx.config().is_private(path) && !person.paths.has_private(cx.now(), cx.config()) {
            // Private traffic has no other path while this one is suspended.
            person.paths.heard(path, cx.now());
        }
        if person.is_silent() {
            if cx.config().is_private(path) {
                person.paths.close_plain(cx.config());
            }
            person.paths.heard(path, cx.now());
            person.pace = Pace::Probing;
            person.unanswered = None;
            self.upcalls.reachable(who);
            if person.is_friend {
                self.entrust_all(cx);
            }
        }
    }

    /// Handles the acknowledgement of a message, request or response.
    pub(super) fn acknowledged(
        &mut self,
        who: Public,
        id: Id,
        refused: Option<Refusal>,
        path: Option<Path>,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let flight = self.people.get_mut(who).and_then(|person| {
            let flight = person.finish_flight(id, now)?;
            if let Some(path) = path.filter(|path| flight.paths.contains(path)) {
                let rtt = flight.is_first && flight.paths.len() == 1;
                let rtt = rtt.then(|| now.since(flight.sent));
                person.paths.answered(path, rtt);
            }
            Some(flight)
        });
        if let Some((flight, path)) = flight.as_ref().zip(path) {
            self.judge_routes(who, flight, path, now);
        }
        if flight.is_some_and(|flight| flight.what == What::Live) {
            return;
        }
        let Some(number) = self.outbox.find(who, id) else {
            return;
        };
        let state = refused.map_or(State::Delivered, State::Refused);
        self.advance(number, state, cx);
    }

    /// Moves a message to `state`, saves it if necessary, and reports the change.
    pub(crate) fn advance(&mut self, number: u64, state: State, cx: &mut Cx<'_, Self>) {
        let was_open = self
            .outbox
            .get(number)
            .is_some_and(|it| !it.state.is_final());
        let Some(row) = self.outbox.advance(number, state) else {
            return;
        };
        let Some(draft) = self.outbox.get(number) else {
            return;
        };
        let (to, id, kind, about) = (draft.to, draft.id, draft.kind, draft.about);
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
            && let Some(person) = self.people.get_mut(to)
        {
            person.remove_flight(id);
            person.backoff = Backoff::default();
            for is_large in [false, true] {
                person.open.remove(&((priority, is_large), number));
                person.due.remove(&((priority, is_large), number));
            }
        }
        match kind {
            Kind::Own => {
                cx.emit(Event::Progress { to, id, state });
                if state.is_final() {
                    self.take_back(to, id, cx);
                }
            }
            Kind::Hold => self.entrusted(to, about, state, cx),
            Kind::Forward => {
                if let (State::Refused(Refusal::Unreadable), Some((sender, _))) = (state, about) {
                    self.pass_card(to, sender, cx);
                }
            }
        }
    }

    /// Requeues everything in flight, to be encrypted for the contact's new key.
    pub(super) fn seal_anew(&mut self, who: Public) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let flights = Vec::from_iter(person.flights.iter().map(|(id, it)| (*id, it.what)));
        for (id, _) in &flights {
            person.remove_flight(*id);
        }
        for (id, what) in flights {
            self.put_back(who, id, what);
        }
    }
}

pub(super) fn send(path: Path, frame: Frame, cx: &mut Cx<'_, Mail>) {
    let carrier = path.carrier;
    cx.send(path.peer, Message { carrier, frame });
}

pub(super) const fn operation() -> Operation {
    Operation {
        protocol: "mail",
        number: 0,
    }
}

/// Records a path switch and its reason in the trace.
fn tell(who: Public, change: &Change, cx: &mut Cx<'_, Mail>) {
    let config = cx.config();
    let name = |path| carrier_name(path, config);
    cx.step(operation(), |step| {
        let to = &change.to;
        let step = step.named("path").with("who", who.short());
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

fn carrier_name(path: Path, config: &Config) -> &str {
    config.carrier(path.carrier).map_or("?", |it| &it.name)
}

impl Person {
    /// Returns whether anything is queued or in flight for the contact.
    pub(super) fn is_wanted(&self) -> bool {
        !self.due.is_empty() || !self.live.is_empty() || !self.flights.is_empty()
    }
}
