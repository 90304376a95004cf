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
            share(&teacher, &["course", "--exclude", pattern]).fine();
            assert_eq!(
                follow_advice(&teacher, &["!/key/first week/a"]),
                1,
                "{pattern}"
            );
        }
    }
}

#[test]
fn the_advice_for_exceptions_shares_only_what_they_name_exactly() {
    for (patterns, bytes) in [
        (&["!/key/a1", "!/key/a2", "!/key/sub/a3"][..], 7),
        (&["!a?", "*1"], 0),
        (&["!/key/sub", "!/key/a1"], 11),
        // The first exception has an effect outside the folder.
        (&["*2", "!?2", "!/key/a1"], 101),
    ] {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        for (file, text) in [
            ("a1", "1"),
            ("a2", "22"),
            ("sub/a3", "4444"),
            ("sub/b", "secret"),
        ] {
            teacher.write(&format!("course/key/{file}"), text);
        }
        teacher.write("course/exam", "secret");
        teacher.file("course/b2", 100);
        let all = [&["exam", "/key/", "b2"], patterns].concat();
        assert_eq!(follow_advice(&teacher, &all), bytes, "{all:?}");
    }
}

/// Shares `course` with `patterns`, and again as the only advice says. Returns the second size.
fn follow_advice(teacher: &Home, patterns: &[&str]) -> u64 {
    let flags = String::from_iter(patterns.iter().map(|it| format!(" --exclude '{it}'")));
    let command = format!("peerglass share --json --network private course{flags}");
    let said = teacher.shell(&command).end().fine().err;
    assert_eq!(said.matches("at its end:").count(), 1, "{said}");
    let (_, advice) = said.split_once("at its end:").unwrap();
    let command = command + advice.lines().next().unwrap();
    let shared = teacher.shell(&command).end().fine();
    let bytes = shared.json()["bytes"].as_u64().unwrap();
    assert_eq!(
        shared.err.contains("has no effect"),
        bytes == 0,
        "{shared:?}"
    );
    bytes
}

#[test]
fn a_repeated_exception_that_yields_to_its_own_rule_gets_a_warning() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/key/a1", "1");
    for pattern in ["/key/*", "!/key/a?", "/key/a?"] {
        share(&teacher, &["course", "--exclude", pattern]).fine();
    }
    let shared = share(&teacher, &["course", "--exclude=!/key/a?"]).fine();
    assert!(shared.err.contains("give both"), "{shared:?}");
    let both = ["course", "--exclude=/key/a?", "--exclude=!/key/a?"];
    assert_eq!(share(&teacher, &both).fine().json()["bytes"], 1);
}

#[test]
fn a_link_to_a_copy_is_refused_as_a_link() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    std::os::unix::fs::symlink("course", pupil.path("link")).unwrap();
    teacher.write("course/sheet", "the second week");
    let shared = share(&teacher, &["course"]).fine().json();
    for flag in ["--yes", "--update", "--overwrite"] {
        let refused = run(&pupil, &["get", field(&shared, "ticket"), "-olink", flag]);
        assert_eq!(refused.err.lines().count(), 1, "{refused:?}");
        assert!(!refused.err.contains("--update"), "{refused:?}");
        refused.fails(1, &["link is a symbolic link: give the path"]);
    }
}

#[test]
fn a_working_directory_that_is_gone_is_named_as_the_cause() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    let get = format!("get --network private {}", field(&shared, "ticket"));
    let commands = ["", "-o x", "-o . --update", "--keep"].map(|it| format!("{get} {it}"));
    for command in commands.iter().chain(&["undo .".to_owned()]) {
        let script = format!("mkdir gone; cd gone; rmdir ../gone; peerglass {command}");
        let ended = pupil.shell(&script).end();
        assert!(ended.err.contains("working directory is gone"), "{ended:?}");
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

#[test]
fn a_share_that_has_become_empty_gets_a_warning_and_its_files_keep_their_parity() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    let photo = teacher.file("usb/photo", 100_000);
    share(&teacher, &["usb", "--parity"]).fine();
    fs::rename(teacher.path("usb/photo"), teacher.path("away")).unwrap();
    assert!(
        share(&teacher, &["usb"])
            .fine()
            .err
            .contains("is now empty")
    );
    teacher.run(&["clean"]).fine();
    teacher.run(&["repair", "usb/photo"]).fine();
    assert!(teacher.read("usb/photo") == photo);
}

#[test]
fn a_name_with_brackets_is_not_published_past_a_pattern_that_spells_it() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    for name in ["exam[1]", "exam1", "sheet"] {
        teacher.write(&format!("course/{name}"), "1");
    }
    let advice = r"write 'exam\[1]'";
    share(&teacher, &["course", "--publish", "--exclude=exam[1]"]).fails(2, &[advice]);
    assert!(
        share(&teacher, &["course", "--exclude=exam[1]"])
            .fine()
            .err
            .contains(advice)
    );
    let shared = share(&teacher, &["course", "--publish", r"--exclude=exam\[1]"]).fine();
    assert!(shared.json()["bytes"] == 1 && !shared.err.contains(advice));
    let shared = share(&teacher, &["course", "--publish", "--exclude=exam[1]"]).fine();
    assert!(!shared.err.contains(advice));
}

#[test]
fn a_retrieved_folder_is_told_of_what_its_original_excludes() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("album/photo", "1");
    teacher.write("album/private", "1");
    teacher.write("diary/private", "22");
    share(&teacher, &["album", "--exclude=private"]).fine();
    teacher.run(&["store", "album"]).fine();
    teacher.run(&["retrieve", "album", "-o", "club"]).fine();
    for (folder, is_alike) in [("club", true), ("club", false), ("diary", false)] {
        let said = share(&teacher, &[folder]).fine().err;
        assert_eq!(said.contains("seems to have copies"), is_alike);
    }
}

#[test]
fn a_new_version_that_does_not_inherit_the_parity_says_so() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("album/first", "1");
    share(&teacher, &["album", "--parity"]).fine();
    teacher.write("album/second", "2");
    for (flags, lacks_it) in [(&[][..], true), (&["--parity"], false), (&[], false)] {
        let said = share(&teacher, &[&["album"], flags].concat()).fine().err;
        assert_eq!(said.contains("add --parity"), lacks_it);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn an_undo_names_the_unfinished_update_that_has_filled_its_disk() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let usb = pupil.path("usb");
    let Some(_disk) = Small::mount(&usb, 256) else {
        return test_support::skip(WHY);
    };
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "usb/course");
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "usb/course");
    let staging = pupil.path("usb/.course.peerglass-update");
    fs::create_dir(&staging).unwrap();
    fs::write(staging.join("new"), vec![1; 1 << 20]).unwrap_err();
    pupil
        .run(&["undo", "usb/course"])
        .fails(1, &[".course.peerglass-update"]);
    fs::remove_dir_all(staging).unwrap();
    pupil.run(&["undo", "usb/course"]).fine();
}
