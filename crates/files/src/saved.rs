//! [`Saved`]: the daemon's state that the store does not record, kept in `daemon.json`.
//!
//! Only the process that has opened the store changes the file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use peerglass_store::disk::{Root, RootKind};
use peerglass_store::{Cid, private};
use serde::{Deserialize, Serialize};

use crate::error::{Code, Error, While};
use crate::kept::Record;
use crate::limits::Ceiling;
use crate::offer::Offer;
use crate::raw_path::RawPath;
use crate::report::Reporter;
use crate::tasks::blocking;
use crate::text::name;

const FILE: &str = "daemon.json";
const VERSION: u64 = 1;

/// The state file of one data directory. Clones share a lock that serializes changes.
#[derive(Clone, Debug)]
pub(crate) struct Saved(Arc<Mutex<PathBuf>>);

/// The stored format.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default)]
pub(crate) struct Contents {
    version: u64,
    /// The persistent shares, which a daemon serves again after a restart, by CID.
    pub(crate) shares: BTreeMap<String, HandedShare>,
    pub(crate) listed: Vec<Offer>,
    /// The patterns that shared folders exclude, by their resolved paths and as they were named.
    pub(crate) excludes: Vec<(RawPath, Vec<String>)>,
    /// The same by what identifies a folder after it was renamed, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) identities: Vec<(RawPath, Vec<u8>, Vec<String>)>,
    /// The entries that those patterns have excluded, with what identifies each after a move.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) excluded: Vec<(RawPath, Vec<u8>)>,
    /// The same for those that have left their paths, and may turn up again. Oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) absent: Vec<(RawPath, Vec<u8>)>,
    /// The same for the folders above those entries, and for those that the patterns name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) parents: Vec<(RawPath, Vec<u8>)>,
    /// The identities of such entries, each with that of a folder that shares it. Oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) lifted: Vec<(Vec<u8>, Vec<u8>)>,
    /// For each share, its folder joined with each shared name that resembles an excluded one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) namesakes: Vec<RawPath>,
    /// Some entries at the top of each folder with patterns, with their times and sizes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) times: Vec<(RawPath, (u64, u64))>,
    /// The limits for sending and for receiving.
    pub(crate) limits: [Option<SavedLimit>; 2],
    /// The kept downloads, by id.
    pub(crate) downloads: BTreeMap<u64, Record>,
    /// The id of the latest download. Ids are never reused.
    pub(crate) last_id: u64,
}

/// The settings of a persistent share, which a daemon serves again after a restart.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct HandedShare {
    /// The [scope](crate::service::Service::scope) of the daemon that accepted the share.
    pub(crate) scope: String,
    /// Whether to tell the share's receivers each other's addresses; `None` for the default.
    pub(crate) swarm: Option<bool>,
}

/// A rate limit that persists across restarts of the daemon.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct SavedLimit {
    pub(crate) limit: Ceiling,
    /// The limit that the flags or settings had chosen when `limit` was saved. A different choice
    /// at a later start replaces `limit`.
    pub(crate) over: Option<Ceiling>,
}

impl Contents {
    /// Returns the paths and identities of all entries that are known to have been excluded.
    pub(crate) fn remembered(&self) -> impl Iterator<Item = &(RawPath, Vec<u8>)> {
        self.excluded.iter().chain(&self.absent)
    }

    /// Returns whether the share of `root` survives a restart of its daemon.
    pub(crate) fn is_persistent(&self, root: &Cid) -> bool {
        self.shares.contains_key(&root.to_string())
    }

    /// Removes the settings and listings of the shares that are not among the store's `roots`.
    pub(crate) fn remove_ended_shares(&mut self, roots: &[Root]) {
        let shared = roots.iter().filter(|it| it.kind == RootKind::Shared);
        let shared = BTreeSet::from_iter(shared.map(|it| it.cid.to_string()));
        self.shares.retain(|cid, _| shared.contains(cid));
        (self.listed).retain(|it| {
            it.root()
                .is_some_and(|cid| shared.contains(&cid.to_string()))
        });
    }

    /// Returns the one download that may write to `target`, because several would undo each other:
    /// the newest that may change what is there, or else the oldest.
    pub(crate) fn owner(&self, target: &Path) -> Option<u64> {
        let all = Vec::from_iter(self.downloads.iter().filter(|(_, it)| it.is_at(target)));
        let replacing = all.iter().rfind(|(_, it)| it.request.may_replace());
        replacing.or(all.first()).map(|(id, _)| **id)
    }

    /// Removes the downloads to `target` that are older than `id`, and returns their ids.
    pub(crate) fn remove_older(&mut self, id: u64, target: &Path) -> Vec<u64> {
        let older = self.downloads.extract_if(..id, |_, it| it.is_at(target));
        older.map(|(id, _)| id).collect()
    }
}

impl Saved {
    pub(crate) fn new(dir: &Path) -> Self {
        Self(Arc::new(Mutex::new(dir.join(FILE))))
    }

    /// Returns the contents, which are empty if there is no file. It blocks.
    pub(crate) fn read(&self) -> Result<Contents, Error> {
        read(&self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// As [`Saved::read`], on another thread.
    pub(crate) async fn load(&self) -> Result<Contents, Error> {
        let saved = self.clone();
        blocking(move || saved.read()).await
    }

    /// Applies `change`, and writes the file if that has made a difference. It blocks.
    pub(crate) fn edit_blocking<T>(
        &self,
        change: impl FnOnce(&mut Contents) -> T,
    ) -> Result<T, Error> {
        let path = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let before = read(&path)?;
        let mut contents = before.clone();
        let value = change(&mut contents);
        if contents != before {
            contents.version = VERSION;
            let doing = || format!("write {}", name(&path));
            let text = serde_json::to_vec(&contents).while_doing(doing)?;
            private::replace(&path, &text).while_doing(doing)?;
        }
        Ok(value)
    }

    /// As [`Saved::edit_blocking`], on another thread.
    pub(crate) async fn edit<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Contents) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let saved = self.clone();
        blocking(move || saved.edit_blocking(change)).await
    }
}

/// Warns if the data directory `dir` has a state file that cannot be read, because the kept
/// downloads would seem to have ended. It blocks.
pub(crate) fn warn_if_unreadable(dir: &Path, reporter: &Reporter) {
    let path = dir.join(FILE);
    if path.exists()
        && let Err(why) = read(&path)
    {
        reporter.warn(why);
    }
}

fn read(path: &Path) -> Result<Contents, Error> {
    #[derive(Deserialize)]
    struct Header {
        version: u64,
    }
    let doing = || format!("read {}", name(path));
    let text = match fs::read(path) {
        Err(why) if why.kind() == ErrorKind::NotFound => return Ok(Contents::default()),
        text => text.while_doing(doing)?,
    };
    let contents = match serde_json::from_slice(&text) {
        Ok(Header { version }) if version > VERSION => {
            let why = "it was written by a newer Peerglass: upgrade this one";
            return Err(Error::new(Code::Failed, doing(), why));
        }
        header => header.and_then(|_| serde_json::from_slice(&text)),
    };
    contents.map_err(|why| {
        let why = format!(
            "it is damaged ({why}): stop the daemon, delete the file, and repeat each `get --keep` \
             and `share --keep`"
        );
        Error::new(Code::Failed, doing(), why)
    })
}
