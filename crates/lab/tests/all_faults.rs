//! One scenario with every fault, every network impairment, NATs and attackers. It runs to its end,
//! accounts for every message, and gives the same result on any number of threads.

use std::path::Path;

use peerglass_lab::{Run, Scenario};
use peerglass_trace::{Capture, Counting, DropCause, Off};

fn scenario() -> Scenario {
    Scenario::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../labs/bad-day.toml"))
        .expect("the lab is valid")
}

#[test]
fn everything_that_a_scenario_asks_for_happens() {
    let mut run = Run::new(scenario(), 1, Vec::new()).expect("the lab can be run");
    run.run(|_| {});
    let all = run.totals().all();
    let stats = run.stats();
    let totals = run.totals().into_owned();
    assert_eq!(
        all.sent + stats.duplicated,
        all.delivered + all.dropped + stats.in_flight
    );
    assert!(stats.duplicated > 0);
    for why in [
        DropCause::Loss,
        DropCause::PeerDown,
        DropCause::Fault,
        DropCause::Corrupt,
        DropCause::Filtered,
    ] {
        assert!(
            totals.drops(why) > 0,
            "no message was lost to {}",
            why.name()
        );
    }
    let summary = run.summary();
    assert!(
        summary.crashes > summary.down_at_end as u64 + 30,
        "those that came back have crashed too: {summary}"
    );
    let content = &summary.contents[0];
    assert!(
        content.whole * 3 >= content.fetchers,
        "most fetches end well all the same: {summary}"
    );
    let records = run.into_recorder().expect("memory takes all records");
    let names: std::collections::BTreeSet<&str> = records
        .iter()
        .filter_map(|r| {
            if let "fault" = r.what.kind() {
                r.view().name
            } else {
                None
            }
        })
        .collect();
    let expected = [
        "access",
        "altered",
        "byzantine",
        "clock",
        "corrupt",
        "cut",
        "delay",
        "disk",
        "duplicate",
        "freeze",
        "garbled",
        "loss",
        "slow",
        "sybil",
    ];
    assert_eq!(names.into_iter().collect::<Vec<_>>(), expected);
    assert!(
        records
            .iter()
            .filter(|record| record.what.kind() == "up")
            .count()
            > 210 + 30,
        "those that crashed came back"
    );
}

#[test]
fn one_thread_and_several_come_to_the_same_and_so_does_recording_in_long_tier() {
    let scenario = || {
        if test_support::is_long() {
            scenario()
        } else {
            scenario().with_peers(60)
        }
    };
    let summary_on = |threads| {
        let mut run = Run::new(scenario().on_all_threads(), 2, Off).expect("the lab can be run");
        run.run_on(threads, |_| {});
        run.summary()
    };
    let one = summary_on(1);
    assert_eq!(one, summary_on(3));
    let mut recorded =
        Run::new(scenario(), 2, Counting::new(Capture::Full)).expect("the lab can be run");
    recorded.run_on(2, |_| {});
    assert_eq!(recorded.summary(), one);
}

/// Its windows of 50 ms are full while peers join, and nearly empty afterwards.
#[test]
fn a_run_that_takes_up_and_gives_back_a_thread_comes_to_the_same() {
    let text = "title = 't'\npeers = 300\nduration = '200 s'\njoin.within = '2 s'\nkademlia.k = 4
        network.latency = { kind = 'constant', mean = '50 ms' }
        lookup = [{ count = 500, at = '20 s', within = '170 s' }]";
    let [one, two] = [1, 2].map(|threads| {
        let scenario = Scenario::parse(text, "t.toml".as_ref()).expect("the scenario is valid");
        let mut run = Run::new(scenario, 1, Off).expect("it can be run");
        run.run_on(threads, |_| {});
        run.summary()
    });
    assert_eq!(one, two);
}
