//! Sharing a path again without losing the means to repair it.
//!
//! A file whose content differs from an earlier share while its modification time does not is
//! *suspect*: probably the disk corrupted it. It is shared as it is, because some programs do edit
//! a file and restore its time. But the index records the conflict, and the earlier share stays,
//! with its parity, until the file is repaired or the user unshares that version.
//!
//! Any other earlier share of the path that cannot be served any more is removed. If it had parity,
//! the new share gets parity of the same code first.

use std::collections::BTreeSet;
use std::path::Path;

use super::files::contents_where;
use super::verify::full_path;
use super::{Code, ParityError};
use crate::cid::RAW;
use crate::disk::index::Op;
use crate::disk::record::Suspect;
use crate::disk::{Root, RootKind};
use crate::import::Progress;
use crate::notes::tag;
use crate::{Cid, DiskStore, StorageError};

impl DiskStore {
    /// Returns the files of `root` that looked corrupt when it was shared.
    ///
    /// Unsharing the earlier version accepts the new content, and its files are not returned.
    pub fn suspects(&self, root: &Root) -> Result<Vec<Suspect>, StorageError> {
        let mut suspects = self.inner.index.suspects(root)?;
        if !suspects.is_empty() {
            let roots = self.roots()?;
            suspects.retain(|suspect| roots.iter().any(|kept| kept.cid == suspect.earlier));
        }
        Ok(suspects)
    }

    /// Compares the new share `root` with the earlier shares and downloads of the same files.
    pub(crate) fn find_suspects(&self, root: &Root) -> Result<Vec<Suspect>, StorageError> {
        let mut earlier = self.roots()?;
        earlier.retain(|known| {
            let overlaps = known.path.starts_with(&root.path) || root.path.starts_with(&known.path);
            overlaps && known.kind.is_in_place() && known.cid != root.cid
        });
        if earlier.is_empty() {
            return Ok(Vec::new());
        }
        // Tags take a fraction of the memory of paths and CIDs.
        let tag_of = |path: &Path, cid: &Cid| {
            tag(&[path.as_os_str().as_encoded_bytes(), &cid.to_bytes()].concat())
        };
        let mut new = BTreeSet::new();
        contents_where(self, &root.cid, &mut |entry| {
            new.insert(tag_of(&full_path(root, &entry.path), &entry.cid));
            entry.cid.codec() != RAW
        });
        let mut suspects = Vec::new();
        for known in &earlier {
            let corrupt_files = self.corrupt_files(known, |path, cid| {
                (path.starts_with(&root.path) || root.path.starts_with(path))
                    && !new.contains(&tag_of(path, cid))
            })?;
            let earlier = known.cid;
            suspects.extend(
                corrupt_files
                    .into_iter()
                    .map(|path| Suspect { path, earlier }),
            );
        }
        Ok(suspects)
    }

    /// Removes the earlier shares at the path of `root` that cannot be served any more, except
    /// those that a repair needs and those whose parity cannot be replaced.
    pub(crate) fn retire_earlier(
        &self,
        root: &Root,
        progress: Progress<'_>,
    ) -> Result<(), StorageError> {
        let suspects = self.suspects(root)?;
        let mut outdated = self.roots()?;
        outdated.retain(|known| {
            known.path == root.path
                && known.cid != root.cid
                && known.kind != RootKind::Downloading
                && !suspects.iter().any(|suspect| suspect.earlier == known.cid)
                && self.problem_outside(&known.cid, &root.cid).is_some()
        });
        // The new share inherits the erasure code of the newest earlier one.
        outdated.sort_by_key(|known| std::cmp::Reverse(known.when));
        let mut ops = Vec::new();
        for known in outdated {
            // The path may be the mount point of a disk that is away.
            let is_emptied = root.size == 0 && known.size > 0;
            if !(is_emptied && self.inner.index.parity_of(&known.cid)?.is_some())
                && self.inherit_parity(&known.cid, &root.cid, progress).is_ok()
            {
                ops.push(Op::RemoveRoot(known));
            }
        }
        self.commit(ops)
    }

    /// Makes parity for `new` if `old` has some and `new` has none.
    fn inherit_parity(
        &self,
        old: &Cid,
        new: &Cid,
        progress: Progress<'_>,
    ) -> Result<(), ParityError> {
        let index = &self.inner.index;
        if index.parity_of(old)?.is_none() || index.parity_of(new)?.is_some() {
            return Ok(());
        }
        // The old parity is about to be removed, so it does not count against the quota.
        let mut code = Code::default();
        let mut freed = 0;
        if let Some((_, manifest)) = self.manifest_of(old)? {
            code = manifest.code;
            self.blocks_of(&manifest.parity, |cid| {
                freed += index.size_of(cid).ok().flatten().unwrap_or(0);
            });
        }
        self.ensure_quota(|| {
            let needed = self.parity_bytes(new, code)?;
            Ok::<_, ParityError>(needed.saturating_sub(freed))
        })?;
        self.make_parity(new, code, progress).map(drop)
    }
}
