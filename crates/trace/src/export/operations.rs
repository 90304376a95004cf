//! [`Operations`]: groups the steps of each operation, from first to last.
//!
//! An operation ends with a step called `done`, `found`, `not_found`, `failed` or `cancelled`, or
//! when its peer goes down; its number may then be reused. Any other operation, such as routing
//! table maintenance, stays open until the records end. At most [`MAX_OPEN`] open operations are
//! remembered.

use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};

use crate::outline::FINAL_STEPS;
use crate::{Kind, Row};

/// The maximum number of open operations. Beyond it, the one with the lowest peer and name is
/// evicted. A protocol has a few per peer.
const MAX_OPEN: usize = 1 << 20;

/// The steps of an operation seen so far. `T` is the format's own data about it.
#[derive(Clone, Debug)]
pub(crate) struct Operation<T> {
    pub(crate) peer: Peer,
    /// The sequence number and time of the first record.
    pub(crate) first: (u64, Time),
    /// The number of steps seen.
    pub(crate) steps: u64,
    /// The time of the last step.
    pub(crate) last: Time,
    /// The outcome: the name of the last step, `down`, or `open` if the operation did not end.
    pub(crate) end: String,
    /// The export format's own data about the operation.
    pub(crate) data: T,
}

/// Open operations, by peer and name.
#[derive(Debug)]
pub(crate) struct Operations<T> {
    open: BTreeMap<(Peer, String), Operation<T>>,
}

impl<T> Operations<T> {
    pub(crate) fn new() -> Self {
        Self {
            open: BTreeMap::new(),
        }
    }

    /// Counts a step and returns its operation, which `make` creates if it is new. Returns `None`
    /// for other records, and if `make` does.
    pub(crate) fn of(
        &mut self,
        row: &Row,
        make: impl FnOnce() -> Option<T>,
    ) -> Option<&mut Operation<T>> {
        let id = key(row)?;
        if !self.open.contains_key(&id) {
            let new = Operation {
                peer: row.peer,
                first: (row.seq, row.time),
                steps: 0,
                last: row.time,
                end: "open".to_owned(),
                data: make()?,
            };
            self.open.insert(id.clone(), new);
        }
        let operation = self.open.get_mut(&id)?;
        operation.steps += 1;
        operation.last = row.time;
        Some(operation)
    }

    /// Removes and returns the operations that `row` ends.
    pub(crate) fn ended_by(&mut self, row: &Row) -> Vec<Operation<T>> {
        let last = row.name.as_deref().unwrap_or_default();
        let mut ended: Vec<_> = if row.is(Kind::Down) {
            let from = (row.peer, String::new());
            let keys: Vec<_> = self
                .open
                .range(from..)
                .map(|(key, _)| key)
                .take_while(|(peer, _)| *peer == row.peer)
                .cloned()
                .collect();
            keys.iter()
                .filter_map(|key| self.open.remove(key))
                .map(|open| Operation {
                    end: "down".to_owned(),
                    last: row.time,
                    ..open
                })
                .collect()
        } else if FINAL_STEPS.contains(&last) {
            key(row)
                .and_then(|id| self.open.remove(&id))
                .map(|operation| Operation {
                    end: last.to_owned(),
                    ..operation
                })
                .into_iter()
                .collect()
        } else {
            Vec::new()
        };
        if self.open.len() > MAX_OPEN {
            ended.extend(self.open.pop_first().map(|(_, operation)| operation));
        }
        ended
    }

    /// Returns the operations still open when the records end.
    pub(crate) fn rest(self) -> impl Iterator<Item = Operation<T>> {
        self.open.into_values()
    }
}

fn key(row: &Row) -> Option<(Peer, String)> {
    Some((
        row.peer,
        row.operation.clone().filter(|_| row.is(Kind::Step))?,
    ))
}
