//! `verify` reports disk corruption, and `repair` fixes it from parity or from peers.

#![cfg(unix)]

mod completeness;

use std::fs::File;
use std::os::unix::fs::FileExt;

use crate::support::{ALONE, Ended, Home, field, tree, until};
use serde_json::Value;

/// Flips a bit in each of these blocks and keeps the modification time, as a failing disk does.
fn corrupt(home: &Home, name: &str, blocks: &[u64]) {
    let file = File::options()
        .read(true)
        .write(true)
        .open(home.path(name))
        .unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    for block in blocks {
        let mut byte = [0];
        let at = (block << 20) + 77;
        file.read_exact_at(&mut byte, at).unwrap();
        file.write_all_at(&[byte[0] ^ 1], at).unwrap();
    }
    file.set_modified(modified).unwrap();
}

/// Shares until `lines` results have been printed, and returns them.
fn share(home: &Home, arguments: &[&str], lines: usize) -> Vec<Value> {
    let (mut running, first) = home.share(arguments);
    let mut printed = vec![first];
    printed.extend((1..lines).map(|_| running.json()));
    running.interrupt().fine();
    printed
}

/// Returns the report of `verify` on the only damaged file.
fn damaged(verified: Ended) -> Value {
    assert_eq!(verified.code, Some(4), "{verified:#?}");
    let shown: Value = serde_json::from_str(verified.out.lines().next().unwrap()).unwrap();
    shown["damaged"][0].clone()
}

#[test]
fn a_corrupt_shared_file_is_repaired_from_parity() {
    let home = Home::new();
    let content = home.file("trip.mp4", 5_000_000);
    let printed = share(&home, &["--parity", "trip.mp4"], 2);
    assert_eq!(field(&printed[1], "cid"), field(&printed[0], "cid"));
    assert_eq!(field(&printed[1], "parity"), "32+4");
    assert!(printed[1]["parity_bytes"].as_u64().unwrap() > 4 << 20);
    home.run(&["verify"]).fine();

    corrupt(&home, "trip.mp4", &[0, 2, 3, 4]);
    let file = damaged(home.run(&["verify", "--json"]));
    assert_eq!(field(&file, "damage"), "decayed");
    assert_eq!(file["bytes"], 5_000_000 - (1 << 20));
    let repaired = home.json(&["repair", "--json"]);
    assert_eq!(field(&repaired, "state"), "mended");
    assert!(home.read("trip.mp4") == content);
    assert!(home.read("trip.mp4.damaged") != content);
    home.run(&["verify", "trip.mp4"]).fine();
    home.run(&["verify", field(&printed[0], "cid")]).fine();

    // Five lost blocks exceed the parity, so the repair changes nothing.
    corrupt(&home, "trip.mp4", &[0, 1, 2, 3, 4]);
    let before = home.read("trip.mp4");
    let repair = [&["repair", "--patience", "1"], &ALONE[..]].concat();
    let refused = home.run(&repair).fails(1, &[]);
    assert!(refused.out.contains("5 of 36 shards"), "{refused:#?}");
    assert!(home.read("trip.mp4") == before);
    assert!(!home.has("trip.mp4.mended.part") && !home.has("trip.mp4.damaged-2"));
}

#[test]
fn a_share_of_corrupt_data_ends_when_the_file_is_repaired() {
    let home = Home::new();
    let content = home.file("trip.mp4", 3_000_000);
    share(&home, &["--parity", "trip.mp4"], 2);
    corrupt(&home, "trip.mp4", &[1]);
    share(&home, &["trip.mp4"], 1);
    home.run(&["repair"]).fine();
    assert!(home.read("trip.mp4") == content);
    home.run(&["verify"]).fine();
    let left = home.run(&["--json", "list"]).fine();
    assert_eq!(left.out.lines().count(), 1, "{left:#?}");
}

#[test]
fn known_damage_is_listed_and_reported_on_sharing_again() {
    let home = Home::new();
    home.file("trip.mp4", 3_000_000);
    share(&home, &["trip.mp4"], 1);
    assert!(!home.out(&["list"]).contains("damaged"));
    corrupt(&home, "trip.mp4", &[1]);
    assert_eq!(home.run(&["verify"]).code, Some(4));
    let listed = home.run(&["list"]).fine();
    assert!(
        listed.out.contains("the disk has damaged it"),
        "{listed:#?}"
    );
    let (mut again, _) = home.share(&["trip.mp4"]);
    again.err("the disk has damaged trip.mp4");
    again.interrupt().fine();
}

#[test]
fn the_parity_of_damage_does_not_bring_the_damage_back() {
    // Shares made in the same second are repaired in the order of their CIDs.
    for block in 0..3 {
        let home = Home::new();
        let content = home.file("trip.mp4", 3_000_000);
        let first = share(&home, &["--parity", "trip.mp4"], 2);
        corrupt(&home, "trip.mp4", &[block]);
        let second = share(&home, &["--parity", "trip.mp4"], 2);
        assert_eq!(second[0]["earlier"][0], first[0]["cid"]);
        home.run(&["repair"]).fine();
        assert!(home.read("trip.mp4") == content);
        home.run(&["verify"]).fine();
    }
}

#[test]
fn sharing_again_names_a_corrupt_file_and_keeps_it_repairable() {
    let home = Home::new();
    let content = home.file("trip/film", 200_000);
    home.file("trip/notes", 1000);
    let first = share(&home, &["--parity=10+3", "trip"], 2);
    corrupt(&home, "trip/film", &[0]);
    home.write("trip/notes", "better notes");
    let (mut again, second) = home.share(&["trip"]);
    again.err("film looks damaged");
    again.interrupt().fine();
    assert_eq!(second["damaged"][0]["earlier"], first[0]["cid"]);

    // Not even a deleted file comes back from the version with the corrupt bytes.
    home.run(&["store", "trip/film"]).fine();
    std::fs::remove_file(home.path("trip/film")).unwrap();
    let printed = home.out(&["repair", "--json", "trip/film"]);
    let ended: Value = serde_json::from_str(printed.lines().nth(1).unwrap()).unwrap();
    assert_eq!(
        (field(&ended, "state"), &ended["cid"]),
        ("unshared", &second["cid"])
    );
    assert!(home.read("trip/film") == content);
    assert_eq!(home.read("trip/notes"), b"better notes");
    assert_eq!(share(&home, &["trip"], 1)[0]["kept_parity"], "10+3");
    home.run(&["verify"]).fine();
}

#[test]
fn naming_a_missing_file_that_was_not_shared_says_so() {
    let home = Home::new();
    home.write("album/photo", "photo");
    share(&home, &["--parity", "album"], 2);
    home.write("album/late", "late");
    share(&home, &["--parity", "album/late"], 2);
    std::fs::remove_file(home.path("album/late")).unwrap();
    assert!(
        !home
            .out(&["repair", "album/late"])
            .contains("was not shared")
    );
    assert!(
        home.out(&["repair", "album/diary"])
            .contains("was not shared")
    );
    assert!(
        !home
            .out(&["repair", "album/photo"])
            .contains("was not shared")
    );
}

#[test]
fn naming_another_file_of_the_same_name_reverts_no_edit() {
    let home = Home::new();
    home.write("shared/notes", "old");
    home.write("other/notes", "other");
    share(&home, &["--parity", "shared/notes"], 2);
    home.write("shared/notes", "edited");
    home.run(&["repair", "other/notes", "--timeout=1"]).fine();
    assert_eq!(home.text("shared/notes"), "edited");
}

#[test]
fn damaged_parity_is_rebuilt_or_repair_fails_with_the_reason() {
    let home = Home::new();
    std::fs::create_dir(home.path("trip")).unwrap();
    for name in ["trip/a", "trip/b"] {
        home.file(name, 100_000);
    }
    share(&home, &["--parity=10+2", "trip"], 2);
    let blocks = home.path("data/peerglass/blocks");
    let lose_parity = || {
        std::fs::remove_file(blocks.join(&tree(&blocks)[0].0)).unwrap();
        assert_eq!(home.run(&["verify"]).code, Some(4));
    };
    home.write("trip/a", "edited");
    lose_parity();
    home.run(&["repair"]).fine();
    home.run(&["verify"]).fine();

    home.write("trip/b", "edited too");
    lose_parity();
    let refused = home.run(&["repair"]).fails(1, &[]);
    assert!(refused.out.contains("parity is damaged"), "{refused:#?}");
    share(&home, &["trip"], 1);
    assert!(home.out(&["verify"]).contains("parity 10+2"));
}

#[test]
fn a_newer_share_of_a_folder_stays_when_the_older_one_is_repaired() {
    let home = Home::new();
    let content = home.file("trip/film.mp4", 3_000_000);
    home.file("trip/notes.txt", 1000);
    share(&home, &["--parity", "trip"], 2);
    home.file("trip/more.txt", 1000);
    share(&home, &["trip"], 1);
    std::fs::remove_file(home.path("trip/more.txt")).unwrap();
    corrupt(&home, "trip/film.mp4", &[1]);
    home.run(&["repair"]).fine();
    assert!(home.read("trip/film.mp4") == content);
    let left = home.run(&["--json", "list"]).fine();
    assert_eq!(left.out.lines().count(), 2, "{left:#?}");
}

#[test]
fn without_parity_only_what_is_missing_comes_from_peers() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("trip.mp4", 3_000_000);
    there.write("same.mp4", &content);
    share(&there, &["same.mp4"], 1);
    share(&here, &["trip.mp4"], 1);
    let mut node = there.start(&[&["node", "--json"], &ALONE[..]].concat());
    let shown = node.json();
    let address = shown["addresses"][0].as_str().unwrap();

    corrupt(&here, "trip.mp4", &[1]);
    let repair = ["repair", "--json", "--bootstrap", address];
    let repaired = here.json(&[&repair, &ALONE[..]].concat());
    assert_eq!(field(&repaired, "from"), "peers");
    assert!(here.read("trip.mp4") == content);
    here.run(&["verify"]).fine();
    assert!(!here.has("trip.mp4.mended"));
}

#[test]
fn a_running_node_checks_verifies_and_repairs() {
    let home = Home::new();
    let content = home.file("trip.mp4", 2_000_000);
    let notes = home.file("notes.txt", 1000);
    share(&home, &["--parity=10+2", "trip.mp4", "notes.txt"], 4);
    corrupt(&home, "trip.mp4", &[1]);
    let mut node = home.start(&[&["node"], &ALONE[..]].concat());
    node.err("trip.mp4 is damaged");
    until("the check is noted", || {
        home.has("data/peerglass/checked.json")
    });
    let status = home.json(&["status", "--json"]);
    assert_eq!(status["checked"]["files"], 2);
    assert!(
        status["checked"]["damaged"][0]
            .as_str()
            .unwrap()
            .ends_with("trip.mp4")
    );

    // An edited file is restored only if it is named, and the edit is kept as a copy.
    home.write("notes.txt", "better notes");
    let verified = home.run(&["verify"]);
    assert_eq!(verified.code, Some(4), "{verified:#?}");
    let repaired = home.run(&["repair"]).fine();
    assert!(repaired.out.contains("left as it is"), "{repaired:#?}");
    assert!(home.read("trip.mp4") == content);
    assert_eq!(home.read("notes.txt"), b"better notes");
    home.run(&["repair", "notes.txt"]).fine();
    assert!(home.read("notes.txt") == notes);
    assert_eq!(home.read("notes.txt.changed"), b"better notes");
    let status = home.run(&["verify"]).fine();
    assert!(status.out.contains("parity 10+2"), "{status:#?}");
    node.interrupt().fine();
}

#[test]
fn the_owners_edits_are_no_damage_and_stay() {
    let home = Home::new();
    std::fs::create_dir(home.path("album")).unwrap();
    for name in ["album/letter", "album/lost", "album/same"] {
        home.file(name, 100_000);
    }
    share(&home, &["--parity", "album"], 2);
    home.write("album/letter", "a better letter");
    std::fs::remove_file(home.path("album/lost")).unwrap();
    let verified = home.run(&["verify"]).fine();
    assert!(
        verified
            .out
            .contains("2 of 3 files written to, moved or deleted"),
        "{verified:#?}"
    );
    home.run(&["repair", "album"]).fine();
    assert_eq!(home.read("album/letter"), b"a better letter");
    assert!(home.has("album/lost"));
    home.run(&["repair", "album/letter"]).fine();
    assert_eq!(home.read("album/letter").len(), 100_000);
}

#[test]
fn an_unshared_file_is_never_written() {
    let home = Home::new();
    let content = home.file("album/in/song", 100_000);
    home.file("notes", 100_000);
    share(&home, &["--parity", "album", "notes"], 4);
    // Replace both with symlinks to files that were never shared.
    std::fs::create_dir(home.path("others")).unwrap();
    for (file, name) in [("others/song", "song"), ("others/notes", "notes")] {
        home.write(file, name);
    }
    std::fs::remove_dir_all(home.path("album/in")).unwrap();
    std::fs::remove_file(home.path("notes")).unwrap();
    let link = |to: &str, from: &str| std::os::unix::fs::symlink(home.path(to), home.path(from));
    link("others", "album/in").unwrap();
    link("others/notes", "notes").unwrap();
    home.run(&["repair", "notes"]).fine();
    home.run(&["repair", "album/in/song"])
        .fails(1, &["could not be repaired"]);
    assert_eq!(tree(&home.path("others")).len(), 2);
    assert!(home.read("others/song") == b"song" && home.read("others/notes") == b"notes");
    assert!(home.read("notes").len() == 100_000 && !home.path("notes").is_symlink());

    // A file with appended bytes does not count as intact either.
    std::fs::remove_file(home.path("album/in")).unwrap();
    home.run(&["repair", "album/in/song"]).fine();
    assert!(home.read("album/in/song") == content);
    home.write("album/in/song", [&content[..], b"more"].concat());
    let verified = home.run(&["verify", "album"]).fine();
    assert!(verified.out.contains("written to"), "{verified:#?}");
}

#[test]
fn unknown_content_is_reported_as_unknown() {
    let home = Home::new();
    home.run(&["verify"]).fine();
    home.run(&["repair"]).fine();
    home.run(&["verify", "nothing"])
        .fails(3, &["peerglass list"]);
    home.run(&["share", "--parity"]).fails(2, &["name a file"]);
    home.run(&["share", "--parity", "10+1"]).fails(2, &["10+1"]);
}

#[test]
fn a_copy_is_stored_repaired_and_retrieved() {
    let home = Home::new();
    let content = home.file("trip.mp4", 3_000_000);
    let stored = home.json(&["store", "--json", "trip.mp4", "--parity"]);
    std::fs::remove_file(home.path("trip.mp4")).unwrap();
    let cid = field(&stored, "cid");
    assert_eq!(field(&home.json(&["list", "--json"]), "path"), "trip.mp4");

    let blocks = tree(&home.path("data/peerglass/blocks"));
    let (block, _) = blocks
        .iter()
        .find(|(_, bytes)| content.starts_with(bytes))
        .unwrap();
    std::fs::remove_file(home.path("data/peerglass/blocks").join(block)).unwrap();
    let file = damaged(home.run(&["verify", "--json"]));
    assert_eq!(
        (field(&file, "damage"), &file["bytes"]),
        ("copy", &(1 << 20).into())
    );

    // Retrieval rebuilds the lost block, and does not replace an existing file unasked.
    home.file("mine", 10);
    home.run(&["retrieve", cid, "-o", "mine"])
        .fails(1, &["exists"]);
    assert_eq!(home.read("mine").len(), 10);
    home.run(&["retrieve", "trip.mp4"]).fine();
    assert!(home.read("trip.mp4") == content);
    home.run(&["retrieve", cid, "-o", "mine", "--overwrite"])
        .fine();
    assert!(home.read("mine") == content);

    home.run(&["repair"]).fine();
    home.run(&["verify"]).fine();
    // The same works while a node uses the data directory.
    let mut node = home.start(&[&["node"], &ALONE[..]].concat());
    node.err("serving");
    home.run(&["retrieve", cid, "-o", "again"]).fine();
    assert!(home.read("again") == content);
    home.run(&["discard", cid]).fine();
    home.run(&["clean"]).fine();
    assert!(tree(&home.path("data/peerglass/blocks")).is_empty());
    home.run(&["retrieve", cid]).fails(3, &["peerglass list"]);
}

#[test]
fn a_copy_is_private_and_verified_in_place() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("trip.mp4", 3_000_000);
    let mut node = here.start(&[&["node", "--json"], &ALONE[..]].concat());
    let shown = node.json();
    let address = shown["addresses"][0].as_str().unwrap();
    let stored = here.json(&["store", "--json", "trip.mp4"]);
    let cid = field(&stored, "cid");
    let get = [
        "get",
        cid,
        "-o",
        "x",
        "--patience",
        "2",
        "--bootstrap",
        address,
    ];
    there.run(&[&get, &ALONE[..]].concat()).fails(3, &[]);
    node.interrupt().fine();

    // The shared file has the same bytes, but the damaged copy is still reported.
    share(&here, &["trip.mp4"], 1);
    let blocks = here.path("data/peerglass/blocks");
    let (block, _) = tree(&blocks).into_iter().next().unwrap();
    std::fs::write(blocks.join(&block), "nothing of the kind").unwrap();
    let verified = here.run(&["verify"]);
    assert_eq!(verified.code, Some(4), "{verified:#?}");
    here.run(&["repair"]).fine();
    std::fs::remove_file(here.path("trip.mp4")).unwrap();

    // `--overwrite` into a folder replaces only the entry with the file's name.
    std::fs::create_dir(here.path("folder")).unwrap();
    here.run(&["retrieve", "trip.mp4", "--overwrite", "-o", "folder"])
        .fine();
    assert!(here.read("folder/trip.mp4") == content);
    here.run(&["discard", "nothing/trip.mp4"]).fine();
    assert!(!here.out(&["list"]).contains("a copy of yours"));
}

#[test]
fn the_quota_holds_and_evicts_nothing() {
    let home = Home::new();
    for name in ["first", "second"] {
        home.file(name, 300_000);
    }
    home.run(&["limit", "--quota", "500K"]).fine();
    home.run(&["store", "first"]).fine();
    home.run(&["store", "second"])
        .fails(1, &["peerglass discard", "peerglass limit --quota"]);
    // There is room for a second copy, but not for four blocks of parity.
    home.run(&["limit", "--quota", "700K"]).fine();
    home.run(&["store", "--parity", "first"])
        .fails(1, &["it takes 1.1 MiB", "peerglass limit --quota"]);
    home.run(&["limit", "--quota", "500K"]).fine();
    assert_eq!(home.run(&["verify"]).fine().code, Some(0));
    home.run(&["discard", "first"]).fine();
    home.run(&["store", "second"]).fine();

    // The same works while a node uses the data directory.
    let mut node = home.start(&[&["node"], &ALONE[..]].concat());
    node.err("serving");
    home.run(&["store", "first"]).fails(1, &["peerglass limit"]);
    let limit = ["limit", "--json", "--quota", "none"];
    let kept = home.json(&limit);
    assert_eq!(kept["quota"], Value::Null);
    home.run(&["store", "first"]).fine();
    let more = home.json(&["limit", "--json", "--quota"]);
    assert!(more["kept"].as_u64() >= kept["kept"].as_u64().map(|kept| kept + 300_000));
    home.run(&["limit", "--quota", "much"])
        .fails(2, &["500M or 10G"]);
}
