//! [`GetOptions`]: the options of a fetch.

use std::time::Duration;

use crate::error::{Code, Error};

/// Options for [`Files::get_with`](crate::Files::get_with) and
/// [`Files::retrieve`](crate::Files::retrieve).
#[derive(Clone, Debug, Default)]
pub struct GetOptions {
    pub(crate) overwrite: bool,
    /// Whether to update an earlier download at the target to this version, keeping local changes.
    pub(crate) update: bool,
    /// The paths and patterns to fetch; empty for everything.
    pub(crate) only: Vec<String>,
    /// Whether to hand the download to the running node: see [`GetOptions::keep`].
    pub(crate) keep: bool,
    pub(crate) seeding: Option<Seeding>,
    /// The maximum number of missing entries that an error names; `None` for all.
    pub(crate) max_named: Option<usize>,
}

impl GetOptions {
    /// Returns the defaults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets whether to replace existing files once the content is complete. Default: no.
    #[must_use]
    pub fn overwrite(mut self, enabled: bool) -> Self {
        self.overwrite = enabled;
        self
    }

    /// Sets whether to update an earlier download at the target to this version. Changes and
    /// removals that only the sender made are applied, and the receiver's changes are preserved.
    /// Where both changed a file, the receiver's is renamed.
    /// [`Fetched::changes`](crate::Fetched::changes) tells what was done. It cannot be combined
    /// with [`GetOptions::overwrite`]. Default: no.
    #[must_use]
    pub fn update(mut self, enabled: bool) -> Self {
        self.update = enabled;
        self
    }

    /// Adds a path in the shared directory, or a pattern as in `.gitignore` such as `*.pdf`. Only
    /// what these choose is fetched, to the same paths below the target. Default: everything.
    #[must_use]
    pub fn only(mut self, path_or_pattern: impl Into<String>) -> Self {
        self.only.push(path_or_pattern.into());
        self
    }

    /// Sets whether to hand the download to the daemon, or else to the handle's own node, and to
    /// return at once with only [`Fetched::kept`](crate::Fetched::kept) and the path. That node
    /// waits for a source, serves the copy, and if a followed peer publishes the content, applies
    /// each new version as an update. The source can then be `PEER/NAME`. The next
    /// [daemon](crate::Options::daemon) resumes it, until
    /// [`Files::unshare`](crate::Files::unshare).
    /// Default: no.
    #[must_use]
    pub fn keep(mut self, enabled: bool) -> Self {
        self.keep = enabled;
        self
    }

    /// Fails if options exclude each other.
    pub(crate) fn check(&self) -> Result<(), Error> {
        if self.update && self.overwrite {
            let why = "an update keeps your changes, and overwriting does not: choose one";
            return Err(Error::new(Code::Usage, "update and overwrite", why));
        }
        Ok(())
    }

    /// Makes the fetch go on serving afterwards. A handle's own node does that anyway.
    #[must_use]
    pub(crate) fn seeding(mut self, seeding: Option<Seeding>) -> Self {
        self.seeding = seeding;
        self
    }

    /// Sets the maximum number of missing entries that an error names. Default: all.
    #[must_use]
    pub(crate) fn max_named(mut self, entries: Option<usize>) -> Self {
        self.max_named = entries;
        self
    }
}

/// The limits of seeding, which ends when one of them is reached or on an interruption.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Seeding {
    /// The time since the download was complete.
    pub time: Option<Duration>,
    /// All bytes uploaded, as a multiple of the size of the content.
    pub ratio: Option<f64>,
}
