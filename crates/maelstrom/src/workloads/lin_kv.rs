//! `lin-kv`: reads, writes and compare-and-sets of registers, which must be linearizable.
//!
//! Each group of 2n workers uses one key at a time: the first n read, and the others write, where n
//! is the number of nodes. Maelstrom ignores a read that finds no key. The stricter rule counts it
//! as a read of null, which catches a store that loses keys.

use std::collections::BTreeSet;

use peerglass_core::{Rng, Time};
use peerglass_history::{Checker, Datatype, History};
use serde_json::{Value, json};

use super::{
    Body, Findings, HistoryPoint, Operation, Outcome, Problem, Reply, Request, Rpc, WorkloadSpec,
    anomalies, invoke, judge, take,
};
use crate::report::Judgement;
use crate::{Test, Verdict};

/// A key is retired after this many processes, as each `info` makes its check more expensive.
const MAX_PROCESSES: usize = 20;

#[derive(Debug)]
pub(super) struct LinKv {
    nodes: usize,
    /// The key of each group, and the processes that have used it.
    groups: Vec<(usize, BTreeSet<u64>)>,
    next_key: usize,
    /// One history for Maelstrom's rules, and one for the stricter rule.
    histories: [History; 2],
    /// The index of each worker's open operation, which is the same in both.
    open: Vec<usize>,
}

impl LinKv {
    pub(super) fn new(test: &Test) -> Self {
        let groups = test.workers() / (2 * test.nodes.len());
        Self {
            nodes: test.nodes.len(),
            groups: (0..groups).map(|key| (key, BTreeSet::new())).collect(),
            next_key: groups,
            histories: [History::new(), History::new()],
            open: vec![0; test.workers()],
        }
    }
}

impl WorkloadSpec for LinKv {
    fn request(&mut self, worker: usize, _: Time, rng: &mut Rng) -> Request {
        let (key, processes) = &mut self.groups[worker / (2 * self.nodes)];
        if processes.len() >= MAX_PROCESSES {
            (*key, *processes) = (self.next_key, BTreeSet::new());
            self.next_key += 1;
        }
        let is_write = rng.below(3) == 0;
        let from = rng.below(5);
        let to = rng.below(5);
        if worker % (2 * self.nodes) < self.nodes {
            let rpc = Rpc::new("read", json!({"key": key}), &["value"]);
            Request {
                is_read_only: true,
                ..Request::new(json!([key, null]), rpc)
            }
        } else if is_write {
            let rpc = Rpc::new("write", json!({"key": key, "value": to}), &[]);
            Request::new(json!([key, to]), rpc)
        } else {
            let rpc = Rpc::new("cas", json!({"key": key, "from": from, "to": to}), &[]);
            Request::new(json!([key, [from, to]]), rpc)
        }
    }

    fn invoked(&mut self, operation: &Operation) {
        let (_, processes) = &mut self.groups[operation.worker / (2 * self.nodes)];
        processes.insert(operation.process);
        for history in &mut self.histories {
            let [key, value] = [0, 1].map(|at| operation.value[at].clone());
            self.open[operation.worker] = invoke(history, operation, key, value);
        }
    }

    fn reply(&mut self, operation: &Operation, body: Body) -> Result<Reply, String> {
        Ok(Reply::Done(match operation.f {
            "read" => json!([operation.value[0], take(body, "value")]),
            _ => operation.value.clone(),
        }))
    }

    fn completed(&mut self, operation: &Operation, outcome: &Outcome, _: HistoryPoint) {
        let nothing = Outcome::Ok(Value::Null);
        let strict = match outcome {
            Outcome::Fail(Problem::Error { code, .. })
                if operation.f == "read" && *code == Problem::KEY_DOES_NOT_EXIST =>
            {
                &nothing
            }
            other => other,
        };
        for (history, outcome) in self.histories.iter_mut().zip([outcome, strict]) {
            let outcome = outcome.for_checker(|value| value[1].clone());
            history.complete(self.open[operation.worker], outcome);
        }
    }

    fn check(&self) -> Findings {
        let mut findings = Findings::default();
        let checker = Checker::new(Datatype::Kv);
        let check = |history: &History, judgement: &mut Judgement| {
            judge(&anomalies(&checker, history, judgement), judgement)
        };
        let found = check(&self.histories[0], &mut findings.maelstrom);
        if findings.maelstrom.verdict == Verdict::Valid {
            check(&self.histories[1], &mut findings.strict);
        }
        findings.details = json!({"anomalies": found, "key_count": self.next_key});
        findings
    }
}
