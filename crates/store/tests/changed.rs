//! The disk is authoritative, not the index: files that other programs have edited, truncated,
//! moved or deleted are completed, and nothing incomplete is reported as complete.

mod copied;
mod versions;

use std::fs::{self, File};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;

use crate::positioned::FileExt;
use crate::support::*;
use peerglass_store::dag_pb::PbNode;
use peerglass_store::download::Reason;
use peerglass_store::unixfs::{Kind, NodeData};
use peerglass_store::*;

/// Changes one byte, as another program would.
fn corrupt(path: &Path, offset: u64) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
}

#[test]
fn blocks_overwritten_by_another_program_are_fetched_again() {
    let bytes = noise("meddled", 20_500);
    let first = cid_of(cid::RAW, HashKind::Blake3, &bytes[..1000]);
    // Once during the download, and once after all blocks are written.
    for missing in [5, 0] {
        let world = World::new();
        let root = world.import(&bytes);
        let download = world.begin(root).unwrap();
        while let Some(cid) = download.missing(1).pop() {
            download.accept(&world.block(cid)).unwrap();
            if download.has(&first) && download.progress().missing == missing {
                corrupt(&world.part(), 500);
            }
        }
        let lacks = download.finish();
        std::assert_matches!(lacks, Err(DownloadError::Incomplete { missing: 1 }));
        assert!(!world.out().exists());
        download.fill(&world.source).unwrap();
        download.finish().unwrap();
        assert_eq!(fs::read(world.out()).unwrap(), bytes);
    }
}

#[test]
fn reading_a_download_causes_no_refetch() {
    let world = World::new();
    let bytes = noise("looked", 20_500);
    let root = world.import(&bytes);
    let download = world.begin(root).unwrap();
    while let Some(cid) = download.missing(1).pop() {
        download.accept(&world.block(cid)).unwrap();
        fs::read(world.part()).unwrap();
    }
    download.finish().unwrap();
    assert_eq!(fs::read(world.out()).unwrap(), bytes);
}

#[test]
fn whatever_happens_to_a_part_file_the_next_run_completes_it() {
    let bytes = noise("part", 20_500);
    let damages: [fn(&Path); 4] = [
        |part| corrupt(part, 500),
        |part| {
            File::options()
                .write(true)
                .open(part)
                .unwrap()
                .set_len(9000)
                .unwrap()
        },
        |part| fs::remove_file(part).unwrap(),
        |part| fs::rename(part, part.with_extension("moved")).unwrap(),
    ];
    for damage in damages {
        let world = World::new();
        let root = world.import(&bytes);
        let download = world.begin(root).unwrap();
        while download.missing(2).len() > 1 || download.progress().blocks < 20 {
            download
                .accept(&world.block(download.missing(1)[0]))
                .unwrap();
        }
        drop(download);
        damage(&world.part());
        let download = world.begin(root).unwrap();
        for cid in world.source.cids() {
            // The download must report missing blocks, regardless of the index.
            let found = download.concerns(&cid) && download.local(&cid).unwrap().is_some();
            assert!(found || !download.has(&cid));
        }
        download.fill(&world.source).unwrap();
        download.finish().unwrap();
        assert_eq!(fs::read(world.out()).unwrap(), bytes);
    }
}

#[test]
fn an_edited_result_is_brought_back_and_only_what_differs_is_fetched() {
    let world = World::new();
    let bytes = noise("edited", 20_500);
    let root = world.import(&bytes);
    world.fetch(root, false).unwrap();
    corrupt(&world.out(), 500);
    let refused = world.fetch(root, false);
    std::assert_matches!(refused, Err(DownloadError::OutputExists(_)));
    let progress = world.fetch(root, true).unwrap().progress;
    assert_eq!(fs::read(world.out()).unwrap(), bytes);
    assert_eq!(progress.bytes - progress.found, 1000, "{progress:?}");
}

#[test]
fn what_is_shared_under_another_name_stays_shared_when_it_is_fetched_to_its_place() {
    let world = World::new();
    let bytes = noise("shared", 5000);
    fs::write(world.out(), &bytes).unwrap();
    let shared = world.store.share(&world.out(), &sha256(), 0, &mut quiet);
    let shared = shared.unwrap().root;
    let root = world.import(&bytes);
    let kept = || -> Vec<Cid> {
        let roots = world.store.roots().unwrap().into_iter();
        roots.map(|root| root.cid).collect()
    };
    world.fetch(root, false).unwrap();
    assert!(kept().contains(&shared) && kept().contains(&root));
    let other = world.import(b"other");
    world.fetch(other, true).unwrap();
    assert_eq!(kept(), [other]);
}

#[test]
fn a_file_that_was_deleted_from_a_fetched_directory_comes_back() {
    let world = World::new();
    let one = world.import(&noise("one", 3500));
    let two = world.import(b"two");
    let inner = world.directory(&[("two", two), ("link", world.link_or_file("two", b"two"))]);
    let root = world.directory(&[("inner", inner), ("one", one)]);
    world.fetch(root, false).unwrap();
    let whole = snapshot(&world.out());
    for deleted in ["one", "inner/two", "inner/link"] {
        fs::remove_file(world.out().join(deleted)).unwrap();
        assert!(world.fetch(root, false).unwrap().left_out.is_empty());
        assert_eq!(snapshot(&world.out()), whole, "{deleted}");
        assert!(!world.part().exists());
    }
    fs::remove_dir_all(world.out().join("inner")).unwrap();
    world.fetch(root, false).unwrap();
    assert_eq!(snapshot(&world.out()), whole);
}

#[test]
fn a_directory_with_other_things_is_added_to_only_when_asked() {
    let world = World::new();
    let root = world.directory(&[("one", world.import(b"one")), ("two", world.import(b"two"))]);
    fs::create_dir(world.out()).unwrap();
    fs::write(world.out().join("mine"), "mine").unwrap();
    fs::write(world.out().join("two"), "TWO").unwrap();
    let refused = world.fetch(root, false);
    std::assert_matches!(refused, Err(DownloadError::OutputExists(_)));
    assert_eq!(fs::read_dir(world.out()).unwrap().count(), 2);
    assert!(!world.part().exists() && world.store.roots().unwrap().is_empty());
    assert!(world.fetch(root, true).unwrap().left_out.is_empty());
    let read = |name| fs::read_to_string(world.out().join(name)).unwrap();
    assert_eq!(
        [read("mine"), read("one"), read("two")],
        ["mine", "one", "two"]
    );
}

#[cfg(unix)]
#[test]
fn an_unstorable_entry_blocks_no_other_and_is_reported_each_time() {
    let world = World::new();
    let deep = (0..20).fold(world.import(b"deep"), |inner, _| {
        world.directory(&[(&"long".repeat(60), inner)])
    });
    let root = world.directory(&[("deep", deep), ("file", world.import(b"file"))]);
    for _ in 0..2 {
        let left_out = world.fetch(root, false).unwrap().left_out;
        std::assert_matches!(&left_out[..], [entry] if entry.why == Reason::Name, "{left_out:?}");
        assert_eq!(fs::read(world.out().join("file")).unwrap(), b"file");
    }
}

#[cfg(unix)]
#[test]
fn a_disk_without_case_and_links_gets_the_rest_and_each_run_says_what_lacks() {
    let Some(stick) = Stick::new() else {
        return test_support::skip("no exFAT disk can be mounted");
    };
    let world = World::new();
    let file = world.import(&noise("stick", 3500));
    let inner = world.directory(&[("x", file)]);
    let entries = [
        ("ReadMe", file),
        ("a:b", file),
        ("link", world.link("ReadMe")),
        ("readme", file),
        ("sub", inner),
        ("SUB", inner),
    ];
    let root = world.directory(&entries);
    let out = stick.path().join("out");
    for _ in 0..2 {
        let download = Download::begin(&world.store, root, &out, false, 0).unwrap();
        download.fill(&world.source).unwrap();
        let left_out = download.finish().unwrap().left_out;
        let named: Vec<_> = left_out
            .iter()
            .map(|entry| {
                (
                    entry.path.strip_prefix(&out).unwrap().to_str().unwrap(),
                    &entry.why,
                )
            })
            .collect();
        let expected = [
            ("SUB", &Reason::SameName),
            ("a:b", &Reason::Name),
            ("link", &Reason::Link),
            ("readme", &Reason::SameName),
        ];
        assert_eq!(named, expected);
        assert_eq!(fs::read_dir(&out).unwrap().count(), 2);
        assert_eq!(fs::read(out.join("ReadMe")).unwrap(), noise("stick", 3500));
        assert_eq!(fs::read(out.join("sub/x")).unwrap(), noise("stick", 3500));
    }
    fs::write(out.join("sub.PART"), "").unwrap();
    let collide = |one, other| download::outputs_collide(&out.join(one), &out.join(other));
    assert!(
        collide("ReadMe", "readme") && collide("readme", "ReadMe") && collide("sub.PART", "sub")
    );
    assert!(!collide("ReadMe", "sub") && !collide("absent", "ABSENT"));
}

#[cfg(unix)]
#[test]
fn nothing_is_written_through_a_link_that_stands_in_the_output() {
    let world = World::new();
    let outside = world.dir.path().join("outside");
    fs::create_dir(&outside).unwrap();
    let inner = world.directory(&[("file", world.import(b"file"))]);
    let root = world.directory(&[("inner", inner)]);
    fs::create_dir(world.out()).unwrap();
    symlink(&outside, world.out().join("inner")).unwrap();
    for overwrite in [false, true] {
        let left_out = world.fetch(root, overwrite).unwrap().left_out;
        std::assert_matches!(&left_out[..], [entry] if entry.why == Reason::Exists);
        assert_eq!(fs::read_dir(&outside).unwrap().count(), 0);
    }
}

#[cfg(unix)]
#[test]
fn overwriting_replaces_links_and_never_what_they_lead_to() {
    let world = World::new();
    let file = world.import(b"file");
    let link = world.link("a");
    let inner = world.directory(&[("file", file)]);
    let root = world.directory(&[
        ("a", file),
        ("b", file),
        ("c", inner),
        ("d", link),
        ("e", link),
    ]);
    symlink("nowhere", world.out()).unwrap();
    assert!(world.fetch(root, true).unwrap().left_out.is_empty());
    let whole = snapshot(&world.out());

    let outside = world.dir.path().join("outside");
    fs::write(&outside, "mine").unwrap();
    fs::remove_dir_all(world.out()).unwrap();
    fs::create_dir(world.out()).unwrap();
    for (name, target) in [
        ("a", "../gone"),
        ("b", "../outside"),
        ("c", "../gone"),
        ("d", "b"),
    ] {
        symlink(target, world.out().join(name)).unwrap();
    }
    fs::write(world.out().join("e"), "a file").unwrap();
    assert_eq!(world.fetch(root, false).unwrap().left_out.len(), 5);
    assert!(world.fetch(root, true).unwrap().left_out.is_empty());
    assert_eq!(snapshot(&world.out()), whole);
    assert_eq!(fs::read(outside).unwrap(), b"mine");
    assert!(!world.dir.path().join("gone").exists());
}

#[cfg(unix)]
#[test]
fn pipes_and_what_links_lead_to_are_never_replaced() {
    let world = World::new();
    let root = world.import(b"file");
    rustix::fs::mknodat(
        rustix::fs::CWD,
        world.out(),
        rustix::fs::FileType::Fifo,
        0o600.into(),
        0,
    )
    .unwrap();
    for overwrite in [false, true] {
        let refused = world.fetch(root, overwrite);
        std::assert_matches!(refused, Err(DownloadError::NotAFile(_)));
    }
    fs::remove_file(world.out()).unwrap();
    symlink("/dev/null", world.out()).unwrap();
    let refused = world.fetch(root, true);
    std::assert_matches!(refused, Err(DownloadError::NotAFile(_)));
    assert!(!world.part().exists());
}

#[cfg(unix)]
#[test]
fn holes_stay_holes_and_a_file_with_holes_may_be_larger_than_the_disk() {
    let world = World::new();
    let mut bytes = vec![0; 20 << 20];
    bytes[9_000_000] = 1;
    let options = ImportOptions::default();
    let made = import::import_reader(&mut &bytes[..], &options, &mut &world.source, &mut quiet);
    world.fetch(made.unwrap().root, false).unwrap();
    assert!(fs::read(world.out()).unwrap() == bytes);
    let blocks = || fs::metadata(world.out()).unwrap().blocks();
    assert!(blocks() * 512 <= 2 << 20, "{}", blocks());

    // A TiB of zeroes: the same block 2^20 times.
    let zeroes = Block::new(cid::RAW, HashKind::Blake3, vec![0; 1 << 20].into());
    let mut part = Link {
        cid: *zeroes.cid(),
        size: 1 << 20,
    };
    world.source.put(zeroes);
    for _ in 0..2 {
        let block = file_of(vec![part.clone(); 1024]);
        part = Link {
            cid: *block.cid(),
            size: part.size * 1024,
        };
        world.source.put(block);
    }
    world.fetch(part.cid, true).unwrap();
    assert_eq!(fs::metadata(world.out()).unwrap().len(), 1 << 40);
    assert!(blocks() * 512 <= 2 << 20, "{}", blocks());
}

#[test]
fn names_of_maximum_length_can_be_fetched_and_resumed() {
    let world = World::new();
    let bytes = noise("long", 5000);
    let root = world.import(&bytes);
    for length in [250, 251, 255] {
        let out = world.dir.path().join("x".repeat(length));
        let begin = || Download::begin(&world.store, root, &out, false, 0).unwrap();
        let download = begin();
        download.accept(&world.block(root)).unwrap();
        download
            .accept(&world.block(download.missing(1)[0]))
            .unwrap();
        drop(download);
        let download = begin();
        download.fill(&world.source).unwrap();
        assert!(download.finish().unwrap().progress.found > 0);
        assert_eq!(fs::read(&out).unwrap(), bytes);
    }
}

#[cfg(unix)]
#[test]
fn execute_bits_are_kept_and_setuid_is_dropped() {
    let world = World::new();
    // A file node with a text in it, and in field 7 the mode 0o4755.
    let data = NodeData {
        data: Some(b"#!/bin/sh\n".to_vec()),
        file_size: Some(10),
        ..NodeData::new(Kind::File)
    };
    let node = PbNode {
        links: Vec::new(),
        data: Some([data.encode(), vec![7 << 3, 0xed, 0x13]].concat()),
    };
    let program = Block::new(cid::DAG_PB, HashKind::Blake3, node.encode().into());
    let root = *program.cid();
    world.source.put(program);
    world.fetch(root, false).unwrap();
    let mode = || fs::metadata(world.out()).unwrap().permissions().mode();
    assert_eq!(mode() & 0o7100, 0o100);
    let other = world.directory(&[("program", root), ("text", world.import(b"text"))]);
    fs::remove_file(world.out()).unwrap();
    world.fetch(other, false).unwrap();
    let is_program = |name| {
        let found = fs::metadata(world.out().join(name)).unwrap();
        found.permissions().mode() & 0o111 != 0
    };
    assert!(is_program("program") && !is_program("text"));
}

#[test]
fn blocks_outlive_an_index_that_is_lost() {
    let world = World::new();
    let bytes = noise("kept", 3 << 20);
    let home = world.dir.path().join("home");
    let file = world.dir.path().join("file");
    fs::write(&file, &bytes).unwrap();
    let mine = store(&home);
    mine.store(&file, &ImportOptions::default(), 0, &mut quiet)
        .unwrap();
    drop(mine);
    fs::write(home.join("index.redb"), "").unwrap();
    let mine = store(&home);
    mine.collect().unwrap();
    let blocks = fs::read_dir(home.join("blocks.lost-1")).unwrap();
    assert_eq!(blocks.count(), 3);
}

#[test]
fn an_outdated_download_is_replaced_on_request() {
    let mut world = World::new();
    let [old, new] = ["old", "new"].map(|name| noise(name, 20_500));
    let old = world.import(&old);
    let root = world.import(&new);
    let fetches = world.dir.path().join("get");
    let begun = store(&fetches.join("old"));
    let download = Download::begin(&begun, old, &world.out(), false, 0).unwrap();
    while download.progress().bytes < 5_000 {
        let next = world.block(download.missing(1)[0]);
        download.accept(&next).unwrap();
    }
    drop(download);
    let part = begun.roots().unwrap();
    assert_eq!(part.len(), 1);
    drop(begun);
    world.store = store(&fetches.join("new"));
    let refused = world.fetch(root, false);
    std::assert_matches!(refused, Err(DownloadError::PartExists(_)));
    world.fetch(root, true).unwrap();
    assert!(fs::read(world.out()).unwrap() == new);
    assert!(!fetches.join("old").exists());
}
