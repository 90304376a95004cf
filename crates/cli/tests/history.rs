//! `peerglass history`.

use std::sync::LazyLock;

use peerglass_trace::RunHeader;
use serde_json::json;

use crate::support::Home;

static MANUAL: LazyLock<String> = LazyLock::new(|| test_support::page("docs/history.md"));

/// Returns the manual's first block of code in this language.
fn block(language: &str) -> &'static str {
    let (_, rest) = MANUAL.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0
}

fn with_file(text: &str) -> Home {
    let home = Home::new();
    home.write("h", text);
    home
}

const REGISTER: [&str; 4] = ["history", "h", "--model", "register"];

#[test]
fn the_example_of_the_manual_is_explained_and_replayed() {
    let home = with_file(block("edn"));
    let ended = home.run(&[&REGISTER[..], &["--out", "v.html"]].concat());
    assert_eq!((ended.code, &*ended.out), (Some(4), block("text")));
    let page = home.text("v.html");
    assert!(page.contains("It could only have returned 1."));
    let shown = home.run(&[&REGISTER[..], &["--json"]].concat()).json();
    assert_eq!(shown["verdict"], "violated");
    assert_eq!(shown["anomalies"][0]["impossible"], json!(["line 4"]));
    home.run(&[&REGISTER[..], &["--consistency", "sequential"]].concat())
        .fine();
    home.run(&[&REGISTER[..], &["--out", "h"]].concat())
        .fails(2, &["would be lost"]);
}

#[test]
fn a_directory_and_a_model_may_be_named_as_in_jepsen() {
    let home = Home::new();
    home.write("h/history.edn", block("edn"));
    let ended = home.run(&["history", "h", "--model", "cas-register"]);
    assert_eq!(ended.out, block("text"));
}

#[test]
fn a_spent_budget_is_undecided() {
    let home = with_file(block("edn"));
    let ended = home.run(&[&REGISTER[..], &["--steps", "1", "--json"]].concat());
    assert_eq!(ended.code, Some(1));
    assert_eq!(ended.json()["verdict"], "undecided");
}

#[test]
fn bad_input_is_named() {
    let home = with_file(&format!("{}{{:process 3, :type", block("edn")));
    home.run(&REGISTER).fails(2, &["history h", "line 7"]);
    let home = with_file(block("edn"));
    home.run(&["history", "h", "--model", "lock"])
        .fails(2, &["line 1", "no `write`"]);
    home.run(&["history", "h", "--model", "map"])
        .fails(2, &["register, kv"]);
    with_file(&block("edn").replace(":value", ":val"))
        .run(&REGISTER)
        .fails(2, &["nothing can be checked", "`value`"]);
    home.run(&["history", "missing", "--model", "kv"])
        .fails(2, &["missing"]);
}

#[test]
fn the_asks_of_a_recorded_run_are_a_history() {
    let records = [
        ("command", "put", json!({"ask": 1, "key": "x", "value": 5})),
        ("event", "done", json!({"ask": 1, "result": "None"})),
        (
            "command",
            "ask",
            json!({"ask": 2, "command": "Get(key='x')"}),
        ),
        ("event", "done", json!({"ask": 2, "result": 4})),
    ];
    let mut text = RunHeader::sim("two asks", 1).to_json() + "\n";
    let header = text.clone();
    for (seq, (kind, name, fields)) in records.into_iter().enumerate() {
        let record = json!({
            "seq": seq, "t_ns": "0", "peer": seq / 2, "kind": kind, "name": name, "fields": fields
        });
        text += &format!("{record}\n");
    }
    let arguments = ["history", "h", "--model", "kv", "--out", "v.html"];
    let ended = with_file(&text).run(&arguments);
    assert_eq!(ended.code, Some(4), "{ended:#?}");
    let expected = "✕ ask 2: p1 get(\"x\") → 4\nIt could only have returned 5.";
    assert!(ended.out.contains(expected), "{ended:#?}");
    let first_ask: String = text.split_inclusive('\n').take(3).collect();
    with_file(&first_ask)
        .run(&arguments)
        .fails(2, &["nothing can be checked"]);
    with_file(&header).run(&arguments).fails(2, &["no ask"]);
}
