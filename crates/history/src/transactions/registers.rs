//! Dependencies between transactions on registers. A write overwrites the previous value, so the
//! order of versions is known only in part: the initial value comes first, and a transaction that
//! reads a key and then writes it makes a later version. An anomaly among blind writes, such as a
//! write cycle (Adya's G0), goes unnoticed.

use std::collections::HashMap;

use super::graph::Graph;
use super::levels::Class;
use super::reads::{Read, committed};
use super::table::Table;
use super::{Findings, Rule};
use crate::history::shown;
use crate::search::Order;

pub(super) fn analyze<'h>(
    table: &Table<'h>,
    reads: &[Read<'h>],
    graph: &mut Graph<'h>,
    findings: &mut Findings<'_>,
) {
    let committed = committed(table, &mut reads.iter().map(|it| (it.key, it.value)));
    let mut later: HashMap<_, Vec<_>> = HashMap::new();
    for (key, entry) in table.keys.iter().enumerate() {
        let versions = entry.versions.iter().filter(|(txn, _)| committed[*txn]);
        later.insert((key, None), versions.copied().collect());
    }
    let external = || reads.iter().filter(|read| read.is_external);
    let mut readers: HashMap<_, Vec<_>> = HashMap::new();
    for read in external() {
        let version = (read.key, table.version(read.value));
        readers.entry(version).or_default().push(read.txn);
        if let ((_, Some(_)), Some(own)) = (version, read.own_write) {
            later.entry(version).or_default().push((read.txn, own));
        }
    }
    for read in external() {
        let version = (read.key, table.version(read.value));
        if let (Some(readers), Some(later)) = (readers.remove(&version), later.get(&version)) {
            graph.add_anti_dependencies(&readers, later, read.key);
        }
    }
    if let Some(order) = findings.level.order {
        find_stale_reads(table, reads, order, findings);
    }
}

/// Reports reads of overwritten values. Real-time or per-process order also orders blind writes.
fn find_stale_reads<'h>(
    table: &Table<'h>,
    reads: &[Read<'h>],
    order: Order,
    findings: &mut Findings<'_>,
) {
    let operations = table.operations;
    let rule = Rule {
        name: match order {
            Order::RealTime => "G-single-realtime",
            Order::Program => "G-single-process",
        },
        class: Class::GSingle,
        meaning: "a transaction read a value that had been replaced before it began",
    };
    // `order` relates only transactions of one group: those of one process, or all in real time.
    let group = |txn: usize| order.group(&operations[txn]);
    // For each key, the completions of its writes, sorted by group and position. Each is paired
    // with the writer that began last among those of the group that had ended by then.
    let mut newest = Vec::new();
    for key in &table.keys {
        let ended = |(txn, _): &(usize, _)| Some(((group(*txn), operations[*txn].end?), *txn));
        let mut writes: Vec<_> = key.versions.iter().filter_map(ended).collect();
        writes.sort_unstable();
        for at in 1..writes.len() {
            let (_, previous) = writes[at - 1];
            let (completion, writer) = writes[at];
            if group(writer) == group(previous) {
                writes[at] = (completion, writer.max(previous));
            }
        }
        newest.push(writes);
    }
    for read in reads.iter().filter(|read| read.is_external) {
        let writes = &newest[read.key];
        let start = (group(read.txn), operations[read.txn].start);
        let ended = &writes[..writes.partition_point(|(end, _)| *end < start)];
        if let (Some(old), Some(&(_, new))) = (table.write(read.key, read.value), ended.last())
            && [old.txn, new].map(group) == [group(read.txn); 2]
            && !table.has_failed(old.txn)
            && operations[old.txn].precedes(&operations[new])
        {
            let [first, second, third] = [old.txn, new, read.txn].map(|it| table.label(it));
            let why = || {
                let value = shown(read.value);
                format!(
                    "{first} wrote {value}, then {second} replaced it, and then {third} read it"
                )
            };
            findings.report(rule, read.key, &[old.txn, new, read.txn], &why);
        }
    }
}
