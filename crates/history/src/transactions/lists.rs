//! Dependencies between transactions on lists. A list holds its own history: the longest read of a
//! key is the order of its appends, and appends that no read shows come after those.

use std::collections::HashSet;

use serde_json::Value;

use super::graph::{Graph, Kind};
use super::levels::Class::{DirtyRead, DirtyWrite};
use super::reads::{Read, committed, committed_writer};
use super::table::Table;
use super::{Findings, Rule};
use crate::history::{elements, shown};

const DUPLICATE: Rule = Rule {
    name: "duplicate-elements",
    class: DirtyWrite,
    meaning: "an element was appended once, but read twice",
};
const INCOMPATIBLE: Rule = Rule {
    name: "incompatible-order",
    class: DirtyRead,
    meaning: "transactions disagree on the order of appends",
};

pub(super) fn analyze<'h>(
    table: &Table<'h>,
    reads: &[Read<'h>],
    graph: &mut Graph<'h>,
    findings: &mut Findings<'_>,
) {
    let mut by_key = vec![Vec::new(); table.keys.len()];
    for read in reads {
        by_key[read.key].push(read);
    }
    let longest = |reads: &[_]| longest(reads).map_or(&[][..], |read| elements(read.value));
    let lists = by_key.iter().map(|reads| longest(reads)).enumerate();
    let mut seen = lists.flat_map(|(key, list)| list.iter().map(move |element| (key, element)));
    let committed = committed(table, &mut seen);
    for reads in &by_key {
        order_key(table, reads, &committed, graph, findings);
    }
}

fn longest<'r, 'h>(reads: &[&'r Read<'h>]) -> Option<&'r Read<'h>> {
    let reads = reads.iter().rev().copied();
    reads.max_by_key(|read| elements(read.value).len())
}

/// Derives the version order of one key from its `reads`, and adds the write-write edges and
/// anti-dependencies that follow from it.
fn order_key<'h>(
    table: &Table<'h>,
    reads: &[&Read<'h>],
    committed: &[bool],
    graph: &mut Graph<'h>,
    findings: &mut Findings<'_>,
) {
    let Some(longest) = longest(reads) else {
        return;
    };
    let key = longest.key;
    let list = elements(longest.value);
    let (order, seen) = appends(table, longest, findings);
    let (prefixes, others): (Vec<&Read<'h>>, Vec<_>) = reads
        .iter()
        .partition(|read| list.starts_with(elements(read.value)));
    for other in &others {
        let (one, two) = (|| shown(longest.value), || shown(other.value));
        let why = || format!("neither of {} and {} begins with the other", one(), two());
        findings.report(INCOMPATIBLE, key, &[longest.txn, other.txn], &why);
        appends(table, other, findings);
    }
    // If reads disagree, an element that the longest lacks need not be a later one.
    let is_unread = |(txn, value): &&(usize, &Value)| {
        others.is_empty() && committed[*txn] && !seen.contains(value)
    };
    let versions = table.keys[key].versions.iter();
    let unread: Vec<_> = versions.filter(is_unread).copied().collect();
    // The position and the writer of the next append after the first `length` elements.
    let next = |length: usize| order.get(order.partition_point(|(at, _)| *at < length));
    for (at, txn) in &order {
        match next(at + 1) {
            Some((at, to)) => graph.add(*txn, *to, Kind::WriteWrite, key, &list[*at]),
            None => graph.add_all(*txn, &unread, Kind::WriteWrite, key),
        }
    }
    let mut full_readers = Vec::new();
    for read in prefixes.iter().filter(|read| read.is_external) {
        match next(elements(read.value).len()) {
            Some((at, to)) => graph.add(read.txn, *to, Kind::ReadWrite, key, &list[*at]),
            None => full_readers.push(read.txn),
        }
    }
    graph.add_anti_dependencies(&full_readers, &unread, key);
}

/// Checks the elements of a read. Returns the positions and writers of the valid elements, and the
/// set of all elements.
fn appends<'h>(
    table: &Table<'h>,
    read: &Read<'h>,
    findings: &mut Findings<'_>,
) -> (Vec<(usize, usize)>, HashSet<&'h Value>) {
    let key = read.key;
    let mut order = Vec::new();
    let mut seen = HashSet::new();
    for (at, element) in elements(read.value).iter().enumerate() {
        if !seen.insert(element) {
            let why = || format!("{} occurs twice", shown(element));
            findings.report(DUPLICATE, key, &[read.txn], &why);
        } else if let Some(writer) = committed_writer(table, read, element, findings) {
            let previous = table.write(key, element).and_then(|write| write.previous);
            if let Some(previous) = previous.filter(|previous| !seen.contains(previous)) {
                let (first, second) = (|| shown(previous), || shown(element));
                let why = || {
                    format!(
                        "{} was appended before {}, but not read so",
                        first(),
                        second()
                    )
                };
                findings.report(INCOMPATIBLE, key, &[writer, read.txn], &why);
            }
            order.push((at, writer));
        }
    }
    (order, seen)
}
