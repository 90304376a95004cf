//! The inbox: received messages, saved before they are acknowledged and kept until accepted.
//!
//! ```text
//!   new ───save──▶ waiting for a predecessor ──▶ delivered ────accept──▶ only the id is left
//!          │                                         ▲
//!          └─ack                                     └── again after a rejection or a restart
//! ```
//!
//! Here, *delivered* means passed to the application. A message's id is kept for as long
//! as a copy could be decrypted: until the message has expired and every sealing key of that time
//! is deleted. This prevents replays. [`Seen`] keeps the ids of requests in the same way.

mod rejection;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Cx, Time};

use super::Mail;
use super::seen::{Change, Seen};
use super::upcalls::Upcalls;
use crate::envelope::{Fallback, Id};
use crate::flight::LARGE;
use crate::headers::{Headers, Lane};
use crate::interface::{Event, Letter, Timer};
use crate::keys::PublicKey;
use crate::paging::{self, Body, StartupState};

/// The number of broadcasts, and of relayed envelopes, that are remembered.
const MAX_RECENT: usize = 1_024;
/// The time for which a relayed envelope is remembered. The sender keeps retransmitting the
/// envelope for as long as later messages name it as their predecessor.
const RELAYED_TTL: Duration = Duration::from_secs(600);
/// The maximum number of unaccepted messages: short ones take far more memory than their bodies.
const MAX_MESSAGES: usize = 1 << 18;

/// The field of a row that holds its body.
const BODY: u32 = 6;

/// The delivery stage of a received message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Waiting,
    Delivered,
    /// Delivered before, and waiting for its redelivery.
    Rejected,
}

/// An incoming message.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Stored {
    pub(super) from: PublicKey,
    pub(super) id: Id,
    /// The time by which the message has expired at every peer.
    pub(super) until: Time,
    /// The id of the predecessor, which is to be delivered first.
    pub(super) after: Option<Id>,
    pub(super) ordinal: Option<Ordinal>,
    pub(super) fallbacks: Vec<Fallback>,
    pub(super) topic: String,
    pub(super) body: Body,
    pub(super) headers: Headers,
}

/// A message's position in its sender's order: the receiver's form of an
/// [`Order`](crate::envelope::Order).
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Ordinal {
    pub(super) position: u64,
    /// The time by which all earlier messages have expired.
    pub(super) deadline: Time,
    /// Whether it came by a private path.
    pub(super) is_private: bool,
}

/// An ordered stream of messages, identified by sender and lane.
type Stream = (PublicKey, Lane);

/// The messages that are not accepted, by their numbers, and the ids of all others.
#[derive(Clone, Debug, Default)]
pub(super) struct Inbox {
    messages: BTreeMap<u64, (Stored, Stage)>,
    /// The number of each message in `messages`, by its sender and id.
    ids: BTreeMap<(PublicKey, Id), u64>,
    seen: Seen,
    /// The messages that wait for a predecessor: sender, predecessor's id and own number.
    followers: BTreeSet<(PublicKey, Id, u64)>,
    /// The positions and numbers of the waiting messages that have an ordinal.
    streams: BTreeMap<Stream, BTreeSet<(u64, u64)>>,
    next: u64,
    /// Messages with lower numbers arrived before the last restart.
    first_since_restart: u64,
    /// The bytes of the waiting messages, and of those that are delivered and not accepted.
    waiting_bytes: usize,
    delivered_bytes: usize,
    /// The ids of recent broadcasts, for deduplication.
    broadcasts: VecDeque<Id>,
    /// The latest held and forwarded envelopes, which version 0.1.0 may name as predecessors.
    relayed: VecDeque<((PublicKey, Id), Time)>,
    /// The number of rejections since the start, by outcome.
    rejections: BTreeMap<&'static str, u64>,
}

impl Inbox {
    pub(super) const ROW: &'static str = "came";

    /// Restores the inbox, and redelivers what was not accepted.
    pub(super) fn restore(
        startup: StartupState<'_>,
        upcalls: &mut Upcalls,
        cx: &mut Cx<'_, Mail>,
    ) -> Self {
        let mut inbox = Self::default();
        startup.scan(Self::ROW, |number, row| {
            inbox.next = number + 1;
            if inbox.seen.restore(number, row).is_none()
                && let Ok(stored) = Stored::restore(row)
            {
                if stored.headers.subscription.is_some() {
                    startup.page_out(&stored.body, (Self::ROW, number, Some(BODY)));
                }
                inbox.put(number, stored);
            }
        });
        inbox.first_since_restart = inbox.next;
        for number in inbox.messages.keys().copied().collect::<Vec<_>>() {
            inbox.deliver_in_order(number, upcalls, cx);
        }
        inbox
    }

    /// Returns whether this message was received before.
    pub(super) fn has(&self, from: PublicKey, id: Id) -> bool {
        self.ids.contains_key(&(from, id)) || self.seen.has(from, id)
    }

    /// Returns whether a message of `from` is not accepted yet.
    pub(super) fn has_any(&self, from: PublicKey) -> bool {
        let theirs = (from, Id([0; 16]))..=(from, Id([u8::MAX; 16]));
        self.ids.range(theirs).next().is_some()
    }

    /// Returns the number of a message.
    pub(super) fn find(&self, from: PublicKey, id: Id) -> Option<u64> {
        self.ids.get(&(from, id)).copied()
    }

    /// Returns a message if it has not been delivered.
    pub(super) fn waiting(&self, number: u64) -> Option<&Stored> {
        let (stored, stage) = self.messages.get(&number)?;
        (*stage == Stage::Waiting).then_some(stored)
    }

    pub(super) fn body(&self, number: u64) -> Option<&Body> {
        Some(&self.messages.get(&number)?.0.body)
    }

    /// Returns the body of each publication, with its disk location. The application's queues hold
    /// those of other messages anyway.
    pub(super) fn bodies(&self) -> impl Iterator<Item = (&Body, paging::BodyLocation)> {
        let all = (self.messages.iter()).filter(|(_, it)| it.0.headers.subscription.is_some());
        all.map(|(number, it)| (&it.0.body, (Self::ROW, *number, Some(BODY))))
    }

    /// Returns the messages that are delivered and not accepted.
    pub(super) fn delivered(&self) -> impl Iterator<Item = (u64, &Stored)> {
        let delivered = self
            .messages
            .iter()
            .filter(|(_, entry)| entry.1 == Stage::Delivered);
        delivered.map(|(number, it)| (*number, &it.0))
    }

    /// Returns whether [`Self::admit`] takes `count` messages that have no predecessor.
    pub(super) fn has_room_for(&self, count: usize, length: usize, room: usize) -> bool {
        self.delivered_bytes + count * length <= room
            && self.messages.len() + count <= MAX_MESSAGES + self.followers.len()
    }

    /// Returns the flow-control credit: an exclusive bound on the total length of further bodies
    /// that wait for no predecessor.
    pub(super) fn credit(&self, room: usize) -> usize {
        match self.has_room_for(1, 0, room) {
            true => (room - self.delivered_bytes).saturating_add(1),
            false => 0,
        }
    }

    /// Returns the subscription of each message that is not accepted.
    pub(super) fn subscriptions(&self) -> impl Iterator<Item = u64> {
        self.messages
            .values()
            .filter_map(|entry| entry.0.headers.subscription)
    }

    /// Returns the number of the first waiting message of a stream.
    pub(super) fn head(&self, stream: Stream) -> Option<u64> {
        Some(self.streams.get(&stream)?.first()?.1)
    }

    /// Returns the number of the first waiting message of each stream.
    pub(super) fn heads(&self) -> Vec<u64> {
        self.streams
            .keys()
            .filter_map(|stream| self.head(*stream))
            .collect()
    }

    fn put(&mut self, number: u64, stored: Stored) {
        self.ids.insert((stored.from, stored.id), number);
        self.waiting_bytes += stored.body.len();
        if let Some((stream, ordinal)) = stored.stream() {
            self.streams
                .entry(stream)
                .or_default()
                .insert((ordinal.position, number));
        }
        self.messages.insert(number, (stored, Stage::Waiting));
    }

    fn next_number(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    /// Returns the id of a message's predecessor, if that has not been delivered.
    fn missing_predecessor(&self, stored: &Stored) -> Option<Id> {
        stored.after.filter(|id| match self.find(stored.from, *id) {
            Some(number) => self.waiting(number).is_some(),
            None => {
                !self.has(stored.from, *id)
                    && self.relayed.iter().all(|it| it.0 != (stored.from, *id))
            }
        })
    }

    /// Saves a new message, and delivers it in order. Returns false if there is no room.
    pub(super) fn admit(
        &mut self,
        stored: Stored,
        upcalls: &mut Upcalls,
        cx: &mut Cx<'_, Mail>,
    ) -> bool {
        // Waiting messages must not take the room of the one that they wait for.
        let waiting = self
            .missing_predecessor(&stored)
            .map_or(0, |_| self.waiting_bytes);
        let exempt = self
            .missing_predecessor(&stored)
            .map_or(self.followers.len(), |_| 0);
        let is_full = self.messages.len() >= MAX_MESSAGES + exempt;
        if is_full || self.delivered_bytes + waiting + stored.body.len() > cx.config().room {
            return false;
        }
        let number = self.next_number();
        cx.save((Self::ROW, number), stored.save());
        self.put(number, stored);
        self.deliver_in_order(number, upcalls, cx);
        true
    }

    /// Saves a new id that expires at `until`.
    pub(super) fn note(&mut self, from: PublicKey, id: Id, until: Time, cx: &mut Cx<'_, Mail>) {
        let row = self.next_number();
        self.remember((from, id), until, row, cx);
    }

    fn remember(
        &mut self,
        (from, id): (PublicKey, Id),
        until: Time,
        row: u64,
        cx: &mut Cx<'_, Mail>,
    ) {
        let Change { saved, deleted } = self.seen.insert(from, id, until, row);
        cx.save((Self::ROW, saved.0), saved.1);
        for row in deleted {
            cx.unsave((Self::ROW, row));
        }
    }

    pub(super) fn note_relayed(&mut self, from: PublicKey, id: Id, now: Time) {
        self.forget_relayed(now);
        self.relayed.push_back(((from, id), now));
        if self.relayed.len() > MAX_RECENT {
            self.relayed.pop_front();
        }
    }

    pub(super) fn forget_relayed(&mut self, now: Time) {
        self.relayed
            .retain(|(_, stored)| now < *stored + RELAYED_TTL);
    }

    /// Notes a broadcast, and returns whether it is new.
    pub(super) fn note_broadcast(&mut self, id: Id) -> bool {
        let is_new = !self.broadcasts.contains(&id);
        self.broadcasts.extend(is_new.then_some(id));
        if self.broadcasts.len() > MAX_RECENT {
            self.broadcasts.pop_front();
        }
        is_new
    }

    /// Delivers a message as soon as its predecessor is delivered.
    fn deliver_in_order(&mut self, number: u64, upcalls: &mut Upcalls, cx: &mut Cx<'_, Mail>) {
        let Some(stored) = self.waiting(number) else {
            return;
        };
        match self.missing_predecessor(stored) {
            Some(before) => {
                self.followers.insert((stored.from, before, number));
                cx.wake_in(cx.config().patience, Timer::Patience(number));
            }
            None => self.release(number, upcalls, cx),
        }
    }

    /// Lets a message whose predecessor has expired wait for the nearest one that has not.
    pub(super) fn fall_back(
        &mut self,
        number: u64,
        date: Time,
        upcalls: &mut Upcalls,
        cx: &mut Cx<'_, Mail>,
    ) {
        let is_due = |it: &mut Fallback| Time::ZERO + it.from <= date;
        if let Some((stored, Stage::Waiting)) = self.messages.get_mut(&number)
            && let Some(fallback) = stored.fallbacks.extract_if(.., is_due).last()
            && let Some(expired) = stored.after.replace(fallback.id)
        {
            self.followers.remove(&(stored.from, expired, number));
            cx.save((Self::ROW, number), stored.save());
            self.deliver_in_order(number, upcalls, cx);
        }
    }

    /// Delivers a message without waiting any longer for missing predecessors: first the earlier
    /// messages of its stream, then the message itself, then those that waited for it.
    pub(super) fn release(&mut self, number: u64, upcalls: &mut Upcalls, cx: &mut Cx<'_, Mail>) {
        let mut due = vec![number];
        while let Some(&number) = due.last() {
            let Some(stored) = self.waiting(number) else {
                due.pop();
                continue;
            };
            let head = stored.stream().and_then(|(stream, _)| self.head(stream));
            let Some((from, id)) = self.deliver(head.unwrap_or(number), upcalls, cx) else {
                return;
            };
            let followers = self.followers.range((from, id, 0)..=(from, id, u64::MAX));
            due.extend(followers.rev().map(|(_, _, number)| number));
        }
    }

    /// Delivers one waiting message, and returns its sender and id.
    fn deliver(
        &mut self,
        number: u64,
        upcalls: &mut Upcalls,
        cx: &mut Cx<'_, Mail>,
    ) -> Option<(PublicKey, Id)> {
        let skips = self.missing_predecessor(self.waiting(number)?).is_some();
        let (stored, stage) = self.messages.get_mut(&number)?;
        let from = stored.from;
        let id = stored.id;
        *stage = Stage::Delivered;
        self.waiting_bytes -= stored.body.len();
        self.delivered_bytes += stored.body.len();
        if let Some(after) = stored.after.take() {
            self.followers.remove(&(from, after, number));
        }
        if let Some((stream, ordinal)) = stored.stream()
            && let Some(waiting) = self.streams.get_mut(&stream)
        {
            waiting.remove(&(ordinal.position, number));
            if waiting.is_empty() {
                self.streams.remove(&stream);
            }
        }
        if skips {
            // Otherwise it would wait again after a restart.
            cx.save((Self::ROW, number), stored.save());
        }
        stored.emit(number, number < self.first_since_restart, upcalls, cx);
        // A subscription may be closed, so only its reader accepts its messages.
        if cx.config().accepts_at_once && stored.headers.subscription.is_none() {
            self.accept(number, cx);
        }
        Some((from, id))
    }

    /// Removes a message that the application has accepted, and keeps only its id.
    pub(super) fn accept(&mut self, number: u64, cx: &mut Cx<'_, Mail>) {
        if self.waiting(number).is_none()
            && let Some((stored, _)) = self.messages.remove(&number)
        {
            self.delivered_bytes -= stored.body.len();
            stored.body.discard();
            self.ids.remove(&(stored.from, stored.id));
            self.remember((stored.from, stored.id), stored.until, number, cx);
        }
    }

    /// Moves the deadlines of the waiting messages by `delay`.
    pub(super) fn postpone(&mut self, delay: Duration, cx: &mut Cx<'_, Mail>) {
        for (number, (stored, stage)) in &mut self.messages {
            if let (Some(ordinal), Stage::Waiting) = (&mut stored.ordinal, stage) {
                ordinal.deadline += delay;
                stored.fallbacks.iter_mut().for_each(|it| it.from += delay);
                cx.save((Self::ROW, *number), stored.save());
            }
        }
    }

    /// Forgets the ids that can no longer be replayed, given that the oldest key dates from
    /// `since`.
    pub(super) fn forget_ids(&mut self, since: Time, date: Time, cx: &mut Cx<'_, Mail>) {
        // A clock that jumps ahead expires all keys at once, while senders still retransmit and
        // will encrypt for the new one. Retransmissions have ended once the new key is older than
        // the maximum time to live of a message.
        if date < since + cx.config().longest_life {
            return;
        }
        for number in self.seen.forget(since) {
            cx.unsave((Self::ROW, number));
        }
    }
}

impl Stored {
    /// Returns the message's stream and position, if its sender stated one.
    pub(super) fn stream(&self) -> Option<(Stream, Ordinal)> {
        let lane = (self.headers.priority, self.body.len() >= LARGE);
        Some(((self.from, lane), self.ordinal?))
    }

    pub(super) fn letter(&self, number: u64, body: Bytes, is_again: bool) -> Letter {
        Letter {
            number,
            id: self.id,
            from: self.from,
            topic: self.topic.clone(),
            body,
            is_again,
        }
    }

    /// Emits the message to the application.
    fn emit(&self, number: u64, is_again: bool, upcalls: &mut Upcalls, cx: &mut Cx<'_, Mail>) {
        // The reader of a subscription loads the body itself.
        let body = match self.headers.subscription {
            Some(_) => self.body.resident().unwrap_or_default(),
            None => self.body.bytes(),
        };
        let letter = self.letter(number, body, is_again);
        upcalls.emit(Event::Letter(letter), self.id, self.headers.clone(), cx);
    }

    fn save(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &self.from.to_bytes());
        put_bytes_field(&mut out, 2, &self.id.0);
        put_varint_field(&mut out, 3, self.until.as_nanos());
        if let Some(after) = &self.after {
            put_bytes_field(&mut out, 4, &after.0);
        }
        put_bytes_field(&mut out, 5, self.topic.as_bytes());
        put_bytes_field(&mut out, BODY, &self.body.bytes());
        self.headers.put(7, &mut out);
        if let Some(ordinal) = self.ordinal {
            put_varint_field(&mut out, 8, ordinal.position);
            put_varint_field(&mut out, 9, ordinal.deadline.as_nanos());
            put_varint_field(&mut out, 10, ordinal.is_private.into());
        }
        // Field 11 belongs to the rows of `Seen`.
        if self.headers.rejections > 0 {
            put_varint_field(&mut out, 12, self.headers.rejections.into());
        }
        if let Some(topic) = &self.headers.original_topic {
            put_bytes_field(&mut out, 13, topic.as_bytes());
        }
        for fallback in &self.fallbacks {
            put_bytes_field(&mut out, 14, &fallback.encode());
        }
        out
    }

    fn restore(row: &[u8]) -> Result<Self, WireError> {
        let mut from = None;
        let mut id = None;
        let mut until = Time::ZERO;
        let mut after = None;
        let mut topic = "";
        let mut body = None;
        let mut fields = FieldReader::new(row);
        let mut headers = Headers::default();
        let mut ordinal = Ordinal::default();
        let mut fallbacks = Vec::new();
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => from = value.bytes()?.try_into().ok().map(PublicKey::from_bytes),
                2 => id = Some(Id::read(value.bytes()?)?),
                3 => until = Time::from_nanos(value.varint()?),
                4 => after = Some(Id::read(value.bytes()?)?),
                5 => topic = core::str::from_utf8(value.bytes()?).unwrap_or_default(),
                BODY => body = Some(Bytes::copy_from_slice(value.bytes()?).into()),
                7 => headers = Headers::read(value.bytes()?)?,
                8 => ordinal.position = value.varint()?,
                9 => ordinal.deadline = Time::from_nanos(value.varint()?),
                10 => ordinal.is_private = value.varint()? != 0,
                12 => headers.rejections = value.varint()?.try_into().unwrap_or(u32::MAX),
                13 => headers.original_topic = Some(String::from_utf8_lossy(value.bytes()?).into()),
                14 => fallbacks.push(Fallback::decode(value.bytes()?)?),
                _ => {}
            }
        }
        Ok(Self {
            from: from.ok_or(WireError::Invalid("no sender"))?,
            id: id.ok_or(WireError::Invalid("no id"))?,
            until,
            after,
            ordinal: (ordinal.position > 0).then_some(ordinal),
            fallbacks,
            topic: topic.to_owned(),
            body: body.ok_or(WireError::Invalid("no body"))?,
            headers,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headers::Priority;

    #[test]
    fn a_message_is_restored_and_its_id_kept_until_no_replay_is_possible() {
        let whole = Stored {
            from: PublicKey::from_bytes([1; 32]),
            id: Id([2; 16]),
            until: Time::from_secs(60),
            after: None,
            fallbacks: vec![Fallback {
                from: Duration::from_secs(5),
                id: Id([9; 16]),
            }],
            ordinal: Some(Ordinal {
                position: 7,
                deadline: Time::from_secs(30),
                is_private: true,
            }),
            topic: "topic".to_owned(),
            body: Body::default(),
            headers: Headers::new(Some("text/plain".to_owned()), Priority::Urgent),
        };
        assert_eq!(Stored::restore(&whole.save()), Ok(whole.clone()));
        let mut inbox = Inbox::default();
        assert_eq!(
            inbox.seen.restore(0, &whole.save()),
            None,
            "it is not accepted"
        );
        inbox.seen.insert(whole.from, whole.id, whole.until, 0);
        assert_eq!(inbox.seen.forget(Time::from_secs(60)), []);
        assert_eq!(inbox.seen.forget(Time::from_secs(61)), [0]);
        assert!(!inbox.has(PublicKey::from_bytes([1; 32]), Id([2; 16])));

        let next = Stored {
            after: Some(whole.id),
            ..whole.clone()
        };
        assert_eq!(inbox.missing_predecessor(&next), next.after);
        inbox.note_relayed(whole.from, whole.id, Time::ZERO);
        assert_eq!(
            inbox.missing_predecessor(&next),
            None,
            "a relayed parcel is no gap"
        );
    }
}
