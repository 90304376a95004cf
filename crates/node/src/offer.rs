//! What a node gives to others: all that its store has for them, or only what was shared since it
//! started.
//!
//! A store remembers earlier shares, and a node serves them again. Who shares one file until Ctrl-C
//! has ended the earlier ones, and does not expect them to come back with it: then blocks are given
//! out only if they belong to something that was offered.
//!
//! Some of what is kept is for a closed group, or for nobody else. Its blocks are withheld, unless
//! they belong to something that this node's peers may have too.

use std::collections::HashSet;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use peerglass_store::disk::{Root, RootKind};
use peerglass_store::{Cid, DiskStore, StorageError};

/// The first bytes of the hashes of blocks.
type Blocks = HashSet<u64>;

/// Which blocks are given out.
#[derive(Debug, Default)]
pub(crate) struct Offer {
    /// `None`: all that are not withheld.
    only: Option<RwLock<Blocks>>,
    withheld: RwLock<Blocks>,
    /// The closed group that all peers are in.
    group: Option<[u8; 16]>,
}

impl Offer {
    /// To the peers of a node that talks only to `group`, if there is one: what is in the store, or
    /// nothing but what is added.
    pub(crate) fn new(group: Option<[u8; 16]>, earlier_shares: bool) -> Self {
        Self {
            only: (!earlier_shares).then(RwLock::default),
            withheld: RwLock::default(),
            group,
        }
    }

    /// The closed group that all peers are in.
    pub(crate) fn group(&self) -> Option<[u8; 16]> {
        self.group
    }

    /// Whether peers may have what is kept as `root`.
    pub(crate) fn admits(&self, root: &Root) -> bool {
        root.kind != RootKind::Downloading && root.audience.admits(self.group)
    }

    /// Returns the roots that peers may have. Blocks.
    pub(crate) fn roots(&self, store: &DiskStore) -> Result<Vec<Cid>, StorageError> {
        let roots = store.roots()?.into_iter();
        let given = roots.filter(|root| self.admits(root) && self.has(&root.cid));
        Ok(given.map(|root| root.cid).collect())
    }

    /// Looks again at what is kept for whom: after the start, and whenever that has changed.
    /// Blocks.
    pub(crate) fn look(&self, store: &DiskStore) -> Result<(), StorageError> {
        let roots = store.roots()?;
        let is_kept_back = |root: &&Root| root.kind != RootKind::Downloading && !self.admits(root);
        let mut withheld = Blocks::new();
        for root in roots.iter().filter(is_kept_back) {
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

    /// Offers all blocks of `root`, as far as they are known here. Blocks.
    pub(crate) fn add(&self, root: &Cid, store: &DiskStore) {
        if self.only.is_none() && read(&self.withheld).is_empty() {
            return;
        }
        let mut blocks = Blocks::new();
        store.blocks_of(root, |cid| {
            blocks.insert(short(cid));
        });
        write(&self.withheld).retain(|block| !blocks.contains(block));
        if let Some(only) = &self.only {
            write(only).extend(blocks);
        }
    }

    /// Offers `root` if the store keeps it for this node's peers, and returns whether it does.
    /// Blocks.
    pub(crate) fn add_if_kept(&self, root: &Cid, store: &DiskStore) -> Result<bool, StorageError> {
        let is_kept = (store.roots()?.iter()).any(|it| it.cid == *root && self.admits(it));
        if is_kept {
            self.add(root, store);
        }
        Ok(is_kept)
    }

    /// Offers a block that has arrived.
    pub(crate) fn add_block(&self, cid: &Cid) {
        if let Some(only) = &self.only {
            write(only).insert(short(cid));
        }
    }

    /// Whether the block may be given out.
    pub(crate) fn has(&self, cid: &Cid) -> bool {
        let block = short(cid);
        let only = self.only.as_ref();
        only.is_none_or(|only| read(only).contains(&block))
            && !read(&self.withheld).contains(&block)
    }
}

/// All blocks of what is kept, and of its parity.
fn blocks(root: &Root, store: &DiskStore) -> Result<Blocks, StorageError> {
    let mut blocks = Blocks::new();
    let parity = store.manifest_of(&root.cid)?;
    for top in [root.cid].into_iter().chain(parity.map(|(cid, _)| cid)) {
        store.blocks_of(&top, |cid| {
            blocks.insert(short(cid));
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

/// Enough of the hash to tell a user's own blocks apart.
fn short(cid: &Cid) -> u64 {
    let mut first = [0; 8];
    let digest = cid.hash().digest();
    let length = digest.len().min(8);
    first[..length].copy_from_slice(&digest[..length]);
    u64::from_le_bytes(first)
}
