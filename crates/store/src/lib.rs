//! Content identifiers, UnixFS DAGs, and block stores on disk and in memory.
//!
//! A file is split into blocks, each addressed by the hash of its bytes (its [`Cid`]). Blocks of
//! links join them into a Merkle DAG with one root, so the root CID is enough to verify every byte
//! from any peer. This crate builds such DAGs, stores their blocks and turns them back into files.
//! It has no networking, and is the only crate below the node that accesses the file system.
//!
//! A *leaf* is a block of file data, and an *inner node* is a block with links. A *share* is a file
//! or directory of the user's that is served *in place*, without copying it into the store. A
//! file's *stamp* is its size and modification time.
//!
//! | term | meaning |
//! |---|---|
//! | index | the disk store's database of block locations; an `Op` is one change to it |
//! | `Root` | an index record that protects some content from garbage collection |
//! | place (of a block) | its location in one of the user's files |
//! | copy, pinned content | content whose blocks the store itself holds |
//! | `.part` | the temporary file or directory of an unfinished download |
//! | bin | the directory beside a download that holds the files which were displaced from it |
//! | growing file | a file that a download is still writing |
//! | suspect | a file whose content changed between two shares, but not its modification time |
//! | closed group | the peers that hold the same secret *invitation* |
//! | own files | Peerglass's keys, invitations and databases, which are never shared |
//! | to narrow | to remove all permissions of group and others |
//! | `Local` | the size and links of a block that is available locally |
//! | `Mending` | a block source that reconstructs lost blocks from parity |
//! | `unwatched` | the progress callback that does nothing |
//!
//! | module | contents |
//! |---|---|
//! | [`cid`], [`hash`] | parsing and computing CIDs, and verifying bytes against them; a [`Block`] is verified bytes |
//! | [`dag_pb`], [`unixfs`], [`hamt`], [`metadata`] | block formats: links, files, plain and sharded directories |
//! | [`import`] | files to blocks, in one pass, into any [`BlockSink`] |
//! | [`export`] | blocks to bytes and listings, from any [`BlockSource`] |
//! | [`disk`] | the crash-safe disk store, which references shared files in place |
//! | [`download`] | resumable downloads, written directly at the destination |
//! | [`parity`] | Reed–Solomon erasure coding: damage detection and repair |
//! | [`private`] | files and directories that only their owner can read |
//! | [`saved`] | persistent protocol state that survives a crash |
//! | [`memory`], [`dag`] | an in-memory store; a DAG of sizes and links only, for the simulator |

pub mod cid;
pub mod dag;
pub mod dag_pb;
pub mod disk;
pub mod download;
pub mod export;
pub mod hamt;
pub mod hash;
pub mod import;
#[doc(hidden)]
pub mod internal;
pub mod memory;
pub mod metadata;
pub mod parity;
pub mod private;
pub mod saved;
pub mod unixfs;
#[doc(hidden)]
pub mod update;

mod access;
mod data_directory;
mod displace;
mod error;
mod fields;
mod notes;
mod own;
mod paths;
mod platform;
mod sink;
mod source;
mod tree;

pub use crate::cid::{CidError, cid_from_bytes, parse_cid};
pub use crate::dag::Dag;
pub use crate::data_directory::make_directory;
pub use crate::disk::{DiskStore, OpenError};
pub use crate::download::{Download, DownloadError};
pub use crate::error::StorageError;
pub use crate::hash::{Block, HashKind, MAX_BLOCK, VerifyError, cid_of, verify};
pub use crate::import::{ImportError, ImportOptions, Imported, LeftOut, Shape, Why};
pub use crate::memory::MemoryStore;
pub use crate::metadata::Metadata;
pub use crate::own::INVITATION;
pub use crate::parity::ParityError;
pub use crate::saved::{SavedError, SavedFile};
pub use crate::sink::{BlockSink, Leaf, NodeBlock, SourceFile, Stamp};
pub use crate::source::{BlockSource, Local, ReadError};

/// A content identifier: how a block is encoded, how it was hashed, and the hash.
pub type Cid = ::cid::Cid;

/// A link from one block of a DAG to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The block linked to.
    pub cid: Cid,
    /// Size of the linked DAG in bytes, including its root, as claimed by the linking block. A
    /// hint.
    pub size: u64,
}
