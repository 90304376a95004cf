//! Files and directories that only their owner can read.
//!
//! Everything that holds keys, messages or stored copies is created here: files with mode 0600,
//! directories with mode 0700, whatever the umask is. A file has that mode from its first moment,
//! because a reader who opened it earlier would keep access after a `chmod`.
//!
//! [`replace`] and [`create`] are atomic. They write under a unique temporary name in the same
//! directory and then rename, so they never touch a neighbouring file, and a crash leaves either
//! the old content or the new.
//!
//! Modes exist on Unix only. Elsewhere a file inherits the access rules of its directory.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use tempfile::NamedTempFile;

use crate::platform::sync_directory;

/// Creates a private directory and its missing parents, or narrows it if it exists.
///
/// Use it only for a directory that belongs to Peerglass, never for one that the user chose for
/// files of their own.
pub fn directory(path: &Path) -> io::Result<()> {
    create_directory(path)?;
    narrow(path)
}

/// Creates a private directory and its missing parents. An existing directory keeps its mode.
pub fn create_directory(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Removes all permissions of group and others from a regular file or a directory.
///
/// A missing path, a device and a pipe are left alone. So is a file whose mode cannot be changed,
/// because another user owns it or its file system is read-only or has no modes (FAT).
pub fn narrow(path: &Path) -> io::Result<()> {
    use io::ErrorKind::{NotFound, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    let narrowed = fs::metadata(path).and_then(|found| match narrower(&found) {
        Some(permissions) => fs::set_permissions(path, permissions),
        None => Ok(()),
    });
    narrowed.or_else(|error| match error.kind() {
        NotFound | PermissionDenied | ReadOnlyFilesystem | Unsupported => Ok(()),
        _ => Err(error),
    })
}

/// Opens a file with `options`. A new file is private, and an existing one is narrowed.
///
/// This is for logs and other files that are written in place.
pub fn open(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(options, 0o600);
    let file = options.open(path)?;
    narrow(path)?;
    Ok(file)
}

/// Atomically and durably writes a private file, replacing any file at `path`.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    written(path, bytes)?.persist(path)?;
    sync_directory(parent(path))
}

/// Atomically and durably writes a new private file.
///
/// Fails with [`io::ErrorKind::AlreadyExists`], and changes nothing, if `path` exists.
pub fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    written(path, bytes)?.persist_noclobber(path)?;
    sync_directory(parent(path))
}

fn written(path: &Path, bytes: &[u8]) -> io::Result<NamedTempFile> {
    let mut file = temporary(path)?;
    file.as_file_mut().write_all(bytes)?;
    file.as_file().sync_all()?;
    Ok(file)
}

/// An empty private file with a unique name beside `path`. Dropping it removes it.
pub(crate) fn temporary(path: &Path) -> io::Result<NamedTempFile> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true);
    tempfile::Builder::new()
        .prefix(".peerglass-")
        .suffix(".tmp")
        .make_in(parent(path), |name| open(name, &mut options))
}

fn parent(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// The permissions without those of group and others, if there are any to remove.
#[cfg(unix)]
fn narrower(found: &fs::Metadata) -> Option<fs::Permissions> {
    use std::os::unix::fs::PermissionsExt;
    let mode = found.permissions().mode();
    let is_open = (found.is_file() || found.is_dir()) && mode & 0o077 != 0;
    is_open.then(|| fs::Permissions::from_mode(mode & 0o7700))
}

#[cfg(not(unix))]
fn narrower(_: &fs::Metadata) -> Option<fs::Permissions> {
    None
}
