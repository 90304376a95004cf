//! [`Saved`]: what a daemon was told and the store does not record, in `daemon.json`.
//!
//! Only the process that has opened the store changes the file.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use peerglass_store::{Cid, private};
use serde::{Deserialize, Serialize};

use crate::codes::Offer;
use crate::error::{Code, Error, While};
use crate::kept::{Record, is_same_place};
use crate::limits::Ceiling;
use crate::tasks::blocking;
use crate::text::name;

const FILE: &str = "daemon.json";
const VERSION: u64 = 1;

/// The file of one data directory. Clones take turns to change it.
#[derive(Clone, Debug)]
pub(crate) struct Saved(Arc<Mutex<PathBuf>>);

/// The stored format.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default)]
pub(crate) struct Contents {
    version: u64,
    /// The shares that were handed to a daemon, by CID.
    pub(crate) shares: BTreeMap<String, HandedShare>,
    pub(crate) listed: Vec<Offer>,
    /// The limits for sending and for receiving.
    pub(crate) limits: [Option<ToldLimit>; 2],
    pub(crate) downloads: BTreeMap<u64, Record>,
    /// The id of the latest download. None is used twice.
    pub(crate) last_id: u64,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct HandedShare {
    /// The [scope](crate::service::Service::scope) of that daemon.
    pub(crate) scope: String,
    pub(crate) swarm: Option<bool>,
}

/// A rate limit that was set while a daemon ran.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct ToldLimit {
    pub(crate) limit: Ceiling,
    /// What the flags or settings of that daemon had chosen. Another choice replaces `limit`.
    pub(crate) over: Option<Ceiling>,
}

impl Contents {
    pub(crate) fn is_handed(&self, root: &Cid) -> bool {
        self.shares.contains_key(&root.to_string())
    }

    /// Removes all downloads to `target` but the newest, and returns their ids.
    pub(crate) fn keep_newest(&mut self, target: &Path) -> Vec<u64> {
        let is_there =
            |it: &Record| it.request.file_name.is_none() && is_same_place(&it.target(), target);
        let there = self.downloads.iter().filter(|(_, it)| is_there(it));
        let mut ids = Vec::from_iter(there.map(|(id, _)| *id));
        ids.pop();
        self.downloads.retain(|id, _| !ids.contains(id));
        ids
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
            "it is damaged ({why}): delete it, then repeat each `get --keep` and `share --keep`"
        );
        Error::new(Code::Failed, doing(), why)
    })
}
