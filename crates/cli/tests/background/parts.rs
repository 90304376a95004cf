//! Shares and copies that lie inside each other, or follow each other at one path.

use super::keeping::{keep, kept, wait_until_complete};
use super::moving::update;
use super::publishing::{publish_to, run};
use super::{node, share};
use crate::support::{Home, field, tree, until};

#[test]
fn the_ticket_of_an_ended_version_does_not_lead_to_what_is_excluded_now() {
    for (secret, flag) in [("key/a", "--exclude=/key/"), (".key", "--no-hidden")] {
        let (teacher, pupil) = (Home::new(), Home::new());
        teacher.file(&format!("course/{secret}"), 20_000);
        let (_daemon, first) = publish_to(&teacher, &pupil);
        teacher.write("course/sheet", "the second week");
        share(&teacher, &["course", "--publish", flag]).fine();
        let ticket = field(&first, "ticket");
        run(&pupil, &["get", ticket, secret, "-o", "x", "--timeout=1"]).fails(3, &[]);
        run(&pupil, &["get", "--list", ticket, "--timeout=1"]).fails(3, &[]);
    }
}

#[test]
fn a_share_above_or_below_that_has_an_excluded_file_is_named_and_stays_whole() {
    let outer = ["course", "--exclude=/week/key"];
    let inner = ["course/week", "--exclude=/key"];
    for (first, second) in [(outer[0], inner), (inner[0], outer)] {
        let (teacher, pupil) = (Home::new(), Home::new());
        teacher.file("course/week/key", 20_000);
        teacher.write("course/week/sheet", "1");
        let _daemon = node(&teacher, &[]);
        let whole = share(&teacher, &[first]).fine().json();
        let warnings = share(&teacher, &second).fine().err;
        assert!(warnings.contains(&format!("{first} still has what is left out")));
        pupil.fetch(&whole, "copy");
        assert!(tree(&pupil.path("copy")) == tree(&teacher.path(first)));
        teacher.run(&["unshare", first]).fine();
        assert!(!share(&teacher, &second).fine().err.contains("still has"));
    }
}

#[test]
fn a_part_of_a_copy_can_be_fetched_by_its_own_path_without_a_conflict() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/notes", "notes");
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let whole = &["--update", "-o", "course"][..];
    let folder = &["--update", "week", "-o", "course/week"][..];
    let file = &["--overwrite", "week/task", "-o", "course/week/"][..];
    let steps = [folder, whole, folder, file, folder, file, whole];
    pupil.write("course/week/notes", "mine");
    for (number, arguments) in steps.into_iter().enumerate() {
        for file in ["course/week/task", "course/week/added"] {
            teacher.write(file, "task".repeat(number + 2));
        }
        let shared = share(&teacher, &["course"]).fine().json();
        let command = [&["get", field(&shared, "ticket")], arguments].concat();
        let updated = run(&pupil, &command).fine();
        assert!(!updated.err.contains("conflict") && !updated.out.contains("conflict"));
        assert_eq!(
            pupil.read("course/week/task"),
            teacher.read("course/week/task")
        );
        assert_eq!(pupil.read("course/week/notes"), b"mine");
    }
}

#[test]
fn a_part_causes_no_conflict_after_an_undo_or_a_selection_elsewhere_in_the_copy() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let update = |text: &str, arguments: &[&str]| {
        teacher.write("course/sheet", text);
        teacher.write("course/week/task", text);
        let shared = share(&teacher, &["course"]).fine().json();
        let command = ["get", "--update", field(&shared, "ticket")];
        run(&pupil, &[&command, arguments].concat()).fine();
    };
    update("1", &["week", "-o", "course/week"]);
    update("22", &["sheet", "-o", "course"]);
    pupil.run(&["undo", "course"]).fine();
    update("333", &["-o", "course"]);
    assert!(tree(&pupil.path("course/week")) == tree(&teacher.path("course/week")));
}

#[test]
fn a_repeated_overwrite_of_one_file_can_be_undone() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    pupil.write("course/sheet", "mine");
    pupil.write("course/week/notes", "mine");
    for copy in ["course/week/..", "course/"] {
        let ticket = field(&shared, "ticket");
        run(&pupil, &["get", ticket, "sheet", "-o", copy, "--overwrite"]).fine();
    }
    pupil.run(&["undo", "course"]).fine();
    assert_eq!(pupil.read("course/sheet"), b"mine");
}

#[test]
fn an_undone_overwrite_of_one_file_is_no_edit_although_an_update_has_followed_it() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let first = tree(&pupil.path("course"));
    for file in ["course/sheet", "course/slides"] {
        teacher.write(file, "the second week");
    }
    let shared = share(&teacher, &["course"]).fine().json();
    let ticket = field(&shared, "ticket");
    let overwrite = ["get", ticket, "sheet", "-o", "course/", "--overwrite"];
    run(&pupil, &overwrite).fine();
    update(&teacher, &pupil, "course");
    for _ in 0..2 {
        pupil.run(&["undo", "course"]).fine();
    }
    assert!(tree(&pupil.path("course")) == first);
    update(&teacher, &pupil, "course");
    assert!(tree(&pupil.path("course")) == tree(&teacher.path("course")));
}

#[test]
fn what_is_undone_or_overwritten_by_another_path_is_no_edit_of_the_copy() {
    let part = ["--update", "week", "-o", "course/week"];
    for (arguments, undone) in [
        (&part[..], "course/week"),
        (&["--overwrite", "-o", "link/"], "course"),
    ] {
        let (teacher, pupil) = (Home::new(), Home::new());
        teacher.write("course/week/task", "task");
        let (_daemon, shared) = publish_to(&teacher, &pupil);
        pupil.fetch(&shared, "course");
        std::os::unix::fs::symlink("course", pupil.path("link")).unwrap();
        teacher.write("course/week/task", "the second task");
        let shared = share(&teacher, &["course"]).fine().json();
        run(
            &pupil,
            &[&["get", field(&shared, "ticket")], arguments].concat(),
        )
        .fine();
        update(&teacher, &pupil, "course");
        pupil.run(&["undo", undone]).fine();
        assert_eq!(pupil.read("course/week/task"), b"task");
        update(&teacher, &pupil, "course");
        assert_eq!(pupil.read("course/week/task"), b"the second task");
    }
}

#[test]
fn an_undo_of_a_copy_begins_with_the_part_that_was_overwritten_last() {
    for (part, out, copy) in [
        ("week", "course/week", "course"),
        ("week", "course/week", "renamed"),
        ("week/task", "link/", "renamed"),
        ("other", "course/week", "course"),
    ] {
        let (teacher, pupil) = (Home::new(), Home::new());
        teacher.write("course/week/task", "task");
        let (_daemon, shared) = publish_to(&teacher, &pupil);
        pupil.fetch(&shared, "course");
        std::os::unix::fs::symlink("course/week", pupil.path("link")).unwrap();
        teacher.write("course/sheet", "the second week");
        update(&teacher, &pupil, "course");
        pupil.write("course/week/task", "mine");
        teacher.write("course/other/task", "another task");
        let shared = share(&teacher, &["course"]).fine().json();
        let ticket = field(&shared, "ticket");
        run(&pupil, &["get", ticket, part, "--overwrite", "-o", out]).fine();
        std::fs::rename(pupil.path("course"), pupil.path(copy)).unwrap();
        for sheet in ["the second week", "week 1"] {
            pupil.run(&["undo", copy]).fine();
            assert_eq!(pupil.text(&format!("{copy}/week/task")), "mine");
            assert_eq!(pupil.text(&format!("{copy}/sheet")), sheet);
        }
    }
}

#[test]
fn the_bin_of_a_part_stays_with_its_copy_when_two_copies_swap_names() {
    for undone in [["a", "b"], ["b/week", "a/week"]] {
        let (teacher, pupil) = (Home::new(), Home::new());
        teacher.write("course/week/task", "task");
        let (_daemon, shared) = publish_to(&teacher, &pupil);
        for copy in ["a", "b"] {
            pupil.fetch(&shared, copy);
            pupil.write(&format!("{copy}/week/task"), copy);
            let (ticket, part) = (field(&shared, "ticket"), format!("{copy}/week"));
            run(&pupil, &["get", ticket, "week", "--overwrite", "-o", &part]).fine();
        }
        for (from, to) in [("a", "c"), ("b", "a"), ("c", "b")] {
            std::fs::rename(pupil.path(from), pupil.path(to)).unwrap();
        }
        for copy in undone {
            pupil.run(&["undo", copy]).fine();
        }
        assert_eq!(pupil.text("a/week/task"), "b");
        assert_eq!(pupil.text("b/week/task"), "a");
    }
}

#[test]
fn a_part_that_takes_the_name_of_its_copy_has_one_record() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    let part = [field(&shared, "ticket"), "--update", "--data-dir=data"];
    let get = |arguments: &[&str]| run(&pupil, &[&["get"][..], &part, arguments].concat()).fine();
    get(&["-ocourse"]);
    get(&["week", "-ocourse/week"]);
    for (from, to) in [("course", "old"), ("old/week", "course")] {
        std::fs::rename(pupil.path(from), pupil.path(to)).unwrap();
    }
    assert!(!get(&["week", "-ocourse"]).err.contains("no record"));
    assert_eq!(tree(&pupil.path("data/download-records")).len(), 2);
}

#[test]
fn a_part_that_goes_to_another_place_of_its_copy_gets_a_warning() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/sheet", "of that week");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let get = ["get", field(&shared, "ticket"), "week/sheet", "--overwrite"];
    for (out, is_misplaced) in [
        ("course", false),
        ("course/week/sheet", false),
        ("elsewhere", false),
        ("course/sheet", true),
    ] {
        let said = run(&pupil, &[&get[..], &["-o", out]].concat()).fine().err;
        assert_eq!(
            said.contains("the download has it at"),
            is_misplaced,
            "{out}"
        );
    }
}

#[test]
fn no_bin_is_emptied_at_a_path_whose_copy_has_just_been_replaced() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    std::fs::create_dir(pupil.path("other")).unwrap();
    for (copy, work) in [("course", "junk"), ("other/course", "an essay")] {
        pupil.fetch(&shared, copy);
        pupil.write(&format!("{copy}/sheet"), work);
        let ticket = field(&shared, "ticket");
        run(&pupil, &["get", ticket, "--overwrite", "-o", copy]).fine();
    }
    std::fs::remove_dir_all(pupil.path("course")).unwrap();
    std::fs::rename(pupil.path("other/course"), pupil.path("course")).unwrap();
    let refused = pupil.run(&["clean", "--bin", "course"]);
    refused.fails(1, &["either bin may be meant"]);
    let listed = pupil.json(&["clean", "--json"])["bins"].clone();
    assert_eq!([&listed[0]["bytes"], &listed[1]["bytes"]], [8, 4]);
    pupil
        .run(&["clean", "--bin", field(&listed[1], "path")])
        .fine();
    pupil.run(&["undo", "course"]).fine();
    assert_eq!(pupil.text("course/sheet"), "an essay");
}

#[test]
fn a_part_is_updated_without_a_conflict_after_its_overwrite_was_undone() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    teacher.write("course/week/task", "the second task");
    let shared = share(&teacher, &["course"]).fine().json();
    let part = ["get", field(&shared, "ticket"), "week", "-ocourse/week"];
    run(&pupil, &[&part[..], &["--overwrite"]].concat()).fine();
    pupil.run(&["undo", "course"]).fine();
    run(&pupil, &[&part[..], &["--update"]].concat()).fine();
    assert!(tree(&pupil.path("course/week")) == tree(&teacher.path("course/week")));
}

#[cfg(target_os = "linux")]
#[test]
fn an_undo_waits_until_a_disk_in_its_copy_is_unmounted() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    for file in ["course/sheet", "course/week/task", "course/year"] {
        teacher.write(file, "the second week");
    }
    update(&teacher, &pupil, "course");
    let disk = pupil.path("course/week");
    std::fs::remove_dir_all(&disk).unwrap();
    let Some(mounted) = Small::mount(&disk, 256) else {
        return test_support::skip(WHY);
    };
    pupil.run(&["undo", "course"]).fails(1, &["unmount it"]);
    assert_eq!(pupil.text("course/year"), "the second week");
    drop(mounted);
    pupil.run(&["undo", "course"]).fine();
    assert_eq!(pupil.text("course/week/task"), "task");
    assert_eq!(pupil.text("course/sheet"), "week 1");
}

#[test]
fn emptying_the_bin_of_a_copy_names_the_bin_of_a_part_and_leaves_it() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    pupil.write("course/week/task", "mine");
    let ticket = field(&shared, "ticket");
    run(
        &pupil,
        &["get", ticket, "week", "--overwrite", "-ocourse/week"],
    )
    .fine();
    let says = "week has a bin of its own";
    pupil.run(&["clean", "--bin", "course"]).fails(3, &[says]);
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "course");
    std::fs::rename(pupil.path("course"), pupil.path("maths")).unwrap();
    let cleaned = pupil.run(&["clean", "--bin", "maths"]).fine();
    assert!(cleaned.err.contains(says), "{cleaned:?}");
    pupil.run(&["undo", "maths"]).fine();
    assert_eq!(pupil.text("maths/week/task"), "mine");
}

#[test]
fn a_part_and_then_its_copy_can_be_undone_without_a_conflict() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    for file in ["course/week/task", "course/sheet"] {
        teacher.write(file, "the second week");
    }
    let shared = share(&teacher, &["course"]).fine().json();
    let part = [
        "get",
        field(&shared, "ticket"),
        "week",
        "--update",
        "-o",
        "course/week",
    ];
    run(&pupil, &part).fine();
    update(&teacher, &pupil, "course");
    for copy in ["course/week", "course"] {
        pupil.run(&["undo", copy]).fine();
    }
    update(&teacher, &pupil, "course");
    assert_eq!(pupil.read("course/week/task"), b"the second week");
}

#[test]
fn keeping_a_file_inside_its_kept_folder_gets_a_warning() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, _) = publish_to(&teacher, &pupil);
    let _keeper = node(&pupil, &[]);
    keep(&pupil, &["teacher/course", "-o", "course"]).fine();
    wait_until_complete(&pupil);
    let part = ["teacher/course/sheet", "-o", "course/sheet", "--overwrite"];
    assert!(keep(&pupil, &part).fine().err.contains("is kept already"));
    pupil.run(&["unshare", "course/sheet"]).fine();
    let misplaced = ["teacher/course/sheet", "-o", "course/slides", "--overwrite"];
    assert!(keep(&pupil, &misplaced).fine().err.contains("has it at"));
    pupil.run(&["unshare", "course/slides"]).fine();
    assert_eq!(kept(&pupil).len(), 1);
}

#[test]
fn keeping_a_part_in_place_of_its_folder_gets_a_warning_that_says_how_to_go_back() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    let (_daemon, _) = publish_to(&teacher, &pupil);
    let _keeper = node(&pupil, &[]);
    keep(&pupil, &["teacher/course", "-o", "course"]).fine();
    wait_until_complete(&pupil);
    let part = ["teacher/course/week", "-o", "course", "--overwrite"];
    let said = keep(&pupil, &part).fine().err;
    let (_, advice) = said.split_once("all of it again, run `").unwrap();
    let (command, _) = advice.split_once('`').unwrap();
    pupil.shell(command).end().fine();
    until(
        "the whole is kept",
        || matches!(&kept(&pupil)[..], [it] if it["name"] == "teacher/course"),
    );
}

#[test]
fn the_update_of_a_part_says_how_to_remove_what_the_sender_has_removed() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "task");
    teacher.write("course/week/draft", "draft");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    std::fs::remove_file(teacher.path("course/week/draft")).unwrap();
    let shared = share(&teacher, &["course"]).fine().json();
    let part = ["get", "--update", field(&shared, "ticket"), "week", "-o"];
    let update = |out: &str| run(&pupil, &[&part[..], &[out]].concat()).fine().err;
    let said = update("course/week");
    let (_, advice) = said.split_once("around it to -o: ").unwrap();
    update(advice.lines().next().unwrap());
    assert!(tree(&pupil.path("course/week")) == tree(&teacher.path("course/week")));
}

#[test]
fn status_says_that_a_download_lacks_a_file_that_was_edited_since_in_long_tier() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, _) = publish_to(&teacher, &pupil);
    teacher.write("course/sheet", "not yet published");
    let _keeper = node(&pupil, &[]);
    keep(&pupil, &["teacher/course"]).fine();
    until("it has a problem", || !kept(&pupil)[0]["problem"].is_null());
    assert!(field(&kept(&pupil)[0], "problem").contains("no block has arrived"));
    share(&teacher, &["course", "--publish"]).fine();
    until("it is complete", || kept(&pupil)[0]["state"] == "complete");
    assert!(kept(&pupil)[0]["problem"].is_null());
}

#[test]
fn an_undo_takes_back_what_an_ordinary_download_has_added_since_an_update() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let mut versions = Vec::new();
    for (file, flags) in [("course/sheet", &["--update"][..]), ("course/new/a", &[])] {
        versions.push(tree(&pupil.path("course")));
        teacher.write(file, "the second week");
        let shared = share(&teacher, &["course"]).fine().json();
        let get = ["get", field(&shared, "ticket"), "-o", "course"];
        run(&pupil, &[&get, flags].concat()).fine();
    }
    while let Some(earlier) = versions.pop() {
        pupil.run(&["undo", "course"]).fine();
        assert!(tree(&pupil.path("course")) == earlier);
    }
}

#[test]
fn an_undo_changes_nothing_if_its_data_directory_has_no_record_or_an_older_one() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    let before = tree(&pupil.path("course"));
    let get = ["get", field(&shared, "ticket"), "-o", "course"];
    run(&pupil, &[&get[..], &["--data-dir", "other"]].concat()).fine();
    teacher.write("course/sheet", "the second week");
    teacher.write("course/added", "new");
    update(&teacher, &pupil, "course");
    for directory in ["other", "unused"] {
        let refused = pupil.run(&["undo", "course", "--data-dir", directory]);
        refused.fails(1, &["has no record of its last change"]);
    }
    pupil.run(&["undo", "course"]).fine();
    assert!(tree(&pupil.path("course")) == before);
}

#[cfg(target_os = "linux")]
#[test]
fn an_undo_takes_back_no_addition_of_a_download_whose_journal_has_filled_the_disk() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let disk = pupil.path("disk");
    let Some(_disk) = Small::mount(&disk, 256) else {
        return test_support::skip(WHY);
    };
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "disk/course");
    teacher.write("course/sheet", "the second week");
    update(&teacher, &pupil, "disk/course");
    // On a tmpfs, empty files take no space, but their steps in the journal do.
    for number in 0..100 {
        teacher.write(&format!("course/{number:0200}"), "");
    }
    pupil.write("disk/room", [0; 8192]);
    std::fs::write(disk.join("fill"), vec![0; 256 << 10]).unwrap_err();
    std::fs::remove_file(disk.join("room")).unwrap();
    pupil.fetch(&share(&teacher, &["course"]).fine().json(), "disk/course");
    std::fs::remove_file(disk.join("fill")).unwrap();
    pupil.run(&["undo", "disk/course"]).fine();
    teacher.write("course/sheet", "week 1");
    assert!(tree(&disk.join("course")) == tree(&teacher.path("course")));
}

#[test]
fn an_ordinary_download_adds_the_twin_of_an_edited_file() {
    for size in [10, (1 << 20) + 10] {
        let (teacher, pupil) = (Home::new(), Home::new());
        let mut content = teacher.file("course/a/config", size);
        let (_daemon, shared) = publish_to(&teacher, &pupil);
        pupil.fetch(&shared, "course");
        teacher.write("course/b/c/d/config", &content);
        content[size - 1] ^= 1;
        pupil.write("course/a/config", &content);
        let shared = share(&teacher, &["course"]).fine().json();
        let get = ["get", field(&shared, "ticket"), "-o", "course"];
        run(&pupil, &get).fails(1, &["1 entry is left out"]);
        assert!(tree(&pupil.path("course/b")) == tree(&teacher.path("course/b")));
        assert!(pupil.read("course/a/config") == content);
    }
}

#[test]
fn an_update_leaves_a_part_of_another_share_alone() {
    let (teacher, pupil) = (Home::new(), Home::new());
    for folder in ["course", "other"] {
        teacher.write(&format!("{folder}/extras/LICENSE"), "the same");
    }
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    teacher.write("other/extras/song", "song");
    let other = share(&teacher, &["other"]).fine().json();
    let ticket = field(&other, "ticket");
    run(
        &pupil,
        &["get", ticket, "extras", "--overwrite", "-ocourse/extras"],
    )
    .fine();
    let ticket = field(&shared, "ticket");
    run(&pupil, &["get", "--update", ticket, "-o", "course"]).fine();
    assert_eq!(pupil.read("course/extras/song"), b"song");
}

#[test]
fn an_update_of_a_part_removes_nothing_that_the_copy_around_it_has_brought() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/maths", "1");
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    teacher.write("other/week/physics", "2");
    let other = share(&teacher, &["other"]).fine().json();
    let ticket = field(&other, "ticket");
    run(
        &pupil,
        &["get", "--update", ticket, "week", "-o", "course/week"],
    )
    .fine();
    assert_eq!(pupil.read("course/week/maths"), b"1");
}

#[test]
fn an_earlier_update_of_a_part_does_not_take_a_restored_file_for_the_senders() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/week/task", "first");
    let (_daemon, first) = publish_to(&teacher, &pupil);
    pupil.fetch(&first, "course");
    let part = ["get", "--update", field(&first, "ticket"), "week"];
    run(&pupil, &[&part[..], &["-o", "course/week"]].concat()).fine();
    teacher.write("course/week/task", "the second");
    let second = share(&teacher, &["course"]).fine().json();
    let whole = ["get", "--update", field(&second, "ticket"), "-o", "course"];
    run(&pupil, &whole).fine();
    pupil.write("course/week/task", "first");
    run(&pupil, &whole).fine();
    assert_eq!(pupil.read("course/week/task"), b"first");
}

#[test]
fn an_undone_version_is_held_although_one_of_its_files_is_fetched() {
    for flag in ["--overwrite", "--update"] {
        let (teacher, pupil) = (Home::new(), Home::new());
        teacher.write("course/task", "task");
        let (_daemon, _) = publish_to(&teacher, &pupil);
        let keeper = node(&pupil, &[]);
        keep(&pupil, &["teacher/course", "-o", "course"]).fine();
        wait_until_complete(&pupil);
        for file in ["course/sheet", "course/task"] {
            teacher.write(file, "the second week");
        }
        let shared = share(&teacher, &["course", "--publish"]).fine().json();
        until("the version has arrived", || {
            let kept = &kept(&pupil)[0];
            kept["cid"] == shared["cid"] && kept["state"] == "complete"
        });
        pupil.run(&["undo", "course"]).fine();
        keeper.interrupt().fine();
        let ticket = field(&shared, "ticket");
        run(&pupil, &["get", ticket, "task", "-o", "course/", flag]).fine();
        let _keeper = node(&pupil, &[]);
        until("the daemon has decided", || {
            let kept = &kept(&pupil)[0];
            kept["state"] == "complete" || kept["problem"].is_string()
        });
        assert!(field(&kept(&pupil)[0], "problem").contains("undone"));
        assert_eq!(pupil.text("course/task"), "the second week");
        assert_eq!(pupil.text("course/sheet"), "week 1");
    }
}

#[test]
fn an_undone_version_is_held_although_an_ordinary_download_had_begun_it() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, first) = publish_to(&teacher, &pupil);
    pupil.fetch(&first, "course");
    teacher.write("course/sheet", "the second week");
    let second = share(&teacher, &["course", "--publish"]).fine().json();
    run(&pupil, &["get", field(&second, "ticket"), "-o", "course"]).fails(1, &[]);
    let _keeper = node(&pupil, &[]);
    keep(&pupil, &["teacher/course", "--update", "-o", "course"]).fine();
    wait_until_complete(&pupil);
    assert_eq!(pupil.json(&["undo", "--json", "course"])["is_held"], true);
    until("it is held", || kept(&pupil)[0]["problem"].is_string());
    assert_eq!(pupil.read("course/sheet"), b"week 1");

    // Once the version is taken, undoing a mere overwrite holds nothing.
    for flag in ["--update", "--overwrite"] {
        keep(&pupil, &["teacher/course", flag, "-o", "course"]).fine();
        wait_until_complete(&pupil);
        pupil.write("course/slides", "mine");
    }
    assert_eq!(pupil.json(&["undo", "--json", "course"])["is_held"], false);
    wait_until_complete(&pupil);
}

#[test]
fn a_deleted_exclusion_of_a_share_below_withholds_no_namesake() {
    let teacher = Home::new();
    teacher.write("course/README", "1");
    teacher.write("course/week/README", "22");
    let _daemon = node(&teacher, &[]);
    share(&teacher, &["course/week", "--exclude=/README"]).fine();
    std::fs::remove_file(teacher.path("course/week/README")).unwrap();
    assert_eq!(share(&teacher, &["course"]).fine().json()["bytes"], 1);
}
