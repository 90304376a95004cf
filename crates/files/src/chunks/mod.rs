//! A directory of chunks, the format of some other content stores: 64 KiB chunks, each in a file
//! named by its SHA-256, and `cas_index.json`, which lists the chunks of each file.
//!
//! The parity chunk of a file is the XOR of its chunks. It restores one lost chunk.

pub(crate) mod convert;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use peerglass_core::text;
use peerglass_store::private;
use ring::digest::{Context, SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use time::OffsetDateTime;

use crate::text::hex;

/// The file name of the index.
const INDEX: &str = "cas_index.json";
/// The size of the chunks that are written.
const CHUNK: usize = 1 << 16;
/// The maximum size of a chunk that is read. The other stores write none this large.
const MAX_CHUNK: u64 = 64 << 20;

/// An error in a directory of chunks.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChunksError {
    /// A system call failed.
    #[error("{path}: {1}", path = .0.display())]
    Disk(PathBuf, #[source] io::Error),
    /// The index cannot be parsed.
    #[error("{path} is damaged, and is left as it is: {1}", path = .0.display())]
    Index(PathBuf, String),
    /// An index entry is invalid.
    #[error("its index entry is invalid: {0}")]
    Entry(String),
    /// More chunks are lost than parity can restore.
    #[error("damaged or missing, and more than its parity can repair: {}", .0.join(", "))]
    Lost(Vec<String>),
    /// All chunks are intact, but the hash of the file does not match.
    #[error("its chunks do not make the file with this SHA-256")]
    HashMismatch,
}

/// The index entry of a file.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Entry {
    hash: String,
    original_name: String,
    size: u64,
    /// The erasure code's parameters `k` and `m` are recorded but unused: one parity chunk covers
    /// all data chunks.
    #[serde(default)]
    k: u32,
    #[serde(default)]
    m: u32,
    data_chunks: Vec<String>,
    #[serde(default)]
    parity_chunks: Vec<String>,
    #[serde(default)]
    chunk_size: u64,
    #[serde(default)]
    stored_at: String,
    #[serde(default)]
    last_accessed: String,
}

/// A file that the index lists.
#[derive(Debug)]
pub(crate) struct IndexedFile {
    pub(crate) name: String,
    /// The entry, or why it cannot be parsed.
    pub(crate) entry: Result<Entry, ChunksError>,
}

/// A directory of chunks.
#[derive(Debug)]
pub(crate) struct Chunks {
    path: PathBuf,
}

impl Chunks {
    /// Accepts the path of the directory or of its index.
    pub(crate) fn at(path: &Path) -> Self {
        let path = match path.file_name() {
            Some(name) if name == INDEX && !path.is_dir() => path.parent().unwrap_or(path),
            _ => path,
        };
        Self {
            path: path.to_owned(),
        }
    }

    /// Returns all files in the index.
    pub(crate) fn files(&self) -> Result<Vec<IndexedFile>, ChunksError> {
        let read = |(key, value): (String, Value)| {
            let name = value.get("original_name").and_then(Value::as_str);
            let name = name.unwrap_or(&key).to_owned();
            let entry = serde_json::from_value(value);
            let entry = entry.map_err(|why| ChunksError::Entry(why.to_string()));
            IndexedFile { name, entry }
        };
        Ok(self.index()?.into_iter().map(read).collect())
    }

    fn index(&self) -> Result<Map<String, Value>, ChunksError> {
        let path = self.path.join(INDEX);
        let bytes = std::fs::read(&path).map_err(|why| ChunksError::Disk(path.clone(), why))?;
        let text = text::decode(&bytes).ok_or_else(|| "it is not UTF-8".to_owned());
        let index =
            text.and_then(|text| serde_json::from_str(&text).map_err(|why| why.to_string()));
        index.map_err(|why| ChunksError::Index(path, why))
    }

    /// Writes the file to `out`. The output must be discarded on failure.
    pub(crate) fn restore(&self, entry: &Entry, out: &mut File) -> Result<(), ChunksError> {
        let lost: BTreeSet<&str> = entry
            .data_chunks
            .iter()
            .filter(|name| self.read(name).is_none())
            .map(String::as_str)
            .collect();
        let rebuilt = match lost.len() {
            0 => None,
            _ => Some(self.reconstruct(entry, &lost).ok_or_else(|| {
                ChunksError::Lost(lost.iter().map(|name| (*name).to_owned()).collect())
            })?),
        };
        let mut file_hash = Context::new(&SHA256);
        for name in &entry.data_chunks {
            let read = match lost.contains(name.as_str()) {
                true => None,
                false => self.read(name),
            };
            let chunk = read.as_ref().or(rebuilt.as_ref());
            // Another program may have just removed it.
            let chunk = chunk.ok_or_else(|| ChunksError::Lost(vec![name.clone()]))?;
            file_hash.update(chunk);
            out.write_all(chunk)
                .map_err(|why| ChunksError::Disk("a temporary copy".into(), why))?;
        }
        match hex(file_hash.finish().as_ref()) == entry.hash.to_ascii_lowercase() {
            true => Ok(()),
            false => Err(ChunksError::HashMismatch),
        }
    }

    /// Returns the chunk if `name` is a hash, and the chunk exists and matches it.
    fn read(&self, name: &str) -> Option<Vec<u8>> {
        let is_hash = name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut chunk = Vec::new();
        let file = is_hash.then(|| File::open(self.path.join(name)))?.ok()?;
        file.take(MAX_CHUNK).read_to_end(&mut chunk).ok()?;
        (hash(&chunk) == name.to_ascii_lowercase()).then_some(chunk)
    }

    /// Reconstructs a single lost chunk from the others and the parity.
    fn reconstruct(&self, entry: &Entry, lost: &BTreeSet<&str>) -> Option<Vec<u8>> {
        let (Some(name), [parity]) = (lost.first(), &entry.parity_chunks[..]) else {
            return None;
        };
        let mut sum = self.read(parity).filter(|_| lost.len() == 1)?;
        for chunk in entry.data_chunks.iter().filter(|chunk| chunk != name) {
            xor_into(&mut sum, &self.read(chunk)?);
        }
        // The last chunk is shorter than the others, and so than the parity.
        let last = (entry.size % sum.len().max(1) as u64) as usize;
        let mut sizes = [sum.len(), last].into_iter();
        let size = sizes.find(|size| hash(&sum[..*size]) == name.to_ascii_lowercase())?;
        sum.truncate(size);
        Some(sum)
    }

    /// Adds a file, and creates the directory if necessary. Existing entries stay.
    pub(crate) fn add(&self, name: &str, content: &mut impl Read) -> Result<Entry, ChunksError> {
        private::create_directory(&self.path).map_err(|why| self.io_error(why))?;
        let mut file_hash = Context::new(&SHA256);
        let mut sum = Vec::new();
        let mut data_chunks = Vec::new();
        let mut size = 0;
        let mut chunk = Vec::new();
        loop {
            chunk.clear();
            let read = content.by_ref().take(CHUNK as u64).read_to_end(&mut chunk);
            if read.map_err(|why| self.io_error(why))? == 0 {
                break;
            }
            file_hash.update(&chunk);
            size += chunk.len() as u64;
            xor_into(&mut sum, &chunk);
            data_chunks.push(self.write(&chunk)?);
        }
        let parity_chunks = match data_chunks.is_empty() {
            true => Vec::new(),
            false => vec![self.write(&sum)?],
        };
        let now = now();
        let entry = Entry {
            hash: hex(file_hash.finish().as_ref()),
            original_name: name.to_owned(),
            size,
            k: 4,
            m: 1,
            data_chunks,
            parity_chunks,
            chunk_size: CHUNK as u64,
            stored_at: now.clone(),
            last_accessed: now,
        };
        self.add_to_index(&entry)?;
        Ok(entry)
    }

    /// Writes a chunk unless it exists, and returns its name.
    fn write(&self, chunk: &[u8]) -> Result<String, ChunksError> {
        let name = hash(chunk);
        if self.read(&name).is_none() {
            self.replace(&name, chunk)?;
        }
        Ok(name)
    }

    /// Adds an entry to the index, under a lock against concurrent writers.
    fn add_to_index(&self, entry: &Entry) -> Result<(), ChunksError> {
        let lock = File::open(&self.path).and_then(|folder| folder.lock().map(|()| folder));
        let mut index = match self.index() {
            Err(ChunksError::Disk(_, why)) if why.kind() == io::ErrorKind::NotFound => Map::new(),
            index => index?,
        };
        let value = serde_json::to_value(entry);
        let value = value.map_err(|why| ChunksError::Entry(why.to_string()))?;
        index.insert(entry.hash.clone(), value);
        let text = serde_json::to_string_pretty(&index);
        let text = text.map_err(|why| ChunksError::Entry(why.to_string()))?;
        self.replace(INDEX, text.as_bytes())?;
        drop(lock);
        Ok(())
    }

    /// Writes a file atomically.
    fn replace(&self, name: &str, bytes: &[u8]) -> Result<(), ChunksError> {
        private::replace(&self.path.join(name), bytes).map_err(|why| self.io_error(why))
    }

    fn io_error(&self, why: io::Error) -> ChunksError {
        ChunksError::Disk(self.path.clone(), why)
    }
}

impl Entry {
    /// Returns the file name without directories, because the index is untrusted.
    pub(crate) fn name(&self) -> &str {
        let names = [&self.original_name, &self.hash].into_iter();
        let mut names = names.filter_map(|name| name.rsplit(['/', '\\']).next());
        let name = names.find(|name| !matches!(*name, "" | "." | ".."));
        name.unwrap_or("unnamed")
    }

    /// Returns the SHA-256 of the file.
    pub(crate) fn hash(&self) -> &str {
        &self.hash
    }

    /// Returns the size in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }
}

/// XORs a chunk into the parity, which grows to the longest chunk.
fn xor_into(sum: &mut Vec<u8>, chunk: &[u8]) {
    sum.resize(sum.len().max(chunk.len()), 0);
    sum.iter_mut()
        .zip(chunk)
        .for_each(|(sum, byte)| *sum ^= byte);
}

fn hash(bytes: &[u8]) -> String {
    hex(digest(&SHA256, bytes).as_ref())
}

/// Returns the time in UTC, without a zone, as the other stores write it.
fn now() -> String {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let now = OffsetDateTime::UNIX_EPOCH + since;
    let (day, month, year) = (now.day(), u8::from(now.month()), now.year());
    let (hour, minute, second, milli) = now.to_hms_milli();
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{milli:03}")
}
