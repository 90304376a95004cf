//! The index: where each block is.
//!
//! One redb database with these tables:
//!
//! ```text
//!   inline   cid           -> bytes            small blocks: a file and a flush for each would cost more than the bytes
//!   flat     cid           -> size             larger ones, each in a file of its own
//!   places   cid | file id -> offset, size     chunks of the user's files, where they lie; one place per file and block is enough
//!   files    file id       -> path, stamp      a file that changed and is shared again gets a new id, so old places still know what they meant
//!   roots    cid | path    -> what is kept and why
//!   parity   cid             -> cid              of content, and of the manifest of its parity
//!   suspects cid | path      -> paths, cids      files that looked corrupt when they were shared
//!   about    a name        -> what is to be known of the index itself
//! ```
//!
//! A block is found under each CID that its hash allows: what was shared as version 1 can be asked
//! for as version 0.
//!
//! All changes are [`Op`]s, applied many at a time in one transaction (see [`super::commit`]).
//! After a failed write redb refuses everything until it is opened again; a disk that was full for
//! a moment must not need a restart, so the index then opens itself again.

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
use super::record::{FileRecord, Root, decode_suspects, encode_suspects, path_bytes, path_from};
use super::snapshot::{Snapshot, SnapshotCache};
use crate::cid::cid_from_bytes;
use crate::hash::other_names;
use crate::parity::Suspect;
use crate::{Cid, StorageError};

pub(super) const INLINE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("inline");
pub(super) const FLAT: TableDefinition<'_, &[u8], u32> = TableDefinition::new("flat");
pub(super) const PLACES: TableDefinition<'_, &[u8], (u64, u32)> = TableDefinition::new("places");
pub(super) const FILES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("files");
pub(super) const ROOTS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("roots");
pub(super) const PARITY: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("parity");
const SUSPECTS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("suspects");
const ABOUT: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("about");
/// In `about`: where the data directory was when the paths in the index were right.
const DIRECTORY: &str = "directory";
/// In `about`: how many bytes may be kept.
const QUOTA: &str = "quota";

/// Pages that redb may keep in memory. The kernel keeps them too.
const CACHE: usize = 8 << 20;

/// One change of the index.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    Inline(Cid, Bytes),
    Flat(Cid, u32),
    /// The store's own copy is damaged.
    Forget(Cid),
    Place {
        cid: Cid,
        file: u64,
        offset: u64,
        size: u32,
    },
    File(u64, FileRecord),
    RemoveFile(u64),
    Root(Root),
    /// A root that lasts until the store is next opened, unless it is an ordinary one already.
    TemporaryRoot(Root),
    RemoveRoot(Root),
    /// The suspect files of a root. They are removed with it.
    Suspects(Root, Vec<Suspect>),
    /// There is parity for this content, and that is its manifest.
    Parity(Cid, Cid),
    /// What tells the temporary file of a download from others; `None`: nothing is known of it.
    Part(PathBuf, Option<Vec<u8>>),
    /// The data directory is here, and paths are right from here on.
    Directory(PathBuf),
    /// So many bytes may be kept; `None`: any number.
    Quota(Option<u64>),
}

impl Op {
    /// About how many bytes this keeps in memory until it is committed.
    pub(super) fn weight(&self) -> usize {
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
                for name in names(&cid) {
                    tables.inline.remove(&name.to_bytes()[..])?;
                    tables.flat.remove(&name.to_bytes()[..])?;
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
                tables.forget_unnamed(&root)?;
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
                tables.forget_unnamed(&root)?;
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
            Op::Part(path, Some(mark)) => {
                drop(tables.about.insert(&part_key(&path)[..], &mark[..])?);
            }
            Op::Part(path, None) => drop(tables.about.remove(&part_key(&path)[..])?),
            Op::Directory(path) => drop(tables.about.insert(DIRECTORY, &path_bytes(&path)[..])?),
            Op::Quota(Some(bytes)) => {
                drop(tables.about.insert(QUOTA, &bytes.to_le_bytes()[..])?);
            }
            Op::Quota(None) => drop(tables.about.remove(QUOTA)?),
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
    about: Table<'t, &'static str, &'static [u8]>,
}

impl<'t> Tables<'t> {
    /// Makes those that are not there yet.
    fn open(transaction: &'t WriteTransaction) -> Result<Self, redb::Error> {
        Ok(Self {
            inline: transaction.open_table(INLINE)?,
            flat: transaction.open_table(FLAT)?,
            places: transaction.open_table(PLACES)?,
            files: transaction.open_table(FILES)?,
            roots: transaction.open_table(ROOTS)?,
            parity: transaction.open_table(PARITY)?,
            suspects: transaction.open_table(SUSPECTS)?,
            about: transaction.open_table(ABOUT)?,
        })
    }

    /// Removes a copy that has only its CID for a key. The first release kept one of each, whatever
    /// it was called.
    fn forget_unnamed(&mut self, root: &Root) -> Result<(), redb::Error> {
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

/// The CID, and the others of the same block.
fn names(cid: &Cid) -> impl Iterator<Item = Cid> {
    std::iter::once(*cid).chain(other_names(cid))
}

/// The name of a temporary file in `about`.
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

/// Where a block may be.
#[derive(Clone, Debug)]
pub(crate) enum Location {
    Inline(Bytes),
    /// In a file that is named for this CID.
    Flat(Cid, u32),
    Place {
        file: FileRecord,
        offset: u64,
        size: u32,
    },
}

/// Looks up the locations under one name of a block.
type Find<'a> = dyn Fn(&Snapshot, &Cid) -> Result<Vec<Location>, redb::Error> + 'a;

#[derive(Debug)]
pub(crate) struct Index {
    path: PathBuf,
    /// Locked, and dropped, before `database`.
    snapshots: Mutex<SnapshotCache>,
    /// `None` only while it is opened again after a failed write.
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

    /// Makes the tables and learns which ids are taken. To be called once before use.
    pub(super) fn prepare(&self) -> Result<(), StorageError> {
        self.write(|transaction| {
            let tables = Tables::open(transaction)?;
            let last = tables.files.last()?.map_or(0, |(id, _)| id.value());
            self.next_file.store(last + 1, Ordering::Relaxed);
            Ok(())
        })
    }

    /// An id that no file has.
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

    /// One durable transaction.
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
            let made = change(&transaction)?;
            transaction.commit()?;
            Ok(made)
        });
        self.snapshots().end_write();
        outcome.map_err(|error| self.failed(error))
    }

    /// One consistent view.
    pub(super) fn read<T>(
        &self,
        look: impl FnOnce(&ReadTransaction) -> Result<T, redb::Error>,
    ) -> Result<T, StorageError> {
        let outcome = self
            .database()
            .and_then(|database| look(&database.begin_read()?));
        outcome.map_err(|error| self.failed(error))
    }

    /// The database for one transaction. The lock is not held during it, so that transactions may
    /// nest.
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

    /// Sorts an error, and opens the database again if it has locked itself up after one.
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
            // Its lock on the file must be gone before it can be taken again; if others still use
            // it, a later failure tries again.
            drop(database.take());
            *database = open_database(&self.path).ok().map(Arc::new);
        }
        StorageError::index(&self.path, error)
    }

    /// Where `cid` may be, best first: all places, of which there may be as many as files, or the
    /// first few.
    pub(super) fn locate(&self, cid: &Cid, most: usize) -> Result<Vec<Location>, StorageError> {
        self.by_any_name(cid, &|snapshot, name| snapshot.locate(name, most))
    }

    /// The same, but only places in the user's files.
    pub(super) fn places(&self, cid: &Cid, most: usize) -> Result<Vec<Location>, StorageError> {
        self.by_any_name(cid, &|snapshot, name| snapshot.places(name, most))
    }

    /// Returns the locations under the first name of the block that has any.
    fn by_any_name(&self, cid: &Cid, find: &Find<'_>) -> Result<Vec<Location>, StorageError> {
        let snapshot = self.snapshots().get(|| Snapshot::open(&*self.database()?));
        let outcome = snapshot.and_then(|snapshot| {
            for name in names(cid) {
                let found = find(&snapshot, &name)?;
                if !found.is_empty() {
                    return Ok(found);
                }
            }
            Ok(Vec::new())
        });
        outcome.map_err(|error| self.failed(error))
    }

    /// A block of the file `id`, with its offset and size.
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

    /// Bytes of a block, as far as was noted when it came.
    pub(crate) fn size_of(&self, cid: &Cid) -> Result<Option<u64>, StorageError> {
        let locations = self.locate(cid, 1)?;
        Ok(locations.first().map(|location| match location {
            Location::Inline(data) => data.len() as u64,
            Location::Flat(_, size) | Location::Place { size, .. } => u64::from(*size),
        }))
    }

    /// The manifest of the parity for `content`.
    pub(crate) fn parity_of(&self, content: &Cid) -> Result<Option<Cid>, StorageError> {
        self.read(|transaction| {
            let manifest = transaction
                .open_table(PARITY)?
                .get(&content.to_bytes()[..])?;
            Ok(manifest.and_then(|cid| cid_from_bytes(cid.value()).ok()))
        })
    }

    /// The files of `root` that were recorded as suspect.
    pub(crate) fn suspects(&self, root: &Root) -> Result<Vec<Suspect>, StorageError> {
        self.read(|transaction| {
            let found = transaction.open_table(SUSPECTS)?.get(&root.key()[..])?;
            let found = found.and_then(|found| decode_suspects(found.value()));
            Ok(found.unwrap_or_default())
        })
    }

    /// How many of these blocks are recorded to lie in the file `id`.
    pub(crate) fn count_placed(
        &self,
        cids: impl Iterator<Item = Cid>,
        id: u64,
    ) -> Result<usize, StorageError> {
        self.read(|transaction| {
            let (places, mut count) = (transaction.open_table(PLACES)?, 0);
            for cid in cids {
                count += usize::from(places.get(&place_key(&cid, id)[..])?.is_some());
            }
            Ok(count)
        })
    }

    /// Where the data directory was when the paths were right. Earlier versions did not note it.
    pub(super) fn directory(&self) -> Result<Option<PathBuf>, StorageError> {
        self.read(|transaction| {
            let directory = transaction.open_table(ABOUT)?.get(DIRECTORY)?;
            Ok(directory.map(|path| path_from(path.value())))
        })
    }

    /// How many bytes may be kept.
    pub(super) fn quota(&self) -> Result<Option<u64>, StorageError> {
        self.read(|transaction| {
            let quota = transaction.open_table(ABOUT)?.get(QUOTA)?;
            let bytes = quota.and_then(|quota| quota.value().try_into().ok());
            Ok(bytes.map(u64::from_le_bytes))
        })
    }

    /// Bytes of all blocks that have no place in files of the user's.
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

    /// What tells the temporary file at `path` from others, if that is known.
    pub(crate) fn part(&self, path: &Path) -> Result<Option<Vec<u8>>, StorageError> {
        self.read(|transaction| {
            let mark = transaction.open_table(ABOUT)?.get(&part_key(path)[..])?;
            Ok(mark.map(|mark| mark.value().to_vec()))
        })
    }

    /// All files, by id.
    pub(crate) fn files(&self) -> Result<Vec<(u64, FileRecord)>, StorageError> {
        self.read(|transaction| {
            let mut files = Vec::new();
            for entry in transaction.open_table(FILES)?.iter()? {
                let (id, record) = entry?;
                files.extend(FileRecord::decode(record.value()).map(|record| (id.value(), record)));
            }
            Ok(files)
        })
    }

    /// All roots, sorted by CID.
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
