//! Updates of an earlier download: cases here, and random histories in `model`.
#![cfg(unix)]

mod away;
mod bin;
mod model;

use std::fs;
use std::ops::ControlFlow;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use peerglass_core::wire::{FieldReader, put_bytes_field};
use peerglass_store::download::Reason;
use peerglass_store::update::{
    Bin, Change, Origin, Outcome, Records, Tree, Undone, Update, UpdateError, Walk, undo,
};
use peerglass_store::*;

use crate::support::*;

/// A sender's folder, and a receiver's copy of it at `out`.
struct Term {
    world: World,
    out: PathBuf,
    options: ImportOptions,
}

impl Term {
    fn new() -> Self {
        let world = World::new();
        fs::create_dir(world.dir.path().join("sender")).unwrap();
        Self {
            out: world.out(),
            options: ImportOptions::default(),
            world,
        }
    }

    fn sender(&self) -> PathBuf {
        self.world.dir.path().join("sender")
    }

    fn records(&self) -> Records {
        Records::new(self.world.store.dir())
    }

    fn tree(&self, root: Cid) -> Tree {
        let mut walk = Walk::new(root, None);
        assert_eq!(walk.run(&self.world.source).unwrap(), []);
        walk.finish()
    }

    fn publish(&self) -> Cid {
        let source = &mut &self.world.source;
        let imported = import::import_path(&self.sender(), &self.options, source, &mut quiet);
        imported.unwrap().root
    }

    fn download(&self, root: Cid) {
        let record = self.records().claim(&self.out);
        let mark = Bin::of(&self.out).mark();
        let download = Download::begin(&self.world.store, root, &self.out, true, 0).unwrap();
        download.fill(&self.world.source).unwrap();
        download.finish().unwrap();
        record.add_to_bin(&self.tree(root), mark).unwrap();
        record
            .note(&self.tree(root), Origin::default(), &[], &|_| false)
            .unwrap();
    }

    /// Returns the update, and the bytes that planning it has hashed.
    fn plan(&self, root: Cid) -> Result<(Update, u64), UpdateError> {
        let (tree, origin) = (self.tree(root), Origin::default());
        let mut record = self.records().claim(&self.out);
        self.records().add_related(&mut record, &origin, &tree);
        let mut hashed = 0;
        let progress = &mut |done, _| {
            hashed = done;
            ControlFlow::Continue(())
        };
        let update = Update::plan(&self.world.store, &self.out, tree, origin, record, progress)?;
        Ok((update, hashed))
    }

    fn begin(&self, update: &Update) -> Option<Download> {
        let (out, scope) = update.download()?;
        let download = Download::begin(&self.world.store, update.root(), &out, true, 0);
        Some(download.unwrap().with_scope(scope))
    }

    /// Downloads what the update needs, and returns the bytes that came from the sender.
    fn stage(&self, update: &Update) -> u64 {
        self.begin(update).map_or(0, |download| {
            download.fill(&self.world.source).unwrap();
            let finished = download.finish().unwrap();
            assert_eq!(finished.left_out, []);
            finished.progress.bytes - finished.progress.found
        })
    }

    fn finish(&self, mut update: Update) -> Outcome {
        let outcome = update.apply(&[], true, &mut || ControlFlow::Continue(()));
        update.discard_download().unwrap();
        outcome.unwrap()
    }

    fn undo(&self) -> Option<Undone> {
        undo(&Bin::of(&self.out), &self.records()).unwrap()
    }

    fn update(&self, root: Cid) -> Outcome {
        let (update, _) = self.plan(root).unwrap();
        self.stage(&update);
        self.finish(update)
    }
}

fn write(root: &Path, name: &str, content: impl AsRef<[u8]>) {
    let path = root.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

fn text(root: &Path, name: &str) -> String {
    fs::read_to_string(root.join(name)).unwrap()
}

fn changes(outcome: &Outcome) -> Vec<(&str, Change)> {
    let all = outcome.changes.iter();
    all.map(|(path, it)| (path.to_str().unwrap(), it.clone()))
        .collect()
}

#[test]
fn a_moved_folder_is_renamed_unread_and_only_new_blocks_are_fetched() {
    let term = Term::new();
    let sender = term.sender();
    let mut large = noise("large", (2 << 20) + 5);
    write(&sender, "video/one", noise("one", 5000));
    write(&sender, "large", &large);
    term.download(term.publish());
    let inode = term.out.join("video/one").metadata().unwrap().ino();
    fs::rename(sender.join("video"), sender.join("lectures")).unwrap();
    large.extend(b"more");
    write(&sender, "large", &large);
    let root = term.publish();

    let (update, hashed) = term.plan(root).unwrap();
    assert_eq!((hashed, term.stage(&update)), (0, 9));
    let moved = Change::Moved("video/one".into());
    let expected = [("large", Change::Replaced), ("lectures/one", moved)];
    assert_eq!(changes(&term.finish(update)), expected);
    assert!(snapshot(&term.out) == snapshot(&sender));
    assert_eq!(
        term.out.join("lectures/one").metadata().unwrap().ino(),
        inode
    );

    let (again, hashed) = term.plan(root).unwrap();
    assert!(hashed == 0 && again.download().is_none());
    again.index(0).unwrap();
    let roots = term.world.store.roots().unwrap();
    assert_eq!(Vec::from_iter(roots.iter().map(|it| it.cid)), [root]);
    assert!(term.world.store.problem_for_others(&root).is_none());
}

/// Returns the file of the only record.
fn record_file(term: &Term) -> PathBuf {
    let directory = term.world.store.dir().join("download-records");
    let mut files = directory.read_dir().unwrap();
    files.next().unwrap().unwrap().path()
}

/// Rewrites the only record as version 0.1.4 wrote it for the output `spelling`: with that
/// destination, and without a history.
fn misfile(term: &Term, spelling: &str) {
    let file = record_file(term);
    let bytes = fs::read(&file).unwrap();
    let mut old = b"peerglass-download-record 1\n".to_vec();
    let mut fields = FieldReader::new(&bytes[old.len()..bytes.len() - 32]);
    let destination = term.out.with_file_name(spelling);
    put_bytes_field(&mut old, 1, destination.as_os_str().as_encoded_bytes());
    while let Some((number, value)) = fields.next().unwrap() {
        if (2..=6).contains(&number) {
            put_bytes_field(&mut old, number, value.bytes().unwrap());
        }
    }
    old.extend(HashKind::Blake3.digest(&old));
    fs::remove_file(&file).unwrap();
    fs::write(file.with_file_name("0".repeat(32)), old).unwrap();
}

#[test]
fn a_record_of_version_0_1_4_is_found_although_it_names_the_copy_indirectly() {
    for spelling in ["out/week/..", "link"] {
        let term = Term::new();
        write(&term.sender(), "week/task", "first");
        write(&term.sender(), "draft", "draft");
        term.download(term.publish());
        symlink("out", term.out.with_file_name("link")).unwrap();
        misfile(&term, spelling);
        write(&term.sender(), "week/task", "the second");
        fs::remove_file(term.sender().join("draft")).unwrap();
        let expected = [("draft", Change::Removed), ("week/task", Change::Replaced)];
        assert_eq!(changes(&term.update(term.publish())), expected);
    }
}

#[test]
fn an_indirect_record_of_version_0_1_4_adds_to_the_direct_one() {
    let term = Term::new();
    write(&term.sender(), "week/task", "first");
    term.download(term.publish());
    let direct = record_file(&term);
    let first = fs::read(&direct).unwrap();
    write(&term.sender(), "week/task", "the second");
    term.update(term.publish());
    misfile(&term, "out/week/..");
    fs::write(direct, first).unwrap();
    write(&term.sender(), "week/task", "the third one");
    let outcome = term.update(term.publish());
    assert_eq!(changes(&outcome), [("week/task", Change::Replaced)]);
}

#[test]
fn an_update_removes_what_an_ordinary_download_left_of_the_same_share_only() {
    for (common, removed) in [("same", vec![("old", Change::Removed)]), ("other", vec![])] {
        let term = Term::new();
        write(&term.sender(), "common", "same");
        write(&term.sender(), "old", "old");
        term.download(term.publish());
        write(&term.sender(), "common", common);
        fs::remove_file(term.sender().join("old")).unwrap();
        let root = term.publish();
        term.download(root);
        assert_eq!(changes(&term.update(root)), removed);
    }
}

#[test]
fn repeated_conflicts_take_names_that_neither_side_uses() {
    let term = Term::new();
    let long = "n".repeat(251) + ".txt";
    let sender = term.sender();
    for name in ["a.txt", &long, "a (your version 2).txt"] {
        write(&sender, name, "week 0");
    }
    term.download(term.publish());
    for week in ["1", "2"] {
        for name in ["a.txt", &long] {
            write(&sender, name, format!("week {week}"));
            write(&term.out, name, format!("mine {week}"));
        }
        let outcome = term.update(term.publish());
        let Change::Conflict(aside) = &outcome.changes[Path::new(&long)] else {
            panic!("{outcome:?}");
        };
        assert_eq!(
            text(&term.out, aside.to_str().unwrap()),
            format!("mine {week}")
        );
    }
    let names = [
        "",
        " (your version)",
        " (your version 2)",
        " (your version 3)",
    ];
    let texts = names.map(|it| text(&term.out, &format!("a{it}.txt")));
    assert_eq!(texts, ["week 2", "mine 1", "week 0", "mine 2"]);
}

#[test]
fn a_record_that_cannot_be_read_keeps_every_file() {
    let damages: [fn(&mut Vec<u8>); 3] = [
        |bytes| bytes.clear(),
        |bytes| bytes[60] ^= 1,
        |bytes| {
            // A later version of the format, with a valid checksum.
            bytes.truncate(bytes.len() - 32);
            bytes["peerglass-download-record ".len()] = b'2';
            bytes.extend(HashKind::Blake3.digest(bytes));
        },
    ];
    for damage in damages {
        let term = Term::new();
        write(&term.sender(), "changed", "old");
        write(&term.sender(), "removed", "old");
        term.download(term.publish());
        let mut records = fs::read_dir(term.world.store.dir().join("download-records")).unwrap();
        let record = records.next().unwrap().unwrap().path();
        let mut bytes = fs::read(&record).unwrap();
        damage(&mut bytes);
        fs::write(record, bytes).unwrap();
        write(&term.sender(), "changed", "new");
        fs::remove_file(term.sender().join("removed")).unwrap();
        term.update(term.publish());
        let names = ["changed", "changed (your version)", "removed"];
        assert_eq!(names.map(|it| text(&term.out, it)), ["new", "old", "old"]);
    }
}

#[test]
fn a_new_mode_arrives_unless_the_receiver_has_edited_the_file() {
    let term = Term::new();
    write(&term.sender(), "run", "#!");
    write(&term.sender(), "edited", "#!");
    term.download(term.publish());
    write(&term.out, "edited", "mine");
    for name in ["run", "edited"] {
        fs::set_permissions(term.sender().join(name), PermissionsExt::from_mode(0o755)).unwrap();
    }
    let outcome = term.update(term.publish());
    assert_eq!(
        changes(&outcome),
        [("edited", Change::Kept), ("run", Change::Replaced)]
    );
    assert_ne!(term.out.join("run").metadata().unwrap().mode() & 0o100, 0);
}

#[test]
fn a_replaced_file_keeps_the_permissions_that_the_sender_has_not_changed() {
    // The sender's first mode, the receiver's, the sender's second, and the result.
    for (modes, overwrites) in [
        ([0o644, 0o600, 0o644, 0o600], false),
        ([0o644, 0o755, 0o644, 0o755], false),
        ([0o644, 0o600, 0o755, 0o700], false),
        ([0o755, 0o750, 0o644, 0o640], false),
        ([0o644, 0o664, 0o600, 0o600], false),
        ([0o644, 0o600, 0o755, 0o700], true),
    ] {
        let term = Term::new();
        let set = |root: &Path, content: &str, mode: u32| {
            write(root, "a", content);
            fs::set_permissions(root.join("a"), PermissionsExt::from_mode(mode)).unwrap();
        };
        set(&term.sender(), "old", modes[0]);
        term.download(term.publish());
        set(&term.out, "old", modes[1]);
        set(&term.sender(), "new", modes[2]);
        match overwrites {
            true => term.download(term.publish()),
            false => drop(term.update(term.publish())),
        }
        let mode = term.out.join("a").metadata().unwrap().mode() & 0o777;
        assert_eq!((text(&term.out, "a").as_str(), mode), ("new", modes[3]));
    }
}

#[test]
fn a_private_file_stays_private_in_a_conflict() {
    let term = Term::new();
    write(&term.sender(), "a", "old");
    term.download(term.publish());
    write(&term.out, "a", "mine");
    fs::set_permissions(term.out.join("a"), PermissionsExt::from_mode(0o600)).unwrap();
    write(&term.sender(), "a", "new");
    term.update(term.publish());
    let mode = term.out.join("a").metadata().unwrap().mode() & 0o777;
    assert_eq!((text(&term.out, "a").as_str(), mode), ("new", 0o600));
}

#[test]
fn a_folder_that_was_emptied_is_filled_again_and_a_deleted_one_is_forgotten() {
    let term = Term::new();
    write(&term.sender(), "one", "1");
    write(&term.sender(), "two", "2");
    let root = term.publish();
    term.download(root);
    fs::remove_file(term.out.join("one")).unwrap();
    assert_eq!(changes(&term.update(root)), [("one", Change::Deleted)]);
    fs::remove_file(term.out.join("two")).unwrap();
    term.update(root);
    assert!(snapshot(&term.out) == snapshot(&term.sender()));
    term.records().prune(UNIX_EPOCH);
    assert!(term.records().has(&term.out));
    fs::remove_dir_all(&term.out).unwrap();
    term.records().prune(UNIX_EPOCH);
    assert!(!term.records().has(&term.out));
}

#[test]
fn links_in_place_of_the_destination_or_its_staging_are_refused() {
    let mut term = Term::new();
    write(&term.sender(), "file", "old");
    term.download(term.publish());
    write(&term.sender(), "file", "new");
    let root = term.publish();
    let dir = term.world.dir.path().to_owned();
    let (running, _) = term.plan(root).unwrap();
    let second = term.plan(root);
    assert!(matches!(second,
        Err(UpdateError::Download(why)) if matches!(*why, DownloadError::Busy(_))));
    drop(running);
    symlink("sender", dir.join(".out.peerglass-update")).unwrap();
    let refused = term.plan(root);
    assert!(matches!(refused,
        Err(UpdateError::Download(why)) if matches!(*why, DownloadError::PartExists(_))));
    let file = term.world.import(b"a file");
    assert!(matches!(term.plan(file), Err(UpdateError::OtherKind(_))));
    symlink("out", dir.join("link")).unwrap();
    for name in ["link", "link/", "link/."] {
        term.out = dir.join(name);
        assert!(
            matches!(term.plan(root), Err(UpdateError::Link(_))),
            "{name}"
        );
    }
}

#[test]
fn path_traversal_and_unbounded_content_are_refused() {
    let world = World::new();
    let file = world.import(b"x");
    let is_refused = |root| Walk::new(root, None).run(&world.source).is_err();
    for name in ["..", "../x", "/x", ""] {
        assert!(is_refused(world.directory(&[(name, file)])), "{name}");
    }
    let nested = |levels| (0..levels).fold(file, |below, _| world.directory(&[("d", below)]));
    assert!(!is_refused(nested(256)) && is_refused(nested(257)));
}

#[test]
fn a_disk_without_case_follows_renames_of_the_case_only() {
    let Some(stick) = Stick::new() else {
        return test_support::skip("no exFAT disk can be mounted");
    };
    let mut term = Term::new();
    let sender = term.sender();
    term.out = stick.path().join("out");
    for name in ["Notes/kept", "Notes/Edited", "Changed", "twin"] {
        write(&sender, name, name);
    }
    term.download(term.publish());
    write(&term.out, "Notes/Edited", "mine");
    for (old, new) in [
        ("Notes/Edited", "Notes/edited"),
        ("Notes", "notes"),
        ("Changed", "changed"),
    ] {
        fs::rename(sender.join(old), sender.join(new)).unwrap();
    }
    write(&sender, "changed", "new");
    write(&sender, "TWIN", "another");
    let outcome = term.update(term.publish());
    assert_eq!(
        Vec::from_iter(outcome.left_out.iter().map(|it| &it.why)),
        [&Reason::SameName]
    );
    fs::remove_file(sender.join("TWIN")).unwrap();
    write(&sender, "notes/edited", "mine");
    assert_eq!(snapshot(&term.out), snapshot(&sender));
}

#[test]
fn a_large_record_shares_its_unchanged_entries_with_the_next_version() {
    let term = Term::new();
    // With long names, the record is written in several parts.
    let names = Vec::from_iter((0..200).map(|it| PathBuf::from(format!("{it:0200}"))));
    for (number, name) in names.iter().enumerate() {
        fs::write(term.sender().join(name), number.to_string()).unwrap();
    }
    term.download(term.publish());
    fs::write(term.sender().join(&names[7]), "changed").unwrap();
    let (root, record) = (term.publish(), term.records().load(&term.out));
    let [one, other] = [(); 2].map(|()| {
        let mut walk = record.walk(root, None);
        assert_eq!(walk.run(&term.world.source).unwrap(), []);
        walk.finish()
    });
    assert!(one.entries().eq(term.tree(root).entries()));
    let is_copied = |it: &&PathBuf| !std::ptr::eq(one.get(it).unwrap(), other.get(it).unwrap());
    assert_eq!(Vec::from_iter(names.iter().filter(is_copied)), [&names[7]]);
}
