//! The table `messages`: each sent record joined with its delivery outcome.
//!
//! A real node often records only its own end of a message. Such a row gets a nominal flight time,
//! so that it can be drawn; a merged run replaces that by the true one when the receipt comes.

use std::collections::BTreeMap;

use super::fields;
use super::store::Store;
use crate::filter::Look;
use crate::replay::Cursor;
use crate::replay::tables::{Fate, Message, Row};
use crate::{DropCause, Kind};

/// The flight time of a message of which one end is recorded, in seconds.
const NOMINAL: f64 = 0.05;

pub(super) const ONE_ENDED: &str = "A message that was recorded at only one of its ends is shown \
    with a flight time of 50 ms: record both nodes and use `peerglass merge`.";

/// How many ended messages are remembered, for a duplicate or a late outcome.
const REMEMBERED: usize = 1 << 15;

#[derive(Debug)]
pub(super) struct Messages {
    is_real: bool,
    /// Whether a selected message arrived whose sending is not recorded.
    has_unsent: bool,
    /// By their sent record, like `ended`.
    flying: BTreeMap<u64, Box<Row<Message>>>,
    ended: BTreeMap<u64, Box<Row<Message>>>,
}

impl Messages {
    pub(super) fn new(is_real: bool) -> Self {
        Self {
            is_real,
            has_unsent: false,
            flying: BTreeMap::new(),
            ended: BTreeMap::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.flying.len()
    }

    pub(super) fn sent(
        &mut self,
        record: &dyn Look,
        now: Cursor,
        operation: Option<&str>,
        store: &mut Store,
    ) {
        let mut row = Box::new(Row::open(now, message(record)));
        (row.cause, row.operation) = (record.cause(), operation.map(str::to_owned));
        if self.is_real {
            row.close(Cursor::new(now.time + NOMINAL, Some(now.record)));
            store.show(&*row);
            self.make_room(store);
            self.ended.insert(now.record, row);
        } else {
            store.show(&*row);
            self.flying.insert(now.record, row);
        }
    }

    /// Takes the outcome of a message, and returns its row unless it is a copy or not selected.
    pub(super) fn arrived(
        &mut self,
        record: &dyn Look,
        now: Cursor,
        store: &mut Store,
    ) -> Option<&Row<Message>> {
        let sent = record.cause()?;
        if let Some(row) = self.flying.remove(&sent) {
            self.make_room(store);
            self.ended.insert(sent, row);
        }
        let row = &mut **self.ended.get_mut(&sent)?;
        if row.fate == Fate::InFlight {
            settle(row, record, now);
            store.show(row);
            return Some(row);
        }
        let mut copy = row.clone();
        (copy.id, copy.duplicate) = (now.record, true);
        settle(&mut copy, record, now);
        store.put(copy);
        None
    }

    /// Takes the outcome of a message whose sending is not recorded.
    pub(super) fn arrived_unsent(&mut self, record: &dyn Look, now: Cursor, store: &mut Store) {
        self.has_unsent |= !store.is_before(now.time) && !store.is_after(now.time - NOMINAL);
        let start = Cursor::new((now.time - NOMINAL).max(0.0), Some(now.record));
        let mut row = Row::open(start, message(record));
        if record.which() == Some(Kind::Received) {
            (row.from, row.to) = (row.to, row.from);
        }
        settle(&mut row, record, now);
        store.put(row);
    }

    /// Returns whether the replay has a message with a nominal flight time.
    pub(super) fn finish(self, store: &mut Store) -> bool {
        let rest = self.ended.into_values().chain(self.flying.into_values());
        rest.for_each(|row| store.keep(*row));
        let mut rows = store.replay.messages.iter();
        self.is_real && (self.has_unsent || rows.any(|row| row.fate == Fate::InFlight))
    }

    fn make_room(&mut self, store: &mut Store) {
        if self.ended.len() >= REMEMBERED
            && let Some((_, oldest)) = self.ended.pop_first()
        {
            store.keep(*oldest);
        }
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
    }
}

fn settle(row: &mut Row<Message>, outcome: &dyn Look, now: Cursor) {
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

/// A Python message that is a string or a tuple has one field, whose name says nothing.
fn contents(record: &dyn Look) -> String {
    let line = fields::line(record);
    match line.strip_prefix("value=") {
        Some(value) if Some(value) == record.name() => String::new(),
        Some(value) if record.as_row().fields.len() == 1 => value.to_owned(),
        _ => line,
    }
}
