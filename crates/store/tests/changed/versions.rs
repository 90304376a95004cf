//! Content that is partly unavailable, and its next version.

use std::path::PathBuf;

use peerglass_store::disk::RootKind;

use super::*;

fn leaf(bytes: &[u8]) -> Cid {
    cid_of(cid::RAW, HashKind::Blake3, bytes)
}

/// Begins a download, and gives it every block that the source has.
fn fetch_what_there_is(world: &World, root: Cid) -> Download {
    let download = world.begin(root).unwrap();
    let next = || {
        let mut missing = download.missing(usize::MAX).into_iter();
        missing.find(|cid| world.source.local(cid).is_some())
    };
    while let Some(cid) = next() {
        if download.local(&cid).unwrap().is_none() {
            download.accept(&world.block(cid)).unwrap();
        }
    }
    download
}

/// Returns the tree that a download of `root` into an empty place makes.
fn fresh(world: &World, root: Cid) -> PathBuf {
    let out = world.dir.path().join("fresh");
    let store = store(&world.dir.path().join("other"));
    let download = Download::begin(&store, root, &out, false, 0).unwrap();
    download.fill(&world.source).unwrap();
    download.finish().unwrap().path
}

#[test]
fn complete_files_get_their_names_and_the_blocks_of_the_others_are_kept() {
    let world = World::new();
    let bytes = noise("cut", 5000);
    let cut = world.import(&bytes);
    let gone = world.import(b"gone");
    let unlisted = world.directory(&[("gone", gone)]);
    let inner = world.directory(&[("cut", cut), ("kept", world.import(&noise("kept", 2500)))]);
    let link = world.link_or_file("in/kept", &noise("kept", 2500));
    let root = world.directory(&[
        ("gone", gone),
        ("in", inner),
        ("link", link),
        ("sub", unlisted),
    ]);
    let whole = snapshot(&fresh(&world, root));
    let lost = [gone, unlisted, leaf(&bytes[4000..])].map(|cid| world.block(cid));
    for block in &lost {
        world.source.remove(block.cid());
    }
    for _ in 0..2 {
        let download = fetch_what_there_is(&world, root);
        let (finished, missing) = download.finish_available().unwrap();
        assert_eq!(
            missing,
            ["gone", "in/cut", "sub"].map(|name| world.out().join(name))
        );
        assert!(finished.left_out.is_empty() && missing.iter().all(|path| !path.exists()));
        assert!(fs::read(world.out().join("link")).unwrap() == noise("kept", 2500));
        assert_eq!(world.store.roots().unwrap()[0].kind, RootKind::Downloading);
        // From now on this block can only come from the `.part`.
        world.source.remove(&leaf(&bytes[..1000]));
    }
    for block in lost {
        world.source.put(block);
    }
    world.fetch(root, false).unwrap();
    assert!(snapshot(&world.out()) == whole && !world.part().exists());
}

#[test]
fn a_single_file_that_lacks_a_block_never_gets_its_name() {
    let world = World::new();
    let bytes = noise("single", 5000);
    let root = world.import(&bytes);
    world.source.remove(&leaf(&bytes[4000..]));
    let refused = fetch_what_there_is(&world, root).finish_available();
    std::assert_matches!(refused, Err(DownloadError::Incomplete { missing: 1 }));
    assert!(!world.out().exists());
}

#[test]
fn a_new_version_reuses_the_part_and_inherits_none_of_its_entries() {
    for overwrite in [false, true] {
        let mut world = World::new();
        let bytes = noise("video", 5000);
        let file = world.import(b"file");
        let other = world.import(&noise("other", 2500));
        let inner = world.directory(&[("x", file)]);
        let old = world.directory(&[
            ("a", inner),
            ("b", file),
            ("c", file),
            ("d", inner),
            ("edited", other),
            ("video", world.import(&bytes)),
        ]);
        let new = world.directory(&[
            ("a", file),
            ("b", inner),
            ("c", world.link_or_file("a", b"file")),
            ("edited", file),
            ("video", world.import(&bytes[..4500])),
        ]);
        let whole = snapshot(&fresh(&world, new));
        let fetches = world.dir.path().join("get");
        world.store = store(&fetches.join("old"));
        drop(fetch_what_there_is(&world, old));

        world.store = store(&fetches.join("new"));
        for cid in world
            .source
            .cids()
            .into_iter()
            .filter(|cid| cid.codec() != cid::RAW)
        {
            world.store.put(&world.block(cid)).unwrap();
        }
        assert!(world.source.remove(&leaf(&bytes[..1000])));
        // An interruption after the takeover must not make the old entries count.
        drop(Download::begin(&world.store, new, &world.out(), overwrite, 0).unwrap());
        assert!(world.fetch(new, false).unwrap().left_out.is_empty());
        assert_eq!(snapshot(&world.out()), whole);
        assert!(!fetches.join("old").exists());
    }
}

#[test]
fn a_file_replaces_the_part_of_a_folder_only_with_overwrite() {
    let world = World::new();
    let folder = world.directory(&[("x", world.import(&noise("x", 2500)))]);
    drop(fetch_what_there_is(&world, folder));
    let file = world.import(b"file");
    let refused = world.fetch(file, false);
    std::assert_matches!(refused, Err(DownloadError::PartExists(_)));
    world.fetch(file, true).unwrap();
    assert_eq!(fs::read(world.out()).unwrap(), b"file");
}

#[test]
fn a_users_file_in_the_place_of_another_downloads_part_survives_overwriting() {
    let world = World::new();
    drop(fetch_what_there_is(
        &world,
        world.import(&noise("old", 2500)),
    ));
    fs::rename(world.part(), world.dir.path().join("moved")).unwrap();
    fs::write(world.part(), "mine").unwrap();
    let refused = world.fetch(world.import(b"new"), true);
    std::assert_matches!(refused, Err(DownloadError::PartExists(_)));
    assert_eq!(fs::read(world.part()).unwrap(), b"mine");
}

#[test]
fn a_file_that_takes_the_temporary_name_after_an_incomplete_delivery_is_left_alone() {
    let world = World::new();
    let kept = world.import(b"kept");
    let gone = world.import(b"gone");
    let old = world.directory(&[("gone", gone), ("kept", kept)]);
    world.source.remove(&gone);
    fetch_what_there_is(&world, old).finish_available().unwrap();
    fs::write(world.part(), "mine").unwrap();
    for root in [old, world.directory(&[("kept", kept)])] {
        let refused = world.fetch(root, true);
        std::assert_matches!(refused, Err(DownloadError::PartExists(_)));
    }
    assert_eq!(fs::read(world.part()).unwrap(), b"mine");
}

#[test]
fn a_part_without_data_is_replaced_without_overwrite() {
    let world = World::new();
    let old = world.import(&noise("old", 2500));
    world.begin(old).unwrap().accept(&world.block(old)).unwrap();
    assert!(world.part().exists());
    world.fetch(world.import(b"new"), false).unwrap();
    assert_eq!(fs::read(world.out()).unwrap(), b"new");
}

#[test]
fn a_common_file_allows_merging_only_into_an_incomplete_download() {
    for is_download in [false, true] {
        let mut world = World::new();
        let common = world.import(b"common");
        let gone = world.import(b"gone");
        let old = world.directory(&[("common", common), ("gone", gone)]);
        let new = world.directory(&[("added", world.import(b"added")), ("common", common)]);
        world.source.remove(&gone);
        let fetches = world.dir.path().join("get");
        if is_download {
            world.store = store(&fetches.join("old"));
            fetch_what_there_is(&world, old).finish_available().unwrap();
        } else {
            fs::create_dir(world.out()).unwrap();
            fs::write(world.out().join("common"), "common").unwrap();
        }
        fs::write(world.out().join("mine"), "mine").unwrap();

        world.store = store(&fetches.join("new"));
        world.store.put(&world.block(new)).unwrap();
        assert_eq!(world.fetch(new, false).is_ok(), is_download);
        assert_eq!(world.out().join("added").exists(), is_download);
    }
}
