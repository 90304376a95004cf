//! A new run removes the files of an earlier one, and no others.

use std::fs;

use peerglass_archive::{OpenError, Recording, Run};
use peerglass_trace::{Capture, RunHeader};

use super::{record, recorded, recorded_in_two_files};

#[test]
fn a_run_replaces_a_run_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    recorded(dir.path(), (0..100).map(record));
    fs::write(dir.path().join("notes.txt"), "mine").unwrap();
    recorded(dir.path(), (0..3).map(record));
    assert_eq!(Run::open(dir.path()).unwrap().len(), 3);
    assert_eq!(
        fs::read_to_string(dir.path().join("notes.txt")).unwrap(),
        "mine"
    );

    let other = tempfile::TempDir::with_suffix(".parquet").unwrap();
    fs::create_dir(other.path().join("records")).unwrap();
    fs::write(
        other.path().join("records/vinyl.parquet"),
        "a foreign table",
    )
    .unwrap();
    let refused = Recording::create(other.path(), RunHeader::sim("x", 1), Capture::Full);
    std::assert_matches!(refused, Err(OpenError::Occupied(_)));
    let why = refused.err().unwrap().to_string();
    assert!(why.contains("choose an empty directory"), "{why}");
    assert_eq!(
        fs::read_to_string(other.path().join("records/vinyl.parquet")).unwrap(),
        "a foreign table"
    );
}

#[test]
fn a_new_run_does_not_replace_foreign_tables_among_the_records() {
    let dir = tempfile::tempdir().unwrap();
    recorded(dir.path(), (0..10).map(record));
    let copy = fs::read(dir.path().join("records/000000.parquet")).unwrap();
    let mut without_header = copy.clone();
    for at in (0..copy.len()).filter(|at| copy[*at..].starts_with(b"peerglass")) {
        without_header[at] = b'b';
    }
    for (name, bytes) in [
        ("records/vinyl.parquet", &b"mine"[..]),
        ("records/backup.parquet", &copy),
        ("records/20240115.parquet", &copy),
        ("records/000001.parquet", &copy),
        ("operations/000001.parquet", &copy),
        // Last, because it takes the place of the run's own table.
        ("operations/000000.parquet", &without_header),
    ] {
        let foreign = dir.path().join(name);
        fs::write(&foreign, bytes).unwrap();
        let refused = Recording::create(dir.path(), RunHeader::sim("x", 1), Capture::Full);
        let why = refused.err().unwrap().to_string();
        assert!(why.starts_with(&format!("{} is not a table", foreign.display())));
        assert!(fs::read(&foreign).unwrap() == bytes);
        fs::remove_file(foreign).unwrap();
        assert_eq!(Run::open(dir.path()).unwrap().len(), 10);
    }
}

#[test]
fn a_new_run_replaces_an_interrupted_one_and_leaves_other_files() {
    let dir = tempfile::tempdir().unwrap();
    recorded(dir.path(), (0..10).map(record));
    let interrupted = ["records/000001.parquet.part", "operations/000001.parquet"];
    let foreign = [
        "records/000005.parquet.part",
        "index/000005.index",
        "operations/mine.parquet",
    ];
    fs::create_dir_all(dir.path().join("index")).unwrap();
    for name in interrupted.iter().chain(&foreign) {
        let table = dir.path().join("operations/000000.parquet");
        fs::copy(table, dir.path().join(name)).unwrap();
    }
    // A power cut leaves a file empty.
    fs::write(dir.path().join("records/000000.parquet"), "").unwrap();
    recorded(dir.path(), (0..3).map(record));
    assert_eq!(Run::open(dir.path()).unwrap().len(), 3);
    assert!(!interrupted.iter().any(|it| dir.path().join(it).exists()));
    assert!(foreign.iter().all(|it| dir.path().join(it).exists()));
}

#[test]
fn a_new_run_replaces_one_of_any_length_whether_it_has_finished_or_not() {
    for (split, total) in [(0, 0), (5, 5), (5, 10)] {
        for has_finished in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            recorded_in_two_files(dir.path(), split, total);
            if !has_finished {
                let manifest = dir.path().join("run.json");
                let text = fs::read_to_string(&manifest).unwrap();
                let running = text.replace("finished", "running");
                fs::write(manifest, running.replace("\"records\"", "\"other\"")).unwrap();
            }
            recorded(dir.path(), (0..3).map(record));
            assert_eq!(Run::open(dir.path()).unwrap().len(), 3);
        }
    }
}

#[test]
fn a_new_run_replaces_one_that_has_lost_a_folder() {
    for folder in ["records", "operations"] {
        let dir = tempfile::tempdir().unwrap();
        recorded(dir.path(), (0..10).map(record));
        fs::remove_dir_all(dir.path().join(folder)).unwrap();
        recorded(dir.path(), (0..3).map(record));
        assert_eq!(Run::open(dir.path()).unwrap().len(), 3);
    }
}
