//! Records are read back, filtered according to the filter language, and found by operation; a
//! killed run is readable up to its last complete file.

mod replacing;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use peerglass_archive::{Live, OpenError, OperationAt, Recorded, Recording, Run, State};
use peerglass_core::describe::Step;
use peerglass_core::{Fields, Key, Operation, Peer, Time, Value};
use peerglass_trace::{
    Capture, Described, DropCause, Filter, Record, Recorder, Row, RunHeader, What,
};
use proptest::prelude::*;

/// Returns record `seq` of a synthetic run in which a few peers do lookups.
fn record(seq: u64) -> Record {
    let peer = Peer((seq * 7 % 10) as u32);
    let other = Peer((seq * 3 % 10) as u32);
    let mut fields = Fields::new();
    let what = match seq % 9 {
        0 => What::Up,
        1 => What::Down {
            why: "crash, \"hard\"\n".into(),
        },
        2 | 3 => {
            fields.add("target", Key::derived(1, Peer(seq as u32)));
            fields.add("id", seq);
            What::Sent {
                to: other,
                message: Described {
                    protocol: "kad",
                    name: "FIND_NODE",
                    fields,
                    wire: vec![seq as u8; (seq % 70) as usize],
                },
                bytes: 71,
            }
        }
        4 => {
            fields.add("closer", &[Peer(1), Peer(2)][..]);
            fields.add("none", Vec::<Value>::new());
            What::Received {
                from: other,
                message: Described {
                    protocol: "kad",
                    name: "NODES",
                    fields,
                    ..Described::default()
                },
                bytes: 71 + seq,
            }
        }
        5 => {
            let message = Described {
                protocol: "transfer",
                name: "BLOCK",
                fields,
                ..Described::default()
            };
            What::Dropped {
                to: other,
                message,
                bytes: 1 << 20,
                why: DropCause::Loss,
            }
        }
        6 => What::Timer(Described {
            name: "alarm",
            fields,
            ..Described::default()
        }),
        7 => What::Fault {
            name: "partition",
            detail: "".into(),
        },
        _ => What::Step {
            operation: Operation {
                protocol: "kad",
                number: (seq / 500) as u32,
            },
            step: Step::new("query").with("peer", other),
        },
    };
    Record {
        seq,
        time: Time::from_nanos(seq * 1_000_000),
        peer,
        cause: seq.checked_sub(2).filter(|_| !seq.is_multiple_of(5)),
        what,
    }
}

fn recorded(dir: &Path, records: impl Iterator<Item = Record>) {
    let mut recording = Recording::create(dir, RunHeader::sim("made up", 7), Capture::Full)
        .expect("the directory is ours");
    records.for_each(|record| recording.record(&record));
    recording.finish().expect("the disk takes it");
}

/// The number of records after which a recording starts a new file by itself.
const FULL_FILE: u64 = 1 << 20;

/// Records `total` records, of which the first file has `split`.
fn recorded_in_two_files(dir: &Path, split: u64, total: u64) {
    let mut recording = Recording::create(dir, RunHeader::sim("made up", 7), Capture::Full)
        .expect("the directory is ours");
    (0..split).for_each(|seq| recording.record(&record(seq)));
    if split < FULL_FILE {
        recording.flush();
    }
    (split..total).for_each(|seq| recording.record(&record(seq)));
    recording.finish().expect("the disk takes it");
}

fn rows(run: &Run, filter: Option<&str>) -> Vec<Row> {
    let filter: Option<Filter> = filter.map(|text| text.parse().expect("a filter"));
    run.rows(filter.as_ref())
        .collect::<Result<_, _>>()
        .expect("the run can be read")
}

#[test]
fn all_that_was_recorded_is_read_back() {
    let dir = tempfile::tempdir().unwrap();
    recorded(dir.path(), (0..1000).map(record));
    let run = Run::open(dir.path()).unwrap();
    assert_eq!(
        (
            run.len(),
            run.manifest().header.seed,
            run.manifest().rest.state
        ),
        (1000, Some(7), State::Finished)
    );
    assert_eq!(run.manifest().rest.records, Some(1000));
    let expected: Vec<Row> = (0..1000).map(|seq| Row::from(&record(seq))).collect();
    assert_eq!(rows(&run, None), expected);
}

#[test]
fn a_run_of_no_records_is_a_run() {
    let dir = tempfile::tempdir().unwrap();
    recorded(dir.path(), std::iter::empty());
    let run = Run::open(dir.path()).unwrap();
    assert!(run.is_empty());
    assert_eq!(rows(&run, None), []);
}

#[test]
fn a_run_over_several_row_groups_and_files_is_filtered_as_its_rows_are() {
    is_filtered_as_its_rows_are(
        70_250,
        75_000,
        ["time > 70s && kind == sent", "why ~ hard && seq >= 72000"],
    );
}

#[test]
fn a_run_that_overflows_a_file_is_filtered_as_its_rows_are_in_long_tier() {
    is_filtered_as_its_rows_are(
        FULL_FILE,
        FULL_FILE + 70_000,
        [
            "time > 1048s && kind == sent",
            "why ~ hard && seq >= 1100000",
        ],
    );
}

/// The `late` filters select records of the second file.
#[allow(clippy::unwrap_used, reason = "tests")]
fn is_filtered_as_its_rows_are(split: u64, total: u64, late: [&str; 2]) {
    let dir = tempfile::tempdir().unwrap();
    recorded_in_two_files(dir.path(), split, total);
    assert_eq!(fs::read_dir(dir.path().join("records")).unwrap().count(), 2);
    let run = Run::open(dir.path()).unwrap();
    assert_eq!(run.len(), total);
    let texts = [
        "seq in 65530..65545",
        late[0],
        "peer == 3 && type == NODES && size > 1MiB",
        "fields.peer == 4 && seq < 1000",
        "operation == \"kad#2\"",
        late[1],
        "proto == transfer && seq <= 3000",
        "type == nothing",
        "from == 4 && to == 6 && seq < 400",
    ];
    let mut cases = texts.map(|text| (text, text.parse::<Filter>().unwrap(), Vec::new()));
    for row in (0..total).map(|seq| Row::from(&record(seq))) {
        for (_, filter, expected) in &mut cases {
            if filter.matches(&row) {
                expected.push(row.seq);
            }
        }
    }
    for (text, filter, expected) in cases {
        let found: Vec<u64> = rows(&run, Some(text))
            .into_iter()
            .map(|row| row.seq)
            .collect();
        assert_eq!(found, expected, "{text}");
        assert_eq!(run.count(&filter).unwrap(), expected.len() as u64, "{text}");
    }
    // An operation that spans two files is one entry.
    let number = (split / 500) as u32;
    let at = run
        .operations(Some("kad"), Some(Peer(1)), Some(number))
        .unwrap();
    let steps = |record: &Record| {
        matches!(record.what, What::Step { operation, .. } if operation.number == number)
            && record.peer == Peer(1)
    };
    let seqs: Vec<u64> = (0..total)
        .map(record)
        .filter(steps)
        .map(|record| record.seq)
        .collect();
    let (first, last) = (seqs[0], seqs[seqs.len() - 1]);
    assert!(first < split && last >= split);
    assert_eq!(
        at,
        [OperationAt {
            protocol: "kad".to_owned(),
            peer: Peer(1),
            number,
            first,
            last,
            steps: seqs.len() as u32
        }]
    );
}

#[test]
fn what_was_flushed_is_readable_while_the_run_goes_on_and_after_it_was_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    let mut recording =
        Recording::create(dir.path(), RunHeader::node("n", 5), Capture::Full).unwrap();
    (0..100).for_each(|seq| recording.record(&record(seq)));
    recording.flush();
    (100..150).for_each(|seq| recording.record(&record(seq)));
    // The thread writes asynchronously: wait for the file, however long that takes.
    while fs::read_dir(dir.path().join("records"))
        .unwrap()
        .all(|entry| entry.unwrap().path().extension().unwrap() != "parquet")
    {
        std::thread::yield_now();
    }
    // As `kill -9` leaves it: nothing is finished, and a file is half written.
    let killed = tempfile::tempdir().unwrap();
    for folder in ["records", "operations"] {
        fs::create_dir(killed.path().join(folder)).unwrap();
        for entry in fs::read_dir(dir.path().join(folder)).unwrap() {
            let path = entry.unwrap().path();
            fs::copy(
                &path,
                killed.path().join(folder).join(path.file_name().unwrap()),
            )
            .unwrap();
        }
    }
    fs::copy(dir.path().join("run.json"), killed.path().join("run.json")).unwrap();
    fs::write(
        killed.path().join("records/000001.parquet.part"),
        b"PAR1 and no more",
    )
    .unwrap();
    let run = Run::open(killed.path()).unwrap();
    assert_eq!(
        (
            run.len(),
            run.manifest().rest.state,
            run.manifest().rest.records
        ),
        (100, State::Running, None)
    );
    assert_eq!(rows(&run, None).len(), 100);
    recording.finish().unwrap();
    assert_eq!(Run::open(dir.path()).unwrap().len(), 150);
}

#[test]
fn equal_runs_are_equal_bytes() {
    let read = |dir: &Path| fs::read(dir.join("records/000000.parquet")).unwrap();
    let (one, two) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    recorded(one.path(), (0..70_000).map(record));
    recorded(two.path(), (0..70_000).map(record));
    assert!(read(one.path()) == read(two.path()));
}

#[test]
fn a_path_without_a_run_is_recognized() {
    let dir = tempfile::tempdir().unwrap();
    std::assert_matches!(Run::open(dir.path()), Err(OpenError::NotARun(_)));
    std::assert_matches!(
        Run::open(&dir.path().join("nothing")),
        Err(OpenError::NotARun(_))
    );
    fs::write(
        dir.path().join("run.json"),
        "{\"format\":\"something else\"}",
    )
    .unwrap();
    std::assert_matches!(Run::open(dir.path()), Err(OpenError::NotARun(_)));

    let refused = Recording::create(dir.path(), RunHeader::sim("x", 1), Capture::Full);
    std::assert_matches!(refused, Err(OpenError::Occupied(_)));
    fs::remove_file(dir.path().join("run.json")).unwrap();
    recorded(dir.path(), (0..10).map(record));
    let text = fs::read_to_string(dir.path().join("run.json")).unwrap();
    fs::write(
        dir.path().join("run.json"),
        text.replace("\"schema\":1", "\"schema\":99"),
    )
    .unwrap();
    std::assert_matches!(
        Run::open(dir.path()),
        Err(OpenError::Schema { found: 99, .. })
    );

    fs::write(dir.path().join("run.json"), text).unwrap();
    fs::write(dir.path().join("records/000000.parquet"), "PAR1 cut off").unwrap();
    let Err(OpenError::Damaged { path, .. }) = Run::open(dir.path()) else {
        panic!("a damaged file is told")
    };
    assert!(path.ends_with("records/000000.parquet"));
}

#[test]
fn a_full_disk_is_reported_and_the_run_continues() {
    let dir = tempfile::tempdir().unwrap();
    let mut recording =
        Recording::create(dir.path(), RunHeader::sim("full", 1), Capture::Full).unwrap();
    // Remove the folder of its first file, so that writing fails.
    fs::remove_dir(dir.path().join("records")).unwrap();
    (0..300_000).for_each(|seq| recording.record(&record(seq)));
    assert!(recording.finish().is_err());
    assert!(recording.error().is_some());
    assert_eq!(
        Run::open(dir.path())
            .err()
            .map(|error| matches!(error, OpenError::Io { .. })),
        Some(true)
    );
}

/// Returns one of four hundred words: more than a one-byte index can address.
fn word(number: u16) -> &'static str {
    static WORDS: std::sync::LazyLock<Vec<String>> =
        std::sync::LazyLock::new(|| (0..400).map(|number| format!("word {number}")).collect());
    &WORDS[usize::from(number % 400)]
}

/// Generates records that no driver would: unordered numbers and hundreds of names. Only peer
/// numbers stay small.
fn wild() -> impl Strategy<Value = Vec<Record>> {
    let number = || (any::<u64>(), 1..64u32).prop_map(|(number, shift)| number >> shift);
    let row = (
        number(),
        number(),
        0..100_000u32,
        prop::option::of(number()),
        (0..6u8, any::<u16>(), any::<u32>(), number()),
    );
    let record = row.prop_map(|(seq, time, peer, cause, (kind, name, other, bytes))| {
        let mut fields = Fields::new();
        (0..name % 3).for_each(|field| fields.add(word(field * 7), bytes));
        let message = Described {
            protocol: if name % 2 == 0 { "kad" } else { "" },
            name: word(name),
            fields,
            ..Described::default()
        };
        let what = match kind {
            0 => What::Up,
            1 => What::LinkUp {
                peer: Peer(other),
                detail: word(name).into(),
            },
            2 => What::Received {
                from: Peer(other),
                message,
                bytes,
            },
            3 => What::Sent {
                to: Peer(other),
                message: Described {
                    wire: vec![kind; usize::from(name % 9)],
                    ..message
                },
                bytes,
            },
            4 => What::Timer(message),
            _ => What::Step {
                operation: Operation {
                    protocol: word(name % 5),
                    number: other,
                },
                step: Step::new(word(name)).with("peer", Peer(peer)),
            },
        };
        Record {
            seq,
            time: Time::from_nanos(time),
            peer: Peer(peer),
            cause,
            what,
        }
    });
    prop_oneof![
        prop::collection::vec(record.clone(), 0..40),
        prop::collection::vec(record, 1000..1100)
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn whatever_is_recorded_is_read_back(records in wild()) {
        let dir = tempfile::tempdir().unwrap();
        recorded(dir.path(), records.iter().cloned());
        let expected: Vec<Row> = records.iter().map(Row::from).collect();
        prop_assert_eq!(rows(&Run::open(dir.path()).unwrap(), None), expected);
    }

    #[test]
    fn a_damaged_file_is_an_error_and_never_a_panic(at in 0usize..20_000, byte: u8, cut in 0usize..20_000) {
        read_damaged(at, byte, cut);
    }
}

/// Reads a run with one byte changed, and possibly truncated. Returns the error, if there is one.
fn read_damaged(at: usize, byte: u8, cut: usize) -> Option<String> {
    let dir = tempfile::tempdir().expect("a folder");
    recorded(dir.path(), (0..500).map(record));
    let path = dir.path().join("records/000000.parquet");
    let mut bytes = fs::read(&path).expect("there are records");
    let length = bytes.len();
    bytes[at % length] ^= byte;
    if cut < 2000 {
        bytes.truncate(cut % length);
    }
    fs::write(&path, bytes).expect("it can be written");
    let run = Run::open(dir.path()).map_err(|error| error.to_string());
    match run {
        Ok(run) => run.rows(None).find_map(|row| Some(row.err()?.to_string())),
        Err(error) => Some(error),
    }
}

#[test]
fn values_that_are_said_to_lie_beyond_the_file_are_an_error() {
    let error = read_damaged(6953, 132, usize::MAX);
    assert!(error.is_some_and(|error| error.contains("000000.parquet")));
}

/// Records one incarnation of a node, which is peer 0.
fn lived(dir: &Path, records: std::ops::Range<u64>, ends: bool) {
    let header = RunHeader::node("n", 0);
    let mut live = Live::create(dir, header, Capture::Full).expect("it can be recorded");
    for seq in records {
        let mut record = record(seq);
        record.peer = Peer(0);
        live.record(&record);
    }
    if ends {
        live.finish().expect("all is written");
    }
}

#[test]
fn a_node_that_starts_again_goes_on_in_its_run_and_each_name_has_one_meaning() {
    let dir = tempfile::tempdir().unwrap();
    lived(dir.path(), 0..1000, true);
    let first = rows(&Run::open(dir.path()).unwrap(), None);
    lived(dir.path(), 0..1000, true);
    let run = Run::open(dir.path()).unwrap();
    let all = rows(&run, None);
    assert_eq!(
        (run.missing(), run.manifest().rest.records),
        (None, Some(2000))
    );
    assert_eq!(all[..1000], first[..]);
    let numbers: Vec<u64> = all.iter().map(|row| row.seq).collect();
    assert_eq!(numbers, (0..2000).collect::<Vec<_>>());

    // Causes, peers and operations are the same as before, but renumbered.
    let peers = |rows: &[Row]| -> BTreeSet<Peer> {
        let others = rows.iter().filter_map(|row| row.other);
        others.filter(|peer| *peer != Peer(0)).collect()
    };
    assert!(peers(&all[..1000]).is_disjoint(&peers(&all[1000..])));
    for (old, new) in first.iter().zip(&all[1000..]) {
        assert_eq!(new.cause, old.cause.map(|cause| cause + 1000));
        assert_eq!(
            (new.peer, &new.kind, new.bytes),
            (old.peer, &old.kind, old.bytes)
        );
    }
    let upkeep = run.operations(None, None, Some(0)).unwrap();
    let others = run.operations(None, None, Some(1)).unwrap();
    let steps = |operation: &str, rows: &[Row]| {
        let of = rows
            .iter()
            .filter(|row| row.operation.as_deref() == Some(operation));
        of.count() as u32
    };
    assert_eq!(upkeep[0].steps, 2 * steps("kad#0", &first));
    assert_eq!(others[0].steps, steps("kad#1", &first));
}

#[test]
fn a_killed_node_keeps_its_records_and_its_end_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    lived(dir.path(), 0..100, true);
    let manifest = dir.path().join("run.json");
    let text = fs::read_to_string(&manifest).unwrap();
    let running = text.replace("\"finished\"", "\"running\"");
    fs::write(&manifest, running.replace(",\"records\":100", "")).unwrap();
    lived(dir.path(), 0..10, false);
    let all = rows(&Run::open(dir.path()).unwrap(), None);
    assert_eq!(all.len(), 111);
    assert_eq!((all[100].kind.as_str(), all[100].seq), ("down", 100));
    assert_eq!((all[100].time, all[101].seq), (all[99].time, 101));
}

#[test]
fn two_recordings_at_once_do_not_share_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let header = || RunHeader::node("n", 0);
    let one = Live::create(dir.path(), header(), Capture::Full).unwrap();
    let refused = Live::create(dir.path(), header(), Capture::Full).unwrap_err();
    let why = std::error::Error::source(&refused).unwrap().to_string();
    assert!(why.contains("another run is being recorded"), "{why}");
    drop(one);
    Live::create(dir.path(), header(), Capture::Full).unwrap();
}

#[test]
fn a_simulation_takes_the_place_of_a_run_only_once_it_has_records() {
    let dir = tempfile::tempdir().unwrap();
    let sim = || RunHeader::sim("x", 1);
    recorded(dir.path(), (0..100).map(record));
    drop(Recording::create(dir.path(), sim(), Capture::Full).unwrap());
    assert_eq!(Run::open(dir.path()).unwrap().len(), 100);

    let fresh = dir.path().join("fresh");
    drop(Recording::create(&fresh, sim(), Capture::Full).unwrap());
    assert!(!fresh.exists(), "a run that never began leaves nothing");

    let node = dir.path().join("node");
    lived(&node, 0..10, true);
    let refused = Recording::create(&node, sim(), Capture::Full);
    std::assert_matches!(refused, Err(OpenError::Occupied(_)));
    assert_eq!(Run::open(&node).unwrap().len(), 10);
}

#[test]
fn missing_records_are_reported() {
    a_missing_file_is_reported(1000, 1500);
}

#[test]
fn missing_records_of_a_full_file_are_reported_in_long_tier() {
    a_missing_file_is_reported(FULL_FILE, 1_100_000);
}

#[allow(clippy::unwrap_used, reason = "tests")]
fn a_missing_file_is_reported(split: u64, total: u64) {
    let dir = tempfile::tempdir().unwrap();
    recorded_in_two_files(dir.path(), split, total);
    assert_eq!(Run::open(dir.path()).unwrap().missing(), None);
    let first = dir.path().join("records/000000.parquet");
    fs::rename(&first, dir.path().join("elsewhere")).unwrap();
    let run = Run::open(dir.path()).unwrap();
    let missing = run.missing().unwrap();
    assert_eq!(missing.records, total - run.len());
    assert_eq!(missing.files, [first]);
    assert!(missing.to_string().contains("000000.parquet is not there"));
    assert!(!run.operations(None, None, None).unwrap().is_empty());
}

/// Records a run whose record 1 is the request of an operation. The first `hops` records that it
/// causes (receipt, response, receipt) are each in the next row group.
fn slow_exchange(dir: &Path, hops: u64) -> (Recorded, OperationAt) {
    const APART: u64 = 70_000;
    let message = |from: u32| Described {
        name: ["REQUEST", "RESPONSE"][from as usize],
        ..Described::default()
    };
    let sent = |to| What::Sent {
        to: Peer(to),
        message: message(1 - to),
        bytes: 1,
    };
    let received = |from| What::Received {
        from: Peer(from),
        message: message(from),
        bytes: 1,
    };
    let query = || What::Step {
        operation: Operation {
            protocol: "kad",
            number: 1,
        },
        step: Step::new("query").with("peer", Peer(1)),
    };
    let record = |seq: u64| {
        let hop = Some(seq / APART).filter(|hop| seq % APART == 1 && *hop <= hops);
        let (peer, back, what) = match hop {
            Some(0) => (0, APART, sent(1)),
            Some(1) => (1, APART, received(0)),
            Some(2) => (1, APART, sent(0)),
            Some(_) => (0, APART, received(1)),
            None if seq <= 2 => (0, 1, query()),
            None if seq % 1000 == 500 => (0, 1, sent(1)),
            None => (2, 1, What::Up),
        };
        Record {
            seq,
            time: Time::from_millis(seq),
            peer: Peer(peer),
            cause: seq.checked_sub(back),
            what,
        }
    };
    recorded(dir, (0..3 * APART + 2).map(record));
    let run = Recorded::open(dir).expect("it was recorded");
    let mut found = run.operations(None, None, None).expect("it can be read");
    (run, found.remove(0))
}

#[test]
fn causes_are_followed_across_row_groups_in_both_directions() {
    let dir = tempfile::tempdir().unwrap();
    let (run, operation) = slow_exchange(dir.path(), 3);
    assert_eq!(run.walk(&operation).unwrap().cost().answered, 1);
    let chain = run.why(210_001).unwrap().rows;
    let chain: Vec<u64> = chain.iter().map(|row| row.seq).collect();
    assert_eq!(chain, [1, 70_001, 140_001, 210_001]);
}

#[test]
fn a_request_without_a_response_is_not_followed_to_the_end_of_the_run() {
    let dir = tempfile::tempdir().unwrap();
    let (run, operation) = slow_exchange(dir.path(), 1);
    let last = run.around(&operation).unwrap().last().unwrap().unwrap();
    assert!((70_001..140_000).contains(&last.seq), "{last}");
}
