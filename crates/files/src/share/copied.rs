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
pub(super) fn originals(folder: &Path, saved: &Contents) -> impl Iterator<Item = Sampled> {
    let all = sampled_folders(saved).into_iter().rev();
    all.filter(move |it| {
        it.path != folder
            && it.has_sample_in(folder)
            && it.excluded(saved).any(|at| folder.join(at).exists())
    })
}

/// Recognises the excluded entries in a copy of their folder, during a walk.
pub(super) struct CopyFinder {
    folders: Vec<Sampled>,
    /// The numbers of those folders with the subpaths of their excluded entries, by name.
    by_name: BTreeMap<OsString, Vec<(usize, PathBuf)>>,
}

impl CopyFinder {
    pub(super) fn new(saved: &Contents) -> Self {
        let folders = sampled_folders(saved);
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for (number, folder) in folders.iter().enumerate() {
            for subpath in folder.excluded(saved) {
                let name = subpath.file_name().unwrap_or_default().to_owned();
                by_name.entry(name).or_default().push((number, subpath));
            }
        }
        Self { folders, by_name }
    }

    /// Returns each folder that has excluded the like of `entry`, with its copy above `entry`. The
    /// two may be the same folder. The evidence is the time of one sample, unless that is an entry
    /// which `has_moved`, or else the names of all, because `cp -r` and `retrieve` keep no times.
    pub(super) fn find<'a>(
        &self,
        entry: &'a Path,
        has_moved: impl Fn() -> bool,
    ) -> impl Iterator<Item = (&Path, &'a Path)> {
        let namesakes = entry.file_name().and_then(|it| self.by_name.get(it));
        namesakes
            .into_iter()
            .flatten()
            .filter_map(move |(number, subpath)| {
                let original = &self.folders[*number];
                let copy = entry.ancestors().nth(subpath.components().count())?;
                let is_evidence =
                    |it: &Sample| has_sample(copy, it) && (it.0 != *subpath || !has_moved());
                let is_copy =
                    || original.samples.iter().any(is_evidence) || original.has_names_in(copy);
                (entry.ends_with(subpath) && is_copy()).then_some((&*original.path, copy))
            })
    }
}

/// The name of an entry, with its time and size.
type Sample = (OsString, (u64, u64));

/// A folder with patterns, and some of its entries.
pub(super) struct Sampled {
    path: PathBuf,
    samples: Vec<Sample>,
}

impl Sampled {
    fn has_sample_in(&self, copy: &Path) -> bool {
        self.samples.iter().any(|it| has_sample(copy, it))
    }

    fn has_names_in(&self, copy: &Path) -> bool {
        self.significant()
            .iter()
            .all(|it| copy.join(&it.0).exists())
    }

    /// Returns whether the folder has lost its samples.
    fn is_gone(&self) -> bool {
        let samples = self.significant();
        !samples.iter().any(|it| has_sample(&self.path, it))
    }

    /// Returns the samples. Hidden ones count only if there are no others, because `mv folder/*`
    /// leaves them.
    fn significant(&self) -> Vec<&Sample> {
        let is_hidden = |it: &&Sample| it.0.as_encoded_bytes().starts_with(b".");
        let (hidden, visible): (Vec<_>, Vec<_>) = self.samples.iter().partition(is_hidden);
        if visible.is_empty() { hidden } else { visible }
    }

    /// Returns the subpaths of the entries that were excluded.
    fn excluded(&self, saved: &Contents) -> impl Iterator<Item = PathBuf> {
        let all = saved.remembered().map(|(at, _)| at.path());
        all.filter_map(|at| Some(at.strip_prefix(&self.path).ok()?.to_owned()))
    }
}

fn has_sample(folder: &Path, (name, sample): &Sample) -> bool {
    time_and_size(&folder.join(name)).is_some_and(|found| is_same(*sample, found))
}

/// Returns the folders whose times are saved, oldest first.
fn sampled_folders(saved: &Contents) -> Vec<Sampled> {
    let times = Vec::from_iter(saved.times.iter().map(|(at, it)| (at.path(), *it)));
    let folders = times.chunk_by(|a, b| a.0.parent() == b.0.parent());
    let sampled = |entries: &[(PathBuf, _)]| {
        let samples = entries
            .iter()
            .filter_map(|(at, it)| Some((at.file_name()?.to_owned(), *it)));
        Some(Sampled {
            path: entries.first()?.0.parent()?.to_owned(),
            samples: samples.collect(),
        })
    };
    folders.filter_map(sampled).collect()
}

/// Returns the original of `folder` if that is gone, unless `folder` has been shared since.
pub(super) fn former_folder(folder: &Path, saved: &Contents) -> Option<PathBuf> {
    let is_new = match lasting_identity(folder) {
        Some(identity) => saved.identities.iter().all(|it| it.1 != identity),
        None => saved.excludes.iter().all(|it| it.0.path() != folder),
    };
    let is_former = |it: &Sampled| it.is_gone() && !has_moved_down(folder, it, saved);
    is_new.then(|| Some(originals(folder, saved).find(is_former)?.path))?
}

/// Returns whether entries of `original` have only moved into its subfolder `folder`. Its own
/// patterns then follow them.
fn has_moved_down(folder: &Path, original: &Sampled, saved: &Contents) -> bool {
    let above = Vec::from_iter(folder.ancestors().skip(1).filter_map(lasting_identity));
    let entries = original.excluded(saved);
    let mut entries = entries.filter_map(|it| lasting_identity(&folder.join(it)));
    (saved.identities.iter()).any(|(at, it, _)| at.path() == original.path && above.contains(it))
        && entries.any(|entry| saved.remembered().any(|(_, it)| *it == entry))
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
