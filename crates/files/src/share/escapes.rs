//! [`Escapes`]: the excluded entries that may be shared now, because no pattern has followed them.

use std::path::{Path, PathBuf};

use peerglass_core::internal::escape::word;

use crate::patterns::literal;
use crate::report::Reporter;
use crate::text::{name, name_some};

/// All paths are relative to the shared folder.
#[derive(Default)]
pub(super) struct Escapes {
    /// The old and new paths of the files that have left their wildcard by a rename.
    pub(super) renamed: Vec<(PathBuf, PathBuf)>,
    /// The entries that were not found, and may be in the share under other names.
    pub(super) lost: Vec<PathBuf>,
}

impl Escapes {
    /// Warns of those that the share of `path` may have, although it `excludes` some entries.
    pub(super) fn warn(
        &self,
        path: &Path,
        excludes: impl Fn(&Path, bool) -> bool,
        reporter: &Reporter,
    ) {
        let is_shared = |new: &Path| {
            let mut above = new.ancestors().skip(1);
            !excludes(&path.join(new), false) && !above.any(|it| excludes(&path.join(it), true))
        };
        for (old, new) in self.renamed.iter().filter(|(_, new)| is_shared(new)) {
            reporter.warn(format_args!(
                "the excluded {} is now {}, which no pattern matches: if it is still private, \
                 share {} again with --exclude {}",
                name(old),
                name(new),
                name(path),
                word(literal(new))
            ));
        }
        if let all @ 1.. = self.lost.len() {
            reporter.warn(format_args!(
                "something excluded is gone, or has another name ({}): if it is still in {}, \
                 share that again with an --exclude for the new name",
                name_some(self.lost.iter().map(|it| it.display().to_string()), all),
                name(path)
            ));
        }
    }
}
