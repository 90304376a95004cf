//! Parity: a little more than the content, from which lost blocks are made again.
//!
//! The blocks of the content stay as they are, under the CID that they have anyway. Beside them
//! lies a [`Manifest`] that other IPFS programs can keep, and need not understand:
//!
//! ```text
//!   manifest ─┬─ of       the content itself, under its own CID
//!             ├─ parity   for every 32 shards of it, 4 that stand in for any 4 of the 36
//!             └─ tree     its inner nodes, once more: whoever loses one would lose all below it
//! ```
//!
//! A shard is what is lost and mended as one. Each different leaf of the content lies in one shard,
//! in the order of the DAG, and one that no longer fits begins the next: so small files share a
//! shard and cost little. Shards end in zeroes, and so does the last stripe.
//!
//! The code is that of Irving Reed and Gustave Solomon (*Polynomial Codes over Certain Finite
//! Fields*, 1960). It finds no errors, but a block's own name does: what does not match it is lost.
//!
//! | file | what it does |
//! |---|---|
//! | `code` | how many shards stand in for how many; the arithmetic |
//! | `layout`, `tree`, `manifest` | which leaf lies in which shard; inner nodes; what ties all together |
//! | `protect` | makes parity |
//! | `mending` | reads content of which blocks are lost, as if none were |
//! | `files`, `verify` | which file has which blocks, and which of them are damaged |
//! | `repair` | puts back what was lost, without destroying anything |
//! | `reshare` | keeps parity, and notices corrupt files, when a path is shared again |

mod code;
mod files;
mod layout;
pub(crate) mod manifest;
mod mending;
mod protect;
mod repair;
mod reshare;
mod tree;
mod verify;

use thiserror::Error;

use crate::disk::QuotaError;
use crate::{DownloadError, ImportError, ReadError, StorageError};

pub use code::{Code, CodeError};
pub use manifest::Manifest;
pub use mending::Mending;
pub use protect::Protection;
pub(crate) use repair::kept_for;
pub use reshare::Suspect;
pub use verify::{Damage, Damaged, Report, Spare};

/// Why parity could not be made, or does not help.
#[derive(Debug, Error)]
pub enum ParityError {
    /// There is none.
    #[error(
        "there is no parity for it, so it must be fetched from a peer. `peerglass share --parity \
         PATH` adds parity for future repairs"
    )]
    None,
    /// More is lost than it stands in for.
    #[error(
        "too much is lost for its parity: {lost} of {all} shards in stripe {stripe}, and only \
         {spare} can be reconstructed. It must be fetched from a peer"
    )]
    TooMuchLost {
        /// Which stripe, counted from 1.
        stripe: usize,
        /// Shards that cannot be read, of the content and of its parity.
        lost: usize,
        /// Shards that there were.
        all: usize,
        /// How many may be lost.
        spare: usize,
    },
    /// The parity itself is not what it should be.
    #[error("the parity cannot be used: {0}. `peerglass share --parity PATH` recreates it")]
    Malformed(&'static str),
    /// The caller asked to stop.
    #[error("the operation was cancelled")]
    Cancelled,
    /// A block of the content cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The parity could not be written.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// The mended copy could not be written.
    #[error(transparent)]
    Download(#[from] DownloadError),
    /// It would be more than may be kept.
    #[error(transparent)]
    Quota(#[from] QuotaError),
    /// The system refused.
    #[error(transparent)]
    Storage(#[from] StorageError),
}
