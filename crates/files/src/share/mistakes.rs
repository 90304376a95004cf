//! Finds mistakes in exclude patterns before anything is served, because a mistaken pattern
//! discloses the files that it was meant for.

use std::collections::BTreeSet;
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
        let matches = excluder(path, &[pattern.to_owned()])?;
        if find_entry(path, |_, _| false, matches)?.is_some() {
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
    let patterns = merge(earlier, given);
    let excludes = excluder(path, &patterns)?;
    let (mut blocked, mut lifts, mut folders) = (Vec::new(), Vec::new(), BTreeSet::new());
    for exception in given
        .iter()
        .filter(|it| is_negation(it) && *it != INCLUDE_ALL)
    {
        let has_its_rule = |all: &[String]| all.iter().any(|it| *it == exception[1..]);
        if has_its_rule(earlier) && !has_its_rule(&patterns) {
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
        if find_entry(path, &excludes, is_back)?.is_some() {
            continue;
        }
        let matches = excluder(path, &[exception[1..].to_owned()])?;
        let is_left_out = |entry: &Path, is_directory| {
            matches(entry, is_directory)
                && (excludes(entry, is_directory) || !way_to(entry, path, &excludes).is_empty())
        };
        let meant = find_entry(path, |_, _| false, is_left_out)?;
        let why = match meant.map(|it| (way_to(&it, path, &excludes), it)) {
            None => "it must match what one of this share's own patterns excludes",
            Some(_) if exception.starts_with("!./") => "write it without the dot",
            Some((way, _)) if way.is_empty() => {
                "a later pattern overrides it. To share all that it matches, give both, with the \
                 exception last"
            }
            Some((way, entry)) => {
                blocked.push(format!("{exception:?}"));
                folders.extend(way);
                // A wildcard may also match what the user has excluded on purpose.
                let lift = entry
                    .strip_prefix(path)
                    .map(|it| format!("!{}", literal(it)));
                lifts.extend(lift.ok().filter(|it| is_exact(exception) && is_exact(it)));
                continue;
            }
        };
        let path = name(path);
        reporter.warn(format_args!(
            "the pattern {exception:?} has no effect on {path}: {why}"
        ));
    }
    // One advice covers all, because closing a folder for a second entry would withdraw the first.
    let subject = match &blocked[..] {
        [] => return Ok(()),
        [one] => format!("the pattern {one}"),
        all => format!("each of the patterns {}", all.join(", ")),
    };
    let how = match lifts.len() == blocked.len() {
        true => "To share only what it names there",
        false => "To share single files there, each by a further exception with its path",
    };
    // At the end of the command, no other exception reaches into the folders.
    let added = opening(&folders, path, earlier)?.into_iter().chain(lifts);
    reporter.warn(format_args!(
        "{subject} has no effect on {}, because it is for an excluded folder. {how}, repeat the \
         command with this at its end:{}",
        name(path),
        String::from_iter(added.map(|it| format!(" --exclude {}", word(it))))
    ));
    Ok(())
}

/// Returns the subpaths of the folders above `entry`, from the first that is excluded from `top`.
fn way_to(entry: &Path, top: &Path, excludes: impl Fn(&Path, bool) -> bool) -> Vec<PathBuf> {
    let above = entry.ancestors().skip(1);
    let above = Vec::from_iter(above.map_while(|it| it.strip_prefix(top).ok()));
    let is_open = |it: &&Path| !excludes(&top.join(it), true);
    let way = above.into_iter().rev().skip_while(is_open);
    way.map(Path::to_owned).collect()
}

/// Returns the patterns that exclude the entries of the `folders` of `top`, instead of the folders.
fn opening(
    folders: &BTreeSet<PathBuf>,
    top: &Path,
    earlier: &[String],
) -> Result<Vec<String>, Error> {
    let mut patterns = Vec::new();
    for folder in folders {
        let open = format!("!{}/", literal(folder));
        // A repeated exception [yields](merge) to later patterns, unless the command repeats them.
        let later = earlier.iter().skip_while(|it| **it != open);
        for pattern in later.filter(|it| !is_negation(it)) {
            let excludes = excluder(top, std::slice::from_ref(pattern))?;
            if excludes(&top.join(folder), true) && !patterns.contains(pattern) {
                patterns.insert(0, pattern.clone());
            }
        }
        patterns.extend([open, format!("{}/*", literal(folder))]);
    }
    Ok(patterns)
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
