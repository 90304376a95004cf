//! The last steps of a download: flush, check the files once more, and rename.
//!
//! ```text
//!   links ──► flush ──► is each file unchanged since it was completed?
//!                         ├─ no: read and hash it again, fetch what is missing
//!                         └─ yes: rename ──► update the index
//! ```
//!
//! Many files are flushed together: one flush per file would take minutes for thousands of files on
//! a disk that needs milliseconds for each. A finished download is always durable.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::attributes::keep_restrictions;
use super::left_out::{LeftOut, Reason};
use super::names::{list, part_path};
use super::output::{ExistingEntry, Location, OutFile, Output};
use super::plan::Symlink;
use super::{DownloadError, Fingerprint};
use crate::access::Access;
use crate::disk::index::Op;
use crate::disk::record::FileRecord;
use crate::error::IoContext;
use crate::paths::under;
use crate::platform::{
    is_in_use, name_from_bytes, open_for_reading, open_for_sync, read_exact_at, symlink,
    sync_directory, sync_disk, sync_in_batch,
};
use crate::{MAX_BLOCK, Metadata, Stamp, StorageError};

/// With more files and directories than this, their whole file system is flushed instead.
const MAX_SINGLE_FLUSHES: usize = 16;

impl Output {
    /// Makes the `.part` durable, and returns whether every file still holds what was put there.
    pub(super) fn flush_and_check(&mut self, symlinks: &[Symlink]) -> Result<bool, DownloadError> {
        match self.complete_part(symlinks) {
            // Another program removed an entry meanwhile, which the check below detects.
            Err(DownloadError::Storage(error)) if error.is_not_found() => {}
            completed => completed?,
        }
        Ok(self.files.iter().all(|file| {
            let path = self.path_of(file);
            path.is_none_or(|path| {
                file.fingerprint
                    .is_some_and(|fingerprint| fingerprint.matches(&path))
            })
        }))
    }

    fn complete_part(&mut self, symlinks: &[Symlink]) -> Result<(), DownloadError> {
        self.open.clear();
        self.flush_found()?;
        if self.existing_entry == ExistingEntry::Nothing {
            if self.resumed {
                self.remove_surplus()?;
            }
            self.make_symlinks(symlinks)?;
        } else if !self.files.iter().any(OutFile::is_in_part) {
            return Ok(());
        }
        Ok(self.flush()?)
    }

    /// Moves everything to its final name. Returns the index changes to commit.
    pub(super) fn install(&mut self, symlinks: &[Symlink]) -> Result<Vec<Op>, DownloadError> {
        let attributes = self.attributes.not_in(&self.out);
        self.guard.operation().close_history()?;
        if self.overwrite {
            let files = self.files.iter().map(|file| &file.path);
            self.guard.operation().check_room(files)?;
            self.restrict_replacements();
        } else {
            self.guard.operation().only_add();
        }
        match self.existing_entry {
            ExistingEntry::Nothing => self.rename()?,
            ExistingEntry::File => {
                self.compare_symlinks(symlinks)?;
                self.remove_part()?;
            }
            ExistingEntry::Directory => {
                if self.move_in()? | self.make_symlinks(symlinks)? {
                    self.flush()?;
                }
                if !self.keeps_part() {
                    self.remove_part()?;
                }
            }
        }
        flush_foreign(&Vec::from_iter(self.equal.keys().cloned()))?;
        if !self.keeps_part() {
            self.lock = None;
        }
        self.guard.operation().finish()?;
        attributes.apply(&self.out);
        self.existing_entry = match self.out.is_dir() {
            true => ExistingEntry::Directory,
            false => ExistingEntry::File,
        };
        let mut ops = Vec::new();
        for file in &mut self.files {
            let Some(fingerprint) = file
                .fingerprint
                .filter(|_| file.location != Location::LeftOut)
            else {
                continue;
            };
            file.location = Location::Final;
            let path = under(&self.out, &file.path);
            let stamp = *self.equal.get(&path).unwrap_or(&fingerprint.stamp);
            let record = FileRecord::complete(path, stamp, fingerprint.access);
            ops.push(Op::File(file.id, record));
        }
        Ok(ops)
    }

    /// Keeps an overwrite from opening a private file to other users.
    fn restrict_replacements(&mut self) {
        for file in self.files.iter_mut().filter(|file| file.is_in_part()) {
            let (old, new) = (under(&self.out, &file.path), under(&self.part, &file.path));
            if let Some(fingerprint) = file.fingerprint.as_mut().filter(|_| old.is_file()) {
                keep_restrictions(&old, &new);
                fingerprint.access = Access::at(&new);
            }
        }
    }

    /// Returns the bytes of all files that are not left out.
    pub(super) fn bytes(&self) -> u64 {
        let included = self
            .files
            .iter()
            .filter(|it| it.location != Location::LeftOut);
        included.map(OutFile::size).sum()
    }

    /// Returns the entries that could not be reproduced as they were shared.
    pub(super) fn left_out_entries(&self) -> Vec<LeftOut> {
        let left_out = self.left_out.iter();
        left_out
            .map(|(subpath, why)| LeftOut {
                path: under(&self.out, subpath),
                why: why.clone(),
            })
            .collect()
    }

    fn flush(&self) -> Result<(), StorageError> {
        self.flusher.finish().doing("flush", &self.out)?;
        let files = self.files.iter().filter(|file| file.is_in_part());
        let directories = self.directories.iter().filter_map(|subpath| {
            let places = [under(&self.part, subpath), under(&self.out, subpath)];
            places.into_iter().find(|path| path.is_dir())
        });
        let directories: Vec<_> = directories.collect();
        if files.clone().count() + directories.len() > MAX_SINGLE_FLUSHES
            && let Some(disk) = &self.disk
            && sync_disk(disk).doing("flush", &self.out)?
        {
            return Ok(());
        }
        let mut paths = files.filter_map(|file| self.path_of(file)).peekable();
        while let Some(path) = paths.next() {
            open_for_sync(&path)
                .and_then(|file| sync_in_batch(&file, paths.peek().is_none()))
                .doing("flush", &path)?;
        }
        directories
            .iter()
            .try_for_each(|path| sync_directory(path).doing("flush", path))
    }

    /// Flushes the files that were found under their final names.
    fn flush_found(&self) -> Result<(), StorageError> {
        let found = self
            .files
            .iter()
            .filter(|file| file.location == Location::Final);
        let found: Vec<_> = found.filter_map(|file| self.path_of(file)).collect();
        flush_foreign(&found)
    }

    /// Creates the symbolic links next to the other entries: in the `.part`, or in the existing
    /// output. Returns whether any were created.
    fn make_symlinks(&mut self, symlinks: &[Symlink]) -> Result<bool, DownloadError> {
        let mut created_any = false;
        let base = match self.existing_entry {
            ExistingEntry::Nothing => self.part.clone(),
            _ => self.out.clone(),
        };
        for link in symlinks {
            if self.is_left_out(&link.path) {
                continue;
            }
            let path = under(&base, &link.path);
            if self.existing_entry == ExistingEntry::Directory && is_link_to(&path, link) {
                continue;
            }
            if link.path.as_os_str().is_empty() && path.symlink_metadata().is_ok() {
                // The content is a single link, which replaces the empty placeholder file.
                self.guard.discard(&path).doing("remove", &path)?;
            }
            let target = name_from_bytes(&link.target).unwrap_or_default();
            let created = match self.overwrites_with_link(&path) {
                true => self.put_link(&target, &path),
                false if self.existing_entry == ExistingEntry::Directory => {
                    symlink(&target, &path).and_then(|()| self.guard.operation().added(&path))
                }
                false => symlink(&target, &path),
            };
            let Err(error) = created else {
                created_any = true;
                continue;
            };
            let why = match error.kind() {
                ErrorKind::AlreadyExists if self.existing_entry == ExistingEntry::Nothing => {
                    Reason::SameName
                }
                ErrorKind::AlreadyExists => Reason::Exists,
                ErrorKind::PermissionDenied | ErrorKind::Unsupported => Reason::Link,
                _ => {
                    self.refused(&link.path, "create", &path, error)?;
                    continue;
                }
            };
            match link.path.as_os_str().is_empty() {
                true => return Err(StorageError::new("link", &path, error).into()),
                false => self.leave_out(&link.path, why)?,
            }
        }
        Ok(created_any)
    }

    /// Returns whether a link of the content takes the place of a file or link at `path`.
    fn overwrites_with_link(&mut self, path: &Path) -> bool {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return false;
        };
        self.overwrite
            && self.existing_entry == ExistingEntry::Directory
            && path.symlink_metadata().is_ok_and(|it| it.is_file() || it.is_symlink())
            // It may be a file that has just arrived, under a name that the disk treats as this one.
            && list(parent).contains(name)
            && !self.listed.is_collision(path)
    }

    /// Returns whether a dangling link is at `path`, which a directory of the content may replace.
    pub(super) fn replaces_link(&self, path: &Path) -> bool {
        self.overwrite && path.is_symlink() && matches!(path.try_exists(), Ok(false))
    }

    /// Removes a dangling link at `path`, if allowed: a directory cannot be renamed over it.
    fn remove_dangling_link(&mut self, path: &Path) -> Result<(), StorageError> {
        if self.replaces_link(path) {
            self.guard.operation().remove(path).doing("remove", path)?;
            self.replaced.push(path.to_owned());
        }
        Ok(())
    }

    /// Renames, over an existing file or link only if the user has asked for that.
    fn put_in_place(&mut self, from: &Path, to: &Path, metadata: Metadata) -> io::Result<()> {
        if !self.overwrite {
            return self.guard.operation().add(from, to);
        }
        // An equal file stays, because a program may have it open.
        let is_same = have_same_bytes(from, to).unwrap_or(false);
        if is_same && let Ok(Some(stamp)) = stand_in(from, to, metadata) {
            self.equal.insert(to.to_owned(), stamp);
            return fs::remove_file(from);
        }
        let replaces = self.guard.operation().put(from, to)? && !is_same;
        self.replaced.extend(replaces.then(|| to.to_owned()));
        Ok(())
    }

    /// Replaces what is at `path` only once the disk has accepted the link.
    fn put_link(&mut self, target: &OsStr, path: &Path) -> io::Result<()> {
        let temporary = part_path(path);
        symlink(target, &temporary)?;
        self.put_in_place(&temporary, path, Metadata::default())
            .inspect_err(|_| {
                // The first error is the one to report.
                let _ = fs::remove_file(&temporary);
            })
    }

    fn compare_symlinks(&self, symlinks: &[Symlink]) -> Result<(), DownloadError> {
        let same = |link: &Symlink| is_link_to(&under(&self.out, &link.path), link);
        match symlinks.iter().all(same) {
            true => Ok(()),
            false => Err(DownloadError::OutputExists(self.out.clone())),
        }
    }

    fn rename(&mut self) -> Result<(), DownloadError> {
        let part = self.part.clone();
        let out = self.out.clone();
        if !self.directories.is_empty() {
            self.remove_dangling_link(&out)?;
        }
        let metadata = self.files.first().map(|it| it.metadata);
        match self.put_in_place(&part, &out, metadata.unwrap_or_default()) {
            Err(error) if is_in_the_way(error.kind()) => {
                Err(DownloadError::OutputExists(self.out.clone()))
            }
            // Report the old file: another program is more likely to have that one open.
            Err(error) if cfg!(windows) && self.out.exists() => {
                Err(StorageError::new("replace", &self.out, error).into())
            }
            other => {
                other.doing("rename", &self.part)?;
                let parent = self.out.parent().unwrap_or(Path::new("."));
                Ok(sync_directory(parent).doing("flush", parent)?)
            }
        }
    }

    /// Moves the missing entries into the existing output directory. Returns whether there were
    /// any.
    fn move_in(&mut self) -> Result<bool, DownloadError> {
        let mut moved_any = false;
        for subpath in self.directories.clone() {
            let path = under(&self.out, &subpath);
            // Nothing is created through an entry that has turned out not to be a directory.
            if self.is_left_out(&subpath) {
                continue;
            }
            self.remove_dangling_link(&path)?;
            let created = self.guard.operation().make_directory(&path);
            moved_any |= created.is_ok();
            // A link to a directory does not count: its target is outside the output.
            if !path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
                let error = created.err().unwrap_or(ErrorKind::NotADirectory.into());
                self.refused(&subpath, "create", &path, error)?;
            }
        }
        for number in 0..self.files.len() {
            let file = &self.files[number];
            if !file.is_in_part() {
                continue;
            }
            let (subpath, metadata) = (file.path.clone(), file.metadata);
            let from = under(&self.part, &subpath);
            let to = under(&self.out, &subpath);
            let moved = match self.is_left_out(&subpath) {
                true => Err(ErrorKind::AlreadyExists.into()),
                false => self.put_in_place(&from, &to, metadata),
            };
            if let Err(error) = moved {
                self.files[number].location = Location::LeftOut;
                if !self.is_left_out(&subpath) {
                    self.refused(&subpath, "rename", &from, error)?;
                }
            } else {
                self.files[number].location = Location::Final;
                moved_any = true;
            }
        }
        Ok(moved_any)
    }

    /// Removes what was written under the temporary name. Never touches the final one.
    pub(super) fn remove(&mut self) -> Result<Vec<Op>, StorageError> {
        self.open.clear();
        self.remove_part()?;
        let files = self.files.iter();
        Ok(files.map(|file| Op::RemoveFile(file.id)).collect())
    }

    fn remove_part(&self) -> Result<(), StorageError> {
        self.guard.discard(&self.part).doing("remove", &self.part)
    }
}

/// Flushes files that another program may have just written.
fn flush_foreign(found: &[PathBuf]) -> Result<(), StorageError> {
    let flush = |path: &Path| -> io::Result<bool> {
        let file = open_for_sync(path)?;
        if found.len() > MAX_SINGLE_FLUSHES && sync_disk(&file)? {
            return Ok(true);
        }
        sync_in_batch(&file, found.last().is_some_and(|last| last == path)).map(|()| false)
    };
    for path in found {
        match flush(path) {
            Ok(true) => break,
            Err(error) if is_read_only(&error) || is_in_use(&error) => {}
            flushed => _ = flushed.doing("flush", path)?,
        }
    }
    Ok(())
}

/// Returns the stamp with which `old` stands in for `new`, unless their access differs. It keeps its
/// time if the `metadata` has none, because an undo would take a new time for an edit.
fn stand_in(new: &Path, old: &Path, metadata: Metadata) -> io::Result<Option<Stamp>> {
    let found = new.metadata()?;
    if found.permissions() != old.metadata()?.permissions() || Access::at(new) != Access::at(old) {
        return Ok(None);
    }
    if metadata.modified.is_some() {
        open_for_sync(old)?.set_modified(found.modified()?)?;
    }
    Ok(Some(Stamp::of(&old.metadata()?)))
}

/// Returns whether two paths are regular files with the same content.
fn have_same_bytes(new: &Path, old: &Path) -> io::Result<bool> {
    let (found, other) = (old.symlink_metadata()?, new.symlink_metadata()?);
    if !found.is_file() || !other.is_file() || found.len() != other.len() {
        return Ok(false);
    }
    let files = [open_for_reading(new)?, open_for_reading(old)?];
    let mut data = [Vec::new(), Vec::new()];
    for offset in (0..found.len()).step_by(MAX_BLOCK) {
        let length = (found.len() - offset).min(MAX_BLOCK as u64) as usize;
        for (file, data) in files.iter().zip(&mut data) {
            read_exact_at(file, data, length, offset)?;
        }
        if data[0] != data[1] {
            return Ok(false);
        }
    }
    Ok(Fingerprint::of(&found).matches(old))
}

fn is_link_to(path: &Path, link: &Symlink) -> bool {
    let target = fs::read_link(path).ok();
    target.is_some_and(|target| Some(target.into_os_string()) == name_from_bytes(&link.target))
}

/// Whether a flush was refused because the file system, or on Windows the file, is read-only.
fn is_read_only(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::InvalidInput | ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied
    )
}

/// Returns whether a rename failed because of an existing entry at the destination.
fn is_in_the_way(kind: ErrorKind) -> bool {
    matches!(
        kind,
        ErrorKind::AlreadyExists
            | ErrorKind::DirectoryNotEmpty
            | ErrorKind::IsADirectory
            | ErrorKind::NotADirectory
    )
}
