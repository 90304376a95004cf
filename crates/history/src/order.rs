//! Linearizability (Herlihy and Wing 1990) and sequential consistency (Lamport 1979).
//!
//! A history is linearizable if the operations on each key are, so keys are searched separately.
//! Sequential consistency does not compose like that. Each key is fine in this history, but both
//! reads would have to come before both writes:
//!
//! ```text
//! p0  write(x, 1)  read(y) → null
//! p1  write(y, 1)  read(x) → null
//! ```
//!
//! One key can take millions of steps while the next fails at once, so the searches run
//! round-robin.

mod explain;

use std::collections::{HashMap, VecDeque};

use crate::checker::Budget;
use crate::fingerprint::Fingerprint;
use crate::history::{Operation, Outcome};
use crate::search::{Entry, Machine, Order, Search};
use crate::verdict::Verdict;

/// The number of steps that a search runs in each round of the round robin.
const QUANTUM: u64 = 4096;

pub(crate) fn linearizable<M: Machine>(
    operations: &[Operation],
    model: &M,
    budget: &mut Budget,
) -> Verdict {
    let mut searches = VecDeque::new();
    for entries in by_key(&entries(operations, &|it| model.only_reads(it))) {
        // Some models can decide linearizability without a search.
        let Some(verdict) = model.decide(&entries) else {
            searches.push_back(Search::new(model, entries, Order::RealTime));
            continue;
        };
        budget.spend(entries.len());
        match verdict {
            _ if budget.is_spent() => return Verdict::Undecided,
            Verdict::Valid => {}
            violated => return violated,
        }
    }
    round_robin(searches, budget)
}

pub(crate) fn sequential<M: Machine>(
    operations: &[Operation],
    model: &M,
    budget: Budget,
) -> Verdict {
    // Real time leaves far fewer orders to try, and a linearizable history is sequential.
    let mut part = Budget(budget.0 / 4);
    let mut budget = Budget(budget.0 - part.0);
    if linearizable(operations, model, &mut part).is_valid() {
        return Verdict::Valid;
    }
    let all = entries(operations, &|it| model.only_reads(it));
    let search = |entries| Search::new(model, entries, Order::Program);
    // A violation on one key is a violation of the whole history, and easier to find and
    // understand.
    let keys = by_key(&all);
    if keys.len() > 1 {
        part.0 += budget.0 / 3;
        budget.0 -= budget.0 / 3;
        let verdict = round_robin(keys.into_iter().map(search).collect(), &mut part);
        if let Verdict::Violated(_) = verdict {
            return verdict;
        }
    }
    budget.0 += part.0;
    round_robin([search(all)].into(), &mut budget)
}

/// Runs the searches until one fails, all succeed, or the budget is spent.
fn round_robin<M: Machine>(mut searches: VecDeque<Search<'_, M>>, budget: &mut Budget) -> Verdict {
    while let Some(mut search) = searches.pop_front() {
        let granted = QUANTUM.min(budget.0);
        let mut quantum = Budget(granted);
        let has_order = search.run(&mut quantum);
        budget.0 -= granted - quantum.0;
        match has_order {
            Some(true) => {}
            Some(false) => {
                let anomaly = explain::anomaly(&search.entries, search.order, &search.dead_end);
                return Verdict::Violated(vec![anomaly]);
            }
            None if budget.is_spent() => return Verdict::Undecided,
            None => searches.push_back(search),
        }
    }
    Verdict::Valid
}

/// Returns the operations that may have had an effect or a result, with their keys numbered.
pub(crate) fn entries<'h>(
    operations: &'h [Operation],
    is_read: &dyn Fn(&Operation) -> bool,
) -> Vec<Entry<'h>> {
    let mut objects = HashMap::new();
    let mut entries = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let is_read = is_read(operation);
        if operation.outcome == Outcome::Fail || (is_read && operation.end.is_none()) {
            continue;
        }
        let count = objects.len();
        entries.push(Entry {
            index,
            operation,
            object: *objects.entry(&operation.key).or_insert(count),
            is_read,
            cost: Fingerprint::of(&(&operation.value, operation.result())).cost,
        });
    }
    entries
}

/// Splits entries into the histories of single objects.
pub(crate) fn by_key<'h>(entries: &[Entry<'h>]) -> Vec<Vec<Entry<'h>>> {
    let mut keys = Vec::new();
    for entry in entries {
        keys.resize_with(keys.len().max(entry.object + 1), Vec::new);
        keys[entry.object].push(Entry {
            object: 0,
            ..*entry
        });
    }
    keys
}
