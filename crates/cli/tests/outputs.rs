//! Command output: no existing file is lost, write errors are failures, and untrusted text cannot
//! control a terminal.

use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::Command;

use crate::support::{ALONE, Home, field, tree, until};

const SMALL: &str = "title = \"Small\"\npeers = 20\nduration = \"60 s\"\n\
                     [[lookup]]\ncount = 5\nat = \"20 s\"\n";

/// Returns a home with a small scenario and a run of it.
fn with_run() -> Home {
    let home = Home::new();
    home.write("small.toml", SMALL);
    home.run(&["sim", "small.toml", "--out", "run"]).fine();
    home
}

#[test]
fn a_command_does_not_overwrite_its_input() {
    let home = with_run();
    home.run(&["inspect", "run", "--as", "jsonl", "-o", "a.jsonl"])
        .fine();
    let before = tree(&home.path("."));
    for arguments in [
        &["inspect", "a.jsonl", "--as", "csv", "-o", "a.jsonl"][..],
        &["merge", "a.jsonl", "run", "-o", "a.jsonl"],
        &["merge", "a.jsonl", "run", "-o", "./run/../a.jsonl"],
        &["topology", "run", "--as", "dot", "-o", "run/run.json"],
    ] {
        home.run(arguments).fails(2, &["reads it", "another name"]);
    }
    assert!(tree(&home.path(".")) == before);
}

#[test]
fn an_export_that_fails_leaves_what_was_there() {
    let home = with_run();
    home.write("chart", "mine");
    home.run(&["sim", "small.toml", "--peers", "50", "--out", "large"])
        .fine();
    // The run has too many messages for a chart.
    let chart = ["inspect", "large", "--as", "mermaid", "-o"];
    for name in ["chart", "new"] {
        home.run(&[&chart[..], &[name]].concat())
            .fails(1, &["Mermaid"]);
    }
    assert!(home.read("chart") == b"mine" && !home.has("new"));
    home.run(&["inspect", "run", "--as", "csv", "-o", "chart"])
        .fine();
    assert!(home.read("chart").starts_with(b"seq,"));
    let left = fs::read_dir(home.path(".")).unwrap();
    let names: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
    assert!(
        !names
            .iter()
            .any(|name| name.to_string_lossy().ends_with(".part")),
        "{names:?}"
    );
}

#[test]
fn pipes_and_devices_are_written_into() {
    let home = with_run();
    let pipe = home.path("pipe");
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    let reader = std::thread::spawn({
        let pipe = pipe.clone();
        move || {
            let mut all = String::new();
            File::open(pipe).unwrap().read_to_string(&mut all).unwrap();
            all
        }
    });
    home.run(&["inspect", "run", "--as", "csv", "-o", "pipe"])
        .fine();
    assert!(reader.join().unwrap().starts_with("seq,"));
    assert!(!home.has("pipe.about.json"));
    home.run(&["topology", "run", "--as", "dot", "-o", "/dev/null"])
        .fine();
    assert!(!fs::metadata("/dev/null").unwrap().is_file());
}

#[test]
fn a_run_takes_no_place_of_others() {
    let home = Home::new();
    home.write("scenario.toml", SMALL);
    home.run(&["sim", "scenario.toml", "--out", "."])
        .fails(2, &["scenario.toml", "belongs to no run", "--out"]);
    assert!(home.read("scenario.toml") == SMALL.as_bytes() && !home.has("run.json"));

    // A run can be repeated unchanged into its own directory.
    home.run(&["sim", "scenario.toml", "--out", "run"]).fine();
    let run = tree(&home.path("run"));
    home.run(&["sim", "run/scenario.toml", "--out", "run"])
        .fine();
    assert!(tree(&home.path("run")) == run);
    home.run(&["sim", "run/scenario.toml", "--seed", "9", "--out", "run"])
        .fails(2, &["is the scenario that is run"]);
    assert!(tree(&home.path("run")) == run);
}

#[test]
fn a_recording_survives_a_restart_of_its_node() {
    let home = Home::new();
    home.file("file", 100);
    let record = |into: &str| {
        let (node, _) = home.share(&["file", "--record", into]);
        node.interrupt().fine()
    };
    let records = || home.out(&["inspect", "run", "--as", "csv"]);
    record("run");
    let first = records();
    record("run");
    let both = records();
    assert!(both.starts_with(&first) && both.len() > first.len() + 100);
    let ups = both.lines().filter(|line| line.contains(",up,")).count();
    assert_eq!(ups, 2, "{both}");

    record("run.jsonl");
    let first = home.read("run.jsonl");
    let printed = record("run.jsonl").err;
    assert!(printed.contains("recorded into run.2.jsonl"), "{printed}");
    assert!(home.read("run.jsonl") == first);
    home.run(&["inspect", "run.2.jsonl"]).fine();
}

#[test]
fn a_run_that_is_not_whole_says_so() {
    let home = with_run();
    fs::remove_file(home.path("run/records/000000.parquet")).unwrap();
    let shown = home.run(&["inspect", "run", "--json"]).fine();
    assert!(shown.err.contains("records are missing"), "{shown:?}");
    assert!(shown.json()["missing"].as_u64() > Some(100));

    let home = with_run();
    home.run(&["inspect", "run", "--as", "jsonl", "-o", "a.jsonl"])
        .fine();
    let whole = home.read("a.jsonl");
    home.write("a.jsonl", &whole[..whole.len() - 9]);
    let shown = home.run(&["inspect", "a.jsonl", "--by", "kind"]).fine();
    assert!(
        shown.err.contains("ends in the middle of line"),
        "{shown:?}"
    );
}

#[test]
fn results_that_cannot_be_written_are_a_failure() {
    let home = with_run();
    if !fs::exists("/dev/full").unwrap() {
        return test_support::skip("there is no /dev/full, which is always full");
    }
    for line in [
        "--help",
        "sim --help",
        "sim small.toml",
        "sim small.toml --json",
        "hunt small.toml --seeds 0..2",
        "inspect run",
        "inspect run --by type",
        "inspect run --limit 5",
        "inspect run --as jsonl",
        "inspect run --round-trips",
        "inspect run --odd",
        "inspect run --follow 1",
        "trace run",
        "trace run p1:kad#1",
        "trace run p1:kad#1 --json",
        "topology run",
        "topology run --every 10s",
        "topology run --as dot",
        "diff run run",
        "share file --network private --listen /ip4/127.0.0.1/tcp/0",
    ] {
        home.write("file", "x");
        let arguments: Vec<&str> = line.split(' ').collect();
        let full = File::options().write(true).open("/dev/full").unwrap();
        let (code, errors) = home.run_into(full, &arguments);
        assert!(
            code == 1 && errors.contains("No space left"),
            "{line}: {code} {errors}"
        );
    }
}

#[test]
fn a_reader_that_goes_away_is_no_failure() {
    let home = with_run();
    for line in [
        "inspect run --as jsonl",
        "inspect run --limit 900",
        "topology run --every 1s",
    ] {
        let arguments: Vec<&str> = line.split(' ').collect();
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let (code, errors) = home.run_into(writer, &arguments);
        assert_eq!((code, errors.as_str()), (0, ""), "{line}");
    }
}

#[test]
fn untrusted_names_cannot_control_the_terminal() {
    let home = Home::new();
    let hostile = "a\\u001b]0;owned\\u0007\\u202e\\nerror: b";
    let scenario = SMALL.replace("Small", hostile);
    home.write("s.toml", &scenario);
    let name = "n\u{1b}[2J\nwarning: x";
    home.write(name, "x");
    let harmless = |text: &str| {
        let obeyed = |c: char| c != '\n' && peerglass_core::plain::is_obeyed(c);
        assert!(!text.contains(obeyed), "{text:?}");
        let begins = |line: &str| line.starts_with("error: b") || line.starts_with("warning: x");
        assert!(!text.lines().any(begins), "{text:?}");
    };
    for arguments in [
        &["sim", "s.toml", "--out", "run"][..],
        &["inspect", "run"],
        &["inspect", "run", "--json"],
        &["sim", name],
        &["inspect", name],
        &["get", name],
        &["trace", "run", name],
        &["demo", name, "--out", name],
        &[
            "inspect",
            "run",
            "--as",
            "csv",
            "-o",
            &format!("{name}.csv"),
        ],
    ] {
        let ended = home.run_into(File::create(home.path("out")).unwrap(), arguments);
        harmless(&ended.1);
        harmless(&home.text("out"));
    }
    let mut sharer = home.start(&[&["share", name], &ALONE[..]].concat());
    sharer.err("serving");
    let printed = sharer.interrupt().fine();
    harmless(&printed.err);
    harmless(&printed.out);
    let json = home.json(&["inspect", "run", "--json"]);
    assert_eq!(
        field(&json, "scenario"),
        "a\u{1b}]0;owned\u{7}\u{202e}\nerror: b"
    );
}

#[test]
fn idle_connections_do_not_block_the_control_port() {
    let home = Home::new();
    home.file("file", 100);
    let control = ["share", "--json", "file", "--control", "127.0.0.1:0"];
    let mut node = home.start(&[&control[..], &ALONE].concat());
    let address = field(&node.json(), "control").to_owned();
    node.json();
    // More idle connections than the server has slots.
    let silent: Vec<TcpStream> = (0..200)
        .map(|_| TcpStream::connect(&address).unwrap())
        .collect();
    home.run(&["inspect", "--live", &address]).fine();
    // A cross-site request, such as an image on a foreign page, is refused too.
    let mut page = TcpStream::connect(&address).unwrap();
    write!(
        page,
        "GET /records HTTP/1.1\r\nHost: {address}\r\nSec-Fetch-Site: cross-site\r\n\r\n"
    )
    .unwrap();
    let mut answer = String::new();
    page.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
    // The server closes the idle connections.
    until("silent connections end", || {
        silent.iter().all(|stream| {
            stream.set_nonblocking(true).unwrap();
            let received = stream.peek(&mut [0]);
            received.map_or_else(|error| error.kind() != ErrorKind::WouldBlock, |_| true)
        })
    });
    node.interrupt().fine();
}
