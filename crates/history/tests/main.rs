//! The integration tests of this crate, in one program so that it is linked once.

#![allow(
    clippy::unwrap_used,
    reason = "the helpers of tests may panic as tests do"
)]

mod bank;
mod brute_force;
mod evidence;
mod explanations;
mod isolation;
mod linear;
mod reading;
mod scale;

use peerglass_history::{Checker, Consistency, Datatype, History, Operation, Verdict};
use serde_json::Value;

/// Returns a history whose operations happen one after the other. Each row is a process, a command
/// and its result.
fn serial(datatype: Datatype, rows: &Value) -> History {
    let mut history = History::new();
    for row in rows.as_array().unwrap() {
        let operation = history.invoke_command(row[0].as_u64().unwrap(), datatype, &row[1]);
        history.complete_command(operation, datatype, row[2].clone());
    }
    history
}

fn check(history: &History, datatype: Datatype, consistency: Consistency) -> Verdict {
    let checker = Checker::new(datatype).consistency(consistency);
    checker.check(history).unwrap()
}

/// The oracle: tries every order of all completed operations and some of the unknown ones.
fn has_order<S>(
    left: &[&Operation],
    state: &S,
    must_precede: &dyn Fn(&Operation, &Operation) -> bool,
    apply: &dyn Fn(&S, &Operation) -> Option<S>,
) -> bool {
    left.iter().all(|it| it.end.is_none())
        || (0..left.len()).any(|at| {
            let mut rest = left.to_vec();
            let next = rest.remove(at);
            !rest.iter().any(|other| must_precede(other, next))
                && apply(state, next).is_some_and(|it| has_order(&rest, &it, must_precede, apply))
        })
}
