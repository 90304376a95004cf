//! How much the store may keep of its own: copies and parity.
//!
//! Files that are shared from where they lie take nothing, and downloads are written in their place.
//! What is kept was asked for, so nothing of it is removed to make room: whoever wants to keep more
//! says what may go, or allows more.

use thiserror::Error;

use super::DiskStore;
use super::index::Op;
use crate::{ImportError, ImportOptions, StorageError};

/// Why something is not kept.
#[derive(Debug, Error)]
pub enum QuotaError {
    /// It would be too much.
    #[error(
        "it takes {}, but the quota of {} has only {} left: remove a copy with `peerglass discard \
         NAME`, or raise the quota with `peerglass limit --quota SIZE`",
        size(*needed), size(*quota), size(quota.saturating_sub(*used))
    )]
    Exceeded {
        /// Bytes that it takes.
        needed: u64,
        /// Bytes that are kept.
        used: u64,
        /// Bytes that may be.
        quota: u64,
    },
    /// What is to be kept cannot be read.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// The system refused.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl DiskStore {
    /// How many bytes may be kept here. `None`: as many as the disk has.
    pub fn quota(&self) -> Result<Option<u64>, StorageError> {
        self.inner.index.quota()
    }

    /// Changes that. What is kept already stays.
    pub fn set_quota(&self, quota: Option<u64>) -> Result<(), StorageError> {
        self.commit(vec![Op::Quota(quota)])
    }

    /// Bytes of the blocks that are kept here, and not in files of the user's.
    pub fn used(&self) -> Result<u64, StorageError> {
        self.inner.index.used()
    }

    /// Makes sure that there is room for what is at `path`.
    pub fn has_room_for(
        &self,
        path: &std::path::Path,
        options: &ImportOptions,
    ) -> Result<(), QuotaError> {
        self.make_room(|| Ok(crate::import::measure(path, options)?))
    }

    /// Makes sure that so many bytes more may be kept. If it is too much, what nothing keeps any more is
    /// removed first.
    pub(crate) fn make_room<E: From<StorageError> + From<QuotaError>>(
        &self,
        needed: impl FnOnce() -> Result<u64, E>,
    ) -> Result<(), E> {
        let Some(quota) = self.quota()? else {
            return Ok(());
        };
        let needed = needed()?;
        let fits = |used: u64| used.saturating_add(needed) <= quota;
        if fits(self.used()?) {
            return Ok(());
        }
        self.collect()?;
        let used = self.used()?;
        match fits(used) {
            true => Ok(()),
            false => Err(QuotaError::Exceeded {
                needed,
                used,
                quota,
            }
            .into()),
        }
    }
}

/// For people.
fn size(bytes: u64) -> String {
    let (shift, unit) = match bytes {
        0x4000_0000.. => (30, "GiB"),
        0x10_0000.. => (20, "MiB"),
        0x400.. => (10, "KiB"),
        _ => return format!("{bytes} bytes"),
    };
    format!("{:.1} {unit}", bytes as f64 / f64::from(1 << shift))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_written_in_the_unit_that_fits() {
        for (bytes, text) in [
            (900, "900 bytes"),
            (1 << 10, "1.0 KiB"),
            (1_500_000, "1.4 MiB"),
            (10 << 30, "10.0 GiB"),
        ] {
            assert_eq!(size(bytes), text);
        }
    }
}
