//! The exclude patterns of a folder, which persist until the user lifts them. Otherwise, a single
//! command without them would disclose the files that they kept private.
//!
//! A mistaken pattern discloses them too, so the patterns are checked before anything is served.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_core::internal::escape::word;
use peerglass_core::plain::one_line;
use peerglass_store::internal::lasting_identity;

use super::copied::{former_folder, missing_namesake, originals, remember_times};
use super::listing::Omitted;
use super::moved::{following_moves, remember};
use super::walk::has_entry;
use crate::data_dir::DataDir;
use crate::error::{Code, Error};
use crate::options::share::ShareOptions;
use crate::patterns::{check_excludes, excluder, has_wildcard};
use crate::raw_path::RawPath;
use crate::report::Reporter;
use crate::requests::ShareRequest;
use crate::saved::{Contents, Saved};
use crate::stores::{overlap, resolved};
use crate::text::name;

/// The pattern that drops the saved ones.
const INCLUDE_ALL: &str = "!*";
/// Patterns apply only to what is inside the paths of a command.
const NAMED: &str = "but it is shared now, because you have named it";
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
        if given.is_empty() {
            return Ok(saved);
        }
        check_nesting(paths)?;
        for path in paths {
            check_excludes(path, given)?;
            let named = location(path);
            let mut specific = given.clone();
            // For a folder, `*` means its entries.
            specific.retain(|it| !(path.is_dir() && matches_every_name(it)));
            if excluder(named.parent().unwrap_or(&named), &specific)?(&named, path.is_dir()) {
                dir.reporter
                    .warn(format_args!("--exclude matches {}, {NAMED}", name(path)));
            }
        }
        let is_public = options.publish || options.findable || options.listed;
        for pattern in given.iter().filter(|it| !is_negation(it) || has_lines(it)) {
            let is_known = paths.iter().any(|path| saved.of(path).contains(pattern));
            if (!is_known || is_suspect(pattern)) && !matches_any(paths, pattern)? {
                // What a known pattern excluded may have been deleted since.
                let is_mistake = has_lines(pattern) || !is_known && is_anchored(pattern);
                // Other peers could fetch the share before the user has read a warning.
                report_unmatched(pattern, is_public && is_mistake, &dir.reporter)?;
            }
        }
        Ok(saved)
    }

    /// Returns the patterns with which to share `path`: the saved ones, then those `given`.
    pub(super) fn choose(
        &self,
        path: &Path,
        given: &[String],
        reporter: &Reporter,
    ) -> Result<Vec<String>, Error> {
        let saved = self.of(path);
        if !path.is_dir() {
            return Ok(given.to_vec());
        } else if includes_all(given) {
            warn_of_unused_exceptions(path, &[], given, reporter)?;
            return Ok(given.to_vec());
        }
        let unrepeated = Vec::from_iter(saved.iter().filter(|it| !given.contains(it)).cloned());
        if excludes_any(&unrepeated) {
            reporter.warn(format_args!(
                "{} keeps its earlier patterns ({}): --exclude '{INCLUDE_ALL}' drops them",
                name(path),
                one_line(unrepeated.join(", "))
            ));
        }
        let top = resolved(path);
        if saved.is_empty() {
            self.warn_of_missing_namesake(path, given, reporter);
        }
        let followed = following_moves(&top, &saved, &self.0)?;
        let earlier = followed.patterns;
        for pattern in earlier
            .iter()
            .filter(|it| !is_negation(it) && !saved.contains(it))
        {
            reporter.warn(format_args!(
                "{} gets the pattern {}, because something excluded seems to have moved there: \
                 --exclude {} shares all that it matches",
                name(path),
                one_line(pattern),
                word(format!("!{pattern}"))
            ));
        }
        warn_of_unused_exceptions(path, &earlier, given, reporter)?;
        let patterns = merge(&earlier, given);
        let excludes = excluder(&top, &patterns)?;
        let shown = |it: &Path| name(it.strip_prefix(&top).unwrap_or(it)).to_string();
        for (old, new) in &followed.lost {
            let fate = match new {
                Some(new) if excludes(new, false) => continue,
                Some(new) => format!("is now {}", shown(new)),
                None => "is gone, or has another name".to_owned(),
            };
            reporter.warn(format_args!(
                "the excluded {} {fate}: if it is still private, share {} again with an --exclude \
                 for its new name",
                shown(old),
                name(path)
            ));
        }
        Ok(patterns)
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

    /// Returns whether `folder` was shared with patterns, at any path.
    pub(super) fn recognizes(&self, folder: &Path) -> bool {
        let known = &self.0.identities;
        let has_moved = || {
            missing_namesake(folder, &self.0).is_some() && former_folder(folder, &self.0).is_some()
        };
        !known.is_empty()
            && (lasting_identity(folder).is_some_and(|id| known.iter().any(|it| it.1 == id))
                || has_moved())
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
            let patterns = following_moves(folder, &patterns, &self.0)?.patterns;
            let excludes = excluder(folder, &patterns)?;
            let path = name(path);
            let effect = match canonical.ancestors().any(|up| excludes(up, up.is_dir())) {
                true => format!("exclude {path}, {NAMED}"),
                false if !canonical.is_dir() => continue,
                false => format!("apply to {path} too: --exclude '{INCLUDE_ALL}' shares all of it"),
            };
            let (share, listed) = (name(folder), one_line(patterns.join(", ")));
            reporter.warn(format_args!(
                "the patterns of the share {share} ({listed}) {effect}"
            ));
            inherited.push((RawPath::of(folder), patterns));
        }
        Ok(inherited)
    }
}

/// Appends the patterns `given` to the `saved` ones. The last pattern that matches decides, so a
/// repeated exception takes along the exclusions that were added after it, unless the command
/// orders them itself, or does nothing but name entries to lift.
fn merge(saved: &[String], given: &[String]) -> Vec<String> {
    let is_lifting = given.iter().all(|it| {
        let rule = it.strip_prefix('!').filter(|it| !has_wildcard(it));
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
    let patterns = &request.exclude;
    remember(saved, &top, patterns, omitted);
    remember_times(saved, &top, excludes_any(patterns));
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
    let mut spellings = vec![canonical.clone(), as_named(&request.path.path())];
    spellings.dedup();
    excludes.retain(|(folder, _)| !spellings.contains(folder));
    identities.retain(|(_, it, _)| Some(it) != identity.as_ref());
    if is_kept {
        identities.extend(identity.map(|it| (canonical, it, patterns.clone())));
        identities.drain(..identities.len().saturating_sub(MAX_IDENTITIES));
        excludes.extend(spellings.into_iter().map(|it| (it, patterns.clone())));
    }
}

/// Makes `path` absolute without following a link, and drops a final separator.
fn as_named(path: &Path) -> RawPath {
    let absolute = RawPath::absolute(path).path();
    RawPath::of(&PathBuf::from_iter(absolute.components()))
}

pub(super) fn excludes_any(patterns: &[String]) -> bool {
    !patterns.iter().all(|it| is_negation(it))
}

fn includes_all(patterns: &[String]) -> bool {
    patterns.iter().any(|it| it == INCLUDE_ALL)
}

/// Fails if one of `paths` is inside another. The shell turns an unquoted pattern into one pattern
/// and further paths, which would be shared.
fn check_nesting(paths: &[&Path]) -> Result<(), Error> {
    let locations = Vec::from_iter(paths.iter().map(|path| location(path)));
    for outer in paths.iter().filter(|path| path.is_dir()) {
        let top = resolved(outer);
        let is_inside = |canonical: &PathBuf| *canonical != top && canonical.starts_with(&top);
        if let Some(inner) = locations.iter().position(is_inside) {
            let why = format!(
                "it is inside {}, as if the shell had expanded a pattern of --exclude: quote the \
                 pattern",
                name(outer)
            );
            let doing = format!("share {}", name(paths[inner]));
            return Err(Error::new(Code::Usage, doing, why));
        }
    }
    Ok(())
}

/// Resolves `path`, except for a symbolic link at its end.
fn location(path: &Path) -> PathBuf {
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(last)) => resolved(&Path::new(".").join(parent)).join(last),
        _ => resolved(path),
    }
}

/// Returns whether `pattern` matches an entry below one of `paths`, even one that is left out for
/// another reason.
fn matches_any(paths: &[&Path], pattern: &str) -> Result<bool, Error> {
    for path in paths {
        if has_entry(path, |_, _| false, excluder(path, &[pattern.to_owned()])?)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Warns of each exception among the patterns `given` that neither lifts one of the `earlier`
/// patterns, nor brings an excluded entry of `path` back.
fn warn_of_unused_exceptions(
    path: &Path,
    earlier: &[String],
    given: &[String],
    reporter: &Reporter,
) -> Result<(), Error> {
    let mut exclusions = [earlier, given].concat();
    exclusions.retain(|it| !is_negation(it));
    for exception in given
        .iter()
        .filter(|it| is_negation(it) && *it != INCLUDE_ALL)
    {
        if earlier.iter().any(|it| *it == exception[1..]) {
            continue;
        }
        let without = excluder(path, &exclusions)?;
        let with = excluder(
            path,
            &[&exclusions[..], std::slice::from_ref(exception)].concat(),
        )?;
        let is_back = |entry: &Path, is_directory: bool| {
            without(entry, is_directory) && !with(entry, is_directory)
        };
        if !has_entry(path, excluder(path, &merge(earlier, given))?, is_back)? {
            reporter.warn(format_args!(
                "the pattern {exception:?} has no effect on {}: it must match what an earlier \
                 pattern of this share excludes, and not be inside an excluded folder (lift the \
                 folder's pattern by repeating it after a `!`, and exclude 'FOLDER/*' instead)",
                name(path)
            ));
        }
    }
    Ok(())
}

/// Says that `pattern` matches nothing, in an error if it `is_refused`.
fn report_unmatched(pattern: &str, is_refused: bool, reporter: &Reporter) -> Result<(), Error> {
    let advice = has_lines(pattern).then_some("give each of its lines an --exclude of its own");
    if is_refused {
        let advice = advice.unwrap_or("correct it, or create what it is meant to exclude");
        let why = format!("it matches nothing: {advice}");
        return Err(Error::new(Code::Usage, format!("exclude {pattern:?}"), why));
    }
    reporter.warn(format_args!(
        "the pattern {pattern:?} matches nothing: {}",
        advice.unwrap_or("check it if files were meant to stay private")
    ));
    Ok(())
}

/// Returns whether `pattern` is probably a mistake if it matches nothing, unlike `*.tmp`.
fn is_suspect(pattern: &str) -> bool {
    has_lines(pattern) || is_anchored(pattern)
}

fn has_lines(pattern: &str) -> bool {
    pattern.trim().contains(['\n', '\r'])
}

/// Returns whether `pattern` starts at the shared folder, instead of matching at any depth.
fn is_anchored(pattern: &str) -> bool {
    !pattern.starts_with("**/") && pattern.trim_end_matches('/').contains('/')
}

fn matches_every_name(pattern: &str) -> bool {
    pattern.contains('*') && pattern.trim_matches(['*', '/']).is_empty()
}

fn is_negation(pattern: &str) -> bool {
    pattern.starts_with('!')
}
