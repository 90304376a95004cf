//! The record of what was delivered to a destination: the base of its next update.
//!
//! Records are files in the data directory, named by the hash of the destination's path, so a
//! download contains nothing but the content. A file is [`HEADER`], a protobuf message, and the
//! BLAKE3 hash of both:
//!
//! ```text
//!   1  destination      3  entry     1: path; 2: CID; then 3: is private, 4: link target,
//!   2  root CID         4  intent       or 5: size and 6: pieces. An intent to remove has no CID
//!   6  inner node       5  file      1: path; 2: fingerprint; 6: pieces
//!      1: CID; 2: bytes 7  original  1: path
//!                       8  history   1: sender; 2: folder; 3: the CID that was undone;
//!                                    4: published name; 5: identity of the destination;
//!                                    6: path in the share
//!                       9  leftover  as an entry
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use peerglass_core::wire::{
    FieldReader, put_bytes_field, put_frame, put_varint, put_varint_field, take_frame, take_varint,
};

use super::expiry::expire;
use super::origin::Origin;
use super::scan::KnownContent;
use crate::displace::Bin;
use crate::error::IoContext;
use crate::fields::{Fields, path_bytes, path_from};
use crate::own::RECORDS;
use crate::paths::{under, with_resolved_parent};
use crate::platform::{lasting_identity, sync_all};
use crate::tree::{Entry, Filter, Kind, Nodes, Piece, Tree, Walk};
use crate::{Cid, HashKind, StorageError, cid_from_bytes, private};

/// The format and its version.
const HEADER: &[u8] = b"peerglass-download-record 1\n";
const CHECKSUM_BYTES: usize = 32;
/// The bytes that are encoded before they are written.
const BUFFER_BYTES: usize = 64 << 10;
/// The extension of an empty record that only locates a bin.
const BIN_ONLY: &str = "bin";

/// The records of a data directory.
#[derive(Clone, Debug)]
pub struct Records(PathBuf);

/// The record of one destination.
#[derive(Default)]
pub struct Record {
    /// The file of the record.
    pub(super) file: PathBuf,
    /// The destination, with symbolic links in its ancestors resolved.
    pub(super) destination: PathBuf,
    /// What identifies the destination after it was renamed.
    pub(super) identity: Option<Vec<u8>>,
    /// The version that was delivered last.
    pub(super) root: Option<Cid>,
    /// The source of that version.
    pub(super) origin: Origin,
    /// The version that the user has undone since.
    pub(super) undone: Option<Cid>,
    /// The entries that the user had before the sender did. They never expire from the bin.
    pub(super) originals: BTreeSet<PathBuf>,
    /// The sender's entries, as they were delivered.
    pub(super) entries: BTreeMap<PathBuf, Arc<Entry>>,
    /// The entries of a published `origin` that a later ordinary download lacked. A ticket names no
    /// folder, so they rejoin the base only for the next version that comes by that name.
    pub(super) leftovers: BTreeMap<PathBuf, Arc<Entry>>,
    /// The entries that an update was about to put in place or remove.
    pub(super) intents: BTreeMap<PathBuf, Option<Arc<Entry>>>,
    /// The files of the destination, as they were when they were last hashed or written.
    pub(super) cached: BTreeMap<PathBuf, KnownContent>,
    /// The inner nodes of `root`.
    pub(super) nodes: Arc<Nodes>,
}

impl Records {
    /// Returns the records in the data directory `dir`.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        Self(dir.join(RECORDS))
    }

    /// Returns whether something was downloaded to `out`, or was moved there on its disk.
    #[must_use]
    pub fn has(&self, out: &Path) -> bool {
        self.empty(out).file.exists() || self.moved_to(out).is_some()
    }

    /// Returns the record of `out`. One that is missing, damaged or of a later version is empty,
    /// which makes an update keep every file.
    ///
    /// If the copy was moved to `out`, its record and its bin are moved there too.
    #[must_use]
    pub fn load(&self, out: &Path) -> Record {
        let record = self.at(out);
        if record.identity == lasting_identity(&record.destination) {
            return record;
        }
        let moved = self.moved_to(out);
        moved.map_or(record, |moved| self.relocate(moved, out))
    }

    /// Returns the version that was last delivered to `out`, without reading the whole record.
    #[must_use]
    pub fn version(&self, out: &Path) -> Option<Cid> {
        cid_from_bytes(&early_field(&self.empty(out).file, 2)?).ok()
    }

    /// Returns the nearest copy above the absolute `path` to which that entry was delivered.
    #[must_use]
    pub fn copy_with<'a>(&self, path: &'a Path) -> Option<&'a Path> {
        path.ancestors().skip(1).find(|copy| {
            let subpath = path.strip_prefix(copy).unwrap_or(path);
            self.at(copy).entries.contains_key(subpath)
        })
    }

    /// Makes `bin` known to [`Records::prune`], although its copy may be no download.
    pub fn add_bin(&self, bin: &Bin) -> Result<(), StorageError> {
        let mut record = self.empty(bin.copy());
        record.file.set_extension(BIN_ONLY);
        record.save()
    }

    /// Expires the bins of all destinations at the time `now`, and returns those that still hold
    /// files. Removes the other records of destinations that were deleted. A destination on an
    /// unmounted disk usually has no parent directory either, and keeps its record.
    pub fn prune(&self, now: SystemTime) -> Vec<Bin> {
        let is_gone = |path: &Path| {
            let error = path.symlink_metadata().err();
            error.is_some_and(|it| it.kind() == ErrorKind::NotFound)
                && path.parent().is_some_and(Path::is_dir)
        };
        let mut bins = BTreeMap::new();
        for record in self.all() {
            let bin = Bin::of(&record.destination);
            expire(&bin, now);
            if bin.size().0 > 0 {
                bins.insert(record.destination, bin);
            } else if is_gone(&record.destination) {
                // A leftover is harmless.
                let _ = fs::remove_file(record.file);
            }
        }
        bins.into_values().collect()
    }

    pub(super) fn at(&self, out: &Path) -> Record {
        let read = Record::read(self.empty(out).file);
        read.unwrap_or_else(|| self.empty(out))
    }

    /// Returns the record of the copy that has left its path, and is now at `out`.
    fn moved_to(&self, out: &Path) -> Option<Record> {
        let identity = Some(lasting_identity(&with_resolved_parent(out))?);
        let mut same = self.all().filter(|it| it.identity == identity);
        same.find(|it| lasting_identity(&it.destination) != identity)
    }

    fn relocate(&self, old: Record, out: &Path) -> Record {
        let (old_file, old_bin) = (old.file.clone(), Bin::of(&old.destination));
        let Record {
            file, destination, ..
        } = self.empty(out);
        let new = Record {
            file,
            destination,
            ..old
        };
        // An old record that stayed would be outdated when the copy is moved back.
        if new.save().is_ok() {
            let _ = fs::remove_file(old_file);
        }
        if !old_bin.move_to(&Bin::of(out)) {
            let _ = self.add_bin(&old_bin);
        }
        new
    }

    fn all(&self) -> impl Iterator<Item = Record> {
        self.files().filter_map(Record::read)
    }

    pub(super) fn destinations(&self) -> impl Iterator<Item = PathBuf> {
        (self.files()).filter_map(|file| Some(path_from(&early_field(&file, 1)?)))
    }

    fn files(&self) -> impl Iterator<Item = PathBuf> {
        let files = fs::read_dir(&self.0).into_iter().flatten().flatten();
        files.map(|it| it.path())
    }

    fn empty(&self, out: &Path) -> Record {
        let destination = with_resolved_parent(out);
        let hash = HashKind::Blake3.digest(&path_bytes(&destination));
        Record {
            file: self.0.join(HEXLOWER.encode(&hash[..16])),
            destination,
            ..Record::default()
        }
    }
}

impl Record {
    /// Returns whether nothing is known to have been delivered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.intents.is_empty()
    }

    /// Returns the names that were delivered directly into the destination, and are still there.
    #[must_use]
    pub fn remaining_names(&self) -> BTreeSet<PathBuf> {
        let is_remaining = |path: &&PathBuf| {
            path.components().count() == 1 && self.destination.join(path).symlink_metadata().is_ok()
        };
        self.entries.keys().filter(is_remaining).cloned().collect()
    }

    /// Returns whether the destination last received `root`, and is still of the same type (file or
    /// directory). A folder that has none of the delivered entries counts as new.
    #[must_use]
    pub fn is_of(&self, root: &Cid) -> bool {
        let top = self.entries.get(Path::new(""));
        let found = self.destination.symlink_metadata().ok();
        let is_same =
            |(top, found): (&Arc<Entry>, fs::Metadata)| top.is_directory() == found.is_dir();
        self.root == Some(*root)
            && top.zip(found).is_some_and(is_same)
            && !(self.destination.is_dir() && self.remaining_names().is_empty())
    }

    /// Returns the source of the version that was delivered last.
    #[must_use]
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Prepares a walk that reuses the entries and inner nodes stored in this record.
    #[must_use]
    pub fn walk(&self, root: Cid, filter: Option<Arc<dyn Filter>>) -> Walk {
        let entries = self.entries.values().cloned().collect();
        Walk::new(root, filter).reusing(Arc::clone(&self.nodes), entries)
    }

    /// Records that an ordinary download has delivered `tree`, except at and below `skipped`.
    /// `was_there` tells the entries that the destination had before.
    pub fn note(
        mut self,
        tree: &Tree,
        origin: Origin,
        skipped: &[PathBuf],
        was_there: &dyn Fn(&Path) -> bool,
    ) -> Result<(), StorageError> {
        let is_skipped = is_within(skipped);
        let out = self.destination.clone();
        // An update has to remove what an earlier version left, but not another share's files.
        let is_same_share = self.entries.iter().any(|(path, old)| {
            let new = tree.get(path).filter(|_| path.parent().is_some());
            new.is_some_and(|new| new.cid == old.cid || is_skipped(path))
        });
        self.entries
            .retain(|path, _| under(&out, path).symlink_metadata().is_ok());
        let dropped = self.entries.extract_if(.., |path, entry| {
            !is_same_share && !is_skipped(path) && tree.covers(path, entry)
        });
        let dropped = Vec::from_iter(dropped);
        if self.origin.name.is_some() {
            self.leftovers.extend(dropped);
        }
        for (path, entry) in tree.entries.iter().filter(|(path, _)| !is_skipped(path)) {
            let old = self.entries.insert(path.to_owned(), entry.clone());
            if !was_there(path) {
                self.originals.remove(path);
            } else if old.is_none_or(|old| old.kind != entry.kind) {
                self.originals.insert(path.to_owned());
            }
            self.intents.remove(path);
            let cached = KnownContent::delivered(&under(&out, path), entry);
            self.cached
                .extend(cached.map(|cached| (path.to_owned(), cached)));
        }
        self.cached
            .retain(|path, _| self.entries.contains_key(path));
        self.save_as(tree, origin)
    }

    /// Adds the leftovers to the base, if a version from `origin` is their successor.
    pub(super) fn restore_leftovers(&mut self, origin: &Origin) {
        if !origin.is_same_source(&self.origin) {
            return;
        }
        for (path, entry) in std::mem::take(&mut self.leftovers) {
            if under(&self.destination, &path).symlink_metadata().is_ok() {
                self.entries.entry(path).or_insert(entry);
            }
        }
    }

    /// Saves the record as that of the version `tree`.
    pub(super) fn save_as(&mut self, tree: &Tree, origin: Origin) -> Result<(), StorageError> {
        // Anyone can pass on the same version, and a ticket does not name the sender's folder.
        let is_news = self.root != Some(tree.root) && origin.sender != self.origin.sender;
        // After a selection from another part, the copy has entries of both.
        let is_mixed =
            tree.filter.is_some() && self.root.is_some() && self.origin.part != origin.part;
        let part = origin.part.clone().filter(|_| !is_mixed);
        if origin.folder.is_some() || origin.sender.is_some() && is_news {
            if !origin.is_same_source(&self.origin) {
                self.leftovers.clear();
            }
            self.origin = origin;
        }
        self.origin.part = part;
        self.undone.take_if(|_| self.root != Some(tree.root));
        self.leftovers
            .retain(|path, _| !self.entries.contains_key(path));
        self.originals
            .retain(|path| self.entries.contains_key(path) || self.leftovers.contains_key(path));
        self.root = Some(tree.root);
        self.identity = lasting_identity(&self.destination);
        self.nodes = Arc::new(tree.nodes.clone());
        self.save()
    }

    pub(super) fn save(&self) -> Result<(), StorageError> {
        let write = || -> io::Result<()> {
            private::directory(private::parent(&self.file))?;
            let mut file = private::temporary(&self.file)?;
            self.write(file.as_file_mut())?;
            sync_all(file.as_file())?;
            private::persist(file.into_temp_path(), &self.file)
        };
        write().doing("write", &self.file)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        // Writing to a vector cannot fail.
        let _ = self.write(&mut out);
        out
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let (mut buffer, mut checksum) = (HEADER.to_vec(), blake3::Hasher::new());
        self.for_each_field(|number, bytes| {
            put_bytes_field(&mut buffer, number, bytes);
            if buffer.len() >= BUFFER_BYTES {
                checksum.update(&buffer);
                out.write_all(&buffer)?;
                buffer.clear();
            }
            Ok(())
        })?;
        checksum.update(&buffer);
        buffer.extend(checksum.finalize().as_bytes());
        out.write_all(&buffer)
    }

    fn for_each_field(&self, mut put: impl FnMut(u32, &[u8]) -> io::Result<()>) -> io::Result<()> {
        put(1, &path_bytes(&self.destination))?;
        if let Some(root) = self.root {
            put(2, &root.to_bytes())?;
        }
        for (path, entry) in &self.entries {
            put(3, &encode_entry(path, Some(entry)))?;
        }
        for (path, entry) in &self.intents {
            put(4, &encode_entry(path, entry.as_deref()))?;
        }
        for (path, cached) in &self.cached {
            let mut file = encode_entry(path, None);
            put_bytes_field(&mut file, 2, &cached.fingerprint);
            put_bytes_field(&mut file, 6, &encode_pieces(&cached.pieces));
            put(5, &file)?;
        }
        for (cid, data) in &*self.nodes {
            let mut node = Vec::new();
            put_bytes_field(&mut node, 1, &cid.to_bytes());
            put_bytes_field(&mut node, 2, data);
            put(6, &node)?;
        }
        for path in &self.originals {
            put(7, &encode_entry(path, None))?;
        }
        put(8, &self.encode_history())?;
        for (path, entry) in &self.leftovers {
            put(9, &encode_entry(path, Some(entry)))?;
        }
        Ok(())
    }

    fn encode_history(&self) -> Vec<u8> {
        let mut out = Vec::new();
        if let Some(sender) = &self.origin.sender {
            put_bytes_field(&mut out, 1, sender);
        }
        if let Some(folder) = self.origin.folder {
            put_varint_field(&mut out, 2, folder);
        }
        if let Some(undone) = self.undone {
            put_bytes_field(&mut out, 3, &undone.to_bytes());
        }
        if let Some(name) = &self.origin.name {
            put_bytes_field(&mut out, 4, name.as_bytes());
        }
        if let Some(identity) = &self.identity {
            put_bytes_field(&mut out, 5, identity);
        }
        if let Some(part) = &self.origin.part {
            put_bytes_field(&mut out, 6, part.as_bytes());
        }
        out
    }

    fn read(file: PathBuf) -> Option<Self> {
        let record = Self::decode(&fs::read(&file).ok()?)?;
        Some(Self { file, ..record })
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (bytes, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
        if HashKind::Blake3.digest(bytes) != *checksum {
            return None;
        }
        let mut record = Self::default();
        let mut nodes = Nodes::new();
        let mut has_history = false;
        let mut fields = FieldReader::new(bytes.strip_prefix(HEADER)?);
        while let Some((number, value)) = fields.next().ok()? {
            let bytes = value.bytes().ok()?;
            has_history |= number == 8;
            match number {
                1 => record.destination = path_from(bytes),
                2 => record.root = Some(cid_from_bytes(bytes).ok()?),
                _ => record.decode_field(number, &Fields::of(bytes)?, &mut nodes)?,
            }
        }
        if !has_history {
            // Version 0.1.4 did not record which files the user had first.
            record.originals = record.entries.keys().cloned().collect();
        }
        record.nodes = Arc::new(nodes);
        Some(record)
    }

    fn decode_field(&mut self, number: u32, fields: &Fields<'_>, nodes: &mut Nodes) -> Option<()> {
        let path = || fields.bytes(1).map(path_from);
        match number {
            3 => drop(self.entries.insert(path()?, fields.entry()?)),
            4 => drop(self.intents.insert(path()?, fields.entry())),
            5 => {
                let fingerprint = fields.bytes(2)?.try_into().ok()?;
                let mut pieces = fields.pieces()?;
                // Most files are as they were delivered, and can share that memory.
                if let Some(Entry {
                    kind: Kind::File { pieces: same, .. },
                    ..
                }) = self.entries.get(&path()?).map(Arc::as_ref)
                    && *same == pieces
                {
                    pieces = Arc::clone(same);
                }
                self.cached.insert(
                    path()?,
                    KnownContent {
                        fingerprint,
                        pieces,
                    },
                );
            }
            6 => drop(nodes.insert(fields.cid(1)?, Bytes::copy_from_slice(fields.bytes(2)?))),
            7 => drop(self.originals.insert(path()?)),
            8 => {
                self.identity = fields.bytes(5).map(<[u8]>::to_vec);
                self.origin.sender = fields.bytes(1).map(<[u8]>::to_vec);
                (self.origin.folder, self.undone) = (fields.varint(2), fields.cid(3));
                let text = |number| Some(String::from_utf8_lossy(fields.bytes(number)?).into());
                (self.origin.name, self.origin.part) = (text(4), text(6));
            }
            9 => drop(self.leftovers.insert(path()?, fields.entry()?)),
            _ => {}
        }
        Some(())
    }
}

/// Returns a field from the start of the record in `file`, whose checksum is not verified.
fn early_field(file: &Path, number: u32) -> Option<Vec<u8>> {
    let (file, mut start) = (fs::File::open(file).ok()?, Vec::new());
    file.take(BUFFER_BYTES as u64)
        .read_to_end(&mut start)
        .ok()?;
    let mut fields = FieldReader::new(start.strip_prefix(HEADER)?);
    let (_, value) = std::iter::from_fn(|| fields.next().ok()?).find(|it| it.0 == number)?;
    Some(value.bytes().ok()?.to_vec())
}

/// Returns a test for whether a path is one of `paths`, or below one.
pub(super) fn is_within(paths: &[PathBuf]) -> impl Fn(&Path) -> bool + use<> {
    let paths = BTreeSet::from_iter(paths.iter().cloned());
    move |path| !paths.is_empty() && path.ancestors().any(|up| paths.contains(up))
}

fn encode_entry(path: &Path, entry: Option<&Entry>) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes_field(&mut out, 1, &path_bytes(path));
    let Some(entry) = entry else {
        return out;
    };
    put_bytes_field(&mut out, 2, &entry.cid.to_bytes());
    match &entry.kind {
        Kind::Directory { is_private } => put_varint_field(&mut out, 3, (*is_private).into()),
        Kind::Link(target) => put_bytes_field(&mut out, 4, target),
        Kind::File { size, pieces } => {
            put_varint_field(&mut out, 5, *size);
            put_bytes_field(&mut out, 6, &encode_pieces(pieces));
        }
    }
    out
}

fn encode_pieces(pieces: &[Piece]) -> Vec<u8> {
    let mut out = Vec::new();
    for piece in pieces {
        put_frame(&mut out, &piece.cid.to_bytes());
        put_varint(&mut out, piece.size);
    }
    out
}

impl Fields<'_> {
    fn entry(&self) -> Option<Arc<Entry>> {
        let kind = match (self.varint(3), self.bytes(4)) {
            (Some(flag), _) => Kind::Directory {
                is_private: flag != 0,
            },
            (_, Some(target)) => Kind::Link(target.to_vec()),
            _ => Kind::File {
                size: self.varint(5)?,
                pieces: self.pieces()?,
            },
        };
        self.cid(2).map(|cid| Arc::new(Entry { cid, kind }))
    }

    fn pieces(&self) -> Option<Arc<[Piece]>> {
        let mut bytes = self.bytes(6)?;
        let mut pieces = Vec::new();
        while !bytes.is_empty() {
            let cid = cid_from_bytes(take_frame(&mut bytes, usize::MAX).ok()?).ok()?;
            let size = take_varint(&mut bytes).ok()?;
            pieces.push(Piece { cid, size });
        }
        Some(pieces.into())
    }
}
