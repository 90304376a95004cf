//! Isolation levels, by the anomalies of Adya (1999) and the method of Elle (Kingsbury and Alvaro
//! 2020).
//!
//! Every value is written to a key only once, so a read tells which transaction it depends on. The
//! dependencies form a graph, and a cycle in it means that each of its transactions must come
//! before the next. `levels` says which anomalies each level forbids. The strong levels also count
//! real time or the order of each process as a dependency; the name of a cycle that needs it ends
//! in `-realtime` or `-process`.
//!
//! A transaction (`txn`) is identified by its index in the history. An *anti-dependency* leads from
//! a reader to a writer whose write it did not see. Adya's anomalies are G0 (a cycle of writes),
//! G1a (an aborted read), G1b (an intermediate read), G1c (a cycle of writes and reads), G-single
//! (a cycle with one anti-dependency) and G2-item (write skew).
//!
//! A read is *external* if it precedes its transaction's own writes to the key. A *version* of a
//! key is identified by the value that was last written or appended to it.

mod atomicity;
mod cycles;
mod graph;
mod levels;
mod lists;
mod reads;
mod registers;
mod table;

use peerglass_core::internal::stored_text::Impossible;
use serde_json::Value;

use crate::checker::{Budget, CheckError};
use crate::history::{Operation, shown};
use crate::names::Datatype;
use crate::verdict::{Anomaly, Verdict};
use graph::Graph;
use levels::Class;
pub(crate) use levels::Level;
use table::Table;

pub(crate) fn check(
    operations: &[Operation],
    datatype: Datatype,
    initial: &Value,
    level: Level,
    budget: Budget,
) -> Result<Verdict, CheckError> {
    let table = Table::new(operations, datatype, initial)?;
    let mut findings = Findings {
        table: &table,
        level,
        anomalies: Vec::new(),
    };
    let mut graph = Graph::new(operations.len(), level, budget);
    let reads = reads::analyze(&table, &mut graph, &mut findings);
    match table.has_lists {
        true => lists::analyze(&table, &reads, &mut graph, &mut findings),
        false => registers::analyze(&table, &reads, &mut graph, &mut findings),
    }
    atomicity::analyze(&table, &reads, &mut findings);
    if let Some(order) = level.order {
        graph.add_order(operations, order);
    }
    let is_complete = cycles::find(&graph, &mut findings) && !graph.budget.is_spent();
    Ok(match (findings.anomalies.is_empty(), is_complete) {
        (false, _) => Verdict::Violated(findings.anomalies),
        (true, true) => Verdict::Valid,
        (true, false) => Verdict::Undecided,
    })
}

/// The anomalies that the requested level forbids: the first of each name.
struct Findings<'a> {
    table: &'a Table<'a>,
    level: Level,
    anomalies: Vec<Anomaly>,
}

/// A kind of anomaly.
#[derive(Clone, Copy)]
struct Rule {
    name: &'static str,
    class: Class,
    meaning: &'static str,
}

impl Findings<'_> {
    /// Reports an anomaly on one key. The last of `transactions` has the impossible result.
    fn report(&mut self, rule: Rule, key: usize, transactions: &[usize], why: &dyn Fn() -> String) {
        if self.level.forbids(rule.class) && !self.anomalies.iter().any(|it| it.name == rule.name) {
            let key = self.table.keys[key].name;
            let why = format!("On key {}, {}.", shown(key), why());
            let possible = transactions.len() - 1;
            self.add((rule.name, rule.meaning), transactions, possible, &why)
                .key = key.clone();
        }
    }

    /// Adds an anomaly in which all but the first `possible` transactions are impossible.
    fn add(
        &mut self,
        (name, meaning): (&str, &str),
        transactions: &[usize],
        possible: usize,
        why: &str,
    ) -> &mut Anomaly {
        let mut operations = transactions.to_vec();
        let impossible = &transactions[possible..];
        operations.dedup();
        let mut lines = vec![format!("{name}: {meaning}.")];
        for (at, transaction) in operations.iter().enumerate() {
            let is_impossible = at + impossible.len() >= operations.len();
            let text = self.table.describe(*transaction);
            lines.push(match is_impossible {
                true => Impossible(text).to_string(),
                false => format!("  {text}"),
            });
        }
        lines.push(why.to_owned());
        self.anomalies.push_mut(Anomaly {
            name: name.to_owned(),
            key: Value::Null,
            operations,
            impossible: impossible.to_vec(),
            explanation: lines.join("\n"),
        })
    }
}
