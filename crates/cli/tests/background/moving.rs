//! Copies and disks that are moved between two commands.

use std::fs::{self, rename};
use std::os::unix::fs::PermissionsExt;

use super::keeping::{keep, kept, wait_until_complete};
use super::publishing::{publish_to, run};
use super::{node, share};
use crate::support::{Ended, Home, field, tree, until};

/// Shares `course` again, and updates `copy`.
pub(super) fn update(teacher: &Home, pupil: &Home, copy: &str) -> Ended {
    let shared = share(teacher, &["course"]).json();
    let ticket = field(&shared, "ticket");
    run(pupil, &["get", "--update", ticket, "-o", copy]).fine()
}

#[test]
fn a_share_does_not_depend_on_the_folder_from_which_its_path_led_up() {
    for path in ["..", "../../course"] {
        let (teacher, pupil) = (Home::new(), Home::new());
        let _daemon = node(&teacher, &[]);
        let content = teacher.file("course/sheet", 20_000);
        fs::create_dir(teacher.path("course/week")).unwrap();
        let path = format!("course/week/{path}");
        let shared = share(&teacher, &[&path]).fine().json();
        assert!(field(&shared, "path").ends_with(&path));
        rename(teacher.path("course/week"), teacher.path("first")).unwrap();
        pupil.fetch(&shared, "course");
        assert!(pupil.read("course/sheet") == content);
        fs::remove_dir_all(teacher.path("course")).unwrap();
        teacher.run(&["unshare", "first/../course"]).fine();
    }
}

#[test]
fn a_copy_is_updated_and_undone_by_a_path_through_a_folder_that_the_update_removes() {
    for path in ["course/old/..", "course/old/../../course"] {
        let (teacher, pupil) = (Home::new(), Home::new());
        teacher.write("course/old/task", "task");
        let (_daemon, shared) = publish_to(&teacher, &pupil);
        pupil.fetch(&shared, "course");
        let first = tree(&pupil.path("course"));
        fs::remove_dir_all(teacher.path("course/old")).unwrap();
        teacher.write("course/sheet", "the second week");
        assert!(
            update(&teacher, &pupil, path)
                .err
                .contains("peerglass undo")
        );
        assert!(tree(&pupil.path("course")) == tree(&teacher.path("course")));
        std::os::unix::fs::symlink("course", pupil.path("link")).unwrap();
        pupil
            .run(&["undo", "link"])
            .fails(3, &["belongs to the download"]);
        pupil.run(&["undo", "course"]).fine();
        assert!(tree(&pupil.path("course")) == first);
    }
}

#[test]
fn a_fetch_reports_its_paths_as_the_output_was_given() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.write("course/sheet", "mine");
    let (ticket, out) = (field(&shared, "ticket"), "course/../course");
    let get = ["get", "--json", "--overwrite", ticket, "-o", out];
    let fetched = run(&pupil, &get).fine().json();
    assert!(field(&fetched, "path").ends_with(out), "{fetched}");
    assert!(field(&fetched["changes"][0], "path").ends_with("course/../course/sheet"));
}

#[test]
fn one_file_is_overwritten_into_the_bin_of_its_copy_by_any_path() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    pupil.write("course/week/task", "mine");
    pupil.write("course/week/deep/notes", "mine");
    let before = tree(&pupil.path("course"));
    let get = |out| {
        let ticket = field(&shared, "ticket");
        run(
            &pupil,
            &["get", ticket, "week/task", "--overwrite", "-o", out],
        )
        .fine();
    };
    std::os::unix::fs::symlink("course", pupil.path("link")).unwrap();
    for out in ["course/week/..", "course/week/deep/..", "link/week/"] {
        get(out);
        assert_eq!(pupil.read("course/week/task"), b"task");
        pupil.run(&["undo", "course"]).fine();
        assert!(tree(&pupil.path("course")) == before, "{out}");
    }
    get("course/../new/");
    assert_eq!(pupil.read("new/task"), b"task");
    let get = ["get", field(&shared, "ticket"), "sheet", "--overwrite"];
    let into_file = [&get[..], &["-o", "course/../new/task/"]].concat();
    run(&pupil, &into_file).fails(1, &[]);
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
fn a_renamed_copy_keeps_its_record_after_clean_and_a_download_to_its_old_name() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    rename(pupil.path("course"), pupil.path("maths")).unwrap();
    pupil.run(&["clean"]).fine();
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "maths");
    assert!(tree(&pupil.path("maths")) == tree(&teacher.path("course")));
    rename(pupil.path("maths"), pupil.path("old")).unwrap();
    update(&teacher, &pupil, "maths");
    pupil.run(&["undo", "old"]).fine();
    assert_eq!(pupil.read("old/sheet"), b"week 1");
}

#[test]
fn an_undo_says_what_it_cannot_find_after_a_folder_of_the_copy_was_renamed() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "first");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    pupil.write("course/week/task", "mine");
    for file in ["course/week/task", "course/week/added"] {
        teacher.write(file, "the second");
        update(&teacher, &pupil, "course");
    }
    rename(pupil.path("course/week"), pupil.path("course/first")).unwrap();
    for text in ["none of its files", "not restored: week/task"] {
        let undone = pupil.run(&["undo", "course"]).fine();
        assert!(undone.out.contains(text), "{undone:?}");
    }
}

#[test]
fn an_undo_names_the_files_that_were_taken_out_of_the_bin() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    teacher.write("course/sheet", "the second week");
    fs::remove_file(teacher.path("course/slides")).unwrap();
    update(&teacher, &pupil, "course");
    rename(pupil.path(".course.peerglass-bin/1/old"), pupil.path("old")).unwrap();
    let undone = pupil.run(&["undo", "course"]).fine();
    assert_eq!(undone.out.matches("not restored").count(), 2, "{undone:?}");
}

#[test]
fn an_update_that_makes_a_new_copy_inside_the_old_one_warns() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, _) = publish_to(&teacher, &pupil);
    for (copy, is_inside) in [("course", false), ("course/course", true)] {
        let updated = update(&teacher, &pupil, copy);
        assert_eq!(updated.err.contains("a new copy inside"), is_inside);
    }
}

#[test]
fn a_kept_copy_inside_itself_gets_a_warning_and_no_request_for_the_outer_one() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, _) = publish_to(&teacher, &pupil);
    let _keeper = node(&pupil, &[]);
    let keep = |flag, copy| {
        let said = keep(&pupil, &["teacher/course", flag, "-o", copy])
            .fine()
            .err;
        wait_until_complete(&pupil);
        said
    };
    for (copy, is_inside) in [
        ("course", false),
        ("course/course", true),
        ("course", false),
    ] {
        assert_eq!(keep("--update", copy).contains("goes inside"), is_inside);
    }
    for _ in ["while it is kept", "after its unshare"] {
        pupil.write("course/sheet", "mine");
        keep("--overwrite", "course");
        assert_eq!(pupil.read("course/sheet"), teacher.read("course/sheet"));
        pupil.run(&["unshare", "course"]).fine();
    }
}

#[test]
fn a_kept_copy_that_returns_in_place_of_a_newer_one_is_reported_and_then_updated() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, _) = publish_to(&teacher, &pupil);
    let _keeper = node(&pupil, &[]);
    let (copy, away) = (pupil.path("course"), pupil.path("disk/course"));
    let keep = || drop(keep(&pupil, &["teacher/course", "-o", "course"]).fine());
    let is_current = || copy.exists() && tree(&copy) == tree(&teacher.path("course"));
    keep();
    wait_until_complete(&pupil);
    fs::create_dir(pupil.path("disk")).unwrap();
    rename(&copy, &away).unwrap();
    pupil.run(&["undo", "course"]).fails(3, &["mount its disk"]);
    teacher.write("course/sheet", "the second week");
    share(&teacher, &["course", "--publish"]).fine();
    keep();
    until("a new copy has arrived", is_current);
    wait_until_complete(&pupil);
    fs::remove_dir_all(&copy).unwrap();
    rename(&away, &copy).unwrap();
    assert!(field(&kept(&pupil)[0], "problem").contains("before it was away"));
    keep();
    wait_until_complete(&pupil);
    assert!(is_current() && kept(&pupil)[0]["problem"].is_null());
}

#[test]
fn an_interrupted_update_moves_with_its_copy() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    pupil.write(".course.peerglass-update/new/sheet", "half");
    rename(pupil.path("course"), pupil.path("maths")).unwrap();
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "maths");
    assert!(!pupil.has(".course.peerglass-update") && !pupil.has(".maths.peerglass-update"));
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
    let undo = || assert_eq!(pupil.json(&["undo", "--json", "course"])["is_held"], false);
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
        teacher.write("course/videos/.DS_Store", "");
    }
    fs::remove_dir_all(&videos).unwrap();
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
fn an_update_writes_nothing_where_the_receivers_disk_would_hide_it() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    if Small::mount(&teacher.path("probe"), 64).is_none() {
        return test_support::skip(WHY);
    }
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let (week, disk) = (pupil.path("course/week"), pupil.path("disk"));
    rename(&week, &disk).unwrap();
    fs::create_dir(&week).unwrap();
    let mounted = Small::bind(&disk, &week);
    update(&teacher, &pupil, "course");
    drop(mounted);
    let updated = update(&teacher, &pupil, "course");
    assert!(updated.err.contains("is not mounted") && !updated.out.contains("you deleted"));
    teacher.write("course/week/task", "the second task");
    let shared = share(&teacher, &["course"]).fine().json();
    let get = ["get", "--update", field(&shared, "ticket"), "-o", "course"];
    run(&pupil, &get).fails(1, &["move its folder away"]);
    fs::remove_dir(&week).unwrap();
    run(&pupil, &get).fine();
    assert_eq!(pupil.text("course/week/task"), "the second task");
}

#[cfg(target_os = "linux")]
#[test]
fn a_part_on_another_disk_is_not_referred_to_the_copy_around_it() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    if Small::mount(&teacher.path("probe"), 64).is_none() {
        return test_support::skip(WHY);
    }
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let week = pupil.path("course/week");
    let _volume = Small::bind(&week, &week);
    let part = [
        "get",
        "--update",
        field(&shared, "ticket"),
        "week",
        "-o",
        "course/week",
    ];
    let said = run(&pupil, &part).fine().err;
    assert!(said.contains("nothing in it is removed\n"), "{said}");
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
    rename(&copy, pupil.path("moved")).unwrap();
    for week in ["week 22", "week 1"] {
        pupil.run(&["undo", "moved"]).fine();
        assert_eq!(pupil.read("moved/sheet"), week.as_bytes());
    }
    pupil.run(&["clean", "--bin", "moved"]).fine();
    pupil.run(&["clean", "--bin", "moved"]).fails(3, &[]);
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
