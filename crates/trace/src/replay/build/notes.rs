//! The table `notes`: a sentence for each step, event, command and fault.

use std::collections::VecDeque;

use super::store::Store;
use crate::replay::tables::{Note, NoteKind, Row};
use crate::replay::{COUNTEREXAMPLE, Cursor, LATEST_NOTES, LAW_BROKEN};
use crate::{Kind, sentence};

/// A replay with more routine steps has none of them: nobody could read them, and they would
/// outweigh the messages.
const MAX_STEPS: usize = 50_000;

pub(super) const OMITTED: &str = "Routine steps are omitted because there are more than 50,000: \
    select a shorter window, a filter or one operation.";

#[derive(Debug, Default)]
pub(super) struct Notes {
    /// The last notes before the window, which its first frames show.
    earlier: VecDeque<Row<Note>>,
    steps: usize,
}

impl Notes {
    pub(super) fn omits_steps(&self) -> bool {
        self.steps > MAX_STEPS
    }

    pub(super) fn add(
        &mut self,
        record: &crate::Row,
        kind: NoteKind,
        operation: Option<&str>,
        now: Cursor,
        store: &mut Store,
    ) {
        let is_before = store.is_before(now.time);
        if store.is_after(now.time) || (kind == NoteKind::Step && (is_before || !self.step(store)))
        {
            return;
        }
        let Some(text) = sentence::of_row(record) else {
            return;
        };
        let note = Note {
            peer: Some(record.peer.0).filter(|_| has_peer(record, kind)),
            kind,
            text,
            cause: record.cause,
            operation: operation.map(str::to_owned),
        };
        let row = Row::open(now, note).closed(now);
        if !is_before {
            return store.put(row);
        }
        if self.earlier.len() == LATEST_NOTES {
            self.earlier.pop_front();
        }
        self.earlier.push_back(row);
    }

    pub(super) fn finish(self, store: &mut Store) {
        store.replay.notes.extend(self.earlier);
    }

    /// Counts a routine step, and returns whether it is kept.
    fn step(&mut self, store: &mut Store) -> bool {
        self.steps += usize::from(!store.is_live());
        if self.steps == MAX_STEPS + 1 {
            store
                .replay
                .notes
                .retain(|note| note.kind != NoteKind::Step);
        }
        !self.omits_steps()
    }
}

/// The kind of note that a record makes, if any. `is_restart` says whether an `up` follows a crash.
pub(super) fn kind(record: &crate::Row, is_restart: bool) -> Option<NoteKind> {
    Some(match record.which()? {
        Kind::Step if sentence::is_decision(record) => NoteKind::Decision,
        Kind::Up if is_restart => NoteKind::Fault,
        Kind::Step | Kind::Up => NoteKind::Step,
        Kind::Event => NoteKind::Event,
        Kind::Command => NoteKind::Command,
        Kind::Fault if matches!(record.name.as_deref(), Some(LAW_BROKEN | COUNTEREXAMPLE)) => {
            NoteKind::Violation
        }
        Kind::Fault | Kind::Down => NoteKind::Fault,
        _ => return None,
    })
}

/// Every record has a peer, but that of a link rule is arbitrary.
fn has_peer(record: &crate::Row, kind: NoteKind) -> bool {
    let name = record.name.as_deref().unwrap_or_default();
    kind != NoteKind::Fault || !(name == "cut" || super::faults::OF_LINKS.contains(&name))
}
