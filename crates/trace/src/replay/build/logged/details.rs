//! [`Needs`]: which details of a log the pictures of a replay depend on.
//!
//! | details | reason |
//! |---|---|
//! | the messages in flight, with their outcomes | they are drawn |
//! | all steps of the replay's lookups | a hop count depends on all earlier responses |
//! | the causes of the messages, and what else those cause | they attribute a message to an operation |
//! | the other steps, commands and events of a window | with too many, routine notes are omitted |

use core::ops::Range;

use peerglass_record::internal::{Detail, FrameLog};
use rustc_hash::FxHashSet;

use super::{Part, horizon};
use crate::Kind;
use crate::replay::model::Replay;

pub(super) struct Needs<'a> {
    log: &'a FrameLog,
    /// By the index of the detail.
    marks: Vec<Mark>,
    /// The operations whose steps are needed, as peer, protocol and number.
    operations: FxHashSet<(u32, &'a str, u32)>,
    /// The records among which those steps are.
    steps: Range<u64>,
    /// The records of which each counts as a note.
    notes: Range<u64>,
    range: Range<u64>,
}

/// How much of what follows from a record is needed. Each includes the previous ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    Unneeded,
    /// The record, and its outcome if it is a message.
    Itself,
    /// Its direct effects.
    Effects,
    /// Its effects up to the next messages.
    Followed,
}

impl<'a> Needs<'a> {
    /// A grid shows neither the operations of `messages` nor routine notes.
    pub(super) fn new(
        part: Part<'a>,
        outline: &'a Replay,
        messages: &[u64],
        is_grid: bool,
    ) -> Self {
        let log = part.log;
        let (_, until) = part.span(outline);
        let rows = outline.operations.iter();
        let rows = rows.filter(|it| part.is_operation() || it.target.is_some());
        let start = log.first_at(&|time| time >= outline.start);
        let end = log.first_at(&|time| time > until);
        let first = rows.clone().map(|it| it.record).fold(start, u64::min);
        let first = first.max(log.details().start);
        let operations = rows.filter_map(|row| {
            let (protocol, number) = row.name.split_once(':')?.1.split_once('#')?;
            Some((row.peer, protocol, number.parse().ok()?))
        });
        let range = first..horizon(log, until).min(log.details().end);
        let mut needs = Self {
            log,
            marks: vec![Mark::Unneeded; log.index(range.end)],
            operations: operations.collect(),
            steps: first..end,
            notes: if is_grid || part.is_operation() {
                0..0
            } else {
                start..end
            },
            range,
        };
        for &sent in messages {
            needs.mark(sent, Mark::Itself);
            if !is_grid {
                needs.mark_causes(sent, Mark::Effects);
            }
        }
        if part.is_operation() {
            for seq in first..end {
                if needs.is_step(seq, &log.detail(seq).0) {
                    needs.mark_causes(seq, Mark::Followed);
                }
            }
        }
        needs
    }

    /// Returns the records among which the needed ones are.
    pub(super) fn range(&self) -> Range<u64> {
        self.range.clone()
    }

    /// Asks for what the message `sent` causes at its receiver.
    pub(super) fn follow(&mut self, sent: u64) {
        self.mark(sent, Mark::Followed);
    }

    /// Takes the next record of the range. Returns `None` if it is not needed, and otherwise whether
    /// its fields are.
    pub(super) fn wants(&mut self, seq: u64, detail: &Detail, cause: Option<u64>) -> Option<bool> {
        if self.is_step(seq, detail) {
            return Some(true);
        }
        let cause = cause.filter(|it| *it >= self.range.start);
        let of_cause = cause.map_or(Mark::Unneeded, |it| self.marks[self.log.index(it)]);
        let mark = match (detail.kind, of_cause) {
            (Kind::Timer, _) => return None,
            (Kind::Sent, Mark::Followed) => Mark::Itself,
            (_, Mark::Followed) => Mark::Followed,
            (Kind::Received | Kind::Dropped, Mark::Itself) | (_, Mark::Effects) => Mark::Itself,
            _ if detail.is_key || self.notes.contains(&seq) => Mark::Itself,
            _ => Mark::Unneeded,
        };
        let is_needed = self.mark(seq, mark).max(mark) != Mark::Unneeded;
        is_needed.then_some(matches!(detail.kind, Kind::Event | Kind::Command))
    }

    fn is_step(&self, seq: u64, detail: &Detail) -> bool {
        self.log.operation(detail).is_some_and(|it| {
            self.steps.contains(&seq)
                && self
                    .operations
                    .contains(&(detail.peer.0, it.protocol, it.number))
        })
    }

    /// Gives `mark` to the cause of a record, and asks for the effects of its earlier causes. A timer
    /// does not pass an operation on, and so ends the chain.
    fn mark_causes(&mut self, mut seq: u64, mut mark: Mark) {
        while let (detail, Some(cause)) = self.log.detail(seq)
            && detail.kind != Kind::Timer
            && self.log.details().contains(&cause)
            && self.mark(cause, mark) < Mark::Effects
        {
            (seq, mark) = (cause, Mark::Effects);
        }
    }

    /// Raises the mark of a record, and returns its previous one.
    fn mark(&mut self, seq: u64, mark: Mark) -> Mark {
        self.range.start = self.range.start.min(seq);
        let own = &mut self.marks[self.log.index(seq)];
        let raised = mark.max(*own);
        core::mem::replace(own, raised)
    }
}
