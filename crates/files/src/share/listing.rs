//! [`Listing`]: what an import has in fact excluded and included. `share` reports only that, so it
//! cannot say one thing and share another.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use peerglass_core::plain::one_line;
use peerglass_store::disk::{Root, RootKind};
use serde::{Deserialize, Serialize};

use super::names::Name;
use crate::hint::Hint;
use crate::output_paths::is_same_path;
use crate::report::Reporter;
use crate::text::{count, name_some};

/// The maximum number of excluded entries that are remembered.
const MAX_EXCLUDED: usize = 1000;

/// The decisions of an import on its entries, by their paths in the share.
#[derive(Default)]
pub(super) struct Decisions {
    pub(super) excluded: Vec<PathBuf>,
    excluded_folders: usize,
    shared_names: BTreeSet<OsString>,
    repositories: Vec<String>,
}

/// What a share lacks, as far as the next one needs to know.
pub(super) struct Omitted {
    /// The entries that patterns have excluded, by their paths in the share.
    pub(super) excluded: Vec<PathBuf>,
    /// The shared names that [resemble](Name::resembles) one of theirs.
    pub(super) namesakes: Vec<OsString>,
    /// The entries that could not be read.
    pub(super) unread: Vec<PathBuf>,
}

impl Omitted {
    /// Returns what a share of the folder `subpath` would lack.
    pub(super) fn below(&self, subpath: &Path) -> Self {
        let below = |all: &[PathBuf]| {
            let inside = all.iter().flat_map(|it| it.strip_prefix(subpath));
            inside.map(Path::to_owned).collect()
        };
        Self {
            excluded: below(&self.excluded),
            namesakes: self.namesakes.clone(),
            unread: below(&self.unread),
        }
    }
}

/// The entries of a finished import that the user has to know of.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Listing {
    /// The numbers of excluded files and folders.
    files: usize,
    folders: usize,
    /// The first of those.
    pub(super) excluded: Vec<String>,
    /// The `.git` folders that are shared.
    repositories: Vec<String>,
    /// The excluded entries that other shares have, by the paths of those shares.
    #[serde(default)]
    elsewhere: BTreeMap<String, Vec<String>>,
    /// Why the patterns could not be saved.
    #[serde(default)]
    pub(super) unsaved: Option<String>,
    /// Whether it has no data, unlike an earlier share of its path.
    #[serde(default)]
    pub(super) is_emptied: bool,
}

impl Decisions {
    pub(super) fn note(&mut self, subpath: &Path, is_directory: bool, is_excluded: bool) {
        if is_excluded {
            self.excluded_folders += usize::from(is_directory);
            self.excluded.push(subpath.to_owned());
            return;
        }
        (self.shared_names).extend(subpath.file_name().map(OsString::from));
        if is_directory && subpath.ends_with(".git/objects") {
            self.repositories.extend(subpath.parent().map(shown));
        }
    }

    /// Returns the excluded entries that are remembered.
    pub(super) fn remembered(&self) -> &[PathBuf] {
        &self.excluded[..self.excluded.len().min(MAX_EXCLUDED)]
    }

    pub(super) fn namesakes(&self) -> Vec<OsString> {
        let excluded = BTreeSet::from_iter(self.remembered().iter().map(|it| Name::of(it)));
        let is_similar = |shared: &&OsString| {
            let shared = Name::of(shared.as_ref());
            excluded.iter().any(|it| it.resembles(&shared))
        };
        self.shared_names
            .iter()
            .filter(is_similar)
            .cloned()
            .collect()
    }

    /// Returns the listing of the share at `top`. `held` has the entries that other roots serve.
    pub(super) fn into_listing(self, top: &Path, held: &[(PathBuf, Root)]) -> Listing {
        let mut elsewhere = BTreeMap::<_, Vec<_>>::new();
        // An earlier version has a warning of its own, and a download is not the user's file.
        let is_other = |it: &Root| it.kind == RootKind::Shared && !is_same_path(&it.path, top);
        for (subpath, root) in held.iter().filter(|(_, root)| is_other(root)) {
            let entries = elsewhere.entry(shown(&root.path)).or_default();
            let entry = shown(subpath);
            if entries.len() < MAX_EXCLUDED && entries.last() != Some(&entry) {
                entries.push(entry);
            }
        }
        Listing {
            files: self.excluded.len() - self.excluded_folders,
            folders: self.excluded_folders,
            excluded: Vec::from_iter(self.remembered().iter().map(|it| shown(it))),
            repositories: self.repositories,
            elsewhere,
            ..Listing::default()
        }
    }
}

impl Listing {
    /// Reports on the share at `path`.
    pub(super) fn report(self, path: &str, has_patterns: bool, reporter: &Reporter) {
        let path = one_line(path);
        if has_patterns {
            let names = match self.files + self.folders {
                0 => String::new(),
                all => format!(" ({})", name_some(self.excluded.into_iter(), all)),
            };
            reporter.info(format_args!(
                "excluded from {path}: {} and {}{names}",
                count(self.files as u64, "file"),
                count(self.folders as u64, "folder")
            ));
        }
        if let Some(why) = self.unsaved {
            reporter.warn(format_args!(
                "the next `share` of {path} will lack new patterns, unless you repeat them: {}",
                one_line(why)
            ));
        }
        for (share, entries) in self.elsewhere {
            reporter.warn(format_args!(
                "the share {} still has what is left out here ({}): `{}` ends that",
                one_line(&share),
                name_some(entries.iter().cloned(), entries.len()),
                Hint::new("unshare").arg(&share)
            ));
        }
        if let all @ 1.. = self.repositories.len() {
            reporter.warn(format_args!(
                "{path} is shared with its Git history ({}), which has every file that was ever \
                 committed, even an excluded one: --exclude .git leaves the history out",
                name_some(self.repositories.into_iter(), all)
            ));
        }
    }
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
