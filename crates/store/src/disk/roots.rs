//! Garbage collection roots: the content that the store keeps, and the peers that may fetch it.

use std::path::{Path, PathBuf};

use super::DiskStore;
use super::index::Op;
use super::record::{Audience, Root, RootKind};
use crate::paths::with_resolved_parent;
use crate::{Cid, StorageError};

impl DiskStore {
    /// Restricts all content shared or fetched from now on to the closed group `group`. It is not
    /// served to other peers later either.
    pub fn belong_to(&self, group: [u8; 16]) {
        // A store is opened for one node, which does not change its group.
        let _ = self.inner.group.set(group);
    }

    /// Creates a root whose audience is this store's group, or all peers if it has none.
    pub(crate) fn root(&self, cid: Cid, path: PathBuf, kind: RootKind, when: u64) -> Root {
        let group = self.inner.group.get();
        Root {
            audience: group.map_or(Audience::Everybody, |group| Audience::Group(*group)),
            ..Root::new(cid, path, kind, when)
        }
    }

    /// Returns all roots, sorted by CID and path: shares, downloads (complete or not) and copies.
    pub fn roots(&self) -> Result<Vec<Root>, StorageError> {
        self.inner.index.roots()
    }

    /// Keeps the DAG below `root.cid` from being collected.
    pub fn keep(&self, root: Root) -> Result<(), StorageError> {
        self.commit(vec![Op::Root(root)])
    }

    /// Removes all roots of `cid` and returns them. The user's files are not touched. Unfinished
    /// downloads stay: see [`crate::Download::abandon`].
    pub fn unshare(&self, cid: &Cid) -> Result<Vec<Root>, StorageError> {
        self.unshare_if(|root| root.cid == *cid)
    }

    /// Removes the roots at `path` and returns them.
    pub fn unshare_path(&self, path: &Path) -> Result<Vec<Root>, StorageError> {
        let (named, place) = (with_resolved_parent(path), path.canonicalize().ok());
        self.unshare_if(|root| {
            with_resolved_parent(&root.path) == named
                || (place.is_some() && root.path.canonicalize().ok() == place)
        })
    }

    /// Removes the roots that match `chosen`, except unfinished downloads, and returns them.
    pub fn unshare_if(&self, chosen: impl Fn(&Root) -> bool) -> Result<Vec<Root>, StorageError> {
        let removed: Vec<Root> = self
            .roots()?
            .into_iter()
            .filter(|root| root.kind != RootKind::Downloading && chosen(root))
            .collect();
        self.commit(removed.iter().cloned().map(Op::RemoveRoot).collect())?;
        Ok(removed)
    }
}
