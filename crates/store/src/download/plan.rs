//! Tracks the blocks that a download needs and where their bytes belong. Performs no I/O.
//!
//! At first only the root is known. Each received node gives its children a *role*: an offset in a
//! file, or an entry in a directory. A block can have many roles, because data repeats within and
//! across files:
//!
//! ```text
//!   root ── Entry "" ──► File, 3 MiB
//!             ├─ Part file 0 at 0      ┐
//!             ├─ Part file 0 at 1 MiB  ┘ one block of zeroes, two roles
//!             └─ Part file 0 at 2 MiB
//! ```
//!
//! The author of the root may be hostile. Sizes must agree from level to level. A DAG that expands
//! to more roles than [`MAX_ROLES`] is rejected, because a few small nodes with thousands of links
//! to each other would otherwise exhaust memory. Empty parts are skipped, since their number is
//! unbounded.

use std::collections::{HashMap, HashSet};
use std::ffi::OsString;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::DownloadError;
use crate::displace::Bin;
use crate::export::MAX_LEVELS;
use crate::hamt::Shard;
use crate::import::MAX_DEPTH;
use crate::own::is_reserved;
use crate::platform::names::{component, is_storable};
use crate::unixfs::{Chunk, Entry, Node};
use crate::{BlockSource, Cid};

/// Maximum number of parts and entries: 4 TiB in chunks of 1 MiB. At 24 bytes each, this bounds the
/// memory that hostile content can take.
pub(super) const MAX_ROLES: u64 = 1 << 22;
/// Maximum total size of all paths, in bytes. Nested directories with thousands of links to each
/// other would otherwise generate paths without bound.
const MAX_PATH_BYTES: usize = 256 << 20;

/// Options that select the entries of a download and add a source of blocks.
#[derive(Clone, Default)]
pub struct Scope {
    /// The entries to write. Default: all.
    pub only: Option<Arc<Selection>>,
    /// An extra local source of verified blocks, which then need not be fetched.
    pub spare: Option<Arc<dyn BlockSource + RefUnwindSafe>>,
    /// Whether a directory at the output may get more entries, whatever it holds.
    pub may_add: bool,
    /// Whether overwriting applies only to the `.part` of another download.
    pub keeps_output: bool,
    /// The bin of a copy that the output is in. Default: the output's own.
    pub bin: Option<Bin>,
    /// What the record of that copy has for the output, from `Records::copy_with`.
    pub base: Option<Vec<u8>>,
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope").finish_non_exhaustive()
    }
}

/// The entries to write when only part of a directory is downloaded.
#[derive(Debug, Default)]
pub struct Selection {
    /// The selected paths and their ancestors. Never iterated, so hash order is harmless.
    paths: HashSet<PathBuf>,
    pub(super) bytes: u64,
}

impl Selection {
    /// Selects entries by their paths below the root and their sizes.
    pub(crate) fn new<'a>(entries: impl Iterator<Item = (&'a Path, u64)>) -> Self {
        let mut selection = Self::default();
        for (path, bytes) in entries {
            selection.paths.extend(path.ancestors().map(Path::to_owned));
            selection.bytes = selection.bytes.saturating_add(bytes);
        }
        selection
    }
}

/// A use of a block in the output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// A byte range of a file, covered by the block and its descendants.
    Part {
        file: u32,
        offset: u64,
        size: u64,
        level: u8,
    },
    /// The file, directory or link at a path below the output.
    Entry(Box<EntryRole>),
    /// A part of a sharded directory.
    Shard(Box<ShardRole>),
}

/// There are many parts, so a role must stay small.
const _: () = assert!(size_of::<Role>() == 24);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EntryRole {
    pub(super) path: PathBuf,
    depth: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ShardRole {
    pub(super) directory: PathBuf,
    /// The nesting depth of `directory`; 0 for the root.
    depth: u16,
    /// The level in the directory's tree of shards, from 1.
    level: u8,
    fanout: u64,
}

/// A disk operation caused by a received block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    MakeDirectory(PathBuf),
    MakeFile {
        file: u32,
        path: PathBuf,
        size: u64,
    },
    /// Write the file data held in the block itself.
    Write {
        file: u32,
        offset: u64,
    },
}

/// The state of one block of the download.
#[derive(Debug)]
struct BlockState {
    cid: Cid,
    /// The roles that have not been processed yet.
    roles: Vec<Role>,
    present: bool,
    /// Whether a thread is writing the block's bytes.
    busy: bool,
    /// Whether the block is indexed, or will be with the next commit.
    indexed: bool,
    /// A place where its bytes have been written.
    extent: Option<Extent>,
}

impl BlockState {
    const fn new(cid: Cid) -> Self {
        Self {
            cid,
            roles: Vec::new(),
            present: false,
            busy: false,
            indexed: false,
            extent: None,
        }
    }

    fn is_arriving(&self) -> bool {
        // A block that is indexed but not present has gained a role, which the thread that added it
        // is about to process.
        self.busy || (self.indexed && !self.present)
    }
}

/// A place in the output that holds a whole block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    /// The index in `Output::files`.
    pub(super) file: u32,
    pub(super) offset: u64,
    pub(super) size: u32,
}

/// A symbolic link to create at the end of the download.
#[derive(Clone, Debug)]
pub(super) struct Symlink {
    pub(super) path: PathBuf,
    pub(super) target: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Plan {
    blocks: Vec<BlockState>,
    /// The position of each block in `blocks`. Never iterated, so hash order is harmless.
    index: HashMap<Cid, u32>,
    /// The number of roles added so far, which `MAX_ROLES` limits.
    roles: u64,
    /// The number of files so far, which is the index of the next.
    files: u32,
    /// The total length of the paths so far, which `MAX_PATH_BYTES` limits.
    path_bytes: usize,
    /// Paths in sharded directories, to detect a name that occurs in two shards.
    sharded: HashSet<OsString>,
    pub(super) symlinks: Vec<Symlink>,
    /// Entries that are yet to be left out, because this system reserves their names.
    pub(super) unstorable: Vec<PathBuf>,
    /// The number of `blocks` that are not present.
    missing: usize,
    /// Before this index all blocks are present.
    first_missing: usize,
    /// Present blocks that were found to have another role.
    reused: Vec<u32>,
    /// The selection to which the download is restricted, if any.
    pub(super) only: Option<Arc<Selection>>,
}

impl Plan {
    pub(super) fn new(root: Cid) -> Self {
        let mut plan = Self {
            blocks: Vec::new(),
            index: HashMap::new(),
            roles: 0,
            files: 0,
            path_bytes: 0,
            sharded: HashSet::new(),
            symlinks: Vec::new(),
            unstorable: Vec::new(),
            missing: 0,
            first_missing: 0,
            reused: Vec::new(),
            only: None,
        };
        plan.add_root(root);
        plan
    }

    fn add_root(&mut self, root: Cid) {
        let role = EntryRole {
            path: PathBuf::new(),
            depth: 0,
        };
        self.add(root, Role::Entry(Box::new(role)));
    }

    /// Resets all roles and presence, so that only the root is missing. Block numbers are
    /// preserved.
    pub(super) fn reset(&mut self) {
        for block in &mut self.blocks {
            *block = BlockState {
                present: true,
                ..BlockState::new(block.cid)
            };
        }
        (self.missing, self.first_missing) = (0, self.blocks.len());
        (self.roles, self.files, self.path_bytes) = (0, 0, 0);
        self.sharded.clear();
        self.symlinks.clear();
        self.reused.clear();
        if let Some(root) = self.blocks.first().map(|root| root.cid) {
            self.add_root(root);
        }
    }

    /// Returns the number of a block, if it is part of this download.
    pub(super) fn find(&self, cid: &Cid) -> Option<u32> {
        self.index.get(cid).copied()
    }

    pub(super) fn cid(&self, block: u32) -> Cid {
        self.blocks[block as usize].cid
    }

    pub(super) fn is_present(&self, block: u32) -> bool {
        self.blocks[block as usize].present
    }

    /// Returns whether a thread has the block's bytes and is still placing them.
    pub(super) fn is_arriving(&self, block: u32) -> bool {
        self.blocks[block as usize].is_arriving()
    }

    /// Returns whether any block is still being placed.
    pub(super) fn is_writing(&self) -> bool {
        self.missing > 0 && self.blocks.iter().any(BlockState::is_arriving)
    }

    /// Returns the block's unprocessed roles.
    pub(super) fn roles(&self, block: u32) -> &[Role] {
        &self.blocks[block as usize].roles
    }

    /// Returns the position to which a leaf's bytes were first written.
    pub(super) fn extent(&self, block: u32) -> Option<Extent> {
        self.blocks[block as usize].extent
    }

    pub(super) fn set_extent(&mut self, block: u32, extent: Extent) {
        self.blocks[block as usize].extent.get_or_insert(extent);
    }

    /// Marks the block as not needed, because all its roles are left out.
    pub(super) fn skip(&mut self, block: u32) {
        let state = &mut self.blocks[block as usize];
        state.roles.clear();
        if !state.busy && !std::mem::replace(&mut state.present, true) {
            self.missing -= 1;
        }
    }

    /// Skips all missing blocks, and returns their roles.
    pub(super) fn skip_missing(&mut self) -> Vec<Role> {
        let mut roles = Vec::new();
        for block in self.first_missing..self.blocks.len() {
            roles.append(&mut self.blocks[block].roles);
            self.skip(block as u32);
        }
        roles
    }

    /// Returns whether the block is stored. A skipped block counts as present, but is not stored.
    pub(super) fn is_indexed(&self, block: u32) -> bool {
        self.blocks[block as usize].indexed
    }

    /// Returns the numbers of known blocks and of missing blocks.
    pub(super) fn counts(&self) -> (usize, usize) {
        (self.blocks.len(), self.missing)
    }

    /// Returns up to `limit` missing blocks, in the order of their discovery.
    pub(super) fn missing(&mut self, limit: usize) -> Vec<Cid> {
        while self
            .blocks
            .get(self.first_missing)
            .is_some_and(|block| block.present)
        {
            self.first_missing += 1;
        }
        self.blocks[self.first_missing..]
            .iter()
            .filter(|block| !block.present)
            .map(|block| block.cid)
            .take(limit)
            .collect()
    }

    /// Pops a block that gained another role after it was placed.
    pub(super) fn next_reused(&mut self) -> Option<u32> {
        self.reused.pop()
    }

    /// Claims the block for writing. Succeeds if it has unprocessed roles and no other thread has
    /// claimed it.
    pub(super) fn claim(&mut self, block: u32) -> bool {
        let state = &mut self.blocks[block as usize];
        !state.roles.is_empty() && !std::mem::replace(&mut state.busy, true)
    }

    /// Marks the block as indexed. Returns `true` on the first call for a block.
    pub(super) fn mark_indexed(&mut self, block: u32) -> bool {
        !std::mem::replace(&mut self.blocks[block as usize].indexed, true)
    }

    /// Marks the block as written everywhere. Returns `false` if it gained another role meanwhile,
    /// which must be processed first.
    pub(super) fn set_present(&mut self, block: u32) -> bool {
        let state = &mut self.blocks[block as usize];
        if !state.roles.is_empty() {
            return false;
        }
        state.busy = false;
        if !std::mem::replace(&mut state.present, true) {
            self.missing -= 1;
        }
        true
    }

    /// Processes a block's roles: registers its children and returns the disk operations to
    /// perform.
    pub(super) fn apply(&mut self, block: u32, node: &Node) -> Result<Vec<Action>, DownloadError> {
        let roles = std::mem::take(&mut self.blocks[block as usize].roles);
        let mut actions = Vec::new();
        roles
            .into_iter()
            .try_for_each(|role| self.apply_role(role, node, &mut actions))
            .map_err(|why| match why {
                PlanError::Malformed(why) => DownloadError::Malformed {
                    cid: self.cid(block),
                    why,
                },
                PlanError::TooMany => DownloadError::TooManyBlocks,
            })?;
        Ok(actions)
    }

    fn apply_role(
        &mut self,
        role: Role,
        node: &Node,
        actions: &mut Vec<Action>,
    ) -> Result<(), PlanError> {
        match (role, node) {
            (
                Role::Part {
                    file,
                    offset,
                    size,
                    level,
                },
                Node::File {
                    data,
                    children,
                    size: actual,
                },
            ) => {
                if size != *actual || usize::from(level) > MAX_LEVELS {
                    return Err(PlanError::Malformed(
                        "its size is not what its parent declares",
                    ));
                }
                self.part(file, offset, level, data.len(), children, actions)
            }
            (Role::Part { .. }, _) => Err(PlanError::Malformed("a part of a file is not a file")),
            (Role::Entry(role), node) => self.entry(*role, node, actions),
            (Role::Shard(role), Node::Shard(shard)) if shard.fanout == role.fanout => {
                self.shard(*role, shard)
            }
            (Role::Shard(_), _) => Err(PlanError::Malformed(
                "a sharded directory links to an invalid shard",
            )),
        }
    }

    fn entry(
        &mut self,
        role: EntryRole,
        node: &Node,
        actions: &mut Vec<Action>,
    ) -> Result<(), PlanError> {
        let EntryRole { path, depth } = role;
        match node {
            Node::File {
                data,
                children,
                size,
            } => {
                let file = self.files;
                self.files += 1;
                actions.push(Action::MakeFile {
                    file,
                    path,
                    size: *size,
                });
                self.part(file, 0, 0, data.len(), children, actions)
            }
            Node::Symlink(target) => {
                self.symlinks.push(Symlink {
                    path,
                    target: target.clone(),
                });
                Ok(())
            }
            Node::Directory(entries) => {
                actions.push(Action::MakeDirectory(path.clone()));
                self.entries(&path, depth, entries, false)
            }
            Node::Shard(shard) => {
                actions.push(Action::MakeDirectory(path.clone()));
                self.shard(
                    ShardRole {
                        directory: path,
                        depth,
                        level: 1,
                        fanout: shard.fanout,
                    },
                    shard,
                )
            }
        }
    }

    fn part(
        &mut self,
        file: u32,
        offset: u64,
        level: u8,
        data: usize,
        children: &[Chunk],
        actions: &mut Vec<Action>,
    ) -> Result<(), PlanError> {
        if data > 0 {
            actions.push(Action::Write { file, offset });
        }
        let mut at = offset + data as u64;
        for child in children.iter().filter(|child| child.size > 0) {
            self.checked_add(
                child.cid,
                Role::Part {
                    file,
                    offset: at,
                    size: child.size,
                    level: level + 1,
                },
            )?;
            at += child.size;
        }
        Ok(())
    }

    fn entries(
        &mut self,
        directory: &Path,
        depth: u16,
        entries: &[Entry],
        sharded: bool,
    ) -> Result<(), PlanError> {
        if usize::from(depth) >= MAX_DEPTH {
            return Err(PlanError::Malformed("directories are nested too deeply"));
        }
        for entry in entries {
            let name = component(&entry.name);
            let path = directory.join(&name);
            self.path_bytes += path.as_os_str().len();
            if self.path_bytes > MAX_PATH_BYTES {
                return Err(PlanError::TooMany);
            }
            if (self.only.as_ref()).is_some_and(|only| !only.paths.contains(&path)) {
                continue;
            }
            if !is_storable(&name) || is_reserved(name.as_encoded_bytes()) {
                self.unstorable.push(path.clone());
            }
            if sharded && !self.sharded.insert(path.clone().into()) {
                return Err(PlanError::Malformed("a directory has a duplicate name"));
            }
            self.checked_add(
                entry.cid,
                Role::Entry(Box::new(EntryRole {
                    path,
                    depth: depth + 1,
                })),
            )?;
        }
        Ok(())
    }

    fn shard(&mut self, role: ShardRole, shard: &Shard) -> Result<(), PlanError> {
        if u32::from(role.level) >= shard.max_depth() && !shard.shards.is_empty() {
            return Err(PlanError::Malformed("a sharded directory is too deep"));
        }
        self.entries(&role.directory, role.depth, &shard.entries, true)?;
        for link in &shard.shards {
            self.path_bytes += role.directory.as_os_str().len();
            self.checked_add(
                link.cid,
                Role::Shard(Box::new(ShardRole {
                    level: role.level + 1,
                    ..role.clone()
                })),
            )?;
        }
        Ok(())
    }

    fn checked_add(&mut self, cid: Cid, role: Role) -> Result<(), PlanError> {
        if self.roles >= MAX_ROLES {
            return Err(PlanError::TooMany);
        }
        self.add(cid, role);
        Ok(())
    }

    fn add(&mut self, cid: Cid, role: Role) {
        self.roles += 1;
        let next = self.blocks.len() as u32;
        let block = *self.index.entry(cid).or_insert(next);
        if block == next {
            self.blocks.push(BlockState {
                roles: vec![role],
                ..BlockState::new(cid)
            });
            self.missing += 1;
            return;
        }
        let state = &mut self.blocks[block as usize];
        state.roles.push(role);
        if std::mem::replace(&mut state.present, false) {
            self.missing += 1;
            self.first_missing = self.first_missing.min(block as usize);
            if state.indexed {
                self.reused.push(block);
            }
        }
    }
}

enum PlanError {
    Malformed(&'static str),
    /// The content exceeds `MAX_ROLES` or `MAX_PATH_BYTES`.
    TooMany,
}
