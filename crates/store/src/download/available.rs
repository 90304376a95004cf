//! Finishes the download of a directory when some of its blocks are unavailable.
//!
//! The complete files are moved to their final names, as into a directory that existed before. The
//! blocks of incomplete files stay in the `.part`, where a later download finds them.

use std::path::PathBuf;

use super::output::{ExistingEntry, Location, Output};
use super::part::has_no_data;
use super::plan::Role;
use super::{Download, DownloadError, Finished, State};
use crate::disk::index::Op;
use crate::paths::under;

impl Download {
    /// As [`Download::finish`], but delivers a directory without the entries that lack blocks, and
    /// returns their paths. A single file that lacks blocks is [`DownloadError::Incomplete`].
    #[doc(hidden)]
    pub fn finish_available(&self) -> Result<(Finished, Vec<PathBuf>), DownloadError> {
        self.find_all()?;
        let finished = self.finish_after(skip_unavailable)?;
        let state = self.lock();
        let unavailable = state.output.unavailable.iter();
        let paths = unavailable.map(|subpath| under(&self.out, subpath));
        Ok((finished, paths.collect()))
    }
}

fn skip_unavailable(State { plan, output, .. }: &mut State) {
    if output.directories.is_empty() {
        return;
    }
    for role in plan.skip_missing() {
        if output.wants(&role) {
            output.skip_entry(role);
        }
    }
}

impl Output {
    /// Continues without the entry that `role` belongs to.
    fn skip_entry(&mut self, role: Role) {
        self.unavailable.insert(match role {
            Role::Part { file, .. } => {
                let file = &mut self.files[file as usize];
                file.location = Location::LeftOut;
                self.pending_ops.push(Op::RemoveFile(file.id));
                file.path.clone()
            }
            Role::Entry(role) => role.path,
            Role::Shard(role) => role.directory,
        });
        // The `.part` cannot take the final name now, so its complete files move one by one.
        (self.existing_entry, self.may_add) = (ExistingEntry::Directory, true);
    }

    /// Returns whether the `.part` holds data of an entry that was skipped as unavailable.
    pub(super) fn keeps_part(&self) -> bool {
        let mut unavailable = self.unavailable.iter();
        unavailable.any(|subpath| !has_no_data(&under(&self.part, subpath)))
    }
}
