//! The outbox: outgoing messages, kept until delivery to each recipient succeeds or fails.
//!
//! ```text
//!                 peer is present            signed ACK: on the peer's disk
//!   Waiting ─────────────────────▶ Sent ─────────────────────────────────────────▶ Delivered
//!      ▲                            │ │    unsigned ACK: the peer's program has it
//!      │  timeout, peer signs       │ ├──────────────────────────────────────────▶ Received
//!      └────────────────────────────┘ │    timeout, peer has never sent an ACK
//!        retransmitted for a week     ├──────────────────────────────────────────▶ Unconfirmed
//!                                     │    timeout, peer sends ACKs but does not sign
//!                                     └──────────────────────────────────────────▶ Failed
//! ```
//!
//! Peers that sign also persist the ids of received messages, so a message can be retransmitted to
//! them for days without being shown twice. Other programs get a message once, or four times within
//! six seconds if they are known to acknowledge it (`roster/dialects.rs`).
//!
//! At most one message is in flight to each recipient (stop-and-wait). Messages therefore arrive in
//! order despite packet loss.
//!
//! Messages for a remote contact who does not answer on the LAN go by mail instead (`remote.rs`).

mod composing;
mod held;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::internal::backoff;
use peerglass_core::{Cx, Peer, Saved, Time};

use crate::Chat;
use crate::files::Progress;
use crate::history::Delivery;
use crate::interface::{Config, Event, Timer};
use crate::lines::Style;
use crate::message::{Kind, Message};
use crate::people::{Person, Who};
use crate::roster::{Acknowledges, WROTE, endpoints};
use crate::user::{Scope, split};

/// The `STATUS` of an acknowledgement that rejects a message.
pub(crate) const REFUSED: &str = "REFUSED";
/// The `STATUS` of an acknowledgement of a message that is stored, but cannot be shown yet.
pub(crate) const HELD: &str = "HELD";
/// The maximum interval between retransmissions to a peer that is present.
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Outgoing messages that still have pending recipients.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    /// Pending messages, by history entry number.
    pending: BTreeMap<u64, Outgoing>,
    /// The message in flight to each recipient.
    in_flight: BTreeMap<Who, InFlight>,
    /// Messages that were sent once and may yet be acknowledged, by attempt id. They do not block
    /// later messages to the same recipient.
    awaited: BTreeMap<u64, Awaited>,
    /// The last attempt id. Each transmission has its own, which its timer carries.
    attempts: u64,
    /// The number of running [`Timer::Expired`].
    timers: usize,
    /// The entry number from which messages have no expiry timer yet.
    first_without_timer: u64,
}

#[derive(Clone, Debug)]
struct Awaited {
    /// The message's history entry number.
    outgoing: u64,
    who: Who,
    kind: Kind,
}

#[derive(Clone, Debug)]
struct Outgoing {
    /// The message without sender, recipient and token, which differ between recipients.
    draft: Message,
    /// The recipients for which delivery is pending.
    open: BTreeSet<Who>,
    /// The recipients that have answered [`HELD`] since this peer started.
    held_by: BTreeSet<Who>,
    /// The expiry time.
    until: Time,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    /// The message's history entry number.
    outgoing: u64,
    /// The number of transmissions so far.
    tries: u32,
    /// The attempt id of the latest transmission.
    attempt: u64,
}

impl Outgoing {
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
            held_by: BTreeSet::new(),
            until: Time::ZERO + Duration::from_secs(until),
        })
    }
}

impl Outbox {
    /// The name under which pending messages are saved.
    const ROW: &'static str = "letter";

    pub(crate) fn restore(saved: &Saved) -> Self {
        let pending = saved.row(Self::ROW);
        let pending =
            pending.filter_map(|(number, value)| Some((number, Outgoing::restore(value)?)));
        Self {
            pending: pending.collect(),
            ..Self::default()
        }
    }

    /// Readdresses the pending messages for `old` to `new`. Returns their entry numbers.
    pub(crate) fn readdress(&mut self, old: &Who, new: &Who, cx: &mut Cx<'_, Chat>) -> Vec<u64> {
        self.in_flight.remove(old);
        let mut moved = Vec::new();
        for (number, outgoing) in &mut self.pending {
            if outgoing.open.remove(old) {
                outgoing.open.insert(new.clone());
                cx.save((Self::ROW, *number), outgoing.save());
                moved.push(*number);
            }
        }
        moved
    }

    /// Returns the number of the oldest pending message that `who` does not hold.
    fn next(&self, who: &Who) -> Option<u64> {
        self.waiting_for(who)
            .find(|number| !self.pending[number].held_by.contains(who))
    }

    /// Returns the numbers of the messages that are pending for `who`, in order.
    pub(crate) fn waiting_for(&self, who: &Who) -> impl Iterator<Item = u64> {
        let pending = self.pending.iter();
        let open = pending.filter(move |(_, outgoing)| outgoing.open.contains(who));
        open.map(|(number, _)| *number)
    }

    /// Returns the messages of the groups named `id` that are pending for `who`, with their numbers.
    pub(crate) fn of_group(&self, id: &str, who: &Who) -> impl Iterator<Item = (u64, &Message)> {
        self.waiting_for(who).filter_map(move |number| {
            let (draft, _) = self.outgoing(number)?;
            (draft.get("GROUP_ID") == Some(id)).then_some((number, draft))
        })
    }

    /// Returns a waiting message and its expiry.
    pub(crate) fn outgoing(&self, number: u64) -> Option<(&Message, Time)> {
        let outgoing = self.pending.get(&number)?;
        Some((&outgoing.draft, outgoing.until))
    }

    /// Returns a new number for [`Timer::Late`].
    pub(crate) fn next_attempt(&mut self) -> u64 {
        self.attempts += 1;
        self.attempts
    }
}

impl Chat {
    /// Sends the next pending message to `who`, unless one is already in flight.
    pub(crate) fn send_next(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        let flight = self.outbox.in_flight.get(who);
        let is_stalled = flight.is_some_and(|flight| flight.tries > cx.config().tries);
        if is_stalled || !self.takes_datagrams(who) {
            self.mail_pending(who, cx);
        }
        while !self.outbox.in_flight.contains_key(who) && self.takes_datagrams(who) {
            let Some(outgoing) = self.outbox.next(who) else {
                return;
            };
            let flight = InFlight {
                outgoing,
                tries: 0,
                attempt: 0,
            };
            self.outbox.in_flight.insert(who.clone(), flight);
            self.attempt(who, cx);
        }
    }

    /// Returns whether a sent message may be acknowledged soon.
    #[must_use]
    pub fn is_busy(&self, config: &Config) -> bool {
        let mut in_flight = self.outbox.in_flight.values();
        self.mail_outbox.is_busy()
            || !self.outbox.awaited.is_empty()
            || in_flight.any(|flight| flight.tries <= config.tries)
    }

    /// Restarts delivery to a peer that has just appeared, without waiting for the backoff.
    pub(crate) fn resume(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        self.outbox.in_flight.remove(who);
        self.send_next(who, cx);
        self.repeat_lists(who, cx);
    }

    /// Returns whether `who` is present on a path where chat retransmits messages itself.
    fn takes_datagrams(&self, who: &Who) -> bool {
        self.roster.people().present(who).is_some() && !self.roster.is_remote(who)
    }

    /// Transmits or retransmits the message in flight to `who`.
    fn attempt(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        let attempt = self.outbox.next_attempt();
        let Some(flight) = self.outbox.in_flight.get_mut(who) else {
            return;
        };
        flight.attempt = attempt;
        flight.tries = flight.tries.saturating_add(1);
        let InFlight {
            outgoing: number,
            tries,
            attempt,
        } = *flight;
        let (Some(person), Some(outgoing)) =
            (self.roster.person(who), self.outbox.pending.get(&number))
        else {
            self.outbox.in_flight.remove(who);
            return;
        };
        let kind = outgoing.draft.kind;
        let Some(source) = person.address else {
            self.outbox.in_flight.remove(who);
            return;
        };
        let acknowledges = Acknowledges::of(who, person, kind);
        let endpoints = endpoints(who, person, source, cx);
        let address = endpoints[(tries as usize - 1) % endpoints.len()];
        let mut message = self.addressed(&outgoing.draft, person, address, cx);
        if !who.is_ours() {
            // Other programs have no use for this long line, and may have small receive buffers.
            message.lines.take(WROTE);
        }
        self.roster.send_to(who, address, message, cx);
        match acknowledges {
            Acknowledges::Always => {
                let doublings = tries.saturating_sub(4).min(8);
                let timeout = backoff::delay(cx.config().retry, doublings, MAX_BACKOFF);
                cx.wake_in(timeout, Timer::Late { attempt });
                if tries == 1 {
                    self.mark(number, who, Delivery::Sent, cx);
                }
            }
            Acknowledges::Unknown => {
                self.finish_delivery(number, who, Delivery::Sent, cx);
                let outgoing = number;
                let who = who.clone();
                self.outbox.awaited.insert(
                    attempt,
                    Awaited {
                        outgoing,
                        who,
                        kind,
                    },
                );
                cx.wake_in(cx.config().retry, Timer::Late { attempt });
            }
            Acknowledges::Never => self.finish_delivery(number, who, Delivery::Unconfirmed, cx),
        }
    }

    /// Completes a draft for one recipient.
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

    /// Handles an acknowledgement timeout.
    pub(crate) fn on_ack_timeout(&mut self, attempt: u64, cx: &mut Cx<'_, Self>) {
        if let Some(Awaited { outgoing, who, .. }) = self.outbox.awaited.remove(&attempt) {
            return self.mark(outgoing, &who, Delivery::Unconfirmed, cx);
        }
        if let Some((outgoing, who)) = self.mail_outbox.time_out(attempt) {
            return self.mark(outgoing, &who, Delivery::Waiting, cx);
        }
        let mut in_flight = self.outbox.in_flight.iter();
        let late = in_flight.find(|(_, flight)| flight.attempt == attempt);
        let Some((who, flight)) = late.map(|(who, flight)| (who.clone(), *flight)) else {
            return;
        };
        if flight.tries >= cx.config().tries {
            if !who.is_ours() {
                self.finish_delivery(flight.outgoing, &who, Delivery::Failed, cx);
                return self.send_next(&who, cx);
            }
            self.mark(flight.outgoing, &who, Delivery::Waiting, cx);
        }
        if self.takes_datagrams(&who) {
            self.attempt(&who, cx);
        } else {
            self.outbox.in_flight.remove(&who);
            self.mark(flight.outgoing, &who, Delivery::Waiting, cx);
        }
        if who.is_ours() {
            self.send_next(&who, cx);
        }
    }

    /// Handles an acknowledgement. An unsigned one does not identify its sender, so it is
    /// attributed to a recipient of that message id on the source host.
    pub(crate) fn on_ack(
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
        let open = self.outbox.pending.iter().find_map(|(number, outgoing)| {
            let who = outgoing.open.iter().find(|who| is_from(who))?;
            (outgoing.draft.get("MESSAGE_ID") == Some(id)).then(|| (*number, who.clone()))
        });
        // A message that was marked as failed may still have arrived.
        let found = open.or_else(|| {
            let mut entries = self.history.latest().filter(|entry| entry.from.is_none());
            let entry = entries.find(|entry| entry.id == id)?;
            let who = entry.to.keys().find(|who| is_from(who))?;
            Some((entry.number, who.clone()))
        });
        let (number, who) = found.ok_or("it acknowledges nothing that they were sent")?;
        if who.is_ours() && message.get("STATUS") == Some(HELD) {
            self.on_held(number, &who, cx);
            return Ok(());
        }
        let before = self
            .history
            .get(number)
            .and_then(|entry| entry.to.get(&who));
        let delivery = match &who {
            // The recipient may refuse a duplicate because the first copy already took effect.
            _ if before == Some(&Delivery::Delivered) => Delivery::Delivered,
            Who::Key(_) if message.get("STATUS") == Some(REFUSED) => Delivery::Failed,
            Who::Key(_) => Delivery::Delivered,
            Who::User(_) => Delivery::Received,
        };
        let mut awaited = self.outbox.awaited.values();
        if let Some(first) = awaited.find(|one| one.outgoing == number && one.who == who)
            && let Some(person) = self.roster.person_mut(&who)
            && !person.acknowledged.contains(&first.kind)
        {
            person.acknowledged.push(first.kind);
        }
        let declined = (self.outbox.pending.get(&number))
            .filter(|it| it.open.contains(&who))
            .filter(|it| (it.draft.kind, delivery) == (Kind::GroupCreate, Delivery::Failed))
            .and_then(|it| it.draft.get("GROUP_ID").map(str::to_owned));
        self.finish_delivery(number, &who, delivery, cx);
        if let Some(id) = declined {
            self.on_invitation_declined(&id, &who, cx);
        }
        self.send_next(&who, cx);
        Ok(())
    }

    /// Treats a reply from `who` as an acknowledgement of the message in flight, if that message
    /// has the type `kind`.
    pub(crate) fn ack_implicitly(&mut self, who: &Who, kind: Kind, cx: &mut Cx<'_, Self>) {
        let flight = self.outbox.in_flight.get(who).map(|flight| flight.outgoing);
        let outgoing = flight.and_then(|number| Some((number, self.outbox.pending.get(&number)?)));
        if let Some((number, outgoing)) = outgoing
            && outgoing.draft.kind == kind
        {
            self.confirm(number, who, cx);
        }
    }

    /// Marks a message as received because a peer that does not sign has reacted to it.
    pub(crate) fn confirm(&mut self, number: u64, who: &Who, cx: &mut Cx<'_, Self>) {
        if !who.is_ours() {
            self.finish_delivery(number, who, Delivery::Received, cx);
            self.send_next(who, cx);
        }
    }

    /// Fails every message that waits for `who`.
    pub(crate) fn fail_pending_for(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        for number in Vec::from_iter(self.outbox.waiting_for(who)) {
            self.finish_delivery(number, who, Delivery::Failed, cx);
        }
    }

    /// Handles an acknowledgement of a file offer or chunk. Returns `false` if it is neither.
    fn acknowledges_file(
        &mut self,
        from: Peer,
        signer: Option<&Who>,
        id: &str,
        ack: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let is_at_source = |(_, person): &(&Who, &Person)| {
            let host = split(&person.user).map(|(_, host)| host);
            host.is_some_and(|host| cx.config().hosts.is_at(from, host))
        };
        let candidates: Vec<Who> = match signer {
            Some(signer) => vec![signer.clone()],
            None => {
                let people = self.roster.people().iter();
                let unsigned = people.filter(|(who, _)| !who.is_ours());
                unsigned
                    .filter(is_at_source)
                    .map(|(who, _)| who.clone())
                    .collect()
            }
        };
        candidates
            .iter()
            .any(|who| self.on_chunk_ack(who, id, cx) || self.on_offer_ack(who, id, ack, cx))
    }

    /// Fails an expired message for its remaining recipients.
    pub(crate) fn expire(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let outgoing = self.outbox.pending.get(&number);
        let open = outgoing
            .filter(|outgoing| outgoing.until <= cx.now())
            .map(|outgoing| outgoing.open.clone());
        for who in open.into_iter().flatten() {
            self.finish_delivery(number, &who, Delivery::Failed, cx);
            self.send_next(&who, cx);
        }
        self.outbox.timers = self.outbox.timers.saturating_sub(1);
        self.arm_expiry_timers(cx);
    }

    /// Sets the expiry timers that are missing.
    ///
    /// A timer outlives a delivered message by days, so the number of timers is capped at the
    /// outbox's capacity. Later messages expire later, and can wait for one of those timers to
    /// fire.
    pub(crate) fn arm_expiry_timers(&mut self, cx: &mut Cx<'_, Self>) {
        let outbox = &mut self.outbox;
        let room = cx.config().outbox.max(1).saturating_sub(outbox.timers);
        for (&entry, outgoing) in outbox
            .pending
            .range(outbox.first_without_timer..)
            .take(room)
        {
            cx.wake_in(outgoing.until.since(cx.now()), Timer::Expired { entry });
            outbox.timers += 1;
            outbox.first_without_timer = entry.saturating_add(1);
        }
    }

    /// Records the outcome of a message for one recipient, and stops sending it to that recipient.
    pub(crate) fn finish_delivery(
        &mut self,
        number: u64,
        who: &Who,
        delivery: Delivery,
        cx: &mut Cx<'_, Self>,
    ) {
        self.mark(number, who, delivery, cx);
        if delivery == Delivery::Failed {
            self.end_share(number, Progress::failed("the offer was not delivered"), cx);
            if let Some((draft, _)) = self.outbox.outgoing(number) {
                self.note_missed(&draft.clone(), who, cx);
            }
        }
        self.mail_outbox.cancel(number, who);
        let awaited = &mut self.outbox.awaited;
        awaited.retain(|_, one| one.outgoing != number || one.who != *who);
        let flight = self.outbox.in_flight.get(who);
        if flight.is_some_and(|flight| flight.outgoing == number) {
            self.outbox.in_flight.remove(who);
        }
        let Some(outgoing) = self.outbox.pending.get_mut(&number) else {
            return;
        };
        outgoing.open.remove(who);
        if outgoing.open.is_empty() {
            self.outbox.pending.remove(&number);
            cx.unsave((Outbox::ROW, number));
        } else {
            cx.save((Outbox::ROW, number), outgoing.save());
        }
    }

    /// Updates a message's delivery state, and saves and emits any change.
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
