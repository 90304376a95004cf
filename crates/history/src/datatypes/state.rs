//! The states of the built-in models. An operation takes time in proportion to its own argument and
//! result, not to the state: it changes the contents in place, and updates their hash.

use core::hash::Hash;
use core::mem;
use std::collections::{HashSet, VecDeque};

use serde_json::Value;

use super::{Builtin, Request, is_refused, queue, set};
use crate::fingerprint::Fingerprint;
use crate::history::{Operation, elements};
use crate::names::Datatype;
use crate::search::{Entry, Machine};
use crate::verdict::Verdict;

pub(crate) struct State {
    contents: Contents,
    /// The incremental hash. Equal contents that were built differently may have different hashes,
    /// which only costs time.
    hash: u128,
}

enum Contents {
    Value(Value),
    /// The items, and the number dequeued so far. Each item is hashed with its serial number.
    Queue(VecDeque<Value>, usize),
    /// The elements in insertion order, and as a set for lookups.
    Set(Vec<Value>, HashSet<Value>),
}

/// The change that an operation made to the contents.
pub(crate) enum Change {
    Nothing,
    Replaced(Value),
    /// The operation added an item, or this many bytes of text.
    Appended(usize),
    Dequeued(Value),
}

impl Machine for Builtin {
    type State = State;
    type Undo = (Change, u128);

    fn start(&self) -> State {
        let contents = match self.datatype {
            Datatype::Queue => Contents::Queue(VecDeque::new(), 0),
            Datatype::Set => Contents::Set(Vec::new(), HashSet::new()),
            _ => {
                let contents = Contents::Value(self.initial.clone());
                let hash = hash(&self.initial);
                return State { contents, hash };
            }
        };
        let mut state = State { contents, hash: 0 };
        for item in elements(&self.initial) {
            state.append(item);
        }
        state
    }

    fn fingerprint(&self, state: &State) -> Fingerprint {
        let hash = state.hash;
        Fingerprint { hash, cost: 1 }
    }

    fn apply(&self, state: &mut State, operation: &Operation) -> Option<Self::Undo> {
        let before = state.hash;
        let result = operation.result();
        let change = match self.request(operation).ok()? {
            Request::Read => {
                let is_right = result.is_none_or(|seen| self.can_read(state, seen));
                is_right.then_some(Change::Nothing)
            }
            Request::Write(value) => state.replace(value.clone()),
            Request::Append(value) => state.append(value),
            Request::Cas { from, to } => {
                match (self.can_read(state, from), is_refused(operation)) {
                    (true, false) => state.replace(to.clone()),
                    (false, true) => Some(Change::Nothing),
                    _ => None,
                }
            }
            Request::Add(amount) => {
                let sum = state.value()?.as_i64()?.wrapping_add(amount);
                state.replace(sum.into())
            }
            Request::Dequeue => state.dequeue(result),
            Request::Lock(_) if is_refused(operation) => Some(Change::Nothing),
            Request::Lock(is_held) if *state.value()? == is_held => None,
            Request::Lock(is_held) => state.replace(is_held.into()),
        };
        Some((change?, before))
    }

    fn undo(&self, state: &mut State, (change, hash): Self::Undo) {
        state.hash = hash;
        match (change, &mut state.contents) {
            (Change::Replaced(old), contents) => *contents = Contents::Value(old),
            (Change::Appended(bytes), Contents::Value(Value::String(text))) => {
                text.truncate(text.len() - bytes);
            }
            (Change::Appended(_), Contents::Value(Value::Array(items))) => drop(items.pop()),
            (Change::Appended(_), Contents::Queue(items, _)) => drop(items.pop_back()),
            (Change::Appended(_), Contents::Set(items, members)) => {
                members.remove(&items.pop().unwrap_or_default());
            }
            (Change::Dequeued(item), Contents::Queue(items, dequeued)) => {
                items.push_front(item);
                *dequeued -= 1;
            }
            _ => {}
        }
    }

    fn expected(&self, state: &State, operation: &Operation) -> Option<Value> {
        match (self.request(operation).ok()?, &state.contents) {
            (Request::Read, Contents::Value(value)) => Some(value.clone()),
            (Request::Read, Contents::Set(items, _)) => Some(items.clone().into()),
            (Request::Cas { from, .. }, _) => Some(self.can_read(state, from).into()),
            (Request::Dequeue, Contents::Queue(items, _)) => {
                Some(items.front().cloned().unwrap_or_default())
            }
            _ => None,
        }
    }

    fn only_reads(&self, operation: &Operation) -> bool {
        match self.request(operation) {
            Ok(Request::Read) => true,
            Ok(Request::Cas { .. } | Request::Lock(_)) => is_refused(operation),
            _ => false,
        }
    }

    fn decide(&self, entries: &[Entry<'_>]) -> Option<Verdict> {
        match self.datatype {
            Datatype::Queue if elements(&self.initial).is_empty() => queue::linearizable(entries),
            Datatype::Set => Some(set::linearizable(entries)),
            _ => None,
        }
    }
}

impl Builtin {
    /// Returns whether a read of `state` can return `seen`.
    fn can_read(&self, state: &State, seen: &Value) -> bool {
        match &state.contents {
            Contents::Value(value) => self.matches(value, seen),
            Contents::Set(items, _) => {
                let seen: HashSet<_> = elements(seen).iter().collect();
                seen.len() == items.len() && items.iter().all(|item| seen.contains(item))
            }
            Contents::Queue(..) => false,
        }
    }
}

impl State {
    fn value(&self) -> Option<&Value> {
        match &self.contents {
            Contents::Value(value) => Some(value),
            Contents::Queue(..) | Contents::Set(..) => None,
        }
    }

    fn replace(&mut self, new: Value) -> Option<Change> {
        let Contents::Value(value) = &mut self.contents else {
            return None;
        };
        self.hash = hash(&new);
        Some(Change::Replaced(mem::replace(value, new)))
    }

    fn append(&mut self, item: &Value) -> Option<Change> {
        match (&mut self.contents, item) {
            (Contents::Value(Value::Null), Value::String(_)) => return self.replace(item.clone()),
            (Contents::Value(Value::Null), _) => return self.replace(vec![item.clone()].into()),
            (Contents::Value(Value::String(text)), Value::String(more)) => {
                text.push_str(more);
                self.hash = hash(&(self.hash, item));
            }
            (Contents::Value(Value::Array(items)), _) => {
                items.push(item.clone());
                self.hash = hash(&(self.hash, item));
            }
            (Contents::Value(_), _) => return None,
            (Contents::Queue(items, dequeued), _) => {
                self.hash ^= hash(&(*dequeued + items.len(), item));
                items.push_back(item.clone());
            }
            (Contents::Set(items, members), _) => {
                if !members.insert(item.clone()) {
                    return Some(Change::Nothing);
                }
                items.push(item.clone());
                self.hash ^= hash(item);
            }
        }
        Some(Change::Appended(item.as_str().map_or(0, str::len)))
    }

    fn dequeue(&mut self, result: Option<&Value>) -> Option<Change> {
        let Contents::Queue(items, dequeued) = &mut self.contents else {
            return None;
        };
        if result.is_some_and(|result| result != items.front().unwrap_or(&Value::Null)) {
            return None;
        }
        let Some(item) = items.pop_front() else {
            return Some(Change::Nothing);
        };
        self.hash ^= hash(&(*dequeued, &item));
        *dequeued += 1;
        Some(Change::Dequeued(item))
    }
}

fn hash(value: &impl Hash) -> u128 {
    Fingerprint::of(value).hash
}
