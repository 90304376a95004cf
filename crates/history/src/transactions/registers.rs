//! Dependencies between transactions on registers. A write erases the past, so the order of versions
//! is known only in part: the initial value comes first, and a transaction that reads a key and
//! then writes it makes a later version. An anomaly among blind writes, such as G0, goes unnoticed.

use std::collections::HashMap;

use super::graph::{Graph, Kind};
use super::reads::{Read, committed, committed_writer};
use super::table::Table;
use super::{Findings, Rule};
use crate::history::shown;
use crate::names::Consistency::StrictSerializable;

const STALE: Rule = Rule {
    name: "G-single-realtime",
    level: StrictSerializable,
    meaning: "a transaction read a value that had been replaced before it began",
};

pub(super) fn analyze<'h>(
    table: &Table<'h>,
    reads: &[Read<'h>],
    graph: &mut Graph<'h>,
    findings: &mut Findings<'_>,
) {
    let committed = committed(table, &mut reads.iter().map(|it| (it.key, it.value)));
    let mut later: HashMap<_, Vec<_>> = HashMap::new();
    for (key, it) in table.keys.iter().enumerate() {
        let versions = it.versions.iter().filter(|(by, _)| committed[*by]);
        later.insert((key, None), versions.copied().collect());
    }
    for read in reads {
        match (table.version(read.value), read.own_write) {
            (Some(version), _) if !read.is_external => {
                committed_writer(table, read, version, findings);
            }
            (version @ Some(_), Some(own)) => {
                let later = later.entry((read.key, version)).or_default();
                later.push((read.by, own));
            }
            _ => {}
        }
    }
    for read in reads.iter().filter(|read| read.is_external) {
        if let Some(later) = later.get(&(read.key, table.version(read.value))) {
            graph.add_all(
                read.by,
                &mut later.iter().copied(),
                Kind::ReadWrite,
                read.key,
            );
        }
    }
    if findings.requires(StrictSerializable) {
        find_stale_reads(table, reads, findings);
    }
}

/// Under strict serializability, real time orders blind writes too.
fn find_stale_reads<'h>(table: &Table<'h>, reads: &[Read<'h>], findings: &mut Findings<'_>) {
    let operations = table.operations;
    // For each key and each end of a write: the write that began last among those that had ended.
    let mut newest = Vec::new();
    for key in &table.keys {
        let ended = |(by, _): &(usize, _)| Some((operations[*by].end?, *by));
        let mut writes: Vec<_> = key.versions.iter().filter_map(ended).collect();
        writes.sort_unstable();
        for at in 1..writes.len() {
            writes[at].1 = writes[at].1.max(writes[at - 1].1);
        }
        newest.push(writes);
    }
    for read in reads.iter().filter(|read| read.is_external) {
        let (writes, start) = (&newest[read.key], operations[read.by].start);
        let ended = &writes[..writes.partition_point(|(end, _)| *end < start)];
        if let (Some(old), Some(&(_, new))) = (table.write(read.key, read.value), ended.last())
            && !table.has_failed(old.by)
            && operations[old.by].precedes(&operations[new])
        {
            let [first, second, third] = [old.by, new, read.by].map(|it| table.label(it));
            let why = || {
                let value = shown(read.value);
                format!(
                    "{first} wrote {value}, then {second} replaced it, and then {third} read it"
                )
            };
            findings.report(STALE, read.key, &[old.by, new, read.by], &why);
        }
    }
}
