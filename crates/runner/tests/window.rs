//! Within its window, a partial recording shows what a full one does.

use std::path::Path;
use std::time::Duration;

use peerglass_archive::Recorded;
use peerglass_core::{Peer, Rng, Time};
use peerglass_lab::Scenario;
use peerglass_runner::{Options, Window, record_violation, run, run_window};
use peerglass_trace::anomalies::Kind as Anomaly;
use peerglass_trace::filter::Look;
use peerglass_trace::replay::Selection;
use peerglass_trace::topology::Topology;
use peerglass_trace::{Anomalies, Capture, Filter, Kind, Row, Source};
use serde_json::{Map, Value};

use crate::scenarios::{SEEDS, cases, small};

#[test]
fn a_window_of_any_protocol_equals_the_full_recording() {
    for (scenario, capture) in cases(test_support::seeds(SEEDS), 4, 21) {
        let folder = tempfile::tempdir().unwrap();
        let record = |name: &str, window: &Window, threads| {
            let dir = folder.path().join(name);
            let options = Options {
                capture: Some(capture),
                threads,
                ..into(&dir)
            };
            run_window(scenario.clone().on_all_threads(), &options, window, |_| {}).unwrap();
            (
                Recorded::open(&dir).unwrap(),
                std::fs::read_to_string(dir.join("summary.json")).unwrap(),
            )
        };
        let (full, summary) = record("full", &Window::default(), 1);
        let all = rows(&full);
        // At the time of a record, where a boundary is most likely to be wrong.
        let rng = &mut Rng::for_step(scenario.seed, Peer(0), 0);
        let mut times = [(); 2].map(|()| all[rng.below(all.len() as u64) as usize].time);
        times.sort_unstable();
        let [start, end] = times.map(|time| Some(time.since(Time::ZERO)));
        let peers = [3, u32::MAX][rng.below(2) as usize];
        let filter: Option<Filter> = (peers == 3).then(|| "peer < 3".parse().unwrap());
        println!("# {times:?}, peers below {peers}");

        let window = Window::new(start, end).filter(filter.clone());
        let (part, same) = record("one", &window, 1);
        let (threaded, also) = record("two", &window, 2);
        let kept = rows(&part);
        assert_eq!([&same, &also], [&summary; 2]);
        assert_same(&rows(&threaded), &kept);
        assert_same(&within(&kept, times, peers), &within(&all, times, peers));
        assert_understood(&kept, &all);
        for at in times {
            assert_same(&topology(&kept, at, peers), &topology(&all, at, peers));
        }
        let selection = Selection::default().filter(filter);
        assert_same(
            &replay(&part, selection.clone(), peers),
            &replay(&full, selection.window(start, end), peers),
        );
    }
}

#[test]
fn any_filter_keeps_both_ends_of_its_messages() {
    let folder = tempfile::tempdir().unwrap();
    let record = |filter: Option<&str>| {
        let window = Window::default().filter(filter.map(|it| it.parse().unwrap()));
        run_window(small("files", 8, ""), &into(folder.path()), &window, |_| {}).unwrap();
        rows(&Recorded::open(folder.path()).unwrap())
    };
    let all = record(None);
    for filter in [
        "from == 3",
        "kind == received",
        "type == NODES && time > 5s",
    ] {
        let kept = record(Some(filter));
        let count = |kind| kept.iter().filter(|row| row.is(kind)).count();
        assert!(count(Kind::Sent) > 0 && kept.len() < all.len(), "{filter}");
        assert_eq!(count(Kind::Sent), count(Kind::Received), "{filter}");
        assert_understood(&kept, &all);
    }
}

#[test]
fn an_impossible_window_is_refused_before_anything_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("run");
    let at = |it| Some(Duration::from_secs(it));
    let filter = |text: &str| Window::default().filter(text.parse().ok());
    let checked = Options {
        laws: "all".parse().ok(),
        ..into(&dir)
    };
    for (window, options, why) in [
        (
            Window::new(at(21), None),
            into(&dir),
            "starts at 21 s, but the run lasts 20 s",
        ),
        (
            Window::new(at(1), at(21)),
            into(&dir),
            "ends at 21 s, but the run lasts 20 s",
        ),
        (
            Window::new(at(2), at(1)),
            into(&dir),
            "after its end at 1 s",
        ),
        (filter("time > 30s"), into(&dir), "a run that lasts 20 s"),
        (
            filter("peer == 1 || not seq > 5"),
            into(&dir),
            "remove `seq`",
        ),
        (filter("peer == 1"), Options::default(), "--out"),
        (filter("peer == 1"), checked, "leave out --check"),
    ] {
        let error = run_window(small("raft", 5, ""), &options, &window, |_| {}).unwrap_err();
        assert!(error.is_input && error.to_string().contains(why), "{error}");
        assert!(!dir.exists());
    }
}

#[test]
fn a_quiet_window_has_a_replay_and_no_other_time_does() {
    let folder = tempfile::tempdir().unwrap();
    let at = |it| Some(Duration::from_secs(it));
    let window = Window::new(at(18), at(19)).filter("type == NONE".parse().ok());
    run_window(small("files", 8, ""), &into(folder.path()), &window, |_| {}).unwrap();
    let recorded = Recorded::open(folder.path()).unwrap();
    let replay = recorded.replay(Selection::default()).unwrap();
    assert_eq!((replay.start(), replay.end()), (18.0, 19.0));
    assert!(replay.warnings().concat().contains("partial"));
    let error = recorded
        .replay(Selection::default().window(at(3), at(4)))
        .unwrap_err();
    assert!(error.to_string().contains("from 18 s to 19 s"), "{error}");
}

#[test]
fn a_window_that_ends_in_a_panic_is_still_partial() {
    let folder = tempfile::tempdir().unwrap();
    let stopped = std::panic::catch_unwind(|| {
        let window = Window::new(Some(Duration::from_secs(1)), None);
        let stop = |now| assert!(now < Time::from_millis(10_000));
        run_window(small("raft", 5, ""), &into(folder.path()), &window, stop)
    });
    assert!(stopped.is_err());
    assert!(Recorded::open(folder.path()).unwrap().partial().is_some());
}

#[test]
fn the_moments_before_a_violation_are_those_of_a_full_recording() {
    let folder = tempfile::tempdir().unwrap();
    let text = "title = 't'\nprotocol = 'raft'\npeers = 5\nduration = '20 s'\njoin.within = '1 s'
        workload = [{ kind = 'propose', count = 8, from = '3 s', until = '6 s' }]
        fault = [{ kind = 'crash', who = { range = '0..5' }, at = '9 s', for = '1 s', keep_state = false }]";
    let checked = |name: &str, capture| Options {
        laws: "all".parse().ok(),
        capture,
        ..into(&folder.path().join(name))
    };
    // The second run has too many events to be recorded from its start.
    for (name, late) in [("run-violation", ""), ("run-violation-2", "29")] {
        let text = text
            .replace("'9 s", &format!("'{late}9 s"))
            .replace("'20 s", "'400 s");
        let scenario = Scenario::parse(&text, "t.toml".as_ref()).unwrap();
        let record = |options: Options| {
            let outcome = run(scenario.clone(), &options, |_| {}).unwrap();
            record_violation(scenario.clone(), &options, &outcome, |_| {}).unwrap()
        };
        assert_eq!(record(checked("full", Some(Capture::Full))), None);
        assert_eq!(
            record(checked("run/", None)),
            Some(folder.path().join(name))
        );
        let [kept, all] =
            [name, "full"].map(|it| rows(&Recorded::open(&folder.path().join(it)).unwrap()));
        let summary = std::fs::read_to_string(folder.path().join(name).join("summary.json"));
        assert!(summary.unwrap().contains("violation"));
        let last = kept.last().unwrap();
        assert_eq!(last.name.as_deref(), Some("law_broken"));
        assert_eq!(kept.len() == all.len(), late.is_empty());
        let times = [last.time - Duration::from_secs(1), last.time];
        assert_same(&within(&kept, times, 5), &within(&all, times, 5));
    }
}

fn into(dir: &Path) -> Options {
    Options {
        out: Some(dir.to_owned()),
        ..Options::default()
    }
}

fn rows(recorded: &Recorded) -> Vec<Row> {
    recorded.rows(None).unwrap().map(Result::unwrap).collect()
}

/// Reports the first difference, instead of both lists.
#[track_caller]
fn assert_same<T: PartialEq + std::fmt::Debug>(found: &[T], expected: &[T]) {
    for at in 0..found.len().max(expected.len()) {
        assert_eq!(found.get(at), expected.get(at));
    }
}

fn assert_understood(kept: &[Row], all: &[Row]) {
    assert!(kept.iter().zip(0..).all(|(row, seq)| row.seq == seq));
    assert!(kept.is_sorted_by_key(|row| row.time));
    for row in kept
        .iter()
        .filter(|row| row.is(Kind::Received) || row.is(Kind::Dropped))
    {
        assert!(kept[row.cause.unwrap() as usize].is(Kind::Sent), "{row}");
    }
    let [found, real] = [kept, all].map(|rows| {
        let mut anomalies = Anomalies::new(Source::Sim, Duration::from_secs(60));
        rows.iter().for_each(|row| anomalies.add(row));
        anomalies.finish()
    });
    for (kind, count, examples) in found.kinds() {
        // A duplicate that is in flight at the start becomes a message of its own.
        let copies = real.seen(Anomaly::Doubled) * u64::from(kind == Anomaly::Overtaken);
        assert!(count <= real.seen(kind) + copies, "{examples:?}");
    }
}

/// Returns the window's records of the first `peers` without numbers, each with its cause if that
/// is such a record too. Messages at the first instant may have been sent earlier, and are left out.
fn within(rows: &[Row], [start, end]: [Time; 2], peers: u32) -> Vec<(Row, Option<Row>)> {
    let bare = |row: &Row| {
        // A window opens with the messages in flight, and with their bytes that have not left.
        let is_opening = row.time == start && (row.is(Kind::Sent) || row.is_correction());
        let is_added = row.name.as_deref() == Some("partial") || is_opening;
        ((start..=end).contains(&row.time) && row.peer.0 < peers && !is_added).then(|| Row {
            seq: 0,
            cause: None,
            ..row.clone()
        })
    };
    let cause = |row: &Row| {
        bare(&rows[rows.binary_search_by_key(&row.cause?, |it| it.seq).ok()?])
            .filter(|_| row.name.as_deref() != Some("law_broken"))
    };
    rows.iter()
        .filter_map(|row| Some((bare(row)?, cause(row))))
        .collect()
}

fn topology(rows: &[Row], at: Time, peers: u32) -> Vec<String> {
    let mut topology = Topology::new();
    for row in rows.iter().take_while(|row| row.time <= at) {
        topology.add(row);
    }
    let nodes = topology.peers().iter().zip(0..).map(|(node, peer)| {
        let mut contacts = node.contacts.clone();
        contacts.sort_by_key(|contact| contact.peer);
        format!(
            "{:?}",
            (
                node.up,
                node.since,
                (peer < peers).then_some((&node.role, contacts))
            )
        )
    });
    let transfers = Vec::from_iter(topology.transfers().filter(|(_, to, _)| to.0 < peers));
    nodes
        .chain([format!("{transfers:?} {:?}", topology.partitions())])
        .collect()
}

/// Returns the rows of a replay, without what `docs/large-runs.md` lists as different.
fn replay(recorded: &Recorded, selection: Selection, peers: u32) -> Vec<String> {
    let replay = recorded.replay(selection).unwrap();
    let (start, end) = (replay.start(), replay.end());
    let document: Value = serde_json::from_str(&replay.to_json()).unwrap();
    let mut all = vec![format!("{start} to {end}")];
    for name in ["messages", "states", "links", "faults", "drawings"] {
        let table = &document["tables"][name];
        for values in table["rows"].as_array().unwrap() {
            let columns = table["columns"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it.as_str().unwrap().to_owned());
            let mut row: Map<_, _> = columns.zip(values.as_array().unwrap().clone()).collect();
            let kind = row.get("kind").and_then(Value::as_str);
            let ends_later = row["end"].as_f64().is_none_or(|it| it > end);
            let is_selected = row.get("peer").and_then(Value::as_u64) < Some(peers.into());
            if !is_selected || kind == Some("transfer") || (kind == Some("unstarted") && ends_later)
            {
                continue;
            }
            let mut differing = vec!["id", "record", "end_record", "cause", "operation"];
            if name == "messages" && row["start"].as_f64() <= Some(start) {
                differing.extend(["start", "duplicate", "type", "fields", "label"]);
            } else if name != "messages" && ends_later {
                differing.push("end");
            }
            row.retain(|column, _| !differing.contains(&column.as_str()));
            all.push(format!("{name} {}", Value::Object(row)));
        }
    }
    all.sort_unstable();
    all
}
