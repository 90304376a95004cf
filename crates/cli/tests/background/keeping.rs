//! `get --keep`. `beds/lan/class.sh` covers updates.

use serde_json::Value;

use super::node;
use crate::support::{ALONE, Ended, Home, field, until};

pub(super) fn keep(home: &Home, arguments: &[&str]) -> Ended {
    home.run(&[&["get", "--keep", "--json"], arguments, &ALONE].concat())
}

pub(super) fn kept(home: &Home) -> Vec<Value> {
    let status = home.json(&["status", "--json"]);
    status["kept"].as_array().unwrap().clone()
}

pub(super) fn wait_until_complete(home: &Home) {
    until("all is complete", || {
        kept(home).iter().all(|it| it["state"] == "complete")
    });
}

/// Returns the flag with which a peer joins through the node of `home`.
pub(super) fn joining(home: &Home) -> String {
    let status = home.json(&["status", "--json"]);
    let address = status["addresses"][0].as_str().unwrap();
    format!("--bootstrap={address}/p2p/{}", field(&status, "peer"))
}

#[test]
fn the_paths_of_a_code_arrive_and_their_receipts_end_a_share_for_once() {
    let (sender, here) = (Home::new(), Home::new());
    let contents = ["one", "two/inside"].map(|name| sender.file(name, 300_000));
    let (sharing, shared) = sender.share(&["--once", "one", "two"]);
    let joining = joining(&sender);
    let handed = keep(&here, &["--yes", field(&shared, "code"), &joining]).fine();
    assert_eq!(handed.out.lines().count(), 2, "{handed:#?}");
    sharing.end().fine();
    wait_until_complete(&here);
    here.run(&["stop"]).fine();
    assert!(["one", "two/inside"].map(|name| here.read(name)) == contents);
}

#[test]
fn a_download_waits_through_a_kill_for_any_source_and_is_then_served() {
    let [sender, here, other, late] = [(); 4].map(|()| Home::new());
    let content = sender.file("file", 2_000_000);
    other.write("same", &content);
    let (sharing, shared) = sender.share(&["file"]);
    sharing.interrupt().fine();
    let daemon = node(&here, &[]);
    for _ in 0..2 {
        let handed = keep(&here, &[field(&shared, "ticket"), "-o", "into/"]).fine();
        assert_eq!(handed.json()["state"], "waiting");
    }
    daemon.kill();
    assert_eq!(here.json(&["list", "--json"])["kept"]["state"], "paused");

    let daemon = node(&here, &[]);
    let (source, _) = other.share(&["same", &joining(&here)]);
    wait_until_complete(&here);
    let path = format!("into/{}", field(&shared, "cid"));
    assert!(here.read(&path) == content);
    source.kill();
    daemon.kill();

    let _daemon = node(&here, &["--new-only"]);
    let get = ["get", field(&shared, "cid"), "-o", "copy", &joining(&here)];
    late.run(&[&get[..], &ALONE].concat()).fine();
    assert!(late.read("copy") == content);
    assert!(here.out(&["list"]).contains("kept: complete"));
    here.run(&["unshare", &path]).fine();
    assert!(kept(&here).is_empty() && here.has(&path));
}

#[test]
fn unshare_ends_a_download_with_or_without_a_daemon_and_leaves_no_part() {
    let sender = Home::new();
    sender.file("file", 8_000_000);
    let (_sharing, shared) = sender.share(&["file", "--up=400K"]);
    for (what, is_running) in [
        ("copy", true),
        (field(&shared, "cid"), true),
        ("copy", false),
    ] {
        let here = Home::new();
        let daemon = node(&here, &[]);
        keep(&here, &[field(&shared, "ticket"), "-o", "copy"]).fine();
        until("it fetches", || kept(&here)[0]["state"] == "fetching");
        if !is_running {
            here.run(&["stop"]).fine();
        }
        assert!(here.out(&["unshare", what]).contains("given up"));
        drop(daemon);
        assert!(!here.has("copy.part") && !here.has("copy"));
        assert_eq!(here.out(&["list", "--json"]), "");
    }
}

#[test]
fn work_in_a_discarded_download_is_named_listed_and_not_undone() {
    let (sender, here) = (Home::new(), Home::new());
    sender.file("folder/video", 8_000_000);
    let (_sharing, shared) = sender.share(&["folder", "--up=400K"]);
    let _daemon = node(&here, &[]);
    keep(&here, &[field(&shared, "ticket"), "-o", "copy"]).fine();
    until("it fetches", || here.has("copy.part/video"));
    here.write("copy.part/notes", "mine");
    let ended = here.run(&["unshare", field(&shared, "cid")]).fine();
    let notice = "part-1 has notes from an unfinished download";
    assert!(ended.err.contains(notice), "{ended:#?}");
    assert_eq!(here.read(".copy.peerglass-bin/part-1/notes"), b"mine");
    let cleaned = here.run(&["clean", "--json"]).fine().json();
    assert_eq!(cleaned["bins"][0]["files"], 1);
    here.run(&["undo", "copy"]).fails(3, &[]);
    assert!(!here.has("copy"));
}

#[test]
fn a_download_of_a_closed_group_is_paused_outside_it() {
    let (sender, here) = (Home::new(), Home::new());
    sender.file("file", 10);
    let (sharing, shared) = sender.share(&["file"]);
    sharing.interrupt().fine();
    here.run(&["invite", "group"]).fine();
    keep(&here, &[field(&shared, "ticket"), "--invited=group"]).fine();
    here.run(&["stop"]).fine();
    for (flags, state) in [(&[][..], "paused"), (&["--invited=group"], "waiting")] {
        let _daemon = node(&here, flags);
        assert_eq!(kept(&here)[0]["state"], state);
    }
}

#[test]
fn an_invalid_keep_is_refused_at_once_and_leaves_no_daemon() {
    let (anna, here) = (Home::new(), Home::new());
    anna.file("course/a", 10);
    let (_sharing, shared) = anna.share(&["--publish", "course"]);
    let ticket = field(&shared, "ticket");
    here.run(&[&["follow", ticket, "anna"][..], &ALONE].concat())
        .fine();
    keep(&here, &["nonsense"]).fails(2, &["not a CID"]);
    keep(&here, &["ben/course"]).fails(2, &["no peer called ben"]);
    keep(&here, &["anna"]).fails(2, &["anna/NAME"]);
    keep(&here, &[ticket, "-o", "-"]).fails(2, &["standard output"]);
    keep(&here, &[ticket, "-o", "no/such/folder"]).fails(2, &["no/such"]);
    keep(&here, &["36930-galaxy-sunset-clock-oak-merge"]).fails(2, &["--anywhere"]);
    here.run(&["status"]).fails(3, &[]);
}

#[test]
fn a_repeated_request_names_what_differs_in_an_old_copy_and_its_remedy_works() {
    let (anna, here) = (Home::new(), Home::new());
    for name in ["plan", "week1", "week2"] {
        anna.write(&format!("course/{name}"), "this week");
    }
    let (_sharing, shared) = anna.share(&["--publish", "course"]);
    let _daemon = node(&here, &[]);
    let run = |arguments: &[&str]| here.run(&[arguments, &ALONE].concat()).fine().out;
    run(&["follow", field(&shared, "ticket"), "anna"]);
    run(&["get", "--keep", "anna/course"]);
    wait_until_complete(&here);
    here.write("course/plan", "old");
    std::fs::remove_file(here.path("course/week2")).unwrap();

    for flags in [&[][..], &["--update"]] {
        let reply = run(&[&["get", "--keep", "anna/course"], flags].concat());
        for printed in [reply, here.out(&["status"])] {
            for words in [
                "plan, which you changed",
                "week2, which you deleted",
                "--overwrite",
            ] {
                assert!(
                    printed.contains(words) && !printed.contains("week1"),
                    "{printed}"
                );
            }
        }
        assert!(here.text("course/plan") == "old" && !here.has("course/week2"));
    }
    run(&["get", "--keep", "--overwrite", "anna/course"]);
    wait_until_complete(&here);
    assert_eq!(
        ["course/plan", "course/week2"].map(|it| here.text(it)),
        ["this week"; 2]
    );
    assert!(!here.out(&["status"]).contains("which you"));
}

#[cfg(target_os = "linux")]
#[test]
fn a_kept_download_says_why_it_waits_on_a_full_data_directory_in_long_tier() {
    use super::publishing::publish_to;
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let data = pupil.path("data");
    let Some(_disk) = Small::mount(&data, 10 << 10) else {
        return test_support::skip(WHY);
    };
    let (_daemon, _) = publish_to(&teacher, &pupil);
    let _keeper = node(&pupil, &[]);
    let request = ["teacher/course", "-o", "course"];
    keep(&pupil, &request).fine();
    wait_until_complete(&pupil);
    std::fs::write(data.join("fill"), vec![0; 10 << 20]).unwrap_err();
    keep(&pupil, &request).fails(1, &["daemon.json"]);
    assert_eq!(kept(&pupil)[0]["state"], "complete");
    teacher.write("course/sheet", "the second week");
    super::share(&teacher, &["course", "--publish"]).fine();
    until("it says why", || kept(&pupil)[0]["problem"].is_string());
}

#[test]
fn an_update_that_gets_no_block_at_all_says_so_in_long_tier() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, first) = super::publishing::publish_to(&teacher, &pupil);
    pupil.fetch(&first, "course");
    teacher.write("course/sheet", "the second week");
    let second = super::share(&teacher, &["course"]).fine().json();
    teacher.write("course/sheet", "changed since");
    let _keeper = node(&pupil, &[]);
    keep(
        &pupil,
        &[field(&second, "ticket"), "--update", "-o", "course"],
    )
    .fine();
    until("it says why", || kept(&pupil)[0]["problem"].is_string());
    assert_eq!(kept(&pupil)[0]["state"], "waiting");
}
