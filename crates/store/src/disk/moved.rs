//! A home directory that has moved keeps its shares and downloads.
//!
//! The index names files by absolute paths. When the data directory is opened in another place than
//! before, files that are no longer where they were are looked for where they should be now:
//!
//! ```text
//!   before   /disk1/ann/.local/share/peerglass    /disk1/ann/Videos/trip.mp4
//!   now      /disk2/ann/.local/share/peerglass    /disk2/ann/Videos/trip.mp4
//! ```
//!
//! Where the directory was before is noted in the index, but not by the first releases. Then it is
//! found out the other way round: whether a missing file's path, without its first parts, leads to
//! that very file from somewhere above the data directory. Once a file has been found so, the others
//! are looked for in the same way.
//!
//! Nothing can go wrong with a file that is taken for another: its blocks are checked whenever they
//! are read.

use std::path::{Path, PathBuf};

use redb::Durability;

use super::index::{Index, Op};
use super::record::{FileRecord, Root, RootKind};
use crate::download::part_path;
use crate::hash::verify;
use crate::platform::{open_for_reading, read_exact_at};
use crate::{Stamp, StorageError};

/// How many files are looked for without knowing where. Each costs some hundred looks at the disk.
const MAX_SEARCHES: usize = 100;

/// Puts the paths in the index right if the data directory, which is now `here`, has moved.
pub(super) fn follow(index: &Index, here: &Path) -> Result<(), StorageError> {
    let before = index.directory()?;
    if before.as_deref() == Some(here) {
        return Ok(());
    }
    let mut moves = Moves {
        index,
        here,
        found: before
            .map(|before| difference(&before, here))
            .into_iter()
            .collect(),
        searches: 0,
    };
    let mut ops = vec![Op::Directory(here.to_owned())];
    for (id, record) in index.files()? {
        if let Some(path) = moves.of_file(id, &record)? {
            ops.push(Op::File(id, FileRecord { path, ..record }));
        }
    }
    for root in index.roots()? {
        if let Some(path) = moves.of_root(&root) {
            let mut suspects = index.suspects(&root)?;
            for suspect in &mut suspects {
                suspect.path = moves.known(&suspect.path, |_| true).unwrap_or_default();
            }
            ops.push(Op::RemoveRoot(root.clone()));
            let root = Root { path, ..root };
            ops.extend([Op::Root(root.clone()), Op::Suspects(root, suspects)]);
        }
    }
    index.apply(ops, Durability::Immediate)
}

/// What has moved where: `a/b/x/y` to `c/x/y` is `a/b` to `c`.
fn difference(before: &Path, now: &Path) -> (PathBuf, PathBuf) {
    let (mut before, mut now) = (before, now);
    while let (Some(up), Some(now_up)) = (before.parent(), now.parent()) {
        if before.file_name() != now.file_name() {
            break;
        }
        (before, now) = (up, now_up);
    }
    (before.to_owned(), now.to_owned())
}

struct Moves<'a> {
    index: &'a Index,
    here: &'a Path,
    /// What has moved where, as far as is known.
    found: Vec<(PathBuf, PathBuf)>,
    searches: usize,
}

impl Moves<'_> {
    fn of_file(&mut self, id: u64, record: &FileRecord) -> Result<Option<PathBuf>, StorageError> {
        if exists(&record.path) {
            return Ok(None);
        }
        let known = self.known(&record.path, exists);
        if known.is_some() || record.is_directory() || self.searches == MAX_SEARCHES {
            return Ok(known);
        }
        self.searches += 1;
        self.search(id, record)
    }

    fn of_root(&self, root: &Root) -> Option<PathBuf> {
        // Of a download that is not complete only the `.part` is there.
        let there = |path: &Path| {
            exists(path) || (root.kind == RootKind::Downloading && exists(&part_path(path)))
        };
        if root.path.as_os_str().is_empty() || there(&root.path) {
            None
        } else {
            self.known(&root.path, there)
        }
    }

    /// Where `path` is now, if it has moved together with something else.
    fn known(&self, path: &Path, there: impl Fn(&Path) -> bool) -> Option<PathBuf> {
        self.found.iter().find_map(|(before, now)| {
            let moved = now.join(path.strip_prefix(before).ok()?);
            there(&moved).then_some(moved)
        })
    }

    /// Looks for a file from all places above the data directory, by as much of its path as leads
    /// to it.
    fn search(&mut self, id: u64, record: &FileRecord) -> Result<Option<PathBuf>, StorageError> {
        let mut before = PathBuf::new();
        for part in record.path.components() {
            before.push(part);
            let Ok(rest) = record.path.strip_prefix(&before) else {
                break;
            };
            if rest.as_os_str().is_empty() {
                break;
            }
            for above in self.here.ancestors().skip(1) {
                let path = above.join(rest);
                if self.is_same(id, record, &path)? {
                    self.found.push((before, above.to_owned()));
                    return Ok(Some(path));
                }
            }
        }
        Ok(None)
    }

    /// Whether the file at `path` is that of the record: by its time, or else by a block.
    fn is_same(&self, id: u64, record: &FileRecord, path: &Path) -> Result<bool, StorageError> {
        let Ok(stat) = path.symlink_metadata() else {
            return Ok(false);
        };
        if !stat.is_file() || stat.len() != record.stamp.size {
            return Ok(false);
        }
        if Stamp::of(&stat) == record.stamp {
            return Ok(true);
        }
        let Some((cid, offset, size)) = self.index.block_in(id)? else {
            return Ok(false);
        };
        let mut data = Vec::new();
        let read = open_for_reading(path)
            .and_then(|file| read_exact_at(&file, &mut data, size as usize, offset));
        Ok(read.is_ok() && verify(&cid, &data).is_ok())
    }
}

fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}
