//! Keeps an excluded entry excluded after it has moved to where no pattern matches it.
//!
//! A folder, and a file that a pattern names exactly, stay excluded under any name. A wildcard is
//! about names, so its file is followed only while it keeps its name: programs rename `a.tmp` to
//! `a.pdf`, and scripts `draft-1.pdf` to `1.pdf`, in order to publish it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use peerglass_store::internal::lasting_identity;

use super::copied::former_folder;
use super::names::Name;
use super::remembered::{lifted_by, relocate_entries, renamed_from};
use super::walk::walk;
use crate::error::Error;
use crate::patterns::{exact_excluder, excluder, literal};
use crate::raw_path::RawPath;
use crate::saved::Contents;

/// Extends `patterns` to the entries of `folder` that were excluded at another path in it, or would
/// be if their folder had not moved. Also returns the subpaths of those that were not found.
pub(super) fn following_moves(
    folder: &Path,
    patterns: &[String],
    saved: &Contents,
) -> Result<(Vec<String>, Vec<PathBuf>), Error> {
    let lifted = BTreeSet::from_iter(lifted_by(folder, saved));
    let mut saved = saved.clone();
    if let Some(former) = renamed_from(folder, &saved).or_else(|| former_folder(folder, &saved)) {
        relocate_entries(&mut saved, &former, folder);
    }
    for entries in [&mut saved.excluded, &mut saved.absent] {
        entries.retain(|(_, identity)| !lifted.contains(identity));
    }
    let mut search = Search::new(folder, patterns, &saved)?;
    if search.seeks_files() || !search.parents.is_empty() {
        walk(folder, true, |entry, is_directory| {
            search.excludes(entry, is_directory)
        })?;
    }
    let subpath = |it: &PathBuf| it.strip_prefix(folder).unwrap_or(it).to_owned();
    let lost = search.lost().iter().map(subpath).collect();
    Ok((search.extend(folder, patterns)?, lost))
}

/// Returns whether an entry stays excluded after a move from `old` to `new`. `is_named` tells
/// whether a pattern without a wildcard has excluded it.
pub(super) fn is_followed(
    old: &Path,
    new: &Path,
    is_directory: bool,
    is_named: impl FnOnce() -> bool,
) -> bool {
    is_directory || Name::of(old).is_kept_in(&Name::of(new)) || is_named()
}

/// The paths at which entries were, by their identities. Related shares may know different paths.
pub(super) type Departed = BTreeMap<Vec<u8>, Vec<PathBuf>>;
type Matcher = Box<dyn Fn(&Path, bool) -> bool + Send + Sync>;

/// A search of one folder for the excluded entries that have left their paths.
struct Search {
    matches: Matcher,
    /// The same for the patterns without a wildcard.
    matches_exactly: Matcher,
    entries: Departed,
    /// Those that were gone at the last share already. Only their identities still count.
    absent: Departed,
    /// The folders above excluded entries.
    parents: Departed,
    /// The names of those `entries` that the folder's own patterns have excluded, and when the
    /// entries that are at their paths now were created.
    names: Vec<(Name, Option<SystemTime>)>,
    /// The similar names that were shared already.
    namesakes: BTreeSet<OsString>,
    /// The entries that need a new pattern, and whether each is a directory.
    found: Vec<(PathBuf, bool)>,
    /// The old and new paths of `parents`.
    renames: Vec<(PathBuf, PathBuf)>,
    /// The `entries` whose fate is known.
    explained: BTreeSet<PathBuf>,
    excluded_folders: Vec<PathBuf>,
    shared_extensions: BTreeSet<OsString>,
}

impl Search {
    fn new(folder: &Path, patterns: &[String], saved: &Contents) -> Result<Self, Error> {
        let matches = excluder(folder, patterns)?;
        let entries = departed(folder, &saved.excluded);
        // Namesakes are known only within the share whose patterns have excluded an entry.
        let own = entries.values().flatten().filter(|at| matches(at, true));
        let names = own.map(|at| (Name::of(at), created(at)));
        let namesakes = saved.namesakes.iter().map(RawPath::path);
        let namesakes = namesakes
            .filter(|it| it.parent().is_some_and(|share| share.starts_with(folder)))
            .filter_map(|it| Some(it.file_name()?.to_owned()));
        Ok(Self {
            names: names.collect(),
            namesakes: namesakes.collect(),
            matches: Box::new(matches),
            matches_exactly: Box::new(exact_excluder(folder, patterns)?),
            entries,
            absent: departed(folder, &saved.absent),
            parents: departed(folder, &saved.parents),
            found: Vec::new(),
            renames: Vec::new(),
            explained: BTreeSet::new(),
            excluded_folders: Vec::new(),
            shared_extensions: BTreeSet::new(),
        })
    }

    fn seeks_files(&self) -> bool {
        !self.entries.is_empty() || !self.absent.is_empty()
    }

    /// Decides on the next `entry` of a walk, which visits a folder before its entries.
    fn excludes(&mut self, entry: &Path, is_directory: bool) -> bool {
        let identity = (is_directory || self.seeks_files())
            .then(|| lasting_identity(entry))
            .flatten();
        let old_paths = |all: &Departed| {
            let known = identity.as_ref().and_then(|it| all.get(it));
            known.cloned().unwrap_or_default()
        };
        let former = [&self.entries, &self.absent].map(old_paths).concat();
        let former_parents = old_paths(&self.parents);
        self.explained.extend(former.clone());
        if (self.matches)(entry, is_directory) {
            (self.excluded_folders).extend(is_directory.then(|| entry.to_owned()));
            return true;
        }
        let was_excluded = |old: &PathBuf| {
            is_followed(old, entry, is_directory, || {
                (self.matches_exactly)(old, false)
            })
        };
        let is_excluded = former.iter().any(was_excluded)
            || self.has_excluded_name(entry, is_directory)
            || self.has_moved_along(entry, is_directory);
        let with_new = |old| (old, entry.to_owned());
        (self.renames).extend(former_parents.into_iter().map(with_new));
        if is_excluded {
            self.found.push((entry.to_owned(), is_directory));
        } else {
            (self.shared_extensions).extend(entry.extension().map(OsString::from));
        }
        is_excluded
    }

    /// An editor saves a file as a new one, so only its name or folder tells where it was.
    fn has_excluded_name(&self, entry: &Path, is_directory: bool) -> bool {
        let name = &Name::of(entry);
        let is_similar = |(old, successor): &(Name, Option<_>)| match old == name {
            // A younger namesake is a copy of the successor, or unrelated.
            true => successor.is_none() || created(entry) < *successor,
            false => !is_directory && old.resembles(name),
        };
        let is_known = |it| self.namesakes.contains(it);
        !entry.file_name().is_some_and(is_known) && self.names.iter().any(is_similar)
    }

    fn has_moved_along(&self, entry: &Path, is_directory: bool) -> bool {
        self.renames.iter().any(|(old, new)| {
            let below = entry.strip_prefix(new);
            below.is_ok_and(|it| (self.matches)(&old.join(it), is_directory))
        })
    }

    /// Returns `patterns` with those for what was found in `folder`.
    fn extend(&self, folder: &Path, patterns: &[String]) -> Result<Vec<String>, Error> {
        let spelling = |path: &Path| path.strip_prefix(folder).ok().map(literal);
        let renames = self.renames.iter();
        let renames = Vec::from_iter(renames.flat_map(|it| spelling(&it.0).zip(spelling(&it.1))));
        let mut all = Vec::new();
        for pattern in patterns {
            all.push(pattern.clone());
            // The last pattern that matches decides, so each keeps its place in the order.
            let new = renames
                .iter()
                .filter_map(|(from, to)| relocated(pattern, from, to));
            all.extend(BTreeSet::from_iter(new.filter(|it| !patterns.contains(it))));
        }
        let is_covered = excluder(folder, &all)?;
        let uncovered = self.found.iter().filter(|it| !is_covered(&it.0, it.1));
        all.extend(uncovered.filter_map(|(entry, _)| spelling(entry)));
        Ok(all)
    }

    fn lost(&self) -> BTreeSet<PathBuf> {
        let found = Vec::from_iter(self.found.iter().map(|(entry, _)| Name::of(entry)));
        let is_found = |identity: &Vec<u8>, at: &Path| {
            let name = Name::of(at);
            let has_moved_along = |(old, new): &(PathBuf, PathBuf)| {
                at.strip_prefix(old).is_ok_and(|it| new.join(it).exists())
            };
            let is_inside = |folder: &PathBuf| {
                let moved = at.file_name().map(|it| folder.join(it));
                moved.is_some_and(|it| lasting_identity(&it).as_ref() == Some(identity))
            };
            self.explained.contains(at)
                || self.excluded_folders.iter().any(is_inside)
                || found.iter().any(|it| name.resembles(it))
                || self.renames.iter().any(has_moved_along)
        };
        // Files such as `a.tmp` and Word's `~$a.docx` come and go all the time.
        let is_document = |at: &Path| {
            let name = at.file_name().unwrap_or_default().to_string_lossy();
            let is_shared = |it| self.shared_extensions.contains(it);
            !name.starts_with(['.', '~']) && at.extension().is_some_and(is_shared)
        };
        let may_be_shared = |at: &Path| {
            (self.matches_exactly)(at, true) || (self.matches)(at, true) && is_document(at)
        };
        let all =
            (self.entries.iter()).flat_map(|(it, paths)| paths.iter().map(move |at| (it, at)));
        let lost = all.filter(|(identity, at)| {
            at.symlink_metadata().is_err() && may_be_shared(at) && !is_found(identity, at)
        });
        lost.map(|(_, at)| at.clone()).collect()
    }
}

fn created(entry: &Path) -> Option<SystemTime> {
    entry.symlink_metadata().ok()?.created().ok()
}

/// Returns `pattern` for the folder `to`, if it is for the entries of the folder `from`.
fn relocated(pattern: &str, from: &str, to: &str) -> Option<String> {
    let (sign, rule) = pattern.split_at(usize::from(pattern.starts_with('!')));
    let rest = (rule.trim_start_matches('/')).strip_prefix(from.trim_start_matches('/'))?;
    (rest.len() > 1 && rest.starts_with('/')).then(|| format!("{sign}{to}{rest}"))
}

/// Returns those of the `known` entries below `folder` that are no longer at their paths.
pub(super) fn departed<'a>(
    folder: &Path,
    known: impl IntoIterator<Item = &'a (RawPath, Vec<u8>)>,
) -> Departed {
    let mut all = Departed::new();
    for (at, identity) in known.into_iter().map(|(at, it)| (at.path(), it)) {
        if at.starts_with(folder) && lasting_identity(&at).as_ref() != Some(identity) {
            all.entry(identity.clone()).or_default().push(at);
        }
    }
    all
}
