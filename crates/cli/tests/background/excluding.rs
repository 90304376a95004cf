//! Excluded files and their folders that are moved between two shares.

use std::fs::{self, rename};

use super::crossing::copy;
use super::moving::update;
use super::publishing::publish_to;
use super::{node, share};
use crate::support::{Home, until};

#[test]
fn an_excluded_file_that_is_saved_anew_and_moved_is_known_by_its_name() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    for path in ["exam", "key/main.py", "week/main.py"] {
        teacher.write(&format!("course/{path}"), "1");
    }
    let bytes = |patterns: &[&str]| {
        let shared = share(&teacher, &[&["course"], patterns].concat()).fine();
        shared.json()["bytes"].clone()
    };
    assert_eq!(bytes(&["--exclude=/exam", "--exclude=/key/main.py"]), 1);
    teacher.write("course/week/exam", "secret");
    for path in ["course/exam", "course/key/main.py"] {
        fs::remove_file(teacher.path(path)).unwrap();
    }
    assert_eq!(bytes(&[]), 1);
    assert_eq!(bytes(&[]), 1);
    assert_eq!(bytes(&["--exclude=!/week/exam"]), 7);
}

#[test]
fn a_file_that_is_saved_anew_and_archived_stays_excluded_beside_its_successor() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/exam", "secret");
    share(&teacher, &["course", "--exclude=/exam"]).fine();
    teacher.write("course/2026/exam", "secret, and saved anew");
    let created = |path| teacher.path(path).metadata().unwrap().created().unwrap();
    until("the clock of the disk has advanced", || {
        fs::remove_file(teacher.path("course/exam")).unwrap();
        teacher.write("course/exam", "next year's");
        created("course/exam") > created("course/2026/exam")
    });
    assert_eq!(share(&teacher, &["course"]).fine().json()["bytes"], 0);
}

#[cfg(target_os = "linux")]
#[test]
fn disks_that_were_made_together_have_patterns_of_their_own() {
    use crate::full_disk::{Small, WHY};
    let teacher = Home::new();
    let names = ["a", "b", "c"];
    let paths = names.map(|it| teacher.path(it));
    let Some(_disks) = Small::mount_at_once(&paths) else {
        return test_support::skip(WHY);
    };
    let _daemon = node(&teacher, &[]);
    for disk in names {
        for file in names {
            teacher.write(&format!("{disk}/{file}"), "1");
        }
        let shared = share(&teacher, &[disk, "--exclude", disk]).fine();
        assert_eq!(shared.json()["bytes"], 2, "{disk}");
    }
}

#[test]
fn the_patterns_of_a_renamed_folder_keep_their_order() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/week/1/sheet.pdf", "1");
    teacher.write("course/week/1/solution.pdf", "secret");
    teacher.write("course/week/1/key", "secret");
    let patterns = ["*.pdf", "!/week/**/*.pdf", "solution*", "/week/1/key"];
    let flags = patterns.into_iter().flat_map(|it| ["--exclude", it]);
    share(&teacher, &Vec::from_iter(flags.chain(["course"]))).fine();
    rename(teacher.path("course/week"), teacher.path("course/first")).unwrap();
    let shared = share(&teacher, &["course"]).fine();
    assert_eq!(shared.json()["bytes"], 1);
    assert_eq!(shared.err.matches("gets the pattern").count(), 1);
}

#[test]
fn a_pattern_follows_its_folder_without_a_match_and_after_an_absence() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/week/sheet", "1");
    share(&teacher, &["course", "--exclude=/week/*.key"]).fine();
    rename(teacher.path("course/week"), teacher.path("away")).unwrap();
    share(&teacher, &["course"]).fine();
    teacher.write("away/1.key", "secret");
    rename(teacher.path("away"), teacher.path("course/first")).unwrap();
    assert_eq!(share(&teacher, &["course"]).json()["bytes"], 1);
    share(&teacher, &["course", "--exclude=!/first/*.key"]).fine();
    assert_eq!(share(&teacher, &["course"]).json()["bytes"], 7);
}

#[test]
fn only_a_copy_that_replaces_a_folder_gets_its_patterns() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/sheet", "1");
    teacher.write("course/key/a", "secret");
    share(&teacher, &["course", "--exclude=key"]).fine();
    for to in ["staff", "restored"] {
        copy(&teacher, "course", to);
    }
    teacher.write("next/course/key/a", "public!");
    let bytes = |arguments: &[&str]| share(&teacher, arguments).fine().json()["bytes"].clone();
    assert_eq!(bytes(&["staff"]), 7);
    fs::remove_dir_all(teacher.path("course")).unwrap();
    assert_eq!(bytes(&["staff"]), 7);
    for is_first in [true, false] {
        let shared = share(&teacher, &["next/course"]).fine();
        assert_eq!(shared.json()["bytes"], 7);
        assert_eq!(shared.err.contains("does not get the patterns"), is_first);
    }
    assert_eq!(bytes(&["restored"]), 1);
    assert_eq!(bytes(&["restored", "--exclude=!*"]), 7);
    rename(teacher.path("restored"), teacher.path("renamed")).unwrap();
    assert_eq!(bytes(&["renamed"]), 7);
}

#[test]
fn share_says_once_that_a_file_which_was_excluded_by_name_is_gone() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    let files = ["course/a.tmp", "course/exam"];
    for file in files {
        teacher.write(file, "1");
    }
    share(&teacher, &["course", "--exclude=*.tmp", "--exclude=/exam"]).fine();
    let is_told = || share(&teacher, &["course"]).fine().err.contains("is gone");
    for file in files {
        fs::remove_file(teacher.path(file)).unwrap();
        assert_eq!(is_told(), file == "course/exam");
    }
    assert!(!is_told());
}

#[test]
fn share_names_each_excluded_file_that_may_be_shared_under_another_name() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    for file in [
        "1-key.pdf",
        "2-key.pdf",
        "3-key.pdf",
        "exam.pdf",
        "old/sheet.pdf",
    ] {
        teacher.write(&format!("course/{file}"), "1");
    }
    teacher.write("course/2025/1-key.pdf", "another file");
    let patterns = [
        "--exclude=*-key.pdf",
        "--exclude=/exam.pdf",
        "--exclude=/2025/",
    ];
    share(&teacher, &[&["course"], &patterns[..]].concat()).fine();
    teacher.write("course/1-answers.pdf", "saved anew");
    for file in ["course/1-key.pdf", "course/2-key.pdf"] {
        fs::remove_file(teacher.path(file)).unwrap();
    }
    for file in ["3-key.pdf", "exam.pdf"] {
        let [old, new] = ["course", "course/old"].map(|it| teacher.path(it).join(file));
        rename(old, new).unwrap();
    }
    let shared = share(&teacher, &["course"]).fine();
    let warning = "has another name (1-key.pdf, 2-key.pdf)";
    assert!(shared.err.contains(warning), "{shared:?}");
}

#[test]
fn share_does_not_warn_of_lock_files_or_of_entries_that_are_still_excluded() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    for file in ["~$a.docx", "a.docx", "exam", "key/a", "week/test", "week/b"] {
        teacher.write(&format!("course/{file}"), "1");
    }
    let flags = ["~$*", "/exam", "/key/", "/week/test"].map(|it| ["--exclude", it]);
    share(&teacher, &[&["course"], flags.as_flattened()].concat()).fine();
    fs::remove_file(teacher.path("course/~$a.docx")).unwrap();
    let course = teacher.path("course");
    for (old, new) in [("exam", "key/exam"), ("week/test", "week/quiz")] {
        rename(course.join(old), course.join(new)).unwrap();
    }
    for (path, bytes) in [("course/week", 1), ("course", 2)] {
        let shared = share(&teacher, &[path]).fine();
        assert_eq!(shared.json()["bytes"], bytes);
        let is_warned = ["is gone", "is now"].map(|it| shared.err.contains(it));
        assert_eq!(is_warned, [false; 2], "{shared:?}");
    }
}

#[test]
fn an_entry_that_has_left_its_share_is_excluded_when_it_returns_until_it_is_lifted() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    for (file, text) in [("sheet", "1"), ("exam", "22"), ("key/a", "4444")] {
        teacher.write(&format!("term/course/{file}"), text);
    }
    let bytes = |patterns: &[&str]| {
        let shared = share(&teacher, &[&["term/course"], patterns].concat()).fine();
        shared.json()["bytes"].clone()
    };
    let move_both = |old: [&str; 2], new: [&str; 2]| {
        for (old, new) in old.into_iter().zip(new) {
            rename(teacher.path(old), teacher.path(new)).unwrap();
        }
    };
    assert_eq!(bytes(&["--exclude=/exam", "--exclude=/key/"]), 1);
    move_both(["term/course/exam", "term/course/key"], ["a", "b"]);
    assert_eq!(bytes(&[]), 1);
    teacher.write("term/course/week/empty", "");
    for related in ["term", "term/course/week"] {
        share(&teacher, &[related]).fine();
    }
    move_both(["a", "b"], ["term/course/a", "term/course/b"]);
    assert_eq!(bytes(&[]), 1);
    move_both(["term/course/a", "term/course/b"], ["a", "b"]);
    assert_eq!([bytes(&[]), bytes(&["--exclude=!/a"])], [1, 1]);
    move_both(["a", "b"], ["term/course/c", "term/course/d"]);
    assert_eq!(bytes(&[]), 3);
    rename(teacher.path("term/course/d"), teacher.path("term/course/e")).unwrap();
    assert_eq!([bytes(&["--exclude=!/e"]), bytes(&[])], [7, 7]);
}

#[test]
fn share_warns_if_it_cannot_save_its_patterns() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/exam", "secret");
    teacher.write("data/peerglass/daemon.json", "damaged");
    let shared = share(&teacher, &["course", "--exclude=exam"]).fine();
    assert!(shared.err.contains("will lack new patterns"), "{shared:?}");
}

#[test]
fn a_new_subfolder_of_a_renamed_share_is_no_copy_of_that_share() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/exam", "22");
    share(&teacher, &["course", "--exclude=/exam"]).fine();
    teacher.write("course/2026/sheet", "1");
    rename(
        teacher.path("course/exam"),
        teacher.path("course/2026/exam"),
    )
    .unwrap();
    rename(teacher.path("course"), teacher.path("physics")).unwrap();
    let bytes = |arguments: &[&str]| share(&teacher, arguments).fine().json()["bytes"].clone();
    assert_eq!(bytes(&["physics"]), 1);
    assert_eq!(bytes(&["physics", "--exclude=!/2026/exam"]), 3);
}

#[test]
fn a_file_stays_excluded_if_a_folder_above_is_shared_between_its_renames() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("term/course/exam", "secret");
    share(&teacher, &["term/course", "--exclude=/exam"]).fine();
    let course = teacher.path("term/course");
    for (old, new, path) in [("exam", "test", "term"), ("test", "final", "term/course")] {
        rename(course.join(old), course.join(new)).unwrap();
        assert_eq!(share(&teacher, &[path]).fine().json()["bytes"], 0);
    }
}

#[test]
fn the_patterns_follow_the_entries_of_a_folder_into_a_new_one() {
    for files in [["sheet", "exam"], [".bashrc", ".netrc"]] {
        let teacher = Home::new();
        let _daemon = node(&teacher, &[]);
        let [old, new] = ["course", "physics"].map(|it| teacher.path(it));
        for (file, text) in files.into_iter().zip(["1", "secret"]) {
            teacher.write(&format!("course/{file}"), text);
        }
        if files[0] == "sheet" {
            teacher.write("course/.hidden", "stays");
        }
        share(&teacher, &["course", "--exclude", files[1]]).fine();
        fs::create_dir(&new).unwrap();
        for file in files {
            rename(old.join(file), new.join(file)).unwrap();
        }
        fs::write(old.join(files[0]), "next year's").unwrap();
        share(&teacher, &["course"]).fine();
        assert_eq!(share(&teacher, &["physics"]).fine().json()["bytes"], 1);
        fs::create_dir(new.join("term")).unwrap();
        for file in files {
            rename(new.join(file), new.join("term").join(file)).unwrap();
        }
        let lifting = ["physics", "--exclude", &format!("!{}", files[1])];
        assert_eq!(share(&teacher, &lifting).fine().json()["bytes"], 7);
        assert_eq!(share(&teacher, &["physics"]).fine().json()["bytes"], 7);
    }
}

#[test]
fn every_copy_of_a_folder_that_is_gone_gets_its_patterns() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/sheet", "1");
    teacher.write("course/exam", "secret");
    share(&teacher, &["course", "--exclude=/exam"]).fine();
    fs::create_dir(teacher.path("both")).unwrap();
    for to in ["both/a", "both/b", "c"] {
        copy(&teacher, "course", to);
    }
    fs::remove_dir_all(teacher.path("course")).unwrap();
    for (path, bytes) in [("both", 2), ("both", 2), ("c", 1)] {
        assert_eq!(share(&teacher, &[path]).fine().json()["bytes"], bytes);
    }
}

#[test]
fn the_patterns_follow_entries_into_a_sibling_below_a_share_with_other_patterns() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("term/course/1.key", "secret");
    share(&teacher, &["term", "--exclude=*.tmp"]).fine();
    share(&teacher, &["term/course", "--exclude=*.key"]).fine();
    teacher.write("term/new/2.key", "secret");
    let term = teacher.path("term");
    rename(term.join("course/1.key"), term.join("new/1.key")).unwrap();
    assert_eq!(share(&teacher, &["term/new"]).fine().json()["bytes"], 0);
}

#[test]
fn a_file_can_be_lifted_again_after_it_was_excluded_again() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/key/a", "1");
    let general = [("/key/*", 0), ("!a", 1), ("/key/a", 0), ("!a", 0)];
    let exact = [("!/key/a", 1), ("/key/a", 0), ("!/key/a", 1)];
    for (pattern, bytes) in general.into_iter().chain(exact) {
        let shared = share(&teacher, &["course", "--exclude", pattern]).fine();
        assert_eq!(shared.json()["bytes"], bytes, "{pattern}");
    }
}

#[test]
fn sharing_a_subfolder_does_not_make_a_public_namesake_new() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/exam-dates", "1");
    teacher.write("course/week/exam", "secret");
    share(&teacher, &["course", "--exclude=/week/exam"]).fine();
    share(&teacher, &["course/week"]).fine();
    teacher.write("saved", "secret");
    rename(teacher.path("saved"), teacher.path("course/week/exam")).unwrap();
    assert_eq!(share(&teacher, &["course"]).fine().json()["bytes"], 1);
}

#[test]
fn only_added_words_or_numbers_suggest_that_a_new_file_is_an_excluded_one() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/exam1.tex", "secret");
    share(&teacher, &["course", "--exclude=/exam1.tex"]).fine();
    for public in ["exam10.tex", "reexam1.tex", "exam1.pdf"] {
        teacher.write(&format!("course/{public}"), "1");
    }
    for private in ["exam1a.tex", "old/my exam1.tex", "saved"] {
        teacher.write(&format!("course/{private}"), "secret");
    }
    rename(
        teacher.path("course/saved"),
        teacher.path("course/exam1.tex"),
    )
    .unwrap();
    teacher.write("course/old/exam1.tex", "1");
    assert_eq!(share(&teacher, &["course"]).fine().json()["bytes"], 4);
}

#[cfg(target_os = "linux")]
#[test]
fn patterns_cross_to_another_disk_under_a_new_name_and_a_new_parent() {
    use crate::full_disk::{Small, WHY};
    let cases = [
        ("usb/maths", "usb/maths"),
        ("usb/course", "usb"),
        ("usb/maths", "usb"),
    ];
    for (new, shared) in cases {
        let teacher = Home::new();
        let usb = teacher.path("usb");
        let Some(_disk) = Small::mount(&usb, 64) else {
            return test_support::skip(WHY);
        };
        teacher.write("course/sheet", "1");
        teacher.write("course/key/a", "secret");
        for number in 0..40 {
            let unpacked = fs::File::create(teacher.path(&format!("course/{number}"))).unwrap();
            unpacked.set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        let _daemon = node(&teacher, &[]);
        share(&teacher, &["course", "--exclude=/key/"]).fine();
        let paths = ["course", new].map(|it| teacher.path(it));
        let moved = std::process::Command::new("mv").args(paths).status();
        assert!(moved.unwrap().success());
        teacher.write(&format!("{new}/key/b"), "secret");
        let bytes = || share(&teacher, &[shared]).fine().json()["bytes"].clone();
        assert_eq!(bytes(), 1);
        // From now on, the original is not needed to recognise it.
        fs::create_dir(teacher.path("course")).unwrap();
        rename(teacher.path(new).join("key"), teacher.path(new).join("x")).unwrap();
        assert_eq!(bytes(), 1);
    }
}

#[test]
fn only_a_file_that_a_wildcard_has_excluded_is_shared_by_renaming_it() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    let cases = [
        ("*.tex", "a.tex", "a.tex~", 1),
        ("?.tex", "a.tex", "a-final.tex", 1),
        ("*b.tex", "ü b.tex", "Ü_B.tex", 1),
        ("exam-v1", "exam-v1", "exam-v2", 1),
        ("/key.pdf", "key.pdf", "answers.pdf", 1),
        ("a\\[1].pdf", "a[1].pdf", "b.pdf", 1),
        ("*.tmp", "a.tmp", "a.pdf", 3),
        ("draft-*", "draft-a.pdf", "a.pdf", 3),
    ];
    for (number, (pattern, old, new, bytes)) in cases.into_iter().enumerate() {
        let folder = format!("course{number}");
        let [old_path, new_path] = [old, new].map(|it| format!("{folder}/{it}"));
        teacher.write(&format!("{folder}/sheet"), "1");
        teacher.write(&old_path, "22");
        share(&teacher, &[&folder, "--exclude", pattern]).fine();
        rename(teacher.path(&old_path), teacher.path(&new_path)).unwrap();
        let shared = share(&teacher, &[&folder]);
        assert_eq!(shared.json()["bytes"], bytes, "{new}");
        assert_eq!(shared.err.contains("is now"), bytes == 3, "{new}");
    }
}

#[test]
fn the_users_version_of_an_excluded_file_is_excluded_after_a_conflict() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let _sharer = node(&pupil, &[]);
    let first = share(&pupil, &["course", "--exclude=sheet"]).fine().json();
    pupil.write("saved", "my answers");
    rename(pupil.path("saved"), pupil.path("course/sheet")).unwrap();
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "course");
    assert_eq!(pupil.read("course/sheet (your version)"), b"my answers");
    assert_eq!(
        share(&pupil, &["course"]).fine().json()["cid"],
        first["cid"]
    );
}

#[cfg(target_os = "linux")]
#[test]
fn an_exclusion_on_a_disk_outlasts_a_share_without_that_disk() {
    use crate::full_disk::{Small, WHY};
    let teacher = Home::new();
    teacher.write("course/week/sheet", "1");
    let (disk, mount_point) = (teacher.path("disk"), teacher.path("course/week/usb"));
    let Some(_disk) = Small::mount(&disk, 64) else {
        return test_support::skip(WHY);
    };
    teacher.write("disk/grades", "secret");
    let _daemon = node(&teacher, &[]);
    fs::create_dir(&mount_point).unwrap();
    let plugged = Small::bind(&disk, &mount_point);
    share(&teacher, &["course", "--exclude=/week/usb/grades"]).fine();
    drop(plugged);
    assert!(!share(&teacher, &["course"]).fine().err.contains("is gone"));
    rename(teacher.path("course/week"), teacher.path("course/first")).unwrap();
    share(&teacher, &["course"]);
    let mount_point = teacher.path("course/first/usb");
    let _plugged = Small::bind(&disk, &mount_point);
    assert_eq!(share(&teacher, &["course"]).fine().json()["bytes"], 1);
}

#[test]
fn sharing_last_years_folder_does_not_take_the_exclusions_of_its_successor_along() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    for year in ["last", "next"] {
        teacher.write("course/sheet", "1");
        teacher.write("course/key/a", "secret");
        share(&teacher, &["course", "--exclude=/key/"]).fine();
        if year == "last" {
            rename(teacher.path("course"), teacher.path(year)).unwrap();
        }
    }
    share(&teacher, &["last"]).fine();
    rename(teacher.path("course/key"), teacher.path("course/answers")).unwrap();
    assert_eq!(share(&teacher, &["course"]).fine().json()["bytes"], 1);
}
