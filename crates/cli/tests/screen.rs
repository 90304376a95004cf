//! The sender's screen in a terminal, and its links for browsers.

#![cfg(unix)]

use std::io::{Read, Write};
use std::net::TcpStream;

use crate::sender::on_terminal;
use crate::support::{ALONE, Home, field, in_a_namespace};

/// Returns the body of the response to a GET.
fn download(url: &str) -> Vec<u8> {
    let (server, path) = url["http://".len()..].split_once('/').unwrap();
    let mut stream = TcpStream::connect(server).unwrap();
    let mut response = Vec::new();
    write!(stream, "GET /{path} HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_end(&mut response).unwrap();
    let head = response.windows(4).position(|it| it == b"\r\n\r\n");
    response.split_off(head.unwrap() + 4)
}

/// Shares thirty files in a terminal of 80 by 24, and returns the rows until it waits.
fn rows(flags: &str) -> Vec<String> {
    let here = Home::new();
    (0..30).for_each(|n| here.write(&format!("{n}.jpg"), [n]));
    let share = format!("peerglass share --once {flags} {} *.jpg", ALONE.join(" "));
    let mut sender = here.shell(&format!("{} {share}", on_terminal(80)));
    let mut rows = Vec::<String>::new();
    while rows.last().is_none_or(|it| !it.starts_with("serving")) {
        let line = sender.out(|line| Some(line.to_owned()));
        // Progress bars are erased.
        let line = line.rsplit("ESC[2K").next().unwrap();
        let line = line.replace("ESC[30;107m", "").replace("ESC[0m", "");
        if !line.is_empty() && !line.contains(" B/1 B") {
            rows.extend(
                Vec::from_iter(line.chars())
                    .chunks(80)
                    .map(String::from_iter),
            );
        }
    }
    here.run(&["unshare", "0.jpg"]);
    sender.end();
    rows
}

#[test]
fn a_terminal_gets_the_code_first_and_one_screen_unless_tickets_are_asked_for() {
    for (flags, limit) in [("", 7), ("--web", 24)] {
        let rows = rows(flags);
        let screen = rows.join("\n");
        assert!(
            rows[0].contains("peerglass get ") && rows.len() <= limit,
            "{screen}"
        );
        assert!(
            screen.contains("30 items") && !screen.contains("pg1"),
            "{screen}"
        );
        let has_link = ["http://127.0.0.1:", "█", "not encrypted"].map(|it| screen.contains(it));
        assert_eq!(has_link, [flags == "--web"; 3], "{screen}");
    }
    assert_eq!(
        rows("--tickets").concat().matches("  ticket   pg1").count(),
        30
    );
}

#[test]
fn a_browser_ends_a_share_once_also_through_the_daemon() {
    for has_daemon in [false, true] {
        let here = Home::new();
        let content = here.file("a.bin", 3 << 20);
        let daemon = has_daemon.then(|| here.start(&[&["node"], &ALONE[..]].concat()));
        let _daemon = daemon.map(|mut it| (it.err("serving"), it));
        // With an address of its own, it would not use the daemon.
        let flags = if has_daemon { &ALONE[..2] } else { &ALONE };
        let mut sender =
            here.start(&[&["share", "--json", "--web", "--once", "a.bin"], flags].concat());
        let shared = sender.json();
        assert!(download(&format!("{}/a.bin", field(&shared, "link"))) == content);
        let printed = sender.end().fine().out;
        assert!(printed.contains(r#""state":"downloaded""#), "{printed}");
    }
}

#[test]
fn the_upload_limit_holds_for_browsers() {
    let here = Home::new();
    let content = here.file("a.bin", 8 << 20);
    let (mut sender, shared) = here.share(&["--web", "--once", "--up", "20K", "a.bin"]);
    let url = format!("{}/a.bin", field(&shared, "link"));
    let browser = std::thread::spawn(move || download(&url));
    // Without the limit, the second chunk would not be reported by itself.
    sender.out(|line| line.contains(r#""done":131072,"#).then_some(()));
    here.run(&["limit", "--up", "none"]).fine();
    assert!(browser.join().unwrap() == content);
    sender.end().fine();
}

#[test]
fn a_closed_group_has_no_link() {
    let here = Home::new();
    here.write("a", "a");
    here.run(&["invite", "key"]).fine();
    here.run(&["share", "--web", "--invited", "key", "a"])
        .fails(2, &["--web"]);
    let mut daemon = here.start(&[&["node", "--invited", "key"], &ALONE[..]].concat());
    daemon.err("serving");
    here.run(&["share", "--web", "--keep", "--network=private", "a"])
        .fails(2, &["group"]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_projector_keeps_the_code_and_counts_a_hundred_receivers_in_long_tier() {
    in_a_namespace("browsers.py", &["projector"]);
}

#[test]
#[cfg(target_os = "linux")]
fn collect_keeps_its_link_in_sight_and_counts_the_files() {
    in_a_namespace("browsers.py", &["collect_screen"]);
}

#[test]
#[cfg(target_os = "linux")]
fn collect_keeps_the_free_space_and_survives_a_kill() {
    in_a_namespace("browsers.py", &["collect_disk"]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_zip_has_local_times_and_ctrl_c_after_the_last_download_is_no_failure() {
    in_a_namespace("browsers.py", &["zip_times"]);
}
