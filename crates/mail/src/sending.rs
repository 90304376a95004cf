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
//! traffic holds.

use core::time::Duration;

use peerglass_core::{Cx, Operation, Time};

use crate::flight::{Flight, What};
use crate::frame::{Frame, Message};
use crate::gateways::with_peer;
use crate::headers::Priority;
use crate::holding::Backoff;
use crate::keys::Public;
use crate::mail::Mail;
use crate::outbox::{Draft, Outbox};
use crate::parcel::{Id, Item, Kind, Parcel, Refusal};
use crate::paths::{Change, Path, Wish};
use crate::people::{Pace, Person, Turn};
use crate::presence::SHORTEST_SILENCE;
use crate::seal::Sealer;
use crate::talk::{Event, State, Timer};

/// Bodies of this size and more let words pass.
pub(crate) const LARGE: usize = 16 << 10;
/// Messages that are on their way to one person at once, and large ones of them.
pub(crate) const AT_ONCE: usize = 20;
const LARGE_AT_ONCE: usize = 2;
/// So many times the patience with a path, and somebody counts as silent.
const SILENCE: u32 = 4;
/// Maximum pause between attempts at a peer that is present but acknowledges nothing.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

impl Mail {
    /// Sends what can be sent to somebody now.
    pub(crate) fn pump(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        while let Some(id) = self.next_resting(who, cx)
            && self.try_again(who, id, cx)
        {}
        let mut stuck = Vec::new();
        while let Some((id, what, item, mut wish)) = self.next_for(who, cx) {
            let priority = item.headers().map(|headers| headers.priority);
            wish.barred = self.barred(who, &item);
            let path = self.path_to(who, wish, cx);
            // Without a path or a valid key nothing can leave. What only some paths may carry waits
            // alone.
            let Some((path, sealed)) = path.and_then(|path| {
                let items = self.with_acks(who, item, path);
                let sealed = self.seal(who, items, cx);
                sealed.map(|sealed| (path, sealed))
            }) else {
                stuck.push((id, what));
                if wish.is_private || wish.barred != 0 {
                    continue;
                }
                break;
            };
            let mut flight = Flight::new(what, sealed, cx.rng().bits());
            flight.priority = priority.unwrap_or_default();
            if let Some(person) = self.people.get_mut(who) {
                person.flights.insert(id, flight);
            }
            self.launch(who, id, path, cx);
        }
        for (id, what) in stuck {
            self.put_back(who, id, what);
        }
        self.seek(who, cx);
        self.set_alarm(who, cx);
        self.entrust(who, cx);
    }

    /// A flight that was given up while its receiver was silent, and can go on. One that needs a
    /// private path waits for that without holding up others.
    fn next_resting(&self, who: Public, cx: &Cx<'_, Self>) -> Option<Id> {
        let person = self.people.get(who)?;
        let has_private = person.paths.has_private(cx.now(), cx.config());
        let can_go = |flight: &Flight| has_private || !self.is_private(flight.what);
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

    /// What is next for somebody, taken off the list of what is due.
    fn next_for(&mut self, who: Public, cx: &mut Cx<'_, Self>) -> Option<(Id, What, Item, Wish)> {
        let person = self.people.get_mut(who)?;
        let most = person.at_once();
        if most == 0 {
            return None;
        }
        while let Some(id) = person.live.pop_front() {
            if let Some(item) = self.requests.item(id, cx.now()) {
                return Some((id, What::Live, item, Wish::default()));
            }
        }
        let first = Priority::ALL.into_iter().find_map(|it| person.next_due(it));
        let turn = first.or_else(|| self.spare_turn(who))?;
        self.people.get_mut(who)?.due.remove(&turn);
        let item = self.letter(who, turn, cx)?;
        let draft = self.outbox.get(turn.1)?;
        let wish = Wish {
            bytes: draft.body.len(),
            is_private: draft.is_private,
            ..Wish::default()
        };
        Some((draft.id, What::Draft(turn.1), item, wish))
    }

    /// Returns a waiting message as it goes into a parcel.
    pub(crate) fn letter(&mut self, who: Public, turn: Turn, cx: &Cx<'_, Self>) -> Option<Item> {
        let date = self.date(cx);
        let draft = self.outbox.get(turn.1)?;
        // Only messages for the application are handed over in order.
        let is_own = |draft: &&Draft| draft.kind == Kind::Own;
        let earlier = self.people.get(who)?.open.range((turn.0, 0)..turn).rev();
        let mut earlier = earlier.filter_map(|(_, number)| self.outbox.get(*number));
        let before = is_own(&draft).then(|| earlier.find(is_own)).flatten();
        let about = draft.about.filter(|_| draft.kind == Kind::Hold);
        Some(Item::Letter {
            id: draft.id,
            kind: draft.kind,
            left: draft.until.since(date),
            after: before.map(|before| before.id),
            to: about.map(|(whom, _)| whom),
            topic: draft.topic.clone(),
            body: draft.body.clone(),
            headers: draft.headers.clone(),
        })
    }

    /// Something could not leave: it is due again.
    pub(crate) fn put_back(&mut self, who: Public, id: Id, what: What) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        match what {
            What::Live => person.live.push_front(id),
            What::Draft(number) => {
                let turn = person.open.iter().find(|turn| turn.1 == number);
                person.due.extend(turn.copied());
            }
        }
    }

    /// Chooses a path, and records it if that is another than before.
    pub(crate) fn path_to(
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

    /// Seals things for somebody, with one's card if they may not have it.
    pub(crate) fn seal(
        &mut self,
        who: Public,
        items: Vec<Item>,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Vec<u8>> {
        let person = self.people.get_mut(who)?;
        let to = person.card.sealing;
        if person.sealer.as_ref().is_none_or(|sealer| sealer.to != to) {
            let seed = self.pool.draw(cx.rng());
            person.sealer = Sealer::new(&self.secret, to, seed);
        }
        // A receiver that has removed this peer needs the card to acknowledge what is forwarded.
        let forwards = items.iter().any(|item| item.forwarded().is_some());
        let card = (!person.has_card || forwards).then(|| self.card.clone());
        let parcel = Parcel { card, items };
        person.sealer.as_mut()?.seal(&parcel.encode())
    }

    /// Sends the next round of a flight by this path.
    fn launch(&mut self, who: Public, id: Id, path: Path, cx: &mut Cx<'_, Self>) {
        let (now, config) = (cx.now(), cx.config());
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let patience = person.paths.patience(path, config);
        let hedge = person.paths.hedge(path, config);
        let Some(flight) = person.flights.get_mut(&id) else {
            return;
        };
        let frames = flight.round_within(self.pacer.limits(path, config), now);
        flight.hedge = flight.paths.is_empty().then_some(now + hedge);
        if !flight.paths.contains(&path) {
            flight.paths.push(path);
        }
        flight.due = now + patience;
        if !self.pacer.has_queue(path) {
            person.unanswered.get_or_insert(now);
            self.has_left(who, id, cx);
        }
        cx.step(operation(), |step| {
            let carrier = config
                .carrier(path.carrier)
                .map_or("?", |carrier| &carrier.name);
            step.named("try")
                .with("id", id.to_string())
                .with("carrier", carrier)
        });
        for frame in frames {
            send(path, frame, cx);
        }
    }

    /// Notes that a frame of a flight has been handed to its carrier.
    pub(crate) fn has_left(&mut self, who: Public, id: Id, cx: &mut Cx<'_, Self>) {
        let flight = self.people.get(who).and_then(|it| it.flights.get(&id));
        match flight.map(|flight| flight.what) {
            Some(What::Draft(number)) => self.advance(number, State::Sent, cx),
            Some(What::Live) => self.requests.left(id, cx.now()),
            None => {}
        }
    }

    /// Somebody tells which units of a parcel have come.
    pub(crate) fn got(&mut self, from: Path, parcel: u64, there: &[u8], cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let found = self.people.known.iter_mut().find_map(|(who, person)| {
            let mut flights = person.flights.iter_mut();
            let (id, flight) = flights.find(|(_, flight)| flight.parcel == parcel)?;
            let (bytes, took) = flight.got(there, now)?;
            if flight.rests() {
                // It has no path to go on by, until its turn comes again.
                flight.again = None;
            }
            person.paths.carried(from, bytes, took);
            // Anybody could say so; but it costs nothing to go on.
            person.unanswered = Some(now);
            Some((*who, *id, flight.again == Some(now)))
        });
        if let Some((who, id, is_over)) = found {
            if is_over {
                self.launch(who, id, from, cx);
            }
            self.set_alarm(who, cx);
        }
    }

    /// Something came from somebody that nobody else can have sent.
    pub(crate) fn alive(&mut self, who: Public, path: Option<Path>, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        if let Some(path) = path {
            person.paths.heard(path, now);
            person.unanswered = None;
            person.pause = Duration::ZERO;
            let was_silent = person.is_silent();
            (person.pace, person.is_away) = (Pace::Live, false);
            if was_silent && self.controls.is_some() {
                self.reachable.insert(who);
            }
            if was_silent && person.is_friend {
                self.entrust_all(cx);
            }
        }
    }

    /// Somebody seems to be there: one message goes ahead.
    pub(crate) fn maybe_alive(&mut self, who: Public, path: Path, cx: &mut Cx<'_, Self>) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        person.paths.seen(path, cx.now());
        if person.is_silent() {
            person.paths.heard(path, cx.now());
            person.pace = Pace::Probing;
            person.unanswered = None;
            if self.controls.is_some() {
                self.reachable.insert(who);
            }
            if person.is_friend {
                self.entrust_all(cx);
            }
        }
    }

    /// Something that was sent is acknowledged.
    pub(crate) fn acknowledged(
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
                person
                    .paths
                    .answered(path, rtt.then(|| now.since(flight.sent)));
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

    /// A message has come further: on disk if that matters, and told.
    pub(crate) fn advance(&mut self, number: u64, state: State, cx: &mut Cx<'_, Self>) {
        let Some(row) = self.outbox.advance(number, state) else {
            return;
        };
        if let Some(row) = row {
            cx.save((Outbox::ROW, number), row);
        }
        let Some(draft) = self.outbox.get(number) else {
            return;
        };
        let (to, id, kind, about) = (draft.to, draft.id, draft.kind, draft.about);
        let priority = draft.headers.priority;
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

    /// The alarm of somebody went off.
    pub(crate) fn look_after(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        if person.alarm.is_none_or(|alarm| alarm > now) {
            return;
        }
        person.alarm = None;
        self.go_on(who, cx);
        self.hedge(who, cx);
        let lost = self.lost_flights(who, now);
        if !lost.is_empty() && !self.fall_silent(who, cx) {
            for id in lost {
                self.try_again(who, id, cx);
            }
        }
        self.pump(who, cx);
    }

    /// Sends the next rounds of large parcels whose last rounds are over.
    fn go_on(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get(who) else {
            return;
        };
        let is_over = |it: &Flight| !it.is_queued() && it.again.is_some_and(|again| again <= now);
        let over = person.flights.iter().filter(|(_, flight)| is_over(flight));
        let over = over.filter_map(|(id, flight)| Some((*id, *flight.paths.first()?)));
        for (id, path) in over.collect::<Vec<_>>() {
            self.launch(who, id, path, cx);
        }
    }

    /// Sends by a second path what takes long by the first.
    fn hedge(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let mut late = Vec::new();
        for (id, flight) in &mut person.flights {
            let is_awaited = flight.due > now || flight.is_queued();
            if flight.hedge.is_some_and(|hedge| hedge <= now) && is_awaited {
                flight.hedge = None;
                late.push((
                    *id,
                    flight.paths.first().copied(),
                    flight.what,
                    flight.len(),
                ));
            }
        }
        for (id, except, what, bytes) in late {
            let wish = Wish {
                bytes,
                is_private: self.is_private(what),
                except,
                barred: self.barred_flight(who, id),
            };
            if let Some(path) = self.path_to(who, wish, cx) {
                self.launch(who, id, path, cx);
            }
        }
    }

    fn is_private(&self, what: What) -> bool {
        match what {
            What::Draft(number) => self
                .outbox
                .get(number)
                .is_some_and(|draft| draft.is_private),
            What::Live => false,
        }
    }

    /// Flights that nobody has answered in time. Each path has failed once, however many there are.
    fn lost_flights(&mut self, who: Public, now: Time) -> Vec<Id> {
        let Some(person) = self.people.get_mut(who) else {
            return Vec::new();
        };
        let (mut lost, mut failed) = (Vec::new(), Vec::new());
        for (id, flight) in &mut person.flights {
            if flight.due <= now && !flight.is_queued() {
                failed.append(&mut flight.paths);
                flight.lose();
                lost.push(*id);
            }
        }
        failed.sort_unstable();
        failed.dedup();
        failed
            .into_iter()
            .for_each(|path| person.paths.failed(path, now));
        lost
    }

    /// Sends something again. False if there is no path for it: then it rests.
    fn try_again(&mut self, who: Public, id: Id, cx: &mut Cx<'_, Self>) -> bool {
        let person = self.people.get(who);
        let flight = person.and_then(|person| person.flights.get(&id));
        let Some((what, bytes)) = flight.map(|flight| (flight.what, flight.len())) else {
            return false;
        };
        if what == What::Live {
            // It is sealed anew, because it says how old it is; or not, if nobody waits for it.
            if let Some(person) = self.people.get_mut(who) {
                person.flights.remove(&id);
                person.live.push_back(id);
            }
            return true;
        }
        let wish = Wish {
            bytes,
            is_private: self.is_private(what),
            except: None,
            barred: self.barred_flight(who, id),
        };
        let path = self.path_to(who, wish, cx);
        if let Some(path) = path {
            self.launch(who, id, path, cx);
        } else if let Some(person) = self.people.get_mut(who) {
            if wish.barred != 0 {
                // As a flight that rests, it would hold up those that the routes do carry.
                person.flights.remove(&id);
                self.put_back(who, id, what);
                return true;
            }
            person.flights.entry(id).and_modify(Flight::rest);
        }
        path.is_some()
    }

    /// Whether somebody has not answered for so long that it makes no sense to go on.
    fn fall_silent(&mut self, who: Public, cx: &mut Cx<'_, Self>) -> bool {
        let (now, config) = (cx.now(), cx.config());
        let Some(person) = self.people.get_mut(who) else {
            return false;
        };
        let patience = person.paths.iter().filter(|path| path.heard.is_some());
        let patience = patience
            .map(|it| {
                person.paths.patience(it.path, config) + self.pacer.limits(it.path, config).slack
            })
            .max();
        let patience = patience.unwrap_or_default() * SILENCE;
        if person.unanswered.is_none_or(|since| now < since + patience) {
            return false;
        }
        person.flights.values_mut().for_each(Flight::rest);
        (person.unanswered, person.is_away) = (None, true);
        person.pause = (person.pause * 2).clamp(SHORTEST_SILENCE, LONGEST_PAUSE);
        person.pace = Pace::Silent {
            delay: person.pause,
            next: now + person.pause,
        };
        let waiting = person.open.len();
        cx.step(operation(), |step| {
            let step = step.named("silent").with("who", who.short());
            step.with("waiting", waiting)
        });
        true
    }

    /// A carrier says that nobody is at some addresses: what is on its way there goes elsewhere.
    pub(crate) fn lose(&mut self, is_lost: impl Fn(Path) -> bool, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let mut affected = Vec::new();
        for (who, person) in &mut self.people.known {
            let paths = person.paths.iter().map(|known| known.path);
            let lost: Vec<Path> = paths.filter(|path| is_lost(*path)).collect();
            for path in &lost {
                person.paths.lost(*path, now);
            }
            for flight in person.flights.values_mut() {
                if !flight.rests() && flight.paths.iter().any(|path| lost.contains(path)) {
                    flight.hedge = Some(now);
                    affected.push(*who);
                }
            }
        }
        affected.dedup();
        for who in affected {
            self.set_alarm(who, cx);
        }
    }

    /// Sees to it that somebody is looked after when something is next to be done.
    pub(crate) fn set_alarm(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let next = match person.pace {
            Pace::Silent { next, .. } => person.is_wanted().then_some(next),
            _ => person.flights.values().map(Flight::next).min(),
        };
        if let Some(next) = next.filter(|next| *next < Time::MAX)
            && person.alarm.is_none_or(|alarm| next < alarm)
        {
            person.alarm = Some(next);
            cx.wake_in(next.since(now), Timer::Person(who));
        }
    }

    /// Puts everything in flight back in line, to be encrypted for the contact's new key.
    pub(crate) fn seal_anew(&mut self, who: Public) {
        let flights = match self.people.get_mut(who) {
            Some(person) => core::mem::take(&mut person.flights),
            None => return,
        };
        for (id, flight) in flights {
            self.put_back(who, id, flight.what);
        }
    }
}

pub(crate) fn send(path: Path, frame: Frame, cx: &mut Cx<'_, Mail>) {
    let carrier = path.carrier;
    cx.send(path.peer, Message { carrier, frame });
}

pub(crate) const fn operation() -> Operation {
    Operation {
        protocol: "mail",
        number: 0,
    }
}

/// Records which path is taken from now on, and why.
fn tell(who: Public, change: &Change, cx: &mut Cx<'_, Mail>) {
    let config = cx.config();
    let name = |path: Path| {
        config
            .carrier(path.carrier)
            .map_or("?", |carrier| &carrier.name)
    };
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
    fn next_due(&self, priority: Priority) -> Option<Turn> {
        let turn = *self.due.range(((priority, false), 0)..).next()?;
        let ((_, is_large), _) = Some(turn).filter(|turn| turn.0.0 == priority)?;
        let flights = self.flights.values().filter(|flight| {
            let is_alike = flight.priority == priority && (flight.len() >= LARGE) == is_large;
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
        let window = if is_large { LARGE_AT_ONCE } else { AT_ONCE };
        (flights.map(slots).sum::<usize>() < window.min(self.at_once())).then_some(turn)
    }

    /// Whether something waits for them.
    pub(crate) fn is_wanted(&self) -> bool {
        !self.due.is_empty() || !self.live.is_empty() || !self.flights.is_empty()
    }
}
