//! Generated scenarios for every protocol of the catalog.

use std::ops::Range;

use peerglass_catalog::protocols;
use peerglass_core::Time;
use peerglass_lab::hunt::Drawing;
use peerglass_lab::repeat::Repeatable;
use peerglass_lab::{Findings, Scenario};
use peerglass_record::Focus;
use peerglass_trace::{Capture, Off};
use test_support::sized;

/// Features of the engine that have state of their own, each with a level of capture.
const VARIANTS: [(&str, Capture); 4] = [
    ("watch = true\nphases.initialisation = '3 s'", Capture::Full),
    (
        "network = { bandwidth = 'max-min', up = '1 Mbit/s', corrupt = 0.02 }",
        Capture::Wire,
    ),
    ("model.fifo = true\nwatch.load = false", Capture::Operations),
    (
        "nat = [{ who = { range = '3..5' }, kind = 'symmetric' }]\nwatch.contacts = false",
        Capture::Summary,
    ),
];

/// More seeds than [`cases`] takes in any tier.
pub(crate) const SEEDS: Range<u64> = 0..10_000;

/// Generates `rounds` scenarios with random faults for each protocol, the first at full capture.
/// Each is printed, so the output of a failed test ends with its scenario. The default tier takes
/// one in every `step`; the long tier takes all of 40 rounds.
pub(crate) fn cases(
    seeds: Range<u64>,
    rounds: usize,
    step: usize,
) -> impl Iterator<Item = (Scenario, Capture)> {
    let variants = VARIANTS.iter().cycle().take(sized(rounds, 40));
    let pairs = variants.flat_map(|variant| protocols().iter().map(move |it| (it.name(), variant)));
    pairs
        .zip(seeds)
        .step_by(sized(step, 1))
        .map(|((protocol, (extra, capture)), seed)| {
            let most = 8;
            let byzantine = true;
            let scenario = small(protocol, 7 + seed % 3, extra);
            let scenario = Drawing { most, byzantine }.draw(&scenario, seed);
            println!(
                "# {protocol}, seed {seed}, {capture:?}\n{}",
                scenario.to_toml().unwrap()
            );
            (scenario, *capture)
        })
        .filter(|(scenario, _)| is_bounded(scenario))
}

/// Compares the printed forms: the statistics of no samples are NaN, which `==` never matches.
#[track_caller]
pub(crate) fn assert_same_findings(found: &Findings, expected: &Findings) {
    assert_eq!(format!("{found:?}"), format!("{expected:?}"));
}

/// Some faults multiply the traffic without bound: a duplicated random walk doubles at every hop.
fn is_bounded(scenario: &Scenario) -> bool {
    const MOST: u64 = 50_000;
    let repeatable = Repeatable::new(scenario, scenario.seed, Capture::Full).unwrap();
    let mut run = repeatable.unwrap().start(Focus::All).unwrap();
    run.advance(Off, MOST, Time::MAX);
    run.records() < MOST
}

/// Returns a short scenario in which `protocol` has work to do, with `extra` top-level keys.
pub(crate) fn small(protocol: &str, peers: u64, extra: &str) -> Scenario {
    let workload = |kind| format!("[[workload]]\nkind = '{kind}'\ncount = 8\nfrom = '4 s'\n");
    let rest = match protocol {
        "files" => "lookup = [{ count = 5, at = '6 s' }]
            [[content]]\nname = 'a'\nsize = '300 KiB'\npublishers = 1\nfetchers = 3
            publish_at = '4 s'\nfetch_at = '8 s'"
            .to_owned(),
        "swim" | "epidemic" | "choking" => String::new(),
        "pow" => "pow.interval = '1 s'".to_owned(),
        "raft" => workload("propose"),
        "can" => workload("lookup"),
        "mail" | "mesh" => workload("send"),
        "mix" => {
            workload("send")
                + "who = { range = '4..7' }\n[mix]\nmixes = 3\nproviders = 1\ncover = false"
        }
        _ => workload("announce") + &workload("find"),
    };
    let text = format!(
        "title = 't'\nprotocol = '{protocol}'\npeers = {peers}\nduration = '20 s'
        join.within = '2 s'\n{extra}\n{rest}"
    );
    Scenario::parse_about(&text, "t.toml".as_ref(), protocols()).unwrap()
}
