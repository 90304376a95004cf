//! [`Unplaced`]: the operations that a search has not placed, and which of them may come next.
//!
//! Operations that must keep their order share a circular list of their invocations and completions.
//! The candidates are those invoked before the list's first completion. A removed node keeps its
//! links, so it can be put back in constant time (Knuth's dancing links).

use std::collections::BTreeMap;

use super::{Entry, Order};

/// Node `2i` is the invocation of entry `i`, and `2i + 1` its completion. The list heads come after
/// those nodes.
pub(super) struct Unplaced {
    next: Vec<usize>,
    previous: Vec<usize>,
    /// For each entry, whether it is not a read, and the position of its completion or [`NEVER`].
    ranks: Vec<(bool, usize)>,
    /// The number of unplaced operations that have a completion.
    completed: usize,
    first_end: usize,
}

const NEVER: usize = usize::MAX;

impl Unplaced {
    pub(super) fn new(entries: &[Entry<'_>], order: Order) -> Self {
        let mut lists: BTreeMap<u64, Vec<(usize, usize)>> = BTreeMap::new();
        for (entry, Entry { operation, .. }) in entries.iter().enumerate() {
            let events = lists.entry(order.group(operation)).or_default();
            events.push((operation.start, 2 * entry));
            events.extend(operation.end.map(|end| (end, 2 * entry + 1)));
        }
        let nodes = 2 * entries.len() + lists.len();
        let mut next = vec![0; nodes];
        let mut previous = vec![0; nodes];
        for (head, mut events) in (2 * entries.len()..).zip(lists.into_values()) {
            events.sort_unstable();
            let mut last = head;
            for node in events.into_iter().map(|(_, node)| node).chain([head]) {
                (next[last], previous[node]) = (node, last);
                last = node;
            }
        }
        let rank = |entry: &Entry<'_>| (!entry.is_read, entry.operation.end.unwrap_or(NEVER));
        let ranks: Vec<_> = entries.iter().map(rank).collect();
        Self {
            next,
            previous,
            completed: ranks.iter().filter(|(_, end)| *end != NEVER).count(),
            ranks,
            first_end: NEVER,
        }
    }

    /// Returns how many unplaced operations have a completion, and so must still be placed.
    pub(super) fn completed(&self) -> usize {
        self.completed
    }

    /// Returns the position of the earliest completion, as of the last call of [`Self::list`].
    pub(super) fn first_end(&self) -> usize {
        self.first_end
    }

    /// Lists the candidates, most promising first: reads, and then by completion. Returns the
    /// number of nodes that it visited.
    pub(super) fn list(&mut self, candidates: &mut Vec<usize>) -> usize {
        let heads = 2 * self.ranks.len()..self.next.len();
        candidates.clear();
        self.first_end = NEVER;
        for head in heads.clone() {
            let mut node = self.next[head];
            while node != head && node.is_multiple_of(2) {
                candidates.push(node / 2);
                node = self.next[node];
            }
            if node != head {
                self.first_end = self.first_end.min(self.end_of(node / 2));
            }
        }
        candidates.sort_unstable_by_key(|entry| (self.ranks[*entry], *entry));
        heads.len() + candidates.len()
    }

    pub(super) fn remove(&mut self, entry: usize) {
        self.unlink(2 * entry);
        if self.end_of(entry) != NEVER {
            self.unlink(2 * entry + 1);
            self.completed -= 1;
        }
    }

    /// Puts back the entry that was removed last.
    pub(super) fn restore(&mut self, entry: usize) {
        if self.end_of(entry) != NEVER {
            self.link(2 * entry + 1);
            self.completed += 1;
        }
        self.link(2 * entry);
    }

    /// Returns the position of an entry's completion, or [`NEVER`].
    fn end_of(&self, entry: usize) -> usize {
        let (_, end) = self.ranks[entry];
        end
    }

    fn unlink(&mut self, node: usize) {
        let (previous, next) = (self.previous[node], self.next[node]);
        (self.next[previous], self.previous[next]) = (next, previous);
    }

    fn link(&mut self, node: usize) {
        let (previous, next) = (self.previous[node], self.next[node]);
        (self.next[previous], self.previous[next]) = (node, node);
    }
}
