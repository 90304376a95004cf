//! Excluded entries that leave their share for another one.

use std::fs::{create_dir, remove_dir_all, rename};
use std::process::Command;

use super::{node, share};
use crate::support::Home;

fn bytes(teacher: &Home, arguments: &[&str]) -> u64 {
    let shared = share(teacher, arguments).fine().json();
    shared["bytes"].as_u64().unwrap()
}

/// Copies an entry with its times.
pub(super) fn copy(teacher: &Home, from: &str, to: &str) {
    let paths = [from, to].map(|it| teacher.path(it));
    let copied = Command::new("cp").arg("-pR").args(paths).status();
    assert!(copied.unwrap().success());
}

fn move_all(teacher: &Home, names: &[&str], from: &str, to: &str) {
    for name in names {
        rename(teacher.path(from).join(name), teacher.path(to).join(name)).unwrap();
    }
}

#[test]
fn an_entry_stays_excluded_in_another_share_until_it_is_lifted_there() {
    let cases = [(true, "!/week/a.key", 3), (false, "!*", 7)];
    for (is_missed_first, exception, lifted) in cases {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        for (file, text) in [("stays", "1"), ("week/a.key", "22"), ("exam", "4444")] {
            teacher.write(&format!("course/{file}"), text);
        }
        teacher.write("other/sheet", "1");
        bytes(&teacher, &["course", "--exclude=*.key", "--exclude=/exam"]);
        move_all(&teacher, &["week"], "course", "other");
        rename(teacher.path("course/exam"), teacher.path("other/test")).unwrap();
        if is_missed_first {
            teacher.write("course/exam", "next year's");
            bytes(&teacher, &["course"]);
        }
        let shared = share(&teacher, &["other"]).fine();
        assert_eq!(shared.json()["bytes"], 1);
        assert_eq!(shared.err.matches("gets the pattern").count(), 2);
        assert_eq!(bytes(&teacher, &["other", "--exclude", exception]), lifted);
        assert_eq!(bytes(&teacher, &["other"]), lifted);
    }
}

#[test]
fn an_entry_can_be_lifted_at_its_first_share_in_another_folder() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("term/course/stays", "1");
    teacher.write("term/course/exam", "22");
    bytes(&teacher, &["term/course", "--exclude=/exam"]);
    create_dir(teacher.path("term/past")).unwrap();
    move_all(&teacher, &["exam"], "term/course", "term/past");
    let shared = share(&teacher, &["term", "--exclude=!/past/exam"]).fine();
    assert_eq!(shared.json()["bytes"], 3);
    assert!(!shared.err.contains("has no effect"), "{shared:?}");
    assert_eq!(bytes(&teacher, &["term"]), 3);
}

#[test]
fn a_share_keeps_an_exclusion_that_another_share_has_lifted() {
    for (other, place) in [
        ("term/course/staff", "term/course/staff/exam"),
        ("term", "term/course/quiz"),
        ("unrelated", "unrelated/exam"),
    ] {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        teacher.write("term/course/exam", "secret");
        for file in ["term/course/staff/empty", "unrelated/empty"] {
            teacher.write(file, "");
        }
        bytes(&teacher, &["term/course", "--exclude=/exam"]);
        rename(teacher.path("term/course/exam"), teacher.path(place)).unwrap();
        assert_eq!(bytes(&teacher, &[other, "--exclude=!*"]), 6);
        rename(teacher.path(place), teacher.path("term/course/test")).unwrap();
        assert_eq!(bytes(&teacher, &["term/course"]), 0, "{other}");
    }
}

#[test]
fn sharing_all_of_a_parent_lifts_nothing_for_a_later_move() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("term/course/exam", "secret");
    teacher.write("term/course/stays", "1");
    teacher.write("term/other/sheet", "1");
    bytes(&teacher, &["term/course", "--exclude=exam"]);
    bytes(&teacher, &["term", "--exclude=!*"]);
    move_all(&teacher, &["exam"], "term/course", "term/other");
    assert_eq!(bytes(&teacher, &["term/other"]), 1);
}

#[test]
fn a_file_that_was_saved_anew_stays_excluded_when_its_folder_leaves_the_share() {
    for (shared, exception) in [("other", "!/week/exam"), ("other/week", "!/exam")] {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        let save = |path: &str| {
            teacher.write("saved", "22");
            rename(teacher.path("saved"), teacher.path(path)).unwrap();
        };
        teacher.write("course/week/exam", "secret");
        teacher.write("course/week/sheet", "1");
        bytes(&teacher, &["course", "--exclude=exam"]);
        save("course/week/exam");
        create_dir(teacher.path("other")).unwrap();
        move_all(&teacher, &["week"], "course", "other");
        bytes(&teacher, &["course"]);
        assert_eq!(bytes(&teacher, &[shared]), 1);
        assert_eq!(bytes(&teacher, &[shared, "--exclude", exception]), 3);
        save("other/week/exam");
        assert_eq!(bytes(&teacher, &[shared]), 3);
    }
}

#[test]
fn an_entry_that_has_left_its_share_is_shared_by_name_with_a_warning() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/key/a", "1");
    teacher.write("course/exam", "1");
    bytes(&teacher, &["course", "--exclude=/key/", "--exclude=/exam"]);
    create_dir(teacher.path("other")).unwrap();
    move_all(&teacher, &["key", "exam"], "course", "other");
    for path in ["other/key", "other/exam"] {
        let shared = share(&teacher, &[path]).fine();
        assert_eq!(shared.json()["bytes"], 1);
        assert!(shared.err.contains("you have named it"), "{shared:?}");
    }
    assert_eq!(bytes(&teacher, &["other"]), 0);
}

#[test]
fn a_subfolder_gets_the_patterns_of_a_share_only_with_more_than_its_excluded_file() {
    for (names, expected) in [(&["a.key"][..], 4), (&["a.key", "sheet"], 2)] {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        teacher.write("course/a.key", "secret");
        teacher.write("course/sheet", "1");
        bytes(&teacher, &["course", "--exclude=*.key"]);
        teacher.write("other/week/new.key", "4444");
        teacher.write("course/sheet", "22");
        move_all(&teacher, names, "course", "other/week");
        remove_dir_all(teacher.path("course")).unwrap();
        assert_eq!(bytes(&teacher, &["other"]), expected);
    }
}

#[test]
fn a_copy_inside_a_folder_that_has_wholly_changed_gets_its_patterns() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/exam", "secret");
    bytes(&teacher, &["course", "--exclude=/exam"]);
    create_dir(teacher.path("course/2026")).unwrap();
    copy(&teacher, "course/exam", "course/2026");
    teacher.write("course/exam", "next year's");
    assert_eq!(bytes(&teacher, &["course"]), 0);
}

#[test]
fn an_exception_with_a_wildcard_does_not_lift_an_entry_that_arrives_with_it() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/exam.pdf", "secret");
    teacher.write("course/stays", "1");
    teacher.write("public/sheet.pdf", "1");
    bytes(&teacher, &["course", "--exclude=/exam.pdf"]);
    move_all(&teacher, &["exam.pdf"], "course", "public");
    for _ in 0..2 {
        let only_documents = ["public", "--exclude=*", "--exclude=!*.pdf"];
        assert_eq!(bytes(&teacher, &only_documents), 1);
    }
}

#[test]
fn nested_shares_keep_their_patterns_in_a_copy_that_replaces_them() {
    for order in [[0, 1], [1, 0]] {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        teacher.write("term/course/exam", "secret");
        teacher.write("term/course/sheet", "1");
        let shares = [
            ["term/course", "--exclude=/exam"],
            ["term", "--exclude=*.tmp"],
        ];
        for number in order {
            bytes(&teacher, &shares[number]);
        }
        copy(&teacher, "term", "restored");
        remove_dir_all(teacher.path("term")).unwrap();
        assert_eq!(bytes(&teacher, &["restored"]), 1);
    }
}

#[test]
fn a_file_that_leaves_its_wildcard_for_another_share_is_named_once() {
    for other in ["public", "course/week"] {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        teacher.write("course/draft-1", "22");
        teacher.write(&format!("{other}/sheet"), "1");
        bytes(&teacher, &["course", "--exclude=draft-*"]);
        let new = teacher.path(other).join("1");
        rename(teacher.path("course/draft-1"), new).unwrap();
        for is_first in [true, false] {
            let shared = share(&teacher, &[other]).fine();
            assert_eq!(shared.json()["bytes"], 3);
            assert_eq!(shared.err.contains("draft-1 is now 1"), is_first);
        }
    }
}

#[test]
fn wildcards_follow_entries_into_a_sibling_below_a_share_with_an_equal_pattern() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("term/course/exam", "secret");
    teacher.write("term/course/sheet", "1");
    bytes(&teacher, &["term", "--exclude=exam"]);
    let patterns = ["term/course", "--exclude=exam", "--exclude=*.key"];
    bytes(&teacher, &patterns);
    teacher.write("term/new/1.key", "secret");
    move_all(&teacher, &["exam", "sheet"], "term/course", "term/new");
    assert_eq!(bytes(&teacher, &["term/new"]), 1);
}

#[test]
fn a_copy_of_a_folder_that_still_exists_is_shared_with_a_warning() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("term/course/sheet", "1");
    teacher.write("term/course/exam", "22");
    bytes(&teacher, &["term/course", "--exclude=/exam"]);
    copy(&teacher, "term/course", "term/staff");
    teacher.write("other/a.tmp", "1");
    bytes(&teacher, &["other", "--exclude=*.tmp"]);
    copy(&teacher, "term/course/.", "other");
    let cases = [
        ("term", 4, Some("(staff/exam)")),
        ("term", 4, None),
        ("other", 3, Some("(exam)")),
        ("other", 3, None),
    ];
    for (path, bytes, names) in cases {
        let shared = share(&teacher, &[path]).fine();
        assert_eq!(shared.json()["bytes"], bytes);
        let warning = shared.err.lines().find(|it| it.contains("copies of"));
        assert_eq!(warning.is_some(), names.is_some(), "{shared:?}");
        assert!(warning.zip(names).is_none_or(|it| it.0.contains(it.1)));
    }
}
