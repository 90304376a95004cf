//! [`Graph`]: which transaction must come before which, and why.
//!
//! A *hub* is an auxiliary node that links n readers to m writers with n + m edges.

use std::collections::{HashMap, HashSet, VecDeque};

use serde_json::Value;

use super::levels::{Class, Level};
use crate::checker::Budget;
use crate::history::{Operation, Outcome};
use crate::search::Order;

/// The type of a dependency: why the source of an edge comes before its target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The target wrote the next version.
    WriteWrite,
    /// The target read what the source wrote.
    WriteRead,
    /// The source did not see what the target wrote: an anti-dependency.
    ReadWrite,
    /// The source ended before the target began, in real time or in its process.
    Precedes,
    /// The second half of an anti-dependency that leads through a hub.
    FromHub,
}

#[derive(Clone, Copy)]
pub(super) struct Edge<'h> {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) kind: Kind,
    /// The key and the written value that show the dependency, unless its kind is `Precedes`.
    pub(super) key: usize,
    pub(super) value: &'h Value,
}

/// The edges from each transaction and each hub. Some are missing if the budget is spent.
pub(super) struct Graph<'h> {
    pub(super) edges: Vec<Vec<Edge<'h>>>,
    pub(super) budget: Budget,
    level: Level,
}

impl<'h> Graph<'h> {
    pub(super) fn new(transactions: usize, level: Level, budget: Budget) -> Self {
        let edges = vec![Vec::new(); transactions];
        Self {
            edges,
            budget,
            level,
        }
    }

    pub(super) fn add(&mut self, from: usize, to: usize, kind: Kind, key: usize, value: &'h Value) {
        let is_needed = kind != Kind::ReadWrite || self.level.forbids(Class::GSingle);
        if is_needed && from != to && !self.budget.is_spent() {
            self.edges[from].push(Edge {
                from,
                to,
                kind,
                key,
                value,
            });
        }
        self.budget.spend(1);
    }

    /// Adds an anti-dependency from each reader of one version to each later write. They lead
    /// through a hub, because direct edges would be quadratically many.
    pub(super) fn add_anti_dependencies(
        &mut self,
        readers: &[usize],
        writes: &[(usize, &'h Value)],
        key: usize,
    ) {
        let mut direct = readers.to_vec();
        let mut indirect = Vec::new();
        direct.dedup();
        if direct.len() > 1 && writes.len() > 1 {
            // The hub would lead a reader that is also a writer back to itself. Two such
            // transactions already form a lost update, so more cannot change the verdict.
            let writers: HashSet<_> = writes.iter().map(|(txn, _)| *txn).collect();
            (direct, indirect) = direct.iter().partition(|txn| writers.contains(txn));
            direct.truncate(2);
        }
        for reader in direct {
            self.add_all(reader, writes, Kind::ReadWrite, key);
        }
        if !indirect.is_empty() {
            let hub = self.edges.len();
            self.edges.push(Vec::new());
            self.add_all(hub, writes, Kind::FromHub, key);
            for reader in indirect {
                self.add(reader, hub, Kind::ReadWrite, key, &Value::Null);
            }
        }
    }

    /// Adds an edge to each of `writes`, which are pairs of a transaction and its written value.
    pub(super) fn add_all(
        &mut self,
        from: usize,
        writes: &[(usize, &'h Value)],
        kind: Kind,
        key: usize,
    ) {
        for (to, value) in writes {
            self.add(from, *to, kind, key, value);
        }
    }

    /// Adds the edges of this order that do not follow from others.
    pub(super) fn add_order(&mut self, operations: &[Operation], order: Order) {
        let mut events = Vec::new();
        for (index, operation) in operations.iter().enumerate() {
            if operation.outcome != Outcome::Fail {
                events.push((operation.start, index));
                events.extend(operation.end.map(|end| (end, index)));
            }
        }
        events.sort_unstable();
        // For each process (or for all together, in real-time order), the frontier: ended
        // transactions that do not precede another ended one.
        let mut groups = HashMap::<_, VecDeque<usize>>::new();
        for (position, index) in events {
            if self.budget.is_spent() {
                return;
            }
            let operation = &operations[index];
            let latest = groups.entry(order.group(operation)).or_default();
            if position == operation.start {
                for earlier in &*latest {
                    self.add(*earlier, index, Kind::Precedes, 0, &Value::Null);
                }
            } else {
                let is_followed = |it: &mut usize| operations[*it].precedes(operation);
                while latest.pop_front_if(is_followed).is_some() {}
                latest.push_back(index);
            }
        }
    }
}
