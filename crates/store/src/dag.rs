//! A DAG without its data: only blocks, their sizes and their links.
//!
//! The simulator transfers terabytes that exist only as sizes. A [`Dag`] is built once, from a real
//! file or for a given size, and shared by all simulated peers. Blocks have dense indices, so a
//! peer's holdings are a bit set:
//!
//! ```text
//!   index    0    1    2    3         a peer that has the first two leaves and the root:  1 1 0 1
//!   block  leaf leaf leaf root        (children come before parents, a repeated block has one index)
//! ```

use std::collections::HashMap;
use std::io::Read;
use std::path::Path;

use crate::cid::RAW;
use crate::hash::{HashKind, cid_of};
use crate::import::{ImportOptions, Layout, import_path, import_reader, unwatched};
use crate::{
    BlockSink, Cid, ImportError, Leaf, Link, Local, Metadata, NodeBlock, Shape, StorageError,
};

/// Sizes and links of the blocks below one root. Immutable: share it in an `Arc`.
#[derive(Clone, Debug)]
pub struct Dag {
    /// The root's index in `cids`.
    root: u32,
    /// The total size of the files.
    bytes: u64,
    cids: Vec<Cid>,
    sizes: Vec<u32>,
    /// The links of block `i` are `links[starts[i]..starts[i + 1]]`.
    starts: Vec<u32>,
    links: Vec<u32>,
    /// Only for lookups, never iterated: its order is not deterministic.
    index: HashMap<Cid, u32>,
}

impl Dag {
    /// Builds the DAG of a file or directory tree.
    pub fn of_path(path: &Path, options: &ImportOptions) -> Result<Self, ImportError> {
        let mut builder = Builder::default();
        let imported = import_path(path, options, &mut builder, &mut unwatched)?;
        Ok(builder.finish(&imported.root, imported.bytes))
    }

    /// Builds the DAG of the bytes read from `input`.
    pub fn of_reader(input: &mut dyn Read, options: &ImportOptions) -> Result<Self, ImportError> {
        let mut builder = Builder::default();
        let imported = import_reader(input, options, &mut builder, &mut unwatched)?;
        Ok(builder.finish(&imported.root, imported.bytes))
    }

    /// Builds the DAG of a virtual file of `bytes` bytes. The leaf CIDs are derived from `seed` and
    /// are all distinct; the inner nodes are real.
    #[must_use]
    pub fn synthetic(seed: u64, bytes: u64, shape: Shape) -> Self {
        let mut builder = Builder::default();
        let mut layout = Layout::new(shape, HashKind::Blake3);
        let chunk = shape.bounded().chunk as u64;
        for index in 0..bytes.div_ceil(chunk).max(1) {
            let size = chunk.min(bytes - index * chunk);
            let cid = cid_of(
                RAW,
                HashKind::Blake3,
                &[seed.to_le_bytes(), index.to_le_bytes()].concat(),
            );
            builder.add(cid, size as u32, &[]);
            layout
                .chunk(Link { cid, size }, &mut builder)
                .expect("a builder refuses nothing");
        }
        let root = layout
            .finish(&Metadata::default(), &mut builder)
            .expect("a builder refuses nothing");
        builder.finish(&root.cid, bytes)
    }

    /// Returns the root CID.
    #[must_use]
    pub fn root(&self) -> &Cid {
        self.cid(self.root)
    }

    /// Returns the total size of the files, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of distinct blocks.
    #[must_use]
    pub fn len(&self) -> usize {
        self.cids.len()
    }

    /// Returns `false`: a DAG always has a root.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.cids.is_empty()
    }

    /// Returns the index of a block.
    #[must_use]
    pub fn index_of(&self, cid: &Cid) -> Option<u32> {
        self.index.get(cid).copied()
    }

    /// Returns the CID of a block. Panics if `index` is out of bounds.
    #[must_use]
    pub fn cid(&self, index: u32) -> &Cid {
        &self.cids[index as usize]
    }

    /// Returns the size of a block in bytes. Panics if `index` is out of bounds.
    #[must_use]
    pub fn size(&self, index: u32) -> u32 {
        self.sizes[index as usize]
    }

    /// Returns a block's links in order, including repetitions. Panics if `index` is out of bounds.
    #[must_use]
    pub fn links(&self, index: u32) -> &[u32] {
        let index = index as usize;
        &self.links[self.starts[index] as usize..self.starts[index + 1] as usize]
    }

    /// Returns a block's size and links, as a store that holds it would report them.
    #[must_use]
    pub fn local(&self, index: u32) -> Local {
        Local {
            size: self.size(index),
            links: self
                .links(index)
                .iter()
                .map(|link| *self.cid(*link))
                .collect(),
        }
    }
}

/// Collects a DAG from an import.
#[derive(Debug)]
struct Builder {
    cids: Vec<Cid>,
    sizes: Vec<u32>,
    /// The links of block `i` are `links[starts[i]..starts[i + 1]]`.
    starts: Vec<u32>,
    links: Vec<u32>,
    index: HashMap<Cid, u32>,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            cids: Vec::new(),
            sizes: Vec::new(),
            starts: vec![0],
            links: Vec::new(),
            index: HashMap::new(),
        }
    }
}

impl Builder {
    fn add(&mut self, cid: Cid, size: u32, links: &[Cid]) {
        if self.index.contains_key(&cid) {
            return;
        }
        self.index.insert(cid, self.cids.len() as u32);
        self.cids.push(cid);
        self.sizes.push(size);
        // Children come before their parents, so all of them have an index.
        self.links
            .extend(links.iter().filter_map(|link| self.index.get(link)));
        self.starts.push(self.links.len() as u32);
    }

    fn finish(self, root: &Cid, bytes: u64) -> Dag {
        let root = self.index.get(root).copied().unwrap_or_default();
        Dag {
            root,
            bytes,
            cids: self.cids,
            sizes: self.sizes,
            starts: self.starts,
            links: self.links,
            index: self.index,
        }
    }
}

impl BlockSink for Builder {
    fn wants_bytes(&self) -> bool {
        false
    }

    fn leaf(&mut self, leaf: Leaf<'_>) -> Result<(), StorageError> {
        self.add(leaf.cid, leaf.size, &[]);
        Ok(())
    }

    fn node(&mut self, node: NodeBlock<'_>) -> Result<(), StorageError> {
        let links: Vec<Cid> = node.links.iter().map(|link| link.cid).collect();
        self.add(node.cid, node.bytes.len() as u32, &links);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BlockSource, MemoryStore};

    #[test]
    fn a_dag_has_the_same_sizes_and_links_as_a_store() {
        let file: Vec<u8> = (0..100_000u32).flat_map(u32::to_le_bytes).collect();
        let options = ImportOptions {
            shape: Shape {
                chunk: 1000,
                width: 7,
            },
            ..ImportOptions::default()
        };
        let store = MemoryStore::new();
        import_reader(&mut &file[..], &options, &mut &store, &mut unwatched).unwrap();
        let dag = Dag::of_reader(&mut &file[..], &options).unwrap();
        assert_eq!((dag.len(), dag.bytes()), (store.len(), 400_000));
        for index in 0..dag.len() as u32 {
            let cid = dag.cid(index);
            assert_eq!(dag.index_of(cid), Some(index));
            assert_eq!(store.local(cid), Some(dag.local(index)));
        }
    }

    #[test]
    fn repeated_blocks_have_one_index_and_all_their_links() {
        let options = ImportOptions {
            shape: Shape {
                chunk: 10,
                width: 4,
            },
            ..ImportOptions::default()
        };
        let dag = Dag::of_reader(&mut &[0; 40][..], &options).unwrap();
        assert_eq!(dag.len(), 2);
        assert_eq!(dag.links(dag.index_of(dag.root()).unwrap()), [0, 0, 0, 0]);
    }

    #[test]
    fn a_synthetic_dag_has_the_shape_of_a_real_one() {
        let dag = Dag::synthetic(1, (2 << 30) + 1, Shape::default());
        assert_eq!(dag.len(), 2049 + 3 + 1);
        assert_eq!(dag.links(dag.len() as u32 - 1).len(), 3);
        assert_ne!(
            dag.root(),
            Dag::synthetic(2, (2 << 30) + 1, Shape::default()).root()
        );
    }
}
