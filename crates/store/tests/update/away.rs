//! Copies that are away while another download goes to their path.

use std::fs;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use peerglass_store::update::Change;

use super::{Term, changes, text, write};

impl Term {
    /// Moves the copy out of its directory, where it would be found.
    fn take_away(&self, name: &str) -> PathBuf {
        let disk = self.out.with_file_name("disk");
        fs::create_dir_all(&disk).unwrap();
        fs::rename(&self.out, disk.join(name)).unwrap();
        disk.join(name)
    }

    fn records_directory(&self) -> PathBuf {
        self.world.store.dir().join("download-records")
    }
}

#[test]
fn a_copy_that_was_away_during_a_download_to_its_path_gets_what_it_has_missed() {
    for leaves_empty_folder in [false, true] {
        let term = Term::with(&["task", "answer"]);
        let first = term.publish();
        write(&term.out, "answer", "mine");
        let away = term.take_away("away");
        write(&term.sender(), "task", "the second");
        write(&term.sender(), "new", "");
        let second = term.publish();
        if leaves_empty_folder {
            fs::create_dir(&term.out).unwrap();
            // An attempt that fails must not spoil the record.
            let (mut update, _) = term.plan(second).unwrap();
            update
                .apply(&[], true, &mut || ControlFlow::Break(()))
                .unwrap_err();
            drop(update);
            term.update(second);
        } else {
            term.download(second);
        }
        let other = term.take_away("other");
        fs::rename(&away, &term.out).unwrap();
        assert_eq!(term.records().version(&term.out), Some(first));
        write(&term.sender(), "third", "");
        let third = term.publish();
        let added = ("third", Change::Added);
        let missed = [
            ("answer", Change::Kept),
            ("new", Change::Added),
            ("task", Change::Replaced),
        ];
        assert_eq!(
            changes(&term.update(third)),
            [&missed[..], std::slice::from_ref(&added)].concat()
        );
        fs::rename(&term.out, &away).unwrap();
        fs::rename(&other, &term.out).unwrap();
        assert_eq!(changes(&term.update(third)), [added]);
    }
}

#[test]
fn each_of_several_copies_that_have_had_one_path_keeps_its_record_at_another() {
    let mut term = Term::with(&["task"]);
    let mut copies = Vec::new();
    for week in ["1", "22", "333"] {
        copies.push(term.take_away(week));
        write(&term.sender(), "task", week);
        term.download(term.publish());
    }
    let root = term.publish();
    for copy in copies {
        term.out = copy;
        assert_eq!(changes(&term.update(root)), [("task", Change::Replaced)]);
    }
}

#[test]
fn the_update_of_a_successor_is_not_undone_on_the_copy_that_returns() {
    let term = Term::with(&["task"]);
    let away = term.take_away("away");
    write(&term.sender(), "task", "the second");
    term.download(term.publish());
    // The next steps may fall into the same tick of the clock.
    for record in term.records_directory().read_dir().unwrap() {
        let record = fs::File::open(record.unwrap().path()).unwrap();
        record.set_modified(UNIX_EPOCH).unwrap();
    }
    write(&term.sender(), "task", "the third");
    term.update(term.publish());
    term.take_away("successor");
    fs::rename(away, &term.out).unwrap();
    assert!(term.undo().is_none());
    assert_eq!(text(&term.out, "task"), "task");
}

#[test]
fn the_update_of_a_copy_is_not_undone_on_its_successor() {
    let term = Term::with(&["task"]);
    write(&term.sender(), "task", "the second");
    let second = term.publish();
    term.update(second);
    let first = term.take_away("first");
    fs::create_dir(&term.out).unwrap();
    term.update(second);
    let successor = term.take_away("successor");
    fs::rename(first, &term.out).unwrap();
    term.update(second);
    term.take_away("first");
    fs::rename(successor, &term.out).unwrap();
    assert!(term.undo().is_none());
}

#[test]
fn the_update_of_a_copy_is_not_undone_in_an_occupied_folder_that_takes_its_place() {
    for is_update in [false, true] {
        let term = Term::with(&["task"]);
        write(&term.sender(), "task", "the second");
        let second = term.publish();
        term.update(second);
        term.take_away("first");
        write(&term.out, "mine", "mine");
        match is_update {
            true => drop(term.update(second)),
            false => term.download(second),
        }
        term.undo().unwrap();
        assert!(term.undo().is_none() && !term.out.join("task").exists());
    }
}

#[test]
fn a_copy_gets_what_its_duplicate_has_got_in_its_place() {
    let term = Term::with(&["task"]);
    let away = term.take_away("away");
    write(&term.out, "task", "task");
    write(&term.sender(), "task", "the second");
    let second = term.publish();
    assert_eq!(changes(&term.update(second)), [("task", Change::Replaced)]);
    term.take_away("duplicate");
    fs::rename(away, &term.out).unwrap();
    assert_eq!(changes(&term.update(second)), [("task", Change::Replaced)]);
}

#[test]
fn a_record_that_was_set_aside_yields_to_one_that_knows_the_files() {
    let term = Term::with(&["task"]);
    // As on FAT, the same files are in a directory with another identity, and then with the first.
    let away = term.take_away("away");
    fs::create_dir(&term.out).unwrap();
    fs::rename(away.join("task"), term.out.join("task")).unwrap();
    write(&term.sender(), "week/task", "the second");
    term.update(term.publish());
    let other = term.take_away("other");
    for name in ["task", "week"] {
        fs::rename(other.join(name), away.join(name)).unwrap();
    }
    fs::rename(away, &term.out).unwrap();
    write(&term.sender(), "week/task", "the third");
    let updated = term.update(term.publish());
    assert_eq!(changes(&updated), [("week/task", Change::Replaced)]);
}

#[test]
fn a_download_that_writes_nothing_leaves_the_history_of_a_copy_that_is_away() {
    let term = Term::with(&["task"]);
    write(&term.sender(), "task", "the second");
    term.update(term.publish());
    let away = term.take_away("away");
    drop(term.records().claim(&term.out));
    fs::rename(away, &term.out).unwrap();
    term.undo().unwrap();
    assert_eq!(text(&term.out, "task"), "task");
}

#[test]
fn the_records_of_deleted_copies_do_not_accumulate() {
    let term = Term::with(&["task"]);
    for number in 0..20 {
        term.take_away(&number.to_string());
        term.download(term.publish());
    }
    assert_eq!(term.records_directory().read_dir().unwrap().count(), 16 + 1);
}
