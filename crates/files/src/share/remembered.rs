//! Saves what identifies the excluded entries of a share, so that the next share finds them after
//! they have [moved](super::moved).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_store::internal::{lasting_identity, under};

use super::copied::former_folder;
use super::listing::Omitted;
use crate::patterns::{exact_excluder, excluder};
use crate::raw_path::RawPath;
use crate::saved::Contents;
use crate::stores::overlap;

/// The maximum number of absent entries, and that of lifted ones, over all folders.
pub(super) const MAX_ENTRIES: usize = 1000;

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
    } else if let Some(former) = former_folder(top, saved) {
        forget_moved(saved, &former, top);
    }
    let new = BTreeSet::from_iter(excluded.iter().map(|it| top.join(it)));
    // A share above or below may still exclude what this one includes.
    let others = Vec::from_iter(saved.excludes.iter().filter_map(|(folder, patterns)| {
        let folder = Some(folder.path()).filter(|it| it != top && overlap(it, top))?;
        excluder(&folder, patterns).ok()
    }));
    let is_others = |entry: &Path| others.iter().any(|it| it(entry, !entry.is_file()));
    let own = excluder(top, patterns).ok();
    let is_own = |entry: &Path| own.as_ref().is_some_and(|it| it(entry, !entry.is_file()));
    let stays = |entry: &RawPath| {
        let entry = entry.path();
        let Ok(subpath) = entry.strip_prefix(top) else {
            return true;
        };
        let is_own = new.contains(&entry) || is_own(&entry);
        unread.iter().any(|it| subpath.starts_with(it)) || !is_own && is_others(&entry)
    };
    let earlier = Vec::from_iter(saved.excluded.extract_if(.., |(entry, _)| !stays(entry)));
    (saved.namesakes).retain(|it| it.path().parent() != Some(top));
    (saved.namesakes).extend(namesakes.iter().map(|it| RawPath::of(&top.join(it))));
    let identified = |entry: &Path| Some((RawPath::of(entry), lasting_identity(entry)?));
    let identities = Vec::from_iter(new.iter().map(PathBuf::as_path).filter_map(identified));
    let mut present = BTreeSet::from_iter(identities.iter().map(|it| it.1.clone()));
    saved.excluded.extend(identities);
    saved.lifted.retain(|(entry, _)| !present.contains(entry));
    present.extend(lifted_by(top, saved).cloned());
    let has_left = |(at, it): &(RawPath, _)| lasting_identity(&at.path()).as_ref() != Some(it);
    saved.absent.extend(earlier.into_iter().filter(has_left));
    saved.absent.retain(|(at, identity)| match at.path() {
        at if is_own(&at) => !present.contains(identity),
        at => !at.starts_with(top) || is_others(&at),
    });
    limit_absent(saved);
    let named = patterns
        .iter()
        .map(|it| top.join(it.trim_start_matches(['!', '/'])));
    let paths = Vec::from_iter(saved.remembered().map(|it| it.0.path()).chain(named));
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

/// Records that `top` shares the entries with these `identities`, although they were excluded.
pub(super) fn remember_lifted(saved: &mut Contents, top: &Path, identities: &[Vec<u8>]) {
    let lifted = &mut saved.lifted;
    if let Some(folder) = lasting_identity(top) {
        lifted.extend(identities.iter().map(|it| (it.clone(), folder.clone())));
        lifted.drain(..lifted.len().saturating_sub(MAX_ENTRIES));
    }
}

/// Returns the identities of the once excluded entries that `folder` shares.
pub(super) fn lifted_by<'a>(
    folder: &Path,
    saved: &'a Contents,
) -> impl Iterator<Item = &'a Vec<u8>> + use<'a> {
    let folder = lasting_identity(folder);
    let all = saved.lifted.iter();
    all.filter_map(move |(entry, it)| (Some(it) == folder.as_ref()).then_some(entry))
}

/// Forgets the entries that have moved from `former` to `top`, which has all its patterns. Those of
/// which `top` has copies stay, because other copies need them.
fn forget_moved(saved: &mut Contents, former: &Path, top: &Path) {
    for entries in [&mut saved.excluded, &mut saved.absent] {
        entries.retain(|(at, identity)| {
            let new = at.path().strip_prefix(former).map(|it| top.join(it));
            !new.is_ok_and(|it| lasting_identity(&it).as_ref() == Some(identity))
        });
    }
}

/// Forgets the oldest absent entries, first those of wildcards: temporary files come and go.
fn limit_absent(saved: &mut Contents) {
    if let excess @ 1.. = saved.absent.len().saturating_sub(MAX_ENTRIES) {
        let is_named = name_matcher(saved);
        (saved.absent).sort_by_cached_key(|(at, _)| is_named(&at.path()));
        saved.absent.drain(..excess);
    }
}

/// Returns a test for whether a saved pattern without a wildcard matches an entry.
pub(super) fn name_matcher(saved: &Contents) -> impl Fn(&Path) -> bool + use<> {
    let all = saved.excludes.iter();
    let all = Vec::from_iter(all.flat_map(|(folder, it)| exact_excluder(&folder.path(), it)));
    move |entry| all.iter().any(|matches| matches(entry, true))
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
