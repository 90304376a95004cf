//! The outbox: what this peer says, until everybody it is for has it or never will.
//!
//! ```text
//!                 they are here              acknowledged, signed: on their disk
//!   Waiting ─────────────────────▶ Sent ─────────────────────────────────────────▶ Delivered
//!      ▲                            │ │    acknowledged, not signed: their program has it
//!      │  no answer, and they sign  │ ├──────────────────────────────────────────▶ Received
//!      └────────────────────────────┘ │    no answer from a program that never gave one
//!        sent again, for a week       ├──────────────────────────────────────────▶ Unconfirmed
//!                                     │    no answer from one that did, and does not sign
//!                                     └──────────────────────────────────────────▶ Failed
//! ```
//!
//! Whoever signs also remembers on disk what they have seen, so a message can be sent to them again
//! for days without being shown twice. To other programs it is sent once, or four times within six
//! seconds if they are known to acknowledge it (`roster/dialects.rs`), and never again.
//!
//! One message at a time is on its way to each person. So what somebody says arrives in the order in
//! which it was said, whatever is lost.
//!
//! Messages for a remote contact who does not answer on the LAN go by mail instead (`remote.rs`).

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Peer, Saved, Time, backoff};

use crate::Chat;
use crate::files::Progress;
use crate::history::{Delivery, Entry, What};
use crate::lines::Style;
use crate::message::{Kind, Message};
use crate::people::{Person, Who};
use crate::roster::{Acknowledges, endpoints};
use crate::talk::{Config, Event, Timer};
use crate::user::{Scope, Token, split};

/// The status of an acknowledgement by which a peer says that it does not take a message.
pub(crate) const REFUSED: &str = "REFUSED";
/// Attempts are never further apart than this while somebody is here.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// What this peer said and not everybody has.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    /// By the number of their entry in the history.
    letters: BTreeMap<u64, Letter>,
    /// The one that is on its way to each.
    flights: BTreeMap<Who, Flight>,
    /// Messages that were sent once and may yet be acknowledged, by attempt. They delay no other.
    awaited: BTreeMap<u64, Awaited>,
    attempts: u64,
    /// The number of running [`Timer::Expired`].
    timers: usize,
    /// Letters from this number on have none yet.
    unwatched: u64,
}

#[derive(Clone, Debug)]
struct Awaited {
    letter: u64,
    who: Who,
    kind: Kind,
}

#[derive(Clone, Debug)]
struct Letter {
    /// The message, without sender, receiver and token: they differ from one to the next.
    draft: Message,
    /// Who does not have it yet.
    open: BTreeSet<Who>,
    /// Until when it is kept.
    until: Time,
}

#[derive(Clone, Copy, Debug)]
struct Flight {
    letter: u64,
    tries: u32,
    attempt: u64,
}

impl Letter {
    fn save(&self) -> Vec<u8> {
        let open: Vec<String> = self.open.iter().map(Who::to_string).collect();
        let lines = self.draft.lines.clone();
        lines
            .with("OPEN", open.join(" "))
            .with("UNTIL", self.until.as_secs())
            .encode(Style::Spaced)
    }

    fn restore(value: &[u8]) -> Option<Self> {
        let (mut draft, _) = Message::parse(value).ok()?;
        let open = draft.lines.take("OPEN")?;
        let until: u64 = draft.lines.take("UNTIL")?.parse().ok()?;
        Some(Self {
            draft,
            open: open.split(' ').filter_map(Who::parse).collect(),
            until: Time::ZERO + Duration::from_secs(until),
        })
    }
}

impl Outbox {
    /// What it is saved under.
    const ROW: &'static str = "letter";

    pub(crate) fn restore(saved: &Saved) -> Self {
        let letters = saved.row(Self::ROW);
        let letters = letters.filter_map(|(number, value)| Some((number, Letter::restore(value)?)));
        Self {
            letters: letters.collect(),
            ..Self::default()
        }
    }

    /// What waits for `old` waits for `new` from now on. Gives the numbers of these messages.
    pub(crate) fn readdress(&mut self, old: &Who, new: &Who, cx: &mut Cx<'_, Chat>) -> Vec<u64> {
        self.flights.remove(old);
        let mut moved = Vec::new();
        for (number, letter) in &mut self.letters {
            if letter.open.remove(old) {
                letter.open.insert(new.clone());
                cx.save((Self::ROW, *number), letter.save());
                moved.push(*number);
            }
        }
        moved
    }

    /// The first message that somebody does not have.
    fn next(&self, who: &Who) -> Option<u64> {
        self.waiting_for(who).next()
    }

    /// Returns the numbers of the messages that `who` does not have, in order.
    pub(crate) fn waiting_for(&self, who: &Who) -> impl Iterator<Item = u64> {
        let letters = self.letters.iter();
        let open = letters.filter(move |(_, letter)| letter.open.contains(who));
        open.map(|(number, _)| *number)
    }

    /// Returns a waiting message and its expiry.
    pub(crate) fn letter(&self, number: u64) -> Option<(&Message, Time)> {
        let letter = self.letters.get(&number)?;
        Some((&letter.draft, letter.until))
    }

    /// Returns a new number for [`Timer::Late`].
    pub(crate) fn next_attempt(&mut self) -> u64 {
        self.attempts += 1;
        self.attempts
    }
}

/// Writing.
impl Chat {
    /// A fresh id for a message.
    pub(crate) fn draw_id(cx: &mut Cx<'_, Self>) -> String {
        format!("{:016x}", cx.rng().bits())
    }

    /// Returns a token for a message that leaves now.
    pub(crate) fn token<'a>(user: &'a str, scope: Scope, cx: &Cx<'_, Self>) -> Token<'a> {
        Token {
            user,
            expiry: (cx.now() + cx.config().ttl).as_secs(),
            scope: scope.word(),
        }
    }

    /// Says something to one person.
    pub(crate) fn say_to(&mut self, to: &str, text: &str, cx: &mut Cx<'_, Self>) {
        let Some(who) = self.roster.mean(to, cx) else {
            return;
        };
        if let Err(why) = Self::is_sayable(text, cx) {
            return Self::refuse(why, cx);
        }
        let (id, now) = (Self::draw_id(cx), cx.now().as_secs());
        let draft = Message::draft(Kind::Dm)
            .with("CONTENT", text)
            .with("TIMESTAMP", now)
            .with("MESSAGE_ID", &id)
            .with("TOKEN", "");
        self.post_letter(draft, What::Dm, text, &[who], cx);
    }

    /// Whether a text can be the content of a message.
    pub(crate) fn is_sayable(text: &str, cx: &Cx<'_, Self>) -> Result<(), String> {
        let most = cx.config().text;
        if text.trim().is_empty() {
            Err("there is nothing to say".to_owned())
        } else if text.contains(['\n', '\r', '\0']) {
            Err("a message is one line: send one for each".to_owned())
        } else if text.len() > most {
            let length = text.len();
            Err(format!(
                "the text has {length} bytes, and a message holds {most}: say it in parts, or send \
                 a file"
            ))
        } else {
            Ok(())
        }
    }

    /// Writes something down, on disk, and sends it to everybody it is for. Gives the number of its
    /// entry.
    pub(crate) fn post_letter(
        &mut self,
        draft: Message,
        what: What,
        text: &str,
        to: &[Who],
        cx: &mut Cx<'_, Self>,
    ) -> Option<u64> {
        if self.outbox.letters.len() >= cx.config().outbox {
            let most = cx.config().outbox;
            Self::refuse(
                format!("{most} messages wait to be delivered already: say it when some are"),
                cx,
            );
            return None;
        }
        let until = cx.now() + cx.config().patience;
        let to = to.iter().filter(|who| !self.roster.is_blocked(who));
        let to: Vec<Who> = to.cloned().collect();
        let entry = self.own_entry(&draft, what, text, &to, cx);
        let number = self.note(entry, cx);
        let letter = Letter {
            draft,
            open: to.iter().cloned().collect(),
            until,
        };
        if !letter.open.is_empty() {
            cx.save((Outbox::ROW, number), letter.save());
            self.outbox.letters.insert(number, letter);
            self.watch_outbox(cx);
        }
        for who in &to {
            // Getting a post does not make a passer-by a contact.
            if what != What::Post {
                self.roster.save_person(who, true, cx);
            }
            self.pump(who, cx);
        }
        Some(number)
    }

    /// Returns an entry about something that this peer says or does.
    pub(crate) fn own_entry(
        &self,
        draft: &Message,
        what: What,
        text: &str,
        to: &[Who],
        cx: &Cx<'_, Self>,
    ) -> Entry {
        let names: Vec<String> = to.iter().map(|who| self.roster.label(who)).collect();
        Entry {
            number: 0,
            at: cx.now().as_secs(),
            what,
            from: None,
            name: names.join(", "),
            group: draft.get("GROUP_ID").map(str::to_owned),
            text: text.to_owned(),
            id: draft.get("MESSAGE_ID").unwrap_or_default().to_owned(),
            stamp: draft.get("TIMESTAMP").unwrap_or_default().to_owned(),
            is_sealed: to.iter().all(Who::is_ours),
            to: to
                .iter()
                .map(|who| (who.clone(), Delivery::Waiting))
                .collect(),
        }
    }
}

/// Sending.
impl Chat {
    /// Sends somebody what they do not have, unless something is on its way.
    pub(crate) fn pump(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        let flight = self.outbox.flights.get(who);
        let is_stalled = flight.is_some_and(|flight| flight.tries > cx.config().tries);
        if is_stalled || !self.takes_datagrams(who) {
            self.mail_letters(who, cx);
        }
        while !self.outbox.flights.contains_key(who) && self.takes_datagrams(who) {
            let Some(letter) = self.outbox.next(who) else {
                return;
            };
            let flight = Flight {
                letter,
                tries: 0,
                attempt: 0,
            };
            self.outbox.flights.insert(who.clone(), flight);
            self.attempt(who, cx);
        }
    }

    /// Whether something has left and may be acknowledged any moment.
    #[must_use]
    pub fn is_busy(&self, config: &Config) -> bool {
        let mut flights = self.outbox.flights.values();
        self.mailed.is_busy()
            || !self.outbox.awaited.is_empty()
            || flights.any(|flight| flight.tries <= config.tries)
    }

    /// Somebody has come: what they were sent in vain is sent at once.
    pub(crate) fn resume(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        self.outbox.flights.remove(who);
        self.pump(who, cx);
    }

    /// Returns whether `who` is present on a path where chat retransmits messages itself.
    fn takes_datagrams(&self, who: &Who) -> bool {
        self.roster.people().present(who).is_some() && !self.roster.is_remote(who)
    }

    /// Sends what is on its way to somebody, once more.
    fn attempt(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        let attempt = self.outbox.next_attempt();
        let Some(flight) = self.outbox.flights.get_mut(who) else {
            return;
        };
        flight.attempt = attempt;
        flight.tries = flight.tries.saturating_add(1);
        let Flight {
            letter: number,
            tries,
            attempt,
        } = *flight;
        let (Some(person), Some(letter)) =
            (self.roster.person(who), self.outbox.letters.get(&number))
        else {
            self.outbox.flights.remove(who);
            return;
        };
        let kind = letter.draft.kind;
        let Some(source) = person.address else {
            self.outbox.flights.remove(who);
            return;
        };
        let acknowledges = Acknowledges::of(who, person, kind);
        let endpoints = endpoints(who, person, source, cx);
        let address = endpoints[(tries as usize - 1) % endpoints.len()];
        let message = self.addressed(&letter.draft, person, address, cx);
        self.roster.send_to(who, address, message, cx);
        match acknowledges {
            Acknowledges::Always => {
                let doublings = tries.saturating_sub(4).min(8);
                let pause = backoff::delay(cx.config().retry, doublings, LONGEST_PAUSE);
                cx.wake_in(pause, Timer::Late { attempt });
                if tries == 1 {
                    self.mark(number, who, Delivery::Sent, cx);
                }
            }
            Acknowledges::Unknown => {
                self.settle(number, who, Delivery::Sent, cx);
                let (letter, who) = (number, who.clone());
                self.outbox
                    .awaited
                    .insert(attempt, Awaited { letter, who, kind });
                cx.wake_in(cx.config().retry, Timer::Late { attempt });
            }
            Acknowledges::Never => self.settle(number, who, Delivery::Unconfirmed, cx),
        }
    }

    /// The message for one of its receivers.
    pub(crate) fn addressed(
        &self,
        draft: &Message,
        person: &Person,
        address: Peer,
        cx: &Cx<'_, Self>,
    ) -> Message {
        let mut message = draft.clone();
        let user = self.roster.user_for(address, cx);
        for key in ["FROM", "USER_ID"] {
            if message.lines.get(key).is_some() {
                message.lines.set(key, &user);
            }
        }
        if message.lines.get("TO") == Some("") {
            message.lines.set("TO", &person.user);
        }
        if message.lines.get("REMOVE") == Some("") {
            message.lines.set("REMOVE", &user);
        }
        if let (Kind::GroupCreate, Some(members)) = (message.kind, message.get("MEMBERS")) {
            let members = format!("{user},{members}");
            message.lines.set("MEMBERS", members);
        }
        if let Some(scope) = Scope::of(message.kind) {
            message.lines.set("TOKEN", Self::token(&user, scope, cx));
        }
        message.style = person.style;
        message
    }

    /// No acknowledgement came in time.
    pub(crate) fn late(&mut self, attempt: u64, cx: &mut Cx<'_, Self>) {
        if let Some(Awaited { letter, who, .. }) = self.outbox.awaited.remove(&attempt) {
            return self.mark(letter, &who, Delivery::Unconfirmed, cx);
        }
        if let Some((letter, who)) = self.mailed.time_out(attempt) {
            return self.mark(letter, &who, Delivery::Waiting, cx);
        }
        let mut flights = self.outbox.flights.iter();
        let late = flights.find(|(_, flight)| flight.attempt == attempt);
        let Some((who, flight)) = late.map(|(who, flight)| (who.clone(), *flight)) else {
            return;
        };
        if flight.tries >= cx.config().tries {
            if !who.is_ours() {
                self.settle(flight.letter, &who, Delivery::Failed, cx);
                return self.pump(&who, cx);
            }
            self.mark(flight.letter, &who, Delivery::Waiting, cx);
        }
        if self.takes_datagrams(&who) {
            self.attempt(&who, cx);
        } else {
            self.outbox.flights.remove(&who);
            self.mark(flight.letter, &who, Delivery::Waiting, cx);
        }
        if who.is_ours() {
            self.pump(&who, cx);
        }
    }

    /// An acknowledgement came. Those that are not signed name nobody: they are for whoever is on
    /// that machine and was sent this id.
    pub(crate) fn acknowledged(
        &mut self,
        from: Peer,
        signer: Option<Who>,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let id = message.get("MESSAGE_ID").ok_or("it names no message")?;
        if self.acknowledges_file(from, signer.as_ref(), id, message, cx) {
            return Ok(());
        }
        let is_from = |who: &Who| match (&signer, who) {
            (Some(signer), who) => signer == who,
            (None, Who::User(user)) => {
                let host = split(user).map(|(_, host)| host);
                host.is_some_and(|host| cx.config().hosts.is_at(from, host))
            }
            (None, Who::Key(_)) => false,
        };
        let open = self.outbox.letters.iter().find_map(|(number, letter)| {
            let who = letter.open.iter().find(|who| is_from(who))?;
            (letter.draft.get("MESSAGE_ID") == Some(id)).then(|| (*number, who.clone()))
        });
        // What has failed may have arrived all the same.
        let found = open.or_else(|| {
            let mut entries = self.history.latest().filter(|entry| entry.from.is_none());
            let entry = entries.find(|entry| entry.id == id)?;
            let who = entry.to.keys().find(|who| is_from(who))?;
            Some((entry.number, who.clone()))
        });
        let (number, who) = found.ok_or("it acknowledges nothing that they were sent")?;
        let before = self
            .history
            .get(number)
            .and_then(|entry| entry.to.get(&who));
        let delivery = match &who {
            // A second copy may be declined because of what the first has done.
            _ if before == Some(&Delivery::Delivered) => Delivery::Delivered,
            Who::Key(_) if message.get("STATUS") == Some(REFUSED) => Delivery::Failed,
            Who::Key(_) => Delivery::Delivered,
            Who::User(_) => Delivery::Received,
        };
        let mut awaited = self.outbox.awaited.values();
        if let Some(first) = awaited.find(|one| one.letter == number && one.who == who)
            && let Some(person) = self.roster.person_mut(&who)
            && !person.acknowledged.contains(&first.kind)
        {
            person.acknowledged.push(first.kind);
        }
        self.settle(number, &who, delivery, cx);
        self.pump(&who, cx);
        Ok(())
    }

    /// Somebody answered what is on its way to them, if it is of this kind, by a message of theirs.
    pub(crate) fn answered(&mut self, who: &Who, kind: Kind, cx: &mut Cx<'_, Self>) {
        let flight = self.outbox.flights.get(who).map(|flight| flight.letter);
        let letter = flight.and_then(|number| Some((number, self.outbox.letters.get(&number)?)));
        if let Some((number, letter)) = letter
            && letter.draft.kind == kind
        {
            self.confirm(number, who, cx);
        }
    }

    /// Notes that another program has a message, because it reacted to it.
    pub(crate) fn confirm(&mut self, number: u64, who: &Who, cx: &mut Cx<'_, Self>) {
        if !who.is_ours() {
            self.settle(number, who, Delivery::Received, cx);
            self.pump(who, cx);
        }
    }

    /// Fails every message that waits for `who`.
    pub(crate) fn give_up_on(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        while let Some(number) = self.outbox.next(who) {
            self.settle(number, who, Delivery::Failed, cx);
        }
    }

    /// Whether an acknowledgement is about a file or a piece of one.
    fn acknowledges_file(
        &mut self,
        from: Peer,
        signer: Option<&Who>,
        id: &str,
        ack: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let is_there = |(_, person): &(&Who, &Person)| {
            let host = split(&person.user).map(|(_, host)| host);
            host.is_some_and(|host| cx.config().hosts.is_at(from, host))
        };
        let whose: Vec<Who> = match signer {
            Some(signer) => vec![signer.clone()],
            None => {
                let people = self.roster.people().iter();
                let plain = people.filter(|(who, _)| !who.is_ours());
                plain.filter(is_there).map(|(who, _)| who.clone()).collect()
            }
        };
        whose
            .iter()
            .any(|who| self.piece_came(who, id, cx) || self.take_offer_ack(who, id, ack, cx))
    }

    /// A message has been kept long enough.
    pub(crate) fn expire(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let letter = self.outbox.letters.get(&number);
        let open = letter
            .filter(|letter| letter.until <= cx.now())
            .map(|letter| letter.open.clone());
        for who in open.into_iter().flatten() {
            self.settle(number, &who, Delivery::Failed, cx);
            self.pump(&who, cx);
        }
        self.outbox.timers = self.outbox.timers.saturating_sub(1);
        self.watch_outbox(cx);
    }

    /// Sets the expiry timers that are missing.
    ///
    /// A timer outlives a delivered message by days, so no more run than the outbox holds messages.
    /// Later messages expire later, and can wait for one of those timers to fire.
    pub(crate) fn watch_outbox(&mut self, cx: &mut Cx<'_, Self>) {
        let outbox = &mut self.outbox;
        let room = cx.config().outbox.max(1).saturating_sub(outbox.timers);
        for (&entry, letter) in outbox.letters.range(outbox.unwatched..).take(room) {
            cx.wake_in(letter.until.since(cx.now()), Timer::Expired { entry });
            outbox.timers += 1;
            outbox.unwatched = entry.saturating_add(1);
        }
    }

    /// Nothing more is done about a message for one of its receivers.
    fn settle(&mut self, number: u64, who: &Who, delivery: Delivery, cx: &mut Cx<'_, Self>) {
        self.mark(number, who, delivery, cx);
        if delivery == Delivery::Failed {
            self.end_share(number, Progress::failed("the offer was not delivered"), cx);
        }
        self.mailed.cancel(number, who);
        let awaited = &mut self.outbox.awaited;
        awaited.retain(|_, one| one.letter != number || one.who != *who);
        let flight = self.outbox.flights.get(who);
        if flight.is_some_and(|flight| flight.letter == number) {
            self.outbox.flights.remove(who);
        }
        let Some(letter) = self.outbox.letters.get_mut(&number) else {
            return;
        };
        letter.open.remove(who);
        if letter.open.is_empty() {
            self.outbox.letters.remove(&number);
            cx.unsave((Outbox::ROW, number));
        } else {
            cx.save((Outbox::ROW, number), letter.save());
        }
    }

    /// Says how far a message came.
    pub(crate) fn mark(
        &mut self,
        number: u64,
        who: &Who,
        delivery: Delivery,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(change) = self.history.mark(number, who, delivery) {
            Self::save_entries([change], cx);
            cx.emit(Event::Delivery {
                number,
                to: self.roster.label(who),
                delivery,
            });
        }
    }
}
