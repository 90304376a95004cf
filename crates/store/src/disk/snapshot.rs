//! The tables that locate blocks, kept open between writes.
//!
//! Opening a transaction and its tables costs more than a lookup in them, and a transfer makes one
//! or two lookups per block on each side. So readers share one [`Snapshot`] until the next write
//! begins. During a write each lookup opens its own, so that it cannot miss a visible commit.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use redb::{Database, ReadOnlyTable, ReadableDatabase};

use super::index::{FILES, FLAT, INLINE, Location, PLACES, place_key};
use super::record::FileRecord;
use crate::Cid;

/// A consistent view of where blocks are.
pub(super) struct Snapshot {
    /// The bytes of small blocks, by CID.
    inline: ReadOnlyTable<&'static [u8], &'static [u8]>,
    /// The size of each block that is in a file of its own, by CID.
    flat: ReadOnlyTable<&'static [u8], u32>,
    /// The offset and size of chunks in the user's files, by CID and file id.
    places: ReadOnlyTable<&'static [u8], (u64, u32)>,
    /// The encoded file records, by file id.
    files: ReadOnlyTable<u64, &'static [u8]>,
}

impl Snapshot {
    pub(super) fn has_place(&self, cid: &Cid, file: u64) -> bool {
        matches!(self.places.get(&place_key(cid, file)[..]), Ok(Some(_)))
    }

    pub(super) fn file(&self, id: u64) -> Result<Option<FileRecord>, redb::Error> {
        Ok(self
            .files
            .get(id)?
            .and_then(|it| FileRecord::decode(it.value())))
    }

    pub(super) fn open(database: &Database) -> Result<Self, redb::Error> {
        let transaction = database.begin_read()?;
        Ok(Self {
            inline: transaction.open_table(INLINE)?,
            flat: transaction.open_table(FLAT)?,
            places: transaction.open_table(PLACES)?,
            files: transaction.open_table(FILES)?,
        })
    }

    /// Returns up to `limit` locations of `cid`, the store's own copy first.
    pub(super) fn locate(&self, cid: &Cid, limit: usize) -> Result<Vec<Location>, redb::Error> {
        let key = cid.to_bytes();
        if let Some(data) = self.inline.get(&key[..])? {
            return Ok(vec![Location::Inline(Bytes::copy_from_slice(data.value()))]);
        }
        let mut found = Vec::new();
        if let Some(size) = self.flat.get(&key[..])? {
            found.push(Location::Flat(*cid, size.value()));
        }
        found.extend(self.places(cid, limit.saturating_sub(found.len()))?);
        Ok(found)
    }

    /// Returns up to `limit` locations of `cid` in the user's files.
    pub(super) fn places(&self, cid: &Cid, limit: usize) -> Result<Vec<Location>, redb::Error> {
        let mut found = Vec::new();
        let first = place_key(cid, 0);
        let last = place_key(cid, u64::MAX);
        // Newest file first: it is the most likely to be unchanged.
        let mut places = self.places.range(&first[..]..=&last[..])?;
        while found.len() < limit
            && let Some(place) = places.next_back()
        {
            let (key, value) = place?;
            let (offset, size) = value.value();
            let id = key.value().last_chunk().copied();
            let id = id.map_or(0, u64::from_be_bytes);
            if let Some(file) = self.file(id)? {
                found.push(Location::Place {
                    id,
                    file,
                    offset,
                    size,
                });
            }
        }
        Ok(found)
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot").finish_non_exhaustive()
    }
}

/// The snapshot that readers share.
#[derive(Debug, Default)]
pub(super) struct SnapshotCache {
    snapshot: Option<Arc<Snapshot>>,
    /// The number of writes in progress. No snapshot is cached while there is one.
    writers: usize,
}

impl SnapshotCache {
    /// Returns the shared snapshot, or a new one from `open`.
    pub(super) fn get(
        &mut self,
        open: impl FnOnce() -> Result<Snapshot, redb::Error>,
    ) -> Result<Arc<Snapshot>, redb::Error> {
        if let Some(snapshot) = &self.snapshot {
            return Ok(Arc::clone(snapshot));
        }
        let snapshot = Arc::new(open()?);
        if self.writers == 0 {
            self.snapshot = Some(Arc::clone(&snapshot));
        }
        Ok(snapshot)
    }

    pub(super) fn clear(&mut self) {
        self.snapshot = None;
    }

    pub(super) fn begin_write(&mut self) {
        self.clear();
        self.writers += 1;
    }

    pub(super) fn end_write(&mut self) {
        self.writers -= 1;
    }
}
