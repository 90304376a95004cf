//! The entries of some content by path, read from its inner nodes without the bytes of its files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::cid::RAW;
use crate::export::{ExportError, MAX_LEVELS};
use crate::import::MAX_DEPTH;
use crate::notes::Notes;
use crate::platform::names::component;
use crate::platform::{name_bytes, open_for_reading, read_exact_at};
use crate::unixfs::{self, Chunk, Node};
use crate::{BlockSource, Cid, HashKind, MAX_BLOCK, Metadata, ReadError, cid_of, verify};

/// The memory budget of a walk, in bytes. A few small nodes with thousands of links to each other
/// would otherwise expand without bound.
const BUDGET: usize = 1 << 30;

/// The blocks that hold no file data, by CID.
pub(crate) type Nodes = BTreeMap<Cid, Bytes>;

/// Chooses entries by their paths below the root.
pub trait Filter: Send + Sync {
    /// Returns whether the entry is chosen. Everything in a chosen directory must be chosen too.
    fn matches(&self, path: &Path, is_directory: bool) -> bool;

    /// Returns whether an entry at or below `path` can be chosen.
    fn may_match(&self, path: &Path) -> bool;
}

/// A range of a file, named by the raw CID of its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece {
    pub(crate) cid: Cid,
    pub(crate) size: u64,
}

/// The type of an entry, with what identifies its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A directory.
    Directory {
        /// Whether only its owner may read it.
        is_private: bool,
    },
    /// A symbolic link with its target.
    Link(Vec<u8>),
    /// A file.
    File {
        /// The size in bytes. For a raw block it comes from the directory entry, unverified.
        size: u64,
        /// Its ranges in order, unless the walk was for [names only](Walk::names_only).
        pieces: Arc<[Piece]>,
    },
}

/// A file, directory or link of the content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The root of its DAG.
    pub cid: Cid,
    /// Its type.
    pub kind: Kind,
}

impl Entry {
    /// Returns whether it is a directory.
    #[must_use]
    pub fn is_directory(&self) -> bool {
        matches!(self.kind, Kind::Directory { .. })
    }

    pub(crate) fn pieces(&self) -> &[Piece] {
        match &self.kind {
            Kind::File { pieces, .. } => pieces,
            _ => &[],
        }
    }

    /// Returns the size of a file in bytes, and otherwise 0.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        match self.kind {
            Kind::File { size, .. } => size,
            _ => 0,
        }
    }
}

/// The entries of some content, or those that a [`Filter`] chose and the directories above them.
#[derive(Clone, Default)]
pub struct Tree {
    pub(crate) root: Cid,
    /// The root has the empty path.
    pub(crate) entries: BTreeMap<PathBuf, Arc<Entry>>,
    pub(crate) nodes: Nodes,
    pub(crate) filter: Option<Arc<dyn Filter>>,
}

impl Tree {
    /// Returns the entries, each directory before those in it.
    pub fn entries(&self) -> impl Iterator<Item = (&Path, &Entry)> {
        self.entries.iter().map(|(path, entry)| (&**path, &**entry))
    }

    /// Returns the entry at `path`.
    #[must_use]
    pub fn get(&self, path: &Path) -> Option<&Entry> {
        self.entries.get(path).map(Arc::as_ref)
    }

    /// Returns the size of all files in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let sizes = self.entries.values().map(|it| it.bytes());
        sizes.fold(0, u64::saturating_add)
    }

    /// Returns whether the tree would have `entry` if the content still had it at `path`.
    pub(crate) fn covers(&self, path: &Path, entry: &Entry) -> bool {
        let filter = self.filter.as_ref();
        filter.is_none_or(|filter| filter.matches(path, entry.is_directory()))
    }

    /// Returns a test for whether a path that the tree lacks is one that the sender could not read,
    /// or is below one.
    pub(crate) fn unread(&self) -> impl FnMut(&Path) -> bool {
        let mut notes = BTreeMap::new();
        move |path| {
            let mut above = path.ancestors();
            let found = above.find_map(|up| Some((self.get(up.parent()?)?.cid, up.file_name()?)));
            found.is_some_and(|(directory, name)| {
                let read = || {
                    self.nodes
                        .get(&directory)
                        .map(|it| Notes::of(it))
                        .unwrap_or_default()
                };
                notes
                    .entry(directory)
                    .or_insert_with(read)
                    .is_unread(name.as_encoded_bytes())
            })
        }
    }

    /// Returns whether the file at `path` is an unfinished download of the entry `subpath`: each
    /// piece has either arrived, or is still zeroes. A link must have the same target.
    pub(crate) fn explains(&self, subpath: &Path, path: &Path) -> bool {
        let kind = self.get(subpath).map(|entry| &entry.kind);
        if let Ok(target) = path.read_link() {
            return name_bytes(target.as_os_str()).is_some_and(|it| kind == Some(&Kind::Link(it)));
        }
        let (Some(Kind::File { pieces, .. }), Ok(file)) = (kind, open_for_reading(path)) else {
            return false;
        };
        let Ok(length) = file.metadata().map(|found| found.len()) else {
            return false;
        };
        let mut data = Vec::new();
        let mut offset = 0;
        for Piece { cid, size } in &**pieces {
            // No directory states the size of a root that is one raw block.
            let size = if *cid == self.root { length } else { *size };
            if size > MAX_BLOCK as u64
                || read_exact_at(&file, &mut data, size as usize, offset).is_err()
                || data.iter().any(|byte| *byte != 0) && verify(cid, &data).is_err()
            {
                return false;
            }
            offset += size;
        }
        length == offset
    }

    /// Returns the hash function of the files' blocks.
    pub(crate) fn hash(&self) -> HashKind {
        let mut files = self.entries.values().filter(|it| it.bytes() > 0);
        let hash = files.find_map(|file| HashKind::from_code(file.cid.hash().code()));
        hash.unwrap_or_default()
    }
}

/// A resumable walk that builds a [`Tree`].
pub struct Walk {
    tree: Tree,
    /// Nodes that need not come from the source.
    known: Arc<Nodes>,
    /// The entries of an earlier version, sorted by CID. Equal entries share their memory.
    earlier: Vec<Arc<Entry>>,
    stack: Vec<Step>,
    missing: BTreeSet<Cid>,
    /// Whether to list the pieces of files, and not only their names.
    has_pieces: bool,
    /// The remaining memory budget, in bytes.
    budget: usize,
}

/// A block that is still to be read: an entry, or a shard of the directory at `path`.
struct Step {
    path: PathBuf,
    link: Chunk,
    /// The depth of the shard, or 0 for an entry.
    level: u32,
}

impl Walk {
    /// Prepares to read the entries of `root` that `filter` chooses, or all.
    #[must_use]
    pub fn new(root: Cid, filter: Option<Arc<dyn Filter>>) -> Self {
        Self {
            stack: vec![Step {
                path: PathBuf::new(),
                link: Chunk { cid: root, size: 0 },
                level: 0,
            }],
            tree: Tree {
                root,
                filter,
                ..Tree::default()
            },
            known: Arc::default(),
            earlier: Vec::new(),
            missing: BTreeSet::new(),
            has_pieces: true,
            budget: BUDGET,
        }
    }

    /// Reads only the first block of each file.
    #[must_use]
    pub fn names_only(mut self) -> Self {
        self.has_pieces = false;
        self
    }

    /// Reuses the nodes and the entries of an earlier version.
    pub(crate) fn reusing(self, known: Arc<Nodes>, mut earlier: Vec<Arc<Entry>>) -> Self {
        earlier.sort_unstable_by_key(|it| it.cid);
        Self {
            known,
            earlier,
            ..self
        }
    }

    /// Walks all blocks that `source` has, and returns the blocks to fetch before the next call.
    pub fn run(&mut self, source: &dyn BlockSource) -> Result<Vec<Cid>, ExportError> {
        let mut waiting = Vec::new();
        while let Some(step) = self.stack.pop() {
            if !self.step(&step, source)? {
                waiting.push(step);
            }
        }
        self.stack = waiting;
        Ok(std::mem::take(&mut self.missing).into_iter().collect())
    }

    /// Returns the tree, without the entries whose blocks are still missing.
    #[must_use]
    pub fn finish(mut self) -> Tree {
        let mut entries = std::mem::take(&mut self.tree.entries);
        if self.tree.filter.is_some() {
            let chosen = entries.iter().filter(|(at, it)| self.tree.covers(at, it));
            let needed = chosen.flat_map(|(path, _)| path.ancestors().map(Path::to_owned));
            let needed: BTreeSet<PathBuf> = needed.collect();
            entries.retain(|path, _| needed.contains(path));
        }
        Tree {
            entries,
            ..self.tree
        }
    }

    /// Returns whether all blocks of the step were available.
    fn step(&mut self, step: &Step, source: &dyn BlockSource) -> Result<bool, ExportError> {
        let Chunk { cid, size } = step.link;
        let is_chosen = |filter: &Arc<dyn Filter>| filter.matches(&step.path, false);
        let is_chosen = self.tree.filter.as_ref().is_none_or(is_chosen);
        // No directory states the size of the root, which a listing shows.
        let needs_size = !self.has_pieces && step.path.as_os_str().is_empty();
        if cid.codec() == RAW && step.level == 0 && !needs_size {
            let pieces = Arc::from([Piece { cid, size }]);
            return self.add(step, Kind::File { size, pieces });
        }
        let Some((node, data)) = self.read(cid, source)? else {
            return Ok(false);
        };
        let directory = || Kind::Directory {
            is_private: Metadata::of_block(&cid, &data).is_private(),
        };
        match node {
            Node::Shard(shard) => {
                if step.level >= shard.max_depth() {
                    return Err(malformed(cid, "a sharded directory is too deep"));
                }
                for link in &shard.shards {
                    self.push(step.path.clone(), link.cid, 0, step.level + 1)?;
                }
                self.enter(step, shard.entries)?;
                Ok(step.level > 0 || self.add(step, directory())?)
            }
            _ if step.level > 0 => {
                let why = "a sharded directory links to an invalid shard";
                Err(malformed(cid, why))
            }
            Node::Directory(entries) => {
                self.enter(step, entries)?;
                self.add(step, directory())
            }
            Node::Symlink(target) => self.add(step, Kind::Link(target)),
            Node::File { size, .. } => {
                let mut pieces = Vec::new();
                let needs_pieces = self.has_pieces && is_chosen;
                if needs_pieces && !self.pieces(Chunk { cid, size }, 0, &mut pieces, source)? {
                    return Ok(false);
                }
                let pieces = pieces.into();
                self.add(step, Kind::File { size, pieces })
            }
        }
    }

    fn enter(&mut self, step: &Step, entries: Vec<unixfs::Entry>) -> Result<(), ExportError> {
        if step.path.components().count() >= MAX_DEPTH {
            let why = "directories are nested too deeply";
            return Err(malformed(step.link.cid, why));
        }
        for entry in entries {
            let path = step.path.join(component(&entry.name));
            match &self.tree.filter {
                Some(filter) if !filter.may_match(&path) => self.spend(entry.cid, 1)?,
                _ => self.push(path, entry.cid, entry.size, 0)?,
            }
        }
        Ok(())
    }

    fn push(&mut self, path: PathBuf, cid: Cid, size: u64, level: u32) -> Result<(), ExportError> {
        self.spend(cid, path.as_os_str().len() + 2 * size_of::<Step>())?;
        let link = Chunk { cid, size };
        self.stack.push(Step { path, link, level });
        Ok(())
    }

    fn add(&mut self, step: &Step, kind: Kind) -> Result<bool, ExportError> {
        let cid = step.link.cid;
        if let Kind::Link(target) = &kind {
            self.spend(cid, target.len())?;
        }
        let entry = match self.earlier.binary_search_by(|it| it.cid.cmp(&cid)) {
            Ok(at) if self.earlier[at].kind == kind => Arc::clone(&self.earlier[at]),
            _ => Arc::new(Entry { cid, kind }),
        };
        match self.tree.entries.insert(step.path.clone(), entry) {
            Some(_) => Err(malformed(cid, "a directory has a duplicate name")),
            None => Ok(true),
        }
    }

    /// Appends the pieces below `part`, and returns whether all its nodes were available.
    fn pieces(
        &mut self,
        part: Chunk,
        level: usize,
        pieces: &mut Vec<Piece>,
        source: &dyn BlockSource,
    ) -> Result<bool, ExportError> {
        let Chunk { cid, size } = part;
        self.spend(cid, size_of::<Piece>())?;
        if cid.codec() == RAW {
            pieces.push(Piece { cid, size });
            return Ok(true);
        }
        let (data, children) = match self.read(cid, source)? {
            Some((Node::File { data, children, .. }, _)) if level <= MAX_LEVELS => (data, children),
            Some(_) => return Err(malformed(cid, "a part of a file is not a file")),
            None => return Ok(false),
        };
        if !data.is_empty() {
            let cid = cid_of(RAW, HashKind::default(), &data);
            let size = data.len() as u64;
            pieces.push(Piece { cid, size });
        }
        let mut is_complete = true;
        for child in children.into_iter().filter(|child| child.size > 0) {
            is_complete &= self.pieces(child, level + 1, pieces, source)?;
        }
        Ok(is_complete)
    }

    fn read(
        &mut self,
        cid: Cid,
        source: &dyn BlockSource,
    ) -> Result<Option<(Node, Bytes)>, ExportError> {
        let known = self.tree.nodes.get(&cid).or(self.known.get(&cid));
        let data = match known.cloned().map_or_else(|| source.read(&cid), Ok) {
            Ok(data) => data,
            Err(
                ReadError::NotFound(_)
                | ReadError::Damaged { .. }
                | ReadError::SourceChanged { .. }
                | ReadError::SourceGone { .. },
            ) => {
                self.missing.insert(cid);
                return Ok(None);
            }
            Err(error) => return Err(error.into()),
        };
        let node = Node::decode(&cid, &data).map_err(|source| ExportError::Node { cid, source })?;
        if !matches!(&node, Node::File { data, .. } if !data.is_empty()) {
            self.spend(cid, data.len())?;
            self.tree.nodes.insert(cid, data.clone());
        }
        Ok(Some((node, data)))
    }

    /// Deducts `bytes` from the memory budget, and fails if that is exhausted.
    fn spend(&mut self, cid: Cid, bytes: usize) -> Result<(), ExportError> {
        let left = self.budget.checked_sub(bytes);
        self.budget = left.ok_or_else(|| malformed(cid, "it has too many parts to be listed"))?;
        Ok(())
    }
}

fn malformed(cid: Cid, why: &'static str) -> ExportError {
    ExportError::Malformed { cid, why }
}
