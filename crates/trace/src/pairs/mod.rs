//! [`Pairs`]: matches requests with responses by causality, for any protocol.
//!
//! The records show that a response was caused by its request, so no knowledge of the protocol is
//! needed:
//!
//! ```text
//!   peer A    sent S1 ─────────┐                       ┌────▶ received          round trip: S1 to the end
//!                              │ cause                 │ cause
//!   peer B                     └───▶ received ───▶ sent S2                      service time: what B took
//!                                            cause
//! ```
//!
//! Between the receipt and the response, the peer may have consulted its application, so commands
//! and events caused by the receipt count as part of it. Not every message sent back is a response:
//! a peer may send a request of its own to an unknown requester. A response has a different type
//! than its request and, where messages have ids, the same id; further messages of its type are
//! part of the response. A response is not a request: a message that it causes starts a new
//! exchange.
//!
//! An *exchange* is a request with its outcome. Public fields call the request a *question*,
//! the response an *answer*, and their senders `asker` and `asked`.
//!
//! A one-way message looks like an unanswered request. The [`Summary`] shows which message types
//! are never answered.
//!
//! A real node records only its own side. Where the wire format allows (Kademlia's does), the
//! receipt of a response names the request as its cause. This gives the round-trip time of outgoing
//! requests and the service time of incoming ones:
//!
//! ```text
//!   node asks     sent S1 ◀──cause── received          node is asked     received ◀──cause── sent
//! ```
//!
//! # Memory
//!
//! A request expires when it is older than the horizon, 30 seconds by default, and everything that
//! it caused is forgotten at the same age. Memory therefore holds the messages sent within the
//! horizon, plus a hash of the contents of each message within twice that, to detect
//! retransmissions. An exchange is emitted once it is final: when its response arrives, or when it
//! expires. If the network duplicates a message and delivers either copy, the message does not
//! count as lost.

mod exchange;
mod summary;
#[cfg(test)]
mod tests;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::{Peer, Time};

pub use exchange::{Answer, Exchange, Fate};
pub use summary::{Summary, TypeSummary};

use crate::causes::Causes;
use crate::fingerprint::{self, PeerHandles};
use crate::response_matcher::ResponseMatcher;
use crate::{Kind, Row};

/// The default time after which a request expires.
pub const HORIZON: Duration = Duration::from_secs(30);

/// A record that belongs to an exchange.
#[derive(Clone, Copy, Debug)]
struct Member {
    /// The record that began the exchange.
    id: u64,
    role: Role,
    /// The other peer of the message that was sent or received.
    other: Peer,
}

/// The role of a record in an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// The request was sent.
    Request,
    /// The request arrived.
    Arrival,
    /// A response was sent, to a request whose type has this hash.
    Response(u64),
}

/// A request's sender, receiver and content hash.
type RequestKey = (Peer, Peer, u64);

/// An exchange within the horizon.
#[derive(Clone, Debug)]
struct OpenExchange {
    /// `None` once the exchange has been emitted.
    exchange: Option<Exchange>,
    /// The requester and the responder.
    ends: (Peer, Peer),
    /// The request's arrival time.
    arrived: Option<Time>,
    /// Whether the responder is a real node.
    is_inbound: bool,
    key: Option<RequestKey>,
    matcher: ResponseMatcher,
}

impl OpenExchange {
    fn new(row: &Row, ends: (Peer, Peer), fate: Fate) -> Self {
        Self {
            exchange: Some(Exchange::begun(row, ends, fate)),
            ends,
            arrived: None,
            is_inbound: false,
            key: None,
            matcher: ResponseMatcher::new(row),
        }
    }

    fn answer(&mut self, row: &Row) {
        let arrived = self.arrived;
        let is_inbound = self.is_inbound;
        if !self.matcher.answer(row) {
            return;
        }
        if let Some(exchange) = &mut self.exchange {
            exchange.answer = Some(Answer::of(row));
            exchange.service = arrived.map(|arrived| row.time.since(arrived));
            // A real node does not record the delivery of its responses.
            exchange.fate = if is_inbound {
                Fate::Answered
            } else {
                Fate::UnderWay
            };
        }
    }
}

/// A matcher of requests and responses, which takes records in sequence order.
#[derive(Clone, Debug)]
pub struct Pairs {
    horizon: Duration,
    /// The exchanges within the horizon, by their first record.
    open: BTreeMap<u64, OpenExchange>,
    /// Records that others may name as their cause.
    roles: Causes<Member>,
    /// The requests that have arrived and have no response: their endpoints and first record.
    waiting: BTreeSet<((Peer, Peer), u64)>,
    /// The latest unanswered request with the given endpoints and contents.
    unanswered: BTreeMap<RequestKey, u64>,
    /// The requests of `unanswered`, oldest first.
    unanswered_by_age: VecDeque<(Time, u64, RequestKey)>,
}

impl Default for Pairs {
    fn default() -> Self {
        Self::new(HORIZON)
    }
}

impl Pairs {
    /// Creates a matcher. A request expires when it is older than `horizon`.
    #[must_use]
    pub fn new(horizon: Duration) -> Self {
        Self {
            horizon,
            open: BTreeMap::new(),
            roles: Causes::default(),
            waiting: BTreeSet::new(),
            unanswered: BTreeMap::new(),
            unanswered_by_age: VecDeque::new(),
        }
    }

    /// Processes the next record, and appends the exchanges that are now final to `finished`.
    pub fn add(&mut self, row: &Row, finished: &mut Vec<Exchange>) {
        self.expire(row.time, finished);
        let known = self.roles.of(row).copied();
        match (row.which(), row.other, known) {
            (Some(Kind::Sent), Some(other), _) => self.sent(row, other, known),
            (Some(Kind::Received), Some(other), _) => self.received(row, other, known, finished),
            (Some(Kind::Dropped), Some(_), Some(known)) => self.dropped(row, known),
            // The responder consults its application.
            (
                Some(Kind::Command | Kind::Event),
                _,
                Some(Member {
                    id,
                    role: Role::Arrival,
                    other,
                }),
            ) => self.note(row, other, id, Role::Arrival),
            _ => {}
        }
    }

    /// Returns the exchanges still open at the end of the run, oldest first.
    #[must_use]
    pub fn finish(self) -> Vec<Exchange> {
        self.open
            .into_values()
            .filter_map(|open| open.exchange)
            .collect()
    }

    /// Returns the number of open exchanges, in linear time.
    #[must_use]
    pub fn open(&self) -> usize {
        self.open
            .values()
            .filter(|open| open.exchange.is_some())
            .count()
    }

    fn sent(&mut self, row: &Row, other: Peer, known: Option<Member>) {
        // A message caused by a request is a new request, unless it goes back to the requester as a
        // response.
        let back = known.filter(|known| known.other == other);
        let is_answered =
            |id| (self.open.get(&id)).is_some_and(|it| it.matcher.is_answered_by(row));
        match back.map(|known| (known.id, known.role)) {
            Some((id, Role::Arrival)) if is_answered(id) => self.answer(row, other, id),
            Some((id, Role::Response(previous))) => match self.next_on_stream(row, other, previous)
            {
                Some(next) => self.answer(row, other, next),
                None => self.note(row, other, id, Role::Response(previous)),
            },
            _ => self.begin_outbound(row, other),
        }
    }

    /// Returns the request of `asker` that `row` answers, where `row` follows another response.
    ///
    /// Bulk data is subject to backpressure on its stream, so its cause is the response before it.
    /// `previous` is the hash of the type of the request which that response answered.
    fn next_on_stream(&self, row: &Row, asker: Peer, previous: u64) -> Option<u64> {
        let ends = (asker, row.peer);
        let mut waiting = self
            .waiting
            .range((ends, 0)..=(ends, u64::MAX))
            .map(|(_, id)| *id);
        waiting.find(|id| self.open[id].matcher.is_answered_next(previous, row))
    }

    fn answer(&mut self, row: &Row, asker: Peer, id: u64) {
        if let Some(open) = self.open.get_mut(&id) {
            open.answer(row);
            self.waiting.remove(&(open.ends, id));
            let role = Role::Response(open.matcher.request_type);
            self.note(row, asker, id, role);
        }
    }

    fn received(
        &mut self,
        row: &Row,
        other: Peer,
        known: Option<Member>,
        finished: &mut Vec<Exchange>,
    ) {
        let Some(Member { id, role, .. }) = known else {
            if row.cause.is_none() {
                self.begin_inbound(row, other);
            }
            return;
        };
        let Some(open) = self.open.get_mut(&id) else {
            return;
        };
        let (asker, asked) = open.ends;
        if role == Role::Request && (row.peer, other) == (asked, asker) {
            // Only the first copy of a duplicated request counts.
            if let (None, Some(exchange)) = (open.arrived, &mut open.exchange) {
                open.arrived = Some(row.time);
                open.matcher.arrived(row);
                self.waiting.insert((open.ends, id));
                exchange.fate = Fate::Unanswered;
                exchange.why = None;
            }
            self.note(row, other, id, Role::Arrival);
        } else if role != Role::Arrival && (row.peer, other) == (asker, asked) {
            finished.extend(self.complete(row, id));
        }
    }

    /// Finishes the exchange `id`, whose response has arrived as `row`.
    fn complete(&mut self, row: &Row, id: u64) -> Option<Exchange> {
        let open = self.open.get_mut(&id)?;
        let exchange = open.exchange.take()?;
        if let Some(key) = open.key {
            self.unanswered.remove(&key);
        }
        let answer = exchange.answer.or_else(|| Some(Answer::of(row)));
        let round_trip = Some(row.time.since(exchange.began));
        Some(Exchange {
            fate: Fate::Answered,
            why: None,
            answer,
            round_trip,
            ..exchange
        })
    }

    fn dropped(&mut self, row: &Row, Member { id, role, .. }: Member) {
        let Some(exchange) = self
            .open
            .get_mut(&id)
            .and_then(|open| open.exchange.as_mut())
        else {
            return;
        };
        exchange.fate = match role {
            Role::Request if exchange.fate == Fate::UnderWay && exchange.answer.is_none() => {
                Fate::Lost
            }
            Role::Response(_)
                if exchange
                    .answer
                    .as_ref()
                    .is_some_and(|answer| row.cause == Some(answer.seq)) =>
            {
                Fate::AnswerLost
            }
            _ => return,
        };
        exchange.why.clone_from(&row.why);
    }

    /// Begins an exchange with a request that was sent.
    fn begin_outbound(&mut self, row: &Row, to: Peer) {
        let mut open = OpenExchange::new(row, (row.peer, to), Fate::UnderWay);
        open.key = fingerprint::contents(row, PeerHandles::Shared)
            .map(|contents| (row.peer, to, contents));
        if let (Some(key), Some(exchange)) = (open.key, &mut open.exchange) {
            self.unanswered_by_age.push_back((row.time, row.seq, key));
            exchange.repeats = self.unanswered.insert(key, row.seq);
        }
        self.open.insert(row.seq, open);
        self.note(row, to, row.seq, Role::Request);
    }

    /// Begins an exchange with a request that arrived at a real node.
    fn begin_inbound(&mut self, row: &Row, from: Peer) {
        let open = OpenExchange {
            arrived: Some(row.time),
            is_inbound: true,
            ..OpenExchange::new(row, (from, row.peer), Fate::Unanswered)
        };
        self.waiting.insert((open.ends, row.seq));
        self.open.insert(row.seq, open);
        self.note(row, from, row.seq, Role::Arrival);
    }

    /// Stores the role of `row` in the exchange `id`, for later records that name it as their
    /// cause.
    fn note(&mut self, row: &Row, other: Peer, id: u64, role: Role) {
        self.roles.note(row, Member { id, role, other });
    }

    fn expire(&mut self, now: Time, finished: &mut Vec<Exchange>) {
        while let Some((seq, _)) = self.roles.forget_older(now, self.horizon) {
            let Some(open) = self.open.remove(&seq) else {
                continue;
            };
            self.waiting.remove(&(open.ends, seq));
            finished.extend(open.exchange.map(|exchange| Exchange {
                given_up: true,
                ..exchange
            }));
        }
        while let Some((_, seq, key)) = self
            .unanswered_by_age
            .front()
            .copied()
            .filter(|(time, ..)| now.since(*time) > self.horizon.saturating_mul(2))
        {
            self.unanswered_by_age.pop_front();
            if self.unanswered.get(&key) == Some(&seq) {
                self.unanswered.remove(&key);
            }
        }
    }
}
