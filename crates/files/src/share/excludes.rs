//! The exclude patterns of a shared folder, which persist until it is unshared. Otherwise, a single
//! command without them would disclose the files that they kept private.
//!
//! A mistaken pattern discloses them too, so the patterns are checked before anything is served.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use peerglass_core::plain::one_line;
use peerglass_store::ImportOptions;
use peerglass_store::import::measure_except;

use super::sharing;
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::options::share::ShareOptions;
use crate::patterns::{check_excludes, excluder};
use crate::raw_path::RawPath;
use crate::report::Reporter;
use crate::saved::{Contents, Saved};
use crate::stores::{overlap, resolved};
use crate::text::{count, name};

/// The pattern that drops the saved ones.
const INCLUDE_ALL: &str = "!*";

/// The saved patterns of each shared folder.
pub(crate) struct Excludes(Vec<(RawPath, Vec<String>)>);

impl Excludes {
    /// Reads the patterns that are saved in `dir`. It blocks.
    pub(crate) fn read(dir: &DataDir) -> Result<Self, Error> {
        Ok(Self(match dir.path().is_dir() {
            true => Saved::new(dir.path()).read()?.excludes,
            false => Vec::new(),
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
            saved => saved.unwrap_or(Self(Vec::new())),
        };
        if given.is_empty() {
            return Ok(saved);
        }
        check_nesting(paths)?;
        for path in paths {
            check_excludes(path, given)?;
        }
        for pattern in given.iter().filter(|it| !is_negation(it)) {
            let is_known = paths.iter().any(|path| saved.of(path).contains(pattern));
            if !is_known && !matches_any(paths, pattern)? {
                report_unmatched(pattern, options, &dir.reporter)?;
            }
        }
        Ok(saved)
    }

    /// Returns the patterns with which to share `path`: the saved ones, then those `given`.
    pub(super) fn choose(&self, path: &Path, given: &[String], reporter: &Reporter) -> Vec<String> {
        if !path.is_dir() {
            return given.to_vec();
        }
        let mut chosen = self.of(path).to_vec();
        chosen.retain(|pattern| !given.contains(pattern));
        if given.iter().any(|pattern| pattern == INCLUDE_ALL)
            || chosen.iter().all(|it| is_negation(it))
        {
            chosen.clear();
        } else {
            reporter.warn(format_args!(
                "{} is shared without {}, as before: --exclude '{INCLUDE_ALL}' shares all of it",
                name(path),
                one_line(chosen.join(", "))
            ));
        }
        chosen.extend_from_slice(given);
        self.warn_of_overlaps(path, &chosen, reporter);
        chosen
    }

    /// Warns of the patterns that `dir` no longer has. It blocks.
    pub(crate) fn warn_of_forgotten(&self, dir: &DataDir) {
        // Nothing is removed from a file that cannot be read.
        let Ok(now) = Self::read(dir) else { return };
        for (folder, patterns) in &self.0 {
            if now.0.iter().all(|(kept, _)| kept != folder) {
                dir.reporter.warn(format_args!(
                    "the patterns of {} are forgotten ({}): repeat them with --exclude if you \
                     share it again",
                    name(&folder.path()),
                    one_line(patterns.join(", "))
                ));
            }
        }
    }

    /// Returns the saved patterns of the folder at `path`.
    fn of(&self, path: &Path) -> &[String] {
        let canonical = RawPath::of(&resolved(path));
        let found = self.0.iter().find(|(folder, _)| *folder == canonical);
        found.map_or(&[], |(_, patterns)| patterns)
    }

    /// Warns of the patterns of the shares above and below `path`, unless `chosen` repeats them.
    fn warn_of_overlaps(&self, path: &Path, chosen: &[String], reporter: &Reporter) {
        let canonical = resolved(path);
        // An anchored pattern means something else in another folder.
        let is_covered = |it: &String| is_negation(it) || chosen.contains(it) && !is_anchored(it);
        for (folder, patterns) in &self.0 {
            let folder = folder.path();
            if folder != canonical
                && overlap(&folder, &canonical)
                && !patterns.iter().all(is_covered)
            {
                reporter.warn(format_args!(
                    "the patterns of the share {} ({}) do not apply to {}: it needs its own \
                     --exclude to leave those files out",
                    name(&folder),
                    one_line(patterns.join(", ")),
                    name(path)
                ));
            }
        }
    }
}

/// Returns the size of `path` without what `patterns` exclude, and reports how many entries they
/// exclude.
pub(super) fn measure(
    path: &Path,
    options: &ImportOptions,
    patterns: &[String],
    reporter: &Reporter,
) -> Result<u64, Error> {
    let excludes = excluder(path, patterns)?;
    let (files, folders) = (AtomicU64::new(0), AtomicU64::new(0));
    let counting = |entry: &Path, is_directory: bool| {
        let is_excluded = excludes(entry, is_directory);
        let tally = if is_directory { &folders } else { &files };
        tally.fetch_add(is_excluded.into(), Ordering::Relaxed);
        is_excluded
    };
    let bytes = measure_except(path, options, &counting).blaming_input(sharing)?;
    if path.is_dir() && !patterns.iter().all(|it| is_negation(it)) {
        reporter.info(format_args!(
            "excluded from {}: {} and {}",
            name(path),
            count(files.into_inner(), "file"),
            count(folders.into_inner(), "folder")
        ));
    }
    Ok(bytes)
}

/// Records that `path` is now shared with `patterns`. It blocks.
pub(super) fn record(saved: &mut Contents, path: &Path, patterns: Vec<String>) {
    let canonical = RawPath::of(&resolved(path));
    saved.excludes.retain(|(folder, _)| *folder != canonical);
    if !patterns.iter().all(|pattern| is_negation(pattern)) {
        saved.excludes.push((canonical, patterns));
    }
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
    let everything = ImportOptions {
        hidden: true,
        ..ImportOptions::default()
    };
    let found = AtomicBool::new(false);
    for path in paths {
        let matches = excluder(path, &[pattern.to_owned()])?;
        // Skipping every entry after the first match ends the walk.
        let skips = |entry: &Path, is_directory: bool| {
            found.fetch_or(matches(entry, is_directory), Ordering::Relaxed)
        };
        measure_except(path, &everything, &skips).blaming_input(sharing)?;
    }
    Ok(found.into_inner())
}

/// Warns that `pattern` matches nothing. Fails instead if the pattern is anchored, and therefore
/// probably mistyped, and other peers could fetch the share before the user has read the warning.
fn report_unmatched(
    pattern: &str,
    options: &ShareOptions,
    reporter: &Reporter,
) -> Result<(), Error> {
    if is_anchored(pattern) && (options.publish || options.findable || options.listed) {
        let why = "it matches nothing: correct it, or create what it is meant to exclude";
        return Err(Error::new(Code::Usage, format!("exclude {pattern:?}"), why));
    }
    reporter.warn(format_args!(
        "the pattern {pattern:?} matches nothing: check it if files were meant to stay private"
    ));
    Ok(())
}

/// Returns whether `pattern` starts at the shared folder, instead of matching at any depth.
fn is_anchored(pattern: &str) -> bool {
    !pattern.starts_with("**/") && pattern.trim_end_matches('/').contains('/')
}

fn is_negation(pattern: &str) -> bool {
    pattern.starts_with('!')
}
