//! Decides whether a `.part` that the index does not know is an unfinished download.
//!
//! A `.part` that was restored from a backup or copied from another machine is unknown to the
//! index, just like an unrelated file with that name. Only the content tells them apart. A `.part`
//! is accepted as the download if
//!
//! * at least one block that is not all zeroes verifies at its offset, and
//! * it has nothing that the content lacks: no other name in a directory, and for a single file no
//!   bytes beyond its end.
//!
//! The first condition alone ([`PartCheck::overlap`]) recognizes an incomplete download as another
//! version of the content.
//!
//! The check writes nothing. The download then verifies every block, as after any interruption.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::cid::RAW;
use crate::export::{self, ExportError, read_node};
use crate::hash::verify;
use crate::platform::{open_for_reading, read_exact_at};
use crate::unixfs::{Chunk, Node};
use crate::{BlockSource, Cid, MAX_BLOCK};

/// The maximum number of blocks in files that are examined. It bounds what is fetched for an
/// unrelated file.
const MAX_EXAMINED: usize = 256;

/// A resumable check of whether a `.part` holds a part of some content.
#[derive(Debug)]
pub struct PartCheck {
    /// Entries of the `.part` that are still to be examined, with the CIDs that they should have.
    entries: Vec<(PathBuf, Cid)>,
    /// The file that is being examined, and its remaining ranges by offset.
    file: Option<File>,
    /// A stack of the chunks of `file` that remain to be compared, each with its offset.
    ranges: Vec<(u64, Chunk)>,
    /// The number of blocks examined so far.
    examined: usize,
    is_single_file: bool,
    /// Whether a block of the content was found at its offset.
    has_block: bool,
    /// Whether the `.part` has data that is not in the content.
    is_foreign: bool,
    /// Whether one matching block is enough, even if there is unrelated data too.
    allows_foreign: bool,
}

impl PartCheck {
    /// Prepares to compare the file or directory at `part` with the content `root`.
    #[must_use]
    pub fn new(root: Cid, part: &Path) -> Self {
        Self {
            entries: vec![(part.to_owned(), root)],
            file: None,
            ranges: Vec::new(),
            examined: 0,
            is_single_file: part.is_file(),
            has_block: false,
            is_foreign: false,
            allows_foreign: false,
        }
    }

    /// Prepares to look for one block of `root` at its position in the file or directory at `path`.
    #[must_use]
    pub(crate) fn overlap(root: Cid, path: &Path) -> Self {
        Self {
            allows_foreign: true,
            ..Self::new(root, path)
        }
    }

    /// Returns whether the `.part` belongs to the content.
    ///
    /// # Errors
    ///
    /// [`ReadError::NotFound`](crate::ReadError::NotFound) names an inner node that `source` lacks.
    /// Fetch it and call again: the check continues where it stopped.
    pub fn run(&mut self, source: &dyn BlockSource) -> Result<bool, ExportError> {
        while !self.is_decided() {
            if let Some((offset, chunk)) = self.ranges.last().copied() {
                let nested = self.range(source, offset, chunk)?;
                self.ranges.pop();
                self.ranges.extend(nested);
                if !self.seeks_block() {
                    self.ranges.clear();
                }
            } else if let Some((path, cid)) = self.entries.last().cloned() {
                let nested = self.entry(source, &path, cid)?;
                self.entries.pop();
                self.entries.extend(nested);
            } else {
                return Ok(self.has_block);
            }
        }
        Ok(self.allows_foreign && self.has_block)
    }

    fn is_decided(&self) -> bool {
        match self.allows_foreign {
            true => !self.seeks_block(),
            false => self.is_foreign,
        }
    }

    /// Returns whether the search for a matching block continues.
    fn seeks_block(&self) -> bool {
        !self.has_block && self.examined < MAX_EXAMINED
    }

    /// Examines one entry, and returns those below it.
    fn entry(
        &mut self,
        source: &dyn BlockSource,
        path: &Path,
        cid: Cid,
    ) -> Result<Vec<(PathBuf, Cid)>, ExportError> {
        match path.symlink_metadata() {
            Ok(found) if found.is_dir() => {
                let nested = children(source, path, cid)?.unwrap_or_else(|| vec![None]);
                self.is_foreign = nested.contains(&None);
                return Ok(nested.into_iter().flatten().collect());
            }
            Ok(found) if found.is_file() && self.seeks_block() => {
                let size = match cid.codec() {
                    RAW => Some(found.len()),
                    _ => match read_node(source, &cid)? {
                        Node::File { size, .. } => Some(size),
                        _ => None,
                    },
                };
                self.is_foreign = size.is_none_or(|size| self.is_single_file && found.len() > size);
                self.file = open_for_reading(path).ok();
                self.ranges
                    .extend(size.map(|size| (0, Chunk { cid, size })));
            }
            Ok(found) if found.is_file() || found.is_symlink() => {}
            _ => self.is_foreign = true,
        }
        Ok(Vec::new())
    }

    /// Examines one range of the open file, and returns its subranges in reverse order.
    fn range(
        &mut self,
        source: &dyn BlockSource,
        offset: u64,
        chunk: Chunk,
    ) -> Result<Vec<(u64, Chunk)>, ExportError> {
        let Some(file) = &self.file else {
            return Ok(Vec::new());
        };
        let mut bytes = Vec::new();
        let is_small = chunk.size <= MAX_BLOCK as u64;
        if is_small {
            let read = read_exact_at(file, &mut bytes, chunk.size as usize, offset);
            // Ranges that have not been written yet read as zeroes.
            if read.is_ok() && bytes.iter().all(|byte| *byte == 0) {
                return Ok(Vec::new());
            }
        }
        if chunk.cid.codec() == RAW {
            self.examined += 1;
            self.has_block = !bytes.is_empty() && verify(&chunk.cid, &bytes).is_ok();
            return Ok(Vec::new());
        }
        let node = read_node(source, &chunk.cid)?;
        self.examined += 1;
        let Node::File { data, children, .. } = node else {
            return Ok(Vec::new());
        };
        self.has_block = data.iter().any(|byte| *byte != 0) && bytes.starts_with(&data);
        let mut at = offset.saturating_add(data.len() as u64);
        let mut nested = Vec::new();
        for child in children.into_iter().filter(|child| child.size > 0) {
            nested.push((at, child));
            at = at.saturating_add(child.size);
        }
        nested.reverse();
        Ok(nested)
    }
}

/// An entry on disk with its CID, or `None` if it is not in the content.
type Paired = Option<(PathBuf, Cid)>;

/// Pairs the entries of a directory on disk with those of `cid`, if that is a directory.
fn children(
    source: &dyn BlockSource,
    path: &Path,
    cid: Cid,
) -> Result<Option<Vec<Paired>>, ExportError> {
    if cid.codec() == RAW {
        return Ok(None);
    }
    let listed = match export::list(source, &cid) {
        Err(ExportError::NotADirectory(_)) => return Ok(None),
        listed => listed?,
    };
    let cids: BTreeMap<_, _> = listed.into_iter().map(|it| (it.name, it.cid)).collect();
    let pair = |entry: std::io::Result<fs::DirEntry>| {
        let entry = entry.ok()?;
        let cid = cids.get(entry.file_name().as_encoded_bytes())?;
        Some((entry.path(), *cid))
    };
    let entries = fs::read_dir(path).ok();
    Ok(entries.map(|entries| entries.map(pair).collect()))
}
