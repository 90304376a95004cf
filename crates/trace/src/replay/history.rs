//! Histories in replays: operations as bars, of which a consistency checker may have found some
//! impossible. A *history* lists the calls and results of clients.
//!
//! A checker's explanation lists such an operation as `✕ ask 3: p1 read() → 1`. The explanation
//! reaches a run's records as the text of a violation, so records need no other mark.

use core::f64::consts::TAU;
use std::collections::BTreeSet;

use peerglass_core::internal::stored_text::Impossible;

use super::model::{Replay, Source};
use super::tables::{Cursor, Note, NoteKind, Operation, Peer, Row};

/// The maximum number of lines of an explanation that a replay shows.
const MAX_LINES: usize = 40;

/// The seconds between two events of a history, as in a counterexample.
const EVENT_SPACING: f64 = 0.001;

/// An operation of a history without times.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Bar {
    /// The client process.
    pub process: u64,
    /// The name by which explanations refer to the operation.
    pub name: String,
    /// The call, as text.
    pub call: String,
    /// The number of the event with which it begins, from 1.
    pub start: u64,
    /// The event with which it ends, and its result.
    pub end: Option<(u64, String)>,
}

impl Replay {
    /// Returns the replay of operations, given in the order of their starts.
    #[must_use]
    pub(crate) fn of_history(title: &str, bars: &[Bar], warnings: Vec<String>) -> Self {
        let processes: BTreeSet<_> = bars.iter().map(|bar| bar.process).collect();
        let processes = Vec::from_iter(processes);
        let mut replay = Self {
            title: title.to_owned(),
            source: Source::Counterexample,
            warnings,
            ..Self::default()
        };
        for (id, process) in (0..).zip(&processes) {
            let (sin, cos) = (TAU * f64::from(id) / processes.len() as f64).sin_cos();
            // Rounded, because the last digits of a sine differ between platforms.
            let place = |offset: f64| (5000.0 + 5000.0 * offset).round() / 10_000.0;
            replay.peers.push(Peer {
                id,
                label: format!("p{process}"),
                group: None,
                x: place(sin),
                y: place(-cos),
                key: None,
            });
        }
        for bar in bars {
            replay.add_bar(
                bar,
                processes.partition_point(|it| *it < bar.process) as u32,
            );
        }
        replay.notes.sort_by_cached_key(|note| note.record);
        replay.end = replay.notes.last().map_or(0.0, |note| note.start) + EVENT_SPACING;
        replay
    }

    fn add_bar(&mut self, bar: &Bar, peer: u32) {
        let at = |event: u64| Cursor::new(event as f64 * EVENT_SPACING, Some(event));
        let mut note = |event: u64, kind: NoteKind, what: String| {
            let note = Note {
                peer: Some(peer),
                kind,
                text: format!("{}: p{} {what}", bar.name, bar.process),
                cause: None,
                operation: Some(bar.name.clone()),
                action: None,
            };
            self.notes
                .push(Row::open(at(event), note).closed(at(event)));
        };
        note(bar.start, NoteKind::Command, format!("calls {}", bar.call));
        let operation = Operation {
            peer,
            name: bar.name.clone(),
            call: bar.call.clone(),
            result: bar.end.as_ref().map(|(_, result)| result.clone()),
            ..Operation::default()
        };
        let mut row = Row::open(at(bar.start), operation);
        if let Some((end, result)) = &bar.end {
            note(*end, NoteKind::Event, format!("{} → {result}", bar.call));
            row.close(at(*end));
        }
        self.operations.push(row);
    }

    /// Adds a checker's explanation at the end of the last operation that it calls impossible.
    pub(crate) fn add_violation(&mut self, explanation: &str) {
        let Some(at) = self.mark_impossible(explanation) else {
            return;
        };
        let note = Note {
            peer: None,
            kind: NoteKind::Violation,
            text: lines(explanation),
            cause: None,
            operation: None,
            action: None,
        };
        let mut row = Row::open(at, note).closed(at);
        row.id = self.notes.iter().map(|note| note.id + 1).max().unwrap_or(0);
        let place = self.notes.partition_point(|note| note.begins() <= at);
        self.notes.insert(place, row);
    }

    /// Marks the impossible operations, if the run's final violation is a checker's explanation.
    pub(super) fn explain_violation(&mut self, text: &str) {
        if self.mark_impossible(text).is_some() {
            let mut notes = self.notes.iter_mut().rev();
            if let Some(note) = notes.find(|note| note.kind == NoteKind::Violation) {
                note.text = lines(text);
            }
        }
    }

    /// Marks the operations that the explanation calls impossible, and returns when the last ended.
    fn mark_impossible(&mut self, explanation: &str) -> Option<Cursor> {
        let named = explanation.lines().filter_map(Impossible::parse);
        let (named, mut last): (BTreeSet<_>, _) = (named.collect(), None);
        for row in &mut self.operations {
            // Each real node counts its own asks, as in `p7:ask 3`.
            let (peer, name) = row.name.split_once(':').unwrap_or(("", &row.name));
            let mut same = named
                .range((name, peer)..)
                .take_while(|(other, _)| *other == name);
            if same
                .next()
                .is_some_and(|(_, owner)| peer.is_empty() || *owner == peer)
            {
                row.impossible = true;
                let end = row.ends().unwrap_or(row.begins());
                last = last.filter(|last| *last > end).or(Some(end));
            }
        }
        last
    }
}

fn lines(text: &str) -> String {
    let lines = text.lines().take(MAX_LINES);
    let lines: Vec<_> = lines
        .map(|line| crate::sentence::clipped(line, 300))
        .collect();
    lines.join("\n")
}
