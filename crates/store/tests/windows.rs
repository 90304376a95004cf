//! Windows-specific behaviour: reserved names, long paths and open files.
#![cfg(windows)]

mod rules;

use std::fs::{self, File};
use std::os::windows::fs::OpenOptionsExt;
use std::path::Path;

use peerglass_core::Save;
use peerglass_store::download::Reason;
use peerglass_store::*;

use crate::support::*;

/// Opens a file as most programs do: others may read it, and nothing else.
fn open_in_viewer(path: &Path) -> File {
    File::options().read(true).share_mode(1).open(path).unwrap()
}

fn key(value: &[u8]) -> [Save; 1] {
    let name = "key".into();
    let value = Some(value.to_vec());
    [Save { name, value }]
}

#[test]
fn names_that_windows_cannot_store_are_reported_and_the_rest_arrives() {
    let world = World::new();
    let good = world.import(&noise("good", 9000));
    let other = world.import(b"other");
    let names = [
        r"..\up",
        "C:x",
        "good:stream",
        "good.",
        ".. ",
        "NUL",
        "con.txt",
        "why?",
    ];
    let mut entries = vec![("good", good), ("GOOD", good), ("link", world.link("good"))];
    entries.push(("aux", world.directory(&[("nul", other), ("inner", good)])));
    entries.extend(names.map(|name| (name, other)));
    let root = world.directory(&entries);
    for overwrite in [false, false, true] {
        let left_out = world.fetch(root, overwrite).unwrap().left_out;
        let count = |why| left_out.iter().filter(|it| it.why == why).count();
        let counts = [Reason::Name, Reason::SameName, Reason::Link].map(count);
        assert_eq!(counts, [names.len() + 1, 1, 1], "{left_out:?}");
        assert_eq!(snapshot(&world.out()).len(), 2);
        assert_eq!(
            fs::read(world.out().join("good")).unwrap(),
            noise("good", 9000)
        );
        assert_eq!(fs::read_dir(&world.dir).unwrap().count(), 2);
    }
    let stream = Download::begin(&world.store, other, &world.out().join("good:x"), false, 0);
    assert!(stream.unwrap_err().to_string().contains("reserves"));
}

#[test]
fn a_repair_leaves_the_file_that_replaces_a_link() {
    let world = World::new();
    let link = world.link("target");
    world.store.put(&world.block(link)).unwrap();
    fs::write(world.out(), "a copy").unwrap();
    let root = disk::Root::new(link, world.out(), disk::RootKind::Shared, 0);
    let report = world.store.verify(&root, &mut quiet).unwrap();
    let mending = parity::Mending::open(&world.store, &link).unwrap();
    let refused = world.store.mend_file(&mending, &report.damaged[0], 0);
    assert!(refused.unwrap_err().to_string().contains("not created"));
    assert_eq!(fs::read(world.out()).unwrap(), b"a copy");
}

#[test]
fn paths_may_exceed_260_characters() {
    let world = World::new();
    let long = "x".repeat(200);
    let deep = world.dir.path().join(&long).join(&long);
    let store = store(&deep.join("store"));
    private::create(&deep.join("key"), b"one").unwrap();
    private::replace(&deep.join("key"), b"two").unwrap();
    let root = world.directory(&[(&long, world.import(b"deep"))]);
    let download = Download::begin(&store, root, &deep.join("out"), false, 0).unwrap();
    download.fill(&world.source).unwrap();
    download.finish().unwrap();
    assert_eq!(fs::read(deep.join("out").join(&long)).unwrap(), b"deep");
}

#[test]
fn an_open_file_is_reported_and_replaced_once_it_is_closed() {
    let world = World::new();
    let [old, new] = [b"old", b"new"].map(|bytes| world.import(bytes));
    let [old, new] = [old, new].map(|file| world.directory(&[("a", file), ("b", file)]));
    world.fetch(old, false).unwrap();
    let viewer = open_in_viewer(&world.out().join("a"));
    assert_eq!(world.fetch(old, false).unwrap().left_out, []);
    let left_out = world.fetch(new, true).unwrap().left_out;
    assert!(left_out[0].why.to_string().contains("open in another"));
    assert_eq!(fs::read(world.out().join("b")).unwrap(), b"new");
    drop(viewer);
    assert_eq!(world.fetch(new, true).unwrap().left_out, []);
    assert_eq!(fs::read(world.out().join("a")).unwrap(), b"new");
}

#[test]
fn a_directory_that_is_being_fetched_is_locked_against_other_stores() {
    let world = World::new();
    let other = World::new();
    let root = world.directory(&[("a", world.import(b"a"))]);
    let download = world.begin(root).unwrap();
    download.fill(&world.source).unwrap();
    let second = Download::begin(&other.store, root, &world.dir.path().join("OUT"), true, 0);
    std::assert_matches!(second, Err(DownloadError::Busy(_)));
}

#[test]
fn the_directory_of_a_running_node_is_not_shared() {
    let world = World::new();
    let made = import::import_path(world.dir.path(), &small(), &mut &world.source, &mut quiet);
    let left_out = &made.unwrap().left_out[0];
    assert_eq!(left_out.path, world.store.dir());
    std::assert_matches!(left_out.why, Why::Own);
}

#[test]
fn a_database_is_rewritten_and_stays_usable_if_that_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let (mut file, _) = SavedFile::open(&path).unwrap();
    file.write(key(b"an old secret")).unwrap();
    file.write_and_erase(key(b"new")).unwrap();
    std::assert_matches!(SavedFile::open(&path), Err(SavedError::InUse(_)));

    let backup_program = File::options()
        .read(true)
        .share_mode(3)
        .open(&path)
        .unwrap();
    assert!(file.write_and_erase(key(b"refused")).is_err());
    file.write(key(b"last")).unwrap();
    drop((file, backup_program));
    assert!(!String::from_utf8_lossy(&fs::read(&path).unwrap()).contains("an old secret"));
    assert_eq!(
        SavedFile::open(&path).unwrap().1.get("key"),
        Some(&b"last"[..])
    );
}

#[test]
fn one_of_several_creators_gets_the_database() {
    let dir = tempfile::tempdir().unwrap();
    let open = || SavedFile::open(&dir.path().join("db"));
    let all = std::thread::scope(|scope| {
        [open; 6]
            .map(|it| scope.spawn(it))
            .map(|it| it.join().unwrap())
    });
    let refused = all
        .iter()
        .filter(|it| matches!(it, Err(SavedError::InUse(_))));
    assert!(
        refused.count() == 5 && all.iter().any(Result::is_ok),
        "{all:?}"
    );
}
