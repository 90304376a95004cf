//! `broadcast` and `g-set`: the values 0, 1, 2, … are added to a set that every node must learn.
//!
//! Maelstrom follows each value through the reads, in the order of their invocation:
//!
//! ```text
//!   add ──▶ known ─────── absent ── present ── absent ── present ── present
//!             ╰───────── stable latency ─────────╯
//! ```
//!
//! A value is *stable* if the last read has it, and *lost* if the last read lacks it although it
//! was known before. So only one node's final read decides. The stricter rule asks for every
//! acknowledged value in every final read.

use peerglass_core::{Rng, Time};
use serde_json::{Value, json};

use super::{
    Body, EXAMPLES, Findings, HistoryPoint, Operation, Outcome, Reply, Request, Rpc, WorkloadSpec,
    preview, take,
};
use crate::report::Judgement;
use crate::{Test, Workload};

/// The maximum number of lost or unread values that the results list.
const LISTED: usize = 256;

#[derive(Debug)]
pub(super) struct Set {
    is_broadcast: bool,
    nodes: Vec<String>,
    /// The elements, indexed by value.
    elements: Vec<Element>,
    strict: Judgement,
    /// Whether a read had a value that was never added.
    has_unexpected: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Element {
    is_acknowledged: bool,
    /// Whether the value's add ended in `fail`, so that no read may contain it.
    is_refused: bool,
    /// The first completion of the value's add or of a read that contains it.
    known: Option<HistoryPoint>,
    /// The latest invocations of a read with it, and of one without it.
    present: Option<HistoryPoint>,
    absent: Option<HistoryPoint>,
}

impl Element {
    /// Returns the stable latency in milliseconds, if the value is stable.
    fn latency(&self) -> Option<u64> {
        let known = self.known.filter(|_| self.present > self.absent)?;
        let latency = self.absent.map(|absent| absent.time.since(known.time));
        Some(latency.unwrap_or_default().as_millis() as u64)
    }

    fn is_lost(&self) -> bool {
        self.known.is_some() && self.absent > self.present && self.absent > self.known
    }
}

impl Set {
    pub(super) fn new(test: &Test) -> Self {
        Self {
            is_broadcast: test.workload == Workload::Broadcast,
            nodes: test.nodes.clone(),
            elements: Vec::new(),
            strict: Judgement::default(),
            has_unexpected: false,
        }
    }

    fn add(&mut self) -> Request {
        let value = self.elements.len();
        self.elements.push(Element::default());
        let rpc = if self.is_broadcast {
            Rpc::new("broadcast", json!({"message": value}), &[])
        } else {
            Rpc::new("add", json!({"element": value}), &[])
        };
        Request::new(value.into(), rpc)
    }

    fn read(&self) -> Request {
        Request {
            is_read_only: self.is_broadcast,
            ..Request::new(Value::Null, Rpc::new("read", json!({}), self.read_field()))
        }
    }

    fn read_field(&self) -> &'static [&'static str; 1] {
        if self.is_broadcast {
            &["messages"]
        } else {
            &["value"]
        }
    }

    fn index(&self, value: &Value) -> Option<usize> {
        let index = usize::try_from(value.as_u64()?).ok();
        index.filter(|index| *index < self.elements.len())
    }

    fn observe(&mut self, read: &Operation, values: &[Value], at: HistoryPoint) {
        let node = &self.nodes[read.worker % self.nodes.len()];
        let mut has = vec![false; self.elements.len()];
        let mut unexpected = None;
        for value in values {
            let index = self.index(value);
            if index.is_none_or(|index| self.elements[index].is_refused) {
                unexpected = Some(value);
            }
            index.into_iter().for_each(|index| has[index] = true);
        }
        if let Some(value) = unexpected.map(preview) {
            let problem = format!("{node} returned {value}, which was never added");
            self.has_unexpected = true;
            self.strict.reject(problem);
        }
        for (element, has) in self.elements.iter_mut().zip(&has) {
            if *has {
                element.known.get_or_insert(at);
                element.present = element.present.max(Some(read.invoked));
            } else {
                element.absent = element.absent.max(Some(read.invoked));
            }
        }
        let is_missing = |value: &usize| !has[*value] && self.elements[*value].is_acknowledged;
        let mut missing = (0..has.len()).filter(is_missing);
        if let Some(first) = missing.next().filter(|_| read.is_final) {
            let count = 1 + missing.count();
            self.strict.reject(format!(
                "the final read of {node} lacks {count} of the acknowledged values, such as {first}"
            ));
        }
    }

    fn values(&self, is_wanted: impl Fn(&Element) -> bool) -> Vec<usize> {
        let values = 0..self.elements.len();
        values.filter(|it| is_wanted(&self.elements[*it])).collect()
    }
}

impl WorkloadSpec for Set {
    fn request(&mut self, _: usize, _: Time, rng: &mut Rng) -> Request {
        if rng.chance(0.5) {
            self.add()
        } else {
            self.read()
        }
    }

    fn update(&mut self) -> Option<Request> {
        Some(self.add())
    }

    fn final_request(&mut self, _: usize, round: u32) -> Option<Request> {
        (round == 0).then(|| self.read())
    }

    fn reply(&mut self, operation: &Operation, body: Body) -> Result<Reply, String> {
        let [field] = self.read_field();
        match take(body, field) {
            _ if operation.f != "read" => Ok(Reply::Done(operation.value.clone())),
            // Go encodes an empty slice as null.
            Value::Null => Ok(Reply::Done(json!([]))),
            values @ Value::Array(_) => Ok(Reply::Done(values)),
            _ => Err(format!("`{field}` must be an array")),
        }
    }

    fn completed(&mut self, operation: &Operation, outcome: &Outcome, at: HistoryPoint) {
        match (self.index(&operation.value), outcome) {
            (Some(added), Outcome::Ok(_)) => {
                self.elements[added].is_acknowledged = true;
                self.elements[added].known.get_or_insert(at);
            }
            (Some(added), Outcome::Fail(_)) => self.elements[added].is_refused = true,
            (None, Outcome::Ok(Value::Array(values))) => self.observe(operation, values, at),
            (None, Outcome::Fail(problem) | Outcome::Info(problem)) if operation.is_final => {
                let node = &self.nodes[operation.worker % self.nodes.len()];
                let problem = format!("the final read of {node} failed: {problem}");
                self.strict.mark_unknown(problem);
            }
            _ => {}
        }
    }

    fn check(&self) -> Findings {
        let mut latencies = Vec::from_iter(self.elements.iter().filter_map(Element::latency));
        latencies.sort_unstable();
        let lost = self.values(Element::is_lost);
        let stale = self.values(|element| element.latency() > Some(0));
        let never_read = self.values(|element| element.latency().is_none() && !element.is_lost());
        let mut maelstrom = Judgement::default();
        if let Some(first) = lost.first() {
            let count = lost.len();
            let all = self.elements.len();
            maelstrom.reject(format!("{count} of {all} values are lost, such as {first}"));
        } else if latencies.is_empty() {
            maelstrom.mark_unknown("no value was both added and read".to_owned());
        }
        let mut details = json!({
            "attempt_count": self.elements.len(),
            "stable_count": latencies.len(),
            "lost_count": lost.len(),
            "lost": lost[..lost.len().min(LISTED)],
            "stale_count": stale.len(),
            "stale": stale[..stale.len().min(EXAMPLES)],
            "never_read_count": never_read.len(),
            "never_read": never_read[..never_read.len().min(LISTED)],
        });
        if let Some(last) = latencies.len().checked_sub(1) {
            for quantile in [0.0, 0.5, 0.95, 0.99, 1.0] {
                let at = last.min((quantile * latencies.len() as f64) as usize);
                details["stable_latencies"][quantile.to_string()] = latencies[at].into();
            }
        }
        Findings {
            maelstrom,
            strict: self.strict.clone(),
            details,
            depend_on_time: [true, !self.has_unexpected],
            note: None,
        }
    }
}
