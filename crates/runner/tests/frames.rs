//! A picture or a walk from the log of the first run equals the one from the records.

use std::time::Duration;

use peerglass_archive::Recorded;
use peerglass_core::{Peer, Rng};
use peerglass_lab::Scenario;
use peerglass_lab::hunt::Drawing;
use peerglass_runner::{FirstRunLog, OnDemand};
use peerglass_trace::Capture;
use peerglass_trace::internal::FrameExt;
use peerglass_trace::replay::{Cursor, Selection};
use test_support::{seeds, sized};

use crate::views::{assert_same_text, compare_walks, simulate};

#[test]
fn frames_of_lookups_are_the_same_from_the_log() {
    for seed in seeds(0..sized(1, 10)) {
        // Every other run has a few downloads too.
        compare(&scenario(seed, 3 * (seed % 2)));
    }
}

#[test]
fn frames_of_discovery_by_kademlia_are_the_same_from_the_log() {
    let text = "title = 't'\nprotocol = 'kademlia'\npeers = 76\nduration = '12 s'
        join.within = '3 s'\nkademlia.k = 2\nworkload = [
            { kind = 'announce', count = 5, from = '3 s', until = '5 s' },
            { kind = 'find', count = 20, from = '5 s', until = '11 s' }]";
    for seed in seeds(0..sized(1, 10)) {
        compare(&with_faults(text, seed));
    }
}

#[test]
fn frames_of_a_swarm_are_the_same_from_the_log() {
    for seed in seeds(0..sized(1, 10)) {
        compare(&scenario(seed, sized(20, 74)));
    }
}

#[test]
fn walks_in_a_swarm_are_the_same_from_the_log() {
    for seed in seeds(0..sized(1, 5)) {
        assert!(compare_walks(&scenario(seed, 40), Capture::Full, sized(2, 10)) > 0);
    }
}

/// A replay lists only the peers that start before it stops reading.
#[test]
fn the_log_is_read_as_far_beyond_a_window_as_the_records_in_long_tier() {
    let text = "title = 't'\npeers = 1000\nduration = '40 s'\njoin.within = '40 s'";
    let views = Views::of(&Scenario::parse(text, "t.toml".as_ref()).unwrap());
    let rng = &mut Rng::for_step(0, Peer(0), 0);
    for start in [1.0, 5.0] {
        assert_eq!(views.compare(&window(start, 0.1), rng), FRAMES);
    }
    let replay = views.records.replay(window(1.0, 0.0)).unwrap();
    assert!(!replay.to_json().contains("p999"));
}

/// Returns joins, lookups and then downloads, under random faults.
fn scenario(seed: u64, fetchers: u64) -> Scenario {
    let mut text = "title = 't'\npeers = 76\nduration = '12 s'\njoin.within = '3 s'\nkademlia.k = 2
        network.up = '20 Mbit/s'\nlookup = [{ count = 20, at = '4 s', within = '7 s' }]\n"
        .to_owned();
    if fetchers > 0 {
        text += &format!(
            "[[content]]\nname = 'a'\nsize = '1100 KiB'\npublishers = 1\nfetchers = {fetchers}
            publish_at = '4 s'\nfetch_at = '6 s'\nswarm = true\norder = 'rarest-first'"
        );
    }
    with_faults(&text, seed)
}

fn with_faults(text: &str, seed: u64) -> Scenario {
    let scenario = Scenario::parse(text, "t.toml".as_ref()).unwrap();
    let (most, byzantine) = (4, true);
    let scenario = Drawing { most, byzantine }.draw(&scenario, seed);
    println!("{}", scenario.to_toml().unwrap());
    scenario
}

fn compare(scenario: &Scenario) {
    let views = Views::of(scenario);
    let rng = &mut Rng::for_step(scenario.seed, Peer(0), 0);
    let mut operations = views.records.operations(None, None, None).unwrap();
    operations.retain(|it| it.number > 0);
    let rounds = sized(3, 12);
    let mut logged = 0;
    for round in 0..rounds {
        let start = 11.0 * (round as f64 + fraction(rng)) / rounds as f64;
        let length = [0.0, 0.1, 2.0][rng.index(3)];
        logged += views.compare(&window(start, length), rng);
        if round % 3 == 0 {
            let operation = rng.pick(&operations).unwrap();
            let name = format!("{}:{}", operation.peer, operation.name());
            logged += views.compare(&Selection::default().operation(Some(name)), rng);
        }
    }
    println!("{logged} frames came from the log");
    assert!(2 * logged >= rounds * FRAMES);
}

fn window(start: f64, length: f64) -> Selection {
    let [start, end] = [start, start + length].map(Duration::from_secs_f64);
    Selection::default().window(Some(start), Some(end))
}

fn fraction(rng: &mut Rng) -> f64 {
    rng.below(1000) as f64 / 1000.0
}

/// The number of frames that are compared in each replay.
const FRAMES: usize = 4;

struct Views {
    run: OnDemand,
    log: FirstRunLog,
    records: Recorded,
}

impl Views {
    fn of(scenario: &Scenario) -> Self {
        let (run, log, _) = simulate(scenario, Capture::Full);
        let records = Recorded::Run(run.open(u64::MAX, OnDemand::SEGMENT, || false));
        let log = log.unwrap();
        Self { run, log, records }
    }

    /// Compares frames at both ends of a replay and in between. Returns how many the log has drawn.
    fn compare(&self, selection: &Selection, rng: &mut Rng) -> usize {
        println!("{selection:?}");
        let Some(mut logged) = self.run.logged_replay(&self.log, selection, || false) else {
            return 0;
        };
        let expected = self.records.replay(selection.clone()).unwrap();
        let (start, end) = (expected.start(), expected.end());
        assert_eq!(
            (logged.tables().start(), logged.tables().end()),
            (start, end)
        );
        let mut between = || start + (end - start) * fraction(rng);
        let times: [f64; FRAMES] = [between(), end, start, between()];
        let drawn = times.into_iter().filter_map(|time| {
            let cursor = Cursor::new(time, None);
            let messages = expected
                .at(cursor)
                .to_json_with(Some(&["messages".to_owned()]));
            assert_eq!(
                logged.in_flight(time),
                Some(messages.matches("\"fate\":").count())
            );
            let found = logged.frame_svg(time, &|visit| self.log.topology.changes(visit))?;
            assert_same_text(&format!("at {time} s"), &found, &expected.frame_svg(cursor));
            Some(())
        });
        drawn.count()
    }
}
