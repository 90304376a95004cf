//! A run of Raft, explained without its source.

use crate::support::Home;

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../labs/leader.toml");

#[test]
fn elections_are_sentences_and_a_partition_shows_two_leaders() {
    let home = Home::new();
    home.run(&["sim", SCENARIO, "--out", "run"]).fine();
    let list = home.out(&["trace", "run"]);
    assert_eq!(list.matches("becomes leader").count(), 3, "{list}");
    let elected = "p2 becomes leader of term 2 with votes from p3 and p4";
    assert!(list.contains(elected), "{list}");
    assert!(home.out(&["trace", "run", "p2:raft#2"]).contains(elected));
    let healed = home.out(&["trace", "run", "p0:raft#2"]);
    assert!(
        healed.contains("p0 discards its entries from 81 on"),
        "{healed}"
    );

    let dot = home.out(&["topology", "run", "--at", "25 s", "--as", "dot"]);
    for part in [
        r"p0\nleader",
        r"p2\nleader",
        r#""p0"; "p1"; }"#,
        r#""p2" -> "p3""#,
    ] {
        assert!(dot.contains(part), "{part} in {dot}");
    }
}

#[test]
fn an_append_that_a_proposal_causes_is_a_request_and_appended_is_its_response() {
    let home = Home::new();
    let summary = home.json(&["sim", SCENARIO, "--out", "run", "--json"]);
    let trips = home.json(&["inspect", "run", "--round-trips", "--json"]);
    let types = trips["types"].as_array().unwrap();
    let names: Vec<&str> = types.iter().filter_map(|it| it["name"].as_str()).collect();
    assert_eq!(names, ["raft APPEND", "raft PROPOSE", "raft REQUEST_VOTE"]);
    let append = &types[0];
    let propose = &types[1];
    let messages = &summary["messages"];
    assert_eq!(append["count"], messages["APPEND"]["sent"]);
    assert_eq!(append["answered"], messages["APPENDED"]["delivered"]);
    assert_eq!(propose["answered"], 0);
    let odd = home.out(&["inspect", "run", "--odd"]);
    assert!(!odd.contains("unanswered"), "{odd}");
}
