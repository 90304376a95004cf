//! Items that only the crates of this workspace use. They are not part of the stable API.

use std::path::{Path, PathBuf};
use std::sync::Weak;

use bytes::Bytes;
use peerglass_core::{Name, Saved, expose};

use crate::Cid;
use crate::disk::{DiskStore, Root};
use crate::download::{Download, PartCheck, Reason};
use crate::error::StorageError;
use crate::import::{Excludes, ImportError, ImportOptions, Imported, Progress};
use crate::saved::{SavedError, SavedFile};
use crate::source::{Local, ReadError};

pub use crate::download::plan::{Scope, Selection};
pub use crate::import::directory::measure_except;
pub use crate::paths::{is_mount_point, is_system_entry, resolved, under};
pub use crate::platform::names::{for_windows, storable_name};
pub use crate::platform::{Lock, flush_path, free_space, lasting_identity, sync_all};

expose! {
    pub trait DiskStoreExt for DiskStore {
        #[must_use]
        fn lock_held(&self) -> Weak<()>;
        fn find_or_read(&self, cid: &Cid, small: u32) -> Result<(Local, Option<Bytes>), ReadError>;
        fn share_as(
            &self,
            path: &Path,
            options: &ImportOptions,
            is_temporary: bool,
            excludes: Excludes<'_>,
            when: u64,
            progress: Progress<'_>,
        ) -> Result<Imported, ImportError>;
        fn has_other_download(&self, root: &Cid, out: &Path) -> Result<bool, StorageError>;
        fn withdraw(
            &self,
            cid: &Cid,
            top: &Path,
            subpaths: &[PathBuf],
        ) -> Result<Vec<(PathBuf, Root)>, StorageError>;
    }
}

expose! {
    pub trait DownloadExt for Download {
        #[must_use]
        fn overwritten(&self) -> Vec<PathBuf>;
    }
}

expose! {
    pub trait ReasonExt for Reason {
        #[must_use]
        fn other_disk() -> Reason;
        #[must_use]
        fn changed_meanwhile() -> Reason;
    }
}

expose! {
    pub trait PartCheckExt for PartCheck {
        #[must_use]
        fn overlap(root: Cid, path: &Path) -> PartCheck;
    }
}

expose! {
    pub trait SavedFileExt for SavedFile {
        fn open_except(path: &Path, labels: &[&str]) -> Result<(SavedFile, Saved), SavedError>;
        fn scan(&self, label: &str, visit: &mut dyn FnMut(u64, &[u8])) -> Result<(), SavedError>;
        fn read<T>(
            &self,
            name: &Name,
            extract: impl FnOnce(&[u8]) -> Option<T>,
        ) -> Result<T, SavedError>;
    }
}
