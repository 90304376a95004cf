//! `[model]`: FIFO links and permanent crashes in scenario files, searches and their replays.

use std::sync::{Arc, Mutex};

use peerglass_lab::Scenario;
use peerglass_lab::hunt::Drawing;
use peerglass_lab::invariants::Invariants;
use peerglass_lab::scenario::{Fault, Model, PeerFaultSpec};
use peerglass_lab::search::{Limits, Options};
use peerglass_trace::{Capture, Off, Record, Recorder, What};

const BOTH: &str = "[model]\nfifo = true\npermanent_crashes = true\n";
const RAFT: &str = "title = \"raft\"\nprotocol = \"raft\"\npeers = 3\nduration = \"20 s\"\n\
                    [[workload]]\nkind = \"propose\"\ncount = 1\nwho = { peers = [0] }\n";
const FILES: &str = r#"
    title = "files"
    peers = 8
    duration = "40 s"
    network = { jitter = "80 ms", up = "8 Mbit/s", bandwidth = "max-min", duplicate = 0.1 }
    [[content]]
    name = "a file"
    size = "2 MiB"
    publishers = 1
    publish_at = "12 s"
    fetchers = 4
    fetch_at = "15 s"
"#;

fn parse(text: &str) -> Result<Scenario, String> {
    Scenario::parse(text, "x.toml".as_ref()).map_err(|why| why.to_string())
}

/// Keeps the sender, the receiver and the `sent` record of each message that arrives.
#[derive(Clone, Default)]
struct Arrivals(Arc<Mutex<Vec<Arrival>>>);

type Arrival = (u32, u32, Option<u64>);

impl Recorder for Arrivals {
    fn wants(&self) -> Capture {
        Capture::Summary
    }

    fn record(&mut self, record: &Record) {
        if let What::Received { from, .. } = record.what {
            self.0
                .lock()
                .expect("one thread")
                .push((from.0, record.peer.0, record.cause));
        }
    }
}

#[test]
fn file_sharing_over_fifo_links_keeps_the_order_and_all_invariants() {
    let is_in_order = |text: &str| {
        let arrivals = Arrivals::default();
        let invariants = Invariants::all();
        let run = parse(text)
            .unwrap()
            .start(1, Box::new(arrivals.clone()), Some(&invariants));
        assert_eq!(run.unwrap().run(1, &mut |_| true), None);
        let mut arrivals = arrivals.0.lock().unwrap().clone();
        assert!(arrivals.len() > 100);
        arrivals.sort_by_key(|(from, to, _)| (*from, *to));
        arrivals.is_sorted()
    };
    assert!(!is_in_order(FILES));
    assert!(is_in_order(&format!("{FILES}{BOTH}")));
}

#[test]
fn the_model_is_written_back_and_changes_the_digest_only_if_it_is_set() {
    for text in [RAFT, FILES] {
        let plain = parse(text).unwrap();
        let both = parse(&format!("{text}{BOTH}")).unwrap();
        assert!(both.model().fifo && both.model().permanent_crashes);
        assert_eq!(parse(&both.to_toml().unwrap()).unwrap(), both);
        assert!(both != plain && both.hash() != plain.hash());
        assert_eq!(both.with_model(Model::default()).hash(), plain.hash());
        assert!(format!("{plain:?}").ends_with("origin: Origin }"));
    }
}

#[test]
fn permanent_crashes_rule_out_restarts_also_in_a_hunt() {
    let crash = "[[fault]]\nkind = \"crash\"\nat = \"12 s\"\n";
    let time = "{ kind = \"constant\", value = \"1 s\" }";
    for (more, remedy) in [
        (
            format!("{crash}for = \"1 s\""),
            "x.toml:15: peers would restart",
        ),
        (
            format!("{crash}[[fault]]\nkind = \"restart\"\nat = \"13 s\""),
            "remove this fault",
        ),
        (
            format!("[churn]\nsession = {time}\ndowntime = {time}"),
            "remove the churn",
        ),
    ] {
        assert!(parse(&format!("{RAFT}{more}")).is_ok());
        let why = parse(&format!("{RAFT}{BOTH}{more}")).unwrap_err();
        assert!(why.contains(remedy), "{why}");
    }
    let scenario = parse(&format!("{RAFT}{BOTH}")).unwrap();
    let drawn = test_support::seeds(0..100).flat_map(|seed| {
        Drawing {
            most: 8,
            byzantine: false,
        }
        .draw(&scenario, seed)
        .fault
    });
    let crashes = drawn.filter(|it| {
        matches!(
            it.what,
            Fault::Peers {
                what: PeerFaultSpec::Crash { .. },
                ..
            }
        )
    });
    let crashes: Vec<_> = crashes.collect();
    assert!(!crashes.is_empty() && crashes.iter().all(|crash| crash.lasting.is_none()));
}

/// Runs a scenario, and returns how many commands were committed.
fn replay(text: &str) -> Result<u64, String> {
    let run = parse(text)?.start(1, Box::new(Off), None);
    let mut run = run.map_err(|why| why.to_string())?;
    run.run(1, &mut |_| true);
    let summary = serde_json::to_value(run.findings()).map_err(|why| why.to_string())?;
    Ok(summary["operations"]["propose"]["succeeded"]
        .as_u64()
        .unwrap_or_default())
}

/// On a FIFO link, a follower must get the leader's first APPEND before the one with the command.
#[test]
fn a_counterexample_keeps_its_model_and_replays_under_it() {
    let options = Options {
        laws: Invariants::all(),
        reach: Some("committed".to_owned()),
        limits: Limits::default(),
    };
    let scenario = parse(&format!("{RAFT}{BOTH}")).unwrap().with_peers(2);
    let found = scenario
        .search(&options, &mut |_| true)
        .unwrap()
        .found
        .unwrap();
    let case = scenario.in_order(&found).to_toml().unwrap();
    assert!(case.contains(BOTH), "{case}");
    assert_eq!(replay(&case), Ok(1));
    // Unordered, the answer to the second APPEND overtakes that to the first.
    let free = parse(RAFT).unwrap().with_peers(2);
    let shorter = free.search(&options, &mut |_| true).unwrap().found.unwrap();
    assert!(
        shorter.order.len() < found.order.len(),
        "{shorter}\n{found}"
    );
    let case = free.in_order(&shorter).to_toml().unwrap();
    assert_eq!(replay(&case), Ok(1));
    let why = replay(&format!("{case}\n{BOTH}")).unwrap_err();
    assert!(why.contains("would overtake another"), "{why}");
}

#[test]
fn an_order_cannot_restart_a_peer_whose_crash_is_permanent() {
    let order =
        ["up", "crash", "up"].map(|what| format!("[[order]]\npeer = 0\nwhat = \"{what}\"\n"));
    assert_eq!(replay(&format!("{RAFT}{}", order.concat())), Ok(0));
    let why = replay(&format!("{RAFT}{BOTH}{}", order.concat())).unwrap_err();
    assert!(
        why.contains("event 3") && why.contains("p0 would restart"),
        "{why}"
    );
}
