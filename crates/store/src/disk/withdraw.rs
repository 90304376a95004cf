//! Stops serving the files that a new version of a share has left out.
//!
//! Until a garbage collection, the ticket of a version that has ended still leads to its unchanged
//! files. A file that the user has just excluded must not wait for that.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

use super::DiskStore;
use super::index::Op;
use super::record::{Root, RootKind};
use crate::paths::resolved;
use crate::{Cid, StorageError, export};

/// Entries of a share that other roots have, each with such a root.
type Held = Vec<(PathBuf, Root)>;

impl DiskStore {
    /// Removes from the index what is at or below the `subpaths` that the share `cid` of `top`
    /// lacks. Returns those that other roots still have.
    pub(crate) fn withdraw(
        &self,
        cid: &Cid,
        top: &Path,
        subpaths: &[PathBuf],
    ) -> Result<Held, StorageError> {
        let (held, mut ops) = self.plan_withdrawal(cid, top, subpaths)?;
        if !ops.is_empty() {
            // An import that is running has records, but no root yet.
            let _imports = (self.inner.gc_lock.write()).unwrap_or_else(PoisonError::into_inner);
            ops = self.plan_withdrawal(cid, top, subpaths)?.1;
            self.commit(ops)?;
        }
        Ok(held)
    }

    fn plan_withdrawal(
        &self,
        cid: &Cid,
        top: &Path,
        subpaths: &[PathBuf],
    ) -> Result<(Held, Vec<Op>), StorageError> {
        let mut others = self.roots()?;
        others.retain(|it| it.kind != RootKind::Pinned && (it.cid != *cid || it.path != top));
        let others = Vec::from_iter(others.iter().map(|it| (resolved(&it.path), it)));
        let (mut held, mut withdrawn) = (Vec::new(), BTreeSet::new());
        let canonical = resolved(top);
        let mut directories = Directories {
            store: self,
            entries: BTreeMap::new(),
        };
        for subpath in subpaths {
            let entry = canonical.join(subpath);
            let holders = others
                .iter()
                .filter(|(at, it)| directories.has(it.cid, at, &entry));
            let before = held.len();
            held.extend(holders.map(|(_, root)| (subpath.clone(), (*root).clone())));
            if held.len() == before {
                withdrawn.insert(top.join(subpath));
            }
        }
        let is_withdrawn = |path: &Path| path.ancestors().any(|up| withdrawn.contains(up));
        let files = self.inner.index.files_at(&is_withdrawn)?.into_iter();
        Ok((held, files.map(|(id, _)| Op::RemoveFile(id)).collect()))
    }
}

/// The directories of a store that have been read, because many entries share one.
struct Directories<'a> {
    store: &'a DiskStore,
    entries: BTreeMap<Cid, BTreeMap<Vec<u8>, Cid>>,
}

impl Directories<'_> {
    /// Returns whether the content `root`, which is at `path`, has `entry` or a part of it.
    fn has(&mut self, root: Cid, path: &Path, entry: &Path) -> bool {
        let Ok(inside) = entry.strip_prefix(path) else {
            return path.starts_with(entry);
        };
        let find = |directory, name: &OsStr| {
            let entries = self.entries.entry(directory).or_insert_with(|| {
                let listed = export::list(self.store, &directory).unwrap_or_default();
                BTreeMap::from_iter(listed.into_iter().map(|it| (it.name, it.cid)))
            });
            entries.get(name.as_encoded_bytes()).copied()
        };
        inside.iter().try_fold(root, find).is_some()
    }
}
