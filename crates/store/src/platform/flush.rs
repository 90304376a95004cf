//! Makes files and names durable.
//!
//! | system | one file | many files |
//! |---|---|---|
//! | Linux | `fsync` | `syncfs` |
//! | macOS | `F_FULLFSYNC`, which also empties the drive's cache | `fsync` for each, then one `F_FULLFSYNC` |
//! | Windows | `FlushFileBuffers`, which needs write access | the same for each |

use std::fs::File;
use std::io;
use std::path::Path;

/// Makes a file or directory durable that another program may have written. On Windows, a file
/// that is read-only or in use cannot be flushed, and is skipped.
pub fn flush_path(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return sync_directory(path);
    }
    match open_for_sync(path) {
        Err(error) if super::may_be_open(&error) => Ok(()),
        file => sync_all(&file?),
    }
}

/// Makes a file durable. On Windows it must be open for writing.
pub fn sync_all(file: &File) -> io::Result<()> {
    or_fsync(file, file.sync_all())
}

/// As [`sync_all`], but may leave out times and permissions.
pub(crate) fn sync_data(file: &File) -> io::Result<()> {
    or_fsync(file, file.sync_data())
}

/// Falls back to `fsync` if the flush is unsupported. On macOS std uses `F_FULLFSYNC`, which
/// network file systems may lack.
fn or_fsync(file: &File, synced: io::Result<()>) -> io::Result<()> {
    #[cfg(target_vendor = "apple")]
    {
        use rustix::io::Errno;
        let errno = synced.as_ref().err().and_then(Errno::from_io_error);
        if matches!(errno, Some(Errno::NOTSUP | Errno::NOTTY | Errno::INVAL)) {
            return Ok(rustix::fs::fsync(file)?);
        }
    }
    let _ = file;
    synced
}

/// Opens a file with the access that a flush needs.
pub(crate) fn open_for_sync(path: &Path) -> io::Result<File> {
    File::options().read(true).write(cfg!(windows)).open(path)
}

/// Flushes one of several files on a disk. All are durable once the last is flushed.
pub(crate) fn sync_in_batch(file: &File, is_last: bool) -> io::Result<()> {
    #[cfg(target_vendor = "apple")]
    if !is_last {
        return Ok(rustix::fs::fsync(file)?);
    }
    let _ = is_last;
    sync_all(file)
}

/// Makes renames and new names in a directory durable.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    if cfg!(unix) {
        return sync_all(&File::open(path)?);
    }
    // Windows does not promise that a directory can be flushed.
    let opened = super::or_directory(File::options().write(true)).open(path);
    let _ = opened.and_then(|directory| directory.sync_all());
    Ok(())
}

/// Flushes a whole file system at once. `disk` is any file or directory on it, opened before the
/// writes. Returns `false` if the system cannot guarantee that; each file must then be flushed
/// separately.
pub(crate) fn sync_disk(disk: &File) -> io::Result<bool> {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    {
        /// The magic number of FUSE, whose file systems receive flushes only for single files.
        const FUSE: i64 = 0x6573_5546;
        #[allow(clippy::useless_conversion, reason = "it is shorter on some systems")]
        let is_fuse = |disk: rustix::fs::StatFs| i64::from(disk.f_type) == FUSE;
        if rustix::fs::fstatfs(disk).is_ok_and(|disk| !is_fuse(disk)) {
            rustix::fs::syncfs(disk)?;
            return Ok(true);
        }
    }
    let _ = disk;
    Ok(false)
}
