//! Read-your-writes (Terry et al. 1994), for registers.
//!
//! After a process has written a key, its reads of that key must show that write or a later one.
//! The guarantee does not say how the writes of different processes are ordered, so any write of
//! another process counts as later. What remains forbidden is the initial value, and a value that
//! the process itself has replaced. Every sequentially consistent history therefore passes.

use std::collections::HashMap;

use peerglass_core::internal::stored_text::Impossible;
use serde_json::Value;

use crate::checker::Budget;
use crate::datatypes::{Builtin, Request};
use crate::history::Operation;
use crate::order::{by_key, entries};
use crate::search::{Entry, Machine};
use crate::verdict::{Anomaly, Verdict};

/// A write, a successful `cas` or an append.
#[derive(Clone, Copy)]
struct Update<'h> {
    entry: Entry<'h>,
    value: &'h Value,
    is_append: bool,
}

/// The updates of one key.
#[derive(Default)]
struct Updates<'h> {
    by_process: HashMap<u64, Vec<Update<'h>>>,
    /// The updates that replace the value.
    writes: Vec<Update<'h>>,
    by_value: HashMap<&'h Value, Vec<Update<'h>>>,
    has_appends: bool,
}

pub(crate) fn check(operations: &[Operation], model: &Builtin, mut budget: Budget) -> Verdict {
    for entries in by_key(&entries(operations, &|it| model.only_reads(it))) {
        let updates = Updates::of(&entries, model);
        for read in &entries {
            let is_read = matches!(model.request(read.operation), Ok(Request::Read));
            let Some(seen) = read.operation.result().filter(|_| is_read) else {
                continue;
            };
            if budget.is_spent() {
                return Verdict::Undecided;
            }
            if let Some(missed) = updates.missed(read.operation, seen, model, &mut budget) {
                return Verdict::Violated(vec![anomaly(&missed, read)]);
            }
        }
    }
    Verdict::Valid
}

impl<'h> Updates<'h> {
    fn of(entries: &[Entry<'h>], model: &Builtin) -> Self {
        let mut updates = Self::default();
        for entry in entries.iter().filter(|entry| !entry.is_read) {
            let (value, is_append) = match model.request(entry.operation) {
                Ok(Request::Write(value) | Request::Cas { to: value, .. }) => (value, false),
                Ok(Request::Append(value)) => (value, true),
                _ => continue,
            };
            let update = Update {
                entry: *entry,
                value,
                is_append,
            };
            let own = updates.by_process.entry(entry.operation.process);
            own.or_default().push(update);
            updates.has_appends |= is_append;
            if !is_append {
                updates.writes.push(update);
                updates.by_value.entry(value).or_default().push(update);
            }
        }
        updates
    }

    /// Returns an earlier update by the reading process that the result `seen` lacks, unless `seen`
    /// shows a write that may have replaced that update.
    fn missed(
        &self,
        read: &Operation,
        seen: &Value,
        model: &Builtin,
        budget: &mut Budget,
    ) -> Option<Entry<'h>> {
        let shows = |update: &Update<'_>| match update.value {
            part if update.is_append => last_position(seen, part, usize::MAX).is_some(),
            value => model.matches(value, seen) || (self.has_appends && extends(seen, value)),
        };
        let writes = match self.by_value.get(seen) {
            Some(equal) if !self.has_appends && !model.matches(&Value::Null, seen) => equal,
            _ => &self.writes,
        };
        let own = self.by_process.get(&read.process)?;
        let own = &own[..own.partition_point(|it| it.entry.operation.start < read.start)];
        // The scans of `own` and of `writes` both run backwards from the start of the read. In a
        // valid history the match is near there, so the check takes linear time.
        let (older, newer) =
            writes.split_at(writes.partition_point(|it| it.entry.operation.start < read.start));
        let mut end = usize::MAX;
        for update in own.iter().rev() {
            budget.spend(1);
            let earlier = update.entry.operation;
            if !earlier.precedes(read) {
                continue;
            }
            if update.is_append
                && let Some(position) = last_position(seen, update.value, end)
            {
                end = position;
                continue;
            }
            if !update.is_append && shows(update) {
                break;
            }
            let replaces = |write: &&Update<'_>| {
                budget.spend(1);
                let other = write.entry.operation;
                let is_own = other.process == read.process;
                shows(write) && !(is_own && (other.precedes(earlier) || read.precedes(other)))
            };
            match older.iter().rev().chain(newer).find(replaces) {
                // Another process's write replaces all earlier updates too.
                Some(write) if write.entry.operation.process != read.process => break,
                None if !shows(update) => return Some(update.entry),
                _ => {}
            }
            if !update.is_append {
                break;
            }
        }
        None
    }
}

/// Returns the last position before `end` at which an appended part occurs in `value`.
fn last_position(value: &Value, part: &Value, end: usize) -> Option<usize> {
    match (value, part) {
        (Value::String(text), Value::String(part)) => text[..end.min(text.len())].rfind(&**part),
        (Value::Array(items), _) => items.iter().take(end).rposition(|item| item == part),
        _ => None,
    }
}

/// Returns whether appends can turn `start` into `value`.
fn extends(value: &Value, start: &Value) -> bool {
    match (value, start) {
        (Value::String(text), Value::String(start)) => text.starts_with(start),
        (Value::Array(items), Value::Array(start)) => items.starts_with(start),
        (_, start) => start.is_null(),
    }
}

fn anomaly(write: &Entry<'_>, read: &Entry<'_>) -> Anomaly {
    let process = read.operation.process;
    let first = write.operation;
    let second = read.operation;
    Anomaly {
        name: "not-read-your-writes".to_owned(),
        key: second.key.clone(),
        operations: vec![write.index, read.index],
        impossible: vec![read.index],
        explanation: format!(
            "Not read-your-writes: p{process} does not see its own write.\n  {first}\n{}\n\
             The read began after the write had ended, and no later write explains its result.",
            Impossible(second)
        ),
    }
}
