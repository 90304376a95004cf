//! The workloads: what clients request, and how the history of their operations is judged.
//!
//! An operation is invoked, and then completes in one of three ways, named as in Jepsen: `ok`,
//! `fail` (it never happened) or `info` (it may happen at any later time). Its name, such as
//! `read`, is called `f`. *Final reads* are made after all faults have ended and the recovery time
//! has passed.
//!
//! A checker returns `Findings`, with one verdict under Maelstrom's rules and one under the
//! stricter rules. `depend_on_time` says for each whether a slow machine could explain its
//! violations.

mod counter;
mod echo;
mod kafka;
mod keys;
mod lin_kv;
mod set;
mod transactions;
mod unique_ids;

use std::fmt;

use peerglass_core::{Rng, Time};
use peerglass_history::{Anomaly, Checker, History};
use serde_json::{Map, Value, json};

use crate::message::truncated;
use crate::report::Judgement;
use crate::{Test, Workload};

/// The maximum number of examples in a list of the results.
const EXAMPLES: usize = 32;

/// The generator, client and checker of one workload.
pub(crate) trait WorkloadSpec {
    /// Returns the next request of `worker`.
    fn request(&mut self, worker: usize, now: Time, rng: &mut Rng) -> Request;

    /// Returns a request whose effect must reach every node, if the workload has such.
    fn update(&mut self) -> Option<Request> {
        None
    }

    /// Returns a request for after the recovery. It is called for each worker with the rounds 0, 1
    /// and so on, until it returns `None`.
    fn final_request(&mut self, _worker: usize, _round: u32) -> Option<Request> {
        None
    }

    fn invoked(&mut self, _operation: &Operation) {}

    /// Interprets a reply that has the expected type and fields. An error says what is wrong.
    fn reply(&mut self, operation: &Operation, body: Body) -> Result<Reply, String>;

    fn completed(&mut self, operation: &Operation, outcome: &Outcome, at: HistoryPoint);

    fn check(&self) -> Findings;
}

impl Workload {
    pub(crate) fn spec(self, test: &Test) -> Box<dyn WorkloadSpec> {
        match self {
            Self::Echo => Box::<echo::Echo>::default(),
            Self::UniqueIds => Box::<unique_ids::UniqueIds>::default(),
            Self::Broadcast | Self::GSet => Box::new(set::Set::new(test)),
            Self::GCounter | Self::PnCounter => Box::new(counter::Counter::new(test)),
            Self::LinKv => Box::new(lin_kv::LinKv::new(test)),
            Self::TxnListAppend | Self::TxnRwRegister => {
                Box::new(transactions::Transactions::new(test))
            }
            Self::Kafka => Box::new(kafka::Kafka::new(test)),
        }
    }

    /// Returns whether the workload is eventually consistent, and so is judged by reads after a
    /// recovery time.
    pub(crate) fn has_final_reads(self) -> bool {
        use Workload::{Broadcast, GCounter, GSet, Kafka, PnCounter};
        matches!(self, Broadcast | GSet | GCounter | PnCounter | Kafka)
    }

    /// Returns whether the checker's memory grows with the size of the replies.
    pub(crate) fn keeps_replies(self) -> bool {
        use Workload::{Broadcast, Echo, GSet};
        !matches!(self, Echo | Broadcast | GSet)
    }
}

pub(crate) type Body = Map<String, Value>;

/// A message to a node that expects the reply `{kind}_ok`.
#[derive(Clone, Debug)]
pub(crate) struct Rpc {
    pub(crate) kind: &'static str,
    /// The request's fields, as a JSON object.
    pub(crate) fields: Value,
    /// The fields that a successful reply must have.
    pub(crate) reply_fields: &'static [&'static str],
}

impl Rpc {
    pub(crate) fn new(
        kind: &'static str,
        fields: Value,
        reply_fields: &'static [&'static str],
    ) -> Self {
        Self {
            kind,
            fields,
            reply_fields,
        }
    }
}

/// An operation that a worker is about to invoke.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// The operation's name in the history.
    pub(crate) f: &'static str,
    pub(crate) value: Value,
    pub(crate) rpc: Rpc,
    /// Whether it changes nothing, so that a timeout counts as `fail`.
    pub(crate) is_read_only: bool,
    /// Whether the worker first becomes a new client and process.
    pub(crate) renews_client: bool,
}

impl Request {
    fn new(value: Value, rpc: Rpc) -> Self {
        Self {
            f: rpc.kind,
            value,
            rpc,
            is_read_only: false,
            renews_client: false,
        }
    }
}

/// The next step after a reply.
#[derive(Debug)]
pub(crate) enum Reply {
    /// The operation succeeded with this value.
    Done(Value),
    /// The operation needs another request.
    Continue(Rpc),
}

/// The position and time of an entry in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HistoryPoint {
    pub(crate) index: u64,
    pub(crate) time: Time,
}

#[derive(Clone, Debug)]
pub(crate) struct Operation {
    /// The operation's name in the history.
    pub(crate) f: &'static str,
    pub(crate) value: Value,
    pub(crate) worker: usize,
    /// The worker's identity in the history, which changes after every `info`.
    pub(crate) process: u64,
    pub(crate) invoked: HistoryPoint,
    /// Whether it was invoked in the phase of final reads.
    pub(crate) is_final: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Ok(Value),
    /// The operation had no effect.
    Fail(Problem),
    /// Indeterminate: the operation may have taken effect, or may still do so.
    Info(Problem),
}

impl Outcome {
    pub(crate) const NAMES: [&str; 3] = ["ok", "fail", "info"];

    /// Returns its position in [`Outcome::NAMES`].
    pub(crate) fn index(&self) -> usize {
        match self {
            Self::Ok(_) => 0,
            Self::Fail(_) => 1,
            Self::Info(_) => 2,
        }
    }

    fn for_checker(&self, result: impl FnOnce(&Value) -> Value) -> peerglass_history::Outcome {
        match self {
            Self::Ok(value) => peerglass_history::Outcome::Ok(result(value)),
            Self::Fail(_) => peerglass_history::Outcome::Fail,
            Self::Info(_) => peerglass_history::Outcome::Info,
        }
    }
}

/// The reason why an operation did not succeed.
#[derive(Clone, Debug)]
pub(crate) enum Problem {
    Timeout,
    Error { code: i64, text: String },
    Malformed(String),
}

impl Problem {
    pub(crate) const KEY_DOES_NOT_EXIST: i64 = 20;

    /// Returns whether the operation certainly did not happen.
    pub(crate) fn is_definite(&self) -> bool {
        const DEFINITE: [i64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
        matches!(self, Self::Error { code, .. } if DEFINITE.contains(code))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Timeout => f.write_str("timeout"),
            Self::Error { code, text } if text.is_empty() => write!(f, "error {code}"),
            Self::Error { code, text } => write!(f, "error {code} ({text})"),
            Self::Malformed(how) => write!(f, "malformed reply: {how}"),
        }
    }
}

/// The results of a workload's checker.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// The judgement by Maelstrom's own rules.
    pub(crate) maelstrom: Judgement,
    /// The stricter rules alone.
    pub(crate) strict: Judgement,
    /// The object `workload` of the results, without its verdict.
    pub(crate) details: Value,
    /// For `maelstrom` and `strict`, in that order: whether a correct node on a slow machine could
    /// cause the violations.
    pub(crate) depend_on_time: [bool; 2],
    /// A remark for the report's warnings.
    pub(crate) note: Option<&'static str>,
}

/// Returns a field that a reply is known to have.
fn take(mut body: Body, field: &str) -> Value {
    body.remove(field).unwrap_or_default()
}

/// Returns a value from a node as short text, for the results.
pub(crate) fn preview(value: &Value) -> String {
    truncated(&value.to_string(), 200).into_owned()
}

/// Records an invocation for the checkers of `peerglass_history`, and returns its index there.
fn invoke(history: &mut History, operation: &Operation, key: Value, value: Value) -> usize {
    let index = history.invoke(operation.process, operation.f, key, value);
    history.set_label(index, format!("operation {}", operation.invoked.index));
    index
}

/// Returns the anomalies of a history. If the check has no result, `judgement` becomes unknown.
fn anomalies(checker: &Checker, history: &History, judgement: &mut Judgement) -> Vec<Anomaly> {
    match checker.check(history) {
        Ok(verdict) if verdict.is_valid() || !verdict.anomalies().is_empty() => {
            return verdict.anomalies().to_vec();
        }
        Ok(_) => {
            judgement.mark_unknown("the checker gave up: lower the rate or the concurrency".into())
        }
        Err(error) => judgement.mark_unknown(format!("the history cannot be checked: {error}")),
    }
    Vec::new()
}

/// Adds anomalies to `judgement`, and returns them as the results list them.
fn judge(anomalies: &[Anomaly], judgement: &mut Judgement) -> Vec<Value> {
    let anomalies = anomalies.iter().take(EXAMPLES).map(|anomaly| {
        judgement.reject(anomaly.explanation.clone());
        json!({"type": anomaly.name, "explanation": truncated(&anomaly.explanation, 4000)})
    });
    anomalies.collect()
}

#[cfg(test)]
mod tests;
