//! `store`, `retrieve` and `unshare`: copies under the names that people give them.

#![cfg(unix)]

use std::os::unix::fs::PermissionsExt;

use crate::support::{ALONE, Home, field, tree};

#[test]
fn identical_content_stays_under_its_other_names() {
    let home = Home::new();
    let content = home.file("first", 300_000);
    home.write("second", &content);
    home.write("third", &content);
    home.run(&["store", "first", "second"]).fine();
    let directory = home.path("data/peerglass").metadata().unwrap();
    assert_eq!(directory.permissions().mode() & 0o777, 0o700);
    home.run(&["discard", "second"]).fine();
    home.run(&["retrieve", "first", "-o", "again"]).fine();
    assert!(home.read("again") == content);

    // The same holds while a node shares that content.
    let mut node = home.start(&[&["node"], &ALONE[..]].concat());
    node.err("serving");
    home.run(&["share", "third", "--network", "private"]).fine();
    home.run(&["unshare", "third"]).fine();
    home.run(&["retrieve", "first", "-o", "once more"]).fine();
    assert!(home.read("once more") == content);
    home.run(&["discard", "first"]).fine();
    home.run(&["retrieve", "first"]).fails(3, &["not kept"]);
    node.interrupt().fine();
}

#[test]
fn an_ambiguous_name_is_reported() {
    let home = Home::new();
    home.write("monday/report", b"all is well");
    home.write("tuesday/report", b"all is lost");
    let store = |path: &str| home.json(&["store", "--json", path]);
    let (monday, tuesday) = (store("monday/report"), store("tuesday/report"));
    let (monday, tuesday) = (field(&monday, "cid"), field(&tuesday, "cid"));
    std::fs::remove_dir_all(home.path("monday")).unwrap();
    for command in ["retrieve", "discard"] {
        home.run(&[command, "report"]).fails(2, &[monday, tuesday]);
    }
    home.run(&["retrieve", monday, "-o", "monday"]).fine();
    assert!(home.read("monday") == b"all is well");
    home.run(&["discard", monday]).fine();
    home.run(&["retrieve", "report"]).fine();
    assert!(home.read("report") == b"all is lost");
}

#[test]
fn a_stored_copy_is_retrieved_although_its_path_is_shared_without_some_files() {
    let home = Home::new();
    home.write("course/key/a", "answer");
    home.write("course/sheet", "sheet");
    let mut node = home.start(&[&["node"], &ALONE[..]].concat());
    node.err("serving");
    let shared = home.json(&[
        "share",
        "--json",
        "course",
        "--exclude=key",
        "--network=private",
    ]);
    home.run(&["store", "course"]).fine();
    home.write("next/course/exam", "exam");
    home.run(&[
        "share",
        "next/course",
        "--exclude=exam",
        "--network=private",
    ])
    .fine();
    let said = home.run(&["retrieve", "course", "-o", "copy"]).fine().err;
    assert!(said.contains("(key)") && said.contains("(exam)"), "{said}");
    assert!(tree(&home.path("copy")) == tree(&home.path("course")));
    for (folder, is_misplaced) in [("./", false), ("course/key/", false), ("course/", true)] {
        let said = home
            .run(&["retrieve", "course/key/a", "--overwrite", "-o", folder])
            .fine()
            .err;
        assert_eq!(home.text(&format!("{folder}a")), "answer");
        assert_eq!(said.contains("do not exclude"), is_misplaced);
    }
    home.run(&["store", "course/key"]).fine();
    for (what, out, is_misplaced) in [
        ("key", "course/key", false),
        ("./key", "course/old", true),
        ("key", "course", true),
    ] {
        let said = home
            .run(&["retrieve", what, "--overwrite", "-o", out])
            .fine()
            .err;
        assert_eq!(said.contains("do not exclude"), is_misplaced);
    }
    home.write("other/sheet", "another");
    home.run(&["store", "other/sheet"]).fine();
    home.run(&["retrieve", field(&shared, "cid"), "-o", "share"])
        .fine();
    assert_eq!(tree(&home.path("share")).len(), 1);
    home.run(&["retrieve", "./course", "-o", "by path"]).fine();
    assert_eq!(tree(&home.path("by path")).len(), 1);
    std::fs::remove_file(home.path("course/sheet")).unwrap();
    home.shell("cd course && peerglass retrieve sheet")
        .end()
        .fine();
    assert_eq!(home.text("course/sheet"), "sheet");
    node.interrupt().fine();
}

#[test]
fn a_path_leads_into_its_stored_folder_and_only_otherwise_to_a_copy_of_its_last_name() {
    let home = Home::new();
    home.write("photos/forum", "right");
    home.write("other/forum", "wrong");
    let photos = home.json(&["store", "--json", "photos"]);
    let by_cid = format!("{}/forum", field(&photos, "cid"));
    home.run(&["store", "other/forum"]).fine();
    home.write("photos/later", "later");
    home.run(&["store", "photos/later"]).fine();
    for (path, text) in [
        ("photos/forum", "right"),
        (&by_cid, "right"),
        ("photos/later", "later"),
    ] {
        assert_eq!(home.out(&["retrieve", path, "-o", "-"]).trim(), text);
    }
}

#[test]
fn intact_files_of_a_damaged_folder_can_be_retrieved() {
    let home = Home::new();
    std::fs::create_dir_all(home.path("album/in")).unwrap();
    let kept = home.file("album/in/kept", 2_000_000);
    let lost = home.file("album/lost", 2_000_000);
    home.run(&["store", "album"]).fine();
    std::fs::remove_dir_all(home.path("album")).unwrap();
    let blocks = home.path("data/peerglass/blocks");
    let mut all = tree(&blocks).into_iter();
    let (block, _) = all.find(|(_, bytes)| lost.starts_with(bytes)).unwrap();
    std::fs::remove_file(blocks.join(block)).unwrap();
    home.run(&["retrieve", "album"])
        .fails(1, &["NAME/FILE", "store the original"]);
    home.run(&["retrieve", "album/in/kept"]).fine();
    assert!(home.read("kept") == kept);
}

#[test]
fn commands_at_the_same_time_wait_for_each_other() {
    let home = Home::new();
    let names: Vec<String> = (0..6).map(|number| format!("file {number}")).collect();
    names
        .iter()
        .for_each(|name| home.write(name, name.as_bytes()));
    let running: Vec<_> = names
        .iter()
        .map(|name| home.start(&["store", name]))
        .collect();
    running.into_iter().for_each(|one| {
        one.end().fine();
    });
    assert_eq!(home.out(&["list", "--json"]).lines().count(), 6);
}

#[test]
fn a_lost_index_is_reported() {
    let home = Home::new();
    home.file("film", 2_000_000);
    home.run(&["store", "film"]).fine();
    std::fs::remove_file(home.path("data/peerglass/index.redb")).unwrap();
    let listed = home.run(&["list"]).fine();
    assert!(listed.err.contains("blocks.lost-1"), "{listed:#?}");
    // While the orphaned blocks exist, `verify` cannot succeed.
    let verified = home.run(&["verify"]);
    assert!(verified.code == Some(4) && verified.err.contains("blocks.lost-1"));
    std::fs::remove_dir_all(home.path("data/peerglass/blocks.lost-1")).unwrap();
    home.run(&["verify"]).fine();
}

#[test]
fn a_deleted_file_is_restored_only_when_named() {
    let home = Home::new();
    let content = home.file("film", 2_000_000);
    let (sharer, _) = home.share(&["--parity", "film"]);
    sharer.interrupt().fine();
    home.run(&["store", "film"]).fine();
    std::fs::remove_file(home.path("film")).unwrap();
    home.run(&["repair"]).fine();
    assert!(!home.has("film"));
    home.run(&["repair", "film"]).fine();
    assert!(home.read("film") == content);
}

#[test]
fn a_stored_folder_never_passes_for_another_that_is_there() {
    let home = Home::new();
    home.write("photos/a", b"as it was");
    home.write("photos/b", b"the same");
    home.run(&["store", "photos"]).fine();
    home.write("photos/a", b"better");
    std::fs::remove_file(home.path("photos/b")).unwrap();
    home.run(&["retrieve", "photos"])
        .fails(1, &["photos/a", "--overwrite"]);
    assert!(home.read("photos/a") == b"better" && home.read("photos/b") == b"the same");
    home.run(&["retrieve", "photos", "--overwrite"]).fine();
    assert!(home.read("photos/a") == b"as it was");
    for _ in 0..2 {
        home.run(&["retrieve", "photos", "-o", "again"]).fine();
        assert_eq!(tree(&home.path("again")).len(), 2);
    }
}

#[test]
fn a_copy_is_removed_only_on_request() {
    let (home, other) = (Home::new(), Home::new());
    let content = home.file("thesis", 300_000);
    home.run(&["store", "thesis"]).fine();
    let (sharer, shared) = home.share(&["thesis"]);
    let cid = field(&shared, "cid");
    let ticket = field(&shared, "ticket");
    // The stored copy is not served in place of a shared file that has changed.
    home.write("thesis", "shorter");
    let get = ["get", ticket, "-o", "thesis", "--patience", "2"];
    let ended = other.run(&[&get, &ALONE[..]].concat());
    assert!(ended.code != Some(0) && !other.has("thesis"), "{ended:#?}");
    sharer.interrupt().fine();
    assert!(home.out(&["list"]).contains("has changed since"));
    home.run(&["unshare", "thesis"]).fine();
    for what in ["thesis", cid] {
        home.run(&["unshare", what])
            .fails(3, &["peerglass discard"]);
    }
    std::fs::remove_file(home.path("thesis")).unwrap();
    home.run(&["retrieve", "thesis"]).fine();
    assert!(home.read("thesis") == content);

    // Discarding removes the blocks, although the file is shared again.
    home.share(&["thesis"]).0.interrupt().fine();
    home.run(&["discard", "thesis"]).fine();
    assert_eq!(tree(&home.path("data/peerglass/blocks")).len(), 0);
    home.run(&["discard", cid]).fails(3, &["no such copy"]);
}

#[test]
fn a_download_that_is_not_complete_can_be_given_up() {
    let home = Home::new();
    home.file("film", 3_000_000);
    let stored = home.json(&["store", "--json", "film"]);
    let cid = peerglass_store::parse_cid(field(&stored, "cid")).unwrap();
    // Create the state that a killed `retrieve` leaves.
    let store = peerglass_store::DiskStore::open(&home.path("data/peerglass")).unwrap();
    let out = home.path("again");
    let download = peerglass_store::Download::begin(&store, cid, &out, false, 0).unwrap();
    for block in download.missing(1) {
        assert!(download.local(&block).unwrap().is_some());
    }
    drop((download, store));
    let listed = || home.out(&["list", "--json"]);
    assert!(listed().contains("unfinished"));
    home.run(&["unshare", "again"]).fine();
    assert!(!listed().contains("unfinished") && listed().contains("copied"));
}

#[test]
fn skipped_files_are_named_and_set_the_exit_code() {
    let home = Home::new();
    home.write("all/near", b"here");
    home.write(&format!("all/{}far", "d/".repeat(300)), b"there");
    let stored = home.run(&["store", "all"]);
    assert!(stored.out.contains("peerglass retrieve"), "{stored:#?}");
    stored.fails(1, &["directories deep", "1 file left out"]);
    home.run(&["retrieve", "all", "-o", "again"]).fine();
    assert!(home.read("again/near") == b"here");
    let keep = ["share", "--keep", "--network", "private", "all"];
    home.run(&keep).fails(1, &["1 file left out"]);
    home.run(&["stop"]).fine();
    let (sharer, _) = home.share(&["all"]);
    sharer.interrupt().fails(1, &["1 file left out"]);
}

#[test]
fn any_command_narrows_a_data_directory_that_others_can_read() {
    let home = Home::new();
    let mode = |name: &str| home.path(name).metadata().unwrap().permissions().mode() & 0o777;
    let entries = [("data/peerglass", 0o755), ("data/peerglass/chat", 0o755)];
    std::fs::create_dir_all(home.path("data/peerglass/chat/@alice")).unwrap();
    for (name, open) in entries.into_iter().chain([("", 0o755)]) {
        std::fs::set_permissions(home.path(name), PermissionsExt::from_mode(open)).unwrap();
    }
    home.run(&["follow"]).fine();
    assert_eq!(entries.map(|(name, _)| mode(name)), [0o700; 2]);
    // A home directory that is used as the data directory keeps its mode.
    home.run(&["list", "--data-dir", "."]).fine();
    assert_eq!((mode(""), mode("index.redb")), (0o755, 0o600));
}

#[cfg(target_os = "linux")]
#[test]
fn a_retrieval_that_fills_its_disk_does_not_promise_to_resume() {
    use crate::full_disk::{Small, WHY};
    let home = Home::new();
    let usb = home.path("usb");
    let Some(_disk) = Small::mount(&usb, 256) else {
        return test_support::skip(WHY);
    };
    home.file("album/video", 1_500_000);
    home.run(&["store", "album"]).fine();
    let failed = home.run(&["retrieve", "album", "-o", "usb/album"]);
    assert!(!failed.err.contains("resumes"), "{failed:?}");
    failed.fails(1, &["is full"]);
}
