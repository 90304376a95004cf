//! Every view is the same for an on-demand run, a stored run, and a stored run without its index.

use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use peerglass_archive::{OperationAt, Recorded};
use peerglass_core::{Peer, Rng, Time};
use peerglass_lab::hunt::Drawing;
use peerglass_lab::{Findings, Scenario};
use peerglass_runner::{FirstRunLog, OnDemand, Options};
use peerglass_trace::replay::Selection;
use peerglass_trace::topology::{Topology, Traffic, draw};
use peerglass_trace::{Capture, Filter, Row, RunHeader};
use test_support::{is_long, sized};

use crate::repeat::recorded;
use crate::scenarios::{SEEDS, assert_same_findings, cases, small};

#[test]
fn views_are_equal_for_every_protocol_under_faults() {
    let seeds = test_support::seeds(SEEDS);
    for (scenario, capture) in cases(seeds.clone(), 1, 1) {
        // The sample has each memory budget, and a protocol without checkpoints.
        let is_mesh = scenario
            .protocol
            .as_ref()
            .is_some_and(|it| it.name() == "mesh");
        if is_long() || scenario.seed < seeds.start + 3 || is_mesh {
            compare(&scenario, capture, sized(1, 3));
        }
    }
}

/// The other scenarios fit into one segment of a stored index, and are smaller than a checkpoint.
#[test]
fn views_are_equal_in_a_larger_run_in_long_tier() {
    let most = 8;
    let byzantine = false;
    let scenario = Drawing { most, byzantine }.draw(&small("files", 130, ""), 1);
    assert!(compare(&scenario, Capture::Full, 1) > 100_000);
}

/// The protocols that diff their tables to find changed contacts, or drive another protocol through
/// a sink of their own.
const WITHOUT_LOG: [&str; 5] = ["chord", "recursive", "cyclon", "mesh", "mix"];

#[test]
fn the_log_of_the_first_run_gives_the_topology_of_all_records() {
    // A scenario with `[watch]` has no log.
    let cases = cases(test_support::seeds(SEEDS), 2, 1);
    let mut cases = cases.filter(|(it, _)| it.watch.is_none()).peekable();
    assert!(cases.peek().is_some());
    for (scenario, _) in cases {
        let (_, log, _) = simulate(&scenario, Capture::Full);
        let log = log.map(|it| it.topology);
        let name = scenario.protocol.as_ref().map_or("files", |it| it.name());
        assert_eq!(log.is_none(), WITHOUT_LOG.contains(&name));
        let Some(log) = log else { continue };
        let (records, _) = recorded(scenario, Capture::Full);
        let instants = Vec::from_iter(records.chunk_by(|one, other| one.time == other.time));
        let mut expected = Topology::with_traffic();
        for (instant, left) in instants.iter().zip((0..instants.len()).rev()) {
            instant.iter().for_each(|it| _ = expected.add(&it.view()));
            if left % (instants.len() / 20 + 1) == 0 {
                let time = instant[0].time;
                let found = log.at(instant[0].time).unwrap();
                assert_eq!(graph(found, time), graph(expected.clone(), time));
            }
        }
        assert_eq!(log.has_contacts(), Some(expected.overlay().is_some()));
    }
}

/// Returns the node-link graph at `time`, and the traffic of the pairs that are no edge too.
fn graph(mut topology: Topology, time: Time) -> (String, Vec<Traffic>) {
    topology.add(&Row {
        time,
        ..Row::default()
    });
    let drawing = draw::Drawing {
        topology: &topology,
        header: &RunHeader::sim("", 0),
        key: None,
        betweenness: None,
    };
    let mut json = Vec::new();
    drawing.node_link(&mut json).unwrap();
    let peers = || (0..topology.peers().len() as u32).map(Peer);
    let pairs = peers().flat_map(|from| peers().map(move |to| (from, to)));
    let traffic = pairs.map(|(from, to)| topology.traffic(from, to));
    (String::from_utf8(json).unwrap(), traffic.collect())
}

#[test]
fn an_operation_has_the_same_text_from_a_checkpoint_as_from_all_records() {
    let mut shortened = 0;
    // A scenario with `[watch]` has no log, and so repeats its peer from the start.
    for (scenario, capture) in cases(test_support::seeds(SEEDS), 2, 1) {
        if !is_long() && shortened > 20 {
            break;
        }
        let mut unwatched = scenario.clone();
        unwatched.watch = None;
        shortened += compare_walks(&unwatched, Capture::Full, sized(6, 20));
        if scenario.seed % 3 == 0 {
            compare_walks(&scenario, capture, sized(2, 20));
        }
    }
    assert!(shortened > 20, "{shortened}");
}

/// Its operations span several segments, and their responses wait in streams and at paused peers.
#[test]
fn operations_of_a_larger_run_have_the_same_text_from_checkpoints_in_long_tier() {
    let most = 8;
    let byzantine = true;
    for seed in test_support::seeds(0..sized(1, 10)) {
        let scenario = small("files", 40, "network.up = '1 Mbit/s'");
        let scenario = Drawing { most, byzantine }.draw(&scenario, seed);
        assert!(compare_walks(&scenario, Capture::Full, sized(20, 60)) > 0);
    }
}

/// Compares the walks of up to `count` operations of each protocol, spread over the run. Returns
/// how many needed less than a quarter of its events.
pub(crate) fn compare_walks(scenario: &Scenario, capture: Capture, count: usize) -> usize {
    let (run, log, _) = simulate(scenario, capture);
    let whole = Recorded::Run(run.open(u64::MAX, OnDemand::SEGMENT, || false));
    let mut operations = whole.operations(None, None, None).unwrap();
    operations.sort_by_key(|at| (at.protocol.clone(), at.first));
    let protocols = operations.chunk_by(|one, other| one.protocol == other.protocol);
    let mut shortened = 0;
    for at in protocols.flat_map(|all| all.iter().rev().step_by(all.len().div_ceil(count))) {
        let name = at.name();
        let (part, events) = run.open_operation(log.as_ref(), (at.peer, &name), u64::MAX, || false);
        // A peer that restarts may give the name to another operation.
        let texts = |run: &Recorded| {
            let lives = run.operations(Some(&at.protocol), Some(at.peer), Some(at.number));
            let walks = lives.unwrap().into_iter().map(|it| run.walk(&it).unwrap());
            Vec::from_iter(walks.map(|walk| walk.to_string()))
        };
        assert_eq!(texts(&Recorded::Run(part)), texts(&whole));
        shortened += usize::from(4 * events < run.events());
    }
    shortened
}

#[test]
fn the_walk_of_a_short_operation_computes_neither_the_start_nor_the_end_of_its_run() {
    let mut scenario = small("files", 130, "");
    scenario.duration.0 *= 100;
    let (run, log, _) = simulate(&scenario, Capture::Full);
    let (part, _) = run.open_operation(log.as_ref(), (Peer(129), "kad#1"), u64::MAX, || false);
    let records = Recorded::Run(part.clone());
    let found = records.operations(Some("kad"), Some(Peer(129)), Some(1));
    assert!(records.walk(&found.unwrap()[0]).unwrap().cost().answered > 0);
    assert!(part.rows(None).next().unwrap().unwrap().time > Time::from_secs(1));
    assert_eq!(part.known_len(), None);
}

/// Runs `scenario` with a checkpoint at every pause.
pub(crate) fn simulate(
    scenario: &Scenario,
    capture: Capture,
) -> (OnDemand, Option<FirstRunLog>, Findings) {
    let seed = scenario.seed;
    let mut log = None;
    let keep = |it| log = Some(it);
    let simulated = OnDemand::simulate(scenario, seed, capture, f64::INFINITY, &mut |_| true, keep);
    let (run, findings) = simulated.unwrap().unwrap();
    (run, log, findings)
}

/// Compares views in each of the last `thirds` of the run. Returns the number of records.
fn compare(scenario: &Scenario, capture: Capture, thirds: usize) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let [plain, indexed] = ["plain", "indexed"].map(|name| folder.path().join(name));
    let options = Options {
        capture: Some(capture),
        out: Some(plain.clone()),
        ..Options::default()
    };
    let outcome = peerglass_runner::run(scenario.clone(), &options, |_| {}).unwrap();
    std::fs::remove_dir_all(plain.join("index")).unwrap();
    let (on_demand, _, findings) = simulate(scenario, capture);
    assert_same_findings(&findings, &outcome.summary);
    on_demand.record(&indexed, || false).unwrap();

    let open = |dir: &Path| Recorded::open(dir).unwrap();
    let plain = open(&plain);
    let rng = &mut Rng::for_step(scenario.seed, Peer(0), 0);
    let all = rows(&plain, None);
    // Room for one segment, for some, or for all and for checkpoints.
    let budget = all.len() as u64 * [0, 40, 400][scenario.seed as usize % 3];
    let computed = on_demand.open(budget, all.len() as u64 / (4 + rng.below(16)), || false);
    let others = [
        ("indexed", open(&indexed)),
        ("on demand", Recorded::Run(computed)),
    ];
    let operations = plain.operations(None, None, None).unwrap();
    let runs = Runs { plain, others };
    for third in 0..thirds {
        let from_end = (third * all.len() + rng.index(all.len())) / 3;
        runs.compare_near(&all[all.len() - 1 - from_end], rng);
        if let Some(operation) = rng.pick(&operations) {
            runs.compare_operation(operation);
        }
    }
    for (name, run) in &runs.others {
        assert!(rows(run, None) == all, "{name}");
        assert!(
            run.operations(None, None, None).unwrap() == operations,
            "{name}"
        );
        assert!(has_index(run), "{name}");
    }
    all.len()
}

/// An invalid index is ignored, which no view would reveal.
fn has_index(run: &Recorded) -> bool {
    matches!(run, Recorded::Run(run) if run.with_index(|it| it.has(0)).unwrap() == Some(true))
}

struct Runs {
    plain: Recorded,
    others: [(&'static str, Recorded); 2],
}

impl Runs {
    /// Compares windows that start at the instant of `row`, which is the edge case, or soon after.
    fn compare_near(&self, row: &Row, rng: &mut Rng) {
        let mut zero_or_up_to = |ms| Duration::from_millis(rng.below(2) * rng.below(ms));
        let start = row.time.since(Time::ZERO) + zero_or_up_to(500);
        let end = start + zero_or_up_to(3_000);
        let texts = [
            format!("peer == {}", row.peer),
            format!("kind == {} && time <= {}ns", row.kind, start.as_nanos()),
            format!("seq in {}..{}", row.seq, row.seq + 100),
            "kind in {down, dropped} || type == admit".to_owned(),
        ];
        let text = rng.pick(&texts).unwrap();
        println!("from {start:?} to {end:?}, record {}, `{text}`", row.seq);
        let filter: Filter = text.parse().unwrap();
        let window = Selection::default().window(Some(start), Some(end));
        self.assert_same("topology", |run| {
            run.topology(Some(Time::ZERO + start), Topology::with_traffic(), None)
                .unwrap()
        });
        self.assert_same("why", |run| run.why(row.seq).unwrap().rows);
        self.assert_same("rows", |run| rows(run, Some(&filter)));
        self.assert_same("replay", |run| run.replay(window.clone()));
        let filtered = window.filter(Some(filter));
        self.assert_same("filtered replay", |run| run.replay(filtered.clone()));
    }

    fn compare_operation(&self, operation: &OperationAt) {
        let name = format!("{}:{}", operation.peer, operation.name());
        println!("{name}");
        let selection = Selection::default().operation(Some(name));
        self.assert_same("walk", |run| {
            run.walk(operation).unwrap().moments().to_vec()
        });
        self.assert_same("replay of an operation", |run| {
            run.replay(selection.clone())
        });
    }

    fn assert_same<T: Debug>(&self, what: &str, view: impl Fn(&Recorded) -> T) {
        let expected = format!("{:?}", view(&self.plain));
        for (name, run) in &self.others {
            let found = format!("{:?}", view(run));
            assert_same_text(&format!("{what}, {name}"), &found, &expected);
        }
    }
}

/// Views are long, so a failure shows only the surroundings of the first difference.
pub(crate) fn assert_same_text(what: &str, found: &str, expected: &str) {
    if found != expected {
        let same = found
            .chars()
            .zip(expected.chars())
            .take_while(|(a, b)| a == b);
        let from = same.count().saturating_sub(300);
        let [found, expected] =
            [found, expected].map(|it| String::from_iter(it.chars().skip(from).take(600)));
        panic!("{what}:\n   found {found}\nexpected {expected}");
    }
}

fn rows(run: &Recorded, filter: Option<&Filter>) -> Vec<Row> {
    run.rows(filter).unwrap().map(Result::unwrap).collect()
}
