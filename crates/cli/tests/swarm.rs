//! Receivers help each other without mDNS, and `get --seed` goes on serving.

#![cfg(unix)]

use serde_json::Value;

use crate::codes;
use crate::support::{ALONE, Home, Running, field, tree, until};

mod anywhere;

const MIB: usize = 1 << 20;

fn get(home: &Home, shared: &Value, flags: &[&str]) -> Running {
    let get = ["get", field(shared, "ticket"), "-o", "copy", "--json"];
    home.start(&[&get[..], &ALONE, flags].concat())
}

/// Waits for the next receipt, and returns the bytes that the sender has sent for it.
fn sent_for_receipt(sender: &mut Running) -> usize {
    sender.out(|line| {
        let transfer = &serde_json::from_str::<Value>(line).unwrap()["transfer"];
        (transfer["state"] == "received").then(|| transfer["sent"].as_u64().unwrap() as usize)
    })
}

/// Waits until `receivers` receivers of the sender in `home` have reported a block.
fn wait_for_a_block_at(home: &Home, receivers: usize) {
    until("the receivers have a block", || {
        let status = home.json(&["status", "--json"]);
        let transfers = status["transfers"].as_array().unwrap().iter();
        let begun = transfers.filter(|it| it["done"].as_u64() >= Some(MIB as u64));
        begun.count() == receivers
    });
}

/// Returns what a node has recorded in `log.jsonl`.
fn records(home: &Home) -> Vec<Value> {
    let log = home.text("log.jsonl");
    Vec::from_iter(log.lines().map(|it| serde_json::from_str(it).unwrap()))
}

/// Returns the bytes of all blocks that the node of `home` has sent.
fn given(home: &Home) -> usize {
    let status = home.json(&["status", "--json"]);
    let accounts = status["accounts"].as_array().unwrap().iter();
    accounts
        .map(|account| account["given"].as_u64().unwrap() as usize)
        .sum()
}

/// Fetches the share `name` of `here` as `what` in all `homes`. Returns the number of copies that
/// the sender has uploaded.
fn copies_for(homes: [Home; 6], here: &Home, name: &str, what: &str, address: &str) -> f64 {
    let get = ["get", what, "--yes", "-o", "copy", "--bootstrap", address];
    let gets = homes
        .each_ref()
        .map(|home| home.start(&[&get[..], &ALONE].concat()));
    let original = tree(&here.path(name));
    for (get, home) in gets.into_iter().zip(&homes) {
        get.end().fine();
        assert!(tree(&home.path("copy")) == original);
    }
    let size: usize = original.iter().map(|(_, bytes)| bytes.len()).sum();
    given(here) as f64 / size as f64
}

#[test]
fn the_receivers_of_a_code_for_a_folder_swarm() {
    let here = Home::new();
    for name in ["folder/a", "folder/b", "folder/in/c", "folder/in/d"] {
        here.file(name, 3 * MIB);
    }
    let (_sender, shared, address) = codes::share(&here, &["folder", "--people=6", "--up=4M"]);
    let code = field(&shared, "code");
    let homes = [(); 6].map(|()| Home::new());
    let copies = copies_for(homes, &here, "folder", code, &address);
    assert!((1.0..=3.0).contains(&copies), "{copies}");
}

#[test]
fn the_receivers_of_a_cid_from_a_daemon_swarm_in_long_tier() {
    let here = Home::new();
    here.file("file", 12 * MIB);
    let mut daemon = here.start(&[&["node", "--up=4M"], &ALONE[..]].concat());
    daemon.err("serving");
    let shared = here.json(&["share", "file", "--json", "--network=private"]);
    let ticket: peerglass_node::Ticket = field(&shared, "ticket").parse().unwrap();
    let address = format!("{}/p2p/{}", ticket.addresses[0], ticket.peer);
    let homes = [(); 6].map(|()| Home::new());
    let copies = copies_for(homes, &here, "file", field(&shared, "cid"), &address);
    assert!((1.0..=3.0).contains(&copies), "{copies}");
}

#[test]
fn six_receivers_cost_the_sender_at_most_three_copies_in_long_tier() {
    let here = Home::new();
    let content = here.file("file", 12 * MIB);
    let (mut sender, shared) = here.share(&["file", "--up", "4M"]);
    let homes = [(); 6].map(|()| Home::new());
    let gets = homes.each_ref().map(|home| get(home, &shared, &[]));
    for (get, home) in gets.into_iter().zip(&homes) {
        assert!(get.end().fine().json()["sources"].as_u64().unwrap() > 1);
        assert!(home.read("copy") == content);
    }
    let sent: usize = homes.iter().map(|_| sent_for_receipt(&mut sender)).sum();
    assert!(
        (content.len()..=3 * content.len()).contains(&sent),
        "{sent}"
    );
}

#[test]
fn a_seeder_serves_later_receivers_until_its_ratio_is_reached() {
    let here = Home::new();
    let early = Home::new();
    let late = Home::new();
    let content = here.file("file", 8 * MIB);
    let (mut sender, shared) = here.share(&["file"]);
    let mut seeder = get(&early, &shared, &["--seed-ratio", "0.5"]);
    seeder.json();
    assert!(sent_for_receipt(&mut sender) >= content.len());
    here.run(&["limit", "--up", "100K"]).fine();
    get(&late, &shared, &[]).end().fine();
    assert!(late.read("copy") == content);
    assert!(sent_for_receipt(&mut sender) < content.len() / 2);
    seeder.end().fine();
}

#[test]
fn a_seeder_keeps_to_its_upload_limit() {
    let here = Home::new();
    let early = Home::new();
    let late = Home::new();
    let content = here.file("file", 8 * MIB);
    let (mut sender, shared) = here.share(&["file"]);
    let mut seeder = get(&early, &shared, &["--seed", "--up", "20K"]);
    seeder.json();
    sent_for_receipt(&mut sender);
    // Without its limit the seeder would send most blocks. With it, one takes 50 s.
    here.run(&["limit", "--up", "8M"]).fine();
    assert_eq!(get(&late, &shared, &[]).end().fine().json()["sources"], 1);
    assert!(late.read("copy") == content);
    assert!(sent_for_receipt(&mut sender) >= content.len());
}

#[test]
fn a_seeder_with_time_left_outlives_the_sender() {
    let here = Home::new();
    let early = Home::new();
    let late = Home::new();
    let content = here.file("file", 8 * MIB);
    let (sender, shared) = here.share(&["file"]);
    let mut seeder = get(&early, &shared, &["--seed-time", "600"]);
    seeder.json();
    here.run(&["limit", "--up", "20K"]).fine();
    let receiver = get(&late, &shared, &["--down", "4M"]);
    wait_for_a_block_at(&here, 2);
    sender.kill();
    receiver.end().fine();
    assert!(late.read("copy") == content);
    seeder.interrupt().fine();
}

#[test]
fn a_complete_receiver_stays_for_another_if_the_sender_has_gone() {
    let [here, early, fast, slow] = [(); 4].map(|()| Home::new());
    let content = here.file("file", 8 * MIB);
    let (sender, shared) = here.share(&["file"]);
    // With a seeder, the sender can go well before the first receiver is complete.
    let mut seeder = get(&early, &shared, &["--seed"]);
    seeder.json();
    let second = get(&slow, &shared, &["--down", "1M"]);
    wait_for_a_block_at(&here, 2);
    let first = get(&fast, &shared, &["--down", "3M"]);
    wait_for_a_block_at(&here, 3);
    sender.kill();
    until("the first receiver is complete", || fast.has("copy"));
    seeder.kill();
    let printed = first.end().fine().err;
    second.end().fine();
    assert!(slow.read("copy") == content, "{printed}");
}

#[test]
fn a_source_that_exits_during_an_upload_is_not_waited_for() {
    let (here, there) = (Home::new(), Home::new());
    here.file("file", 8 * MIB);
    let quic = ["--network=private", "--listen=/ip4/127.0.0.1/udp/0/quic-v1"];
    let mut sender = here.start(&[&["share", "file", "--json", "--up=1M"], &quic[..]].concat());
    let shared = sender.json();
    // Ample for a busy sender to exit, and shorter than QUIC's idle timeout of 10 s.
    let receiver = get(&there, &shared, &["--patience=8", "--record=log.jsonl"]);
    sender.out(|line| line.contains(r#""fetching""#).then_some(()));
    sender.interrupt().fine();
    assert_ne!(receiver.end().code, Some(0));
    let records = records(&there);
    let first = |kind: &str| records.iter().find(|it| it["kind"] == kind).unwrap();
    assert_eq!(first("unreachable")["cause"], first("link_down")["seq"]);
}

#[test]
fn errors_name_neither_a_ticket_nor_a_daemon_that_the_user_has_not_seen() {
    let (here, there) = (Home::new(), Home::new());
    here.file("file", MIB);
    let (sender, shared, address) = codes::share(&here, &["file"]);
    let get = ["get", field(&shared, "code"), "--patience=1"];
    codes::run(&there, &address, &get).fails(2, &["--yes"]);
    sender.kill();
    let failed = there.run(&[&get[..], &["--yes"], &ALONE].concat());
    let printed = failed.fails(3, &["by the code", "the sender /ip4/"]).err;
    assert!(
        !printed.contains("ticket") && !printed.contains("pg1"),
        "{printed}"
    );
    let slow = there.run(&[&get[..], &["--up=5K"]].concat());
    assert!(!slow.fails(2, &["20K"]).err.contains("stop"));
}

#[test]
fn seeding_ends_in_time_or_by_an_interruption_and_needs_a_file() {
    let (here, there) = (Home::new(), Home::new());
    here.file("file", 1000);
    let (_sender, shared) = here.share(&["file"]);
    let printed = get(&there, &shared, &["--seed-time", "0"]).end().fine().err;
    assert!(!printed.contains("seeding"), "{printed}");
    // The copy is there already.
    let mut seeder = get(&there, &shared, &["--seed"]);
    assert_eq!(seeder.json()["bytes"], 1000);
    seeder.interrupt().fine();
    let piped = ["get", field(&shared, "ticket"), "-o", "-", "--seed"];
    there.run(&piped).fails(2, &["give -o a path"]);
    let mistyped = get(&there, &shared, &["--seed", "10min"]).end().err;
    assert!(mistyped.contains("--seed-time 10min"), "{mistyped}");
    let negative = get(&there, &shared, &["--seed-ratio=-1"]);
    negative.end().fails(2, &["number of copies"]);
}

#[test]
fn a_seeder_warns_once_of_a_moved_download_and_reports_its_uploads() {
    let here = Home::new();
    let early = Home::new();
    let late = Home::new();
    for name in ["folder/a", "folder/b", "folder/c"] {
        here.file(name, 2000);
    }
    let (sender, shared) = here.share(&["folder"]);
    let seed = ["get", field(&shared, "ticket"), "-o", "copy", "--seed"];
    let mut seeder = early.start(&[&seed[..], &ALONE].concat());
    seeder.err("seeding until");
    std::fs::rename(early.path("copy"), early.path("moved")).unwrap();
    // Without the sender's files, a receiver has to ask the seeder.
    std::fs::remove_dir_all(here.path("folder")).unwrap();
    get(&late, &shared, &["--patience=3"]).end().fails(3, &[]);
    seeder.err("was moved or changed");
    let printed = seeder.interrupt().fine().err;
    assert_eq!(printed.matches("warning").count(), 1, "{printed}");
    assert_eq!(printed.matches("seeding ended: ").count(), 1, "{printed}");
    assert!(!printed.contains("unshare"), "{printed}");
    drop(sender);
}

#[test]
fn the_sender_erases_its_bars_before_it_prints_that_a_code_was_typed() {
    let here = Home::new();
    here.file("file", 16 * MIB);
    let mut sender = here.shell(&format!(
        "export TERM=xterm; exec python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' '{}' \
         share file --once --people=3 --up=100K {}",
        env!("CARGO_BIN_EXE_peerglass"),
        ALONE.join(" ")
    ));
    let command = sender.out(|line| Some(line.split_once("peerglass get ")?.1.to_owned()));
    let words = Vec::from_iter(command.split_whitespace());
    let get = ["get", words[0], "--yes", "--bootstrap", words[2]];
    let homes = [(); 3].map(|()| Home::new());
    let mut receivers = Vec::new();
    // The first bar is drawn before the line about the second receiver is printed.
    for (home, awaited) in homes.iter().zip([": fetching", ": fetching", "used up"]) {
        receivers.push(home.start(&[&get[..], &ALONE].concat()));
        let before = sender.out(|line| Some(line.split_once(awaited)?.0.to_owned()));
        if awaited == "used up" {
            let (_, visible) = before.rsplit_once("\x1b[2K").expect(&before);
            assert!(!visible.contains("MiB"), "{before:?}");
        }
    }
}
