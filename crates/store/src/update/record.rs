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
//!      1: CID; 2: bytes
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use peerglass_core::wire::{
    FieldReader, FieldValue, put_bytes_field, put_frame, put_varint, put_varint_field, take_frame,
    take_varint,
};

use super::scan::KnownContent;
use super::tree::{Entry, Filter, Kind, Nodes, Piece, Tree, Walk};
use crate::disk::record::{path_bytes, path_from};
use crate::download::under;
use crate::error::IoContext;
use crate::own::RECORDS;
use crate::{Cid, HashKind, StorageError, cid_from_bytes, private};

/// The format and its version.
const HEADER: &[u8] = b"peerglass-download-record 1\n";
const CHECKSUM_BYTES: usize = 32;

/// The records of a data directory.
#[derive(Clone, Debug)]
pub struct Records(PathBuf);

/// The record of one destination.
pub struct Record {
    /// The file of the record.
    file: PathBuf,
    /// The destination, with symbolic links in its ancestors resolved.
    destination: PathBuf,
    /// The version that was delivered last.
    root: Option<Cid>,
    /// The sender's entries, as they were delivered.
    pub(super) entries: BTreeMap<PathBuf, Entry>,
    /// The entries that an update was about to put in place or remove.
    pub(super) intents: BTreeMap<PathBuf, Option<Entry>>,
    /// The files of the destination, as they were when they were last hashed or written.
    pub(super) cached: BTreeMap<PathBuf, KnownContent>,
    /// The inner nodes of `root`.
    nodes: Arc<Nodes>,
}

impl Records {
    /// Returns the records in the data directory `dir`.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        Self(dir.join(RECORDS))
    }

    /// Returns whether something was downloaded to `out`.
    #[must_use]
    pub fn has(&self, out: &Path) -> bool {
        self.empty(out).file.exists()
    }

    /// Returns the record of `out`. One that is missing, damaged or of a later version is empty,
    /// which makes an update keep every file.
    #[must_use]
    pub fn load(&self, out: &Path) -> Record {
        let read = Record::read(self.empty(out).file);
        read.unwrap_or_else(|| self.empty(out))
    }

    /// Removes the records of destinations that were deleted. A destination on an unmounted disk
    /// usually has no parent directory either, and keeps its record.
    pub fn prune(&self) {
        for file in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let is_gone = |path: &Path| {
                let error = path.symlink_metadata().err();
                error.is_some_and(|it| it.kind() == ErrorKind::NotFound)
                    && path.parent().is_some_and(Path::is_dir)
            };
            if Record::read(file.path()).is_some_and(|record| is_gone(&record.destination)) {
                // A leftover is harmless.
                let _ = fs::remove_file(file.path());
            }
        }
    }

    fn empty(&self, out: &Path) -> Record {
        let out = std::path::absolute(out).unwrap_or_else(|_| out.to_owned());
        let parent = out.parent().and_then(|parent| parent.canonicalize().ok());
        let resolved = parent.zip(out.file_name()).map(|(up, name)| up.join(name));
        let destination = resolved.unwrap_or(out);
        let hash = HashKind::Blake3.digest(&path_bytes(&destination));
        Record::new(self.0.join(HEXLOWER.encode(&hash[..16])), destination)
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
        let is_same = |(top, found): (&Entry, fs::Metadata)| top.is_directory() == found.is_dir();
        self.root == Some(*root)
            && top.zip(found).is_some_and(is_same)
            && !(self.destination.is_dir() && self.remaining_names().is_empty())
    }

    /// Prepares a walk that reuses the inner nodes stored in this record.
    #[must_use]
    pub fn walk(&self, root: Cid, filter: Option<Arc<dyn Filter>>) -> Walk {
        Walk::new(root, filter).with_known_nodes(Arc::clone(&self.nodes))
    }

    pub(super) fn nodes(&self) -> &Arc<Nodes> {
        &self.nodes
    }

    /// Records that an ordinary download has delivered `tree`, except at and below `skipped`.
    pub fn note(mut self, tree: &Tree, skipped: &[PathBuf]) -> Result<(), StorageError> {
        let is_skipped = is_within(skipped);
        let out = self.destination.clone();
        // An update has to remove what an earlier version left, but not another share's files.
        let is_same_share = self.entries.iter().any(|(path, old)| {
            let new = tree.get(path).filter(|_| path.parent().is_some());
            new.is_some_and(|new| new.cid == old.cid || is_skipped(path))
        });
        self.entries.retain(|path, entry| {
            (is_same_share || is_skipped(path) || !tree.covers(path, entry))
                && under(&out, path).symlink_metadata().is_ok()
        });
        for (path, entry) in tree.entries().filter(|(path, _)| !is_skipped(path)) {
            self.entries.insert(path.to_owned(), entry.clone());
            self.intents.remove(path);
            let cached = KnownContent::delivered(&under(&out, path), entry);
            self.cached
                .extend(cached.map(|cached| (path.to_owned(), cached)));
        }
        self.cached
            .retain(|path, _| self.entries.contains_key(path));
        self.save_as(tree)
    }

    /// Saves the record as that of the version `tree`.
    pub(super) fn save_as(&mut self, tree: &Tree) -> Result<(), StorageError> {
        self.root = Some(tree.root);
        self.nodes = Arc::new(tree.nodes.clone());
        self.save()
    }

    pub(super) fn save(&self) -> Result<(), StorageError> {
        let write = || -> io::Result<()> {
            private::directory(private::parent(&self.file))?;
            private::replace(&self.file, &self.encode())
        };
        write().doing("write", &self.file)
    }

    fn new(file: PathBuf, destination: PathBuf) -> Self {
        Self {
            file,
            destination,
            root: None,
            entries: BTreeMap::new(),
            intents: BTreeMap::new(),
            cached: BTreeMap::new(),
            nodes: Arc::default(),
        }
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = HEADER.to_vec();
        put_bytes_field(&mut out, 1, &path_bytes(&self.destination));
        if let Some(root) = self.root {
            put_bytes_field(&mut out, 2, &root.to_bytes());
        }
        for (path, entry) in &self.entries {
            put_bytes_field(&mut out, 3, &encode_entry(path, Some(entry)));
        }
        for (path, entry) in &self.intents {
            put_bytes_field(&mut out, 4, &encode_entry(path, entry.as_ref()));
        }
        for (path, cached) in &self.cached {
            let mut file = encode_entry(path, None);
            put_bytes_field(&mut file, 2, &cached.fingerprint);
            put_bytes_field(&mut file, 6, &encode_pieces(&cached.pieces));
            put_bytes_field(&mut out, 5, &file);
        }
        for (cid, data) in &*self.nodes {
            let mut node = Vec::new();
            put_bytes_field(&mut node, 1, &cid.to_bytes());
            put_bytes_field(&mut node, 2, data);
            put_bytes_field(&mut out, 6, &node);
        }
        out.extend(HashKind::Blake3.digest(&out));
        out
    }

    fn read(file: PathBuf) -> Option<Self> {
        let bytes = fs::read(&file).ok()?;
        let (bytes, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
        if HashKind::Blake3.digest(bytes) != *checksum {
            return None;
        }
        let mut record = Self::new(file, PathBuf::new());
        let mut nodes = Nodes::new();
        let mut fields = FieldReader::new(bytes.strip_prefix(HEADER)?);
        while let Some((number, value)) = fields.next().ok()? {
            let bytes = value.bytes().ok()?;
            match number {
                1 => record.destination = path_from(bytes),
                2 => record.root = Some(cid_from_bytes(bytes).ok()?),
                _ => record.decode_field(number, &Fields::of(bytes)?, &mut nodes)?,
            }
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
                let pieces = fields.pieces()?;
                self.cached.insert(
                    path()?,
                    KnownContent {
                        fingerprint,
                        pieces,
                    },
                );
            }
            6 => drop(nodes.insert(fields.cid(1)?, Bytes::copy_from_slice(fields.bytes(2)?))),
            _ => {}
        }
        Some(())
    }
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

/// The fields of an inner message, by number.
struct Fields<'a>([Option<FieldValue<'a>>; 7]);

impl<'a> Fields<'a> {
    fn of(message: &'a [u8]) -> Option<Self> {
        let mut all = [None; 7];
        let mut fields = FieldReader::new(message);
        while let Some((number, value)) = fields.next().ok()? {
            if let Some(field) = all.get_mut(number as usize) {
                *field = Some(value);
            }
        }
        Some(Self(all))
    }

    fn bytes(&self, number: usize) -> Option<&'a [u8]> {
        self.0[number]?.bytes().ok()
    }

    fn varint(&self, number: usize) -> Option<u64> {
        self.0[number]?.varint().ok()
    }

    fn cid(&self, number: usize) -> Option<Cid> {
        cid_from_bytes(self.bytes(number)?).ok()
    }

    fn entry(&self) -> Option<Entry> {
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
        self.cid(2).map(|cid| Entry { cid, kind })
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
