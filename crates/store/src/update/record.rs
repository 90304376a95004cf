//! The record of what was delivered to a destination: the base of its next update.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use super::origin::Origin;
use super::scan::KnownContent;
use crate::error::IoContext;
use crate::paths::under;
use crate::platform::{lasting_identity, sync_all};
use crate::tree::{Entry, Filter, Nodes, Tree, Walk};
use crate::{Cid, StorageError, private};

/// The record of one destination.
#[derive(Default)]
pub struct Record {
    /// The file of the record.
    pub(super) file: PathBuf,
    /// The destination, with symbolic links in its ancestors resolved.
    pub(super) destination: PathBuf,
    /// What identifies the destination after it was renamed.
    pub(super) identity: Option<Vec<u8>>,
    /// Whether a copy with none of the entries has taken the destination. The earlier operations in
    /// the bin may not be of that one. It is not saved.
    pub(super) is_succeeded: bool,
    /// The subfolders on which the last update saw a disk, or has missed one.
    pub(super) mounts: BTreeSet<PathBuf>,
    /// The version that was delivered last.
    pub(super) root: Option<Cid>,
    /// The source of that version, or else of the entries.
    pub(super) origin: Origin,
    /// The version that the user has undone since.
    pub(super) undone: Option<Cid>,
    /// The entries that the user had before the sender did. They never expire from the bin.
    pub(super) originals: BTreeSet<PathBuf>,
    /// The sender's entries, as they were delivered.
    pub(super) entries: BTreeMap<PathBuf, Arc<Entry>>,
    /// The entries of a published `origin` that a later ordinary download lacked. A ticket names no
    /// folder, so they rejoin the base only for the next version that comes by that name.
    pub(super) leftovers: BTreeMap<PathBuf, Arc<Entry>>,
    /// The entries that an update was about to put in place or remove.
    pub(super) intents: BTreeMap<PathBuf, Option<Arc<Entry>>>,
    /// The files of the destination, as they were when they were last hashed or written.
    pub(super) cached: BTreeMap<PathBuf, KnownContent>,
    /// The inner nodes of `root`.
    pub(super) nodes: Arc<Nodes>,
}

impl Record {
    /// Returns whether nothing is known to have been delivered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.intents.is_empty()
    }

    /// Returns the names that were delivered directly into the destination, and are still there.
    #[must_use]
    pub fn remaining_names(&self) -> BTreeSet<PathBuf> {
        let is_remaining = |path: &&PathBuf| {
            path.components().count() == 1 && self.destination.join(path).symlink_metadata().is_ok()
        };
        self.entries.keys().filter(is_remaining).cloned().collect()
    }

    /// Returns whether the destination last received `root`, and is still of the same type (file or
    /// directory). A folder that has none of the delivered entries counts as new.
    #[must_use]
    pub fn is_of(&self, root: &Cid) -> bool {
        let top = self.entries.get(Path::new(""));
        let found = self.destination.symlink_metadata().ok();
        let is_same =
            |(top, found): (&Arc<Entry>, fs::Metadata)| top.is_directory() == found.is_dir();
        self.root == Some(*root)
            && top.zip(found).is_some_and(is_same)
            && !(self.destination.is_dir() && self.remaining_names().is_empty())
    }

    /// Returns the path of the copy, without symbolic links.
    #[must_use]
    pub fn destination(&self) -> &Path {
        &self.destination
    }

    /// Returns the source of the version that was delivered last.
    #[must_use]
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Prepares a walk that reuses the entries and inner nodes stored in this record.
    #[must_use]
    pub fn walk(&self, root: Cid, filter: Option<Arc<dyn Filter>>) -> Walk {
        let entries = self.entries.values().cloned().collect();
        Walk::new(root, filter).reusing(Arc::clone(&self.nodes), entries)
    }

    /// Records that an ordinary download has delivered `tree`, except at and below `skipped`.
    /// `was_there` tells the entries that the destination had before.
    pub fn note(
        mut self,
        tree: &Tree,
        origin: Origin,
        skipped: &[PathBuf],
        was_there: &dyn Fn(&Path) -> bool,
    ) -> Result<(), StorageError> {
        let is_skipped = is_within(skipped);
        let out = self.destination.clone();
        // An update has to remove what an earlier version left, but not another share's files.
        let is_same_share = self.entries.iter().any(|(path, old)| {
            let new = tree.get(path).filter(|_| path.parent().is_some());
            new.is_some_and(|new| new.cid == old.cid || is_skipped(path))
        });
        self.entries
            .retain(|path, _| under(&out, path).symlink_metadata().is_ok());
        let dropped = self.entries.extract_if(.., |path, entry| {
            !is_same_share && !is_skipped(path) && tree.covers(path, entry)
        });
        let dropped = Vec::from_iter(dropped);
        if self.origin.name.is_some() {
            self.leftovers.extend(dropped);
        }
        for (path, entry) in tree.entries.iter().filter(|(path, _)| !is_skipped(path)) {
            let old = self.entries.insert(path.to_owned(), entry.clone());
            if !was_there(path) {
                self.originals.remove(path);
            } else if old.is_none_or(|old| old.kind != entry.kind) {
                self.originals.insert(path.to_owned());
            }
            self.intents.remove(path);
            let cached = KnownContent::delivered(&under(&out, path), entry);
            self.cached
                .extend(cached.map(|cached| (path.to_owned(), cached)));
        }
        self.cached
            .retain(|path, _| self.entries.contains_key(path));
        self.save_as(tree, origin)
    }

    /// Adds the leftovers to the base, if a version from `origin` is their successor.
    pub(super) fn restore_leftovers(&mut self, origin: &Origin) {
        if !origin.is_same_source(&self.origin) {
            return;
        }
        for (path, entry) in std::mem::take(&mut self.leftovers) {
            if under(&self.destination, &path).symlink_metadata().is_ok() {
                self.entries.entry(path).or_insert(entry);
            }
        }
    }

    /// Saves the record as that of the version `tree`.
    pub(super) fn save_as(&mut self, tree: &Tree, origin: Origin) -> Result<(), StorageError> {
        // Anyone can pass on the same version, and a ticket does not name the sender's folder.
        let is_news = self.root != Some(tree.root) && origin.sender != self.origin.sender;
        // After a selection from another part, the copy has entries of both.
        let is_mixed =
            tree.filter.is_some() && self.root.is_some() && self.origin.part != origin.part;
        let part = origin.part.clone().filter(|_| !is_mixed);
        let is_followed = origin.name.is_some();
        if origin.folder.is_some() || origin.sender.is_some() && is_news {
            if !origin.is_same_source(&self.origin) {
                self.leftovers.clear();
            }
            self.origin = origin;
        }
        self.origin.part = part;
        // To fetch some files of a version that was undone is not to ask for all of it again,
        // unless only those are followed.
        let is_outside =
            |(path, it): (&PathBuf, &Arc<Entry>)| !it.is_directory() && !tree.covers(path, it);
        self.undone.take_if(|it| match *it == tree.root {
            true => is_followed || !self.entries.iter().any(is_outside),
            false => self.root != Some(tree.root),
        });
        self.leftovers
            .retain(|path, _| !self.entries.contains_key(path));
        self.originals
            .retain(|path| self.entries.contains_key(path) || self.leftovers.contains_key(path));
        self.root = Some(tree.root);
        self.identity = lasting_identity(&self.destination);
        self.nodes = Arc::new(tree.nodes.clone());
        self.save()
    }

    /// Returns the files that `copy` has as they were when they were last recorded.
    pub(super) fn unchanged_files(&self, copy: &Path) -> impl Iterator<Item = &PathBuf> {
        let files = self.cached.iter();
        files.filter_map(move |(path, it)| it.is_current(&under(copy, path)).then_some(path))
    }

    pub(super) fn saved_at(&self) -> Option<SystemTime> {
        self.file.metadata().and_then(|it| it.modified()).ok()
    }

    pub(super) fn save(&self) -> Result<(), StorageError> {
        self.save_at(&self.file, None)
    }

    /// Saves the record in `path` as of `time`, if given. Its time orders it among related records.
    pub(super) fn save_at(
        &self,
        path: &Path,
        time: Option<SystemTime>,
    ) -> Result<(), StorageError> {
        let write = || -> io::Result<()> {
            private::directory(private::parent(path))?;
            let mut file = private::temporary(path)?;
            self.write(file.as_file_mut())?;
            time.map_or(Ok(()), |it| file.as_file().set_modified(it))?;
            sync_all(file.as_file())?;
            private::persist(file.into_temp_path(), path)
        };
        write().doing("write", path)
    }
}

/// Returns a test for whether a path is one of `paths`, or below one.
pub(super) fn is_within(paths: &[PathBuf]) -> impl Fn(&Path) -> bool + use<> {
    let paths = BTreeSet::from_iter(paths.iter().cloned());
    move |path| !paths.is_empty() && path.ancestors().any(|up| paths.contains(up))
}
