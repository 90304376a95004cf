//! Checks whether stored content can still be served; the index may be out of date.

use std::collections::BTreeSet;

use super::DiskStore;
use crate::notes::tag;
use crate::{Cid, ReadError};

impl DiskStore {
    /// Returns the first error that prevents serving all of `root`: a file was changed, moved or
    /// removed, or a block is damaged.
    ///
    /// Files with an unchanged size and modification time are assumed intact; others are read.
    #[must_use]
    pub fn problem(&self, root: &Cid) -> Option<ReadError> {
        self.first_problem(root, None, |cid| self.find(cid).err())
    }

    /// Like `problem`, but for other peers, which are never served from private copies.
    #[must_use]
    pub fn problem_for_others(&self, root: &Cid) -> Option<ReadError> {
        self.first_problem(root, None, |cid| self.find_for_others(cid).err())
    }

    /// Like `problem`, but skips the blocks of `intact`, which was just imported.
    pub(crate) fn problem_outside(&self, root: &Cid, intact: &Cid) -> Option<ReadError> {
        self.first_problem(root, Some(intact), |cid| self.find(cid).err())
    }

    fn first_problem(
        &self,
        root: &Cid,
        intact: Option<&Cid>,
        check: impl Fn(&Cid) -> Option<ReadError>,
    ) -> Option<ReadError> {
        // Check each block once: one that occurs in thousands of files has thousands of locations.
        let mut problem = None;
        // Tags take a fraction of the memory of CIDs.
        let mut seen = BTreeSet::new();
        if let Some(intact) = intact {
            self.blocks_of(intact, |cid| {
                seen.insert(tag(&cid.to_bytes()));
            });
        }
        self.blocks_of(root, |cid| {
            if problem.is_none() && seen.insert(tag(&cid.to_bytes())) {
                problem = check(cid);
            }
        });
        problem
    }
}
