//! Programs that break the protocol, in real time.

use std::fs;
use std::time::Duration;

use peerglass_maelstrom::{Error, Test, Workload};

use crate::{fails, node, passes};

const INIT: &str = r#"read -r line
echo '{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}'"#;

/// Returns a test of one node that runs a shell script. Only the script's defect can end it in
/// time.
fn script(text: &str) -> Test {
    let mut test = Test::new(Workload::Echo, "sh");
    test.args = vec!["-c".into(), format!("echo last words >&2\n{text}").into()];
    test.set_node_count(1);
    (test.time_limit, test.node_timeout) = (Duration::from_secs(600), Duration::from_secs(600));
    test.store = None;
    test
}

#[test]
fn a_line_that_is_no_message_is_shown_with_the_log() {
    let test = script(r"printf 'debug \033[2J\n'; sleep 200");
    let words = [
        "Node n0",
        "not a JSON object",
        r"debug \u{1b}[2J",
        "last words",
    ];
    fails(&test, &words);
    let test = script(r#"echo '{"src":"n0","dest":"n7","body":{}}'; sleep 200"#);
    fails(&test, &["unknown dest `n7`"]);
}

#[test]
fn an_exit_is_reported_even_if_a_child_keeps_the_pipes_open() {
    let words = ["Node n0 exited (exit status: 3)", "init_ok", "last words"];
    fails(&script(&format!("{INIT}\nexit 3")), &words);
    fails(&script(&format!("{INIT}\nsleep 200 & exit 3")), &words);
}

#[test]
fn silence_is_reported_in_both_clocks() {
    let mut test = script("sleep 200");
    test.node_timeout = Duration::from_millis(200);
    fails(&test, &["Node n0 did not answer `init`", "flush"]);
    test.virtual_time = true;
    fails(&test, &["Node n0 did not end its turn"]);
}

#[test]
fn a_node_that_stops_reading_is_named() {
    let mut test = script(&format!("{INIT}\nsleep 200"));
    test.node_timeout = Duration::from_secs(8);
    fails(&test, &["Node n0 stopped reading", "last words"]);
}

#[test]
fn a_node_that_works_through_a_backlog_has_not_stopped_reading() {
    let reply = r#"echo '{"src":"n0","dest":"c0","body":{"in_reply_to":2}}'"#;
    let mut test = script(&format!("{INIT}\nwhile {reply}; do sleep 0.1; done"));
    (test.time_limit, test.node_timeout) = (Duration::from_secs(1), Duration::from_secs(4));
    let report = test.run().unwrap();
    assert!(report.results()["node_failure"].is_null(), "{report}");
    assert!(report.to_string().contains("n0 had a backlog"), "{report}");
}

#[test]
fn each_kind_of_flood_is_named() {
    let message = |dest, body| format!(r#"yes '{{"src":"n0","dest":"{dest}","body":'{body}'}}'"#);
    let long = r#"\"$(printf %060000d 0)\""#;
    let floods = [
        ("cat /dev/zero".to_owned(), "has no line break"),
        (message("c0", "{}"), "replies to"),
        (message("n0", long), "wait for delivery"),
    ];
    for (flood, why) in floods.into_iter().take(test_support::sized(1, 3)) {
        let words = ["Node n0 floods its output", why, "last words"];
        fails(&script(&format!("{INIT}\n{flood}")), &words);
    }
}

#[test]
fn a_flooded_log_is_cut_but_its_end_is_shown() {
    let store = tempfile::tempdir().unwrap();
    let mut test = script("head -c 70000000 /dev/zero >&2; printf '\\nthe end\\n' >&2");
    test.store = Some(store.path().into());
    fails(&test, &["    the end", "was cut at 64 MiB"]);
    let log = fs::metadata(store.path().join("latest/node-logs/n0.log")).unwrap();
    assert!(log.len() < 65 << 20);
}

#[test]
fn a_script_runs_as_an_editor_on_windows_saved_it() {
    let directory = tempfile::tempdir().unwrap();
    let source = fs::read_to_string(node("echo.py")).unwrap();
    let source = format!("\u{feff}#!/usr/bin/env python3\n{source}").replace('\n', "\r\n");
    let mut test = crate::short(Workload::Echo, "", "blocking");
    test.bin = directory.path().join("my node");
    fs::write(&test.bin, source).unwrap();
    test.set_node_count(1);
    passes(&test);
}

#[test]
fn a_missing_program_or_an_invalid_option_stores_nothing() {
    let store = tempfile::tempdir().unwrap();
    let mut test = Test::new(Workload::Echo, "./no-such-node");
    test.store = Some(store.path().into());
    std::assert_matches!(test.run(), Err(Error::Start { .. }));
    for name in ["../n0", "c1", "lin-kv", "n2"] {
        test.nodes[0] = name.to_owned();
        std::assert_matches!(test.run(), Err(Error::Invalid(_)), "{name}");
    }
    assert_eq!(fs::read_dir(store.path()).unwrap().count(), 0);
}
