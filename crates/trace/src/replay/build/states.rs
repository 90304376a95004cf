//! The table `states`: each state record ends the row of its field and begins the next.

use std::collections::BTreeMap;

use peerglass_core::Value;

use super::fields::{list, number, peers, plain, text};
use super::store::{Store, seconds};
use crate::filter::Look;
use crate::replay::Cursor;
use crate::replay::tables::{Row, State, StateValue};

#[derive(Debug, Default)]
pub(super) struct States {
    /// By peer, field and part.
    open: BTreeMap<(u32, String, Option<String>), Row<State>>,
}

impl States {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    /// Takes a state record, and returns the field's new value.
    pub(super) fn add(
        &mut self,
        record: &dyn Look,
        now: Cursor,
        store: &mut Store,
    ) -> Option<&StateValue> {
        let key = (
            record.peer().0,
            text(record, "field")?,
            text(record, "part"),
        );
        if let Some(old) = self.open.remove(&key) {
            store.put(old.closed(now));
        }
        if store.is_after(now.time) {
            return None;
        }
        let (peer, field, part) = key.clone();
        let value = value(record, now.time)?;
        let row = Row::open(
            now,
            State {
                peer,
                field,
                part,
                value,
            },
        );
        store.show(&row);
        Some(&self.open.entry(key).or_insert(row).data.value)
    }

    pub(super) fn finish(self, store: &mut Store) {
        self.open.into_values().for_each(|row| store.keep(row));
    }
}

/// The value of a state record. `None` for a field that is gone, or a kind of a later release.
fn value(record: &dyn Look, now: f64) -> Option<StateValue> {
    Some(match record.name()? {
        "role" => StateValue::Role(text(record, "value")?),
        "value" => StateValue::Value(text(record, "value")?),
        "cells" => StateValue::Cells {
            first: number(record, "first")?,
            labels: list(record, "labels", |label| Some(plain(label))),
            solid: list(record, "solid", |solid| Some(*solid == Value::Bool(true))),
        },
        "buckets" => StateValue::Buckets {
            peers: peers(record, "peers"),
            capacity: number(record, "capacity"),
        },
        "tree" => StateValue::Tree {
            parent: text(record, "parent"),
            label: text(record, "label")?,
        },
        "countdown" => match *record.field("left")? {
            Value::Duration(left) => StateValue::Countdown {
                set: now,
                // Rounded, so that it equals the time of the timer's record.
                due: ((now + seconds(left)) * 1e9).round() / 1e9,
            },
            _ => return None,
        },
        _ => return None,
    })
}
