//! Indexes the blocks of an updated destination, so that it can be served.

use std::path::Path;

use super::plan::Update;
use super::spare::are_same;
use crate::disk::file_ids::FileIds;
use crate::disk::index::Op;
use crate::disk::record::FileRecord;
use crate::disk::{Root, RootKind};
use crate::paths::under;
use crate::tree::Kind;
use crate::{Block, Stamp, StorageError};

impl Update {
    /// Indexes the files of the new version that are `chosen` and unchanged, without reading them.
    pub fn index_files(&self, chosen: &dyn Fn(&Path) -> bool) -> Result<(), StorageError> {
        let index = &self.store.inner.index;
        let known = FileIds::read(index)?;
        let mut ops = Vec::new();
        for (subpath, entry) in self.tree.entries().filter(|(subpath, _)| chosen(subpath)) {
            let path = under(&self.out, subpath);
            let Ok(found) = path.symlink_metadata() else {
                continue;
            };
            let (record, pieces) = match (&entry.kind, self.record.cached.get(subpath)) {
                (Kind::Directory { .. }, _) if found.is_dir() => {
                    (FileRecord::of_directory(path), &[][..])
                }
                (Kind::File { pieces, .. }, Some(cached))
                    if are_same(&cached.pieces, pieces) && cached.is_current(&path) =>
                {
                    (
                        FileRecord::of_file(path, Stamp::of(&found)),
                        &*cached.pieces,
                    )
                }
                _ => continue,
            };
            let same = known
                .find(index, &record.path)
                .filter(|(_, it)| it.stamp == record.stamp);
            // Writing the record again would drop its memo, and the next share would read the file.
            if let Some((id, old)) = &same
                && !old.growing
                && old.access == record.access
                && pieces.iter().all(|it| index.is_placed(&it.cid, *id))
            {
                continue;
            }
            let file = same.map_or_else(|| index.new_file(), |(id, _)| id);
            let mut offset = 0;
            ops.push(Op::File(file, record));
            for piece in pieces {
                ops.push(Op::Place {
                    cid: piece.cid,
                    file,
                    offset,
                    size: piece.size as u32,
                });
                offset += piece.size;
            }
        }
        self.store.commit(ops)
    }

    /// Indexes all of the new version, as a download that replaces the earlier ones at its path.
    /// `when` is in seconds from the Unix epoch.
    pub fn index(&self, when: u64) -> Result<(), StorageError> {
        let store = &self.store;
        let cid = self.tree.root;
        let _gc_guard = store.pause_gc();
        self.index_files(&|_| true)?;
        let mut nodes = Vec::new();
        for (cid, data) in &self.tree.nodes {
            if !store.contains(cid)? {
                nodes.push(Block::trusted(*cid, data.clone()));
            }
        }
        let mut ops = store.write_flat(&nodes)?;
        let mut earlier = store.roots()?;
        earlier.retain(|root| root.path == self.out);
        // The user may have shared the same content here, and that share's root must not be
        // replaced.
        let is_shared = |root: &Root| root.cid == cid && root.kind == RootKind::Shared;
        let is_shared = earlier.iter().any(is_shared);
        earlier.retain(|root| root.kind == RootKind::Downloaded);
        ops.extend(earlier.into_iter().map(Op::RemoveRoot));
        if !is_shared {
            ops.push(Op::Root(Root {
                size: self.tree.bytes(),
                ..store.root(cid, self.out.clone(), RootKind::Downloaded, when)
            }));
        }
        store.commit(ops)
    }
}
