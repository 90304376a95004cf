//! Long and hard histories.

use peerglass_history::Consistency::{Linearizable, Sequential, StrictSerializable};
use peerglass_history::Datatype::{Kv, ListAppend, Register};
use peerglass_history::{Checker, History, Outcome, Verdict};
use serde_json::{Value, json};

use crate::{check, serial};

const LONG: usize = 30_000;

/// Runs `test` on a stack that no recursion over a long history would fit in.
fn on_small_stack(test: fn()) {
    let thread = std::thread::Builder::new().stack_size(256 << 10);
    thread.spawn(test).unwrap().join().unwrap();
}

#[test]
fn a_long_history_is_searched_to_its_end_and_back() {
    on_small_stack(|| {
        let writes = (0..LONG).map(|value| json!([0, ["write", value], null]));
        let history = serial(Register, &writes.chain([json!([0, "read", 0])]).collect());
        for consistency in [Linearizable, Sequential] {
            let verdict = check(&history, Register, consistency);
            assert_eq!(verdict.anomalies()[0].impossible, [LONG]);
            assert!(verdict.to_string().lines().count() < 12);
        }
    });
}

#[test]
fn a_long_chain_of_transactions_gives_a_short_cycle() {
    on_small_stack(|| {
        let appends = (0..LONG).map(|key| json!([0, [["append", key, 1]], null]));
        let stale = json!([0, [["r", 0]], [["r", 0, []]]]);
        let history = serial(ListAppend, &appends.chain([stale]).collect());
        let verdict = check(&history, ListAppend, StrictSerializable);
        assert_eq!(verdict.anomalies()[0].operations, [LONG, 0]);
    });
}

#[test]
fn a_hard_key_is_undecided_and_hides_no_violation_on_another() {
    let mut history = History::new();
    let read = |history: &mut History, key: &str| {
        let read = history.invoke(0, "get", json!(key), Value::Null);
        history.complete(read, Outcome::Ok(json!("never written")));
    };
    for process in 1..30 {
        history.invoke(process, "append", json!("hard"), json!(process));
    }
    read(&mut history, "hard");
    let checker = Checker::new(Kv).steps(20_000);
    assert_eq!(checker.check(&history).unwrap(), Verdict::Undecided);
    read(&mut history, "easy");
    assert_eq!(checker.check(&history).unwrap().anomalies()[0].key, "easy");
}
