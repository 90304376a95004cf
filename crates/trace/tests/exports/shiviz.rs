//! ShiViz logs: one oracle checks the clocks against the rules that ShiViz's parser enforces, and
//! another against the true happens-before relation.
//!
//! The rules are those of ShiViz's source: the clock of an event has an entry for its host (1); the
//! own entries of a host are 1, 2, 3, … (2); no entry for a host without events (3); none larger
//! than that host's number of events (4); each clock is the join of the event before on its host
//! and of the events that it depends on (5); the order is transitive and acyclic (6).

use std::collections::{BTreeMap, BTreeSet};

use peerglass_trace::Row;
use peerglass_trace::export::{ExportError, Options};
use proptest::prelude::*;
use serde_json::Value;
use test_support::{outside, sized};

use super::samples::{exported, made_up, nasty, row};

type Clock = BTreeMap<String, u64>;

/// An event as ShiViz's default expression finds it: its text, host and clock.
#[derive(Debug)]
pub(crate) struct Event {
    text: String,
    host: String,
    clock: Clock,
}

/// Returns the events that the expression `(?<event>.*)\n(?<host>\S*) (?<clock>{.*})` finds in the
/// log, and the number of unmatched lines.
pub(crate) fn parse(log: &str) -> (Vec<Event>, usize) {
    let body = log
        .strip_prefix("(?<event>.*)\\n(?<host>p\\d+) (?<clock>{.*})\n\n")
        .expect("the log begins with its expression and no delimiter");
    assert!(
        !body.contains(['\r', '\u{2028}', '\u{2029}']),
        "these end a line in JavaScript"
    );
    let lines: Vec<&str> = body.lines().collect();
    let mut events = Vec::new();
    let mut left = 0;
    let mut at = 0;
    while at < lines.len() {
        let clock = lines
            .get(at + 1)
            .and_then(|line| line.split_once(' '))
            .filter(|(_, clock)| clock.starts_with('{') && clock.ends_with('}'));
        if let Some((host, clock)) = clock {
            events.push(Event {
                text: lines[at].to_owned(),
                host: host.to_owned(),
                clock: serde_json::from_str(clock).expect("a clock is JSON"),
            });
            at += 2;
        } else {
            left += 1;
            at += 1;
        }
    }
    (events, left)
}

/// Checks rules 1 to 6.
pub(crate) fn check_rules(events: &[Event]) {
    let mut by_host: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
    events
        .iter()
        .for_each(|event| by_host.entry(&event.host).or_default().push(event));
    for (host, own) in &mut by_host {
        own.sort_by_key(|event| event.clock.get(*host).copied().expect("rule 1"));
        assert!(
            own.iter()
                .zip(1..)
                .all(|(event, count)| event.clock[*host] == count),
            "rule 2 at {host}"
        );
    }
    for event in events {
        for (host, count) in &event.clock {
            let own = by_host
                .get(host.as_str())
                .unwrap_or_else(|| panic!("rule 3: {event:?}"));
            assert!((1..=own.len() as u64).contains(count), "rule 4: {event:?}");
        }
        // A clock names the events that its event depends on, directly or not; its own entry names
        // the event itself.
        let mut joined = Clock::from([(event.host.clone(), event.clock[&event.host])]);
        for (host, count) in &event.clock {
            let count = if *host == event.host {
                count - 1
            } else {
                *count
            };
            let Some(named) = count
                .checked_sub(1)
                .map(|at| by_host[host.as_str()][at as usize])
            else {
                continue;
            };
            for (host, count) in &named.clock {
                let entry = joined.entry(host.clone()).or_default();
                *entry = (*entry).max(*count);
            }
            assert!(
                named
                    .clock
                    .get(&event.host)
                    .is_none_or(|back| *back < event.clock[&event.host]),
                "rule 6: {event:?} and {named:?}"
            );
        }
        assert_eq!(joined, event.clock, "rule 5: {event:?}");
    }
}

/// Returns, for each kept record, itself and the kept records that happened before it. These are
/// found by walking back over all records, not with clocks.
fn known<'a>(rows: &'a [Row], kept: &BTreeSet<u64>) -> BTreeMap<u64, Vec<&'a Row>> {
    let index: BTreeMap<u64, usize> = rows
        .iter()
        .enumerate()
        .map(|(at, row)| (row.seq, at))
        .collect();
    let mut last: BTreeMap<u32, usize> = BTreeMap::new();
    let previous: Vec<Option<usize>> = rows
        .iter()
        .enumerate()
        .map(|(at, row)| last.insert(row.peer.0, at))
        .collect();
    let mut known = BTreeMap::new();
    for (at, row) in rows
        .iter()
        .enumerate()
        .filter(|(_, row)| kept.contains(&row.seq))
    {
        let mut open = vec![at];
        let mut seen = BTreeSet::new();
        while let Some(at) = open.pop() {
            if seen.insert(at) {
                open.extend(previous[at]);
                open.extend(rows[at].cause.and_then(|cause| index.get(&cause)).copied());
            }
        }
        known.insert(
            row.seq,
            seen.iter()
                .map(|at| &rows[*at])
                .filter(|row| kept.contains(&row.seq))
                .collect(),
        );
    }
    known
}

/// Counts these records by host.
fn counted(known: &[&Row]) -> Clock {
    let mut clock = Clock::new();
    known
        .iter()
        .for_each(|row| *clock.entry(row.peer.to_string()).or_default() += 1);
    clock
}

fn seq(event: &Event) -> u64 {
    number(&event.text)
}

/// Returns the sequence number at the start of an event's text.
fn number(text: &str) -> u64 {
    text[1..].split(' ').next().unwrap().parse().unwrap()
}

fn check(rows: &[Row], filter: Option<&str>, kept: impl Fn(&Row) -> bool) -> usize {
    let (events, left) = parse(&exported("shiviz", rows, filter, &Options::default()).unwrap());
    let kept: BTreeSet<u64> = rows
        .iter()
        .filter(|row| kept(row))
        .map(|row| row.seq)
        .collect();
    assert_eq!(
        left,
        5 + usize::from(filter.is_some()),
        "only the lines about the run are no events"
    );
    assert_eq!(
        events.iter().map(seq).collect::<Vec<_>>(),
        kept.iter().copied().collect::<Vec<_>>()
    );
    check_rules(&events);
    let known = known(rows, &kept);
    events
        .iter()
        .for_each(|event| assert_eq!(event.clock, counted(&known[&seq(event)]), "{event:?}"));
    events.len()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sized(12, 48)))]

    #[test]
    fn clocks_obey_all_rules_and_say_what_happened_before_whatever_is_left_out(seed: u64, peers in 1..12u32, nasty_too: bool) {
        let rows = if nasty_too { nasty(seed, peers, 200) } else { made_up(seed, peers, 200) };
        check(&rows, None, |_| true);
        check(&rows, Some("kind in {sent, received, step}"), |row| ["sent", "received", "step"].contains(&&*row.kind));
        check(&rows, Some("peer in {0, 3, 4}"), |row| [0, 3, 4].contains(&row.peer.0));
        check(&rows, Some("seq in 60..120 && kind == received"), |row| (60..120).contains(&row.seq) && row.kind == "received");
        check(&rows, Some("kind == event"), |row| row.kind == "event");
    }
}

#[test]
fn knowledge_travels_through_records_that_are_not_shown() {
    let rows = [
        row(0, 0, 1, None, "command"),
        row(1, 0, 1, Some(0), "sent"),
        row(2, 5, 2, Some(1), "received"),
        row(3, 5, 2, Some(2), "sent"),
        row(4, 9, 3, Some(3), "received"),
    ];
    let log = exported(
        "shiviz",
        &rows,
        Some("peer in {1, 3} && kind != sent"),
        &Options::default(),
    )
    .unwrap();
    assert!(
        log.ends_with(
            "#0 command, at 0 s\np1 {\"p1\":1}\n#4 received, at 0.000000009 s\np3 \
                           {\"p1\":1,\"p3\":1}\n"
        ),
        "{log}"
    );
}

#[test]
fn a_clock_of_the_whole_run_would_break_the_rules_after_a_filter() {
    let rows = made_up(1, 5, 200);
    let (events, _) = parse(&exported("shiviz", &rows, None, &Options::default()).unwrap());
    let some: Vec<Event> = events
        .into_iter()
        .filter(|event| event.text.contains("received"))
        .collect();
    assert!(
        std::panic::catch_unwind(|| check_rules(&some)).is_err(),
        "the oracle sees what ShiViz would refuse"
    );
}

#[test]
fn oversized_clocks_are_refused_with_a_remedy() {
    let why = exported(
        "shiviz",
        &made_up(1, 400, 40_000),
        None,
        &Options::default(),
    )
    .unwrap_err();
    std::assert_matches!(
        why,
        ExportError::LargeClocks {
            events: 10_000..40_000,
            hosts: 400,
            limit: 4_000_000,
            ..
        }
    );
    assert!(
        ["4000000 entries", "peer in", "limit"]
            .iter()
            .all(|word| why.to_string().contains(word)),
        "{why}"
    );
}

#[test]
fn a_library_of_vector_clocks_finds_the_order_of_the_records() {
    let filter = "kind in {received, step, event}";
    let cases = [
        ("made-up", made_up(2, 9, 500), None),
        ("nasty", nasty(2, 9, 500), None),
        ("filtered", made_up(3, 9, 900), Some(filter)),
    ];
    for (kind, rows, filter) in cases.into_iter().skip(sized(1, 0)).take(sized(1, 3)) {
        let Some(mut node) = outside::node("shiviz.js", &["@thi.ng/vclock"]) else {
            let why = "there is no Node here, or it has no @thi.ng/vclock; `cargo xtask test` \
                       installs that in target/node";
            return test_support::skip(why);
        };
        let log = outside::file(
            &format!("{kind}.log"),
            exported("shiviz", &rows, filter, &Options::default())
                .unwrap()
                .as_bytes(),
        );
        let found: Vec<Value> =
            serde_json::from_str(&outside::said(node.arg(log)).expect("it was there before"))
                .unwrap();
        let kept = rows
            .iter()
            .filter(|row| filter.is_none() || ["received", "step", "event"].contains(&&*row.kind))
            .map(|row| row.seq)
            .collect();
        let known = known(&rows, &kept);
        assert_eq!(found.len(), known.len(), "{kind}");
        for event in &found {
            let seq = number(event["event"].as_str().unwrap());
            let mut before: BTreeSet<u64> = event["before"]
                .as_array()
                .unwrap()
                .iter()
                .map(|other| number(other.as_str().unwrap()))
                .collect();
            assert!(before.insert(seq), "no event is before itself: {event}");
            assert_eq!(
                before,
                known[&seq].iter().map(|row| row.seq).collect(),
                "{event}"
            );
            assert_eq!(
                event["host"],
                known[&seq]
                    .iter()
                    .find(|row| row.seq == seq)
                    .unwrap()
                    .peer
                    .to_string()
            );
        }
    }
}
