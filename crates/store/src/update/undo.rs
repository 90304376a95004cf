//! Takes back the last operation on a copy, step by step from its end.
//!
//! A step is taken back only where the copy still has its result, so later edits stay, and an
//! interrupted undo can be repeated. What an undo displaces goes to the bin too.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::apply::flush_parents;
use super::plan::UpdateError;
use super::record::Record;
use super::records::Records;
use super::repositories::{is_git_index, repository_of};
use super::scan::matches_entry;
use super::staging::Staging;
use crate::displace::{Bin, JOURNAL, Journal, Operation, Step};
use crate::error::IoContext;
use crate::paths::{disk_of, exists, is_reachable, leaves, make_parents, under};
use crate::platform::rename_new;
use crate::{Cid, Stamp, StorageError, private};

/// The effect of an undo on an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reverted {
    /// A removed file is back.
    Added,
    /// The earlier version has replaced the later one.
    Replaced,
    /// An added file is in the bin.
    Removed,
    /// It is back from this absolute path.
    Moved(PathBuf),
    /// It was edited since, and stays. The earlier version, if any, stays at this absolute path.
    Kept(Option<PathBuf>),
    /// The user has moved or deleted the earlier file, in the copy or in the bin.
    Missing,
}

/// The result of an undo.
#[derive(Debug)]
pub struct Undone {
    /// The changes, by path below the copy.
    pub changes: BTreeMap<PathBuf, Reverted>,
    /// The version that the copy no longer is.
    pub version: Option<Cid>,
}

/// Undoes the last operation in `bin` that has not been undone. Returns `None` if there is none.
pub fn undo(bin: &Bin, records: &Records) -> Result<Option<Undone>, UpdateError> {
    let copy = bin.copy();
    // The bin of a moved copy arrives with its record.
    records.follow(copy);
    // Staging excludes updates, but needs a directory that a mistyped path lacks.
    let staging = bin.directory().map(|_| Staging::open(copy)).transpose()?;
    let Some(mut journal) = last_to_undo(bin)? else {
        return Ok(None);
    };
    if copy.symlink_metadata().is_err() {
        return Err(UpdateError::Missing(journal.directory));
    }
    let mut bases = Record::bases(&journal);
    let mut record = records.load(copy);
    let paths = Vec::from_iter(journal.steps.iter().flat_map(paths_of).cloned());
    let base = record.excerpt(paths.iter()).into_step();
    let mut known = Vec::from_iter(bases.iter().filter(|it| it.undone.is_some()));
    known.extend(known.first().and(Some(&record)));
    let mut undo = Undo {
        copy,
        journal: &journal,
        records: known,
        operation: Operation::new(bin.clone()),
        changes: BTreeMap::new(),
    };
    // Without the record, every delivered file would count as edited.
    if let Some(version) = bases.iter().rev().find_map(|it| it.undone)
        && record.root != Some(version)
        && (!records.has(copy) || undo.has_unknown_delivery().doing("read", copy)?)
    {
        return Err(UpdateError::Unrecorded(journal.directory));
    }
    if let Some(subpath) = journal.steps.iter().find_map(|it| undo.on_other_disk(it)) {
        let path = under(copy, subpath);
        return Err(UpdateError::OtherDisk(path, journal.directory.clone()));
    }
    undo.operation.preface = vec![Step::Final, base];
    let room = undo.operation.check_room(paths.iter());
    room.map_err(
        |full| match staging.as_ref().filter(|it| it.has_download()) {
            Some(staging) => UpdateError::Crowded(staging.directory.clone()),
            None => full.into(),
        },
    )?;
    let repositories = undo.changed_repositories().doing("read", copy)?;
    let stays = |path: &PathBuf| repository_of(path).is_some_and(|it| repositories.contains(it));
    for step in journal
        .steps
        .iter()
        .rev()
        .filter(|it| !paths_of(it).any(stays))
    {
        if let Some(subpath) = paths_of(step).next() {
            let restored = undo.take_back(step);
            restored.doing("restore", &under(copy, subpath))?;
        }
    }
    undo.operation.finish()?;
    let mut changes = undo.changes;
    changes.extend(
        repositories
            .iter()
            .map(|it| (it.clone(), Reverted::Kept(None))),
    );
    bases
        .iter_mut()
        .for_each(|base| base.intents.retain(|path, _| !stays(path)));
    if !journal.steps.contains(&Step::End) {
        // An interrupted update is newer than any version that was undone before it.
        record.undone = None;
    }
    flush_parents(copy, paths.iter())?;
    let version = record.revert(bases)?;
    (journal.close_with(&Step::Final)).doing("write", &journal.directory)?;
    Ok(Some(Undone { changes, version }))
}

fn last_to_undo(bin: &Bin) -> Result<Option<Journal>, StorageError> {
    for (_, directory) in bin.operations() {
        let file = directory.join(JOURNAL);
        let journal = match Journal::read(directory) {
            // It has expired, or was killed before its first step.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            read => read.doing("read", &file)?,
        };
        if journal.can_be_undone() {
            return Ok(Some(journal));
        }
    }
    Ok(None)
}

/// Returns paths in all the directories that a step has changed.
fn paths_of(step: &Step) -> impl Iterator<Item = &PathBuf> {
    let paths = match step {
        Step::Moved(from, to) => [Some(from), Some(to)],
        Step::Put { path, .. }
        | Step::Renamed(path, _)
        | Step::MadeDirectory(path)
        | Step::RemovedDirectory(path, _) => [Some(path), None],
        Step::Base(_) | Step::End | Step::Final => [None, None],
    };
    paths.into_iter().flatten()
}

struct Undo<'a> {
    copy: &'a Path,
    journal: &'a Journal,
    /// What the sender has delivered, before and in the operation. Empty if that was not recorded.
    records: Vec<&'a Record>,
    operation: Operation,
    changes: BTreeMap<PathBuf, Reverted>,
}

impl Undo<'_> {
    /// Returns whether a file is as the operation has left it, and yet of no recorded version. The
    /// record is then an older one, of another data directory.
    fn has_unknown_delivery(&self) -> io::Result<bool> {
        for step in &self.journal.steps {
            if let Step::Put { path, new, .. } = step
                && self.has(path)?
                && self.has_stamp(path, *new)?
                && self.is_edited(path, *new)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the entry of `step` if no rename can take it back.
    fn on_other_disk<'a>(&self, step: &'a Step) -> Option<&'a Path> {
        let disk = |it: &Path| under(self.copy, it).ancestors().skip(1).find_map(disk_of);
        match step {
            Step::Put { path, slot, .. } => {
                let is_taken = || match slot {
                    Some(slot) => self.journal.find(slot).is_some(),
                    None => self.has(path).unwrap_or(false),
                };
                (disk(path) != disk_of(&self.journal.directory) && is_taken()).then_some(path)
            }
            Step::Moved(from, to) => (disk(from) != disk(to)).then_some(from),
            _ => None,
        }
    }

    /// Returns the Git repositories of the operation in which the user has worked since. That work
    /// may need any of their files.
    fn changed_repositories(&self) -> io::Result<BTreeSet<PathBuf>> {
        let ended = self.journal.modified()?;
        let paths = self.journal.steps.iter().flat_map(paths_of);
        let mut changed = BTreeSet::new();
        for repository in BTreeSet::from_iter(paths.filter_map(|it| repository_of(it))) {
            if self.has(repository)? {
                for (path, found) in leaves(&self.copy.join(repository))? {
                    let subpath = path.strip_prefix(self.copy).unwrap_or(&path);
                    // Within one tick of the clock, only the records can tell.
                    let stamp = (found.modified()? == ended).then(|| Stamp::of(&found));
                    if found.modified()? >= ended && self.is_edited(subpath, stamp)? {
                        changed.insert(repository.to_owned());
                    }
                }
            }
        }
        Ok(changed)
    }

    fn take_back(&mut self, step: &Step) -> io::Result<()> {
        let copy = self.copy;
        match step {
            Step::Put { path, slot, new } => match slot.as_ref().map(|it| self.journal.find(it)) {
                Some(None) if self.has_result(path, *new)? => {
                    self.changes.insert(path.clone(), Reverted::Missing);
                }
                // The step was never taken, or is already undone.
                Some(None) => {}
                old => self.restore(path, old.flatten(), *new)?,
            },
            Step::Moved(from, to) => self.move_back(under(copy, to), to, from)?,
            Step::Renamed(path, name) => {
                self.move_back(under(copy, path).with_file_name(name), path, path)?;
            }
            // A directory that has got files of the user's stays.
            Step::MadeDirectory(path) if self.has(path)? => self.operation.remove_if_empty(path)?,
            Step::RemovedDirectory(path, is_private) if self.make_way(path)? => match is_private {
                true => private::create_directory(&under(copy, path))?,
                false => fs::create_dir(under(copy, path))?,
            },
            _ => {}
        }
        Ok(())
    }

    /// Puts `old`, or nothing, in place of the file that had the stamp `new`.
    fn restore(
        &mut self,
        subpath: &Path,
        old: Option<PathBuf>,
        new: Option<Stamp>,
    ) -> io::Result<()> {
        let path = under(self.copy, subpath);
        let change = match (self.has(subpath)?, old) {
            (true, old) if self.is_edited(subpath, new)? => Reverted::Kept(old),
            (true, Some(old)) => self
                .operation
                .put(&old, &path)
                .map(|_| Reverted::Replaced)?,
            (true, None) => self.operation.remove(&path).map(|()| Reverted::Removed)?,
            (false, Some(old)) if self.make_way(subpath)? => {
                rename_new(&old, &path).map(|()| Reverted::Added)?
            }
            (false, None) => return Ok(()),
            (false, old) => Reverted::Kept(old),
        };
        self.changes.insert(subpath.to_owned(), change);
        Ok(())
    }

    /// Moves `from`, which is in the directory of the subpath `beside`, back to `subpath`.
    fn move_back(&mut self, from: PathBuf, beside: &Path, subpath: &Path) -> io::Result<()> {
        let change = match is_reachable(self.copy, beside) && exists(&from)? {
            true if self.make_way(subpath)? => {
                rename_new(&from, &under(self.copy, subpath)).and(Ok(Reverted::Moved(from)))?
            }
            true => Reverted::Kept(Some(from)),
            // The step was never taken, or is already undone.
            false if self.has(subpath)? => return Ok(()),
            false => Reverted::Missing,
        };
        self.changes.insert(subpath.to_owned(), change);
        Ok(())
    }

    fn is_edited(&self, subpath: &Path, new: Option<Stamp>) -> io::Result<bool> {
        let path = under(self.copy, subpath);
        if is_git_index(subpath) {
            return Ok(false);
        } else if self.records.is_empty() {
            return Ok(!self.has_stamp(subpath, new)?);
        }
        let mut delivered = self.records.iter().flat_map(|it| it.versions(subpath));
        Ok(!delivered.any(|entry| matches_entry(&path, entry).unwrap_or(false)))
    }

    /// Returns whether the file with the stamp `new`, or else nothing, is at `subpath`.
    fn has_result(&self, subpath: &Path, new: Option<Stamp>) -> io::Result<bool> {
        match self.has(subpath)? {
            true => self.has_stamp(subpath, new),
            false => Ok(new.is_none()),
        }
    }

    fn has_stamp(&self, subpath: &Path, stamp: Option<Stamp>) -> io::Result<bool> {
        let found = under(self.copy, subpath).symlink_metadata()?;
        Ok(!found.is_dir() && stamp == Some(Stamp::of(&found)))
    }

    fn has(&self, subpath: &Path) -> io::Result<bool> {
        Ok(is_reachable(self.copy, subpath) && exists(&under(self.copy, subpath))?)
    }

    /// Creates the directories above `subpath`, and returns whether an entry can be put there.
    fn make_way(&self, subpath: &Path) -> io::Result<bool> {
        Ok(make_parents(self.copy, subpath)? && !self.has(subpath)?)
    }
}
