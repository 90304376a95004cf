//! The outbox: outgoing messages, which stay on disk until they are delivered.
//!
//! ```text
//!             ┌──────── no answer ────────┐
//!             ▼                           │
//!   send ─▶ queued ──transmitted──▶ sent ─┴─stored ack─▶ delivered
//!             │  ▲                    │
//!             │  └──the holder's time─┤──a friend has it──▶ held ──stored ack──▶ delivered
//!             ▼                       ▼
//!          cancelled, expired, refused: a late ack still makes it delivered
//! ```
//!
//! A message is *open* until it reaches a final state. Its id is then kept for a while, to match a
//! late acknowledgement and to deduplicate by idempotency key. A delivered message without a key
//! needs neither, and is removed at once.
//!
//! Besides the application's messages (`Kind::Own`), it has requests that a friend store an
//! envelope (`Kind::Hold`), and envelopes that this peer stores for others (`Kind::Forward`).

mod attributes;
mod bodies;

use core::fmt;
use core::ops::Deref;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use peerglass_core::Time;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

pub(crate) use self::attributes::Attributes;
use self::attributes::Interner;
pub(crate) use self::bodies::Bodies;
use crate::envelope::{Id, Kind, Refusal};
use crate::flight::LARGE;
use crate::headers::{Headers, Lane};
use crate::interface::State;
use crate::keys::PublicKey;
use crate::paging::{Body, BodyLocation, StartupState};

/// The time for which a finished message is remembered after its expiry.
const RETENTION: Duration = Duration::from_secs(24 * 3600);

/// The kind of a saved copy whose body is shared. Earlier versions know no such kind, so they leave
/// it on disk instead of sending it without its body.
const SHARED: u64 = 3;

/// The field of a row that holds its body.
const BODY: u32 = 5;

/// A message's lane and number, which is the order in which messages are sent.
pub(crate) type QueueKey = (Lane, u64);

/// The way by which a copy of a message travels.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    Direct,
    Friend,
    Bundle,
}

/// See [`Attributes::relayed_for`].
type Relayed = (PublicKey, Option<Id>);

/// An outgoing message. It dereferences to its attributes.
#[derive(Clone, PartialEq)]
pub(crate) struct Draft {
    pub(crate) id: Id,
    pub(crate) body: Body,
    pub(crate) until: Time,
    /// See [`crate::envelope::Order`]. Zero if the message has no position.
    pub(crate) position: u64,
    /// The message's rank in the order of finishing, or zero if it has none.
    pub(crate) finish_order: u64,
    pub(crate) attributes: Arc<Attributes>,
}

/// The outgoing messages, by number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    /// Boxed, because ascending keys leave the nodes of a B-tree half empty.
    drafts: BTreeMap<u64, Box<Draft>>,
    attributes: Interner,
    /// The [`index_key`] of each id and alias, with the number of its message.
    ids: BTreeSet<(u64, u64)>,
    /// The messages with [`Attributes::relayed_for`], by that value, receiver and number.
    relayed: BTreeSet<(Relayed, PublicKey, u64)>,
    /// The next deadline of each message: its expiry or, once it is finished, its removal.
    deadlines: BTreeSet<(Time, u64)>,
    next: u64,
    /// The highest [`Draft::finish_order`].
    last_finished: u64,
    /// The number of open messages, and their total size in bytes.
    open: usize,
    bytes: usize,
    /// The number of those that this peer's application has sent or published.
    own: usize,
    /// The bytes of the open messages that are forwarded for other peers.
    held: usize,
    /// The bytes of all open messages, by receiver.
    bytes_by_receiver: BTreeMap<PublicKey, usize>,
    pub(crate) bodies: Bodies,
}

impl Outbox {
    pub(crate) const ROW: &'static str = "said";

    pub(crate) fn restore(startup: StartupState<'_>) -> Self {
        let (bodies, contents) = Bodies::restore(startup);
        let mut outbox = Self {
            bodies,
            ..Self::default()
        };
        startup.scan(Self::ROW, |number, row| {
            // A row from a later version stays on disk, so its number must not be reused.
            outbox.next = number + 1;
            if let Ok(draft) = Draft::restore(row, &contents) {
                outbox.last_finished = outbox.last_finished.max(draft.finish_order);
                startup.page_out(&draft.body, draft.location(number));
                outbox.put(number, draft);
            }
        });
        outbox
    }

    pub(crate) fn get(&self, number: u64) -> Option<&Draft> {
        self.drafts.get(&number).map(Box::as_ref)
    }

    pub(crate) fn find(&self, to: PublicKey, id: Id) -> Option<u64> {
        Some(self.with_id(id).find(|(_, draft)| draft.to == to)?.0)
    }

    /// Returns the message with this id, whatever its receiver.
    pub(crate) fn find_for_any_receiver(&self, id: Id) -> Option<&Draft> {
        Some(self.with_id(id).next()?.1)
    }

    /// Returns the messages with this id or alias, the latest first.
    fn with_id(&self, id: Id) -> impl Iterator<Item = (u64, &Draft)> {
        let key = index_key(id);
        let candidates = self.ids.range((key, 0)..=(key, u64::MAX)).rev();
        candidates
            .filter_map(|&(_, number)| Some((number, self.get(number)?)))
            .filter(move |(_, draft)| draft.ids().any(|it| it == id))
    }

    pub(crate) fn by_id(&self, to: PublicKey, id: Id) -> Option<&Draft> {
        self.get(self.find(to, id)?)
    }

    /// Returns whether this message exists and is open.
    pub(crate) fn is_open(&self, to: PublicKey, id: Id) -> bool {
        let draft = self.find(to, id).and_then(|number| self.get(number));
        draft.is_some_and(|draft| !draft.state.is_final())
    }

    /// Returns whether an envelope of `from` was taken for forwarding to `to`.
    pub(crate) fn has_forwarded(&self, from: PublicKey, to: PublicKey) -> bool {
        let relayed_for = (from, None);
        let theirs = self
            .relayed
            .range((relayed_for, to, 0)..=(relayed_for, to, u64::MAX));
        let mut drafts = theirs.filter_map(|(_, _, number)| self.get(*number));
        drafts.any(|draft| draft.kind == Kind::Forward)
    }

    /// Returns the friends that were asked to hold a message, and the numbers of those requests.
    pub(crate) fn hold_requests(
        &self,
        to: PublicKey,
        id: Id,
    ) -> impl Iterator<Item = (PublicKey, u64)> {
        let relayed_for = (to, Some(id));
        let later = self
            .relayed
            .range((relayed_for, PublicKey::from_bytes([0; 32]), 0)..);
        later
            .take_while(move |entry| entry.0 == relayed_for)
            .map(|&(_, friend, number)| (friend, number))
    }

    /// Returns the number of messages that have not reached a final state.
    pub(crate) fn open(&self) -> usize {
        self.open
    }

    /// Returns the number of open messages, without those that are forwarded for others.
    pub(crate) fn own(&self) -> usize {
        self.own
    }

    /// Returns the number of finished messages that are still remembered.
    pub(crate) fn finished(&self) -> usize {
        self.drafts.len() - self.open
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn bytes_for(&self, to: PublicKey) -> usize {
        self.bytes_by_receiver.get(&to).copied().unwrap_or_default()
    }

    /// Returns the bytes of the open messages that are forwarded for other peers.
    pub(crate) fn held(&self) -> usize {
        self.held
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Draft)> {
        self.drafts
            .iter()
            .map(|(number, draft)| (*number, &**draft))
    }

    /// Returns the open messages.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = (u64, &Draft)> {
        self.iter().filter(|(_, draft)| !draft.state.is_final())
    }

    /// Returns each body with its disk location.
    pub(crate) fn bodies(&self) -> impl Iterator<Item = (&Body, BodyLocation)> {
        (self.waiting()).map(|(number, draft)| (&draft.body, draft.location(number)))
    }

    /// Adds a message, and returns its number and the row to save.
    pub(crate) fn add(&mut self, draft: Draft) -> (u64, Vec<u8>) {
        let number = self.next;
        let row = draft.save();
        self.next += 1;
        self.put(number, draft);
        (number, row)
    }

    fn put(&mut self, number: u64, mut draft: Draft) {
        self.attributes.intern(&mut draft.attributes);
        self.ids
            .extend(draft.ids().map(|id| (index_key(id), number)));
        self.relayed.extend(
            draft
                .relayed_for
                .map(|relayed_for| (relayed_for, draft.to, number)),
        );
        let is_final = draft.state.is_final();
        let end = draft.until + if is_final { RETENTION } else { Duration::ZERO };
        self.deadlines.insert((end, number));
        if !is_final {
            self.count(&draft, true);
        }
        self.drafts.insert(number, Box::new(draft));
    }

    /// Adds an open message to the counters, or subtracts it if `is_added` is false.
    fn count(&mut self, draft: &Draft, is_added: bool) {
        let length = draft.body.len();
        let held = if draft.kind == Kind::Forward {
            length
        } else {
            0
        };
        let bytes_by_receiver = self.bytes_by_receiver.entry(draft.to).or_default();
        let shared = draft.headers.shared_body;
        if is_added {
            self.open += 1;
            self.own += usize::from(draft.kind == Kind::Own);
            self.bytes += length;
            self.held += held;
            *bytes_by_receiver += length;
            shared.inspect(|row| self.bodies.retain(*row));
        } else {
            self.open -= 1;
            self.own -= usize::from(draft.kind == Kind::Own);
            self.bytes -= length;
            self.held -= held;
            *bytes_by_receiver -= length;
            shared.inspect(|row| self.bodies.release(*row));
        }
        if *bytes_by_receiver == 0 {
            self.bytes_by_receiver.remove(&draft.to);
        }
    }

    /// Moves a message to `state`. Returns `None` if nothing changes, and otherwise the row to save
    /// if the new state is persistent.
    pub(crate) fn set_message_state(
        &mut self,
        number: u64,
        state: State,
    ) -> Option<Option<Vec<u8>>> {
        let draft = self.drafts.get_mut(&number)?;
        let before = draft.state;
        // A missing acknowledgement proves nothing, so a late one overrides any final state.
        let is_late = state == State::Delivered && before != State::Delivered;
        let is_held = matches!(before, State::Held { .. }) && !state.is_final();
        if before == state || is_held || before.is_final() && !is_late {
            return None;
        }
        self.attributes.release(&draft.attributes);
        Arc::make_mut(&mut draft.attributes).state = state;
        if state.is_final() && !before.is_final() {
            self.finish(number);
        }
        (self.attributes).intern(&mut self.drafts.get_mut(&number)?.attributes);
        let is_kept = !matches!(state, State::Sent | State::Queued);
        let row = || self.get(number).map(Draft::save);
        Some(if is_kept { row() } else { None })
    }

    /// Frees the room and the body of a message that has reached a final state.
    fn finish(&mut self, number: u64) {
        let Some(mut draft) = self.drafts.remove(&number) else {
            return;
        };
        self.count(&draft, false);
        self.last_finished += 1;
        (draft.finish_order, draft.body) = (self.last_finished, Body::default());
        Arc::make_mut(&mut draft.attributes).headers.shared_body = None;
        self.deadlines.remove(&(draft.until, number));
        self.deadlines.insert((draft.until + RETENTION, number));
        self.drafts.insert(number, draft);
    }

    /// Changes the receiver of one of this peer's own messages, and returns the row to save.
    /// Forwarded envelopes cannot be readdressed, because their senders encrypted them. Nor can
    /// publications: the new receiver lacks their subscription, and would discard them.
    pub(crate) fn readdress(
        &mut self,
        number: u64,
        to: PublicKey,
        position: u64,
    ) -> Option<Vec<u8>> {
        self.get(number)
            .filter(|draft| draft.kind == Kind::Own && draft.headers.subscription.is_none())
            .filter(|draft| self.find(to, draft.id).is_none())?;
        let mut draft = self.forget(number)?;
        draft.position = position;
        let attributes = Arc::make_mut(&mut draft.attributes);
        (attributes.to, attributes.state) = (to, State::Queued);
        let row = draft.save();
        self.put(number, draft);
        Some(row)
    }

    /// Postpones the expiry of every message by `delay`, and returns the rows to save.
    pub(crate) fn postpone(&mut self, delay: Duration) -> Vec<(u64, Vec<u8>)> {
        let mut rows = Vec::new();
        for number in self.drafts.keys().copied().collect::<Vec<_>>() {
            if let Some(mut draft) = self.forget(number) {
                draft.until += delay;
                rows.push((number, draft.save()));
                self.put(number, draft);
            }
        }
        rows
    }

    /// Returns the time of the next expiry or removal.
    pub(crate) fn next_expiry(&self) -> Option<Time> {
        self.deadlines.first().map(|(end, _)| *end)
    }

    /// Returns a date that no message outlives.
    pub(crate) fn last_expiry(&self) -> Option<Time> {
        self.deadlines.last().map(|(end, _)| *end)
    }

    /// Returns the first message whose deadline has passed, and whether it is due for removal
    /// rather than expiry.
    pub(crate) fn first_overdue(&self, now: Time) -> Option<(u64, bool)> {
        let (_, number) = self.deadlines.first().filter(|(end, _)| *end <= now)?;
        let draft = self.drafts.get(number)?;
        Some((*number, draft.state.is_final()))
    }

    /// Removes a message and its index entries.
    pub(crate) fn forget(&mut self, number: u64) -> Option<Draft> {
        let draft = *self.drafts.remove(&number)?;
        self.attributes.release(&draft.attributes);
        for id in draft.ids() {
            self.ids.remove(&(index_key(id), number));
        }
        if let Some(relayed_for) = draft.relayed_for {
            self.relayed.remove(&(relayed_for, draft.to, number));
        }
        self.deadlines.remove(&(draft.until, number));
        self.deadlines.remove(&(draft.until + RETENTION, number));
        if !draft.state.is_final() {
            self.count(&draft, false);
        }
        Some(draft)
    }

    /// Returns the number of the message that asked `friend` to hold `draft`.
    pub(crate) fn hold_request(&self, friend: PublicKey, draft: &Draft) -> Option<u64> {
        let mut requests = self.hold_requests(draft.to, draft.id);
        requests.find_map(|(holder, number)| (holder == friend).then_some(number))
    }
}

/// Folds an id to half its size. A collision costs a comparison.
fn index_key(id: Id) -> u64 {
    (id.number() ^ (id.number() >> 64)) as u64
}

/// Leaves shared attributes to the [`Interner`], so that the output grows about as the memory does.
impl fmt::Debug for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            id,
            body,
            until,
            position,
            finish_order,
            attributes,
        } = self;
        let mut draft = f.debug_struct("Draft");
        draft
            .field("id", id)
            .field("body", body)
            .field("until", until)
            .field("position", position)
            .field("finish_order", finish_order);
        // The interner has one of the references.
        match Arc::strong_count(attributes) > 2 {
            true => draft.finish_non_exhaustive(),
            false => draft.field("attributes", attributes).finish(),
        }
    }
}

impl Deref for Draft {
    type Target = Attributes;

    fn deref(&self) -> &Attributes {
        &self.attributes
    }
}

impl Draft {
    pub(crate) fn lane(&self) -> Lane {
        (self.headers.priority, self.body.len() >= LARGE)
    }

    /// Returns whether it may travel through a friend or in a bundle. A job may not: its lease can
    /// end, and the job be done by another worker, before such a copy arrives.
    pub(crate) fn may_go_indirectly(&self) -> bool {
        self.kind == Kind::Own && !self.headers.is_job()
    }

    /// Returns where its body is on disk.
    fn location(&self, number: u64) -> BodyLocation {
        match self.headers.shared_body {
            Some(row) => (Bodies::ROW, row, None),
            None => (Outbox::ROW, number, Some(BODY)),
        }
    }

    fn ids(&self) -> impl Iterator<Item = Id> {
        [self.id].into_iter().chain(self.alias)
    }

    fn save(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &self.id.0);
        put_bytes_field(&mut out, 2, &self.to.to_bytes());
        let shared = self.headers.shared_body;
        put_varint_field(&mut out, 3, shared.map_or(self.kind.number(), |_| SHARED));
        put_bytes_field(&mut out, 4, self.topic.as_bytes());
        match shared {
            Some(row) => put_varint_field(&mut out, 18, row),
            None => put_bytes_field(&mut out, BODY, &self.body.bytes()),
        }
        put_varint_field(&mut out, 6, self.until.as_nanos());
        put_varint_field(&mut out, 7, self.is_private.into());
        let (state, reason) = match self.state {
            State::Queued | State::Sent => (0, 0),
            State::Held { by } => {
                put_bytes_field(&mut out, 10, &by.to_bytes());
                (1, 0)
            }
            State::Delivered => (2, 0),
            State::Refused(why) => (3, why.number()),
            State::Expired => (4, 0),
            State::Cancelled => (5, 0),
        };
        put_varint_field(&mut out, 8, state);
        put_varint_field(&mut out, 9, reason);
        if let Some((recipient, id)) = &self.relayed_for {
            put_bytes_field(&mut out, 11, &recipient.to_bytes());
            if let Some(id) = id {
                put_bytes_field(&mut out, 12, &id.0);
            }
        }
        self.headers.put(13, &mut out);
        put_varint_field(&mut out, 14, self.position);
        put_varint_field(&mut out, 15, self.is_remembered.into());
        if let Some(alias) = self.alias {
            put_bytes_field(&mut out, 16, &alias.0);
        }
        if self.finish_order > 0 {
            put_varint_field(&mut out, 17, self.finish_order);
        }
        out
    }

    fn restore(row: &[u8], bodies: &BTreeMap<u64, Body>) -> Result<Self, WireError> {
        let key = |bytes: &[u8]| bytes.try_into().map(PublicKey::from_bytes).ok();
        let mut id = None;
        let mut to = None;
        let mut kind = Kind::Own;
        let mut topic = "";
        let mut body = &[][..];
        let mut until = Time::ZERO;
        let mut is_private = false;
        let mut state = 0;
        let mut reason = 0;
        let mut by = None;
        let mut relayed_for = (None, None);
        let mut headers = Headers::default();
        let mut fields = FieldReader::new(row);
        let mut position = 0;
        let mut is_remembered = true;
        let mut alias = None;
        let mut finish_order = 0;
        let mut shared = None;
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => id = Some(Id::read(value.bytes()?)?),
                2 => to = key(value.bytes()?),
                3 if value.varint()? == SHARED => {}
                3 => kind = Kind::from_number(value.varint()?)?,
                4 => topic = core::str::from_utf8(value.bytes()?).unwrap_or_default(),
                BODY => body = value.bytes()?,
                6 => until = Time::from_nanos(value.varint()?),
                7 => is_private = value.varint()? != 0,
                8 => state = value.varint()?,
                9 => reason = value.varint()?,
                10 => by = key(value.bytes()?),
                11 => relayed_for.0 = key(value.bytes()?),
                12 => relayed_for.1 = Some(Id::read(value.bytes()?)?),
                13 => headers = Headers::read(value.bytes()?)?,
                14 => position = value.varint()?,
                15 => is_remembered = value.varint()? != 0,
                16 => alias = Some(Id::read(value.bytes()?)?),
                17 => finish_order = value.varint()?,
                18 => shared = Some(value.varint()?),
                _ => {}
            }
        }
        let state = match (state, by) {
            (1, Some(by)) => State::Held { by },
            (2, _) => State::Delivered,
            (3, _) => State::Refused(Refusal::from_number(reason).unwrap_or(Refusal::Unreadable)),
            (4, _) => State::Expired,
            (5, _) => State::Cancelled,
            _ => State::Queued,
        };
        let body = match shared {
            Some(row) => bodies
                .get(&row)
                .ok_or(WireError::Invalid("no body"))?
                .clone(),
            None => Bytes::copy_from_slice(body).into(),
        };
        headers.shared_body = shared;
        Ok(Self {
            id: id.ok_or(WireError::Invalid("no id"))?,
            body,
            until,
            position,
            finish_order,
            attributes: Arc::new(Attributes {
                to: to.ok_or(WireError::Invalid("no receiver"))?,
                kind,
                topic: topic.to_owned(),
                is_private,
                state,
                relayed_for: relayed_for.0.map(|recipient| (recipient, relayed_for.1)),
                headers,
                is_remembered,
                alias,
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headers::Priority;

    fn draft(id: u8, state: State) -> Draft {
        Draft {
            id: Id([id; 16]),
            body: Bytes::from_static(b"hello").into(),
            until: Time::from_secs(60),
            position: 7,
            finish_order: 3,
            attributes: Arc::new(Attributes {
                to: PublicKey::from_bytes([id; 32]),
                kind: Kind::Hold,
                topic: "greeting".to_owned(),
                is_private: true,
                state,
                relayed_for: Some((PublicKey::from_bytes([7; 32]), Some(Id([8; 16])))),
                headers: Headers::new(Some("text/plain".to_owned()), Priority::Bulk),
                is_remembered: false,
                alias: Some(Id([6; 16])),
            }),
        }
    }

    #[test]
    fn a_saved_draft_round_trips() {
        let by = PublicKey::from_bytes([9; 32]);
        let refused = State::Refused(Refusal::Full);
        for state in [State::Queued, State::Held { by }, refused, State::Expired] {
            let draft = draft(1, state);
            assert_eq!(Draft::restore(&draft.save(), &BTreeMap::new()), Ok(draft));
        }
    }

    #[test]
    fn messages_share_equal_attributes_until_the_last_is_forgotten() {
        let mut outbox = Outbox::default();
        // These ids have the same index key.
        let ids = [1, 2, 3].map(|it| Id([it; 16]));
        for id in ids {
            outbox.add(Draft {
                id,
                ..draft(1, State::Queued)
            });
        }
        outbox.set_message_state(0, State::Sent);
        let to = PublicKey::from_bytes([1; 32]);
        assert_eq!(ids.map(|id| outbox.find(to, id)), [0, 1, 2].map(Some));
        assert_eq!(outbox.find(PublicKey::from_bytes([2; 32]), ids[0]), None);
        let used = [0, 1, 2].map(|it| Arc::downgrade(&outbox.get(it).unwrap().attributes));
        assert!(!used[0].ptr_eq(&used[1]) && used[1].ptr_eq(&used[2]));
        for number in 0..3 {
            outbox.forget(number);
        }
        assert_eq!(used.map(|it| it.strong_count()), [0; 3]);
    }

    #[test]
    fn only_a_late_acknowledgement_changes_a_final_state() {
        let mut outbox = Outbox::default();
        let (number, _) = outbox.add(draft(1, State::Queued));
        assert_eq!(outbox.set_message_state(number, State::Sent), Some(None));
        assert_eq!((outbox.open(), outbox.bytes()), (1, 5));
        std::assert_matches!(
            outbox.set_message_state(number, State::Expired),
            Some(Some(_))
        );
        assert_eq!((outbox.open(), outbox.bytes()), (0, 0));
        assert_eq!(outbox.set_message_state(number, State::Sent), None);
        std::assert_matches!(
            outbox.set_message_state(number, State::Delivered),
            Some(Some(_))
        );
        assert_eq!(outbox.set_message_state(number, State::Delivered), None);
        assert_eq!(outbox.first_overdue(Time::from_secs(60)), None);
        assert_eq!(
            outbox.first_overdue(Time::from_secs(90_000)),
            Some((number, true))
        );
        outbox.forget(number).unwrap();
        assert_eq!(outbox.next_expiry(), None);
    }
}
