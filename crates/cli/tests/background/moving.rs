//! Copies, excluded files and disks that are moved between two commands.

use std::fs::{self, rename};
use std::os::unix::fs::PermissionsExt;

use super::keeping::{keep, kept, wait_until_complete};
use super::publishing::{publish_to, run};
use super::{node, share};
use crate::support::{Ended, Home, field, tree};

/// Shares `course` again, and updates `copy`.
fn update(teacher: &Home, pupil: &Home, copy: &str) -> Ended {
    let shared = share(teacher, &["course"]).json();
    let ticket = field(&shared, "ticket");
    run(pupil, &["get", "--update", ticket, "-o", copy]).fine()
}

#[test]
fn a_moved_copy_keeps_its_record_and_its_bin() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    fs::create_dir(pupil.path("term")).unwrap();
    let (mut path, mut versions) = ("course", Vec::new());
    for (week, next) in ["course", "term/maths", "course", "old"].iter().enumerate() {
        rename(pupil.path(path), pupil.path(next)).unwrap();
        path = next;
        versions.push(tree(&pupil.path(path)));
        teacher.write("course/sheet", format!("the sheet of week {week}"));
        update(&teacher, &pupil, path);
        assert!(tree(&pupil.path(path)) == tree(&teacher.path("course")));
    }
    rename(pupil.path(path), pupil.path("last")).unwrap();
    while let Some(earlier) = versions.pop() {
        pupil.run(&["undo", "last"]).fine();
        assert!(tree(&pupil.path("last")) == earlier);
    }
}

#[test]
fn a_copy_that_takes_the_place_of_another_is_not_undone_from_that_ones_bin() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "course");
    teacher.write("other/sheet", "another course");
    pupil.fetch(&share(&teacher, &["other"]).fine().json(), "next");
    rename(pupil.path("course"), pupil.path("old")).unwrap();
    rename(pupil.path("next"), pupil.path("course")).unwrap();
    pupil.run(&["undo", "course"]).fails(3, &["it has no bin"]);
    assert_eq!(pupil.read("course/sheet"), b"another course");
    pupil.run(&["undo", "old"]).fine();
    assert_eq!(pupil.read("old/sheet"), b"week 1");
}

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
fn a_file_that_is_moved_onto_a_private_one_is_private_too() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let notes = pupil.path("course/notes");
    fs::write(&notes, "mine").unwrap();
    fs::set_permissions(&notes, PermissionsExt::from_mode(0o600)).unwrap();
    rename(teacher.path("course/slides"), teacher.path("course/notes")).unwrap();
    let updated = update(&teacher, &pupil, "course");
    assert!(updated.out.contains("removed"), "{updated:?}");
    assert_eq!(pupil.read("course/notes"), b"slides");
    assert_eq!(notes.metadata().unwrap().permissions().mode() & 0o77, 0);
}

#[test]
fn status_says_when_another_download_has_replaced_a_kept_copy() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, _) = publish_to(&teacher, &pupil);
    let _keeper = node(&pupil, &[]);
    let keep = || drop(keep(&pupil, &["teacher/course", "-o", "course"]).fine());
    keep();
    teacher.write("other/sheet", "another course");
    let other = share(&teacher, &["other"]).fine().json();
    let undo = || drop(pupil.run(&["undo", "course"]).fine());
    for remedy in [&undo as &dyn Fn(), &keep] {
        wait_until_complete(&pupil);
        let ticket = field(&other, "ticket");
        run(&pupil, &["get", "--update", ticket, "-o", "course"]).fine();
        assert!(field(&kept(&pupil)[0], "problem").contains("other content"));
        remedy();
        wait_until_complete(&pupil);
        assert!(kept(&pupil)[0]["problem"].is_null());
        assert!(tree(&pupil.path("course")) == tree(&teacher.path("course")));
    }
}

#[cfg(target_os = "linux")]
#[test]
fn the_files_of_a_disk_that_is_not_mounted_have_not_been_deleted() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, _) = publish_to(&teacher, &pupil);
    let videos = teacher.path("course/videos");
    let Some(disk) = Small::mount(&videos, 64) else {
        return test_support::skip(WHY);
    };
    teacher.write("course/videos/1", "video");
    update(&teacher, &pupil, "course");
    drop(disk);
    for week in ["week 22", "week 333"] {
        teacher.write("course/sheet", week);
        let shared = share(&teacher, &["course"]).fine().json();
        assert!(field(&shared["left_out"][0], "why").contains("its disk is not mounted"));
        update(&teacher, &pupil, "course");
        assert_eq!(pupil.read("course/sheet"), week.as_bytes());
        assert_eq!(pupil.read("course/videos/1"), b"video");
    }
    fs::remove_dir(&videos).unwrap();
    share(&teacher, &["course"]).fine();
    update(&teacher, &pupil, "course");
    assert!(tree(&pupil.path("course")) == tree(&teacher.path("course")));
}

#[cfg(target_os = "linux")]
#[test]
fn a_bind_mount_of_the_same_disk_is_a_disk_of_its_own() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let probe = teacher.path("probe");
    if Small::mount(&probe, 64).is_none() {
        return test_support::skip(WHY);
    }
    let (_daemon, _) = publish_to(&teacher, &pupil);
    let (videos, copy) = (teacher.path("course/videos"), pupil.path("course"));
    for folder in [&videos, &copy, &pupil.path("volume")] {
        fs::create_dir(folder).unwrap();
    }
    teacher.write("recorded/1", "video");
    let plugged = Small::bind(&teacher.path("recorded"), &videos);
    let _volume = Small::bind(&pupil.path("volume"), &copy);
    update(&teacher, &pupil, "course");
    drop(plugged);
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "course");
    assert_eq!(pupil.read("course/sheet"), b"the second week");
    assert_eq!(pupil.read("course/videos/1"), b"video");
    pupil.run(&["undo", "course"]).fine();
    assert_eq!(pupil.read("course/sheet"), b"week 1");
}

#[cfg(target_os = "linux")]
#[test]
fn an_update_in_a_container_is_undone_outside_it() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let (probe, copy) = (teacher.path("probe"), pupil.path("course"));
    if Small::mount(&probe, 64).is_none() {
        return test_support::skip(WHY);
    }
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    for (week, is_mounted) in [("week 22", false), ("week 333", true)] {
        let _volume = is_mounted.then(|| Small::bind(&copy, &copy));
        teacher.write("course/sheet", week);
        update(&teacher, &pupil, "course");
    }
    pupil.run(&["undo", "course"]).fine();
    assert_eq!(pupil.read("course/sheet"), b"week 22");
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
    for copy in ["staff", "restored"] {
        let paths = ["course", copy].map(|it| teacher.path(it));
        let copied = std::process::Command::new("cp")
            .arg("-pR")
            .args(paths)
            .status();
        assert!(copied.unwrap().success());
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
fn a_copy_keeps_its_record_if_clean_runs_while_its_disk_is_away() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    fs::create_dir(pupil.path("usb")).unwrap();
    pupil.fetch(&shared, "usb/course");
    rename(pupil.path("usb/course"), pupil.path("away")).unwrap();
    pupil.run(&["clean"]).fine();
    rename(pupil.path("away"), pupil.path("usb/course")).unwrap();
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "usb/course");
    assert!(tree(&pupil.path("usb/course")) == tree(&teacher.path("course")));
}

#[test]
fn only_added_words_or_numbers_suggest_that_a_new_file_is_an_excluded_one() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    teacher.write("course/exam1.tex", "secret");
    share(&teacher, &["course", "--exclude=/exam1.tex"]).fine();
    for public in ["exam10.tex", "reexam1.tex", "exam1.pdf", "old/exam1.tex"] {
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
    assert_eq!(share(&teacher, &["course"]).fine().json()["bytes"], 4);
}

#[cfg(target_os = "linux")]
#[test]
fn patterns_cross_to_another_disk_under_a_new_name_or_a_new_parent() {
    use crate::full_disk::{Small, WHY};
    for (new, shared) in [("usb/maths", "usb/maths"), ("usb/course", "usb")] {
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
        for _ in 0..2 {
            assert_eq!(share(&teacher, &[shared]).fine().json()["bytes"], 1);
        }
    }
}

#[test]
fn an_excluded_file_stays_excluded_while_its_name_only_grows() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    let cases = [
        ("a.tex", "a.tex~", 1),
        ("a.tex", "a-final.tex", 1),
        ("ü b.tex", "Ü_B.tex", 1),
        ("a.tmp", "a.pdf", 3),
        ("draft-a.pdf", "a.pdf", 3),
    ];
    for (number, (old, new, bytes)) in cases.into_iter().enumerate() {
        let folder = format!("course{number}");
        let [old_path, new_path] = [old, new].map(|it| format!("{folder}/{it}"));
        teacher.write(&format!("{folder}/sheet"), "1");
        teacher.write(&old_path, "22");
        share(&teacher, &[&folder, "--exclude", old]).fine();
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
    share(&teacher, &["course"]).fine();
    rename(teacher.path("course/week"), teacher.path("course/first")).unwrap();
    share(&teacher, &["course"]);
    let mount_point = teacher.path("course/first/usb");
    let _plugged = Small::bind(&disk, &mount_point);
    assert_eq!(share(&teacher, &["course"]).fine().json()["bytes"], 1);
}

#[cfg(target_os = "linux")]
#[test]
fn an_edited_file_keeps_its_name_if_the_new_one_cannot_reach_its_disk() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "first");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let week = pupil.path("course/week");
    fs::remove_dir_all(&week).unwrap();
    let Some(_disk) = Small::mount(&week, 64) else {
        return test_support::skip(WHY);
    };
    pupil.write("course/week/task", "mine");
    teacher.write("course/week/task", "the second");
    let shared = share(&teacher, &["course"]).fine().json();
    let update = ["get", "--update", field(&shared, "ticket"), "-o", "course"];
    run(&pupil, &update).fails(1, &["another disk"]);
    assert_eq!(pupil.read("course/week/task"), b"mine");
    pupil.run(&["undo", "course"]).fails(3, &[]);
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
