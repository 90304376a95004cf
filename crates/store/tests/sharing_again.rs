//! Sharing again reads only what has changed, and gives what reading everything gives.
#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::ops::ControlFlow;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use peerglass_core::Rng;
use peerglass_store::update::{Origin, Records, Update, Walk};
use peerglass_store::{HashKind, ImportOptions, import};
use test_support::{seeds, sized};

use crate::support::*;

/// A time at which no file is recent.
const LATER: u64 = u32::MAX as u64;

/// Returns the bytes that this thread has read.
fn bytes_read() -> u64 {
    let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
    counters.split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// Shares a file in `folder` twice, and returns whether it was read the second time.
fn is_read_again(folder: &Path, when: fn(&Path) -> u64) -> bool {
    let (world, file) = (World::new(), folder.join("file"));
    fs::write(&file, noise("file", 2 << 20)).unwrap();
    let options = ImportOptions::default();
    let share = || {
        world
            .store
            .share(&file, &options, when(&file), &mut quiet)
            .unwrap()
    };
    let (first, before) = (share(), bytes_read());
    assert_eq!(share(), first);
    bytes_read() - before >= 1 << 20
}

#[test]
fn only_a_recent_file_or_one_with_unreliable_times_is_read_again() {
    if !Path::new("/proc/thread-self/io").exists() {
        return test_support::skip("the kernel does not count reads");
    }
    let dir = tempfile::tempdir().unwrap();
    assert!(!is_read_again(dir.path(), |_| LATER));
    assert!(is_read_again(
        dir.path(),
        |it| it.metadata().unwrap().ctime() as u64
    ));
    match Stick::new() {
        Some(stick) => assert!(is_read_again(&stick.path(), |_| LATER)),
        None => test_support::skip("no exFAT disk can be mounted"),
    }
}

#[test]
fn an_update_does_not_make_the_next_share_read_the_unchanged_files() {
    if !Path::new("/proc/thread-self/io").exists() {
        return test_support::skip("the kernel does not count reads");
    }
    let world = World::new();
    let (store, folder) = (&world.store, world.out());
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("file"), noise("file", 2 << 20)).unwrap();
    let options = ImportOptions::default();
    let share = || store.share(&folder, &options, LATER, &mut quiet).unwrap();
    let first = share();
    let mut walk = Walk::new(first.root, None);
    assert_eq!(walk.run(store).unwrap(), []);
    let (origin, record) = (Origin::default(), Records::new(store.dir()).load(&folder));
    let progress = &mut |_, _| ControlFlow::Continue(());
    let mut update = Update::plan(store, &folder, walk.finish(), origin, record, progress).unwrap();
    (update.apply(&[], true, &mut || ControlFlow::Continue(()))).unwrap();
    update.index(LATER).unwrap();

    let before = bytes_read();
    assert_eq!(share(), first);
    assert!(bytes_read() - before < 1 << 20);
}

#[test]
fn any_history_of_changes_and_options_gives_the_result_of_a_fresh_import() {
    for seed in seeds(0..sized(2, 50)) {
        let (world, mut rng) = (World::new(), Rng::new(seed));
        let folder = world.out();
        fs::create_dir(&folder).unwrap();
        let mut options = shaped(4, 2);
        for step in 0..30 {
            let [path, other] = [(); 2].map(|()| folder.join(rng.below(4).to_string()));
            match (rng.below(8), path.metadata()) {
                (_, Err(_)) => fs::write(path, step.to_string().repeat(rng.index(9))).unwrap(),
                (0, _) => fs::rename(path, other).unwrap(),
                (1, _) => fs::set_permissions(path, PermissionsExt::from_mode(0o755)).unwrap(),
                (2, _) => options.hash = [HashKind::Sha256, HashKind::Blake3][rng.index(2)],
                (3, _) => options.times ^= true,
                (4, _) => {
                    let any = world.store.roots().unwrap().pop().unwrap();
                    world.store.unshare(&any.cid).unwrap();
                    world.store.collect().unwrap();
                }
                (_, Ok(before)) => {
                    // Only the `ctime` tells this edit, once the file system's clock has ticked.
                    while path.metadata().unwrap().ctime_nsec() == before.ctime_nsec() {
                        fs::write(&path, vec![step; before.len() as usize]).unwrap();
                        File::open(&path)
                            .unwrap()
                            .set_modified(before.modified().unwrap())
                            .unwrap();
                    }
                }
            }
            let shared = world
                .store
                .share(&folder, &options, LATER, &mut quiet)
                .unwrap();
            let fresh = import::import_path(&folder, &options, &mut &world.source, &mut quiet);
            assert_eq!(shared, fresh.unwrap(), "seed {seed}, step {step}");
            assert!(
                world.store.problem(&shared.root).is_none(),
                "seed {seed}, step {step}"
            );
        }
    }
}
