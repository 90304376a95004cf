//! The index, which maps each block to its locations.
//!
//! One redb database with these tables:
//!
//! ```text
//!   inline   cid           -> bytes            small blocks, not worth a file and a flush
//!   flat     cid           -> size             larger ones, each in a file of its own
//!   places   cid | file id -> offset, size     chunks in the user's files; one per file and block
//!   files    file id       -> path, stamp      new id per version; old places keep their meaning
//!   roots    cid | path    -> root record      retained content, and the reason
//!   parity   cid           -> cid              from content to its parity manifest
//!   suspects cid | path    -> paths, cids      files that looked corrupt when they were shared
//!   about    name          -> bytes            settings and state of the index itself
//! ```
//!
//! A block can be looked up by any CID with its hash: content shared as version 1 can be requested
//! as version 0.
//!
//! All changes are [`Op`]s, applied in batches of one transaction (see [`super::commit`]). After a
//! failed write, redb rejects every operation until it is reopened. The index reopens it
//! automatically, so that a briefly full disk does not require a restart.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use peerglass_core::Key;
use redb::{
    Database, Durability, ReadTransaction, ReadableDatabase, ReadableTable, Table, TableDefinition,
    WriteTransaction,
};

use super::create::open_or_create;
use super::record::{FileRecord, Root, Suspect, decode_suspects, encode_suspects};
use super::snapshot::{Snapshot, SnapshotCache};
use crate::cid::cid_from_bytes;
use crate::fields::{path_bytes, path_from};
use crate::hash::equivalent_cids;
use crate::{Cid, StorageError};

pub(super) const INLINE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("inline");
pub(super) const FLAT: TableDefinition<'_, &[u8], u32> = TableDefinition::new("flat");
pub(super) const PLACES: TableDefinition<'_, &[u8], (u64, u32)> = TableDefinition::new("places");
pub(super) const FILES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("files");
pub(super) const ROOTS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("roots");
pub(super) const PARITY: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("parity");
const SUSPECTS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("suspects");
const PROPERTIES: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("about");
/// Key in `properties`: the data directory's location when the indexed paths were last valid.
const DIRECTORY: &str = "directory";
/// Key in `properties`: the quota in bytes.
const QUOTA: &str = "quota";

/// Size of redb's page cache, in bytes. The kernel caches the pages too.
const CACHE: usize = 8 << 20;

/// One change of the index.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    /// Stores a small block in the index itself.
    Inline(Cid, Bytes),
    /// Records a block that is in a file of its own, and its size in bytes.
    Flat(Cid, u32),
    /// Removes the store's own copy of a block, because it is damaged.
    Forget(Cid),
    /// Records a block's position in one of the user's files.
    Place {
        cid: Cid,
        file: u64,
        offset: u64,
        size: u32,
    },
    /// Stores a file's record under its id.
    File(u64, FileRecord),
    RemoveFile(u64),
    Root(Root),
    /// A root that is removed when the store is next opened, unless it is already permanent.
    TemporaryRoot(Root),
    RemoveRoot(Root),
    /// The files of a root that looked corrupt. This list is removed with the root.
    Suspects(Root, Vec<Suspect>),
    /// Maps content to the manifest of its parity.
    Parity(Cid, Cid),
    /// Sets or, with `None`, clears the identity (inode number and creation time) of a
    /// download's `.part`.
    Part(PathBuf, Option<Vec<u8>>),
    /// Records the data directory's location, for which the indexed paths are valid.
    Directory(PathBuf),
    /// Sets the quota in bytes; `None` means unlimited.
    Quota(Option<u64>),
}

impl Op {
    /// Returns the approximate memory use until the commit, in bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + if let Op::Inline(_, data) = self {
                data.len()
            } else {
                0
            }
    }

    fn apply(self, tables: &mut Tables<'_>) -> Result<(), redb::Error> {
        match self {
            Op::Inline(cid, data) => drop(tables.inline.insert(&cid.to_bytes()[..], &data[..])?),
            Op::Flat(cid, size) => drop(tables.flat.insert(&cid.to_bytes()[..], size)?),
            Op::Forget(cid) => {
                for cid in all_cids(&cid) {
                    tables.inline.remove(&cid.to_bytes()[..])?;
                    tables.flat.remove(&cid.to_bytes()[..])?;
                }
            }
            Op::Place {
                cid,
                file,
                offset,
                size,
            } => drop(
                tables
                    .places
                    .insert(&place_key(&cid, file)[..], (offset, size))?,
            ),
            Op::File(id, record) => drop(tables.files.insert(id, &record.encode()[..])?),
            Op::RemoveFile(id) => drop(tables.files.remove(id)?),
            Op::Root(root) => {
                tables.remove_legacy_root(&root)?;
                drop(tables.roots.insert(&root.key()[..], &root.encode()[..])?);
            }
            Op::TemporaryRoot(root) => {
                let known = tables.roots.get(&root.key()[..])?;
                let record = match known.map(|known| Root::is_temporary(known.value())) {
                    Some(false) => root.encode(),
                    Some(true) | None => root.encode_temporary(),
                };
                drop(tables.roots.insert(&root.key()[..], &record[..])?);
            }
            Op::RemoveRoot(root) => {
                tables.remove_legacy_root(&root)?;
                drop(tables.roots.remove(&root.key()[..])?);
                drop(tables.suspects.remove(&root.key()[..])?);
            }
            Op::Suspects(root, suspects) => {
                let suspects = encode_suspects(&suspects);
                drop(tables.suspects.insert(&root.key()[..], &suspects[..])?);
            }
            Op::Parity(of, manifest) => drop(
                tables
                    .parity
                    .insert(&of.to_bytes()[..], &manifest.to_bytes()[..])?,
            ),
            Op::Part(path, Some(identity)) => {
                drop(
                    tables
                        .properties
                        .insert(&part_key(&path)[..], &identity[..])?,
                );
            }
            Op::Part(path, None) => drop(tables.properties.remove(&part_key(&path)[..])?),
            Op::Directory(path) => drop(
                tables
                    .properties
                    .insert(DIRECTORY, &path_bytes(&path)[..])?,
            ),
            Op::Quota(Some(bytes)) => {
                drop(tables.properties.insert(QUOTA, &bytes.to_le_bytes()[..])?);
            }
            Op::Quota(None) => drop(tables.properties.remove(QUOTA)?),
        }
        Ok(())
    }
}

/// All tables, open for one transaction.
struct Tables<'t> {
    inline: Table<'t, &'static [u8], &'static [u8]>,
    flat: Table<'t, &'static [u8], u32>,
    places: Table<'t, &'static [u8], (u64, u32)>,
    files: Table<'t, u64, &'static [u8]>,
    roots: Table<'t, &'static [u8], &'static [u8]>,
    parity: Table<'t, &'static [u8], &'static [u8]>,
    suspects: Table<'t, &'static [u8], &'static [u8]>,
    properties: Table<'t, &'static str, &'static [u8]>,
}

impl<'t> Tables<'t> {
    /// Opens the tables, creating any that are missing.
    fn open(transaction: &'t WriteTransaction) -> Result<Self, redb::Error> {
        Ok(Self {
            inline: transaction.open_table(INLINE)?,
            flat: transaction.open_table(FLAT)?,
            places: transaction.open_table(PLACES)?,
            files: transaction.open_table(FILES)?,
            roots: transaction.open_table(ROOTS)?,
            parity: transaction.open_table(PARITY)?,
            suspects: transaction.open_table(SUSPECTS)?,
            properties: transaction.open_table(PROPERTIES)?,
        })
    }

    /// Removes the root of copied content if it is keyed by its CID alone. The first release kept
    /// one copy per CID, regardless of its name.
    fn remove_legacy_root(&mut self, root: &Root) -> Result<(), redb::Error> {
        if !root.path.as_os_str().is_empty() {
            return Ok(());
        }
        let key = root.cid.to_bytes();
        let known = self.roots.get(&key[..])?;
        let known = known.and_then(|known| Root::decode(known.value()));
        if known.is_some_and(|known| known.name == root.name) {
            self.roots.remove(&key[..])?;
        }
        Ok(())
    }
}

/// Returns `cid` and the other CIDs of the same block.
fn all_cids(cid: &Cid) -> impl Iterator<Item = Cid> {
    std::iter::once(*cid).chain(equivalent_cids(cid))
}

/// Returns the key of a temporary file in `properties`.
fn part_key(path: &Path) -> String {
    let name = Key::of(&path_bytes(path)).to_bytes();
    format!("part {}", HEXLOWER.encode(&name[..16]))
}

pub(super) fn place_key(cid: &Cid, file: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(cid.encoded_len() + size_of::<u64>());
    // Writing to a vector cannot fail.
    let _ = cid.write_bytes(&mut key);
    key.extend_from_slice(&file.to_be_bytes());
    key
}

/// A recorded location of a block.
#[derive(Clone, Debug)]
pub(crate) enum Location {
    Inline(Bytes),
    /// In a file that is named for this CID.
    Flat(Cid, u32),
    Place {
        /// The id of `file`.
        id: u64,
        file: FileRecord,
        offset: u64,
        size: u32,
    },
}

/// Looks up the locations under one CID of a block.
type Find<'a> = dyn Fn(&Snapshot, &Cid) -> Result<Vec<Location>, redb::Error> + 'a;

#[derive(Debug)]
pub(crate) struct Index {
    path: PathBuf,
    /// Locked, and dropped, before `database`.
    snapshots: Mutex<SnapshotCache>,
    /// `None` only while the database is reopened after a failed write.
    database: RwLock<Option<Arc<Database>>>,
    next_file: AtomicU64,
}

impl Index {
    pub(super) fn open(path: &Path) -> Result<Self, redb::DatabaseError> {
        let database = open_database(path)?;
        Ok(Self {
            path: path.to_owned(),
            snapshots: Mutex::default(),
            database: RwLock::new(Some(Arc::new(database))),
            next_file: AtomicU64::new(1),
        })
    }

    /// Creates the tables and finds the next free file id. Must be called once before use.
    pub(super) fn prepare(&self) -> Result<(), StorageError> {
        self.write(|transaction| {
            let tables = Tables::open(transaction)?;
            let last = tables.files.last()?.map_or(0, |(id, _)| id.value());
            self.next_file.store(last + 1, Ordering::Relaxed);
            Ok(())
        })
    }

    /// Allocates an unused file id.
    pub(crate) fn new_file(&self) -> u64 {
        self.next_file.fetch_add(1, Ordering::Relaxed)
    }

    /// Applies all of `ops` or, if that fails, none.
    pub(super) fn apply(&self, ops: Vec<Op>, durability: Durability) -> Result<(), StorageError> {
        self.write_as(durability, |transaction| {
            let mut tables = Tables::open(transaction)?;
            ops.into_iter().try_for_each(|op| op.apply(&mut tables))
        })
    }

    /// Runs `change` in one durable transaction.
    pub(super) fn write<T>(
        &self,
        change: impl FnOnce(&WriteTransaction) -> Result<T, redb::Error>,
    ) -> Result<T, StorageError> {
        self.write_as(Durability::Immediate, change)
    }

    fn write_as<T>(
        &self,
        durability: Durability,
        change: impl FnOnce(&WriteTransaction) -> Result<T, redb::Error>,
    ) -> Result<T, StorageError> {
        self.snapshots().begin_write();
        let outcome = self.database().and_then(|database| {
            let mut transaction = database.begin_write()?;
            transaction.set_durability(durability)?;
            let result = change(&transaction)?;
            transaction.commit()?;
            Ok(result)
        });
        self.snapshots().end_write();
        outcome.map_err(|error| self.failed(error))
    }

    /// Runs `query` in one read transaction.
    pub(super) fn read<T>(
        &self,
        query: impl FnOnce(&ReadTransaction) -> Result<T, redb::Error>,
    ) -> Result<T, StorageError> {
        let outcome = self
            .database()
            .and_then(|database| query(&database.begin_read()?));
        outcome.map_err(|error| self.failed(error))
    }

    /// Returns the database for one transaction. The lock is released first, so that transactions
    /// may nest.
    fn database(&self) -> Result<Arc<Database>, redb::Error> {
        self.database
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
            .ok_or(redb::Error::DatabaseClosed)
    }

    fn snapshots(&self) -> MutexGuard<'_, SnapshotCache> {
        self.snapshots
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Classifies an error, and reopens the database if the error has made it unusable.
    fn failed(&self, error: redb::Error) -> StorageError {
        if matches!(
            error,
            redb::Error::Io(_) | redb::Error::PreviousIo | redb::Error::DatabaseClosed
        ) {
            let mut snapshots = self.snapshots();
            snapshots.clear();
            let mut database = self
                .database
                .write()
                .unwrap_or_else(PoisonError::into_inner);
            // Release the file lock before reopening. If other threads still hold the database, a
            // later failure retries.
            drop(database.take());
            *database = open_database(&self.path).ok().map(Arc::new);
        }
        StorageError::index(&self.path, error)
    }

    /// Returns up to `limit` locations of `cid`, best first. There may be one per file.
    pub(super) fn locate(&self, cid: &Cid, limit: usize) -> Result<Vec<Location>, StorageError> {
        self.by_any_cid(cid, &|snapshot, cid| snapshot.locate(cid, limit))
    }

    /// Like `locate`, but returns only locations in the user's files.
    pub(super) fn places(&self, cid: &Cid, limit: usize) -> Result<Vec<Location>, StorageError> {
        self.by_any_cid(cid, &|snapshot, cid| snapshot.places(cid, limit))
    }

    /// Returns the locations under the first CID of the block that has any.
    fn by_any_cid(&self, cid: &Cid, find: &Find<'_>) -> Result<Vec<Location>, StorageError> {
        let snapshot = self.snapshots().get(|| Snapshot::open(&*self.database()?));
        let outcome = snapshot.and_then(|snapshot| {
            for cid in all_cids(cid) {
                let found = find(&snapshot, &cid)?;
                if !found.is_empty() {
                    return Ok(found);
                }
            }
            Ok(Vec::new())
        });
        outcome.map_err(|error| self.failed(error))
    }

    /// Returns any one block of the file `id`, with its offset and size.
    pub(super) fn block_in(&self, id: u64) -> Result<Option<(Cid, u64, u32)>, StorageError> {
        self.read(|transaction| {
            for entry in transaction.open_table(PLACES)?.iter()? {
                let (key, value) = entry?;
                let (offset, size) = value.value();
                match key.value().split_last_chunk() {
                    Some((cid, file)) if u64::from_be_bytes(*file) == id => {
                        return Ok(cid_from_bytes(cid).ok().map(|cid| (cid, offset, size)));
                    }
                    _ => {}
                }
            }
            Ok(None)
        })
    }

    /// Returns the recorded size of a block, in bytes.
    pub(crate) fn size_of(&self, cid: &Cid) -> Result<Option<u64>, StorageError> {
        let locations = self.locate(cid, 1)?;
        Ok(locations.first().map(|location| match location {
            Location::Inline(data) => data.len() as u64,
            Location::Flat(_, size) | Location::Place { size, .. } => u64::from(*size),
        }))
    }

    /// Returns the CID of the parity manifest of `content`.
    pub(crate) fn parity_of(&self, content: &Cid) -> Result<Option<Cid>, StorageError> {
        self.read(|transaction| {
            let manifest = transaction
                .open_table(PARITY)?
                .get(&content.to_bytes()[..])?;
            Ok(manifest.and_then(|cid| cid_from_bytes(cid.value()).ok()))
        })
    }

    /// Returns the files of `root` that were recorded as suspect.
    pub(crate) fn suspects(&self, root: &Root) -> Result<Vec<Suspect>, StorageError> {
        self.read(|transaction| {
            let found = transaction.open_table(SUSPECTS)?.get(&root.key()[..])?;
            let found = found.and_then(|found| decode_suspects(found.value()));
            Ok(found.unwrap_or_default())
        })
    }

    /// Returns whether the block is known to have a location in the file `id`.
    pub(crate) fn is_placed(&self, cid: &Cid, id: u64) -> bool {
        let snapshot = self.snapshots().get(|| Snapshot::open(&*self.database()?));
        snapshot.is_ok_and(|it| it.has_place(cid, id))
    }

    /// Counts the blocks among `cids` that have a recorded location in the file `id`.
    pub(crate) fn count_placed(
        &self,
        cids: impl Iterator<Item = Cid>,
        id: u64,
    ) -> Result<usize, StorageError> {
        self.read(|transaction| {
            let places = transaction.open_table(PLACES)?;
            let mut count = 0;
            for cid in cids {
                count += usize::from(places.get(&place_key(&cid, id)[..])?.is_some());
            }
            Ok(count)
        })
    }

    /// Returns the data directory's location when the paths were last valid. Earlier versions did
    /// not record it.
    pub(super) fn directory(&self) -> Result<Option<PathBuf>, StorageError> {
        self.read(|transaction| {
            let directory = transaction.open_table(PROPERTIES)?.get(DIRECTORY)?;
            Ok(directory.map(|path| path_from(path.value())))
        })
    }

    /// Returns the quota in bytes.
    pub(super) fn quota(&self) -> Result<Option<u64>, StorageError> {
        self.read(|transaction| {
            let quota = transaction.open_table(PROPERTIES)?.get(QUOTA)?;
            let bytes = quota.and_then(|quota| quota.value().try_into().ok());
            Ok(bytes.map(u64::from_le_bytes))
        })
    }

    /// Returns the total size of the blocks in the store itself, excluding the user's files.
    pub(super) fn used(&self) -> Result<u64, StorageError> {
        self.read(|transaction| {
            let mut used = 0;
            for entry in transaction.open_table(FLAT)?.iter()? {
                used += u64::from(entry?.1.value());
            }
            for entry in transaction.open_table(INLINE)?.iter()? {
                used += entry?.1.value().len() as u64;
            }
            Ok(used)
        })
    }

    /// Returns the identity of the temporary file at `path`, if one is recorded.
    pub(crate) fn part(&self, path: &Path) -> Result<Option<Vec<u8>>, StorageError> {
        self.read(|transaction| {
            let identity = transaction
                .open_table(PROPERTIES)?
                .get(&part_key(path)[..])?;
            Ok(identity.map(|identity| identity.value().to_vec()))
        })
    }

    /// Returns all file records, sorted by id.
    pub(crate) fn files(&self) -> Result<Vec<(u64, FileRecord)>, StorageError> {
        self.files_at(&|_| true)
    }

    /// Returns the records of the files whose paths are `chosen`, sorted by id.
    pub(crate) fn files_at(
        &self,
        chosen: &dyn Fn(&Path) -> bool,
    ) -> Result<Vec<(u64, FileRecord)>, StorageError> {
        let mut files = Vec::new();
        self.for_each_file(&mut |id, record| {
            if chosen(&record.path) {
                files.push((id, record));
            }
        })?;
        Ok(files)
    }

    /// Visits the file records in the order of their ids.
    pub(super) fn for_each_file(
        &self,
        visit: &mut dyn FnMut(u64, FileRecord),
    ) -> Result<(), StorageError> {
        self.read(|transaction| {
            for entry in transaction.open_table(FILES)?.iter()? {
                let (id, record) = entry?;
                if let Some(record) = FileRecord::decode(record.value()) {
                    visit(id.value(), record);
                }
            }
            Ok(())
        })
    }

    /// Returns the record of the file `id`, if it can be read.
    pub(super) fn file(&self, id: u64) -> Option<FileRecord> {
        let snapshot = self.snapshots().get(|| Snapshot::open(&*self.database()?));
        snapshot.ok()?.file(id).ok()?
    }

    /// Returns all roots, sorted by CID.
    pub(super) fn roots(&self) -> Result<Vec<Root>, StorageError> {
        self.roots_if(|_| true)
    }

    /// Removes the temporary roots, and returns whether there were any.
    pub(super) fn remove_temporary_roots(&self) -> Result<bool, StorageError> {
        let roots = self.roots_if(Root::is_temporary)?;
        if roots.is_empty() {
            return Ok(false);
        }
        let ops = roots.into_iter().map(Op::RemoveRoot).collect();
        self.apply(ops, Durability::Immediate).map(|()| true)
    }

    fn roots_if(&self, is_wanted: fn(&[u8]) -> bool) -> Result<Vec<Root>, StorageError> {
        self.read(|transaction| {
            let mut roots = Vec::new();
            for entry in transaction.open_table(ROOTS)?.iter()? {
                let (_, record) = entry?;
                if is_wanted(record.value()) {
                    roots.extend(Root::decode(record.value()));
                }
            }
            Ok(roots)
        })
    }
}

fn open_database(path: &Path) -> Result<Database, redb::DatabaseError> {
    open_or_create(Database::builder().set_cache_size(CACHE), path)
}
