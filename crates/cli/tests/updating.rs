//! `get --update`, and choosing files: `get --list`, paths, patterns and `share --exclude`.
#![cfg(unix)]

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::*;

const MIB: usize = 1 << 20;

fn get<'a>(shared: &'a Value, arguments: &[&'a str]) -> Vec<&'a str> {
    let get = ["get", "--timeout", "20", field(shared, "ticket")];
    [&get[..], arguments, &ALONE[..]].concat()
}

fn names(folder: &Path) -> Vec<String> {
    let all = tree(folder).into_iter();
    all.map(|(path, _)| path.display().to_string()).collect()
}

#[test]
fn an_update_follows_the_sender_keeps_the_receivers_work_and_says_so() {
    let (teacher, pupil) = (Home::new(), Home::new());
    for name in ["slides", "answers", "both.txt", "old", "deleted"] {
        teacher.write(&format!("course/{name}"), name);
    }
    teacher.file("course/video/1", 3 * MIB);
    let (sharer, shared) = teacher.share(&["course"]);
    pupil.fetch(&shared, "course");
    sharer.interrupt().fine();
    for name in ["answers", "both.txt", "notes"] {
        pupil.write(&format!("course/{name}"), "mine");
    }
    fs::remove_file(pupil.path("course/deleted")).unwrap();
    for name in ["slides", "both.txt", "new"] {
        teacher.write(&format!("course/{name}"), "week 2");
    }
    fs::remove_file(teacher.path("course/old")).unwrap();
    fs::rename(teacher.path("course/video"), teacher.path("course/talks")).unwrap();
    let (sharer, shared) = teacher.share(&["course"]);

    pupil
        .run(&get(&shared, &["-o", "course"]))
        .fails(1, &["--update"]);
    pupil
        .run(&get(&shared, &["--update"]))
        .fails(2, &["earlier download with -o"]);
    pupil
        .run(&get(&shared, &["--update", "-o", "-"]))
        .fails(2, &["standard output"]);
    let by_code = [
        "get",
        "--yes",
        "--update",
        field(&shared, "code"),
        "-o",
        "course",
    ];
    let address = teacher.json(&["status", "--json"]);
    let joining = ["--bootstrap", address["addresses"][0].as_str().unwrap()];
    let printed = pupil.out(&[&by_code[..], &joining, &ALONE].concat());
    let expected = [
        "  added: new",
        "  replaced: slides",
        "  moved: video/1 to talks/1",
        "  removed: old",
        "  not restored: deleted, which you deleted",
        "  kept: answers, which you changed",
        "  conflict: both.txt; yours is now both (your version).txt",
    ];
    assert_eq!(Vec::from_iter(printed.lines().skip(1)), expected);
    sharer.interrupt().fine();
    for name in ["answers", "both (your version).txt", "notes"] {
        teacher.write(&format!("course/{name}"), "mine");
    }
    fs::remove_file(teacher.path("course/deleted")).unwrap();
    assert!(tree(&pupil.path("course")) == tree(&teacher.path("course")));
    assert!(!pupil.has(".course.peerglass-update") && !pupil.has("course/video"));
    assert_eq!(pupil.out(&["list", "--json"]), "");
}

#[test]
fn one_file_is_updated_and_an_overwrite_names_only_what_differed() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/same", "same");
    teacher.write("course/sheet.txt", "week 1");
    teacher.file("course/video/1", 2 * MIB);
    let (sharer, shared) = teacher.share(&["course"]);
    pupil.fetch(&shared, "course");
    pupil.out(&get(&shared, &["sheet.txt"]));
    sharer.interrupt().fine();
    teacher.write("course/sheet.txt", "week 2");
    fs::rename(teacher.path("course/video"), teacher.path("course/talks")).unwrap();
    let (_sharer, shared) = teacher.share(&["course"]);
    let replaced = |name| json!([{ "path": pupil.path(name), "kind": "replaced" }]);
    let fetched = pupil.json(&get(&shared, &["sheet.txt", "--update", "--json"]));
    assert_eq!(fetched["changes"], replaced("sheet.txt"));
    assert_eq!(pupil.text("sheet.txt"), "week 2");
    assert_eq!(fetched["bytes"], 6);
    let fetched = pupil.json(&get(&shared, &["-o", "course", "--overwrite", "--json"]));
    assert_eq!(fetched["changes"], replaced("course/sheet.txt"));
    assert!(fetched["bytes_received"].as_u64().unwrap() < 1000);
    assert!(pupil.read("course/talks/1") == teacher.read("course/talks/1"));
}

#[test]
fn a_path_updates_that_part_of_a_whole_copy_or_a_copy_of_that_part() {
    let (teacher, pupil) = (Home::new(), Home::new());
    for name in ["plan", "first/sheet"] {
        teacher.write(&format!("course/{name}"), "old");
    }
    let (sharer, shared) = teacher.share(&["course"]);
    pupil.fetch(&shared, "whole");
    pupil.out(&get(&shared, &["first", "-o", "part"]));
    sharer.interrupt().fine();
    let all = ["first/sheet", "plan", "second/sheet"];
    all.iter()
        .for_each(|name| teacher.write(&format!("course/{name}"), "new"));
    let (_sharer, shared) = teacher.share(&["course"]);
    for (path, out) in [
        ("second", "whole"),
        ("first/sheet", "whole"),
        ("first", "part"),
    ] {
        pupil.out(&get(&shared, &["--update", path, "-o", out]));
    }
    assert_eq!(names(&pupil.path("whole")), all);
    assert_eq!(
        all.map(|it| pupil.text(&format!("whole/{it}"))),
        ["new", "old", "new"]
    );
    assert_eq!(
        tree(&pupil.path("part")),
        [("sheet".into(), b"new".to_vec())]
    );
}

#[test]
fn a_copy_remembers_which_part_it_holds_whatever_its_entries_are_called() {
    let (teacher, pupil) = (Home::new(), Home::new());
    for name in ["README", "week/README", "week/draft", "week/code/a"] {
        teacher.write(&format!("course/{name}"), name);
    }
    let (sharer, shared) = teacher.share(&["course"]);
    pupil.out(&get(&shared, &["week", "-o", "part"]));
    pupil.out(&get(&shared, &["/README*", "-o", "whole"]));
    sharer.interrupt().fine();
    fs::remove_dir_all(teacher.path("course/week")).unwrap();
    for name in ["README", "sheet", "data/b"] {
        teacher.write(&format!("course/week/{name}"), "new");
    }
    let (_sharer, shared) = teacher.share(&["course"]);
    let update = |path, out| {
        pupil.out(&get(&shared, &["--update", path, "-o", out]));
        names(&pupil.path(out))
    };
    let expected = ["README", "code/a", "data/b", "draft"];
    assert_eq!(update("week/data", "part"), expected);
    assert_eq!(update("week", "part"), ["README", "data/b", "sheet"]);
    let expected = ["README", "week/README", "week/data/b", "week/sheet"];
    assert_eq!(update("week", "whole"), expected);
    assert_eq!(pupil.text("whole/README"), "README");
}

#[test]
fn a_new_folder_in_the_place_of_a_deleted_download_is_not_completed() {
    let (teacher, pupil) = (Home::new(), Home::new());
    teacher.write("course/sheet", "sheet");
    let (_sharer, shared) = teacher.share(&["course"]);
    pupil.fetch(&shared, "copy");
    fs::remove_dir_all(pupil.path("copy")).unwrap();
    pupil.write("copy/thesis", "mine");
    let again = get(&shared, &["-o", "copy"]);
    pupil.run(&again).fails(1, &["exists already"]);
    assert_eq!(names(&pupil.path("copy")), ["thesis"]);
}

#[test]
fn a_path_with_as_many_names_of_the_copy_as_the_whole_removes_nothing_outside_it() {
    let (teacher, pupil) = (Home::new(), Home::new());
    for name in ["README", "first/sheet"] {
        teacher.write(&format!("course/{name}"), "old");
    }
    let (sharer, shared) = teacher.share(&["course"]);
    pupil.fetch(&shared, "copy");
    sharer.interrupt().fine();
    pupil.write("copy/main.py", "mine");
    fs::remove_dir_all(teacher.path("course/first")).unwrap();
    for name in ["README", "main.py"] {
        teacher.write(&format!("course/second/{name}"), "new");
    }
    let (_sharer, shared) = teacher.share(&["course"]);
    pupil.out(&get(&shared, &["--update", "second", "-o", "copy"]));
    let expected = [
        "README",
        "first/sheet",
        "main.py",
        "second/README",
        "second/main.py",
    ];
    assert_eq!(names(&pupil.path("copy")), expected);
    assert_eq!(pupil.text("copy/README"), "old");
}

/// Returns the share of the second version of a folder of which `pupil` has the first, at `out`.
fn second_week(teacher: &Home, pupil: &Home, out: &str) -> (Running, Value) {
    let write = |week: &str| {
        teacher.write("course/large", noise(3 * MIB, week));
        (0..100).for_each(|n| teacher.write(&format!("course/small/{n}"), format!("{n} {week}")));
    };
    write("first");
    let (sharer, shared) = teacher.share(&["course"]);
    pupil.fetch(&shared, out);
    sharer.interrupt().fine();
    write("second");
    teacher.share(&["course"])
}

#[test]
fn an_update_that_is_killed_leaves_whole_files_and_resumes() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_sharer, shared) = second_week(&teacher, &pupil, "course");
    let (old, new) = (tree(&pupil.path("course")), tree(&teacher.path("course")));
    let command = get(&shared, &["--update", "-o", "course"]);
    let is_new = |name: &str| pupil.text(name).ends_with("second");
    for stage in ["new.part/large", "new", "none"] {
        let running = pupil.start(&command);
        until("it has come so far", || {
            pupil.has(&format!(".course.peerglass-update/{stage}")) || is_new("course/small/1")
        });
        running.kill();
        let now = tree(&pupil.path("course"));
        assert_eq!(now.len(), new.len());
        assert!(now.iter().all(|it| old.contains(it) || new.contains(it)));
    }
    pupil.out(&command);
    assert!(tree(&pupil.path("course")) == new && !pupil.has(".course.peerglass-update"));
}

#[cfg(target_os = "linux")]
#[test]
fn an_update_that_meets_a_full_disk_changes_nothing_and_resumes() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let small = pupil.path("small");
    let Some(_mounted) = Small::mount(&small, 8 << 10) else {
        return test_support::skip(WHY);
    };
    let (_sharer, shared) = second_week(&teacher, &pupil, "small/course");
    pupil.file("small/fill", 3 * MIB);
    let old = tree(&small.join("course"));
    let command = get(&shared, &["--update", "-o", "small/course"]);
    pupil.run(&command).fails(1, &["space"]);
    assert!(tree(&small.join("course")) == old);
    fs::remove_file(small.join("fill")).unwrap();
    pupil.out(&command);
    assert!(tree(&small.join("course")) == tree(&teacher.path("course")));
    // Nothing can be renamed into a mount point from beside it.
    pupil.out(&get(
        &shared,
        &["--update", "small/7", "small/8", "-o", "small"],
    ));
    assert_eq!(pupil.text("small/small/7"), "7 second");
    assert!(!pupil.has("small/.peerglass-update"));
}

#[cfg(target_os = "linux")]
#[test]
fn an_update_removes_nothing_while_the_bin_has_no_room() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let small = pupil.path("small");
    let Some(_mounted) = Small::mount(&small, 256) else {
        return test_support::skip(WHY);
    };
    teacher.write("course/sheet", "1");
    teacher.write("course/old", "22");
    let (sharer, shared) = teacher.share(&["course"]);
    pupil.fetch(&shared, "small/course");
    sharer.interrupt().fine();
    fs::remove_file(teacher.path("course/old")).unwrap();
    let (_sharer, shared) = teacher.share(&["course"]);
    fs::write(small.join("fill"), [1; 256 << 10]).unwrap_err();
    let command = get(&shared, &["--update", "-o", "small/course"]);
    pupil.run(&command).fails(1, &["space", "peerglass-bin"]);
    assert!(pupil.has("small/course/old"));
    fs::remove_file(small.join("fill")).unwrap();
    pupil.out(&command);
    assert!(!pupil.has("small/course/old"));
}

#[test]
fn files_are_excluded_listed_and_chosen_in_any_normal_form() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let shared = [
        "a[1].pdf",
        "cafe\u{301}/menu",
        "keep.tmp",
        "week/b.pdf",
        "week/key/1",
    ];
    for name in [
        &shared[..],
        &["key/1", "week/x.tmp", "re\u{301}sume\u{301}"],
    ]
    .concat()
    {
        teacher.write(&format!("course/{name}"), name);
    }
    teacher
        .run(&["share", "course", "--exclude", "[z-a]"])
        .fails(2, &["[z-a]"]);
    for pattern in ["course/key", "./course/key/"] {
        teacher
            .run(&["share", "course", "--exclude", pattern])
            .fails(2, &["write /key"]);
    }
    let patterns = ["*.tmp", "!keep.tmp", "./key/", "r\u{e9}sum\u{e9}"];
    let flags = patterns.map(|it| ["--exclude", it]).concat();
    let (_sharer, share) = teacher.share(&[&["course"], &flags[..]].concat());
    assert_eq!(share["bytes"], shared.concat().len());
    let listed = pupil.out(&get(&share, &["--list"]));
    let rows = shared.map(|it| format!("{:>9} B  {it}", it.len()));
    assert_eq!(Vec::from_iter(listed.lines()), rows);
    let listed = pupil.json(&get(&share, &["--list", "--json", "caf\u{e9}"]));
    assert_eq!(listed["path"], shared[1]);

    let choices: [(&[&str], &[usize]); 3] = [
        (&["*.pdf"], &[0, 3]),
        (&["caf\u{e9}/", "./week/key/1", "a[1].pdf"], &[0, 1, 4]),
        (&["week/*", "caf\u{e9}/m*"], &[1, 3, 4]),
    ];
    for (number, (arguments, chosen)) in choices.into_iter().enumerate() {
        let out = number.to_string();
        pupil.out(&get(&share, &[arguments, &["-o", &out]].concat()));
        assert_eq!(
            names(&pupil.path(&out)),
            Vec::from_iter(chosen.iter().map(|it| shared[*it]))
        );
    }
    for (path, name) in [("a[1].pdf", "a[1].pdf"), ("caf\u{e9}/menu", "menu")] {
        pupil.out(&get(&share, &[path]));
        assert!(pupil.text(name).ends_with(name));
    }
    let missing = get(&share, &["keep.tmp", "*.doc", "-o", "none"]);
    pupil.run(&missing).fails(3, &["*.doc", "--list"]);
    assert!(!pupil.has("none"));
    pupil.out(&get(&share, &["--update", "-o", "0"]));
    assert_eq!(names(&pupil.path("0")), shared);
}

#[test]
fn a_shared_file_is_listed_with_its_size() {
    for size in [0, 6, 2 * MIB] {
        let (teacher, pupil) = (Home::new(), Home::new());
        teacher.file("sheet", size);
        let (_sharer, shared) = teacher.share(&["sheet"]);
        let listed = pupil.json(&get(&shared, &["--list", "--json"]));
        assert_eq!(listed["bytes"], size);
    }
}
