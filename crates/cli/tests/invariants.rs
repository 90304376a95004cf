//! `sim --check`, `hunt` and `check` as users run them.

#![cfg(unix)]

use crate::support::*;

const SOUND: &str = r#"
title = "Thirty peers keep records"
peers = 30
duration = "40 s"
[join]
within = "4 s"
[kademlia]
k = 8
[[workload]]
kind = "publish"
count = 10
from = "6 s"
until = "30 s"
popularity = { exponent = 0.0, items = 10, size = "16 KiB" }
"#;

/// Returns a scenario in which most peers equivocate, naming a different half of their contacts to
/// each requester, and records have only two replicas.
fn weak() -> String {
    let liars = "[[fault]]\nkind = \"byzantine\"\nbehaviour = \"equivocate\"\nwho = { range \
                 = \"0..20\" }\nat = \"5 s\"\n";
    SOUND.replace("k = 8", "k = 2") + liars
}

fn home() -> Home {
    let home = Home::new();
    home.write("sound.toml", SOUND);
    home.write("weak.toml", weak());
    home
}

#[track_caller]
fn breaks(ended: &Ended) {
    assert_eq!(ended.code, Some(4), "{ended:#?}");
    assert!(
        !ended.err.contains("error") && !ended.err.contains("panicked"),
        "{ended:#?}"
    );
}

#[test]
fn a_change_of_size_and_the_verdict_stand_between_the_title_and_the_metrics() {
    let text = home().out(&["sim", "sound.toml", "--peers", "40", "--check"]);
    let lines: Vec<&str> = text.lines().collect();
    let resized = "  resized    to 40 peers by --peers; the scenario is written for 30";
    assert_eq!(lines[1], resized, "{text}");
    assert_eq!(lines[2], "  invariants all: held", "{text}");
    assert!(lines[3].starts_with("  seed "), "{text}");
}

#[test]
fn invariants_that_are_kept_are_said_to_be() {
    let home = home();
    let text = home.out(&["sim", "sound.toml", "--check"]);
    assert!(text.contains("invariants all: held"), "{text}");
    let text = home.out(&["sim", "sound.toml", "--check", "silence,tables"]);
    assert!(text.contains("invariants silence,tables: held"), "{text}");
    let json = home.json(&["sim", "sound.toml", "--check", "--json"]);
    assert!(json["violation"].is_null() && json["peers"] == 30, "{json}");
    assert_eq!(
        json,
        home.json(&["sim", "sound.toml", "--json"]),
        "under laws it is the same run"
    );
    let json = home.json(&["hunt", "sound.toml", "--seeds", "5..15", "--json"]);
    assert!(
        json["seeds"] == 10 && json["messages"].as_u64() > Some(1000) && json["case"].is_null(),
        "{json}"
    );
    let text = home.out(&["hunt", "sound.toml", "--seeds", "5..15"]);
    assert!(
        text.starts_with("no invariant is violated in 10 runs with "),
        "{text}"
    );
    assert!(!home.has("sound.hunt-5.toml"));
}

#[test]
fn a_hunt_leaves_a_small_case_that_breaks_the_same_invariant_again() {
    let home = home();
    let one = home.run(&[
        "hunt",
        "weak.toml",
        "--seeds",
        "0..12",
        "--threads",
        "1",
        "--json",
    ]);
    breaks(&one);
    let report = one.json();
    let (case, found) = (&report["case"], &report["found"][0]);
    let (file, seed) = (field(case, "file"), found["seed"].as_u64().unwrap());
    assert!(
        file == format!("weak.hunt-{seed}.toml")
            && found["law"] == "values"
            && case["peers"].as_u64() < Some(30),
        "{report}"
    );
    let written = home.read(file);
    let text = String::from_utf8(written.clone()).unwrap();
    let replay = field(&case["violation"], "replay");
    assert!(
        text.starts_with(
            "# Found by peerglass hunt in weak.toml.\n# the invariant `values` is violated"
        ) && text.contains(&format!("# replay:    {replay}\n")),
        "{text}"
    );

    // Run the suggested command verbatim.
    let command: Vec<&str> = replay.split(' ').skip(1).collect();
    let again = home.run(&[&command[..], &["--json"]].concat());
    breaks(&again);
    let again = again.json();
    assert_eq!(again["violation"], case["violation"]);
    // The file with just --check gives the same violation, recorded or not. Only the record that
    // reports the violation follows it.
    let recorded = home.run(&["sim", file, "--check", "--out", "run", "--json"]);
    breaks(&recorded);
    assert_eq!(recorded.json(), again);
    let records = peerglass_archive::Run::open(&home.path("run"))
        .unwrap()
        .len();
    assert_eq!(
        Some(records - 2),
        case["violation"]["record"].as_u64(),
        "the run stops at the violation"
    );
    let last = format!("seq == {}", records - 1);
    let last = home.out(&["inspect", "run", "--filter", &last]);
    assert!(
        last.contains("law_broken") && last.contains("`values`"),
        "{last}"
    );
    let summary: serde_json::Value =
        serde_json::from_slice(&home.read("run/summary.json")).unwrap();
    assert_eq!(summary["violation"]["law"], "values");
    let text = home.run(&["sim", file, "--check"]);
    breaks(&text);
    for part in [
        "the invariant `values` is violated: what was stored can be read once its replicas are reachable",
        "\n  expected   ",
        "\n  found      ",
        &format!("\n  replay     {replay}"),
    ] {
        assert!(text.out.contains(part), "`{part}` is not in {text:#?}");
    }

    violations_are_recorded_in_full(&home, file);

    // An existing case is not overwritten. Another number of threads writes the same case.
    home.run(&["hunt", "weak.toml", "--seeds", "0..12", "--out", file])
        .fails(2, &[file, "exists already", "--out"]);
    breaks(&home.run(&[
        "hunt",
        "weak.toml",
        "--seeds",
        "0..12",
        "--threads",
        "2",
        "--out",
        "two.toml",
    ]));
    assert!(
        home.read("two.toml") == text_of(&written, file, "two.toml") && home.read(file) == written
    );
    assert!(!home.has("two.toml.part"));
}

/// Checks the violation's records, beside the run or, without `--out`, in the temporary directory.
fn violations_are_recorded_in_full(home: &Home, file: &str) {
    for (out, dir) in [("--out out", "out-violation"), ("", "peerglass-violation")] {
        let command = format!("rm -rf {dir}; peerglass sim {file} --check {out}");
        let ended = home.shell(&command).end();
        assert!(ended.err.contains(dir), "{ended:#?}");
        let kinds = home.out(&["inspect", dir, "--by", "kind"]);
        assert!(kinds.contains("step"), "{kinds}");
    }
}

fn text_of(bytes: &[u8], name: &str, other: &str) -> Vec<u8> {
    String::from_utf8_lossy(bytes)
        .replace(name, other)
        .into_bytes()
}

#[test]
fn all_seeds_that_break_an_invariant_are_listed_when_asked_for() {
    let home = home();
    let ended = home.run(&[
        "hunt",
        "weak.toml",
        "--seeds",
        "0..12",
        "--keep-going",
        "--shrink",
        "0",
        "--json",
        "--out",
        "case.toml",
    ]);
    breaks(&ended);
    let report = ended.json();
    let seeds: Vec<u64> = report["found"]
        .as_array()
        .unwrap()
        .iter()
        .map(|found| found["seed"].as_u64().unwrap())
        .collect();
    assert!(
        report["seeds"] == 12
            && seeds.len() > 1
            && seeds.is_sorted()
            && report["case"]["runs"] == 0,
        "{report}"
    );
    // Each violation has a command that reproduces it.
    let command: Vec<&str> = field(&report["found"][1], "replay")
        .split(' ')
        .skip(1)
        .collect();
    let second = home.run(
        &[
            &command[..],
            &["--shrink", "0", "--json", "--out", "second.toml"],
        ]
        .concat(),
    );
    breaks(&second);
    assert_eq!(
        second.json()["found"][0]["found"],
        report["found"][1]["found"]
    );
}

#[test]
fn what_cannot_be_hunted_is_refused_with_what_to_do() {
    let home = home();
    home.run(&["sim", "sound.toml", "--check", "gravity"])
        .fails(
            2,
            &[
                "no law `gravity`",
                "conservation, silence, panic, tables, blocks, values",
            ],
        );
    home.run(&["hunt", "sound.toml", "--check", "values,gravity"])
        .fails(
            2,
            &[
                "no law `gravity`",
                "conservation, silence, panic, tables, blocks, values",
            ],
        );
    home.run(&["hunt", "sound.toml", "--seeds", "9..9"])
        .fails(2, &["9..9", "no seed in this range"]);
    home.run(&["hunt", "sound.toml", "--seeds", "all"])
        .fails(2, &["invalid range of seeds", "0..100"]);
    home.run(&["hunt", "sound.toml", "--threads", "0"])
        .fails(2, &["--threads"]);
    home.run(&["hunt", "missing.toml"])
        .fails(2, &["missing.toml", "labs/"]);
    home.run(&["hunt", "sound.toml", "--out", "no/such/case.toml"])
        .fails(2, &["no/such/case.toml", "no directory no/such"]);
    home.write("bad.toml", SOUND.replace("peers = 30", "peers = \"many\""));
    home.run(&["hunt", "bad.toml"]).fails(2, &["bad.toml:3:"]);
    assert!(!home.has("no"));
}

#[test]
fn ctrl_c_ends_a_hunt_and_says_how_far_it_came() {
    let home = home();
    let mut hunt = home.start(&["hunt", "sound.toml", "--seeds", "0..100000000"]);
    hunt.err("random faults with 100000000 seeds");
    let ended = hunt
        .interrupt()
        .fails(130, &["interrupted after", "no invariant was violated"]);
    assert_eq!(ended.out, "");
    assert!(!home.has("sound.hunt-0.toml"));
}

const SERVERS: &str = r#"
title = "Three servers elect a leader"
protocol = "raft"
peers = 3
duration = "10 s"
[[workload]]
kind = "propose"
count = 1
from = "5 s"
until = "6 s"
who = { peers = [0] }
[[fault]]
kind = "crash"
at = "7 s"
who = { peers = [1] }
"#;

#[test]
fn every_order_is_searched_and_the_shortest_run_can_be_watched() {
    let home = home();
    home.write("servers.toml", SERVERS);
    let kept = home.run(&["check", "servers.toml", "--events", "7", "--json"]);
    let kept = kept.fine().json();
    assert!(kept["law"].is_null() && kept["case"].is_null(), "{kept}");
    assert!(kept["states"].as_u64() > Some(100), "{kept}");
    assert_eq!(kept["complete"], false);
    // Raft draws its election timeouts, and compares them with the clock.
    let gaps = kept["gaps"].to_string();
    assert!(gaps.contains("clock") && gaps.contains("random"), "{kept}");
    assert!(kept["covered"].to_string().contains("some runs"), "{kept}");

    let found = home.run(&["check", "servers.toml", "--reach", "leader"]);
    let text = &found.fine().out;
    assert!(
        text.contains("reports leader") && text.contains("REQUEST_VOTE"),
        "{text}"
    );
    assert!(
        text.contains("replay     peerglass sim servers.found.toml"),
        "{text}"
    );
    // Three peers start, a timer fires, and one peer receives a vote request and responds.
    assert!(
        text.contains("\n   6  ") && !text.contains("\n   7  "),
        "{text}"
    );
    let run = home.run(&["sim", "servers.found.toml", "--out", "run", "--json"]);
    assert_eq!(run.fine().json()["messages"]["VOTE"]["delivered"], 1);
    let told = home.run(&[
        "inspect",
        "run",
        "--filter",
        "kind == event && type == leader",
    ]);
    assert!(told.fine().out.contains("leader"));
    // An existing file is not overwritten.
    home.run(&["check", "servers.toml", "--reach", "leader"])
        .fails(1, &["servers.found.toml", "--out"]);
}

#[test]
fn a_search_says_what_it_assumed_and_its_case_keeps_that() {
    let home = home();
    home.write("servers.toml", SERVERS);
    let plain = home.run(&["check", "servers.toml", "--events", "5"]).fine();
    assert!(
        plain
            .out
            .contains("assumed    links reorder messages; crashed peers restart")
    );
    let flags = ["--fifo", "--permanent-crashes", "--json"];
    let found = home.run(&[&["check", "servers.toml", "--reach", "leader"][..], &flags].concat());
    let found = found.fine().json();
    assert!(
        found["fifo"] == true && found["permanent_crashes"] == true,
        "{found}"
    );
    home.run(&["sim", "servers.found.toml"]).fine();
    let again = home
        .run(&["check", "servers.found.toml", "--events", "5"])
        .fine();
    assert!(
        again
            .out
            .contains("assumed    links are FIFO; crashes are permanent")
    );
}

#[test]
fn what_cannot_be_searched_is_refused_with_what_to_do() {
    let home = home();
    home.write("servers.toml", SERVERS);
    home.run(&["check", "sound.toml"])
        .fails(2, &["cannot be compared", "peerglass hunt"]);
    home.run(&["check", "servers.toml", "--laws", "gravity"])
        .fails(2, &["no law `gravity`"]);
    home.run(&["check", "servers.toml", "--laws", "panic,tables"])
        .fails(2, &["no law `tables`", "election-safety", "panic"]);
    home.run(&["check", "missing.toml"])
        .fails(2, &["missing.toml"]);
    let nobody = home.run(&["check", "servers.toml", "--reach", "king", "--events", "5"]);
    assert_eq!(nobody.code, Some(3), "{nobody:#?}");
    let misspelt = home.run(&[
        "check",
        "servers.toml",
        "--reach",
        "laeder",
        "--events",
        "6",
    ]);
    assert!(
        misspelt.out.contains("the event `leader`?"),
        "{misspelt:#?}"
    );
    let cut_short = home
        .run(&["check", "servers.toml", "--states", "50"])
        .fine();
    assert!(cut_short.err.contains("--states raises it"));
    for words in ["the search is incomplete", "the state limit was reached"] {
        assert!(cut_short.out.contains(words), "{cut_short:#?}");
    }
}

#[test]
fn a_python_counterexample_is_refused_from_a_file_and_from_a_pipe() {
    let home = Home::new();
    let header = r#"# peerglass-case {"protocol": "Kademlia"}"#;
    home.write("case.toml", format!("{header}\n{SOUND}"));
    for command in [
        "peerglass sim case.toml --check",
        "cat case.toml | peerglass sim /dev/stdin --check",
    ] {
        let ended = home.shell(command).end();
        ended.fails(2, &["a Python class", "recheck"]);
    }
}

#[test]
fn an_earlier_counterexample_that_passes_says_that_it_no_longer_fits() {
    let home = Home::new();
    for (key, is_earlier) in [("", true), ("seeded_ties = true", false)] {
        home.write(
            "case.toml",
            format!("# Found by peerglass hunt\n{key}\n{SOUND}"),
        );
        let run = home.run(&["sim", "case.toml", "--check"]).fine();
        assert_eq!(run.err.contains("no longer fits"), is_earlier, "{run:#?}");
    }
}
