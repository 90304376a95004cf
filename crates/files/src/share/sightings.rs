//! [`Sightings`]: the last check of a share, against everything that any share has excluded.
//!
//! Wherever an entry has come from, it gets a pattern if its exclusion [follows](super::moved) it,
//! and otherwise a warning. Once a folder has shared it, that folder does not ask again. The share
//! that has excluded the entry remembers it all the same.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use peerglass_store::internal::{lasting_identity, under};

use super::copied::CopyFinder;
use super::escapes::Escapes;
use super::moved::{Departed, departed, is_followed};
use super::remembered::{MAX_ENTRIES, name_matcher};
use crate::saved::Contents;
use crate::stores::resolved;

/// The path and the identity with which an excluded entry is remembered.
type Known = (PathBuf, Vec<u8>);

/// What one walk through a folder has recognised.
pub(super) struct Sightings<'a> {
    /// The folder as the walk names it, and resolved.
    path: &'a Path,
    top: PathBuf,
    saved: &'a Contents,
    known_folders: BTreeSet<&'a Vec<u8>>,
    departed: Departed,
    /// The entries whose folders have moved, by name, with the identities of those folders. An
    /// editor may have saved them as new files.
    carried: BTreeMap<OsString, Vec<(Vec<u8>, Known)>>,
    copy_finder: CopyFinder,
    /// The other folders that may have been shared with patterns, at any path.
    pub(super) folders: BTreeSet<PathBuf>,
    /// The entries that were excluded at another path, and would be shared.
    moved: Vec<Moved>,
    /// The subpaths of the shared copies of excluded entries, by the folder that has the originals.
    copies: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
    /// The identities of all those, and of the entries that the command lifts.
    shared: BTreeSet<Vec<u8>>,
}

/// An entry that has left the path `old`.
pub(super) struct Moved {
    old: PathBuf,
    pub(super) subpath: PathBuf,
    pub(super) is_directory: bool,
}

/// What the patterns of a command say about an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    Excluded,
    /// Only the earlier patterns exclude it.
    Lifted,
    Unmatched,
}

impl<'a> Sightings<'a> {
    /// Begins with the entry at `path` itself.
    pub(super) fn new(path: &'a Path, saved: &'a Contents) -> Self {
        let everywhere = Path::new("");
        let parents = departed(everywhere, &saved.parents).into_iter();
        let parents = parents.flat_map(|(it, all)| all.into_iter().map(move |at| (at, it.clone())));
        let parents = BTreeMap::from_iter(parents);
        let mut carried = BTreeMap::<_, Vec<_>>::new();
        for (at, identity) in saved.remembered().map(|(at, it)| (at.path(), it)) {
            if let Some(parent) = at.parent().and_then(|it| parents.get(it)) {
                let name = at.file_name().unwrap_or_default().to_owned();
                let entries = carried.entry(name).or_default();
                entries.push((parent.clone(), (at, identity.clone())));
            }
        }
        let mut seen = Self {
            path,
            top: resolved(path),
            saved,
            known_folders: saved.identities.iter().map(|it| &it.1).collect(),
            departed: departed(everywhere, saved.remembered()),
            carried,
            copy_finder: CopyFinder::new(saved),
            folders: BTreeSet::new(),
            moved: Vec::new(),
            copies: BTreeMap::new(),
            shared: BTreeSet::new(),
        };
        seen.note_moved(path, path.is_dir(), Decision::Unmatched);
        seen
    }

    /// Looks at the next `entry` of the walk.
    pub(super) fn note(&mut self, entry: &Path, is_directory: bool, decision: Decision) {
        let is_shared = decision != Decision::Excluded;
        let has_moved = is_shared && self.note_moved(entry, is_directory, decision);
        let is_known =
            || lasting_identity(entry).is_some_and(|it| self.known_folders.contains(&it));
        if is_directory && is_shared && !self.known_folders.is_empty() && is_known() {
            self.folders.insert(resolved(entry));
        }
        let is_remembered = || {
            !self
                .recognize(&under(&self.top, &self.subpath(entry)))
                .is_empty()
        };
        for (original, copy) in Vec::from_iter(self.copy_finder.find(entry, is_remembered)) {
            let copy = resolved(copy);
            let is_copy = copy != original;
            self.folders.extend((copy != self.top).then_some(copy));
            if !is_copy || !is_shared || has_moved {
                continue;
            }
            let (subpath, identity) = (self.subpath(entry), lasting_identity(entry));
            if !identity.iter().any(|it| self.is_lifted(it, &subpath)) {
                self.shared.extend(identity);
                if decision == Decision::Unmatched {
                    let copies = self.copies.entry(original.to_owned()).or_default();
                    copies.insert(subpath);
                }
            }
        }
    }

    /// Returns whether the shared `entry` was excluded at another path.
    fn note_moved(&mut self, entry: &Path, is_directory: bool, decision: Decision) -> bool {
        if self.departed.is_empty() {
            return false;
        }
        let subpath = self.subpath(entry);
        let known = self.recognize(&under(&self.top, &subpath));
        for (old, identity) in &known {
            if !self.is_lifted(identity, &subpath) {
                self.shared.insert(identity.clone());
                self.moved
                    .extend((decision == Decision::Unmatched).then(|| Moved {
                        old: old.clone(),
                        subpath: subpath.clone(),
                        is_directory,
                    }));
            }
        }
        !known.is_empty()
    }

    /// Returns what is remembered of the resolved `entry`.
    fn recognize(&self, entry: &Path) -> Vec<Known> {
        let identity = lasting_identity(entry).unwrap_or_default();
        let old_paths = self.departed.get(&identity).into_iter().flatten();
        let namesakes = entry.file_name().and_then(|it| self.carried.get(it));
        let parent = namesakes.and(entry.parent()).and_then(lasting_identity);
        let namesakes = namesakes.into_iter().flatten();
        let carried = namesakes.filter(|(folder, _)| Some(folder) == parent.as_ref());
        let same = old_paths.map(|old| (old.clone(), identity.clone()));
        same.chain(carried.map(|(_, it)| it.clone())).collect()
    }

    /// Returns whether a folder above `subpath` has shared the entry with this `identity`. A share
    /// of the entry itself counts only for that share.
    fn is_lifted(&self, identity: &[u8], subpath: &Path) -> bool {
        let parent = under(&self.top, subpath.parent().unwrap_or(subpath));
        let above = LazyCell::new(|| Vec::from_iter(parent.ancestors().flat_map(lasting_identity)));
        (self.saved.lifted.iter()).any(|(it, folder)| it == identity && above.contains(folder))
    }

    fn subpath(&self, entry: &Path) -> PathBuf {
        entry.strip_prefix(self.path).unwrap_or(entry).to_owned()
    }

    /// Returns the moved entries that need a pattern.
    pub(super) fn to_exclude(&self) -> impl Iterator<Item = &Moved> {
        let is_named = LazyCell::new(|| name_matcher(self.saved));
        self.moved.iter().filter(move |it| {
            it.subpath.parent().is_some()
                && is_followed(&it.old, &it.subpath, it.is_directory, || is_named(&it.old))
        })
    }

    /// Returns the identities of what is recognised, and shared all the same.
    pub(super) fn lifted(&self) -> Vec<Vec<u8>> {
        self.shared.iter().take(MAX_ENTRIES).cloned().collect()
    }

    /// Returns those of them that the user has not lifted, and the entries that are `lost`.
    pub(super) fn into_escapes(self, lost: Vec<PathBuf>) -> Escapes {
        let short = |old: &Path| old.strip_prefix(&self.top).unwrap_or(old).to_owned();
        let renamed = self.moved.iter();
        Escapes {
            renamed: renamed
                .map(|it| (it.subpath.clone(), short(&it.old)))
                .collect(),
            copies: self.copies,
            lost,
        }
    }
}
