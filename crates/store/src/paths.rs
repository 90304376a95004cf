//! Paths in and beside a destination. No function here follows a symbolic link inside it.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;

use crate::HashKind;
use crate::platform::{identity, longest_name, mount_id};

/// Joins `subpath` to `base`.
#[must_use]
pub fn under(base: &Path, subpath: &Path) -> PathBuf {
    // Joining an empty path would add a trailing slash, which is invalid for a file.
    if subpath.as_os_str().is_empty() {
        base.to_owned()
    } else {
        base.join(subpath)
    }
}

/// Appends `suffix` to the file name. If the result is too long for the file system, the name is
/// truncated, and a hash of the full name keeps it unique.
pub(crate) fn with_suffix(out: &Path, suffix: &str) -> PathBuf {
    let name = out.file_name().unwrap_or_default();
    let longest = longest_name(out.parent().unwrap_or(out));
    let mut long = name.to_owned();
    if name.len() + suffix.len() > longest {
        let hash = HashKind::Blake3.digest(name.as_encoded_bytes());
        let digest = HEXLOWER.encode(&hash[..8]);
        let max_bytes = longest.saturating_sub(suffix.len() + digest.len() + 1);
        long = format!("{}~{digest}", truncated(&name.to_string_lossy(), max_bytes)).into();
    }
    long.push(suffix);
    out.with_file_name(long)
}

/// Returns the longest prefix of whole characters that fits into `max_bytes` bytes.
fn truncated(name: &str, max_bytes: usize) -> &str {
    let end = (0..=max_bytes.min(name.len())).rfind(|end| name.is_char_boundary(*end));
    &name[..end.unwrap_or(0)]
}

/// Returns `.NAME` with `suffix`, beside the entry `NAME` at `path`.
pub(crate) fn hidden_beside(path: &Path, suffix: &str) -> PathBuf {
    let mut hidden = OsString::from(".");
    hidden.push(path.file_name().unwrap_or_default());
    with_suffix(&path.with_file_name(hidden), suffix)
}

/// Returns `path` without symbolic links, or as it is if it does not exist.
#[must_use]
pub fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Returns the absolute `path`, with the symbolic links above it resolved.
pub(crate) fn with_resolved_parent(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let parent = path.parent().and_then(|parent| parent.canonicalize().ok());
    let named = parent.zip(path.file_name()).map(|(up, name)| up.join(name));
    // A final `..` has no name.
    named.unwrap_or_else(|| resolved(&path))
}

/// Returns the directories above `path` without symbolic links, nearest first.
pub(crate) fn folders_above(path: &Path) -> Vec<PathBuf> {
    let path = with_resolved_parent(path);
    path.ancestors().skip(1).map(resolved).collect()
}

/// Returns the entries of `left`, each with the value that `right` has for its path. This is much
/// faster than lookups, whose comparisons split both paths into their components.
pub(crate) fn joined<'a, L, R>(
    left: &'a BTreeMap<PathBuf, L>,
    right: &'a BTreeMap<PathBuf, R>,
) -> impl Iterator<Item = (&'a PathBuf, &'a L, Option<&'a R>)> {
    let mut right = right.iter().peekable();
    left.iter().map(move |(path, value)| {
        while right.next_if(|(at, _)| *at != path && *at < path).is_some() {}
        let same = right.next_if(|(at, _)| *at == path);
        (path, value, same.map(|(_, it)| it))
    })
}

/// Returns whether anything is at `path`, without following a link there.
pub(crate) fn exists(path: &Path) -> io::Result<bool> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}

pub(crate) fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| found.is_dir())
}

/// Returns the device and the mount of `directory`. A rename can leave neither.
pub(crate) fn disk_of(directory: &Path) -> Option<(u64, Option<u64>)> {
    let (device, _) = identity(directory, &directory.metadata().ok()?)?;
    Some((device, mount_id(directory)))
}

/// Returns whether a disk is mounted at `path`.
#[must_use]
pub fn is_mount_point(path: &Path) -> bool {
    is_directory(path) && path.parent().is_none_or(|up| disk_of(up) != disk_of(path))
}

/// Returns whether `directory` is as a disk leaves its mount point: empty, but for files such as
/// `.DS_Store`.
pub(crate) fn is_bare(directory: &Path) -> bool {
    let is_hidden = |entry: io::Result<fs::DirEntry>| {
        entry.is_ok_and(|it| it.file_name().as_encoded_bytes().starts_with(b"."))
    };
    is_directory(directory)
        && fs::read_dir(directory).is_ok_and(|mut all| all.all(is_hidden))
        && !is_mount_point(directory)
}

/// Returns whether the entry `name` of `directory` belongs to the file system, and not to a user.
#[must_use]
pub fn is_system_entry(directory: &Path, name: &OsStr) -> bool {
    name == "lost+found" && directory.canonicalize().is_ok_and(|it| is_mount_point(&it))
}

/// Returns whether every ancestor of `subpath` in `base` is a directory.
pub(crate) fn is_reachable(base: &Path, subpath: &Path) -> bool {
    subpath
        .ancestors()
        .skip(1)
        .all(|up| is_directory(&under(base, up)))
}

/// Creates the missing ancestors of `subpath` in `base`. Returns `false` if a file or link is in
/// the way.
pub(crate) fn make_parents(base: &Path, subpath: &Path) -> io::Result<bool> {
    let mut above = Vec::from_iter(subpath.ancestors().skip(1).map(|up| under(base, up)));
    while let Some(directory) = above.pop() {
        match is_directory(&directory) {
            true => {}
            false if exists(&directory)? => return Ok(false),
            false => fs::create_dir(directory)?,
        }
    }
    Ok(true)
}

/// Returns all entries at and below `path` that are not directories.
pub(crate) fn leaves(path: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let mut leaves = Vec::new();
    let mut stack = vec![path.to_owned()];
    while let Some(path) = stack.pop() {
        let found = path.symlink_metadata()?;
        if found.is_dir() {
            for entry in fs::read_dir(&path)? {
                stack.push(entry?.path());
            }
        } else {
            leaves.push((path, found));
        }
    }
    Ok(leaves)
}
