//! Platform differences: renames and locks on Windows, threads and file reads in browsers.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parquet::errors::ParquetError;
use parquet::file::reader::{ChunkReader, Length};

const ACCESS_DENIED: i32 = 5;
const SHARING_VIOLATION: i32 = 32;
/// Maximum number of retries of a refused rename, and the interval between them.
const RETRIES: u32 = 100;
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Whether a thread can be started.
pub(crate) const HAS_THREADS: bool = !cfg!(target_family = "wasm");

/// An input for the Parquet reader.
#[derive(Clone, Debug)]
pub(crate) enum Readable {
    File(Arc<File>),
    Memory(Bytes),
}

pub(crate) fn readable(path: &Path) -> io::Result<Readable> {
    // The Parquet reader calls `File::try_clone`, which WebAssembly lacks.
    Ok(match cfg!(target_family = "wasm") {
        true => Readable::Memory(fs::read(path)?.into()),
        false => Readable::File(File::open(path)?.into()),
    })
}

impl Length for Readable {
    fn len(&self) -> u64 {
        match self {
            Self::File(file) => file.len(),
            Self::Memory(bytes) => Length::len(bytes),
        }
    }
}

impl ChunkReader for Readable {
    type T = Box<dyn Read>;

    fn get_read(&self, start: u64) -> Result<Self::T, ParquetError> {
        Ok(match self {
            Self::File(file) => Box::new(file.get_read(start)?),
            Self::Memory(bytes) => Box::new(bytes.get_read(start)?),
        })
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes, ParquetError> {
        match self {
            Self::File(file) => file.get_bytes(start, length),
            Self::Memory(bytes) => bytes.get_bytes(start, length),
        }
    }
}

/// Renames, replacing a file under the new name. Windows may refuse while a reader or a virus
/// scanner has either file open, so it is retried there.
#[allow(clippy::disallowed_methods, reason = "the wait changes no record")]
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    let may_be_open =
        |code| cfg!(windows) && matches!(code, Some(ACCESS_DENIED | SHARING_VIOLATION));
    for _ in 0..RETRIES {
        match fs::rename(from, to) {
            Err(error) if may_be_open(error.raw_os_error()) => std::thread::sleep(RETRY_INTERVAL),
            other => return other,
        }
    }
    Err(io::Error::new(
        io::ErrorKind::PermissionDenied,
        "it is write-protected or open in another program: close it, or choose another name",
    ))
}

/// Locks the folder for this run. Returns `None` if the system does not support that.
#[cfg(not(windows))]
pub(crate) fn lock(folder: &Path) -> io::Result<Option<File>> {
    let Ok(folder) = File::open(folder) else {
        return Ok(None);
    };
    match folder.try_lock() {
        Ok(()) => Ok(Some(folder)),
        Err(fs::TryLockError::Error(_)) => Ok(None),
        Err(fs::TryLockError::WouldBlock) => Err(busy()),
    }
}

/// Windows cannot lock a folder, so a file in it is held open without sharing.
#[cfg(windows)]
pub(crate) fn lock(folder: &Path) -> io::Result<Option<File>> {
    use std::os::windows::fs::OpenOptionsExt;
    const DELETE_ON_CLOSE: u32 = 0x0400_0000;
    let mut options = File::options();
    options.write(true).create(true).share_mode(0);
    match options
        .custom_flags(DELETE_ON_CLOSE)
        .open(folder.join(".lock"))
    {
        Err(error) if error.raw_os_error() == Some(SHARING_VIOLATION) => Err(busy()),
        opened => Ok(opened.ok()),
    }
}

fn busy() -> io::Error {
    io::Error::new(
        io::ErrorKind::ResourceBusy,
        "another run is being recorded into it: wait for its end, or choose another directory",
    )
}
