//! Computes parity.

use std::io::{self, Read};
use std::ops::ControlFlow;

use super::layout::Layout;
use super::manifest::DAG_CBOR;
use super::tree::Tree;
use super::{Code, Manifest, Mending, ParityError};
use crate::disk::index::Op;
use crate::hash::{Block, HashKind};
use crate::import::{Progress, Shape};
use crate::{BlockSource, Cid, DiskStore, ImportError, ImportOptions, Link, StorageError};

/// The parity computed for some content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protection {
    /// The manifest's CID. Keeping it keeps both the parity and the content.
    pub manifest: Cid,
    /// The numbers of data and parity shards per stripe.
    pub code: Code,
    /// Size of the parity in bytes, in addition to the content.
    pub bytes: u64,
}

impl DiskStore {
    /// Computes parity for the content `root`, which must be complete in this store, and keeps it
    /// as long as the content. `progress` receives the number of bytes read so far.
    ///
    /// Intact parity with the same code is reused.
    pub fn protect(
        &self,
        root: &Cid,
        code: Code,
        progress: Progress<'_>,
    ) -> Result<Protection, ParityError> {
        if let Some((manifest, known)) = self.manifest_of(root)?
            && known.code == code
            && let Ok(bytes) = self.intact_size(&known)
        {
            return Ok(Protection {
                manifest,
                code,
                bytes,
            });
        }
        self.ensure_quota(|| self.parity_bytes(root, code))?;
        self.make_parity(root, code, progress)
    }

    /// Returns the size in bytes of the parity shards for the content `root`.
    pub(super) fn parity_bytes(&self, root: &Cid, code: Code) -> Result<u64, ParityError> {
        let (_, _, layout) = plan(&Mending::open(self, root)?, root, code)?;
        Ok((layout.stripes() * code.spare() * layout.shard) as u64)
    }

    /// Returns the parity manifest of the content `root`, with its CID.
    pub fn manifest_of(&self, root: &Cid) -> Result<Option<(Cid, Manifest)>, StorageError> {
        let Some(cid) = self.inner.index.parity_of(root)? else {
            return Ok(None);
        };
        let manifest = self.read_only(&cid).ok();
        let manifest = manifest.and_then(|block| Manifest::decode(&block));
        Ok(manifest.map(|manifest| (cid, manifest)))
    }

    /// Returns the size of the parity in bytes, if all of it can be read.
    fn intact_size(&self, manifest: &Manifest) -> Result<u64, ParityError> {
        let mut bytes = 0;
        let mut lost = None;
        for part in [manifest.parity, manifest.tree] {
            self.blocks_of(&part, |cid| match self.read_only(cid) {
                Ok(block) => bytes += block.len() as u64,
                Err(error) => lost = Some(error),
            });
        }
        lost.map_or(Ok(bytes), |error| Err(error.into()))
    }

    pub(super) fn make_parity(
        &self,
        root: &Cid,
        code: Code,
        progress: Progress<'_>,
    ) -> Result<Protection, ParityError> {
        let _gc_guard = self.pause_gc();
        // Earlier parity reconstructs the blocks of files that were changed or deleted since.
        let source = Mending::open(self, root)?;
        let (mut tree, content, layout) = plan(&source, root, code)?;
        let hash = HashKind::from_code(root.hash().code()).unwrap_or_default();
        let mut shards = Shards {
            source: &source,
            layout: &layout,
            code,
            stripe: 0,
            parity_buffer: Vec::new(),
            at: 0,
            read: 0,
            progress,
        };
        let parity = self.copy_unrooted(&mut shards, &options(hash, layout.shard));
        let parity = parity.map_err(unwrapped)?;
        tree.add(&parity.root, |cid: &Cid| self.read_only(cid))?;
        let car = self.copy_unrooted(&mut &tree.to_car(root)[..], &options(hash, 1 << 20))?;
        let manifest = Manifest {
            of: content,
            parity: parity.root,
            tree: car.root,
            code,
            shard: layout.shard as u64,
        };
        let block = Block::new(DAG_CBOR, hash, manifest.encode().into());
        // Record the parity only once all of its blocks are stored.
        let mut ops = self.write_flat(std::slice::from_ref(&block))?;
        ops.push(Op::Parity(*root, *block.cid()));
        self.commit(ops)?;
        Ok(Protection {
            manifest: *block.cid(),
            code,
            bytes: parity.dag_size + car.dag_size + block.data().len() as u64,
        })
    }
}

/// Returns the content's inner nodes, its root link, and the assignment of leaves to shards.
fn plan(source: &Mending, root: &Cid, code: Code) -> Result<(Tree, Link, Layout), ParityError> {
    let mut tree = Tree::default();
    tree.add(root, |cid: &Cid| source.read(cid))?;
    let content = Link {
        cid: *root,
        size: source.read(root)?.len() as u64,
    };
    let layout = Layout::new(code, &tree.leaves(&content));
    Ok((tree, content, layout))
}

fn options(hash: HashKind, chunk: usize) -> ImportOptions {
    ImportOptions {
        hash,
        shape: Shape {
            chunk,
            ..Shape::default()
        },
        ..ImportOptions::default()
    }
}

/// Recovers the parity error that [`Shards`] wrapped in an I/O error.
fn unwrapped(error: ImportError) -> ParityError {
    match error {
        ImportError::Input(error) => match error.downcast::<ParityError>() {
            Ok(error) => error,
            Err(error) => ImportError::Input(error).into(),
        },
        other => other.into(),
    }
}

/// A reader of the concatenated parity shards of all stripes.
struct Shards<'a> {
    source: &'a Mending,
    layout: &'a Layout,
    code: Code,
    /// The index of the next stripe to encode.
    stripe: usize,
    /// The parity of the current stripe.
    parity_buffer: Vec<u8>,
    /// The read position in `parity_buffer`.
    at: usize,
    /// Bytes of the content that were read.
    read: u64,
    progress: Progress<'a>,
}

impl Shards<'_> {
    fn next_stripe(&mut self) -> Result<(), ParityError> {
        let mut shards = Vec::with_capacity(self.code.data());
        for leaves in self.layout.stripe(self.stripe) {
            shards.push(self.layout.fill(leaves, |cid| self.source.read(cid))?);
            self.read += leaves.iter().map(|leaf| leaf.size).sum::<u64>();
            if (self.progress)(self.read) == ControlFlow::Break(()) {
                return Err(ParityError::Cancelled);
            }
        }
        let parity = self.code.encode(&shards, self.layout.shard);
        self.parity_buffer = parity.ok_or(ParityError::Malformed("a shard has the wrong size"))?;
        self.at = 0;
        self.stripe += 1;
        Ok(())
    }
}

impl Read for Shards<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.at == self.parity_buffer.len() {
            if self.stripe == self.layout.stripes() {
                return Ok(0);
            }
            self.next_stripe().map_err(io::Error::other)?;
        }
        let length = buffer.len().min(self.parity_buffer.len() - self.at);
        buffer[..length].copy_from_slice(&self.parity_buffer[self.at..][..length]);
        self.at += length;
        Ok(length)
    }
}
