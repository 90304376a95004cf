//! [`Timeline`]: the rows of a space-time diagram, one for each record that is shown.
//!
//! Rows are in record order, so events of the same instant stay apart and arrival order is always
//! visible.

use std::collections::{BTreeMap, BTreeSet};

use super::{Palette, requests};
use crate::colours::{BAD, INK, MUTED};
use crate::replay::drawings::Shape;
use crate::replay::model::{Replay, Source, begun};
use crate::replay::tables::{Cursor, Fate, Message, NoteKind, Row, StateValue};

const MAX_MESSAGES: usize = 200;
const MAX_PEERS: usize = 30;
const MAX_ROWS: usize = 600;

pub(super) struct Timeline<'a> {
    pub(super) peers: BTreeSet<u32>,
    pub(super) messages: Vec<&'a Row<Message>>,
    /// The rows, by record number.
    pub(super) rows: BTreeMap<u64, Entry>,
    /// The first record that did not fit, if any.
    pub(super) truncated_at: Option<u64>,
}

pub(super) struct Entry {
    pub(super) time: f64,
    pub(super) peer: Option<u32>,
    /// The record of the first row of its handler.
    pub(super) handler: u64,
    pub(super) mark: Mark,
    pub(super) text: String,
    pub(super) colour: &'static str,
}

/// The mark that a row puts on its peer's line, in ascending order of importance.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    /// Nothing: an arrow begins there.
    Message,
    /// Nothing: an arrow ends there.
    Arrival,
    State,
    Timer,
    Note,
    Decision,
    Fault,
    Restart,
}

impl Entry {
    /// Returns whether this row belongs to the handler of the row `before`. A handler begins with
    /// its input and ends with its state.
    fn continues(&self, before: &Self) -> bool {
        (self.peer, self.time) == (before.peer, before.time)
            && !matches!(self.mark, Mark::Arrival | Mark::Timer)
            && (self.mark == Mark::State || before.mark != Mark::State)
    }
}

impl<'a> Timeline<'a> {
    pub(super) fn of(replay: &'a Replay, palette: &Palette<'_>) -> Self {
        let mut timeline = Self::with_first_messages(replay);
        timeline.add_notes(replay);
        timeline.add_timers(replay);
        timeline.add_states(replay);
        timeline.add_drawings(replay);
        let truncated_at = timeline.truncated_at;
        timeline
            .rows
            .retain(|record, _| truncated_at.is_none_or(|truncated_at| *record < truncated_at));
        timeline.add_sendings(replay, palette);
        timeline.add_outcomes(replay, palette);
        if let Some(truncated_at) = timeline.rows.keys().nth(MAX_ROWS).copied() {
            timeline.rows.split_off(&truncated_at);
            timeline
                .messages
                .retain(|message| message.record < truncated_at);
            timeline.truncated_at = Some(truncated_at);
        }
        let mut rows = Vec::from_iter(timeline.rows.values_mut());
        for handler in rows.chunk_by_mut(|before, row| row.continues(before)) {
            let first = handler[0].handler;
            handler.iter_mut().for_each(|row| row.handler = first);
        }
        timeline
    }

    /// Keeps only the most important mark and notes of each handler, in its first row.
    pub(super) fn compact(&mut self) {
        let mut rows = Vec::from_iter(self.rows.values_mut());
        for handler in rows.chunk_by_mut(|a, b| a.handler == b.handler) {
            let mark = handler
                .iter()
                .map(|row| row.mark)
                .fold(Mark::Message, Mark::max);
            let mut notes = Vec::new();
            for row in handler.iter_mut() {
                let text = std::mem::take(&mut row.text);
                if row.mark >= mark.clamp(Mark::Note, Mark::Decision) {
                    notes.push(text);
                }
                row.mark = Mark::Message;
            }
            (handler[0].mark, handler[0].text) = (mark, notes.join("; "));
            handler[0].colour = if mark == Mark::Fault { BAD } else { INK };
        }
    }

    /// Returns the first row of the handler whose change of state is `record`, or else `record`.
    /// State is recorded after a handler's messages, although the peer sends them in its new role.
    pub(super) fn start_of_handler(&self, record: u64) -> u64 {
        match self.rows.range(..=record).next_back() {
            Some((_, row)) if row.mark == Mark::State => row.handler,
            _ => record,
        }
    }

    fn with_first_messages(replay: &'a Replay) -> Self {
        // Of many peers, only those that communicate get a line.
        let is_small = replay.peers.len() <= 12 || replay.messages.is_empty();
        let all =
            replay
                .peers
                .iter()
                .map(|peer| peer.id)
                .take(if is_small { MAX_PEERS } else { 0 });
        let mut peers = BTreeSet::from_iter(all);
        let mut messages = Vec::new();
        let mut truncated_at = None;
        for message in &replay.messages {
            let ends = BTreeSet::from([message.from, message.to]);
            if messages.len() == MAX_MESSAGES || peers.union(&ends).count() > MAX_PEERS {
                truncated_at = Some(message.record);
                break;
            }
            peers.extend(ends);
            messages.push(message);
        }
        Self {
            peers,
            messages,
            rows: BTreeMap::new(),
            truncated_at,
        }
    }

    /// Adds a row, unless its peer has no line or its record has a row.
    fn add(
        &mut self,
        (time, record): (f64, u64),
        peer: Option<u32>,
        mark: Mark,
        text: &str,
    ) -> Option<&mut Entry> {
        if peer.is_some_and(|peer| !self.peers.contains(&peer)) {
            return None;
        }
        let colour = match mark {
            Mark::Fault => BAD,
            Mark::State | Mark::Timer => MUTED,
            _ => INK,
        };
        let entry = || Entry {
            time,
            peer,
            handler: record,
            mark,
            text: requests(text),
            colour,
        };
        Some(self.rows.entry(record).or_insert_with(entry))
    }

    fn add_notes(&mut self, replay: &Replay) {
        let downtimes = replay.faults.iter().filter(|fault| fault.kind == "down");
        let restarts: BTreeSet<u64> = downtimes.filter_map(|fault| fault.end_record).collect();
        let departures = replay.faults.iter().filter(|fault| fault.is_departure());
        let departures: BTreeSet<u64> = departures.map(|fault| fault.record).collect();
        for note in replay
            .notes
            .iter()
            .filter(|note| note.start >= replay.start)
        {
            let mark = match note.kind {
                NoteKind::Step if replay.source != Source::Counterexample => continue,
                // A violation is drawn last, even if the diagram is cut short.
                NoteKind::Violation => continue,
                NoteKind::Decision => Mark::Decision,
                NoteKind::Fault if restarts.contains(&note.record) => Mark::Restart,
                NoteKind::Fault if !departures.contains(&note.record) => Mark::Fault,
                _ => Mark::Note,
            };
            self.add((note.start, note.record), note.peer, mark, &note.text);
        }
    }

    /// Adds the timers that had an effect; in a counterexample, all.
    fn add_timers(&mut self, replay: &Replay) {
        let sent = self.messages.iter().filter_map(|message| message.cause);
        let causes: BTreeSet<u64> = sent
            .chain(replay.notes.iter().filter_map(|note| note.cause))
            .collect();
        for timer in &replay.timers {
            if let Some(fired @ (time, record)) = timer.end.zip(timer.end_record)
                && time <= replay.end
                && (replay.source == Source::Counterexample || causes.contains(&record))
            {
                let text = format!("p{}'s timer {} fires", timer.peer, timer.name);
                self.add(fired, Some(timer.peer), Mark::Timer, &text);
            }
        }
    }

    /// Adds changes of roles and values, those of one handler in one row.
    fn add_states(&mut self, replay: &Replay) {
        for state in replay
            .states
            .iter()
            .filter(|state| state.start >= replay.start)
        {
            let (StateValue::Role(value) | StateValue::Value(value)) = &state.value else {
                continue;
            };
            let text = format!("{} = {value}", state.field);
            let is_same = |row: &&mut Entry| {
                (row.mark, row.peer, row.time) == (Mark::State, Some(state.peer), state.start)
            };
            match self
                .rows
                .range_mut(..state.record)
                .next_back()
                .map(|(_, row)| row)
                .filter(is_same)
            {
                Some(row) => row.text += &format!(", {text}"),
                None => {
                    let text = format!("p{}: {text}", state.peer);
                    self.add(
                        (state.start, state.record),
                        Some(state.peer),
                        Mark::State,
                        &text,
                    );
                }
            }
        }
    }

    fn add_drawings(&mut self, replay: &Replay) {
        for row in replay
            .drawings
            .iter()
            .filter(|row| row.start >= replay.start)
        {
            let text = match &row.value {
                // A drawing that was added to the replay afterwards has no record.
                _ if row.record == 0 => continue,
                Shape::Label { text } => format!("p{}: {} = {text}", row.peer, row.name),
                Shape::Cut {} => format!("p{}: {}", row.peer, row.name),
                _ => continue,
            };
            self.add((row.start, row.record), Some(row.peer), Mark::State, &text);
        }
    }

    /// Adds a row for each sent message. The messages of a broadcast share one row.
    fn add_sendings(&mut self, replay: &Replay, palette: &Palette<'_>) {
        let mut originals = self.messages.clone();
        originals.retain(|message| !message.duplicate);
        let is_broadcast = |a: &&Row<Message>, b: &&Row<Message>| {
            (a.from, a.cause, a.start) == (b.from, b.cause, b.start)
                && (&a.r#type, &a.fields) == (&b.r#type, &b.fields)
                && a.to != b.to
        };
        for group in originals.chunk_by(is_broadcast) {
            let first = group[0];
            let text = sending(replay, group);
            if let Some(row) = self.add(
                (first.start, first.record),
                Some(first.from),
                Mark::Message,
                &text,
            ) {
                row.colour = palette.message(&first.r#type);
            }
        }
    }

    fn add_outcomes(&mut self, replay: &Replay, palette: &Palette<'_>) {
        for message in self.messages.clone() {
            let (peer, text, colour) = match message.fate {
                _ if is_lost_at_once(message) => continue,
                Fate::Dropped => (
                    None,
                    format!("{} is {}", message.heading(), replay.loss(message)),
                    BAD,
                ),
                _ => (
                    Some(message.to),
                    self.arrival(message),
                    palette.message(&message.r#type),
                ),
            };
            if let Some(end) = message.end.zip(message.end_record)
                && let Some(row) = self.add(end, peer, Mark::Arrival, &text)
            {
                row.colour = colour;
            }
        }
    }

    fn arrival(&self, message: &Row<Message>) -> String {
        let overtakes = self.messages.iter().find(|earlier| {
            (earlier.from, earlier.to) == (message.from, message.to)
                && (earlier.record < message.record && !earlier.duplicate)
                && earlier.fate != Fate::Dropped
                && earlier
                    .end_record
                    .is_none_or(|end| Some(end) > message.end_record)
        });
        let remark = match overtakes {
            _ if message.duplicate => " again (duplicate)".to_owned(),
            Some(earlier) => format!(", before the earlier {}", earlier.r#type),
            None => String::new(),
        };
        format!(
            "p{} receives {} from p{}{remark}",
            message.to, message.r#type, message.from
        )
    }
}

/// Returns the part of `replay` that leads up to `cursor`, with about `max` messages or labels.
pub(super) fn recent(replay: &Replay, cursor: Cursor, max: usize) -> Replay {
    let messages = begun(&replay.messages, cursor);
    let labels = begun(&replay.drawings, cursor).iter();
    let mut labels = labels.filter(|row| matches!(row.value, Shape::Label { .. }));
    let notes = begun(&replay.notes, cursor).iter();
    let mut notes = notes.filter(|row| row.kind != NoteKind::Step);
    let starts = [
        notes.nth_back(2 * max).map(|row| row.start),
        messages.iter().nth_back(max).map(|row| row.start),
        labels.nth_back(max).map(|row| row.start),
    ];
    let start = starts.into_iter().flatten().fold(replay.start, f64::max);
    let mut notes = during(&replay.notes, start, cursor);
    let mut states = during(&replay.states, start, cursor);
    notes.retain(|note| note.kind != NoteKind::Step);
    states.retain(|state| matches!(state.value, StateValue::Role(_)));
    Replay {
        source: replay.source,
        start,
        end: cursor.time.min(replay.end),
        peers: replay.peers.clone(),
        messages: during(messages, start, cursor),
        timers: during(&replay.timers, start, cursor),
        faults: during(&replay.faults, start, cursor),
        operations: during(&replay.operations, start, cursor),
        drawings: during(&replay.drawings, start, cursor),
        notes,
        states,
        ..Replay::default()
    }
}

/// Returns the rows that overlap the time from `start` to `cursor`. Those still active at `cursor`
/// are returned as open.
fn during<T: Clone>(rows: &[Row<T>], start: f64, cursor: Cursor) -> Vec<Row<T>> {
    let rows = begun(rows, cursor)
        .iter()
        .filter(|row| row.end.is_none_or(|end| end >= start));
    let mut rows = Vec::from_iter(rows.cloned());
    for row in rows.iter_mut().filter(|row| row.is_active(cursor)) {
        (row.end, row.end_record) = (None, None);
    }
    rows
}

/// Returns whether `message` was dropped as it was sent. Its loss has no row of its own.
pub(super) fn is_lost_at_once(message: &Row<Message>) -> bool {
    message.fate == Fate::Dropped && !message.duplicate && message.end == Some(message.start)
}

/// Describes messages that differ only in their receivers: "p0 → p1, p2 APPEND (to p2: lost)
/// term=1".
fn sending(replay: &Replay, group: &[&Row<Message>]) -> String {
    let mut receivers = Vec::new();
    let mut losses = BTreeMap::<String, Vec<String>>::new();
    for message in group {
        receivers.push(format!("p{}", message.to));
        if is_lost_at_once(message) {
            losses
                .entry(replay.loss(message))
                .or_default()
                .push(format!("p{}", message.to));
        }
    }
    let first = group[0];
    let mut text = format!(
        "p{} → {} {}",
        first.from,
        receivers.join(", "),
        first.r#type
    );
    for (loss, receivers) in losses {
        text += &format!(" (to {}: {loss})", receivers.join(", "));
    }
    format!("{text} {}", first.fields)
}
