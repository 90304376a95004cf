//! Chooses the path that a fetch writes.

use std::path::{Path, PathBuf};

use peerglass_core::plain::one_line;
use peerglass_store::export::Found;

use crate::output_paths::is_folder;
use crate::source::Source;

/// The destination of a fetch.
#[derive(Clone, Copy)]
pub(super) enum OutputPath<'a> {
    /// Standard output, through this file.
    Stdout(&'a Path),
    /// This path, or for a file a name inside it if it is a directory.
    AtOrInside(&'a Path),
    /// This path.
    Exactly(&'a Path),
}

impl OutputPath<'_> {
    /// Returns whether the path depends on the type of the content.
    pub(super) fn depends_on_kind(self) -> bool {
        match self {
            OutputPath::Stdout(_) => true,
            OutputPath::AtOrInside(out) => is_folder(out),
            OutputPath::Exactly(_) => false,
        }
    }

    /// Returns the path for the `found` content, or why there is none.
    pub(super) fn path(self, found: Option<&Found>, source: &Source) -> Result<PathBuf, String> {
        match (self, found) {
            (OutputPath::Stdout(_), Some(Found::Directory)) => Err(
                "it is a folder: name a place for it with -o, or the PATH of one file in it"
                    .to_owned(),
            ),
            // A lone link would dangle, or point to a local file that the sender chose.
            (_, Some(Found::Link(target))) => Err(format!(
                "it is a link to {}, which does not come with it: name that PATH instead",
                one_line(target)
            )),
            (OutputPath::AtOrInside(out), Some(Found::File)) if is_folder(out) => {
                Ok(out.join(source.name()))
            }
            (
                OutputPath::Stdout(out) | OutputPath::AtOrInside(out) | OutputPath::Exactly(out),
                _,
            ) => Ok(out.to_owned()),
        }
    }
}
