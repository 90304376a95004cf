//! The table `timers`. Only the firing of a timer is recorded; its cause is the input that set it.

use std::collections::VecDeque;

use super::fields::text;
use super::store::Store;
use crate::Kind;
use crate::filter::Look;
use crate::replay::tables::{Cursor, Row, Timer};

/// The number of instants (distinct timestamps) remembered. An older timer starts at the oldest of
/// them.
const INSTANTS: usize = 1 << 20;
/// The number of instants remembered by a live stream.
const INSTANTS_LIVE: usize = 1 << 16;

/// Returns whether a record of this kind may have a handler, which may set a timer.
pub(super) fn is_input(kind: Kind) -> bool {
    !matches!(kind, Kind::Sent | Kind::Dropped | Kind::Step)
}

#[derive(Debug, Default)]
pub(super) struct Timers {
    /// The first input of each instant.
    instants: VecDeque<Cursor>,
}

impl Timers {
    /// Remembers the time of a record whose handler may set a timer.
    pub(super) fn input(&mut self, now: Cursor, store: &Store) {
        let last = self.instants.back().map(|last| last.time);
        if last.is_some_and(|last| last == now.time || store.is_after(last)) {
            return;
        }
        if self.instants.len()
            >= if store.is_live() {
                INSTANTS_LIVE
            } else {
                INSTANTS
            }
        {
            self.instants.pop_front();
        }
        self.instants.push_back(now);
    }

    /// Prepends earlier inputs, restored from the index. Returns whether the buffer filled up
    /// before all were added.
    pub(super) fn prepend(&mut self, inputs: Vec<Cursor>) -> bool {
        self.instants.reserve_exact(INSTANTS - self.instants.len());
        for input in inputs.into_iter().rev() {
            let is_full = self.instants.len() == INSTANTS;
            match self.instants.front_mut() {
                Some(next) if next.time == input.time => *next = input,
                _ if is_full => return true,
                _ => self.instants.push_front(input),
            }
        }
        false
    }

    pub(super) fn fired(&self, record: &dyn Look, now: Cursor, store: &mut Store) {
        if store.is_before(now.time) {
            return;
        }
        let set = record.cause().and_then(|cause| {
            let later = self.instants.partition_point(|input| input.record <= cause);
            let instant = self.instants.get(later.saturating_sub(1))?;
            Some(Cursor::new(instant.time, Some(cause)))
        });
        // All timers of a Python protocol have one name, and differ in their value.
        let name = record.name().unwrap_or_default();
        let value = (name == "timer").then(|| text(record, "value")).flatten();
        let timer = Timer {
            peer: record.peer().0,
            name: value.unwrap_or_else(|| name.to_owned()),
        };
        let mut row = Row::open(set.unwrap_or(now), timer).closed(now);
        row.id = now.record;
        store.put(row);
    }
}
