//! Isolation levels: the textbook anomalies, and random histories against `adya` and brute force.

use std::collections::BTreeSet;

use peerglass_core::Rng;
use peerglass_history::Consistency::{
    self, ConsistentView, CursorStability, MonotonicAtomicView, ParallelSnapshotIsolation,
    ReadAtomic, ReadCommitted, ReadUncommitted, RepeatableRead, Serializable, SnapshotIsolation,
    StrictSerializable, StrongReadCommitted, StrongReadUncommitted, StrongSessionReadCommitted,
    StrongSessionReadUncommitted, StrongSessionSerializable, StrongSessionSnapshotIsolation,
    StrongSnapshotIsolation, UpdateAtomic,
};
use peerglass_history::Datatype::{self, ListAppend, RwRegister};
use peerglass_history::{Checker, History, Operation, Outcome, Verdict};
use serde_json::{Value, json};

use crate::{check, has_order, serial};

/// Reads `x+1 y=12; !x+2`: transactions that run one after the other, append 1 to x, read [1, 2]
/// from y, and abort. For registers, `x+1` writes. Those that begin with `@` have the same process.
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
            .trim_start_matches(['!', '@'])
            .split(' ')
            .map(access)
            .collect();
        let aborted = text.starts_with('!').then_some(json!(false));
        let process = if text.starts_with('@') { 99 } else { process };
        json!([process, accesses, aborted.as_ref().unwrap_or(&accesses)])
    };
    serial(datatype, &text.split("; ").enumerate().map(row).collect())
}

fn assert_anomalies(datatype: Datatype, cases: &[(&str, Consistency, &str)]) {
    for (name, weakest, text) in cases {
        let history = history(datatype, text);
        let mut is_forbidden = true;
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
        ("future-read", ReadCommitted, "x=1 x+1"),
        ("future-read", ReadCommitted, "x+2; x=12 x+1"),
        ("G1b", ReadCommitted, "x+1 x+2; x+3 x=1"),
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
        ("G1a", ReadCommitted, "!x+1; x+2 x=1"),
        ("G1b", ReadCommitted, "x+1 x+2; x+3 x=1"),
        ("G1c", ReadCommitted, "x+1 y+2 y=1; y+1 x+2 x=1"),
        ("future-read", ReadCommitted, "x=1 x+1"),
        ("future-read", ReadCommitted, "x+1 x=2 x+2"),
        ("internal", SnapshotIsolation, "x+1; x+2 x=1"),
        ("lost-update", SnapshotIsolation, "x+1; x=1 x+2; x=1 x+3"),
        ("G-single", SnapshotIsolation, "x+1; x=1 x+2 y+1; x=1 y=1"),
        ("G2-item", Serializable, "x= y+1; y= x+1"),
        ("G-single-realtime", StrictSerializable, "x+1; x+2; x=1"),
    ];
    assert_anomalies(RwRegister, &cases);
}

/// Each level, with those that it implies directly.
const IMPLIED: [(Consistency, &[Consistency]); 18] = [
    (
        StrictSerializable,
        &[StrongSessionSerializable, StrongSnapshotIsolation],
    ),
    (
        StrongSessionSerializable,
        &[Serializable, StrongSessionSnapshotIsolation],
    ),
    (
        StrongSnapshotIsolation,
        &[StrongSessionSnapshotIsolation, StrongReadCommitted],
    ),
    (
        StrongSessionSnapshotIsolation,
        &[SnapshotIsolation, StrongSessionReadCommitted],
    ),
    (
        StrongReadCommitted,
        &[StrongSessionReadCommitted, StrongReadUncommitted],
    ),
    (
        StrongSessionReadCommitted,
        &[ReadCommitted, StrongSessionReadUncommitted],
    ),
    (StrongReadUncommitted, &[StrongSessionReadUncommitted]),
    (StrongSessionReadUncommitted, &[ReadUncommitted]),
    (Serializable, &[RepeatableRead]),
    (RepeatableRead, &[SnapshotIsolation]),
    (SnapshotIsolation, &[ParallelSnapshotIsolation]),
    (ParallelSnapshotIsolation, &[ConsistentView]),
    (ConsistentView, &[UpdateAtomic]),
    (UpdateAtomic, &[ReadAtomic, CursorStability]),
    (ReadAtomic, &[MonotonicAtomicView]),
    (MonotonicAtomicView, &[ReadCommitted]),
    (CursorStability, &[ReadCommitted]),
    (ReadCommitted, &[ReadUncommitted]),
];

fn implies(level: Consistency, other: Consistency) -> bool {
    let direct = IMPLIED
        .iter()
        .filter(|implication| implication.0 == level)
        .flat_map(|implication| implication.1);
    level == other || { direct }.any(|weaker| implies(*weaker, other))
}

fn levels() -> impl Iterator<Item = Consistency> {
    let all = Consistency::ALL.iter().copied();
    all.filter(|level| ListAppend.supports(*level))
}

#[test]
fn an_anomaly_violates_exactly_the_levels_that_imply_its_own() {
    let both = [
        ("G2-item", RepeatableRead, "x= y+1; y= x+1; x=1 y=1"),
        ("lost-update", CursorStability, "x= x+1; x= x+2; x= x+3"),
        ("fractured-read", MonotonicAtomicView, "x=1 y=; x+1 y+1"),
        ("fractured-read", ReadAtomic, "y= x=1; x+1 y+1"),
        ("G-single", ConsistentView, "x= y=1; x+1; x=1 y+1"),
        (
            "G-single",
            ConsistentView,
            "x=; x= y=1; x+2; x+1 z+1; z=1 y+1",
        ),
        (
            "G-nonadjacent",
            SnapshotIsolation,
            "x=1 y=; x= y=1; x+1; y+1",
        ),
        ("G1c-process", StrongSessionReadCommitted, "@x=1; @x+1"),
        (
            "G-single-process",
            StrongSessionSnapshotIsolation,
            "@x+1; y+1; @x=",
        ),
        ("G-single-realtime", StrongSnapshotIsolation, "x+1; x="),
        ("G1c-realtime", StrongReadCommitted, "x=1; x+1"),
    ];
    let lists = [
        (
            "G0-process",
            StrongSessionReadUncommitted,
            "@x+1; @x+2; x=21",
        ),
        ("G0-realtime", StrongReadUncommitted, "x+1; x+2; x=21"),
    ];
    let registers = [
        (
            "G-single-process",
            StrongSessionSnapshotIsolation,
            "@x+1; @x+2; @x=1",
        ),
        (
            "G-single-realtime",
            StrongSnapshotIsolation,
            "x+1; @x+2; @x=1",
        ),
    ];
    for (datatype, own) in [(ListAppend, lists), (RwRegister, registers)] {
        for (name, weakest, text) in both.into_iter().chain(own) {
            let history = history(datatype, text);
            let verdict = check(&history, datatype, weakest);
            assert!(
                verdict.anomalies().iter().any(|it| it.name == name),
                "{text}: {verdict}"
            );
            // Some of these histories also go back in real time.
            let is_real_time = |level| implies(level, StrongReadUncommitted);
            for level in levels().filter(|it| implies(*it, weakest) || !is_real_time(*it)) {
                let is_valid = check(&history, datatype, level).is_valid();
                assert_eq!(is_valid, !implies(level, weakest), "{text} at {level}");
            }
        }
    }
}

#[test]
fn levels_have_the_names_that_elle_gives_them() {
    for level in Consistency::ALL {
        assert_eq!(level.name().parse::<Consistency>().unwrap(), *level);
    }
    let parse = str::parse::<Consistency>;
    assert_eq!(parse("strong-serializable").unwrap(), StrictSerializable);
    assert_eq!(parse("PL-2.99").unwrap(), RepeatableRead);
    let unchecked = parse("prefix").unwrap_err().to_string();
    assert!(unchecked.contains("holds if `snapshot-isolation` does"));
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

/// Returns the events of `count` transactions and a final read, as JSON Lines. The store has faults
/// whose kind depends on the seed.
fn generate(datatype: Datatype, seed: u64, count: usize) -> String {
    let mut rng = Rng::new(seed);
    let mut lines = String::new();
    let mut written = 0;
    let mut versions = vec![Store::default()];
    let mut open = [const { None }; 3];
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
                let key = rng.below(3);
                let is_read = rng.chance(0.5);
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
            .filter(|access| access[0] != "r")
            .filter_map(|access| access[1].as_u64());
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
    let asked = [0, 1, 2].map(|key| json!(["r", key, null]));
    let mut store = versions.pop().unwrap();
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
        let seeds = test_support::seeds(0..200);
        for (number, seed) in seeds.clone().enumerate() {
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
            let valid = levels().filter(|it| check(&history, datatype, *it).is_valid());
            let valid: Vec<_> = valid.collect();
            for (level, weaker) in IMPLIED.iter().filter(|it| valid.contains(&it.0)) {
                assert!(weaker.iter().all(|it| valid.contains(it)), "{level} {seed}");
            }
            // `adya` is slow, so the further levels get only some of the histories.
            for level in levels().filter(|it| {
                number < test_support::sized(5, 25) && !datatype.consistencies().contains(it)
            }) {
                let expected = adya_accepts(datatype, &lines, level);
                // `adya` looks for neither fractured reads nor G-single alone, and knows less of
                // the order of registers.
                let is_stricter = datatype == RwRegister
                    || (implies(ParallelSnapshotIsolation, level)
                        && implies(level, MonotonicAtomicView));
                let agrees = valid.contains(&level) == expected || (is_stricter && expected);
                assert!(agrees, "{datatype} {level} {seed}\n{lines}");
            }
            strongest.insert(holding);
            if number >= 40 && (1..=5).all(|it| strongest.contains(&it)) && !test_support::is_long()
            {
                break;
            }
        }
        assert!(
            strongest.is_superset(&[1, 2, 3, 4, 5].into()) || seeds.start > 0,
            "{strongest:?}"
        );
    }
}

#[test]
fn serializability_and_snapshot_isolation_agree_with_a_search_of_all_orders() {
    for (datatype, seed) in
        test_support::seeds(0..400).flat_map(|seed| [(ListAppend, seed), (RwRegister, seed)])
    {
        let mut lines = generate(datatype, seed, 5);
        if seed % 3 == 0 {
            lines = lines.replacen(r#""ok""#, r#""info""#, 1);
        }
        let history = History::parse(lines.as_bytes()).unwrap();
        let operations = history.operations().iter();
        let operations: Vec<_> = operations
            .filter(|operation| operation.outcome != Outcome::Fail)
            .collect();
        for (level, has_snapshots, precedes) in [
            (Serializable, false, never as Precedes),
            (StrongSessionSerializable, false, in_process),
            (StrictSerializable, false, Operation::precedes),
            (SnapshotIsolation, true, never),
            (StrongSessionSnapshotIsolation, true, in_process),
            (StrongSnapshotIsolation, true, Operation::precedes),
        ] {
            let all = history.operations();
            let start = vec![(None, Store::default())];
            let apply = |past: &Commits, next: &Operation| {
                let must_see = |at: usize| {
                    !has_snapshots || precedes(&all[at], next) || conflict(&all[at], next)
                };
                let index = all.iter().position(|it| it.start == next.start);
                let store = commit(datatype, past, next, &must_see)?;
                Some([&past[..], &[(index, store)]].concat())
            };
            let expected = has_order(&operations, &start, &precedes, &apply);
            let verdict = check(&history, datatype, level);
            // Registers hide some anomalies, but show no false ones.
            let agrees = verdict.is_valid() == expected || (datatype == RwRegister && !expected);
            assert!(agrees, "{datatype} {level} {seed}: {verdict}\n{lines}");
        }
    }
}

type Precedes = fn(&Operation, &Operation) -> bool;

/// The initial store, and then the index of each committed transaction with the store after it.
type Commits = Vec<(Option<usize>, Store)>;

fn never(_: &Operation, _: &Operation) -> bool {
    false
}

fn in_process(first: &Operation, second: &Operation) -> bool {
    first.process == second.process && first.precedes(second)
}

fn conflict(one: &Operation, other: &Operation) -> bool {
    let [one, other] = [one, other].map(|it| it.value.as_array().unwrap());
    let is_written = |key: &Value| other.iter().any(|it| it[0] != "r" && it[1] == *key);
    one.iter().any(|it| it[0] != "r" && is_written(&it[1]))
}

/// Returns the store after a transaction, if some snapshot that it may use explains its reads.
fn commit(
    datatype: Datatype,
    past: &Commits,
    operation: &Operation,
    must_see: &dyn Fn(usize) -> bool,
) -> Option<Store> {
    let run = |store: &Store| {
        let mut store = store.clone();
        let asked = operation.value.as_array().unwrap().iter();
        let result: Value = asked.map(|it| execute(datatype, &mut store, it)).collect();
        (store, result)
    };
    let oldest = past.iter().rposition(|(by, _)| by.is_none_or(must_see))?;
    let explains = |store| operation.result().is_none_or(|it| *it == run(store).1);
    let is_explained = past[oldest..].iter().any(|(_, store)| explains(store));
    is_explained.then(|| run(&past[past.len() - 1].1).0)
}
