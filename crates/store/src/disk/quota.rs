//! The quota on the store's own data: copies and parity.
//!
//! Files shared in place and downloads do not count against it. All stored content was requested by
//! the user, so none is evicted to free space: the user must discard content or raise the quota.

use thiserror::Error;

use super::DiskStore;
use super::index::Op;
use crate::{ImportError, ImportOptions, StorageError};

/// An error checking that content fits into the quota.
#[derive(Debug, Error)]
pub enum QuotaError {
    /// The quota would be exceeded.
    #[error(
        "it takes {}, but the quota of {} has only {} left: remove a copy with `peerglass discard \
         NAME`, or raise the quota with `peerglass limit --quota SIZE`",
        size(*needed), size(*quota), size(quota.saturating_sub(*used))
    )]
    Exceeded {
        /// Bytes needed.
        needed: u64,
        /// Bytes already in use.
        used: u64,
        /// The quota in bytes.
        quota: u64,
    },
    /// The content cannot be read.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// A storage operation failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl DiskStore {
    /// Returns the quota in bytes, or `None` if there is no limit.
    pub fn quota(&self) -> Result<Option<u64>, StorageError> {
        self.inner.index.quota()
    }

    /// Sets the quota. Content that is already stored stays.
    pub fn set_quota(&self, quota: Option<u64>) -> Result<(), StorageError> {
        self.commit(vec![Op::Quota(quota)])
    }

    /// Returns the total size of the blocks in the store itself, excluding the user's files.
    pub fn used(&self) -> Result<u64, StorageError> {
        self.inner.index.used()
    }

    /// Checks that a copy of `path` fits into the quota.
    pub fn has_room_for(
        &self,
        path: &std::path::Path,
        options: &ImportOptions,
    ) -> Result<(), QuotaError> {
        self.ensure_quota(|| Ok(crate::import::measure(path, options)?))
    }

    /// Checks that `needed` more bytes fit into the quota, collecting garbage first if they do not.
    pub(crate) fn ensure_quota<E: From<StorageError> + From<QuotaError>>(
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

/// Formats a byte count in human-readable units.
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
