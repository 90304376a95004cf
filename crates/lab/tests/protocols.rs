//! The labs about protocols other than file sharing show what their lessons say.

use std::path::Path;

use peerglass_lab::laws::Laws;
use peerglass_lab::summary::{Amount, Report};
use peerglass_lab::{Findings, Scenario};
use peerglass_trace::Off;

/// Runs a lab, changed like this, under all laws.
fn lab(name: &str, seed: u64, (from, to): (&str, &str)) -> (Report, Option<String>) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../labs/{name}.toml"));
    let text = std::fs::read_to_string(&file).expect("the lab is there");
    assert!(text.contains(from), "{from}");
    let scenario = Scenario::parse(&text.replacen(from, to, 1), &file).expect("the lab is right");
    let mut run = scenario
        .start(seed, Box::new(Off), Some(&Laws::all()))
        .expect("it can be run");
    let violation = run.run(1, &mut |_| true);
    let Findings::Other(report) = run.findings() else {
        panic!("it shares no files");
    };
    (*report, violation.map(|violation| violation.to_string()))
}

const AS_IT_IS: (&str, &str) = ("", "");

fn count(report: &Report, name: &str) -> u64 {
    let named = report.measures.iter().find(|measure| measure.name == name);
    match named.map(|measure| &measure.amount) {
        Some(Amount::Count(count)) => *count,
        other => panic!("{name}: {other:?}"),
    }
}

#[test]
fn fifty_peers_notice_every_crash_and_throw_nobody_out() {
    let (report, violation) = lab("who-is-there", 1, AS_IT_IS);
    assert_eq!(violation, None);
    assert_eq!(count(&report, "thrown_out"), 0, "{report}");
    assert_eq!(count(&report, "right_views"), 45, "{report}");
    let (hasty, _) = lab(
        "who-is-there",
        1,
        ("\n[swim]\n", "\n[swim]\nsuspicion = 0\n"),
    );
    assert!(count(&hasty, "thrown_out") > 0, "{hasty}");
}

#[test]
fn who_crashed_before_the_measuring_began_is_not_called_thrown_out() {
    let early = ("at = \"70 s\"\nwithin = \"80 s\"", "at = \"59 s\"");
    let (report, _) = lab("who-is-there", 1, early);
    assert_eq!(count(&report, "thrown_out"), 0, "{report}");
}

/// Of two hundred who come in within five seconds, many know only somebody who is as new.
#[test]
fn two_hundred_newcomers_become_one_group() {
    for seed in [1, 4] {
        let (report, _) = lab("who-is-there", seed, ("peers = 50", "peers = 200"));
        assert_eq!(count(&report, "right_views"), 195, "{report}");
    }
}

#[test]
fn a_partition_and_a_lost_majority_break_none_of_rafts_properties() {
    let (report, violation) = lab("leader", 1, AS_IT_IS);
    assert_eq!(violation, None);
    let commands = &report.operations["propose"];
    assert!(commands.succeeded * 2 > commands.asked, "{report}");
    assert!(commands.succeeded < commands.asked, "{report}");
    assert!(count(&report, "elections") >= 2, "{report}");
}

/// Three of five can then elect one of themselves who knows nothing, if they are the first to try.
#[test]
fn servers_that_come_back_without_their_disk_lose_what_was_committed() {
    let forgetful = (
        "for = \"10 s\"\nwho",
        "for = \"10 s\"\nkeep_state = false\nwho",
    );
    let broken = (0..20).find_map(|seed| lab("leader", seed, forgetful).1);
    let violation = broken.expect("a law is broken in one of twenty runs");
    assert!(violation.contains("the law `"), "{violation}");
}

#[test]
fn messages_arrive_once_though_half_of_all_programs_are_killed() {
    let (report, violation) = lab("messages", 1, AS_IT_IS);
    assert_eq!(violation, None);
    assert!(count(&report, "arrived") > 800, "{report}");
}
