//! Finds mistakes in exclude patterns before anything is served, because a mistaken pattern
//! discloses the files that it was meant for.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_core::internal::escape::word;

use super::excludes::{INCLUDE_ALL, NAMED, merge};
use super::walk::find_entries;
use crate::error::{Code, Error};
use crate::options::share::ShareOptions;
use crate::patterns::{check_excludes, excluder, is_anchored, is_exact, is_negation, literal};
use crate::report::Reporter;
use crate::stores::resolved;
use crate::text::name;

/// The maximum number of entries that the advice for one exception lifts.
const MAX_LIFTED: usize = 20;

/// Checks the patterns of `options` against `paths`, which were shared with the `known` ones.
pub(super) fn check(
    paths: &[&Path],
    options: &ShareOptions,
    known: &[String],
    reporter: &Reporter,
) -> Result<(), Error> {
    let given = &options.exclude;
    check_nesting(paths)?;
    for path in paths {
        check_excludes(path, given)?;
        let named = location(path);
        let mut specific = given.clone();
        // For a folder, `*` means its entries.
        specific.retain(|it| !(path.is_dir() && matches_every_name(it)));
        if excluder(named.parent().unwrap_or(&named), &specific)?(&named, path.is_dir()) {
            reporter.warn(format_args!("--exclude matches {}, {NAMED}", name(path)));
        }
    }
    let is_public = options.publish || options.findable || options.listed;
    for pattern in given.iter().filter(|it| !is_negation(it) || has_lines(it)) {
        let is_known = known.contains(pattern);
        if (!is_known || is_suspect(pattern)) && !matches_any(paths, pattern)? {
            // What a known pattern excluded may have been deleted since.
            let is_mistake = has_lines(pattern) || !is_known && is_anchored(pattern);
            // Other peers could fetch the share before the user has read a warning.
            report_unmatched(pattern, is_public && is_mistake, reporter)?;
        }
    }
    Ok(())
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
                 pattern, and give each pattern an --exclude of its own",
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
        let matches = excluder(path, &[pattern.to_owned()])?;
        if !find_entries(path, 1, |_, _| false, matches)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Warns of the exceptions among the patterns `given` that neither lift one of the `earlier`
/// patterns, nor bring an excluded entry of `path` back.
pub(super) fn warn_of_unused_exceptions(
    path: &Path,
    earlier: &[String],
    given: &[String],
    reporter: &Reporter,
) -> Result<(), Error> {
    let mut exclusions = [earlier, given].concat();
    exclusions.retain(|it| !is_negation(it));
    let mut patterns = merge(earlier, given);
    let excludes = excluder(path, &patterns)?;
    let (mut blocked, mut entries) = (Vec::new(), BTreeSet::new());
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
        if !find_entries(path, 1, &excludes, is_back)?.is_empty() {
            continue;
        }
        let meant = meant_by(exception, path, &excludes)?;
        match meant.is_empty() {
            true => reporter.warn(format_args!(
                "the pattern {exception:?} has no effect on {}: it must match what one of this \
                 share's own patterns excludes",
                name(path)
            )),
            false => blocked.push(format!("{exception:?}")),
        }
        patterns.retain(|it| it != exception);
        entries.extend(meant);
    }
    // One advice covers all, because closing a folder for a second entry would withdraw the first.
    let subject = match &blocked[..] {
        [] => return Ok(()),
        [one] => format!("the pattern {one}"),
        all => format!("each of the patterns {}", all.join(", ")),
    };
    // In a command, it would also lift the patterns of the folders above and below.
    patterns.retain(|it| it != INCLUDE_ALL || given.contains(it));
    reporter.warn(format_args!(
        "{subject} has no effect on {}: {}",
        name(path),
        advice_on(&entries, path, patterns, excludes)
    ));
    Ok(())
}

/// Returns the entries of `top` that `exception` matches, and that only one excluded folder holds
/// back. If there are none, returns the first that is left out for any reason.
fn meant_by(
    exception: &str,
    top: &Path,
    excludes: impl Fn(&Path, bool) -> bool + Sync,
) -> Result<Vec<PathBuf>, Error> {
    let matches = excluder(top, &[exception[1..].to_owned()])?;
    let closed_above = |entry: &Path| {
        let above = entry.ancestors().skip(1);
        above.filter(|up| excludes(up, true)).count()
    };
    let is_held_back = |entry: &Path, is_directory| {
        matches(entry, is_directory) && !excludes(entry, is_directory) && closed_above(entry) == 1
    };
    let held_back = find_entries(top, MAX_LIFTED, |_, _| false, is_held_back)?;
    if !held_back.is_empty() {
        return Ok(held_back);
    }
    let is_left_out = |entry: &Path, is_directory| {
        matches(entry, is_directory) && (excludes(entry, is_directory) || closed_above(entry) > 0)
    };
    find_entries(top, 1, |_, _| false, is_left_out)
}

/// Returns how to share the `entries` of `top`, and nothing else. It repeats all `patterns`,
/// because they may not get saved, and so that the command [orders them itself](merge).
fn advice_on(
    entries: &BTreeSet<PathBuf>,
    top: &Path,
    mut patterns: Vec<String>,
    excludes: impl Fn(&Path, bool) -> bool,
) -> String {
    let (mut folders, mut lifted) = (BTreeSet::new(), BTreeSet::new());
    let is_outermost = |it: &&PathBuf| !it.ancestors().skip(1).any(|up| entries.contains(up));
    for entry in entries.iter().filter(is_outermost) {
        let subpaths = entry.ancestors().map_while(|it| it.strip_prefix(top).ok());
        let subpaths = Vec::from_iter(subpaths.take_while(|it| is_exact(&literal(it))));
        let is_open = |it: &&Path| !excludes(&top.join(it), top.join(it).is_dir());
        let closed = subpaths.into_iter().rev().skip_while(is_open);
        let mut closed = Vec::from_iter(closed.map(literal));
        lifted.extend(closed.pop());
        folders.extend(closed);
    }
    let goal = match lifted.len() {
        0 => return "it matches a name that is not valid UTF-8: rename that entry".to_owned(),
        1 => "To lift one entry".to_owned(),
        many @ ..MAX_LIFTED => format!("To lift {many} entries"),
        many => format!("To lift the first {many} entries"),
    };
    let why = match folders.is_empty() {
        true => r#"it is repeated, comes too early, or begins with "./""#,
        false => "an exception cannot apply inside an excluded folder",
    };
    // Each folder is closed after it is opened, so the end of the line alone discloses nothing.
    let way = folders
        .iter()
        .flat_map(|it| [format!("!{it}/"), format!("{it}/*")]);
    let added = Vec::from_iter(way.chain(lifted.iter().map(|it| format!("!{it}"))));
    patterns.retain(|it| !added.contains(it));
    patterns.extend(added);
    let flags = String::from_iter(patterns.iter().map(|it| format!(" --exclude {}", word(it))));
    format!("{why}. {goal}, repeat the command with its patterns changed to{flags}")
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

fn matches_every_name(pattern: &str) -> bool {
    pattern.contains('*') && pattern.trim_matches(['*', '/']).is_empty()
}
