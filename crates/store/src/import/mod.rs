//! Imports files and directories as DAGs.
//!
//! The import makes one pass, children before parents, and follows the profile `unixfs-v1-2025`
//! (IPIP-499). With SHA2-256, other IPFS implementations that use this profile produce the same
//! CIDs; Kubo must be configured for it, since it defaults to the older `unixfs-v0-2015`. With
//! BLAKE3, the default here, the shape is the same but the CIDs differ.
//!
//! ```text
//!                   root                       chunks of 1 MiB as raw blocks, 1,024 links a node,
//!             /      |      \                  all chunks at one depth (a balanced tree)
//!         node      node     node
//!        / | \      / | \      |               a directory: entries sorted by name, sharded when its block
//!    chunk ...     ...       chunk             is over 256 KiB; symbolic links stay symbolic links
//! ```
//!
//! * Memory use is independent of the file size: one open node per level and a few chunks per
//!   hashing thread.
//! * The path that the user gives is followed if it is a symbolic link; links below it are kept as
//!   links. Executable files stay executable ([`Metadata`]).
//! * Entries that cannot be imported are skipped and reported with the reason ([`LeftOut`]):
//!   sockets, unreadable files, and files that change while they are read (their DAG would describe
//!   content that never existed). If the root of the import is such an entry, the import fails.
//! * Peerglass's own files are never imported, by whatever path they are reached.

pub(crate) mod directory;
mod file;
mod holes;
mod layout;
mod left_out;

use std::fs;
use std::io::Read;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use thiserror::Error;

pub(crate) use self::directory::Excludes;
use self::directory::measure_except;
use crate::hash::HashKind;
use crate::{BlockSink, Cid, Leaf, Metadata, NodeBlock, StorageError};

pub(crate) use directory::MAX_DEPTH;
pub(crate) use directory::write_directory;
pub(crate) use layout::Layout;
pub use layout::Shape;
pub use left_out::{LeftOut, Why};

/// Maximum depth in blocks of an imported DAG: a sharded directory takes up to eight levels, and a
/// file up to 64.
pub const MAX_LEVELS: u32 = MAX_DEPTH as u32 * 8 + crate::export::MAX_LEVELS as u32;

/// Options for an import.
#[derive(Clone, Copy, Debug)]
pub struct ImportOptions {
    /// The hash function for the blocks' CIDs.
    pub hash: HashKind,
    /// Whether to include files whose names begin with a dot.
    pub hidden: bool,
    /// Whether to record which files are executable, and which files and directories are
    /// owner-only. Without it, the CIDs match those of other IPFS implementations.
    pub permissions: bool,
    /// Whether to record modification times. The CIDs then change whenever an entry is touched.
    pub times: bool,
    /// Chunk size and width of nodes.
    pub shape: Shape,
}

impl Default for ImportOptions {
    fn default() -> Self {
        Self {
            hash: HashKind::default(),
            hidden: false,
            permissions: true,
            times: false,
            shape: Shape::default(),
        }
    }
}

impl ImportOptions {
    /// Returns the metadata to record for a file or directory.
    fn metadata_of(&self, file: &fs::Metadata) -> Metadata {
        Metadata::of_file(file, self.permissions, self.times)
    }
}

/// The result of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    /// The root CID.
    pub root: Cid,
    /// Bytes of the encoded DAG, repeated blocks counted each time.
    pub dag_size: u64,
    /// Bytes of all files.
    pub bytes: u64,
    /// Files, directories and links.
    pub entries: u64,
    /// Blocks, repeated ones counted each time.
    pub blocks: u64,
    /// Entries whose names begin with a dot, without what is below them.
    pub hidden: u64,
    /// The entries that were left out, and why.
    pub left_out: Vec<LeftOut>,
    /// The entries that were left out because they are not a file, directory or link.
    #[deprecated = "`left_out` names all that is not in it"]
    pub skipped: Vec<PathBuf>,
}

impl Imported {
    /// Returns whether nothing was left out, except for names that begin with a dot.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.left_out.iter().all(|left| left.why == Why::Hidden)
    }
}

/// An error that stopped an import. The sink has received only whole blocks, but not the whole DAG.
#[derive(Debug, Error)]
pub enum ImportError {
    /// There is nothing at the path.
    #[error("{path} does not exist: check the spelling", path = .0.display())]
    NotFound(PathBuf),
    /// The file was written to meanwhile.
    #[error("{path} changed while it was being read: wait until nothing writes to it and share it \
             again", path = .0.display())]
    Changed(PathBuf),
    /// A socket, pipe or device was named.
    #[error("{path} is neither a file nor a directory: only those can be shared", path = .0.display())]
    NotAFile(PathBuf),
    /// A data directory, a private key or an index.
    #[error("{path} is never shared: it belongs to Peerglass itself, which keeps a private key and \
             an index there. To keep them elsewhere, name a directory with --data-dir", path = .0.display())]
    Own(PathBuf),
    /// It cannot be imported for another reason.
    #[error("{path} cannot be shared: {why}", path = .0.path.display(), why = .0.why)]
    LeftOut(LeftOut),
    /// A name that is invalid in a directory block.
    #[error("{path} has a name that cannot be shared: rename it (at most 255 bytes; UTF-8 on this \
             system)", path = .0.display())]
    Name(PathBuf),
    /// Directories are nested too deeply.
    #[error("{path} is nested more than {limit} directories deep: share a part of the tree", path = path.display())]
    TooDeep {
        /// The directory.
        path: PathBuf,
        /// The maximum depth.
        limit: usize,
    },
    /// Two names have the same 64-bit hash, almost certainly by design.
    #[error(
        "\"{0}\" and another name in the same directory have the same 64-bit hash, which a large \
         directory cannot hold: rename it"
    )]
    HashCollision(String),
    /// The callback asked to stop.
    #[error("the import was cancelled")]
    Cancelled,
    /// The input stream failed.
    #[error("could not read the input: {0}")]
    Input(#[source] std::io::Error),
    /// A file could not be read, or a block not be written.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A callback that receives the number of bytes read so far, and may cancel the import.
pub type Progress<'a> = &'a mut dyn FnMut(u64) -> ControlFlow<()>;

/// Ignores progress and never cancels: the no-op `Progress` callback.
pub fn unwatched(_bytes: u64) -> ControlFlow<()> {
    ControlFlow::Continue(())
}

/// Imports the file or directory tree at `path`.
pub fn import_path(
    path: &Path,
    options: &ImportOptions,
    sink: &mut dyn BlockSink,
    progress: Progress<'_>,
) -> Result<Imported, ImportError> {
    let path = std::path::absolute(path).map_err(|_| ImportError::NotFound(path.to_owned()))?;
    let mut import = Import::new(options, sink, progress);
    let link = import.root(&path)?;
    Ok(import.finish(link))
}

/// Imports a stream as one file. Leaves have no file location, so the sink must keep their bytes.
pub fn import_reader(
    input: &mut dyn Read,
    options: &ImportOptions,
    sink: &mut dyn BlockSink,
    progress: Progress<'_>,
) -> Result<Imported, ImportError> {
    let mut import = Import::new(options, sink, progress);
    let link = import.stream(input)?;
    Ok(import.finish(link))
}

/// Returns the total size of the files that an import of `path` would read, for a progress bar.
pub fn measure(path: &Path, options: &ImportOptions) -> Result<u64, ImportError> {
    measure_except(path, options, &|_, _| false)
}

/// The state of one pass.
struct Import<'a> {
    options: &'a ImportOptions,
    sink: Counting<'a>,
    progress: Progress<'a>,
    imported: Imported,
}

impl<'a> Import<'a> {
    fn new(
        options: &'a ImportOptions,
        sink: &'a mut dyn BlockSink,
        progress: Progress<'a>,
    ) -> Self {
        let imported = Imported {
            root: Cid::default(),
            dag_size: 0,
            bytes: 0,
            entries: 0,
            blocks: 0,
            hidden: 0,
            left_out: Vec::new(),
            #[allow(deprecated, reason = "filled in at the end")]
            skipped: Vec::new(),
        };
        Self {
            options,
            sink: Counting {
                inner: sink,
                blocks: 0,
            },
            progress,
            imported,
        }
    }

    #[allow(deprecated, reason = "the released field `skipped` is still filled")]
    fn finish(self, link: crate::Link) -> Imported {
        let special = self.imported.left_out.iter();
        let special = special.filter(|left| left.why == Why::Special);
        Imported {
            root: link.cid,
            dag_size: link.size,
            blocks: self.sink.blocks,
            skipped: special.map(|left| left.path.clone()).collect(),
            ..self.imported
        }
    }

    /// Counts file bytes and lets the caller stop the import.
    fn advance(&mut self, bytes: u64) -> Result<(), ImportError> {
        self.imported.bytes += bytes;
        match (self.progress)(self.imported.bytes) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(ImportError::Cancelled),
        }
    }
}

/// A sink that counts what passes through it.
struct Counting<'a> {
    inner: &'a mut dyn BlockSink,
    blocks: u64,
}

impl BlockSink for Counting<'_> {
    fn wants_bytes(&self) -> bool {
        self.inner.wants_bytes()
    }

    fn leaf(&mut self, leaf: Leaf<'_>) -> Result<(), StorageError> {
        self.blocks += 1;
        self.inner.leaf(leaf)
    }

    fn node(&mut self, node: NodeBlock<'_>) -> Result<(), StorageError> {
        self.blocks += 1;
        self.inner.node(node)
    }

    fn directory(&mut self, path: &Path) {
        self.inner.directory(path);
    }

    fn refuses(&self, path: &Path, stat: &fs::Metadata) -> Option<Why> {
        self.inner.refuses(path, stat)
    }

    fn excludes(&self, path: &Path, is_directory: bool) -> bool {
        self.inner.excludes(path, is_directory)
    }
}
