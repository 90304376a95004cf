//! Explains why an exception such as `!solutions/1.pdf` brings nothing back, and what would.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_core::internal::escape::word;

use super::excludes::{INCLUDE_ALL, merge};
use super::walk::find_entry;
use crate::error::Error;
use crate::patterns::{excluder, is_anchored, is_exact, is_negation, literal};
use crate::report::Reporter;
use crate::text::name;

/// An exception for an entry of an excluded folder.
struct Blocked<'a> {
    exception: &'a str,
    entry: PathBuf,
    /// The [folders](way_to) that have to be opened for it.
    way: Vec<PathBuf>,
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
    let (excludes, without) = (excluder(path, &patterns)?, excluder(path, &exclusions)?);
    let mut blocked = Vec::new();
    let is_exception = |it: &&String| is_negation(it) && *it != INCLUDE_ALL;
    for exception in given.iter().filter(is_exception) {
        let has_its_rule = |all: &[String]| all.iter().any(|it| *it == exception[1..]);
        if has_its_rule(earlier) && !has_its_rule(&patterns) {
            continue;
        }
        let with = [&exclusions[..], std::slice::from_ref(exception)].concat();
        let with = excluder(path, &with)?;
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
            None => {
                "it must match what one of this share's own patterns excludes. To lift a pattern, \
                 repeat it exactly after the `!`"
            }
            Some(_) if exception.starts_with("!./") => "write it without the dot",
            Some((way, _)) if way.is_empty() => {
                "a later pattern overrides it. To share all that it matches, give both, with the \
                 exception last"
            }
            Some((way, entry)) => {
                blocked.push(Blocked {
                    exception,
                    entry,
                    way,
                });
                continue;
            }
        };
        let path = name(path);
        reporter.warn(format_args!(
            "the pattern {exception:?} has no effect on {path}: {why}"
        ));
    }
    if !blocked.is_empty() {
        reporter.warn(advice(&blocked, path, earlier)?);
    }
    Ok(())
}

/// Advises on all at once: closing a folder for a second entry would withdraw the first.
fn advice(blocked: &[Blocked<'_>], top: &Path, earlier: &[String]) -> Result<String, Error> {
    let quoted = Vec::from_iter(blocked.iter().map(|it| format!("{:?}", it.exception)));
    let subject = match &quoted[..] {
        [one] => format!("the pattern {one}"),
        all => format!("each of the patterns {}", all.join(", ")),
    };
    let lift = |it: &Blocked<'_>| {
        let lift = format!("!{}", literal(it.entry.strip_prefix(top).ok()?));
        // A wildcard or a bare name may also match what the user has excluded on purpose.
        let rule = &it.exception[1..];
        (is_exact(rule) && is_anchored(rule) && is_exact(&lift)).then_some(lift)
    };
    let lifts = Vec::from_iter(blocked.iter().filter_map(lift));
    let how = match lifts.len() == blocked.len() {
        true => "To share only what it names there",
        false => "To share single files there, each by a further exception with its path",
    };
    let folders = blocked.iter().flat_map(|it| it.way.clone()).collect();
    // At the end of the command, no other exception reaches into the folders.
    let added = opening(&folders, top, earlier)?.into_iter().chain(lifts);
    Ok(format!(
        "{subject} has no effect on {}, because it is for an excluded folder. {how}, repeat the \
         command with this at its end:{}",
        name(top),
        String::from_iter(added.map(|it| format!(" --exclude {}", word(it))))
    ))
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
