//! Downloads in place: block order, repeated blocks, resumption, and obstacles at the output.

use crate::support;

use std::fs;
#[cfg(unix)]
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::positioned::FileExt;
use crate::support::*;
use bytes::Bytes;
use peerglass_store::disk::RootKind;
use peerglass_store::*;

#[test]
fn a_large_file_can_be_read_as_it_is_written_by_many_threads() {
    let world = World::new();
    // Written with direct I/O where the disk allows, except for the last leaf.
    let mut bytes: Vec<u8> = Vec::from_iter((1..=33).map(|n: u8| vec![n; 1 << 20])).concat();
    bytes.extend_from_slice(&[77; 5000]);
    let root = import::import_reader(
        &mut &bytes[..],
        &ImportOptions::default(),
        &mut &world.source,
        &mut quiet,
    )
    .unwrap()
    .root;
    let download = world.begin(root).unwrap();
    download.accept(&world.block(root)).unwrap();
    let part = fs::File::open(world.part()).unwrap();
    let take = &|number: usize| {
        let range = number << 20..bytes.len().min((number + 1) << 20);
        let mut there = vec![1; range.len()];
        // Loads the range into the page cache while it is still empty.
        part.read_exact_at(&mut there, range.start as u64).unwrap();
        assert!(there == vec![0_u8; range.len()]);
        download
            .accept(&world.block(cid_of(cid::RAW, HashKind::Blake3, &bytes[range.clone()])))
            .unwrap();
        part.read_exact_at(&mut there, range.start as u64).unwrap();
        assert!(there == bytes[range]);
    };
    std::thread::scope(|scope| {
        (0..4).for_each(|first| drop(scope.spawn(move || (first..34).step_by(4).for_each(take))))
    });
    download.finish().unwrap();
    assert!(fs::read(world.out()).unwrap() == bytes);
}

#[test]
fn leaves_may_come_in_any_order_and_are_served_before_the_end() {
    let world = World::new();
    let bytes = noise("order", 20_500);
    let root = world.import(&bytes);
    let download = world.begin(root).unwrap();
    // A leaf that is not yet known to be needed is stored and found later.
    let early = cid_of(cid::RAW, HashKind::Blake3, &bytes[3000..4000]);
    download.accept(&world.block(early)).unwrap();
    while let Some(cid) = download.missing(usize::MAX).pop() {
        assert!(world.store.local(&cid).is_none() || cid == early);
        if download.local(&cid).unwrap().is_none() {
            let local = download.accept(&world.block(cid)).unwrap();
            assert_eq!(Some(local), world.source.local(&cid));
        }
        assert_eq!(download.local(&cid).unwrap(), world.source.local(&cid));
    }
    assert_eq!(download.progress().found, 1000);
    assert!(!world.out().exists());
    download.finish().unwrap();
    assert_eq!(fs::read(world.out()).unwrap(), bytes);
    for cid in world.source.cids() {
        assert_eq!(
            world.store.read(&cid).unwrap(),
            world.source.read(&cid).unwrap()
        );
    }
    assert_eq!(world.store.roots().unwrap()[0].kind, RootKind::Downloaded);
    // The early leaf is in the file now, so its stored copy is garbage.
    assert_eq!(world.store.collect().unwrap().blocks, 1);
}

#[test]
fn a_block_that_occurs_many_times_is_fetched_once_and_written_everywhere() {
    let world = World::new();
    let mut bytes = vec![7; 50_000];
    bytes.extend(noise("unique", 1500));
    bytes.extend([7; 10_000]);
    let root = world.import(&bytes);
    let download = world.begin(root).unwrap();
    download.fill(&world.source).unwrap();
    assert_eq!(
        download.finish().unwrap().progress.blocks,
        world.source.len()
    );
    assert_eq!(fs::read(world.out()).unwrap(), bytes);
}

#[test]
fn blocks_may_be_accepted_by_several_threads() {
    let world = World::new();
    let bytes = noise("threads", 60_000);
    let root = world.import(&bytes);
    let download = world.begin(root).unwrap();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                loop {
                    let missing = download.missing(8);
                    if missing.is_empty() {
                        return;
                    }
                    for cid in missing {
                        if download.local(&cid).unwrap().is_none() {
                            download.accept(&world.block(cid)).unwrap();
                        }
                    }
                }
            });
        }
    });
    download.finish().unwrap();
    assert_eq!(fs::read(world.out()).unwrap(), bytes);
}

#[test]
fn small_files_from_several_threads_arrive_and_one_changed_meanwhile_is_fetched_again() {
    let world = World::new();
    let folder = world.dir.path().join("many");
    fs::create_dir(&folder).unwrap();
    for number in 0..200 {
        // Some are equal, and one is nothing but zeroes.
        fs::write(folder.join(number.to_string()), [number % 150; 10]).unwrap();
    }
    let made = import::import_path(&folder, &small(), &mut &world.source, &mut quiet).unwrap();
    let download = world.begin(made.root).unwrap();
    download.accept(&world.block(made.root)).unwrap();
    let leaves = download.missing(usize::MAX);
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for cid in &leaves {
                    download.accept(&world.block(*cid)).unwrap();
                }
            });
        }
    });
    fs::write(world.part().join("99"), "edited").unwrap();
    std::assert_matches!(
        download.finish(),
        Err(DownloadError::Incomplete { missing: 1 })
    );
    download.fill(&world.source).unwrap();
    download.finish().unwrap();
    assert!(snapshot(&world.out()) == snapshot(&folder));
    assert!(leaves.iter().all(|cid| world.store.read(cid).is_ok()));
}

#[test]
fn a_block_that_two_peers_send_at_once_is_in_place_when_either_is_accepted() {
    let bytes = noise("twice", 3000);
    for _ in 0..50 {
        let world = World::new();
        let root = world.import(&bytes);
        let download = world.begin(root).unwrap();
        let together = std::sync::Barrier::new(2);
        let absent = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| {
                    for cid in std::iter::once(root).chain(
                        world
                            .source
                            .read(&root)
                            .map(|data| Local::of(&root, &data).links)
                            .unwrap(),
                    ) {
                        let block = world.block(cid);
                        together.wait();
                        let found = download.accept(&block).and_then(|_| download.local(&cid));
                        absent.fetch_add(
                            usize::from(!matches!(found, Ok(Some(_)))),
                            Ordering::Relaxed,
                        );
                    }
                });
            }
        });
        assert_eq!(absent.into_inner(), 0);
        download.fill(&world.source).unwrap();
        download.finish().unwrap();
        assert_eq!(fs::read(world.out()).unwrap(), bytes);
    }
}

#[test]
fn blocks_already_in_the_store_are_not_fetched() {
    let world = World::new();
    let bytes = noise("elsewhere", 30_000);
    let file = world.dir.path().join("file");
    fs::write(&file, &bytes).unwrap();
    let root = world
        .store
        .share(&file, &small(), 0, &mut quiet)
        .unwrap()
        .root;
    let download = world.begin(root).unwrap();
    download.fill(&MemoryStore::new()).unwrap();
    download.finish().unwrap();
    assert_eq!(fs::read(world.out()).unwrap(), bytes);
}

#[test]
fn a_dropped_download_resumes_and_trusts_only_what_hashes_right() {
    let world = World::new();
    let bytes = noise("resume", 30_000);
    let root = world.import(&bytes);
    let download = world.begin(root).unwrap();
    for _ in 0..25 {
        let cid = download.missing(1)[0];
        download.accept(&world.block(cid)).unwrap();
    }
    drop(download);
    // Another program writes to the part file meanwhile.
    let mut part = fs::read(world.part()).unwrap();
    part[500] ^= 1;
    fs::write(world.part(), &part).unwrap();
    let download = world.begin(root).unwrap();
    download.fill(&world.source).unwrap();
    let progress = download.finish().unwrap().progress;
    assert!(
        progress.found > 5000 && progress.found < progress.bytes,
        "{progress:?}"
    );
    assert_eq!(fs::read(world.out()).unwrap(), bytes);
}

#[test]
fn the_same_content_twice_needs_nothing_and_other_content_is_left_alone() {
    let world = World::new();
    let bytes = noise("twice", 10_000);
    let root = world.import(&bytes);
    let download = world.begin(root).unwrap();
    download.fill(&world.source).unwrap();
    download.finish().unwrap();
    drop(download);
    let again = world.begin(root).unwrap();
    again.fill(&MemoryStore::new()).unwrap();
    again.finish().unwrap();
    drop(again);

    let other = world.import(b"other");
    let download = world.begin(other).unwrap();
    std::assert_matches!(
        download.fill(&world.source),
        Err(DownloadError::OutputExists(path)) if path == world.out()
    );
    drop(download);
    assert_eq!(fs::read(world.out()).unwrap(), bytes);
    assert_eq!(world.store.roots().unwrap().len(), 1);

    let download = Download::begin(&world.store, other, &world.out(), true, 0).unwrap();
    download.fill(&world.source).unwrap();
    assert_eq!(
        fs::read(world.out()).unwrap(),
        bytes,
        "replaced at the end only"
    );
    download.finish().unwrap();
    assert_eq!(fs::read(world.out()).unwrap(), b"other");
    assert_eq!(
        world
            .store
            .roots()
            .unwrap()
            .iter()
            .map(|root| root.cid)
            .collect::<Vec<_>>(),
        [other]
    );
}

#[test]
fn a_kill_between_rename_and_index_is_recognised() {
    let world = World::new();
    let bytes = noise("rename", 10_000);
    let root = world.import(&bytes);
    let download = world.begin(root).unwrap();
    download.fill(&world.source).unwrap();
    drop(download);
    fs::rename(world.part(), world.out()).unwrap();
    let download = world.begin(root).unwrap();
    download.fill(&MemoryStore::new()).unwrap();
    download.finish().unwrap();
    drop(download);
    assert_eq!(world.store.roots().unwrap()[0].kind, RootKind::Downloaded);
    let mut out = Vec::new();
    export::cat(&world.store, &root, &mut out).unwrap();
    assert_eq!(out, bytes);
}

#[test]
fn a_foreign_part_file_is_not_touched() {
    let world = World::new();
    fs::write(world.part(), "mine").unwrap();
    let root = world.import(b"content");
    std::assert_matches!(
        world.begin(root),
        Err(DownloadError::PartExists(path)) if path == world.part()
    );
    assert_eq!(fs::read(world.part()).unwrap(), b"mine");
}

#[test]
fn one_output_belongs_to_one_download() {
    let world = World::new();
    let root = world.import(b"content");
    let first = world.begin(root).unwrap();
    std::assert_matches!(world.begin(root), Err(DownloadError::Busy(_)));
    // Also for a download with another store, as in another process.
    let other = DiskStore::open(&world.dir.path().join("other")).unwrap();
    let second = Download::begin(&other, root, &world.out(), false, 0);
    std::assert_matches!(second, Err(DownloadError::Busy(_)));
    std::assert_matches!(
        first.finish(),
        Err(DownloadError::Incomplete { missing: 1 })
    );
    first.abandon().unwrap();
    assert!(!world.part().exists() && world.store.roots().unwrap().is_empty());
    world.begin(root).unwrap();
}

#[cfg(unix)]
#[test]
fn an_output_that_cannot_be_written_is_an_error_before_anything_is_fetched() {
    let world = World::new();
    let root = world.import(b"content");
    let begin = |path: &Path| Download::begin(&world.store, root, path, false, 0);
    std::assert_matches!(
        begin(&world.dir.path().join("no/such/directory")),
        Err(DownloadError::NoDirectory(_))
    );
    std::assert_matches!(begin(Path::new("/")), Err(DownloadError::NoName(_)));
    let closed = world.dir.path().join("closed");
    fs::create_dir(&closed).unwrap();
    fs::set_permissions(&closed, fs::Permissions::from_mode(0o555)).unwrap();
    // Root may write anywhere, so use /proc to get a refusal.
    let place = if fs::write(closed.join("probe"), "").is_ok() {
        PathBuf::from("/proc/out")
    } else {
        closed.join("out")
    };
    std::assert_matches!(begin(&place), Err(DownloadError::Storage(_)));
    assert!(world.store.roots().unwrap().is_empty());
    let unknown =
        parse_cid("bafkrgqe3ohjcjplc6n4f3fwunlj6upltggn7xqujbsvnvyw764srszz4u4rshq6ztos4chl4plgg4ffyyxnayrtdi5oc4xb2332g645433aeg").unwrap();
    std::assert_matches!(
        Download::begin(&world.store, unknown, &world.out(), false, 0),
        Err(DownloadError::Unsupported { .. })
    );
}

fn file_of(size: u64) -> Block {
    support::file_of(vec![Link {
        cid: cid_of(cid::RAW, HashKind::Blake3, b"x"),
        size,
    }])
}

#[test]
fn a_file_larger_than_the_disk_is_refused_at_its_root() {
    let world = World::new();
    let root = file_of(1 << 60);
    let download = world.begin(*root.cid()).unwrap();
    std::assert_matches!(
        download.accept(&root),
        Err(DownloadError::NoSpace { needed, .. }) if needed == 1 << 60
    );
}

#[test]
fn a_leaf_of_another_size_than_its_parent_says_is_refused() {
    let world = World::new();
    let root = file_of(2);
    let download = world.begin(*root.cid()).unwrap();
    download.accept(&root).unwrap();
    let leaf = Block::new(cid::RAW, HashKind::Blake3, Bytes::from_static(b"x"));
    std::assert_matches!(download.accept(&leaf), Err(DownloadError::Malformed { .. }));
}

#[cfg(unix)]
#[test]
fn names_and_symlinks_cannot_escape_the_output() {
    let world = World::new();
    let leaf = Block::new(cid::RAW, HashKind::Blake3, Bytes::from_static(b"x"));
    for name in ["..", "../up", "/abs", "", "a/b"] {
        let root = directory_of(&[(name, *leaf.cid())]);
        let download = world.begin(*root.cid()).unwrap();
        std::assert_matches!(
            download.accept(&root),
            Err(DownloadError::Node { .. }),
            "{name}"
        );
        download.abandon().unwrap();
    }
    // A link to a directory outside, and a directory of nearly the same name: links come last, so
    // nothing can go through them.
    let link = Block::new(
        cid::DAG_PB,
        HashKind::Blake3,
        unixfs::symlink_block(world.dir.path().join("store").to_str().unwrap().as_bytes()).into(),
    );
    let inner = directory_of(&[("evil", *leaf.cid())]);
    let root = directory_of(&[("a", *link.cid()), ("b", *inner.cid())]);
    let download = world.begin(*root.cid()).unwrap();
    download.accept(&root).unwrap();
    download.accept(&link).unwrap();
    drop(download);
    // After a kill, a link may stand where a directory belongs.
    std::os::unix::fs::symlink(world.dir.path().join("store"), world.part().join("b")).unwrap();
    let download = world.begin(*root.cid()).unwrap();
    for block in [&root, &link, &inner, &leaf] {
        if download.local(block.cid()).unwrap().is_none() {
            download.accept(block).unwrap();
        }
    }
    download.finish().unwrap();
    assert_eq!(fs::read(world.out().join("b/evil")).unwrap(), b"x");
    assert!(!world.dir.path().join("store/evil").exists());
    assert!(
        world
            .out()
            .join("a")
            .symlink_metadata()
            .unwrap()
            .is_symlink()
    );
}

#[test]
fn content_that_expands_beyond_the_limit_is_refused() {
    let world = World::new();
    let mut block = Block::new(cid::RAW, HashKind::Blake3, Bytes::from_static(b"x"));
    world.source.put(block.clone());
    let mut size = 1;
    for _ in 0..3 {
        let part = Link {
            cid: *block.cid(),
            size,
        };
        block = support::file_of(vec![part; 1000]);
        world.source.put(block.clone());
        size *= 1000;
    }
    let download = world.begin(*block.cid()).unwrap();
    let error = download.fill(&world.source).unwrap_err();
    std::assert_matches!(error, DownloadError::TooManyBlocks);
}

#[test]
fn a_sharded_directory_fills_an_empty_one_and_is_completed_unless_other_things_lie_there() {
    let world = World::new();
    let folder = world.dir.path().join("long names");
    fs::create_dir(&folder).unwrap();
    for number in 0..1200 {
        fs::write(folder.join(format!("{number:0200}")), number.to_string()).unwrap();
    }
    let made = import::import_path(&folder, &small(), &mut &world.source, &mut quiet).unwrap();
    let top = world.source.read(&made.root).unwrap();
    std::assert_matches!(
        unixfs::Node::decode(&made.root, &top),
        Ok(unixfs::Node::Shard(_))
    );
    let below = export::stat(&world.source, &made.root).unwrap().size();
    assert_eq!(below + top.len() as u64, made.dag_size);
    fs::create_dir(world.out()).unwrap();
    for _ in 0..2 {
        world.fetch(made.root, false).unwrap();
        assert!(snapshot(&world.out()) == snapshot(&folder));
        fs::remove_file(world.out().join(format!("{:0200}", 77))).unwrap();
    }
    fs::write(world.out().join("mine"), "").unwrap();
    let refused = world.fetch(made.root, false);
    std::assert_matches!(refused, Err(DownloadError::OutputExists(_)));
}

#[test]
fn a_collection_during_a_download_spares_its_nodes_of_any_size() {
    for entries in [2, 400] {
        let world = World::new();
        let file = world.import(b"leaf");
        let names: Vec<String> = (0..entries).map(|n| format!("{n:0200}")).collect();
        let links: Vec<_> = names.iter().map(|name| (name.as_str(), file)).collect();
        let inner = world.directory(&links);
        let root = world.directory(&[("inner", inner)]);
        let download = world.begin(root).unwrap();
        for cid in [root, inner, file] {
            download.accept(&world.block(cid)).unwrap();
            world.store.collect().unwrap();
        }
        download.finish().unwrap();
        for cid in [root, inner] {
            assert_eq!(&world.store.read(&cid).unwrap(), world.block(cid).data());
        }
    }
}

#[test]
fn a_block_with_links_is_passed_on_before_the_download_ends() {
    let world = World::new();
    let download = world.begin(world.import(&noise("node", 2500))).unwrap();
    let root = world.block(*download.root());
    download.accept(&root).unwrap();
    assert_eq!(download.read(root.cid()).as_ref(), Some(root.data()));
}

#[test]
fn a_leaf_is_passed_on_as_soon_as_it_is_written_and_not_after_it_was_changed() {
    let world = World::new();
    let bytes = noise("passed on", 2500);
    let download = world.begin(world.import(&bytes)).unwrap();
    download.accept(&world.block(*download.root())).unwrap();
    let leaf = cid_of(cid::RAW, HashKind::Blake3, &bytes[..1000]);
    assert_eq!(download.read(&leaf), None);
    download.accept(&world.block(leaf)).unwrap();
    assert_eq!(download.read(&leaf).unwrap(), bytes[..1000]);
    fs::write(world.part(), [0; 2500]).unwrap();
    assert_eq!(download.read(&leaf), None);
}
