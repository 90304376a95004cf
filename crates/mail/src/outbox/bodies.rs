//! [`Bodies`]: the bodies that the copies of one publication share, so that each is stored once.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::paging::{Body, StartupState};

/// The number of open messages that refer to each row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bodies {
    /// The reference count of each body, by its row number.
    refs: BTreeMap<u64, usize>,
    /// The rows whose reference count has been zero. It rises again if a message is reinserted.
    maybe_unused: Vec<u64>,
    next: u64,
}

impl Bodies {
    pub(crate) const ROW: &'static str = "body";

    /// Restores the table, and returns it with the saved bodies by row number.
    pub(super) fn restore(startup: StartupState<'_>) -> (Self, BTreeMap<u64, Body>) {
        let mut contents = BTreeMap::new();
        startup.scan(Self::ROW, |row, bytes| {
            let body = Body::from(Bytes::copy_from_slice(bytes));
            startup.page_out(&body, (Self::ROW, row, None));
            contents.insert(row, body);
        });
        let bodies = Self {
            refs: BTreeMap::new(),
            maybe_unused: contents.keys().copied().collect(),
            next: contents.last_key_value().map_or(0, |it| it.0 + 1),
        };
        (bodies, contents)
    }

    /// Returns a new row.
    pub(crate) fn add(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    pub(super) fn retain(&mut self, row: u64) {
        *self.refs.entry(row).or_default() += 1;
    }

    pub(super) fn release(&mut self, row: u64) {
        match self.refs.get_mut(&row) {
            Some(refs @ 2..) => *refs -= 1,
            _ => {
                self.refs.remove(&row);
                self.maybe_unused.push(row);
            }
        }
    }

    /// Returns the rows that can be deleted.
    pub(crate) fn take_unused(&mut self) -> Vec<u64> {
        self.maybe_unused.retain(|row| !self.refs.contains_key(row));
        core::mem::take(&mut self.maybe_unused)
    }
}
