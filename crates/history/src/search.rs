//! The search for an order of operations that a model accepts (Wing and Gong 1993, with the cache of
//! Lowe 2017).
//!
//! The search is depth-first. It extends an order by one *candidate* at a time: an operation that
//! no unplaced one has to precede. It backtracks when the model accepts no candidate, and never
//! visits the same set of placed operations with the same state twice. An operation with an unknown
//! outcome has no completion, so it may be placed late or not at all.
//!
//! The stack is explicit, so a search can be paused, and a long history cannot overflow it.

mod machine;
mod unplaced;

use core::hash::BuildHasherDefault;
use core::mem;
use std::collections::HashSet;

use serde_json::Value;

use crate::checker::Budget;
use crate::fingerprint::{Fingerprint, Hasher128};
use crate::history::Operation;
pub(crate) use machine::Machine;
use unplaced::Unplaced;

/// The maximum number of rejections that are kept for an explanation.
pub(crate) const MAX_REJECTED: usize = 8;

/// The operations that must keep the order in which they happened.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    /// All: linearizability.
    RealTime,
    /// Those of one process: sequential consistency.
    Program,
}

impl Order {
    /// Returns a number that operations share if they must keep their order.
    pub(crate) fn group(self, operation: &Operation) -> u64 {
        match self {
            Self::RealTime => 0,
            Self::Program => operation.process,
        }
    }
}

/// An operation that takes part in a search.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'h> {
    /// Its index in the history.
    pub(crate) index: usize,
    pub(crate) operation: &'h Operation,
    /// The number of its key in this search.
    pub(crate) object: usize,
    pub(crate) is_read: bool,
    /// The cost, in steps, of processing its argument and result.
    pub(crate) cost: usize,
}

/// The furthest point that a search reached. Operations are given by their index among the entries.
#[derive(Default)]
pub(crate) struct DeadEnd {
    /// The operations placed up to that point.
    pub(crate) order: Vec<usize>,
    /// The operations that cannot follow, with what they would return. In real-time order this is
    /// one operation with every result that it could have had.
    pub(crate) rejected: Vec<(usize, Option<Value>)>,
    /// The value of `Search::progress` at that point.
    progress: usize,
    /// The length of the prefix of `order` that is still on the stack, and need not be copied
    /// again.
    shared: usize,
}

/// One placed operation, and the data to undo it.
struct Frame<U> {
    entry: usize,
    /// The undo data and previous fingerprint; `None` if neither this operation nor any before it
    /// had an alternative.
    previous: Option<(U, Fingerprint)>,
    /// The index of the candidate to try next, after backtracking over this operation.
    next: usize,
}

pub(crate) struct Search<'h, M: Machine> {
    model: &'h M,
    pub(crate) order: Order,
    pub(crate) entries: Vec<Entry<'h>>,
    unplaced: Unplaced,
    /// The current state of each key, indexed by `Entry::object`.
    states: Vec<(M::State, Fingerprint)>,
    stack: Vec<Frame<M::Undo>>,
    /// The indices of the entries that may be placed next.
    candidates: Vec<usize>,
    /// The index in `candidates` of the next one to try.
    next: usize,
    /// The XOR of a hash for each placed operation and for each object's state.
    configuration: u128,
    /// The values of `configuration` that the search has reached.
    visited: HashSet<u128, BuildHasherDefault<Hasher128>>,
    pub(crate) dead_end: DeadEnd,
}

impl<'h, M: Machine> Search<'h, M> {
    pub(crate) fn new(model: &'h M, entries: Vec<Entry<'h>>, order: Order) -> Self {
        let objects = entries.iter().map(|entry| entry.object + 1).max();
        let states = (0..objects.unwrap_or(0)).map(|object| {
            let state = model.start();
            let fingerprint = of_object(object, model.fingerprint(&state));
            (state, fingerprint)
        });
        let mut search = Self {
            model,
            order,
            unplaced: Unplaced::new(&entries, order),
            entries,
            states: states.collect(),
            stack: Vec::new(),
            candidates: Vec::new(),
            next: 0,
            configuration: 0,
            visited: HashSet::default(),
            dead_end: DeadEnd::default(),
        };
        search.list_candidates();
        search.dead_end.progress = search.progress();
        search
    }

    /// Searches until the budget is spent. Returns whether an order exists, once that is known.
    pub(crate) fn run(&mut self, budget: &mut Budget) -> Option<bool> {
        while self.unplaced.completed() > 0 {
            if budget.is_spent() {
                return None;
            }
            if let Some(&entry) = self.candidates.get(self.next) {
                self.next += 1;
                budget.spend(self.try_to_place(entry));
            } else if let Some(steps) = self.backtrack() {
                budget.spend(steps);
            } else {
                return Some(false);
            }
        }
        Some(true)
    }

    /// Tries to place `entry` next. Returns the cost in steps, as do `backtrack`, `list_candidates`
    /// and `note_rejection`.
    fn try_to_place(&mut self, entry: usize) -> usize {
        let candidate = self.entries[entry];
        let (state, fingerprint) = &mut self.states[candidate.object];
        let before = *fingerprint;
        let Some(undo) = self.model.apply(state, candidate.operation) else {
            return candidate.cost.max(before.cost) + self.note_rejection(entry);
        };
        if candidate.is_read {
            // If any order exists from here, one begins with this read: it changes nothing.
            self.next = usize::MAX;
        }
        let after = of_object(candidate.object, self.model.fingerprint(state));
        let cost = candidate.cost.max(after.cost);
        let configuration =
            self.configuration ^ Fingerprint::of(&entry).hash ^ before.hash ^ after.hash;
        // An operation with an unknown outcome need not be placed where it changes nothing.
        let is_useless = candidate.operation.end.is_none() && after.hash == before.hash;
        if is_useless || !self.visited.insert(configuration) {
            self.model.undo(state, undo);
            return cost;
        }
        (self.configuration, *fingerprint) = (configuration, after);
        let can_backtrack =
            self.candidates.len() > 1 || self.stack.last().is_some_and(|it| it.previous.is_some());
        self.stack.push(Frame {
            entry,
            previous: can_backtrack.then_some((undo, before)),
            next: mem::take(&mut self.next),
        });
        self.unplaced.remove(entry);
        let cost = cost + self.list_candidates();
        self.note_progress();
        cost
    }

    /// Backtracks by one operation. Returns `None` if no alternative is left.
    fn backtrack(&mut self) -> Option<usize> {
        let frame = self.stack.pop()?;
        let (undo, before) = frame.previous?;
        let (state, fingerprint) = &mut self.states[self.entries[frame.entry].object];
        self.model.undo(state, undo);
        self.configuration ^= Fingerprint::of(&frame.entry).hash ^ fingerprint.hash ^ before.hash;
        (*fingerprint, self.next) = (before, frame.next);
        self.dead_end.shared = self.dead_end.shared.min(self.stack.len());
        self.unplaced.restore(frame.entry);
        Some(self.list_candidates())
    }

    fn list_candidates(&mut self) -> usize {
        // Eight visited list nodes count as one step.
        self.unplaced.list(&mut self.candidates) / 8
    }

    /// Measures progress: in real-time order, the position of the first completion that is not
    /// explained yet; otherwise the number of explained completions.
    fn progress(&self) -> usize {
        match self.order {
            Order::RealTime => self.unplaced.first_end(),
            Order::Program => self.entries.len() - self.unplaced.completed(),
        }
    }

    fn note_progress(&mut self) {
        let progress = self.progress();
        let end = &mut self.dead_end;
        if progress > end.progress {
            end.order.truncate(end.shared);
            let new = &self.stack[end.shared..];
            end.order.extend(new.iter().map(|frame| frame.entry));
            (end.progress, end.shared) = (progress, self.stack.len());
            end.rejected.clear();
        }
    }

    fn note_rejection(&mut self, entry: usize) -> usize {
        let progress = self.progress();
        let end = &mut self.dead_end;
        let candidate = self.entries[entry];
        let completion = candidate.operation.end;
        let is_at_dead_end = match self.order {
            Order::RealTime => progress == end.progress && completion == Some(progress),
            Order::Program => {
                let depth = self.stack.len();
                completion.is_some() && end.shared == depth && end.order.len() == depth
            }
        };
        if !is_at_dead_end || end.rejected.len() >= MAX_REJECTED {
            return 0;
        }
        let result = self
            .model
            .expected(&self.states[candidate.object].0, candidate.operation);
        let cost = Fingerprint::of(&result).cost;
        let rejection = (entry, result);
        if !end.rejected.contains(&rejection) {
            end.rejected.push(rejection);
        }
        // The caller has already counted one step for the rejection.
        cost - 1
    }
}

/// Returns the fingerprint of a state, combined with the number of its object.
fn of_object(object: usize, state: Fingerprint) -> Fingerprint {
    // The first number keeps these hashes apart from those of placed operations.
    let hash = Fingerprint::of(&(usize::MAX, object, state.hash)).hash;
    Fingerprint { hash, ..state }
}
