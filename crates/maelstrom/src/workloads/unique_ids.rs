//! `unique-ids`: no id, which may be any JSON, is generated twice.

use std::collections::BTreeMap;

use peerglass_core::{Rng, Time};
use serde_json::{Value, json};

use super::{
    Body, EXAMPLES, Findings, HistoryPoint, Operation, Outcome, Reply, Request, Rpc, WorkloadSpec,
    take,
};
use crate::message::truncated;

#[derive(Debug, Default)]
pub(super) struct UniqueIds {
    attempts: u64,
    /// The number of times that each id was returned, by its canonical text.
    counts: BTreeMap<String, u64>,
}

impl WorkloadSpec for UniqueIds {
    fn request(&mut self, _: usize, _: Time, _: &mut Rng) -> Request {
        self.attempts += 1;
        Request::new(Value::Null, Rpc::new("generate", json!({}), &["id"]))
    }

    fn reply(&mut self, _: &Operation, body: Body) -> Result<Reply, String> {
        Ok(Reply::Done(take(body, "id")))
    }

    fn completed(&mut self, _: &Operation, outcome: &Outcome, _: HistoryPoint) {
        if let Outcome::Ok(id) = outcome {
            *self.counts.entry(id.to_string()).or_default() += 1;
        }
    }

    fn check(&self) -> Findings {
        let mut findings = Findings::default();
        let duplicated = self.counts.iter().filter(|(_, count)| **count > 1);
        let examples = duplicated.clone().take(EXAMPLES).map(|(id, count)| {
            let id = truncated(id, 200);
            let problem = format!("the id {id} was generated {count} times");
            findings.maelstrom.reject(problem);
            json!({"id": id, "count": count})
        });
        findings.details = json!({
            "duplicated": Vec::from_iter(examples),
            "duplicated_count": duplicated.count(),
            "attempted_count": self.attempts,
            "acknowledged_count": self.counts.values().sum::<u64>(),
        });
        findings
    }
}
