//! Finds mistakes in exclude patterns before anything is served, because a mistaken pattern
//! discloses the files that it was meant for.

use std::path::{Path, PathBuf};

use peerglass_core::internal::escape::word;

use super::excludes::{NAMED, merge};
use super::walk::find_entry;
use crate::error::{Code, Error};
use crate::options::share::ShareOptions;
use crate::patterns::{check_excludes, excluder, is_anchored, is_negation};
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
        if let Some(escaped) = meant_literally(paths, pattern, &merge(known, given))? {
            let why = format!("brackets stand for one character: write {}", word(escaped));
            let doing = format!("exclude the name {pattern:?}");
            let error = Error::new(Code::Usage, doing, why);
            match is_public && !is_known {
                true => return Err(error),
                false => reporter.warn(error),
            }
        } else if (!is_known || is_suspect(pattern)) && !matches_any(paths, pattern)? {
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
        if find_entry(path, |_, _| false, matches)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns `pattern` with escaped brackets if that matches an entry that `all` patterns share.
fn meant_literally(
    paths: &[&Path],
    pattern: &str,
    all: &[String],
) -> Result<Option<String>, Error> {
    let escaped = pattern.replace('[', r"\[");
    for path in paths
        .iter()
        .filter(|_| escaped != pattern && !pattern.contains('\\'))
    {
        let matches = excluder(path, std::slice::from_ref(&escaped))?;
        if find_entry(path, excluder(path, all)?, matches)?.is_some() {
            return Ok(Some(escaped));
        }
    }
    Ok(None)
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
