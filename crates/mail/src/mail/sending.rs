//! What leaves, by which path, and what is done when nobody answers.
//!
//! Each person has a pace of their own, so nobody waits for somebody else's silence:
//!
//! ```text
//!             ┌───────────── heard of them ────────────┐
//!             ▼                                        │
//!   probing: one message goes ahead ──4 × no answer──▶ silent: looked for after 1 s, 2 s … 5 min
//!             │           ▲                            ▲
//!          an answer      └── 4 × no answer ───────────┤
//!             ▼                                        │
//!   live: 20 messages at once, 2 large ones ───────────┘
//! ```
//!
//! Each priority has these windows to itself, so an urgent message never waits for a slot that bulk
//! traffic holds. On a fast path, `window` admits more short messages. Large ones, and transient
//! publications, share a congestion window in `rounds`.

mod retries;
mod rounds;
pub(super) mod window;

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::{Cx, Operation};

use super::Mail;
use super::holding::Backoff;
use super::people::{Pace, Person};
use super::routed::with_peer;
use crate::flight::{Flight, LARGE, What, has_unit};
use crate::frame::{Frame, Message};
use crate::headers::Priority;
use crate::keys::Public;
use crate::outbox::{Outbox, Turn};
use crate::parcel::{Id, Item, Kind, Parcel, Refusal};
use crate::paths::{Change, Path, Wish};
use crate::talk::{Config, Event, State};

/// Messages that are on their way to one person at once, and large ones of them.
pub(super) const AT_ONCE: usize = 20;
const LARGE_AT_ONCE: usize = 2;

impl Mail {
    /// Sends what can be sent to somebody now.
    pub(super) fn pump(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        self.review_credit(who, cx.now());
        while let Some(id) = self.next_resting(who, cx)
            && self.try_again(who, id, cx)
        {}
        let (mut stuck, mut needs_private) = (Vec::new(), false);
        while let Some((id, what, mut item, mut wish)) = self.next_for(who, cx) {
            let priority = item.headers().map(|headers| headers.priority);
            wish.barred = self.barred(who, &item);
            let path = self.path_to(who, wish, cx);
            // Without a path or a valid key nothing can leave. What only some paths may carry waits
            // alone.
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
                if let (Some(credit), What::Draft(number)) = (&mut person.credit, what) {
                    self.outbox.get(number).inspect(|it| credit.spend(it));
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
        self.set_alarm(who, cx);
        self.entrust(who, cx);
    }

    /// A flight that was given up while its receiver was silent, and can go on. One that needs a
    /// private path waits for that without holding up others.
    fn next_resting(&self, who: Public, cx: &Cx<'_, Self>) -> Option<Id> {
        let person = self.people.get(who)?;
        let has_private = person.paths.has_private(cx.now(), cx.config());
        let can_go = |flight: &Flight| has_private || !flight.is_private;
        let most = person.at_once();
        let mut under_way = [0; Priority::ALL.len()];
        for flight in person.flights.values().filter(|flight| !flight.rests()) {
            under_way[flight.priority as usize] += 1;
        }
        let is_spare = |what| self.is_forward(what) && self.has_spare_slot(person);
        let has_slot = |it: &Flight| under_way[it.priority as usize] < most || is_spare(it.what);
        let resting = person.flights.iter();
        let resting = resting.filter(|(_, it)| it.rests() && can_go(it) && has_slot(it));
        let (id, _) = resting.min_by_key(|(_, flight)| flight.priority)?;
        Some(*id)
    }

    /// Dequeues the next item for a contact. A message lacks its body.
    fn next_for(&mut self, who: Public, cx: &mut Cx<'_, Self>) -> Option<(Id, What, Item, Wish)> {
        let person = self.people.get_mut(who)?;
        let most = person.at_once();
        if most == 0 {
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
        let has_credit = |turn: &Turn| {
            let both = person.credit.zip(self.outbox.get(turn.1));
            both.is_none_or(|(credit, draft)| credit.covers(draft))
        };
        let mut heads = Priority::ALL
            .into_iter()
            .filter_map(|it| person.next_due(it));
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

    /// Returns it without its body, which may be on disk and is not needed to choose a path.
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

    /// Something could not leave: it is due again.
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

    /// Chooses a path, and records it if that is another than before.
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

    /// Begins to send a flight by this path, or begins again.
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
        let is_large = flight.len() >= LARGE;
        person.window.follow(path);
        if !self.pacer.has_queue(path) {
            person.unanswered.get_or_insert(now);
            self.has_left(who, id, cx);
        }
        cx.step(operation(), |step| {
            let step = step.named("try").with("id", id.to_string());
            step.with("carrier", carrier_name(path, config))
        });
        self.send_round(who, id, path, false, cx);
        if is_large {
            self.feed(who, path, cx);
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
            let flight = person.flights.get_mut(&id).filter(|it| it.hears(from))?;
            // The next round would follow this unauthenticated frame onto a plain path.
            if flight.is_private && !config.is_private(from) {
                return None;
            }
            let sent_by = flight.path?;
            let pipe = person.pipes.entry(sent_by).or_default();
            let sample = pipe.acknowledge(parcel, |unit| has_unit(there, unit), now);
            let rtt = pipe.congestion.rtt().unwrap_or_default();
            if let Some(news) = flight.got(from, there, rtt, now) {
                if let Some((bytes, took)) = sample.or((flight.len() < LARGE).then_some(news)) {
                    person.paths.carried(from, bytes, took);
                }
                if flight.again.is_some() {
                    flight.due = flight.due.max(now + person.paths.patience(from, config));
                }
                // Anybody could say so; but it costs nothing to go on.
                person.unanswered = Some(now);
                person.pipes.entry(from).or_default();
            }
            Some((who, sent_by))
        });
        if let Some((who, sent_by)) = found {
            self.feed(who, from, cx);
            if sent_by != from {
                self.feed(who, sent_by, cx);
            }
        }
    }

    /// Something came from somebody that nobody else can have sent.
    pub(super) fn alive(
        &mut self,
        who: Public,
        path: Option<Path>,
        is_fresh: bool,
        cx: &mut Cx<'_, Self>,
    ) {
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

    /// Somebody seems to be there: one message goes ahead.
    pub(super) fn maybe_alive(&mut self, who: Public, path: Path, cx: &mut Cx<'_, Self>) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        person.paths.seen(path, cx.now());
        if cx.config().is_private(path) && !person.paths.has_private(cx.now(), cx.config()) {
            // Private work has no other path to take while this one rests.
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

    /// Something that was sent is acknowledged.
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
            let flight = person.flights.remove(&id)?;
            if let Some(path) = path.filter(|path| flight.paths.contains(path)) {
                let rtt = flight.is_first && flight.paths.len() == 1;
                let rtt = rtt.then(|| now.since(flight.sent));
                person.paths.answered(path, rtt);
                person.window.adapt(&flight, path, rtt);
            }
            Some(flight)
        });
        if let Some((flight, path)) = flight.as_ref().zip(path) {
            self.judge_routes(who, flight, path, now);
        }
        if let Some(flight) = flight.as_ref().filter(|it| it.len() >= LARGE)
            && let Some((path, person)) = flight.path.zip(self.people.get_mut(who))
            && let Some(pipe) = person.pipes.get_mut(&path)
        {
            pipe.acknowledge(flight.parcel, |_| true, now);
            self.feed(who, path, cx);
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

    /// A message has come further: on disk if that matters, and told.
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
            person.flights.remove(&id);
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

    /// Puts everything in flight back in line, to be encrypted for the contact's new key.
    pub(super) fn seal_anew(&mut self, who: Public) {
        let flights = match self.people.get_mut(who) {
            Some(person) => core::mem::take(&mut person.flights),
            None => return,
        };
        for (id, flight) in flights {
            self.put_back(who, id, flight.what);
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

/// Records which path is taken from now on, and why.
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
    /// How many messages may be on their way to them now.
    const fn at_once(&self) -> usize {
        match self.pace {
            Pace::Silent { .. } => 0,
            Pace::Probing => 1,
            Pace::Live => AT_ONCE,
        }
    }

    /// Returns the next message of a priority, if its window has a free slot.
    pub(super) fn next_due(&self, priority: Priority) -> Option<Turn> {
        let turn = *self.due.range(((priority, false), 0)..).next()?;
        let ((_, is_large), _) = Some(turn).filter(|turn| turn.0.0 == priority)?;
        let flights = self.flights.values().filter(|flight| {
            let is_alike = (flight.len() >= LARGE) == is_large;
            is_alike && flight.what != What::Live && !flight.rests()
        });
        // On a slow link, a second large message could arrive minutes before the first.
        let slots = |flight: &Flight| {
            if is_large && !flight.slack.is_zero() {
                LARGE_AT_ONCE
            } else {
                1
            }
        };
        let (mut used, mut count, mut bytes) = (0, 0, 0);
        for flight in flights {
            (count, bytes) = (count + 1, bytes + flight.len());
            if flight.priority == priority {
                used += slots(flight);
            }
        }
        let has_slot = match self.pace {
            Pace::Live if is_large => used < LARGE_AT_ONCE,
            Pace::Live => used < AT_ONCE || self.window.has_slot(count, bytes),
            _ => used < self.at_once(),
        };
        has_slot.then_some(turn)
    }

    /// Whether something waits for them.
    pub(super) fn is_wanted(&self) -> bool {
        !self.due.is_empty() || !self.live.is_empty() || !self.flights.is_empty()
    }
}
