//! The only code that removes or replaces a user's file. It moves the file to a *bin*.
//!
//! Any conclusion that a file may be deleted will sometimes be wrong, so no download draws one. The
//! bin of a copy is beside it, where a rename reaches it and no share includes it:
//!
//! ```text
//!   NAME/
//!   .NAME.peerglass-bin/
//!     1/                one directory for each operation, such as an update
//!       journal         its steps, which `undo` takes back
//!       old/notes.txt   what it displaced, at its path in the copy
//!     part-1/           what one download has saved from `NAME.part`
//! ```
//!
//! `cargo xtask check removals` keeps other code from removing files.

mod journal;
mod operation;
mod rescue;

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

pub(crate) use journal::{JOURNAL, Journal, Step};
pub(crate) use operation::{Operation, displace};
use rescue::RESCUE;
pub(crate) use rescue::Rescue;

use crate::error::IoContext;
use crate::own::BIN;
use crate::paths::{exists, hidden_beside, is_directory, is_mount_point, leaves};
use crate::platform::{is_planted, rename_new};
use crate::{StorageError, private};

/// The start of the name of an operation's directory, which is only a number.
const OPERATION: &str = "";

/// The bin of one copy. It need not exist.
#[derive(Clone, Debug)]
pub struct Bin {
    copy: PathBuf,
}

/// A position in the history of a bin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    operation: u64,
    /// The number of steps that the operation had taken.
    steps: usize,
    rescue: u64,
}

/// The files that one operation or rescue has moved to a bin.
#[derive(Debug)]
pub struct Displaced {
    /// Its directory.
    pub directory: PathBuf,
    /// The paths that the files had, relative to the copy or its `.part`.
    pub paths: Vec<PathBuf>,
}

impl Bin {
    /// Returns the bin of the file or directory at `copy`.
    #[must_use]
    pub fn of(copy: &Path) -> Self {
        let absolute = std::path::absolute(copy);
        let given = PathBuf::from_iter(absolute.as_deref().unwrap_or(copy).components());
        // With a trailing slash, a link stands for the directory that it leads to.
        let is_indirect = given.file_name().is_none() || given.is_symlink() && is_directory(copy);
        let resolved = is_indirect.then(|| given.canonicalize().ok()).flatten();
        let copy = resolved.unwrap_or(given);
        Self { copy }
    }

    /// Returns the absolute path of the copy.
    #[must_use]
    pub fn copy(&self) -> &Path {
        &self.copy
    }

    /// Returns the directory for new operations, if it exists.
    #[must_use]
    pub fn directory(&self) -> Option<PathBuf> {
        self.directories().next()
    }

    /// Returns the directories, newest first. A copy that is a mount point only for some programs
    /// can have two, and all programs use the inner one once it exists.
    fn directories(&self) -> impl Iterator<Item = PathBuf> {
        let places = self.places().rev();
        places.filter(|place| is_directory(place) && !is_planted(place, &self.copy))
    }

    /// Returns the number of files and links in the bin, and their size in bytes.
    #[must_use]
    pub fn size(&self) -> (u64, u64) {
        let (mut files, mut bytes) = (0, 0);
        for kind in [OPERATION, RESCUE] {
            for (_, directory) in self.numbered(kind) {
                for (path, found) in leaves(&directory).unwrap_or_default() {
                    if kind == RESCUE || path != directory.join(JOURNAL) {
                        (files, bytes) = (files + 1, bytes + found.len());
                    }
                }
            }
        }
        (files, bytes)
    }

    /// Deletes the bin with all its files, which only the user may decide.
    pub fn empty(&self) -> Result<(), StorageError> {
        let remove = |it: PathBuf| fs::remove_dir_all(&it).doing("remove", &it);
        self.directories().try_for_each(remove)
    }

    /// Removes the directories of the bin that have no entry.
    pub(crate) fn remove_if_empty(&self) {
        self.directories().for_each(|it| drop(fs::remove_dir(it)));
    }

    /// Follows a copy that was moved, unless a bin is beside `new` already. Returns whether nothing
    /// stays behind. A bin inside a copy moves with it.
    pub(crate) fn move_to(&self, new: &Self) -> bool {
        let outer = |bin: &Self| bin.directories().find(|it| !it.starts_with(&bin.copy));
        let Some(directory) = outer(self) else {
            return true;
        };
        let is_moved = |place: PathBuf| rename_new(&directory, &place).is_ok();
        outer(new).is_none() && new.places().any(is_moved)
    }

    /// Returns whether an operation is left to undo.
    #[must_use]
    pub fn can_undo(&self) -> bool {
        self.last_change().is_some()
    }

    /// Returns the time of the last operation that is left to undo.
    pub(crate) fn last_change(&self) -> Option<SystemTime> {
        let operations = self.operations().into_iter();
        let mut journals = operations.flat_map(|it| Journal::read(it.1));
        journals.find(Journal::can_be_undone)?.modified().ok()
    }

    /// Keeps the operations up to `mark` from being undone.
    pub(crate) fn close_until(&self, mark: Mark) -> Result<(), StorageError> {
        self.close(|number, _| number <= mark.operation)
    }

    /// Keeps the operations after `time` from being undone.
    pub(crate) fn close_after(&self, time: Option<SystemTime>) -> Result<(), StorageError> {
        self.close(|_, journal| journal.modified().ok() > time)
    }

    fn close(&self, is_chosen: impl Fn(u64, &Journal) -> bool) -> Result<(), StorageError> {
        for (number, directory) in self.operations() {
            if let Ok(mut journal) = Journal::read(directory)
                && journal.can_be_undone()
                && is_chosen(number, &journal)
            {
                let closed = journal.close_with(&Step::Final);
                closed.doing("write", &journal.directory)?;
            }
        }
        Ok(())
    }

    /// Returns the end of the history so far.
    #[must_use]
    pub fn mark(&self) -> Mark {
        let last = self.last().map(|(number, it)| (number, it.steps.len()));
        let (operation, steps) = last.unwrap_or_default();
        let rescue = self.numbered(RESCUE).first().map_or(0, |(last, _)| *last);
        Mark {
            operation,
            steps,
            rescue,
        }
    }

    /// Returns what the last operation has displaced after `mark`, unless that was an undo.
    #[must_use]
    pub fn displaced_since(&self, mark: Mark) -> Option<Displaced> {
        let (journal, known) = self.last_since(mark)?;
        let binned = journal.steps.iter().skip(known).filter_map(Step::binned);
        let binned = binned.filter(|(_, slot)| journal.find(slot).is_some());
        let paths = Vec::from_iter(binned.map(|(path, _)| path.to_owned()));
        let directory = journal.directory;
        (!paths.is_empty()).then_some(Displaced { directory, paths })
    }

    /// Returns the last operation and the number of its steps before `mark`, if it has later ones
    /// and can be undone.
    pub(crate) fn last_since(&self, mark: Mark) -> Option<(Journal, usize)> {
        let (number, journal) = self.last()?;
        let is_later = (number, journal.steps.len()) > (mark.operation, mark.steps);
        let known = match number == mark.operation {
            true => mark.steps,
            false => 0,
        };
        (is_later && journal.can_be_undone()).then_some((journal, known))
    }

    /// Returns the numbers and directories of the operations, newest first.
    pub(crate) fn operations(&self) -> Vec<(u64, PathBuf)> {
        self.numbered(OPERATION)
    }

    /// Returns the directories whose name is `prefix` and a number, newest first.
    fn numbered(&self, prefix: &str) -> Vec<(u64, PathBuf)> {
        let numbered = |entry: fs::DirEntry| {
            let name = entry.file_name();
            let number = name.to_str()?.strip_prefix(prefix)?.parse().ok()?;
            is_directory(&entry.path()).then(|| (number, entry.path()))
        };
        let sorted = |entries: fs::ReadDir| {
            let mut all = Vec::from_iter(entries.flatten().filter_map(numbered));
            all.sort_by(|a, b| b.cmp(a));
            all
        };
        let listings = self.directories().flat_map(fs::read_dir);
        listings.flat_map(sorted).collect()
    }

    fn last(&self) -> Option<(u64, Journal)> {
        let (number, directory) = self.operations().into_iter().next()?;
        Some((number, Journal::read(directory).ok()?))
    }

    /// Returns where the bin can be, best first. It is inside a copy that is a whole disk, or whose
    /// parent is not writable.
    fn places(&self) -> impl DoubleEndedIterator<Item = PathBuf> + use<> {
        let beside = (!is_mount_point(&self.copy)).then(|| hidden_beside(&self.copy, BIN));
        let inside = is_directory(&self.copy).then(|| self.copy.join(BIN));
        beside.into_iter().chain(inside)
    }

    /// Creates a directory whose name is `prefix` and the next number.
    fn add_directory(&self, prefix: &str) -> io::Result<PathBuf> {
        let bin = self.directory().map_or_else(|| self.create(), Ok)?;
        let mut number = self.numbered(prefix).first().map_or(0, |(last, _)| *last);
        loop {
            number = number.wrapping_add(1);
            let directory = bin.join(format!("{prefix}{number}"));
            match fs::create_dir(&directory) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                created => return created.and(private::narrow(&directory)).and(Ok(directory)),
            }
        }
    }

    fn create(&self) -> io::Result<PathBuf> {
        let mut failure = ErrorKind::NotFound.into();
        for place in self.places() {
            let created = match exists(&place)? {
                true => Err(io::Error::other(format!(
                    "{} is in the way of the bin, and has to be moved away",
                    place.display()
                ))),
                false => private::create_directory(&place),
            };
            match created {
                Ok(()) => return Ok(place),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

/// Removes the directories at and below `path` that hold no file.
pub(crate) fn remove_empty(path: &Path) {
    if is_directory(path) {
        let entries = fs::read_dir(path).into_iter().flatten().flatten();
        entries.for_each(|entry| remove_empty(&entry.path()));
        let _ = fs::remove_dir(path);
    }
}
