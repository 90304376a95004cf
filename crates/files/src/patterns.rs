//! Paths and patterns that choose the entries of a share, with the syntax of `.gitignore`.
//!
//! Names and patterns are compared in Unicode normal form C, because macOS and other systems spell
//! `é` differently.

use std::borrow::Cow;
use std::path::{Component, Path, PathBuf};

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use peerglass_store::update::{Filter, Tree};
use unicode_normalization::UnicodeNormalization;

use crate::error::{Code, Error, While};

/// Returns whether `text` contains a wildcard, and so may be a pattern rather than a path.
pub(crate) fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?', '['])
}

/// Returns whether each wildcard in `pattern` is escaped, so that it matches only one name.
pub(crate) fn is_exact(pattern: &str) -> bool {
    let escapes = [r"\\", r"\*", r"\?", r"\["];
    let remove = |rest: String, escape: &&str| rest.replace(escape, "");
    !has_wildcard(&escapes.iter().fold(pattern.to_owned(), remove))
}

/// Returns whether `pattern` starts at the shared folder, instead of matching at any depth.
pub(crate) fn is_anchored(pattern: &str) -> bool {
    !pattern.starts_with("**/") && pattern.trim_end_matches('/').contains('/')
}

pub(crate) fn is_negation(pattern: &str) -> bool {
    pattern.starts_with('!')
}

/// Returns a test for whether an entry below `root` is left out of a share.
pub(crate) fn excluder(
    root: &Path,
    patterns: &[String],
) -> Result<impl Fn(&Path, bool) -> bool + Send + Sync + use<>, Error> {
    let rules = rules(patterns)?;
    // The size estimate walks the path as it was given, and the import walks the absolute path.
    let roots = [std::path::absolute(root).unwrap_or_default(), root.into()];
    Ok(move |path: &Path, is_directory| {
        let below = || roots.iter().find_map(|root| path.strip_prefix(root).ok());
        !rules.is_empty()
            && below()
                .filter(|it| it.parent().is_some())
                .is_some_and(|it| rules.matched(to_nfc(it), is_directory).is_ignore())
    })
}

/// As [`excluder`], for those of the `patterns` that are [exact](is_exact).
pub(crate) fn exact_excluder(
    root: &Path,
    patterns: &[String],
) -> Result<impl Fn(&Path, bool) -> bool + Send + Sync + use<>, Error> {
    let exact = Vec::from_iter(patterns.iter().filter(|it| is_exact(it)).cloned());
    excluder(root, &exact)
}

/// Fails if a pattern begins with `root`, as the shell completes it. It would exclude nothing, and
/// so share what was meant to stay private.
pub(crate) fn check_excludes(root: &Path, patterns: &[String]) -> Result<(), Error> {
    let spellings = [root.into(), std::path::absolute(root).unwrap_or_default()];
    for top in spellings.map(|spelling: PathBuf| without_root(&spelling)) {
        // If the root has an entry of that name, a pattern that begins with it can match.
        if root.join(&top).exists() {
            continue;
        }
        for pattern in patterns {
            if let Ok(below) = without_root(Path::new(pattern)).strip_prefix(&top)
                && below.parent().is_some()
            {
                let why = format!(
                    "a pattern begins inside the shared folder: write /{}",
                    below.display()
                );
                return Err(Error::new(Code::Usage, format!("exclude {pattern:?}"), why));
            }
        }
    }
    Ok(())
}

/// The paths and patterns that a receiver asks for.
pub(crate) struct Patterns(Vec<Pattern>);

struct Pattern {
    text: String,
    /// The entry that the pattern names if taken literally.
    path: PathBuf,
    wildcards: Option<Gitignore>,
}

impl Patterns {
    /// Returns `None` if there are no `texts`, which chooses everything.
    pub(crate) fn new(texts: &[String]) -> Result<Option<Self>, Error> {
        let all = texts.iter().map(|text| Pattern::new(text));
        let all: Vec<Pattern> = all.collect::<Result<_, _>>()?;
        Ok((!all.is_empty()).then_some(Self(all)))
    }

    /// Fails if a pattern selects nothing in `tree`.
    pub(crate) fn check(&self, tree: &Tree) -> Result<(), Error> {
        let is_used = |pattern: &&Pattern| {
            let mut entries = tree.entries();
            entries.any(|(path, entry)| pattern.matches(&to_nfc(path), entry.is_directory()))
        };
        match self.0.iter().find(|pattern| !is_used(pattern)) {
            Some(unused) => {
                let why = "nothing in the share matches it: `get --list` shows the files";
                Err(Error::new(
                    Code::NotFound,
                    format!("find {:?}", unused.text),
                    why,
                ))
            }
            None => Ok(()),
        }
    }
}

impl Filter for Patterns {
    fn matches(&self, path: &Path, is_directory: bool) -> bool {
        let path = to_nfc(path);
        self.0.iter().any(|it| it.matches(&path, is_directory))
    }

    fn may_match(&self, path: &Path) -> bool {
        let path = to_nfc(path);
        let overlaps = |it: &Pattern| it.path.starts_with(&path) || path.starts_with(&it.path);
        (self.0.iter()).any(|it| it.wildcards.is_some() || overlaps(it))
    }
}

impl Pattern {
    fn new(text: &str) -> Result<Self, Error> {
        let path = without_root(&to_nfc(Path::new(text)));
        // Each pattern adds entries, so none can be a negation.
        let escape = if text.starts_with('!') { "\\" } else { "" };
        let rule = format!("{escape}{text}");
        Ok(Self {
            wildcards: has_wildcard(text).then(|| rules(&[rule])).transpose()?,
            text: text.to_owned(),
            path,
        })
    }

    fn matches(&self, path: &Path, is_directory: bool) -> bool {
        let matches = |rules: &Gitignore| {
            let matched = rules.matched_path_or_any_parents(path, is_directory);
            path.parent().is_some() && matched.is_ignore()
        };
        path.starts_with(&self.path) || self.wildcards.as_ref().is_some_and(matches)
    }
}

fn rules(patterns: &[String]) -> Result<Gitignore, Error> {
    let mut rules = GitignoreBuilder::new(".");
    for pattern in patterns {
        // A line of a file that was saved on Windows can have these.
        let pattern = pattern
            .trim_start_matches('\u{feff}')
            .trim_end_matches('\r');
        // `#` starts a comment only in a `.gitignore` file, not in an argument.
        let escape = if pattern.starts_with('#') { "\\" } else { "" };
        // In Git, a pattern with `./` matches nothing, but users mean the top directory.
        let rule = pattern.strip_prefix('.').filter(|it| it.starts_with('/'));
        let rule = rule.unwrap_or(pattern);
        let line: String = escape.chars().chain(rule.nfc()).collect();
        let literal = escape_braces(&line);
        // Released versions read `{a,b}` as a choice, and what that excluded must stay excluded.
        if literal != line && (line.contains(',') || line.matches('{').count() == 1) {
            let _ = rules.add_line(None, &line);
        }
        let added = rules.add_line(None, &literal);
        added.blaming_input(|| format!("read the pattern {pattern:?}"))?;
    }
    let rules = rules.build();
    rules.blaming_input(|| "read the patterns".to_owned())
}

/// Returns the pattern that matches only the entry `subpath`.
pub(crate) fn literal(subpath: &Path) -> String {
    let mut pattern = String::new();
    for name in subpath {
        pattern.push('/');
        for char in name.to_string_lossy().chars() {
            match char {
                '\\' | '*' | '?' | '[' | '{' | '}' | ' ' => pattern.extend(['\\', char]),
                char::REPLACEMENT_CHARACTER => pattern.push('*'),
                _ => pattern.push(char),
            }
        }
    }
    pattern
}

/// Makes braces ordinary characters, as they are in Git.
fn escape_braces(pattern: &str) -> String {
    let mut escaped = String::new();
    let mut is_in_class = false;
    let mut chars = pattern.chars();
    while let Some(char) = chars.next() {
        match char {
            '[' | ']' => is_in_class = char == '[',
            '{' | '}' if !is_in_class => escaped.push('\\'),
            _ => {}
        }
        escaped.push(char);
        escaped.extend((char == '\\').then(|| chars.next()).flatten());
    }
    escaped
}

/// Returns `path` without a leading `./` or `/`.
fn without_root(path: &Path) -> PathBuf {
    let is_name = |part: &Component<'_>| !matches!(part, Component::CurDir | Component::RootDir);
    path.components().filter(is_name).collect()
}

fn to_nfc(path: &Path) -> Cow<'_, Path> {
    match path.to_str() {
        Some(text) if !text.is_ascii() => PathBuf::from(text.nfc().collect::<String>()).into(),
        _ => path.into(),
    }
}
