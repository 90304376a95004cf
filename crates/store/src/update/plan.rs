//! Decides what an update downloads, moves and removes. The *base* of the three-way merge is the
//! version that was last delivered.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

use super::apply::Change;
use super::origin::Origin;
use super::record::Record;
use super::repositories::{is_git_index, repository_of};
use super::scan::{Found, Progress, Scan};
use super::spare::{Hashed, Spare};
use super::staging::Staging;
use crate::displace::{Bin, Operation};
use crate::download::plan::Scope;
use crate::download::plan::Selection;
use crate::download::{ListingCache, Reason, canonical, is_same_entry, part_path};
use crate::error::IoContext;
use crate::own::is_reserved;
use crate::paths::{is_bare, is_mount_point, is_reachable, joined, under};
use crate::platform::names::is_storable;
use crate::tree::Tree;
use crate::{Cid, DiskStore, DownloadError, StorageError};

/// An error planning or applying an update.
#[derive(Debug, Error)]
pub enum UpdateError {
    /// The destination is a symbolic link, which a sender may have made.
    #[error("{path} is a symbolic link: give the path that it leads to", path = .0.display())]
    Link(PathBuf),
    /// The destination is a file and the content a directory, or the reverse.
    #[error(
        "{path} is not an earlier version of this content, because only one of them is a folder: \
         give another output path",
        path = .0.display()
    )]
    OtherKind(PathBuf),
    /// The destination is no longer the entry that the update was planned for.
    #[error(
        "it was moved or deleted during the update: run the command again, with its present path"
    )]
    Replaced,
    /// The destination of an undo does not exist.
    #[error("it was moved or deleted: move it back, or take single files from {}", .0.display())]
    Missing(PathBuf),
    /// An entry of an undo is on another disk than the bin.
    #[error(
        "{} cannot be put back, because a disk is now mounted in the copy: unmount it and repeat \
         the command, or take single files from {}",
        .0.display(),
        .1.display()
    )]
    OtherDisk(PathBuf, PathBuf),
    /// The disk has no room for the journal of an undo, but an interrupted update here.
    #[error(
        "the disk is full: delete the unfinished update {}, or free other space there, and repeat \
         the command",
        .0.display()
    )]
    Crowded(PathBuf),
    /// The data directory has no record of the download that is to be undone.
    #[error(
        "this data directory has no record of its last change: give the one that made that \
         with --data-dir, or first `get` the present version there again. The earlier files are \
         in {}",
        .0.display()
    )]
    Unrecorded(PathBuf),
    /// The callback asked to stop.
    #[error("the update was cancelled")]
    Cancelled,
    /// The staging directory cannot be used.
    #[error(transparent)]
    Download(Box<DownloadError>),
    /// A storage operation failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl From<DownloadError> for UpdateError {
    fn from(error: DownloadError) -> Self {
        Self::Download(Box::new(error))
    }
}

/// A planned update. Fetch its [download](Update::download), then [apply](Update::apply) it.
pub struct Update {
    pub(super) store: DiskStore,
    pub(super) out: PathBuf,
    /// The directory that was scanned, except on Windows. A saved identity would not do, because
    /// FAT and overlayfs change it.
    pub(super) directory: Option<fs::File>,
    pub(super) tree: Tree,
    pub(super) record: Record,
    pub(super) staging: Staging,
    pub(super) operation: Operation,
    /// The source of the new version.
    pub(super) origin: Origin,
    /// The number of files of the base that the update concerns, outside Git repositories.
    pub(super) delivered_files: usize,
    /// The entries to put in place. A file that is moved has its old path.
    pub(super) wanted: BTreeMap<PathBuf, Option<PathBuf>>,
    /// The entries of the base that the new version lacks, or has as the other type.
    pub(super) gone: BTreeSet<PathBuf>,
    pub(super) changes: BTreeMap<PathBuf, Change>,
    pub(super) left_out: BTreeMap<PathBuf, Reason>,
    /// The subfolders whose disks are not mounted.
    unmounted: Vec<PathBuf>,
    scope: Option<Scope>,
}

impl Update {
    /// Compares `tree` with what is at `out`, and with its `record`.
    pub fn plan(
        store: &DiskStore,
        out: &Path,
        tree: Tree,
        origin: Origin,
        record: Record,
        progress: Progress<'_>,
    ) -> Result<Self, UpdateError> {
        // Strip any trailing slash, through which a link would be followed.
        let absolute = std::path::absolute(out).doing("find", out)?;
        let out: PathBuf = absolute.components().collect();
        let found = out.symlink_metadata().doing("read", &out)?;
        let top = tree.entries.get(Path::new(""));
        if found.is_symlink() {
            return Err(UpdateError::Link(out));
        } else if top.is_none_or(|top| top.is_directory() != found.is_dir()) {
            return Err(UpdateError::OtherKind(out));
        } else if !found.is_dir() && !found.is_file() {
            return Err(DownloadError::NotAFile(out).into());
        }
        let mut update = Self {
            store: store.clone(),
            staging: Staging::open(&out)?,
            operation: Operation::new(Bin::of(&out)),
            origin,
            delivered_files: 0,
            directory: found.is_dir().then(|| fs::File::open(&out).ok()).flatten(),
            out,
            tree,
            record,
            wanted: BTreeMap::new(),
            gone: BTreeSet::new(),
            changes: BTreeMap::new(),
            left_out: BTreeMap::new(),
            unmounted: Vec::new(),
            scope: None,
        };
        update.record.restore_leftovers(&update.origin);
        update.follow_case_renames();
        let cached = std::mem::take(&mut update.record.cached);
        let hash = update.tree.hash();
        let scan = Scan::new(
            &update.out,
            &update.staging.directory,
            &cached,
            hash,
            progress,
        );
        drop(cached);
        let mut scan = scan.ok_or(UpdateError::Cancelled)?;
        update.find_mounts(&scan);
        update.recover(&mut scan);
        update.operation.preface = vec![update.record.base_for(&update.tree)];
        let repositories = update.changed_repositories(&mut scan);
        let is_merged =
            |path: &Path| repository_of(path).is_none_or(|it| !repositories.contains(it));
        repositories.iter().for_each(|it| update.keep(it, &scan));
        update.find_gone(&is_merged);
        update.compare(&mut scan, &is_merged);
        update.find_moves(&mut scan);
        update.scope = update.prepare_download(&scan, progress)?;
        update.record.cached = scan.into_files();
        Ok(update)
    }

    /// Returns the new version.
    #[must_use]
    pub fn root(&self) -> Cid {
        self.tree.root
    }

    /// Returns the subfolders of the copy whose disks are not mounted.
    #[must_use]
    pub fn unmounted(&self) -> &[PathBuf] {
        &self.unmounted
    }

    /// Returns the output and the scope of a download of the root, if anything has to be written.
    /// The download must be allowed to overwrite.
    #[must_use]
    pub fn download(&self) -> Option<(PathBuf, Scope)> {
        Some((self.staging.output(), self.scope.clone()?))
    }

    /// Follows renames that change only the case, on a case-insensitive file system. The old
    /// name could not be removed there without removing the new one.
    fn follow_case_renames(&mut self) {
        let old = &mut self.record.entries;
        let new = &self.tree.entries;
        let gone = old.keys().filter(|path| !new.contains_key(*path));
        let gone: BTreeMap<String, PathBuf> = gone.map(|it| (folded(it), it.clone())).collect();
        let mut renamed = BTreeSet::new();
        for path in new.keys().filter(|_| !gone.is_empty()) {
            let Some(was) = gone.get(&folded(path)).filter(|_| !old.contains_key(path)) else {
                continue;
            };
            let to = self.out.join(path);
            let from = to.with_file_name(was.file_name().unwrap_or_default());
            let is_in_place = was.parent() == path.parent()
                || was.parent().is_some_and(|up| renamed.contains(up));
            if !is_in_place || !is_reachable(&self.out, path) {
                continue;
            }
            if from != to {
                if !is_same_entry(&from, &to) {
                    continue;
                }
                // If this fails, the entry keeps its old spelling.
                let _ = fs::rename(&from, &to);
            }
            renamed.insert(was.as_path());
            if self.record.originals.contains(was) {
                self.record.originals.insert(path.clone());
            }
            let entry = old.remove(was);
            old.extend(entry.map(|entry| (path.clone(), entry)));
        }
    }

    fn find_mounts(&mut self, scan: &Scan) {
        let earlier = std::mem::take(&mut self.record.mounts).into_iter();
        self.unmounted = earlier.filter(|it| is_bare(&self.out.join(it))).collect();
        let folders = scan
            .found
            .iter()
            .filter(|it| matches!(it.1, Found::Directory));
        let mounts = folders.map(|it| it.0);
        let mounts =
            mounts.filter(|it| it.parent().is_some() && is_mount_point(&self.out.join(it)));
        self.record.mounts = mounts.chain(&self.unmounted).cloned().collect();
    }

    /// Returns whether `subpath` is on a disk that is not mounted. That disk would hide a new file.
    pub(super) fn lacks_disk(&self, subpath: &Path) -> bool {
        self.unmounted.iter().any(|it| subpath.starts_with(it))
    }

    /// Updates the base with the steps that an interrupted update completed.
    fn recover(&mut self, scan: &mut Scan) {
        let base = &mut self.record.entries;
        for (path, intent) in std::mem::take(&mut self.record.intents) {
            if !scan.found.contains_key(&path) {
                base.remove(&path);
            } else if !base.get(&path).is_some_and(|old| scan.holds(&path, old))
                && let Some(new) = intent.filter(|new| scan.holds(&path, new))
            {
                base.insert(path, new);
            }
        }
        // A folder that has none of the delivered entries counts as new, not as emptied.
        let exists = |path: &PathBuf| path.parent().is_some() && scan.found.contains_key(path);
        if self.out.is_dir() && !base.keys().any(exists) {
            base.clear();
        }
    }

    fn find_gone(&mut self, is_merged: &dyn Fn(&Path) -> bool) {
        let mut is_unread = self.tree.unread();
        let all = joined(&self.record.entries, &self.tree.entries);
        for (path, old, new) in all.filter(|(path, ..)| is_merged(path)) {
            let is_gone = match new {
                Some(entry) => entry.is_directory() != old.is_directory(),
                None if !self.tree.covers(path, old) => continue,
                None => !is_unread(path),
            };
            self.gone.extend(is_gone.then(|| path.clone()));
            self.delivered_files +=
                usize::from(!old.is_directory() && repository_of(path).is_none());
        }
    }

    /// Reports that the receiver's change at `path` stays, unless that is known of an ancestor.
    fn keep(&mut self, path: &Path, scan: &Scan) {
        let is_known = path.ancestors().any(|up| self.changes.contains_key(up));
        if !is_known && !is_git_index(path) && !self.lacks_disk(path) {
            let change = match scan.found.contains_key(path) {
                true => Change::Kept,
                false => Change::Deleted,
            };
            self.changes.insert(path.to_owned(), change);
        }
    }

    fn compare(&mut self, scan: &mut Scan, is_merged: &dyn Fn(&Path) -> bool) {
        let mut collisions = CollisionDetector::default();
        let mut kept = Vec::new();
        for (path, entry) in self.tree.entries.iter().filter(|(path, _)| is_merged(path)) {
            if path.ancestors().any(|up| self.left_out.contains_key(up)) {
                continue;
            }
            let old = self.record.entries.get(path);
            let is_same = old.is_some_and(|old| {
                old.kind == entry.kind || old.is_directory() && entry.is_directory()
            });
            // A file whose mode or time has changed is written again.
            let is_touched = !entry.is_directory() && old.is_some_and(|old| old.cid != entry.cid);
            let is_wanted = match (scan.holds(path, entry), is_same) {
                (true, _) => is_same && is_touched || self.gone.contains(path),
                (false, false) => true,
                (false, true) => {
                    kept.push(path.clone());
                    false
                }
            };
            if !is_wanted {
                if !is_same && !entry.is_directory() {
                    self.record.originals.insert(path.clone());
                }
                if old != Some(entry) {
                    self.record.entries.insert(path.clone(), entry.clone());
                }
            } else if let Some(why) = self.name_conflict(path, scan, &mut collisions) {
                self.left_out.insert(path.clone(), why);
            } else {
                self.wanted.insert(path.clone(), None);
            }
        }
        kept.iter().for_each(|path| self.keep(path, scan));
    }

    /// Returns why nothing can be put at `subpath`.
    fn name_conflict(
        &self,
        subpath: &Path,
        scan: &Scan,
        collisions: &mut CollisionDetector,
    ) -> Option<Reason> {
        let path = under(&self.out, subpath);
        let is_staging = folded(&path) == folded(&self.staging.directory);
        if is_staging
            || subpath
                .file_name()
                .is_some_and(|name| !is_storable(name) || is_reserved(name.as_encoded_bytes()))
        {
            return Some(Reason::Name);
        }
        let is_alias = !scan.found.contains_key(subpath)
            && matches!(scan.found.get(subpath.parent()?), Some(Found::Directory))
            && path.symlink_metadata().is_ok()
            && collisions.listed.is_collision(&path);
        (is_alias && collisions.has_collision(subpath, &self.tree)).then_some(Reason::SameName)
    }

    /// Detects moves: wanted files that exist unchanged at a path that the new version lacks. They
    /// are renamed without being read.
    fn find_moves(&mut self, scan: &mut Scan) {
        let mut sources: BTreeMap<Cid, Vec<&PathBuf>> = BTreeMap::new();
        for path in self.gone.iter().rev() {
            if let Some(old) = self.record.entries.get(path).filter(|it| it.bytes() > 0)
                && !self.is_in_the_way(path)
                && scan.holds(path, old)
            {
                sources.entry(old.cid).or_default().push(path);
            }
        }
        for (path, source) in &mut self.wanted {
            let same = sources.get_mut(&self.tree.entries[path].cid);
            *source = same.and_then(Vec::pop).cloned();
            if source
                .as_ref()
                .is_some_and(|it| self.record.originals.contains(it))
            {
                self.record.originals.insert(path.clone());
            }
        }
    }

    /// Returns whether the new version needs the path of the removed entry `gone`, or has a file in
    /// place of one of its ancestors.
    pub(super) fn is_in_the_way(&self, gone: &Path) -> bool {
        let new = &self.tree.entries;
        let is_file = |up: &Path| new.get(up).is_some_and(|entry| !entry.is_directory());
        new.contains_key(gone) || gone.ancestors().any(is_file)
    }

    fn prepare_download(
        &self,
        scan: &Scan,
        progress: Progress<'_>,
    ) -> Result<Option<Scope>, UpdateError> {
        let staged = self.wanted.iter().filter(|(_, source)| source.is_none());
        let staged = staged.map(|(path, _)| (path.as_path(), &self.tree.entries[path]));
        let mut staged = staged.filter(|(_, entry)| !entry.is_directory()).peekable();
        if staged.peek().is_none() {
            return Ok(None);
        }
        let mut spare = Spare::default();
        spare.add_nodes(Arc::new(self.tree.nodes.clone()));
        let pieces = staged.clone().flat_map(|(_, entry)| entry.pieces());
        let needed = BTreeSet::from_iter(pieces.map(|piece| &piece.cid));
        for (subpath, cached) in scan.files() {
            if cached
                .pieces
                .iter()
                .any(|piece| needed.contains(&piece.cid))
            {
                spare.add_file(under(&self.out, subpath), &cached.pieces);
            }
        }
        let earlier = self.staging.prepare(&self.store, self.tree.root)?;
        for leftover in [earlier, part_path(&self.out)] {
            let on_read = &mut |bytes| progress(bytes, bytes);
            if !leftover.is_symlink()
                && let Ok(hashed) = Hashed::read(&leftover, self.tree.hash(), on_read)
            {
                spare.add(&hashed);
            }
        }
        let selection = Selection::new(staged.map(|(path, entry)| (path, entry.bytes())));
        Ok(Some(Scope {
            only: Some(Arc::new(selection)),
            spare: Some(Arc::new(spare)),
            ..Scope::default()
        }))
    }
}

impl Tree {
    /// Returns the selection for a download of exactly these entries.
    #[must_use]
    pub fn selection(&self) -> Selection {
        Selection::new(self.entries().map(|(path, it)| (path, it.bytes())))
    }
}

/// State for recognizing names that the file system treats as equal.
#[derive(Default)]
struct CollisionDetector {
    listed: ListingCache,
    /// The number of entries of the new version with each folded path, once that is needed.
    spellings: Option<BTreeMap<String, usize>>,
}

impl CollisionDetector {
    fn has_collision(&mut self, path: &Path, tree: &Tree) -> bool {
        let spellings = self.spellings.get_or_insert_with(|| {
            let mut spellings = BTreeMap::new();
            for path in tree.entries.keys() {
                *spellings.entry(folded(path)).or_default() += 1;
            }
            spellings
        });
        spellings.get(&folded(path)) > Some(&1)
    }
}

fn folded(path: &Path) -> String {
    canonical(path.as_os_str())
}
