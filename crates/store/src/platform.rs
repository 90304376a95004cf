//! File operations that differ between operating systems, or that std does not offer.

#[cfg(windows)]
pub(crate) mod acl;
mod flush;
mod lock;
pub(crate) mod names;
#[cfg(windows)]
mod windows;

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

pub use flush::{flush_path, sync_all};
pub(crate) use flush::{open_for_sync, sync_data, sync_directory, sync_disk, sync_in_batch};
pub use lock::Lock;
#[cfg(windows)]
pub(crate) use windows::{rename, rename_new, rename_over_closed};

/// Opens a file for reading. A pipe that took a file's place does not block the caller.
pub(crate) fn open_for_reading(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::custom_flags(
        &mut options,
        rustix::fs::OFlags::NONBLOCK.bits() as i32,
    );
    options.open(path)
}

/// Opens a file or directory to lock it or to set its times and permissions, refusing to go through
/// a symbolic link in its place.
pub(crate) fn open_no_follow(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    #[cfg(windows)]
    {
        use windows_sys::Win32::Storage::FileSystem::{
            FILE_READ_ATTRIBUTES, FILE_WRITE_ATTRIBUTES,
        };
        let access = FILE_READ_ATTRIBUTES | FILE_WRITE_ATTRIBUTES;
        std::os::windows::fs::OpenOptionsExt::access_mode(&mut options, access);
    }
    open_unless_link(or_directory(options.read(true)), path)
}

/// Lets `options` open a directory too, which needs a flag on Windows.
fn or_directory(options: &mut OpenOptions) -> &mut OpenOptions {
    #[cfg(windows)]
    std::os::windows::fs::OpenOptionsExt::custom_flags(
        options,
        windows_sys::Win32::Storage::FileSystem::FILE_FLAG_BACKUP_SEMANTICS,
    );
    options
}

/// Opens or creates a file to read and write, refusing to go through a symbolic link in its place.
/// A file of the user's own that was made read-only becomes writable for its owner.
pub(crate) fn open_for_writing(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.create(true);
    match open_with(&mut options, path) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied && make_writable(path) => {
            open_with(&mut options, path)
        }
        other => other,
    }
}

/// Creates a file to read and write. Refuses with `AlreadyExists` if the path exists.
pub(crate) fn create_for_writing(path: &Path) -> io::Result<File> {
    open_with(OpenOptions::new().create_new(true), path)
}

fn open_with(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    open_unless_link(options.read(true).write(true).truncate(false), path)
}

fn open_unless_link(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    // The flag that Windows has for this would also bypass cloud storage and deduplication.
    if cfg!(windows) && path.is_symlink() {
        return Err(io::Error::new(
            ErrorKind::AlreadyExists,
            "it is a symbolic link",
        ));
    }
    #[cfg(unix)]
    {
        let flags = rustix::fs::OFlags::NOFOLLOW | rustix::fs::OFlags::NONBLOCK;
        std::os::unix::fs::OpenOptionsExt::custom_flags(options, flags.bits() as i32);
    }
    options.open(path)
}

fn make_writable(path: &Path) -> bool {
    #[cfg(unix)]
    return path.symlink_metadata().is_ok_and(|found| {
        use std::os::unix::fs::PermissionsExt;
        let mode = found.permissions().mode();
        found.is_file()
            && mode & 0o200 == 0
            && std::fs::set_permissions(path, PermissionsExt::from_mode(mode | 0o200)).is_ok()
    });
    #[cfg(not(unix))]
    {
        let _ = path;
        false
    }
}

/// Opens an existing file for direct I/O, which bypasses the page cache. Lack of support in the
/// file system may show only at the first write.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn open_direct(path: &Path) -> io::Result<File> {
    let flags =
        rustix::fs::OFlags::DIRECT | rustix::fs::OFlags::NOFOLLOW | rustix::fs::OFlags::NONBLOCK;
    std::os::unix::fs::OpenOptionsExt::custom_flags(
        OpenOptions::new().write(true),
        flags.bits() as i32,
    )
    .open(path)
}

/// Always fails: direct I/O is not supported on this platform.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) fn open_direct(_: &Path) -> io::Result<File> {
    Err(ErrorKind::Unsupported.into())
}

/// Fills `buffer` with exactly `length` bytes from `offset`, without writing zeroes into it first.
#[cfg(unix)]
pub(crate) fn read_exact_at(
    file: &File,
    buffer: &mut Vec<u8>,
    length: usize,
    offset: u64,
) -> io::Result<()> {
    buffer.clear();
    buffer.reserve_exact(length);
    while buffer.len() < length {
        // The allocator may have reserved more than requested; read only `length` bytes.
        let wanted = length - buffer.len();
        let at = offset + buffer.len() as u64;
        let read = if buffer.capacity() - buffer.len() == wanted {
            rustix::io::pread(file, rustix::buffer::spare_capacity(buffer), at)
        } else {
            pread_part(file, buffer, wanted, at)
        };
        match read {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[cfg(unix)]
fn pread_part(
    file: &File,
    buffer: &mut Vec<u8>,
    wanted: usize,
    at: u64,
) -> rustix::io::Result<usize> {
    let before = buffer.len();
    buffer.resize(before + wanted, 0);
    let read = rustix::io::pread(file, &mut buffer[before..], at);
    buffer.truncate(before + read.unwrap_or(0));
    read
}

/// Writes all of `bytes` at `offset`.
#[cfg(unix)]
pub(crate) fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    std::os::unix::fs::FileExt::write_all_at(file, bytes, offset)
}

/// Fills `buffer` with exactly `length` bytes from `offset`. Threads share the file's position, so
/// each read passes its own offset.
#[cfg(windows)]
pub(crate) fn read_exact_at(
    file: &File,
    buffer: &mut Vec<u8>,
    length: usize,
    offset: u64,
) -> io::Result<()> {
    use std::os::windows::fs::FileExt;
    buffer.resize(length, 0);
    let mut filled = 0;
    while filled < length {
        let read = file.seek_read(&mut buffer[filled..], offset + filled as u64);
        let Ok(count @ 1..) = read else {
            buffer.truncate(filled);
            return read.and(Err(ErrorKind::UnexpectedEof.into()));
        };
        filled += count;
    }
    Ok(())
}

/// Fills `buffer` with exactly `length` bytes from `offset`.
#[cfg(not(any(unix, windows)))]
pub(crate) fn read_exact_at(
    file: &File,
    buffer: &mut Vec<u8>,
    length: usize,
    offset: u64,
) -> io::Result<()> {
    use std::io::{Read, Seek, SeekFrom};
    buffer.clear();
    let mut file = file.try_clone()?;
    file.seek(SeekFrom::Start(offset))?;
    file.take(length as u64).read_to_end(buffer)?;
    if buffer.len() == length {
        Ok(())
    } else {
        Err(ErrorKind::UnexpectedEof.into())
    }
}

/// Writes all of `bytes` at `offset`.
#[cfg(windows)]
pub(crate) fn write_all_at(file: &File, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
    while !bytes.is_empty() {
        let written = std::os::windows::fs::FileExt::seek_write(file, bytes, offset)?;
        bytes = &bytes[written..];
        offset += written as u64;
    }
    Ok(())
}

/// Writes all of `bytes` at `offset`.
#[cfg(not(any(unix, windows)))]
pub(crate) fn write_all_at(_: &File, _: &[u8], _: u64) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// Returns the bytes of a file name or link target, or `None` if it has no portable encoding.
pub(crate) fn name_bytes(name: &OsStr) -> Option<Vec<u8>> {
    #[cfg(unix)]
    return Some(std::os::unix::ffi::OsStrExt::as_bytes(name).to_vec());
    #[cfg(not(unix))]
    return name.to_str().map(|name| name.as_bytes().to_vec());
}

/// Converts bytes back to a file name: the inverse of `name_bytes`.
pub(crate) fn name_from_bytes(name: &[u8]) -> Option<OsString> {
    #[cfg(unix)]
    return Some(<OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(name).to_owned());
    #[cfg(not(unix))]
    return std::str::from_utf8(name).ok().map(OsString::from);
}

/// Returns the absolute path of the file that `path` is or links to.
pub(crate) fn resolve(path: &Path) -> io::Result<PathBuf> {
    // Not every Windows volume supports canonical paths.
    match cfg!(windows) && !path.is_symlink() {
        true => std::path::absolute(path),
        false => path.canonicalize(),
    }
}

/// Returns whether the file with metadata `found` has allocated blocks, not only holes.
#[cfg(unix)]
pub(crate) fn holds_data(_path: &Path, found: &Metadata) -> bool {
    std::os::unix::fs::MetadataExt::blocks(found) > 0
}

/// Returns whether the file at `path` has a non-zero byte. Zeroes stand in for holes here.
#[cfg(not(unix))]
pub(crate) fn holds_data(path: &Path, _found: &Metadata) -> bool {
    let bytes = File::open(path).map(|file| io::Read::bytes(io::BufReader::new(file)));
    !bytes.is_ok_and(|mut bytes| bytes.all(|byte| matches!(byte, Ok(0))))
}

/// Returns the device and inode numbers, or their equivalent, of the file with metadata `found` at
/// `path`. Returns `None` if the system has none.
pub(crate) fn identity(path: &Path, found: &Metadata) -> Option<(u64, u64)> {
    let _ = (path, found);
    #[cfg(unix)]
    return {
        use std::os::unix::fs::MetadataExt;
        Some((found.dev(), found.ino()))
    };
    #[cfg(windows)]
    return windows::identity(path).filter(|_| !found.is_symlink());
    #[cfg(not(any(unix, windows)))]
    None
}

/// Returns what distinguishes the entry at `path` from another of the same name, and survives a
/// rename: its inode number and creation time. Returns `None` if the file system has none.
#[must_use]
pub fn lasting_identity(path: &Path) -> Option<Vec<u8>> {
    let found = path.symlink_metadata().ok()?;
    let (device, number) = identity(path, &found)?;
    let mut bytes = number.to_be_bytes().to_vec();
    // On Windows, a new file inherits the creation time of a just-deleted file of the same name.
    if !cfg!(windows) {
        let created = found.created().ok()?.duration_since(std::time::UNIX_EPOCH);
        bytes.extend(created.ok()?.as_nanos().to_be_bytes());
    }
    // The roots of two disks have the same number, and often the same time.
    #[cfg(target_os = "linux")]
    if number <= 2 && crate::paths::is_mount_point(path) {
        let disk = rustix::fs::statvfs(path).ok()?.f_fsid;
        // FAT has only the number of its device, which the next stick gets too.
        bytes.extend((disk != device).then_some(disk)?.to_be_bytes());
    }
    if cfg!(windows) && path.parent().is_none() {
        bytes.extend(device.to_be_bytes());
    }
    Some(bytes)
}

/// Returns what distinguishes two mounts of one disk, if the system has that.
pub(crate) fn mount_id(path: &Path) -> Option<u64> {
    let _ = path;
    #[cfg(target_os = "linux")]
    return {
        use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
        let found = statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID);
        found.ok().map(|it| it.stx_mnt_id)
    };
    #[cfg(not(target_os = "linux"))]
    None
}

/// Returns whether `path` belongs to none of this user, the owner of its directory and the owner of
/// `copy`. In a directory such as `/tmp`, anyone can create it.
pub(crate) fn is_planted(path: &Path, copy: &Path) -> bool {
    let _ = (path, copy);
    #[cfg(unix)]
    return {
        let owner = |path: &Path| Some(std::os::unix::fs::MetadataExt::uid(&path.metadata().ok()?));
        let user = rustix::process::geteuid().as_raw();
        ![Some(user), path.parent().and_then(owner), owner(copy)].contains(&owner(path))
    };
    #[cfg(not(unix))]
    false
}

/// Whether Windows refused because the file is open without sharing, or locked.
pub(crate) fn is_in_use(error: &io::Error) -> bool {
    const SHARING_VIOLATION: i32 = 32;
    const LOCK_VIOLATION: i32 = 33;
    cfg!(windows)
        && matches!(
            error.raw_os_error(),
            Some(SHARING_VIOLATION | LOCK_VIOLATION)
        )
}

/// Like [`is_in_use`], but also true for "access denied", which Windows reports for open files too.
pub(crate) fn may_be_open(error: &io::Error) -> bool {
    is_in_use(error) || cfg!(windows) && error.kind() == ErrorKind::PermissionDenied
}

/// Returns a safe maximum length in bytes for names in this directory. Some file systems count
/// characters instead.
pub(crate) fn longest_name(directory: &Path) -> usize {
    const USUAL: usize = 255;
    #[cfg(unix)]
    return rustix::fs::statvfs(directory)
        .ok()
        .and_then(|disk| usize::try_from(disk.f_namemax).ok())
        .filter(|longest| (1..USUAL).contains(longest))
        .unwrap_or(USUAL);
    #[cfg(not(unix))]
    {
        let _ = directory;
        USUAL
    }
}

/// Returns whether the file system at `path` is known to stamp every change of a file with a time
/// that programs cannot set, by this machine's clock. FAT, Windows and network file systems do not.
pub(crate) fn has_reliable_times(path: &Path) -> bool {
    let _ = path;
    #[cfg(any(target_os = "linux", target_os = "android"))]
    return {
        // ext2 to ext4, XFS, Btrfs, ZFS, F2FS, tmpfs and overlayfs: see statfs(2).
        const KNOWN: [u32; 7] = [
            0xef53,
            0x5846_5342,
            0x9123_683e,
            0x2fc1_2fc1,
            0xf2f5_2010,
            0x0102_1994,
            0x794c_7630,
        ];
        rustix::fs::statfs(path).is_ok_and(|disk| KNOWN.contains(&(disk.f_type as u32)))
    };
    #[cfg(target_vendor = "apple")]
    return rustix::fs::statfs(path)
        .is_ok_and(|disk| disk.f_fstypename.map(|it| it as u8).starts_with(b"apfs\0"));
    #[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
    false
}

/// Returns the free space at `path` in bytes, if the system reports it.
#[must_use]
pub fn free_space(path: &Path) -> Option<u64> {
    #[cfg(unix)]
    return rustix::fs::statvfs(path)
        .ok()
        .map(|stat| stat.f_bavail.saturating_mul(stat.f_frsize));
    #[cfg(windows)]
    return windows::free_space(path);
    #[cfg(not(any(unix, windows)))]
    {
        let _ = path;
        None
    }
}

/// Returns the number of bytes allocated to a file on disk.
pub(crate) fn allocated(file: &File) -> u64 {
    let Ok(metadata) = file.metadata() else {
        return 0;
    };
    #[cfg(unix)]
    return std::os::unix::fs::MetadataExt::blocks(&metadata).saturating_mul(512);
    #[cfg(not(unix))]
    return metadata.len();
}

/// Renames, replacing a file under the new name.
#[cfg(not(windows))]
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::rename(from, to)
}

/// Renames, refusing with `AlreadyExists` if there is something under the new name.
#[cfg(not(windows))]
pub(crate) fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    #[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        use rustix::io::Errno;
        match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
            // Some file systems do not support the flag.
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {}
            other => return Ok(other?),
        }
    }
    if to.symlink_metadata().is_ok() {
        return Err(ErrorKind::AlreadyExists.into());
    }
    std::fs::rename(from, to)
}

/// Makes a symbolic link on Unix. On Windows that takes a privilege, and a sender's link to
/// `\\host\share` would make the system log in to that host.
pub(crate) fn symlink(target: &OsStr, at: &Path) -> io::Result<()> {
    #[cfg(unix)]
    return std::os::unix::fs::symlink(target, at);
    #[cfg(not(unix))]
    return Err(io::Error::new(
        ErrorKind::Unsupported,
        format!(
            "symbolic links are not created on this system: copy {} to {} instead",
            target.display(),
            at.display()
        ),
    ));
}
