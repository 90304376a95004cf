//! Finds mistakes in exclude patterns before anything is served, because a mistaken pattern
//! discloses the files that it was meant for.

use std::path::{Path, PathBuf};

use peerglass_core::internal::escape::word;

use super::excludes::{INCLUDE_ALL, NAMED, merge};
use super::walk::find_entry;
use crate::error::{Code, Error};
use crate::options::share::ShareOptions;
use crate::patterns::{check_excludes, excluder, is_anchored, is_exact, is_negation, literal};
use crate::report::Reporter;
use crate::stores::resolved;
use crate::text::name;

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
        if first_match(path, pattern)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn first_match(path: &Path, pattern: &str) -> Result<Option<PathBuf>, Error> {
    find_entry(path, |_, _| false, excluder(path, &[pattern.to_owned()])?)
}

/// Warns of each exception among the patterns `given` that neither lifts one of the `earlier`
/// patterns, nor brings an excluded entry of `path` back.
pub(super) fn warn_of_unused_exceptions(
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
        let excludes = excluder(path, &merge(earlier, given))?;
        if find_entry(path, &excludes, is_back)?.is_none() {
            reporter.warn(format_args!(
                "the pattern {exception:?} has no effect on {}: {}",
                name(path),
                advice_on(exception, path, excludes)?
            ));
        }
    }
    Ok(())
}

/// Returns how to share the first entry of `path` that an `exception` matches, and nothing else.
/// Exact exceptions come in a command of their own, because only then do they [always](merge)
/// apply.
fn advice_on(
    exception: &str,
    path: &Path,
    excludes: impl Fn(&Path, bool) -> bool,
) -> Result<String, Error> {
    let entry = first_match(path, &exception[1..])?.unwrap_or_default();
    let subpaths = entry.ancestors().map_while(|it| it.strip_prefix(path).ok());
    let subpaths = Vec::from_iter(subpaths.take_while(|it| is_exact(&literal(it))));
    let is_open = |it: &&Path| !excludes(&path.join(it), path.join(it).is_dir());
    let closed = Vec::from_iter(subpaths.into_iter().rev().skip_while(is_open).map(literal));
    let Some((entry, folders)) = closed.split_last() else {
        return Ok("it must match what one of this share's own patterns excludes".to_owned());
    };
    let flag = |pattern: String| format!(" --exclude {}", word(pattern));
    let lifts = folders.iter().map(|it| format!("!{it}/"));
    let lifts = String::from_iter(lifts.chain([format!("!{entry}")]).map(flag));
    let first = String::from_iter(folders.iter().map(|it| flag(format!("{it}/*"))));
    Ok(match first.is_empty() {
        true => format!(
            "it is repeated or too early, and so yields to other patterns. To lift one file, share \
             with only{lifts}"
        ),
        false => format!(
            "its folder is excluded. To lift one file, share with only{first}, and then with \
             only{lifts}"
        ),
    })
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
