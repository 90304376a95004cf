//! The samples of release 4be2d850. Those that need Python's package are in
//! `python/tests/test_released.py`.

use serde_json::Value;

use super::{Release, has_fields, lines_say_all};
use crate::support::{Home, in_a_namespace};

const RELEASE: Release = Release("4be2d850");

#[test]
fn stored_runs_give_the_same_numbers_records_and_replays() {
    let home = Home::new();
    RELEASE.inspects_as_it_did(&home);
    RELEASE.has_its_records(&home);
    for (run, _) in RELEASE.ending("runs", ".replay.json") {
        let shown = RELEASE.of_runs(&home, "inspect", &[&run], &["--as", "replay"]);
        RELEASE.has_the_replay(&run, shown.json());
    }
}

#[test]
fn stored_scenarios_meet_their_expectations_and_keep_their_summary_fields() {
    RELEASE.runs_its_scenarios(&Home::new());
}

#[test]
fn stored_histories_get_the_same_verdicts() {
    RELEASE.judges_its_history("stale.edn", "register", 4);
    RELEASE.judges_its_history("store.jsonl", "kv", 0);
    RELEASE.judges_its_history("skew.edn", "list-append", 4);
}

#[test]
fn a_stored_maelstrom_test_opens_and_its_nodes_pass_again() {
    let home = Home::new();
    let file = |name: &str| RELEASE.file(&format!("maelstrom/{name}"));
    let shown = home.run(&["inspect", &file("store"), "--json"]).fine();
    let released = RELEASE.read("maelstrom/store.inspect.json");
    lines_say_all(&shown.out, &released, "store");
    let history = file("store/history.edn");
    home.run(&["history", &history, "--model", "kv"]).fine();

    let test = |node: &str, more: &str| -> Value {
        let node = file(node);
        let mut line = vec![
            "maelstrom",
            "test",
            "--json",
            "--virtual-time",
            "--bin",
            &node,
        ];
        line.extend(["--seed", "1"].into_iter().chain(more.split(' ')));
        home.json(&line)
    };
    let results = test("proxy.py", "-w lin-kv --node-count 2 --concurrency 2n");
    let released = RELEASE.json("maelstrom/store/results.json");
    has_fields(&results, &released, "results");
    test("turns.py", "-w broadcast --node-count 3 --no-launcher");
}

#[test]
fn stored_settings_and_shares_list_verify_and_repair() {
    in_a_namespace("released/4be2d850.py", &["offline"]);
}

#[test]
fn stored_downloads_resume_through_a_pinned_relay() {
    in_a_namespace("released/4be2d850.py", &["served"]);
}

#[test]
fn json_streams_keep_their_kinds_of_line() {
    in_a_namespace("released/4be2d850.py", &["streams"]);
}

#[test]
fn a_stored_chat_delivers_what_a_contact_holds() {
    in_a_namespace("released/4be2d850.py", &["chat"]);
}
