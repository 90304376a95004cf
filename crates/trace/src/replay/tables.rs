//! The rows of a replay's tables. Fields are named as the columns in `docs/reference/replay.md`.
//!
//! Every table but `peers` consists of [`Row`]s: an interval, followed by the table's own columns.
//! Peers are given by their numbers, and times in seconds since the start of the run.

use std::ops::{Deref, DerefMut};

use serde::Serialize;

/// The name of the fault record with which a run ends when it violates an invariant.
#[doc(hidden)]
pub const LAW_BROKEN: &str = "law_broken";

/// The name of that record in a counterexample found by the model checker.
#[doc(hidden)]
pub const COUNTEREXAMPLE: &str = "counterexample";

/// Blocks that arrive less than this many seconds apart count as one, or the rate would spike.
pub(super) const SHORTEST_TRANSFER: f64 = 0.001;

/// A moment of a run. Many records share an instant, so the record number breaks ties.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct Cursor {
    /// Seconds since the start of the run.
    pub(crate) time: f64,
    /// `u64::MAX` stands for "after every record of this instant".
    pub(crate) record: u64,
}

impl Cursor {
    /// Returns the moment at `seconds` since the start of the run, just after `record`, or after
    /// every record of that instant if none is given.
    #[must_use]
    pub fn new(seconds: f64, record: Option<u64>) -> Self {
        Self {
            time: seconds,
            record: record.unwrap_or(u64::MAX),
        }
    }
}

/// Something that lasts from one record to another. It dereferences to its own columns.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row<T> {
    /// Unique in its table.
    pub(crate) id: u64,
    pub(crate) start: f64,
    /// `None` while the row is open, like `end_record`.
    pub(crate) end: Option<f64>,
    /// The sequence number of the record at which the row begins.
    pub(crate) record: u64,
    pub(crate) end_record: Option<u64>,
    pub(crate) data: T,
}

impl<T> Row<T> {
    /// Returns an open row that begins at `at`, and has that record's number as its id.
    pub(super) fn open(at: Cursor, data: T) -> Self {
        Self {
            id: at.record,
            start: at.time,
            end: None,
            record: at.record,
            end_record: None,
            data,
        }
    }

    pub(super) fn close(&mut self, at: Cursor) {
        (self.end, self.end_record) = (Some(at.time), Some(at.record));
    }

    pub(super) fn closed(mut self, at: Cursor) -> Self {
        self.close(at);
        self
    }

    /// Returns the first moment at which the row is active.
    pub(crate) fn begins(&self) -> Cursor {
        Cursor::new(self.start, Some(self.record))
    }

    /// Returns the first moment at which the row is no longer active.
    pub(crate) fn ends(&self) -> Option<Cursor> {
        Some(Cursor::new(self.end?, self.end_record))
    }

    pub(crate) fn is_active(&self, at: Cursor) -> bool {
        self.begins() <= at && self.ends().is_none_or(|end| at < end)
    }
}

impl<T> Deref for Row<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.data
    }
}

impl<T> DerefMut for Row<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.data
    }
}

/// A peer and its place in the picture.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Peer {
    pub(crate) id: u32,
    pub(crate) label: String,
    pub(crate) group: Option<String>,
    /// From 0 to 1, like `y`, which grows downwards.
    pub(crate) x: f64,
    pub(crate) y: f64,
    /// Its position on the ring, from 0 to 1.
    pub(crate) key: Option<f64>,
}

/// A message, from being sent until it is received or dropped.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Message {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) r#type: String,
    pub(crate) bytes: u64,
    pub(crate) fate: Fate,
    /// The reason why the message was dropped.
    pub(crate) reason: Option<&'static str>,
    /// Whether it is a copy that the network made.
    pub(crate) duplicate: bool,
    /// Its contents, as one line.
    pub(crate) fields: String,
    /// The record of the input whose handler sent it.
    pub(crate) cause: Option<u64>,
    pub(crate) operation: Option<String>,
    /// The label in pictures, if the protocol has chosen one.
    pub(crate) label: Option<String>,
}

/// The delivery outcome of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Fate {
    Received,
    Dropped,
    InFlight,
}

/// The value of a field of a peer, or of one part of it, while it does not change.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct State {
    pub(crate) peer: u32,
    pub(crate) field: String,
    pub(crate) part: Option<String>,
    /// Also gives the column `kind`.
    pub(crate) value: StateValue,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub(crate) enum StateValue {
    Role(String),
    Value(String),
    /// A row of boxes numbered from `first`, such as a log. Each is solid or dashed.
    Cells {
        first: u64,
        labels: Vec<String>,
        solid: Vec<bool>,
    },
    Buckets {
        peers: Vec<u32>,
        capacity: Option<u64>,
    },
    Tree {
        parent: Option<String>,
        label: String,
    },
    /// A timer, with the times at which it was set and is due.
    Countdown {
        set: f64,
        due: f64,
    },
    Position(Position),
}

/// A peer that moves in a straight line at a constant speed, and then stands still. Lengths are
/// fractions of the side of a square.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Position {
    pub(crate) from: (f64, f64),
    pub(crate) to: (f64, f64),
    /// The time at which the peer is at `from`.
    pub(crate) set: f64,
    /// The time at which it reaches `to`.
    pub(crate) due: f64,
    /// The range of its radio.
    pub(crate) range: f64,
}

impl Position {
    pub(crate) fn at(&self, time: f64) -> (f64, f64) {
        if time >= self.due {
            return self.to;
        }
        let part = ((time - self.set) / (self.due - self.set)).max(0.0);
        let between = |from: f64, to: f64| from + (to - from) * part;
        (
            between(self.from.0, self.to.0),
            between(self.from.1, self.to.1),
        )
    }
}

impl StateValue {
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Role(_) => "role",
            Self::Value(_) => "value",
            Self::Cells { .. } => "cells",
            Self::Buckets { .. } => "buckets",
            Self::Tree { .. } => "tree",
            Self::Countdown { .. } => "countdown",
            Self::Position(_) => "position",
        }
    }
}

/// A contact, a connection, or a stretch of a transfer with a constant rate.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Link {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) kind: LinkKind,
    /// Bytes per second, from `from` to `to`.
    pub(crate) rate: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LinkKind {
    Contact,
    Connection,
    Transfer,
}

/// A change in the count of the bytes that a peer has transmitted, at one instant.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Correction {
    pub(crate) from: u32,
    pub(crate) to: u32,
    /// Negative for bytes of earlier messages that are not yet transmitted, and positive once they
    /// are.
    pub(crate) bytes: i64,
}

/// A timer, from the input that set it until it fired.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Timer {
    pub(crate) peer: u32,
    pub(crate) name: String,
}

/// A fault, while it is in effect.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Fault {
    /// `unstarted`, `down`, `paused`, `byzantine`, `partition`, or the fault's own name.
    pub(crate) kind: &'static str,
    pub(crate) peers: Vec<u32>,
    /// The sets of peers between which a link fault applies.
    pub(crate) sides: Option<Vec<Vec<u32>>>,
    pub(crate) direction: Option<Direction>,
    pub(crate) text: String,
    /// Whether it is a late start or an orderly departure, which pictures do not label as faults.
    pub(crate) planned: bool,
}

impl Fault {
    pub(crate) fn is_departure(&self) -> bool {
        self.planned && self.kind == "down"
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Direction {
    Both,
    /// Messages from the first side to the second are lost.
    OneWay,
}

/// A sentence about one record. Its row ends where it starts.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Note {
    pub(crate) peer: Option<u32>,
    pub(crate) kind: NoteKind,
    pub(crate) text: String,
    pub(crate) cause: Option<u64>,
    pub(crate) operation: Option<String>,
    /// The action of an interceptor (a simulator hook) on the message `cause`: `delayed`,
    /// `duplicated` or `dropped`.
    pub(crate) action: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NoteKind {
    /// A step worth stopping at.
    Decision,
    /// A routine step.
    Step,
    Event,
    Command,
    Fault,
    Violation,
}

/// An operation or a request of the application, from its call until its result.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Operation {
    pub(crate) peer: u32,
    /// `p7:kad#1` or `ask 3`.
    pub(crate) name: String,
    pub(crate) call: String,
    pub(crate) result: Option<String>,
    /// The position of its key on the ring, from 0 to 1.
    pub(crate) target: Option<f64>,
    /// Whether a history checker found its result impossible.
    pub(crate) impossible: bool,
    /// The hops that its last step reports.
    pub(crate) hops: Option<u64>,
    /// The purpose, which selects its captions. It is not a column.
    pub(crate) job: Option<Job>,
    /// The reason that its step `failed` gives. It is not a column.
    pub(crate) failure: Option<String>,
}

/// The purposes of operations that captions distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    Join,
    Maintenance,
    FindProviders,
    Put,
    Get,
    Fetch,
}

/// The state of a lookup, until its next step.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Progress {
    pub(crate) operation: String,
    pub(crate) hop: u64,
    /// The binary logarithm of the distance from the closest known peer to the target.
    pub(crate) distance: Option<f64>,
    pub(crate) shortlist: Vec<u32>,
    /// One letter for each peer of the shortlist: `h` (unasked), `w` (asked), `s` (slow),
    /// `a` (answered) or `f` (failed).
    pub(crate) states: String,
}

/// Rounds to a multiple of `1 / scale`. This keeps the document short, and hides platform
/// differences in sines and logarithms.
pub(super) fn rounded(value: f64, scale: f64) -> f64 {
    (value * scale).round() / scale
}
