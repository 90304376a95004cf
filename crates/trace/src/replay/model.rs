//! [`Replay`] and [`Frame`]: the tables of a run, and their active rows at one moment.

use serde::Serialize;

use super::drawings::{Caption, Drawing, Picture};
use super::tables::{
    Correction, Cursor, Fault, Link, Message, Note, NoteKind, Operation, Peer, Progress, Row,
    State, Timer,
};

/// The number of peers above which they are drawn as dots.
pub(super) const FEW_PEERS: usize = 50;

/// The number of notes in a frame.
pub(super) const LATEST_NOTES: usize = 5;

/// A run, or a part of it, as tables. Rows are sorted by start, then by record; peers by id.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Replay {
    pub(crate) title: String,
    pub(crate) protocol: String,
    pub(crate) source: Source,
    pub(crate) layout: Layout,
    /// The start time, in seconds since the start of the run, like `end`.
    pub(crate) start: f64,
    pub(crate) end: f64,
    /// The time at which the player starts, if the author has chosen one.
    pub(crate) opening: Option<f64>,
    pub(super) chosen_picture: Option<Picture>,
    pub(crate) warnings: Vec<String>,
    /// Whether only a part of the run was recorded. The first warning then says so.
    pub(crate) is_partial: bool,
    /// The subset of `warnings` about absent kinds of record. A simulation that is still running
    /// may write such records later.
    pub(crate) gaps: Vec<String>,
    pub(crate) peers: Vec<Peer>,
    pub(crate) messages: Vec<Row<Message>>,
    pub(crate) states: Vec<Row<State>>,
    pub(crate) links: Vec<Row<Link>>,
    pub(crate) timers: Vec<Row<Timer>>,
    pub(crate) faults: Vec<Row<Fault>>,
    pub(crate) notes: Vec<Row<Note>>,
    pub(crate) operations: Vec<Row<Operation>>,
    pub(crate) progress: Vec<Row<Progress>>,
    pub(crate) drawings: Vec<Row<Drawing>>,
    pub(crate) captions: Vec<Row<Caption>>,
    /// The corrections. `None` unless they and the sizes of `messages` add up to the bytes sent.
    pub(crate) corrections: Option<Vec<Row<Correction>>>,
}

/// The origin of the records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Source {
    #[default]
    Sim,
    Node,
    Merged,
    Counterexample,
}

/// The placement of the peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Layout {
    #[default]
    Circle,
    /// By key, clockwise from the top.
    Ring,
    Grid,
    /// At the positions that the peers show, which may change.
    Plane,
}

/// The rows of a replay that are active at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame<'a> {
    pub(crate) cursor: Cursor,
    pub(crate) messages: Vec<&'a Row<Message>>,
    pub(crate) states: Vec<&'a Row<State>>,
    pub(crate) links: Vec<&'a Row<Link>>,
    pub(crate) timers: Vec<&'a Row<Timer>>,
    pub(crate) faults: Vec<&'a Row<Fault>>,
    pub(crate) operations: Vec<&'a Row<Operation>>,
    pub(crate) progress: Vec<&'a Row<Progress>>,
    pub(crate) drawings: Vec<&'a Row<Drawing>>,
    pub(crate) captions: Vec<&'a Row<Caption>>,
    /// The latest notes that are not routine steps, oldest first.
    pub(crate) notes: Vec<&'a Row<Note>>,
}

impl Replay {
    /// Returns the frame at `cursor`.
    #[must_use]
    pub fn at(&self, cursor: Cursor) -> Frame<'_> {
        let latest = begun(&self.notes, cursor).iter().rev();
        let latest = latest.filter(|note| note.kind != NoteKind::Step);
        let mut notes: Vec<_> = latest.take(LATEST_NOTES).collect();
        notes.reverse();
        Frame {
            cursor,
            messages: active(&self.messages, cursor),
            states: active(&self.states, cursor),
            links: active(&self.links, cursor),
            timers: active(&self.timers, cursor),
            faults: active(&self.faults, cursor),
            operations: active(&self.operations, cursor),
            progress: active(&self.progress, cursor),
            drawings: active(&self.drawings, cursor),
            captions: active(&self.captions, cursor),
            notes,
        }
    }

    /// Returns the picture that is drawn largest.
    pub(crate) fn picture(&self) -> Picture {
        let pictures = self.drawings.iter().map(|row| row.value.picture());
        self.chosen_picture
            .or_else(|| pictures.max())
            .unwrap_or_default()
    }

    /// Sets the name of each peer's group, which records do not state.
    pub(crate) fn set_groups(&mut self, group_of: &dyn Fn(peerglass_core::Peer) -> Option<String>) {
        for peer in &mut self.peers {
            peer.group = group_of(peerglass_core::Peer(peer.id));
        }
    }

    /// Returns when the replay starts, in seconds since the start of the run.
    #[must_use]
    pub fn start(&self) -> f64 {
        self.start
    }

    /// Returns when the replay ends, in seconds since the start of the run.
    #[must_use]
    pub fn end(&self) -> f64 {
        self.end
    }

    /// Returns a sentence for each thing that the replay cannot show.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Returns the warnings for a reader who already knows whether the run is partial.
    pub(crate) fn warnings_of_records(&self) -> &[String] {
        &self.warnings[usize::from(self.is_partial)..]
    }
}

/// Returns the rows that begin at or before `cursor`.
pub(super) fn begun<T>(rows: &[Row<T>], cursor: Cursor) -> &[Row<T>] {
    &rows[..rows.partition_point(|row| row.begins() <= cursor)]
}

fn active<T>(rows: &[Row<T>], cursor: Cursor) -> Vec<&Row<T>> {
    let begun = begun(rows, cursor).iter();
    begun.filter(|row| row.is_active(cursor)).collect()
}

/// Formats a count with its noun: `1 peer`, `2 peers`.
pub(super) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
