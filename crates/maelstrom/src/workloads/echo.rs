//! `echo`: every request must get its value back.

use peerglass_core::{Rng, Time};
use serde_json::{Value, json};

use super::{
    Body, Findings, HistoryPoint, Operation, Outcome, Problem, Reply, Request, Rpc, WorkloadSpec,
    preview, take,
};
use crate::report::Judgement;

#[derive(Debug, Default)]
pub(super) struct Echo {
    judgement: Judgement,
    has_wrong_reply: bool,
}

impl WorkloadSpec for Echo {
    fn request(&mut self, _: usize, _: Time, rng: &mut Rng) -> Request {
        let value = Value::from(format!("Please echo {}", rng.below(128)));
        let rpc = Rpc::new("echo", json!({"echo": value}), &["echo"]);
        Request::new(value, rpc)
    }

    fn reply(&mut self, _: &Operation, body: Body) -> Result<Reply, String> {
        Ok(Reply::Done(take(body, "echo")))
    }

    fn completed(&mut self, operation: &Operation, outcome: &Outcome, _: HistoryPoint) {
        let got = match outcome {
            Outcome::Ok(value) if *value == operation.value => return,
            Outcome::Ok(value) => preview(value),
            Outcome::Fail(problem) | Outcome::Info(problem) => problem.to_string(),
        };
        self.has_wrong_reply |= !matches!(outcome, Outcome::Info(Problem::Timeout));
        let problem = format!("expected the echo {}, but got {got}", operation.value);
        self.judgement.reject(problem);
    }

    fn check(&self) -> Findings {
        Findings {
            maelstrom: self.judgement.clone(),
            details: json!({"errors": self.judgement.problems}),
            depend_on_time: [!self.has_wrong_reply, false],
            ..Findings::default()
        }
    }
}
