//! [`Folder`]: where uploads are written, within the limits on file count and free space.
//!
//! A file is written under a hidden name, flushed, and then renamed to a free name. Nothing is
//! reserved before that, so a stalled upload holds no quota that other uploads could use.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use peerglass_node::blocking;
use peerglass_store::internal::{flush_path, free_space, sync_all};
use tempfile::TempPath;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::{JoinHandle, spawn_blocking};

use super::options::{CollectOptions, Upload};
use super::refusal::Refusal;
use crate::web::names::{numbered, portable};

/// The prefix of an unfinished file's name. No finished file's name begins with a dot.
const UNFINISHED: &str = ".peerglass-upload-";
/// The maximum length of a name in bytes, on most disks.
const LONGEST_NAME: usize = 255;
/// The bytes after which a flush begins in the background, so that the last one is short.
const FLUSH: u64 = 32 << 20;

pub(super) struct Folder {
    pub(super) path: PathBuf,
    pub(super) limits: CollectOptions,
    /// The channel for finished files; `None` once the folder is closed. Its lock orders the
    /// renames.
    finished: Mutex<Option<UnboundedSender<Upload>>>,
    /// The number of files saved so far.
    files: AtomicU64,
    /// The bytes that are being written, which the free space may not show yet.
    writing: AtomicU64,
}

impl Folder {
    /// Creates the folder if necessary, and removes what killed processes have left in it.
    pub(super) fn open(
        path: &Path,
        limits: CollectOptions,
        finished: UnboundedSender<Upload>,
    ) -> io::Result<Self> {
        let path = std::path::absolute(path)?;
        fs::create_dir_all(&path).map_err(|why| match why.kind() {
            ErrorKind::AlreadyExists => io::Error::other("it is a file: name a folder"),
            _ => why,
        })?;
        sweep(&path);
        // Detect a read-only folder now, rather than on the first upload.
        create_unfinished(&path)?;
        Ok(Self {
            path,
            limits,
            finished: Mutex::new(Some(finished)),
            files: AtomicU64::new(0),
            writing: AtomicU64::new(0),
        })
    }

    /// Closes the folder, so that no further upload is renamed into place. It blocks.
    pub(super) fn close(&self) {
        *self.finished() = None;
    }

    /// Returns the number of files that may still arrive.
    pub(super) fn files_left(&self) -> u64 {
        self.limits.max_files - self.files.load(Ordering::SeqCst)
    }

    /// Checks that one more file of this size is within the limits. It blocks.
    pub(super) fn admit(&self, bytes: u64) -> Result<(), Refusal> {
        self.check_file_count()?;
        self.check_space(bytes)
    }

    fn check_file_count(&self) -> Result<(), Refusal> {
        match self.files_left() {
            0 => Err(Refusal::TooMany(self.limits.max_files)),
            _ => Ok(()),
        }
    }

    fn check_space(&self, bytes: u64) -> Result<(), Refusal> {
        let min_free = self.limits.min_free;
        // Report a missing folder as such, and not as a lack of space.
        self.path.metadata()?;
        match free_space(&self.path).is_some_and(|free| free >= min_free.saturating_add(bytes)) {
            true => Ok(()),
            false => Err(Refusal::NoSpace(min_free)),
        }
    }

    fn append(&self, mut file: &File, chunk: &[u8]) -> Result<(), Refusal> {
        let bytes = chunk.len() as u64;
        let others = self.writing.fetch_add(bytes, Ordering::SeqCst);
        let checked = self.check_space(others + bytes);
        let written = checked.and_then(|()| Ok(file.write_all(chunk)?));
        self.writing.fetch_sub(bytes, Ordering::SeqCst);
        written
    }

    /// Renames a complete file into place, and reports it.
    fn commit(
        &self,
        file: TempPath,
        wanted: &str,
        from: IpAddr,
        bytes: u64,
    ) -> Result<Upload, Refusal> {
        let finished = self.finished();
        let finished = finished.as_ref().ok_or(Refusal::Closed)?;
        self.check_file_count()?;
        let name = rename_to_free(file, &self.path, &file_name(wanted))?;
        self.files.fetch_add(1, Ordering::SeqCst);
        let upload = Upload {
            path: self.path.join(&name).to_string_lossy().into_owned(),
            name,
            bytes,
            address: from.to_string(),
        };
        let flushed = flush_path(&self.path);
        // The file stays even if the handle has been dropped.
        let _ = finished.send(upload.clone());
        Ok(flushed.map(|()| upload)?)
    }

    fn finished(&self) -> MutexGuard<'_, Option<UnboundedSender<Upload>>> {
        self.finished.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A file that is arriving. Dropping it deletes it.
pub(super) struct Unfinished {
    folder: Arc<Folder>,
    file: Arc<File>,
    path: TempPath,
    bytes: u64,
    /// The latest flush.
    flush: Option<JoinHandle<io::Result<()>>>,
    /// The value of `bytes` when the last flush began.
    flushed: u64,
}

impl Unfinished {
    pub(super) async fn create(folder: &Arc<Folder>) -> Result<Self, Refusal> {
        let folder = Arc::clone(folder);
        blocking(move || {
            folder.admit(0)?;
            let (file, path) = create_unfinished(&folder.path)?;
            Ok(Self {
                folder,
                file: Arc::new(file),
                path,
                bytes: 0,
                flush: None,
                flushed: 0,
            })
        })
        .await
    }

    pub(super) async fn append(&mut self, chunk: Bytes) -> Result<(), Refusal> {
        self.bytes += chunk.len() as u64;
        let folder = Arc::clone(&self.folder);
        let file = Arc::clone(&self.file);
        blocking(move || folder.append(&file, &chunk)).await?;
        if self.bytes - self.flushed >= FLUSH {
            self.begin_flush().await?;
        }
        Ok(())
    }

    /// Makes the file durable, and gives it a name based on the sender's `wanted` name.
    pub(super) async fn finish(mut self, wanted: String, from: IpAddr) -> Result<Upload, Refusal> {
        self.begin_flush().await?;
        self.end_flush().await?;
        blocking(move || self.folder.commit(self.path, &wanted, from, self.bytes)).await
    }

    async fn begin_flush(&mut self) -> io::Result<()> {
        self.end_flush().await?;
        let file = Arc::clone(&self.file);
        self.flush = Some(spawn_blocking(move || sync_all(&file)));
        self.flushed = self.bytes;
        Ok(())
    }

    /// Waits for the running flush. The OS reports a failed write to only one flush, so every
    /// result must be read.
    async fn end_flush(&mut self) -> io::Result<()> {
        match self.flush.take() {
            Some(flush) => flush.await?,
            None => Ok(()),
        }
    }
}

/// Returns the last component of a sender's path, as a name that is not hidden. A hidden file could
/// be one that other programs execute, such as `.profile`.
fn file_name(wanted: &str) -> String {
    let name = wanted.rsplit(['/', '\\']).find(|it| !it.is_empty());
    let name = portable(name.unwrap_or("file"));
    match name.starts_with('.') {
        true => format!("_{name}"),
        false => name,
    }
}

/// Creates a file with the usual permissions. Its lock tells [`sweep`] that it is in use.
fn create_unfinished(folder: &Path) -> io::Result<(File, TempPath)> {
    let mut builder = tempfile::Builder::new();
    let builder = builder.prefix(UNFINISHED).suffix(".part");
    let file = builder.make_in(folder, |path| File::create_new(path))?;
    // Where files cannot be locked, `sweep` cannot lock them either, and leaves them.
    let _ = file.as_file().try_lock();
    Ok(file.into_parts())
}

fn sweep(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(UNFINISHED)
            && entry.file_type().is_ok_and(|kind| kind.is_file())
            && File::open(entry.path()).is_ok_and(|file| file.try_lock().is_ok())
        {
            // The next sweep retries anything that cannot be removed.
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Renames `file` to the first unused numbered form of `wanted`, and returns that name.
fn rename_to_free(mut file: TempPath, folder: &Path, wanted: &str) -> io::Result<String> {
    for name in numbered(wanted, LONGEST_NAME) {
        let path = folder.join(&name);
        file = match file.persist_noclobber(&path) {
            Ok(()) => return Ok(name),
            Err(failed) if path.symlink_metadata().is_ok() => failed.path,
            Err(failed) if failed.error.kind() == ErrorKind::AlreadyExists => failed.path,
            // Some disks, such as memory sticks, cannot check and rename in one step.
            Err(failed) => return Ok(failed.path.persist(&path).map(|()| name)?),
        };
    }
    Err(ErrorKind::AlreadyExists.into())
}
