//! Finds file records by path, although the index has them by id.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

use super::index::Index;
use super::record::FileRecord;
use crate::StorageError;

/// The id of the latest record of each path, by the path's hash. The records stay on disk, because
/// they would take ten times the memory. After a collision, a file merely counts as new.
pub(crate) struct FileIds(BTreeMap<u64, u64>);

impl FileIds {
    pub(crate) fn read(index: &Index) -> Result<Self, StorageError> {
        let mut ids = BTreeMap::new();
        index.for_each_file(&mut |id, record| {
            ids.insert(hash(&record.path), id);
        })?;
        Ok(Self(ids))
    }

    /// Returns the id and the record of `path`.
    pub(crate) fn find(&self, index: &Index, path: &Path) -> Option<(u64, FileRecord)> {
        let id = *self.0.get(&hash(path))?;
        Some((id, index.file(id).filter(|it| it.path == path)?))
    }
}

fn hash(path: &Path) -> u64 {
    let mut hasher = DefaultHasher::new();
    path.hash(&mut hasher);
    hasher.finish()
}
