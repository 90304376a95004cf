//! The interface through which a server reads blocks, and its errors.

use std::path::PathBuf;

use bytes::Bytes;
use thiserror::Error;

use crate::cid::DAG_PB;
use crate::dag_pb::PbNode;
use crate::parity::manifest::{DAG_CBOR, Manifest};
use crate::{Cid, StorageError};

/// The size and links of a locally available block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Local {
    /// The block's size in bytes.
    pub size: u32,
    /// Blocks it links to, in the order of the DAG. Empty for leaves.
    pub links: Vec<Cid>,
}

impl Local {
    /// Extracts the size and links from a block's bytes. An undecodable block has no links, nor
    /// does DAG-CBOR that is not a [`Manifest`].
    #[must_use]
    pub fn of(cid: &Cid, data: &[u8]) -> Self {
        let links = match cid.codec() {
            DAG_PB => {
                let links = PbNode::decode(data).unwrap_or_default().links.into_iter();
                links.map(|link| link.cid).collect()
            }
            DAG_CBOR => Manifest::decode(data).map_or(Vec::new(), |parity| parity.links().into()),
            _ => Vec::new(),
        };
        let size = data.len() as u32;
        Self { size, links }
    }
}

/// A source of blocks that peers may request.
pub trait BlockSource: Send + Sync {
    /// Returns the block's size and links if it is available. Cheap for leaves: nothing is read, so
    /// a later [`BlockSource::read`] may still fail.
    fn local(&self, cid: &Cid) -> Option<Local>;

    /// Reads a block. A store verifies the hash first; a remote receiver verifies it again.
    fn read(&self, cid: &Cid) -> Result<Bytes, ReadError>;
}

impl<S: BlockSource + ?Sized> BlockSource for std::sync::Arc<S> {
    fn local(&self, cid: &Cid) -> Option<Local> {
        (**self).local(cid)
    }

    fn read(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        (**self).read(cid)
    }
}

/// An error reading a block. No variant carries data: unverified bytes are never served.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The block is not in the store.
    #[error("the block {0} is not here")]
    NotFound(Cid),
    /// A file has changed since it was shared.
    #[error(
        "{path} has changed since it was shared, so its block {cid} is no longer there: repeat \
         the `share` if it was edited, `unshare` the old path if the share was moved, or run \
         `peerglass repair` if it is corrupt",
        path = path.display()
    )]
    SourceChanged {
        /// The file.
        path: PathBuf,
        /// The requested block.
        cid: Cid,
    },
    /// A shared file no longer exists.
    #[error("{path} was shared and is gone, and with it the block {cid}: put it back, repeat the \
             `share` of its folder, or end that with `peerglass unshare`", path = path.display())]
    SourceGone {
        /// The file.
        path: PathBuf,
        /// The requested block.
        cid: Cid,
    },
    /// A shared file holds a private key or an invitation.
    #[error(
        "{path} holds a private key or an invitation, which is never served: share its folder \
         again to exclude it",
        path = path.display()
    )]
    Private {
        /// The file.
        path: PathBuf,
        /// The requested block.
        cid: Cid,
    },
    /// The store's own copy is corrupt: it does not match its hash.
    #[error("the copy of block {cid} in {path} is damaged and was dropped: fetch it again", path = path.display())]
    Damaged {
        /// The store's file.
        path: PathBuf,
        /// The requested block.
        cid: Cid,
    },
    /// A storage operation failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}
