//! [`Store`]: the destination of rows. A replay keeps the final rows that overlap its window; a
//! live stream writes every version of a row and keeps none.

use core::time::Duration;

use super::selection::{Problem, ReplayError, Selection};
use crate::filter::Ranges;
use crate::replay::drawings::Drawing;
use crate::replay::json::{Columns, put_live_row};
use crate::replay::model::{Replay, Source};
use crate::replay::tables::{
    Correction, Cursor, Fault, Link, Message, Note, Operation, Progress, Row, State, Timer,
};

/// The maximum number of messages in a replay.
const MAX_MESSAGES: usize = 200_000;
/// The maximum number of rows of any other table.
const MAX_ROWS: usize = 500_000;
/// The size at which a table reserves its full capacity: doubling would touch twice the memory.
const LARGE: usize = 1 << 15;
/// The maximum number of peers, and of rows of one table that are open at a time.
const MAX_OPEN: usize = 2_000_000;
/// The limit on peers and open rows for a live stream, of which a node serves several.
const MAX_OPEN_LIVE: usize = 100_000;

pub(super) fn seconds(duration: Duration) -> f64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX) as f64 / 1e9
}

impl ReplayError {
    /// Returns the error for a replay of `count` messages, if that exceeds the limit.
    #[must_use]
    pub(crate) fn of_messages(count: u64) -> Option<Self> {
        let (what, limit) = ("messages", MAX_MESSAGES);
        (count > limit as u64).then(|| Problem::TooLarge { what, limit }.into())
    }
}

impl<T> Row<T> {
    fn overlaps(&self, (start, end): (f64, f64)) -> bool {
        self.start <= end && self.end.is_none_or(|own| own >= start)
    }
}

/// The columns of a table that a [`Replay`] has.
pub(super) trait Table: Columns + Sized {
    fn rows(replay: &mut Replay) -> &mut Vec<Row<Self>>;
}

macro_rules! tables {
    ($($type:ty: $field:ident),+) => {
        $(impl Table for $type {
            fn rows(replay: &mut Replay) -> &mut Vec<Row<Self>> {
                &mut replay.$field
            }
        })+

        fn sort(replay: &mut Replay) {
            // Times are not negative, so their bits are in the same order. Rows are large: sorting
            // their keys moves each only once.
            $(replay.$field.sort_by_cached_key(|row| (row.start.to_bits(), row.record, row.id));)+
        }

        fn drop_after(replay: &mut Replay, end: f64) {
            $(replay.$field.retain(|row| row.start <= end);)+
        }
    };
}

tables!(Message: messages, State: states, Link: links, Timer: timers, Fault: faults, Note: notes,
    Operation: operations, Progress: progress, Drawing: drawings);

#[derive(Debug)]
pub(super) struct Store {
    pub(super) replay: Replay,
    /// The start and end of the selected time, in seconds.
    window: (f64, f64),
    /// Whether the selected operation, with which the window starts, is yet to come.
    awaits_operation: bool,
    /// The lines of a live stream that were not taken yet.
    lines: Option<Vec<u8>>,
    /// Why the replay will be refused: a table is too long, or the window was not recorded.
    exceeded: Option<Problem>,
}

impl Store {
    pub(super) fn new(replay: Replay, selection: &Selection) -> Self {
        let start = selection.start.map_or(0.0, seconds);
        Self {
            replay,
            window: (start, selection.end.map_or(f64::INFINITY, seconds)),
            awaits_operation: selection.operation.is_some(),
            lines: None,
            exceeded: None,
        }
    }

    /// Starts a live stream: from now on, rows are written as JSON lines instead of being stored.
    pub(super) fn go_live(&mut self) {
        self.lines = Some((self.replay.to_json() + "\n").into_bytes());
    }

    pub(super) fn is_live(&self) -> bool {
        self.lines.is_some()
    }

    /// Returns whether the records come from real nodes rather than a simulation.
    pub(super) fn is_real(&self) -> bool {
        matches!(self.replay.source, Source::Node | Source::Merged)
    }

    pub(super) fn take_lines(&mut self) -> Vec<u8> {
        self.lines.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Returns whether the window has yet to start at `time`.
    pub(super) fn is_before(&self, time: f64) -> bool {
        self.awaits_operation || time < self.window.0
    }

    /// Returns whether `time` is past the window.
    pub(super) fn is_after(&self, time: f64) -> bool {
        time > self.window.1
    }

    /// Starts the window at `time`, unless the selected operation began earlier.
    pub(super) fn start_at_operation(&mut self, time: f64) {
        if std::mem::take(&mut self.awaits_operation) {
            self.window.0 = self.window.0.max(time);
        }
    }

    /// Limits the window to the times of a partial run, which are in nanoseconds.
    pub(super) fn narrow_to_recorded(&mut self, times: &Ranges) {
        let times: [u64; 2] = times.extremes().unwrap_or_default().into();
        let [start, end] = times.map(Duration::from_nanos).map(seconds);
        if self.window.0 > end || self.window.1 < start {
            self.exceeded = Some(Problem::NotRecorded { start, end });
        }
        self.window = (self.window.0.max(start), self.window.1.min(end));
    }

    /// Ends the window at `time`, unless it ends earlier.
    pub(super) fn end_by(&mut self, time: f64) {
        self.window.1 = self.window.1.min(time);
    }

    /// Writes a new or changed row to the live stream, if there is one.
    pub(super) fn show(&mut self, row: &impl Columns) {
        if let Some(lines) = &mut self.lines {
            put_live_row(lines, row);
        }
    }

    /// Stores a final row that `show` has already written, if it overlaps the window.
    pub(super) fn keep<T: Table>(&mut self, row: Row<T>) {
        if self.is_live() || self.awaits_operation || !row.overlaps(self.window) {
            return;
        }
        let rows = T::rows(&mut self.replay);
        let (what, limit) = match T::TABLE {
            "messages" => (T::TABLE, MAX_MESSAGES),
            other => (other, MAX_ROWS),
        };
        if rows.len() == LARGE {
            rows.reserve_exact(limit - LARGE);
        }
        if rows.len() < limit {
            rows.push(row);
        } else {
            self.exceeded
                .get_or_insert(Problem::TooLarge { what, limit });
        }
    }

    /// Adds a correction of the count of bytes sent. If there are too many, their table is dropped
    /// instead of refusing the replay.
    pub(super) fn correct(&mut self, now: Cursor, correction: Correction) {
        let row = Row::open(now, correction).closed(now);
        match &mut self.replay.corrections {
            _ if !row.overlaps(self.window) => {}
            Some(_) if self.lines.is_some() => self.show(&row),
            Some(rows) if rows.len() < MAX_ROWS => rows.push(row),
            too_many => *too_many = None,
        }
    }

    /// Prepends state rows that begin before the window and overlap it. Their vector is reused, to
    /// avoid copying them.
    pub(super) fn prepend_states(&mut self, mut rows: Vec<Row<State>>) {
        let excess = rows.split_off(rows.len().min(MAX_ROWS));
        let later = std::mem::replace(&mut self.replay.states, rows);
        excess
            .into_iter()
            .chain(later)
            .for_each(|row| self.keep(row));
    }

    /// Writes the final version of a row to the live stream, or stores it for the replay.
    pub(super) fn put<T: Table>(&mut self, row: Row<T>) {
        self.show(&row);
        self.keep(row);
    }

    /// Refuses a table that is too long, or too many `open` rows.
    pub(super) fn check(&self, open: usize) -> Result<(), ReplayError> {
        let limit = if self.is_live() {
            MAX_OPEN_LIVE
        } else {
            MAX_OPEN
        };
        if open <= limit && self.exceeded.is_none() {
            return Ok(());
        }
        let what = "rows at one time";
        let problem = self.exceeded.clone();
        Err(problem.unwrap_or(Problem::TooLarge { what, limit }).into())
    }

    /// Ends the window with the operation and its last message. `None` if it was not found.
    pub(super) fn narrow_to_operation(&mut self, name: &str) -> Option<()> {
        let operations = self.replay.operations.iter().filter(|row| row.name == name);
        let ends = operations.map(|row| row.end.unwrap_or(f64::INFINITY));
        let end = ends.reduce(f64::max)?;
        let messages = self.replay.messages.iter();
        self.end_by(
            messages
                .map(|row| row.end.unwrap_or(row.start))
                .fold(end, f64::max),
        );
        drop_after(&mut self.replay, self.window.1);
        Some(())
    }

    /// Returns the replay of a run whose last record is at `last`.
    pub(super) fn finish(mut self, last: f64) -> Result<Replay, ReplayError> {
        self.check(0)?;
        let (start, end) = (self.window.0, self.window.1.min(last));
        if start > self.window.1 {
            let end = self.window.1;
            return Err(Problem::EmptyWindow { start, end }.into());
        } else if start > last {
            return Err(Problem::LateWindow { start, last }.into());
        }
        (self.replay.start, self.replay.end) = (start, end);
        sort(&mut self.replay);
        Ok(self.replay)
    }
}
