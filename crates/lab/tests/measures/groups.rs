//! SWIM and Raft.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use peerglass_core::{Peer, Time, Value};
use peerglass_trace::What;

use super::run_records::{RunRecords, mean, most, number, peer};

const SWIM: &str = r#"
title = "who is there?"
protocol = "swim"
peers = 40
duration = "300 s"
phases = { initialisation = "60 s" }
join = { within = "10 s" }
network = { latency = { kind = "uniform", min = "10 ms", max = "90 ms" }, loss = 0.1 }

[swim]
suspicion = 1

[churn]
until = "270 s"
who = { range = "30..40" }
session = { kind = "exponential", mean = "100 s" }
downtime = { kind = "exponential", mean = "30 s" }
"#;

#[test]
fn the_summary_of_swim_matches_its_events() {
    let mut wrong_in_all = 0.0;
    let mut right_in_all = 0.0;
    for seed in 1..4 {
        let recorded = RunRecords::of(SWIM, seed);
        let from = Time::ZERO + Duration::from_secs(60);
        let absences = recorded.absences(from);
        let after = |name: &'static str, of: Peer, from: Time, until: Time| {
            let all = recorded
                .all(name)
                .filter(move |(_, event)| peer(event) == of);
            let all = all.filter(move |(record, _)| (from..until).contains(&record.time));
            all.map(move |(record, _)| record.time.since(from).as_secs_f64())
        };
        let mut noticed = Vec::new();
        let mut known = Vec::new();
        for away in &absences {
            noticed.extend(after("suspected", away.peer, away.from, away.until).next());
            known.extend(after("failed", away.peer, away.from, away.until));
        }
        assert!(noticed.len() > 8 && known.len() > 200, "there were crashes");
        let failed = recorded
            .all("failed")
            .filter(|(record, _)| record.time >= from);
        let wrong = failed.filter(|(record, event)| {
            let mut own = absences.iter().filter(|away| away.peer == peer(event));
            !own.any(|away| (away.from..=away.until).contains(&record.time))
        });
        let wrong = wrong.count() as f64;

        let mut views: BTreeMap<Peer, BTreeSet<Peer>> = BTreeMap::new();
        for record in &recorded.records {
            let view = views.entry(record.peer).or_default();
            if matches!(record.what, What::Up) {
                // Nothing of a view survives a crash.
                view.clear();
            }
            let What::Event(event) = &record.what else {
                continue;
            };
            match event.name {
                "joined" => drop(view.insert(peer(event))),
                "failed" => drop(view.remove(&peer(event))),
                _ => {}
            }
        }
        let up = recorded.lives.keys().copied();
        let up: BTreeSet<Peer> = up
            .filter(|peer| recorded.is_up(*peer, recorded.end))
            .collect();
        let is_right = |me: &&Peer| {
            let mut view = views[*me].clone();
            view.insert(**me);
            view == up
        };
        let right = up.iter().filter(is_right).count() as f64;
        recorded.assert_says(&[
            ("measures.noticed.mean", mean(&noticed)),
            ("measures.noticed.max", most(&noticed)),
            ("measures.known.mean", mean(&known)),
            ("measures.known.max", most(&known)),
            ("measures.thrown_out", wrong),
            ("measures.right_views", right),
            ("down_at_end", 40.0 - up.len() as f64),
            ("crashes", recorded.absences(Time::ZERO).len() as f64),
        ]);
        wrong_in_all += wrong;
        right_in_all += right;
        if wrong_in_all > 0.0 && right_in_all > 0.0 && !test_support::is_long() {
            break;
        }
    }
    assert!(wrong_in_all > 0.0 && right_in_all > 0.0, "both happen");
}

const RAFT: &str = r#"
title = "one log"
protocol = "raft"
peers = 5
duration = "240 s"
phases = { initialisation = "20 s" }
join = { within = "1 s" }
network = { latency = { kind = "uniform", min = "10 ms", max = "90 ms" }, loss = 0.05 }

[churn]
session = { kind = "exponential", mean = "40 s" }
downtime = { kind = "exponential", mean = "5 s" }

[[workload]]
kind = "propose"
count = 400
"#;

#[test]
fn the_summary_of_raft_matches_its_events() {
    for seed in 1..test_support::sized(2, 4) {
        let recorded = RunRecords::of(RAFT, seed);
        let from = Time::ZERO + Duration::from_secs(20);
        // The leaders in the order of their terms, which is chronological.
        let elected = recorded
            .all("leader")
            .filter(|(r, event)| peer(event) == r.peer);
        let elected: BTreeMap<u64, (Time, Peer)> = elected
            .map(|(record, event)| (number(event, "term"), (record.time, record.peer)))
            .collect();
        let mut without = Vec::new();
        let mut ended = BTreeSet::new();
        for away in recorded.absences(from) {
            let led = elected.values().rfind(|(at, _)| *at <= away.from);
            let next = elected.values().find(|(at, _)| *at > away.from);
            // Its first crash ends its lead.
            if led.is_some_and(|(at, leader)| *leader == away.peer && ended.insert(*at)) {
                without.extend(next.map(|(at, _)| at.since(away.from).as_secs_f64()));
            }
        }
        let committed = recorded
            .all("committed")
            .map(|(_, event)| number(event, "index"));
        let since = elected.values().filter(|(at, _)| *at >= from);
        recorded.assert_says(&[
            ("measures.elections", since.count() as f64),
            ("measures.without_leader.mean", mean(&without)),
            ("measures.without_leader.max", most(&without)),
            ("measures.committed", committed.max().unwrap_or(0) as f64),
        ]);
        check_proposals(&recorded);
    }
}

/// Checks the outcomes of the workload's operations.
fn check_proposals(recorded: &RunRecords) {
    let command = |of: &peerglass_trace::Described| match of.fields.get("command") {
        Some(Value::Bytes(bytes)) => bytes,
        other => panic!("{other:?}"),
    };
    let first = |name: &'static str| {
        let mut ends: HashMap<Vec<u8>, Time> = HashMap::new();
        for (record, end) in recorded.all(name) {
            ends.entry(command(end)).or_insert(record.time);
        }
        ends
    };
    let committed = first("committed");
    let refused = first("refused");
    let mut asked = 0.0;
    let mut failed = 0.0;
    let mut under_way = 0.0;
    let mut seconds = Vec::new();
    for (record, proposal) in recorded.all("propose") {
        asked += 1.0;
        let proposal = command(proposal);
        if let Some(at) = committed.get(&proposal) {
            seconds.push(at.since(record.time).as_secs_f64());
        } else if !refused.contains_key(&proposal) && recorded.stays(record.peer, record.time) {
            under_way += 1.0;
        } else {
            failed += 1.0;
        }
    }
    assert!(seconds.len() > 200 && failed > 0.0 && asked < 400.0);
    recorded.assert_says(&[
        ("operations.propose.asked", 400.0),
        ("operations.propose.absent", 400.0 - asked),
        ("operations.propose.succeeded", seconds.len() as f64),
        ("operations.propose.failed", failed),
        ("operations.propose.under_way", under_way),
        ("operations.propose.seconds.mean", mean(&seconds)),
        ("operations.propose.seconds.max", most(&seconds)),
    ]);
}
