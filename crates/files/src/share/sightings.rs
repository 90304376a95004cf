//! [`Sightings`]: the last check of a share, against everything that any share has excluded.
//!
//! Wherever an entry in the folder has come from, it gets a pattern if its exclusion
//! [follows](super::moved) it, and otherwise a warning.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use peerglass_store::internal::lasting_identity;

use super::copied::{CopyFinder, is_new};
use super::escapes::Escapes;
use super::moved::{Departed, departed, is_followed};
use super::remembered::name_matcher;
use crate::saved::Contents;
use crate::stores::resolved;

/// What one walk through a folder has recognised.
pub(super) struct Sightings<'a> {
    /// The folder as the walk names it, and resolved.
    path: &'a Path,
    top: PathBuf,
    saved: &'a Contents,
    known_folders: BTreeSet<&'a Vec<u8>>,
    departed: Departed,
    copy_finder: CopyFinder,
    /// The other folders that may have been shared with patterns, at any path.
    pub(super) folders: BTreeSet<PathBuf>,
    pub(super) moved: Vec<Moved>,
    /// The subpaths of the copies of excluded entries, by the folder that has the originals.
    copies: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
}

/// An entry that was excluded at another path.
pub(super) struct Moved {
    pub(super) old: PathBuf,
    pub(super) identity: Vec<u8>,
    pub(super) subpath: PathBuf,
    pub(super) is_directory: bool,
    /// Whether a pattern excludes it here, or the command lifts that pattern.
    pub(super) is_decided: bool,
}

impl<'a> Sightings<'a> {
    pub(super) fn new(path: &'a Path, saved: &'a Contents) -> Self {
        let remembered = saved.excluded.iter().chain(&saved.absent);
        Self {
            path,
            top: resolved(path),
            saved,
            known_folders: saved.identities.iter().map(|it| &it.1).collect(),
            departed: departed(Path::new(""), remembered),
            copy_finder: CopyFinder::new(saved),
            folders: BTreeSet::new(),
            moved: Vec::new(),
            copies: BTreeMap::new(),
        }
    }

    /// Looks at the next `entry` of the walk.
    pub(super) fn note(
        &mut self,
        entry: &Path,
        is_directory: bool,
        is_excluded: bool,
        is_decided: impl Fn() -> bool,
    ) {
        let subpath = || entry.strip_prefix(self.path).unwrap_or(entry).to_owned();
        let seeks_folder = is_directory && !is_excluded && !self.known_folders.is_empty();
        let is_sought = seeks_folder || !self.departed.is_empty();
        let identity = is_sought.then(|| lasting_identity(entry)).flatten();
        let identity = identity.unwrap_or_default();
        let old_paths = self.departed.get(&identity);
        self.moved
            .extend(old_paths.into_iter().flatten().map(|old| Moved {
                old: old.clone(),
                identity: identity.clone(),
                subpath: subpath(),
                is_directory,
                is_decided: is_decided(),
            }));
        if seeks_folder && self.known_folders.contains(&identity) {
            self.folders.insert(resolved(entry));
        }
        for (original, copy) in self.copy_finder.find(entry) {
            let copy = resolved(copy);
            if old_paths.is_none() && !is_decided() && is_new(&copy, self.saved) {
                let copies = self.copies.entry(original.to_owned()).or_default();
                copies.insert(subpath());
            }
            self.folders.extend((copy != self.top).then_some(copy));
        }
    }

    /// Returns the moved entries that need a pattern.
    pub(super) fn to_exclude(&self) -> impl Iterator<Item = &Moved> {
        let is_named = LazyCell::new(|| name_matcher(self.saved));
        self.undecided().filter(move |it| {
            is_followed(&it.old, &it.subpath, it.is_directory, || is_named(&it.old))
        })
    }

    /// Returns what is recognised and shared all the same, and the entries that are `lost`.
    pub(super) fn into_escapes(self, lost: Vec<PathBuf>) -> Escapes {
        let short = |old: &Path| old.strip_prefix(&self.top).unwrap_or(old).to_owned();
        let renamed = self
            .undecided()
            .map(|it| (it.subpath.clone(), short(&it.old)));
        Escapes {
            renamed: renamed.collect(),
            copies: self.copies,
            lost,
        }
    }

    fn undecided(&self) -> impl Iterator<Item = &Moved> {
        self.moved.iter().filter(|it| !it.is_decided)
    }
}
