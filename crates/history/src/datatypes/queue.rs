//! Linearizability of a queue whose items are distinct, without a search.
//!
//! A search notices a wrong order of two enqueues only when their items are dequeued, so it is
//! exponential in the length of the queue. With distinct items, there are just four violations:
//!
//! 1. A dequeue returns an item that was not enqueued before it ended.
//! 2. Two dequeues return the same item.
//! 3. An item is dequeued while one that was enqueued before it is certainly still there.
//! 4. A dequeue finds nothing, although some item is certainly there at every moment of it.
//!
//! An item is certainly there from the end of its enqueue to the start of its dequeue.

use std::collections::HashMap;

use serde_json::Value;

use crate::search::Entry;
use crate::verdict::{Anomaly, Verdict};

#[derive(Clone, Copy)]
struct Item<'h> {
    enqueue: Entry<'h>,
    dequeue: Option<Entry<'h>>,
}

/// A running maximum. Each enqueue's completion position, in ascending order, is paired with the
/// item whose dequeue starts last among those enqueued by then.
struct LatestExits<'h>(Vec<(usize, Item<'h>)>);

/// Checks a queue history. Returns `None` if an item is null or is enqueued twice.
pub(super) fn linearizable(entries: &[Entry<'_>]) -> Option<Verdict> {
    let (enqueues, dequeues): (Vec<Entry<'_>>, Vec<_>) =
        entries.iter().partition(|it| it.operation.f == "enqueue");
    let mut indices = HashMap::new();
    let mut items = Vec::new();
    for enqueue in enqueues {
        let value = &enqueue.operation.value;
        let dequeue = None;
        if value.is_null() || indices.insert(value, items.len()).is_some() {
            return None;
        }
        items.push(Item { enqueue, dequeue });
    }
    let anomaly = pair(&mut items, &indices, &dequeues).or_else(|| {
        let exits = LatestExits::of(&items, &dequeues);
        dequeues
            .iter()
            .find_map(|dequeue| match indices.get(dequeue.operation.result()?) {
                Some(index) => exits.fifo_violation(&items[*index].enqueue, dequeue),
                None => exits.false_empty(dequeue),
            })
    });
    Some(Verdict::of(anomaly))
}

/// Pairs each item with the dequeue that returned it. Detects violations 1 and 2.
fn pair<'h>(
    items: &mut [Item<'h>],
    indices: &HashMap<&Value, usize>,
    dequeues: &[Entry<'h>],
) -> Option<Anomaly> {
    for dequeue in dequeues {
        let Some(value) = dequeue.operation.result().filter(|it| !it.is_null()) else {
            continue;
        };
        let report = |why, others: &[_]| Some(Anomaly::not_linearizable(dequeue, why, others));
        let Some(item) = indices.get(value).map(|index| &mut items[*index]) else {
            return report("That item was never enqueued.", &[]);
        };
        if dequeue.operation.precedes(item.enqueue.operation) {
            return report("That item was enqueued only later:", &[item.enqueue]);
        }
        if let Some(first) = item.dequeue.replace(*dequeue) {
            return report("That item was dequeued twice:", &[item.enqueue, first]);
        }
    }
    None
}

impl<'h> LatestExits<'h> {
    fn of(items: &[Item<'h>], dequeues: &[Entry<'h>]) -> Self {
        let ended = |item: &Item<'h>| Some((item.enqueue.operation.end?, *item));
        let mut exits: Vec<_> = items.iter().filter_map(ended).collect();
        exits.sort_unstable_by_key(|(end, _)| *end);
        // A dequeue without a result may have taken an item that no other returned. The most
        // lenient assignment gives the oldest such item to the earliest such dequeue.
        let mut unknown = dequeues.iter().filter(|it| it.operation.end.is_none());
        let mut latest: Option<Item<'h>> = None;
        for (_, item) in &mut exits {
            item.dequeue = item.dequeue.or_else(|| unknown.next().copied());
            let later = latest.filter(|it| it.earliest_exit() >= item.earliest_exit());
            *item = later.unwrap_or(*item);
            latest = Some(*item);
        }
        Self(exits)
    }

    /// Returns the item whose dequeue starts last, among those whose enqueue ended before the
    /// position `moment`.
    fn latest(&self, moment: usize) -> Option<Item<'h>> {
        let ended = self.0.partition_point(|(end, _)| *end < moment);
        self.0[..ended].last().map(|(_, item)| *item)
    }

    /// Detects violation 3.
    fn fifo_violation(&self, enqueue: &Entry<'h>, dequeue: &Entry<'h>) -> Option<Anomaly> {
        let older = self.latest(enqueue.operation.start)?;
        (older.earliest_exit() > dequeue.operation.end?).then(|| {
            let others: Vec<_> = older.entries().chain([*enqueue]).collect();
            let why = "An older item was still in the queue:";
            Anomaly::not_linearizable(dequeue, why, &others)
        })
    }

    /// Detects violation 4.
    fn false_empty(&self, dequeue: &Entry<'h>) -> Option<Anomaly> {
        let mut moment = dequeue.operation.start;
        let mut others = Vec::new();
        while moment < dequeue.operation.end? {
            let item = self
                .latest(moment)
                .filter(|it| it.earliest_exit() > moment)?;
            others.extend(item.entries());
            moment = item.earliest_exit();
        }
        let why = "The queue was not empty at any moment between its start and its end:";
        Some(Anomaly::not_linearizable(dequeue, why, &others))
    }
}

impl<'h> Item<'h> {
    /// Returns the earliest position at which the item can leave the queue.
    fn earliest_exit(&self) -> usize {
        self.dequeue.map_or(usize::MAX, |it| it.operation.start)
    }

    fn entries(self) -> impl Iterator<Item = Entry<'h>> {
        [self.enqueue].into_iter().chain(self.dequeue)
    }
}
