//! Recognises a folder that was moved to another disk, or restored from a backup. Its entries have
//! new identities there, but keep their modification times.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use peerglass_store::internal::lasting_identity;

use crate::raw_path::RawPath;
use crate::saved::Contents;

/// The number of entries of a folder whose times are saved. One has to stay unchanged.
const SAMPLES: usize = 16;
/// The maximum number of times, over all folders.
const MAX_TIMES: usize = 256 * SAMPLES;

/// Saves the times and sizes of some entries of `top` if it `has_patterns`.
pub(super) fn remember_times(saved: &mut Contents, top: &Path, has_patterns: bool) {
    let times = &mut saved.times;
    times.retain(|(entry, _)| entry.path().parent() != Some(top));
    let entries = top.read_dir().into_iter().filter(|_| has_patterns);
    let paths = entries.flatten().flatten().map(|it| it.path());
    let samples = paths.filter_map(|it| Some((RawPath::of(&it), time_and_size(&it)?)));
    times.extend(samples.take(SAMPLES));
    times.drain(..times.len().saturating_sub(MAX_TIMES));
}

/// Returns the other folders with patterns of which `folder` is a copy, newest first: it has one of
/// their entries with the same time and size, and one that they have excluded.
pub(super) fn originals(folder: &Path, saved: &Contents) -> impl Iterator<Item = PathBuf> {
    saved.times.iter().rev().filter_map(move |(entry, sample)| {
        let entry = entry.path();
        let old = entry.parent().filter(|it| *it != folder)?;
        let is_here = |at: PathBuf| {
            at.strip_prefix(old)
                .is_ok_and(|it| folder.join(it).exists())
        };
        (is_same(*sample, time_and_size(&folder.join(entry.file_name()?))?)
            && saved.excluded.iter().any(|(at, _)| is_here(at.path())))
        .then(|| old.to_owned())
    })
}

/// Returns the original of `folder` if that is gone, unless `folder` has been shared since.
pub(super) fn former_folder(folder: &Path, saved: &Contents) -> Option<PathBuf> {
    let is_new = match lasting_identity(folder) {
        Some(identity) => saved.identities.iter().all(|it| it.1 != identity),
        None => saved.excludes.iter().all(|it| it.0.path() != folder),
    };
    is_new.then(|| originals(folder, saved).find(|it| !it.exists()))?
}

/// Returns a test for whether an entry has the name, time and size of a sample whose folder is gone.
/// Only a folder with such an entry can have a [former folder](former_folder).
pub(super) fn samples_of_missing(saved: &Contents) -> impl Fn(&Path) -> bool + use<> {
    let mut samples = BTreeMap::<OsString, Vec<_>>::new();
    for (entry, sample) in &saved.times {
        let entry = entry.path();
        if let Some((folder, name)) = entry.parent().zip(entry.file_name())
            && !folder.exists()
        {
            samples.entry(name.to_owned()).or_default().push(*sample);
        }
    }
    move |entry| {
        let similar = entry.file_name().and_then(|it| samples.get(it));
        similar.is_some_and(|all| {
            time_and_size(entry).is_some_and(|found| all.iter().any(|it| is_same(*it, found)))
        })
    }
}

/// Returns the last folder with exclusions that had the name of `folder` and is gone, and its
/// patterns. It may be the original, with every sample changed.
pub(super) fn missing_namesake<'a>(
    folder: &Path,
    saved: &'a Contents,
) -> Option<(PathBuf, &'a [String])> {
    let mut all = saved.excludes.iter().map(|(old, it)| (old.path(), &it[..]));
    all.rfind(|(old, it)| old.file_name() == folder.file_name() && !it.is_empty() && !old.exists())
}

/// Returns the modification time in microseconds, because NTFS has no nanoseconds, and the size of a
/// file, because an archive may give all files one date.
fn time_and_size(path: &Path) -> Option<(u64, u64)> {
    let found = path.symlink_metadata().ok()?;
    let time = found.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
    let size = if found.is_file() { found.len() } else { 0 };
    Some((time.as_micros().try_into().ok()?, size))
}

/// FAT rounds a time to two seconds, and exFAT to a hundredth.
fn is_same((old, old_size): (u64, u64), (new, new_size): (u64, u64)) -> bool {
    old_size == new_size
        && (old == new || new.is_multiple_of(10_000) && old.abs_diff(new) < 2_000_000)
}
