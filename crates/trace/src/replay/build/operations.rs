//! The table `operations`: the steps of each operation, and each ask with its result.
//!
//! Lookups, searches and downloads record their end. Other operations, such as a term of Raft, do
//! not, so their row ends with their latest step.

use std::collections::BTreeMap;

use peerglass_core::Peer;

use super::attribution::{ask, own_operation};
use super::lookup::Lookup;
use super::messages::contents;
use super::peers::Peers;
use super::states::text;
use super::store::Store;
use crate::filter::Look;
use crate::replay::Cursor;
use crate::replay::tables::{Operation, Row};
use crate::{Kind, Outline, sentence};

/// An operation that has ended is forgotten after this many seconds without a step.
const IDLE: f64 = 60.0;
/// After how many new operations the idle ones are looked for.
const SWEEP: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Operations {
    /// By their peer and its name for them. An ask may end at any peer, so it has none.
    known: BTreeMap<(Option<Peer>, String), Box<Known>>,
    begun: usize,
}

#[derive(Debug)]
struct Known {
    row: Row<Operation>,
    first: crate::Row,
    /// Whether its outcome is recorded, so that further steps change nothing.
    is_done: bool,
    lookup: Option<Lookup>,
}

/// A record of an operation, and its surroundings.
pub(super) struct Step<'a> {
    pub(super) record: &'a crate::Row,
    pub(super) now: Cursor,
    pub(super) peers: &'a Peers,
}

impl Operations {
    pub(super) fn len(&self) -> usize {
        self.known.len()
    }

    /// Takes any record. If it `is_wanted`, it may begin an operation. Returns whether it ends one.
    pub(super) fn add(&mut self, step: &Step<'_>, is_wanted: bool, store: &mut Store) -> bool {
        let record = step.record;
        let key = match (own_operation(record), ask(record)) {
            (Some(operation), _) => (Some(record.peer), operation.to_owned()),
            (_, Some(ask)) => (None, ask),
            _ => return record.is(Kind::Down) && self.abandon(record.peer, step.now, store),
        };
        if let Some(known) = self.known.get_mut(&key) {
            return known.advance(step, store);
        }
        if !is_wanted || record.is(Kind::Event) || store.is_after(step.now.time) {
            return false;
        }
        self.sweep(step.now, store);
        let mut known = Known::new(&key.1, step);
        store.show(&known.row);
        let ends = known.advance(step, store);
        self.known.insert(key, Box::new(known));
        ends
    }

    pub(super) fn finish(self, store: &mut Store) {
        self.known.into_values().for_each(|known| known.keep(store));
    }

    /// Ends the operations of a peer that went down: it may use their numbers again.
    fn abandon(&mut self, peer: Peer, now: Cursor, store: &mut Store) -> bool {
        let own = self.known.range((Some(peer), String::new())..);
        let own = own
            .map(|(key, _)| key)
            .take_while(|key| key.0 == Some(peer));
        let own: Vec<_> = own.cloned().collect();
        for mut known in own.iter().filter_map(|key| self.known.remove(key)) {
            if known.row.end.is_none() {
                known.end(format!("{peer} went down"), now, store);
            }
            known.keep(store);
        }
        !own.is_empty()
    }

    fn sweep(&mut self, now: Cursor, store: &mut Store) {
        self.begun += 1;
        if self.begun.is_multiple_of(SWEEP) {
            let is_idle = |known: &Known| known.row.end.is_some_and(|end| now.time - end > IDLE);
            let idle = self.known.extract_if(.., |_, known| is_idle(known));
            idle.for_each(|(_, known)| known.keep(store));
        }
    }
}

impl Known {
    fn new(name: &str, step: &Step<'_>) -> Self {
        let first = step.record;
        let lookup = Lookup::new(first);
        let (name, call) = if first.is(Kind::Command) {
            let call = first.name.as_deref().unwrap_or_default();
            // The command of a Python protocol is one value, under a name that says nothing.
            let call = text(first, "command")
                .unwrap_or_else(|| format!("{call} {}", contents(first, &["ask"])));
            (name.to_owned(), call.trim_end().to_owned())
        } else {
            let Outline { what, of, .. } = Outline::of(first, first, None);
            let of = of.map(|of| format!(" {of}")).unwrap_or_default();
            (
                format!("{}:{name}", first.peer),
                what.replace('_', " ") + &of,
            )
        };
        let operation = Operation {
            peer: first.peer.0,
            name,
            call,
            result: None,
            target: lookup.as_ref().map(Lookup::position),
            impossible: false,
        };
        Self {
            row: Row::open(step.now, operation),
            first: first.clone(),
            is_done: false,
            lookup,
        }
    }

    /// Takes a record of the operation, and returns whether that is its recorded end.
    fn advance(&mut self, step: &Step<'_>, store: &mut Store) -> bool {
        let record = step.record;
        if self.is_done || record.is(Kind::Command) {
            return false;
        }
        if let Some(lookup) = &mut self.lookup {
            lookup.advance(&self.row.name, step, store);
        }
        let has_aim = Outline::aim(&self.first).is_some_and(|aim| record.name() == Some(aim));
        self.is_done = Outline::ends_with(record) || has_aim;
        if record.is(Kind::Event) {
            self.end(text(record, "result").unwrap_or_default(), step.now, store);
        } else if !self.records_its_end() {
            self.end(
                sentence::of_row(record).unwrap_or_default(),
                step.now,
                store,
            );
        } else if self.is_done {
            self.end(Outline::of(&self.first, record, None).end, step.now, store);
        }
        // An operation that reached its aim goes on: a candidate that won now leads.
        self.is_done && !has_aim
    }

    fn records_its_end(&self) -> bool {
        self.first.field("job").is_some() || matches!(self.first.name(), Some("find" | "fetch"))
    }

    fn end(&mut self, result: String, now: Cursor, store: &mut Store) {
        self.row.result = Some(result);
        self.row.close(now);
        store.show(&self.row);
        if let Some(lookup) = self.lookup.take() {
            lookup.end(Some(now), store);
        }
    }

    fn keep(self, store: &mut Store) {
        if let Some(lookup) = self.lookup {
            lookup.end(None, store);
        }
        store.keep(self.row);
    }
}
