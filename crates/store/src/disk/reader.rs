//! Reads blocks from any location, always verifying their hash.
//!
//! The user's files may change at any time, a disk may corrupt data, and a kill may tear a
//! download's last write. One check covers all of these: bytes that do not hash to their CID are
//! never returned. BLAKE3 takes a quarter of a millisecond for a block of 1 MiB.

use std::io::ErrorKind;

use bytes::Bytes;

use super::DiskStore;
use super::index::{Location, Op};
use super::record::FileRecord;
use crate::cid::{RAW, inline_data};
use crate::hash::verify;
use crate::platform::{open_for_reading, read_exact_at};
use crate::{BlockSource, Cid, Local, ReadError, Stamp, StorageError, own};

/// Number of locations tried in successive rounds. A block of zeroes may occur in thousands of
/// files, and the first location is usually valid.
const LOCATIONS_PER_ROUND: [usize; 3] = [1, 4, usize::MAX];

impl BlockSource for DiskStore {
    fn local(&self, cid: &Cid) -> Option<Local> {
        self.find(cid).ok()
    }

    fn read(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        let read = self.read_only(cid);
        if let Err(ReadError::Damaged { .. }) = &read {
            // Drop the damaged copy, so that it is fetched again and not offered to peers.
            self.commit(vec![Op::Forget(*cid)])?;
        }
        read
    }
}

impl DiskStore {
    /// Like [`BlockSource::local`], but reports why the block cannot be served, such as which of
    /// the user's files has changed or is gone.
    ///
    /// Leaves are not read while their file's stamp is unchanged.
    pub fn find(&self, cid: &Cid) -> Result<Local, ReadError> {
        if cid.codec() == RAW
            && inline_data(cid).is_none()
            && let Some(size) =
                self.first_location(cid, |location| size_without_reading(&location))?
        {
            return Ok(Local {
                size,
                links: Vec::new(),
            });
        }
        self.read(cid).map(|data| Local::of(cid, &data))
    }

    /// Like `find`, for a block requested by a peer. Shared content is served from the user's
    /// files, never from a stored copy of them, so changing or deleting a file stops sharing it.
    pub fn find_for_others(&self, cid: &Cid) -> Result<Local, ReadError> {
        self.find_or_read(cid, 0).map(|(local, _)| local)
    }

    /// As [`DiskStore::find_for_others`], but a block of at most `small` bytes in a user's file is
    /// read at once. That costs little more than to check the file, and saves a second lookup.
    pub(crate) fn find_or_read(
        &self,
        cid: &Cid,
        small: u32,
    ) -> Result<(Local, Option<Bytes>), ReadError> {
        let Some(place) = self.inner.index.places(cid, 1)?.pop() else {
            return self.find(cid).map(|local| (local, None));
        };
        if matches!(place, Location::Place { size, .. } if size <= small) {
            if let Ok(data) = self.read_at(cid, &place) {
                return Ok((Local::of(cid, &data), Some(data)));
            }
        } else if let Some(size) = size_without_reading(&place).filter(|_| cid.codec() == RAW) {
            let links = Vec::new();
            return Ok((Local { size, links }, None));
        }
        let data = self.read_for_others(cid)?;
        Ok((Local::of(cid, &data), None))
    }

    /// Reads a block requested by a peer: see [`DiskStore::find_for_others`].
    pub fn read_for_others(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        let mut first_error = None;
        for limit in LOCATIONS_PER_ROUND {
            let places = self.inner.index.places(cid, limit)?;
            let is_exhausted = places.len() < limit;
            for place in places {
                let error = match self.read_at(cid, &place) {
                    Ok(data) => return Ok(data),
                    Err(error) => error,
                };
                if let ReadError::SourceChanged { .. } = error {
                    self.drop_wrong_memo(place);
                }
                first_error.get_or_insert(error);
            }
            if is_exhausted {
                break;
            }
        }
        first_error.map_or_else(|| self.read(cid), Err)
    }

    /// Makes the next share read a file that has changed without a new stamp, as through `mmap`.
    fn drop_wrong_memo(&self, changed: Location) {
        if let Location::Place { id, mut file, .. } = changed
            && has_its_stamp(&file)
            && file.memo.take().is_some()
        {
            // If this fails, the next request for the block tries again.
            let _ = self.commit(vec![Op::File(id, file)]);
        }
    }

    /// Reads without ever writing: a damaged copy is reported and kept.
    pub(crate) fn read_only(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        self.read_where(cid, |_| true)
    }

    /// Reads the store's own copy, ignoring locations in the user's files.
    pub(crate) fn read_copy(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        self.read_where(cid, |location| !matches!(location, Location::Place { .. }))
    }

    fn read_where(
        &self,
        cid: &Cid,
        is_eligible: impl Fn(&Location) -> bool,
    ) -> Result<Bytes, ReadError> {
        if let Some(data) = inline_data(cid) {
            return Ok(Bytes::copy_from_slice(data));
        }
        let mut first_error = None;
        let read = self.first_location(cid, |location| {
            if !is_eligible(&location) {
                return None;
            }
            match self.read_at(cid, &location) {
                Ok(data) => Some(data),
                Err(error) => {
                    first_error.get_or_insert(error);
                    None
                }
            }
        })?;
        read.ok_or_else(|| first_error.unwrap_or(ReadError::NotFound(*cid)))
    }

    /// Calls `visit` on the block's locations in order, and returns the first `Some`.
    fn first_location<T>(
        &self,
        cid: &Cid,
        mut visit: impl FnMut(Location) -> Option<T>,
    ) -> Result<Option<T>, StorageError> {
        for limit in LOCATIONS_PER_ROUND {
            let locations = self.inner.index.locate(cid, limit)?;
            let is_exhausted = locations.len() < limit;
            if let Some(result) = locations.into_iter().find_map(&mut visit) {
                return Ok(Some(result));
            }
            if is_exhausted {
                break;
            }
        }
        Ok(None)
    }

    fn read_at(&self, cid: &Cid, location: &Location) -> Result<Bytes, ReadError> {
        match location {
            Location::Inline(data) if verify(cid, data).is_ok() => Ok(data.clone()),
            Location::Inline(_) => Err(self.damaged(cid)),
            Location::Flat(stored_cid, size) => self.read_flat(stored_cid, *size),
            Location::Place {
                file, offset, size, ..
            } => read_place(cid, file, *offset, *size),
        }
    }

    fn read_flat(&self, cid: &Cid, size: u32) -> Result<Bytes, ReadError> {
        let path = self.inner.flat.path(cid);
        let mut data = Vec::new();
        let read = open_for_reading(&path)
            .and_then(|file| read_exact_at(&file, &mut data, size as usize, 0));
        match read {
            Ok(()) if verify(cid, &data).is_ok() => Ok(data.into()),
            Ok(()) => Err(self.damaged(cid)),
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) =>
            {
                Err(self.damaged(cid))
            }
            Err(error) => Err(StorageError::new("read", &path, error).into()),
        }
    }

    fn damaged(&self, cid: &Cid) -> ReadError {
        ReadError::Damaged {
            path: self.inner.flat.path(cid),
            cid: *cid,
        }
    }
}

/// Returns the size of a leaf if it can be assumed present without reading it.
fn size_without_reading(location: &Location) -> Option<u32> {
    match location {
        Location::Inline(data) => Some(data.len() as u32),
        Location::Flat(_, size) => Some(*size),
        // An earlier release shared private keys along with the folders that contained them.
        Location::Place { size, .. } if own::may_be_secret(*size) => None,
        Location::Place { file, size, .. } => {
            (file.growing || has_its_stamp(file)).then_some(*size)
        }
    }
}

fn has_its_stamp(file: &FileRecord) -> bool {
    std::fs::metadata(&file.path).is_ok_and(|now| Stamp::of(&now) == file.stamp)
}

fn read_place(cid: &Cid, file: &FileRecord, offset: u64, size: u32) -> Result<Bytes, ReadError> {
    let mut data = Vec::new();
    let read = open_for_reading(&file.path)
        .and_then(|open| read_exact_at(&open, &mut data, size as usize, offset));
    match read {
        Ok(()) if own::is_secret(&data) => Err(ReadError::Private {
            path: file.path.clone(),
            cid: *cid,
        }),
        Ok(()) if verify(cid, &data).is_ok() => Ok(data.into()),
        // The mismatch comes from an interrupted download, not from a change to a user's file.
        Ok(()) if file.growing => Err(ReadError::NotFound(*cid)),
        Ok(()) => Err(ReadError::SourceChanged {
            path: file.path.clone(),
            cid: *cid,
        }),
        Err(error) => Err(match error.kind() {
            _ if file.growing => ReadError::NotFound(*cid),
            ErrorKind::NotFound | ErrorKind::NotADirectory => ReadError::SourceGone {
                path: file.path.clone(),
                cid: *cid,
            },
            ErrorKind::UnexpectedEof | ErrorKind::IsADirectory => ReadError::SourceChanged {
                path: file.path.clone(),
                cid: *cid,
            },
            _ => StorageError::new("read", &file.path, error).into(),
        }),
    }
}
