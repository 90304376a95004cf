//! `get` delivers all that it can, names what it could not, and suggests remedies that work.

#![cfg(unix)]

use std::fs;
use std::os::unix::fs::MetadataExt;

use crate::codes::{run, share};
use crate::support::{ALONE, Home, field, tree, until};

const MIB: usize = 1 << 20;

fn get<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    [&["get"], &ALONE[..], arguments].concat()
}

#[test]
fn intact_files_arrive_the_deleted_ones_are_named_and_a_new_code_completes_the_folder() {
    let (here, there) = (Home::new(), Home::new());
    fs::create_dir(here.path("d")).unwrap();
    let gone: Vec<_> = (10..50).map(|number| format!("d/gone{number}")).collect();
    for name in &gone {
        here.file(name, 2000);
        here.file(&name.replace("gone", "kept"), 2000);
    }
    let (sender, shared, address) = share(&here, &["d"]);
    for name in &gone {
        fs::remove_file(here.path(name)).unwrap();
    }
    let command = [
        "get",
        field(&shared, "code"),
        "--yes",
        "-o",
        "copy",
        "--patience",
        "6",
        "--json",
    ];
    let ended = run(&there, &address, &command).fails(3, &["40 entries", "shared again"]);
    assert!(tree(&there.path("copy")) == tree(&here.path("d")));
    assert_eq!(ended.json()["left_out"].as_array().unwrap().len(), 40);
    for name in &gone {
        let line = format!("{} is left out", name.replace("d/", "copy/"));
        assert!(ended.err.contains(&line), "{ended:#?}");
    }

    drop(sender);
    here.file(&gone[0], 3000);
    there.write("copy/mine", "my notes");
    let (_sender, shared, address) = share(&here, &["d"]);
    let command = [
        "get",
        field(&shared, "code"),
        "--yes",
        "-o",
        "copy",
        "--json",
    ];
    let ended = run(&there, &address, &command).fine();
    assert_eq!(ended.json()["blocks"], 1);
    assert!(!ended.err.contains("is saved as"), "{ended:#?}");
    fs::remove_file(there.path("copy/mine")).unwrap();
    assert!(tree(&there.path("copy")) == tree(&here.path("d")));
}

#[test]
fn a_void_code_is_called_so_and_the_new_one_reuses_the_blocks_of_a_changed_folder() {
    let (here, there) = (Home::new(), Home::new());
    here.file("d/video", 8 * MIB);
    let (sender, shared, address) = share(&here, &["--once", "--up", "1M", "d"]);
    let code = field(&shared, "code");
    let first = there.start(&get(&[code, "--yes", "--bootstrap", &address]));
    until("two blocks are there", || {
        let found = there.path("d.part/video").metadata();
        found.is_ok_and(|found| found.blocks() * 512 >= 2 * MIB as u64)
    });
    first.kill();
    sender.interrupt().fails(130, &["The code is void"]);
    let again = there.run(&get(&[code, "--patience", "1"]));
    again.fails(3, &["this code is void: ask for a new code"]);

    here.file("d/note", 10);
    let (_sender, shared, address) = share(&here, &["d"]);
    let pasted = format!("`peerglass get {}`.", field(&shared, "code"));
    let command = ["get", &pasted, "--yes", "--json"];
    let received = run(&there, &address, &command).fine().json()["bytes_received"].as_u64();
    assert!(received.unwrap() < 8 * MIB as u64);
    assert!(tree(&there.path("d")) == tree(&here.path("d")));
}

#[test]
fn an_item_does_not_take_the_temporary_name_of_one_that_has_failed() {
    let (here, there) = (Home::new(), Home::new());
    let (one, two) = (here.file("x", 100), here.file("x.part", 200));
    there.write("x", "older");
    let (_sender, shared, address) = share(&here, &["x", "x.part"]);
    let command = ["get", field(&shared, "code"), "--yes", "--overwrite"];
    let words = [
        "1 of 2 things",
        "\n  x: ",
        "--overwrite",
        "saved as 2-x.part",
    ];
    run(&there, &address, &command[..3]).fails(1, &words);
    assert!(there.read("2-x.part") == two);
    run(&there, &address, &command).fine();
    assert!(there.read("x") == one && there.read("x.part") == two);
}

#[test]
fn overwrite_is_not_suggested_where_it_would_be_refused() {
    let (here, there) = (Home::new(), Home::new());
    here.file("d/file", 100);
    let (_sender, shared) = here.share(&["d"]);
    for name in ["file", "other.part"] {
        there.write(name, "mine");
    }
    for (out, why) in [
        ("file", "does not replace a folder"),
        ("other", "move it away"),
    ] {
        let ended = there.run(&get(&[field(&shared, "ticket"), "-o", out]));
        assert!(!ended.fails(1, &[why]).err.contains("with --overwrite"));
    }
}

#[test]
fn a_folder_with_the_name_of_a_file_does_not_take_that_file_in() {
    let (here, there) = (Home::new(), Home::new());
    here.file("x", 100);
    fs::create_dir_all(there.path("into/x")).unwrap();
    let (_sender, shared, address) = share(&here, &["x"]);
    let command = ["get", field(&shared, "code"), "--yes", "-o", "into"];
    run(&there, &address, &command).fails(1, &["exists already"]);
    assert_eq!(fs::read_dir(there.path("into/x")).unwrap().count(), 0);
}

#[test]
fn a_folder_of_which_no_file_arrives_has_no_size_and_a_short_list_after_the_cause() {
    let (here, there) = (Home::new(), Home::new());
    let mut names = Vec::from_iter((10..40).map(|number| format!("d/small{number}")));
    for name in &names {
        here.file(name, 2000);
    }
    // The size of a file of several blocks is known without its data.
    here.file("d/large", 3 * MIB);
    names.push("d/large".to_owned());
    let (_sender, shared) = here.share(&["d"]);
    for name in &names {
        fs::remove_file(here.path(name)).unwrap();
    }
    let command = get(&[field(&shared, "ticket"), "-o", "copy", "--patience=3"]);
    let words = ["31 entries are left out, and no file", "and 11 more"];
    let ended = there.run(&command).fails(3, &words);
    assert!(ended.out.contains(": 0 bytes, not whole"), "{ended:#?}");
    assert_eq!(ended.err.matches(" is left out").count(), 20);
    let place = |words| ended.err.find(words).unwrap();
    assert!(place("shared again") < place(" is left out"));
}
