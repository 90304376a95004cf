//! Contacts: their cards, paths, queues and messages in flight.
//!
//! A `Person` is a contact. A *stranger* is a peer that is not a contact.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::internal::Alarm;
use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};
use peerglass_core::{Cx, Saved, Time};

use super::Mail;
use super::holding::Backoff;
use super::privacy::PrivateSearch;
use super::receiving::PendingAcks;
use super::room::{Credit, Refused};
use crate::card::Card;
use crate::flight::Flight;
use crate::headers::Lane;
use crate::keys::Public;
use crate::outbox::{Outbox, Turn};
use crate::parcel::{Id, Kind, Sequence};
use crate::paths::{Path, Paths, is_route};
use crate::pipe::{BatchQueue, Pipe};
use crate::seal::Sealer;
use crate::talk::{Config, Contact, Event, Strangers};

/// The maximum number of strangers that are remembered, so that each is reported once.
const STRANGERS: usize = 1_024;

/// A contact's liveness, which determines how much is sent to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    /// The contact is unresponsive, and is searched for with exponential backoff.
    Silent { delay: Duration, next: Time },
    /// The contact may be back. One message is sent as a probe.
    Probing,
    /// The contact responds.
    Live,
}

/// The origin of a contact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// Added by the application.
    Chosen,
    /// Added automatically under [`Strangers::Welcome`].
    Welcomed,
    /// Introduced by a gateway, which alone vouches for it.
    Introduced,
    /// A member of the group. It is trusted, but is evicted like a visitor.
    Member,
}

/// A contact.
#[derive(Clone, Debug)]
pub(crate) struct Person {
    row: u64,
    /// Whether the contact is in [`People::active`].
    is_active: bool,
    /// The card of the highest precedence, and the latest of the other kind, plain or private.
    pub(crate) card: Card,
    pub(super) other_card: Option<Card>,
    /// Whether the contact was met on a private carrier, and never on a plain one.
    pub(super) is_private: bool,
    pub(super) private_search: PrivateSearch,
    pub(super) is_friend: bool,
    pub(super) standing: Standing,
    /// Whether the contact has not been heard since this peer got its current invitation.
    pub(super) is_former: bool,
    /// When a visitor was last heard, or first found absent after a restart.
    pub(super) last_seen: Option<Time>,
    /// Whether the contact has encrypted for this peer's current key, and so needs no card.
    pub(super) has_card: bool,
    pub(super) sealer: Option<Sealer>,
    pub(crate) paths: Paths,
    pub(super) pace: Pace,
    /// Whether an attempt to reach the contact has failed since it last responded. If so, friends
    /// are asked to store and forward.
    pub(super) is_away: bool,
    pub(super) backoff: Backoff,
    /// The last backoff before a search, while the contact announces itself but acknowledges
    /// nothing.
    pub(super) pause: Duration,
    /// The start of the current wait for a response.
    pub(super) unanswered: Option<Time>,
    /// The ids of messages, and of the requests that their receiver saves.
    pub(super) message_ids: Sequence,
    pub(super) request_ids: Sequence,
    /// The position of the latest message.
    pub(super) position: u64,
    /// The messages that have not reached a final state.
    pub(crate) open: BTreeSet<Turn>,
    /// The open messages that are not in flight.
    pub(super) due: BTreeSet<Turn>,
    /// Forwarded letters that the contact cannot accept yet, by id and number.
    pub(super) deferred: VecDeque<(Id, u64)>,
    /// The path of the latest message of each lane, whose window the next one waits for.
    pub(super) sending: BTreeMap<Lane, Path>,
    /// `None`: the contact's inbox is not known to be full.
    pub(super) credit: Option<Credit>,
    pub(super) refused: Refused,
    /// The requests and responses that wait to be sent.
    pub(super) live: VecDeque<Id>,
    pub(super) flights: BTreeMap<Id, Flight>,
    pub(super) pipes: BTreeMap<Path, Pipe>,
    /// The unsent transient publications: plain, then private.
    pub(super) queues: [BatchQueue; 2],
    pub(super) pending: PendingAcks,
    pub(super) alarm: Alarm,
}

impl Person {
    fn new(row: u64, card: Card, is_friend: bool) -> Self {
        Self {
            row,
            is_active: false,
            card,
            other_card: None,
            is_private: false,
            private_search: PrivateSearch::default(),
            is_friend,
            standing: Standing::Chosen,
            is_former: false,
            last_seen: None,
            has_card: false,
            sealer: None,
            paths: Paths::default(),
            pace: Pace::Silent {
                delay: Duration::ZERO,
                next: Time::ZERO,
            },
            is_away: false,
            backoff: Backoff::default(),
            pause: Duration::ZERO,
            unanswered: None,
            message_ids: Sequence::default(),
            request_ids: Sequence::default(),
            position: 0,
            open: BTreeSet::new(),
            due: BTreeSet::new(),
            deferred: VecDeque::new(),
            sending: BTreeMap::new(),
            credit: None,
            refused: Refused::default(),
            live: VecDeque::new(),
            flights: BTreeMap::new(),
            pipes: BTreeMap::new(),
            queues: Default::default(),
            pending: PendingAcks::default(),
            alarm: Alarm::default(),
        }
    }

    fn save(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, self.card.bytes());
        put_varint_field(&mut out, 2, self.is_friend.into());
        put_varint_field(&mut out, 3, self.is_welcomed().into());
        put_varint_field(&mut out, 4, self.is_introduced().into());
        if let Some(card) = &self.other_card {
            put_bytes_field(&mut out, 5, card.bytes());
        }
        if self.is_private {
            put_varint_field(&mut out, 6, 1);
        }
        if self.standing == Standing::Member {
            put_varint_field(&mut out, 7, 1);
        }
        if self.is_former {
            put_varint_field(&mut out, 8, 1);
        }
        out
    }

    fn restore(row: u64, bytes: &[u8]) -> Option<Self> {
        let (mut card, mut is_friend, mut fields) = (None, false, FieldReader::new(bytes));
        let (mut is_welcomed, mut is_introduced, mut is_former) = (false, false, false);
        let (mut other_card, mut is_private, mut is_member) = (None, false, false);
        while let Some((field, value)) = fields.next().ok()? {
            match field {
                1 => card = Card::read(value.bytes().ok()?).ok(),
                2 => is_friend = value.varint().ok()? != 0,
                3 => is_welcomed = value.varint().ok()? != 0,
                4 => is_introduced = value.varint().ok()? != 0,
                5 => other_card = Card::read(value.bytes().ok()?).ok(),
                6 => is_private = value.varint().ok()? != 0,
                7 => is_member = value.varint().ok()? != 0,
                8 => is_former = value.varint().ok()? != 0,
                _ => {}
            }
        }
        let standing = match (is_introduced, is_welcomed, is_member) {
            (true, ..) => Standing::Introduced,
            (_, true, _) => Standing::Welcomed,
            (.., true) => Standing::Member,
            _ => Standing::Chosen,
        };
        Some(Self {
            other_card,
            is_private,
            standing,
            is_former,
            ..Self::new(row, card?, is_friend)
        })
    }

    /// Returns whether neither the application nor a group vouches for the contact.
    pub(crate) const fn is_welcomed(&self) -> bool {
        matches!(self.standing, Standing::Welcomed | Standing::Introduced)
    }

    pub(crate) const fn is_introduced(&self) -> bool {
        matches!(self.standing, Standing::Introduced)
    }

    /// Returns whether the contact responds.
    pub(super) fn is_here(&self) -> bool {
        self.pace == Pace::Live
    }

    pub(crate) fn is_silent(&self) -> bool {
        matches!(self.pace, Pace::Silent { .. })
    }

    /// Returns whether the contact is not silent, and was heard recently on an open path.
    pub(crate) fn is_near(&self, now: Time, announce: Duration) -> bool {
        !self.is_silent() && self.open_paths(now, announce).next().is_some()
    }

    /// Returns whether the contact was heard recently on an open path, even if it is silent now.
    /// With `is_private`, only private paths count.
    pub(crate) fn was_near(&self, is_private: bool, now: Time, config: &Config) -> bool {
        let mut paths = self.open_paths(now, config.announce);
        paths.any(|path| !is_private || config.is_private(path))
    }

    /// Returns whether the contact was heard recently on an open path that is not a route.
    pub(crate) fn is_heard_directly(&self, now: Time, announce: Duration) -> bool {
        let mut paths = self.open_paths(now, announce);
        paths.any(|path| !is_route(path.carrier))
    }

    fn open_paths(&self, now: Time, announce: Duration) -> impl Iterator<Item = Path> {
        let is_recent = move |heard| is_recent(heard, now, announce);
        let open = self.paths.iter().filter(|known| !known.is_gone);
        open.filter_map(move |it| it.heard.is_some_and(is_recent).then_some(it.path))
    }
}

fn is_recent(heard: Time, now: Time, announce: Duration) -> bool {
    now <= heard + announce * 3
}

/// The state kept about a peer that is not a contact.
#[derive(Clone, Copy, Debug)]
struct Stranger {
    has_written: bool,
    /// Whether it was only heard on private carriers.
    is_private: bool,
    /// Whether it has sent a plain card on a private carrier. Dialling that card's addresses could
    /// reveal this peer's own.
    is_suspect: bool,
}

/// All contacts, and the recently seen strangers.
#[derive(Clone, Debug, Default)]
pub(crate) struct People {
    pub(super) known: BTreeMap<Public, Person>,
    /// The friends, and at least the contacts that are near or have work pending. Searches for each
    /// message cover only these, so that contacts which have left cost no time.
    active: BTreeSet<Public>,
    next: u64,
    /// The number of times that any contact's card was replaced.
    pub(crate) changed_cards: u64,
    /// The strangers that were reported to the application.
    strangers: BTreeMap<Public, Stranger>,
    /// The keys of `strangers`, in eviction order.
    order: VecDeque<Public>,
}

impl People {
    const ROW: &'static str = "person";

    pub(super) fn restore(saved: &Saved) -> Self {
        let mut people = Self::default();
        for (row, bytes) in saved.row(Self::ROW) {
            people.next = row + 1;
            if let Some(person) = Person::restore(row, bytes) {
                people.known.insert(person.card.key, person);
            }
        }
        people
    }

    pub(crate) fn get(&self, who: Public) -> Option<&Person> {
        self.known.get(&who)
    }

    pub(crate) fn has(&self, who: Public) -> bool {
        self.known.contains_key(&who)
    }

    /// Returns whether a peer is a contact, and in a group not just a former member.
    pub(crate) fn is_current(&self, who: Public) -> bool {
        self.get(who).is_some_and(|person| !person.is_former)
    }

    /// Sets whether a contact is a former member, and returns whether that changed.
    pub(super) fn set_former(
        &mut self,
        who: Public,
        is_former: bool,
        cx: &mut Cx<'_, Mail>,
    ) -> bool {
        let Some(person) = self
            .known
            .get_mut(&who)
            .filter(|it| it.is_former != is_former)
        else {
            return false;
        };
        person.is_former = is_former;
        cx.save((Self::ROW, person.row), person.save());
        true
    }

    pub(crate) fn len(&self) -> usize {
        self.known.len()
    }

    /// Returns a value that changes whenever a contact is added or removed.
    pub(crate) fn revision(&self) -> (u64, usize) {
        (self.next, self.len())
    }

    /// Returns the keys of the contacts that pass a test, in order.
    pub(crate) fn select(&self, test: impl Fn(&Person) -> bool) -> Vec<Public> {
        let selected = self.known.iter().filter(|(_, person)| test(person));
        selected.map(|(who, _)| *who).collect()
    }

    /// Returns a peer that is no contact, and has sent more than its card.
    pub(crate) fn stranger_that_wrote(&self) -> Option<Public> {
        let mut strangers = self.strangers.iter();
        strangers.find_map(|(who, it)| it.has_written.then_some(*who))
    }

    pub(crate) fn paths_mut(&mut self, who: Public) -> Option<&mut Paths> {
        Some(&mut self.get_mut(who)?.paths)
    }

    #[cfg(test)]
    pub(crate) fn set_welcomed(&mut self, who: Public, is_welcomed: bool) {
        self.get_mut(who).unwrap().standing = match is_welcomed {
            true => Standing::Welcomed,
            false => Standing::Chosen,
        };
    }

    pub(super) fn get_mut(&mut self, who: Public) -> Option<&mut Person> {
        let person = self.known.get_mut(&who)?;
        if !core::mem::replace(&mut person.is_active, true) {
            self.active.insert(who);
        }
        Some(person)
    }

    fn active(&self) -> impl Iterator<Item = (Public, &Person)> {
        self.active
            .iter()
            .filter_map(|who| Some((*who, self.get(*who)?)))
    }

    /// Like [`Self::select`], for a test that only active contacts can pass.
    pub(super) fn select_active(&self, test: impl Fn(&Person) -> bool) -> Vec<Public> {
        let selected = self.active().filter(|(_, person)| test(person));
        selected.map(|(who, _)| who).collect()
    }

    /// Returns the receiver and the id of the flight with this parcel number.
    pub(super) fn find_flight(&self, parcel: u64) -> Option<(Public, Id)> {
        self.active().find_map(|(who, person)| {
            let (id, _) = person.flights.iter().find(|(_, it)| it.parcel == parcel)?;
            Some((who, *id))
        })
    }

    /// Counts the direct paths that are no longer heard as closed, so that routes are preferred.
    pub(crate) fn close_silent_paths(&mut self, now: Time, announce: Duration) {
        for person in self.known.values_mut() {
            person
                .paths
                .close_direct(|heard| !is_recent(heard, now, announce));
        }
    }

    /// Removes idle contacts from the active set, until they are next modified.
    pub(super) fn deactivate_idle(&mut self, now: Time, announce: Duration) {
        self.active.retain(|who| {
            self.known.get_mut(who).is_some_and(|it| {
                let has_work = it.is_wanted() || !it.open.is_empty() || it.alarm.is_set();
                it.is_active = has_work || it.is_friend || it.is_near(now, announce);
                it.is_active
            })
        });
    }

    /// Records a stranger. Returns true if it is new, or has sent its first message.
    fn meet(&mut self, who: Public, now: Stranger) -> bool {
        let before = self.strangers.get(&who).copied();
        let merged = before.map_or(now, |before| Stranger {
            has_written: before.has_written || now.has_written,
            is_private: before.is_private && now.is_private,
            is_suspect: before.is_suspect || now.is_suspect,
        });
        self.strangers.insert(who, merged);
        if before.is_none() {
            self.order.push_back(who);
        }
        if self.order.len() > STRANGERS
            && let Some(oldest) = self.order.pop_front()
        {
            self.strangers.remove(&oldest);
        }
        before.is_none_or(|before| now.has_written && !before.has_written)
    }

    /// Learns the paths on a contact's card.
    pub(super) fn look_up(&mut self, who: Public, cx: &mut Cx<'_, Mail>) {
        if let Some(person) = self.known.get_mut(&who) {
            let found = person.listed_paths(cx.config());
            found.into_iter().for_each(|path| person.paths.learn(path));
        }
    }

    /// Notes that a contact has authenticated itself on `path`. On a plain one, it knows this
    /// peer's plain address already.
    pub(super) fn met_on(&mut self, who: Public, path: Path, cx: &mut Cx<'_, Mail>) {
        if let Some(person) = self.get_mut(who)
            && (person.is_private && !cx.config().is_private(path) && !is_route(path.carrier))
        {
            person.is_private = false;
            cx.save((Self::ROW, person.row), person.save());
            self.look_up(who, cx);
        }
    }

    pub(super) fn flight_numbered(&mut self, parcel: u64) -> Option<(Public, Id, &mut Flight)> {
        let (who, id) = self.find_flight(parcel)?;
        Some((who, id, self.get_mut(who)?.flights.get_mut(&id)?))
    }
}

impl Mail {
    /// Adds a contact, or learns a newer card. An older card never replaces a newer one: its
    /// sealing key may have leaked. `is_friend` is given if the application adds the contact.
    pub(crate) fn add_person(
        &mut self,
        card: Card,
        is_friend: Option<bool>,
        cx: &mut Cx<'_, Self>,
    ) {
        self.add_person_by(None, card, is_friend, cx);
    }

    /// Like [`Self::add_person`], for a card that may have come by a path.
    pub(super) fn add_person_by(
        &mut self,
        path: Option<Path>,
        card: Card,
        is_friend: Option<bool>,
        cx: &mut Cx<'_, Self>,
    ) {
        let who = card.key;
        if who == self.identity.key() {
            return;
        }
        if !self.people.has(who) {
            if is_friend.is_none() {
                self.make_room_for_visitor(cx);
            }
            self.insert_person(path, card, is_friend, cx);
        } else if !self.update_person(path, card, is_friend, cx) {
            return;
        }
        self.pump(who, cx);
        if is_friend == Some(true) {
            self.entrust_all(cx);
        }
    }

    fn insert_person(
        &mut self,
        path: Option<Path>,
        card: Card,
        is_friend: Option<bool>,
        cx: &mut Cx<'_, Self>,
    ) {
        let (who, row) = (card.key, self.people.next);
        self.people.next += 1;
        let stranger = self.people.strangers.remove(&who);
        self.people.order.retain(|other| *other != who);
        let is_private = match path {
            Some(path) => cx.config().is_private(path),
            None if stranger.is_some_and(|it| it.is_suspect) => true,
            None => card.is_private && is_friend.is_some(),
        };
        let standing = match (is_friend, self.identity.group()) {
            (Some(_), _) => Standing::Chosen,
            (None, Some(_)) => Standing::Member,
            (None, None) => Standing::Welcomed,
        };
        let person = Person {
            is_private,
            standing,
            ..Person::new(row, card, is_friend.unwrap_or_default())
        };
        cx.save((People::ROW, row), person.save());
        self.people.known.insert(who, person);
        if let Some(stranger) = stranger.filter(|it| it.has_written) {
            // The peer's retransmissions have backed off. An announcement resumes them.
            self.announce_on(stranger.is_private, false, cx);
        }
        self.people.look_up(who, cx);
        self.call_on(who, true, cx);
    }

    /// Updates an existing contact, and returns whether anything changed.
    fn update_person(
        &mut self,
        path: Option<Path>,
        card: Card,
        is_friend: Option<bool>,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let who = card.key;
        let Some(person) = self.people.get_mut(who) else {
            return false;
        };
        let (is_chosen, sealing) = (is_friend.is_some(), person.card.sealing);
        let standing = match person.standing {
            _ if is_chosen => Standing::Chosen,
            // Only a member's card can arrive in a group.
            _ if person.is_welcomed() && self.identity.group().is_some() => Standing::Member,
            standing => standing,
        };
        let is_adopted = standing != person.standing;
        let is_friend = is_friend.unwrap_or(person.is_friend);
        let is_first_private = card.is_private && person.card_of_kind(true).is_none();
        let is_plain = !card.is_private && path.is_none();
        let is_newer = person.learn_card(card);
        if !is_newer && !is_adopted && is_friend == person.is_friend {
            return false;
        }
        // A card that the application obtained out of band is safe to dial.
        person.is_private &= !(is_chosen && is_plain && is_newer);
        person.standing = standing;
        if is_adopted {
            self.upcalls.reachable(who);
        }
        person.is_friend = is_friend;
        cx.save((People::ROW, person.row), person.save());
        let has_new_key = person.card.sealing != sealing;
        self.people.look_up(who, cx);
        if is_first_private && !path.is_some_and(|path| cx.config().is_private(path)) {
            self.call_on_by(who, true, true, cx);
        }
        if has_new_key {
            // The old key may have expired.
            self.seal_anew(who);
            self.forget_requests(who, cx);
        }
        if is_newer {
            self.people.changed_cards += 1;
            self.repeat_requests(who, cx);
        }
        true
    }

    /// Adds a peer that only a gateway vouches for, so that it can be called. A contact stays as it
    /// is.
    pub(crate) fn introduce(&mut self, card: Card, cx: &mut Cx<'_, Self>) {
        let who = card.key;
        if self.people.has(who) {
            return;
        }
        self.add_person(card, None, cx);
        if let Some(person) = self.people.get_mut(who) {
            person.standing = Standing::Introduced;
            cx.save((People::ROW, person.row), person.save());
        }
    }

    /// Removes a contact, and cancels its queued messages.
    pub(crate) fn remove_person(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let Some(person) = self.people.known.remove(&who) else {
            return;
        };
        cx.unsave((People::ROW, person.row));
        self.refuse_sends(who, cx);
        for (_, number) in person.open {
            if let Some(draft) = self.outbox.forget(number) {
                cx.unsave((Outbox::ROW, number));
                let state = crate::talk::State::Cancelled;
                let (to, id) = (draft.to, draft.id);
                if draft.kind == Kind::Own {
                    self.upcalls.failed(&draft, state);
                    cx.emit(Event::Progress { to, id, state });
                    self.take_back(to, id, cx);
                }
            }
        }
        self.drop_unused_bodies(cx);
    }

    /// Replaces a contact with the owner of `card`, and readdresses this peer's queued messages.
    pub(super) fn replace_person(&mut self, old: Public, card: Card, cx: &mut Cx<'_, Self>) {
        let new = card.key;
        let Some(before) = self.people.get(old).filter(|_| new != old) else {
            let is_friend = self.people.get(new).is_some_and(|person| person.is_friend);
            return self.add_person(card, Some(is_friend), cx);
        };
        let (is_friend, open) = (before.is_friend, before.open.clone());
        self.add_person(card, Some(is_friend), cx);
        let Some(person) = self.people.get_mut(new) else {
            return;
        };
        for turn in open {
            let position = person.next_position(self.identity.card(false));
            if let Some(row) = self.outbox.readdress(turn.1, new, position) {
                cx.save((Outbox::ROW, turn.1), row);
                person.open.insert(turn);
                person.due.insert(turn);
            }
        }
        if let Some(before) = self.people.get_mut(old) {
            before
                .open
                .retain(|turn| self.outbox.get(turn.1).is_some_and(|draft| draft.to == old));
        }
        self.remove_person(old, cx);
        self.hurry(new, cx);
        self.pump(new, cx);
    }

    /// Reports a stranger when it is first seen, and again when it first sends a message.
    pub(super) fn meet_stranger(
        &mut self,
        card: Card,
        path: Option<Path>,
        has_written: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let is_private = path.is_some_and(|path| cx.config().is_private(path));
        let stranger = Stranger {
            has_written,
            is_private,
            is_suspect: is_private && !card.is_private,
        };
        if self.people.meet(card.key, stranger) {
            if self.policy(cx.config()) == Strangers::Welcome {
                self.note_overflow("visitor", cx);
            }
            let mut known = self.people.known.values().map(|person| &person.card);
            let namesake = known.find(|known| known.name == card.name && !card.name.is_empty());
            let namesake = namesake.map(|known| known.key);
            cx.emit(Event::Stranger {
                card,
                has_written,
                namesake,
            });
        }
    }

    /// Returns all contacts. One counts as online if it was heard within three `announce`
    /// intervals, unless it has been found unresponsive or unreachable since.
    #[must_use]
    pub fn contacts(&self, now: Time, announce: Duration) -> Vec<Contact> {
        let contact = |person: &Person| Contact {
            card: person.card.clone(),
            is_friend: person.is_friend,
            is_here: person.is_near(now, announce),
            waiting: person.open.len(),
            paths: person.paths.iter().copied().collect(),
        };
        self.people.known.values().map(contact).collect()
    }
}
