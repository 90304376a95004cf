//! Checks grow-only sets, without a search.
//!
//! In a linearizable history each read contains the one before it, so their sizes give the order.
//! Each read is then linearized as early as possible, which must be before its own end, and before
//! the end of every add that it lacks.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use crate::history::{elements, shown};
use crate::search::Entry;
use crate::verdict::{Anomaly, Verdict};

const LOST: (&str, &str) = (
    "lost-element",
    "lost-element: the last read lacks an element.",
);
const UNEXPECTED: (&str, &str) = (
    "unexpected-element",
    "unexpected-element: a read has an element that was not added.",
);

struct Set<'h> {
    /// For each element, the add that began first.
    first_adds: HashMap<&'h Value, Entry<'h>>,
    /// The acknowledged adds, sorted by end.
    acknowledged: Vec<Entry<'h>>,
    reads: Vec<Read<'h>>,
}

struct Read<'h> {
    entry: Entry<'h>,
    items: &'h [Value],
    members: HashSet<&'h Value>,
}

pub(super) fn linearizable(entries: &[Entry<'_>]) -> Verdict {
    let mut set = Set::of(entries);
    (set.reads).sort_by_key(|read| read.members.len());
    let unexpected = set.unexpected();
    let unexpected = unexpected.map(|(read, why)| Anomaly::not_linearizable(&read, &why, &[]));
    Verdict::of(unexpected.or_else(|| set.misplaced()))
}

/// Checks eventual consistency. Finds an element that was read without being added, or one that the
/// last read lacks although it was added or read before.
pub(crate) fn eventual(entries: &[Entry<'_>]) -> Option<Anomaly> {
    let set = Set::of(entries);
    if let Some((read, why)) = set.unexpected() {
        return Some(Anomaly::at(UNEXPECTED, &read, &why, &[]));
    }
    let last = set.reads.last()?;
    let added = set.acknowledged.iter().map(|it| (*it, &it.operation.value));
    let reads = set.reads.iter();
    let seen = reads.flat_map(|read| read.items.iter().map(|item| (read.entry, item)));
    let (known, item) = added.chain(seen).find(|(known, item)| {
        known.operation.precedes(last.entry.operation) && !last.members.contains(item)
    })?;
    let why = format!("{} was in the set before it began:", shown(item));
    Some(Anomaly::at(LOST, &last.entry, &why, &[known]))
}

impl<'h> Set<'h> {
    fn of(entries: &[Entry<'h>]) -> Self {
        let mut first_adds = HashMap::new();
        let mut acknowledged = Vec::new();
        let mut reads = Vec::new();
        for &entry in entries {
            if entry.is_read {
                let items = entry.operation.result().map_or(&[][..], elements);
                reads.push(Read {
                    entry,
                    items,
                    members: items.iter().collect(),
                });
            } else {
                first_adds.entry(&entry.operation.value).or_insert(entry);
                acknowledged.extend(entry.operation.end.map(|_| entry));
            }
        }
        acknowledged.sort_unstable_by_key(|add| add.operation.end);
        Self {
            first_adds,
            acknowledged,
            reads,
        }
    }

    /// Returns a read with an element that was not added before the read ended, and the
    /// explanation.
    fn unexpected(&self) -> Option<(Entry<'h>, String)> {
        self.reads.iter().find_map(|read| {
            let is_later = |add: &Entry<'_>| read.entry.operation.precedes(add.operation);
            let mut items = read.items.iter();
            let item = items.find(|item| self.first_adds.get(item).is_none_or(is_later))?;
            let why = format!("{} was not added before it ended.", shown(item));
            Some((read.entry, why))
        })
    }

    /// Linearizes the reads, which are sorted by size and then by start, and returns the first
    /// anomaly.
    fn misplaced(&self) -> Option<Anomaly> {
        let mut adds = self.acknowledged.iter().peekable();
        let mut previous = self.reads.first()?;
        // Of the operations that are placed, the one that began last.
        let mut latest = previous.entry;
        for read in &self.reads {
            if let Some(item) = previous.items.iter().find(|it| !read.members.contains(it)) {
                let why = format!("It lacks {}, and has what this read lacks:", shown(item));
                return Some(Anomaly::not_linearizable(
                    &read.entry,
                    &why,
                    &[previous.entry],
                ));
            }
            let sources = read.items.iter().map(|item| self.first_adds[item]);
            let placed = sources.chain([read.entry, latest]);
            latest = placed.max_by_key(|it| it.operation.start)?;
            if read.entry.operation.precedes(latest.operation) {
                let why = "It lacks an element of a read that ended before it began:";
                return Some(Anomaly::not_linearizable(&latest, why, &[read.entry]));
            }
            let is_in_read = |add: &&Entry<'_>| read.members.contains(&add.operation.value);
            while adds.next_if(is_in_read).is_some() {}
            if let Some(add) = adds.peek()
                && add.operation.precedes(latest.operation)
            {
                return Some(stale(&read.entry, add, &latest));
            }
            previous = read;
        }
        None
    }
}

/// Explains a read that lacks `add`, although that ended before `latest` began.
fn stale(read: &Entry<'_>, add: &Entry<'_>, latest: &Entry<'_>) -> Anomaly {
    let item = shown(&add.operation.value);
    if add.operation.precedes(read.operation) {
        let why = format!("It lacks {item}, which was added before it began:");
        return Anomaly::not_linearizable(read, &why, &[*add]);
    }
    let label = &latest.operation.label;
    let why = format!("It must follow {label}, but lacks {item}, which was added before that:");
    Anomaly::not_linearizable(read, &why, &[*add, *latest])
}
