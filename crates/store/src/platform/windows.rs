//! The file operations of Windows that std does not offer.
//!
//! Windows refuses to replace a file that is open, and to rename a directory with an open file in
//! it. Virus scanners and the search indexer open every new file for a moment, so a refused rename
//! is retried.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::OpenOptionsExt;
use std::os::windows::io::AsRawHandle;
use std::path::{Component, Path, Prefix};
use std::ptr::null_mut;
use std::time::Duration;

use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_ATTRIBUTE_HIDDEN, FILE_FLAG_BACKUP_SEMANTICS,
    FILE_FLAG_DELETE_ON_CLOSE, FILE_FLAG_OPEN_REPARSE_POINT, GetDiskFreeSpaceExW,
    GetFileInformationByHandle, MOVEFILE_REPLACE_EXISTING, MoveFileExW,
};

/// Maximum number of retries of a refused rename, and the interval between them.
const RETRIES: u32 = 100;
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Renames, replacing a file under the new name. NTFS may do so even if that file is open.
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    retried(|| fs::rename(from, to))
}

/// Renames, refusing with `AlreadyExists` if there is something under the new name.
pub(crate) fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    move_file(from, to, 0)
}

/// Renames, replacing a file under the new name only if no process has it open.
pub(crate) fn rename_over_closed(from: &Path, to: &Path) -> io::Result<()> {
    move_file(from, to, MOVEFILE_REPLACE_EXISTING)
}

fn move_file(from: &Path, to: &Path, flags: u32) -> io::Result<()> {
    let from = wide(from)?;
    let to = wide(to)?;
    // SAFETY: both paths end with a null.
    retried(|| checked(unsafe { MoveFileExW(from.as_ptr(), to.as_ptr(), flags) }))
}

#[allow(
    clippy::disallowed_methods,
    reason = "it waits for a real disk, which no run records"
)]
fn retried(rename: impl Fn() -> io::Result<()>) -> io::Result<()> {
    for _ in 0..RETRIES {
        match rename() {
            Err(error) if super::may_be_open(&error) => std::thread::sleep(RETRY_INTERVAL),
            other => return other,
        }
    }
    rename()
}

/// Creates a hidden file that cannot be opened again, and is deleted when it is closed. A file that
/// was left by a power failure is reused.
pub(super) fn create_exclusive(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).create(true).share_mode(0);
    options.attributes(FILE_ATTRIBUTE_HIDDEN);
    options.custom_flags(FILE_FLAG_DELETE_ON_CLOSE | FILE_FLAG_OPEN_REPARSE_POINT);
    options.open(path)
}

/// Returns the volume serial number and the file index.
pub(super) fn identity(path: &Path) -> Option<(u64, u64)> {
    let mut options = File::options();
    options
        .access_mode(0)
        .custom_flags(FILE_FLAG_BACKUP_SEMANTICS);
    let file = options.open(path).ok()?;
    let mut found = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the handle is open, and `found` is writable.
    checked(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &mut found) }).ok()?;
    let number = u64::from(found.nFileIndexHigh) << 32 | u64::from(found.nFileIndexLow);
    // File systems without file indices report 0 or `u64::MAX` for every file.
    (number != 0 && number != u64::MAX).then_some((found.dwVolumeSerialNumber.into(), number))
}

/// Returns the bytes available to this user on the volume of `path`.
pub(super) fn free_space(path: &Path) -> Option<u64> {
    // The name of a network share must end with a backslash.
    let directory = wide(&path.ancestors().find(|it| it.is_dir())?.join("")).ok()?;
    let mut free = 0;
    // SAFETY: the path ends with a null, and the last two results are optional.
    let status =
        unsafe { GetDiskFreeSpaceExW(directory.as_ptr(), &mut free, null_mut(), null_mut()) };
    checked(status).ok().map(|()| free)
}

/// Returns `path` with a final null and the prefix that lifts the limit of 260 characters.
pub(super) fn wide(path: &Path) -> io::Result<Vec<u16>> {
    let path = std::path::absolute(path)?;
    let (prefix, replaced) = match path.components().next() {
        Some(Component::Prefix(it)) if matches!(it.kind(), Prefix::Disk(_)) => (r"\\?\", 0),
        Some(Component::Prefix(it)) if matches!(it.kind(), Prefix::UNC(..)) => (r"\\?\UNC\", 2),
        _ => ("", 0),
    };
    let rest = path.as_os_str().encode_wide().skip(replaced);
    Ok(OsStr::new(prefix)
        .encode_wide()
        .chain(rest)
        .chain([0])
        .collect())
}

/// Converts the `BOOL` of a system call.
pub(super) fn checked(succeeded: i32) -> io::Result<()> {
    match succeeded {
        0 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_of_drives_and_shares_get_the_long_form() {
        for (path, long) in [
            ("C:/a/../b", r"\\?\C:\b"),
            (r"\\host\share\a", r"\\?\UNC\host\share\a"),
            (r"\\?\C:\a", r"\\?\C:\a"),
        ] {
            let wide = wide(Path::new(path)).unwrap();
            assert_eq!(String::from_utf16(&wide).unwrap(), format!("{long}\0"));
        }
    }

    #[test]
    fn a_rename_is_retried_only_while_a_file_may_be_open() {
        let codes = std::cell::RefCell::new([5, 32, 2].into_iter());
        let fail = || {
            Err(io::Error::from_raw_os_error(
                codes.borrow_mut().next().unwrap(),
            ))
        };
        assert_eq!(retried(fail).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
