//! Copies inside each other: a part of a copy can be fetched by its own path, and then has a record
//! of its own.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::origin::Origin;
use super::record::Record;
use super::records::{Records, misfiled};
use crate::displace::Bin;
use crate::paths::{exists, folders_above, resolved, under, with_resolved_parent};
use crate::tree::Tree;

impl Records {
    /// Returns the records of the copies that `path` is inside, nearest first.
    pub fn above(&self, path: &Path) -> impl Iterator<Item = Record> {
        self.follow(path);
        let records = folders_above(path).into_iter().map(|it| self.load(&it));
        records.filter(|it| !it.is_empty())
    }

    /// Returns the destinations inside `copy`.
    #[must_use]
    pub fn below(&self, copy: &Path) -> BTreeSet<PathBuf> {
        // `copy/week/..` is a misfiled record of the copy itself.
        let is_below = |it: &PathBuf| it != copy && it.starts_with(copy) && !it.ends_with("..");
        let all = self.headers().into_iter().map(|it| it.destination);
        all.filter(is_below).collect()
    }

    /// Returns the bin of the nearest copy to which the entry at `path` was delivered, and the base
    /// of an operation that overwrites it.
    #[must_use]
    pub fn copy_with(&self, path: &Path) -> Option<(Bin, Vec<u8>)> {
        let path = with_resolved_parent(path);
        self.above(&path).find_map(|it| {
            let subpath = path.strip_prefix(&it.destination).ok()?;
            let has_it = it.entries.contains_key(subpath);
            has_it.then(|| (Bin::of(&it.destination), it.base_at(subpath)))
        })
    }

    /// Adds to `record` what the sender of `origin` has since delivered to the same files, through a
    /// copy above or below, or by another path. An update to `tree` would otherwise take them for
    /// the user's edits.
    pub fn add_related(&self, record: &mut Record, origin: &Origin, tree: &Tree) {
        let here = record.destination.clone();
        let headers = self.headers();
        let is_related = |it: &&PathBuf| it.starts_with(&here) != here.starts_with(it);
        let paths = headers.iter().map(|it| &it.destination).filter(is_related);
        let mut others = Vec::from_iter(paths.map(|it| self.load(it)));
        // The first version of each file counts.
        others.sort_by_cached_key(|it| Reverse(it.saved_at()));
        for other in &others {
            if let Ok(subpath) = here.strip_prefix(&other.destination)
                && is_part(&other.origin, subpath, origin)
            {
                record.add_from(other, tree, |it| {
                    Some(it.strip_prefix(subpath).ok()?.into())
                });
            } else if let Ok(subpath) = other.destination.strip_prefix(&here)
                && is_part(origin, subpath, &other.origin)
            {
                record.add_from(other, tree, |it| Some(under(subpath, it)));
            }
        }
        for other in misfiled(&here, &headers) {
            record.add_from(&other, tree, |it| Some(it.to_owned()));
        }
    }

    /// Returns the part of `copy` that has been changed by its own path after all other changes.
    #[must_use]
    pub fn last_changed_part(&self, copy: &Path) -> Option<PathBuf> {
        let here = resolved(copy);
        self.follow(&here);
        let below = self.below(&here).into_iter();
        let outer = LazyCell::new(|| self.load(copy));
        let since = Bin::of(copy).last_change();
        let changed = below.map(|it| (Bin::of(&it).last_change(), it));
        let is_its_part = |path: &Path| {
            let subpath = path.strip_prefix(&here).unwrap_or(path);
            // Whatever was fetched to a delivered entry has changed the copy.
            outer.entries.contains_key(subpath)
                || is_part(&outer.origin, subpath, &self.load(path).origin)
        };
        let later = changed.filter(|(time, path)| *time > since && is_its_part(path));
        later.max().map(|(_, path)| path)
    }
}

impl Record {
    /// Returns where this copy has the part that comes from `origin`, if it was delivered.
    #[must_use]
    pub fn place_of(&self, origin: &Origin) -> Option<PathBuf> {
        let part = Path::new(origin.part.as_ref()?);
        let subpath = part.strip_prefix(self.origin.part.as_ref()?).ok()?;
        let has_it = is_part(&self.origin, subpath, origin) && self.entries.contains_key(subpath);
        has_it.then(|| under(&self.destination, subpath))
    }

    /// Adds the entries of `other`, whose paths `translate` into those of this record.
    fn add_from(
        &mut self,
        other: &Self,
        tree: &Tree,
        translate: impl Fn(&Path) -> Option<PathBuf>,
    ) {
        let is_later = self.root.is_none() || other.saved_at() >= self.saved_at();
        for (theirs, entry) in &other.entries {
            // A path that the new version lacks may be of another share, and must not be removed.
            let Some(path) = translate(theirs).filter(|it| tree.get(it).is_some()) else {
                continue;
            };
            // An undo or a selection saves this record without having looked at every file.
            let file = under(&self.destination, &path);
            let is_untouched = || {
                other
                    .cached
                    .get(theirs)
                    .is_some_and(|it| it.is_current(&file))
            };
            if !(is_later && exists(&file).unwrap_or(false) || is_untouched()) {
                continue;
            }
            if other.originals.contains(theirs) {
                self.originals.insert(path.clone());
            }
            // The other download may have left this file out. An intent counts only if it matches.
            if self.entries.entry(path.clone()).or_insert(entry.clone()) != entry {
                self.intents.entry(path).or_insert(Some(entry.clone()));
            }
        }
    }
}

/// Returns whether `inner` is the entry `subpath` of what `outer` is.
fn is_part(outer: &Origin, subpath: &Path, inner: &Origin) -> bool {
    let parts = outer.part.as_ref().zip(inner.part.as_ref());
    outer.sender.is_some()
        && outer.sender == inner.sender
        && parts.is_some_and(|(outer, inner)| Path::new(outer).join(subpath) == Path::new(inner))
}
