//! The *base* in a journal: the part of a record that an operation changes, as it was before.
//!
//! It has the format of a record. Its intents are the old entries, and its undone version is the
//! version that the operation delivers. A download of a single file delivers no version of the
//! copy.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::record::Record;
use super::scan::{KnownContent, matches_entry};
use crate::displace::{Bin, Journal, Mark, Step};
use crate::error::IoContext;
use crate::paths::{joined, under};
use crate::tree::{Entry, Tree};
use crate::{Cid, StorageError};

impl Record {
    /// Lets an undo restore this record, if an ordinary download of `tree` has used the bin since
    /// `mark`, or the last operation before it has no base.
    pub fn add_to_bin(&self, tree: &Tree, mark: Mark) -> Result<(), StorageError> {
        let bin = Bin::of(&self.destination);
        if self.is_succeeded {
            bin.close_until(mark)?;
        }
        // An earlier attempt may have been killed between its renames and this call.
        let unrecorded = || {
            let last = bin.last_since(Mark::default());
            last.filter(|(it, _)| self.root != Some(tree.root) && Self::bases(it).is_empty())
        };
        let Some((mut last, _)) = bin.last_since(mark).or_else(unrecorded) else {
            return Ok(());
        };
        let is_file = |path: &Path| tree.get(path).is_some_and(|it| !it.is_directory());
        let is_delivery = |step: &Step| match step {
            Step::Put {
                path, new: Some(_), ..
            } => is_file(path),
            Step::MadeDirectory(path) => tree.get(path).is_some(),
            _ => false,
        };
        let base = match last.steps.iter().any(is_delivery) {
            true => self.base_for(tree),
            // The undo will take back no delivered entry, and so nothing of the record.
            false => Self::default().into_step(),
        };
        last.close_with(&base).doing("write", &last.directory)
    }

    /// Returns the base of an operation that delivers `tree`.
    pub(super) fn base_for(&self, tree: &Tree) -> Step {
        let changed =
            joined(&tree.entries, &self.entries).filter(|(_, new, old)| *old != Some(new));
        let gone = joined(&self.entries, &tree.entries)
            .filter(|(at, old, new)| new.is_none() && tree.covers(at, old));
        let mut base = self.excerpt(changed.chain(gone).map(|(path, ..)| path));
        let nodes = self
            .nodes
            .iter()
            .filter(|(cid, _)| !tree.nodes.contains_key(cid));
        base.nodes = Arc::new(nodes.map(|(cid, data)| (*cid, data.clone())).collect());
        base.undone = Some(tree.root);
        base.into_step()
    }

    /// Returns the base of a download that overwrites only the entry `subpath`. A later update
    /// adopts the new file, so an undo has to revert the record.
    pub(super) fn base_at(&self, subpath: &Path) -> Vec<u8> {
        self.excerpt([subpath.to_owned()].iter()).encode()
    }

    /// Returns the base of an operation that changes `paths`.
    pub(super) fn excerpt<'a>(&self, paths: impl Iterator<Item = &'a PathBuf>) -> Self {
        let mut base = Self {
            root: self.root,
            origin: self.origin.clone(),
            ..Self::default()
        };
        for path in paths {
            base.intents
                .insert(path.clone(), self.entries.get(path).cloned());
            base.originals.extend(self.originals.get(path).cloned());
        }
        base
    }

    pub(super) fn into_step(self) -> Step {
        Step::Base(self.encode())
    }

    /// Returns the bases of an operation: one for each time that it was begun or continued.
    pub(super) fn bases(journal: &Journal) -> Vec<Self> {
        let bases = journal.steps.iter().filter_map(|step| match step {
            Step::Base(bytes) => Self::decode(bytes),
            _ => None,
        });
        bases.collect()
    }

    /// Returns the sender's versions of `subpath`.
    pub(super) fn versions(&self, subpath: &Path) -> impl Iterator<Item = &Entry> + use<'_> {
        let intent = self.intents.get(subpath).and_then(Option::as_ref);
        self.entries
            .get(subpath)
            .into_iter()
            .chain(intent)
            .map(Arc::as_ref)
    }

    /// Describes the file at `subpath` if it is `entry` again. That tells the record of a copy
    /// above or below that it is no edit.
    fn restored(&self, subpath: &Path, entry: Option<&Entry>) -> Option<(PathBuf, KnownContent)> {
        let path = under(&self.destination, subpath);
        let content = KnownContent::delivered(&path, entry?)?;
        (matches_entry(&path, entry?).ok()?).then(|| (subpath.to_owned(), content))
    }

    /// Saves the record as it was before `bases`. Returns the version that is undone, if any.
    pub(super) fn revert(&mut self, mut bases: Vec<Self>) -> Result<Option<Cid>, StorageError> {
        bases.retain(|it| it.undone.is_some() || !it.is_empty());
        let delivered = bases.iter().rev().find_map(|it| it.undone).or(self.root);
        if bases.is_empty() || delivered.is_none() {
            return Ok(None);
        }
        self.intents.clear();
        // An ordinary download may have recorded the same root, but left out what differed.
        let mut earlier = bases.iter().flat_map(|base| &base.intents);
        let has_changed_entries = earlier.any(|(path, old)| self.entries.get(path) != old.as_ref());
        for base in bases.into_iter().rev() {
            for (path, entry) in base.intents {
                self.cached.extend(self.restored(&path, entry.as_deref()));
                match entry {
                    Some(entry) => self.entries.insert(path, entry),
                    None => self.entries.remove(&path),
                };
            }
            self.originals.extend(base.originals);
            Arc::make_mut(&mut self.nodes).extend(Arc::unwrap_or_clone(base.nodes));
            if base.undone.is_some() {
                self.root = base.root;
                // What was adopted from a copy above or below needs the origin that relates the
                // two.
                if base.root.is_some() || self.entries.is_empty() {
                    self.origin = base.origin;
                }
            }
        }
        let version = delivered.filter(|_| has_changed_entries || delivered != self.root);
        // After several undos, it is still the newest version that the sender offers.
        self.undone = self.undone.or(version);
        self.save().map(|()| version)
    }
}
