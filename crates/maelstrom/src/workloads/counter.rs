//! `g-counter` and `pn-counter`: every final read must be the sum of all acknowledged adds and of
//! some of those whose outcome is unknown.

use peerglass_core::{Rng, Time};
use serde_json::{Value, json};

use super::{
    Body, EXAMPLES, Findings, HistoryPoint, Operation, Outcome, Reply, Request, Rpc, WorkloadSpec,
    take,
};
use crate::report::Judgement;
use crate::{Test, Workload};

#[derive(Debug)]
pub(super) struct Counter {
    only_grows: bool,
    nodes: Vec<String>,
    /// The possible sums, as sorted inclusive ranges with gaps between them.
    acceptable: Vec<[i64; 2]>,
    /// The node and the value of each final read.
    final_reads: Vec<(usize, i64)>,
    strict: Judgement,
}

impl Counter {
    pub(super) fn new(test: &Test) -> Self {
        Self {
            only_grows: test.workload == Workload::GCounter,
            nodes: test.nodes.clone(),
            acceptable: vec![[0, 0]],
            final_reads: Vec::new(),
            strict: Judgement::default(),
        }
    }

    fn add(&mut self, delta: i64, is_certain: bool) {
        let shifted = self.acceptable.iter().map(|it| it.map(|end| end + delta));
        let mut ranges = Vec::from_iter(shifted);
        if !is_certain {
            ranges.extend(&self.acceptable);
            ranges.sort_unstable();
            ranges.dedup_by(|next, kept| {
                let touches = next[0] <= kept[1] + 1;
                if touches {
                    kept[1] = kept[1].max(next[1]);
                }
                touches
            });
        }
        self.acceptable = ranges;
    }
}

fn read() -> Request {
    Request::new(Value::Null, Rpc::new("read", json!({}), &["value"]))
}

fn add(delta: i64) -> Request {
    Request::new(delta.into(), Rpc::new("add", json!({"delta": delta}), &[]))
}

impl WorkloadSpec for Counter {
    fn request(&mut self, _: usize, _: Time, rng: &mut Rng) -> Request {
        loop {
            if rng.chance(0.5) {
                return read();
            }
            let delta = rng.below(10) as i64 - 5;
            if delta >= 0 || !self.only_grows {
                return add(delta);
            }
        }
    }

    fn update(&mut self) -> Option<Request> {
        Some(add(1))
    }

    fn final_request(&mut self, _: usize, round: u32) -> Option<Request> {
        (round == 0).then(read)
    }

    fn reply(&mut self, operation: &Operation, body: Body) -> Result<Reply, String> {
        match take(body, "value") {
            _ if operation.f == "add" => Ok(Reply::Done(operation.value.clone())),
            value if value.is_i64() => Ok(Reply::Done(value)),
            _ => Err("`value` must be an integer".to_owned()),
        }
    }

    fn completed(&mut self, operation: &Operation, outcome: &Outcome, _: HistoryPoint) {
        let node = operation.worker % self.nodes.len();
        match (operation.value.as_i64(), outcome) {
            (Some(delta), Outcome::Ok(_)) => self.add(delta, true),
            (Some(delta), Outcome::Info(_)) => self.add(delta, false),
            _ if !operation.is_final => {}
            (_, Outcome::Ok(value)) => self.final_reads.extend(value.as_i64().map(|it| (node, it))),
            (_, Outcome::Fail(problem) | Outcome::Info(problem)) => {
                let problem = format!("the final read of {} failed: {problem}", self.nodes[node]);
                self.strict.mark_unknown(problem);
            }
        }
    }

    fn check(&self) -> Findings {
        let examples = &self.acceptable[..self.acceptable.len().min(EXAMPLES)];
        let expected = examples.iter().map(|[low, high]| match high - low {
            0 => low.to_string(),
            _ => format!("{low} to {high}"),
        });
        let expected = Vec::from_iter(expected).join(" or ");
        let mut maelstrom = Judgement::default();
        for (node, value) in &self.final_reads {
            let mut ranges = self.acceptable.iter();
            if !ranges.any(|[low, high]| (low..=high).contains(&value)) {
                let node = &self.nodes[*node];
                maelstrom.reject(format!(
                    "the final read of {node} is {value}, not {expected}"
                ));
            }
        }
        if self.final_reads.is_empty() {
            maelstrom
                .mark_unknown("no final read succeeded, so the sum was not checked".to_owned());
        }
        // Delays can explain a grow-only counter that is too low, but not one that is too high.
        let highest = self.acceptable.last().map_or(0, |[_, high]| *high);
        let is_too_high = self.only_grows && self.final_reads.iter().any(|it| it.1 > highest);
        let details = json!({
            "errors": maelstrom.problems,
            "final_reads": Vec::from_iter(self.final_reads.iter().map(|(_, value)| value)),
            "acceptable": examples,
        });
        Findings {
            maelstrom,
            strict: self.strict.clone(),
            details,
            depend_on_time: [!is_too_high, false],
            note: None,
        }
    }
}
