//! `txn-list-append` and `txn-rw-register`: transactions that must satisfy isolation levels.
//!
//! Maelstrom ignores a read of a register's value that was never written, such as Go's 0 for a
//! missing key. Here such a read violates the stricter rules.

use peerglass_core::{Rng, Time};
use peerglass_history::{Anomaly, Checker, Consistency, Datatype, History};
use serde_json::{Value, json};

use super::keys::Keys;
use super::{
    Body, Findings, HistoryPoint, Operation, Outcome, Reply, Request, Rpc, WorkloadSpec, anomalies,
    invoke, judge, preview, take,
};
use crate::{Test, Workload};

const CAVEAT: &str = "registers hide the order of writes, so G0 and many cycles go undetected; \
                         txn-list-append finds them";

#[derive(Debug)]
pub(super) struct Transactions {
    /// Whether the values are lists that are appended to, rather than registers.
    has_lists: bool,
    models: Vec<Consistency>,
    /// The maximum number of reads and writes in a transaction.
    max_length: usize,
    keys: Keys,
    history: History,
    /// The index of each worker's open operation.
    open: Vec<usize>,
}

impl Transactions {
    pub(super) fn new(test: &Test) -> Self {
        Self {
            has_lists: test.workload == Workload::TxnListAppend,
            models: test.consistency_models.clone(),
            max_length: test.max_txn_length,
            keys: Keys::new(test),
            history: History::new(),
            open: vec![0; test.workers()],
        }
    }

    /// Returns whether `answered` is the step `asked`, with a result if that is a read.
    fn is_answer(&self, asked: &Value, answered: &Value) -> bool {
        match answered.as_array().map(Vec::as_slice) {
            Some([f, key, result]) if asked[0] == "r" && f == "r" && *key == asked[1] => {
                match result {
                    Value::Array(list) => self.has_lists && list.iter().all(Value::is_i64),
                    other => other.is_null() || (!self.has_lists && other.is_i64()),
                }
            }
            _ => asked == answered,
        }
    }
}

impl WorkloadSpec for Transactions {
    fn request(&mut self, _: usize, _: Time, rng: &mut Rng) -> Request {
        let write = if self.has_lists { "append" } else { "w" };
        let steps = (0..=rng.index(self.max_length)).map(|_| {
            if rng.chance(0.5) {
                return json!(["r", self.keys.read(rng), null]);
            }
            let (key, value) = self.keys.write(rng);
            json!([write, key, value])
        });
        let steps: Value = steps.collect();
        let rpc = Rpc::new("txn", json!({"txn": steps}), &["txn"]);
        Request::new(steps, rpc)
    }

    fn invoked(&mut self, operation: &Operation) {
        let steps = operation.value.clone();
        self.open[operation.worker] = invoke(&mut self.history, operation, Value::Null, steps);
    }

    fn reply(&mut self, operation: &Operation, body: Body) -> Result<Reply, String> {
        let steps = take(body, "txn");
        let is_answer = |(asked, answered): (&Vec<Value>, &Vec<Value>)| {
            let mut pairs = asked.iter().zip(answered);
            asked.len() == answered.len() && pairs.all(|(a, b)| self.is_answer(a, b))
        };
        let lists = operation.value.as_array().zip(steps.as_array());
        if lists.is_some_and(is_answer) {
            return Ok(Reply::Done(steps));
        }
        let asked = preview(&operation.value);
        Err(format!("`txn` must be {asked} with its reads filled in"))
    }

    fn completed(&mut self, operation: &Operation, outcome: &Outcome, _: HistoryPoint) {
        let outcome = outcome.for_checker(Value::clone);
        self.history.complete(self.open[operation.worker], outcome);
    }

    fn check(&self) -> Findings {
        let mut findings = Findings::default();
        let mut all = Vec::new();
        let mut violated = Vec::new();
        for model in &self.models {
            let checker = Checker::new(if self.has_lists {
                Datatype::ListAppend
            } else {
                Datatype::RwRegister
            });
            let checker = checker.consistency(*model);
            let mut found = anomalies(&checker, &self.history, &mut findings.maelstrom);
            let is_garbage = |it: &mut Anomaly| !self.has_lists && it.name == "garbage-read";
            if let Some(garbage) = Vec::from_iter(found.extract_if(.., is_garbage)).pop() {
                let remedy = "A key that was never written must read as null.";
                // Every isolation level finds the same anomaly, so it is reported only once.
                if findings.strict.problems.is_empty() {
                    findings
                        .strict
                        .reject(format!("{}\n{remedy}", garbage.explanation));
                }
            }
            violated.extend((!found.is_empty()).then(|| model.to_string()));
            found.retain(|anomaly| !all.contains(anomaly));
            all.extend(found);
        }
        let anomalies = judge(&all, &mut findings.maelstrom);
        let mut types = Vec::from_iter(anomalies.iter().filter_map(|it| it["type"].as_str()));
        types.sort_unstable();
        types.dedup();
        findings.details = json!({"anomaly_types": types, "anomalies": anomalies, "not": violated});
        findings.note = (!self.has_lists).then_some(CAVEAT);
        findings
    }
}
