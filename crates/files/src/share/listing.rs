//! [`Listing`]: what an import has in fact excluded and included. `share` reports only that, so it
//! cannot say one thing and share another.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use peerglass_core::plain::one_line;
use serde::{Deserialize, Serialize};

use crate::report::Reporter;
use crate::text::{count, name_some};

/// The maximum number of excluded entries that are remembered.
const MAX_EXCLUDED: usize = 1000;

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
    /// The names of the shared entries.
    #[serde(skip)]
    names: BTreeSet<OsString>,
}

/// An entry that a share has left out.
pub(super) struct Exclusion {
    pub(super) subpath: PathBuf,
    /// Whether a shared entry has the same name.
    pub(super) has_namesake: bool,
}

impl Listing {
    /// Records the decision on the entry `subpath` of the share.
    pub(super) fn note(&mut self, subpath: &Path, is_directory: bool, is_excluded: bool) {
        if is_excluded {
            self.files += usize::from(!is_directory);
            self.folders += usize::from(is_directory);
            self.excluded.push(subpath.display().to_string());
            self.excluded.truncate(MAX_EXCLUDED);
            return;
        }
        self.names.extend(subpath.file_name().map(OsString::from));
        if is_directory && subpath.ends_with(".git/objects") {
            self.repositories
                .extend(subpath.parent().map(|it| it.display().to_string()));
        }
    }

    /// Returns the excluded entries, and forgets the names of the others.
    pub(super) fn take_exclusions(&mut self) -> Vec<Exclusion> {
        let names = std::mem::take(&mut self.names);
        let all = self.excluded.iter().map(PathBuf::from);
        Vec::from_iter(all.map(|subpath| Exclusion {
            has_namesake: subpath.file_name().is_some_and(|it| names.contains(it)),
            subpath,
        }))
    }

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
        if let all @ 1.. = self.repositories.len() {
            reporter.warn(format_args!(
                "{path} is shared with its Git history ({}), which has every file that was ever \
                 committed, even an excluded one: --exclude .git leaves the history out",
                name_some(self.repositories.into_iter(), all)
            ));
        }
    }
}
