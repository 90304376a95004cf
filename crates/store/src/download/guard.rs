//! Keeps what a user has written into an unfinished download.
//!
//! The `.part` of a directory looks like any folder, and users work in it while they wait. So a
//! file there goes to the bin before it is removed or written over, unless all its bytes are known
//! to be the sender's. The same holds for the `.part` of a single file. The hidden staging
//! directory of an update needs no such care.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use super::names::part_path;
use crate::disk::Root;
use crate::displace::{Bin, Operation, Rescue, Step, displace};
use crate::error::IoContext;
use crate::own::is_staged;
use crate::paths::{exists, is_directory, leaves, under};
use crate::platform::{flush_path, holds_data};
use crate::tree::{Tree, Walk};
use crate::{Cid, DiskStore, StorageError};

/// The guard of one download's `.part`, and the operation that changes its output.
pub(super) struct Guard {
    store: DiskStore,
    root: Cid,
    out: PathBuf,
    part: PathBuf,
    /// The entries of the download, as far as the store had them when they were first needed.
    tree: OnceLock<Tree>,
    /// The entries of other downloads that have written to the `.part`.
    earlier: Vec<Tree>,
    /// The files that may be written over.
    cleared: Mutex<BTreeSet<PathBuf>>,
    rescue: Mutex<Rescue>,
    operation: Mutex<Operation>,
}

impl Guard {
    pub(super) fn new(store: &DiskStore, download: &Root, others: &[(DiskStore, Root)]) -> Self {
        let out = download.path.clone();
        let bin = Bin::of(&out);
        Self {
            store: store.clone(),
            root: download.cid,
            part: part_path(&out),
            tree: OnceLock::new(),
            earlier: Vec::from_iter(others.iter().map(|(store, it)| known_tree(store, it.cid))),
            cleared: Mutex::default(),
            rescue: Mutex::new(Rescue::new(bin.clone())),
            operation: Mutex::new(Operation::new(bin)),
            out,
        }
    }

    /// Uses `bin`, which may be that of a copy around the output. Its journal begins with `base`.
    pub(super) fn use_bin(&self, bin: Bin, base: Option<Vec<u8>>) {
        // A rescue into the output's own bin may have begun.
        if bin.copy() != Bin::of(&self.out).copy() {
            *lock(&self.rescue) = Rescue::new(bin.clone());
            *self.operation() = Operation::new(bin);
        }
        self.operation().preface = Vec::from_iter(base.map(Step::Base));
    }

    pub(super) fn operation(&self) -> MutexGuard<'_, Operation> {
        lock(&self.operation)
    }

    /// Prepares to resume the file at `path`, which is about to get this `size`.
    pub(super) fn resume(&self, path: &Path, size: u64) -> io::Result<()> {
        let found = path.symlink_metadata()?;
        let is_earlier = |subpath| self.earlier.iter().any(|it| it.explains(subpath, path));
        if self.guarded(path).is_none_or(is_earlier) {
            lock(&self.cleared).insert(path.to_owned());
            return Ok(());
        }
        lock(&self.cleared).remove(path);
        // Other programs leave the start of a single file.
        let is_start = path == self.part && found.len() < size;
        match found.len() != size && !is_start && holds_data(path, &found) {
            true => self.preserve(path),
            false => Ok(()),
        }
    }

    /// Copies the file at `path` to the bin before the first of its bytes is written over. The file
    /// stays, because its other blocks are still of use.
    pub(super) fn preserve(&self, path: &Path) -> io::Result<()> {
        // The lock makes the other writers of the file wait for the copy.
        let mut cleared = lock(&self.cleared);
        if let Some(subpath) = self.guarded(path).filter(|_| !cleared.contains(path)) {
            let slot = self.slot(subpath)?;
            let copied = fs::copy(path, &slot).and_then(|_| flush_path(&slot));
            copied.inspect_err(|_| drop(fs::remove_file(&slot)))?;
            cleared.insert(path.to_owned());
        }
        Ok(())
    }

    /// Removes the `.part` or an entry of it, if that exists.
    pub(super) fn discard(&self, path: &Path) -> io::Result<()> {
        if !exists(path)? {
            return Ok(());
        }
        for (file, found) in leaves(path)? {
            if let Some(subpath) = self.guarded(&file)
                && (found.is_symlink() || found.is_file() && holds_data(&file, &found))
                && !self.trees().any(|tree| tree.explains(subpath, &file))
            {
                self.move_to_bin(subpath)?;
            }
        }
        // It may itself have gone to the bin.
        match exists(path)? {
            true => remove_tree(path),
            false => Ok(()),
        }
    }

    /// Takes all symbolic links out of the `.part`, so that nothing is written through one.
    pub(super) fn discard_links(&self) -> Result<(), StorageError> {
        // `self.tree` must wait for the entries that have yet to arrive.
        let own = LazyCell::new(|| known_tree(&self.store, self.root));
        let all = leaves(&self.part).doing("list", &self.part)?;
        for (link, _) in all.iter().filter(|(_, found)| found.is_symlink()) {
            let mut trees = self.earlier.iter().chain([&*own]);
            let removed = match self.guarded(link) {
                Some(at) if !trees.any(|tree| tree.explains(at, link)) => self.move_to_bin(at),
                _ => fs::remove_file(link),
            };
            removed.doing("remove", link)?;
        }
        Ok(())
    }

    fn move_to_bin(&self, subpath: &Path) -> io::Result<()> {
        displace(&under(&self.part, subpath), &self.slot(subpath)?, None)
    }

    /// Returns an unused place in the bin. A single file gets its final name there.
    fn slot(&self, subpath: &Path) -> io::Result<PathBuf> {
        let name = self.out.file_name().filter(|_| subpath.parent().is_none());
        lock(&self.rescue).slot(name.map_or(subpath, Path::new))
    }

    /// Returns the path below the `.part` of a file that a user may have written.
    fn guarded<'a>(&self, path: &'a Path) -> Option<&'a Path> {
        let subpath = path.strip_prefix(&self.part).ok()?;
        (!is_staged(&self.out)).then_some(subpath)
    }

    fn trees(&self) -> impl Iterator<Item = &Tree> {
        let own = self.tree.get_or_init(|| known_tree(&self.store, self.root));
        self.earlier.iter().chain([own])
    }
}

impl std::fmt::Debug for Guard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Guard").finish_non_exhaustive()
    }
}

/// Removes a file, a link or a whole directory that holds nothing of the user's.
pub(crate) fn remove_tree(path: &Path) -> io::Result<()> {
    match is_directory(path) {
        true => fs::remove_dir_all(path),
        false => fs::remove_file(path),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn known_tree(store: &DiskStore, root: Cid) -> Tree {
    let mut walk = Walk::new(root, None);
    // A file that the tree lacks counts as the user's.
    let _ = walk.run(store);
    walk.finish()
}
