//! The bin: what goes there, what expires, and what an undo brings back.

use std::fs;
use std::ops::ControlFlow;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use peerglass_store::update::{
    Bin, Change, Doubt, Origin, Reverted, Update, UpdateError, expire, undo,
};
use peerglass_store::{Download, import};

use super::{Term, changes, text, write};
use crate::support::*;

impl Term {
    /// Returns a copy whose files hold their own names.
    pub(super) fn with(names: &[&str]) -> Self {
        let mut term = Self::new();
        term.options.hidden = true;
        names.iter().for_each(|it| write(&term.sender(), it, it));
        term.download(term.publish());
        term
    }

    fn bin(&self) -> PathBuf {
        self.out.with_file_name(".out.peerglass-bin")
    }

    /// Returns the sorted contents of the files in the bin.
    fn binned(&self) -> Vec<String> {
        let files = snapshot(&self.bin())
            .into_iter()
            .filter(|(at, _)| !at.ends_with("journal"));
        let mut all = Vec::from_iter(files.filter_map(|(_, it)| String::from_utf8(it?).ok()));
        all.sort();
        all
    }

    fn expire_after(&self, days: u64) {
        let now = self.sender().metadata().unwrap().modified().unwrap();
        expire(
            &Bin::of(&self.out),
            now + Duration::from_secs(days * 86_400),
        );
    }

    fn withdraw(&self, name: &str) {
        fs::remove_file(self.sender().join(name)).unwrap();
    }
}

#[test]
fn only_delivered_files_expire() {
    let term = Term::with(&["anchor", "delivered", "edited in the bin"]);
    write(&term.out, "photo", "original");
    write(&term.sender(), "photo", "original");
    term.update(term.publish());
    for name in ["photo", "delivered", "edited in the bin"] {
        term.withdraw(name);
    }
    term.update(term.publish());
    write(&term.bin(), "1/old/edited in the bin", "EDITED in the bin");
    write(&term.out, "anchor", "overwritten");
    term.download(term.publish());
    assert_eq!(term.bin().metadata().unwrap().mode() & 0o077, 0);
    term.expire_after(29);
    assert_eq!(
        term.binned(),
        ["EDITED in the bin", "delivered", "original", "overwritten"]
    );
    term.expire_after(31);
    assert_eq!(
        term.binned(),
        ["EDITED in the bin", "original", "overwritten"]
    );
    assert!(term.undo().is_none());
}

#[test]
fn earlier_operations_expire_by_size_and_the_last_does_not() {
    let term = Term::with(&["a", "large"]);
    for week in ["1", "2", "3"] {
        write(&term.sender(), "a", week);
        write(&term.sender(), "large", week);
        term.update(term.publish());
    }
    let grow = |name| {
        let file = fs::File::options().write(true).open(term.bin().join(name));
        file.unwrap().set_len(2 << 30).unwrap();
        term.expire_after(0);
        ["1/old/a", "2/old/a", "3/old/a"].map(|it| term.bin().join(it).exists())
    };
    // An operation that only adds must not make the last files expire.
    write(&term.sender(), "added", "4");
    term.update(term.publish());
    assert_eq!(grow("3/old/large"), [true; 3]);
    assert_eq!(grow("2/old/large"), [false, false, true]);
}

#[test]
fn an_undo_keeps_later_edits_and_a_second_goes_further_back() {
    let term = Term::with(&["a", "b"]);
    for week in ["1", "2"] {
        for name in ["a", "b", week] {
            write(&term.sender(), name, week);
        }
        term.update(term.publish());
    }
    write(&term.out, "b", "mine");
    let kept = Reverted::Kept(Some(term.bin().join("2/old/b")));
    assert_eq!(term.undo().unwrap().changes[Path::new("b")], kept);
    assert_eq!(
        ["a", "b", "1"].map(|it| text(&term.out, it)),
        ["1", "mine", "1"]
    );
    term.undo().unwrap();
    assert_eq!(["a", "b"].map(|it| text(&term.out, it)), ["a", "mine"]);
    assert_eq!(term.out.read_dir().unwrap().count(), 2);
    assert!(term.undo().is_none());
    assert_eq!(
        term.plan(term.publish()).unwrap().0.doubt(),
        Some(Doubt::Undone)
    );
}

#[test]
fn an_overwrite_leaves_an_equal_file_to_the_program_that_has_it_open() {
    let term = Term::with(&["edited", "open"]);
    write(&term.out, "edited", "mine");
    let open = fs::File::options().append(true).open(term.out.join("open"));
    term.download(term.publish());
    std::io::Write::write_all(&mut open.unwrap(), b" and more").unwrap();
    assert_eq!(text(&term.out, "open"), "open and more");
    assert_eq!(term.binned(), ["mine"]);
}

#[test]
fn a_version_under_another_published_name_is_doubted() {
    let term = Term::with(&["a"]);
    let plan = |name: &str| {
        write(&term.sender(), "a", name);
        let origin = Origin {
            name: Some(name.to_owned()),
            folder: Some(0),
            ..Origin::default()
        };
        let (tree, record) = (term.tree(term.publish()), term.records().load(&term.out));
        let go_on = &mut |_, _| ControlFlow::Continue(());
        Update::plan(&term.world.store, &term.out, tree, origin, record, go_on).unwrap()
    };
    let update = plan("chemistry");
    term.stage(&update);
    term.finish(update);
    assert_eq!(plan("chemistry/week").doubt(), None);
    assert_eq!(plan("art").doubt(), Some(Doubt::OtherName));
}

#[test]
fn a_file_that_another_update_has_brought_meanwhile_is_not_displaced() {
    let term = Term::with(&["task"]);
    write(&term.sender(), "task", "the second");
    let (update, _) = term.plan(term.publish()).unwrap();
    term.stage(&update);
    write(&term.out, "task", "the second");
    assert_eq!(changes(&term.finish(update)), []);
    assert!(!term.bin().exists());
    write(&term.sender(), "task", "the third one");
    let outcome = term.update(term.publish());
    assert_eq!(changes(&outcome), [("task", Change::Replaced)]);
}

#[test]
fn a_file_that_is_edited_during_an_update_is_not_moved() {
    let term = Term::with(&["old", "stays"]);
    fs::rename(term.sender().join("old"), term.sender().join("new")).unwrap();
    let root = term.publish();
    let (update, _) = term.plan(root).unwrap();
    write(&term.out, "old", "my work");
    assert_eq!(term.finish(update).left_out.len(), 1);
    let expected = [("new", Change::Added), ("old", Change::Kept)];
    assert_eq!(changes(&term.update(root)), expected);
    assert_eq!(
        ["new", "old"].map(|it| text(&term.out, it)),
        ["old", "my work"]
    );
}

#[test]
fn an_update_stops_if_its_copy_is_renamed_meanwhile_and_resumes_there() {
    for is_replaced in [false, true] {
        let mut term = Term::with(&["task", "stays"]);
        write(&term.sender(), "task", "the second");
        let root = term.publish();
        let (mut update, _) = term.plan(root).unwrap();
        term.stage(&update);
        let renamed = term.out.with_file_name("renamed");
        let applied = update.apply(&[], true, &mut || {
            if fs::rename(&term.out, &renamed).is_ok() && is_replaced {
                fs::create_dir(&term.out).unwrap();
            }
            ControlFlow::Continue(())
        });
        assert!(matches!(applied, Err(UpdateError::Replaced)));
        assert!(!term.out.join("task").exists());
        drop(update);
        term.out = renamed;
        assert_eq!(changes(&term.update(root)), [("task", Change::Replaced)]);
    }
}

#[test]
fn a_single_file_that_is_renamed_during_its_update_is_not_recreated() {
    let mut term = Term::new();
    fs::remove_dir(term.sender()).unwrap();
    fs::write(term.sender(), "the first").unwrap();
    term.download(term.publish());
    fs::write(term.sender(), "the second").unwrap();
    let root = term.publish();
    let (mut update, _) = term.plan(root).unwrap();
    term.stage(&update);
    let renamed = term.out.with_file_name("renamed");
    fs::rename(&term.out, &renamed).unwrap();
    let applied = update.apply(&[], true, &mut || ControlFlow::Continue(()));
    assert!(matches!(applied, Err(UpdateError::Replaced)));
    assert!(!term.out.exists());
    drop(update);
    term.out = renamed;
    assert_eq!(changes(&term.update(root)), [("", Change::Replaced)]);
}

#[test]
fn a_bin_is_listed_after_a_folder_above_its_copy_was_renamed() {
    let mut term = Term::new();
    let [old, new] = ["autumn", "archive"].map(|it| term.out.with_file_name(it));
    fs::create_dir_all(old.join("maths")).unwrap();
    term.out = old.join("maths/course");
    write(&term.sender(), "task", "the first");
    term.download(term.publish());
    write(&term.sender(), "task", "the second");
    term.update(term.publish());
    fs::rename(old, &new).unwrap();
    let bins = term.records().prune(UNIX_EPOCH);
    let copies = Vec::from_iter(bins.iter().map(Bin::copy));
    assert_eq!(copies, [new.join("maths/course").canonicalize().unwrap()]);
}

#[test]
fn an_incomplete_update_removes_nothing() {
    let term = Term::with(&["anchor", "draft"]);
    term.withdraw("draft");
    write(&term.sender(), "final", "final");
    let (mut update, _) = term.plan(term.publish()).unwrap();
    let outcome = update.apply(&["final".into()], false, &mut || ControlFlow::Continue(()));
    assert_eq!(changes(&outcome.unwrap()), []);
    drop(update);
    let expected = [("draft", Change::Removed), ("final", Change::Added)];
    assert_eq!(changes(&term.update(term.publish())), expected);
}

#[test]
fn what_the_sender_could_not_read_is_not_removed() {
    let term = Term::with(&["busy", "gone"]);
    term.withdraw("gone");
    let disturb = &mut |_| {
        write(&term.sender(), "busy", "written while it is read");
        ControlFlow::Continue(())
    };
    let source = &mut &term.world.source;
    let imported = import::import_path(&term.sender(), &term.options, source, disturb).unwrap();
    assert_eq!(imported.left_out.len(), 1);
    assert_eq!(
        changes(&term.update(imported.root)),
        [("gone", Change::Removed)]
    );
    assert_eq!(
        changes(&term.update(term.publish())),
        [("busy", Change::Replaced)]
    );
}

#[test]
fn a_repository_is_updated_whole_until_the_receiver_commits() {
    let term = Term::with(&["task", ".git/index", ".git/refs/main"]);
    let commit = |root: &Path, id: &str| {
        for name in ["index", "refs/main", &format!("objects/{id}")] {
            write(&root.join(".git"), name, id);
        }
    };
    write(&term.out, ".git/index", "refreshed");
    commit(&term.sender(), "2");
    term.update(term.publish());
    assert_eq!(snapshot(&term.out), snapshot(&term.sender()));
    commit(&term.out, "mine");
    let mine = snapshot(&term.out);
    commit(&term.sender(), "3");
    assert_eq!(
        changes(&term.update(term.publish())),
        [(".git", Change::Kept)]
    );
    assert_eq!(snapshot(&term.out), mine);
    term.undo().unwrap();
    assert_eq!(snapshot(&term.out), mine);
}

#[test]
fn an_original_stays_one_through_an_interrupted_move() {
    let term = Term::with(&["anchor"]);
    write(&term.out, "photo", "original");
    write(&term.sender(), "photo", "original");
    term.update(term.publish());
    fs::rename(term.sender().join("photo"), term.sender().join("moved")).unwrap();
    let kill = &mut || match term.out.join("moved").exists() {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    };
    assert!(
        term.plan(term.publish())
            .unwrap()
            .0
            .apply(&[], true, kill)
            .is_err()
    );
    term.withdraw("moved");
    term.update(term.publish());
    term.expire_after(31);
    assert_eq!(term.binned(), ["original"]);
}

#[test]
fn an_undo_does_not_skip_the_refilling_of_a_copy() {
    let term = Term::with(&["old"]);
    term.withdraw("old");
    term.update(term.publish());
    write(&term.sender(), "new", "new");
    term.update(term.publish());
    term.undo().unwrap();
    assert_eq!(term.out.read_dir().unwrap().count(), 0);
    fs::remove_dir(&term.out).unwrap();
    assert!(undo(&Bin::of(&term.out), &term.records()).is_err() && !term.out.exists());
    term.download(term.publish());
    assert!(term.undo().is_none());
}

#[test]
fn work_in_an_unfinished_download_goes_to_the_bin_and_the_senders_files_do_not() {
    for resumes in [true, false] {
        let term = Term::new();
        for name in ["longer", "same size", "untouched"] {
            write(&term.sender(), name, name);
        }
        let root = term.publish();
        let begin = || Download::begin(&term.world.store, root, &term.out, false, 0).unwrap();
        begin().fill(&term.world.source).unwrap();
        let work = [
            ("same size", "SAME SIZE"),
            ("longer", "longer now"),
            ("new/notes", "notes"),
        ];
        for (name, content) in work {
            write(&term.out.with_extension("part"), name, content);
        }
        if resumes {
            term.download(root);
            assert_eq!(snapshot(&term.out), snapshot(&term.sender()));
        } else {
            begin().abandon().unwrap();
        }
        assert_eq!(term.binned(), work.map(|it| it.1));
        term.expire_after(365);
        let saved = term.bin().join("part-1");
        assert_eq!(work.map(|it| text(&saved, it.0)), work.map(|it| it.1));
        assert_eq!(Bin::of(&term.out).size(), (3, 24));
        assert!(term.undo().is_none());
        for (name, _) in work {
            fs::remove_file(saved.join(name)).unwrap();
        }
        term.expire_after(0);
        assert!(!term.bin().exists());
    }
}

#[test]
fn an_edit_in_the_unfinished_download_of_one_file_goes_to_the_bin() {
    let cases = [
        ("NOTES", true, true),
        ("NOTES", false, true),
        ("notes and more", true, true),
        ("not", true, false),
        ("notes", false, false),
    ];
    for (content, resumes, is_edit) in cases {
        let term = Term::new();
        fs::remove_dir(term.sender()).unwrap();
        fs::write(term.sender(), "notes").unwrap();
        let root = term.publish();
        let begin = || Download::begin(&term.world.store, root, &term.out, false, 0).unwrap();
        begin().fill(&term.world.source).unwrap();
        fs::write(term.world.part(), content).unwrap();
        if resumes {
            term.download(root);
            assert_eq!(fs::read(&term.out).unwrap(), b"notes");
        } else {
            begin().abandon().unwrap();
        }
        assert!(!term.world.part().exists());
        let saved = term
            .bin()
            .join("part-1")
            .join(term.out.file_name().unwrap());
        assert_eq!(
            fs::read_to_string(saved).ok().as_deref(),
            is_edit.then_some(content)
        );
    }
}

#[test]
fn an_undo_puts_nothing_of_an_unfinished_download_into_the_copy() {
    for case in [
        "same version",
        "later version",
        "two updates",
        "abandoned",
        "resumed",
        "interrupted update",
    ] {
        let term = Term::with(&["anchor"]);
        let mut before = snapshot(&term.out);
        write(&term.sender(), "anchor", "replaced");
        write(&term.sender(), "report", "report");
        let root = term.publish();
        let begin = || Download::begin(&term.world.store, root, &term.out, true, 0).unwrap();
        begin().fill(&term.world.source).unwrap();
        // It cannot be told from an edit.
        write(&term.world.part(), "report", "damage");
        let bin = Bin::of(&term.out);
        let mark = bin.mark();
        match case {
            "same version" => drop(term.update(root)),
            "resumed" => {
                let download = begin();
                download.fill(&term.world.source).unwrap();
                download.finish().unwrap();
            }
            "interrupted update" => {
                let (mut update, _) = term.plan(root).unwrap();
                term.stage(&update);
                let proceed = &mut || ControlFlow::Continue(());
                update.apply(&[], false, proceed).unwrap();
                drop(update);
                begin().abandon().unwrap();
            }
            _ => {
                if case == "abandoned" {
                    begin().abandon().unwrap();
                }
                write(&term.sender(), "second", "second");
                term.update(term.publish());
            }
        }
        let saved = Vec::from_iter(bin.rescued_since(mark).flat_map(|it| it.paths));
        assert_eq!(saved, [Path::new("report")], "{case}");
        assert!(bin.rescued_since(bin.mark()).next().is_none(), "{case}");
        let displaced = bin.displaced_since(mark).unwrap().paths;
        assert_eq!(displaced, [Path::new("anchor")], "{case}");
        if case == "two updates" {
            before = snapshot(&term.out);
            write(&term.sender(), "third", "third");
            term.update(term.publish());
        }
        term.undo().unwrap();
        assert_eq!(snapshot(&term.out), before, "{case}");
        assert!(term.binned().iter().any(|it| it == "damage"), "{case}");
    }
}

#[test]
fn a_bin_is_neither_shared_nor_delivered() {
    let term = Term::with(&["a", ".a.peerglass-bin/1/old/a"]);
    assert_eq!(term.out.read_dir().unwrap().count(), 1);
    let file = term.world.import(b"a");
    let root = term
        .world
        .directory(&[(".peerglass-bin", file), ("a", file)]);
    assert_eq!(term.update(root).left_out.len(), 1);
    term.download(root);
    assert_eq!(term.out.read_dir().unwrap().count(), 1);
}

#[test]
fn only_the_users_links_in_an_unfinished_download_go_to_the_bin() {
    for resumes in [true, false] {
        let term = Term::new();
        write(&term.sender(), "a", "a");
        symlink("a", term.sender().join("theirs")).unwrap();
        let root = term.publish();
        let download = term.world.begin(root).unwrap();
        download.fill(&term.world.source).unwrap();
        for name in ["mine", "theirs"] {
            symlink("a", term.world.part().join(name)).unwrap();
        }
        if resumes {
            drop(download);
            term.download(root);
            assert_eq!(Bin::of(&term.out).size().0, 1);
        } else {
            download.abandon().unwrap();
        }
        let saved = term.bin().join("part-1/mine");
        assert_eq!(saved.read_link().unwrap(), Path::new("a"));
    }
}

#[test]
fn an_undo_reverts_the_record_of_an_overwrite_that_was_killed_after_its_renames() {
    let term = Term::with(&["a"]);
    write(&term.sender(), "a", "second");
    let root = term.publish();
    let killed = Download::begin(&term.world.store, root, &term.out, true, 0).unwrap();
    killed.fill(&term.world.source).unwrap();
    killed.finish().unwrap();
    drop(killed);
    term.download(root);
    assert_eq!(term.undo().unwrap().version, Some(root));
    assert_eq!(changes(&term.update(root)), [("a", Change::Replaced)]);
}
