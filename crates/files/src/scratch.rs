//! [`Scratch`]: a private temporary directory that is removed even if the process is killed.
//!
//! | the process | the directory is removed by |
//! |---|---|
//! | ends | `Drop` |
//! | is killed | a shell that waits for the end of a pipe from this process |
//! | dies with that shell, as in a power cut | [`sweep`], which finds its lock free |
//!
//! The shell needs Unix.

use std::fs::{self, TryLockError};
use std::io;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use peerglass_store::internal::Lock;
use tempfile::TempDir;

/// The name prefix of these directories.
const PREFIX: &str = "peerglass-pipe-";

/// A directory that only its owner can open.
#[derive(Debug)]
pub(crate) struct Scratch {
    // Fields are dropped in this order.
    directory: TempDir,
    _lock: Option<Lock>,
    _cleanup: Option<CleanupProcess>,
}

impl Scratch {
    /// Creates a directory in `parent`.
    pub(crate) fn new(parent: &Path) -> io::Result<Self> {
        let mut builder = tempfile::Builder::new();
        builder.prefix(PREFIX);
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        loop {
            let directory = builder.tempdir_in(std::path::absolute(parent)?)?;
            // Where directories cannot be locked, `sweep` cannot lock them either, and leaves them.
            let lock = match Lock::at(directory.path()) {
                // Another process's `sweep` is removing it.
                Err(TryLockError::WouldBlock) => continue,
                lock => lock.ok(),
            };
            #[cfg(windows)]
            peerglass_store::private::narrow(directory.path())?;
            // Another process's `sweep` may have removed it before it was locked.
            if directory.path().is_dir() {
                return Ok(Self {
                    _cleanup: CleanupProcess::start(directory.path()),
                    _lock: lock,
                    directory,
                });
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }
}

/// Returns whether `path` has the name of a [`Scratch`].
pub(crate) fn is_scratch(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.as_encoded_bytes().starts_with(PREFIX.as_bytes())
}

/// Removes the directories in `parent` whose processes have died.
pub(crate) fn sweep(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let path = entry.path();
        if is_scratch(&path)
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && let Ok(_lock) = Lock::at(&path)
        {
            // The next command retries anything that cannot be removed.
            let _ = fs::remove_dir_all(&path);
        }
    }
}

/// A shell that removes a directory when its standard input is closed.
#[derive(Debug)]
struct CleanupProcess(Child);

impl CleanupProcess {
    fn start(directory: &Path) -> Option<Self> {
        const SCRIPT: &str = r#"trap '' HUP INT TERM; read -r line; rm -rf -- "$1""#;
        if !cfg!(unix) {
            return None;
        }
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT, "peerglass"]).arg(directory);
        shell.current_dir("/").stdin(Stdio::piped());
        shell.stdout(Stdio::null()).stderr(Stdio::null());
        // A signal for the whole pipeline must not reach this shell.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut shell, 0);
        shell.spawn().ok().map(Self)
    }
}

impl Drop for CleanupProcess {
    fn drop(&mut self) {
        // The directory is gone already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_removes_only_scratch_directories_without_an_owner() {
        let parent = tempfile::tempdir().unwrap();
        let live = Scratch::new(parent.path()).unwrap();
        let [dead, other] = [&format!("{PREFIX}x"), "other"].map(|name| parent.path().join(name));
        for directory in [&dead, &other] {
            fs::create_dir(directory).unwrap();
            fs::write(directory.join("file"), "x").unwrap();
        }
        std::os::unix::fs::symlink(&other, parent.path().join(format!("{PREFIX}link"))).unwrap();
        sweep(parent.path());
        assert!(live.path().is_dir() && other.join("file").exists() && !dead.exists());
    }
}
