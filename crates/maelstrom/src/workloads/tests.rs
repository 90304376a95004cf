//! The checkers on histories that are written by hand.

use super::*;
use crate::Verdict;

/// Feeds operations to a workload, one entry of the history every 10 ms.
struct Script {
    spec: Box<dyn WorkloadSpec>,
    index: u64,
}

impl Script {
    fn new(workload: Workload) -> Self {
        let spec = workload.spec(&Test::new(workload, ""));
        Self { spec, index: 0 }
    }

    fn moment(&mut self) -> HistoryPoint {
        self.index += 1;
        HistoryPoint {
            index: self.index,
            time: Time::from_millis(10 * self.index),
        }
    }

    fn run(&mut self, f: &'static str, value: Value, is_final: bool, outcome: Outcome) {
        let operation = Operation {
            f,
            value,
            worker: 0,
            process: 0,
            invoked: self.moment(),
            is_final,
        };
        self.spec.invoked(&operation);
        let at = self.moment();
        self.spec.completed(&operation, &outcome, at);
    }

    fn add(&mut self, outcome: Outcome) {
        let request = self.spec.update().unwrap();
        self.run(request.f, request.value, false, outcome);
    }

    fn read(&mut self, is_final: bool, value: Value) {
        self.run("read", Value::Null, is_final, Outcome::Ok(value));
    }

    fn verdicts(&self) -> [Verdict; 2] {
        let findings = self.spec.check();
        [findings.maelstrom.verdict, findings.strict.verdict]
    }
}

const OK: Outcome = Outcome::Ok(Value::Null);
const TIMEOUT: Outcome = Outcome::Info(Problem::Timeout);

#[test]
fn stable_latency_ends_with_the_last_read_that_lacks_the_value() {
    let mut script = Script::new(Workload::Broadcast);
    script.add(OK);
    for values in [json!([]), json!([0]), json!([]), json!([0])] {
        script.read(false, values);
    }
    // Acknowledged at 20 ms; the third read began at 70 ms.
    let details = script.spec.check().details;
    assert_eq!(details["stable_latencies"]["0.5"], 50);
    assert_eq!(details["stale_count"], 1);
}

#[test]
fn only_the_strict_rule_looks_at_every_final_read() {
    let mut script = Script::new(Workload::Broadcast);
    script.add(OK);
    script.read(true, json!([]));
    assert_eq!(script.verdicts(), [Verdict::Invalid; 2]);
    script.read(true, json!([0]));
    assert_eq!(script.verdicts(), [Verdict::Valid, Verdict::Invalid]);
}

#[test]
fn a_value_that_timed_out_may_be_missing_until_it_is_read() {
    let mut script = Script::new(Workload::GSet);
    script.add(TIMEOUT);
    script.read(true, json!([]));
    assert_eq!(script.verdicts(), [Verdict::Unknown, Verdict::Valid]);
    script.read(false, json!([0]));
    script.read(false, json!([]));
    assert_eq!(script.verdicts(), [Verdict::Invalid, Verdict::Valid]);
}

#[test]
fn an_invented_value_fails_the_strict_rule() {
    let mut script = Script::new(Workload::GSet);
    script.add(OK);
    script.read(true, json!([0, 1]));
    assert_eq!(script.spec.check().depend_on_time, [true, false]);
    assert_eq!(script.verdicts(), [Verdict::Valid, Verdict::Invalid]);
}

#[test]
fn a_counter_may_include_any_subset_of_the_uncertain_adds() {
    let uncertain = [4, -5, 4, 1];
    let sum = |subset: u32| -> i64 {
        (0..4)
            .map(|at| uncertain[at] * i64::from(subset >> at & 1))
            .sum()
    };
    for value in -10..20 {
        let mut script = Script::new(Workload::PnCounter);
        script.run("add", json!(3), false, OK);
        script.run("add", json!(2), false, Outcome::Fail(Problem::Timeout));
        for delta in uncertain {
            script.run("add", json!(delta), false, TIMEOUT);
        }
        script.read(true, json!(value));
        let is_possible = (0..16).any(|subset| 3 + sum(subset) == value);
        assert_eq!(
            script.verdicts()[0] == Verdict::Valid,
            is_possible,
            "{value}"
        );
    }
}

#[test]
fn a_slow_machine_cannot_explain_a_sum_above_all_adds() {
    for (value, depends_on_time) in [(2, true), (4, false)] {
        let mut script = Script::new(Workload::GCounter);
        script.run("add", json!(3), false, OK);
        script.read(true, json!(value));
        assert_eq!(script.spec.check().depend_on_time[0], depends_on_time);
    }
}

#[test]
fn a_counter_without_a_final_read_is_unknown() {
    let mut script = Script::new(Workload::GCounter);
    script.add(OK);
    script.run("read", Value::Null, true, TIMEOUT);
    assert_eq!(script.verdicts(), [Verdict::Unknown; 2]);
}

#[test]
fn a_missing_key_after_a_write_fails_only_the_strict_rule() {
    let mut script = Script::new(Workload::LinKv);
    let missing = Outcome::Fail(Problem::Error {
        code: Problem::KEY_DOES_NOT_EXIST,
        text: String::new(),
    });
    script.run("read", json!([0, null]), false, missing.clone());
    script.run("write", json!([0, 1]), false, Outcome::Ok(json!([0, 1])));
    assert_eq!(script.verdicts(), [Verdict::Valid; 2]);
    script.run("read", json!([0, null]), false, missing);
    assert_eq!(script.verdicts(), [Verdict::Valid, Verdict::Invalid]);
}

#[test]
fn keys_are_skewed_and_retire_with_unique_values() {
    let mut keys = keys::Keys::new(&Test::new(Workload::Kafka, ""));
    let mut rng = Rng::new(1);
    let last = (0..4000).filter(|_| keys.read(&mut rng) == 9).count();
    assert!((1850..2150).contains(&last), "{last}");
    let writes = std::collections::BTreeSet::from_iter((0..4000).map(|_| keys.write(&mut rng)));
    assert_eq!(writes.len(), 4000);
    assert!(writes.iter().all(|(_, value)| (1..=16).contains(value)));
}
