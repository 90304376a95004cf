//! Reading a run through its index gives the same results as reading all of its records.

use std::fs;
use std::path::Path;
use std::time::Duration;

use peerglass_archive::{Recorded, Recording, Run};
use peerglass_catalog::protocols;
use peerglass_core::describe::Step;
use peerglass_core::show::{DRAWING, STATE};
use peerglass_core::{Key, Operation, Peer, Rng, Time, Value};
use peerglass_lab::Scenario;
use peerglass_lab::repeat::Repeatable;
use peerglass_record::Focus;
use peerglass_trace::replay::{Selection, index};
use peerglass_trace::topology::{Topology, is_index_block};
use peerglass_trace::{Capture, Described, Record, Recorder, RunHeader, What};
use test_support::{seeds, sized};

use crate::scenarios::{SEEDS, cases, small};

const FILTERS: [&str; 6] = [
    "peer == 2",
    "kind == step && type != begin && type != find",
    "other == 1 || kind == event",
    "seq < 3",
    "type == nothing",
    "size > 40 || kind == timer",
];

#[test]
fn every_protocol_reads_the_same_under_faults_and_at_every_capture_in_long_tier() {
    let cases = cases(seeds(SEEDS), 4, 17);
    assert_read_the_same(cases.map(|(scenario, capture)| simulate(&scenario, capture, 3_000)));
}

#[test]
fn the_labs_read_the_same_in_long_tier() {
    let labs = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../labs")).unwrap();
    let mut labs = Vec::from_iter(labs.map(|entry| entry.unwrap().path()));
    labs.sort();
    assert_read_the_same(labs.into_iter().step_by(sized(7, 1)).map(|path| {
        println!("{}", path.display());
        let text = fs::read_to_string(&path).unwrap();
        let scenario = Scenario::parse_about(&text, &path, protocols()).unwrap();
        let records = sized(600, 40_000);
        simulate(&scenario, Capture::Full, records)
    }));
}

#[test]
fn arbitrary_records_read_the_same() {
    let seeds = seeds(0..sized(3, 300)).inspect(|seed| println!("seed {seed}"));
    assert_read_the_same(seeds.map(|seed| arbitrary(seed, 1_200)));
}

#[test]
fn a_correction_of_bytes_does_not_advance_the_time_of_a_topology() {
    let correction = peerglass_record::internal::correction(Peer(1), "own", "ping", -10);
    let record = |(seq, what)| Record {
        seq,
        time: Time::from_secs(seq + 1),
        peer: Peer(0),
        cause: None,
        what,
    };
    let records = [(0, What::Up), (1, correction)].map(record);
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), &records, 1);
    let run = Run::open(dir.path()).unwrap();
    let indexed = run.with_index(|it| index::topology(it, Time::MAX, Topology::new()));
    let (topology, next) = indexed.unwrap().unwrap();
    assert_eq!((topology.now(), next), (records[0].time, 2));
}

#[test]
fn the_same_records_have_the_same_index_until_its_version_changes() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), &arbitrary(4, 2_000), 2);
    let bytes = fs::read(dir.path().join("index/000001.index")).unwrap();
    let found = (index::VERSION, Key::of(&bytes).high());
    assert_eq!(found, (4, 747_047_794_941_572_877), "raise the version");
}

#[test]
fn the_index_of_a_release_is_used_and_reads_the_same() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../released");
    let mut index_blocks = 0;
    for name in [
        "9b733a4d/runs/amnesia-violation",
        "9b733a4d/runs/drawn",
        "9b733a4d/runs/window",
        "9b4473cb/runs/driven",
        "9b4473cb/runs/overlay",
        "9b4473cb/runs/streams",
        "c7a35ef4/runs/population",
        "c7a35ef4/runs/resume",
    ] {
        let run = Run::open(&released.join(name)).unwrap();
        let indexed = run.with_index(|it| index::topology(it, Time::MAX, Topology::new()));
        let (indexed, next) = indexed.unwrap().expect(name);
        let mut expected = Topology::new();
        for row in run.rows(None).map(Result::unwrap) {
            assert!(row.seq < next, "{name}");
            index_blocks += usize::from(row.kind == "step" && is_index_block(&row));
            expected.add(&row);
        }
        let links = |it: &Topology| format!("{:?}", (it.peers(), Vec::from_iter(it.transfers())));
        assert_eq!(links(&indexed), links(&expected), "{name}");
    }
    assert!(index_blocks > 0);
}

#[test]
fn a_damaged_index_changes_no_result() {
    let dir = tempfile::tempdir().unwrap();
    let records = simulate(&small("raft", 3, ""), Capture::Full, 600);
    write(dir.path(), &records, 3);
    let (expected, is_used) = last_moment(dir.path(), &records);
    assert!(is_used);
    let path = dir.path().join("index/000001.index");
    let whole = fs::read(&path).unwrap();
    // The footer, and samples of the parts.
    let step = |at: usize| {
        if at + 72 >= whole.len() {
            sized(3, 1)
        } else {
            sized(370, 37)
        }
    };
    for at in (0..whole.len()).filter(|at| at % step(*at) == 0) {
        let mut damaged = whole.clone();
        damaged[at] ^= 1 << (at % 8);
        fs::write(&path, damaged).unwrap();
        assert_eq!(last_moment(dir.path(), &records).0, expected, "byte {at}");
    }
    let ignored = (expected, false);
    let other = fs::read(dir.path().join("index/000000.index")).unwrap();
    for bytes in [
        &[][..],
        &whole[..7],
        &whole[..whole.len() - 1],
        &whole[1..],
        &other,
    ] {
        fs::write(&path, bytes).unwrap();
        assert_eq!(last_moment(dir.path(), &records), ignored);
    }
    fs::remove_file(&path).unwrap();
    assert_eq!(last_moment(dir.path(), &records), ignored);
}

#[test]
fn the_index_of_other_records_is_ignored_even_if_their_footers_are_equal() {
    let showing = |value: &str| {
        let mut records = arbitrary(1, 300);
        let step = Step::new("value")
            .with("field", "kept")
            .with("value", value);
        records[5].what = What::Step {
            operation: STATE,
            step,
        };
        records
    };
    let dir = tempfile::tempdir().unwrap();
    let index = dir.path().join("index");
    let aside = dir.path().join("aside");
    write(dir.path(), &showing("old"), 3);
    fs::rename(&index, &aside).unwrap();
    let records = showing("new");
    // Once with a new index. Then a file is in its way, which gives what an older release writes.
    for has_index in [true, false] {
        if !has_index {
            fs::write(&index, "").unwrap();
        }
        write(dir.path(), &records, 3);
        let (expected, is_used) = last_moment(dir.path(), &records);
        assert!(expected.contains("\"new\"") && is_used == has_index);
        fs::remove_file(&index)
            .or_else(|_| fs::remove_dir_all(&index))
            .unwrap();
        fs::rename(&aside, &index).unwrap();
        assert_eq!(last_moment(dir.path(), &records), (expected, false));
        fs::rename(&index, &aside).unwrap();
    }
}

#[test]
fn a_killed_run_keeps_its_index_and_a_run_with_a_gap_does_not() {
    let records = arbitrary(2, 600);
    for lost in 0..4 {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), &records, 4);
        fs::remove_file(dir.path().join(format!("records/00000{lost}.parquet"))).unwrap();
        let (found, is_used) = last_moment(dir.path(), &records[..400]);
        assert_eq!(is_used, lost == 3);
        fs::remove_dir_all(dir.path().join("index")).unwrap();
        assert_eq!(last_moment(dir.path(), &records[..400]).0, found);
    }
}

#[test]
fn records_out_of_order_end_the_index() {
    let dir = tempfile::tempdir().unwrap();
    let mut records = arbitrary(3, 300);
    records[150].time = Time::ZERO;
    write(dir.path(), &records, 3);
    assert!(!last_moment(dir.path(), &records).1);
}

#[test]
fn records_long_before_the_window_are_not_read() {
    let dir = tempfile::tempdir().unwrap();
    let records = simulate(&small("files", 8, ""), Capture::Full, 2_000);
    write(dir.path(), &records, 8);
    let expected = last_moment(dir.path(), &records);
    let path = dir.path().join("records/000000.parquet");
    let mut bytes = fs::read(&path).unwrap();
    bytes[4..2_000].fill(0xff);
    fs::write(&path, bytes).unwrap();
    let run = Recorded::open(dir.path()).unwrap();
    assert!(run.replay(Selection::default()).is_err());
    assert_eq!(last_moment(dir.path(), &records), expected);
}

fn assert_read_the_same(runs: impl Iterator<Item = Vec<Record>>) {
    let views: Vec<bool> = runs.flat_map(|records| compare(&records)).collect();
    // The others begin before the first keyframe, or have duplicates of messages from there.
    let used = views.iter().filter(|it| **it).count();
    let all = views.len();
    assert!(2 * used > all, "the index served {used} of {all} replays");
}

/// Compares some views with and without the index, and returns whether it served each.
fn compare(records: &[Record]) -> Vec<bool> {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), records, 12);
    let views = choose_views(dir.path(), records);
    let read = |(selection, at): &(Selection, Time)| view(dir.path(), selection, *at);
    let indexed: Vec<_> = views.iter().map(read).collect();
    fs::remove_dir_all(dir.path().join("index")).unwrap();
    for (chosen, (found, _)) in views.iter().zip(&indexed) {
        let expected = read(chosen).0;
        for (found, expected) in found.split("],").zip(expected.split("],")) {
            assert_eq!(found, expected, "{chosen:?}");
        }
    }
    indexed.into_iter().map(|(_, is_used)| is_used).collect()
}

/// Chooses windows, some with a filter, and operations, each with a time for a topology.
fn choose_views(dir: &Path, records: &[Record]) -> Vec<(Selection, Time)> {
    let whole = Recorded::open(dir).unwrap().replay(Selection::default());
    let whole: serde_json::Value = serde_json::from_str(&whole.unwrap().to_json()).unwrap();
    let operations = whole["tables"]["operations"]["rows"].as_array().unwrap();
    let mut names = Vec::from_iter(operations.iter().map(|row| row[6].as_str().unwrap()));
    names.push("p1:none#1");
    let rng = &mut Rng::new(records[records.len() - 1].time.as_nanos());
    let choose = |turn: usize| {
        let at = pick(rng, records).time;
        let start = at.since(Time::ZERO);
        let end = pick(rng, &[Some(0), Some(30), Some(700), None]);
        let end = end.map(|length| start + Duration::from_millis(length));
        let window = Selection::default().window(Some(start), end);
        let filter = Some(pick(rng, &FILTERS).parse().unwrap());
        let operation = Some(pick(rng, &names).to_owned());
        let selection = match turn % 8 {
            0..=2 => window,
            3 | 4 => window.filter(filter),
            5 => Selection::default().operation(operation),
            6 => Selection::default().operation(operation).filter(filter),
            _ => window.operation(operation),
        };
        (selection, at)
    };
    (0..8).map(choose).collect()
}

/// Returns a replay and a topology as text, and whether the index served the replay.
fn view(dir: &Path, selection: &Selection, at: Time) -> (String, bool) {
    let run = Run::open(dir).unwrap();
    let indexed = run.with_index(|it| index::replay(it, &run.manifest().header, selection));
    let run = Recorded::open(dir).unwrap();
    let replay = run.replay(selection.clone());
    let replay = replay.map_or_else(|error| error.to_string(), |it| it.to_json());
    let topology = run.topology(Some(at), Topology::new(), None).unwrap();
    (format!("{replay}{topology:?}"), indexed.unwrap().is_some())
}

fn last_moment(dir: &Path, records: &[Record]) -> (String, bool) {
    let at = records[records.len() - 1].time;
    let start = Some(at.since(Time::ZERO));
    view(dir, &Selection::default().window(start, None), at)
}

/// Writes `records` into `files` files, each of which ends with a keyframe.
fn write(dir: &Path, records: &[Record], files: usize) {
    let mut recording = Recording::create(dir, RunHeader::sim("t", 1), Capture::Full).unwrap();
    for file in records.chunks(records.len().div_ceil(files)) {
        file.iter().for_each(|record| recording.record(record));
        recording.flush();
    }
    recording.finish().unwrap();
}

fn simulate(scenario: &Scenario, capture: Capture, records: u64) -> Vec<Record> {
    let repeatable = Repeatable::new(scenario, scenario.seed, capture).unwrap();
    let mut run = repeatable.unwrap().start(Focus::All).unwrap();
    run.advance(Vec::new(), records, Time::from_nanos(u64::MAX))
}

fn pick<T: Clone>(rng: &mut Rng, items: &[T]) -> T {
    rng.pick(items).unwrap().clone()
}

/// Generates records as a Python protocol could: asks, drawings, fields that change their kind,
/// operations that never end or stay idle for long, and duplicates.
fn arbitrary(seed: u64, count: usize) -> Vec<Record> {
    let rng = &mut Rng::new(seed);
    let peers = Vec::from_iter((0..pick(rng, &[3, 6])).map(Peer));
    let mut records = Vec::new();
    let mut flying = Vec::<Record>::new();
    let mut seq = 0u64;
    let mut time = Time::ZERO;
    while records.len() < count {
        time += Duration::from_micros(pick(rng, &[0, 400, 5_000, 20_000]));
        if rng.below(60) == 0 {
            (seq, time) = (seq + 1_500_000, time + Duration::from_secs(40));
        }
        let mut peer = pick(rng, &peers);
        let mut cause = None;
        let mut what = match rng.below(24) {
            0 => What::Up,
            1 => What::Down {
                why: "crash".into(),
            },
            2 | 3 => What::Command(said(
                "",
                Step::new("ask").with("ask", seq).with("call", "f()"),
            )),
            _ => What::Timer(said("own", Step::new("tick"))),
        };
        if flying.len() > 3 {
            let sent = flying.remove(pick(rng, &[0, 0, 1, 3]));
            flying.extend((rng.below(40) == 0).then(|| sent.clone()));
            if let What::Sent { to, message, bytes } = sent.what {
                let from = sent.peer;
                (peer, cause, what) = (
                    to,
                    Some(sent.seq),
                    What::Received {
                        from,
                        message,
                        bytes,
                    },
                );
            }
        } else if matches!(what, What::Timer(_)) {
            cause = seq.checked_sub(pick(rng, &[2, 30, 400]));
        }
        let input = seq;
        for _ in 0..pick(rng, &[1, 3, 6]) {
            let record = Record {
                seq,
                time,
                peer,
                cause,
                what,
            };
            flying.extend(matches!(record.what, What::Sent { .. }).then(|| record.clone()));
            records.push(record);
            (seq, cause, what) = (seq + 1, Some(input), output(rng, &peers, &records));
        }
    }
    records
}

fn output(rng: &mut Rng, peers: &[Peer], earlier: &[Record]) -> What {
    let peer = pick(rng, peers);
    let key = Key::of(&[pick(rng, &[1, 2, 3])]);
    let protocol = pick(rng, &["kad", "own", "transfer"]);
    let step = |number, step| What::Step {
        operation: Operation { protocol, number },
        step,
    };
    match rng.below(16) {
        0..=3 => {
            let message = Step::new(pick(rng, &["BLOCK", "PING"])).with("n", peer);
            let message = said(protocol, message);
            let bytes = pick(rng, &[30, 900]);
            What::Sent {
                to: peer,
                message,
                bytes,
            }
        }
        4 => {
            let asks = earlier
                .iter()
                .filter(|it| matches!(it.what, What::Command(_)));
            let ask = asks.rev().nth(pick(rng, &[0, 2])).map_or(0, |it| it.seq);
            What::Event(said(
                "",
                Step::new("done").with("ask", ask).with("result", "1"),
            ))
        }
        5 | 6 => {
            let name = pick(rng, &["admit", "admit", "evict", "resume", "block"]);
            step(0, Step::new(name).with("peer", peer))
        }
        7..=10 => {
            let steps = [
                Step::new("begin")
                    .with("job", "get")
                    .with("target", peer)
                    .with("key", key),
                Step::new("answer")
                    .with("shortlist", &[peer][..])
                    .with("states", "h"),
                Step::new("query").with("peer", peer),
                Step::new("campaign").with("aim", "lead"),
                Step::new("lead").with("says", "leads"),
                Step::new("fetch"),
                Step::new("done"),
            ];
            step(pick(rng, &[1, 2]), pick(rng, &steps))
        }
        _ => What::Step {
            operation: STATE,
            step: state(rng, peer),
        },
    }
}

fn state(rng: &mut Rng, peer: Peer) -> Step {
    let field = pick(rng, &["a", "position"]);
    let part = pick(rng, &["0", "1"]);
    let drawn = pick(rng, &["label:a", "message_label:PING", "refused:line 3"]);
    let text = pick(rng, &["x", "y {n}"]);
    let position = Value::List(vec![Value::Real(f64::from(peer.0) / 10.0); 6]);
    let of = |kind, field| Step::new(kind).with("field", field).with("part", part);
    let bucket = of("buckets", field).with("peers", &[peer][..]);
    let steps = [
        of("value", field).with("value", text),
        of("value", field).with("value", &position),
        of("role", field).with("value", text),
        bucket.clone().with("capacity", 2u64),
        bucket,
        of("gone", field),
        of("gone", drawn),
        of(DRAWING, drawn).with("text", text),
    ];
    pick(rng, &steps)
}

fn said(protocol: &'static str, step: Step) -> Described {
    let name = step.name;
    let fields = step.fields;
    Described {
        protocol,
        name,
        fields,
        ..Described::default()
    }
}
