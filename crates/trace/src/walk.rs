//! [`Walk`]: one operation and its messages, to step through forwards and backwards.
//!
//! An operation (a lookup, a join, a fetch) records its steps. Its messages are found by causality,
//! without knowing the protocol. When a step names a peer, the message sent to that peer with the
//! same cause is the request, and cause links lead from there to the response:
//!
//! ```text
//!   input ◀─cause─ step `query peer=p4`
//!     ▲
//!     └──cause─── sent to p4 ◀── received at p4 ◀── sent back ◀── received here: answered after its round trip
//!                    ▲                                 ▲
//!                    └─ or dropped                     └─ or dropped
//! ```
//!
//! Not every message sent back is the response: the other peer may send a request of its own
//! (`response_matcher.rs`). Such a message counts only if the operation takes a step because of it.
//!
//! `{walk}` formats it as the text that a student reads first (`walk/show.rs`).

mod show;
#[cfg(test)]
mod tests;

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Peer, Time, Value};

use crate::causes::Causes;
use crate::response_matcher::ResponseMatcher;
use crate::{Kind, Row};

/// One operation, step by step.
#[derive(Clone, Debug)]
pub struct Walk {
    peer: Peer,
    operation: String,
    moments: Vec<Moment>,
    /// The peers that steps have named, by the steps' cause. A step that names a peer *announces* a
    /// request to it.
    announced: BTreeMap<Option<u64>, Vec<Peer>>,
    /// The records that requests led to: the request's index in `moments`, and the record's role.
    requests: Causes<(usize, Role)>,
    /// The properties that identify each request's response, by the request's index in `moments`.
    matchers: BTreeMap<usize, ResponseMatcher>,
    /// The last received messages that are not known to be responses, with their senders: one
    /// response may serve several requests.
    unmatched: Causes<Peer>,
}

/// The role of a record in the request that led to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// The request was sent.
    Request,
    /// The request arrived, or went on to the receiver's application.
    Arrival,
    /// The response, or a part of it, was sent.
    Response,
    /// Another message was sent back, or arrived.
    Other,
}

/// An event in the course of an operation.
#[derive(Clone, Debug, PartialEq)]
pub enum Moment {
    /// The operation took a step.
    Step(Row),
    /// The operation sent a request to a peer.
    Request {
        /// The sent record.
        sent: Row,
        /// The request's outcome.
        fate: Fate,
    },
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fate {
    /// No outcome is recorded.
    #[default]
    Unknown,
    /// The request arrived, but no response was sent.
    Arrived,
    /// The response arrived after this round-trip time.
    Answered(Duration),
    /// The request was lost.
    Lost,
    /// The request arrived, but the response was lost.
    AnswerLost,
}

/// The maximum number of moments in a walk; later ones are omitted.
pub const MAX_MOMENTS: usize = 100_000;

/// The number of received messages remembered as possible causes of a step, which follows its cause
/// at once.
const MAX_UNMATCHED: usize = 16;

impl Walk {
    /// Creates an empty walk through the operation of `peer` called `operation` (`kad#7`).
    #[must_use]
    pub fn new(peer: Peer, operation: &str) -> Self {
        Self {
            peer,
            operation: operation.to_owned(),
            moments: Vec::new(),
            announced: BTreeMap::new(),
            requests: Causes::default(),
            matchers: BTreeMap::new(),
            unmatched: Causes::default(),
        }
    }

    /// Processes the next record in sequence order, and returns whether it is part of the
    /// operation.
    pub fn add(&mut self, row: &Row) -> bool {
        match row.which() {
            Some(Kind::Step) => {
                row.peer == self.peer
                    && row.operation.as_ref() == Some(&self.operation)
                    && self.step(row)
            }
            Some(Kind::Sent) if row.peer == self.peer => self.sent(row),
            Some(Kind::Sent | Kind::Received | Kind::Dropped) => {
                let is_part = self.follow(row);
                if let (false, Some(Kind::Received), Some(from)) = (is_part, row.which(), row.other)
                    && row.peer == self.peer
                {
                    self.unmatched.note(row, from);
                    self.unmatched.forget_beyond(MAX_UNMATCHED);
                }
                is_part
            }
            // The responder may have to consult its application, as when it reads a block from
            // disk.
            Some(Kind::Event | Kind::Command) if row.peer != self.peer => {
                if let Some(&(at, Role::Arrival)) = self.requests.of(row) {
                    self.requests.note(row, (at, Role::Arrival));
                }
                false
            }
            _ => false,
        }
    }

    /// Returns whether every request so far has a final outcome.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let open = |moment: &Moment| {
            matches!(
                moment,
                Moment::Request {
                    fate: Fate::Unknown | Fate::Arrived,
                    ..
                }
            )
        };
        !self.moments.iter().any(open)
    }

    /// Returns the latest record whose effects may change the outcome of a request, or 0.
    #[must_use]
    pub(crate) fn last_cause(&self) -> u64 {
        self.requests.last().unwrap_or_default()
    }

    /// Returns the moments, in order.
    #[must_use]
    pub fn moments(&self) -> &[Moment] {
        &self.moments
    }

    fn keep(&mut self, moment: Moment) -> bool {
        let has_capacity = self.moments.len() < MAX_MOMENTS;
        if has_capacity {
            self.moments.push(moment);
        }
        has_capacity
    }

    fn step(&mut self, row: &Row) -> bool {
        if let Some(Value::Peer(peer)) = row.field("peer") {
            self.announced.entry(row.cause).or_default().push(*peer);
        }
        if let Some(&(at, Role::Other)) = self.requests.of(row) {
            self.answered(at, row);
        } else if let Some(from) = self.unmatched.of(row) {
            let last = self
                .moments
                .iter_mut()
                .rev()
                .find_map(|moment| match moment {
                    Moment::Request { sent, fate } if sent.other == Some(*from) => {
                        Some((sent, fate))
                    }
                    _ => None,
                });
            if let Some((sent, fate @ Fate::Arrived)) = last {
                *fate = Fate::Answered(row.time.since(sent.time));
            }
        }
        self.keep(Moment::Step(row.clone()))
    }

    fn sent(&mut self, row: &Row) -> bool {
        let announced = self.announced.get_mut(&row.cause);
        let Some((peers, at)) = announced.and_then(|peers| {
            peers
                .iter()
                .position(|peer| row.other == Some(*peer))
                .map(|at| (peers, at))
        }) else {
            return false;
        };
        // A step announces one request.
        peers.swap_remove(at);
        let at = self.moments.len();
        let is_kept = self.keep(Moment::Request {
            sent: row.clone(),
            fate: Fate::Unknown,
        });
        if is_kept {
            self.requests.note(row, (at, Role::Request));
            self.matchers.insert(at, ResponseMatcher::new(row));
        }
        is_kept
    }

    /// Updates the outcome of the request that led to `row`. Returns whether `row` is about that
    /// request or its response.
    ///
    /// A message counts as lost only while none of its copies has arrived.
    fn follow(&mut self, row: &Row) -> bool {
        let Some((at, cause)) = self.requests.of(row).copied() else {
            return false;
        };
        if (row.which(), cause) == (Some(Kind::Sent), Role::Response) {
            return self.next_on_stream(at, row);
        }
        let (Some(Moment::Request { fate, .. }), Some(matcher)) =
            (self.moments.get_mut(at), self.matchers.get_mut(&at))
        else {
            return false;
        };
        match (row.which(), cause) {
            (Some(Kind::Received), Role::Other) => {
                self.requests.note(row, (at, Role::Other));
                return false;
            }
            // A real node records only its own side, where the request causes the response.
            (Some(Kind::Received), _) if row.peer == self.peer => self.answered(at, row),
            (Some(Kind::Received), Role::Request) => {
                if matches!(fate, Fate::Unknown | Fate::Lost) {
                    *fate = Fate::Arrived;
                    matcher.arrived(row);
                }
                self.requests.note(row, (at, Role::Arrival));
            }
            (Some(Kind::Sent), Role::Arrival) if row.other == Some(self.peer) => {
                if !matcher.is_answered_by(row) {
                    self.requests.note(row, (at, Role::Other));
                    return false;
                }
                matcher.answer(row);
                self.requests.note(row, (at, Role::Response));
            }
            (Some(Kind::Dropped), Role::Request | Role::Response) => match (*fate, cause) {
                (Fate::Unknown, Role::Request) => *fate = Fate::Lost,
                (Fate::Arrived, Role::Response) => *fate = Fate::AnswerLost,
                _ => {}
            },
            _ => return false,
        }
        true
    }

    /// Notes which request `sent` answers. It follows a response to the one at index `previous`:
    /// bulk data is subject to backpressure on its stream, so its cause is the response before it.
    fn next_on_stream(&mut self, previous: usize, sent: &Row) -> bool {
        let Some(kind) = self.matchers.get(&previous).map(|it| it.request_type) else {
            return false;
        };
        let is_to_responder = |at: usize| match &self.moments[at] {
            Moment::Request { sent: request, .. } => request.other == Some(sent.peer),
            Moment::Step(_) => false,
        };
        let mut matchers = self.matchers.iter_mut();
        let next =
            matchers.find(|(at, it)| is_to_responder(**at) && it.is_answered_next(kind, sent));
        let at = next.map_or(previous, |(at, matcher)| {
            matcher.answer(sent);
            *at
        });
        self.requests.note(sent, (at, Role::Response));
        true
    }

    /// Marks the request at index `at` as answered at the time of `row`, unless it already is.
    fn answered(&mut self, at: usize, row: &Row) {
        if let Some(Moment::Request { sent, fate }) = self.moments.get_mut(at)
            && !matches!(fate, Fate::Answered(_))
        {
            *fate = Fate::Answered(row.time.since(sent.time));
        }
    }

    fn began(&self) -> Time {
        self.moments.first().map_or(Time::ZERO, Moment::time)
    }
}

impl Moment {
    /// Returns the time of the moment.
    #[must_use]
    pub fn time(&self) -> Time {
        match self {
            Moment::Step(row) | Moment::Request { sent: row, .. } => row.time,
        }
    }
}

/// The cost of an operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// The time from the first step to the last.
    pub time: Duration,
    /// The number of requests sent.
    pub requests: u64,
    /// The number of requests answered.
    pub answered: u64,
    /// The number of requests that were lost or whose response was lost.
    pub lost: u64,
    /// Bytes of the requests.
    pub bytes: u64,
}

impl Walk {
    /// Returns the operation's cost so far.
    #[must_use]
    pub fn cost(&self) -> Cost {
        let last = self
            .moments
            .iter()
            .rev()
            .find(|moment| matches!(moment, Moment::Step(_)))
            .map_or(self.began(), Moment::time);
        let mut cost = Cost {
            time: last.since(self.began()),
            ..Cost::default()
        };
        for moment in &self.moments {
            if let Moment::Request { sent, fate } = moment {
                cost.requests += 1;
                cost.answered += u64::from(matches!(fate, Fate::Answered(_)));
                cost.lost += u64::from(matches!(fate, Fate::Lost | Fate::AnswerLost));
                cost.bytes += sent.bytes.unwrap_or_default();
            }
        }
        cost
    }
}

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fate::Unknown => f.write_str("nothing came of it before the records end"),
            Fate::Arrived => f.write_str("arrived, not answered"),
            Fate::Answered(after) => write!(f, "answered after {:.3} s", after.as_secs_f64()),
            Fate::Lost => f.write_str("lost"),
            Fate::AnswerLost => f.write_str("arrived, the answer was lost"),
        }
    }
}
