//! Random histories of up to seven operations, against a search of all their orders.

use peerglass_core::Rng;
use peerglass_history::Consistency::{Eventual, Linearizable, ReadYourWrites, Sequential};
use peerglass_history::Datatype::{self, Counter, Kv, Lock, Queue, Register, Set};
use peerglass_history::{Checker, History, Operation, Outcome, Verdict};
use serde_json::{Value, json};

use crate::{check, has_order};

/// Two objects, each a list of numbers. A register, a counter or a lock holds at most one.
type State = [Vec<u64>; 2];

/// Applies an operation to the state and returns its result, or `None` if it would block.
fn execute(datatype: Datatype, state: &mut State, operation: &Operation) -> Option<Value> {
    let object = &mut state[usize::from(operation.key == 1)];
    let number = operation.value.as_u64();
    match (datatype, &*operation.f) {
        (Counter, "read") => return Some(json!(object.iter().sum::<u64>())),
        (Kv | Set, "read") => return Some(json!(object)),
        (_, "read") => return Some(json!(object.first())),
        (Kv, "write") => *object = vec![operation.value[0].as_u64()?],
        (_, "write") => *object = vec![number?],
        (_, "cas") if object.first().copied() != operation.value[0].as_u64() => {
            return Some(json!(false));
        }
        (_, "cas") => *object = vec![operation.value[1].as_u64()?],
        (Set, "add") => {
            object.push(number?);
            object.sort_unstable();
            object.dedup();
        }
        (_, "dequeue") => return Some(json!((!object.is_empty()).then(|| object.remove(0)))),
        (_, "acquire") => object.is_empty().then(|| object.push(1))?,
        (_, "release") => drop(object.pop()?),
        _ => object.push(number?),
    }
    Some(json!(true))
}

fn request(datatype: Datatype, rng: &mut Rng) -> (&'static str, Value) {
    let (one, other) = (rng.below(3), rng.below(3));
    match (datatype, rng.below(4)) {
        (Lock, 0 | 1) => ("acquire", Value::Null),
        (Lock, _) => ("release", Value::Null),
        (Queue, 0 | 1) => ("dequeue", Value::Null),
        (Queue, _) => ("enqueue", json!(one)),
        (_, 0 | 1) => ("read", Value::Null),
        (Counter | Set, _) => ("add", json!(one)),
        (Kv, 2) => ("append", json!(one)),
        (Kv, _) => ("write", json!([one])),
        (_, 2) => ("cas", json!([one, other])),
        _ => ("write", json!(one)),
    }
}

/// Generates a history of three clients and a store that sometimes answers from a stale state.
fn generate(datatype: Datatype, seed: u64) -> History {
    let mut rng = Rng::new(seed);
    let mut history = History::new();
    let mut open = [None; 3];
    let mut states = vec![State::default()];
    let keys = 1 + seed % 2;
    for _ in 0..16 {
        let process = rng.index(3);
        let Some(index) = open[process].take() else {
            if history.operations().len() < 7 {
                let (f, value) = request(datatype, &mut rng);
                let key = json!(rng.below(keys));
                open[process] = Some(history.invoke(process as u64, f, key, value));
            }
            continue;
        };
        let stale = rng.index(states.len());
        let mut state = states[if rng.chance(0.5) {
            stale
        } else {
            states.len() - 1
        }]
        .clone();
        let result = execute(datatype, &mut state, &history.operations()[index]);
        states.push(state);
        let outcome = match rng.below(12) {
            0 => Outcome::Info,
            1 => Outcome::Fail,
            _ => result.map_or(Outcome::Fail, Outcome::Ok),
        };
        history.complete(index, outcome);
    }
    history
}

fn oracle(datatype: Datatype, history: &History, is_real_time: bool) -> bool {
    let operations = history.operations().iter();
    let operations: Vec<_> = operations
        .filter(|operation| operation.outcome != Outcome::Fail)
        .collect();
    let must_precede = |first: &Operation, second: &Operation| {
        first.end.is_some_and(|end| end < second.start)
            && (is_real_time || first.process == second.process)
    };
    let apply = |state: &State, operation: &Operation| {
        let mut state = state.clone();
        let result = execute(datatype, &mut state, operation)?;
        (operation.result().is_none_or(|it| *it == result)).then_some(state)
    };
    has_order(&operations, &State::default(), &must_precede, &apply)
}

#[test]
fn verdicts_agree_with_a_search_of_all_orders() {
    for datatype in [Register, Kv, Counter, Queue, Lock, Set] {
        // Histories that are neither, only sequential, and linearizable.
        let mut counts = [0; 3];
        let seeds = test_support::seeds(0..2000);
        for seed in seeds.clone() {
            let history = generate(datatype, seed);
            let mut holding = 0;
            for consistency in [Linearizable, Sequential] {
                let verdict = check(&history, datatype, consistency);
                let is_valid = oracle(datatype, &history, consistency == Linearizable);
                let expected = if is_valid { "valid" } else { "violated" };
                assert_eq!(verdict.name(), expected, "{consistency} {history:#?}");
                assert!(
                    verdict
                        .anomalies()
                        .iter()
                        .all(|anomaly| !anomaly.impossible.is_empty())
                );
                holding += usize::from(is_valid);
            }
            counts[holding] += 1;
        }
        let has_all = counts.iter().all(|it| *it > 20);
        assert!(has_all || seeds.start > 0, "{datatype}: {counts:?}");
    }
}

/// Generates a history of a queue or a set whose operations take effect between their invocations
/// and their completions. Items are distinct, and a result is wrong with the probability `errors`.
fn concurrent(datatype: Datatype, seed: u64, count: usize, errors: f64) -> History {
    let mut rng = Rng::new(seed);
    let mut history = History::new();
    let mut state = State::default();
    let mut open = [const { None }; 5];
    let clients = 2 + seed as usize % 4;
    let (update, read) = match datatype {
        Queue => ("enqueue", "dequeue"),
        _ => ("add", "read"),
    };
    let mut past = vec![state.clone()];
    while history.operations().len() < count || open.iter().any(Option::is_some) {
        let process = rng.index(clients);
        let begun = history.operations().len();
        open[process] = match open[process].take() {
            None if begun == count => None,
            None => {
                let (f, value) = match rng.chance(if 2 * begun < count { 0.7 } else { 0.3 }) {
                    true => (update, json!(begun)),
                    false => (read, Value::Null),
                };
                Some((history.invoke(process as u64, f, Value::Null, value), None))
            }
            Some(_) if rng.chance(0.05) => None,
            Some((index, None)) => {
                let operation = &history.operations()[index];
                if rng.chance(errors) {
                    state = past[rng.index(past.len())].clone();
                    let lost = rng.index(state[0].len() + 1);
                    state[0] = [&state[0][lost..], &state[0][..lost.saturating_sub(1)]].concat();
                    if datatype == Set {
                        state[0].sort_unstable();
                    }
                }
                let result = execute(datatype, &mut state, operation);
                past.push(state.clone());
                Some((index, result))
            }
            Some((index, Some(result))) => {
                history.complete(index, Outcome::Ok(result));
                None
            }
        };
    }
    history
}

#[test]
fn queues_and_sets_of_distinct_items_agree_with_a_search_of_all_orders() {
    for datatype in [Queue, Set] {
        let mut valid = 0;
        let mut reasons = std::collections::BTreeSet::new();
        for seed in test_support::seeds(0..4000) {
            let history = concurrent(datatype, seed, 8, 0.25);
            let verdict = check(&history, datatype, Linearizable);
            let expected = oracle(datatype, &history, true);
            assert_eq!(
                verdict.is_valid(),
                expected,
                "seed {seed}: {verdict} {history:#?}"
            );
            valid += usize::from(expected);
            let reason = verdict.to_string().lines().nth(2).map(str::to_owned);
            reasons.extend(reason.map(|it| it.replace(char::is_numeric, "")));
        }
        assert!((500..3500).contains(&valid), "{datatype}: {valid}");
        assert!(reasons.len() >= 3, "{datatype}: {reasons:?}");
    }
}

#[test]
fn long_histories_of_five_clients_are_decided_for_queues_and_sets() {
    for datatype in [Queue, Set] {
        for (errors, expected) in [(0.0, "valid"), (0.005, "violated")] {
            let history = concurrent(datatype, 3, 2000, errors);
            let verdict = Checker::new(datatype).steps(4000).check(&history).unwrap();
            assert_eq!(verdict.name(), expected, "{datatype}");
        }
    }
}

#[test]
fn an_eventual_set_may_be_stale_until_its_last_read() {
    let anomaly = |first: Value, last: Value| {
        let rows = json!([
            [0, ["add", 1], null],
            [1, ["add", 2], ":info"],
            [2, ["add", 3], ":fail"],
            [3, "read", first],
            [4, "read", last]
        ]);
        let verdict = check(&crate::serial(Set, &rows), Set, Eventual);
        verdict.anomalies().first().map(|it| it.name.clone())
    };
    assert_eq!(anomaly(json!([]), json!([1])), None);
    assert_eq!(anomaly(json!([2]), json!([2, 1])), None);
    assert_eq!(anomaly(json!([]), json!([2])).unwrap(), "lost-element");
    assert_eq!(anomaly(json!([2]), json!([1])).unwrap(), "lost-element");
    assert_eq!(
        anomaly(json!([3]), json!([1])).unwrap(),
        "unexpected-element"
    );
    for seed in test_support::seeds(0..500) {
        let history = generate(Set, seed);
        assert!(
            check(&history, Set, Eventual).is_valid() || !oracle(Set, &history, true),
            "seed {seed}"
        );
    }
}

#[test]
fn sequential_histories_read_their_writes_and_some_others_do_not() {
    for datatype in [Register, Kv] {
        let mut violated = 0;
        for seed in test_support::seeds(0..2000) {
            let history = generate(datatype, seed);
            if !check(&history, datatype, ReadYourWrites).is_valid() {
                assert!(
                    !oracle(datatype, &history, false),
                    "seed {seed}: {history:#?}"
                );
                violated += 1;
            }
        }
        assert!(violated > 20, "{datatype}: {violated}");
    }
}

#[test]
fn a_small_budget_gives_the_right_verdict_or_none() {
    let mut undecided = 0;
    for seed in test_support::seeds(0..300) {
        let history = generate(Register, seed);
        for consistency in Register.consistencies() {
            let whole = check(&history, Register, *consistency);
            let checker = Checker::new(Register).consistency(*consistency);
            let verdict = checker.steps(seed % 30).check(&history).unwrap();
            undecided += usize::from(verdict == Verdict::Undecided);
            assert!(
                [whole.name(), "undecided"].contains(&verdict.name()),
                "seed {seed}"
            );
        }
    }
    assert!(undecided > 50, "{undecided}");
}
