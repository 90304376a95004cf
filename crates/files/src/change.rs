//! The changes that a fetch or an undo made to existing entries of its target.

use std::path::{Path, PathBuf};

use peerglass_store::internal::under;
use peerglass_store::update;
use serde::{Deserialize, Serialize};

/// An entry that an update or an overwrite has changed, or in which it has preserved a local
/// change.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Change {
    /// The path of the entry.
    pub path: String,
    /// The kind of change.
    pub kind: ChangeKind,
    /// The old path of a moved file, or in a conflict the new path of the receiver's version. For
    /// an entry that an undo has kept, it is the path of the earlier version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other: Option<String>,
}

/// The kind of change to an entry.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ChangeKind {
    /// The sender's file was added.
    Added,
    /// The sender's file replaced an existing one.
    Replaced,
    /// The sender removed it, so it was removed.
    Removed,
    /// The sender moved it, so it was moved.
    Moved,
    /// Both sides changed it. The receiver's version was renamed.
    Conflict,
    /// The receiver changed it, and it stays as it is.
    Kept,
    /// The receiver deleted it, and it stays deleted.
    Deleted,
}

impl Change {
    pub(crate) fn new(path: &Path, kind: ChangeKind, other: Option<PathBuf>) -> Self {
        Self {
            path: path.display().to_string(),
            kind,
            other: other.map(|other| other.display().to_string()),
        }
    }

    /// Converts the change at `below` in the undo of `out`.
    pub(crate) fn of_undo(out: &Path, below: &Path, change: update::Reverted) -> Self {
        let (kind, other) = match change {
            update::Reverted::Added => (ChangeKind::Added, None),
            update::Reverted::Replaced => (ChangeKind::Replaced, None),
            update::Reverted::Removed => (ChangeKind::Removed, None),
            update::Reverted::Moved(from) => (ChangeKind::Moved, Some(from)),
            update::Reverted::Kept(earlier) => (ChangeKind::Kept, earlier),
            update::Reverted::Missing => (ChangeKind::Deleted, None),
        };
        Self::new(&under(out, below), kind, other)
    }

    /// Converts the change at `below` in the update of `out`.
    pub(crate) fn of_update(out: &Path, below: &Path, change: &update::Change) -> Self {
        let path = under(out, below);
        let (kind, other) = match change {
            update::Change::Added => (ChangeKind::Added, None),
            update::Change::Replaced => (ChangeKind::Replaced, None),
            update::Change::Removed => (ChangeKind::Removed, None),
            update::Change::Moved(from) => (ChangeKind::Moved, Some(out.join(from))),
            update::Change::Conflict(name) => {
                (ChangeKind::Conflict, Some(path.with_file_name(name)))
            }
            update::Change::Kept => (ChangeKind::Kept, None),
            update::Change::Deleted => (ChangeKind::Deleted, None),
        };
        Self::new(&path, kind, other)
    }
}
