//! The exclude patterns of a folder, which persist until the user lifts them. Otherwise, a single
//! command without them would disclose the files that they kept private.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_core::internal::escape::word;
use peerglass_core::plain::one_line;
use peerglass_store::internal::lasting_identity;

use super::copied::{former_folder, missing_namesake, originals, remember_times};
use super::exceptions::warn_of_unused_exceptions;
use super::listing::Omitted;
use super::mistakes;
use super::moved::following_moves;
use super::remembered::{remember, remember_lifted};
use super::sightings::Sightings;
use crate::data_dir::DataDir;
use crate::error::Error;
use crate::options::share::ShareOptions;
use crate::output_paths::absolute;
use crate::patterns::{excluder, is_anchored, is_exact, is_negation};
use crate::raw_path::RawPath;
use crate::report::Reporter;
use crate::requests::ShareRequest;
use crate::saved::{Contents, Saved};
use crate::stores::{overlap, resolved};
use crate::text::name;

/// The pattern that drops the saved ones.
pub(super) const INCLUDE_ALL: &str = "!*";
/// Patterns apply only to what is inside the paths of a command.
pub(super) const NAMED: &str = "but it is shared now, because you have named it";
/// The maximum number of folders whose patterns follow them when they are renamed.
const MAX_IDENTITIES: usize = 256;

/// The saved patterns of each shared folder.
pub(crate) struct Excludes(Contents);

impl Excludes {
    /// Reads the patterns that are saved in `dir`. It blocks.
    fn read(dir: &DataDir) -> Result<Self, Error> {
        Ok(Self(match dir.path().is_dir() {
            true => Saved::new(dir.path()).read()?,
            false => Contents::default(),
        }))
    }

    /// Reads the saved patterns, and checks those of `options` against `paths`. It blocks.
    pub(super) fn check(
        dir: &DataDir,
        paths: &[&Path],
        options: &ShareOptions,
    ) -> Result<Self, Error> {
        let given = &options.exclude;
        let saved = match Self::read(dir) {
            // The unreadable file may hold patterns for these paths.
            Err(why) if given.is_empty() && paths.iter().any(|it| it.is_dir()) => return Err(why),
            saved => saved.unwrap_or(Self(Contents::default())),
        };
        if !given.is_empty() {
            let known = Vec::from_iter(paths.iter().flat_map(|path| saved.of(path)));
            mistakes::check(paths, options, &known, &dir.reporter)?;
        }
        Ok(saved)
    }

    /// Returns the saved patterns of `path` with those for its entries that have moved, unless the
    /// patterns `given` drop them. Also returns the excluded entries that were not found.
    pub(super) fn follow(
        &self,
        path: &Path,
        given: &[String],
        reporter: &Reporter,
    ) -> Result<(Vec<String>, Vec<PathBuf>), Error> {
        if !path.is_dir() || includes_all(given) {
            return Ok(Default::default());
        }
        let saved = self.of(path);
        let mut unrepeated = saved.clone();
        unrepeated.retain(|it| !given.contains(it) && !given.contains(&format!("!{it}")));
        if excludes_any(&unrepeated) {
            reporter.warn(format_args!(
                "{} keeps its earlier patterns ({}): --exclude '{INCLUDE_ALL}' drops them",
                name(path),
                one_line(unrepeated.join(", "))
            ));
        }
        if saved.is_empty() {
            self.warn_of_missing_namesake(path, given, reporter);
        }
        following_moves(&resolved(path), &saved, &self.0)
    }

    /// Names those of the `earlier` patterns of `path` that are not saved yet, and those `given`
    /// that lift nothing.
    pub(super) fn warn_of_changes(
        &self,
        path: &Path,
        earlier: &[String],
        given: &[String],
        reporter: &Reporter,
    ) -> Result<(), Error> {
        if !path.is_dir() {
            return Ok(());
        }
        warn_of_unused_exceptions(path, earlier, given, reporter)?;
        let (saved, patterns) = (self.of(path), merge(earlier, given));
        let is_new =
            |it: &&String| !is_negation(it) && !saved.contains(it) && patterns.contains(it);
        for pattern in earlier.iter().filter(is_new) {
            reporter.warn(format_args!(
                "{} gets the pattern {}, because something excluded seems to have moved there: \
                 --exclude {} lifts it for all that it matches",
                name(path),
                one_line(pattern),
                word(format!("!{pattern}"))
            ));
        }
        Ok(())
    }

    /// Warns at the first share of `path` if it may have left its patterns on another disk.
    fn warn_of_missing_namesake(&self, path: &Path, given: &[String], reporter: &Reporter) {
        let top = resolved(path);
        let is_new = self.0.excludes.iter().all(|it| it.0.path() != top);
        if let Some((old, patterns)) = missing_namesake(&top, &self.0).filter(|_| is_new)
            && patterns
                .iter()
                .any(|it| !is_negation(it) && !given.contains(it))
        {
            reporter.warn(format_args!(
                "{} does not get the patterns of the missing folder {} ({}): if it is that folder, \
                 share it again with an --exclude for each",
                name(path),
                name(&old),
                one_line(patterns.join(", "))
            ));
        }
    }

    /// Returns the saved patterns of the folder at `path`, which may have been renamed since. A
    /// path also keeps its exclusions when it becomes a link, or another folder takes its place.
    fn of(&self, path: &Path) -> Vec<String> {
        let Contents {
            excludes,
            identities,
            ..
        } = &self.0;
        let canonical = RawPath::of(&resolved(path));
        let identity = lasting_identity(&canonical.path());
        let same = identities
            .iter()
            .find(|(_, it, _)| Some(it) == identity.as_ref());
        let at = |path: &RawPath| excludes.iter().find(|it| it.0 == *path).map(|it| &it.1);
        let former = former_folder(&canonical.path(), &self.0).map(|it| RawPath::of(&it));
        let former = former.as_ref().and_then(at);
        let lists = [
            same.map(|it| &it.2),
            former,
            at(&canonical),
            at(&as_named(path)),
        ];
        let mut lists = lists.into_iter().flatten();
        let mut patterns = lists.next().cloned().unwrap_or_default();
        for pattern in lists.flatten() {
            if !is_negation(pattern) && !patterns.contains(pattern) {
                patterns.push(pattern.clone());
            }
        }
        patterns
    }

    /// Returns the folders above `top`, and those that were shared with patterns below it.
    pub(super) fn relatives(&self, top: &Path) -> BTreeSet<PathBuf> {
        let saved = self.0.excludes.iter().map(|(folder, _)| folder.path());
        let mut all = BTreeSet::from_iter(saved.chain(top.ancestors().map(Path::to_owned)));
        all.retain(|it| it != top && overlap(it, top) && it.is_dir() && *it == resolved(it));
        all
    }

    /// Begins a check of the entries of `path`.
    pub(super) fn sightings<'a>(&'a self, path: &'a Path) -> Sightings<'a> {
        Sightings::new(path, &self.0)
    }

    /// Returns those `relatives` of `path` that have patterns, with their patterns, unless the
    /// patterns `given` lift them.
    pub(super) fn inherit(
        &self,
        path: &Path,
        relatives: &BTreeSet<PathBuf>,
        given: &[String],
        reporter: &Reporter,
    ) -> Result<Vec<(RawPath, Vec<String>)>, Error> {
        let mut inherited = Vec::new();
        if includes_all(given) {
            return Ok(inherited);
        }
        let canonical = resolved(path);
        for folder in relatives {
            let patterns = self.of(folder);
            if patterns.is_empty() {
                continue;
            }
            let (patterns, _) = following_moves(folder, &patterns, &self.0)?;
            let excludes = excluder(folder, &patterns)?;
            let path = name(path);
            let effect = match canonical.ancestors().any(|up| excludes(up, up.is_dir())) {
                true => format!("exclude {path}, {NAMED}"),
                false if !canonical.is_dir() => continue,
                false => format!(
                    "apply to {path} too: share that folder to change them, or add --exclude \
                     '{INCLUDE_ALL}' to share all of {path}"
                ),
            };
            let (shown, listed) = (name(folder), one_line(patterns.join(", ")));
            reporter.warn(format_args!(
                "the patterns of the folder {shown} ({listed}) {effect}"
            ));
            inherited.push((RawPath::of(folder), patterns));
        }
        Ok(inherited)
    }
}

/// Appends the patterns `given` to the `saved` ones. The last pattern that matches decides, so a
/// repeated exception takes along the exclusions that were added after it, unless the command
/// orders them itself, or does nothing but name entries to lift.
pub(super) fn merge(saved: &[String], given: &[String]) -> Vec<String> {
    let is_lifting = given.iter().all(|it| {
        let rule = it.strip_prefix('!').filter(|it| is_exact(it));
        rule.is_some_and(|rule| is_anchored(rule) || saved.iter().any(|it| it == rule))
    });
    let with_successors = |pattern| {
        let later = saved
            .iter()
            .skip_while(move |it| *it != pattern || !is_negation(it) || is_lifting);
        std::iter::once(pattern).chain(later.filter(|it| !is_negation(it) && !given.contains(it)))
    };
    let all = saved.iter().chain(given.iter().flat_map(with_successors));
    let mut merged = Vec::new();
    for pattern in all {
        merged.retain(|it: &String| it != pattern && pattern.strip_prefix('!') != Some(it));
        merged.push(pattern.clone());
    }
    merged
}

/// Records the patterns of `request`, and what its share has `omitted`. It blocks.
pub(super) fn record(saved: &mut Contents, request: &ShareRequest, omitted: &Omitted) {
    let top = resolved(&request.path.path());
    remember_lifted(saved, &top, &request.lifted);
    for (folder, patterns) in &request.inherited {
        // A copy below `top` is recognised only until its samples change.
        let folder = folder.path();
        if let Ok(subpath) = folder.strip_prefix(&top)
            && former_folder(&folder, saved).is_some()
        {
            record_folder(saved, &folder, patterns, &omitted.below(subpath));
        }
    }
    record_folder(saved, &request.path.path(), &request.exclude, omitted);
}

fn record_folder(saved: &mut Contents, path: &Path, patterns: &[String], omitted: &Omitted) {
    let top = resolved(path);
    remember(saved, &top, patterns, omitted);
    // If the patterns match nothing, their entries may have left. The earlier times then tell the
    // folder that has them now.
    if !(excludes_any(patterns) && omitted.excluded.is_empty()) {
        remember_times(saved, &top, excludes_any(patterns));
    }
    // An empty list says that the folder does not want the patterns of its possible original.
    let is_kept = excludes_any(patterns)
        || originals(&top, saved).next().is_some()
        || missing_namesake(&top, saved).is_some();
    let patterns = Vec::from_iter(patterns.iter().filter(|_| excludes_any(patterns)).cloned());
    let Contents {
        excludes,
        identities,
        ..
    } = saved;
    let canonical = RawPath::of(&top);
    let identity = lasting_identity(&canonical.path());
    let mut spellings = vec![canonical.clone(), as_named(path)];
    spellings.dedup();
    excludes.retain(|(folder, _)| !spellings.contains(folder));
    identities.retain(|(_, it, _)| Some(it) != identity.as_ref());
    if is_kept {
        identities.extend(identity.map(|it| (canonical, it, patterns.clone())));
        identities.drain(..identities.len().saturating_sub(MAX_IDENTITIES));
        excludes.extend(spellings.into_iter().map(|it| (it, patterns.clone())));
    }
}

/// Makes `path` absolute without following a link at its end, and drops a final separator.
fn as_named(path: &Path) -> RawPath {
    let path = absolute(path).unwrap_or_else(|_| path.to_owned());
    RawPath::of(&PathBuf::from_iter(path.components()))
}

pub(super) fn excludes_any(patterns: &[String]) -> bool {
    !patterns.iter().all(|it| is_negation(it))
}

pub(super) fn includes_all(patterns: &[String]) -> bool {
    patterns.iter().any(|it| it == INCLUDE_ALL)
}
