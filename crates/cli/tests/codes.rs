//! Short codes and listed shares, between two processes.

#![cfg(unix)]

use crate::support::{ALONE, Ended, Home, Running, field};
use peerglass_node::Ticket;
use serde_json::Value;

/// Shares, and also returns the sender's bootstrap address: the test's network has no other
/// discovery.
pub(crate) fn share(here: &Home, arguments: &[&str]) -> (Running, Value, String) {
    let (sharer, shared) = here.share(arguments);
    let ticket: Ticket = field(&shared, "ticket").parse().unwrap();
    let address = format!("{}/p2p/{}", ticket.addresses[0], ticket.peer);
    (sharer, shared, address)
}

pub(crate) fn run(there: &Home, address: &str, arguments: &[&str]) -> Ended {
    there.run(&[arguments, &["--bootstrap", address], &ALONE[..]].concat())
}

#[test]
fn one_code_is_for_all_that_is_shared_together_and_for_one_person() {
    let (here, there) = (Home::new(), Home::new());
    let (one, two) = (here.file("one", 100_000), here.file("two", 3));
    let (mut sharer, shared, address) = share(&here, &["one", "two"]);
    let code = field(&shared, "code");
    assert_eq!(sharer.json()["code"], *code);
    run(&there, &address, &["get", code, "--yes"]).fine();
    assert!(there.read("one") == one && there.read("two") == two);

    let other = Home::new();
    let again = ["get", code, "--yes", "--patience", "3"];
    run(&other, &address, &again).fails(3, &["one machine was asked"]);
    sharer.interrupt().fine();
}

#[test]
fn a_publisher_is_followed_by_a_code() {
    let (here, there) = (Home::new(), Home::new());
    here.file("course/sheet", 10);
    let (_sharer, shared, address) = share(&here, &["--publish", "course"]);
    let follow = ["follow", "--json", field(&shared, "code"), "teacher"];
    let followed = run(&there, &address, &follow).fine().json();
    assert!(address.ends_with(field(&followed, "peer")), "{followed}");
}

#[test]
fn a_changed_name_is_reported() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("red\x1b[31m", 10);
    let (_sharer, shared, address) = share(&here, &["red\x1b[31m"]);
    let fetched = run(&there, &address, &["get", field(&shared, "code"), "--yes"]);
    let printed = fetched.fine().err;
    assert!(printed.contains("is saved as red_[31m"), "{printed}");
    assert!(there.read("red_[31m") == content);
}

#[test]
fn a_code_still_works_for_a_receiver_that_did_not_confirm_at_once() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", 10);
    let (_sharer, shared, address) = share(&here, &["file"]);
    let code = field(&shared, "code");
    run(&there, &address, &["get", code]).fails(2, &["--yes"]);
    run(&there, &address, &["get", code, "--yes"]).fine();
    assert!(there.read("file") == content);
}

#[test]
fn guessing_closes_the_code_and_the_ticket_still_works() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", 10);
    let (mut sharer, shared, address) = share(&here, &["file"]);
    let code = field(&shared, "code");
    let number = code.split('-').next().unwrap();
    let guess = format!("{number}-abandon-ability");
    for left in (0..10).rev() {
        let refused = run(&there, &address, &["get", &guess, "--yes"]);
        let words = match left {
            0 => "closed now".to_owned(),
            1 => "one wrong try is left".to_owned(),
            _ => format!("{left} wrong tries are left"),
        };
        refused.fails(2, &["the words are wrong", &words]);
    }
    sharer.err("share again for a new one");
    let right = ["get", code, "--yes", "--patience", "3"];
    let advice = ["nobody has a code", "--anywhere", "`share --tickets`"];
    run(&there, &address, &right).fails(3, &advice);
    run(
        &there,
        &address,
        &["get", field(&shared, "ticket"), "-o", "file"],
    )
    .fine();
    assert!(there.read("file") == content);
}

#[test]
fn a_code_for_a_class_allows_more_mistakes() {
    let (here, there) = (Home::new(), Home::new());
    here.file("file", 10);
    let (_sharer, shared, address) = share(&here, &["file", "--people", "20"]);
    let number = field(&shared, "code").split('-').next().unwrap();
    let guess = format!("{number}-abandon-ability");
    run(&there, &address, &["get", &guess, "--yes"]).fails(2, &["66 wrong tries are left"]);
}

#[test]
fn one_file_out_of_a_folder_comes_alone() {
    let (here, there) = (Home::new(), Home::new());
    let beach = here.file("holiday/days/beach.jpg", 5000);
    here.file("holiday/film.mp4", 100_000);
    let (_sharer, shared, address) = share(&here, &["holiday"]);
    let code = field(&shared, "code");
    let ticket = field(&shared, "ticket");
    run(&there, &address, &["get", ticket, "days/beach.jpg"]).fine();
    assert!(there.read("beach.jpg") == beach);
    run(&there, &address, &["get", ticket, "days/none.jpg"]).fails(3, &["days/none.jpg"]);
    let by_code = ["get", code, "days/beach.jpg", "--yes", "-o", "again.jpg"];
    run(&there, &address, &by_code).fine();
    assert!(there.read("again.jpg") == beach);
    assert!(!there.has("film.mp4") && !there.has("holiday"));
}

#[test]
fn only_what_is_offered_openly_is_listed() {
    let (here, there) = (Home::new(), Home::new());
    here.file("private", 10);
    here.file("open", 10);
    let look = ["list", "--near", "--json", "--seconds", "3"];
    let (sharer, _, address) = share(&here, &["private"]);
    assert_eq!(run(&there, &address, &look).fine().out, "");
    sharer.interrupt().fine();

    let (_sharer, shared, address) = share(&here, &["--listed", "open"]);
    // The listing appears only after the files have been indexed.
    let seen = (0..5).find_map(|_| {
        let ended = run(&there, &address, &look).fine();
        (!ended.out.is_empty()).then(|| ended.json())
    });
    let offers = seen.unwrap()["offers"].clone();
    assert_eq!(offers.as_array().unwrap().len(), 1);
    assert_eq!(
        (&offers[0]["name"], &offers[0]["ticket"]),
        (&"open".into(), &shared["ticket"])
    );
}

#[test]
fn the_daemon_issues_codes_and_ends_a_listing_with_its_share() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", 1000);
    let mut node = here.start(&[&["node", "--json"], &ALONE[..]].concat());
    let address = node.json()["addresses"][0].as_str().unwrap().to_owned();
    let share = [
        "share",
        "--json",
        "--keep",
        "--listed",
        "--network",
        "private",
        "file",
    ];
    let shared = here.json(&share);
    let look = ["list", "--near", "--json", "--seconds", "3"];
    assert!(run(&there, &address, &look).fine().out.contains("\"file\""));
    run(&there, &address, &["get", field(&shared, "code"), "--yes"]).fine();
    assert!(there.read("file") == content);
    here.run(&["unshare", "file"]).fine();
    assert_eq!(run(&there, &address, &look).fine().out, "");
}

#[test]
fn a_relay_that_does_not_answer_is_named_instead_of_the_code() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let id = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";
    let address = format!("/ip4/127.0.0.1/tcp/{port}/p2p/{id}");
    for flag in ["--relay", "--bootstrap"] {
        let get = ["get", "417-ocean-violin", "--patience", "1", flag, &address];
        let ended = Home::new().run(&[&get, &ALONE[..]].concat());
        ended.fails(3, &["no peer could be asked", &format!("{flag} {address}")]);
    }
}
