//! The blocks that a node serves: all that its store allows, or only those shared since it started.
//!
//! A store remembers earlier shares, and by default a node serves them again. A user who shares one
//! file until Ctrl-C does not expect earlier shares to return with it. In that mode, only the
//! blocks of explicitly offered roots are served.
//!
//! Some roots are private, or restricted to a closed group. Their blocks are withheld, unless they
//! also belong to a root that this node's peers may fetch.

use std::collections::HashSet;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use peerglass_store::disk::{Root, RootKind};
use peerglass_store::{Cid, DiskStore, StorageError};

/// A set of blocks, identified by the first eight bytes of their hashes.
type Blocks = HashSet<u64>;

/// The set of blocks that may be served.
#[derive(Debug, Default)]
pub(crate) struct ServedBlocks {
    /// The allowlist. With `None`, all blocks that are not withheld are served.
    allowlist: Option<RwLock<Blocks>>,
    withheld: RwLock<Blocks>,
    /// The ID of this node's closed group, if any.
    group: Option<[u8; 16]>,
}

impl ServedBlocks {
    /// Creates the set for a node in `group`, if any. Without `earlier_shares`, it starts empty.
    pub(crate) fn new(group: Option<[u8; 16]>, earlier_shares: bool) -> Self {
        Self {
            allowlist: (!earlier_shares).then(RwLock::default),
            withheld: RwLock::default(),
            group,
        }
    }

    /// Returns the ID of this node's closed group, if any.
    pub(crate) fn group(&self) -> Option<[u8; 16]> {
        self.group
    }

    /// Returns whether this node's peers may fetch `root`.
    pub(crate) fn admits(&self, root: &Root) -> bool {
        root.kind != RootKind::Downloading && root.audience.admits(self.group)
    }

    /// Returns the roots that peers may fetch. This call blocks.
    pub(crate) fn roots(&self, store: &DiskStore) -> Result<Vec<Cid>, StorageError> {
        let roots = store.roots()?.into_iter();
        let served = roots.filter(|root| self.admits(root) && self.has(&root.cid));
        Ok(served.map(|root| root.cid).collect())
    }

    /// Recomputes the withheld blocks. Called at start-up, and whenever a root's audience (the
    /// peers that may fetch it) has changed. This call blocks.
    pub(crate) fn refresh(&self, store: &DiskStore) -> Result<(), StorageError> {
        let roots = store.roots()?;
        let is_withheld = |root: &&Root| root.kind != RootKind::Downloading && !self.admits(root);
        let mut withheld = Blocks::new();
        for root in roots.iter().filter(is_withheld) {
            withheld.extend(blocks(root, store)?);
        }
        if !withheld.is_empty() {
            for root in roots.iter().filter(|root| self.admits(root)) {
                let open = blocks(root, store)?;
                withheld.retain(|block| !open.contains(block));
            }
        }
        *write(&self.withheld) = withheld;
        Ok(())
    }

    /// Offers all locally known blocks of `root`. This call blocks.
    pub(crate) fn add(&self, root: &Cid, store: &DiskStore) {
        if self.allowlist.is_none() && read(&self.withheld).is_empty() {
            return;
        }
        let mut blocks = Blocks::new();
        store.blocks_of(root, |cid| {
            blocks.insert(hash_prefix(cid));
        });
        write(&self.withheld).retain(|block| !blocks.contains(block));
        if let Some(allowlist) = &self.allowlist {
            write(allowlist).extend(blocks);
        }
    }

    /// Offers `root` if the store has it and this node's peers may fetch it, and returns whether it
    /// did. This call blocks.
    pub(crate) fn add_if_kept(&self, root: &Cid, store: &DiskStore) -> Result<bool, StorageError> {
        let is_kept = (store.roots()?.iter()).any(|it| it.cid == *root && self.admits(it));
        if is_kept {
            self.add(root, store);
        }
        Ok(is_kept)
    }

    /// Offers a block that has arrived.
    pub(crate) fn add_block(&self, cid: &Cid) {
        if let Some(allowlist) = &self.allowlist {
            write(allowlist).insert(hash_prefix(cid));
        }
    }

    /// Returns whether the block may be served.
    pub(crate) fn has(&self, cid: &Cid) -> bool {
        let block = hash_prefix(cid);
        let allowlist = self.allowlist.as_ref();
        allowlist.is_none_or(|allowlist| read(allowlist).contains(&block))
            && !read(&self.withheld).contains(&block)
    }
}

/// Returns all blocks of `root` and of its parity (erasure-coded data for repairs).
fn blocks(root: &Root, store: &DiskStore) -> Result<Blocks, StorageError> {
    let mut blocks = Blocks::new();
    let parity = store.manifest_of(&root.cid)?;
    for top in [root.cid].into_iter().chain(parity.map(|(cid, _)| cid)) {
        store.blocks_of(&top, |cid| {
            blocks.insert(hash_prefix(cid));
        });
    }
    Ok(blocks)
}

fn read(blocks: &RwLock<Blocks>) -> RwLockReadGuard<'_, Blocks> {
    blocks.read().unwrap_or_else(PoisonError::into_inner)
}

fn write(blocks: &RwLock<Blocks>) -> RwLockWriteGuard<'_, Blocks> {
    blocks.write().unwrap_or_else(PoisonError::into_inner)
}

/// Returns a prefix of the hash that is long enough to tell a user's own blocks apart.
fn hash_prefix(cid: &Cid) -> u64 {
    let mut first = [0; 8];
    let digest = cid.hash().digest();
    let length = digest.len().min(8);
    first[..length].copy_from_slice(&digest[..length]);
    u64::from_le_bytes(first)
}
