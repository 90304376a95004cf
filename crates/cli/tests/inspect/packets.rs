//! `inspect --packet` shows every byte of a message, whichever protocol sent it.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::support::{Home, field};

/// Returns the name and value of each field, after checking that the fields add up to `wire`.
fn fields(home: &Home, run: &str, seq: &str, wire: &str) -> Vec<String> {
    let shown = home.run(&["inspect", run, "--packet", seq, "--json"]);
    let shown = shown.fine().json();
    let shown = shown.as_array().unwrap().iter();
    let bytes: String = shown.clone().map(|part| field(part, "bytes")).collect();
    assert_eq!(bytes, wire);
    let line = |part| format!("{} {}", field(part, "name"), field(part, "value"));
    shown.map(line).collect()
}

#[test]
fn the_fields_of_every_built_in_protocol_have_names() {
    let home = Home::new();
    for protocol in peerglass_catalog::protocols().iter().map(|it| it.name()) {
        let workload = match protocol {
            "files" | "swim" | "raft" | "mail" | "mesh" => "",
            "epidemic" | "can" | "pow" | "choking" => "",
            "mix" => "mix = { mixes = 3, providers = 1 }",
            _ => r#"workload = [{ kind = "announce", count = 9, from = "2 s" }]"#,
        };
        let scenario = format!(
            "title = \"t\"\nprotocol = \"{protocol}\"\npeers = 6\nduration = \"4 s\"\n\
             join.within = \"1 s\"\n{workload}"
        );
        home.write("t.toml", scenario);
        home.run(&["sim", "t.toml", "--capture", "wire", "--out", protocol])
            .fine();
        let sent = home.run(&["inspect", protocol, "--filter", "kind == sent", "--json"]);
        // One message of each part of a composed protocol.
        let mut parts = BTreeMap::new();
        for line in sent.fine().out.lines().skip(1) {
            let record: Value = serde_json::from_str(line).unwrap();
            let part = field(&record, "protocol").to_owned();
            parts.entry(part).or_insert(record);
        }
        assert!(!parts.is_empty(), "{protocol}");
        for record in parts.values() {
            let seq = record["seq"].to_string();
            let fields = fields(&home, protocol, &seq, field(record, "wire"));
            let unnamed = ["field ", "bytes ", "line ", "malformed "];
            let is_named = |line: &String| !unnamed.iter().any(|word| line.starts_with(word));
            assert!(fields.iter().all(is_named), "{protocol}: {fields:?}");
        }
    }
}

/// Returns the fields of one recorded message that names no protocol.
fn fields_of_frame(name: &str, wire: &str) -> Vec<String> {
    let home = Home::new();
    let header = json!({
        "format": "peerglass-records", "schema": 1, "engine": "0.1.0", "source": "sim",
        "seed": "1", "scenario": "t",
    });
    let record = json!({
        "seq": 0, "t_ns": "0", "peer": 0, "kind": "sent", "other": 1, "name": name,
        "bytes": wire.len() / 2, "wire": wire,
    });
    home.write("run.jsonl", format!("{header}\n{record}\n"));
    fields(&home, "run.jsonl", "0", wire)
}

/// `python/tests/test_values.py` checks that the package sends these bytes.
#[test]
fn a_message_of_python_is_shown_value_by_value() {
    let wire = "270d04566f746503100103030f090100000000000000000c0105016108020004000000000000e03f";
    assert_eq!(
        fields_of_frame("Vote", wire),
        [
            "length 39",
            "instance Vote",
            "frozenset length 1",
            "int -2",
            "int -0x010000000000000000",
            "dict length 1",
            "str \"a\"",
            "list length 2",
            "None ",
            "float 0.5",
        ]
    );
}

#[test]
fn a_message_of_an_unknown_protocol_is_shown_as_text_or_fields_or_bytes() {
    assert_eq!(
        fields_of_frame("PING", "07413a20310a420a"),
        ["length 7", r#"line "A: 1\n""#, r#"line "B\n""#]
    );
    // In Python this would be an empty list.
    assert_eq!(
        fields_of_frame("COUNT", "020800"),
        ["length 2", "field 1 0"]
    );
    assert_eq!(fields_of_frame("RAW", "02ffff"), ["length 2", "bytes "]);
}
