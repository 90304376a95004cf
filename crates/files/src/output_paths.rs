//! Output paths, which need not exist yet.

use std::path::{Path, PathBuf};
use std::{fs, io};

use peerglass_store::internal::{is_system_entry, under};
use peerglass_store::update::UpdateError;

use crate::error::{Code, Error, While};
use crate::text::name;

/// Returns whether `target` is missing, an empty directory or an empty disk.
pub(crate) fn is_vacant(target: &Path) -> bool {
    let is_ignored = |entry: io::Result<fs::DirEntry>| {
        entry.is_ok_and(|it| is_system_entry(target, &it.file_name()))
    };
    target.try_exists().is_ok_and(|exists| !exists)
        || target.read_dir().is_ok_and(|mut it| it.all(is_ignored))
}

/// Returns whether two paths, which need not exist, lead to the same name in the same directory.
pub(crate) fn is_same_path(one: &Path, other: &Path) -> bool {
    let location = |path: &Path| {
        let path = std::path::absolute(path).ok()?;
        let beside = || Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
        path.canonicalize().ok().or_else(beside)
    };
    one == other || location(one).is_some_and(|one| Some(one) == location(other))
}

/// Makes `path` absolute, [without `..`](without_detour).
pub(crate) fn absolute(path: &Path) -> io::Result<PathBuf> {
    std::path::absolute(without_detour(path)).map_err(|why| match why.kind() {
        io::ErrorKind::NotFound => io::Error::other(
            "the working directory is gone: change to another one, or give the full path",
        ),
        _ => why,
    })
}

/// Resolves `path` up to its last `..`, if it has one. The folders before that may be renamed
/// later, or removed by an update.
pub(crate) fn without_detour(path: &Path) -> PathBuf {
    let direct = || {
        // Windows removes `..` here, and so needs no verbatim path.
        let full = std::path::absolute(path).ok()?;
        let up = full.ancestors().find(|it| it.ends_with(".."))?;
        Some(under(&up.canonicalize().ok()?, full.strip_prefix(up).ok()?))
    };
    match direct() {
        Some(direct) if has_final_separator(path) => direct.join(""),
        direct => direct.unwrap_or_else(|| path.to_owned()),
    }
}

/// Returns whether `out` is a directory or ends with a separator.
pub(crate) fn is_folder(out: &Path) -> bool {
    out.is_dir() || has_final_separator(out)
}

fn has_final_separator(path: &Path) -> bool {
    let written = path.as_os_str().as_encoded_bytes();
    written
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

/// Explains which flags help when other content is at the output path. `is_folder` describes the
/// content that was to go there.
pub(crate) fn output_exists(path: &Path, is_folder: bool, overwrite: bool) -> String {
    if is_folder && path.is_symlink() && path.is_dir() {
        return UpdateError::Link(path.to_owned()).to_string();
    }
    let is_other_kind = path.exists() && is_folder != path.is_dir();
    let or = match (overwrite || is_other_kind, path.is_dir()) {
        (false, false) => ", or replace it with --overwrite",
        (false, true) => ", or add the files to it with --overwrite, which replaces those it has",
        (true, _) => {
            " (--overwrite does not replace a folder with a file, or a file with a folder)"
        }
    };
    let path = path.display();
    format!("{path} exists already and is not this content: give another output path with -o{or}")
}
