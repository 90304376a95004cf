//! Chooses the path that a fetch writes.

use std::path::{Path, PathBuf};
use std::{fs, io};

use peerglass_core::plain::one_line;
use peerglass_store::export::Found;

use crate::error::{Code, Error, While};
use crate::source::Source;
use crate::text::name;

/// The destination of a fetch.
#[derive(Clone, Copy)]
pub(super) enum To<'a> {
    /// Standard output, through this file.
    Output(&'a Path),
    /// This path, or for a file a name inside it if it is a directory.
    Place(&'a Path),
    /// This path.
    Exactly(&'a Path),
}

impl To<'_> {
    /// Returns whether the path depends on the type of the content.
    pub(super) fn depends(self) -> bool {
        match self {
            To::Output(_) => true,
            To::Place(out) => is_folder(out),
            To::Exactly(_) => false,
        }
    }

    /// Returns the path for the `found` content, or why there is none.
    pub(super) fn path(self, found: Option<&Found>, what: &Source) -> Result<PathBuf, String> {
        match (self, found) {
            (To::Output(_), Some(Found::Directory)) => Err(
                "it is a folder: name a place for it with -o, or the PATH of one file in it"
                    .to_owned(),
            ),
            // A lone link would dangle, or point to a local file that the sender chose.
            (_, Some(Found::Link(target))) => Err(format!(
                "it is a link to {}, which does not come with it: name that PATH instead",
                one_line(target)
            )),
            (To::Place(out), Some(Found::File)) if is_folder(out) => Ok(out.join(what.name())),
            (To::Output(out) | To::Place(out) | To::Exactly(out), _) => Ok(out.to_owned()),
        }
    }
}

/// Returns whether `out` is a directory or ends with a separator.
pub(crate) fn is_folder(out: &Path) -> bool {
    let written = out.as_os_str().as_encoded_bytes();
    out.is_dir()
        || written
            .last()
            .is_some_and(|last| std::path::is_separator((*last).into()))
}

/// Creates a target directory, but not its parent: a missing parent is more likely a typo.
pub(crate) fn make_folder(folder: &Path) -> Result<(), Error> {
    let doing = || format!("make the folder {}", name(folder));
    match fs::create_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let above = folder.parent().unwrap_or(folder);
            let why = format!(
                "{} is not there: make it first, or name another",
                name(above)
            );
            Err(Error::new(Code::Usage, doing(), why))
        }
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error).while_doing(doing),
        _ => Ok(()),
    }
}
