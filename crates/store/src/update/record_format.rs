//! The file of a [`Record`]: [`MAGIC`], a protobuf message, and the BLAKE3 hash of both.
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
//!                      10  mount     1: path
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use peerglass_core::wire::{
    FieldReader, put_bytes_field, put_frame, put_varint, put_varint_field, take_frame, take_varint,
};

use super::record::Record;
use super::scan::KnownContent;
use crate::fields::{Fields, path_bytes, path_from};
use crate::paths::joined;
use crate::tree::{Entry, Kind, Nodes, Piece};
use crate::{Cid, HashKind, cid_from_bytes};

/// The format and its version.
const MAGIC: &[u8] = b"peerglass-download-record 1\n";
const CHECKSUM_BYTES: usize = 32;
/// The bytes that are encoded before they are written.
const BUFFER_BYTES: usize = 64 << 10;

/// The long fields of a record that is being read. A map is built much faster from a sorted list.
#[derive(Default)]
struct Lists {
    entries: Vec<(PathBuf, Arc<Entry>)>,
    cached: Vec<(PathBuf, KnownContent)>,
    nodes: Nodes,
}

impl Record {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        // Writing to a vector cannot fail.
        let _ = self.write(&mut out);
        out
    }

    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let (mut buffer, mut checksum) = (MAGIC.to_vec(), blake3::Hasher::new());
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
        // Before the long fields, for `Header::read`.
        put(8, &self.encode_history())?;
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
        for (path, entry) in &self.leftovers {
            put(9, &encode_entry(path, Some(entry)))?;
        }
        for path in &self.mounts {
            put(10, &encode_entry(path, None))?;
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

    pub(super) fn read(file: PathBuf) -> Option<Self> {
        let record = Self::decode(&fs::read(&file).ok()?)?;
        Some(Self { file, ..record })
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (bytes, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
        if HashKind::Blake3.digest(bytes) != *checksum {
            return None;
        }
        let mut record = Self::default();
        let mut lists = Lists::default();
        let mut has_history = false;
        let mut fields = FieldReader::new(bytes.strip_prefix(MAGIC)?);
        while let Some((number, value)) = fields.next().ok()? {
            let bytes = value.bytes().ok()?;
            has_history |= number == 8;
            match number {
                1 => record.destination = path_from(bytes),
                2 => record.root = Some(cid_from_bytes(bytes).ok()?),
                _ => record.decode_field(number, &Fields::of(bytes)?, &mut lists)?,
            }
        }
        record.entries = BTreeMap::from_iter(lists.entries);
        record.cached = BTreeMap::from_iter(lists.cached);
        record.share_pieces();
        if !has_history {
            // Version 0.1.4 did not record which files the user had first.
            record.originals = record.entries.keys().cloned().collect();
        }
        record.nodes = Arc::new(lists.nodes);
        Some(record)
    }

    /// Lets the files that are as they were delivered, which most are, share that memory.
    fn share_pieces(&mut self) {
        let all = joined(&self.cached, &self.entries);
        let shared = Vec::from_iter(
            all.map(|(_, cached, entry)| match entry.map(|it| &it.kind) {
                Some(Kind::File { pieces, .. }) if *pieces == cached.pieces => Arc::clone(pieces),
                _ => Arc::clone(&cached.pieces),
            }),
        );
        for (cached, pieces) in self.cached.values_mut().zip(shared) {
            cached.pieces = pieces;
        }
    }

    fn decode_field(&mut self, number: u32, fields: &Fields<'_>, lists: &mut Lists) -> Option<()> {
        let path = || fields.bytes(1).map(path_from);
        match number {
            3 => lists.entries.push((path()?, fields.entry()?)),
            4 => drop(self.intents.insert(path()?, fields.entry())),
            5 => {
                let fingerprint = fields.bytes(2)?.try_into().ok()?;
                let pieces = fields.pieces()?;
                lists.cached.push((
                    path()?,
                    KnownContent {
                        fingerprint,
                        pieces,
                    },
                ));
            }
            6 => drop(
                lists
                    .nodes
                    .insert(fields.cid(1)?, Bytes::copy_from_slice(fields.bytes(2)?)),
            ),
            7 => drop(self.originals.insert(path()?)),
            8 => {
                self.identity = fields.bytes(5).map(<[u8]>::to_vec);
                self.origin.sender = fields.bytes(1).map(<[u8]>::to_vec);
                (self.origin.folder, self.undone) = (fields.varint(2), fields.cid(3));
                let text = |number| Some(String::from_utf8_lossy(fields.bytes(number)?).into());
                (self.origin.name, self.origin.part) = (text(4), text(6));
            }
            9 => drop(self.leftovers.insert(path()?, fields.entry()?)),
            10 => drop(self.mounts.insert(path()?)),
            _ => {}
        }
        Some(())
    }
}

/// The start of a record, which identifies its copy. The checksum is not verified.
pub(super) struct Header {
    pub(super) file: PathBuf,
    pub(super) destination: PathBuf,
    pub(super) root: Option<Cid>,
    pub(super) identity: Option<Vec<u8>>,
}

impl Header {
    pub(super) fn read(file: PathBuf) -> Option<Self> {
        let mut start = Vec::new();
        let mut reader = fs::File::open(&file).ok()?.take(BUFFER_BYTES as u64);
        reader.read_to_end(&mut start).ok()?;
        let field = |number| {
            let mut fields = FieldReader::new(start.strip_prefix(MAGIC)?);
            let mut first = std::iter::from_fn(|| fields.next().ok()?).take(3);
            first.find(|it| it.0 == number)?.1.bytes().ok()
        };
        Some(Self {
            destination: path_from(field(1)?),
            root: field(2).and_then(|it| cid_from_bytes(it).ok()),
            identity: field(8).and_then(|it| Some(Fields::of(it)?.bytes(5)?.to_vec())),
            file,
        })
    }

    /// Reads the whole record.
    pub(super) fn load(&self) -> Option<Record> {
        Record::read(self.file.clone())
    }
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
