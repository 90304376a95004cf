//! Mark-and-sweep garbage collection of blocks that no root reaches.
//!
//! The user's own files are never touched; only their index records are removed. A collection waits
//! for running imports, and other threads' commits wait for the sweep, which is one transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

use bytes::Bytes;
use redb::{ReadableTable, Table, WriteTransaction};

use super::DiskStore;
use super::index::{FILES, FLAT, INLINE, PARITY, PLACES};
use super::record::{FileRecord, Root, RootKind};
use crate::cid::{RAW, cid_from_bytes};
use crate::parity::mending::Mending;
use crate::{Cid, Local, StorageError};

/// The result of a garbage collection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Collected {
    /// Number of blocks removed from the index.
    pub blocks: u64,
    /// Bytes of block files that were removed.
    pub bytes: u64,
}

impl DiskStore {
    /// Removes all blocks that no root reaches.
    pub fn collect(&self) -> Result<Collected, StorageError> {
        let _gc_guard = self
            .inner
            .gc_lock
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        let (blocks, kept) = self.inner.index.write(|transaction| {
            // No other thread can commit during the transaction, so the marks cannot be stale.
            let marks = self
                .mark()
                .map_err(|error| redb::Error::Io(std::io::Error::other(error)))?;
            sweep(transaction, &marks)
        })?;
        let bytes = self.inner.flat.sweep(|name| kept.contains(name))?;
        Ok(Collected { blocks, bytes })
    }

    /// Marks all blocks reachable from a root. The children of an unreadable node are found only if
    /// the parity data has a copy of that node.
    fn mark(&self) -> Result<Marks, StorageError> {
        let (copies, others): (Vec<Root>, Vec<Root>) = self
            .roots()?
            .into_iter()
            .partition(|root| root.kind == RootKind::Pinned);
        let mut parity = Vec::new();
        let mut lost = BTreeMap::new();
        let mut marks = Marks::default();
        for root in copies.iter().chain(&others) {
            parity.extend(self.inner.index.parity_of(&root.cid)?);
            lost.extend(Mending::open(self, &root.cid)?.lost_nodes());
            if root.kind.is_in_place() {
                marks.paths.insert(root.path.clone());
            }
        }
        let copies = copies.iter().map(|root| root.cid).chain(parity).collect();
        let others = others.iter().map(|root| root.cid);
        let others = others
            .chain(self.published()?.map(|published| published.folder))
            .collect();
        self.walk(copies, &lost, &mut |cid| {
            marks.copied.insert(cid.hash().to_bytes());
        });
        self.walk(others, &lost, &mut |cid| {
            marks.reached.insert(cid.hash().to_bytes());
        });
        Ok(marks)
    }

    /// Calls `visit` for every block reachable from `roots`. `lost` has nodes that the store lacks.
    fn walk(&self, roots: Vec<Cid>, lost: &BTreeMap<Cid, Bytes>, visit: &mut dyn FnMut(&Cid)) {
        let mut stack = roots;
        let mut seen = BTreeSet::new();
        let mut last = None;
        while let Some(cid) = stack.pop() {
            // Leaves are too many to track, so only consecutive duplicates (file holes) are
            // skipped.
            if cid.codec() == RAW {
                if last.replace(cid) != Some(cid) {
                    visit(&cid);
                }
            } else if seen.insert(cid) {
                visit(&cid);
                if let Some(data) = self.read_only(&cid).ok().or(lost.get(&cid).cloned()) {
                    stack.extend(Local::of(&cid, &data).links);
                }
            }
        }
    }

    /// Calls `visit` for every locally known block of the content `root`. A leaf that occurs
    /// several times may be visited several times.
    pub fn blocks_of(&self, root: &Cid, mut visit: impl FnMut(&Cid)) {
        self.walk(vec![*root], &BTreeMap::new(), &mut visit);
    }
}

/// The hashes of blocks that are kept.
#[derive(Default)]
struct Marks {
    /// Blocks of pinned content and of parity data, whose bytes the store must hold.
    copied: BTreeSet<Vec<u8>>,
    /// Blocks reachable from any other root.
    reached: BTreeSet<Vec<u8>>,
    /// The paths of shares and complete downloads.
    paths: BTreeSet<PathBuf>,
}

/// Removes unmarked blocks. Returns their number and the names of the remaining block files.
fn sweep(
    transaction: &WriteTransaction,
    marks: &Marks,
) -> Result<(u64, BTreeSet<String>), redb::Error> {
    // A block is identified by its hash alone, regardless of CID version and codec.
    let is_in = |all: &BTreeSet<Vec<u8>>, cid: &[u8]| {
        cid_from_bytes(cid).is_ok_and(|cid| all.contains(&cid.hash().to_bytes()))
    };
    let is_marked = |cid: &[u8]| is_in(&marks.copied, cid) || is_in(&marks.reached, cid);
    let mut blocks = 0;
    let mut count = |keep: bool| {
        blocks += u64::from(!keep);
        keep
    };
    let mut files = BTreeSet::new();
    transaction.open_table(PLACES)?.retain(|key, _| {
        let Some((cid, id)) = key.split_last_chunk::<8>() else {
            return false;
        };
        let keep = count(is_marked(cid));
        if keep {
            files.insert(u64::from_be_bytes(*id));
        }
        keep
    })?;
    // A block located in the user's files needs no stored bytes, unless it is pinned.
    let places = transaction.open_table(PLACES)?;
    let is_placed = |cid: &[u8]| {
        let first = [cid, &[0; 8]].concat();
        let last = [cid, &[0xff; 8]].concat();
        let mut found = places.range(&first[..]..=&last[..]);
        found.as_mut().is_ok_and(|found| found.next().is_some())
    };
    let is_needed =
        |cid: &[u8]| is_in(&marks.copied, cid) || is_in(&marks.reached, cid) && !is_placed(cid);
    transaction
        .open_table(INLINE)?
        .retain(|cid, _| count(is_needed(cid)))?;
    let mut flat = transaction.open_table(FLAT)?;
    flat.retain(|cid, _| count(is_needed(cid)))?;
    sweep_files(&mut transaction.open_table(FILES)?, files, &marks.paths)?;
    transaction
        .open_table(PARITY)?
        .retain(|_, manifest| is_marked(manifest))?;
    let kept = names(&flat)?;
    Ok((blocks, kept))
}

/// Removes unneeded file and directory records. `kept` has the ids of files that contain blocks.
fn sweep_files(
    table: &mut Table<'_, u64, &'static [u8]>,
    mut kept: BTreeSet<u64>,
    roots: &BTreeSet<PathBuf>,
) -> Result<(), redb::Error> {
    let mut records = Vec::new();
    for entry in table.iter()? {
        let (id, record) = entry?;
        records.extend(FileRecord::decode(record.value()).map(|record| (id.value(), record)));
    }
    let mut needed: BTreeSet<&Path> = BTreeSet::new();
    for (id, record) in &records {
        // A download's file may have no block yet; it is kept because it is unfinished.
        if kept.contains(id) || record.growing {
            kept.insert(*id);
            needed.extend(record.path.ancestors().skip(1));
        }
    }
    // A repair needs the newest record of each directory above the kept files. It also needs the
    // records of empty directories, and of a downloaded file whose blocks are all recorded in other
    // files.
    let mut seen = BTreeSet::new();
    for (id, record) in records.iter().rev() {
        let path = record.path.as_path();
        let is_shared = || {
            path.ancestors().any(|up| roots.contains(up))
                && (record.is_directory() || path.exists())
        };
        if seen.insert(path) && !kept.contains(id) && (needed.contains(path) || is_shared()) {
            kept.insert(*id);
        }
    }
    Ok(table.retain(|id, _| kept.contains(&id))?)
}

fn names(flat: &Table<'_, &'static [u8], u32>) -> Result<BTreeSet<String>, redb::Error> {
    let mut names = BTreeSet::new();
    for entry in flat.iter()? {
        names.extend(
            cid_from_bytes(entry?.0.value())
                .ok()
                .map(|cid| cid.to_string()),
        );
    }
    Ok(names)
}
