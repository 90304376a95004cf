//! [`Graph`]: which transaction must come before which, and why.

use serde_json::Value;

use crate::checker::Budget;
use crate::history::{Operation, Outcome};

/// Why the source of an edge comes before its target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The target wrote the next version.
    WriteWrite,
    /// The target read what the source wrote.
    WriteRead,
    /// The source did not see what the target wrote: an anti-dependency.
    ReadWrite,
    /// The source ended before the target began.
    RealTime,
}

#[derive(Clone, Copy)]
pub(super) struct Edge<'h> {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) kind: Kind,
    /// The key and the written value that show the dependency, unless it is one of real time.
    pub(super) key: usize,
    pub(super) value: &'h Value,
}

/// The edges from each transaction. Some are missing if the budget is spent.
pub(super) struct Graph<'h> {
    pub(super) edges: Vec<Vec<Edge<'h>>>,
    pub(super) budget: Budget,
}

impl<'h> Graph<'h> {
    pub(super) fn new(transactions: usize, budget: Budget) -> Self {
        let edges = vec![Vec::new(); transactions];
        Self { edges, budget }
    }

    pub(super) fn add(&mut self, from: usize, to: usize, kind: Kind, key: usize, value: &'h Value) {
        if from != to && !self.budget.is_spent() {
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

    /// Adds an edge to each of several writers. These can be quadratically many in all.
    pub(super) fn add_all(
        &mut self,
        from: usize,
        writes: &mut dyn Iterator<Item = (usize, &'h Value)>,
        kind: Kind,
        key: usize,
    ) {
        while let Some((to, value)) = writes.next().filter(|_| !self.budget.is_spent()) {
            self.add(from, to, kind, key, value);
        }
    }

    /// Adds the real-time edges that do not follow from others.
    pub(super) fn add_real_time(&mut self, operations: &[Operation]) {
        let mut events = Vec::new();
        for (index, operation) in operations.iter().enumerate() {
            if operation.outcome != Outcome::Fail {
                events.push((operation.start, index));
                events.extend(operation.end.map(|end| (end, index)));
            }
        }
        events.sort_unstable();
        // The transactions that have ended, and that no other one has followed from start to end.
        let mut latest = std::collections::VecDeque::new();
        for (position, index) in events {
            if self.budget.is_spent() {
                return;
            }
            let operation = &operations[index];
            if position == operation.start {
                for earlier in &latest {
                    self.add(*earlier, index, Kind::RealTime, 0, &Value::Null);
                }
            } else {
                let is_followed = |it: &mut usize| operations[*it].precedes(operation);
                while latest.pop_front_if(is_followed).is_some() {}
                latest.push_back(index);
            }
        }
    }
}
