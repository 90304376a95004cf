//! Restoring a [`Builder`] to a keyframe before its window.

use std::collections::BTreeMap;
use std::iter::Peekable;

use peerglass_core::show::DRAWING;
use peerglass_core::{Peer, Time};
use rustc_hash::FxHashMap;

use super::super::attribution::{Attribution, Saved};
use super::super::operation_id::OperationId;
use super::super::{Builder, fields, states};
use super::Part;
use super::codec::{Codec, each};
use super::entry::{Form, StoredRecord};
use super::indexer::{cursor, is_drawing_setting};
use super::lifetimes::Steps;
use super::reader::Reader;
use super::states::decode;
use crate::Kind;
use crate::filter::Look;
use crate::replay::tables::{NoteKind, Row, State};

/// The messages and operations whose earlier records are read from the run.
#[derive(Default)]
struct Unfinished {
    /// The operation of each message, by the number of its `Sent` record.
    messages: FxHashMap<u64, Option<OperationId>>,
    operations: FxHashMap<OperationId, Steps>,
    /// The first and the last of those records in each segment.
    ranges: BTreeMap<usize, (u64, u64)>,
}

impl Reader<'_> {
    /// Returns the complete log of states at the end of the segment `keyframe`.
    pub(super) fn state_log(&self, keyframe: usize) -> Option<Vec<u8>> {
        let complete = self.heads[..=keyframe]
            .iter()
            .rposition(|head| head.has_all_states);
        self.parts(complete.unwrap_or(0)..keyframe + 1, Part::States)
    }

    /// Restores a new builder to the end of the segment `keyframe`, with these state records. The
    /// caller must add the rows of the peers' field values ([`value_rows`]) afterwards.
    pub(super) fn restore(
        &self,
        keyframe: usize,
        states: &[&[u8]],
        mut builder: Builder,
    ) -> Option<Builder> {
        let pending = self.part(keyframe, Part::Pending)?;
        let (saved, (open, narrated)) = Codec::take(&mut &pending[..])?;
        let unfinished = match builder.selection.operation {
            // The keyframe precedes the operation, and nothing else is selected.
            Some(_) => Unfinished::default(),
            None => self.unfinished(keyframe, &saved, open, builder.selection.is_partial())?,
        };
        builder.operation_ids = self.operation_ids.clone();
        self.restore_rows(keyframe, states, &unfinished, &mut builder)?;
        self.restore_notes(keyframe, &mut builder)?;
        self.restore_instants(keyframe, &mut builder)?;
        builder.attribution = Attribution::restore(saved);
        // The input whose handler last recorded a step with a sentence of its own.
        builder.note_classifier.narrated = narrated;
        builder.now = self.heads[keyframe].end();
        builder.states.track_field_changes();
        Some(builder)
    }

    fn unfinished(
        &self,
        keyframe: usize,
        (_, in_flight): &Saved,
        mut operations: Vec<(OperationId, Steps)>,
        has_filter: bool,
    ) -> Option<Unfinished> {
        let mut found = Unfinished::default();
        let mut need = |first: u64, last: u64| {
            for segment in self.segment_of(first)..=self.segment_of(last).min(keyframe) {
                let start = self.heads[..segment].last().map_or(0, |it| it.last + 1);
                let (first, last) = (first.max(start), last.min(self.heads[segment].last));
                let range = found.ranges.entry(segment).or_insert((first, last));
                *range = (range.0.min(first), range.1.max(last));
            }
        };
        // Each message in flight: its `Sent` record, and the operation (`tag`) that it belongs to.
        for &(sent, tag) in in_flight {
            need(sent, sent);
            found.messages.insert(sent, tag.map(|tag| tag.name));
        }
        for segment in keyframe + 1..self.heads.len() {
            let is_earlier =
                |(_, steps): &(OperationId, Steps)| steps.last <= self.heads[keyframe].last;
            operations.extend(each(&self.part(segment, Part::Continued)?).filter(is_earlier));
        }
        for (name, mut steps) in operations {
            steps.needs_all_steps |= has_filter;
            if steps.needs_all_steps {
                need(steps.first, steps.last);
            } else {
                let few = [steps.first, steps.last].into_iter().chain(steps.outcome);
                few.for_each(|step| need(step, step));
            }
            found.operations.insert(name, steps);
        }
        Some(found)
    }

    /// Merges the history, the states and the unfinished messages and operations in record order: a
    /// row depends on the keys, labels and peers that were known when it began.
    fn restore_rows(
        &self,
        keyframe: usize,
        states: &[&[u8]],
        open: &Unfinished,
        to: &mut Builder,
    ) -> Option<()> {
        let mut states = decode(states).peekable();
        for (segment, head) in self.heads[..=keyframe].iter().enumerate() {
            let history = self.part(segment, Part::History)?;
            // Most of a DHT's history is steps that only change a routing table. They are redundant
            // if the state records already have the buckets.
            let has_contacts = to.links.are_in_states;
            let is_redundant = |copy: &StoredRecord<'_>| {
                let kind = self.forms.get(copy.form).map(|form| form.kind);
                has_contacts && copy.json.is_empty() && kind == Some(Kind::Step)
            };
            let mut history = each(&history).filter(|copy| !is_redundant(copy)).peekable();
            let mut catch_up = |builder: &mut Builder, until: u64| loop {
                let history_seq = peek_seq(&mut history);
                let state = peek_seq(&mut states);
                if history_seq.min(state) > until {
                    return Some(());
                } else if history_seq <= state {
                    builder.restore_history(&history.next()?, &self.forms);
                } else {
                    let state = states.next()?;
                    let state = state.entry(&self.forms)?;
                    builder.advance(Kind::Step, &state);
                    builder.state(&state);
                }
            };
            if let Some(&(first, last)) = open.ranges.get(&segment) {
                self.run.scan(first..=last, None, &mut |record| {
                    catch_up(to, record.seq());
                    to.restore_unfinished(record, open);
                    true
                })?;
            }
            catch_up(to, head.last)?;
        }
        Some(())
    }

    fn restore_notes(&self, keyframe: usize, builder: &mut Builder) -> Option<()> {
        for segment in (0..=keyframe).rev() {
            let notes = self.part(segment, Part::Notes)?;
            let notes: Vec<((NoteKind, Option<OperationId>), StoredRecord<'_>)> =
                each(&notes).collect();
            for ((kind, operation), copy) in notes.into_iter().rev() {
                let entry = copy.entry(&self.forms)?;
                if kind.is_always_shown() || builder.wants(&entry, operation) {
                    let operation = operation.map(|name| self.operation_ids.text(name));
                    let at = cursor(entry.time(), entry.seq());
                    if builder.notes.prepend(&entry, kind, operation, at) {
                        return Some(());
                    }
                }
            }
        }
        Some(())
    }

    fn restore_instants(&self, keyframe: usize, builder: &mut Builder) -> Option<()> {
        for segment in (0..=keyframe).rev() {
            let mut seq = 0u64;
            let mut time = 0u64;
            let differences = self.part(segment, Part::Instants)?;
            let instants = each(&differences).map(|(records, nanos)| {
                (seq, time) = (seq.saturating_add(records), time.saturating_add(nanos));
                cursor(Time::from_nanos(time), seq)
            });
            if builder.timers.prepend(instants.collect()) {
                break;
            }
        }
        Some(())
    }
}

/// Returns the rows that the state records `values` begin, for the peers that are `wanted`.
pub(super) fn value_rows(
    values: &[&[u8]],
    forms: &[Form],
    wanted: impl Fn(Peer) -> bool,
) -> Option<Vec<Row<State>>> {
    let copies = decode(values).filter(|copy| wanted(copy.peer));
    // Reserve capacity for the window's rows too, which are appended later.
    let mut rows = Vec::with_capacity(2 * copies.clone().count());
    for copy in copies {
        let entry = copy.entry(forms)?;
        let at = cursor(entry.time(), entry.seq());
        rows.extend(states::key(&entry).and_then(|key| states::row(key, &entry, at)));
    }
    Some(rows)
}

/// Returns the sequence number of the next record, or `u64::MAX` at the end.
#[inline]
fn peek_seq<'a>(copies: &mut Peekable<impl Iterator<Item = StoredRecord<'a>>>) -> u64 {
    copies.peek().map_or(u64::MAX, |copy| copy.seq)
}

impl Builder {
    /// Applies the lasting effects of a record, without beginning a message, state or operation.
    fn restore_history(&mut self, copy: &StoredRecord<'_>, forms: &[Form]) {
        let Some(record) = &copy.entry(forms) else {
            return;
        };
        let kind = record.form.kind;
        self.advance(kind, record);
        match kind {
            Kind::Received | Kind::Dropped if record.cause().is_some() => {}
            Kind::Sent | Kind::Received | Kind::Dropped => self.observe_message(record),
            Kind::Timer | Kind::Unreachable => {}
            Kind::Step if record.is_correction() => {}
            Kind::Step if record.is_state() => self.restore_state(record),
            _ => {
                self.note_classifier.observe(kind, record);
                self.apply_lasting_effects(kind, record);
            }
        }
    }

    /// Applies the lasting effects of a state record: label templates, drawing errors and contacts.
    fn restore_state(&mut self, record: &dyn Look) {
        (self.seen.states, self.seen.contents) = (true, true);
        let peer = record.peer();
        match record.name() {
            Some(DRAWING)
                if fields::text(record, "field").is_some_and(|it| is_drawing_setting(&it)) =>
            {
                self.state(record);
            }
            Some("buckets") if self.selection.keeps_state_of(peer, self.peers.len()) => {
                self.links.observe_bucket(record, self.now, &mut self.store);
            }
            _ => {}
        }
    }

    /// Processes `record` again if it belongs to an unfinished message or operation.
    fn restore_unfinished(&mut self, record: &dyn Look, unfinished: &Unfinished) -> Option<()> {
        let kind = record.which()?;
        let seq = record.seq();
        if kind == Kind::Sent {
            let operation = *unfinished.messages.get(&seq)?;
            self.advance(kind, record);
            self.message(record, operation);
            return Some(());
        }
        let name = self.operation_ids.of(record, kind, false)?;
        let steps = unfinished.operations.get(&name)?;
        if (steps.first..=steps.last).contains(&seq) {
            self.advance(kind, record);
            if !steps.needs_all_steps {
                // The intermediate steps were skipped, so the gap must not count as idle time.
                self.operations.touch(name, self.now);
            }
            self.step(record, Some(name), self.wants(record, Some(name)));
        }
        Some(())
    }
}
