//! Files and directories that only their owner can read.
//!
//! Everything that holds keys, messages or stored copies is created here: files with mode 0600,
//! directories with mode 0700, whatever the umask is. A file has that mode from its creation,
//! because a reader who opened it earlier would keep access after a `chmod`. To *narrow* an
//! existing file is to remove all permissions of group and others.
//!
//! [`replace`] and [`create`] are atomic. They write under a unique temporary name in the same
//! directory and then rename, so they never touch a neighbouring file, and a crash leaves either
//! the old content or the new.
//!
//! On Windows an access control list takes the place of the mode. Keys and databases have it from
//! their creation; directories and the files of [`open`] get it while they are still empty.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use tempfile::{NamedTempFile, TempPath};

#[cfg(windows)]
pub(crate) use crate::platform::acl::create_new;
use crate::platform::{rename, rename_new, sync_all, sync_directory};

/// The prefix of temporary names.
pub(crate) const TEMPORARY: &str = ".peerglass-";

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
    let inherits = cfg!(windows) && !path.as_os_str().is_empty() && !path.exists();
    builder.recursive(true).create(path)?;
    if inherits { narrow(path) } else { Ok(()) }
}

/// Removes all permissions of group and others from a regular file or a directory.
///
/// A missing path, a device and a pipe are left alone. So is a file whose mode cannot be changed,
/// because another user owns it or its file system is read-only or has no modes (FAT).
pub fn narrow(path: &Path) -> io::Result<()> {
    use io::ErrorKind::{NotFound, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    #[cfg(windows)]
    let narrowed = crate::platform::acl::narrow(path);
    #[cfg(not(windows))]
    let narrowed = fs::metadata(path).and_then(|found| match owner_only(&found) {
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
/// This is for logs and other files that are written in place. The target of a symbolic link, such
/// as `/dev/stdout`, keeps its mode.
pub fn open(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(options, 0o600);
    let file = options.open(path)?;
    if !path.is_symlink() {
        narrow(path)?;
    }
    Ok(file)
}

/// Atomically and durably writes a private file, replacing any file at `path`.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    persist(written(path, bytes)?.into_temp_path(), path)
}

/// Durably renames a temporary file over `path`. On Windows, `TempPath::persist` neither accepts
/// long paths nor retries.
pub(crate) fn persist(mut temporary: TempPath, path: &Path) -> io::Result<()> {
    rename(&temporary, path)?;
    temporary.disable_cleanup(true);
    sync_directory(parent(path))
}

/// Atomically and durably writes a new private file.
///
/// Fails with [`io::ErrorKind::AlreadyExists`], and changes nothing, if `path` exists.
pub fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    match written(path, bytes)?.persist_noclobber(path) {
        Ok(_) => {}
        Err(failed) if failed.error.kind() == io::ErrorKind::AlreadyExists => {
            return Err(failed.error);
        }
        // Some file systems have neither an exclusive rename nor hard links (exFAT under FUSE).
        // On Windows, the path may be long or the file open in a virus scanner.
        Err(failed) => rename_new(failed.file.path(), path)?,
    }
    sync_directory(parent(path))
}

fn written(path: &Path, bytes: &[u8]) -> io::Result<NamedTempFile> {
    let mut file = temporary(path)?;
    file.as_file_mut().write_all(bytes)?;
    sync_all(file.as_file())?;
    Ok(file)
}

/// Creates an empty private file with a unique name beside `path`. It is removed on drop.
pub(crate) fn temporary(path: &Path) -> io::Result<NamedTempFile> {
    tempfile::Builder::new()
        .prefix(TEMPORARY)
        .suffix(".tmp")
        .make_in(parent(path), create_new)
}

/// Creates a private file to read and write.
#[cfg(not(windows))]
pub(crate) fn create_new(path: &Path) -> io::Result<File> {
    open(
        path,
        File::options().read(true).write(true).create_new(true),
    )
}

pub(crate) fn parent(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Returns the permissions without those of group and others, if there are any to remove.
#[cfg(unix)]
pub(crate) fn owner_only(found: &fs::Metadata) -> Option<fs::Permissions> {
    use std::os::unix::fs::PermissionsExt;
    let mode = found.permissions().mode();
    let is_open = (found.is_file() || found.is_dir()) && mode & 0o077 != 0;
    is_open.then(|| fs::Permissions::from_mode(mode & 0o7700))
}

#[cfg(not(unix))]
pub(crate) fn owner_only(_: &fs::Metadata) -> Option<fs::Permissions> {
    None
}
