//! Finds data that was on disk before this run: in the `.part`, or under the final name.
//!
//! None of it is trusted. Any bytes that hash to the wanted block are reused. A block's *role* is
//! one of its positions in the output: see `plan`.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::Path;

use super::names::list;
use super::open_file::WriteOutcome;
use super::output::{ExistingEntry, Location, Output};
use super::plan::Role;
use super::{DownloadError, PartCheck};
use crate::error::IoContext;
use crate::paths::{is_system_entry, under};
use crate::platform::open_for_reading;
use crate::unixfs::Node;
use crate::{Cid, DiskStore, StorageError, export};

/// A file range that may hold a block's bytes.
pub(super) struct Leftover {
    pub(super) file: File,
    pub(super) offset: u64,
    pub(super) size: u64,
}

impl Output {
    /// Inspects the root node. An existing directory may be completed if it holds only names of the
    /// content, or is an incomplete download of another version.
    pub(super) fn inspect_root(&mut self, cid: Cid, root: &Node, store: &DiskStore) {
        if self.may_add || self.existing_entry != ExistingEntry::Directory {
            return;
        }
        let entries = match root {
            Node::Directory(entries) => entries,
            // The names of a sharded directory are in further blocks, known only if an earlier run
            // stored them.
            Node::Shard(_) => &export::list(store, &cid).unwrap_or_default(),
            _ => return,
        };
        let names: BTreeSet<&[u8]> = entries.iter().map(|entry| &entry.name[..]).collect();
        let is_known = |name: &OsString| {
            names.contains(name.as_encoded_bytes()) || is_system_entry(&self.out, name)
        };
        self.may_add = list(&self.out).iter().all(is_known) || self.is_other_version(cid, store);
    }

    /// Returns whether the directory is an incomplete download that has a block of `cid`. The block
    /// alone proves nothing: any sender can include a common file, such as a licence.
    fn is_other_version(&self, cid: Cid, store: &DiskStore) -> bool {
        let others = || store.other_downloads(&cid, &self.out).unwrap_or_default();
        (self.resumed || !others().is_empty())
            && matches!(PartCheck::overlap(cid, &self.out).run(store), Ok(true))
    }

    /// Returns the ranges that may hold the block for `role`, most likely first.
    pub(super) fn leftovers(&mut self, role: &Role) -> Result<Vec<Leftover>, StorageError> {
        let mut found = Vec::new();
        match role {
            // An entry that is left out may have the name of a device.
            _ if cfg!(windows) && !self.wants(role) => {}
            Role::Part {
                file: number,
                offset,
                size,
                ..
            } => {
                let offset = *offset;
                let size = *size;
                let open = self.file(*number)?;
                if let Some(open) = open.filter(|open| open.location != Location::New) {
                    let file = open.file.try_clone().doing("open", &open.path)?;
                    found.push(Leftover { file, offset, size });
                }
                // The file being overwritten may have mostly the same content.
                let replaced = under(&self.out, &self.files[*number as usize].path);
                if self.overwrite
                    && let Ok(file) = open_for_reading(&replaced)
                {
                    found.push(Leftover { file, offset, size });
                }
            }
            Role::Entry(role) => {
                if self.resumed {
                    found.extend(whole(&under(&self.part, &role.path)));
                }
                if self.overwrite || self.existing_entry != ExistingEntry::Nothing {
                    found.extend(whole(&under(&self.out, &role.path)));
                }
            }
            Role::Shard(_) => {}
        }
        Ok(found)
    }

    /// Handles a block that was not found at the position of `role`. If that is in a file under the
    /// final name, which is never written to, the whole file counts as different.
    pub(super) fn differs(&mut self, role: &Role) -> Result<(), DownloadError> {
        match role {
            Role::Part { file, .. } if self.files[*file as usize].location == Location::Final => {
                self.placed(*file, 0, WriteOutcome::Differs)
            }
            Role::Entry(role)
                if role.path.as_os_str().is_empty()
                    && self.existing_entry != ExistingEntry::Nothing =>
            {
                Err(DownloadError::OutputExists(self.out.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the entry that `role` belongs to is not left out.
    pub(super) fn wants(&self, role: &Role) -> bool {
        match role {
            Role::Part { file, .. } => self.files[*file as usize].location != Location::LeftOut,
            Role::Entry(role) => !self.is_left_out(&role.path),
            Role::Shard(role) => !self.is_left_out(&role.directory),
        }
    }
}

/// Opens the whole file at `path` as a leftover.
fn whole(path: &Path) -> io::Result<Leftover> {
    let file = open_for_reading(path)?;
    let size = file.metadata()?.len();
    let offset = 0;
    Ok(Leftover { file, offset, size })
}
