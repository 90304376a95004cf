//! The published folder: shares that other peers can find from the owner's key alone.
//!
//! The folder consists of links to shares and has no files of its own. Its CID is stored in a file
//! next to the index, followed by the CIDs of the shares that any peer may find by name.
//!
//! ```text
//!   folder ─┬─ beach ──────────────────────┐     visible to followers
//!           ├─ diary                       │
//!           └─ .peerglass-findable ─ beach ┘     visible to unknown peers
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;

use thiserror::Error;

use super::DiskStore;
use super::record::{Root, RootKind};
use super::sources::Sources;
use crate::error::IoContext;
use crate::export::{self, ExportError};
use crate::unixfs::Entry;
use crate::{Cid, ImportError, StorageError, own, parse_cid};

/// The subfolder of the published folder with the shares that any peer may find.
pub const FINDABLE: &str = ".peerglass-findable";

/// The published shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Published {
    /// The folder.
    pub folder: Cid,
    /// The shares in the folder that any peer may find by the words of their names.
    pub findable: BTreeSet<Cid>,
}

/// An error publishing shares.
#[derive(Debug, Error)]
pub enum PublishError {
    /// The folder could not be written.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// The store cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The existing folder cannot be read.
    #[error(
        "the directory of published shares cannot be read ({0}): delete the file `published` in \
         the data directory, and publish again"
    )]
    Folder(#[from] ExportError),
}

impl DiskStore {
    /// Returns the published shares, or `None` if nothing was ever published.
    pub fn published(&self) -> Result<Option<Published>, StorageError> {
        let path = self.dir().join(own::PUBLISHED);
        match std::fs::read_to_string(&path) {
            Ok(text) => {
                let mut cids = text.lines().map_while(|line| parse_cid(line.trim()).ok());
                let folder = cids.next();
                Ok(folder.map(|folder| Published {
                    folder,
                    findable: cids.collect(),
                }))
            }
            Err(why) if why.kind() == ErrorKind::NotFound => Ok(None),
            Err(why) => Err(why).doing("read", &path),
        }
    }

    /// Adds these shares to the published folder under their names, and drops entries that are no
    /// longer shared. Returns the new state.
    pub fn publish(
        &self,
        shares: Vec<Entry>,
        are_findable: bool,
    ) -> Result<Published, PublishError> {
        let gc_guard = self.pause_gc();
        let (before, mut findable) = match self.published()? {
            Some(before) => {
                let mut all = export::list(self, &before.folder)?;
                all.retain(|entry| entry.name != FINDABLE.as_bytes());
                (all, before.findable)
            }
            None => (Vec::new(), BTreeSet::new()),
        };
        for share in &shares {
            match are_findable {
                true => findable.insert(share.cid),
                false => findable.remove(&share.cid),
            };
        }
        let group = self.inner.group.get().copied();
        let is_shared = |root: &Root| {
            matches!(root.kind, RootKind::Shared | RootKind::Downloaded)
                && root.audience.admits(group)
        };
        let roots = Vec::from_iter(self.roots()?.into_iter().filter(is_shared));
        let sources = self.sources(&before, &shares, &roots);
        let all = before.into_iter().chain(shares);
        let mut all: BTreeMap<Vec<u8>, Entry> =
            all.map(|entry| (entry.name.clone(), entry)).collect();
        let is_current = |entry: &Entry| roots.iter().any(|root| sources.is_of(entry, root));
        let has_ended = !all.values().all(is_current);
        all.retain(|_, entry| is_current(entry));
        findable.retain(|cid| all.values().any(|entry| entry.cid == *cid));
        let public = all.values().filter(|entry| findable.contains(&entry.cid));
        let public: Vec<Entry> = public.cloned().collect();
        if !public.is_empty() {
            let name = FINDABLE.as_bytes().to_vec();
            let size = public.iter().map(|entry| entry.size);
            let size = size.sum();
            let cid = self.write_folder(public, &[])?;
            all.insert(name.clone(), Entry { name, cid, size });
        }
        let all = Vec::from_iter(all.into_values());
        let notes = sources.notes(&all);
        let folder = self.write_folder(all, &notes)?;
        let published = Published { folder, findable };
        self.save_published(&published, &sources)?;
        drop(gc_guard);
        if has_ended {
            // The earlier folder has kept the blocks of an ended share, and they would be served.
            self.collect()?;
        }
        Ok(published)
    }

    /// Returns the sources with those of the `new` shares. Version 0.1.4 recorded none for the
    /// shares that were published `before`.
    fn sources(&self, before: &[Entry], new: &[Entry], roots: &[Root]) -> Sources {
        let mut sources = Sources::read(self.dir());
        let unknown = Vec::from_iter(before.iter().filter(|it| !sources.knows(&it.name)));
        for share in unknown.into_iter().chain(new) {
            let roots = roots.iter().filter(|root| root.cid == share.cid);
            // Of several folders with this content, it is the one that was just shared.
            let root = roots.max_by_key(|root| (root.name.as_bytes() == share.name, root.when));
            root.inspect(|root| sources.add(share, &root.path));
        }
        sources
    }

    fn save_published(&self, published: &Published, sources: &Sources) -> Result<(), StorageError> {
        let cids = [&published.folder].into_iter().chain(&published.findable);
        let lines = cids.map(Cid::to_string).chain(sources.lines());
        let text = String::from_iter(lines.map(|line| line + "\n"));
        let path = self.dir().join(own::PUBLISHED);
        crate::private::replace(&path, text.as_bytes()).doing("write", &path)
    }
}
