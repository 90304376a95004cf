//! Keeps an excluded entry excluded after it has moved to where no pattern matches it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_store::internal::{lasting_identity, under};

use super::copied::former_folder;
use super::listing::Omitted;
use super::names::Name;
use super::walk::walk;
use crate::error::Error;
use crate::patterns::{excluder, has_wildcard, literal};
use crate::raw_path::RawPath;
use crate::saved::Contents;
use crate::stores::overlap;

/// Records what identifies the entries that the share of `top` has excluded, and their folders.
/// What it knew of the entries below the folders that it could not read stays.
pub(super) fn remember(saved: &mut Contents, top: &Path, patterns: &[String], omitted: &Omitted) {
    let Omitted {
        excluded,
        namesakes,
        unread,
    } = omitted;
    if let Some(former) = renamed_from(top, saved) {
        relocate_entries(saved, &former, top);
    }
    let new = BTreeSet::from_iter(excluded.iter().map(|it| top.join(it)));
    // A share above or below may still exclude what this one includes.
    let others = Vec::from_iter(saved.excludes.iter().filter_map(|(folder, patterns)| {
        let folder = Some(folder.path()).filter(|it| it != top && overlap(it, top))?;
        excluder(&folder, patterns).ok()
    }));
    let own = excluder(top, patterns).ok();
    let stays = |entry: &RawPath| {
        let entry = entry.path();
        let Ok(subpath) = entry.strip_prefix(top) else {
            return true;
        };
        let is_directory = !entry.is_file();
        let is_own =
            new.contains(&entry) || own.as_ref().is_some_and(|it| it(&entry, is_directory));
        unread.iter().any(|it| subpath.starts_with(it))
            || !is_own && others.iter().any(|it| it(&entry, is_directory))
    };
    saved.excluded.retain(|(entry, _)| stays(entry));
    (saved.namesakes).retain(|it| it.path().parent() != Some(top));
    (saved.namesakes).extend(namesakes.iter().map(|it| RawPath::of(&top.join(it))));
    let identified = |entry: &Path| Some((RawPath::of(entry), lasting_identity(entry)?));
    (saved.excluded).extend(new.iter().map(PathBuf::as_path).filter_map(identified));
    let named = patterns
        .iter()
        .map(|it| top.join(it.trim_start_matches(['!', '/'])));
    let paths = Vec::from_iter(saved.excluded.iter().map(|it| it.0.path()).chain(named));
    let mut parents = BTreeSet::from_iter(paths.iter().flat_map(|it| it.ancestors().skip(1)));
    parents.retain(|it| it.starts_with(top));
    let present = Vec::from_iter(parents.iter().copied().filter_map(identified));
    saved.parents.retain(|(folder, identity)| {
        // A folder that has left the share may come back under another name.
        let folder = folder.path();
        let is_away = parents.contains(&*folder) && !folder.exists();
        !folder.starts_with(top) || is_away && present.iter().all(|it| it.1 != *identity)
    });
    saved.parents.extend(present);
}

/// Returns the path at which the folder `top` was last shared with patterns.
fn renamed_from(top: &Path, saved: &Contents) -> Option<PathBuf> {
    let (identity, all) = (lasting_identity(top)?, &saved.identities);
    let same = all.iter().find(|it| it.1 == identity)?;
    // What is known of that path is of the folder that was last shared there.
    (all.iter().rfind(|it| it.0 == same.0) == Some(same)).then(|| same.0.path())
}

/// Moves what is known of the entries of the folder `former` to `top`.
fn relocate_entries(saved: &mut Contents, former: &Path, top: &Path) {
    let identified = saved.excluded.iter_mut().chain(&mut saved.parents);
    for path in identified.map(|it| &mut it.0).chain(&mut saved.namesakes) {
        if let Ok(subpath) = path.path().strip_prefix(former) {
            *path = RawPath::of(&under(top, subpath));
        }
    }
}

/// What has become of the exclusions of a folder.
pub(super) struct Followed {
    pub(super) patterns: Vec<String>,
    /// The excluded entries that were not followed, each with its new path if that is known.
    pub(super) lost: Vec<(PathBuf, Option<PathBuf>)>,
}

/// Extends `patterns` to the entries of `folder` that were excluded at another path, or
/// would be if their folder had not moved.
pub(super) fn following_moves(
    folder: &Path,
    patterns: &[String],
    saved: &Contents,
) -> Result<Followed, Error> {
    let mut saved = saved.clone();
    if let Some(former) = renamed_from(folder, &saved).or_else(|| former_folder(folder, &saved)) {
        relocate_entries(&mut saved, &former, folder);
    }
    let [entries, parents] = [&saved.excluded, &saved.parents].map(|it| departed(folder, it));
    let mut lost = Vec::new();
    if entries.is_empty() && parents.is_empty() {
        let patterns = patterns.to_vec();
        return Ok(Followed { patterns, lost });
    }
    let excludes = excluder(folder, patterns)?;
    // Namesakes are known only within the share whose patterns have excluded an entry.
    let own = entries
        .iter()
        .map(|(at, _)| at)
        .filter(|at| excludes(at, true));
    let own = Vec::from_iter(own.map(|at| (Name::of(at), at.symlink_metadata().is_err())));
    let mut namesakes = Vec::from_iter(saved.namesakes.iter().map(RawPath::path));
    namesakes.retain(|it| it.parent().is_some_and(|share| share.starts_with(folder)));
    let namesakes = BTreeSet::from_iter(namesakes.iter().map(|it| it.file_name()));
    let (mut found, mut renames) = (Vec::new(), Vec::<(PathBuf, PathBuf)>::new());
    walk(folder, true, |entry, is_directory| {
        if excludes(entry, is_directory) {
            return true;
        }
        let name = Name::of(entry);
        let identity = (is_directory || !entries.is_empty())
            .then(|| lasting_identity(entry))
            .flatten();
        let old_path = |all: &[(PathBuf, Vec<u8>)]| {
            let same = all.iter().find(|(_, it)| identity.as_ref() == Some(it));
            same.map(|(at, _)| at.clone())
        };
        let former = old_path(&entries);
        let has_moved =
            (former.as_ref()).is_some_and(|at| is_directory || Name::of(at).is_kept_in(&name));
        // An editor saves a file as a new one, so only its name or folder tells where it was.
        let has_its_name = !namesakes.contains(&entry.file_name())
            && own.iter().any(|(old, has_vanished)| match *old == name {
                true => *has_vanished,
                false => !is_directory && old.resembles(&name),
            });
        let has_moved_along = renames.iter().any(|(old, new)| {
            (entry.strip_prefix(new)).is_ok_and(|below| excludes(&old.join(below), is_directory))
        });
        renames.extend(old_path(&parents).map(|old| (old, entry.to_owned())));
        let is_excluded = has_moved || has_its_name || has_moved_along;
        if is_excluded {
            found.push((entry.to_owned(), is_directory));
        } else {
            lost.extend(former.map(|old| (old, Some(entry.to_owned()))));
        }
        is_excluded
    })?;
    if found.is_empty() && renames.is_empty() && lost.is_empty() {
        // What only a wildcard matches, such as `*.tmp`, comes and goes all the time.
        let exact = Vec::from_iter(patterns.iter().filter(|it| !has_wildcard(it)).cloned());
        let is_named = excluder(folder, &exact)?;
        let mut paths = entries.into_iter().map(|(at, _)| at);
        let gone = paths.find(|at| at.symlink_metadata().is_err() && is_named(at, true));
        lost.extend(gone.map(|at| (at, None)));
    }
    let spelling = |path: &Path| path.strip_prefix(folder).ok().map(literal);
    let renames = renames
        .iter()
        .flat_map(|it| spelling(&it.0).zip(spelling(&it.1)));
    let renames = Vec::from_iter(renames);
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
    found.retain(|(entry, is_directory)| !is_covered(entry, *is_directory));
    all.extend(found.iter().filter_map(|(entry, _)| spelling(entry)));
    Ok(Followed {
        patterns: all,
        lost,
    })
}

/// Returns `pattern` for the folder `to`, if it is for the entries of the folder `from`.
fn relocated(pattern: &str, from: &str, to: &str) -> Option<String> {
    let (sign, rule) = pattern.split_at(usize::from(pattern.starts_with('!')));
    let rest = (rule.trim_start_matches('/')).strip_prefix(from.trim_start_matches('/'))?;
    (rest.len() > 1 && rest.starts_with('/')).then(|| format!("{sign}{to}{rest}"))
}

/// Returns those of the `known` entries below `folder` that are no longer at their paths.
fn departed(folder: &Path, known: &[(RawPath, Vec<u8>)]) -> Vec<(PathBuf, Vec<u8>)> {
    let mut all = Vec::from_iter(known.iter().map(|(at, it)| (at.path(), it.clone())));
    all.retain(|(at, it)| at.starts_with(folder) && lasting_identity(at).as_ref() != Some(it));
    all
}
