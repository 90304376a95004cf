//! Keeps an excluded entry excluded after it has moved to where no pattern matches it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_store::internal::{lasting_identity, under};
use peerglass_store::update::CONFLICT_LABEL;

use super::listing::Omitted;
use super::walk::walk;
use crate::error::Error;
use crate::patterns::{excluder, literal};
use crate::raw_path::RawPath;
use crate::saved::Contents;
use crate::stores::overlap;

/// Records what identifies the entries that the share of `top` has excluded, and their folders.
/// What it knew of the entries below the folders that it could not read stays.
pub(super) fn remember(saved: &mut Contents, top: &Path, omitted: &Omitted) {
    let Omitted { excluded, unread } = omitted;
    follow_renamed_share(saved, top);
    let new = BTreeSet::from_iter(excluded.iter().map(|it| top.join(&it.subpath)));
    // A share above or below may still exclude what this one includes.
    let others = Vec::from_iter(saved.excludes.iter().filter_map(|(folder, patterns)| {
        let folder = Some(folder.path()).filter(|it| it != top && overlap(it, top))?;
        excluder(&folder, patterns).ok()
    }));
    let stays = |entry: &RawPath| {
        let entry = entry.path();
        let Ok(subpath) = entry.strip_prefix(top) else {
            return true;
        };
        unread.iter().any(|it| subpath.starts_with(it))
            || !new.contains(&entry) && others.iter().any(|it| it(&entry, !entry.is_file()))
    };
    saved.excluded.retain(|(entry, _)| stays(entry));
    saved.namesakes.retain(stays);
    let identified = |entry: &Path| Some((RawPath::of(entry), lasting_identity(entry)?));
    (saved.excluded).extend(new.iter().map(PathBuf::as_path).filter_map(identified));
    let namesakes = excluded.iter().filter(|it| it.has_namesake);
    (saved.namesakes).extend(namesakes.map(|it| RawPath::of(&top.join(&it.subpath))));
    let entries = Vec::from_iter(saved.excluded.iter().map(|(entry, _)| entry.path()));
    let parents = BTreeSet::from_iter(entries.iter().flat_map(|it| it.ancestors().skip(1)));
    (saved.parents).retain(|(folder, _)| !folder.path().starts_with(top));
    let below = parents.into_iter().filter(|it| it.starts_with(top));
    saved.parents.extend(below.filter_map(identified));
}

/// Moves what is known of the entries of a share that was renamed to `top`.
fn follow_renamed_share(saved: &mut Contents, top: &Path) {
    let identity = lasting_identity(top);
    let all = &saved.identities;
    let Some((former, ..)) = all.iter().find(|it| Some(&it.1) == identity.as_ref()) else {
        return;
    };
    // What is known of that path is of the folder that was last shared there.
    let last = all.iter().rfind(|it| it.0 == *former).map(|it| &it.1);
    let former = former.path();
    if former == top || last != identity.as_ref() {
        return;
    }
    let identified = saved.excluded.iter_mut().chain(&mut saved.parents);
    for path in identified.map(|it| &mut it.0).chain(&mut saved.namesakes) {
        if let Ok(subpath) = path.path().strip_prefix(&former) {
            *path = RawPath::of(&under(top, subpath));
        }
    }
}

/// Returns patterns for the entries of `folder` that `patterns` miss, although they were excluded at
/// another path, or would be if their folder had not moved.
pub(super) fn patterns_for_moved(
    folder: &Path,
    patterns: &[String],
    saved: &Contents,
) -> Result<Vec<String>, Error> {
    let mut saved = saved.clone();
    follow_renamed_share(&mut saved, folder);
    let [entries, parents] = [&saved.excluded, &saved.parents].map(|it| departed(folder, it));
    if entries.is_empty() && parents.is_empty() {
        return Ok(Vec::new());
    }
    let excludes = excluder(folder, patterns)?;
    // Namesakes are known only within the share whose patterns have excluded an entry.
    let is_unique = |at: &Path| excludes(at, true) && !saved.namesakes.contains(&RawPath::of(at));
    let paths = entries.iter().map(|(at, _)| at);
    let vanished = paths.filter(|at| at.symlink_metadata().is_err() && is_unique(at));
    let vanished_names = BTreeSet::from_iter(vanished.filter_map(|it| it.file_name()));
    let (mut found, mut renames) = (Vec::new(), Vec::<(PathBuf, PathBuf)>::new());
    walk(folder, true, |entry, is_directory| {
        if excludes(entry, is_directory) {
            return true;
        }
        let identity = lasting_identity(entry);
        let old_path = |all: &[(PathBuf, Vec<u8>)]| {
            let same = all.iter().find(|(_, it)| identity.as_ref() == Some(it));
            same.map(|(at, _)| at.clone())
        };
        let has_moved =
            old_path(&entries).is_some_and(|at| is_directory || is_name_kept(&at, entry));
        let is_set_aside = is_conflict(entry)
            && (entries.iter())
                .any(|(at, _)| at.parent() == entry.parent() && is_name_kept(at, entry));
        // An editor saves a file as a new one, so only its name or folder tells where it was.
        let has_its_name = (entry.file_name()).is_some_and(|it| vanished_names.contains(it));
        let has_moved_along = renames.iter().any(|(old, new)| {
            (entry.strip_prefix(new)).is_ok_and(|below| excludes(&old.join(below), is_directory))
        });
        renames.extend(old_path(&parents).map(|old| (old, entry.to_owned())));
        let is_excluded = has_moved || is_set_aside || has_its_name || has_moved_along;
        if is_excluded {
            found.push((entry.to_owned(), is_directory));
        }
        is_excluded
    })?;
    let spelling = |path: &Path| path.strip_prefix(folder).ok().map(literal);
    let mut new = Vec::new();
    for (from, to) in renames
        .iter()
        .flat_map(|it| spelling(&it.0).zip(spelling(&it.1)))
    {
        new.extend(patterns.iter().filter_map(|it| relocated(it, &from, &to)));
    }
    let is_covered = excluder(folder, &new)?;
    found.retain(|(entry, is_directory)| !is_covered(entry, *is_directory));
    new.extend(found.iter().filter_map(|(entry, _)| spelling(entry)));
    Ok(new)
}

/// Returns whether a rename has at most inserted something into a name, as a backup does. Otherwise
/// the file counts as new, as `a.tmp` does as `a.pdf`, or `draft-a.pdf` as `a.pdf`.
fn is_name_kept(old: &Path, new: &Path) -> bool {
    let [old, new] = [old, new].map(|it| it.file_name().unwrap_or_default().as_encoded_bytes());
    let start = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    new[start..].ends_with(&old[start..])
}

/// Returns whether `entry` has a name that an update gives to the user's version of a file.
fn is_conflict(entry: &Path) -> bool {
    let name = entry.file_name().unwrap_or_default();
    name.to_string_lossy().contains(CONFLICT_LABEL)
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
