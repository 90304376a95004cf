//! Mistakes of a teacher who republishes a folder, and of the pupils who fetch it.

use serde_json::{Value, json};

use super::keeping::{joining, keep, kept, wait_until_complete};
use super::{node, share};
use crate::support::{ALONE, Ended, Home, Running, field, tree, until};

pub(super) fn run(home: &Home, arguments: &[&str]) -> Ended {
    home.run(&[arguments, &ALONE].concat())
}

/// Returns the daemon of a teacher who publishes and lists `course`, and that share.
pub(super) fn publish_to(teacher: &Home, pupil: &Home) -> (Running, Value) {
    teacher.write("course/sheet", "week 1");
    teacher.write("course/slides", "slides");
    let daemon = node(teacher, &[]);
    let shared = share(teacher, &["--publish", "--listed", "course"])
        .fine()
        .json();
    run(pupil, &["follow", field(&shared, "ticket"), "teacher"]).fine();
    (daemon, shared)
}

#[test]
fn patterns_last_until_they_are_dropped() {
    let teacher = Home::new();
    teacher.write("course/sheet", "1");
    teacher.write("course/solutions/sheet", "22");
    let check = |arguments: &[&str], bytes: u64, words: &str| {
        let shared = share(&teacher, arguments).fine();
        assert_eq!(shared.json()["bytes"], bytes, "{shared:#?}");
        assert!(shared.err.contains(words), "{shared:#?}");
    };
    let excluding = ["course", "--exclude", "/solutions/"];
    let daemon = node(&teacher, &[]);
    check(&excluding, 1, "");
    daemon.kill();
    let _daemon = node(&teacher, &[]);
    check(&["./course/", "--publish"], 1, "patterns (/solutions/)");
    check(&["course"], 1, "--exclude '!*'");
    check(
        &["course", "--exclude", "*.bak"],
        1,
        "patterns (/solutions/)",
    );
    check(&["course", "--exclude", "!*"], 3, "");
    check(&["course"], 3, "");
    check(&excluding, 1, "");
    teacher.run(&["unshare", "course"]).fine();
    check(&["course"], 1, "patterns (/solutions/)");
}

#[cfg(unix)]
#[test]
fn exclusions_outlast_a_link_and_a_renamed_parent() {
    use std::fs::{remove_file, rename};
    use std::os::unix::fs::symlink;
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    let bytes = |arguments: &[&str]| share(&teacher, arguments).fine().json()["bytes"].clone();
    for folder in ["hidden", "moved", "v1", "v2", "renamed"] {
        teacher.write(&format!("{folder}/sheet"), "1");
        teacher.write(&format!("{folder}/week/.exam"), "secret");
    }
    assert_eq!(bytes(&["hidden", "--no-hidden"]), 1);
    // Unlike a pattern, the flag holds for one command, as in the released versions.
    assert_eq!(bytes(&["hidden"]), 7);

    symlink("v1", teacher.path("current")).unwrap();
    for folder in ["moved", "current/", "renamed"] {
        assert_eq!(bytes(&[folder, "--exclude", "/week/*"]), 1);
    }
    assert_eq!(bytes(&["v2", "--exclude", "*.tmp"]), 7);
    teacher.write("disk/sheet", "1");
    teacher.write("disk/week/.exam", "secret");
    std::fs::remove_dir_all(teacher.path("moved")).unwrap();
    symlink("disk", teacher.path("moved")).unwrap();
    remove_file(teacher.path("current")).unwrap();
    symlink("v2", teacher.path("current")).unwrap();
    remove_file(teacher.path("renamed/week/.exam")).unwrap();
    teacher.write("renamed/week/new", "secret");
    rename(teacher.path("renamed/week"), teacher.path("renamed/w1")).unwrap();
    for folder in ["moved", "v1/../current", "renamed"] {
        assert_eq!(bytes(&[folder]), 1, "{folder}");
    }
    teacher.write("renamed/w1/newer", "secret");
    assert_eq!(bytes(&["renamed"]), 1);
}

#[test]
fn patterns_apply_to_folders_above_and_below() {
    let teacher = Home::new();
    teacher.write("term/course/week/a.sol", "1");
    teacher.write("term/course2/sheet", "22");
    let _daemon = node(&teacher, &[]);
    share(&teacher, &["term/course", "--exclude", "*.sol"]).fine();
    for (arguments, inherits, bytes) in [
        (&["term/course/week"][..], true, 0),
        (&["term"], true, 2),
        (&["term/course"], false, 0),
        (&["term/course2"], false, 2),
        (&["term", "--exclude", "!*"], false, 3),
        (&["term", "--exclude", "*.sol"], true, 2),
    ] {
        let shared = share(&teacher, arguments).fine();
        assert_eq!(
            shared.err.contains("course (*.sol) apply"),
            inherits,
            "{shared:#?}"
        );
        assert_eq!(shared.json()["bytes"], bytes, "{shared:#?}");
    }
}

#[test]
fn a_mistaken_pattern_is_reported_before_anything_is_published() {
    let teacher = Home::new();
    for name in ["sheet", "a.bak", "b.bak", "key/1.sol", "key/2.sol"] {
        teacher.write(&format!("course/{name}"), name);
    }
    teacher.write("other/sheet", "1");
    let _daemon = node(&teacher, &[]);
    for flag in ["--publish", "--findable", "--listed"] {
        share(&teacher, &["course", flag, "--exclude", "/keys/"])
            .fails(2, &["/keys/", "matches nothing"]);
        share(&teacher, &["course", flag, "--exclude", "*.bak\nkey"])
            .fails(2, &["each of its lines"]);
    }
    let expanded = ["course", "--exclude", "key/1.sol", "course/key/2.sol"];
    share(&teacher, &expanded).fails(2, &["2.sol", "quote the pattern"]);
    assert_eq!(teacher.out(&["list", "--json"]), "");

    // One path has a match for each pattern, though `*.sol` has one only in an excluded folder.
    let patterns = ["/key/", "*.bak", "*.sol"].map(|it| ["--exclude", it]);
    let command = [
        "share",
        "--network",
        "private",
        "--publish",
        "course",
        "other",
    ];
    let shared = teacher
        .run(&[&command[..], &patterns.concat()].concat())
        .fine();
    assert!(
        shared.err.contains("course: 2 files and 1 folder"),
        "{shared:#?}"
    );
    assert!(shared.err.contains("other: 0 files and 0 folders"));
    let early = share(&teacher, &["course", "--exclude", "*.tmp", "--publish"]).fine();
    assert!(
        early.err.contains("\"*.tmp\" matches nothing"),
        "{early:#?}"
    );
    let saved = share(&teacher, &["course", "--exclude", "*.tmp", "--publish"]).fine();
    assert!(!saved.err.contains("matches nothing"), "{saved:#?}");
    for _ in 0..2 {
        let misspelt = share(&teacher, &["course", "--exclude", "/keys/"]).fine();
        assert!(misspelt.err.contains("matches nothing"), "{misspelt:#?}");
    }
    for pasted in ["*.bak\nkey", "!sheet\nkey"] {
        share(&teacher, &["course", "--exclude", pasted]).fine();
        share(&teacher, &["course", "--exclude", pasted, "--publish"])
            .fails(2, &["each of its lines"]);
    }
    share(&teacher, &["course", "course/sheet"]).fine();
}

#[test]
fn a_name_that_publishing_ignores_gets_a_warning() {
    let teacher = Home::new();
    teacher.write("ws25/sheet", "1");
    let _daemon = node(&teacher, &[]);
    for flag in ["--listed", "--publish", "--findable"] {
        for name in ["ws25", "course"] {
            let shared = share(&teacher, &["ws25", flag, "--name", name]).fine();
            let warns = flag != "--listed" && name != "ws25";
            let has_warned = shared.err.contains("published as \"ws25\"");
            assert_eq!(has_warned, warns, "{shared:#?}");
        }
    }
}

#[test]
fn the_publisher_learns_of_an_edited_file_and_of_an_unpublished_version() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    let warns = |arguments: &[&str]| {
        let shared = share(&teacher, arguments).fine();
        assert!(!shared.out.contains("published"), "{shared:#?}");
        shared.err.contains("add --publish")
    };
    assert!(!warns(&["course"]));
    teacher.write("course/sheet", "the second week");
    let _fetching = pupil.start(&[&["get", field(&shared, "ticket")][..], &ALONE].concat());
    until("the status names the file", || {
        teacher.out(&["status"]).contains("sheet has changed")
    });
    assert!(warns(&["course"]) && warns(&["course"]));
    teacher.write("other/course/sheet", "another subject");
    assert!(!warns(&["other/course"]));
    assert!(!warns(&["course", "--publish"]));
    assert_eq!(
        teacher.json(&["status", "--json"])["share_problems"],
        json!([])
    );
}

#[test]
fn a_published_name_is_found_once_needs_keep_and_leaves_an_occupied_folder_alone() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let _daemon = publish_to(&teacher, &pupil);
    let search = ["search", "--json", "--seconds", "2", &joining(&teacher)];
    let found = run(&pupil, &[&search[..], &["course"]].concat()).fine();
    // The listed folder, and its two published files.
    assert_eq!(found.out.lines().count(), 3, "{found:#?}");
    let found = run(&pupil, &[&search[..], &["sheet"]].concat()).fine();
    assert_eq!(found.out.lines().count(), 1, "{found:#?}");
    for flag in ["--yes", "--list", "--update"] {
        run(&pupil, &["get", flag, "teacher/course"]).fails(2, &["get --keep"]);
    }
    run(&pupil, &["get", "stranger/course"]).fails(2, &["not a CID"]);

    let _keeper = node(&pupil, &[]);
    pupil.write("mine/sheet", "mine");
    keep(&pupil, &["teacher/course", "-o", "mine"]).fine();
    until("it names the remedy", || {
        kept(&pupil)[0]["problem"].to_string().contains("--update")
    });
    assert_eq!(
        tree(&pupil.path("mine")),
        [("sheet".into(), b"mine".to_vec())]
    );
    keep(&pupil, &["teacher/course", "-o", "mine", "--update"]).fine();
    wait_until_complete(&pupil);
    assert_eq!(pupil.text("mine/sheet (your version)"), "mine");
}

#[test]
fn an_update_takes_the_copy_that_it_runs_in_and_names_a_copy_around_its_target() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    pupil.fetch(&shared, "outer");
    teacher.write("course/sheet", "the second week");
    let shared = share(&teacher, &["course"]).fine().json();
    let get = ["get", "--yes", field(&shared, "code"), &joining(&teacher)];
    let line = [&get[..], &ALONE].concat().join(" ");
    pupil
        .shell(&format!("cd course; peerglass {line} --update"))
        .end()
        .fine();
    assert!(tree(&pupil.path("course")) == tree(&teacher.path("course")));

    let into_outer = |flags: &[&str]| run(&pupil, &[&get[..], &["-o", "outer"], flags].concat());
    let says = "is an earlier download too";
    assert!(!into_outer(&["--overwrite"]).fine().err.contains(says));
    let printed = into_outer(&["--update"]).fine().err;
    assert!(printed.contains(&format!("outer {says}")), "{printed}");
    let nested = run(
        &pupil,
        &[&get[..], &["--overwrite", "-oouter/course"]].concat(),
    );
    assert!(nested.fine().err.contains(&format!("course {says}")));
    std::fs::remove_dir_all(pupil.path("outer/course")).unwrap();
    into_outer(&["--update"]).fine();
    assert!(tree(&pupil.path("outer")) == tree(&teacher.path("course")));
}

#[test]
fn a_named_path_is_shared_with_a_warning_although_it_is_excluded() {
    let teacher = Home::new();
    teacher.write("course/key/a", "1");
    teacher.write("exam", "2");
    let _daemon = node(&teacher, &[]);
    share(&teacher, &["course", "--exclude", "/key/"]).fine();
    std::fs::rename(teacher.path("course/key"), teacher.path("course/answers")).unwrap();
    for arguments in [&["course/answers"][..], &["exam", "--exclude", "ex*"]] {
        let shared = share(&teacher, arguments).fine();
        assert!(
            shared.err.contains("because you have named it"),
            "{shared:#?}"
        );
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_disk_with_only_lost_and_found_counts_as_empty() {
    use crate::full_disk::{Small, WHY};
    let (teacher, pupil) = (Home::new(), Home::new());
    let disks = ["plain", "kept"].map(|it| pupil.path(it));
    let [Some(_plain), Some(_kept)] = disks.each_ref().map(|it| Small::mount(it, 2048)) else {
        return test_support::skip(WHY);
    };
    for folder in ["plain", "kept", "mine"] {
        std::fs::create_dir_all(pupil.path(folder).join("lost+found")).unwrap();
    }
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    run(&pupil, &["get", field(&shared, "ticket"), "-o", "mine"]).fails(1, &["exists already"]);
    pupil.fetch(&shared, "plain");
    let _keeper = node(&pupil, &[]);
    keep(&pupil, &["teacher/course", "-o", "kept"]).fine();
    wait_until_complete(&pupil);
    for disk in &disks {
        assert!(disk.join("sheet").exists() && disk.join("lost+found").exists());
    }
}

#[test]
fn keeping_a_folder_inside_its_copy_names_the_commands_that_keep_the_copy() {
    let (teacher, pupil, stranger) = (Home::new(), Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    pupil.fetch(&shared, "course");
    teacher.write("course/sheet", "the second week");
    let shared = share(&teacher, &["course", "--publish"]).fine().json();
    let _keeper = node(&pupil, &[&joining(&teacher)]);
    let flags = format!("{} {}", joining(&teacher), ALONE.join(" "));
    let keep_inside = |source: &str| {
        let line = format!("cd course; peerglass get --yes --keep {source} {flags}");
        let printed = pupil.shell(&line).end().fine().err;
        let warning = printed.lines().find(|it| it.contains("goes inside"));
        warning.map(str::to_owned)
    };
    for source in [
        field(&shared, "ticket"),
        field(&shared, "code"),
        "teacher/course",
    ] {
        let warning = keep_inside(source).unwrap();
        wait_until_complete(&pupil);
        let inner = field(&kept(&pupil)[0], "path").to_owned();
        let parts = Vec::from_iter(warning.split('`'));
        pupil.shell(parts[1]).end().fine();
        std::fs::remove_dir_all(inner).unwrap();
        pupil.shell(parts[3]).end().fine();
        wait_until_complete(&pupil);
        assert!(tree(&pupil.path("course")) == tree(&teacher.path("course")));
        pupil.run(&["unshare", "course"]).fine();
    }
    teacher.write("extras/other", "1");
    share(&teacher, &["extras", "--publish"]).fine();
    assert_eq!(keep_inside("teacher/extras"), None);
    stranger.write("course/other", "1");
    let (_sharing, other) = stranger.share(&["course"]);
    assert_eq!(keep_inside(field(&other, "ticket")), None);
}

#[test]
fn a_renamed_folder_is_looked_for_only_in_what_is_shared() {
    let teacher = Home::new();
    teacher.write("course/key", "1");
    teacher.write("term/old/sheet", "22");
    let _daemon = node(&teacher, &[]);
    share(&teacher, &["course", "--exclude", "key"]).fine();
    std::fs::rename(teacher.path("course"), teacher.path("term/old/maths")).unwrap();
    let whole = share(&teacher, &["term"]).fine();
    assert!(whole.err.contains("maths (key) apply"), "{whole:#?}");
    assert_eq!(whole.json()["bytes"], 2);
    let part = share(&teacher, &["term", "--exclude", "/old/"]).fine();
    assert!(!part.err.contains("(key) apply"), "{part:#?}");
}

#[test]
fn a_warning_about_a_pattern_says_what_is_wrong_with_it() {
    let teacher = Home::new();
    let _daemon = node(&teacher, &[]);
    let cases: [(&[&str], u64, Option<&str>); 10] = [
        (&["/key/*", "!/key/a"], 3, None),
        (&["*", "!sheet"], 2, None),
        (&["*/"], 2, None),
        (&["/key/", "!/key/a"], 2, Some("has no effect")),
        (&["/key/*", "!/key/b"], 2, Some("has no effect")),
        (&["!/key/a", "/key/*"], 2, Some("has no effect")),
        (&["!sheet"], 3, Some("has no effect")),
        (&["*"], 0, Some("leave no data")),
        (&["key\nsheet"], 3, Some("each of its lines")),
        (&["key\rsheet"], 3, Some("each of its lines")),
    ];
    for (number, (patterns, bytes, expected)) in cases.into_iter().enumerate() {
        let folder = format!("course{number}");
        teacher.write(&format!("{folder}/key/a"), "1");
        teacher.write(&format!("{folder}/sheet"), "22");
        let mut arguments = vec![folder.as_str()];
        arguments.extend(patterns.iter().flat_map(|it| ["--exclude", *it]));
        let shared = share(&teacher, &arguments).fine();
        assert_eq!(shared.json()["bytes"], bytes, "{shared:#?}");
        for words in [
            "has no effect",
            "leave no data",
            "each of its lines",
            "you have named it",
        ] {
            assert_eq!(
                shared.err.contains(words),
                expected == Some(words),
                "{shared:#?}"
            );
        }
    }
}

#[test]
fn a_listing_does_not_look_like_a_failed_download_to_the_sender() {
    let (teacher, pupil) = (Home::new(), Home::new());
    let (_daemon, shared) = publish_to(&teacher, &pupil);
    run(&pupil, &["get", "--list", field(&shared, "ticket")]).fine();
    until("the status explains it", || {
        teacher.out(&["status"]).contains("listed or fetched files")
    });
}
