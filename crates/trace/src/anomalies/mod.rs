//! [`Anomalies`]: unusual events in a run.
//!
//! An anomaly is not necessarily an error: networks lose, duplicate and reorder messages, and
//! protocols are designed for that. It is a starting point for debugging. Some anomalies cannot
//! occur in an intact run, and indicate corrupt records.
//!
//! | kind | anomaly |
//! |---|---|
//! | unanswered | a request arrived and timed out without a response, although others of its type are answered |
//! | doubled | a message was received twice |
//! | overtaken | a message arrived after one that was sent later between the same two peers, by the same protocol |
//! | no fate | a message was sent and neither received nor dropped |
//! | answer to nobody | a peer responded, but the requester was gone or there was no request |
//! | no such cause | a record's cause is not in the run (corrupt) |
//! | cause not older | a record's cause is not older than the record (corrupt) |
//! | number goes back | a record's sequence number does not exceed the previous one (corrupt) |
//!
//! A message type that is never answered is not a request, so unanswered requests are known only at
//! the end. A real node records only its own side. There, no message has a recorded outcome, which
//! is not an anomaly; a response may have no cause; and it is unknown whether an unanswered request
//! arrived. In a partial run, neither a missing response nor a missing request is an anomaly.
//!
//! # Memory
//!
//! The analysis keeps the messages sent within the *horizon* (a maximum age), as [`Pairs`] does;
//! each pair of peers that has communicated within the horizon; and the first examples and a count
//! of each kind. A message that arrives later than the horizon is not checked.

mod report;
#[cfg(test)]
mod tests;

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};
use peerglass_record::line::Shortened;

pub use report::{Anomaly, Kind, Report};

use crate::causes::Causes;
use crate::pairs::Fate;
use crate::{Exchange, Kind as RecordKind, Pairs, Row, Source};

/// The maximum number of message types, and of peer pairs, that are tracked separately.
const MAX_GROUPS: usize = 100_000;
/// The maximum number of remembered gaps in sequence numbers. Once it is reached, missing causes
/// are no longer reported.
const MAX_GAPS: usize = 10_000;

/// An anomaly detector, which takes the records of a whole run in sequence order.
#[derive(Clone, Debug)]
pub struct Anomalies {
    /// How long a sent message is tracked.
    horizon: Duration,
    source: Source,
    /// Whether requests and responses may have been left out.
    is_partial: bool,
    /// Matches requests with their responses.
    pairs: Pairs,
    /// A reused buffer for the exchanges (requests with their outcomes) that `pairs` has finished.
    finished: Vec<Exchange>,
    messages: Causes<SentMessage>,
    /// The most recently sent message that has arrived, by sender, receiver and protocol (each
    /// protocol has its own streams).
    arrivals: BTreeMap<((Peer, Peer), u64), Arrival>,
    /// The size of `arrivals` at which old entries are evicted.
    eviction_threshold: usize,
    /// By sender and receiver: the number of overtaken messages, and the first case.
    overtaken: BTreeMap<(Peer, Peer), (u64, Anomaly)>,
    /// Keyed by protocol and message type, joined by a space.
    requests: BTreeMap<String, RequestStats>,
    /// The lowest number that the next record can have.
    next: u64,
    /// The missing sequence numbers, as ascending half-open ranges.
    gaps: Vec<(u64, u64)>,
    report: Report,
}

/// A message that was sent.
#[derive(Clone, Debug)]
struct SentMessage {
    from: Peer,
    to: Peer,
    name: Option<String>,
    /// The sequence number of its first `received` record.
    received: Option<u64>,
    dropped: bool,
}

/// A message's `sent` and `received` records, by sequence number, and the time of its receipt.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    sent: u64,
    received: u64,
    time: Time,
}

/// The messages of one type that, judging by their causes, are not responses.
#[derive(Clone, Debug, Default)]
struct RequestStats {
    /// Whether any of them got a response.
    is_answered: bool,
    /// Whether other messages of this type are responses.
    is_answer: bool,
    /// The number of these messages.
    all: u64,
    /// The first messages, which are reported if the type turns out to be only a response.
    first: Vec<Anomaly>,
    unanswered: u64,
    /// The first of the `unanswered` requests.
    examples: Vec<Anomaly>,
}

impl Anomalies {
    /// Creates a detector. `horizon` is as for [`Pairs`].
    #[must_use]
    pub fn new(source: Source, horizon: Duration) -> Self {
        Self {
            horizon,
            source,
            is_partial: false,
            pairs: Pairs::new(horizon),
            finished: Vec::new(),
            messages: Causes::default(),
            arrivals: BTreeMap::new(),
            eviction_threshold: 1024,
            overtaken: BTreeMap::new(),
            requests: BTreeMap::new(),
            next: 0,
            gaps: Vec::new(),
            report: Report::default(),
        }
    }

    /// Processes the next record.
    pub fn add(&mut self, row: &Row) {
        self.is_partial |= crate::partial::selection(row).is_some();
        self.check_numbers(row);
        self.evict_expired(row.time);
        match (row.which(), row.other) {
            (Some(RecordKind::Sent), Some(to)) => {
                let message = SentMessage {
                    from: row.peer,
                    to,
                    name: row.name.clone(),
                    received: None,
                    dropped: false,
                };
                self.messages.note(row, message);
            }
            (Some(RecordKind::Received), Some(_)) => self.received(row),
            (Some(RecordKind::Dropped), Some(_)) => {
                if let Some(message) = self.messages.of_mut(row) {
                    message.dropped = true;
                }
            }
            _ => {}
        }
        self.pairs.add(row, &mut self.finished);
        while let Some(exchange) = self.finished.pop() {
            self.exchange(&exchange);
        }
    }

    /// Ends the run and returns the anomalies found.
    #[must_use]
    pub fn finish(mut self) -> Report {
        let messages = std::mem::take(&mut self.messages);
        let pairs = std::mem::take(&mut self.pairs);
        messages
            .into_rest()
            .for_each(|(seq, message)| self.report_evicted(seq, &message, "when the records end"));
        pairs
            .finish()
            .iter()
            .for_each(|exchange| self.exchange(exchange));
        for (count, mut anomaly) in self.overtaken.into_values() {
            if count > 1 {
                anomaly
                    .says
                    .push_str(&format!("; so did {} more between the two", count - 1));
            }
            self.report.note_many(count, [anomaly]);
        }
        for requests in self.requests.into_values().filter(|_| !self.is_partial) {
            if requests.is_answered {
                self.report
                    .note_many(requests.unanswered, requests.examples);
            } else if requests.is_answer && self.source == Source::Sim {
                self.report.note_many(requests.all, requests.first);
            }
        }
        self.report
    }

    fn check_numbers(&mut self, row: &Row) {
        let Row { seq, peer, .. } = *row;
        if seq < self.next {
            self.report
                .note(Kind::NumberGoesBack, (peer, None), &[seq], || {
                    format!("#{seq} comes after a record of a higher number, or of the same")
                });
        } else if seq > self.next && self.gaps.len() < MAX_GAPS {
            self.gaps.push((self.next, seq));
        }
        self.next = self.next.max(seq.saturating_add(1));
        let Some(cause) = row.cause else { return };
        if cause >= seq {
            self.report.note(
                Kind::CauseNotOlder,
                (peer, row.other),
                &[seq, cause],
                || format!("#{seq} names #{cause} as its cause, which is not older"),
            );
        } else if self.gaps.len() < MAX_GAPS && self.is_missing(cause) {
            self.report
                .note(Kind::NoSuchCause, (peer, row.other), &[seq, cause], || {
                    format!("#{seq} names #{cause} as its cause, which is not in the run")
                });
        }
    }

    fn is_missing(&self, seq: u64) -> bool {
        let after = self.gaps.partition_point(|(start, _)| *start <= seq);
        after
            .checked_sub(1)
            .and_then(|at| self.gaps.get(at))
            .is_some_and(|(_, end)| seq < *end)
    }

    fn received(&mut self, row: &Row) {
        let Some(sent) = row.cause else { return };
        let Some(message) = self
            .messages
            .of_mut(row)
            .filter(|message| (message.to, Some(message.from)) == (row.peer, row.other))
        else {
            return;
        };
        if let Some(first) = message.received {
            let SentMessage { from, to, .. } = *message;
            let says = || {
                format!(
                    "{to} received {} from {from} again (#{}), which it had received as #{first}",
                    named(row.name.as_deref()),
                    row.seq
                )
            };
            return self.report.note(
                Kind::Doubled,
                (from, Some(to)),
                &[sent, first, row.seq],
                says,
            );
        }
        message.received = Some(row.seq);
        let ends = (message.from, message.to);
        let arrival = Arrival {
            sent,
            received: row.seq,
            time: row.time,
        };
        let stream = (ends, crate::fingerprint::protocol_of(row));
        match self.arrivals.get_mut(&stream) {
            Some(last) if last.sent > sent => {
                let last = *last;
                self.overtaken(ends, arrival, last);
            }
            Some(last) => *last = arrival,
            None => {
                self.evict_arrivals(row.time);
                self.arrivals.insert(stream, arrival);
            }
        }
    }

    /// Counts a message that arrived after one sent later. Only the first case of each pair of
    /// peers is kept as an example.
    fn overtaken(&mut self, (from, to): (Peer, Peer), late: Arrival, later: Arrival) {
        if self.overtaken.len() >= MAX_GROUPS && !self.overtaken.contains_key(&(from, to)) {
            return self.report.count(Kind::Overtaken);
        }
        let anomaly = || Anomaly {
            kind: Kind::Overtaken,
            peers: (from, Some(to)),
            records: vec![late.sent, late.received, later.sent, later.received],
            says: format!(
                "{from} sent #{} to {to} before #{}, and it arrived after it",
                late.sent, later.sent
            ),
        };
        self.overtaken
            .entry((from, to))
            .or_insert_with(|| (0, anomaly()))
            .0 += 1;
    }

    /// Evicts pairs whose last arrival is older than the horizon, and so cannot have overtaken a
    /// tracked message. Runs only when the map has doubled, which amortizes the cost.
    fn evict_arrivals(&mut self, now: Time) {
        if self.arrivals.len() >= self.eviction_threshold {
            let horizon = self.horizon;
            self.arrivals
                .retain(|_, arrival| now.since(arrival.time) <= horizon);
            self.eviction_threshold = (self.arrivals.len() * 2).max(1024);
        }
    }

    /// Evicts the sent messages that are older than the horizon.
    fn evict_expired(&mut self, now: Time) {
        while let Some((seq, message)) = self.messages.forget_older(now, self.horizon) {
            let when = format!("after {} s", self.horizon.as_secs_f64());
            self.report_evicted(seq, &message, &when);
        }
    }

    /// Reports an evicted message if it has no recorded outcome.
    fn report_evicted(&mut self, seq: u64, message: &SentMessage, when: &str) {
        if message.received.is_none() && !message.dropped && self.source == Source::Sim {
            let SentMessage { from, to, .. } = *message;
            let says = || {
                format!(
                    "{} from {from} to {to} (#{seq}) is still under way {when}",
                    named(message.name.as_deref())
                )
            };
            self.report
                .note(Kind::NoFate, (from, Some(to)), &[seq], says);
        }
    }

    /// Counts a finished exchange: a request with its outcome.
    fn exchange(&mut self, exchange: &Exchange) {
        let Exchange {
            asker,
            asked,
            seq,
            fate,
            ..
        } = *exchange;
        if let (Fate::AnswerLost, Some(why), Some(answer)) =
            (fate, exchange.why.as_deref(), &exchange.answer)
            && matches!(
                why,
                "peer_down" | "no_such_peer" | "not_connected" | "closed"
            )
        {
            let says = || {
                format!(
                    "{asked} answered {asker} (#{}), and there was nobody: {why}",
                    answer.seq
                )
            };
            self.report.note(
                Kind::AnswerToNobody,
                (asked, Some(asker)),
                &[seq, answer.seq],
                says,
            );
        }
        if let Some(answer) = &exchange.answer
            && let Some(of) = self.stats_for_type(exchange, &answer.name)
        {
            of.is_answer = true;
        }
        let source = self.source;
        let Some(requests) = self.stats_for_type(exchange, &exchange.question) else {
            return;
        };
        let name = named(Some(&exchange.question));
        requests.is_answered |= exchange.answer.is_some();
        requests.all += 1;
        if requests.first.len() < report::EXAMPLES {
            let says = format!("{asker} sent {asked} {name} (#{seq}), for which nobody had asked");
            requests.first.push(Anomaly {
                kind: Kind::AnswerToNobody,
                peers: (asker, Some(asked)),
                records: vec![seq],
                says,
            });
        }
        // A real node does not know whether its request arrived.
        let is_open =
            fate == Fate::Unanswered || (fate == Fate::UnderWay && source == Source::Node);
        if is_open && exchange.given_up {
            requests.unanswered += 1;
            if requests.examples.len() < report::EXAMPLES {
                let says = format!("{asker} asked {asked} {name} (#{seq}), and no answer was sent");
                requests.examples.push(Anomaly {
                    kind: Kind::Unanswered,
                    peers: (asker, Some(asked)),
                    records: vec![seq],
                    says,
                });
            }
        }
    }
}

impl Anomalies {
    /// Returns the entry of a message type, or `None` if there are too many types to add it.
    fn stats_for_type(&mut self, exchange: &Exchange, name: &str) -> Option<&mut RequestStats> {
        let key = exchange
            .protocol
            .as_deref()
            .into_iter()
            .chain([name])
            .collect::<Vec<_>>()
            .join(" ");
        let can_track = self.requests.len() < MAX_GROUPS || self.requests.contains_key(&key);
        can_track.then(|| self.requests.entry(key).or_default())
    }
}

fn named(name: Option<&str>) -> Shortened<'_> {
    Shortened(name.unwrap_or("a message"))
}
