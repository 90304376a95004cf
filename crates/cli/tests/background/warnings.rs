//! What the commands say before or after they displace or disclose a file.

use std::fs;

use super::moving::update;
use super::publishing::{publish_to, run};
use super::{node, share};
use crate::support::{Home, field, tree};

#[test]
fn a_command_that_displaces_a_file_prints_the_undo_that_brings_it_back() {
    for flag in ["--update", "--overwrite"] {
        let (teacher, pupil) = (Home::new(), Home::new());
        let (_daemon, shared) = publish_to(&teacher, &pupil);
        pupil.fetch(&shared, "course");
        let before = tree(&pupil.path("course"));
        teacher.write("course/sheet", "the second week");
        let shared = share(&teacher, &["course"]).fine().json();
        let get = ["get", flag, field(&shared, "ticket"), "-o", "course"];
        let said = run(&pupil, &get).fine().err;
        let (_, advice) = said.split_once("has sheet from before: `").unwrap();
        let (command, _) = advice.split_once('`').unwrap();
        pupil.shell(command).end().fine();
        assert!(tree(&pupil.path("course")) == before, "{flag}");
    }
}

#[test]
fn a_typed_update_warns_of_another_sender_and_of_an_empty_version() {
    let (teacher, stranger, pupil) = (Home::new(), Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    teacher.write("course/sheet", "the second week");
    assert!(!update(&teacher, &pupil, "course").err.contains("check"));
    let _other = node(&stranger, &[]);
    stranger.write("course/sheet", "another subject");
    let said = update(&stranger, &pupil, "course").err;
    assert!(said.contains("from another peer"), "{said}");
    fs::remove_file(stranger.path("course/sheet")).unwrap();
    let said = update(&stranger, &pupil, "course").err;
    assert!(said.contains("lacks 1 of the copy's 1 file"), "{said}");
}

#[test]
fn the_advice_for_an_exception_in_an_excluded_folder_shares_only_that_entry() {
    for pattern in ["key/", "/*/", "k*"] {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        teacher.write("course/key/first week/a", "1");
        for secret in ["key/first week/b", "key/c", "other/key/d"] {
            teacher.write(&format!("course/{secret}"), "secret");
        }
        // The second time, the exceptions are saved already.
        for _ in 0..2 {
            let arguments = ["course", "--exclude=!/key/*/a", "--exclude", pattern];
            let said = share(&teacher, &arguments).err;
            let (_, advice) = said.split_once("share with only").unwrap();
            let steps = advice.lines().next().unwrap().split(", and then with only");
            let bytes = Vec::from_iter(steps.map(|flags| {
                let command = format!("peerglass share --json --network private course{flags}");
                teacher.shell(&command).end().fine().json()["bytes"].clone()
            }));
            assert_eq!(bytes, [0, 1], "{pattern}");
        }
    }
}

#[test]
fn share_warns_of_a_taken_name_and_of_a_git_history() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("maths/slides/.git/objects/1", "1");
    teacher.write("physics/slides/sheet", "22");
    let cases = [
        (&["maths/slides"][..], [false, true]),
        (&["maths/slides", "--exclude=.git"], [false, false]),
        (&["physics/slides"], [true, false]),
    ];
    for (arguments, expected) in cases {
        let shared = share(&teacher, &[arguments, &["--publish"]].concat()).fine();
        let warnings = ["takes the published name", "with its Git history"];
        assert_eq!(warnings.map(|it| shared.err.contains(it)), expected);
    }
}
