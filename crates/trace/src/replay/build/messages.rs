//! The table `messages`: each sent record joined with its delivery outcome.
//!
//! A real node often records only its own end of a message. Such a row gets a nominal flight time,
//! so that it can be drawn; a merged run replaces that by the true one when the receipt comes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use peerglass_core::Value;
use rustc_hash::FxHashMap;

use super::fields;
use super::store::Store;
use crate::filter::Look;
use crate::replay::tables::{Cursor, Fate, Message, Row, rounded};
use crate::{DropCause, Kind};

/// The flight time of a message of which one end is recorded, in seconds.
const NOMINAL: f64 = 0.05;

pub(super) const ONE_ENDED: &str = "A message that was recorded at only one of its ends is shown \
    with a flight time of 50 ms: record both nodes and use `peerglass merge`.";

/// The number of ended messages remembered, for a duplicate or a late outcome.
const REMEMBERED: usize = 1 << 15;

/// The maximum number of characters in a label, whatever the size of its fields.
const LONGEST_LABEL: usize = 200;

#[derive(Debug)]
pub(super) struct Messages {
    is_real: bool,
    /// Whether a selected message arrived whose sending is not recorded.
    has_unmatched_arrival: bool,
    /// The messages in flight and those in `ended`, by their sent record.
    rows: FxHashMap<u64, Box<Row<Message>>>,
    /// The sent records of the remembered messages that have ended, oldest first.
    ended: BinaryHeap<Reverse<u64>>,
    /// The templates of labels, by the type of message.
    templates: BTreeMap<String, String>,
    /// The record of the latest start of a peer.
    start: Option<u64>,
    /// The messages that this peer sent as it started, before it could declare its label templates.
    sent_at_startup: Vec<(u64, fields::Unparsed)>,
}

impl Messages {
    pub(super) fn new(is_real: bool) -> Self {
        Self {
            is_real,
            has_unmatched_arrival: false,
            rows: FxHashMap::default(),
            ended: BinaryHeap::new(),
            templates: BTreeMap::new(),
            start: None,
            sent_at_startup: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len().saturating_sub(self.ended.len())
    }

    /// Returns whether the record `sent` has begun a row.
    pub(super) fn contains(&self, sent: u64) -> bool {
        self.rows.contains_key(&sent)
    }

    pub(super) fn peer_starts(&mut self, record: u64) {
        self.start = Some(record);
        self.sent_at_startup.clear();
    }

    pub(super) fn set_label(&mut self, r#type: &str, template: String, store: &mut Store) {
        for (id, sent) in std::mem::take(&mut self.sent_at_startup) {
            match self.rows.get_mut(&id) {
                Some(row) if row.r#type == r#type => {
                    row.label = Some(filled(&template, &sent.parse()));
                    store.show(&**row);
                }
                _ => self.sent_at_startup.push((id, sent)),
            }
        }
        self.templates.insert(r#type.to_owned(), template);
    }

    fn label(&self, record: &dyn Look) -> Option<String> {
        Some(filled(self.templates.get(record.name()?)?, record))
    }

    pub(super) fn sent(
        &mut self,
        record: &dyn Look,
        now: Cursor,
        operation: Option<String>,
        store: &mut Store,
    ) {
        let mut row = Box::new(Row::open(now, message(record)));
        (row.cause, row.operation) = (record.cause(), operation);
        row.label = self.label(record);
        if row.label.is_none() && row.cause.is_some() && row.cause == self.start {
            self.sent_at_startup
                .push((now.record, fields::Unparsed::new(record)));
        }
        if self.is_real {
            row.close(Cursor::new(now.time + NOMINAL, Some(now.record)));
            self.remember(now.record, store);
        }
        store.show(&*row);
        self.rows.insert(now.record, row);
    }

    /// Takes the outcome of a message, and returns its row unless it is a duplicate or not
    /// selected.
    pub(super) fn arrived(
        &mut self,
        record: &dyn Look,
        now: Cursor,
        store: &mut Store,
    ) -> Option<&Row<Message>> {
        let sent = record.cause()?;
        if self.rows.get(&sent)?.end.is_none() {
            self.remember(sent, store);
        }
        let row = &mut **self.rows.get_mut(&sent)?;
        if row.fate == Fate::InFlight {
            set_outcome(row, record, now);
            store.show(row);
            return Some(row);
        }
        let mut copy = row.clone();
        (copy.id, copy.duplicate) = (now.record, true);
        set_outcome(&mut copy, record, now);
        store.put(copy);
        None
    }

    /// Takes the outcome of a message whose sending is not recorded.
    pub(super) fn arrived_unmatched(&mut self, record: &dyn Look, now: Cursor, store: &mut Store) {
        self.has_unmatched_arrival |=
            !store.is_before(now.time) && !store.is_after(now.time - NOMINAL);
        let start = Cursor::new((now.time - NOMINAL).max(0.0), Some(now.record));
        let mut row = Row::open(start, message(record));
        row.label = self.label(record);
        if record.which() == Some(Kind::Received) {
            (row.from, row.to) = (row.to, row.from);
        }
        set_outcome(&mut row, record, now);
        store.put(row);
    }

    /// Returns whether the replay has a message with a nominal flight time.
    pub(super) fn finish(self, store: &mut Store) -> bool {
        // Sort first, so that the store's own sort has few rows to move.
        let mut rest = Vec::from_iter(self.rows);
        rest.sort_unstable_by_key(|(sent, _)| *sent);
        rest.into_iter().for_each(|(_, row)| store.keep(*row));
        let mut rows = store.replay.messages.iter();
        self.is_real && (self.has_unmatched_arrival || rows.any(|row| row.fate == Fate::InFlight))
    }

    /// Remembers that a message has ended, and evicts the oldest ended one if there are too many.
    fn remember(&mut self, sent: u64, store: &mut Store) {
        if self.ended.len() >= REMEMBERED
            && let Some(Reverse(oldest)) = self.ended.pop()
            && let Some(row) = self.rows.remove(&oldest)
        {
            store.keep(*row);
        }
        self.ended.push(Reverse(sent));
    }
}

fn message(record: &dyn Look) -> Message {
    Message {
        from: record.peer().0,
        to: record.other().unwrap_or(record.peer()).0,
        r#type: record.name().unwrap_or_default().to_owned(),
        bytes: record.bytes().unwrap_or_default(),
        fate: Fate::InFlight,
        reason: None,
        duplicate: false,
        fields: contents(record),
        cause: None,
        operation: None,
        label: None,
    }
}

/// Replaces each `{field}` that the message has. Other braces stay, so a misspelled field shows.
fn filled(template: &str, message: &dyn Look) -> String {
    let mut parts = template.split('{');
    let mut label = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let field = part.split_once('}');
        let field = field.and_then(|(name, rest)| Some(brief(&*message.field(name)?) + rest));
        label += &field.unwrap_or_else(|| format!("{{{part}"));
    }
    crate::sentence::clipped(&label, LONGEST_LABEL)
}

fn brief(value: &Value) -> String {
    match value {
        Value::Real(real) => rounded(*real, 1e3).to_string(),
        Value::List(items) => format!("[{}]", Vec::from_iter(items.iter().map(brief)).join(",")),
        other => fields::plain(other),
    }
}

/// Ends a message's row with its delivery outcome.
fn set_outcome(row: &mut Row<Message>, outcome: &dyn Look, now: Cursor) {
    row.close(now);
    (row.fate, row.reason) = if outcome.which() == Some(Kind::Dropped) {
        let mut reasons = DropCause::ALL.into_iter().map(DropCause::name);
        (
            Fate::Dropped,
            reasons.find(|name| outcome.why() == Some(name)),
        )
    } else {
        (Fate::Received, None)
    };
}

/// Returns a message's fields as one line. A Python message that is a string or a tuple has the
/// single field `value`, whose name is omitted.
pub(super) fn contents(record: &dyn Look) -> String {
    let line = fields::line(record);
    match line.strip_prefix("value=") {
        Some(value) if Some(value) == record.name() => String::new(),
        Some(value) if record.as_row().fields.len() == 1 => value.to_owned(),
        _ => line,
    }
}
