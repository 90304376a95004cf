//! Requests and responses between contacts that are online.
//!
//! A request is retransmitted until it is acknowledged, on other paths too, and transports may
//! deliver a copy at any later time. It runs at most once, because the receiver saves its id before
//! it runs and keeps the id for as long as a copy can be decrypted. Answers are kept in memory
//! only: after a restart, the caller learns that the request may have run. A repeatable request is
//! not saved.
//!
//! A request is *open* at its receiver until the answer is acknowledged or the caller's deadline
//! has passed. The bounds on open requests apply when one arrives, so none is dropped after it has
//! run.

use core::time::Duration;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use peerglass_core::{Cx, Time};

use super::Mail;
use super::receiving::Origin;
use crate::envelope::{Failure, Id, Item};
use crate::headers::Headers;
use crate::interface::{Command, Event, Timer, Unanswered};
use crate::keys::PublicKey;

/// The minimum time for which a request may stay open.
const MIN_OPEN_TIME: Duration = Duration::from_secs(60);
/// The maximum number of open requests of one caller, and of closed ones that are remembered.
const MAX_PER_CALLER: usize = 8_192;
/// The limits for all callers together, as a multiple of the limits for one.
const TOTAL_LIMIT_FACTOR: usize = 4;
/// Under overload, a caller that has not acknowledged an answer for this long counts as gone.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(600);
/// How long an unacknowledged answer is kept without overload, however distant the caller's
/// deadline is.
const ANSWER_TTL: Duration = Duration::from_secs(7 * 24 * 3600);
/// The time for which a closed request is remembered. The response to a later copy is that it may
/// have run.
const CLOSED_TTL: Duration = Duration::from_secs(6 * 3600);
const OVERLOADED: &str = "too many requests are open, and this one has not run: try again later";
/// The margin by which a request may have arrived earlier than its stated age implies.
const SLACK: Duration = Duration::from_secs(1);

/// An outgoing request.
#[derive(Clone, Debug)]
struct Outgoing {
    tag: u64,
    to: PublicKey,
    topic: String,
    body: Bytes,
    until: Time,
    /// The time of the first transmission.
    since: Option<Time>,
    is_repeatable: bool,
    headers: Headers,
    has_timer: bool,
}

impl Outgoing {
    /// Sets the timer once the deadline is near. Timers cannot be cancelled, so one for a distant
    /// deadline would take memory long after the answer.
    fn watch(&mut self, id: Id, cx: &mut Cx<'_, Mail>) {
        let left = self.until.since(cx.now());
        if !self.has_timer && left / 2 <= cx.config().announce.max(MIN_OPEN_TIME) {
            self.has_timer = true;
            cx.wake_in(left, Timer::Request(id));
        }
    }
}

/// An incoming request.
#[derive(Clone, Debug)]
struct Incoming {
    from: PublicKey,
    id: Id,
    /// The answer, and its own id.
    answer: Option<(Id, Result<Bytes, Failure>)>,
    /// The priority and privacy of the request, and the content type of the answer.
    headers: Headers,
    until: Time,
    answered: Option<Time>,
}

impl Incoming {
    fn bytes(&self) -> usize {
        match &self.answer {
            Some((_, Ok(body))) => body.len(),
            _ => 0,
        }
    }
}

/// The outcome of a request at its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Closed {
    Acknowledged,
    Refused,
}

/// The outgoing requests, and the incoming ones that are open or recently closed.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    outgoing: BTreeMap<Id, Outgoing>,
    incoming: BTreeMap<u64, Incoming>,
    /// The number of each request in `incoming`, by its caller and id.
    ids: BTreeMap<(PublicKey, Id), u64>,
    /// Answers by their own ids.
    answers: BTreeMap<Id, u64>,
    /// The number of each caller's open requests, and the bytes of their answers.
    load: BTreeMap<PublicKey, (usize, usize)>,
    /// The bytes of all answers.
    bytes: usize,
    /// Whether a request was refused since the last sweep.
    is_overloaded: bool,
    /// The outcomes of the most recently closed requests.
    closed: BTreeMap<(PublicKey, Id), Closed>,
    /// The keys of `closed` with their closing times, the oldest first.
    closing_order: VecDeque<((PublicKey, Id), Time)>,
    next: u64,
    /// This peer's start time, if its saved state had not recorded the ids of requests.
    upgraded_at: Option<Time>,
}

impl Requests {
    pub(super) fn new(upgraded_at: Option<Time>) -> Self {
        Self {
            upgraded_at,
            ..Self::default()
        }
    }

    /// Returns the request or response with this id, if a caller still waits for it.
    pub(super) fn item(&self, id: Id, now: Time) -> Option<Item> {
        if let Some(outgoing) = self.outgoing.get(&id) {
            let since = outgoing.since.unwrap_or(now);
            return Some(Item::Request {
                id,
                topic: outgoing.topic.clone(),
                body: outgoing.body.clone(),
                left: outgoing.until.since(now),
                since: now.since(since),
                is_repeatable: outgoing.is_repeatable,
                headers: outgoing.headers.clone(),
            });
        }
        let incoming = self.incoming.get(self.answers.get(&id)?)?;
        let (_, answer) = incoming.answer.clone()?;
        (incoming.until > now).then_some(Item::Response {
            id,
            to: incoming.id,
            answer,
            headers: incoming.headers.clone(),
        })
    }

    /// Returns whether the request or answer with this id is still awaited.
    pub(super) fn is_open(&self, id: Id, now: Time) -> bool {
        let incoming = self.answers.get(&id).and_then(|it| self.incoming.get(it));
        self.outgoing.contains_key(&id) || incoming.is_some_and(|incoming| incoming.until > now)
    }

    /// Returns whether there is a request or answer with this id that may take a plain path.
    pub(super) fn is_plain(&self, id: Id) -> bool {
        let incoming = || Some(&self.incoming.get(self.answers.get(&id)?)?.headers);
        let headers = self
            .outgoing
            .get(&id)
            .map(|request| &request.headers)
            .or_else(incoming);
        headers.is_some_and(|headers| !headers.is_private)
    }

    /// Records that a request was transmitted. From now on it may have run.
    pub(super) fn mark_sent(&mut self, id: Id, now: Time) {
        if let Some(outgoing) = self.outgoing.get_mut(&id) {
            outgoing.since.get_or_insert(now);
        }
    }

    /// Closes the request whose answer `from` has acknowledged, if `id` is that of an answer.
    pub(super) fn acknowledged(&mut self, from: PublicKey, id: Id, now: Time) {
        if let Some(&number) = self.answers.get(&id)
            && self.incoming.get(&number).is_some_and(|it| it.from == from)
            && let Some(incoming) = self.remove(number)
        {
            self.close((from, incoming.id), now, Closed::Acknowledged);
        }
    }

    /// Returns whether a request from or to `peer` is open.
    pub(super) fn involves(&self, peer: PublicKey) -> bool {
        self.load.contains_key(&peer) || self.outgoing.values().any(|outgoing| outgoing.to == peer)
    }

    /// Returns whether a private request to `peer` is open, or else a plain one.
    pub(super) fn awaits(&self, peer: PublicKey, is_private: bool) -> bool {
        (self.outgoing.iter()).any(|(id, it)| it.to == peer && self.is_plain(*id) != is_private)
    }

    /// Sets the timers of the requests that may end before the next announcement.
    pub(super) fn watch_deadlines(&mut self, cx: &mut Cx<'_, Mail>) {
        for (id, outgoing) in &mut self.outgoing {
            outgoing.watch(*id, cx);
        }
    }

    fn has_room(&self, from: PublicKey, room: usize) -> bool {
        let (open, bytes) = self.load.get(&from).copied().unwrap_or_default();
        let is_full = self.incoming.len() >= MAX_PER_CALLER * TOTAL_LIMIT_FACTOR
            || self.bytes / TOTAL_LIMIT_FACTOR > room;
        open < MAX_PER_CALLER && bytes <= room && !is_full
    }

    fn insert(&mut self, number: u64, incoming: Incoming) {
        let (open, bytes) = self.load.entry(incoming.from).or_default();
        (*open, *bytes) = (*open + 1, *bytes + incoming.bytes());
        self.bytes += incoming.bytes();
        self.ids.insert((incoming.from, incoming.id), number);
        if let Some((id, _)) = incoming.answer {
            self.answers.insert(id, number);
        }
        self.incoming.insert(number, incoming);
    }

    fn remove(&mut self, number: u64) -> Option<Incoming> {
        let incoming = self.incoming.remove(&number)?;
        if let Some((open @ 2.., bytes)) = self.load.remove(&incoming.from) {
            self.load
                .insert(incoming.from, (open - 1, bytes - incoming.bytes()));
        }
        self.bytes -= incoming.bytes();
        self.ids.remove(&(incoming.from, incoming.id));
        if let Some((id, _)) = incoming.answer {
            self.answers.remove(&id);
        }
        Some(incoming)
    }

    fn close(&mut self, request: (PublicKey, Id), now: Time, outcome: Closed) {
        if self.closed.insert(request, outcome).is_none() {
            self.closing_order.push_back((request, now));
        }
        if self.closed.len() > MAX_PER_CALLER
            && let Some((oldest, _)) = self.closing_order.pop_front()
        {
            self.closed.remove(&oldest);
        }
    }
}

impl Mail {
    /// Forgets the requests whose callers no longer wait, and stops sending their answers.
    pub(super) fn sweep_requests(&mut self, now: Time) {
        let requests = &mut self.requests;
        let is_old = |(_, closed): &mut (_, Time)| *closed + CLOSED_TTL <= now;
        while let Some((old, _)) = requests.closing_order.pop_front_if(is_old) {
            requests.closed.remove(&old);
        }
        let is_overloaded = core::mem::take(&mut requests.is_overloaded);
        let life = if is_overloaded {
            ABANDON_TIMEOUT
        } else {
            ANSWER_TTL
        };
        let is_abandoned = |answered: Time| answered + life <= now;
        let is_over = |it: &Incoming| it.until <= now || it.answered.is_some_and(is_abandoned);
        let over = requests.incoming.iter().filter(|(_, it)| is_over(it));
        for number in over.map(|(number, _)| *number).collect::<Vec<_>>() {
            if let Some(incoming) = requests.remove(number)
                && let Some((id, _)) = incoming.answer
                && let Some(contact) = self.contacts.get_mut(incoming.from)
            {
                contact.calls.retain(|other| *other != id);
                contact.remove_flight(id);
            }
        }
    }

    /// Handles a [`Command::Ask`].
    pub(super) fn send_request(
        &mut self,
        command: Command,
        headers: Headers,
        cx: &mut Cx<'_, Self>,
    ) {
        let Command::Ask {
            tag,
            to,
            topic,
            body,
            patience,
            is_repeatable,
        } = command
        else {
            return;
        };
        let is_short = body.len() <= cx.config().max_payload() && headers.oversize().is_none();
        let is_private = headers.is_private;
        // The receiver answers an empty topic itself, and its application would never see the body.
        let is_valid = is_short && (body.is_empty() || !topic.is_empty());
        let can_send = is_valid && (!is_private || cx.config().has_private());
        let Some(contact) = self.contacts.get_mut(to).filter(|_| can_send) else {
            let id = Id::draw(cx.rng());
            let answer = Err(Unanswered::NotSent);
            let event = Event::Answered { tag, answer };
            return self.upcalls.emit(event, id, headers.priority.into(), cx);
        };
        // An id that the receiver does not save would leave a gap in its range.
        let id = match is_repeatable || topic.is_empty() {
            true => Id::draw(cx.rng()),
            false => contact.request_ids.next(is_private, cx.rng()),
        };
        contact.calls.push_back(id);
        let mut outgoing = Outgoing {
            tag,
            to,
            topic,
            body,
            until: cx.now() + patience,
            since: None,
            is_repeatable,
            headers,
            has_timer: false,
        };
        outgoing.watch(id, cx);
        self.requests.outgoing.insert(id, outgoing);
        self.expedite_search_for(to, is_private, cx);
        self.send_pending(to, cx);
    }

    /// Retransmits the requests with distant deadlines to a contact that may have restarted. A
    /// restart loses even the requests that the contact had acknowledged, and it reports the loss
    /// only in response to a retransmission.
    pub(super) fn repeat_requests(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let outgoing = self.requests.outgoing.iter();
        let distant =
            outgoing.filter(|(_, it)| it.to == peer && it.since.is_some() && !it.has_timer);
        for id in distant.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.queue_call(peer, id, cx);
        }
    }

    /// Fails a request that has timed out.
    pub(super) fn time_out_request(&mut self, id: Id, cx: &mut Cx<'_, Self>) {
        let Some(outgoing) = self.requests.outgoing.remove(&id) else {
            return;
        };
        if let Some(contact) = self.contacts.get_mut(outgoing.to) {
            contact.calls.retain(|other| *other != id);
            contact.remove_flight(id);
        }
        let why = match outgoing.since {
            Some(_) => Unanswered::MayHaveRun,
            None => Unanswered::NotSent,
        };
        let tag = outgoing.tag;
        let answer = Err(why);
        let headers = outgoing.headers.priority.into();
        let event = Event::Answered { tag, answer };
        self.upcalls.emit(event, id, headers, cx);
    }

    /// Handles an [`Item::Request`]. Returns whether to acknowledge it.
    pub(super) fn on_request(&mut self, origin: Origin, item: Item, cx: &mut Cx<'_, Self>) -> bool {
        let from = origin.peer;
        let Item::Request {
            id,
            topic,
            body,
            left,
            since,
            is_repeatable,
            headers,
        } = item
        else {
            return false;
        };
        let now = cx.now();
        if let Some(number) = self.requests.ids.get(&(from, id)) {
            let incoming = self.requests.incoming.get(number);
            let answer = incoming.and_then(|incoming| incoming.answer.as_ref());
            if let Some((answer, _)) = answer {
                self.queue_call(from, *answer, cx);
            }
            return true;
        }
        // A dial repeats its ping until the answer comes by the dialled path.
        let closed = self.requests.closed.get(&(from, id)).copied();
        let closed = closed.filter(|_| !topic.is_empty());
        if closed == Some(Closed::Acknowledged) {
            return true;
        }
        let may_have_run = !is_repeatable && self.may_have_run(from, id, since, now);
        if !is_repeatable && !topic.is_empty() {
            // Saved even if the request is refused, so that no late copy runs.
            self.remember_id(from, id, left, cx);
        }
        if closed.is_some() || !self.requests.has_room(from, cx.config().room) {
            let answer = match closed {
                None if topic.is_empty() => Ok(Bytes::new()),
                None if may_have_run => Err(Failure::Restarted),
                _ => {
                    self.note_refusal((from, id), cx);
                    let why = self.upcalls.busy.and_then(|busy| busy(&topic, &body));
                    Err(Failure::Refused(
                        why.unwrap_or_else(|| OVERLOADED.to_owned()),
                    ))
                }
            };
            self.respond_once(origin, id, answer, cx);
            return false;
        }
        let number = self.requests.next;
        self.requests.next += 1;
        // The two ends may disagree on whether a transport is private.
        let came_privately = origin.path.is_some_and(|it| cx.config().is_private(it));
        let incoming = Incoming {
            from,
            id,
            answer: None,
            headers: Headers {
                is_private: headers.is_private && came_privately,
                ..headers.priority.into()
            },
            until: now + left.max(MIN_OPEN_TIME),
            answered: None,
        };
        self.requests.insert(number, incoming);
        if topic.is_empty() {
            // An empty topic is a ping.
            self.respond(number, Ok(Bytes::new()), Headers::default(), cx);
        } else if may_have_run {
            self.respond(number, Err(Failure::Restarted), Headers::default(), cx);
        } else {
            let event = Event::Asked {
                number,
                from,
                topic,
                body,
            };
            self.upcalls.emit(event, id, headers, cx);
        }
        true
    }

    /// Notes that there is no room for a request.
    fn note_refusal(&mut self, request: (PublicKey, Id), cx: &mut Cx<'_, Self>) {
        if !self.requests.closed.contains_key(&request) {
            self.requests.close(request, cx.now(), Closed::Refused);
            self.requests.is_overloaded = true;
            self.note_overflow("request", cx);
        }
    }

    /// Answers without keeping state. The request is left unacknowledged, so that its caller
    /// repeats it if this answer is lost.
    fn respond_once(
        &mut self,
        origin: Origin,
        to: Id,
        answer: Result<Bytes, Failure>,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(path) = origin.path {
            let id = Id::draw(cx.rng());
            let headers = Headers::default();
            let item = Item::Response {
                id,
                to,
                answer,
                headers,
            };
            self.send_unreliable(origin.peer, vec![item], path, cx);
        }
    }

    /// Returns whether a request that was first sent `age` ago may have run already.
    fn may_have_run(&self, from: PublicKey, id: Id, age: Duration, now: Time) -> bool {
        let predates = |start: Time| !age.is_zero() && age + SLACK > now.since(start);
        self.inbox.has(from, id) || self.requests.upgraded_at.is_some_and(predates)
    }

    /// Sends the response to an open request. A second response is ignored.
    pub(super) fn respond(
        &mut self,
        number: u64,
        answer: Result<Bytes, Failure>,
        headers: Headers,
        cx: &mut Cx<'_, Self>,
    ) {
        let id = Id::draw(cx.rng());
        let Some(mut incoming) = self.requests.remove(number) else {
            return;
        };
        if incoming.answer.is_some() {
            return self.requests.insert(number, incoming);
        }
        let answer = if headers.oversize().is_some() {
            let why = "the content type of the answer is too long";
            Err(Failure::Refused(why.to_owned()))
        } else {
            incoming.headers.content_type = headers.content_type;
            answer
        };
        incoming.answer = Some((id, answer));
        incoming.answered = Some(cx.now());
        let from = incoming.from;
        self.requests.insert(number, incoming);
        self.queue_call(from, id, cx);
    }

    /// Returns the contacts to which an answer or a transient publication is queued or in flight.
    pub(crate) fn contacts_with_unsent_output(&self) -> Vec<PublicKey> {
        let is_answer = |id: &Id| self.requests.answers.contains_key(id);
        self.contacts.select_active(|contact| {
            contact
                .calls
                .iter()
                .chain(contact.flights.keys())
                .any(is_answer)
                || contact.queues.iter().any(|queue| !queue.batches.is_empty())
                || contact
                    .windows
                    .iter()
                    .any(|(path, window)| window.is_busy() || self.pacer.backlog(*path) > 0)
        })
    }

    /// Sends a request or response, unless it is already queued or in flight.
    fn queue_call(&mut self, to: PublicKey, id: Id, cx: &mut Cx<'_, Self>) {
        if let Some(contact) = self.contacts.get_mut(to) {
            if !contact.flights.contains_key(&id) && !contact.calls.contains(&id) {
                contact.calls.push_back(id);
            }
            self.send_pending(to, cx);
        }
    }

    /// Handles the answer to a request.
    pub(super) fn answered(
        &mut self,
        from: PublicKey,
        to: Id,
        answer: Result<Bytes, Failure>,
        headers: Headers,
        cx: &mut Cx<'_, Self>,
    ) {
        let outgoing = match self.requests.outgoing.entry(to) {
            Entry::Occupied(it) if it.get().to == from => it.remove(),
            _ => return,
        };
        if let Some(contact) = self.contacts.get_mut(from) {
            contact.finish_request(to);
        }
        let answer = answer.map_err(|why| match why {
            Failure::Refused(why) => Unanswered::Refused(why),
            Failure::Restarted => Unanswered::MayHaveRun,
        });
        let tag = outgoing.tag;
        let event = Event::Answered { tag, answer };
        self.upcalls.emit(event, to, headers, cx);
    }
}
