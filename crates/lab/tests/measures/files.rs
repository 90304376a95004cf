//! Files, lookups and values.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use peerglass_core::wire::take_frame;
use peerglass_core::{Key, Peer, Time, Value};
use peerglass_kad::wire::WireMessage;
use peerglass_trace::internal::corrected;
use peerglass_trace::{Described, Record, What};

use super::run_records::{RunRecords, key, mean, most, number};

/// Peers come and go, and for a minute two halves cannot reach each other: some values that are
/// found then are old.
const SCENARIO: &str = r#"
title = "everything that is measured of files"
peers = 50
duration = "200 s"
phases = { initialisation = "30 s" }
join = { within = "20 s" }
network = { latency = { kind = "uniform", min = "10 ms", max = "90 ms" }, loss = 0.02 }

[churn]
session = { kind = "exponential", mean = "120 s" }
downtime = { kind = "exponential", mean = "20 s" }

[[fault]]
kind = "partition"
sides = [{ range = "0..25" }, { range = "25..50" }]
at = "70 s"
for = "60 s"

[[content]]
name = "film"
size = "1 MiB"
publishers = 3
publish_at = "40 s"
fetchers = 12
fetch_at = "80 s"
fetch_within = "115 s"

[[workload]]
kind = "publish"
count = 8
until = "60 s"
popularity = { exponent = 1.0, items = 5, size = "600 KiB" }

[[workload]]
kind = "fetch"
count = 40
from = "70 s"
popularity = { exponent = 1.0, items = 5, size = "600 KiB" }

[[workload]]
kind = "lookup"
count = 150

[[workload]]
kind = "put"
count = 60
until = "190 s"
popularity = { exponent = 1.0, items = 10, size = "200 B" }

[[workload]]
kind = "get"
count = 120
from = "60 s"
popularity = { exponent = 1.0, items = 10, size = "200 B" }
"#;

#[test]
fn the_summary_of_files_says_what_the_records_say() {
    let mut stale = 0.0;
    for seed in 1..4 {
        let recorded = RunRecords::of(SCENARIO, seed);
        let from = Time::ZERO + Duration::from_secs(30);
        let early = recorded.records.iter().filter(|record| record.time < from);
        let early = early.filter(|r| matches!(&r.what, What::Command(c) if c.name != "join"));
        assert_eq!(early.count(), 0, "all that is asked is measured");
        check_peers(&recorded);
        check_messages(&recorded);
        check_lookups(&recorded);
        check_fetches(&recorded);
        stale += check_values(&recorded);
        if stale > 0.0 && !test_support::is_long() {
            break;
        }
    }
    assert!(stale > 0.0, "some of what was found is old");
}

/// Checks the numbers of peers and of their contacts.
fn check_peers(recorded: &RunRecords) {
    let mut known: BTreeMap<Peer, BTreeSet<Peer>> = BTreeMap::new();
    for record in &recorded.records {
        let What::Step { step, .. } = &record.what else {
            continue;
        };
        let own = known.entry(record.peer).or_default();
        match (step.name, step.fields.peer()) {
            ("admit" | "replace", Some(peer)) => drop(own.insert(peer)),
            ("evict", Some(peer)) => drop(own.remove(&peer)),
            _ => {}
        }
    }
    known.retain(|peer, _| recorded.is_up(*peer, recorded.end));
    let contacts: Vec<f64> = known.values().map(|known| known.len() as f64).collect();
    recorded.assert_says(&[
        ("peers", recorded.lives.len() as f64),
        ("down_at_end", (recorded.lives.len() - known.len()) as f64),
        ("crashes", recorded.absences(Time::ZERO).len() as f64),
        ("mean_contacts", mean(&contacts)),
    ]);
}

fn check_messages(recorded: &RunRecords) {
    let mut counted: BTreeMap<String, f64> = BTreeMap::new();
    let mut count = |name: String, by: i64| *counted.entry(name).or_default() += by as f64;
    for record in &recorded.records {
        match &record.what {
            What::Sent { message, bytes, .. } => {
                count(format!("messages.{}.sent", message.name), 1);
                count(format!("messages.{}.bytes", message.name), *bytes as i64);
            }
            What::Received { message, .. } => {
                count(format!("messages.{}.delivered", message.name), 1);
            }
            What::Dropped { why, .. } => count(format!("dropped.{}", why.name()), 1),
            What::Step { step, .. } if let Some((_, bytes)) = corrected(&record.what) => {
                let name = step.fields.get("message").expect("a correction has a type");
                count(format!("messages.{name}.bytes"), bytes);
            }
            _ => {}
        }
    }
    assert!(counted.len() > 30, "{counted:?}");
    let expected: Vec<(&str, f64)> = counted.iter().map(|(name, n)| (&name[..], *n)).collect();
    recorded.assert_says(&expected);
}

/// Returns the result events called `name`, by tag.
fn answers<'a>(
    recorded: &'a RunRecords,
    name: &'static str,
) -> HashMap<u64, (&'a Record, &'a Described)> {
    let mut answers = HashMap::new();
    for (record, event) in recorded.all(name) {
        answers
            .entry(number(event, "tag"))
            .or_insert((record, event));
    }
    answers
}

/// Returns the one-way latency of each pair, in seconds.
fn distances(recorded: &RunRecords) -> HashMap<(Peer, Peer), f64> {
    let mut sent: HashMap<u64, Time> = HashMap::new();
    let mut distances = HashMap::new();
    for record in &recorded.records {
        match (&record.what, record.cause) {
            (What::Sent { .. }, _) => drop(sent.insert(record.seq, record.time)),
            (What::Received { from, .. }, Some(cause)) => {
                let took = record.time.since(sent[&cause]).as_secs_f64();
                distances.insert((*from, record.peer), took);
            }
            _ => {}
        }
    }
    distances
}

fn check_lookups(recorded: &RunRecords) {
    // Each peer begins by looking for itself.
    let mut keys: BTreeMap<Peer, Key> = BTreeMap::new();
    for record in &recorded.records {
        if let What::Step { step, .. } = &record.what
            && step.name == "begin"
            && step.fields.get("target") == Some(Value::Peer(record.peer))
            && let Some(Value::Key(key)) = step.fields.get("key")
        {
            keys.insert(record.peer, key);
        }
    }
    let answers = answers(recorded, "nodes");
    let distances = distances(recorded);
    let mut asked = 0.0;
    let mut exact = 0.0;
    let mut under_way = 0.0;
    let mut hops = Vec::new();
    let mut requests = Vec::new();
    let mut seconds = Vec::new();
    let mut stretch = Vec::new();
    for (record, lookup) in recorded.all("find_node") {
        asked += 1.0;
        let Some((end, answer)) = answers.get(&number(lookup, "tag")) else {
            under_way += f64::from(u8::from(recorded.stays(record.peer, record.time)));
            continue;
        };
        let Some(Value::List(closest)) = answer.fields.get("closest") else {
            panic!("{answer:?}");
        };
        let closest = closest.into_iter().filter_map(|value| match value {
            Value::Peer(peer) => Some(peer),
            _ => None,
        });
        let closest: Vec<Peer> = closest.collect();
        hops.push(number(answer, "hops") as f64);
        requests.push(number(answer, "requests") as f64);
        let took = end.time.since(record.time).as_secs_f64();
        seconds.push(took);
        if let Some(first) = closest.first() {
            let there = distances[&(record.peer, *first)];
            stretch.push(took / (there + distances[&(*first, record.peer)]));
        }
        let target = key(lookup, "target");
        let there = keys.keys().filter(|peer| recorded.is_up(**peer, end.time));
        let others = there.filter(|peer| **peer != record.peer);
        let nearest = others.min_by_key(|peer| keys[peer].distance(target));
        let found = closest.iter().find(|peer| recorded.is_up(**peer, end.time));
        exact += f64::from(u8::from(found == nearest));
    }
    recorded.assert_says(&[
        ("lookups.ended", hops.len() as f64),
        ("lookups.unanswered", asked - hops.len() as f64),
        ("lookups.under_way", under_way),
        ("lookups.absent", 150.0 - asked),
        ("lookups.exact", exact / hops.len() as f64),
        ("lookups.hops.mean", mean(&hops)),
        ("lookups.hops.max", most(&hops)),
        ("lookups.requests.mean", mean(&requests)),
        ("lookups.seconds.mean", mean(&seconds)),
        ("lookups.seconds.max", most(&seconds)),
        ("lookups.stretch.mean", mean(&stretch)),
    ]);
}

/// Fetches of the film, and of the library.
fn check_fetches(recorded: &RunRecords) {
    let film = recorded.summary["contents"][0]["cid"].as_str();
    let film = Value::Text(film.expect("it has one").to_owned());
    let whole = answers(recorded, "fetched");
    let failed = answers(recorded, "fetch_failed");
    for (of, is_film, planned) in [("contents.film", true, 12.0), ("library", false, 40.0)] {
        let mut began = 0.0;
        let mut gave_up = 0.0;
        let mut down = 0.0;
        let mut under_way = 0.0;
        let mut seconds = Vec::new();
        let mut so_far = Vec::new();
        for (record, fetch) in recorded.all("fetch") {
            if (fetch.fields.get("root").as_ref() == Some(&film)) != is_film {
                continue;
            }
            began += 1.0;
            let tag = number(fetch, "tag");
            if let Some((end, _)) = whole.get(&tag) {
                seconds.push(end.time.since(record.time).as_secs_f64());
            } else if failed.contains_key(&tag) {
                gave_up += 1.0;
            } else if !recorded.is_up(record.peer, recorded.end) {
                down += 1.0;
            } else if recorded.stays(record.peer, record.time) {
                under_way += 1.0;
                so_far.push(recorded.end.since(record.time).as_secs_f64());
            } else {
                gave_up += 1.0;
            }
        }
        so_far.extend(&seconds);
        let all = if is_film { "fetchers" } else { "fetches" };
        let asked = if is_film { planned } else { began };
        let name = |number: &str| format!("{of}.{number}");
        recorded.assert_says(&[
            (&name(all), asked),
            (&name("absent"), planned - began),
            (&name("whole"), seconds.len() as f64),
            (&name("failed"), gave_up),
            (&name("down_at_end"), down),
            (&name("under_way"), under_way),
            (&name("seconds.mean"), mean(&seconds)),
            (&name("seconds.max"), most(&seconds)),
            (&name("at_least"), mean(&so_far)),
        ]);
    }
}

/// The versions of values that reached a peer: when, whether to be kept, under which key, and which.
type Seen = HashMap<Peer, Vec<(Time, bool, Vec<u8>, u64)>>;

fn versions_seen(recorded: &RunRecords) -> Seen {
    let mut sent: HashMap<u64, (Vec<u8>, u64)> = HashMap::new();
    let mut seen: Seen = HashMap::new();
    for record in &recorded.records {
        match (&record.what, record.cause) {
            (What::Sent { message, .. }, _) if ["PUT_VALUE", "VALUE"].contains(&message.name) => {
                let body = take_frame(&mut &message.wire[..], 1 << 20).expect("it is a frame");
                let message = WireMessage::decode(body).expect("it is a message");
                if let Some(held) = message.record {
                    let version = held.value.first_chunk().expect("it has a version");
                    sent.insert(record.seq, (held.key, u64::from_be_bytes(*version)));
                }
            }
            (What::Received { message, .. }, Some(cause)) => {
                if let Some((key, version)) = sent.get(&cause) {
                    let is_kept = message.name == "PUT_VALUE";
                    let own = seen.entry(record.peer).or_default();
                    own.push((record.time, is_kept, key.clone(), *version));
                }
            }
            _ => {}
        }
    }
    seen
}

/// Returns the number of gets that found a stale version.
fn check_values(recorded: &RunRecords) -> f64 {
    let name = |of: &Described| match of.fields.get("key") {
        Some(Value::Bytes(bytes)) => bytes,
        other => panic!("{other:?}"),
    };
    let mut puts = 0.0;
    let mut replicas = Vec::new();
    // The key, author and version of each put, and the time at which it was stored, if any.
    let mut put = Vec::new();
    let stored = answers(recorded, "stored");
    for (record, command) in recorded.all("put_value") {
        puts += 1.0;
        let end = stored.get(&number(command, "tag"));
        let end = end.filter(|(_, answer)| number(answer, "replicas") > 0);
        replicas.extend(end.map(|(_, answer)| number(answer, "replicas") as f64));
        let end = end.map(|(end, _)| end.time);
        put.push((name(command), record.peer, record.time, end));
    }
    let mut gets = 0.0;
    let mut unanswered = 0.0;
    let mut under_way = 0.0;
    let mut right = 0.0;
    let mut seconds = Vec::new();
    let answered = answers(recorded, "value");
    let seen = versions_seen(recorded);
    for (record, get) in recorded.all("get_value") {
        gets += 1.0;
        let Some((end, answer)) = answered.get(&number(get, "tag")) else {
            unanswered += 1.0;
            under_way += f64::from(u8::from(recorded.stays(record.peer, record.time)));
            continue;
        };
        if answer.fields.get("found") != Some(Value::Bool(true)) {
            continue;
        }
        seconds.push(end.time.since(record.time).as_secs_f64());
        let key = name(get);
        // The newest of what answers brought, and of what the peer held or had put before.
        let brought = seen.get(&record.peer).into_iter().flatten();
        let brought = brought.filter(|(at, is_kept, of, _)| {
            let is_in_time = if *is_kept {
                *at <= record.time
            } else {
                (record.time..=end.time).contains(at)
            };
            *of == key && is_in_time
        });
        let own = put
            .iter()
            .filter(|(of, peer, at, _)| *of == key && *peer == record.peer && *at <= record.time);
        let own = own.map(|(_, _, at, _)| at.as_nanos());
        let found = brought.map(|(.., version)| *version).chain(own).max();
        let before = put
            .iter()
            .filter(|(of, _, _, end)| *of == key && end.is_some_and(|end| end <= record.time));
        let newest = before.map(|(_, _, at, _)| at.as_nanos()).max();
        right += f64::from(u8::from(found >= newest));
    }
    recorded.assert_says(&[
        ("values.puts", puts),
        ("values.stored", replicas.len() as f64),
        ("values.mean_replicas", mean(&replicas)),
        ("values.gets", gets),
        ("values.absent", 180.0 - puts - gets),
        ("values.found", seconds.len() as f64),
        ("values.right", right),
        ("values.unanswered", unanswered),
        ("values.under_way", under_way),
        ("values.seconds.mean", mean(&seconds)),
        ("values.seconds.max", most(&seconds)),
    ]);
    seconds.len() as f64 - right
}
