//! [`Files`]: the handle. Its operations are in the submodules.
//!
//! The `peerglass` command prints results as they arrive, so it calls internal methods, which the
//! public ones wrap. They are **unstable**, like [`crate::internal`]. Those that are not `async`
//! block, and need a handle from [`Files::for_command`] or [`Files::operation`].

mod collecting;
mod content;
mod control;
mod discovery;
mod fetching;
pub(crate) mod keeping;
pub(crate) mod serving;
mod sharing;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use self::serving::{OwnNode, Purpose};
use crate::data_dir::{DataDir, platform_data_dir};
use crate::error::{Closed, Code, Error, While};
use crate::node::{Hooks, Launcher};
use crate::options::Options;
use crate::piped::Piped;
use crate::report::{Meter, Progress, Reporter};
use crate::stores::warn_of_lost_index;
use crate::tasks::{Pending, blocking};
use crate::text::name;
use crate::web::upload::Collector;

/// A data directory and the node that serves it.
///
/// If no process serves the directory, the handle runs a node until [`Files::close`], and commands
/// such as `peerglass list` see its shares. Otherwise the handle attaches to that process, usually
/// the daemon, and shares outlive the handle.
///
/// Clones share the node. Every operation needs a Tokio runtime, and dropping its future cancels
/// it; a cancelled fetch resumes when it is repeated. `unshare`, `retrieve`, the hashing in
/// `repair` and a request that another process has received still run to their end.
#[derive(Clone)]
pub struct Files {
    /// The data directory. Its `service` is set only within an operation, so that closing releases
    /// the node.
    pub(crate) dir: DataDir,
    launcher: Arc<Launcher>,
    mode: Mode,
    /// `None` once the handle is closed.
    state: Arc<Mutex<Option<State>>>,
}

/// The node that a handle uses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// A node that the handle runs itself.
    Own,
    /// The node that already runs on the data directory.
    Attached,
    /// No node between operations: see [`Files::for_command`].
    Command,
}

/// The resources that closing a handle releases.
#[derive(Default)]
struct State {
    node: Option<OwnNode>,
    /// The files of shared texts.
    texts: Vec<Piped>,
    /// The HTTP servers that accept uploads from browsers.
    collectors: Vec<Arc<Collector>>,
}

impl Files {
    /// Opens `dir` with the default [`Options`], and creates it if necessary.
    ///
    /// # Errors
    ///
    /// As [`Files::open_with`].
    pub async fn open(dir: impl AsRef<Path>) -> Result<Self, Error> {
        Self::open_with(dir, Options::default()).await
    }

    /// Opens `dir`, and creates it if necessary.
    ///
    /// # Errors
    ///
    /// Fails if an option is invalid, the node cannot start, or the process that serves `dir` is on
    /// another network or in another closed group.
    pub async fn open_with(dir: impl AsRef<Path>, options: Options) -> Result<Self, Error> {
        // Boxed, because the nesting of futures counts towards the caller's `recursion_limit`.
        let opening: Pending<'_, _> = Box::pin(Self::attach_or_serve(dir.as_ref(), options));
        opening.await
    }

    async fn attach_or_serve(dir: &Path, options: Options) -> Result<Self, Error> {
        let doing = || "open the data directory".to_owned();
        let path = std::path::absolute(dir).blaming_input(doing)?;
        let dir = DataDir::new(Some(&path), options.reporter.clone())?;
        let files = Self::new(dir, options, None, Mode::Attached);
        // Invalid options are an error even if another process runs the node.
        files.launcher.configure(&files.dir, None).await?;
        let Some(status) = files.blocking(Self::status_if_served).await? else {
            let server = files.serve(Purpose::Handle).await?;
            warn_of_lost_index(&files.dir);
            return Ok(server.files);
        };
        match files.mismatch(&status)? {
            Some(why) => Err(Error::new(Code::Usage, doing(), why)),
            None => Ok(files),
        }
    }

    /// Returns a handle that neither creates nor locks the `named` or the default directory. Each
    /// operation opens the store, or asks the process that has it. A relative path stays relative,
    /// as messages quote it.
    pub(crate) fn for_command(named: Option<&Path>, reporter: Reporter) -> Result<Self, Error> {
        let dir = DataDir::new(named, reporter)?;
        Ok(Self::new(dir, Options::new(), None, Mode::Command))
    }

    /// Sets how a command's handle starts nodes.
    pub(crate) fn with_nodes(self, options: Options, hooks: Arc<dyn Hooks>) -> Self {
        Self::new(self.dir, options, Some(hooks), self.mode)
    }

    /// Returns the data directory that the `peerglass` command uses by default.
    ///
    /// # Errors
    ///
    /// Fails if the environment names no home directory.
    pub fn default_dir() -> Result<PathBuf, Error> {
        platform_data_dir()
    }

    /// Returns a clone whose operations call `callback`, on any thread, as they progress. Work that
    /// another process does reports no progress.
    #[must_use]
    pub fn with_progress(&self, callback: impl Fn(Progress) + Send + Sync + 'static) -> Self {
        let callback = Arc::new(callback);
        let begin = move |_, _| -> Meter {
            let callback = Arc::clone(&callback);
            Box::new(move |progress| callback(progress))
        };
        let mut files = self.clone();
        files.dir.reporter = files.dir.reporter.with_meters(begin);
        files
    }

    /// Returns the absolute path of the data directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns whether another process runs the node.
    #[must_use]
    pub fn is_attached(&self) -> bool {
        self.mode == Mode::Attached
    }

    fn new(dir: DataDir, options: Options, hooks: Option<Arc<dyn Hooks>>, mode: Mode) -> Self {
        Self {
            launcher: Arc::new(Launcher::new(dir.clone(), options, hooks)),
            dir,
            mode,
            state: Arc::new(Mutex::new(Some(State::default()))),
        }
    }

    /// Runs a blocking operation, which is cancelled when the future is dropped. A command's handle
    /// runs it on the calling thread instead.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (files, _guard) = self.operation()?;
        match self.mode {
            // The database panics on a corrupt index, which the program catches and explains.
            Mode::Command => work(&files),
            _ => blocking(move || work(&files)).await,
        }
    }

    /// Returns the handle for one operation. Dropping the guard cancels its blocking parts.
    fn operation(&self) -> Result<(Self, watch::Sender<()>), Error> {
        let mut files = self.clone();
        let (reporter, guard) = self.dir.reporter.cancellable();
        files.dir = self.dir_with_node()?;
        files.dir.reporter = reporter;
        Ok((files, guard))
    }

    fn dir_with_node(&self) -> Result<DataDir, Error> {
        let mut dir = self.dir.clone();
        let state = self.state();
        let doing = || format!("use {}", name(self.dir()));
        let state = state.as_ref().ok_or(Closed).while_doing(doing)?;
        dir.service = state.node.as_ref().map(|node| Arc::clone(&node.service));
        Ok(dir)
    }

    fn state(&self) -> MutexGuard<'_, Option<State>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Files {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Files")
            .field("dir", &self.dir())
            .field("is_attached", &self.is_attached())
            .finish_non_exhaustive()
    }
}

fn push_to<T>(all: &mut Vec<T>) -> impl FnMut(T) -> Result<(), Error> {
    |one| {
        all.push(one);
        Ok(())
    }
}

/// Returns the result of an operation on one item.
fn single<T>(mut results: Vec<T>) -> Result<T, Error> {
    results
        .pop()
        .ok_or_else(|| Error::new(Code::Failed, "finish", "the node returned no result"))
}
