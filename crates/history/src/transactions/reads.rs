//! Checks of single reads, for both lists and registers.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use super::graph::{Graph, Kind};
use super::levels::Class::{DirtyRead, DirtyWrite, Internal, LostUpdate};
use super::table::{Access, Table};
use super::{Findings, Rule};
use crate::history::{elements, shown};

const GARBAGE: Rule = Rule {
    name: "garbage-read",
    class: DirtyWrite,
    meaning: "a transaction read a value that was never written",
};
const G1A: Rule = Rule {
    name: "G1a",
    class: DirtyRead,
    meaning: "a transaction read what an aborted one wrote",
};
const G1B: Rule = Rule {
    name: "G1b",
    class: DirtyRead,
    meaning: "a transaction read an intermediate state of another",
};
const FUTURE: Rule = Rule {
    name: "future-read",
    class: DirtyRead,
    meaning: "a transaction read a value that it wrote only later",
};
const INTERNAL: Rule = Rule {
    name: "internal",
    class: Internal,
    meaning: "a read contradicts its own transaction",
};
const LOST_UPDATE: Rule = Rule {
    name: "lost-update",
    class: LostUpdate,
    meaning: "two transactions read the same version of a key, and both changed it",
};

/// A read of a committed transaction.
pub(super) struct Read<'h> {
    pub(super) txn: usize,
    pub(super) key: usize,
    pub(super) value: &'h Value,
    /// Whether it came before the transaction's own writes to the key.
    pub(super) is_external: bool,
    /// The transaction's last write to the key.
    pub(super) own_write: Option<&'h Value>,
}

/// A transaction's knowledge of a key: its last read, and its writes since.
#[derive(Default)]
struct Known<'h> {
    read: Option<&'h Value>,
    written: Vec<&'h Value>,
}

/// Returns all reads, reports those that are wrong by themselves, and adds write-read edges.
pub(super) fn analyze<'h>(
    table: &Table<'h>,
    graph: &mut Graph<'h>,
    findings: &mut Findings<'_>,
) -> Vec<Read<'h>> {
    let mut reads = Vec::new();
    for txn in (0..table.accesses.len()).filter(|it| table.is_ok(*it)) {
        collect(table, txn, &mut reads, findings);
    }
    let mut updaters = HashMap::new();
    for read in &reads {
        let txn = read.txn;
        let key = read.key;
        let version = table.version(read.value);
        if let Some(version) = version {
            add_read_dependency(table, read, version, graph, findings);
        }
        if read.is_external && read.own_write.is_some() {
            let first = *updaters.entry((key, version)).or_insert(txn);
            if first != txn {
                let why = || format!("both read {}, and neither saw the other", shown(read.value));
                findings.report(LOST_UPDATE, key, &[first, txn], &why);
            }
        }
    }
    reads
}

/// Appends the reads of `txn` to `all`, and reports those that contradict its own accesses.
fn collect<'h>(
    table: &Table<'h>,
    txn: usize,
    all: &mut Vec<Read<'h>>,
    findings: &mut Findings<'_>,
) {
    let writes = table.accesses[txn].iter().filter(|access| access.is_write);
    let last: HashMap<_, _> = writes.clone().map(|it| (it.key, it.value)).collect();
    let mut future: HashSet<_> = writes.map(|it| (it.key, it.value)).collect();
    let mut known = HashMap::<usize, Known<'h>>::new();
    let mut changed = HashSet::new();
    for access in &table.accesses[txn] {
        let Access { key, value, .. } = *access;
        let known = known.entry(key).or_default();
        if access.is_write {
            known.written.push(value);
            changed.insert(key);
            future.remove(&(key, value));
            continue;
        }
        let seen = match table.has_lists {
            true => elements(value),
            false => core::slice::from_ref(value),
        };
        if let Some(early) = seen.iter().find(|it| future.contains(&(key, *it))) {
            let why = || format!("it read {} before it wrote that", shown(early));
            findings.report(FUTURE, key, &[txn], &why);
        }
        if !known.allows(value, table.has_lists) {
            let why = || format!("{} does not fit its earlier reads and writes", shown(value));
            findings.report(INTERNAL, key, &[txn], &why);
        }
        (known.read, known.written) = (Some(value), Vec::new());
        all.push(Read {
            txn,
            key,
            value,
            is_external: !changed.contains(&key),
            own_write: last.get(&key).copied(),
        });
    }
}

impl Known<'_> {
    /// Returns whether reading `value` is consistent with the last read and the writes since.
    fn allows(&self, value: &Value, is_list: bool) -> bool {
        if !is_list {
            let expected = self.written.last().copied().or(self.read);
            return expected.is_none_or(|expected| expected == value);
        }
        let list = elements(value);
        let (start, end) = list.split_at(list.len().saturating_sub(self.written.len()));
        end.iter().eq(self.written.iter().copied())
            && self.read.is_none_or(|read| elements(read) == start)
    }
}

/// Makes a read depend on the writer of its version, even if the reader has written the key before.
fn add_read_dependency<'h>(
    table: &Table<'h>,
    read: &Read<'h>,
    version: &'h Value,
    graph: &mut Graph<'h>,
    findings: &mut Findings<'_>,
) {
    let txn = read.txn;
    let key = read.key;
    let Some(writer) = committed_writer(table, read, version, findings).filter(|it| *it != txn)
    else {
        return;
    };
    if table.write(key, version).is_some_and(|it| !it.is_final) {
        let reader = table.label(txn);
        let label = table.label(writer);
        let value = || shown(version);
        let why = || {
            format!(
                "{reader} saw {}, but not the next write of {label}",
                value()
            )
        };
        findings.report(G1B, key, &[writer, txn], &why);
    }
    graph.add(writer, txn, Kind::WriteRead, key, version);
}

/// Returns the writer of a value that a read shows. Reports the read if there is none, or if that
/// transaction aborted.
pub(super) fn committed_writer<'h>(
    table: &Table<'h>,
    read: &Read<'h>,
    value: &'h Value,
    findings: &mut Findings<'_>,
) -> Option<usize> {
    let why = || format!("{} saw {}", table.label(read.txn), shown(value));
    match table.write(read.key, value) {
        Some(write) if !table.has_failed(write.txn) => return Some(write.txn),
        Some(write) => findings.report(G1A, read.key, &[write.txn, read.txn], &why),
        None => findings.report(GARBAGE, read.key, &[read.txn], &why),
    }
    None
}

/// Returns for each transaction whether it committed: it reported `ok`, or it did not fail and one
/// of its writes was read.
pub(super) fn committed<'h>(
    table: &Table<'h>,
    seen: &mut dyn Iterator<Item = (usize, &'h Value)>,
) -> Vec<bool> {
    let mut committed: Vec<_> = (0..table.accesses.len())
        .map(|transaction| table.is_ok(transaction))
        .collect();
    for write in seen.filter_map(|(key, value)| table.write(key, value)) {
        committed[write.txn] = !table.has_failed(write.txn);
    }
    committed
}
