//! Fractured reads: a transaction sees one write of another, and misses a second.
//!
//! A fractured read is a G-single cycle, which `cycles` finds. This module is for the levels that
//! forbid fractured reads but allow other G-single cycles.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::Value;

use super::levels::Class;
use super::reads::Read;
use super::table::Table;
use super::{Findings, Rule};
use crate::history::{elements, shown};

pub(super) fn analyze<'h>(table: &Table<'h>, reads: &[Read<'h>], findings: &mut Findings<'_>) {
    let classes = [Class::Fractured, Class::FracturedLater];
    let Some(class) = classes.into_iter().find(|it| findings.level.forbids(*it)) else {
        return;
    };
    let rule = Rule {
        name: "fractured-read",
        class,
        meaning: "a transaction saw only some of the writes of another",
    };
    let versions = Versions::of(table, reads);
    for reads in reads.chunk_by(|one, next| one.txn == next.txn) {
        // The positions of the external reads of each key, and of the first read from each writer.
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        let mut writers = BTreeMap::new();
        for (at, read) in reads.iter().enumerate() {
            let positions = by_key.entry(read.key).or_default();
            positions.extend(read.is_external.then_some(at));
            let version = table.version(read.value);
            let write = version.and_then(|version| table.write(read.key, version));
            if let Some(write) = write.filter(|write| write.txn != read.txn) {
                writers.entry(write.txn).or_insert(at);
            }
        }
        for (writer, first) in writers {
            let written = &versions.written[writer];
            let positions = common(&by_key, written).flat_map(|key| &by_key[&key]);
            let positions = positions.filter(|at| class == Class::Fractured || **at > first);
            let is_missed = |read: &&Read<'h>| versions.is_missed(read, writer);
            if let Some(read) = positions.map(|at| &reads[*at]).find(is_missed) {
                let why = || {
                    let reader = table.label(read.txn);
                    let value = shown(written[&read.key]);
                    let other = shown(table.keys[reads[first].key].name);
                    format!("{reader} missed {value}, but saw its writer's change of key {other}")
                };
                return findings.report(rule, read.key, &[writer, read.txn], &why);
            }
        }
    }
}

/// Indexes for deciding whether a read is older than a write.
struct Versions<'a, 'h> {
    table: &'a Table<'h>,
    /// The last write of each transaction to each key.
    written: Vec<BTreeMap<usize, &'h Value>>,
    /// The transaction, the key and the value of each external read of a register.
    values: HashSet<(usize, usize, &'h Value)>,
    /// The position of each element in the lists of a key.
    positions: HashMap<(usize, &'h Value), usize>,
}

impl<'a, 'h> Versions<'a, 'h> {
    fn of(table: &'a Table<'h>, reads: &[Read<'h>]) -> Self {
        let mut written = vec![BTreeMap::new(); table.operations.len()];
        for (key, entry) in table.keys.iter().enumerate() {
            for (txn, value) in &entry.versions {
                written[*txn].insert(key, *value);
            }
        }
        let mut values = HashSet::new();
        let mut positions = HashMap::new();
        for read in reads.iter().filter(|read| read.is_external) {
            if table.has_lists {
                let list = elements(read.value).iter();
                positions.extend(list.zip(0..).map(|(it, at)| ((read.key, it), at)));
            } else {
                values.insert((read.txn, read.key, read.value));
            }
        }
        Self {
            table,
            written,
            values,
            positions,
        }
    }

    /// Returns whether the read is certainly older than the writer's version of its key.
    fn is_missed(&self, read: &Read<'h>, writer: usize) -> bool {
        if self.table.has_lists {
            let position = self
                .positions
                .get(&(read.key, self.written[writer][&read.key]));
            return position.is_none_or(|position| *position >= elements(read.value).len());
        }
        let is_replaced = self.values.contains(&(writer, read.key, read.value));
        is_replaced || self.table.version(read.value).is_none()
    }
}

/// Returns the keys that are in both maps, in time that depends on the smaller one.
fn common<A, B>(
    one: &BTreeMap<usize, A>,
    other: &BTreeMap<usize, B>,
) -> impl Iterator<Item = usize> {
    let keys: Vec<_> = match one.len() < other.len() {
        true => one.keys().copied().collect(),
        false => other.keys().copied().collect(),
    };
    (keys.into_iter()).filter(|key| one.contains_key(key) && other.contains_key(key))
}
