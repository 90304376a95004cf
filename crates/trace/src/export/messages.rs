//! [`Messages`]: joins the two records of a message, `sent` and its delivery outcome.
//!
//! ```text
//!   #8 sent p1→p2 ─────────▶ #12 received at p2, cause 8      one message
//!   #9 sent p1→p3 ─────────▶ #15 dropped, cause 9             one message
//!                  └───────▶ #16 received at p3, cause 9      a duplicate made by the network
//! ```
//!
//! Up to [`WINDOW`] messages in flight are remembered, so memory does not grow with the run. Beyond
//! that, the oldest is evicted, and its outcome is reported as unknown.

use peerglass_core::{Peer, Time};

use super::select::MarkedRow;
use crate::causes::Causes;
use crate::{Kind, Row};

/// The maximum number of messages remembered.
pub(crate) const WINDOW: usize = 1 << 17;

/// A message. At least one of its records is known.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    /// The send time.
    sent_at: Option<Time>,
    pub(crate) sent: Option<Row>,
    /// The outcome: the `received` or `dropped` record.
    pub(crate) end: Option<Row>,
    /// Whether the message was evicted before its outcome was known.
    is_evicted: bool,
    /// Whether this is a duplicate of a message that already had an outcome.
    pub(crate) copy: bool,
    /// Whether one of its records is selected.
    pub(crate) kept: bool,
}

impl Message {
    /// Returns the `sent` record if it is known, else the outcome.
    pub(crate) fn row(&self) -> Option<&Row> {
        self.sent.as_ref().or(self.end.as_ref())
    }

    /// Returns the sender and the receiver.
    pub(crate) fn ends(&self) -> Option<(Peer, Peer)> {
        let row = self.row()?;
        let other = row.other?;
        Some(if row.is(Kind::Received) {
            (other, row.peer)
        } else {
            (row.peer, other)
        })
    }

    /// Returns the latency, if the message arrived.
    pub(crate) fn latency_ns(&self) -> Option<u64> {
        let end = self.end.as_ref().filter(|row| row.is(Kind::Received))?;
        Some(end.time.as_nanos().saturating_sub(self.sent_at?.as_nanos()))
    }

    /// Returns the outcome as text: `received`, `dropped (loss)`, `under way`, `fate unknown`.
    pub(crate) fn outcome_text(&self) -> String {
        match &self.end {
            Some(row) => row
                .why
                .as_ref()
                .map_or_else(|| row.kind.clone(), |why| format!("{} ({why})", row.kind)),
            None if self.is_evicted => "fate unknown".to_owned(),
            None => "under way".to_owned(),
        }
    }
}

/// The result of processing a row.
#[derive(Debug)]
pub(crate) enum Seen {
    /// A record that is not a message.
    Other(Box<MarkedRow>),
    /// A message for which no further record is expected.
    Message(Box<Message>),
    /// A sent message whose outcome is pending.
    Nothing,
}

/// The messages in flight.
#[derive(Debug, Default)]
pub(crate) struct Messages {
    open: Causes<MarkedRow>,
    ended: Ended,
}

/// The latest [`WINDOW`] messages that had an outcome. Duplicates of them may still arrive.
#[derive(Debug, Default)]
pub(crate) struct Ended {
    /// Each message's send time, and whether it is selected.
    sent: Causes<(Time, bool)>,
}

impl Ended {
    pub(crate) fn add(&mut self, sent: &Row, kept: bool) {
        self.sent.forget_beyond(WINDOW - 1);
        self.sent.note(sent, (sent.time, kept));
    }

    /// Returns the send time of the message that `outcome` duplicates, and whether it is selected.
    pub(crate) fn of(&self, outcome: &Row) -> Option<(Time, bool)> {
        self.sent.of(outcome).copied()
    }
}

impl Messages {
    /// Processes the next row. Returns the message evicted to make room, if any, and the result for
    /// the row.
    pub(crate) fn observe(&mut self, marked: MarkedRow) -> (Option<Message>, Seen) {
        match marked.row.which() {
            Some(Kind::Sent) => {
                let oldest = self.open.forget_beyond(WINDOW - 1);
                self.open.note_at(marked.row.seq, marked.row.time, marked);
                (
                    oldest.map(|(_, marked)| without_outcome(marked, true)),
                    Seen::Nothing,
                )
            }
            Some(Kind::Received | Kind::Dropped) => {
                (None, Seen::Message(Box::new(self.end(marked))))
            }
            _ => (None, Seen::Other(Box::new(marked))),
        }
    }

    fn end(&mut self, outcome: MarkedRow) -> Message {
        let sent = self.open.take(&outcome.row);
        let original = if sent.is_none() {
            self.ended.of(&outcome.row)
        } else {
            None
        };
        let kept = outcome.kept
            || sent.as_ref().is_some_and(|sent| sent.kept)
            || original.is_some_and(|(_, kept)| kept);
        if let Some(sent) = &sent {
            self.ended.add(&sent.row, kept);
        }
        let sent_at = sent
            .as_ref()
            .map(|sent| sent.row.time)
            .or(original.map(|(time, _)| time));
        Message {
            sent_at,
            sent: sent.map(|sent| sent.row),
            end: Some(outcome.row),
            is_evicted: false,
            copy: original.is_some(),
            kept,
        }
    }

    /// Evicts the messages sent before `time` that have no outcome yet. For a real node's messages,
    /// only the receiver knows the outcome.
    pub(crate) fn evict_before(&mut self, time: Time) -> Vec<Message> {
        core::iter::from_fn(|| self.open.forget_before(time))
            .map(|(_, marked)| without_outcome(marked, true))
            .collect()
    }

    /// Returns the messages still in flight when the records end, in order.
    pub(crate) fn rest(self) -> impl Iterator<Item = Message> {
        self.open
            .into_rest()
            .map(|(_, marked)| without_outcome(marked, false))
    }
}

fn without_outcome(marked: MarkedRow, is_evicted: bool) -> Message {
    Message {
        sent_at: Some(marked.row.time),
        sent: Some(marked.row),
        end: None,
        is_evicted,
        copy: false,
        kept: marked.kept,
    }
}

/// Formats a duration for display, to a thousandth of its unit.
pub(crate) fn format_duration(ns: u64) -> String {
    match ns {
        0..1_000 => format!("{ns} ns"),
        1_000..1_000_000 => format!("{} us", decimal(ns, 3, 3)),
        1_000_000..1_000_000_000 => format!("{} ms", decimal(ns, 6, 3)),
        _ => format!("{} s", decimal(ns, 9, 3)),
    }
}

/// Formats a time of the run in seconds, without rounding.
pub(crate) fn seconds(time: Time) -> String {
    decimal(time.as_nanos(), 9, 9)
}

/// Formats `number` with the decimal point moved left by `shift` digits, keeping at most `keep`
/// decimals.
pub(crate) fn decimal(number: u64, shift: u32, keep: usize) -> String {
    let unit = 10u64.pow(shift);
    let digits = format!("{:0width$}", number % unit, width = shift as usize);
    let text = format!("{}.{}", number / unit, &digits[..keep]);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Returns whether `char` could end a line or mislead a reader: control characters, line separators
/// and bidirectional marks.
pub(crate) fn is_unsafe_to_print(char: char) -> bool {
    char.is_control()
        || matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}
