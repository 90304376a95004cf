//! Applies an update to its destination, by renames only.
//!
//! The plan lists the entries to put in place (`wanted`) and those to remove (`gone`).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use super::plan::{Update, UpdateError};
use super::record::is_within;
use super::repositories::{is_git_index, repository_of};
use super::scan::{KnownContent, matches_entry};
use crate::displace::Bin;
use crate::download::{LeftOut, Reason, keep_restrictions, merge_mode, part_path};
use crate::error::IoContext;
use crate::paths::{disk_of, exists, is_directory, is_reachable, under, with_suffix};
use crate::platform::{identity, sync_directory, sync_disk};
use crate::tree::{Entry, Kind, Nodes};
use crate::{Download, Metadata, StorageError, private};

/// The label added to the name of a receiver's entry that is renamed in a conflict.
const CONFLICT_LABEL: &str = "your version";
/// Maximum length of a suffix that counts as an extension.
const MAX_EXTENSION: usize = 16;
/// With more directories than this, their whole file system is flushed instead.
const MAX_SINGLE_FLUSHES: usize = 16;

/// The effect of an update on an entry. Paths are relative to the destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// It is new.
    Added,
    /// The sender changed it.
    Replaced,
    /// The sender removed it.
    Removed,
    /// The sender moved it from this path.
    Moved(PathBuf),
    /// Both sides changed it. The receiver's version now has this name, in the same directory.
    Conflict(PathBuf),
    /// The receiver changed it, and it stays.
    Kept,
    /// The receiver deleted it, and it stays deleted.
    Deleted,
}

/// The result of an update.
#[derive(Debug)]
pub struct Outcome {
    /// The size of the new version in bytes, without the entries that are left out.
    pub bytes: u64,
    /// The changes, by path below the destination.
    pub changes: BTreeMap<PathBuf, Change>,
    /// The entries that could not be updated to the new version.
    pub left_out: Vec<LeftOut>,
}

impl Update {
    /// Changes the destination, except at and below the paths that the download has `skipped`.
    /// Unless the download `is_complete`, only obstacles are removed, because a file that is
    /// missing may be the successor of one that is gone.
    ///
    /// `check_cancelled` is called before each step, and can stop the update as a kill would.
    pub fn apply(
        &mut self,
        skipped: &[PathBuf],
        is_complete: bool,
        check_cancelled: &mut dyn FnMut() -> ControlFlow<()>,
    ) -> Result<Outcome, UpdateError> {
        let (out, scanned) = (self.out.clone(), self.directory.take());
        let is_folder = self.tree.entries[Path::new("")].is_directory();
        let proceed = &mut || {
            if check_cancelled().is_break() {
                return Err(UpdateError::Cancelled);
            }
            let is_there = match is_folder {
                true => is_still_at(scanned.as_ref(), &out),
                // An editor may save a single file as a new one.
                false => out.symlink_metadata().is_ok(),
            };
            is_there.then_some(()).ok_or(UpdateError::Replaced)
        };
        let unit = |path: &PathBuf| repository_of(path).unwrap_or(path).to_owned();
        let is_skipped = is_within(&Vec::from_iter(skipped.iter().map(unit)));
        let mut wanted = std::mem::take(&mut self.wanted);
        // A file stays where it is if its move is skipped.
        let moved = BTreeSet::from_iter(wanted.values().flatten().cloned());
        wanted.retain(|path, _| !is_skipped(path));
        let mut gone = std::mem::take(&mut self.gone);
        gone.retain(|path| !is_skipped(path));
        let new = |path: &PathBuf| (path.clone(), self.tree.entries.get(path).cloned());
        let intents = gone.iter().map(|path| (path.clone(), None));
        self.record.intents = intents.chain(wanted.keys().map(new)).collect();
        if self.record.is_succeeded {
            let bin = Bin::of(&self.out);
            bin.close_until(bin.mark())?;
        }
        if !self.record.intents.is_empty() {
            self.record.save()?;
        }
        self.operation.check_room(self.record.intents.keys())?;
        let (obstacles, others) = gone
            .difference(&moved)
            .partition(|it| self.is_in_the_way(it));
        self.remove_all(obstacles, proceed)?;
        for (path, source) in &wanted {
            proceed()?;
            if !path.ancestors().any(|up| self.left_out.contains_key(up)) {
                let placed = self.place(path, source.as_deref());
                self.skip_on_error(path, "replace", placed)?;
            }
        }
        // A lasting reason would keep the old files for ever.
        let is_complete = is_complete && !self.left_out.values().any(Reason::is_temporary);
        if is_complete {
            self.remove_all(others, proceed)?;
        }
        flush_parents(&self.out, self.record.intents.keys())?;
        proceed()?;
        self.record.intents.clear();
        self.record.save_as(&self.tree, self.origin.clone())?;
        if is_complete {
            self.operation.finish()?;
        }
        let left_out = self.left_out.iter().map(|(subpath, why)| LeftOut {
            path: under(&self.out, subpath),
            why: why.clone(),
        });
        let is_left_out = |path: &Path| path.ancestors().any(|up| self.left_out.contains_key(up));
        let delivered = self
            .tree
            .entries()
            .filter(|(at, _)| !is_skipped(at) && !is_left_out(at));
        // The tree lacks the size of content that is one raw block.
        let bytes = match self.out.symlink_metadata() {
            Ok(file) if file.is_file() => file.len(),
            _ => delivered
                .map(|(_, it)| it.bytes())
                .fold(0, u64::saturating_add),
        };
        Ok(Outcome {
            bytes,
            left_out: left_out.collect(),
            changes: std::mem::take(&mut self.changes),
        })
    }

    /// Removes the staged download. Without this call, the next update resumes it.
    pub fn discard_download(&self) -> Result<(), StorageError> {
        let store = &self.store;
        let root = self.tree.root;
        let out = &self.out;
        self.staging.clear(store, &root)?;
        if self.tree.filter.is_none() {
            // An unfinished first download is superseded. If this fails, it stays listed.
            if part_path(out).exists() && store.has_other_download(&root, out)? {
                let _ = Download::begin(store, root, out, true, 0).map(Download::abandon);
            }
            let _ = store.give_up(|begun| begun.path == *out);
        }
        Ok(())
    }

    /// Removes the sorted `subpaths`, each directory after its entries.
    fn remove_all(
        &mut self,
        subpaths: Vec<&PathBuf>,
        proceed: &mut dyn FnMut() -> Result<(), UpdateError>,
    ) -> Result<(), UpdateError> {
        for subpath in subpaths.into_iter().rev() {
            proceed()?;
            let removed = self.remove(subpath);
            self.skip_on_error(subpath, "remove", removed)?;
        }
        Ok(())
    }

    /// Removes an entry that the sender has removed, unless the receiver has changed it.
    fn remove(&mut self, subpath: &Path) -> io::Result<()> {
        self.check_disk(subpath)?;
        let path = under(&self.out, subpath);
        if is_reachable(&self.out, subpath) && exists(&path)? {
            if self.record.entries[subpath].is_directory() {
                // An empty directory that cannot be removed does no harm.
                let _ = self.operation.remove_if_empty(subpath);
            } else if self.matches_sender(subpath)? {
                self.operation.remove(&path)?;
                self.record.cached.remove(subpath);
                self.changes.insert(subpath.to_owned(), Change::Removed);
            } else if !self.is_in_the_way(subpath) {
                self.changes.insert(subpath.to_owned(), Change::Kept);
            }
        }
        self.record.entries.remove(subpath);
        Ok(())
    }

    /// Puts an entry in place, from the download or from the old path `source`.
    fn place(&mut self, subpath: &Path, source: Option<&Path>) -> io::Result<()> {
        self.check_disk(subpath)?;
        let entry = self.tree.entries[subpath].clone();
        let mut above: Vec<&Path> = subpath.ancestors().skip(1).collect();
        while let Some(directory) = above.pop() {
            self.make_directory(directory)?;
        }
        match source {
            _ if entry.is_directory() => self.make_directory(subpath)?,
            Some(source) => self.move_file(source, subpath, &entry)?,
            // As in the plan, such a file may be the user's.
            None if self.has_arrived(subpath, &entry) => {
                self.record.originals.insert(subpath.to_owned());
            }
            None => {
                let from = under(&self.staging.output(), subpath);
                from.symlink_metadata()?;
                let change = self.make_way_for(&from, subpath)?.unwrap_or(Change::Added);
                let to = under(&self.out, subpath);
                if change == Change::Replaced {
                    let old = self.record.entries.get(subpath);
                    let before = old.map(|old| metadata(&self.record.nodes, old));
                    let after = metadata(&self.tree.nodes, &entry);
                    merge_mode(&to, &from, [before.unwrap_or_default(), after]);
                }
                keep_private(&change, &to, &from);
                self.operation.put(&from, &to)?;
                self.changes.insert(subpath.to_owned(), change);
                // A new mode or time does not make the user's content the sender's.
                if self
                    .record
                    .entries
                    .get(subpath)
                    .is_none_or(|old| old.kind != entry.kind)
                {
                    self.record.originals.remove(subpath);
                }
                self.record_content(subpath, &entry);
            }
        }
        self.record.entries.insert(subpath.to_owned(), entry);
        Ok(())
    }

    /// Fails as a rename would if the disk of `subpath` were mounted.
    fn check_disk(&self, subpath: &Path) -> io::Result<()> {
        match self.lacks_disk(subpath) {
            true => Err(ErrorKind::CrossesDevices.into()),
            false => Ok(()),
        }
    }

    /// Returns whether the new content is at `subpath` already, as when a copy above or below was
    /// updated since the scan. Replacing it would add a step whose undo changes nothing.
    fn has_arrived(&self, subpath: &Path, entry: &Entry) -> bool {
        let old = self.record.entries.get(subpath);
        old.is_none_or(|old| old.kind != entry.kind)
            && matches_entry(&under(&self.out, subpath), entry).unwrap_or(false)
    }

    /// Renames a file, unless it was edited since the scan. The next update then fetches `entry`.
    fn move_file(&mut self, source: &Path, subpath: &Path, entry: &Entry) -> io::Result<()> {
        let from = under(&self.out, source);
        let cached = self.record.cached.remove(source);
        let is_unchanged = cached.is_some_and(|cached| cached.is_current(&from));
        if !is_reachable(&self.out, source) || !is_unchanged && !matches_entry(&from, entry)? {
            return Err(ErrorKind::NotFound.into());
        }
        let to = under(&self.out, subpath);
        let change = self.make_way_for(&from, subpath)?;
        if change == Some(Change::Replaced) {
            self.operation.remove(&to)?;
        }
        let change = change.unwrap_or(Change::Moved(source.to_owned()));
        keep_private(&change, &to, &from);
        self.operation.relocate(&from, &to)?;
        if !matches!(change, Change::Moved(_)) {
            self.changes.insert(source.to_owned(), Change::Removed);
        }
        self.changes.insert(subpath.to_owned(), change);
        self.record.entries.remove(source);
        if is_unchanged {
            self.record_content(subpath, entry);
        }
        Ok(())
    }

    /// As [`Update::make_way`], but changes nothing if no rename can bring `new` there.
    fn make_way_for(&mut self, new: &Path, subpath: &Path) -> io::Result<Option<Change>> {
        let path = under(&self.out, subpath);
        let [from, to] = [new, &path].map(|it| disk_of(it.parent()?));
        if from.zip(to).is_some_and(|(from, to)| from != to) {
            return Err(ErrorKind::CrossesDevices.into());
        }
        self.make_way(subpath)
    }

    /// Sets aside an entry of the receiver's at `subpath`. Returns what placing a new entry there
    /// amounts to, or `None` if the path was free.
    fn make_way(&mut self, subpath: &Path) -> io::Result<Option<Change>> {
        if !exists(&under(&self.out, subpath))? {
            return Ok(None);
        } else if self.matches_sender(subpath)? {
            return Ok(Some(Change::Replaced));
        }
        self.set_aside(subpath)?;
        Ok(self.changes.get(subpath).cloned())
    }

    fn make_directory(&mut self, subpath: &Path) -> io::Result<()> {
        let path = under(&self.out, subpath);
        if is_directory(&path) {
            return Ok(());
        }
        if self.make_way(subpath)? == Some(Change::Replaced) {
            self.operation.remove(&path)?;
        }
        self.operation.make_directory(&path)?;
        if self.changes.get(subpath) == Some(&Change::Deleted) {
            self.changes.remove(subpath);
        }
        match self.tree.entries[subpath].kind {
            Kind::Directory { is_private: true } => private::narrow(&path),
            _ => Ok(()),
        }
    }

    /// Returns whether the bytes at `subpath` match the sender's old or new version, so that they
    /// can safely be replaced or removed.
    fn matches_sender(&self, subpath: &Path) -> io::Result<bool> {
        let path = under(&self.out, subpath);
        let versions = [
            self.record.entries.get(subpath),
            self.tree.entries.get(subpath),
        ];
        for entry in versions.into_iter().flatten() {
            match matches_entry(&path, entry) {
                Ok(false) => {}
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
                result => return result,
            }
        }
        Ok(is_git_index(subpath))
    }

    /// Renames the receiver's conflicting entry to a name that is unused on disk and in the new
    /// version.
    fn set_aside(&mut self, subpath: &Path) -> io::Result<()> {
        let path = under(&self.out, subpath);
        let extension = path.extension().and_then(|it| it.to_str());
        let (stem, extension) = match extension.filter(|it| it.len() <= MAX_EXTENSION) {
            Some(extension) if !path.is_dir() => (path.with_extension(""), format!(".{extension}")),
            _ => (path.clone(), String::new()),
        };
        for number in 1.. {
            let aside = match number {
                1 => with_suffix(&stem, &format!(" ({CONFLICT_LABEL}){extension}")),
                _ => with_suffix(&stem, &format!(" ({CONFLICT_LABEL} {number}){extension}")),
            };
            let name = PathBuf::from(aside.file_name().unwrap_or_default());
            if !self
                .tree
                .entries
                .contains_key(&subpath.with_file_name(&name))
                && !exists(&aside)?
            {
                self.operation.relocate(&path, &aside)?;
                self.record.cached.remove(subpath);
                self.changes
                    .insert(subpath.to_owned(), Change::Conflict(name));
                break;
            }
        }
        Ok(())
    }

    fn record_content(&mut self, subpath: &Path, entry: &Entry) {
        let cached = KnownContent::delivered(&under(&self.out, subpath), entry);
        let cached = cached.map(|cached| (subpath.to_owned(), cached));
        self.record.cached.extend(cached);
    }

    /// Leaves out one entry on an error, unless the error affects all, as a full disk does.
    fn skip_on_error(
        &mut self,
        subpath: &Path,
        doing: &'static str,
        result: io::Result<()>,
    ) -> Result<(), StorageError> {
        let Err(error) = result else {
            return Ok(());
        };
        let why = match error.kind() {
            ErrorKind::NotFound => Reason::changed_meanwhile(),
            _ => match Reason::of(&error) {
                Some(why) => why,
                None => return Err(StorageError::new(doing, &under(&self.out, subpath), error)),
            },
        };
        self.left_out.insert(subpath.to_owned(), why);
        Ok(())
    }
}

/// Returns whether `path` is the open `directory`. Without one, any directory counts.
fn is_still_at(directory: Option<&File>, path: &Path) -> bool {
    let id = |found: io::Result<fs::Metadata>| identity(path, &found.ok()?);
    is_directory(path) && directory.is_none_or(|it| id(it.metadata()) == id(path.metadata()))
}

/// Gives other users no more access to `new` than to the file that a conflict has taken from `path`.
fn keep_private(change: &Change, path: &Path, new: &Path) {
    if let Change::Conflict(aside) = change {
        keep_restrictions(&path.with_file_name(aside), new);
    }
}

/// Returns the metadata with which `entry` was shared, as far as `nodes` have it.
fn metadata(nodes: &Nodes, entry: &Entry) -> Metadata {
    let node = nodes.get(&entry.cid);
    node.map_or_else(Metadata::default, |it| Metadata::of_block(&entry.cid, it))
}

/// Makes the renames at `subpaths` durable. If a crash lost them but kept the record, the next
/// update would mistake the old files for edits by the receiver.
pub(super) fn flush_parents<'a>(
    out: &Path,
    subpaths: impl Iterator<Item = &'a PathBuf>,
) -> Result<(), StorageError> {
    let paths = subpaths.map(|it| under(out, it));
    let mut parents: BTreeSet<_> = paths.map(|it| private::parent(&it).to_owned()).collect();
    parents.retain(|parent| parent.is_dir());
    let flush_all = || sync_disk(&File::open(out)?);
    if cfg!(unix) && parents.len() > MAX_SINGLE_FLUSHES && flush_all().doing("flush", out)? {
        return Ok(());
    }
    let flush = |parent: &PathBuf| match sync_directory(parent) {
        // The scan could not list it either, so its entries were left alone.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        flushed => flushed.doing("flush", parent),
    };
    parents.iter().try_for_each(flush)
}
