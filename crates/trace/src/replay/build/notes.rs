//! The table `notes`: a sentence for each step, event, command and fault.
//!
//! A step is either a *decision*, which is worth stopping at, or *routine* (`NoteKind::Step`). An
//! *interceptor* is a simulator hook that can delay, duplicate or drop messages.
//!
//! The command of an application's request may have two fields: `ask` is the request's number, and
//! `call` is its text, such as `put(x, 1)`.

use std::collections::{BTreeMap, VecDeque};

use peerglass_core::internal::stored_text::InterceptedText;

use super::fields::{self, Unparsed};
use super::store::Store;
use crate::filter::Look;
use crate::replay::model::LATEST_NOTES;
use crate::replay::tables::{COUNTEREXAMPLE, Cursor, LAW_BROKEN, Note, NoteKind, Row};
use crate::{Kind, sentence};

/// A replay with more routine steps omits them all: they would be too many to read, and would
/// outweigh the messages.
const MAX_STEPS: usize = 50_000;

pub(super) const OMITTED: &str = "Routine steps are omitted because there are more than 50,000: \
    select a shorter window, a filter or one operation.";

#[derive(Debug, Default)]
pub(super) struct Notes {
    /// The last notes before the window, which are still displayed at its start.
    earlier: VecDeque<Row<Note>>,
    /// The routine steps, each with its operation and cursor. Their sentences are formatted at the
    /// end, and only if `MAX_STEPS` was not exceeded.
    steps: Vec<(Unparsed, Option<String>, Cursor)>,
    omits_steps: bool,
    /// The text of each request, by its number.
    calls: BTreeMap<u64, String>,
}

impl Notes {
    pub(super) fn omits_steps(&self) -> bool {
        self.omits_steps
    }

    /// Remembers the text of a request, for the sentence about its result.
    pub(super) fn command(&mut self, record: &dyn Look) {
        let call = fields::number(record, "ask").zip(fields::text(record, "call"));
        self.calls.extend(call);
    }

    /// Adds a note before all others, and returns whether `earlier` is now full.
    pub(super) fn prepend(
        &mut self,
        record: &dyn Look,
        kind: NoteKind,
        operation: Option<String>,
        at: Cursor,
    ) -> bool {
        if let Some(row) = note(&record.as_row(), &self.calls, kind, operation, at) {
            self.earlier.push_front(row);
        }
        self.earlier.len() == LATEST_NOTES
    }

    pub(super) fn add(
        &mut self,
        record: &dyn Look,
        kind: NoteKind,
        operation: impl FnOnce() -> Option<String>,
        now: Cursor,
        store: &mut Store,
    ) {
        let is_before = store.is_before(now.time);
        let is_routine = kind == NoteKind::Step;
        if is_routine && (is_before || self.omits_steps) {
            return;
        }
        let operation = operation();
        if is_routine && !store.is_live() {
            self.steps.push((Unparsed::new(record), operation, now));
            if self.steps.len() > MAX_STEPS {
                (self.steps, self.omits_steps) = (Vec::new(), true);
            }
        } else if let Some(row) = note(&record.as_row(), &self.calls, kind, operation, now) {
            if !is_before {
                return store.put(row);
            }
            if self.earlier.len() == LATEST_NOTES {
                self.earlier.pop_front();
            }
            self.earlier.push_back(row);
        }
    }

    pub(super) fn finish(self, store: &mut Store) {
        let steps = self.steps.into_iter().filter_map(|(step, operation, at)| {
            note(&step.parse(), &self.calls, NoteKind::Step, operation, at)
        });
        steps.for_each(|row| store.keep(row));
        store.replay.notes.extend(self.earlier);
    }
}

impl NoteKind {
    /// Returns whether notes of this kind are shown regardless of the selection.
    pub(super) fn is_always_shown(self) -> bool {
        matches!(self, Self::Fault | Self::Violation)
    }
}

/// The state on which the kind of a note depends, apart from its record.
#[derive(Debug, Default)]
pub(super) struct NoteClassifier {
    /// Whether a step of the protocol `transfer` has been seen.
    has_downloads: bool,
    /// The input whose handler last took a step with `says`. Its events repeat that sentence.
    pub(super) narrated: Option<u64>,
}

impl NoteClassifier {
    /// Takes a record, and returns whether it is a step with its own sentence (the field `says`).
    pub(super) fn observe(&mut self, kind: Kind, record: &dyn Look) -> bool {
        let protocol = record.protocol();
        // Kademlia's steps are most of a large run, and are not searched for the field.
        if kind != Kind::Step || protocol == Some("kad") {
            return false;
        }
        self.has_downloads |= protocol == Some("transfer");
        let says = fields::text(record, "says").is_some();
        if says {
            self.narrated = record.cause();
        }
        says
    }

    /// Returns the kind of note that a record makes, if any. `is_restart` says whether an `up`
    /// follows a crash, and `is_single_operation` whether the replay is of one operation.
    pub(super) fn kind(
        &self,
        record: &dyn Look,
        says: bool,
        is_restart: bool,
        is_single_operation: bool,
    ) -> Option<NoteKind> {
        Some(match (record.which()?, record.name().unwrap_or_default()) {
            _ if says => NoteKind::Decision,
            (Kind::Step, _)
                if sentence::is_decision(record)
                    && (is_single_operation || !self.is_auxiliary_lookup(record)) =>
            {
                NoteKind::Decision
            }
            (Kind::Up, _) if is_restart => NoteKind::Fault,
            (Kind::Step | Kind::Up, _) => NoteKind::Step,
            (kind, name) if self.has_downloads && is_block_exchange(kind, name) => NoteKind::Step,
            (Kind::Event, _) if self.narrated.is_some() && record.cause() == self.narrated => {
                NoteKind::Step
            }
            (Kind::Event, _) => NoteKind::Event,
            (Kind::Command, _) => NoteKind::Command,
            (Kind::Fault, crate::partial::PARTIAL | peerglass_record::internal::SYBIL) => {
                return None;
            }
            (Kind::Fault, LAW_BROKEN | COUNTEREXAMPLE) => NoteKind::Violation,
            (Kind::Fault | Kind::Down, _) => NoteKind::Fault,
            _ => return None,
        })
    }

    /// Returns whether `step` is of a lookup that only serves maintenance or a download.
    fn is_auxiliary_lookup(&self, step: &dyn Look) -> bool {
        step.protocol() == Some("kad")
            && match fields::text(step, "job").as_deref() {
                Some("join" | "refresh" | "sweep" | "provide") => true,
                // Steps between a lookup's first and last do not say what it is for.
                Some("find providers") | None => self.has_downloads,
                Some(_) => false,
            }
    }
}

/// Returns whether a peer and its block store exchange this event or command for every block.
pub(super) fn is_block_exchange(kind: Kind, name: &str) -> bool {
    matches!(
        (kind, name),
        (Kind::Event, "lookup" | "arrived") | (Kind::Command, "local")
    )
}

fn note(
    record: &crate::Row,
    calls: &BTreeMap<u64, String>,
    kind: NoteKind,
    operation: Option<String>,
    at: Cursor,
) -> Option<Row<Note>> {
    let is_result = record.is(Kind::Event) && record.name.as_deref() == Some("done");
    let call = is_result.then(|| calls.get(&fields::number(record, "ask")?));
    let text = match call.flatten() {
        Some(call) => sentence::of_result(record, call),
        None => sentence::of_row(record)?,
    };
    let note = Note {
        peer: has_peer(record, kind).then_some(record.peer.0),
        kind,
        text,
        cause: record.cause,
        operation,
        action: action(record),
    };
    Some(Row::open(at, note).closed(at))
}

/// Returns an interceptor's action.
fn action(record: &crate::Row) -> Option<&'static str> {
    if !record.is(Kind::Fault) || record.name.as_deref() != Some("intercepted") {
        return None;
    }
    let stored = InterceptedText::parse(record.why.as_deref()?)?;
    (stored != InterceptedText::Impaired).then(|| stored.action())
}

/// Returns whether a note has a peer. Every record has one, but that of a link fault is arbitrary.
fn has_peer(record: &crate::Row, kind: NoteKind) -> bool {
    let name = record.name.as_deref().unwrap_or_default();
    kind != NoteKind::Fault || !(name == "cut" || super::faults::LINK_FAULTS.contains(&name))
}
