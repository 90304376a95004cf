//! A daemon's shares, listings and limits survive its restart.

use serde_json::{Value, json};

use super::hints::suggested;
use super::keeping::joining;
use super::{node, share};
use crate::support::{ALONE, Home, field, until};

/// Returns the line of `list` for a file.
fn entry(home: &Home, name: &str) -> Value {
    let list = home.out(&["list", "--json"]);
    let mut all = list.lines().map(|it| serde_json::from_str(it).unwrap());
    all.find(|it: &Value| field(it, "path").ends_with(name))
        .unwrap()
}

fn wait_until_listed(home: &Home, name: &str) {
    until("it is listed", || {
        entry(home, name)["shown_to"] == json!(["network"])
    });
}

/// Returns what the node of `here` lists, as `there` sees it.
fn offers(here: &Home, there: &Home) -> Value {
    let near = ["list", "--near", "--json", "--seconds=2", &joining(here)];
    there.json(&[&near[..], &ALONE].concat())["offers"].clone()
}

#[test]
fn a_listing_outlives_a_kill_under_its_name_unless_it_was_ended() {
    let (here, there) = (Home::new(), Home::new());
    let daemon = node(&here, &[]);
    for name in ["listed", "unlisted", "unlisted-offline", "unshared-offline"] {
        here.write(name, name);
        share(&here, &["--listed", name, "--name", &name.to_uppercase()]).fine();
    }
    share(&here, &["unlisted"]).fine();
    daemon.kill();
    here.run(&["unshare", "unshared-offline"]).fine();
    assert!(!here.text("data/peerglass/daemon.json").contains("UNSHARED"));
    here.share(&["unlisted-offline", "unshared-offline"])
        .0
        .kill();

    let _daemon = node(&here, &[]);
    wait_until_listed(&here, "/listed");
    let offers = offers(&here, &there);
    assert_eq!(offers.as_array().unwrap().len(), 1, "{offers}");
    assert_eq!(offers[0]["name"], "LISTED");
    // The ticket has the new port.
    there.fetch(&offers[0], "copy");
    assert_eq!(there.text("copy"), "listed");
}

#[test]
fn a_daemon_that_keep_starts_leaves_earlier_shares_to_the_next_node() {
    let (here, there) = (Home::new(), Home::new());
    let names = ["handed", "second"];
    for name in names {
        here.write(name, name);
    }
    there.write("download", "x");
    let (_sharing, download) = there.share(&["download"]);
    let keep = |arguments: &[&str]| here.run(&[arguments, &["--keep"], &ALONE].concat()).fine();
    let served = || names.map(|it| entry(&here, it)["served"] == true);
    let printed = keep(&["share", "handed", "--listed", "--name=NAMED"]).err;
    assert!(!printed.contains("earlier shares"), "{printed}");
    here.run(&["stop"]).fine();

    let mut printed = String::new();
    for (command, count, expected) in [
        (["share", "second"], 1, [false, true]),
        (["get", field(&download, "ticket")], 2, [false, false]),
    ] {
        printed = keep(&command).err;
        let line = format!("earlier shares are not served with it ({count})");
        assert_eq!(printed.matches(&line).count(), 1, "{printed}");
        assert_eq!(served(), expected);
        assert_eq!(entry(&here, "handed")["shown_to"], json!([]));
        here.run(&["stop"]).fine();
    }

    let remedy = suggested(&printed, "node");
    here.shell(&format!("{remedy} --listen=/ip4/127.0.0.1/tcp/0"))
        .end()
        .fine();
    assert_eq!(served(), [true; 2]);
    wait_until_listed(&here, "handed");
    assert_eq!(offers(&here, &there)[0]["name"], "NAMED");
    here.run(&["stop"]).fine();
}

#[test]
fn an_earlier_share_of_a_closed_group_is_counted_as_not_served() {
    let here = Home::new();
    here.run(&["invite", "group"]).fine();
    for (name, is_reported) in [("first", false), ("second", true)] {
        here.write(name, name);
        let keep = [&["share", name, "--keep", "--invited=group"], &ALONE[..]].concat();
        let printed = here.run(&keep).fine().err;
        assert_eq!(
            printed.contains("not served with it (1)"),
            is_reported,
            "{printed}"
        );
        here.run(&["stop"]).fine();
    }
}

/// Starts a daemon with `flags`, runs `limit` with `limit_args`, and kills the daemon. Returns its
/// upload limit before and after that command.
fn limit_with(home: &Home, flags: &[&str], limit_args: &[&str]) -> [Value; 2] {
    let daemon = node(home, flags);
    let up = || home.json(&["status", "--json"])["limits"]["up"].clone();
    let before = up();
    let printed = home.run(&[&["limit"], limit_args].concat()).fine().err;
    let is_temporary = !limit_args.is_empty() && !limit_args.contains(&"--keep");
    assert_eq!(printed.contains("add --keep"), is_temporary, "{printed}");
    let after = up();
    daemon.kill();
    [before, after]
}

#[test]
fn a_limit_outlasts_the_daemon_only_with_keep() {
    let here = Home::new();
    let limit = |limit_args: &[&str]| limit_with(&here, &[], limit_args);
    assert_eq!(limit(&["--up=500K"]), ["none", "500K"]);
    assert_eq!(limit(&["--up=1M", "--keep"]), ["none", "1M"]);
    assert_eq!(limit(&["--up=none"]), ["1M", "none"]);
    assert_eq!(limit(&["--up=none", "--keep"]), ["1M", "none"]);
    assert_eq!(limit(&[]), ["none", "none"]);
}

#[test]
fn a_kept_limit_lasts_until_a_flag_or_setting_chooses_another() {
    let here = Home::new();
    let at_start =
        |flags: &[&str], limit_args: &[&str]| limit_with(&here, flags, limit_args)[0].clone();
    assert_eq!(at_start(&["--up=2M"], &["--keep", "--up=500K"]), "2M");
    assert_eq!(at_start(&["--up=2M"], &["--keep", "--down=1M"]), "500K");
    assert_eq!(at_start(&[], &[]), "500K");
    assert_eq!(at_start(&["--up=none"], &[]), "none");
    assert_eq!(at_start(&[], &["--keep", "--up=500K"]), "none");
    here.run(&["config", "set", "up", "3M"]).fine();
    assert_eq!(at_start(&[], &[]), "3M");
}

#[test]
fn a_limit_that_cannot_be_kept_is_refused_and_changes_nothing() {
    let here = Home::new();
    let keep = || here.run(&["limit", "--keep", "--up=1M"]);
    let up = || here.json(&["limit", "--json"])["up"].clone();
    here.run(&["limit", "--keep"]).fails(2, &["--up"]);
    keep().fails(3, &["no daemon", "peerglass node"]);

    here.write("file", "x");
    let (sharing, _) = here.share(&["file"]);
    keep().fails(3, &["no daemon"]);
    assert_eq!(up(), "none");
    let printed = here.run(&["limit", "--up=2M"]).fine().err;
    assert!(!printed.contains("--keep"), "{printed}");
    sharing.interrupt().fine();

    here.write("data/peerglass/daemon.json", "{\"version\": 2}");
    let _daemon = node(&here, &[]);
    keep().fails(1, &["daemon.json"]);
    assert_eq!(up(), "none");
}

#[test]
fn a_state_file_that_cannot_be_read_is_named_and_left_alone_while_sharing_works() {
    for (text, words) in [
        ("{\"version\": 2}", "newer Peerglass"),
        ("{\"ver", "damaged"),
    ] {
        let here = Home::new();
        here.write("file", "x");
        here.write("data/peerglass/daemon.json", text);
        let daemon = node(&here, &[]);
        assert!(daemon.said().contains(words), "{}", daemon.said());
        let shared = share(&here, &["file"]).fine().json();
        let keep = [
            "get",
            "--keep",
            field(&shared, "ticket"),
            "--network=private",
        ];
        here.run(&keep).fails(1, &["daemon.json", words]);
        for command in ["status", "list"] {
            assert!(here.run(&[command]).fine().err.contains(words), "{command}");
        }
        here.run(&["unshare", "file"]).fine();
        assert_eq!(here.text("data/peerglass/daemon.json"), text);
    }
}
