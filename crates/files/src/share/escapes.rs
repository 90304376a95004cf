//! [`Escapes`]: the excluded entries that may be shared now, because no pattern has followed them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use peerglass_core::internal::escape::word;

use super::excludes::NAMED;
use crate::left_out::LeftOut;
use crate::output_paths::absolute;
use crate::patterns::literal;
use crate::report::Reporter;
use crate::text::{name, name_some};

/// The paths of entries in the shared folder are relative to it.
#[derive(Default)]
pub(super) struct Escapes {
    /// The old paths of the files that have left their wildcard by a rename, by their new paths.
    /// The empty path is the shared entry itself.
    pub(super) renamed: BTreeMap<PathBuf, PathBuf>,
    /// The copies of excluded entries, by the folder that has the originals.
    pub(super) copies: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
    /// The entries that were not found, and may be in the share under other names.
    pub(super) lost: Vec<PathBuf>,
}

impl Escapes {
    /// Warns of them after the share of `path`, which could not read what it has `left_out`.
    pub(super) fn warn(&self, path: &Path, left_out: &[LeftOut], reporter: &Reporter) {
        for (new, old) in &self.renamed {
            if new.as_os_str().is_empty() {
                let (path, old) = (name(path), name(old));
                reporter.warn(format_args!("{path} was excluded as {old}, {NAMED}"));
                continue;
            }
            reporter.warn(format_args!(
                "the excluded {} is now {}, which no pattern matches: if it is still private, \
                 share {} again with --exclude {}",
                name(old),
                name(new),
                name(path),
                word(literal(new))
            ));
        }
        for (original, copies) in &self.copies {
            reporter.warn(format_args!(
                "{} seems to have copies of what {} excludes ({}): if they are private too, share \
                 it again with an --exclude for each",
                name(path),
                name(original),
                list(&Vec::from_iter(copies))
            ));
        }
        let top = absolute(path).unwrap_or_default();
        let unread = Vec::from_iter(left_out.iter().filter(|it| !it.is_hidden));
        let is_unread = |entry: &Path| unread.iter().any(|it| entry.starts_with(&it.path));
        let lost = Vec::from_iter(self.lost.iter().filter(|it| !is_unread(&top.join(it))));
        if !lost.is_empty() {
            reporter.warn(format_args!(
                "something excluded is gone, or has another name ({}): if it is still in {}, \
                 share that again with an --exclude for the new name",
                list(&lost),
                name(path)
            ));
        }
    }
}

fn list(subpaths: &[&PathBuf]) -> String {
    let names = subpaths.iter().map(|it| it.display().to_string());
    name_some(names, subpaths.len())
}
