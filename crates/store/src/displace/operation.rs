//! [`Operation`]: the changes that one command makes to a copy.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::{Bin, JOURNAL, Journal, OPERATION, Step, remove_empty};
use crate::error::IoContext;
use crate::paths::{exists, is_directory, make_parents, under, with_resolved_parent};
use crate::platform::{free_space, rename, rename_new};
use crate::{Stamp, StorageError, private};

/// The disk space to expect for a directory of the bin, and for a step without its paths.
const DIRECTORY_BYTES: usize = 4096;
const STEP_BYTES: usize = 64;

/// Moves the entry at `path` to the unused path `keep`, and renames `new` into its place. After an
/// error, the entry is still at `path`.
pub(crate) fn displace(path: &Path, keep: &Path, new: Option<&Path>) -> io::Result<()> {
    let Some(new) = new else {
        return rename_new(path, keep);
    };
    // With a hard link, `path` exists throughout. Some file systems have none.
    if fs::hard_link(path, keep).is_ok() {
        return rename(new, path).inspect_err(|_| drop(fs::remove_file(keep)));
    }
    rename_new(path, keep)?;
    rename_new(new, path).inspect_err(|_| drop(rename_new(keep, path)))
}

/// Changes a copy by steps that can be undone. All paths are absolute. An operation that changes
/// nothing leaves no trace.
#[derive(Debug)]
pub(crate) struct Operation {
    bin: Bin,
    /// Whether the copy was missing or empty.
    was_vacant: bool,
    additions: Additions,
    /// The steps to write before the first change.
    pub(crate) preface: Vec<Step>,
    journal: Option<Journal>,
    /// Whether the journal began with an interrupted operation.
    is_continued: bool,
}

/// Whether the entries that an operation adds go into its journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Additions {
    Logged,
    /// Nothing is displaced, so a journal that cannot be written is no reason to fail.
    LoggedIfPossible,
    /// There is no earlier state to go back to, or no journal.
    Unlogged,
}

impl Operation {
    pub(crate) fn new(bin: Bin) -> Self {
        let is_empty = bin.copy.read_dir().is_ok_and(|mut it| it.next().is_none());
        let is_missing = bin.copy.symlink_metadata().is_err();
        Self {
            was_vacant: is_missing || is_empty,
            additions: match is_missing || is_empty && bin.directory().is_none() {
                true => Additions::Unlogged,
                false => Additions::Logged,
            },
            bin,
            preface: Vec::new(),
            journal: None,
            is_continued: false,
        }
    }

    /// Keeps the operations on a deleted copy from being undone on the new one at its path.
    pub(crate) fn close_history(&self) -> Result<(), StorageError> {
        match self.was_vacant {
            true => self.bin.close(|_, _| true),
            false => Ok(()),
        }
    }

    /// Fails unless the bin has room for steps at these `subpaths`. The files themselves need none.
    pub(crate) fn check_room<'a>(
        &self,
        subpaths: impl Iterator<Item = &'a PathBuf>,
    ) -> Result<(), StorageError> {
        let mut directories = BTreeSet::new();
        let mut needed = 0;
        for subpath in subpaths {
            directories.extend(subpath.ancestors().skip(1));
            needed += 3 * subpath.as_os_str().len() + STEP_BYTES;
        }
        if needed == 0 || self.additions == Additions::Unlogged {
            return Ok(());
        }
        // The bin, the operation and its journal each take a block too.
        needed += (directories.len() + 3) * DIRECTORY_BYTES;
        match free_space(&self.bin.copy).zip(self.bin.places().next()) {
            Some((free, path)) if free < needed as u64 => Err(StorageError::Full { path }),
            _ => Ok(()),
        }
    }

    /// Renames `new` to `path`. Returns whether that has moved a file or link to the bin.
    pub(crate) fn put(&mut self, new: &Path, path: &Path) -> io::Result<bool> {
        if !exists(path)? {
            return self.add(new, path).map(|()| false);
        }
        let found = new.symlink_metadata()?;
        let stamp = Some(Stamp::of(&found));
        if found.is_dir() || is_directory(path) {
            return Err(ErrorKind::AlreadyExists.into());
        }
        self.attempt(|it| displace(path, &it.slot(path, stamp)?, Some(new)))?;
        Ok(true)
    }

    /// Renames `new` to `path`, unless something is there.
    pub(crate) fn add(&mut self, new: &Path, path: &Path) -> io::Result<()> {
        self.attempt(|it| {
            if it.additions != Additions::Unlogged && !exists(path)? {
                it.log_file(path, Some(Stamp::of(&new.symlink_metadata()?)))?;
            }
            rename_new(new, path)
        })
    }

    /// Declares that nothing will be displaced. That needs no bin, but one that exists must have
    /// the additions too, or an undo would pass over them.
    pub(crate) fn only_add(&mut self) {
        if self.additions == Additions::Logged {
            self.additions = match self.bin.directory() {
                Some(_) => Additions::LoggedIfPossible,
                None => Additions::Unlogged,
            };
        }
    }

    /// Records a link that was just created at `path`.
    pub(crate) fn added(&mut self, path: &Path) -> io::Result<()> {
        self.log_file(path, Some(Stamp::of(&path.symlink_metadata()?)))
    }

    /// Moves the file or link at `path` to the bin.
    pub(crate) fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.attempt(|it| displace(path, &it.slot(path, None)?, None))
    }

    /// Returns an unused place in the bin for the file that belongs at `path`, and records it.
    /// `new` is the stamp of the file that replaces it.
    fn slot(&mut self, path: &Path, new: Option<Stamp>) -> io::Result<PathBuf> {
        let subpath = self.subpath(path)?;
        let name = match subpath.parent() {
            Some(_) => subpath.as_os_str(),
            None => path.file_name().unwrap_or_default(),
        };
        let journal = self.journal()?;
        let mut slot = Path::new("old").join(name);
        // A continued operation can displace a path again.
        let mut layer = 1;
        while !make_parents(&journal.directory, &slot)? || exists(&journal.directory.join(&slot))? {
            layer += 1;
            slot = Path::new(&format!("old-{layer}")).join(name);
        }
        let place = journal.directory.join(&slot);
        journal.append(&Step::Put {
            path: subpath,
            slot: Some(slot),
            new,
        })?;
        Ok(place)
    }

    /// Moves an entry of the copy to the unused path `to`.
    pub(crate) fn relocate(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let step = match to.file_name().filter(|_| from.parent() == to.parent()) {
            Some(name) => Step::Renamed(self.subpath(from)?, name.into()),
            None => Step::Moved(self.subpath(from)?, self.subpath(to)?),
        };
        self.attempt(|it| it.log(&step).and_then(|()| rename_new(from, to)))
    }

    pub(crate) fn make_directory(&mut self, path: &Path) -> io::Result<()> {
        self.attempt(|it| {
            if !exists(path)? {
                it.log_addition(&Step::MadeDirectory(it.subpath(path)?))?;
            }
            fs::create_dir(path)
        })
    }

    /// Removes the directory at `subpath` if it is empty.
    pub(crate) fn remove_if_empty(&mut self, subpath: &Path) -> io::Result<()> {
        let path = under(&self.bin.copy, subpath);
        let found = path.symlink_metadata()?;
        if found.is_dir() && path.read_dir()?.next().is_none() {
            let is_private = cfg!(unix) && private::owner_only(&found).is_none();
            let step = Step::RemovedDirectory(subpath.to_owned(), is_private);
            self.attempt(|it| it.log(&step).and_then(|()| fs::remove_dir(path)))?;
        }
        Ok(())
    }

    /// Ends the operation, and with it an interrupted one that had nothing left to do.
    pub(crate) fn finish(&mut self) -> Result<(), StorageError> {
        match self.journal.take().or_else(|| self.interrupted()) {
            Some(mut journal) => match journal.close_with(&Step::End) {
                Err(_) if self.additions != Additions::Logged => Ok(()),
                closed => closed.doing("write", &journal.directory),
            },
            None => Ok(()),
        }
    }

    /// Logs and takes a step. If the first one fails, its journal goes: a daemon's retries would
    /// otherwise push the real operations out of the bin.
    fn attempt(&mut self, step: impl FnOnce(&mut Self) -> io::Result<()>) -> io::Result<()> {
        let is_first = self.journal.is_none();
        step(self).inspect_err(|_| {
            if is_first {
                self.discard_journal();
            }
        })
    }

    /// Removes the journal, unless it has the steps of an interrupted operation. It must have no
    /// step that has displaced a file.
    fn discard_journal(&mut self) {
        if let Some(journal) = self.journal.take_if(|_| !self.is_continued) {
            let directory = journal.directory.clone();
            drop(journal);
            // The step's error is the one to report.
            let _ = fs::remove_file(directory.join(JOURNAL));
            remove_empty(&directory);
            self.bin.remove_if_empty();
        }
    }

    fn log(&mut self, step: &Step) -> io::Result<()> {
        self.journal()?.append(step)
    }

    fn log_file(&mut self, path: &Path, new: Option<Stamp>) -> io::Result<()> {
        let (path, slot) = (self.subpath(path)?, None);
        self.log_addition(&Step::Put { path, slot, new })
    }

    fn log_addition(&mut self, step: &Step) -> io::Result<()> {
        if self.additions == Additions::Logged {
            return self.log(step);
        } else if self.additions == Additions::LoggedIfPossible && self.log(step).is_err() {
            // With half a journal, an undo would take back only some of the additions.
            self.additions = Additions::Unlogged;
            self.discard_journal();
        }
        Ok(())
    }

    /// Returns the journal of an operation that this one continues, so that one undo covers both.
    fn interrupted(&self) -> Option<Journal> {
        let (_, last) = self.bin.last()?;
        let is_undo = self.preface.contains(&Step::Final);
        (!is_undo && last.can_be_undone() && !last.steps.contains(&Step::End)).then_some(last)
    }

    fn journal(&mut self) -> io::Result<&mut Journal> {
        let journal = match self.journal.take() {
            Some(journal) => journal,
            None => {
                let create = || Journal::create(self.bin.add_directory(OPERATION)?);
                let interrupted = self.interrupted();
                self.is_continued = interrupted.is_some();
                let mut journal = interrupted.map_or_else(create, Ok)?;
                self.preface.iter().try_for_each(|it| journal.append(it))?;
                journal
            }
        };
        Ok(self.journal.insert(journal))
    }

    fn subpath(&self, path: &Path) -> io::Result<PathBuf> {
        // `copy/week/../sheet` begins with `copy` too.
        if let Ok(subpath) = path.strip_prefix(&self.bin.copy)
            && subpath.iter().all(|it| it != "..")
        {
            return Ok(subpath.to_owned());
        }
        let [path, copy] = [path, &self.bin.copy].map(with_resolved_parent);
        let subpath = path.strip_prefix(copy);
        subpath.map(Path::to_owned).map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_step_that_fails_leaves_no_operation() {
        let dir = tempfile::tempdir().unwrap();
        let copy = dir.path().join("copy");
        fs::create_dir(&copy).unwrap();
        fs::write(copy.join("file"), "").unwrap();
        let bin = Bin::of(&copy);
        let mut operation = Operation::new(bin.clone());
        operation.remove(&copy.join("sub/missing")).unwrap_err();
        operation.finish().unwrap();
        assert_eq!(bin.directory(), None);
        operation.remove(&copy.join("file")).unwrap();
        operation.remove(&copy.join("missing")).unwrap_err();
        assert_eq!((bin.operations().len(), bin.size().0), (1, 1));
    }
}
