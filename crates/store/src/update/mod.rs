//! Updates: a three-way merge of a new version into an earlier download.
//!
//! Each download leaves a [`Record`] of what it delivered. That is the base against which the new
//! [`Tree`] and the destination are compared, path by path:
//!
//! | sender | receiver | result |
//! |---|---|---|
//! | changed, added or removed | unchanged | the sender's change is applied |
//! | unchanged | changed, added or deleted | stays as the receiver has it |
//! | changed or added | changed or added | the receiver's version is renamed |
//! | changed | deleted | the sender's version is put in place |
//! | removed | changed | the receiver's version stays |
//!
//! ```text
//!   scan ──► plan ──► download to staging ──► record intent ──► rename ──► record result
//! ```
//!
//! * The destination changes only by renames, after the download, and removals come last. A kill or
//!   a full disk leaves every file whole, and the next update determines from the intents which
//!   steps this one completed.
//! * Sizes and times are used only to avoid reading files. A file is replaced or removed only after
//!   its bytes were hashed and found to be the sender's, and even then it goes to the [`Bin`].
//! * No symbolic link is followed, whichever side made it.
//! * Without a record the base is empty, so every file of the destination counts as the receiver's.
//!
//! An *intent* is a change that is recorded before it is made, as in a write-ahead log. A file's
//! *pieces* are the CIDs and sizes of its chunks. `Record::cached` holds them with the file's
//! *fingerprint* (size, times, owner and mode). *Spare* blocks exist locally and need not be
//! fetched.
//!
//! **Unstable**: only `peerglass-files` uses this module.

mod apply;
mod away;
mod base;
mod expiry;
mod index;
mod origin;
mod plan;
mod record;
mod record_format;
mod records;
mod related;
mod repositories;
mod scan;
mod spare;
mod staging;
mod undo;

pub use apply::{Change, Outcome};
pub use expiry::expire;
pub use origin::{Doubt, Origin};
pub use plan::{Update, UpdateError};
pub use record::Record;
pub use records::Records;
pub use spare::{Hashed, Spare};
pub use staging::is_staged_for;
pub use undo::{Reverted, Undone, undo};

pub use crate::disk::sources::Sources;
pub use crate::displace::{Bin, Displaced, Mark};
pub use crate::notes::{Lineage, Notes};
pub use crate::own::is_bin;
pub use crate::tree::{Entry, Filter, Kind, Piece, Tree, Walk};
