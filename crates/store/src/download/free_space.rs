//! The check for free space before a file is fetched.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use super::DownloadError;
use crate::platform::{allocated, free_space};
use crate::unixfs::Node;

/// Rejects a file that does not fit on the disk, before any of it is fetched. Children with the
/// same CID are counted once, because they may be the holes of a sparse file.
pub(super) fn check_free_space(
    file: &File,
    path: &Path,
    size: u64,
    node: &Node,
) -> Result<(), DownloadError> {
    let mut sizes_by_cid = BTreeMap::new();
    if let Node::File { children, .. } = node {
        sizes_by_cid.extend(children.iter().map(|child| (child.cid, child.size)));
    }
    let needed = size
        .min(sizes_by_cid.values().sum())
        .saturating_sub(allocated(file));
    match free_space(path).filter(|free| *free < needed) {
        Some(free) => Err(DownloadError::NoSpace {
            path: path.to_owned(),
            needed,
            free,
        }),
        None => Ok(()),
    }
}
