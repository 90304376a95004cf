//! Downloads arrive intact, at the requested path, and without damaging existing files.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::{Duration, SystemTime};

use test_support::sized;

use crate::support::*;

fn get<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    [&["get", "--patience", "10"], &ALONE[..], arguments].concat()
}

fn mode(path: &Path) -> u32 {
    path.symlink_metadata().unwrap().mode() & 0o777
}

/// The sender chooses a symlink's target, which here is one of the receiver's files.
#[test]
fn a_link_is_never_followed_into_the_receivers_files() {
    let (here, there) = (Home::new(), Home::new());
    there.file("diary", 100);
    fs::create_dir(here.path("folder")).unwrap();
    symlink(there.path("diary"), here.path("folder/readme")).unwrap();
    let (_sharer, shared) = here.share(&["folder"]);
    let link = format!("{}/readme", field(&shared, "ticket"));
    let ended = there.run(&get(&[&link, "-o", "-"]));
    let ended = ended.fails(2, &["it is a link to", "diary"]);
    assert_eq!(ended.out, "");
}

#[test]
fn private_modes_and_modification_times_are_preserved() {
    let (here, there) = (Home::new(), Home::new());
    let long_ago = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
    fs::create_dir_all(here.path("home/keys")).unwrap();
    for (name, mode) in [("key", 0o600), ("run", 0o700), ("open", 0o644)] {
        here.file(&format!("home/keys/{name}"), 50);
        let path = here.path(&format!("home/keys/{name}"));
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }
    let keys = here.path("home/keys");
    fs::set_permissions(&keys, fs::Permissions::from_mode(0o700)).unwrap();
    fs::File::open(&keys)
        .unwrap()
        .set_modified(long_ago)
        .unwrap();
    let (_sharer, shared) = here.share(&["home", "--times"]);
    there
        .run(&get(&[field(&shared, "ticket"), "-o", "home"]))
        .fine();
    let modes = ["keys", "keys/key", "keys/run", "keys/open"]
        .map(|name| mode(&there.path(&format!("home/{name}"))));
    assert_eq!(modes[..3], [0o700, 0o600, 0o700]);
    assert_ne!(modes[3] & 0o044, 0);
    let found = there.path("home/keys").metadata().unwrap();
    assert_eq!(found.modified().unwrap(), long_ago);
}

#[test]
fn a_copy_of_the_index_is_not_shared_whatever_its_name() {
    let here = Home::new();
    here.file("file", 10);
    let (sharer, _) = here.share(&["file"]);
    sharer.interrupt().fine();
    fs::create_dir(here.path("backup")).unwrap();
    fs::copy(
        here.path("data/peerglass/index.redb"),
        here.path("backup/old"),
    )
    .unwrap();
    here.file("backup/file", 10);
    let (_sharer, shared) = here.share(&["backup"]);
    let left = shared["left_out"].as_array().unwrap();
    assert!(field(&left[0], "path").ends_with("backup/old"), "{shared}");
    assert_eq!((left.len(), &shared["bytes"]), (1, &10.into()));
}

#[test]
fn a_file_goes_into_the_folder_that_is_named_for_it() {
    let (here, there) = (Home::new(), Home::new());
    let one = here.file("album/one", 1000);
    let spaced = here.file("album/one ", 1001);
    let (_sharer, shared) = here.share(&["album"]);
    let ticket = field(&shared, "ticket");
    let named = |name: &str| format!("{ticket}/{name}");
    fs::create_dir(there.path("old")).unwrap();
    for folder in ["new/", "old"] {
        there.run(&get(&[&named("one"), "-o", folder])).fine();
        assert!(there.read(&format!("{}/one", folder.trim_end_matches('/'))) == one);
    }
    assert!(!there.path("new.part").exists());
    // A space at the end belongs to the name.
    there.run(&get(&[&named("one "), "-o", "spaced"])).fine();
    assert!(there.read("spaced") == spaced);
    // The reported size is the sum of the file sizes.
    let whole = there.run(&get(&[ticket, "-o", "album", "--json"])).fine();
    assert_eq!(whole.json()["bytes"], 2001);
}

#[test]
fn a_file_that_has_taken_the_name_of_an_unfinished_download_is_left_alone() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", 20 << 20);
    let (_sharer, shared) = here.share(&["file"]);
    let command = get(&[field(&shared, "ticket"), "-o", "file"]);
    let part = there.path("file.part");
    let running = there.start(&command);
    until("some of it is there", || {
        part.metadata().is_ok_and(|found| found.blocks() > 8 << 11) || there.has("file")
    });
    running.kill();
    if there.has("file") {
        return test_support::skip("it was too fast to be interrupted");
    }
    fs::remove_file(&part).unwrap();
    there.write("keep", "my own notes");
    fs::hard_link(there.path("keep"), &part).unwrap();
    there.run(&command).fails(1, &["file.part is in the way"]);
    assert_eq!(there.read("keep"), b"my own notes");
    fs::remove_file(&part).unwrap();
    there.run(&command).fine();
    assert!(there.read("file") == content);
}

#[test]
fn an_unfinished_download_from_another_machine_is_resumed() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", 3 << 20);
    let (_sharer, shared) = here.share(&["file"]);
    let mut part = content[..2 << 20].to_vec();
    part[5] ^= 1;
    there.write("file.part", part);
    let command = get(&[field(&shared, "ticket"), "-o", "file", "--json"]);
    let found = there.json(&command)["bytes_found"].as_u64();
    assert_eq!(found.map(|bytes| bytes >> 20), Some(1));
    assert!(there.read("file") == content);
}

#[test]
fn more_identical_files_than_file_descriptors_arrive() {
    let (here, there) = (Home::new(), Home::new());
    fs::create_dir(here.path("folder")).unwrap();
    // Copies in several folders are discovered both before and after their block has arrived.
    for copy in 0..400 {
        let folder = here.path(&format!("folder/{}", copy % 2));
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(copy.to_string()), "the same").unwrap();
    }
    let (_sharer, shared) = here.share(&["folder"]);
    let command = get(&[field(&shared, "ticket"), "-o", "folder", "--json"]).join(" ");
    let limited = there.shell(&format!("ulimit -n 128; peerglass {command}"));
    assert_eq!(limited.end().fine().json()["bytes_found"], 0);
    assert!(tree(&there.path("folder")) == tree(&here.path("folder")));
}

/// With `--overwrite`, a new download replaces a killed download of other content.
#[test]
fn a_killed_download_resumes_at_once_or_yields_to_another() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", sized(18 << 20, 30 << 20));
    let other = here.file("other", 1000);
    let (_sharer, shared) = here.share(&["file"]);
    let (_second, second) = here.share(&["other", "--data-dir", "second"]);
    let part = there.path("file.part");
    let kill_it = || {
        let running = there.start(&get(&[
            field(&shared, "ticket"),
            "-o",
            "file",
            "--down",
            "8M",
            "--data-dir",
            "data",
        ]));
        until("some of it is there", || {
            let found = part.metadata();
            found.is_ok_and(|found| found.blocks() > sized(4 << 11, 14 << 11)) || there.has("file")
        });
        running.kill();
    };
    kill_it();
    let again = [field(&shared, "ticket"), "-o", "file", "--data-dir", "data"];
    there.run(&get(&again)).fine();
    assert!(there.read("file") == content);
    fs::remove_file(there.path("file")).unwrap();
    kill_it();
    let instead = [field(&second, "ticket"), "-o", "file", "--data-dir", "data"];
    there.run(&get(&instead)).fails(1, &["--overwrite"]);
    there
        .run(&get(&[&instead[..], &["--overwrite"]].concat()))
        .fine();
    assert!(there.read("file") == other);
}

#[test]
fn a_source_without_the_content_is_blamed_and_not_the_connection() {
    let (here, there) = (Home::new(), Home::new());
    here.file("file", 3 << 20);
    let (_sharer, shared) = here.share(&["file"]);
    here.write("file", "something else");
    there
        .run(
            &[
                &["get", "--patience", "3"],
                &ALONE[..],
                &[field(&shared, "ticket")],
            ]
            .concat(),
        )
        .fails(3, &["did not have them", "ask for it to be shared again"]);
}

#[test]
fn a_damaged_index_is_called_damaged() {
    let here = Home::new();
    here.file("file", 10);
    let (sharer, _) = here.share(&["file"]);
    sharer.interrupt().fine();
    let index = here.path("data/peerglass/index.redb");
    let mut bytes = fs::read(&index).unwrap();
    let end = bytes.len().min(60_000);
    bytes[4000..end].fill(0x5a);
    fs::write(&index, bytes).unwrap();
    let ended = here.run(&["list"]);
    assert_eq!(ended.code, Some(1));
    assert!(ended.err.contains("index.redb"), "{}", ended.err);
    assert!(!ended.err.contains("panicked"), "{}", ended.err);
}
