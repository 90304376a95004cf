//! The daemon: `share`, `list`, `unshare`, `status` and `stop` talk to the user's running node.

#![cfg(unix)]

mod crossing;
mod excluding;
mod hints;
mod keeping;
mod moving;
mod parts;
mod publishing;
mod restart;
mod side_by_side;
mod warnings;

use crate::support::{ALONE, Ended, Home, Running, field};

/// Starts a node that accepts shares, and waits until it serves.
fn node(home: &Home, arguments: &[&str]) -> Running {
    let mut node = home.start(&[&["node"], &ALONE[..], arguments].concat());
    node.err("serving");
    node
}

/// Shares with a node on the tests' own network.
fn share(home: &Home, arguments: &[&str]) -> Ended {
    home.run(&[&["share", "--json", "--network", "private"], arguments].concat())
}

#[test]
fn a_node_that_runs_takes_shares_lists_them_and_forgets_them() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("late", 300_000);
    let node = node(&here, &[]);

    let shared = share(&here, &["late"]).fine().json();
    let ticket = field(&shared, "ticket");
    let get = [&["get", ticket, "-o", "late"], &ALONE[..]].concat();
    there.run(&get).fine();
    assert!(there.read("late") == content);

    let listed = here.json(&["list", "--json"]);
    assert_eq!(field(&listed, "cid"), field(&shared, "cid"));
    assert_eq!(listed["served"], true);
    here.run(&["unshare", "late"]).fine();
    assert_eq!(here.out(&["list", "--json"]), "");
    here.run(&["unshare", "late"]).fails(3, &["peerglass list"]);
    // The node has stopped serving it, not just removed it from the list.
    std::fs::remove_file(there.path("late")).unwrap();
    let get = [&get[..], &["--patience", "2"]].concat();
    there.run(&get).fails(3, &[]);
    node.interrupt().fine();
}

#[test]
fn a_share_that_is_kept_is_served_when_the_command_has_ended() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("kept", 300_000);
    here.file("ended", 10);
    let (ended, earlier) = here.share(&["ended"]);
    ended.interrupt().fine();
    let keep = ["kept", "--keep", "--listen", "/ip4/127.0.0.1/tcp/0"];
    let shared = share(&here, &keep).fine().json();
    // Repeating the command succeeds.
    share(&here, &keep).fine();

    let status = here.json(&["status", "--json"]);
    assert_eq!(status["background"], true);
    let get = ["get", field(&shared, "ticket"), "-o", "kept"];
    there.run(&[&get, &ALONE[..]].concat()).fine();
    assert!(there.read("kept") == content);
    let accounts = here.json(&["status", "--json"])["accounts"].clone();
    assert_eq!(accounts.as_array().unwrap().len(), 1);
    assert!(accounts[0]["given"].as_u64() >= Some(300_000), "{accounts}");

    // The daemon does not revive a share that has ended.
    let ticket = field(&earlier, "ticket").to_owned();
    let get = ["get", &ticket, "-o", "ended", "--patience", "2"];
    there.run(&[&get, &ALONE[..]].concat()).fails(3, &[]);

    here.run(&["stop"]).fine();
    // The next node serves the daemon's share.
    let mut next = here.start(&[&["node", "--json"], &ALONE[..]].concat());
    let shares = next.json()["shares"].clone();
    let shares = shares.as_array().unwrap();
    assert!(shares.iter().any(|share| share["cid"] == shared["cid"]));
}

#[test]
fn a_node_started_for_the_background_leaves_the_terminal_and_serves_what_was_shared() {
    let here = Home::new();
    here.file("early", 1000);
    let (sharer, _) = here.share(&["early"]);
    sharer.interrupt().fine();
    assert_eq!(here.json(&["list", "--json"])["served"], false);
    let started = here.run(&[&["node", "--background", "--json"], &ALONE[..]].concat());
    assert_eq!(started.fine().json()["background"], true);
    assert_eq!(here.json(&["list", "--json"])["served"], true);
    here.run(&["stop"]).fine();

    // A daemon started for a new share serves only that, and says so.
    here.file("late", 1000);
    let kept = here.run(&["share", "--keep", "late", "--network", "private"]);
    assert!(
        kept.fine()
            .err
            .contains("earlier shares are not served with it (1)")
    );
    here.run(&["stop"]).fine();
}

#[test]
fn the_daemon_follows_the_command_line() {
    let here = Home::new();
    here.file("file", 10);
    let start = ["node", "--background", "--json", "--control", "127.0.0.1:0"];
    let start = [&start, &ALONE[..], &["--record", "run"]].concat();
    let status = here.json(&start);
    here.run(&["inspect", "--live", field(&status, "control")])
        .fine();
    // The options of a running daemon cannot be changed, and the error says so.
    here.run(&start).fails(2, &["peerglass stop"]);
    here.run(&["node", "--background"]).fine();
    let keep = ["share", "file", "--keep", "--network", "private"];
    here.run(&keep).fine();
    here.run(&[&keep[..], &["--relay", "/ip4/192.0.2.1/tcp/1"]].concat())
        .fails(2, &["peerglass stop"]);
    here.run(&["stop"]).fine();
    here.run(&["inspect", "run"]).fine();
}

#[test]
fn without_a_daemon_the_error_explains_how_to_start_one() {
    let here = Home::new();
    for command in ["status", "stop"] {
        here.run(&[command]).fails(3, &["peerglass node"]);
    }
    // A killed daemon leaves its socket behind.
    node(&here, &[]).kill();
    here.run(&["status"]).fails(3, &["peerglass node"]);
    node(&here, &[]).interrupt().fine();
}

#[test]
fn a_node_on_another_network_takes_no_shares() {
    let here = Home::new();
    here.file("file", 10);
    let _node = node(&here, &[]);
    here.run(&["share", "file", "--keep", "--network", "lan"])
        .fails(2, &["another network"]);
}

#[test]
fn the_control_socket_works_in_a_deep_data_directory() {
    let here = Home::new();
    let deep = here.path(&"a folder with a long name/".repeat(8));
    let deep = deep.to_str().unwrap();
    let node = node(&here, &["--data-dir", deep]);
    let status = here.run(&["status", "--json", "--data-dir", deep]);
    assert_eq!(status.fine().json()["network"], "private");
    node.interrupt().fine();
}

#[test]
fn only_the_owner_can_use_the_control_socket() {
    use std::os::unix::fs::PermissionsExt;
    let here = Home::new();
    let _node = node(&here, &[]);
    let data = here.path("data/peerglass").metadata().unwrap();
    assert_eq!(data.permissions().mode() & 0o077, 0);
}

/// Generates each of these files, and uses it as a user would.
#[test]
fn completions_manual_pages_and_a_service_follow_from_the_command_line() {
    let here = Home::new();
    let script = here.out(&["completions", "bash"]);
    here.write("completions", script);
    let complete = "source completions; COMP_WORDS=(peerglass share --par); COMP_CWORD=2; \
                    _peerglass peerglass --par share; echo ${COMPREPLY[@]}";
    let shell = std::process::Command::new("bash")
        .args(["-c", complete])
        .current_dir(here.path("."))
        .output();
    match shell {
        Ok(shell) => assert_eq!(String::from_utf8_lossy(&shell.stdout), "--parity\n"),
        Err(why) => test_support::skip(&format!("bash: {why}")),
    }

    here.run(&["man", "pages/man1"]).fine();
    let page = here.text("pages/man1/peerglass-share.1");
    assert!(page.contains("parity"), "{page}");

    let service = ["node", "--service", "--check-every", "7", "--invited"];
    let unit = here.out(&[&service[..], &["my family"]].concat());
    let family = here.path("my family");
    let start = format!(
        " node --data-dir {} --check-every=7 \"--invited={}\"\n",
        here.path("data/peerglass").display(),
        family.display()
    );
    assert!(unit.contains(&start), "{start} is not in {unit}");
}

#[test]
fn a_sharer_can_also_fetch() {
    let (here, there) = (Home::new(), Home::new());
    let content = there.file("theirs", 300_000);
    let (sharer, shared) = there.share(&["theirs"]);
    let node = node(&here, &["--data-dir", "mine"]);
    let get = [
        "get",
        field(&shared, "ticket"),
        "-o",
        "new/",
        "--data-dir",
        "mine",
    ];
    here.run(&[&get, &ALONE[..]].concat()).fine();
    let name = field(&shared, "cid");
    assert!(here.read(&format!("new/{name}")) == content);
    sharer.interrupt().fine();
    node.interrupt().fine();
}

#[test]
fn a_foreground_share_ends_with_its_command() {
    let home = Home::new();
    home.file("file", 10);
    home.file("other", 10);
    let (sharer, _) = home.share(&["file"]);
    home.run(&["stop"]).fails(3, &["Ctrl-C"]);
    share(&home, &["--keep", "other"]).fails(2, &["another terminal", "Ctrl-C"]);
    sharer.interrupt().fine();
}
