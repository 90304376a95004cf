//! Applies an update to its destination, by removals and renames only.
//!
//! The plan lists the entries to put in place (`wanted`) and those to remove (`gone`).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use super::plan::{Update, UpdateError, is_reachable};
use super::record::is_within;
use super::scan::{KnownContent, matches_entry};
use super::tree::{Entry, Kind};
use crate::download::{LeftOut, Reason, part_path, under, with_suffix};
use crate::error::IoContext;
use crate::platform::{rename, rename_new, sync_directory, sync_disk};
use crate::{Download, StorageError, private};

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
    /// `check_cancelled` is called before each step, and can stop the update as a kill would.
    pub fn apply(
        &mut self,
        skipped: &[PathBuf],
        check_cancelled: &mut dyn FnMut() -> ControlFlow<()>,
    ) -> Result<Outcome, UpdateError> {
        let is_skipped = is_within(skipped);
        let mut wanted = std::mem::take(&mut self.wanted);
        wanted.retain(|path, _| !is_skipped(path));
        let gone = std::mem::take(&mut self.gone);
        let new = |path: &PathBuf| (path.clone(), self.tree.entries.get(path).cloned());
        let intents = gone.iter().map(|path| (path.clone(), None));
        self.record.intents = intents.chain(wanted.keys().map(new)).collect();
        if !self.record.intents.is_empty() {
            self.record.save()?;
        }
        let moved: BTreeSet<&PathBuf> = wanted.values().flatten().collect();
        let is_directory = |path: &&PathBuf| self.record.entries[*path].is_directory();
        let (directories, files): (Vec<_>, Vec<_>) = gone.iter().partition(is_directory);
        for path in files.into_iter().filter(|path| !moved.contains(path)) {
            check_cancelled()
                .continue_value()
                .ok_or(UpdateError::Cancelled)?;
            let removed = self.remove(path);
            self.skip_on_error(path, "remove", removed)?;
        }
        // Remove empty directories now, as they may be in the way, and again after the moves.
        self.remove_if_empty(&directories);
        for path in &directories {
            self.record.entries.remove(*path);
        }
        for (path, source) in &wanted {
            check_cancelled()
                .continue_value()
                .ok_or(UpdateError::Cancelled)?;
            if !path.ancestors().any(|up| self.left_out.contains_key(up)) {
                let placed = self.place(path, source.as_deref());
                self.skip_on_error(path, "replace", placed)?;
            }
        }
        let is_unused = |path: &&PathBuf| !self.tree.entries.contains_key(*path);
        self.remove_if_empty(&Vec::from_iter(directories.into_iter().filter(is_unused)));
        self.flush()?;
        check_cancelled()
            .continue_value()
            .ok_or(UpdateError::Cancelled)?;
        self.record.intents.clear();
        self.record.save_as(&self.tree)?;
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

    /// Removes a file or link that the sender has removed, unless the receiver has changed it.
    fn remove(&mut self, subpath: &Path) -> io::Result<()> {
        let path = under(&self.out, subpath);
        if is_reachable(&self.out, subpath) && exists(&path)? {
            if self.matches_sender(subpath)? {
                fs::remove_file(&path)?;
                self.record.cached.remove(subpath);
                self.changes.insert(subpath.to_owned(), Change::Removed);
            } else if !self.is_in_the_way(subpath) {
                self.changes.insert(subpath.to_owned(), Change::Kept);
            }
        }
        self.record.entries.remove(subpath);
        Ok(())
    }

    fn remove_if_empty(&self, directories: &[&PathBuf]) {
        for subpath in directories.iter().rev() {
            let path = under(&self.out, subpath);
            if is_reachable(&self.out, subpath) && !path.is_symlink() {
                // A directory that still has files of the receiver's stays.
                let _ = fs::remove_dir(path);
            }
        }
    }

    /// Puts an entry in place, from the download or from the old path `source`.
    fn place(&mut self, subpath: &Path, source: Option<&Path>) -> io::Result<()> {
        let entry = self.tree.entries[subpath].clone();
        let mut above: Vec<&Path> = subpath.ancestors().skip(1).collect();
        while let Some(directory) = above.pop() {
            self.make_directory(directory)?;
        }
        match source {
            _ if entry.is_directory() => self.make_directory(subpath)?,
            Some(source) => self.move_file(source, subpath, &entry)?,
            None => {
                self.rename_to(
                    &under(&self.staging.output(), subpath),
                    subpath,
                    Change::Added,
                )?;
                self.record_content(subpath, &entry);
            }
        }
        self.record.entries.insert(subpath.to_owned(), entry);
        Ok(())
    }

    /// Renames a file. An edit that was made since the scan moves with the file.
    fn move_file(&mut self, source: &Path, subpath: &Path, entry: &Entry) -> io::Result<()> {
        let from = under(&self.out, source);
        if !is_reachable(&self.out, source) || !exists(&from)? {
            return Err(ErrorKind::NotFound.into());
        }
        let cached = self.record.cached.remove(source);
        let is_unchanged = cached.is_some_and(|cached| cached.is_current(&from));
        self.rename_to(&from, subpath, Change::Moved(source.to_owned()))?;
        self.record.entries.remove(source);
        if is_unchanged {
            self.record_content(subpath, entry);
        }
        Ok(())
    }

    /// Renames `from` to `subpath`. `change` is reported if nothing was at that path.
    fn rename_to(&mut self, from: &Path, subpath: &Path, change: Change) -> io::Result<()> {
        let to = under(&self.out, subpath);
        let change = if !exists(&to)? {
            rename_new(from, &to)?;
            change
        } else if self.matches_sender(subpath)? {
            rename(from, &to)?;
            Change::Replaced
        } else {
            from.symlink_metadata()?;
            self.set_aside(subpath)?;
            return rename_new(from, &to);
        };
        self.changes.insert(subpath.to_owned(), change);
        Ok(())
    }

    fn make_directory(&mut self, subpath: &Path) -> io::Result<()> {
        let path = under(&self.out, subpath);
        if path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
            return Ok(());
        }
        if exists(&path)? {
            match self.matches_sender(subpath)? {
                true => fs::remove_file(&path)?,
                false => self.set_aside(subpath)?,
            }
        }
        fs::create_dir(&path)?;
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
        Ok(false)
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
                rename_new(&path, &aside)?;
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
            ErrorKind::NotFound => Reason::Refused("it was moved during the update".to_owned()),
            _ => match Reason::of(&error) {
                Some(why) => why,
                None => return Err(StorageError::new(doing, &under(&self.out, subpath), error)),
            },
        };
        self.left_out.insert(subpath.to_owned(), why);
        Ok(())
    }

    /// Makes the renames durable. If a crash lost them but kept the record, the next update would
    /// mistake the old files for edits by the receiver.
    fn flush(&self) -> Result<(), StorageError> {
        let paths = self.record.intents.keys().map(|it| under(&self.out, it));
        let mut parents: BTreeSet<_> = paths.map(|it| private::parent(&it).to_owned()).collect();
        parents.retain(|parent| parent.is_dir());
        let flush_all = || sync_disk(&File::open(&self.out)?);
        if cfg!(unix)
            && parents.len() > MAX_SINGLE_FLUSHES
            && flush_all().doing("flush", &self.out)?
        {
            return Ok(());
        }
        let flush = |parent: &PathBuf| sync_directory(parent).doing("flush", parent);
        parents.iter().try_for_each(flush)
    }
}

/// Returns whether anything is at `path`, without following a link there.
fn exists(path: &Path) -> io::Result<bool> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}
