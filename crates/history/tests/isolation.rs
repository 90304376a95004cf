//! Isolation levels: the textbook anomalies, and random histories against `adya` and brute force.

use std::collections::BTreeSet;

use peerglass_core::Rng;
use peerglass_history::Consistency::{
    self, ReadCommitted, ReadUncommitted, Serializable, SnapshotIsolation, StrictSerializable,
};
use peerglass_history::Datatype::{self, ListAppend, RwRegister};
use peerglass_history::{Checker, History, Operation, Outcome, Verdict};
use serde_json::{Value, json};

use crate::{check, has_order, serial};

/// Reads `x+1 y=12; !x+2`: transactions that run one after the other, append 1 to x, read [1, 2]
/// from y, and abort. For registers, `x+1` writes.
fn history(datatype: Datatype, text: &str) -> History {
    let access = |word: &str| {
        let digits: Vec<_> = word.bytes().skip(2).map(|digit| digit - b'0').collect();
        match (datatype, &word[1..2]) {
            (ListAppend, "+") => json!(["append", word[..1], digits[0]]),
            (ListAppend, _) => json!(["r", word[..1], digits]),
            (_, "+") => json!(["w", word[..1], digits[0]]),
            _ => json!(["r", word[..1], digits.first()]),
        }
    };
    let row = |(process, text): (usize, &str)| {
        let accesses: Value = text
            .trim_start_matches('!')
            .split(' ')
            .map(access)
            .collect();
        let aborted = text.starts_with('!').then_some(json!(false));
        json!([process, accesses, aborted.as_ref().unwrap_or(&accesses)])
    };
    serial(datatype, &text.split("; ").enumerate().map(row).collect())
}

fn assert_anomalies(datatype: Datatype, cases: &[(&str, Consistency, &str)]) {
    for (name, weakest, text) in cases {
        let (history, mut is_forbidden) = (history(datatype, text), true);
        for level in datatype.consistencies() {
            let verdict = check(&history, datatype, *level);
            let is_named = verdict.anomalies().iter().any(|it| it.name == *name);
            assert_eq!(is_named, is_forbidden, "{text} at {level}: {verdict}");
            assert_eq!(verdict.is_valid(), !is_forbidden, "{text} at {level}");
            is_forbidden &= level != weakest;
        }
    }
}

#[test]
fn each_anomaly_of_lists_is_named_from_the_level_that_forbids_it() {
    let cases = [
        ("G0", ReadUncommitted, "x+1 y+1; x+2 y+2; x=12 y=21"),
        ("duplicate-elements", ReadUncommitted, "x+1; x=11"),
        ("garbage-read", ReadUncommitted, "x+1; x=91"),
        ("G1a", ReadCommitted, "!x+1; x+2; x=12"),
        ("G1b", ReadCommitted, "x+1 x+2; x=1"),
        ("G1c", ReadCommitted, "x+1 y=1; y+1 x=1"),
        ("incompatible-order", ReadCommitted, "x+1; x+2; x=12; x=21"),
        ("incompatible-order", ReadCommitted, "x+1 x+2; x=21"),
        ("internal", SnapshotIsolation, "x+1 x="),
        ("internal", SnapshotIsolation, "x=1 x+1"),
        ("lost-update", SnapshotIsolation, "x= x+1; x= x+2"),
        ("G-single", SnapshotIsolation, "x+1 y+1; x= y=1; x=1"),
        (
            "G-nonadjacent",
            SnapshotIsolation,
            "x+1; y+1; x=1 y=; x= y=1",
        ),
        ("G2-item", Serializable, "x= y+1; y= x+1; x=1 y=1"),
        ("G0-realtime", StrictSerializable, "x+1; x+2; x=21"),
        ("G1c-realtime", StrictSerializable, "x=1; x+1"),
        ("G-single-realtime", StrictSerializable, "x+1; y+1; x="),
    ];
    assert_anomalies(ListAppend, &cases);
}

#[test]
fn each_anomaly_of_registers_is_named_from_the_level_that_forbids_it() {
    let cases = [
        ("garbage-read", ReadUncommitted, "x+1; x=9"),
        ("G1a", ReadCommitted, "!x+1; x=1"),
        ("G1b", ReadCommitted, "x+1 x+2; x=1"),
        ("G1c", ReadCommitted, "x+1 y=1; y+1 x=1"),
        ("internal", SnapshotIsolation, "x+1; x+2 x=1"),
        ("lost-update", SnapshotIsolation, "x+1; x=1 x+2; x=1 x+3"),
        ("G-single", SnapshotIsolation, "x+1; x=1 x+2 y+1; x=1 y=1"),
        ("G2-item", Serializable, "x= y+1; y= x+1"),
        ("G-single-realtime", StrictSerializable, "x+1; x+2; x=1"),
    ];
    assert_anomalies(RwRegister, &cases);
}

#[test]
fn histories_that_prove_nothing_are_refused_or_undecided() {
    let error = |history| {
        Checker::new(ListAppend)
            .check(&history)
            .unwrap_err()
            .to_string()
    };
    assert!(error(history(ListAppend, "x+1; x+1")).starts_with("operation 2: 1 is written"));
    assert!(error(history(RwRegister, "x+1")).contains(r#"found ["w","x",1]"#));
    let other_key = json!([[0, [["r", "x"]], [["r", "y", []]]]]);
    assert!(error(serial(ListAppend, &other_key)).contains("other keys"));
    let retried = history(ListAppend, "!x+1; x+1; x=1");
    assert!(check(&retried, ListAppend, StrictSerializable).is_valid());
    let verdict = Checker::new(ListAppend).steps(1).check(&retried).unwrap();
    assert_eq!(verdict, Verdict::Undecided);
}

type Store = [Vec<u64>; 3];

/// Executes one access, and fills in what it reads.
fn execute(datatype: Datatype, store: &mut Store, access: &Value) -> Value {
    let list = &mut store[access[1].as_u64().unwrap() as usize];
    if access[0] != "r" {
        list.extend(access[2].as_u64());
        return access.clone();
    }
    match datatype {
        ListAppend => json!(["r", access[1], list]),
        _ => json!(["r", access[1], list.last()]),
    }
}

/// Returns the events of `count` transactions and a final read, as JSON Lines. The store makes
/// mistakes whose kind depends on the seed.
fn generate(datatype: Datatype, seed: u64, count: usize) -> String {
    let (mut rng, mut lines, mut written) = (Rng::new(seed), String::new(), 0);
    let (mut versions, mut open) = (vec![Store::default()], [const { None }; 3]);
    let mut event = |process: usize, kind: &str, value: &[Value]| {
        let event = json!({"process": process, "type": kind, "f": "txn", "value": value});
        lines += &format!("{event}\n");
    };
    let write = if datatype == ListAppend {
        "append"
    } else {
        "w"
    };
    let mut begun = 0;
    while begun < count || open.iter().any(Option::is_some) {
        let process = rng.index(3);
        let Some((asked, began)): Option<(Vec<Value>, usize)> = open[process].take() else {
            let access = |_| {
                written += 1;
                let (key, is_read) = (rng.below(3), rng.chance(0.5));
                json!([
                    if is_read { "r" } else { write },
                    key,
                    (!is_read).then_some(written)
                ])
            };
            let asked: Vec<_> = (0..=(seed + begun as u64) % 4).map(access).collect();
            if begun < count {
                event(process, "invoke", &asked);
                (open[process], begun) = (Some((asked, versions.len() - 1)), begun + 1);
            }
            continue;
        };
        let latest = versions.len() - 1;
        let mut view = match seed % 5 {
            0 => versions[latest].clone(),
            1 if asked.iter().all(|it| it[0] == "r") => versions[rng.index(latest + 1)].clone(),
            1 => versions[latest].clone(),
            2 => versions[began].clone(),
            _ => [0, 1, 2]
                .map(|key| versions[latest - rng.index(versions.len().min(3))][key].clone()),
        };
        let mut store = versions[latest].clone();
        let keys = asked
            .iter()
            .filter(|it| it[0] != "r")
            .filter_map(|it| it[1].as_u64());
        let has_conflict = { keys }.any(|key| view[key as usize] != store[key as usize]);
        let result = asked.iter().map(|it| execute(datatype, &mut view, it));
        let result: Vec<_> = result.collect();
        let aborts = has_conflict || rng.chance(0.1);
        if !aborts || (seed % 5 == 4 && rng.chance(0.5)) {
            for access in &asked {
                execute(datatype, &mut store, access);
                versions.extend((seed % 5 == 4).then(|| store.clone()));
            }
            versions.push(store);
        }
        match aborts {
            true => event(process, "fail", &asked),
            false => event(process, "ok", &result),
        }
    }
    let (asked, mut store) = (
        [0, 1, 2].map(|key| json!(["r", key, null])),
        versions.pop().unwrap(),
    );
    event(0, "invoke", &asked);
    event(0, "ok", &asked.map(|it| execute(datatype, &mut store, &it)));
    lines
}

fn adya_accepts(datatype: Datatype, lines: &str, level: Consistency) -> bool {
    let options = adya::Opts {
        models: vec![level.name().to_owned()],
        timeout: std::time::Duration::from_secs(600),
        wfr_keys: true,
        ..adya::Opts::default()
    };
    let workload = match datatype {
        ListAppend => adya::Workload::ListAppend,
        _ => adya::Workload::RwRegister,
    };
    let history = adya::History::from_json(lines).unwrap();
    adya::check(&history, workload, &options).valid != adya::Valid::False
}

#[test]
fn verdicts_agree_with_adya_at_every_level() {
    for datatype in [ListAppend, RwRegister] {
        let mut strongest = BTreeSet::new();
        for seed in 0..200 {
            let lines = generate(datatype, seed, 14);
            let history = History::parse(lines.as_bytes()).unwrap();
            let mut holding = 0;
            for level in datatype.consistencies() {
                let verdict = check(&history, datatype, *level);
                let expected = adya_accepts(datatype, &lines, *level);
                // Here `adya` does not order blind writes by real time.
                let is_stricter = datatype == RwRegister && *level == StrictSerializable;
                let agrees = verdict.is_valid() == expected || (is_stricter && expected);
                assert!(agrees, "{datatype} {level} {seed}: {verdict}\n{lines}");
                holding += usize::from(verdict.is_valid());
            }
            strongest.insert(holding);
        }
        assert!(
            strongest.is_superset(&[1, 2, 3, 4, 5].into()),
            "{strongest:?}"
        );
    }
}

#[test]
fn serializability_agrees_with_a_search_of_all_orders() {
    for (datatype, seed) in (0..600).flat_map(|seed| [(ListAppend, seed), (RwRegister, seed)]) {
        let mut lines = generate(datatype, seed, 5);
        if seed % 3 == 0 {
            lines = lines.replacen(r#""ok""#, r#""info""#, 1);
        }
        let history = History::parse(lines.as_bytes()).unwrap();
        let operations = history.operations().iter();
        let operations: Vec<_> = operations
            .filter(|it| it.outcome != Outcome::Fail)
            .collect();
        let apply = |store: &Store, operation: &Operation| {
            let (mut store, asked) = (store.clone(), operation.value.as_array()?.iter());
            let result: Value = asked.map(|it| execute(datatype, &mut store, it)).collect();
            (operation.result().is_none_or(|it| *it == result)).then_some(store)
        };
        for level in [Serializable, StrictSerializable] {
            let order = |a: &Operation, b: &Operation| level == StrictSerializable && a.precedes(b);
            let expected = has_order(&operations, &Store::default(), &order, &apply);
            let verdict = check(&history, datatype, level);
            // Registers hide some anomalies, but show no false ones.
            let agrees = verdict.is_valid() == expected || (datatype == RwRegister && !expected);
            assert!(agrees, "{datatype} {level} {seed}: {verdict}\n{lines}");
        }
    }
}
