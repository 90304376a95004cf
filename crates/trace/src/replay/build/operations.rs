//! The table `operations`: the steps of each operation, and each ask with its result.
//!
//! Lookups, searches and downloads record their end. Other operations, such as a term of Raft, do
//! not, so their row ends with their latest step, and has a result only if they state an *aim*: the
//! name of the step that means success. An *ask* is an application request.

use std::collections::BTreeSet;

use peerglass_core::Peer;
use rustc_hash::FxHashMap;

use super::fields::{line_except, number, text};
use super::lookup::Lookup;
use super::operation_id::{OperationId, OperationIds};
use super::peers::Peers;
use super::store::Store;
use crate::filter::Look;
use crate::outline::FINAL_STEPS;
use crate::replay::tables::{Cursor, Job, Operation, Row};
use crate::{Kind, Outline, sentence};

/// An operation that has ended is forgotten after this many seconds without a step.
const IDLE: f64 = 60.0;
/// In a simulation, where a minute may hold few records, this many records must have passed too.
const IDLE_RECORDS: u64 = 1 << 21;
/// The number of new operations between sweeps for idle ones.
const SWEEP: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Operations {
    tracked: FxHashMap<OperationId, Box<Tracked>>,
    /// The keys of `tracked`, in which those of one peer are adjacent.
    operation_ids: BTreeSet<OperationId>,
    /// The number of operations begun so far, which times the sweeps.
    begun: usize,
}

#[derive(Debug)]
struct Tracked {
    row: Row<Operation>,
    first: crate::Row,
    last: Cursor,
    /// The name of the step that means success.
    aim: Option<String>,
    /// Whether a final step is expected. If not, the row ends at the latest step so far.
    records_its_end: bool,
    /// Whether its outcome is recorded, so that further steps change nothing.
    is_done: bool,
    lookup: Option<Lookup>,
}

/// A record of an operation, with its context.
pub(super) struct Step<'a> {
    pub(super) record: &'a dyn Look,
    /// The operation that it names.
    pub(super) name: Option<OperationId>,
    pub(super) operation_ids: &'a OperationIds,
    pub(super) now: Cursor,
    pub(super) peers: &'a Peers,
}

impl Operations {
    pub(super) fn len(&self) -> usize {
        self.tracked.len()
    }

    /// Processes a record of any kind. If it is selected for the replay (`is_wanted`), it may begin
    /// an operation. Returns whether it ends one.
    pub(super) fn add(&mut self, step: &Step<'_>, is_wanted: bool, store: &mut Store) -> bool {
        let record = step.record;
        let Some(name) = step.name else {
            let is_down = record.which() == Some(Kind::Down);
            return is_down && self.abandon(record.peer(), step.now, store);
        };
        if let Some(tracked) = self.tracked.get_mut(&name) {
            // Expiry is also checked here, so that a simulation's rows do not depend on the time of
            // a sweep.
            if store.is_real() || !tracked.has_expired(step.now, false) {
                return tracked.advance(step, store);
            }
            if let Some(tracked) = self.remove(name) {
                tracked.keep(store);
            }
        }
        if !is_wanted || record.which() == Some(Kind::Event) || store.is_after(step.now.time) {
            return false;
        }
        self.sweep(step.now, store);
        let mut tracked = Tracked::new(step.operation_ids.text(name), step);
        store.show(&tracked.row);
        let ends = tracked.advance(step, store);
        self.tracked.insert(name, Box::new(tracked));
        self.operation_ids.insert(name);
        ends
    }

    /// Sets an operation's last activity to `now`.
    pub(super) fn touch(&mut self, name: OperationId, now: Cursor) {
        self.tracked
            .entry(name)
            .and_modify(|tracked| tracked.last = now);
    }

    pub(super) fn finish(self, store: &mut Store) {
        #[allow(clippy::disallowed_methods, reason = "the store sorts its rows")]
        self.tracked
            .into_values()
            .for_each(|tracked| tracked.keep(store));
    }

    fn remove(&mut self, name: OperationId) -> Option<Box<Tracked>> {
        self.operation_ids.remove(&name);
        self.tracked.remove(&name)
    }

    /// Ends the operations of a peer that went down: it may use their numbers again.
    fn abandon(&mut self, peer: Peer, now: Cursor, store: &mut Store) -> bool {
        let own = self.operation_ids.range(
            OperationId {
                peer: Some(peer),
                ..OperationId::default()
            }..,
        );
        let own = own.take_while(|key| key.peer == Some(peer));
        let own: Vec<_> = own.copied().collect();
        for mut tracked in own.iter().filter_map(|key| self.remove(*key)) {
            if tracked.row.end.is_none() {
                tracked.end(Some(format!("{peer} went down")), now, store);
            }
            tracked.keep(store);
        }
        !own.is_empty()
    }

    fn sweep(&mut self, now: Cursor, store: &mut Store) {
        self.begun += 1;
        if self.begun.is_multiple_of(SWEEP) {
            let is_real = store.is_real();
            #[allow(clippy::disallowed_methods, reason = "the store sorts its rows")]
            for (name, tracked) in self
                .tracked
                .extract_if(|_, it| it.has_expired(now, is_real))
            {
                self.operation_ids.remove(&name);
                tracked.keep(store);
            }
        }
    }
}

/// Returns whether an operation whose last step was at `last` may be forgotten `now`.
#[inline]
pub(super) fn is_idle(last: Cursor, now: Cursor, is_real: bool) -> bool {
    (is_real || now.record.saturating_sub(last.record) > IDLE_RECORDS)
        && now.time - last.time > IDLE
}

/// Returns whether the operation that begins with `first` records its end.
pub(super) fn records_its_end(first: &dyn Look) -> bool {
    first.field("job").is_some() || matches!(first.name(), Some("find" | "fetch"))
}

/// Returns the purpose that an operation's `first` step records, as its `job` or its name.
fn job(first: &dyn Look) -> Option<Job> {
    Some(match text(first, "job").as_deref().or(first.name())? {
        "join" => Job::Join,
        "refresh" | "sweep" => Job::Maintenance,
        "find providers" => Job::FindProviders,
        "put" | "put value" => Job::Put,
        "get" | "get value" => Job::Get,
        "fetch" => Job::Fetch,
        _ => return None,
    })
}

impl Tracked {
    fn new(name: String, step: &Step<'_>) -> Self {
        let first = step.record.as_row().into_owned();
        let lookup = Lookup::new(&first);
        let call = if first.is(Kind::Command) {
            let call = first.name.as_deref().unwrap_or_default();
            // The command of a Python protocol is one value, under a generic name.
            let call = text(&first, "command")
                .map(|command| text(&first, "call").unwrap_or(command))
                .unwrap_or_else(|| format!("{call} {}", line_except(&first, &["ask"])));
            call.trim_end().to_owned()
        } else {
            let Outline { what, of, .. } = Outline::of(&first, &first, None);
            let of = of.map(|of| format!(" {of}")).unwrap_or_default();
            what.replace('_', " ") + &of
        };
        let operation = Operation {
            peer: first.peer.0,
            name,
            call,
            target: lookup.as_ref().map(Lookup::position),
            job: job(&first),
            ..Operation::default()
        };
        Self {
            row: Row::open(step.now, operation),
            aim: Outline::aim(&first).map(str::to_owned),
            records_its_end: records_its_end(&first),
            last: step.now,
            first,
            is_done: false,
            lookup,
        }
    }

    fn has_expired(&self, now: Cursor, is_real: bool) -> bool {
        self.row.end.is_some() && is_idle(self.last, now, is_real)
    }

    /// Takes a record of the operation, and returns whether that is its recorded end.
    fn advance(&mut self, step: &Step<'_>, store: &mut Store) -> bool {
        let record = step.record;
        self.last = step.now;
        if self.is_done || record.which() == Some(Kind::Command) {
            return false;
        }
        if let Some(lookup) = &mut self.lookup {
            lookup.advance(&self.row.name, step, store);
        }
        let reached_aim = self.aim.is_some() && record.name() == self.aim.as_deref();
        self.is_done = reached_aim
            || record
                .name()
                .is_some_and(|name| FINAL_STEPS.contains(&name));
        if self.is_done {
            self.row.hops = number(record, "hops");
            self.row.failure = text(record, "why").filter(|_| record.name() == Some("failed"));
        }
        if self.is_done || !self.records_its_end {
            self.end(self.result(record), step.now, store);
        }
        // An operation that reached its aim goes on: a candidate that won now leads.
        self.is_done && !reached_aim
    }

    /// Returns the result that the operation has if `last` is its final record.
    fn result(&self, last: &dyn Look) -> Option<String> {
        if last.which() == Some(Kind::Event) {
            Some(text(last, "result").unwrap_or_default())
        } else if self.records_its_end {
            Some(Outline::of(&self.first, &last.as_row(), None).end)
        } else if self.is_done {
            sentence::of_row(&last.as_row())
        } else {
            let aim = self.aim.as_ref()?;
            Some(format!("got no {aim}"))
        }
    }

    fn end(&mut self, result: Option<String>, now: Cursor, store: &mut Store) {
        self.row.result = result;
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
