//! Secrets and unshareable entries are left out of a share, and the rest is still shared.

#![cfg(unix)]

use crate::support;

use std::fs::{self, File};
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::support::*;
use peerglass_store::*;

/// Returns options that include hidden files, as `peerglass share` does.
fn all() -> ImportOptions {
    ImportOptions {
        hidden: true,
        ..small()
    }
}

/// A node's private key: Ed25519 in libp2p's encoding.
fn key() -> Vec<u8> {
    [&[0x08, 0x01, 0x12, 0x40][..], &noise("key", 64)].concat()
}

/// Creates the closed data directory of a node that has run.
fn data_directory(path: &Path) {
    drop(store(path));
    fs::write(path.join("identity.key"), key()).unwrap();
}

fn left_out(made: &Imported) -> Vec<(String, Why)> {
    let name = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
    made.left_out
        .iter()
        .map(|left| (name(&left.path), left.why))
        .collect()
}

fn names(source: &dyn BlockSource, directory: &Cid) -> Vec<String> {
    export::list(source, directory)
        .unwrap()
        .into_iter()
        .map(|entry| String::from_utf8_lossy(&entry.name).into_owned())
        .collect()
}

#[test]
fn files_of_a_node_are_not_shared_under_any_path_or_name() {
    let dir = tempfile::tempdir().unwrap();
    let tree = dir.path().join("tree");
    fs::create_dir_all(tree.join("deep")).unwrap();
    fs::write(tree.join("file"), "for all").unwrap();
    data_directory(&tree.join("deep/another"));
    data_directory(&tree.join(".own"));
    let own = store(&tree.join(".own"));
    fs::write(tree.join("backup of a key"), key()).unwrap();
    fs::hard_link(tree.join(".own/identity.key"), tree.join("linked key")).unwrap();
    fs::hard_link(tree.join(".own/index.redb"), tree.join("linked index")).unwrap();
    symlink(".own", tree.join("way in")).unwrap();

    let made = own.share(&tree, &all(), 0, &mut quiet).unwrap();
    let expected = [
        ".own",
        "backup of a key",
        "another",
        "linked index",
        "linked key",
    ];
    assert_eq!(
        left_out(&made),
        expected.map(|name| (name.to_owned(), Why::Own))
    );
    assert_eq!(names(&own, &made.root), ["deep", "file", "way in"]);
    let secret = cid_of(cid::RAW, HashKind::Blake3, &key());
    std::assert_matches!(own.read(&secret), Err(ReadError::NotFound(_)));
}

#[test]
fn a_data_directory_itself_and_what_is_in_it_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let way = dir.path().join("way");
    data_directory(&data);
    fs::write(data.join("a letter"), "of the user's").unwrap();
    for file in ["blocks.lost-1/00/a", "chat/@ann/log", "friends"].map(|it| data.join(it)) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "of the node's").unwrap();
    }
    symlink(&data, &way).unwrap();
    let store = store(&dir.path().join("store"));
    for path in [
        "data",
        "way",
        "data/identity.key",
        "data/index.redb",
        "way/blocks",
        "data/blocks.lost-1",
        "way/blocks.lost-1/00/a",
        "data/chat",
        "data/friends",
    ] {
        let path = dir.path().join(path);
        let error = store.share(&path, &all(), 0, &mut quiet).unwrap_err();
        std::assert_matches!(error, ImportError::Own(_));
        let error = import::measure(&path, &all()).unwrap_err();
        assert!(error.to_string().contains("--data-dir"), "{error}");
    }
    assert_eq!(store.roots().unwrap(), []);
    // The user's own files in a data directory can be shared.
    let letter = data.join("a letter");
    store.share(&letter, &all(), 0, &mut quiet).unwrap();
}

#[test]
fn a_key_that_an_earlier_release_shared_is_not_given_out_any_more() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    let home = dir.path().join("store");
    // Share an ordinary file of a key's length, then replace it with the key.
    fs::write(&file, noise("other", 68)).unwrap();
    let store = store(&home);
    let made = store.share(&file, &all(), 0, &mut quiet).unwrap();
    assert!(store.local(&made.root).is_some());
    fs::write(&file, key()).unwrap();
    assert_eq!(store.local(&made.root), None);
    std::assert_matches!(store.read(&made.root), Err(ReadError::Private { .. }));
}

#[test]
fn unshareable_entries_are_reported_and_the_rest_is_shared() {
    let dir = tempfile::tempdir().unwrap();
    let tree = dir.path().join("tree");
    fs::create_dir(&tree).unwrap();
    for name in ["a", "changes", "vanishes", "z"] {
        fs::write(tree.join(name), noise(name, 5000)).unwrap();
    }
    let odd = std::ffi::OsStr::from_bytes(b"not \xff UTF-8");
    fs::write(tree.join(odd), "odd").unwrap();
    let _socket = std::os::unix::net::UnixListener::bind(tree.join("socket")).unwrap();
    // `a` is read first; by then the directory has been listed.
    let mut read = 0;
    let mut corrupt = |bytes| {
        if read == 0 {
            fs::remove_file(tree.join("vanishes")).unwrap();
        }
        if (5001..10_000).contains(&bytes) {
            let log = File::options().append(true).open(tree.join("changes"));
            std::io::Write::write_all(&mut log.unwrap(), b"more").unwrap();
        }
        read = bytes;
        ControlFlow::Continue(())
    };
    let store = store(&dir.path().join("store"));
    let made = store.share(&tree, &all(), 0, &mut corrupt).unwrap();
    let expected = [
        ("changes", Why::Changed),
        ("socket", Why::Special),
        ("vanishes", Why::Vanished),
    ];
    assert_eq!(
        left_out(&made),
        expected.map(|(name, why)| (name.to_owned(), why))
    );
    assert!(!made.is_whole());
    let entries = export::list(&store, &made.root).unwrap();
    let arrived: Vec<&[u8]> = entries.iter().map(|entry| &entry.name[..]).collect();
    assert_eq!(arrived, [&b"a"[..], b"not \xff UTF-8", b"z"]);
}

#[cfg(target_os = "linux")]
#[test]
fn virtual_files_are_reported_and_not_shared_as_empty() {
    let made = import::import_path(
        Path::new("/proc/sys/kernel/random"),
        &all(),
        &mut &MemoryStore::new(),
        &mut quiet,
    )
    .unwrap();
    assert!(left_out(&made).contains(&("boot_id".to_owned(), Why::Generated)));
    let error = import::import_path(
        Path::new("/proc/version"),
        &all(),
        &mut &MemoryStore::new(),
        &mut quiet,
    );
    let error = error.unwrap_err().to_string();
    assert!(error.contains("/proc/version"), "{error}");
}

#[test]
fn a_download_that_is_not_complete_is_not_shared() {
    let dir = tempfile::tempdir().unwrap();
    let tree = dir.path().join("tree");
    fs::create_dir(&tree).unwrap();
    fs::write(tree.join("my.part"), "a file of the user's").unwrap();
    let store = store(&dir.path().join("store"));
    let wanted = cid_of(cid::RAW, HashKind::Blake3, b"to come");
    let download = Download::begin(&store, wanted, &tree.join("film"), false, 0).unwrap();
    // Also a partial download that another process began and left.
    let source = MemoryStore::new();
    let bytes = noise("song", 3000);
    let song = import::import_reader(&mut &bytes[..], &small(), &mut &source, &mut quiet);
    let song = song.unwrap().root;
    let other = support::store(&dir.path().join("store/get/another"));
    let begun = Download::begin(&other, song, &tree.join("song"), false, 0).unwrap();
    for cid in [song, cid_of(cid::RAW, HashKind::Blake3, &bytes[..1000])] {
        let block = Block::verified(cid, source.read(&cid).unwrap()).unwrap();
        begun.accept(&block).unwrap();
    }
    drop((begun, other));
    let made = store.share(&tree, &all(), 0, &mut quiet).unwrap();
    assert_eq!(names(&store, &made.root), ["my.part"]);
    let expected = ["film.part", "song.part"].map(|name| (name.to_owned(), Why::Unfinished));
    assert_eq!(left_out(&made), expected);
    drop(download);
}

#[test]
fn the_backup_of_a_repaired_file_is_not_shared() {
    let dir = tempfile::tempdir().unwrap();
    let kept = ["a.changed-12", "a.damaged", "a.damaged-2"];
    // Not backups: the suffix is malformed, the original is missing, or it is a directory.
    let own = ["a", "a.damaged-", "b.damaged", "c-3", "e", "e.changed"];
    for name in [&kept[..], &own[..own.len() - 1]].concat() {
        fs::write(dir.path().join(name), name).unwrap();
    }
    fs::create_dir(dir.path().join("e.changed")).unwrap();
    let memory = MemoryStore::new();
    let made = import::import_path(dir.path(), &small(), &mut &memory, &mut quiet).unwrap();
    assert_eq!(names(&memory, &made.root), own);
    assert_eq!(
        left_out(&made),
        kept.map(|name| (name.to_owned(), Why::Kept))
    );
}

#[test]
fn names_that_begin_with_a_dot_are_left_out_by_choice_only() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(".gitignore"), "target").unwrap();
    for hidden in [true, false] {
        let memory = MemoryStore::new();
        let options = ImportOptions { hidden, ..small() };
        let made = import::import_path(dir.path(), &options, &mut &memory, &mut quiet).unwrap();
        assert_eq!(made.hidden, u64::from(hidden));
        assert_eq!(names(&memory, &made.root).len(), usize::from(hidden));
        assert_eq!(made.left_out.len(), usize::from(!hidden));
        assert!(made.is_whole());
    }
}
