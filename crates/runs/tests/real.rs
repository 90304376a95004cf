//! Scenarios run on real peers, which find each other's content as simulated peers do.

use peerglass_archive::Recorded;
use peerglass_lab::live::Action;
use peerglass_lab::{Findings, Scenario};
use peerglass_runs::run_real;

const TEXT: &str = r#"
title = "who has it?"
protocol = "kademlia"
peers = 6
duration = "1 s"
join = { within = "1 s" }

[[workload]]
kind = "announce"
count = 4
from = "DUE"
until = "DUE"

[[workload]]
kind = "find"
count = 8
from = "DUE"
until = "DUE"
"#;

/// Returns the scenario with phases of `part` seconds.
fn scenario(part: u64) -> Scenario {
    let mut text = TEXT.replace(
        "duration = \"1 s\"",
        &format!("duration = \"{} s\"", 5 * part),
    );
    for due in 1..5 {
        text = text.replacen("DUE", &format!("{} s", due * part), 1);
    }
    Scenario::parse(&text, "real.toml".as_ref()).expect("a scenario")
}

/// Success depends on the machine's speed, so each retry doubles the time.
#[test]
fn real_peers_find_what_others_have_announced() {
    let dir = tempfile::tempdir().unwrap();
    let mut told = Vec::new();
    for part in [2, 4, 8, 16, 32] {
        let records = dir.path().join(format!("{part}.jsonl"));
        let outcome = run_real(scenario(part), 1, Some(&records), |_| {}).unwrap();
        let Findings::Other(report) = outcome.summary else {
            panic!("it shares no files");
        };
        let finds = &report.operations["find"];
        assert_eq!((report.peers, finds.asked), (6, 8), "{report}");
        if finds.succeeded == finds.asked {
            assert!(report.real && report.messages["PROVIDERS"].delivered > 0);
            let rows = Recorded::open(&records).unwrap().rows(None).unwrap();
            let found = rows.filter(|row| row.as_ref().unwrap().name.as_deref() == Some("found"));
            assert!(found.count() >= 8, "each end of a search is in the records");
            return;
        }
        told.push(report.to_string());
    }
    panic!("{}", told.join("\n"));
}

/// Returns a scenario of three Raft servers, with the further keys in `more`.
fn servers(seconds: u64, more: &str) -> Scenario {
    let text = format!(
        "title = 'servers'\nprotocol = 'raft'\npeers = 3\nduration = '{seconds} s'\n\
         join.within = '0 s'\n{more}"
    );
    Scenario::parse(&text, "real.toml".as_ref()).expect("a scenario")
}

#[test]
fn real_servers_commit_after_a_partition_and_a_crash_of_all() {
    let mut told = Vec::new();
    for part in [2, 4, 8, 16, 32] {
        let from = 3 * part;
        let until = 3 * part + 1;
        let faults = format!(
            "fault = [
                {{ kind = 'partition', at = '0 s', for = '{part} s', sides = [{{ peers = [0] }}] }},
                {{ kind = 'crash', at = '{part} s', for = '500 ms' }},
            ]
            workload = [{{ kind = 'propose', count = 5, from = '{from} s', until = '{until} s' }}]"
        );
        let outcome = run_real(servers(4 * part, &faults), 1, None, |_| {}).unwrap();
        let Findings::Other(report) = outcome.summary else {
            panic!("it shares no files");
        };
        assert_eq!((report.crashes, report.down_at_end), (3, 0), "{report}");
        if report.operations["propose"].succeeded == 5 && report.dropped.contains_key("fault") {
            return;
        }
        told.push(report.to_string());
    }
    panic!("{}", told.join("\n"));
}

#[test]
fn simulator_only_features_are_refused_by_name() {
    let fault = |keys| format!("fault = [{{ at = '1 s', for = '1 s', {keys} }}]");
    for (more, name) in [
        (fault("kind = 'delay', extra = '1 s'"), "a delay of links"),
        (fault("kind = 'duplicate', share = 0.5"), "duplicates"),
        (fault("kind = 'corrupt', share = 0.5"), "damage"),
        (fault("kind = 'freeze'"), "a fault of this kind"),
        ("watch = true".to_owned(), "[watch]"),
    ] {
        let why = servers(5, &more).live(1).err().unwrap().to_string();
        assert!(
            why.starts_with(name) && why.contains("simulator only"),
            "{why}"
        );
    }
}

#[test]
fn a_peer_joins_again_only_if_it_restarts_without_contacts() {
    // SWIM saves no contacts.
    let cases = [
        ("flood", false, true),
        ("flood", true, false),
        ("swim", true, true),
    ];
    for (protocol, keep_state, joins) in cases {
        let text = format!(
            "protocol = '{protocol}'\npeers = 3\nduration = '30 s'\n[[fault]]\nkind = 'crash'\n\
             who.range = '1..2'\nat = '20 s'\nfor = '1 s'\nkeep_state = {keep_state}"
        );
        let scenario = Scenario::parse(&text, "real.toml".as_ref()).unwrap();
        let (.., last) = scenario.live(1).unwrap().deeds().pop().unwrap();
        assert_eq!(matches!(last, Action::Ask(_)), joins);
    }
}
