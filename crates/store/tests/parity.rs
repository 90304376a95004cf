//! Parity reconstructs lost data bit for bit, and a repair destroys none of the user's data.

mod again;
mod random;

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::positioned::FileExt;
use crate::support::*;
use peerglass_store::disk::Root;
use peerglass_store::parity::{Code, Damage, Mending, ParityError, Report};
use peerglass_store::*;
use proptest::prelude::*;

/// A chunk size at which blocks get their own files in the store.
const CHUNK: usize = 70_000;

fn chunks(width: usize) -> ImportOptions {
    let chunk = if width > 1024 { 100 } else { CHUNK };
    shaped(chunk, width)
}

/// A store, and files that are shared from beside it.
struct World {
    dir: tempfile::TempDir,
    store: DiskStore,
}

impl World {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = store(&dir.path().join("store"));
        Self { dir, store }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Shares what is at `name`, with parity.
    fn protect(&self, name: &str, options: &ImportOptions) -> (Root, parity::Protection) {
        let made = self
            .store
            .share(&self.path(name), options, 0, &mut quiet)
            .unwrap();
        let made = self.store.protect(&made.root, Code::default(), &mut quiet);
        (self.root(), made.unwrap())
    }

    fn root(&self) -> Root {
        self.store.roots().unwrap().remove(0)
    }

    fn verify(&self) -> Report {
        self.store.verify(&self.root(), &mut quiet).unwrap()
    }

    /// Repairs all damage, and returns the new paths of the damaged files.
    fn reconstruct(&self) -> Result<Vec<Option<PathBuf>>, ParityError> {
        let report = self.verify();
        let mending = Mending::open(&self.store, &report.root.cid)?;
        let files = report.damaged.iter();
        let files = files.filter(|file| file.damage != Damage::Copy);
        let kept = files.map(|file| self.store.mend_file(&mending, file, 1));
        let kept = kept.collect::<Result<_, _>>()?;
        self.store.mend_blocks(&mending, &report, &mut quiet)?;
        Ok(kept)
    }

    fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(self.dir.path()).unwrap();
        let name = |entry: std::io::Result<fs::DirEntry>| entry.unwrap().file_name();
        let mut names: Vec<_> = entries
            .map(|entry| name(entry).into_string().unwrap())
            .collect();
        names.sort_unstable();
        names
    }
}

/// Corrupts a byte as a failing disk does: the modification time stays.
fn decay(path: &Path, at: usize) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at as u64).unwrap();
    file.write_all_at(&[byte[0] ^ 4], at as u64).unwrap();
    file.set_modified(modified).unwrap();
}

/// Truncates or extends a file as a crash does: the modification time stays.
fn resize(path: &Path, size: u64) {
    let file = File::options().write(true).open(path).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    file.set_len(size).unwrap();
    file.set_modified(modified).unwrap();
}

/// The files of the parity shards in the store, in any order.
fn spare_shards(store: &Path) -> Vec<PathBuf> {
    let directories = fs::read_dir(store.join("blocks")).unwrap();
    let files = directories.flat_map(|directory| fs::read_dir(directory.unwrap().path()).unwrap());
    let mut files: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    files.sort_unstable();
    files
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(test_support::sized(4, 8)))]
    #[test]
    fn any_4_of_36_shards_may_be_lost_and_5_are_refused(
        lost in proptest::sample::subsequence((0..36).collect::<Vec<usize>>(), 4..=5),
        deleted: bool,
    ) {
        let world = World::new();
        let content = noise("thirty-two", 32 * CHUNK - 17);
        let path = world.path("trip.mp4");
        fs::write(&path, &content).unwrap();
        let (root, _) = world.protect("trip.mp4", &chunks(1024));
        prop_assert!(world.verify().is_whole());
        let spare = spare_shards(&world.path("store"));
        prop_assert_eq!(spare.len(), 4);
        for shard in &lost {
            match shard.checked_sub(32) {
                Some(spare_one) if deleted => fs::remove_file(&spare[spare_one]).unwrap(),
                Some(spare_one) => decay(&spare[spare_one], 5),
                None => decay(&path, shard * CHUNK + 5),
            }
        }
        let damaged = fs::read(&path).unwrap();
        let in_file = lost.iter().filter(|shard| **shard < 32).count();
        let report = world.verify();
        prop_assert_eq!(report.spare.unwrap().lost as usize, lost.len() - in_file);
        if in_file > 0 {
            let file = &report.damaged[0];
            prop_assert_eq!((&file.path, file.damage), (&path, Damage::Decayed));
            prop_assert!(file.bytes as usize > in_file * CHUNK - 18);
        }
        let repaired = world.reconstruct();
        if lost.len() == 5 && in_file > 0 {
            let why = repaired.unwrap_err();
            prop_assert!(matches!(why, ParityError::TooMuchLost { lost: 5, spare: 4, .. }), "{}", why);
            world.store.give_up_copy(&report.damaged[0]).unwrap();
            prop_assert!(fs::read(&path).unwrap() == damaged);
            prop_assert_eq!(world.names(), ["store", "trip.mp4"]);
        } else {
            let kept = repaired.unwrap();
            prop_assert!(fs::read(&path).unwrap() == content);
            if in_file > 0 {
                let kept = kept[0].clone().unwrap();
                prop_assert_eq!(&kept, &world.path("trip.mp4.damaged"));
                prop_assert!(fs::read(kept).unwrap() == damaged);
            }
            prop_assert!(world.verify().is_whole());
            prop_assert_eq!(world.root(), root);
        }
    }
}

#[test]
fn small_files_share_shards_and_a_folder_that_is_gone_comes_back() {
    let world = World::new();
    let folder = world.path("notes");
    fs::create_dir_all(folder.join("old")).unwrap();
    let mut bytes = 0;
    for number in 0..640 {
        let content = noise(&format!("note {number}"), 100 + number);
        bytes += content.len() as u64;
        let place = if number % 2 == 0 { "old" } else { "." };
        fs::write(folder.join(place).join(format!("{number}.txt")), content).unwrap();
    }
    fs::write(folder.join("large"), noise("large", 30_000)).unwrap();
    fs::write(folder.join("empty"), "").unwrap();
    let before = snapshot(&folder);
    let (_, made) = world.protect("notes", &ImportOptions::default());
    // Nine shards of 30,000 bytes, four parity shards, and a copy of the inner nodes.
    assert!(made.bytes < 200_000, "{made:?} for {bytes} bytes");

    fs::remove_dir_all(folder.join("old")).unwrap();
    fs::remove_file(folder.join("empty")).unwrap();
    let report = world.verify();
    assert_eq!(report.damaged.len(), 321);
    assert!(
        report
            .damaged
            .iter()
            .all(|file| file.damage == Damage::Gone)
    );
    // 230,000 bytes in all, of which a half is spread over all shards.
    std::assert_matches!(world.reconstruct(), Err(ParityError::TooMuchLost { .. }));

    for number in (0..640).step_by(2).skip(3) {
        let content = noise(&format!("note {number}"), 100 + number);
        fs::create_dir_all(folder.join("old")).unwrap();
        fs::write(folder.join("old").join(format!("{number}.txt")), content).unwrap();
    }
    for file in &world.verify().damaged {
        world.store.give_up_copy(file).unwrap();
    }
    assert!(world.reconstruct().unwrap().iter().all(Option::is_none));
    assert!(snapshot(&folder) == before);
}

#[test]
fn a_file_of_one_block_comes_back_whichever_object_is_lost() {
    let world = World::new();
    let content = noise("photo", CHUNK - 1000);
    fs::write(world.path("photo"), &content).unwrap();
    world.protect("photo", &chunks(1024));
    fs::remove_file(world.path("photo")).unwrap();
    for spare in &spare_shards(&world.path("store"))[1..] {
        fs::remove_file(spare).unwrap();
    }
    assert_eq!(world.reconstruct().unwrap(), [None]);
    assert!(fs::read(world.path("photo")).unwrap() == content);
    assert_eq!(spare_shards(&world.path("store")).len(), 4);
}

#[test]
fn a_repair_keeps_later_edits_as_a_backup() {
    let world = World::new();
    fs::write(world.path("diary"), "Monday").unwrap();
    world.protect("diary", &ImportOptions::default());
    for (day, kept) in [
        ("Tuesday", "diary.changed"),
        ("Wednesday", "diary.changed-2"),
    ] {
        fs::write(world.path("diary"), day).unwrap();
        assert_eq!(world.verify().damaged[0].damage, Damage::Changed);
        assert_eq!(world.reconstruct().unwrap(), [Some(world.path(kept))]);
        assert_eq!(fs::read_to_string(world.path(kept)).unwrap(), day);
        assert_eq!(fs::read_to_string(world.path("diary")).unwrap(), "Monday");
    }
}

#[test]
fn inner_nodes_have_a_second_copy() {
    let world = World::new();
    let content = noise("many", 200_000);
    fs::write(world.path("many"), &content).unwrap();
    // 2,000 blocks below one node, which is too large for the index.
    let (root, _) = world.protect("many", &chunks(4000));
    let node = spare_shards(&world.path("store"));
    let node = node
        .iter()
        .find(|path| path.ends_with(root.cid.to_string()))
        .unwrap();
    fs::remove_file(node).unwrap();
    let report = world.verify();
    assert_eq!((report.damaged.len(), report.lost_nodes), (0, 1));
    world.reconstruct().unwrap();
    assert!(node.is_file() && world.verify().is_whole());
}

#[test]
fn parity_is_kept_as_long_as_its_content_and_taken_over_with_it() {
    let world = World::new();
    fs::write(world.path("kept"), noise("kept", 3 * CHUNK)).unwrap();
    // A process that shares while another has the store.
    let passing = store(&world.path("store").join("share/1234"));
    let made = passing
        .share(&world.path("kept"), &chunks(1024), 0, &mut quiet)
        .unwrap();
    let made = passing
        .protect(&made.root, Code::default(), &mut quiet)
        .unwrap();
    drop(passing);

    let World { dir, store: old } = world;
    drop(old);
    let store = store(&dir.path().join("store"));
    let world = World { dir, store };
    world.store.collect().unwrap();
    let root = world.root();
    let (manifest, parity) = world.store.manifest_of(&root.cid).unwrap().unwrap();
    assert_eq!((manifest, parity.of.cid), (made.manifest, root.cid));
    assert!(world.verify().is_whole());
    // Pinning the manifest reaches all blocks of both content and parity.
    let mut blocks = 0;
    world.store.blocks_of(&manifest, |cid| {
        blocks += u32::from(world.store.read(cid).is_ok())
    });
    assert_eq!(blocks, 1 + 4 + 5 + 1);

    world.store.unshare(&root.cid).unwrap();
    world.store.collect().unwrap();
    assert_eq!(world.store.manifest_of(&root.cid).unwrap(), None);
    assert_eq!(spare_shards(&world.path("store")), [] as [PathBuf; 0]);
}

#[test]
fn copies_in_the_store_are_repaired_too() {
    let world = World::new();
    let content = noise("copy", 40 * CHUNK);
    let made = world
        .store
        .copy_stream(&mut &content[..], "copy", &chunks(1024), 0)
        .unwrap();
    let before = spare_shards(&world.path("store"));
    world
        .store
        .protect(&made.root, "10+2".parse().unwrap(), &mut quiet)
        .unwrap();
    for block in [&before[3], &before[17]] {
        decay(block, 100);
    }
    let report = world.verify();
    assert_eq!(report.damaged[0].path, Path::new("copy"));
    assert_eq!(report.damaged[0].bytes, 2 * CHUNK as u64);
    world.reconstruct().unwrap();
    assert!(world.verify().is_whole());
    let mut read = Vec::new();
    export::cat(&world.store, &made.root, &mut read).unwrap();
    assert!(read == content);
}

#[test]
fn parity_is_made_again_only_when_some_of_it_is_lost() {
    let world = World::new();
    fs::write(world.path("film"), noise("again", 5 * CHUNK)).unwrap();
    let (root, first) = world.protect("film", &chunks(1024));
    let reads_again = || {
        let mut has_read = false;
        let made = world
            .store
            .protect(&root.cid, Code::default(), &mut |bytes| {
                has_read = true;
                quiet(bytes)
            });
        assert_eq!(made.unwrap().manifest, first.manifest);
        has_read
    };
    assert!(!reads_again());
    fs::remove_file(&spare_shards(&world.path("store"))[0]).unwrap();
    assert!(reads_again());
    assert!(world.verify().is_whole());
}
