//! Saves what identifies the excluded entries of a share, so that the next share finds them after
//! they have [moved](super::moved).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_store::internal::{lasting_identity, under};

use super::listing::Omitted;
use super::walk::walk;
use crate::error::Error;
use crate::patterns::{exact_excluder, excluder};
use crate::raw_path::RawPath;
use crate::saved::Contents;
use crate::stores::overlap;

/// The maximum number of absent entries, over all folders.
const MAX_ABSENT: usize = 1000;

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
    let is_others = |entry: &Path| others.iter().any(|it| it(entry, !entry.is_file()));
    let own = excluder(top, patterns).ok();
    let stays = |entry: &RawPath| {
        let entry = entry.path();
        let Ok(subpath) = entry.strip_prefix(top) else {
            return true;
        };
        let is_directory = !entry.is_file();
        let is_own =
            new.contains(&entry) || own.as_ref().is_some_and(|it| it(&entry, is_directory));
        unread.iter().any(|it| subpath.starts_with(it)) || !is_own && is_others(&entry)
    };
    let earlier = Vec::from_iter(saved.excluded.extract_if(.., |(entry, _)| !stays(entry)));
    (saved.namesakes).retain(|it| it.path().parent() != Some(top));
    (saved.namesakes).extend(namesakes.iter().map(|it| RawPath::of(&top.join(it))));
    let identified = |entry: &Path| Some((RawPath::of(entry), lasting_identity(entry)?));
    (saved.excluded).extend(new.iter().map(PathBuf::as_path).filter_map(identified));
    remember_absent(saved, top, patterns, earlier, &is_others);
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

/// Keeps those of the `earlier` entries of `top` that are gone, while one of its `patterns` names
/// them. An entry stays too if it `is_others`, which means that a related share excludes it.
fn remember_absent(
    saved: &mut Contents,
    top: &Path,
    patterns: &[String],
    earlier: Vec<(RawPath, Vec<u8>)>,
    is_others: &dyn Fn(&Path) -> bool,
) {
    let Ok(is_named) = exact_excluder(top, patterns) else {
        return;
    };
    let absent = &mut saved.absent;
    absent.extend(earlier.into_iter().filter(|(at, _)| {
        let at = at.path();
        is_named(&at, true) && at.symlink_metadata().is_err()
    }));
    let is_own = |at: &RawPath| is_named(&at.path(), true);
    let mut present = BTreeSet::from_iter(saved.excluded.iter().map(|it| it.1.clone()));
    if absent.iter().any(|(at, _)| is_own(at)) {
        present.extend(lifted(top, patterns).unwrap_or_default());
    }
    absent.retain(|(at, identity)| match is_own(at) {
        true => !present.contains(identity),
        false => !at.path().starts_with(top) || is_others(&at.path()),
    });
    absent.drain(..absent.len().saturating_sub(MAX_ABSENT));
}

/// Returns the identities of the entries of `top` that an exception among `patterns` shares.
fn lifted(top: &Path, patterns: &[String]) -> Result<Vec<Vec<u8>>, Error> {
    let exceptions = patterns.iter().filter_map(|it| it.strip_prefix('!'));
    let exceptions = Vec::from_iter(exceptions.map(str::to_owned));
    let mut identities = Vec::new();
    if !exceptions.is_empty() {
        let (excludes, is_exception) = (excluder(top, patterns)?, excluder(top, &exceptions)?);
        walk(top, true, |entry, is_directory| {
            let is_excluded = excludes(entry, is_directory);
            if !is_excluded && is_exception(entry, is_directory) {
                identities.extend(lasting_identity(entry));
            }
            is_excluded
        })?;
    }
    Ok(identities)
}

/// Returns the path at which the folder `top` was last shared with patterns.
pub(super) fn renamed_from(top: &Path, saved: &Contents) -> Option<PathBuf> {
    let (identity, all) = (lasting_identity(top)?, &saved.identities);
    let same = all.iter().find(|it| it.1 == identity)?;
    // What is known of that path is of the folder that was last shared there.
    (all.iter().rfind(|it| it.0 == same.0) == Some(same)).then(|| same.0.path())
}

/// Moves what is known of the entries of the folder `former` to `top`.
pub(super) fn relocate_entries(saved: &mut Contents, former: &Path, top: &Path) {
    let identified = [&mut saved.excluded, &mut saved.absent, &mut saved.parents]
        .into_iter()
        .flatten();
    for path in identified.map(|it| &mut it.0).chain(&mut saved.namesakes) {
        if let Ok(subpath) = path.path().strip_prefix(former) {
            *path = RawPath::of(&under(top, subpath));
        }
    }
}
