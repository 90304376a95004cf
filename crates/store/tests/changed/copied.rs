//! A `.part` that was copied or restored resumes; anything else under its name stays untouched.

use peerglass_store::download::PartCheck;
use peerglass_store::export::ExportError;

use super::*;

/// Downloads the beginning of `root`, then replaces the `.part` by a copy of it.
fn interrupt_and_copy(world: &World, root: Cid) {
    let download = world.begin(root).unwrap();
    while download.progress().bytes < 5_000 {
        let next = world.block(download.missing(1)[0]);
        download.accept(&next).unwrap();
    }
    drop(download);
    let backup = world.dir.path().join("backup");
    fs::rename(world.part(), &backup).unwrap();
    let mut copy = std::process::Command::new("cp");
    let copied = copy.arg("-R").arg(backup).arg(world.part()).status();
    assert!(copied.unwrap().success());
}

/// Fetches what a check of the `.part` needs, as a node does.
fn fetch_nodes(world: &World, root: Cid) {
    let mut check = PartCheck::new(root, &world.part());
    while let Err(ExportError::Read(ReadError::NotFound(cid))) = check.run(&world.store) {
        world.store.put(&world.block(cid)).unwrap();
    }
}

#[cfg(unix)]
#[test]
fn a_copied_part_resumes_with_or_without_its_index() {
    let bytes = noise("copied", 20_500);
    for (is_folder, has_index) in [(false, true), (false, false), (true, true), (true, false)] {
        let mut world = World::new();
        let file = world.import(&bytes);
        let (root, below) = match is_folder {
            true => (
                world.directory(&[("in", world.directory(&[("f", file)]))]),
                "/in/f",
            ),
            false => (file, ""),
        };
        interrupt_and_copy(&world, root);
        corrupt(&world.dir.path().join(format!("out.part{below}")), 500);
        if !has_index {
            world.store = store(&world.dir.path().join("elsewhere"));
            fetch_nodes(&world, root);
        }
        // The second block can only come from the `.part`.
        let second = cid_of(cid::RAW, HashKind::Blake3, &bytes[1000..2000]);
        assert!(world.source.remove(&second));
        world.fetch(root, false).unwrap();
        assert!(fs::read(world.dir.path().join(format!("out{below}"))).unwrap() == bytes);
    }
}

#[test]
fn a_part_with_foreign_data_is_refused_and_unchanged() {
    let bytes = noise("content", 20_500);
    let longer = [&bytes[..], b"more"].concat();
    let cases: [&[(&str, &[u8])]; 5] = [
        &[("", &noise("other", 20_500))],
        &[("", &longer)],
        &[("/f", &bytes), ("/mine", b"notes")],
        &[("/f", b"notes")],
        &[("/f/mine", &bytes)],
    ];
    for files in cases {
        let world = World::new();
        let mut root = world.import(&bytes);
        for (below, content) in files {
            let path = world.dir.path().join(format!("out.part{below}"));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        if world.part().is_dir() {
            root = world.directory(&[("f", root)]);
        }
        let before = snapshot(&world.part());
        fetch_nodes(&world, root);
        let refused = world.fetch(root, false);
        std::assert_matches!(refused, Err(DownloadError::PartExists(_)));
        assert!(snapshot(&world.part()) == before);
    }
}
