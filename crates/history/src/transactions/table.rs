//! [`Table`]: the reads and writes of each transaction, and the writer of each value.

use std::collections::HashMap;

use serde_json::Value;

use crate::checker::CheckError;
use crate::history::{Operation, Outcome, elements, printable, shown};
use crate::names::Datatype;

/// The parsed transactions. They are numbered as the history's operations, and keys by their first
/// use.
pub(super) struct Table<'h> {
    pub(super) operations: &'h [Operation],
    /// Whether keys hold lists that writes append to, rather than registers.
    pub(super) has_lists: bool,
    initial: &'h Value,
    /// The accesses of each transaction. Reads have a value only if it committed.
    pub(super) accesses: Vec<Vec<Access<'h>>>,
    pub(super) keys: Vec<Key<'h>>,
    /// The index in `keys` of each key name.
    numbers: HashMap<&'h Value, usize>,
    /// Keyed by key number and written value.
    writes: HashMap<(usize, &'h Value), Write<'h>>,
}

#[derive(Clone, Copy)]
pub(super) struct Access<'h> {
    /// An index into `Table::keys`.
    pub(super) key: usize,
    pub(super) is_write: bool,
    pub(super) value: &'h Value,
}

pub(super) struct Key<'h> {
    pub(super) name: &'h Value,
    /// The last write of each transaction that has not failed.
    pub(super) versions: Vec<(usize, &'h Value)>,
}

#[derive(Clone, Copy)]
pub(super) struct Write<'h> {
    pub(super) txn: usize,
    /// The same transaction's previous write to the key.
    pub(super) previous: Option<&'h Value>,
    /// Whether it is that transaction's last write to the key.
    pub(super) is_final: bool,
}

impl<'h> Table<'h> {
    pub(super) fn new(
        operations: &'h [Operation],
        datatype: Datatype,
        initial: &'h Value,
    ) -> Result<Self, CheckError> {
        let mut table = Self {
            operations,
            has_lists: datatype == Datatype::ListAppend,
            initial,
            accesses: Vec::new(),
            keys: Vec::new(),
            numbers: HashMap::new(),
            writes: HashMap::new(),
        };
        for operation in operations {
            let added = table.add(operation);
            added.map_err(|why| CheckError::at(operation, &why))?;
        }
        Ok(table)
    }

    fn add(&mut self, operation: &'h Operation) -> Result<(), String> {
        let mut accesses = self.parse(&operation.value)?;
        let has_reads = accesses.iter().any(|access| !access.is_write);
        if let Some(result) = operation.result().filter(|it| has_reads || it.is_array()) {
            let asked = core::mem::replace(&mut accesses, self.parse(result)?);
            let request = |it: &Access<'h>| (it.key, it.is_write.then_some(it.value));
            if !asked.iter().map(request).eq(accesses.iter().map(request)) {
                return Err("the result has other keys or writes than the transaction".into());
            }
        }
        self.note_writes(self.accesses.len(), &accesses)?;
        self.accesses.push(accesses);
        Ok(())
    }

    fn parse(&mut self, transaction: &'h Value) -> Result<Vec<Access<'h>>, String> {
        let write = if self.has_lists { "append" } else { "w" };
        let invalid = |found| {
            let expected = format!("a list of [\"r\", key, value] and [\"{write}\", key, value]");
            format!("expected {expected}, found {}", shown(found))
        };
        let mut accesses = Vec::new();
        for access in transaction.as_array().ok_or_else(|| invalid(transaction))? {
            let (f, name, value) = match access.as_array().map(Vec::as_slice) {
                Some([Value::String(f), name, value]) => (f, name, value),
                Some([Value::String(f), name]) => (f, name, &Value::Null),
                _ => return Err(invalid(access)),
            };
            let is_write = match f.trim_start_matches(':') {
                "r" if !self.has_lists || value.is_null() || value.is_array() => false,
                f if f == write && !value.is_null() => true,
                _ => return Err(invalid(access)),
            };
            let key = *self.numbers.entry(name).or_insert(self.keys.len());
            if key == self.keys.len() {
                let versions = Vec::new();
                self.keys.push(Key { name, versions });
            }
            accesses.push(Access {
                key,
                is_write,
                value,
            });
        }
        Ok(accesses)
    }

    /// Indexes the writes of `txn`. Fails if a value is not unique for its key.
    fn note_writes(&mut self, txn: usize, accesses: &[Access<'h>]) -> Result<(), String> {
        let writes = || accesses.iter().filter(|access| access.is_write);
        let last: HashMap<_, _> = writes().map(|it| (it.key, it.value)).collect();
        let mut previous = HashMap::new();
        for &Access { key, value, .. } in writes() {
            let write = Write {
                txn,
                previous: previous.insert(key, value),
                is_final: last[&key] == value,
            };
            // A client may retry an aborted transaction with the same values.
            if self.has_failed(txn) {
                self.writes.entry((key, value)).or_insert(write);
                continue;
            }
            let other = self.writes.insert((key, value), write);
            let other = other.filter(|other| !self.has_failed(other.txn));
            if other.is_some() || value == self.initial {
                let other = other.map_or("the initial state", |other| self.label(other.txn));
                let value = shown(value);
                let key = shown(self.keys[key].name);
                return Err(format!(
                    "{value} is written to key {key} here and by {other}: make each key's values \
                     unique, so that a read identifies its writer"
                ));
            }
            if write.is_final {
                self.keys[key].versions.push((txn, value));
            }
        }
        Ok(())
    }

    /// Looks up the write of `value` to `key`.
    pub(super) fn write(&self, key: usize, value: &'h Value) -> Option<Write<'h>> {
        self.writes.get(&(key, value)).copied()
    }

    /// Returns the last write that a read shows, or `None` for the initial state.
    pub(super) fn version(&self, read: &'h Value) -> Option<&'h Value> {
        match self.has_lists {
            true => elements(read).last(),
            false => Some(read).filter(|read| *read != self.initial),
        }
    }

    pub(super) fn has_failed(&self, transaction: usize) -> bool {
        self.operations[transaction].outcome == Outcome::Fail
    }

    pub(super) fn is_ok(&self, transaction: usize) -> bool {
        self.operations[transaction].result().is_some()
    }

    pub(super) fn label(&self, transaction: usize) -> &'h str {
        &self.operations[transaction].label
    }

    /// Formats a transaction as `line 7: p1 r("x") → [1], append("y", 2)`.
    pub(super) fn describe(&self, transaction: usize) -> String {
        let operation = &self.operations[transaction];
        let write = if self.has_lists { "append" } else { "w" };
        let describe = |access: &Access<'_>| {
            let (key, value) = (shown(self.keys[access.key].name), shown(access.value));
            match (access.is_write, self.is_ok(transaction)) {
                (true, _) => format!("{write}({key}, {value})"),
                (false, true) => format!("r({key}) → {value}"),
                (false, false) => format!("r({key})"),
            }
        };
        let accesses: Vec<_> = self.accesses[transaction].iter().map(describe).collect();
        let outcome = match operation.outcome {
            Outcome::Ok(_) => "",
            Outcome::Fail => " (aborted)",
            Outcome::Info => " (outcome unknown)",
        };
        let label = printable(&operation.label);
        let process = operation.process;
        format!("{label}: p{process} {}{outcome}", accesses.join(", "))
    }
}
