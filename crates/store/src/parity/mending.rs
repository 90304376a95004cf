//! [`Mending`]: reads content and transparently reconstructs lost blocks.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

use super::code::Code;
use super::error::ParityError;
use super::layout::Layout;
use super::manifest::Manifest;
use super::tree::Tree;
use crate::hash::verify;
use crate::{BlockSource, Cid, DiskStore, Local, ReadError, StorageError, export};

/// A block source for some content that reconstructs lost blocks from parity, if there is any.
///
/// It never modifies the store.
#[derive(Debug)]
pub struct Mending {
    store: DiskStore,
    parity: Option<Parity>,
    cache: Mutex<RepairCache>,
}

#[derive(Debug)]
struct Parity {
    code: Code,
    tree: Tree,
    layout: Layout,
    /// The parity shards, one stripe after another.
    shards: Vec<Cid>,
}

/// A cache of reconstruction results.
#[derive(Debug, Default)]
struct RepairCache {
    /// Leaves of the most recently reconstructed stripe.
    leaves: BTreeMap<Cid, Bytes>,
    /// Unrecoverable stripes, with their numbers of lost shards.
    lost: BTreeMap<usize, usize>,
}

impl Mending {
    /// Opens `content` for reading, together with its parity.
    pub fn open(store: &DiskStore, content: &Cid) -> Result<Self, StorageError> {
        let mut mending = Self {
            store: store.clone(),
            parity: None,
            cache: Mutex::default(),
        };
        if let Some((_, manifest)) = store.manifest_of(content)? {
            mending.parity = mending.read_parity(&manifest);
        }
        Ok(mending)
    }

    /// Loads the parity. Returns `None` if too much of it is lost to be of use.
    fn read_parity(&self, manifest: &Manifest) -> Option<Parity> {
        let mut car = Vec::new();
        let copied = export::cat(self, &manifest.tree, &mut car).ok();
        let copied = copied.and_then(|_| Tree::from_car(&car).ok());
        // Either the CAR copy or the store's own nodes may be damaged.
        let tree = match copied {
            Some(tree) => tree,
            None => {
                let mut tree = Tree::default();
                for root in [&manifest.of.cid, &manifest.parity] {
                    tree.add(root, |cid| self.store.read_only(cid)).ok()?;
                }
                tree
            }
        };
        Some(Parity {
            code: manifest.code,
            layout: Layout::new(manifest.code, &tree.leaves(&manifest.of)),
            shards: tree.blocks_of_file(&manifest.parity),
            tree,
        })
    }

    /// Returns the inner nodes that the store has lost, with their bytes.
    #[must_use]
    pub fn lost_nodes(&self) -> Vec<(Cid, Bytes)> {
        let nodes = self.parity.iter().flat_map(|parity| parity.tree.nodes());
        nodes
            .filter(|(cid, _)| self.store.read_only(cid).is_err())
            .map(|(cid, data)| (*cid, data.clone()))
            .collect()
    }

    /// Returns the size of a single-block file from the parity or the index, or 0 if unknown.
    pub(super) fn size_of(&self, cid: &Cid) -> Result<u64, StorageError> {
        let parity = self.parity.as_ref();
        let recorded = parity.and_then(|parity| parity.layout.size_of(cid));
        let known = self.store.inner.index.size_of(cid)?;
        Ok(recorded.or(known).unwrap_or(0))
    }

    /// Reconstructs a lost block.
    pub fn restore(&self, cid: &Cid) -> Result<Bytes, ParityError> {
        let parity = self.parity.as_ref().ok_or(ParityError::None)?;
        if let Some(node) = parity.tree.node(cid) {
            return Ok(node.clone());
        }
        if verify(cid, &[]).is_ok() {
            return Ok(Bytes::new());
        }
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(leaf) = cache.leaves.get(cid) {
            return Ok(leaf.clone());
        }
        let stripe = parity.layout.find(cid).ok_or(ParityError::None)?;
        let is_known_lost = cache.lost.contains_key(&stripe);
        if !is_known_lost {
            match self.reconstruct(parity, stripe)? {
                Ok(leaves) => cache.leaves = leaves,
                Err(lost) => drop(cache.lost.insert(stripe, lost)),
            }
        }
        match cache.lost.get(&stripe) {
            Some(lost) => Err(ParityError::TooMuchLost {
                stripe: stripe + 1,
                lost: *lost,
                all: parity.code.data() + parity.code.spare(),
                spare: parity.code.spare(),
            }),
            None => cache.leaves.get(cid).cloned().ok_or(ParityError::None),
        }
    }

    /// Reconstructs all lost leaves of a stripe, or returns the number of lost shards if there are
    /// too many.
    fn reconstruct(
        &self,
        parity: &Parity,
        stripe: usize,
    ) -> Result<Result<BTreeMap<Cid, Bytes>, usize>, ParityError> {
        let Parity {
            code,
            layout,
            shards: parity_shards,
            ..
        } = parity;
        let leaves: Vec<_> = layout.stripe(stripe).collect();
        let read = |cid: &Cid| self.store.read_only(cid);
        let shards = leaves.iter().map(|leaves| layout.fill(leaves, read).ok());
        let shards: Vec<Option<Vec<u8>>> = shards.collect();
        let parity_shards = parity_shards
            .iter()
            .skip(stripe * code.spare())
            .take(code.spare());
        let parity_shards: Vec<Option<Bytes>> = parity_shards.map(|cid| read(cid).ok()).collect();
        let present = shards.iter().flatten().count() + parity_shards.iter().flatten().count();
        if present < code.data() {
            return Ok(Err(code.data() + code.spare() - present));
        }
        let mut restored = BTreeMap::new();
        let decoded = code.decode(&shards, &parity_shards, layout.shard);
        for (number, shard) in decoded.ok_or(ParityError::Malformed("its shards differ in size"))? {
            let shard = Bytes::from(shard);
            let mut at = 0;
            for leaf in leaves[number] {
                let data = shard.slice(at..at + leaf.size as usize);
                at += data.len();
                verify(&leaf.cid, &data)
                    .map_err(|_| ParityError::Malformed("it does not match the content"))?;
                restored.insert(leaf.cid, data);
            }
        }
        Ok(Ok(restored))
    }
}

impl BlockSource for Mending {
    fn local(&self, cid: &Cid) -> Option<Local> {
        self.read(cid).ok().map(|data| Local::of(cid, &data))
    }

    fn read(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        let lost = match self.store.read_only(cid) {
            Ok(data) => return Ok(data),
            Err(lost) => lost,
        };
        self.restore(cid).map_err(|_| lost)
    }
}
