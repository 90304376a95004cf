//! Copies inside each other: a part of a copy can be fetched by its own path, and then has a record
//! of its own.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::origin::Origin;
use super::record::Record;
use super::records::Records;
use crate::displace::Bin;
use crate::paths::{exists, resolved, under};
use crate::tree::Tree;

impl Records {
    /// Adds to `record` what the sender of `origin` has since delivered to the same files, through a
    /// copy above or below. An update to `tree` would otherwise take them for the user's edits.
    pub fn add_related(&self, record: &mut Record, origin: &Origin, tree: &Tree) {
        let here = record.destination.clone();
        let is_related = |it: &PathBuf| it.starts_with(&here) || here.starts_with(it);
        let paths = self
            .destinations()
            .filter(|it| *it != here && is_related(it));
        let mut others = Vec::from_iter(paths.map(|it| self.load(&it)));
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
    }

    /// Returns the part of `copy` that has been changed by its own path after all other changes.
    #[must_use]
    pub fn last_changed_part(&self, copy: &Path) -> Option<PathBuf> {
        let outer = LazyCell::new(|| self.load(copy));
        let (here, since) = (resolved(copy), Bin::of(copy).last_change());
        let below = self
            .destinations()
            .filter(|it| *it != here && it.starts_with(&here));
        let changed = below.map(|it| (Bin::of(&it).last_change(), it));
        let is_its_part = |path: &Path| {
            let subpath = path.strip_prefix(&here).unwrap_or(path);
            is_part(&outer.origin, subpath, &self.load(path).origin)
        };
        let later = changed.filter(|(time, path)| *time > since && is_its_part(path));
        later.max().map(|(_, path)| path)
    }
}

impl Record {
    /// Adds the entries of `other`, whose paths `translate` into those of this record.
    fn add_from(
        &mut self,
        other: &Self,
        tree: &Tree,
        translate: impl Fn(&Path) -> Option<PathBuf>,
    ) {
        let is_later = other.saved_at() >= self.saved_at();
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

    fn saved_at(&self) -> Option<SystemTime> {
        self.file.metadata().and_then(|it| it.modified()).ok()
    }
}

/// Returns whether `inner` is the entry `subpath` of what `outer` is.
fn is_part(outer: &Origin, subpath: &Path, inner: &Origin) -> bool {
    let parts = outer.part.as_ref().zip(inner.part.as_ref());
    outer.sender.is_some()
        && outer.sender == inner.sender
        && parts.is_some_and(|(outer, inner)| Path::new(outer).join(subpath) == Path::new(inner))
}
