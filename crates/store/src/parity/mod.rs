//! Reed–Solomon erasure coding: parity from which lost blocks are reconstructed.
//!
//! The content's blocks and CID are unchanged. A separate [`Manifest`] links to the parity; other
//! IPFS implementations can store it without understanding it:
//!
//! ```text
//!   manifest ─┬─ of       the content itself, under its own CID
//!             ├─ parity   for every 32 shards of it, 4 that can replace any 4 of the 36
//!             └─ tree     a copy of its inner nodes: losing one would lose everything below it
//! ```
//!
//! A *shard* is the unit of loss and repair, and a *stripe* is a group of shards that are encoded
//! together. Each distinct leaf of the content belongs to one shard, in DAG order, and a leaf that
//! does not fit starts the next shard. Small files therefore share a shard and cost little. Shards
//! and the last stripe are padded with zeroes.
//!
//! The code is that of Irving Reed and Gustave Solomon (*Polynomial Codes over Certain Finite
//! Fields*, 1960). It is used only for erasures: a block that does not match its CID counts as
//! lost.
//!
//! | file | contents |
//! |---|---|
//! | `code` | the numbers of data and parity shards; the arithmetic |
//! | `layout`, `tree`, `manifest` | the mapping of leaves to shards; inner nodes; the manifest |
//! | `protect` | computes parity |
//! | `mending` | reads content, reconstructing lost blocks transparently |
//! | `files`, `verify` | the blocks of each file, and which of them are damaged |
//! | `repair`, `backup` | restores lost data without destroying anything |
//! | `reshare` | keeps parity, and notices corrupt files, when a path is shared again |
//!
//! Public names use `spare` for parity shards, `mend` for repair, and `Decayed` for silent
//! corruption. A *dataless* entry is a symbolic link or an empty directory.

pub(crate) mod backup;
mod code;
mod error;
mod files;
mod layout;
pub(crate) mod manifest;
pub(crate) mod mending;
mod protect;
mod repair;
mod reshare;
mod tree;
mod verify;

pub use crate::disk::record::Suspect;
pub use code::{Code, CodeError};
pub use error::ParityError;
pub use manifest::Manifest;
pub use mending::Mending;
pub use protect::Protection;
pub use verify::{Damage, Damaged, Report, Spare};
